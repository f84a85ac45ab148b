//! State that all attempts of one executor share with its runtime.
//!
//! It lies behind one pointer, which each attempt holds once. Counting references to a shared object moves a
//! cache line from thread to thread, and can dominate the work of an executor of short runs.
//!
//! - SHARED-1: an attempt that was started reports exactly once how it ended, whatever happened to it.

use std::sync::{Arc, OnceLock};

use tokio::sync::Notify;
use tokio::time::Instant;

use super::deadline::AttemptMax;
use super::observer::Observer;
use super::watched::Watched;
use crate::pb;

/// The result of an attempt, and when it ended.
#[derive(Debug)]
pub(super) struct Ended {
    pub(super) completion: pb::Completion,
    pub(super) at: Instant,
    /// True if another process reports the attempt, and this one does not.
    pub(super) is_left: bool,
}

#[derive(Debug, Default)]
pub(super) struct Shared {
    /// The id of the executor. Not set in a trial.
    pub(super) executor_id: OnceLock<String>,
    /// Set if somebody wants to hear of attempts.
    pub(super) observer: OnceLock<Arc<dyn Observer>>,
    /// Notified when a run has written a note or asked for more time.
    pub(super) noted: Notify,
    /// The longest time that an attempt may take in all, as the present leader allows it.
    pub(super) attempt_max: AttemptMax,
    /// Ended attempts that the runtime has not taken: at most one for each slot.
    ended: Watched<Vec<Ended>>,
    /// The instant until which the executor declines offers, if a run asked for that.
    offers_held_until: Watched<Option<Instant>>,
}

impl Shared {
    /// Reports that an attempt ended, or was left to another process.
    pub(super) fn end(&self, completion: pb::Completion, at: Instant, is_left: bool) {
        self.ended.change(|ended| {
            ended.push(Ended { completion, at, is_left });
            // Notify once for several: the runtime takes them all.
            ended.len() == 1
        });
    }

    /// Completes when attempts have ended, or shortly after they were taken. Only one task may wait.
    pub(super) async fn some_ended(&self) {
        self.ended.changed().await;
    }

    /// Moves all ended attempts, in their order, into `taken`, which must be empty.
    pub(super) fn take_ended(&self, taken: &mut Vec<Ended>) {
        std::mem::swap(taken, &mut *self.ended.lock());
    }

    /// Makes the runtime decline offers until then. A longer hold stays in force.
    pub(super) fn hold_offers(&self, until: Instant) {
        self.offers_held_until.change(|held| {
            let is_longer = held.is_none_or(|held| held < until);
            if is_longer {
                *held = Some(until);
            }
            is_longer
        });
    }

    /// Waits for the next hold, and returns the instant until which it lasts. Only one task may wait.
    pub(super) async fn offers_held(&self) -> Option<Instant> {
        self.offers_held_until.changed().await;
        *self.offers_held_until.lock()
    }
}
