//! The ledger: rows and reports are added, moved from state to state, and pruned.
//!
//! This folder owns [`Ledger`], the set of rows, and the state of each.

mod pruning;
mod reports;
mod rows;
mod start;

use std::collections::{BTreeMap, BTreeSet};

use arcstr::ArcStr;

use crate::data::ids::{RunId, ScheduleId};
use crate::data::run::{Census, Report};
use crate::data::tables::{Reports, RowCounts, RowIndex, RunIdSet};

pub use rows::UNKNOWN_KEPT_MAX;
pub use start::starts_at;

/// The indexes of rows, and the reports.
#[derive(Clone, Default)]
pub(crate) struct Ledger {
    by_identity: RowIndex,
    /// Runs that wait for the verdict of a person.
    unknown: RunIdSet,
    unknown_of: BTreeSet<(ScheduleId, RunId)>,
    census: Census,
    rows_by_namespace: RowCounts,
    reports: BTreeMap<RunId, Report>,
    reports_weight_bytes: u64,
    /// No entry is empty.
    reports_by_namespace: BTreeMap<ArcStr, Reports>,
}
