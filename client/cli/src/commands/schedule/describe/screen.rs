//! A schedule for people: what runs and when, its health, its last runs, and the settings that were chosen. `-o wide` adds its
//! counts and the default settings.

use belfry_schedule::words;
use belfry_sdk::pb;

use super::{Description, HEALTHY};
use crate::commands::problems::{self, Problem};
use crate::commands::schedule::explain::meaning;
use crate::output::view::{Instant, RunView, ScheduleView, target};
use crate::output::{Cell, Printer, Row as _, Table, Tone, paragraphs};
use crate::times::Clock;
use crate::{names, text};

const FIRES_SHOWN: usize = 3;
const RUNS_SHOWN: usize = 5;

pub(super) fn screen(printer: &Printer, description: &Description, clock: &Clock) -> String {
    let is_wide = printer.is_wide();
    let concerns = description.concerns.iter().map(|it| (**it).clone()).collect();
    let problems = Problem::all(&pb::Attention { concerns, ..Default::default() }, clock, is_wide);
    // The first lines of the advice are those of the concerns.
    let further = description.advice.iter().skip(description.concerns.len()).filter(|line| *line != HEALTHY);
    let further: String = further.map(|line| text::printable(line) + "\n").collect();
    let shown = if is_wide { usize::MAX } else { RUNS_SHOWN };
    let runs: Vec<_> = description.runs.iter().take(shown).map(|run| run.cells(is_wide, clock.now)).collect();
    let mut facts = [work(description, clock), health(description, &problems, clock)].concat();
    if is_wide {
        facts.extend(counts(&description.schedule, clock));
    }
    paragraphs([
        printer.lay_out(&mut Table::plain(), &facts),
        printer.steps(&problems::steps(&problems, None, clock)) + &further,
        if runs.is_empty() {
            String::new()
        } else {
            printer.lay_out(&mut RunView::empty_table(is_wide), &runs)
        },
        printer.lay_out(&mut Table::plain(), &settings(&description.schedule, is_wide)),
    ])
}

fn work(description: &Description, clock: &Clock) -> Vec<Vec<Cell>> {
    let (schedule, status) = (&description.schedule, description.schedule.status());
    let mut facts = vec![fact("Schedule", names::shown(&schedule.name))];
    facts.extend(
        (!schedule.description.is_empty()).then(|| fact("For", text::shortened(&schedule.description, 200))),
    );
    facts.extend([fact("Runs", target_in_words(schedule)), fact("When", words::when(schedule))]);
    facts.extend(meaning(&description.words));
    facts.extend((!status.dependents.is_empty()).then(|| fact("Before", status.dependents.join(", "))));
    let next: Vec<_> = schedule.next_times().take(FIRES_SHOWN).map(|at| clock.show(at.0)).collect();
    if let Some(first) = schedule.next_times().next() {
        let label = if schedule.is_paused() { "Next if resumed" } else { "Next" };
        facts.push(fact(label, format!("{}: {}", clock.away(first.0), next.join(", "))));
    }
    facts.extend(
        status.warnings.iter().map(|it| vec![Cell::new("Warning", Tone::Faint), Cell::new(it, Tone::Open)]),
    );
    facts
}

fn health(description: &Description, problems: &[Problem], clock: &Clock) -> Vec<Vec<Cell>> {
    let (schedule, status) = (&description.schedule, description.schedule.status());
    let mut facts = vec![vec![Cell::new("Health", Tone::Faint), schedule.health_cell()]];
    for problem in problems {
        let is_own = problem.title == names::shown(&schedule.name);
        let title = if is_own { String::new() } else { format!("{}: ", problem.title) };
        facts.push(fact("", text::printable(&(title + &problem.details.join(" — ")))));
    }
    facts.extend(hold(schedule, clock).map(|hold| vec![Cell::default(), Cell::new(hold, Tone::Open)]));
    facts.extend(status.items.as_ref().map(|items| fact("Items", items.summary.as_str())));
    let last = Instant::of(status.last_success_time.as_ref());
    facts.push(fact("Last success", last.map_or_else(|| "never".to_owned(), |at| clock.away(at.0))));
    facts.extend(status.deadline.iter().flat_map(|it| deadline_facts(it, clock)));
    facts.extend(status.ownership.iter().flat_map(|it| owner_facts(it, clock)));
    facts
}

