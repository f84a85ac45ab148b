//! Reads the set of a request, and compares an ignored one with the set in force.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arcstr::ArcStr;
use belfry_core::owner::planner::Names;
use belfry_core::owner::{Ignored, MEMBERS_MAX, Member, Owner, Set};
use belfry_core::schedule::Pause;
use belfry_core::{ScheduleKey, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_schedule::names::check_segment;
use belfry_schedule::{Reader, Violations};
use prost::Message;

use crate::api::Api;
use crate::api::credentials::Version;
use crate::codec::definition::declared;
use crate::errors::ApiError;
use crate::shares::pace::breathe;

/// Encoded size of a set. Its command has each schedule twice, with and without edits.
const SET_BYTES_MAX: usize = 1 << 20;

/// Names in `remove`. Code may keep the names of several earlier sets.
const REMOVE_MAX: usize = 4 * MEMBERS_MAX;

/// The pauses with which schedules begin, by name.
pub(super) type Pauses = BTreeMap<String, Pause>;

pub(super) fn check_bounds(request: &pb::DeclareSchedulesRequest, found: &mut Violations) {
    found.limit("schedules", request.schedules.len(), MEMBERS_MAX, "schedules");
    found.limit(
        "schedules",
        request.schedules.iter().map(Message::encoded_len).sum(),
        SET_BYTES_MAX,
        "bytes",
    );
    found.limit("remove", request.remove.len(), REMOVE_MAX, "names");
}

/// The digest of a set, whatever the order of its lists and maps. It sorts the lists.
pub(super) fn digest(request: &mut pb::DeclareSchedulesRequest) -> u64 {
    request.schedules.sort_by(|one, other| one.schedule_id.cmp(&other.schedule_id));
    request.remove.sort();
    request.request_id.clear();
    xxhash_rust::xxh3::xxh3_64(&request.encode_to_vec())
}

impl Api {
    pub(super) async fn read_members(
        &self,
        owner: &ScheduleKey,
        schedules: &[pb::DeclaredSchedule],
        remove: &[String],
        freed: &[ArcStr],
    ) -> Result<(Vec<Member>, Pauses), ApiError> {
        let mut all_found = Violations::default();
        let mut members = Vec::new();
        let mut pauses = Pauses::new();
        let mut names = BTreeSet::new();
        for given in schedules {
            breathe().await;
            let id = &given.schedule_id;
            let formerly = Some(given.formerly.as_str()).filter(|name| !name.is_empty());
            let mut found = Violations::default();
            for (field, name) in [("schedule_id", Some(id.as_str())), ("formerly", formerly)] {
                let Some(name) = name else { continue };
                found.take(field, check_segment("schedule", name, self.name_max()));
                if !names.insert(name) {
                    found.add(field, format_args!("`{name:.80}` is named twice in the set: name it once"));
                }
                if remove.iter().any(|removed| removed == name) {
                    found.add(field, format_args!("`{name:.80}` is in `remove`, too: keep it or remove it"));
                }
            }
            let (key, known) = self.known_as(owner, freed, id, formerly);
            let schedule = self.read_owned(&key, &known, with_timing(given, &mut found), &mut found);
            if let Some(pause) = given.schedule.as_ref().and_then(|it| it.pause.as_ref())
                && known == pb::Schedule::default()
            {
                pauses.insert(id.clone(), self.read_pause("schedule.pause.", pause, &mut found));
            }
            for one in found.all() {
                all_found.add_for(
                    format_args!("schedules[{id:.80}].{}", one.field),
                    &one.description,
                    one.reason,
                );
            }
            if found.count() == 0 {
                let definition = self.define(schedule)?;
                members.push(Member { name: id.into(), formerly: formerly.map(Into::into), definition });
            }
        }
        all_found.check()?;
        Ok((members, pauses))
    }

    /// The name that seeds the `H` of a member, and its declaration in force. An adopted one has its stored settings.
    fn known_as(
        &self,
        owner: &ScheduleKey,
        freed: &[ArcStr],
        name: &str,
        formerly: Option<&str>,
    ) -> (ScheduleKey, pb::Schedule) {
        let known = self.0.replica.read(|state| {
            let stored = Names { state, owner, freed }.stored(name, formerly)?;
            let first_name = state.ownership(stored).and_then(|it| it.former_names.first());
            let member = state.owner(owner).and_then(|owner| owner.member(&stored.key.name));
            let definition = member.map_or(&stored.definition, |member| &member.definition);
            Some((first_name.unwrap_or(&stored.key.name).clone(), definition.clone()))
        });
        let namespace = owner.namespace.clone();
        match known {
            Some((name, definition)) => (ScheduleKey::new(namespace, name), declared(&definition)),
            None => (ScheduleKey::new(namespace, name), pb::Schedule::default()),
        }
    }

    /// Reads a schedule of an owner. Its list of items may be empty. Its instants may have passed, because the calendar
    /// must not keep unchanged code from starting.
    pub(super) fn read_owned(
        &self,
        key: &ScheduleKey,
        known: &pb::Schedule,
        mut given: pb::Schedule,
        found: &mut Violations,
    ) -> pb::Schedule {
        if given.completion_action() == pb::CompletionAction::Delete {
            found.add(
                "schedule.completion_action",
                "must be KEEP: the next version would create and run it again",
            );
        }
        self.unmask(key, &Version::default(), &mut given, found);
        let stored = pb::Schedule { each: Some(Box::default()), ..known.clone() };
        Reader { now: None, ..self.reader(key, &stored) }.schedule(given, found)
    }

    /// Answers a version that is not the highest, and tells whether its set differs from the one in force. Even an invalid set
    /// is no error: an old process must be able to start.
    pub(super) async fn ignored(
        &self,
        owner: &Owner,
        version: u64,
        schedules: &[pb::DeclaredSchedule],
        now: UnixMillis,
    ) -> (pb::Declaration, Option<Ignored>) {
        let mut answer = pb::Declaration { version: owner.version, ..Default::default() };
        let members =
            self.read_members(&owner.key, schedules, &[], &[]).await.ok().map(|(members, _)| members);
        let is_given = |set: &&Arc<Set>| {
            let has = |new: &Member| {
                set.members.iter().any(|it| it.name == new.name && it.definition == new.definition)
            };
            members
                .as_ref()
                .is_some_and(|members| members.len() == set.members.len() && members.iter().all(has))
        };
        if owner.set(owner.version).filter(is_given).is_some() {
            return (answer, None);
        }
        let kept = owner
            .set(version)
            .into_iter()
            .chain(owner.sets.iter().rev())
            .find(is_given)
            .map(|set| set.version);
        let remedy = match kept {
            Some(kept) => {
                format!("if this version is meant to run, give `belfry owner use {} {kept}`", owner.key)
            }
            None => format!("to apply them, declare a version above {}", owner.highest_version()),
        };
        answer.warnings.push(format!(
            "version {version} of {} is ignored, and its schedules differ from those in force (version {}): {remedy}",
            owner.key, owner.version
        ));
        (answer, Some(Ignored { version, since: owner.standing.ignored.map_or(now, |it| it.since), kept }))
    }
}

/// The settings of a member, with the rule that `by_hand` stands for.
fn with_timing(given: &pb::DeclaredSchedule, found: &mut Violations) -> pb::Schedule {
    let mut schedule = given.schedule.clone().unwrap_or_default();
    let timing = schedule.timing.get_or_insert_default();
    if !timing.include.is_empty() {
        if given.by_hand && !belfry_schedule::is_by_hand(timing) {
            found.add("by_hand", "cannot be combined with a timing");
        }
    } else if given.by_hand || schedule.after.is_empty() {
        if !given.by_hand {
            found.add(
                "schedule.timing",
                "is empty: give a rule or `after`, or `by_hand` if only triggers run it",
            );
        }
        timing.include.push(pb::Rule { rule: Some(belfry_schedule::by_hand()) });
    }
    schedule
}
