//! A backfill runs the instants of a past range after the fact, one at a time, each with a row of its own.

use arcstr::ArcStr;

use crate::data::coverage::PeriodKind;
use crate::data::definition::Timing;
use crate::data::ids::{BackfillId, ScheduleId, UnixMillis};
use crate::data::repair::Windows;
use crate::data::run::{Ending, Verdict};

/// A backfill and its progress.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Backfill {
    /// Handle.
    pub id: BackfillId,
    /// The schedule of the instants.
    pub schedule: ScheduleId,
    /// Begin of the range [from_at, until_at).
    pub from_at: UnixMillis,
    /// End of the range. It is not part of it.
    pub until_at: UnixMillis,
    /// The choice among the instants of the range.
    pub mode: BackfillMode,
    /// The choice among the periods, in the mode [`BackfillMode::Missing`].
    pub scope: BackfillScope,
    /// The timing at the request. Absent below feature level 7, where the present one counts.
    pub timing: Option<Timing>,
    /// The time that is left, if it is a [repair](crate::repair). A repair has no timing. Feature level 8.
    pub repair: Option<Windows>,
    /// Number of all parts of that repair. 0 for another backfill, and below feature level 9.
    pub part_count: u32,
    /// The request: its actor, reason and instant.
    pub created: Verdict,
    /// Number of instants in the range at the request, by the timing at that time.
    pub expected: u64,
    /// The last instant that was dealt with.
    pub cursor: UnixMillis,
    /// State.
    pub state: BackfillState,
    /// Counts of the instants so far.
    pub counts: BackfillCounts,
}

/// A request for a backfill.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BackfillRequest {
    /// Begin of the range [from_at, until_at).
    pub from_at: UnixMillis,
    /// End of the range. It is not part of it.
    pub until_at: UnixMillis,
    /// The choice among the instants of the range.
    pub mode: BackfillMode,
    /// The choice among the periods, in the mode [`BackfillMode::Missing`].
    pub scope: BackfillScope,
    /// Number of instants in the range, as the proposer counted them.
    pub expected: u64,
    /// The caller.
    pub actor: ArcStr,
    /// Reason, in the caller's words.
    pub reason: ArcStr,
}

/// The instants that a backfill runs. The numbers are those of the wire.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BackfillMode {
    /// Instants that never began and that no other run stands for.
    Missing = 1,
    /// All instants, also those that ran.
    Reprocess = 2,
}

/// The periods that a backfill of missing instants runs. Feature level 7.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct BackfillScope {
    /// Also periods whose runs began and failed.
    pub failed: bool,
    /// Also the rest of a window of the timing that is partly handed out.
    pub partial: bool,
    /// Only owed periods: a resume made the backfill.
    pub owed_only: bool,
}

impl BackfillScope {
    /// Reports whether periods of the coverage that have this kind get a run.
    pub fn takes(self, kind: PeriodKind) -> bool {
        kind == PeriodKind::Missed
            || (kind == PeriodKind::Failed && self.failed)
            || (kind.is_skipped() && !self.owed_only)
    }
}

/// State of a backfill.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BackfillState {
    /// It makes its rows.
    Running,
    /// It makes no further rows.
    Paused(Verdict),
    /// It was cancelled before its end.
    Cancelled(Verdict),
    /// Every instant of the range has been dealt with.
    Completed {
        /// Instant of its completion.
        at: UnixMillis,
    },
}

impl BackfillState {
    /// The state after a verb. A backfill that is over stays as it is.
    pub fn after(&self, verb: BackfillVerb, verdict: Verdict) -> BackfillState {
        if self.has_ended() {
            return self.clone();
        }
        match verb {
            BackfillVerb::Pause => BackfillState::Paused(verdict),
            BackfillVerb::Resume => BackfillState::Running,
            BackfillVerb::Cancel | BackfillVerb::StopRepair => BackfillState::Cancelled(verdict),
        }
    }

    /// Reports whether it is over.
    pub fn has_ended(&self) -> bool {
        self.ended_at().is_some()
    }

    /// The instant of its end, if it is over.
    pub fn ended_at(&self) -> Option<UnixMillis> {
        match self {
            BackfillState::Running | BackfillState::Paused(_) => None,
            BackfillState::Cancelled(Verdict { at, .. }) | BackfillState::Completed { at } => Some(*at),
        }
    }
}

/// Counts of the instants of a backfill.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct BackfillCounts {
    /// Rows made.
    pub created: u64,
    /// Instants left alone, because they ran according to the ledger.
    pub present: u64,
    /// Rows that SUCCEEDED.
    pub succeeded: u64,
    /// Rows that are FAILED, TIMED_OUT or UNKNOWN.
    pub unsuccessful: u64,
    /// Rows that never ran.
    pub not_started: u64,
}

impl BackfillCounts {
    /// Counts the ending of a row.
    pub(crate) fn count(&mut self, ending: &Ending) {
        *self.of(ending) += 1;
    }

    /// Takes back that the ending of a row was counted.
    pub(crate) fn uncount(&mut self, ending: &Ending) {
        *self.of(ending) = self.of(ending).saturating_sub(1);
    }

    fn of(&mut self, ending: &Ending) -> &mut u64 {
        match ending {
            Ending::Succeeded => &mut self.succeeded,
            Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_) => &mut self.unsuccessful,
            Ending::Skipped(_) | Ending::Merged { .. } | Ending::Expired | Ending::Cancelled(_) => {
                &mut self.not_started
            }
        }
    }
}

/// A verb for a backfill. The numbers are those of the wire.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BackfillVerb {
    /// Make no further rows.
    Pause = 1,
    /// Go on.
    Resume = 2,
    /// End it. An attempt that is running goes on, and is the last one.
    Cancel = 3,
    /// Cancel all parts of the repair that it belongs to. Feature level 9.
    StopRepair = 4,
}

/// Position of proposed instants in the range of a backfill.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LastInstants {
    /// The range has no instants behind them.
    Yes,
    /// There may be more.
    No,
}
