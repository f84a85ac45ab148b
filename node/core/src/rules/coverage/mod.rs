//! Coverage: which periods are done, owed, excused or stale, and which window a run gets.
//!
//! This folder owns [`CoverageIndex`], and in each schedule `coverage`, `first_window_at` and `handed_until`.
//!
//! Any subject may move that time on, through `hand_out`. It goes back only before the first window.

mod bookings;
mod dismissals;
mod done_or_owed;
mod doubts;
mod merged;
mod periods;
mod restored;
mod stale_runs;
mod stretches;
mod undecided;
mod windows;

use std::collections::BTreeSet;

use crate::data::ids::ScheduleId;
use crate::data::tables::Counts;

/// The schedules whose coverage needs attention, and the size of all coverage.
#[derive(Clone, Default)]
pub(crate) struct CoverageIndex {
    /// Schedules with owed time in their coverage.
    owing: BTreeSet<ScheduleId>,
    /// Schedules with [marks](crate::Schedule::has_marks).
    with_stale_runs: BTreeSet<ScheduleId>,
    /// Number of stretches in all coverage.
    stretch_count: usize,
    stretches_by_namespace: Counts,
}
