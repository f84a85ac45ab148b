//! Checks PERIOD-2: no period is lost while the report is clean. The operator of a schedule checks each clean report that has
//! no open run: all time was worked, or a person did not want it. After the faults, the remedies lead to such a report.

use belfry_core::coverage::Window;
use belfry_sdk::pb;

use super::span;
use crate::record::Record;

/// Checks the time that a clean report answers for. `excused` is the time that need not be worked.
pub fn clean(record: &Record, schedule: &str, range: Window, mut excused: Vec<Window>) {
    let mut record = record.lock();
    let attempts = record.witness.pages[schedule].attempts.values();
    excused.extend(attempts.filter(|attempt| attempt.has_worked).map(|attempt| attempt.window));
    if let Some(lost) = first_gap(range, excused) {
        let what = format!("the report of {schedule} is clean, and {} is not worked", span(lost));
        record.violation("PERIOD-2", &what);
    }
}

/// Reports a schedule that the remedies do not make clean.
pub fn never_clean(record: &Record, report: &pb::ScheduleReport, oldest_open: Option<&pb::Run>) {
    let (name, open) = (&report.schedule, report.open_count);
    let first = report.discrepancies.first().map(|one| &one.sentence);
    record.violation(
        "PERIOD-2",
        format!("the remedies do not make {name} clean: {first:?}, {open} open, from {oldest_open:?}"),
    );
}

/// The oldest part of a range that lies in none of the windows.
pub(crate) fn first_gap(range: Window, mut windows: Vec<Window>) -> Option<Window> {
    windows.retain(|window| !window.within(range).is_empty());
    windows.sort_by_key(|window| window.start);
    let mut reached = range.start;
    for window in windows {
        if window.start > reached {
            return Some(Window::new(reached, window.start));
        }
        reached = reached.max(window.end);
    }
    Some(Window::new(reached, range.end)).filter(|rest| !rest.is_empty())
}
