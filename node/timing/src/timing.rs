//! A validated timing: the public face of this crate.

use std::{
    fmt, hash,
    sync::{Arc, OnceLock},
    time::Duration,
};

use crate::{
    calendar_rule::{CalendarRule, CalendarRuleError},
    civil::format_wall,
    clock_text::{TimeError, parse_civil},
    composition::{Composed, Composition, CompositionError},
    cron::{self, CronError, Expression, HashSeed, NeverFiring, Parsed},
    duration_text::format_duration,
    intern,
    interval::{Interval, TimingError},
    mark::Mark,
    rule::{Calendar, Cron, LocalTime, Rule, RuleKind},
    warning::Warning,
    zone::TimeZone,
};

/// The instants at which a schedule fires. Cheap to clone. Timings with equal meanings are equal, however
/// they were written.
///
/// All instants are milliseconds since the Unix epoch.
#[derive(Clone)]
pub struct Timing {
    rule: Arc<Rule>,
    /// The expression with `H` resolved.
    resolved: Option<Arc<str>>,
    warnings: Arc<[Warning]>,
    /// The warnings of a composition. They take a search, which is made when they are first asked for.
    searched: Option<Arc<OnceLock<Vec<Warning>>>>,
}

impl Timing {
    /// Reads a cron expression, a macro (`@daily`) or `@every 90s`.
    ///
    /// `hash_seed` decides the values of `H`. An expression that matches no instant before the horizon is
    /// refused, unless `never` allows it.
    pub fn parse_cron(
        expression: &str,
        zone: &TimeZone,
        never: NeverFiring,
        hash_seed: &HashSeed,
    ) -> Result<Timing, CronError> {
        match cron::parse(expression, hash_seed)? {
            Parsed::Fields(parsed) => Timing::of_expression(parsed, zone, never),
            Parsed::Every(every) => {
                let timing = Timing::every(every, Duration::ZERO)
                    .map_err(|source| CronError::EveryRange { column: 1, source })?;
                Ok(Timing { resolved: Some(expression.into()), ..timing })
            }
        }
    }

    /// Reads an expression in the dialect of Quartz and of the crate `cron`: seconds first, Sunday as 1, an optional
    /// year, and no `L`, `W` or `#`.
    ///
    /// An expression that matches no instant before the horizon is refused, unless `never` allows it.
    pub fn parse_quartz(expression: &str, zone: &TimeZone, never: NeverFiring) -> Result<Timing, CronError> {
        Timing::of_expression(cron::quartz::parse(expression)?, zone, never)
    }

    fn of_expression(parsed: Expression, zone: &TimeZone, never: NeverFiring) -> Result<Timing, CronError> {
        let cron = || Cron { expression: parsed.clone(), rule: parsed.in_zone(zone.clone()) };
        let kind = || RuleKind::Cron(Box::new(cron()));
        let rule = intern::rule(format!("{parsed} {zone}"), |canonical| Rule::new(canonical, kind()));
        let mut warnings = parsed.warnings;
        if rule.next(i64::MIN).is_none() {
            match never {
                NeverFiring::Refuse => return Err(CronError::NeverFires { expression: parsed.resolved }),
                NeverFiring::Allow => warnings.push(Warning::NeverFires),
            }
        }
        Ok(Timing { rule, resolved: Some(parsed.resolved.into()), warnings: warnings.into(), searched: None })
    }

    /// Fires at epoch + n · `every` + `phase`, independent of zones and of the begin of the schedule.
    pub fn every(every: Duration, phase: Duration) -> Result<Timing, TimingError> {
        let interval = Interval::new(every, phase)?;
        let canonical = format!("@every {} +{}", format_duration(every), format_duration(phase));
        Ok(Timing::plain(Rule::new(canonical, RuleKind::Every(interval))))
    }

    /// Fires once.
    pub fn at(unix_millis: i64) -> Timing {
        Timing::plain(Rule::at(unix_millis))
    }

