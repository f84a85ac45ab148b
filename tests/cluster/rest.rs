//! The API as JSON on a cluster with a key.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::time::{Duration, Instant};

use belfry_tests::cluster::{Cluster, PATIENCE, Setup};
use belfry_tests::{by_hand, secured};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Sends a request without a body, and again while the node answers 503 or 504. Returns the JSON of its success.
async fn call(cluster: &Cluster, node: u64, line: &str, headers: &str) -> Value {
    let start = Instant::now();
    loop {
        let mut stream = TcpStream::connect(cluster.web(node).await.unwrap()).await.unwrap();
        let request = format!("{line} HTTP/1.0\r\nhost: localhost\r\n{headers}\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        tokio::time::timeout(PATIENCE, stream.read_to_string(&mut answer)).await.unwrap().unwrap();
        match answer.split(' ').nth(1) {
            Some("200") => return serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap(),
            Some("503" | "504") if start.elapsed() < PATIENCE => {
                tokio::time::sleep(Duration::from_millis(20)).await
            }
            _other => panic!("{line}: {answer}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_key_makes_one_run_for_each_account_at_any_node_and_under_any_leader() {
    let mut cluster = Setup::new(3).secured().config("web = \"127.0.0.1:0\"\n").start().await.unwrap();
    secured::takes_accounts(&cluster).await.unwrap();
    let schedule = by_hand::create(&cluster.client().unwrap(), "s", "true").await.unwrap().name;
    let mut callers = Vec::new();
    for name in ["anna", "ben"] {
        cluster.cli(&[1], &["account", "set", name, "--run=default"]).await.unwrap().ok().unwrap();
        let token = cluster.cli(&[1], &["account", "token", name]).await.unwrap().ok().unwrap();
        callers.push(format!("authorization: Bearer {}\r\nidempotency-key: order-7", token.trim()));
    }
    let leader = cluster.wait_for_leader().await.unwrap();
    let followers = [leader % 3 + 1, (leader + 1) % 3 + 1];
    let trigger = format!("POST /v1/{schedule}:trigger");
    let mut runs = Vec::new();
    for caller in &callers {
        runs.push(call(&cluster, followers[0], &trigger, caller).await["name"].clone());
    }
    assert_ne!(runs[0], runs[1]);

    cluster.kill_node(leader).await.unwrap();
    for node in followers {
        for (caller, run) in callers.iter().zip(&runs) {
            assert_eq!(call(&cluster, node, &trigger, caller).await["name"], *run);
        }
    }
    let listed = call(&cluster, followers[0], &format!("GET /v1/{schedule}/runs"), &callers[0]).await;
    assert_eq!(listed["runs"].as_array().unwrap().len(), 2, "{listed}");
}
