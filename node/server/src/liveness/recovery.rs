//! Decides when a schedule that had a fault has recovered.
//!
//! - LIVE-4: only a success or a dismissal is a recovery. A fault also ends by a pause, by the end of the timing or by
//!   the end of a slow run, and the work is not done then.

use belfry_core::coverage::PeriodKind;
use belfry_core::{RunId, Schedule, ScheduleId, State, UnixMillis};

/// The successes and dismissals of a schedule at the time of a fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Mark {
    last_success: Option<RunId>,
    /// Number of dismissed periods. Dismissed time without details counts as one.
    dismissed: u64,
}

impl Mark {
    /// The mark of a schedule, without a success that ended after `at`.
    pub(super) fn of(schedule: &Schedule, at: UnixMillis) -> Self {
        let last_success = schedule.counters.last_success.get().filter(|(_, ended_at)| *ended_at <= at);
        let stretches = schedule.coverage().into_iter().flat_map(|coverage| &coverage.stretches);
        let dismissed = stretches
            .filter(|stretch| matches!(stretch.kind, PeriodKind::Dismissed | PeriodKind::PossiblyDone));
        Self {
            last_success: last_success.map(|(run, _)| run),
            dismissed: dismissed.map(|stretch| u64::from(stretch.count)).sum(),
        }
    }

    /// The mark of a schedule as it is.
    pub(super) fn now(schedule: &Schedule) -> Self {
        Self::of(schedule, UnixMillis(i64::MAX))
    }

    /// Reports whether a run has succeeded since this mark, or a person has dismissed the owed periods. A deletion
    /// dismisses them.
    pub(super) fn is_passed(self, state: &State, id: ScheduleId) -> bool {
        let Some(schedule) = state.schedule(id).filter(|schedule| !schedule.is_deleted()) else {
            return true;
        };
        let now = Self::now(schedule);
        now.last_success != self.last_success
            || (now.dismissed > self.dismissed && state.periods(id).owed().pressing.is_none())
    }
}
