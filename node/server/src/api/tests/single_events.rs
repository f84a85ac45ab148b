//! The messages of channels about single runs and pauses.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use belfry_core::FEATURE_LEVEL;
use pb::channel::EveryRun;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use super::hand::Hand;
use super::liveness::{listener, until_metrics_say};
use super::notify::{arrives, event, put, status, until, webhook};
use super::report::pass;
use super::*;

/// A node with the channel `own`, which asks for these runs and for pauses.
async fn start(url: &str, runs: &[EveryRun]) -> Alone {
    let alone = super::notify::start().await;
    subscribe(&alone, url, runs).await;
    alone
}

async fn subscribe(alone: &Alone, url: &str, runs: &[EveryRun]) {
    alone.until(|state| state.feature_level() == FEATURE_LEVEL).await;
    let every_run = runs.iter().map(|kind| (*kind).into()).collect();
    put(alone, pb::Channel { every_run, every_pause: true, ..webhook("own", url) }).await.unwrap();
}

async fn pause(alone: &Alone, name: &str, reason: &str) {
    let (name, reason, actor) = (name.into(), reason.into(), "ann".into());
    let request = pb::PauseScheduleRequest { name, reason, actor, ..Default::default() };
    alone.schedules().pause_schedule(request).await.unwrap();
}

async fn resume(alone: &Alone, name: &str) {
    let request = pb::ResumeScheduleRequest { name: name.into(), ..Default::default() };
    alone.schedules().resume_schedule(request).await.unwrap();
}

async fn create(alone: &Alone, id: &str, schedule: pb::Schedule) -> String {
    let request = pb::CreateScheduleRequest { schedule: Some(schedule), ..creation("team", id) };
    alone.schedules().create_schedule(request).await.unwrap().into_inner().name
}

/// Closes each connection without an answer, until the handle is dropped.
fn be_down(hook: &Arc<TcpListener>) -> AbortOnDropHandle<()> {
    let hook = hook.clone();
    AbortOnDropHandle::new(tokio::spawn(async move { while hook.accept().await.is_ok() {} }))
}

/// Takes the next message that belongs to no incident.
async fn single(hook: &TcpListener) -> Value {
    loop {
        let event = event(hook).await;
        if event["event"] == "run.ended" || event["event"] == "schedule.paused" {
            return event;
        }
    }
}

/// Checks PAUSED-1.
#[belfry_limit::test(threads = 2)]
async fn a_pause_is_signed_and_sent_until_it_is_taken_and_then_never_again() {
    let ((hook, url), alone) = (listener().await, super::notify::start().await);
    pause(&alone, &alone.create("team", "earlier").await.name, "before the channel").await;
    alone.clock.step_ms(1000);
    subscribe(&alone, &url, &[]).await;
    pause(&alone, &alone.create("shop", "foreign").await.name, "not ours").await;
    let (name, other) =
        (alone.create("team", "invoices").await.name, alone.create("team", "mails").await.name);
    pause(&alone, &name, "disk").await;
    let (first, again) = (arrives(&hook, "503 Not Now").await, arrives(&hook, "200 OK").await);
    assert_eq!(first.body, again.body);
    let event = again.event();
    assert_eq!((&event["event"], &event["schedule"]["name"]), (&"schedule.paused".into(), &(*name).into()));
    assert_eq!((&event["pause"]["reason"], &event["pause"]["actor"]), (&"disk".into(), &"ann".into()));
    assert_eq!(event["text"], "team/invoices was paused by ann: disk");
    assert_eq!(event["id"].as_str().unwrap().to_lowercase(), again.header("belfry-event-id"));
    let (time, signature) = again.header("belfry-signature").split_once(",v1=").unwrap();
    let signed = format!("{}.{}", time.strip_prefix("t=").unwrap(), again.body);
    let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, b"s3cr3t");
    let expected = ring::hmac::sign(&key, signed.as_bytes());
    assert_eq!(signature, expected.as_ref().iter().map(|byte| format!("{byte:02x}")).collect::<String>());

    // A further hold is the same pause. A pause after a resume is a new one.
    pause(&alone, &name, "another disk").await;
    pause(&alone, &other, "second").await;
    assert_eq!(single(&hook).await["pause"]["reason"], "second");
    resume(&alone, &name).await;
    pause(&alone, &name, "third").await;
    assert_eq!(single(&hook).await["pause"]["reason"], "third");
    alone.stop().await;
}

