//! Leases: they are counted while they last, and lost if their executors stay silent.

use std::collections::BTreeSet;

use crate::data::command::{LeaseLoss, Outcome};
use crate::data::coverage::WorkSign;
use crate::data::definition::UnknownOutcomePolicy;
use crate::data::ids::{Generation, RunId, ScheduleId, ScheduleKey};
use crate::data::run::{Lease, Run, RunEvent, RunState};
use crate::data::schedule::Schedule;
use crate::data::tables::{Counts, LeaseIndex};
use crate::rules::state::Sign;
use crate::rules::{State, Step};

impl Step<'_> {
    pub(crate) fn expire_leases(&mut self, losses: Vec<LeaseLoss>) -> Outcome {
        let mut lost = Vec::with_capacity(losses.len());
        for loss in losses {
            let Some(run) = self.state.runs.get(&loss.run) else { continue };
            let Some(lease) = held_lease(&run.state) else { continue };
            let (schedule, generation) = (run.schedule, run.generation);
            let event = self.loss_event(run, loss);
            if self.transition(loss.run, &event).is_err() {
                continue;
            }
            self.state.drop_outdated_report(loss.run);
            self.state.doubt_lost_attempt(loss.run);
            self.state.note_doubt(loss.run, WorkSign::Unanswered);
            self.end_lease(loss.run, &lease, schedule, generation);
            if self.state.runs[&loss.run].state.ended_at().is_some() {
                self.state.leave_lane(loss.run);
            }
            self.count_ending(loss.run);
            lost.push((loss.run, self.state.runs[&loss.run].state.ending()));
            self.reconcile(schedule);
        }
        Outcome::Lost(lost)
    }

    /// The event that the loss of a lease stands for, by the policy for unknown outcomes.
    fn loss_event(&self, run: &Run, loss: LeaseLoss) -> RunEvent {
        let policies = &self.state.slots[&run.schedule].schedule.definition_of(run.generation).policies;
        match policies.unknown_outcome {
            UnknownOutcomePolicy::Hold | UnknownOutcomePolicy::Pause => {
                RunEvent::LoseLease(loss.token, loss.reason)
            }
            UnknownOutcomePolicy::Fail => RunEvent::Fail(loss.token, loss.reason),
            UnknownOutcomePolicy::Retry if self.state.may_be_retried_elsewhere(run) => {
                RunEvent::LoseLease(loss.token, loss.reason)
            }
            UnknownOutcomePolicy::Retry => match self.next_attempt_at(self.now, run, None) {
                Some(at) => RunEvent::Retry(loss.token, at, loss.reason),
                None => RunEvent::LoseLease(loss.token, loss.reason),
            },
        }
    }

    /// Gives back the slots of a run whose lease is over.
    pub(super) fn end_lease(
        &mut self,
        id: RunId,
        lease: &Lease,
        schedule: ScheduleId,
        generation: Generation,
    ) {
        self.state.attempts.cancelling.remove(&id);
        self.note_full(schedule, generation);
        self.state.unwatch_lease(id, lease, schedule, generation);
        self.wake_repairs_above(schedule, Some(id));
    }
}

/// The lease of a run that is running.
pub(super) fn held_lease(state: &RunState) -> Option<Lease> {
    match state {
        RunState::Running(lease) => Some(lease.clone()),
        RunState::Due { .. } | RunState::Ended { .. } => None,
    }
}

impl State {
    /// Counts a run that holds a lease in its pool and its namespace, and watches the lease.
    pub(super) fn watch_lease(
        &mut self,
        id: RunId,
        lease: &Lease,
        schedule: ScheduleId,
        generation: Generation,
    ) {
        let schedule = &self.slots[&schedule].schedule;
        let definition = schedule.definition_of(generation);
        self.attempts.leases.insert(id, lease, &definition.policies);
        self.attempts.running_by_pool.add(&definition.pool, 1);
        self.attempts.running_by_namespace.add(&schedule.key.namespace, 1);
        if definition.each.is_some() {
            self.attempts.running_by_group.add(&schedule.key.declared().to_string(), 1);
        }
        if schedule.definition.chain.is_some() {
            self.index_undoing(Sign::Plus, schedule.id, id);
        }
    }

    /// Takes back [`State::watch_lease`].
    fn unwatch_lease(&mut self, id: RunId, lease: &Lease, schedule: ScheduleId, generation: Generation) {
        let schedule = &self.slots[&schedule].schedule;
        let definition = schedule.definition_of(generation);
        self.attempts.leases.remove(id, lease, &definition.policies);
        self.attempts.running_by_pool.take_away(&definition.pool, 1);
        self.attempts.running_by_namespace.take_away(&schedule.key.namespace, 1);
        if definition.each.is_some() {
            self.attempts.running_by_group.take_away(&schedule.key.declared().to_string(), 1);
        }
        if schedule.definition.chain.is_some() {
            self.index_undoing(Sign::Minus, schedule.id, id);
        }
    }

    /// Leases by executor and by end.
    pub fn leases(&self) -> &LeaseIndex {
        &self.attempts.leases
    }

    /// Running runs whose cancellation was asked for. Their executors are told until the runs end.
    pub fn cancelling(&self) -> &BTreeSet<RunId> {
        &self.attempts.cancelling
    }

    /// Number of runs that hold a slot of a pool.
    pub fn running_in_pool(&self, pool: &str) -> u32 {
        u32::try_from(self.attempts.running_by_pool.get(pool)).unwrap_or(u32::MAX)
    }

    /// Number of running runs of a namespace.
    pub fn running_in_namespace(&self, namespace: &str) -> u32 {
        u32::try_from(self.attempts.running_by_namespace.get(namespace)).unwrap_or(u32::MAX)
    }

    /// Number of further runs that the group of an item may begin. `None` if it has no limit (EACH-3).
    #[inline]
    pub fn room_in_group(&self, item: &Schedule) -> Option<u64> {
        let max = u64::from(item.items_running_max()?);
        Some(max.saturating_sub(self.attempts.running_by_group.get(&item.key.declared().to_string())))
    }

    /// Watches the lease of a stored row, if it is running.
    pub(crate) fn restore_lease(&mut self, run: &Run) {
        if let RunState::Running(lease) = &run.state {
            self.watch_lease(run.id, lease, run.schedule, run.generation);
            if run.rare.cancel.is_some() {
                self.attempts.cancelling.insert(run.id);
            }
        }
    }

    /// Counts the running items of a schedule under its new name.
    pub(crate) fn move_running_count(&mut self, old: &ScheduleKey, new: &ScheduleKey) {
        let running = self.attempts.running_by_group.get(&old.to_string());
        if running > 0 {
            self.attempts.running_by_group.take_away(&old.to_string(), running);
            self.attempts.running_by_group.add(&new.to_string(), running);
        }
    }

    /// Number of running runs by pool, and by namespace.
    pub(crate) fn running_counts(&self) -> (&Counts, &Counts) {
        (&self.attempts.running_by_pool, &self.attempts.running_by_namespace)
    }
}
