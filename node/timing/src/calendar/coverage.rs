//! The coverage of a calendar in one zone. It consists of half-open spans, so that a search jumps over long
//! periods.

use std::sync::{Arc, OnceLock};

use crate::{
    HORIZON_UNIX_MILLIS,
    civil::{DAY_SECONDS, Month},
    wall::month_index,
    zone::TimeZone,
};

/// The instants inside a calendar, in milliseconds. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Coverage(Arc<Table>);

/// Spans in order, not empty, with room between them, and the whole days in them once they are asked for.
#[derive(Debug)]
pub(super) struct Table(Vec<(i64, i64)>, OnceLock<Arc<[u32]>>);

impl Table {
    pub(super) fn new(mut spans: Vec<(i64, i64)>) -> Table {
        spans.retain(|(start, end)| start < end);
        spans.sort_unstable();
        let mut joined: Vec<(i64, i64)> = Vec::with_capacity(spans.len());
        for (start, end) in spans {
            match joined.last_mut() {
                Some(last) if start <= last.1 => last.1 = last.1.max(end),
                Some(_) | None => joined.push((start, end)),
            }
        }
        joined.shrink_to_fit();
        Table(joined, OnceLock::new())
    }
}

impl Coverage {
    pub(super) fn new(table: Arc<Table>) -> Coverage {
        Coverage(table)
    }

    /// The memory that it takes. All timings of a zone share it.
    pub fn bytes(&self) -> usize {
        size_of_val(self.0.0.as_slice())
    }

    /// Reports whether an instant is inside.
    pub fn contains(&self, instant: i64) -> bool {
        self.around(instant).is_some()
    }

    /// The first instant from `instant` on that is inside.
    pub fn next_inside(&self, instant: i64) -> Option<i64> {
        let next = self.0.0.partition_point(|(_, end)| *end <= instant);
        self.0.0.get(next).map(|(start, _)| instant.max(*start))
    }

    /// The first instant from `instant` on that is outside.
    pub fn next_outside(&self, instant: i64) -> i64 {
        self.around(instant).map_or(instant, |(_, end)| end)
    }

    /// The last instant up to `instant` that is inside.
    pub fn previous_inside(&self, instant: i64) -> Option<i64> {
        let later = self.0.0.partition_point(|(start, _)| *start <= instant);
        let (_, end) = self.0.0[..later].last()?;
        Some(instant.min(end - 1))
    }

    /// The last instant up to `instant` that is outside.
    pub fn previous_outside(&self, instant: i64) -> i64 {
        self.around(instant).map_or(instant, |(start, _)| start - 1)
    }

    /// The days that it covers from midnight to midnight, as bits of each month. `zone` is the zone of its days.
    pub(crate) fn whole_days(&self, zone: &TimeZone) -> Arc<[u32]> {
        let months = || {
            let mut months = Vec::new();
            let wall = |instant: i64| {
                zone.last_wall_passed((instant.clamp(0, HORIZON_UNIX_MILLIS) - 1).div_euclid(1000))
            };
            for (start, end) in &self.0.0 {
                let days = wall(*start).div_euclid(DAY_SECONDS) + 1..(wall(*end) + 1).div_euclid(DAY_SECONDS);
                for (month, day) in days.map(Month::containing) {
                    let Some(index) = month_index(month) else { continue };
                    months.resize(months.len().max(index + 1), 0);
                    months[index] |= 1 << day;
                }
            }
            months.into()
        };
        self.0.1.get_or_init(months).clone()
    }

    /// The span that contains an instant.
    fn around(&self, instant: i64) -> Option<(i64, i64)> {
        let later = self.0.0.partition_point(|(start, _)| *start <= instant);
        self.0.0[..later].last().copied().filter(|(_, end)| instant < *end)
    }
}
