//! Executor streams: their messages and their ends.

use std::time::Duration;

use belfry_proto::v1::pool_service_client::PoolServiceClient;

use super::hand::Hand;
use super::*;

const NAME: &str = "namespaces/team/schedules/invoices";

/// Longest wait for anything that must happen.
const PATIENCE: Duration = Duration::from_secs(60);

/// Triggers a schedule `count` times, with runs that may overlap.
async fn trigger_beside(alone: &Alone, id: &str, count: usize) -> Vec<String> {
    // The lease outlasts the test, although its executor says nothing.
    let lease_duration = Some(prost_types::Duration { seconds: 3600, nanos: 0 });
    let policies = Some(pb::Policies { lease_duration, ..Default::default() });
    let schedule = Some(pb::Schedule { policies, ..schedule() });
    let request = pb::CreateScheduleRequest { schedule, ..creation("team", id) };
    let schedule = alone.schedules().create_schedule(request).await.unwrap().into_inner();
    let mut runs = Vec::new();
    for _ in 0..count {
        let request = pb::TriggerScheduleRequest {
            name: schedule.name.clone(),
            overlap: pb::trigger_schedule_request::Overlap::Allow.into(),
            ..Default::default()
        };
        runs.push(alone.schedules().trigger_schedule(request).await.unwrap().into_inner().name);
    }
    runs
}

