//! Stops a whole cluster with many schedules, and starts it again.

use std::ops::Range;
use std::time::{Duration, Instant};

use belfry_sdk::Client;
use belfry_tests::cluster::Cluster;
use belfry_tests::creation::{creation, handler};
use futures_util::{StreamExt as _, TryStreamExt as _};

/// Schedules per batch, and concurrent batches.
const BATCH: u64 = 1000;
const IN_FLIGHT: usize = 4;

/// The result of a cold start.
#[derive(Clone, Copy, Debug)]
pub struct ColdStart {
    /// Time from the start of the nodes until all were ready.
    pub taken: Duration,
    /// The speed at which the schedules were created.
    pub created_per_second: f64,
}

/// Creates schedules that are not due, stops all nodes, and starts them again.
pub async fn cold_start(cluster: &mut Cluster, nodes: u64, schedules: u64) -> anyhow::Result<ColdStart> {
    eprintln!("   a cold start with {schedules} schedules");
    let client = cluster.client()?;
    let creation = Instant::now();
    let firsts = (0..schedules).step_by(usize::try_from(BATCH)?);
    let acts =
        futures_util::stream::iter(firsts).map(|first| create(&client, first..schedules.min(first + BATCH)));
    acts.buffer_unordered(IN_FLIGHT).try_collect::<()>().await?;
    let created_per_second = schedules as f64 / creation.elapsed().as_secs_f64();
    Ok(ColdStart { taken: restart(cluster, nodes).await?, created_per_second })
}

/// Stops all nodes and starts them again. Returns the time until all are ready.
pub async fn restart(cluster: &mut Cluster, nodes: u64) -> anyhow::Result<Duration> {
    for id in 1..=nodes {
        cluster.stop_node(id).await?;
    }
    let start = Instant::now();
    for id in 1..=nodes {
        cluster.start_node(id)?;
    }
    for id in 1..=nodes {
        cluster.wait_until_ready(id).await?;
    }
    Ok(start.elapsed())
}

async fn create(client: &Client, numbers: Range<u64>) -> anyhow::Result<()> {
    let request = |number| {
        let (id, cron) = (format!("asleep-{number}"), format!("{} 3 1 1 *", number % 60));
        creation("asleep", id, cron, handler("nothing"))
    };
    let answers = client.batch_create_schedules(numbers.map(request).collect()).await?;
    answers.into_iter().try_for_each(|answer| answer.map(|_| ()))?;
    Ok(())
}
