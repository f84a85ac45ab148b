//! Channels against receivers that are slow, refusing or doubled.
//!
//! Needs prometheus-alertmanager and Node.js. `receivers/install.sh` adds Postfix's `smtp-sink`, and Microsoft's
//! parser of cards for Teams.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use belfry_tests::cluster::Cluster;
use belfry_tests::receivers::{self, Real, Service, SmtpSink, StandIn};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::AbortOnDropHandle;

use crate::notify::{self, status, until};

/// One node and an executor, which may send to this mail server and to these hosts.
async fn start(smtp: Option<SocketAddr>, hosts: &[String]) -> Cluster {
    let mut config =
        format!("[web]\npublic_url = \"https://belfry.example.com\"\n[notify]\nhosts = {hosts:?}\n");
    if let Some(smtp) = smtp {
        config += &format!("[mail]\nserver = \"{smtp}\"\nfrom = \"belfry@example.org\"\ntls = \"none\"\n");
    }
    let mut cluster = Cluster::start(1, &config).await.unwrap();
    cluster.wait_for_level().await.unwrap();
    cluster.start_executor("host", 1).unwrap();
    // A run that waits for the executor would open an incident.
    belfry(&cluster, "schedule create ready --cron @yearly --command true").await;
    belfry(&cluster, "schedule trigger ready --wait").await;
    cluster
}

async fn belfry(cluster: &Cluster, line: &str) -> String {
    notify::belfry(cluster, &format!("--timeout 1m {line}")).await
}

