//! Time that is given up: a person dismisses it, or its details are lost and it counts as possibly done.

use crate::data::command::{Outcome, Rejection};
use crate::data::coverage::{PeriodKind, Window};
use crate::data::feature::Feature;
use crate::data::ids::{ScheduleId, ScheduleKey};
use crate::data::run::Run;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Dismisses the owed and the undecided periods and the stale marks whose nominal times lie in a window, at a person's request.
    pub(crate) fn dismiss(&mut self, key: &ScheduleKey, within: Window) -> Result<Outcome, Rejection> {
        let id = self.state.find(key)?;
        let whole = self.state.with_whole_restored_periods(id, within);
        let mut given_up: Vec<_> =
            self.state.periods_alone(id).ending_in(whole).filter(|span| span.kind.is_owed()).collect();
        given_up
            .extend(self.state.merged_or_paused(id).into_iter().filter_map(|(it, _)| it.ending_in(whole)));
        let windows: Vec<_> = given_up.iter().map(|span| span.window()).collect();
        self.rebook(id, &windows, PeriodKind::dismissed);
        self.state.end_doubts(id, &windows);
        let coverage = self.state.slots[&id].schedule.coverage();
        if coverage.is_some_and(|it| !it.undecided.is_empty() || !it.stale_if_done.is_empty()) {
            self.state.change_coverage(id, |coverage| {
                for window in &windows {
                    coverage.decide(*window);
                    coverage.take_stale_if_done(*window);
                }
            });
        }
        self.take_up_periods(id, windows);
        // A failed trigger has no period. The dismissal answers it, too.
        let counters = &self.state.slots[&id].schedule.counters;
        let last = counters.last_failure.get().and_then(|(run, _)| self.state.run(run));
        let failed = last.filter(|run| counters.consecutive_failures > 0 && within.has(run.nominal_at));
        if let Some(failed) = failed.map(|run| run.id) {
            self.take_up_run(failed, None);
            self.schedule_mut(id);
            self.state.clear_failures(id);
        }
        let stale = self.dismiss_marks(id, within);
        if !given_up.is_empty() || stale > 0 {
            self.schedule_mut(id);
        }
        self.reconcile(id);
        let count = stale + given_up.iter().map(|span| u64::from(span.count)).sum::<u64>();
        Ok(Outcome::Dismissed { schedule: Box::new(self.state.slots[&id].schedule.clone()), count })
    }

    /// Marks the time of a deleted schedule as possibly done in the new one of its name, so that no backfill runs it again.
    ///
    /// Possibly done time releases downstream runs, so for an item it ends with the last time that is not excused. `lyon` is
    /// paused all Monday, and is removed and added again at 12:00. The closing of Monday still has no input.
    pub(crate) fn book_predecessor(&mut self, id: ScheduleId) {
        if !self.state.has(Feature::KeptItems) {
            return self.book_predecessor_until_7(id);
        }
        let schedule = &self.state.slots[&id].schedule;
        let Some(former) = self.state.deleted_named(&schedule.key).next() else { return };
        let periods = self.state.periods_alone(former.id);
        let Some(first) = periods.spans(Window::ALL).find(|span| span.kind != PeriodKind::Before) else {
            return;
        };
        let mut end = periods.handed_until().min(schedule.handed_until);
        if schedule.item().is_some() {
            let unexcused = periods.spans(Window::ALL).filter(|span| !span.kind.is_excused());
            let Some(last) = unexcused.map(|span| span.end).max() else { return };
            end = end.min(last);
        }
        self.book(id, Window::new(first.start, end), PeriodKind::PossiblyDone);
    }
}

impl State {
    /// Marks the time of an UNKNOWN run as possibly done when its row is dropped. Done and dismissed time stays as it is.
    pub(crate) fn book_dropped_unknown(&mut self, run: &Run) {
        let is_deleted = self.slots[&run.schedule].schedule.is_deleted();
        let booked = if is_deleted { PeriodKind::PossiblyDone } else { PeriodKind::PossiblyDoneAndOwed };
        let ended_at = run.state.ended_at().unwrap_or(run.created_at);
        self.change_coverage(run.schedule, |coverage| {
            coverage.stale_attempts.remove(&run.id);
            coverage.rebook(run.window(), ended_at, |kind| (kind != PeriodKind::Dismissed).then_some(booked));
        });
    }
}
