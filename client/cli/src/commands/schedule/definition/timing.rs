//! Flags for the timing of a schedule.

use std::time::Duration;

use belfry_sdk::pb;
use belfry_timing::parse_duration;
use clap::{Args, ValueEnum};

use crate::commands::entries::{self, Change};
use crate::commands::values::{Limit, Named};
use crate::exit::Failure;
use crate::text;
use crate::times::{Clock, Toward};

#[derive(Clone, Debug, Default, PartialEq, Args)]
#[command(next_help_heading = "Timing (rules are repeatable, and add up)")]
pub(crate) struct TimingArgs {
    /// Cron expression: five fields or six with seconds first, macros, L, W, #, H.
    #[arg(long, value_name = "EXPR")]
    cron: Vec<String>,
    /// Quartz expression: seconds first, Sunday as 1, an optional year; no L, W or #.
    #[arg(long, value_name = "EXPR")]
    quartz: Vec<String>,
    /// Spring's expression, as in @Scheduled: seconds first, Monday as 1; both day fields must match.
    #[arg(long, value_name = "EXPR")]
    spring: Vec<String>,
    /// Interval, counted from 1970: a deploy does not reset it.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    every: Vec<Duration>,
    /// Shift of the interval.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "every")]
    phase: Option<Duration>,
    /// One instant, in the zone of --tz by its current rules: 'tomorrow 09:00', 2026-11-23T02:00.
    #[arg(long, value_name = "TIME")]
    at: Vec<String>,
    /// One instant in local time, which stays if the zone changes its rules: 2026-11-23T02:00.
    #[arg(long, value_name = "CIVIL")]
    at_local: Vec<String>,
    /// Calendar rule: `months=1,7 days=-1 weekdays=MON#1 times=09:00,18:00`; days and weekdays must both
    /// match. `workdays=-1` is the last working day, `weekdays=FRI weeks=2 from=2027-01-08` every second Friday.
    #[arg(long, value_name = "RULE")]
    calendar_rule: Vec<String>,
    /// Delay after the end of the last run. Cannot be combined with other rules.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    delay: Option<Duration>,
    /// No instants: the schedule runs only when it is triggered. Others can run after it.
    #[arg(long, conflicts_with_all = ["cron", "quartz", "spring", "every", "at", "at_local", "calendar_rule", "delay"])]
    by_hand: bool,
    /// Time zone, such as Europe/Berlin. Default: UTC.
    #[arg(long, value_name = "ZONE")]
    tz: Option<String>,
    /// Accept an expression that never fires.
    #[arg(long)]
    allow_never: bool,
    /// Leave out the instants of this cron expression, or `none`; repeatable.
    #[arg(long, value_name = "EXPR")]
    exclude_cron: Vec<Change<String>>,
    /// Leave out the instants of this Quartz expression, or `none`; repeatable.
    #[arg(long, value_name = "EXPR")]
    exclude_quartz: Vec<Change<String>>,
    /// Leave out the instants of this calendar rule, or `none`; repeatable.
    #[arg(long, value_name = "RULE")]
    exclude_calendar_rule: Vec<Change<String>>,
    /// Leave out the instants of this interval, or `none`; repeatable.
    #[arg(long, value_name = "DURATION", value_parser = interval)]
    exclude_every: Vec<Change<Duration>>,
    /// Shift of the interval that is left out.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "exclude_every")]
    exclude_phase: Option<Duration>,
    /// Leave out this instant, written as for --at, or `none`; repeatable.
    #[arg(long, value_name = "TIME")]
    exclude_at: Vec<Change<String>>,
    /// Leave out this instant in local time, written as for --at-local, or `none`; repeatable.
    #[arg(long, value_name = "CIVIL")]
    exclude_at_local: Vec<Change<String>>,
    /// Only instants inside this calendar, or `none`; repeatable.
    #[arg(long, value_name = "NAME")]
    calendar: Vec<Change<String>>,
    /// No instants inside this calendar, or `none`; repeatable.
    #[arg(long, value_name = "NAME")]
    exclude_calendar: Vec<Change<String>>,
    /// Skip instants inside this calendar, with a row that says so, or `none`; repeatable.
    #[arg(long, value_name = "NAME")]
    freeze_calendar: Vec<Change<String>>,
    /// Skip or move instants that do not fall on a working day: weekends, and the days of excluded calendars.
    #[arg(long, value_enum, value_name = "POLICY")]
    on_holiday: Option<OnHolidayArg>,
    /// Days of the week that can be working days, such as SUN-THU, or `none` for MON-FRI.
    #[arg(long, value_name = "DAYS")]
    workweek: Option<Named>,
    /// No instant before this time, or `none`.
    #[arg(long, value_name = "TIME")]
    start: Option<Named>,
    /// No instant at or after this time, or `none`.
    #[arg(long, value_name = "TIME")]
    end: Option<Named>,
    /// Delay runs by a fixed offset of up to this long, or `none`.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse)]
    spread: Option<Limit>,
}

