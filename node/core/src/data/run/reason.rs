//! The reasons that the ledger gives for the state of a run.

use serde::{Deserialize, Serialize};

/// The reason for the state of a run, or for its late begin. The numbers are those of the wire.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Reason {
    /// The previous run was still running.
    Overlap = 1,
    /// The schedule was paused.
    Paused = 2,
    /// Belfry was away at its instant.
    CatchUp = 3,
    /// No executor took the run in time.
    NoExecutor = 4,
    /// The executor was silent for longer than the lease.
    LeaseLost = 5,
    /// The executor did not end the attempt within its timeout.
    AttemptTimeout = 6,
    /// The start deadline passed.
    StartDeadline = 7,
    /// The schedule was deleted.
    ScheduleDeleted = 8,
    /// A freeze calendar covered its instant.
    Blackout = 9,
    /// The instant was missed, and the misfire policy does not make up for it.
    Misfire = 10,
    /// The buffer of waiting runs was full.
    BufferFull = 11,
    /// A caller cancelled it.
    CancelRequested = 12,
    /// A newer instant or a repair took its place.
    Replaced = 13,
    /// The former attempt failed.
    RetryBackoff = 14,
    /// The schedule has begun its last run (`max_runs`).
    MaxRuns = 15,
    /// An operator settled it after it was UNKNOWN, or did its work by hand.
    Resolved = 16,
    /// Its backfill was cancelled.
    BackfillCancelled = 17,
    /// The cluster was restored from a snapshot, and the former cluster may have run it.
    Restored = 18,
    /// Its pool had no free slot.
    PoolFull = 19,
    /// Its pool was paused.
    PoolPaused = 20,
    /// Its namespace had reached its limit of running runs.
    NamespaceFull = 21,
    /// It waited for a schedule that its own names. Feature level 7, like the next two.
    After = 40,
    /// The work that it waited for was left out at the time.
    AfterExcused = 41,
    /// It runs only after a failure, and there was none.
    NotNeeded = 42,
    /// The cluster was restored as paused. Feature level 9.
    ClusterPaused = 90,
    /// The last process with the code of its schedule has ended. Feature level 9.
    Withdrawn = 91,
    /// An edit had left its instant out. Feature level 10.
    LeftOut = 102,
}

impl Reason {
    /// The reason that stands for it where readers of feature level 6 look.
    #[must_use]
    pub fn of_level_6(self) -> Reason {
        match self {
            Reason::After => Reason::Overlap,
            Reason::AfterExcused | Reason::NotNeeded | Reason::Withdrawn => Reason::Paused,
            Reason::LeftOut => Reason::Misfire,
            older => older,
        }
    }

    /// The reason, unless feature level 6 has it.
    pub fn if_newer(self) -> Option<Reason> {
        (self != self.of_level_6()).then_some(self)
    }

    /// The reason of a number on the wire.
    pub fn from_number(number: u32) -> Option<Reason> {
        [
            Reason::Overlap,
            Reason::Paused,
            Reason::CatchUp,
            Reason::NoExecutor,
            Reason::LeaseLost,
            Reason::AttemptTimeout,
            Reason::StartDeadline,
            Reason::ScheduleDeleted,
            Reason::Blackout,
            Reason::Misfire,
            Reason::BufferFull,
            Reason::CancelRequested,
            Reason::Replaced,
            Reason::RetryBackoff,
            Reason::MaxRuns,
            Reason::Resolved,
            Reason::BackfillCancelled,
            Reason::Restored,
            Reason::PoolFull,
            Reason::PoolPaused,
            Reason::NamespaceFull,
            Reason::After,
            Reason::AfterExcused,
            Reason::NotNeeded,
            Reason::ClusterPaused,
            Reason::Withdrawn,
            Reason::LeftOut,
        ]
        .into_iter()
        .find(|reason| *reason as u32 == number)
    }
}
