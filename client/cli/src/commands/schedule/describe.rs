//! `belfry schedule describe`: one screen for an engineer on call at 3 a.m.

mod brief;

use belfry_schedule::words;
use belfry_sdk::{Client, pb};
use serde::Serialize;

use super::NameArgs;
use super::explain::meaning;
use super::offline::in_words;
use crate::commands::common::pages_of;
use crate::commands::run::Pages;
use crate::commands::{Context, attention};
use crate::exit::Failure;
use crate::names;
use crate::output::view::{ConcernView, Instant, RunView, ScheduleReportView, ScheduleView, target};
use crate::output::{Cell, Printer, Row as _, Table, Tone};
use crate::text;
use crate::times::Clock;

/// Fires and runs shown: together they fit on a screen.
const FIRES_SHOWN: usize = 4;
const RUNS_SHOWN: u32 = 8;

/// The advice if there is no other.
const HEALTHY: &str = "nothing: the schedule is healthy";

/// Everything known about a schedule.
#[derive(Debug, Serialize)]
struct Description {
    schedule: ScheduleView,
    runs: Vec<RunView>,
    advice: Vec<String>,
    concerns: Vec<ConcernView>,
    /// The timing in words, one sentence each.
    #[serde(skip)]
    words: Vec<String>,
}

pub(crate) async fn run(context: &Context, args: &NameArgs) -> Result<(), Failure> {
    let name = context.schedule(&args.name)?;
    let client = context.client()?;
    let mut schedule = client.get_schedule(pb::GetScheduleRequest { name: name.clone() }).await?;
    let is_brief = context.printer.is_for_glance();
    if is_brief {
        schedule.status.get_or_insert_default().words = words_of(&client, &name).await;
    }
    let words = match belfry_schedule::after::timing_upstream(&schedule) {
        Some(upstream) => vec![format!("It has the instants and windows of {upstream}.")],
        None => schedule.timing.as_ref().map(in_words).unwrap_or_default(),
    };
    let request = pb::ListRunsRequest { parent: name.clone(), ..Default::default() };
    let runs = Pages::new(client.clone(), request, RUNS_SHOWN).next().await?.unwrap_or_default();
    let now = text::now_millis();
    // Show the other facts even if the judgement cannot be read.
    let (concerns, advice) = judgement(&client, &schedule, &runs, now).await.unwrap_or_else(|error| {
        (Vec::new(), vec![format!("The health of the schedule could not be read: {error}")])
    });
    let description = Description { schedule: schedule.into(), runs, advice, concerns, words };
    let name = description.schedule.name.clone();
    let clock =
        Clock::of(belfry_schedule::after::zone(&description.schedule)).unwrap_or_else(|_| Clock::utc());
    context.printer.one(&description, &name, |printer| match is_brief {
        true => brief::screen(printer, &description, &clock),
        false => description.screen(printer, now),
    })
}

/// The words of a schedule with its health, which only a list has.
async fn words_of(client: &Client, name: &str) -> Option<Box<pb::ScheduleWords>> {
    let (parent, filter) =
        (format!("namespaces/{}", text::namespace_of(name)), text::short_name(name).to_owned());
    let mut pages =
        pages_of(client, pb::ListSchedulesRequest { parent, filter, with_words: true, ..Default::default() });
    loop {
        if let Some(own) = pages.next().await.ok()??.into_iter().find(|it| it.name == name) {
            return own.status?.words;
        }
    }
}

/// Fetches the concerns of a schedule, and the lines for "What to do". There is at least one line.
async fn judgement(
    client: &Client,
    schedule: &pb::Schedule,
    runs: &[RunView],
    now: i64,
) -> Result<(Vec<ConcernView>, Vec<String>), Failure> {
    let parent = schedule.name.clone();
    let request = pb::GetAttentionRequest { parent: parent.clone(), ..Default::default() };
    let pb::Attention { concerns, unjudged, .. } = client.get_attention(request).await?;
    let concerns: Vec<_> = concerns.into_iter().map(ConcernView::from).collect();
    let mut lines: Vec<_> = concerns.iter().map(|concern| attention::item(concern, now)).collect();
    // The advice for a completed schedule is to delete it, which would dismiss its owed periods.
    let is_left_out = schedule.state() == pb::schedule::State::Completed && !lines.is_empty();
    let mut steps = if is_left_out { Vec::new() } else { belfry_diagnosis::schedule::steps(schedule) };
    if let Some(run) = runs.iter().find(|run| run.is_due()) {
        let request = pb::ExplainRunRequest { name: run.name.clone(), at: String::new() };
        let story = client.explain_run(request).await?;
        let waits = belfry_diagnosis::run::wait(&story.facts);
        lines.extend(waits.map(|waits| format!("{} {}", run.short_name(), waits.text)));
        steps.extend(story.steps);
    }
    for step in &steps {
        let (whole, line) = (belfry_diagnosis::words::step(step), names::step(step));
        if !lines.iter().any(|known| known.contains(&whole) || *known == line) {
            lines.push(line);
        }
    }
    if concerns.is_empty() {
        let page = client
            .report_runs(pb::ReportRunsRequest { parent, summarize: true, ..Default::default() })
            .await?;
        let report = page.schedules.into_iter().next_back().map(ScheduleReportView::from);
        lines.extend(report.iter().filter_map(|report| {
            Some(format!(
                "The last 24h are not clean. {} {}",
                report.most_urgent()?.sentence,
                report.advice()
            ))
        }));
    }
    lines.extend(unjudged);
    if lines.is_empty() {
        lines.push(HEALTHY.to_owned());
    }
    Ok((concerns, lines))
}

