//! Attempts: leases are begun, completed and lost.
//!
//! A begin is a compare-and-set on the row. One executor wins, and all others are refused for ever (RUN-2).
//!
//! A run is not leased in the entry that fires it. That would save one of two commits, but every offer on its way to
//! an executor that dies would become UNKNOWN, though it never began. Fencing tokens are a counter of the state and
//! not the position in the log, because many begins share one entry.
//!
//! A run that must wait for a time (spread, retry) has that time in its row. The dispatcher holds it back, and an
//! earlier begin is refused. So no log entry is needed to wake it.

use arcstr::ArcStr;

use crate::data::command::{
    Begin, BeginGroup, BeginResult, Completion, CompletionResult, LeaseLoss, Outcome, Retryable,
    ScheduleChange,
};
use crate::data::definition::{OverlapPolicy, UnknownOutcomePolicy};
use crate::data::feature::Feature;
use crate::data::ids::{Generation, RunId, ScheduleId, UnixMillis};
use crate::data::run::{AttemptResult, Ending, Lease, Reason, Run, RunEvent, RunState, Series};
use crate::data::schedule::Schedule;
use crate::data::stored::BlockId;
use crate::data::tables::Lane;
use crate::rules::Step;
use crate::rules::state::start_deadline_of;

impl Step<'_> {
    // ---- begins

    #[inline(never)] // tests/bench/counts finds this stage by its name.
    pub(crate) fn begin(&mut self, groups: Vec<BeginGroup>) -> Outcome {
        let mut results = Vec::with_capacity(groups.iter().map(|group| group.begins.len()).sum());
        for group in groups {
            for begin in group.begins {
                results.push(self.begin_one((&group.executor, &group.executor_name), begin));
            }
        }
        Outcome::Begun(results)
    }

    fn begin_one(&mut self, (executor, executor_name): (&ArcStr, &ArcStr), begin: Begin) -> BeginResult {
        let now = self.now;
        let Some(run) = self.state.runs.get(&begin.run) else { return BeginResult::Refused };
        if let RunState::Running(lease) = &run.state {
            // The reply was lost, and the same process asks again for the same attempt.
            return if lease.executor == *executor && run.attempt == begin.attempt {
                let lateness = lease.begun_at.since(run.expected_at());
                BeginResult::Begun { token: lease.token, lateness, again: true }
            } else {
                BeginResult::Refused
            };
        }
        if !self.state.ready.contains(&begin.run) || run.attempt.next() != begin.attempt {
            // The request alone settles nothing: it may be a late copy of one whose answer started the code.
            let is_lost = self.state.has(Feature::AttemptDetails)
                && run.state.is_unknown()
                && run.attempt == begin.attempt;
            let lost = run.state.lease().filter(|lease| is_lost && lease.executor == *executor);
            return lost.map_or(BeginResult::Refused, |lease| BeginResult::Lost { token: lease.token });
        }
        let schedule = &self.state.slots[&run.schedule].schedule;
        let definition = schedule.definition_of(run.generation);
        if !self.state.has_room(&schedule.key.namespace, &definition.pool)
            || self.state.room_in_group(schedule) == Some(0)
        {
            return BeginResult::Refused;
        }
        if now < run.not_before() {
            // By the leader's clock, the spread or the back-off is not over.
            return BeginResult::Refused;
        }
        let start_deadline = start_deadline_of(run, definition);
        if start_deadline.is_some_and(|deadline| now > deadline) {
            // ExpireStarts ends the run, and gives the reason in the ledger.
            return BeginResult::Refused;
        }
        let lateness = now.since(self.state.released_at(run, run.expected_at()));
        // Only its reason tells a trigger that came from upstream from one that passed the guard.
        let is_downstream = !run.is_guarded() && run.state.reason() == Some(Reason::After);
        let late = (self.is_late(run.expected_at()) || is_downstream)
            .then(|| run.state.reason().unwrap_or_else(|| self.state.why_not_begun(run)));
        let former_begun_at = run.state.lease().map(|lease| lease.begun_at);
        let (schedule, generation) = (run.schedule, run.generation);
        let is_first = begin.attempt.0 == 1 && run.series() == Series::Timing;
        let token = self.state.next_token();
        let (executor, executor_name) = (executor.clone(), executor_name.clone());
        let lease = Lease { executor, executor_name, token, begun_at: now, late };
        if let Some(at) = start_deadline {
            self.state.deadlines.remove(&(at, begin.run));
        }
        self.state.leave_lane(begin.run);
        self.state.watch_lease(begin.run, &lease, schedule, generation);
        let run = self.transition(begin.run, &RunEvent::Begin(lease)).expect("a ready row is DUE");
        run.attempt = begin.attempt;
        if !self.state.has(Feature::Coverage) {
            self.state.note_window(begin.run);
        }
        self.state.enter_lane(begin.run);
        if is_first {
            self.count_begun(schedule);
        }
        if let Some(former_begun_at) = former_begun_at {
            // The run has been open since its former attempt, and the end of this one says nothing of that
            // time.
            self.skip_overlapped(begin.run, (former_begun_at, now));
        }
        // From here on, this run holds the rows of the timing that wait behind it.
        self.reconcile(schedule);
        BeginResult::Begun { token, lateness, again: false }
    }

    /// Counts a run of the timing that has begun for the first time. The timing ends with the last one that
    /// may.
    pub(crate) fn count_begun(&mut self, schedule: ScheduleId) {
        if !self.state.has(Feature::RunCounts) {
            return;
        }
        self.state.touch(BlockId::of_schedule(schedule));
        let slot = self.state.slot_mut(schedule);
        slot.schedule.counters.begun += 1;
        if !slot.schedule.is_exhausted() {
            return;
        }
        let rest: Vec<_> = slot.lanes().waiting.iter().chain(&slot.lanes().backlog).copied().collect();
        if let Some(next) = slot.schedule.next_fire_at.take() {
            slot.schedule.catching_up = false;
            self.state.due.remove(next, schedule);
            self.tell_of(schedule, ScheduleChange::Changed);
        }
        self.renew_lineage(schedule);
        for id in rest {
            self.end_waiting(id, &RunEvent::Skip(Reason::MaxRuns));
        }
    }

    /// Takes back that a run of the timing was counted as begun. If the timing had ended with it, it goes on:
    /// the schedule becomes outdated, so that the leader computes its next instant.
    fn uncount_begun(&mut self, id: ScheduleId) {
        self.state.touch(BlockId::of_schedule(id));
        let schedule = &mut self.state.slot_mut(id).schedule;
        let was_over = schedule.is_exhausted() && schedule.next_fire_at.is_none();
        schedule.counters.begun = schedule.counters.begun.saturating_sub(1);
        let goes_on = was_over && !schedule.is_exhausted() && !schedule.is_deleted();
        if goes_on
            && schedule.definition.timing.fixed_delay.is_none()
            && schedule.definition.leader().is_none()
        {
            schedule.timed_with = Schedule::UNTIMED;
            self.state.outdated.insert(id);
        }
        self.renew_lineage(id);
    }

    // ---- completions

    #[inline(never)] // tests/bench/counts finds this stage by its name.
    pub(crate) fn complete(&mut self, mut completions: Vec<Completion>) -> Outcome {
        Outcome::Completed(completions.iter_mut().map(|completion| self.complete_one(completion)).collect())
    }

    fn complete_one(&mut self, completion: &mut Completion) -> CompletionResult {
        let id = completion.run;
        let Some(run) = self.state.runs.get(&id) else { return CompletionResult::Refused };
        let (schedule, generation) = (run.schedule, run.generation);
        let unknown_since = unknown_since(&run.state);
        let held = held_lease(&run.state);
        if is_repetition(&run.state, completion) {
            return CompletionResult::Repeated;
        }
        // The attempt may have ended long ago, while there was no leader to report to.
        let begun_at = run.state.lease().map_or(self.now, |lease| lease.begun_at);
        let ended_at = self.now.minus(completion.ended_ago).max(begun_at).min(self.now);
        self.interpret(run, ended_at, completion);
        if completion.result.is_unknown() && unknown_since.is_some() {
            // The row stays UNKNOWN, and gets the words of its executor.
            if run.state.lease().is_none_or(|lease| lease.token != completion.token) {
                return CompletionResult::Refused;
            }
            self.state.drop_report(id);
            self.state.keep_report(id, std::mem::take(&mut completion.report).detached());
            return CompletionResult::Repeated;
        }
        let event = self.completion_event(ended_at, run, completion);
        if self.transition_at(id, &event, ended_at).is_err() {
            return CompletionResult::Refused;
        }
        // A report from the hand-back of an earlier lease says nothing of this one.
        self.state.drop_report(id);
        if !completion.report.is_empty() {
            self.state.keep_report(id, std::mem::take(&mut completion.report).detached());
        }
        if let Some(lease) = held {
            self.end_lease(id, &lease, schedule, generation);
        }
        match &self.state.runs[&id].state {
            RunState::Due { retry: None, .. } => self.wait_again(id),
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

    /// The event that a report stands for: the end of the run, another attempt, or the end that was asked
    /// for.
    fn completion_event(&self, ended_at: UnixMillis, run: &Run, completion: &Completion) -> RunEvent {
        let token = completion.token;
        match (completion.result, &run.rare.cancel) {
            (AttemptResult::Cancelled, Some(cancel)) => RunEvent::CompleteCancelled(token, cancel.cause),
            (AttemptResult::Failed | AttemptResult::TimedOut | AttemptResult::Cancelled, None)
                if run.state.ended_at().is_none() && completion.retryable == Retryable::Perhaps =>
            {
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
            && run.rare.cancel.is_none();
        wanted.then(|| ended_at.plus(retry.backoff_after(run.attempt.0, run.id.0)))
    }

    /// Takes a lease back that was handed back. The attempt does not count. The row takes its place again, or
    /// makes way for a newer one.
    fn wait_again(&mut self, id: RunId) {
        self.state.leave_lane(id);
        let run = self.state.runs.get_mut(&id).expect("it was just moved");
        run.attempt.0 -= 1;
        let (schedule, first) = (run.schedule, run.attempt.0 == 0);
        let (cancelled, series) = (run.rare.cancel.as_ref().map(|cancel| cancel.cause), run.series());
        if first && series == Series::Timing {
            self.uncount_begun(schedule);
        }
        let rare = self.state.slots[&schedule].schedule.rare();
        let deleted = rare.deleted_at.map(|_| Reason::ScheduleDeleted);
        // The next backfill may have taken its place already.
        let abandoned = (first && self.state.is_abandoned(id)).then_some(Reason::BackfillCancelled);
        if let Some(reason) = cancelled.or(deleted).or(abandoned) {
            self.end_waiting(id, &RunEvent::Cancel(reason));
            return;
        }
        self.state.enter_lane(id);
        self.state.watch_deadline(id);
        let slot = &self.state.slots[&schedule];
        let is_chained = slot.schedule.definition.chain.is_some();
        if !first || is_chained || slot.lane_of(&self.state.runs[&id]) != Lane::Waiting {
            return;
        }
        // One row waits behind those that run: the newest.
        let newer = slot.lanes().waiting.range(id.next()..).next().copied();
        match slot.schedule.definition.policies.overlap {
            OverlapPolicy::BufferAll { .. } => {}
            OverlapPolicy::Allow { .. } if newer.is_some_and(|newer| self.state.ready.contains(&newer)) => {}
            OverlapPolicy::HoldOne
            | OverlapPolicy::Skip
            | OverlapPolicy::CancelRunning
            | OverlapPolicy::Allow { .. } => {
                if let Some(newer) = newer.filter(|newer| self.state.adjoins(id, *newer)) {
                    self.merge(id, newer);
                }
            }
        }
    }

    // ---- losses

    pub(crate) fn expire_leases(&mut self, losses: Vec<LeaseLoss>) -> Outcome {
        let mut lost = Vec::with_capacity(losses.len());
        for loss in losses {
            let Some(run) = self.state.runs.get(&loss.run) else { continue };
            let Some(lease) = held_lease(&run.state) else { continue };
            let (schedule, generation) = (run.schedule, run.generation);
            let event = self.loss_event(run, loss);
            if self.transition(loss.run, &event).is_err() {
                continue;
            }
            self.state.drop_outdated_report(loss.run);
            self.state.doubt_lost_attempt(loss.run);
            self.end_lease(loss.run, &lease, schedule, generation);
            if self.state.runs[&loss.run].state.ended_at().is_some() {
                self.state.leave_lane(loss.run);
            }
            self.count_ending(loss.run);
            lost.push((loss.run, self.state.runs[&loss.run].state.ending()));
            self.reconcile(schedule);
        }
        Outcome::Lost(lost)
    }

    /// The event that the loss of a lease stands for, by the policy for unknown outcomes.
    fn loss_event(&self, run: &Run, loss: LeaseLoss) -> RunEvent {
        let policies = &self.state.slots[&run.schedule].schedule.definition_of(run.generation).policies;
        match policies.unknown_outcome {
            UnknownOutcomePolicy::Hold | UnknownOutcomePolicy::Pause => {
                RunEvent::LoseLease(loss.token, loss.reason)
            }
            UnknownOutcomePolicy::Fail => RunEvent::Fail(loss.token, loss.reason),
            UnknownOutcomePolicy::Retry => match self.next_attempt_at(self.now, run, None) {
                Some(at) => RunEvent::Retry(loss.token, at, loss.reason),
                None => RunEvent::LoseLease(loss.token, loss.reason),
            },
        }
    }

    pub(crate) fn expire_starts(&mut self, runs: Vec<RunId>) -> Outcome {
        let mut expired = 0;
        for id in runs {
            // The row and the clock of this command decide: both may have moved on since the leader proposed
            // it.
            let passed = self.state.start_deadline(id).is_some_and(|deadline| self.now > deadline);
            let state = self.state.run_state(id);
            if !passed || !matches!(state, Some(RunState::Due { .. })) {
                continue;
            }
            self.end_waiting(id, &RunEvent::Expire);
            self.reconcile(self.state.runs[&id].schedule);
            expired += 1;
        }
        Outcome::Expired(expired)
    }

    /// Gives back the slots of a run whose lease is over.
    fn end_lease(&mut self, id: RunId, lease: &Lease, schedule: ScheduleId, generation: Generation) {
        self.state.cancelling.remove(&id);
        self.note_full(schedule, generation);
        self.state.unwatch_lease(id, lease, schedule, generation);
        self.wake_repairs_above(schedule, Some(id));
    }
}

/// The lease of a run that is running.
fn held_lease(state: &RunState) -> Option<Lease> {
    match state {
        RunState::Running(lease) => Some(lease.clone()),
        RunState::Due { .. } | RunState::Ended { .. } => None,
    }
}

/// The instant since which a run is UNKNOWN, if it is.
pub(super) fn unknown_since(state: &RunState) -> Option<UnixMillis> {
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
