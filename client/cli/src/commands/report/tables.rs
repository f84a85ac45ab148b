//! The tables that `--by` and `-o wide` add to the report.

use belfry_diagnosis::words::discrepancy;
use belfry_sdk::pb;

use super::{Grouping, Report, ReportArgs, Sum};
use crate::output::view::{DiscrepancyView, Instant, OutcomesView, ScheduleReportView};
use crate::output::{Cell, Printer, Table, Tone};
use crate::text;
use crate::times::Clock;

/// The table of counts: a row for each schedule, or for each group of them. It is empty without rows.
pub(super) fn counts(printer: &Printer, report: &Report, args: &ReportArgs) -> String {
    let mut headers = match args.by {
        Grouping::Schedule => vec!["SCHEDULE"],
        Grouping::Namespace => vec!["NAMESPACE", "SCHEDULES"],
        Grouping::Label(_) => vec!["LABEL", "SCHEDULES"],
    };
    headers.extend(["EXPECTED", "SUCCEEDED", "MERGED", "SKIPPED", "OPEN", "BAD", "LATE", "BY"]);
    let rows: Vec<_> = if args.by == Grouping::Schedule {
        let of_schedule = |one: &ScheduleReportView| {
            let mut sum = Sum::default();
            sum.add(one);
            row(vec![one.shown().into()], &sum)
        };
        report.schedules.iter().map(of_schedule).collect()
    } else {
        let groups =
            report.groups.iter().filter(|(_, sum)| !args.only_discrepancies || sum.discrepancies > 0);
        groups.map(|(group, sum)| row(vec![group.into(), sum.schedules.to_string().into()], sum)).collect()
    };
    if rows.is_empty() {
        return String::new();
    }
    let mut table = Table::new(headers).with_optional(&["BY", "LATE", "MERGED", "SKIPPED"]);
    let mut text = printer.lay_out(&mut table, &rows);
    if report.schedules.iter().any(has_uncounted_run) {
        text.push_str("These counts leave out triggers, repeats and backfills.\n");
    }
    text
}

/// Appends the counts to the first cells of a row.
fn row(mut cells: Vec<Cell>, sum: &Sum) -> Vec<Cell> {
    let OutcomesView { succeeded, merged, skipped, open, bad } = sum.outcomes;
    let tone = if bad > 0 { Tone::Bad } else { Tone::Plain };
    let late_max = if sum.late > 0 { text::rough(sum.lateness_max_ms) } else { "-".to_owned() };
    cells.extend([sum.expected, succeeded, merged, skipped, open].map(|count| count.to_string().into()));
    cells.extend([Cell::new(bad.to_string(), tone), sum.late.to_string().into(), late_max.into()]);
    cells
}

/// Reports whether a run has not succeeded although the counts show no bad instant.
fn has_uncounted_run(report: &ScheduleReportView) -> bool {
    let has_failed = |one: &DiscrepancyView| one.kind() == pb::discrepancy::Kind::NotSucceeded;
    report.outcomes.bad == 0 && report.discrepancies.iter().any(has_failed)
}

/// The table of discrepancies: a row for each kind that a schedule has. It is empty without rows.
pub(super) fn discrepancies(printer: &Printer, report: &Report, clock: &Clock) -> String {
    let rows: Vec<_> = report.schedules.iter().flat_map(|one| findings(one, clock)).collect();
    if rows.is_empty() {
        return String::new();
    }
    printer.lay_out(&mut Table::new(vec!["NOT CLEAN", "COUNT", "WHAT", "NEWEST", "WHY"]), &rows)
}

/// The kinds of discrepancies of a schedule, each with its count and its newest instant.
fn ways(report: &ScheduleReportView) -> Vec<(usize, &DiscrepancyView)> {
    let way = |one: &DiscrepancyView| (one.kind, one.state, one.reason);
    let mut ways: Vec<(usize, &DiscrepancyView)> = Vec::new();
    for discrepancy in &report.discrepancies {
        match ways.iter_mut().find(|(_, first)| way(first) == way(discrepancy)) {
            Some((count, _)) => *count += 1,
            None => ways.push((1, discrepancy)),
        }
    }
    ways
}

fn findings(report: &ScheduleReportView, clock: &Clock) -> Vec<Vec<Cell>> {
    let mut name = report.shown();
    let mut rows: Vec<Vec<Cell>> = Vec::new();
    for (count, newest) in ways(report) {
        let time = Instant::of(newest.nominal_time.as_ref());
        rows.push(vec![
            std::mem::take(&mut name).into(),
            count.to_string().into(),
            Cell::new(discrepancy::what(newest), Tone::Bad),
            time.map_or_else(|| "-".to_owned(), |at| clock.show(at.0)).into(),
            text::shortened(&discrepancy::why(newest), 200).into(),
        ]);
    }
    let unlisted = report.discrepancy_count.saturating_sub(report.discrepancies.len() as u64);
    if unlisted > 0 {
        let what = if rows.is_empty() { "not in the ledger any more" } else { "older ones" };
        rows.push(vec![name.into(), unlisted.to_string().into(), what.into(), "".into(), "".into()]);
    }
    rows
}
