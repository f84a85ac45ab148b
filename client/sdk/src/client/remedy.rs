//! Remedies for work that was not done: settling an UNKNOWN run, repeating a run, and dismissing owed periods.

use std::ops::{Bound, RangeBounds};

/// The outcome of a run that was UNKNOWN: it did its work, it began and failed, or it did nothing at all.
pub use pb::resolve_run_request::Outcome as Resolution;

use super::call::Repeat;
use super::unary::Method;
use super::{Call, Client};
use crate::error::ClientError;
use crate::run::{Run, RunState};
use crate::time::UnixMillis;
use crate::{names, pb};

/// The feature level from which on nodes know which periods are done.
const COVERAGE: u32 = 7;
/// The feature level from which on nodes can refuse to repeat an UNKNOWN run.
const UNLESS_UNKNOWN: u32 = 8;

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
    /// [`ClientError::FailedPrecondition`] with the reason NOT_OWED if the work is done or another run holds it,
    /// RUN_UNKNOWN if the run must be [settled](Client::resolve) first, and FEATURE_LEVEL if the cluster is too old to tell.
    pub fn repeat(&self, run: impl AsRef<str>, reason: impl Into<String>) -> Call<'_, Run> {
        let request = self.repetition(run.as_ref(), reason.into());
        Box::pin(async move {
            let request = self.unless_done(request?, "force the repeat").await?;
            Ok(self.repeat_run(request).await?.into())
        })
    }

    /// Adds the conditions to a repeat under which no work is done twice. `override_by` is the caller's way to repeat anyway.
    /// The command line shares it.
    #[doc(hidden)]
    pub async fn unless_done(
        &self,
        request: pb::RepeatRunRequest,
        override_by: &str,
    ) -> Result<pb::RepeatRunRequest, ClientError> {
        let unless_unknown = self.level_below(UNLESS_UNKNOWN).await?.is_none();
        if !unless_unknown {
            self.check_repeat(&request.name, override_by).await?;
        }
        Ok(pb::RepeatRunRequest { unless_served: true, unless_unknown, ..request })
    }

    /// Refuses a repeat that the nodes of an older cluster would carry out although the work may be done.
    #[doc(hidden)]
    pub async fn check_repeat(&self, run: &str, override_by: &str) -> Result<(), ClientError> {
        self.needs_level(
            COVERAGE,
            "a repeat that leaves out work that is done",
            &format!(", or {override_by}"),
        )
        .await?;
        if self.read_run(run.to_owned()).await?.state() == RunState::Unknown {
            let why =
                format!("{run} is UNKNOWN, so its work may be done: resolve it first, or {override_by}");
            return Err(ClientError::precondition("RUN_UNKNOWN", why));
        }
        Ok(())
    }

    /// Sends a repeat even if the leader may be too old for its conditions. `belfry run repeat -l` works in such a cluster, and
    /// an upgraded leader follows them there.
    #[doc(hidden)]
    pub fn repeat_at_any_level(&self, request: pb::RepeatRunRequest) -> Call<'_, pb::Run> {
        let (request, repeat) = Repeat::mutation(request);
        self.unary(Method { service: "RunService", name: "repeat_run" }, &request, None, repeat)
    }

    /// Makes a run again, even if its work is then done twice.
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
            self.needs_level(COVERAGE, "dismissing owed periods", "").await?;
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
