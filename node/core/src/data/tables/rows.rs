//! The rows of each schedule by their identity.
//!
//! - Upholds RUN-1: within a schedule, each series has a nominal time once.

use std::collections::BTreeMap;
use std::ops::{Bound, RangeBounds};

use smallvec::SmallVec;

use super::table::Table;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Run, Series};

/// Number of rows up to which a list keeps them. Moving so few is no slower than a step in a tree, whose nodes are half empty.
const FEW: usize = 64;

/// The identity of a row within its schedule. Rows are sorted by it.
pub(crate) type Identity = (UnixMillis, Series);

pub(crate) fn identity_of(run: &Run) -> Identity {
    (run.nominal_at, run.series())
}

/// Rows by schedule and identity. A look-up goes to the schedule and searches among its rows alone. In a
/// storm the schedules are neighbours, and each row is the newest of its schedule.
#[derive(Clone, Default)]
pub(crate) struct RowIndex(Table<ScheduleId, RowsByIdentity>);

/// The rows of one schedule. There is at least one.
#[derive(Clone)]
enum RowsByIdentity {
    /// A sorted list of [`FEW`] at most.
    Few(SmallVec<(Identity, RunId), 1>),
    Many(BTreeMap<Identity, RunId>),
}

impl RowIndex {
    pub(crate) fn get(&self, schedule: ScheduleId, identity: Identity) -> Option<RunId> {
        match self.0.get(&schedule)? {
            RowsByIdentity::Few(rows) => place_of(rows, identity).ok().map(|place| rows[place].1),
            RowsByIdentity::Many(rows) => rows.get(&identity).copied(),
        }
    }

    /// Adds a row. Reports `false` if another row has this identity already.
    #[must_use]
    pub(crate) fn insert(&mut self, schedule: ScheduleId, identity: Identity, id: RunId) -> bool {
        let Some(rows) = self.0.get_mut(&schedule) else {
            self.0.insert(schedule, RowsByIdentity::Few(SmallVec::inline([(identity, id)])));
            return true;
        };
        match rows {
            RowsByIdentity::Few(few) => {
                let Err(place) = place_of(few, identity) else { return false };
                if few.len() == few.capacity() {
                    few.reserve_exact(1 + few.len() / 4);
                }
                few.insert(place, (identity, id));
                if few.len() > FEW {
                    *rows = RowsByIdentity::Many(few.drain(..).collect());
                }
                true
            }
            RowsByIdentity::Many(rows) => rows.insert(identity, id).is_none(),
        }
    }

    pub(crate) fn remove(&mut self, schedule: ScheduleId, identity: Identity) {
        let Some(rows) = self.0.get_mut(&schedule) else { return };
        match rows {
            RowsByIdentity::Few(few) => {
                if let Ok(place) = place_of(few, identity) {
                    few.remove(place);
                }
                if few.is_empty() {
                    self.0.remove(&schedule);
                } else if few.capacity() > 2 + few.len() * 3 / 2 {
                    few.shrink_to_fit();
                }
            }
            RowsByIdentity::Many(many) => {
                many.remove(&identity);
                if many.len() <= FEW / 2 {
                    *rows = RowsByIdentity::Few(std::mem::take(many).into_iter().collect());
                }
            }
        }
    }

    /// Rows of a schedule within these bounds, in order.
    pub(crate) fn range(
        &self,
        schedule: ScheduleId,
        within: impl RangeBounds<Identity>,
    ) -> impl DoubleEndedIterator<Item = RunId> {
        self.entries(schedule, within).map(|(_, id)| id)
    }

