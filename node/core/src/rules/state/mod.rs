//! The replicated state. Commands change it, through [`State::apply`].
//!
//! It has the records that several subjects work on, and one part for each subject. `step.rs` has a command under way,
//! `blocks.rs` gives the records for checkpoints and digests, and `restore.rs` reads them again.
//!
//! - Upholds APPLY-1: indexes follow from records alone, never from the clock of a command. Otherwise a replica that
//!   restarted would differ from one that did not. [`State::restore`] and the rules keep them with the same
//!   functions.

mod blocks;
mod recovery;
mod restoration;
mod restore;
mod stand_ins;
mod step;
mod usage;

use std::collections::BTreeMap;

use crate::data::command::{Applied, Command, FireTally, Outcome};
use crate::data::feature::Feature;
use crate::data::ids::{FencingToken, LogPosition, ObjectId, ScheduleId, UnixMillis};
use crate::data::object::Object;
use crate::data::stored::{BlockId, DirtyBlocks, Totals};
use crate::data::tables::{Runs, Slot, Table};
use crate::rules::archives::Archives;
use crate::rules::attempts::Attempts;
use crate::rules::chains::Chains;
use crate::rules::coverage::CoverageIndex;
use crate::rules::firing::Firing;
use crate::rules::items::Items;
use crate::rules::ledger::Ledger;
use crate::rules::objects::Catalog;
use crate::rules::owners::Owners;
use crate::rules::remedies::Remedies;
use crate::rules::requests::Requests;
use crate::rules::schedules::Schedules;
use crate::rules::state::usage::Usage;
use crate::rules::turns::Turns;

pub(crate) use step::{Edit, Step};
pub(crate) use usage::Sign;

pub use restoration::{COUNTER_GAP, Restoration, RestoreTally, counter_after_restore};

/// Lateness of a begin from which on the ledger gives a reason for it.
pub const LATE_AFTER_MS: i64 = 1000;

/// The replicated state of a cluster. The documentation of the module draws its parts.
#[derive(Clone, Default)]
pub struct State {
    // The records that several subjects work on.
    pub(crate) totals: Totals,
    /// Schedules, each with the runs of it that are not over.
    pub(crate) slots: Table<ScheduleId, Slot>,
    pub(crate) runs: Runs,
    pub(crate) objects: BTreeMap<ObjectId, Object>,
    pub(crate) usage: Usage,
    pub(super) dirty: DirtyBlocks,

    // The parts of the subjects. Their fields are private to the folder of each.
    pub(super) firing: Firing,
    pub(super) turns: Turns,
    pub(super) attempts: Attempts,
    pub(super) coverage: CoverageIndex,
    pub(super) chains: Chains,
    pub(super) items: Items,
    pub(super) remedies: Remedies,
    pub(super) owners: Owners,
    pub(super) schedules: Schedules,
    pub(super) catalog: Catalog,
    pub(super) requests: Requests,
    pub(super) ledger: Ledger,
    pub(super) archives: Archives,
}

impl State {
    /// Applies one committed command.
    ///
    /// Equal states and equal commands give equal results, on every node and for ever (APPLY-1). No request
    /// of a client can make it panic.
    pub fn apply(&mut self, at: LogPosition, command: Command) -> Applied {
        let standstill = self.standstill_until(at.term, command.now);
        let mut step = Step::new(self, at, command.now);
        step.budget = step.state.batch_of(&command.action);
        let mut outcome = step.answer_once(command.request, command.note, command.action);
        match &mut outcome {
            Ok(Outcome::Fired(tally)) => step.follow_chains(tally),
            _makes_no_rows => step.follow_chains(&mut FireTally::default()),
        }
        step.forget_leaving();
        step.note_date(standstill);
        step.enter_changed_rows();
        if let Some(error) = step.left_out {
            outcome = Err(error);
        }
        step.state.open_needs_cache();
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

    /// The date of the last command that changed a schedule or a row, or of `NoteAlive`. Absent below feature level 7.
    pub fn dated_at(&self) -> Option<UnixMillis> {
        self.totals.dated_at
    }
}
