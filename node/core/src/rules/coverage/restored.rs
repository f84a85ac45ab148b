//! Restored time is written into the coverage here, with its periods. The invariants are those of `data/coverage/restored.rs`.

use crate::data::coverage::{PeriodKind, Periods, Stretch, Window};
use crate::data::feature::Feature;
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::run::Run;
use crate::data::schedule::Schedule;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Marks the stored periods inside some windows as possibly done and owed, if `is_owed` picks them.
    pub(crate) fn book_as_restored(
        &mut self,
        id: ScheduleId,
        windows: &[Window],
        is_owed: impl Fn(PeriodKind) -> bool,
    ) {
        let Some(coverage) = self.state.slots[&id].schedule.coverage() else { return };
        let stored =
            coverage.stretches.iter().filter(|stretch| stretch.kind.has_periods() && is_owed(stretch.kind));
        let periods: Vec<_> =
            stored.flat_map(|stretch| windows.iter().flat_map(|it| stretch.cut(*it))).collect();
        self.rebook(id, windows, |kind| is_owed(kind).then_some(PeriodKind::PossiblyDoneAndOwed));
        self.state.note_restored(id, &periods);
    }
}

impl State {
    /// Keeps the periods of time that a restore has just marked as possibly done.
    pub(crate) fn note_restored(&mut self, id: ScheduleId, periods: &[Stretch]) {
        if self.has(Feature::Recovery) && !periods.is_empty() {
            self.change_coverage(id, |coverage| periods.iter().for_each(|it| coverage.note_restored(*it)));
        }
    }

    /// Makes an instant the end of a restored period, although its row was merged into a later one.
    pub(crate) fn split_restored(&mut self, id: ScheduleId, at: UnixMillis) {
        if self.has_restored(id) {
            self.change_coverage(id, |coverage| coverage.split_restored(at));
        }
    }

    /// Turns the restored periods inside some windows into failed or missed ones.
    pub(crate) fn owe_restored(&mut self, id: ScheduleId, windows: &[Window]) {
        if self.has_restored(id) {
            self.change_coverage(id, |coverage| windows.iter().for_each(|it| coverage.owe_restored(*it)));
        }
    }

    /// The time of a schedule as if a person had vouched for all its restored periods, and only some runs were UNKNOWN.
    pub(crate) fn periods_as_vouched<'a>(
        &'a self,
        schedule: &Schedule,
        unknown: impl Iterator<Item = &'a Run>,
    ) -> Periods {
        let mut coverage = schedule.coverage().cloned().unwrap_or_default();
        coverage.owe_restored(Window::ALL);
        Periods::of(schedule, (&coverage, schedule.handed_until), self.active_runs(schedule.id), unknown)
    }

    /// A range of nominal times, with its ends moved back to the borders of the restored periods that they lie in.
    ///
    /// An hourly payout is dismissed from 10:30 on. A cut there would leave a period that ends at 10:30, and a repair would pay it.
    pub(super) fn with_whole_restored_periods(&self, id: ScheduleId, range: Window) -> Window {
        let Some(coverage) = self.slots[&id].schedule.coverage() else { return range };
        if self.overlooks_gaps() {
            return range;
        }
        let border = |at: UnixMillis| {
            let next = coverage.restored_in(Window::new(at, Window::ALL.end)).next();
            next.map_or(at, |periods| periods.start.min(at))
        };
        Window::new(border(range.start), border(range.end))
    }

    fn has_restored(&self, id: ScheduleId) -> bool {
        self.slots[&id].schedule.coverage().is_some_and(|coverage| !coverage.restored.is_empty())
    }
}