    /// The rows of [`RowIndex::range`] with their identities.
    pub(crate) fn entries(
        &self,
        schedule: ScheduleId,
        within: impl RangeBounds<Identity>,
    ) -> impl DoubleEndedIterator<Item = (Identity, RunId)> {
        let (few, many) = match self.0.get(&schedule) {
            Some(RowsByIdentity::Few(rows)) => (&rows[..], None),
            Some(RowsByIdentity::Many(rows)) => (&[][..], Some(rows)),
            None => (&[][..], None),
        };
        // Number of rows before a bound, or up to it.
        let before = |bound: &Identity, too: bool| {
            few.partition_point(|(identity, _)| identity < bound || (too && identity == bound))
        };
        let first = match within.start_bound() {
            Bound::Included(bound) => before(bound, false),
            Bound::Excluded(bound) => before(bound, true),
            Bound::Unbounded => 0,
        };
        let end = match within.end_bound() {
            Bound::Included(bound) => before(bound, true),
            Bound::Excluded(bound) => before(bound, false),
            Bound::Unbounded => few.len(),
        };
        let few = few.get(first..end).unwrap_or_default().iter().copied();
        let many = many
            .into_iter()
            .flat_map(move |rows| rows.range((within.start_bound().cloned(), within.end_bound().cloned())));
        few.chain(many.map(|(identity, id)| (*identity, *id)))
    }
}

fn place_of(rows: &[(Identity, RunId)], identity: Identity) -> Result<usize, usize> {
    // Most rows are newer than all others.
    match rows.last() {
        Some((last, _)) if *last < identity => Err(rows.len()),
        _ => rows.binary_search_by(|(known, _)| known.cmp(&identity)),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::data::ids::BackfillId;

    fn identity() -> impl Strategy<Value = Identity> {
        let series = prop_oneof![
            3 => Just(Series::Timing),
            1 => Just(Series::Manual),
            1 => (0..2u64).prop_map(|id| Series::Backfill(BackfillId(id))),
        ];
        ((0..40i64).prop_map(UnixMillis), series)
    }

    proptest! {
        /// Any sequence of changes has the same effect as on a map, on both sides of [`FEW`] and down to
        /// none.
        #[test]
        fn it_is_a_map(
            steps in prop::collection::vec((prop::bool::weighted(0.7), 0..3u64, identity()), 0..900),
            emptied in 0..40i64,
            (schedule, from, to) in (0..3u64, identity(), identity()),
        ) {
            let (mut index, mut map) = (RowIndex::default(), BTreeMap::new());
            let oldest = steps.iter().filter(|(_, _, (at, _))| at.0 < emptied);
            let removals: Vec<_> = oldest.map(|(_, schedule, identity)| (false, *schedule, *identity)).collect();
            for (number, (insert, schedule, identity)) in (1..).zip(steps.into_iter().chain(removals)) {
                let schedule = ScheduleId(schedule);
                if insert {
                    let is_new = !map.contains_key(&(schedule, identity));
                    prop_assert_eq!(index.insert(schedule, identity, RunId(number)), is_new);
                    // Either of the two rows may stay: a second one is a defect that stops the node.
                    let id = index.get(schedule, identity);
                    map.insert((schedule, identity), id.expect("one of the two is there"));
                } else {
                    index.remove(schedule, identity);
                    map.remove(&(schedule, identity));
                }
                prop_assert_eq!(index.get(schedule, identity), map.get(&(schedule, identity)).copied());
            }
            let schedule = ScheduleId(schedule);
            let (from, to) = (from.min(to), from.max(to));
            let expected = |within: (Bound<Identity>, Bound<Identity>)| {
                let of_schedule = map.iter().filter(|((of, identity), _)| *of == schedule && within.contains(identity));
                of_schedule.map(|(_, id)| *id).collect::<Vec<_>>()
            };
            let (included, excluded) = (Bound::Included, Bound::Excluded);
            for within in [(included(from), included(to)), (included(from), excluded(to)), (included(from), Bound::Unbounded)] {
                let mut rows: Vec<_> = index.range(schedule, within).collect();
                prop_assert_eq!(&rows, &expected(within));
                rows.reverse();
                prop_assert!(index.range(schedule, within).rev().eq(rows));
            }
            prop_assert_eq!(index.0.len(), (0..3).filter(|id| map.keys().any(|(of, _)| *of == ScheduleId(*id))).count());
        }
    }
}
