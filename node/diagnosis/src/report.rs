//! The sums and the verdict of a whole report.
//!
//! - CLEAN-1: a report is clean only if it has no discrepancy, nothing urgent needs attention, no release is refused, no calendar is
//!   ending, every name matches something, and the node could judge that.

use belfry_proto::v1 as pb;
use pb::concern::Cause;
use pb::report_runs_response::Verdict;
use pb::schedule_report::StateCount;

use crate::now::PARTIAL;
use crate::range::LISTED_MAX;

/// Judges a report (CLEAN-1). A range of the past has no `attention`.
pub fn verdict(has_discrepancy: bool, attention: Option<&pb::Attention>) -> Verdict {
    let needs_person = attention.is_some_and(|it| {
        it.concerns.iter().any(|concern| !concern.can_wait || spoils_runs(concern.cause()))
    });
    // `PARTIAL` does not count, because the report itself has read the schedules that the concerns left out.
    let is_incomplete = attention.is_some_and(|it| it.unjudged.iter().any(|why| why != PARTIAL));
    if has_discrepancy || needs_person {
        Verdict::NotClean
    } else if is_incomplete {
        Verdict::Incomplete
    } else {
        Verdict::Clean
    }
}

/// Reports whether a cause makes runs go wrong, although it need not wake anybody.
pub(crate) fn spoils_runs(cause: Cause) -> bool {
    matches!(cause, Cause::SetNotInForce | Cause::CalendarEnding | Cause::NoMatch)
}

/// The request for the current concerns that goes with a report. `None` if the range of the report has an end.
pub fn question_about_now(report: &pb::ReportRunsRequest) -> Option<pb::GetAttentionRequest> {
    report.to_time.is_none().then(|| pb::GetAttentionRequest {
        // `GetAttention` names a whole namespace without the wildcard.
        parent: report.parent.trim_end_matches("/schedules/-").to_owned(),
        selector: report.selector.clone(),
    })
}

/// Adds the report of an item, or of further rows, to that of a schedule.
pub fn add(sum: &mut pb::ScheduleReport, more: pb::ScheduleReport) {
    sum.lateness_max =
        sum.lateness_max.into_iter().chain(more.lateness_max).max_by_key(|it| (it.seconds, it.nanos));
    add_counts(&mut sum.states, &more.states);
    add_counts(&mut sum.beside, &more.beside);
    sum.expected_count += more.expected_count;
    sum.missing_count += more.missing_count;
    sum.late_count += more.late_count;
    sum.missed_deadline_count += more.missed_deadline_count;
    let lateness = sum.deadline_lateness_max.into_iter().chain(more.deadline_lateness_max);
    sum.deadline_lateness_max = lateness.max_by_key(|it| (it.seconds, it.nanos));
    sum.open_count += more.open_count;
    sum.discrepancy_count += more.discrepancy_count;
    if let Some(more) = more.outcomes {
        let sum = sum.outcomes.get_or_insert_default();
        sum.succeeded += more.succeeded;
        sum.merged += more.merged;
        sum.skipped += more.skipped;
        sum.open += more.open;
        sum.bad += more.bad;
    }
    sum.discrepancies.extend(more.discrepancies);
    sum.discrepancies.truncate(LISTED_MAX);
}

fn add_counts(counts: &mut Vec<StateCount>, more: &[StateCount]) {
    for one in more {
        match counts.iter_mut().find(|own| own.state == one.state) {
            Some(own) => own.count += one.count,
            None => counts.push(*one),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clean_1_a_refused_release_and_an_ending_calendar_are_not_clean() {
        for (cause, expected) in [
            (Cause::SetNotInForce, Verdict::NotClean),
            (Cause::CalendarEnding, Verdict::NotClean),
            (Cause::LongPause, Verdict::Clean),
        ] {
            let concerns = vec![pb::Concern { cause: cause.into(), can_wait: true, ..Default::default() }];
            assert_eq!(verdict(false, Some(&pb::Attention { concerns, ..Default::default() })), expected);
        }
    }
}
