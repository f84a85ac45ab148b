//! Golden scripts: each file under `tests/golden` is a list of commands (lines that begin with `>`), each
//! with its results. Run with `BLESS=1` to write the current results, then read the difference. The folders are those
//! of the rules. A line that begins with `# ` is a comment, and explains the next commands.
//!
//! A script plays the newest feature level, and may not name another in a command. The last line of its header, such as
//! `# Since level 7.`, says that all levels from that one on give the same results. `BLESS=1` adds it to a new script.
//!
//! The scripts in `former/level_N` are about a former level, or about a raise from it. They begin with an empty log and raise
//! the level themselves. When the newest level changes the results of a script, `BLESS=1` keeps the former results there.
//! Released levels are frozen, so only `BLESS=former` writes those files, for a new script or a new wording of results.
//! While the newest level is released, the results of a script that names its level need `BLESS=former`, too.
//!
//! Scripts named after a project show a fault of another scheduler. [`SCENARIOS`] lists the ones that must
//! stay.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "this is a test")]

use std::fs;
use std::path::{Path, PathBuf};

use belfry_core::FEATURE_LEVEL;

use crate::script::{World, play};

/// The scripts.
const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden");

/// The start of the line that names the oldest level with the results of a script.
const SINCE: &str = "# Since level ";

/// The released contract. Its first line is the newest released level.
const RELEASED: &str = include_str!("../../../proto/released.txt");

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

/// The scripts below a folder, with their paths.
fn scripts_in(folder: &Path) -> Vec<(PathBuf, String)> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let read = |path: PathBuf| match path.is_dir() {
        true => scripts_in(&path),
        false => vec![(path.clone(), fs::read_to_string(path).unwrap())],
    };
    let scripts: Vec<_> = paths.flat_map(read).collect();
    assert!(!scripts.is_empty(), "{} has no scripts", folder.display());
    scripts
}

fn former_folder() -> PathBuf {
    Path::new(FOLDER).join("former")
}

fn todays_scripts() -> impl Iterator<Item = (PathBuf, String)> {
    scripts_in(Path::new(FOLDER)).into_iter().filter(|(path, _)| !path.starts_with(former_folder()))
}

fn commands(script: &str) -> impl Iterator<Item = &str> {
    script.lines().filter_map(|line| line.strip_prefix("> "))
}

/// The header of a script without its level, that level, and the commands with their results and comments.
fn split(script: &str) -> (&str, Option<u32>, &str) {
    if let Some((header, rest)) = script.split_once(SINCE) {
        let (level, steps) = rest.split_once(".\n").unwrap();
        return (header, Some(level.parse().unwrap()), steps);
    }
    let header_bytes = script.lines().take_while(|line| line.starts_with('#')).map(|line| line.len() + 1);
    let (header, steps) = script.split_at(header_bytes.sum());
    (header, None, steps)
}

fn difference(path: &Path, problem: &str, expected: &str, actual: &str) -> String {
    format!("{} {problem}\n--- expected\n{expected}\n--- actual\n{actual}", path.display())
}

fn blesses_released_levels() -> bool {
    std::env::var("BLESS").is_ok_and(|what| what == "former")
}

/// Checks a script at each level that it claims. `bless` writes the results of the newest level, if the former ones hold.
fn check(path: &Path, script: &str, bless: bool) -> Result<(), String> {
    if commands(script).any(|command| command.split(' ').nth(1) == Some("raise")) {
        return Err(format!("{} raises the level: drop that line, or move it to former/", path.display()));
    }
    let (header, since, expected) = split(script);
    let oldest = since.unwrap_or(FEATURE_LEVEL);
    let actual = play(World::default(), expected);
    let is_frozen = since.is_some() && RELEASED.starts_with(&format!("{FEATURE_LEVEL}\n"));
    if is_frozen && actual != expected && !blesses_released_levels() {
        let problem = format!(
            "differs at the released level {FEATURE_LEVEL}. A new rule needs the next level. \
             After an edit of its commands, drop `{SINCE}…`"
        );
        return Err(difference(path, &problem, expected, &actual));
    }
    let mut is_new = since.is_none();
    // Levels 2 to 5 have the same rules.
    for level in (oldest..FEATURE_LEVEL).filter(|level| *level == oldest || *level >= 5) {
        let former = play(World::at_level(level), expected);
        if former != actual && former != expected {
            let problem = format!("differs at level {level}. After an edit of its commands, drop `{SINCE}…`");
            return Err(difference(path, &problem, expected, &former));
        }
        is_new |= former != actual;
    }
    if !bless && (is_new || actual != expected) {
        return Err(difference(path, "differs, or lacks its level", expected, &actual));
    }
    if is_new && since.is_some() {
        let level = FEATURE_LEVEL - 1;
        let folder = former_folder().join(format!("level_{level}"));
        let copy = play(World::empty(), &format!("{header}> 0 raise {level}\n{expected}"));
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join(path.file_name().unwrap()), copy).unwrap();
    }
    if bless {
        let since = if is_new { FEATURE_LEVEL } else { oldest };
        fs::write(path, format!("{header}{SINCE}{since}.\n{actual}")).unwrap();
    }
    Ok(())
}

#[test]
fn every_scenario_is_played() {
    let mut headers: Vec<String> =
        todays_scripts().map(|(_, script)| split(&script).0.replace('\n', "")).collect();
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
fn comments_keep_their_places_when_the_results_are_written_anew() {
    let script = "# Header.\n# Since level 8.\n# First.\n> restart\nwrong\n\n# Second.\n> restart\n";
    let (header, level, steps) = split(script);
    assert_eq!((header, level), ("# Header.\n", Some(8)));
    assert_eq!(
        play(World::default(), steps),
        "# First.\n> restart\nrestarted\n\n# Second.\n> restart\nrestarted\n"
    );
}

#[test]
fn each_script_lies_in_the_folder_of_a_subject() {
    let rules = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/rules");
    for (path, _) in todays_scripts() {
        let folder = path.parent().unwrap().file_name().unwrap();
        assert!(
            folder == "forecasts" || rules.join(folder).is_dir(),
            "move {} to its subject",
            path.display()
        );
    }
}

#[test]
fn golden_scripts() {
    let bless = std::env::var("BLESS").is_ok();
    let failed: Vec<_> =
        todays_scripts().filter_map(|(path, script)| check(&path, &script, bless).err()).collect();
    assert!(failed.is_empty(), "{} scripts fail:\n{}", failed.len(), failed.join("\n"));
}

#[test]
fn former_levels_keep_their_results() {
    let mut failed = Vec::new();
    for (path, expected) in scripts_in(&former_folder()) {
        let actual = play(World::empty(), &expected);
        if blesses_released_levels() {
            fs::write(&path, &actual).unwrap();
        } else if expected != actual {
            failed.push(difference(&path, "differs", &expected, &actual));
        }
    }
    assert!(failed.is_empty(), "{} scripts fail:\n{}", failed.len(), failed.join("\n"));
}

/// Checks FORECAST-1 for every rule that has a script.
#[test]
fn the_excerpt_has_all_that_the_commands_of_the_scripts_read() {
    for (path, script) in scripts_in(Path::new(FOLDER)) {
        let mut world = if path.starts_with(former_folder()) { World::empty() } else { World::default() };
        world.checks_forecasts = true;
        for command in commands(&script) {
            world.step(command);
        }
    }
}
