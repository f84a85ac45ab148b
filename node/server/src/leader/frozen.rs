//! The ready runs that the dispatcher has set aside because a freeze holds them (FREEZE-2).
//!
//! A freeze ends by the clock, by a change of its calendar or by an edit of the schedule. The dispatch loop looks at
//! these runs again and again, one slice at a time, so it need not be told of any of these.

use std::collections::BTreeSet;

use belfry_core::RunId;

/// Runs looked at in one step, to keep the lock short.
const SLICE: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct Frozen {
    runs: BTreeSet<RunId>,
    cursor: RunId,
}

impl Frozen {
    pub(super) fn extend(&mut self, runs: Vec<RunId>) {
        self.runs.extend(runs);
    }

    pub(super) fn contains(&self, run: RunId) -> bool {
        self.runs.contains(&run)
    }

    pub(super) fn len(&self) -> usize {
        self.runs.len()
    }

    /// Looks at the next slice, and takes out the runs that are not held any more.
    pub(super) fn thaw(&mut self, is_held: impl Fn(RunId) -> bool) -> Vec<RunId> {
        let round = self.runs.range(self.cursor..).chain(self.runs.range(..self.cursor));
        let mut slice: Vec<_> = round.take(SLICE).copied().collect();
        self.cursor = slice.last().map_or(self.cursor, |last| last.next());
        slice.retain(|run| !is_held(*run) && self.runs.remove(run));
        slice
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_that_stay_frozen_hide_no_run_that_thaws() {
        let mut frozen = Frozen::default();
        let last = RunId(SLICE as u64 + 5);
        frozen.extend((1..=last.0).map(RunId).collect());
        assert_eq!(frozen.thaw(|run| run != last), []);
        assert_eq!(frozen.thaw(|run| run != last && run != RunId(1)), [last, RunId(1)]);
        assert_eq!((frozen.contains(last), frozen.len()), (false, SLICE + 3));
    }
}
