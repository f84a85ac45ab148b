//! The timing of a schedule.

use std::time::{Duration, SystemTime};

use belfry_schedule::duration;
use pb::calendar_use::Mode;

use super::{Rule, Schedule};
use crate::pb;

pub use pb::OnHoliday;

impl Schedule {
    /// Adds a rule: the schedule runs at the instants of all of them.
    pub fn and(self, rule: impl Into<Rule>) -> Self {
        self.rule("include", rule.into(), |timing| &mut timing.include)
    }

    /// Leaves out the instants of a rule. They have no row in the ledger.
    pub fn exclude(self, rule: impl Into<Rule>) -> Self {
        self.rule("exclude", rule.into(), |timing| &mut timing.exclude)
    }

    /// The zone whose clocks count, such as `Europe/Berlin`. Default: UTC.
    pub fn tz(self, zone: impl Into<String>) -> Self {
        self.timing(|timing| timing.time_zone = zone.into())
    }

    /// No instant before this one.
    pub fn start(self, instant: impl Into<SystemTime>) -> Self {
        self.timing(|timing| timing.start_time = Some(instant.into().into()))
    }

    /// No instant at or after this one.
    pub fn end(self, instant: impl Into<SystemTime>) -> Self {
        self.timing(|timing| timing.end_time = Some(instant.into().into()))
    }

    /// Begins each run up to this long after its instant, so that not all schedules begin at once. The offset is the
    /// schedule's own and never changes.
    pub fn spread(self, spread: impl Into<Option<Duration>>) -> Self {
        self.part("spread", |timing| timing.spread = spread.into().map(duration))
    }

    /// Only instants inside this calendar.
    pub fn calendar(self, name: impl Into<String>) -> Self {
        self.uses(name.into(), Mode::Include)
    }

    /// No instants inside this calendar.
    pub fn exclude_calendar(self, name: impl Into<String>) -> Self {
        self.uses(name.into(), Mode::Exclude)
    }

    /// Skips the instants inside this calendar, with a row that says so.
    pub fn freeze_calendar(self, name: impl Into<String>) -> Self {
        self.uses(name.into(), Mode::Freeze)
    }

    /// Skips or moves the instants that do not fall on a working day: a day of the [workweek](Self::workweek) that is in no
    /// [excluded calendar](Self::exclude_calendar).
    pub fn on_holiday(self, policy: OnHoliday) -> Self {
        self.part("on_holiday", |timing| timing.set_on_holiday(policy))
    }

    /// The days of the week that can be working days, such as `SUN-THU`. Default: `MON-FRI`.
    pub fn workweek(self, days: impl Into<String>) -> Self {
        self.part("workweek", |timing| timing.workweek = days.into())
    }

    fn uses(self, calendar: String, mode: Mode) -> Self {
        self.part("calendars", |timing| {
            timing.calendars.push(pb::CalendarUse { calendar, mode: mode.into() });
        })
    }

    fn rule(mut self, list: &str, rule: Rule, of: fn(&mut pb::Timing) -> &mut Vec<pb::Rule>) -> Self {
        let rule = rule.read().unwrap_or_else(|why| {
            self.found.add(format_args!("schedule.timing.{list}"), why);
            // Keep its place: the other rules are still checked.
            Rule::never().read().unwrap_or_default()
        });
        self.timing(|timing| of(timing).push(rule))
    }

    /// Names the rules, their zone and their limits together (DECLARE-1).
    fn timing(self, set: impl FnOnce(&mut pb::Timing)) -> Self {
        let named = ["exclude", "time_zone", "start_time", "end_time"];
        named.into_iter().fold(self.part("include", set), |schedule, field| schedule.part(field, |_| ()))
    }

    fn part(self, field: &str, set: impl FnOnce(&mut pb::Timing)) -> Self {
        self.set(&format!("timing.{field}"), |schedule| set(schedule.timing.get_or_insert_default()))
    }
}
