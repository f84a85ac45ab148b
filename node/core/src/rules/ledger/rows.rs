//! Rows: they are added, moved along their life cycle, and read.
//!
//! Every change of a state goes through [`Step::add_row`] or [`Step::transition`], so that checkpoints write it and watchers
//! hear of it.

use std::ops::Range;

use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Census, IllegalTransition, Run, RunEvent, RunState, Series, StateSet};
use crate::data::stored::BlockId;
use crate::data::tables::{ALL_RUNS, RowCounts, RowIndex, RunIdSet, identity_of};
use crate::rules::state::Sign;
use crate::rules::{State, Step};

/// Number of unsettled UNKNOWN rows of one schedule that retention leaves alone.
pub const UNKNOWN_KEPT_MAX: usize = 100;

impl<'a> Step<'a> {
    pub(crate) fn add_row(&mut self, run: Run) -> RunId {
        let id = run.id;
        self.touch_run(id);
        self.state.insert_run(run);
        id
    }

    /// Moves a run along its life cycle now. An illegal move changes nothing.
    pub(crate) fn transition(&mut self, id: RunId, event: &RunEvent) -> Result<&mut Run, IllegalTransition> {
        self.transition_at(id, event, self.now)
    }

    /// Moves a run along its life cycle at an instant that may have passed.
    pub(crate) fn transition_at(
        &mut self,
        id: RunId,
        event: &RunEvent,
        at: UnixMillis,
    ) -> Result<&mut Run, IllegalTransition> {
        let run = self.state.runs.get_mut(&id).expect("callers move rows that exist");
        let state = run.state.after(event, at)?;
        self.state.ledger.census.take_away(&run.state);
        self.state.ledger.census.add(&state);
        if state.is_unknown() {
            self.state.ledger.unknown.insert(id);
            self.state.ledger.unknown_of.insert((run.schedule, id));
        } else if run.state.is_unknown() {
            self.state.ledger.unknown.remove(&id);
            self.state.ledger.unknown_of.remove(&(run.schedule, id));
        }
        self.state.usage.row(Sign::Minus, run, &self.state.slots);
        if state.ended_at().is_some() {
            run.queued_at = None;
        }
        run.state = state;
        self.state.usage.row(Sign::Plus, run, &self.state.slots);
        self.state.dirty.insert(BlockId::of_run(id));
        self.changes.tell_of_run(id);
        Ok(run)
    }

    /// Marks a row as changed.
    pub(crate) fn touch_run(&mut self, id: RunId) {
        self.state.touch(BlockId::of_run(id));
        self.changes.tell_of_run(id);
    }
}

impl State {
    /// Adds a row that has no place in a lane yet.
    pub(crate) fn insert_run(&mut self, run: Run) {
        let is_new = self.ledger.by_identity.insert(run.schedule, identity_of(&run), run.id);
        assert!(is_new, "RUN-1: schedule {} has two rows at {:?}", run.schedule, run.nominal_at);
        let slot = self.slots.get_mut(&run.schedule).expect("every row has its schedule");
        self.ledger.rows_by_namespace.add(&slot.schedule.key.namespace, slot.rows);
        slot.rows += 1;
        self.usage.row(Sign::Plus, &run, &self.slots);
        self.ledger.census.add(&run.state);
        if run.state.is_unknown() {
            self.ledger.unknown.insert(run.id);
            self.ledger.unknown_of.insert((run.schedule, run.id));
        }
        self.runs.insert(run.id, run);
    }

    /// Changes the texts of a row (USAGE-1).
    pub(crate) fn annotate(&mut self, id: RunId, change: impl FnOnce(&mut Run)) {
        let run = self.runs.get_mut(&id).expect("callers name rows that exist");
        self.usage.row(Sign::Minus, run, &self.slots);
        change(run);
        self.usage.row(Sign::Plus, run, &self.slots);
    }

    pub(crate) fn next_run_id(&mut self) -> RunId {
        let id = RunId(self.totals.next_run);
        self.totals_mut().next_run += 1;
        id
    }

    /// Number of rows of a schedule.
    pub fn row_count(&self, id: ScheduleId) -> u64 {
        self.slots.get(&id).map_or(0, |slot| slot.rows.into())
    }

    /// The row of an instant of a schedule.
    pub fn run_at(&self, schedule: ScheduleId, nominal_at: UnixMillis, series: Series) -> Option<&Run> {
        self.ledger.by_identity.get(schedule, (nominal_at, series)).and_then(|id| self.runs.get(&id))
    }

    /// Repeats of the runs of an instant, oldest first.
    pub fn repeats_at(
        &self,
        schedule: ScheduleId,
        nominal_at: UnixMillis,
    ) -> impl DoubleEndedIterator<Item = &Run> {
        let repeats = (nominal_at, Series::Repeat(RunId(0)))..=(nominal_at, Series::LAST);
        self.ledger.by_identity.range(schedule, repeats).filter_map(|id| self.runs.get(&id))
    }

    /// Rows of a schedule before (instant, series), newest instant first.
    pub fn rows_before(
        &self,
        schedule: ScheduleId,
        before: (UnixMillis, Series),
    ) -> impl Iterator<Item = &Run> {
        self.ledger.by_identity.range(schedule, ..before).rev().filter_map(|id| self.runs.get(&id))
    }

