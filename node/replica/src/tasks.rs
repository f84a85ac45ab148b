//! Gives each long-lived task an owner that notices its end.
//!
//! The owner starts the task again, or ends the process.
//!
//! - TASK-1 a task that returns or panics is reported to its owner, with its name. A task that is dropped is not.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

/// Pause before a task is started again. It keeps a task that fails at once from taking a whole processor.
pub const RESTART_AFTER: Duration = Duration::from_millis(250);

/// The end of a task that should have gone on.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the task `{name}` {}", .panic.as_ref().map_or("ended".to_owned(), |panic| format!("panicked: {panic}")))]
pub struct Ended {
    /// The name of the task.
    pub name: &'static str,
    /// The message of its panic. `None` if it returned.
    pub panic: Option<String>,
}

/// The owner of some tasks. Clones share it.
#[derive(Clone)]
pub struct Owner {
    notice: Arc<dyn Fn(Ended) + Send + Sync>,
    #[cfg(any(test, feature = "testing"))]
    saboteur: saboteur::Saboteur,
}

impl Owner {
    /// An owner that calls `notice` at the end of each task.
    pub fn new(notice: impl Fn(Ended) + Send + Sync + 'static) -> Self {
        Self {
            notice: Arc::new(notice),
            #[cfg(any(test, feature = "testing"))]
            saboteur: saboteur::Saboteur::of_this_thread(),
        }
    }

    /// An owner that logs the end of each task. Its user starts the task again, after [`RESTART_AFTER`].
    pub fn restarting() -> Self {
        Self::new(|ended| tracing::error!("{ended}; this is a bug: it is started again"))
    }

    /// The task as a future to spawn (TASK-1).
    pub fn task(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> BoxFuture<'static, ()> {
        let task = task.boxed();
        #[cfg(any(test, feature = "testing"))]
        let task = self.saboteur.reach(name, task);
        let notice = self.notice.clone();
        // The owner drops or ends all that the task has shared, so nothing half changed is used again.
        let ended = AssertUnwindSafe(task).catch_unwind();
        ended.map(move |ended| notice(Ended { name, panic: ended.err().map(message) })).boxed()
    }
}

impl std::fmt::Debug for Owner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Owner")
    }
}

fn message(panic: Box<dyn Any + Send>) -> String {
    let literal = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    literal.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default()
}

/// Breaks tasks in tests.
#[cfg(any(test, feature = "testing"))]
#[allow(clippy::unwrap_used, reason = "this is for tests")]
pub mod saboteur {
    use std::cell::RefCell;
    use std::collections::BTreeMap;
    use std::sync::Mutex;

    use tokio_util::sync::CancellationToken;

    use super::*;

    thread_local! {
        static OF_THREAD: RefCell<Saboteur> = RefCell::default();
    }

    /// Makes tasks panic by their names.
    #[derive(Clone, Default)]
    pub struct Saboteur(Arc<Mutex<BTreeMap<&'static str, Target>>>);

    #[derive(Default)]
    struct Target {
        broken: CancellationToken,
        starts: usize,
    }

    impl Saboteur {
        pub(super) fn of_this_thread() -> Self {
            OF_THREAD.with_borrow(Self::clone)
        }

        /// The saboteur of the owners that this thread has made since the last call.
        pub fn take() -> Self {
            OF_THREAD.take()
        }

        pub(super) fn reach(
            &self,
            name: &'static str,
            task: BoxFuture<'static, ()>,
        ) -> BoxFuture<'static, ()> {
            let mut targets = self.0.lock().unwrap();
            let target = targets.entry(name).or_default();
            target.starts += 1;
            target.broken.clone().run_until_cancelled_owned(task).map(|done| done.expect("sabotage")).boxed()
        }

        /// The names of the tasks that were started.
        pub fn names(&self) -> Vec<&'static str> {
            self.0.lock().unwrap().keys().copied().collect()
        }

        /// The number of starts of a task.
        pub fn starts(&self, name: &str) -> usize {
            self.0.lock().unwrap().get(name).map_or(0, |target| target.starts)
        }

        /// Makes the task panic now, and at each later start.
        pub fn break_for_good(&self, name: &str) {
            self.0.lock().unwrap()[name].broken.cancel();
        }

        /// Makes the task panic now.
        pub fn break_once(&self, name: &str) {
            std::mem::take(&mut self.0.lock().unwrap().get_mut(name).unwrap().broken).cancel();
        }
    }
}
