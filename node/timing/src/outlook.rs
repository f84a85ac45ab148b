//! Warnings that depend on the current time: about the next change of the clocks, and about the year ahead.
//!
//! They look ahead as far as [`AHEAD`]. The next change of the clocks lies within it in every zone that has
//! one each year.

use std::time::Duration;

use crate::{
    CalendarMode, Warning,
    civil::DAY_SECONDS,
    composition::{Composed, Covered},
    rule::{LocalTime, Rule, RuleKind},
    wall::{DstRule, Times, WallRule},
    zone::TimeZone,
};

/// The time to look ahead: a year and a month, in seconds.
const AHEAD: i64 = 396 * 86_400;

/// A year, in milliseconds.
const YEAR_MILLIS: i64 = 366 * 86_400_000;

/// Intervals up to an hour fire soon after any start, so they need no hint.
const SHORT_INTERVAL_MILLIS: i64 = 3_600_000;

impl Rule {
    /// The warnings that hold at `instant`, in milliseconds.
    pub(crate) fn warnings_from(&self, instant: i64) -> Vec<Warning> {
        let mut warnings = Vec::new();
        for rule in self.wall_rules() {
            for warning in of_clocks(rule, instant.div_euclid(1000)) {
                // Several rules of a composition may meet one change.
                if !warnings.contains(&warning) {
                    warnings.push(warning);
                }
            }
        }
        match &self.kind {
            RuleKind::AtLocal(local) => warnings.extend(of_local_time(local, instant)),
            RuleKind::Composed(composed) => {
                warnings.extend(composed.nothing_left(self, instant));
                warnings.extend(composed.mismatches(instant));
            }
            RuleKind::Cron(_) | RuleKind::Calendar(_) | RuleKind::Every(_) | RuleKind::At(_) => {}
        }
        warnings
    }
}

/// The effects of the next gap and of the next repeated hour on a rule.
fn of_clocks(rule: &WallRule, from: i64) -> Vec<Warning> {
    let zone = &rule.zone;
    let changes = changes(zone, from);
    let gap = changes.iter().find(|change| change.shown_from > change.shown_until);
    let overlap = changes.iter().find(|change| change.shown_from < change.shown_until);
    let first_of = |from: i64, until: i64| rule.walker.from(from).filter(|wall| *wall < until);
    let jumped = gap.and_then(|gap| {
        let wall = first_of(gap.shown_until, gap.shown_from)?;
        Some(match rule.dst {
            DstRule::Fixed => Warning::jumped_over(wall, gap.at, zone),
            DstRule::Wildcard => Warning::skipped(wall, zone),
        })
    });
    let repeated = overlap.and_then(|overlap| {
        let wall = first_of(overlap.shown_from, overlap.shown_until)?;
        Some(Warning::fires_twice(wall, zone))
    });
    // A rule of all hours is meant as a rhythm. A rule that names hours may not be.
    let is_rhythm = match (&rule.walker.times, rule.dst) {
        (Times::Product { hours, .. }, DstRule::Wildcard) => hours.len() == 24,
        (Times::List(_), DstRule::Wildcard) | (_, DstRule::Fixed) => false,
    };
    let repeated = if rule.dst == DstRule::Wildcard { repeated } else { None };
    if is_rhythm { Vec::new() } else { jumped.into_iter().chain(repeated).collect() }
}

/// A change of a zone's offset, in seconds.
struct Change {
    at: i64,
    /// The wall time at which the clocks stop.
    shown_until: i64,
    /// The wall time at which they go on.
    shown_from: i64,
}

fn changes(zone: &TimeZone, from: i64) -> Vec<Change> {
    let until = from.saturating_add(AHEAD);
    let spans: Vec<_> = zone.spans_from(from).take_while(|span| span.start < until).collect();
    let change = |pair: &[crate::zone::Span]| Change {
        at: pair[1].start,
        shown_until: pair[0].end + pair[0].offset,
        shown_from: pair[1].start + pair[1].offset,
    };
    spans.windows(2).map(change).collect()
}

fn of_local_time(local: &LocalTime, instant: i64) -> Option<Warning> {
    let at = local.at / 1000;
    let is_shown = at + local.zone.offset_at(at) == local.wall;
    (!is_shown && local.at > instant).then(|| Warning::jumped_over(local.wall, at, &local.zone))
}

impl Composed {
    pub(crate) fn mismatches(&self, instant: i64) -> Vec<Warning> {
        let of_zones = self.calendars.iter().filter_map(|used| self.other_date(used, instant));
        of_zones.chain(self.start_between_fires(instant)).collect()
    }

    /// A fire at 23:00 UTC on 2 January counts for that date, although Tokyo already has the holiday of the 3rd.
    fn other_date(&self, used: &Covered, instant: i64) -> Option<Warning> {
        if self.workweek.is_none() || used.mode != CalendarMode::Exclude {
            return None;
        }
        let other = used.zone_of_dates.as_ref()?;
        let differs = |second: i64| {
            let ahead = other.offset_at(second) - self.zone.offset_at(second);
            let midnight = u32::try_from(DAY_SECONDS - ahead).unwrap_or(0);
            self.include.iter().flat_map(|rule| rule.wall_rules()).any(|rule| {
                let times = &rule.walker.times;
                if ahead > 0 {
                    times.from(midnight).is_some()
                } else {
                    times.from(0).is_some_and(|first| i64::from(first) < -ahead)
                }
            })
        };
        // The offsets change with the seasons.
        let mut seasons = (0..4).map(|season| instant / 1000 + season * AHEAD / 4);
        seasons.any(differs).then(|| Warning::OtherDate {
            calendar: used.name.clone(),
            calendar_zone: other.name().to_owned(),
            zone: self.zone.name().to_owned(),
        })
    }

    /// The hint for a single interval without a phase. It ends with the first fire.
    fn start_between_fires(&self, instant: i64) -> Option<Warning> {
        let [rule] = self.include.as_slice() else { return None };
        let RuleKind::Every(interval) = rule.kind else { return None };
        if interval.phase_millis() != 0 || interval.every_millis() <= SHORT_INTERVAL_MILLIS {
            return None;
        }
        let start = self.start_at?;
        let first_at = interval.next(start)?;
        let phase = Duration::from_millis(start.rem_euclid(interval.every_millis()).unsigned_abs());
        (!phase.is_zero() && instant < first_at).then_some(Warning::StartBetweenFires { first_at, phase })
    }

    /// The warning for rules that would fire within a year, if excludes and calendars leave none of these
    /// fires.
    fn nothing_left(&self, rule: &Rule, instant: i64) -> Option<Warning> {
        let from = self.start_at.map_or(instant, |start| instant.max(start.saturating_sub(1)));
        let until = from.saturating_add(YEAR_MILLIS);
        let until = self.end_at.map_or(until, |end| until.min(end));
        let would_fire_at = self.include.iter().filter_map(|rule| rule.next(from)).min()?;
        let fires = rule.next(from).is_some_and(|fire| fire < until);
        (would_fire_at < until && !fires).then_some(Warning::NothingLeft { would_fire_at })
    }
}
