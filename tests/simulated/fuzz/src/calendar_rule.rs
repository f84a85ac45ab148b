//! The target for calendar rules, with a model that judges one day at a time.

use belfry_timing::{CalendarRule, NeverFiring, TimeZone, Timing, WeekdayRule, parse_date};
use jiff::ToSpan as _;
use jiff::civil::{Date, date};

use crate::cron::{walk, zoned};

const DAY_MILLIS: i64 = 86_400_000;
/// The first day that is compared, and its number since the epoch.
const FIRST: (Date, i64) = (date(2027, 1, 1), 20_819);
/// Days that are compared. They include 29 February 2028.
const DAYS: usize = 430;

/// Reads a zone and a rule. The rule is refused, or its text form reads back as itself, its instants rise, and in UTC it
/// fires on the days of the model, from its first time to its last (RULE-1, RULE-2, RULE-4).
pub fn calendar_rule(input: &[u8]) {
    let Some((zone, text)) = zoned(input) else { return };
    let Ok(rule) = CalendarRule::parse(&text) else { return };
    assert_eq!(CalendarRule::parse(&rule.to_string()).ok().as_ref(), Some(&rule), "{text:?}");
    let Ok(timing) = Timing::calendar(&rule, &zone, NeverFiring::Allow) else { return };
    walk(&timing, &text, &zone);

    let timing =
        Timing::calendar(&rule, &TimeZone::utc(), NeverFiring::Allow).expect("no check needs the zone");
    let mut next = timing.next(FIRST.1 * DAY_MILLIS - 1);
    for (day, number) in FIRST.0.series(1.day()).zip(FIRST.1..).take(DAYS) {
        let end = (number + 1) * DAY_MILLIS;
        let fires = next.is_some_and(|next| next < end);
        assert_eq!(fires, has_day(&rule, day, number), "{text:?} on {day}");
        if fires {
            let times =
                rule.times.iter().map(|time| number * DAY_MILLIS + i64::from(time.second_of_day()) * 1000);
            assert_eq!((next, timing.previous(end)), (times.clone().min(), times.max()), "{text:?} on {day}");
            next = timing.next(end - 1);
        }
    }
}

fn has_day(rule: &CalendarRule, day: Date, number: i64) -> bool {
    let (today, last, weekday) = (day.day(), day.days_in_month(), day.weekday().to_monday_zero_offset());
    let is_weekday = |it: WeekdayRule| {
        it.weekday as i8 == weekday
            && it.nth.is_none_or(|nth| [(today + 6) / 7, (today - last) / 7 - 1].contains(&nth))
    };
    let is_working = |other: &i8| (weekday + other - today).rem_euclid(7) < 5;
    let is_workday = |nth: i8| {
        let counted = if nth > 0 { 1..=today } else { today..=last };
        is_working(&today) && counted.filter(is_working).count() == usize::from(nth.unsigned_abs())
    };
    let weeks = rule.weeks.zip(rule.from.as_deref().and_then(parse_date));
    allows(&rule.years, |year| year == day.year())
        && allows(&rule.months, |month| month == day.month().unsigned_abs())
        && allows(&rule.month_days, |nth| [today, today - last - 1].contains(&nth))
        && allows(&rule.weekdays, is_weekday)
        && allows(&rule.workdays, is_workday)
        && weeks.is_none_or(|(every, from)| number >= from && (number - from) % (7 * i64::from(every)) < 7)
}

fn allows<T: Copy>(list: &[T], fits: impl Fn(T) -> bool) -> bool {
    list.is_empty() || list.iter().copied().any(fits)
}
