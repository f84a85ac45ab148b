//! Times as people say them, and as they like to read them.
//!
//! - SPOKEN-1: a command says how it has read a short form, such as `yesterday`. The reading depends on the zone and on the clock.

use belfry_timing::{
    TimeError, TimeZone, format_clock, format_local, format_time, is_local_time, parse_date, parse_time,
};

use crate::exit::Failure;
use crate::output::prose;
use crate::text;

const DAY_MS: i64 = 86_400_000;
const DATE_BYTES: usize = "2026-12-30".len();

/// The present, in a time zone.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    pub(crate) zone: TimeZone,
    pub(crate) now: i64,
}

/// The day of a time that names none, such as `09:00`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Toward {
    /// The last such time up to now.
    Past,
    /// The first such time after now.
    Future,
    /// The first such time after the start of a range.
    After(i64),
}

/// A short form of a time.
#[derive(Debug)]
enum Short {
    /// `yesterday` or `2026-12-30`, in days since the epoch.
    Day(i64),
    /// `yesterday 09:00`
    DayAndTime(i64, String),
    /// `09:00`
    TimeOfDay(String),
    /// `now`, `2h ago` or `in 2h`
    Instant(i64),
}

impl Clock {
    /// The clock of this machine, in a zone.
    pub(crate) fn of(zone: &str) -> Result<Self, Failure> {
        let zone =
            TimeZone::parse(text::zone_or_utc(zone)).map_err(|error| Failure::usage(error.to_string()))?;
        Ok(Self { zone, now: text::now_millis() })
    }

    /// The clock in the zone of a schedule, or in UTC if this program does not know that zone.
    pub(crate) fn of_schedule(schedule: &belfry_sdk::pb::Schedule) -> Self {
        Self::of(belfry_schedule::after::zone(schedule)).unwrap_or_else(|_| Self::utc())
    }

    pub(crate) fn utc() -> Self {
        Self { zone: TimeZone::utc(), now: text::now_millis() }
    }

    /// Reads a time in any form (SPOKEN-1). A day stands for its start.
    pub(crate) fn read(&self, typed: &str, toward: Toward) -> Result<i64, Failure> {
        let at = self.instant(typed, toward).map_err(|error| match error {
            TimeError::Malformed { .. } => {
                let others = if let Toward::Future = toward { "`tomorrow 02:00` or `in 2h`" } else { "`yesterday` or `2h ago`" };
                Failure::usage(format!("`{typed:.80}` is not a time: write `2026-11-23T02:00:00Z`, `2026-11-23 02:00`, `02:00`, {others}"))
            }
            other => Failure::usage(other.to_string()),
        })?;
        if self.is_short(typed) {
            prose(&format!("`{typed}` is read as {}", format_clock(at, &self.zone)));
        }
        Ok(at)
    }

    /// Reads the start and the end of a range. Either may be left out.
    pub(crate) fn read_range(&self, ends: [Option<&str>; 2]) -> Result<[Option<i64>; 2], Failure> {
        let from = ends[0].map(|typed| self.read(typed, Toward::Past)).transpose()?;
        let toward = from.map_or(Toward::Past, Toward::After);
        let to = ends[1].map(|typed| self.read(typed, toward)).transpose()?;
        if ends[1].is_some_and(|typed| self.is_short(typed)) && from >= to {
            return Err(Failure::usage(
                "the range is empty, because it ends before --to: for one day, write --from yesterday --to today",
            ));
        }
        Ok([from, to])
    }

    /// Reports whether a typed time is another instant in each zone.
    pub(crate) fn needs_zone(typed: &str) -> bool {
        Self::utc()
            .short(typed)
            .map_or_else(|| is_local_time(typed), |short| !matches!(short, Short::Instant(_)))
    }

    pub(crate) fn is_short(&self, typed: &str) -> bool {
        self.short(typed).is_some()
    }

    /// The start and the end of a day such as `yesterday`. `None` for any other form.
    pub(crate) fn day(&self, typed: &str) -> Option<[i64; 2]> {
        let Short::Day(day) = self.short(typed)? else { return None };
        Some([self.on(day, "00:00").ok()?, self.on(day + 1, "00:00").ok()?])
    }

