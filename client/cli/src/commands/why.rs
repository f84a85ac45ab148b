//! `belfry why`: explains in sentences what happened to a run, or why there is none, and gives advice.

use std::collections::BTreeMap;

use belfry_sdk::pb;
use clap::Args;
use pb::fact::{Kind, Wait};
use pb::run_explanation::Finding;
use serde::Serialize;

use super::{Context, advice, converse, executor};
use crate::exit::Failure;
use crate::names;
use crate::output::view::{Instant, RunView, enum_name, reason_in_words};
use crate::output::{Cell, Printer, Table, Tone};
use crate::text;

#[derive(Debug, Args)]
pub(crate) struct WhyArgs {
    /// SCHEDULE@TIME, a run as SCHEDULE/RUN or its resource name, or SCHEDULE for its newest run. TIME is
    /// `2026-11-23T02:00:00Z`; or, by the clocks of the schedule's zone, `2026-11-23T03:00`, or `03:00` for
    /// the last one.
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
    #[serde(skip)]
    raw_finding: i32,
    /// See [`completed_after`].
    #[serde(skip)]
    completed_after: Option<u32>,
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
    /// True if the time is that of an event, and the sentence does not name it.
    #[serde(skip)]
    shows_time: bool,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

pub(crate) fn run(context: &Context, args: &WhyArgs) -> Result<(), Failure> {
    converse(async {
        let request = request(context, &args.subject)?;
        let answer = context.client()?.explain_run(request).await?;
        let missing = missing_executor(context, &answer).await;
        let now = text::now_millis();
        let explanation = Explanation::of(answer, missing, now);
        let name = explanation.run.as_ref().map_or(&explanation.schedule, |run| &run.name).clone();
        context.printer.one(&explanation, &name, |printer| explanation.screen(printer, now))
    })
}

/// The executor to start, if a run expired and the next one would expire too. A failed look-up leaves the
/// rest of the answer as it is.
async fn missing_executor(context: &Context, answer: &pb::RunExplanation) -> Option<String> {
    let run = answer.stands_for.as_ref().or(answer.run.as_ref())?;
    if run.state() != pb::run::State::Expired {
        return None;
    }
    let request = pb::GetScheduleRequest { name: answer.schedule.clone() };
    let schedule = context.client().ok()?.get_schedule(request).await.ok()?;
    advice::on_missing_executor(&schedule, &executor::connected(context).await.ok()?)
}

fn request(context: &Context, subject: &str) -> Result<pb::ExplainRunRequest, Failure> {
    if let Some((schedule, at)) = subject.split_once('@') {
        if at.is_empty() {
            return Err(Failure::usage("write a time behind the @, or no @ for the newest run"));
        }
        return Ok(pb::ExplainRunRequest { name: context.schedule(schedule)?, at: at.to_owned() });
    }
    let name = names::schedule_or_run(&context.global.namespace, subject).map_err(Failure::usage)?;
    Ok(pb::ExplainRunRequest { name, at: String::new() })
}

impl Explanation {
    fn of(answer: pb::RunExplanation, missing_executor: Option<String>, now: i64) -> Self {
        let instant = |time: &Option<prost_types::Timestamp>| Instant::of(time.as_ref());
        let advice = advice_on(&answer, missing_executor, now);
        Self {
            finding: enum_name(answer.finding, Finding::as_str_name),
            raw_finding: answer.finding,
            completed_after: completed_after(&answer),
            time: instant(&answer.time),
            previous_time: instant(&answer.previous_time),
            next_time: instant(&answer.next_time),
            run: answer.run.map(RunView::from),
            stands_for: answer.stands_for.map(RunView::from),
            facts: answer.facts.into_iter().map(|fact| Fact::of(fact, now)).collect(),
            schedule: answer.schedule,
            trace_id: answer.trace_id,
            time_zone: answer.time_zone,
            advice,
        }
    }

