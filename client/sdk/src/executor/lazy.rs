//! A part of an attempt that few attempts use. Until then it takes two words, and reading it takes no lock.
//!
//! Thousands of attempts begin together, and their state should fit into the CPU's cache.

use std::sync::OnceLock;

/// A value that is allocated at its first use.
#[derive(Debug, Default)]
pub(super) struct Lazy<T>(OnceLock<Box<T>>);

impl<T: Default> Lazy<T> {
    /// The value, or `None` before its first use.
    pub(super) fn get(&self) -> Option<&T> {
        self.0.get().map(Box::as_ref)
    }

    /// The value. The first call makes it.
    pub(super) fn force(&self) -> &T {
        self.0.get_or_init(Box::default)
    }
}
