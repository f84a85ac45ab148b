//! Channels: their secrets, their rights and their limits.

use belfry_core::channel::CHANNELS_MAX;
use belfry_proto::v1::account::Right;
use belfry_proto::v1::audit_service_client::AuditServiceClient;
use belfry_proto::v1::channel::{Alertmanager, Mail, PagerDuty, Receiver, Slack, Webhook};
use belfry_proto::v1::channel_service_client::ChannelServiceClient;
use belfry_trust::ClusterKeys;

use super::access::{Guarded, Shown};
use super::*;
use crate::channels::{Unopened, opened};

const NAME: &str = "namespaces/a/channels/a";
/// No socket can have port 0, so no message reaches anybody.
const HOST: &str = "http://127.0.0.1:0";

async fn start() -> Guarded {
    Guarded::start_by(|config| config.notify.hosts = vec!["127.0.0.1".into(), "localhost".into()]).await
}

fn admin(guarded: &Guarded) -> ChannelServiceClient<Shown> {
    ChannelServiceClient::new(guarded.by(&guarded.statement()))
}

pub(super) fn putting(receiver: Receiver) -> pb::PutChannelRequest {
    let channel = pb::Channel { name: NAME.into(), receiver: Some(receiver), ..Default::default() };
    pb::PutChannelRequest { channel: Some(channel), ..Default::default() }
}

fn with(mut request: pb::PutChannelRequest, change: impl FnOnce(&mut pb::Channel)) -> pb::PutChannelRequest {
    change(request.channel.as_mut().unwrap());
    request
}

pub(super) fn slack(path: &str) -> Receiver {
    Receiver::Slack(Slack { url: format!("{HOST}/{path}") })
}

fn pagerduty(routing_key: &str, url: &str) -> Receiver {
    Receiver::Pagerduty(PagerDuty { routing_key: routing_key.into(), url: url.into() })
}

fn webhook(url: &str, secret: Option<&str>) -> Receiver {
    Receiver::Webhook(Webhook { url: url.into(), signing_secret: secret.map(Into::into) })
}

async fn put(guarded: &Guarded, receiver: Receiver) -> Result<pb::Channel, Status> {
    admin(guarded).put_channel(putting(receiver)).await.map(tonic::Response::into_inner)
}

async fn get(guarded: &Guarded) -> pb::Channel {
    admin(guarded).get_channel(pb::GetChannelRequest { name: NAME.into() }).await.unwrap().into_inner()
}

/// The receiver as a delivery gets it.
fn whole(guarded: &Guarded) -> Result<Receiver, Unopened> {
    let channel = guarded.alone.replica().read(|state| state.channels().next().unwrap().1.clone());
    opened(&channel, Some(&guarded.keys)).map(|opened| opened.receiver.unwrap())
}

fn is_on_disk(path: &std::path::Path, text: &str) -> bool {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| is_on_disk(&entry.path(), text)),
        Err(_file) => String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).contains(text),
    }
}

const SIGNING: &str = "whsec_aHVudGVyMmh1bnRlcjJodW50ZXIyaHVudGVyMg==";