    /// Fires once, when the clocks of `zone` show a civil time: `2026-12-24T18:00` or `2026-12-24T18:00:30`.
    ///
    /// A time that the clocks jump over fires at the first instant after the jump. A time that they show
    /// twice fires in the first pass.
    pub fn at_local(civil_time: &str, zone: &TimeZone) -> Result<Timing, TimeError> {
        let wall = parse_civil(civil_time)?;
        let seconds = zone.first_instant(wall);
        if seconds < 0 {
            return Err(TimeError::BeforeEpoch { text: civil_time.to_owned() });
        }
        let canonical = format!("@at {} {zone}", format_wall(wall));
        Ok(Timing::plain(Rule::new(
            canonical,
            RuleKind::AtLocal(LocalTime { wall, zone: zone.clone(), at: seconds * 1000 }),
        )))
    }

    /// Fires by a structured calendar rule.
    ///
    /// A rule that matches no instant before the horizon is refused, unless `never` allows it.
    pub fn calendar(
        rule: &CalendarRule,
        zone: &TimeZone,
        never: NeverFiring,
    ) -> Result<Timing, CalendarRuleError> {
        let written = rule.checked()?;
        let kind = || Calendar { rule: written.in_zone(zone.clone()), written: written.clone() };
        let rule = intern::rule(format!("@calendar {written} {zone}"), |canonical| {
            Rule::new(canonical, RuleKind::Calendar(Box::new(kind())))
        });
        let mut warnings = Vec::new();
        // The working days depend on the composition that the rule becomes part of.
        if written.workdays.is_empty() && rule.next(i64::MIN).is_none() {
            match never {
                NeverFiring::Refuse => {
                    return Err(CalendarRuleError::NeverFires { rule: written.to_string() });
                }
                NeverFiring::Allow => warnings.push(Warning::NeverFires),
            }
        }
        Ok(Timing { rule, resolved: None, warnings: warnings.into(), searched: None })
    }

    /// Fires by several rules, without the instants of others, within calendars and between two instants.
    ///
    /// A composition without any instant within reach of the search (TIMING-5) is refused, unless `never`
    /// allows it.
    pub fn compose(composition: &Composition, never: NeverFiring) -> Result<Timing, CompositionError> {
        composition.check()?;
        if let Some(plain) = composition.plain() {
            return Ok(plain.clone());
        }
        let composed = Composed::new(composition);
        let canonical = composed.canonical();
        let rule =
            intern::rule(canonical, |canonical| Rule::new(canonical, RuleKind::Composed(Box::new(composed))));
        let of_rules = composition.include.iter().flat_map(|timing| timing.warnings());
        // The other warnings are about fires, which an exclusion does not have.
        let of_exclusions = composition.exclude.iter().flat_map(|timing| timing.warnings());
        let misread = of_exclusions.filter(|warning| {
            matches!(warning, Warning::LooksLikeQuartz { .. } | Warning::StepAfterName { .. })
        });
        let warnings = of_rules.chain(misread).cloned().collect();
        if matches!(never, NeverFiring::Refuse) && rule.next(i64::MIN).is_none() {
            return Err(CompositionError::NeverFires);
        }
        Ok(Timing { rule, resolved: None, warnings, searched: Some(Arc::default()) })
    }

    fn plain(rule: Rule) -> Timing {
        Timing { rule: Arc::new(rule), resolved: None, warnings: Arc::default(), searched: None }
    }

    /// The first fire strictly after `after_unix_millis`, or `None` if there is none before the horizon.
    pub fn next(&self, after_unix_millis: i64) -> Option<i64> {
        self.rule.next(after_unix_millis)
    }

    /// The last fire strictly before `before_unix_millis`, or `None` if there is none since the epoch.
    pub fn previous(&self, before_unix_millis: i64) -> Option<i64> {
        self.rule.previous(before_unix_millis)
    }

