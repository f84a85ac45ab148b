//! Webhooks and pings.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::hand::Hand;
use super::report::{minutely, pass};
use super::whole::admin;
use super::*;
use crate::config::{Period, Webhook};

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

#[belfry_limit::test(threads = 2)]
async fn events_are_signed_and_told_until_they_are_taken() {
    let (hook, url) = listener().await;
    let folder = tempfile::tempdir().unwrap();
    let secret_file = folder.path().join("secret").display().to_string();
    std::fs::write(&secret_file, "secret\n").unwrap();
    let events = vec!["schedule.paused".to_owned()];
    let alone = Alone::start_with(|config| {
        config.webhooks.endpoints = vec![Webhook { url, events, secret_file }];
    })
    .await;
    alone.create("team", "invoices").await;
    let pause = |reason: &str| pb::PauseScheduleRequest {
        name: NAME.into(),
        reason: reason.into(),
        actor: "ann".into(),
        ..Default::default()
    };
    alone.schedules().pause_schedule(pause("disk")).await.unwrap();
    let first = take(&hook, "503 Not Now").await;
    let again = take(&hook, "200 OK").await;
    assert_eq!(first.header("belfry-event-id"), again.header("belfry-event-id"));
    assert_eq!(first.body, again.body);
    let event = again.event();
    assert_eq!((&event["event"], &event["schedule"]["name"]), (&"schedule.paused".into(), &NAME.into()));
    assert_eq!((&event["pause"]["reason"], &event["pause"]["actor"]), (&"disk".into(), &"ann".into()));
    assert_eq!(event["id"].as_str().unwrap().to_lowercase(), again.header("belfry-event-id"));
    let (time, signature) = again.header("belfry-signature").split_once(",v1=").unwrap();
    let signed = format!("{}.{}", time.strip_prefix("t=").unwrap(), again.body);
    let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, b"secret");
    let expected = ring::hmac::sign(&key, signed.as_bytes());
    let hex: String = expected.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(signature, hex);
    // A pause with another reason is the same pause. A pause after a resume is a new one.
    alone.schedules().pause_schedule(pause("another disk")).await.unwrap();
    let resume = pb::ResumeScheduleRequest { name: NAME.into(), ..Default::default() };
    alone.schedules().resume_schedule(resume).await.unwrap();
    alone.schedules().pause_schedule(pause("third")).await.unwrap();
    assert_eq!(take(&hook, "200 OK").await.event()["pause"]["reason"], "third");
    alone.stop().await;
}

