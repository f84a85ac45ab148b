//! Commands, which go into the state machine, and their outcomes, effects and changes, which come out.

mod action;
mod batches;
mod changes;
mod effect;
mod outcome;
mod rejection;

use crate::data::change::{Change, Note};
use crate::data::ids::{DrawnId, UnixMillis};

pub use action::{Action, Previous, ResumeMissed, Retime, Slip, TriggerOverlap};
pub use batches::{
    Begin, BeginGroup, Completion, Fire, FireGroup, Freeze, LeaseLoss, Prune, Retimed, Retryable, Rezoned,
};
pub use changes::{Changes, DeletedSchedule, ScheduleChange};
pub use effect::Effect;
pub use outcome::{BeginResult, CompletionResult, FireTally, Outcome};
pub use rejection::Rejection;

/// A change of the state, as the log holds it.
#[derive(Clone, PartialEq, Debug)]
pub struct Command {
    /// The proposer's wall clock.
    pub now: UnixMillis,
    /// Identity of the request, from clients that want to retry safely.
    pub request: Option<RequestKey>,
    /// The caller of the change. Absent for the leader's own commands.
    pub note: Option<Note>,
    /// The change.
    pub action: Action,
}

/// Identity of a client's request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RequestKey {
    /// Chosen by the client.
    pub id: DrawnId,
    /// Hash of the request: the same id with another request is refused.
    pub fingerprint: u64,
}

/// The results of a command.
#[derive(Clone, PartialEq, Debug)]
pub struct Applied {
    /// The answer to the proposer, equal on every node.
    pub outcome: Result<Outcome, Rejection>,
    /// Work for the leader.
    pub effects: Vec<Effect>,
    /// News for watchers.
    pub changes: Changes,
    /// The entry that the command added to the audit.
    pub noted: Option<Box<Change>>,
}
