//! Signs of work: a run has not done its period, and the work may be done all the same. Each sign leaves a doubt.
//!
//! - SIGN-1: under `Owes::Each`, an attempt that did not choose to fail leaves a doubt. The payout of 02:00 has paid and waits
//!   for its receipt when the host reboots. Its retries go on, but a repair asks first.
//! - SIGN-2: under `Owes::Each`, a trigger is taken for a try at the periods that were owed before it. If it may have done its
//!   work, they are in doubt. If it fails, no repair repeats it beside them.

use std::ops::RangeInclusive;

use crate::data::coverage::{PeriodKind, Window, WorkSign};
use crate::data::definition::Owes;
use crate::data::ids::RunId;
use crate::data::repair::joined;
use crate::data::run::{AttemptResult, Ending, Run, Series, Trigger};
use crate::rules::chains::NEAR_MAX;
use crate::rules::{State, Step};

/// The exit codes by which a shell or a container reports that a signal has ended its program: 128 and the signal.
const SIGNAL_EXIT_CODES: RangeInclusive<i32> = 129..=159;

impl Step<'_> {
    /// Notes the doubt that a report leaves. A receiver that states a failure under the same key ends an earlier doubt.
    pub(super) fn weigh_failure(&mut self, id: RunId, result: AttemptResult, exit_code: Option<i32>) {
        let run = &self.state.runs[&id];
        if self.state.followed_at(run).is_some() {
            return;
        }
        if result.is_unknown() || result == AttemptResult::Doubtful {
            self.state.note_doubt(id, WorkSign::Unanswered);
        } else if was_killed(result, exit_code) && self.state.minds_signs(run) {
            self.state.note_doubt(id, WorkSign::Killed);
        } else if result == AttemptResult::Failed && exit_code.is_none() && self.state.is_signed(run) {
            self.state.end_doubts(run.schedule, &[run.window()]);
        }
    }

    /// Marks a lost trigger as done twice if it turns out to have succeeded, and a repair has run its periods meanwhile.
    pub(super) fn weigh_late_trigger(&mut self, id: RunId) {
        let run = &self.state.runs[&id];
        if run.state.ending() == Some(Ending::Succeeded) && self.state.was_repaired_since(run) {
            self.state.note_doubled(run.schedule, run.nominal_at);
        }
    }

    /// Upholds SIGN-2 for a run that has ended. A person has agreed to the repeats of a repair, so those leave no doubt.
    pub(super) fn weigh_trigger(&mut self, id: RunId) {
        let run = &self.state.runs[&id];
        let is_asked_for = run.trigger == Trigger::Manual || run.is_forced();
        if !is_asked_for || !run.window().is_empty() || run.attempt.0 == 0 || !self.state.minds_signs(run) {
            return;
        }
        let (schedule, at) = (run.schedule, run.nominal_at);
        let earlier = Window::new(Window::ALL.start, at.max(run.created_at));
        let periods = self.state.stored_periods(schedule);
        // The periods that a link has excused since the last success become owed if the upstream work is done after all.
        let recent = periods.ending_in(earlier).rev().take_while(|span| span.kind != PeriodKind::Done);
        let skipped =
            joined(recent.filter(|span| span.kind == PeriodKind::Upstream).map(|span| span.window()));
        let owed = periods.ending_in(earlier).filter(|span| span.kind.is_failed_or_missed());
        let owed = joined(owed.map(|span| span.window()));
        if owed.is_empty() && skipped.is_empty() {
            return;
        }
        let has_succeeded = run.state.ending() == Some(Ending::Succeeded);
        let may_have_worked = has_succeeded
            || run.state.is_unknown()
            || self.state.slots[&schedule].schedule.has_open_doubt(run.window());
        // PARAMS-2: a trigger with values of its own may be for other work, so it keeps its repair.
        if !has_succeeded && !run.has_own_values() && !owed.is_empty() {
            self.excuse_triggers_until(schedule, at);
        }
        if may_have_worked {
            self.state.note_sign(schedule, &[owed, skipped].concat(), WorkSign::Triggered(at));
            self.drop_doubted_reruns(schedule);
        }
    }
}

impl State {
    /// Reports whether a repair that is newer than a trigger has begun a period from before it (SIGN-2).
    fn was_repaired_since(&self, trigger: &Run) -> bool {
        let earlier = self.rows_before(trigger.schedule, (trigger.nominal_at, Series::Timing));
        let has_begun = |run: &Run| run.id > trigger.id && run.attempt.0 > 0 && self.is_repair(run);
        trigger.window().is_empty() && self.minds_signs(trigger) && earlier.take(NEAR_MAX).any(has_begun)
    }

    fn minds_signs(&self, run: &Run) -> bool {
        let schedule = &self.slots[&run.schedule].schedule;
        schedule.definition.liveness.owes == Owes::Each && !schedule.is_deleted() && !self.overlooks_signs()
    }
}

/// Reports whether an attempt ended by a time limit, a cancel, a shutdown or a signal (SIGN-1).
fn was_killed(result: AttemptResult, exit_code: Option<i32>) -> bool {
    matches!(result, AttemptResult::Killed | AttemptResult::TimedOut | AttemptResult::Cancelled)
        || (result == AttemptResult::Failed
            && exit_code.is_some_and(|code| SIGNAL_EXIT_CODES.contains(&code)))
}
