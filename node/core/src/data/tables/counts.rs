//! Numbers by name, such as the running runs of each pool.

use std::collections::BTreeMap;

use arcstr::ArcStr;

/// Numbers by name. A name without any has no entry.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Counts(BTreeMap<ArcStr, u64>);

impl Counts {
    pub(crate) fn get(&self, name: &str) -> u64 {
        self.0.get(name).copied().unwrap_or(0)
    }

    pub(crate) fn add(&mut self, name: &str, more: u64) {
        match self.0.get_mut(name) {
            Some(count) => *count += more,
            None if more == 0 => {}
            None => _ = self.0.insert(name.into(), more),
        }
    }

    pub(crate) fn take_away(&mut self, name: &str, fewer: u64) {
        match self.0.get_mut(name) {
            Some(count) if *count > fewer => *count -= fewer,
            Some(_) | None => _ = self.0.remove(name),
        }
    }

    /// In order of name.
    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (&str, u64)> {
        self.0.iter().map(|(name, count)| (&**name, *count))
    }
}
