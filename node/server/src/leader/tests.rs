//! Tests of the leader's tasks on a real replica.

use std::sync::Arc;
use std::time::Duration;

use belfry_core::command::{
    Action, Begin, BeginGroup, BeginResult, Command, Completion, LeaseLoss, Outcome, Retryable,
    TriggerOverlap,
};
use belfry_core::run::{AttemptResult, Reason, Report};
use belfry_core::{AttemptNo, FencingToken, RunId, ScheduleKey};
use belfry_proto::v1::executor_reply::Message as Reply;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::commit::{self, BeginBatch, CompletionBatch};
use super::dispatch::SessionId;
use super::session::Outbox;
use super::{Leader, LeaderLimits, Shared, expiry, housekeeping, inbox};
use crate::api::tests::Alone;
use crate::api::tests::machine::true_clock;
use crate::config;
use crate::metrics::{Format, Metrics, Sample};
use crate::raft::Replica;
use crate::timings::Timings;
use crate::traces::Traces;

const SECOND: Duration = Duration::from_secs(1);

/// The data that the tasks of a reign share, with metrics that no other task writes. Each span counts as dropped.
fn shared(replica: Replica) -> Shared {
    let metrics = Metrics::new();
    let mut config = config::Config::default();
    config.traces.endpoint = "http://127.0.0.1:1".to_owned();
    let (traces, exporter) = Traces::open(&config, 1, &metrics).unwrap();
    drop(exporter);
    let limits = LeaderLimits {
        fire_batch_max: 1,
        begin_batch_max: 1,
        complete_batch_max: 1,
        offer_timeout: SECOND,
        catch_up_starts_per_second: 1,
        keep_alive: SECOND,
        executors_max: 1,
        slots_max: 1,
        retention: config::Config::default().retention(),
    };
    Shared {
        marks: super::marks::Marks::new(&replica, None, (1, true_clock().now()), Some(true_clock().now())),
        held_level: Default::default(),
        is_retention_behind: Default::default(),
        replica,
        clock: true_clock(),
        timings: Timings::default(),
        metrics,
        traces,
        limits,
        liveness: expiry::LastHeard::new(Instant::now()),
        progress: Default::default(),
        extended: Default::default(),
        refused: Default::default(),
        right_of_way: Default::default(),
        questions: Arc::default(),
    }
}

fn success(run: RunId, token: FencingToken) -> Completion {
    Completion {
        run,
        token,
        result: AttemptResult::Succeeded,
        ended_ago: Duration::ZERO,
        retryable: Retryable::Perhaps,
        report: Report::default(),
    }
}

/// An answer for each message would be more than an outbox holds.
#[belfry_limit::test(paused)]
async fn the_messages_of_an_executor_that_share_an_entry_get_one_answer() {
    let alone = Alone::start().await;
    let mut shared = shared(alone.replica().clone());
    (shared.limits.begin_batch_max, shared.limits.complete_batch_max) = (800, 800);
    let shared = Arc::new(shared);
    let mut streams = [(); 2].map(|()| Outbox::open(CancellationToken::new()));
    let ((begins, to_begin), (completions, to_complete)) = (inbox::open(), inbox::open());
    for number in 0..1000 {
        let (run, session) = (RunId(number), SessionId(number % 2));
        let outbox = streams[session.0 as usize].0.clone();
        let (executor, executor_name) = (session.0.to_string().into(), "".into());
        let asked = vec![Begin { run, attempt: AttemptNo(1) }];
        let batch = BeginBatch { session, executor, executor_name, begins: asked, outbox: outbox.clone() };
        begins.send(batch, 0).await.unwrap();
        let (ended, received_at) = (vec![success(run, FencingToken(1))], shared.clock.now());
        let batch = CompletionBatch { session, completions: ended, received_at, outbox, turn: None };
        completions.send(batch, 0).await.unwrap();
    }
    drop((begins, completions));
    let (events, _dispatcher) = mpsc::channel(16);
    commit::run_begins(shared.clone(), to_begin, events.clone()).await;
    commit::run_completions(shared, to_complete, events).await;

    for (session, (_, replies)) in (0..).zip(&mut streams) {
        let runs = std::iter::from_fn(|| replies.try_recv().ok()).map(|reply| match reply.unwrap().message {
            Some(Reply::BeginReplies(begun)) => begun.replies.iter().map(|one| one.run_id).collect(),
            Some(Reply::CompletionAcks(ended)) => ended.acks.iter().map(|one| one.run_id).collect(),
            other => panic!("{other:?}"),
        });
        let own: Vec<u64> = (session..1000).step_by(2).collect();
        let (first, rest) = own.split_at(400);
        assert_eq!(runs.collect::<Vec<Vec<u64>>>(), [first, rest, first, rest]);
    }
    alone.stop().await;
}

