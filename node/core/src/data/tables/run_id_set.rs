//! Large sets of runs, a bit for each.

use std::fmt;
use std::ops::RangeBounds;

use super::bitset::BitSet;
use super::table::ends_of;
use crate::data::ids::RunId;

/// Runs in order of handle. Runs that become due together have neighbouring handles, so each run of a storm
/// costs a bit.
#[derive(Clone, Default)]
pub struct RunIdSet {
    runs: BitSet,
    len: usize,
}

impl RunIdSet {
    /// Adds a run. Reports whether it is new.
    #[inline]
    pub(crate) fn insert(&mut self, id: RunId) -> bool {
        let is_new = self.runs.insert(id.0);
        self.len += usize::from(is_new);
        is_new
    }

    /// Removes a run. Reports whether it was there.
    #[inline]
    pub(crate) fn remove(&mut self, id: &RunId) -> bool {
        let was_there = self.runs.remove(id.0);
        self.len -= usize::from(was_there);
        was_there
    }

    /// Reports whether a run is there.
    #[must_use]
    #[inline]
    pub fn contains(&self, id: &RunId) -> bool {
        self.runs.contains(id.0)
    }

    /// Number of runs.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Reports whether there are no runs.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// All runs, in order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = RunId> {
        self.range(..)
    }

    /// Runs of a range, in order. Costs one look-up and the runs found.
    pub fn range(&self, ids: impl RangeBounds<RunId>) -> impl DoubleEndedIterator<Item = RunId> {
        ends_of(&ids).into_iter().flat_map(|(first, last)| self.runs.range(first, last)).map(RunId)
    }
}

impl PartialEq for RunIdSet {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl Eq for RunIdSet {}

impl fmt::Debug for RunIdSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Any sequence of changes has the same effect as on a set.
        #[test]
        fn it_is_a_set(steps in prop::collection::vec((any::<bool>(), 0..9_000u64), 0..200), from in 0..9_000u64) {
            let (mut runs, mut set) = (RunIdSet::default(), BTreeSet::new());
            for (insert, id) in steps {
                let id = RunId(id);
                if insert {
                    prop_assert_eq!(runs.insert(id), set.insert(id));
                } else {
                    prop_assert_eq!(runs.remove(&id), set.remove(&id));
                }
                prop_assert_eq!(runs.contains(&id), set.contains(&id));
                prop_assert_eq!(runs.len(), set.len());
            }
            prop_assert!(runs.iter().eq(set.iter().copied()));
            prop_assert!(runs.range(RunId(from)..).eq(set.range(RunId(from)..).copied()));
        }
    }
}
