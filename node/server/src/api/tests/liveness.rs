//! Faults of schedules and pings, and a receiver of requests.

use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::hand::Hand;
use super::notify::{event, put, start, webhook};
use super::report::{minutely, pass};
use super::whole::admin;
use super::*;
use crate::config::Period;

/// Longest wait for anything that must happen.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);

const NAME: &str = "namespaces/team/schedules/invoices";

/// A request that arrived: its head in lower case, and its body.
pub(super) struct Arrived {
    head: String,
    pub(super) body: String,
}

impl Arrived {
    pub(super) fn header(&self, name: &str) -> &str {
        let line = self.head.lines().find_map(|line| line.strip_prefix(&format!("{name}: ")));
        line.unwrap_or_else(|| panic!("no {name} in {}", self.head))
    }

    pub(super) fn event(&self) -> Value {
        serde_json::from_str(&self.body).unwrap()
    }
}

/// Takes the next request and answers it.
pub(super) async fn take(listener: &TcpListener, status: &str) -> Arrived {
    let (mut stream, _) = listener.accept().await.unwrap();
    let mut bytes = Vec::new();
    loop {
        let mut part = [0; 4096];
        let read = stream.read(&mut part).await.unwrap();
        bytes.extend_from_slice(&part[..read]);
        let text = String::from_utf8_lossy(&bytes).into_owned();
        let Some((head, body)) = text.split_once("\r\n\r\n") else { continue };
        let head = head.to_lowercase();
        let length =
            head.lines().find_map(|line| line.strip_prefix("content-length: ")).map_or("0", |length| length);
        if body.len() == length.parse::<usize>().unwrap() {
            let answer = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
            stream.write_all(answer.as_bytes()).await.unwrap();
            return Arrived { head, body: body.to_owned() };
        }
    }
}

pub(super) async fn listener() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hook", listener.local_addr().unwrap());
    (listener, url)
}

/// Waits until the metrics have all these lines.
pub(super) async fn until_metrics_say(alone: &Alone, lines: &[&str]) {
    let counted = async {
        loop {
            let metrics = admin(alone, "/metrics").await.1;
            if lines.iter().all(|line| metrics.lines().any(|found| found == *line)) {
                return;
            }
            rest().await;
        }
    };
    tokio::time::timeout(PATIENCE, counted).await.unwrap_or_else(|_| panic!("the metrics lack {lines:?}"));
}

#[belfry_limit::test(threads = 2)]
async fn an_overdue_start_is_told_and_shown_everywhere() {
    let ((hook, url), alone) = (listener().await, start().await);
    put(&alone, webhook("own", &url)).await.unwrap();
    minutely(&alone, "team", "invoices", &[("owner", "billing")]).await;
    pass(&alone, Duration::from_secs(1200)).await;
    let told = event(&hook).await;
    assert_eq!((&told["event"], &told["cause"]), (&"incident.opened".into(), &"NO_EXECUTOR".into()));
    assert_eq!(
        (&told["schedule"]["name"], &told["schedule"]["labels"]["owner"]),
        (&NAME.into(), &"billing".into())
    );
    assert!(told["text"].as_str().unwrap().contains("team/invoices waits for an executor"), "{told}");
    let gauge = "belfry_schedules_overdue{namespace=\"team\",schedule_namespace=\"team\"} 1";
    until_metrics_say(&alone, &[gauge]).await;
    let (status, text) = admin(&alone, "/liveness").await;
    let document: Value = serde_json::from_str(&text).unwrap();
    assert_eq!((status.as_u16(), &document["overdue_count"]), (200, &1.into()));
    assert_eq!(document["overdue"][0]["schedule"], NAME);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_admin_port_can_keep_the_names_of_schedules_to_itself() {
    let alone = Alone::start_with(|config| config.liveness.list_schedules = false).await;
    alone.create("team", "invoices").await;
    alone.trigger(NAME).await;
    alone.clock.step_ms(3_600_000);
    until_metrics_say(
        &alone,
        &["belfry_schedules_overdue{namespace=\"team\",schedule_namespace=\"team\"} 1"],
    )
    .await;
    let document: Value = serde_json::from_str(&admin(&alone, "/liveness").await.1).unwrap();
    assert_eq!((&document["overdue_count"], &document["overdue"]), (&1.into(), &Value::Array(Vec::new())));
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn a_slow_failure_is_reported_as_owed_and_is_resolved_by_its_dismissal() {
    let ((hook, url), alone) = (listener().await, start().await);
    let minute = Duration::from_secs(60);
    let at = pb::rule::Rule::AtTime(crate::codec::normal::timestamp(alone.clock.now().plus(minute)));
    let timing = Some(pb::Timing { include: vec![pb::Rule { rule: Some(at) }], ..Default::default() });
    let warn_after = Some(prost_types::Duration { seconds: 2, nanos: 0 });
    let liveness = Some(pb::Liveness { warn_after, owes: pb::Owes::Each.into(), ..Default::default() });
    let schedule = Some(pb::Schedule { timing, liveness, ..schedule() });
    let request = pb::CreateScheduleRequest { schedule, ..creation("team", "invoices") };
    alone.schedules().create_schedule(request).await.unwrap();
    pass(&alone, minute).await;
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    alone.clock.step_ms(3000);
    hand.fail(&leases, "the bank is away").await;

    put(&alone, webhook("own", &url)).await.unwrap();
    let opened = event(&hook).await;
    assert_eq!((&opened["event"], &opened["cause"]), (&"incident.opened".into(), &"FAILING".into()));
    assert_eq!(opened["run"], grants[0].run);
    until_metrics_say(&alone, &["belfry_schedules_owing{schedule_namespace=\"team\"} 1"]).await;

    let dismiss =
        pb::DismissDebtRequest { name: NAME.into(), reason: "paid by hand".into(), ..Default::default() };
    alone.schedules().dismiss_debt(dismiss).await.unwrap();
    let resolved = event(&hook).await;
    assert_eq!((&resolved["event"], &resolved["incident"]), (&"incident.resolved".into(), &opened["id"]));
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn what_was_overdue_before_anybody_led_is_told() {
    let ((hook, url), mut alone) = (listener().await, start().await);
    put(&alone, webhook("own", &url)).await.unwrap();
    minutely(&alone, "team", "invoices", &[]).await;
    alone = alone.be_away_for(3_600_000).await;
    let told = event(&hook).await;
    assert_eq!(told["schedule"]["name"], NAME);
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn a_cluster_that_works_is_pinged_for() {
    let (hook, url) = listener().await;
    let alone = Alone::start_with(|config| {
        config.liveness.ping_url = url;
        config.liveness.ping_interval = Period::from_secs(1);
    })
    .await;
    let ping = take(&hook, "200 OK").await;
    assert!(ping.head.starts_with("get /hook http/1.1"), "{}", ping.head);
    alone.stop().await;
}
