//! Corrections: the result of a lost attempt arrives after a person's verdict, and contradicts it.
//!
//! The payout of 02:00 is UNKNOWN. The bank shows nothing at 02:10, so a person says "did not run" and repairs it. At 02:15
//! the stalled executor reports its success.
//!
//! - VERDICT-1: such a result replaces the verdict. A success stops the reruns that have not begun, and marks the work as
//!   doubled if one has. A failure leaves the period owed and in doubt, because the person has seen some work. Time that
//!   another run has done stays done.

use crate::data::command::{Completion, CompletionResult};
use crate::data::coverage::{PeriodKind, WorkSign, cut_out};
use crate::data::ids::RunId;
use crate::data::run::{AttemptResult, Ending, Run, RunEvent, RunState};
use crate::rules::{State, Step};

/// Number of the rows from its window on among which to look for the reruns of a run. More than a schedule keeps by default.
const LOOKED_AT_MAX: usize = 2048;

impl Step<'_> {
    /// Takes a verdict back, and records the result of the executor as that of an UNKNOWN run.
    pub(super) fn correct_verdict(&mut self, completion: &mut Completion) -> CompletionResult {
        let id = completion.run;
        let run = &self.state.runs[&id];
        let schedule = run.schedule;
        let (Some(verdict), RunState::Ended { ending, at, .. }) =
            (run.rare.resolution.clone(), run.state.clone())
        else {
            return CompletionResult::Repeated;
        };
        let has_succeeded = completion.result == AttemptResult::Succeeded;
        if has_succeeded {
            self.stop_reruns(id);
        } else if !run.redoes_work() {
            let mut undone = vec![self.state.split_off_merged(run).1];
            let done = self.state.sharing_work(run).filter(|it| it.state.ending() == Some(Ending::Succeeded));
            done.for_each(|it| cut_out(&mut undone, it.window()));
            // A deleted schedule has no remedy any more.
            let is_deleted = self.state.slots[&schedule].schedule.is_deleted();
            let kind = if is_deleted { PeriodKind::Dismissed } else { PeriodKind::Failed };
            undone.iter().for_each(|part| self.book(schedule, *part, kind));
            self.state.clear_stale_windows(schedule, &undone);
        }
        self.state.annotate(id, |run| run.rare.change(|rare| rare.resolution = None));
        self.transition_at(id, &RunEvent::Reopen(completion.token), at).expect("the row has this lease");
        self.recount_as_unknown(id, ending);

        let said = if has_succeeded { "had not done its work" } else { "had done its work" };
        let report = &mut completion.report;
        let own = if report.message.is_empty() { String::new() } else { format!(": {}", report.message) };
        report.message = format!("reported after the verdict of {} that it {said}{own}", verdict.actor);
        let has_begun = completion.result != AttemptResult::NotStarted;
        let result = self.complete_one(completion);
        if has_begun && !has_succeeded {
            self.state.note_doubt(id, WorkSign::Unanswered);
        }
        result
    }

    /// Cancels the reruns of a run that have not begun, and notes doubled work if one has.
    fn stop_reruns(&mut self, id: RunId) {
        let run = &self.state.runs[&id];
        let (schedule, at) = (run.schedule, run.nominal_at);
        let is_waiting = |it: &&Run| it.attempt.0 == 0 && it.state.ending().is_none() && it.is_remedy();
        let waiting: Vec<_> = self.state.reruns_of(run).filter(is_waiting).map(|it| it.id).collect();
        let is_done =
            self.state.stored_periods(schedule).spans(run.window()).any(|span| span.kind == PeriodKind::Done);
        let has_begun = |it: &Run| it.attempt.0 > 0 || it.state.ending() == Some(Ending::Succeeded);
        if self.state.reruns_of(run).any(has_begun) || (is_done && !run.redoes_work()) {
            self.state.note_doubled(schedule, at);
            self.schedule_mut(schedule);
        }
        waiting
            .into_iter()
            .for_each(|rerun| self.drop_rerun(rerun, "the run that it was to make up for has succeeded"));
    }
}

impl State {
    /// Reports whether a completion says the opposite of the verdict on its attempt.
    pub(super) fn contradicts_verdict(&self, completion: &Completion) -> bool {
        let run = &self.runs[&completion.run];
        let says_done = match completion.result {
            AttemptResult::Succeeded => true,
            AttemptResult::Failed
            | AttemptResult::Killed
            | AttemptResult::TimedOut
            | AttemptResult::Cancelled
            | AttemptResult::NotStarted => false,
            AttemptResult::Blocked
            | AttemptResult::BlockedHere
            | AttemptResult::Unknown
            | AttemptResult::Unanswered
            | AttemptResult::Doubtful => return false,
        };
        run.rare.resolution.is_some() && says_done != (run.state.ending() == Some(Ending::Succeeded))
    }

    /// The newer runs for some of the work of a run.
    fn reruns_of<'a>(&'a self, run: &'a Run) -> impl Iterator<Item = &'a Run> {
        self.sharing_work(run).filter(|it| it.id > run.id)
    }

    /// The other runs for some of the work of a run.
    fn sharing_work<'a>(&'a self, run: &'a Run) -> impl Iterator<Item = &'a Run> {
        let rows = self.rows_from(run.schedule, run.window_start_at).take(LOOKED_AT_MAX);
        rows.filter(|it| {
            it.id != run.id
                && it.window().shares_work(run.window())
                && it.has_own_values() == run.has_own_values()
        })
    }
}
