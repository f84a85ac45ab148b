//! Says what is wrong and what to do about it. The node calls this crate, and clients only show its answers.
//!
//! ```text
//!                     ┌──► now     causes, and the all-clear       GetAttention
//!  ledger, coverage ──┼──► run     the story of one run            ExplainRun      ──► words, steps
//!                     └──► range   expected against actual         ReportRuns
//! ```
//! The other modules put one answer or warning each into words: [`repair`] the plan of a repair, [`edits`] the effect of an edit,
//! [`timeline`] and [`overview`] the dashboard. [`incidents`] turns the causes of [`now`] into the messages of a channel.
//!
//! The crate needs a few words beyond the manual's glossary:
//! - A *concern* is a cause as the API returns it: a sentence, the affected schedules, and the steps. It is *urgent* or *can wait*.
//! - A *step* is a piece of advice, usually with a command to copy.
//! - A *view* is the set of schedules that a request or a channel selects.
//! - A *group* is a schedule with items. The state keeps each item as a schedule of its own, such as `post@lyon`.
//! - A *stretch* (or *span*) is a series of adjacent periods with the same state in the coverage.
//! - A *verdict* on an UNKNOWN run is the result with which a person settles it.
//! - The *contract* is the public API, `pb`. Its *resource name* `namespaces/ops/schedules/pay` has the *short name* `ops/pay`.
//!
//! Everything here is a pure function: no clock, no I/O, no Raft. A parameter `looked_at` counts the rows that were read, so that the
//! caller can limit its time under the lock.

pub mod audit;
pub mod calendar_change;
pub mod catch_up;
mod causes;
pub mod consequences;
pub mod deadline;
mod doubts;
mod downstream;
pub mod edits;
mod error_pattern;
pub mod fit;
pub mod healthy;
pub mod history;
pub mod incidents;
pub mod items;
pub mod late_notices;
pub mod left_out;
pub mod names;
pub mod now;
pub mod output;
pub mod overview;
mod owed;
pub mod owners;
pub mod pause_notices;
pub mod periods;
pub mod range;
pub mod reminder;
pub mod repair;
pub mod repair_status;
pub mod repairable;
pub mod report;
pub mod returns;
pub mod run;
pub mod run_notices;
pub mod schedule;
mod stale;
mod steps;
pub mod timeline;
mod undecided;
mod wire;
pub mod words;

use owed::{OwedKind, OwedWork};
