//! `belfry schedule describe`: one screen for an engineer on call at 3 a.m.

use belfry_schedule::words;
use belfry_sdk::{Client, pb};
use serde::Serialize;

use super::NameArgs;
use super::explain::meaning;
use super::offline::in_words;
use crate::commands::run::Pages;
use crate::commands::{Context, advice, executor, report};
use crate::exit::Failure;
use crate::names;
use crate::output::view::{
    ClusterView, DiscrepancyView, Instant, RunView, ScheduleReportView, ScheduleView, target, timing,
};
use crate::output::{Cell, Printer, Row as _, Table, Tone};
use crate::text;

/// Fires and runs shown: together they fit on a screen.
const FIRES_SHOWN: usize = 4;
const RUNS_SHOWN: u32 = 8;
/// Time without progress after which the ledger counts as behind. A new leader takes about a second.
const LEDGER_BEHIND_MILLIS: i64 = 60_000;

/// Everything known about a schedule.
#[derive(Debug, Serialize)]
struct Description {
    schedule: ScheduleView,
    runs: Vec<RunView>,
    advice: Vec<String>,
    /// The timing in words, one sentence each.
    #[serde(skip)]
    words: Vec<String>,
}

pub(crate) async fn run(context: &Context, args: &NameArgs) -> Result<(), Failure> {
    let name = context.schedule(&args.name)?;
    let client = context.client()?;
    let schedule = client.get_schedule(pb::GetScheduleRequest { name: name.clone() }).await?;
    let words = schedule.timing.as_ref().map(in_words).unwrap_or_default();
    // Use the judgement of `belfry report`.
    let report =
        client.report_runs(pb::ReportRunsRequest { parent: name.clone(), ..Default::default() }).await;
    let report = report.map(|page| page.schedules.into_iter().next_back().map(ScheduleReportView::from));
    let report = report.map(|report| report.filter(|report| !report.is_clean()));
    let missing_executor = match &report {
        Ok(Some(_)) => executor::connected(context).await.ok(),
        Ok(None) | Err(_) => None,
    };
    let missing_executor =
        missing_executor.and_then(|executors| advice::on_missing_executor(&schedule, &executors));
    let schedule = ScheduleView::from(schedule);
    let request = pb::ListRunsRequest { parent: name, ..Default::default() };
    let runs = Pages::new(client.clone(), request, RUNS_SHOWN).next().await?.unwrap_or_default();
    // Show the other facts even if the status cannot be read.
    let cluster = client.get_cluster_status(pb::GetClusterStatusRequest {}).await.ok().map(ClusterView::from);
    let facts = match runs.iter().find(|run| run.is_due()) {
        Some(run) => facts_of(&client, &run.name).await,
        None => Vec::new(),
    };
    let now = text::now_millis();
    let unread_report = report.as_ref().err().map(ToString::to_string);
    let report = report.as_ref().ok().and_then(Option::as_ref);
    let known = Known { cluster: cluster.as_ref(), facts: &facts, report, unread_report, missing_executor };
    let advice = advise(&schedule, &runs, &known, now);
    let description = Description { schedule, runs, advice, words };
    let name = description.schedule.name.clone();
    context.printer.one(&description, &name, |printer| description.screen(printer, now))
}

/// Answers of the cluster beside the schedule and its runs. Each may be missing.
#[derive(Clone, Default)]
struct Known<'a> {
    cluster: Option<&'a ClusterView>,
    /// Facts about the newest run that is due.
    facts: &'a [pb::Fact],
    /// The discrepancies of the last day.
    report: Option<&'a ScheduleReportView>,
    /// The error, if the discrepancies could not be read.
    unread_report: Option<String>,
    /// The executor to start, if no connected one can run the schedule.
    missing_executor: Option<String>,
}

