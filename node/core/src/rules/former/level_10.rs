//! The rules that were last in force at feature level 10. Today's rules ask one question for all of them.

use crate::data::feature::Feature;
use crate::data::run::{AttemptResult, Run, Series};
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

    /// A remedy for the window of an attempt in doubt has the idempotency key of that attempt. Any other has its own, and so has a Job.
    pub(crate) fn idempotency_series_until_10(&self, run: &Run) -> Series {
        let schedule = &self.slots[&run.schedule].schedule;
        let handler = &schedule.definition_of(run.generation).target.handler;
        let doubted = schedule.coverage().and_then(|it| it.doubts.get(&run.window())?.key);
        doubted.filter(|_| !NAMED_BY_KEY.contains(&handler.as_str())).unwrap_or(run.series())
    }
}
