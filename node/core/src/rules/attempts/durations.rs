//! The usual duration of the runs of a schedule. No decision of the state machine depends on it.
//!
//! Retention keeps too few rows of a monthly schedule, so the durations are stored beside the coverage. Only schedules
//! whose end is watched, and those that others run after, have them.

use std::time::Duration;

use crate::data::ids::{RunId, UnixMillis};
use crate::data::run::{Ending, Run, RunState, Series};
use crate::data::schedule::Schedule;
use crate::rules::{State, Step};

/// Number of successes below which there is no usual duration.
const KNOWN_MIN: usize = 5;

/// Number of successes that count. A lasting change shows after five of them, and four outliers change nothing.
const KEPT_MAX: usize = 9;

/// Number of rows in which the first durations are looked for.
const LOOKED_AT_MAX: usize = 64;

impl Step<'_> {
    /// Keeps the duration of a run that has just succeeded.
    pub(super) fn note_duration(&mut self, run: RunId) {
        let id = self.state.runs[&run].schedule;
        let schedule = &self.state.slots[&id].schedule;
        let stored = &schedule.rare().took_ms;
        let took_ms = match (self.state.is_timed(schedule), stored.is_empty()) {
            (false, true) => return,
            (false, false) => Vec::new(),
            (true, true) => self.state.took_in_rows(schedule),
            (true, false) => {
                let all: Vec<_> = stored.iter().copied().chain(took_ms(&self.state.runs[&run])).collect();
                all[all.len().saturating_sub(KEPT_MAX)..].to_vec()
            }
        };
        // The caller has marked the block of the schedule.
        self.state.slot_mut(id).schedule.change_rare(|rare| rare.took_ms = took_ms);
    }
}

impl State {
    /// The median of the durations of the last successes. `None` if there are too few.
    pub fn usual_duration(&self, schedule: &Schedule) -> Option<Duration> {
        let stored = &schedule.rare().took_ms;
        let mut all = if stored.is_empty() { self.took_in_rows(schedule) } else { stored.clone() };
        all.sort_unstable();
        (all.len() >= KNOWN_MIN).then(|| Duration::from_millis(all[all.len() / 2].into()))
    }

    /// Reports whether an expected end may depend on the durations of a schedule.
    fn is_timed(&self, schedule: &Schedule) -> bool {
        let is_named = |schedule: &Schedule| self.dependents(schedule.id).next().is_some();
        let group =
            || if schedule.item().is_some() { self.schedule_named(&schedule.key.declared()) } else { None };
        schedule.definition.liveness.done_within.is_some()
            || self.link_count() > 0 && (is_named(schedule) || group().is_some_and(is_named))
    }

    /// The durations that the ledger has, oldest first. So a limit that is set later needs no five new runs.
    fn took_in_rows(&self, schedule: &Schedule) -> Vec<u32> {
        let rows = self.rows_before(schedule.id, (UnixMillis(i64::MAX), Series::LAST)).take(LOOKED_AT_MAX);
        let mut all: Vec<_> = rows.filter_map(took_ms).take(KEPT_MAX).collect();
        all.reverse();
        all
    }
}

/// The duration of the last attempt of a run that did the work of a period. A verdict says nothing of it.
fn took_ms(run: &Run) -> Option<u32> {
    let RunState::Ended { ending: Ending::Succeeded, at, lease: Some(lease) } = &run.state else {
        return None;
    };
    let counts = run.rare.resolution.is_none() && !run.window().is_empty();
    if counts { u32::try_from(at.since(lease.begun_at).as_millis()).ok() } else { None }
}
