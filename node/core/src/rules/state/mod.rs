//! The replicated state. Commands change it, through [`State::apply`].
//!
//! ```text
//!   Command ──► step.rs    one command under way: its clock, its place in the log, its effects and changes
//!                 │
//!               rules/     what each command does: schedules, instants, lanes, attempts, backfills, objects
//!                 │
//!               State      records, and the indexes that follow from them (indexes.rs)
//!                │  │
//!          tables/  stored/      its parts in memory; its records in blocks, for checkpoints and digests
//! ```
//!
//! - Upholds APPLY-1: indexes follow from records alone, never from the clock of a command. Otherwise a replica that
//!   restarted would differ from one that did not. [`State::restore`] and the rules keep them with the same
//!   functions.

mod blocks;
mod indexes;
mod restoration;
mod restore;
mod stand_ins;
mod step;
mod usage;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use arcstr::ArcStr;

use crate::data::account::TokenHash;
use crate::data::answer::{Answer, Subject};
use crate::data::change::Change;
use crate::data::command::{Applied, Command, FireTally, Outcome};
use crate::data::feature::Feature;
use crate::data::ids::{
    BackfillId, FencingToken, LogPosition, ObjectId, Revision, RunId, ScheduleId, ScheduleKey, UnixMillis,
};
use crate::data::object::Object;
use crate::data::run::{Census, Report, Run, RunState, Series, StateSet};
use crate::data::schedule::Schedule;
use crate::data::stored::{BlockId, DirtyBlocks, Totals};
use crate::data::tables::{
    ALL_RUNS, Answers, Counts, Definitions, DueIndex, LeaseIndex, NameIndex, Noted, ObjectNames, Reports,
    RowIndex, RunIdSet, Runs, Slot, Table,
};
use crate::rules::chains::{Lineage, NeedsCache};
use crate::rules::state::usage::Usage;

pub(crate) use indexes::start_deadline_of;
pub(crate) use step::{Edit, Step};
pub(crate) use usage::Sign;

pub use restoration::{COUNTER_GAP, Restoration, RestoreTally, counter_after_restore};

/// Lateness of a begin from which on the ledger gives a reason for it.
pub const LATE_AFTER_MS: i64 = 1000;

/// The replicated state of a cluster. The documentation of the module draws its parts.
#[derive(Clone, Default)]
pub struct State {
    pub(crate) totals: Totals,
    /// Schedules, each with the runs of it that are not over.
    pub(crate) slots: Table<ScheduleId, Slot>,
    pub(crate) runs: Runs,
    pub(crate) reports: BTreeMap<RunId, Report>,
    pub(crate) answers: Answers,
    /// Changes of callers, by a sequence of their own.
    pub(crate) noted: Noted,
    pub(crate) objects: BTreeMap<ObjectId, Object>,

