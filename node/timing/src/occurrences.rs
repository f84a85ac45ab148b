//! The occurrences of a schedule that are done with, so that a changed calendar neither repeats nor loses one.
//!
//! An occurrence has an identity that no calendar changes: its unmoved day, or the month and the number of its working
//! day, and its time of day. A move keeps the order of days and the time of day (WORK-2). So when an occurrence has
//! passed, all others of its series have passed whose day and time of day are both not later. A few points cover them all.
//! That holds only for the rules of that time, so a day that still lies ahead has a point of its own.
//!
//! - ONCE-1: an instant does not fire if all of its occurrences have had a row.
//! - ONCE-2: an occurrence that a calendar moves into the past is overdue, unless it meets one that has had a row there.
//! - ONCE-3: after the last time of a day, the whole day is done with. An edit to a later time does not repeat it.

use crate::{
    Budget, HORIZON_UNIX_MILLIS, Spent, Timing,
    civil::{DAY_SECONDS, format_day},
    rule::{Rule, RuleKind},
    wall::{DstRule, Walker},
    zone::TimeZone,
};

/// Older points that are kept. Only edits and long holidays leave more than a few for each rule.
const KEPT_MAX: usize = 256;

/// Limit on the rounds of one search. Each passes at least one instant that has had its row, or that is excluded.
const ROUNDS_MAX: usize = 4096;

/// The newest occurrences that have passed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Occurrences(Vec<Point>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Point {
    /// The unmoved day, or the first day of the month of a working day.
    day: i64,
    second: i64,
    /// The number of the working day, or 0.
    number: i8,
    /// False if it only lies before the creation or an edit of the schedule.
    has_row: bool,
    /// It has fired before its day, and stands for no earlier day.
    is_early: bool,
}

/// The occurrences of one rule, or of one number of its working days.
struct Series<'a> {
    number: i8,
    walker: Walker,
    zone: &'a TimeZone,
}

impl Occurrences {
    /// Reads the stored form: points, which may follow a line `~LAST NEXT ZONE` about a timing that did not move.
    pub fn decode(bytes: &[u8]) -> Occurrences {
        if let Some(text) = bytes.strip_prefix(b"~") {
            let mut parts = text.splitn(2, |byte| *byte == b'\n');
            let mut all = parts.next().and_then(Self::unmoved).unwrap_or_default();
            all.0.extend(Self::decode(parts.next().unwrap_or_default()).0);
            return all;
        }
        let point = |bytes: &[u8; 8]| {
            let packed = i64::from_le_bytes(*bytes);
            let (day, second) = split(packed >> 16);
            Point {
                day,
                second,
                number: bytes[1].cast_signed(),
                has_row: bytes[0] & 1 != 0,
                is_early: bytes[0] & 2 != 0,
            }
        };
        Occurrences(bytes.as_chunks().0.iter().map(point).collect())
    }

    /// Writes the stored form: eight bytes for each point.
    pub fn encode(&self) -> Vec<u8> {
        let packed = |point: &Point| {
            let number = i64::from(point.number.cast_unsigned());
            (point.day * DAY_SECONDS + point.second) << 16
                | number << 8
                | i64::from(point.is_early) << 1
                | i64::from(point.has_row)
        };
        self.0.iter().flat_map(|point| packed(point).to_le_bytes()).collect()
    }

    /// The occurrences of a timing that has fired up to the instant LAST without moving, and would fire next at NEXT.
    fn unmoved(text: &[u8]) -> Option<Occurrences> {
        let mut words = str::from_utf8(text).ok()?.splitn(3, ' ');
        let (last, next) = (words.next()?.parse::<i64>().ok()?, words.next()?.parse::<i64>().ok());
        let zone = TimeZone::parse(words.next()?).ok()?;
        let wall = |instant: i64| split(zone.last_wall_passed(instant.div_euclid(1000)));
        let (day, second) = wall(last);
        let second = if next.is_some_and(|next| wall(next).0 <= day) { second } else { DAY_SECONDS - 1 };
        let point = |day, second| Point { day, second, number: 0, has_row: true, is_early: false };
        Some(Occurrences(vec![point(day, second), point(day - 1, DAY_SECONDS - 1)]))
    }

