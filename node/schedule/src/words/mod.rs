//! A schedule in words. The command line prints them, and a node sends them to the dashboard.
//!
//! - WORDS-1: a setting is written exactly. Nothing is rounded or left out, so two timings that differ read differently.

pub mod phrase;
pub mod policies;
pub mod target;
pub mod timing;

use std::collections::BTreeMap;

use belfry_proto::v1 as pb;

use crate::defaults;

/// The mark of a default.
const MARK: &str = " (default)";

/// The words of `ScheduleStatus.words`. The [`phrase`] is left out, because it has to compile the rules, and the
/// health, because it needs a judgement.
pub fn of(schedule: &pb::Schedule) -> pb::ScheduleWords {
    let setting = |(label, text): (&str, _)| pb::schedule_words::Setting { label: label.to_owned(), text };
    pb::ScheduleWords {
        timing: when(schedule),
        timing_phrase: String::new(),
        target: target::short(schedule.target.as_ref()),
        circumstances: target::circumstances(schedule.target.as_ref()),
        settings: settings(schedule).into_iter().map(setting).collect(),
        health: Vec::new(),
    }
}

/// The rules of the timing in short, and the schedules that it runs after: `30 2 * * *, after hourly`.
pub fn when(schedule: &pb::Schedule) -> String {
    let rules = schedule.timing.as_ref().map(timing::shown).unwrap_or_default();
    let after: Vec<_> = schedule.after.iter().map(crate::after::text).collect();
    match (rules.is_empty(), after.is_empty()) {
        (_, true) => rules,
        (true, false) => format!("after {}", after.join(" and ")),
        (false, false) => format!("{rules}, after {}", after.join(" and ")),
    }
}

/// The settings beside timing and target, each with its label.
pub fn settings(schedule: &pb::Schedule) -> Vec<(&'static str, String)> {
    let own = schedule.policies.clone().unwrap_or_default();
    let params =
        (!schedule.params.is_empty()).then(|| ("Parameters", crate::params::words(&schedule.params)));
    let mut settings = vec![
        ("Where", placement(schedule)),
        ("Overlap", policies::overlap(&own)),
        ("Missed", policies::misfire(&own)),
        ("Failed", policies::failure(&own)),
        ("Unknown", policies::unknown_outcome(&own)),
        ("Limits", policies::limits(&own, schedule.target.as_ref())),
        ("Window", policies::window(&own)),
        ("Life", life(schedule)),
        ("History", policies::history(&schedule.history.unwrap_or_default())),
        ("Liveness", policies::liveness(&schedule.liveness.unwrap_or_default())),
    ];
    settings.splice(1..1, schedule.each.as_ref().map(|each| ("For each", crate::each::in_words(each))));
    params.into_iter().chain(settings).collect()
}

/// The clauses of [`settings`] that a schedule with all defaults does not have. Items are counted, not named.
pub fn chosen_settings(mut schedule: pb::Schedule) -> Vec<(&'static str, String)> {
    if let Some(each) = &mut schedule.each
        && each.items.len() > 1
    {
        each.items = vec![format!("{} items", each.items.len())];
    }
    let plain =
        pb::Schedule { pool: defaults::POOL.into(), priority: defaults::PRIORITY, ..Default::default() };
    let plain: BTreeMap<_, _> = settings(&plain).into_iter().collect();
    let mut chosen = settings(&schedule);
    for (label, text) in &mut chosen {
        let Some(usual) = plain.get(*label) else { continue };
        let differs = |clause: &&str| !usual.split("; ").any(|it| it == *clause);
        *text = text.split("; ").filter(differs).collect::<Vec<_>>().join("; ").replace(MARK, "");
    }
    chosen.retain(|(_, text)| !text.is_empty());
    chosen
}

/// Labels as flags write them: `team=billing,tier=1`.
pub fn pairs(map: &BTreeMap<String, String>) -> String {
    map.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",")
}

/// The pool, the labels of the executors and the priority.
fn placement(schedule: &pb::Schedule) -> String {
    let mut parts = vec![format!("pool {}", schedule.pool)];
    if !schedule.executor_labels.is_empty() {
        parts.push(format!("executors with {}", pairs(&schedule.executor_labels)));
    }
    let mark = if schedule.priority == defaults::PRIORITY { MARK } else { "" };
    parts.push(format!("priority {}{mark}", schedule.priority));
    parts.join(", ")
}

/// The number of runs, and what follows the last one.
fn life(schedule: &pb::Schedule) -> String {
    let begun = schedule.status.as_ref().map_or(0, |status| status.begun_count);
    let runs = match schedule.max_runs {
        0 => format!("any number of runs{MARK}"),
        1 => format!("at most 1 run, {begun} begun"),
        max => format!("at most {max} runs, {begun} begun"),
    };
    let deleted = schedule.completion_action() == pb::CompletionAction::Delete;
    let end = if deleted { "deleted".to_owned() } else { format!("kept{MARK}") };
    format!("{runs}; then {end}")
}

/// `1h30m`.
fn duration(duration: &prost_types::Duration) -> String {
    belfry_timing::format_duration(crate::span(*duration))
}
