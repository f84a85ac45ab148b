//! The triggers of level 10 had no period, so the rules guessed afterwards which work they had done. That still holds for the
//! ones that are open at the raise: only later ones are marked as extra.
//!
//! - SIGN-2: under `Owes::Each`, a trigger is taken for a try at the periods that were owed, skipped or open before it. If it may
//!   have done its work, they are in doubt, and their runs that have not begun are cancelled. Of the timing's waiting rows, only the
//!   newest counts. If a retry or a remedy does such a period, too, and no person was asked, that work may be done twice. If the
//!   trigger fails, no repair repeats it beside them.

use crate::data::backfill::BackfillMode;
use crate::data::chain::Obstacle;
use crate::data::coverage::{PeriodKind, Stretch, Window, WorkSign};
use crate::data::definition::Owes;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::repair::joined;
use crate::data::run::{Ending, Reason, Run, Series, Trigger};
use crate::data::schedule::Schedule;
use crate::rules::chains::NEAR_MAX;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Marks work as done twice if a trigger has passed the run that has just done it (SIGN-2). The run is not booked yet.
    pub(crate) fn weigh_success(&mut self, id: RunId) {
        let run = &self.state.runs[&id];
        let (schedule, created_at) = (run.schedule, run.created_at);
        for (_, sign) in self.state.slots[&schedule].schedule.doubted_parts(run.window()) {
            if let WorkSign::Triggered(at) = sign
                && created_at <= at
            {
                self.state.note_doubled(schedule, at);
            }
        }
    }

    /// Marks work as done twice if a lost run reports its success, and a person has triggered its schedule since the loss (SIGN-2).
    pub(crate) fn weigh_late_result(&mut self, id: RunId, lost_at: UnixMillis) {
        let run = &self.state.runs[&id];
        // The verdict "it ran" may rest on the effect of the trigger.
        let is_reported = run.state.ending() == Some(Ending::Succeeded) && run.rare.resolution.is_none();
        if !is_reported || run.window().is_empty() || !self.state.minds_signs(run) {
            return;
        }
        let is_try =
            |it: &&Run| it.trigger == Trigger::Manual && !it.rare.is_extra && it.created_at >= lost_at;
        let open = self.state.active_runs(run.schedule).find(is_try).map(|it| it.nominal_at);
        match open {
            Some(at) => self.state.note_doubled(run.schedule, at),
            None => self.weigh_success(id),
        }
    }

    /// Leaves no failed trigger to repair once a remedy has done a period that was skipped before it (SIGN-2).
    pub(crate) fn weigh_remedy(&mut self, id: RunId) {
        let run = &self.state.runs[&id];
        if run.is_remedy()
            && let Some(trigger) = self.state.failed_try(run.schedule)
            && self.state.makes_up_for(run, trigger)
        {
            self.excuse_triggers_until(run.schedule, trigger.nominal_at);
        }
    }

    /// Leaves no failed trigger to repair beside the periods before it that a resume or an edit makes owed, from `first` on (SIGN-2).
    pub(crate) fn weigh_newly_owed(&mut self, id: ScheduleId, first: UnixMillis) {
        if let Some(trigger) = self.state.failed_try(id).filter(|it| first <= it.nominal_at) {
            self.excuse_triggers_until(id, trigger.nominal_at);
        }
    }

    /// Upholds SIGN-2 for a run that has ended.
    pub(crate) fn weigh_trigger(&mut self, id: RunId) {
        let run = &self.state.runs[&id];
        let is_asked_for = run.trigger == Trigger::Manual || run.is_forced();
        let is_try = is_asked_for || (run.is_remedy() && !run.has_own_values());
        if !is_try || !run.window().is_empty() || run.attempt.0 == 0 || !self.state.minds_signs(run) {
            return;
        }
        let (schedule, at) = (run.schedule, run.nominal_at);
        let has_succeeded = run.state.ending() == Some(Ending::Succeeded);
        let is_made_up = is_asked_for && self.state.was_made_up_since(run);
        if has_succeeded && is_made_up {
            self.state.note_doubled(schedule, at);
        }
        let run = &self.state.runs[&id];
        let earlier = Window::new(Window::ALL.start, at.max(run.created_at));
        let periods = self.state.stored_periods(schedule);
        // The periods that were skipped since the last success become owed by a resume, a backfill or late upstream work.
        // The row of a later instant is no such success, although its window begins before the trigger.
        let next = self.state.rows_from(schedule, earlier.end.next()).take(NEAR_MAX).map(Run::window);
        let border = next.filter(|it| !it.is_empty()).map(|it| it.start).next().unwrap_or(earlier.end);
        let recent = periods.ending_in(earlier).rev();
        let recent = recent.take_while(|span| span.kind != PeriodKind::Done || span.start >= border);
        let skipped = joined(recent.filter(|span| span.kind.is_skipped()).map(|span| span.window()));
        // A person has agreed to a repair that repeats a trigger beside the owed periods.
        let owed = periods.ending_in(earlier).filter(|span| is_asked_for && span.kind.is_failed_or_missed());
        let passed =
            self.state.active_runs(schedule).filter(|it| is_asked_for && self.state.has_passed(run, it));
        let (waiting, begun): (Vec<_>, Vec<_>) = passed.partition(|it| it.attempt.0 == 0);
        // One trigger does the work of one run, so the rest of a backlog goes on. The person meant a run that was there already.
        let newest = waiting.into_iter().max_by_key(|it| (it.id < id || it.merged_count > 0, it.nominal_at));
        let open = begun.into_iter().chain(newest).map(Run::window);
        let newest = newest.map(|it| it.id);
        let owed = joined(owed.map(|span| span.window()).chain(open));
        let may_have_worked = self.state.may_have_worked(run);
        // PARAMS-2: a trigger with values of its own may be for other work, so it keeps its repair.
        if !has_succeeded && !run.has_own_values() && (!owed.is_empty() || (is_made_up && !may_have_worked)) {
            self.excuse_triggers_until(schedule, at);
        }
        let tried = [&owed, &skipped, self.state.slots[&schedule].schedule.withdrawn()].concat();
        if may_have_worked && !tried.is_empty() {
            self.state.note_sign(schedule, &tried, WorkSign::Triggered(at));
            self.drop_doubted_runs(schedule, newest);
        }
    }

    /// Cancels the remedies for owed time that have not begun, if a trigger may have done their work meanwhile (DOUBT-1, DOUBT-3).
    /// The row of the timing that the trigger has `passed` is cancelled, too.
    fn drop_doubted_runs(&mut self, id: ScheduleId, passed: Option<RunId>) {
        let schedule = &self.state.slots[&id].schedule;
        let is_doubted = |run: &&Run| {
            let takes_owed_time = match run.trigger {
                Trigger::Timer | Trigger::CatchUp => passed == Some(run.id),
                Trigger::Backfill(id) => {
                    self.state.backfill(id).is_some_and(|it| it.mode == BackfillMode::Missing)
                }
                _other => run.is_remedy(),
            };
            run.attempt.0 == 0 && takes_owed_time && schedule.has_sign_of_other_run(run.window())
        };
        for run in self.state.active_runs(id).filter(is_doubted).map(|run| run.id).collect::<Vec<_>>() {
            self.owe_doubted(id, self.state.runs[&run].window());
            self.drop_rerun(run, "a trigger may have done its work");
        }
        self.owe_doubted_in_backfill(id);
    }

    /// Gives a new trigger the only period of a schedule that is over, if that is not done. So a trigger sends a
    /// reminder that failed.
    pub(crate) fn take_unsent_period(&mut self, id: RunId) {
        let run = &self.state.runs[&id];
        if let Some(period) = self.state.unsent_period(run)
            && !self.state.covers_since_success(run)
        {
            self.set_window(id, period.start, run.nominal_at);
        }
    }
}

