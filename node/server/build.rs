//! Makes the files of the dashboard (`node/page`) part of the program, as they are and compressed.

use std::fmt::Write as _;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;

/// The kinds of files that browsers load.
const KINDS: [&str; 4] = ["css", "html", "js", "svg"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let folder = Path::new(&std::env::var("CARGO_MANIFEST_DIR")?).join("../page").canonicalize()?;
    println!("cargo:rerun-if-changed={}", folder.display());
    let files: Result<Vec<PathBuf>, _> =
        std::fs::read_dir(&folder)?.map(|entry| entry.map(|entry| entry.path())).collect();
    let mut files = files?;
    files
        .retain(|path| KINDS.iter().any(|kind| path.extension().is_some_and(|extension| extension == *kind)));
    files.sort();
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    let mut text = format!("const FOLDER: &str = {folder:?};\nconst FILES: &[(&str, &[u8], &[u8])] = &[\n");
    for path in &files {
        let name = path.file_name().expect("files have names");
        let content = with_imports(path)?;
        let plain = out.join(name);
        std::fs::write(&plain, &content)?;
        let compressed = plain.with_added_extension("gz");
        let mut encoder = GzEncoder::new(std::fs::File::create(&compressed)?, Compression::best());
        encoder.write_all(content.as_bytes())?;
        encoder.finish()?;
        writeln!(text, "    ({name:?}, include_bytes!({plain:?}), include_bytes!({compressed:?})),")?;
    }
    text.push_str("];\n");
    Ok(std::fs::write(out.join("page.rs"), text)?)
}

/// The text of a file, with each style sheet that it imports in place of the line `@import "name";`.
fn with_imports(path: &Path) -> std::io::Result<String> {
    let mut text = String::new();
    for line in std::fs::read_to_string(path)?.split_inclusive('\n') {
        match line.trim_end().strip_prefix("@import \"").and_then(|rest| rest.strip_suffix("\";")) {
            Some(name) => text.push_str(&std::fs::read_to_string(path.with_file_name(name))?),
            None => text.push_str(line),
        }
    }
    Ok(text)
}
