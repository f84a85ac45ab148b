//! Looks up the period of an explained run or instant in the coverage.

use belfry_core::coverage::{PeriodKind, Window};
use belfry_core::run::{Ending, Trigger};
use belfry_core::{Run, RunId, Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;

use crate::periods;

/// For a run that ended without success, finds the run that has done its window since, or is open for it now.
pub fn covering<'a>(state: &'a State, run: &Run) -> Option<&'a Run> {
    run.state.ending().filter(|ending| *ending != Ending::Succeeded)?;
    match state.state_of_window(run)? {
        PeriodKind::Done => state.done_by(run),
        PeriodKind::Open => state.held_by(run),
        _not_done => None,
    }
}

/// The period of a run, or the one around an instant without a row. An owed period names the run that left it owed. Possibly done
/// time has no single periods, so its whole stretch is returned.
pub fn period(state: &State, schedule: &Schedule, at: UnixMillis, run: Option<&Run>) -> Option<pb::Period> {
    let window_start_at = Window::of_range(at, at.next()).start;
    let moment = Run { window_start_at, ..Run::due(RunId::default(), schedule, at, Trigger::Timer, at) };
    let subject = run.unwrap_or(&moment);
    let coverage = state.periods_shown(schedule.id);
    let owed = coverage.spans(subject.window()).filter(|span| span.kind.is_failed_or_missed()).last();
    if let Some((window, kind)) = owed.and_then(|span| coverage.period_at(span.end)) {
        return Some(periods::with_run(
            periods::period(window, kind),
            state,
            state.left_owed_by(schedule.id, window.end),
        ));
    }
    let found = periods::of_run(state, subject)?;
    let whole =
        coverage.spans(Window::ALL).find(|span| span.kind.is_possibly_done() && span.window().has(at));
    Some(match whole {
        Some(whole) if found.state() == pb::period::State::Blurred => periods::stretch(&whole),
        _ if run.is_some() => found,
        _ => pb::Period { start_time: None, ..found },
    })
}
