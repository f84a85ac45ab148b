//! Pauses: holds are set and lifted, and a resume makes up for the pause.
//!
//! - HOLD-1: a schedule is paused while any of its holds lasts. A hold is changed only by its own actor and reason.
//! - HOLD-2: when the last hold of a person ends, its periods become owed or undecided, unless a resume says otherwise.
//!   A removed item owes them at once.

use arcstr::ArcStr;

use crate::data::backfill::{BackfillMode, BackfillRequest, BackfillScope};
use crate::data::command::{Outcome, Rejection, ResumeMissed, ScheduleChange};
use crate::data::coverage::{Consent, PeriodKind, Window};
use crate::data::feature::Feature;
use crate::data::ids::{Revision, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::params::{Values, have_defaults};
use crate::data::run::{Series, Trigger};
use crate::data::schedule::{BELFRY, HOLDS_MAX, Hold, Pause};
use crate::data::stored::BlockId;
use crate::rules::firing::MANUAL_WAITING_MAX;
use crate::rules::state::Sign;
use crate::rules::{State, Step};

impl Step<'_> {
    pub(crate) fn pause_schedule(
        &mut self,
        key: ScheduleKey,
        expected: Option<Revision>,
        hold: Hold,
    ) -> Result<Outcome, Rejection> {
        let id = self.state.find_at(&key, expected)?;
        let pause = self.may_pause(id, hold)?;
        let former = self.state.slots[&id].schedule.pause.clone();
        self.set_pause(id, Some(pause));
        if let Some(former) = former.filter(|former| !former.holds(self.now)) {
            self.leave_owed(id, &former);
        }
        self.schedule_mut(id);
        self.reconcile(id);
        Ok(self.state.schedule_outcome(id))
    }

    /// Refuses a hold that a schedule cannot take now. Gives its pause with the hold.
    pub(crate) fn may_pause(&self, id: ScheduleId, hold: Hold) -> Result<Pause, Rejection> {
        if hold.until.is_some_and(|until| until <= self.now) {
            return Err(Rejection::Malformed { why: "the pause ends before it begins" });
        }
        if self.state.slots[&id].schedule.pause.as_ref().is_some_and(|former| !former.holds(self.now)) {
            // The instants inside the former pause must have their SKIPPED rows before another one begins.
            self.caught_up(id)?;
        }
        self.state.pause_with(id, hold)
    }

    pub(crate) fn resume_schedule(
        &mut self,
        key: ScheduleKey,
        expected: Option<Revision>,
        reason: Option<&str>,
        (missed, since): (ResumeMissed, Option<UnixMillis>),
        actor: ArcStr,
    ) -> Result<Outcome, Rejection> {
        let id = self.state.find_at(&key, expected)?;
        let Some(pause) = self.state.slots[&id].schedule.pause.clone() else {
            return Ok(self.state.schedule_outcome(id));
        };
        if let Some(left) = self.may_resume(id, reason, missed)? {
            if left.holds_at(self.now) != pause.holds_at(self.now) {
                self.set_pause(id, Some(left.clone()));
                self.end_trials(id, &pause);
                if pause.is_automatic() && !left.is_automatic() {
                    self.state.clear_failures(id);
                }
                self.schedule_mut(id);
                if left.is_plain() && !self.state.is_before_11() {
                    self.leave_to_other_scheduler(id, Window::new(pause.own_time().end, Window::ALL.end));
                    if !pause.is_plain() && self.state.slots[&id].schedule.is_removed() {
                        self.owe_paused_work(id);
                    }
                }
                if missed == ResumeMissed::Owe && left.without_automatic_holds().is_none() {
                    self.leave_owed(id, &pause);
                    self.reconcile(id);
                }
            }
            return Ok(self.state.schedule_outcome(id));
        }
        let own_from = since.map_or(pause.paused_at, |since| pause.paused_at.max(UnixMillis(since.0 - 1)));
        self.resume(id, &Pause { paused_at: own_from, ..(*pause).clone() }, missed, actor)?;
        if own_from > pause.paused_at && !pause.is_plain() {
            // A person may have paused the schedule before the other scheduler got it.
            self.leave_owed(id, &pause);
        }
        self.leave_to_other_scheduler(id, Window::new(pause.paused_at, own_from));
        self.end_trials(id, &pause);
        self.schedule_mut(id);
        self.reconcile(id);
        Ok(self.state.schedule_outcome(id))
    }

    /// Refuses a resume that a paused schedule cannot take now. Gives the pause that its other holds leave.
    pub(crate) fn may_resume(
        &self,
        id: ScheduleId,
        reason: Option<&str>,
        missed: ResumeMissed,
    ) -> Result<Option<Pause>, Rejection> {
        let left = self.state.pause_without(id, reason, missed, self.now)?;
        let was_plain = self.state.slots[&id].schedule.pause.as_deref().is_none_or(Pause::is_plain);
        if left.as_ref().is_none_or(|left| left.is_plain() && !was_plain && !self.state.is_before_11()) {
            // The instants inside the pause must have their SKIPPED rows before it ends, or before a hand-over does.
            self.caught_up(id)?;
        }
        Ok(left)
    }

    /// Refuses to make up for a pause. The runs get no values from a caller, and a schedule has one backfill at a time.
    pub(crate) fn may_make_up(&self, id: ScheduleId, by_backfill: bool) -> Result<(), Rejection> {
        let schedule = &self.state.slots[&id].schedule;
        have_defaults(&schedule.key.declared(), &schedule.definition)?;
        if by_backfill {
            self.state.no_backfill_is_open(id)?;
        }
        Ok(())
    }

    /// Ends a pause. To make up for it, its periods become owed. So those that get no run stay owed.
    pub(crate) fn resume(
        &mut self,
        id: ScheduleId,
        pause: &Pause,
        missed: ResumeMissed,
        actor: ArcStr,
    ) -> Result<(), Rejection> {
        let inside = Window::new(pause.paused_at, Window::ALL.end);
        // The instants that Belfry's own hold has skipped are owed already.
        let is_skipped = |kind: PeriodKind| matches!(kind, PeriodKind::Paused | PeriodKind::Missed);
        let is_wanted =
            |kind: PeriodKind| (is_skipped(kind) || kind == PeriodKind::PossiblyDone) && missed.makes_up();
        let wanted: Vec<_> =
            self.state.periods_alone(id).ending_in(inside).filter(|span| is_wanted(span.kind)).collect();
        let paused = || wanted.iter().filter(|span| is_skipped(span.kind));
        let backfill = match missed {
            ResumeMissed::FireAll { from_at, expected } => {
                let newest =
                    paused().flat_map(|span| span.periods()).rev().take_while(|period| period.end >= from_at);
                newest.zip(1..=expected).last()
            }
            ResumeMissed::Skip | ResumeMissed::Owe | ResumeMissed::Coalesce => None,
        };
        if paused().next().is_some() {
            self.may_make_up(id, backfill.is_some())?;
        }
        if let Some((oldest, expected)) = backfill {
            let (mode, scope) =
                (BackfillMode::Missing, BackfillScope { owed_only: true, ..Default::default() });
            let (from_at, until_at) = (oldest.end, self.state.slots[&id].schedule.handed_until.next());
            let (reason, actor) = (format!("resumed from: {}", pause.reason).into(), actor.clone());
            self.add_backfill(
                id,
                BackfillRequest { from_at, until_at, mode, scope, expected, actor, reason },
            );
        }
        self.set_pause(id, None);
        // Periods that another run holds are wanted, too: that run may end without doing their work.
        let stored = self.state.slots[&id].schedule.coverage().into_iter().flat_map(|all| &all.stretches);
        let stored = stored.filter(|span| is_wanted(span.kind)).filter_map(|span| span.ending_in(inside));
        let windows: Vec<_> = stored.map(|span| span.window()).collect();
        self.rebook(id, &windows, |kind| {
            Some(if is_skipped(kind) { PeriodKind::Missed } else { PeriodKind::PossiblyDoneAndOwed })
        });
        self.owe_downstream(id, &windows);
        if let Some(oldest) = paused().next() {
            self.weigh_newly_owed(id, oldest.first);
        }
        self.note_missed(id, &windows);
        if missed == ResumeMissed::Owe {
            self.leave_owed(id, pause);
        }
        if missed == ResumeMissed::Coalesce {
            let mut runs: Vec<(Window, u64)> = Vec::new();
            let schedule = &self.state.slots[&id].schedule;
            let periods = self.state.periods_alone(id);
            let undoubted = paused().flat_map(|span| {
                let admitted = self.state.admitted(schedule, &periods, span.window(), Consent::Named);
                admitted.into_iter().flat_map(|it| span.cut(it))
            });
            for span in undoubted {
                match runs.last_mut().filter(|(window, _)| window.end == span.start) {
                    Some((window, count)) => {
                        (window.end, *count) = (span.end, *count + u64::from(span.count))
                    }
                    None => runs.push((span.window(), span.count.into())),
                }
            }
            // A trigger may have that very nominal time. A later one would reach into the next window.
            runs.retain(|(window, _)| self.state.run_at(id, window.end, Series::Manual).is_none());
            for (window, count) in runs.into_iter().take(MANUAL_WAITING_MAX) {
                self.add_resume(id, window, count, actor.clone());
            }
        }
        Ok(())
    }

    /// Adds one run for some instants of a pause.
    pub(crate) fn add_resume(&mut self, id: ScheduleId, window: Window, instants: u64, actor: ArcStr) {
        let run = self.add_manual(window.end, id, Trigger::Resume, actor, Values::default());
        let run = self.state.runs.get_mut(&run).expect("it was just added");
        run.window_start_at = window.start;
        run.merged_count = u32::try_from(instants).unwrap_or(u32::MAX);
        let run = run.id;
        self.state.give_keys(run);
    }

    /// Ends the holds of people whose time is up, once the instants inside them have their rows.
    pub(crate) fn end_pauses(&mut self, schedules: Vec<ScheduleId>) -> Outcome {
        let mut ended = 0;
        for id in schedules {
            let Some(slot) = self.state.slots.get(&id) else { continue };
            let Some(pause) = slot.schedule.pause.clone() else { continue };
            let over = self.state.pause_end(id).is_some_and(|until| {
                let has_rows = self.state.next_instant(&slot.schedule).is_none_or(|next| next >= until);
                until <= self.now && has_rows && !self.state.is_outdated(id)
            });
            if over {
                self.set_pause(id, pause.with_only_automatic_holds());
                self.leave_owed(id, &pause);
                self.schedule_mut(id);
                self.reconcile(id);
                ended += 1;
            }
        }
        Outcome::Expired(ended)
    }

    /// Leaves the periods of a pause to a person, also those of the items that are off their list (HOLD-2).
    fn leave_owed(&mut self, id: ScheduleId, pause: &Pause) {
        self.owe_pause(id, pause);
        if self.state.slots[&id].schedule.is_group() && !self.state.is_before_11() {
            self.owe_paused_absence(id, pause.own_time());
        }
    }

    /// Replaces the pause of a schedule, and watches its end.
    pub(crate) fn set_pause(&mut self, id: ScheduleId, pause: Option<Pause>) {
        self.state.touch(BlockId::of_schedule(id));
        self.tell_of(id, ScheduleChange::Changed);
        let until = pause.as_ref().and_then(Pause::runs_out_at);
        if pause.is_none() && !self.state.keeps_failures(id) {
            // A person has looked at the failures before the pause: they count no more.
            self.state.clear_failures(id);
        }
        self.state.weigh(Sign::Minus, id);
        let former = std::mem::replace(&mut self.state.slot_mut(id).schedule.pause, pause.map(Box::new));
        self.state.weigh(Sign::Plus, id);
        if let Some(until) = former.and_then(|former| former.runs_out_at()) {
            self.state.schedules.pause_ends.remove(&(until, id));
        }
        if let Some(until) = until {
            self.state.schedules.pause_ends.insert((until, id));
        }
    }
}

