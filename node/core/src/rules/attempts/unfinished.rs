//! Attempts without a result of their own: the work could not begin, or its executor does not know how it ended.
//!
//! The report of a run has the facts, so that they survive a change of the leader. Both kinds of completion exist
//! from feature level 7 on.
//!
//! - BLOCKED-1: a try that could not begin costs no attempt. Between two tries the run is DUE and holds no slot, so a
//!   cancel, a start deadline and the death of an executor affect it as they affect any waiting run.
//! - BLOCKED-2: the attempt fails at its first try after it has waited for its attempt timeout. A run that another
//!   one is merged into takes over the wait, so that a schedule with a short period fails, too.
//! - BLOCKED-3: an attempt that never began does not settle the unknown result of the attempt before it. Nor does a signed
//!   request whose start is refused: a 404 or a 500 need not come from the record of the receiver.
//! - BLOCKED-4: signed work that a stopping executor hands on gets a further attempt, whatever its retries are. That one only polls.

use std::time::Duration;

use crate::data::command::{Completion, Retryable};
use crate::data::definition::UnknownOutcomePolicy;
use crate::data::feature::Feature;
use crate::data::ids::{RunId, UnixMillis};
use crate::data::run::{AttemptResult, Blocked, Reason, Report, Run, RunEvent, RunState};
use crate::rules::{State, Step};

/// Shortest and longest wait between two tries. The longest is the most that a run is late after its service is back.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(15);

/// The handler of signed requests. Of their failures, only a refused start has a status code.
const SIGNED_HTTP: &str = "belfry.http";

const EARLIER_UNKNOWN: &str = "an earlier attempt may have done the work; this one: ";

impl Step<'_> {
    /// Turns a completion into the one that the ledger takes. A blocked try becomes a hand-back, or the end of its attempt.
    pub(super) fn interpret(&self, run: &Run, ended_at: UnixMillis, completion: &mut Completion) {
        let report = &mut completion.report;
        let wanted_at = report.blocked.take().map_or(ended_at, |wish| wish.next_try_at);
        match (completion.result, &run.state) {
            (AttemptResult::Blocked | AttemptResult::BlockedHere, RunState::Running(lease)) => {
                let former = self.state.report(run.id);
                let (blocked, is_unknown) = former.map_or((None, false), |it| (it.blocked(), it.is_unknown));
                let since = blocked.map_or(lease.begun_at, |blocked| blocked.since);
                let definition = self.state.slots[&run.schedule].schedule.definition_of(run.generation);
                let give_up_at = since.plus(definition.policies.attempt_timeout);
                // BLOCKED-3
                report.is_unknown = is_unknown;
                report.has_not_begun =
                    run.redoes_work() && (run.attempt.0 == 1 || former.is_some_and(|it| it.has_not_begun));
                if is_unknown {
                    report.message.insert_str(0, EARLIER_UNKNOWN);
                } else if run.attempt.0 > 1 {
                    report.message.insert_str(0, "an earlier attempt began; this one: ");
                }
                completion.result = if ended_at < give_up_at || run.rare.cancel.is_some() {
                    let tries = blocked.map_or(1, |blocked| blocked.tries.saturating_add(1));
                    let pause = wait_after(completion.result, tries, ended_at.since(since));
                    let next_try_at = ended_at.plus(pause).max(wanted_at).min(give_up_at);
                    report.blocked = Some(Box::new(Blocked { since, tries, next_try_at }));
                    AttemptResult::NotStarted
                } else if is_unknown {
                    AttemptResult::Unanswered
                } else {
                    report.message.insert_str(0, "it could not begin within its attempt timeout: ");
                    AttemptResult::Failed
                };
            }
            (AttemptResult::NotStarted, RunState::Running(_)) => {
                // A hand-back for another reason, such as a drain, changes nothing about the obstacle or the doubt.
                let former = self.state.report(run.id).filter(|it| it.blocked.is_some() || it.is_unknown);
                if let Some(former) = former {
                    report.clone_from(former);
                }
            }
            (
                AttemptResult::Failed | AttemptResult::Doubtful | AttemptResult::Killed,
                RunState::Running(_),
            ) if report.exit_code.is_some()
                && self.state.report(run.id).is_some_and(|former| former.is_unknown)
                && self.state.is_signed(run) =>
            {
                // BLOCKED-3
                report.is_unknown = true;
                report.message.insert_str(0, EARLIER_UNKNOWN);
                completion.result = AttemptResult::Unknown;
            }
            (result, _) => report.is_unknown = result.is_unknown(),
        }
    }

    /// The event for a completion whose result is unknown.
    pub(super) fn unknown_event(&self, run: &Run, ended_at: UnixMillis, completion: &Completion) -> RunEvent {
        let definition = self.state.slots[&run.schedule].schedule.definition_of(run.generation);
        let policy = definition.policies.unknown_outcome;
        let is_wanted = run.rare.cancel.is_none() && !self.state.slots[&run.schedule].schedule.is_deleted();
        if completion.report.follow_at.is_some() && is_wanted && self.state.is_signed(run) {
            // BLOCKED-4
            return RunEvent::Retry(completion.token, ended_at, Reason::RetryBackoff);
        }
        let may_repeat =
            completion.result == AttemptResult::Unanswered || policy == UnknownOutcomePolicy::Retry;
        let is_wanted = may_repeat && completion.retryable == Retryable::Perhaps;
        match self.next_attempt_at(ended_at, run, None) {
            Some(at) if is_wanted => RunEvent::Retry(completion.token, at, Reason::RetryBackoff),
            _no_retry if policy == UnknownOutcomePolicy::Fail => {
                RunEvent::Complete(completion.token, AttemptResult::Failed)
            }
            _no_retry => RunEvent::Complete(completion.token, completion.result),
        }
    }
}

