//! The reasons to refuse a declaration.
//!
//! - Upholds OWNER-1: a new reason to refuse the creation or the edit of a schedule needs its check here.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use crate::data::chain::{ChainProblem, DEPENDENTS_MAX};
use crate::data::command::{Rejection, Retime};
use crate::data::definition::{Definition, OverlapPolicy};
use crate::data::ids::{ScheduleId, ScheduleKey};
use crate::data::object::ObjectName;
use crate::data::owner::{CHANGED_ITEMS_MAX, Declare, FORMER_NAMES_MAX, MEMBERS_MAX, Put, Terms};
use crate::data::params::have_defaults;
use crate::data::schedule::Schedule;
use crate::rules::items::{BOTH_HAVE_ITEMS, regroups};
use crate::rules::{State, Step};

/// Reasons of a [`Rejection::Items`].
const TOO_MANY_ITEMS: &str =
    "changes schedules with more than 30000 items at once: spread the changes over several versions";
const _: () = assert!(CHANGED_ITEMS_MAX == 30_000, "the refusal has that figure");
const TOO_MANY_NAMES: &str = "has been renamed too often: keep its name, or take one that it has had";

impl Step<'_> {
    /// Refuses a declaration while a schedule that it edits or retires lacks rows (LEDGER-2), or if the next instants
    /// are outdated.
    pub(super) fn check_instants(&self, declare: &Declare) -> Result<(), Rejection> {
        let state = &*self.state;
        declare.leaving.iter().try_for_each(|id| self.all_caught_up(*id))?;
        for put in &declare.puts {
            let done_until = match put.current.map(|(id, _)| &state.slots[&id].schedule) {
                None => self.now,
                Some(schedule) if schedule.is_retired() => {
                    self.all_caught_up(schedule.id)?;
                    schedule.watermark
                }
                Some(schedule) if schedule.definition == put.definition => continue,
                Some(schedule) => {
                    self.all_caught_up(schedule.id)?;
                    state.with_items(schedule).map(|it| it.watermark).fold(self.now, Ord::max)
                }
            };
            if matches!(put.retime, Retime::From(Some(next)) if next <= done_until) {
                return Err(Rejection::NotCaughtUp { key: declare.key_of(put) });
            }
            // An edit may give its downstream schedules the instants of another one.
            if put.current.is_none_or(|(id, _)| state.slots[&id].schedule.definition != put.definition)
                && let Some(upstream) = put.definition.timing_upstream()
            {
                let renamed = declare.stored().find(|(_, put)| put.name == upstream).map(|(id, _)| id);
                let upstream = renamed.or(state.beside(&declare.owner, upstream).map(|it| it.id));
                upstream.into_iter().try_for_each(|id| self.chain_caught_up(id))?;
            }
        }
        Ok(())
    }

    fn all_caught_up(&self, id: ScheduleId) -> Result<(), Rejection> {
        self.chain_caught_up(id)?;
        self.state.check_owed_time_arrived(id)?;
        self.state.items_under(&self.state.slots[&id].schedule).try_for_each(|item| self.caught_up(item.id))
    }

    fn chain_caught_up(&self, id: ScheduleId) -> Result<(), Rejection> {
        let schedule = &self.state.slots[&id].schedule;
        let head = self.state.timed_by(schedule).id;
        if self.state.is_firing(head) {
            return Err(Rejection::NotCaughtUp { key: schedule.key.clone() });
        }
        self.caught_up(head)?;
        self.caught_up(id)
    }
}

impl State {
    /// Refuses a declaration for any reason that does not depend on the clock.
    pub fn check_declare(&self, declare: &Declare) -> Result<(), Rejection> {
        self.check_plan_is_current(declare)?;
        if self.items_changed_by(declare) > CHANGED_ITEMS_MAX {
            return Err(Rejection::Items { key: declare.owner.clone(), why: TOO_MANY_ITEMS });
        }
        let mut added = 0;
        for put in &declare.puts {
            added += self.check_put(declare, put)? as u64;
        }
        let namespace = &declare.owner.namespace;
        if let Some(max) = self.namespace(namespace).and_then(|namespace| namespace.schedules_max)
            && added > max.saturating_sub(self.schedules_in(namespace))
        {
            return Err(Rejection::TooManySchedules { namespace: namespace.clone(), max });
        }
        Links::of(self, declare).check()
    }

