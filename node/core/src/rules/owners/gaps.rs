//! The time that a retired schedule has missed, if only a process beside the set in force brings it back.
//!
//! - OWNER-9: under `Owes::Each`, that time is in doubt if a release may have dropped the schedule. Monday's release moves `pay` to
//!   another service, and an old process starts on Thursday. `pay` goes on, but the days between get SKIPPED rows, and a repair asks.
//!   The doubt ends when a set with the schedule comes into force, as it does at the end of a roll-back.

use crate::data::coverage::{Window, WorkSign};
use crate::data::definition::Owes;
use crate::data::ids::ScheduleId;
use crate::data::owner::{Declare, Put, ROLLOUT_MAX, is_off};
use crate::rules::Step;

impl Step<'_> {
    /// Upholds OWNER-9 for a member of a declaration and its items, before a retirement ends.
    pub(super) fn weigh_gap(&mut self, declare: &Declare, id: ScheduleId, put: &Put) {
        if is_off(&put.definition) {
            return;
        }
        let schedule = &self.state.slots[&id].schedule;
        let listed = self.state.with_items(schedule).filter(|it| !it.is_removed());
        if !declare.is_of_role(put) {
            let doubted: Vec<_> =
                listed.filter(|it| it.doubted_gaps().next().is_some()).map(|it| it.id).collect();
            return doubted.into_iter().for_each(|id| self.state.end_gap_doubts(id, Window::ALL));
        }
        // Without a new set, its processes were only down.
        let kept = self.state.owner(&declare.owner).into_iter().flat_map(|owner| &owner.sets);
        let released_at = kept.fold(declare.set.declared_at, |newest, set| newest.max(set.declared_at));
        let may_be_dropped = schedule.retired_at().is_some_and(|at| at.since(released_at) < ROLLOUT_MAX);
        if may_be_dropped && put.definition.liveness.owes == Owes::Each {
            let all: Vec<_> = listed.filter(|it| !it.is_group()).map(|it| it.id).collect();
            all.into_iter().for_each(|id| self.doubt_gap(id));
        }
    }

    fn doubt_gap(&mut self, id: ScheduleId) {
        let schedule = &self.state.slots[&id].schedule;
        // The doubt about a killed attempt must outlast a roll-back.
        let mut windows: Vec<_> =
            schedule.withdrawn().iter().flat_map(|it| schedule.beyond_doubt(*it)).collect();
        windows.extend(Some(Window::new(schedule.handed_until, self.now)).filter(|it| !it.is_empty()));
        // The instants that its upstream schedule has had will not come again, and its next window must not cover them.
        let passed = self.state.timed_by(schedule).handed_until;
        if schedule.definition.timing_upstream().is_some() && schedule.pause.is_none() {
            self.hand_out_triggered(id);
            let window = Window::new(self.state.hand_out(id, passed), passed);
            self.owe_gap(id, window);
            self.pass_over(id, passed);
        }
        self.state.note_sign(id, &windows, WorkSign::Retired(self.now));
    }
}