    fn screen(&self, printer: &Printer, now: i64) -> String {
        let mut screen = format!("{}\n\n", self.headline(now));
        let rows: Vec<Vec<Cell>> = self.facts.iter().map(|fact| fact.cells(&self.time_zone)).collect();
        screen.push_str(&printer.lay_out(&mut Table::plain(), &rows));
        if !self.trace_id.is_empty() {
            screen.push_str(&format!("\nTrace {}\n", self.trace_id));
        }
        screen.push_str("\nWhat to do\n");
        screen.push_str(&printer.items(&self.advice));
        screen
    }

    /// The answer in one sentence.
    fn headline(&self, now: i64) -> String {
        let schedule = text::short_name(&self.schedule);
        let time = self.time.map_or_else(|| "that time".to_owned(), |time| self.both_clocks(time, now));
        let near =
            |label: &str, at: Option<Instant>| at.map(|at| format!("{label} {}", self.both_clocks(at, now)));
        match Finding::try_from(self.raw_finding) {
            Ok(Finding::Row) => match (&self.run, &self.stands_for) {
                (Some(run), Some(into)) => {
                    let (name, state) = (run.short_name(), run.state_name());
                    let (by, by_state) = (into.short_name(), into.state_name());
                    match text::short_name(&into.backfill) {
                        "" => format!("{name} is {state}; {by}, which stands for it, is {by_state}."),
                        backfill => format!(
                            "{name} is {state}; backfill {backfill} makes up for it: {by} is {by_state}."
                        ),
                    }
                }
                (Some(run), None) => {
                    format!("{} is {}. Its time is {time}.", run.short_name(), run.state_name())
                }
                (None, _) => format!("{schedule} has a run at {time}."),
            },
            Ok(Finding::NotAnInstant) if self.completed_after.is_some() => {
                let runs = self.completed_after.unwrap_or_default();
                format!(
                    "{schedule} has no run at {time}: it completed after {runs} runs, as many as --max-runs allows."
                )
            }
            Ok(Finding::NotAnInstant) => {
                let near: Vec<_> =
                    [near("the one before is", self.previous_time), near("the one after is", self.next_time)]
                        .into_iter()
                        .flatten()
                        .collect();
                let near = if near.is_empty() { "it has none near".to_owned() } else { near.join("; ") };
                format!("{time} is no instant of {schedule}: {near}.")
            }
            Ok(Finding::NotYet) => format!("{schedule} is not due yet: {time}."),
            Ok(Finding::NoRow) => format!("{schedule} should have a run at {time} and has none yet."),
            Ok(Finding::BeforeSchedule) => format!("{schedule} did not exist at {time}."),
            Ok(Finding::AfterSchedule) => format!("{schedule} had been deleted by {time}."),
            Ok(Finding::Dropped) => {
                format!("The ledger has dropped what {schedule} did at {time}: nobody can say any more.")
            }
            Ok(Finding::Unspecified) | Err(_) => format!("{schedule} at {time}: {}.", self.finding),
        }
    }

    /// An instant in UTC and in the zone of the schedule.
    fn both_clocks(&self, at: Instant, now: i64) -> String {
        let away = text::relative(at.0, now);
        match text::in_zone(at.0, &self.time_zone).filter(|_| self.time_zone != "UTC") {
            Some(local) => format!("{at} ({local}, {away})"),
            None => format!("{at} ({away})"),
        }
    }
}

/// The number of runs that the schedule began before it completed, if it completed before the time in
/// question.
fn completed_after(answer: &pb::RunExplanation) -> Option<u32> {
    let completed = answer.facts.iter().find(|fact| fact.kind() == Kind::Completed);
    completed.filter(|_| answer.next_time.is_none()).map(|fact| fact.count)
}

impl Fact {
    fn of(fact: pb::Fact, now: i64) -> Self {
        let sentence = sentence(&fact, now);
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
            shows_time: fact.kind() != Kind::StandsFor,
            pool: fact.pool,
            handler: fact.handler,
            executor_labels: fact.executor_labels,
            run: fact.run,
            actor: fact.actor,
            text: fact.text,
            executor: fact.executor,
            executor_name: fact.executor_name,
            fencing_token: fact.fencing_token,
            sentence,
        }
    }

