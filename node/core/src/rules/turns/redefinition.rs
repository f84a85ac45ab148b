//! Runs that take the current definition of their schedule while they wait. They keep their windows, attempts and keys.
//!
//! - EDIT-1: an attempt takes the definition that is in force when it begins, so a corrected command or pool reaches the runs that wait.
//!
//! These runs keep theirs, as a rule until an owner (OWNER-6) or a repair says otherwise:
//!
//! - a repeat, which a person has asked for as it was;
//! - a retry after an unknown result, because only the former target can know its key;
//! - a trigger whose parameters would get other values (PARAMS-1);
//! - a retry that the new policy does not allow;
//! - the run of a one-off that has moved to another time;
//! - a run whose window (WINDOW-3) or place in a backlog (CATCH-1) the new policies would change.

use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::params::have_defaults;
use crate::data::run::{Run, RunState, Series, Trigger};
use crate::data::schedule::Schedule;
use crate::data::stored::BlockId;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Lets all runs of a schedule that exist now take its definition before their next attempt. The caller reconciles it.
    pub(crate) fn pass_edit_on(&mut self, id: ScheduleId) {
        let now = self.now;
        self.state.touch(BlockId::of_schedule(id));
        self.state.slot_mut(id).schedule.change_rare(|rare| rare.redefined_at = Some(now));
    }

    /// Gives the current definition to the waiting runs that must not keep theirs.
    ///
    /// A deploy at 09:05 renames the handler. The run of 09:00 fails at 09:06 in an old process, which then ends. Its retry
    /// goes to the new handler, with the same window and idempotency key. The caller offers the runs again.
    pub(super) fn redefine_waiting(&mut self, id: ScheduleId) {
        let schedule = &self.state.slots[&id].schedule;
        if schedule.rare().retired.is_empty() {
            return;
        }
        let redefined_at = self.state.redefined_at(schedule);
        let mut in_use = schedule.rare().retired.values();
        let follows_handler = self.state.ownership(schedule).is_some()
            && in_use.any(|former| former.target.handler != schedule.definition.target.handler);
        if !follows_handler && redefined_at.is_none() && self.state.is_before_11() {
            return;
        }
        let generation = schedule.generation;
        for run in self.state.active_runs(id).map(|run| run.id).collect::<Vec<_>>() {
            if self.state.takes_current_definition(&self.state.runs[&run], redefined_at) {
                self.state.unwatch_deadline(run);
                self.state.leave_lane(run);
                self.state.annotate(run, |run| run.generation = generation);
                self.touch_run(run);
                self.state.enter_lane(run);
                self.state.watch_deadline(run);
            }
        }
    }
}

impl State {
    /// Reports whether a run will make an attempt with a former target or former policies, and a repair can change that.
    pub fn lacks_edit(&self, run: &Run) -> bool {
        let schedule = &self.slots[&run.schedule].schedule;
        let (former, current) = (schedule.definition_of(run.generation), &schedule.definition);
        let has_attempt_left = match run.state {
            RunState::Due { .. } => true,
            RunState::Running(_) => run.attempt.0 < former.policies.retry.max_attempts,
            RunState::Ended { .. } => false,
        };
        (former.target != current.target || former.policies != current.policies)
            && has_attempt_left
            && !self.follows_edits(run)
            && !self.has_moved_away(run)
            && Some(run.created_at) > self.redefined_at(schedule)
            && !self.waits_elsewhere(run)
            && !self.follows_receiver(run)
            && self.fits_current_definition(run)
            && !self.repairs_keep_definitions()
    }

    /// Reports whether the one-off of a run has moved to another time. That gets a run of its own, so this one must not do its work, too.
    pub fn has_moved_away(&self, run: &Run) -> bool {
        let schedule = &self.slots[&run.schedule].schedule;
        let former = &schedule.definition_of(run.generation).timing;
        former.is_one_off
            && *former != schedule.definition.timing
            && run.series() == Series::Timing
            && !self.is_before_11()
    }

    /// Reports whether an edit has changed the work of a run, and EDIT-1 holds for it.
    fn follows_edits(&self, run: &Run) -> bool {
        let schedule = &self.slots[&run.schedule].schedule;
        let (former, current) = (schedule.definition_of(run.generation), &schedule.definition);
        let (old, new) = (&former.policies, &current.policies);
        let is_reshaped =
            old.window != new.window || (run.trigger == Trigger::CatchUp && old.misfire != new.misfire);
        !self.is_before_11()
            && !self.has_moved_away(run)
            && !is_reshaped
            && (run.trigger != Trigger::Manual || former.params == current.params)
            && (run.trigger != Trigger::Repeat || run.is_hastened())
            && !self.may_have_run(run)
            && run.attempt.0 < new.retry.max_attempts
            && !former.works_like(current)
    }

    /// An attempt that follows the work of a receiver must ask the same receiver.
    fn follows_receiver(&self, run: &Run) -> bool {
        self.report(run.id).is_some_and(|report| report.follow_at.is_some())
    }

    /// The time up to which the runs of a schedule take its current definition.
    fn redefined_at(&self, schedule: &Schedule) -> Option<UnixMillis> {
        self.ownership(schedule).and_then(|it| it.redefined_at).max(schedule.rare().redefined_at)
    }

    fn takes_current_definition(&self, run: &Run, redefined_at: Option<UnixMillis>) -> bool {
        let schedule = &self.slots[&run.schedule].schedule;
        let is_redefined = run.generation != schedule.generation
            && (self.follows_edits(run) || Some(run.created_at) <= redefined_at)
            && !self.follows_receiver(run);
        let has_former_handler = self.ownership(schedule).is_some()
            && schedule.definition_of(run.generation).target.handler != schedule.definition.target.handler;
        (is_redefined || has_former_handler)
            && matches!(run.state, RunState::Due { .. })
            && self.fits_current_definition(run)
    }

    fn fits_current_definition(&self, run: &Run) -> bool {
        let slot = &self.slots[&run.schedule];
        let Schedule { key, definition, .. } = &slot.schedule;
        let former = slot.schedule.definition_of(run.generation);
        let moves = former.pool != definition.pool || former.executor_labels != definition.executor_labels;
        if moves && !self.follows_edits(run) {
            return false;
        }
        // CATCH-1: under another misfire policy, this retry could become a second open recovery.
        let is_late_retry = run.trigger == Trigger::CatchUp && run.attempt.0 > 0;
        if is_late_retry && slot.lanes().recovering.is_some_and(|other| other != run.id) {
            return false;
        }
        // PARAMS-2: a dry run must not reach a handler that does not know its parameter.
        former.params == definition.params
            || (!run.has_own_values() && have_defaults(key, definition).is_ok())
    }
}
