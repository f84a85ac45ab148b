//! Logs that take no lines: a full disk, a pipe without a reader, and a pipe that is not read (STDERR-1, STDERR-2).

use std::fs::{self, File, OpenOptions};
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, symlink};
use std::path::{Path, PathBuf};

use belfry_sdk::pb::run::State;
use belfry_tests::binary;
use belfry_tests::by_hand::{create, trigger, wait_for};
use belfry_tests::cluster::Cluster;
use nix::libc::O_NONBLOCK;
use nix::sys::stat::Mode;

/// A named pipe, and its reader.
fn pipe(folder: &Path) -> (PathBuf, File) {
    let path = folder.join("pipe");
    nix::unistd::mkfifo(&path, Mode::S_IRWXU).unwrap();
    let reader = OpenOptions::new().read(true).write(true).custom_flags(O_NONBLOCK).open(&path).unwrap();
    (path, reader)
}

/// Starts a process with `log` in place of its log file. The link goes again: a failing test would read it for ever.
fn start_with_log(cluster: &mut Cluster, place: &str, log: &Path, start: impl FnOnce(&mut Cluster)) {
    let link = cluster.folder().join(format!("{place}.log"));
    let _ = fs::remove_file(&link);
    symlink(log, &link).unwrap();
    start(cluster);
    fs::remove_file(link).unwrap();
}

fn start_executor(cluster: &mut Cluster, log: &Path) {
    let arguments =
        ["executor", "--log-format", "json", "--endpoint", &cluster.endpoint(1)].map(str::to_owned);
    start_with_log(cluster, "executor-one", log, |cluster| {
        cluster.start_executor_of("one", &binary::belfry().unwrap(), &arguments).unwrap();
    });
}

/// Runs a node and an executor with this log through the events that they log. `started` is called once both have it
/// open.
async fn check(log: &Path, started: impl FnOnce()) {
    let mut cluster = Cluster::start(1, "").await.unwrap();
    let (client, witness) = (cluster.client().unwrap(), cluster.folder().join("witness"));
    let schedule = create(&client, "pay", &format!("echo paid >> {}", witness.display())).await.unwrap();
    start_executor(&mut cluster, log);
    cluster.kill_node(1).await.unwrap();
    start_with_log(&mut cluster, "node-1", log, |cluster| cluster.start_node(1).unwrap());
    started();
    cluster.wait_for_leader().await.unwrap();
    for _ in 0..2 {
        let run = trigger(&client, &schedule).await.unwrap();
        wait_for(&client, &run, &[State::Succeeded]).await.unwrap();
    }
    // Both log their drain, and end with exit code 0.
    cluster.stop_executor("one").await.unwrap();
    cluster.stop_node(1).await.unwrap();
    assert_eq!(fs::read_to_string(witness).unwrap(), "paid\npaid\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_on_a_full_disk_stops_nothing() {
    check(Path::new("/dev/full"), || ()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_pipe_whose_reader_has_ended_stops_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let (log, reader) = pipe(folder.path());
    check(&log, || drop(reader)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_pipe_that_is_not_read_stops_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let (log, mut reader) = pipe(folder.path());
    while reader.write(b"x").is_ok() {}
    check(&log, || ()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_lines_are_counted_once_the_log_takes_lines_again() {
    let mut cluster = Cluster::start(1, "").await.unwrap();
    let client = cluster.client().unwrap();
    let (log, reader) = pipe(cluster.folder());
    // The executor cannot connect, and so cannot log that, before the reader is gone.
    cluster.stall_node(1).await.unwrap();
    start_executor(&mut cluster, &log);
    drop(reader);
    cluster.wake_node(1).unwrap();
    let run = trigger(&client, &create(&client, "pay", "true").await.unwrap()).await.unwrap();
    wait_for(&client, &run, &[State::Succeeded]).await.unwrap();

    let reader = BufReader::new(File::open(&log).unwrap());
    cluster.stop_executor("one").await.unwrap();
    let line = |line: std::io::Result<String>| serde_json::from_str(&line.unwrap()).unwrap();
    let lines: Vec<serde_json::Value> = reader.lines().map(line).collect();
    let notice = lines.iter().find(|line| line["fields"]["message"] == "log lines were lost");
    assert!(notice.is_some_and(|line| line["fields"]["lines"].as_u64() > Some(0)), "{lines:#?}");
    assert_eq!(lines.last().unwrap()["fields"]["message"], "executor has ended");
}
