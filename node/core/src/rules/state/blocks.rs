//! The state as blocks of records, and its digests.

use std::collections::BTreeSet;

use crate::data::digest::Digest;
use crate::data::ids::{ObjectId, RunId, ScheduleId};
use crate::data::stored::{BlockId, BlockKind, Contents, Digester, Record};
use crate::rules::State;

impl State {
    /// Takes the set of blocks that changed since the last call.
    pub fn take_dirty(&mut self) -> BTreeSet<BlockId> {
        self.dirty.take()
    }

    /// Number of blocks that changed since they were last taken.
    pub fn dirty_count(&self) -> usize {
        self.dirty.len()
    }

    /// Number of records.
    pub fn record_count(&self) -> usize {
        let others = self.report_table().len()
            + self.answer_table().len()
            + self.objects.len()
            + self.noted().all().len();
        1 + self.slots.len() + self.runs.len() + others
    }

    /// All blocks that hold records.
    pub fn blocks(&self) -> BTreeSet<BlockId> {
        let mut blocks = BTreeSet::from([BlockId::TOTALS]);
        blocks.extend(self.slots.keys().map(BlockId::of_schedule));
        blocks.extend(self.runs.keys().map(BlockId::of_run));
        blocks.extend(self.report_table().keys().map(|id| BlockId::of_report(*id)));
        blocks.extend(self.answer_table().iter().map(|(sequence, _)| BlockId::of_answer(sequence)));
        blocks.extend(self.objects.keys().map(|id| BlockId::of_object(*id)));
        blocks.extend(self.noted().all().keys().map(BlockId::of_change));
        blocks
    }

    /// The records of a block, in order of id. The block is empty if all of them are gone.
    pub fn block(&self, block: BlockId) -> Vec<Record> {
        let ids = block.ids();
        let (schedules, runs) =
            (ScheduleId(ids.start)..ScheduleId(ids.end), RunId(ids.start)..RunId(ids.end));
        match block.kind {
            BlockKind::Totals => vec![Record::Totals(Box::new(self.totals.clone()))],
            BlockKind::Schedules => self
                .slots
                .range(schedules)
                .map(|(_, slot)| Record::Schedule(Box::new(self.as_stored(&slot.schedule))))
                .collect(),
            BlockKind::Runs => {
                self.runs.copies(runs).into_iter().map(|run| Record::Run(Box::new(run))).collect()
            }
            BlockKind::Reports => self
                .report_table()
                .range(runs)
                .map(|(id, report)| Record::Report(*id, Box::new(report.clone())))
                .collect(),
            BlockKind::Answers => self
                .answer_table()
                .range(ids)
                .map(|(sequence, answer)| Record::Answer(sequence, answer.clone()))
                .collect(),
            BlockKind::Objects => self
                .objects
                .range(ObjectId(ids.start)..ObjectId(ids.end))
                .map(|(_, object)| Record::Object(Box::new(object.clone())))
                .collect(),
            BlockKind::Changes => self
                .noted()
                .all()
                .range(ids)
                .map(|(sequence, change)| Record::Change(sequence, Box::new(change.clone())))
                .collect(),
        }
    }

    /// The digest by which replicas are compared (APPLY-1). Linear in the number of records.
    pub fn digest(&self) -> Digest {
        self.digest_by(Digester::of_replicas())
    }

    /// The sums of all records. Linear in their number.
    pub fn contents(&self) -> Contents {
        Contents::of(self.blocks().into_iter().map(|block| self.block(block)))
    }

    /// The digest that checkpoints and snapshots carry.
    pub fn stored_digest(&self) -> Digest {
        self.digest_by(Digester::default())
    }

    fn digest_by(&self, mut digester: Digester) -> Digest {
        let digests = self.blocks().into_iter().map(|block| digester.digest_of(&self.block(block)));
        digests.fold(Digest::default(), Digest::plus)
    }

    /// The digest of everything stored, or `None` if its canonical form is larger than `bytes_max`: it would
    /// take too long.
    pub fn digest_within(&self, bytes_max: usize) -> Option<Digest> {
        let (mut sum, mut bytes_left) = (Digest::default(), bytes_max);
        let mut digester = Digester::of_replicas();
        for block in self.blocks() {
            for (digest, bytes) in digester.digests(&self.block(block)) {
                bytes_left = bytes_left.checked_sub(bytes)?;
                sum = sum.plus(digest);
            }
        }
        Some(sum)
    }
}
