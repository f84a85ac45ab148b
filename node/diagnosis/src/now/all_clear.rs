//! The summary of an all-clear. Work may not have run although nothing is wrong: it is excused, waiting or still running.
//!
//! - CLEAR-2: the all-clear says "has run" only if no work of the last day is excused, and no run is kept waiting.

use belfry_core::chain::When;
use belfry_core::coverage::{PeriodKind, Periods, Stretch};
use belfry_core::run::{Ending, RunState, Series};
use belfry_core::{Schedule, State, UnixMillis};

use super::facts::{Facts, NamedRun, ROWS_MAX, last_day, named_run, waits_since};
use crate::words::counted;

/// The work of one schedule that is not done and needs no attention.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ExcusedOrOpen {
    /// The number of excused periods of the last day.
    pub(super) excused: u64,
    pub(super) is_waiting: bool,
    pub(super) is_running: bool,
}

impl ExcusedOrOpen {
    pub(super) fn of(state: &State, schedule: &Schedule, periods: &Periods, now: UnixMillis) -> Self {
        let excused = periods.ending_in(last_day(now)).filter(|span| is_given_up(schedule, span));
        let mut work = Self { excused: excused.map(|span| u64::from(span.count)).sum(), ..Self::default() };
        work.is_waiting = super::is_held_up(state, schedule);
        for run in state.active_runs(schedule.id).take(ROWS_MAX) {
            if matches!(run.state, RunState::Running(_)) {
                work.is_running = true;
            } else if !work.is_waiting {
                work.is_waiting = run.attempt.0 > 0 || now.since(waits_since(state, run)) >= super::GRACE;
            }
        }
        work
    }
}

/// The summary of an all-clear (CLEAR-2).
pub(super) fn summary(facts: &Facts) -> String {
    let all = || facts.suspects.iter().map(|suspect| suspect.excused_or_open);
    let excused: u64 = all().map(|it| it.excused).sum();
    let first = if facts.suspects.iter().any(|suspect| suspect.is_making_up) {
        "Runs that make up for missed or failed work have not finished yet."
    } else if all().any(|it| it.is_waiting) {
        "Some runs are still waiting to begin."
    } else if excused > 0 || facts.omits_healthy {
        "No work of the last day is owed."
    } else if all().any(|it| it.is_running) {
        "Everything that was due has run or is running."
    } else {
        "Everything that was due has run."
    };
    if excused == 0 {
        return first.to_owned();
    }
    let least = if facts.omits_healthy { "At least " } else { "" };
    format!("{first} {least}{} excused and did not run.", counted(excused, "period was", "periods were"))
}

/// Reports whether work was excused: the newest period, or one with a nominal time from `from` on. A failed trigger has no period. It
/// counts if its failure was cleared without a later success, as a dismissal does.
pub(crate) fn has_excused(state: &State, schedule: &Schedule, from: UnixMillis) -> bool {
    if let Some((run, at)) = schedule.counters.last_failure.get()
        && let Some(run) = state.run(run)
        && at >= from
        && run.window().is_empty()
        && run.state.ending() != Some(Ending::Succeeded)
        && schedule.counters.consecutive_failures == 0
        && schedule.counters.last_success.get().is_none_or(|(_, succeeded_at)| succeeded_at < at)
    {
        return true;
    }
    let from = from.min(schedule.handed_until);
    let stored = schedule.coverage().into_iter().flat_map(|coverage| &coverage.stretches).rev();
    stored.take_while(|stretch| stretch.end >= from).any(|stretch| is_given_up(schedule, stretch))
}

/// Reports whether a stretch had work that was excused. A run after `:failed` has none while there is no failure.
fn is_given_up(schedule: &Schedule, stretch: &Stretch) -> bool {
    let runs_after_failure = schedule.definition.links().iter().any(|link| link.when == When::Failed);
    let is_needless = runs_after_failure && stretch.kind == PeriodKind::Cancelled;
    stretch.kind.is_excused() && stretch.kind != PeriodKind::Before && !is_needless
}

/// The newest run of a schedule with `done_within`, if it was skipped in the last day because upstream work is excused.
///
/// `extract` is paused at 01:00, so `publish` is skipped at 02:00. No run is left that could be late at 06:00.
pub(super) fn skipped(state: &State, schedule: &Schedule, now: UnixMillis) -> Option<NamedRun> {
    let liveness = &schedule.definition.liveness;
    if liveness.done_within.is_none() || liveness.disabled {
        return None;
    }
    let newest = schedule.coverage()?.stretches.last()?;
    if newest.kind != PeriodKind::Upstream
        || newest.end < schedule.handed_until
        || !last_day(now).has(newest.end)
    {
        return None;
    }
    Some(named_run(schedule, state.run_at(schedule.id, newest.end, Series::Timing)?))
}
