//! The library behind `belfry bench`: it measures the speed of a cluster from outside, with the public calls. It prints
//! nothing. Each scenario declares its options as flags.
//!
//! ```text
//!   scenarios: storm steady failover ── load ── plan, recorder (pure) expected begins, and actual ones
//!              crud idle bulk           │  └─── executors             they begin the runs
//!              cold_start               │
//!                  └────────────────────┴────── fixture, usage, stats schedules; CPU and memory; percentiles (pure)
//! ```
//!
//! - BENCH-1: a benchmark works in its own namespace and pool. It deletes its schedules at the end, also
//!   after an interrupt. Rows of the ledger stay until their retention ends.
//! - BENCH-2: a benchmark refuses a cluster that has schedules unless `--yes` is given, because it takes all
//!   capacity that it can get.
//! - BENCH-3: a run that was missed, or that began twice, by the executors' own record, is a failure at any
//!   speed.

pub mod bulk;
pub mod cold_start;
pub mod crud;
mod executors;
pub mod failover;
mod fixture;
pub mod idle;
mod load;
mod plan;
mod progress;
mod recorder;
mod shell;
mod stats;
pub mod steady;
pub mod storm;
mod usage;

use belfry_sdk::ClientError;
use serde::Serialize;

pub use self::fixture::Fixture;
pub use self::load::LoadFigures;

/// The result of a scenario.
pub trait Figures: Serialize {
    /// Single figures for people, each with its label.
    fn facts(&self) -> Vec<(&'static str, Fact)> {
        Vec::new()
    }

    /// Further figures for people.
    fn table(&self) -> Option<Table> {
        None
    }

    /// The reason why the benchmark failed, if it did (BENCH-3).
    fn problem(&self) -> Option<String>;
}

/// One figure for people.
pub enum Fact {
    /// A figure in words.
    Text(String),
    /// A count that should be zero.
    Faults(u64),
}

impl From<String> for Fact {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

/// Figures in columns.
pub struct Table {
    /// The names of the columns.
    pub headers: Vec<&'static str>,
    /// Each row has a text for each column.
    pub rows: Vec<Vec<String>>,
}

/// The reason why a benchmark has no result.
#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    /// The options do not fit each other, or the cluster.
    #[error("{0}")]
    Usage(String),
    /// The measurement could not be completed.
    #[error("{0}")]
    Failed(String),
    /// A call failed.
    #[error(transparent)]
    Call(#[from] ClientError),
}

impl BenchError {
    fn usage(message: impl Into<String>) -> Self {
        Self::Usage(message.into())
    }
}
