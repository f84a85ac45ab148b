//! A node whose clock is wrong. Needs libfaketime.

use belfry_tests::cluster::Setup;
use belfry_tests::scenario::{Carrier, Scenario, now_ms};

/// Seconds by which the clocks are wrong.
const OFFSET: i64 = 4;

async fn check_wrong_clock(offset: i64) {
    let what = format!("a clock that is {offset:+} s out");
    let library = libfaketime();
    // Fake the wall time only: timers go on as they should on a machine with a wrong clock.
    let mut cluster = Setup::new(3)
        .environment(1, "LD_PRELOAD", library)
        .environment(1, "FAKETIME", format!("{offset:+}"))
        .environment(1, "FAKETIME_DONT_FAKE_MONOTONIC", "1")
        .start()
        .await
        .unwrap();
    cluster.start_executor("one", 32).unwrap();
    cluster.start_executor("two", 32).unwrap();
    // The node reads its clock between these two readings of the right one. Its start must not lie between them.
    cluster.wait_for_status(1).await.unwrap();
    let asked_at = now_ms() / 1000;
    let shown = cluster.wait_for_status(1).await.unwrap().now.unwrap().seconds;
    let answered_at = now_ms() / 1000;
    assert!(
        (asked_at - 1..=answered_at + 1).contains(&(shown - offset)),
        "the fault did not happen: node 1 shows {shown} between {asked_at} and {answered_at}"
    );

    let mut scenario = Scenario::begin(cluster, 20, Carrier::Command).await.unwrap();
    scenario.clocks_out_by_ms = offset.abs() * 1000 + 1000;
    let mut led = false;
    for _ in 0..2 {
        // Leadership goes to the node with the wrong clock, which hands it on.
        for node in [1, 2] {
            let asked = scenario.cluster.ask_to_lead(node).await;
            let leads = scenario.cluster.wait_for_leader().await.unwrap();
            println!("{what}: asked for {node} to lead ({}), {leads} does", asked.is_ok());
            led |= leads == 1;
            scenario.wait_for_runs(2).await.unwrap();
            // CLOCK-3: the node does not keep leadership.
            scenario.cluster.wait_for_leader_of(&[2, 3]).await.unwrap();
        }
    }
    if !led {
        // Its term was too short to be seen.
        scenario
            .cluster
            .wait_for_log(1, "handed leadership over because of this node's clock")
            .await
            .unwrap();
    }
    scenario.finish(&what).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_clock_is_ahead_loses_and_doubles_nothing() {
    check_wrong_clock(OFFSET).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_clock_is_behind_loses_and_doubles_nothing() {
    check_wrong_clock(-OFFSET).await;
}

/// CLOCK-5: after a moment in a wrong year a node that is alone goes on as before.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_node_whose_clock_was_ahead_for_a_moment_goes_on() {
    const YEAR: i64 = 365 * 86_400;
    let library = libfaketime();
    let folder = tempfile::tempdir().unwrap();
    let clock = folder.path().join("clock");
    let set = |offset: &str| std::fs::write(&clock, offset).unwrap();
    set("+0");
    let cluster = Setup::new(1)
        .environment(1, "LD_PRELOAD", library)
        .environment(1, "FAKETIME_TIMESTAMP_FILE", &clock)
        .environment(1, "FAKETIME_NO_CACHE", "1")
        .environment(1, "FAKETIME_DONT_FAKE_MONOTONIC", "1")
        .start()
        .await
        .unwrap();
    let yearly = ["schedule", "create", "yearly", "--cron", "0 0 1 6 *", "--command", "true"];
    cluster.cli(&[1], &yearly).await.unwrap().ok().unwrap();
    let next_runs = async || {
        let shown =
            cluster.cli(&[1], &["schedule", "get", "yearly", "-o", "json"]).await.unwrap().ok().unwrap();
        let (_, next) = shown.split_once("\"next_times\":").unwrap();
        next.split_once(']').unwrap().0.to_owned()
    };
    let before = next_runs().await;
    set(&format!("+{YEAR}"));
    cluster.wait_for_log(1, "this node's clock jumped ahead").await.unwrap();
    set("+0");
    cluster.wait_for_log(1, "this node's clock is back where it was").await.unwrap();
    assert_eq!(next_runs().await, before);
}

/// The library that shifts the clock of a program that is linked dynamically.
fn libfaketime() -> std::path::PathBuf {
    // Debian's place: /usr/lib/x86_64-linux-gnu/faketime.
    let folders = std::fs::read_dir("/usr/lib").unwrap().flatten().map(|entry| entry.path());
    let mut paths = folders.map(|folder| folder.join("faketime/libfaketimeMT.so.1"));
    paths.find(|path| path.exists()).expect("libfaketime is missing: apt-get install libfaketime")
}
