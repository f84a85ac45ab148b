//! Links: the schedules that a schedule runs after, and those that run after it.
//!
//! - Upholds AFTER-4.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use crate::data::chain::{Chain, ChainProblem, DEPENDENTS_MAX, When};
use crate::data::chores::Duty;
use crate::data::command::Rejection;
use crate::data::definition::{Definition, OverlapPolicy, Owes};
use crate::data::ids::{ScheduleId, ScheduleKey};
use crate::data::schedule::Schedule;
use crate::rules::state::Sign;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Takes back [`State::watch_links`]. A named schedule may have waited for that to delete itself.
    pub(crate) fn unwatch_links(&mut self, id: ScheduleId) {
        self.state.index_handler(Sign::Minus, id);
        self.wake_repairs_above(id, None);
        self.state.chains.lineages.remove(&id);
        let named = self.state.named_by(&self.state.slots[&id].schedule);
        for other in named.map(|(other, _)| other.id).collect::<Vec<_>>() {
            self.state.chains.dependents.remove(&(other, id));
            self.state.chains.failure_links.remove(&(other, id));
            self.state.chains.strict_links.remove(&(other, id));
            self.cause(other, Duty::JUDGE);
        }
    }
}

impl State {
    /// Reports whether another schedule names this one.
    pub(crate) fn is_named(&self, id: ScheduleId) -> bool {
        self.dependent_ids(id).next().is_some()
    }

    /// Notes the schedules that a schedule names.
    pub(crate) fn watch_links(&mut self, id: ScheduleId) {
        self.index_handler(Sign::Plus, id);
        if self.slots[&id].schedule.item().is_some() {
            return;
        }
        let schedule = &self.slots[&id].schedule;
        let named: Vec<_> = self.named_by(schedule).map(|(other, when)| (other.id, when)).collect();
        for (other, when) in named {
            self.chains.dependents.insert((other, id));
            if when == When::Failed {
                self.chains.failure_links.insert((other, id));
            }
            if needs_each_period(schedule, when) {
                self.chains.strict_links.insert((other, id));
            }
        }
    }

    /// Refuses a definition whose links break AFTER-4. The `assumed` schedules will be written before it.
    pub fn check_links(
        &self,
        key: &ScheduleKey,
        definition: &Definition,
        assumed: &[String],
    ) -> Result<(), Rejection> {
        let Some(chain) = &definition.chain else { return Ok(()) };
        if key.item().is_some() { Ok(()) } else { self.check_chain(key, definition, chain, assumed) }
    }

    fn check_chain(
        &self,
        key: &ScheduleKey,
        definition: &Definition,
        chain: &Chain,
        assumed: &[String],
    ) -> Result<(), Rejection> {
        let refusal = |problem| Rejection::Chain { key: key.clone(), problem };
        if definition.policies.overlap == OverlapPolicy::CancelRunning {
            return Err(refusal(ChainProblem::CancelsRunning));
        }
        if let Some(path) = self.circle(key, definition, assumed) {
            return Err(refusal(ChainProblem::Circle(path)));
        }
        let own = self.schedule_named(key);
        for name in chain.links.iter().map(|link| &link.schedule).filter(|name| !assumed.contains(name)) {
            let other = self.beside(key, name).ok_or_else(|| refusal(ChainProblem::Missing(name.clone())))?;
            Self::may_wait_for(key, definition, other)?;
            let can_give_instants = self.goes_on(other) || self.runs_by_hand(other);
            if definition.timing_upstream() == Some(name)
                && !own.is_some_and(|own| own.follows(other))
                && !can_give_instants
            {
                return Err(refusal(ChainProblem::Completed(name.clone())));
            }
            if self.dependent_ids(other.id).filter(|id| own.is_none_or(|own| own.id != *id)).count()
                >= DEPENDENTS_MAX
            {
                return Err(refusal(ChainProblem::Crowded(name.clone())));
            }
        }
        Ok(())
    }

    /// The path by which a schedule with this definition would wait for itself.
    ///
    /// Only a new link can close a circle, and only through schedules that wait for this one. So a creation searches nothing.
    fn circle(&self, key: &ScheduleKey, definition: &Definition, assumed: &[String]) -> Option<Vec<String>> {
        let names = || definition.links().iter().map(|link| &link.schedule);
        if names().any(|name| **name == *key.name) {
            return Some(vec![key.name.to_string(); 2]);
        }
        let own = self.schedule_named(key)?;
        let is_new = |name: &&String| own.definition.links().iter().all(|link| link.schedule != **name);
        let id_of = |name: &String| Some(self.beside(key, name)?.id);
        let added: BTreeSet<_> = names().filter(is_new).filter_map(id_of).collect();
        if added.is_empty() {
            return None;
        }
        let assumed: BTreeSet<_> = assumed.iter().filter_map(id_of).collect();
        // Each schedule that was reached, with the one that it names.
        let (mut reached, mut next) = (BTreeMap::new(), vec![own.id]);
        while let Some(named) = next.pop() {
            if added.contains(&named) {
                let back = std::iter::successors(Some(named), |id| reached.get(id).copied());
                let path = [own.id].into_iter().chain(back);
                return Some(path.map(|id| self.slots[&id].schedule.key.name.to_string()).collect());
            }
            for id in self.dependent_ids(named).filter(|id| !assumed.contains(id)) {
                if let Entry::Vacant(place) = reached.entry(id) {
                    place.insert(named);
                    next.push(id);
                }
            }
        }
        None
    }

