//! The plan of a repair, and its progress. The invariants are those of [`crate::repair`].

mod parts;
mod planner;
mod tracker;
mod walk;

use crate::data::repair::Plan;
use crate::data::schedule::Schedule;
use crate::rules::State;

pub use parts::{Part, PartState};
pub use planner::{Entry, Hindrance, Omission, Planner, Tally};
pub use tracker::{Progress, Tracker};
pub use walk::Position;

impl Plan {
    /// The schedules of its targets and verdicts, as far as they still exist.
    pub fn schedules<'a>(&self, state: &'a State) -> impl Iterator<Item = &'a Schedule> {
        let settled = self.request.verdicts.keys().filter_map(|run| Some(state.run(*run)?.schedule));
        self.targets.iter().map(|target| target.schedule).chain(settled).filter_map(|id| state.schedule(id))
    }
}
