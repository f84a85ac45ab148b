//! The rules of a timing.

use std::time::{Duration, SystemTime};

use belfry_schedule::{duration, parse_calendar_rule};
use pb::rule::Rule as RuleKind;

use crate::pb;

/// A rule that names instants: a cron expression, an interval, a calendar rule or a single instant.
///
/// ```
/// # use belfry_sdk::{Rule, Schedule};
/// let schedule = Schedule::cron("0 9 * * 1-5")
///     .and(Rule::calendar_rule("days=-1 times=18:00"))
///     .exclude(Rule::cron("* * 24-26 12 *"))
///     .tz("Europe/Berlin")
///     .handler("invoice", &());
/// # schedule.into_request("default").unwrap();
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Rule(Result<RuleKind, String>);

impl Rule {
    /// The instants of a cron expression, by the clocks of the schedule's zone.
    pub fn cron(expression: impl Into<String>) -> Self {
        Self(Ok(RuleKind::Cron(pb::Cron { expression: expression.into(), ..Default::default() })))
    }

    /// The instants of an expression in the dialect of Quartz and of the crate `cron`: seconds first, Sunday as 1, and
    /// an optional year. `0 0 9 ? * 2-6` is Monday to Friday at 9. `L`, `W` and `#` need [`Rule::cron`].
    pub fn quartz(expression: impl Into<String>) -> Self {
        Self(Ok(RuleKind::Quartz(pb::Quartz { expression: expression.into(), allow_never: false })))
    }

    /// A fixed interval from 1 s to 366 days, counted from 1970-01-01T00:00:00Z. So it does not begin anew with a
    /// deploy.
    #[must_use]
    pub fn every(interval: Duration) -> Self {
        Self(Ok(RuleKind::Interval(pb::Interval { every: Some(duration(interval)), phase: None })))
    }

    /// One instant, as the standard library, `jiff`, `chrono` or `time` express it.
    pub fn at(instant: impl Into<SystemTime>) -> Self {
        Self(Ok(RuleKind::AtTime(instant.into().into())))
    }

    /// One instant by the clocks of the schedule's zone: `2026-12-24T18:00`.
    pub fn at_local(civil: impl Into<String>) -> Self {
        Self(Ok(RuleKind::AtLocalTime(civil.into())))
    }

    /// Times on matching days, in the words of the flag `--calendar-rule`: `days=-1 times=09:00` is the last day of each
    /// month at 9.
    pub fn calendar_rule(rule: impl AsRef<str>) -> Self {
        Self(parse_calendar_rule(rule.as_ref()).map(RuleKind::Calendar).map_err(|error| error.to_string()))
    }

    /// This long after the end of the last run. It cannot stand beside other rules.
    #[must_use]
    pub fn delay(delay: Duration) -> Self {
        Self(Ok(RuleKind::FixedDelay(pb::FixedDelay { delay: Some(duration(delay)) })))
    }

    /// No instant: the schedule runs by triggers alone.
    #[must_use]
    pub fn never() -> Self {
        Self(Ok(belfry_schedule::by_hand()))
    }

    /// Shifts an interval: `Rule::every(hour).phase(5 * minute)` fires at 5 past. Another rule with a phase is a mistake,
    /// which [`Schedule::into_request`](crate::Schedule::into_request) reports.
    #[must_use]
    pub fn phase(self, phase: Duration) -> Self {
        Self(self.0.and_then(|rule| match rule {
            RuleKind::Interval(interval) => {
                Ok(RuleKind::Interval(pb::Interval { phase: Some(duration(phase)), ..interval }))
            }
            RuleKind::Cron(_)
            | RuleKind::Quartz(_)
            | RuleKind::AtTime(_)
            | RuleKind::AtLocalTime(_)
            | RuleKind::Calendar(_)
            | RuleKind::FixedDelay(_) => {
                Err("has a phase, which applies only to an interval: use it with `Rule::every(…)`".to_owned())
            }
        }))
    }

    /// Accepts a cron or Quartz expression that never fires. Other rules stay as they are.
    #[must_use]
    pub fn allow_never(mut self) -> Self {
        if let Ok(
            RuleKind::Cron(pb::Cron { allow_never, .. }) | RuleKind::Quartz(pb::Quartz { allow_never, .. }),
        ) = &mut self.0
        {
            *allow_never = true;
        }
        self
    }

    /// The message of the contract, or the reason why the text is no rule.
    pub(super) fn read(self) -> Result<pb::Rule, String> {
        self.0.map(|rule| pb::Rule { rule: Some(rule) })
    }
}

impl From<RuleKind> for Rule {
    fn from(rule: RuleKind) -> Self {
        Self(Ok(rule))
    }
}