/// Starts one run of a new schedule.
async fn run(cluster: &Cluster, name: &str, command: &str) {
    belfry(cluster, &format!("schedule create billing/{name} --cron @yearly --command {command}")).await;
    belfry(cluster, &format!("schedule trigger billing/{name}")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mail_server_that_scans_for_long_gets_the_mail_once() {
    SmtpSink::installed().unwrap();
    let sink = SmtpSink::start(&["-W", ".:16"]).await.unwrap();
    let cluster = start(Some(sink.address), &[]).await;
    belfry(&cluster, "channel set billing/mail --mail ops@example.org --every-run succeeded").await;
    run(&cluster, "pay", "true").await;
    until("the delivery", async || status(&cluster, "mail").await?.last_delivery_time).await;
    assert_eq!(sink.recipients(), ["ops@example.org"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_mail_server_holds_up_no_other_channel_no_test_and_no_shutdown() {
    SmtpSink::installed().unwrap();
    let sink = SmtpSink::start(&["-W", ".:3600"]).await.unwrap();
    let slack = StandIn::start(Service::Slack, &[]).await.unwrap();
    let mut cluster = start(Some(sink.address), &["127.0.0.1".to_owned()]).await;
    belfry(&cluster, "channel set billing/mail --mail ops@example.org --every-run succeeded").await;
    belfry(&cluster, &format!("channel set billing/chat --slack {} --every-run succeeded", slack.url)).await;
    run(&cluster, "pay", "true").await;
    let tested = cluster.cli(&[1], &["channel", "test", "billing/mail", "--timeout", "1m"]).await.unwrap();
    assert!(tested.stdout.starts_with("not delivered: timed out"), "{tested:?}");
    run(&cluster, "bill", "true").await;
    until("both runs are in the chat", async || slack.book().taken.get(1).cloned()).await;
    cluster.stop_node(1).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mail_that_no_address_gets_keeps_waiting() {
    SmtpSink::installed().unwrap();
    let sink = SmtpSink::start(&["-r", "RCPT"]).await.unwrap();
    let cluster = start(Some(sink.address), &[]).await;
    belfry(&cluster, "channel set billing/mail --mail a@example.org,b@example.org --every-run succeeded")
        .await;
    run(&cluster, "pay", "true").await;
    let failed =
        until("the error", async || status(&cluster, "mail").await.filter(|it| !it.last_error.is_empty()))
            .await;
    assert_eq!((&*failed.last_error, failed.pending_count), ("transient error (450): 4.3.0", 1));
}

/// Passes a session on to `smtp-sink`, which cannot tell addresses apart. Refuses `gone@`, and may defer `oncall@`.
async fn greylist(mut client: TcpStream, sink: SocketAddr, defers: bool) -> Option<()> {
    let mut server = TcpStream::connect(sink).await.ok()?;
    let (from_client, mut to_client) = client.split();
    let (from_server, mut to_server) = server.split();
    let mut commands = BufReader::new(from_client).lines();
    let mut answers = BufReader::new(from_server).lines();
    loop {
        let (to, line) = tokio::select! {
            answer = answers.next_line() => (&mut to_client, answer.ok()??),
            command = commands.next_line() => match command.ok()??.as_str() {
                "RCPT TO:<gone@example.org>" => (&mut to_client, "550 5.1.1 Unknown".to_owned()),
                "RCPT TO:<oncall@example.org>" if defers => (&mut to_client, "450 4.2.0 Greylisted".to_owned()),
                other => (&mut to_server, other.to_owned()),
            },
        };
        to.write_all(format!("{line}\r\n").as_bytes()).await.ok()?;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resend_1_only_the_deferred_address_is_tried_again_also_after_a_restart() {
    SmtpSink::installed().unwrap();
    let sink = SmtpSink::start(&[]).await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut cluster = start(listener.local_addr().ok(), &[]).await;
    let defers = Arc::new(AtomicBool::new(true));
    let of_filter = defers.clone();
    let address = sink.address;
    let _filter = AbortOnDropHandle::new(tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            greylist(client, address, of_filter.load(Ordering::SeqCst)).await;
        }
    }));
    let to = "oncall@example.org,archive@example.org,gone@example.org";
    belfry(&cluster, &format!("channel set billing/mail --mail {to} --every-run succeeded")).await;
    run(&cluster, "pay", "true").await;
    run(&cluster, "bill", "true").await;
    until("the archive has both mails", async || sink.recipients().get(1).cloned()).await;
    let sent =
        until("both are settled", async || status(&cluster, "mail").await.filter(|it| it.pending_count == 0))
            .await;
    assert!(sent.last_error.starts_with("not delivered to oncall@example.org"), "{sent:?}");

    cluster.kill_node(1).await.unwrap();
    defers.store(false, Ordering::SeqCst);
    cluster.start_node(1).unwrap();
    // An edit ends the wait of a minute.
    belfry(&cluster, "channel set billing/mail --description again").await;
    until("the deferred address has both mails", async || sink.recipients().get(3).cloned()).await;
    assert_eq!(sink.recipients(), [["archive@example.org"; 2], ["oncall@example.org"; 2]].concat());
}

/// Waits until a peer has this many alerts that fire.
async fn until_firing(peer: &Real, count: usize) {
    until(&format!("{count} alerts fire at {}", peer.address), async || {
        let alerts = peer.get("/api/v2/alerts").await.ok()?;
        (alerts.as_array()?.len() == count).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resend_2_each_peer_gets_each_alert_and_a_missed_resolution() {
    receivers::installed().unwrap();
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut first = Real::alertmanager(folders[0].path()).await.unwrap();
    let second = Real::alertmanager(folders[1].path()).await.unwrap();
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let hosts = [silent.local_addr().unwrap(), first.address, second.address].map(|it| it.to_string());
    let cluster = start(None, &hosts).await;
    let set_peers = async |peers: &[String]| {
        let receiver =
            format!("--alertmanager http://{} --alertmanager-peer none,{}", hosts[0], peers.join(","));
        belfry(&cluster, &format!("channel set billing/central {receiver} --every-run failed")).await;
    };
    set_peers(&hosts[1..]).await;
    run(&cluster, "pay", "false").await;
    // One alert is about the run, and one about its incident.
    until_firing(&first, 2).await;
    until_firing(&second, 2).await;

    // The second peer misses the resolution, and the first one forgets the run.
    set_peers(&hosts[1..2]).await;
    belfry(&cluster, "schedule delete billing/pay --yes").await;
    until_firing(&first, 1).await;
    until_firing(&second, 2).await;
    first.restart().await.unwrap();
    set_peers(&hosts[1..]).await;
    until_firing(&first, 1).await;
    until_firing(&second, 1).await;
    let error = until("the status", async || status(&cluster, "central").await).await.last_error;
    assert!(error.contains("timed out"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn teams_gets_a_card_that_the_parser_of_microsoft_accepts() {
    let parser = receivers::tool("adaptivecards.js").unwrap();
    let teams = StandIn::start(Service::Teams, &[]).await.unwrap();
    let cluster = start(None, &["127.0.0.1".to_owned()]).await;
    let shown =
        belfry(&cluster, &format!("channel set billing/chat --teams {} --every-run failed", teams.url)).await;
    assert!(!shown.contains("s3cr3t"), "{shown}");
    run(&cluster, "pay", "uname;false").await;
    let message = until("the card", async || teams.book().taken.first().cloned()).await;
    let card = message["attachments"][0]["content"].to_string();
    for part in ["billing/pay", "\"Linux\"", "\"belfry ", "Action.OpenUrl"] {
        assert!(card.contains(part), "{part}: {card}");
    }
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/hosts/receivers/card.cjs");
    let checked =
        tokio::process::Command::new("node").arg(script).arg(parser).arg(card).output().await.unwrap();
    assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stderr));
}
