//! The number of rows of each namespace, and their spread over its schedules.

use std::collections::BTreeMap;

use arcstr::ArcStr;

/// Rows of one schedule up to which their number is told apart.
pub(crate) const DEPTH_MAX: usize = 64;

/// The counts by namespace. A namespace without rows has no entry.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct RowCounts(BTreeMap<ArcStr, Box<OfNamespace>>);

#[derive(Clone, PartialEq, Eq)]
struct OfNamespace {
    rows: u64,
    /// Place n: the number of schedules with more than n rows.
    deeper: [u32; DEPTH_MAX],
}

impl RowCounts {
    /// Counts a new row of a schedule that had `others`.
    pub(crate) fn add(&mut self, namespace: &ArcStr, others: u32) {
        let counts = match self.0.get_mut(namespace) {
            Some(counts) => counts,
            None => {
                let none = OfNamespace { rows: 0, deeper: [0; DEPTH_MAX] };
                self.0.entry(namespace.clone()).or_insert(Box::new(none))
            }
        };
        counts.rows += 1;
        if let Some(schedules) = counts.deeper.get_mut(others as usize) {
            *schedules += 1;
        }
    }

    /// Takes away a row of a schedule that keeps `others`.
    pub(crate) fn take_away(&mut self, namespace: &str, others: u32) {
        let counts = self.0.get_mut(namespace).expect("every row is counted");
        counts.rows -= 1;
        if let Some(schedules) = counts.deeper.get_mut(others as usize) {
            *schedules -= 1;
        }
        if counts.rows == 0 {
            self.0.remove(namespace);
        }
    }

    pub(crate) fn get(&self, namespace: &str) -> u64 {
        self.0.get(namespace).map_or(0, |counts| counts.rows)
    }

    /// The number of schedules of a namespace with more than 0, 1, 2 and so on rows.
    pub(crate) fn deeper(&self, namespace: &str) -> &[u32; DEPTH_MAX] {
        self.0.get(namespace).map_or(&[0; DEPTH_MAX], |counts| &counts.deeper)
    }

    /// The rows of each namespace.
    pub(crate) fn all(&self) -> impl Iterator<Item = u64> {
        self.0.values().map(|counts| counts.rows)
    }
}
