//! Deletion: by a person, or by a schedule that is over.

use std::time::Duration;

use crate::data::answer::Subject;
use crate::data::command::{DeletedSchedule, Outcome, Rejection};
use crate::data::coverage::{Coverage, PeriodKind, Window};
use crate::data::definition::Owes;
use crate::data::feature::Feature;
use crate::data::ids::{Revision, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::run::{Ending, Reason, Run, RunEvent, RunState, Series};
use crate::data::schedule::{Deletion, Schedule};
use crate::data::stored::BlockId;
use crate::rules::state::Sign;
use crate::rules::{State, Step};

/// Lateness of a row from which on a deletion does not expect it soon. A change of the leader takes less.
const FAR_BEHIND: Duration = Duration::from_secs(5);

impl Step<'_> {
    pub(crate) fn delete_schedule(
        &mut self,
        key: ScheduleKey,
        expected: Option<Revision>,
        dismiss: bool,
    ) -> Result<Outcome, Rejection> {
        let id = self.state.find_at(&key, expected)?;
        self.may_end_timing(id)?;
        self.state.is_not_named(id, &[])?;
        self.state.may_delete(id, dismiss)?;
        self.end_timing(id);
        Ok(self.mark_deleted(id))
    }

    /// Refuses to delete a schedule whose instants still lack their rows.
    pub(crate) fn may_end_timing(&self, id: ScheduleId) -> Result<(), Rejection> {
        if self.is_behind_in_pause(id) { Ok(()) } else { self.caught_up(id) }
    }

    /// Ends the timing of a schedule that is being deleted. The watermark passes no instant without a row (LEDGER-1).
    pub(crate) fn end_timing(&mut self, id: ScheduleId) {
        if self.is_behind_in_pause(id) { self.move_next(id, None) } else { self.retime(id, None) }
    }

    /// Reports whether items or a schedule timed from upstream are far behind, but only with instants that their pause would skip.
    ///
    /// They can ask for more rows a second than a cluster makes, and then never catch up. A deletion is the way out.
    fn is_behind_in_pause(&self, id: ScheduleId) -> bool {
        if !self.state.has(Feature::DeletionWhileBehind) {
            return false;
        }
        let schedule = &self.state.slots[&id].schedule;
        let fans_out = schedule.definition.each.is_some() || schedule.definition.timing_upstream().is_some();
        let (Some(pause), Some(next)) = (&schedule.pause, self.state.next_instant(schedule)) else {
            return false;
        };
        fans_out && pause.covers(next) && pause.holds(self.now) && self.now.since(next) >= FAR_BEHIND
    }

    /// Deletes a schedule. Runs that wait become CANCELLED, and runs that are running end as they end.
    pub(crate) fn mark_deleted(&mut self, id: ScheduleId) -> Outcome {
        let now = self.now;
        self.unwatch_links(id);
        let slot = self.state.slot_mut(id);
        slot.schedule.deletion = Some(Box::new(Deletion { at: now, target: None }));
        let key = slot.schedule.key.clone();
        let until = slot.schedule.pause.as_ref().and_then(|pause| pause.runs_out_at());
        let active: Vec<_> = slot.lanes().active().collect();

        if let Some(until) = until {
            self.state.schedules.pause_ends.remove(&(until, id));
        }
        self.state.schedules.names.remove(&key);
        self.state.index_items(Sign::Minus, id);
        self.state.index_ownership(Sign::Minus, id);
        self.state.unwatch_calendars(id);
        self.cancel_backfills(id);
        self.state.withdraw_offers(id);
        let mut cancelled = 0;
        for run in active {
            if matches!(self.state.runs[&run].state, RunState::Due { .. }) {
                self.end_waiting(run, &RunEvent::Cancel(Reason::ScheduleDeleted));
                cancelled += 1;
            }
        }
        self.state.forget_former_definitions(id);
        self.keep_judgements(id, Vec::new());
        self.rebook(id, &[Window::ALL], PeriodKind::dismissed);
        let schedule = Box::new(self.schedule_mut(id).clone());
        self.state.schedules.deleted.insert((key, id));
        self.state.watch_working(id);
        self.tell_of_deleted(id);
        Outcome::Deleted { schedule, cancelled }
    }
}

impl State {
    /// Refuses to delete a schedule that owes each period, unless its owed periods are dismissed with it.
    pub fn may_delete(&self, id: ScheduleId, dismiss: bool) -> Result<(), Rejection> {
        self.may_delete_items(&self.slots[&id].schedule, dismiss)?;
        self.may_delete_alone(id, dismiss)
    }

    pub(crate) fn may_delete_alone(&self, id: ScheduleId, dismiss: bool) -> Result<(), Rejection> {
        let schedule = &self.slots[&id].schedule;
        let asks = schedule.definition.liveness.owes == Owes::Each && !dismiss;
        let owed = if asks { self.periods_alone(id).owed().all } else { None };
        match owed {
            Some(owed) => Err(Rejection::Owing { key: schedule.key.clone(), count: owed.count }),
            None => Ok(()),
        }
    }

