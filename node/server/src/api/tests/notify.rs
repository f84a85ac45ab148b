//! The messages of channels, on a node whose clock the tests move.

use std::time::Duration;

use pb::channel::{EveryRun, Receiver};
use pb::channel_service_client::ChannelServiceClient;
use pb::concern::Cause;
use serde_json::Value;
use tokio::net::TcpListener;

use super::hand::Hand;
use super::liveness::{Arrived, PATIENCE, listener, take};
use super::report::{minutely, pass};
use super::*;

pub(super) async fn start() -> Alone {
    let alone = Alone::start_with(|config| {
        config.notify.hosts = vec!["127.0.0.1".into()];
        config.web.public_url = "https://belfry.example.com/".into();
    })
    .await;
    alone.clock.step_ms(61_000 - alone.clock.now().0.rem_euclid(60_000));
    alone
}

pub(super) fn webhook(name: &str, url: &str) -> pb::Channel {
    let webhook = pb::channel::Webhook { url: url.into(), signing_secret: Some("s3cr3t".into()) };
    let (name, receiver) = (format!("namespaces/team/channels/{name}"), Some(Receiver::Webhook(webhook)));
    pb::Channel { name, receiver, ..Default::default() }
}

pub(super) async fn put(alone: &Alone, channel: pb::Channel) -> Result<pb::Channel, Status> {
    let request = pb::PutChannelRequest { channel: Some(channel), ..Default::default() };
    Ok(ChannelServiceClient::new(alone.channel.clone()).put_channel(request).await?.into_inner())
}

pub(super) async fn status(alone: &Alone, name: &str) -> pb::ChannelStatus {
    let request = pb::GetChannelRequest { name: format!("namespaces/team/channels/{name}") };
    let channel = ChannelServiceClient::new(alone.channel.clone()).get_channel(request).await.unwrap();
    channel.into_inner().status.unwrap()
}

pub(super) async fn arrives(hook: &TcpListener, status: &str) -> Arrived {
    tokio::time::timeout(PATIENCE, take(hook, status)).await.expect("a message")
}

pub(super) async fn event(hook: &TcpListener) -> Value {
    arrives(hook, "200 OK").await.event()
}

