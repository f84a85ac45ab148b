//! The records that a command changed, for watchers.

use crate::data::ids::{DrawnId, RunId, ScheduleId, ScheduleKey};

/// The records that a command changed, by name. Watchers read their contents from the state.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Changes {
    /// Rows that were made or changed. A row may be named more than once. Rows that retention dropped are
    /// missing.
    pub runs: Vec<RunId>,
    /// Schedules that were made, changed, paused, resumed or completed. Changes of counters and watermarks by
    /// runs do not count.
    pub schedules: Vec<(ScheduleId, ScheduleChange)>,
    /// Schedules that were deleted. The state may not have them any more.
    pub deleted: Vec<DeletedSchedule>,
}

impl Changes {
    /// Names a row that was made or changed.
    #[inline]
    pub(crate) fn tell_of_run(&mut self, id: RunId) {
        if self.runs.last() != Some(&id) {
            self.runs.push(id);
        }
    }
}

/// Kind of a change of a schedule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScheduleChange {
    /// The schedule is new.
    Created,
    /// The schedule is different.
    Changed,
}

/// The identity of a schedule that was deleted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DeletedSchedule {
    /// Its former name.
    pub key: ScheduleKey,
    /// Its public identity.
    pub uid: DrawnId,
    /// Its labels.
    pub labels: std::collections::BTreeMap<String, String>,
}
