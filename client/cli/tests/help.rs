//! Tests of the help that the built command prints.

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

const BELFRY: &str = env!("CARGO_BIN_EXE_belfry");

fn printed(line: &str) -> String {
    let output = Command::new(BELFRY).env_clear().args(line.split_whitespace()).output().expect("it starts");
    String::from_utf8([output.stdout, output.stderr].concat()).expect("output is UTF-8")
}

#[belfry_limit::test]
fn short_help_has_the_common_flags_and_long_help_has_all() {
    let short = printed("schedule set -h");
    assert!(short.contains("--cron <EXPR>") && !short.contains("--exclude-phase"), "{short}");
    assert_eq!(printed("-N run schedule update backup --every 1h -vh"), short);
    for long in ["schedule set --help", "help schedule set"].map(printed) {
        assert!(
            ["--exclude-phase", "--token-file", "\nExamples:\n"].iter().all(|it| long.contains(it)),
            "{long}"
        );
    }
    assert!(printed("").contains("Start here:\n  dev "));
    assert_eq!(printed("schedule"), printed("schedule -h"));
}

/// Checks HELP-2.
#[belfry_limit::test]
fn every_example_works() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let receiver = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let url = format!("http://{}/", receiver.local_addr().unwrap());
    runtime.spawn(async { axum::serve(receiver, axum::Router::new().fallback(|| async { "ok" })).await });
    // No other test uses this address of the loopback network, so its ports stay free until the nodes take them.
    let host = if cfg!(target_os = "linux") { "127.0.0.71:0" } else { "127.0.0.1:0" };
    let listeners = [host; 6].map(|host| TcpListener::bind(host).unwrap());
    let addresses = listeners.map(|listener| listener.local_addr().unwrap().to_string());

    let folder = tempfile::tempdir().unwrap();
    let [worked, faults] = ["worked", "faults"].map(|name| folder.path().join(name));
    let path =
        format!("{}:{}", Path::new(BELFRY).parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/examples.sh"))
        .args(addresses)
        .env_clear()
        .envs([("PATH", path), ("RECEIVER", url)])
        .current_dir(folder.path())
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(File::create(&worked).unwrap())
        .stderr(File::create(&faults).unwrap())
        .spawn()
        .unwrap();
    let group = Pid::from_raw(script.id().try_into().unwrap());
    let (end, ended) = mpsc::channel();
    std::thread::spawn(move || end.send(script.wait().unwrap()));
    // The limit of the test would leave the nodes running, and would not name the example that hangs.
    let waited = ended.recv_timeout(Duration::from_secs(300));
    let _ = killpg(group, Signal::SIGKILL);

    let [worked, faults] = [worked, faults].map(|file| fs::read_to_string(file).unwrap());
    let entries = include_str!("../src/help/pages.txt").lines().filter(|line| line.starts_with('['));
    let commands = entries.filter_map(|line| line.split_inclusive(']').next());
    let missing: Vec<_> = commands.filter(|command| !worked.contains(command)).collect();
    assert!(missing.is_empty(), "tests/examples.sh did not run {missing:?} with success:\n{faults}");
    waited.expect("tests/examples.sh ends");
}