    /// Number of items that a declaration may have to visit.
    pub(crate) fn items_changed_by(&self, declare: &Declare) -> usize {
        let count = |schedule: &Schedule| self.items_under(schedule).count();
        let mut items: usize = declare.leaving.iter().filter_map(|id| self.schedule(*id)).map(count).sum();
        for put in &declare.puts {
            let current = put.current.and_then(|(id, _)| self.schedule(id));
            if current.is_none_or(|it| {
                it.definition != put.definition || it.key.name != put.name || it.is_retired()
            }) {
                let listed = put.definition.each.as_ref().map_or(0, |each| each.items.len());
                items += listed.max(current.map_or(0, count));
            }
            if let Some(renamed) = current.filter(|it| it.key.name != put.name) {
                items += self.removed_items_of(&renamed.key).count();
            }
        }
        items
    }

    /// Refuses a plan whose owner, schedules or names have changed since it was made.
    fn check_plan_is_current(&self, declare: &Declare) -> Result<(), Rejection> {
        let current = self.owner(&declare.owner).map(|owner| owner.revision);
        let name = ObjectName::Owner(declare.owner.clone());
        let outdated = Rejection::ObjectRevisionMismatch { name, current: current.unwrap_or_default() };
        let owned: BTreeSet<_> = self.owned_by(&declare.owner).map(|it| it.id).collect();
        if current != declare.expected || !declare.leaving.iter().all(|id| owned.contains(id)) {
            return Err(outdated);
        }
        let Terms { freed, withdrawn, .. } = &declare.terms;
        if !freed.iter().all(|name| self.may_free(&declare.owner, name))
            || !withdrawn.iter().all(|id| declare.leaving.contains(id))
        {
            return Err(outdated);
        }
        let mut ids: BTreeSet<_> = declare.leaving.iter().copied().collect();
        let mut names = BTreeSet::new();
        for put in &declare.puts {
            let key = declare.key_of(put);
            let id = put.current.map(|(id, _)| id);
            let is_twice = !names.insert(&put.name) || id.is_some_and(|id| !ids.insert(id));
            if is_twice || key.item().is_some() || names.len() > MEMBERS_MAX {
                return Err(Rejection::Malformed { why: "a set has an item, a schedule twice, or too many" });
            }
            if !freed.contains(&put.name) && self.id_named(&key).is_some_and(|named| Some(named) != id) {
                return Err(Rejection::ScheduleExists { key });
            }
            if let Some((id, revision)) = put.current {
                let is_as_read = |it: &Schedule| {
                    it.revision == revision
                        && !it.is_deleted()
                        && it.item().is_none()
                        && it.key.namespace == key.namespace
                };
                if !self.schedule(id).is_some_and(is_as_read) {
                    return Err(outdated);
                }
            }
        }
        Ok(())
    }

    /// Reports whether a name is a former one of a schedule of an owner, and no stored link uses it.
    pub(crate) fn may_free(&self, owner: &ScheduleKey, name: &str) -> bool {
        let uses_it = |it: &Schedule| it.definition.links().iter().any(|link| link.schedule == name);
        self.beside(owner, name).is_some_and(|schedule| {
            schedule.key.name != name
                && self.ownership(schedule).is_some_and(|it| it.owner == owner.name)
                && !self.dependents(schedule.id).any(uses_it)
        })
    }

