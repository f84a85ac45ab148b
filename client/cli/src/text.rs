//! Small texts: instants, durations, parts of names, values of flags.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub(crate) use belfry_schedule::names::{last as short_name, namespace_of};
pub(crate) use belfry_schedule::text::{shortened, zone_or_utc};
pub(crate) use belfry_schedule::{duration as proto_duration, timestamp};

/// The wall clock of this machine in milliseconds since the epoch.
pub(crate) fn now_millis() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}

/// The instant of a timestamp in milliseconds since the epoch.
pub(crate) fn millis(time: &prost_types::Timestamp) -> i64 {
    time.seconds.saturating_mul(1000).saturating_add(i64::from(time.nanos / 1_000_000))
}

/// A duration of the contract in milliseconds.
pub(crate) fn duration_millis(duration: &prost_types::Duration) -> i64 {
    duration.seconds.saturating_mul(1000).saturating_add(i64::from(duration.nanos / 1_000_000))
}

/// `1h30m`; negative durations, which no node sends, become `0s`.
pub(crate) fn duration(duration: &prost_types::Duration) -> String {
    belfry_timing::format_duration(Duration::try_from(*duration).unwrap_or_default())
}

/// A duration for people: its two largest units, `2d3h`, or milliseconds below a second.
pub(crate) fn rough(millis: u64) -> String {
    let units = [(86_400_000, 3_600_000), (3_600_000, 60_000), (60_000, 1000), (1000, 1000)];
    let small = units.iter().find(|(large, _)| millis >= *large).map_or(1, |(_, small)| *small);
    belfry_timing::format_duration(Duration::from_millis(millis / small * small))
}

/// The distance of an instant from `now`: `in 3h5m`, `2d ago`, `now`.
pub(crate) fn relative(instant: i64, now: i64) -> String {
    let distance = instant.abs_diff(now);
    match instant.cmp(&now) {
        _ if distance < 1000 => "now".to_owned(),
        std::cmp::Ordering::Less => format!("{} ago", rough(distance)),
        std::cmp::Ordering::Equal | std::cmp::Ordering::Greater => format!("in {}", rough(distance)),
    }
}

/// A token in words: its id, and when it expires.
pub(crate) fn token(token: &belfry_sdk::pb::Token, now: i64) -> String {
    match token.expire_time.as_ref().map(millis) {
        None => format!("{} (never expires)", token.id),
        Some(at) if at <= now => format!("{} (expired {})", token.id, relative(at, now)),
        Some(at) => format!("{} (expires {})", token.id, relative(at, now)),
    }
}

/// An instant in the local time of a zone, with the zone's abbreviation: `Mon 2026-11-23 03:00:00 CET`.
/// `None` for a zone that does not exist.
pub(crate) fn in_zone(millis: i64, zone: &str) -> Option<String> {
    Some(belfry_timing::format_clock(millis, &belfry_timing::TimeZone::parse(zone).ok()?))
}

/// A line as it can be shown: without the sequences that would move the cursor, colour or clear the terminal.
pub(crate) fn printable(line: &str) -> String {
    anstream::adapter::strip_str(line)
        .to_string()
        .replace(|letter: char| letter.is_control() && letter != '\t', " ")
}

/// A `KEY=VALUE` argument. An empty text is no pair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pair(Option<(String, String)>);

impl Pair {
    /// Reads `KEY=VALUE`.
    pub(crate) fn parse_equals(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            Some((key, value)) if !key.trim().is_empty() => {
                Ok(Self(Some((key.to_owned(), value.to_owned()))))
            }
            None if text.is_empty() => Ok(Self(None)),
            Some(_) | None => Err("write KEY=VALUE".to_owned()),
        }
    }

    /// The pairs as a map; the last one of a key wins.
    pub(crate) fn map(pairs: &[Self]) -> BTreeMap<String, String> {
        pairs.iter().filter_map(|Self(pair)| pair.clone()).collect()
    }
}

