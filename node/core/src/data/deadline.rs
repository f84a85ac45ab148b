//! The record of work that succeeded after its deadline (`liveness.done_within`). No other rule depends on it.
//!
//! - DONE-3: a late end is judged once, when the run succeeds. Neither an edit of the deadline nor retention changes it.

use std::time::Duration;

use crate::data::ids::{Revision, RunId, UnixMillis};
use crate::data::schedule::Schedule;

/// The late ends of one schedule.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LateEnds {
    /// Their number since the schedule was created.
    pub count: u64,
    /// The newest ones, in order of their reports.
    pub kept: Vec<LateEnd>,
}

/// A run that succeeded after the deadline of its work.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LateEnd {
    /// The run. The ledger may have dropped its row.
    pub run: RunId,
    /// The oldest instant whose work it did.
    pub instant: UnixMillis,
    /// The deadline of that instant.
    pub due_at: UnixMillis,
    /// The end of the run.
    pub ended_at: UnixMillis,
    /// The log index of its report.
    pub revision: Revision,
}

impl LateEnd {
    /// The time from the deadline to the end.
    pub fn lateness(&self) -> Duration {
        self.ended_at.since(self.due_at)
    }
}

impl Schedule {
    /// The time from an instant to its deadline, unless alerts are off or the schedule is deleted.
    pub fn done_within(&self) -> Option<Duration> {
        let liveness = &self.definition.liveness;
        if liveness.disabled || self.is_deleted() { None } else { liveness.done_within }
    }

    /// Its newest late ends, oldest first.
    pub fn late_ends(&self) -> &[LateEnd] {
        self.rare().late_ends.as_ref().map_or(&[], |all| &all.kept)
    }

    /// The number of its late ends, with those that are no longer kept.
    pub fn late_end_count(&self) -> u64 {
        self.rare().late_ends.as_ref().map_or(0, |all| all.count)
    }

    /// The late end of one of its runs.
    pub fn late_end_of(&self, run: RunId) -> Option<&LateEnd> {
        self.late_ends().iter().rfind(|end| end.run == run)
    }
}
