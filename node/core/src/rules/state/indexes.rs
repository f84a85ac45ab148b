//! Indexes that follow from records.
//!
//! The rules call these functions with every change of a record, and [`State::restore`] calls them once for
//! each record that it reads. So an index of a node that restarted equals that of one that did not (APPLY-1).

use std::collections::btree_map::Entry;

use crate::data::answer::{Answer, Subject};
use crate::data::backfill::BackfillState;
use crate::data::coverage::Coverage;
use crate::data::definition::Definition;
use crate::data::ids::{BackfillId, Generation, Revision, RunId, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::object::ObjectName;
use crate::data::run::{Lease, Run, Trigger};
use crate::data::tables::identity_of;
use crate::rules::State;
use crate::rules::state::usage::{Sign, account_of};

impl State {
    /// Adds a row that has no place in a lane yet.
    pub(super) fn insert_run(&mut self, run: Run) {
        let is_new = self.by_identity.insert(run.schedule, identity_of(&run), run.id);
        assert!(is_new, "RUN-1: schedule {} has two rows at {:?}", run.schedule, run.nominal_at);
        let slot = self.slots.get_mut(&run.schedule).expect("every row has its schedule");
        slot.rows += 1;
        self.rows_by_namespace.add(&slot.schedule.key.namespace, 1);
        self.usage.row(Sign::Plus, &run, &self.slots);
        self.census.add(&run.state);
        if run.state.is_unknown() {
            self.unknown.insert(run.id);
            self.unknown_of.insert((run.schedule, run.id));
        }
        self.runs.insert(run.id, run);
    }

    /// Puts a run that is not over into its lane.
    pub(crate) fn enter_lane(&mut self, id: RunId) {
        let run = &self.runs[&id];
        self.slots.get_mut(&run.schedule).expect("every row has its schedule").enter(run);
    }

    /// Takes a run out of every lane.
    pub(crate) fn leave_lane(&mut self, id: RunId) {
        if self.slot_mut(self.runs[&id].schedule).leave(id) {
            self.ready.remove(&id);
        }
    }

    // ---- accounts

    /// Counts the stretches of an account, and notes whether it has a debt.
    pub(crate) fn watch_coverage(&mut self, id: ScheduleId) {
        let schedule = &self.slots[&id].schedule;
        let coverage = schedule.coverage();
        let stretches = coverage.map_or(0, |coverage| coverage.stretches.len());
        self.stretch_count += stretches;
        self.stretches_by_namespace.add(&schedule.key.namespace, stretches as u64);
        if coverage.is_some_and(Coverage::has_debt) {
            self.owing.insert(id);
        } else {
            self.owing.remove(&id);
        }
        if schedule.stale_windows().is_empty() || schedule.is_deleted() {
            self.with_stale_runs.remove(&id);
        } else {
            self.with_stale_runs.insert(id);
        }
    }

    // ---- start deadlines

    pub(crate) fn watch_deadline(&mut self, id: RunId) {
        if let Some(at) = self.start_deadline(id) {
            self.deadlines.insert((at, id));
        }
    }

    pub(crate) fn unwatch_deadline(&mut self, id: RunId) {
        if let Some(at) = self.start_deadline(id) {
            self.deadlines.remove(&(at, id));
        }
    }

    /// The latest instant at which a run may begin.
    pub(crate) fn start_deadline(&self, id: RunId) -> Option<UnixMillis> {
        let run = self.runs.get(&id)?;
        start_deadline_of(run, self.schedule(run.schedule)?.definition_of(run.generation))
    }

    // ---- leases

    /// Counts a run that holds a lease in its pool and its namespace, and watches the lease.
    pub(crate) fn watch_lease(
        &mut self,
        id: RunId,
        lease: &Lease,
        schedule: ScheduleId,
        generation: Generation,
    ) {
        let schedule = &self.slots[&schedule].schedule;
        let definition = schedule.definition_of(generation);
        self.leases.insert(id, lease, &definition.policies);
        self.running_by_pool.add(&definition.pool, 1);
        self.running_by_namespace.add(&schedule.key.namespace, 1);
        if definition.each.is_some() {
            self.running_by_group.add(&schedule.key.declared().to_string(), 1);
        }
        if schedule.definition.chain.is_some() {
            self.index_undoing(Sign::Plus, schedule.id, id);
        }
    }

    /// Takes back [`State::watch_lease`].
    pub(crate) fn unwatch_lease(
        &mut self,
        id: RunId,
        lease: &Lease,
        schedule: ScheduleId,
        generation: Generation,
    ) {
        let schedule = &self.slots[&schedule].schedule;
        let definition = schedule.definition_of(generation);
        self.leases.remove(id, lease, &definition.policies);
        self.running_by_pool.take_away(&definition.pool, 1);
        self.running_by_namespace.take_away(&schedule.key.namespace, 1);
        if definition.each.is_some() {
            self.running_by_group.take_away(&schedule.key.declared().to_string(), 1);
        }
        if schedule.definition.chain.is_some() {
            self.index_undoing(Sign::Minus, schedule.id, id);
        }
    }

    // ---- answers

    pub(crate) fn count_answer(&mut self, answer: &Answer) {
        if let Some(account) = account_of(&answer.id) {
            self.answers_by_account.add(account, 1);
        }
        let subject = answer.subject;
        match subject {
            Subject::Schedule(id) => self.slot_mut(id).answers += 1,
            Subject::Run(_) | Subject::Object(_) => *self.answered.entry(subject).or_default() += 1,
        }
    }

    pub(crate) fn uncount_answer(&mut self, answer: &Answer) {
        if let Some(account) = account_of(&answer.id) {
            self.answers_by_account.take_away(account, 1);
        }
        let subject = answer.subject;
        match subject {
            Subject::Schedule(id) => self.slot_mut(id).answers -= 1,
            Subject::Run(_) | Subject::Object(_) => {
                let left = self.answered.get_mut(&subject).expect("every answer is counted");
                *left -= 1;
                if *left == 0 {
                    self.answered.remove(&subject);
                }
            }
        }
    }

    // ---- calendars

    /// Notes the calendars of a schedule, and whether its next instant was computed with them as they are.
    pub(crate) fn watch_calendars(&mut self, id: ScheduleId) {
        let schedule = &self.slots[&id].schedule;
        for key in calendar_keys(&schedule.key, &schedule.definition) {
            self.calendar_users.entry(key).or_default().insert(id);
        }
        if self.calendars_revision(id) == self.slots[&id].schedule.timed_with {
            self.outdated.remove(&id);
        } else {
            self.outdated.insert(id);
        }
    }

    /// Takes back [`State::watch_calendars`].
    pub(crate) fn unwatch_calendars(&mut self, id: ScheduleId) {
        let schedule = &self.slots[&id].schedule;
        for key in calendar_keys(&schedule.key, &schedule.definition) {
            if let Entry::Occupied(mut users) = self.calendar_users.entry(key) {
                users.get_mut().remove(&id);
                if users.get().is_empty() {
                    users.remove();
                }
            }
        }
        self.outdated.remove(&id);
    }

    /// The newest revision of the calendars that a schedule uses; 0 if it uses none.
    pub fn calendars_revision(&self, id: ScheduleId) -> Revision {
        let Some(schedule) = self.schedule(id) else { return Revision::default() };
        let keys = calendar_keys(&schedule.key, &schedule.definition);
        let objects = keys.filter_map(|key| self.object(&ObjectName::Calendar(key)));
        objects.map(|object| object.revision).max().unwrap_or_default()
    }

    // ---- backfills

    /// Notes whether a backfill wants its next instant: it does while it is running and none of its rows
    /// waits or runs.
    pub(crate) fn ask_for_more(&mut self, id: BackfillId) {
        let Some(backfill) = self.backfill(id) else { return };
        if backfill.repair.is_some() {
            // A repair needs no instants.
            let schedule = backfill.schedule;
            if !backfill.state.has_ended() {
                self.repairs.insert(schedule, id);
            } else if self.open_repair(schedule) == Some(id) {
                self.repairs.remove(&schedule);
            }
        } else if backfill.state == BackfillState::Running && !self.has_open_row(backfill.schedule, id) {
            self.advancing.insert(id);
        } else {
            self.advancing.remove(&id);
        }
    }

    /// Reports whether a row of a backfill waits or runs.
    pub(crate) fn has_open_row(&self, schedule: ScheduleId, id: BackfillId) -> bool {
        let lanes = self.slots[&schedule].lanes();
        let is_its = |run: &RunId| self.runs[run].trigger == Trigger::Backfill(id);
        lanes.backfill.iter().chain(&lanes.recovering).any(is_its)
    }
}

/// The latest instant at which a run that was made from this definition may begin.
pub(crate) fn start_deadline_of(run: &Run, definition: &Definition) -> Option<UnixMillis> {
    let deadline = definition.policies.start_deadline?;
    // A retry is no start, and a run that makes up for the past cannot be on time.
    let is_timed = match run.trigger {
        Trigger::Timer | Trigger::CatchUp | Trigger::Manual => run.attempt.0 == 0,
        Trigger::Backfill(_) | Trigger::Resume | Trigger::Repeat => false,
    };
    is_timed.then(|| run.scheduled_at.plus(deadline))
}

fn calendar_keys<'a>(
    key: &'a ScheduleKey,
    definition: &'a Definition,
) -> impl Iterator<Item = ScheduleKey> + 'a {
    let calendars = definition.timing.calendars.iter();
    calendars.map(|calendar| ScheduleKey::new(key.namespace.clone(), calendar.as_str()))
}
