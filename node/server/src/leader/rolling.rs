//! The runs of groups that may run only some items at once (EACH-3).
//!
//! The state machine refuses a begin beyond the limit. This file keeps such runs from being offered. A run takes a place
//! when it is offered, so an item whose executor is away holds up no other.

use std::collections::{BTreeMap, BTreeSet};

use belfry_core::{Run, RunId, Schedule, ScheduleId, ScheduleKey, State, UnixMillis};

#[derive(Debug, Default)]
pub(super) struct Rolling {
    /// The groups that have runs on offer or set aside.
    groups: BTreeMap<ScheduleKey, Group>,
    /// The runs in the queues of all groups.
    parked: BTreeSet<RunId>,
}

#[derive(Debug, Default)]
struct Group {
    /// Runs that were offered and have not begun.
    offered: BTreeSet<RunId>,
    /// Runs that found no place, longest wait first.
    queue: BTreeSet<(UnixMillis, ScheduleId, RunId)>,
    /// The entries of `queue` by item, oldest run first.
    by_item: BTreeSet<(ScheduleId, RunId, UnixMillis)>,
}

impl Rolling {
    /// Gives a run of an item a place, or sets it aside. `room` is the number of runs that its group may begin.
    pub(super) fn admits(&mut self, state: &State, item: &Schedule, run: &Run, room: u64) -> bool {
        let group = self.groups.entry(item.key.declared()).or_default();
        let since = state.queued_at(run);
        // Take out this run and those that it has replaced. They would pile up during a long round.
        let alike = group.queue.range((since, item.id, RunId::default())..=(since, item.id, run.id));
        let outdated = alike.filter(|(.., id)| *id == run.id || !state.ready().contains(id));
        // Runs that have expired may have waited since another time.
        let earlier =
            group.by_item.range((item.id, RunId::default(), UnixMillis(0))..(item.id, run.id, since));
        let ended = earlier.take_while(|(_, id, _)| !state.ready().contains(id));
        let ended = ended.map(|&(item, id, since)| (since, item, id));
        for (since, item, id) in outdated.copied().chain(ended).collect::<Vec<_>>() {
            group.queue.remove(&(since, item, id));
            group.by_item.remove(&(item, id, since));
            self.parked.remove(&id);
        }
        let has_place = group.offered.contains(&run.id) || (group.offered.len() as u64) < room;
        if has_place {
            group.offered.insert(run.id);
        } else {
            group.queue.insert((since, item.id, run.id));
            group.by_item.insert((item.id, run.id, since));
            self.parked.insert(run.id);
        }
        has_place
    }

    /// Frees the places of runs that have begun or `came_back`. Takes out as many parked runs as there are free places.
    pub(super) fn release(&mut self, state: &State, came_back: impl Fn(RunId) -> bool) -> Vec<RunId> {
        let mut released = Vec::new();
        self.groups.retain(|_, Group { offered, queue, by_item }| {
            offered.retain(|run| state.ready().contains(run) && !came_back(*run));
            let mut taken = offered.len() as u64;
            while let Some((since, item, run)) = queue.first().copied() {
                if state.ready().contains(&run)
                    && let Some(item) = state.schedule(item)
                {
                    if state.room_in_group(item).is_some_and(|room| taken >= room) {
                        break;
                    }
                    released.push(run);
                    taken += 1;
                }
                queue.pop_first();
                by_item.remove(&(item, run, since));
                self.parked.remove(&run);
            }
            !(offered.is_empty() && queue.is_empty())
        });
        released
    }

    pub(super) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    pub(super) fn is_parked(&self, run: RunId) -> bool {
        self.parked.contains(&run)
    }

    pub(super) fn parked_count(&self) -> usize {
        self.parked.len()
    }
}