#[belfry_limit::test(threads = 2)]
async fn secret_1_secrets_reach_deliveries_and_no_answer_or_disk() {
    let guarded = start().await;
    let secret_url = "http://me:hunter2@127.0.0.1:0/path?token=hunter2";
    let shown_url = "http://***@127.0.0.1:0/path?***";
    let alerts = |url: &str| Receiver::Alertmanager(Alertmanager { url: url.into(), peers: Vec::new() });
    for (given, shown) in [
        (slack("services/hunter2"), slack("***")),
        (pagerduty("hunter2", secret_url), pagerduty("***", shown_url)),
        (alerts(secret_url), alerts(shown_url)),
        (webhook("http://127.0.0.1:0/hunter2", None), webhook("http://127.0.0.1:0/***", None)),
        (webhook(secret_url, Some(SIGNING)), webhook("http://***@127.0.0.1:0/***?***", Some("***"))),
    ] {
        let answer = put(&guarded, given.clone()).await.unwrap();
        assert_eq!((&answer.receiver, &answer), (&Some(shown.clone()), &get(&guarded).await));
        assert_eq!(whole(&guarded), Ok(given.clone()));
        // Neither the secrets nor their shown form change anything.
        for again in [given.clone(), shown] {
            assert_eq!(put(&guarded, again).await.unwrap(), answer);
        }
        assert_eq!(whole(&guarded), Ok(given));
    }
    for wrong in [
        "hunter2",
        "ftp://hunter2@localhost",
        "http://localhost:0/hunter2@a",
        "http://a/hunter2\nb",
        "http://me:hunter2@a.example/",
    ] {
        let refused = put(&guarded, webhook(wrong, Some(""))).await.unwrap_err();
        assert_eq!(fields(&refused), ["channel.webhook.url"], "{wrong}");
        assert!(!refused.message().contains("hunter2"), "{refused}");
    }
    let request =
        pb::ListChangesRequest { parent: "namespaces/a".into(), with_former: true, ..Default::default() };
    let changes = AuditServiceClient::new(guarded.by(&guarded.statement())).list_changes(request).await;
    let changes = changes.unwrap().into_inner().changes;
    let named: Vec<_> = changes.iter().map(|it| (it.method.as_str(), it.resource.as_str())).collect();
    assert_eq!(named, [("PutChannel", NAME); 5]);
    let data = guarded.alone.machine.data.path();
    assert!(is_on_disk(data, shown_url) && !is_on_disk(data, "hunter2") && !is_on_disk(data, SIGNING));
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn peers_are_checked_like_the_address_and_outlast_an_older_client() {
    let guarded = start().await;
    let alerts = |user: &str, peers: &[&str]| {
        let peers = peers.iter().map(|peer| (*peer).to_owned()).collect();
        Receiver::Alertmanager(Alertmanager { url: format!("http://{user}@127.0.0.1:0/"), peers })
    };
    put(&guarded, alerts("me:pw", &[])).await.unwrap();
    for (user, peer, field) in [
        ("***", "localhost:0", "url"),
        ("me:pw", "127.0.0.2:0", "peers"),
        ("me:pw", "http://localhost:0", "peers"),
    ] {
        let refusal = put(&guarded, alerts(user, &[peer])).await.unwrap_err();
        assert_eq!(fields(&refusal), [format!("channel.alertmanager.{field}")], "{peer}");
    }
    put(&guarded, alerts("me:pw", &["localhost:0"])).await.unwrap();
    put(&guarded, alerts("***", &[])).await.unwrap();
    assert_eq!(whole(&guarded), Ok(alerts("me:pw", &[])));
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn secret_2_a_kept_secret_goes_to_no_other_address() {
    let guarded = start().await;
    let (here, there) = ("http://127.0.0.1:0/a", "http://localhost:0/a");
    for (stored, given, field) in [
        (slack("hunter2"), Receiver::Slack(Slack { url: "http://localhost:0/***".into() }), "slack.url"),
        (slack("hunter2"), webhook(&format!("{HOST}/***"), None), "webhook.url"),
        (slack("hunter2"), webhook("", None), "webhook.url"),
        (pagerduty("hunter2", here), pagerduty("", there), "pagerduty.routing_key"),
        (pagerduty("hunter2", here), pagerduty("***", "http://127.0.0.1:0/b"), "pagerduty.routing_key"),
        (pagerduty("hunter2", here), webhook(here, Some("***")), "webhook.signing_secret"),
        (webhook(here, Some(SIGNING)), webhook(there, None), "webhook.signing_secret"),
        (
            webhook("http://me:pw@127.0.0.1:0/", Some("")),
            webhook("http://***@localhost:0/", None),
            "webhook.url",
        ),
    ] {
        let before = put(&guarded, stored).await.unwrap();
        assert_eq!(fields(&put(&guarded, given).await.unwrap_err()), [format!("channel.{field}")]);
        assert_eq!(get(&guarded).await, before);
    }
    let version = put(&guarded, webhook(here, Some(SIGNING))).await.unwrap().secret_version;
    let kept = with(putting(webhook("", None)), |channel| channel.urgent_only = true);
    assert_eq!(admin(&guarded).put_channel(kept).await.unwrap().into_inner().secret_version, version);
    assert_eq!(whole(&guarded), Ok(webhook(here, Some(SIGNING))));
    let removal = pb::PutChannelRequest { validate_only: true, ..putting(webhook(there, Some(""))) };
    assert_eq!(admin(&guarded).put_channel(removal).await.unwrap().into_inner().secret_version, version + 1);
    assert_eq!(get(&guarded).await.secret_version, version);
    put(&guarded, webhook(there, Some(""))).await.unwrap();
    assert_eq!(whole(&guarded), Ok(webhook(there, None)));
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn secrets_outlive_a_rotation_and_are_asked_for_after_the_loss_of_the_key() {
    let guarded = start().await;
    let before = put(&guarded, slack("hunter2")).await.unwrap();
    let both = guarded.keys.clone().rotated().unwrap();
    let guarded = guarded.with_keys(both.clone()).await;
    guarded
        .alone
        .until(|state| state.channels().all(|(_, it)| belfry_trust::is_sealed_by(&both, &it.secrets.sealed)))
        .await;
    let guarded = guarded.with_keys(both.finished()).await;
    assert_eq!((whole(&guarded), get(&guarded).await), (Ok(slack("hunter2")), before));

    let guarded = guarded.with_keys(ClusterKeys::generate()).await;
    assert_eq!(get(&guarded).await.status.unwrap().last_error, Unopened.to_string());
    let tested = admin(&guarded)
        .test_channel(pb::TestChannelRequest { name: NAME.into() })
        .await
        .unwrap()
        .into_inner();
    assert_eq!((tested.delivered, tested.answer), (false, Unopened.to_string()));
    assert!(put(&guarded, slack("***")).await.unwrap_err().message().contains("give them again"));
    assert_eq!(put(&guarded, slack("hunter2")).await.unwrap().status.unwrap().last_error, "");
    assert_eq!(whole(&guarded), Ok(slack("hunter2")));
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_new_key_seals_the_secrets_from_before_it() {
    let mut alone = Alone::start_with(|config| config.notify.hosts = vec!["127.0.0.1".into()]).await;
    ChannelServiceClient::new(alone.channel.clone()).put_channel(putting(slack("hunter2"))).await.unwrap();
    let (keys, folder) = (ClusterKeys::generate(), tempfile::tempdir().unwrap());
    alone.config.security.key_file = folder.path().join("cluster.key").display().to_string();
    std::fs::write(&alone.config.security.key_file, keys.to_pem()).unwrap();
    let alone = alone.be_away_for(0).await;
    alone
        .until(|state| state.channels().all(|(_, it)| belfry_trust::is_sealed_by(&keys, &it.secrets.sealed)))
        .await;
    let channel = alone.replica().read(|state| state.channels().next().unwrap().1.clone());
    assert_eq!(opened(&channel, Some(&keys)).unwrap().receiver, Some(slack("hunter2")));
    assert_eq!(opened(&channel, None), Err(Unopened));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn channel_2_a_channel_of_the_cluster_belongs_to_administrators() {
    let guarded = start().await;
    let mut editor =
        ChannelServiceClient::new(guarded.by(&guarded.account("ben", &[("a", Right::Edit)], &[]).await));
    let of_cluster = with(putting(slack("hunter2")), |channel| channel.cluster = true);
    let deletion = pb::DeleteChannelRequest { name: NAME.into(), ..Default::default() };
    editor.put_channel(putting(slack("mine"))).await.unwrap();
    let marking = editor.put_channel(of_cluster.clone()).await.unwrap_err();
    admin(&guarded).put_channel(of_cluster).await.unwrap();
    for refused in [
        marking,
        editor.put_channel(putting(slack("mine"))).await.unwrap_err(),
        editor.test_channel(pb::TestChannelRequest { name: NAME.into() }).await.unwrap_err(),
        editor.delete_channel(deletion.clone()).await.unwrap_err(),
    ] {
        assert_eq!(told(&refused), (Code::PermissionDenied, "NOT_ALLOWED".into()));
    }
    assert!(
        editor.get_channel(pb::GetChannelRequest { name: NAME.into() }).await.unwrap().into_inner().cluster
    );
    put(&guarded, slack("***")).await.unwrap();
    editor.delete_channel(deletion).await.unwrap();
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn channel_3_a_channel_of_all_namespaces_never_passes_from_or_to_an_editor() {
    let guarded = start().await;
    let mut editor =
        ChannelServiceClient::new(guarded.by(&guarded.account("ben", &[("a", Right::Edit)], &[]).await));
    let of_all = |path: &str| with(putting(slack(path)), |channel| channel.all_namespaces = true);
    let deletion = pb::DeleteChannelRequest { name: NAME.into(), ..Default::default() };
    let creating = editor.put_channel(of_all("mine")).await.unwrap_err();
    editor.put_channel(putting(slack("mine"))).await.unwrap();
    let widening = admin(&guarded).put_channel(of_all("***")).await.unwrap_err();
    assert_eq!(fields(&widening), ["channel.all_namespaces"]);
    editor.delete_channel(deletion.clone()).await.unwrap();

    admin(&guarded).put_channel(of_all("hunter2")).await.unwrap();
    for refused in [
        creating,
        editor.put_channel(of_all("mine")).await.unwrap_err(),
        editor.put_channel(putting(slack("mine"))).await.unwrap_err(),
        editor.test_channel(pb::TestChannelRequest { name: NAME.into() }).await.unwrap_err(),
        editor.delete_channel(deletion).await.unwrap_err(),
    ] {
        assert_eq!(told(&refused), (Code::PermissionDenied, "NOT_ALLOWED".into()));
    }
    assert_eq!(fields(&put(&guarded, slack("***")).await.unwrap_err()), ["channel.all_namespaces"]);

    // The run of another namespace finds no executor.
    let mut schedules = ScheduleServiceClient::new(guarded.by(&guarded.statement()));
    let name = schedules.create_schedule(creation("b", "payout")).await.unwrap().into_inner().name;
    schedules.trigger_schedule(pb::TriggerScheduleRequest { name, ..Default::default() }).await.unwrap();
    let incident = super::notify::until(async || {
        guarded.alone.clock.step_ms(200);
        get(&guarded).await.status.unwrap().incidents.pop()
    })
    .await;
    assert_eq!(incident.cause(), pb::concern::Cause::NoExecutor);
    let seen = editor.get_channel(pb::GetChannelRequest { name: NAME.into() }).await.unwrap().into_inner();
    assert_eq!(seen.status.unwrap().incidents, []);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn etags_and_request_ids_guard_changes() {
    let guarded = start().await;
    let existing = with(putting(slack("one")), |channel| channel.etag = "*".into());
    assert_eq!(
        told(&admin(&guarded).put_channel(existing.clone()).await.unwrap_err()).1,
        "CHANNEL_NOT_FOUND"
    );
    let (mut client, first) = (admin(&guarded), put(&guarded, slack("one")).await.unwrap());
    assert_eq!(client.put_channel(existing).await.unwrap().into_inner(), first);
    let change = with(putting(slack("two")), |channel| channel.etag.clone_from(&first.etag));
    let once = pb::PutChannelRequest { request_id: "put".into(), ..change.clone() };
    let second = client.put_channel(once.clone()).await.unwrap().into_inner();
    assert_eq!(client.put_channel(once).await.unwrap().into_inner(), second);
    assert_eq!(told(&client.put_channel(change).await.unwrap_err()).1, "ETAG_MISMATCH");
    let deletion = |etag: &str, id: &str, validate_only, allow_missing| {
        let (name, etag, request_id) = (NAME.into(), etag.into(), id.into());
        pb::DeleteChannelRequest { name, etag, request_id, validate_only, allow_missing }
    };
    for (request, expected) in [
        (deletion(&first.etag, "", false, false), Err("ETAG_MISMATCH")),
        (deletion("", "", true, false), Ok(())),
        (deletion(&second.etag, "delete", false, false), Ok(())),
        (deletion(&second.etag, "delete", false, false), Ok(())),
        (deletion("", "", false, false), Err("CHANNEL_NOT_FOUND")),
        (deletion(&second.etag, "", false, true), Ok(())),
    ] {
        let answer =
            client.delete_channel(request.clone()).await.map(drop).map_err(|refused| told(&refused).1);
        assert_eq!(answer, expected.map_err(String::from), "{request:?}");
    }
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn fields_and_the_number_of_channels_have_limits() {
    let guarded = start().await;
    let mut client = admin(&guarded);
    let wrong = with(
        putting(Receiver::Mail(Mail { to: vec!["a@b.c\r\nBcc: x@y.z".into(), "root".into()] })),
        |channel| {
            (channel.selector, channel.every_run) = ("a b".into(), vec![0]);
            channel.remind = Some(prost_types::Duration { seconds: 1, nanos: 0 });
        },
    );
    let expected =
        ["mail.to[0]", "mail.to[1]", "selector", "remind", "every_run"].map(|it| format!("channel.{it}"));
    assert_eq!(fields(&client.put_channel(wrong).await.unwrap_err()), expected);
    assert_eq!(fields(&put(&guarded, slack(&"x".repeat(2048))).await.unwrap_err()), ["channel.slack.url"]);

    let named = |name: String| with(putting(slack("x")), |channel| channel.name = name);
    let all = (0..CHANNELS_MAX).map(|number| {
        let (mut client, request) = (admin(&guarded), named(format!("{NAME}{number}")));
        async move { client.put_channel(request).await.unwrap() }
    });
    futures_util::StreamExt::count(futures_util::StreamExt::buffered(futures_util::stream::iter(all), 16))
        .await;
    for validate_only in [true, false] {
        let refused =
            client.put_channel(pb::PutChannelRequest { validate_only, ..putting(slack("x")) }).await;
        assert_eq!(told(&refused.unwrap_err()).1, "TOO_MANY_CHANNELS");
    }
    client.put_channel(named(format!("{NAME}0"))).await.unwrap();
    client.put_channel(named("namespaces/b/channels/a".into())).await.unwrap();
    let mut request = pb::ListChannelsRequest { parent: "namespaces/a".into(), ..Default::default() };
    let mut names = std::collections::BTreeSet::new();
    while names.is_empty() || !request.page_token.is_empty() {
        let page = client.list_channels(request.clone()).await.unwrap().into_inner();
        names.extend(page.channels.into_iter().map(|channel| channel.name));
        request.page_token = page.next_page_token;
    }
    assert_eq!(names.len(), CHANNELS_MAX);
    guarded.alone.stop().await;
}
