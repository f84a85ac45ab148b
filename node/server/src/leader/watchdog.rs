//! Notices a leader that does not do its work, whatever the cause.
//!
//! - WATCHDOG-1 a leader is stalled after ten bad looks in a row. A look is bad if the ticker has finished no round since
//!   the last one, or if a task of the reign has ended. A stalled leader is not ready, and hands leadership over.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::raft::{Leadership, Replica, Role};

/// Time between two looks. The ticker finishes at least two rounds in it.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Bad looks in a row that make a leader stalled. Looks are counted rather than timed, because a machine that stood
/// still has missed only one. Ten seconds are the longest wait for a commit.
const BAD_LOOKS_MAX: u32 = 10;

/// The signs of a leader's work.
#[derive(Default, Debug)]
pub struct Watchdog {
    round_ended: AtomicBool,
    task_ended: AtomicBool,
    stalled: AtomicBool,
}

impl Watchdog {
    /// Records that the ticker has made the rows of a batch, or has found nothing due.
    pub(super) fn note_round(&self) {
        self.round_ended.store(true, Ordering::Relaxed);
    }

    /// Records that a task of the reign has ended by itself.
    pub(super) fn note_task_ended(&self) {
        self.task_ended.store(true, Ordering::Relaxed);
    }

    /// True while this node leads and does not do its work (WATCHDOG-1).
    pub fn is_stalled(&self) -> bool {
        self.stalled.load(Ordering::Relaxed)
    }

    /// Looks at this node whenever it leads.
    pub async fn run(&self, replica: Replica) {
        let mut leadership = replica.leadership();
        let leads = |now: &Leadership| matches!(now, Leadership::Leader { .. });
        while leadership.wait_for(leads).await.is_ok() {
            let mut bad_looks = 0;
            // A leader that doubts its quorum for a moment goes on counting.
            while replica.status().role == Role::Leader {
                tokio::time::sleep(LOOK_EVERY).await;
                let is_good = self.take_look();
                bad_looks = if is_good { 0 } else { bad_looks + u32::from(leads(&leadership.borrow())) };
                self.stalled.store(bad_looks >= BAD_LOOKS_MAX, Ordering::Relaxed);
                if bad_looks > 0 && bad_looks % BAD_LOOKS_MAX == 0 && leads(&leadership.borrow()) {
                    hand_over(&replica).await;
                }
            }
            self.stalled.store(false, Ordering::Relaxed);
            tokio::time::sleep(LOOK_EVERY).await;
        }
        // The replica has ended, and reports why.
        std::future::pending().await
    }

    /// True if the work has gone well since the last look.
    fn take_look(&self) -> bool {
        let task_ended = self.task_ended.swap(false, Ordering::Relaxed);
        self.round_ended.swap(false, Ordering::Relaxed) && !task_ended
    }
}

async fn hand_over(replica: &Replica) {
    tracing::error!(
        "this node leads, and has not done a leader's work for {BAD_LOOKS_MAX} s: it is not ready"
    );
    match replica.transfer_leadership(None).await {
        Ok(to) => tracing::warn!(to = to.0, "handed leadership over, because this node creates no runs"),
        Err(error) => tracing::error!(%error, "leadership was not handed over: restart this node"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watchdog_1_a_good_look_needs_a_round_and_no_ended_task() {
        let watchdog = Watchdog::default();
        watchdog.note_round();
        assert!(watchdog.take_look());
        assert!(!watchdog.take_look(), "the ticker hangs");
        watchdog.note_round();
        watchdog.note_task_ended();
        assert!(!watchdog.take_look());
    }
}
