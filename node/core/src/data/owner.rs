//! Owners: services that declare all of their schedules as one set. The service numbers its sets, or the leader does.

use std::sync::Arc;
use std::time::Duration;

use arcstr::ArcStr;

use crate::data::command::{Action, Previous, Retime, Slip};
use crate::data::coverage::Window;
use crate::data::definition::Definition;
use crate::data::each::ITEMS_MAX;
use crate::data::ids::{DrawnId, Revision, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::object::Calendar;
use crate::data::schedule::{Pause, Schedule};

/// Schedules of one set. One log entry applies them all.
pub const MEMBERS_MAX: usize = 250;

/// Sets that an owner keeps for roll-backs: the highest versions, and all that have executors.
pub const SETS_MAX: usize = 5;

/// Sets of one owner that have executors at one time.
pub const RUNNING_SETS_MAX: usize = 10;

/// The label of a schedule that a process of an owner has set without declaring it, such as a reminder. Its value is that owner.
pub const OWNER_LABEL: &str = "belfry/owner";

/// Digests of dropped sets that an owner keeps: some years of daily changes.
const DROPPED_MAX: usize = 1000;

/// Handlers of one role: twice those of one executor.
pub const HANDLERS_MAX: usize = 2048;

/// Items of all schedules that one declaration changes: as many as one schedule can have with its removed ones.
pub const CHANGED_ITEMS_MAX: usize = 3 * ITEMS_MAX;

/// Former names of one schedule. A declaration can free one that no link uses.
pub const FORMER_NAMES_MAX: usize = 32;

/// Time for which a retired schedule or item is kept at least, so that a roll-back finds it.
pub const RETIRED_FOR: Duration = Duration::from_secs(7 * 24 * 3600);

/// Time that a rollout takes at most. A careful one takes hours.
pub const ROLLOUT_MAX: Duration = Duration::from_secs(24 * 3600);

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
    /// The facts about the set in force that decide about the next switch, or that people must hear of.
    pub standing: Standing,
    /// The digests of the sets that are no longer kept, oldest first. Such a set is no new release. Feature level 10.
    pub dropped: Vec<u64>,
}

/// The facts about the set in force of an owner. Each declaration that is applied replaces them. Feature level 9.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Standing {
    /// A person has put it in force, so the executors of another set do not take that back.
    pub is_held: bool,
    /// The version that it replaced when those executors were gone, and the time of that switch.
    pub switched_from: Option<(u64, UnixMillis)>,
    /// The last set that was ignored, if it differs.
    pub ignored: Option<Ignored>,
    /// The sets that processes declare, in order of precedence. The first is in force, unless a command has replaced it.
    /// Feature level 10, like the next one.
    pub roles: Vec<Role>,
    /// The warnings of the switch. No caller has seen them.
    pub warnings: Vec<String>,
}

/// The processes of an owner that declare one set, such as its workers, or an old release during a rollout.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Role {
    /// The digest of that set.
    pub digest: u64,
    /// The pools and handlers that they have offered, sorted.
    pub handlers: Vec<(ArcStr, ArcStr)>,
    /// The names in their `remove` that no later set has declared.
    pub removed: Vec<ArcStr>,
    /// The schedules that they add to the set in force.
    pub members: Vec<Member>,
}

impl Role {
    /// Reports whether its processes have offered the handler of a definition, in its pool.
    pub fn offers(&self, definition: &Definition) -> bool {
        let wanted = (definition.pool.as_str(), definition.target.handler.as_str());
        self.handlers.binary_search_by_key(&wanted, |(pool, handler)| (pool, handler)).is_ok()
    }

    /// Adds handlers, as far as there is room.
    pub fn add_handlers(&mut self, handlers: impl IntoIterator<Item = (ArcStr, ArcStr)>) {
        for handler in handlers {
            if let Err(place) = self.handlers.binary_search(&handler)
                && self.handlers.len() < HANDLERS_MAX
            {
                self.handlers.insert(place, handler);
            }
        }
    }
}

/// The members of a set, with those that roles add or replace.
pub fn members_with<'a>(own: &'a [Member], roles: &'a [Role]) -> impl Iterator<Item = &'a Member> {
    let added = || roles.iter().flat_map(|role| &role.members);
    own.iter().filter(move |own| added().all(|it| it.name != own.name)).chain(added())
}

/// The processes that may take a run of an owner.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Claim {
    /// The owner that they declare, as `namespace/name`.
    pub owner: String,
    /// The names of the schedule, of which they declare one with a timing. Empty: any process of the owner.
    pub names: Vec<ArcStr>,
}

/// A set that was declared with a version that is not the highest.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ignored {
    /// That version.
    pub version: u64,
    /// The time of its first such declaration.
    pub since: UnixMillis,
    /// The kept version that equals it.
    pub kept: Option<u64>,
}

