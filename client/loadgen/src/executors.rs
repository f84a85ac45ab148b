//! The executors of a benchmark. They run in this process, each with its own connection, and share one
//! record.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use belfry_executor::{COMMAND, CommandHandler};
use belfry_sdk::executor::{ExecutorError, Handler, Outcome, Probe, RunContext, Summary};
use belfry_sdk::pb;
use clap::ValueEnum;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::fixture::{Fixture, handler_target};
use super::recorder::Record;
use crate::BenchError;

/// The handler that does nothing.
const NOOP: &str = "bench";
/// Slots by default: enough to make the cluster the limit.
const NOOP_SLOTS: u32 = 4096;
/// Slots for processes by default. Here the machine is the limit, so a few more than it has cores are enough.
const COMMAND_SLOTS: u32 = 16;
/// Longest wait for the executors to connect. A thousand of them take some seconds.
const CONNECT_WITHIN: Duration = Duration::from_secs(10);
/// Interval between two looks at their connections.
const CONNECT_LOOK: Duration = Duration::from_millis(10);

/// The work of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum HandlerKind {
    /// Nothing, so that only the cluster is measured.
    Noop,
    /// The process `/bin/true`.
    Command,
}

impl HandlerKind {
    pub(super) fn target(self) -> pb::Target {
        match self {
            Self::Noop => handler_target(NOOP),
            Self::Command => {
                let command = pb::CommandTarget { argv: vec!["/bin/true".to_owned()], ..Default::default() };
                pb::Target { target: Some(pb::target::Target::Command(command)) }
            }
        }
    }

    fn slots(self) -> u32 {
        match self {
            Self::Noop => NOOP_SLOTS,
            Self::Command => COMMAND_SLOTS,
        }
    }
}

/// The number of executors, and their abilities.
#[derive(Clone, Copy, Debug)]
pub(super) struct Crew {
    pub(super) executors: u32,
    /// Slots of each executor.
    pub(super) slots: Option<u32>,
    pub(super) handler: HandlerKind,
}

/// Running executors. After a drop they drain by themselves, as far as there is time.
pub(super) struct Executors {
    shutdown: CancellationToken,
    running: Vec<JoinHandle<Result<Summary, ExecutorError>>>,
    probes: Vec<Probe>,
}

impl Executors {
    pub(super) fn start(fixture: &Fixture, crew: Crew, record: &Arc<Record>) -> Result<Self, BenchError> {
        let shutdown = CancellationToken::new();
        let mut executors = Self { shutdown: shutdown.clone(), running: Vec::new(), probes: Vec::new() };
        for number in 1..=crew.executors {
            let builder = fixture
                .executor()
                .pool(fixture.pool())
                .display_name(format!("bench-{number}"))
                .slots(crew.slots.unwrap_or(crew.handler.slots()));
            let record = record.clone();
            let builder = match crew.handler {
                HandlerKind::Noop => builder.handler(NOOP, Recorded { record, then: Noop }),
                HandlerKind::Command => {
                    builder.handler(COMMAND, Recorded { record, then: CommandHandler::new() })
                }
            };
            let executor = builder.build().map_err(|error| BenchError::usage(error.to_string()))?;
            executors.probes.push(executor.probe());
            executors.running.push(tokio::spawn(executor.run(shutdown.clone().cancelled_owned())));
        }
        Ok(executors)
    }

    /// Waits until all executors are connected, one has ended, or [`CONNECT_WITHIN`] has passed.
    pub(super) async fn settle(&self) {
        let until = Instant::now() + CONNECT_WITHIN;
        while !self.probes.iter().all(Probe::is_connected)
            && !self.running.iter().any(JoinHandle::is_finished)
            && Instant::now() < until
        {
            sleep(CONNECT_LOOK).await;
        }
    }

    /// Waits until an executor ends by itself, which is a failure.
    pub(super) async fn failure(&mut self) -> BenchError {
        let (ended, index, _) = futures_util::future::select_all(self.running.iter_mut()).await;
        self.running.swap_remove(index);
        BenchError::Failed(format!("a benchmark executor exited unexpectedly: {ended:?}"))
    }

    /// Takes no more runs, and ends once the cluster has acknowledged every completion.
    pub(super) async fn drain(mut self) -> Result<(), BenchError> {
        self.shutdown.cancel();
        let mut undelivered = 0;
        for running in std::mem::take(&mut self.running) {
            let failed = |what: String| BenchError::Failed(format!("an executor failed: {what}"));
            let summary = running.await.map_err(|error| failed(error.to_string()))?;
            undelivered += summary.map_err(|error| failed(error.to_string()))?.undelivered;
        }
        match undelivered {
            0 => Ok(()),
            some => {
                let what = format!("{some} completions were not acknowledged by the cluster in time");
                Err(BenchError::Failed(what))
            }
        }
    }
}

impl Drop for Executors {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

/// A handler that records its start before it does its work.
struct Recorded<H> {
    record: Arc<Record>,
    then: H,
}

impl<H: Handler> Handler for Recorded<H> {
    async fn run(&self, run: RunContext) -> Outcome {
        self.record.began(&run, now_us());
        self.then.run(run).await
    }
}

struct Noop;

impl Handler for Noop {
    async fn run(&self, _: RunContext) -> Outcome {
        Outcome::Succeeded
    }
}

pub(super) fn now_ms() -> i64 {
    now_us() / 1000
}

pub(super) fn now_us() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_micros()).unwrap_or(i64::MAX)
}
