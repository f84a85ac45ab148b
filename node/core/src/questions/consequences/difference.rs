//! Compares the ends of two plays: one with the actions, and one without.

use std::collections::BTreeSet;

use super::{Consequences, Fate, Work};
use crate::data::coverage::{PeriodKind, Window};
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::run::{Ending, Reason, Run, Trigger};
use crate::data::schedule::Schedule;
use crate::rules::State;

pub(super) fn between(before: &State, with: &State, without: &State) -> Consequences {
    let mut difference = Difference { before, with, without, found: Consequences::default() };
    let schedules = || with.schedule_ids_from(ScheduleId(0)).filter_map(|id| with.schedule(id));
    let mut changed = BTreeSet::new();
    for schedule in schedules() {
        let count = difference.found.work.len();
        difference.add_runs(schedule);
        difference.add_periods(schedule);
        difference.add_stale(schedule);
        if difference.found.work.len() > count {
            changed.insert(with.declared(schedule.id));
        }
    }
    for schedule in schedules() {
        if with.named_by(schedule).any(|(upstream, _)| changed.contains(&upstream.id)) {
            difference.add_still_waiting(schedule);
        }
    }
    difference.found
}

struct Difference<'a> {
    before: &'a State,
    with: &'a State,
    without: &'a State,
    found: Consequences,
}

