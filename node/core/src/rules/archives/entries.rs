//! The entries of ended rows: their order is that in which archives read them.

use crate::data::ids::{RunId, UnixMillis};
use crate::data::run::Run;
use crate::data::stored::BlockId;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Gives a new entry to each ended row that this command has changed, if an archive has its namespace (ARCHIVE-1).
    #[inline]
    pub(crate) fn enter_changed_rows(&mut self) {
        if self.state.has_archives() {
            self.state.enter_rows(&self.changes.runs);
        }
    }

    /// Gives new entries to the rows that ended after a set-back. An archive may have passed their numbers in the lost history.
    pub(crate) fn enter_rows_ended_after(&mut self, since: UnixMillis) {
        if self.state.has_archives() {
            let ended = self.state.runs.values().filter(|run| run.state.ended_at() > Some(since));
            ended.map(|run| run.id).collect::<Vec<_>>().into_iter().for_each(|id| self.touch_run(id));
        }
    }
}

impl State {
    fn enter_rows(&mut self, ids: &[RunId]) {
        let first = self.totals.next_entry;
        for id in ids {
            let Some(run) = self.runs.get(id).filter(|run| run.state.ended_at().is_some()) else { continue };
            let (former, namespace) = (run.rare.entry, &self.slots[&run.schedule].schedule.key.namespace);
            // A command may name a row twice.
            if former >= first || self.archives_over(Some(namespace)).next().is_none() {
                continue;
            }
            let entry = self.draw_entry();
            self.archives.by_entry.remove(&former);
            self.archives.by_entry.insert(entry, *id);
            self.runs.get_mut(id).expect("it was just found").rare.change(|rare| rare.entry = entry);
            self.touch(BlockId::of_run(*id));
        }
    }

    pub(super) fn draw_entry(&mut self) -> u64 {
        let entry = self.totals.next_entry;
        self.totals_mut().next_entry += 1;
        entry
    }

    /// Indexes the entry of a stored row.
    pub(crate) fn restore_entry(&mut self, run: &Run) {
        if run.rare.entry > 0 {
            self.archives.by_entry.insert(run.rare.entry, run.id);
        }
    }

    /// The rows with an entry, in that order, from an entry on.
    pub(crate) fn entries_from(&self, entry: u64) -> impl Iterator<Item = (u64, RunId)> {
        self.archives.by_entry.range(entry..).map(|(entry, id)| (entry, *id))
    }
}
