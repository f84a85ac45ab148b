//! The runs of groups that may run only some items at once (EACH-3).
//!
//! The state machine refuses a begin beyond the limit. This file keeps such runs from being offered. A run takes a place
//! when it is offered, so an item whose executor is away holds up no other.

use std::collections::{BTreeMap, BTreeSet};

use belfry_core::{RunId, Schedule, ScheduleKey, State};

/// The groups that have runs on offer or set aside.
#[derive(Debug, Default)]
pub(super) struct Rolling(BTreeMap<ScheduleKey, Group>);

#[derive(Debug, Default)]
struct Group {
    /// Runs that were offered and have not begun.
    offered: BTreeSet<RunId>,
    /// Runs that found no place, oldest first.
    parked: BTreeSet<RunId>,
}

impl Rolling {
    /// Gives a run of an item a place, or sets it aside. `room` is the number of runs that its group may begin.
    pub(super) fn admits(&mut self, item: &Schedule, run: RunId, room: u64) -> bool {
        let group = self.0.entry(item.key.declared()).or_default();
        let has_place = group.offered.contains(&run) || (group.offered.len() as u64) < room;
        group.parked.remove(&run);
        if has_place { &mut group.offered } else { &mut group.parked }.insert(run);
        has_place
    }

    /// Frees the places of runs that have begun or `came_back`. Takes out as many parked runs as there are free places.
    pub(super) fn release(&mut self, state: &State, came_back: impl Fn(RunId) -> bool) -> Vec<RunId> {
        let mut released = Vec::new();
        self.0.retain(|_, Group { offered, parked }| {
            offered.retain(|run| state.ready().contains(run) && !came_back(*run));
            let mut taken = offered.len() as u64;
            while let Some(run) = parked.first().copied() {
                let item = state.run(run).filter(|_| state.ready().contains(&run));
                if let Some(item) = item.and_then(|run| state.schedule(run.schedule)) {
                    if state.room_in_group(item).is_some_and(|room| taken >= room) {
                        break;
                    }
                    released.push(run);
                    taken += 1;
                }
                parked.remove(&run);
            }
            !(offered.is_empty() && parked.is_empty())
        });
        released
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn is_parked(&self, run: RunId) -> bool {
        self.0.values().any(|group| group.parked.contains(&run))
    }

    pub(super) fn parked_count(&self) -> usize {
        self.0.values().map(|group| group.parked.len()).sum()
    }
}
