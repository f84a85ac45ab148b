//! Tests of full disks and damaged files: one node has the fault, beside two healthy ones.
//!
//! Needs root for the full disks.

use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use belfry_server::store::{
    BlockKey, CheckpointPort as _, DataFolder, Identity, LogEntry, LogId, LogPort as _, SledCheckpoint,
    StoreError, WalLog, WalOptions,
};
use belfry_tests::by_hand::create;
use belfry_tests::cluster::{Cluster, Setup};
use belfry_tests::creation::noise;
use belfry_tests::disk::{FailingDisk, SmallDisk, cut, flip_a_bit};
use belfry_tests::history;
use belfry_tests::scenario::{Carrier, Scenario};
use belfry_tests::writes::{Manner, Writes, read_all};
use tokio_util::sync::CancellationToken;

/// Frequent checkpoints, so that they meet the full disk soon.
const CONFIG: &str = "[raft]\ncheckpoint_interval = \"1s\"\n";
const MANNER: Manner = Manner { keys: 4, apart: false, pace: Duration::from_millis(10), seed: 3 };

/// Schedules that are written without a pause.
const BURST: u32 = 40;

/// Size of the disk: several times the data that is written until the node ends, so that all of it fits once
/// the disk is freed.
const DISK_MEBIBYTES: u64 = 128;

/// Creates schedules of 120 KiB each, about the most that a command takes, until the node cannot store them.
/// This uses up preallocated files and caches. Pauses divide the writes into bursts, because no checkpoint
/// begins within a burst.
async fn write_until_it_ends(cluster: &mut Cluster, victim: u64) -> ExitStatus {
    let client = cluster.client().unwrap();
    let stop = CancellationToken::new();
    let ballast = noise(1, 120 * 1024);
    let writing = tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
        for number in 0.. {
            // Ignore the answer, which may be lost with the leader. By their names these schedules come last
            // in a list.
            let _ = create(&client, &format!("z-ballast-{number}"), &format!(": {ballast}")).await;
            if number % BURST == BURST - 1 {
                tokio::time::sleep(Duration::from_secs(2)).await;
            }
        }
    }));
    let status = cluster.wait_for_exit(victim).await.unwrap();
    stop.cancel();
    writing.await.unwrap();
    status
}

