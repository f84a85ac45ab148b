//! Text files that users write: the node's configuration, and documents, calendars
//! and crontabs for the command line.
//!
//! - TEXT-1: the text does not depend on the editor that saved it. It has no byte-order
//!   marks, and its lines end with `\n`.
//! - TEXT-2: bytes that are no UTF-8 are refused with the file, the line and the fix.
//!   Their encoding is never guessed.
//! - TEXT-3: a file has a limit on its size, and [`Shape`] has the limits on the values that it stands for.

mod documents;
mod shape;

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

pub use documents::{Unreadable, resolve_merges};
pub use shape::{Excess, Shape};

/// The name that stands for stdin.
pub const STDIN: &str = "-";
/// Bytes of the largest file. It has room for tens of thousands of schedules, and fits into memory.
pub const BYTES_MAX: u64 = 64 * 1024 * 1024;

/// U+FEFF, the byte-order mark. Files that were joined have one in the middle, too.
const MARK: char = '\u{feff}';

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
    /// The content is no text (TEXT-2).
    #[error("line {line} of {file} {fault}")]
    NotText {
        /// The file.
        file: String,
        /// The first line that cannot be read, counted from 1.
        line: usize,
        /// Its fault.
        fault: Fault,
    },
}

/// The fault of bytes that are no text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// Probably another encoding, such as Latin-1.
    #[error(
        "is not UTF-8: save the file as UTF-8, or convert it, from Windows-1252 with `iconv -f WINDOWS-1252 -t UTF-8`"
    )]
    NotUtf8,
    /// Half a character in a file with the byte-order mark of UTF-16.
    #[error("is not the UTF-16 that the file's first bytes announce: save the file as UTF-8")]
    NotUtf16,
    /// Binary data, or UTF-16 without its mark.
    #[error("has a zero byte: the file is binary, or UTF-16 without a byte-order mark; save it as UTF-8")]
    Zero,
    /// A ZIP archive, such as a spreadsheet or another office document.
    #[error("starts a ZIP archive, such as a spreadsheet (.xlsx, .ods): save it as text, a table as CSV")]
    Archive,
}

/// The text of a file, or of stdin for [`STDIN`].
pub fn read(file: &Path) -> Result<String, TextError> {
    let bytes = read_bytes(file)?;
    decode(bytes).map_err(|(line, fault)| TextError::NotText { file: title(file), line, fault })
}

/// The content of a file, or of stdin for [`STDIN`], for [`decode`].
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

/// Decodes a text (TEXT-1). The error has the first line that is no text, and its fault (TEXT-2).
pub fn decode(bytes: Vec<u8>) -> Result<String, (usize, Fault)> {
    let text = match bytes.as_slice() {
        [b'P', b'K', 3, 4, ..] => return Err((1, Fault::Archive)),
        [0xff, 0xfe, rest @ ..] => from_utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => from_utf16(rest, u16::from_be_bytes)?,
        _ => String::from_utf8(bytes).map_err(|error| {
            let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            (line_after(&String::from_utf8_lossy(before)), Fault::NotUtf8)
        })?,
    };
    match text.split_once('\0') {
        Some((before, _)) => Err((line_after(before), Fault::Zero)),
        None => Ok(with_plain_lines(text)),
    }
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, (usize, Fault)> {
    let (pairs, odd) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    for character in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        text.push(character.map_err(|_| (line_after(&text), Fault::NotUtf16))?);
    }
    if odd.is_empty() { Ok(text) } else { Err((line_after(&text), Fault::NotUtf16)) }
}

/// The number of the line that follows this text.
fn line_after(before: &str) -> usize {
    with_plain_lines(before.to_owned()).matches('\n').count() + 1
}

/// Removes byte-order marks, and ends all lines with `\n` (TEXT-1).
fn with_plain_lines(text: String) -> String {
    if !text.contains(['\r', MARK]) {
        return text;
    }
    // Only old Macs end lines with a carriage return alone. In a text with line feeds it belongs to the line.
    let text = if text.contains('\n') { text } else { text.replace('\r', "\n") };
    let lines = text.split('\n').map(|line| line.trim_start_matches(MARK).trim_end_matches('\r'));
    lines.collect::<Vec<_>>().join("\n")
}

/// The syntax of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// For documents.
    Yaml,
    /// For documents, too.
    Json,
    /// For the node's configuration.
    Toml,
}

