//! Collects the reports of one answer, and leaves the clean ones out or adds them up.

use std::collections::BTreeMap;

use belfry_diagnosis::healthy::Healthy;
use belfry_diagnosis::repairable::Repairable;
use belfry_diagnosis::report::add;
use belfry_proto::v1 as pb;
use prost::Message as _;

/// The place of clean schedules in an answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Clean {
    #[default]
    Listed,
    Summed,
    LeftOut,
}

impl Clean {
    pub(super) fn of(request: &pb::ReportRunsRequest) -> Self {
        match (request.only_discrepancies, request.sum_clean) {
            (true, _) => Self::LeftOut,
            (false, true) => Self::Summed,
            (false, false) => Self::Listed,
        }
    }
}

/// Bytes of a sum besides its texts, about.
const SUM_BYTES: usize = 100;

/// The schedules of one sum.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Class {
    namespace: String,
    /// Their value of the label that the request names.
    value: Option<String>,
}

impl Class {
    pub(super) fn of(namespace: &str, value: Option<&String>) -> Self {
        Self { namespace: namespace.to_owned(), value: value.cloned() }
    }

    pub(super) fn is(&self, namespace: &str, value: Option<&String>) -> bool {
        self.namespace == namespace && self.value.as_ref() == value
    }
}

/// The reports of one answer.
#[derive(Default)]
pub(super) struct Page {
    clean: Clean,
    sum_label: String,
    sums: BTreeMap<Class, pb::CleanSum>,
    answer: pb::ReportRunsResponse,
    pub(super) bytes: usize,
    /// The last report, which further items may add to.
    last: Option<pb::ScheduleReport>,
    /// True if another page may have a part of the last report. It is not summed then, or its schedule would count twice.
    is_last_divided: bool,
    /// True if this page or an earlier one has a discrepancy.
    pub(super) has_discrepancy: bool,
    /// The work of this page and the earlier ones that a repair can take.
    pub(super) repairable: Option<Repairable>,
}

impl Page {
    pub(super) fn new(request: &pb::ReportRunsRequest, follows_another: bool) -> Self {
        let (clean, sum_label) = (Clean::of(request), request.sum_label.clone());
        Self { clean, sum_label, is_last_divided: follows_another, ..Self::default() }
    }

    pub(super) fn add(&mut self, repairable: Option<Repairable>, report: pb::ScheduleReport) {
        self.repairable = self.repairable.into_iter().chain(repairable).reduce(Repairable::and);
        self.has_discrepancy |= report.discrepancy_count > 0;
        match &mut self.last {
            Some(last) if last.schedule_uid == report.schedule_uid => add(last, report),
            Some(_) | None => {
                self.close_last();
                self.last = Some(report);
            }
        }
    }

    pub(super) fn add_healthy(&mut self, class: Class, healthy: Healthy) {
        if self.clean == Clean::Summed {
            self.add_clean(class, healthy.schedules, healthy.report());
        }
    }

    /// Adds the report of some clean schedules to the sum of their class.
    fn add_clean(&mut self, class: Class, count: u64, report: pb::ScheduleReport) {
        let sum = self.sum_of(class);
        sum.schedule_count += count;
        let sum = sum.sum.get_or_insert_default();
        let starts = sum.ledger_start_time.into_iter().chain(report.ledger_start_time);
        sum.ledger_start_time = starts.max_by_key(|it| (it.seconds, it.nanos));
        add(sum, report);
    }

    fn sum_of(&mut self, class: Class) -> &mut pb::CleanSum {
        self.sums.entry(class).or_insert_with_key(|Class { namespace, value }| {
            let labels = value.iter().map(|value| (self.sum_label.clone(), value.clone())).collect();
            let schedule = format!("namespaces/{namespace}/schedules/-");
            let sum = pb::ScheduleReport { schedule, labels, ..Default::default() };
            self.bytes += SUM_BYTES + sum.encoded_len();
            pb::CleanSum { schedule_count: 0, sum: Some(sum) }
        })
    }

    /// The number of listed reports. It allows for a last one that the end of the page divides.
    pub(super) fn len(&self) -> usize {
        let may_be_listed =
            |last: &pb::ScheduleReport| self.clean != Clean::LeftOut || last.discrepancy_count > 0;
        self.answer.schedules.len() + usize::from(self.last.as_ref().is_some_and(may_be_listed))
    }

    /// The part of the answer that has the reports.
    pub(super) fn finish(mut self, has_next_page: bool) -> pb::ReportRunsResponse {
        self.is_last_divided |= has_next_page;
        self.close_last();
        pb::ReportRunsResponse { clean_sums: self.sums.into_values().collect(), ..self.answer }
    }

    fn close_last(&mut self) {
        let Some(last) = self.last.take() else { return };
        let is_divided = std::mem::take(&mut self.is_last_divided);
        let is_notable = last.paused || last.missed_deadline_count > 0 || !last.items_summary.is_empty();
        match self.clean {
            Clean::LeftOut if last.discrepancy_count == 0 => {}
            Clean::Summed if last.discrepancy_count == 0 && !is_notable && !is_divided => {
                let namespace = last.schedule.split('/').nth(1).unwrap_or_default();
                self.add_clean(Class::of(namespace, last.labels.get(&self.sum_label)), 1, last);
            }
            Clean::Listed | Clean::Summed | Clean::LeftOut => {
                self.bytes += last.encoded_len();
                self.answer.schedules.push(last);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_tells_of_dropped_rows() {
        let mut page = Page::new(&pb::ReportRunsRequest { sum_clean: true, ..Default::default() }, false);
        let at = |seconds| Some(prost_types::Timestamp { seconds, nanos: 0 });
        for (uid, ledger_start_time) in [("a", at(5)), ("b", at(9)), ("c", None)] {
            page.add(
                None,
                pb::ScheduleReport { schedule_uid: uid.into(), ledger_start_time, ..Default::default() },
            );
        }
        let sums = page.finish(false).clean_sums;
        assert_eq!(sums[0].sum.as_ref().unwrap().ledger_start_time, at(9));
    }
}
