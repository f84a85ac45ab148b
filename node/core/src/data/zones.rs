//! Time-zone data: the version that next instants are computed with, and the instants that a new one moved.

use crate::data::ids::{ScheduleKey, UnixMillis};

/// Number of moved schedules that [`ZoneChange::named`] names at most.
pub const MOVES_NAMED_MAX: usize = 20;

/// The time-zone data of the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ZoneData {
    /// Its version, such as `2026a`; empty until a leader has reported one.
    pub version: String,
    /// The change to this version, or the change that is under way.
    pub change: Option<ZoneChange>,
}

/// A change of the version, with the schedules that it moved.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ZoneChange {
    /// The version before.
    pub from: String,
    /// The version after.
    pub to: String,
    /// Begin of the change.
    pub at: UnixMillis,
    /// Number of schedules whose next instant moved.
    pub moved: u64,
    /// The first of them, [`MOVES_NAMED_MAX`] at most.
    pub named: Vec<ZoneMove>,
}

/// A schedule whose next instant moved.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ZoneMove {
    /// Name of the schedule.
    pub key: ScheduleKey,
    /// Its next instant by the former rules.
    pub former: UnixMillis,
    /// Its next instant by the new rules; `None` if there is none left.
    pub next: Option<UnixMillis>,
}

/// Position of a command in a change that takes several.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LastPart {
    /// Every schedule has been looked at: the version is in force now.
    Yes,
    /// Further parts follow.
    No,
}
