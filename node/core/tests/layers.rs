//! The order of the crate, held against its source.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The layers, the lowest first.
const LAYERS: [&str; 3] = ["data", "rules", "questions"];

/// The files below a folder of `src`, each with its name and its code. Comments and tests are left out.
fn sources(folder: &str) -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut all = Vec::new();
    for entry in fs::read_dir(root.join(folder)).unwrap().map(Result::unwrap) {
        let name = format!("{folder}/{}", entry.file_name().display());
        if entry.path().is_dir() {
            all.extend(sources(&name));
        } else if !name.ends_with("/tests.rs") {
            let text = fs::read_to_string(entry.path()).unwrap();
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap().lines();
            all.push((
                name,
                code.map(|line| line.split("//").next().unwrap()).collect::<Vec<_>>().join("\n"),
            ));
        }
    }
    assert!(!all.is_empty() || !LAYERS.contains(&folder), "{folder} has no files");
    all
}

/// The names that follow a prefix.
fn names_after<'a>(code: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    let name =
        |rest: &'a str| rest.split(|each: char| !each.is_alphanumeric() && each != '_').next().unwrap();
    code.split(prefix).skip(1).map(name)
}

/// The `impl` blocks of a type.
fn blocks_of<'a>(code: &'a str, name: &str) -> Vec<&'a str> {
    code.split(&format!("\nimpl {name} {{")).skip(1).map(|rest| rest.split("\n}").next().unwrap()).collect()
}

#[test]
fn layer_2_no_file_imports_from_a_higher_layer() {
    for (place, layer) in LAYERS.iter().enumerate() {
        for (file, code) in sources(layer) {
            for module in names_after(&code, "crate::") {
                assert!(LAYERS[..=place].contains(&module), "LAYER-2: {file} imports from crate::{module}");
            }
        }
    }
}

/// A method needs no import, so the test above does not see its calls.
#[test]
fn layer_2_no_rule_calls_a_question_and_no_question_changes_the_state() {
    let questions = sources("questions");
    let mut asked = BTreeSet::new();
    for (file, code) in &questions {
        assert!(!code.contains("Step"), "LAYER-2: {file} carries out a rule");
        for block in blocks_of(code, "State") {
            assert!(!block.contains("&mut self"), "LAYER-2: {file} changes the state");
            asked.extend(names_after(block, "(crate) fn ").chain(names_after(block, "pub fn ")));
        }
    }
    assert!(asked.contains("violations"), "the questions have other methods: {asked:?}");
    for (file, code) in sources("rules") {
        let code: String = code.split_whitespace().collect();
        for method in names_after(&code, "self.").chain(names_after(&code, "state.")) {
            assert!(!asked.contains(method), "LAYER-2: {file} calls the question `{method}`");
        }
    }
}

#[test]
fn a_rule_of_today_asks_for_a_feature_in_its_first_statement_or_not_at_all() {
    let mut asking = 0;
    for (file, code) in sources("rules").into_iter().filter(|(file, _)| !file.starts_with("rules/former/")) {
        for function in code.split("fn ").skip(1) {
            let Some((before, after)) = function.split_once("has(Feature::") else { continue };
            let name = function.split(['(', '<']).next().unwrap();
            let is_first = !before.contains(';') && !after.contains("has(Feature::");
            assert!(is_first, "`{name}` in {file} mixes levels: move its former rule to rules/former");
            asking += 1;
        }
    }
    assert!(asking > 0, "rules ask for features in another way");
}
