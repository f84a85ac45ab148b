//! The runs that a freeze holds. Only callers can evaluate calendars, so this says whose calendars they have to ask.

use crate::data::run::Run;
use crate::data::schedule::Schedule;
use crate::rules::State;

impl State {
    /// The schedule whose freeze calendars keep an attempt of a run from beginning. `None` if no freeze can.
    ///
    /// A downstream schedule and its items keep the freezes of the schedule that times them. If `build` begins at 17:50
    /// and ends at 18:10, inside a freeze from 18:00, then `deploy --after build` waits for the end of that freeze.
    #[inline]
    pub fn freezer_of(&self, run: &Run) -> Option<&Schedule> {
        if !self.uses_calendars() || run.rare.ignores_freeze || self.passes_freeze_until_10(run) {
            return None;
        }
        let head = self.timed_by(self.schedule(run.schedule)?);
        head.definition.timing.can_freeze.then_some(head)
    }
}
