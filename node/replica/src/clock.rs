//! Wall time, behind a trait so that tests and the simulation can step it.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use belfry_core::UnixMillis;
use tokio::time::Instant;

/// Wall time.
pub trait Clock: Debug + Send + Sync + 'static {
    /// The present time. It may jump in either direction, so decisions compare it with the
    /// replicated watermark.
    fn now(&self) -> UnixMillis;
}

/// A clock shared by the parts of a node.
pub type SharedClock = Arc<dyn Clock>;

/// The machine's clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn now(&self) -> UnixMillis {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        UnixMillis(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
    }
}

/// A reading of another node's clock, at a time of this node's monotonic clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Reading {
    /// The node that was read.
    pub node: u64,
    /// The time that its clock showed.
    pub wall: UnixMillis,
    /// The time of the reading: the middle between question and answer.
    pub at: Instant,
    /// The possible error of `at`: half of the way there and back.
    pub uncertainty: Duration,
}
