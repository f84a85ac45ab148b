//! A network between the nodes that is slow, through proxies of the harness, and disks that are slow.

use std::time::{Duration, Instant};

use belfry_tests::cluster::{Cluster, PATIENCE, Setup};
use belfry_tests::proxy::Link;
use belfry_tests::scenario::{Carrier, Scenario};
use belfry_tests::slow_syncs::SlowSyncs;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_network_between_the_nodes_makes_runs_late_and_nothing_else() {
    // A round trip of 40 to 160 ms, with a heartbeat of 100 ms, and elections after 800 to 1000 ms of
    // silence.
    let link = Link { delay: Duration::from_millis(20), jitter: Duration::from_millis(60), ..Link::FAST };
    let mut cluster = Setup::new(3).link(link).start().await.unwrap();
    cluster.start_executor("one", 32).unwrap();
    cluster.start_executor("two", 32).unwrap();
    let mut scenario = Scenario::begin(cluster, 20, Carrier::Command).await.unwrap();

    scenario.wait_for_runs(4).await.unwrap();
    // Do it again with an election, and with a follower that has to catch up.
    let leader = scenario.cluster.wait_for_leader().await.unwrap();
    scenario.cluster.kill_node(leader).await.unwrap();
    scenario.cluster.wait_for_leader().await.unwrap();
    scenario.wait_for_runs(2).await.unwrap();
    scenario.cluster.start_node(leader).unwrap();
    scenario.wait_for_runs(2).await.unwrap();

    for id in 1..=3 {
        let delayed = scenario.cluster.proxy(id).delayed();
        println!("to and from node {id}: {delayed} pieces came late");
        assert!(delayed > 0, "the nodes do not speak through the proxies");
    }
    scenario.finish("a slow network").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_cluster_keeps_its_leader_and_answers_reads_over_a_long_way() {
    // The round trip of 120 ms is longer than the time between two heartbeats, and a read waits for one.
    let link = Link { delay: Duration::from_millis(60), ..Link::FAST };
    let cluster = Setup::new(3).link(link).secured().start().await.unwrap();
    let term =
        async || cluster.status(cluster.wait_for_leader().await.unwrap()).await.map_or(0, |it| it.term);
    // A busy machine may cause an election. Without late heartbeats there is one each second.
    let start = Instant::now();
    loop {
        let before = term().await;
        for _ in 0..8 {
            tokio::time::sleep(Duration::from_millis(500)).await;
            cluster.cli(&[1, 2, 3], &["schedule", "list"]).await.unwrap().ok().unwrap();
        }
        if before != 0 && term().await == before {
            break;
        }
        assert!(start.elapsed() < PATIENCE, "no leader lasts\n{}", cluster.logs());
    }
}

/// Waits until the report of each of these nodes is as wanted.
async fn wait_for_report(cluster: &Cluster, nodes: &[u64], is_wanted: impl Fn(&str) -> bool) {
    let start = Instant::now();
    for node in nodes {
        loop {
            let report = cluster.cli(&[*node], &["report"]).await.unwrap();
            if !report.stdout.is_empty() && is_wanted(&report.stdout) {
                break;
            }
            assert!(start.elapsed() < PATIENCE, "node {node} reports {report:?}\n{}", cluster.logs());
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
}

/// Checks SLOW-1. The simulation has the other delays and policies, and checks that the leader stays.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_1_slow_disks_make_runs_late_and_the_report_names_them() {
    let (disks, all) = (SlowSyncs::new().unwrap(), [1, 2, 3]);
    let setup = all.into_iter().fold(Setup::new(3), |setup, node| disks.preload(setup, node));
    let mut cluster = setup.start().await.unwrap();
    cluster.start_executor("one", 32).unwrap();
    let mut scenario = Scenario::begin(cluster, 3, Carrier::Command).await.unwrap();

    // A commit now takes longer than the period of the schedules, and a vote longer than the election timeout.
    all.into_iter().for_each(|node| disks.set(node, Duration::from_millis(700)).unwrap());
    scenario.wait_for_runs(3).await.unwrap();
    let names_all =
        |report: &str| all.iter().all(|node| report.contains(&format!("The disk of node {node} takes")));
    wait_for_report(&scenario.cluster, &all, |report| names_all(report) && report.contains("iostat")).await;
    let why = scenario.cluster.cli(&all, &["why", "s0000"]).await.unwrap();
    assert!(why.stdout.contains("for a sync, which makes runs late"), "{why:?}");
    let leader = scenario.cluster.wait_for_leader().await.unwrap();
    scenario.cluster.wait_for_log(leader, "the disk of this node is slow").await.unwrap();
    scenario.cluster.kill_node(leader).await.unwrap();
    scenario.wait_for_runs(2).await.unwrap();

    all.into_iter().for_each(|node| disks.set(node, Duration::ZERO).unwrap());
    scenario.cluster.start_node(leader).unwrap();
    scenario.cluster.wait_until_ready(leader).await.unwrap();
    wait_for_report(&scenario.cluster, &all, |report| !report.contains("The disk of node")).await;
    scenario.finish("slow disks").await.unwrap();
}
