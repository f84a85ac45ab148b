//! The records that archives wait for, and those that they lose (ARCHIVE-2).

use crate::data::archive::{Archive, Gap, recorded_at};
use crate::data::change::Change;
use crate::data::ids::{ObjectId, UnixMillis};
use crate::data::run::Run;
use crate::rules::State;
use crate::rules::state::counter_after_restore;

impl State {
    /// Reports whether an archive has yet to confirm an ended row.
    #[inline]
    pub(crate) fn is_row_awaited(&self, run: &Run) -> bool {
        self.has_archives() && self.awaiting_row(run).next().is_some()
    }

    /// Reports whether an archive has yet to confirm a change.
    pub(crate) fn is_change_awaited(&self, sequence: u64, change: &Change) -> bool {
        self.has_archives() && self.awaiting_change(sequence, change).next().is_some()
    }

    /// The archives that wait for a row, each with the sequence of the row.
    fn awaiting_row<'a>(&'a self, run: &'a Run) -> impl Iterator<Item = (ObjectId, u64)> {
        let archives = self.archives_over(Some(&self.slots[&run.schedule].schedule.key.namespace));
        let awaiting = archives.filter(|(_, archive)| archive.runs.next <= archive.sequence_of(run));
        awaiting.map(|(id, archive)| (id, archive.sequence_of(run)))
    }

    fn awaiting_change<'a>(&'a self, sequence: u64, change: &'a Change) -> impl Iterator<Item = ObjectId> {
        let archives = self.archives_over(change.namespace());
        archives.filter(move |(_, archive)| archive.changes.next <= sequence).map(|(id, _)| id)
    }

    /// Forgets the entry of a row that has left the ledger, and tells the archives that waited for it.
    pub(crate) fn lose_row(&mut self, run: &Run) {
        self.archives.by_entry.remove(&run.rare.entry);
        let Some(at) = recorded_at(run) else { return };
        for (id, sequence) in self.awaiting_row(run).collect::<Vec<_>>() {
            self.note_loss(id, at).runs.lose(Gap::of_one(sequence, at));
        }
    }

    /// Tells the archives that waited for a change that has left the audit.
    pub(crate) fn lose_change(&mut self, sequence: u64, change: &Change) {
        for id in self.awaiting_change(sequence, change).collect::<Vec<_>>() {
            self.note_loss(id, change.at).changes.lose(Gap::of_one(sequence, change.at));
        }
    }

    /// Tells all archives of a restored state that they may lack the records since the snapshot.
    ///
    /// Their folders may be ahead of the snapshot, so the entries jump like the other counters (RESTORE-3).
    pub(crate) fn lose_former_cluster(&mut self, from: UnixMillis, now: UnixMillis) {
        if !self.has_archives() {
            return;
        }
        // Their step, `cluster resume`, would end the pause of a restore.
        self.acknowledge_archives();
        let totals = self.totals_mut();
        totals.next_entry = counter_after_restore(totals.next_entry, now);
        let change = totals.next_change;
        totals.next_change += 1;
        let gap = Gap { sequence: self.draw_entry(), count: None, from: from.min(now), until: now };
        for id in self.archives.by_namespace.values().flatten().copied().collect::<Vec<_>>() {
            let archive = self.archive_mut(id);
            archive.runs.lose(gap);
            archive.changes.lose(Gap { sequence: change, ..gap });
        }
    }

    /// Reports whether the folder of an archive has seen a lost history, and no person has acknowledged that.
    pub fn has_archive_set_back(&self) -> bool {
        self.archives_set_back().next().is_some()
    }

    /// Ends the causes of those archives.
    pub(crate) fn acknowledge_archives(&mut self) {
        for id in self.archives_set_back().collect::<Vec<_>>() {
            self.archive_mut(id).set_back = None;
        }
    }

    fn archives_set_back(&self) -> impl Iterator<Item = ObjectId> {
        let all = self.archives.by_namespace.values().flatten().copied();
        all.filter(|id| self.objects[id].archive().is_some_and(|archive| archive.set_back.is_some()))
    }

    /// Dates a loss, which is no older than its record.
    fn note_loss(&mut self, id: ObjectId, recorded_at: UnixMillis) -> &mut Archive {
        let lost_at = self.totals.dated_at.max(Some(recorded_at));
        let archive = self.archive_mut(id);
        archive.lost_at = lost_at;
        archive
    }
}
