//! The threads that carry the SDK in this process. A fork copies none of them.
//!
//! - FORK-1: a forked process has threads of its own, and uses no object that its parent made.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, PoisonError};

use pyo3::exceptions::PyRuntimeError;
use pyo3::{PyResult, pyfunction};
use tokio::runtime::{Builder, Handle, Runtime};

/// The number of forks between the process that loaded the module and this one.
static GENERATION: AtomicU32 = AtomicU32::new(0);

/// The runtime of a generation. The lock is taken only under the interpreter lock, which a fork holds, too. So no
/// child finds it taken.
static RUNTIME: Mutex<Option<(Generation, &'static Runtime)>> = Mutex::new(None);

/// Tells the module that this process is the child of a fork.
#[pyfunction]
pub(crate) fn forked() {
    GENERATION.fetch_add(1, Ordering::Relaxed);
}

/// The process that an object belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Generation(u32);

impl Generation {
    pub(crate) fn current() -> Self {
        Self(GENERATION.load(Ordering::Relaxed))
    }

    /// An error in a child of the process that the object belongs to (FORK-1).
    pub(crate) fn check(self) -> PyResult<()> {
        if self == Self::current() {
            return Ok(());
        }
        Err(PyRuntimeError::new_err(
            "this object belongs to the parent process, and its threads did not survive the fork: start \
             executors after the fork, or start processes with the method \"spawn\"",
        ))
    }
}

/// The runtime of this process. Its threads start with the first call.
pub(crate) fn runtime() -> PyResult<Handle> {
    let mut runtime = RUNTIME.lock().unwrap_or_else(PoisonError::into_inner);
    let current = Generation::current();
    match *runtime {
        Some((generation, runtime)) if generation == current => Ok(runtime.handle().clone()),
        _ => {
            // One thread: the work for a run is a hundredth of what Python does for it.
            let made = Builder::new_multi_thread()
                .worker_threads(1)
                .thread_name("belfry")
                .enable_all()
                .build()
                .map_err(|error| PyRuntimeError::new_err(format!("no thread can be started: {error}")))?;
            // Never dropped: a forked process must not join the threads of its parent.
            let made: &'static Runtime = Box::leak(Box::new(made));
            *runtime = Some((current, made));
            Ok(made.handle().clone())
        }
    }
}
