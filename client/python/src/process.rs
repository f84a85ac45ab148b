//! The threads that carry the SDK in this process. A fork copies none of them.
//!
//! - FORK-1: a forked process has threads of its own, and uses no object that its parent made.
//! - FORK-2: FORK-1 also holds after a fork that calls none of Python's hooks, as uWSGI makes it.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};

use pyo3::exceptions::PyRuntimeError;
use pyo3::{PyResult, Python, pyfunction};
use tokio::runtime::{Builder, Handle, Runtime};

/// The number of forks between the process that loaded the module and this one, as far as Python's hooks have seen them.
static FORKS: AtomicU32 = AtomicU32::new(0);

/// The runtime of a generation. The lock is taken only under the interpreter lock. A child that finds it taken has
/// lost the interpreter lock, too, and runs no Python.
static RUNTIME: Mutex<Option<(Generation, &'static Runtime)>> = Mutex::new(None);

/// Tells the module that this process is the child of a fork.
#[pyfunction]
pub(crate) fn forked() {
    FORKS.fetch_add(1, Ordering::Relaxed);
}

/// The process that an object belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Generation {
    /// The id differs from the parent's, also without a hook (FORK-2).
    process_id: u32,
    /// The count tells a process from an ancestor that had the same id.
    forks: u32,
}

impl Generation {
    pub(crate) fn current() -> Self {
        Self { process_id: std::process::id(), forks: FORKS.load(Ordering::Relaxed) }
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

/// A static value of which each process has its own. A child never touches its parent's, so it may have a lock that threads
/// of Rust take.
pub(crate) struct PerProcess<T>(OnceLock<Box<(Generation, T, Self)>>);

impl<T: Default> PerProcess<T> {
    pub(crate) const fn new() -> Self {
        Self(OnceLock::new())
    }

    /// The value of this process, if it has made one.
    pub(crate) fn get(&self) -> Option<&T> {
        let (generation, value, of_children) = &**self.0.get()?;
        if *generation == Generation::current() { Some(value) } else { of_children.get() }
    }

    /// The value of this process. It is made under the interpreter lock, so that no child finds it half made.
    pub(crate) fn get_or_default(&self, _: Python<'_>) -> &T {
        let (current, mut link) = (Generation::current(), self);
        loop {
            let (generation, value, of_children) =
                &**link.0.get_or_init(|| Box::new((current, T::default(), Self::new())));
            if *generation == current {
                return value;
            }
            link = of_children;
        }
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
