//! Owners: a service declares its schedules as one set, and so renames and retires them.
//!
//! This folder owns [`Owners`], and in each schedule its `ownership`.

mod claims;
mod declarations;
mod gaps;
mod renames;
mod retirement;
mod set_checks;
mod withdrawal;

use std::collections::{BTreeMap, BTreeSet};

use crate::data::ids::{ScheduleId, ScheduleKey};

/// The schedules that have owners.
#[derive(Clone, Default)]
pub(crate) struct Owners {
    /// Schedules that are not deleted, by the names that they had before a rename.
    former_names: BTreeMap<ScheduleKey, ScheduleId>,
    /// Schedules that are not deleted, by owner.
    owned: BTreeSet<(ScheduleKey, ScheduleId)>,
}
