//! The schedules that a schedule runs after.

use super::Schedule;
use crate::pb;

impl Schedule {
    /// Runs at the instants of another schedule of the namespace, each time after that one. See [`Schedule::after`].
    ///
    /// ```
    /// # use belfry_sdk::Schedule;
    /// let publish = Schedule::following("load").after("rates").handler("publish", &());
    /// # publish.into_request("default").unwrap();
    /// ```
    pub fn following(leader: impl AsRef<str>) -> Self {
        let mut schedule = Self::by_hand();
        schedule.message.timing = Some(pb::Timing::default());
        schedule.after(leader)
    }

    /// Lets each run wait for the success of another schedule of the namespace. `NAME:ended` waits for any result, and
    /// `NAME:failed` for a failure.
    pub fn after(mut self, other: impl AsRef<str>) -> Self {
        let after = self.found.take("schedule.after", belfry_schedule::after::parse(other.as_ref()));
        self.set("after", |schedule| schedule.after.extend(after))
    }
}
