//! A privileged executor runs commands as other users. It has a mount namespace with users of its own. And a node without a key
//! serves no other user.
//!
//! Needs root, `unshare` and `curl`.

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

/// Runs a program as a user who has no rights. Gives its output and its errors.
async fn as_nobody(program: &Path, arguments: &[&str]) -> String {
    let mut command = tokio::process::Command::new(program);
    let done =
        command.args(arguments).env_clear().current_dir("/").uid(65534).gid(65534).output().await.unwrap();
    String::from_utf8([done.stdout, done.stderr].concat()).unwrap()
}

#[tokio::test]
async fn users_1_a_node_without_a_key_serves_another_user_only_if_it_is_insecure() {
    let public = tempfile::tempdir().unwrap();
    std::fs::set_permissions(public.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
    let belfry = public.path().join("belfry");
    std::fs::copy(binary::belfry().unwrap(), &belfry).unwrap();
    for (config, is_served) in [("", false), ("[security]\ninsecure = true", true)] {
        let cluster = Cluster::start(1, &format!("web = \"127.0.0.1:0\"\n{config}")).await.unwrap();
        let create = [
            "--endpoint",
            &cluster.endpoint(1),
            "schedule",
            "create",
            "theirs",
            "--by-hand",
            "--command",
            "id",
        ];
        let by_api = as_nobody(&belfry, &create).await;
        let page = format!("http://{}/v1/namespaces/default/schedules", cluster.web(1).await.unwrap());
        let by_web = as_nobody(Path::new("/usr/bin/curl"), &["-s", &page]).await;
        for said in [&by_api, &by_web] {
            let names_both_ways = said.contains("security.key_file") && said.contains("--insecure");
            assert_eq!((said.contains("theirs"), names_both_ways), (is_served, !is_served), "{said}");
        }
        let peer =
            ["-s", "--http2-prior-knowledge", "-w", "%{http_code}", &format!("http://{}/", cluster.peer(1))];
        assert_eq!(as_nobody(Path::new("/usr/bin/curl"), &peer).await != "000", is_served);
        let listed = cluster.cli(&[1], &["schedule", "list", "-o", "name"]).await.unwrap().ok().unwrap();
        assert_eq!(listed.contains("theirs"), is_served);
    }
}

#[tokio::test]
async fn a_node_with_data_and_no_key_does_not_start_where_other_hosts_reach_it() {
    let mut cluster = Cluster::start(1, "").await.unwrap();
    cluster.stop_node(1).await.unwrap();
    let config = cluster.config_path(1);
    let open =
        ["--net", "timeout", "60", &binary::belfry().unwrap().display().to_string(), "node", "--config"]
            .map(str::to_owned);
    let mut command = tokio::process::Command::new("unshare");
    let ended = command.args(open).arg(config).args(
        ["api=0.0.0.0:7400", "peer=0.0.0.0:7401", "admin=0.0.0.0:7402", "web="]
            .map(|it| format!("--set=listen.{it}")),
    );
    let ended = ended.output().await.unwrap();
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(
        !ended.status.success() && said.contains("security.key_file") && said.contains("--insecure"),
        "{said}"
    );
}
