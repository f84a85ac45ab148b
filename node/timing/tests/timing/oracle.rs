//! The `cron` crate as an oracle: a walker of cron expressions that shares no code with ours.
//!
//! The two dialects agree wherever one of the day fields begins with `*`. The crate counts Sunday as 1, so
//! weekdays are written as names here.

use std::str::FromStr as _;

use belfry_timing::{HORIZON_UNIX_MILLIS, HashSeed, NeverFiring, TimeZone, Timing};
use chrono::{DateTime, Utc};
use proptest::prelude::*;

const WEEKDAYS: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];

/// Number of fires to compare.
const FIRES: usize = 5;

fn field(low: u32, high: u32) -> impl Strategy<Value = String> {
    prop_oneof![
        2 => Just("*".to_owned()),
        2 => (low..=high).prop_map(|value| value.to_string()),
        1 => (1..=high).prop_map(|step| format!("*/{step}")),
        1 => (low..=high, 1..=high).prop_map(|(from, step)| format!("{from}/{step}")),
        1 => (low..=high, low..=high).prop_map(|(one, other)| format!("{one},{other}")),
        1 => (low..=high, low..=high).prop_map(|(one, other)| format!("{}-{}", one.min(other), one.max(other))),
    ]
}

fn weekdays() -> impl Strategy<Value = String> {
    (0..7_usize, 0..7_usize, any::<bool>()).prop_map(|(one, other, is_range)| {
        let sign = if is_range { '-' } else { ',' };
        format!("{}{sign}{}", WEEKDAYS[one.min(other)], WEEKDAYS[one.max(other)])
    })
}

/// Day of the month, month, and day of the week. One of the day fields begins with `*`.
fn days() -> impl Strategy<Value = (String, String, String)> {
    let any = || Just("*".to_owned());
    let stepped = (1..=31).prop_map(|step| format!("*/{step}"));
    prop_oneof![
        2 => (field(1, 31), field(1, 12), any()),
        1 => (any(), field(1, 12), weekdays()),
        1 => (stepped, field(1, 12), weekdays()),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_cron_crate_finds_the_same_fires(
        (second, minute, hour) in (field(0, 59), field(0, 59), field(0, 23)),
        (day, month, weekday) in days(),
        after in 0..HORIZON_UNIX_MILLIS / 1000,
    ) {
        let text = format!("{second} {minute} {hour} {day} {month} {weekday}");
        let ours = Timing::parse_cron(&text, &TimeZone::utc(), NeverFiring::Allow, &HashSeed::new("", "")).unwrap();
        let ours: Vec<i64> = ours.between(after * 1000, i64::MAX).take(FIRES).collect();
        let theirs = cron::Schedule::from_str(&text).unwrap();
        let after_that = DateTime::<Utc>::from_timestamp(after, 0).unwrap();
        let theirs: Vec<i64> = theirs.after(&after_that).take(FIRES).map(|at| at.timestamp_millis()).collect();
        prop_assert_eq!(ours, theirs, "{} after {}", text, after_that);
    }

    #[test]
    fn a_quartz_rule_has_the_fires_of_the_cron_crate_in_utc(
        (second, minute, hour) in (field(0, 59), field(0, 59), field(0, 23)),
        (day, month, weekday, year) in (field(1, 31), field(1, 12), field(1, 7), field(1970, 2100)),
    ) {
        let text = format!("{second} {minute} {hour} {day} {month} {weekday} {year}");
        let ours = Timing::parse_quartz(&text, &TimeZone::utc(), NeverFiring::Allow).unwrap();
        let ours: Vec<i64> = ours.between(0, i64::MAX).take(FIRES).collect();
        let theirs = cron::Schedule::from_str(&text).unwrap();
        let theirs = theirs.after(&DateTime::<Utc>::UNIX_EPOCH).take(FIRES).map(|at| at.timestamp_millis());
        prop_assert_eq!(ours, theirs.collect::<Vec<_>>(), "{}", text);
    }
}
