//! When a schedule fires: each rule is checked by itself, and then all of them together.

use std::fmt::Arguments;
use std::time::Duration;

use belfry_proto::v1 as pb;
use belfry_timing::{
    COMPOSITION_CALENDARS_MAX, COMPOSITION_RULES_MAX, CompositionError, HORIZON_UNIX_MILLIS, NeverFiring,
    TimeOfDay, TimeZone, Timing, Weekday, Workweek, format_time,
};
use pb::rule::Rule as RuleKind;

use crate::compile::{self, Rules};
use crate::time::{check_duration, check_instant, instant, timestamp};
use crate::{Reader, Violations, names};

/// Bounds of the window that runs are spread over, in a schedule and in its namespace.
pub(crate) const SPREAD: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(24 * 3600));

pub(crate) const FIELD: &str = "schedule.timing";

/// The expression that declares a schedule without instants.
const BY_HAND: &str = "@by-hand";

/// Its normal form, which nodes and clients of all releases read: 31 February.
const NEVER: &str = "0 0 31 2 *";

/// The end of the refusal of an instant that has passed.
const ALLOW_PAST: &str = "; to run a one-off of the past at once, give `schedule create` or `set` --allow-past (allow_past in the API)";

/// Decides whether a single instant may have passed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Past {
    Refused,
    Accepted,
}

