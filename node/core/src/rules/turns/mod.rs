//! Turns: which waiting runs may begin, in which order, and until when.
//!
//! This folder owns [`Turns`], the lanes and `redefined_at` of each schedule, and the places of runs in the queues.

mod freezes;
mod lanes;
mod places;
mod ready;
mod reconcile;
mod redefinition;
mod start_deadlines;

use std::collections::BTreeSet;

use crate::data::ids::{RunId, UnixMillis};
use crate::data::tables::RunIdSet;

pub(crate) use start_deadlines::start_deadline_of;

/// The runs that wait to begin.
#[derive(Clone, Default)]
pub(crate) struct Turns {
    ready: RunIdSet,
    /// Due runs by their start deadlines.
    deadlines: BTreeSet<(UnixMillis, RunId)>,
}
