//! A schedule at a terminal: what runs and when, its health, its last runs, and only the settings that were chosen.

use belfry_schedule::words;

use super::{Description, HEALTHY, deadline_facts, fact, meaning, owner_facts};
use crate::commands::problems::{self, Problem};
use crate::output::view::{Instant, RunView};
use crate::output::{Cell, Printer, Row as _, Table, Tone, paragraphs};
use crate::times::Clock;
use crate::{names, text};

const FIRES_SHOWN: usize = 3;
const RUNS_SHOWN: usize = 5;

pub(super) fn screen(printer: &Printer, description: &Description, clock: &Clock) -> String {
    let concerns = description.concerns.iter().map(|it| (**it).clone()).collect();
    let problems = Problem::all(&belfry_sdk::pb::Attention { concerns, ..Default::default() }, clock);
    // The first lines of the advice are those of the concerns.
    let further = description.advice.iter().skip(description.concerns.len()).filter(|line| *line != HEALTHY);
    let further: String = further.map(|line| text::printable(line) + "\n").collect();
    let runs: Vec<_> =
        description.runs.iter().take(RUNS_SHOWN).map(|run| run.cells(false, clock.now)).collect();
    let facts = [work(description, clock), health(description, &problems, clock)].concat();
    paragraphs([
        printer.lay_out(&mut Table::plain(), &facts),
        printer.steps(&problems::steps(&problems, None, clock)) + &further,
        if runs.is_empty() {
            String::new()
        } else {
            printer.lay_out(&mut RunView::empty_table(false), &runs)
        },
        printer.lay_out(&mut Table::plain(), &settings(description)),
    ])
}

fn work(description: &Description, clock: &Clock) -> Vec<Vec<Cell>> {
    let (schedule, status) = (&description.schedule, description.schedule.status());
    let mut facts = vec![fact("Schedule", names::shown(&schedule.name))];
    facts.extend(
        (!schedule.description.is_empty()).then(|| fact("For", text::shortened(&schedule.description, 200))),
    );
    facts.extend([fact("Runs", description.target()), fact("When", words::when(schedule))]);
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
    if schedule.pause.is_some() || schedule.freeze().is_some() {
        facts.push(vec![Cell::default(), description.state(clock.now)]);
    }
    facts.extend(status.items.as_ref().map(|items| fact("Items", items.summary.as_str())));
    let last = Instant::of(status.last_success_time.as_ref());
    facts.push(fact("Last success", last.map_or_else(|| "never".to_owned(), |at| clock.away(at.0))));
    facts.extend(
        status
            .deadline
            .iter()
            .flat_map(|it| deadline_facts(it, &|at| format!("{} ({})", clock.show(at), clock.away(at)))),
    );
    facts.extend(status.ownership.iter().flat_map(|it| owner_facts(it, clock.now)));
    facts
}

fn settings(description: &Description) -> Vec<Vec<Cell>> {
    let schedule = &description.schedule;
    let labels = (!schedule.labels.is_empty()).then(|| fact("Labels", schedule.labels_in_a_line()));
    let chosen = words::chosen_settings((**schedule).clone());
    chosen.into_iter().map(|(label, text)| fact(label, text)).chain(labels).collect()
}
