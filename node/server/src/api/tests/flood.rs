//! Idle connections do not block new ones.

use std::time::Duration;

use tokio::io::AsyncReadExt as _;

use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

use super::*;

#[belfry_limit::test(threads = 2)]
async fn probes_that_watch_the_health_keep_no_caller_out() {
    const MAX: usize = 4;
    let alone = Alone::start_with(|config| config.limits.connections_max = MAX).await;
    let mut watches = Vec::new();
    for _ in 0..2 * MAX {
        let channel = machine::endpoint(alone.api).connect().await.unwrap();
        let mut health = HealthClient::new(channel);
        watches.push(health.watch(HealthCheckRequest::default()).await.unwrap().into_inner());
    }
    alone.create("default", "one").await;
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn a_call_gets_in_beside_more_idle_connections_than_are_allowed() {
    const MAX: usize = 16;
    let alone = Alone::start_with(|config| config.limits.connections_max = MAX).await;
    let mut idle = Vec::new();
    for _ in 0..3 * MAX {
        idle.push(tokio::net::TcpStream::connect(alone.api).await.unwrap());
    }
    alone.create("default", "one").await;
    // The oldest connection was closed to make room.
    let mut settings = Vec::new();
    let closed = tokio::time::timeout(Duration::from_secs(30), idle[0].read_to_end(&mut settings)).await;
    closed.expect("it is closed").unwrap();
    alone.stop().await;
}
