//! Firing: instants come and get their rows, which are skipped, wait or merge.
//!
//! This folder owns [`Firing`], and in each schedule `next_fire_at`, `watermark`, `catching_up`, `timed_with`, `occurrences`,
//! `left_out_until`, `doubles_next`, `second_instant` and the counter `begun`.

mod instants;
mod max_runs;
mod merges;
mod next_instant;
mod overlap;
mod slips;
mod triggers;
mod waiting;
mod zones;

use std::collections::BTreeSet;

use crate::data::ids::ScheduleId;
use crate::data::tables::DueIndex;

pub(crate) use next_instant::retime_of;
pub(crate) use overlap::{APART_MAX, Fates, Occasion, Order, adjoin, held_back};

pub use merges::{Merges, Standing, first_instant, wanted_at};
pub use triggers::MANUAL_WAITING_MAX;
pub(crate) use triggers::{TriggerChoices, TriggeredRun};

/// Schedules by their next instants.
#[derive(Clone, Default)]
pub(crate) struct Firing {
    due: DueIndex,
    /// Schedules whose calendars changed since their next instant was computed.
    outdated: BTreeSet<ScheduleId>,
}
