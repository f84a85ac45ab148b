//! Tells whether this node keeps up with the log. A node that hears its leader may still store or apply nothing.
//!
//! - PROGRESS-1 a node is stuck while work that it had at the look before last is not done.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::failure_detector::Heard;
use super::log::RaftLog;
use super::state_machine::Shared;

/// Time between two looks. Work counts as overdue after one or two of them. A follower in a storm is behind by less
/// than a second.
const LOOK_EVERY: Duration = Duration::from_secs(4);

/// Shortest time between two warnings of a slow disk.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// The way in which a node does not keep up.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Stuck {
    /// An append is not durable yet.
    #[error("the disk has not finished a write to the log for {LOOK_EVERY:?} or more")]
    Disk,
    /// The state lags behind the leader's.
    #[error(
        "entry {committed} was committed {LOOK_EVERY:?} ago or more, and this node has applied only {applied}: it is \
         catching up, or its data folder is an older copy and must be emptied"
    )]
    Behind {
        /// The index that the leader has named.
        committed: u64,
        /// The last index that is applied here.
        applied: u64,
    },
}

/// Work up to a point: asked for, or done.
#[derive(Clone, Copy, Default)]
struct Work {
    appends: u64,
    index: u64,
}

/// A line of the log about the disk.
#[derive(PartialEq, Eq, Debug)]
enum DiskNews {
    Slow(Duration),
    Recovered,
}

/// The last warning of a slow disk.
#[derive(Default)]
struct SlowWarning {
    at: Option<Instant>,
    /// True until the recovery is logged.
    stands: bool,
}

impl SlowWarning {
    /// The line to log now, if one is due.
    fn next(&mut self, slow_sync: Option<Duration>, now: Instant) -> Option<DiskNews> {
        let Some(taken) = slow_sync else {
            return std::mem::take(&mut self.stands).then_some(DiskNews::Recovered);
        };
        if self.at.is_some_and(|at| now - at < WARN_EVERY) {
            return None;
        }
        *self = Self { at: Some(now), stands: true };
        Some(DiskNews::Slow(taken))
    }
}

/// The progress of this node. Clones share it.
#[derive(Clone)]
pub(super) struct Progress {
    log: RaftLog,
    shared: Arc<Shared>,
    heard: Heard,
    overdue: Arc<Mutex<Work>>,
}

impl Progress {
    pub(super) fn new(log: RaftLog, shared: Arc<Shared>, heard: Heard) -> Self {
        Self { log, shared, heard, overdue: Arc::default() }
    }

    /// Looks again and again, and logs each change.
    pub(super) async fn run(self) {
        let (mut was_stuck, mut warning) = (false, SlowWarning::default());
        loop {
            let asked = Work { appends: self.log.appends(), index: self.heard.committed() };
            tokio::time::sleep(LOOK_EVERY).await;
            *self.overdue.lock().unwrap_or_else(PoisonError::into_inner) = asked;
            let stuck = self.stuck();
            match (was_stuck, stuck) {
                (false, Some(why)) => tracing::warn!(%why, "this node is not keeping up, and is not ready"),
                (true, None) => tracing::info!("this node keeps up again"),
                (false, None) | (true, Some(_)) => {}
            }
            was_stuck = stuck.is_some();
            match warning.next(self.log.slow_sync(), Instant::now()) {
                Some(DiskNews::Slow(taken)) => tracing::warn!(
                    sync_ms = taken.as_millis(),
                    "the disk of this node is slow, which can make runs late: check its load and its health"
                ),
                Some(DiskNews::Recovered) => tracing::info!("the disk of this node is no longer slow"),
                None => {}
            }
        }
    }

    /// The overdue work, if there is any (PROGRESS-1).
    pub(super) fn stuck(&self) -> Option<Stuck> {
        let overdue = *self.overdue.lock().unwrap_or_else(PoisonError::into_inner);
        if self.log.durable_appends() < overdue.appends {
            return Some(Stuck::Disk);
        }
        let applied = self.applied();
        (applied < overdue.index).then_some(Stuck::Behind { committed: overdue.index, applied })
    }

    /// The number of entries that the leader has committed and this node has not applied.
    pub(super) fn behind(&self) -> u64 {
        self.heard.committed().saturating_sub(self.applied())
    }

    fn applied(&self) -> u64 {
        // Do not wait for the state's lock: it is held while a snapshot is installed.
        self.shared.watch_applied().borrow().index
    }
}

#[cfg(test)]
mod tests {
    use openraft::storage::{IOFlushed, RaftLogStorage as _};

    use super::super::fault::Faults;
    use super::super::state_machine::Replicated;
    use super::super::tests::{create, entry};
    use super::*;
    use crate::store::MemoryLog;

    fn start(port: Arc<MemoryLog>) -> Progress {
        let shared = Shared::new(Replicated::default(), usize::MAX);
        let progress = Progress::new(RaftLog::new(port, Faults::new()), shared, Heard::default());
        tokio::spawn(progress.clone().run());
        progress
    }

    #[test]
    fn a_slow_disk_is_logged_once_a_minute_even_if_it_comes_and_goes() {
        let (start, mut warning, taken) =
            (Instant::now(), SlowWarning::default(), Duration::from_millis(700));
        let looks =
            [(0, false), (4, true), (8, true), (12, false), (16, true), (20, false), (64, true), (124, true)];
        let lines = looks.into_iter().filter_map(|(second, is_slow)| {
            Some((second, warning.next(is_slow.then_some(taken), start + Duration::from_secs(second))?))
        });
        let slow = || DiskNews::Slow(taken);
        assert_eq!(
            lines.collect::<Vec<_>>(),
            [(4, slow()), (12, DiskNews::Recovered), (64, slow()), (124, slow())]
        );
    }

    #[belfry_limit::test(paused)]
    async fn progress_1_a_follower_that_hears_of_commits_and_applies_none_is_stuck() {
        let progress = start(Arc::default());
        progress.heard.note(1, 76);
        assert_eq!((progress.stuck(), progress.behind()), (None, 76));
        tokio::time::sleep(3 * LOOK_EVERY).await;
        assert_eq!(progress.stuck(), Some(Stuck::Behind { committed: 76, applied: 0 }));
    }

    #[belfry_limit::test(paused)]
    async fn progress_1_a_node_is_stuck_until_its_disk_goes_on() {
        let port = Arc::new(MemoryLog::new());
        let progress = start(port.clone());
        port.hold();
        progress.log.clone().append([entry(0, &create("a"))], IOFlushed::noop()).await.unwrap();
        tokio::time::sleep(3 * LOOK_EVERY).await;
        assert_eq!(progress.stuck(), Some(Stuck::Disk));
        port.release_all();
        assert_eq!(progress.stuck(), None);
    }
}
