//! Members that were sent a snapshot, and need the log behind it.
//!
//! - STRAGGLE-1 a leader keeps the log behind a snapshot until its receiver has caught up. A large state takes minutes to
//!   load. If the log moved on meanwhile, the receiver would need the next snapshot, and so on for as long as the load lasts.
//! - STRAGGLE-2 that log has a limit. A member that does not catch up must not fill the leader's disk.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// The index of the last snapshot that each member was sent. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Stragglers(Arc<Mutex<BTreeMap<u64, u64>>>);

impl Stragglers {
    /// Notes a snapshot before its file is written.
    pub(super) fn note(&self, member: u64, index: u64) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(member, index);
    }

    /// The index up to which the log may go, at most `wanted`. A member that needs entries up to `forced` is not waited
    /// for (STRAGGLE-2). `matched` gives the last entry of a member, or `None` if this node sends it no log.
    pub(super) fn purgeable(&self, wanted: u64, forced: u64, matched: impl Fn(u64) -> Option<u64>) -> u64 {
        let mut upto = wanted;
        self.0.lock().unwrap_or_else(PoisonError::into_inner).retain(|member, snapshot| {
            let behind = matched(*member).filter(|matched| *matched < wanted);
            let has = behind.map(|matched| matched.max(*snapshot)).filter(|has| *has >= forced);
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
        stragglers.note(2, 100);
        stragglers
    }

    #[test]
    fn straggle_1_the_log_follows_the_member_until_it_has_caught_up() {
        let stragglers = with_snapshot_at_100();
        let purgeable = |(wanted, matched)| stragglers.purgeable(wanted, 0, |_| Some(matched));
        let steps = [(90, 5), (200, 5), (300, 250), (400, 400), (500, 400)];
        assert_eq!(steps.map(purgeable), [90, 100, 250, 400, 500]);
    }

    #[test]
    fn straggle_2_no_log_stays_for_a_member_that_is_too_far_behind_or_gone() {
        assert_eq!(with_snapshot_at_100().purgeable(900, 100, |_| Some(5)), 100);
        assert_eq!(with_snapshot_at_100().purgeable(900, 101, |_| Some(5)), 900);
        assert_eq!(with_snapshot_at_100().purgeable(900, 0, |_| None), 900);
    }
}
