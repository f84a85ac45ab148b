//! Slips: periods that an edit leaves out or doubles. SLIP-2 and SLIP-3 concern the edits of feature level 10, under `Owes::Each`.
//!
//! - SLIP-1: an instant that an edit has left out gets a SKIPPED row, and its period is owed. An hourly timing is replaced by mistake
//!   at 09:30, and returns at 12:30. The hours up to 12:00 are owed, and the run of 13:00 covers only its own. No edit starts a run.
//! - SLIP-2: an instant that an edit has moved into a period with a run is marked as done twice when it comes. Unless it succeeds,
//!   it is in doubt. The schedules that take their instants from the edited one get that instant, too.
//! - SLIP-3: each attempt for one of those two instants puts the other into doubt. The payouts of 09:00 and 20:00 have both failed
//!   on Monday. A repair runs the first, and asks again before the second: Monday needs one run, and not two.
//! - SLIP-4: an instant that an edit brings back is in doubt if a trigger has run since. A person who misses the run of 10:00
//!   triggers the job before they find the mistake, and that trigger could not find the period.
//! - SLIP-5: an instant that an edit moves into a period with a run does not fire. A payout has run at 09:00, and moves to 20:00.
//!   It runs next on the following day, with a window that begins at 09:00.
//!
//! A schedule that is deleted and created again has the slips of an edit. Upholds RETURN-1.

