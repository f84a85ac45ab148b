//! Signs of work: a run has not done its period, and the work may be done all the same. Each sign leaves a doubt.
//!
//! - SIGN-1: an attempt that did not choose its own end leaves a doubt. The payout of 02:00 has paid and waits for its receipt when
//!   the host reboots. Its retries go on, but a repair asks first. Its executor reports such a stop, whatever the exit code is.

use crate::data::coverage::WorkSign;
use crate::data::ids::RunId;
use crate::data::run::{AttemptResult, Ending, Run};
use crate::rules::former::has_signal_code_until_10;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Notes the doubt that a report leaves. A receiver that states a failure under the same key ends an earlier doubt,
    /// but knows nothing of the work of another run.
    pub(super) fn weigh_failure(&mut self, id: RunId, result: AttemptResult, exit_code: Option<i32>) {
        let run = &self.state.runs[&id];
        if self.state.followed_at(run).is_some() {
            return;
        }
        if result.is_unknown() || result == AttemptResult::Doubtful {
            self.state.note_doubt(id, WorkSign::Unanswered);
        } else if self.state.was_stopped(run, result, exit_code) {
            self.state.note_doubt(id, WorkSign::Killed);
        } else if result == AttemptResult::Failed
            && exit_code.is_none()
            && self.state.is_signed(run)
            && !self.state.slots[&run.schedule].schedule.has_sign_of_other_run(run.window())
        {
            self.state.end_doubts(run.schedule, &[run.window()]);
        }
    }
}

impl State {
    /// Reports whether an attempt ended by a time limit, a cancel, a shutdown or a signal (SIGN-1).
    fn was_stopped(&self, run: &Run, result: AttemptResult, exit_code: Option<i32>) -> bool {
        let is_reported =
            matches!(result, AttemptResult::Killed | AttemptResult::TimedOut | AttemptResult::Cancelled);
        if self.is_before_11() {
            return (is_reported || has_signal_code_until_10(result, exit_code)) && self.minds_signs(run);
        }
        // Code that is told to end often reports that by an error of its own.
        let was_told = result == AttemptResult::Failed && run.rare.cancel.is_some();
        let is_taken_back = run.window().is_empty()
            && matches!(run.state.ending(), Some(Ending::Cancelled(_)))
            && !self.has_failed_by_cancel(run);
        (is_reported || was_told) && !is_taken_back && !self.slots[&run.schedule].schedule.is_deleted()
    }
}
