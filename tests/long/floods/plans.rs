//! Many plans of a repair at once take turns, so that they need little more memory than a few (READS-1).

use std::time::{Duration, Instant};

use belfry_sdk::{Client, pb};
use belfry_tests::cluster::{Cluster, PATIENCE};
use belfry_tests::usage;
use futures_util::future::try_join_all;

const ITEMS: usize = 5000;
/// The turns of a node without a key.
const TURNS: usize = 16;
const PLANS: usize = 6 * TURNS;
/// Without turns, they take twice as much.
const GROWTH_MAX: u64 = 110 << 20;

pub(crate) async fn many_plans_at_once_take_turns() {
    let cluster = Cluster::start(1, "").await.unwrap();
    cluster.wait_for_level().await.unwrap();
    let items = (0..ITEMS).map(|item| format!("t{item}")).collect::<Vec<_>>().join(",");
    let soon = belfry_timing::format_time(belfry_tests::scenario::now_ms() / 1000 * 1000 + 2000);
    let timing = format!("--at {soon} --at 2099-01-01T00:00:00Z --allow-past --start-deadline 1s");
    let line = format!("schedule create sync --handler sync --each {items} {timing}");
    cluster.cli(&[1], &line.split(' ').collect::<Vec<_>>()).await.unwrap().ok().unwrap();

    let mut options = cluster.options(cluster.endpoints()).unwrap();
    (options.timeout, options.try_timeout) = (4 * PATIENCE, 4 * PATIENCE);
    let client = Client::connect(options).unwrap();
    let request =
        pb::RepairRequest { parent: "namespaces/default".into(), validate_only: true, ..Default::default() };
    let plan = async || client.repair(request.clone()).await.map(|answer| answer.entries.len());
    let begun = Instant::now();
    while plan().await.unwrap() < ITEMS {
        assert!(begun.elapsed() < PATIENCE, "the runs do not expire");
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    let peak = || usage::peak_bytes(cluster.pids()[0]).unwrap();
    try_join_all((0..TURNS).map(|_| plan())).await.unwrap();
    let before = peak();
    assert_eq!(try_join_all((0..PLANS).map(|_| plan())).await.unwrap(), [ITEMS; PLANS]);
    let growth = peak() - before;
    assert!(growth < GROWTH_MAX, "the peak of memory rose by {} MiB", growth >> 20);
}
