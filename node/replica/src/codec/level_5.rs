//! Declarations of schedules in the form of feature level 5.
//!
//! Clusters below feature level 6 have stored this form, in `belfry.internal.v1.Definition`, and digests cover
//! it. A schedule keeps the form until it is declared anew.
//!
//! - LEVEL5-1: nothing here changes. A new field of a schedule has no place in this form.
//!   When this form is read, the field stays unset, whatever its default: replicas of two releases must
//!   get the same declaration.
//! - LEVEL5-2: the payload of a handler keeps its bytes, also if a newer release wrote it.

use std::collections::BTreeMap;
use std::time::Duration;

use belfry_core::definition::{Declaration, Definition, FormerForm};
use belfry_core::digest::Canonical;
use belfry_internal as pb;
use belfry_proto::v1;
use belfry_schedule::{COMMAND, CONTAINER, HTTP, defaults, duration, instant, span, timestamp};
use belfry_timing::{TimeOfDay, Weekday};
use bytes::Bytes;
use prost::Message as _;
use v1::rule::Rule as Declared;
use v1::target::Target as TargetKind;

use super::{CodecError, definition, required};

/// Marks a declaration that is stored and compared in this form.
pub(super) const FORM: FormerForm = |declared| {
    let schedule = v1::Schedule::decode(declared.clone()).expect("it was read when the definition was made");
    canonical(&encode(&schedule))
};

/// Reads a stored definition.
pub(super) fn read(stored: Bytes) -> Result<Definition, CodecError> {
    let schedule = decode(pb::Definition::decode(stored)?)?;
    definition::read(Declaration { bytes: schedule.encode_to_vec().into(), former: Some(FORM) })
}

// ---- to the stored form

pub(super) fn encode(schedule: &v1::Schedule) -> pb::Definition {
    let timing = schedule.timing.clone().unwrap_or_default();
    let (handler, payload) =
        encode_target(schedule.target.as_ref().and_then(|target| target.target.as_ref()));
    let (history, liveness) = (schedule.history.unwrap_or_default(), schedule.liveness.unwrap_or_default());
    pb::Definition {
        include: timing.include.iter().map(encode_rule).collect(),
        time_zone: timing.time_zone,
        handler,
        payload,
        pool: schedule.pool.clone(),
        policies: Some(encode_policies(&schedule.policies.clone().unwrap_or_default())),
        labels: schedule.labels.clone(),
        description: schedule.description.clone(),
        exclude: timing.exclude.iter().map(encode_rule).collect(),
        calendars: timing
            .calendars
            .into_iter()
            .map(|used| pb::CalendarUse { calendar: used.calendar, mode: used.mode.cast_unsigned() })
            .collect(),
        start_unix_ms: timing.start_time.as_ref().and_then(instant),
        end_unix_ms: timing.end_time.as_ref().and_then(instant),
        spread_ms: timing.spread.map(millis),
        priority: if schedule.priority == defaults::PRIORITY { 0 } else { schedule.priority },
        max_runs: schedule.max_runs,
        completion: match schedule.completion_action() {
            v1::CompletionAction::Unspecified | v1::CompletionAction::Keep => 0,
            v1::CompletionAction::Delete => 2,
        },
        executor_labels: schedule.executor_labels.clone(),
        keep_for_ms: history.keep_for.map(millis),
        keep_count: (history.keep_count > 0).then_some(history.keep_count),
        liveness: (liveness != v1::Liveness::default()).then(|| pb::Liveness {
            start_grace_ms: liveness.start_grace.map(millis),
            success_within_ms: liveness.success_within.map(millis),
            disabled: liveness.disabled,
        }),
    }
}

fn millis(duration: prost_types::Duration) -> u64 {
    u64::try_from(span(duration).as_millis()).unwrap_or(u64::MAX)
}

fn encode_target(target: Option<&TargetKind>) -> (String, Bytes) {
    match target {
        Some(TargetKind::Command(command)) => (COMMAND.to_owned(), command.encode_to_vec().into()),
        Some(TargetKind::Http(http)) => (HTTP.to_owned(), http.encode_to_vec().into()),
        Some(TargetKind::Container(container)) => (CONTAINER.to_owned(), container.encode_to_vec().into()),
        Some(TargetKind::Handler(own)) => (own.handler.clone(), own.payload.clone()),
        None => Default::default(),
    }
}