    fn instant(&self, typed: &str, toward: Toward) -> Result<i64, TimeError> {
        match self.short(typed) {
            None => parse_time(typed, &self.zone),
            Some(Short::Instant(at)) => Ok(at),
            Some(Short::Day(day)) => self.on(day, "00:00"),
            Some(Short::DayAndTime(day, time)) => self.on(day, &time),
            Some(Short::TimeOfDay(time)) => {
                let base = if let Toward::After(start) = toward { start } else { self.now };
                let day = self.day_of(base);
                let is_later = self.on(day, &time)? > base;
                match toward {
                    Toward::Past => self.on(day - i64::from(is_later), &time),
                    Toward::Future | Toward::After(_) => self.on(day + i64::from(!is_later), &time),
                }
            }
        }
    }

    fn short(&self, typed: &str) -> Option<Short> {
        let typed = typed.trim().to_ascii_lowercase();
        let today = self.day_of(self.now);
        let named = |word: &str| {
            let place = ["yesterday", "today", "tomorrow"].iter().zip(-1..).find(|(name, _)| **name == word);
            place.map(|(_, days)| today + days)
        };
        let millis =
            |length: &str| i64::try_from(belfry_timing::parse_duration(length).ok()?.as_millis()).ok();
        match typed.split_once(' ') {
            None if typed == "now" => Some(Short::Instant(self.now)),
            None => {
                let day = named(&typed).or_else(|| parse_date(&typed));
                day.map(Short::Day).or_else(|| time_of_day(&typed).map(Short::TimeOfDay))
            }
            Some((length, "ago")) => Some(Short::Instant((self.now - millis(length)?).max(0))),
            Some(("in", length)) => Some(Short::Instant(self.now.saturating_add(millis(length)?))),
            Some((day, time)) => Some(Short::DayAndTime(named(day)?, time_of_day(time)?)),
        }
    }

    fn on(&self, day: i64, time: &str) -> Result<i64, TimeError> {
        parse_time(&format!("{:.DATE_BYTES$}T{time}", format_time(day * DAY_MS)), &self.zone)
    }

    fn day_of(&self, at: i64) -> i64 {
        parse_date(&format!("{:.DATE_BYTES$}", format_local(at, &self.zone))).unwrap_or_default()
    }

    /// An instant as briefly as a person would say it: `09:00 CET`, `yesterday 16:54:30 CET`.
    pub(crate) fn show(&self, at: i64) -> String {
        let whole = format_clock(at, &self.zone);
        let [_, date, time, zone] = whole.split(' ').collect::<Vec<_>>()[..] else { return whole };
        let time = time.strip_suffix(":00").unwrap_or(time);
        match self.day_of(at) - self.day_of(self.now) {
            -1 => format!("yesterday {time} {zone}"),
            0 => format!("{time} {zone}"),
            1 => format!("tomorrow {time} {zone}"),
            _ => format!("{date} {time} {zone}"),
        }
    }

    /// The distance of an instant in one unit: `in 3h`, `54m ago`.
    pub(crate) fn away(&self, at: i64) -> String {
        match at - self.now {
            -999..=999 => "now".to_owned(),
            ..=-1000 => format!("{} ago", coarse(at - self.now)),
            _ => format!("in {}", coarse(at - self.now)),
        }
    }

    /// A sentence of the node with its times shown briefly. A quoted message stays as it is (VERBATIM-1).
    pub(crate) fn retimed(&self, sentence: &str) -> String {
        let (own, quote) = sentence.split_at(sentence.find(": ").unwrap_or(sentence.len()));
        let mut text = own.to_owned();
        for word in own.split(' ').map(|word| word.trim_matches(['(', ')', '.', ',', ';'])) {
            if let (true, Ok(at)) = (word.ends_with('Z'), parse_time(word, &self.zone)) {
                let with_local = format!("{word} ({})", format_clock(at, &self.zone));
                text = text.replace(&with_local, word).replacen(word, &self.show(at), 1);
            }
        }
        text + quote
    }
}

