//! The main promise on real processes: three nodes, two executors, fifty schedules that fire every second.
//! Leaders and executors are killed, and no run is lost or doubled. The test judges by the file that the
//! commands wrote.

use std::process::Stdio;
use std::time::Duration;

use belfry_tests::binary;
use belfry_tests::cluster::{Cluster, PATIENCE, place};
use belfry_tests::scenario::{Carrier, Scenario, now_ms};
use tokio::process::Command;

/// Kills the leader, waits for the next one, and starts the killed node again. Returns the time of the death
/// and the time at which the next leader was first seen, both on the wall clock.
async fn kill_leader(cluster: &mut Cluster) -> (i64, i64) {
    let leader = cluster.wait_for_leader().await.unwrap();
    let died = now_ms();
    cluster.kill_node(leader).await.unwrap();
    cluster.wait_for_leader().await.unwrap();
    let elected = now_ms();
    cluster.start_node(leader).unwrap();
    (died, elected)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_leaders_and_executors_lose_and_double_nothing() {
    let mut cluster = Cluster::start(3, "").await.unwrap();
    cluster.start_executor("one", 64).unwrap();
    cluster.start_executor("two", 64).unwrap();
    let mut scenario = Scenario::begin(cluster, 50, Carrier::Command).await.unwrap();

    scenario.wait_for_runs(3).await.unwrap();
    let mut outages = vec![kill_leader(&mut scenario.cluster).await];
    scenario.wait_for_runs(3).await.unwrap();
    scenario.cluster.kill_executor("one").await.unwrap();
    scenario.wait_for_runs(2).await.unwrap();
    scenario.cluster.start_executor("three", 64).unwrap();
    scenario.wait_for_runs(2).await.unwrap();
    outages.push(kill_leader(&mut scenario.cluster).await);
    scenario.wait_for_runs(3).await.unwrap();
    // A graceful stop in the same run: hand-over instead of election.
    let leader = scenario.cluster.wait_for_leader().await.unwrap();
    let stopped = now_ms();
    scenario.cluster.stop_node(leader).await.unwrap();
    scenario.cluster.start_node(leader).unwrap();
    scenario.wait_for_runs(3).await.unwrap();

    let (_, verdict) = scenario.finish("killed leaders and executors").await.unwrap();
    for (died, elected) in outages {
        println!(
            "leader killed: next one seen after {} ms; rows of that outage at most {} ms late",
            elected - died,
            verdict.latest_between(died - 1000, elected + 2000),
        );
    }
    println!(
        "leader stopped: rows around it at most {} ms late",
        verdict.latest_between(stopped - 1000, stopped + 2000)
    );
}

/// `belfry bench` measures nodes that end, and the test ends them for it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_benchmark_has_the_leader_killed_and_all_nodes_restarted() {
    let nodes = [1, 2, 3];
    let mut cluster = Cluster::start(3, "").await.unwrap();
    let pids = cluster.processes();
    let kill = nodes.map(|id| format!("{id}) kill -9 {};;", pids[&place(id)])).concat();
    let kill = format!("case $BELFRY_LEADER_ID in {kill} esac");
    let failover = ["bench", "failover", "--due", "200", "--offset-ms=-100", "--kill", &kill, "-o", "json"];
    let figures = cluster.cli(&nodes, &failover).await.unwrap().ok().unwrap();
    assert!(figures.contains(r#""missed":0,"doubled":0"#), "{figures}");
    let killed = nodes.into_iter().find(|id| figures.contains(&format!(r#""former_leader":{id},"#))).unwrap();
    assert!(!figures.contains(&format!(r#""new_leader":{killed},"#)), "{figures}");
    cluster.wait_for_exit(killed).await.unwrap();
    cluster.start_node(killed).unwrap();
    cluster.wait_until_ready(killed).await.unwrap();

    // A node that has just come back may still see schedules of the benchmark before: hence --yes.
    let asked = cluster.folder().join("asked");
    let file = asked.display();
    let restart = format!("touch {file}; while [ -e {file} ]; do sleep 0.05; done");
    let mut bench = Command::new(binary::belfry().unwrap())
        .args(["bench", "--yes", "cold-start", "--schedules", "100", "--restart", &restart, "-o", "json"])
        .args(["--endpoint", &cluster.endpoints().join(",")])
        .args(["--admin", &nodes.map(|id| cluster.admin(id)).join(",")])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    while !asked.exists() {
        assert!(bench.try_wait().unwrap().is_none(), "it has ended without asking for a restart");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    for id in nodes {
        cluster.stop_node(id).await.unwrap();
    }
    nodes.into_iter().for_each(|id| cluster.start_node(id).unwrap());
    std::fs::remove_file(&asked).unwrap();
    let bench = tokio::time::timeout(PATIENCE, bench.wait_with_output()).await.unwrap().unwrap();
    let figures = String::from_utf8_lossy(&bench.stdout);
    assert!(bench.status.success() && figures.contains(r#""not_ready_ms":"#), "{figures}");
}
