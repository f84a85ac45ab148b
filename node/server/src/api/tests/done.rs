//! `liveness.done_within` along chains, with items and with moved instants.

use std::time::Duration;

use pb::concern::Cause;

use super::hand::{Hand, Lease};
use super::liveness::listener;
use super::notify::{event, put, webhook};
use super::report::pass;
use super::*;

/// Friday 2027-01-15, 00:00 UTC.
pub(super) const FRIDAY: UnixMillis = UnixMillis(1_799_971_200_000);

/// A node and an executor.
pub(super) struct Site {
    pub(super) alone: Alone,
    pub(super) hand: Hand,
}

fn minutes(count: u64) -> Option<prost_types::Duration> {
    Some(belfry_schedule::duration(Duration::from_mins(count)))
}

/// A schedule with a cron expression, or without a timing, that raises no other alert for some days.
pub(super) fn declared(id: &str, cron: &str, after: &[&str], done_within: Option<u64>) -> pb::Schedule {
    let rule = pb::rule::Rule::Cron(pb::Cron { expression: cron.into(), ..Default::default() });
    let timing = pb::Timing { include: vec![pb::Rule { rule: Some(rule) }], ..Default::default() };
    pb::Schedule {
        name: format!("namespaces/team/schedules/{id}"),
        timing: (!cron.is_empty()).then_some(timing),
        after: after.iter().map(|id| pb::After { schedule: (*id).into(), ..Default::default() }).collect(),
        policies: Some(pb::Policies { attempt_timeout: minutes(600), ..Default::default() }),
        liveness: Some(pb::Liveness {
            done_within: done_within.and_then(minutes),
            start_grace: minutes(20_000),
            ..Default::default()
        }),
        ..schedule()
    }
}

impl Site {
    pub(super) async fn with(schedules: Vec<pb::Schedule>) -> Self {
        let tune = |config: &mut Config| config.notify.hosts = vec!["127.0.0.1".into()];
        let alone = Alone::start_by(Arc::new(StillClock(FRIDAY)), tune).await;
        for schedule in schedules.into_iter().map(Some) {
            let request = pb::UpdateScheduleRequest { schedule, allow_missing: true, ..Default::default() };
            alone.schedules().update_schedule(request).await.unwrap();
        }
        Self::on(alone).await
    }

    pub(super) async fn on(alone: Alone) -> Self {
        let (executor_id, handlers) = ("hand".into(), vec!["bill".into()]);
        let hello = pb::Hello { executor_id, handlers, slots: 10, knows_items: true, ..Default::default() };
        Self { hand: Hand::dial_with(alone.channel.clone(), hello).await, alone }
    }

    /// Moves the clock on to a time of a day after the first.
    pub(super) async fn at(&self, day: u64, hour: u64, minute: u64) {
        let at = FRIDAY.plus(Duration::from_mins((day * 24 + hour) * 60 + minute));
        pass(&self.alone, at.since(self.alone.clock.now())).await;
    }

    pub(super) async fn begin(&mut self, count: u32) -> Vec<Lease> {
        let grants = self.hand.take(count).await;
        self.hand.begin(&grants).await
    }

    /// Lets the next runs succeed after some minutes.
    pub(super) async fn work(&mut self, count: u32, minutes: u64) {
        let leases = self.begin(count).await;
        pass(&self.alone, Duration::from_mins(minutes)).await;
        self.hand.succeed(&leases).await;
    }

    async fn whole_attention(&self) -> pb::Attention {
        let request = pb::GetAttentionRequest { parent: "namespaces/team".into(), ..Default::default() };
        self.alone.runs().get_attention(request).await.unwrap().into_inner()
    }

    async fn late(&self) -> Vec<pb::Concern> {
        let mut all = self.whole_attention().await.concerns;
        all.retain(|concern| matches!(concern.cause(), Cause::AtRisk | Cause::NotDone));
        all
    }

    async fn said(&self) -> String {
        self.late().await.into_iter().map(|concern| concern.text).collect::<Vec<_>>().join("\n")
    }

    /// Lets the next run fail.
    pub(super) async fn fail(&mut self) {
        let leases = self.begin(1).await;
        self.hand.fail(&leases, "disk full").await;
    }
}

#[track_caller]
fn check(said: String, begins: &str, ends: &str) {
    assert!(said.starts_with(begins) && said.ends_with(ends) && !said.contains('\n'), "{said}");
}

