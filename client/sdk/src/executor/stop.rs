//! The ways to tell an attempt to end, and the reasons.
//!
//! - STOP-1: a repeated request never gives an attempt more time, and may give it less.
//! - STOP-2: a user's request outranks the end of the executor. A run that was cancelled is reported
//!   as CANCELLED even if the executor was shutting down already. A run that passed its attempt
//!   timeout before has timed out.
//! - STOP-3: user code does not outlive its executor. Code that waits is dropped, and code that has
//!   not begun does not begin.

use std::fmt;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::lazy::Lazy;
use super::watched::Watched;
use crate::time::at;

/// The reason why a run is to end early. Displays as one line.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cancellation {
    /// A user cancelled the run, or its schedule's overlap policy did.
    Requested {
        /// The requester and the reason, in words.
        reason: String,
        /// The time that the run has to end.
        grace: Duration,
    },
    /// The attempt took longer than its timeout.
    AttemptTimeout {
        /// The attempt timeout.
        timeout: Duration,
    },
    /// The executor shuts down, and its grace period passed.
    Draining,
}

impl fmt::Display for Cancellation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Requested { reason, .. } if reason.is_empty() => f.write_str("cancelled"),
            Self::Requested { reason, .. } => write!(f, "cancelled: {reason}"),
            Self::AttemptTimeout { timeout } => write!(f, "attempt timeout of {timeout:?} passed"),
            Self::Draining => f.write_str("the executor shut down and the grace period passed"),
        }
    }
}

/// Tells one attempt to end.
#[derive(Debug)]
pub(super) struct Stop {
    token: CancellationToken,
    abandoned: AtomicBool,
    asked: Lazy<Watched<Option<Asked>>>,
}

#[derive(Clone, Debug)]
struct Asked {
    cancellation: Cancellation,
    drop_at: Instant,
}

impl Stop {
    pub(super) fn new() -> Self {
        Self { token: CancellationToken::new(), abandoned: AtomicBool::new(false), asked: Lazy::default() }
    }

    /// The token that user code watches. It fires after the reason is set.
    pub(super) fn token(&self) -> CancellationToken {
        self.token.clone()
    }

    /// Completes when the attempt was told to end.
    pub(super) async fn asked_to(&self) {
        self.token.cancelled().await;
    }

    /// Tells the attempt to end. Its code is dropped at `drop_at`.
    pub(super) fn ask(&self, cancellation: Cancellation, drop_at: Instant) {
        self.asked.force().change(|asked| {
            match asked {
                None => *asked = Some(Asked { cancellation, drop_at }),
                Some(asked) => {
                    // STOP-1
                    asked.drop_at = asked.drop_at.min(drop_at);
                    if outranks(&cancellation, &asked.cancellation) {
                        asked.cancellation = cancellation;
                    }
                }
            }
            true
        });
        self.token.cancel();
    }

    /// The reason, if the attempt was told to end.
    pub(super) fn cancellation(&self) -> Option<Cancellation> {
        self.asked.get()?.lock().as_ref().map(|asked| asked.cancellation.clone())
    }

    /// Gives the attempt up because its executor is gone. Its code is dropped where it waits,
    /// or does not begin (STOP-3).
    pub(super) fn abandon(&self) {
        self.abandoned.store(true, Ordering::Release);
        // Wake the task.
        self.asked.force().change(|_| true);
    }

    /// Returns true if the attempt was given up.
    pub(super) fn is_abandoned(&self) -> bool {
        self.abandoned.load(Ordering::Acquire)
    }

    /// Completes when the attempt was given up. The task must also wait for [`Stop::overdue`], which wakes
    /// it. Poll this one before user code, so that the code goes no further.
    pub(super) async fn abandoned(&self) {
        poll_fn(|_| if self.is_abandoned() { Poll::Ready(()) } else { Poll::Pending }).await;
    }

    /// Completes when the executor ends, and the process with it. Only one task may wait.
    pub(super) async fn executor_ends(&self) {
        while !self.is_abandoned() && self.cancellation() != Some(Cancellation::Draining) {
            self.asked.force().changed().await;
        }
    }

    /// Completes when the attempt has not ended in time or was given up. Only one task may wait.
    pub(super) async fn overdue(&self) {
        while !self.is_abandoned() {
            let drop_at = self.asked.force().lock().as_ref().map(|asked| asked.drop_at);
            tokio::select! {
                () = at(drop_at) => return,
                () = self.asked.force().changed() => {}
            }
        }
    }
}

/// Returns true if a new reason replaces the known one (STOP-2).
fn outranks(new: &Cancellation, known: &Cancellation) -> bool {
    matches!((new, known), (Cancellation::Requested { .. }, Cancellation::Draining))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requested() -> Cancellation {
        Cancellation::Requested { reason: "by ann: wrong data".into(), grace: Duration::from_secs(5) }
    }

    #[test]
    fn says_who_wants_it_or_what_passed() {
        let timeout = Duration::from_secs(2);
        assert_eq!(requested().to_string(), "cancelled: by ann: wrong data");
        assert_eq!(Cancellation::AttemptTimeout { timeout }.to_string(), "attempt timeout of 2s passed");
    }

    #[test]
    fn stop_1_being_told_again_never_prolongs_it() {
        let (stop, start) = (Stop::new(), Instant::now());
        let drop_at = || stop.asked.force().lock().as_ref().unwrap().drop_at - start;
        let seconds = Duration::from_secs;
        assert!(stop.cancellation().is_none());
        stop.ask(requested(), start + seconds(10));
        stop.ask(requested(), start + seconds(30));
        assert_eq!(drop_at(), seconds(10));
        stop.ask(Cancellation::Draining, start + seconds(4));
        assert_eq!((drop_at(), stop.cancellation()), (seconds(4), Some(requested())));
    }

    #[test]
    fn stop_2_a_wish_outranks_the_end_of_the_executor() {
        let now = Instant::now();
        let told = |first: Cancellation, second: Cancellation| {
            let stop = Stop::new();
            stop.ask(first, now);
            stop.ask(second, now);
            stop.cancellation().unwrap()
        };
        let timeout = Cancellation::AttemptTimeout { timeout: Duration::from_secs(2) };
        assert_eq!(told(Cancellation::Draining, requested()), requested());
        assert_eq!(told(timeout.clone(), requested()), timeout);
        assert_eq!(told(requested(), timeout), requested());
    }
}
