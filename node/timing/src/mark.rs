//! Marks: the effect of a change of the clocks, or of a holiday, on one fire.

use std::fmt;

use crate::{
    civil::{DAY_SECONDS, format_day, format_wall},
    rule::{LocalTime, Rule, RuleKind},
    wall::WallRule,
    zone::{Pass, TimeZone},
};

/// The reason why a fire differs from the expectation of a reader of the clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mark {
    /// It fires late, because the clocks jumped over its time (DST-1).
    MovedByGap {
        /// The earliest matching time that no clock showed: `2026-03-29T02:30:00`.
        wall_time: String,
    },
    /// It fires on another day, because its own is not a working day (WORK-2).
    MovedByHoliday {
        /// The day that its rule names: `2026-12-25`.
        day: String,
    },
    /// The clocks show its time twice.
    RepeatedHour {
        /// The pass of this fire.
        pass: Pass,
    },
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Mark::MovedByGap { wall_time } => write!(f, "for {wall_time}, which a clock change skips"),
            Mark::MovedByHoliday { day } => write!(f, "for {day}, which is not a working day"),
            Mark::RepeatedHour { pass: Pass::First } => f.write_str("first of two passes of this hour"),
            Mark::RepeatedHour { pass: Pass::Second } => f.write_str("second pass of this hour"),
        }
    }
}

impl Rule {
    /// The mark of an instant at which it fires.
    pub(crate) fn mark(&self, fire: i64) -> Option<Mark> {
        match &self.kind {
            RuleKind::Cron(cron) => of_wall_rule(&cron.rule, fire / 1000),
            RuleKind::Calendar(calendar) => of_wall_rule(&calendar.rule, fire / 1000),
            RuleKind::AtLocal(local) => of_local_time(local, fire / 1000),
            RuleKind::Every(_) | RuleKind::At(_) => None,
            RuleKind::Composed(composed) => {
                let rules = composed.include.iter().filter(|rule| rule.next(fire - 1) == Some(fire));
                let mut marks: Vec<Option<Mark>> = rules.map(|rule| rule.mark(fire)).collect();
                // A fire is on time if one of the rules fires there for the time that the clocks show.
                let by_right = marks.iter().position(|mark| {
                    !matches!(mark, Some(Mark::MovedByGap { .. } | Mark::MovedByHoliday { .. }))
                });
                let index = by_right.unwrap_or(0);
                if index < marks.len() { marks.swap_remove(index) } else { None }
            }
        }
    }
}

fn of_wall_rule(rule: &WallRule, second: i64) -> Option<Mark> {
    let (days, day) = (&rule.walker.days, (second + rule.zone.offset_at(second)).div_euclid(DAY_SECONDS));
    let unmoved = days.moves().map(|_| days.unmoved(day));
    if let Some((oldest, _)) = unmoved.filter(|(oldest, newest)| ![*oldest, *newest].contains(&day)) {
        return Some(Mark::MovedByHoliday { day: format_day(oldest) });
    }
    if rule.shows(second) {
        return of_pass(&rule.zone, second);
    }
    let wall_time = format_wall(rule.swallowed_at(second)?);
    Some(Mark::MovedByGap { wall_time })
}

fn of_local_time(local: &LocalTime, second: i64) -> Option<Mark> {
    if second + local.zone.offset_at(second) == local.wall {
        return of_pass(&local.zone, second);
    }
    Some(Mark::MovedByGap { wall_time: format_wall(local.wall) })
}

fn of_pass(zone: &TimeZone, second: i64) -> Option<Mark> {
    zone.pass_at(second).map(|pass| Mark::RepeatedHour { pass })
}
