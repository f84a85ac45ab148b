//! The handler `job` under faults that a real API server cannot be made to show. `tests/hosts/kubernetes` has the other cases.

use std::time::Duration;

use belfry_executor::{ClusterAccess, JobHandler};
use belfry_kube::access::Access;
use belfry_kube::api::Api;
use belfry_kube::mirror::Mirror;
use belfry_kube::objects::Job;
use belfry_sdk::executor::{Cancellation, Handler as _, Outcome, RunContext, RunName};
use belfry_sdk::pb::completion::Detail;
use belfry_tests::kubernetes::{ApiServer, Fault};
use serde_json::{Value, json};

const SUCCESS: Outcome = Outcome::SucceededWith { exit_code: 0, message: String::new() };

/// Runs an attempt in an executor of its own. Dropping the future acts like killing the executor.
async fn outcome(server: &ApiServer, run: RunContext) -> Outcome {
    let access = ClusterAccess::Address(server.url());
    JobHandler::new(&access, vec!["apps".to_owned()]).unwrap().run(run).await
}

fn manifest(image: &str) -> Value {
    let containers = json!([{"name": "main", "image": image}]);
    json!({"apiVersion": "batch/v1", "kind": "Job", "spec": {"template": {"spec": {"containers": containers}}}})
}

/// The first attempt of a run. The name of the image tells its pod how to behave.
fn run(image: &str) -> RunContext {
    let name = RunName::parse("namespaces/n/schedules/report/runs/r".to_owned()).unwrap();
    RunContext::for_trial(name, manifest(image).to_string())
}

/// Creates a Job that belongs to no run, and returns the client.
async fn with_job(server: &ApiServer, image: &str, metadata: Value) -> Api {
    let api = Api::new(Access::of(&ClusterAccess::Address(server.url())).unwrap());
    let mut job = manifest(image);
    job["metadata"] = metadata;
    api.create::<Job>("apps", &job).await.unwrap();
    api
}

/// Completes when the handler follows a pod.
async fn is_followed(server: &ApiServer) {
    server.until(|server| count(server, "read log") > 0).await;
}

fn count(server: &ApiServer, call: &str) -> usize {
    server.calls().iter().filter(|made| *made == call).count()
}

fn requested(grace: Duration) -> Cancellation {
    Cancellation::Requested { reason: "by ann".to_owned(), grace }
}

#[belfry_limit::test]
async fn a_run_that_was_told_to_end_before_creates_nothing() {
    let server = ApiServer::start().await.unwrap();
    let run = run("works");
    run.cancel_trial(requested(Duration::from_secs(5)));
    assert!(matches!(outcome(&server, run).await, Outcome::NotStarted { .. }));
    assert_eq!(count(&server, "create jobs"), 0);
}

#[belfry_limit::test]
async fn a_create_is_sent_only_while_the_lease_holds() {
    let server = ApiServer::start().await.unwrap();
    let mut run = run("works");
    run.lease = Duration::ZERO;
    assert!(matches!(outcome(&server, run).await, Outcome::NotStarted { .. }));
    assert_eq!(count(&server, "create jobs"), 0);
}

#[belfry_limit::test]
async fn a_run_that_is_told_to_end_creates_nothing_any_more() {
    for (cancellation, words) in [
        (requested(Duration::ZERO), "it is not known whether its Job apps/report-"),
        (Cancellation::Draining, "if its Job was created, another executor"),
    ] {
        let server = ApiServer::start().await.unwrap();
        server.plan("create jobs", 0, Fault::Hangs { carried_out: false });
        let run = run("works");
        let (ended, ()) = tokio::join!(outcome(&server, run.clone()), async {
            server.hangs().await;
            run.cancel_trial(cancellation);
            server.heal();
        });
        let Outcome::Cancelled { message, .. } = ended else { panic!("{ended:?}") };
        assert!(message.starts_with(words), "{message}");
        assert_eq!(count(&server, "create jobs"), 1);
        assert!(server.started().is_empty());
    }
}

#[belfry_limit::test]
async fn a_job_that_comes_through_after_a_cancel_is_deleted() {
    let server = ApiServer::start().await.unwrap();
    server.plan("create jobs", 0, Fault::Hangs { carried_out: true });
    server.plan("get jobs", 0, Fault::Hangs { carried_out: true });
    let run = run("works");
    let (ended, ()) = tokio::join!(outcome(&server, run.clone()), async {
        server.hangs().await;
        run.cancel_trial(requested(Duration::ZERO));
    });
    assert!(matches!(ended, Outcome::Cancelled { .. }), "{ended:?}");
    server.heal();
    server.until(|server| server.jobs().is_empty()).await;
    assert_eq!(server.started().len(), 1);
}