/// The chain begins at two, takes two hours, and is due at six.
#[belfry_limit::test(paused)]
async fn the_warning_names_the_link_that_is_late_slow_or_failed() {
    let mut site = Site::with(vec![
        declared("extract", "0 2 * * *", &[], None),
        declared("load", "", &["extract"], None),
        declared("publish", "", &["load"], Some(240)),
    ])
    .await;
    for day in 0..5 {
        site.at(day, 2, 0).await;
        for took in [20, 70, 30] {
            site.work(1, took).await;
        }
    }
    // The durations of the links outlast their rows.
    let replica = site.alone.replica();
    let runs = replica.read(|state| state.runs_from(Default::default()).map(|run| run.id).take(12).collect());
    let action = belfry_core::Action::Prune(belfry_core::command::Prune { runs, ..Default::default() });
    let command = belfry_core::Command { now: site.alone.clock.now(), request: None, note: None, action };
    replica.propose(&command).await.unwrap().1.outcome.unwrap();

    let due = "team/publish is due at Wed 2027-01-20 06:00:00 UTC and will";
    site.at(5, 4, 0).await;
    assert_eq!(site.said().await, "");
    site.at(5, 4, 10).await;
    check(site.said().await, due, "about 10m later: team/extract has yet to run, and usually takes 20m");
    let leases = site.begin(1).await;
    site.at(5, 4, 50).await;
    check(site.said().await, due, "about 50m later: team/extract has run for 40m, usually 20m");
    site.hand.succeed(&leases).await;
    site.work(1, 10).await;
    assert_eq!(site.said().await, "", "a quick link has made up for the time");
    site.work(1, 30).await;

    site.at(6, 2, 0).await;
    site.work(1, 20).await;
    site.fail().await;
    let late = site.late().await.remove(0);
    check(
        late.text,
        "team/publish is due at Thu",
        "will miss that without help: team/load FAILED: disk full",
    );
    assert!(late.remedy.contains("belfry repair team/load "), "{}", late.remedy);
    site.at(6, 6, 1).await;
    check(site.said().await, "team/publish was due at Thu", "is not done: team/load FAILED: disk full");
    site.alone.stop().await;
}

/// The schedule with the limit has no row before half past five.
#[belfry_limit::test(threads = 2)]
async fn a_channel_hears_at_three_that_six_will_be_missed_and_that_the_repair_was_in_time() {
    let mut standby = declared("undo", "30 5 * * *", &["extract"], Some(30));
    standby.after[0].set_when(pb::after::When::Failed);
    let mut publish = declared("publish", "30 5 * * *", &["extract"], Some(30));
    publish.labels.insert("owner".into(), "ann".into());
    let mut site = Site::with(vec![declared("extract", "0 3 * * *", &[], None), publish, standby]).await;
    let (hook, url) = listener().await;
    put(&site.alone, pb::Channel { selector: "owner=ann".into(), ..webhook("own", &url) }).await.unwrap();
    site.at(0, 3, 0).await;
    assert_eq!(site.said().await, "");
    site.fail().await;
    let opened = site.heard(&hook).await;
    let text = "team/publish is due at Fri 2027-01-15 06:00:00 UTC and will miss that without help: \
        team/extract FAILED: disk full";
    assert_eq!((&opened["event"], &opened["text"]), (&"incident.opened".into(), &text.into()));
    assert_eq!(site.said().await, text);

    assert!(site.late().await[0].remedy.contains("`belfry repair team/extract "));
    let repair = pb::RepairRequest {
        parent: "namespaces/team".into(),
        schedules: vec!["extract".into()],
        reason: "fixed".into(),
        ..Default::default()
    };
    pb::repair_service_client::RepairServiceClient::new(site.alone.channel.clone())
        .repair(repair)
        .await
        .unwrap();
    site.work(1, 20).await;
    let resolved = site.heard(&hook).await;
    assert_eq!(
        (&resolved["event"], &resolved["incident"]),
        (&"incident.resolved".into(), &opened["incident"])
    );
    site.alone.stop().await;
}

impl Site {
    /// The next message of a channel, which waits for some seconds on the clock.
    pub(super) async fn heard(&self, hook: &tokio::net::TcpListener) -> serde_json::Value {
        let tick = async {
            loop {
                tokio::time::sleep(Duration::from_millis(50)).await;
                self.alone.clock.step_ms(1000);
            }
        };
        tokio::select! { event = event(hook) => event, () = tick => unreachable!() }
    }
}

#[belfry_limit::test(paused)]
async fn a_failure_that_the_next_run_makes_up_for_in_time_is_no_risk() {
    let hourly = declared("rates", "0 * * * *", &[], None);
    let mut site = Site::with(vec![hourly, declared("publish", "0 1 * * *", &["rates"], Some(90))]).await;
    site.at(0, 1, 0).await;
    site.fail().await;
    assert_eq!(site.said().await, "");
    site.at(0, 2, 0).await;
    site.fail().await;
    check(site.said().await, "team/publish is due at Fri 2027-01-15 02:30:00", "FAILED: disk full");
    site.alone.stop().await;
}

pub(super) fn with_items(max_running: u32, done_within: Option<u64>) -> pb::Schedule {
    let each = pb::Each {
        items: ["a", "b", "c", "d"].map(String::from).to_vec(),
        max_running,
        ..Default::default()
    };
    pb::Schedule { each: Some(Box::new(each)), ..declared("vacuum", "0 2 * * *", &[], done_within) }
}

