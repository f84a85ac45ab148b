//! Reads the items of a schedule, and the names of the schedules that stand for them.

use std::time::Duration;

use belfry_proto::v1 as pb;

use crate::Violations;
use crate::names::{SegmentError, check_segment};
use crate::time::check_duration;

/// The character between the name of a schedule and its item.
pub const SEPARATOR: char = '@';

/// Items of one list.
const ITEMS_MAX: usize = 10_000;
/// Bytes of an item: room for a host name with its domain.
const ITEM_BYTES_MAX: usize = 128;
/// Bytes of all items of a list: room for 10 000 UUIDs.
const LIST_BYTES_MAX: usize = 400_000;

/// Checks the name of an item.
///
/// # Errors
/// Says which characters are accepted.
pub fn check_item(item: &str) -> Result<(), SegmentError> {
    check_segment("item", item, ITEM_BYTES_MAX)
}

/// Checks the name of a schedule of at most `max` bytes, or of one of its items.
///
/// # Errors
/// Says which part is wrong, and which characters are accepted.
pub fn check_schedule(name: &str, max: usize) -> Result<(), SegmentError> {
    match name.split_once(SEPARATOR) {
        Some((schedule, item)) => check_segment("schedule", schedule, max).and(check_item(item)),
        None => check_segment("schedule", name, max),
    }
}

/// The name or the resource name of a declared schedule: that of an item without the item.
pub fn declared(name: &str) -> &str {
    name.split_once(SEPARATOR).map_or(name, |(schedule, _)| schedule)
}

/// Returns true for a schedule that runs for each item of a list without items.
pub fn has_empty_list(schedule: &pb::Schedule) -> bool {
    schedule.each.as_ref().is_some_and(|each| each.items.is_empty() && !each.executors && !each.is_item)
}

/// Brings `each` into normal form, and checks it against the rest of the schedule.
///
/// Only an owner can declare an empty list. It stays empty through edits of other settings (NORMAL-2).
pub(crate) fn read(schedule: &mut pb::Schedule, stored: &pb::Schedule, found: &mut Violations) {
    let stays_empty = has_empty_list(stored) && has_empty_list(schedule);
    if !stays_empty {
        schedule.each.take_if(|each| **each == pb::Each::default());
    }
    let Some(each) = &mut schedule.each else { return };
    each.is_item = false;
    each.items.sort_unstable();
    each.items.dedup();
    if each.items.is_empty() != each.executors && !stays_empty {
        found.add("schedule.each", "needs either items (--each) or executors (--each-executor)");
    }
    found.limit("schedule.each.items", each.items.len(), ITEMS_MAX, "items");
    found.limit("schedule.each.items", each.items.iter().map(String::len).sum(), LIST_BYTES_MAX, "bytes");
    found.take("schedule.each.items", each.items.iter().try_for_each(|item| check_item(item)));
    match each.forget_after {
        Some(after) if each.executors => {
            let range = (Duration::from_secs(1), Duration::from_secs(366 * 86_400));
            check_duration(format_args!("schedule.each.forget_after"), after, range, found);
        }
        Some(_) => found.add("schedule.each.forget_after", "needs executors (--each-executor)"),
        None => {}
    }
    let mut rules = schedule.timing.iter().flat_map(|timing| &timing.include);
    let has_delay = rules.any(|rule| matches!(rule.rule, Some(pb::rule::Rule::FixedDelay(_))));
    let deletes_itself = schedule.completion_action() == pb::CompletionAction::Delete;
    for (is_wrong, field, way) in [
        (has_delay, "schedule.timing.include", "use an interval (--every) in place of the fixed delay"),
        (schedule.max_runs > 0, "schedule.max_runs", "end the timing with an end time (--end)"),
        (deletes_itself, "schedule.completion_action", "keep the schedule, and delete it by hand"),
    ] {
        if is_wrong {
            found.add(field, format_args!("cannot be combined with items: {way}"));
        }
    }
}

/// The items in words.
pub(crate) fn in_words(each: &pb::Each) -> String {
    let mut text = match each {
        pb::Each { is_item: true, .. } => "this is one item of its schedule".to_owned(),
        pb::Each { executors: true, .. } => "executor on its roster".to_owned(),
        pb::Each { items, .. } if items.is_empty() => "no items, so nothing runs".to_owned(),
        pb::Each { items, .. } => items.join(", "),
    };
    if let Some(after) = each.forget_after {
        text += &format!(
            "; an executor is forgotten after {}",
            belfry_timing::format_duration(crate::span(after))
        );
    }
    if each.max_running > 0 {
        text += &format!("; at most {} at once", each.max_running);
    }
    text
}
