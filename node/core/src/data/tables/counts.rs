//! Numbers by name, such as the running runs of each pool.

use std::collections::BTreeMap;

use arcstr::ArcStr;

/// Numbers by name. A name without any has no entry.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    by_name: BTreeMap<ArcStr, u64>,
    sum: u64,
}

impl Counts {
    pub(crate) fn get(&self, name: &str) -> u64 {
        self.by_name.get(name).copied().unwrap_or(0)
    }

    pub(crate) fn sum(&self) -> u64 {
        self.sum
    }

    pub(crate) fn add(&mut self, name: &str, more: u64) {
        self.sum += more;
        match self.by_name.get_mut(name) {
            Some(count) => *count += more,
            None if more == 0 => {}
            None => _ = self.by_name.insert(name.into(), more),
        }
    }

    pub(crate) fn take_away(&mut self, name: &str, fewer: u64) {
        match self.by_name.get_mut(name) {
            Some(count) if *count > fewer => (*count, self.sum) = (*count - fewer, self.sum - fewer),
            Some(_) | None => self.sum -= self.by_name.remove(name).unwrap_or(0),
        }
    }

    /// In order of name.
    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (&str, u64)> {
        self.by_name.iter().map(|(name, count)| (&**name, *count))
    }
}