/// Values of `--on-holiday`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OnHolidayArg {
    /// Leave them out.
    Skip,
    /// Move them to the next working day.
    Next,
    /// Move them to the previous working day.
    Previous,
    /// Fire on weekends, and leave out the days of excluded calendars. This is the default.
    None,
}

impl TimingArgs {
    /// Puts an expression before the others.
    pub(crate) fn with_cron(mut self, expression: Option<&String>) -> Self {
        self.cron.splice(0..0, expression.cloned());
        self
    }

    /// Changes the parts that the flags name, and returns true if they name any.
    pub(crate) fn apply(&self, timing: &mut Option<pb::Timing>) -> Result<bool, Failure> {
        if *self == Self::default() {
            return Ok(false);
        }
        let mut changed = timing.clone().unwrap_or_default();
        if let Some(zone) = &self.tz {
            changed.time_zone.clone_from(zone);
        }
        let rules = self.rules(&changed)?;
        if !rules.is_empty() {
            changed.include = rules;
        }
        self.exclude(&mut changed.exclude, &changed.time_zone)?;
        self.calendars(&mut changed.calendars)?;
        for (flag, field) in [(&self.start, &mut changed.start_time), (&self.end, &mut changed.end_time)] {
            if let Some(time) = flag {
                *field = match time.get() {
                    Some(time) => Some(instant(time, &changed.time_zone)?),
                    None => None,
                };
            }
        }
        if let Some(week) = &self.workweek {
            changed.workweek = week.get().unwrap_or_default().to_owned();
        }
        if let Some(policy) = self.on_holiday {
            changed.set_on_holiday(match policy {
                OnHolidayArg::Skip => pb::OnHoliday::Skip,
                OnHolidayArg::Next => pb::OnHoliday::Next,
                OnHolidayArg::Previous => pb::OnHoliday::Previous,
                OnHolidayArg::None => pb::OnHoliday::Unspecified,
            });
        }
        if let Some(spread) = self.spread {
            changed.spread = spread.proto();
        }
        *timing = Some(changed);
        Ok(true)
    }