impl Description {
    /// The screen for pipes and `-o wide`: state and advice, then recent runs, then all settings.
    fn screen(&self, printer: &Printer, now: i64) -> String {
        let mut screen = printer.lay_out(&mut Table::plain(), &self.standing(now));
        screen.push_str("\nWhat to do\n");
        screen.push_str(&printer.items(&self.advice));
        screen.push('\n');
        if !self.runs.is_empty() {
            let rows: Vec<_> = self.runs.iter().map(|run| run.cells(printer.is_wide(), now)).collect();
            let mut table = RunView::empty_table(printer.is_wide());
            screen.push_str(&printer.lay_out(&mut table, &rows));
            screen.push('\n');
        }
        screen.push_str(&printer.lay_out(&mut Table::plain(), &self.definition(now)));
        screen
    }

    fn standing(&self, now: i64) -> Vec<Vec<Cell>> {
        let schedule = &self.schedule;
        let status = schedule.status();
        let in_a_row = match status.consecutive_failures {
            0 => String::new(),
            count => format!(", the last {count} in a row"),
        };
        let mut facts = vec![
            fact("Schedule", schedule.name.as_str()),
            vec![Cell::new("State", Tone::Faint), self.state(now)],
            fact(
                "Counts",
                format!(
                    "{} succeeded, {} unsuccessful{in_a_row}, {} not started; {} due, {} running now",
                    status.succeeded_count,
                    status.unsuccessful_count,
                    status.not_started_count,
                    status.due_count,
                    status.running_count
                ),
            ),
            fact("Last success", moment(&status.last_success_time, now)),
            fact("Last failure", moment(&status.last_failure_time, now)),
            fact(
                "Ledger",
                match Instant::of(status.ledger_complete_time.as_ref()) {
                    Some(time) => format!("complete up to {time} ({})", text::relative(time.0, now)),
                    None => "empty".to_owned(),
                },
            ),
        ];
        if let Some(deadline) = &status.deadline {
            facts.extend(deadline_facts(deadline, &|at| moment(&Some(text::timestamp(at)), now)));
        }
        facts.splice(2..2, status.items.as_ref().map(|items| fact("Items", items.summary.as_str())));
        if let Some(ownership) = &status.ownership {
            facts.splice(2..2, owner_facts(ownership, now));
        }
        if !schedule.description.is_empty() {
            facts.insert(1, fact("For", text::shortened(&schedule.description, 200)));
        }
        facts
    }

    fn definition(&self, now: i64) -> Vec<Vec<Cell>> {
        let schedule = &self.schedule;
        let mut facts = vec![fact("When", words::when(schedule))];
        let dependents = &schedule.status().dependents;
        facts.extend((!dependents.is_empty()).then(|| fact("Before", dependents.join(", "))));
        facts.extend(meaning(&self.words));
        facts.extend(
            schedule
                .status()
                .warnings
                .iter()
                .map(|warning| vec![Cell::new("Warning", Tone::Faint), Cell::new(warning, Tone::Open)]),
        );
        facts.extend(self.fires(now));
        facts.push(fact("Runs", self.target()));
        facts.extend(words::settings(schedule).into_iter().map(|(label, text)| setting(label, text)));
        if !schedule.labels.is_empty() {
            facts.push(fact("Labels", schedule.labels_in_a_line()));
        }
        facts
    }

    fn state(&self, now: i64) -> Cell {
        if let Some(freeze) = self.schedule.freeze() {
            let until = moment(&freeze.end_time, now);
            return Cell::new(format!("FROZEN until {until} by calendar {}", freeze.calendar), Tone::Open);
        }
        let Some(pause) = &self.schedule.pause else { return self.schedule.state_cell() };
        let since = moment(&pause.pause_time, now);
        let until = match pause.until {
            Some(_) => format!(", until {}", moment(&pause.until, now)),
            None => String::new(),
        };
        let skipped = match pause.skipped_count {
            0 => String::new(),
            1 => " (1 instant skipped so far)".to_owned(),
            count => format!(" ({count} instants skipped so far)"),
        };
        let (actor, reason) = (&pause.actor, &pause.reason);
        Cell::new(format!("PAUSED by {actor} since {since}{until}: {reason}{skipped}"), Tone::Open)
    }

    fn target(&self) -> String {
        let mut parts = vec![text::shortened(&target::short(self.schedule.target.as_ref()), 200)];
        parts.extend(target::circumstances(self.schedule.target.as_ref()));
        parts.join(", ")
    }

