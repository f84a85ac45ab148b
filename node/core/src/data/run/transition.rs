//! The moves of a run from state to state, and the events that cause them.
//!
//! ```text
//!              ┌────── NotStarted (handed back) · Retry (failed, or lost under RETRY) ──────┐
//!              ▼                                                                            │
//!  created ─► DUE ──── Begin ───► RUNNING ──── Completed ──► SUCCEEDED │ FAILED │ TIMED_OUT │ CANCELLED
//!     │        │                     ├───────── LeaseLost ──► UNKNOWN ── late completion, Resolve ──┘
//!     │        │                     └───────── Fail ───────► FAILED
//!     │        └─ Merge ─► MERGED · Expire ─► EXPIRED · Cancel ─► CANCELLED · Skip ─► SKIPPED
//!     └─ SKIPPED
//! ```

use thiserror::Error;

use super::{Ending, Lease, Reason, Retrying, RunState};
use crate::data::ids::{FencingToken, RunId, UnixMillis};

impl RunState {
    /// The state after `event` at `now`, or an error if the event cannot happen in this state (RUN-4).
    pub fn after(&self, event: &RunEvent, now: UnixMillis) -> Result<RunState, IllegalTransition> {
        let ended = |ending, lease| RunState::Ended { ending, at: now, lease };
        match (self, event) {
            (RunState::Due { held, retry }, RunEvent::Hold(reason)) => {
                // The guard of a chain outlasts other obstacles, so its reason goes first.
                let held = if *reason == Reason::After { None } else { *held };
                Ok(RunState::Due { held: held.or(Some(*reason)), retry: retry.clone() })
            }
            (RunState::Due { .. }, RunEvent::Begin(lease)) => Ok(RunState::Running(lease.clone())),
            (RunState::Due { held, retry: None }, RunEvent::Merge(into)) => {
                let reason = held.unwrap_or(Reason::NoExecutor);
                Ok(ended(Ending::Merged { into: *into, reason }, None))
            }
            (RunState::Due { retry: None, .. }, RunEvent::Expire) => Ok(ended(Ending::Expired, None)),
            (RunState::Due { retry: None, .. }, RunEvent::Skip(reason)) => {
                Ok(ended(Ending::Skipped(*reason), None))
            }
            // A person has done the work by hand.
            (RunState::Due { retry: None, .. }, RunEvent::Resolve(Resolution::Succeeded)) => {
                Ok(ended(Ending::Succeeded, None))
            }
            (RunState::Due { retry, .. }, RunEvent::Cancel(reason)) => {
                let lease = retry.as_ref().map(|retry| retry.lease.clone());
                Ok(ended(Ending::Cancelled(*reason), lease))
            }
            // The executor was believed lost, but knows best, as long as no other one has begun.
            (RunState::Due { retry: Some(retry), .. }, RunEvent::Complete(token, result))
                if retry.is_lost() && retry.lease.token == *token =>
            {
                match ending_of(*result) {
                    Some(ending) => Ok(ended(ending, Some(retry.lease.clone()))),
                    None => Err(IllegalTransition { from: self.name(), event: event.name() }),
                }
            }

            // A failure that is reported late becomes the cause of the next attempt.
            (RunState::Due { held, retry: Some(retry) }, RunEvent::Retry(token, _, cause))
                if retry.is_lost() && retry.lease.token == *token =>
            {
                Ok(RunState::Due { held: *held, retry: Some(Retrying { cause: *cause, ..retry.clone() }) })
            }

            (RunState::Running(lease), RunEvent::Complete(token, result)) if lease.token == *token => {
                Ok(match ending_of(*result) {
                    Some(ending) => ended(ending, Some(lease.clone())),
                    None => RunState::Due { held: Some(Reason::NoExecutor), retry: None },
                })
            }
            (RunState::Running(lease), RunEvent::CompleteCancelled(token, reason))
                if lease.token == *token =>
            {
                Ok(ended(Ending::Cancelled(*reason), Some(lease.clone())))
            }
            (RunState::Running(lease), RunEvent::Retry(token, not_before, cause))
                if lease.token == *token =>
            {
                let retry = Retrying { not_before: *not_before, lease: lease.clone(), cause: *cause };
                Ok(RunState::Due { held: Some(*cause), retry: Some(retry) })
            }
            (RunState::Running(lease), RunEvent::LoseLease(token, reason)) if lease.token == *token => {
                Ok(ended(Ending::Unknown(*reason), Some(lease.clone())))
            }
            (RunState::Running(lease), RunEvent::Fail(token, reason)) if lease.token == *token => {
                Ok(ended(Ending::Failed(Some(*reason)), Some(lease.clone())))
            }

            // The executor came back after its lease was lost, with the right token: it knows best. A late
            // hand-back proves that nothing ran. The schedule has gone on meanwhile, so the row ends as
            // SKIPPED.
            (
                RunState::Ended { ending: Ending::Unknown(reason), lease: Some(lease), .. },
                RunEvent::Complete(token, result),
            ) if lease.token == *token => {
                Ok(ended(ending_of(*result).unwrap_or(Ending::Skipped(*reason)), Some(lease.clone())))
            }
            (
                RunState::Ended { ending: Ending::Unknown(_), lease: Some(lease), .. },
                RunEvent::CompleteCancelled(token, reason),
            ) if lease.token == *token => Ok(ended(Ending::Cancelled(*reason), Some(lease.clone()))),
            (RunState::Ended { ending: Ending::Unknown(_), lease, .. }, RunEvent::Resolve(resolution)) => {
                let ending = match resolution {
                    Resolution::Succeeded => Ending::Succeeded,
                    Resolution::Failed => Ending::Failed(Some(Reason::Resolved)),
                    Resolution::DidNotRun => Ending::Skipped(Reason::Resolved),
                };
                Ok(ended(ending, lease.clone()))
            }

            (RunState::Ended { lease: Some(lease), .. }, RunEvent::Reopen(token))
                if lease.token == *token =>
            {
                Ok(ended(Ending::Unknown(Reason::LeaseLost), Some(lease.clone())))
            }

            (from, event) => Err(IllegalTransition { from: from.name(), event: event.name() }),
        }
    }
}

