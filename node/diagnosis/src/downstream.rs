//! Finds the schedules that a remedy reaches through links.

use std::collections::{BTreeMap, BTreeSet};

use belfry_core::{Schedule, ScheduleId, State};

/// The number of schedules after which a search ends.
const FOUND_MAX: usize = 100;

/// The schedules that run after some schedules or items, directly or not, in order of creation.
pub(crate) fn of(state: &State, heads: impl IntoIterator<Item = ScheduleId>) -> Vec<&Schedule> {
    let mut next = Vec::from_iter(BTreeSet::from_iter(heads.into_iter().map(|id| state.declared(id))));
    let mut found = BTreeMap::new();
    while found.len() < FOUND_MAX
        && let Some(id) = next.pop()
    {
        next.extend(state.dependents(id).filter(|it| found.insert(it.id, *it).is_none()).map(|it| it.id));
    }
    found.into_values().collect()
}
