//! `belfry bench idle`: measures the cost of schedules that are not due.

use std::time::Duration;

use clap::Args;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::fixture::Fixture;
use super::storm::SCHEDULES_MAX;
use super::usage::NodeUsage;
use super::{Fact, Figures};
use crate::BenchError;

/// Pause after the checkpoints, in which nodes drop the log before them and free its memory.
const REST: Duration = Duration::from_secs(3);

/// The options of [`run`].
#[derive(Debug, Args)]
pub struct IdleArgs {
    /// Schedules that are not due.
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..=SCHEDULES_MAX))]
    schedules: u64,
    /// Duration of each of two measurements, one without the schedules and one with them.
    #[arg(long = "for", value_name = "DURATION", default_value = "10s", value_parser = belfry_timing::parse_duration)]
    length: Duration,
}

/// All figures are averages per node.
#[derive(Debug, Serialize)]
pub struct IdleFigures {
    schedules: u64,
    /// Percent of one core.
    empty_cpu_percent: f64,
    cpu_percent: f64,
    empty_memory_bytes: f64,
    memory_bytes: f64,
    memory_bytes_per_schedule: f64,
}

/// Runs the scenario.
pub async fn run(fixture: &Fixture, args: &IdleArgs) -> Result<IdleFigures, BenchError> {
    nodes(fixture).await?;
    fixture.say(&format!("measuring the cluster without them for {:?}", args.length));
    let empty = look(fixture, args.length).await?;
    fixture.create_asleep(args.schedules).await?;
    fixture.wait_until_stored().await?;
    sleep(REST).await;
    fixture.say(&format!("measuring {} schedules for {:?}", args.schedules, args.length));
    let full = look(fixture, args.length).await?;
    Ok(IdleFigures {
        schedules: args.schedules,
        empty_cpu_percent: empty.cpu_percent,
        cpu_percent: full.cpu_percent,
        empty_memory_bytes: empty.memory_bytes,
        memory_bytes: full.memory_bytes,
        memory_bytes_per_schedule: (full.memory_bytes - empty.memory_bytes) / args.schedules as f64,
    })
}

struct Look {
    cpu_percent: f64,
    memory_bytes: f64,
}

async fn look(fixture: &Fixture, length: Duration) -> Result<Look, BenchError> {
    let start = Instant::now();
    let before = nodes(fixture).await?;
    sleep(length).await;
    let after = nodes(fixture).await?;
    let count = after.count.max(1) as f64;
    Ok(Look {
        cpu_percent: (after.cpu_s - before.cpu_s) / start.elapsed().as_secs_f64() / count * 100.0,
        memory_bytes: after.memory_bytes / count,
    })
}

async fn nodes(fixture: &Fixture) -> Result<NodeUsage, BenchError> {
    let unknown =
        || BenchError::usage("this benchmark measures the nodes: give their admin ports with --admin");
    fixture.nodes().read().await?.nodes().ok_or_else(unknown)
}

impl Figures for IdleFigures {
    fn facts(&self) -> Vec<(&'static str, Fact)> {
        let mib = |bytes: f64| format!("{:.1} MiB", bytes / f64::from(1 << 20));
        vec![
            ("schedules", self.schedules.to_string().into()),
            (
                "CPU of a node",
                format!("{:.2} % of a core; {:.2} % without them", self.cpu_percent, self.empty_cpu_percent)
                    .into(),
            ),
            (
                "memory of a node",
                format!("{}; {} without them", mib(self.memory_bytes), mib(self.empty_memory_bytes)).into(),
            ),
            ("memory of a schedule", format!("{:.0} B", self.memory_bytes_per_schedule).into()),
        ]
    }

    fn problem(&self) -> Option<String> {
        None
    }
}
