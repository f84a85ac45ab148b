//! The one compiler of timings and calendars: from messages of the contract to what can be asked for
//! instants.

use std::fmt::Arguments;
use std::sync::Arc;
use std::time::Duration;

use belfry_proto::v1 as pb;
use belfry_timing::{
    Calendar, CalendarField, CalendarMode, CalendarRule, CalendarRuleError, CalendarUse, Composition,
    HashSeed, NeverFiring, OnHoliday, TimeOfDay, TimeZone, Timing, Weekday, WeekdayRule,
};
use pb::rule::Rule as RuleKind;
use thiserror::Error;

use crate::time::{check_duration, check_instant, instant, span};
use crate::timing::FIELD;
use crate::violations::INVALID_CRON;
use crate::{Violations, names};

/// Bounds of an interval and of a fixed delay.
pub(crate) const EVERY: (Duration, Duration) = (belfry_timing::EVERY_MIN, belfry_timing::EVERY_MAX);

/// Compiles a timing in normal form. `calendars` are those that it uses, in its order; with none it is
/// compiled as if it used none.
///
/// # Errors
/// Names the fields that this release cannot read. A fixed delay has no instants of its own, and is refused
/// too.
pub fn compile(timing: &pb::Timing, calendars: &[Arc<Calendar>]) -> Result<Timing, Violations> {
    let mut found = Violations::default();
    // Every `H` is resolved in a normal form.
    let compiled = compile_noting(timing, calendars, HashSeed::new("", ""), &mut found);
    found.or(compiled)
}

/// Compiles a timing without its calendars, as it was written. `seed` decides the value of each `H`. The
/// instants are those of the normal form; the warnings quote the expressions of the user.
///
/// # Errors
/// Names the fields that are wrong, as [`compile`] does.
pub fn compile_as_written(timing: &pb::Timing, seed: HashSeed) -> Result<Timing, Violations> {
    let mut found = Violations::default();
    let compiled = compile_noting(timing, &[], seed, &mut found);
    found.or(compiled)
}

pub(crate) fn compile_noting(
    timing: &pb::Timing,
    calendars: &[Arc<Calendar>],
    seed: HashSeed,
    found: &mut Violations,
) -> Option<Timing> {
    let zone = zone(timing, found)?;
    // A rule that never fires was accepted, or is refused by its reader.
    let rules = Rules { zone: &zone, seed, never: NeverFiring::Allow };
    // All of them are compiled before one is missed, so that everything wrong is noted.
    let mut compiled = |list: &str, of: &[pb::Rule]| -> Option<Vec<Timing>> {
        let compiled: Vec<_> = of
            .iter()
            .enumerate()
            .map(|(index, rule)| rules.compile(format_args!("{FIELD}.{list}[{index}]"), rule, found))
            .collect();
        compiled.into_iter().collect()
    };
    let (include, exclude) = (compiled("include", &timing.include), compiled("exclude", &timing.exclude));
    compose(timing, &zone, (include?, exclude?), calendars, found)
}

/// The zone of a timing; UTC where it names none.
pub(crate) fn zone(timing: &pb::Timing, found: &mut Violations) -> Option<TimeZone> {
    match timing.time_zone.as_str() {
        "" => Some(TimeZone::utc()),
        name => found.take(format_args!("{FIELD}.time_zone"), TimeZone::parse(name)),
    }
}

/// Joins the compiled rules of a timing.
pub(crate) fn compose(
    timing: &pb::Timing,
    zone: &TimeZone,
    (include, exclude): (Vec<Timing>, Vec<Timing>),
    calendars: &[Arc<Calendar>],
    found: &mut Violations,
) -> Option<Timing> {
    let mut used = Vec::with_capacity(calendars.len());
    for (index, (calendar, named)) in calendars.iter().zip(&timing.calendars).enumerate() {
        let mode = found.take(format_args!("{FIELD}.calendars[{index}].mode"), mode(named))?;
        used.push(CalendarUse { calendar: calendar.clone(), mode });
    }
    let workweek = Some(&timing.workweek).filter(|week| !week.is_empty()).map(|week| week.parse());
    let workweek = found.take(format_args!("{FIELD}.workweek"), workweek.transpose())?;
    let on_holiday = pb::OnHoliday::try_from(timing.on_holiday);
    let on_holiday = match found.take(format_args!("{FIELD}.on_holiday"), on_holiday)? {
        pb::OnHoliday::Unspecified => None,
        pb::OnHoliday::Skip => Some(OnHoliday::Skip),
        pb::OnHoliday::Next => Some(OnHoliday::Next),
        pb::OnHoliday::Previous => Some(OnHoliday::Previous),
    };
    let composition = Composition {
        workweek,
        on_holiday,
        include,
        exclude,
        calendars: used,
        start_at: timing.start_time.as_ref().and_then(instant),
        end_at: timing.end_time.as_ref().and_then(instant),
        zone: zone.clone(),
    };
    found.take(FIELD, Timing::compose(&composition, NeverFiring::Allow))
}

