//! The scheduler as a pure function of its log.
//!
//! [`State::apply`] takes one committed [`Command`] and gives back its results. Nothing here reads a clock, a
//! disk, a socket, a time zone or a random number. The proposer looks them up, and puts them into fields of
//! the command. So every replica is equal (APPLY-1), and every test is a list of commands.
//!
//! ```text
//!            Command ──► State::apply ──► Applied { outcome | rejection, effects }
//!          (the log)      (this crate)            │             └─ carried out by the leader alone
//!                                                 └─ the answer to the proposer
//! ```
//!
//! Invariants, with ids that assertions and tests repeat:
//! - RUN-1: one row per (schedule, nominal time).
//! - RUN-2: at most one lease per row, except by an explicit retry policy.
//! - RUN-3: fencing tokens strictly increase.
//! - RUN-4: rows move only along [`run::RunState::after`]. Ended rows never change, except UNKNOWN ones: a
//!   late completion with the right token settles them, or an operator.
//! - LEDGER-1: every instant up to a schedule's watermark has its row.
//! - LEDGER-2: pausing and editing create no start and lose no instant.
//! - APPLY-1: equal logs give equal states.

pub mod account;
pub mod answer;
pub mod backfill;
pub mod chain;
pub mod change;
pub mod channel;
pub mod chores;
pub mod command;
pub mod coverage;
pub mod definition;
pub mod digest;
pub mod each;
pub mod ids;
pub mod ledger;
pub mod liveness;
pub mod object;
pub mod params;
pub mod quota;
pub mod retention;
pub mod run;
pub mod schedule;
pub mod state;
mod weight;
pub mod zones;

pub use command::{Action, Applied, Changes, Command, Effect, Outcome, Rejection};
pub use definition::Definition;
pub use ids::{
    AttemptNo, BackfillId, DrawnId, FencingToken, Generation, LogPosition, ObjectId, Revision, RunId,
    ScheduleId, ScheduleKey, UnixMillis,
};
pub use run::{Run, RunState};
pub use schedule::Schedule;
pub use state::State;

/// The feature level of the oldest release that can be a member beside this one.
pub const OLDEST_FEATURE_LEVEL: u32 = 5;

/// The newest feature level that this build understands.
///
/// A command of a later level is proposed only once every member of the cluster understands it. The level in
/// force is part of the replicated state.
///
/// - 1: the first release.
/// - 2: the full model of schedules: unions, calendars, spread, all policies, retries, cancellation,
///   backfills.
/// - 3: states that were restored from a snapshot of another cluster.
/// - 4: blocks of checkpoints and snapshots are compressed.
/// - 5: several commands in one log entry.
/// - 6: schedules are stored as the contract declares them; rows name their executor, and end when its attempt
///   ended; backfills have windows; window policies; retention drops outputs alone; a late begin names the pool
///   or namespace that was full; accounts and tokens; the pools that a namespace may use; the changes that
///   callers made.
/// - 7: sessions, and the subject of a login in its changes;
///   parameters; limits for the end of runs, and usual durations;
///   chains of schedules; schedules with items;
///   rules in the dialect of Quartz; options of containers;
///   a restored state names its origin; the state has the date of its last
///   change; the account of each schedule, and holds;
///   working days, the occurrences that have had their rows, and calendars that recur or end;
///   the holder of a lost lease is told its token; executors report
///   work that could not begin, and work whose result they do not know; changes keep the rights before and after,
///   and retention drops single changes and former definitions; channels.
/// - 8: not released, so its rules may still change.
///   A checkpoint is written in steps, which only a release that reads its journal can finish.
///   Runs store their places in the queues, and no merge sets the oldest row of a chain back.
pub const FEATURE_LEVEL: u32 = 8;
