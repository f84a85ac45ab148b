//! A successor of an executor of Jobs that panics. The scenarios in `tests/hosts/kubernetes` cover the ordinary take-over.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use belfry_executor::{ClusterAccess, JobHandler};
use belfry_sdk::executor::{Executor, ExecutorBuilder, Summary};
use belfry_sdk::transport::Dialer;
use belfry_sdk::{Client, pb};
use belfry_tests::by_hand::{trigger, wait_for};
use belfry_tests::cluster::Cluster;
use belfry_tests::kubernetes::ApiServer;
use pb::run::State;
use tokio::task::JoinHandle;

struct Site {
    cluster: Cluster,
    client: Client,
    server: ApiServer,
}

impl Site {
    async fn start() -> Self {
        let cluster = Cluster::start(1, "").await.unwrap();
        cluster.wait_for_leader().await.unwrap();
        let client = cluster.client().unwrap();
        Self { cluster, client, server: ApiServer::start().await.unwrap() }
    }

    /// Runs a Job whose pod works until it is told to end, and waits until it does.
    async fn begin(&self, schedule: &str) -> String {
        let manifest = r#"{"apiVersion": "batch/v1", "kind": "Job", "spec": {"template": {"spec": {"containers": [{"name": "main", "image": "works"}]}}}}"#;
        let create = [
            "schedule",
            "create",
            schedule,
            "--cron",
            "0 0 29 2 *",
            "--handler",
            "job",
            "--payload",
            manifest,
        ];
        self.cluster.cli(&[1], &create).await.unwrap().ok().unwrap();
        let name = format!("namespaces/default/schedules/{schedule}");
        let before = self.server.started().len();
        let run = trigger(&self.client, &pb::Schedule { name, ..Default::default() }).await.unwrap();
        self.server.until(|server| server.started().len() > before).await;
        run
    }

    /// Starts an executor of Jobs whose successors are changed by `adapt`. Aborting the task kills it.
    fn executor(
        &self,
        adapt: impl Fn(ExecutorBuilder) -> ExecutorBuilder + Send + Sync + 'static,
    ) -> JoinHandle<Summary> {
        let (client, endpoints, access) =
            (self.client.clone(), self.cluster.endpoints(), ClusterAccess::Address(self.server.url()));
        tokio::spawn(async move {
            let handler = JobHandler::new(&access, vec!["apps".to_owned()]).unwrap();
            let handler = handler.absent_for(Duration::from_millis(200));
            let describe = || -> ExecutorBuilder {
                Executor::builder()
                    .all_namespaces()
                    .endpoints(endpoints.clone())
                    .slots(4)
                    .grace(Duration::ZERO)
            };
            let executor = belfry_executor::jobs(describe(), handler.clone()).build().unwrap();
            let id = executor.id().to_owned();
            let connected = || async {
                let status = client.get_cluster_status(pb::GetClusterStatusRequest {}).await.ok()?;
                Some(BTreeSet::from_iter(status.executors.into_iter().map(|executor| executor.executor_id)))
            };
            tokio::select! {
                summary = executor.run(std::future::pending()) => summary.unwrap(),
                never = handler.take_up(&id, &client, || adapt(describe()), connected) => match never {},
            }
        })
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_successor_that_panics_is_followed_by_another() {
    let site = Site::start().await;
    let first = site.executor(|successor| successor);
    let run = site.begin("report").await;
    first.abort();
    let is_first = AtomicBool::new(true);
    let second = site.executor(move |successor| {
        let panics = Dialer::by(Arc::new(|_| panic!("the first successor breaks")));
        if is_first.swap(false, Ordering::Relaxed) { successor.dialer(panics) } else { successor }
    });
    site.server.finish();
    wait_for(&site.client, &run, &[State::Succeeded]).await.unwrap();
    assert_eq!((site.server.started().len(), second.is_finished()), (1, false));
    second.abort();
}
