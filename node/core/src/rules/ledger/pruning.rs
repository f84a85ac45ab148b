//! Records that retention lets go of, and reports as they are kept.

use bytes::Bytes;

use crate::data::answer::Subject;
use crate::data::change::Change;
use crate::data::command::{Outcome, Prune};
use crate::data::coverage::Coverage;
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId};
use crate::data::run::Report;
use crate::data::stored::BlockId;
use crate::data::tables::identity_of;
use crate::rules::State;
use crate::rules::state::Sign;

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
            self.noted.all().range(..prune.changes_before).map(|(sequence, _)| sequence).collect();
        if self.has(Feature::AuditBudgets) {
            changes.extend(prune.changes);
            for sequence in prune.formers {
                if let Some(change) = self.take_change(sequence) {
                    pruned += u32::from(change.former.is_some());
                    self.noted.insert(sequence, Change { former: None, ..change });
                }
            }
        }
        for sequence in changes {
            pruned += u32::from(self.take_change(sequence).is_some());
        }
        Outcome::Pruned(pruned)
    }

    fn take_change(&mut self, sequence: u64) -> Option<Change> {
        let change = self.noted.remove(sequence)?;
        self.touch(BlockId::of_change(sequence));
        Some(change)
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
        self.census.take_away(&run.state);
        self.usage.row(Sign::Minus, &run, &self.slots);
        self.unknown.remove(&id);
        if run.state.is_unknown() && self.unknown_of.remove(&(run.schedule, id)) && has_account {
            self.blur_unknown(&run);
        }
        self.touch(BlockId::of_run(id));
        if self.by_identity.get(run.schedule, identity_of(&run)) == Some(id) {
            self.by_identity.remove(run.schedule, identity_of(&run));
        }
        self.rows_by_namespace.take_away(&self.slots[&run.schedule].schedule.key.namespace, 1);
        self.slot_mut(run.schedule).rows -= 1;
        if !has_account {
            self.note_pruned(&run);
        }
        self.forget_deleted(run.schedule);
        true
    }

    fn drop_answer(&mut self, sequence: u64) -> bool {
        let Some(answer) = self.answers.remove(sequence) else { return false };
        self.touch(BlockId::of_answer(sequence));
        self.uncount_answer(&answer);
        if let Subject::Schedule(id) = answer.subject {
            self.forget_deleted(id);
        }
        true
    }

    /// Forgets a deleted schedule that no row and no answer names any more.
    pub(crate) fn forget_deleted(&mut self, id: ScheduleId) {
        let Some(slot) = self.slots.get(&id) else { return };
        if slot.rows > 0 || !slot.schedule.is_deleted() || self.is_answer(Subject::Schedule(id)) {
            return;
        }
        self.deleted.remove(&(slot.schedule.key.clone(), id));
        self.forget_backfills(id);
        if self.slots[&id].schedule.coverage().is_some() {
            self.change_coverage(id, |coverage| *coverage = Coverage::default());
        }
        for end in self.slots[&id].schedule.late_ends() {
            self.late_ends.remove(&(end.revision, id, end.run));
        }
        self.weigh(Sign::Minus, id);
        self.slots.remove(&id);
        self.touch(BlockId::of_schedule(id));
    }

    pub(crate) fn keep_report(&mut self, id: RunId, report: Report) {
        self.reports_weight_bytes += report.weight_bytes();
        let schedule = self.runs[&id].schedule;
        let namespace = self.slots[&schedule].schedule.key.namespace.clone();
        self.reports_by_namespace.entry(namespace).or_default().insert(schedule, id, &report);
        self.reports.insert(id, report);
        self.touch(BlockId::of_report(id));
    }

    pub(crate) fn drop_report(&mut self, id: RunId) -> bool {
        let Some(report) = self.reports.remove(&id) else { return false };
        self.reports_weight_bytes -= report.weight_bytes();
        if let Some(run) = self.runs.get(&id) {
            let namespace = &self.slots[&run.schedule].schedule.key.namespace;
            let reports = self.reports_by_namespace.get_mut(namespace).expect("every report is counted");
            reports.remove(run.schedule, id, &report);
            if reports.runs.is_empty() {
                self.reports_by_namespace.remove(namespace);
            }
        }
        self.touch(BlockId::of_report(id));
        true
    }

    /// Drops the output of a run, and keeps the rest of its report.
    fn drop_output(&mut self, id: RunId) -> bool {
        let report = self.reports.get(&id).filter(|report| !report.output_tail.is_empty()).cloned();
        let Some(report) = report else { return false };
        self.drop_report(id);
        self.keep_report(id, Report { output_tail: Bytes::new(), output_dropped: true, ..report });
        true
    }
}
