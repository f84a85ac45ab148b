//! Estimates the bytes and the work that the action of a caller will take. The API asks before it proposes the action.

use std::collections::{BTreeMap, BTreeSet};

use arcstr::ArcStr;

use crate::data::command::{Action, ResumeMissed};
use crate::data::definition::Definition;
use crate::data::each::ITEMS_MAX;
use crate::data::ids::{Revision, ScheduleKey};
use crate::data::object::{Declared, OBJECT_BYTES, ObjectKind};
use crate::data::owner::Declare;
use crate::data::repair::Target;
use crate::data::schedule::{Pause, Schedule};
use crate::data::weight;
use crate::data::weight::{RETIRED_BYTES, ROW_BYTES, SHORT_TEXT_BYTES};
use crate::questions::quota::Quota;
use crate::rules::State;

/// Bytes that the longest name of an executor adds to the name of its item.
const HOST_NAME_BYTES: usize = 129;

/// The cost of an action.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Demand {
    /// The namespace that it changes.
    pub namespace: ArcStr,
    /// The bytes for which that namespace must have room.
    pub bytes: u64,
    /// The bytes that the runs of its new schedules and items will leave.
    pub firing: u64,
    /// Those bytes are of runs and backfills.
    pub is_work: bool,
    /// Number of further schedules that its command may have to visit.
    pub reach: usize,
}

impl Demand {
    /// The bytes by which the [load](State::load_bytes) of its namespace grows.
    pub fn load_bytes(&self) -> u64 {
        self.bytes + self.firing
    }

    /// The bytes of a repair whose targets have this [size](Target::size) in all.
    pub fn of_repair(size: usize, reason_bytes: usize) -> u64 {
        size as u64 * ((OBJECT_BYTES + reason_bytes) as u64 + ROW_BYTES)
    }
}

impl State {
    /// The cost of an action.
    pub fn demand(&self, action: &Action) -> Demand {
        if let Action::Repair { namespace, plan, reason, .. } = action {
            let reach = plan.targets.iter().filter(|it| it.has_work()).map(Target::size).sum::<usize>()
                + plan.request.verdicts.len();
            return Demand {
                namespace: namespace.clone(),
                bytes: Demand::of_repair(reach, reason.len()),
                firing: 0,
                is_work: true,
                reach,
            };
        }
        if let Action::Declare(declare) = action {
            return self.demand_of_set(declare);
        }
        if let Action::CreateSchedule { key, definition, pause, .. } = action {
            let bytes = self.creation_bytes(key, definition, pause.as_ref());
            return Demand {
                namespace: key.namespace.clone(),
                bytes,
                firing: self.firing_added(None, definition),
                is_work: false,
                reach: reach_of_new(listed(definition).len()),
            };
        }
        let Some(key) = self.key_of(action) else { return Demand::default() };
        let (bytes, reach) = match (action, self.schedule_named(key)) {
            (Action::PutObject { declared, .. }, _) => {
                let former = self.object(&declared.name()).map_or(0, |object| object.kind.weight_bytes());
                let bytes = ObjectKind::from(declared.clone()).weight_bytes().saturating_sub(former);
                (bytes, self.user_count_of_calendar(key))
            }
            (Action::UpdateSchedule { definition, .. }, Some(former)) => {
                let links = if self.is_named(former.id) && relinks(&former.definition, definition) {
                    self.link_count()
                } else {
                    0
                };
                (
                    self.edit_bytes(former, definition),
                    self.reach_of(former)
                        + reach_of_new(
                            listed(definition).len().saturating_sub(listed(&former.definition).len()),
                        )
                        + links,
                )
            }
            (Action::Downstream(action), Some(head)) => {
                let downstream = self.taken_along(head.id, action);
                let all = downstream.iter().map(|id| &self.slots[id].schedule).chain([head]);
                (
                    all.map(|schedule| verb_bytes(action, schedule)).sum(),
                    downstream.len() + self.reach_of(head),
                )
            }
            (Action::RepeatRun { run, .. }, Some(schedule)) => {
                let skipped = self.skipped_behind(&self.runs[run]);
                let values: usize = skipped.iter().map(|id| self.runs[id].rare.params.0.len()).sum();
                let rows = 1 + skipped.len() as u64;
                (rows * verb_bytes(action, schedule) + values as u64, skipped.len() + self.reach_of(schedule))
            }
            (verb, Some(schedule)) => {
                let bytes = self.with_items(schedule).map(|schedule| verb_bytes(verb, schedule)).sum();
                (bytes, self.reach_of(schedule))
            }
            // Its creation may be under way. With a reach, the action waits for that and is weighed again.
            (Action::TriggerSchedule { .. } | Action::PauseSchedule { .. }, None) => (0, 1),
            (_, None) => (0, 0),
        };
        let firing = match action {
            Action::UpdateSchedule { definition, .. } => {
                self.firing_added(self.schedule_named(key), definition)
            }
            _adds_none => 0,
        };
        Demand { namespace: key.namespace.clone(), bytes, firing, is_work: is_work(action), reach }
    }

