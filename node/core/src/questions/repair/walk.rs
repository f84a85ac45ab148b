//! Visits schedules in the order of their chains: each one after all that it waits for.

use std::collections::BTreeMap;

use crate::data::ids::ScheduleId;
use crate::data::schedule::Schedule;
use crate::rules::State;

/// The place of a schedule in that order. Items come after their group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Position {
    /// Number of links on the longest way up to a schedule that waits for nothing.
    pub depth: u32,
    /// The schedule.
    pub schedule: ScheduleId,
}

/// The schedules that are still to be visited, each with a note. The state may change between two visits.
#[derive(Debug, Default)]
pub(super) struct Walk<T> {
    queue: BTreeMap<Position, T>,
    depths: BTreeMap<ScheduleId, u32>,
    reached: Option<Position>,
}

impl<T: Default> Walk<T> {
    /// Queues a schedule, and gives its note.
    pub(super) fn add(&mut self, state: &State, schedule: &Schedule) -> &mut T {
        let depth = self.depth_of(state, schedule);
        self.queue.entry(Position { depth, schedule: schedule.id }).or_default()
    }

    /// The next schedule that still exists. None comes twice, even if links change meanwhile.
    pub(super) fn pop<'a>(&mut self, state: &'a State) -> Option<(Position, &'a Schedule, T)> {
        loop {
            let (position, note) = self.queue.pop_first()?;
            if let Some(schedule) = state.schedule(position.schedule)
                && !schedule.is_deleted()
                && self.reached < Some(position)
            {
                self.reached = Some(position);
                return Some((position, schedule, note));
            }
        }
    }

    /// A chain may be too long for recursion.
    fn depth_of(&mut self, state: &State, schedule: &Schedule) -> u32 {
        let mut path = vec![schedule];
        while let Some(last) = path.pop() {
            if self.depths.contains_key(&last.id) {
                continue;
            }
            let upstream = || state.named_by(last).map(|(other, _)| other);
            if let Some(unknown) = upstream().find(|other| !self.depths.contains_key(&other.id)) {
                path.extend([last, unknown]);
            } else {
                let depth = upstream().map(|other| self.depths[&other.id] + 1).max();
                self.depths.insert(last.id, depth.unwrap_or(0));
            }
        }
        self.depths[&schedule.id]
    }
}