    /// The rules that the flags ask for, or none if they keep the current ones.
    fn rules(&self, current: &pb::Timing) -> Result<Vec<pb::Rule>, Failure> {
        use pb::rule::Rule;
        let mut rules: Vec<Rule> =
            self.cron.iter().map(|expression| cron(expression, self.allow_never)).collect();
        rules.extend(self.quartz.iter().map(|expression| quartz(expression, self.allow_never)));
        rules.extend(self.spring.iter().map(|expression| spring(expression, self.allow_never)));
        rules.extend(self.by_hand.then(belfry_schedule::by_hand));
        if self.allow_never && rules.is_empty() {
            rules = self.allowed(current)?;
        }
        if self.phase.is_some() && self.every.len() != 1 {
            return Err(Failure::usage("--phase needs exactly one --every"));
        }
        rules.extend(self.every.iter().map(|length| every(*length, self.phase)));
        for at in &self.at {
            rules.push(Rule::AtTime(instant(at, &current.time_zone)?));
        }
        rules.extend(self.at_local.iter().cloned().map(Rule::AtLocalTime));
        for rule in &self.calendar_rule {
            rules.push(Rule::Calendar(calendar_rule(rule)?));
        }
        let delay = self.delay.map(text::proto_duration);
        rules.extend(delay.map(|delay| Rule::FixedDelay(pb::FixedDelay { delay: Some(delay) })));
        Ok(rules.into_iter().map(|rule| pb::Rule { rule: Some(rule) }).collect())
    }

    /// The current cron expressions, now allowed to never fire.
    fn allowed(&self, current: &pb::Timing) -> Result<Vec<pb::rule::Rule>, Failure> {
        let allowed = |rule: &pb::Rule| match &rule.rule {
            Some(pb::rule::Rule::Cron(current)) => Some(cron(&current.expression, true)),
            Some(pb::rule::Rule::Quartz(current)) => Some(quartz(&current.expression, true)),
            _other => None,
        };
        let allowed: Option<Vec<_>> = current.include.iter().map(allowed).collect();
        match allowed.filter(|rules| !rules.is_empty() && !self.has_rules()) {
            Some(rules) => Ok(rules),
            None => Err(Failure::usage("--allow-never needs --cron or --quartz: other rules always fire")),
        }
    }

    fn has_rules(&self) -> bool {
        !self.every.is_empty()
            || !self.at.is_empty()
            || !self.at_local.is_empty()
            || !self.calendar_rule.is_empty()
            || self.delay.is_some()
    }

    /// Edits the excludes of each kind that a flag names (DEF-1).
    fn exclude(&self, exclude: &mut Vec<pb::Rule>, zone: &str) -> Result<(), Failure> {
        use pb::rule::Rule;
        if self.exclude_phase.is_some() && self.exclude_every.len() != 1 {
            return Err(Failure::usage("--exclude-phase needs exactly one --exclude-every"));
        }
        let mut edit = |flag, is_of_kind: fn(&Rule) -> bool, given: Vec<Change<Rule>>| {
            let is_of_kind = |rule: &pb::Rule| rule.rule.as_ref().is_some_and(is_of_kind);
            let given = entries::read(&given, |rule| Ok(pb::Rule { rule: Some(rule.clone()) }))?;
            entries::edit_kind(flag, (&mut *exclude, is_of_kind), &given, in_short)
        };
        let given = entries::read(&self.exclude_cron, |expression| Ok(cron(expression, false)))?;
        edit("--exclude-cron", |rule| matches!(rule, Rule::Cron(_)), given)?;
        let given = entries::read(&self.exclude_quartz, |expression| Ok(quartz(expression, false)))?;
        edit("--exclude-quartz", |rule| matches!(rule, Rule::Quartz(_)), given)?;
        let given = entries::read(&self.exclude_every, |length| Ok(every(*length, self.exclude_phase)))?;
        edit("--exclude-every", |rule| matches!(rule, Rule::Interval(_)), given)?;
        let given = entries::read(&self.exclude_at, |time| excluded_instant(time, zone))?;
        edit("--exclude-at", |rule| matches!(rule, Rule::AtTime(_)), given)?;
        let given = entries::read(&self.exclude_at_local, |time| Ok(Rule::AtLocalTime(time.clone())))?;
        edit("--exclude-at-local", |rule| matches!(rule, Rule::AtLocalTime(_)), given)?;
        let given =
            entries::read(&self.exclude_calendar_rule, |rule| calendar_rule(rule).map(Rule::Calendar))?;
        edit("--exclude-calendar-rule", |rule| matches!(rule, Rule::Calendar(_)), given)
    }

