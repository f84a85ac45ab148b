//! Runs the trials of [`belfry_tests::limits`] at their full size, and judges their times and their memory.

use anyhow::ensure;
use belfry_tests::limits::{self, Figures, Scale, Trial};
use clap::{Args, ValueEnum as _};

/// The other team must never be this late.
const LATE_MS: i64 = 2000;

/// Options of the trials.
#[derive(Args, Debug)]
pub(super) struct LimitsOptions {
    /// The trials. By default all.
    trials: Vec<Trial>,
    /// Run them on one cluster, each by a team of its own.
    #[arg(long)]
    together: bool,
}

pub(super) async fn run(options: LimitsOptions) -> anyhow::Result<()> {
    let trials = if options.trials.is_empty() { Trial::value_variants().to_vec() } else { options.trials };
    let mut failed = Vec::new();
    for trial in trials.chunks(if options.together { trials.len() } else { 1 }) {
        match Box::pin(limits::run(trial, Scale::FULL)).await {
            Ok(Figures {
                accepted,
                refused,
                runs,
                latest_ms,
                latest_in,
                elections,
                peak_bytes,
                snapshot_bytes,
            }) => {
                println!(
                    "{trial:?}: {accepted} accepted, {refused} refused, {runs} runs; the other team was {latest_ms} ms late \
                     ({latest_in}); {elections} elections; peak {} MiB, snapshot {} MiB",
                    peak_bytes >> 20,
                    snapshot_bytes >> 20
                );
                if latest_ms >= LATE_MS || elections > 0 || peak_bytes > Scale::FULL.memory_bytes() {
                    failed.push(trial);
                }
            }
            Err(error) => {
                println!("{trial:?}: {error:#}");
                failed.push(trial);
            }
        }
    }
    ensure!(failed.is_empty(), "these trials failed: {failed:?}");
    Ok(())
}
