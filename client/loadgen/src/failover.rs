//! `belfry bench failover`: a storm during which leadership is handed over, as in a rolling deploy, or the
//! leader is killed.

use std::time::{Duration, Instant};

use belfry_sdk::pb;
use clap::Args;
use serde::Serialize;
use tokio::sync::OnceCell;
use tokio::time::sleep;

use super::fixture::Fixture;
use super::load::{self, LOOK_PERIOD, LoadArgs, LoadFigures, Shape, rest_until};
use super::plan::Spacing;
use super::stats::shown_ms;
use super::storm::SCHEDULES_MAX;
use super::{Fact, Figures, shell};
use crate::BenchError;

/// Longest time between the hand-over and the instant after it: the measurement begins half a second before
/// the instant.
const BEFORE_MAX_MS: i64 = 400;

/// The options of [`run`].
#[derive(Debug, Args)]
pub struct FailoverArgs {
    /// Schedules that are due at once.
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..=SCHEDULES_MAX))]
    due: u64,
    /// Moment of the hand-over, in milliseconds after the instant; negative: before it.
    #[arg(long, value_name = "MS", default_value_t = 20, allow_hyphen_values = true, value_parser = clap::value_parser!(i64).range(-BEFORE_MAX_MS..=60_000))]
    offset_ms: i64,
    /// Shell command that kills the leader, instead of a hand-over; $BELFRY_LEADER_ID is the id of its node.
    /// Not with --admin: a killed node cannot report its usage.
    #[arg(long, value_name = "COMMAND")]
    kill: Option<String>,
    #[command(flatten)]
    load: LoadArgs,
}

/// The result of [`run`].
#[derive(Debug, Serialize)]
pub struct FailoverFigures {
    former_leader: u64,
    new_leader: u64,
    /// Duration of the call that handed leadership over, or `None` if the leader was killed.
    handed_over_ms: Option<f64>,
    #[serde(flatten)]
    load: LoadFigures,
}

/// Runs the scenario.
pub async fn run(fixture: &Fixture, args: &FailoverArgs) -> Result<FailoverFigures, BenchError> {
    if args.kill.is_some() && fixture.nodes().is_known() {
        return Err(BenchError::usage("a killed node cannot report its usage: omit --admin"));
    }
    let shape = Shape { schedules: args.due, instants: 1, spacing: Spacing::AtOnce };
    let over = OnceCell::new();
    let fail_over = async |first_ms: i64| {
        let former_leader = leader_of(fixture, args.load.patience).await?;
        rest_until(first_ms + args.offset_ms, Duration::ZERO).await;
        let start = Instant::now();
        let handed_over_ms = match &args.kill {
            Some(command) => {
                let variable = ("BELFRY_LEADER_ID", &*former_leader.to_string());
                shell::run(command, variable, args.load.patience).await?;
                None
            }
            None => {
                fixture.client().transfer_leadership(pb::TransferLeadershipRequest::default()).await?;
                Some(start.elapsed().as_secs_f64() * 1e3)
            }
        };
        // The load calls this function once, so the cell is empty.
        let _ = over.set((former_leader, handed_over_ms));
        Ok(())
    };
    let carried = load::carry_out(fixture, &args.load, shape, fail_over).await?;
    let (former_leader, handed_over_ms) = over.get().copied().unwrap_or_default();
    let new_leader = leader_of(fixture, args.load.patience).await?;
    Ok(FailoverFigures { former_leader, new_leader, handed_over_ms, load: carried.figures })
}

/// The id of the leader. A node that has just restarted reports 0 until it hears from the leader.
async fn leader_of(fixture: &Fixture, patience: Duration) -> Result<u64, BenchError> {
    let start = Instant::now();
    loop {
        match fixture.client().get_cluster_status(pb::GetClusterStatusRequest {}).await?.leader_id {
            0 if start.elapsed() < patience => sleep(LOOK_PERIOD).await,
            0 => {
                return Err(BenchError::Failed(format!("there has been no leader for {patience:?}")));
            }
            leader => return Ok(leader),
        }
    }
}

impl Figures for FailoverFigures {
    fn facts(&self) -> Vec<(&'static str, Fact)> {
        let mut facts = self.load.facts();
        let text = match self.handed_over_ms {
            Some(millis) => format!("handed over to node {} in {}", self.new_leader, shown_ms(millis)),
            None => format!("node {} was killed, node {} leads", self.former_leader, self.new_leader),
        };
        facts.push(("leadership", text.into()));
        facts
    }

    fn problem(&self) -> Option<String> {
        self.load.problem()
    }
}