/// The reason why the mode of a calendar cannot be read.
#[derive(Debug, Error)]
pub(crate) enum ModeProblem {
    #[error("is required: INCLUDE, EXCLUDE or FREEZE")]
    Unset,
    /// A newer cluster may have it.
    #[error("unknown mode {0}: this release supports INCLUDE, EXCLUDE and FREEZE")]
    Unknown(i32),
}

pub(crate) fn mode(used: &pb::CalendarUse) -> Result<CalendarMode, ModeProblem> {
    use pb::calendar_use::Mode;
    match Mode::try_from(used.mode) {
        Ok(Mode::Include) => Ok(CalendarMode::Include),
        Ok(Mode::Exclude) => Ok(CalendarMode::Exclude),
        Ok(Mode::Freeze) => Ok(CalendarMode::Freeze),
        Ok(Mode::Unspecified) => Err(ModeProblem::Unset),
        Err(_) => Err(ModeProblem::Unknown(used.mode)),
    }
}

/// Compiles the rules of one timing.
pub(crate) struct Rules<'a> {
    pub(crate) zone: &'a TimeZone,
    /// Decides the value of each `H` that is not resolved yet.
    pub(crate) seed: HashSeed,
    /// Decides whether a rule that never fires is refused. A cron expression with `allow_never` is always
    /// accepted.
    pub(crate) never: NeverFiring,
}

impl Rules<'_> {
    /// Compiles a rule, or notes what is wrong with it.
    pub(crate) fn compile(
        &self,
        field: Arguments<'_>,
        rule: &pb::Rule,
        found: &mut Violations,
    ) -> Option<Timing> {
        match &rule.rule {
            Some(RuleKind::Cron(cron)) => self.cron(field, cron, found),
            Some(RuleKind::Quartz(quartz)) => {
                let read =
                    Timing::parse_quartz(&quartz.expression, self.zone, self.never(quartz.allow_never));
                read.map_err(|error| {
                    found.add_for(format_args!("{field}.quartz.expression"), error, INVALID_CRON)
                })
                .ok()
            }
            Some(RuleKind::Interval(interval)) => {
                compile_interval(format_args!("{field}.interval"), interval, found)
            }
            Some(RuleKind::AtTime(at)) => {
                check_instant(format_args!("{field}.at_time"), &mut at.clone(), found).map(Timing::at)
            }
            Some(RuleKind::AtLocalTime(text)) => {
                found.take(format_args!("{field}.at_local_time"), Timing::at_local(text, self.zone))
            }
            Some(RuleKind::Calendar(rule)) => self.calendar(&format!("{field}.calendar"), rule, found),
            Some(RuleKind::FixedDelay(_)) => {
                let why = "counts from the end of a run, and has no instants of its own";
                found.add(format_args!("{field}.fixed_delay"), why);
                None
            }
            None => {
                let why =
                    "is empty: give cron, quartz, interval, at_time, at_local_time, calendar or fixed_delay";
                found.add(field, why);
                None
            }
        }
    }

    fn never(&self, allow_never: bool) -> NeverFiring {
        if allow_never { NeverFiring::Allow } else { self.never }
    }

    fn cron(&self, field: Arguments<'_>, cron: &pb::Cron, found: &mut Violations) -> Option<Timing> {
        let text =
            if cron.resolved_expression.is_empty() { &cron.expression } else { &cron.resolved_expression };
        match Timing::parse_cron(text, self.zone, self.never(cron.allow_never), &self.seed) {
            Ok(compiled) => Some(compiled),
            Err(error) => {
                // The error names the column and the way out.
                found.add_for(format_args!("{field}.cron.expression"), error, INVALID_CRON);
                None
            }
        }
    }

    fn calendar(&self, field: &str, rule: &pb::CalendarRule, found: &mut Violations) -> Option<Timing> {
        let before = found.count();
        let read = calendar_rule(field, rule, found);
        if found.count() > before {
            return None;
        }
        Timing::calendar(&read, self.zone, self.never)
            .map_err(|error| {
                let name = match error.field() {
                    Some(CalendarField::MonthDays) => ".month_days".to_owned(),
                    Some(CalendarField::From) => ".from_date".to_owned(),
                    Some(field) => format!(".{}", field.key()),
                    None => String::new(),
                };
                found.add(format_args!("{field}{name}"), error);
            })
            .ok()
    }
}

