//! A deleted schedule whose run is still working, and the new schedule of its name.
//!
//! `sweep` is deleted at 02:05 and created again, while its run of 02:00 still holds the table.
//!
//! - NAMESAKE-1: that run takes a place of the new schedule until it ends. Under CANCEL_RUNNING a new instant cancels it.

use crate::data::definition::OverlapPolicy;
use crate::data::ids::{RunId, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::owner::RETIRED_FOR;
use crate::data::run::{Run, Series};
use crate::data::schedule::Schedule;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Lets the successor of a deleted schedule go on, because a run of that one may have ended.
    pub(crate) fn reconcile_successor(&mut self, deleted: ScheduleId) {
        let slot = &self.state.slots[&deleted];
        let entry = (slot.schedule.key.clone(), deleted);
        if !self.state.schedules.working.contains(&entry) {
            return;
        }
        if !slot.is_active() {
            self.state.schedules.working.remove(&entry);
        }
        if let Some(successor) = self.state.names().get(&entry.0).filter(|_| !self.state.is_before_11()) {
            self.reconcile(successor);
        }
    }

    /// Cancels the scheduled runs of deleted namesakes for the row of a new instant, if its schedule replaces running runs.
    #[inline]
    pub(crate) fn replace_namesakes(&mut self, row: RunId) {
        if self.state.schedules.working.is_empty() {
            return;
        }
        let schedule = &self.state.slots[&self.state.runs[&row].schedule].schedule;
        if schedule.definition.policies.overlap == OverlapPolicy::CancelRunning {
            let working = self.state.working_namesakes(schedule).into_iter();
            let replaced: Vec<_> =
                working.filter(|run| run.series() == Series::Timing).map(|run| run.id).collect();
            replaced.into_iter().for_each(|run| self.cancel_for_newer(run));
        }
    }

    /// Follows the rename of a schedule, which has its new name already.
    pub(super) fn rename_working(&mut self, id: ScheduleId, old: ScheduleKey) {
        if self.state.schedules.working.is_empty() {
            return;
        }
        let key = self.state.slots[&id].schedule.key.clone();
        if self.state.schedules.working.remove(&(old.clone(), id)) {
            self.state.schedules.working.insert((key.clone(), id));
        }
        for name in [old, key] {
            if let Some(present) = self.state.names().get(&name).filter(|_| !self.state.is_before_11()) {
                self.enqueue_ready(present);
            }
        }
    }
}

impl State {
    /// The last schedule of a name, if it was deleted so recently that a new one may go on from it (RETURN-1).
    pub fn recently_deleted<'a>(&'a self, key: &'a ScheduleKey, now: UnixMillis) -> Option<&'a Schedule> {
        let deleted = self.deleted_named(key).next()?;
        (deleted.deleted_at()?.plus(RETIRED_FOR) >= now && !self.is_before_11()).then_some(deleted)
    }

    /// Reports whether a new group has an item that its recently deleted namesake did not list, and that has no past of its own.
    pub(crate) fn is_added_at_return(&self, group: &Schedule, item: &str) -> bool {
        let former = self.recently_deleted(&group.key, group.created_at);
        let list = former.and_then(|it| it.definition.each.as_ref()).filter(|it| !it.is_roster);
        list.is_some_and(|list| list.items.binary_search_by(|it| it.as_str().cmp(item)).is_err())
            && self.deleted_named(&group.key.with_item(item)).next().is_none()
    }

    /// Notes a schedule that is deleted and has a run under way.
    pub(crate) fn watch_working(&mut self, id: ScheduleId) {
        let slot = &self.slots[&id];
        if slot.schedule.is_deleted() && slot.is_active() {
            self.schedules.working.insert((slot.schedule.key.clone(), id));
        }
    }

    /// The runs of deleted namesakes that take places of a schedule.
    #[inline]
    pub fn working_namesakes(&self, schedule: &Schedule) -> Vec<&Run> {
        if self.schedules.working.is_empty() || schedule.is_deleted() || self.is_before_11() {
            return Vec::new();
        }
        let all = (schedule.key.clone(), ScheduleId(0))..=(schedule.key.clone(), ScheduleId(u64::MAX));
        let open = self.schedules.working.range(all).flat_map(|(_, id)| self.open_runs(*id));
        open.filter(|run| self.is_running(run.id)).collect()
    }
}
