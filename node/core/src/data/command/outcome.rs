//! The answers to commands that were carried out.

use std::time::Duration;

use crate::data::ids::{FencingToken, RunId, ScheduleId, UnixMillis};
use crate::data::object::Object;
use crate::data::recovery::Recovery;
use crate::data::run::{Ending, Run};
use crate::data::schedule::Schedule;

/// The answer to a command that was carried out.
#[derive(Clone, PartialEq, Debug)]
pub enum Outcome {
    /// The schedule as it is now.
    Schedule(Box<Schedule>),
    /// A schedule was deleted.
    Deleted {
        /// The schedule at its deletion.
        schedule: Box<Schedule>,
        /// Number of its runs that waited, and were CANCELLED.
        cancelled: u32,
    },
    /// Owed periods were dismissed.
    Dismissed {
        /// The schedule as it is now.
        schedule: Box<Schedule>,
        /// Number of the periods.
        count: u64,
    },
    /// A repair has begun.
    Repaired {
        /// Its first schedule, which stands for it if the request is repeated.
        first: ScheduleId,
        /// The time of the command.
        at: UnixMillis,
    },
    /// The run that was made.
    Run(Box<Run>),
    /// Counts of a fire.
    Fired(FireTally),
    /// Results of begins, in the order of the requests.
    Begun(Vec<BeginResult>),
    /// Results of completions, in the order of the reports.
    Completed(Vec<CompletionResult>),
    /// The runs that lost their leases, each with its ending, or `None` if it waits for its next attempt. A run that
    /// had completed before is not among them.
    Lost(Vec<(RunId, Option<Ending>)>),
    /// Number of runs whose start expired, or of pauses that ended.
    Expired(u32),
    /// Number of records dropped.
    Pruned(u32),
    /// The feature level in force.
    FeatureLevel(u32),
    /// An object as it is now, or as it was when it was deleted.
    Object(Box<Object>),
    /// Number of schedules whose next instant moved.
    Retimed(u32),
    /// Number of rows that a backfill made.
    Advanced(u32),
    /// Number of amended channels that still exist, or of executors that joined or left a roster.
    Amended(u32),
    /// The facts about the recovery of the cluster, before the command and after it.
    Recovery(Box<[Recovery; 2]>),
    /// The first request has deleted the object. There is no record left to show.
    Gone,
}

/// Counts of a fire.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct FireTally {
    /// Rows made.
    pub created: u32,
    /// Rows made late, because Belfry was away at their instants.
    pub late: u32,
    /// Rows that are SKIPPED.
    pub skipped: u32,
    /// Older rows that became MERGED.
    pub merged: u32,
    /// Fires that were void, because the schedule had moved on.
    pub refused: u32,
}

/// The result of one begin.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BeginResult {
    /// The executor has the lease.
    Begun {
        /// The right to execute.
        token: FencingToken,
        /// Time from the scheduled instant to the begin.
        lateness: Duration,
        /// The lease was given before, and this answer repeats it.
        again: bool,
    },
    /// The executor had the lease, and lost it before it heard so. It must not run the attempt.
    Lost {
        /// The token with which the executor reports that nothing started.
        token: FencingToken,
    },
    /// The executor must not run it: another one has it, or it is over, or its turn has not come.
    Refused,
}

/// The result of one completion.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CompletionResult {
    /// It is in the ledger.
    Accepted {
        /// The ending of the run, or `None` if it waits to begin again.
        ended: Option<Ending>,
    },
    /// It was in the ledger before.
    Repeated,
    /// Its token is too old. The answer is final.
    Refused,
}
