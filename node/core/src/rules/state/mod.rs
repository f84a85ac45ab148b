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
mod restoration;
mod restore;
mod stand_ins;
mod step;
mod usage;

use std::collections::{BTreeMap, BTreeSet};

use arcstr::ArcStr;

use crate::data::account::TokenHash;
use crate::data::answer::Subject;
use crate::data::command::{Applied, Command, FireTally, Outcome};
use crate::data::feature::Feature;
use crate::data::ids::{
    BackfillId, FencingToken, LogPosition, ObjectId, Revision, RunId, ScheduleId, ScheduleKey, UnixMillis,
};
use crate::data::object::Object;
use crate::data::run::{Census, Report};
use crate::data::stored::{BlockId, DirtyBlocks, Totals};
use crate::data::tables::{
    Answers, Counts, Definitions, DueIndex, LeaseIndex, NameIndex, Noted, ObjectNames, Reports, RowIndex,
    RunIdSet, Runs, Slot, Table,
};
use crate::rules::chains::{Lineage, NeedsCache};
use crate::rules::state::usage::Usage;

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

    /// The feature level in force: no command of a later one may be proposed.
    pub fn feature_level(&self) -> u32 {
        self.totals.feature_level
    }

    /// The date of the last command that changed a schedule or a row. Absent below feature level 7.
    pub fn dated_at(&self) -> Option<UnixMillis> {
        self.totals.dated_at
    }
}