/// DELIVERY-1.
#[belfry_limit::test(threads = 2)]
async fn an_event_that_is_refused_holds_up_no_other() {
    let (hook, url) = listener().await;
    let endpoint = Webhook { url, events: vec!["schedule.paused".into()], secret_file: String::new() };
    let alone = Alone::start_with(|config| config.webhooks.endpoints = vec![endpoint]).await;
    let answers = [("gone", "410 Gone"), ("busy", "503 Busy\r\nretry-after: 600"), ("fine", "200 OK")];
    for (id, answer) in answers {
        let name = alone.create("team", id).await.name;
        let pause = pb::PauseScheduleRequest { name: name.clone(), reason: "x".into(), ..Default::default() };
        alone.schedules().pause_schedule(pause).await.unwrap();
        let told =
            tokio::time::timeout(PATIENCE, take(&hook, answer)).await.expect("what came before is over");
        assert_eq!(told.event()["schedule"]["name"], name);
    }
    let lines =
        ["belfry_webhooks_total{outcome=\"failed\"} 1", "belfry_webhooks_total{outcome=\"delivered\"} 1"];
    until_metrics_say(&alone, &lines).await;
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn a_namespace_that_fills_the_queue_leaves_room_for_the_events_of_another() {
    let (hook, url) = listener().await;
    let endpoint = Webhook { url, events: vec!["schedule.paused".into()], secret_file: String::new() };
    let tune =
        |config: &mut Config| (config.webhooks.endpoints, config.webhooks.queue_max) = (vec![endpoint], 1);
    let alone = Alone::start_with(tune).await;
    for namespace in ["red", "blue"] {
        let name = alone.create(namespace, "x").await.name;
        let pause = pb::PauseScheduleRequest { name: name.clone(), reason: "x".into(), ..Default::default() };
        alone.schedules().pause_schedule(pause).await.unwrap();
        let told = tokio::time::timeout(PATIENCE, take(&hook, "503 Busy\r\nretry-after: 600")).await;
        assert_eq!(told.expect("it has a place").event()["schedule"]["name"], name);
    }
    alone.stop().await;
}

/// Waits for metrics: the node counts an event only after it has read the answer.
async fn until_metrics_say(alone: &Alone, lines: &[&str]) {
    let counted = async {
        loop {
            let metrics = admin(alone, "/metrics").await.1;
            if lines.iter().all(|line| metrics.lines().any(|found| found == *line)) {
                return;
            }
            rest().await;
        }
    };
    tokio::time::timeout(PATIENCE, counted).await.expect("what became of events is counted");
}

#[belfry_limit::test(threads = 2)]
async fn an_overdue_start_is_told_and_shown_everywhere() {
    let (hook, url) = listener().await;
    let endpoint = Webhook { url, events: vec!["liveness.overdue".into()], secret_file: String::new() };
    let alone = Alone::start_with(|config| config.webhooks.endpoints = vec![endpoint]).await;
    minutely(&alone, "team", "invoices", &[("owner", "billing")]).await;
    pass(&alone, Duration::from_secs(1200)).await;
    let told = take(&hook, "200 OK").await.event();
    assert_eq!(
        (&told["schedule"]["name"], &told["schedule"]["labels"]["owner"]),
        (&NAME.into(), &"billing".into())
    );
    assert!(told["run"]["name"].as_str().unwrap().starts_with(NAME), "{told}");
    assert!(told["text"].as_str().unwrap().contains("team/invoices waits for an executor"), "{told}");
    let (status, text) = admin(&alone, "/liveness").await;
    let document: Value = serde_json::from_str(&text).unwrap();
    assert_eq!((status.as_u16(), &document["overdue_count"]), (200, &1.into()));
    assert_eq!(document["overdue"][0]["schedule"], NAME);
    let lines = [
        "belfry_schedules_overdue{namespace=\"team\",schedule_namespace=\"team\"} 1",
        "belfry_webhooks_total{outcome=\"delivered\"} 1",
    ];
    until_metrics_say(&alone, &lines).await;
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

/// Takes `count` events, and returns them by kind.
async fn events(hook: &TcpListener, count: usize) -> BTreeMap<String, Value> {
    let mut events = BTreeMap::new();
    for _ in 0..count {
        let event = tokio::time::timeout(PATIENCE, take(hook, "200 OK")).await.expect("an event").event();
        events.insert(event["event"].as_str().unwrap().to_owned(), event);
    }
    events
}

#[belfry_limit::test(threads = 2)]
async fn a_slow_failure_is_reported_as_owed_and_recovers_by_its_dismissal() {
    let (all, of_owed_work) = (listener().await, listener().await);
    let endpoint = |url, events| Webhook { url, events, secret_file: String::new() };
    let endpoints = vec![endpoint(all.1, Vec::new()), endpoint(of_owed_work.1, vec!["work.owed".into()])];
    let alone = Alone::start_with(|config| config.webhooks.endpoints = endpoints).await;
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

    let first = events(&all.0, 2).await;
    assert_eq!(first.keys().collect::<Vec<_>>(), ["liveness.slow", "run.failed"]);
    assert_eq!(first["liveness.slow"]["run"]["name"], grants[0].run);
    let owed = &events(&of_owed_work.0, 1).await["work.owed"];
    assert_eq!(owed["owed"]["count"], 1);
    assert_eq!(first["liveness.slow"]["cause"], "SLOW");
    let attention = pb::GetAttentionRequest { parent: "namespaces/team".into(), ..Default::default() };
    let concern = alone.runs().get_attention(attention).await.unwrap().into_inner().concerns.remove(0);
    for event in [&first["run.failed"], owed] {
        assert_eq!((&event["cause"], &event["text"]), (&"FAILING".into(), &concern.text.as_str().into()));
        let steps = event["steps"].as_array().unwrap().iter().map(|step| step["text"].as_str().unwrap());
        assert!(steps.eq(concern.steps.iter().map(|step| step.text.as_str())), "{event}");
    }
    until_metrics_say(&alone, &["belfry_schedules_owing{schedule_namespace=\"team\"} 1"]).await;

    let dismissed_at = alone.clock.now();
    let dismiss =
        pb::DismissDebtRequest { name: NAME.into(), reason: "paid by hand".into(), ..Default::default() };
    alone.schedules().dismiss_debt(dismiss).await.unwrap();
    let recovered = &events(&all.0, 1).await["liveness.recovered"];
    let time =
        belfry_timing::parse_time(recovered["time"].as_str().unwrap(), &belfry_timing::TimeZone::utc());
    assert!(time.unwrap() >= dismissed_at.0, "the end of the slow run was no recovery");
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn what_was_overdue_before_anybody_led_is_told() {
    let (hook, url) = listener().await;
    let endpoint = Webhook { url, events: vec!["liveness.overdue".into()], secret_file: String::new() };
    let mut alone = Alone::start_with(|config| config.webhooks.endpoints = vec![endpoint]).await;
    minutely(&alone, "team", "invoices", &[]).await;
    // Longer than a new leader looks back.
    alone = alone.be_away_for(3_600_000).await;
    let told = tokio::time::timeout(PATIENCE, take(&hook, "200 OK")).await.expect("an hour without a start");
    assert_eq!(told.event()["schedule"]["name"], NAME);
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn events_that_wait_outlive_a_clean_restart() {
    let (away, url) = listener().await;
    let events_of = |url| vec![Webhook { url, events: Vec::new(), secret_file: String::new() }];
    let mut alone = Alone::start_with(|config| {
        config.webhooks.endpoints = events_of(url);
        config.web.public_url = "https://belfry.example.com".into();
    })
    .await;
    alone.create("team", "invoices").await;
    let run = alone.trigger(NAME).await.name;
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    hand.fail(&leases, "the bank is away").await;
    let refused = take(&away, "503 Away").await.event();
    let pause = pb::PauseScheduleRequest { name: NAME.into(), reason: "bank".into(), ..Default::default() };
    alone.schedules().pause_schedule(pause).await.unwrap();

    let (hook, url) = listener().await;
    alone.config.webhooks.endpoints = events_of(url);
    drop(hand);
    alone = alone.be_away_for(1000).await;
    let told = events(&hook, 2).await;
    assert_eq!(told.keys().collect::<Vec<_>>(), ["run.failed", "schedule.paused"]);
    assert_eq!(told["run.failed"]["id"], refused["id"]);
    assert_eq!(refused["url"], format!("https://belfry.example.com/#/{run}"));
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