fn encode_rule(rule: &v1::Rule) -> pb::Rule {
    use pb::rule;
    let rule = rule.rule.as_ref().and_then(|rule| {
        Some(match rule {
            Declared::Cron(cron) => rule::Rule::Cron(rule::Cron {
                expression: cron.expression.clone(),
                resolved: cron.resolved_expression.clone(),
                allow_never: cron.allow_never,
            }),
            Declared::Interval(interval) => rule::Rule::Interval(rule::Interval {
                every_ms: interval.every.map_or(0, millis),
                phase_ms: interval.phase.map_or(0, millis),
            }),
            Declared::AtTime(at) => rule::Rule::AtUnixMs(instant(at).unwrap_or_default()),
            Declared::AtLocalTime(at) => rule::Rule::AtLocal(at.clone()),
            Declared::Calendar(rule) => rule::Rule::Calendar(encode_calendar_rule(rule)),
            Declared::FixedDelay(fixed) => rule::Rule::FixedDelayMs(fixed.delay.map_or(0, millis)),
            // LEVEL5-1.
            Declared::Quartz(_) => return None,
        })
    });
    pb::Rule { rule }
}

fn encode_calendar_rule(rule: &v1::CalendarRule) -> pb::CalendarRule {
    let weekday = |weekday: &v1::Weekday| pb::calendar_rule::Weekday {
        day: Weekday::parse(&weekday.day).map_or(0, |day| day as u32 + 1),
        nth: weekday.nth,
    };
    pb::CalendarRule {
        years: rule.years.clone(),
        months: rule.months.iter().map(|month| month.cast_unsigned()).collect(),
        month_days: rule.month_days.clone(),
        weekdays: rule.weekdays.iter().map(weekday).collect(),
        times: rule.times.iter().filter_map(|time| Some(TimeOfDay::parse(time)?.second_of_day())).collect(),
    }
}

/// Choices have the numbers of the contract.
fn encode_policies(policies: &v1::Policies) -> pb::Policies {
    let retry = policies.retry.as_ref().filter(|retry| **retry != defaults::RETRY);
    pb::Policies {
        overlap: policies.overlap_policy.cast_unsigned(),
        misfire: policies.misfire_policy.cast_unsigned(),
        unknown_outcome: policies.unknown_outcome_policy.cast_unsigned(),
        start_deadline_ms: policies.start_deadline.map(millis),
        attempt_timeout_ms: policies.attempt_timeout.map_or(0, millis),
        lease_duration_ms: policies.lease_duration.map_or(0, millis),
        overlap_limit: policies.overlap_limit,
        misfire_window_ms: policies.misfire_window.map(millis),
        misfire_limit: policies.misfire_limit,
        retry: retry.map(|retry| pb::Retry {
            max_attempts: retry.max_attempts,
            initial_backoff_ms: retry.initial_backoff.map_or(0, millis),
            max_backoff_ms: retry.max_backoff.map_or(0, millis),
            non_retryable_codes: retry.non_retryable_codes.clone(),
        }),
        pause_after_failures: policies.pause_after_failures,
        cancel_grace_ms: policies
            .cancel_grace
            .filter(|grace| Some(*grace) != defaults::POLICIES.cancel_grace)
            .map(millis),
    }
}

// ---- from the stored form

fn decode(definition: pb::Definition) -> Result<v1::Schedule, CodecError> {
    let rules = |rules: Vec<pb::Rule>| rules.into_iter().map(decode_rule).collect::<Result<_, _>>();
    let liveness = definition.liveness.unwrap_or_default();
    Ok(v1::Schedule {
        labels: definition.labels,
        description: definition.description,
        timing: Some(v1::Timing {
            include: rules(definition.include)?,
            exclude: rules(definition.exclude)?,
            calendars: definition
                .calendars
                .into_iter()
                .map(|used| v1::CalendarUse { calendar: used.calendar, mode: used.mode.cast_signed() })
                .collect(),
            time_zone: definition.time_zone,
            start_time: definition.start_unix_ms.map(timestamp),
            end_time: definition.end_unix_ms.map(timestamp),
            spread: definition.spread_ms.map(of_millis),
            ..Default::default()
        }),
        target: Some(v1::Target { target: Some(decode_target(definition.handler, definition.payload)) }),
        policies: Some(decode_policies(required(definition.policies, "Definition", "policies")?)),
        pool: definition.pool,
        priority: if definition.priority == 0 { defaults::PRIORITY } else { definition.priority },
        max_runs: definition.max_runs,
        completion_action: definition.completion.max(1).cast_signed(),
        executor_labels: definition.executor_labels,
        history: Some(v1::History {
            keep_for: definition.keep_for_ms.map(of_millis),
            keep_count: definition.keep_count.unwrap_or(0),
        }),
        liveness: Some(v1::Liveness {
            start_grace: liveness.start_grace_ms.map(of_millis),
            success_within: liveness.success_within_ms.map(of_millis),
            disabled: liveness.disabled,
            ..Default::default()
        }),
        ..Default::default()
    })
}

fn of_millis(millis: u64) -> prost_types::Duration {
    duration(Duration::from_millis(millis))
}

