//! Translates the section `[Timer]` into rules.

use std::time::Duration;

use belfry_sdk::pb;
use belfry_timing::{CALENDAR_TIMES_MAX, Weekday, format_duration};
use pb::rule::Rule as RuleKind;

use super::units::Settings;
use crate::dialect::systemd::{OnCalendar, Values};
use crate::dialect::{self, Source};
use crate::plan::{Remarks, Rule, When};

/// The longest spread that a node accepts.
const SPREAD_MAX: Duration = Duration::from_secs(86_400);
/// The last year in which a schedule can fire.
const YEAR_MAX: i16 = 2100;

/// The fires of a timer, and its times as they are written. `seed` decides the phase of an interval.
pub(super) fn when(
    timer: &mut Settings,
    machine_zone: Option<&str>,
    seed: u64,
    remarks: &mut Remarks,
) -> Result<(When, String), String> {
    let lines = timer.list("Timer.OnCalendar");
    let (mut when, written) = match lines.is_empty() {
        true => interval(timer, seed, remarks)?,
        false => (calendar(&lines, machine_zone, remarks)?, lines.join("; ")),
    };
    let delay = timer.spans("Timer.RandomizedDelaySec")?.pop().flatten().filter(|delay| delay.as_secs() > 0);
    when.spread = delay.map(|delay| delay.min(SPREAD_MAX));
    let is_fixed = timer.flag("Timer.FixedRandomDelay")?;
    if delay > when.spread {
        remarks.change("RandomizedDelaySec", "is longer than the day that is possible here");
    } else if delay.is_some() && !is_fixed {
        remarks.note(
            "RandomizedDelaySec: systemd picks a random delay for each run; here each schedule has a fixed delay",
        );
    }
    if timer.spans("Timer.AccuracySec")?.pop().flatten().is_some_and(|late| late.as_secs() > 60) {
        remarks.note("AccuracySec: systemd may start a run that much later; here it starts on time");
    }
    Ok((when, written))
}

fn calendar(lines: &[String], machine_zone: Option<&str>, remarks: &mut Remarks) -> Result<When, String> {
    let parse = |line: &String| OnCalendar::parse(line).map_err(|why| format!("OnCalendar={line}: {why}"));
    let events = lines.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
    let zone = events[0].zone.as_deref().or(machine_zone);
    if events.iter().any(|event| event.zone.as_deref().or(machine_zone) != zone) {
        return Err(
            "OnCalendar: its lines have different zones, and a schedule has one: split the timer".to_owned()
        );
    }
    if zone.is_none() {
        remarks.change(
            "zone",
            "systemd uses its machine's zone, which is not in the units: assuming UTC; set it with --tz",
        );
    }
    let zone = belfry_timing::TimeZone::parse(zone.unwrap_or("UTC"))
        .map_err(|error| format!("OnCalendar: {error}"))?;
    let rules = events.iter().flat_map(rules).collect();
    let source = dialect::zone(zone.name()).map(|zone| Source::Systemd(events, zone));
    Ok(When { time_zone: zone.name().to_owned(), source, ..When::in_utc(Rule::Declared(rules)) })
}

/// A cron expression where one can say an event, or else calendar rules.
fn rules(event: &OnCalendar) -> Vec<RuleKind> {
    let OnCalendar { weekdays, years, months, days, clock: [hours, minutes, seconds], zone: _ } = event;
    let names =
        weekdays.iter().flatten().map(|day| Weekday::ALL[usize::from(day.unsigned_abs())].short_name());
    if years.is_none() && days.as_ref().is_none_or(|days| weekdays.is_none() && days.first() > Some(&0)) {
        let any = |values: &Option<Values>| values.as_ref().map_or("*".to_owned(), field);
        let weekdays = if weekdays.is_some() { names.collect::<Vec<_>>().join(",") } else { "*".to_owned() };
        let seconds = if *seconds == [0].into() { String::new() } else { field(seconds) + " " };
        // Minute and hour are never `*`, so that a repeated hour fires once, as in systemd.
        let expression =
            format!("{seconds}{} {} {} {} {weekdays}", field(minutes), field(hours), any(days), any(months));
        return vec![RuleKind::Cron(pb::Cron { expression, ..Default::default() })];
    }
    // A first year beyond the last one stays, so that the rule is refused and does not match every year.
    let numbers = |values: &Option<Values>| {
        let kept =
            values.iter().flatten().enumerate().filter(|(index, value)| *index == 0 || **value <= YEAR_MAX);
        kept.map(|(_, value)| i32::from(*value)).collect()
    };
    let rule = pb::CalendarRule {
        years: numbers(years),
        months: numbers(months),
        month_days: numbers(days),
        weekdays: names.map(|day| pb::Weekday { day: day.to_owned(), nth: 0 }).collect(),
        ..Default::default()
    };
    let written =
        |time: jiff::civil::Time| time.strftime(if time.second() == 0 { "%R" } else { "%T" }).to_string();
    let times: Vec<String> = event.times().map(written).collect();
    let with =
        |times: &[String]| RuleKind::Calendar(pb::CalendarRule { times: times.to_vec(), ..rule.clone() });
    times.chunks(CALENDAR_TIMES_MAX).map(with).collect()
}

/// A field of a cron expression.
fn field(values: &Values) -> String {
    match Vec::from_iter(values)[..] {
        ref all @ [first, second, _, _, .., last]
            if all.windows(2).all(|two| two[1] - two[0] == second - first) =>
        {
            if second - first == 1 {
                format!("{first}-{last}")
            } else {
                format!("{first}-{last}/{}", second - first)
            }
        }
        ref all => all.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
    }
}

/// Translates a timer that counts from the last start or the last end of its service.
fn interval(timer: &mut Settings, seed: u64, remarks: &mut Remarks) -> Result<(When, String), String> {
    let mut shortest = |name| timer.spans(name).map(|spans| spans.into_iter().flatten().min());
    let (key, span, rule, here) = if let Some(every) = shortest("Timer.OnUnitActiveSec")? {
        let phase = Duration::from_secs(seed % every.as_secs().max(1));
        ("OnUnitActiveSec", every, Rule::Every { every, phase }, "in a phase that follows from the name")
    } else if let Some(delay) = shortest("Timer.OnUnitInactiveSec")? {
        let rule = RuleKind::FixedDelay(pb::FixedDelay { delay: Some(belfry_schedule::duration(delay)) });
        (
            "OnUnitInactiveSec",
            delay,
            Rule::Declared(vec![rule]),
            "counted from the import and then from each end",
        )
    } else {
        let kinds = "OnCalendar=, OnUnitActiveSec= or OnUnitInactiveSec=";
        return Err(format!("[Timer] has no {kinds}: leave work that runs at boot to systemd"));
    };
    let first = ["Timer.OnBootSec", "Timer.OnStartupSec", "Timer.OnActiveSec"].map(|name| timer.one(name));
    let there = match first.iter().any(Option::is_some) {
        true => "there the first run follows each start of the machine or the timer",
        false => "there it begins only when something else starts the service",
    };
    remarks.change(key, format!("{there}; here it always runs, {here}"));
    Ok((When::in_utc(rule), format!("{key}={}", format_duration(span))))
}