/// `09:00` or `09:00:30`, also without the first zero.
fn time_of_day(typed: &str) -> Option<String> {
    let (hour, rest) = typed.split_once(':')?;
    let is_number =
        |part: &str| matches!(part.len(), 1 | 2) && part.bytes().all(|byte| byte.is_ascii_digit());
    (is_number(hour) && rest.split(':').all(is_number)).then(|| format!("{hour:0>2}:{rest}"))
}

/// A length of time in one unit, which it has at least twice: `95s`, `54m`, `3d`.
pub(crate) fn coarse(millis: i64) -> String {
    let length = millis.saturating_abs();
    let units = [("d", DAY_MS, 2), ("h", 3_600_000, 2), ("m", 60_000, 2), ("s", 1000, 1)];
    let (unit, size, _) =
        units.into_iter().find(|(_, size, least)| length >= size * least).unwrap_or(("ms", 1, 0));
    format!("{}{unit}", length.saturating_add(size / 2) / size)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Half past midnight in Berlin, on the day after the clocks went forward. In UTC it is still that day.
    fn berlin() -> Clock {
        let zone = TimeZone::parse("Europe/Berlin").unwrap();
        Clock { now: parse_time("2027-03-29T00:30", &zone).unwrap(), zone }
    }

    #[test]
    fn short_forms_are_read_by_the_clocks_of_the_zone() {
        for (typed, toward, expected) in [
            ("yesterday", Toward::Past, "2027-03-27T23:00:00Z"),
            ("Today", Toward::Past, "2027-03-28T22:00:00Z"),
            ("tomorrow 9:00", Toward::Past, "2027-03-30T07:00:00Z"),
            ("2026-12-30", Toward::Past, "2026-12-29T23:00:00Z"),
            ("09:00", Toward::Past, "2027-03-28T07:00:00Z"),
            ("00:10", Toward::Past, "2027-03-28T22:10:00Z"),
            ("00:10", Toward::Future, "2027-03-29T22:10:00Z"),
            ("2h ago", Toward::Past, "2027-03-28T20:30:00Z"),
            ("in 2h", Toward::Future, "2027-03-29T00:30:00Z"),
            ("2026-11-23 03:00", Toward::Future, "2026-11-23T02:00:00Z"),
        ] {
            assert_eq!(format_time(berlin().read(typed, toward).unwrap()), expected, "{typed}");
        }
        for wrong in ["", "soon", "25:00", "2027-02-30", "yesterday noon", "ü ago", "9999999999d"] {
            assert!(berlin().read(wrong, Toward::Past).is_err(), "{wrong}");
        }
        let [start, end] = berlin().day("yesterday").unwrap();
        assert_eq!(end - start, 23 * 3_600_000);
    }

    #[test]
    fn a_range_ends_after_its_start() {
        let range = berlin().read_range([Some("22:00"), Some("06:00")]).unwrap();
        assert_eq!(
            range.map(|at| format_time(at.unwrap())),
            ["2027-03-28T20:00:00Z", "2027-03-29T04:00:00Z"]
        );
        let empty = berlin().read_range([Some("yesterday"), Some("yesterday")]).unwrap_err();
        assert!(empty.to_string().contains("--from yesterday --to today"), "{empty}");
    }

    #[test]
    fn times_are_shown_briefly_except_in_a_quote() {
        let sentence = "From 2027-03-28T07:00:30.250Z (Sun 2027-03-28 09:00:30 CEST) to 2027-03-28T22:00:00Z, or \
                        2027-01-01T00:00:00Z: no file for 2027-03-28T22:00:00Z";
        assert_eq!(
            berlin().retimed(sentence),
            "From yesterday 09:00:30 CEST to 00:00 CEST, or 2027-01-01 01:00 CET: no file for 2027-03-28T22:00:00Z"
        );
        assert_eq!([21, 95_000, 3_232_089, -DAY_MS].map(coarse), ["21ms", "95s", "54m", "24h"]);
    }
}
