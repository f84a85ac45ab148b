//! The key of a remedy: a job that passes it on does its work once, whichever run gets to it.
//!
//! - KEY-1: all runs for one period have one key, and so have a trigger and its repeats. The key changes only if done work is redone,
//!   or a repair asks for a new one.

use crate::data::coverage::PeriodKind;
use crate::data::feature::Feature;
use crate::data::ids::RunId;
use crate::data::run::{Ending, Keys, Run, Series, Trigger};
use crate::rules::State;

impl State {
    /// Gives the new row of a remedy its key.
    pub(crate) fn give_keys(&mut self, id: RunId) {
        if !self.has(Feature::Doubts) {
            return;
        }
        let run = &self.runs[&id];
        let renewed = self.last_begun_for(run).filter(|it| it.keys().is_renewed && !has_succeeded(it));
        let keys = renewed.map(Run::keys).unwrap_or_else(|| {
            let period = self.period_series(run);
            let idempotency =
                if self.is_before_11() { self.idempotency_series_until_10(run) } else { period };
            Keys { period, idempotency, is_renewed: false }
        });
        self.set_keys(id, keys);
    }

    /// Gives the new row of a repair a key that its period has not had, for a receiver that has stored a refusal.
    pub(super) fn renew_key(&mut self, id: RunId) {
        let own = self.runs[&id].series();
        self.set_keys(id, Keys { period: own, idempotency: own, is_renewed: true });
    }

    fn set_keys(&mut self, id: RunId, keys: Keys) {
        self.annotate(id, |run| run.rare.change(|rare| rare.keys = Some(Box::new(keys))));
    }

    /// The newest run that has begun for the window of a run.
    fn last_begun_for(&self, run: &Run) -> Option<&Run> {
        let rows =
            self.rows_from(run.schedule, run.nominal_at).take_while(|it| it.nominal_at == run.nominal_at);
        rows.filter(|it| it.attempt.0 > 0 && it.window() == run.window()).max_by_key(|it| it.id)
    }

    fn period_series(&self, run: &Run) -> Series {
        let at = run.nominal_at;
        let is_done = match run.window().is_empty() {
            true => self.done_by(run).is_some(),
            false => self.stored_periods(run.schedule).state_at(at) == Some(PeriodKind::Done),
        };
        if is_done {
            // A rerun that broke off may have had its effect, so the next one goes on with its key.
            let last = self.last_begun_for(run).filter(|it| it.redoes_work());
            let broken = last.filter(|it| it.state.ending().is_some() && !has_succeeded(it));
            return broken.map_or(run.series(), |it| it.keys().period);
        }
        // Under `since-success`, a trigger has a window.
        let trigger = self.run_at(run.schedule, at, Series::Manual);
        let has_window = trigger.is_some_and(|it| it.trigger == Trigger::Manual && !it.window().is_empty());
        if run.window().is_empty() || has_window { Series::Manual } else { Series::Timing }
    }
}

fn has_succeeded(run: &Run) -> bool {
    run.state.ending() == Some(Ending::Succeeded)
}
