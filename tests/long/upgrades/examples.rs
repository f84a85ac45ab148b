//! The examples of the Rust SDK, as each release had them.
//!
//! They keep the default limit of a call, ten seconds, and `orders` stores 1000 reminders in one call. An unoptimised node does
//! not answer in time if other tests take its processor.

use std::process::Stdio;
use std::time::{Duration, Instant};

use belfry_sdk::{RunState, Schedule, pb};
use belfry_tests::cluster::{Cluster, PATIENCE};
use belfry_tests::examples::{example, offered};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

pub(crate) async fn the_examples_of_feature_level_6_run_as_they_did() {
    check_examples(["level_6_service", "level_6_orders", "level_6_long_executor"]).await;
}

pub(crate) async fn the_examples_of_feature_level_7_run_as_they_did() {
    check_examples(["level_7_service", "level_7_orders", "level_7_long_executor"]).await;
}

pub(crate) async fn the_examples_of_feature_level_8_run_as_they_did() {
    check_examples(["level_8_service", "level_8_orders", "level_7_long_executor"]).await;
}

pub(crate) async fn the_examples_of_feature_level_9_run_as_they_did() {
    check_examples(["level_9_service", "level_8_orders", "level_7_long_executor"]).await;
}

/// Runs the examples of a release. All Rust of its manual is cut from them. An example is kept once for each text,
/// under the first release that had it.
async fn check_examples(names @ [service, ..]: [&str; 3]) {
    let cluster = Cluster::start(1, "").await.unwrap();
    cluster.wait_for_level().await.unwrap();
    let client = cluster.client().unwrap();
    let program = |name| example(&cluster, name).unwrap();
    let programs = names.map(|name| program(name).stdout(Stdio::null()).spawn().unwrap());
    for handler in ["report", "charge", "copy"] {
        offered(&client, handler).await.unwrap();
    }
    let now = program(service).arg("now").output().await.unwrap();
    let printed = String::from_utf8(now.stdout).unwrap();
    assert!(now.status.success() && printed.starts_with("the report of team sales for 20"), "{printed}");
    let run = client.trigger("order-2000").wait(PATIENCE).await.unwrap();
    assert_eq!(run.output(), "order 2000: paid 500 cents by order-2000\n", "{run}");

    client.ensure(Schedule::by_hand().handler("copy", &())).await.unwrap();
    let name = client.trigger("copy").await.unwrap().name().to_owned();
    let get = pb::GetRunRequest { name: name.clone() };
    let start = Instant::now();
    while client.get_run(get.clone()).await.unwrap().state() != RunState::Running {
        assert!(start.elapsed() < PATIENCE, "{name} does not begin");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let cancel =
        pb::CancelRunRequest { name: name.clone(), reason: "enough".to_owned(), ..Default::default() };
    client.cancel_run(cancel).await.unwrap();
    assert_eq!(client.wait(&name, PATIENCE).await.unwrap().state(), RunState::Cancelled);
    for mut program in programs {
        kill(Pid::from_raw(program.id().unwrap() as i32), Signal::SIGTERM).unwrap();
        assert!(program.wait().await.unwrap().success());
    }
}
