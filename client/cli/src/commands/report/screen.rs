//! The report for people: the verdict, a row for each problem, and the commands that help. `-o wide` adds the counts and the
//! discrepancies of each schedule.

use belfry_diagnosis::words::{counted, discrepancy};
use belfry_sdk::pb;

use super::{Grouping, Report, ReportArgs, tables};
use crate::commands::problems::{self, HEADERS, Problem};
use crate::output::view::{Instant, OutcomesView, ScheduleReportView};
use crate::output::{Printer, Table, paragraphs};
use crate::times::{Clock, coarse};
use crate::{names, text};

/// Problems in the table, and names in a note: as many as a person reads.
pub(super) const ROWS_MAX: usize = 12;

pub(super) fn screen(printer: &Printer, report: &Report, args: &ReportArgs, clock: &Clock) -> String {
    let is_wide = printer.is_wide();
    let mut problems = Problem::all(&report.now, clock, is_wide);
    let mut past: Vec<_> = unnamed(report).collect();
    // Show unknown outcomes first, so that the limit does not cut them off.
    past.sort_by_key(|one| one.most_urgent().is_none_or(|urgent| urgent.state() != pb::run::State::Unknown));
    // A problem names only its first schedules, so its others cannot be told from these.
    let is_all_named =
        report.now.concerns.iter().all(|it| it.can_wait || it.schedule_count <= it.schedules.len() as u64);
    problems.extend(past.iter().copied().filter(|_| is_all_named).filter_map(of_discrepancies));
    let unclean = counted(past.len() as u64, "more schedule is", "more schedules are");
    problems.sort_by_key(|problem| problem.can_wait);
    let max = if is_wide { usize::MAX } else { ROWS_MAX };
    let more = problems.len().saturating_sub(max) + report.now.further_count as usize;
    problems.truncate(max);

    let rows: Vec<_> = problems.iter().flat_map(|problem| problem.rows(clock.now)).collect();
    let mut table = String::new();
    if !rows.is_empty() {
        table = printer.lay_out(&mut Table::new(HEADERS.into()), &rows);
    }
    if more > 0 {
        table += &format!("and {more} more\n");
    }
    if !is_all_named && !past.is_empty() && !is_wide {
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
    let mut parts = vec![headline, table, steps, notes(report)];
    if is_wide || args.by != Grouping::Schedule {
        parts.push(tables::counts(printer, report, args));
    }
    if is_wide {
        parts.extend([tables::discrepancies(printer, report, clock), wide_notes(report)]);
    }
    let hint = match (is_wide, problems.is_empty()) {
        (true, true) => "",
        (true, false) => "`belfry why NAME` explains a schedule.",
        (false, true) => "`-o wide` has the counts of each.",
        (false, false) => "`belfry why NAME` explains a schedule, and `-o wide` has the counts of each.",
    };
    parts.push(format!("{}\n{hint}", totals(report, clock)));
    paragraphs(parts)
}

/// The schedules that are not clean, and that no problem of the present names.
fn unnamed(report: &Report) -> impl Iterator<Item = &ScheduleReportView> {
    let urgent = || report.now.concerns.iter().filter(|it| !it.can_wait);
    let is_named = move |one: &ScheduleReportView| {
        let mut names =
            urgent().flat_map(|it| it.schedules.iter().chain(it.card.iter().flat_map(|card| &card.held_up)));
        names.any(|name| *name == one.schedule || belfry_schedule::each::declared(name) == one.schedule)
    };
    // One question stands for the undecided periods of all schedules.
    let asks = report.now.concerns.iter().any(|it| it.cause() == pb::concern::Cause::OwesUnstated);
    let is_asked = move |one: &ScheduleReportView| {
        let undecided = one.discrepancies.iter().filter(|it| it.kind() == pb::discrepancy::Kind::Undecided);
        asks && one.discrepancy_count > 0 && undecided.count() as u64 == one.discrepancy_count
    };
    report.schedules.iter().filter(move |one| !one.is_clean() && !is_named(one) && !is_asked(one))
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

fn verdict_in_words(report: &Report) -> String {
    let sum = &report.summary;
    let unclean = counted(sum.unclean_schedules, "schedule", "schedules");
    match (report.clean, sum.expected) {
        (true, 0) if sum.schedules == 0 => "Nothing to report on".to_owned(),
        (true, 0) => "Clean: no instant was expected".to_owned(),
        (true, _) => "Clean".to_owned(),
        (false, _) if sum.outcomes.bad > 0 && sum.bad_schedules == sum.unclean_schedules => {
            format!("NOT CLEAN: {} in {unclean}", counted(sum.outcomes.bad, "instant", "instants"))
        }
        (false, _) if sum.unclean_schedules > 0 => {
            format!("NOT CLEAN: {unclean}")
        }
        (false, _) if !report.incomplete.is_empty() => {
            format!(
                "NOT CLEAN: the answer is incomplete. {}",
                report.incomplete.join(" ").trim_end_matches('.')
            )
        }
        (false, _) => "NOT CLEAN: something needs attention".to_owned(),
    }
}

/// The things that are worth knowing although they keep no report from being clean.
fn notes(report: &Report) -> String {
    let mut text = named("Deadline missed", &report.ended_late);
    for repair in report.repairs.iter().take(ROWS_MAX) {
        let (name, summary) = (names::shown(&repair.name), text::printable(&repair.summary));
        text.push_str(&format!("Repair {name} is not over: {summary}\n\n"));
    }
    text + &named("Paused", &report.paused)
        + &named("Paused pools", &report.paused_pools)
        + &text::printable(&report.now.unwatched)
}

/// The progress of schedules with items, and the schedules that have missed a success.
fn wide_notes(report: &Report) -> String {
    let with_items = report.schedules.iter().filter(|one| !one.items_summary.is_empty());
    let items: String =
        with_items.map(|one| format!("Items of {}: {}\n", one.shown(), one.items_summary)).collect();
    let missed = report.schedules.iter().filter(|one| one.success_missed_time.is_some());
    items + &named("Success missed", &missed.map(ScheduleReportView::shown).collect::<Vec<_>>())
}

/// A line with the names of schedules, or an empty text if there are none.
fn named(label: &str, names: &[String]) -> String {
    if names.is_empty() {
        return String::new();
    }
    let more = match names.len().saturating_sub(ROWS_MAX) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    format!("{label}: {}{more}\n\n", names[..names.len().min(ROWS_MAX)].join(", "))
}

fn totals(report: &Report, clock: &Clock) -> String {
    let range = match (report.from_time, report.to_time) {
        (Some(from), Some(to)) if report.now.headline.is_empty() => {
            format!("From {} to {}", clock.show(from.0), clock.show(to.0))
        }
        (Some(from), _) => format!("In the last {}", coarse(clock.now - from.0)),
        (None, _) => "In all".to_owned(),
    };
    let sum = &report.summary;
    let OutcomesView { succeeded, merged, skipped, open, bad: _ } = sum.outcomes;
    let others = [
        (merged, "merged"),
        (skipped, "skipped"),
        (open, "open"),
        (sum.late, "late"),
        (
            sum.missed_deadlines,
            if sum.missed_deadlines == 1 { "missed deadline" } else { "missed deadlines" },
        ),
    ];
    let others: String = others
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, word)| format!(", {count} {word}"))
        .collect();
    format!(
        "{range}: {} of {} due, {succeeded} succeeded{others}.",
        counted(sum.expected, "run", "runs"),
        counted(sum.schedules, "schedule", "schedules"),
    )
}