    fn cells(&self, zone: &str) -> Vec<Cell> {
        let time = self.time.filter(|_| self.shows_time).map(|time| {
            let local = text::in_zone(time.0, zone).filter(|_| zone != "UTC");
            local.map_or_else(|| time.to_string(), |local| format!("{time}  {local}"))
        });
        vec![Cell::new(time.unwrap_or_default(), Tone::Faint), self.sentence.as_str().into()]
    }
}

/// A fact as a sentence.
fn sentence(fact: &pb::Fact, now: i64) -> String {
    let duration = fact.duration.as_ref().map(text::duration);
    let late = duration.as_deref().unwrap_or("0s");
    let reason = reason_in_words(fact.reason).unwrap_or("for a reason that was not kept");
    let by = |actor: &str| if actor.is_empty() { "somebody".to_owned() } else { actor.to_owned() };
    let says =
        if fact.text.is_empty() { String::new() } else { format!(": {}", text::shortened(&fact.text, 300)) };
    // Omit the message if it only repeats the exit code, as that of the command handler does.
    let says = if fact.exit_code.is_some_and(|code| fact.text == format!("exit code {code}")) {
        String::new()
    } else {
        says
    };
    let exit = fact.exit_code.map(|code| format!(" with exit code {code}")).unwrap_or_default();
    let away = fact.time.as_ref().map(|time| text::relative(text::millis(time), now)).unwrap_or_default();
    let run = text::short_name(&fact.run);
    let executor = if fact.executor_name.is_empty() { &fact.executor } else { &fact.executor_name };
    let about = match fact.kind() {
        Kind::Offered | Kind::WaitsFor | Kind::Merged | Kind::Holder | Kind::Repeated => String::new(),
        _other if fact.run.is_empty() => String::new(),
        _other => format!("[{run}] "),
    };
    let said = match fact.kind() {
        Kind::Created => "The schedule was created.".to_owned(),
        Kind::Nominal => "Its timing names this instant.".to_owned(),
        Kind::Triggered => format!("{} triggered it by hand.", by(&fact.actor)),
        Kind::Resumed => {
            format!("{} resumed the schedule and wanted one run for the pause.", by(&fact.actor))
        }
        Kind::Repeated => {
            let repeated = if run.is_empty() { "another run" } else { run };
            format!("{} had {repeated} repeated{says}.", by(&fact.actor))
        }
        Kind::Backfilled => format!("Backfill {} made the run.", fact.text),
        Kind::Spread => format!("Spread: it is to begin {late} after its nominal time."),
        Kind::Recorded => match duration {
            Some(late) => format!(
                "Its row was made {late} late: nobody led the cluster, or its leader could not write."
            ),
            None => "Its row was made, on time.".to_owned(),
        },
        Kind::StandsFor => {
            let after = fact.time.as_ref().map(|time| format!(", all after {}", Instant(text::millis(time))));
            format!("It stands for {} older instants too{}.", fact.count, after.unwrap_or_default())
        }
        Kind::Held => format!("It could not begin at once: {reason}."),
        Kind::Paused => format!("{} paused the schedule{says}.", by(&fact.actor)),
        Kind::Offered | Kind::WaitsFor if run.is_empty() => format!("It {}.", fact.text),
        Kind::Offered | Kind::WaitsFor => format!("It {} ({run}).", fact.text),
        Kind::Begun => format!(
            "{executor} began attempt {}, {late} after its scheduled time (fencing token {}).",
            fact.attempt, fact.fencing_token
        ),
        Kind::CancelAsked => format!("{} wanted it to end{says}.", by(&fact.actor)),
        Kind::AttemptEnded => format!("Attempt {} ended{exit}{says}; another one follows.", fact.attempt),
        Kind::Ended => {
            let state = fact.state().as_str_name();
            let why = match reason_in_words(fact.reason) {
                Some(reason) if says.is_empty() => format!(": {reason}"),
                _ => says,
            };
            match duration {
                Some(after) => format!("It ended {state}{exit}, {after} after its begin{why}."),
                None => format!("It ended {state}{why}."),
            }
        }
        Kind::Merged if run.is_empty() => {
            format!("It became part of a run that the ledger has dropped: {reason}.")
        }
        Kind::Merged if fact.count > 1 => {
            format!("It became part of newer ones, and in the end of {run}: {reason}.")
        }
        Kind::Merged => format!("It became part of {run}: {reason}."),
        Kind::Resolved => {
            format!("{} said that it is {}{says}.", by(&fact.actor), fact.state().as_str_name())
        }
        Kind::Deleted => "The schedule was deleted.".to_owned(),
        Kind::Completed => {
            format!("The schedule completed after {} runs: as many as --max-runs allows.", fact.count)
        }
        Kind::LedgerStarts => {
            "The ledger knows every instant from here on; older rows were dropped.".to_owned()
        }
        Kind::MayBegin => format!("It may begin then ({away})."),
        Kind::StartDeadline => format!("Its start deadline ({away}): without a begin it becomes EXPIRED."),
        Kind::AttemptDeadline => format!("Its attempt timeout ({away}): then it is killed."),
        Kind::NextInstant => format!("The schedule's next instant ({away})."),
        Kind::Holder => {
            let on = if executor.is_empty() { String::new() } else { format!(" on {executor}") };
            format!("{} has been running{on} since then ({away}).", names::shown(&fact.run))
        }
        Kind::FreezeEnds => format!("The freeze by calendar {} ends ({away}).", fact.text),
        Kind::OlderDefinition => {
            "The schedule was changed after this run was made: it will run as it was defined before."
                .to_owned()
        }
        Kind::Ahead => format!(
            "Instants up to then have their rows already, because a clock was ahead: nothing starts before ({away})."
        ),
        Kind::NeedsVerdict => {
            "It stays so until its executor comes back, or somebody says what became of it.".to_owned()
        }
        Kind::Unspecified => {
            format!("A fact that this release of belfry does not know (kind {}).", fact.kind)
        }
    };
    about + &said
}

