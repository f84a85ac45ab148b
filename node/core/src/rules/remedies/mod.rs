//! Remedies: repairs, repeats and backfills run work of the past.
//!
//! This folder owns [`Remedies`], and the objects of backfills and repairs.

mod backfills;
mod by_hand;
mod consent;
mod gate;
mod keys;
mod outstanding;
mod plans;
mod queue;
mod repairs;
mod repeats;

use std::collections::{BTreeMap, BTreeSet};

use crate::data::ids::{BackfillId, ScheduleId, UnixMillis};

pub(crate) use outstanding::Outstanding;
pub use repeats::Repeats;

/// The backfills and repairs.
#[derive(Clone, Default)]
pub(crate) struct Remedies {
    backfills: BTreeSet<(ScheduleId, BackfillId)>,
    /// Backfills that want their next instant.
    advancing: BTreeSet<BackfillId>,
    /// The backfills that are repairs, and not over, in order.
    repairs: BTreeMap<ScheduleId, Vec<BackfillId>>,
    /// All backfills that are repairs, by their start.
    started: BTreeSet<(UnixMillis, BackfillId)>,
}