#[belfry_limit::test(paused)]
async fn a_slot_of_a_pool_goes_on_to_the_next_run_at_once() {
    // If a free slot were noticed only four times a second, these runs would exceed the timeout.
    const SCHEDULES: usize = 4;
    const RUNS: usize = 75;
    let alone = Alone::start().await;
    let pool = pb::Pool { name: "pools/default".into(), slots: 1, ..Default::default() };
    let put = pb::PutPoolRequest { pool: Some(pool), ..Default::default() };
    PoolServiceClient::new(alone.channel.clone()).put_pool(put).await.unwrap();
    for number in 0..SCHEDULES {
        trigger_beside(&alone, &format!("invoices-{number}"), RUNS).await;
    }
    let mut hand = Hand::dial(&alone, "bill", 1000).await;
    hand.give_credit(1000).await;
    let one_by_one = async {
        for _ in 0..SCHEDULES * RUNS {
            let grant = hand.next_grant().await;
            let lease = hand.begin(&[grant]).await;
            hand.succeed(&lease).await;
        }
    };
    tokio::time::timeout(PATIENCE, one_by_one).await.expect("a run waited for a slot that was free");
    assert_eq!(hand.unasked(), 0);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_executor_that_comes_back_is_told_of_all_its_cancels() {
    const SCHEDULES: usize = 8;
    const RUNS: usize = 100;
    let alone = Alone::start().await;
    let mut runs = Vec::new();
    for number in 0..SCHEDULES {
        runs.extend(trigger_beside(&alone, &format!("invoices-{number}"), RUNS).await);
    }
    let mut hand = Hand::dial(&alone, "bill", 1000).await;
    let grants = hand.take(runs.len() as u32).await;
    let mut expected: Vec<_> = hand.begin(&grants).await.iter().map(|lease| lease.run_id).collect();
    drop(hand);
    for name in runs {
        let request = pb::CancelRunRequest { name, reason: "wrong data".into(), ..Default::default() };
        alone.runs().cancel_run(request).await.unwrap();
    }
    let mut hand = Hand::dial(&alone, "bill", 1000).await;
    let told = tokio::time::timeout(PATIENCE, hand.next_cancels(expected.len())).await;
    let mut told = told.expect("the stream goes on and says what to end");
    told.sort_unstable();
    expected.sort_unstable();
    assert_eq!(told, expected);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_new_stream_of_an_executor_ends_its_former_one() {
    let alone = Alone::start().await;
    alone.create("team", "invoices").await;
    alone.trigger(NAME).await;
    let mut former = Hand::dial(&alone, "bill", 1).await;
    let offered = former.take(1).await;
    // The node has not noticed that the former stream is dead.
    let mut latter = Hand::dial(&alone, "bill", 1).await;
    let end = tokio::time::timeout(PATIENCE, former.end()).await.expect("it leads nowhere");
    assert_eq!(end.code(), Code::Unavailable);
    let grants = latter.take(1).await;
    assert_eq!(grants, offered, "what was offered there is offered here");
    let lease = latter.begin(&grants).await;
    // A cancel is sent on the new stream.
    let name = grants[0].run.clone();
    let request = pb::CancelRunRequest { name, reason: "wrong data".into(), ..Default::default() };
    alone.runs().cancel_run(request).await.unwrap();
    assert_eq!(latter.next_cancels(1).await, [lease[0].run_id]);
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn an_executor_that_reads_nothing_is_cut_off_and_its_offers_go_to_others() {
    let alone = Alone::start().await;
    alone.create("team", "invoices").await;
    alone.trigger(NAME).await;
    // Use a separate connection, whose windows fill up.
    let channel = machine::channel(alone.api);
    let mut deaf = Hand::dial_over(channel, "deaf", "bill", 1).await;
    let offered = deaf.take(1).await;
    tokio::time::timeout(PATIENCE, deaf.talk_to_the_end()).await.expect("its answers may not pile up");
    let mut other = Hand::dial(&alone, "bill", 1).await;
    let grants = tokio::time::timeout(PATIENCE, other.take(1)).await.expect("the offer is free again");
    assert_eq!((grants[0].run_id, grants.len()), (offered[0].run_id, 1));
    other.begin(&grants).await;
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn ended_runs_are_counted_by_namespace_and_timed_by_pool() {
    let alone = Alone::start().await;
    trigger_beside(&alone, "invoices", 3).await;
    let mut hand = Hand::dial(&alone, "bill", 3).await;
    let grants = hand.take(3).await;
    let leases = hand.begin(&grants).await;
    hand.succeed(&leases[..2]).await;
    let expected = [
        "belfry_namespace_runs_ended_total{schedule_namespace=\"team\",state=\"SUCCEEDED\"} 2",
        "belfry_namespace_runs_ended_total{schedule_namespace=\"team\",state=\"FAILED\"} 0",
        "belfry_run_duration_seconds_count{pool=\"default\"} 2",
    ];
    // The acknowledgement goes first.
    let counted = async {
        loop {
            let metrics = super::whole::admin(&alone, "/metrics").await.1;
            if expected.iter().all(|line| metrics.lines().any(|found| found == *line)) {
                return;
            }
            rest().await;
        }
    };
    tokio::time::timeout(PATIENCE, counted).await.expect("the ended runs are counted");
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn executors_are_listed_at_once_by_pool_and_in_order() {
    let alone = Alone::start().await;
    let listed = async |pool: &str| {
        let request = pb::ListExecutorsRequest { pool: pool.into() };
        let executors = alone.cluster().list_executors(request).await?.into_inner().executors;
        Ok::<_, Status>(executors.into_iter().map(|executor| executor.executor_id).collect::<Vec<_>>())
    };
    assert_eq!(listed("").await.unwrap(), [""; 0]);
    let _later = Hand::dial_over(alone.channel.clone(), "b", "bill", 1).await;
    let _first = Hand::dial_over(alone.channel.clone(), "a", "bill", 1).await;
    assert_eq!(listed("default").await.unwrap(), ["a", "b"]);
    assert_eq!(listed("web").await.unwrap(), [""; 0]);
    assert_eq!(fields(&listed("pools/web").await.unwrap_err()), ["pool"]);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn only_an_executor_that_asks_for_siblings_gets_them() {
    let alone = Alone::start().await;
    let runs = trigger_beside(&alone, "invoices", 4).await;
    let mut single = Hand::dial(&alone, "bill", 4).await;
    assert!(single.take(4).await.iter().all(|grant| grant.siblings.is_empty()));
    // A new stream of the executor puts all its offers back at once.
    let (executor_id, handlers) = ("hand".into(), vec!["bill".into()]);
    let hello = pb::Hello { executor_id, handlers, slots: 4, takes_siblings: true, ..Default::default() };
    let mut hand = Hand::dial_with(alone.channel.clone(), hello).await;
    hand.give_credit(4).await;
    let grant = hand.next_grant().await;
    let siblings: Vec<_> = grant.siblings.into_iter().map(|sibling| sibling.run).collect();
    assert_eq!((&grant.run, &siblings[..]), (&runs[0], &runs[1..]));
    alone.stop().await;
}