/// Advice on the next steps; never empty.
fn advice_on(answer: &pb::RunExplanation, missing_executor: Option<String>, now: i64) -> Vec<String> {
    let has = |kind: Kind| answer.facts.iter().any(|fact| fact.kind() == kind);
    let mut advice = Vec::new();
    if has(Kind::Ahead) {
        advice.push(advice::on_ahead(&answer.schedule));
    }
    match answer.stands_for.as_ref().or(answer.run.as_ref()) {
        Some(run) if has(Kind::Deleted) => advice.extend(on_run_of_deleted(run)),
        Some(run) => advice.extend(on_run(answer, run, missing_executor)),
        None => advice.extend(on_finding(answer, now)),
    }
    if advice.is_empty() {
        advice.push("nothing".to_owned());
    }
    advice
}

/// Advice on a run of a deleted schedule, which cannot be triggered.
fn on_run_of_deleted(run: &pb::Run) -> Option<String> {
    use pb::run::State;
    match run.state() {
        State::Running => Some(advice::on_running(&run.name)),
        State::Failed | State::TimedOut => {
            Some(format!("`belfry run get {}` shows its output", names::shown(&run.name)))
        }
        State::Unknown => Some(advice::on_unknown(&run.name, &run.executor_name)),
        State::Due
        | State::Succeeded
        | State::Skipped
        | State::Merged
        | State::Expired
        | State::Cancelled
        | State::Unspecified => None,
    }
}

