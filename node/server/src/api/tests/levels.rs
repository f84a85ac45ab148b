//! A rolling deploy: the level rises with the last member, and no level below the last release's is served.

use std::pin::Pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use belfry_core::{FEATURE_LEVEL, OLDEST_FEATURE_LEVEL};
use belfry_internal as wire;
use belfry_internal::raft_service_server::{RaftService, RaftServiceServer};
use futures_util::{Stream, StreamExt as _};
use tonic::{Request, Response, Streaming};

use super::clocks::one_of_three;
use super::*;

/// A member of another release. It identifies itself, and answers nothing else.
#[derive(Clone)]
struct OldMember {
    id: u64,
    feature_level: Arc<AtomicU32>,
}

fn away<T>() -> Result<Response<T>, Status> {
    Err(Status::unavailable("this member only says who it is"))
}

#[tonic::async_trait]
impl RaftService for OldMember {
    type AppendStream = Pin<Box<dyn Stream<Item = Result<wire::AppendResponse, Status>> + Send>>;

    async fn vote(&self, _: Request<wire::VoteRequest>) -> Result<Response<wire::VoteResponse>, Status> {
        away()
    }

    async fn pre_vote(&self, _: Request<wire::VoteRequest>) -> Result<Response<wire::VoteResponse>, Status> {
        away()
    }

    async fn append(
        &self,
        _: Request<Streaming<wire::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        away()
    }

    async fn install_snapshot(
        &self,
        _: Request<Streaming<wire::SnapshotChunk>>,
    ) -> Result<Response<wire::SnapshotResponse>, Status> {
        away()
    }

    async fn join(&self, _: Request<wire::JoinRequest>) -> Result<Response<wire::JoinResponse>, Status> {
        away()
    }

    async fn transfer_leader(
        &self,
        _: Request<wire::TransferRequest>,
    ) -> Result<Response<wire::TransferResponse>, Status> {
        away()
    }

    async fn identify(
        &self,
        _: Request<wire::IdentifyRequest>,
    ) -> Result<Response<wire::IdentifyResponse>, Status> {
        Ok(Response::new(wire::IdentifyResponse {
            node_id: self.id,
            incarnation: format!("of node {}", self.id),
            feature_level: self.feature_level.load(Ordering::SeqCst),
            ..Default::default()
        }))
    }
}

/// Two nodes of this release, and a third member whose release the test chooses.
async fn mixed(feature_level: Arc<AtomicU32>) -> [Alone; 2] {
    let old = OldMember { id: 3, feature_level };
    let served = tonic::transport::Server::builder()
        .add_service(RaftServiceServer::new(old))
        .serve_with_incoming(machine::listen(machine::address(3, machine::PEER)).map(std::io::Result::Ok));
    tokio::spawn(served);
    tokio::spawn(machine::listen(machine::address(3, machine::API)).for_each(async |_| {}));
    [one_of_three(1).start().await, one_of_three(2).start().await]
}

fn level_of(node: &Alone) -> u32 {
    node.replica().read(State::feature_level)
}

async fn until_level(nodes: &[Alone], level: u32) {
    while nodes.iter().any(|node| level_of(node) < level) {
        rest().await;
    }
}

#[belfry_limit::test(paused)]
async fn the_events_of_level_11_wait_for_the_last_member() {
    use pb::channel::EveryRun::{Expired, Failed, Slow, Unknown};
    let level = Arc::new(AtomicU32::new(10));
    let nodes = mixed(level.clone()).await;
    let channel = nodes[0].channel.clone();
    let put = async |runs: pb::channel::EveryRun, every_pause| {
        let paging = pb::channel::PagerDuty { routing_key: "k".into(), url: String::new() };
        let mut request = channels::putting(pb::channel::Receiver::Pagerduty(paging));
        // Only a check: a stored channel could send to PagerDuty.
        request.validate_only = true;
        let given = request.channel.as_mut().unwrap();
        (given.every_run, given.every_pause) = (vec![Failed.into(), runs.into()], every_pause);
        pb::channel_service_client::ChannelServiceClient::new(channel.clone()).put_channel(request).await
    };
    let newer = [(Unknown, false), (Expired, false), (Slow, false), (Failed, true)];
    for node in &nodes {
        node.until(|state| state.feature_level() == 10).await;
    }
    put(Failed, false).await.unwrap();
    for (runs, every_pause) in newer {
        let refused = put(runs, every_pause).await.unwrap_err();
        assert!(refused.message().contains("needs feature level 11, and the cluster is at 10"), "{refused}");
    }
    level.store(11, Ordering::SeqCst);
    for node in &nodes {
        node.until(|state| state.feature_level() == 11).await;
    }
    for (runs, every_pause) in newer {
        put(runs, every_pause).await.unwrap();
    }
    for node in nodes {
        node.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn a_cluster_serves_the_level_of_the_last_release_until_its_last_member_is_replaced() {
    let level = Arc::new(AtomicU32::new(OLDEST_FEATURE_LEVEL));
    let nodes = mixed(level.clone()).await;
    until_level(&nodes, OLDEST_FEATURE_LEVEL).await;
    nodes[0].schedules().create_schedule(creation("team", "plain")).await.unwrap();
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(nodes.each_ref().map(level_of), [OLDEST_FEATURE_LEVEL; 2]);

    level.store(FEATURE_LEVEL, Ordering::SeqCst);
    until_level(&nodes, FEATURE_LEVEL).await;
    for node in nodes {
        node.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn level_2_a_node_ends_beside_a_member_of_an_earlier_release_and_raises_nothing() {
    for node in mixed(Arc::new(AtomicU32::new(OLDEST_FEATURE_LEVEL - 1))).await {
        let fault = node.replica().fatal().await.to_string();
        assert!(
            fault.starts_with("node 3 runs a release of feature level 9") && fault.contains("stop all nodes"),
            "{fault}"
        );
        assert!(level_of(&node) < OLDEST_FEATURE_LEVEL);
    }
}

#[belfry_limit::test(paused)]
async fn level_1_a_node_below_the_oldest_level_answers_only_for_its_status() {
    let node = one_of_three(1).start().await;
    let mut read =
        Request::new(pb::ListSchedulesRequest { parent: "namespaces/team".into(), ..Default::default() });
    read.metadata_mut().insert("belfry-consistency", "stale".parse().unwrap());
    let refusal = node.schedules().list_schedules(read).await.unwrap_err();
    assert_eq!(refusal.code(), Code::Unavailable);
    assert!(refusal.message().contains("waits for feature level 10"), "{refusal}");
    let status = node.cluster().get_cluster_status(pb::GetClusterStatusRequest {}).await.unwrap();
    assert!(status.into_inner().feature_level < OLDEST_FEATURE_LEVEL);
    node.stop().await;
}