fn decode_target(handler: String, payload: Bytes) -> TargetKind {
    let known = match handler.as_str() {
        COMMAND => whole(&payload).map(TargetKind::Command),
        HTTP => whole(&payload).map(TargetKind::Http),
        // A program of the user's own may offer a handler of this name.
        CONTAINER => whole(&payload)
            .filter(|target: &v1::ContainerTarget| !target.image.is_empty())
            .map(TargetKind::Container),
        _ => None,
    };
    known.unwrap_or(TargetKind::Handler(v1::HandlerTarget { handler, payload }))
}

/// Reads a payload as a target, if it is one to the last byte (LEVEL5-2).
fn whole<M: prost::Message + Default>(payload: &Bytes) -> Option<M> {
    M::decode(payload.clone()).ok().filter(|read| read.encode_to_vec() == *payload)
}

fn decode_rule(rule: pb::Rule) -> Result<v1::Rule, CodecError> {
    use pb::rule;
    let rule = match required(rule.rule, "Rule", "rule")? {
        rule::Rule::Cron(cron) => Declared::Cron(v1::Cron {
            expression: cron.expression,
            allow_never: cron.allow_never,
            resolved_expression: cron.resolved,
            dialect: 0,
        }),
        rule::Rule::Interval(interval) => Declared::Interval(v1::Interval {
            every: Some(of_millis(interval.every_ms)),
            phase: (interval.phase_ms > 0).then(|| of_millis(interval.phase_ms)),
        }),
        rule::Rule::AtUnixMs(at) => Declared::AtTime(timestamp(at)),
        rule::Rule::AtLocal(at) => Declared::AtLocalTime(at),
        rule::Rule::Calendar(rule) => Declared::Calendar(decode_calendar_rule(rule)?),
        rule::Rule::FixedDelayMs(delay) => {
            Declared::FixedDelay(v1::FixedDelay { delay: Some(of_millis(delay)) })
        }
    };
    Ok(v1::Rule { rule: Some(rule) })
}

fn decode_calendar_rule(rule: pb::CalendarRule) -> Result<v1::CalendarRule, CodecError> {
    let unknown = |field, value: u32| CodecError::Unknown { field, value: value.into() };
    let weekday = |weekday: pb::calendar_rule::Weekday| {
        let known = (weekday.day as usize).checked_sub(1).and_then(|index| Weekday::ALL.get(index));
        let day = known.ok_or(unknown("weekday", weekday.day))?.short_name().to_owned();
        Ok::<_, CodecError>(v1::Weekday { day, nth: weekday.nth })
    };
    let time = |seconds: u32| {
        let [minute, second] = [seconds / 60, seconds].map(|part| (part % 60) as u8);
        let hour = u8::try_from(seconds / 3600).ok();
        let known = hour.and_then(|hour| TimeOfDay::new(hour, minute, second));
        known.map(|time| time.to_string()).ok_or(unknown("time", seconds))
    };
    Ok(v1::CalendarRule {
        years: rule.years,
        months: rule.months.into_iter().map(u32::cast_signed).collect(),
        month_days: rule.month_days,
        weekdays: rule.weekdays.into_iter().map(weekday).collect::<Result<_, _>>()?,
        times: rule.times.into_iter().map(time).collect::<Result<_, _>>()?,
        ..Default::default()
    })
}

fn decode_policies(policies: pb::Policies) -> v1::Policies {
    v1::Policies {
        overlap_policy: policies.overlap.cast_signed(),
        misfire_policy: policies.misfire.cast_signed(),
        unknown_outcome_policy: policies.unknown_outcome.cast_signed(),
        start_deadline: policies.start_deadline_ms.map(of_millis),
        attempt_timeout: Some(of_millis(policies.attempt_timeout_ms)),
        lease_duration: Some(of_millis(policies.lease_duration_ms)),
        overlap_limit: policies.overlap_limit,
        misfire_window: policies.misfire_window_ms.map(of_millis),
        misfire_limit: policies.misfire_limit,
        retry: Some(policies.retry.map_or(defaults::RETRY, |retry| v1::Retry {
            max_attempts: retry.max_attempts,
            initial_backoff: Some(of_millis(retry.initial_backoff_ms)),
            max_backoff: Some(of_millis(retry.max_backoff_ms)),
            non_retryable_codes: retry.non_retryable_codes,
        })),
        pause_after_failures: policies.pause_after_failures,
        cancel_grace: policies.cancel_grace_ms.map(of_millis).or(defaults::POLICIES.cancel_grace),
        window_policy: v1::WindowPolicy::SinceInstant.into(),
    }
}

// ---- as digests compare it

