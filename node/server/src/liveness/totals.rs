//! Sums over all schedules and values of selected ones, for metrics. The sweep takes them on its way, so that a scrape
//! costs the same with a million schedules.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use belfry_core::liveness::overdue_at;
use belfry_core::{Run, ScheduleId, State, UnixMillis};

use crate::metrics::{Selected, bounded};

/// The sums of the last whole round. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Totals(Arc<Mutex<Round>>);

impl Totals {
    /// The sums of the last whole round.
    pub fn read(&self) -> Round {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn set(&self, round: Round) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = round;
    }
}

/// Sums over the schedules that a round has seen.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Round {
    /// Schedules with an instant to come.
    pub active: u64,
    /// Schedules that are paused.
    pub paused: u64,
    /// Schedules without an instant to come.
    pub idle: u64,
    /// By pool, the time since which its oldest run has waited though it may begin.
    pub waiting_since: BTreeMap<String, UnixMillis>,
    /// The schedules that have metrics of their own. Scrapes share them.
    pub selected: Arc<Selected>,
}

impl Round {
    pub(super) fn new(config: &crate::config::Metrics) -> Self {
        Self { selected: Arc::new(Selected::new(config)), ..Self::default() }
    }

    /// Adds the schedules from `from` on and before `next`.
    pub(super) fn add(&mut self, state: &State, from: ScheduleId, next: Option<ScheduleId>, now: UnixMillis) {
        let mut selected = Arc::unwrap_or_clone(std::mem::take(&mut self.selected));
        for id in state.schedule_ids_from(from).take_while(|id| next.is_none_or(|next| *id < next)) {
            let Some(schedule) = state.schedule(id).filter(|schedule| !schedule.is_deleted()) else {
                continue;
            };
            let count = match (&schedule.pause, state.next_instant(schedule)) {
                (Some(pause), _) if pause.holds(now) => &mut self.paused,
                (_, Some(_)) => &mut self.active,
                (_, None) => &mut self.idle,
            };
            *count += 1;
            selected.add(state, schedule, now);
            // Most schedules have no run that waits, and need no look at their rows.
            if state.active_counts(id).0 == 0 {
                continue;
            }
            for run in state.active_runs(id).filter(|run| state.waits_for_executor(run)) {
                let since = waiting_since(state, run);
                if since <= now {
                    self.note(&schedule.definition_of(run.generation).pool, since);
                }
            }
        }
        self.selected = Arc::new(selected);
    }

    fn note(&mut self, pool: &str, since: UnixMillis) {
        let pool = bounded(&self.waiting_since, pool);
        let first = self.waiting_since.entry(pool.to_owned()).or_insert(since);
        *first = since.min(*first);
    }
}

/// The time since which a run may begin: the first instant that it stands for, or the end of its back-off.
fn waiting_since(state: &State, run: &Run) -> UnixMillis {
    let wanted_at = overdue_at(state, run, Duration::ZERO).unwrap_or(run.expected_at());
    wanted_at.max(run.not_before())
}

#[cfg(test)]
mod tests {
    use belfry_core::command::{Action, Command, Fire, FireGroup};
    use belfry_core::{Generation, LogPosition, ScheduleKey};

    use super::*;
    use crate::codec::testing::{definition, every};

    fn apply(state: &mut State, index: u64, now: UnixMillis, action: Action) {
        let command = Command { now, request: None, note: None, action };
        state.apply(LogPosition { term: 1, index }, command).outcome.expect("nothing is in its way");
    }

    #[test]
    fn a_run_waits_since_the_first_instant_that_it_stands_for() {
        let minute = |count: i64| UnixMillis(count * 60_000);
        let mut state = State::default();
        for name in ["busy", "asleep"] {
            let action = Action::CreateSchedule {
                key: ScheduleKey::new("n", name),
                uid: name.into(),
                definition: definition(vec![every(60)]),
                previous: None,
                next_fire_at: Some(minute(1)),
                calendars: Default::default(),
                pause: None,
            };
            apply(&mut state, 1, minute(0), action);
        }
        let busy = state.schedule_ids_from(ScheduleId(0)).next().expect("it exists");
        for count in 1..=3 {
            let fires = vec![Fire::new(busy, Generation(1), Some(minute(count + 1)))];
            let group = FireGroup { nominal_at: minute(count), fires };
            apply(&mut state, 1, minute(count), Action::Fire(vec![group]));
        }
        let mut round = Round::default();
        round.add(&state, ScheduleId(0), None, minute(3));
        let waiting_since = BTreeMap::from([("default".to_owned(), minute(1))]);
        assert_eq!(round, Round { active: 2, waiting_since, ..Round::default() });
        let mut part = Round::default();
        part.add(&state, ScheduleId(0), Some(busy), minute(3));
        assert_eq!(part, Round::default(), "another slice has it");
    }
}
