//! Forecasts: their comparison with those of the whole state, and their text.

use std::fmt::Write as _;

use belfry_core::backfill::{Backfill, LastInstants};
use belfry_core::consequences::{Consequences, Excerpt, Timetable};
use belfry_core::{Action, Rejection, Run, State, UnixMillis};

/// The timetable of schedules that all have one interval and no freeze.
pub(crate) struct Every {
    pub(crate) millis: i64,
}

impl Timetable for Every {
    fn advance(&self, _state: &State, backfill: &Backfill) -> Option<Action> {
        let previous = UnixMillis(backfill.cursor.0.div_euclid(self.millis) * self.millis);
        let next = UnixMillis(previous.0 + self.millis);
        let (instants, last) = if next < backfill.until_at {
            (vec![next], LastInstants::No)
        } else {
            (Vec::new(), LastInstants::Yes)
        };
        Some(Action::AdvanceBackfill { backfill: backfill.id, previous: Some(previous), instants, last })
    }

    fn is_frozen(&self, _state: &State, _run: &Run, _now: UnixMillis) -> bool {
        false
    }
}

/// Checks FORECAST-1 for one action.
pub(crate) fn check(state: &State, now: UnixMillis, action: &Action, timetable: &Every) {
    // No question sees a level that is only replayed.
    if state.feature_level() < belfry_core::OLDEST_FEATURE_LEVEL {
        return;
    }
    // A chore may make the row of a drawn handle. Callers can name only rows that exist.
    if let Action::CancelRun { run, .. } | Action::ResolveRun { run, .. } | Action::RepeatRun { run, .. } =
        action
        && state.run(*run).is_none()
    {
        return;
    }
    let actions = std::slice::from_ref(action);
    let excerpt = state.excerpt(now, actions);
    if excerpt.is_incomplete() {
        return;
    }
    let forecast = |excerpt: Excerpt| excerpt.forecast(now, actions, timetable).map(|it| it.consequences);
    let whole = forecast(Excerpt::whole(state));
    // An excerpt does not have all schedules of a namespace, so it cannot count them.
    if matches!(&whole, Err(Rejection::TooManySchedules { .. }))
        || matches!(&whole, Err(Rejection::Items { why, .. }) if why.contains("schedules_max"))
    {
        return;
    }
    assert_eq!(forecast(excerpt), whole, "FORECAST-1: {action:?} at {now:?}");
    if state.meets_no_work(action) {
        assert_eq!(whole.unwrap_or_default(), Consequences::default(), "FORECAST-1: {action:?} at {now:?}");
    }
}

pub(crate) fn render(state: &State, now: UnixMillis, action: Action, timetable: &Every) -> String {
    let actions = [action];
    let consequences = match state.excerpt(now, &actions).forecast(now, &actions, timetable) {
        Ok(forecast) => forecast.consequences,
        Err(rejection) => return format!("  rejected: {rejection}\n"),
    };
    let mut out = String::new();
    for ((fate, key), work) in &consequences.work {
        let [first, last] = [work.first_at, work.last_at].map(|at| at.0 / 1000);
        writeln!(out, "  {fate:?} {} {first}..{last} count={}", key.name, work.count).unwrap();
    }
    if consequences.is_incomplete {
        out.push_str("  incomplete\n");
    }
    if consequences.needs_confirmation() {
        out.push_str("  asks\n");
    }
    out
}
