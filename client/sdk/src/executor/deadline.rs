//! The deadline of an attempt, and its extension by user code.
//!
//! - TIME-1: an extension moves the deadline to one attempt timeout from now, and never back. So stuck code
//!   is ended one timeout after its last request.
//! - TIME-2: an attempt takes no longer in all than the leader allows, however often it is extended.
//! - TIME-3: a deadline that has passed is not extended. An attempt that was told to end is not extended
//!   either; the caller checks that.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::lazy::Lazy;
use super::watched::Watched;
use crate::pb;
use crate::time::after;

/// The attempt timeout if a grant names none: the default of the contract.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3600);

/// The attempt timeout of a grant.
pub(super) fn attempt_timeout(grant: &pb::Grant) -> Duration {
    match grant.attempt_timeout_ms {
        0 => ATTEMPT_TIMEOUT,
        millis => Duration::from_millis(millis),
    }
}

/// The longest time that an attempt may take in all. Zero: the leader extends no deadline.
#[derive(Debug, Default)]
pub(super) struct AttemptMax(AtomicU64);

impl AttemptMax {
    pub(super) fn set(&self, millis: u64) {
        self.0.store(millis, Ordering::Relaxed);
    }

    /// Returns true if the leader extends deadlines.
    pub(super) fn is_any(&self) -> bool {
        self.get() > Duration::ZERO
    }

    pub(super) fn get(&self) -> Duration {
        Duration::from_millis(self.0.load(Ordering::Relaxed))
    }
}

/// The deadline of one attempt.
#[derive(Debug)]
pub(super) struct Deadline {
    begun_at: Instant,
    timeout: Duration,
    /// The last extension, if there is one.
    moves: Lazy<Watched<Option<Moved>>>,
}

#[derive(Clone, Copy, Debug)]
struct Moved {
    at: Instant,
    is_new: bool,
}

impl Deadline {
    /// The deadline of an attempt that begins now.
    pub(super) fn new(begun_at: Instant, timeout: Duration) -> Self {
        Self { begun_at, timeout, moves: Lazy::default() }
    }

    /// Extends the deadline, but to no more than `max` after the start of the
    /// attempt. Returns whether it moved.
    pub(super) fn extend(&self, now: Instant, max: Duration) -> bool {
        // TIME-1, TIME-2
        let wanted = after(now, self.timeout).min(after(self.begun_at, max));
        self.moves.force().change(|moved| {
            let at = self.after(*moved);
            // TIME-3
            let moves = now < at && wanted > at;
            if moves {
                *moved = Some(Moved { at: wanted, is_new: true });
            }
            moves
        })
    }

    /// The present deadline.
    pub(super) fn at(&self) -> Instant {
        self.after(self.moved())
    }

    /// The time that the attempt may take in all, by the present deadline.
    pub(super) fn allowed(&self) -> Duration {
        let Some(moved) = self.moved() else { return self.timeout };
        let millis = moved.at.saturating_duration_since(self.begun_at).as_millis();
        Duration::from_millis(u64::try_from(millis).unwrap_or(u64::MAX))
    }

    /// Completes when the deadline has passed. Only one task may wait.
    pub(super) async fn passed(&self) {
        loop {
            let at = self.at();
            tokio::select! {
                biased;
                () = self.moves.force().changed() => {}
                () = sleep_until(at) => return,
            }
        }
    }

    /// Returns true if the leader has not been told of an extension.
    pub(super) fn is_new(&self) -> bool {
        self.moved().is_some_and(|moved| moved.is_new)
    }

    /// The milliseconds to tell the leader, or `None` if it has been told.
    pub(super) fn take_new(&self, now: Instant) -> Option<u64> {
        let is_new = std::mem::take(&mut self.moves.get()?.lock().as_mut()?.is_new);
        is_new.then(|| self.extended_for_ms(now)).filter(|millis| *millis > 0)
    }

    /// The milliseconds until the deadline if it was extended, or else 0.
    pub(super) fn extended_for_ms(&self, now: Instant) -> u64 {
        let Some(moved) = self.moved() else { return 0 };
        u64::try_from(moved.at.saturating_duration_since(now).as_millis()).unwrap_or(u64::MAX)
    }

    fn moved(&self) -> Option<Moved> {
        *self.moves.get()?.lock()
    }

    /// The deadline after an extension, or the first one.
    fn after(&self, moved: Option<Moved>) -> Instant {
        moved.map_or_else(|| after(self.begun_at, self.timeout), |moved| moved.at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// A deadline of 10 s, and its start.
    fn ten_seconds() -> (Deadline, Instant) {
        let begun_at = Instant::now();
        (Deadline::new(begun_at, 10 * SECOND), begun_at)
    }

    /// The deadline after an extension with a limit.
    fn extended(deadline: &Deadline, now: Instant, max: Duration) -> Instant {
        let before = deadline.at();
        assert_eq!(deadline.extend(now, max), deadline.at() != before);
        deadline.at()
    }

    #[test]
    fn time_1_an_extension_gives_one_timeout_from_now_on() {
        let (deadline, begun_at) = ten_seconds();
        let extended = |now| extended(&deadline, now, 100 * SECOND);
        assert_eq!((deadline.allowed(), deadline.extended_for_ms(begun_at)), (10 * SECOND, 0));
        assert_eq!(extended(begun_at + 4 * SECOND), begun_at + 14 * SECOND);
        assert_eq!(extended(begun_at + 2 * SECOND), begun_at + 14 * SECOND, "it takes nothing away");
        assert_eq!(deadline.allowed(), 14 * SECOND);
        assert_eq!(deadline.take_new(begun_at + 5 * SECOND), Some(9000));
        assert_eq!(deadline.take_new(begun_at + 5 * SECOND), None, "it was told");
        assert_eq!(deadline.extended_for_ms(begun_at + 5 * SECOND), 9000, "and is said to the next leader");
    }

    #[test]
    fn time_2_there_is_an_end_to_it() {
        let (deadline, begun_at) = ten_seconds();
        let extended = |now| extended(&deadline, now, 15 * SECOND);
        assert_eq!(extended(begun_at + 4 * SECOND), begun_at + 14 * SECOND);
        assert_eq!(extended(begun_at + 9 * SECOND), begun_at + 15 * SECOND);
        assert_eq!(extended(begun_at + 14 * SECOND), begun_at + 15 * SECOND);
    }

    #[test]
    fn time_2_a_leader_that_gives_none_takes_none_away() {
        let (deadline, begun_at) = ten_seconds();
        let extended = |now| extended(&deadline, now, Duration::ZERO);
        assert_eq!(extended(begun_at + 4 * SECOND), begun_at + 10 * SECOND);
        assert!(!deadline.is_new());
    }

    #[test]
    fn time_3_what_has_passed_is_not_extended() {
        let (deadline, begun_at) = ten_seconds();
        let extended = |now| extended(&deadline, now, 100 * SECOND);
        assert_eq!(extended(begun_at + 10 * SECOND), begun_at + 10 * SECOND);
    }
}