impl State {
    fn unsent_period(&self, run: &Run) -> Option<Window> {
        let schedule = &self.slots[&run.schedule].schedule;
        // After a slip, the leader has yet to compute the next instant. A retired schedule catches up if it returns.
        let may_return = |it: &Schedule| {
            it.rare().left_out_until.is_some() || (it.is_retired() && !self.overlooks_hidden_instants())
        };
        let goes_on = self.next_instant(schedule).is_some()
            || may_return(schedule)
            || may_return(self.timed_by(schedule));
        if goes_on || schedule.coverage().is_none() || run.has_own_values() {
            return None;
        }
        let periods = self.periods_alone(run.schedule);
        let is_inherited =
            |span: &Stretch| span.kind == PeriodKind::PossiblyDone && span.end <= schedule.created_at;
        let mut spans =
            periods.spans(Window::ALL).filter(|span| span.kind != PeriodKind::Before && !is_inherited(span));
        let only = spans.next().filter(|span| span.count == 1 && span.end <= run.nominal_at)?;
        let is_unsent = only.kind.is_owed()
            || matches!(only.kind, PeriodKind::Unknown | PeriodKind::Paused | PeriodKind::Frozen);
        (is_unsent && spans.next().is_none()).then(|| only.window())
    }

    /// Reports whether an open row of the timing has an instant from before a trigger, also one that was merged into it.
    fn has_passed(&self, trigger: &Run, open: &Run) -> bool {
        let rows = self.rows_from(open.schedule, open.window_start_at.next()).take(NEAR_MAX);
        let mut older = rows.take_while(|it| it.nominal_at <= trigger.nominal_at);
        let is_merged = |it: &Run| {
            it.series() == Series::Timing && matches!(it.state.ending(), Some(Ending::Merged { .. }))
        };
        open.series() == Series::Timing
            && self.minds_signs(open)
            && !trigger.has_own_values()
            && (open.nominal_at <= trigger.nominal_at || (open.merged_count > 0 && older.any(is_merged)))
            && (open.attempt.0 > 0 || !self.expects_input(open))
    }