    /// Notes that the instants up to `until` have passed. `has_row` is false if the schedule or a calendar was changed then.
    pub fn note(
        &mut self,
        timing: &Timing,
        until: i64,
        has_row: bool,
        budget: &mut Budget,
    ) -> Result<(), Spent> {
        let all = movable(timing, budget)?;
        self.0.retain(|point| point.has_row);
        self.0.truncate(KEPT_MAX);
        for series in &all {
            for wall in series.latest(until) {
                let (fired, newest) = (split(wall).0, Point { has_row, ..series.at(wall).1 });
                let goes_on = |other: &Series<'_>| {
                    other.number == series.number
                        && other.walker.from(wall + 1).is_some_and(|next| split(next).0 == fired)
                };
                let second = if all.iter().any(goes_on) { newest.second } else { DAY_SECONDS - 1 };
                if newest.day <= fired {
                    self.0.push(Point { second, ..newest });
                    continue;
                }
                self.0.push(Point { day: fired - 1, second: DAY_SECONDS - 1, ..newest });
                let named = (fired..=newest.day).filter(|day| series.walker.days.names(*day));
                self.0.extend(named.take(KEPT_MAX).map(|day| Point {
                    day,
                    second,
                    is_early: true,
                    ..newest
                }));
            }
        }
        self.0.sort_unstable_by(|one, other| other.cmp(one));
        for point in std::mem::take(&mut self.0) {
            if !self.covering(point).any(|known| point.is_early || !known.is_early) {
                self.0.push(point);
            }
        }
        Ok(())
    }

    /// Counts all occurrences that have passed as done with, also those without a row.
    #[must_use]
    pub fn all_done(&self) -> Occurrences {
        Occurrences(self.0.iter().map(|point| Point { has_row: true, ..*point }).collect())
    }

    /// Forgets the days before `instant`. A timing that does not move has no use for them.
    pub fn forget_before(&mut self, instant: i64) {
        // No zone is a whole day behind UTC.
        self.0.retain(|point| point.day >= split(instant.div_euclid(1000)).0 - 1);
    }

    /// Reports whether an occurrence is overdue at `until` (ONCE-2).
    pub fn has_overdue(&self, timing: &Timing, until: i64, budget: &mut Budget) -> Result<bool, Spent> {
        let all = movable(timing, budget)?;
        for series in &all {
            for wall in series.latest(until).filter(|wall| !self.covers(series.at(*wall).1)) {
                let meets = |other: &Series<'_>| {
                    other.walker.contains(wall) && self.covers(Point { has_row: true, ..other.at(wall).0 })
                };
                let instant = series.zone.first_instant(wall) * 1000;
                if !all.iter().any(meets) && budget.next(timing, instant - 1)? == Some(instant) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// The first instant strictly after `after` that has an occurrence without a row (ONCE-1).
    pub fn next(&self, timing: &Timing, after: i64, budget: &mut Budget) -> Result<Option<i64>, Spent> {
        let mut next = budget.next(timing, after)?;
        if self.0.is_empty() {
            return Ok(next);
        }
        for _ in 0..ROUNDS_MAX {
            let Some(instant) = next else { break };
            budget.pay(includes(timing).len())?;
            match includes(timing).iter().filter_map(|rule| self.next_of(rule, instant - 1)).min() {
                Some(open) if open == instant => break,
                Some(open) => next = budget.next(timing, open - 1)?,
                None => next = None,
            }
        }
        Ok(next)
    }

    fn next_of(&self, rule: &Rule, after: i64) -> Option<i64> {
        let all = series_of(rule);
        if all.is_empty() {
            return rule.next(after);
        }
        let first = |series: &Series<'_>| {
            let mut wall = series.zone.last_wall_passed(after.div_euclid(1000));
            loop {
                wall = series.walker.from(wall + 1)?;
                let point = Point { has_row: true, ..series.at(wall).1 };
                match self.covering(point).map(|known| known.second).max() {
                    Some(second) => wall += second - point.second,
                    None => return Some(series.zone.first_instant(wall) * 1000),
                }
            }
        };
        all.iter().filter_map(first).min()
    }

    fn covers(&self, point: Point) -> bool {
        self.covering(point).next().is_some()
    }

    /// The points that stand for another one. Only a point with a row stands for a point with a row.
    fn covering(&self, point: Point) -> impl Iterator<Item = &Point> {
        self.0.iter().filter(move |known| {
            let has_day = if known.is_early { known.day == point.day } else { known.day >= point.day };
            let is_later = has_day && known.second >= point.second;
            is_later && known.number == point.number && (known.has_row || !point.has_row)
        })
    }
}