#[belfry_limit::test(paused)]
async fn late_items_are_one_concern_that_names_them() {
    let mut site = Site::with(vec![with_items(0, Some(60))]).await;
    site.at(0, 2, 0).await;
    let leases = site.begin(4).await;
    site.hand.succeed(&[leases[0], leases[2]]).await;
    site.at(0, 3, 1).await;
    let late = site.late().await;
    assert_eq!((late.len(), &*late[0].subject), (1, "namespaces/team/schedules/vacuum"), "{late:?}");
    let said = "2 items of team/vacuum are not done in time: b, d. For example, team/vacuum@";
    assert!(late[0].text.starts_with(said), "{late:?}");
    site.hand.succeed(&[leases[1], leases[3]]).await;
    assert_eq!(site.said().await, "");
    site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_queue_of_a_rolling_schedule_counts() {
    let mut site = Site::with(vec![with_items(1, Some(60))]).await;
    for day in 0..5 {
        site.at(day, 2, 0).await;
        for _item in 0..4 {
            site.work(1, 10).await;
        }
    }
    site.at(5, 2, 20).await;
    assert_eq!(site.said().await, "");
    site.at(5, 2, 25).await;
    let due = "team/vacuum is due at Wed 2027-01-20 03:00:00 UTC and will end about 5m later";
    assert!(
        site.said().await.starts_with(&format!("{due}: it has 4 items left, of which 1 may run at once"))
    );
    site.work(1, 1).await;
    assert_eq!(site.said().await, "");
    site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_schedule_downstream_of_items_is_warned_of_the_one_that_failed() {
    let mut site =
        Site::with(vec![with_items(0, None), declared("publish", "", &["vacuum"], Some(240))]).await;
    site.at(0, 2, 0).await;
    let leases = site.begin(4).await;
    assert_eq!(site.said().await, "");
    site.hand.fail(&leases[1..2], "locked").await;
    check(
        site.said().await,
        "team/publish is due at Fri 2027-01-15 06:00:00",
        "team/vacuum@b FAILED: locked",
    );
    site.alone.stop().await;
}

/// The 16th is a Saturday, so its instant moves to Monday. The 19th is merged into the run that still waits.
#[belfry_limit::test(paused)]
async fn the_limit_counts_from_the_moved_instant() {
    let mut pay = declared("pay", "0 9 16,19 * *", &[], Some(60));
    let timing = pay.timing.as_mut().unwrap();
    timing.time_zone = "Europe/Berlin".into();
    timing.set_on_holiday(pb::OnHoliday::Next);
    let site = Site::with(vec![pay, declared("book", "", &["pay"], Some(30))]).await;
    site.at(3, 8, 30).await;
    assert_eq!(site.said().await, "");
    site.at(3, 8, 31).await;
    check(site.said().await, "team/book was due at Mon 2027-01-18 09:30:00 CET", "team/pay has yet to run");
    site.at(4, 8, 10).await;
    let request =
        pb::GetAttentionRequest { parent: "namespaces/team/schedules/pay".into(), ..Default::default() };
    let concerns = site.alone.runs().get_attention(request).await.unwrap().into_inner().concerns;
    let said = "team/pay was due at Mon 2027-01-18 10:00:00 CET and is not done: it has yet to run";
    assert!(concerns.iter().any(|concern| concern.text.starts_with(said)), "{concerns:?}");
    site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_next_deadline_says_by_when_a_repair_must_begin() {
    let mut site = Site::with(vec![
        declared("yearly", "0 0 1 1 *", &[], Some(10)),
        declared("load", "0 2 * * *", &[], None),
        declared("publish", "", &["load"], Some(240)),
    ])
    .await;
    let at = |day: u64, hour: u64, minute: u64| {
        Some(crate::api::encode::timestamp(FRIDAY.plus(Duration::from_mins((day * 24 + hour) * 60 + minute))))
    };
    let named = |id: &str| format!("namespaces/team/schedules/{id}");

    let first = site.whole_attention().await;
    let unknown_end =
        pb::NextDeadline { schedule: named("publish"), due_time: at(0, 6, 0), ..Default::default() };
    assert_eq!(first.next_deadline, Some(unknown_end));
    let upcoming: Vec<_> = first.upcoming.into_iter().map(|it| it.schedule).collect();
    assert_eq!((upcoming.first(), upcoming.last()), (Some(&named("load")), Some(&named("yearly"))));

    for day in 0..5 {
        site.at(day, 2, 0).await;
        site.work(1, 70).await;
        site.work(1, 30).await;
    }
    site.at(5, 2, 0).await;
    site.fail().await;
    site.at(5, 2, 20).await;
    let attention = site.whole_attention().await;
    let next = attention.next_deadline.unwrap();
    assert_eq!((next.due_time, next.expected_end_time), (at(5, 6, 0), at(5, 4, 0)));
    assert_eq!(next.blockers, [pb::ScheduleTime { schedule: named("load"), time: at(5, 4, 20) }]);
    let starts: Vec<_> = next.stages.iter().map(|stage| stage.start_time).collect();
    assert_eq!(starts, [at(5, 2, 20), at(5, 3, 30)]);

    let cards: Vec<_> = attention.concerns.into_iter().filter_map(|concern| concern.card).collect();
    assert_eq!(cards[0].held_up, [named("publish")]);
    check(cards[1].text.clone(), "It is due at 2027-01-20T06:00:00Z", ": team/load needs attention first.");
    site.alone.stop().await;
}