    /// The names of the states of a schedule's rows, newest instant first. It costs little, because packed
    /// rows stay packed.
    pub fn states_back(&self, schedule: ScheduleId) -> impl Iterator<Item = &'static str> {
        self.ledger.by_identity.range(schedule, ..).rev().filter_map(|id| self.runs.state_name(&id))
    }

    /// The handles of a schedule's rows in a range of instants, with the names of their states. Packed rows stay packed.
    pub fn states_within(
        &self,
        schedule: ScheduleId,
        range: Range<UnixMillis>,
    ) -> impl Iterator<Item = (RunId, &'static str)> {
        let ids = self
            .ledger
            .by_identity
            .range(schedule, (range.start, Series::Timing)..(range.end, Series::Timing));
        ids.filter_map(|id| Some((id, self.runs.state_name(&id)?)))
    }

    /// Rows of a schedule, oldest instant first.
    pub fn rows(&self, schedule: ScheduleId) -> impl Iterator<Item = &Run> {
        self.rows_from(schedule, UnixMillis(i64::MIN))
    }

    /// Rows of a schedule from an instant on, oldest instant first.
    pub fn rows_from(&self, schedule: ScheduleId, from: UnixMillis) -> impl Iterator<Item = &Run> {
        self.ledger.by_identity.range(schedule, (from, Series::Timing)..).filter_map(|id| self.runs.get(&id))
    }

    /// The run of a handle.
    pub fn run(&self, id: RunId) -> Option<&Run> {
        self.runs.get(&id)
    }

    /// The state of a run, if the run exists.
    pub fn run_state(&self, id: RunId) -> Option<&RunState> {
        self.runs.get(&id).map(|run| &run.state)
    }

    pub(crate) fn is_running(&self, id: RunId) -> bool {
        matches!(self.runs[&id].state, RunState::Running(_))
    }

    /// Rows from `from` on, in order of creation.
    pub fn runs_from(&self, from: RunId) -> impl Iterator<Item = &Run> {
        self.runs.range(from..ALL_RUNS.end)
    }

    /// Rows before `before`, newest first.
    pub fn runs_before(&self, before: RunId) -> impl Iterator<Item = &Run> {
        self.runs.range_back(ALL_RUNS.start..before, StateSet::ALL)
    }

    /// Rows of a range of handles that are in one of these states, newest first. To pass by others costs
    /// little.
    pub fn runs_within(&self, ids: Range<RunId>, states: StateSet) -> impl Iterator<Item = &Run> {
        self.runs.range_back(ids, states)
    }

    /// Number of rows.
    pub fn run_count(&self) -> usize {
        self.runs.len()
    }

    /// Number of rows of each namespace.
    pub(crate) fn rows_by_namespace(&self) -> &RowCounts {
        &self.ledger.rows_by_namespace
    }

    /// Number of rows by the name of their state.
    pub fn census(&self) -> &Census {
        &self.ledger.census
    }

    /// Packs some of the rows that are over, from a handle on. Gives the handle to go on from, or `None` at
    /// the end. Only the memory that rows take depends on it.
    pub fn pack_ended(&mut self, from: RunId) -> Option<RunId> {
        self.runs.pack(from)
    }

    /// Takes out some of the packed rows that readers had unpacked, or `None` if there are no more. The
    /// caller drops them outside the lock, because freeing them takes long.
    pub fn forget_unpacked(&mut self) -> Option<Vec<Box<[Run]>>> {
        self.runs.forget()
    }

    /// Runs that are UNKNOWN until a person sets their result, or their executor reports it.
    pub fn unknown(&self) -> &RunIdSet {
        &self.ledger.unknown
    }

    /// Unsettled UNKNOWN runs of a schedule, in order of creation.
    pub fn unknown_runs(&self, id: ScheduleId) -> impl DoubleEndedIterator<Item = &Run> {
        self.unknown_run_ids(id).filter_map(|run| self.runs.get(&run))
    }

    /// The handles of [`State::unknown_runs`]. Packed rows stay packed.
    pub fn unknown_run_ids(&self, id: ScheduleId) -> impl DoubleEndedIterator<Item = RunId> {
        self.ledger.unknown_of.range((id, RunId(0))..=(id, RunId(u64::MAX))).map(|(_, run)| *run)
    }

    /// Reports whether a row must stay for a verdict: it is one of the newest UNKNOWN ones of a schedule that exists.
    pub fn awaits_verdict(&self, run: &Run) -> bool {
        let newer =
            || self.ledger.unknown_of.range((run.schedule, run.id.next())..=(run.schedule, RunId(u64::MAX)));
        let schedule = || &self.slots[&run.schedule].schedule;
        let kept = || if self.has_many_unknown(&schedule().key.namespace) { 1 } else { UNKNOWN_KEPT_MAX };
        run.state.is_unknown() && !schedule().is_deleted() && newer().nth(kept() - 1).is_none()
    }

    /// The rows of all schedules, by instant and series.
    pub(crate) fn row_index(&self) -> &RowIndex {
        &self.ledger.by_identity
    }
}
