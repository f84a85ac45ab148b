//! The entries of a calendar by name, as its `sources` have them: a day, `working DAY` or `START/END`.

use std::collections::BTreeSet;

use belfry_proto::v1 as pb;

/// Longest name of a feed.
pub const SOURCE_BYTES_MAX: usize = 64;

const WORKING: &str = "working ";

/// The name of a working day.
pub fn working_day(day: impl std::fmt::Display) -> String {
    format!("{WORKING}{day}")
}

/// The name of a period.
pub fn period(start: &str, end: &str) -> String {
    format!("{start}/{end}")
}

/// The text of an entry from its first date on.
pub fn dated(name: &str) -> &str {
    name.strip_prefix(WORKING).unwrap_or(name)
}

/// The names of all entries.
pub fn names(calendar: &pb::Calendar) -> BTreeSet<String> {
    let periods = calendar.periods.iter().map(|it| period(&it.start, &it.end));
    calendar
        .days
        .iter()
        .cloned()
        .chain(calendar.working_days.iter().map(working_day))
        .chain(periods)
        .collect()
}

/// Removes some entries.
pub fn remove(calendar: &mut pb::Calendar, names: &BTreeSet<String>) {
    calendar.days.retain(|day| !names.contains(day));
    calendar.working_days.retain(|day| !names.contains(&working_day(day)));
    calendar.periods.retain(|it| !names.contains(&period(&it.start, &it.end)));
    forget_removed(calendar);
}

/// Drops the sources of entries that the calendar lacks.
pub fn forget_removed(calendar: &mut pb::Calendar) {
    let present = names(calendar);
    calendar.sources.retain(|name, _| present.contains(name));
}
