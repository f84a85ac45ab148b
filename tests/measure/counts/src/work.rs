//! The work that is counted. It uses the SDK as a user does, and ends with the checkpoint of a node that stops.

use std::hint::black_box;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::ensure;
use belfry_core::UnixMillis;
use belfry_sdk::{Client, ClientOptions, Executor, Outcome, RunContext, pb};
use belfry_server::node::Handover;
use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};
use tokio::runtime::{Builder, Runtime};
use tokio_util::sync::CancellationToken;

use crate::node::Host;

/// The function whose calls valgrind counts.
pub(crate) const COUNTED: &str = "belfry_counts::work::counted";
/// The timing of all schedules, and a time [`EARLY_MS`] before its instant on 1 January 2030.
const CRON: &str = "0 6 * * *";
const CREATED_AT: UnixMillis = UnixMillis(1_893_477_600_000 - EARLY_MS);
const EARLY_MS: i64 = 400;
/// Schedules of a batch, calls at once, and slots of the executor, as in `belfry bench`.
const BATCH: u64 = 1000;
const CALLERS: usize = 64;
const SLOTS: u32 = 4096;
/// Limit of any wait: enough for a debug build under valgrind.
const PATIENCE: Duration = Duration::from_secs(600);
const ENDPOINT: &str = "node:7400";
const HANDLER: &str = "bench";

/// A kind of work.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub enum Work {
    /// Runs that are due at one instant.
    Run,
    /// Schedules that are created in batches.
    Batch,
    /// Schedules that are created one per call, by 64 callers.
    Call,
}

/// The cost of the whole work, as far as it is known without valgrind.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Totals {
    /// Allocations. Growing a block counts as one.
    pub allocations: u64,
    /// Bytes of these allocations.
    pub allocated_bytes: u64,
    /// Growth of the log.
    pub log_bytes: u64,
    /// Growth of the checkpoint.
    pub checkpoint_bytes: u64,
    /// Bytes between the SDK and the node, in both directions.
    pub wire_bytes: u64,
}

impl Work {
    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Run => "run",
            Self::Batch => "batch",
            Self::Call => "call",
        }
    }

    /// Does the work for `count` schedules, on a new node in an empty `folder`. The runtime must have one thread.
    pub fn measure(self, count: u64, folder: &Path, runtime: &mut Builder) -> anyhow::Result<Totals> {
        belfry_server::random::seed_this_thread(1);
        belfry_sdk::random::seed_this_thread(2);
        #[cfg(tokio_unstable)]
        runtime.rng_seed(tokio::runtime::RngSeed::from_bytes(b"counts"));
        let runtime = runtime.enable_time().build()?;
        let (host, node) = runtime.block_on(Host::start(folder, CREATED_AT))?;
        let work = runtime.block_on(self.prepare(&host, count))?;
        // This handle keeps the state, so that freeing it is not counted.
        let replica = node.replica().clone();
        // A snapshot forces a checkpoint, so the next one has only the changes of the work.
        runtime.block_on(async {
            replica.save_snapshot(replica.begin_saving().await?, CREATED_AT).await.map(drop)
        })?;

        let work = async {
            tokio::time::timeout(PATIENCE, work).await??;
            node.stop(Handover::Skip).await;
            anyhow::Ok(())
        };
        let before = host.bytes()?;
        let mut result = Ok(());
        let allocated = allocation_counter::measure(|| result = counted(&runtime, work.boxed_local()));
        result?;
        let after = host.bytes()?;
        let [log_bytes, checkpoint_bytes, wire_bytes] = std::array::from_fn(|at| after[at] - before[at]);
        Ok(Totals {
            allocations: allocated.count_total,
            allocated_bytes: allocated.bytes_total,
            log_bytes,
            checkpoint_bytes,
            wire_bytes,
        })
    }

    /// Does everything that is not counted, and returns the rest. A first creation connects, and fills the tables that a
    /// process builds once.
    async fn prepare(self, host: &Host, count: u64) -> anyhow::Result<Prepared> {
        let client = Client::connect(ClientOptions {
            dialer: host.dialer.clone(),
            timeout: PATIENCE,
            try_timeout: PATIENCE,
            connect_timeout: PATIENCE,
            ..ClientOptions::new([ENDPOINT])
        })?;
        match self {
            Self::Run => {
                create_in_batches(client, 0..count).await?;
                prepare_storm(host, count).await
            }
            Self::Batch => {
                create_in_batches(client.clone(), count..count + 1).await?;
                Ok(create_in_batches(client, 0..count).boxed_local())
            }
            Self::Call => {
                create_by_calls(client.clone(), count..count + 1).await?;
                Ok(create_by_calls(client, 0..count).boxed_local())
            }
        }
    }
}

