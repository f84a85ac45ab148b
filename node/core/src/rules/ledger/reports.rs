//! The reports of executors, and their weight.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::data::ids::RunId;
use crate::data::run::Report;
use crate::data::stored::BlockId;
use crate::data::tables::Reports;
use crate::rules::State;

impl State {
    pub(crate) fn keep_report(&mut self, id: RunId, report: Report) {
        self.ledger.reports_weight_bytes += report.weight_bytes();
        let schedule = self.runs[&id].schedule;
        let namespace = self.slots[&schedule].schedule.key.namespace.clone();
        self.ledger.reports_by_namespace.entry(namespace).or_default().insert(schedule, id, &report);
        self.ledger.reports.insert(id, report);
        self.touch(BlockId::of_report(id));
    }

    pub(crate) fn drop_report(&mut self, id: RunId) -> bool {
        let Some(report) = self.ledger.reports.remove(&id) else { return false };
        self.ledger.reports_weight_bytes -= report.weight_bytes();
        if let Some(run) = self.runs.get(&id) {
            let namespace = &self.slots[&run.schedule].schedule.key.namespace;
            let reports =
                self.ledger.reports_by_namespace.get_mut(namespace).expect("every report is counted");
            reports.remove(run.schedule, id, &report);
            if reports.runs.is_empty() {
                self.ledger.reports_by_namespace.remove(namespace);
            }
        }
        self.touch(BlockId::of_report(id));
        true
    }

    /// Drops the output of a run, and keeps the rest of its report.
    pub(super) fn drop_output(&mut self, id: RunId) -> bool {
        let report = self.ledger.reports.get(&id).filter(|report| !report.output_tail.is_empty()).cloned();
        let Some(report) = report else { return false };
        self.drop_report(id);
        self.keep_report(id, Report { output_tail: Bytes::new(), output_dropped: true, ..report });
        true
    }

    /// The report of an executor about a run.
    pub fn report(&self, id: RunId) -> Option<&Report> {
        self.ledger.reports.get(&id)
    }

    /// The weight of all reports in bytes.
    pub fn reports_bytes(&self) -> u64 {
        self.ledger.reports_weight_bytes
    }

    /// The weight of all reports in bytes, and the reports of each namespace.
    pub(crate) fn reports(&self) -> (u64, impl Iterator<Item = &Reports>) {
        (self.ledger.reports_weight_bytes, self.ledger.reports_by_namespace.values())
    }

    pub(crate) fn restore_report(&mut self, id: RunId, report: Report) {
        self.ledger.reports_weight_bytes += report.weight_bytes();
        self.ledger.reports.insert(id, report);
    }

    /// Counts the reports of each namespace, once all rows are read.
    pub(crate) fn index_reports(&mut self) {
        for (id, report) in &self.ledger.reports {
            if let Some(run) = self.runs.get(id) {
                let namespace = self.slots[&run.schedule].schedule.key.namespace.clone();
                self.ledger.reports_by_namespace.entry(namespace).or_default().insert(
                    run.schedule,
                    *id,
                    report,
                );
            }
        }
    }

    pub(crate) fn report_table(&self) -> &BTreeMap<RunId, Report> {
        &self.ledger.reports
    }
}
