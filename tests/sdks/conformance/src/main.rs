//! `cargo run -p belfry-conformance --bin belfry-conformance -- COMMAND…` judges an executor.

use std::io::Write as _;
use std::process::ExitCode;

use anyhow::{anyhow, bail};
use belfry_conformance::{ALL, judge};
use belfry_sdk::Signals;
use clap::Parser;

/// Starts an executor against a small leader, and says which rules of proto/executors.md it breaks.
#[derive(Parser)]
struct Arguments {
    /// Play only the scenarios whose names contain this text. May be repeated
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
    /// List the scenarios
    #[arg(long)]
    list: bool,
    /// The program that starts the executor, and its arguments
    #[arg(trailing_var_arg = true, required_unless_present = "list")]
    command: Vec<String>,
}

#[tokio::main]
async fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let mut signals = match Signals::listen() {
        Ok(signals) => signals,
        Err(error) => {
            eprintln!("error: cannot listen for signals: {error}");
            return ExitCode::from(2);
        }
    };
    let ended = tokio::select! {
        ended = run(arguments) => ended,
        // Dropping the scenario ends its executor.
        () = signals.next() => Err(anyhow!("told to end")),
    };
    match ended {
        Ok(0) => ExitCode::SUCCESS,
        Ok(_broken) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}

/// Plays the chosen scenarios. Returns the number of those that broke a rule.
async fn run(Arguments { only, list, command }: Arguments) -> anyhow::Result<usize> {
    let is_chosen = |name: &str| only.is_empty() || only.iter().any(|text| name.contains(text));
    let chosen: Vec<_> = ALL.iter().filter(|scenario| is_chosen(scenario.name)).collect();
    if chosen.is_empty() {
        bail!("no scenario has a name with {only:?}: --list shows them");
    }
    let mut out = std::io::stdout().lock();
    if list {
        for scenario in chosen {
            writeln!(out, "{:34} {}", scenario.name, scenario.title)?;
        }
        return Ok(0);
    }
    let (mut broken, mut skipped) = (0, 0);
    for scenario in &chosen {
        let verdict = judge(scenario, &command).await?;
        broken += usize::from(verdict.breach.is_some());
        skipped += usize::from(verdict.skipped.is_some());
        writeln!(out, "{verdict}")?;
    }
    writeln!(out, "rules broken in {broken} of {} scenarios, {skipped} skipped", chosen.len())?;
    Ok(broken)
}
