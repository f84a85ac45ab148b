//! The keys of a remedy: a job that passes them on does its work once, whichever run gets to it.
//!
//! - KEY-1: all runs for one period have one period key, and so have a trigger and its repeats. Only a run for work that
//!   is done has another.
//! - KEY-2: a remedy for the window of an attempt in doubt has the idempotency key of that attempt. Any other has its own,
//!   and so has a Job.

use crate::data::coverage::PeriodKind;
use crate::data::feature::Feature;
use crate::data::ids::RunId;
use crate::data::run::Ending;
use crate::data::run::Keys;
use crate::data::run::{Run, Series, Trigger};
use crate::rules::State;

/// The handlers of Kubernetes Jobs. Their executors name a Job after the idempotency key, and would take the former Job
/// for that of the remedy.
const NAMED_BY_KEY: [&str; 2] = ["job", "kubernetes.cronjob"];

impl State {
    /// Gives the new row of a remedy its keys.
    pub(crate) fn give_keys(&mut self, id: RunId) {
        if !self.has(Feature::Doubts) {
            return;
        }
        let run = &self.runs[&id];
        let schedule = &self.slots[&run.schedule].schedule;
        let handler = &schedule.definition_of(run.generation).target.handler;
        let doubted_key = schedule.coverage().and_then(|it| it.doubts.get(&run.window())?.key);
        let idempotency = match doubted_key {
            Some(key) if !NAMED_BY_KEY.contains(&handler.as_str()) => key,
            Some(_) | None => run.series(),
        };
        let keys = Keys { period: self.period_series(run), idempotency };
        self.annotate(id, |run| run.rare.change(|rare| rare.keys = Some(Box::new(keys))));
    }

    fn period_series(&self, run: &Run) -> Series {
        let at = run.nominal_at;
        let is_done = match run.window().is_empty() {
            true => self.done_by(run).is_some(),
            false => self.stored_periods(run.schedule).state_at(at) == Some(PeriodKind::Done),
        };
        if is_done {
            // A rerun that broke off may have had its effect, so the next one goes on with its key.
            let rows = self.rows_from(run.schedule, at).take_while(|it| it.nominal_at == at);
            let begun = rows.filter(|it| it.attempt.0 > 0 && it.window() == run.window());
            let last = begun.max_by_key(|it| it.id).filter(|it| it.redoes_work());
            let broken =
                last.filter(|it| it.state.ending().is_some_and(|ending| ending != Ending::Succeeded));
            return broken.map_or(run.series(), |it| it.keys().period);
        }
        // Under `since-success`, a trigger has a window.
        let trigger = self.run_at(run.schedule, at, Series::Manual);
        let has_window = trigger.is_some_and(|it| it.trigger == Trigger::Manual && !it.window().is_empty());
        if run.window().is_empty() || has_window { Series::Manual } else { Series::Timing }
    }
}
