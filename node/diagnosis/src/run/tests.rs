//! Tests of the advice: each builds an explanation, and checks its headline and commands.

use belfry_proto::v1 as pb;
use belfry_schedule::timestamp;
use pb::fact::{Kind, Wait};
use pb::run::{Reason, State};
use pb::run_explanation::Finding;

use super::complete;

const SCHEDULE: &str = "namespaces/ops/schedules/backup";

/// 2026-11-23T02:00:00Z.
const AT: i64 = 1_795_399_200_000;

fn fact(kind: Kind) -> pb::Fact {
    pb::Fact { kind: kind.into(), ..Default::default() }
}

fn run(state: State, reason: Reason) -> pb::Run {
    pb::Run {
        name: format!("{SCHEDULE}/runs/20261123T020000Z"),
        nominal_time: Some(timestamp(AT)),
        state: state.into(),
        reason: reason.into(),
        ..Default::default()
    }
}

fn of(finding: Finding, facts: Vec<pb::Fact>) -> pb::RunExplanation {
    let (schedule, time) = (SCHEDULE.into(), Some(timestamp(AT)));
    pb::RunExplanation {
        finding: finding.into(),
        schedule,
        time,
        time_zone: "UTC".into(),
        facts,
        ..Default::default()
    }
}

fn of_run(run: pb::Run, facts: Vec<pb::Fact>) -> pb::RunExplanation {
    pb::RunExplanation { run: Some(run), ..of(Finding::Row, facts) }
}

fn headline(mut answer: pb::RunExplanation) -> String {
    complete(&mut answer);
    answer.headline
}

/// The commands of the steps, without the parts that all have.
fn commands(mut answer: pb::RunExplanation) -> Vec<String> {
    complete(&mut answer);
    let short = |step: pb::Step| {
        let command = step.command.replace("ops/backup/20261123T020000Z", "RUN").replace("2026-11-23T", "");
        command.trim_start_matches("belfry ").trim_end_matches(" --reason …").to_owned()
    };
    answer.steps.into_iter().map(short).collect()
}

#[test]
fn an_unknown_run_is_settled_before_anything_runs_again() {
    assert_eq!(commands(of_run(run(State::Unknown, Reason::LeaseLost), vec![])), ["run resolve RUN …"]);
}

#[test]
fn step_2_an_instant_that_a_backfill_made_up_for_has_no_step() {
    let made_up = pb::Run {
        name: format!("{SCHEDULE}/runs/20261123T020000Z-backfill6"),
        backfill: "6".into(),
        attempt: 1,
        ..run(State::Succeeded, Reason::Unspecified)
    };
    let answer = pb::RunExplanation {
        stands_for: Some(made_up),
        ..of_run(run(State::Skipped, Reason::Paused), vec![])
    };
    assert_eq!(
        headline(answer.clone()),
        "ops/backup/20261123T020000Z is SKIPPED; backfill 6 makes up for it: ops/backup/20261123T020000Z-backfill6 is \
         SUCCEEDED."
    );
    assert_eq!(commands(answer), [""; 0]);
}

#[test]
fn step_2_a_failure_is_repeated_and_work_of_a_former_cluster_is_checked_first() {
    let failed = of_run(run(State::Failed, Reason::Unspecified), vec![fact(Kind::Paused)]);
    assert_eq!(
        commands(failed),
        ["run get RUN", "run repeat RUN --unless-served", "schedule resume ops/backup"]
    );
    let deleted = of_run(run(State::Failed, Reason::Unspecified), vec![fact(Kind::Deleted)]);
    assert_eq!(commands(deleted), ["run get RUN"]);
    let restored = of_run(run(State::Skipped, Reason::Restored), vec![]);
    assert_eq!(commands(restored), ["backfill create ops/backup --from TIME --to TIME --reprocess"]);
}

#[test]
fn a_completed_schedule_says_after_how_many_runs() {
    let completed = of(Finding::NotAnInstant, vec![pb::Fact { count: 2, ..fact(Kind::Completed) }]);
    assert!(headline(completed.clone()).ends_with("it completed after 2 runs, its --max-runs."));
    assert_eq!(commands(completed.clone()), ["schedule set ops/backup --max-runs N"]);
    // A time before its last run is no matter of the limit.
    let (previous_time, next_time) = (Some(timestamp(AT - 60_000)), Some(timestamp(AT + 60_000)));
    let between = pb::RunExplanation { previous_time, next_time, ..completed };
    assert_eq!(
        headline(between.clone()),
        "2026-11-23T02:00:00Z is not an instant of ops/backup. The previous one is 2026-11-23T01:59:00Z. The next one is \
         2026-11-23T02:01:00Z."
    );
    assert_eq!(
        commands(between),
        ["why ops/backup@01:59:00Z", "why ops/backup@02:01:00Z", "schedule describe ops/backup"]
    );
}

#[test]
fn a_waiting_run_has_the_steps_for_its_obstacle() {
    let advised = |wait: Wait| {
        let waits = pb::Fact {
            wait: wait.into(),
            pool: "db".into(),
            handler: "command".into(),
            ..fact(Kind::WaitsFor)
        };
        commands(of_run(run(State::Due, Reason::Unspecified), vec![waits]))
    };
    assert_eq!(advised(Wait::ExecutorWithHandler), ["executor --pool db"]);
    assert_eq!(advised(Wait::PoolSlot), ["pool set db --slots N"]);
    assert_eq!(advised(Wait::Run), [""; 0]);
}
