//! The executor runtime: takes runs for the handlers that it offers, and reports how they ended.
//!
//! ```text
//!  Executor::run ── runtime (one loop, owns everything)
//!                     ├── link      the connection: dials, listens, keeps alive, reconnects
//!                     ├── leases    the offers, leases and unacknowledged completions held (pure)
//!                     └── attempt   one per run: user code, its timeout, its panic
//! ```
//!
//! - EXEC-1: user code starts only after the lease was answered with a fencing token, and never twice for one
//!   (run, attempt) in one process, however often it is granted or answered.
//! - EXEC-2: every question and every completion without an answer is sent again after a reconnect.
//! - EXEC-3: a lost connection stops no run. The run goes on and is reported later.
//! - EXEC-4: the slots limit everything held, and unacknowledged completions hold back credit.
//! - EXEC-5: a lease that may be lost by the time its answer is read (this process stood still)
//!   is handed back unstarted.
//! - EXEC-6: a cancel reaches only the lease whose token it names. A run that is cancelled before
//!   it begins does not begin.
//! - EXEC-7: no part ends unnoticed. A panic of the loop is the error of [`Executor::run`], a connection that ends is
//!   dialled again, and an attempt reports its own end (SHARED-1).
//! - EXEC-8: an executor that names namespaces declines the runs of others.

mod attempt;
mod builder;
mod caught;
mod checks;
mod claim;
mod context;
mod copy;
mod deadline;
mod declaration;
mod ends;
mod error;
mod handler;
mod held;
mod input;
mod kept;
mod lazy;
mod leases;
#[cfg(test)]
mod leases_tests;
mod line;
mod link;
mod mask;
mod observer;
mod offer;
mod output;
mod probe;
mod progress;
mod questions;
mod recent;
mod reported;
mod result;
mod runtime;
mod shared;
mod slots;
mod stop;
mod watched;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use crate::address::Directory;
use crate::signals::Signals;
use crate::transport::Dialer;

pub use builder::{AnyResult, ExecutorBuilder, OutcomeOnly};
pub use claim::Claim;
pub use context::{AtWork, RunContext, RunName};
pub use copy::OutputCopy;
pub use error::ExecutorError;
pub use handler::{Handler, Outcome};
pub use input::{ByItself, IntoHandler, Returning, WithInput};
pub use observer::{Event, Observer};
pub use output::{OUTPUT_TAIL_BYTES, OutputTail};
pub use probe::Probe;
pub use result::{IntoOutcome, NonRetryable, OtherResult};
pub use stop::Cancellation;

use handler::AnyHandler;

/// An executor, ready to run. Each value has an id of its own, by which the cluster tells executors apart.
pub struct Executor {
    config: Config,
    directory: Directory,
}

/// The handlers by name. They are few, so comparing names costs less than hashing one for each grant.
type Handlers = BTreeMap<String, Arc<dyn AnyHandler>>;

/// The settings of the runtime.
pub(crate) struct Config {
    executor_id: String,
    display_name: String,
    has_fixed_name: bool,
    pool: String,
    slots: u32,
    handlers: Handlers,
    handler_slots: BTreeMap<String, u32>,
    labels: BTreeMap<String, String>,
    /// The namespaces whose runs it takes. Empty: all.
    namespaces: BTreeSet<String>,
    /// The schedules of the program, as Hello carries them. Empty if it declares none.
    declaration: Bytes,
    grace: Duration,
    abort_after: Duration,
    connect_timeout: Duration,
    dialer: Dialer,
    /// Leases of the former executor whose id this one has. It goes on with them.
    claims: Vec<Claim>,
    observer: Option<Arc<dyn Observer>>,
    checks: Option<checks::Checks>,
    probe: Probe,
}

impl Executor {
    /// Tells whether the executor is connected, for a readiness probe. Take it before the executor runs.
    #[must_use]
    pub fn probe(&self) -> Probe {
        self.config.probe.clone()
    }

    /// The id by which the cluster knows this executor. It is unique, and used again only by a
    /// successor ([`ExecutorBuilder::take_up`]).
    #[must_use]
    pub fn id(&self) -> &str {
        &self.config.executor_id
    }

    /// Executes runs until `shutdown` completes, then drains: it takes no more runs, gives running ones the
    /// grace period, cancels the rest, and delivers all completions.
    ///
    /// An operator can drain the executor through the cluster too. It then takes no more runs and ends with
    /// its last one, however long that takes. A shutdown meanwhile gives the rest the grace period.
    ///
    /// The executor reconnects for as long as it takes. An error is a refusal that trying again cannot mend, or a
    /// panic outside of handlers.
    pub async fn run(self, shutdown: impl Future<Output = ()> + Send) -> Result<Summary, ExecutorError> {
        self.run_boxed(Box::pin(shutdown)).await
    }

    /// The code of a future that is not boxed is compiled again in each crate that awaits it.
    fn run_boxed<'a>(self, shutdown: BoxFuture<'a, ()>) -> BoxFuture<'a, Result<Summary, ExecutorError>> {
        let running = runtime::Runtime::new(self.config, self.directory).run(shutdown);
        Box::pin(AssertUnwindSafe(running).catch_unwind().map(|ended| {
            ended
                .unwrap_or_else(|panic| Err(ExecutorError::Panicked { message: caught::message_of(&*panic) }))
        }))
    }

    /// Runs until the process is told to end, by SIGTERM (systemd and Kubernetes) or SIGINT (Ctrl-C), and
    /// then drains as after a `shutdown`. A second signal ends it at once, with
    /// [`ExecutorError::Interrupted`].
    ///
    /// From then on these signals do not end the process by themselves.
    pub async fn run_until_signal(self) -> Result<Summary, ExecutorError> {
        self.run_until(Signals::listen().map_err(|cause| ExecutorError::Signals { cause })?).await
    }

    /// Runs as [`Executor::run_until_signal`] does, with signals of the caller's choice.
    pub async fn run_until(self, mut signals: Signals) -> Result<Summary, ExecutorError> {
        let shutdown = CancellationToken::new();
        let mut running = std::pin::pin!(self.run(shutdown.clone().cancelled_owned()));
        loop {
            tokio::select! {
                ended = &mut running => return ended,
                () = signals.next() => {
                    if shutdown.is_cancelled() {
                        tracing::warn!("second signal: exiting now");
                        return Err(ExecutorError::Interrupted);
                    }
                    tracing::info!("signal: draining, a second one exits immediately");
                    shutdown.cancel();
                }
            }
        }
    }
}

impl fmt::Debug for Executor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Executor")
            .field("executor_id", &self.config.executor_id)
            .field("pool", &self.config.pool)
            .field("slots", &self.config.slots)
            .finish_non_exhaustive()
    }
}

/// The totals of an executor from its start to its end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Summary {
    /// Runs whose user code was started.
    pub started: u64,
    /// Started runs that succeeded.
    pub succeeded: u64,
    /// Started runs that failed.
    pub failed: u64,
    /// Started runs that passed their attempt timeout.
    pub timed_out: u64,
    /// Runs that ended because they were cancelled. Those that had not begun do not count as started.
    pub cancelled: u64,
    /// Leases handed back because user code did not begin.
    pub not_started: u64,
    /// Runs left to another process, which reports them.
    pub left: u64,
    /// Offers declined.
    pub declined: u64,
    /// Sessions with a leader. Each reconnect begins another one.
    pub sessions: u64,
    /// True if the executor ended because the cluster asked it to drain, rather than by a shutdown alone.
    pub drain_requested: bool,
    /// Leases and completions still held at the end. The cluster has not heard how these runs ended.
    pub undelivered: u64,
}
