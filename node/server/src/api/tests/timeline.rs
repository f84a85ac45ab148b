//! The calls behind the dashboard's view of the night: the timeline, and lists of runs with their periods.

use std::time::Duration;

use belfry_core::command::{Action, Begin, BeginGroup, Command, LeaseLoss};
use belfry_core::run::Reason;
use belfry_proto::v1::account::Right;
use pb::period::State as Period;
use pb::timeline::{Outcome, mark};

use super::access::Guarded;
use super::coverage::work;
use super::hand::Hand;
use super::report::{minutely, pass, start};
use super::*;

const NAME: &str = "namespaces/team/schedules/invoices";
const ALL: &str = "namespaces/-/schedules/-";
const ALL_WELL: &str = "No work that was due in this time is owed, or has a failure on record.";

async fn timeline(alone: &Alone) -> pb::Timeline {
    let request = pb::GetTimelineRequest { parent: "namespaces/-".into(), ..Default::default() };
    alone.runs().get_timeline(request).await.unwrap().into_inner()
}

#[belfry_limit::test(paused)]
async fn the_timeline_and_the_list_say_which_failures_are_made_up_for() {
    let alone = start().await;
    assert_eq!(timeline(&alone).await.summary, ALL_WELL);
    minutely(&alone, "team", "invoices", &[("tier", "1")]).await;
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    for succeeds in [false, false, false, true] {
        pass(&alone, Duration::from_secs(60)).await;
        work(&mut hand, succeeds).await;
    }
    let owed = async |filter: &str| {
        let request =
            pb::ListOwedPeriodsRequest { parent: ALL.into(), filter: filter.into(), ..Default::default() };
        alone.schedules().list_owed_periods(request).await.map(|page| page.into_inner().periods)
    };
    assert_eq!(owed("mail").await.unwrap(), []);
    assert!(owed("state:fai").await.unwrap_err().message().contains("filter"));
    let (name, nominal_time) = (NAME.to_owned(), owed("team/inv tier=1").await.unwrap()[0].end_time);
    let again = pb::MakeUpRequest { name, nominal_time, reason: "mended".into(), ..Default::default() };
    for succeeds in [false, true] {
        alone.schedules().make_up(again.clone()).await.unwrap();
        work(&mut hand, succeeds).await;
    }
    let (name, actor, reason) = (NAME.into(), "ann".into(), "deploy".into());
    let pause = pb::PauseScheduleRequest { name, actor, reason, ..Default::default() };
    alone.schedules().pause_schedule(pause).await.unwrap();

    let found = timeline(&alone).await;
    assert_eq!(found.summary, "Did not go as planned: 2 still owed, 1 made up for.", "TIMELINE-2");
    assert_eq!((found.partial, found.whole_from_time), (false, None));
    let [cluster, namespace, schedule] = &found.lanes[..] else { panic!("{found:?}") };
    assert_eq!(cluster.marks[0].kind(), mark::Kind::Leader);
    assert_eq!([&namespace.name, &schedule.name], ["namespaces/team", NAME]);
    assert!(schedule.cells.iter().any(|cell| cell.outcome() == Outcome::Owed), "{schedule:?}");
    assert!(schedule.cells.last().unwrap().text.ends_with("1 succeeded"), "{schedule:?}");
    assert_eq!((schedule.marks[0].cell, &schedule.marks), (47, &namespace.marks));
    assert_eq!(schedule.marks[0].text, "team/invoices was paused by ann: deploy");

    let periods = async |filter: &str| {
        let (parent, filter, states) = (ALL.into(), filter.into(), vec![pb::run::State::Failed.into()]);
        let request =
            pb::ListRunsRequest { parent, filter, states, with_periods: true, ..Default::default() };
        let runs = alone.runs().list_runs(request).await.unwrap().into_inner().runs;
        runs.into_iter().map(|run| run.period.unwrap().state()).collect::<Vec<_>>()
    };
    assert_eq!(periods("voice").await, [Period::Served, Period::Owed, Period::Owed, Period::Served]);
    assert_eq!(periods("tier=2").await, []);

    let summary = async |filter: &str, from_time, to_time| {
        let request = pb::GetTimelineRequest {
            parent: "namespaces/team".into(),
            filter: filter.into(),
            from_time,
            to_time,
        };
        alone.runs().get_timeline(request).await.map(|answer| answer.into_inner().summary)
    };
    let owed = owed("").await.unwrap();
    let [first, second] = [owed[0].end_time, owed[1].end_time];
    assert_eq!(summary("inv", first, second).await.unwrap(), "Did not go as planned: 1 still owed.");
    assert_eq!(summary("tier=2", None, None).await.unwrap(), ALL_WELL);
    assert_eq!(summary("", second, first).await.unwrap_err().code(), Code::InvalidArgument);
    drop(hand);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_run_that_hangs_and_a_failure_of_a_deleted_schedule_are_no_all_clear() {
    let alone = start().await;
    minutely(&alone, "team", "invoices", &[]).await;
    let liveness = pb::Liveness {
        warn_after: Some(prost_types::Duration { seconds: 5, nanos: 0 }),
        ..Default::default()
    };
    let edit = pb::UpdateScheduleRequest {
        schedule: Some(pb::Schedule { name: NAME.into(), liveness: Some(liveness), ..Default::default() }),
        update_mask: Some(prost_types::FieldMask { paths: vec!["liveness".into()] }),
        ..Default::default()
    };
    alone.schedules().update_schedule(edit).await.unwrap();
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    pass(&alone, Duration::from_secs(60)).await;
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    assert_eq!(timeline(&alone).await.summary, ALL_WELL);
    pass(&alone, Duration::from_secs(6)).await;
    assert_eq!(timeline(&alone).await.summary, "Did not go as planned: 1 not done yet.");
    hand.fail(&leases, "no space").await;
    let delete = pb::DeleteScheduleRequest { name: NAME.into(), ..Default::default() };
    alone.schedules().delete_schedule(delete).await.unwrap();
    assert_eq!(timeline(&alone).await.summary, "Did not go as planned: 1 dismissed.");
    drop(hand);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_account_reads_its_namespaces_together_and_no_others() {
    let guarded = Guarded::start().await;
    let viewer = guarded.account("viewer", &[("a", Right::View), ("c", Right::View)], &[]).await;
    let none = guarded.account("none", &[], &[]).await;
    let admin = guarded.statement();
    for namespace in ["a", "b", "c"] {
        let every = Some(prost_types::Duration { seconds: 3600, nanos: 0 });
        let rule = pb::rule::Rule::Interval(pb::Interval { every, phase: None });
        let timing = pb::Timing { include: vec![pb::Rule { rule: Some(rule) }], ..Default::default() };
        let policies =
            Some(pb::Policies { misfire_policy: pb::MisfirePolicy::Skip.into(), ..Default::default() });
        let schedule = Some(pb::Schedule { timing: Some(timing), policies, ..schedule() });
        let request = pb::CreateScheduleRequest { schedule, ..creation(namespace, "x") };
        guarded.schedules_by(&admin).create_schedule(request).await.unwrap();
    }
    pass(&guarded.alone, Duration::from_secs(3 * 3600)).await;
    let namespaces = |names: Vec<String>| {
        let found = names.iter().filter_map(|name| name.split('/').nth(1));
        found.collect::<std::collections::BTreeSet<_>>().into_iter().collect::<String>()
    };
    let (parent, all) = (|| "namespaces/-".to_owned(), || ALL.to_owned());
    let mut runs = RunServiceClient::new(guarded.by(&viewer));

    let listed = runs.list_runs(pb::ListRunsRequest { parent: all(), ..Default::default() }).await.unwrap();
    assert_eq!(namespaces(listed.into_inner().runs.into_iter().map(|run| run.name).collect()), "ac");
    let request = pb::ListOwedPeriodsRequest { parent: all(), ..Default::default() };
    let owed = guarded.schedules_by(&viewer).list_owed_periods(request).await.unwrap().into_inner();
    assert_eq!(namespaces(owed.periods.into_iter().map(|period| period.schedule).collect()), "ac");
    let lanes = runs
        .get_timeline(pb::GetTimelineRequest { parent: parent(), ..Default::default() })
        .await
        .unwrap()
        .into_inner()
        .lanes;
    assert_eq!(namespaces(lanes.into_iter().map(|lane| lane.name).collect()), "ac");
    let day = runs.forecast_fires(pb::ForecastFiresRequest { parent: parent(), whole_day: true }).await;
    let steps = day.unwrap().into_inner().steps;
    assert_eq!(namespaces(steps.into_iter().flat_map(|step| step.schedules).collect()), "ac");

    let request = pb::GetTimelineRequest { parent: parent(), ..Default::default() };
    let refused = RunServiceClient::new(guarded.by(&none)).get_timeline(request).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied, "an empty timeline would read as a calm night");
    guarded.alone.stop().await;
}

/// Begins all runs that wait, and makes them UNKNOWN.
async fn lose_runs(alone: &Alone, count: usize) {
    let propose = async |action| {
        let command = Command { now: alone.clock.now(), request: None, note: None, action };
        alone.replica().propose(&command).await.unwrap().1.outcome.unwrap();
    };
    alone.until(|state| state.ready().len() == count).await;
    let runs: Vec<_> = alone.replica().read(|state| state.ready().iter().collect());
    let begins = runs.iter().map(|run| Begin { run: *run, attempt: belfry_core::AttemptNo(1) }).collect();
    propose(Action::Begin(vec![BeginGroup { executor: "e".into(), executor_name: "".into(), begins }])).await;
    let losses = alone.replica().read(|state| {
        let loss = |run| {
            Some(LeaseLoss { run, token: state.run_state(run)?.lease()?.token, reason: Reason::LeaseLost })
        };
        runs.into_iter().filter_map(loss).collect()
    });
    propose(Action::ExpireLeases(losses)).await;
}

#[belfry_limit::test(paused)]
async fn the_troubles_of_one_namespace_hide_none_of_another() {
    const ITEMS: usize = 5000;
    let alone = Alone::start_by(Arc::new(StillClock(UnixMillis(1_800_000_001_000))), |_| {}).await;
    let each = pb::Each { items: (0..ITEMS).map(|it| format!("t{it}")).collect(), ..Default::default() };
    let schedule = Some(pb::Schedule { each: Some(each.into()), ..schedule() });
    let request = pb::CreateScheduleRequest { schedule, ..creation("red", "tenants") };
    let red = alone.schedules().create_schedule(request).await.unwrap().into_inner().name;
    let [blue, gone] = [alone.create("blue", "payout").await.name, alone.create("blue", "gone").await.name];
    alone.trigger(&blue).await;
    alone.trigger(&gone).await;
    lose_runs(&alone, 2).await;
    alone.delete(&gone).await;
    let look = async |parent: &str| {
        let request = pb::GetTimelineRequest { parent: parent.into(), ..Default::default() };
        let timeline = alone.runs().get_timeline(request).await.unwrap().into_inner();
        let request = pb::GetAttentionRequest { parent: parent.into(), ..Default::default() };
        let attention = alone.runs().get_attention(request).await.unwrap().into_inner();
        (timeline, attention.concerns, attention.next_schedule)
    };
    let before = look("namespaces/blue").await;
    assert_eq!(before.0.summary, "Did not go as planned: 1 unknown, 1 dismissed.");
    assert_eq!((before.1[0].cause(), &before.2), (pb::concern::Cause::UnknownOutcome, &blue));

    // 20 000 UNKNOWN runs fill an inquiry, and 100 000 troubled ones a timeline.
    for round in 0..20 {
        alone.trigger(&red).await;
        if round < 4 {
            lose_runs(&alone, ITEMS).await;
        }
    }
    alone.until(|state| state.run_count() > 20 * ITEMS).await;
    assert_eq!(look("namespaces/blue").await, before);
    let request = pb::GetTimelineRequest { parent: "namespaces/red".into(), ..Default::default() };
    assert!(alone.runs().get_timeline(request).await.unwrap().into_inner().partial);
    alone.stop().await;
}
