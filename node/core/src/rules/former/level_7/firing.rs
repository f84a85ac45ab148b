//! Instants of schedules and of the downstream ones that they time. A schedule without a listed item makes its own row.

use crate::data::command::{Fire, FireGroup, FireTally, Outcome};
use crate::data::coverage::Window;
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::tables::Slot;
use crate::rules::Step;

impl Step<'_> {
    pub(crate) fn fire_until_7(&mut self, groups: Vec<FireGroup>) -> Outcome {
        self.fire_each(groups, |step, nominal_at, fire, tally| {
            let window = step.fire_one_until_7(nominal_at, fire, tally);
            step.fire_all_downstream_at_once(fire.schedule, window, tally);
        })
    }

    fn fire_one_until_7(&mut self, nominal_at: UnixMillis, fire: Fire, tally: &mut FireTally) -> Window {
        let window = self.move_on(nominal_at, &fire);
        let has_items = self.state.items_under(&self.state.slots[&fire.schedule].schedule).next().is_some();
        if has_items && self.leaves_to_items(fire.schedule, window) {
            self.reconcile(fire.schedule);
        } else {
            self.add_instant(window, &fire, false, tally);
        }
        window
    }

    /// Makes the rows of all schedules that take their instants from one that has fired, directly or through others (AFTER-3).
    fn fire_all_downstream_at_once(&mut self, upstream: ScheduleId, window: Window, tally: &mut FireTally) {
        let mut next: Vec<_> = self.state.timed_downstream(upstream).collect();
        self.firing_at = Some(window.end);
        while let Some(id) = next.pop() {
            if self.fire_downstream_until_7(id, window, tally) {
                next.extend(self.state.fired_after(id));
            }
        }
        self.firing_at = None;
    }

    /// Makes the row of a downstream schedule for an upstream instant (AFTER-3). Returns false if it takes no such row.
    fn fire_downstream_until_7(&mut self, id: ScheduleId, window: Window, tally: &mut FireTally) -> bool {
        let is_backfilled = self.state.open_backfill(id).is_some();
        let Some(Slot { schedule, .. }) = self.state.slots.get_mut(&id) else { return false };
        if window.end <= schedule.watermark || schedule.is_exhausted() || schedule.is_deleted() {
            return false;
        }

        // The first window is that of the upstream schedule, too.
        if schedule.handed_until == schedule.created_at && schedule.coverage().is_none() && !is_backfilled {
            schedule.handed_until = window.start;
        }
        let fire = Fire::new(id, schedule.generation, None);
        self.fire_one_until_7(window.end, fire, tally);
        true
    }
}
