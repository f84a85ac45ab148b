//! The position of one watcher in the changes of its node.

use std::sync::Arc;
use std::time::Duration;

use belfry_core::LogPosition;
use belfry_core::account::Right;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use crate::access::{Caller, Guard, Purpose};
use crate::api::Api;
use crate::errors::ApiError;
use crate::metrics::Metrics;
use crate::raft::{Change, ChangeCursor, ChangeLog, Compacted, Leadership};

/// The time between bookmarks while nothing changes. It lets a client tell a quiet cluster from a dead
/// connection.
const BOOKMARK_EVERY: Duration = Duration::from_secs(5);

/// The shortest time between two reads of the ring. In a storm, a run that changes twice in between is sent
/// once.
const LOOK_EVERY: Duration = Duration::from_millis(5);

/// The time that a follower gets to reach a revision that another node gave out. A leader is never behind.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);

/// The next part of the changes.
pub(super) enum Part {
    /// Everything up to `before` was sent already. With these changes, everything up to `revision` is.
    Changes {
        changes: Vec<Change>,
        before: u64,
        revision: u64,
    },
    Bookmark {
        revision: u64,
    },
}

/// A caller that may watch a namespace, or all of them.
pub(in crate::api) struct Watching {
    caller: Caller,
    namespace: Option<String>,
}

impl Watching {
    pub(in crate::api) fn begin(caller: &Caller, namespace: Option<String>) -> Result<Self, ApiError> {
        caller.may_on(Right::View, namespace.as_deref())?;
        Ok(Self { caller: caller.clone(), namespace })
    }

    /// Judges the caller again, by its present rights.
    pub(in crate::api) fn go_on(&self, guard: &Guard) -> Result<(), ApiError> {
        guard.again(&self.caller, Purpose::Call)?.may_on(Right::View, self.namespace.as_deref())?;
        Ok(())
    }
}

pub(super) struct Cursor {
    watching: Watching,
    guard: Guard,
    log: Arc<ChangeLog>,
    place: ChangeCursor,
    applied: watch::Receiver<LogPosition>,
    /// Everything up to this revision was sent (WATCH-1).
    revision: u64,
    bookmark_at: Instant,
    looked_at: Instant,
    asked_for: u64,
    part_max: usize,
    stop: CancellationToken,
    metrics: Metrics,
}

impl Drop for Cursor {
    fn drop(&mut self) {
        self.metrics.watchers.dec();
    }
}

impl Cursor {
    /// Starts after `revision`, or at the end of the changes for 0. Reads up to `part_max` changes at a time.
    pub(super) async fn start(
        api: &Api,
        watching: Watching,
        revision: u64,
        part_max: usize,
    ) -> Result<Self, ApiError> {
        let shared = &api.0;
        let log = shared.replica.changes();
        let mut applied = shared.replica.applied();
        let (place, revision) = match revision {
            0 => {
                // Do not start at the end of the ring. It can be ahead of the published state, and changes in
                // between would be lost.
                let now = applied.borrow_and_update().index;
                log.after_what_is_kept(now)
            }
            asked => {
                let caught_up = applied.wait_for(|position| position.index >= asked);
                let caught_up = timeout(CATCH_UP_TIMEOUT, caught_up).await.map(|seen| seen.is_ok());
                match caught_up {
                    Ok(true) => {}
                    Ok(false) => return Err(ApiError::NodeStopping),
                    Err(_elapsed) => {
                        let newest = applied.borrow().index;
                        let leads =
                            matches!(&*shared.replica.leadership().borrow(), Leadership::Leader { .. });
                        return Err(match leads {
                            true => ApiError::RevisionAhead { asked, newest },
                            false => ApiError::NodeBehind { asked, newest },
                        });
                    }
                }
                (log.after(asked).map_err(|gone| compacted(asked, gone))?, asked)
            }
        };
        shared.metrics.watchers.inc();
        let now = Instant::now();
        Ok(Self {
            watching,
            guard: shared.guard.clone(),
            log,
            place,
            applied,
            revision,
            // Send the first bookmark at once.
            bookmark_at: now,
            looked_at: now - LOOK_EVERY,
            asked_for: revision,
            part_max,
            stop: shared.stop.clone(),
            metrics: shared.metrics.clone(),
        })
    }

    /// Waits for the next changes, or for the next bookmark.
    pub(super) async fn next(&mut self) -> Result<Part, ApiError> {
        loop {
            self.watching.go_on(&self.guard)?;
            // CHANGES-2: the ring has every change that is published now.
            let published = self.applied.borrow_and_update().index;
            let part =
                self.log.read(self.place, self.part_max).map_err(|gone| compacted(self.asked_for, gone))?;
            self.place = part.next;
            let before = self.revision;
            self.revision = self.revision.max(part.whole_up_to.unwrap_or(published));
            self.looked_at = Instant::now();
            if !part.changes.is_empty() {
                let changes = part.changes.into_iter().map(|(_, change)| change).collect();
                return Ok(Part::Changes { changes, before, revision: self.revision });
            }
            let looks_at = self.looked_at + LOOK_EVERY;
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return Err(ApiError::NodeStopping),
                () = sleep_until(self.bookmark_at) => return Ok(Part::Bookmark { revision: self.revision }),
                changed = self.applied.changed() => {
                    if changed.is_err() {
                        return Err(ApiError::NodeStopping);
                    }
                }
            }
            sleep_until(looks_at.min(self.bookmark_at)).await;
        }
    }

    /// Notes that a response was sent, which delays the next bookmark.
    pub(super) fn has_told(&mut self) {
        self.bookmark_at = Instant::now() + BOOKMARK_EVERY;
    }
}

fn compacted(asked: u64, gone: Compacted) -> ApiError {
    ApiError::RevisionCompacted { asked, oldest: gone.oldest }
}
