//! Answers to requests that may be repeated (API-2).

use crate::data::ids::{DrawnId, ObjectId, RunId, ScheduleId, UnixMillis};

/// The answer to a request id.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Answer {
    /// The request id.
    pub id: DrawnId,
    /// Hash of the request.
    pub fingerprint: u64,
    /// Instant of the answer.
    pub answered_at: UnixMillis,
    /// The record that the request changed.
    pub subject: Subject,
}

/// The record that an answer is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Subject {
    /// A schedule.
    Schedule(ScheduleId),
    /// A run.
    Run(RunId),
    /// A calendar, pool, namespace or backfill.
    Object(ObjectId),
}