impl State {
    /// The wait of a run whose last try could not begin. A run that is RUNNING has one during its next try.
    pub fn blocked(&self, id: RunId) -> Option<Blocked> {
        self.report(id)?.blocked()
    }

    /// Gives the wait of a run to the one that it is merged into (BLOCKED-2). An edit may have removed the obstacle.
    pub(crate) fn pass_wait_on(&mut self, older: RunId, newer: RunId) {
        let Some(report) = self.report(older).filter(|report| report.blocked.is_some()) else { return };
        if self.runs[&older].generation == self.runs[&newer].generation && self.report(newer).is_none() {
            let (message, blocked) = (report.message.clone(), report.blocked.clone());
            self.keep_report(newer, Report { message, blocked, ..Report::default() });
        }
    }

    /// Drops a report that says nothing of a later lease, which is lost. "Nothing was sent" would be false.
    pub(super) fn drop_outdated_report(&mut self, id: RunId) {
        if self
            .report(id)
            .is_some_and(|report| report.blocked.is_some() || report.is_unknown || report.has_not_begun)
        {
            self.drop_report(id);
        }
    }

    /// Notes for the next attempt of a signed request that the lost one may have done the work (BLOCKED-3).
    pub(super) fn doubt_lost_attempt(&mut self, id: RunId) {
        let run = &self.runs[&id];
        if run.state.ended_at().is_none() && self.is_signed(run) {
            let message = "its executor was lost, and the work may have begun".to_owned();
            self.drop_report(id);
            self.keep_report(id, Report { message, is_unknown: true, ..Report::default() });
        }
    }

    pub(super) fn is_signed(&self, run: &Run) -> bool {
        self.has(Feature::RefusedStarts)
            && self.slots[&run.schedule].schedule.definition_of(run.generation).target.handler == SIGNED_HTTP
    }

    /// The path at which the next attempt of a run follows work that an executor has handed on (BLOCKED-4).
    #[inline]
    pub fn followed_at(&self, run: &Run) -> Option<&str> {
        if run.attempt.0 == 0 || run.state.ending().is_some() || !self.is_signed(run) {
            return None;
        }
        self.report(run.id)?.follow_at.as_deref().map(String::as_str)
    }
}

/// The wait after a try. It is as long as the wait so far, and thus doubles.
///
/// An executor that is the obstacle takes no offers for a moment. So every other try follows at once, and goes to another
/// executor if there is one.
fn wait_after(result: AttemptResult, tries: u32, waited: Duration) -> Duration {
    let goes_elsewhere = result == AttemptResult::BlockedHere && !tries.is_multiple_of(2);
    if goes_elsewhere { Duration::ZERO } else { waited.clamp(PAUSE_MIN, PAUSE_MAX) }
}
