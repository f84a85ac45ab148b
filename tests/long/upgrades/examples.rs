//! The examples of the Rust SDK, as the last release had them. `examples.sh` builds them.
//!
//! They keep the default limit of a call, ten seconds, and `orders` stores 1000 reminders in one call. An unoptimised node does
//! not answer in time if other tests take its processor.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use belfry_sdk::{RunState, Schedule, pb};
use belfry_tests::cluster::{Cluster, PATIENCE};
use belfry_tests::examples::{command, offered};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::process::Command;

/// All Rust of the release's manual is cut from these examples.
pub(crate) async fn the_examples_of_the_last_release_run_as_they_did() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/long/upgrades/examples.sh");
    let built = Command::new(script).output().await.unwrap();
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    let folder = String::from_utf8(built.stdout).unwrap();

    let cluster = Cluster::start(1, "").await.unwrap();
    cluster.wait_for_level().await.unwrap();
    let client = cluster.client().unwrap();
    let program =
        |name: &str| command(&cluster, &Path::new(folder.trim_end()).join(format!("released_{name}")));
    let names = ["service", "orders", "long_executor"];
    let programs = names.map(|name| program(name).stdout(Stdio::null()).spawn().unwrap());
    for handler in ["report", "charge", "copy"] {
        offered(&client, handler).await.unwrap();
    }
    let now = program("service").arg("now").output().await.unwrap();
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
