//! The order in which a report reads schedules: by their creation. In a summary the items of a schedule follow it at once, so
//! that their counts can be added to its own.

use belfry_core::{Schedule, ScheduleId, State};

use crate::api::runs::Scope;

/// The most schedules of a namespace that each slice lists and sorts. A larger one is picked out of all schedules.
const LISTED_MAX: usize = 5000;

/// A place in that order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub(super) struct Position {
    /// The schedule whose report gets the counts.
    pub(super) head: ScheduleId,
    /// The schedule to read: the head, or one of its items.
    pub(super) schedule: ScheduleId,
}

/// The positions of a scope from `from` on. `None` if the scope names an unknown schedule.
///
/// With `sums`, an item also comes up as a head. The reader passes over it there, and counts that as a step.
pub(super) fn positions<'a>(
    state: &'a State,
    scope: &Scope,
    from: Position,
    sums: bool,
) -> Option<impl Iterator<Item = Position> + use<'a>> {
    let of_head = move |head| {
        let items = if sums { items_of(state, head) } else { Vec::new() };
        [head].into_iter().chain(items).map(move |schedule| Position { head, schedule })
    };
    Some(ids(state, scope, from.head)?.flat_map(of_head).filter(move |position| *position >= from))
}

/// The schedule that an item belongs to: the last one of its name that is older than the item.
pub(super) fn group_of(state: &State, item: ScheduleId) -> Option<&Schedule> {
    let key = state.schedule(item).filter(|schedule| schedule.item().is_some())?.key.declared();
    let named = state.schedule_named(&key).into_iter().chain(state.deleted_named(&key));
    let id = named.filter(|group| group.id < item && group.is_group()).map(|group| group.id).max()?;
    state.schedule(id)
}

/// The present and the removed items of a schedule, in order of creation.
fn items_of(state: &State, id: ScheduleId) -> Vec<ScheduleId> {
    let Some(group) = state.schedule(id).filter(|schedule| schedule.is_group()) else { return Vec::new() };
    let removed = state
        .removed_items_of(&group.key)
        .filter(|item| group_of(state, item.id).is_some_and(|it| it.id == id));
    let mut ids: Vec<_> = state.items_under(group).chain(removed).map(|item| item.id).collect();
    ids.sort_unstable();
    ids
}

/// Lists the schedules of a scope from `from` on. `None` if the scope names an unknown schedule.
fn ids<'a>(
    state: &'a State,
    scope: &Scope,
    from: ScheduleId,
) -> Option<Box<dyn Iterator<Item = ScheduleId> + 'a>> {
    let all = || Some(Box::new(state.schedule_ids_from(from)) as _);
    let mut ids: Vec<_> = match scope {
        Scope::Schedule(key) => {
            let named = state.schedule_named(key).into_iter().chain(state.deleted_named(key));
            let mut named = named.chain(state.items_of(key)).chain(state.removed_items_of(key)).peekable();
            named.peek()?;
            named.map(|schedule| schedule.id).collect()
        }
        Scope::Namespace(namespace) if state.schedules_in(namespace) <= LISTED_MAX as u64 => {
            // Its deleted schedules may be many.
            let ids: Vec<_> = state.schedule_ids_in(namespace).take(LISTED_MAX + 1).collect();
            if ids.len() > LISTED_MAX {
                return all();
            }
            ids
        }
        Scope::Namespace(_) | Scope::Everything => return all(),
    };
    ids.retain(|id| *id >= from);
    ids.sort_unstable();
    Some(Box::new(ids.into_iter()))
}
