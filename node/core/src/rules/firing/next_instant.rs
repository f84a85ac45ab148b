//! The next instant of a schedule, and the edits that move it.
//!
//! A command that moves or ends instants is rejected as `NotCaughtUp` while an instant up to now has no row. The API
//! lets the ticker go first and tries again. So no edit loses an instant (LEDGER-2).
//!
//! The *watermark* is the time up to which a schedule's instants are dealt with: none of them gets a row any more.
//! The next instant is *outdated* if a calendar has changed since it was computed. The leader then computes it again.

use crate::data::command::{Outcome, Rejection, Retime, Retimed, ScheduleChange};
use crate::data::coverage::Window;
use crate::data::definition::{CompletionAction, Definition};
use crate::data::feature::Feature;
use crate::data::ids::{Revision, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::schedule::Schedule;
use crate::data::stored::BlockId;
use crate::data::tables::DueIndex;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Refuses a next instant that a schedule cannot move to now. Returns the instant if it has passed.
    pub(crate) fn check_retime(
        &self,
        id: ScheduleId,
        next: Option<UnixMillis>,
    ) -> Result<Option<UnixMillis>, Rejection> {
        self.caught_up(id)?;
        let passed = self.passed(&self.state.slots[&id].schedule.key, next)?;
        self.state.after_watermark(id, if passed.is_none() { next } else { None })?;
        Ok(passed)
    }

    /// Moves the next instant for a new timing, and the watermark to the time from which that timing counts.
    pub(crate) fn retime(&mut self, id: ScheduleId, next: Option<UnixMillis>) {
        if !self.state.has(Feature::Coverage) {
            return self.retime_until_6(id, next);
        }
        if self.state.slots[&id].schedule.next_fire_at != next || next.is_none() {
            self.take_back_slip(id);
        }
        self.move_next(id, next);
        if let Some(retired_at) = self.state.slots[&id].schedule.retired_at() {
            // OWNER-3: the new timing counts from the retirement. A schedule for the 1st is retired on 20 June, and returns on
            // 20 July as one for the 15th. It has missed 15 July, but not 15 June.
            // An item whose group goes on, and has not fired since, has missed nothing. Its new timing counts from now.
            let group = &self.state.slots[&self.state.declared(id)].schedule;
            let after = match group.retired_at() {
                Some(_) if self.state.is_before_11() => retired_at,
                Some(of_group) => of_group.min(retired_at),
                None if group.handed_until > retired_at => retired_at,
                None => self.now,
            };
            let schedule = &mut self.state.slot_mut(id).schedule;
            schedule.watermark = schedule.watermark.max(after);
            return;
        }

        let schedule = &mut self.state.slot_mut(id).schedule;
        schedule.watermark = schedule.watermark.max(self.now);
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
            self.state.firing.due.remove(former, id);
        }
        if let Some(next) = next {
            self.state.firing.due.insert(next, id);
        }
    }

    /// Lets a timing go on at an instant. With [`Schedule::UNTIMED`], the leader computes the first one after the watermark.
    pub(crate) fn restart_timing(&mut self, id: ScheduleId, next: Option<UnixMillis>, timed_with: Revision) {
        let definition = &self.state.slots[&id].schedule.definition;
        if definition.timing_upstream().is_none() && !self.state.withholds_next_instant(id, definition) {
            self.move_next(id, next);
            self.state.set_timed_with(id, timed_with);
            self.state.watch_calendars(id);
        }
        self.renew_lineage(id);
        self.reconcile(id);
    }

    /// Goes on after the last run of a timing that names no next instant. A fixed delay begins to count; a
    /// schedule that is over may delete itself, once nothing else of it runs.
    pub(crate) fn after_last_run(&mut self, id: ScheduleId, ended_at: UnixMillis) {
        if self.state.firing.outdated.contains(&id) {
            // The calendars changed: there may be a next instant.
            return;
        }
        let schedule = &self.state.slots[&id].schedule;
        // A second deletion would take the name from a new schedule that has it by now.
        if schedule.is_retired() || (schedule.is_deleted() && !self.state.is_before_11()) {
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
                self.state.firing.due.insert(next, id);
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

    /// LEDGER-2: a change that moves or ends instants waits until all instants before it have their rows.
    /// They are unknown while the calendars of the schedule are newer than its next instant.
    pub(crate) fn caught_up(&self, id: ScheduleId) -> Result<(), Rejection> {
        let schedule = &self.state.slots[&id].schedule;
        if self.state.next_instant(schedule).is_some_and(|next| next <= self.now)
            || self.state.firing.outdated.contains(&id)
        {
            return Err(Rejection::NotCaughtUp { key: schedule.key.clone() });
        }
        Ok(())
    }

    /// Returns the next instant if it has passed, as that of a one-off which was asked for late. Refuses it if a schedule of
    /// this name has already fired at it. Levels below 7 refuse each past instant.
    pub(crate) fn passed(
        &self,
        key: &ScheduleKey,
        next: Option<UnixMillis>,
    ) -> Result<Option<UnixMillis>, Rejection> {
        let Some(at) = next.filter(|next| *next <= self.now) else { return Ok(None) };
        if !self.state.takes_past_instant(at) {
            return Err(Rejection::Malformed { why: "next instant is not after now" });
        }
        self.state.has_not_fired(key, at).map(|()| Some(at))
    }

    /// Moves the next instants of schedules whose calendars changed.
    pub(crate) fn retime_outdated(&mut self, retimed: Vec<Retimed>) -> Outcome {
        let mut moved = 0;
        for retimed in retimed {
            let id = retimed.schedule;
            let Some(slot) = self.state.slots.get(&id) else { continue };
            let schedule = &slot.schedule;
            let fits = schedule.generation == retimed.generation
                && !schedule.is_deleted()
                && self.state.firing.outdated.contains(&id)
                && self.state.calendars_revision(id) == retimed.calendars
                && retimed.next_fire_at.is_none_or(|next| next > schedule.watermark);
            if !fits {
                continue;
            }
            // A schedule that has begun as many runs as it may stays over.
            let next = if schedule.is_exhausted() { None } else { retimed.next_fire_at };
            moved += u32::from(schedule.next_fire_at != next);
            self.move_next(id, next);
            let schedule = &mut self.state.slot_mut(id).schedule;
            schedule.timed_with = retimed.calendars;
            if schedule.rare().occurrences != retimed.occurrences {
                schedule.change_rare(|rare| rare.occurrences = retimed.occurrences);
            }
            self.state.firing.outdated.remove(&id);
            if next.is_none() {
                self.give_up_catching_up(id);
            }
            // A schedule that deletes itself may have waited for this.
            self.reconcile(id);
        }
        Outcome::Retimed(moved)
    }

    /// Lets an item without any further instant draw level with its group, so that no downstream run waits for its rows.
    fn give_up_catching_up(&mut self, id: ScheduleId) {
        let until = self.state.slots[&self.state.declared(id)].schedule.watermark;
        let item = &self.state.slots[&id].schedule;
        if item.watermark < until && !item.is_retired() && !self.state.counts_idle_items() {
            self.state.slot_mut(id).schedule.watermark = until;
            self.wake_dependents(id);
        }
    }

    /// Moves the watermark over instants that get no rows, because the schedule was retired then.
    pub(crate) fn pass_over(&mut self, id: ScheduleId, until: UnixMillis) {
        let schedule = self.schedule_mut(id);
        schedule.watermark = schedule.watermark.max(until);
    }
}

impl State {
    /// Lets a new schedule know the occurrences that its deleted namesake has had, so that no changed holiday repeats one.
    pub(crate) fn inherit_occurrences(&self, new: &mut Schedule) {
        if new.definition.timing.moves && !self.is_before_11() {
            let former = self.deleted_named(&new.key).next();
            let alike = former.filter(|it| it.definition.timing == new.definition.timing);
            let occurrences = alike.map(|it| it.rare().occurrences.clone()).unwrap_or_default();
            new.change_rare(|rare| rare.occurrences = occurrences);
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

    /// Reports whether a new definition gets no next instant for now: it has begun all runs that `max_runs` allows, or its
    /// fixed delay counts from the end of a run that is open or waits.
    pub(crate) fn withholds_next_instant(&self, id: ScheduleId, definition: &Definition) -> bool {
        let slot = &self.slots[&id];
        let begun = slot.schedule.counters.begun;
        let exhausted = definition.max_runs.is_some_and(|max| begun >= max);
        let delay_waits = definition.timing.fixed_delay.is_some()
            && slot.lanes().delays_timing()
            && !self.counts_delay(id, definition);
        exhausted || delay_waits
    }

    /// Moves the watermark before an instant that has passed, so that it gets a row. If the schedule has never had a run, its first
    /// window starts before that instant, too. Otherwise the windows stay, because earlier runs stand for that time.
    pub(crate) fn go_back_before(&mut self, id: ScheduleId, at: UnixMillis) {
        let slot = self.slot_mut(id);
        slot.schedule.watermark = UnixMillis(at.0 - 1);
        if slot.schedule.counters.ended() == 0 && !slot.is_active() {
            let start = slot.schedule.handed_until.min(slot.schedule.watermark);
            self.start_first_window(id, start);
        }
    }

    /// Schedules whose calendars changed since their next instant was computed.
    pub fn outdated(&self) -> impl Iterator<Item = ScheduleId> + '_ {
        self.firing.outdated.iter().copied()
    }

    /// Reports whether a schedule is one of [`State::outdated`].
    pub fn is_outdated(&self, id: ScheduleId) -> bool {
        self.firing.outdated.contains(&id)
    }

    /// Schedules by instant.
    pub fn due(&self) -> &DueIndex {
        &self.firing.due
    }

    /// Gives a new schedule its first instant, which was computed with a revision of the calendars.
    pub(crate) fn start_timing(
        &mut self,
        schedule: &mut Schedule,
        first: Option<UnixMillis>,
        calendars: Revision,
    ) {
        schedule.next_fire_at = first;
        schedule.timed_with = if schedule.definition.timing.moves { Schedule::UNTIMED } else { calendars };
        if let Some(next) = schedule.next_fire_at {
            self.firing.due.insert(next, schedule.id);
        }
    }

    /// Builds the index of next instants from all schedules.
    pub(crate) fn restore_next_instants(&mut self) {
        let all = self.slots.iter().filter_map(|(id, slot)| Some((slot.schedule.next_fire_at?, id)));
        self.firing.due = DueIndex::of(all.collect());
    }

    pub(crate) fn set_outdated(&mut self, id: ScheduleId, is_outdated: bool) {
        if is_outdated {
            self.firing.outdated.insert(id);
        } else {
            self.firing.outdated.remove(&id);
        }
    }

    /// Notes the revision of the calendars that the next instant of a schedule was computed with.
    pub(crate) fn set_timed_with(&mut self, id: ScheduleId, calendars: Revision) {
        self.slot_mut(id).schedule.timed_with = calendars;
    }

    /// Stores the days that have had their row, for a timing whose instants a calendar can move. The leader encodes and reads them.
    pub(crate) fn set_occurrences(&mut self, id: ScheduleId, occurrences: Vec<u8>) {
        self.slot_mut(id).schedule.change_rare(|rare| rare.occurrences = occurrences);
    }

    /// Gives a new item the watermark of its group.
    pub(crate) fn set_watermark(&mut self, item: ScheduleId, watermark: UnixMillis) {
        self.slot_mut(item).schedule.watermark = watermark;
    }

    fn takes_past_instant(&self, at: UnixMillis) -> bool {
        self.has(Feature::PastInstants) && Window::ALL.has(at)
    }
}

/// The move of the next instant that a schedule takes from an edit (OWNER-3).
pub(crate) fn retime_of(schedule: &Schedule, retime: Retime) -> Retime {
    match retime {
        Retime::From(_) if schedule.is_retired() => Retime::From(None),
        Retime::From(_) | Retime::Keep => retime,
    }
}
