//! Chains at feature level 7, where a command does all the work that it causes.

use std::collections::BTreeSet;

use crate::data::chain::{Obstacle, When};
use crate::data::chores::{Chore, Duty};
use crate::data::command::FireTally;
use crate::data::coverage::Window;
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::run::{Ending, Reason, Run, Series};
use crate::data::schedule::Schedule;
use crate::rules::chains::NEAR_MAX;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Makes the rows of the followers of a schedule that has fired, and of theirs (AFTER-3).
    pub(crate) fn fire_followers_at_once(
        &mut self,
        leader: ScheduleId,
        window: Window,
        tally: &mut FireTally,
    ) {
        let mut next: Vec<_> = self.state.followers(leader).collect();
        self.firing_at = Some(window.end);
        while let Some(id) = next.pop() {
            if self.fire_follower(id, window, tally) {
                next.extend(self.state.fired_after(id));
            }
        }
        self.firing_at = None;
    }

    /// Judges the runs that wait for what this command has changed, until nothing changes any more (AFTER-2).
    pub(crate) fn follow_chains_at_once(&mut self) {
        let (mut runs, mut schedules) = (Vec::new(), Vec::new());
        loop {
            let (state, mut named, mut woken) = (&*self.state, BTreeSet::new(), BTreeSet::new());
            for Chore { schedule, duty } in std::mem::take(&mut self.caused) {
                if duty == Duty::Wake {
                    named.insert(schedule);
                } else {
                    woken.insert(schedule);
                }
            }
            let of_runs = self.changes.runs.iter().filter_map(|id| state.runs.get(id));
            named.extend(of_runs.map(|run| state.declared(run.schedule)));
            let changed: BTreeSet<_> =
                self.changes.schedules.iter().map(|(id, _)| state.declared(*id)).collect();
            for id in changed {
                // The next instant of a leader is that of its followers.
                named.extend(state.downstream(id).into_iter().chain([id]));
            }
            woken.extend(named.into_iter().flat_map(|id| state.dependent_ids(id)));
            runs.append(&mut self.changes.runs);
            schedules.append(&mut self.changes.schedules);
            if woken.is_empty() {
                break;
            }
            for id in woken {
                if let Some(schedule) = self.state.schedule(id) {
                    let waiting =
                        schedule.definition.chain.iter().flat_map(|_| self.state.items_under(schedule));
                    let items: Vec<_> = waiting.map(|item| item.id).collect();
                    items.into_iter().chain([id]).for_each(|id| self.reconcile(id));
                }
            }
        }
        (self.changes.runs, self.changes.schedules) = (runs, schedules);
    }

    /// Makes debts of the periods that were skipped because a schedule was excused for these windows.
    pub(crate) fn owe_at_once(&mut self, id: ScheduleId, made_up: &[Window]) {
        let dependents = self.state.needing_work_of(id).flat_map(|it| self.state.with_items(it));
        for dependent in dependents.map(|it| it.id).collect::<Vec<_>>() {
            self.owe(dependent, made_up);
        }
    }
}

impl State {
    /// The obstacle of an extra run at one schedule upstream, or the reason to skip it. Repeats do not count.
    pub(crate) fn obstacle_of_trigger(
        &self,
        (upstream, when): (ScheduleId, When),
        at: UnixMillis,
    ) -> Result<Option<Obstacle>, Reason> {
        let awaited = self.run_at(upstream, at, Series::Manual).ok_or(Reason::AfterExcused)?;
        match (awaited.state.ending(), when) {
            (None, _) => Ok(Some(Obstacle::Open(awaited.id))),
            (Some(Ending::Unknown(_)), _) => Ok(Some(Obstacle::Unknown)),
            (Some(Ending::Succeeded), When::Succeeded | When::Ended)
            | (Some(Ending::Failed(_) | Ending::TimedOut), When::Failed | When::Ended) => Ok(None),
            (Some(_), When::Failed) => Err(Reason::NotNeeded),
            (Some(_), When::Succeeded | When::Ended) => Err(Reason::AfterExcused),
        }
    }

    /// The time at which a run was released, from the rows of the schedules that it waited for.
    pub(crate) fn released_by_rows(
        &self,
        schedule: &Schedule,
        run: &Run,
        wanted_at: UnixMillis,
    ) -> UnixMillis {
        let named = self.named_by(schedule);
        let all =
            named.flat_map(|(named, when)| self.with_items(named).map(move |other| (named.id, other, when)));
        let ends = all.filter_map(|(named, other, when)| {
            let from = schedule.awaited(run.id, named).unwrap_or(run.nominal_at).min(wanted_at);
            let releases = |row: &&Run| match row.state.ending() {
                Some(Ending::Succeeded) => true,
                Some(Ending::Merged { .. }) | None => false,
                Some(_) => when != When::Succeeded,
            };
            self.rows_from(other.id, from).take(NEAR_MAX).find(releases)?.state.ended_at()
        });
        ends.fold(wanted_at, UnixMillis::max)
    }
}
