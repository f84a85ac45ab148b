//! The audit of a cluster with a key: calls that are no commands, and the lines in the log.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::time::{Duration, Instant};

use belfry_sdk::pb;
use belfry_sdk::pb::cluster_service_client::ClusterServiceClient;
use belfry_tests::cluster::{Cluster, PATIENCE};
use belfry_tests::secured;

async fn ok(cluster: &Cluster, node: u64, arguments: &[&str]) -> String {
    cluster.cli(&[node], arguments).await.unwrap().ok().unwrap()
}

/// Starts an executor, and returns its id.
async fn executor(cluster: &mut Cluster, name: &str) -> String {
    cluster.start_executor(name, 1).unwrap();
    let client = cluster.client().unwrap();
    let listed = async {
        loop {
            let listed = client.list_executors(pb::ListExecutorsRequest::default()).await.unwrap().executors;
            match listed.into_iter().find(|executor| executor.display_name == name) {
                Some(executor) => break executor.executor_id,
                None => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    };
    tokio::time::timeout(PATIENCE, listed).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_audit_names_who_handled_the_cluster_through_a_follower() {
    let (mut cluster, [leader, follower]) = secured::cluster().await.unwrap();
    let id = executor(&mut cluster, "one").await;
    let (to, file) = (follower.to_string(), cluster.folder().join("saved").display().to_string());
    ok(&cluster, follower, &["account", "set", "ben", "--admin"]).await;
    ok(&cluster, follower, &["account", "set", "ben", "--admin=false", "--edit", "shop"]).await;
    ok(&cluster, follower, &["cluster", "snapshot", "save", &file]).await;
    ok(&cluster, follower, &["executor", "drain", &id]).await;
    ok(&cluster, follower, &["cluster", "transfer-leader", "--to", &to, "--dry-run"]).await;
    assert!(
        cluster.cli(&[follower], &["cluster", "transfer-leader", "--to", "9"]).await.unwrap().ok().is_err()
    );
    ok(&cluster, follower, &["cluster", "transfer-leader", "--to", &to]).await;
    cluster.prepare_node(4, "").unwrap();
    cluster.start_node(4).unwrap();
    cluster.wait_for_log(4, "belfry cluster add").await.unwrap();
    ok(&cluster, leader, &["cluster", "add", &cluster.peer(4)]).await;
    for _repeated in 0..2 {
        ok(&cluster, leader, &["cluster", "remove", "4"]).await;
    }

    let audit = ok(&cluster, leader, &["audit", "-o", "json"]).await;
    let audit: serde_json::Value = serde_json::from_str(&audit).unwrap();
    let entries = audit["changes"].as_array().unwrap().iter().rev();
    let entries = entries.filter(|it| it["method"] != "PutAccount" && it["caller"] == "cluster key");
    let line = |it: &serde_json::Value| ["method", "resource"].map(|key| it[key].as_str().unwrap()).join(" ");
    let mut entries: Vec<_> = entries.map(line).collect();
    // A slow member is added in several steps.
    entries.dedup_by(|one, other| one == other && one.starts_with("AddMember"));
    let (drain, transfer) =
        (format!("DrainExecutor executors/{id}"), format!("TransferLeadership members/{to}"));
    let expected =
        ["SaveSnapshot cluster", &drain, &transfer, "AddMember members/4", "RemoveMember members/4"];
    assert_eq!(entries, expected);
    for line in ["method=SaveSnapshot resource=cluster", "method=PutAccount resource=accounts/ben"] {
        cluster.wait_for_log(leader, line).await.unwrap();
    }
    let table = ok(&cluster, leader, &["audit"]).await;
    assert!(table.contains("+edit shop, -admin"), "{table}");
    cluster.wait_for_log(leader, "before=\"admin\" after=\"edit shop\"").await.unwrap();
}

/// AUDIT-2
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_goes_on_without_its_entry_if_the_cluster_cannot_write() {
    let (cluster, _) = secured::cluster().await.unwrap();
    // A leader without a majority soon steps down. Try again if the call came too late for it.
    let start = Instant::now();
    while start.elapsed() < PATIENCE {
        let leader = cluster.wait_for_leader().await.unwrap();
        let others = [leader % 3 + 1, (leader + 1) % 3 + 1];
        let channel = cluster.key().channel(&cluster.endpoint(leader)).await.unwrap();
        let request = pb::TransferLeadershipRequest { to_node_id: others[0], validate_only: false };
        let mut request = secured::shown(request, &cluster.key().proof().unwrap()).unwrap();
        request.set_timeout(Duration::from_secs(4));
        for node in others {
            cluster.stall_node(node).await.unwrap();
        }
        ClusterServiceClient::new(channel).transfer_leadership(request).await.unwrap_err();
        others.into_iter().for_each(|node| cluster.wake_node(node).unwrap());
        if cluster.log(leader).unwrap().contains("the call continues without an audit entry") {
            return;
        }
    }
    panic!("no node warned\n{}", cluster.logs());
}
