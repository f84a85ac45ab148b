//! Notes that executors send about running attempts: progress texts and extended deadlines.
//!
//! Notes are not replicated. A new leader starts without them, and executors send theirs again.
//! Progress texts are for people. An extended deadline only keeps the leader from giving up an
//! attempt; the executor enforces it.
//!
//! - NOTE-1: a note counts only if its sender holds the lease, so the leases bound the number of notes.
//! - NOTE-2: a note is dropped together with its lease, whether the attempt was completed or lost.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use belfry_core::run::{Lease, RunState};
use belfry_core::{FencingToken, RunId, State};

/// Runs with a stored note. Notes about further runs are dropped.
const RUNS_MAX: usize = 100_000;

/// The progress of an attempt.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    pub(super) text: String,
    /// The work has not begun, and the text says what it waits for.
    pub(super) is_blocked: bool,
}

/// The latest note about each run.
#[derive(Debug)]
pub(super) struct LatestNotes<T>(Mutex<HashMap<RunId, (FencingToken, T)>>);

impl<T> Default for LatestNotes<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone> LatestNotes<T> {
    /// Stores a note in place of the former one. The caller has checked the lease (NOTE-1).
    pub(super) fn note(&self, run: RunId, token: FencingToken, word: T) {
        let mut notes = self.notes();
        if notes.len() < RUNS_MAX || notes.contains_key(&run) {
            notes.insert(run, (token, word));
        }
    }

    /// The latest note about an attempt, if there is one.
    pub(super) fn of(&self, run: RunId, token: FencingToken) -> Option<T> {
        let notes = self.notes();
        notes.get(&run).filter(|(of, _)| *of == token).map(|(_, word)| word.clone())
    }

    /// The parts that `part` takes of the latest notes, in the order of their runs.
    pub(super) fn pick<P>(&self, part: impl Fn(&T) -> Option<P>) -> Vec<(RunId, FencingToken, P)> {
        let picked = |(run, (token, note)): (&RunId, &(FencingToken, T))| Some((*run, *token, part(note)?));
        let mut parts: Vec<_> = self.notes().iter().filter_map(picked).collect();
        parts.sort_unstable_by_key(|(run, ..)| *run);
        parts
    }

    /// Forgets the notes about runs that are over.
    pub(super) fn forget(&self, runs: impl IntoIterator<Item = RunId>) {
        let mut notes = self.notes();
        if !notes.is_empty() {
            runs.into_iter().for_each(|run| drop(notes.remove(&run)));
        }
    }

    /// Forgets notes whose lease has ended (NOTE-2).
    pub(super) fn keep_held(&self, state: &State) {
        self.notes().retain(|run, (token, _)| lease_of(state, *run, *token).is_some());
    }

    fn notes(&self) -> MutexGuard<'_, HashMap<RunId, (FencingToken, T)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The lease with this token, if it is held.
pub(super) fn lease_of(state: &State, run: RunId, token: FencingToken) -> Option<&Lease> {
    match state.run_state(run) {
        Some(RunState::Running(lease)) if lease.token == token => Some(lease),
        Some(RunState::Running(_) | RunState::Due { .. } | RunState::Ended { .. }) | None => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::leader::expiry::tests::running;

    #[test]
    fn the_latest_word_on_an_attempt_is_kept_until_it_is_over() {
        let notes = LatestNotes::default();
        let (run, token) = (RunId(1), FencingToken(7));
        notes.note(run, token, "1 of 2");
        notes.note(run, token, "2 of 2");
        assert_eq!(notes.of(run, token), Some("2 of 2"));
        assert_eq!(notes.of(run, FencingToken(8)), None, "another attempt");
        notes.forget([run]);
        assert_eq!(notes.of(run, token), None);
    }

    #[test]
    fn note_2_notes_about_a_lost_lease_are_forgotten() {
        let notes = LatestNotes::default();
        let (state, run, token) = running();
        notes.note(run, token, "half");
        notes.note(RunId(77), token, "of no run");
        notes.keep_held(&state);
        assert_eq!((notes.of(run, token), notes.of(RunId(77), token)), (Some("half"), None));
        notes.keep_held(&State::default());
        assert_eq!(notes.of(run, token), None);
    }
}
