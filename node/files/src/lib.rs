//! Text files that users write: the node's configuration, and documents, calendars
//! and crontabs for the command line.
//!
//! - Upholds TEXT-2: each way to read a file says which of its parts are values. Lines end with `\n`.
//! - TEXT-3: a file has a limit on its size, and [`Shape`] has the limits on the values that it stands for.

mod documents;
mod shape;

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

pub use belfry_text::{Text, Undecodable};
pub use documents::{Unreadable, resolve_merges};
pub use shape::{Excess, Shape};

/// The name that stands for stdin.
pub const STDIN: &str = "-";
/// Bytes of the largest file. It has room for tens of thousands of schedules, and fits into memory.
pub const BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The reason why there is no text.
#[derive(Debug, thiserror::Error)]
pub enum TextError {
    /// The file cannot be read.
    #[error("cannot read {file}: {source}")]
    Unreadable {
        /// The file.
        file: String,
        /// The cause.
        source: io::Error,
    },
    /// The file is larger than [`BYTES_MAX`].
    #[error("{file} has more than {BYTES_MAX} bytes: split it")]
    TooLarge {
        /// The file.
        file: String,
    },
    /// A value cannot be decoded (TEXT-2).
    #[error("{file}: {cause}")]
    Undecodable {
        /// The file.
        file: String,
        /// The line.
        cause: Undecodable,
    },
}

/// The text of a file, or of stdin for [`STDIN`], if all of it is used.
pub fn read(file: &Path) -> Result<String, TextError> {
    read_text(file)?.whole().map_err(|cause| TextError::Undecodable { file: title(file), cause })
}

/// The text of a file of YAML or JSON.
pub fn read_yaml(file: &Path) -> Result<String, TextError> {
    read_for(file, |text| Shape::default().documents(text).ok())
}

/// The text of a file of which only the values that `parse` finds are used: see [`Text::used_by`].
pub fn read_for<T: PartialEq>(file: &Path, parse: impl Fn(&str) -> Option<T>) -> Result<String, TextError> {
    read_text(file)?.used_by(parse).map_err(|cause| TextError::Undecodable { file: title(file), cause })
}

/// The text of a file, before any check of its values.
pub fn read_text(file: &Path) -> Result<Text, TextError> {
    Ok(Text::decode(&read_bytes(file)?).with_plain_lines())
}

/// The content of a file, or of stdin for [`STDIN`].
pub fn read_bytes(file: &Path) -> Result<Vec<u8>, TextError> {
    let mut bytes = Vec::new();
    // Read one byte more than allowed. It tells a file that is too large, even one without an end.
    let limit = BYTES_MAX + 1;
    let read = if file == Path::new(STDIN) {
        io::stdin().lock().take(limit).read_to_end(&mut bytes)
    } else {
        File::open(file).and_then(|file| file.take(limit).read_to_end(&mut bytes))
    };
    let size = read.map_err(|source| TextError::Unreadable { file: title(file), source })?;
    if size as u64 > BYTES_MAX { Err(TextError::TooLarge { file: title(file) }) } else { Ok(bytes) }
}

/// The name of a file in messages.
pub fn title(file: &Path) -> String {
    if file == Path::new(STDIN) { "stdin".to_owned() } else { file.display().to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_2_yaml_is_refused_for_its_values_and_not_for_its_comments() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (bytes, line) in [
            (&b"# f\xfcr\na: 1 # caf\xe9\n"[..], None),
            (b"a: \xef\xbf\xbd\n", None),
            (b"# f\xfcr\na: caf\xe9\n", Some(2)),
            (b"a: '#\xe9'\n", Some(1)),
            (b"a: |\n  true\n  # caf\xe9\n", Some(3)),
            (b"a: 1\n---\n\xe9: 1\n", Some(3)),
            (b"{\n\t\"a\": \"\xe9\"\n}", Some(2)),
            (b"PK\x03\x04\x14\x00\x06\x00", Some(1)),
        ] {
            std::fs::write(&file, bytes).unwrap();
            let name = file.path().display();
            let expected =
                line.map(|line| format!("{name}: line {line} is not UTF-8: save the file as UTF-8"));
            assert_eq!(read_yaml(file.path()).err().map(|error| error.to_string()), expected, "{bytes:?}");
        }
    }

    #[test]
    fn a_missing_file_is_named() {
        let missing = read(Path::new("/no/such/file")).unwrap_err().to_string();
        assert!(missing.starts_with("cannot read /no/such/file: "), "{missing}");
    }
}
