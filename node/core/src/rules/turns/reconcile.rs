//! The steps that follow each change of a schedule or of its runs.

use crate::data::definition::{Definition, WindowPolicy};
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::Series;
use crate::data::schedule::Schedule;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Draws the consequences of a change of a schedule or its runs: other runs may begin, a fixed delay may
    /// count, and a schedule that is over may delete itself.
    pub(crate) fn reconcile(&mut self, schedule: ScheduleId) {
        self.reconcile_after(schedule, self.now);
    }

    /// Draws the consequences of an attempt that ended at `ended_at`. A fixed delay counts from then on.
    pub(crate) fn reconcile_after(&mut self, schedule: ScheduleId, ended_at: UnixMillis) {
        let mut slot = &self.state.slots[&schedule];
        if slot.schedule.is_deleted() {
            self.reconcile_successor(schedule);
            slot = &self.state.slots[&schedule];
        }
        let declared = &slot.schedule;
        if self.state.is_plain(declared) {
            if slot.is_active() {
                self.enqueue_ready(schedule);
            } else if declared.next_fire_at.is_none() {
                self.after_last_run(schedule, ended_at);
            }
            return;
        }
        self.judge_and_reconcile(schedule, ended_at);
    }

    fn judge_and_reconcile(&mut self, schedule: ScheduleId, ended_at: UnixMillis) {
        if !self.state.has(Feature::Chores) {
            return self.reconcile_until_7(schedule, ended_at);
        }
        let declared = &self.state.slots[&schedule].schedule;
        if declared.definition.chain.is_some() || !declared.rare().judgements.is_empty() {
            self.judge_anew(schedule);
        }
        self.reconcile_judged(schedule, ended_at);
    }

    /// Reconciles a schedule whose guard has decided. A step for a further feature needs its line in [`State::is_plain`].
    pub(crate) fn reconcile_judged(&mut self, schedule: ScheduleId, ended_at: UnixMillis) {
        self.follow_owes(schedule);
        if self.state.is_under_repair(schedule) {
            self.advance_repair(schedule);
        }
        self.state.expire_consent(schedule);
        self.cancel_moved(schedule);
        self.redefine_waiting(schedule);
        self.enqueue_ready(schedule);
        let declared = &self.state.slots[&schedule].schedule;
        let may_widen = declared.definition.policies.window == WindowPolicy::SinceSuccess
            || !declared.rare().retired.is_empty();
        if may_widen {
            let before = self.state.active_counts(schedule);
            self.widen_ready(schedule);
            // A trigger that takes in a waiting row frees its place.
            if self.state.active_counts(schedule) != before && !self.state.keeps_first_windows() {
                return self.reconcile_judged(schedule, ended_at);
            }
        }
        self.tidy_up(schedule, ended_at);
    }

    /// Forgets the definitions that no run needs any more, and handles a schedule whose last run has ended.
    pub(crate) fn tidy_up(&mut self, schedule: ScheduleId, ended_at: UnixMillis) {
        let slot = &self.state.slots[&schedule];
        let rare = slot.schedule.rare();
        let is_idle = !slot.is_active() || self.state.counts_delay(schedule, &slot.schedule.definition);
        let is_over = slot.schedule.next_fire_at.is_none() && !slot.schedule.is_deleted() && is_idle;
        if !rare.retired.is_empty() {
            self.state.forget_former_definitions(schedule);
        }
        if is_over {
            self.after_last_run(schedule, ended_at);
        }
    }
}

impl State {
    /// Reports whether a schedule uses no feature that has a step of its own in [`Step::reconcile_judged`].
    fn is_plain(&self, schedule: &Schedule) -> bool {
        let definition = &schedule.definition;
        !schedule.has_rare()
            && definition.chain.is_none()
            && definition.timing.fixed_delay.is_none()
            && definition.policies.window != WindowPolicy::SinceSuccess
            && !self.is_under_repair(schedule.id)
    }

    /// Reports whether the fixed delay of a definition may count. It does not wait for runs beside the
    /// timing.
    pub(crate) fn counts_delay(&self, schedule: ScheduleId, definition: &Definition) -> bool {
        if !self.has(Feature::IndependentTriggers) {
            return false;
        }
        let slot = &self.slots[&schedule];
        let of_timing = |id: &RunId| self.runs[id].series() == Series::Timing;
        definition.timing.fixed_delay.is_some() && !slot.lanes().active().any(|id| of_timing(&id))
    }
}