/// Most bytes read of a file: the highest value that a node accepts for `limits.payload_bytes_max`.
const CONTENT_BYTES_MAX: u64 = 1024 * 1024;

/// Content given on the command line: a text, or `@FILE` for the content of a file.
pub(crate) fn content(argument: &str) -> Result<Vec<u8>, String> {
    let Some(path) = argument.strip_prefix('@') else { return Ok(argument.as_bytes().to_vec()) };
    let mut bytes = Vec::new();
    // Read one byte more than allowed to find files that are too large, even if they have no end.
    let read = File::open(path).and_then(|file| file.take(CONTENT_BYTES_MAX + 1).read_to_end(&mut bytes));
    match read {
        Err(error) => Err(format!("cannot read {path}: {error}")),
        Ok(size) if size as u64 > CONTENT_BYTES_MAX => Err(format!(
            "{path} has more than {CONTENT_BYTES_MAX} bytes, which no node accepts: pass a reference to larger data"
        )),
        Ok(_) => Ok(bytes),
    }
}

/// A version with its commit, if that is known: `0.2.0 (1a2b3c4d)`.
pub(crate) fn release(version: &str, commit: &str) -> String {
    if commit.is_empty() { version.to_owned() } else { format!("{version} ({commit})") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instants_survive_the_way_to_the_contract_and_back() {
        for instant in [0, 1, -1, 1_795_402_800_250, -1500] {
            assert_eq!(millis(&timestamp(instant)), instant);
        }
    }

    #[test]
    fn durations_read_like_the_flags_that_set_them() {
        assert_eq!(duration(&proto_duration(Duration::from_millis(90_500))), "1m30s500ms");
        assert_eq!(duration(&prost_types::Duration { seconds: -5, nanos: 0 }), "0s");
    }

    #[test]
    fn distances_are_rough() {
        assert_eq!(relative(10_500, 10_000), "now");
        assert_eq!(relative(0, 3_600_000 * 27 + 61_000), "1d3h ago");
        assert_eq!(relative(3_661_999, 0), "in 1h1m");
        assert_eq!(relative(61_999, 0), "in 1m1s");
        assert_eq!(rough(999), "999ms");
        assert_eq!(rough(1_999), "1s");
        assert_eq!(rough(0), "0s");
    }

    #[test]
    fn wall_clocks_name_their_zone() {
        assert_eq!(in_zone(1_795_399_200_000, "Europe/Berlin").unwrap(), "Mon 2026-11-23 03:00:00 CET");
        assert_eq!(in_zone(1_795_399_200_000, "UTC").unwrap(), "Mon 2026-11-23 02:00:00 UTC");
        assert_eq!(in_zone(0, "Europe/Berlim"), None);
    }

    #[test]
    fn pairs_split_at_the_first_sign_and_nothing_clears() {
        let pairs = [Pair::parse_equals("a=b=c").unwrap(), Pair::parse_equals("").unwrap()];
        assert_eq!(Pair::map(&pairs), BTreeMap::from([("a".to_owned(), "b=c".to_owned())]));
        assert!(Pair::parse_equals("a").is_err() && Pair::parse_equals("=b").is_err());
    }

    #[test]
    fn long_texts_are_cut() {
        assert_eq!(shortened("a\n  b", 10), "a b");
        assert_eq!(shortened("abcdef", 4), "abc…");
        assert_eq!(shortened("abcd", 4), "abcd");
    }

    #[test]
    fn what_steers_a_terminal_is_left_out() {
        assert_eq!(printable("\x1b[2J\x1b[H\x1b[1;32mall\x1b[0m good\x07\t\u{9b}2J é"), "all good\t 2J é");
        assert_eq!(printable("\x1b]0;title\x07text"), "text");
    }

    #[test]
    fn content_of_files_has_a_limit() {
        assert_eq!(content("text").unwrap(), b"text");
        assert!(content("@/dev/zero").unwrap_err().contains("more than 1048576 bytes"));
        assert!(content("@/dev/null/none").unwrap_err().starts_with("cannot read /dev/null/none: "));
    }
}
