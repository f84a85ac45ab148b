//! Schedules: created, changed and deleted.
//!
//! A command that moves or ends instants is rejected as `NotCaughtUp` while an instant up to now has no row. The API
//! lets the ticker go first and tries again. So no edit loses an instant (LEDGER-2).

use std::sync::Arc;
use std::time::Duration;

use crate::data::command::{Outcome, Rejection, Retime, ScheduleChange};
use crate::data::coverage::{Kind, Window};
use crate::data::definition::{CompletionAction, Definition, Owes, WindowPolicy};
use crate::data::feature::Feature;
use crate::data::ids::{DrawnId, Revision, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::params::have_defaults;
use crate::data::run::{Ending, Reason, Run, RunEvent, RunState, Series};
use crate::data::schedule::{Pause, Schedule};
use crate::data::stored::BlockId;
use crate::data::tables::Slot;
use crate::rules::state::{Edit, Sign};
use crate::rules::{State, Step};

/// Number of schedules of one name, the newest ones, that are asked for their instants and runs.
pub(crate) const NAMESAKES_MAX: usize = 64;

/// Lateness of a row from which on a deletion does not expect it soon. A change of the leader takes less.
const FAR_BEHIND: Duration = Duration::from_secs(5);

impl Step<'_> {
    pub(crate) fn create_schedule(
        &mut self,
        key: ScheduleKey,
        uid: DrawnId,
        definition: Arc<Definition>,
        next_fire_at: Option<UnixMillis>,
        calendars: Revision,
        pause: Option<Pause>,
    ) -> Result<Outcome, Rejection> {
        let now = self.now;
        self.state.name_is_free(&key)?;
        self.state.check_calendars(&key, &definition)?;
        self.check_own_links(&key, &definition)?;
        let next_fire_at = next_fire_at.filter(|_| definition.leader().is_none());
        let passed = self.passed(&key, next_fire_at)?;
        let (key, definition) = (self.state.names.sharing(key), self.state.definitions.share(definition));
        let id = ScheduleId(self.state.totals.next_schedule);
        self.state.totals_mut().next_schedule += 1;
        let mut schedule = Schedule::new(id, uid, key, definition, now);
        schedule.revision = self.revision();
        schedule.next_fire_at = next_fire_at;
        schedule.pause = pause.map(|pause| Box::new(Pause { paused_at: now, skipped: 0, ..pause }));
        schedule.timed_with = if schedule.definition.timing.moves { Schedule::UNTIMED } else { calendars };
        self.state.touch(BlockId::of_schedule(id));
        self.state.names.insert(&schedule.key, id);
        if let Some(next) = next_fire_at {
            self.state.due.insert(next, id);
        }
        if let Some(until) = schedule.pause.as_ref().and_then(|pause| pause.until) {
            self.state.pause_ends.insert((until, id));
        }
        self.state.slots.insert(id, Slot::new(schedule));
        self.state.weigh(Sign::Plus, id);
        self.state.index_items(Sign::Plus, id);
        self.state.watch_calendars(id);
        self.state.watch_links(id);
        self.renew_lineage(id);
        self.tell_of(id, ScheduleChange::Created);
        if let Some(at) = passed {
            self.state.go_back_before(id, at);
        }
        if self.state.has(Feature::Coverage) {
            self.blur_predecessor(id);
        }
        Ok(self.state.schedule_outcome(id))
    }

    /// Stores an equal definition in the newer form of declarations. That is no edit.
    fn renew_form(&mut self, id: ScheduleId, definition: Arc<Definition>) {
        let is_former = |definition: &Definition| definition.declaration.former.is_some();
        if is_former(&self.state.slots[&id].schedule.definition) && !is_former(&definition) {
            self.state.touch(BlockId::of_schedule(id));
            let definition = self.state.definitions.share(definition);
            self.state.slot_mut(id).schedule.definition = definition;
        }
    }

    pub(crate) fn update_schedule(
        &mut self,
        key: ScheduleKey,
        expected: Option<Revision>,
        definition: Arc<Definition>,
        retime: Retime,
        calendars: Revision,
    ) -> Result<Outcome, Rejection> {
        let id = self.state.find_at(&key, expected)?;
        let edit = self.edit_of(id, &definition);
        if edit == Edit::Nothing {
            self.renew_form(id, definition);
            return Ok(self.state.schedule_outcome(id));
        }
        self.state.check_calendars(&key, &definition)?;
        if self.state.open_backfill(id).is_some() {
            have_defaults(&key, &definition)?;
        }
        self.check_own_links(&key, &definition)?;
        if definition.chain != self.state.slots[&id].schedule.definition.chain {
            self.state.check_debts_arrived(id)?;
        }
        let is_led_anew = definition.leader() != self.state.slots[&id].schedule.definition.leader();
        if is_led_anew && self.state.is_firing(self.state.timed_by(&self.state.slots[&id].schedule).id) {
            // CHORE-3.
            return Err(Rejection::NotCaughtUp { key });
        }
        let retime = match definition.leader() {
            Some(_) if is_led_anew => Retime::From(None),
            Some(_) => Retime::Keep,
            None => retime_of(&self.state.slots[&id].schedule, retime),
        };
        if let Retime::From(next) = retime {
            let passed = self.may_retime(id, next)?;
            let waits = self.state.waits_for_its_end(id, &definition);
            if let Some(rows) = self.state.slots[&id].schedule.unmoved_rows(&definition.timing) {
                self.state.slot_mut(id).schedule.change_rare(|rare| rare.occurrences = rows);
            }
            self.retime(id, next.filter(|_| !waits));
            if let Some(at) = passed.filter(|_| !waits) {
                self.state.go_back_before(id, at);
            }
        }
        let in_use = self.state.slots[&id].is_active();
        let definition = self.state.definitions.share(definition);
        self.state.weigh(Sign::Minus, id);
        let schedule = self.schedule_mut(id);
        if edit == Edit::ChangesRuns {
            if in_use {
                // Runs that are due already keep the definition that they were made from.
                let former = (schedule.generation, schedule.definition.clone());
                schedule.change_rare(|rare| rare.retired.extend([former]));
            }
            schedule.generation = schedule.generation.next();
        }
        self.state.unwatch_calendars(id);
        self.unwatch_links(id);
        let schedule = &mut self.state.slot_mut(id).schedule;
        schedule.definition = definition;
        if schedule.definition.policies.window == WindowPolicy::SinceInstant {
            schedule.change_rare(|rare| rare.covered_until = None);
        }
        if let Retime::From(_) = retime {
            schedule.timed_with =
                if schedule.definition.timing.moves { Schedule::UNTIMED } else { calendars };
        }
        self.state.weigh(Sign::Plus, id);
        self.state.watch_calendars(id);
        self.state.watch_links(id);
        self.renew_lineage(id);
        self.reconcile(id);
        Ok(self.state.schedule_outcome(id))
    }

    /// Refuses a next instant that a schedule cannot move to now. Gives the instant if it has passed.
    pub(crate) fn may_retime(
        &self,
        id: ScheduleId,
        next: Option<UnixMillis>,
    ) -> Result<Option<UnixMillis>, Rejection> {
        self.caught_up(id)?;
        let passed = self.passed(&self.state.slots[&id].schedule.key, next)?;
        self.state.after_watermark(id, next.filter(|_| passed.is_none()))?;
        Ok(passed)
    }

    /// Moves the next instant. The instants up to now are done with.
    fn retime(&mut self, id: ScheduleId, next: Option<UnixMillis>) {
        self.move_next(id, next);
        if let Some(retired_at) = self.state.slots[&id].schedule.retired_at() {
            // OWNER-3. A schedule for the 1st is retired on 20 June, and returns as one for the 15th: 15 June is not due.
            // An item that has missed no instant of its group takes the new timing as the other items do.
            let group = &self.state.slots[&self.state.declared(id)].schedule;
            let after =
                if group.is_retired() || group.handed_until > retired_at { retired_at } else { self.now };
            let schedule = &mut self.state.slot_mut(id).schedule;
            schedule.watermark = schedule.watermark.max(after);
            return;
        }
        let has_account = self.state.has(Feature::Coverage);
        let schedule = &mut self.state.slot_mut(id).schedule;
        schedule.watermark = schedule.watermark.max(self.now);
        if !has_account {
            schedule.handed_until = schedule.watermark;
        }
    }

    /// Moves the next instant. The caller reconciles the schedule, because runs may begin once it is not behind
    /// any more.
    pub(crate) fn move_next(&mut self, id: ScheduleId, next: Option<UnixMillis>) {
        self.state.touch(BlockId::of_schedule(id));
        self.tell_of(id, ScheduleChange::Changed);
        let schedule = &mut self.state.slot_mut(id).schedule;
        let next = if schedule.is_retired() { None } else { next };
        schedule.catching_up &= next.is_some_and(|next| next <= self.now);
        if let Some(former) = std::mem::replace(&mut schedule.next_fire_at, next) {
            self.state.due.remove(former, id);
        }
        if let Some(next) = next {
            self.state.due.insert(next, id);
        }
    }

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

    /// Reports whether items or a follower are far behind, but only with instants that their pause would skip.
    ///
    /// They can ask for more rows a second than a cluster makes, and then never catch up. A deletion is the way out.
    fn is_behind_in_pause(&self, id: ScheduleId) -> bool {
        let schedule = &self.state.slots[&id].schedule;
        let fans_out = schedule.definition.each.is_some() || schedule.definition.leader().is_some();
        let (Some(pause), Some(next)) = (&schedule.pause, self.state.next_instant(schedule)) else {
            return false;
        };
        self.state.has(Feature::DeletionWhileBehind)
            && fans_out
            && pause.covers(next)
            && pause.holds(self.now)
            && self.now.since(next) >= FAR_BEHIND
    }

    /// Deletes a schedule. Runs that wait become CANCELLED, and runs that are running end as they end.
    pub(crate) fn mark_deleted(&mut self, id: ScheduleId) -> Outcome {
        let now = self.now;
        self.unwatch_links(id);
        let slot = self.state.slot_mut(id);
        slot.schedule.change_rare(|rare| rare.deleted_at = Some(now));
        let key = slot.schedule.key.clone();
        let until = slot.schedule.pause.as_ref().and_then(|pause| pause.until);
        let active: Vec<_> = slot.lanes().active().collect();
        let ready = slot.take_ready();
        if let Some(until) = until {
            self.state.pause_ends.remove(&(until, id));
        }
        self.state.names.remove(&key);
        self.state.index_items(Sign::Minus, id);
        self.state.index_ownership(Sign::Minus, id);
        self.state.unwatch_calendars(id);
        self.cancel_backfills(id);
        for id in ready {
            self.state.ready.remove(&id);
        }
        let mut cancelled = 0;
        for run in active {
            if matches!(self.state.runs[&run].state, RunState::Due { .. }) {
                self.end_waiting(run, &RunEvent::Cancel(Reason::ScheduleDeleted));
                cancelled += 1;
            }
        }
        self.state.forget_former_definitions(id);
        self.keep_judgements(id, Vec::new());
        self.rebook(id, &[Window::ALL], Kind::dismissed);
        let schedule = Box::new(self.schedule_mut(id).clone());
        self.state.deleted.insert((key, id));
        self.tell_of_deleted(id);
        Outcome::Deleted { schedule, cancelled }
    }

    /// Goes on after the last run of a timing that names no next instant. A fixed delay begins to count; a
    /// schedule that is over may delete itself, once nothing else of it runs.
    pub(crate) fn after_last_run(&mut self, id: ScheduleId, ended_at: UnixMillis) {
        if self.state.outdated.contains(&id) {
            // The calendars changed: there may be a next instant.
            return;
        }
        let schedule = &self.state.slots[&id].schedule;
        if schedule.is_retired() {
            return;
        }
        let timing = &schedule.definition.timing;
        if let Some(delay) = timing.fixed_delay
            && !schedule.is_exhausted()
        {
            let next = ended_at.max(schedule.watermark).plus(delay);
            if timing.end_at.is_none_or(|end| next < end) {
                self.state.touch(BlockId::of_schedule(id));
                self.tell_of(id, ScheduleChange::Changed);
                self.state.slot_mut(id).schedule.next_fire_at = Some(next);
                self.state.due.insert(next, id);
                return;
            }
        }
        let deletes_itself = schedule.definition.completion == CompletionAction::Delete;
        // An open backfill may be between two of its rows.
        let is_idle = !self.state.slots[&id].is_active() && self.state.open_backfill(id).is_none();
        let is_in_chain = || self.state.goes_on(schedule) || self.state.dependents(id).next().is_some();
        if deletes_itself && is_idle && !is_in_chain() && self.state.is_done(id) {
            self.mark_deleted(id);
            self.leaving.push(id);
        }
    }

    // ---- conditions

    fn check_own_links(&self, key: &ScheduleKey, definition: &Definition) -> Result<(), Rejection> {
        if self.are_links_checked { Ok(()) } else { self.state.check_links(key, definition, &[]) }
    }

    /// LEDGER-2: a change that moves or ends instants waits until all instants before it have their rows.
    /// They are unknown while the calendars of the schedule are newer than its next instant.
    pub(crate) fn caught_up(&self, id: ScheduleId) -> Result<(), Rejection> {
        let schedule = &self.state.slots[&id].schedule;
        if self.state.next_instant(schedule).is_some_and(|next| next <= self.now)
            || self.state.outdated.contains(&id)
        {
            return Err(Rejection::NotCaughtUp { key: schedule.key.clone() });
        }
        Ok(())
    }

    /// The next instant if it has passed, as that of a one-off which was asked for late. It is refused if a schedule of
    /// this name has had it, and below feature level 7.
    pub(crate) fn passed(
        &self,
        key: &ScheduleKey,
        next: Option<UnixMillis>,
    ) -> Result<Option<UnixMillis>, Rejection> {
        let Some(at) = next.filter(|next| *next <= self.now) else { return Ok(None) };
        if !self.state.has(Feature::PastInstants) || !Window::ALL.has(at) {
            return Err(Rejection::Malformed { why: "next instant is not after now" });
        }
        self.state.has_not_fired(key, at).map(|()| Some(at))
    }

    /// The schedule, marked as changed by a user.
    pub(crate) fn schedule_mut(&mut self, id: ScheduleId) -> &mut Schedule {
        self.state.touch(BlockId::of_schedule(id));
        self.tell_of(id, ScheduleChange::Changed);
        let revision = self.revision();
        let schedule = &mut self.state.slot_mut(id).schedule;
        schedule.revision = revision;
        schedule.updated_at = self.now;
        schedule
    }
}