impl Timing {
    /// An occurrence after `now` that a holiday has moved to where the timing does not fire: its day, and that instant.
    /// It looks at the next instant of each rule, and at those beside the start and the end.
    pub fn moved_away(&self, now: i64, budget: &mut Budget) -> Option<(String, i64)> {
        let RuleKind::Composed(composed) = &self.rule().kind else { return None };
        let (start, end) = (composed.start_at.unwrap_or(0), composed.end_at.unwrap_or(HORIZON_UNIX_MILLIS));
        for series in movable(self, budget).ok()?.iter().filter(|series| series.number == 0) {
            let wall = |instant: i64| series.zone.last_wall_passed(instant.div_euclid(1000));
            let instant = |wall: i64| series.zone.first_instant(wall) * 1000;
            let after = |at: i64| series.walker.from(wall(at) + 1);
            for moved in
                [series.walker.until(wall(start - 1)), after(now), after(end - 1)].into_iter().flatten()
            {
                let (Point { day, second, .. }, at) = (series.at(moved).0, instant(moved));
                let unmoved = instant(day * DAY_SECONDS + second);
                let is_meant = unmoved != at && (start..end).contains(&unmoved) && unmoved.max(at) > now;
                if is_meant && budget.next(self, at - 1).ok()? != Some(at) {
                    return Some((format_day(day), at));
                }
            }
        }
        None
    }
}

impl Series<'_> {
    /// The oldest and the newest occurrence that fire at a matching wall time.
    fn at(&self, wall: i64) -> (Point, Point) {
        let (day, second) = split(wall);
        let (oldest, newest) = self.walker.days.unmoved(day);
        let point = |day| Point { day, second, number: self.number, has_row: false, is_early: false };
        (point(oldest), point(newest))
    }

    /// The wall times of the last instant up to `until`, and of the last one before that day. They cover all others.
    fn latest(&self, until: i64) -> impl Iterator<Item = i64> + use<> {
        let last = self.walker.until(self.zone.last_wall_passed(until.div_euclid(1000)));
        last.into_iter().chain(last.and_then(|last| self.walker.until(last - split(last).1 - 1)))
    }
}

fn includes(timing: &Timing) -> &[std::sync::Arc<Rule>] {
    match &timing.rule().kind {
        RuleKind::Composed(composed) => &composed.include,
        _single => std::slice::from_ref(timing.rule()),
    }
}

/// The series of a rule. Only fixed wall times have any.
fn series_of(rule: &Rule) -> Vec<Series<'_>> {
    let mut all = Vec::new();
    for rule in rule.wall_rules().into_iter().filter(|rule| rule.dst == DstRule::Fixed) {
        all.extend(rule.walker.days.by_number().into_iter().map(|(number, days)| Series {
            number,
            walker: Walker { days, times: rule.walker.times.clone() },
            zone: &rule.zone,
        }));
    }
    all
}

/// The series that a calendar can move.
fn movable<'a>(timing: &'a Timing, budget: &mut Budget) -> Result<Vec<Series<'a>>, Spent> {
    let mut all = series_of(timing.rule());
    all.retain(|series| series.number != 0 || series.walker.days.moves().is_some());
    budget.pay(8 * all.len()).map(|()| all)
}

fn split(wall: i64) -> (i64, i64) {
    (wall.div_euclid(DAY_SECONDS), wall.rem_euclid(DAY_SECONDS))
}