fn compile_interval(field: Arguments<'_>, interval: &pb::Interval, found: &mut Violations) -> Option<Timing> {
    let before = found.count();
    match interval.every {
        Some(every) => check_duration(format_args!("{field}.every"), every, EVERY, found),
        None => found.add(format_args!("{field}.every"), "is required"),
    }
    if let Some(phase) = interval.phase {
        check_duration(format_args!("{field}.phase"), phase, (Duration::ZERO, EVERY.1), found);
    }
    if found.count() > before {
        return None;
    }
    let [every, phase] = [interval.every, interval.phase].map(|part| part.map_or(Duration::ZERO, span));
    found.take(field, Timing::every(every, phase))
}

/// Reads a calendar rule as people write it: `days=-1 times=09:00`.
///
/// # Errors
/// Says which part is wrong.
pub fn parse_calendar_rule(text: &str) -> Result<pb::CalendarRule, CalendarRuleError> {
    let read = CalendarRule::parse(text)?;
    let weekday = |rule: &WeekdayRule| pb::Weekday {
        day: rule.weekday.short_name().to_owned(),
        nth: rule.nth.map_or(0, i32::from),
    };
    Ok(pb::CalendarRule {
        years: read.years.iter().map(|year| i32::from(*year)).collect(),
        months: read.months.iter().map(|month| i32::from(*month)).collect(),
        month_days: read.month_days.iter().map(|day| i32::from(*day)).collect(),
        weekdays: read.weekdays.iter().map(weekday).collect(),
        times: read.times.iter().map(ToString::to_string).collect(),
        workdays: read.workdays.iter().map(|day| i32::from(*day)).collect(),
        weeks: read.weeks.map_or(0, i32::from),
        from_date: read.from.unwrap_or_default(),
    })
}

/// Reads a calendar rule. Values that do not exist are noted and left out.
pub fn calendar_rule(field: &str, rule: &pb::CalendarRule, found: &mut Violations) -> CalendarRule {
    let mut read = CalendarRule {
        years: narrow(field, "years", &rule.years, found),
        months: narrow(field, "months", &rule.months, found),
        month_days: narrow(field, "month_days", &rule.month_days, found),
        workdays: narrow(field, "workdays", &rule.workdays, found),
        weeks: narrow(field, "weeks", &[rule.weeks], found).pop().filter(|weeks| *weeks != 0),
        from: Some(rule.from_date.clone()).filter(|from| !from.is_empty()),
        ..CalendarRule::default()
    };
    for day in &rule.weekdays {
        let nth: Vec<i8> = narrow(field, "weekdays", &[day.nth], found);
        match (Weekday::parse(&day.day), nth.first()) {
            (Some(weekday), Some(nth)) => {
                read.weekdays.push(WeekdayRule { weekday, nth: (*nth != 0).then_some(*nth) });
            }
            (None, _) => found.add(
                format_args!("{field}.weekdays"),
                format_args!("`{:.80}` is not a day: write MON, TUE, WED, THU, FRI, SAT or SUN", day.day),
            ),
            (Some(_), None) => {}
        }
    }
    for time in &rule.times {
        match TimeOfDay::parse(time) {
            Some(time) => read.times.push(time),
            None => found.add(
                format_args!("{field}.times"),
                format_args!("`{time:.80}` is not a time of day: write 09:00 or 09:00:30"),
            ),
        }
    }
    read
}

fn narrow<T: TryFrom<i32>>(field: &str, list: &str, values: &[i32], found: &mut Violations) -> Vec<T> {
    let narrow = |value: &i32| {
        let narrowed = T::try_from(*value).ok();
        if narrowed.is_none() {
            found.add(format_args!("{field}.{list}"), format_args!("{value} is out of range"));
        }
        narrowed
    };
    values.iter().filter_map(narrow).collect()
}

/// The reason why a calendar cannot be read.
#[derive(Debug, Error)]
pub enum CalendarProblem {
    /// Its zone.
    #[error(transparent)]
    Zone(#[from] belfry_timing::UnknownTimeZone),
    /// A day or a period.
    #[error(transparent)]
    Entry(#[from] belfry_timing::CalendarError),
}

/// Compiles a calendar.
///
/// # Errors
/// Names the entry that is wrong.
pub fn calendar(calendar: &pb::Calendar) -> Result<Calendar, CalendarProblem> {
    let zone = Some(&calendar.time_zone).filter(|zone| !zone.is_empty());
    let zone = zone.map(|zone| TimeZone::parse(zone)).transpose()?;
    let days: Vec<_> = calendar.days.iter().map(String::as_str).collect();
    let periods = calendar.periods.iter().map(|period| (period.start.as_str(), period.end.as_str()));
    let name = names::last(&calendar.name);
    Ok(Calendar::parse(name, zone, &days, &periods.collect::<Vec<_>>())?
        .with_working_days(&calendar.working_days)?)
}
