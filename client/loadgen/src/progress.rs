//! The progress of a benchmark: at most one line per second.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

const PERIOD: Duration = Duration::from_secs(1);

/// Counts something up to a total.
#[derive(Debug)]
pub(super) struct Progress {
    what: &'static str,
    total: u64,
    print: fn(&str),
    done: AtomicU64,
    said_at: Mutex<Instant>,
}

impl Progress {
    pub(super) fn new(what: &'static str, total: u64, print: fn(&str)) -> Self {
        Self { what, total, print, done: AtomicU64::new(0), said_at: Mutex::new(Instant::now()) }
    }

    pub(super) fn step_by(&self, count: u64) {
        let done = self.done.fetch_add(count, Ordering::Relaxed) + count;
        self.say(done);
    }

    /// Prints the progress, unless a line was printed within the last second or another thread is printing
    /// one.
    pub(super) fn say(&self, done: u64) {
        if let Ok(mut said_at) = self.said_at.try_lock()
            && said_at.elapsed() >= PERIOD
        {
            *said_at = Instant::now();
            (self.print)(&format!("{}: {done} of {}", self.what, self.total));
        }
    }
}