    /// Checks one schedule without its links. Gives the number of schedules and items that it adds.
    fn check_put(&self, declare: &Declare, put: &Put) -> Result<usize, Rejection> {
        let key = declare.key_of(put);
        let definition = &put.definition;
        self.check_calendars(&key, definition)?;
        let Some((id, _)) = put.current else { return Ok(1 + self.items_to_add(&key, definition)?.len()) };
        let schedule = &self.slots[&id].schedule;
        let names = self.ownership(schedule).map_or(0, |it| it.former_names.len());
        if !schedule.is_called(&put.name) && names >= FORMER_NAMES_MAX {
            return Err(Rejection::Items { key: schedule.key.clone(), why: TOO_MANY_NAMES });
        }
        if schedule.definition == *definition {
            return Ok(0);
        }
        if self.with_items(schedule).any(|it| self.open_backfill(it.id).is_some()) {
            have_defaults(&key, definition)?;
        }
        if regroups(&schedule.definition, definition) {
            self.may_regroup(schedule, definition)?;
            return Ok(definition.each.as_ref().map_or(0, |each| each.items.len()));
        }
        Ok(self.items_to_add(&schedule.key, definition)?.len())
    }
}

/// The links of a namespace while a declaration is applied (AFTER-4). Schedules go by the names that they have afterwards.
///
/// Unlike a single edit, a set may follow a completed schedule: the date must not keep unchanged code from starting.
struct Links<'a> {
    state: &'a State,
    declare: &'a Declare,
    new_names: BTreeMap<ScheduleId, &'a str>,
    /// The members that exist so far, with their definitions so far.
    members: BTreeMap<&'a str, &'a Definition>,
    /// The members that have yet to get their new definitions.
    pending: BTreeSet<&'a str>,
    /// Schedules that wait for no pending member, directly or not. No later circle can pass through them.
    cleared: BTreeSet<&'a str>,
}

impl<'a> Links<'a> {
    fn of(state: &'a State, declare: &'a Declare) -> Self {
        let new_names: BTreeMap<_, _> = declare.stored().map(|(id, put)| (id, put.name.as_str())).collect();
        let members =
            new_names.iter().map(|(id, name)| (*name, &*state.slots[id].schedule.definition)).collect();
        let pending = declare.puts.iter().map(|put| put.name.as_str()).collect();
        Self { state, declare, new_names, members, pending, cleared: BTreeSet::new() }
    }

    fn check(mut self) -> Result<(), Rejection> {
        let declare = self.declare;
        for put in &declare.puts {
            let former = self.members.insert(&put.name, &put.definition);
            self.pending.remove(put.name.as_str());
            let problem = self.problem_of(put, former);
            if let Some(problem) = problem {
                // On a circle, a member comes before a new upstream schedule, which then seems to be missing.
                let rejection = Rejection::Chain { key: declare.key_of(put), problem };
                return Err(self.circle_in_set().unwrap_or(rejection));
            }
        }
        let mut counts = BTreeMap::new();
        for put in &declare.puts {
            let key = declare.key_of(put);
            for name in self.upstream_of(&put.name) {
                let count = counts.entry(name).or_insert_with(|| self.outsiders_after(name).count());
                *count += 1;
                if *count > DEPENDENTS_MAX {
                    return Err(Rejection::Chain { key, problem: ChainProblem::Crowded(name.into()) });
                }
                if put.definition.each.is_some() && self.definition(name).is_some_and(|it| it.each.is_some())
                {
                    return Err(Rejection::Items { key, why: BOTH_HAVE_ITEMS });
                }
            }
            if put.definition.each.is_some()
                && let Some(group) = self.outsiders_after(&put.name).find(|it| it.is_group())
            {
                return Err(Rejection::Items { key: group.key.clone(), why: BOTH_HAVE_ITEMS });
            }
        }
        for Schedule { key, .. } in declare.leaving.iter().map(|id| &self.state.slots[id].schedule) {
            if let Some(staying) = self.outsiders_after(&key.name).find(|it| !self.is_gone(it)) {
                let problem = ChainProblem::Named(staying.key.name.to_string());
                return Err(Rejection::Chain { key: key.clone(), problem });
            }
        }
        Ok(())
    }