impl State {
    fn name_is_free(&self, key: &ScheduleKey) -> Result<(), Rejection> {
        if self.id_named(key).is_some() {
            return Err(Rejection::ScheduleExists { key: key.clone() });
        }
        if self.has(Feature::KeptItems) && key.item().is_some() {
            // Its group has checked the limit. The item that it replaces may be kept for a while.
            return Ok(());
        }
        let max = self.namespace(&key.namespace).and_then(|namespace| namespace.schedules_max);
        match max.filter(|max| self.schedules_in(&key.namespace) >= *max) {
            Some(max) => Err(Rejection::TooManySchedules { namespace: key.namespace.clone(), max }),
            None => Ok(()),
        }
    }

    /// RUN-1: refuses an instant that has its row. That happens when a fire is committed between the reading
    /// and the writing of an edit, or when the clock of this leader is behind that of the former one.
    fn after_watermark(&self, id: ScheduleId, next: Option<UnixMillis>) -> Result<(), Rejection> {
        let schedule = &self.slots[&id].schedule;
        if next.is_some_and(|next| next <= schedule.watermark) {
            return Err(Rejection::NotCaughtUp { key: schedule.key.clone() });
        }
        Ok(())
    }

    /// Reports whether the timing of a new definition names no instant for now: all of its runs have begun,
    /// or its fixed delay counts from the end of a run that is open or waits.
    pub(crate) fn waits_for_its_end(&self, id: ScheduleId, definition: &Definition) -> bool {
        let slot = &self.slots[&id];
        let begun = slot.schedule.counters.begun;
        let exhausted = definition.max_runs.is_some_and(|max| begun >= max);
        let counting = definition.timing.fixed_delay.is_some()
            && slot.lanes().delays_timing()
            && !self.counts_delay(id, definition);
        exhausted || counting
    }