impl Reader<'_> {
    /// Reads `timing`: gives its normal form, or notes what is wrong. A rule that is stored already stays as
    /// it is: its instant may have passed, and an `H` keeps its value.
    pub fn timing(&self, given: Option<pb::Timing>, found: &mut Violations) -> Option<pb::Timing> {
        let Some(mut timing) = given else {
            found.add(FIELD, "is required: say when the schedule fires");
            return None;
        };
        if !crate::dialects::rewrite(FIELD, &mut timing, found) {
            return None;
        }
        let stored = self.stored.timing.as_ref();
        if stored == Some(&timing) && !timing.include.is_empty() {
            return Some(timing);
        }
        let zone = compile::zone(&timing, found);
        if timing.include.is_empty() {
            found.add(format_args!("{FIELD}.include"), "is empty: give at least one rule");
            return None;
        }
        let recurs = stored.is_some_and(|it| !is_by_hand(it) && !it.include.iter().all(is_single));
        if recurs && timing.include.iter().all(is_single) {
            let why = "has only single dates, which would end the recurrence: give the recurring rule too, create a second schedule, or first end it with `belfry schedule set NAME --by-hand`";
            found.add(format_args!("{FIELD}.include"), why);
            return None;
        }
        let rules = timing.include.len() + timing.exclude.len();
        if rules > COMPOSITION_RULES_MAX {
            found.add(FIELD, CompositionError::TooManyRules { found: rules });
            return None;
        }
        // Without a zone nothing else can be read; with it, everything that is wrong is said at once.
        let zone = zone?;
        timing.time_zone = zone.name().to_owned();
        if let Ok(week) = timing.workweek.parse::<Workweek>() {
            timing.workweek = week.to_string();
        }
        let stored = stored.filter(|stored| stored.time_zone == timing.time_zone);
        let before = found.count();
        let rules = Rules { zone: &zone, seed: self.seed, never: NeverFiring::Refuse };
        let (included, excluded) = stored
            .map_or((&[][..], &[][..]), |stored| (stored.include.as_slice(), stored.exclude.as_slice()));
        let include = self.rules("include", &mut timing.include, included, &rules, Past::Refused, found);
        let exclude = self.rules("exclude", &mut timing.exclude, excluded, &rules, Past::Accepted, found);
        self.calendars(&timing.calendars, found);
        for (name, at) in [("start_time", &mut timing.start_time), ("end_time", &mut timing.end_time)] {
            if let Some(at) = at {
                check_instant(format_args!("{FIELD}.{name}"), at, found);
            }
        }
        if let Some(spread) = timing.spread {
            check_duration(format_args!("{FIELD}.spread"), spread, SPREAD, found);
        }
        if found.count() == before && stored != Some(&timing) {
            self.fits_together(&timing, &zone, include.zip(exclude), found);
        }
        Some(timing)
    }

    /// Brings rules into their normal form. Gives them compiled, unless some of them are stored already or
    /// have no instants.
    fn rules(
        &self,
        list: &str,
        given: &mut [pb::Rule],
        stored: &[pb::Rule],
        rules: &Rules<'_>,
        past: Past,
        found: &mut Violations,
    ) -> Option<Vec<Timing>> {
        let read = |(index, rule): (usize, &mut pb::Rule)| {
            write_in_one_way(rule);
            if let Some(stored) = stored.iter().find(|stored| declares(rule, stored)) {
                rule.clone_from(stored);
                return None;
            }
            self.rule(format_args!("{FIELD}.{list}[{index}]"), rule, rules, past, found)
        };
        // All of them are read before one is missed, so that everything wrong is said at once.
        given.iter_mut().enumerate().map(read).collect::<Vec<_>>().into_iter().collect()
    }

    fn rule(
        &self,
        field: Arguments<'_>,
        rule: &mut pb::Rule,
        rules: &Rules<'_>,
        past: Past,
        found: &mut Violations,
    ) -> Option<Timing> {
        if let Some(RuleKind::FixedDelay(fixed)) = &rule.rule {
            let field = format_args!("{field}.fixed_delay.delay");
            match fixed.delay {
                Some(delay) => check_duration(field, delay, compile::EVERY, found),
                None => found.add(field, "is required"),
            }
            return None;
        }
        let compiled = rules.compile(field, rule, found)?;
        match &mut rule.rule {
            Some(RuleKind::Cron(cron)) => {
                let resolved = compiled.resolved_expression().unwrap_or(&cron.expression);
                cron.resolved_expression = resolved.to_owned();
            }
            Some(RuleKind::AtTime(at)) => {
                self.in_reach(format_args!("{field}.at_time"), instant(at).unwrap_or(i64::MAX), past, found);
            }
            Some(RuleKind::AtLocalTime(_)) => {
                let at = compiled.next(i64::MIN).unwrap_or(i64::MAX);
                self.in_reach(format_args!("{field}.at_local_time"), at, past, found);
            }
            Some(
                RuleKind::Quartz(_) | RuleKind::Interval(_) | RuleKind::Calendar(_) | RuleKind::FixedDelay(_),
            )
            | None => {}
        }
        Some(compiled)
    }

    fn in_reach(&self, field: Arguments<'_>, at: i64, past: Past, found: &mut Violations) {
        match self.now {
            Some(now) if at >= HORIZON_UNIX_MILLIS || (at <= now && past == Past::Refused) => {
                let hint = if (0..=now).contains(&at) { ALLOW_PAST } else { "" };
                let [shown, now] = [at, now].map(format_time);
                let why = format_args!(
                    "{shown} must be in the future (it is {now}) and before the year 2101{hint}"
                );
                found.add(field, why);
            }
            None if at >= HORIZON_UNIX_MILLIS => {
                found.add(field, format_args!("{} must be before the year 2101", format_time(at)));
            }
            Some(_) | None => {}
        }
    }

    fn calendars(&self, uses: &[pb::CalendarUse], found: &mut Violations) {
        found.limit(format_args!("{FIELD}.calendars"), uses.len(), COMPOSITION_CALENDARS_MAX, "calendars");
        for (index, used) in uses.iter().take(COMPOSITION_CALENDARS_MAX).enumerate() {
            let field = format!("{FIELD}.calendars[{index}]");
            let name = format!("{field}.calendar");
            found.take(&name, names::check_segment("calendar", &used.calendar, self.limits.name_bytes_max));
            if uses[..index].iter().any(|other| other.calendar == used.calendar) {
                found.add(&name, format_args!("`{}` is used twice: use it once", used.calendar));
            }
            found.take(format_args!("{field}.mode"), compile::mode(used));
        }
    }

    /// Checks what rules say together; each by itself is valid. Calendars are left out: they may change at
    /// any time.
    fn fits_together(
        &self,
        timing: &pb::Timing,
        zone: &TimeZone,
        compiled: Option<(Vec<Timing>, Vec<Timing>)>,
        found: &mut Violations,
    ) {
        let is_delay = |rule: &pb::Rule| matches!(rule.rule, Some(RuleKind::FixedDelay(_)));
        if timing.exclude.iter().any(is_delay) {
            found.add(format_args!("{FIELD}.exclude"), "cannot have a fixed_delay, which has no instants");
            return;
        }
        if timing.include.iter().any(is_delay) {
            let alone = timing.include.len() == 1 && timing.exclude.is_empty() && timing.calendars.is_empty();
            if !alone {
                let why = "a fixed delay cannot be combined with other rules, exclusions or calendars";
                found.add(format_args!("{FIELD}.include"), why);
            }
            if has_business_days(timing) {
                found.add(FIELD, CompositionError::NoDays);
            }
            let bounds = [&timing.start_time, &timing.end_time].map(|at| at.as_ref().and_then(instant));
            if matches!(bounds, [Some(start), Some(end)] if end <= start) {
                found.add(format_args!("{FIELD}.end_time"), "is not after start_time");
            }
            return;
        }
        let compiled = match compiled {
            Some(rules) => compile::compose(timing, zone, rules, &[], found),
            None => compile::compile_noting(timing, &[], self.seed, found),
        };
        let (from, when, may_be_empty) = match self.now {
            Some(now) => (now, " from now on", may_never_fire(timing)),
            // No instant has passed.
            None => (i64::MIN, "", allows_never(timing)),
        };
        if compiled.is_some_and(|compiled| compiled.next(from).is_none()) && !may_be_empty {
            let days = match has_business_days(timing) {
                true => "name days that exist in its workweek, or ",
                false => "",
            };
            let why = format_args!("has no instant{when}: {days}loosen its exclusions, its start or its end");
            found.add(FIELD, why);
        }
    }
}

