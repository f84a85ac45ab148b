//! Chains: runs wait for other schedules, until the guard releases or skips them.
//!
//! This folder owns [`Chains`], the queues of chores, and in each schedule its `judgements`.

mod awaited;
mod by_hand;
mod chores;
mod guard;
mod instants;
mod lineage;
mod links;
mod missed_instants;
mod owed;
mod release;
mod undoing;
mod waits;

use std::collections::{BTreeMap, BTreeSet};

use crate::data::ids::{RunId, ScheduleId};
use crate::rules::chains::awaited::NeedsCache;
use crate::rules::chains::lineage::Lineage;

pub(crate) use chores::READS_PER_ROW;
pub(crate) use guard::{Decision, NEAR_MAX, input_of};
pub(crate) use links::both_owe_latest;
pub(crate) use release::Waits;

pub use by_hand::LeftOut;

/// The links between schedules.
#[derive(Clone, Default)]
pub(crate) struct Chains {
    /// Schedules that others name in their chains, each with one of those.
    dependents: BTreeSet<(ScheduleId, ScheduleId)>,
    /// The pairs of `dependents` whose link waits for a failure.
    failure_links: BTreeSet<(ScheduleId, ScheduleId)>,
    /// Running runs, by the schedules whose failure they handle. Each item asks for those of its group.
    undoing_runs: BTreeSet<(ScheduleId, RunId)>,
    /// The pairs of `dependents` whose downstream schedule needs every upstream period.
    strict_links: BTreeSet<(ScheduleId, ScheduleId)>,
    /// Absent while a command is applied.
    needs: Option<NeedsCache>,
    /// The facts that each schedule without a timing inherits from upstream.
    lineages: BTreeMap<ScheduleId, Lineage>,
}
