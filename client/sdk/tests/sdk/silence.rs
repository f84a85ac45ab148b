//! Nodes that fall silent behind a load balancer. Only a detour can succeed here: no further connection is made.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use belfry_sdk::executor::{Executor, Outcome, RunContext};
use belfry_sdk::transport::Dialer;
use belfry_sdk::{Client, ClientError, ClientOptions, pb};
use futures_util::future::join_all;
use tonic::service::Routes;

use crate::fake_api::{FakeNode, Play};
use crate::fake_leader::FakeLeader;
use crate::network;

const SERVICE: &str = "service:7400";
const PATIENCE: Duration = Duration::from_secs(60);

/// Leads one connection to each of these nodes, in this order. They are in memory, so that the clock can be paused.
fn balancer(nodes: &[&Routes]) -> Dialer {
    let nodes = Mutex::new(nodes.iter().copied().cloned().collect::<VecDeque<_>>());
    network::dialer(move |_| nodes.lock().unwrap().pop_front())
}

fn client(nodes: &[&Routes], timeout: Duration) -> Client {
    Client::connect(ClientOptions { timeout, dialer: balancer(nodes), ..ClientOptions::new([SERVICE]) })
        .unwrap()
}

async fn pause(client: &Client) -> Result<pb::Schedule, ClientError> {
    client.pause_schedule(pb::PauseScheduleRequest::default()).await
}

#[belfry_limit::test(paused)]
async fn lookout_2_calls_share_one_watch_and_move_with_their_request_ids() {
    let (silent, other) = (FakeNode::start([Play::Answer, Play::Hang]).await, FakeNode::start([]).await);
    other.health.knows_old_leader();
    let mut nodes = vec![&silent.routes; 5];
    nodes.push(&other.routes);
    let client = client(&nodes, PATIENCE);
    pause(&client).await.unwrap();
    let election = async {
        other.health.watched().await;
        other.health.finds_new_leader();
    };
    let (answers, ()) = tokio::join!(join_all((0..20).map(|_| pause(&client))), election);
    assert!(answers.iter().all(Result::is_ok), "{answers:?}");
    let (mut lost, mut repeated) = (silent.calls().split_off(1), other.calls());
    lost.sort();
    repeated.sort();
    assert_eq!((lost, other.health.watched().await), (repeated, 1));
}

#[belfry_limit::test(paused)]
async fn lookout_1_a_slow_node_is_kept_without_an_election_or_if_it_serves() {
    let check = async |has_election: bool| {
        let (slow, other) = (FakeNode::start([Play::Hang]).await, FakeNode::start([]).await);
        other.health.knows_old_leader();
        if has_election {
            slow.health.finds_new_leader();
            other.health.finds_new_leader();
        }
        let answer = pause(&client(&[&slow.routes, &other.routes], Duration::from_secs(2))).await;
        assert!(matches!(answer, Err(ClientError::OutcomeUnknown { .. })), "{answer:?}");
        assert!(other.calls().is_empty());
    };
    tokio::join!(check(false), check(true));
}

#[belfry_limit::test(paused)]
async fn a_call_without_a_request_id_does_not_move() {
    let (silent, other) = (FakeNode::start([Play::Hang]).await, FakeNode::start([]).await);
    other.health.finds_new_leader();
    let client = client(&[&silent.routes, &other.routes], Duration::from_secs(1));
    let answer = client.transfer_leadership(pb::TransferLeadershipRequest::default()).await;
    assert!(matches!(answer, Err(ClientError::OutcomeUnknown { request_id: None, .. })), "{answer:?}");
    assert!(other.calls().is_empty());
}

#[belfry_limit::test(paused)]
async fn a_watch_moves_with_its_revision() {
    let (silent, other) = (FakeNode::start([Play::Hang]).await, FakeNode::start([]).await);
    other.health.finds_new_leader();
    let client = client(&[&silent.routes, &other.routes], PATIENCE);
    let mut watch =
        client.watch_schedules(pb::WatchSchedulesRequest { start_revision: 5, ..Default::default() });
    watch.next().await.unwrap().unwrap();
    assert_eq!(other.calls(), ["watch 5"]);
}

#[belfry_limit::test(paused)]
async fn an_executor_moves_before_its_welcome_and_after_it() {
    let check = async |is_welcomed: bool| {
        let (mut silent, mut other) = (FakeLeader::start().await, FakeLeader::start().await);
        other.health.knows_old_leader();
        let executor = Executor::builder()
            .all_namespaces()
            .endpoints([SERVICE])
            .dialer(balancer(&[&silent.routes, &other.routes]))
            .handler("h", |_: RunContext| async { Outcome::Succeeded });
        let running = tokio::spawn(executor.build().unwrap().run(std::future::pending()));
        let first =
            if is_welcomed { silent.welcomed_with_keep_alive(1000).await } else { silent.session().await };
        other.health.watched().await;
        other.health.finds_new_leader();
        assert_eq!(other.session().await.hello.executor_id, first.hello.executor_id);
        running.abort();
    };
    tokio::time::timeout(PATIENCE, async { tokio::join!(check(false), check(true)) }).await.unwrap();
}