/// The leader reads the leases, and proposes their end after that. A report may come in between.
#[belfry_limit::test(paused)]
async fn a_run_that_completes_while_its_lease_expires_is_told_once() {
    let alone = Alone::start().await;
    alone.create("ns", "s").await;
    let shared = shared(alone.replica().clone());
    let now = shared.clock.now();
    let commit = async |action| {
        let command = Command { now, request: None, note: None, action };
        shared.propose("complete", &command).await.expect("nothing is in its way")
    };
    let (key, overlap) = (ScheduleKey::new("ns", "s"), TriggerOverlap::Wait);
    let trigger = Action::TriggerSchedule {
        ignores_freeze: false,
        is_extra: false,
        params: Default::default(),
        key,
        actor: "ann".into(),
        overlap,
    };
    let Outcome::Run(run) = commit(trigger).await else { panic!("a run was made") };
    let begins = vec![Begin { run: run.id, attempt: AttemptNo(1) }];
    let group = BeginGroup { executor: "e".into(), executor_name: "".into(), begins };
    let Outcome::Begun(results) = commit(Action::Begin(vec![group])).await else { panic!("it was begun") };
    let BeginResult::Begun { token, .. } = results[0] else { panic!("it was begun") };
    let losses = vec![LeaseLoss { run: run.id, token, reason: Reason::LeaseLost }];
    commit(Action::Complete(vec![success(run.id, token)])).await;

    expiry::lose(&shared, now, losses).await;
    expiry::expire(&shared, now, vec![run.id]).await;
    let text = shared.metrics.encode(&Sample::default(), Format::Classic);
    assert!(!text.contains("schedule_namespace=\"ns\""), "its report has told of it: {text}");
    assert!(text.contains("belfry_spans_total{outcome=\"dropped\"} 0"), "{text}");
    alone.stop().await;
}

/// Consensus names a leader before the work of that leader begins. Executors may come in between.
#[belfry_limit::test(paused)]
async fn an_executor_that_comes_before_the_work_begins_is_served_when_it_does() {
    let alone = Alone::start().await;
    let Shared { replica, clock, timings, metrics, traces, limits, .. } = shared(alone.replica().clone());
    let leader = Leader::new(replica, clock, timings, metrics, traces, limits, None);
    let mut early = Box::pin(leader.begun());
    assert!(futures_util::poll!(&mut early).is_pending(), "no work has begun");

    let stop = CancellationToken::new();
    let working = tokio::spawn(leader.clone().run(stop.clone()));
    assert!(early.await.is_some(), "it has begun");
    stop.cancel();
    working.await.unwrap();
    alone.stop().await;
}

/// Batches bring changes of callers faster than the usual pause lets them go.
#[belfry_limit::test(paused)]
async fn housekeeping_does_not_rest_while_there_are_too_many_changes() {
    let alone = Alone::start().await;
    alone.create("ns", "s").await;
    let mut shared = shared(alone.replica().clone());
    let is_over = async |shared: &Shared| timeout(SECOND / 2, housekeeping::rest(shared)).await.is_ok();
    assert!(!is_over(&shared).await, "one change fits");
    shared.limits.retention.changes_bytes_max = 1;
    assert!(is_over(&shared).await, "it does not fit any more");
    alone.stop().await;
}