use crate::data::command::Slip;
use crate::data::coverage::{PeriodKind, Window, WorkSign};
use crate::data::definition::Owes;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Ending, Run, Series, Trigger};
use crate::data::schedule::Schedule;
use crate::data::stored::BlockId;
use crate::rules::chains::NEAR_MAX;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Draws the consequences of a slip for a schedule that was just edited, and for its items.
    pub(crate) fn note_slip(&mut self, id: ScheduleId, slip: Slip) {
        let all = self.state.with_items(&self.state.slots[&id].schedule);
        let all: Vec<_> = all.map(|it| (it.id, it.is_group(), it.is_removed())).collect();
        match slip {
            Slip::LeavesOut(since) if self.is_new_link(id) => self.miss_instants_after(id, since),
            Slip::LeavesOut(since) => {
                for (id, is_group, _) in all.into_iter().filter(|(.., is_removed)| !is_removed) {
                    if !is_group {
                        self.doubt_done_time_after(id, since);
                    }
                    self.owe_instants_after(id, since);
                }
            }
            Slip::Skips(second) => {
                all.into_iter().for_each(|(id, ..)| self.state.leave_out_instant(id, second))
            }
            Slip::Doubles => {
                self.state.timed_alike(id).into_iter().for_each(|id| self.expect_second_instant(id));
            }
        }
    }

    /// Notes that the next instant of a schedule lies in its last period (SLIP-2).
    fn expect_second_instant(&mut self, id: ScheduleId) {
        let schedule = &self.state.slots[&id].schedule;
        // A new item has no earlier period, unless its name has returned.
        let has_period = schedule.handed_until != schedule.first_window_at || schedule.coverage().is_some();
        if has_period && !schedule.is_retired() {
            // Another doubt must outlast an edit that is taken back.
            let is_doubted = schedule
                .has_open_doubt(Window::of_range(schedule.handed_until, schedule.handed_until.next()));
            if counts_runs(schedule)
                && !is_doubted
                && let Some(next) = self.state.next_instant(schedule)
            {
                self.doubt_instant(id, schedule.handed_until, next);
            }
            self.mark_next_as_second(id);
        }
    }

    /// Has the next instant of a schedule checked against the period before it.
    pub(crate) fn mark_next_as_second(&mut self, id: ScheduleId) {
        self.state.touch(BlockId::of_schedule(id));
        self.state.slot_mut(id).schedule.change_rare(|rare| rare.doubles_next = true);
    }

    /// Doubts the period of an instant unless it is done, because the run of the `other` instant may do its work.
    fn doubt_instant(&mut self, id: ScheduleId, instant: UnixMillis, other: UnixMillis) {
        let at = Window::of_range(instant, instant.next());
        let restored = self.state.slots[&id].schedule.coverage().and_then(|it| it.restored_in(at).next());
        let known = self.state.periods_alone(id).period_at(instant).map(|(period, _)| period);
        if let Some(period) = known.or(restored.map(|it| it.window())).filter(|it| it.end == instant) {
            self.state.note_sign(id, &[period], WorkSign::Moved(other));
        }
    }

    /// Upholds SLIP-2 for the second instant of a period, which has just got its row.
    fn weigh_second_instant(&mut self, id: ScheduleId, own: Window) {
        let periods = self.state.periods_alone(id);
        let first = periods.state_at(own.start).filter(|kind| kind.is_possibly_done() || !kind.is_excused());
        if periods.state_at(own.end) == Some(PeriodKind::Open)
            && first.is_some_and(|it| !it.is_failed_or_missed())
        {
            self.state.note_doubled(id, own.end);
        }
        self.state.note_sign(id, &[own], WorkSign::Moved(own.start));
    }

    /// Upholds SLIP-3 for a run that begins, or that a person records as done.
    pub(crate) fn doubt_other_instants(&mut self, run: RunId) {
        let run = &self.state.runs[&run];
        let (id, window, is_remedy) = (run.schedule, run.window(), run.is_remedy());
        let Some(coverage) = self.state.slots[&id].schedule.coverage() else { return };
        let asked_at = match run.trigger {
            Trigger::Backfill(id) => self.state.backfill(id).map_or(run.created_at, |it| it.created.at),
            _other => run.created_at,
        };
        let pairs = coverage.moved_instants().flat_map(|(one, other)| [(one, other), (other, one)]);
        let pairs: Vec<_> = pairs.filter(|(own, other)| window.has(*own) && !window.has(*other)).collect();
        for (own, other) in pairs {
            let kind = self.state.periods_alone(id).state_at(other);
            // A person who asked for this remedy while the other run was under way could not see its work.
            let has_ended_since = self
                .state
                .rows_from(id, other)
                .take_while(|it| it.nominal_at == other)
                .filter(|it| it.series() == Series::Timing || it.is_remedy())
                .any(|it| it.attempt.0 > 0 && it.state.ended_at() > Some(asked_at));
            if is_remedy && (has_ended_since || matches!(kind, Some(PeriodKind::Open | PeriodKind::Unknown)))
            {
                self.state.note_doubled(id, own.max(other));
            }
            self.doubt_instant(id, other, own);
        }
    }

    /// Marks the time that the runs of a slower timing have done as possibly done and owed.
    fn doubt_done_time_after(&mut self, id: ScheduleId, since: UnixMillis) {
        let later = Window::new(since, Window::ALL.end);
        for window in self.state.periods_alone(id).parts(later, |kind| kind == PeriodKind::Done) {
            self.book(id, window, PeriodKind::PossiblyDoneAndOwed);
        }
    }

    /// Has the leader make rows for the instants that have passed since a time, as far as no window has them (SLIP-1).
    fn owe_instants_after(&mut self, id: ScheduleId, since: UnixMillis) {
        let schedule = &self.state.slots[&id].schedule;
        let (from, until) = (since.max(schedule.handed_until), schedule.watermark);
        let definition = &schedule.definition;
        let has_instants = definition.timing_upstream().is_none()
            && definition.timing.fixed_delay.is_none()
            && !schedule.is_exhausted()
            && !schedule.is_retired()
            && !schedule.is_deleted();
        if from >= until || !has_instants {
            return;
        }
        let schedule = &mut self.state.slot_mut(id).schedule;
        schedule.watermark = from;
        schedule.change_rare(|rare| (rare.left_out_until, rare.second_instant) = (Some(until), None));
        self.restart_timing(id, None, Schedule::UNTIMED);
    }

    /// Upholds SLIP-2, SLIP-4 and OWNER-9 for an instant that has just got its row, and forgets a slip that is over.
    pub(super) fn follow_slip(&mut self, id: ScheduleId, window: Window) {
        let schedule = &self.state.slots[&id].schedule;
        let triggered_at = self.state.triggered_since(schedule, window.end);
        if !counts_runs(schedule) && !schedule.has_rare() && triggered_at.is_none() {
            return;
        }
        if let Some(at) = triggered_at
            && !window.is_empty()
        {
            self.state.note_sign(id, &[window], WorkSign::Triggered(at));
        }
        self.weigh_newly_owed(id, window.end);
        self.leave_gap(id, window);
        let schedule = &self.state.slots[&id].schedule;
        let rare = schedule.rare();
        if rare.doubles_next {
            if counts_runs(schedule) && !window.is_empty() {
                self.weigh_second_instant(id, window);
            }
            self.forget_slip(id);
        } else if rare.second_instant.is_some()
            || rare.left_out_until.is_some_and(|until| schedule.next_fire_at.is_none_or(|next| next > until))
        {
            self.forget_slip(id);
        }
    }

    /// Takes the period of the first instant after a return out of the doubt, because no other scheduler has had that instant.
    fn leave_gap(&mut self, id: ScheduleId, period: Window) {
        let schedule = &self.state.slots[&id].schedule;
        if schedule.doubted_gaps().any(|gap| period.start < gap.end && gap.end < period.end)
            && !schedule.doubted_gaps().any(|gap| gap.has(period.end))
        {
            self.state.end_gap_doubts(id, period);
        }
    }

    /// Forgets the slip of a former edit, because the next instant moves again. The caller marks the block.
    pub(super) fn take_back_slip(&mut self, id: ScheduleId) {
        if self.state.slots[&id].schedule.rare().doubles_next {
            for id in self.state.timed_alike(id) {
                self.state.touch(BlockId::of_schedule(id));
                self.state.forget_coming_instant(id);
                self.forget_slip(id);
            }
        }
        self.forget_slip(id);
    }

    fn forget_slip(&mut self, id: ScheduleId) {
        let schedule = &mut self.state.slot_mut(id).schedule;
        if schedule.has_rare() {
            schedule.change_rare(|rare| {
                (rare.left_out_until, rare.doubles_next, rare.second_instant) = (None, false, None)
            });
        }
    }
}

