//! Compositions: several rules, minus others, within calendars and between two instants, as one timing.
//!
//! ```text
//! fires = ( include ∪ … ) \ ( exclude ∪ … ) ∩ include calendars \ exclude calendars ∩ [start_at, end_at)
//! ```
//!
//! - COMP-1: several includes on one instant are one fire.
//! - COMP-2: an exclude rule takes away exactly the instants at which it would fire alone, by its own zone
//!   and daylight-saving rule.
//! - COMP-3: instants inside a freeze calendar stay instants. They are shown and counted, and their runs are
//!   skipped with a reason.
//! - COMP-4: a composition of one include and nothing else is that include.
//! - COMP-5: instants move to working days first. Excludes, included calendars and bounds judge the moved instants.

mod comparison;
mod dense;
mod error;
mod search;

use std::sync::Arc;

use crate::{
    Calendar, Coverage, HORIZON_UNIX_MILLIS, OnHoliday, Timing, Workweek, format_time,
    rule::{self, Cron, Rule, RuleKind},
    wall::{DstRule, WallRule, Working},
    zone::TimeZone,
};

pub use self::{
    comparison::{ChangedFires, Comparison},
    error::CompositionError,
    search::SEARCH_QUESTIONS_MAX,
};

/// The most rules of one composition, includes and excludes together.
pub const COMPOSITION_RULES_MAX: usize = 64;

/// The most calendars of one composition.
pub const COMPOSITION_CALENDARS_MAX: usize = 16;

/// The parts of a composed timing. [`Timing::compose`] checks them.
#[derive(Clone, Debug)]
pub struct Composition {
    /// Rules whose instants fire. There must be one.
    pub include: Vec<Timing>,
    /// Rules whose instants are taken away.
    pub exclude: Vec<Timing>,
    /// Calendars that limit or freeze the instants.
    pub calendars: Vec<CalendarUse>,
    /// The first instant that may fire.
    pub start_at: Option<i64>,
    /// The first instant after that which may not fire.
    pub end_at: Option<i64>,
    /// The zone of the schedule. Calendars without a zone have their days there.
    pub zone: TimeZone,
    /// The days of the week that can be working days. `None` is Monday to Friday.
    pub workweek: Option<Workweek>,
    /// The fate of instants on other days. `None` leaves them where they are.
    pub on_holiday: Option<OnHoliday>,
}

/// A calendar and its effect on a timing.
#[derive(Clone, Debug)]
pub struct CalendarUse {
    /// The calendar.
    pub calendar: Arc<Calendar>,
    /// The effect.
    pub mode: CalendarMode,
}

/// The effect of a calendar on a timing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CalendarMode {
    /// Only instants inside it fire.
    Include,
    /// No instant inside it fires.
    Exclude,
    /// Instants inside it stay, and their rows say why no run started ([`Timing::frozen_by`]).
    Freeze,
}

impl Composition {
    /// A composition of these rules alone, for a schedule in `zone`.
    pub fn of(include: Vec<Timing>, zone: TimeZone) -> Composition {
        Composition {
            include,
            exclude: vec![],
            calendars: vec![],
            start_at: None,
            end_at: None,
            zone,
            workweek: None,
            on_holiday: None,
        }
    }

    /// The only rule, if there is nothing else (COMP-4).
    pub(crate) fn plain(&self) -> Option<&Timing> {
        let (first, rest) = self.include.split_first()?;
        let is_bare = self.exclude.is_empty()
            && self.calendars.is_empty()
            && self.workweek.is_none()
            && self.on_holiday.is_none();
        let is_open = self.start_at.is_none() && self.end_at.is_none();
        (is_bare && is_open && rest.iter().all(|other| other == first)).then_some(first)
    }

    /// Reports whether its instants depend on working days.
    fn has_working_days(&self) -> bool {
        let mut rules =
            self.include.iter().chain(&self.exclude).flat_map(|timing| timing.rule().wall_rules());
        self.on_holiday.is_some() || rules.any(|rule| !rule.walker.days.numbers().is_empty())
    }

