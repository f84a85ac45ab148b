//! Times and calendars, in the contract's words.

use std::time::Duration;

use belfry_core::object::Calendar;
use belfry_core::{ScheduleKey, UnixMillis};
use belfry_proto::v1 as pb;

/// A timestamp of the contract.
pub fn timestamp(at: UnixMillis) -> prost_types::Timestamp {
    belfry_schedule::timestamp(at.0)
}

/// The instant of a timestamp, cut to milliseconds; `None` if it is no time.
pub fn instant(at: &prost_types::Timestamp) -> Option<UnixMillis> {
    belfry_schedule::instant(at).map(UnixMillis)
}

/// A duration of the contract.
pub fn duration(duration: Duration) -> prost_types::Duration {
    belfry_schedule::duration(duration)
}

/// Writes a calendar, as far as a user declares it.
pub fn calendar(calendar: &Calendar) -> pb::Calendar {
    let period =
        |(start, end): &(String, String)| pb::calendar::Period { start: start.clone(), end: end.clone() };
    pb::Calendar {
        name: belfry_schedule::names::calendar_name(&calendar.key.namespace, &calendar.key.name),
        description: calendar.description.clone(),
        time_zone: calendar.time_zone.clone().unwrap_or_default(),
        days: calendar.days.clone(),
        complete_until: calendar.complete_until.clone(),
        working_days: calendar.working_days.clone(),
        sources: (*calendar.sources).clone(),
        periods: calendar.periods.iter().map(period).collect(),
        ..Default::default()
    }
}

/// Reads a calendar whose name was read already.
pub fn read_calendar(key: ScheduleKey, mut calendar: pb::Calendar) -> Calendar {
    belfry_schedule::calendar_entries::forget_removed(&mut calendar);
    Calendar {
        key,
        time_zone: (!calendar.time_zone.is_empty()).then_some(calendar.time_zone),
        days: calendar.days,
        complete_until: calendar.complete_until,
        working_days: calendar.working_days,
        sources: calendar.sources.into(),
        periods: calendar.periods.into_iter().map(|period| (period.start, period.end)).collect(),
        description: calendar.description,
    }
}