impl State {
    /// Reports whether the count of failures outlasts a pause. It is the only record that a failed trigger is not yet
    /// answered, so it starts again only where `pause_after_failures` needs that.
    fn keeps_failures(&self, id: ScheduleId) -> bool {
        if !self.has(Feature::Coverage) {
            return self.keeps_failures_until_6();
        }
        let schedule = &self.slots[&id].schedule;
        let last = schedule.counters.last_failure.get().and_then(|(run, _)| self.run(run));
        schedule.definition.policies.pause_after_failures.is_none()
            && last.is_some_and(|run| run.window().is_empty())
    }

    /// The pause of a schedule with one more hold.
    pub fn pause_with(&self, id: ScheduleId, hold: Hold) -> Result<Pause, Rejection> {
        if !self.has(Feature::Holds) {
            return Ok(self.pause_replaced_by(id, hold));
        }
        let schedule = &self.slots[&id].schedule;
        // A pause whose time is up is over, even if the leader has not ended it yet.
        let Some(former) = schedule.pause.as_ref().filter(|former| former.holds(hold.since)) else {
            return Ok(hold.into());
        };
        let mut holds = former.holds_at(hold.since);
        let is_full = holds.len() >= HOLDS_MAX && (hold.actor != BELFRY || holds.len() > HOLDS_MAX);
        match holds.iter_mut().find(|other| other.actor == hold.actor && other.reason == hold.reason) {
            Some(same) if self.is_before_11() => (same.until, same.kind) = (hold.until, hold.kind),
            // A second pause never shortens a first. One without an end is the longest.
            Some(same) => {
                (same.until, same.kind) =
                    (same.until.zip(hold.until).map(|(one, other)| one.max(other)), hold.kind)
            }
            None if is_full => return Err(Rejection::TooManyHolds { key: schedule.key.clone() }),
            None => holds.push(hold),
        }
        Ok(former.of_holds(holds).expect("it has the new hold"))
    }

