//! Judges a one-off that is stored again after its instant, as a corrected reminder is.
//!
//! A reminder of 09:00 fails on a bad address. At 09:30 a program stores it with the same instant and the right address.
//! That instant has its row, so nothing runs, and the answer must say so.

use belfry_core::coverage::{PeriodKind, Window};
use belfry_core::run::{Ending, Series};
use belfry_core::{Schedule, State, UnixMillis};

/// The state of the work of a one-off whose instant has come. With items, it is the first variant that applies to any of them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ReminderState {
    /// A run is UNKNOWN, so the work may be done.
    Unknown,
    /// A run waits, or is running.
    Open,
    /// It failed or was missed, and no run has succeeded since. Only this work may run again.
    Owed,
    /// It is neither done nor owed: it was skipped, cancelled or dismissed.
    GivenUp,
    /// A run has succeeded.
    Done,
    /// The schedule was deleted without a success.
    Deleted,
}

impl ReminderState {
    /// Judges the instant of a schedule, which may be deleted.
    pub fn of(state: &State, schedule: &Schedule, at: UnixMillis) -> Self {
        let all = state.items_under(schedule).chain([schedule]);
        all.map(|one| Self::of_one(state, one, at)).min().unwrap_or(Self::Done)
    }

    fn of_one(state: &State, schedule: &Schedule, at: UnixMillis) -> Self {
        if state.unknown_runs(schedule.id).next().is_some() {
            return Self::Unknown;
        }
        if state.active_counts(schedule.id) != (0, 0) {
            return Self::Open;
        }
        let undone = if schedule.is_deleted() { Self::Deleted } else { Self::GivenUp };
        // An instant that was moved back before an earlier run has no period.
        if let Some(run) = state.run_at(schedule.id, at, Series::Timing)
            && run.window().is_empty()
        {
            return if run.state.ending() == Some(Ending::Succeeded) { Self::Done } else { undone };
        }
        let periods = state.periods_alone(schedule.id);
        match periods.spans(Window::of_range(at, at.next())).next() {
            Some(span) if span.kind == PeriodKind::Done => Self::Done,
            // A later trigger has succeeded. That counts here, although the coverage still has the period as owed.
            Some(span) if span.kind.is_failed_or_missed() && !span.is_latest => Self::Done,
            Some(span) if span.kind.is_failed_or_missed() && !schedule.is_deleted() => Self::Owed,
            Some(_) | None => undone,
        }
    }

    /// The warning for a call that runs nothing. A call with the same target gets none while the work is done or under way. The SDKs
    /// log the warnings that begin with [`RUNS_NOTHING`](belfry_schedule::RUNS_NOTHING).
    pub fn warning(self, has_new_target: bool) -> Option<String> {
        let why = match self {
            Self::Open | Self::Done if !has_new_target => return None,
            Self::Open => "the run for this instant is under way, and keeps its former input",
            Self::Done => {
                "this instant has succeeded with its former input. Give a new instant to run it once more"
            }
            Self::Unknown => {
                "the result for this instant is UNKNOWN. Check the work, and answer the question of `belfry repair`"
            }
            Self::Owed => {
                "this instant has had its run, without success. Set `again` to run it with this input"
            }
            Self::GivenUp => "this instant has had its run, and its work is not owed. Give a new instant",
            Self::Deleted => {
                "this instant has had its run, and was deleted without a success. Give a new instant"
            }
        };
        Some(format!("{}{why}", belfry_schedule::RUNS_NOTHING))
    }
}
