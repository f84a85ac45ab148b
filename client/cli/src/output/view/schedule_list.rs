//! The rows of `belfry schedule list`, which have the health of each schedule.

use belfry_sdk::pb;
use serde::Serialize;

use super::{Instant, ScheduleView, target};
use crate::output::{Cell, Row};
use crate::times::Clock;
use crate::{names, text};

/// Letters of a timing that a narrow terminal shows.
const TIMING_MAX: usize = 40;

/// A schedule that was read with the node's words.
#[derive(Serialize)]
pub(crate) struct ListedSchedule(ScheduleView);

impl From<pb::Schedule> for ListedSchedule {
    fn from(schedule: pb::Schedule) -> Self {
        Self(schedule.into())
    }
}

impl Row for ListedSchedule {
    const OPTIONAL: &'static [&'static str] = &["LAST SUCCESS"];

    fn headers(is_wide: bool) -> Vec<&'static str> {
        let mut headers = vec!["NAME", "HEALTH", "WHEN", "NEXT", "LAST SUCCESS"];
        if is_wide {
            headers.extend(["LAST FAILURE", "STATE", "NEXT AT", "ITEMS", "POOL", "RUNS", "LABELS"]);
        }
        headers
    }

    fn cells(&self, is_wide: bool, now: i64) -> Vec<Cell> {
        let (Self(schedule), clock) = (self, Clock { now, ..Clock::utc() });
        let (when, zone) = (belfry_schedule::words::when(schedule), belfry_schedule::after::zone(schedule));
        let city = match zone != "UTC" && belfry_schedule::after::timing_upstream(schedule).is_none() {
            true => format!(" ({})", zone.rsplit('/').next().unwrap_or(zone)),
            false => String::new(),
        };
        let next = schedule.next_times().next().filter(|_| !schedule.is_paused());
        let or_dash = |text: Option<String>| Cell::from(text.unwrap_or_else(|| "-".to_owned()));
        let ago = |time: &Option<_>| {
            Cell::from(Instant::of(time.as_ref()).map_or_else(|| "never".to_owned(), |at| clock.away(at.0)))
        };
        let status = schedule.status();
        let mut cells = vec![
            names::shown(&schedule.name).into(),
            schedule.health_cell(),
            Cell::from(format!("{when}{city}")).or_brief(text::shortened(&when, TIMING_MAX) + &city),
            or_dash(next.map(|at| clock.away(at.0))),
            ago(&status.last_success_time),
        ];
        if is_wide {
            cells.extend([
                ago(&status.last_failure_time),
                schedule.state_cell(),
                or_dash(next.map(|at| at.to_string())),
                or_dash(
                    status.items.as_ref().map(|items| format!("{}/{} done", items.done_count, items.count)),
                ),
                schedule.pool.as_str().into(),
                text::shortened(&target::short(schedule.target.as_ref()), 60).into(),
                schedule.labels_in_a_line().into(),
            ]);
        }
        cells
    }

    fn name(&self) -> &str {
        &self.0.name
    }
}
