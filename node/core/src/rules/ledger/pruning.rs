//! Records that retention lets go of.

use crate::data::answer::Subject;
use crate::data::command::{Outcome, Prune};
use crate::data::feature::Feature;
use crate::data::ids::RunId;
use crate::data::run::Run;
use crate::data::stored::BlockId;
use crate::data::tables::identity_of;
use crate::rules::state::Sign;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Prunes. The time of an UNKNOWN run changes its state when the row goes.
    pub(crate) fn prune(&mut self, prune: Prune) -> Outcome {
        for id in &prune.runs {
            // A removed item goes with its last row, and guards have counted its work.
            let is_of_removed = |run: &Run| {
                self.state.has(Feature::KeptItems) && self.state.slots[&run.schedule].schedule.is_deleted()
            };
            if self.state.link_count() > 0
                && (self.state.ledger.unknown.contains(id) || self.state.run(*id).is_some_and(is_of_removed))
            {
                self.wake_dependents(self.state.runs[id].schedule);
            }
        }
        prune.retired.iter().for_each(|id| self.delete_retired(*id));
        self.state.prune(prune)
    }
}

impl State {
    /// Drops the records that [`crate::retention::select`] chose, as far as they may still go.
    pub(crate) fn prune(&mut self, prune: Prune) -> Outcome {
        let mut pruned = 0;
        for id in prune.runs {
            pruned += u32::from(self.drop_row(id));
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
        let mut changes: Vec<_> =
            self.noted().all().range(..prune.changes_before).map(|(sequence, _)| sequence).collect();
        if self.has(Feature::AuditBudgets) {
            changes.extend(prune.changes);
            for sequence in prune.formers {
                pruned += u32::from(self.drop_former_definition(sequence));
            }
        }
        for sequence in changes {
            pruned += u32::from(self.take_change(sequence).is_some());
        }
        Outcome::Pruned(pruned)
    }

    /// Drops the row of a run that has ended. The last row of a deleted schedule takes the schedule with it.
    fn drop_row(&mut self, id: RunId) -> bool {
        let ended = self.runs.get(&id).is_some_and(|run| run.state.ended_at().is_some());
        let has_account = self.has(Feature::Coverage);
        if !ended || self.is_answer(Subject::Run(id)) || (has_account && self.awaits_verdict(&self.runs[&id]))
        {
            return false;
        }
        self.drop_report(id);
        let run = self.runs.remove(&id).expect("it was just found");
        self.ledger.census.take_away(&run.state);
        self.usage.row(Sign::Minus, &run, &self.slots);
        self.ledger.unknown.remove(&id);
        if run.state.is_unknown() && self.ledger.unknown_of.remove(&(run.schedule, id)) && has_account {
            self.blur_unknown(&run);
        }
        self.touch(BlockId::of_run(id));
        if self.ledger.by_identity.get(run.schedule, identity_of(&run)) == Some(id) {
            self.ledger.by_identity.remove(run.schedule, identity_of(&run));
        }
        self.ledger.rows_by_namespace.take_away(&self.slots[&run.schedule].schedule.key.namespace, 1);
        self.slot_mut(run.schedule).rows -= 1;
        if !has_account {
            self.note_pruned(&run);
        }
        self.forget_deleted(run.schedule);
        true
    }
}
