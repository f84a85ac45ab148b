//! `GetAttention`: each cause that a node alone can have.

use std::time::Duration;

use belfry_core::command::{Action, Command, LeaseLoss};
use belfry_core::run::Reason;
use belfry_core::{FencingToken, RunId};
use belfry_proto::v1::account::Right;
use belfry_proto::v1::pool_service_client::PoolServiceClient;
use pb::concern::Cause;

use super::access::Guarded;
use super::hand::{Hand, Lease};
use super::report::{minutely, pass, start};
use super::*;

/// Longest wait for anything that must happen.
const PATIENCE: Duration = Duration::from_secs(120);

const ALL: &str = "namespaces/-";

fn on(parent: &str) -> pb::GetAttentionRequest {
    pb::GetAttentionRequest { parent: parent.into(), ..Default::default() }
}

async fn ask(alone: &Alone, request: pb::GetAttentionRequest) -> pb::Attention {
    alone.runs().get_attention(request).await.unwrap().into_inner()
}

/// Causes, subjects and numbers of schedules.
fn causes(attention: &pb::Attention) -> Vec<(Cause, &str, u64)> {
    let cause = |one: &pb::Concern| -> Cause { one.cause() };
    attention.concerns.iter().map(|one| (cause(one), one.subject.as_str(), one.schedule_count)).collect()
}

/// Waits until these concerns are told, and no others.
async fn until(alone: &Alone, expected: &[(Cause, &str, u64)]) -> pb::Attention {
    let mut last = pb::Attention::default();
    let told = async {
        loop {
            last = ask(alone, on(ALL)).await;
            if causes(&last) == expected {
                return;
            }
            rest().await;
        }
    };
    if tokio::time::timeout(PATIENCE, told).await.is_err() {
        panic!("expected {expected:?} and not {last:#?}");
    }
    last
}

/// Makes a schedule that fires every minute and differs from others by `change`.
async fn make(alone: &Alone, id: &str, change: impl FnOnce(&mut pb::Schedule)) {
    let mut schedule = minutely(alone, "team", id, &[("id", id)]).await;
    // The lease outlasts the test, although its executor says nothing.
    let lease_duration = Some(prost_types::Duration { seconds: 3600, nanos: 0 });
    schedule.policies.get_or_insert_default().lease_duration = lease_duration;
    change(&mut schedule);
    let request = pb::UpdateScheduleRequest { schedule: Some(schedule), ..Default::default() };
    alone.schedules().update_schedule(request).await.unwrap();
}

async fn pause_pool(alone: &Alone, pool: &str) {
    let pause = pb::Verdict { actor: "ann".into(), reason: "migration".into(), time: None };
    let pool = pb::Pool { name: format!("pools/{pool}"), pause: Some(pause), ..Default::default() };
    let request = pb::PutPoolRequest { pool: Some(pool), ..Default::default() };
    PoolServiceClient::new(alone.channel.clone()).put_pool(request).await.unwrap();
}

/// Makes the outcome of a run unknown, as if its executor had been silent for too long.
pub(super) async fn lose(alone: &Alone, lease: &Lease) {
    let loss = LeaseLoss {
        run: RunId(lease.run_id),
        token: FencingToken(lease.fencing_token),
        reason: Reason::LeaseLost,
    };
    let now = crate::clock::Clock::now(&*alone.clock);
    let command = Command { now, request: None, note: None, action: Action::ExpireLeases(vec![loss]) };
    alone.node.replica().propose(&command).await.unwrap().1.outcome.unwrap();
}

