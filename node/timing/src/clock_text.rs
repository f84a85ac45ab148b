//! Instants as text: RFC 3339, and civil times in a zone.
//!
//! A civil time inside a gap means the first instant after it, and a time that comes twice means the first
//! pass. Fixed schedules have this rule too (DST-1).

use jiff::{
    Timestamp,
    civil::{Time, date},
    fmt::temporal::Pieces,
};

use crate::{
    civil::{DAY_SECONDS, format_wall},
    zone::TimeZone,
};

/// The reason why a text is no time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimeError {
    /// A text in none of the forms.
    #[error(
        "`{text}` is not a time: write `2026-11-23T02:00:00Z`, or `2026-11-23T02:00` for the schedule's time zone"
    )]
    Malformed {
        /// The text, cut if it is long.
        text: String,
    },
    /// A text in the right form with a day, time of day or offset that does not exist.
    #[error("`{text}` does not exist: check the date, the time of day and the offset")]
    NoSuch {
        /// The text.
        text: String,
    },
    /// An instant or a fraction in place of a civil time.
    #[error("`{text}` is not a plain civil time: write `2026-12-24T18:00`, without an offset or a fraction")]
    NotCivil {
        /// The text, cut if it is long.
        text: String,
    },
    /// A time before the epoch. Schedules fire after it.
    #[error("`{text}` is before 1970: use a later time")]
    BeforeEpoch {
        /// The text.
        text: String,
    },
}

/// Reads an instant (`2026-11-23T02:00:00Z`, `…+01:00`) or a civil time in `zone` (`2026-11-23T02:00`,
/// `2026-11-23 02:00:30`).
///
/// A second may have nine decimals, of which three are kept. The answer is in milliseconds since the epoch,
/// and never negative.
pub fn parse_time(text: &str, zone: &TimeZone) -> Result<i64, TimeError> {
    let written = Written::read(text)?;
    let seconds = match written.offset {
        Some(offset) => written.wall - offset,
        None => zone.first_instant(written.wall),
    };
    if seconds < 0 {
        return Err(TimeError::BeforeEpoch { text: shown(text) });
    }
    Ok(seconds * 1000 + i64::from(written.millis))
}

/// Reports whether a text is a time without an offset, which only a zone makes an instant.
pub fn is_local_time(text: &str) -> bool {
    Written::read(text).is_ok_and(|written| written.offset.is_none())
}

/// Reads a civil time, to the second, as seconds since 1970-01-01T00:00:00 on the wall.
pub(crate) fn parse_civil(text: &str) -> Result<i64, TimeError> {
    match Written::read(text)? {
        Written { wall, millis: 0, offset: None } => Ok(wall),
        Written { .. } => Err(TimeError::NotCivil { text: shown(text) }),
    }
}

/// A valid date and time, with its UTC offset if the text has one.
pub(crate) struct Written {
    /// Seconds since 1970-01-01T00:00:00 on the wall.
    pub(crate) wall: i64,
    pub(crate) millis: u32,
    /// Wall time minus instant, in seconds. `None` for a civil time.
    pub(crate) offset: Option<i64>,
}

impl Written {
    pub(crate) fn read(text: &str) -> Result<Written, TimeError> {
        let malformed = || TimeError::Malformed { text: shown(text) };
        let no_such = || TimeError::NoSuch { text: shown(text) };
        let pieces =
            Pieces::parse(text).map_err(|error| if error.is_range() { no_such() } else { malformed() })?;
        let time = pieces.time().filter(|_| is_rfc_3339(text)).ok_or_else(malformed)?;
        let offset = pieces.to_numeric_offset().map(|offset| i64::from(offset.seconds()));
        // jiff reads second 60 as 59, and takes offsets of up to 26 hours.
        if text.get(16..19) == Some(":60") || offset.is_some_and(|offset| offset.abs() >= DAY_SECONDS) {
            return Err(no_such());
        }
        let day = pieces.date().duration_since(date(1970, 1, 1));
        let wall = day.as_secs() + time.duration_since(Time::midnight()).as_secs();
        Ok(Written { wall, millis: time.millisecond().unsigned_abs().into(), offset })
    }
}

/// Tells RFC 3339, with or without seconds and offset, from the other forms that jiff reads: `20261123T02`,
/// `02:00:00,5`, `+01` and `[Europe/Berlin]`. Calendars and one-offs store their times as written, so a form that is
/// accepted once must be read by all nodes, and by the dashboard.
fn is_rfc_3339(text: &str) -> bool {
    let [_, _, _, _, b'-', _, _, b'-', _, _, _, _, _, b':', ..] = text.as_bytes() else { return false };
    let offset = text[14..].split_once(['+', '-']);
    !text.contains([',', '['])
        && offset.is_none_or(|(_, hours_and_minutes)| matches!(hours_and_minutes.len(), 4 | 5))
}

fn shown(text: &str) -> String {
    text.chars().take(40).collect()
}

/// Writes an instant as RFC 3339 in UTC: `2026-11-23T02:00:00Z`, with milliseconds only if there are any.
///
/// RFC 3339 has the years 0 to 9999. An instant outside them becomes plain milliseconds:
/// `9223372036854775807ms`.
pub fn format_time(unix_millis: i64) -> String {
    format_with(unix_millis, 0, "Z")
}

