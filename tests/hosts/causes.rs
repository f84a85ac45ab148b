//! One judge: `report`, `why`, `describe`, REST at a follower and the dashboard name the same cause.
//!
//! Needs chromium and chromedriver.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use belfry_sdk::pb::concern::Cause;
use belfry_tests::browser::{self, Browser};
use belfry_tests::cluster::{Cluster, Setup};
use futures_util::future::join_all;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};

const PATIENCE: Duration = Duration::from_secs(120);

const ALL: &str = "/v1/namespaces/-:attention";

/// The flags of a schedule that comes to have a cause. `BY_HAND` ones are triggered once.
fn flags(cause: Cause) -> Option<&'static str> {
    Some(match cause {
        Cause::NoExecutor => "BY_HAND --pool nobody --command true",
        Cause::NoSlot => "BY_HAND --pool narrow --start-grace 1s --command true",
        Cause::PoolPaused => "BY_HAND --pool held --command true",
        Cause::UnknownOutcome => "BY_HAND --pool frail --lease 3s --command HANGS",
        Cause::PausedByFailures => "BY_HAND --pause-after-failures 1 --command false",
        Cause::Failing => "BY_HAND --command false",
        Cause::NotServed => "--every 2s --start-deadline 1s --pool nobody --command true",
        Cause::CannotStart => "BY_HAND --url CLOSED",
        Cause::Overdue => "--every 2s --start-grace 1s --command HANGS",
        Cause::SuccessMissed => {
            "--every 1s --max-runs 1 --success-within 1s --start-grace 1s --command HANGS"
        }
        Cause::Slow => "BY_HAND --warn-after 1s --command HANGS",
        Cause::NotDone => "--every 2s --max-runs 1 --done-within 1s --start-grace 1h --command HANGS",
        // It needs five successes. The tests of channels have them.
        Cause::AtRisk => return None,
        // It needs a second schedule. The tests of chains have it.
        Cause::StaleRuns => return None,
        // The tests of ordinary jobs have these.
        Cause::DoneTwice | Cause::MergedPeriods | Cause::OwesUnstated => return None,
        // It needs a calendar. The tests of the API have it.
        Cause::FrozenPeriods => return None,
        // The tests of the API and of the page of channels have it.
        Cause::NoMatch => return None,
        // These lie with nodes, which the test kills at its end.
        Cause::NoLeader | Cause::NodeAway => return None,
        // The tests of channels, of business days and of full and slow disks have these.
        Cause::ChannelFailing
        | Cause::CalendarEnding
        | Cause::TokenExpiring
        | Cause::DiskSlow
        | Cause::DiskLow => return None,
        // The tests of history have these.
        Cause::ArchiveBehind | Cause::SettingsDiffer => return None,
        // The tests of owners have this one.
        Cause::SetNotInForce => return None,
        // tests/hosts/cron has this one.
        Cause::OpenHandOver => return None,
        // The Python tests of tests/cluster have these.
        Cause::WentBack
        | Cause::ClusterPaused
        | Cause::BackupsStopped
        | Cause::LevelHeld
        | Cause::CertificateExpiring
        | Cause::ZoneDataOld => return None,
        // These need another clock. The tests of the API move one.
        Cause::ClockOff | Cause::Ahead | Cause::LongPause | Cause::Unspecified => return None,
    })
}

fn name(cause: Cause) -> String {
    cause.as_str_name().to_lowercase().replace('_', "-")
}

