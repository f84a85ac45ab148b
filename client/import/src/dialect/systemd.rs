//! Calendar events and time spans of systemd, as systemd.time(7) describes them.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{AmbiguousOffset, TimeZone};

pub(crate) type Values = BTreeSet<i16>;

const WEEKDAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// A value of `OnCalendar=`. All of its parts must match, and `None` matches every value.
#[derive(Clone, Debug, Default)]
pub(crate) struct OnCalendar {
    /// Monday is 0.
    pub(crate) weekdays: Option<Values>,
    pub(crate) years: Option<Values>,
    pub(crate) months: Option<Values>,
    /// The last day of the month is -1.
    pub(crate) days: Option<Values>,
    /// Hours, minutes and seconds.
    pub(crate) clock: [Values; 3],
    pub(crate) zone: Option<String>,
}

impl OnCalendar {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if let Some(at) = text.strip_prefix('@').and_then(|at| Timestamp::from_second(at.parse().ok()?).ok())
        {
            return Self::parse(&at.strftime("%F %T UTC").to_string());
        }
        let zone = text.rsplit_once(' ').and_then(|(rest, zone)| Some((rest, super::zone(zone)?)));
        let (text, zone) =
            zone.map_or((text, None), |(rest, zone)| (rest, zone.iana_name().map(str::to_owned)));
        let text = match text.to_ascii_lowercase().as_str() {
            "minutely" => "*:*",
            "hourly" => "*:0",
            "daily" => "0:0",
            "weekly" => "Mon",
            "monthly" => "*-1",
            "quarterly" => "1,4,7,10-1",
            "semiannually" | "semi-annually" | "biannually" | "bi-annually" => "1,7-1",
            "yearly" | "annually" | "anually" => "1-1",
            _other => text,
        };
        let mut words = text.split_whitespace().peekable();
        let mut event = Self { zone, clock: [0; 3].map(|zero| [zero].into()), ..Self::default() };
        if let Some(word) = words.next_if(|word| word.starts_with(char::is_alphabetic)) {
            event.weekdays =
                Some(weekdays(word).ok_or_else(|| format!("`{word}` is not a list of weekdays"))?);
        }
        if let Some(word) = words.next_if(|word| !word.contains(':')) {
            event.date(word).ok_or_else(|| format!("`{word}` is not a date"))?;
        }
        if let Some(word) = words.next() {
            event.time(word).ok_or_else(|| format!("`{word}` is not a time of day in whole seconds"))?;
        }
        words.next().map_or(Ok(event), |word| Err(format!("`{word}` is not a time zone")))
    }

    fn date(&mut self, word: &str) -> Option<()> {
        let (rest, day) = word.rsplit_once(['-', '~'])?;
        let (year, month) = rest.split_once('-').unwrap_or(("*", rest));
        let is_from_end = word.contains('~');
        self.years = values(year, (1970, 2199), false)?;
        self.months = values(month, (1, 12), false)?;
        self.days = values(day, (1, if is_from_end { 28 } else { 31 }), is_from_end)?;
        Some(())
    }

    fn time(&mut self, word: &str) -> Option<()> {
        let parts: Vec<&str> = word.split(':').collect();
        (2..=3).contains(&parts.len()).then_some(())?;
        for ((part, last), set) in parts.into_iter().zip([23, 59, 59]).zip(&mut self.clock) {
            *set = values(part, (0, last), false)?.unwrap_or_else(|| (0..=last).collect());
        }
        Some(())
    }

    /// The times of a day, in their order.
    pub(crate) fn times(&self) -> impl Iterator<Item = Time> {
        let [hours, minutes, seconds] = self.clock.each_ref().map(|set| set.iter().map(|value| *value as i8));
        let minutes = hours.flat_map(move |hour| minutes.clone().map(move |minute| (hour, minute)));
        minutes.flat_map(move |(hour, minute)| {
            seconds.clone().map(move |second| Time::constant(hour, minute, second, 0))
        })
    }

    /// The fires in `(after, until]`, in seconds. A time that the clocks jump over is lost, and one that they show
    /// twice fires the first time.
    pub(super) fn fires(&self, after: i64, until: i64, zone: &TimeZone) -> impl Iterator<Item = i64> {
        let day = |at| Timestamp::from_second(at).map_or(Date::MAX, |at| zone.to_datetime(at).date());
        let last = day(until);
        let days = std::iter::successors(Some(day(after)), |day| day.tomorrow().ok());
        let days = days.take_while(move |day| *day <= last).filter(|day| self.has(*day));
        let instant = |wall: DateTime| match zone.to_ambiguous_timestamp(wall) {
            instant if matches!(instant.offset(), AmbiguousOffset::Gap { .. }) => None,
            instant => instant.earlier().ok().map(Timestamp::as_second),
        };
        let walls = days.flat_map(|day| self.times().map(move |time| day.to_datetime(time)));
        walls.filter_map(instant).filter(move |fire| after < *fire && *fire <= until)
    }

    fn has(&self, day: Date) -> bool {
        let has = |set: &Option<Values>, value: i16| set.as_ref().is_none_or(|set| set.contains(&value));
        has(&self.years, day.year())
            && has(&self.months, day.month().into())
            && has(&self.weekdays, day.weekday().to_monday_zero_offset().into())
            && [day.day(), day.day() - day.days_in_month() - 1]
                .iter()
                .any(|day| has(&self.days, (*day).into()))
    }
}