    fn demand_of_set(&self, declare: &Declare) -> Demand {
        let former = self.owner(&declare.owner);
        let owner = declare.owner_after(former, Revision::default(), declare.set.declared_at);
        let mut bytes = weight::of_owner(&owner).saturating_sub(former.map_or(0, weight::of_owner));
        let mut firing = 0;
        for put in &declare.puts {
            let (key, current) = (declare.key_of(put), put.current.and_then(|(id, _)| self.schedule(id)));
            firing += self.firing_added(current, &put.definition);
            let Some(schedule) = current else {
                bytes += self.creation_bytes(&key, &put.definition, put.pause.as_ref());
                continue;
            };
            if !schedule.is_group() && put.definition.each.is_some() {
                bytes += self.creation_bytes(&key, &put.definition, schedule.pause.as_deref());
            } else if schedule.definition != put.definition {
                bytes += self.edit_bytes(schedule, &put.definition);
            }
            if schedule.key != key {
                let longer = key.name.len().saturating_sub(schedule.key.name.len());
                bytes += weight::of_texts([&schedule.key.name])
                    + (longer * self.with_items(schedule).count()) as u64;
            }
        }
        let reach = declare.puts.len() + declare.leaving.len() + reach_of_new(self.items_changed_by(declare));
        Demand { namespace: declare.owner.namespace.clone(), bytes, firing, is_work: false, reach }
    }

    /// Number of executors that can still join a roster, by all limits.
    pub fn places_on_roster(&self, group: &Schedule, quota: Quota) -> usize {
        let Some(item) = group.definition.of_items() else { return 0 };
        let each = self.item_bytes(group.key.name.len() + HOST_NAME_BYTES, item, group.pause.as_deref());
        let places = quota.places(self, &group.key.namespace, each, weight::of_firing(item));
        usize::try_from(places).unwrap_or(usize::MAX).min(self.room_on_roster(&group.key))
    }

    /// The schedule, calendar or channel that an action is about.
    fn key_of<'a>(&'a self, action: &'a Action) -> Option<&'a ScheduleKey> {
        match action {
            Action::CreateSchedule { key, .. }
            | Action::UpdateSchedule { key, .. }
            | Action::DeleteSchedule { key, .. }
            | Action::PauseSchedule { key, .. }
            | Action::ResumeSchedule { key, .. }
            | Action::TriggerSchedule { key, .. }
            | Action::MakeUp { key, .. }
            | Action::Dismiss { key, .. }
            | Action::CreateBackfill { key, .. } => Some(key),
            Action::CancelRun { run, .. }
            | Action::ResolveRun { run, .. }
            | Action::RepeatRun { run, .. } => Some(&self.schedule(self.run(*run)?.schedule)?.key),
            Action::PutObject { declared: Declared::Calendar(calendar), .. } => Some(&calendar.key),
            Action::PutObject { declared: Declared::Channel(channel), .. } => Some(&channel.key),
            Action::Downstream(action) => self.key_of(action),
            _of_no_namespace => None,
        }
    }

    fn creation_bytes(&self, key: &ScheduleKey, definition: &Definition, pause: Option<&Pause>) -> u64 {
        let own =
            weight::of_new_schedule(key.name.len(), definition, pause) + weight::of_definition(definition);
        let Some(item) = definition.of_items() else { return own };
        own + weight::of_definition(item) + self.items_bytes(key, listed(definition).iter(), item, pause)
    }

    fn edit_bytes(&self, schedule: &Schedule, new: &Definition) -> u64 {
        let (key, former) = (&schedule.key, &*schedule.definition);
        let is_active = |it: &&Schedule| self.slots[&it.id].is_active();
        // Runs that are not over keep the former definition.
        let keeping = if former.runs_like(new) {
            0
        } else {
            self.with_items(schedule).filter(is_active).count() as u64
        };
        let whole =
            |definition: &Definition| weight::of_definition(definition) + weight::of_waiting_rows(definition);
        let (mut added, mut freed) = (whole(new) + keeping * RETIRED_BYTES, whole(former));
        let (Some(item), Some(former_item)) = (new.of_items(), former.of_items()) else {
            let kept = if keeping > 0 { weight::of_definition(former) } else { 0 };
            return (added + kept).saturating_sub(freed);
        };
        let known: BTreeSet<_> = listed(former).iter().collect();
        let (staying, joining): (Vec<_>, Vec<_>) = listed(new).iter().partition(|name| known.contains(name));
        added += self.items_bytes(key, joining.into_iter(), item, schedule.pause.as_deref());
        // The group remembers the names that it loses.
        added += weight::of_texts(listed(former)).saturating_sub(weight::of_texts(&staying));
        let count = self.item_count_of(schedule);
        let staying = if new.has_roster() { count } else { staying.len() };
        added += staying as u64 * self.item_bytes(0, item, None) + weight::of_definition(item);
        freed += staying as u64 * self.item_bytes(0, former_item, None);
        // A removed item keeps its definition, and counts until its rows are gone.
        if item == former_item || (keeping == 0 && staying == count) {
            freed += weight::of_definition(former_item);
        }
        added.saturating_sub(freed)
    }

