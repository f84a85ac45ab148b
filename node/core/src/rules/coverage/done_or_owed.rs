//! The policy for the end of a run: whether its period is done, owed or excused.
//!
//! [`booking_of`] reads the run and its schedule, and changes nothing. `bookings.rs` writes its answer into the coverage.
//! Excused time can become owed later: by a resume (`schedules/pauses.rs`), or from upstream (`chains/owed.rs`).
//!
//! - EXCUSE-1: from feature level 8 on, every excused moment traces to a person's command or setting.

#[cfg(test)]
mod tests;

use crate::data::coverage::PeriodKind;
use crate::data::ids::UnixMillis;
use crate::data::run::{Ending, Reason, Run, Series};
use crate::data::schedule::Schedule;

/// The facts about an ended run that neither its row nor its schedule has.
#[derive(Clone, Copy, Debug)]
pub(super) struct Circumstances {
    /// A person has cancelled it after it began. That stops the run, and gives no work up.
    pub(super) is_cut_short: bool,
    /// An earlier attempt may have done the work.
    pub(super) is_in_doubt: bool,
    /// A success comes after the owed periods up to this time. Runs may have failed since a success that was UNKNOWN.
    pub(super) follows_until: UnixMillis,
}

/// The change that an ended run makes to the coverage of its schedule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Booking {
    /// Its whole window is done. The owed periods up to a time are not the latest ones any more.
    Done { overtakes_until: Option<UnixMillis> },
    /// Its own period gets a kind. That leaves out the time over which it has widened (WINDOW-2).
    Period(PeriodKind),
    /// The owed time in its window gets a kind, because the guard has found that it needs no run.
    Owed(PeriodKind),
    /// Both its own period and the owed time in its window get a kind.
    PeriodAndOwed(PeriodKind),
    /// All time stays as it was.
    Nothing,
}

/// Decides what the ending of a run does to its time.
pub(super) fn booking_of(run: &Run, ending: Ending, schedule: &Schedule, facts: Circumstances) -> Booking {
    let kind = match ending {
        Ending::Succeeded => return Booking::Done { overtakes_until: overtakes_until(run, schedule, facts) },
        // The newer row holds the window.
        Ending::Merged { .. } => return Booking::Nothing,
        // A run that is cancelled between two attempts keeps the doubt about the former one.
        Ending::Cancelled(_) if facts.is_in_doubt => PeriodKind::PossiblyDoneAndOwed,
        // The former cluster may have done the work.
        Ending::Skipped(Reason::Restored) | Ending::Cancelled(Reason::Restored) => {
            PeriodKind::PossiblyDoneAndOwed
        }

        // The guard has refused a remedy, so its former attempts leave nothing owed either.
        Ending::Skipped(Reason::NotNeeded) | Ending::Cancelled(Reason::NotNeeded) if run.is_remedy() => {
            return Booking::Owed(PeriodKind::Cancelled);
        }
        Ending::Skipped(Reason::AfterExcused) | Ending::Cancelled(Reason::AfterExcused)
            if run.is_remedy() =>
        {
            return Booking::Owed(PeriodKind::Upstream);
        }
        // A remedy excuses nothing.
        _ if run.is_remedy() && run.attempt.0 == 0 => return Booking::Nothing,
        _ if run.is_remedy() => PeriodKind::Failed,

        // A repair or a newer instant has taken the place of a run that never began, so there is no failure to undo.
        Ending::Cancelled(Reason::Replaced) if run.attempt.0 == 0 => PeriodKind::Missed,
        Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_) | Ending::Cancelled(Reason::Replaced) => {
            PeriodKind::Failed
        }
        Ending::Cancelled(_) if facts.is_cut_short => PeriodKind::Failed,
        // A schedule pauses itself at 02:00 and is resumed at 08:00. No person gave up those hours, so they are owed.
        Ending::Skipped(Reason::Paused) if is_paused_by_itself(schedule, run.nominal_at) => {
            PeriodKind::Missed
        }
        Ending::Skipped(Reason::Paused) => PeriodKind::Paused,
        Ending::Skipped(Reason::Blackout) => PeriodKind::Frozen,
        Ending::Skipped(Reason::AfterExcused) | Ending::Cancelled(Reason::AfterExcused) => {
            PeriodKind::Upstream
        }
        Ending::Cancelled(_) | Ending::Skipped(Reason::MaxRuns | Reason::NotNeeded | Reason::Withdrawn) => {
            PeriodKind::Cancelled
        }
        Ending::Skipped(_) | Ending::Expired => PeriodKind::Missed,
    };
    if schedule.is_deleted() {
        // A deleted schedule has no remedy any more.
        Booking::Period(kind.dismissed().unwrap_or(kind))
    } else if ending == Ending::Cancelled(Reason::NotNeeded) {
        // The `:failed` run of 03:00 has widened over the owed period of 02:00. The guard has judged both hours.
        Booking::PeriodAndOwed(kind)
    } else {
        Booking::Period(kind)
    }
}

/// The time up to which a success comes after the owed periods of its schedule.
/// The success of a remedy for older time comes after none.
fn overtakes_until(run: &Run, schedule: &Schedule, facts: Circumstances) -> Option<UnixMillis> {
    let window = run.window();
    let stretches = || schedule.coverage().into_iter().flat_map(|coverage| &coverage.stretches);
    if run.is_remedy() && !window.is_empty() {
        let newest_owed = stretches().rfind(|stretch| stretch.kind.is_owed())?;
        return (newest_owed.end <= window.end).then_some(facts.follows_until);
    }
    // The rows of a chain can be released out of order. Monday's late success must not hide Tuesday's failure.
    let is_out_of_order = schedule.definition.chain.is_some()
        && run.series() == Series::Timing
        && stretches().any(|stretch| stretch.kind == PeriodKind::Failed && stretch.end > window.end);
    Some(if is_out_of_order { window.end } else { facts.follows_until })
}

fn is_paused_by_itself(schedule: &Schedule, at: UnixMillis) -> bool {
    schedule.pause.as_deref().is_some_and(|pause| pause.is_automatic() && !pause.is_by_person_at(at))
}
