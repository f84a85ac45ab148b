//! Golden scripts: each file under `tests/golden` is a list of commands (lines that begin with `>`), each
//! with its results. Run with `BLESS=1` to write the current results, then read the difference.
//!
//! Scripts named after a project show a fault of another scheduler. [`SCENARIOS`] lists the ones that must
//! stay.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "this is a test")]

use crate::script::{World, play};

/// The scripts.
const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden");

/// Scenarios of timings alone.
const TIMING: &str = include_str!("../../timing/tests/timing/scenarios.rs");

/// Issues of other projects whose faults Belfry must not have. The header of a script names each of them, or
/// a scenario of `belfry-timing` does. The list shows if one is dropped.
const SCENARIOS: [&str; 30] = [
    "kubernetes#42649",
    "kubernetes#83642",
    "kubernetes#63371",
    "kubernetes#130838",
    "kubernetes#45825",
    "kubernetes#127678",
    "nomad#5410",
    "nomad#2721",
    "nomad#11052",
    "temporal#4866",
    "temporal#3059",
    "temporal#4332",
    "temporal#11162",
    "temporal#8087",
    "dagster#13597",
    "dagster#7010",
    "dagster#14555",
    "airflow#35558",
    "airflow#30195",
    "hangfire#529",
    "hangfire#1591",
    "quartz#674",
    "river#791",
    "river#1035",
    "db-scheduler#27",
    "cadence#8267",
    "argo-workflows#2773",
    "argo-workflows#7868",
    "healthchecks#912",
    "camunda#54840",
];

#[test]
fn every_scenario_is_played() {
    let mut headers: Vec<String> = std::fs::read_dir(FOLDER)
        .unwrap()
        .map(|entry| std::fs::read_to_string(entry.unwrap().path()).unwrap())
        .map(|script| script.lines().take_while(|line| line.starts_with('#')).collect())
        .collect();
    headers.push(TIMING.lines().filter(|line| line.starts_with("///")).collect());
    let names = |header: &str, issue: &str| {
        let mut after = header.match_indices(issue).map(|(at, _)| header[at + issue.len()..].chars().next());
        after.any(|next| !next.is_some_and(|next| next.is_ascii_digit()))
    };
    let missing: Vec<_> =
        SCENARIOS.into_iter().filter(|issue| !headers.iter().any(|header| names(header, issue))).collect();
    assert!(missing.is_empty(), "no script and no scenario names {missing:?}");
}

#[test]
fn golden_scripts() {
    let mut failed = Vec::new();
    let mut scripts = 0;
    for entry in std::fs::read_dir(FOLDER).unwrap() {
        let path = entry.unwrap().path();
        let expected = std::fs::read_to_string(&path).unwrap();
        let actual = play(&expected);
        scripts += 1;
        if std::env::var("BLESS").is_ok() {
            std::fs::write(&path, &actual).unwrap();
        } else if expected != actual {
            failed.push(format!("{}\n--- expected\n{expected}\n--- actual\n{actual}", path.display()));
        }
    }
    assert!(scripts > 0, "no golden scripts found");
    assert!(failed.is_empty(), "{} scripts differ:\n{}", failed.len(), failed.join("\n"));
}

/// Checks FORECAST-1 for every rule that has a script.
#[test]
fn the_excerpt_has_all_that_the_commands_of_the_scripts_read() {
    for entry in std::fs::read_dir(FOLDER).unwrap() {
        let script = std::fs::read_to_string(entry.unwrap().path()).unwrap();
        let mut world = World::default();
        world.checks_forecasts = true;
        for command in script.lines().filter_map(|line| line.strip_prefix("> ")) {
            world.step(command);
        }
    }
}

/// Batches change the time at which the work of a chain is done, and not its result.
#[test]
fn chains_of_level_7_give_the_same_rows_in_batches() {
    // A released row counts its lateness from the command that released it.
    let rows = |script: &str| {
        let played = play(script);
        let lines = played.lines().filter(|line| !line.contains("feature level") && !line.starts_with('>'));
        let mut lines: Vec<_> = lines.map(|line| line.split(" late=").next().unwrap().to_owned()).collect();
        lines.chunk_by_mut(|one, next| one.contains('!') && next.contains('!')).for_each(<[_]>::sort);
        lines.join("\n")
    };
    let paths = std::fs::read_dir(FOLDER).unwrap().map(|entry| entry.unwrap().path());
    let scripts = paths.map(|path| std::fs::read_to_string(path).unwrap());
    // Level 8 leaves out a schedule that lacks an overridden parameter.
    let scripts = scripts.filter(|it| !it.contains("with=dry:yes downstream="));
    // PLACE-3 lets one more row of that join wait.
    let scripts = scripts.filter(|it| !it.contains("one command fires a join"));
    let scripts = scripts.filter(|it| !it.contains(" raise 8"));
    let scripts: Vec<_> = scripts.filter(|it| it.contains(" raise 7") && it.contains(" after=")).collect();
    assert!(scripts.len() > 20);
    // Level 8 keeps the unfinished periods of a removed item.
    for script in scripts.iter().filter(|it| !it.contains(" update s each=")) {
        // Level 7 refuses the command, so it repeats its raise to keep the revisions equal.
        let former = rows(&script.replace(" raise 7", " raise 7\n> 0 raise 7"));
        let batched = rows(&script.replace(" raise 7", " raise 8\n> 0 chores 65536"));
        assert_eq!(former, batched.replacen("  created=0\n", "", 1));
    }
}