    /// The growth of the bytes that the runs of a schedule and its items leave. An item that goes frees none at once.
    fn firing_added(&self, former: Option<&Schedule>, new: &Definition) -> u64 {
        let each = weight::of_firing(new);
        let Some(former) = former else { return (1 + listed(new).len() as u64) * each };
        let known: BTreeSet<_> = listed(&former.definition).iter().collect();
        let joining = listed(new).iter().filter(|name| !known.contains(name)).count() as u64;
        let growth = each.saturating_sub(weight::of_firing(&former.definition));
        joining * each + (1 + self.item_count_of(former) as u64) * growth
    }

    fn items_bytes<'a>(
        &self,
        group: &ScheduleKey,
        names: impl Iterator<Item = &'a ArcStr>,
        item: &Definition,
        pause: Option<&Pause>,
    ) -> u64 {
        let each = self.item_bytes(group.name.len() + 1, item, pause);
        names.map(|name| each + name.len() as u64).sum()
    }

    fn item_bytes(&self, name_bytes: usize, item: &Definition, pause: Option<&Pause>) -> u64 {
        weight::of_new_schedule(name_bytes, item, pause)
    }
}

/// Many new items count as all that a schedule may have, so that no other command is weighed while they are being added.
fn reach_of_new(items: usize) -> usize {
    if items > ITEMS_MAX / 100 { ITEMS_MAX } else { items }
}

fn listed(definition: &Definition) -> &[ArcStr] {
    definition.each.as_ref().map_or(&[], |each| &each.items)
}

/// Reports whether an edit changes something that the schedules downstream depend on.
fn relinks(former: &Definition, new: &Definition) -> bool {
    former.chain != new.chain
        || former.max_runs != new.max_runs
        || former.timing.time_zone != new.timing.time_zone
}

fn is_work(action: &Action) -> bool {
    match action {
        Action::Downstream(action) => is_work(action),
        Action::TriggerSchedule { .. }
        | Action::CreateBackfill { .. }
        | Action::ResumeSchedule { .. }
        | Action::RepeatRun { .. }
        | Action::MakeUp { .. } => true,
        _changes_definitions_or_texts => false,
    }
}

/// The bytes that an action adds to one schedule. Stopping work with a short reason needs no room.
fn verb_bytes(action: &Action, schedule: &Schedule) -> u64 {
    let backfill = |reason: &str| {
        (OBJECT_BYTES + reason.len() + schedule.definition.timing.declared.len()) as u64 + ROW_BYTES
    };
    let pause = schedule.pause.as_deref();
    match action {
        Action::TriggerSchedule { params, .. } => ROW_BYTES + values_bytes(&schedule.definition, params),
        Action::CreateBackfill { request, .. } => backfill(&request.reason),
        Action::ResumeSchedule { missed: ResumeMissed::Coalesce, .. } => ROW_BYTES,
        Action::ResumeSchedule { missed: ResumeMissed::FireAll { .. }, .. } => {
            pause.map_or(0, |pause| backfill(&pause.reason))
        }
        Action::RepeatRun { reason, .. } | Action::MakeUp { reason, .. } => ROW_BYTES + reason.len() as u64,
        Action::CancelRun { reason, .. } | Action::ResolveRun { reason, .. } => {
            (reason.len() as u64).saturating_sub(SHORT_TEXT_BYTES)
        }
        Action::PauseSchedule { reason, actor, .. }
            if reason.len() as u64 > SHORT_TEXT_BYTES
                || pause.is_some_and(|pause| pause.several.len() > 1) =>
        {
            // A pause with several holds has the words of the longest one twice.
            weight::of_texts([reason, actor]) * (1 + u64::from(pause.is_some()))
        }
        _adds_nothing => 0,
    }
}

/// A row has all of its values as soon as one is given.
fn values_bytes(definition: &Definition, given: &BTreeMap<String, String>) -> u64 {
    if given.is_empty() {
        return 0;
    }
    let lines = definition.params.iter().map(|param| {
        let value = given.get(&param.name).or(param.default.as_ref());
        param.name.len() + value.map_or(0, String::len) + "=\n".len()
    });
    lines.sum::<usize>() as u64
}