/// Finds a frequent fault that is hard to see, with its line. The text goes beside the message of the parser.
pub fn blemish(text: &str, syntax: Syntax) -> Option<String> {
    let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim_start().starts_with('#'));
    lines
        .filter_map(|(line, number)| Some((number, blemish_of(line, syntax)?)))
        .next()
        .map(|(number, blemish)| format!("line {number} {blemish}"))
}

fn blemish_of(line: &str, syntax: Syntax) -> Option<&'static str> {
    let body = line.trim_start();
    let indent = &line[..line.len() - body.len()];
    let has = |signs: &[&str]| signs.iter().any(|sign| line.contains(sign));
    if body.starts_with("```") {
        Some("begins with ```, which marks a block in Markdown: take it out")
    } else if body.starts_with("//") || body.starts_with("/*") {
        Some("begins with a comment of another language: write `#`, or none in JSON")
    } else if indent.contains('\t') && syntax == Syntax::Yaml {
        Some("is indented with a tab: use spaces")
    } else if indent.contains('\u{a0}') || has(&[":\u{a0}", "-\u{a0}", "=\u{a0}", "\u{a0}="]) {
        Some("has a no-break space, which is common in text from web pages: use a plain space")
    } else if body.starts_with("{{") || has(&[": {{", "- {{"]) {
        Some("has `{{`, which belongs to a template: use the rendered template, as `helm template` prints it")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        format!("{MARK}{text}").encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn a_text_is_the_same_whoever_saved_it() {
        let plain = "name: café 🔔\n\n  days: []\n";
        let windows = plain.replace('\n', "\r\n");
        let marked = format!("{MARK}{plain}");
        for bytes in [
            plain.into(),
            marked.clone().into(),
            windows.clone().into(),
            plain.replace('\n', "\r\r\n").into(),
            plain.replace('\n', "\r").into(),
            utf16(&windows, u16::to_le_bytes),
            utf16(plain, u16::to_be_bytes),
        ] {
            assert_eq!(decode(bytes).unwrap(), plain);
        }
        assert_eq!(decode(format!("{marked}{marked}").into()).unwrap(), plain.repeat(2));
        assert_eq!(decode("a\rb\r\nc".into()).unwrap(), "a\rb\nc");
        assert_eq!(decode(Vec::new()).unwrap(), "");
    }

    #[test]
    fn bytes_that_are_no_text_are_refused_with_their_line() {
        let mut half = utf16("a\nb", u16::to_le_bytes);
        half.pop();
        let unmarked = "name".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (bytes, expected) in [
            (b"a\nb\ncaf\xe9\n".to_vec(), (3, Fault::NotUtf8)),
            (b"a\rb\rcaf\xe9\r".to_vec(), (3, Fault::NotUtf8)),
            (half, (2, Fault::NotUtf16)),
            (b"\xff\xfea\0\n\0\x00\xd8b\0".to_vec(), (2, Fault::NotUtf16)),
            (unmarked, (1, Fault::Zero)),
        ] {
            assert_eq!(decode(bytes).unwrap_err(), expected);
        }
    }

    #[test]
    fn what_breaks_a_text_is_found_with_its_line() {
        for (text, expected) in [
            ("```yaml\nname: a\n```\n", "line 1 begins with ```"),
            ("name: a\n\tpool: b\n", "line 2 is indented with a tab"),
            ("# // {{\nname:\u{a0}a\n", "line 2 has a no-break space"),
            ("name: {{ .Values.name }}\n", "line 1 has `{{`"),
            ("// later\n{}", "line 1 begins with a comment"),
        ] {
            let found = blemish(text, Syntax::Yaml).unwrap();
            assert!(found.starts_with(expected), "{found}");
        }
        assert_eq!(blemish("name: a\u{a0}b {{c}}\n", Syntax::Yaml), None);
        assert_eq!(blemish("[log]\n\tlevel = 1\n", Syntax::Toml), None);
    }

    #[test]
    fn a_refusal_names_the_file_and_the_way_out() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("latin");
        std::fs::write(&file, b"# \xfc\n").unwrap();
        let refusal = read(&file).unwrap_err().to_string();
        assert!(
            refusal.starts_with(&format!("line 1 of {} is not UTF-8: save the file", file.display())),
            "{refusal}"
        );
        let missing = read(Path::new("/no/such/file")).unwrap_err().to_string();
        assert!(missing.starts_with("cannot read /no/such/file: "), "{missing}");
    }
}
