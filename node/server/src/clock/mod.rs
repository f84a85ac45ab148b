//! The one clock of a node. All decisions use it, so that tests and simulation can step it. Only ULIDs and
//! the date on a new data folder come from the machine, and no decision depends on them.
//!
//! ```text
//!   SystemClock ──► GuardedClock ──► leader, API, liveness          raw ──► peers that ask
//!                       ▲ Comparison ◄── readings of the other nodes' clocks (clock_guard)
//! ```

mod comparison;
mod guarded;
mod lone;

use std::sync::atomic::{AtomicI64, Ordering};

use belfry_core::UnixMillis;

pub use belfry_replica::clock::{Clock, Reading, SharedClock, SystemClock};
pub use comparison::Comparison;
pub use guarded::GuardedClock;
pub use lone::Jump;

/// Another clock with an offset, for tests of outages and of wrong clocks.
#[derive(Debug)]
pub struct ShiftedClock {
    inner: SharedClock,
    offset_ms: AtomicI64,
}

impl ShiftedClock {
    /// Wraps `inner`, which has no offset yet.
    pub fn new(inner: SharedClock) -> Self {
        Self { inner, offset_ms: AtomicI64::new(0) }
    }

    /// Moves the clock by this much from its present time.
    pub fn step_ms(&self, by: i64) {
        self.offset_ms.fetch_add(by, Ordering::SeqCst);
    }
}

impl Clock for ShiftedClock {
    fn now(&self) -> UnixMillis {
        UnixMillis(self.inner.now().0 + self.offset_ms.load(Ordering::SeqCst))
    }
}
