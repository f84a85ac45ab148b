//! Members that are behind, and the log that a leader keeps for them.
//!
//! - STRAGGLE-1 a leader keeps the log behind a snapshot until its receiver has caught up. A large state takes minutes to
//!   load. If the log moved on meanwhile, the receiver would need the next snapshot, and so on for as long as the load lasts.
//! - STRAGGLE-2 that log exceeds the usual one by the size of the snapshot at most. It lies in memory, too, and
//!   a member that is further behind is served as well by a new snapshot.
//! - STRAGGLE-3 a stream of entries holds a purge back for one checkpoint at most. openraft purges nothing that an open stream needs,
//!   and a member whose disk hangs keeps its stream open. So that stream is ended, and the member gets a snapshot.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::watch;

/// A snapshot: its last entry, and the size of its file.
#[derive(Clone, Copy)]
pub(super) struct Sent {
    pub(super) index: u64,
    pub(super) bytes: u64,
}

/// Clones share their content.
#[derive(Clone, Default)]
pub(super) struct Stragglers {
    /// The last snapshot that each member was sent.
    sent: Arc<Mutex<BTreeMap<u64, Sent>>>,
    /// The index up to which no stream may need the log any more.
    given_up: watch::Sender<u64>,
}

impl Stragglers {
    pub(super) fn note(&self, member: u64, sent: Sent) {
        self.sent.lock().unwrap_or_else(PoisonError::into_inner).insert(member, sent);
    }

    /// Ends the streams that need the log up to an index (STRAGGLE-3).
    pub(super) fn give_up(&self, upto: u64) {
        self.given_up.send_replace(upto);
    }

    /// Completes when a stream must end. `reached` gives the last entry that it does not need.
    pub(super) async fn left_behind(self, reached: impl Fn() -> u64) {
        // The sender lives as long as this call.
        let _ = self.given_up.subscribe().wait_for(|upto| reached() < *upto).await;
    }

    /// The index up to which the log may go, at most `wanted`. `forced` gives that index for a log that is longer by some
    /// bytes (STRAGGLE-2). `matched` gives the last entry of a member, or `None` if this node sends it no log.
    pub(super) fn purgeable(
        &self,
        wanted: u64,
        forced: impl Fn(u64) -> u64,
        matched: impl Fn(u64) -> Option<u64>,
    ) -> u64 {
        let mut upto = wanted;
        self.sent.lock().unwrap_or_else(PoisonError::into_inner).retain(|member, sent| {
            let behind = matched(*member).filter(|matched| *matched < wanted);
            let has = behind.map(|matched| matched.max(sent.index)).filter(|has| *has >= forced(sent.bytes));
            upto = upto.min(has.unwrap_or(wanted));
            has.is_some()
        });
        upto
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_snapshot_at_100() -> Stragglers {
        let stragglers = Stragglers::default();
        stragglers.note(2, Sent { index: 100, bytes: 800 });
        stragglers
    }

    #[test]
    fn straggle_1_the_log_follows_the_member_until_it_has_caught_up() {
        let stragglers = with_snapshot_at_100();
        let purgeable = |(wanted, matched)| stragglers.purgeable(wanted, |_| 0, |_| Some(matched));
        let steps = [(90, 5), (200, 5), (300, 250), (400, 400), (500, 400)];
        assert_eq!(steps.map(purgeable), [90, 100, 250, 400, 500]);
    }

    #[test]
    fn straggle_2_no_log_stays_for_a_member_that_is_too_far_behind_or_gone() {
        // Each entry has one byte.
        let purgeable =
            |wanted, matched| with_snapshot_at_100().purgeable(wanted, |bytes| wanted - bytes, |_| matched);
        assert_eq!([purgeable(900, Some(5)), purgeable(901, Some(5)), purgeable(900, None)], [100, 901, 900]);
    }
}