    // Everything from here on follows from the records above.
    pub(crate) object_ids: ObjectNames,
    /// Tokens by the hash that a caller shows.
    pub(crate) tokens: BTreeMap<TokenHash, ObjectId>,
    /// Schedules by the calendars that they use.
    pub(crate) calendar_users: BTreeMap<ScheduleKey, BTreeSet<ScheduleId>>,
    /// Schedules that others name in their chains, each with one of those.
    pub(crate) dependents: BTreeSet<(ScheduleId, ScheduleId)>,
    /// The pairs of `dependents` whose link waits for a failure.
    pub(crate) failure_links: BTreeSet<(ScheduleId, ScheduleId)>,
    /// Running runs, by the schedules whose failure they handle. Each item asks for those of its group.
    pub(crate) undoing_runs: BTreeSet<(ScheduleId, RunId)>,
    /// The pairs of `dependents` whose downstream schedule needs every upstream period.
    pub(crate) strict_links: BTreeSet<(ScheduleId, ScheduleId)>,
    /// Absent while a command is applied.
    pub(crate) needs: Option<NeedsCache>,
    /// The facts that each follower takes from its leaders.
    pub(crate) lineages: BTreeMap<ScheduleId, Lineage>,
    /// Schedules whose calendars changed since their next instant was computed.
    pub(crate) outdated: BTreeSet<ScheduleId>,
    pub(crate) backfills: BTreeSet<(ScheduleId, BackfillId)>,
    /// Backfills that want their next instant.
    pub(crate) advancing: BTreeSet<BackfillId>,
    /// The backfills that are repairs, and not over.
    pub(crate) repairs: BTreeMap<ScheduleId, BackfillId>,
    /// Schedules with items that are not deleted.
    pub(crate) groups: BTreeSet<ScheduleId>,
    pub(crate) items_by_namespace: Counts,
    pub(crate) running_by_group: Counts,
    pub(crate) running_by_pool: Counts,
    pub(crate) running_by_namespace: Counts,
    pub(crate) definitions: Definitions,
    pub(crate) names: NameIndex,
    /// Schedules that are not deleted, by the names that they had before a rename.
    pub(crate) former_names: BTreeMap<ScheduleKey, ScheduleId>,
    /// Schedules that are not deleted, by owner.
    pub(crate) owned: BTreeSet<(ScheduleKey, ScheduleId)>,
    pub(crate) by_identity: RowIndex,
    /// Schedules that are deleted and not yet forgotten, by their former names.
    pub(crate) deleted: BTreeSet<(ScheduleKey, ScheduleId)>,
    /// Number of answers about a run or an object, which keep its record (API-2). A slot counts those about
    /// its schedule.
    pub(crate) answered: BTreeMap<Subject, u32>,
    pub(crate) due: DueIndex,
    pub(crate) ready: RunIdSet,
    pub(crate) leases: LeaseIndex,
    /// Due runs by their start deadlines.
    pub(crate) deadlines: BTreeSet<(UnixMillis, RunId)>,
    /// Pauses that end by themselves.
    pub(crate) pause_ends: BTreeSet<(UnixMillis, ScheduleId)>,
    /// Running runs whose cancellation was asked for.
    pub(crate) cancelling: BTreeSet<RunId>,
    /// Runs that wait for the verdict of a person.
    pub(crate) unknown: RunIdSet,
    pub(crate) unknown_of: BTreeSet<(ScheduleId, RunId)>,
    /// Schedules with a debt in their account.
    pub(crate) owing: BTreeSet<ScheduleId>,
    /// Schedules that exist and have stale windows.
    pub(crate) with_stale_runs: BTreeSet<ScheduleId>,
    /// The late ends that schedules keep, in order of the log.
    pub(crate) late_ends: BTreeSet<(Revision, ScheduleId, RunId)>,
    /// Number of stretches in all accounts.
    pub(crate) stretch_count: usize,
    pub(crate) stretches_by_namespace: Counts,
    pub(crate) rows_by_namespace: Counts,
    /// Number of answers by the account whose name stands before the request id.
    pub(crate) answers_by_account: Counts,
    pub(crate) usage: Usage,
    pub(crate) reports_weight_bytes: u64,
    /// No entry is empty.
    pub(crate) reports_by_namespace: BTreeMap<ArcStr, Reports>,
    pub(crate) census: Census,
    pub(crate) dirty: DirtyBlocks,
}

impl State {
    /// Applies one committed command.
    ///
    /// Equal states and equal commands give equal results, on every node and for ever (APPLY-1). No request
    /// of a client can make it panic.
    pub fn apply(&mut self, at: LogPosition, command: Command) -> Applied {
        let mut step = Step::new(self, at, command.now);
        step.budget = step.state.batch_of(&command.action);
        let mut outcome = step.answer_once(command.request, command.note, command.action);
        match &mut outcome {
            Ok(Outcome::Fired(tally)) => step.follow_chains(tally),
            _makes_no_rows => step.follow_chains(&mut FireTally::default()),
        }
        step.forget_leaving();
        let has_changed = !(step.changes.runs.is_empty() && step.changes.schedules.is_empty());
        if has_changed && step.state.has(Feature::RestoreOrigin) {
            step.state.totals_mut().dated_at = Some(step.now);
        }
        if let Some(error) = step.left_out {
            outcome = Err(error);
        }
        step.state.needs = Some(Default::default());
        Applied { outcome, effects: step.effects, changes: step.changes, noted: step.noted }
    }

