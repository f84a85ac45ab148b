//! The state as records, for checkpoints, snapshots and digests.
//!
//! Neighbouring ids share a block, because the embedded store is fast with values of some kilobytes and slow
//! with one value per record. The state remembers which blocks changed, and a checkpoint writes those.

use std::collections::BTreeSet;
use std::ops::Range;

use arcstr::ArcStr;

use crate::data::answer::Answer;
use crate::data::change::Change;
use crate::data::chores::Chores;
use crate::data::ids::{ObjectId, RunId, ScheduleId, UnixMillis};
use crate::data::object::Object;
use crate::data::recovery::{Recovery, Standstill};
use crate::data::run::{Report, Run};
use crate::data::schedule::Schedule;
use crate::data::zones::ZoneData;

/// Name of a block of records.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct BlockId {
    /// Kind of its records.
    pub kind: BlockKind,
    /// It holds the ids from `number * kind.span()` on.
    pub number: u64,
}

/// Kinds of blocks. The numbers are stored.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum BlockKind {
    /// The one record of counters.
    Totals = 1,
    /// Schedules.
    Schedules = 2,
    /// Runs.
    Runs = 3,
    /// Reports.
    Reports = 4,
    /// Answers to request ids.
    Answers = 5,
    /// Calendars, pools, namespaces, backfills, accounts, tokens.
    Objects = 6,
    /// Changes of callers.
    Changes = 7,
}

impl BlockKind {
    const COUNT: usize = 7;

    /// The kind of a stored number.
    pub fn from_number(number: u8) -> Option<Self> {
        [
            Self::Totals,
            Self::Schedules,
            Self::Runs,
            Self::Reports,
            Self::Answers,
            Self::Objects,
            Self::Changes,
        ]
        .into_iter()
        .find(|kind| *kind as u8 == number)
    }

    /// Number of ids per block. sled is best at blocks of 5 to 75 KB, which compression makes a third as
    /// large or less. A report alone may have 64 KiB.
    pub const fn span(self) -> u64 {
        match self {
            Self::Totals => 1,
            Self::Schedules => 64,
            Self::Runs => 256,
            Self::Reports => 16,
            Self::Answers => 256,
            // A calendar may have thousands of days.
            Self::Objects => 16,
            Self::Changes => 64,
        }
    }
}

impl BlockId {
    /// The block of the totals.
    pub const TOTALS: Self = Self { kind: BlockKind::Totals, number: 0 };

    fn of(kind: BlockKind, id: u64) -> Self {
        Self { kind, number: id / kind.span() }
    }

    pub(crate) fn of_schedule(id: ScheduleId) -> Self {
        Self::of(BlockKind::Schedules, id.0)
    }

    pub(crate) fn of_run(id: RunId) -> Self {
        Self::of(BlockKind::Runs, id.0)
    }

    pub(crate) fn of_report(id: RunId) -> Self {
        Self::of(BlockKind::Reports, id.0)
    }

    pub(crate) fn of_answer(sequence: u64) -> Self {
        Self::of(BlockKind::Answers, sequence)
    }

    pub(crate) fn of_object(id: ObjectId) -> Self {
        Self::of(BlockKind::Objects, id.0)
    }

    pub(crate) fn of_change(sequence: u64) -> Self {
        Self::of(BlockKind::Changes, sequence)
    }

    pub(crate) fn ids(self) -> Range<u64> {
        let first = self.number * self.kind.span();
        first..first + self.kind.span()
    }
}

/// Blocks that changed since they were last written.
#[derive(Clone, Default)]
pub(crate) struct DirtyBlocks {
    blocks: BTreeSet<BlockId>,
    /// The last block of each kind. A batch changes the same few again and again.
    last: [Option<BlockId>; BlockKind::COUNT],
}

impl DirtyBlocks {
    pub(crate) fn insert(&mut self, block: BlockId) {
        let last = &mut self.last[block.kind as usize - 1];
        if *last != Some(block) {
            *last = Some(block);
            self.blocks.insert(block);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.blocks.len()
    }

    pub(crate) fn take(&mut self) -> BTreeSet<BlockId> {
        std::mem::take(self).blocks
    }
}

/// Counters and levels of the whole state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Totals {
    /// The feature level in force (see [`crate::FEATURE_LEVEL`]).
    pub feature_level: u32,
    /// Handle of the next schedule.
    pub next_schedule: u64,
    /// Handle of the next run.
    pub next_run: u64,
    /// The last fencing token that was handed out.
    pub next_token: u64,
    /// Sequence of the next answer.
    pub next_answer: u64,
    /// The last handle of an object that was handed out.
    pub next_object: u64,
    /// Sequence of the next change of a caller.
    pub next_change: u64,
    /// The next [entry](crate::run::Rare::entry) of an ended row. 0 until an archive is registered.
    pub next_entry: u64,
    /// Time-zone data.
    pub zones: ZoneData,
    /// The last instant that may have run in the cluster which this state was restored from. Instants up to
    /// it are not run.
    pub restored_until: Option<UnixMillis>,
    /// The restore that made this cluster.
    pub restore: Option<Restore>,
    /// The date of the last command that changed a schedule or a row, or of `NoteAlive`. It is not the greatest date, so that it
    /// comes back from a time at which the clocks were ahead.
    pub dated_at: Option<UnixMillis>,
    /// The work that chains have left.
    pub chores: Chores,
    /// The last snapshot, and the state of a recovery.
    pub recovery: Recovery,
    /// The last standstills, oldest first.
    pub standstills: Vec<Standstill>,
}

/// The restore that made a cluster (RESTORE-6).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Restore {
    /// The id of the first cluster in this line of restores.
    pub origin: ArcStr,
    /// The time of the restore. It is later than that of the cluster which the snapshot is from.
    pub at: UnixMillis,
}

impl Default for Totals {
    fn default() -> Self {
        Self {
            feature_level: 1,
            next_schedule: 1,
            next_run: 1,
            next_token: 0,
            next_answer: 1,
            next_object: 0,
            next_change: 0,
            next_entry: 0,
            zones: ZoneData::default(),
            restored_until: None,
            restore: None,
            dated_at: None,
            chores: Chores::default(),
            recovery: Recovery::default(),
            standstills: Vec::new(),
        }
    }
}

/// One stored record. Large kinds are boxed, because a start moves millions of records.
#[derive(Clone, PartialEq, Debug)]
pub enum Record {
    /// Counters: exactly one.
    Totals(Box<Totals>),
    /// A schedule.
    Schedule(Box<Schedule>),
    /// A row.
    Run(Box<Run>),
    /// The report about a row.
    Report(RunId, Box<Report>),
    /// An answer, with its sequence.
    Answer(u64, Answer),
    /// An object.
    Object(Box<Object>),
    /// A change of a caller, with its sequence.
    Change(u64, Box<Change>),
}

impl Record {
    /// The block that it belongs to.
    pub fn block(&self) -> BlockId {
        match self {
            Record::Totals(_) => BlockId::TOTALS,
            Record::Schedule(schedule) => BlockId::of_schedule(schedule.id),
            Record::Run(run) => BlockId::of_run(run.id),
            Record::Report(id, _) => BlockId::of_report(*id),
            Record::Answer(sequence, _) => BlockId::of_answer(*sequence),
            Record::Object(object) => BlockId::of_object(object.id),
            Record::Change(sequence, _) => BlockId::of_change(*sequence),
        }
    }
}
