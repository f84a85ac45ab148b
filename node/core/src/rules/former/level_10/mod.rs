//! The rules that were last in force at feature level 10. Today's rules ask one question for all of them.

mod triggers;

use crate::data::command::Rejection;
use crate::data::coverage::{PeriodKind, Window, cut_out};
use crate::data::feature::Feature;
use crate::data::run::{AttemptResult, Ending, Run, Series};
use crate::rules::State;

/// The handlers of Kubernetes Jobs. Their executors named a Job after the idempotency key.
const NAMED_BY_KEY: [&str; 2] = ["job", "kubernetes.cronjob"];

/// Reports whether a failure has an exit code by which a shell reports a signal: 128 and its number.
pub(crate) fn has_signal_code_until_10(result: AttemptResult, exit_code: Option<i32>) -> bool {
    result == AttemptResult::Failed && exit_code.is_some_and(|code| (129..=159).contains(&code))
}

impl State {
    /// Reports whether the rules of level 10, or earlier ones, are in force.
    #[inline]
    pub(crate) fn is_before_11(&self) -> bool {
        !self.has(Feature::Periods)
    }

    /// The parts of a run's window whose work is left. None stands for the whole window.
    pub(crate) fn left_until_10(&self, run: &Run, unless_done: bool) -> Result<Vec<Window>, Rejection> {
        let is_left = |kind: PeriodKind| {
            kind.is_failed_or_missed()
                || kind.is_excused()
                || (kind == PeriodKind::Unknown && run.state.is_unknown())
        };
        let wants_all = !unless_done && run.state.ending() == Some(Ending::Succeeded);
        let mut left =
            self.periods_alone(run.schedule).parts(run.window(), |kind| is_left(kind) && !wants_all);
        let minds_signs = !left.is_empty() && unless_done && !run.state.is_unknown();
        if minds_signs {
            let schedule = &self.slots[&run.schedule].schedule;
            // The dismissal of a merged period ends its doubt, but the run that stood for it may still have done the work.
            let is_merged = matches!(run.state.ending(), Some(Ending::Succeeded | Ending::Merged { .. }));
            if is_merged && self.answers_for_one_period(run) {
                left = self
                    .periods_alone(run.schedule)
                    .parts(run.window(), |kind| is_left(kind) && kind != PeriodKind::Dismissed);
            }
            schedule.signs_of_other_runs().for_each(|doubted| cut_out(&mut left, doubted));
        }
        let state = match self.held_by(run) {
            _ if !left.is_empty() => None,
            _ if minds_signs => Some(PeriodKind::PossiblyDoneAndOwed),
            Some(_) if unless_done || !run.window().is_empty() => Some(PeriodKind::Open),
            Some(_) | None => self.state_of_window(run).filter(|kind| unless_done && !is_left(*kind)),
        };
        match state {
            Some(_) => Err(Rejection::NotOwed { key: self.slots[&run.schedule].schedule.key.clone(), state }),
            None => Ok(left),
        }
    }

    /// A freeze held only the runs of the timing and of repairs.
    pub(crate) fn passes_freeze_until_10(&self, run: &Run) -> bool {
        self.is_before_11() && run.series() != Series::Timing && !self.is_repair(run)
    }

    /// A remedy for the window of an attempt in doubt has the idempotency key of that attempt. Any other has its own, and so has a Job.
    pub(crate) fn idempotency_series_until_10(&self, run: &Run) -> Series {
        let schedule = &self.slots[&run.schedule].schedule;
        let handler = &schedule.definition_of(run.generation).target.handler;
        let doubted = schedule.coverage().and_then(|it| it.doubts.get(&run.window())?.key);
        doubted.filter(|_| !NAMED_BY_KEY.contains(&handler.as_str())).unwrap_or(run.series())
    }
}