    fn problem_of(&mut self, put: &'a Put, former: Option<&Definition>) -> Option<ChainProblem> {
        put.definition.chain.as_ref()?;
        if put.definition.policies.overlap == OverlapPolicy::CancelRunning {
            return Some(ChainProblem::CancelsRunning);
        }
        let is_missing = |name: &&str| {
            !self.members.contains_key(name) && self.stored(name).is_none_or(|it| self.is_gone(it))
        };
        if let Some(name) = self.upstream_of(&put.name).into_iter().find(is_missing) {
            return Some(ChainProblem::Missing(name.into()));
        }
        if former.is_some_and(|former| former.chain == put.definition.chain) {
            return None;
        }
        let upstream = match self.search_upstream(&put.name) {
            Ok(upstream) => upstream,
            Err(path) => return Some(ChainProblem::Circle(path)),
        };
        if !upstream.iter().any(|name| self.pending.contains(name)) {
            self.cleared.extend(upstream);
            self.cleared.insert(&put.name);
        }
        None
    }

    /// The rejection for a circle that the whole set would have.
    fn circle_in_set(mut self) -> Option<Rejection> {
        let declare = self.declare;
        self.members.extend(declare.puts.iter().map(|put| (put.name.as_str(), &*put.definition)));
        declare.puts.iter().find_map(|put| {
            let problem = ChainProblem::Circle(self.search_upstream(&put.name).err()?);
            Some(Rejection::Chain { key: declare.key_of(put), problem })
        })
    }

    /// The schedules that one waits for, without the cleared ones. The error is a path by which it waits for itself.
    fn search_upstream(&self, own: &'a str) -> Result<Vec<&'a str>, Vec<String>> {
        // Each schedule that was reached, with the one that names it.
        let mut reached = BTreeMap::new();
        let mut next = vec![own];
        while let Some(name) = next.pop() {
            for upstream in self.upstream_of(name) {
                if upstream == own {
                    let back = std::iter::successors(Some(name), |name| reached.get(name).copied());
                    let mut path: Vec<_> = [own].into_iter().chain(back).map(str::to_owned).collect();
                    path.reverse();
                    return Err(path);
                }
                if !self.cleared.contains(upstream)
                    && let Entry::Vacant(place) = reached.entry(upstream)
                {
                    place.insert(name);
                    next.push(upstream);
                }
            }
        }
        Ok(reached.into_keys().collect())
    }

    fn upstream_of(&self, name: &str) -> Vec<&'a str> {
        let links = self.definition(name).into_iter().flat_map(Definition::links);
        let names = links.map(|link| match self.beside(&link.schedule) {
            Some(stored) => self.new_names.get(&stored.id).copied().unwrap_or(stored.key.name.as_str()),
            None => link.schedule.as_str(),
        });
        names.collect()
    }

    /// The schedules outside the set that run after a schedule.
    fn outsiders_after(&self, name: &str) -> impl Iterator<Item = &'a Schedule> {
        let state = self.state;
        let all = self.stored(name).into_iter().flat_map(move |it| state.dependents(it.id));
        all.filter(|it| !self.new_names.contains_key(&it.id))
    }

    fn definition(&self, name: &str) -> Option<&'a Definition> {
        let outside = || Some(&*self.beside(name)?.definition);
        self.members.get(name).copied().or_else(outside)
    }

    fn stored(&self, name: &str) -> Option<&'a Schedule> {
        let renamed = || self.state.schedule(*self.new_names.iter().find(|(_, new)| **new == name)?.0);
        self.beside(name).or_else(renamed)
    }

    fn beside(&self, name: &str) -> Option<&'a Schedule> {
        let is_freed = self.declare.terms.freed.iter().any(|freed| freed == name);
        if is_freed { None } else { self.state.beside(&self.declare.owner, name) }
    }

    fn is_gone(&self, outsider: &Schedule) -> bool {
        outsider.is_retired() || self.declare.leaving.contains(&outsider.id)
    }
}