impl Owner {
    /// The kept set of a version.
    pub fn set(&self, version: u64) -> Option<&Arc<Set>> {
        self.sets.iter().find(|set| set.version == version)
    }

    /// The kept set that executors declare with a digest.
    pub fn set_of_digest(&self, digest: u64) -> Option<&Arc<Set>> {
        self.sets.iter().find(|set| set.digest == Some(digest))
    }

    /// The age of a set, the newest highest. One that the owner has never had, or has lost by a restore, has `None`.
    pub fn rank_of(&self, digest: u64) -> Option<u64> {
        self.set_of_digest(digest)
            .map(|set| set.version)
            .or_else(|| self.dropped.contains(&digest).then_some(0))
    }

    /// The digest of the set in force, if executors have declared it.
    pub fn digest(&self) -> Option<u64> {
        self.set(self.version)?.digest
    }

    /// Reports whether the set in force gives way once its executors are gone.
    pub fn follows_executors(&self) -> bool {
        self.digest().is_some() && !self.standing.is_held
    }

    /// The owner as older command lines read it in a snapshot, because they refuse unknown kinds of objects.
    pub fn disguise(&self) -> Calendar {
        Calendar::in_place_of("owners", &self.key)
    }

    /// The highest version that was ever declared.
    pub fn highest_version(&self) -> u64 {
        self.sets.last().map_or(0, |set| set.version)
    }

    /// The schedules in force.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        members_with(self.set(self.version).map_or(&[], |set| &set.members), &self.standing.roles)
    }

    /// A schedule in force.
    pub fn member(&self, name: &str) -> Option<&Member> {
        let added = self.standing.roles.iter().flat_map(|role| &role.members);
        added.chain(&self.set(self.version)?.members).find(|member| member.name == name)
    }

    /// The role that defines a schedule in force. A set that a command has put in force has none.
    pub(crate) fn role_of(&self, name: &str) -> Option<&Role> {
        let roles = &self.standing.roles;
        let in_force = roles.first().filter(|role| Some(role.digest) == self.digest());
        roles.iter().find(|role| role.members.iter().any(|it| it.name == name)).or(in_force)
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
    /// The digest of its declaration, if executors have made that. Feature level 9.
    pub digest: Option<u64>,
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

impl Member {
    /// Reports whether two schedules have one target, or one timing and related names.
    pub fn resembles(&self, other: &Self) -> bool {
        self.definition.target == other.definition.target
            || (are_related(&self.name, &other.name) && self.definition.timing == other.definition.timing)
    }
}

/// Reports whether a declared schedule is switched off: it runs only by hand.
pub fn is_off(definition: &Definition) -> bool {
    definition.timing.allows_never && definition.chain.is_none()
}

/// Reports whether one name contains the other, as `payments` and `pay` do.
pub(crate) fn are_related(one: &str, other: &str) -> bool {
    one.contains(other) || other.contains(one)
}

/// The tie of a schedule to its owner.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Ownership {
    /// The name of the owner.
    pub owner: ArcStr,
    /// Set since the owner's set lacks the schedule.
    pub retired_at: Option<UnixMillis>,
    /// Earlier names that still lead to it, the oldest first. After a rename back, the present one is among them.
    pub former_names: Vec<ArcStr>,
    /// The runs that were made up to this time get the current definition while they wait (OWNER-6). Feature level 9.
    pub redefined_at: Option<UnixMillis>,
    /// The time whose runs its retirement has ended, in ascending order (OWNER-5). Feature level 9.
    pub withdrawn: Vec<Window>,
    /// A release may have dropped it, and no new set or person has asked for it since (OWNER-9). Feature level 10.
    pub was_dropped: bool,
}

impl Schedule {
    /// The time since which the set of its owner lacks this schedule or item.
    #[inline]
    pub fn retired_at(&self) -> Option<UnixMillis> {
        self.rare().ownership.as_ref()?.retired_at
    }

    /// Reports whether the set of its owner lacks this schedule or item.
    #[inline]
    pub fn is_retired(&self) -> bool {
        self.retired_at().is_some()
    }

    /// The time whose runs the retirement of this schedule or item has ended.
    pub fn withdrawn(&self) -> &[Window] {
        self.rare().ownership.as_ref().map_or(&[], |it| &it.withdrawn)
    }

    /// Reports whether this is its name, or a former one.
    pub fn is_called(&self, name: &str) -> bool {
        let mut former = self.rare().ownership.iter().flat_map(|it| &it.former_names);
        self.key.name == name || former.any(|former| former == name)
    }

