//! The runs of a lane, in the order in which they go.
//!
//! Runs in a lane differ only by priority and age. All of them age alike, so their order never changes while
//! they wait. The rank of a run is the instant at which it began to wait, plus an
//! [`AGING_STEP`](super::ready::AGING_STEP) for each level below the highest. An entry is never updated. In a
//! storm all runs have one priority and come in order: then this is a plain queue.

use std::collections::{BTreeSet, VecDeque};

use belfry_core::{RunId, UnixMillis};

use super::ready::Priority;

/// Capacity that an empty queue keeps. A larger one is freed after a storm.
const KEPT_CAPACITY: usize = 1024;

/// Runs out of order that are counted one by one, under the ledger's lock. A run behind them counts as the last.
const COUNTED_MAX: usize = 4096;

/// The order of runs: the least goes first.
pub(super) type Rank = (UnixMillis, RunId);

#[derive(Default, Debug)]
pub(super) struct Queue {
    /// One entry for each priority that waits: at most nine, mostly one.
    levels: Vec<Level>,
    len: usize,
}

/// Runs of one priority, older first.
#[derive(Debug)]
struct Level {
    priority: Priority,
    /// Runs that came in order.
    in_order: VecDeque<(UnixMillis, RunId)>,
    /// Runs that came back, or took the place of another. They are older than the last one in order.
    returned: BTreeSet<(UnixMillis, RunId)>,
}

impl Level {
    fn first(&self) -> Option<(UnixMillis, RunId)> {
        match (self.in_order.front(), self.returned.first()) {
            (Some(one), Some(other)) => Some(*one.min(other)),
            (one, other) => one.or(other).copied(),
        }
    }

    /// The rank of the first run, and its id.
    fn rank(&self) -> Option<Rank> {
        self.first().map(|(since, id)| (since.plus(self.priority.handicap()), id))
    }

    fn pop(&mut self) -> Option<(UnixMillis, RunId)> {
        let first = self.first()?;
        if self.in_order.front() == Some(&first) {
            self.in_order.pop_front();
        } else {
            self.returned.pop_first();
        }
        Some(first)
    }

    fn len(&self) -> usize {
        self.in_order.len() + self.returned.len()
    }
}

impl Queue {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Adds a run that has waited since `since`.
    pub(super) fn push(&mut self, id: RunId, priority: Priority, since: UnixMillis) {
        let at = match self.levels.iter().position(|level| level.priority == priority) {
            Some(at) => at,
            None => {
                self.levels.push(Level { priority, in_order: VecDeque::new(), returned: BTreeSet::new() });
                self.levels.len() - 1
            }
        };
        let level = &mut self.levels[at];
        let entry = (since, id);
        if level.in_order.back().is_none_or(|last| *last < entry) {
            level.in_order.push_back(entry);
        } else {
            level.returned.insert(entry);
        }
        self.len += 1;
    }

    /// The rank of the run that goes next, and its id. Earlier ranks go first.
    pub(super) fn first(&self) -> Option<Rank> {
        self.levels[self.first_level()?].rank()
    }

    pub(super) fn pop(&mut self) -> Option<RunId> {
        let at = self.first_level()?;
        let (_, id) = self.levels[at].pop()?;
        self.len -= 1;
        if self.levels[at].len() == 0 {
            if self.levels.len() > 1 {
                self.levels.swap_remove(at);
            } else if self.levels[at].in_order.capacity() > KEPT_CAPACITY {
                self.levels[at].in_order = VecDeque::new();
            }
        }
        Some(id)
    }

    /// The position of the level whose first run goes next.
    fn first_level(&self) -> Option<usize> {
        if self.levels.len() <= 1 {
            return (self.len > 0).then_some(0);
        }
        let ranks = self.levels.iter().enumerate().filter_map(|(at, level)| Some((level.rank()?, at)));
        ranks.min().map(|(_, at)| at)
    }

    /// The approximate number of runs that go before one in this queue.
    pub(super) fn ahead_of(&self, id: RunId, priority: Priority, since: UnixMillis) -> usize {
        let mine = (since.plus(priority.handicap()), id);
        self.levels
            .iter()
            .map(|level| {
                let handicap = level.priority.handicap();
                let is_ahead = |(since, id): &(UnixMillis, RunId)| (since.plus(handicap), *id) < mine;
                let returned = level.returned.iter().take(COUNTED_MAX).position(|run| !is_ahead(run));
                level.in_order.partition_point(is_ahead) + returned.unwrap_or(level.returned.len())
            })
            .sum::<usize>()
            .min(self.len.saturating_sub(1))
    }

    /// Forgets runs. Returns the number of them that were here.
    pub(super) fn forget(&mut self, dead: &BTreeSet<RunId>) -> usize {
        let before = self.len;
        for level in &mut self.levels {
            level.in_order.retain(|(_, id)| !dead.contains(id));
            level.returned.retain(|(_, id)| !dead.contains(id));
        }
        self.levels.retain(|level| level.len() > 0);
        self.len = self.levels.iter().map(Level::len).sum();
        before - self.len
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::leader::dispatch::ready::AGING_STEP;

    fn drain(queue: &mut Queue) -> Vec<u64> {
        std::iter::from_fn(|| queue.pop()).map(|id| id.0).collect()
    }

    fn priority(level: u8) -> Priority {
        Priority::new(level).unwrap()
    }

    #[test]
    fn the_greater_priority_goes_first_then_the_older() {
        let start = UnixMillis(0);
        let mut queue = Queue::default();
        for (id, level, millis) in [(1, 5, 0), (2, 9, 1), (3, 1, 0), (4, 9, 2), (5, 5, 3)] {
            queue.push(RunId(id), priority(level), start.plus(Duration::from_millis(millis)));
        }
        assert_eq!(queue.ahead_of(RunId(5), priority(5), start.plus(Duration::from_millis(3))), 3);
        assert_eq!(drain(&mut queue), [2, 4, 1, 5, 3]);
    }

    #[test]
    fn a_level_is_gained_with_every_step() {
        let start = UnixMillis(0);
        let mut queue = Queue::default();
        queue.push(RunId(1), priority(4), start);
        queue.push(RunId(2), priority(5), start.plus(AGING_STEP - Duration::from_millis(1)));
        queue.push(RunId(3), priority(5), start.plus(AGING_STEP + Duration::from_millis(1)));
        assert_eq!(drain(&mut queue), [2, 1, 3]);
    }

    #[test]
    fn a_run_that_comes_back_keeps_its_age() {
        let start = UnixMillis(0);
        let mut queue = Queue::default();
        for id in 1..=4 {
            queue.push(RunId(id), Priority::default(), start.plus(Duration::from_secs(id)));
        }
        assert_eq!((queue.pop(), queue.pop()), (Some(RunId(1)), Some(RunId(2))));
        queue.push(RunId(2), Priority::default(), start.plus(Duration::from_secs(2)));
        assert_eq!(queue.forget(&BTreeSet::from([RunId(3), RunId(9)])), 1);
        assert_eq!(drain(&mut queue), [2, 4]);
        assert_eq!(queue.len(), 0);
    }
}
