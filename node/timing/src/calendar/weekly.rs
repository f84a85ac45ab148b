//! Periods that recur: `SAT 22:00/SUN 06:00` each week, or `22:00/06:00` each day.

use super::{CalendarError, Moment};
use crate::{HORIZON_SECONDS, TimeOfDay, Weekday, civil::DAY_SECONDS, zone::TimeZone};

const WEEK: i64 = 7 * DAY_SECONDS;

/// The wall time at which week 0 begins: the Monday before the epoch.
const MONDAY: i64 = -3 * DAY_SECONDS;

/// A period of each week, in seconds on the wall.
#[derive(Clone, Copy, Debug)]
pub(super) struct Weekly {
    since_monday: i64,
    length: i64,
}

impl Weekly {
    /// Reports whether a period is written as one that recurs: an end of it has no date.
    pub(super) fn is_meant((start, end): (&str, &str)) -> bool {
        [start, end].iter().any(|text| text.contains(':') && !text.contains('-'))
    }

    /// Reads the period at `index`. A daily one gives seven.
    pub(super) fn parse(index: usize, (start, end): (&str, &str)) -> Result<Vec<Weekly>, CalendarError> {
        let (since_monday, end, every) = match (read(start), read(end)) {
            (Some((from, every)), Some((until, other))) if every == other && from != until => {
                (from, until, every)
            }
            _ => return Err(CalendarError::Recurring { index, text: format!("{start:.32}/{end:.32}") }),
        };
        let length = (end - since_monday).rem_euclid(every);
        Ok((0..WEEK / every).map(|day| Weekly { since_monday: since_monday + day * every, length }).collect())
    }

    /// Its spans until the horizon, in milliseconds.
    pub(super) fn spans(self, zone: &TimeZone) -> impl Iterator<Item = (i64, i64)> + '_ {
        (-1..=HORIZON_SECONDS / WEEK + 1).map(move |week| self.in_week(week, zone))
    }

    pub(super) fn covers(self, zone: &TimeZone, instant: i64) -> bool {
        let week = (instant / 1000 - MONDAY).div_euclid(WEEK);
        let mut near = (week - 2..=week + 1).map(|week| self.in_week(week, zone));
        near.any(|(start, end)| (start..end).contains(&instant))
    }

    fn in_week(self, week: i64, zone: &TimeZone) -> (i64, i64) {
        let start = MONDAY + week * WEEK + self.since_monday;
        let instant = |wall: i64| Moment::Civil(wall.saturating_mul(1000)).resolve(zone);
        (instant(start), instant(start + self.length))
    }
}

/// Reads one end: the seconds since the start of its week or day, and the length of that.
fn read(text: &str) -> Option<(i64, i64)> {
    let second = |time: &str| TimeOfDay::parse(time.trim()).map(|time| i64::from(time.second_of_day()));
    match text.trim().split_once(' ') {
        Some((day, time)) => Some((Weekday::parse(day)? as i64 * DAY_SECONDS + second(time)?, WEEK)),
        None => Some((second(text)?, DAY_SECONDS)),
    }
}
