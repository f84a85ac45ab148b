//! Collects the reports of one answer, and leaves the clean ones out or adds them up.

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

/// The reports of one answer.
#[derive(Default)]
pub(super) struct Page {
    clean: Clean,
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
    pub(super) fn new(clean: Clean, follows_another: bool) -> Self {
        Self { clean, is_last_divided: follows_another, ..Self::default() }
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

    /// Counts schedules that have nothing to add up.
    pub(super) fn add_idle(&mut self, count: u64) {
        if self.clean == Clean::Summed {
            self.answer.clean_count += count;
        }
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
        self.answer
    }

    fn close_last(&mut self) {
        let Some(last) = self.last.take() else { return };
        let is_divided = std::mem::take(&mut self.is_last_divided);
        let is_notable = last.paused || last.missed_deadline_count > 0 || !last.items_summary.is_empty();
        match self.clean {
            Clean::LeftOut if last.discrepancy_count == 0 => {}
            Clean::Summed if last.discrepancy_count == 0 && !is_notable && !is_divided => {
                self.answer.clean_count += 1;
                add(self.answer.clean_sum.get_or_insert_default(), last);
            }
            Clean::Listed | Clean::Summed | Clean::LeftOut => {
                self.bytes += last.encoded_len();
                self.answer.schedules.push(last);
            }
        }
    }
}
