//! The count of the runs of a timing that have begun. The timing ends with the last one that `max_runs` allows.

use crate::data::command::ScheduleChange;
use crate::data::ids::ScheduleId;
use crate::data::run::{Reason, RunEvent};
use crate::data::schedule::Schedule;
use crate::data::stored::BlockId;
use crate::rules::Step;

impl Step<'_> {
    /// Counts a run of the timing that has begun for the first time. The timing ends with the last one that
    /// may.
    pub(crate) fn count_begun(&mut self, schedule: ScheduleId) {
        self.state.touch(BlockId::of_schedule(schedule));
        let slot = self.state.slot_mut(schedule);
        slot.schedule.counters.begun += 1;
        if !slot.schedule.is_exhausted() {
            return;
        }
        let rest: Vec<_> = slot.lanes().waiting.iter().chain(&slot.lanes().backlog).copied().collect();
        if let Some(next) = slot.schedule.next_fire_at.take() {
            slot.schedule.catching_up = false;
            self.state.firing.due.remove(next, schedule);
            self.tell_of(schedule, ScheduleChange::Changed);
        }
        self.renew_lineage(schedule);
        for id in rest {
            self.end_waiting(id, &RunEvent::Skip(Reason::MaxRuns));
        }
    }

    /// Takes back that a run of the timing was counted as begun. If the timing had ended with it, it goes on:
    /// the schedule becomes outdated, so that the leader computes its next instant.
    pub(crate) fn uncount_begun(&mut self, id: ScheduleId) {
        self.state.touch(BlockId::of_schedule(id));
        let schedule = &mut self.state.slot_mut(id).schedule;
        let was_over = schedule.is_exhausted() && schedule.next_fire_at.is_none();
        schedule.counters.begun = schedule.counters.begun.saturating_sub(1);
        let goes_on = was_over && !schedule.is_exhausted() && !schedule.is_deleted();
        if goes_on
            && schedule.definition.timing.fixed_delay.is_none()
            && schedule.definition.timing_upstream().is_none()
        {
            schedule.timed_with = Schedule::UNTIMED;
            self.state.firing.outdated.insert(id);
        }
        self.renew_lineage(id);
    }
}
