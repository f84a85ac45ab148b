//! A privileged executor runs commands as other users. It has a mount namespace with users of its own.
//!
//! Needs root and `unshare`.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use belfry_tests::binary;
use belfry_tests::cluster::{Cluster, Ended};

const PASSWD: &str = "root:x:0:0::/root:/bin/sh\nann:x:4711:4712::/usr:/bin/sh\n";
const GROUP: &str = "root:x:0:\nann:x:4712:\nbilling:x:4713:ann\nreports:x:4714:ann\nstaff:x:4715:root\n";

async fn start() -> Cluster {
    assert!(nix::unistd::geteuid().is_root(), "only root may become another user");
    let mut cluster = Cluster::start(1, "").await.unwrap();
    let mut script = String::new();
    for (name, text) in [("passwd", PASSWD), ("group", GROUP)] {
        let file = cluster.folder().join(name);
        std::fs::write(&file, text).unwrap();
        script += &format!("mount --bind {} /etc/{name} && ", file.display());
    }
    script += &format!("exec \"$0\" executor --endpoint {}", cluster.endpoint(1));
    let belfry = binary::belfry().unwrap();
    let arguments = ["--mount", "sh", "-c", &script, belfry.to_str().unwrap()].map(str::to_owned);
    cluster.start_executor_of("one", Path::new("unshare"), &arguments).unwrap();
    cluster
}

/// Runs a command as `ann` in a folder, and waits for its end.
async fn run(cluster: &Cluster, name: &str, folder: &str, command: &str) -> Ended {
    let create =
        ["schedule", "create", name, "--by-hand", "--user", "ann", "--workdir", folder, "--command", command];
    cluster.cli(&[1], &create).await.unwrap().ok().unwrap();
    cluster.cli(&[1], &["schedule", "trigger", name, "--wait"]).await.unwrap()
}

#[tokio::test]
async fn a_command_has_the_name_home_and_groups_of_its_user_and_no_privileges() {
    let cluster = start().await;
    let command = "echo $USER $LOGNAME $(pwd) $(id -u) $(id -g) / $(id -G) $(grep ^CapEff /proc/self/status)";
    let output = run(&cluster, "who", "~", command).await.ok().unwrap();
    assert!(
        output.contains("ann ann /usr 4711 4712 / 4712 4713 4714 CapEff: 0000000000000000\n"),
        "{output}"
    );
}

#[tokio::test]
async fn an_error_tells_nothing_of_folders_that_the_user_cannot_enter() {
    let cluster = start().await;
    let closed = tempfile::tempdir().unwrap();
    std::fs::set_permissions(closed.path(), std::fs::Permissions::from_mode(0o700)).unwrap();
    std::fs::create_dir(closed.path().join("folder")).unwrap();
    std::fs::write(closed.path().join("file"), "").unwrap();
    for name in ["folder", "file", "absent"] {
        let ended = run(&cluster, name, closed.path().join(name).to_str().unwrap(), "true").await;
        let said = ended.stdout + &ended.stderr;
        assert!(said.contains("cannot enter") && said.contains("Permission denied"), "{said}");
    }
}
