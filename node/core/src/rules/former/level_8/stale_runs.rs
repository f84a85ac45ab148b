//! The rules of feature level 8 for stale runs. Under `latest`, only the newest success can be stale, and the next one
//! clears the mark.

use crate::data::chores::LateWork;
use crate::data::coverage::Window;
use crate::data::definition::Owes;
use crate::data::feature::Feature;
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::run::{Ending, Series};
use crate::data::schedule::Schedule;
use crate::rules::State;
use crate::rules::chains::NEAR_MAX;

impl State {
    /// Reports whether only the newest success of a schedule can be stale.
    pub(crate) fn minds_newest_alone(&self, schedule: &Schedule) -> bool {
        !self.has(Feature::StaleByPeriod) && schedule.definition.liveness.owes != Owes::Each
    }

    /// Late work as one link sees it. A lenient link of level 8 needs only the newest instant, not all of a window.
    pub(crate) fn work_across(&self, work: LateWork, upstream: &Schedule, downstream: &Schedule) -> LateWork {
        let is_lenient = self.minds_newest_alone(upstream) && self.minds_newest_alone(downstream);
        if is_lenient { LateWork { last_at: Window::ALL.start, ..work } } else { work }
    }

    /// The earliest nominal time at which a run of a schedule can be stale.
    pub(crate) fn stale_from(&self, id: ScheduleId) -> UnixMillis {
        if !self.minds_newest_alone(&self.slots[&id].schedule) {
            return Window::ALL.start;
        }
        let mut newest = Window::ALL.start;
        for run in self.rows_before(id, (Window::ALL.end, Series::Timing)).take(NEAR_MAX) {
            newest = run.nominal_at;
            if run.state.ending() == Some(Ending::Succeeded) && !run.has_own_values() {
                break;
            }
        }
        newest
    }
}
