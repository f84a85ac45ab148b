//! Lasting overload on real nodes, judged by witness files (DUE-2).

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use belfry_tests::cluster::{Cluster, PATIENCE};
use belfry_tests::commands::cli;

/// The limits at which runs queue. Each has a namespace, a pool and a witness file of this name.
const LIMITS: [&str; 4] = ["pool", "executor", "namespace", "items"];
/// The schedules or items at each limit. Fewer than half of them fit between two instants.
const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

fn starts(cluster: &Cluster, limit: &str) -> Vec<String> {
    let witness = std::fs::read_to_string(cluster.folder().join(limit)).unwrap_or_default();
    witness.lines().map(str::to_owned).collect()
}

async fn wait_for_starts(cluster: &Cluster, more: usize) {
    let start = Instant::now();
    for (limit, before) in LIMITS.map(|limit| (limit, starts(cluster, limit).len())) {
        while starts(cluster, limit).len() < before + more {
            assert!(start.elapsed() < PATIENCE, "{limit} stands still\n{}", cluster.logs());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_schedule_gets_its_turn_although_leaders_are_killed() {
    let mut cluster = Cluster::start(3, "").await.unwrap();
    cluster.wait_for_level().await.unwrap();
    cli(&cluster, "pool set pool --slots 1").await.ok().unwrap();
    cli(&cluster, "namespace set namespace --running-max 1").await.ok().unwrap();
    for limit in LIMITS {
        let command =
            format!("echo $BELFRY_SCHEDULE >> {}; sleep 0.6", cluster.folder().join(limit).display());
        let items = format!("all --each {} --each-max 1", NAMES.join(","));
        for name in if limit == "items" { vec![&*items] } else { NAMES.into() } {
            let create = format!("schedule create {limit}/{name} --every 1s --pool {limit} --command");
            let create: Vec<_> = create.split(' ').chain([&*command]).collect();
            cluster.cli(&[1, 2, 3], &create).await.unwrap().ok().unwrap();
        }
    }
    let (belfry, endpoints) = (belfry_tests::binary::belfry().unwrap(), cluster.endpoints().join(","));
    for limit in LIMITS {
        let slots = if limit == "executor" { "1" } else { "8" };
        let arguments = ["executor", "--endpoint", &endpoints, "--pool", limit, "--slots", slots];
        cluster.start_executor_of(limit, &belfry, &arguments.map(str::to_owned)).unwrap();
    }
    // No leader lasts for a round. At the end, all nodes die at once.
    for is_last in [false, false, false, true] {
        wait_for_starts(&cluster, 2).await;
        let nodes = if is_last { vec![1, 2, 3] } else { vec![cluster.wait_for_leader().await.unwrap()] };
        for node in &nodes {
            cluster.kill_node(*node).await.unwrap();
        }
        nodes.iter().for_each(|node| cluster.start_node(*node).unwrap());
    }
    wait_for_starts(&cluster, 3).await;

    for limit in LIMITS {
        let starts = starts(&cluster, limit);
        println!("{limit}: {}", starts.join(" "));
        for rounds in starts.windows(2 * NAMES.len()) {
            assert_eq!(BTreeSet::from_iter(rounds).len(), NAMES.len(), "{limit}: {starts:?}");
        }
    }
}
