//! Owners: services that declare all of their schedules as one set with a version.

pub mod planner;

use std::sync::Arc;

use arcstr::ArcStr;

use crate::command::Retime;
use crate::definition::Definition;
use crate::ids::{DrawnId, Revision, ScheduleId, ScheduleKey, UnixMillis};
use crate::schedule::Pause;

/// Schedules of one set. One log entry applies them all.
pub const MEMBERS_MAX: usize = 250;

/// Sets that an owner keeps for roll-backs: the highest versions.
pub const SETS_MAX: usize = 5;

/// A service that declares schedules.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Owner {
    /// Its namespace and name.
    pub key: ScheduleKey,
    /// The revision of its last change.
    pub revision: Revision,
    /// The version in force.
    pub version: u64,
    /// The kept sets, the lowest version first.
    pub sets: Vec<Arc<Set>>,
}

impl Owner {
    /// The kept set of a version.
    pub fn set(&self, version: u64) -> Option<&Arc<Set>> {
        self.sets.iter().find(|set| set.version == version)
    }

    /// The highest version that was ever declared.
    pub fn highest_version(&self) -> u64 {
        self.sets.last().map_or(0, |set| set.version)
    }

    /// The schedules of the version in force.
    pub fn members(&self) -> &[Member] {
        self.set(self.version).map_or(&[], |set| &set.members)
    }

    /// A schedule of the version in force.
    pub fn member(&self, name: &str) -> Option<&Member> {
        self.members().iter().find(|member| member.name == name)
    }
}

/// The schedules of one version.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Set {
    /// The version, from 1.
    pub version: u64,
    /// The time of its declaration.
    pub declared_at: UnixMillis,
    /// Its schedules, as they were declared.
    pub members: Vec<Member>,
}

/// A schedule as the code declares it, without edits.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    /// Its name in the owner's namespace.
    pub name: ArcStr,
    /// Its previous name.
    pub formerly: Option<ArcStr>,
    /// Its settings.
    pub definition: Arc<Definition>,
}

/// The tie of a schedule to its owner.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ownership {
    /// The name of the owner.
    pub owner: ArcStr,
    /// Set since the owner's set lacks the schedule.
    pub retired_at: Option<UnixMillis>,
    /// Earlier names that still lead to it, the oldest first.
    pub former_names: Vec<ArcStr>,
}

/// The command that puts a set in force, all or nothing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Declare {
    /// The owner.
    pub owner: ScheduleKey,
    /// The revision of the owner that the plan has read. `None` for a new owner.
    pub expected: Option<Revision>,
    /// A new highest version, or a kept one.
    pub set: Arc<Set>,
    /// One for each member, upstream schedules first.
    pub puts: Vec<Put>,
    /// The schedules to retire.
    pub leaving: Vec<ScheduleId>,
}

/// Creates a schedule of an owner, or adopts, restores, renames and changes one as needed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Put {
    /// Its name from now on.
    pub name: ArcStr,
    /// The stored schedule, with the revision that the plan has read.
    pub current: Option<(ScheduleId, Revision)>,
    /// The uid of a new schedule.
    pub uid: DrawnId,
    /// The pause with which a new schedule begins.
    pub pause: Option<Pause>,
    /// Its settings, with the edits that survive.
    pub definition: Arc<Definition>,
    /// Its next instant. That of a restored schedule may have passed.
    pub retime: Retime,
    /// The revision of the calendars with which that instant was computed.
    pub calendars: Revision,
}