/// Checks that a node ends with a clear error if its disk has no room for `part`, that the others go on, and
/// that the node comes back once there is room.
async fn check_full_disk(part: &str) {
    let what = format!("no room for the {part} of a leader");
    SmallDisk::possible().unwrap();
    let mut cluster = Setup::new(3).config(CONFIG).start().await.unwrap();
    cluster.start_executor("one", 32).unwrap();
    let mut scenario = Scenario::begin(cluster, 10, Carrier::Command).await.unwrap();
    let clock = Instant::now();
    let writes = Writes::start(vec![scenario.client.clone(), scenario.client.clone()], MANNER, clock);
    let cluster = &mut scenario.cluster;

    // Give one node a small disk, and make it the leader.
    let victim = cluster.wait_for_leader().await.unwrap();
    cluster.stop_node(victim).await.unwrap();
    let disk = SmallDisk::in_place_of(&cluster.data(victim).join(part), DISK_MEBIBYTES).unwrap();
    cluster.start_node(victim).unwrap();
    cluster.wait_until_ready(victim).await.unwrap();
    cluster.lead(victim).await.unwrap();
    writes.wait_for_acknowledged(20).await.unwrap();

    disk.fill().unwrap();
    let status = write_until_it_ends(cluster, victim).await;
    assert_eq!(status.code(), Some(1));
    let said = cluster.log(victim).unwrap();
    let error = said.lines().rfind(|line| line.starts_with("error: ")).unwrap_or_default();
    println!("{what}: {error}");
    assert!(error.contains("No space left on device"), "{said}");
    assert!(error.contains(part), "it names what is full: {error}");
    assert!(!said.contains("panicked"), "{said}");

    // The others go on.
    cluster.wait_for_leader().await.unwrap();
    writes.wait_for_acknowledged(50).await.unwrap();
    scenario.wait_for_runs(2).await.unwrap();
    let cluster = &mut scenario.cluster;

    disk.free().unwrap();
    cluster.start_node(victim).unwrap();
    cluster.wait_until_ready(victim).await.unwrap();
    // Make this node the leader, so that all acknowledged data is read from it.
    cluster.lead(victim).await.unwrap();
    writes.wait_for_acknowledged(20).await.unwrap();
    let mut record = writes.stop().await.unwrap();
    record.extend(read_all(scenario.client.clone(), MANNER, 1, clock).await);
    println!("{what}: {record}");
    assert_eq!(history::check(&record.history), Vec::<String>::new());
    let (cluster, _) = scenario.finish(&what).await.unwrap();
    // Drop the processes first: a disk in use cannot be unmounted.
    drop(cluster);
    drop(disk);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_log_has_no_room_ends_and_comes_back_whole() {
    Box::pin(check_full_disk("log")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_state_has_no_room_ends_and_comes_back_whole() {
    Box::pin(check_full_disk("state")).await;
}

/// STORE-3: after a failed write the next process does not take cached data for written.
#[test]
fn after_a_failed_write_a_start_reads_what_the_disk_has() {
    let disk = FailingDisk::new().unwrap();
    let try_open = || {
        let identity = Identity { cluster_id: None, node_id: Some(1) };
        let folder = DataFolder::open(&disk.path().join("node"), identity).unwrap();
        let log = WalLog::open(&folder.log_path(), folder.log_owner(), WalOptions::default())?;
        let state = SledCheckpoint::open(&folder.state_path())?;
        Ok::<_, StoreError>((folder, log, state))
    };
    let open = || try_open().unwrap();
    let append = |log: &WalLog, index| {
        let id = LogId { term: 1, node: 1, index };
        let (tell, told) = std::sync::mpsc::channel();
        let payload = noise(index, 60 * 1024).into();
        log.append(vec![LogEntry { id, payload }], Box::new(move |outcome| tell.send(outcome).unwrap()));
        told.recv().unwrap()
    };
    let commit = |state: &SledCheckpoint, number: u64| {
        let block = |block| Ok((BlockKey { kind: 1, number: block }, Some(noise(number, 40 * 1024).into())));
        state.commit(number.to_string().into(), Box::new((0..10u32).map(u64::from).map(block)))
    };
    let held = |log: &WalLog, state: &SledCheckpoint| {
        let blocks = state.blocks().unwrap().collect::<Result<Vec<_>, _>>().unwrap();
        (log.state().last.unwrap().index, state.head().unwrap(), blocks)
    };

    let (folder, log, state) = open();
    append(&log, 1).unwrap();
    commit(&state, 1).unwrap();
    disk.fail().unwrap();
    let appended = (2..).take_while(|index| append(&log, *index).is_ok()).last().unwrap_or(1);
    let committed = (2..).take_while(|number| commit(&state, *number).is_ok()).last().unwrap_or(1);
    drop((folder, log, state));
    disk.mend().unwrap();

    // Linux 7.3 refuses to read the place of the failed write. The error has the remedy.
    let (folder, log, state) = try_open().unwrap_or_else(|refusal| {
        assert!(refusal.to_string().contains("remount its file system"), "{refusal}");
        disk.mount_anew().unwrap();
        open()
    });
    let found = held(&log, &state);
    println!(
        "{appended} entries and {committed} checkpoints were acknowledged; found {} and {:?}",
        found.0, found.1
    );
    assert!(found.0 >= appended);
    let checkpoint: u64 = String::from_utf8_lossy(found.1.as_ref().unwrap()).parse().unwrap();
    assert!(checkpoint >= committed);
    drop((folder, log, state));
    disk.mount_anew().unwrap();
    let (_folder, log, state) = open();
    assert!(held(&log, &state) == found, "the start before has trusted what never reached the disk");
}

/// The newest segment of the log, and the length of its written part. Zeros follow.
fn written_part_of_log(data: &Path) -> (PathBuf, usize) {
    let files = std::fs::read_dir(data.join("log")).unwrap().flatten().map(|entry| entry.path());
    let segments = files.filter(|path| path.extension().is_some_and(|extension| extension == "wal"));
    let newest = segments.max().unwrap();
    let content = std::fs::read(&newest).unwrap();
    let written = content.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    (newest, written)
}

/// Starts a node with a damaged file, and checks that it refuses and names the remedy.
async fn check_refused(cluster: &mut Cluster, node: u64, what: &str) -> String {
    let said_before = cluster.log(node).unwrap().len();
    cluster.start_node(node).unwrap();
    let status = cluster.wait_for_exit(node).await.unwrap();
    check_said(cluster, node, said_before, status, what)
}

fn check_said(cluster: &Cluster, node: u64, said_before: usize, status: ExitStatus, what: &str) -> String {
    let said = cluster.log(node).unwrap().split_off(said_before);
    let error = said.lines().find(|line| line.starts_with("error: ")).unwrap_or_default();
    println!("{what}: {error}");
    assert_eq!(status.code(), Some(1), "{what}: {said}");
    assert!(error.contains("damaged") && error.contains("never an older copy"), "{what}: {said}");
    assert!(!said.contains("panicked"), "{what}: {said}");
    error.to_owned()
}

/// The number of bytes of the log that the node had acknowledged, by its error.
fn acknowledged_in(error: &str) -> u64 {
    let words: Vec<_> = error.split("everything up to byte ").collect();
    words[1].split(' ').next().unwrap().parse().unwrap()
}

/// Acknowledged data is never lost in silence: the damaged node refuses and names the remedy, and the others
/// go on.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_a_damaged_file_refuses_and_the_others_go_on() {
    let mut cluster = Setup::new(3).config(CONFIG).start().await.unwrap();
    cluster.start_executor("one", 32).unwrap();
    let mut scenario = Scenario::begin(cluster, 10, Carrier::Command).await.unwrap();
    let clock = Instant::now();
    let writes = Writes::start(vec![scenario.client.clone(), scenario.client.clone()], MANNER, clock);
    writes.wait_for_acknowledged(50).await.unwrap();

    let victim = scenario.cluster.wait_for_leader().await.unwrap();
    scenario.cluster.kill_node(victim).await.unwrap();
    let data = scenario.cluster.data(victim);
    let kept = data.with_extension("kept");
    std::fs::rename(&data, &kept).unwrap();
    let (log, written) = written_part_of_log(&kept);
    let log = log.strip_prefix(&kept).unwrap().to_owned();
    let state = Path::new("state/db");
    let mut acknowledged = 0;
    type Damage<'a> = (&'a str, &'a dyn Fn(&Path, u64));
    let damages: [Damage<'_>; 4] = [
        ("a bit of the log", &|log, _| flip_a_bit(log, written / 2).unwrap()),
        ("the log is cut in the middle", &|log, _| cut(log, written as u64 / 2).unwrap()),
        ("the last of what was acknowledged is cut off", &|log, acknowledged| {
            cut(log, acknowledged - 7).unwrap()
        }),
        ("the log is empty", &|log, _| cut(log, 0).unwrap()),
    ];
    for (what, damage) in damages {
        copy(&kept, &data);
        damage(&data.join(&log), acknowledged);
        let error = check_refused(&mut scenario.cluster, victim, what).await;
        if acknowledged == 0 {
            acknowledged = acknowledged_in(&error);
        }
        std::fs::remove_dir_all(&data).unwrap();
        writes.wait_for_acknowledged(10).await.unwrap();
    }
    // The node comes back with its own folder, as it was when the node died. From here on no copy may be put
    // back.
    std::fs::rename(&kept, &data).unwrap();
    let cluster = &mut scenario.cluster;
    cluster.start_node(victim).unwrap();
    cluster.wait_until_ready(victim).await.unwrap();
    cluster.lead(victim).await.unwrap();
    writes.wait_for_acknowledged(20).await.unwrap();
    let mut record = writes.stop().await.unwrap();
    record.extend(read_all(scenario.client.clone(), MANNER, 1, clock).await);
    println!("damaged files: {record}");
    assert_eq!(history::check(&record.history), Vec::<String>::new());

    // If the damage does not matter, the node makes its state anew from the log, which is still whole.
    // Otherwise it refuses, and the others settle without it.
    let damages: [(&str, &dyn Fn(u64)); 2] = [
        ("a bit of the state", &|length| flip_a_bit(&data.join(state), length as usize / 2).unwrap()),
        ("the state is empty", &|_| cut(&data.join(state), 0).unwrap()),
    ];
    for (what, damage) in damages {
        let cluster = &mut scenario.cluster;
        cluster.kill_node(victim).await.unwrap();
        damage(std::fs::metadata(data.join(state)).unwrap().len());
        let said_before = cluster.log(victim).unwrap().len();
        cluster.start_node(victim).unwrap();
        if !cluster.becomes_ready(victim).await.unwrap() {
            let status = cluster.wait_for_exit(victim).await.unwrap();
            check_said(cluster, victim, said_before, status, what);
            break;
        }
        println!("{what}: it starts");
    }
    scenario.finish("damaged files").await.unwrap();
}

pub(super) fn copy(from: &Path, to: &Path) {
    let status = std::process::Command::new("cp").arg("-a").args([from, to]).status().unwrap();
    assert!(status.success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_comes_back_from_an_older_copy_ends_and_says_why() {
    // Only the leader that got the acknowledgements can know, so no busy moment may replace it.
    let mut cluster =
        Cluster::start(3, "[raft]\nelection_min_ms = 20000\nelection_max_ms = 30000").await.unwrap();
    let leader = cluster.wait_for_leader().await.unwrap();
    let follower = leader % 3 + 1;
    let (data, copy) = (cluster.data(follower), cluster.folder().join("copy"));
    cluster.settled_digests().await.unwrap();
    cluster.stop_node(follower).await.unwrap();
    assert!(std::process::Command::new("cp").arg("-a").args([&data, &copy]).status().unwrap().success());
    cluster.start_node(follower).unwrap();
    // The write needs this follower's acknowledgement.
    cluster.stop_node(follower % 3 + 1).await.unwrap();
    cluster.wait_until_ready(follower).await.unwrap();
    create(&cluster.client().unwrap(), "later", "true").await.unwrap();
    cluster.stop_node(follower).await.unwrap();
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&copy, &data).unwrap();

    cluster.start_node(follower).unwrap();
    assert_eq!(cluster.wait_for_exit(follower).await.unwrap().code(), Some(9));
    // The leader may not log it: the follower can end before its refusal has arrived.
    cluster.wait_for_log(follower, "its data folder is an older copy").await.unwrap();
}
