//! History on real nodes with a key: an archive through a killed leader and a restore, and a node with other settings.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::collections::BTreeSet;
use std::path::Path;

use belfry_tests::cluster::{Cluster, Setup};
use belfry_tests::commands::{cli, lines, until};
use serde_json::Value;

use crate::chains::kill_the_leader;

/// The records of a track, in the order of its files.
fn records(track: &Path) -> Vec<Value> {
    let files: BTreeSet<_> = std::fs::read_dir(track).unwrap().map(|file| file.unwrap().path()).collect();
    let text: String = files.iter().map(|file| std::fs::read_to_string(file).unwrap()).collect();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

async fn create(cluster: &Cluster, flags: &str, command: &str) {
    let line = format!("schedule create {flags} --command");
    cluster.cli(&[1], &line.split(' ').chain([command]).collect::<Vec<_>>()).await.unwrap().ok().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn archive_1_retention_waits_and_the_archive_equals_the_witness_through_a_killed_leader() {
    let mut cluster = Setup::new(3).secured().start().await.unwrap();
    cluster.wait_for_level().await.unwrap();
    cluster.start_executor("host", 4).unwrap();
    let (witness, folder) = (cluster.folder().join("witness"), cluster.folder().join("archive"));
    let export = format!("archive export {}", folder.display());
    cli(&cluster, &export).await.ok().unwrap();
    let flags = "pay --every 1s --max-runs 14 --owes each --keep-count 2 --lease 2m";
    create(&cluster, flags, &format!("echo $BELFRY_RUN >> {}", witness.display())).await;
    until(&cluster, "run list pay", "SUCCEEDED").await;
    cli(&cluster, &export).await.ok().unwrap();
    kill_the_leader(&mut cluster).await;
    until(&cluster, "schedule get pay -o json", "\"succeeded_count\":14").await;
    // A crash has left half a line.
    let newest =
        std::fs::read_dir(folder.join("runs")).unwrap().map(|file| file.unwrap().path()).max().unwrap();
    std::fs::write(&newest, std::fs::read_to_string(&newest).unwrap() + "{\"kind\":\"RU").unwrap();
    for _ in 0..2 {
        cli(&cluster, &export).await.ok().unwrap();
    }

    let all = records(&folder.join("runs"));
    assert!(all.iter().all(|record| record["kind"] == "RUN"), "{all:?}");
    let succeeded = all.iter().filter(|record| record["run"]["state"] == "SUCCEEDED");
    let mut names: Vec<_> = succeeded.map(|record| record["run"]["name"].as_str().unwrap()).collect();
    names.sort_unstable();
    assert_eq!(names, lines(&witness).keys().collect::<Vec<_>>());
    until(&cluster, &format!("why pay@{}", all[0]["run"]["nominal_time"].as_str().unwrap()), "has dropped")
        .await;
    cluster.settled_digests().await.unwrap();

    // A snapshot has the same form, and the rows that were left.
    let [snapshot, copy] = ["snapshot", "copy"].map(|name| cluster.folder().join(name));
    cli(&cluster, &format!("cluster snapshot save {}", snapshot.display())).await.ok().unwrap();
    cli(&cluster, &format!("archive export {} --snapshot {}", copy.display(), snapshot.display()))
        .await
        .ok()
        .unwrap();
    assert_eq!(records(&copy.join("runs")).last().unwrap()["run"], all.last().unwrap()["run"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn equal_1_a_leader_that_would_keep_less_is_named_and_prunes_nothing_more() {
    let setup = Setup::new(3).secured().environment(3, "BELFRY_RETENTION__ROWS_PER_SCHEDULE_MAX", "1");
    let mut cluster = setup.start().await.unwrap();
    cluster.wait_for_level().await.unwrap();
    cluster.start_executor("host", 4).unwrap();
    cluster.lead(3).await.unwrap();
    until(&cluster, "report", "node 3 differ: retention.rows_per_schedule_max is 1, and 1000 on node 1")
        .await;
    create(&cluster, "pay --every 1s --max-runs 4 --owes each", "true").await;
    until(&cluster, "schedule get pay -o json", "\"succeeded_count\":4").await;
    // This schedule shows that the leader has pruned since.
    create(&cluster, "mail --every 1s --keep-count 1", "true").await;
    let first = until(&cluster, "run list mail -o name", "/runs/").await;
    let first = first.split(' ').next_back().unwrap();
    until(&cluster, &format!("why {first}"), "has dropped").await;
    assert_eq!(cli(&cluster, "run list pay").await.ok().unwrap().matches("SUCCEEDED").count(), 4);
}
