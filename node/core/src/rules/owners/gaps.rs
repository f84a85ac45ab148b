//! The time that a schedule or an item has missed while it was retired or off, if an older set brings it back.
//!
//! - OWNER-9: under `Owes::Each`, that time is in doubt if a release may have dropped the schedule. Monday's release moves `pay` to
//!   another service, and an old process starts on Thursday. `pay` goes on, but the days between get SKIPPED rows, and a repair asks.
//!   Only a person ends that doubt. A roll-back looks like an outage of the new release, and a later fix of it says nothing of `pay`.

use std::sync::Arc;

use crate::data::coverage::{PeriodKind, Window, WorkSign};
use crate::data::definition::Owes;
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::owner::{Declare, Ownership, Put, ROLLOUT_MAX, is_off};
use crate::data::schedule::Schedule;
use crate::rules::{State, Step};

impl State {
    /// Reports whether a declaration brings a schedule or an item of a member back that a later release may have dropped.
    pub fn returns_after_drop(&self, declare: &Declare, put: &Put, schedule: &Schedule) -> bool {
        let Some(owner) = self.owner(&declare.owner) else { return false };
        if put.definition.liveness.owes != Owes::Each || is_off(&put.definition) || self.overlooks_gaps() {
            return false;
        }
        let version = match declare.role_with(put) {
            Some(_) if is_off(&schedule.definition) => return true,
            Some(role) => owner.rank_of(role.digest).unwrap_or(0),
            None if declare.asks_for(put) => return false,
            None => {
                declare.set.digest.and_then(|digest| owner.rank_of(digest)).unwrap_or(declare.set.version)
            }
        };
        // Without a later set, its processes were only down. The same holds if they have outlasted the rollout of that set.
        let later = owner.sets.iter().chain([&declare.set]).filter(|set| set.version > version);
        let released_at = later.map(|set| set.declared_at).max();
        let was_dropped = self.ownership(schedule).is_some_and(|it| it.was_dropped);
        let follows =
            |(retired_at, released_at): (UnixMillis, _)| retired_at.since(released_at) < ROLLOUT_MAX;
        schedule.retired_at().zip(released_at).is_some_and(|times| was_dropped || follows(times))
    }
}

impl Step<'_> {
    /// Puts the missed time of the dropped items in doubt that a member lists again. Its edit ends their retirement.
    pub(super) fn doubt_item_gaps(&mut self, declare: &Declare, put: &Put, group: ScheduleId) {
        let state = &*self.state;
        let schedule = &state.slots[&group].schedule;
        if !schedule.is_group() || declare.asks_for(put) {
            return;
        }
        let returning = state.item_changes(&schedule.key, &put.definition).returning;
        let is_dropped = |id: &ScheduleId| state.returns_after_drop(declare, put, &state.slots[id].schedule);
        for id in returning.into_iter().filter(is_dropped).collect::<Vec<_>>() {
            self.note_drop(group, true);
            self.doubt_gap(id);
        }
    }

    /// Puts the missed time of a schedule and its items in doubt, before its retirement ends.
    pub(super) fn doubt_gaps(&mut self, id: ScheduleId) {
        self.note_drop(id, true);
        let all = self.state.with_items(&self.state.slots[&id].schedule);
        let listed: Vec<_> = all.filter(|it| !it.is_removed() && !it.is_group()).map(|it| it.id).collect();
        listed.into_iter().for_each(|id| self.doubt_gap(id));
    }

    /// Notes whether each further return of a schedule needs a doubt.
    pub(super) fn note_drop(&mut self, id: ScheduleId, was_dropped: bool) {
        let ownership = self.state.ownership(&self.state.slots[&id].schedule);
        if let Some(former) = ownership.filter(|it| it.was_dropped != was_dropped) {
            self.set_ownership(id, Some(Arc::new(Ownership { was_dropped, ..former.clone() })));
        }
    }

    fn doubt_gap(&mut self, id: ScheduleId) {
        let schedule = &self.state.slots[&id].schedule;
        // The doubt about a killed attempt must outlast a roll-back.
        let mut windows: Vec<_> =
            schedule.withdrawn().iter().flat_map(|it| schedule.beyond_doubt(*it)).collect();
        windows.extend(Some(Window::new(schedule.handed_until, self.now)).filter(|it| !it.is_empty()));
        if let Some(passed) = self.without_instants_until(schedule) {
            let since = schedule.retired_at().unwrap_or(schedule.handed_until);
            let is_paused = schedule
                .pause
                .as_ref()
                .is_some_and(|it| it.covers(since) && it.covers(passed) && !it.is_automatic());
            self.hand_out_triggered(id);
            let window = Window::new(self.state.hand_out(id, passed), passed);
            if is_paused && !window.is_empty() {
                self.book(id, window, PeriodKind::Paused);
            } else {
                self.owe_gap(id, window);
            }
            self.pass_over(id, passed);
        }
        self.state.note_sign(id, &windows, WorkSign::Retired(self.now));
    }

    /// The end of the missed time that will get no rows, so that the next window would cover it.
    fn without_instants_until(&self, schedule: &Schedule) -> Option<UnixMillis> {
        if schedule.definition.timing_upstream().is_some() {
            // A retired schedule has kept its periods (OWNER-10).
            return (!schedule.is_retired()).then(|| self.state.timed_by(schedule).handed_until);
        }
        let first_missed = schedule.handed_until.plus(schedule.definition.timing.fixed_delay?);
        let end = schedule.next_fire_at.map_or(self.now, |next| self.now.min(UnixMillis(next.0 - 1)));
        (first_missed <= end).then_some(end)
    }
}
