//! Edits, pauses and deletions. An edit gives up the time since the last instant, and a pause has one hold.

use crate::data::feature::Feature;
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::schedule::{Hold, Pause};
use crate::rules::{State, Step};

impl Step<'_> {
    pub(crate) fn retime_until_6(&mut self, id: ScheduleId, next: Option<UnixMillis>) {
        self.move_next(id, next);
        let schedule = &mut self.state.slot_mut(id).schedule;
        schedule.watermark = schedule.watermark.max(self.now);
        schedule.handed_until = schedule.watermark;
    }
}

impl State {
    /// The pause of a schedule whose hold is replaced.
    pub(crate) fn pause_replaced_by(&self, id: ScheduleId, hold: Hold) -> Pause {
        match self.slots[&id].schedule.pause.as_ref().filter(|former| former.holds(hold.since)) {
            Some(former) => Pause { paused_at: former.paused_at, skipped: former.skipped, ..hold.into() },
            None => hold.into(),
        }
    }

    pub(crate) fn keeps_failures_until_6(&self) -> bool {
        !self.has(Feature::ResumeClearsFailures)
    }

    pub(crate) fn is_done_until_6(&self, id: ScheduleId) -> bool {
        match self.has(Feature::SelfDeletionAfterRun) {
            true => self.has_had_its_run(id),
            false => self.slots[&id].schedule.counters.ended() > 0,
        }
    }
}
