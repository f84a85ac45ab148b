//! Metrics of single schedules, as Prometheus reads them.

use std::collections::BTreeMap;
use std::time::Duration;

use belfry_core::retention::{self, Retention};

use super::clocks::three_with;
use super::hand::Hand;
use super::report::{minutely, pass};
use super::whole::admin;
use super::*;

/// A full minute.
const START: i64 = 1_800_000_000;
const WATCHED: &[(&str, &str)] = &[("watched", "true")];

/// The values of the metrics `belfry_schedule_NAME`, by `SCHEDULE NAME`.
type Values = BTreeMap<String, f64>;

fn still_clock() -> SharedClock {
    Arc::new(StillClock(UnixMillis(START * 1000 + 1000)))
}

/// Scrapes until the text is the wanted one.
pub(super) async fn scrape(alone: &Alone, wanted: impl Fn(&str) -> bool) -> String {
    let mut polls = tokio::time::interval(Duration::from_millis(100));
    let mut text = String::new();
    for _ in 0..600 {
        polls.tick().await;
        text = admin(alone, "/metrics").await.1;
        if wanted(&text) {
            return text;
        }
    }
    panic!("the metrics stay as they are:\n{text}");
}

fn values(text: &str) -> Values {
    let value = |line: &str| {
        let (name, rest) = line.split_once("{schedule_namespace=\"team\",schedule=\"").unwrap();
        let (schedule, value) = rest.split_once("\"} ").unwrap();
        (format!("{schedule} {name}"), value.parse().unwrap())
    };
    text.lines().filter_map(|line| line.strip_prefix("belfry_schedule_")).map(value).collect()
}

/// METRIC-4.
#[belfry_limit::test(paused)]
async fn the_metrics_of_a_schedule_outlast_an_edit_retention_and_a_restart() {
    let select = |config: &mut Config| config.metrics.schedule_selector = "watched=true".to_owned();
    let alone = Alone::start_by(still_clock(), select).await;
    let invoices = minutely(&alone, "team", "invoices", WATCHED).await;
    alone.create("team", "unwatched").await;
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    // Each run begins one second after its minute, and takes two seconds more than the one before.
    for (minute, succeeds) in [(1, true), (2, false), (3, true), (4, false)] {
        pass(&alone, Duration::from_secs(62 - 2 * minute)).await;
        let grants = hand.take(1).await;
        let leases = hand.begin(&grants).await;
        pass(&alone, Duration::from_secs(2 * minute)).await;
        match succeeds {
            true => hand.succeed(&leases).await,
            false => hand.fail(&leases, "no space").await,
        }
    }
    let resting = minutely(&alone, "team", "resting", WATCHED).await;
    let pause = pb::PauseScheduleRequest { name: resting.name, reason: "later".into(), ..Default::default() };
    alone.schedules().pause_schedule(pause).await.unwrap();
    let edit = pb::UpdateScheduleRequest {
        schedule: Some(pb::Schedule { name: invoices.name.clone(), ..schedule() }),
        update_mask: Some(prost_types::FieldMask { paths: vec!["timing".into()] }),
        ..Default::default()
    };
    let edited = alone.schedules().update_schedule(edit).await.unwrap().into_inner();
    let next = edited.status.unwrap().next_times[0].seconds - START;
    let (keep, now) = (
        Retention { rows_for: Duration::ZERO, rows_per_schedule_min: 0, ..alone.config.retention() },
        alone.clock.now(),
    );
    let (prune, _) = alone.replica().read(|state| retention::select(state, &keep, now, Default::default()));
    let action = belfry_core::command::Action::Prune(prune);
    let command = belfry_core::command::Command { now, request: None, note: None, action };
    alone.replica().propose(&command).await.unwrap();
    assert_eq!(alone.replica().read(State::run_count), 2, "the first success and the first failure are gone");
    alone.trigger_extra(&invoices.name).await;
    let grants = hand.take(1).await;
    hand.begin(&grants).await;
    drop(hand);

    let alone = alone.be_away_for(0).await;
    let found = values(&scrape(&alone, |text| values(text).get("invoices running") == Some(&1.0)).await);
    let at = |seconds: i64| (START + seconds) as f64;
    let expected = [
        ("invoices created_timestamp_seconds", at(1)),
        ("invoices last_success_timestamp_seconds", at(187)),
        ("invoices last_failure_timestamp_seconds", at(249)),
        ("invoices last_duration_seconds", 8.0),
        ("invoices last_scheduled_timestamp_seconds", at(240)),
        ("invoices next_scheduled_timestamp_seconds", at(next)),
        ("invoices paused", 0.0),
        ("invoices running", 1.0),
        ("invoices running_since_timestamp_seconds", at(249)),
        ("invoices owed_periods", 2.0),
        ("invoices owing", 1.0),
        ("resting created_timestamp_seconds", at(249)),
        ("resting paused", 1.0),
        ("resting running", 0.0),
        ("resting owed_periods", 0.0),
        ("resting owing", 0.0),
    ];
    assert_eq!(found, Values::from(expected.map(|(name, value)| (name.to_owned(), value))));
    alone.stop().await;
}

