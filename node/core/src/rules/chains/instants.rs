//! The rows of schedules that take their instants from an upstream schedule.
//!
//! - Upholds AFTER-3.

use crate::data::chores::{Chore, Duty};
use crate::data::command::{Fire, FireTally};
use crate::data::coverage::Window;
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::tables::Slot;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Makes the row of a downstream schedule for an upstream instant (AFTER-3). Returns false if it takes no such row.
    pub(super) fn fire_downstream(&mut self, id: ScheduleId, window: Window, tally: &mut FireTally) -> bool {
        let Some(Slot { schedule, .. }) = self.state.slots.get(&id) else { return false };
        if window.end <= schedule.watermark || schedule.is_exhausted() || schedule.is_deleted() {
            return false;
        }
        if schedule.is_retired() {
            self.miss_instant(id, window);
            return false;
        }
        let fire = Fire::new(id, schedule.generation, None);
        self.align_first_window(id, window.start);
        self.fire_one(window.end, fire, tally);
        true
    }

    /// Lets the first window of a downstream schedule begin with that of its upstream schedule.
    pub(super) fn align_first_window(&mut self, id: ScheduleId, start: UnixMillis) {
        let schedule = &self.state.slots[&id].schedule;
        let is_first = schedule.handed_until == schedule.first_window_at && schedule.coverage().is_none();
        if is_first && self.state.open_backfill(id).is_none() {
            // A schedule from 09:00 has had no instant when it is put behind an hourly one at 11:30. It still covers 09:00 to 11:00.
            self.state.start_first_window(id, start.min(schedule.first_window_at));
        }
    }

    /// Passes an instant on to the schedules that `head` times (AFTER-3). They get their rows now if the batch has room, so
    /// that this command can fire the next instant, too.
    pub(crate) fn fire_all_downstream(&mut self, head: ScheduleId, window: Window, tally: &mut FireTally) {
        if self.state.timed_downstream(head).next().is_some() {
            self.enqueue(Chore { schedule: head, duty: Duty::Fire { head, window } });
            let namespace = self.state.slots[&head].schedule.key.namespace.clone();
            if self.tended.contains(&namespace) {
                self.work_off(&namespace, tally);
            }
        }
    }
}

impl State {
    /// The downstream schedules and the items that a schedule passes an instant on to, the first one last.
    pub(crate) fn fired_after(&self, id: ScheduleId) -> impl Iterator<Item = ScheduleId> {
        self.timed_downstream(id).chain(self.items_under(&self.slots[&id].schedule).rev().map(|item| item.id))
    }
}
