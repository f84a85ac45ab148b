//! Flags that do less than a person would think, and commands that people try and Belfry does not have.
//!
//! - FLAG-1: a flag that would do less than it seems to say is refused.

use std::ffi::OsString;
use std::time::Duration;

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
const LIMITS: [&str; 8] = [
    "until",
    "warn_after",
    "every",
    "attempt_timeout",
    "start_deadline",
    "keep_for",
    "success_within",
    "done_within",
];
/// The flags that take one `KEY=VALUE` each. A variable's value may have further pairs.
const PAIRS: [&str; 2] = ["labels", "executor_labels"];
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

/// The reason to refuse a command line (FLAG-1).
pub(crate) fn slip(mut matches: &ArgMatches, words: &[OsString]) -> Option<&'static str> {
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
    // In front of the command, it is plainly a setting of the call.
    let mut own = words
        .iter()
        .map(|word| word.to_string_lossy())
        .skip_while(|word| path.first().is_none_or(|name| word != name));
    let has_timeout =
        is_typed("timeout") && own.any(|word| word == "--timeout" || word.starts_with("--timeout="));
    let defines = matches!(path[..], ["schedule", "create" | "set"]);
    let creates = path == ["schedule", "create"];
    let slips = [
        (
            (defines || path == ["schedule", "pause"])
                && has_value(&LIMITS, |value| value.parse::<u64>().is_ok_and(|number| number > 0)),
            "a duration needs its unit: write 4s, 4m or 4h",
        ),
        (
            defines
                && has_value(&PAIRS, |value| {
                    value.split_once(',').is_some_and(|(_, rest)| rest.contains('='))
                }),
            "a comma would be part of the value: repeat the flag for each KEY=VALUE",
        ),
        (
            defines && has_timeout,
            "--timeout limits only this command's call to the cluster: --attempt-timeout limits the runs",
        ),
        (
            has_timeout && (is_typed("wait") || is_typed("wait_all")) && lacks("wait_timeout"),
            "--timeout limits only each call to the cluster: --wait-timeout limits the wait",
        ),
        (
            creates
                && lacks("retries")
                && ["retry_backoff", "retry_max_backoff", "no_retry_codes"].into_iter().any(is_typed),
            "a failed run is not retried without --retries",
        ),
        (
            defines
                && lacks("phase")
                && has_value(&["tz"], |zone| zone != "UTC")
                && has_value(&["every"], |every| {
                    belfry_timing::parse_duration(every).is_ok_and(|it| it > Duration::from_secs(3600))
                }),
            "--every counts from midnight in UTC, whatever --tz is: use --cron for local times, or confirm with --phase 0s",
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
    slips.into_iter().find(|(applies, _)| *applies).map(|(_, why)| why)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::args::{Cli, refusal};

    fn parse(line: &str) -> Result<ArgMatches, clap::Error> {
        Cli::command().try_get_matches_from(["belfry"].into_iter().chain(line.split(' ')))
    }

    fn slip_of(line: &str) -> Option<&'static str> {
        slip(&parse(line).unwrap(), &line.split(' ').map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn flag_1_a_flag_that_does_less_than_it_seems_names_the_one_that_was_meant() {
        for (line, meant) in [
            ("schedule create a --timeout 4h", "--attempt-timeout"),
            ("schedule update a --timeout=1m --attempt-timeout 4h", "--attempt-timeout"),
            ("schedule trigger a --wait --timeout 1m", "--wait-timeout"),
            ("repair --wait --timeout 1m", "--wait-timeout"),
            ("schedule create a --retry-backoff 1m", "--retries"),
            ("schedule create a --every 1d --tz Europe/Berlin", "--cron"),
            ("pool pause a --reason b -N billing", "all namespaces"),
            ("account set a -N billing", "--view"),
            ("logs a -o json", "run get"),
            ("schedule set a --attempt-timeout 4", "its unit"),
            ("schedule create a --every 5", "its unit"),
            ("schedule pause a --reason b --until 1700", "its unit"),
            ("schedule set a --label team=fin,tier=low", "repeat the flag"),
        ] {
            assert!(slip_of(line).is_some_and(|why| why.contains(meant)), "{line}: {:?}", slip_of(line));
        }
        for line in [
            "--timeout 1m schedule create a",
            "schedule create a --every 1h --tz Europe/Berlin",
            "schedule create a --every 1d --tz Europe/Berlin --phase 0s",
            "report --timeout 1m",
            "schedule set a --env DSN=host=a,port=1 --every 5m",
            "pool list -N a",
            "version",
        ] {
            assert_eq!(slip_of(line), None, "{line}");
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
