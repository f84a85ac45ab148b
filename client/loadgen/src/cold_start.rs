//! `belfry bench cold-start`: measures how long a cluster with many schedules takes to restart.

use std::time::Duration;

use clap::Args;
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout};

use super::fixture::Fixture;
use super::stats::shown_ms;
use super::storm::SCHEDULES_MAX;
use super::{Fact, Figures, shell};
use crate::BenchError;

/// Interval between looks at the nodes. It limits the precision of the result.
const LOOK_PERIOD: Duration = Duration::from_millis(20);

/// The options of [`run`].
#[derive(Debug, Args)]
pub struct ColdStartArgs {
    /// Schedules that are not due.
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..=SCHEDULES_MAX))]
    schedules: u64,
    /// Shell command that stops all nodes and starts them again; $BELFRY_ADMIN has their admin addresses.
    #[arg(long, value_name = "COMMAND")]
    restart: String,
    /// Maximum wait until all nodes are ready again.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = belfry_timing::parse_duration)]
    patience: Duration,
}

/// The result of [`run`].
#[derive(Debug, Serialize)]
pub struct ColdStartFigures {
    schedules: u64,
    /// Time from the first node that was not ready until all were ready and the command had ended.
    not_ready_ms: f64,
}

/// Runs the scenario.
pub async fn run(fixture: &Fixture, args: &ColdStartArgs) -> Result<ColdStartFigures, BenchError> {
    if !fixture.nodes().is_known() {
        return Err(BenchError::usage(
            "this benchmark waits for the nodes: give their admin ports with --admin",
        ));
    }
    fixture.create_asleep(args.schedules).await?;
    fixture.say("restarting the nodes");
    let addresses = fixture.nodes().addresses();
    let away = async {
        tokio::try_join!(
            shell::run(&args.restart, ("BELFRY_ADMIN", &addresses), args.patience),
            left_at(fixture)
        )
    };
    let again = async {
        let ((), left_at) = away.await?;
        while !fixture.nodes().are_ready().await {
            sleep(LOOK_PERIOD).await;
        }
        Ok::<_, BenchError>(left_at.elapsed())
    };
    let late = |_| {
        let what = format!(
            "within {:?} the nodes did not stop and become ready again: check the command and their logs",
            args.patience
        );
        BenchError::Failed(what)
    };
    let not_ready = timeout(args.patience, again).await.map_err(late)??;
    Ok(ColdStartFigures { schedules: args.schedules, not_ready_ms: not_ready.as_secs_f64() * 1e3 })
}

/// Waits until a node is not ready, and returns that moment.
async fn left_at(fixture: &Fixture) -> Result<Instant, BenchError> {
    loop {
        // Take the time before the question: a stopped node may delay its answer.
        let asked_at = Instant::now();
        if !fixture.nodes().are_ready().await {
            return Ok(asked_at);
        }
        sleep(LOOK_PERIOD).await;
    }
}

impl Figures for ColdStartFigures {
    fn facts(&self) -> Vec<(&'static str, Fact)> {
        vec![
            ("schedules", self.schedules.to_string().into()),
            ("not ready for", shown_ms(self.not_ready_ms).into()),
        ]
    }

    fn problem(&self) -> Option<String> {
        None
    }
}