    /// Reports whether a run waits only for upstream work that is still to come. No trigger can have had that input.
    fn expects_input(&self, run: &Run) -> bool {
        let waits = self.waits_of(run);
        !waits.is_empty()
            && waits.iter().all(|it| !matches!(it.obstacle, Obstacle::Owed { .. } | Obstacle::Unknown))
    }

    /// Reports whether the work of a trigger has been [made up](Self::makes_up_for) since it was made.
    fn was_made_up_since(&self, trigger: &Run) -> bool {
        let earlier = self.rows_before(trigger.schedule, (trigger.nominal_at, Series::Timing)).take(NEAR_MAX);
        let later = self.rows_from(trigger.schedule, trigger.nominal_at).take(NEAR_MAX);
        earlier.chain(later).any(|run| self.makes_up_for(run, trigger))
    }

    /// Reports whether a run is a second try at a period from before a trigger, and has worked since that was made (SIGN-2).
    ///
    /// The backfill of time that has never had a row, or was skipped before a success, is other work.
    fn makes_up_for(&self, run: &Run, trigger: &Run) -> bool {
        let before = run.window().within(Window::new(Window::ALL.start, trigger.nominal_at));
        let is_history = self.fills_history(run);
        let was_left = |it: &Run| {
            let mut later = self
                .rows_before(run.schedule, (trigger.nominal_at, Series::Timing))
                .take(NEAR_MAX)
                .take_while(|later| later.nominal_at > it.nominal_at);
            let is_success = |later: &Run| {
                later.series() == Series::Timing
                    && later.state.ending() == Some(Ending::Succeeded)
                    && later.state.ended_at() <= Some(trigger.created_at)
            };
            let is_skipped =
                matches!(it.reason(), Some(Reason::Paused | Reason::Blackout | Reason::AfterExcused));
            !is_history || !is_skipped || !later.any(is_success)
        };
        let had_row = || {
            let rows = self.rows_from(run.schedule, before.start.next()).take(NEAR_MAX);
            let mut rows = rows.take_while(|it| before.has(it.nominal_at));
            rows.any(|it| it.id < trigger.id.min(run.id) && !it.window().is_empty() && was_left(it))
        };
        let has_worked = if run.id > trigger.id {
            run.is_remedy() && run.attempt.0 > 0
        } else {
            run.state.ending() == Some(Ending::Succeeded)
                && run.rare.resolution.is_none()
                && !trigger.has_own_values()
                && run.state.ended_at() > Some(trigger.created_at)
        };
        let was_owed = (self.is_repair(run) || !run.is_remedy()) && before == run.window();
        run.is_second_try() && has_worked && !before.is_empty() && (was_owed || had_row())
    }

    /// The failed trigger of a schedule, if it is taken for a try at the periods before it.
    fn failed_try(&self, id: ScheduleId) -> Option<&Run> {
        self.failed_trigger(&self.slots[&id].schedule)
            .filter(|it| self.minds_signs(it) && !it.has_own_values())
    }

    pub(crate) fn minds_signs(&self, run: &Run) -> bool {
        let schedule = &self.slots[&run.schedule].schedule;
        schedule.definition.liveness.owes == Owes::Each
            && !schedule.is_deleted()
            && !self.overlooks_signs()
            && !run.rare.is_extra
    }
}
