//! The order of the crate, held against its source.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use belfry_core::OLDEST_FEATURE_LEVEL;

/// The layers, the lowest first.
const LAYERS: [&str; 3] = ["data", "rules", "questions"];

/// The lines outside of `rules/former` that ask for a feature. This number may only fall.
const LINES_THAT_ASK: usize = 53;

/// The pairs of subjects that call each other both ways. This number may only fall.
const TWO_WAY_PAIRS: usize = 36;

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

/// The files of today's subjects, each with the name of its subject and its code.
fn subjects() -> Vec<(String, String)> {
    let of_subject = |(file, code): (String, String)| {
        let (subject, _) = file.strip_prefix("rules/")?.split_once('/')?;
        (subject != "former" && subject != "state").then(|| (subject.to_owned(), code))
    };
    sources("rules").into_iter().filter_map(of_subject).collect()
}

fn without_blanks(code: &str) -> String {
    code.split_whitespace().collect()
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
        let code = without_blanks(&code);
        for method in names_after(&code, "self.").chain(names_after(&code, "state.")) {
            assert!(!asked.contains(method), "LAYER-2: {file} calls the question `{method}`");
        }
    }
}

#[test]
fn a_rule_of_today_asks_for_a_feature_in_its_first_statement_or_not_at_all() {
    for (file, code) in sources("rules").into_iter().filter(|(file, _)| !file.starts_with("rules/former/")) {
        for function in code.split("fn ").skip(1) {
            let Some((before, after)) = function.split_once("has(Feature::") else { continue };
            let name = function.split(['(', '<']).next().unwrap();
            let is_first = !before.contains(';') && !after.contains("has(Feature::");
            assert!(is_first, "`{name}` in {file} mixes levels: move its former rule to rules/former");
        }
    }
}

/// Old levels are replayed, and never served. So their features hold wherever a question, a node or a client looks.
#[test]
fn only_the_rules_name_a_feature_of_a_released_level() {
    let table = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/src/data/feature.rs")).unwrap();
    let features = table.lines().filter_map(|line| line.trim().strip_suffix(',')?.split_once(" = "));
    let is_released = |level: &str| level.parse().is_ok_and(|level: u32| level <= OLDEST_FEATURE_LEVEL);
    let released: BTreeSet<_> =
        features.filter(|(_, level)| is_released(level)).map(|(name, _)| name).collect();
    assert!(released.contains("Coverage"), "the table has another form: {released:?}");
    let crates = ["diagnosis", "schedule", "server", "../client/cli", "../client/sdk"];
    let folders = crates.map(|name| format!("../../{name}/src")).into_iter().chain(["questions".to_owned()]);
    for (file, code) in folders.flat_map(|folder| sources(&folder)) {
        for name in names_after(&code, "Feature::") {
            assert!(!released.contains(name), "{file} asks for {name}, which every served level has");
        }
    }
}

#[test]
fn no_further_line_of_today_asks_for_a_feature() {
    let today = LAYERS.into_iter().flat_map(sources).filter(|(file, _)| !file.starts_with("rules/former/"));
    let asking: usize = today.map(|(_, code)| code.matches("has(Feature::").count()).sum();
    assert!(
        asking <= LINES_THAT_ASK,
        "{asking} lines ask: give the former rule a line in rules/former/actions.rs"
    );
    assert_eq!(asking, LINES_THAT_ASK, "lower LINES_THAT_ASK");
}

/// Rules are methods, so imports do not show their calls. A call counts if the crate has only one function of that name.
#[test]
fn no_further_subjects_call_each_other_both_ways() {
    let all: String = LAYERS.into_iter().flat_map(sources).map(|(_, code)| code).collect();
    let defined: Vec<_> = names_after(&all, "fn ").collect();
    let is_unique = |name: &&str| defined.iter().filter(|other| *other == name).count() == 1;
    let subjects = subjects();
    let mut homes = BTreeMap::new();
    for (subject, code) in &subjects {
        for block in [blocks_of(code, "State"), blocks_of(code, "Step<'_>")].concat() {
            homes.extend(names_after(block, "fn ").filter(is_unique).map(|name| (name, subject)));
        }
    }
    let mut calls = BTreeSet::new();
    for (caller, code) in &subjects {
        let code = without_blanks(code);
        for rest in ["self.", "state.", "step."].into_iter().flat_map(|receiver| code.split(receiver).skip(1))
        {
            calls.extend(
                rest.split_once('(').and_then(|(name, _)| homes.get(name)).map(|home| (caller, *home)),
            );
        }
    }
    let pairs: Vec<_> =
        calls.iter().filter(|(one, other)| one < other && calls.contains(&(*other, *one))).collect();
    assert!(pairs.len() <= TWO_WAY_PAIRS, "further subjects call each other both ways: {pairs:?}");
    assert_eq!(pairs.len(), TWO_WAY_PAIRS, "lower TWO_WAY_PAIRS");
}

/// The header of a subject names its fields after the words "in each schedule". This finds the usual forms of a write.
#[test]
fn a_field_of_a_schedule_is_written_by_the_subject_that_claims_it() {
    const WRITES: [&str; 10] = [
        "=",
        "+=",
        "-=",
        ".take(",
        ".clone_from(",
        ".extend(",
        ".insert(",
        ".retain(",
        ".clear(",
        ".get_or_insert",
    ];
    /// Variables of other types that have a field of such a name.
    const RUNS: [&str; 2] = ["run", "last"];
    let subjects = subjects();
    let mut owners = BTreeMap::new();
    for (subject, _) in &subjects {
        let text =
            fs::read_to_string(format!("{}/src/rules/{subject}/mod.rs", env!("CARGO_MANIFEST_DIR"))).unwrap();
        let text = text.replace("\n//! ", " ");
        let Some((_, claim)) = text.split_once("in each schedule") else { continue };
        let fields = claim.lines().next().unwrap().split('`').skip(1).step_by(2);
        owners.extend(fields.map(|field| (field.to_owned(), subject)));
    }
    assert_eq!(owners["watermark"], "firing");
    for (subject, code) in &subjects {
        let code = code.replace("==", "is").replace("=>", "then");
        for (field, owner) in owners.iter().filter(|(_, owner)| **owner != subject) {
            for (at, access) in code.match_indices(&format!(".{field}")) {
                let (before, holder) = code[..at].rsplit_once(' ').unwrap();
                let after = code[at + access.len()..].trim_start();
                let is_borrowed = before.ends_with("&mut") && after.starts_with([',', ';', ')', '{']);
                let is_write = is_borrowed || WRITES.iter().any(|write| after.starts_with(write));
                assert!(
                    !is_write || RUNS.contains(&holder),
                    "rules/{subject} writes `{holder}.{field}`: call a function of rules/{owner}"
                );
            }
        }
    }
}
