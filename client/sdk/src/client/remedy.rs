//! Remedies for work that was not done: settling an UNKNOWN run, repeating a run, and dismissing owed periods.

use std::ops::{Bound, RangeBounds};

/// The outcome of a run that was UNKNOWN: it did its work, it began and failed, or it did nothing at all.
pub use pb::resolve_run_request::Outcome as Resolution;

use super::{Call, Client};
use crate::error::ClientError;
use crate::run::Run;
use crate::time::UnixMillis;
use crate::{names, pb};

impl Client {
    /// Records the outcome of an UNKNOWN run. `reason` is the evidence for it. Nothing runs: [`Client::repeat`] does that.
    pub fn resolve(
        &self,
        run: impl AsRef<str>,
        outcome: Resolution,
        reason: impl Into<String>,
    ) -> Call<'_, Run> {
        let (name, reason) = (names::run(&self.namespace, run.as_ref()), reason.into());
        Box::pin(async move {
            let request =
                pb::ResolveRunRequest { name: name?, outcome: outcome.into(), reason, ..Default::default() };
            Ok(self.resolve_run(request).await?.into())
        })
    }

    /// Makes a run again, for the same instant and with the same target, unless its work is done or may be. So it is safe
    /// to call twice. A run whose lost result the schedule's policy has turned into a failure is repeated.
    ///
    /// # Errors
    /// [`ClientError::FailedPrecondition`] with the reason NOT_OWED if the work is done or another run holds it, and
    /// RUN_UNKNOWN if the run must be [settled](Client::resolve) first.
    pub fn repeat(&self, run: impl AsRef<str>, reason: impl Into<String>) -> Call<'_, Run> {
        let request = self.repetition(run.as_ref(), reason.into());
        Box::pin(async move {
            let request = pb::RepeatRunRequest { unless_served: true, unless_unknown: true, ..request? };
            Ok(self.repeat_run(request).await?.into())
        })
    }

    /// Like [`Client::repeat`], but also redoes the work of a run that has succeeded.
    pub fn force_repeat(&self, run: impl AsRef<str>, reason: impl Into<String>) -> Call<'_, Run> {
        let request = self.repetition(run.as_ref(), reason.into());
        Box::pin(async { Ok(self.repeat_run(request?).await?.into()) })
    }

    /// Excuses the owed periods of a schedule: those with a nominal time in `times`, or all for `..`. Returns the number
    /// of periods that were dismissed. UNKNOWN periods stay until their runs are settled.
    pub fn dismiss(
        &self,
        schedule: impl AsRef<str>,
        times: impl RangeBounds<UnixMillis>,
        reason: impl Into<String>,
    ) -> Call<'_, u64> {
        let (name, reason) = (names::schedule(&self.namespace, schedule.as_ref()), reason.into());
        let [from_time, to_time] = half_open(&times).map(|time| time.map(Into::into));
        Box::pin(async move {
            let request =
                pb::DismissDebtRequest { name: name?, from_time, to_time, reason, ..Default::default() };
            Ok(self.dismiss_debt(request).await?.dismissed_count)
        })
    }

    fn repetition(&self, run: &str, reason: String) -> Result<pb::RepeatRunRequest, ClientError> {
        Ok(pb::RepeatRunRequest { name: names::run(&self.namespace, run)?, reason, ..Default::default() })
    }
}

/// The first instant of a range, and the first one after it.
fn half_open(times: &impl RangeBounds<UnixMillis>) -> [Option<UnixMillis>; 2] {
    let next = |time: &UnixMillis| UnixMillis(time.0.saturating_add(1));
    let from = match times.start_bound() {
        Bound::Included(time) => Some(*time),
        Bound::Excluded(time) => Some(next(time)),
        Bound::Unbounded => None,
    };
    let to = match times.end_bound() {
        Bound::Included(time) => Some(next(time)),
        Bound::Excluded(time) => Some(*time),
        Bound::Unbounded => None,
    };
    [from, to]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_of_one_instant_has_that_instant_alone() {
        let (time, next) = (UnixMillis(7), UnixMillis(8));
        assert_eq!(half_open(&(time..=time)), [Some(time), Some(next)]);
        assert_eq!(half_open(&(Bound::Excluded(time), Bound::Excluded(next))), [Some(next), Some(next)]);
        assert_eq!(half_open(&..), [None, None]);
    }
}