    fn fires(&self, now: i64) -> Vec<Vec<Cell>> {
        let zone = belfry_schedule::after::zone(&self.schedule);
        let label = if self.schedule.is_paused() { "Next if resumed" } else { "Next" };
        let fires = self.schedule.next_times().take(FIRES_SHOWN).enumerate();
        let fire = |(index, time): (usize, Instant)| {
            let local = if zone == "UTC" { None } else { text::in_zone(time.0, zone) };
            let local = local.map(|local| format!("   {local}")).unwrap_or_default();
            let label = if index == 0 { label } else { "" };
            fact(label, format!("{time}{local}   {}", text::relative(time.0, now)))
        };
        fires.map(fire).collect()
    }
}

fn owner_facts(ownership: &pb::Ownership, now: i64) -> Vec<Vec<Cell>> {
    let mut facts = vec![fact("Owner", ownership.owner.as_str())];
    if ownership.retire_time.is_some() {
        let since = moment(&ownership.retire_time, now);
        facts.push(fact("Retired", format!("{since}: its owner no longer declares it")));
    }
    if !ownership.former_names.is_empty() {
        facts.push(fact("Formerly", ownership.former_names.join(", ")));
    }
    facts
}

/// A row whose text marks default values.
fn setting(label: &str, text: String) -> Vec<Cell> {
    vec![Cell::new(label, Tone::Faint), Cell::new(text, Tone::Settings)]
}

fn fact(label: &str, text: impl Into<String>) -> Vec<Cell> {
    vec![Cell::new(label, Tone::Faint), text.into().into()]
}

fn moment(time: &Option<prost_types::Timestamp>, now: i64) -> String {
    Instant::of(time.as_ref())
        .map_or("never".to_owned(), |time| format!("{time} ({})", text::relative(time.0, now)))
}

fn deadline_facts(deadline: &pb::DeadlineStatus, show: &dyn Fn(i64) -> String) -> Vec<Vec<Cell>> {
    let shown =
        |time: &Option<_>| Instant::of(time.as_ref()).map_or_else(|| "unknown".to_owned(), |at| show(at.0));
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::samples;
    use crate::output::Format;
    use crate::output::examples::{check_screen, clock};

    fn schedule(state: pb::schedule::State) -> pb::Schedule {
        pb::Schedule {
            name: "namespaces/default/schedules/backup".into(),
            timing: Some(pb::Timing {
                include: vec![pb::Rule {
                    rule: Some(pb::rule::Rule::Cron(pb::Cron {
                        expression: "0 3 * * *".into(),
                        ..Default::default()
                    })),
                }],
                time_zone: "Europe/Berlin".into(),
                ..Default::default()
            }),
            target: Some(pb::Target {
                target: Some(pb::target::Target::Command(pb::CommandTarget {
                    shell: "backup".into(),
                    ..Default::default()
                })),
            }),
            state: state.into(),
            status: Some(pb::ScheduleStatus {
                next_times: vec![text::timestamp(1_795_399_200_000)],
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    fn run_of(state: pb::run::State) -> RunView {
        let name = "namespaces/default/schedules/backup/runs/2026-11-22T02:00:00Z".into();
        RunView::from(pb::Run { name, state: state.into(), ..Default::default() })
    }

    #[test]
    fn the_description_stays_as_it_is() {
        let schedule = samples::schedule(
            samples::MAIL,
            "*/30 * * * * *",
            ("Failed", pb::schedule_words::health::Tone::Bad),
        );
        let concern = ConcernView::from(samples::failing());
        let description = Description {
            words: in_words(schedule.timing.as_ref().unwrap()),
            schedule: schedule.into(),
            runs: vec![samples::failed_run().into()],
            advice: vec![attention::item(&concern, clock().now)],
            concerns: vec![concern],
        };
        check_screen("describe", |printer| match printer.is_for_glance() {
            true => brief::screen(printer, &description, &clock()),
            false => description.screen(printer, clock().now),
        });
    }

    #[test]
    fn the_screen_says_it_in_words() {
        let mut paused = schedule(pb::schedule::State::Paused);
        paused.pause =
            Some(pb::Pause { reason: "disk is full".into(), actor: "anna".into(), ..Default::default() });
        let description = Description {
            words: in_words(paused.timing.as_ref().unwrap()),
            schedule: paused.into(),
            runs: vec![run_of(pb::run::State::Skipped)],
            advice: vec!["look".to_owned()],
            concerns: Vec::new(),
        };
        let screen = description.screen(&Printer::new(Format::Table, true), 1_795_399_140_000);
        for part in [
            "PAUSED by anna since never: disk is full",
            "When             0 3 * * *\nMeans            At 03:00 every day in Europe/Berlin time.\n",
            "shell backup",
            "pool default, priority 5 (default)",
            "one run at a time, the newest instant waits (default)",
            "Next if resumed  2026-11-23T02:00:00Z   Mon 2026-11-23 03:00:00 CET   in 1m",
            "backup/2026-11-22T02:00:00Z  SKIPPED",
            "\nWhat to do\n  - look\n",
        ] {
            assert!(screen.contains(part), "{part:?} in\n{screen}");
        }
    }
}
