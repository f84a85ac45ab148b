//! Records that retention lets go of.

use crate::data::answer::Subject;
use crate::data::command::{Outcome, Prune};
use crate::data::ids::RunId;
use crate::data::run::Run;
use crate::data::schedule::Schedule;
use crate::data::stored::BlockId;
use crate::data::tables::identity_of;
use crate::rules::state::Sign;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Drops the records that [`crate::retention::select`] chose, as far as they may still go.
    pub(crate) fn prune(&mut self, prune: Prune) -> Outcome {
        // The time of an UNKNOWN run changes its state when the row goes. A removed item goes with its last row, and
        // guards have counted its work.
        self.wake_before_pruning(&prune.runs, |run, schedule| {
            run.state.is_unknown() || schedule.is_deleted()
        });
        prune.retired.iter().for_each(|id| self.delete_retired(*id));
        self.state.drop_records(prune, State::drop_row)
    }

    /// Wakes the dependents of the schedules whose guards may decide otherwise without some rows.
    pub(crate) fn wake_before_pruning(&mut self, runs: &[RunId], matters: impl Fn(&Run, &Schedule) -> bool) {
        if self.state.link_count() == 0 {
            return;
        }
        for id in runs {
            if let Some(run) = self.state.run(*id)
                && matters(run, &self.state.slots[&run.schedule].schedule)
            {
                self.wake_dependents(run.schedule);
            }
        }
    }
}

impl State {
    pub(crate) fn drop_records(
        &mut self,
        prune: Prune,
        drop_row: impl Fn(&mut State, RunId) -> bool,
    ) -> Outcome {
        let mut pruned = 0;
        for id in prune.runs {
            pruned += u32::from(drop_row(self, id));
        }
        for id in prune.reports {
            pruned += u32::from(self.drop_report(id));
        }
        for id in prune.outputs {
            pruned += u32::from(self.drop_output(id));
        }
        for sequence in prune.answers {
            pruned += u32::from(self.drop_answer(sequence));
        }
        for sequence in prune.formers {
            pruned += u32::from(self.drop_former_definition(sequence));
        }
        let oldest = self.noted().all().range(..prune.changes_before).map(|(sequence, _)| sequence);
        for sequence in oldest.chain(prune.changes).collect::<Vec<_>>() {
            let Some(change) = self.take_change(sequence) else { continue };
            self.lose_change(sequence, &change);
            pruned += 1;
        }
        Outcome::Pruned(pruned)
    }

    /// Drops the row of a run that has ended. The last row of a deleted schedule takes the schedule with it.
    pub(crate) fn drop_row(&mut self, id: RunId) -> bool {
        if self.run(id).is_some_and(|run| self.awaits_verdict(run)) {
            return false;
        }
        let Some(run) = self.take_row(id) else { return false };
        if run.state.is_unknown() {
            self.book_dropped_unknown(&run);
        }
        self.forget_deleted(run.schedule);
        self.forget_definition(run.schedule);
        true
    }

    /// Takes a row out of the ledger, unless its run is not over or an answer needs it.
    pub(crate) fn take_row(&mut self, id: RunId) -> Option<Run> {
        if self.run(id)?.state.ended_at().is_none() || self.is_answer(Subject::Run(id)) {
            return None;
        }
        self.drop_report(id);
        let run = self.runs.remove(&id).expect("it was just found");
        self.ledger.census.take_away(&run.state);
        self.usage.row(Sign::Minus, &run, &self.slots);
        if run.state.is_unknown() {
            self.ledger.unknown.remove(&id);
            self.ledger.unknown_of.remove(&(run.schedule, id));
        }
        self.touch(BlockId::of_run(id));
        if self.ledger.by_identity.get(run.schedule, identity_of(&run)) == Some(id) {
            self.ledger.by_identity.remove(run.schedule, identity_of(&run));
        }
        self.slot_mut(run.schedule).rows -= 1;
        let slot = &self.slots[&run.schedule];
        self.ledger.rows_by_namespace.take_away(&slot.schedule.key.namespace, slot.rows);
        self.lose_row(&run);
        Some(run)
    }
}
