//! A node goes on with the data folder or the snapshot of a released program, judged by a witness file.
//!
//! `tests/harness/releases/record.sh` has the schedules, and their story up to here.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::path::Path;

use belfry_tests::cluster::{Cluster, Setup};
use belfry_tests::commands::{lines, until_at};
use serde_json::Value;

const RELEASES: [&str; 4] = ["6f31d2e9", "54c701cc", "16220c35", "fe919f0f"];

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
    let archive = format!("{}/harness/releases/{release}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let tar =
        std::process::Command::new("tar").args(["-xzf", &archive]).current_dir(cluster.folder()).status();
    assert!(tar.unwrap().success());
    cluster
}

/// Restores the snapshot, and returns the warnings.
async fn restore(cluster: &Cluster) -> String {
    let restore = format!(
        "cluster snapshot restore {}/snapshot --node-id 1 --data {} --api {} --peer {}",
        cluster.folder().display(),
        cluster.data(1).display(),
        cluster.endpoint(1).trim_start_matches("https://"),
        cluster.peer(1),
    );
    let ended = cluster.cli(&[1], &restore.split_whitespace().collect::<Vec<_>>()).await.unwrap();
    assert_eq!(ended.code, Some(0), "{ended:?}");
    ended.stderr
}

async fn check_the_token_and_the_channel(cluster: &Cluster) {
    let (folder, belfry) = (cluster.folder().display(), belfry_tests::binary::belfry().unwrap());
    let whoami = ["whoami", "--token-file", &format!("{folder}/token"), "--endpoint", &cluster.endpoint(1)];
    let caller = tokio::process::Command::new(&belfry).args(whoami).output().await.unwrap();
    assert!(String::from_utf8_lossy(&caller.stdout).contains("ann"), "{caller:?}");
    let channel = cli(cluster, "channel get team").await;
    assert!(channel.contains("extract") && !channel.contains("sealed"), "{channel}");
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
    check_the_token_and_the_channel(cluster).await;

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

/// Goes on with the namespace `dawn`, which has the features of level 9.
async fn check_that_doubts_and_stops_hold(cluster: &mut Cluster) {
    let owner = cli(cluster, "owner get dawn/billing -o json").await;
    assert!(owner.contains(r#""version":1,"highest_version":2"#), "{owner}");
    assert!(owner.contains(r#""follows_executors":true"#), "{owner}");
    until_at(cluster, &[1], "schedule get dawn/report", "report ACTIVE 0 7 1 1 *").await;

    // Both schedules were handed over. Cron had the first instant of `false`.
    until_at(cluster, &[1], "schedule get dawn/recorder-true", "recorder-true ACTIVE").await;
    let coverage = "schedule coverage dawn/false --from 2024-01-01T00:00:00Z --to 2024-01-02T00:00:00Z";
    until_at(cluster, &[1], coverage, "2024-01-01T00:01:00Z POSSIBLY DONE").await;

    let plan = cli(cluster, "repair dawn/wire --reason again --yes").await;
    assert!(plan.contains("leaves out 1 period that may already be done"), "{plan}");

    // The stopped repair has left two periods of two items owed.
    let repairs = cli(cluster, "repairs list -N dawn").await;
    assert!(repairs.contains("STOPPED") && repairs.contains("wrong day"), "{repairs}");
    let folder = cluster.folder().display().to_string();
    let belfry = belfry_tests::binary::belfry().unwrap().display().to_string();
    let executor = ["-C", &folder, &belfry, "executor", "--pool", "dawn", "--endpoint", &cluster.endpoint(1)];
    cluster.start_executor_of("dawn-1", Path::new("env"), &executor.map(str::to_owned)).unwrap();
    cli(cluster, "repair dawn/book --reason again --yes --wait").await;
    let witness = lines(&cluster.folder().join("witness"));
    let booked = witness.iter().filter(|(line, _)| line.starts_with("dawn/book"));
    assert!(booked.map(|(_, count)| *count).eq([1; 4]), "{witness:?}");
}

/// Goes on with the namespace `noon`, which has the features of level 10.
async fn check_that_killed_work_stays_in_doubt(cluster: &Cluster) {
    let plan = cli(cluster, "repair noon/settle --reason again --yes").await;
    assert!(plan.contains("leaves out 1 period that may already be done"), "{plan}");
    until_at(cluster, &[1], "schedule list -N noon", "true Paused").await;
}

/// The records of one track of an archive, in the order of its files.
fn records_in(track: &Path) -> Vec<Value> {
    let mut files: Vec<_> = std::fs::read_dir(track).unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();
    let text: String = files.iter().map(|file| std::fs::read_to_string(file).unwrap()).collect();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Checks ARCHIVE-1: `history` gets the records that the release wrote to `whole`, and then the new ones.
async fn check_that_the_archive_goes_on(cluster: &Cluster, gaps: &[&str], booked: usize) {
    let history = cluster.folder().join("history");
    cli(cluster, &format!("archive export {} --name history", history.display())).await;
    for track in ["runs", "audit"] {
        let whole = records_in(&cluster.folder().join("whole").join(track));
        let continued = records_in(&history.join(track));
        assert!(continued.len() > whole.len(), "{track} lacks records");
        for (found, released) in continued.iter().zip(&whole) {
            for field in ["/sequence", "/time", "/schedules", "/run/name", "/run/state"] {
                assert_eq!(found.pointer(field), released.pointer(field), "{found}");
            }
        }
        let sequences: Vec<_> = continued.iter().map(|it| it["sequence"].as_u64().unwrap()).collect();
        assert!(sequences.is_sorted_by(|one, next| one < next), "{track}: {sequences:?}");
        let causes: Vec<_> = continued.iter().filter_map(|it| it["gap"]["cause"].as_str()).collect();
        assert_eq!(causes, gaps, "{track}");
    }
    let runs = records_in(&history.join("runs"));
    let succeeded = runs.iter().filter(|it| it["run"]["state"] == "SUCCEEDED");
    let mut names: Vec<_> = succeeded.map(|it| it["run"]["name"].as_str().unwrap()).collect();
    names.sort_unstable();
    assert_eq!(names.windows(2).find(|pair| pair[0] == pair[1]), None, "a run has two records");
    assert_eq!(names.iter().filter(|name| name.contains("/dawn/schedules/book@")).count(), booked);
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
        if RELEASES[2..].contains(&release) {
            check_that_doubts_and_stops_hold(&mut cluster).await;
            check_that_the_archive_goes_on(&cluster, &[], 4).await;
        }
        if RELEASES[3..].contains(&release) {
            check_that_killed_work_stays_in_doubt(&cluster).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_snapshot_of_a_release_has_all_that_its_folder_has() {
    for release in RELEASES {
        let mut of_folder = unpack(release).await;
        std::fs::rename(of_folder.folder().join("data"), of_folder.data(1)).unwrap();
        let mut restored = unpack(release).await;
        restore(&restored).await;
        for cluster in [&mut of_folder, &mut restored] {
            cluster.start_node(1).unwrap();
            cli(cluster, "--timeout 60s cluster resume").await;
            cluster.wait_for_level().await.unwrap();
        }
        for read in ["export -N -", "account list -o name"] {
            assert_eq!(cli(&restored, read).await, cli(&of_folder, read).await, "{release}: {read}");
        }
        let ended = "run list -N - --state succeeded,failed --limit 0 -o name";
        let kept = cli(&restored, ended).await;
        assert!(!kept.is_empty(), "{release}");
        assert_eq!(kept, cli(&of_folder, ended).await, "{release}");
        check_the_token_and_the_channel(&restored).await;
        if RELEASES[2..].contains(&release) {
            check_that_the_archive_goes_on(&restored, &["RESTORED"], 0).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_names_the_key_of_channels_and_gives_no_exact_count_of_possibly_done_periods() {
    let mut cluster = unpack(RELEASES[0]).await;
    let key = cli(&cluster, &format!("key show {}/cluster.key", cluster.folder().display())).await;
    let warnings = restore(&cluster).await;
    assert!(warnings.contains(&format!("cluster key {}: default/team.", key.trim())), "{warnings}");
    cluster.start_node(1).unwrap();
    until_at(&cluster, &[1], "report publish -o wide", "has at least 1 owed period").await;
    let coverage = cluster.cli(&[1], &["schedule", "coverage", "publish", "--since", "1h"]).await.unwrap();
    assert!(coverage.stderr.contains("owes at least 1 period: possibly done"), "{coverage:?}");
}
