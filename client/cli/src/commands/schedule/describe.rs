//! `belfry schedule describe`: one screen for an engineer on call at 3 a.m.

mod screen;

use belfry_sdk::{Client, pb};
use pb::concern::Cause;
use serde::Serialize;

use super::NameArgs;
use super::offline::in_words;
use crate::commands::Context;
use crate::commands::common::pages_of;
use crate::commands::run::Pages;
use crate::exit::Failure;
use crate::names;
use crate::output::view::{ConcernView, Instant, RunView, ScheduleReportView, ScheduleView};
use crate::text;
use crate::times::Clock;

/// Runs in a document and with `-o wide`.
const RUNS_READ: u32 = 8;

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
    if context.printer.is_table() {
        schedule.status.get_or_insert_default().words = words_of(&client, &name).await;
    }
    let words = match belfry_schedule::after::timing_upstream(&schedule) {
        Some(upstream) => vec![format!("It has the instants and windows of {upstream}.")],
        None => schedule.timing.as_ref().map(in_words).unwrap_or_default(),
    };
    let request = pb::ListRunsRequest { parent: name.clone(), ..Default::default() };
    let runs = Pages::new(client.clone(), request, RUNS_READ).next().await?.unwrap_or_default();
    let now = text::now_millis();
    // Show the other facts even if the judgement cannot be read.
    let (concerns, advice) = judgement(&client, &schedule, &runs, now).await.unwrap_or_else(|error| {
        (Vec::new(), vec![format!("The health of the schedule could not be read: {error}")])
    });
    let description = Description { schedule: schedule.into(), runs, advice, concerns, words };
    let name = description.schedule.name.clone();
    let clock = Clock::of_schedule(&description.schedule);
    context.printer.one(&description, &name, |printer| screen::screen(printer, &description, &clock))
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

/// Fetches the concerns of a schedule, and the lines of advice. There is at least one line.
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
    let mut lines: Vec<_> = concerns.iter().map(|concern| advice_on(concern, now)).collect();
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

/// A concern with its age, its schedules and its remedy.
fn advice_on(concern: &ConcernView, now: i64) -> String {
    // These texts name a date, and the age of the warning would read as the age of that date.
    let has_date = matches!(concern.cause(), Cause::CalendarEnding | Cause::TokenExpiring);
    let since = if has_date { None } else { Instant::of(concern.since.as_ref()) };
    let since = since.map(|since| text::relative(since.0, now));
    // The text names one schedule, and not several.
    let is_told = |name: &String| concern.text.starts_with(&format!("{} ", names::with_namespace(name)));
    let names = concern.schedules.iter().filter(|name| !is_told(name));
    let names: Vec<_> = names.map(|name| names::shown(name)).collect();
    let unnamed = concern.schedule_count.saturating_sub(concern.schedules.len() as u64);
    let more = if unnamed > 0 { format!(" and {unnamed} more") } else { String::new() };
    let names = (!names.is_empty()).then(|| format!("{}{more}", names.join(", ")));
    let details: Vec<_> = since.into_iter().chain(names).collect();
    let details = if details.is_empty() { String::new() } else { format!(" ({})", details.join(": ")) };
    format!("{}{details}. {}", concern.text, concern.remedy)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::samples;
    use crate::output::examples::{check_screen, clock};
    use crate::output::{Format, Printer};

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
            advice: vec![advice_on(&concern, clock().now)],
            concerns: vec![concern],
        };
        check_screen("describe", |printer| screen::screen(printer, &description, &clock()));
    }

    #[test]
    fn the_end_of_a_calendar_is_shown_without_the_age_of_its_warning() {
        let concern = ConcernView::from(pb::Concern {
            cause: Cause::CalendarEnding.into(),
            text: "It ends on 1970-01-30".into(),
            remedy: "Add days".into(),
            since: Some(text::timestamp(0)),
            ..Default::default()
        });
        assert_eq!(advice_on(&concern, 60_000), "It ends on 1970-01-30. Add days");
    }

    #[test]
    fn the_advice_on_a_cause_has_its_age_its_schedules_and_its_remedy() {
        let pool = ConcernView::from(pb::Concern {
            text: "7 schedules wait for an executor".into(),
            remedy: "Start one".into(),
            since: Some(text::timestamp(0)),
            schedule_count: 7,
            schedules: ["a", "b"].map(|name| format!("namespaces/ops/schedules/{name}")).into(),
            ..Default::default()
        });
        let expected = "7 schedules wait for an executor (23m ago: ops/a, ops/b and 5 more). Start one";
        assert_eq!(advice_on(&pool, 23 * 60_000), expected);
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
        let screen = screen::screen(
            &Printer::new(Format::Wide, true),
            &description,
            &Clock { now: 1_795_399_140_000, ..clock() },
        );
        for part in [
            "PAUSED by anna: disk is full",
            "When             0 3 * * *\nMeans            At 03:00 every day in Europe/Berlin time.\n",
            "shell backup",
            "pool default, priority 5 (default)",
            "one run at a time, the newest instant waits (default)",
            "Next if resumed  in 60s: 03:00 CET",
            "backup/2026-11-22T02:00:00Z  SKIPPED",
            "\n\nlook\n",
        ] {
            assert!(screen.contains(part), "{part:?} in\n{screen}");
        }
    }
}
