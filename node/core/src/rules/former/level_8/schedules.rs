//! Changes of schedules: a resume knows no other scheduler, and the audit names no work.

use arcstr::ArcStr;

use crate::data::change::Change;
use crate::data::command::{Rejection, ResumeMissed};
use crate::data::feature::Feature;
use crate::data::ids::ScheduleId;
use crate::data::schedule::Schedule;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Lifts the holds of a reason, or all holds.
    pub(crate) fn resume_until_8(
        &mut self,
        id: ScheduleId,
        reason: Option<&str>,
        missed: ResumeMissed,
        actor: ArcStr,
    ) -> Result<(), Rejection> {
        let Some(pause) = self.state.slots[&id].schedule.pause.clone() else { return Ok(()) };
        if let Some(left) = self.may_resume(id, reason, missed)? {
            if left.holds_at(self.now) != pause.holds_at(self.now) {
                self.set_pause(id, Some(left.clone()));
                if pause.is_automatic() && !left.is_automatic() {
                    self.state.clear_failures(id);
                }
                self.schedule_mut(id);
            }
            return Ok(());
        }
        if self.state.has(Feature::ExcusesByPeople) {
            self.resume(id, &pause, missed, actor)?;
        } else {
            self.resume_until_7(id, &pause, missed, actor)?;
        }
        self.schedule_mut(id);
        self.reconcile(id);
        Ok(())
    }

    pub(crate) fn keep_change_until_8(&mut self, change: Change) {
        if !self.state.has(Feature::AuditDetails) {
            return self.keep_change_until_6(change);
        }
        self.append_change(change);
    }
}

impl State {
    /// Reports whether one schedule stands in for another by its timing alone, whatever their names are.
    pub(crate) fn resemble_until_8(&self, one: &Schedule, other: &Schedule) -> bool {
        !self.has(Feature::RunningSets)
            && self.timed_by(one).definition.timing == self.timed_by(other).definition.timing
    }
}
