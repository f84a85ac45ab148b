//! The kinds of rules. Each of them answers two questions: the next fire, and the previous one.

use std::sync::OnceLock;

use crate::{
    HORIZON_UNIX_MILLIS,
    calendar_rule::CalendarRule,
    clock_text::format_time,
    composition::Composed,
    cron::Expression,
    interval::Interval,
    wall::{Direction, WallRule},
    zone::TimeZone,
};

/// The meaning of a timing. All timings with this meaning share it.
pub(crate) struct Rule {
    /// The text of [`Rule::canonical`]. A single instant gets it on demand, because few need it.
    canonical: OnceLock<String>,
    pub(crate) kind: RuleKind,
}

/// The kinds of rules.
pub(crate) enum RuleKind {
    Cron(Box<Cron>),
    Calendar(Box<Calendar>),
    Every(Interval),
    At(i64),
    AtLocal(LocalTime),
    Composed(Box<Composed>),
}

/// A cron expression in a zone.
pub(crate) struct Cron {
    pub(crate) expression: Expression,
    pub(crate) rule: WallRule,
}

/// A calendar rule in a zone.
pub(crate) struct Calendar {
    pub(crate) written: CalendarRule,
    pub(crate) rule: WallRule,
}

/// One wall time of a zone.
pub(crate) struct LocalTime {
    pub(crate) wall: i64,
    pub(crate) zone: TimeZone,
    /// Its instant by ZONE-2.
    pub(crate) at: i64,
}

impl Rule {
    pub(crate) fn new(canonical: String, kind: RuleKind) -> Rule {
        Rule { canonical: canonical.into(), kind }
    }

    /// The rule of a single instant.
    pub(crate) fn at(unix_millis: i64) -> Rule {
        Rule { canonical: OnceLock::new(), kind: RuleKind::At(unix_millis) }
    }

    /// A text that identifies the meaning.
    pub(crate) fn canonical(&self) -> &str {
        self.canonical.get_or_init(|| {
            let RuleKind::At(at) = self.kind else { unreachable!("other rules are made with their text") };
            format!("@at {}", format_time(at))
        })
    }

    /// The first fire strictly after `after`, in milliseconds like every instant here.
    pub(crate) fn next(&self, after: i64) -> Option<i64> {
        match &self.kind {
            RuleKind::Cron(cron) => next_second(&cron.rule, after),
            RuleKind::Calendar(calendar) => next_second(&calendar.rule, after),
            RuleKind::Every(interval) => interval.next(after),
            RuleKind::At(at) | RuleKind::AtLocal(LocalTime { at, .. }) => {
                Some(*at).filter(|at| *at > after && is_within_time(*at))
            }
            RuleKind::Composed(composed) => composed.neighbour(Direction::Forward, after),
        }
    }

    /// The last fire strictly before `before`.
    pub(crate) fn previous(&self, before: i64) -> Option<i64> {
        match &self.kind {
            RuleKind::Cron(cron) => previous_second(&cron.rule, before),
            RuleKind::Calendar(calendar) => previous_second(&calendar.rule, before),
            RuleKind::Every(interval) => interval.previous(before),
            RuleKind::At(at) | RuleKind::AtLocal(LocalTime { at, .. }) => {
                Some(*at).filter(|at| *at < before && is_within_time(*at))
            }
            RuleKind::Composed(composed) => composed.neighbour(Direction::Backward, before),
        }
    }
}

impl RuleKind {
    /// The zone by whose clocks it fires, if there is one.
    pub(crate) fn time_zone(&self) -> Option<&TimeZone> {
        match self {
            RuleKind::Cron(cron) => Some(&cron.rule.zone),
            RuleKind::Calendar(calendar) => Some(&calendar.rule.zone),
            RuleKind::AtLocal(local) => Some(&local.zone),
            RuleKind::Composed(composed) => Some(&composed.zone),
            RuleKind::Every(_) | RuleKind::At(_) => None,
        }
    }
}

/// TIMING-3.
fn is_within_time(instant: i64) -> bool {
    (0..HORIZON_UNIX_MILLIS).contains(&instant)
}

/// The first fire strictly after `after`. The second that contains `after` has passed, even at its first
/// millisecond.
fn next_second(rule: &WallRule, after: i64) -> Option<i64> {
    rule.next(after.div_euclid(1000)).map(|second| second * 1000)
}

/// The last fire strictly before `before`. The second that contains `before` counts, but not at its first
/// millisecond.
fn previous_second(rule: &WallRule, before: i64) -> Option<i64> {
    let before = before.clamp(0, HORIZON_UNIX_MILLIS);
    rule.previous((before - 1).div_euclid(1000) + 1).map(|second| second * 1000)
}
