//! Schedules as the cluster has them.

/// The state of a schedule.
pub use pb::schedule::State as ScheduleState;

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;

use crate::pb;
use crate::time::UnixMillis;

/// A schedule as the cluster has it, with the changes that people made. The message of the contract has everything that
/// has no method here: `pb::Schedule::from(schedule)`. `Schedule::from(schedule)` can be given to
/// [`Client::ensure`](crate::Client::ensure) again.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredSchedule(pb::Schedule);

impl From<pb::Schedule> for StoredSchedule {
    fn from(message: pb::Schedule) -> Self {
        Self(message)
    }
}

impl From<StoredSchedule> for pb::Schedule {
    fn from(schedule: StoredSchedule) -> Self {
        schedule.0
    }
}

impl StoredSchedule {
    /// The resource name: `namespaces/{namespace}/schedules/{schedule}`.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// The state. [`ScheduleState::Unspecified`] is one that only a newer release knows.
    #[must_use]
    pub fn state(&self) -> ScheduleState {
        self.0.state()
    }

    /// The rules of its timing for people: `0 9 * * 1-5`, `every 1h`. The wording may change between releases.
    #[must_use]
    pub fn timing(&self) -> String {
        belfry_schedule::words::when(&self.0)
    }

    /// The zone of its timing, such as `Europe/Berlin` or `UTC`.
    #[must_use]
    pub fn tz(&self) -> &str {
        self.0.timing.as_ref().map_or("UTC", |timing| &timing.time_zone)
    }

    /// Its labels.
    #[must_use]
    pub fn labels(&self) -> &BTreeMap<String, String> {
        &self.0.labels
    }

    /// The name of its handler, or `None` if it has another target.
    #[must_use]
    pub fn handler(&self) -> Option<&str> {
        Some(&self.handler_target()?.handler)
    }

    /// The input of its handler, read as JSON. A schedule without a payload has the input `null`.
    ///
    /// # Errors
    /// The payload is not the JSON of a `T`.
    pub fn input<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        let payload = self.handler_target().map(|target| &target.payload[..]);
        serde_json::from_slice(payload.filter(|payload| !payload.is_empty()).unwrap_or(b"null"))
    }

    /// The reason of its pause, or `None` if it is not paused.
    #[must_use]
    pub fn pause_reason(&self) -> Option<&str> {
        self.0.pause.as_ref().map(|pause| pause.reason.as_str())
    }

    /// The next instant that can start a run.
    #[must_use]
    pub fn next_time(&self) -> Option<UnixMillis> {
        self.0.status.as_ref()?.next_times.first().copied().map(UnixMillis::from)
    }

    /// The end of the last run that succeeded.
    #[must_use]
    pub fn last_success_time(&self) -> Option<UnixMillis> {
        self.0.status.as_ref()?.last_success_time.map(UnixMillis::from)
    }

    /// The end of the last run that did not succeed.
    #[must_use]
    pub fn last_failure_time(&self) -> Option<UnixMillis> {
        self.0.status.as_ref()?.last_failure_time.map(UnixMillis::from)
    }

    /// Surprises in its timing, such as an hour that the clocks jump over.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        self.0.status.as_ref().map_or(&[], |status| &status.warnings)
    }

    fn handler_target(&self) -> Option<&pb::HandlerTarget> {
        use pb::target::Target;
        match self.0.target.as_ref()?.target.as_ref()? {
            Target::Handler(target) => Some(target),
            Target::Command(_) | Target::Http(_) | Target::Container(_) => None,
        }
    }
}
