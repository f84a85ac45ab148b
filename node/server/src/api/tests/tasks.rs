//! Each long-lived task of a node is made to panic (NODE-1, REIGN-3), and a leader to stall (WATCHDOG-1).

use std::time::Duration;

use belfry_trust::ClusterKeys;
use http::StatusCode;

use super::clocks::{every_second, leader, rows, three_with};
use super::whole::admin;
use super::*;
use crate::raft::Fault;
use crate::tasks::saboteur::Saboteur;

/// The tasks that are started again. The end of any other one ends the node.
const RESTARTED: [&str; 17] = [
    "backfills",
    "begins",
    "chores",
    "completions",
    "count of causes",
    "dates",
    "dispatch",
    "expiry",
    "housekeeping",
    "liveness",
    "marks",
    "members",
    "rosters",
    "searches",
    "ticker",
    "upgrade",
    "zones",
];

async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), wait).await.unwrap_or_else(|_| panic!("never: {what}"));
}

/// A node with all its optional tasks. Its collector takes connections and never answers.
async fn with_every_task(folder: &TempDir, receiver: &std::net::TcpListener) -> (Alone, Saboteur) {
    let (key, url) = (folder.path().join("key"), format!("http://{}", receiver.local_addr().unwrap()));
    std::fs::write(&key, ClusterKeys::generate().to_pem()).unwrap();
    let alone = Alone::start_with(|config| {
        config.security.key_file = key.display().to_string();
        config.listen.web = "127.0.0.1:0".into();
        config.traces.endpoint = url;
    })
    .await;
    let saboteur = Saboteur::take();
    until("all tasks run", async || RESTARTED.iter().all(|name| saboteur.starts(name) > 0)).await;
    (alone, saboteur)
}

#[belfry_limit::test(threads = 2)]
async fn each_task_is_started_again_or_ends_the_node_by_name() {
    let (folder, receiver) =
        (tempfile::tempdir().unwrap(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let (alone, saboteur) = with_every_task(&folder, &receiver).await;
    for name in RESTARTED {
        let starts = saboteur.starts(name);
        saboteur.break_once(name);
        until(name, async || saboteur.starts(name) > starts).await;
    }
    assert_eq!(alone.replica().fault(), None);
    let needed: Vec<_> = saboteur.names().into_iter().filter(|name| !RESTARTED.contains(name)).collect();
    assert!(["key file", "traces", "web", "proposer"].iter().all(|name| needed.contains(name)), "{needed:?}");
    let replica = alone.replica().clone();
    alone.stop().await;
    assert_eq!(replica.fault(), None, "tasks may end when the node stops");

    for name in needed {
        let (alone, saboteur) = with_every_task(&folder, &receiver).await;
        saboteur.break_once(name);
        let fault = alone.node.fatal().await;
        assert!(matches!(&fault, Fault::Task(ended) if ended.name == name), "{name}: {fault}");
        assert!(fault.to_string().starts_with(&format!("the task `{name}` panicked: sabotage;")), "{fault}");
        alone.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn a_leader_that_makes_no_rows_is_not_ready_and_hands_over() {
    let (machine, config) = Machine::new(4);
    let alone = Stopped { clock: Arc::new(ShiftedClock::new(true_clock())), config, machine }.lead().await;
    let of_alone = Saboteur::take();
    let mut saboteurs = Vec::new();
    let nodes = three_with(|_| {}, || saboteurs.push(Saboteur::take())).await;
    let first = leader(&nodes, None).await;
    every_second(&nodes[first]).await;
    rows(&nodes[first], 1).await;
    of_alone.break_for_good("ticker");
    saboteurs[first].break_for_good("ticker");

    let second = leader(&nodes, Some(first)).await;
    rows(&nodes[second], nodes[first].node.replica().read(State::run_count) + 2).await;
    until("not ready", async || admin(&alone, "/readyz").await.0 == StatusCode::SERVICE_UNAVAILABLE).await;
    assert!(admin(&alone, "/readyz").await.1.contains("leads but creates no runs"));
    of_alone.break_once("ticker");
    until("ready again", async || admin(&alone, "/readyz").await.0 == StatusCode::OK).await;
    alone.stop().await;
    for clocked in nodes {
        clocked.node.stop(Handover::Skip).await;
    }
}
