//! Asks [the gate](crate::coverage::PeriodState) about the time of a schedule, and about runs. Upholds GATE-1.

use crate::data::backfill::BackfillMode;
use crate::data::coverage::{Consent, PeriodKind, PeriodState, Periods, Window};
use crate::data::run::{Ending, Run, Trigger};
use crate::data::schedule::Schedule;
use crate::rules::State;

impl State {
    /// The parts of a window that a repeat, a backfill or a resume may run.
    pub(crate) fn admitted(
        &self,
        schedule: &Schedule,
        periods: &Periods,
        window: Window,
        consent: Consent,
    ) -> Vec<Window> {
        periods.admitted(window, self.barred(schedule), consent)
    }

    /// The state of the work that an open run holds.
    pub(crate) fn state_of_open(&self, run: &Run) -> PeriodState {
        if self.is_running(run.id) { PeriodState::Working } else { PeriodState::Waiting }
    }

    /// The state of a trigger's work, if no run holds it. It has no period, so only its rows and its doubt tell.
    pub(crate) fn kind_of_trigger(&self, run: &Run) -> PeriodKind {
        let is_doubted = self.slots[&run.schedule].schedule.has_open_doubt(run.window());
        let undone = if is_doubted { PeriodKind::PossiblyDoneAndOwed } else { PeriodKind::Failed };
        self.ending_of_trigger(run).unwrap_or(undone)
    }

    /// Reports whether a remedy may make its first attempt. Its work may have been done while it waited.
    pub(crate) fn passes_gate(&self, run: &Run) -> bool {
        let (schedule, window, consent) =
            (&self.slots[&run.schedule].schedule, run.window(), self.consent_of(run));
        if window.is_empty() {
            return PeriodState::of(self.kind_of_trigger(run)).admits(consent);
        }
        let periods = self.periods_without_open_runs(schedule);
        // The repeat of a trigger can reach beyond the last window.
        let known = window.within(Window::new(window.start, periods.handed_until()));
        let doubted = schedule.coverage().into_iter().flat_map(|it| it.open_doubts(known));
        known.is_empty() || periods.admitted(known, doubted, consent) == [known]
    }

    fn consent_of(&self, run: &Run) -> Consent {
        let is_again = match run.trigger {
            Trigger::Backfill(id) => self.backfill(id).is_some_and(|it| it.mode == BackfillMode::Reprocess),
            _other => {
                let repeated = run.rare.repeats.as_ref().filter(|it| !it.is_guarded);
                let repeated = repeated.and_then(|it| self.run_at(run.schedule, run.nominal_at, it.series));
                repeated.is_some_and(|it| it.state.ending() == Some(Ending::Succeeded))
            }
        };
        // A rerun that goes on with a renewed key does not show by its key that it redoes work.
        if is_again || run.redoes_work() || self.is_stale_rerun(run) {
            Consent::Again
        } else {
            Consent::Named
        }
    }
}
