//! Reports about Belfry itself: its outages, and channels that fail.

use super::hand::Hand;
use super::liveness::{listener, take};
use super::metrics::scrape;
use super::notify::{event, put, until, webhook};
use super::report::minutely;
use super::*;

/// Starts a node at 2027-01-15T08:00:01Z.
async fn start() -> Alone {
    let clock = Arc::new(StillClock(UnixMillis(1_800_000_001_000)));
    Alone::start_by(clock, |config| config.notify.hosts = vec!["127.0.0.1".into()]).await
}

#[belfry_limit::test(threads = 2)]
async fn each_outage_is_reported_once_to_the_channels_of_the_cluster() {
    let (hook, url) = listener().await;
    let mut alone = start().await;
    put(&alone, webhook("team", &url)).await.unwrap();
    let admins = put(&alone, pb::Channel { cluster: true, ..webhook("admins", &url) }).await.unwrap();
    minutely(&alone, "shop", "orders", &[]).await;
    for span in
        ["2027-01-15T08:01:00Z to 2027-01-15T08:03:01Z", "2027-01-15T08:04:00Z to 2027-01-15T08:06:01Z"]
    {
        alone = alone.be_away_for(180_000).await;
        let message = event(&hook).await;
        assert_eq!(message["text"], format!("Belfry was down: nothing fired from {span} (2m1s)"));
        assert_eq!(message["event"], "cluster.outage");
        assert_eq!(message["channel"], admins.name);
        let now = alone.clock.now();
        let is_settled = |state: &State| {
            state.due().until(now).next().is_none()
                && state.channels().all(|(_, it)| crate::notify::status(&it.memory).pending_count == 0)
        };
        until(async || alone.replica().read(is_settled).then_some(())).await;
    }
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn a_refused_channel_of_another_namespace_reaches_the_metrics_and_the_cluster() {
    let (hook, url) = listener().await;
    let (refusing, refusing_url) = listener().await;
    let alone = start().await;
    put(&alone, pb::Channel { cluster: true, ..webhook("admins", &url) }).await.unwrap();
    let only = pb::Channel {
        name: "namespaces/shop/channels/only".into(),
        every_run: vec![pb::channel::EveryRun::Succeeded.into()],
        ..webhook("", &refusing_url)
    };
    put(&alone, only).await.unwrap();
    // A refusal at the very time of an edit would be tried again at once.
    alone.clock.step_ms(1000);
    alone.trigger(&alone.create("shop", "orders").await.name).await;
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    hand.succeed(&leases).await;
    take(&refusing, "400 Bad Request").await;

    until(async || {
        alone.clock.step_ms(200);
        let is_told = |state: &State| {
            state.channels_in("team").any(|(_, it)| !crate::notify::status(&it.memory).incidents.is_empty())
        };
        alone.replica().read(is_told).then_some(())
    })
    .await;
    assert_eq!(event(&hook).await["text"], "Channel shop/only cannot deliver its messages: 400 Bad Request");
    let line = r#"belfry_attention{cause="CHANNEL_FAILING",schedule_namespace="shop",urgent="false"} 1"#;
    scrape(&alone, |text| text.contains(line)).await;
    alone.stop().await;
}
