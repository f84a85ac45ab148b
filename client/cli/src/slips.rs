//! Flags that do less than a person would think, and commands that people try and Belfry does not have.
//!
//! - FLAG-1: no flag is ignored unsaid. It gets a warning and no refusal, because released scripts may have it.

use clap::ArgMatches;
use clap::parser::ValueSource;

/// The advice for refused command lines: the parts that the refusal has, and the command that does it.
const GUESSES: [(&[&str], &str); 6] = [
    (&["subcommand 'pause'"], PAUSE_ALL),
    (&["'--all'", "`belfry schedule pause"], PAUSE_ALL),
    (&["'--all"], "-N - stands for all namespaces"),
    (&["'--host'", "`belfry schedule"], "--executor-label host=NAME sends its runs to one host"),
    (&["subcommand 'rerun'"], RUN_AGAIN),
    (&["subcommand 'retry'"], RUN_AGAIN),
];
/// The flags whose values are usually minutes or hours.
const LIMITS: [&str; 6] =
    ["every", "attempt_timeout", "start_deadline", "keep_for", "success_within", "done_within"];
/// The flags that take one `KEY=VALUE` each.
const PAIRS: [&str; 3] = ["labels", "executor_labels", "env"];
const PAUSE_ALL: &str =
    "`belfry pool pause --all` delays all runs, and `belfry schedule pause` skips those of some schedules";
const RUN_AGAIN: &str = "`belfry repair` runs the work that is owed, and `belfry run repeat` one run";

/// The advice for a refusal of the command line.
pub(crate) fn advice(refusal: &str) -> Option<&'static str> {
    GUESSES
        .iter()
        .find(|(parts, _)| parts.iter().all(|part| refusal.contains(part)))
        .map(|(_, advice)| *advice)
}

/// The warnings about a command line (FLAG-1).
pub(crate) fn warnings(mut matches: &ArgMatches) -> Vec<&'static str> {
    let mut path = Vec::new();
    while let Some((name, sub)) = matches.subcommand() {
        path.push(name);
        matches = sub;
    }
    let source =
        |id: &str| matches.ids().any(|known| known == id).then(|| matches.value_source(id)).flatten();
    // A variable is meant for many commands, so only a typed flag can be a slip.
    let is_typed = |id: &str| source(id) == Some(ValueSource::CommandLine);
    let lacks = |id: &str| source(id).is_none_or(|source| source == ValueSource::DefaultValue);
    let has_value = |ids: &[&str], is_slip: fn(&str) -> bool| {
        let mut values =
            ids.iter().filter(|id| is_typed(id)).flat_map(|id| matches.get_raw(id).into_iter().flatten());
        values.any(|value| is_slip(&value.to_string_lossy()))
    };
    let defines = matches!(path[..], ["schedule", "create" | "set"]);
    let creates = path == ["schedule", "create"];
    let slips = [
        (
            defines && has_value(&LIMITS, |value| value.parse::<u64>().is_ok_and(|number| number > 0)),
            "a duration without a unit means seconds: write 4h or 4m for hours or minutes",
        ),
        (
            defines
                && has_value(&PAIRS, |value| {
                    value.split_once(',').is_some_and(|(_, rest)| rest.contains('='))
                }),
            "a comma is part of the value: repeat the flag for each KEY=VALUE",
        ),
        (
            defines && is_typed("timeout") && lacks("attempt_timeout"),
            "--timeout limits only this command's call to the cluster: --attempt-timeout limits the runs",
        ),
        (
            is_typed("timeout") && (is_typed("wait") || is_typed("wait_all")) && lacks("wait_timeout"),
            "--timeout limits only each call to the cluster: --wait-timeout limits the wait",
        ),
        (
            creates
                && lacks("retries")
                && ["retry_backoff", "retry_max_backoff", "no_retry_codes"].into_iter().any(is_typed),
            "a failed run is not retried without --retries",
        ),
        (
            defines && is_typed("tz") && is_typed("every") && lacks("cron"),
            "--every counts from midnight in UTC, whatever --tz is: --cron fires at local times",
        ),
        (
            matches!(path[..], ["pool", "set" | "pause" | "resume" | "delete"]) && is_typed("namespace"),
            "-N has no effect here: a pool serves all namespaces",
        ),
        (
            path == ["account", "set"] && is_typed("namespace"),
            "-N has no effect here: --view, --run and --edit name the namespaces",
        ),
        (
            path.last() == Some(&"logs") && is_typed("output"),
            "-o has no effect here: `belfry run get -o json` has the output in a document",
        ),
    ];
    slips.into_iter().filter(|(applies, _)| *applies).map(|(_, warning)| warning).collect()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::args::{Cli, refusal};

    fn parse(line: &str) -> Result<ArgMatches, clap::Error> {
        Cli::command().try_get_matches_from(["belfry"].into_iter().chain(line.split(' ')))
    }

    #[test]
    fn flag_1_a_flag_that_does_less_than_it_seems_names_the_one_that_was_meant() {
        for (line, meant) in [
            ("schedule create a --timeout 4h", "--attempt-timeout"),
            ("--timeout 4h schedule update a", "--attempt-timeout"),
            ("schedule trigger a --wait --timeout 1m", "--wait-timeout"),
            ("repair --wait --timeout 1m", "--wait-timeout"),
            ("schedule create a --retry-backoff 1m", "--retries"),
            ("schedule create a --every 1d --tz Europe/Berlin", "--cron"),
            ("pool pause a --reason b -N billing", "all namespaces"),
            ("account set a -N billing", "--view"),
            ("logs a -o json", "run get"),
            ("schedule set a --attempt-timeout 4", "means seconds"),
            ("schedule create a --every 5", "means seconds"),
            ("schedule set a --label team=fin,tier=low", "repeat the flag"),
            ("schedule set a --env A=1,B=2", "repeat the flag"),
        ] {
            let all = warnings(&parse(line).unwrap());
            assert!(matches!(all[..], [only] if only.contains(meant)), "{line}: {all:?}");
        }
        for line in [
            "schedule create a --timeout 1m --attempt-timeout 4h",
            "report --timeout 1m",
            "schedule set a --env HOSTS=a,b --every 5m",
            "pool list -N a",
            "version",
        ] {
            assert_eq!(warnings(&parse(line).unwrap()), [""; 0], "{line}");
        }
    }

    #[test]
    fn a_command_that_does_not_exist_leads_to_one_that_does() {
        for (line, meant) in [
            ("cluster pause", "pool pause --all"),
            ("schedule pause --all", "pool pause --all"),
            ("schedule list --all-namespaces", "-N -"),
            ("schedule set a --host b", "host=NAME"),
            ("run retry a", "run repeat"),
        ] {
            let refusal = refusal(&parse(line).unwrap_err()).to_string();
            assert!(refusal.contains(meant), "{line}: {refusal}");
        }
    }
}
