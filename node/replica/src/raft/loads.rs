//! Tells readers of the time in which a node has no state, because it loads a snapshot (CKPT-5).
//!
//! A reader that lets go of the state between its steps may meet the empty one, and would take it for the end of a list. A load
//! may also begin and end between two steps. So a reader compares a count before its first step and after its last.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A reader may have seen the empty state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "this node is loading a snapshot of the leader, because it was far behind: ask another node, or try again"
)]
pub struct Loading;

/// Counts the beginnings and the ends of loads. The count is odd during one. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Loads(Arc<AtomicU64>);

/// A read that has begun with a whole state.
#[must_use = "a read counts only if it also ends"]
#[derive(Debug)]
pub struct Reading<'a> {
    loads: &'a Loads,
    count: u64,
}

impl Loads {
    /// Runs a load. After one that fails, all reads fail.
    pub fn during<E>(&self, load: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        self.0.fetch_or(1, Ordering::SeqCst);
        load()?;
        self.0.fetch_add(1, Ordering::SeqCst);
        Ok(())
    }

    /// Begins a read, unless a load is under way.
    pub fn begin_read(&self) -> Result<Reading<'_>, Loading> {
        let count = self.0.load(Ordering::SeqCst);
        count.is_multiple_of(2).then_some(Reading { loads: self, count }).ok_or(Loading)
    }

    /// Makes a read that no load disturbs.
    pub fn outside<T>(&self, read: impl FnOnce() -> T) -> Result<T, Loading> {
        let reading = self.begin_read()?;
        let found = read();
        reading.end().map(|()| found)
    }
}

impl Reading<'_> {
    /// Fails if a load has begun since the read did.
    pub fn end(self) -> Result<(), Loading> {
        if self.loads.0.load(Ordering::SeqCst) == self.count { Ok(()) } else { Err(Loading) }
    }
}