    /// Refuses an instant that the schedule of a name has had, or a deleted one that is still kept.
    pub fn has_not_fired(&self, key: &ScheduleKey, at: UnixMillis) -> Result<(), Rejection> {
        match self.namesake_that_had(key, at) {
            Some(_) => Err(Rejection::AlreadyFired { key: key.clone(), at }),
            None => Ok(()),
        }
    }

    /// The newest schedule of a name that has had an instant. It may be deleted.
    pub fn namesake_that_had(&self, key: &ScheduleKey, at: UnixMillis) -> Option<&Schedule> {
        let has_had = |schedule: &&Schedule| match self.run_at(schedule.id, at, Series::Timing) {
            Some(run) => !was_taken_back(run),
            None => schedule.handed_until == at && schedule.counters.ended() > 0,
        };
        let namesakes = self.schedule_named(key).into_iter().chain(self.deleted_named(key));
        namesakes.take(NAMESAKES_MAX).find(has_had)
    }

    /// The newest instant that a deleted schedule of a name has had, as far as the ledger keeps it.
    pub fn fired_until(&self, key: &ScheduleKey) -> Option<UnixMillis> {
        let newest = |schedule: &Schedule| {
            let rows = self.rows_before(schedule.id, (schedule.watermark, Series::LAST));
            let mut rows = rows.filter(|run| run.series() == Series::Timing).peekable();
            if rows.peek().is_none() {
                return (schedule.counters.ended() > 0).then_some(schedule.watermark);
            }
            rows.find(|run| !was_taken_back(run)).map(|run| run.nominal_at)
        };
        self.deleted_named(key).take(NAMESAKES_MAX).filter_map(newest).max()
    }

