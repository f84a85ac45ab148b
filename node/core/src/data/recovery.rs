//! The facts about the recovery of a cluster: its last snapshot, the pause after a restore, and a set-back.
//!
//! A *set-back* is a restore that Belfry did not make: the data folders are older copies, for example from disk snapshots.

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
    /// The date of the copy. It is unknown if an earlier leader has written to the copy, because that gives it a newer date.
    pub from: Option<UnixMillis>,
    /// The periods from the date of the copy until this time count as possibly done.
    pub until: UnixMillis,
    /// Number of the runs of that time that had begun again before the cluster noticed.
    pub doubled: u64,
    /// The last known moment of the lost history. Feature level 10.
    pub seen_at: Option<UnixMillis>,
}

/// The time between two dates of the state, if the leader was replaced or the second one was overdue. An election, an outage and a
/// set-back each leave one. Feature level 10.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Standstill {
    /// The date of the state before it.
    pub dated_at: UnixMillis,
    /// The time from which the cluster may have been down, if an instant or `NoteAlive` was overdue.
    pub due_at: Option<UnixMillis>,
    /// Its end. Two copies of a cluster differ in this.
    pub until: UnixMillis,
    /// The term after it.
    pub term: u64,
    /// The last fencing token before it.
    pub token: FencingToken,
}

/// A leader's proof that its cluster once had log entries that are now lost.
///
/// The disks are copied at 02:00 (`from`). An executor last hears from the cluster at 05:00 (`seen_at`). At 06:00 the nodes start from the
/// copies, and that executor connects again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LostHistory {
    /// The id of the cluster.
    pub cluster: ArcStr,
    /// The time of the last restore in the leader's state. The first proof is recorded as a restore, so a second one no longer matches.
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
