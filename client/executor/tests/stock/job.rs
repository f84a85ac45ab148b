//! The handler `job`, with a small API server that fails on demand.

use std::time::Duration;

use belfry_executor::{ClusterAccess, JobHandler};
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

fn requested(grace: Duration) -> Cancellation {
    Cancellation::Requested { reason: "by ann".to_owned(), grace }
}

#[tokio::test]
async fn a_job_is_created_followed_and_taken_away_once_the_end_is_reported() {
    let server = ApiServer::start().await.unwrap();
    let run = run("works");
    let (ended, ()) = tokio::join!(outcome(&server, run.clone()), async {
        server.until(|server| server.calls().contains(&"watch jobs".to_owned())).await;
        server.finish(0);
    });
    assert_eq!(ended, SUCCESS);
    let name = server.started().remove(0);
    assert_eq!(run.output.bytes(), format!("log of {name}\n"));
    assert_eq!(run.latest_progress().unwrap(), format!("pod {name}-x7x7x on node-1"));
    assert_eq!(server.jobs().len(), 1, "it is the proof until the end is reported");
    run.report_trial();
    server.until(|server| server.jobs().is_empty()).await;
    assert_eq!(server.started().len(), 1);
}

#[tokio::test]
async fn pods_are_found_where_the_manifest_has_a_selector_of_its_own() {
    let server = ApiServer::start().await.unwrap();
    let mut own = manifest("exit-3");
    own["spec"]["manualSelector"] = json!(true);
    let run = RunContext::for_trial(run("").run, own.to_string());
    assert!(matches!(outcome(&server, run.clone()).await, Outcome::Failed { exit_code: Some(3), .. }));
    assert!(run.output.bytes().starts_with(b"log of "));
}

#[tokio::test]
async fn a_failure_says_why() {
    let server = ApiServer::start().await.unwrap();
    for (image, exit_code, message) in [
        ("exit-3", 3, "exit code 3"),
        ("out-of-memory", 137, "OOMKilled: it needed more memory than its limit"),
    ] {
        let mut run = run(image);
        run.idempotency_key = image.to_owned();
        let expected = Outcome::Failed { exit_code: Some(exit_code), message: message.to_owned() };
        assert_eq!(outcome(&server, run).await, expected);
    }
}

#[tokio::test]
async fn what_kubernetes_does_not_take_fails_for_good_and_names_the_field() {
    let server = ApiServer::start().await.unwrap();
    for (payload, words) in [
        (json!({"kind": "Job"}), "apiVersion: is missing"),
        (manifest(""), "spec.template.spec.containers[0].image: Required value"),
    ] {
        let run = RunContext::for_trial(run("").run, payload.to_string());
        let ended = outcome(&server, run).await;
        let Outcome::FailedForGood { exit_code: None, message } = ended else { panic!("{ended:?}") };
        assert!(message.contains(words), "{message}");
    }
    assert!(server.started().is_empty());
}

#[tokio::test]
async fn a_cancel_deletes_the_job_and_says_whether_its_pods_are_gone() {
    for (image, words) in [
        ("works", "its Job and its pods are gone"),
        ("stubborn", "is being deleted, and its pods were not gone in time"),
        (
            "missing",
            "its Job and its pods are gone; before that: ImagePullBackOff since 0 seconds: missing: not found",
        ),
    ] {
        let server = ApiServer::start().await.unwrap();
        let run = run(image);
        let (ended, ()) = tokio::join!(outcome(&server, run.clone()), async {
            server.until(|server| server.calls().contains(&"watch jobs".to_owned())).await;
            run.cancel_trial(requested(Duration::ZERO));
        });
        let Outcome::Cancelled { exit_code: None, message } = ended else { panic!("{ended:?}") };
        assert!(message.contains(words), "{message}");
        let is_left = server.jobs().iter().any(|job| job["metadata"]["deletionTimestamp"].is_null());
        assert!(!is_left, "{image}");
    }
}

#[tokio::test]
async fn a_run_that_was_told_to_end_before_creates_nothing() {
    let server = ApiServer::start().await.unwrap();
    let run = run("works");
    run.cancel_trial(requested(Duration::from_secs(5)));
    assert!(matches!(outcome(&server, run).await, Outcome::NotStarted { .. }));
    assert!(server.calls().is_empty());
}

#[tokio::test]
async fn a_create_is_sent_only_while_the_lease_holds() {
    let server = ApiServer::start().await.unwrap();
    let mut run = run("works");
    run.lease = Duration::ZERO;
    assert!(matches!(outcome(&server, run).await, Outcome::NotStarted { .. }));
    assert!(server.calls().is_empty());
}

#[tokio::test]
async fn a_run_that_is_told_to_end_creates_nothing_any_more() {
    for (cancellation, words) in [
        (requested(Duration::ZERO), "it is not known whether its Job apps/report-"),
        (Cancellation::Draining, "if its Job was created, another executor"),
    ] {
        let server = ApiServer::start().await.unwrap();
        server.plan("create job", 0, Fault::Hangs { carried_out: false });
        let run = run("works");
        let (ended, ()) = tokio::join!(outcome(&server, run.clone()), async {
            server.hangs().await;
            run.cancel_trial(cancellation);
            server.heal();
        });
        let Outcome::Cancelled { message, .. } = ended else { panic!("{ended:?}") };
        assert!(message.starts_with(words), "{message}");
        assert_eq!(server.calls().iter().filter(|call| *call == "create job").count(), 1);
        assert!(server.started().is_empty());
    }
}

