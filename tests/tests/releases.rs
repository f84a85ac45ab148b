//! A node goes on with the data folder or the snapshot of a released program, judged by a witness file.
//!
//! `tests/releases/record.sh` has the schedules, and their story up to here.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::path::Path;

use belfry_tests::cluster::{Cluster, Setup};
use belfry_tests::commands::until_at;

const RELEASES: [&str; 2] = ["6f31d2e9", "54c701cc"];

/// The instant at which `extract` and `vacuum@b` failed, and `host-2` was away.
const OWED: &str = "2024-01-01T00:01:10Z";

async fn cli(cluster: &Cluster, line: &str) -> String {
    cluster.cli(&[1], &line.split(' ').collect::<Vec<_>>()).await.unwrap().ok().unwrap()
}

/// A stopped node without data. The files of the release are in its cluster's folder, where they replace the key.
async fn unpack(release: &str) -> Cluster {
    let mut cluster = Setup::new(1).secured().config("[notify]\nhosts = []").start().await.unwrap();
    cluster.kill_node(1).await.unwrap();
    std::fs::remove_dir_all(cluster.data(1)).unwrap();
    let archive = format!("{}/releases/{release}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let tar =
        std::process::Command::new("tar").args(["-xzf", &archive]).current_dir(cluster.folder()).status();
    assert!(tar.unwrap().success());
    cluster
}

/// Restores the snapshot, and returns the warnings.
async fn restore(cluster: &Cluster, flags: &str) -> String {
    let restore = format!(
        "cluster snapshot restore {}/snapshot {flags} --node-id 1 --data {} --api {} --peer {}",
        cluster.folder().display(),
        cluster.data(1).display(),
        cluster.endpoint(1).trim_start_matches("https://"),
        cluster.peer(1),
    );
    let ended = cluster.cli(&[1], &restore.split_whitespace().collect::<Vec<_>>()).await.unwrap();
    assert_eq!(ended.code, Some(0), "{ended:?}");
    ended.stderr
}

async fn check_that_the_work_goes_on(cluster: &mut Cluster) {
    cluster.start_node(1).unwrap();
    cluster.wait_until_ready(1).await.unwrap();
    cluster.wait_for_level().await.unwrap();
    // The next start reads a checkpoint that both releases have written.
    cli(cluster, "schedule set vacuum --each a,b,c,d").await;
    cluster.stop_node(1).await.unwrap();
    cluster.start_node(1).unwrap();
    cluster.wait_until_ready(1).await.unwrap();

    let folder = cluster.folder().display().to_string();
    let belfry = belfry_tests::binary::belfry().unwrap().display().to_string();
    let whoami = ["whoami", "--token-file", &format!("{folder}/token"), "--endpoint", &cluster.endpoint(1)];
    let caller = tokio::process::Command::new(&belfry).args(whoami).output().await.unwrap();
    assert!(String::from_utf8_lossy(&caller.stdout).contains("ann"), "{caller:?}");
    let channel = cli(cluster, "channel get team").await;
    assert!(channel.contains("extract") && !channel.contains("sealed"), "{channel}");

    let executor =
        ["-C", &folder, &belfry, "executor", "--name", "host-2", "--endpoint", &cluster.endpoint(1)];
    cluster.start_executor_of("host-2", Path::new("env"), &executor.map(str::to_owned)).unwrap();
    for name in ["extract", "vacuum@b"] {
        let range = "--from 2024-01-01T00:00:00Z --to 2024-01-02T00:00:00Z";
        cli(cluster, &format!("backfill create {name} {range} --failed --reason repaired")).await;
    }
    for name in ["publish", "analyze", "rotate@host-2"] {
        until_at(cluster, &[1], &format!("run list {name} --state succeeded -o json"), OWED).await;
    }
    until_at(cluster, &[1], "run list ship", "SUCCEEDED").await;

    let witness = std::fs::read_to_string(cluster.folder().join("witness")).unwrap();
    let lines: Vec<_> = witness.lines().map(|line| line.rsplit_once(' ').unwrap().0).collect();
    let chains: [&[&str]; 4] = [
        &["extract eu", "load a", "load b", "publish"],
        &["vacuum b", "analyze"],
        &["rotate host-2"],
        &["pack us", "ship us"],
    ];
    for chain in chains {
        assert!(lines.iter().filter(|line| chain.contains(line)).eq(chain), "{witness}");
    }
    assert_eq!((lines.len(), witness.matches(OWED).count()), (9, 7), "{witness}");
}

/// Goes on with the namespace `night`, which the first release lacks.
async fn check_that_the_repair_goes_on(cluster: &mut Cluster) {
    let owner = cli(cluster, "owner get night/shop").await;
    assert!(owner.contains("payments") && owner.contains("attempt_timeout"), "{owner}");
    let calendar = cli(cluster, "calendar get night/holidays -o json").await;
    assert!(calendar.contains(r#""working_days":["2099-02-21"]"#), "{calendar}");
    until_at(cluster, &[1], "run list night/refused", "UNKNOWN").await;

    let folder = cluster.folder().display().to_string();
    let belfry = belfry_tests::binary::belfry().unwrap().display().to_string();
    let executor =
        ["-C", &folder, &belfry, "executor", "--pool", "night", "--endpoint", &cluster.endpoint(1)];
    cluster.start_executor_of("night-1", Path::new("env"), &executor.map(str::to_owned)).unwrap();
    // The repair of the recording needs no command. This one reruns the stale run of `offers`.
    cli(cluster, "repair night/offers --stale --reason prices --yes --wait").await;
    until_at(cluster, &[1], "schedule get night/close -o json", r#""succeeded_count":2"#).await;

    let witness = std::fs::read_to_string(cluster.folder().join("witness")).unwrap();
    let night: Vec<_> =
        witness.lines().filter_map(|line| line.strip_prefix("night/")?.rsplit_once(' ')).collect();
    let instants = |name: &str| night.iter().filter(|it| it.0 == name).map(|it| it.1).collect::<Vec<_>>();
    let posted = instants("post lyon");
    assert!(posted.len() == 2 && posted[0] < posted[1], "{witness}");
    assert_eq!((instants("close"), instants("offers"), night.len()), (posted.clone(), vec![posted[0]], 5));
    let place = |name, at| night.iter().position(|it| *it == (name, at));
    assert!(posted.iter().all(|at| place("post lyon", *at) < place("close", *at)), "{witness}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_goes_on_with_the_folder_of_a_release() {
    for release in RELEASES {
        let mut cluster = unpack(release).await;
        std::fs::rename(cluster.folder().join("data"), cluster.data(1)).unwrap();
        check_that_the_work_goes_on(&mut cluster).await;
        if release != RELEASES[0] {
            check_that_the_repair_goes_on(&mut cluster).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_goes_on_with_the_snapshot_of_a_release() {
    for release in RELEASES {
        let mut cluster = unpack(release).await;
        restore(&cluster, "--catch-up").await;
        check_that_the_work_goes_on(&mut cluster).await;
        if release != RELEASES[0] {
            check_that_the_repair_goes_on(&mut cluster).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_names_the_key_of_channels_and_gives_no_exact_count_of_blurred_periods() {
    let mut cluster = unpack(RELEASES[0]).await;
    let key = cli(&cluster, &format!("key show {}/cluster.key", cluster.folder().display())).await;
    let warnings = restore(&cluster, "").await;
    assert!(warnings.contains(&format!("cluster key {}: default/team.", key.trim())), "{warnings}");
    cluster.start_node(1).unwrap();
    until_at(&cluster, &[1], "report publish", "has at least 1 owed period").await;
    let coverage = cluster.cli(&[1], &["schedule", "coverage", "publish", "--since", "1h"]).await.unwrap();
    assert!(coverage.stderr.contains("owes at least 1 period: possibly done"), "{coverage:?}");
}
