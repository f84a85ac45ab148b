//! A rolling deploy: new features are refused until every member understands them.

use std::pin::Pin;
use std::sync::atomic::{AtomicU32, Ordering};

use belfry_core::OLDEST_FEATURE_LEVEL;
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
async fn mixed(feature_level: Arc<AtomicU32>) -> (Vec<Alone>, Channel) {
    let old = OldMember { id: 3, feature_level };
    let served = tonic::transport::Server::builder()
        .add_service(RaftServiceServer::new(old))
        .serve_with_incoming(machine::listen(machine::address(3, machine::PEER)).map(std::io::Result::Ok));
    tokio::spawn(served);
    tokio::spawn(machine::listen(machine::address(3, machine::API)).for_each(async |_| {}));

    let nodes = vec![one_of_three(1).start().await, one_of_three(2).start().await];
    let channel = nodes[0].channel.clone();
    let mut cluster = ClusterServiceClient::new(channel.clone());
    let mut writable = async || {
        let status = cluster.get_cluster_status(pb::GetClusterStatusRequest {}).await;
        status.is_ok_and(|status| status.into_inner().writable)
    };
    while !writable().await {
        rest().await;
    }
    (nodes, channel)
}

#[belfry_limit::test(paused)]
async fn the_events_of_level_11_wait_for_the_last_member() {
    use pb::channel::EveryRun::{Expired, Failed, Slow, Unknown};
    let level = Arc::new(AtomicU32::new(10));
    let (nodes, channel) = mixed(level.clone()).await;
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
async fn a_new_field_waits_for_the_last_member() {
    let level = Arc::new(AtomicU32::new(OLDEST_FEATURE_LEVEL));
    let (nodes, channel) = mixed(level.clone()).await;
    let until = async |level| {
        for node in &nodes {
            let mut applied = node.replica().applied();
            while node.replica().read(State::feature_level) < level {
                applied.changed().await.unwrap();
            }
        }
    };
    // The oldest level needs no answer of the third member.
    until(OLDEST_FEATURE_LEVEL).await;
    let mut schedules = ScheduleServiceClient::new(channel.clone());
    let policies =
        |since: pb::WindowPolicy| pb::Policies { window_policy: since.into(), ..Default::default() };
    let since_success = |id: &str| {
        let policies = Some(policies(pb::WindowPolicy::SinceSuccess));
        pb::CreateScheduleRequest {
            schedule: Some(pb::Schedule { policies, ..schedule() }),
            ..creation("team", id)
        }
    };
    schedules.create_schedule(creation("team", "plain")).await.unwrap();
    let refused = schedules.create_schedule(since_success("all")).await.unwrap_err();
    assert_eq!(told(&refused), (Code::FailedPrecondition, "FEATURE_LEVEL".into()));
    let update = |policy, path: &str| pb::UpdateScheduleRequest {
        schedule: Some(pb::Schedule {
            name: "namespaces/team/schedules/plain".into(),
            policies: Some(policies(policy)),
            priority: 9,
            ..Default::default()
        }),
        update_mask: Some(prost_types::FieldMask { paths: vec![path.into()] }),
        ..Default::default()
    };
    let newer = update(pb::WindowPolicy::SinceSuccess, "policies.window_policy");
    let refused = schedules.update_schedule(newer.clone()).await.unwrap_err();
    assert_eq!(told(&refused), (Code::FailedPrecondition, "FEATURE_LEVEL".into()));
    let known = update(pb::WindowPolicy::Unspecified, "priority");
    assert_eq!(schedules.update_schedule(known).await.unwrap().into_inner().priority, 9);

    // The last member is replaced by one of the release before this one.
    level.store(6, Ordering::SeqCst);
    until(6).await;
    let declare = pb::DeclareSchedulesRequest {
        name: "namespaces/team/owners/a".into(),
        version: 1,
        ..Default::default()
    };
    let mut owners = pb::owner_service_client::OwnerServiceClient::new(channel.clone());
    assert_eq!(told(&owners.declare_schedules(declare).await.unwrap_err()).1, "FEATURE_LEVEL");
    let quartz = pb::Quartz { expression: "0 0 9 ? * 2-6".into(), allow_never: false };
    let include = vec![pb::Rule { rule: Some(pb::rule::Rule::Quartz(quartz)) }];
    let quartz = pb::CreateScheduleRequest {
        schedule: Some(pb::Schedule {
            timing: Some(pb::Timing { include, ..Default::default() }),
            ..schedule()
        }),
        ..creation("team", "quartz")
    };
    let refused = schedules.create_schedule(quartz.clone()).await.unwrap_err();
    assert_eq!(told(&refused), (Code::FailedPrecondition, "FEATURE_LEVEL".into()));
    assert!(
        refused.message().starts_with("quartz needs feature level 7, and the cluster is at 6"),
        "{refused}"
    );
    let one_off = |id: &str, seconds| {
        let include = vec![pb::Rule {
            rule: Some(pb::rule::Rule::AtTime(prost_types::Timestamp { seconds, nanos: 0 })),
        }];
        let schedule =
            Some(pb::Schedule { timing: Some(pb::Timing { include, ..Default::default() }), ..schedule() });
        pb::CreateScheduleRequest { schedule, allow_past: true, ..creation("team", id) }
    };
    let refused = schedules.create_schedule(one_off("past", 1_000_000_000)).await.unwrap_err();
    assert_eq!(told(&refused), (Code::FailedPrecondition, "FEATURE_LEVEL".into()));
    let taken_over =
        pb::CreateScheduleRequest { after_time: Some(Default::default()), ..creation("team", "over") };
    assert_eq!(told(&schedules.create_schedule(taken_over).await.unwrap_err()).1, "FEATURE_LEVEL");
    schedules.create_schedule(one_off("future", 4_000_000_000)).await.unwrap();
    let mut receivers = pb::channel_service_client::ChannelServiceClient::new(channel.clone());
    let paging = channels::putting(pb::channel::Receiver::Pagerduty(pb::channel::PagerDuty {
        routing_key: "k".into(),
        url: String::new(),
    }));
    // Only a check: a stored channel could send to PagerDuty.
    let paging = pb::PutChannelRequest { validate_only: true, ..paging };
    let refused = receivers.put_channel(paging.clone()).await.unwrap_err();
    assert!(
        refused.message().starts_with("a channel needs feature level 7, and the cluster is at 6"),
        "{refused}"
    );

    // The last member is replaced by one of this release. The level then rises by itself.
    level.store(belfry_core::FEATURE_LEVEL, Ordering::SeqCst);
    until(belfry_core::FEATURE_LEVEL).await;
    schedules.create_schedule(quartz).await.unwrap();
    receivers.put_channel(paging).await.unwrap();
    schedules.create_schedule(since_success("all")).await.unwrap();
    let updated = schedules.update_schedule(newer).await.unwrap().into_inner();
    assert_eq!(
        (updated.priority, updated.policies.unwrap().window_policy()),
        (9, pb::WindowPolicy::SinceSuccess)
    );
    let mut cluster = ClusterServiceClient::new(channel.clone());
    let status = cluster.get_cluster_status(pb::GetClusterStatusRequest {}).await.unwrap().into_inner();
    assert_eq!(status.feature_level, belfry_core::FEATURE_LEVEL);
    for node in nodes {
        node.stop().await;
    }
}
