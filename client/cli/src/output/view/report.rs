//! Reports for people.

use std::collections::BTreeMap;
use std::ops::Deref;

use belfry_diagnosis::range::LISTED_MAX;
use belfry_document::written;
use belfry_sdk::pb;
use pb::run::State;
use pb::schedule_report::StateCount;
use serde::{Serialize, Serializer};

use super::{DiscrepancyView, enum_name};
use crate::names;
use crate::text;

/// The report on one schedule.
#[derive(Clone, Debug)]
pub(crate) struct ScheduleReportView {
    report: pb::ScheduleReport,
    pub(crate) outcomes: OutcomesView,
    pub(crate) discrepancies: Vec<DiscrepancyView>,
}

/// The outcomes of all expected instants. Each is counted once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct OutcomesView {
    pub(crate) succeeded: u64,
    pub(crate) merged: u64,
    pub(crate) skipped: u64,
    pub(crate) open: u64,
    pub(crate) bad: u64,
}

impl OutcomesView {
    fn of(report: &pb::ScheduleReport) -> Self {
        let pb::schedule_report::Outcomes { succeeded, merged, skipped, open, bad } =
            report.outcomes.unwrap_or_default();
        Self { succeeded, merged, skipped, open, bad }
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.succeeded += other.succeeded;
        self.merged += other.merged;
        self.skipped += other.skipped;
        self.open += other.open;
        self.bad += other.bad;
    }
}

impl From<pb::ScheduleReport> for ScheduleReportView {
    fn from(mut report: pb::ScheduleReport) -> Self {
        report.lateness_max.get_or_insert_default();
        let discrepancies = std::mem::take(&mut report.discrepancies);
        let discrepancies = discrepancies.into_iter().map(DiscrepancyView::from).collect();
        Self { outcomes: OutcomesView::of(&report), discrepancies, report }
    }
}

impl Deref for ScheduleReportView {
    type Target = pb::ScheduleReport;

    fn deref(&self) -> &pb::ScheduleReport {
        &self.report
    }
}

impl Serialize for ScheduleReportView {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let by_name = |counts: &[StateCount]| -> BTreeMap<String, u64> {
            counts.iter().map(|one| (enum_name(one.state, State::as_str_name), one.count)).collect()
        };
        let beside = Some(by_name(&self.beside)).filter(|counts| !counts.is_empty());
        let document = written(&self.report).with("states", by_name(&self.states)).with("beside", beside);
        let document = document.with("outcomes", self.outcomes).with("discrepancies", &self.discrepancies);
        document.serialize(serializer)
    }
}

impl ScheduleReportView {
    /// Returns true if the next page goes on with the same schedule.
    pub(crate) fn continues(&self, next: &pb::ScheduleReport) -> bool {
        self.schedule_uid == next.schedule_uid
    }

    /// Adds the rest of the schedule, which a later page brought.
    pub(crate) fn add(&mut self, rest: Self) {
        belfry_diagnosis::report::add(&mut self.report, rest.report);
        self.outcomes.add(rest.outcomes);
        self.discrepancies.extend(rest.discrepancies);
        self.discrepancies.truncate(LISTED_MAX);
    }

    pub(crate) fn lateness_max_ms(&self) -> u64 {
        let lateness = self.lateness_max.as_ref().map_or(0, text::duration_millis);
        u64::try_from(lateness).unwrap_or(0)
    }

    /// The most urgent discrepancy: a run that may or may not have run, or the newest one.
    pub(crate) fn most_urgent(&self) -> Option<&DiscrepancyView> {
        let unknown = self.discrepancies.iter().find(|one| one.state() == State::Unknown);
        unknown.or(self.discrepancies.first())
    }

    /// The steps for its most urgent discrepancy, as one text.
    pub(crate) fn advice(&self) -> String {
        let steps = self.most_urgent().map(|urgent| urgent.steps.as_slice()).unwrap_or_default();
        steps.iter().map(names::step).collect::<Vec<_>>().join(". ")
    }

    pub(crate) fn is_clean(&self) -> bool {
        self.discrepancy_count == 0
    }

    /// Its name for a table, marked if it is gone.
    pub(crate) fn shown(&self) -> String {
        let gone = if self.delete_time.is_some() { " (deleted)" } else { "" };
        names::shown(&self.schedule) + gone
    }
}
