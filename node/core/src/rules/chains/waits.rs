//! The waits of a run for other schedules, as readers see them.

use std::collections::BTreeSet;

use crate::data::chain::{Obstacle, Wait};
use crate::data::definition::Owes;
use crate::data::feature::Feature;
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::run::{Reason, Run};
use crate::rules::State;
use crate::rules::chains::guard::NEAR_MAX;

impl State {
    /// Reports whether a run waits for other schedules, and needs no alert of its own for that.
    pub fn is_waiting_well(&self, run: &Run) -> bool {
        let waits = self.waits_of(run);
        !waits.is_empty() && waits.iter().all(|wait| self.is_explained(wait))
    }

    /// Reports whether a wait ends by itself, or the awaited schedule raises an alert for it.
    pub fn is_explained(&self, wait: &Wait) -> bool {
        let other = &self.slots[&wait.schedule].schedule;
        let is_paused = other.pause.as_ref().is_some_and(|pause| !pause.is_automatic());
        match wait.obstacle {
            Obstacle::NoRow | Obstacle::Backfill | Obstacle::Unknown => true,
            Obstacle::Open(run) => !is_paused || self.is_running(run) || self.ready().contains(&run),
            Obstacle::Owed { presses, .. } => {
                let liveness = &other.definition.liveness;
                presses && !liveness.disabled && (!is_paused || liveness.owes == Owes::Each)
            }
        }
    }

    /// The time from which a run could begin that was wanted at `wanted_at`: the end of the runs that it waited for.
    pub fn released_at(&self, run: &Run, wanted_at: UnixMillis) -> UnixMillis {
        if !self.has(Feature::Chores) {
            return self.released_by_rows(run, wanted_at);
        }
        if run.state.reason() != Some(Reason::After) || !self.waits_of(run).is_empty() {
            return wanted_at;
        }
        let schedule = &self.slots[&run.schedule].schedule;

        schedule.released_since(run.id).map_or(wanted_at, |since| since.max(wanted_at))
    }

    /// The schedules with a run that waits for a schedule, directly or not. The search stops when no step is left.
    pub fn held_up_by(&self, id: ScheduleId, steps_left: &mut usize) -> BTreeSet<ScheduleId> {
        self.reach(self.declared(id), |named, dependent| {
            let mut step = || steps_left.checked_sub(1).map(|left| *steps_left = left).is_some();
            let runs = self.with_items(dependent).flat_map(|it| self.active_runs(it.id));
            step()
                && runs
                    .take(NEAR_MAX)
                    .take_while(|_| step())
                    .any(|run| self.waits_of(run).iter().any(|wait| self.declared(wait.schedule) == named))
        })
    }
}