fn counts(schedule: &ScheduleView, clock: &Clock) -> Vec<Vec<Cell>> {
    let status = schedule.status();
    let in_a_row = match status.consecutive_failures {
        0 => String::new(),
        count => format!(", the last {count} in a row"),
    };
    let counts = format!(
        "{} succeeded, {} unsuccessful{in_a_row}, {} not started; {} due, {} running now",
        status.succeeded_count,
        status.unsuccessful_count,
        status.not_started_count,
        status.due_count,
        status.running_count
    );
    let ledger = moment(&status.ledger_complete_time, clock).map(|time| format!("complete up to {time}"));
    vec![
        fact("Last failure", moment(&status.last_failure_time, clock).unwrap_or_else(|| "never".to_owned())),
        vec![Cell::new("State", Tone::Faint), schedule.state_cell()],
        fact("Counts", counts),
        fact("Ledger", ledger.unwrap_or_else(|| "empty".to_owned())),
    ]
}

fn settings(schedule: &ScheduleView, is_wide: bool) -> Vec<Vec<Cell>> {
    let labels = (!schedule.labels.is_empty()).then(|| fact("Labels", schedule.labels_in_a_line()));
    let shown =
        if is_wide { words::settings(schedule) } else { words::chosen_settings((**schedule).clone()) };
    let row = |(label, text)| vec![Cell::new(label, Tone::Faint), Cell::new(text, Tone::Settings)];
    shown.into_iter().map(row).chain(labels).collect()
}

/// The sentence about the freeze or the pause of a schedule.
fn hold(schedule: &ScheduleView, clock: &Clock) -> Option<String> {
    let after =
        |word: &str, time| moment(time, clock).map(|time| format!("{word} {time}")).unwrap_or_default();
    if let Some(freeze) = schedule.freeze() {
        return Some(format!("FROZEN{} by calendar {}", after(" until", &freeze.end_time), freeze.calendar));
    }
    let pause = schedule.pause.as_ref()?;
    let (since, until) = (after(" since", &pause.pause_time), after(", until", &pause.until));
    let skipped = match pause.skipped_count {
        0 => String::new(),
        1 => " (1 instant skipped so far)".to_owned(),
        count => format!(" ({count} instants skipped so far)"),
    };
    Some(format!("PAUSED by {}{since}{until}: {}{skipped}", pause.actor, pause.reason))
}

fn target_in_words(schedule: &ScheduleView) -> String {
    let mut parts = vec![text::shortened(&target::short(schedule.target.as_ref()), 200)];
    parts.extend(target::circumstances(schedule.target.as_ref()));
    parts.join(", ")
}

fn owner_facts(ownership: &pb::Ownership, clock: &Clock) -> Vec<Vec<Cell>> {
    let mut facts = vec![fact("Owner", ownership.owner.as_str())];
    if let Some(since) = moment(&ownership.retire_time, clock) {
        facts.push(fact("Retired", format!("{since}: its owner no longer declares it")));
    }
    if !ownership.former_names.is_empty() {
        facts.push(fact("Formerly", ownership.former_names.join(", ")));
    }
    facts
}

fn deadline_facts(deadline: &pb::DeadlineStatus, clock: &Clock) -> Vec<Vec<Cell>> {
    let shown = |time| moment(time, clock).unwrap_or_else(|| "unknown".to_owned());
    let mut facts = Vec::new();
    if deadline.due_time.is_some() {
        facts.push(fact("Deadline", shown(&deadline.due_time)));
        facts.push(fact("Expected end", shown(&deadline.expected_end_time)));
    }
    if let Some(last) = &deadline.last_missed {
        let runs = belfry_diagnosis::words::counted(deadline.missed_count, "run", "runs");
        let lateness = belfry_diagnosis::deadline::in_words(last.lateness);
        let due = shown(&last.due_time);
        facts.push(fact("Ended late", format!("{runs}; the last by {lateness}, due at {due}")));
    }
    facts
}

fn fact(label: &str, text: impl Into<String>) -> Vec<Cell> {
    vec![Cell::new(label, Tone::Faint), text.into().into()]
}

fn moment(time: &Option<prost_types::Timestamp>, clock: &Clock) -> Option<String> {
    Instant::of(time.as_ref()).map(|at| format!("{} ({})", clock.show(at.0), clock.away(at.0)))
}
