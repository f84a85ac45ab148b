//! Targets for texts of users: cron expressions and crontabs.

use belfry_timing::{HashSeed, NeverFiring, TimeZone, Timing};

/// Zones with unusual clocks: half an hour of summer time, a skipped day, no change at all.
const ZONES: [&str; 5] = ["UTC", "Europe/Berlin", "Australia/Lord_Howe", "Pacific/Apia", "America/New_York"];

/// Instants searched per expression.
const INSTANTS: usize = 20;

/// Reads a zone and an expression, in both dialects. The expression is refused, or its instants rise and lie
/// within the horizon.
pub fn cron(input: &[u8]) {
    let Some((zone, text)) = zoned(input) else { return };
    let seed = HashSeed::new("fuzz", "fuzz");
    let cron = Timing::parse_cron(&text, &zone, NeverFiring::Allow, &seed);
    for timing in [cron, Timing::parse_quartz(&text, &zone, NeverFiring::Allow)].iter().flatten() {
        walk(timing, &text, &zone);
    }
}

/// Reads the first byte as a zone, and the rest as text.
pub(crate) fn zoned(input: &[u8]) -> Option<(TimeZone, String)> {
    let (zone, text) = input.split_first()?;
    let zone = TimeZone::parse(ZONES[usize::from(*zone) % ZONES.len()]).expect("the bundled data has it");
    Some((zone, String::from_utf8_lossy(text).into_owned()))
}

pub(crate) fn walk(timing: &Timing, text: &str, zone: &TimeZone) {
    let mut after = 0;
    for _ in 0..INSTANTS {
        let Some(next) = timing.next(after) else { break };
        assert!(next > after, "{text:?} in {}: {next} does not follow {after}", zone.name());
        assert!(next < belfry_timing::HORIZON_UNIX_MILLIS, "{text:?}: {next} is behind the horizon");
        assert_eq!(timing.previous(next + 1), Some(next), "{text:?} in {}: backwards", zone.name());
        after = next;
    }
    // The descriptions must not panic either.
    _ = timing.describe();
    _ = timing.warnings();
}

/// Reads the crontab of a user.
pub fn crontab(input: &[u8]) {
    _ = belfry_timing::crontab::parse(&String::from_utf8_lossy(input));
}
