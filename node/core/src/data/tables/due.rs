//! Schedules by their next instant.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::handle_set::HandleSet;
use crate::data::ids::{ScheduleId, UnixMillis};

/// Schedules in buckets, one for each instant. A schedule without a next instant costs nothing, and a storm
/// at the minute is one bucket. Neither insertion nor removal scans.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct DueIndex {
    /// Schedules by instant. No bucket is empty.
    buckets: BTreeMap<UnixMillis, HandleSet<ScheduleId>>,
}

impl DueIndex {
    /// Builds the index at once. That takes a fraction of the time of single insertions, and fills the nodes of the tree.
    pub(crate) fn of(mut all: Vec<(UnixMillis, ScheduleId)>) -> Self {
        all.sort_unstable();
        let bucket = |alike: &[(UnixMillis, ScheduleId)]| {
            let mut ids = HandleSet::default();
            alike.iter().for_each(|(_, id)| _ = ids.insert(*id));
            (alike[0].0, ids)
        };
        Self { buckets: all.chunk_by(|one, next| one.0 == next.0).map(bucket).collect() }
    }

    pub(crate) fn insert(&mut self, at: UnixMillis, schedule: ScheduleId) {
        self.buckets.entry(at).or_default().insert(schedule);
    }

    pub(crate) fn remove(&mut self, at: UnixMillis, schedule: ScheduleId) {
        if let Some(bucket) = self.buckets.get_mut(&at) {
            bucket.remove(&schedule);
            if bucket.is_empty() {
                self.buckets.remove(&at);
            }
        }
    }

    /// All schedules with a next instant, earliest first.
    pub fn all(&self) -> impl Iterator<Item = (UnixMillis, ScheduleId)> + '_ {
        self.until(UnixMillis(i64::MAX))
    }

    /// Schedules due up to and including `now`, earliest first.
    pub fn until(&self, now: UnixMillis) -> impl Iterator<Item = (UnixMillis, ScheduleId)> + '_ {
        self.buckets.range(..=now).flat_map(|(at, bucket)| bucket.iter().map(|id| (*at, id)))
    }

    /// The schedules that follow one in the order of [`Self::all`]. It need not be in the index.
    pub fn after(
        &self,
        (from, last): (UnixMillis, ScheduleId),
    ) -> impl Iterator<Item = (UnixMillis, ScheduleId)> + '_ {
        self.buckets.range(from..).flat_map(move |(at, bucket)| {
            let first = if *at == from { last.0 + 1 } else { 0 };
            bucket.iter_from(first).map(|id| (*at, id))
        })
    }

    /// Schedules due after `after` and up to and including `now`, latest instant first.
    pub fn latest(
        &self,
        after: UnixMillis,
        now: UnixMillis,
    ) -> impl Iterator<Item = (UnixMillis, ScheduleId)> + '_ {
        // A range that ends before it begins panics.
        let instants = (Bound::Excluded(after), Bound::Included(now.max(after.next())));
        let buckets = self.buckets.range(instants).rev().filter(move |(at, _)| **at <= now);
        buckets.flat_map(|(at, bucket)| bucket.iter().map(|id| (*at, id)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Any sequence of changes has the same effect as on a set, for every instant.
        #[test]
        fn it_is_a_set(
            steps in prop::collection::vec((prop::bool::weighted(0.6), 0..4i64, 0..30u64), 0..300),
            (after, now, last) in (0..4i64, 0..4i64, 0..30u64),
        ) {
            let (mut due, mut set) = (DueIndex::default(), BTreeSet::new());
            for (insert, at, schedule) in steps {
                let (at, schedule) = (UnixMillis(at), ScheduleId(schedule));
                if insert {
                    due.insert(at, schedule);
                    set.insert((at, schedule));
                } else {
                    due.remove(at, schedule);
                    set.remove(&(at, schedule));
                }
            }
            prop_assert!(due.all().eq(set.iter().copied()));
            prop_assert_eq!(&DueIndex::of(set.iter().rev().copied().collect()), &due);
            let until = set.iter().filter(|(at, _)| *at <= UnixMillis(now)).copied();
            prop_assert!(due.until(UnixMillis(now)).eq(until));
            let last = (UnixMillis(after), ScheduleId(last));
            prop_assert!(due.after(last).eq(set.iter().copied().filter(|due| *due > last)));
            let mut latest: Vec<_> =
                set.iter().filter(|(at, _)| (after + 1..=now).contains(&at.0)).copied().collect();
            latest.sort_by_key(|(at, id)| (std::cmp::Reverse(*at), *id));
            prop_assert!(due.latest(UnixMillis(after), UnixMillis(now)).eq(latest));
            prop_assert!(due.buckets.values().all(|bucket| !bucket.is_empty()));
        }
    }
}
