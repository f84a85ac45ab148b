//! Checks the rule for comments in CONTRIBUTING.md: a comment begins with a noun or a verb, and names its subject.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::fs;
use std::path::{Path, PathBuf};

/// Beginnings that hide the subject, or lean on the comment above.
const OPENERS: [&str; 13] = [
    "What", "Who", "Whose", "Whoever", "Whatever", "Whether", "Which", "How", "Why", "Nobody", "Somebody",
    "Likewise", "The same",
];

/// Collects the Rust sources and protocol files below a folder, without the output of builds.
fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        if path.is_dir() {
            if !["target", "node_modules"].contains(&name) && !name.starts_with('.') {
                sources(&path, found);
            }
        } else if name.ends_with(".rs") || name.ends_with(".proto") {
            found.push(path);
        }
    }
}

/// The marker and the text of a line that is a comment.
fn comment(line: &str) -> Option<(&str, &str)> {
    let line = line.trim_start();
    let marker = ["///", "//!", "//"].into_iter().find(|marker| line.starts_with(marker))?;
    Some((marker, line[marker.len()..].trim_start()))
}

fn is_riddle(text: &str) -> bool {
    let rest = OPENERS.iter().find_map(|opener| text.strip_prefix(opener));
    rest.is_some_and(|rest| !rest.starts_with(char::is_alphanumeric))
}

#[test]
fn comments_name_their_subject() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut files = Vec::new();
    sources(root, &mut files);
    assert!(!files.is_empty());
    let mut riddles = Vec::new();
    for file in files {
        let text = fs::read_to_string(&file).unwrap();
        let mut above = None;
        for (index, line) in text.lines().enumerate() {
            let here = comment(line);
            if let Some((marker, text)) = here
                && above != Some(marker)
                && is_riddle(text)
            {
                riddles.push(format!("{}:{}: {text}", file.strip_prefix(root).unwrap().display(), index + 1));
            }
            above = here.map(|(marker, _)| marker);
        }
    }
    assert!(
        riddles.is_empty(),
        "begin with a noun or a verb, as CONTRIBUTING.md says:\n{}",
        riddles.join("\n")
    );
}