/// METRIC-3.
#[belfry_limit::test(paused)]
async fn all_nodes_show_the_oldest_schedules_and_a_deleted_one_makes_room() {
    let select = |config: &mut Config| {
        config.metrics = crate::config::Metrics { schedule_selector: "!hidden".to_owned(), schedules_max: 2 };
    };
    let nodes = three_with(select, || {}).await;
    let first = &nodes[0];
    first.node.upgraded().await;
    minutely(first, "team", "hidden", &[("hidden", "")]).await;
    for name in ["z", "y", "b", "a"] {
        first.create("team", name).await;
    }
    // Its row keeps the deleted schedule in the state.
    first.trigger("namespaces/team/schedules/z").await;
    let shown = async |omitted: u32| {
        let (line, mut all) = (format!("\nbelfry_schedules_omitted {omitted}\n"), Vec::new());
        for node in &nodes {
            all.push(values(&scrape(node, |text| text.contains(&line)).await));
        }
        assert!(all.iter().all(|values| *values == all[0]), "{all:?}");
        all[0].keys().filter_map(|key| key.strip_suffix(" paused")).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(shown(2).await, "y z");
    first.delete("namespaces/team/schedules/z").await;
    assert_eq!(shown(1).await, "b y");
    for node in nodes {
        node.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn without_a_selector_no_schedule_is_named() {
    let alone = Alone::start().await;
    alone.create("team", "invoices").await;
    // The first round after a start begins at once.
    let alone = alone.be_away_for(0).await;
    let text = scrape(&alone, |text| text.contains("belfry_schedules_by_state{state=\"active\"} 1")).await;
    assert!(!text.contains("invoices") && text.contains("\nbelfry_schedules_omitted 0\n"), "{text}");
    alone.stop().await;
}

/// METRIC-3.
#[belfry_limit::test(paused)]
async fn the_older_schedules_of_one_namespace_leave_the_others_their_metrics() {
    let metrics = crate::config::Metrics { schedule_selector: "!hidden".to_owned(), schedules_max: 5 };
    let alone = Alone::start_by(still_clock(), |config| config.metrics = metrics).await;
    for (namespace, count) in [("red", 6), ("green", 3), ("blue", 1)] {
        for number in 0..count {
            alone.create(namespace, &format!("{namespace}-{number}")).await;
        }
    }
    // The first round after a start begins at once.
    let alone = alone.be_away_for(0).await;
    let text = scrape(&alone, |text| text.contains("\nbelfry_schedules_omitted 5\n")).await;
    let lines = text.lines().filter(|line| line.starts_with("belfry_schedule_paused"));
    let names: Vec<_> = lines.filter_map(|line| line.split('"').nth(3)).collect();
    assert_eq!(names, ["blue-0", "green-0", "green-1", "red-0", "red-1"]);
    alone.stop().await;
}
