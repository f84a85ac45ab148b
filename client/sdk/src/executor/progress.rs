//! Progress notes of runs, and the pace at which they are passed on.
//!
//! - LATEST-1: the latest note wins. A note that was not passed on before the next one never is.
//! - LATEST-2: writing a note never waits, and only one line per run is kept.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::lazy::Lazy;
use super::line::one_line;

/// Limit of a note in the contract.
const NOTE_BYTES_MAX: usize = 256;
/// Shortest time between two messages with notes. People do not read faster.
const NOTES_PERIOD: Duration = Duration::from_secs(1);

/// The note of one run.
#[derive(Debug, Default)]
pub(super) struct Note {
    latest: Lazy<Mutex<Latest>>,
}

#[derive(Debug, Default)]
struct Latest {
    text: Option<String>,
    /// The text says why the work has not begun.
    is_blocked: bool,
    is_new: bool,
}

impl Note {
    /// Stores a note. Returns whether it differs from the former one.
    pub(super) fn write(&self, text: &str) -> bool {
        self.store(text, false)
    }

    /// Stores a note that says why the work has not begun. Returns whether it differs from the former one.
    pub(super) fn write_blocked(&self, text: &str) -> bool {
        self.store(text, true)
    }

    fn store(&self, text: &str, is_blocked: bool) -> bool {
        let text = one_line(text, NOTE_BYTES_MAX);
        let mut latest = self.lock();
        let is_other = latest.text.as_ref() != Some(&text) || latest.is_blocked != is_blocked;
        if is_other {
            *latest = Latest { text: Some(text), is_blocked, is_new: true };
        }
        is_other
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.lock().is_blocked
    }

    pub(super) fn text(&self) -> Option<String> {
        self.lock().text.clone()
    }

    pub(super) fn is_new(&self) -> bool {
        self.latest.get().is_some() && self.lock().is_new
    }

    /// The text, or `None` if it was taken already.
    pub(super) fn take_new(&self) -> Option<String> {
        let mut latest = self.lock();
        if std::mem::take(&mut latest.is_new) { latest.text.clone() } else { None }
    }

    /// Makes the text new again, for a leader that does not know it.
    pub(super) fn renew(&self) {
        let mut latest = self.lock();
        latest.is_new = latest.text.is_some();
    }

    fn lock(&self) -> MutexGuard<'_, Latest> {
        // A note is valid after every operation, so a panic elsewhere does not spoil it.
        self.latest.force().lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The pace of notes: the first one is passed on at once, later ones together, a second after the last.
#[derive(Debug, Default)]
pub(super) struct Pace {
    due_at: Option<Instant>,
    not_before: Option<Instant>,
}

impl Pace {
    /// Records that a note was written.
    pub(super) fn noted(&mut self, now: Instant) {
        self.due_at = self.due_at.or(Some(self.not_before.map_or(now, |at| at.max(now))));
    }

    /// The instant at which notes are passed on, or `None` if there are none.
    pub(super) fn due_at(&self) -> Option<Instant> {
        self.due_at
    }

    /// Records that notes are passed on now.
    pub(super) fn passed_on(&mut self, now: Instant) {
        *self = Self { due_at: None, not_before: Some(now + NOTES_PERIOD) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_1_the_latest_wins_and_is_new_once() {
        let note = Note::default();
        assert_eq!((note.take_new(), note.text()), (None, None));
        note.write("1 of 100");
        note.write("42 of 100");
        assert_eq!(note.take_new().as_deref(), Some("42 of 100"));
        assert!(!note.write("42 of 100"));
        assert!(note.take_new().is_none(), "the same again is no news");
        note.renew();
        assert_eq!(note.take_new().as_deref(), Some("42 of 100"));
    }

    #[test]
    fn latest_2_a_note_is_one_line_within_its_limit() {
        let note = Note::default();
        note.write(&format!("{}\n", "x".repeat(1 << 20)));
        assert_eq!(note.text().unwrap(), "x".repeat(253) + "…");
        note.write("two\nlines\n");
        assert_eq!(note.text().unwrap(), "two lines");
    }

    #[test]
    fn passes_on_at_once_after_a_quiet_second_and_else_once_a_second() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let mut pace = Pace::default();
        assert_eq!(pace.due_at(), None);
        pace.noted(at(0));
        assert_eq!(pace.due_at(), Some(at(0)));
        pace.passed_on(at(0));
        assert_eq!(pace.due_at(), None);
        for millis in [1, 500, 999] {
            pace.noted(at(millis));
            assert_eq!(pace.due_at(), Some(at(1000)));
        }
        pace.passed_on(at(1010));
        pace.noted(at(5000));
        assert_eq!(pace.due_at(), Some(at(5000)));
    }
}
