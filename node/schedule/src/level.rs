//! The parts of a schedule that older releases do not know. Nodes and the Rust SDK refuse them by this list.

use belfry_proto::v1 as pb;

use crate::container;
use crate::timing::has_business_days;

/// Names a part of a schedule that needs feature level 7, if it has one.
pub fn part_of_level_7(schedule: &pb::Schedule) -> Option<&'static str> {
    let target = schedule.target.as_ref().and_then(|target| target.target.as_ref());
    let has_options = matches!(target, Some(pb::target::Target::Container(it)) if container::has_options(it));
    let mut rules = schedule.timing.iter().flat_map(|timing| timing.include.iter().chain(&timing.exclude));
    let liveness = schedule.liveness.unwrap_or_default();
    let parts = [
        (has_options, "a container with volumes, network, memory, cpus or pull"),
        (rules.any(|rule| matches!(rule.rule, Some(pb::rule::Rule::Quartz(_)))), "a quartz rule"),
        (schedule.timing.as_ref().is_some_and(has_business_days), "a timing by weeks or working days"),
        (!schedule.params.is_empty(), "a parameter"),
        (liveness.done_within.is_some(), "liveness.done_within"),
        (!schedule.after.is_empty(), "after"),
        (liveness.owes() == pb::Owes::Each, "liveness.owes"),
        (schedule.each.is_some(), "each"),
    ];
    parts.into_iter().find_map(|(is_used, what)| is_used.then_some(what))
}
