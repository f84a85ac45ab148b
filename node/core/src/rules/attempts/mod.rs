//! Attempts: they begin, end or are lost, and people cancel or settle them.
//!
//! This folder owns [`Attempts`], and in each schedule `took_ms`, `late_ends` and the counts of endings, with
//! `last_success`, `last_failure` and `consecutive_failures`.

mod begins;
mod completions;
mod corrections;
mod durations;
mod endings;
mod late_ends;
mod leases;
mod signs;
mod unfinished;
mod verdicts;

use std::collections::BTreeSet;

use crate::data::ids::{Revision, RunId, ScheduleId};
use crate::data::tables::{Counts, LeaseIndex};

pub(crate) use completions::{Recorded, unknown_since};
pub(crate) use endings::{add, ended_by, failed_at};

/// The attempts under way, and the ends that were late.
#[derive(Clone, Default)]
pub(crate) struct Attempts {
    leases: LeaseIndex,
    /// Running runs whose cancellation was asked for.
    cancelling: BTreeSet<RunId>,
    running_by_group: Counts,
    running_by_pool: Counts,
    running_by_namespace: Counts,
    /// The late ends that schedules keep, in order of the log.
    late_ends: BTreeSet<(Revision, ScheduleId, RunId)>,
}