    /// Makes room for an instant that has passed, so that it gets a row. As the first one it gets a window, too: time
    /// that was handed out is never taken back.
    fn go_back_before(&mut self, id: ScheduleId, at: UnixMillis) {
        let slot = self.slot_mut(id);
        slot.schedule.watermark = UnixMillis(at.0 - 1);
        if slot.schedule.counters.ended() == 0 && !slot.is_active() {
            slot.schedule.handed_until = slot.schedule.handed_until.min(slot.schedule.watermark);
        }
    }

    /// Refuses to delete a schedule that owes each period, unless its debts are dismissed with it.
    pub fn may_delete(&self, id: ScheduleId, dismiss: bool) -> Result<(), Rejection> {
        self.may_delete_items(&self.slots[&id].schedule, dismiss)?;
        self.may_delete_alone(id, dismiss)
    }

    pub(crate) fn may_delete_alone(&self, id: ScheduleId, dismiss: bool) -> Result<(), Rejection> {
        let schedule = &self.slots[&id].schedule;
        let asks = schedule.definition.liveness.owes == Owes::Each && !dismiss;
        match asks.then(|| self.periods_alone(id).debts().all).flatten() {
            Some(owed) => Err(Rejection::Owing { key: schedule.key.clone(), count: owed.count }),
            None => Ok(()),
        }
    }

