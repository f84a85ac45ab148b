//! `belfry why`: shows the node's explanation of a run, or of a missing one.

mod screen;

use std::collections::BTreeMap;

use belfry_sdk::pb;
use clap::Args;
use pb::fact::{Kind, Wait};
use pb::run::State;
use pb::run_explanation::Finding;
use serde::Serialize;

use super::run::subject;
use super::{Context, converse};
use crate::exit::Failure;
use crate::names;
use crate::output::view::{ConcernView, Instant, PeriodView, RunView, StepView, enum_name};
use crate::text;
use crate::times::Clock;

#[derive(Debug, Args)]
pub(crate) struct WhyArgs {
    /// SCHEDULE[@ITEM] for its newest run, SCHEDULE@TIME, or SCHEDULE/RUN. TIME is in the zone of the schedule: `yesterday`,
    /// `03:00`, `2026-11-23T03:00`.
    #[arg(value_name = "SCHEDULE@TIME|RUN")]
    subject: String,
}

/// The whole explanation, as a document.
#[derive(Debug, Serialize)]
struct Explanation {
    finding: String,
    schedule: String,
    time_zone: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<Instant>,
    #[serde(skip_serializing_if = "Option::is_none")]
    run: Option<RunView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stands_for: Option<RunView>,
    facts: Vec<Fact>,
    #[serde(skip_serializing_if = "String::is_empty")]
    trace_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    previous_time: Option<Instant>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_time: Option<Instant>,
    advice: Vec<String>,
    headline: String,
    concerns: Vec<ConcernView>,
    steps: Vec<StepView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    period: Option<PeriodView>,
}

