//! Completions: an executor reports the end of an attempt. The run ends, is tried again, or waits again.

use crate::data::command::{Completion, CompletionResult, Outcome, Retryable};
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{AttemptResult, Ending, Reason, Report, Run, RunEvent, RunState, Series};
use crate::rules::Step;
use crate::rules::attempts::leases::held_lease;

/// An attempt whose end was just written into its row.
pub(crate) struct Recorded {
    pub(crate) schedule: ScheduleId,
    pub(crate) begun_at: UnixMillis,
    pub(crate) ended_at: UnixMillis,
    /// The run had been UNKNOWN since then.
    pub(crate) unknown_since: Option<UnixMillis>,
}

impl Step<'_> {
    #[inline(never)] // tests/measure/counts finds this stage by its name.
    pub(crate) fn complete(&mut self, mut completions: Vec<Completion>) -> Outcome {
        let results = completions.iter_mut().map(|completion| match self.complete_one(completion) {
            CompletionResult::Repeated if self.state.contradicts_verdict(completion) => {
                self.correct_verdict(completion)
            }
            result => result,
        });
        Outcome::Completed(results.collect())
    }

    pub(crate) fn complete_one(&mut self, completion: &mut Completion) -> CompletionResult {
        let id = completion.run;
        let reported = completion.result;
        let exit_code = completion.report.exit_code;
        let Recorded { schedule, begun_at, ended_at, unknown_since } =
            match self.record_completion(completion) {
                Ok(recorded) => recorded,
                Err(answer) => return answer,
            };
        if reported != AttemptResult::Succeeded {
            self.weigh_failure(id, reported, exit_code);
        }
        match &self.state.runs[&id].state {
            RunState::Due { retry: None, .. } => {
                self.wait_again(id);
                self.make_way(id);
            }
            // A run keeps its place between two attempts.
            RunState::Due { retry: Some(_), .. } | RunState::Running(_) => {}
            RunState::Ended { .. } => {
                self.state.leave_lane(id);
                match unknown_since {
                    Some(since) => self.recount_unknown(id, since),
                    None => self.count_ending(id),
                }
                self.skip_overlapped(id, (begun_at, ended_at));
            }
        }
        self.reconcile_after(schedule, ended_at);
        CompletionResult::Accepted { ended: self.state.runs[&id].state.ending() }
    }

    /// Writes a report into its row, and ends the lease. The error is the answer to a report that moves no row.
    pub(crate) fn record_completion(
        &mut self,
        completion: &mut Completion,
    ) -> Result<Recorded, CompletionResult> {
        let id = completion.run;
        let Some(run) = self.state.runs.get(&id) else { return Err(CompletionResult::Refused) };
        let (schedule, generation) = (run.schedule, run.generation);
        let unknown_since = unknown_since(&run.state);
        let held = held_lease(&run.state);
        if is_repetition(&run.state, completion) {
            return Err(CompletionResult::Repeated);
        }
        // The attempt may have ended long ago, while there was no leader to report to.
        let begun_at = run.state.lease().map_or(self.now, |lease| lease.begun_at);
        let ended_at = self.now.minus(completion.ended_ago).max(begun_at).min(self.now);
        self.interpret(run, ended_at, completion);
        if completion.result.is_unknown() && unknown_since.is_some() {
            // The row stays UNKNOWN, and gets the words of its executor.
            if run.state.lease().is_none_or(|lease| lease.token != completion.token) {
                return Err(CompletionResult::Refused);
            }
            self.tell_of_report(id, &completion.report);
            self.state.drop_report(id);
            self.state.keep_report(id, std::mem::take(&mut completion.report).detached());
            return Err(CompletionResult::Repeated);
        }
        let event = self.completion_event(ended_at, run, completion);
        if self.transition_at(id, &event, ended_at).is_err() {
            return Err(CompletionResult::Refused);
        }
        // A report from the hand-back of an earlier lease says nothing of this one.
        self.state.drop_report(id);
        if !completion.report.is_empty() {
            self.state.keep_report(id, std::mem::take(&mut completion.report).detached());
        }
        if let Some(lease) = held {
            self.end_lease(id, &lease, schedule, generation);
        }
        Ok(Recorded { schedule, begun_at, ended_at, unknown_since })
    }

    /// Marks an ended row as changed if it gets another report, so that archives read it again.
    fn tell_of_report(&mut self, id: RunId, report: &Report) {
        if self.state.has(Feature::Archives) && self.state.report(id) != Some(report) {
            self.touch_run(id);
        }
    }

    /// The event that a report stands for: the end of the run, another attempt, or the end that was asked
    /// for.
    fn completion_event(&self, ended_at: UnixMillis, run: &Run, completion: &Completion) -> RunEvent {
        let token = completion.token;
        match (completion.result, &run.rare.cancel) {
            (AttemptResult::Cancelled, Some(cancel)) => RunEvent::CompleteCancelled(token, cancel.cause),
            (
                AttemptResult::Failed
                | AttemptResult::Doubtful
                | AttemptResult::Killed
                | AttemptResult::TimedOut
                | AttemptResult::Cancelled,
                None,
            ) if run.state.ended_at().is_none() && completion.retryable == Retryable::Perhaps => {
                let code = completion.report.exit_code;
                match self.next_attempt_at(ended_at, run, code) {
                    Some(at) => RunEvent::Retry(token, at, Reason::RetryBackoff),
                    None => RunEvent::Complete(token, completion.result),
                }
            }
            (result, _) if result.is_unknown() => self.unknown_event(run, ended_at, completion),
            (result, _) => RunEvent::Complete(token, result),
        }
    }

    /// The earliest begin of the next attempt, if the policy wants one after an attempt that ended with
    /// `code`.
    pub(super) fn next_attempt_at(
        &self,
        ended_at: UnixMillis,
        run: &Run,
        code: Option<i32>,
    ) -> Option<UnixMillis> {
        let schedule = &self.state.slots[&run.schedule].schedule;
        let retry = &schedule.definition_of(run.generation).policies.retry;
        let useless = code.is_some_and(|code| retry.non_retryable_codes.contains(&code));
        let wanted = run.attempt.0 < retry.max_attempts
            && !useless
            && !schedule.is_deleted()
            && run.rare.cancel.is_none()
            && !self.state.is_stopped(run);
        wanted.then(|| ended_at.plus(retry.backoff_after(run.attempt.0, run.id.0)))
    }

    /// Takes a lease back that was handed back. The attempt does not count. The row takes its place again.
    pub(crate) fn wait_again(&mut self, id: RunId) {
        self.state.leave_lane(id);
        let run = self.state.runs.get_mut(&id).expect("it was just moved");
        run.attempt.0 -= 1;
        let (schedule, first) = (run.schedule, run.attempt.0 == 0);
        let (cancelled, series) = (run.rare.cancel.as_ref().map(|cancel| cancel.cause), run.series());
        if first && series == Series::Timing {
            self.uncount_begun(schedule);
        }
        let deleted = self.state.slots[&schedule].schedule.is_deleted().then_some(Reason::ScheduleDeleted);
        // The next backfill may have taken its place already.
        let is_abandoned =
            (first && self.state.is_abandoned(id)) || self.state.is_stopped(&self.state.runs[&id]);
        let abandoned = is_abandoned.then_some(Reason::BackfillCancelled);
        if let Some(reason) = cancelled.or(deleted).or(abandoned) {
            self.end_waiting(id, &RunEvent::Cancel(reason));
            return;
        }
        self.state.enter_lane(id);
        self.state.watch_deadline(id);
    }
}

/// The instant since which a run is UNKNOWN, if it is.
pub(crate) fn unknown_since(state: &RunState) -> Option<UnixMillis> {
    match state {
        RunState::Ended { ending: Ending::Unknown(_), at, .. } => Some(*at),
        RunState::Due { .. } | RunState::Running(_) | RunState::Ended { .. } => None,
    }
}

/// Reports whether a completion is in the ledger already. Executors repeat it until it is acknowledged.
fn is_repetition(state: &RunState, completion: &Completion) -> bool {
    match state {
        RunState::Ended { ending, lease: Some(lease), .. } if lease.token == completion.token => match ending
        {
            Ending::Unknown(_) => false,
            Ending::Succeeded
            | Ending::Failed(_)
            | Ending::TimedOut
            | Ending::Skipped(_)
            | Ending::Merged { .. }
            | Ending::Expired
            | Ending::Cancelled(_) => true,
        },
        RunState::Due { retry: Some(retry), .. } => retry.lease.token == completion.token && !retry.is_lost(),
        RunState::Due { .. } | RunState::Running(_) | RunState::Ended { .. } => false,
    }
}
