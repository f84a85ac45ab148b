//! Repeated tries, with longer and longer pauses between them.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// First and longest wait between two tries.
const PAUSE_FIRST: Duration = Duration::from_millis(100);
const PAUSE_LAST: Duration = Duration::from_secs(10);

/// The time of the first try, and the pause before the next one.
pub struct Tries {
    since: Instant,
    pause: Duration,
}

impl Default for Tries {
    fn default() -> Self {
        Self::new()
    }
}

impl Tries {
    pub fn new() -> Self {
        Self { since: Instant::now(), pause: PAUSE_FIRST }
    }

    /// The time since the first try.
    pub fn last(&self) -> Duration {
        self.since.elapsed()
    }

    pub async fn pause(&mut self, at_least: Duration) {
        let pause = self.pause.max(at_least);
        self.pause = (2 * self.pause).min(PAUSE_LAST);
        sleep(pause).await;
    }
}