/// The leader's facts about a run, as `belfry why` tells it.
async fn facts_of(client: &Client, run: &str) -> Vec<pb::Fact> {
    let request = pb::ExplainRunRequest { name: run.to_owned(), at: String::new() };
    client.explain_run(request).await.map(|explanation| explanation.facts).unwrap_or_default()
}

impl Description {
    /// The screen: state and advice, then recent runs, then settings.
    fn screen(&self, printer: &Printer, now: i64) -> String {
        let mut screen = printer.lay_out(&mut Table::plain(), &self.standing(now));
        screen.push_str("\nWhat to do\n");
        screen.push_str(&printer.items(&self.advice));
        screen.push('\n');
        if !self.runs.is_empty() {
            let rows: Vec<_> = self.runs.iter().map(|run| run.cells(printer.is_wide(), now)).collect();
            let mut table = Table::new(RunView::headers(printer.is_wide()));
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
        if !schedule.description.is_empty() {
            facts.insert(1, fact("For", text::shortened(&schedule.description, 200)));
        }
        facts
    }

    fn definition(&self, now: i64) -> Vec<Vec<Cell>> {
        let schedule = &self.schedule;
        let mut facts = vec![fact("When", timing::short(schedule.timing()))];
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
        let zone = &self.schedule.timing().time_zone;
        let label = if self.schedule.is_paused() { "Next if resumed" } else { "Next" };
        let fires = self.schedule.next_times().take(FIRES_SHOWN).enumerate();
        let fire = |(index, time): (usize, Instant)| {
            let local = text::in_zone(time.0, zone).filter(|_| zone != "UTC");
            let local = local.map(|local| format!("   {local}")).unwrap_or_default();
            let label = if index == 0 { label } else { "" };
            fact(label, format!("{time}{local}   {}", text::relative(time.0, now)))
        };
        fires.map(fire).collect()
    }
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

/// Advice for the current state of the schedule; never empty.
fn advise(schedule: &ScheduleView, runs: &[RunView], known: &Known<'_>, now: i64) -> Vec<String> {
    let name = names::shown(&schedule.name);
    let mut advice = Vec::new();
    if known.cluster.is_some_and(|cluster| !cluster.has_leader()) {
        advice.push("the cluster has no leader: see `belfry cluster status`".to_owned());
    }
    if let Some(time) = Instant::of(schedule.status().ledger_complete_time.as_ref())
        && !schedule.is_completed()
        && now - time.0 > LEDGER_BEHIND_MILLIS
        && schedule.next_times().next().is_some_and(|next| next.0 < now - LEDGER_BEHIND_MILLIS)
    {
        advice.push("its instants are not being handled: see `belfry cluster status`".to_owned());
    }
    // Trust the judgement of the cluster: the clock of this machine may be behind.
    if known.report.is_some_and(|report| report.discrepancies.iter().any(DiscrepancyView::is_ahead)) {
        advice.push(advice::on_ahead(&schedule.name));
    }
    if let Some(freeze) = schedule.freeze() {
        let calendar = advice::on_freeze(&schedule.name, &freeze.calendar);
        advice.push(format!("it starts nothing by itself until the freeze ends: {calendar}"));
    }
    if schedule.is_paused() {
        advice.push(format!(
            "it starts nothing by itself: `belfry schedule resume {name}` once the reason is gone"
        ));
    }
    if schedule.is_completed() && belfry_schedule::allows_never(schedule.timing()) {
        advice.push(format!("it runs by hand only: `belfry schedule trigger {name}`"));
    } else if schedule.is_completed() && schedule.is_exhausted() {
        let (runs, more) = (schedule.status().begun_count, advice::on_completed(&schedule.name));
        advice.push(format!("it completed after {runs} runs: {more}"));
    } else if schedule.is_completed() {
        advice.push(format!(
            "its timing has no instant left: give it another with `belfry schedule set {name}`, or delete it"
        ));
    }
    advice.extend(on_waiting(schedule, runs, known, now));
    if let Some(run) = runs.iter().find(|run| run.is_unknown()) {
        let unknown = advice::on_unknown(&run.name, &run.executor_name);
        advice.push(format!("{}: {unknown}", run.short_name()));
    }
    let last = runs.iter().find(|run| run.has_succeeded() || run.is_unsuccessful());
    if let Some(run) = last.filter(|run| run.is_unsuccessful() && !run.is_unknown()) {
        advice.push(format!(
            "the last run that began did not succeed: `belfry run get {}` shows its output",
            run.short_name()
        ));
    }
    if let Some(report) = known.report.filter(|_| advice.is_empty()) {
        let advised = known.missing_executor.clone().unwrap_or_else(|| report::advice_on(report));
        advice.push(format!(
            "`belfry report {name}` shows what went wrong in the last 24h ({}): {advised}",
            report.most_urgent().map_or_else(|| "it is not clean".to_owned(), DiscrepancyView::what)
        ));
    }
    if let Some(error) = known.unread_report.as_ref().filter(|_| advice.is_empty()) {
        advice.push(format!(
            "`belfry report {name}` could not be read, so nobody knows whether all went well: {error}"
        ));
    }
    if advice.is_empty() {
        advice.push("nothing: it is as it should be".to_owned());
    }
    advice
}

/// Advice about the run that waits: the reason and the remedy.
fn on_waiting(schedule: &ScheduleView, runs: &[RunView], known: &Known<'_>, now: i64) -> Vec<String> {
    use pb::fact::Kind;
    let Some(run) = runs.iter().find(|run| run.is_due()) else {
        let due_count = schedule.status().due_count;
        let schedule = names::shown(&schedule.name);
        let older = format!("older runs wait: `belfry run list {schedule} --state due` shows them");
        return if due_count > 0 { vec![older] } else { Vec::new() };
    };
    let name = run.short_name();
    let has = |kind: Kind| known.facts.iter().any(|fact| fact.kind() == kind);
    let older = has(Kind::OlderDefinition).then(|| advice::on_older_definition(run, &schedule.name));
    if let Some((time, attempt)) = run.next_attempt() {
        let after = format!("attempt {attempt} did not succeed");
        if schedule.is_paused() && run.is_of_timing() {
            let resumed = format!("{name} is tried again once the schedule is resumed: {after}");
            return [resumed].into_iter().chain(older).collect();
        }
        if time.0 > now {
            let relative = text::relative(time.0, now);
            let again = format!("{name} is tried again at {time} ({relative}): {after}");
            return [again].into_iter().chain(older).collect();
        }
    }
    if has(Kind::Paused) {
        // The advice about the schedule mentions the pause already.
        return Vec::new();
    }
    match advice::wait(known.facts) {
        Some(waits) => {
            let first = format!("{name} {}", waits.text);
            [first].into_iter().chain(advice::on_waiting(&schedule.name, known.facts)).chain(older).collect()
        }
        None => vec![format!("`belfry why {name}` says what the run waits for")],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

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

    fn advised(schedule: pb::Schedule, runs: &[RunView], cluster: Option<pb::ClusterStatus>) -> String {
        advised_by(schedule, runs, cluster, &[])
    }

    fn advised_by(
        schedule: pb::Schedule,
        runs: &[RunView],
        cluster: Option<pb::ClusterStatus>,
        facts: &[pb::Fact],
    ) -> String {
        let cluster = cluster.map(ClusterView::from);
        let known = Known { cluster: cluster.as_ref(), facts, ..Known::default() };
        advise(&schedule.into(), runs, &known, 1_795_390_000_000).join("\n")
    }

    #[test]
    fn advice_fits_the_state() {
        use pb::run::State as Run;
        use pb::schedule::State;
        assert!(advised(schedule(State::Active), &[run_of(Run::Succeeded)], None).starts_with("nothing"));
        assert!(advised(schedule(State::Paused), &[], None).contains("resume backup"));
        assert!(advised(schedule(State::Completed), &[], None).contains("no instant left"));
        let failed = advised(schedule(State::Active), &[run_of(Run::Failed), run_of(Run::Succeeded)], None);
        assert!(failed.contains("belfry run get backup/2026-11-22T02:00:00Z"), "{failed}");
        let recovered =
            advised(schedule(State::Active), &[run_of(Run::Succeeded), run_of(Run::Failed)], None);
        assert!(recovered.starts_with("nothing"), "{recovered}");
        let unknown = advised(schedule(State::Active), &[run_of(Run::Unknown)], None);
        assert!(unknown.contains("may or may not") && !unknown.contains("did not succeed"), "{unknown}");
    }

    #[test]
    fn what_a_report_calls_bad_is_not_as_it_should_be() {
        let report = pb::ScheduleReport {
            schedule: "namespaces/default/schedules/backup".into(),
            discrepancy_count: 1,
            discrepancies: vec![pb::Discrepancy {
                kind: pb::discrepancy::Kind::NotSucceeded.into(),
                state: pb::run::State::Expired.into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let report = ScheduleReportView::from(report);
        let missing_executor = advice::on_missing_executor(&schedule(pb::schedule::State::Active), &[]);
        let known = Known { report: Some(&report), missing_executor, ..Known::default() };
        let advice = advise(&schedule(pb::schedule::State::Active).into(), &[], &known, 1_795_390_000_000);
        let expected = "`belfry report backup` shows what went wrong in the last 24h (EXPIRED): no executor that could run it is \
                        connected: start one with `belfry executor --pool default`";
        assert_eq!(advice, [expected]);
    }

    #[test]
    fn a_schedule_that_has_begun_all_its_runs_says_how_to_allow_more() {
        let mut completed = schedule(pb::schedule::State::Completed);
        completed.max_runs = 2;
        completed.status.as_mut().unwrap().begun_count = 2;
        let expected =
            "it completed after 2 runs: `belfry schedule set backup --max-runs N` allows it more runs";
        assert_eq!(advised(completed, &[], None), expected);
    }

    /// Any node answers for the schedule. Only the leader knows the reason why a run waits.
    #[test]
    fn a_waiting_run_says_what_it_waits_for() {
        use pb::fact::{Kind, Wait};
        let follower = pb::ClusterStatus { node_id: 2, leader_id: 1, writable: true, ..Default::default() };
        let runs = [run_of(pb::run::State::Due)];
        let active = || schedule(pb::schedule::State::Active);
        let fact = |kind: Kind, wait: Wait, text: &str| pb::Fact {
            kind: kind.into(),
            wait: wait.into(),
            text: text.into(),
            pool: "db".into(),
            handler: "command".into(),
            ..Default::default()
        };
        let full = [
            fact(Kind::WaitsFor, Wait::PoolSlot, "waits for a slot of its pool db: 1 of 1 are in use"),
            pb::Fact {
                run: "namespaces/shop/schedules/hog/runs/r1".into(),
                time: Some(text::timestamp(1_795_389_000_000)),
                ..fact(Kind::Holder, Wait::Unspecified, "")
            },
        ];
        let text = advised_by(active(), &runs, Some(follower.clone()), &full);
        let expected = "\
backup/2026-11-22T02:00:00Z waits for a slot of its pool db: 1 of 1 are in use
shop/hog/r1 has been running since 2026-11-22T23:10:00Z: `belfry run get shop/hog/r1` shows it; if it hangs, `belfry run cancel shop/hog/r1 --reason …` ends it
`belfry pool get db` shows the pool, `belfry pool set db --slots N` gives it more slots";
        assert_eq!(text, expected);
        let none = [fact(Kind::WaitsFor, Wait::ExecutorWithHandler, "waits for an executor")];
        let text = advised_by(active(), &runs, Some(follower.clone()), &none);
        assert!(text.ends_with("start one with `belfry executor --pool db`"), "{text}");
        let text = advised(active(), &runs, Some(follower));
        assert_eq!(text, "`belfry why backup/2026-11-22T02:00:00Z` says what the run waits for");
        let text = advised(active(), &runs, Some(pb::ClusterStatus::default()));
        assert!(text.starts_with("the cluster has no leader"), "{text}");
    }

    #[test]
    fn a_freeze_is_told() {
        let mut frozen = schedule(pb::schedule::State::Active);
        frozen.status.as_mut().unwrap().freeze =
            Some(pb::schedule_status::Freeze { calendar: "release".into(), end_time: None });
        let frozen = advised(frozen, &[], None);
        assert!(frozen.contains("`belfry calendar get release` shows the freeze"), "{frozen}");
    }

    /// The end of the ledger is the cluster's "now": it lies ahead of a machine whose clock is behind.
    #[test]
    fn the_cluster_says_whether_a_ledger_is_ahead_and_not_the_clock_of_this_machine() {
        let mut active = schedule(pb::schedule::State::Active);
        active.status.as_mut().unwrap().ledger_complete_time = Some(text::timestamp(1_795_390_600_000));
        assert!(advised(active.clone(), &[], None).starts_with("nothing"));
        let ahead = pb::Discrepancy { kind: pb::discrepancy::Kind::Ahead.into(), ..Default::default() };
        let report =
            pb::ScheduleReport { discrepancy_count: 1, discrepancies: vec![ahead], ..Default::default() };
        let report = ScheduleReportView::from(report);
        let known = Known { report: Some(&report), ..Known::default() };
        let advice = advise(&active.into(), &[], &known, 1_795_390_000_000);
        assert!(
            advice.len() == 1 && advice[0].contains("`belfry schedule delete backup --yes`"),
            "{advice:?}"
        );
    }

    #[test]
    fn a_report_that_cannot_be_read_is_no_good_news() {
        let known = Known { unread_report: Some("no leader".to_owned()), ..Known::default() };
        let advice = advise(&schedule(pb::schedule::State::Active).into(), &[], &known, 1_795_390_000_000);
        assert_eq!(
            advice,
            ["`belfry report backup` could not be read, so nobody knows whether all went well: no leader"]
        );
    }

    #[test]
    fn a_run_between_two_attempts_says_when_it_is_tried_again() {
        let leader = pb::ClusterStatus { node_id: 1, leader_id: 1, writable: true, ..Default::default() };
        let run = |retry_at: i64| {
            RunView::from(pb::Run {
                name: "namespaces/default/schedules/backup/runs/2026-11-22T02:00:00Z".into(),
                state: pb::run::State::Due.into(),
                trigger: pb::run::Trigger::Timer.into(),
                attempt: 2,
                next_attempt_time: Some(text::timestamp(retry_at)),
                ..Default::default()
            })
        };
        let now = 1_795_390_000_000;
        let told = |state, retry_at| advised(schedule(state), &[run(retry_at)], Some(leader.clone()));
        let waits = told(pb::schedule::State::Active, now + 30_000);
        assert_eq!(
            waits,
            "backup/2026-11-22T02:00:00Z is tried again at 2026-11-22T23:27:10Z (in 30s): attempt 2 did not succeed"
        );
        let paused = told(pb::schedule::State::Paused, now + 30_000);
        assert!(
            paused.ends_with("is tried again once the schedule is resumed: attempt 2 did not succeed"),
            "{paused}"
        );
        let ready = told(pb::schedule::State::Active, now - 1000);
        assert!(ready.contains("says what the run waits for"), "{ready}");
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
        };
        let screen = description.screen(&Printer::new(Format::Table, true), 1_795_399_140_000);
        for part in [
            "PAUSED by anna since never: disk is full",
            "When             0 3 * * *\nMeans            At 03:00 every day by the clocks of Europe/Berlin.\n",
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
