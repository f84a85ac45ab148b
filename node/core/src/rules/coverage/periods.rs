//! The time of a schedule by state, as rules and questions read it.

use std::iter::empty;

use crate::data::coverage::{Coverage, PeriodKind, Periods, Window};
use crate::data::feature::Feature;
use crate::data::ids::ScheduleId;
use crate::data::run::{Ending, Run};
use crate::data::schedule::Schedule;
use crate::rules::State;

/// Number of rows among which to look for the run that did the work of a period. More than a schedule keeps by default.
const LOOKED_AT_MAX: usize = 2048;

impl State {
    /// The time of a schedule, by state. Below feature level 7 it is computed from the rows.
    ///
    /// It reads downstream schedules to learn which owed periods need a person. [`State::periods_alone`] is cheaper.
    ///
    /// # Panics
    /// If the schedule does not exist.
    pub fn periods(&self, id: ScheduleId) -> Periods {
        if !self.has(Feature::AwaitedOwedTime) {
            return self.periods_alone(id);
        }
        let mut periods = self.periods_alone(id);
        if periods.owes_without_pressing() {
            periods.set_awaited(self.awaited_time(&self.slots[&id].schedule));
        }
        periods
    }

    /// The periods of a schedule, without reading downstream ones. Only its own rules decide which owed periods need a person.
    pub fn periods_alone(&self, id: ScheduleId) -> Periods {
        self.periods_beside(&self.slots[&id].schedule, self.unknown_runs(id))
    }

    /// The time of a schedule, as if only some of its UNKNOWN runs were unsettled.
    pub(crate) fn periods_beside<'a>(
        &'a self,
        schedule: &Schedule,
        unknown: impl Iterator<Item = &'a Run>,
    ) -> Periods {
        if !self.has(Feature::Coverage) {
            return self.periods_by_rows(schedule, unknown);
        }
        let none = Coverage::default();
        let coverage = (schedule.coverage().unwrap_or(&none), schedule.handed_until);
        Periods::of(schedule, coverage, self.active_runs(schedule.id), unknown)
    }

    /// The run that succeeded for the instant of a run, if the ledger has it. It may be that run itself.
    pub fn done_by(&self, run: &Run) -> Option<&Run> {
        self.runs_for(run).find(|other| other.state.ending() == Some(Ending::Succeeded))
    }

    /// The run that is not over and holds some of the window of a run. It may be that run itself.
    pub fn held_by(&self, run: &Run) -> Option<&Run> {
        self.active_runs(run.schedule).find(|other| match run.window().is_empty() {
            true => other.nominal_at == run.nominal_at && other.window().is_empty(),
            false => !other.window().within(run.window()).is_empty(),
        })
    }

    /// The state of the window of a run, as a repeat finds it: work that is left goes first. A trigger has no window,
    /// and gets a state only from its own row and its repeats.
    pub fn state_of_window(&self, run: &Run) -> Option<PeriodKind> {
        self.state_in(run, Self::periods_alone)
    }

    /// The state of the window of a run [as people see it](State::periods_shown).
    pub fn shown_state_of_window(&self, run: &Run) -> Option<PeriodKind> {
        self.state_in(run, Self::periods_shown)
    }

    fn state_in(&self, run: &Run, periods: fn(&Self, ScheduleId) -> Periods) -> Option<PeriodKind> {
        if run.window().is_empty() {
            return self.held_by(run).map(|_| PeriodKind::Open).or_else(|| self.ending_of_trigger(run));
        }
        let rank = |kind: &PeriodKind| match kind {
            PeriodKind::Failed | PeriodKind::Missed => 5,
            PeriodKind::Paused
            | PeriodKind::Frozen
            | PeriodKind::Cancelled
            | PeriodKind::Dismissed
            | PeriodKind::Upstream
            | PeriodKind::Before => 4,
            PeriodKind::Open => 3,
            PeriodKind::Unknown => 2,
            PeriodKind::PossiblyDone | PeriodKind::PossiblyDoneAndOwed => 1,
            PeriodKind::Done => 0,
        };
        periods(self, run.schedule).spans(run.window()).map(|span| span.kind).max_by_key(rank)
    }

    /// The state that the ended rows of a trigger and its repeats give its work: done, UNKNOWN or none.
    pub(crate) fn ending_of_trigger(&self, run: &Run) -> Option<PeriodKind> {
        let is_unknown = || self.runs_for(run).any(|other| other.state.is_unknown());
        self.done_by(run).map(|_| PeriodKind::Done).or_else(|| is_unknown().then_some(PeriodKind::Unknown))
    }

    /// The rows whose windows have the instant of a run. For a trigger: its own row and its repeats.
    fn runs_for(&self, run: &Run) -> impl Iterator<Item = &Run> + use<'_> {
        let (at, is_trigger) = (run.nominal_at, run.window().is_empty());
        let rows = self.rows_from(run.schedule, at).take(LOOKED_AT_MAX);
        rows.take_while(move |other| !is_trigger || other.nominal_at == at)
            .filter(move |other| if is_trigger { other.window().is_empty() } else { other.window().has(at) })
    }

    /// The parts of some ascending windows that have a kind in the coverage of a schedule.
    pub fn time_of_kind(&self, id: ScheduleId, windows: &[Window], kind: PeriodKind) -> Vec<Window> {
        if windows.is_empty() {
            return Vec::new();
        }
        let periods = self.periods_alone(id);
        let parts = windows.iter().flat_map(|window| {
            periods.spans(*window).filter(|span| span.kind == kind).map(|span| span.window().within(*window))
        });
        parts.filter(|part| !part.is_empty()).collect()
    }

    /// The time of a schedule, as if no run held any of it.
    pub(crate) fn periods_without_open_runs(&self, schedule: &Schedule) -> Periods {
        let none = Coverage::default();
        let coverage = (schedule.coverage().unwrap_or(&none), schedule.handed_until);
        Periods::of(schedule, coverage, empty(), self.unknown_runs(schedule.id))
    }

    /// The time of a schedule as it is booked, whatever runs hold it or are UNKNOWN.
    pub(crate) fn stored_periods(&self, id: ScheduleId) -> Periods {
        let (schedule, none) = (&self.slots[&id].schedule, Coverage::default());
        Periods::of(schedule, (schedule.coverage().unwrap_or(&none), schedule.handed_until), empty(), empty())
    }
}