    /// Reports whether a schedule that deletes itself may go. It stays while it needs a person.
    fn is_done(&self, id: ScheduleId) -> bool {
        let schedule = &self.slots[&id].schedule;
        if self.has(Feature::Coverage) && self.unknown_runs(id).next().is_some() {
            return false;
        }
        if schedule.coverage().is_none() {
            return self.has_had_its_run(id);
        }
        let periods = self.periods(id);
        let last = periods.state_at(schedule.handed_until);
        let is_given_up =
            matches!(last, Some(Kind::Dismissed | Kind::Blurred)) && schedule.counters.ended() > 0;
        periods.debts().pressing.is_none()
            && (schedule.stale_windows().is_empty() || schedule.definition.liveness.owes == Owes::Latest)
            && (self.has_had_its_run(id) || (is_given_up && schedule.pause.is_none()))
    }

    /// Reports whether a schedule that deletes itself has had its run. It stays if its only run was skipped or came
    /// too late, as that can still be triggered, and while it is paused, as a resume may make up for skipped
    /// instants.
    fn has_had_its_run(&self, id: ScheduleId) -> bool {
        let schedule = &self.slots[&id].schedule;
        let counters = &schedule.counters;
        if !self.has(Feature::SelfDeletionAfterRun) {
            return counters.ended() > 0;
        }
        let has_begun = counters.succeeded > 0 || counters.unsuccessful > 0;
        let is_cancelled = |run: &Run| matches!(run.state.ending(), Some(Ending::Cancelled(_)));
        let last = || self.rows_before(id, (UnixMillis(i64::MAX), Series::LAST)).next();
        schedule.pause.is_none() && (has_begun || last().is_some_and(is_cancelled))
    }

    pub(crate) fn find(&self, key: &ScheduleKey) -> Result<ScheduleId, Rejection> {
        self.id_named(key).ok_or_else(|| Rejection::ScheduleNotFound { key: key.clone() })
    }

    pub(crate) fn find_at(
        &self,
        key: &ScheduleKey,
        expected: Option<Revision>,
    ) -> Result<ScheduleId, Rejection> {
        let id = self.find(key)?;
        let current = self.slots[&id].schedule.revision;
        match expected {
            Some(expected) if expected != current => {
                Err(Rejection::RevisionMismatch { key: key.clone(), current })
            }
            _ => Ok(id),
        }
    }

    pub(crate) fn schedule_outcome(&self, id: ScheduleId) -> Outcome {
        Outcome::Schedule(Box::new(self.slots[&id].schedule.clone()))
    }
}

/// The move of the next instant that a schedule takes from an edit (OWNER-3).
pub(crate) fn retime_of(schedule: &Schedule, retime: Retime) -> Retime {
    match retime {
        Retime::From(_) if schedule.is_retired() => Retime::From(None),
        Retime::From(_) | Retime::Keep => retime,
    }
}

/// Reports whether the deletion of its schedule ended a run before it began.
fn was_taken_back(run: &Run) -> bool {
    run.attempt.0 == 0 && run.reason() == Some(Reason::ScheduleDeleted)
}
