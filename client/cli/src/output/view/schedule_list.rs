//! The rows of `belfry schedule list`, which have the health of each schedule.

use belfry_sdk::pb;
use serde::Serialize;

use super::{Instant, ScheduleView};
use crate::output::{Cell, Row};
use crate::times::Clock;
use crate::{names, text};

/// Letters of a timing that a row shows.
const TIMING_MAX: usize = 40;

/// A row at a terminal.
#[derive(Serialize)]
pub(crate) struct BriefSchedule(ScheduleView);

/// A row in a pipe or with `-o wide`. The health comes last, because scripts count columns.
#[derive(Serialize)]
pub(crate) struct WholeSchedule(ScheduleView);

impl From<pb::Schedule> for BriefSchedule {
    fn from(schedule: pb::Schedule) -> Self {
        Self(schedule.into())
    }
}

impl From<pb::Schedule> for WholeSchedule {
    fn from(schedule: pb::Schedule) -> Self {
        Self(schedule.into())
    }
}

impl Row for BriefSchedule {
    const OPTIONAL: &'static [&'static str] = &["LAST SUCCESS"];

    fn headers(_is_wide: bool) -> Vec<&'static str> {
        vec!["NAME", "HEALTH", "WHEN", "NEXT", "LAST SUCCESS"]
    }

    fn cells(&self, _is_wide: bool, now: i64) -> Vec<Cell> {
        let (Self(schedule), clock) = (self, Clock { now, ..Clock::utc() });
        let mut when = text::shortened(&belfry_schedule::words::when(schedule), TIMING_MAX);
        let zone = belfry_schedule::after::zone(schedule);
        if zone != "UTC" && belfry_schedule::after::timing_upstream(schedule).is_none() {
            when += &format!(" ({})", zone.rsplit('/').next().unwrap_or(zone));
        }
        let next = schedule.next_times().next().filter(|_| !schedule.is_paused());
        let last = Instant::of(schedule.status().last_success_time.as_ref());
        vec![
            names::shown(&schedule.name).into(),
            schedule.health_cell(),
            when.into(),
            next.map_or_else(|| "-".to_owned(), |at| clock.away(at.0)).into(),
            last.map_or_else(|| "never".to_owned(), |at| clock.away(at.0)).into(),
        ]
    }

    fn name(&self) -> &str {
        &self.0.name
    }
}

impl Row for WholeSchedule {
    const OPTIONAL: &'static [&'static str] = ScheduleView::OPTIONAL;

    fn headers(is_wide: bool) -> Vec<&'static str> {
        [ScheduleView::headers(is_wide), vec!["HEALTH"]].concat()
    }

    fn cells(&self, is_wide: bool, now: i64) -> Vec<Cell> {
        [self.0.cells(is_wide, now), vec![self.0.health_cell()]].concat()
    }

    fn name(&self) -> &str {
        &self.0.name
    }
}