    /// Reports whether the feature level in force has a feature.
    #[inline]
    pub fn has(&self, feature: Feature) -> bool {
        self.totals.feature_level >= feature.level()
    }

    // ---- records to change

    pub(crate) fn next_run_id(&mut self) -> RunId {
        let id = RunId(self.totals.next_run);
        self.totals_mut().next_run += 1;
        id
    }

    pub(crate) fn next_token(&mut self) -> FencingToken {
        // RUN-3: tokens begin at 1, because 0 means "refused" on the wire.
        self.totals_mut().next_token += 1;
        FencingToken(self.totals.next_token)
    }

    pub(crate) fn next_object_id(&mut self) -> ObjectId {
        // Handles begin at 1, because 0 means "none" in stored records.
        self.totals_mut().next_object += 1;
        ObjectId(self.totals.next_object)
    }

    pub(crate) fn slot_mut(&mut self, id: ScheduleId) -> &mut Slot {
        self.slots.get_mut(&id).expect("every row and every index entry has its schedule")
    }

    pub(crate) fn totals_mut(&mut self) -> &mut Totals {
        self.touch(BlockId::TOTALS);
        &mut self.totals
    }

    /// Marks a block as changed, so that the next checkpoint writes it.
    pub(crate) fn touch(&mut self, block: BlockId) {
        self.dirty.insert(block);
    }

    // ---- readers: schedules

    /// The feature level in force: no command of a later one may be proposed.
    pub fn feature_level(&self) -> u32 {
        self.totals.feature_level
    }

    /// The date of the last command that changed a schedule or a row. Absent below feature level 7.
    pub fn dated_at(&self) -> Option<UnixMillis> {
        self.totals.dated_at
    }

    /// Schedules by instant.
    pub fn due(&self) -> &DueIndex {
        &self.due
    }

    /// The schedule of a handle, deleted ones with rows included.
    pub fn schedule(&self, id: ScheduleId) -> Option<&Schedule> {
        self.slots.get(&id).map(|slot| &slot.schedule)
    }

    /// The schedule of a present or former name.
    pub fn schedule_named(&self, key: &ScheduleKey) -> Option<&Schedule> {
        self.id_named(key).and_then(|id| self.schedule(id))
    }

