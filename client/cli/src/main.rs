//! `belfry`: the one binary. It manages a cluster, runs its nodes and executors, and evaluates timings
//! without a cluster.
//!
//! ```text
//! main ── args ── commands ── output     stdout: data (OUT-1)
//!                    │
//!                    └─────── exit       stderr: one line per failure (EXIT-1), and the code
//! ```

mod allocator;
mod args;
mod commands;
mod exit;
mod help;
mod login;
mod logs;
mod names;
mod outlet;
mod output;
mod slips;
mod text;
mod times;

use std::process::ExitCode;

use clap::ArgMatches;
use clap::error::ErrorKind;

use crate::exit::{Exit, Failure};

/// The commit that this program was built from. Empty if it is not known.
const COMMIT: &str = env!("BELFRY_BUILT_FROM");

fn main() -> ExitCode {
    belfry_server::release::set_commit(COMMIT);
    let parsed =
        matches().and_then(|matches| match slips::slip(&matches, &Vec::from_iter(std::env::args_os())) {
            Some(why) => Err(clap::Error::raw(ErrorKind::ArgumentConflict, why)),
            None => args::Cli::read(&matches),
        });
    let cli = match parsed {
        Ok(cli) => cli,
        Err(refusal) => return refused(&refusal),
    };
    if matches!(cli.command, args::Command::Node(_)) {
        allocator::fit_to_node(belfry_server::memory::bytes_max());
    }
    let exit = match commands::run(cli) {
        Ok(()) => Exit::Ok.into(),
        Err(failure) => failed(&failure),
    };
    logs::flush();
    exit
}

/// Parses the command line. A person at a terminal is asked for a reason, if only that is missing and no `--yes` forbids questions.
fn matches() -> Result<ArgMatches, clap::Error> {
    let mut words: Vec<_> = std::env::args_os().collect();
    args::command().try_get_matches_from(&words).or_else(|refusal| {
        let has_yes = words.iter().any(|word| word == "--yes" || word == "-y")
            || std::env::var_os("BELFRY_YES").is_some();
        if has_yes || !args::lacks_only_reason(&refusal) {
            return Err(refusal);
        }
        let reason = commands::reason_from_person().ok_or(refusal)?;
        let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
        words.insert(end, format!("--reason={reason}").into());
        args::command().try_get_matches_from(words)
    })
}

/// Prints help to stdout if the user asked for it, and reports a wrong command line as a failure.
fn refused(refusal: &clap::Error) -> ExitCode {
    let is_without_command = refusal.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand;
    if refusal.use_stderr() && !is_without_command {
        return failed(&args::refusal(refusal));
    }
    // Ignore an error: the reader has closed the pipe and wants no help.
    let _ = help::print(refusal);
    if is_without_command { Exit::Usage.into() } else { Exit::Ok.into() }
}

fn failed(failure: &Failure) -> ExitCode {
    let report = failure.report();
    // The other lines show a text with a mark under its mistake, and must stay aligned.
    let fitted =
        |line: &str| if line.starts_with("error: ") { output::for_stderr(line) } else { line.to_owned() };
    logs::write_last(report.split_inclusive('\n').map(fitted).collect::<String>().as_bytes());
    failure.exit().into()
}
