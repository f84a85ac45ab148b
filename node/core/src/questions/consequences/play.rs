//! Plays the leader and the executors on a copy of the state. No instant fires, ready runs succeed, and cancelled ones stop.
//!
//! Runs go one at a time and take no time, so a full pool holds none of them back.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Timetable;
use crate::data::command::{
    Action, Begin, BeginGroup, Command, Completion, Effect, Outcome, Rejection, Retryable,
};
use crate::data::ids::{LogPosition, RunId, ScheduleId, UnixMillis};
use crate::data::run::{AttemptResult, Report, RunState};
use crate::rules::State;

/// Steps of one play: enough for a backfill of 10 000 runs, each of which takes two.
const STEPS_MAX: usize = 25_000;

/// Number of downstream schedules and rows that are judged in the time of one step.
const JUDGED_PER_STEP: usize = 8;

/// A position in the log that no stored revision has.
const FIRST_INDEX: u64 = 1 << 62;

#[derive(Clone)]
pub(super) struct Play {
    pub(super) state: State,
    /// Work was left when the play ended.
    pub(super) is_cut_short: bool,
    now: UnixMillis,
    index: u64,
    steps: usize,
    /// Runs that became ready and were not tried since.
    offered: BTreeSet<RunId>,
}

impl Play {
    pub(super) fn new(state: State, now: UnixMillis) -> Self {
        let offered = state.ready().iter().collect();
        let mut play = Self { state, is_cut_short: false, now, index: FIRST_INDEX, steps: 0, offered };
        // No other command waits for a copy, so each command does all of its chores.
        let _refused_without_chores = play.apply(now, Action::DoChores { batch: u32::MAX });
        play
    }

    /// Applies the actions of a caller, and gives the last outcome.
    pub(super) fn act(&mut self, actions: &[Action]) -> Result<Outcome, Rejection> {
        let mut outcome = None;
        for action in actions {
            outcome = Some(self.apply(self.now, action.clone())?);
        }
        outcome.ok_or(Rejection::Malformed { why: "a forecast needs an action" })
    }

    /// Goes on until no run can begin.
    pub(super) fn finish(&mut self, timetable: &impl Timetable) {
        let running = self.state.runs_from(RunId(0)).filter(|run| matches!(run.state, RunState::Running(_)));
        let mut running: BTreeSet<_> = running.map(|run| run.id).collect();
        while self.steps < STEPS_MAX {
            let advancing = self.state.advancing().next();
            if let Some(backfill) = advancing {
                let Some(action) = timetable.advance(&self.state, backfill) else { break };
                self.count_step(backfill.schedule);
                self.lead(self.now, action);
            } else if let Some(run) = running.pop_first() {
                self.complete(run);
            } else if let Some(run) = self.offered.pop_first() {
                self.begin(run, timetable);
                self.complete(run);
            } else {
                return;
            }
        }
        self.is_cut_short = true;
    }

    fn begin(&mut self, id: RunId, timetable: &impl Timetable) {
        let Some(run) = self.state.run(id) else { return };
        if timetable.is_frozen(&self.state, run, self.now) {
            return;
        }
        let begins = vec![Begin { run: id, attempt: run.attempt.next() }];
        let group =
            BeginGroup { executor: arcstr::literal!("forecast"), executor_name: Default::default(), begins };
        self.lead(self.now.max(run.not_before()), Action::Begin(vec![group]));
    }

    fn complete(&mut self, id: RunId) {
        let Some(run) = self.state.run(id) else { return };
        let RunState::Running(lease) = &run.state else { return };
        let completion = Completion {
            run: id,
            token: lease.token,
            result: if run.rare.cancel.is_some() {
                AttemptResult::Cancelled
            } else {
                AttemptResult::Succeeded
            },
            ended_ago: Duration::ZERO,
            retryable: Retryable::Never,
            report: Report::default(),
        };
        let ended_at = self.now.max(lease.begun_at);
        self.count_step(run.schedule);
        self.lead(ended_at, Action::Complete(vec![completion]));
    }

    /// Counts a change of a schedule, which has all schedules judged that name it.
    fn count_step(&mut self, id: ScheduleId) {
        let state = &self.state;
        let downstream =
            state.dependents(state.declared(id)).flat_map(|it| state.items_under(it).chain([it]));
        let judged: usize = downstream.map(|it| 1 + state.active_counts(it.id).0).sum();
        self.steps += 1 + judged / JUDGED_PER_STEP;
    }

    /// Applies an action of the leader.
    fn lead(&mut self, now: UnixMillis, action: Action) {
        self.is_cut_short |= self.apply(now, action).is_err();
    }

    fn apply(&mut self, now: UnixMillis, action: Action) -> Result<Outcome, Rejection> {
        self.index += 1;
        let at = LogPosition { term: 0, index: self.index };
        let applied = self.state.apply(at, Command { now, request: None, note: None, action });
        for effect in applied.effects {
            if let Effect::Offer(run) = effect {
                self.offered.insert(run);
            }
        }
        applied.outcome
    }
}
