//! Bounds the log that no checkpoint has yet. It lies in memory, and large payloads or outputs can bring a gigabyte of it
//! between two regular checkpoints.
//!
//! - BULK-1 a checkpoint begins at once when [`CHECKPOINT_BYTES`] of log have come since the last one.
//! - BULK-2 large proposals take turns, and slow down while twice as much has come. Small ones pass them.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// Twice the log for which a checkpoint waits in a storm.
const CHECKPOINT_BYTES: u64 = 32 << 20;
/// Size from which a proposal is large. A usual edit or result has a few hundred bytes.
const LARGE_BYTES: usize = 2 << 10;
/// Bytes of the large proposals under way: two full messages to a follower.
const UNDER_WAY_BYTES: usize = 4 << 20;
/// Longest wait of one turn for a checkpoint. An executor dials again after three seconds without an answer.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// The turn of a large proposal. Keep it until the proposal is applied.
pub type BulkTurn = Option<OwnedSemaphorePermit>;

/// The bytes of the log after the last checkpoint, and the turns.
pub(super) struct Bulk {
    unsaved: watch::Sender<u64>,
    turns: Arc<Semaphore>,
}

impl Bulk {
    pub(super) fn new() -> Self {
        Self { unsaved: watch::Sender::new(0), turns: Arc::new(Semaphore::new(UNDER_WAY_BYTES)) }
    }

    pub(super) fn unsaved_bytes(&self) -> u64 {
        *self.unsaved.borrow()
    }

    pub(super) fn note_applied(&self, bytes: u64) {
        self.unsaved.send_if_modified(|unsaved| {
            *unsaved += bytes;
            *unsaved >= CHECKPOINT_BYTES
        });
    }

    pub(super) fn note_saved(&self, bytes: u64) {
        self.unsaved.send_modify(|unsaved| *unsaved = unsaved.saturating_sub(bytes));
    }

    /// BULK-1.
    pub(super) async fn needs_checkpoint(&self) {
        self.until(|unsaved| *unsaved >= CHECKPOINT_BYTES).await;
    }

    /// BULK-2.
    pub(super) async fn turn(&self, bytes: usize) -> BulkTurn {
        if bytes < LARGE_BYTES {
            return None;
        }
        let turn = self.turns.clone().acquire_many_owned(bytes.min(UNDER_WAY_BYTES) as u32).await.ok();
        // After the wait the proposal goes on in any case.
        let _ = tokio::time::timeout(WAIT_MAX, self.until(|unsaved| *unsaved < 2 * CHECKPOINT_BYTES)).await;
        turn
    }

    async fn until(&self, holds: impl FnMut(&u64) -> bool) {
        self.unsaved.subscribe().wait_for(holds).await.map(drop).expect("the sender is here");
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[belfry_limit::test(paused)]
    async fn much_log_brings_a_checkpoint_and_holds_only_large_proposals() {
        let bulk = Bulk::new();
        let passes = |bytes| bulk.turn(bytes).now_or_never().is_some();
        let state = || (bulk.needs_checkpoint().now_or_never().is_some(), passes(100), passes(1 << 20));
        assert_eq!(state(), (false, true, true));
        bulk.note_applied(2 * CHECKPOINT_BYTES);
        assert_eq!(state(), (true, true, false));
        bulk.note_saved(2 * CHECKPOINT_BYTES);
        assert_eq!(state(), (false, true, true));
        let _all = bulk.turn(usize::MAX).await;
        assert_eq!(state(), (false, true, false));
    }
}