/// Work that has not begun.
type Prepared = LocalBoxFuture<'static, anyhow::Result<()>>;

/// Runs all tasks until the work is done. `black_box` prevents a tail call, which would take this function off the stack.
#[inline(never)]
fn counted(runtime: &Runtime, work: LocalBoxFuture<'_, anyhow::Result<()>>) -> anyhow::Result<()> {
    black_box(runtime.block_on(work))
}

/// Connects an executor. The storm lasts from the instant until the node has acknowledged all completions.
async fn prepare_storm(host: &Host, count: u64) -> anyhow::Result<Prepared> {
    let all_started = CancellationToken::new();
    let shutdown = all_started.clone().cancelled_owned();
    let left = AtomicU64::new(count);
    let handler = move |_: RunContext| {
        if left.fetch_sub(1, Ordering::Relaxed) == 1 {
            all_started.cancel();
        }
        std::future::ready(Outcome::Succeeded)
    };
    let executor = Executor::builder()
        .all_namespaces()
        .endpoints([ENDPOINT])
        .dialer(host.dialer.clone())
        .connect_timeout(PATIENCE)
        .grace(PATIENCE)
        .display_name("counts")
        .slots(SLOTS)
        .handler(HANDLER, handler)
        .build()?;
    let probe = executor.probe();
    let running = tokio::spawn(executor.run(shutdown));
    let give_up_at = tokio::time::Instant::now() + PATIENCE;
    while !probe.is_connected() {
        ensure!(tokio::time::Instant::now() < give_up_at, "the executor does not connect");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let clock = host.clock.clone();
    Ok(Box::pin(async move {
        clock.step_ms(EARLY_MS);
        let summary = running.await??;
        ensure!(summary.succeeded == count && summary.undelivered == 0, "{count} runs were due: {summary:?}");
        anyhow::Ok(())
    }))
}

async fn create_in_batches(client: Client, numbers: Range<u64>) -> anyhow::Result<()> {
    for first in numbers.clone().step_by(BATCH as usize) {
        let requests = (first..numbers.end.min(first + BATCH)).map(creation).collect();
        for created in client.batch_create_schedules(requests).await? {
            created?;
        }
    }
    Ok(())
}

async fn create_by_calls(client: Client, numbers: Range<u64>) -> anyhow::Result<()> {
    let calls = stream::iter(numbers).map(|number| client.create_schedule(creation(number)));
    calls.buffer_unordered(CALLERS).map_ok(drop).try_collect::<()>().await?;
    Ok(())
}

fn creation(number: u64) -> pb::CreateScheduleRequest {
    let cron = pb::Cron { expression: CRON.into(), ..Default::default() };
    let rule = pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) };
    let handler = pb::HandlerTarget { handler: HANDLER.into(), payload: Default::default() };
    pb::CreateScheduleRequest {
        parent: "namespaces/default".into(),
        schedule_id: format!("due-{number}"),
        schedule: Some(pb::Schedule {
            timing: Some(pb::Timing { include: vec![rule], ..Default::default() }),
            target: Some(pb::Target { target: Some(pb::target::Target::Handler(handler)) }),
            ..Default::default()
        }),
        ..Default::default()
    }
}
