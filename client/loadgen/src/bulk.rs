//! `belfry bench remove` and `belfry bench reschedule`: measure how fast many schedules are deleted or moved.

use clap::Args;
use serde::Serialize;

use super::fixture::Fixture;
use super::stats::per_second;
use super::storm::SCHEDULES_MAX;
use super::usage::Cost;
use super::{Fact, Figures};
use crate::BenchError;

/// The options of [`run`].
#[derive(Debug, Args)]
pub struct ChangeArgs {
    /// Schedules to delete, or to move.
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..=SCHEDULES_MAX))]
    schedules: u64,
}

/// The change that is made to each schedule, in batches.
#[derive(Clone, Copy, Debug)]
pub enum Change {
    /// The schedule gets another next instant.
    Reschedule,
    /// The schedule is deleted.
    Remove,
}

/// The result of [`run`].
#[derive(Debug, Serialize)]
pub struct ChangeFigures {
    schedules: u64,
    created_per_second: f64,
    schedules_per_second: f64,
    cost: Cost,
}

/// Runs the scenario.
pub async fn run(fixture: &Fixture, args: &ChangeArgs, change: Change) -> Result<ChangeFigures, BenchError> {
    let creation = fixture.create_asleep(args.schedules).await?;
    fixture.settle(args.schedules).await?;
    let before = fixture.nodes().read().await?;
    let taken = match change {
        Change::Reschedule => fixture.reschedule_asleep(args.schedules).await?,
        Change::Remove => fixture.delete_asleep(args.schedules).await?,
    };
    let after = fixture.nodes().read().await?;
    Ok(ChangeFigures {
        schedules: args.schedules,
        created_per_second: per_second(args.schedules, creation),
        schedules_per_second: per_second(args.schedules, taken),
        cost: after.since(&before, args.schedules),
    })
}

impl Figures for ChangeFigures {
    fn facts(&self) -> Vec<(&'static str, Fact)> {
        vec![
            ("schedules", self.schedules.to_string().into()),
            ("created per second", format!("{:.0}", self.created_per_second).into()),
            ("schedules per second", format!("{:.0}", self.schedules_per_second).into()),
            ("CPU", self.cost.cpu_text("schedule").into()),
            ("log", self.cost.log_text("schedule").into()),
        ]
    }

    /// Returns `None`: a failed call has ended the benchmark already.
    fn problem(&self) -> Option<String> {
        None
    }
}
