//! Tests of the help that the built command prints.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::net::TcpSocket;

const BELFRY: &str = env!("CARGO_BIN_EXE_belfry");

fn printed(line: &str) -> String {
    let output = Command::new(BELFRY).env_clear().args(line.split_whitespace()).output().expect("it starts");
    String::from_utf8([output.stdout, output.stderr].concat()).expect("output is UTF-8")
}

#[belfry_limit::test]
fn the_flag_shows_the_common_flags_and_the_command_shows_all() {
    let short = printed("schedule set -h");
    assert!(short.contains("--cron <EXPR>") && !short.contains("--exclude-phase"), "{short}");
    assert_eq!(printed("-N run schedule update backup --every 1h -vh"), short);
    assert_eq!(printed("schedule set --help"), short);
    let long = printed("help schedule set");
    assert!(long.contains("--exclude-phase") && long.contains("\nExamples:\n"), "{long}");
    assert!(!long.contains("--token-file") && printed("help").contains("--token-file"), "{long}");
    assert!(!printed("schedule --help").contains("herd") && printed("help schedule").contains("herd"));
    assert!(!printed("--help").contains("simulate") && printed("help").contains("simulate"));
    assert!(printed("").contains("Start here:\n  dev "));
    assert_eq!(printed("schedule"), printed("schedule -h"));
}

/// An address for a node, and the socket that reserves it: see `tests/harness/rust/port.rs` at the root.
fn reserve_address() -> (String, Option<TcpSocket>) {
    let socket = TcpSocket::new_v4().expect("the machine has a socket");
    socket.set_reuseaddr(true).expect("a new socket takes options");
    socket.bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).expect("the machine has a free port");
    let address = socket.local_addr().expect("the socket is bound").to_string();
    (address, cfg!(target_os = "linux").then_some(socket))
}

/// Checks HELP-2.
#[belfry_limit::test]
fn every_example_works() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let receiver = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let url = format!("http://{}/", receiver.local_addr().unwrap());
    runtime.spawn(async { axum::serve(receiver, axum::Router::new().fallback(|| async { "ok" })).await });
    let (addresses, _sockets): (Vec<_>, Vec<_>) = (0..6).map(|_| reserve_address()).unzip();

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
