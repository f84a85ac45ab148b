//! Coverage: which periods are done, owed, excused or stale, and which window a run gets.
//!
//! This folder owns [`CoverageIndex`], and in each schedule its coverage and `handed_until`.

mod bookings;
mod dismissals;
mod done_or_owed;
mod periods;
mod stale_runs;
mod stretches;
mod windows;

use std::collections::BTreeSet;

use crate::data::ids::ScheduleId;
use crate::data::tables::Counts;

/// The schedules whose coverage needs attention, and the size of all coverage.
#[derive(Clone, Default)]
pub(crate) struct CoverageIndex {
    /// Schedules with a debt in their account.
    owing: BTreeSet<ScheduleId>,
    /// Schedules that exist and have stale windows.
    with_stale_runs: BTreeSet<ScheduleId>,
    /// Number of stretches in all accounts.
    stretch_count: usize,
    stretches_by_namespace: Counts,
}