    /// The fires in `(after, until]`, strictly increasing, computed as they are asked for.
    pub fn between(&self, after: i64, until: i64) -> impl Iterator<Item = i64> + '_ {
        let first = self.next(after);
        std::iter::successors(first, |fire| self.next(*fire)).take_while(move |fire| *fire <= until)
    }

    /// The fires in `(after, until]`, from the last to the first.
    pub fn between_rev(&self, after: i64, until: i64) -> impl Iterator<Item = i64> + '_ {
        let last = self.previous(until.saturating_add(1));
        std::iter::successors(last, |fire| self.previous(*fire)).take_while(move |fire| *fire > after)
    }

    /// Number of fires in `(after, until]`, but not more than `at_most`. The work is in proportion to the
    /// answer.
    pub fn count_between(&self, after: i64, until: i64, at_most: usize) -> usize {
        self.between(after, until).take(at_most).count()
    }

    /// The name of the freeze calendar that covers an instant. No run may start for that instant (COMP-3).
    pub fn frozen_by(&self, instant: i64) -> Option<&str> {
        self.freeze_at(instant).map(|(calendar, _)| calendar)
    }

    /// The calendar that freezes an instant, with the first instant outside of it.
    pub fn freeze_at(&self, instant: i64) -> Option<(&str, i64)> {
        match &self.rule.kind {
            RuleKind::Composed(composed) => composed.freeze_at(instant),
            RuleKind::Cron(_)
            | RuleKind::Calendar(_)
            | RuleKind::Every(_)
            | RuleKind::At(_)
            | RuleKind::AtLocal(_) => None,
        }
    }

    /// The effect of a change of the clocks on the fire at `instant`. `None` if there is no effect, or no
    /// fire.
    pub fn mark(&self, instant: i64) -> Option<Mark> {
        let fires = self.next(instant.checked_sub(1)?) == Some(instant);
        if fires { self.rule.mark(instant) } else { None }
    }

    /// The timing in plain English sentences, so that people can check it.
    pub fn describe(&self) -> String {
        self.rule.describe()
    }

    /// A single rule in a few words, without its zone: `at 09:00 on Monday to Friday`.
    pub fn phrase(&self) -> String {
        self.rule.phrase()
    }

    /// Warnings about the text, which always hold.
    pub fn warnings(&self) -> &[Warning] {
        let Some(searched) = &self.searched else { return &self.warnings };
        searched.get_or_init(|| {
            let never = self.next(i64::MIN).is_none().then_some(Warning::NeverFires);
            self.warnings.iter().cloned().chain(never).collect()
        })
    }

    /// Warnings that hold at `instant`: times that the next change of the clocks doubles, delays or drops,
    /// and compositions that leave nothing for a year. They are not part of [`Timing::warnings`].
    pub fn warnings_from(&self, instant: i64) -> Vec<Warning> {
        self.rule.warnings_from(instant)
    }

    /// Warnings about settings that do not fit together. [`Timing::warnings_from`] has them too, but these need no search.
    pub fn mismatches(&self, instant: i64) -> Vec<Warning> {
        self.composed().map(|composed| composed.mismatches(instant)).unwrap_or_default()
    }

    /// A sentence about the calendar or the day off that leaves out an instant.
    pub fn why_left_out(&self, instant: i64) -> Option<String> {
        self.composed()?.why_left_out(instant)
    }

    pub(crate) fn composed(&self) -> Option<&Composed> {
        let RuleKind::Composed(composed) = &self.rule.kind else { return None };
        Some(composed)
    }

    /// The expression with `H` resolved, or `None` if the timing has no expression.
    pub fn resolved_expression(&self) -> Option<&str> {
        self.resolved.as_deref()
    }

    /// The zone by whose clocks it fires. A composition has that of its schedule, and a timing that no zone
    /// moves has none.
    pub fn time_zone(&self) -> Option<&TimeZone> {
        self.rule.kind.time_zone()
    }

    pub(crate) fn rule(&self) -> &Arc<Rule> {
        &self.rule
    }

    /// A text for keys of caches, not for people. Timings with equal meanings have equal texts, and `==`
    /// compares these.
    pub fn canonical(&self) -> &str {
        self.rule.canonical()
    }
}

impl PartialEq for Timing {
    fn eq(&self, other: &Timing) -> bool {
        self.canonical() == other.canonical()
    }
}

impl Eq for Timing {}

impl hash::Hash for Timing {
    fn hash<H: hash::Hasher>(&self, state: &mut H) {
        self.canonical().hash(state);
    }
}

impl fmt::Debug for Timing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Timing({})", self.canonical())
    }
}