#[belfry_limit::test(paused)]
async fn each_cause_is_told_once_with_the_schedules_that_suffer_from_it() {
    const NAMES: [&str; 5] = ["failing", "held", "lost", "slow", "stops"];
    let name = |id: &str| format!("namespaces/team/schedules/{id}");
    let alone = start().await;
    pause_pool(&alone, "db").await;
    for id in ["stuck-1", "stuck-2"] {
        make(&alone, id, |schedule| schedule.pool = "mainframe".into()).await;
    }
    make(&alone, "migrated", |schedule| schedule.pool = "db".into()).await;
    for id in NAMES {
        make(&alone, id, |schedule| match id {
            "slow" => {
                let warn_after = Some(prost_types::Duration { seconds: 300, nanos: 0 });
                schedule.liveness = Some(pb::Liveness { warn_after, ..Default::default() });
            }
            "stops" => schedule.policies.get_or_insert_default().pause_after_failures = 1,
            _other => {}
        })
        .await;
    }
    assert_eq!(until(&alone, &[]).await.schedule_count, 8);

    let mut hand = Hand::dial(&alone, "bill", 5).await;
    pass(&alone, Duration::from_secs(60)).await;
    let mut grants = hand.take(5).await;
    grants.sort_by(|one, other| one.run.cmp(&other.run));
    let leases = hand.begin(&grants).await;
    hand.fail(&[leases[0], leases[4]], "no space left").await;
    lose(&alone, &leases[2]).await;
    alone.clock.step_ms(20_000);
    let (failing, stops) = (name("failing"), name("stops"));
    let told = until(
        &alone,
        &[
            (Cause::NoExecutor, "mainframe", 2),
            (Cause::UnknownOutcome, "hand", 1),
            (Cause::PausedByFailures, &stops, 1),
            (Cause::Failing, &failing, 1),
            (Cause::PoolPaused, "db", 1),
        ],
    )
    .await;
    assert_eq!(told.concerns[0].remedy, "Start the program that registers bill in pool mainframe");
    assert_eq!(told.concerns[1].runs, [grants[2].run.clone()]);
    assert_eq!(told.concerns[3].text, "team/failing FAILED: no space left");
    assert_eq!(told.concerns[4].text, "team/migrated waits for pool db, which is paused by ann: migration");

    // The executor has no slot left for the next runs.
    pass(&alone, Duration::from_secs(420)).await;
    let (held, slow) = (name("held"), name("slow"));
    until(
        &alone,
        &[
            (Cause::NoExecutor, "mainframe", 2),
            (Cause::UnknownOutcome, "hand", 1),
            (Cause::PausedByFailures, &stops, 1),
            (Cause::NoSlot, "default", 2),
            (Cause::PoolPaused, "db", 1),
            (Cause::Overdue, &held, 1),
            (Cause::Slow, &slow, 1),
        ],
    )
    .await;

    // A selector and a parent name those that count, and a verdict settles a run at once.
    let selected = pb::GetAttentionRequest { selector: "id=stuck-2".into(), ..on("namespaces/team") };
    assert_eq!(causes(&ask(&alone, selected).await), [(Cause::NoExecutor, "mainframe", 1)]);
    assert_eq!(causes(&ask(&alone, on("namespaces/other")).await), []);
    assert_eq!(causes(&ask(&alone, on(&held)).await), [(Cause::Overdue, held.as_str(), 1)]);
    let verdict = pb::ResolveRunRequest {
        name: grants[2].run.clone(),
        outcome: pb::resolve_run_request::Outcome::Succeeded.into(),
        reason: "the file is there".into(),
        ..Default::default()
    };
    alone.runs().resolve_run(verdict).await.unwrap();
    let settled = ask(&alone, on(ALL)).await;
    assert!(causes(&settled).iter().all(|(cause, ..)| *cause != Cause::UnknownOutcome), "{settled:?}");
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_pause_without_an_end_is_told_after_a_day_and_can_wait() {
    let alone = Alone::start().await;
    let paused = alone.create("team", "invoices").await.name;
    let next = alone.create("team", "backup").await.name;
    let pause = pb::PauseScheduleRequest { name: paused.clone(), reason: "x".into(), ..Default::default() };
    alone.schedules().pause_schedule(pause).await.unwrap();
    let told = until(&alone, &[]).await;
    assert_eq!((told.next_schedule, told.schedule_count), (next, 2), "a paused schedule starts nothing");
    alone.clock.step_ms(25 * 3_600_000);
    let told = until(&alone, &[(Cause::LongPause, "", 1)]).await;
    assert!(told.concerns[0].can_wait);
    assert_eq!(told.concerns[0].schedules, [paused]);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_wrong_question_is_refused_by_its_fields() {
    let alone = Alone::start().await;
    let wrong = pb::GetAttentionRequest { parent: "team".into(), selector: "=".into() };
    assert_eq!(fields(&alone.runs().get_attention(wrong).await.unwrap_err()), ["parent", "selector"]);
    let unknown = alone.runs().get_attention(on("namespaces/team/schedules/never")).await.unwrap_err();
    assert_eq!(told(&unknown), (Code::NotFound, "SCHEDULE_NOT_FOUND".into()));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn callers_learn_names_of_their_own_namespaces_alone() {
    let guarded = Guarded::start().await;
    let ben = guarded.account("ben", &[("shop", Right::View)], &[]).await;
    let mut schedules = guarded.schedules_by(&guarded.statement());
    for namespace in ["shop", "bank"] {
        let name = schedules.create_schedule(creation(namespace, "secret")).await.unwrap().into_inner().name;
        schedules.trigger_schedule(pb::TriggerScheduleRequest { name, ..Default::default() }).await.unwrap();
    }
    guarded.alone.clock.step_ms(60_000);
    let mut runs = RunServiceClient::new(guarded.by(&ben));
    let waits = async {
        loop {
            let told = runs.get_attention(on(ALL)).await.unwrap().into_inner();
            if !told.concerns.is_empty() {
                return told;
            }
            rest().await;
        }
    };
    let told = tokio::time::timeout(PATIENCE, waits).await.expect("no executor is there");
    assert_eq!(causes(&told), [(Cause::NoExecutor, "default", 1)]);
    assert_eq!((told.concerns[0].schedules.len(), told.schedule_count), (1, 1));
    assert!(!format!("{told:?}").contains("bank"), "{told:?}");
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn work_that_cannot_begin_is_a_cause_after_ten_seconds() {
    let alone = start().await;
    let lease_duration = Some(prost_types::Duration { seconds: 3600, nanos: 0 });
    let policies = Some(pb::Policies { lease_duration, ..Default::default() });
    let schedule = Some(pb::Schedule { policies, ..schedule() });
    let request = pb::CreateScheduleRequest { schedule, ..creation("team", "charge") };
    let name = alone.schedules().create_schedule(request).await.unwrap().into_inner().name;
    let run = alone.trigger(&name).await.name;
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    let grants = hand.take(1).await;
    let lease = hand.begin(&grants).await[0];
    hand.hand_back(&lease, pb::completion::Detail::Blocked, "the bank is away").await;
    // A hand-back for another reason keeps the wait and its message.
    let grants = hand.take(1).await;
    let lease = hand.begin(&grants).await[0];
    hand.hand_back(&lease, pb::completion::Detail::Unspecified, "the executor is draining").await;

    alone.clock.step_ms(11_000);
    let told = until(&alone, &[(Cause::CannotStart, &name, 1)]).await;
    assert_eq!(told.concerns[0].text, "team/charge cannot start: the bank is away");
    let request = pb::ExplainRunRequest { name: run, ..Default::default() };
    let why = alone.runs().explain_run(request.clone()).await.unwrap().into_inner();
    assert_eq!(why.concerns[0].cause(), Cause::CannotStart);
    assert_eq!(why.run.as_ref().unwrap().reason(), pb::run::Reason::CannotStart);
    let says = |fact: &pb::Fact| fact.sentence == "Its work could not start in 1 try: the bank is away.";
    assert!(why.facts.iter().any(says), "{why:#?}");
    assert!(why.steps.iter().any(|step| step.text.starts_with("Fix the problem in the message")), "{why:#?}");

    // The next try waits within its attempt, and then gets on.
    let grants = hand.take(1).await;
    assert_eq!(grants[0].attempt, 1);
    let lease = hand.begin(&grants).await[0];
    alone.clock.step_ms(11_000);
    until(&alone, &[]).await;
    hand.note(&lease, "no pod yet", true).await;
    let told = until(&alone, &[(Cause::CannotStart, &name, 1)]).await;
    assert_eq!(told.concerns[0].text, "team/charge cannot start: no pod yet");
    let run = alone.runs().explain_run(request).await.unwrap().into_inner().run.unwrap();
    assert_eq!((run.progress.as_str(), run.reason()), ("no pod yet", pb::run::Reason::CannotStart));
    hand.note(&lease, "pod p on n1", false).await;
    until(&alone, &[]).await;
}
