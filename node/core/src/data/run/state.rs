//! The states of a run.

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use super::Reason;
use crate::data::ids::{FencingToken, RunId, UnixMillis};

/// State of a run. Each variant carries exactly the data that the state has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RunState {
    /// It waits to begin, and no executor holds its lease. An earlier attempt whose lease was lost may still be running.
    Due {
        /// The first reason that kept it from being offered. A wait for an upstream schedule replaces an earlier reason.
        held: Option<Reason>,
        /// The former attempt, if this run waits for a retry.
        retry: Option<Retrying>,
    },
    /// An executor holds the lease.
    Running(Lease),
    /// It is over.
    Ended {
        /// Its ending.
        ending: Ending,
        /// Instant of the end.
        at: UnixMillis,
        /// Its last lease, if it ever began.
        lease: Option<Lease>,
    },
}

/// A run between two attempts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Retrying {
    /// Earliest begin of the next attempt.
    pub not_before: UnixMillis,
    /// Lease of the former attempt.
    pub lease: Lease,
    /// [`Reason::RetryBackoff`] if the executor reported a failure, or else the reason of the loss.
    pub cause: Reason,
}

/// The committed right of one executor to execute one attempt.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lease {
    /// Id of the executor process.
    pub executor: ArcStr,
    /// Display name of the executor; empty if it is unknown.
    pub executor_name: ArcStr,
    /// Greater than every token handed out before.
    pub token: FencingToken,
    /// Instant of the begin, by the leader's clock.
    pub begun_at: UnixMillis,
    /// Reason of a late begin.
    pub late: Option<Reason>,
}

/// Ending of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Ending {
    /// The executor reported success.
    Succeeded,
    /// The executor reported a failure, or a policy or an operator called it one.
    Failed(Option<Reason>),
    /// The executor killed it at its timeout.
    TimedOut,
    /// It may have run or not.
    Unknown(Reason),
    /// It never started, by policy.
    Skipped(Reason),
    /// It never started. A newer run stands for it.
    Merged {
        /// The newer run.
        into: RunId,
        /// Reason why it had not begun.
        reason: Reason,
    },
    /// It never started, because its start deadline passed.
    Expired,
    /// It was cancelled.
    Cancelled(Reason),
}

impl RunState {
    /// The reason for this state, or for the late begin of the run.
    pub fn reason(&self) -> Option<Reason> {
        match self {
            RunState::Due { held, .. } => *held,
            RunState::Running(lease) => lease.late,
            RunState::Ended { ending, lease, .. } => match ending {
                Ending::Unknown(reason) | Ending::Skipped(reason) | Ending::Cancelled(reason) => {
                    Some(*reason)
                }
                Ending::Merged { reason, .. } => Some(*reason),
                Ending::Expired => Some(Reason::StartDeadline),
                Ending::Failed(Some(reason)) => Some(*reason),
                Ending::Succeeded | Ending::Failed(None) | Ending::TimedOut => {
                    lease.as_ref().and_then(|l| l.late)
                }
            },
        }
    }

    /// The current or last lease.
    pub fn lease(&self) -> Option<&Lease> {
        match self {
            RunState::Due { retry, .. } => retry.as_ref().map(|retry| &retry.lease),
            RunState::Running(lease) => Some(lease),
            RunState::Ended { lease, .. } => lease.as_ref(),
        }
    }

    /// The ending of a run that is over.
    pub fn ending(&self) -> Option<Ending> {
        match self {
            RunState::Ended { ending, .. } => Some(*ending),
            RunState::Due { .. } | RunState::Running(_) => None,
        }
    }

    /// Reports whether the run has ended as UNKNOWN.
    pub fn is_unknown(&self) -> bool {
        matches!(self, RunState::Ended { ending: Ending::Unknown(_), .. })
    }

    /// The end of a run that is over.
    pub fn ended_at(&self) -> Option<UnixMillis> {
        match self {
            RunState::Ended { at, .. } => Some(*at),
            RunState::Due { .. } | RunState::Running(_) => None,
        }
    }
}

impl Retrying {
    /// Reports whether the outcome of the former attempt is unknown.
    pub fn is_lost(&self) -> bool {
        matches!(self.cause, Reason::LeaseLost | Reason::AttemptTimeout)
    }
}