impl Difference<'_> {
    fn add_runs(&mut self, schedule: &Schedule) {
        for run in self.with.rows(schedule.id) {
            let Some(fate) = self.fate_of(run) else { continue };
            self.found.add(fate, &schedule.key, one(run.nominal_at));
            if fate == Fate::Redoes && run.state.ending().is_none() {
                self.found.add(Fate::Waits, &schedule.key, one(run.nominal_at));
            }
        }
    }

    /// Adds the runs that wait either way. If `close` waits for Lyon and Paris, a repeat of Lyon says that it still waits.
    fn add_still_waiting(&mut self, schedule: &Schedule) {
        for run in self.with.active_runs(schedule.id) {
            if self.otherwise(run).is_some_and(|other| other.state.ending().is_none()) {
                self.found.add(Fate::Waits, &schedule.key, one(run.nominal_at));
            }
        }
    }

    /// The counterpart of a run at the end of the play without the actions.
    fn otherwise(&self, run: &Run) -> Option<&Run> {
        self.without.run_at(run.schedule, run.nominal_at, run.series())
    }

    fn fate_of(&self, run: &Run) -> Option<Fate> {
        let was_over = self.before.run(run.id).is_some_and(|then| then.state.ending().is_some());
        let otherwise = self.otherwise(run);
        let fate = end_of(run)?;
        if was_over || otherwise.and_then(end_of) == Some(fate) {
            return None;
        }
        Some(match (fate, otherwise) {
            (Fate::Starts, Some(_)) => Fate::Releases,
            // A run that a pause or a freeze holds back does its work later.
            (Fate::Starts | Fate::Waits, None) if self.redoes(run) => Fate::Redoes,
            _other => fate,
        })
    }

    /// Reports whether the work of a new run is done already, or may be.
    ///
    /// An extra run has no period, and counts as the work of the newest one. So one at 09:00 redoes work if the run of
    /// 02:00 has succeeded or is still under way.
    fn redoes(&self, run: &Run) -> bool {
        if self.before.schedule(run.schedule).is_none() {
            return false;
        }
        let window = run.window();
        if self.before.schedule(run.schedule).is_some_and(|it| it.has_open_doubt(window)) {
            return true;
        }
        if !window.is_empty() {
            let periods = self.before.periods_alone(run.schedule);
            return periods
                .spans(window)
                .any(|span| span.kind == PeriodKind::Done || span.kind.is_possibly_done())
                || self
                    .with
                    .unknown_runs(run.schedule)
                    .any(|other| !other.window().within(window).is_empty());
        }
        if run.trigger == Trigger::Manual {
            let periods = self.without.periods_alone(run.schedule);
            let newest = periods.state_at(periods.handed_until());
            let last = Window::of_range(periods.handed_until(), periods.handed_until().next());
            let is_doubted = self.without.schedule(run.schedule).is_some_and(|it| it.has_open_doubt(last));
            return !run.has_own_values()
                && (is_doubted || matches!(newest, Some(PeriodKind::Done | PeriodKind::Unknown)));
        }
        let rows = self.with.rows_from(run.schedule, run.nominal_at);
        rows.take_while(|other| other.nominal_at == run.nominal_at)
            .filter(|other| other.id < run.id && other.window().is_empty())
            .any(|other| matches!(other.state.ending(), Some(Ending::Succeeded | Ending::Unknown(_))))
    }

    /// Adds the runs that become stale. A mark that goes without a new success gives up the rerun.
    fn add_stale(&mut self, schedule: &Schedule) {
        let Some(otherwise) = self.without.schedule(schedule.id) else { return };
        let has = |it: &Schedule, window: &Window| it.stale_windows().binary_search(window).is_ok();
        for window in schedule.stale_windows().iter().filter(|window| !has(otherwise, window)) {
            self.found.add(Fate::MakesStale, &schedule.key, one(window.end));
        }
        if schedule.counters.succeeded > otherwise.counters.succeeded {
            return;
        }
        for window in self.before.schedule(schedule.id).into_iter().flat_map(Schedule::stale_windows) {
            if has(otherwise, window) && !has(schedule, window) {
                self.found.add(Fate::Excuses, &schedule.key, one(window.end));
            }
        }
    }

    fn add_periods(&mut self, schedule: &Schedule) {
        if schedule.coverage().is_none() || self.without.schedule(schedule.id).is_none() {
            return;
        }
        let with = self.with.periods_alone(schedule.id);
        let without = self.without.periods_alone(schedule.id);
        let is_given_up = |kind: PeriodKind| kind.is_excused() || kind == PeriodKind::PossiblyDone;
        let not_needed = self.with.rows(schedule.id).filter(|run| self.fate_of(run) == Some(Fate::NotNeeded));
        let not_needed: Vec<_> = not_needed.map(Run::window).collect();
        let mut add = |fate: Fate, parts: Vec<Window>, fits: &dyn Fn(PeriodKind) -> bool| {
            for span in parts.into_iter().flat_map(|part| with.spans(part)).filter(|span| fits(span.kind)) {
                let work = Work { first_at: span.first, last_at: span.end, count: span.count.into() };
                self.found.add(fate, &schedule.key, work);
            }
        };
        let wanted = without.parts(Window::ALL, |kind| !is_given_up(kind));
        add(Fate::Excuses, not_needed.into_iter().fold(wanted, cut_out), &is_given_up);
        add(Fate::Owes, without.parts(Window::ALL, |kind| !kind.is_owed()), &PeriodKind::is_owed);
        // Merged and paused periods keep their kinds, and nobody is asked about them any more.
        if schedule.is_deleted() {
            let listed = self.without.undecided(schedule.id).into_iter().filter(|(_, now)| !now.is_owed());
            let listed: Vec<_> = listed.map(|(span, _)| span).collect();
            let mut paused = self.without.paused_work(schedule.id);
            paused.retain(|span| !listed.iter().any(|it| it.window().shares_work(span.window())));
            for span in listed.into_iter().chain(paused) {
                let work = Work { first_at: span.first, last_at: span.end, count: span.count.into() };
                self.found.add(Fate::Excuses, &schedule.key, work);
            }
        }
    }
}

/// The fate of a run, taken by itself.
fn end_of(run: &Run) -> Option<Fate> {
    match run.state.ending() {
        None => Some(Fate::Waits),
        // A row without an attempt records work that was done by hand.
        Some(Ending::Succeeded) => (run.attempt.0 > 0).then_some(Fate::Starts),
        Some(Ending::Skipped(Reason::NotNeeded)) => Some(Fate::NotNeeded),
        Some(Ending::Skipped(_) | Ending::Cancelled(_) | Ending::Expired) => Some(Fate::Skips),
        Some(Ending::Merged { .. } | Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_)) => None,
    }
}

fn cut_out(parts: Vec<Window>, hole: Window) -> Vec<Window> {
    if hole.is_empty() {
        return parts;
    }
    let sides = [Window::new(Window::ALL.start, hole.start), Window::new(hole.end, Window::ALL.end)];
    parts
        .into_iter()
        .flat_map(|part| sides.map(|side| part.within(side)))
        .filter(|part| !part.is_empty())
        .collect()
}

fn one(at: UnixMillis) -> Work {
    Work { first_at: at, last_at: at, count: 1 }
}
