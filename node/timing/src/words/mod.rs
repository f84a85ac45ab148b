//! A timing in plain English, so that people can check it.
//!
//! The words follow from the meaning of a rule and not from its text: `*/5 * * * *` and `0/5 * * * *` read
//! alike but for their class, which the last sentence names. There are two classes. A *fixed* rule names
//! times, and each of them happens once. A *rhythm* follows real time.

mod calendar;
mod cron;
mod lists;

use std::time::Duration;

use crate::{
    civil::format_wall,
    composition::{CalendarMode, Composed},
    duration_text::format_duration,
    format_local, format_time,
    rule::{LocalTime, Rule, RuleKind},
    wall::{DstRule, OnHoliday, WallRule},
    zone::TimeZone,
};

pub(crate) use self::cron::days_of_week;
use self::lists::{and, capital};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Number of rules of a composition up to which they are described. More are counted.
const RULES_TOLD_MAX: usize = 8;

impl Rule {
    /// The rule in one or two sentences, or some more for a composition.
    pub(crate) fn describe(&self) -> String {
        let what = match &self.kind {
            RuleKind::Composed(composed) => describe_composed(composed),
            RuleKind::Cron(_)
            | RuleKind::Calendar(_)
            | RuleKind::Every(_)
            | RuleKind::At(_)
            | RuleKind::AtLocal(_) => {
                format!("{}.", capital(&self.clause()))
            }
        };
        [what].into_iter().chain(daylight_saving(&self.wall_rules())).collect::<Vec<_>>().join(" ")
    }

    /// The clause without the zone, and without the origin of an interval that has no phase.
    pub(crate) fn phrase(&self) -> String {
        match &self.kind {
            RuleKind::Cron(cron) => cron::words(&cron.expression),
            RuleKind::Calendar(calendar) => calendar::words(&calendar.written),
            RuleKind::Every(interval) if interval.parts().1.is_zero() => {
                format!("every {}", format_duration(interval.parts().0))
            }
            RuleKind::AtLocal(LocalTime { wall, .. }) => format!("once, at {}", format_wall(*wall)),
            RuleKind::Every(_) | RuleKind::At(_) | RuleKind::Composed(_) => self.clause(),
        }
    }

    /// The rule as a part of a sentence: `at 09:00 on Monday to Friday by the clocks of Europe/Berlin`.
    fn clause(&self) -> String {
        match &self.kind {
            RuleKind::Cron(cron) => {
                format!("{} {}", cron::words(&cron.expression), by_clocks(&cron.rule.zone))
            }
            RuleKind::Calendar(calendar) => {
                format!("{} {}", calendar::words(&calendar.written), by_clocks(&calendar.rule.zone))
            }
            RuleKind::Every(interval) => {
                let (every, phase) = interval.parts();
                let phase = if phase.is_zero() {
                    String::new()
                } else {
                    format!(", {} later", format_duration(phase))
                };
                let is_alike_every_day = DAY.as_millis().is_multiple_of(every.as_millis());
                let start = if is_alike_every_day { "midnight UTC" } else { "1970-01-01T00:00:00Z" };
                format!("every {}, counted from {start}{phase}", format_duration(every))
            }
            RuleKind::At(at) => format!("once, at {}", format_time(*at)),
            RuleKind::AtLocal(LocalTime { wall, zone, .. }) => {
                format!("once, at {} {}", format_wall(*wall), by_clocks(zone))
            }
            RuleKind::Composed(_) => "by several rules".to_owned(),
        }
    }

    /// The rules that a change of the clocks concerns.
    pub(crate) fn wall_rules(&self) -> Vec<&WallRule> {
        match &self.kind {
            RuleKind::Cron(cron) => vec![&cron.rule],
            RuleKind::Calendar(calendar) => vec![&calendar.rule],
            RuleKind::Every(_) | RuleKind::At(_) | RuleKind::AtLocal(_) => vec![],
            RuleKind::Composed(composed) => {
                composed.include.iter().flat_map(|rule| rule.wall_rules()).collect()
            }
        }
    }
}

fn describe_composed(composed: &Composed) -> String {
    let mut sentences = Vec::new();
    match composed.include.as_slice() {
        [only] => sentences.push(format!("{}.", capital(&only.clause()))),
        several => sentences.push(format!("Each of: {}.", told(several))),
    }
    sentences.extend(composed.on_holiday.map(|on_holiday| match on_holiday {
        OnHoliday::Skip => "Only on working days.".to_owned(),
        OnHoliday::Next => "An instant on a day off moves to the next working day.".to_owned(),
        OnHoliday::Previous => "An instant on a day off moves to the previous working day.".to_owned(),
    }));
    sentences.extend(
        composed
            .workweek
            .map(|week| format!("Working days are {week}, without the days of excluded calendars.")),
    );
    if composed.working().is_some_and(|working| !working.declared.is_empty()) {
        sentences.push("These calendars declare further working days.".to_owned());
    }
    if !composed.exclude.is_empty() {
        sentences.push(format!("Except {}.", told(&composed.exclude)));
    }
    for (mode, before, after) in [
        (CalendarMode::Include, "Only inside", ""),
        (CalendarMode::Exclude, "Not inside", ""),
        (CalendarMode::Freeze, "Nothing is started inside", ": its instants are skipped with that reason"),
    ] {
        let names = composed.calendars.iter().filter(|used| used.mode == mode);
        let names: Vec<String> = names.map(|used| format!("`{}`", used.name)).collect();
        if !names.is_empty() {
            let noun = if names.len() == 1 { "calendar" } else { "calendars" };
            sentences.push(format!("{before} the {noun} {}{after}.", and(&names)));
        }
    }
    let at = |instant: i64| format_local(instant, &composed.zone);
    match (composed.start_at, composed.end_at) {
        (Some(start), Some(end)) => sentences.push(format!("From {} and before {}.", at(start), at(end))),
        (Some(start), None) => sentences.push(format!("From {} on.", at(start))),
        (None, Some(end)) => sentences.push(format!("Before {}.", at(end))),
        (None, None) => {}
    }
    sentences.join(" ")
}

fn told(rules: &[std::sync::Arc<Rule>]) -> String {
    let clauses = rules.iter().take(RULES_TOLD_MAX).map(|rule| rule.clause());
    let more = rules.len().saturating_sub(RULES_TOLD_MAX);
    let more = (more > 0).then(|| format!("and by {more} more rules"));
    clauses.chain(more).collect::<Vec<_>>().join("; ")
}

fn by_clocks(zone: &TimeZone) -> String {
    if zone.name() == "UTC" { "in UTC".to_owned() } else { format!("in {zone} time") }
}

/// The effect of a change of the clocks, if the clocks ever change.
fn daylight_saving(rules: &[&WallRule]) -> Option<String> {
    let has = |class| rules.iter().any(|rule| rule.dst == class && rule.zone.has_changes());
    let fixed = "a skipped time fires right after the jump, and a repeated time fires only the first time";
    let rhythm =
        "it follows real time: skipped times are not made up for, and a repeated hour fires in both passes";
    match (has(DstRule::Fixed), has(DstRule::Wildcard)) {
        (true, false) => Some(format!("When the clocks change, {fixed}.")),
        (false, true) => Some(format!("When the clocks change, {rhythm}.")),
        (true, true) => {
            Some(format!("When the clocks change: with fixed times, {fixed}; with wildcards, {rhythm}."))
        }
        (false, false) => None,
    }
}
