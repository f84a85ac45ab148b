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
//! The crate has three layers:
//!
//! | folder | |
//! |---|---|
//! | `data` | commands, records and the tables that hold them |
//! | `rules` | the state, and the rules that change it, in one folder for each subject |
//! | `questions` | plans, forecasts and checks, which only read the state |
//!
//! Invariants, with ids that assertions and tests repeat:
//! - LAYER-2: no layer uses one that stands below it in this table. So no question decides what a command does.
//! - Upholds RUN-1: one row per (schedule, nominal time).
//! - Upholds RUN-2: at most one lease per row, except by an explicit retry policy.
//! - Upholds RUN-3: fencing tokens strictly increase.
//! - Upholds RUN-4: rows move only along [`run::RunState::after`]. Ended rows never change, except UNKNOWN ones: a
//!   late completion with the right token settles them, or an operator.
//! - Upholds LEDGER-1: every instant up to a schedule's watermark has its row.
//! - Upholds LEDGER-2: pausing and editing create no start and lose no instant.
//! - Upholds APPLY-1: equal logs give equal states.

mod data;
mod questions;
mod rules;

pub use data::{
    account, answer, backfill, chain, change, channel, chores, command, coverage, definition, digest, each,
    feature, ids, object, params, recovery, run, schedule, zones,
};
pub use questions::{consequences, quota, retention};

/// Archives, and their pages.
pub mod archive {
    pub use crate::data::archive::*;
    pub use crate::questions::archive_pages as pages;
}

/// The deadlines of work, and the record of late ends.
pub mod deadline {
    pub use crate::data::deadline::*;
    pub use crate::rules::first_instant;
}

/// The part of a schedule's time that its ledger covers.
pub mod ledger {
    pub use crate::rules::starts_at;
}

/// The health of a schedule.
pub mod liveness {
    pub use crate::questions::liveness::*;
    pub use crate::rules::wanted_at;
}

/// Owners, and the plans of their declarations.
pub mod owner {
    pub use crate::data::owner::*;
    pub use crate::questions::set_plan as planner;
}

/// Repairs, their plans and their progress.
pub mod repair {
    pub use crate::data::repair::*;
    pub use crate::questions::repair::*;
}

/// The replicated state, with the types of its readers and of its stored form.
pub mod state {
    pub use crate::data::stored::*;
    pub use crate::data::tables::{DueIndex, LeaseIndex, RunIdSet};
    pub use crate::questions::demand::Demand;
    pub use crate::questions::excerpt::Excerpt;
    pub use crate::questions::invariants::Violation;
    pub use crate::rules::{
        COUNTER_GAP, ItemChanges, LATE_AFTER_MS, LeftOut, MANUAL_WAITING_MAX, Merges, Repeats, Restoration,
        RestoreTally, Standing, State, UNKNOWN_KEPT_MAX, counter_after_restore,
    };
}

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
