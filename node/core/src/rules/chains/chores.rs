//! Queues chores and works them off. The invariants are those of [`crate::chores`].

use arcstr::ArcStr;

use crate::data::chores::{Chore, Chores, Duty};
use crate::data::command::{Action, Changes, FireTally, Outcome, Rejection};
use crate::data::feature::Feature;
use crate::data::ids::ScheduleId;
use crate::data::schedule::Schedule;
use crate::rules::firing::APART_MAX;
use crate::rules::{State, Step};

/// Number of commands of callers that share one batch: as many as a log entry may have.
const COMMANDS_PER_BATCH: usize = 32;

/// Number of schedules that can be read or queued in the time that one row takes.
pub(crate) const READS_PER_ROW: usize = 8;

impl Step<'_> {
    /// Lets this command work on the chores of all namespaces, at its end.
    pub(crate) fn do_chores(&mut self, batch: u32) -> Result<Outcome, Rejection> {
        if batch == 0 {
            return Err(Rejection::Malformed { why: "chores need feature level 8 and a batch" });
        }
        self.state.totals_mut().chores.batch = batch;
        self.take_all_chores();
        Ok(Outcome::Fired(FireTally::default()))
    }

    pub(crate) fn take_all_chores(&mut self) {
        self.tended.extend(self.state.chores().queues().map(|(namespace, _)| namespace.clone()));
    }

    /// Notes a chore, which is queued at the end of the command.
    pub(crate) fn cause(&mut self, schedule: ScheduleId, duty: Duty) {
        self.caused.insert(Chore { schedule, duty });
    }

    /// Judges the runs that wait for what this command has changed, as far as its batch goes (AFTER-2).
    pub(crate) fn follow_chains(&mut self, tally: &mut FireTally) {
        if !self.state.has(Feature::Chores) {
            return self.follow_chains_at_once();
        }
        if self.state.chains.dependents.is_empty() && self.caused.is_empty() && self.tended.is_empty() {
            return;
        }
        let mut heard = Changes::default();
        self.enqueue_caused(&mut heard);
        let mut namespaces = self.tended.clone();
        namespaces.retain(|namespace| self.state.chores().count_in(namespace) > 0);
        // CHORE-2.
        let part = self.budget.div_ceil(namespaces.len().max(1));
        for namespace in &namespaces {
            self.budget = part;
            while self.budget > 0 && self.state.chores().count_in(namespace) > 0 {
                self.work_off(namespace, tally);
                self.enqueue_caused(&mut heard);
            }
        }
        (self.changes.runs, self.changes.schedules) = (heard.runs, heard.schedules);
    }

    /// Queues the chores that follow from the changes so far, and moves those changes to `heard`.
    fn enqueue_caused(&mut self, heard: &mut Changes) {
        for run in std::mem::take(&mut self.changes.runs) {
            if let Some(run) = self.state.runs.get(&run) {
                self.wake_dependents(run.schedule);
            }
            heard.runs.push(run);
        }
        for (id, change) in std::mem::take(&mut self.changes.schedules) {
            if self.state.is_named(id)
                && self.state.slots[&id].schedule.definition.timing_upstream().is_none()
            {
                self.cause(id, Duty::WakeAll);
            } else {
                self.wake_dependents(id);
            }
            heard.schedules.push((id, change));
        }
        std::mem::take(&mut self.caused).into_iter().for_each(|chore| self.enqueue(chore));
    }

    pub(super) fn enqueue(&mut self, chore: Chore) {
        let Some(schedule) = self.state.schedule(chore.schedule) else { return };
        let namespace = schedule.key.namespace.clone();
        if self.state.chores().count_in(&namespace) == 0 {
            self.tended.insert(namespace.clone());
        }
        self.state.totals_mut().chores.push(&namespace, chore);
    }

    /// Does the chores of a namespace until none is left or the budget is spent (CHORE-1).
    pub(super) fn work_off(&mut self, namespace: &ArcStr, tally: &mut FireTally) {
        while self.budget > 0
            && let Some(chore) = self.state.totals_mut().chores.pop(namespace)
        {
            let further = self.carry_out(chore, tally);
            self.spend(1 + further.len() / READS_PER_ROW);
            let chores = &mut self.state.totals_mut().chores;
            if let Duty::Fire { head, .. } = chore.duty {
                further.into_iter().for_each(|chore| chores.push_front(namespace, chore));
                if chores.end_fire(head) {
                    // Runs may wait for the row of a downstream schedule that took none.
                    self.cause(head, Duty::WakeAll);
                }
            } else if matches!(
                chore.duty,
                Duty::Done(_) | Duty::Owe(_) | Duty::DoneLate(_) | Duty::MarkStale(_)
            ) {
                // Finish one window before the next, or the queue would hold each window for each item.
                further.into_iter().for_each(|chore| chores.push_front(namespace, chore));
            } else {
                further.into_iter().for_each(|chore| chores.push(namespace, chore));
            }
        }
    }

    pub(crate) fn spend(&mut self, rows: usize) {
        self.budget = self.budget.saturating_sub(rows);
    }

    /// Does one chore. Gives the chores that continue it.
    fn carry_out(&mut self, Chore { schedule: id, duty }: Chore, tally: &mut FireTally) -> Vec<Chore> {
        if self.state.schedule(id).is_none_or(Schedule::is_deleted) {
            return Vec::new();
        }
        let to = |duty| move |schedule| Chore { schedule, duty };
        match duty {
            Duty::Fire { head, .. } if id == head => self.state.timed_downstream(id).map(to(duty)).collect(),
            Duty::Fire { window, .. } => {
                let has_row = self.fire_downstream(id, window, tally);
                if has_row { self.state.fired_after(id).map(to(duty)).collect() } else { Vec::new() }
            }
            Duty::Judge(from) => {
                self.judge_from(id, from);
                self.reconcile_judged(id, self.now);
                self.chained_items(id).map(to(Duty::JUDGE)).collect()
            }
            Duty::Wake => self.state.dependent_ids(id).map(to(Duty::JUDGE)).collect(),
            Duty::WakeAll => {
                let named = self.state.timed_downstream(id).filter(|it| self.state.is_named(*it));
                self.state.dependent_ids(id).map(to(Duty::JUDGE)).chain(named.map(to(duty))).collect()
            }
            Duty::Done(window) => {
                self.state.needing_work_of(id).map(|it| it.id).map(to(Duty::Owe(window))).collect()
            }
            Duty::DoneLate(work) => self.state.chores_after(id, work),
            Duty::MarkStale(work) => {
                let rest =
                    self.mark_stale(id, work).map(|rest| Chore { schedule: id, duty: Duty::MarkStale(rest) });
                self.chained_items(id).map(to(duty)).chain(rest).collect()
            }
            Duty::Owe(window) => {
                self.owe(id, &[window]);
                self.spend(self.state.item_count_of(&self.state.slots[&id].schedule) / READS_PER_ROW);
                let has_coverage = |item: &ScheduleId| self.state.slots[item].schedule.coverage().is_some();
                self.chained_items(id).filter(has_coverage).map(to(duty)).collect()
            }
        }
    }

    /// The items of a schedule that names others.
    fn chained_items(&self, id: ScheduleId) -> impl Iterator<Item = ScheduleId> {
        let schedule = &self.state.slots[&id].schedule;
        schedule.definition.chain.iter().flat_map(|_| self.state.items_under(schedule)).map(|item| item.id)
    }

    /// Has the dependents of a schedule judged, after a change that watchers do not hear of.
    pub(crate) fn wake_dependents(&mut self, id: ScheduleId) {
        let id = self.state.declared(id);
        if self.state.is_named(id) {
            self.cause(id, Duty::Wake);
        }
    }
}

