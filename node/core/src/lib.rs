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
//! - Upholds RUN-1: one row per (schedule, nominal time).
//! - Upholds RUN-2: at most one lease per row, except by an explicit retry policy.
//! - Upholds RUN-3: fencing tokens strictly increase.
//! - Upholds RUN-4: rows move only along [`run::RunState::after`]. Ended rows never change, except UNKNOWN ones: a
//!   late completion with the right token settles them, or an operator.
//! - Upholds LEDGER-1: every instant up to a schedule's watermark has its row.
//! - Upholds LEDGER-2: pausing and editing create no start and lose no instant.
//! - Upholds APPLY-1: equal logs give equal states.

pub mod account;
pub mod answer;
pub mod backfill;
pub mod chain;
pub mod change;
pub mod channel;
pub mod chores;
pub mod command;
pub mod consequences;
pub mod coverage;
pub mod deadline;
pub mod definition;
pub mod digest;
pub mod each;
pub mod feature;
pub mod ids;
pub mod ledger;
pub mod liveness;
pub mod object;
pub mod owner;
pub mod params;
pub mod quota;
pub mod repair;
pub mod retention;
pub mod run;
pub mod schedule;
pub mod state;
mod weight;
pub mod zones;

pub use command::{Action, Applied, Changes, Command, Effect, Outcome, Rejection};
pub use definition::Definition;
pub use feature::{FEATURE_LEVEL, Feature, OLDEST_FEATURE_LEVEL};
pub use ids::{
    AttemptNo, BackfillId, DrawnId, FencingToken, Generation, LogPosition, ObjectId, Revision, RunId,
    ScheduleId, ScheduleKey, UnixMillis,
};
pub use run::{Run, RunState};
pub use schedule::Schedule;
pub use state::State;
