//! Says what is wrong and what to do about it. The node calls it, and its clients only show the answers.
//!
//! ```text
//!                     ┌──► now     causes, and the all-clear       GetAttention
//!   ledger, account ──┼──► run     the story of one run            ExplainRun      ──► words, steps
//!                     └──► range   expected against actual         ReportRuns
//! ```
//! [`timeline`] tells a range of time, for `GetTimeline`.
//!
//! Everything here is a pure function: no clock, no I/O, no Raft. [`run::complete`] and [`range::complete`] need only
//! messages of the contract, so the command line can word the answers of an older node.

pub mod audit;
pub mod calendar_change;
pub mod catch_up;
mod causes;
pub mod consequences;
pub mod deadline;
pub mod dropped;
pub mod edits;
mod error_pattern;
pub mod fit;
pub mod history;
pub mod incidents;
pub mod items;
pub mod late_notices;
pub mod left_out;
pub mod level_7;
pub mod names;
pub mod now;
pub mod output;
pub mod overview;
mod owed;
pub mod owners;
pub mod periods;
pub mod range;
pub mod reminder;
pub mod repair;
pub mod repairable;
pub mod report;
pub mod run;
pub mod schedule;
mod stale;
pub mod started;
mod steps;
pub mod timeline;
mod wire;
pub mod words;

use owed::{OwedKind, OwedWork};
