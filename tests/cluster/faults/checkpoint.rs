//! Checkpoints that fail at many points of their write (STORE-4). The node is alone, and has purged the log before its
//! last checkpoint, so nothing else can repair it.
//!
//! `BELFRY_TEST_POINTS` sets the number of points for each fault.
//!
//! Needs `prlimit`, and root for the full disk.

use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use belfry_sdk::pb;
use belfry_tests::by_hand::create;
use belfry_tests::cluster::{Cluster, PATIENCE, Setup, place};
use belfry_tests::creation::noise;
use belfry_tests::disk::SmallDisk;

use super::disk::copy;

const OFTEN: &str = "[raft]\nlog_keep_mib = 1\ncheckpoint_interval = \"1s\"\n";
const COMMAND_BYTES: u64 = 100_000;
/// Schedules of the first checkpoint: more than the log keeps.
const FORMER: u64 = 16;
/// Schedules of the checkpoint that fails: more than one step of the store.
const ALL: u64 = 60;
const STATE_BYTES: u64 = ALL * COMMAND_BYTES;

/// Points that are spread evenly below `most`.
fn points(most: u64) -> impl Iterator<Item = u64> {
    let count = std::env::var("BELFRY_TEST_POINTS").map_or(3, |count| count.parse().unwrap());
    (0..count).map(move |point| most * (2 * point + 1) / (2 * count))
}

fn command(number: u64) -> String {
    format!(": {}", noise(number, COMMAND_BYTES as usize))
}

async fn create_all(cluster: &Cluster, numbers: Range<u64>) {
    let client = cluster.client().unwrap();
    for number in numbers {
        create(&client, &format!("s{number}"), &command(number)).await.unwrap();
    }
}