fn weekdays(list: &str) -> Option<Values> {
    let day = |name: &str| {
        let is_it = |day: &&str| [*day, &day[..3]].iter().any(|day| day.eq_ignore_ascii_case(name));
        i16::try_from(WEEKDAYS.iter().position(is_it)?).ok()
    };
    let mut days = Values::new();
    for item in list.split_terminator(',') {
        let (first, last) = item.split_once("..").or(item.split_once('-')).unwrap_or((item, item));
        days.extend(Some(day(first)?..=day(last)?).filter(|range| !range.is_empty())?);
    }
    Some(days)
}

/// Reads `*`, or a list of `A`, `A..B`, `A/STEP` and `A..B/STEP`. The outer `None` is a refusal.
fn values(list: &str, (min, max): (i16, i16), is_from_end: bool) -> Option<Option<Values>> {
    if list == "*" {
        return Some(None);
    }
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let number = |text: &str| if is_digits(text) { text.parse::<i16>().ok() } else { None };
    // A year may have two digits.
    let value =
        |text| number(text).map(|it| if min == 1970 && it < 100 { 1970 + (it + 30) % 100 } else { it });
    let mut values = Values::new();
    for item in list.split(',') {
        let (range, step) = item.split_once('/').map_or((item, None), |(range, step)| (range, Some(step)));
        let by = step.map_or(Some(1), number).filter(|by| *by > 0)?;
        let found: Vec<i16> = match (range.split_once(".."), value(range), usize::from(by.unsigned_abs())) {
            (Some((first, last)), _, by) => (value(first)?..=value(last)?).step_by(by).collect(),
            (None, first, _) if step.is_none() => vec![first?],
            // After `~` a step walks towards the end of the month.
            (None, first, by) if is_from_end => (min..=first?).rev().step_by(by).collect(),
            (None, first, by) => (first?..=max).step_by(by).collect(),
        };
        // A step without an end must be taken at least once.
        let least = if step.is_some() && !range.contains("..") { 2 } else { 1 };
        (found.len() >= least && found.iter().all(|value| (min..=max).contains(value))).then_some(())?;
        values.extend(found.into_iter().map(|value| if is_from_end { -value } else { value }));
    }
    Some(Some(values))
}

/// Reads a time span, such as `90`, `1h 30min` or `1.5d`.
pub(crate) fn span(text: &str) -> Option<Duration> {
    let (mut rest, mut seconds) = (text, 0.0);
    while !rest.is_empty() {
        let (number, after) =
            rest.split_at(rest.find(|sign| !matches!(sign, '0'..='9' | '.')).unwrap_or(rest.len()));
        rest = after.trim_start().trim_start_matches(char::is_alphabetic).trim_start();
        let unit = match after[..after.len() - rest.len()].trim() {
            "us" | "usec" | "µs" | "μs" => 1e-6,
            "ms" | "msec" => 1e-3,
            "" | "s" | "sec" | "second" | "seconds" => 1.0,
            "m" | "min" | "minute" | "minutes" => 60.0,
            "h" | "hr" | "hour" | "hours" => 3600.0,
            "d" | "day" | "days" => 86_400.0,
            "w" | "week" | "weeks" => 604_800.0,
            "M" | "month" | "months" => 2_629_800.0,
            "y" | "year" | "years" => 31_557_600.0,
            _unknown => return None,
        };
        seconds += number.parse::<f64>().ok()? * unit;
    }
    Some(Duration::from_millis((seconds * 1000.0).round() as u64))
}