    /// Reports whether a schedule that deletes itself may go. It stays while it needs a person.
    pub(crate) fn is_done(&self, id: ScheduleId) -> bool {
        if !self.has(Feature::Coverage) {
            return self.is_done_until_6(id);
        }
        let schedule = &self.slots[&id].schedule;
        if self.unknown_runs(id).next().is_some() {
            return false;
        }
        if schedule.coverage().is_none() {
            return self.has_had_its_run(id);
        }
        let periods = self.periods(id);
        let last = periods.state_at(schedule.handed_until);
        let is_given_up = matches!(last, Some(PeriodKind::Dismissed | PeriodKind::PossiblyDone))
            && schedule.counters.ended() > 0;
        periods.owed().pressing.is_none()
            && schedule.doubled().next().is_none()
            && (schedule.stale_windows().is_empty() || schedule.definition.liveness.owes != Owes::Each)
            && self.undecided(id).is_empty()
            && (self.has_had_its_run(id) || (is_given_up && schedule.pause.is_none()))
    }

    /// Reports whether a schedule that deletes itself has had its run. It stays if its only run was skipped or came
    /// too late, as that can still be triggered, and while it is paused, as a resume may make up for skipped
    /// instants.
    pub(crate) fn has_had_its_run(&self, id: ScheduleId) -> bool {
        let schedule = &self.slots[&id].schedule;
        let counters = &schedule.counters;

        let has_begun = counters.succeeded > 0 || counters.unsuccessful > 0;
        let is_cancelled = |run: &Run| matches!(run.state.ending(), Some(Ending::Cancelled(_)));
        let last = || self.rows_before(id, (UnixMillis(i64::MAX), Series::LAST)).next();
        schedule.pause.is_none() && (has_begun || last().is_some_and(is_cancelled))
    }

    /// Reports whether a row or an answer names a deleted schedule. A group has no rows, and stays with the items that were deleted
    /// with it, so that a new one of its name can go on from it (RETURN-1).
    pub(crate) fn is_still_named(&self, id: ScheduleId) -> bool {
        let slot = &self.slots[&id];
        let has_items = || self.has_items_left(&slot.schedule, &slot.schedule.key.with_item(""));
        slot.rows > 0 || self.is_answer(Subject::Schedule(id)) || (slot.schedule.is_group() && has_items())
    }

    /// Reports whether an item is kept that was deleted with a group. The search begins at `from`, because items go in order.
    fn has_items_left(&self, group: &Schedule, from: &ScheduleKey) -> bool {
        let [first, from] = [group.key.with_item(""), from.clone()].map(|key| (key, ScheduleId(0)));
        let later = self.schedules.deleted.range(&from..).take_while(|(key, _)| key.is_within(&group.key));
        let mut items = later.chain(self.schedules.deleted.range(&first..&from));
        !self.is_before_11()
            && items.any(|(_, id)| self.slots[id].schedule.deleted_at() == group.deleted_at())
    }

    /// Forgets a deleted schedule that is named no more, and a group with its last item.
    pub(crate) fn forget_deleted(&mut self, id: ScheduleId) {
        let Some(slot) = self.slots.get(&id) else { return };
        if !slot.schedule.is_deleted() || self.is_still_named(id) {
            return;
        }
        let (key, deleted_at) = (slot.schedule.key.clone(), slot.schedule.deleted_at());
        let entry = (key, id);
        self.schedules.deleted.remove(&entry);
        self.forget_backfills(id);
        if self.slots[&id].schedule.coverage().is_some() {
            self.set_coverage(id, Coverage::default());
        }
        self.unwatch_late_ends(id);
        self.weigh(Sign::Minus, id);
        self.slots.remove(&id);
        self.touch(BlockId::of_schedule(id));
        if entry.0.item().is_some() && !self.is_before_11() {
            let name = entry.0.declared();
            let groups = self.deleted_named(&name).filter(|it| it.deleted_at() == deleted_at);
            let empty: Vec<_> =
                groups.filter(|it| !self.has_items_left(it, &entry.0)).map(|it| it.id).collect();
            empty.into_iter().for_each(|group| self.forget_deleted(group));
        }
    }
}

impl<'a> Step<'a> {
    /// Forgets the schedules that deleted themselves.
    pub(crate) fn forget_leaving(&mut self) {
        for id in std::mem::take(&mut self.leaving) {
            self.state.forget_deleted(id);
        }
    }

    /// Tells watchers that a schedule was deleted.
    fn tell_of_deleted(&mut self, id: ScheduleId) {
        let schedule = &self.state.slots[&id].schedule;
        let labels = schedule.definition.labels.clone();
        let deleted = DeletedSchedule { key: schedule.key.clone(), uid: schedule.uid.clone(), labels };
        self.changes.deleted.push(deleted);
    }
}