async fn wait_until_purged_beyond(cluster: &Cluster, node: u64, index: u64) {
    let start = Instant::now();
    while cluster.metric(node, "belfry_raft_purged_index").await.unwrap() <= index as f64 {
        assert!(start.elapsed() < PATIENCE, "the log is not purged\n{}", cluster.logs());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// A number from a file of the node's process in /proc.
fn usage(cluster: &Cluster, node: u64, file: &str, name: &str) -> u64 {
    let text =
        std::fs::read_to_string(format!("/proc/{}/{file}", cluster.processes()[&place(node)])).unwrap();
    text.split_once(name).unwrap().1.split_whitespace().next().unwrap().parse().unwrap()
}

/// Waits until the node has written so many more bytes.
async fn written(cluster: &Cluster, node: u64, bytes: u64) {
    let before = usage(cluster, node, "io", "wchar:");
    while usage(cluster, node, "io", "wchar:") < before + bytes {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// A single node that has most of its schedules only in its log, and writes a checkpoint only on request.
struct Alone {
    cluster: Cluster,
    commands: Vec<String>,
}

impl Alone {
    async fn prepare() -> Self {
        // The allocator otherwise reserves a gigabyte at once, and meets no limit within it.
        let setup = Setup::new(1).config(OFTEN).environment(1, "MIMALLOC_ARENA_RESERVE", "0");
        let mut cluster = setup.environment(1, "RUST_BACKTRACE", "1").start().await.unwrap();
        cluster.wait_for_level().await.unwrap();
        create_all(&cluster, 0..FORMER).await;
        wait_until_purged_beyond(&cluster, 1, 0).await;
        cluster.stop_node(1).await.unwrap();
        let config = std::fs::read_to_string(cluster.config_path(1)).unwrap();
        std::fs::write(cluster.config_path(1), config.replace("\"1s\"", "\"1h\"")).unwrap();
        let mut alone = Self { cluster, commands: (0..ALL).map(command).collect() };
        alone.start().await;
        create_all(&alone.cluster, FORMER..ALL).await;
        alone.cluster.kill_node(1).await.unwrap();
        copy(&alone.cluster.data(1), &alone.cluster.folder().join("prepared"));
        alone
    }

    fn rewind(&self) {
        std::fs::remove_dir_all(self.cluster.data(1)).unwrap();
        copy(&self.cluster.folder().join("prepared"), &self.cluster.data(1));
    }

    async fn start(&mut self) {
        self.cluster.start_node(1).unwrap();
        assert!(self.cluster.becomes_ready(1).await.unwrap(), "{}", self.cluster.logs());
    }

    /// Asks for a snapshot, which needs a checkpoint. Returns true if that was written.
    async fn checkpoint(&self) -> bool {
        let client =
            pb::cluster_service_client::ClusterServiceClient::connect(self.cluster.endpoint(1)).await;
        let Ok(mut client) = client else { return false };
        let Ok(parts) = client.save_snapshot(pb::SaveSnapshotRequest::default()).await else { return false };
        matches!(parts.into_inner().message().await, Ok(Some(_)))
    }

    /// Asks for a checkpoint, and returns true if that has failed and ended the node. Otherwise it kills the node.
    async fn fails(&mut self) -> bool {
        if self.checkpoint().await {
            self.cluster.kill_node(1).await.unwrap();
            return false;
        }
        assert!(!self.cluster.wait_for_exit(1).await.unwrap().success());
        true
    }

    /// Checks that the node starts by itself, and has every command that it has acknowledged.
    async fn check_whole(&mut self) {
        self.start().await;
        let client = self.cluster.client().unwrap();
        for (number, command) in self.commands.iter().enumerate() {
            let name = format!("namespaces/default/schedules/s{number}");
            let found = client.get_schedule(pb::GetScheduleRequest { name }).await.unwrap();
            let target = found.target.unwrap().target.unwrap();
            assert!(
                matches!(target, pb::target::Target::Command(found) if found.shell == *command),
                "s{number}"
            );
        }
        self.cluster.kill_node(1).await.unwrap();
        assert!(!self.cluster.log(1).unwrap().contains("damaged"), "{}", self.cluster.logs());
    }

    fn report(&self, what: &str, failed: u32) {
        let log = self.cluster.log(1).unwrap();
        let count = |text| log.matches(text).count();
        let (panics, finished) = (count("critical IO buffer"), count("checkpoint was interrupted"));
        println!(
            "{what}: {failed} checkpoints failed, {panics} by a panic; the next start finished {finished}"
        );
        assert!(failed > 0, "{what}: the fault did not happen");
    }
}

#[tokio::test]
async fn a_node_that_is_killed_in_a_checkpoint_loses_nothing() {
    let mut alone = Alone::prepare().await;
    let mut failed = 0;
    // The journal has the state once, and sled writes it two or three times.
    for bytes in points(4 * STATE_BYTES) {
        alone.rewind();
        alone.start().await;
        tokio::select! {
            biased;
            () = written(&alone.cluster, 1, bytes) => failed += 1,
            is_written = alone.checkpoint() => assert!(is_written),
        }
        alone.cluster.kill_node(1).await.unwrap();
        alone.check_whole().await;
    }
    alone.report("kill -9", failed);
}

#[tokio::test]
async fn a_node_without_memory_for_a_checkpoint_loses_nothing() {
    let mut alone = Alone::prepare().await;
    let mut failed = 0;
    for bytes in points(10 * STATE_BYTES) {
        alone.rewind();
        alone.start().await;
        let limit = format!("--data={}", usage(&alone.cluster, 1, "status", "VmData:") * 1024 + bytes);
        let process = format!("--pid={}", alone.cluster.pids()[0]);
        assert!(Command::new("prlimit").args([&process, &limit, "--core=0"]).status().unwrap().success());
        failed += u32::from(alone.fails().await);
        alone.check_whole().await;
    }
    alone.report("no memory", failed);
}

#[tokio::test]
async fn a_node_without_room_for_a_checkpoint_loses_nothing() {
    let what = "no room for a checkpoint";
    SmallDisk::possible().unwrap();
    let mut alone = Alone::prepare().await;
    let mut failed = 0;
    for bytes in points(4 * STATE_BYTES) {
        alone.rewind();
        let disk = SmallDisk::in_place_of(&alone.cluster.data(1).join("state"), 96).unwrap();
        alone.start().await;
        disk.fill_but(bytes).unwrap();
        failed += u32::from(alone.fails().await);
        // A supervisor starts the node again while the disk is still full.
        alone.cluster.start_node(1).unwrap();
        if alone.cluster.becomes_ready(1).await.unwrap() {
            alone.cluster.kill_node(1).await.unwrap();
        }
        disk.free().unwrap();
        alone.check_whole().await;
    }
    alone.report(what, failed);
}

#[tokio::test]
async fn a_follower_that_is_killed_while_it_installs_a_snapshot_catches_up() {
    let mut cluster = Cluster::start(3, OFTEN).await.unwrap();
    let follower = cluster.wait_for_leader().await.unwrap() % 3 + 1;
    cluster.wait_until_ready(follower).await.unwrap();
    cluster.stop_node(follower).await.unwrap();
    let left_at = cluster.wait_for_status(follower % 3 + 1).await.unwrap().applied_index;
    create_all(&cluster, 0..ALL).await;
    for other in (1..=3).filter(|id| *id != follower) {
        wait_until_purged_beyond(&cluster, other, left_at + ALL / 2).await;
    }
    let snapshots = cluster.data(follower).join("snapshots");
    for bytes in points(4 * STATE_BYTES) {
        let left_over = names_in(&snapshots);
        cluster.start_node(follower).unwrap();
        let in_the_midst = async {
            while names_in(&snapshots).iter().all(|name| left_over.contains(name)) {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
            written(&cluster, follower, bytes).await;
        };
        tokio::select! {
            () = in_the_midst => println!("killed after {bytes} bytes"),
            settled = cluster.settled_digests() => drop(settled.unwrap()),
        }
        cluster.kill_node(follower).await.unwrap();
    }
    cluster.start_node(follower).unwrap();
    let digests = cluster.settled_digests().await.unwrap();
    assert!(digests.values().all(|digest| *digest == digests[&follower]), "{digests:?}");
}

fn names_in(folder: &Path) -> Vec<std::ffi::OsString> {
    std::fs::read_dir(folder).unwrap().flatten().map(|entry| entry.file_name()).collect()
}
