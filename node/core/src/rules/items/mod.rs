//! Items: one schedule stands for a list of names, or for a roster of executors.
//!
//! This folder owns [`Items`], and in each schedule `is_removed`, `departed` and `absences`.

mod absences;
mod groups;
mod regrouping;
mod removals;

use std::collections::BTreeSet;

use crate::data::ids::ScheduleId;
use crate::data::tables::Counts;

pub(crate) use groups::BOTH_HAVE_ITEMS;
pub(crate) use regrouping::regroups;

pub use groups::ItemChanges;

/// The schedules with items.
#[derive(Clone, Default)]
pub(crate) struct Items {
    /// Schedules with items that are not deleted.
    groups: BTreeSet<ScheduleId>,
    items_by_namespace: Counts,
}
