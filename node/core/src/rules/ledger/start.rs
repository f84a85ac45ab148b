//! The part of a schedule's time that its ledger covers.

use crate::data::answer::Subject;
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::run::{Run, Series};
use crate::rules::State;

/// Number of rows to look at. Only a handful lie before the oldest ordinary row: the last success, the last
/// failure, rows that have not ended, and answers to requests that may be repeated.
const LOOKED_AT_MAX: usize = 4096;

/// The instant from which on all rows of a schedule's timing are there, or `None` if retention has dropped
/// none.
///
/// The counters count every row that has ended, so they tell whether any was dropped. Retention takes the
/// oldest rows and spares some. So the complete part begins at the oldest row that it had no reason to spare.
/// (A former last success is such a row too, until the next round of retention.)
pub fn starts_at(state: &State, id: ScheduleId) -> Option<UnixMillis> {
    let schedule = state.schedule(id)?;
    let counters = &schedule.counters;
    let ended = counters.ended();
    let (due, running) = state.active_counts(id);
    let kept = state.row_count(id).saturating_sub((due + running) as u64);
    if ended <= kept {
        return None;
    }
    let last = [counters.last_success.get(), counters.last_failure.get()];
    let is_ordinary = |run: &&Run| {
        run.series() == Series::Timing
            && run.state.ended_at().is_some()
            && !run.state.is_unknown()
            && !last.iter().flatten().any(|(id, _)| *id == run.id)
            && !state.is_answer(Subject::Run(run.id))
    };
    let ordinary = || state.rows(id).take(LOOKED_AT_MAX).filter(is_ordinary);
    // A late verdict makes an archive wait for an old row again, while newer ones go.
    let oldest = ordinary().find(|run| !state.is_row_awaited(run));
    let oldest =
        oldest.or_else(|| ordinary().find(|run| run.rare.resolution.is_none())).map(|run| run.nominal_at);
    Some(oldest.unwrap_or(UnixMillis(schedule.watermark.0.saturating_add(1))))
}
