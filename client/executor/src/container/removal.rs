//! The removal of containers (CONTAINER-2). A run whose container may still run is left (CONTAINER-3).

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use belfry_sdk::executor::RunContext;
use tokio::time::timeout;

use super::engine::{CALL_MAX, Engine};

/// Time for which the removal of a container that may still run is tried. The run does not wait for it.
const REMOVE_FOR: Duration = Duration::from_secs(600);
/// Time between two tries.
const TRY_AGAIN: Duration = Duration::from_secs(1);

/// The number of containers that a handler has not removed yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Containers(Arc<(Mutex<usize>, Condvar)>);

impl Containers {
    /// Registers a container. It is removed when the result is dropped.
    pub(super) fn add(&self, engine: &Engine, name: &str, run: &RunContext) -> Container {
        self.count(|count| *count += 1);
        let (engine, name, run) = (engine.clone(), name.to_owned(), run.clone());
        Container {
            removal: Some(Removal { engine, name, _listed: Listed(self.clone()) }),
            run,
            may_run: false,
        }
    }

    /// Blocks until all containers are removed, or the limit passes. Returns the number of those left.
    pub(super) fn wait_until_removed(&self, limit: Duration) -> usize {
        let (count, changed) = &*self.0;
        let count = count.lock().unwrap_or_else(PoisonError::into_inner);
        let waited = changed.wait_timeout_while(count, limit, |count| *count > 0);
        *waited.unwrap_or_else(PoisonError::into_inner).0
    }

    fn count(&self, change: impl FnOnce(&mut usize)) {
        let (count, changed) = &*self.0;
        change(&mut count.lock().unwrap_or_else(PoisonError::into_inner));
        changed.notify_all();
    }
}

/// Counts a container while it exists.
struct Listed(Containers);

impl Drop for Listed {
    fn drop(&mut self) {
        self.0.count(|count| *count -= 1);
    }
}

/// A container of an attempt.
pub(super) struct Container {
    /// `None` if there is nothing to remove.
    removal: Option<Removal>,
    run: RunContext,
    may_run: bool,
}

impl Container {
    /// Records whether the container may run from now on.
    pub(super) fn may_run(&mut self, may_run: bool) {
        self.may_run = may_run;
    }

    /// Removes the container now, so that it is gone when the run is reported.
    pub(super) async fn remove(mut self) {
        if let Some(Removal { engine, name, .. }) = &self.removal
            && let Ok(Ok(())) = timeout(CALL_MAX, engine.remove(name)).await
        {
            self.removal = None;
        }
    }

    /// Gives up the removal, because there is no such container or it belongs to another run.
    pub(super) fn was_not_made(mut self) {
        self.removal = None;
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        let Some(removal) = self.removal.take() else { return };
        if self.may_run {
            // CONTAINER-3
            tracing::warn!(run = %self.run.run, container = removal.name, "the container may still run: the run becomes UNKNOWN");
            self.run.leave();
        }
        let try_for = if self.may_run { REMOVE_FOR } else { Duration::ZERO };
        // Use a thread: the runtime may be ending.
        let remove = move || removal.carry_out(try_for);
        if let Err(error) = thread::Builder::new().name("belfry-container".to_owned()).spawn(remove) {
            tracing::warn!(%error, "cannot start a thread: a container was left behind");
        }
    }
}

struct Removal {
    engine: Engine,
    name: String,
    _listed: Listed,
}

impl Removal {
    /// Tries to remove the container for this long, and at least once. Blocks.
    fn carry_out(self, try_for: Duration) {
        let give_up_at = Instant::now() + try_for;
        while let Err(error) = self.try_once() {
            if Instant::now() >= give_up_at {
                let container = self.name;
                return tracing::warn!(container, error, "the container was not removed: remove it by hand");
            }
            thread::sleep(TRY_AGAIN);
        }
    }

    fn try_once(&self) -> Result<(), String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| error.to_string())?;
        runtime.block_on(self.engine.remove(&self.name)).map_err(|error| error.to_string())
    }
}