    /// Refuses a composition that breaks a limit.
    pub(crate) fn check(&self) -> Result<(), CompositionError> {
        let rules = self.include.len() + self.exclude.len();
        if self.include.is_empty() {
            return Err(CompositionError::NoInclude);
        }
        if rules > COMPOSITION_RULES_MAX {
            return Err(CompositionError::TooManyRules { found: rules });
        }
        if self.calendars.len() > COMPOSITION_CALENDARS_MAX {
            return Err(CompositionError::TooManyCalendars { found: self.calendars.len() });
        }
        let is_composed = |timing: &Timing| matches!(timing.rule().kind, RuleKind::Composed(_));
        if self.plain().is_none() && self.include.iter().chain(&self.exclude).any(is_composed) {
            return Err(CompositionError::Nested);
        }
        if self.workweek.is_some() && !self.has_working_days() {
            return Err(CompositionError::WorkweekUnused);
        }
        if let Some(on_holiday) = self.on_holiday {
            for timing in &self.include {
                let dst = timing.rule().wall_rules().first().ok_or(CompositionError::NoDays)?.dst;
                if dst == DstRule::Wildcard && on_holiday != OnHoliday::Skip {
                    return Err(CompositionError::RhythmMoved);
                }
            }
        }
        match (self.start_at, self.end_at) {
            (Some(start_at), Some(end_at)) if start_at >= end_at => {
                Err(CompositionError::EndBeforeStart { start_at, end_at })
            }
            (Some(_), Some(_)) | (Some(_), None) | (None, Some(_)) | (None, None) => Ok(()),
        }
    }
}

/// A checked composition.
pub(crate) struct Composed {
    pub(crate) include: Vec<Arc<Rule>>,
    pub(crate) exclude: Vec<Arc<Rule>>,
    pub(crate) calendars: Vec<Covered>,
    pub(crate) start_at: Option<i64>,
    pub(crate) end_at: Option<i64>,
    pub(crate) zone: TimeZone,
    /// The workweek, if its instants depend on working days.
    pub(crate) workweek: Option<Workweek>,
    pub(crate) on_holiday: Option<OnHoliday>,
}

/// A calendar in use.
pub(crate) struct Covered {
    pub(crate) mode: CalendarMode,
    pub(crate) name: String,
    pub(crate) coverage: Coverage,
    pub(crate) zone_of_dates: Option<TimeZone>,
    canonical: String,
}

impl Composed {
    pub(crate) fn new(composition: &Composition) -> Composed {
        let zone = composition.zone.clone();
        let workweek = composition.has_working_days().then(|| composition.workweek.unwrap_or_default());
        let covered = |used: &CalendarUse| Covered {
            mode: used.mode,
            name: used.calendar.name().to_owned(),
            // A holiday is a date. In another zone it would take away a part of the working day beside it.
            coverage: match workweek.is_some() && used.mode == CalendarMode::Exclude {
                true => used.calendar.coverage_by_date(&zone),
                false => used.calendar.coverage(&zone),
            },
            zone_of_dates: used.calendar.zone_of_dates().cloned(),
            canonical: format!("{:?} {}", used.mode, used.calendar.canonical(&zone)),
        };
        let mut calendars: Vec<Covered> = composition.calendars.iter().map(covered).collect();
        calendars.sort_by(|one, other| one.canonical.cmp(&other.canonical));
        calendars.dedup_by(|one, other| one.canonical == other.canonical);
        let (mut include, mut exclude) = (rules(&composition.include), rules(&composition.exclude));
        let Composition { start_at, end_at, on_holiday, .. } = *composition;
        if let Some(week) = workweek {
            let excluded = calendars.iter().filter(|used| used.mode == CalendarMode::Exclude);
            let is_moving = matches!(on_holiday, Some(OnHoliday::Next | OnHoliday::Previous));
            let walkers =
                composition.include.iter().flat_map(|it| it.rule().wall_rules()).map(|it| &it.walker);
            let movable = walkers.filter(|walker| is_moving || !walker.days.numbers().is_empty());
            let times: Vec<_> = movable.map(|walker| &walker.times).collect();
            let holidays = excluded.map(|used| used.coverage.days_off(&zone, &times)).collect();
            let uses = composition.calendars.iter().filter(|used| used.mode == CalendarMode::Exclude);
            let declared =
                uses.map(|used| used.calendar.working_months.clone()).filter(|it| !it.is_empty()).collect();
            let working = Arc::new(Working { week, holidays, declared });
            include.iter_mut().for_each(|rule| *rule = on_working_days(rule, &working, on_holiday));
            exclude.iter_mut().for_each(|rule| *rule = on_working_days(rule, &working, None));
        }
        Composed { include, exclude, calendars, start_at, end_at, zone, workweek, on_holiday }
    }