#[belfry_limit::test]
async fn a_job_is_found_whose_create_was_not_answered_also_when_there_is_no_room_for_another() {
    let server = ApiServer::start().await.unwrap();
    server.plan("create jobs", 0, Fault::Unanswered);
    server.plan("create jobs", 1, Fault::Busy(0));
    assert_eq!(outcome(&server, run("done")).await, SUCCESS);
    assert_eq!(count(&server, "create jobs"), 2);
    assert_eq!(server.started().len(), 1);
}

#[belfry_limit::test]
async fn a_job_that_succeeds_as_its_time_is_up_has_succeeded() {
    let server = ApiServer::start().await.unwrap();
    let mut first = run("works");
    first.max_attempts = 3;
    let (ended, ()) = tokio::join!(outcome(&server, first.clone()), async {
        is_followed(&server).await;
        server.finish();
        first.cancel_trial(Cancellation::AttemptTimeout { timeout: Duration::from_secs(3600) });
    });
    assert!(matches!(ended, Outcome::SucceededWith { .. }), "{ended:?}");
    first.report_trial();
    server.until(|server| server.jobs().is_empty()).await;
    assert_eq!(server.started().len(), 1);
}

#[belfry_limit::test]
async fn a_job_that_cannot_be_deleted_in_time_is_deleted_later() {
    let server = ApiServer::start().await.unwrap();
    server.plan("delete jobs", 0, Fault::Hangs { carried_out: false });
    let run = run("works");
    let (ended, ()) = tokio::join!(outcome(&server, run.clone()), async {
        is_followed(&server).await;
        run.cancel_trial(requested(Duration::ZERO));
    });
    let Outcome::Cancelled { message, .. } = ended else { panic!("{ended:?}") };
    assert!(message.starts_with("its Job could not be deleted in time"), "{message}");
    server.heal();
    server.until(|server| server.jobs().is_empty()).await;
}

#[belfry_limit::test]
async fn what_a_lost_attempt_has_done_is_not_done_again() {
    let server = ApiServer::start().await.unwrap();
    server.plan("create jobs", 0, Fault::Hangs { carried_out: true });
    tokio::select! {
        ended = outcome(&server, run("done")) => panic!("{ended:?}"),
        () = server.hangs() => server.heal(),
    }
    let mut second = run("done");
    (second.attempt, second.max_attempts) = (2, 3);
    let ended = outcome(&server, second).await;
    assert!(
        matches!(&ended, Outcome::SucceededWith { message, .. } if message.starts_with("an earlier attempt had"))
    );
    assert_eq!(server.started().len(), 1);
}

#[belfry_limit::test]
async fn a_job_that_an_evicted_pod_has_completed_is_no_proof_for_the_next_attempt() {
    let server = ApiServer::start().await.unwrap();
    let first = run("works");
    let (ended, ()) = tokio::join!(outcome(&server, first.clone()), async {
        is_followed(&server).await;
        server.evict();
    });
    assert!(matches!(&ended, Outcome::Failed { message, .. } if message.starts_with("evicted")), "{ended:?}");
    assert_eq!(first.detail(), Detail::Unknown);
    // The executor of the next attempt has never seen the pod.
    let mut second = run("done");
    (second.attempt, second.max_attempts) = (2, 2);
    assert_eq!((outcome(&server, second).await, server.started().len()), (SUCCESS, 2));
}

#[belfry_limit::test]
async fn a_mirror_catches_up_after_its_watch_has_failed() {
    for is_too_old in [false, true] {
        let server = ApiServer::start().await.unwrap();
        server.plan("watch jobs", 0, Fault::Unanswered);
        server.plan("watch jobs", 1, Fault::Status(503));
        let (ended, ()) = tokio::join!(outcome(&server, run("works")), async {
            is_followed(&server).await;
            if is_too_old { server.finish_and_compact() } else { server.finish() }
        });
        assert_eq!(ended, SUCCESS);
    }
}

#[belfry_limit::test]
async fn only_a_used_up_quota_of_jobs_deletes_a_kept_job() {
    for (message, deletions) in [
        ("exceeded quota: q, requested: count/jobs.batch=1", 1),
        ("exceeded quota: q, requested: count/pods=1", 0),
        ("status unknown for quota: q, resources: count/jobs.batch", 0),
    ] {
        let server = ApiServer::start().await.unwrap();
        let kept = json!({"name": "old", "namespace": "apps", "labels": {"belfry/kept": "succeeded"}});
        with_job(&server, "done", kept).await;
        server.plan("create jobs", 0, Fault::Forbidden(message));
        let mut run = run("done");
        // Such a run waits for the mirrors, so the kept Job is known at its first create.
        run.alone = true;
        assert_eq!(outcome(&server, run).await, SUCCESS);
        assert_eq!(count(&server, "delete jobs"), deletions, "{message}");
    }
}

