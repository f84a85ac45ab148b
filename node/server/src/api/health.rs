//! `grpc.health.v1`: each service is SERVING while this node knows a leader and is not stopping.
//!
//! Each answer reads the current leadership; no copy of it could lag behind.
//!
//! The SDKs learn of elections from a watch (LOOKOUT-1). So it repeats SERVING for each new leader, and a header has the
//! age of the first one.

use std::pin::Pin;

use belfry_proto::LEADER_AGE_HEADER;
use futures_util::{Stream, StreamExt as _};
use tokio_stream::wrappers::WatchStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::Health;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use tokio::sync::watch;
use tokio::time::Instant;

use crate::raft::Leadership;

/// Services that can be queried. The empty name stands for all of them.
const SERVICES: [&str; 5] = [
    "",
    "belfry.v1.ScheduleService",
    "belfry.v1.RunService",
    "belfry.v1.ExecutorService",
    "belfry.v1.ClusterService",
];

/// The health service of a node.
#[derive(Clone, Debug)]
pub(super) struct NodeHealth {
    leadership: watch::Receiver<Leadership>,
    changed_at: watch::Receiver<Instant>,
    stop: CancellationToken,
}

impl NodeHealth {
    pub(super) fn new(
        leadership: watch::Receiver<Leadership>,
        changed_at: watch::Receiver<Instant>,
        stop: CancellationToken,
    ) -> Self {
        Self { leadership, changed_at, stop }
    }
}

fn status(leadership: &Leadership, stop: &CancellationToken) -> ServingStatus {
    let leader_known = match leadership {
        Leadership::Leader { .. } => true,
        Leadership::Follower { leader } => leader.is_some(),
    };
    if leader_known && !stop.is_cancelled() { ServingStatus::Serving } else { ServingStatus::NotServing }
}

fn response(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}

#[tonic::async_trait]
impl Health for NodeHealth {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        let service = &request.get_ref().service;
        if !SERVICES.contains(&service.as_str()) {
            // Cut the name, because the message travels in headers.
            let shown: String = service.chars().take(80).collect();
            return Err(Status::not_found(format!("no service named {shown}")));
        }
        let status = status(&self.leadership.borrow(), &self.stop);
        Ok(Response::new(response(status)))
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        if !SERVICES.contains(&request.get_ref().service.as_str()) {
            // The protocol wants a stream that reports SERVICE_UNKNOWN, because the service may appear later.
            let unknown = tokio_stream::once(Ok(response(ServingStatus::ServiceUnknown)));
            return Ok(Response::new(Box::pin(unknown.chain(tokio_stream::pending()))));
        }
        let stop = self.stop.clone();
        let mut leadership = self.leadership.clone();
        // Read the status before the age, so that no election falls between the header and the stream.
        let first = status(&leadership.borrow_and_update(), &stop);
        let age_ms = u64::try_from(self.changed_at.borrow().elapsed().as_millis()).unwrap_or(u64::MAX);
        let later = WatchStream::from_changes(leadership).map(move |leadership| status(&leadership, &stop));
        let changes = tokio_stream::once(first).chain(later);
        let stopped = self.stop.clone();
        let stopping = futures_util::stream::once(async { response(ServingStatus::NotServing) });
        let watched = changes.map(response).take_until(stopped.cancelled_owned()).chain(stopping);
        let mut answer = Response::<Self::WatchStream>::new(Box::pin(watched.map(Ok)));
        answer.metadata_mut().insert(LEADER_AGE_HEADER, age_ms.into());
        Ok(answer)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::raft::{Member, NodeId};

    #[belfry_limit::test(paused)]
    async fn a_watch_tells_the_age_of_the_leader_and_each_new_one() {
        let led_by = |id| Leadership::Follower { leader: Some((NodeId(id), Member::default())) };
        let (leadership, watched) = watch::channel(led_by(1));
        let health = NodeHealth::new(watched, watch::channel(Instant::now()).1, CancellationToken::new());
        tokio::time::advance(Duration::from_secs(7)).await;
        let answer = health.watch(Request::new(HealthCheckRequest::default())).await.unwrap();
        assert_eq!(answer.metadata().get(LEADER_AGE_HEADER).unwrap(), "7000");
        leadership.send_replace(led_by(2));
        drop(leadership);
        let statuses: Vec<_> = answer.into_inner().map(|it| it.unwrap().status()).collect().await;
        assert_eq!(statuses, [ServingStatus::Serving, ServingStatus::Serving, ServingStatus::NotServing]);
    }
}