    /// Schedules in order of name, from `from` on.
    pub fn schedules_from<'a>(&'a self, from: &ScheduleKey) -> impl Iterator<Item = &'a Schedule> + use<'a> {
        self.names.from(from).filter_map(|id| self.schedule(id))
    }

    /// All schedule handles from `from` on, deleted ones with rows included.
    pub fn schedule_ids_from(&self, from: ScheduleId) -> impl Iterator<Item = ScheduleId> + '_ {
        self.slots.range(from..).map(|(id, _)| id)
    }

    /// The handles of a namespace's schedules, deleted ones with rows included.
    pub fn schedule_ids_in<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = ScheduleId> + 'a {
        let first = ScheduleKey::new(namespace, "");
        let named = self.names.from(&first).take(self.names.len_in(namespace));
        let deleted = self.deleted.range((first, ScheduleId(0))..);
        named.chain(deleted.take_while(move |(key, _)| key.namespace == namespace).map(|(_, id)| *id))
    }

    /// Schedules of a name that were deleted but still have rows or answers: newest first.
    pub fn deleted_named(&self, key: &ScheduleKey) -> impl Iterator<Item = &Schedule> {
        let (first, last) = ((key.clone(), ScheduleId(0)), (key.clone(), ScheduleId(u64::MAX)));
        self.deleted.range(first..=last).rev().filter_map(|(_, id)| self.schedule(*id))
    }

    /// Number of schedules that are not deleted.
    pub fn schedule_count(&self) -> usize {
        self.names.len()
    }

    /// Pauses that end by themselves, earliest first.
    pub fn pause_ends(&self) -> impl Iterator<Item = (UnixMillis, ScheduleId)> + '_ {
        self.pause_ends.iter().copied()
    }

    // ---- readers: the runs of a schedule

    /// Numbers of the runs of a schedule that wait to begin, and of those that are running.
    pub fn active_counts(&self, id: ScheduleId) -> (usize, usize) {
        let Some(slot) = self.slots.get(&id) else { return (0, 0) };
        let lanes = slot.lanes();
        let running = lanes.open.iter().filter(|id| self.is_running(**id)).count();
        (lanes.waiting_count() + lanes.open.len() - running, running)
    }

    /// Number of triggers by hand, and of resumes, of a schedule that wait to begin.
    pub fn waiting_triggers(&self, id: ScheduleId) -> usize {
        self.slots.get(&id).map_or(0, |slot| slot.lanes().manual.len())
    }

    /// Runs of a schedule that are not over: those that wait for their first begin, and then those that
    /// began.
    pub fn active_runs(&self, id: ScheduleId) -> impl Iterator<Item = &Run> {
        let active: Vec<_> =
            self.slots.get(&id).map(|slot| slot.lanes().active().collect()).unwrap_or_default();
        active.into_iter().filter_map(|id| self.runs.get(&id))
    }

    /// Runs of a schedule that began and are not over.
    pub fn open_runs(&self, id: ScheduleId) -> impl Iterator<Item = &Run> {
        let open: Vec<_> =
            self.slots.get(&id).map(|slot| slot.lanes().open.iter().copied().collect()).unwrap_or_default();
        open.into_iter().filter_map(|id| self.runs.get(&id))
    }

    /// Number of rows of a schedule.
    pub fn row_count(&self, id: ScheduleId) -> u64 {
        self.slots.get(&id).map_or(0, |slot| slot.rows.into())
    }

    /// The row of an instant of a schedule.
    pub fn run_at(&self, schedule: ScheduleId, nominal_at: UnixMillis, series: Series) -> Option<&Run> {
        self.by_identity.get(schedule, (nominal_at, series)).and_then(|id| self.runs.get(&id))
    }

    /// Repeats of the runs of an instant, oldest first.
    pub fn repeats_at(
        &self,
        schedule: ScheduleId,
        nominal_at: UnixMillis,
    ) -> impl DoubleEndedIterator<Item = &Run> {
        let repeats = (nominal_at, Series::Repeat(RunId(0)))..=(nominal_at, Series::LAST);
        self.by_identity.range(schedule, repeats).filter_map(|id| self.runs.get(&id))
    }

    /// Rows of a schedule before (instant, series), newest instant first.
    pub fn rows_before(
        &self,
        schedule: ScheduleId,
        before: (UnixMillis, Series),
    ) -> impl Iterator<Item = &Run> {
        self.by_identity.range(schedule, ..before).rev().filter_map(|id| self.runs.get(&id))
    }

    /// The names of the states of a schedule's rows, newest instant first. It costs little, because packed
    /// rows stay packed.
    pub fn states_back(&self, schedule: ScheduleId) -> impl Iterator<Item = &'static str> {
        self.by_identity.range(schedule, ..).rev().filter_map(|id| self.runs.state_name(&id))
    }

    /// The handles of a schedule's rows in a range of instants, with the names of their states. Packed rows stay packed.
    pub fn states_within(
        &self,
        schedule: ScheduleId,
        range: Range<UnixMillis>,
    ) -> impl Iterator<Item = (RunId, &'static str)> {
        let ids =
            self.by_identity.range(schedule, (range.start, Series::Timing)..(range.end, Series::Timing));
        ids.filter_map(|id| Some((id, self.runs.state_name(&id)?)))
    }

    /// Rows of a schedule, oldest instant first.
    pub fn rows(&self, schedule: ScheduleId) -> impl Iterator<Item = &Run> {
        self.rows_from(schedule, UnixMillis(i64::MIN))
    }

    /// Rows of a schedule from an instant on, oldest instant first.
    pub fn rows_from(&self, schedule: ScheduleId, from: UnixMillis) -> impl Iterator<Item = &Run> {
        self.by_identity.range(schedule, (from, Series::Timing)..).filter_map(|id| self.runs.get(&id))
    }

    // ---- readers: runs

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
    pub(crate) fn rows_by_namespace(&self) -> &Counts {
        &self.rows_by_namespace
    }

    /// Number of rows by the name of their state.
    pub fn census(&self) -> &Census {
        &self.census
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

    // ---- readers: reports, answers, indexes

    /// The report of an executor about a run.
    pub fn report(&self, id: RunId) -> Option<&Report> {
        self.reports.get(&id)
    }

    /// The weight of all reports in bytes.
    pub fn reports_bytes(&self) -> u64 {
        self.reports_weight_bytes
    }

    /// The weight of all reports in bytes, and the reports of each namespace.
    pub(crate) fn reports(&self) -> (u64, impl Iterator<Item = &Reports>) {
        (self.reports_weight_bytes, self.reports_by_namespace.values())
    }

    /// Answers with their sequences, in the order they were given.
    pub fn answers(&self) -> impl Iterator<Item = (u64, &Answer)> {
        self.answers.iter()
    }

    /// Changes of callers with their sequences, the newest first, from before a sequence on.
    pub fn changes_before(&self, sequence: u64) -> impl Iterator<Item = (u64, &Change)> {
        self.noted.all().range(..sequence).rev()
    }

    /// The changes that [dropped](crate::change::Note::dropped) settings, in order of their resource names from `first` on.
    pub fn dropping_changes(&self, first: ArcStr) -> impl Iterator<Item = &Change> {
        self.noted.dropping(first)
    }

    /// The changes of callers.
    pub(crate) fn noted(&self) -> &Noted {
        &self.noted
    }

    /// The size in memory of the changes that count against one limit. From feature level 7 on there are two such
    /// budgets (NOTED-1), and this is the fuller one.
    pub fn changes_bytes(&self) -> u64 {
        let [one, other] = self.noted.budgets().map(|budget| budget.bytes);
        if self.has(Feature::AuditBudgets) { one.max(other) } else { one + other }
    }

    /// Reports whether a record answers a request that may still be repeated. Such a record stays (API-2).
    pub fn is_answer(&self, subject: Subject) -> bool {
        match subject {
            Subject::Schedule(id) => self.slots.get(&id).is_some_and(|slot| slot.answers > 0),
            Subject::Run(_) | Subject::Object(_) => self.answered.contains_key(&subject),
        }
    }

    /// Runs that may begin now, in order of creation.
    pub fn ready(&self) -> &RunIdSet {
        &self.ready
    }

    /// Leases by executor and by end.
    pub fn leases(&self) -> &LeaseIndex {
        &self.leases
    }

    /// Due runs with a start deadline, earliest first.
    pub fn start_deadlines(&self) -> impl Iterator<Item = (UnixMillis, RunId)> + '_ {
        self.deadlines.iter().copied()
    }

    /// Running runs whose cancellation was asked for. Their executors are told until the runs end.
    pub fn cancelling(&self) -> &BTreeSet<RunId> {
        &self.cancelling
    }

    /// Runs that are UNKNOWN until a person sets their result, or their executor reports it.
    pub fn unknown(&self) -> &RunIdSet {
        &self.unknown
    }
}
