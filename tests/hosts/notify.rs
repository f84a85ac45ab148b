//! Channels against their receivers, over restarts of all nodes.
//!
//! Needs prometheus-alertmanager, and the Mailpit of `receivers/install.sh`. Slack and PagerDuty are stand-ins.
//! `BELFRY_TEST_SCHEDULES=10000` enlarges the dead pool.

use std::io::Read as _;
use std::path::Path;
use std::time::{Duration, Instant};

use belfry_sdk::executor::{Executor, Outcome, RunContext};
use belfry_sdk::pb;
use belfry_tests::cluster::{Cluster, Setup};
use belfry_tests::creation::{creation, handler};
use belfry_tests::disk::SmallDisk;
use belfry_tests::receivers::{self, ROUTING_KEY, Real, Service, StandIn};
use futures_util::StreamExt as _;
use serde_json::Value;
use tokio_util::task::AbortOnDropHandle;

const PATIENCE: Duration = Duration::from_secs(300);

/// The schedules of the dead pool, unless `BELFRY_TEST_SCHEDULES` has another number.
const SCHEDULES: usize = 300;

const YEARLY: &str = "30 4 29 2 *";

/// Asks again until there is an answer.
pub(crate) async fn until<T>(what: &str, mut ask: impl AsyncFnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(answer) = ask().await {
            return answer;
        }
        assert!(start.elapsed() < PATIENCE, "never: {what}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

pub(crate) async fn belfry(cluster: &Cluster, line: &str) -> String {
    cluster.cli(&[1], &line.split(' ').collect::<Vec<_>>()).await.unwrap().ok().unwrap()
}

pub(crate) async fn status(cluster: &Cluster, channel: &str) -> Option<pb::ChannelStatus> {
    let request = pb::GetChannelRequest { name: format!("namespaces/billing/channels/{channel}") };
    cluster.client().unwrap().get_channel(request).await.ok()?.status
}

async fn restart_all(cluster: &mut Cluster) {
    for node in 1..=3 {
        cluster.kill_node(node).await.unwrap();
    }
    (1..=3).for_each(|node| cluster.start_node(node).unwrap());
    cluster.wait_for_leader().await.unwrap();
}

/// The mails in Mailpit, oldest first, each with its `Headers`.
async fn mails(mailpit: &Real) -> Vec<Value> {
    let mut mails = Vec::new();
    for listed in mailpit.get("/api/v1/messages").await.unwrap()["messages"].as_array().unwrap().iter().rev()
    {
        let path = format!("/api/v1/message/{}", listed["ID"].as_str().unwrap());
        let mut mail = mailpit.get(&path).await.unwrap();
        mail["Headers"] = mailpit.get(&format!("{path}/headers")).await.unwrap();
        mails.push(mail);
    }
    mails
}

/// The values at a JSON pointer. A change of the leader may repeat the message under way, so neighbours differ.
fn each(messages: &[Value], pointer: &str) -> Vec<String> {
    let mut messages = messages.to_vec();
    messages.dedup_by(|one, other| {
        one == other || (one["MessageID"].is_string() && one["MessageID"] == other["MessageID"])
    });
    messages
        .iter()
        .map(|it| it.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned())
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_pool_is_one_message_and_its_recovery_one_more_and_restarts_lose_none() {
    let installed = receivers::installed().unwrap();
    let count = std::env::var("BELFRY_TEST_SCHEDULES").map_or(SCHEDULES, |count| count.parse().unwrap());
    let folder = tempfile::tempdir().unwrap();
    let (mailpit, smtp) = Real::mailpit(&installed, folder.path(), &[]).await.unwrap();
    let mut alertmanager = Real::alertmanager(folder.path()).await.unwrap();
    let slack = StandIn::start(Service::Slack, &[429, 500]).await.unwrap();
    let pagerduty = StandIn::start(Service::PagerDuty, &[503, 429]).await.unwrap();
    let other_team = StandIn::start(Service::Slack, &[]).await.unwrap();
    // It takes connections and never answers, as a receiver and as the proxy of the nodes.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let silent_url = format!("http://{}", silent.local_addr().unwrap());
    let config = format!(
        "[web]\npublic_url = \"https://belfry.example.com\"\n[notify]\nhosts = [\"127.0.0.1\", \"{}\"]\n\
         [mail]\nserver = \"{smtp}\"\nfrom = \"belfry@example.org\"\ntls = \"none\"\n",
        alertmanager.address
    );
    let setup = (1..=3).fold(Setup::new(3), |setup, node| setup.environment(node, "HTTP_PROXY", &silent_url));
    let mut cluster = setup.config(&config).start().await.unwrap();
    let client = cluster.client().unwrap();

    let wait = async |name: String| {
        let made = client.create_schedule(creation("billing", name, YEARLY, handler("bill"))).await.unwrap();
        client
            .trigger_schedule(pb::TriggerScheduleRequest { name: made.name, ..Default::default() })
            .await
            .unwrap();
    };
    futures_util::stream::iter(0..count)
        .for_each_concurrent(64, |number| wait(format!("s{number:05}")))
        .await;
    until("all schedules wait", async || {
        let request = pb::GetAttentionRequest { parent: "namespaces/billing".into(), ..Default::default() };
        let concerns = client.get_attention(request).await.ok()?.concerns;
        concerns.iter().any(|concern| concern.schedule_count == count as u64).then_some(())
    })
    .await;
    for channel in [
        format!("billing/a-silent --webhook {silent_url}"),
        format!("billing/chat --slack {} --urgent-only", slack.url),
        format!("billing/pager --pagerduty {ROUTING_KEY} --pagerduty-url {} --urgent-only", pagerduty.url),
        "billing/mail --mail ops@example.org --urgent-only".to_owned(),
        format!("billing/central --alertmanager http://{}", alertmanager.address),
        format!("shop/chat --slack {}", other_team.url),
    ] {
        belfry(&cluster, &format!("channel set {channel}")).await;
    }
    for channel in ["chat", "pager", "mail", "central"] {
        until(channel, async || status(&cluster, channel).await?.last_delivery_time).await;
    }
    let dead = format!("{count} schedules wait for an executor: none takes runs of pool default");
    let names = "billing/s00000, billing/s00001, billing/s00002, billing/s00003, billing/s00004";
    let opened = format!(
        "{dead}\nSchedules: {names} and {} more\nNext: Start the program that registers bill in pool default\n\
         https://belfry.example.com/#/",
        count - 5
    );
    assert_eq!(each(&slack.book().taken, "/text"), [opened]);

    // Alertmanager forgets its alerts at a restart.
    (slack.book().is_away, pagerduty.book().is_away) = (true, true);
    alertmanager.restart().await.unwrap();
    restart_all(&mut cluster).await;
    let alerts = async || alertmanager.get("/api/v2/alerts").await.unwrap().as_array().unwrap().clone();
    let alert = until("the alert is sent again", async || alerts().await.pop()).await;
    assert_eq!(
        (&alert["labels"]["cause"], &alert["annotations"]["summary"]),
        (&"NO_EXECUTOR".into(), &dead.clone().into())
    );

    // While the receivers are away the pool recovers, and another cause opens and closes.
    let executor = Executor::builder()
        .all_namespaces()
        .endpoints(cluster.endpoints())
        .slots(200)
        .handler("bill", |_: RunContext| async { Outcome::Succeeded })
        .handler("break", |_: RunContext| async { Outcome::failed("<!channel> the bank is away") });
    let executor = executor.build().unwrap();
    let _executor =
        AbortOnDropHandle::new(tokio::spawn(async move { executor.run(std::future::pending()).await }));
    let all_have = async |incidents: usize, pending: u32| {
        for (channel, pending) in [("chat", pending), ("pager", pending), ("mail", 0)] {
            let fits =
                |it: &pb::ChannelStatus| (it.incidents.len(), it.pending_count) == (incidents, pending);
            until(channel, async || status(&cluster, channel).await.filter(fits)).await;
        }
    };
    all_have(0, 1).await;
    let name =
        client.create_schedule(creation("billing", "bank", YEARLY, handler("break"))).await.unwrap().name;
    client.trigger_schedule(pb::TriggerScheduleRequest { name, ..Default::default() }).await.unwrap();
    all_have(1, 2).await;
    belfry(&cluster, "schedule dismiss billing/bank --reason paid --actor ann --yes").await;
    all_have(0, 2).await;
    restart_all(&mut cluster).await;
    (slack.book().is_away, pagerduty.book().is_away) = (false, false);
    for channel in ["chat", "pager", "mail", "central"] {
        // The silent channel becomes a cause itself after a minute.
        let is_open = |it: &pb::channel_status::Incident| it.cause() != pb::concern::Cause::ChannelFailing;
        let is_done = |it: &pb::ChannelStatus| it.pending_count == 0 && !it.incidents.iter().any(is_open);
        until(channel, async || status(&cluster, channel).await.filter(is_done)).await;
    }

    let failed = "billing/bank FAILED: <!channel> the bank is away";
    let titles = [
        dead.clone(),
        format!("Resolved: {count} schedules are no longer waiting"),
        failed.to_owned(),
        "Resolved: the work of billing/bank was dismissed by ann and did not run".to_owned(),
    ];
    let summary = "1 incident began and ended while messages could not be delivered: \
        FAILING (the work of billing/bank was dismissed by ann and did not run)";
    let in_chat = [titles[0].as_str(), titles[1].as_str(), summary];
    let texts = each(&slack.book().taken, "/text");
    assert_eq!(texts.iter().map(|text| text.lines().next().unwrap()).collect::<Vec<_>>(), in_chat);
    let events = pagerduty.book().taken.clone();
    assert_eq!(each(&events, "/event_action"), ["trigger", "resolve", "trigger"]);
    let keys = each(&events, "/dedup_key");
    assert!(keys[0] == keys[1] && keys[1] != keys[2], "{keys:?}");
    assert_eq!(each(&events, "/payload/severity")[2], "warning");
    assert_eq!(each(&events, "/links/0/href")[0], "https://belfry.example.com/#/");
    let mails = mails(&mailpit).await;
    assert_eq!(each(&mails, "/Subject"), titles.map(|title| format!("[test] {title}")));
    assert_eq!(each(&mails, "/Headers/In-Reply-To/0")[1], format!("<{}>", each(&mails, "/MessageID")[0]));
    assert!(alerts().await.iter().all(|alert| alert["labels"]["cause"] == "CHANNEL_FAILING"));
    assert_eq!(other_team.book().taken, [Value::Null; 0]);
    assert_eq!([slack.book().breaches.clone(), pagerduty.book().breaches.clone()].concat(), [""; 0]);
    assert!(!cluster.logs().contains("s3cr3tpath") && !cluster.logs().contains(ROUTING_KEY));
}

/// Writes a certificate for the addresses of this process, and its key.
fn certify(folder: &Path) -> [String; 2] {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let made =
        rcgen::generate_simple_self_signed([format!("127.{}.{middle}.{low}", 64 | high & 63)]).unwrap();
    [("CERTIFICATE", made.cert.der().to_vec()), ("PRIVATE KEY", made.signing_key.serialize_der())].map(
        |(tag, der)| {
            let path = folder.join(tag.replace(' ', "-"));
            std::fs::write(&path, pem::encode(&pem::Pem::new(tag, der))).unwrap();
            path.display().to_string()
        },
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mail_takes_tls_and_a_password_and_never_falls_back() {
    let installed = receivers::installed().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let [certificate, key] = certify(folder.path());
    let (users, password) = (folder.path().join("users"), folder.path().join("password"));
    std::fs::write(&users, "ann:s3cr3t\n").unwrap();
    let trusted = format!("ca_file = {certificate:?}");
    for (server, tls, trust, given, refusal) in [
        ("--smtp-require-starttls", "starttls", &*trusted, "s3cr3t\n", ""),
        ("--smtp-require-tls", "tls", &trusted, "s3cr3t\n", ""),
        ("--smtp-require-starttls", "starttls", &trusted, "wr0ng", "535"),
        ("--smtp-require-starttls", "starttls", "", "s3cr3t", "certificate"),
        ("--smtp-auth-allow-insecure", "starttls", &trusted, "s3cr3t", "STARTTLS"),
    ] {
        let mut flags = vec![server.to_owned(), format!("--smtp-auth-file={}", users.display())];
        // One address that is gone does not keep the mail from the other.
        flags.push("--smtp-allowed-recipients=^ops@".to_owned());
        if server.contains("tls") {
            flags.extend([format!("--smtp-tls-cert={certificate}"), format!("--smtp-tls-key={key}")]);
        }
        let (mailpit, smtp) = Real::mailpit(&installed, folder.path(), &flags).await.unwrap();
        std::fs::write(&password, given).unwrap();
        let config = format!(
            "[mail]\nserver = \"{smtp}\"\nfrom = \"Belfry <belfry@example.org>\"\ntls = \"{tls}\"\nuser = \"ann\"\n\
             password_file = {password:?}\n{trust}\n"
        );
        let cluster = Cluster::start(1, &config).await.unwrap();
        let set =
            ["channel", "set", "billing/mail", "--mail", "gone@example.org", "--mail", "ops@example.org"];
        until("the feature level has risen", async || cluster.cli(&[1], &set).await.unwrap().ok().ok()).await;
        let request = pb::TestChannelRequest { name: "namespaces/billing/channels/mail".into() };
        let tested = cluster.client().unwrap().test_channel(request).await.unwrap();
        assert!(
            tested.delivered == refusal.is_empty() && tested.answer.contains(refusal),
            "{server} {tested:?}"
        );
        assert!(!tested.answer.contains(given.trim()));
        let subjects = each(&mails(&mailpit).await, "/Subject");
        assert_eq!(
            subjects,
            ["[test] This is a test of channel billing/mail"][..usize::from(tested.delivered)]
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_reports_the_nearly_full_disk_of_a_follower() {
    SmallDisk::possible().unwrap();
    let mut cluster = Cluster::start(3, "").await.unwrap();
    let follower = cluster.wait_for_leader().await.unwrap() % 3 + 1;
    cluster.stop_node(follower).await.unwrap();
    let disk = SmallDisk::in_place_of(&cluster.data(follower), 256).unwrap();
    cluster.start_node(follower).unwrap();
    cluster.wait_until_ready(follower).await.unwrap();
    let room = belfry_server::process::DiskRoom::read(&cluster.data(follower)).unwrap();
    let filler = std::fs::File::create(cluster.data(follower).join("filler")).unwrap();
    std::io::copy(&mut std::io::repeat(0).take(room.free_bytes - (20 << 20)), &mut &filler).unwrap();
    let client = cluster.client().unwrap();
    let low = async || {
        let request = pb::GetAttentionRequest { parent: "namespaces/-".into(), ..Default::default() };
        let concerns = client.get_attention(request).await.unwrap().concerns;
        concerns.into_iter().find(|concern| concern.cause() == pb::concern::Cause::DiskLow)
    };
    assert_eq!(until("the disk is low", low).await.subject, follower.to_string());
    filler.set_len(0).unwrap();
    until("the disk has room", async || low().await.is_none().then_some(())).await;
    // A disk in use cannot be unmounted.
    drop((filler, cluster, disk));
}
