//! Tells whether this node's disk is slow, by the writes to its log.
//!
//! - SYNCS-1 a disk is slow while three of its last five syncs were, or while one sync hangs. A sync counts once, however
//!   many writes have waited for it.
//! - SLOW-1 slow disks make runs late, not absent. The leader stays and leases hold, because neither heartbeats nor renewals
//!   wait for a disk. Each schedule runs as often as the disks of a majority allow.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The time from which a sync is slow. A run needs two commits to begin, and each may wait for the sync before its own. So
/// runs are up to 0.8 seconds late here, and count as late from one second on.
const SLOW_FROM: Duration = Duration::from_millis(200);
/// The time from which a sync that has not ended hangs.
const HANGS_FROM: Duration = Duration::from_secs(5);
/// Time after which syncs say nothing about the disk any more. A schedule of every minute keeps the judgement up.
const COUNT_FOR: Duration = Duration::from_secs(90);

/// The last syncs of the log. Clones share them.
#[derive(Clone, Debug)]
pub(super) struct Syncs(Arc<Mutex<Recent>>);

#[derive(Debug)]
struct Recent {
    /// The times of the last syncs, the newest last.
    taken: [Duration; 5],
    /// Writes that are not durable yet.
    waiting: u64,
    /// The end of the last sync, or the first request after it.
    changed_at: Instant,
}

impl Syncs {
    pub(super) fn new() -> Self {
        Self(Arc::new(Mutex::new(Recent {
            taken: Default::default(),
            waiting: 0,
            changed_at: Instant::now(),
        })))
    }

    /// Records the request for a write. Returns its time.
    pub(super) fn begin(&self) -> Instant {
        let (mut recent, now) = (self.lock(), Instant::now());
        if recent.waiting == 0 {
            if now - recent.changed_at > COUNT_FOR {
                recent.taken = Default::default();
            }
            recent.changed_at = now;
        }
        recent.waiting += 1;
        now
    }

    /// Records that a write is durable.
    pub(super) fn end(&self, asked_at: Instant) {
        let (mut recent, now) = (self.lock(), Instant::now());
        let taken = now - std::mem::replace(&mut recent.changed_at, now);
        recent.waiting -= 1;
        // A write that waited long and ends right after another one has shared its sync, or has only waited behind it.
        if taken >= SLOW_FROM || now - asked_at < SLOW_FROM {
            recent.taken.rotate_left(1);
            recent.taken[4] = taken;
        }
    }

    /// The time of a sync, if the disk is slow (SYNCS-1).
    pub(super) fn slow(&self) -> Option<Duration> {
        let recent = self.lock();
        let quiet_for = recent.changed_at.elapsed();
        if recent.waiting > 0 && quiet_for >= HANGS_FROM {
            return Some(quiet_for);
        }
        let mut taken = recent.taken;
        taken.sort_unstable();
        let median = taken[2];
        (median >= SLOW_FROM && quiet_for <= COUNT_FOR).then_some(median)
    }

    fn lock(&self) -> MutexGuard<'_, Recent> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// Makes syncs of these milliseconds, each for ten writes. Returns the judgement after each.
    async fn judged(syncs: &Syncs, times_ms: &[u64]) -> Vec<u128> {
        let mut judged = Vec::new();
        for ms in times_ms {
            let writes = [(); 10].map(|()| syncs.begin());
            sleep(Duration::from_millis(*ms)).await;
            writes.into_iter().for_each(|asked_at| syncs.end(asked_at));
            judged.push(syncs.slow().unwrap_or_default().as_millis());
        }
        judged
    }

    #[belfry_limit::test(paused)]
    async fn syncs_1_a_disk_is_slow_after_three_slow_syncs_and_until_it_recovers() {
        let syncs = Syncs::new();
        assert_eq!(judged(&syncs, &[2, 4000, 2, 900, 900, 2, 199, 199, 199]).await, [0; 9]);
        assert_eq!(judged(&syncs, &[700, 700, 700, 9000, 2]).await, [0, 0, 700, 700, 0]);
    }

    #[belfry_limit::test(paused)]
    async fn syncs_1_a_sync_that_hangs_counts_before_its_end() {
        let syncs = Syncs::new();
        let asked_at = syncs.begin();
        sleep(HANGS_FROM / 2).await;
        assert_eq!(syncs.slow(), None);
        sleep(HANGS_FROM / 2).await;
        assert_eq!(syncs.slow(), Some(HANGS_FROM));
        syncs.end(asked_at);
        assert_eq!(syncs.slow(), None);
    }

    #[belfry_limit::test(paused)]
    async fn an_idle_disk_forgets_its_slow_syncs() {
        let syncs = Syncs::new();
        assert_eq!(judged(&syncs, &[700; 5]).await[4], 700);
        sleep(2 * COUNT_FOR).await;
        assert_eq!(syncs.slow(), None);
        assert_eq!(judged(&syncs, &[700]).await, [0]);
    }
}