    /// The pause that is left of a schedule without the holds of one reason, or without any.
    pub fn pause_without(
        &self,
        id: ScheduleId,
        reason: Option<&str>,
        missed: ResumeMissed,
        now: UnixMillis,
    ) -> Result<Option<Pause>, Rejection> {
        let schedule = &self.slots[&id].schedule;
        let (Some(pause), Some(reason)) = (&schedule.pause, reason) else { return Ok(None) };
        let mut holds = pause.holds_at(now);
        holds.retain(|hold| hold.reason != reason);
        match pause.of_holds(holds) {
            Some(Pause { actor, reason, .. }) if missed.makes_up() => {
                Err(Rejection::StillHeld { key: schedule.key.clone(), actor, reason })
            }
            left => Ok(left),
        }
    }

    /// Pauses that end by themselves, earliest first.
    pub fn pause_ends(&self) -> impl Iterator<Item = (UnixMillis, ScheduleId)> + '_ {
        self.schedules.pause_ends.iter().copied().filter(|(_, id)| self.pause_end(*id).is_some())
    }

    /// The instant at which the leader ends the holds of people. Up to feature level 10, they last as long as Belfry's own hold.
    pub(crate) fn pause_end(&self, id: ScheduleId) -> Option<UnixMillis> {
        let pause = self.schedule(id)?.pause.as_ref()?;
        if self.is_before_11() { pause.until } else { pause.runs_out_at() }
    }

    /// Counts an instant as skipped by the pause of its schedule, if it lies inside. The caller marks the block.
    pub(crate) fn count_in_pause(&mut self, id: ScheduleId, nominal_at: UnixMillis) {
        if let Some(pause) = &mut self.slot_mut(id).schedule.pause {
            pause.skipped += u64::from(pause.covers(nominal_at));
        }
    }
}
