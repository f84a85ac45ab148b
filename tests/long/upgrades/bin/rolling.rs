//! A long rolling deploy under load: every node restarted, round after round, with figures of what a user
//! sees.
//!
//! `cargo run --release -p belfry-tests --bin rolling -- --rounds 20 --schedules
//! 1000`; across releases: `tests/long/upgrades/upgrade.sh`.

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use belfry_tests::executor::{self, ExecutorOptions};
use belfry_tests::mixed::{self, Protection};
use belfry_tests::rolling::{Deploy, deploy};
use belfry_tests::securing;
use clap::{Parser, Subcommand};

/// Longest lateness of the first runs after a hand-over, in milliseconds: they begin well before the next
/// instant.
const LATE_MS_MAX: i64 = 300;

#[derive(Parser)]
struct Options {
    #[command(subcommand)]
    command: Option<Command>,
    /// Schedules that fire every second.
    #[arg(long, default_value_t = 1000)]
    schedules: usize,
    /// Restarts of every node.
    #[arg(long, default_value_t = 20)]
    rounds: usize,
    /// The `belfry` of the last release, with which the nodes begin.
    #[arg(long)]
    from: Option<PathBuf>,
    /// Give the cluster a key instead, as docs/security.md says, after the upgrade.
    #[arg(long)]
    secure: bool,
    /// Clients that write.
    #[arg(long, default_value_t = 4)]
    clients: usize,
}

#[derive(Subcommand)]
enum Command {
    /// An executor for this program, which starts it by itself.
    Executor(ExecutorOptions),
    /// Keep the cluster mixed instead, through hand-overs, elections and snapshots.
    Mixed {
        /// The `belfry` of the last release.
        former: PathBuf,
        /// Give the nodes a cluster key.
        #[arg(long)]
        key: bool,
    },
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let Options { command, schedules, rounds, from, secure, clients } = Options::parse();
    match command {
        Some(Command::Executor(options)) => executor::run(options).await,
        Some(Command::Mixed { former, key }) => {
            let protection = if key { Protection::Key } else { Protection::None };
            let played = Box::pin(mixed::play(&former, protection)).await;
            played.with_context(|| format!("a mixed cluster, protection {protection:?}"))?;
            Ok(())
        }
        None if secure => {
            let program = std::env::current_exe()?;
            let report = Box::pin(securing::secure(&program, from, schedules)).await?;
            println!(
                "{} operations, {} failed, {}",
                report.operations,
                report.failures.len(),
                report.verdict
            );
            ensure!(report.failures.is_empty(), "calls failed: {:#?}", report.failures);
            Ok(())
        }
        None => {
            let (program, is_upgrade) = (std::env::current_exe()?, from.is_some());
            let report = Box::pin(deploy(&program, Deploy { from, schedules, rounds, clients })).await?;
            println!("{report}");
            let hand_overs: Vec<_> = report.hand_overs.iter().map(|(_, begin)| begin).collect();
            println!("begins of the first instant after each hand-over, ms late: {hand_overs:?}");
            let worst = hand_overs.into_iter().max().context("no leader was stopped")?;
            // The limit is that of optimised nodes.
            if !cfg!(debug_assertions) {
                ensure!(*worst < LATE_MS_MAX, "a run began {worst} ms late after a hand-over");
            }
            if is_upgrade && report.levels.0 == report.levels.1 {
                println!("the feature level stayed as it was: both releases have the same");
            }
            Ok(())
        }
    }
}
