//! Checks the rules for comments in CONTRIBUTING.md: a comment names its subject, and the id of an invariant has one meaning.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// Beginnings that hide the subject, or lean on the comment above.
const OPENERS: [&str; 13] = [
    "What", "Who", "Whose", "Whoever", "Whatever", "Whether", "Which", "How", "Why", "Nobody", "Somebody",
    "Likewise", "The same",
];

/// Collects the files with these endings below a folder, without the output of builds.
fn sources(folder: &Path, endings: &[&str], found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        if path.is_dir() {
            if !["target", "node_modules", "dist"].contains(&name) && !name.starts_with('.') {
                sources(&path, endings, found);
            }
        } else if endings.iter().any(|ending| name.ends_with(ending)) {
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
    sources(root, &[".rs", ".proto"], &mut files);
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

/// The id of the invariant that a line defines: at the start of a list item or a table row, or before a colon in a header.
fn defined_id(line: &str) -> Option<&str> {
    let text = comment(line).map_or(line.trim_start(), |(_, text)| text);
    let id = if let Some(item) = text.strip_prefix("- ") {
        item.split([':', ' ']).next()?
    } else if let Some(row) = text.strip_prefix("| ") {
        row.split_once(" |")?.0
    } else {
        line.strip_prefix("//! ")?.split_once(':')?.0
    };
    let (family, number) = id.split_once('-')?;
    let is_family = family.starts_with(|first: char| first.is_ascii_uppercase())
        && family.chars().all(|each| each.is_ascii_uppercase() || each.is_ascii_digit());
    (is_family && number.parse::<u32>().is_ok()).then_some(id)
}

#[test]
fn each_invariant_is_defined_once() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut files = Vec::new();
    sources(root, &[".rs", ".proto", ".py", ".js", ".ts"], &mut files);
    files.extend(["tests/README.md", "proto/executors.md"].map(|page| root.join(page)));
    let mut places: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for file in files {
        for (index, line) in fs::read_to_string(&file).unwrap().lines().enumerate() {
            if let Some(id) = defined_id(line) {
                let place = format!("{}:{}", file.strip_prefix(root).unwrap().display(), index + 1);
                places.entry(id.to_owned()).or_default().push(place);
            }
        }
    }
    for id in ["RUN-1", "STORE-1", "FREEZE-1", "PAGE-1", "SHUTDOWN-1"] {
        assert!(places.contains_key(id), "the search misses the form in which {id} is defined");
    }
    places.retain(|_, places| places.len() > 1);
    assert!(
        places.is_empty(),
        "give a new invariant a new id, or refer to the existing one by `Upholds ID:` or `Checks ID:`\n{places:#?}"
    );
}
