//! The clock of a node: simulated time, and an error.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use belfry_core::UnixMillis;
use belfry_server::clock::Clock;

/// Simulated time begins at this instant: a Tuesday without anything special, 2027-06-15T00:00:00Z.
pub const EPOCH_SECONDS: u64 = 1_813_017_600;

/// A clock that may be wrong. Clones share its state.
#[derive(Clone, Debug, Default)]
pub struct SimClock {
    /// The error of the clock.
    skew_ms: Arc<AtomicI64>,
    /// The greatest error since the last call of [`SimClock::take_most_ms`].
    most_ms: Arc<AtomicI64>,
    /// The time that all clocks and the world have skipped.
    skipped_ms: Arc<AtomicI64>,
}

impl SimClock {
    /// A clock that shares the time of the world with others.
    #[must_use]
    pub fn beside(other: &Self) -> Self {
        Self { skew_ms: Arc::default(), most_ms: Arc::default(), skipped_ms: other.skipped_ms.clone() }
    }

    /// Sets the error of the clock.
    pub fn set_skew(&self, skew_ms: i64) {
        self.skew_ms.store(skew_ms, Ordering::Relaxed);
        self.most_ms.fetch_max(skew_ms, Ordering::Relaxed);
    }

    /// The greatest error since the last call of this function.
    #[must_use]
    pub fn take_most_ms(&self) -> i64 {
        self.most_ms.swap(self.skew_ms(), Ordering::Relaxed)
    }

    /// The error of the clock.
    #[must_use]
    pub fn skew_ms(&self) -> i64 {
        self.skew_ms.load(Ordering::Relaxed)
    }

    /// Skips time for the whole world at once.
    pub fn skip(&self, by_ms: i64) {
        self.skipped_ms.fetch_add(by_ms, Ordering::Relaxed);
    }

    /// The true time, `elapsed` after the beginning.
    #[must_use]
    pub fn true_time(&self, elapsed: std::time::Duration) -> UnixMillis {
        let elapsed = i64::try_from(elapsed.as_millis()).expect("simulations are short");
        let epoch = i64::try_from(EPOCH_SECONDS * 1000).expect("within range");
        UnixMillis(epoch + elapsed + self.skipped_ms.load(Ordering::Relaxed))
    }
}

impl Clock for SimClock {
    fn now(&self) -> UnixMillis {
        let elapsed = turmoil::sim_elapsed().expect("clocks are read on hosts");
        UnixMillis(self.true_time(elapsed).0 + self.skew_ms())
    }
}