#[belfry_limit::test]
async fn a_mirror_replays_until_no_change_arrives_and_only_then_lists() {
    let server = ApiServer::start().await.unwrap();
    let api = with_job(&server, "works", json!({"name": "report"})).await;
    server.plan("watch jobs", 0, Fault::Hangs { carried_out: false });
    let _jobs = Mirror::<Job>::start(&api, "apps");
    server.hangs().await;
    server.finish();
    server.heal();
    server.until(|server| count(server, "list jobs") == 2).await;
    // The watch that broke, a replay with the missed change, and one without any.
    assert_eq!(server.calls()[2..6], ["watch jobs", "watch jobs", "watch jobs", "list jobs"]);
}

/// MIRROR-3.
#[belfry_limit::test]
async fn a_mirror_forgets_a_job_that_a_restore_has_undone() {
    let server = ApiServer::start().await.unwrap();
    let api = with_job(&server, "works", json!({"name": "report"})).await;
    let jobs = Mirror::<Job>::start(&api, "apps");
    let changes = jobs.changes(|_| true);
    changes.next().await;
    // Only a watch shows this change.
    server.finish();
    changes.next().await;
    server.restore();
    server.until(|server| count(server, "list jobs") == 2).await;
    assert!(changes.next().await[0].is_deleted);
}

#[belfry_limit::test]
async fn faults_of_the_api_server_start_nothing_twice_and_end_nothing() {
    for (call, fault) in [
        ("create jobs", Fault::Status(500)),
        ("create jobs", Fault::Status(403)),
        ("create jobs", Fault::Busy(0)),
        ("create jobs", Fault::FailsAfterwards),
        ("create jobs", Fault::Unanswered),
        ("list jobs", Fault::Status(503)),
        ("list pods", Fault::Unanswered),
        ("watch pods", Fault::Status(410)),
        ("read log", Fault::Status(500)),
    ] {
        let server = ApiServer::start().await.unwrap();
        server.plan(call, 0, fault.clone());
        let run = run("works");
        let (ended, ()) = tokio::join!(outcome(&server, run.clone()), async {
            is_followed(&server).await;
            server.finish();
        });
        assert_eq!((ended, server.started().len()), (SUCCESS, 1), "{call} {fault:?}");
        assert_eq!(run.output.text(), format!("log of {}\n", server.started()[0]), "{call} {fault:?}");
    }
}

/// Kills the executor at each of its calls, before and after the API server has carried the call out. The
/// executor that goes on with the attempt must not start a second pod.
async fn kill_everywhere(attempt: u32, prepare: impl AsyncFn(&ApiServer)) {
    let this_attempt = |fencing_token| {
        let mut run = run("done");
        (run.attempt, run.max_attempts, run.fencing_token) = (attempt, attempt, fencing_token);
        run
    };
    let mut killed = 0;
    for calls_before in 0.. {
        let mut has_ended = false;
        for carried_out in [false, true] {
            let server = ApiServer::start().await.unwrap();
            prepare(&server).await;
            server.plan("", calls_before, Fault::Hangs { carried_out });
            tokio::select! {
                ended = outcome(&server, this_attempt(2)) => {
                    assert_eq!(ended, SUCCESS);
                    has_ended = true;
                }
                () = server.hangs() => killed += 1,
            }
            server.heal();
            assert_eq!(outcome(&server, this_attempt(3)).await, SUCCESS);
            let mut started = server.started();
            assert_eq!(started.len(), attempt as usize, "after {calls_before} calls, {carried_out}");
            started.dedup();
            assert_eq!(started.len(), attempt as usize, "each attempt has started one");
        }
        if has_ended {
            break;
        }
    }
    assert!(killed >= 8, "lists, watches, the create and the log: {killed}");
}

#[belfry_limit::test]
async fn an_attempt_starts_one_pod_wherever_its_executor_is_killed() {
    kill_everywhere(1, async |_| {}).await;
}

#[belfry_limit::test]
async fn another_attempt_starts_one_pod_wherever_its_executor_is_killed() {
    let lose_the_first = async |server: &ApiServer| {
        tokio::select! {
            ended = outcome(server, run("works")) => panic!("{ended:?}"),
            () = is_followed(server) => {}
        }
    };
    kill_everywhere(2, lose_the_first).await;
}
