//! The report at a terminal: the verdict, a row for each problem, and the commands that help.

use belfry_diagnosis::words::{counted, discrepancy};

use super::{ADVISED_MAX, Report, notes, verdict_in_words};
use crate::commands::problems::{self, HEADERS, Problem};
use crate::output::view::{Instant, OutcomesView, ScheduleReportView};
use crate::output::{Printer, Table, paragraphs};
use crate::times::{Clock, coarse};

pub(super) fn screen(printer: &Printer, report: &Report, clock: &Clock) -> String {
    let mut problems = Problem::all(&report.now, clock);
    let past: Vec<_> = unnamed(report).collect();
    // A problem names only its first schedules, so its others cannot be told from these.
    let is_all_named =
        report.now.concerns.iter().all(|it| it.can_wait || it.schedule_count <= it.schedules.len() as u64);
    problems.extend(past.iter().copied().filter(|_| is_all_named).filter_map(of_discrepancies));
    let unclean = counted(past.len() as u64, "more schedule is", "more schedules are");
    problems.sort_by_key(|problem| problem.can_wait);
    let more = problems.len().saturating_sub(ADVISED_MAX) + report.now.further_count as usize;
    problems.truncate(ADVISED_MAX);

    let rows: Vec<_> = problems.iter().flat_map(|problem| problem.rows(clock.now)).collect();
    let mut table = String::new();
    if !rows.is_empty() {
        table = printer.lay_out(&mut Table::new(HEADERS.into()), &rows);
    }
    if more > 0 {
        table += &format!("and {more} more\n");
    }
    if !is_all_named && !past.is_empty() {
        table += &format!("{unclean} not clean: `-o wide` names them\n");
    }
    let headline = match &report.now.headline {
        headline if report.now.urgent_count > 0 && is_all_named && !past.is_empty() => {
            format!("{headline}, and {unclean} not clean.")
        }
        headline if report.now.urgent_count > 0 => format!("{headline}."),
        _other => format!("{}.", verdict_in_words(report)),
    };
    let steps = printer.steps(&problems::steps(&problems, report.repair_step.as_ref(), clock));
    paragraphs([headline, table, steps, notes(report), counts(report, clock, !problems.is_empty())])
}

/// The schedules that are not clean, and that no problem of the present names.
fn unnamed(report: &Report) -> impl Iterator<Item = &ScheduleReportView> {
    let urgent = || report.now.concerns.iter().filter(|it| !it.can_wait);
    let is_named = move |one: &ScheduleReportView| {
        let mut names =
            urgent().flat_map(|it| it.schedules.iter().chain(it.card.iter().flat_map(|card| &card.held_up)));
        names.any(|name| *name == one.schedule || belfry_schedule::each::declared(name) == one.schedule)
    };
    report.schedules.iter().filter(move |one| !one.is_clean() && !is_named(one))
}

fn of_discrepancies(one: &ScheduleReportView) -> Option<Problem> {
    let urgent = one.most_urgent()?;
    let count = if one.discrepancy_count > 1 {
        format!(" ({} in all)", one.discrepancy_count)
    } else {
        String::new()
    };
    Some(Problem {
        title: one.shown(),
        state: discrepancy::what(urgent) + &count,
        can_wait: false,
        since: Instant::of(urgent.nominal_time.as_ref()),
        details: vec![discrepancy::why(urgent)],
        steps: problems::with_repair(urgent.steps.clone(), None),
        is_owed: true,
    })
}

fn counts(report: &Report, clock: &Clock, has_problems: bool) -> String {
    let range = match (report.from_time, report.to_time) {
        (Some(from), Some(to)) if report.now.headline.is_empty() => {
            format!("From {} to {}", clock.show(from.0), clock.show(to.0))
        }
        (Some(from), _) => format!("In the last {}", coarse(clock.now - from.0)),
        (None, _) => "In all".to_owned(),
    };
    let sum = &report.summary;
    let OutcomesView { succeeded, merged, skipped, open, bad: _ } = sum.outcomes;
    let others = [(merged, "merged"), (skipped, "skipped"), (open, "open"), (sum.late, "late")];
    let others: String = others
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, word)| format!(", {count} {word}"))
        .collect();
    let why = if has_problems { "`belfry why NAME` explains a schedule, and " } else { "" };
    format!(
        "{range}: {} of {} due, {succeeded} succeeded{others}.\n{why}`-o wide` has the counts of each.",
        counted(sum.expected, "run", "runs"),
        counted(sum.schedules, "schedule", "schedules"),
    )
}
