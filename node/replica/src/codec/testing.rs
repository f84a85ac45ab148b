//! Definitions and states for tests.

#![allow(clippy::unwrap_used, reason = "this is for tests")]

use std::sync::Arc;
use std::time::Duration;

use belfry_core::command::{Fire, FireGroup, Freeze};
use belfry_core::definition::Definition;
use belfry_core::{
    Action, Command, FEATURE_LEVEL, Generation, LogPosition, ScheduleId, ScheduleKey, State, UnixMillis,
};
use belfry_proto::v1 as pb;
use belfry_schedule::{defaults, duration};
use pb::rule::Rule;
use prost::Message as _;

use super::definition::define;
use super::level_5;
use super::normal::timestamp;

/// A definition as a cluster below feature level 6 has stored it.
pub fn of_level_5(schedule: &pb::Schedule) -> Arc<Definition> {
    Arc::new(level_5::read(level_5::encode(schedule).encode_to_vec().into()).unwrap())
}

/// A schedule in normal form, with the core's time limit of an hour, and the defaults of everything else.
pub fn schedule(rules: Vec<Rule>) -> pb::Schedule {
    let include = rules.into_iter().map(|rule| pb::Rule { rule: Some(rule) }).collect();
    let handler = pb::HandlerTarget { handler: "h".into(), ..Default::default() };
    pb::Schedule {
        timing: Some(pb::Timing { include, time_zone: "UTC".into(), ..Default::default() }),
        target: Some(pb::Target { target: Some(pb::target::Target::Handler(handler)) }),
        policies: Some(pb::Policies {
            attempt_timeout: Some(belfry_schedule::duration(std::time::Duration::from_secs(3600))),
            ..defaults::POLICIES
        }),
        pool: defaults::POOL.into(),
        priority: defaults::PRIORITY,
        completion_action: pb::CompletionAction::Keep.into(),
        history: Some(pb::History::default()),
        liveness: Some(pb::Liveness::default()),
        ..Default::default()
    }
}

/// A schedule whose fields all differ from their defaults, but for those that are newer than level 5.
pub fn full_schedule() -> pb::Schedule {
    let second = |count| Some(duration(Duration::from_secs(count)));
    let weekday = |day: &str, nth| pb::Weekday { day: day.into(), nth };
    let calendar = pb::CalendarRule {
        years: vec![2027],
        months: vec![1, 7],
        month_days: vec![1, -1],
        weekdays: vec![weekday("MON", -1), weekday("SUN", 0)],
        times: vec!["09:00".into(), "09:00:30".into()],
        ..Default::default()
    };
    let interval = pb::Interval { every: second(10), phase: second(3) };
    let rules = vec![
        cron("0 3 * * *", "0 3 * * *"),
        Rule::Interval(interval),
        at(99_000),
        Rule::AtLocalTime("2026-12-24T18:00:00".into()),
        Rule::Calendar(calendar),
    ];
    let mode = pb::calendar_use::Mode::Freeze.into();
    let plain = schedule(rules);
    let http =
        pb::HttpTarget { url: "https://example.com/x".into(), method: "PUT".into(), ..Default::default() };
    pb::Schedule {
        labels: [("team".into(), "billing".into())].into(),
        description: "nightly".into(),
        timing: Some(pb::Timing {
            exclude: vec![pb::Rule { rule: Some(at(77_000)) }],
            calendars: vec![pb::CalendarUse { calendar: "holidays".into(), mode }],
            time_zone: "Europe/Berlin".into(),
            start_time: Some(timestamp(UnixMillis(1))),
            end_time: Some(timestamp(UnixMillis(4_000_000_000_000))),
            spread: second(60),
            ..plain.timing.clone().unwrap()
        }),
        target: Some(pb::Target { target: Some(pb::target::Target::Http(http)) }),
        policies: Some(pb::Policies {
            overlap_policy: pb::OverlapPolicy::Allow.into(),
            misfire_policy: pb::MisfirePolicy::FireAll.into(),
            unknown_outcome_policy: pb::UnknownOutcomePolicy::Retry.into(),
            start_deadline: second(90),
            attempt_timeout: second(91),
            lease_duration: second(92),
            overlap_limit: 3,
            misfire_window: second(93),
            misfire_limit: 7,
            retry: Some(pb::Retry {
                max_attempts: 3,
                initial_backoff: second(1),
                max_backoff: second(2),
                non_retryable_codes: vec![-2],
            }),
            pause_after_failures: 4,
            cancel_grace: second(5),
            window_policy: pb::WindowPolicy::SinceInstant.into(),
        }),
        pool: "large".into(),
        priority: 9,
        max_runs: 12,
        completion_action: pb::CompletionAction::Delete.into(),
        executor_labels: [("gpu".into(), "yes".into())].into(),
        history: Some(pb::History { keep_for: second(3600), keep_count: 8 }),
        liveness: Some(pb::Liveness {
            start_grace: second(6),
            success_within: second(7),
            disabled: true,
            ..Default::default()
        }),
        ..plain
    }
}