/// Checks ENDED-1 and LINE-1.
#[belfry_limit::test(threads = 2)]
async fn a_receiver_that_was_down_gets_each_event_from_the_next_leader() {
    let (hook, url) = listener().await;
    let hook = Arc::new(hook);
    let down = be_down(&hook);
    let kinds = [EveryRun::Failed, EveryRun::Unknown, EveryRun::Expired, EveryRun::Slow];
    let mut alone = start(&url, &kinds).await;
    let seconds = |seconds| Some(prost_types::Duration { seconds, nanos: 0 });

    let at = crate::codec::normal::timestamp(alone.clock.now().plus(Duration::from_secs(20)));
    let include = vec![pb::Rule { rule: Some(pb::rule::Rule::AtTime(at)) }];
    let timing = Some(pb::Timing { include, ..Default::default() });
    let policies = Some(pb::Policies { start_deadline: seconds(10), ..Default::default() });
    create(&alone, "expired", pb::Schedule { timing, policies, ..schedule() }).await;
    pass(&alone, Duration::from_secs(20)).await;
    alone.clock.step_ms(20_000);
    alone.until(|state| state.runs_from(belfry_core::RunId(0)).any(|run| run.state.ending().is_some())).await;

    let (mut hand, mut leases) = (Hand::dial(&alone, "bill", 9).await, Vec::new());
    for (id, warn_after) in [("failed", None), ("unknown", None), ("slow", seconds(2)), ("fine", None)] {
        let liveness = Some(pb::Liveness { warn_after, ..Default::default() });
        alone.trigger(&create(&alone, id, pb::Schedule { liveness, ..schedule() }).await).await;
        let grants = hand.take(1).await;
        leases.extend(hand.begin(&grants).await);
    }
    alone.clock.step_ms(3000);
    hand.fail(&leases[..1], "the bank is away").await;
    hand.report_unknown(&leases[1]).await;
    hand.succeed(&leases[2..]).await;
    // The pause is over before the receiver is back.
    let paused = alone.create("team", "paused").await.name;
    pause(&alone, &paused, "bank").await;
    let is_stored = |state: &State| {
        let name = belfry_core::object::ObjectName::Channel(belfry_core::ScheduleKey::new("team", "own"));
        let memory = &state.object(&name).unwrap().channel().unwrap().memory;
        <belfry_internal::ChannelMemory as prost::Message>::decode(&**memory)
            .unwrap()
            .outbox
            .iter()
            .any(|it| it.pause.is_some())
    };
    alone.until(is_stored).await;
    resume(&alone, &paused).await;
    drop(hand);
    alone = alone.be_away_for(1000).await;
    drop(down);

    let mut told = BTreeMap::new();
    for _ in 0..5 {
        let event = single(&hook).await;
        let id = event["schedule"]["name"].as_str().unwrap().rsplit('/').next().unwrap().to_owned();
        assert_eq!(told.insert(id, event), None);
    }
    let causes: Vec<_> =
        told.iter().map(|(id, it)| format!("{id} {}", it["cause"].as_str().unwrap())).collect();
    assert_eq!(
        causes,
        ["expired EXPIRED", "failed FAILED", "paused PAUSED", "slow SUCCEEDED", "unknown UNKNOWN"]
    );
    let (failed, slow) = (&told["failed"], &told["slow"]);
    assert_eq!(failed["result"]["message"], "the bank is away");
    assert_eq!((&failed["result"]["slow"], &slow["result"]["slow"]), (&false.into(), &true.into()));
    assert_eq!(failed["url"], format!("https://belfry.example.com/#/{}", failed["run"].as_str().unwrap()));
    assert!(slow["text"].as_str().unwrap().ends_with(" SUCCEEDED after more than 2s"), "{slow}");

    // The UNKNOWN run stays open, and gets no second message before this one.
    for id in ["next", "last"] {
        pause(&alone, &alone.create("team", id).await.name, id).await;
        assert_eq!(single(&hook).await["pause"]["reason"], id);
    }
    alone.stop().await;
}

/// Checks ENDED-1.
#[belfry_limit::test(threads = 2)]
async fn a_result_that_follows_an_unknown_outcome_is_another_message() {
    let (hook, url) = listener().await;
    let alone = start(&url, &[EveryRun::Unknown, EveryRun::Failed]).await;
    alone.trigger(&alone.create("team", "invoices").await.name).await;
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    hand.report_unknown(&leases[0]).await;
    let unknown = single(&hook).await;
    hand.fail(&leases, "the bank is away").await;
    let failed = single(&hook).await;
    assert_eq!((&unknown["cause"], &failed["cause"]), (&"UNKNOWN".into(), &"FAILED".into()));
    assert_eq!(unknown["run"], failed["run"]);
    assert_ne!(unknown["id"], failed["id"]);
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn more_pauses_than_the_outbox_takes_are_all_sent() {
    let (hook, url) = listener().await;
    let alone = start(&url, &[]).await;
    let mut names = BTreeSet::new();
    for number in 0..80 {
        let name = alone.create("team", &format!("s{number}")).await.name;
        pause(&alone, &name, "move").await;
        names.insert(name);
    }
    while !names.is_empty() {
        let event = single(&hook).await;
        assert!(names.remove(event["schedule"]["name"].as_str().unwrap()), "sent twice: {event}");
    }
    alone.stop().await;
}

/// Checks OUTBOX-2 and OUTBOX-3.
#[belfry_limit::test(threads = 2)]
async fn a_message_that_is_given_up_is_counted() {
    let (hook, url) = listener().await;
    let alone = start(&url, &[]).await;
    for (id, answer) in [("refused", "400 Bad Request"), ("taken", "200 OK")] {
        pause(&alone, &alone.create("team", id).await.name, id).await;
        assert_eq!(arrives(&hook, answer).await.event()["pause"]["reason"], id);
    }
    until(async || status(&alone, "own").await.last_delivery_time).await;
    alone.clock.step_ms(301_000);
    assert_eq!(arrives(&hook, "400 Bad Request").await.event()["pause"]["reason"], "refused");
    assert!(event(&hook).await["text"].as_str().unwrap().starts_with("1 message was dropped"));
    until_metrics_say(&alone, &["belfry_messages_dropped_total 1"]).await;
    alone.stop().await;
}