fn on_run(answer: &pb::RunExplanation, run: &pb::Run, missing_executor: Option<String>) -> Vec<String> {
    use pb::run::{Reason, State};
    let schedule = names::shown(&answer.schedule);
    let view = RunView::from(run.clone());
    let again = advice::to_repeat(&run.name);
    let resume = format!("`belfry schedule resume {schedule}`");
    let fact = |kind: Kind| answer.facts.iter().find(|fact| fact.kind() == kind);
    let mut advice = Vec::new();
    let is_over = matches!(
        run.state(),
        State::Failed | State::TimedOut | State::Unknown | State::Expired | State::Cancelled
    );
    match run.state() {
        State::Skipped | State::Cancelled if run.reason() == Reason::Restored => {
            let at = Instant::of(run.nominal_time.as_ref());
            advice.extend(at.map(|at| advice::on_restored(&answer.schedule, (at, at), run.state())));
        }
        State::Skipped if run.reason() == Reason::MaxRuns => {
            advice.push(advice::on_completed(&answer.schedule));
        }
        State::Expired if missing_executor.is_some() => advice.extend(missing_executor),
        State::Failed | State::TimedOut => advice.push(format!(
            "`belfry run get {}` shows its output; mend the cause, and if it cannot wait for the next instant: {again}",
            view.short_name()
        )),
        State::Unknown => {
            let unknown = advice::on_unknown(&run.name, &run.executor_name);
            advice.push(format!("{unknown}; if it is not done: {again}"));
        }
        State::Expired | State::Cancelled => advice.push(format!("if it is still wanted: {again}")),
        State::Skipped => {
            let is_paused = run.reason() == Reason::Paused && fact(Kind::Paused).is_some();
            advice.extend(is_paused.then(|| format!("{resume}, once the reason of the pause is gone")));
            let freeze = fact(Kind::FreezeEnds).filter(|_| run.reason() == Reason::Blackout);
            advice.extend(freeze.map(|freeze| advice::on_freeze(&answer.schedule, &freeze.text)));
            advice.push(format!("if it was wanted all the same: {again}"));
        }
        State::Running => advice.push(advice::on_running(&run.name)),
        State::Due => {
            if fact(Kind::OlderDefinition).is_some() {
                advice.push(advice::on_older_definition(&view, &answer.schedule));
            }
            match fact(Kind::Paused) {
                Some(_) => advice.push(format!("{resume} lets it begin")),
                None => advice.extend(advice::on_waiting(&answer.schedule, &answer.facts)),
            }
        }
        State::Succeeded | State::Merged | State::Unspecified => {}
    }
    if is_over && fact(Kind::Paused).is_some() {
        advice.push(advice::on_paused(&answer.schedule));
    }
    advice
}

