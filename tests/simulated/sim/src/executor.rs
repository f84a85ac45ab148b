//! An executor of the simulation: the SDK's runtime, with user code that records its starts.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use belfry_sdk::executor::{Cancellation, Executor, Outcome, RunContext};
use tokio::sync::Notify;

use crate::chance::Chance;
use crate::invariants::{after, api_1, each_4, params_1};
use crate::net;
use crate::node::api;
use crate::record::{End, Phase, Record, Start};
use crate::witness::Working;

/// The handler that all schedules of a simulation have.
pub const HANDLER: &str = "work";

/// Delay after an instant from which a run is probably recovery work.
const LATE_MS: i64 = 20_000;

/// Odds that an executor dies between the work of a window and its report. That is the hardest case for PERIOD-1.
const DIES_AFTER_WORK_ONE_IN: u64 = 20;

/// The host of an executor, with all that its process needs.
pub struct Place {
    /// Name of its host.
    pub host: String,
    /// Seed of the simulation.
    pub seed: u64,
    /// Nodes of the cluster.
    pub nodes: u64,
    /// Its number of slots.
    pub slots: u32,
    /// Stands for SIGTERM.
    pub terminate: Notify,
    /// Stops the process, and lets it go on.
    pub gate: Arc<Gate>,
    /// The record of the simulation.
    pub record: Record,
}

impl Place {
    /// Runs the executor's process once, from its start to its end. Called on its host.
    pub async fn live(self: Arc<Self>) -> turmoil::Result {
        let this = self.clone();
        let user_code = move |run: RunContext| this.clone().carry_out(run);
        let executor = Executor::builder()
            .all_namespaces()
            .endpoints((1..=self.nodes).map(api))
            .slots(self.slots)
            .display_name(self.host.clone())
            .handler(HANDLER, user_code)
            .grace(Duration::from_secs(2))
            .abort_after(Duration::from_secs(1))
            .dialer(net::sdk_dialer())
            .build()?;
        self.record.trace(format!("{} starts as {}", self.host, executor.id()));
        *self.record.lock().lives.entry(self.host.clone()).or_default() += 1;
        let running = executor.run(self.terminate.notified());
        let ended = Gated { inner: Box::pin(running), gate: self.gate.clone() }.await;
        let why = match ended {
            Ok(summary) => format!("started {} undelivered {}", summary.started, summary.undelivered),
            Err(error) => error.to_string(),
        };
        self.record.trace(format!("{} exits: {why}", self.host));
        self.record.lock().exited.insert(self.host.clone(), why);
        std::future::pending().await
    }

    async fn carry_out(self: Arc<Self>, run: RunContext) -> Outcome {
        let name = run.run.to_string();
        {
            let at = turmoil::sim_elapsed().expect("user code runs on a host");
            let (executor, token) = (self.host.clone(), run.fencing_token);
            let index = self.record.lock().newest_index;
            let start = Start { run: name.clone(), attempt: run.attempt, token, executor, at, index };
            self.record.trace(format!("{} starts {name} attempt {} token {token}", self.host, run.attempt));
            api_1::starts(&self.record, &name, run.attempt, at);
            self.record.lock().starts.push(start);
        }
        after::starts(&self.record, &run);
        params_1::starts(&self.record, &run);
        each_4::starts(&self.record, &run, &self.host);
        let working = Working::begin(&self.record, &run);
        let mut chance = Chance::new(self.seed, &format!("{name} {}", run.attempt));
        let healed = self.record.lock().phase > Phase::Safety;
        let is_late = self.record.lock().true_now.0 - run.nominal_time.0 > LATE_MS;
        let takes = match chance.within(0..10) {
            // Recovery work is much, and quick: only the budget slows it down.
            _ if is_late => chance.millis(1..20),
            // This is longer than the judgement of a lease takes, and shorter than any timeout. It is rare,
            // so that a schedule that fires every second has time left to make up for missed instants.
            0 if healed => Duration::from_millis(2_200),
            _ if healed => chance.millis(1..50),
            0 => chance.millis(2_000..9_000),
            1..=3 => chance.millis(500..2_000),
            _ => chance.millis(1..300),
        };
        let obeys = !chance.one_in(4);
        tokio::select! {
            biased;
            () = run.cancelled.cancelled(), if obeys => return Outcome::failed("cancelled"),
            () = tokio::time::sleep(takes) => {}
        }
        self.gate.pass().await;
        {
            let mut record = self.record.lock();
            let life = (self.host.clone(), record.lives.get(&self.host).copied().unwrap_or_default());
            let at = record.now;
            record.ends.insert(run.fencing_token, End { life, at });
        }
        if chance.one_in(if healed { 12 } else { 6 }) {
            return Outcome::failed("by chance");
        }
        // A run that has timed out counts as not done, whatever its code returns.
        let is_in_time = !matches!(run.cancellation(), Some(Cancellation::AttemptTimeout { .. }));
        if is_in_time && let Some(working) = working {
            working.work();
            let may_die = {
                let record = self.record.lock();
                record.phase == Phase::Safety && !record.awaits_proof
            };
            if may_die && chance.one_in(DIES_AFTER_WORK_ONE_IN) {
                self.record.trace(format!("FAULT {} dies before it reports {name}", self.host));
                self.record.lock().exited.insert(self.host.clone(), "it died".to_owned());
                return std::future::pending().await;
            }
        }
        Outcome::Succeeded
    }
}

/// Stops a process, and lets it go on.
#[derive(Default)]
pub struct Gate {
    closed: AtomicBool,
    waiting: Mutex<Vec<Waker>>,
}

impl Gate {
    /// Stops the process.
    pub fn close(&self) {
        self.closed.store(true, Ordering::Relaxed);
    }

    /// Lets the process go on.
    pub fn open(&self) {
        self.closed.store(false, Ordering::Relaxed);
        let waiting = std::mem::take(&mut *self.waiting.lock().unwrap_or_else(PoisonError::into_inner));
        waiting.into_iter().for_each(Waker::wake);
    }

    fn poll_pass(&self, cx: &Context<'_>) -> Poll<()> {
        if !self.closed.load(Ordering::Relaxed) {
            return Poll::Ready(());
        }
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner).push(cx.waker().clone());
        Poll::Pending
    }

    async fn pass(&self) {
        std::future::poll_fn(|cx| self.poll_pass(cx)).await;
    }
}

/// A future that is not polled while the gate is closed.
struct Gated<F> {
    inner: Pin<Box<F>>,
    gate: Arc<Gate>,
}

impl<F: Future> Future for Gated<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        match self.gate.poll_pass(cx) {
            Poll::Pending => Poll::Pending,
            Poll::Ready(()) => self.inner.as_mut().poll(cx),
        }
    }
}