#[derive(Debug, Serialize)]
struct Fact {
    kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<Instant>,
    #[serde(skip_serializing_if = "String::is_empty")]
    run: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    actor: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    executor: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    executor_name: String,
    #[serde(skip_serializing_if = "is_zero")]
    fencing_token: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    attempt: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    duration: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    exit_code: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    wait: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pool: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    handler: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    executor_labels: BTreeMap<String, String>,
    sentence: String,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

pub(crate) fn run(context: &Context, args: &WhyArgs) -> Result<(), Failure> {
    converse(async {
        let client = context.client()?;
        let question = subject::question(context, &client, &args.subject).await?;
        let mut answer = client.explain_run(question.request).await?;
        let printer = &context.printer;
        if printer.is_table() {
            // An explanation has no output, and the error is in there.
            if let Some(run) =
                answer.stands_for.as_mut().or(answer.run.as_mut()).filter(|run| run.state() == State::Failed)
            {
                let whole = client.get_run(pb::GetRunRequest { name: run.name.clone() }).await;
                run.output_tail = whole.unwrap_or_default().output_tail;
            }
            let clock = Clock::of(&answer.time_zone).unwrap_or_else(|_| Clock::utc());
            return printer.text(&printer.fitted(&screen::screen(printer, &answer, &clock)));
        }
        let explanation = Explanation::of(answer);
        let name = explanation.run.as_ref().map_or(&explanation.schedule, |run| &run.name).clone();
        printer.one(&explanation, &name, |_| String::new())
    })
}

impl Explanation {
    fn of(answer: pb::RunExplanation) -> Self {
        let instant = |time: &Option<prost_types::Timestamp>| Instant::of(time.as_ref());
        let mut advice: Vec<_> = answer.steps.iter().map(names::step).collect();
        if advice.is_empty() {
            advice.push("nothing".to_owned());
        }
        Self {
            finding: enum_name(answer.finding, Finding::as_str_name),
            time: instant(&answer.time),
            previous_time: instant(&answer.previous_time),
            next_time: instant(&answer.next_time),
            run: answer.run.map(RunView::from),
            stands_for: answer.stands_for.map(RunView::from),
            facts: answer.facts.into_iter().map(Fact::of).collect(),
            schedule: answer.schedule,
            trace_id: answer.trace_id,
            time_zone: answer.time_zone,
            advice,
            headline: answer.headline,
            period: answer.period.map(PeriodView::from),
            concerns: answer.concerns.into_iter().map(ConcernView::from).collect(),
            steps: answer.steps.into_iter().map(StepView::from).collect(),
        }
    }
}

impl Fact {
    fn of(fact: pb::Fact) -> Self {
        Self {
            kind: enum_name(fact.kind, Kind::as_str_name),
            time: Instant::of(fact.time.as_ref()),
            state: (fact.state != 0).then(|| enum_name(fact.state, pb::run::State::as_str_name)),
            reason: (fact.reason != 0).then(|| enum_name(fact.reason, pb::run::Reason::as_str_name)),
            attempt: (fact.attempt > 0).then_some(fact.attempt),
            duration: fact.duration.as_ref().map(text::duration),
            exit_code: fact.exit_code,
            count: (fact.count > 0).then_some(fact.count),
            wait: (fact.wait != 0).then(|| enum_name(fact.wait, Wait::as_str_name)),
            pool: fact.pool,
            handler: fact.handler,
            executor_labels: fact.executor_labels,
            run: fact.run,
            actor: fact.actor,
            text: fact.text,
            executor: fact.executor,
            executor_name: fact.executor_name,
            fencing_token: fact.fencing_token,
            sentence: fact.sentence,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::samples;
    use crate::output::examples::{ago, check_screen, clock};
    use crate::output::{Format, Printer};

    fn fact(kind: Kind) -> pb::Fact {
        pb::Fact { kind: kind.into(), ..Default::default() }
    }

    fn wide(mut answer: pb::RunExplanation) -> String {
        belfry_diagnosis::run::complete(&mut answer);
        screen::screen(&Printer::new(Format::Wide, true), &answer, &clock())
    }

    #[test]
    fn the_explanation_stays_as_it_is() {
        let at = |kind, seconds| pb::Fact { time: ago(seconds), ..fact(kind) };
        let begun = |attempt| pb::Fact { attempt, executor_name: "web-1".into(), ..at(Kind::Begun, 10) };
        let ended = pb::Fact { state: State::Failed.into(), exit_code: Some(1), ..at(Kind::Ended, 8) };
        let retried = pb::Fact { attempt: 1, exit_code: Some(75), ..at(Kind::AttemptEnded, 10) };
        for (name, story) in [("why", vec![begun(1)]), ("why-retried", vec![begun(1), retried, begun(2)])] {
            let mut answer = pb::RunExplanation {
                finding: Finding::Row.into(),
                schedule: samples::MAIL.into(),
                time_zone: "Europe/Berlin".into(),
                time: ago(10),
                run: Some(samples::failed_run()),
                concerns: vec![samples::failing()],
                facts: [
                    vec![at(Kind::Nominal, 10), at(Kind::Recorded, 10)],
                    story,
                    vec![ended.clone(), at(Kind::NextInstant, -20)],
                ]
                .concat(),
                ..Default::default()
            };
            belfry_diagnosis::run::complete(&mut answer);
            answer.steps.truncate(2);
            check_screen(name, |printer| screen::screen(printer, &answer, &clock()));
        }
    }

    #[test]
    fn a_failure_hides_no_earlier_run_that_is_unknown() {
        let text = "the run of 04:00 may have done its work";
        let unknown = pb::Concern {
            cause: pb::concern::Cause::UnknownOutcome.into(),
            text: text.into(),
            ..Default::default()
        };
        let answer = pb::RunExplanation {
            run: Some(samples::failed_run()),
            concerns: vec![samples::failing(), unknown],
            ..Default::default()
        };
        let screen = screen::screen(&Printer::new(Format::Table, true), &answer, &clock());
        assert!(screen.contains(text) && !screen.contains("FAILED"), "{screen}");
    }

    #[test]
    fn a_first_attempt_has_a_line_only_if_its_run_has_waited() {
        let late = Some(prost_types::Duration { seconds: 3000, nanos: 0 });
        for (waited, has_line) in [(1, false), (600, true)] {
            let facts = vec![
                pb::Fact { time: ago(10 + waited), ..fact(Kind::Backfilled) },
                pb::Fact { time: ago(10), attempt: 1, duration: late, ..fact(Kind::Begun) },
            ];
            let answer = pb::RunExplanation { run: Some(samples::failed_run()), facts, ..Default::default() };
            let screen = screen::screen(&Printer::new(Format::Table, true), &answer, &clock());
            assert_eq!(screen.contains("Attempt 1 began"), has_line, "{screen}");
        }
    }

    #[test]
    fn the_progress_of_a_running_run_is_shown() {
        let run = pb::Run { progress: "ContainerCreating".into(), ..Default::default() };
        let text = wide(pb::RunExplanation { run: Some(run), ..Default::default() });
        assert!(text.contains("\n  ContainerCreating\n"), "{text}");
    }

    #[test]
    fn wide_adds_every_fact_and_the_trace() {
        let at = |millis| Some(text::timestamp(millis));
        let run = pb::Run {
            name: "namespaces/ops/schedules/backup/runs/20261123T020000Z".into(),
            nominal_time: at(1_795_399_200_000),
            window_start_time: at(1_795_392_000_000),
            merged_count: 1,
            state: pb::run::State::Failed.into(),
            ..Default::default()
        };
        let text = wide(pb::RunExplanation {
            finding: Finding::Row.into(),
            schedule: "namespaces/ops/schedules/backup".into(),
            time_zone: "Europe/Berlin".into(),
            time: at(1_795_399_200_000),
            run: Some(run),
            facts: vec![
                pb::Fact { time: at(1_795_399_200_000), ..fact(Kind::Nominal) },
                pb::Fact { reason: pb::run::Reason::Overlap.into(), ..fact(Kind::Held) },
                pb::Fact {
                    time: at(1_795_399_260_000),
                    executor: "host-1".into(),
                    attempt: 1,
                    fencing_token: 7,
                    duration: Some(prost_types::Duration { seconds: 60, nanos: 0 }),
                    ..fact(Kind::Begun)
                },
                pb::Fact {
                    time: at(1_795_399_290_000),
                    state: pb::run::State::Failed.into(),
                    exit_code: Some(3),
                    text: "no space left".into(),
                    duration: Some(prost_types::Duration { seconds: 30, nanos: 0 }),
                    ..fact(Kind::Ended)
                },
            ],
            trace_id: "4bf92f3577b34da6a3ce929d0e0e4736".into(),
            ..Default::default()
        });
        let expected = "\
The run of 2026-11-23 03:00 CET failed.

2026-11-23 03:00 CET     Its timing includes this instant.
                         It could not begin at once: the previous run was still running.
2026-11-23 03:01 CET     host-1 began attempt 1, 1m after its scheduled time (fencing token 7).
2026-11-23 03:01:30 CET  It ended FAILED with exit code 3 after 30s: no space left.

Look at its output:
  belfry run get ops/backup/20261123T020000Z
Fix the cause, then run it again:
  belfry run repeat ops/backup/20261123T020000Z --unless-served --reason …

Run    ops/backup/20261123T020000Z
Time   2026-11-23T02:00:00Z
Trace  4bf92f3577b34da6a3ce929d0e0e4736
";
        assert_eq!(text, expected);
    }
}
