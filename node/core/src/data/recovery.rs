//! The facts about the recovery of a cluster: its last snapshot, the pause after a restore, and a set-back.
//!
//! A *set-back* is a restore that Belfry did not make: the data folders are older copies, as those of restored machines.

use arcstr::ArcStr;

use crate::data::ids::{FencingToken, UnixMillis};

/// The stored facts. All of them are of feature level 9.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Recovery {
    /// The cluster was restored as paused, and no run begins (RESTORE-7).
    pub is_paused: bool,
    /// The end of the last such pause.
    pub resumed_at: Option<UnixMillis>,
    /// The set-back that a person has yet to acknowledge.
    pub set_back: Option<SetBack>,
    /// The time at which the last snapshot was saved.
    pub snapshot_saved_at: Option<UnixMillis>,
}

/// A set-back that the cluster has noticed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SetBack {
    /// The date of the copy. It is unknown if an earlier leader has written to the copy.
    pub from: Option<UnixMillis>,
    /// The end of the time that counts as possibly done.
    pub until: UnixMillis,
    /// Number of the runs of that time that had begun again before the cluster noticed.
    pub doubled: u64,
}

/// A leader's proof that its cluster had gone further than its log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LostHistory {
    /// The id of the cluster.
    pub cluster: ArcStr,
    /// The time of the last restore in the leader's state. A second proof of one set-back finds another, and changes nothing.
    pub expected: Option<UnixMillis>,
    /// The time of the last restore in the lost history.
    pub restored_at: Option<UnixMillis>,
    /// The date of the state that the leader has begun with.
    pub from: UnixMillis,
    /// The last known moment of the lost history.
    pub seen_at: UnixMillis,
    /// The last fencing token at that moment.
    pub token: FencingToken,
}
