//! The handler `container`, with a small program in place of docker.

use std::path::Path;
use std::time::Duration;

use belfry_executor::{Allowance, ContainerHandler};
use belfry_sdk::executor::{Cancellation, Handler as _, Outcome, RunContext};
use belfry_sdk::pb;
use belfry_sdk::pb::completion::Detail;
use tempfile::TempDir;

use crate::command::Alive;
use crate::{run, shell};

/// A fake engine with its containers.
struct Docker(TempDir);

impl Docker {
    fn install() -> Self {
        let folder = tempfile::tempdir().unwrap();
        crate::install(&folder.path().join("docker"), include_str!("docker.sh"));
        Self(folder)
    }

    fn handler(&self) -> ContainerHandler {
        ContainerHandler::new(self.0.path().join("docker").to_str().unwrap())
    }

    async fn outcome(&self, run: RunContext) -> (Outcome, String) {
        let output = run.output.clone();
        let outcome = self.handler().run(run).await;
        (outcome, String::from_utf8_lossy(&output.bytes()).into_owned())
    }

    /// Turns the fault of this name on.
    fn set(&self, name: &str) {
        std::fs::write(self.0.path().join(name), "").unwrap();
    }

    /// Names of the containers that exist.
    fn containers(&self) -> Vec<String> {
        let entries = std::fs::read_dir(&self.0).unwrap().map(|entry| entry.unwrap());
        let folders = entries.filter(|entry| entry.file_type().unwrap().is_dir());
        folders.map(|entry| entry.file_name().into_string().unwrap()).collect()
    }
}

fn in_image(image: &str, command: pb::CommandTarget) -> RunContext {
    run(&pb::ContainerTarget { image: image.to_owned(), command: Some(command), ..Default::default() })
}

fn message(outcome: &Outcome) -> &str {
    match outcome {
        Outcome::Failed { message, .. } => message,
        other => panic!("{other:?}"),
    }
}

#[belfry_limit::test]
async fn a_limit_above_the_processors_of_the_host_gets_a_warning() {
    let docker = Docker::install();
    let with = |cpus_max| docker.handler().allowing(Allowance { cpus_max, ..Default::default() });
    assert_eq!(with(None).cpus_warning().await, None);
    assert_eq!(with(Some(200)).cpus_warning().await, None);
    assert!(with(Some(201)).cpus_warning().await.unwrap().ends_with("set it to 2 or less"));
}

#[belfry_limit::test]
async fn a_parameter_is_a_variable_and_no_part_of_the_command() {
    let docker = Docker::install();
    let run =
        in_image("backup:3", shell("echo \"$BELFRY_PARAM_DRY_RUN\"")).with_param("dry_run", "$(id); a=b");
    assert_eq!(docker.outcome(run).await.1, "$(id); a=b\n");
}

#[belfry_limit::test]
async fn exit_code_and_output_are_those_of_the_container() {
    let docker = Docker::install();
    let command = pb::CommandTarget {
        environment: [("WHOM".to_owned(), "old friend".to_owned())].into(),
        stdin: "and all".into(),
        ..shell("echo \"hello $WHOM, attempt $BELFRY_ATTEMPT of $BELFRY_SCHEDULE\"; cat; exit 3")
    };
    let (outcome, output) = docker.outcome(in_image("backup:3", command)).await;
    assert_eq!(outcome, Outcome::Failed { exit_code: Some(3), message: "exit code 3".to_owned() });
    assert_eq!(output, "hello old friend, attempt 1 of s\nand all");
    let (outcome, _) = docker.outcome(in_image("backup:3", shell("true"))).await;
    assert_eq!(outcome, Outcome::SucceededWith { exit_code: 0, message: String::new() });
    assert_eq!(docker.containers(), [""; 0], "CONTAINER-2");
}

#[belfry_limit::test]
async fn a_daemon_that_refuses_its_events_is_judged_by_exit_codes() {
    let docker = Docker::install();
    docker.set("proxied");
    let (outcome, _) = docker.outcome(in_image("backup:3", shell("true"))).await;
    assert_eq!(outcome, Outcome::SucceededWith { exit_code: 0, message: String::new() });
}

#[belfry_limit::test]
async fn what_cannot_start_says_why() {
    let docker = Docker::install();
    let (outcome, output) = docker.outcome(in_image("missing:1", shell("true"))).await;
    assert!(message(&outcome).ends_with("pull access denied for missing"), "{outcome:?}");
    assert!(output.contains("pull access denied"), "{output}");
    let argv = pb::CommandTarget { argv: vec!["no-such-program".to_owned()], ..Default::default() };
    let (outcome, _) = docker.outcome(in_image("backup:3", argv)).await;
    assert!(message(&outcome).starts_with("the container could not start: no-such-program"), "{outcome:?}");
    assert_eq!(docker.containers(), [""; 0]);

    let absent = ContainerHandler::new("/nowhere/docker");
    assert!(absent.check().await.unwrap_err().is_of_the_installation());
    let outcome = absent.run(in_image("backup:3", shell("true"))).await;
    assert!(message(&outcome).starts_with("cannot start \"/nowhere/docker\""), "{outcome:?}");
}

#[belfry_limit::test]
async fn a_daemon_that_restarts_only_delays_the_run() {
    for (fault, detail) in [("away", Detail::BlockedHere), ("leaves", Detail::Unspecified)] {
        let docker = Docker::install();
        docker.set(fault);
        let run = in_image("backup:3", shell("true"));
        let (outcome, _) = docker.outcome(run.clone()).await;
        assert!(matches!(outcome, Outcome::NotStarted { .. }), "{fault}: {outcome:?}");
        assert_eq!((run.detail(), docker.containers().len()), (detail, 0), "{fault}");
        let (outcome, _) = docker.outcome(in_image("backup:3", shell("true"))).await;
        assert!(matches!(outcome, Outcome::SucceededWith { .. }), "{fault}: {outcome:?}");
    }
}