/// Returns true if a timing may have no next instant: with `allow_never`, or if it has single instants, which
/// pass.
pub fn may_never_fire(timing: &pb::Timing) -> bool {
    allows_never(timing) || timing.include.iter().any(is_single)
}

/// Returns true if a timing counts weeks or working days.
pub(crate) fn has_business_days(timing: &pb::Timing) -> bool {
    let counts = |rule: &pb::Rule| matches!(&rule.rule, Some(RuleKind::Calendar(rule)) if rule.weeks != 0 || !rule.workdays.is_empty());
    timing.on_holiday != 0
        || !timing.workweek.is_empty()
        || timing.include.iter().chain(&timing.exclude).any(counts)
}

/// Returns true if a change of the working days can move an instant of a timing to another day.
pub fn moves(timing: &pb::Timing) -> bool {
    let is_numbered =
        |rule: &pb::Rule| matches!(&rule.rule, Some(RuleKind::Calendar(rule)) if !rule.workdays.is_empty());
    matches!(timing.on_holiday(), pb::OnHoliday::Next | pb::OnHoliday::Previous)
        || timing.include.iter().any(is_numbered)
}

/// Returns true if a timing is one single instant.
pub fn is_one_off(timing: &pb::Timing) -> bool {
    matches!(timing.include.as_slice(), [rule] if is_single(rule))
}

fn is_single(rule: &pb::Rule) -> bool {
    matches!(rule.rule, Some(RuleKind::AtTime(_) | RuleKind::AtLocalTime(_)))
}

/// Returns true if a timing has an expression with `allow_never`: it may be meant to run by hand only.
pub fn allows_never(timing: &pb::Timing) -> bool {
    timing.include.iter().any(|rule| {
        matches!(
            rule.rule,
            Some(
                RuleKind::Cron(pb::Cron { allow_never: true, .. })
                    | RuleKind::Quartz(pb::Quartz { allow_never: true, .. })
            )
        )
    })
}

/// The rule of a schedule that runs only by hand.
pub fn by_hand() -> RuleKind {
    RuleKind::Cron(pb::Cron { expression: NEVER.to_owned(), allow_never: true, ..Default::default() })
}

/// Returns true if a timing has no other rule than [`by_hand`].
pub fn is_by_hand(timing: &pb::Timing) -> bool {
    matches!(timing.include.as_slice(), [pb::Rule { rule: Some(RuleKind::Cron(cron)) }] if cron.expression == NEVER)
}

/// Writes a rule as its normal form does, as far as that follows from its text alone.
fn write_in_one_way(rule: &mut pb::Rule) {
    match &mut rule.rule {
        Some(RuleKind::Cron(cron)) if cron.expression == BY_HAND => rule.rule = Some(by_hand()),
        // Output only: a caller may send back the value of another expression.
        Some(RuleKind::Cron(cron)) => cron.resolved_expression.clear(),
        Some(RuleKind::Interval(interval)) => {
            interval.phase = interval.phase.filter(|phase| *phase != prost_types::Duration::default());
        }
        Some(RuleKind::AtTime(at)) => {
            if let Some(cut) = instant(at) {
                *at = timestamp(cut);
            }
        }
        Some(RuleKind::Calendar(rule)) => {
            for weekday in &mut rule.weekdays {
                if let Some(read) = Weekday::parse(&weekday.day) {
                    read.short_name().clone_into(&mut weekday.day);
                }
            }
            for time in &mut rule.times {
                if let Some(read) = TimeOfDay::parse(time) {
                    *time = read.to_string();
                }
            }
        }
        Some(RuleKind::Quartz(_) | RuleKind::AtLocalTime(_) | RuleKind::FixedDelay(_)) | None => {}
    }
}

/// Returns true if a rule declares the same as a stored one. The resolved `H` does not count: the cluster
/// chose it.
fn declares(rule: &pb::Rule, stored: &pb::Rule) -> bool {
    match (&rule.rule, &stored.rule) {
        (Some(RuleKind::Cron(cron)), Some(RuleKind::Cron(stored))) => {
            cron.expression == stored.expression && cron.allow_never == stored.allow_never
        }
        (rule, stored) => rule == stored,
    }
}
