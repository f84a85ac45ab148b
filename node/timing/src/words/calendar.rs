//! Calendar rules in words.

use super::lists::{and, counted, month, nth, ordinal, ranges, weekday};
use crate::{
    calendar_rule::{CalendarRule, WeekdayRule},
    cron::ValueSet,
};

/// Number of times up to which they are listed. More are counted.
const TIMES_LISTED_MAX: usize = 8;

/// The rule in words, without the zone: `at 09:00 on the last day of the month in January and July`.
pub(super) fn words(rule: &CalendarRule) -> String {
    let times: Vec<String> = rule.times.iter().map(ToString::to_string).collect();
    let times = match times.as_slice() {
        [first, .., last] if times.len() > TIMES_LISTED_MAX => {
            format!("at {} times from {first} to {last}", times.len())
        }
        times => format!("at {}", and(times)),
    };
    let days = [
        month_days("working day", &rule.workdays),
        month_days("day", &rule.month_days),
        weekdays(&rule.weekdays),
    ];
    let days = match days.into_iter().flatten().collect::<Vec<_>>().as_slice() {
        [] => " every day".to_owned(),
        // RULE-2.
        [first, others @ ..] => format!(" on {first}{}", named(" if that is ", &others.join(" and "))),
    };
    let weeks = rule.weeks.zip(rule.from.as_ref()).map(|(weeks, from)| match weeks.unsigned_abs() {
        1 => format!(" of every week from {from}"),
        weeks => format!(" of every {} week from {from}", ordinal(weeks.into())),
    });
    let months = rule.months.iter().map(|month| u32::from(*month));
    let months = named(" in ", &ranges(set(months), month));
    let years: Vec<String> = rule.years.iter().map(ToString::to_string).collect();
    let years = named(if months.is_empty() { " in " } else { " of " }, &and(&years));
    format!("{times}{days}{}{months}{years}", weeks.unwrap_or_default())
}

fn set(values: impl Iterator<Item = u32>) -> ValueSet {
    values.fold(ValueSet::EMPTY, |set, value| set.union(ValueSet::single(value)))
}

fn named(before: &str, words: &str) -> String {
    if words.is_empty() { String::new() } else { format!("{before}{words}") }
}

fn month_days(noun: &str, days: &[i8]) -> Option<String> {
    let from_start = set(days.iter().filter(|day| **day > 0).map(|day| u32::from(day.unsigned_abs())));
    let from_end = days.iter().rev().filter(|day| **day < 0).map(|day| match day {
        -1 => format!("the last {noun}"),
        day => format!("the {} {noun} from the end", ordinal(u32::from(day.unsigned_abs()))),
    });
    let from_start = (!from_start.is_empty()).then(|| counted(noun, from_start));
    let parts: Vec<String> = from_start.into_iter().chain(from_end).collect();
    (!parts.is_empty()).then(|| format!("{} of the month", and(&parts)))
}

fn weekdays(rules: &[WeekdayRule]) -> Option<String> {
    // Let the week end with Sunday.
    let number = |rule: &WeekdayRule| match rule.weekday.sunday_zero() {
        0 => 7,
        day => day,
    };
    let plain = set(rules.iter().filter(|rule| rule.nth.is_none()).map(number));
    let of_month: Vec<String> = rules
        .iter()
        .filter_map(|rule| {
            let name = weekday(number(rule));
            rule.nth.map(|place| match place {
                -1 => format!("the last {name}"),
                place if place < 0 => format!("the {} last {name}", nth(u32::from(place.unsigned_abs()))),
                place => format!("the {} {name}", nth(u32::from(place.unsigned_abs()))),
            })
        })
        .collect();
    let plain = (!plain.is_empty()).then(|| ranges(plain, weekday));
    let of_month = (!of_month.is_empty()).then(|| format!("{} of the month", and(&of_month)));
    let parts: Vec<String> = plain.into_iter().chain(of_month).collect();
    (!parts.is_empty()).then(|| and(&parts))
}