pub(super) async fn until<T>(mut ask: impl AsyncFnMut() -> Option<T>) -> T {
    let asking = async {
        loop {
            match ask().await {
                Some(answer) => return answer,
                None => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    };
    tokio::time::timeout(PATIENCE, asking).await.expect("an answer")
}

/// NOTIFY-1, INCIDENT-2.
#[belfry_limit::test(threads = 2)]
async fn a_channel_hears_its_own_schedules_until_their_work_is_done() {
    let ((hook, url), alone) = (listener().await, start().await);
    put(&alone, pb::Channel { selector: "owner=ann".into(), ..webhook("own", &url) }).await.unwrap();
    for (namespace, id, owner) in
        [("team", "invoices", "ann"), ("team", "mails", "ben"), ("shop", "orders", "ann")]
    {
        minutely(&alone, namespace, id, &[("owner", owner)]).await;
    }
    pass(&alone, Duration::from_secs(60)).await;
    let mut hand = Hand::dial(&alone, "bill", 9).await;
    let grants = hand.take(3).await;
    let leases = hand.begin(&grants).await;
    hand.fail(&leases, "the bank is away").await;
    let name = "namespaces/team/schedules/invoices";
    let first = arrives(&hook, "200 OK").await;
    let opened = first.event();
    assert_eq!(
        (&opened["event"], &opened["text"]),
        (&"incident.opened".into(), &"team/invoices FAILED: the bank is away".into())
    );
    assert_eq!(opened["url"], format!("https://belfry.example.com/#/{name}"));
    assert!(opened["next_step"].as_str().unwrap().contains("`belfry repair team/invoices "), "{opened}");
    assert!(!first.body.contains("mails") && !first.body.contains("shop"), "{opened}");
    assert!(
        first.header("belfry-signature").contains(",v1=") && opened["id"] == first.header("belfry-event-id")
    );

    // While its repeat runs the failure is no cause, and it is not over either.
    let run = opened["run"].as_str().unwrap().to_owned();
    let repeat = pb::RepeatRunRequest { name: run, reason: "fixed".into(), ..Default::default() };
    alone.runs().repeat_run(repeat).await.unwrap();
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    let seen = |alone: &Alone| {
        let facts = |state: &State| {
            let (schedule, now) = (
                state.schedule_named(&belfry_core::ScheduleKey::new("team", "invoices")).unwrap(),
                alone.clock.now(),
            );
            let suspect = belfry_diagnosis::now::Suspect::of(
                state,
                schedule,
                (now, belfry_core::command::Freeze::Open),
                &mut belfry_diagnosis::now::ChainSearch::for_many(),
                &mut 0,
            );
            let executors = Some(Vec::new());
            (
                belfry_diagnosis::now::Facts {
                    now,
                    is_led: true,
                    executors,
                    suspects: vec![suspect],
                    ..Default::default()
                },
                schedule.id.0,
            )
        };
        let (facts, id) = alone.replica().read(facts);
        let seen = belfry_diagnosis::now::findings(&facts).unwrap();
        (seen.found.len(), seen.may_have_cause("FAILING", id))
    };
    assert_eq!(seen(&alone), (0, true));
    hand.succeed(&leases).await;
    assert_eq!(seen(&alone), (0, false));
    let resolved = event(&hook).await;
    assert_eq!(
        (&resolved["event"], &resolved["incident"]),
        (&"incident.resolved".into(), &opened["incident"])
    );
    alone.stop().await;
}

/// The durations outlast the rows and a restart. DONE-1: the run goes on.
#[belfry_limit::test(threads = 2)]
async fn a_channel_hears_that_a_run_will_be_late_and_that_it_is() {
    let (mut alone, name) = (start().await, "namespaces/team/schedules/invoices");
    let seconds = |seconds| Some(prost_types::Duration { seconds, nanos: 0 });
    let mut schedule = minutely(&alone, "team", "invoices", &[]).await;
    let Some(pb::rule::Rule::Interval(interval)) = &mut schedule.timing.as_mut().unwrap().include[0].rule
    else {
        panic!()
    };
    interval.every = seconds(86_400);
    schedule.timing.as_mut().unwrap().time_zone = "Asia/Tokyo".into();
    let policies = schedule.policies.as_mut().unwrap();
    (policies.lease_duration, policies.attempt_timeout) = (seconds(3600), seconds(36_000));
    schedule.liveness =
        Some(pb::Liveness { done_within: seconds(7200), start_grace: seconds(36_000), ..Default::default() });
    let request = pb::UpdateScheduleRequest { schedule: Some(schedule), ..Default::default() };
    alone.schedules().update_schedule(request).await.unwrap();
    let minutes = Duration::from_mins;
    let into_next_day = async |alone: &Alone, minute: u64| {
        let since_midnight = alone.clock.now().0.rem_euclid(86_400_000).unsigned_abs();
        pass(alone, minutes(1440 + minute) - Duration::from_millis(since_midnight)).await;
    };
    let causes = async |alone: &Alone| {
        let request = pb::GetAttentionRequest { parent: name.into(), ..Default::default() };
        let concerns = alone.runs().get_attention(request).await.unwrap().into_inner().concerns;
        concerns.iter().map(pb::Concern::cause).collect::<Vec<_>>()
    };
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    for took in [30, 5, 30, 50, 30] {
        into_next_day(&alone, 100).await;
        assert_eq!(causes(&alone).await, [], "fewer than five successes allow no guess");
        let grants = hand.take(1).await;
        let leases = hand.begin(&grants).await;
        pass(&alone, minutes(took)).await;
        hand.succeed(&leases).await;
    }
    drop(hand);
    let runs =
        alone.replica().read(|state| state.runs_from(Default::default()).map(|run| run.id).take(4).collect());
    let action = belfry_core::Action::Prune(belfry_core::command::Prune { runs, ..Default::default() });
    let command = belfry_core::Command { now: alone.clock.now(), request: None, note: None, action };
    alone.replica().propose(&command).await.unwrap().1.outcome.unwrap();
    alone = alone.be_away_for(0).await;
    let ((hook, url), mut hand) = (listener().await, Hand::dial(&alone, "bill", 1).await);
    put(&alone, webhook("own", &url)).await.unwrap();

    into_next_day(&alone, 80).await;
    assert_eq!(causes(&alone).await, []);
    pass(&alone, minutes(20)).await;
    let opened = event(&hook).await;
    let text = opened["text"].as_str().unwrap();
    assert!(
        text.ends_with("11:00:00 JST and will end about 10m later: it has yet to run, and usually takes 30m"),
        "{opened}"
    );
    let why = pb::ExplainRunRequest { name: opened["run"].as_str().unwrap().into(), ..Default::default() };
    assert_eq!(alone.runs().explain_run(why).await.unwrap().into_inner().concerns[0].cause(), Cause::AtRisk);
    let report = pb::ReportRunsRequest { parent: name.into(), ..Default::default() };
    let report = alone.runs().report_runs(report).await.unwrap().into_inner();
    assert_eq!(report.schedules[0].discrepancies[0].cause(), Cause::AtRisk);

    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    pass(&alone, minutes(25)).await;
    // An incident tells of a changed cause once that has lasted for a minute.
    let next_event = async || {
        let tick = async {
            loop {
                tokio::time::sleep(Duration::from_millis(50)).await;
                alone.clock.step_ms(1000);
            }
        };
        tokio::select! { arrived = event(&hook) => arrived, () = tick => unreachable!() }
    };
    let late = next_event().await;
    assert!(late["text"].as_str().unwrap().contains("is not done: it has run for "), "{late}");
    assert_eq!(late["incident"], opened["incident"]);
    hand.succeed(&leases).await;
    let resolved = next_event().await;
    assert_eq!(resolved["event"], "incident.resolved");
    // Checks DONE-4. The late runs before the channel existed are not counted.
    let text = resolved["text"].as_str().unwrap();
    assert!(text.contains("11:00:00 JST and ended ") && text.ends_with(" late"), "{resolved}");
    alone.stop().await;
}

/// LINE-1.
#[belfry_limit::test(threads = 2)]
async fn every_run_with_output_is_sent_once_whatever_order_they_end_in() {
    let ((hook, url), mut alone) = (listener().await, start().await);
    let mut names = Vec::new();
    for (namespace, id) in [("team", "long"), ("team", "quiet"), ("shop", "foreign"), ("team", "short")] {
        names.push(alone.create(namespace, id).await.name);
    }
    put(&alone, pb::Channel { every_run: vec![EveryRun::Output.into()], ..webhook("cron", &url) })
        .await
        .unwrap();
    let (mut hand, mut leases) = (Hand::dial(&alone, "bill", 9).await, Vec::new());
    for name in &names {
        alone.trigger(name).await;
        let grants = hand.take(1).await;
        leases.extend(hand.begin(&grants).await);
    }
    for (lease, output) in leases[1..].iter().zip(["", "not ours\n", "short\n"]) {
        hand.succeed_with(lease, output, output.len() as u64).await;
    }
    let first = arrives(&hook, "503 Away").await.event();
    assert_eq!((&first["event"], &first["output"]), (&"run.ended".into(), &"short\n".into()));
    hand.succeed_with(&leases[0], "long\n", 99_999).await;
    alone.until(|state| state.leases().executors().next().is_none()).await;
    // Requests of the former leader go to the old port.
    drop((hand, hook));
    alone = alone.be_away_for(1000).await;
    let (hook, url) = listener().await;
    put(&alone, pb::Channel { every_run: vec![EveryRun::Output.into()], ..webhook("cron", &url) })
        .await
        .unwrap();
    assert_eq!(event(&hook).await, first);
    assert_eq!(event(&hook).await["output"], "[earlier output is not kept in the ledger]\nlong\n");
    until(async || (status(&alone, "cron").await.pending_count == 0).then_some(())).await;
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn a_receiver_that_refuses_is_a_cause_and_an_edit_sends_its_messages() {
    let ((hook, url), alone) = (listener().await, start().await);
    let channel =
        |url: &str| pb::Channel { every_run: vec![EveryRun::Succeeded.into()], ..webhook("own", url) };
    put(&alone, channel(&url)).await.unwrap();
    let name = alone.create("team", "invoices").await.name;
    alone.trigger(&name).await;
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    hand.succeed(&leases).await;
    let refused =
        arrives(&hook, "410 Gone\r\ncontent-length: 22\r\n\r\nczNjcjN0\ninvalid_token").await.event();
    let concern = async |namespace: &str| alone.concerns(namespace).await.pop();
    let told = until(async || concern("team").await).await;
    assert_eq!(told.cause(), Cause::ChannelFailing);
    assert_eq!(told.text, "Channel team/own cannot deliver its messages: 410 Gone: invalid_token");
    assert_eq!(concern("shop").await, None);

    put(&alone, channel(&format!("{url}/new"))).await.unwrap();
    assert_eq!(event(&hook).await["id"], refused["id"]);
    until(async || status(&alone, "own").await.last_delivery_time).await;
    assert_eq!(concern("team").await, None);
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn refused_messages_about_runs_do_not_hold_up_later_ones() {
    let ((hook, url), alone) = (listener().await, start().await);
    put(&alone, pb::Channel { every_run: vec![EveryRun::Succeeded.into()], ..webhook("own", &url) })
        .await
        .unwrap();
    let (mut hand, mut ids) = (Hand::dial(&alone, "bill", 1).await, std::collections::BTreeSet::new());
    for number in 0..5 {
        alone.trigger(&alone.create("team", &format!("s{number}")).await.name).await;
        let grants = hand.take(1).await;
        let leases = hand.begin(&grants).await;
        hand.succeed(&leases).await;
    }
    for _ in 0..5 {
        ids.insert(arrives(&hook, "400 Bad Request").await.event()["id"].to_string());
    }
    assert_eq!(ids.len(), 5);
    alone.stop().await;
}

/// NOTIFY-2.
#[belfry_limit::test(threads = 2)]
async fn a_channel_reaches_only_the_hosts_of_the_configuration() {
    let ((hook, url), (other, other_url), mut alone) = (listener().await, listener().await, start().await);
    let refusal = put(&alone, webhook("own", &url.replace("127.0.0.1", "localhost"))).await.unwrap_err();
    assert_eq!(fields(&refusal), ["channel.webhook.url"]);
    assert!(refusal.message().contains("notify.hosts"), "{refusal:?}");
    let receiver = Some(Receiver::Mail(pb::channel::Mail { to: vec!["ops@example.org".into()] }));
    let refusal = put(&alone, pb::Channel { receiver, ..webhook("own", "") }).await.unwrap_err();
    assert!(refusal.message().contains("mail.server"), "{refusal:?}");

    let name = put(&alone, webhook("own", &url)).await.unwrap().name;
    let test = async |alone: &Alone| {
        let request = pb::TestChannelRequest { name: name.clone() };
        ChannelServiceClient::new(alone.channel.clone()).test_channel(request).await.unwrap().into_inner()
    };
    let redirect = format!("307 Temporary Redirect\r\nlocation: {other_url}");
    let (tested, _) = tokio::join!(test(&alone), arrives(&hook, &redirect));
    assert_eq!((tested.delivered, &*tested.answer), (false, "307 Temporary Redirect"));

    alone.config.notify.hosts.clear();
    alone = alone.be_away_for(0).await;
    let tested = test(&alone).await;
    assert!(!tested.delivered && tested.answer.contains("notify.hosts"), "{tested:?}");
    assert!([hook, other].into_iter().all(|unused| unused.into_std().unwrap().accept().is_err()));
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn a_cluster_channel_hears_of_a_token_that_ends_and_a_team_does_not() {
    let ((hook, url), alone) = (listener().await, start().await);
    put(&alone, webhook("team", &url)).await.unwrap();
    put(&alone, pb::Channel { cluster: true, ..webhook("admins", &url) }).await.unwrap();
    let now = alone.clock.now();
    let day = Duration::from_secs(24 * 3600);
    let account = Arc::new(belfry_core::account::Account { name: "ci".into(), ..Default::default() });
    let token = belfry_core::account::Token {
        account: "ci".into(),
        hash: [1; 32],
        cluster_key: [0; 16],
        created_at: now,
        expires_at: Some(now.plus(20 * day)),
        session: None,
    };
    for declared in
        [belfry_core::object::Declared::Account(account), belfry_core::object::Declared::Token(token)]
    {
        let action = belfry_core::Action::PutObject { declared, expected: None };
        let command = belfry_core::Command { now, request: None, note: None, action };
        alone.replica().propose(&command).await.unwrap().1.outcome.unwrap();
    }
    pass(&alone, 15 * day).await;
    let opened = event(&hook).await;
    assert_eq!(
        (&opened["cause"], &opened["channel"]),
        (&"TOKEN_EXPIRING".into(), &"namespaces/team/channels/admins".into())
    );
    assert_eq!(status(&alone, "team").await, pb::ChannelStatus::default());
    alone.stop().await;
}

/// NOTIFY-2.
#[belfry_limit::test(threads = 2)]
async fn mail_goes_only_to_the_domains_of_the_configuration() {
    let (server, _) = listener().await;
    let mut alone = Alone::start_with(|config| {
        config.mail.server = server.local_addr().unwrap().to_string();
        config.mail.from = "belfry@example.com".into();
    })
    .await;
    let mail = |to: &str| {
        let receiver =
            Some(Receiver::Mail(pb::channel::Mail { to: vec!["ops@example.com".into(), to.into()] }));
        pb::Channel { receiver, ..webhook("own", "") }
    };
    put(&alone, mail("a@example.com")).await.unwrap();
    assert!(fields(&put(&alone, mail("a@example.org")).await.unwrap_err())[0].starts_with("channel.mail.to"));
    alone.config.mail.domains = vec!["example.com".into(), "example.org".into()];
    alone = alone.be_away_for(0).await;
    let name = put(&alone, mail("a@example.org")).await.unwrap().name;
    alone.config.mail.domains = vec!["Example.com".into(), "*.example.net".into()];
    alone = alone.be_away_for(0).await;
    let request = pb::TestChannelRequest { name };
    let tested =
        ChannelServiceClient::new(alone.channel.clone()).test_channel(request).await.unwrap().into_inner();
    assert!(!tested.delivered && tested.answer.contains("mail.domains"), "{tested:?}");
    for to in ["a@example.org", "a@badexample.net", "a@eu.example.com", "a%example.org@example.com"] {
        assert!(fields(&put(&alone, mail(to)).await.unwrap_err())[0].starts_with("channel.mail.to"), "{to}");
    }
    for to in ["a@EXAMPLE.com", "a+b@eu.example.net"] {
        put(&alone, mail(to)).await.unwrap();
    }
    assert!(server.into_std().unwrap().accept().is_err());
    alone.stop().await;
}
