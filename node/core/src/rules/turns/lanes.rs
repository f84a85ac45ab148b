//! The runs of a schedule that are not over. `data/tables/slot.rs` draws their lanes.

use crate::data::ids::{RunId, ScheduleId};
use crate::data::run::Run;
use crate::rules::State;

impl State {
    /// Puts a run that is not over into its lane.
    pub(crate) fn enter_lane(&mut self, id: RunId) {
        let run = &self.runs[&id];
        self.slots.get_mut(&run.schedule).expect("every row has its schedule").enter(run);
    }

    /// Takes a run out of every lane.
    pub(crate) fn leave_lane(&mut self, id: RunId) {
        if self.slot_mut(self.runs[&id].schedule).leave(id) {
            self.turns.ready.remove(&id);
        }
    }

    /// Numbers of the runs of a schedule that wait to begin, and of those that are running.
    pub fn active_counts(&self, id: ScheduleId) -> (usize, usize) {
        let Some(slot) = self.slots.get(&id) else { return (0, 0) };
        let lanes = slot.lanes();
        let running = lanes.open.iter().filter(|id| self.is_running(**id)).count();
        (lanes.waiting_count() + lanes.open.len() - running, running)
    }

    /// Number of triggers by hand, and of resumes, of a schedule that wait to begin.
    pub fn waiting_triggers(&self, id: ScheduleId) -> usize {
        self.slots.get(&id).map_or(0, |slot| slot.lanes().manual.len())
    }

    /// Runs of a schedule that are not over: those that wait for their first begin, and then those that
    /// began.
    pub fn active_runs(&self, id: ScheduleId) -> impl Iterator<Item = &Run> {
        let active: Vec<_> =
            self.slots.get(&id).map(|slot| slot.lanes().active().collect()).unwrap_or_default();
        active.into_iter().filter_map(|id| self.runs.get(&id))
    }

    /// Runs of a schedule that began and are not over.
    pub fn open_runs(&self, id: ScheduleId) -> impl Iterator<Item = &Run> {
        let open: Vec<_> =
            self.slots.get(&id).map(|slot| slot.lanes().open.iter().copied().collect()).unwrap_or_default();
        open.into_iter().filter_map(|id| self.runs.get(&id))
    }
}
