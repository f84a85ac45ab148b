//! Runs as Jobs of Kubernetes, with a real cluster and a small API server: a Job goes on when its executor
//! ends, and the next executor reports its result.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use belfry_executor::{ClusterAccess, JobHandler};
use belfry_sdk::executor::{Executor, ExecutorBuilder, Summary};
use belfry_sdk::transport::Dialer;
use belfry_sdk::{Client, pb};
use belfry_tests::binary;
use belfry_tests::by_hand::{trigger, wait_for};
use belfry_tests::cluster::Cluster;
use belfry_tests::kubernetes::ApiServer;
use pb::run::State;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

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
    async fn begin(&self, schedule: &str, lease_seconds: i64) -> String {
        let manifest = r#"{"apiVersion": "batch/v1", "kind": "Job", "spec": {"template": {"spec": {"containers": [{"name": "main", "image": "works"}]}}}}"#;
        let lease = format!("{lease_seconds}s");
        let create = [
            "schedule",
            "create",
            schedule,
            "--cron",
            "0 0 29 2 *",
            "--lease",
            &lease,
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

    /// Starts an executor of Jobs. Aborting the task kills it.
    fn executor(&self, shutdown: CancellationToken) -> JoinHandle<Summary> {
        self.executor_with(shutdown, |successor| successor)
    }

    /// Starts an executor whose successors are changed by `adapt`.
    fn executor_with(
        &self,
        shutdown: CancellationToken,
        adapt: impl Fn(ExecutorBuilder) -> ExecutorBuilder + Send + Sync + 'static,
    ) -> JoinHandle<Summary> {
        let (client, endpoints, access) =
            (self.client.clone(), self.cluster.endpoints(), ClusterAccess::Address(self.server.url()));
        tokio::spawn(async move {
            let handler = JobHandler::new(&access, vec!["apps".to_owned()]).unwrap();
            let handler = handler.absent_for(Duration::from_millis(200));
            let describe = || -> ExecutorBuilder {
                Executor::builder().endpoints(endpoints.clone()).slots(4).grace(Duration::ZERO)
            };
            let executor = belfry_executor::jobs(describe(), handler.clone()).build().unwrap();
            let id = executor.id().to_owned();
            let connected = || async {
                let status = client.get_cluster_status(pb::GetClusterStatusRequest {}).await.ok()?;
                Some(BTreeSet::from_iter(status.executors.into_iter().map(|executor| executor.executor_id)))
            };
            tokio::select! {
                summary = executor.run(shutdown.cancelled_owned()) => summary.unwrap(),
                never = handler.take_up(&id, &client, || adapt(describe()), connected) => match never {},
            }
        })
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_outlives_its_executor_and_the_next_one_reports_it() {
    let site = Site::start().await;
    let first = site.executor(CancellationToken::new());
    let held = site.begin("held", 30).await;
    let lost = site.begin("lost", 2).await;
    let cancelled = site.begin("cancelled", 30).await;
    first.abort();
    // The lease ends before another executor goes on with the run.
    wait_for(&site.client, &lost, &[State::Unknown]).await.unwrap();

    let shutdown = CancellationToken::new();
    let second = site.executor(shutdown.clone());
    let request = pb::CancelRunRequest {
        name: cancelled.clone(),
        actor: "ann".to_owned(),
        reason: "wrong data".to_owned(),
        ..Default::default()
    };
    site.client.cancel_run(request).await.unwrap();
    wait_for(&site.client, &cancelled, &[State::Cancelled]).await.unwrap();
    site.server.finish(0);
    for run in [&held, &lost] {
        let run = wait_for(&site.client, run, &[State::Succeeded]).await.unwrap();
        assert_eq!(run.attempt, 1);
    }
    assert_eq!(site.server.started().len(), 3);
    shutdown.cancel();
    second.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_executor_that_is_told_to_stop_leaves_its_jobs_to_the_next_one() {
    let site = Site::start().await;
    let shutdown = CancellationToken::new();
    let first = site.executor(shutdown.clone());
    let run = site.begin("report", 30).await;
    shutdown.cancel();
    let summary = first.await.unwrap();
    assert_eq!((summary.left, summary.undelivered, summary.failed), (1, 0, 0));
    let second = site.executor(CancellationToken::new());
    site.server.finish(3);
    let run = wait_for(&site.client, &run, &[State::Failed, State::Unknown]).await.unwrap();
    assert_eq!((run.state(), run.exit_code, run.message.as_str()), (State::Failed, Some(3), "exit code 3"));
    assert_eq!(site.server.started().len(), 1);
    second.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_successor_that_panics_is_followed_by_another() {
    let site = Site::start().await;
    let first = site.executor(CancellationToken::new());
    let run = site.begin("report", 30).await;
    first.abort();
    let is_first = AtomicBool::new(true);
    let second = site.executor_with(CancellationToken::new(), move |successor| {
        let panics = Dialer::by(Arc::new(|_| panic!("the first successor breaks")));
        if is_first.swap(false, Ordering::Relaxed) { successor.dialer(panics) } else { successor }
    });
    site.server.finish(0);
    wait_for(&site.client, &run, &[State::Succeeded]).await.unwrap();
    assert_eq!((site.server.started().len(), second.is_finished()), (1, false));
    second.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_runs_jobs() {
    let mut site = Site::start().await;
    let endpoints = site.cluster.endpoints().join(",");
    let url = site.server.url();
    let arguments =
        ["executor", "--jobs", "--endpoint", &endpoints, "--kube-server", &url, "--kube-namespace", "apps"];
    let program = binary::belfry().unwrap();
    site.cluster.start_executor_of("jobs", &program, &arguments.map(str::to_owned)).unwrap();
    let run = site.begin("report", 30).await;
    site.server.finish(0);
    let run = wait_for(&site.client, &run, &[State::Succeeded, State::Failed]).await.unwrap();
    assert_eq!((run.state(), run.exit_code), (State::Succeeded, Some(0)));
    assert!(run.output_tail.starts_with(b"log of report-"), "{run:?}");
    // The Job is deleted once its end is recorded.
    site.server.until(|server| server.jobs().is_empty()).await;
    site.cluster.stop_executor("jobs").await.unwrap();
}