/// Writes an instant as RFC 3339 with the zone's offset: `2026-11-23T03:00:00+01:00`.
pub fn format_local(unix_millis: i64, zone: &TimeZone) -> String {
    let offset = zone.offset_at(unix_millis.div_euclid(1000));
    let (sign, size) = if offset < 0 { ('-', -offset) } else { ('+', offset) };
    let (hours, minutes, seconds) = (size / 3600, size / 60 % 60, size % 60);
    // Monrovia's offset before 1972 is the only one with seconds. RFC 3339 cannot write them.
    let seconds = if seconds == 0 { String::new() } else { format!(":{seconds:02}") };
    format_with(unix_millis, offset, &format!("{sign}{hours:02}:{minutes:02}{seconds}"))
}

/// Writes an instant as people read it off a clock and a calendar: `Mon 2026-11-23 03:00:00 CET`.
pub fn format_clock(unix_millis: i64, zone: &TimeZone) -> String {
    match Timestamp::from_millisecond(unix_millis) {
        Ok(instant) => {
            instant.to_zoned_datetime(zone.rules()).strftime("%a %Y-%m-%d %H:%M:%S %Z").to_string()
        }
        Err(_) => format_local(unix_millis, zone),
    }
}

fn format_with(unix_millis: i64, offset: i64, suffix: &str) -> String {
    let wall = unix_millis.div_euclid(1000) + offset;
    if !YEARS_0_TO_9999.contains(&wall) {
        return format!("{unix_millis}ms");
    }
    let millis = match unix_millis.rem_euclid(1000) {
        0 => String::new(),
        millis => format!(".{millis:03}"),
    };
    format!("{}{millis}{suffix}", format_wall(wall))
}

/// The wall times that RFC 3339 can write.
const YEARS_0_TO_9999: std::ops::Range<i64> = -719_528 * DAY_SECONDS..2_932_897 * DAY_SECONDS;

#[cfg(test)]
mod tests {
    use super::*;

    fn berlin() -> TimeZone {
        TimeZone::parse("Europe/Berlin").unwrap()
    }

    /// Reads a text with Berlin as the zone and writes it in UTC.
    fn read(text: &str) -> String {
        parse_time(text, &berlin()).map_or_else(|error| error.to_string(), format_time)
    }

    #[test]
    fn instants_and_civil_times_are_read() {
        for (text, expected) in [
            ("2026-11-23T02:00:00Z", "2026-11-23T02:00:00Z"),
            ("2026-11-23t02:00:00z", "2026-11-23T02:00:00Z"),
            ("2026-11-23T02:00:00-0130", "2026-11-23T03:30:00Z"),
            ("2026-11-23T02:00Z", "2026-11-23T02:00:00Z"),
            ("2026-11-23T02:00:00+01:00", "2026-11-23T01:00:00Z"),
            ("2026-11-23 02:00:00-03:30", "2026-11-23T05:30:00Z"),
            ("2026-11-23T02:00:00.25Z", "2026-11-23T02:00:00.250Z"),
            ("2026-11-23T02:00:00.0009Z", "2026-11-23T02:00:00Z"),
            ("2026-11-23T02:00", "2026-11-23T01:00:00Z"),
            ("2026-07-23 02:00:05", "2026-07-23T00:00:05Z"),
            // The hour that Berlin does not have, and the one it has twice.
            ("2026-03-29T02:30", "2026-03-29T01:00:00Z"),
            ("2026-10-25T02:30", "2026-10-25T00:30:00Z"),
            ("1970-01-01T01:00", "1970-01-01T00:00:00Z"),
            ("9999-12-31T23:59:59Z", "9999-12-31T23:59:59Z"),
        ] {
            assert_eq!(read(text), expected, "{text}");
        }
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "",
            "now",
            "2026-11-23",
            "2026-11-23T2:00Z",
            "2026-11-23T02:00:00 Z",
            "2026-11-23T02:00+1",
            "x2026",
            "2026-11-23T02:00:00.Z",
            "2026-11-23T02:00:00.1234567890Z",
            "+2026-11-23T02:00Z",
            "20261123T020000Z",
            "2026-11-23T02",
            "2026-11-23T02:00:00,5Z",
            "2026-11-23T02:00+01",
            "2026-11-23T02:00+01:00:30",
            "2026-11-23T02:00[Asia/Tokyo]",
            "２０２６-11-23T02:00Z",
        ] {
            assert!(read(text).contains("is not a time"), "{text}: {}", read(text));
        }
        for text in
            ["2026-02-29T00:00Z", "2026-02-28T24:00Z", "2026-06-30T23:59:60Z", "2026-06-30T23:59+24:00"]
        {
            assert!(read(text).contains("does not exist"), "{text}: {}", read(text));
        }
        assert!(read("1970-01-01T00:59").ends_with("is before 1970: use a later time"));
    }

    #[test]
    fn instants_are_written() {
        assert_eq!(format_time(0), "1970-01-01T00:00:00Z");
        assert_eq!(format_time(-1), "1969-12-31T23:59:59.999Z");
        assert_eq!(format_time(1_795_399_200_001), "2026-11-23T02:00:00.001Z");
        assert_eq!(format_local(1_795_399_200_000, &berlin()), "2026-11-23T03:00:00+01:00");
        let st_johns = TimeZone::parse("America/St_Johns").unwrap();
        assert_eq!(format_local(1_795_399_200_000, &st_johns), "2026-11-22T22:30:00-03:30");
        let monrovia = TimeZone::parse("Africa/Monrovia").unwrap();
        assert_eq!(format_local(0, &monrovia), "1969-12-31T23:15:30-00:44:30");
    }

    #[test]
    fn the_ends_of_time_are_written_without_panic() {
        assert_eq!(format_time(i64::MAX), "9223372036854775807ms");
        assert_eq!(format_local(i64::MIN, &berlin()), "-9223372036854775808ms");
    }
}
