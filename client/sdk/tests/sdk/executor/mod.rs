//! The executor runtime, through faults of the network and of the leader.

mod drains;
mod ends;
mod leaders;
mod refusals;
mod runs;
mod successors;

use std::time::Duration;

use belfry_sdk::executor::{
    Cancellation, Claim, Executor, ExecutorBuilder, ExecutorError, Outcome, RunContext, Summary,
};
use belfry_sdk::pb;
use belfry_sdk::pb::completion::Result as RunResult;
use belfry_sdk::pb::executor_message::Message;
use belfry_sdk::pb::executor_reply::Message as Reply;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use crate::fake_leader::{FakeLeader, FakeSession};
use crate::network::in_memory;

/// An executor under test, and the runs whose outcome the test decides (handler `played`).
struct Subject {
    shutdown: CancellationToken,
    ended: JoinHandle<Result<Summary, ExecutorError>>,
    started: mpsc::Receiver<(RunContext, oneshot::Sender<Outcome>)>,
}

impl Subject {
    fn start(leader: &FakeLeader) -> Self {
        Self::start_with(leader, |builder| builder)
    }

    fn start_with(leader: &FakeLeader, adapt: impl FnOnce(ExecutorBuilder) -> ExecutorBuilder) -> Self {
        let (reports, started) = mpsc::channel(64);
        let played = move |run: RunContext| {
            let reports = reports.clone();
            async move {
                let (decide, decided) = oneshot::channel();
                reports.send((run, decide)).await.unwrap();
                decided.await.unwrap_or_else(|_| Outcome::failed("the test dropped the run"))
            }
        };
        let builder = Executor::builder()
            .all_namespaces()
            .endpoints([leader.endpoint.as_str()])
            .dialer(in_memory())
            .slots(4)
            .handler("played", played)
            .handler(
                "panics",
                |run: RunContext| async move { panic!("no such table: {}", run.run.schedule()) },
            )
            .handler("stuck", |_: RunContext| std::future::pending())
            .handler("patient", |run: RunContext| async move {
                run.cancelled.cancelled().await;
                Outcome::failed("stopped when asked")
            })
            .handler("chatty", |run: RunContext| async move {
                (0..20_000).for_each(|number| run.output.line(&format!("line {number}")));
                Outcome::SucceededWith { exit_code: 3, message: "m".repeat(5000) }
            });
        let executor = adapt(builder).build().unwrap();
        let shutdown = CancellationToken::new();
        let ended = tokio::spawn(executor.run(shutdown.clone().cancelled_owned()));
        Self { shutdown, ended, started }
    }

    async fn stop(self) -> Summary {
        self.shutdown.cancel();
        self.ended.await.unwrap().unwrap()
    }

    /// Waits for the next start of a played run.
    async fn next_start(&mut self) -> (RunContext, oneshot::Sender<Outcome>) {
        self.started.recv().await.unwrap()
    }
}

/// Starts an executor and its played run 7, whose token is 70.
async fn playing(leader: &mut FakeLeader) -> (Subject, FakeSession, RunContext, oneshot::Sender<Outcome>) {
    let mut subject = Subject::start(leader);
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "played"), 70).await;
    let (run, decide) = subject.next_start().await;
    (subject, session, run, decide)
}

fn grant(run_id: u64, handler: &str) -> pb::Grant {
    pb::Grant {
        run_id,
        run: format!("namespaces/n/schedules/s/runs/{run_id}"),
        attempt: 1,
        idempotency_key: format!("key-{run_id}"),
        handler: handler.to_owned(),
        attempt_timeout_ms: 3_600_000,
        lease_duration_ms: 30_000,
        ..Default::default()
    }
}