/// Advice on an instant without a run.
fn on_finding(answer: &pb::RunExplanation, now: i64) -> Vec<String> {
    let schedule = names::shown(&answer.schedule);
    let has = |kind: Kind| answer.facts.iter().any(|fact| fact.kind() == kind);
    let describe = (!has(Kind::Deleted)).then(|| format!("`belfry schedule describe {schedule}`"));
    let why =
        |time: &prost_types::Timestamp| format!("`belfry why {schedule}@{}`", Instant(text::millis(time)));
    match answer.finding() {
        Finding::NotAnInstant if completed_after(answer).is_some() => {
            vec![advice::on_completed(&answer.schedule)]
        }
        Finding::NotAnInstant => {
            let before =
                answer.previous_time.iter().map(|time| format!("{} explains the one before", why(time)));
            let after = answer.next_time.iter().filter(|time| text::millis(time) <= now);
            let after = after.map(|time| format!("{} explains the one after", why(time)));
            before
                .chain(after)
                .chain(describe.map(|describe| format!("{describe} shows its timing")))
                .collect()
        }
        Finding::NotYet if has(Kind::Paused) => {
            vec![format!("`belfry schedule resume {schedule}`, else it becomes SKIPPED")]
        }
        Finding::NoRow => {
            vec!["`belfry cluster status` shows whether anybody leads and can write".to_owned()]
        }
        Finding::Dropped => describe
            .map(|describe| format!("{describe} shows its last success and its last failure"))
            .into_iter()
            .collect(),
        Finding::AfterSchedule => {
            vec![format!("`belfry run list {schedule}` shows what it did before")]
        }
        Finding::NotYet | Finding::BeforeSchedule | Finding::Row | Finding::Unspecified => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    fn fact(kind: Kind) -> pb::Fact {
        pb::Fact { kind: kind.into(), ..Default::default() }
    }

    fn screen(answer: pb::RunExplanation) -> String {
        Explanation::of(answer, None, 1_795_400_000_000)
            .screen(&Printer::new(Format::Table, true), 1_795_400_000_000)
    }

    #[test]
    fn a_run_is_told_in_order_with_what_to_do() {
        let at = |millis| Some(text::timestamp(millis));
        let run = pb::Run {
            name: "namespaces/ops/schedules/backup/runs/20261123T020000Z".into(),
            nominal_time: at(1_795_399_200_000),
            window_start_time: at(1_795_392_000_000),
            merged_count: 1,
            state: pb::run::State::Failed.into(),
            ..Default::default()
        };
        let text = screen(pb::RunExplanation {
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
ops/backup/20261123T020000Z is FAILED. Its time is 2026-11-23T02:00:00Z (Mon 2026-11-23 03:00:00 CET, 13m20s ago).

2026-11-23T02:00:00Z  Mon 2026-11-23 03:00:00 CET  Its timing names this instant.
                                                   It could not begin at once: the previous run was still running.
2026-11-23T02:01:00Z  Mon 2026-11-23 03:01:00 CET  host-1 began attempt 1, 1m after its scheduled time (fencing token 7).
2026-11-23T02:01:30Z  Mon 2026-11-23 03:01:30 CET  It ended FAILED with exit code 3, 30s after its begin: no space left.

Trace 4bf92f3577b34da6a3ce929d0e0e4736

What to do
  - `belfry run get ops/backup/20261123T020000Z` shows its output; mend the cause, and if it cannot wait for the next instant: `belfry run repeat ops/backup/20261123T020000Z --reason …` runs it again for the same instant
";
        assert_eq!(text, expected);
    }

    #[test]
    fn whoever_is_asked_what_became_of_a_run_is_told_how_to_say_it() {
        let name = "namespaces/ops/schedules/backup/runs/20261123T020000Z".into();
        let run = pb::Run { name, state: pb::run::State::Unknown.into(), ..Default::default() };
        let text = screen(pb::RunExplanation {
            finding: Finding::Row.into(),
            schedule: "namespaces/ops/schedules/backup".into(),
            run: Some(run),
            ..Default::default()
        });
        assert!(text.contains("`belfry run resolve ops/backup/20261123T020000Z --did-run`"), "{text}");
    }

    fn explained(run: pb::Run, facts: Vec<pb::Fact>) -> pb::RunExplanation {
        pb::RunExplanation {
            finding: Finding::Row.into(),
            schedule: "namespaces/ops/schedules/backup".into(),
            time: run.nominal_time,
            run: Some(run),
            facts,
            ..Default::default()
        }
    }

    fn run_of(state: pb::run::State, reason: pb::run::Reason) -> pb::Run {
        pb::Run {
            name: "namespaces/ops/schedules/backup/runs/20261123T020000Z".into(),
            nominal_time: Some(text::timestamp(1_795_399_200_000)),
            state: state.into(),
            reason: reason.into(),
            ..Default::default()
        }
    }

    #[test]
    fn nothing_is_to_do_for_an_instant_that_a_backfill_made_up_for() {
        use pb::run::{Reason, State};
        let made_up = pb::Run {
            name: "namespaces/ops/schedules/backup/runs/20261123T020000Z-backfill6".into(),
            backfill: "namespaces/ops/schedules/backup/backfills/6".into(),
            ..run_of(State::Succeeded, Reason::Unspecified)
        };
        let skipped = explained(run_of(State::Skipped, Reason::Paused), Vec::new());
        let text = screen(pb::RunExplanation { stands_for: Some(made_up), ..skipped });
        let made_up =
            "is SKIPPED; backfill 6 makes up for it: ops/backup/20261123T020000Z-backfill6 is SUCCEEDED.";
        assert!(text.contains(made_up) && text.ends_with("What to do\n  - nothing\n"), "{text}");
    }

    #[test]
    fn advice_does_not_run_twice_what_may_have_run_and_does_not_trigger_what_would_expire() {
        use pb::run::{Reason, State};
        let restored = screen(explained(run_of(State::Skipped, Reason::Restored), Vec::new()));
        let backfill = "`belfry backfill create ops/backup --from 2026-11-23T02:00:00Z --to 2026-11-23T02:00:01Z --reason …`";
        assert!(restored.contains(backfill) && !restored.contains("trigger"), "{restored}");
        // A backfill of missing instants leaves out cancelled runs.
        let cancelled = screen(explained(run_of(State::Cancelled, Reason::Restored), Vec::new()));
        assert!(cancelled.contains("--to 2026-11-23T02:00:01Z --reprocess --reason …`"), "{cancelled}");
        let expired = explained(run_of(State::Expired, Reason::StartDeadline), Vec::new());
        assert_eq!(advice_on(&expired, Some("start one".to_owned()), 0), ["start one"]);
        let failed = explained(run_of(State::Failed, Reason::Unspecified), vec![fact(Kind::Paused)]);
        let advice = advice_on(&failed, None, 0);
        assert!(advice.iter().any(|one| one.contains("`belfry schedule resume ops/backup`")), "{advice:?}");
    }

    #[test]
    fn a_completed_schedule_says_after_how_many_runs() {
        let text = screen(pb::RunExplanation {
            finding: Finding::NotAnInstant.into(),
            schedule: "namespaces/default/schedules/backup".into(),
            time: Some(text::timestamp(1_795_399_260_000)),
            facts: vec![pb::Fact { count: 2, ..fact(Kind::Completed) }],
            ..Default::default()
        });
        assert!(text.contains("it completed after 2 runs, as many as --max-runs allows"), "{text}");
        assert!(text.contains("`belfry schedule set backup --max-runs N`"), "{text}");
    }

    #[test]
    fn a_time_before_the_last_run_of_a_completed_schedule_is_no_matter_of_its_limit() {
        let text = screen(pb::RunExplanation {
            finding: Finding::NotAnInstant.into(),
            schedule: "namespaces/default/schedules/backup".into(),
            time: Some(text::timestamp(1_795_399_260_000)),
            next_time: Some(text::timestamp(1_795_399_800_000)),
            facts: vec![pb::Fact { count: 2, ..fact(Kind::Completed) }],
            ..Default::default()
        });
        assert!(text.contains("is no instant of backup: the one after is 2026-11-23T02:10:00Z"), "{text}");
        assert!(!text.contains("--max-runs N"), "{text}");
    }

    #[test]
    fn a_waiting_run_of_an_older_definition_keeps_its_period() {
        use pb::run::{Reason, State};
        let advised = |run| advice_on(&explained(run, vec![fact(Kind::OlderDefinition)]), None, 0).join("\n");
        let of_timing = advised(run_of(State::Due, Reason::Unspecified));
        let expected = "To run its period by the new definition, `belfry run cancel ops/backup/20261123T020000Z --reason …`, then `belfry \
                        backfill create ops/backup --from 2026-11-23T02:00:00Z --to 2026-11-23T02:00:01Z --reprocess --reason …`";
        assert!(of_timing.contains(expected) && !of_timing.contains("trigger"), "{of_timing}");
        let by_hand =
            pb::Run { trigger: pb::run::Trigger::Manual.into(), ..run_of(State::Due, Reason::Unspecified) };
        assert!(advised(by_hand).ends_with("then `belfry schedule trigger ops/backup`"));
    }

    #[test]
    fn where_there_is_no_run_the_nearest_ones_are_named() {
        let text = screen(pb::RunExplanation {
            finding: Finding::NotAnInstant.into(),
            schedule: "namespaces/default/schedules/backup".into(),
            time_zone: "UTC".into(),
            time: Some(text::timestamp(1_795_399_260_000)),
            previous_time: Some(text::timestamp(1_795_399_200_000)),
            next_time: Some(text::timestamp(1_795_485_600_000)),
            ..Default::default()
        });
        for part in [
            "2026-11-23T02:01:00Z (12m20s ago) is no instant of backup: the one before is 2026-11-23T02:00:00Z",
            "the one after is 2026-11-24T02:00:00Z (in 23h46m)",
            "`belfry why backup@2026-11-23T02:00:00Z` explains the one before",
        ] {
            assert!(text.contains(part), "{part} in\n{text}");
        }
    }

    #[test]
    fn every_kind_of_fact_has_a_sentence() {
        for kind in (1..=25).chain(60..=64) {
            let text = sentence(&pb::Fact { kind, ..Default::default() }, 0);
            assert!(!text.contains("does not know") && text.ends_with('.'), "{kind}: {text}");
        }
    }
}