#[tokio::test]
async fn a_job_that_comes_through_after_a_cancel_is_deleted() {
    let server = ApiServer::start().await.unwrap();
    server.plan("create job", 0, Fault::Hangs { carried_out: true });
    server.plan("list jobs", 0, Fault::Hangs { carried_out: true });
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

#[tokio::test]
async fn a_job_is_found_whose_create_was_not_answered_also_when_there_is_no_room_for_another() {
    let server = ApiServer::start().await.unwrap();
    server.plan("create job", 0, Fault::Unanswered);
    server.plan("create job", 1, Fault::Busy(0));
    assert_eq!(outcome(&server, run("exit-0")).await, SUCCESS);
    assert_eq!(server.calls().iter().filter(|call| *call == "create job").count(), 2);
    assert_eq!(server.started().len(), 1);
}

#[tokio::test]
async fn a_job_that_succeeds_as_its_time_is_up_is_not_done_again() {
    let server = ApiServer::start().await.unwrap();
    let first = run("works");
    let (ended, ()) = tokio::join!(outcome(&server, first.clone()), async {
        server.until(|server| server.calls().contains(&"watch jobs".to_owned())).await;
        server.finish(0);
        first.cancel_trial(Cancellation::AttemptTimeout { timeout: Duration::from_secs(3600) });
    });
    assert!(matches!(ended, Outcome::SucceededWith { .. }), "{ended:?}");
    first.report_trial();
    let mut second = run("works");
    (second.attempt, second.max_attempts) = (2, 3);
    assert!(matches!(outcome(&server, second).await, Outcome::SucceededWith { .. }));
    assert_eq!((server.started().len(), server.jobs().len()), (1, 1));
}

#[tokio::test]
async fn a_job_that_cannot_be_deleted_in_time_is_deleted_later() {
    let server = ApiServer::start().await.unwrap();
    server.plan("delete job", 0, Fault::Hangs { carried_out: false });
    let run = run("works");
    let (ended, ()) = tokio::join!(outcome(&server, run.clone()), async {
        server.until(|server| server.calls().contains(&"watch jobs".to_owned())).await;
        run.cancel_trial(requested(Duration::ZERO));
    });
    let Outcome::Cancelled { message, .. } = ended else { panic!("{ended:?}") };
    assert!(message.starts_with("its Job could not be deleted in time"), "{message}");
    server.heal();
    server.until(|server| server.jobs().is_empty()).await;
}

#[tokio::test]
async fn another_attempt_waits_for_pods_whose_job_somebody_has_deleted() {
    let server = ApiServer::start().await.unwrap();
    let mut first = Box::pin(outcome(&server, run("works")));
    tokio::select! {
        ended = &mut first => panic!("{ended:?}"),
        () = server.until(|server| !server.started().is_empty()) => drop(first),
    }
    server.orphan_all();
    let looks = |server: &ApiServer| server.calls().iter().filter(|call| *call == "list pods").count();
    let before = looks(&server);
    let mut second = run("exit-0");
    (second.attempt, second.max_attempts) = (2, 3);
    let (ended, ()) = tokio::join!(outcome(&server, second), async {
        server.until(|server| looks(server) >= before + 2).await;
        assert_eq!(server.started().len(), 1);
        server.kill();
    });
    assert_eq!((ended, server.started().len()), (SUCCESS, 2));
}

#[tokio::test]
async fn another_attempt_begins_when_the_pods_of_the_former_one_are_gone() {
    let server = ApiServer::start().await.unwrap();
    let mut first = Box::pin(outcome(&server, run("stubborn")));
    tokio::select! {
        ended = &mut first => panic!("{ended:?}"),
        () = server.until(|server| !server.started().is_empty()) => drop(first),
    }
    let mut second = run("exit-0");
    (second.attempt, second.max_attempts) = (2, 3);
    let (ended, ()) = tokio::join!(outcome(&server, second), async {
        let is_deleted = |job: &Value| !job["metadata"]["deletionTimestamp"].is_null();
        server.until(|server| server.jobs().iter().any(is_deleted)).await;
        assert_eq!(server.started().len(), 1);
        server.kill();
    });
    assert_eq!((ended, server.started().len()), (SUCCESS, 2));
}

#[tokio::test]
async fn what_a_lost_attempt_has_done_is_not_done_again() {
    let server = ApiServer::start().await.unwrap();
    server.plan("list jobs", 0, Fault::Hangs { carried_out: true });
    tokio::select! {
        ended = outcome(&server, run("exit-0")) => panic!("{ended:?}"),
        () = server.hangs() => server.heal(),
    }
    let mut second = run("exit-0");
    (second.attempt, second.max_attempts) = (2, 3);
    let ended = outcome(&server, second).await;
    assert!(
        matches!(&ended, Outcome::SucceededWith { message, .. } if message.starts_with("a former attempt had"))
    );
    assert_eq!(server.started().len(), 1);
}

#[tokio::test]
async fn a_pod_that_its_node_refuses_is_tried_again_as_the_same_attempt() {
    let server = ApiServer::start().await.unwrap();
    let first = run("rejected");
    let message = "its pod never started: OutOfcpu: Pod was rejected".to_owned();
    assert_eq!(outcome(&server, first.clone()).await, Outcome::NotStarted { message });
    assert!(server.jobs().is_empty(), "its name is free");
    first.report_trial();
    assert_eq!((outcome(&server, run("exit-0")).await, server.started().len()), (SUCCESS, 1));
    assert_eq!(server.calls().iter().filter(|call| *call == "delete job").count(), 1);
}

#[tokio::test]
async fn a_job_without_a_started_pod_at_its_timeout_never_began() {
    for (image, never_began) in [("over-quota", true), ("missing", true), ("works", false)] {
        let server = ApiServer::start().await.unwrap();
        let run = run(image);
        let (ended, ()) = tokio::join!(outcome(&server, run.clone()), async {
            server.until(|server| server.calls().contains(&"watch jobs".to_owned())).await;
            run.cancel_trial(Cancellation::AttemptTimeout { timeout: Duration::from_secs(3600) });
        });
        assert_eq!(matches!(ended, Outcome::NotStarted { .. }), never_began, "{image}: {ended:?}");
        assert!(server.jobs().is_empty());
    }
}

#[tokio::test]
async fn an_evicted_pod_that_ends_with_0_is_no_success() {
    for is_removed in [false, true] {
        let server = ApiServer::start().await.unwrap();
        let run = run("works");
        let watches = |server: &ApiServer| server.calls().iter().filter(|call| *call == "watch jobs").count();
        let (ended, ()) = tokio::join!(outcome(&server, run.clone()), async {
            server.until(|server| watches(server) == 1).await;
            server.evict();
            server.until(|server| watches(server) == 2).await;
            if is_removed { server.finish_and_remove() } else { server.finish(0) }
        });
        assert!(
            matches!(&ended, Outcome::Failed { message, .. } if message.starts_with("evicted")),
            "{ended:?}"
        );
        assert_eq!(run.detail(), Detail::Unknown);
    }
}

#[tokio::test]
async fn a_job_that_somebody_deletes_has_no_known_result() {
    let server = ApiServer::start().await.unwrap();
    let run = run("works");
    let (ended, ()) = tokio::join!(outcome(&server, run.clone()), async {
        server.until(|server| server.calls().contains(&"watch jobs".to_owned())).await;
        server.delete_all();
    });
    assert!(
        matches!(ended, Outcome::Failed { message, .. } if message.starts_with("somebody deleted its Job"))
    );
    assert_eq!(run.detail(), Detail::Unknown);
}

#[tokio::test]
async fn faults_of_the_api_server_start_nothing_twice_and_end_nothing() {
    for (call, fault) in [
        ("create job", Fault::Status(500)),
        ("create job", Fault::Busy(0)),
        ("create job", Fault::FailsAfterwards),
        ("create job", Fault::Unanswered),
        ("list jobs", Fault::Status(503)),
        ("list pods", Fault::Unanswered),
        ("watch jobs", Fault::Status(410)),
        ("watch jobs", Fault::Unanswered),
        ("read log", Fault::Status(500)),
    ] {
        let server = ApiServer::start().await.unwrap();
        server.plan(call, 0, fault.clone());
        let (ended, ()) = tokio::join!(outcome(&server, run("works")), async {
            // Wait for the second watch if the first one fails.
            let watches =
                |server: &ApiServer| server.calls().iter().filter(|made| *made == "watch jobs").count();
            let wanted = if call == "watch jobs" { 2 } else { 1 };
            server.until(|server| watches(server) >= wanted).await;
            server.compact();
            server.finish(0);
        });
        assert_eq!((ended, server.started().len()), (SUCCESS, 1), "{call} {fault:?}");
    }
}

/// Kills the executor at each of its calls, before and after the API server has carried the call out. The
/// executor that goes on with the attempt must not start a second pod.
async fn kill_everywhere(attempt: u32, prepare: impl AsyncFn(&ApiServer)) {
    let this_attempt = |fencing_token| {
        let mut run = run("exit-0");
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
    assert!(killed >= 8, "create, list jobs, list pods, read log: {killed}");
}

#[tokio::test]
async fn an_attempt_starts_one_pod_wherever_its_executor_is_killed() {
    kill_everywhere(1, async |_| {}).await;
}

#[tokio::test]
async fn another_attempt_starts_one_pod_wherever_its_executor_is_killed() {
    let lose_the_first = async |server: &ApiServer| {
        tokio::select! {
            ended = outcome(server, run("works")) => panic!("{ended:?}"),
            () = server.until(|server| server.calls().contains(&"watch jobs".to_owned())) => {}
        }
    };
    kill_everywhere(2, lose_the_first).await;
}
