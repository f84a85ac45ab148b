//! Counts the items of a schedule by their state, and finds executors that cannot join its roster.

use belfry_core::coverage::PeriodKind;
use belfry_core::quota::Quota;
use belfry_core::{Schedule, ScheduleKey, State};
use belfry_proto::v1 as pb;
use belfry_schedule::each::declared;

use crate::now::Need;
use crate::{names, steps};

/// The most items that a summary names for each state.
const NAMED_MAX: usize = 5;

/// The reason why executors are [kept off](kept_off) a roster.
pub(crate) const IS_FULL: &str = "the roster or the namespace (schedules_max, or its bytes) is full";

/// The state of an item, the most urgent first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum ItemState {
    Owed,
    Waiting,
    Running,
    Paused,
    /// It has had no instant, or its last one is excused.
    Idle,
    Done,
}

fn item_state(state: &State, item: &Schedule) -> ItemState {
    let periods = item.coverage().map(|_| state.periods(item.id));
    let owes = periods.as_ref().is_some_and(|periods| periods.owed().pressing.is_some());
    let is_done = periods.is_none_or(|periods| periods.state_at(item.handed_until) == Some(PeriodKind::Done));
    match state.active_counts(item.id) {
        _ if owes || state.unknown_runs(item.id).next().is_some() => ItemState::Owed,
        (_, 1..) => ItemState::Running,
        (1.., _) => ItemState::Waiting,
        // A failed trigger leaves no owed period, so only the counter shows it.
        _ if item.counters.consecutive_failures > 0 => ItemState::Owed,
        _ if is_done && item.counters.succeeded > 0 => ItemState::Done,
        _ if item.pause.is_some() => ItemState::Paused,
        _ => ItemState::Idle,
    }
}

/// The items of a group. A removed one counts only while it has work left.
fn counted_items<'a>(state: &'a State, group: &Schedule) -> impl Iterator<Item = &'a Schedule> + use<'a> {
    state
        .items_under(group)
        .filter(move |item| !item.is_removed() || item_state(state, item) <= ItemState::Running)
}

/// Counts the items of a schedule. `None` unless it is a group.
pub fn counts(state: &State, group: &Schedule) -> Option<pb::ItemCounts> {
    if !group.is_group() || group.is_deleted() {
        return None;
    }
    let all: Vec<_> = counted_items(state, group).map(|item| (item_state(state, item), item)).collect();
    let of = |wanted: ItemState| all.iter().filter(move |(own, _)| *own == wanted);
    let count = |wanted| u32::try_from(of(wanted).count()).unwrap_or(u32::MAX);
    let mut summary = match all.len() {
        0 => "no items yet".to_owned(),
        total if of(ItemState::Idle).count() == total => format!("{total} idle"),
        total => format!("{} of {total} done", count(ItemState::Done)),
    };
    let open = [
        (ItemState::Owed, "owed"),
        (ItemState::Waiting, "waiting"),
        (ItemState::Running, "running"),
        (ItemState::Paused, "paused"),
    ];
    for (index, (wanted, word)) in open.into_iter().filter(|(wanted, _)| count(*wanted) > 0).enumerate() {
        let names = listed(of(wanted).filter_map(|(_, item)| item.item()));
        summary += &format!("{} {} {word}: {names}", if index == 0 { "," } else { ";" }, count(wanted));
    }
    Some(pb::ItemCounts {
        count: u32::try_from(all.len()).unwrap_or(u32::MAX),
        done_count: count(ItemState::Done),
        running_count: count(ItemState::Running),
        waiting_count: count(ItemState::Waiting),
        owed_count: count(ItemState::Owed),
        summary,
    })
}

/// The resource name to resume in order to end a pause: that of the item's group if the group is paused, or else its own.
pub fn paused_with(state: &State, key: &ScheduleKey) -> String {
    let group = state.schedule_named(&key.declared()).filter(|group| group.pause.is_some());
    names::schedule_name(group.map_or(key, |group| &group.key))
}

/// Lets the steps that resume an item of a paused group resume the group. Steps for other schedules stay.
pub fn resume_instead(steps: &mut [pb::Step], group: &str) {
    let resumes = steps.iter_mut().filter(|step| step.action() == pb::step::Action::Resume);
    resumes.filter(|step| declared(&step.subject) == group).for_each(|step| *step = steps::resume(group));
}

/// Joins the first five names, and counts the others: `a, b, c, d, e and 2 more`.
pub(crate) fn listed<'a>(mut names: impl Iterator<Item = &'a str>) -> String {
    let first = names.by_ref().take(NAMED_MAX).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

/// The item of a group that needs attention most.
pub fn most_urgent<'a>(state: &'a State, group: &'a Schedule) -> Option<&'a Schedule> {
    counted_items(state, group).min_by_key(|item| item_state(state, item))
}

/// The name under which an executor can be on a roster.
pub fn roster_name(executor: &pb::ExecutorStatus) -> Option<&str> {
    let name = &*executor.display_name;
    let is_item = belfry_schedule::each::check_item(name).is_ok();
    (executor.knows_items && executor.has_fixed_name && is_item).then_some(name)
}

/// Returns a test for whether an executor takes the runs of a group, under any name. Labels count only if `with_labels` is true.
pub fn fits_group(group: &Schedule, with_labels: bool) -> impl Fn(&pb::ExecutorStatus) -> bool + use<'_> {
    let mut need = Need::of(group, group.generation);
    if !with_labels {
        need.labels.clear();
    }
    move |executor| executor.refusal.is_empty() && crate::now::fits(executor, &need, &group.key.namespace)
}

/// The connected executors that would join the roster of a group if a limit did not keep them off. `None` if there are none.
pub fn kept_off(
    state: &State,
    group: &Schedule,
    executors: &[pb::ExecutorStatus],
    quota: Quota,
) -> Option<String> {
    if state.places_on_roster(group, quota) > 0 {
        return None;
    }
    let fits = fits_group(group, true);
    let names = executors.iter().filter(|executor| fits(executor)).filter_map(roster_name);
    let names = listed(names.filter(|name| state.schedule_named(&group.key.with_item(name)).is_none()));
    (!names.is_empty()).then_some(names)
}

/// A warning about the connected executors that fit a group and cannot join its roster.
pub fn left_out(
    state: &State,
    group: &Schedule,
    executors: &[pb::ExecutorStatus],
    quota: Quota,
) -> Option<String> {
    let (names, why) = match kept_off(state, group, executors, quota) {
        Some(names) => (names, IS_FULL),
        None => {
            let fits = fits_group(group, true);
            let nameless =
                executors.iter().filter(|executor| fits(executor) && roster_name(executor).is_none());
            let names = listed(nameless.map(|executor| &*executor.display_name));
            (names, "they need this release, and a --name of letters, digits, `-`, `_` and `.`")
        }
    };
    (!names.is_empty()).then(|| format!("these executors match, but are not on the roster: {names}; {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_resume_of_an_upstream_schedule_is_not_taken_for_that_of_an_item() {
        let resume = |name: &str| steps::resume(&format!("namespaces/ops/schedules/{name}"));
        let mut all = [resume("vacuum@a"), resume("load")];
        resume_instead(&mut all, "namespaces/ops/schedules/vacuum");
        assert_eq!(all, [resume("vacuum"), resume("load")]);
    }
}