    /// A text that identifies the meaning.
    pub(crate) fn canonical(&self) -> String {
        let rules =
            |rules: &[Arc<Rule>]| rules.iter().map(|rule| rule.canonical()).collect::<Vec<_>>().join(" | ");
        let calendars: Vec<&str> = self.calendars.iter().map(|used| used.canonical.as_str()).collect();
        let end = |at: Option<i64>| at.map_or_else(|| "..".to_owned(), format_time);
        let working = self.workweek.map(|week| format!(" working {week} {:?}", self.on_holiday));
        format!(
            "@compose {} [{}] minus [{}] calendars [{}] from {} until {}{}",
            self.zone,
            rules(&self.include),
            rules(&self.exclude),
            calendars.join(" | "),
            end(self.start_at),
            end(self.end_at),
            working.unwrap_or_default(),
        )
    }

    /// The calendar that freezes an instant for longest, and the first instant that is outside of it.
    pub(crate) fn freeze_at(&self, instant: i64) -> Option<(&str, i64)> {
        let freezes = self.calendars.iter().filter(|used| used.mode == CalendarMode::Freeze);
        let ends = freezes.filter(|used| used.coverage.contains(instant));
        let ends = ends.map(|used| (used.name.as_str(), used.coverage.next_outside(instant)));
        ends.max_by_key(|(_, end)| *end)
    }

    /// The working days, if its instants depend on them.
    pub(crate) fn working(&self) -> Option<&Working> {
        self.workweek?;
        let mut rules = self.include.iter().chain(&self.exclude).flat_map(|rule| rule.wall_rules());
        Some(&rules.next()?.walker.days.business.as_ref()?.working)
    }

    /// A sentence about the calendar or the day off that leaves out an instant.
    pub(crate) fn why_left_out(&self, instant: i64) -> Option<String> {
        for Covered { mode, name, coverage, .. } in &self.calendars {
            match (mode, coverage.contains(instant)) {
                (CalendarMode::Exclude, true) => return Some(format!("Calendar {name} excludes that time.")),
                (CalendarMode::Include, false) => {
                    return Some(format!("That time is outside calendar {name}."));
                }
                (CalendarMode::Exclude | CalendarMode::Include | CalendarMode::Freeze, _) => {}
            }
        }
        let is_working_day = self.working()?.contains(self.zone.date_at(instant));
        (!is_working_day).then(|| "That day is not a working day.".to_owned())
    }

    /// The bounds of all instants that may fire, half-open (TIMING-3).
    fn bounds(&self) -> (i64, i64) {
        let start = self.start_at.map_or(0, |at| at.max(0));
        (start, self.end_at.map_or(HORIZON_UNIX_MILLIS, |at| at.min(HORIZON_UNIX_MILLIS)))
    }
}

/// A rule with the working days of its composition.
fn on_working_days(rule: &Arc<Rule>, working: &Arc<Working>, on_holiday: Option<OnHoliday>) -> Arc<Rule> {
    let bound = |rule: &WallRule| {
        let mut rule = rule.clone();
        let business = rule.walker.days.business.get_or_insert_default();
        (business.working, business.on_holiday) = (working.clone(), on_holiday);
        rule
    };
    let kind = match &rule.kind {
        RuleKind::Cron(cron) => {
            RuleKind::Cron(Box::new(Cron { expression: cron.expression.clone(), rule: bound(&cron.rule) }))
        }
        RuleKind::Calendar(calendar) => RuleKind::Calendar(Box::new(rule::Calendar {
            written: calendar.written.clone(),
            rule: bound(&calendar.rule),
        })),
        RuleKind::Every(_) | RuleKind::At(_) | RuleKind::AtLocal(_) | RuleKind::Composed(_) => {
            return rule.clone();
        }
    };
    Arc::new(Rule::new(rule.canonical().to_owned(), kind))
}

/// The rules sorted and without repetitions, because their order has no meaning.
fn rules(timings: &[Timing]) -> Vec<Arc<Rule>> {
    let mut rules: Vec<Arc<Rule>> = timings.iter().map(|timing| timing.rule().clone()).collect();
    rules.sort_by(|one, other| one.canonical().cmp(other.canonical()));
    rules.dedup_by(|one, other| one.canonical() == other.canonical());
    rules
}