/// Reports whether a second run in one period is a fault for a schedule. A group has no runs.
fn counts_runs(schedule: &Schedule) -> bool {
    schedule.definition.liveness.owes == Owes::Each && !schedule.is_group()
}

impl State {
    /// Keeps the second instant of a period from firing, also when the next instant is computed anew (SLIP-5).
    pub(crate) fn leave_out_instant(&mut self, id: ScheduleId, second: UnixMillis) {
        self.touch(BlockId::of_schedule(id));
        self.slot_mut(id).schedule.change_rare(|rare| rare.second_instant = Some(second));
    }

    /// The nominal time of a trigger that may have done the work of an instant before that has got its row (SLIP-4, SIGN-2).
    #[inline]
    pub(super) fn triggered_since(&self, schedule: &Schedule, instant: UnixMillis) -> Option<UnixMillis> {
        let (owes, edited_at) = (schedule.definition.liveness.owes, self.timed_by(schedule).updated_at);
        if owes == Owes::Latest || (owes == Owes::Unstated && edited_at <= instant) {
            return None;
        }
        let is_try = |run: &&Run| {
            let is_before_undoing = run.rare.is_extra && run.created_at < edited_at;
            run.window().is_empty() && !run.has_own_values() && (is_before_undoing || self.minds_signs(run))
        };
        let mut later = self.rows_from(schedule.id, instant).take(NEAR_MAX).filter(is_try);
        let may_work = |run: &Run| run.rare.is_extra && run.state.ending().is_none();
        later.find(|run| may_work(run) || self.may_have_worked(run)).map(|run| run.nominal_at)
    }

    pub(crate) fn may_have_worked(&self, trigger: &Run) -> bool {
        trigger.state.ending() == Some(Ending::Succeeded)
            || trigger.state.is_unknown()
            || self.slots[&trigger.schedule].schedule.has_open_doubt(trigger.window())
    }

    /// A schedule, and all schedules and items that take their instants from it.
    pub(crate) fn timed_alike(&self, id: ScheduleId) -> Vec<ScheduleId> {
        let (mut all, mut next) = (Vec::new(), vec![id]);
        while let Some(id) = next.pop() {
            all.push(id);
            next.extend(self.fired_after(id));
        }
        all
    }
}
