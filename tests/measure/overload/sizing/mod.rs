//! Measures the figures of `docs/sizing.md`. All scenarios use the reminders of this file, and default settings.
//!
//! A reminder with a payload of 100 bytes takes about 190 bytes for its schedule, 385 for its definition, 90 in the indexes of
//! names and instants, and 66 for its request id. Reminders share their other settings, so a label of its own makes each larger.

pub(crate) mod asleep;
pub(crate) mod churn;
pub(crate) mod quota;

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, ensure};
use belfry_sdk::executor::{Executor, ExecutorBuilder, Outcome, RunContext};
use belfry_sdk::{Client, ClientError, pb};
use belfry_tests::cluster::{Cluster, PATIENCE};
use belfry_tests::creation::{creation, handler, noise};
use belfry_tests::usage;
use futures_util::{StreamExt as _, TryStreamExt as _};

use crate::now_ms;

/// The namespace of the reminders.
const SHOP: &str = "shop";
const PAYLOAD_BYTES: usize = 100;
/// Reminders of one call, and concurrent calls.
const BATCH: u64 = 1000;
const IN_FLIGHT: usize = 4;
const DAY: Duration = Duration::from_secs(24 * 3600);
/// Time in which a node returns free memory to the system.
const REST: Duration = Duration::from_secs(10);
/// Longest wait for a checkpoint or a restart.
const LONG: Duration = Duration::from_secs(600);

fn key(number: u64) -> String {
    format!("order-{number:09}")
}

/// An input that is the reminder's own, and does not compress. As JSON it has [`PAYLOAD_BYTES`].
fn input(number: u64) -> String {
    noise(number, PAYLOAD_BYTES - "\"\"".len())
}

/// The creation of a reminder, as `remind` stores it. Creations take half as long as the calls of `remind`.
fn reminder(number: u64, at: SystemTime) -> pb::CreateScheduleRequest {
    let payload = format!("\"{}\"", input(number)).into();
    let target = pb::target::Target::Handler(pb::HandlerTarget { handler: "remind".into(), payload });
    let mut request = creation(SHOP, key(number), "", target);
    let schedule = request.schedule.get_or_insert_default();
    let since_epoch = at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let at = SystemTime::UNIX_EPOCH
        + Duration::new(since_epoch.as_secs(), since_epoch.subsec_millis() * 1_000_000);
    schedule.timing.get_or_insert_default().include =
        vec![pb::Rule { rule: Some(pb::rule::Rule::AtTime(at.into())) }];
    schedule.set_completion_action(pb::CompletionAction::Delete);
    request
}

/// A reminder whose instant is its own, too. Neighbours lie far apart within a year from `first`.
fn scattered(number: u64, first: SystemTime) -> pb::CreateScheduleRequest {
    const YEAR_MS: u64 = 365 * 24 * 3600 * 1000;
    reminder(number, first + Duration::from_millis(number.wrapping_mul(0x9E37_79B9_7F4A_7C15) % YEAR_MS))
}

/// Creates the schedules of the numbers below `count`, until the first refusal.
async fn create_all(
    client: &Client,
    count: u64,
    request: impl Fn(u64) -> pb::CreateScheduleRequest,
) -> Result<(), ClientError> {
    let create = async |batch: u64| {
        let requests = (batch * BATCH..count.min((batch + 1) * BATCH)).map(&request).collect();
        client.batch_create_schedules(requests).await?.into_iter().try_for_each(|answer| answer.map(drop))
    };
    futures_util::stream::iter(0..count.div_ceil(BATCH))
        .map(create)
        .buffer_unordered(IN_FLIGHT)
        .try_collect()
        .await
}

/// A client of the reminders' namespace that waits for a busy node.
fn client(cluster: &Cluster) -> anyhow::Result<Client> {
    let mut options = cluster.options(cluster.endpoints())?;
    (options.timeout, options.try_timeout) = (PATIENCE, PATIENCE);
    Ok(Client::connect(options)?.in_namespace(SHOP))
}

fn executor(cluster: &Cluster) -> anyhow::Result<ExecutorBuilder> {
    let builder = Executor::builder().all_namespaces().endpoints(cluster.endpoints()).slots(1000);
    Ok(match cluster.shown_key() {
        Some(key) => builder.credentials(key.credentials()?),
        None => builder,
    })
}

/// Another team, which has a run each second.
struct Neighbour {
    latest_ms: Arc<AtomicI64>,
}

impl Neighbour {
    async fn start(cluster: &Cluster) -> anyhow::Result<Self> {
        let latest_ms = Arc::new(AtomicI64::new(0));
        let noted = latest_ms.clone();
        let tick = move |run: RunContext| {
            // A run that is over a second late takes the instants before it along.
            let first_ms = run.nominal_time.0 - 1000 * i64::from(run.merged_count);
            noted.fetch_max(now_ms() - first_ms, Ordering::Relaxed);
            std::future::ready(Outcome::Succeeded)
        };
        tokio::spawn(executor(cluster)?.handler("tick", tick).build()?.run(std::future::pending()));
        cluster
            .default_client()?
            .create_schedule(creation("blue", "tick", "* * * * * *", handler("tick")))
            .await?;
        Ok(Self { latest_ms })
    }

    /// The lateness of its latest start since the last call.
    fn take_latest_ms(&self) -> i64 {
        self.latest_ms.swap(0, Ordering::Relaxed)
    }
}

/// Waits until a node has a checkpoint of all changes so far, and has freed the memory of writing it.
async fn wait_until_stored(cluster: &Cluster, node: u64) -> anyhow::Result<()> {
    let applied =
        cluster.metric(node, "belfry_raft_applied_index").await.context("the node has no metrics")?;
    let begun = Instant::now();
    while cluster.metric(node, "belfry_raft_checkpoint_index").await < Some(applied) {
        ensure!(begun.elapsed() < LONG, "node {node} writes no checkpoint");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    tokio::time::sleep(REST).await;
    Ok(())
}

/// The present and the greatest memory of the node that has most.
fn memory(cluster: &Cluster) -> anyhow::Result<String> {
    let (mut now_kib, mut peak_bytes) = (0, 0);
    for pid in cluster.pids() {
        now_kib = now_kib.max(usage::memory_kib(pid)?);
        peak_bytes = peak_bytes.max(usage::peak_bytes(pid)?);
    }
    Ok(format!("{} MiB, peak {} MiB", now_kib >> 10, peak_bytes >> 20))
}
