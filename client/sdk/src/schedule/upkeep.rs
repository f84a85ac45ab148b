//! The retention of a schedule's runs, and its alerts.

use std::time::Duration;

use belfry_schedule::duration;

use super::{Owes, Schedule};
use crate::pb;

impl Schedule {
    /// Keeps ended runs for this long. Default: the retention of the cluster.
    pub fn keep_for(self, time: impl Into<Option<Duration>>) -> Self {
        self.history("keep_for", |history| history.keep_for = time.into().map(duration))
    }

    /// Keeps this many ended runs. 0: the retention of the cluster.
    pub fn keep_count(self, runs: u32) -> Self {
        self.history("keep_count", |history| history.keep_count = runs)
    }

    /// The delay after which a run that has not begun is overdue. Default: 5 min.
    pub fn start_grace(self, time: impl Into<Option<Duration>>) -> Self {
        self.alert("start_grace", |liveness| liveness.start_grace = time.into().map(duration))
    }

    /// The longest time between two successes. Default: two periods of the timing, plus the grace.
    pub fn success_within(self, time: impl Into<Option<Duration>>) -> Self {
        self.alert("success_within", |liveness| liveness.success_within = time.into().map(duration))
    }

    /// Raises an alert when an attempt takes longer. The attempt goes on. Default: never.
    pub fn warn_after(self, time: impl Into<Option<Duration>>) -> Self {
        self.alert("warn_after", |liveness| liveness.warn_after = time.into().map(duration))
    }

    /// Raises an alert when a run is not done this long after its instant, or is not expected to be. Default: never.
    pub fn done_within(self, time: impl Into<Option<Duration>>) -> Self {
        self.alert("done_within", |liveness| liveness.done_within = time.into().map(duration))
    }

    /// The owed periods that need a person. Default: [`Owes::Latest`].
    pub fn owes(self, periods: Owes) -> Self {
        self.alert("owes", |liveness| liveness.set_owes(periods))
    }

    /// Raises no alert about missed, late or slow runs.
    pub fn no_liveness(self) -> Self {
        self.alert("disabled", |liveness| liveness.disabled = true)
    }

    /// Raises alerts about missed, late or slow runs, which is the default.
    pub fn liveness(self) -> Self {
        self.alert("disabled", |liveness| liveness.disabled = false)
    }

    fn history(self, field: &str, set: impl FnOnce(&mut pb::History)) -> Self {
        self.set(&format!("history.{field}"), |schedule| set(schedule.history.get_or_insert_default()))
    }

    fn alert(self, field: &str, set: impl FnOnce(&mut pb::Liveness)) -> Self {
        self.set(&format!("liveness.{field}"), |schedule| set(schedule.liveness.get_or_insert_default()))
    }
}
