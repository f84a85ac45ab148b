//! The program as process 1 of a container, and without `/proc`. It needs root and `unshare`.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use belfry_tests::binary;
use belfry_tests::cluster::{Cluster, Setup};
use belfry_tests::commands::until_at;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::notify::until;

async fn create(cluster: &Cluster, name: &str, command: &str) {
    let create = ["schedule", "create", name, "--by-hand", "--attempt-timeout", "50s", "--command", command];
    cluster.cli(&[1], &create).await.unwrap().ok().unwrap();
}

async fn json(cluster: &Cluster, arguments: &[&str]) -> Value {
    let ended = cluster.cli(&[1], &[arguments, &["-o", "json"]].concat()).await.unwrap();
    serde_json::from_str(&ended.stdout).unwrap_or_else(|_| panic!("{ended:?}"))
}

#[tokio::test]
async fn an_executor_that_is_process_1_collects_what_commands_leave_behind() {
    let mut cluster = Cluster::start(1, "").await.unwrap();
    let (belfry, endpoint) = (binary::belfry().unwrap(), cluster.endpoint(1));
    let container = ["--pid", "--fork", "--mount-proc", "--kill-child", belfry.to_str().unwrap()];
    let arguments = container.into_iter().chain(["executor", "--endpoint", &endpoint]).map(str::to_owned);
    cluster.start_executor_of("one", Path::new("unshare"), &arguments.collect::<Vec<_>>()).unwrap();
    // Process 1 gets the child of a shell that has ended, and the child ends.
    let orphan = "orphan=$(sh -c 'sleep 0.1 > /dev/null & echo $!'); while [ -e /proc/$orphan ]; do sleep 0.05; done; exit 3";
    create(&cluster, "orphan", orphan).await;
    let run = json(&cluster, &["schedule", "trigger", "orphan", "--wait"]).await;
    assert_eq!((&run["state"], &run["exit_code"]), (&"FAILED".into(), &3.into()), "{run}");

    let children = format!("/proc/{0}/task/{0}/children", cluster.processes()["executor-one"]);
    let process_1 = std::fs::read_to_string(children).unwrap().trim().parse().unwrap();
    kill(Pid::from_raw(process_1), Signal::SIGTERM).unwrap();
    // `unshare` ignores the signal of this call, and ends with the exit code of its child.
    cluster.stop_executor("one").await.expect("it drains");
}

/// These are the conditions of macOS that Linux can show.
#[tokio::test]
async fn it_works_without_proc_and_with_256_open_files() {
    let folder = tempfile::tempdir().unwrap();
    let bare = folder.path().join("belfry");
    let inside = r#"mount -t tmpfs none /proc && ulimit -S -n 256 && exec "$0" "$@""#;
    let belfry = binary::belfry().unwrap();
    let script =
        format!("#!/bin/sh\nunset HOSTNAME\nexec unshare --mount sh -c '{inside}' {belfry:?} \"$@\"\n");
    // A file that this process writes itself could still be open in the child of another test, and then not start.
    let install = ["-c", r#"printf %s "$0" >"$1""#, &script, bare.to_str().unwrap()];
    assert!(std::process::Command::new("sh").args(install).status().unwrap().success());
    std::fs::set_permissions(&bare, std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut cluster = Setup::new(1).belfry(bare.clone()).start().await.unwrap();
    assert_eq!(cluster.metric(1, "process_max_fds").await, Some(256.0));
    assert!(cluster.metric(1, "process_cpu_seconds_total").await.is_some());

    let arguments = ["executor", "--slots=96", "--endpoint", &cluster.endpoint(1)].map(str::to_owned);
    cluster.start_executor_of("one", &bare, &arguments).unwrap();
    // The shell ends at SIGTERM at once. Its child takes longer than a look at the group.
    let child = r#"trap "sleep 0.3; echo tidied up > witness; exit" TERM; ulimit -n > begun; while [ -e begun ]; do sleep 0.1; done"#;
    create(&cluster, "tidy", &format!("cd {}; sh -c '{child}' & wait", folder.path().display())).await;
    let run = json(&cluster, &["schedule", "trigger", "tidy"]).await;
    until("the command begins", async || folder.path().join("begun").exists().then_some(())).await;
    json(&cluster, &["run", "cancel", run["name"].as_str().unwrap(), "--reason", "a test"]).await;
    until_at(&cluster, &[1], "run list tidy", "CANCELLED").await;
    assert_eq!(std::fs::read_to_string(folder.path().join("witness")).unwrap(), "tidied up\n");
    assert_eq!(std::fs::read_to_string(folder.path().join("begun")).unwrap(), "1024\n", "files for 96 slots");

    let name =
        format!("{}/{}", nix::unistd::gethostname().unwrap().display(), cluster.processes()["executor-one"]);
    let listed = json(&cluster, &["executor", "list"]).await.to_string();
    assert!(listed.contains(&name), "{name} is not in {listed}");
}
