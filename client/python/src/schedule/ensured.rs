//! Keeps an empty setting from ending a schedule.
//!
//! `ensure("bill", cron=os.environ.get("BILL_CRON"))` has no rule while the variable is unset. That may create a schedule
//! that runs by hand, but it must not end one that runs every day at 9:00.

use belfry_schedule::{INVALID_FIELD, Violations, is_by_hand};
use belfry_sdk::{Client, ClientError, Schedule, ScheduleState, pb};
use pyo3::types::{PyAnyMethods as _, PyDict, PyDictMethods as _};
use pyo3::{Bound, PyResult};

use super::{RULES, has_timing, schedule};

/// The arguments of one `ensure`.
pub(crate) struct Ensured {
    pub(crate) name: String,
    schedule: Schedule,
    /// A keyword that was given but empty, if the schedule has no other timing.
    empty: Option<&'static str>,
}

impl Ensured {
    pub(crate) fn read(name: &str, settings: &Bound<'_, PyDict>) -> PyResult<Self> {
        Ok(Self {
            name: name.to_owned(),
            schedule: schedule(name, settings)?,
            empty: empty_keyword(settings)?,
        })
    }

    /// Reads the stored schedule, if [`Self::checked`] needs it.
    pub(crate) async fn stored(&self, client: &Client) -> Result<Option<pb::Schedule>, ClientError> {
        if self.empty.is_none() {
            return Ok(None);
        }
        match client.find_schedule(&self.name).await {
            // The write reports a wrong name.
            Err(ClientError::InvalidArgument(_)) => Ok(None),
            found => Ok(found?.map(Into::into)),
        }
    }

    /// Returns the schedule, unless an empty keyword would end the stored timing.
    pub(crate) fn checked(self, stored: Option<&pb::Schedule>) -> Result<Schedule, ClientError> {
        if let Some(keyword) = self.empty
            && let Some(stored) = stored
            && stored.state() != ScheduleState::Completed
            && !stored.timing.as_ref().is_some_and(is_by_hand)
        {
            let why = format!(
                "is empty, which would end the timing of {}: give a value, or leave `{keyword}` out to run it only by hand",
                self.name
            );
            return Err(ClientError::invalid(Violations::one(keyword, why, INVALID_FIELD)));
        }
        Ok(self.schedule)
    }
}

fn empty_keyword(settings: &Bound<'_, PyDict>) -> PyResult<Option<&'static str>> {
    if has_timing(settings)? {
        return Ok(None);
    }
    for keyword in RULES {
        if settings.contains(keyword)? {
            return Ok(Some(keyword));
        }
    }
    // `after=[]` is the way to end a chain.
    Ok(settings.get_item("after")?.is_some_and(|value| value.is_none()).then_some("after"))
}