/// The definition of a schedule in the newest form.
pub fn defined(schedule: pb::Schedule) -> Arc<Definition> {
    define(schedule, FEATURE_LEVEL).unwrap()
}

/// A definition with the defaults of everything that has one.
pub fn definition(rules: Vec<Rule>) -> Arc<Definition> {
    defined(schedule(rules))
}

/// An interval.
pub fn every(seconds: u64) -> Rule {
    Rule::Interval(pb::Interval { every: Some(duration(Duration::from_secs(seconds))), phase: None })
}

/// A single instant.
pub fn at(millis: i64) -> Rule {
    Rule::AtTime(timestamp(UnixMillis(millis)))
}

/// A cron rule, as written and with its hashes resolved.
pub fn cron(expression: &str, resolved: &str) -> Rule {
    let (expression, resolved_expression) = (expression.into(), resolved.into());
    Rule::Cron(pb::Cron { expression, resolved_expression, ..Default::default() })
}

/// A state with `schedules` schedules that fire every minute, and with `minutes`
/// instants of each, all in a freeze.
pub fn frozen(schedules: u64, minutes: i64) -> State {
    fired(schedules, minutes, &definition(vec![every(60)]), Freeze::Frozen)
}

/// A state with `schedules` schedules that fire every minute, and with `minutes` waiting runs of each.
pub fn waiting(schedules: u64, minutes: i64) -> State {
    let overlap_policy = pb::OverlapPolicy::BufferAll.into();
    let policies = pb::Policies { overlap_policy, overlap_limit: 1000, ..Default::default() };
    let buffering = pb::Schedule { policies: Some(policies), ..schedule(vec![every(60)]) };
    fired(schedules, minutes, &defined(buffering), Freeze::default())
}

fn fired(schedules: u64, minutes: i64, definition: &Arc<Definition>, freeze: Freeze) -> State {
    let (mut state, mut index) = (State::default(), 0);
    let mut apply = |now, action| {
        index += 1;
        let command = Command { now, request: None, note: None, action };
        state.apply(LogPosition { term: 1, index }, command).outcome.expect("nothing is in its way");
    };
    let at = |minute: i64| UnixMillis(minute * 60_000);
    apply(at(0), Action::RaiseFeatureLevel(belfry_core::FEATURE_LEVEL));
    for id in 1..=schedules {
        let (key, uid) = (ScheduleKey::new("n", format!("s{id}")), format!("u{id}").as_str().into());
        let (definition, next_fire_at) = (definition.clone(), Some(at(1)));
        let (calendars, pause) = Default::default();
        apply(
            at(0),
            Action::CreateSchedule { key, uid, definition, previous: None, next_fire_at, calendars, pause },
        );
    }
    for minute in 1..=minutes {
        let fire = |id| {
            let fire = Fire::new(ScheduleId(id), Generation(1), Some(at(minute + 1)));
            Fire { freeze, ..fire }
        };
        let fires = (1..=schedules).map(fire).collect();
        apply(at(minute), Action::Fire(vec![FireGroup { nominal_at: at(minute), fires }]));
    }
    state
}
