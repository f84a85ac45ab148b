//! Code that runs knows its place in the trace that `belfry why` names.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::path::Path;

use belfry_tests::binary;
use belfry_tests::cluster::Cluster;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;

/// The id of the trace in the output of `belfry why -o wide`.
async fn trace_of(cluster: &Cluster, schedule: &str) -> String {
    let told = cluster.cli(&[1], &["why", schedule, "-o", "wide"]).await.unwrap().ok().unwrap();
    let line = told.lines().find_map(|line| line.strip_prefix("Trace  "));
    line.unwrap_or_else(|| panic!("no trace in {told}")).to_owned()
}

#[tokio::test]
async fn commands_and_requests_carry_the_trace_of_their_run() {
    let listen = || TcpListener::bind("127.0.0.1:0");
    // No answer of the collector is needed: ids follow from names.
    let (collector, server) = (listen().await.unwrap(), listen().await.unwrap());
    let endpoint = collector.local_addr().unwrap();
    let mut cluster =
        Cluster::start(1, &format!("[traces]\nendpoint = \"http://{endpoint}\"\n")).await.unwrap();
    cluster.wait_for_leader().await.unwrap();
    // The executor itself may have been started within a trace. Its commands must not take that for theirs.
    let (belfry, address) = (binary::belfry().unwrap(), cluster.endpoint(1));
    let arguments =
        ["TRACEPARENT=of-the-executor", &belfry.to_string_lossy(), "executor", "--endpoint", &address];
    cluster.start_executor_of("one", Path::new("/usr/bin/env"), &arguments.map(str::to_owned)).unwrap();

    let never = ["--cron", "0 0 1 1 *"];
    let command = ["schedule", "create", "command", "--command", "echo \"parent=$TRACEPARENT.\""];
    cluster.cli(&[1], &[&command[..], &never].concat()).await.unwrap().ok().unwrap();
    let run = ["schedule", "trigger", "command", "--wait", "-o", "json"];
    let printed = cluster.cli(&[1], &run).await.unwrap().ok().unwrap();
    let trace = trace_of(&cluster, "command").await;
    assert!(printed.contains(&format!("parent=00-{trace}-")), "{trace} is not in {printed}");

    let url = format!("http://{}/", server.local_addr().unwrap());
    let request = ["schedule", "create", "request", "--url", &url];
    cluster.cli(&[1], &[&request[..], &never].concat()).await.unwrap().ok().unwrap();
    cluster.cli(&[1], &["schedule", "trigger", "request"]).await.unwrap().ok().unwrap();
    let (mut stream, _) = server.accept().await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    let trace = trace_of(&cluster, "request").await;
    let head = String::from_utf8(head).unwrap();
    assert!(head.contains(&format!("traceparent: 00-{trace}-")), "{trace} is not in {head}");
}
