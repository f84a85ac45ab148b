//! Finds the upstream schedules that the runs of a view wait for.
//!
//! - OUTSIDE-1: a view has the causes that hold up its runs, also those of schedules outside it.
//!
//! `extract` fails at 02:00, and `publish` waits for it through `load`. A report on `publish` alone then has the failure
//! of `extract`, with its steps. It leaves out a period that `extract` owes from last week, which holds up nothing.

use std::collections::{BTreeMap, BTreeSet};

use belfry_core::chain::{Obstacle, Wait};
use belfry_core::run::{Reason, RunState};
use belfry_core::{Run, Schedule, ScheduleId, State, UnixMillis};
use belfry_proto::v1::concern::Cause;

use super::facts::{Suspect, is_suspect};

/// The most runs of one schedule whose waits are followed, the oldest first.
const FOLLOWED_MAX: usize = 8;

/// A search for the upstream schedules that runs wait for. It goes step by step, so that no lock is held for long.
#[derive(Debug, Default)]
pub struct UpstreamSearch {
    next: BTreeSet<ScheduleId>,
    awaited: BTreeMap<ScheduleId, Obstacles>,
    /// The schedules whose items were added.
    groups: BTreeSet<ScheduleId>,
}

/// The reasons why runs wait for an upstream schedule, apart from work that is under way.
#[derive(Clone, Copy, Debug, Default)]
struct Obstacles {
    has_owed_work: bool,
    has_unknown_run: bool,
}

/// Reports whether a run of a schedule may be waiting for an upstream schedule.
pub fn is_held_up(state: &State, schedule: &Schedule) -> bool {
    let is_held = |run: &Run| matches!(run.state, RunState::Due { held: Some(Reason::After), .. });
    schedule.definition.chain.is_some() && state.active_runs(schedule.id).any(is_held)
}

impl UpstreamSearch {
    /// Begins at the schedules of a view.
    pub fn of(schedules: BTreeSet<ScheduleId>) -> Self {
        Self { next: schedules, ..Self::default() }
    }

    /// Reports whether all waits were followed.
    pub fn is_done(&self) -> bool {
        self.next.is_empty()
    }

    /// Follows the waits of the next schedule. Returns the number of rows and schedules that it looked at.
    pub fn step(&mut self, state: &State, now: UnixMillis) -> usize {
        let mut looked_at = 1;
        let Some(schedule) = self.next.pop_first().and_then(|id| state.schedule(id)) else {
            return looked_at;
        };
        // Released runs may wait for an executor ahead of those that are held up.
        looked_at += state.active_runs(schedule.id).count();
        let all = state.active_runs(schedule.id).map(|run| state.waits_of(run));
        for wait in all.filter(|waits| !waits.is_empty()).take(FOLLOWED_MAX).flatten() {
            looked_at += 1;
            self.add(wait.schedule, &wait);
            // A wait names one item, but the run needs them all.
            let group = state.declared(wait.schedule);
            if group == wait.schedule || !self.groups.insert(group) {
                continue;
            }
            for item in state.schedule(group).into_iter().flat_map(|group| state.items_under(group)) {
                looked_at += 1;
                if is_suspect(state, item, now) {
                    self.add(item.id, &wait);
                }
            }
        }
        looked_at
    }

    /// The upstream schedules that were found. Some may be inside the view.
    pub fn schedules(&self) -> impl ExactSizeIterator<Item = ScheduleId> {
        self.awaited.keys().copied()
    }

    /// Reports whether a run of the view waits for this schedule, directly or through others.
    pub fn has(&self, id: ScheduleId) -> bool {
        self.awaited.contains_key(&id)
    }

    /// Reports whether a run of the view waits until an UNKNOWN run of this schedule is settled.
    pub fn needs_verdict(&self, id: ScheduleId) -> bool {
        self.awaited.get(&id).is_some_and(|it| it.has_unknown_run)
    }

    /// Marks a suspect as outside the view, and drops its facts that hold up no run of the view.
    pub fn narrow(&self, mut suspect: Suspect) -> Suspect {
        let is_owed_work_awaited = self.awaited.get(&suspect.id).is_some_and(|it| it.has_owed_work);
        suspect.owed.take_if(|owed| !is_owed_work_awaited && owed.cause != Cause::Failing);
        Suspect {
            is_outside: true,
            reported: None,
            is_late: false,
            late: None,
            stale: None,
            skipped: None,
            success_missed_at: None,
            excused_or_open: Default::default(),
            ..suspect
        }
    }

    fn add(&mut self, id: ScheduleId, wait: &Wait) {
        if !self.has(id) {
            self.next.insert(id);
        }
        let obstacles = self.awaited.entry(id).or_default();
        obstacles.has_owed_work |= matches!(wait.obstacle, Obstacle::Owed { .. });
        obstacles.has_unknown_run |= wait.obstacle == Obstacle::Unknown;
    }
}