impl State {
    /// The work that chains have left.
    #[inline]
    pub fn chores(&self) -> &Chores {
        &self.totals.chores
    }

    /// Reports whether the next instant of a schedule has to wait for chores: schedules that it times lack the former one,
    /// or its own rows have piled up without a judgement.
    #[inline]
    pub fn awaits_chores(&self, schedule: &Schedule) -> bool {
        if self.chores().count_in(&schedule.key.namespace) == 0 {
            return false;
        }
        let waiting_max = schedule.definition.policies.overlap.waiting_max() + APART_MAX;
        let is_piling = || self.slots[&schedule.id].lanes().waiting.len() > waiting_max;
        self.is_firing(schedule.id) || (schedule.definition.chain.is_some() && is_piling())
    }

    /// Reports whether the last instant of a schedule still lacks rows in the schedules that it times (CHORE-3).
    pub(crate) fn is_firing(&self, head: ScheduleId) -> bool {
        self.chores().firing_at(head).is_some()
    }

    /// Refuses to change the links or items of a schedule that chores may still bring owed time to (CHORE-4).
    ///
    /// A resume of `extract` at 08:00 makes up for 02:00, so `load` owes that time. If an edit took its link away before
    /// the chore arrives, the period would stay excused.
    pub(crate) fn check_owed_time_arrived(&self, id: ScheduleId) -> Result<(), Rejection> {
        let Schedule { key, definition, .. } = &self.slots[&id].schedule;
        if definition.chain.is_some() && self.chores().passes_owed_time_in(&key.namespace) {
            return Err(Rejection::NotCaughtUp { key: key.clone() });
        }
        Ok(())
    }

    /// Number of rows of chains that a command may make or judge.
    pub(crate) fn batch_of(&self, action: &Action) -> usize {
        let batch = self.chores().batch as usize;
        match action {
            Action::DoChores { batch } => *batch as usize,

            Action::Fire(_) | Action::Begin(_) | Action::Complete(_) => batch,
            _may_share_an_entry => batch.div_ceil(COMMANDS_PER_BATCH),
        }
    }

    /// The items of a schedule, and those that its guard reads.
    pub(crate) fn reach_of(&self, schedule: &Schedule) -> usize {
        let named = self.named_by(schedule).map(|(other, _)| other);
        named.chain([schedule]).map(|it| self.item_count_of(it)).sum()
    }
}
