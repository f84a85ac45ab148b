//! The health of a fake node. It is silent until the test says otherwise.

use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

#[derive(Clone, Default)]
pub(crate) struct FakeHealth {
    /// The age of the leader in milliseconds, or `None` while the node is silent.
    leader_age_ms: watch::Sender<Option<u64>>,
    /// The watches that were answered so far.
    watches: watch::Sender<usize>,
}

impl FakeHealth {
    pub(crate) fn service(&self) -> HealthServer<Self> {
        HealthServer::new(self.clone())
    }

    pub(crate) fn knows_old_leader(&self) {
        self.leader_age_ms.send_replace(Some(3_600_000));
    }

    pub(crate) fn finds_new_leader(&self) {
        self.leader_age_ms.send_replace(Some(0));
    }

    /// Waits for the first watch, and returns the number of watches.
    pub(crate) async fn watched(&self) -> usize {
        *self.watches.subscribe().wait_for(|count| *count > 0).await.unwrap()
    }
}

#[tonic::async_trait]
impl Health for FakeHealth {
    async fn check(&self, _: Request<HealthCheckRequest>) -> Result<Response<HealthCheckResponse>, Status> {
        Err(Status::unimplemented("no test calls this"))
    }

    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn watch(&self, _: Request<HealthCheckRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let mut ages = self.leader_age_ms.subscribe();
        let age_ms = ages.wait_for(Option::is_some).await.unwrap().unwrap();
        let leaders = tokio_stream::once(Some(age_ms)).chain(WatchStream::from_changes(ages));
        let serving = leaders.map(|_| Ok(HealthCheckResponse { status: ServingStatus::Serving.into() }));
        let mut answer = Response::new(serving.boxed());
        answer.metadata_mut().insert(belfry_proto::LEADER_AGE_HEADER, age_ms.into());
        self.watches.send_modify(|count| *count += 1);
        Ok(answer)
    }
}