/// Reads a path. A busy machine may be without a leader for a moment, so a refusal is tried again.
async fn get(web: SocketAddr, path: &str, header: &str) -> Value {
    let ask = async || {
        let mut stream = TcpStream::connect(web).await.unwrap();
        let request = format!("GET {path} HTTP/1.0\r\nHost: {web}\r\n{header}\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap()
    };
    until(ask, |answer| answer["headline"].is_string()).await
}

async fn get_stale(web: SocketAddr) -> Value {
    get(web, ALL, "belfry-consistency: stale\r\n").await
}

async fn json(cluster: &Cluster, node: u64, arguments: &[&str]) -> Value {
    let ended = cluster.cli(&[node], &[arguments, &["-o", "json"]].concat()).await.unwrap();
    serde_json::from_str(&ended.stdout).unwrap_or_else(|_| panic!("{arguments:?}: {ended:?}"))
}

/// Asks again until the answer fits.
async fn until(mut ask: impl AsyncFnMut() -> Value, fits: impl Fn(&Value) -> bool) -> Value {
    let start = Instant::now();
    loop {
        let answer = ask().await;
        if fits(&answer) {
            return answer;
        }
        assert!(start.elapsed() < PATIENCE, "{answer:#}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

fn find(concerns: &Value, cause: Cause) -> Option<&Value> {
    concerns.as_array()?.iter().find(|concern| concern["cause"] == cause.as_str_name())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_reader_names_the_same_cause() {
    let mut cluster = Setup::new(3).config("web = \"127.0.0.1:0\"\n").start().await.unwrap();
    let leader = cluster.wait_for_leader().await.unwrap();
    let (follower, third) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let web = cluster.web(follower).await.unwrap();
    assert_eq!(get(web, ALL, "").await["all_clear"], true);
    let stale = get_stale(web).await;
    assert!(stale["all_clear"] != true && stale["unjudged"][0].is_string(), "{stale:#}");

    let program = belfry_tests::binary::belfry().unwrap();
    for (pool, slots) in [("default", "16"), ("narrow", "1"), ("frail", "1")] {
        let arguments =
            ["executor", "--endpoint", &cluster.endpoints().join(","), "--pool", pool, "--slots", slots];
        cluster.start_executor_of(pool, &program, &arguments.map(str::to_owned)).unwrap();
    }
    // The port is ours, and refuses connections.
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let closed_url = format!("http://{}/", closed.local_addr().unwrap());
    let hangs = format!("while [ -d {} ]; do sleep 1; done", cluster.folder().display());
    let ok = async |arguments: &[&str]| cluster.cli(&[follower], arguments).await.unwrap().ok().unwrap();
    let create = async |name: &str, flags: &str| {
        let words = flags.split(' ').flat_map(|word| match word {
            "BY_HAND" => vec!["--cron", "0 0 30 2 *", "--allow-never"],
            "HANGS" => vec![hangs.as_str()],
            "CLOSED" => vec![closed_url.as_str()],
            word => vec![word],
        });
        ok(&["schedule", "create", name].into_iter().chain(words).collect::<Vec<_>>()).await;
        if flags.starts_with("BY_HAND") {
            ok(&["schedule", "trigger", name]).await;
        }
    };
    let runs = async |name: &str| {
        let list = async || json(&cluster, follower, &["run", "list", name]).await;
        until(list, |list| list["runs"][0]["state"] == "RUNNING").await
    };
    ok(&["pool", "set", "held", "--description", "moves"]).await;
    ok(&["pool", "pause", "held", "--reason", "migration"]).await;
    create("hog", "BY_HAND --pool narrow --command HANGS").await;
    runs("hog").await;
    let causes = (1..100).filter_map(|number| Cause::try_from(number).ok());
    let causes: Vec<_> = causes.filter_map(|cause| Some((cause, name(cause), flags(cause)?))).collect();
    join_all(causes.iter().map(|(_, name, flags)| create(name, flags))).await;
    runs(&name(Cause::UnknownOutcome)).await;
    cluster.kill_executor("frail").await.unwrap();

    let has_all =
        |answer: &Value| causes.iter().all(|(cause, ..)| find(&answer["concerns"], *cause).is_some());
    let attention = until(async || get(web, ALL, "").await, has_all).await;
    assert_ne!(attention["all_clear"], true);
    let compare = async |cause: Cause, name: &str| {
        let explain = format!("/v1/namespaces/default/schedules/{name}:explain");
        let (report, why, describe, rest) = tokio::join!(
            async { json(&cluster, follower, &["report", name]).await },
            async { json(&cluster, follower, &["why", name]).await },
            async { json(&cluster, follower, &["schedule", "describe", name]).await },
            get(web, &explain, ""),
        );
        let whole = find(&attention["concerns"], cause).unwrap();
        assert_eq!(whole["schedules"][0], format!("namespaces/default/schedules/{name}"));
        for concerns in [&report["attention"], &why["concerns"], &describe["concerns"], &rest["concerns"]] {
            assert_eq!(concerns[0]["cause"], whole["cause"], "{name}: {concerns:#}");
        }
        assert_eq!(report["clean"], false, "{name}");
        assert!(rest["steps"][0]["text"].is_string() && rest["facts"][0]["sentence"].is_string(), "{rest:#}");
    };
    for (cause, name, _) in &causes {
        compare(*cause, name).await;
    }

    cluster.kill_node(third).await.unwrap();
    let browser = Browser::start(&browser::programs().unwrap()).await.unwrap();
    browser.open(&format!("http://{web}/")).await.unwrap();
    for concern in
        attention["concerns"].as_array().unwrap().iter().filter(|it| it["card"]["redundant"] != true)
    {
        let cards = format!("[...document.querySelectorAll('[data-cause={}]')]", concern["cause"]);
        for part in ["title", "state"] {
            let text = &concern["card"][part];
            assert!(text.is_string(), "{concern:#}");
            // Counts, as in "5 owed", grow while the browser starts.
            let plain = r"replace(/\d+/g, '0')";
            browser
                .wait(&format!("{cards}.some(it => it.innerText.{plain}.includes({text}.{plain}))"))
                .await
                .unwrap();
        }
    }

    let report = async || json(&cluster, follower, &["report"]).await;
    let report = until(report, |report| find(&report["attention"], Cause::NodeAway).is_some()).await;
    assert_eq!(find(&report["attention"], Cause::NodeAway).unwrap()["can_wait"], true);
    cluster.kill_node(leader).await.unwrap();
    let is_alone = |answer: &Value| find(&answer["concerns"], Cause::NoLeader).is_some();
    let alone = until(async || get_stale(web).await, is_alone).await;
    assert_ne!(find(&alone["concerns"], Cause::NodeAway).unwrap()["can_wait"], true, "{alone:#}");
}