    /// Edits the calendars of each mode that a flag names (DEF-1).
    fn calendars(&self, calendars: &mut Vec<pb::CalendarUse>) -> Result<(), Failure> {
        use pb::calendar_use::Mode;
        for (flag, names, mode) in [
            ("--calendar", &self.calendar, Mode::Include),
            ("--exclude-calendar", &self.exclude_calendar, Mode::Exclude),
            ("--freeze-calendar", &self.freeze_calendar, Mode::Freeze),
        ] {
            let given = entries::read(names, |name| {
                Ok(pb::CalendarUse { calendar: name.clone(), mode: mode.into() })
            })?;
            let of_mode = (&mut *calendars, |used: &pb::CalendarUse| used.mode() == mode);
            entries::edit_kind(flag, of_mode, &given, |used| used.calendar.clone())?;
        }
        Ok(())
    }
}

fn interval(typed: &str) -> Result<Change<Duration>, String> {
    Change::parse(typed, |length| parse_duration(length).map_err(|error| error.to_string()))
}

fn in_short(rule: &pb::Rule) -> String {
    belfry_schedule::words::timing::short(&pb::Timing { include: vec![rule.clone()], ..Default::default() })
}

/// Reads an instant to leave out. A day would leave out only its midnight.
fn excluded_instant(time: &str, zone: &str) -> Result<pb::rule::Rule, Failure> {
    if Clock::of(zone)?.day(time).is_some() {
        return Err(Failure::usage(
            "--exclude-at leaves out one instant: add its time, or use --exclude-calendar for whole days",
        ));
    }
    Ok(pb::rule::Rule::AtTime(instant(time, zone)?))
}

fn cron(expression: &str, allow_never: bool) -> pb::rule::Rule {
    pb::rule::Rule::Cron(pb::Cron { expression: expression.to_owned(), allow_never, ..Default::default() })
}

fn quartz(expression: &str, allow_never: bool) -> pb::rule::Rule {
    pb::rule::Rule::Quartz(pb::Quartz { expression: expression.to_owned(), allow_never })
}

fn spring(expression: &str, allow_never: bool) -> pb::rule::Rule {
    let (expression, dialect) = (expression.to_owned(), pb::cron::Dialect::Spring.into());
    pb::rule::Rule::Cron(pb::Cron { expression, allow_never, dialect, ..Default::default() })
}

fn every(length: Duration, phase: Option<Duration>) -> pb::rule::Rule {
    let (every, phase) = (Some(text::proto_duration(length)), phase.map(text::proto_duration));
    pb::rule::Rule::Interval(pb::Interval { every, phase })
}

/// Reads a time to come: an instant with an offset, or a local time of a zone.
fn instant(time: &str, zone: &str) -> Result<prost_types::Timestamp, Failure> {
    Ok(text::timestamp(Clock::of(zone)?.read(time, Toward::Future)?))
}

fn calendar_rule(rule: &str) -> Result<pb::CalendarRule, Failure> {
    belfry_schedule::parse_calendar_rule(rule).map_err(|error| Failure::usage(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calendar_rules_are_lists_by_name() {
        let rule = calendar_rule("months=1,7 days=-1 weekdays=mon#1,FRI times=09:00,18:30").unwrap();
        assert_eq!((rule.months, rule.month_days), (vec![1, 7], vec![-1]));
        let weekday = |day: &str, nth| pb::Weekday { day: day.into(), nth };
        assert_eq!(rule.weekdays, [weekday("MON", 1), weekday("FRI", 0)]);
        assert_eq!(rule.times, ["09:00", "18:30"]);
        for wrong in ["", "months=1", "hours=1 times=09:00", "weekdays=MON#x times=09:00", "09:00"] {
            assert!(calendar_rule(wrong).is_err(), "{wrong}");
        }
    }
}