#[belfry_limit::test]
async fn a_container_that_the_engine_has_lost_has_no_known_result() {
    let docker = Docker::install();
    docker.set("loses");
    let run = in_image("backup:3", shell("true"));
    let (outcome, _) = docker.outcome(run.clone()).await;
    assert_eq!(run.detail(), Detail::Unknown, "{outcome:?}");
}

#[belfry_limit::test]
async fn a_container_that_outlives_a_restart_of_the_daemon_has_its_own_end() {
    let docker = Docker::install();
    docker.set("restarts");
    let run = in_image("backup:3", shell("echo on it goes; exit 3"));
    let (outcome, output) = docker.outcome(run.clone()).await;
    assert_eq!(message(&outcome), "exit code 3");
    assert!(output.ends_with("on it goes\n"), "{output}");
    assert!(!run.is_left());
    assert_eq!(docker.containers(), [""; 0]);
}

#[belfry_limit::test(paused)]
async fn a_run_goes_elsewhere_if_the_engine_hangs() {
    let docker = Docker::install();
    docker.set("hangs");
    let (outcome, _) = docker.outcome(in_image("backup:3", shell("true"))).await;
    assert!(matches!(outcome, Outcome::NotStarted { .. }), "{outcome:?}");
}

/// CONTAINER-1.
#[belfry_limit::test]
async fn a_lease_starts_one_container() {
    let docker = Docker::install();
    let mut run = in_image("backup:3", shell("true"));
    run.idempotency_key = "01M-2026".to_owned();
    std::fs::create_dir(docker.0.path().join("belfry-01M-2026-1-1")).unwrap();
    let (outcome, _) = docker.outcome(run).await;
    assert!(message(&outcome).contains("Conflict"), "{outcome:?}");
    assert_eq!(docker.containers(), ["belfry-01M-2026-1-1"]);
}

/// A run that ignores SIGTERM, and a FIFO that shows whether it runs.
fn stubborn(fifo: &Path) -> (RunContext, Alive) {
    let alive = Alive::watch(fifo);
    let text = format!("trap '' TERM; exec > {fifo:?}; echo runs; while :; do sleep 1; done");
    (in_image("backup:3", shell(&text)), alive)
}

/// CONTAINER-2.
#[belfry_limit::test]
async fn a_run_that_is_to_end_takes_its_container_with_it() {
    let docker = Docker::install();
    let (run, alive) = stubborn(&docker.0.path().join("fifo"));
    let told = run.clone();
    let handler = docker.handler().kill_after(Duration::from_millis(10));
    let ended = tokio::spawn(async move { handler.run(run).await });
    alive.started.await.unwrap();
    told.cancel_trial(Cancellation::AttemptTimeout { timeout: Duration::from_secs(1) });
    let outcome = ended.await.unwrap();
    assert!(matches!(outcome, Outcome::Cancelled { .. }), "{outcome:?}");
    alive.gone.await.unwrap();
    assert_eq!(docker.containers(), [""; 0]);
}

/// CONTAINER-3.
#[belfry_limit::test]
async fn a_run_whose_container_cannot_be_killed_has_no_reported_end() {
    let docker = Docker::install();
    let (run, alive) = stubborn(&docker.0.path().join("fifo"));
    let told = run.clone();
    let handler = docker.handler().kill_after(Duration::from_millis(10));
    let ended = tokio::spawn({
        let handler = handler.clone();
        async move { handler.run(run).await }
    });
    alive.started.await.unwrap();
    docker.set("stuck");
    told.cancel_trial(Cancellation::AttemptTimeout { timeout: Duration::from_secs(1) });
    ended.await.unwrap();
    assert!(told.is_left());
    // The removal is tried again.
    std::fs::remove_file(docker.0.path().join("stuck")).unwrap();
    alive.gone.await.unwrap();
    tokio::task::spawn_blocking(move || handler.wait_until_removed()).await.unwrap();
    assert_eq!(docker.containers(), [""; 0]);
}

/// CONTAINER-4.
#[belfry_limit::test]
async fn an_attempt_ends_what_is_left_of_the_one_before() {
    let docker = Docker::install();
    let (run, alive) = stubborn(&docker.0.path().join("fifo"));
    let handler = docker.handler();
    let former = tokio::spawn(async move { handler.run(run).await });
    alive.started.await.unwrap();
    let mut run = in_image("backup:3", shell("true"));
    (run.attempt, run.fencing_token) = (2, 2);
    let (outcome, _) = docker.outcome(run).await;
    assert!(matches!(outcome, Outcome::SucceededWith { .. }), "{outcome:?}");
    alive.gone.await.unwrap();
    assert!(matches!(former.await.unwrap(), Outcome::Failed { .. }));
}

/// CONTAINER-2: the runtime drops the future of a run that does not end in time.
#[belfry_limit::test]
async fn a_run_that_is_dropped_takes_its_container_with_it() {
    let docker = Docker::install();
    let (run, alive) = stubborn(&docker.0.path().join("fifo"));
    let handler = docker.handler();
    let ended = tokio::spawn(async move { handler.run(run).await });
    alive.started.await.unwrap();
    ended.abort();
    alive.gone.await.unwrap();
}

#[belfry_limit::test]
async fn a_run_that_is_told_to_end_during_the_pull_was_not_started() {
    let docker = Docker::install();
    docker.set("hangs");
    let run = in_image("backup:3", shell("true"));
    run.cancel_trial(Cancellation::Draining);
    let (outcome, _) = docker.outcome(run).await;
    assert!(matches!(outcome, Outcome::NotStarted { .. }), "{outcome:?}");
}
