//! Start deadlines: a run that has not begun in time expires.

use crate::data::command::Outcome;
use crate::data::definition::Definition;
use crate::data::ids::{RunId, UnixMillis};
use crate::data::run::{Run, RunEvent, RunState, Trigger};
use crate::rules::{State, Step};

impl Step<'_> {
    pub(crate) fn expire_starts(&mut self, runs: Vec<RunId>) -> Outcome {
        let mut expired = 0;
        for id in runs {
            // The row and the clock of this command decide: both may have moved on since the leader proposed
            // it.
            let passed = self.state.start_deadline(id).is_some_and(|deadline| self.now > deadline);
            let state = self.state.run_state(id);
            if !passed || !matches!(state, Some(RunState::Due { .. })) {
                continue;
            }
            self.end_waiting(id, &RunEvent::Expire);
            self.reconcile(self.state.runs[&id].schedule);
            expired += 1;
        }
        Outcome::Expired(expired)
    }
}

impl State {
    pub(crate) fn watch_deadline(&mut self, id: RunId) {
        if let Some(at) = self.start_deadline(id) {
            self.turns.deadlines.insert((at, id));
        }
    }

    pub(crate) fn unwatch_deadline(&mut self, id: RunId) {
        if let Some(at) = self.start_deadline(id) {
            self.turns.deadlines.remove(&(at, id));
        }
    }

    /// The latest instant at which a run may begin.
    pub(super) fn start_deadline(&self, id: RunId) -> Option<UnixMillis> {
        let run = self.runs.get(&id)?;
        start_deadline_of(run, self.schedule(run.schedule)?.definition_of(run.generation))
    }

    /// Due runs with a start deadline, earliest first.
    pub fn start_deadlines(&self) -> impl Iterator<Item = (UnixMillis, RunId)> + '_ {
        self.turns.deadlines.iter().copied()
    }
}

/// The latest instant at which a run that was made from this definition may begin.
pub(crate) fn start_deadline_of(run: &Run, definition: &Definition) -> Option<UnixMillis> {
    let deadline = definition.policies.start_deadline?;
    // A retry is no start, and a run that makes up for the past cannot be on time.
    let is_timed = match run.trigger {
        Trigger::Timer | Trigger::CatchUp | Trigger::Manual => run.attempt.0 == 0,
        Trigger::Backfill(_) | Trigger::Resume | Trigger::Repeat => false,
    };
    is_timed.then(|| run.scheduled_at.plus(deadline))
}
