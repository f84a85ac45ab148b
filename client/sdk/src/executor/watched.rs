//! A value whose changes one task can wait for.
//!
//! `tokio::sync::watch` serves any number of receivers. Its eight lists of waiters, created for every attempt
//! and hardly ever used, cost a tenth of an executor's work for a run.
//!
//! - WATCHED-1: an announced change wakes the waiting task, or completes the next wait.
//!   One task waits at a time.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

/// The value, and a way to wake the waiting task.
#[derive(Debug, Default)]
pub(super) struct Watched<T> {
    value: Mutex<T>,
    changed: Notify,
}

impl<T> Watched<T> {
    /// The value. It cannot change while the guard exists.
    pub(super) fn lock(&self) -> MutexGuard<'_, T> {
        // Every change is a single step, so a panic elsewhere does not spoil it.
        self.value.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the value. Wakes the waiting task if `change` returns true.
    pub(super) fn change(&self, change: impl FnOnce(&mut T) -> bool) -> bool {
        let tells = change(&mut self.lock());
        if tells {
            self.changed.notify_one();
        }
        tells
    }

    /// Completes when a change was announced since the last wait (WATCHED-1).
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[belfry_limit::test(paused)]
    async fn watched_1_a_change_wakes_whoever_waits_also_when_it_comes_before() {
        let (watched, seconds) =
            (std::sync::Arc::new(Watched::<u8>::default()), std::time::Duration::from_secs);
        let waits = || tokio::time::timeout(seconds(1), watched.changed());
        assert!(waits().await.is_err());
        watched.change(|value| {
            *value = 1;
            false
        });
        assert!(waits().await.is_err(), "a change of which nobody is told");
        watched.change(|value| {
            *value = 2;
            true
        });
        assert!(waits().await.is_ok() && waits().await.is_err());
        let waiting = tokio::spawn({
            let watched = watched.clone();
            async move { watched.changed().await }
        });
        tokio::task::yield_now().await;
        watched.change(|_| true);
        waiting.await.unwrap();
        assert_eq!(*watched.lock(), 2);
    }
}
