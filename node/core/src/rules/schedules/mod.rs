//! Schedules: people create, edit, pause and delete them.
//!
//! This folder owns [`Schedules`], and in each schedule `key`, `created_at`, `definition`, `generation`, `pause`, and the older
//! definitions in `retired`.

mod deletion;
mod edits;
mod hand_overs;
mod names;
mod namesakes;
mod pauses;
mod reminders;

use std::collections::BTreeSet;

use crate::data::ids::{ScheduleId, ScheduleKey, UnixMillis};
use crate::data::tables::{Definitions, NameIndex};

pub(crate) use names::NAMESAKES_MAX;

/// The names, definitions and pauses of schedules.
#[derive(Clone, Default)]
pub(crate) struct Schedules {
    definitions: Definitions,
    names: NameIndex,
    /// Schedules that are deleted and not yet forgotten, by their former names.
    deleted: BTreeSet<(ScheduleKey, ScheduleId)>,
    /// Those of them that have had a run under way since their last reconciliation.
    working: BTreeSet<(ScheduleKey, ScheduleId)>,
    /// Pauses that end by themselves.
    pause_ends: BTreeSet<(UnixMillis, ScheduleId)>,
}