/// The canonical bytes of a definition (APPLY-1). Fields from feature level 2 on have tags of their own, and
/// are left out where they have their default.
fn canonical(definition: &pb::Definition) -> Vec<u8> {
    let policies = definition.policies.clone().unwrap_or_default();
    let texts = |out: Canonical, map: &BTreeMap<String, String>| {
        out.each(map.iter(), |out, (key, value)| out.text(key).text(value))
    };
    let out = Canonical::default()
        .each(definition.include.iter(), write_rule)
        .text(&definition.time_zone)
        .text(&definition.handler)
        .bytes(&definition.payload)
        .text(&definition.pool);
    let out = write_policies(out, &policies);
    let out = texts(out, &definition.labels).text(&definition.description);
    let number = |out: Canonical, value| out.option(value, Canonical::number);
    let instant = |out: Canonical, at: Option<i64>| out.option(at, Canonical::signed);
    let liveness = definition.liveness.unwrap_or_default();
    let out = write_new_policies(out, &policies)
        .unless_default(1, definition.exclude.as_slice(), |out, rules| out.each(rules.iter(), write_rule))
        .unless_default(2, definition.calendars.as_slice(), |out, calendars| {
            out.each(calendars.iter(), |out, used| out.text(&used.calendar).number(used.mode.into()))
        })
        .unless_default(3, definition.start_unix_ms, instant)
        .unless_default(4, definition.end_unix_ms, instant)
        .unless_default(5, definition.spread_ms, number)
        .unless_default(6, definition.priority, |out, priority| out.number(priority.into()))
        .unless_default(7, Some(definition.max_runs).filter(|max| *max > 0), number)
        .unless_default(8, definition.completion, |out, completion| out.number(completion.into()))
        .unless_default(9, definition.keep_for_ms, number)
        .unless_default(10, definition.keep_count.map(u64::from), number)
        .unless_default(11, liveness.start_grace_ms, number)
        .unless_default(12, liveness.success_within_ms, number)
        .unless_default(13, liveness.disabled, |out, disabled| out.number(disabled.into()));
    let out = if definition.executor_labels.is_empty() {
        out
    } else {
        texts(out.number(14), &definition.executor_labels)
    };
    out.into_bytes()
}

fn write_rule(out: Canonical, rule: &pb::Rule) -> Canonical {
    use pb::rule::Rule;
    match &rule.rule {
        Some(Rule::Cron(cron)) => {
            out.number(1).text(&cron.expression).text(&cron.resolved).number(cron.allow_never.into())
        }
        Some(Rule::Interval(interval)) => out.number(2).number(interval.every_ms).number(interval.phase_ms),
        Some(Rule::AtUnixMs(at)) => out.number(3).signed(*at),
        Some(Rule::AtLocal(at)) => out.number(4).text(at),
        Some(Rule::Calendar(rule)) => out
            .number(5)
            .each(rule.years.iter(), |out, year| out.signed((*year).into()))
            .each(rule.months.iter(), |out, month| out.number((*month).into()))
            .each(rule.month_days.iter(), |out, day| out.signed((*day).into()))
            .each(rule.weekdays.iter(), |out, weekday| {
                let nth = Some(weekday.nth).filter(|nth| *nth != 0);
                out.number(weekday.day.into()).option(nth, |out, nth| out.signed(nth.into()))
            })
            .each(rule.times.iter(), |out, time| out.number((*time).into())),
        Some(Rule::FixedDelayMs(delay)) => out.number(6).number(*delay),
        None => out,
    }
}

fn write_policies(out: Canonical, policies: &pb::Policies) -> Canonical {
    out.number(policies.overlap.into())
        .number(policies.misfire.into())
        .number(policies.unknown_outcome.into())
        .option(policies.start_deadline_ms, Canonical::number)
        .number(policies.attempt_timeout_ms)
        .number(policies.lease_duration_ms)
}

/// Writes the policies that came with feature level 2.
fn write_new_policies(out: Canonical, policies: &pb::Policies) -> Canonical {
    let out = out.unless_default(20, policies.overlap_limit, |out, limit| out.number(limit.into()));
    let out = match (policies.misfire_window_ms, policies.misfire_limit) {
        (None, _) => out,
        (Some(window), 0) => out.number(21).number(window),
        (Some(window), limit) => out.number(22).number(window).number(limit.into()),
    };
    let out = out.unless_default(23, policies.retry.as_ref(), |out, retry| match retry {
        None => out,
        Some(retry) => out
            .number(retry.max_attempts.into())
            .number(retry.initial_backoff_ms)
            .number(retry.max_backoff_ms)
            .each(retry.non_retryable_codes.iter(), |out, code| out.signed((*code).into())),
    });
    let pause_after = Some(policies.pause_after_failures).filter(|count| *count > 0);
    out.unless_default(24, pause_after, |out, count| out.option(count, |out, count| out.number(count.into())))
        .unless_default(25, policies.cancel_grace_ms, |out, grace| out.number(grace.unwrap_or_default()))
}
