//! The state of an executor's connection, for other threads.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Tells whether an executor is connected to the leader and takes runs. Clones share it.
///
/// ```no_run
/// # use belfry_sdk::{Executor, RunContext};
/// # async fn invoice(_: RunContext) {}
/// # async fn example() -> anyhow::Result<()> {
/// let executor = Executor::from_env().handler("invoice", invoice).build()?;
/// let probe = executor.probe();
/// tokio::spawn(executor.run_until_signal());
/// // In the handler of `/readyz`:
/// let status = if probe.is_connected() { 200 } else { 503 };
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct Probe(Arc<AtomicBool>);

impl Probe {
    /// Returns true from the welcome of the leader until the connection is lost, or the executor drains or ends.
    /// Returns false while its token has expired.
    #[must_use]
    pub fn is_connected(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn set(&self, takes_runs: bool) {
        self.0.store(takes_runs, Ordering::Relaxed);
    }
}