    /// Refuses to delete a schedule that others name (AFTER-4). The `assumed` ones will be changed or deleted before.
    pub fn is_not_named(&self, id: ScheduleId, assumed: &[String]) -> Result<(), Rejection> {
        let mut names = self.dependents(id).map(|dependent| dependent.key.name.to_string());
        names.find(|name| !assumed.contains(name)).map_or(Ok(()), |name| {
            Err(Rejection::Chain {
                key: self.slots[&id].schedule.key.clone(),
                problem: ChainProblem::Named(name),
            })
        })
    }

    /// Reports whether a downstream schedule waits for each period of a schedule or item.
    pub fn has_strict_dependents(&self, id: ScheduleId) -> bool {
        linked_to(&self.chains.strict_links, self.declared(id)).next().is_some()
    }

    /// The schedules that a schedule names, in its order.
    pub fn named_by<'a>(&'a self, schedule: &'a Schedule) -> impl Iterator<Item = (&'a Schedule, When)> {
        let links = if schedule.is_deleted() { &[] } else { schedule.definition.links() };
        links.iter().filter_map(|link| Some((self.beside(&schedule.key, &link.schedule)?, link.when)))
    }

    /// The schedules that name a schedule, each with the result that it waits for.
    pub(crate) fn links_to(&self, id: ScheduleId) -> impl Iterator<Item = (&Schedule, When)> {
        self.dependents(id).flat_map(move |dependent| {
            let upstream = &self.slots[&id].schedule;
            let links =
                dependent.definition.links().iter().filter(move |link| upstream.is_called(&link.schedule));
            links.map(move |link| (dependent, link.when))
        })
    }

    /// The schedules that name a schedule, in order of creation.
    pub fn dependents(&self, id: ScheduleId) -> impl Iterator<Item = &Schedule> {
        self.dependent_ids(id).map(|dependent| &self.slots[&dependent].schedule)
    }

    pub(crate) fn dependent_ids(&self, id: ScheduleId) -> impl Iterator<Item = ScheduleId> {
        linked_to(&self.chains.dependents, id)
    }

    /// The schedules without a timing of their own that run after a schedule, directly or not, in order of creation.
    pub fn downstream(&self, id: ScheduleId) -> BTreeSet<ScheduleId> {
        self.reach(id, |_, dependent| dependent.definition.timing_upstream().is_some())
    }

    /// The dependents of a schedule, and theirs, as far as each link passes a test.
    pub(super) fn reach(
        &self,
        id: ScheduleId,
        mut passes: impl FnMut(ScheduleId, &Schedule) -> bool,
    ) -> BTreeSet<ScheduleId> {
        let (mut found, mut next) = (BTreeSet::new(), vec![id]);
        while let Some(named) = next.pop() {
            for dependent in self.dependents(named) {
                if !found.contains(&dependent.id) && passes(named, dependent) {
                    found.insert(dependent.id);
                    next.push(dependent.id);
                }
            }
        }
        found
    }

    /// Builds the indexes of links and lineages, once all schedules are read.
    pub(crate) fn restore_links(&mut self) {
        let chained = self.slots.iter().filter(|(_, slot)| slot.schedule.definition.chain.is_some());
        for id in chained.map(|(id, _)| id).collect::<Vec<_>>() {
            self.watch_links(id);
        }
        let named: BTreeSet<_> = self.chains.dependents.iter().map(|(named, _)| *named).collect();
        for id in named {
            if self.slots[&id].schedule.definition.timing_upstream().is_none() {
                self.pass_lineage_on(id);
            }
        }
    }

    /// Number of links between all schedules.
    pub(crate) fn link_count(&self) -> usize {
        self.chains.dependents.len()
    }

    /// The schedules that run after a failure of this one.
    pub(crate) fn failure_handler_ids(&self, id: ScheduleId) -> impl Iterator<Item = ScheduleId> {
        linked_to(&self.chains.failure_links, id)
    }
}

/// Reports whether a link between two schedules is lenient: it reads only the newest moment.
pub(crate) fn both_owe_latest(one: &Schedule, other: &Schedule) -> bool {
    [one, other].iter().all(|it| it.definition.liveness.owes != Owes::Each)
}

/// Reports whether a link of a schedule waits for every upstream period, whatever the upstream schedule owes.
pub(super) fn needs_each_period(downstream: &Schedule, when: When) -> bool {
    when == When::Succeeded && downstream.definition.liveness.owes == Owes::Each
}

/// The downstream schedules that an index of links has for a schedule, in order of creation.
pub(super) fn linked_to(
    links: &BTreeSet<(ScheduleId, ScheduleId)>,
    id: ScheduleId,
) -> impl Iterator<Item = ScheduleId> {
    links.range((id, ScheduleId(0))..=(id, ScheduleId(u64::MAX))).map(|(_, downstream)| *downstream)
}