    /// Reports whether it takes its instants from this upstream schedule.
    pub fn follows(&self, upstream: &Schedule) -> bool {
        self.definition.timing_upstream().is_some_and(|name| upstream.is_called(name))
    }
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
    /// The parts of feature level 9.
    pub terms: Terms,
}

/// The parts of a declaration that need feature level 9.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Terms {
    /// The reason why the set comes into force.
    pub origin: Origin,
    /// The kept versions that have executors. They stay.
    pub running: Vec<u64>,
    /// Former names that lead to no schedule from now on.
    pub freed: Vec<ArcStr>,
    /// The leaving schedules that no executor can run.
    pub withdrawn: Vec<ScheduleId>,
    /// The roles from now on. Feature level 10, like the next one.
    pub roles: Vec<Role>,
    /// The warnings of a switch.
    pub warnings: Vec<String>,
}

/// The reason why a set comes into force.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Origin {
    /// It has a new highest version. Below feature level 9 this stands for a person, too.
    #[default]
    Version = 0,
    /// A person has chosen a kept set.
    Person = 1,
    /// An executor has brought a new set.
    Executor = 2,
    /// The executors of the set in force are gone, and those of this one remain. Or the set stays, and a role comes or goes.
    Switch = 3,
}

impl Declare {
    /// The key of a member from now on.
    pub(crate) fn key_of(&self, put: &Put) -> ScheduleKey {
        ScheduleKey::new(self.owner.namespace.clone(), put.name.clone())
    }

    /// The role that adds a member to the set.
    pub(crate) fn role_with(&self, put: &Put) -> Option<&Role> {
        self.terms.roles.iter().find(|role| role.members.iter().any(|member| member.name == put.name))
    }

    /// Reports whether a new set has a member, and not a kept set that returns.
    pub(crate) fn asks_for(&self, put: &Put) -> bool {
        matches!(self.terms.origin, Origin::Version | Origin::Executor) && self.role_with(put).is_none()
    }

    /// The members that have a stored schedule.
    pub(crate) fn stored(&self) -> impl Iterator<Item = (ScheduleId, &Put)> {
        self.puts.iter().filter_map(|put| Some((put.current?.0, put)))
    }

    /// The owner with this set in force.
    pub(crate) fn owner_after(&self, former: Option<&Owner>, revision: Revision, now: UnixMillis) -> Owner {
        let version = self.set.version;
        let mut sets = former.map(|owner| owner.sets.clone()).unwrap_or_default();
        sets.retain(|set| set.version != version);
        // The highest version stays, so that no number is used twice.
        let highest = sets.last().map_or(version, |set| set.version.max(version));
        let mut surplus = (sets.len() + 1).saturating_sub(SETS_MAX);
        let mut dropped = former.map(|owner| owner.dropped.clone()).unwrap_or_default();
        dropped.retain(|digest| Some(*digest) != self.set.digest);
        sets.retain(|set| {
            let goes = surplus > 0 && set.version != highest && !self.terms.running.contains(&set.version);
            surplus -= usize::from(goes);
            // Only feature level 10 has roles.
            if goes && !self.terms.roles.is_empty() {
                dropped.extend(set.digest);
            }
            !goes
        });
        dropped.drain(..dropped.len().saturating_sub(DROPPED_MAX));
        sets.push(self.set.clone());
        sets.sort_by_key(|set| set.version);
        let replaced = if self.terms.origin == Origin::Switch { former } else { None };
        let standing = Standing {
            is_held: self.terms.origin == Origin::Person,
            switched_from: replaced.map(|owner| (owner.version, now)),
            ignored: None,
            roles: self.terms.roles.clone(),
            warnings: self.terms.warnings.clone(),
        };
        Owner { key: self.owner.clone(), revision, version, sets, standing, dropped }
    }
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
    /// The due time before the first one of a new schedule. Feature level 11.
    pub previous: Option<UnixMillis>,
    /// Its next instant. That of a restored schedule may have passed.
    pub retime: Retime,
    /// The revision of the calendars with which that instant was computed.
    pub calendars: Revision,
    /// The periods that the new timing leaves out or doubles.
    pub slip: Option<Slip>,
}

impl Put {
    /// The creation or the edit of the schedule of a key. The slip comes after all edits of a set.
    pub(crate) fn action(&self, key: ScheduleKey) -> Action {
        let Put { uid, pause, definition, previous, retime, calendars, .. } = self.clone();
        if self.current.is_some() {
            return Action::UpdateSchedule { key, expected: None, definition, retime, calendars, slip: None };
        }
        let next_fire_at = match retime {
            Retime::From(next) => next,
            Retime::Keep => None,
        };
        let previous = previous.map(Previous::At);
        Action::CreateSchedule { key, uid, definition, previous, next_fire_at, calendars, pause }
    }
}