/// An event in the life of a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RunEvent {
    /// A rule keeps it from being offered.
    Hold(Reason),
    /// An executor takes the lease.
    Begin(Lease),
    /// The executor with this token reports a result.
    Complete(FencingToken, AttemptResult),
    /// The executor with this token reports that it ended the attempt on request.
    CompleteCancelled(FencingToken, Reason),
    /// The attempt with this token did not succeed. Another one may begin from this instant on.
    Retry(FencingToken, UnixMillis, Reason),
    /// The executor with this token vanished, or overran its timeout.
    LoseLease(FencingToken, Reason),
    /// The executor with this token vanished, or overran its timeout, and the policy calls that a failure.
    Fail(FencingToken, Reason),
    /// An operator settles an UNKNOWN run.
    Resolve(Resolution),
    /// The executor with this token contradicts that verdict, so the run is UNKNOWN until its report is taken.
    Reopen(FencingToken),
    /// A newer run takes its place.
    Merge(RunId),
    /// Its start deadline passed.
    Expire,
    /// It is cancelled.
    Cancel(Reason),
    /// A policy skips it.
    Skip(Reason),
}

impl RunEvent {
    /// The event as a verb, for messages.
    pub fn name(&self) -> &'static str {
        match self {
            RunEvent::Hold(_) => "be held",
            RunEvent::Begin(_) => "begin",
            RunEvent::Complete(..) | RunEvent::CompleteCancelled(..) => "complete",
            RunEvent::Retry(..) => "be retried",
            RunEvent::Fail(..) => "fail",
            RunEvent::Resolve(_) => "be resolved",
            RunEvent::Reopen(_) => "be reopened",
            RunEvent::Skip(_) => "be skipped",
            RunEvent::LoseLease(..) => "lose its lease",
            RunEvent::Merge(_) => "be merged",
            RunEvent::Expire => "expire",
            RunEvent::Cancel(_) => "be cancelled",
        }
    }
}

/// Result of an attempt, as its executor reports it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AttemptResult {
    /// User code succeeded.
    Succeeded,
    /// User code failed.
    Failed,
    /// The executor killed it at the attempt timeout.
    TimedOut,
    /// User code did not begin, and the executor hands the lease back.
    NotStarted,
    /// It ended on request.
    Cancelled,
    /// The work could not begin, because something that it needs is away. Feature level 7.
    Blocked,
    /// The work could not begin on this executor. Feature level 7.
    BlockedHere,
    /// The work began, and its result is unknown. Feature level 7.
    Unknown,
    /// A request with the idempotency key got no answer, and may be repeated. Feature level 7.
    Unanswered,
    /// It has failed by the word of a proxy, so the work may be done. Feature level 9.
    Doubtful,
    /// It has failed because a signal or a shutdown ended it. Feature level 10.
    Killed,
}

impl AttemptResult {
    /// Reports whether the work may or may not be done.
    pub fn is_unknown(self) -> bool {
        matches!(self, Self::Unknown | Self::Unanswered)
    }
}

/// The true outcome of an UNKNOWN run, by the word of an operator. The numbers are those of the wire.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resolution {
    /// The run did its work.
    Succeeded = 1,
    /// The run began and did not do its work.
    Failed = 2,
    /// The run did nothing at all.
    DidNotRun = 3,
}

/// A move that does not exist. The row stays as it is.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[error("a run that is {from} cannot {event}")]
pub struct IllegalTransition {
    /// Name of the state.
    pub from: &'static str,
    /// Name of the event.
    pub event: &'static str,
}

/// The ending for a result, or `None` for a lease that was handed back.
fn ending_of(result: AttemptResult) -> Option<Ending> {
    match result {
        AttemptResult::Succeeded => Some(Ending::Succeeded),
        // The cluster has no request to cancel this run. So it did not do its work.
        AttemptResult::Failed
        | AttemptResult::Doubtful
        | AttemptResult::Killed
        | AttemptResult::Cancelled => Some(Ending::Failed(None)),
        AttemptResult::TimedOut => Some(Ending::TimedOut),
        // Stored rows have no reason of their own for this. `Report::is_unknown` tells it from a silent executor.
        AttemptResult::Unknown | AttemptResult::Unanswered => Some(Ending::Unknown(Reason::LeaseLost)),
        AttemptResult::NotStarted | AttemptResult::Blocked | AttemptResult::BlockedHere => None,
    }
}
