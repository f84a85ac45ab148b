//! A schedule that is deleted and created again. People do that to edit it, and a wrong file prunes one.
//!
//! - RETURN-1: within a week of the deletion, the new schedule goes on from the deleted one, as after [an edit](crate::edits). The windows join,
//!   and the instants in between are owed unless one of the two has `Owes::Latest`. A schedule that was paused or over, or whose service
//!   has gone back to another timer, has no successor. Neither has one that is forgotten, because no row names it. A take-over goes on from the other scheduler.

use belfry_core::command::Slip;
use belfry_core::coverage::PeriodKind;
use belfry_core::{Definition, Schedule, ScheduleKey, State, UnixMillis};

use crate::edits::{Effects, owed_note};

/// The most deleted schedules of one name that are read to find its last instant.
pub(crate) const NAMESAKES_READ_MAX: usize = 8;

/// The deleted schedule that a new one of its name goes on from (RETURN-1).
pub fn continued<'a>(state: &'a State, key: &'a ScheduleKey, now: UnixMillis) -> Option<&'a Schedule> {
    let deleted = state.recently_deleted(key, now)?;
    let was_wanted = deleted.pause.is_none() && !deleted.is_exhausted() && !has_lost_owner(state, deleted);
    (was_wanted && state.schedule_named(key).is_none()).then_some(deleted)
}

/// A deleted schedule of a name, or one of its items, that has done the work of its last instant, or may have.
pub(crate) fn worker_of<'a>(state: &'a State, key: &ScheduleKey, last: UnixMillis) -> Option<&'a Schedule> {
    let had_it = |key: &ScheduleKey| {
        state
            .deleted_named(key)
            .take(NAMESAKES_READ_MAX)
            .find(|it| it.handed_until == last && last > it.first_window_at)
            .map(|it| it.id)
    };
    let own = state.schedule(had_it(key)?)?;
    let has_worked = |it: &&Schedule| {
        let kind = state.periods(it.id).state_at(last);
        kind.is_some_and(|kind| {
            matches!(kind, PeriodKind::Done | PeriodKind::Open | PeriodKind::Unknown)
                || kind.is_possibly_done()
        })
    };
    match own.definition.each.as_ref().filter(|each| !each.is_roster) {
        Some(each) => each
            .items
            .iter()
            .filter_map(|item| state.schedule(had_it(&key.with_item(item))?))
            .find(has_worked),
        None => Some(own).filter(|it| it.is_group() || has_worked(it)),
    }
}

/// Reports whether the owner of a schedule was deleted, as when a service goes back to its old timer.
pub(crate) fn has_lost_owner(state: &State, schedule: &Schedule) -> bool {
    let owner = state.claimant(schedule).map(|name| ScheduleKey::new(schedule.key.namespace.clone(), name));
    owner.is_some_and(|owner| state.owner(&owner).is_none())
}

/// The effects of the return of a schedule that takes its instants from the same upstream schedule as before.
///
/// It has a slip even if it owes nothing, which joins its windows. The upstream schedule may have returned, too, with its rows still to come.
pub fn of_link(state: &State, key: &ScheduleKey, new: &Definition, now: UnixMillis) -> Option<Effects> {
    let (name, deleted) = (new.timing_upstream()?, continued(state, key, now)?);
    if deleted.definition.timing_upstream() != Some(name)
        || (new.keeps_owing() && !deleted.definition.keeps_owing())
    {
        return None;
    }
    let since = deleted.handed_until.max(deleted.created_at);
    // The upstream schedule may come with the same set.
    let until = state
        .beside(key, name)
        .filter(|_| new.keeps_owing())
        .map_or(since, |it| state.timed_by(it).handed_until);
    let missed = format!("{key} has had no run for the instants of {name} while it was deleted.");
    let notes = (since < until).then(|| owed_note(&missed, key, (since.next(), until))).into_iter().collect();
    Some(Effects { notes, slip: Some(Slip::LeavesOut(since)) })
}
