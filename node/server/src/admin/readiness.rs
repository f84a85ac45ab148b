//! Tells whether a node should get traffic.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use thiserror::Error;

use crate::leader::Watchdog;
use crate::level_guard::{LevelGuard, OldLevel};
use crate::raft::{Fault, Leadership, Replica, Role, Stuck};

/// The most committed entries that a node may still have to apply when it counts as caught up. A storm
/// writes some dozens per second. A follower that restarts with fewer has applied them before its
/// executors have dialled.
const BEHIND_MAX: u64 = 1000;

/// The reason why a node is not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum NotReady {
    /// The node was told to stop.
    #[error("this node is stopping")]
    Stopping,
    /// The cluster goes on without the node.
    #[error(
        "this node was removed from the cluster: stop it; with cluster.join it rejoins at its next start"
    )]
    Removed,
    /// The node does not vote yet.
    #[error("this node is waiting to join a cluster: see its log")]
    Joining,
    /// The node has found a second cluster.
    #[error("this node stands down, because a second cluster answers: its log says what to do")]
    StandingDown,
    /// Consensus has ended on this node.
    #[error("consensus has ended here: the log of this node says why")]
    Ended,
    /// There is no leader, or this node does not hear of it.
    #[error("no leader is known: a majority of nodes must be up and connected")]
    NoLeader,
    /// The state has a feature level that this release does not serve.
    #[error(transparent)]
    OldLevel(OldLevel),
    /// The node leads, and does not do a leader's work.
    #[error("this node leads but creates no runs: it is trying to hand over; see its log")]
    Stalled,
    /// The node does not store or apply the log.
    #[error(transparent)]
    Stuck(Stuck),
    /// The state lags behind.
    #[error("{entries} committed entries are not applied yet")]
    Behind {
        /// The number of entries that are not applied.
        entries: u64,
    },
}

/// Judges a node by its replica. A node that was told to stop is never ready.
#[derive(Debug)]
pub struct Readiness {
    replica: Replica,
    watchdog: Arc<Watchdog>,
    level_guard: LevelGuard,
    stopping: AtomicBool,
}

impl Readiness {
    /// The readiness of this replica's node.
    pub(crate) fn new(replica: Replica, watchdog: Arc<Watchdog>, level_guard: LevelGuard) -> Self {
        Self { replica, watchdog, level_guard, stopping: AtomicBool::new(false) }
    }

    /// Marks the node as stopping. It is not ready from now on, so traffic goes elsewhere
    /// while it hands over.
    pub fn stopping(&self) {
        self.stopping.store(true, Ordering::Release);
    }

    /// Succeeds only if the node is ready.
    pub fn check(&self) -> Result<(), NotReady> {
        if self.stopping.load(Ordering::Acquire) {
            return Err(NotReady::Stopping);
        }
        if matches!(self.replica.fault(), Some(Fault::Removed { .. })) {
            return Err(NotReady::Removed);
        }
        let status = self.replica.status();
        if status.role == Role::Stopped || self.replica.fault().is_some() {
            return Err(NotReady::Ended);
        }
        if self.replica.standing_down().borrow().is_some() {
            return Err(NotReady::StandingDown);
        }
        let leader_known = match &*self.replica.leadership().borrow() {
            Leadership::Leader { .. } => true,
            Leadership::Follower { leader } => leader.is_some(),
        };
        if !leader_known {
            return Err(NotReady::NoLeader);
        }
        if !self.replica.belongs() {
            return Err(NotReady::Joining);
        }
        if self.watchdog.is_stalled() {
            return Err(NotReady::Stalled);
        }
        match status.committed_index.saturating_sub(status.applied_index).max(self.replica.entries_behind()) {
            entries if entries > BEHIND_MAX => Err(NotReady::Behind { entries }),
            _ => match self.replica.stuck() {
                Some(stuck) => Err(NotReady::Stuck(stuck)),
                None => self.level_guard.check().map_err(NotReady::OldLevel),
            },
        }
    }
}
