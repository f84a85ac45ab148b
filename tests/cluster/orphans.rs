//! The processes of a cancelled run (STOCK-1), and of an executor that gets SIGKILL (ORPHAN-1). Each holds a lock on a file for as long as it lives.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::fs::File;
use std::time::{Duration, Instant};

use belfry_tests::binary;
use belfry_tests::cluster::{Cluster, PATIENCE};
use belfry_tests::commands::until_at;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

struct Host(Cluster);

impl Host {
    async fn start() -> Self {
        let mut cluster = Cluster::start(1, "").await.unwrap();
        let script = format!(
            "cd '{}' && echo $$ > executor.pid && exec \"$0\" executor --endpoint {}",
            cluster.folder().display(),
            cluster.endpoint(1)
        );
        let arguments = ["-c", &script, binary::belfry().unwrap().to_str().unwrap()].map(str::to_owned);
        cluster.start_executor_of("one", "sh".as_ref(), &arguments).unwrap();
        Self(cluster)
    }

    /// Triggers a command, in which `HOLD NAME` is a process that keeps the lock `NAME` until the test's folder is gone.
    async fn trigger(&self, name: &str, command: &str, flags: &[&str]) {
        let hold = "sh -c 'exec 9>$0; flock 9; touch $0.held; while [ -e $0 ]; do sleep 1 9>&-; done'";
        let command = command.replace("HOLD", hold);
        let create = ["schedule", "create", name, "--by-hand", "--command", &command];
        self.0.cli(&[1], &create).await.unwrap().ok().unwrap();
        self.0.cli(&[1], &[&["schedule", "trigger", name], flags].concat()).await.unwrap().ok().unwrap();
    }

    fn has_begun(&self, name: &str) -> bool {
        self.0.folder().join(format!("{name}.held")).exists()
    }

    fn lives(&self, name: &str) -> bool {
        File::open(self.0.folder().join(name)).unwrap().try_lock().is_err()
    }

    fn executor(&self) -> i32 {
        std::fs::read_to_string(self.0.folder().join("executor.pid")).unwrap().trim().parse().unwrap()
    }

    /// The child of the executor that has the watchdog's program.
    fn watchdog(&self) -> Option<i32> {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.executor())).unwrap().flatten();
        let lists = threads.flat_map(|thread| std::fs::read_to_string(thread.path().join("children")));
        let is_watchdog = |pid: &i32| {
            std::fs::read_to_string(format!("/proc/{pid}/cmdline")).is_ok_and(|it| it.contains("WATCHDOG"))
        };
        lists.collect::<String>().split_whitespace().map(|pid| pid.parse().unwrap()).find(is_watchdog)
    }

    async fn until(&self, what: &str, holds: impl Fn() -> bool) {
        let start = Instant::now();
        while !holds() {
            assert!(start.elapsed() < PATIENCE, "{what}\n{}", self.0.logs());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Kills the executor alone, and waits until its watchdog has done all its work.
    async fn kill_executor(&self) {
        let watchdog = self.watchdog().expect("the executor has a watchdog");
        kill(Pid::from_raw(self.executor()), Signal::SIGKILL).unwrap();
        let has_ended = || std::fs::read(format!("/proc/{watchdog}/cmdline")).unwrap_or_default().is_empty();
        self.until("the watchdog goes on", has_ended).await;
    }
}

#[tokio::test]
async fn a_running_command_dies_with_its_executor_and_the_daemon_of_a_finished_one_stays() {
    let host = Host::start().await;
    host.trigger("finished", "HOLD daemon >/dev/null 2>&1 &", &["--wait"]).await;
    let command = "HOLD child & timeout 1h HOLD own-group & setsid HOLD own-session & (HOLD orphan &); wait";
    host.trigger("running", command, &[]).await;
    let running = ["child", "own-group", "own-session", "orphan"];
    host.until("not all have begun", || running.iter().chain(&["daemon"]).all(|it| host.has_begun(it))).await;
    assert!(running.iter().all(|it| host.lives(it)));

    host.kill_executor().await;
    for name in running {
        host.until(name, || !host.lives(name)).await;
    }
    assert!(host.lives("daemon"));
}

#[tokio::test]
async fn a_cancelled_run_ends_after_its_descendants_in_other_groups() {
    let host = Host::start().await;
    let command = "timeout 1h HOLD own-group & (trap '' TERM; exec setsid HOLD deaf) & \
        (late() { timeout 1h HOLD late; }; trap late TERM; sleep 600 & touch ready.held; wait) & wait";
    host.trigger("running", command, &[]).await;
    host.until("not all have begun", || ["own-group", "deaf", "ready"].iter().all(|it| host.has_begun(it)))
        .await;
    let run = until_at(&host.0, &[1], "run list running -o name", "running").await;
    host.0.cli(&[1], &["run", "cancel", &run, "--reason", "test"]).await.unwrap().ok().unwrap();
    host.until("SIGTERM does not reach it", || !host.lives("own-group")).await;
    until_at(&host.0, &[1], "run list running", "CANCELLED").await;
    host.until("SIGKILL does not reach it", || !host.lives("deaf") && !host.lives("late")).await;
}

#[tokio::test]
async fn the_next_command_replaces_a_killed_watchdog() {
    let host = Host::start().await;
    host.trigger("first", "HOLD first", &[]).await;
    host.until("it has not begun", || host.has_begun("first")).await;
    kill(Pid::from_raw(host.watchdog().unwrap()), Signal::SIGKILL).unwrap();
    host.until("the watchdog lives", || host.watchdog().is_none()).await;
    host.trigger("second", "true", &["--wait"]).await;

    host.kill_executor().await;
    host.until("the first command lives", || !host.lives("first")).await;
}
