//! LAYER-1, held against the source: the picture in `lib.rs` says which module may import from which.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The place of each module in the picture, from the left. Modules that are not in it stand behind all of
/// them.
fn places() -> BTreeMap<&'static str, usize> {
    let picture =
        include_str!("lib.rs").lines().find(|line| line.contains("──►")).expect("lib.rs has a picture");
    let words =
        |part: &'static str| part.split(|each: char| !is_of_name(each)).filter(|word| !word.is_empty());
    picture
        .split("──►")
        .enumerate()
        .flat_map(|(place, part)| words(part).map(move |word| (word, place)))
        .collect()
}

fn is_of_name(each: char) -> bool {
    each.is_ascii_lowercase() || each == '_'
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// The modules that a file imports from, whether by `use` or by a path. Its tests may import from anywhere.
fn imports(source: &str) -> Vec<&str> {
    let source = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let paths = source.split("crate::").skip(1);
    paths
        .flat_map(|path| match path.strip_prefix('{') {
            Some(list) => list.split('}').next().unwrap_or_default().split(',').map(str::trim).collect(),
            None => vec![path],
        })
        .map(|path| &path[..path.find(|each| !is_of_name(each)).unwrap_or(path.len())])
        .collect()
}

#[test]
fn layer_1_no_module_imports_from_one_that_stands_left_of_it() {
    let places = places();
    assert!(places["node"] < places["errors"], "the picture reads from left to right: {places:?}");
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut wrong = Vec::new();
    for file in files(&root) {
        let within = file.strip_prefix(&root).unwrap().with_extension("");
        let parts: Vec<_> = within.iter().filter_map(|part| part.to_str()).collect();
        if parts.contains(&"tests") || parts == ["layers"] {
            continue;
        }
        let place = |module: &str| places.get(module).copied().unwrap_or(usize::MAX);
        let source = std::fs::read_to_string(&file).unwrap();
        for module in imports(&source) {
            if module != parts[0] && place(module) != usize::MAX && place(module) <= place(parts[0]) {
                wrong.push(format!("{} imports from {module}", within.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "LAYER-1: {}", wrong.join(", "));
}
