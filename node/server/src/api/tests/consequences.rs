//! `explain`: calls say what they do, with and without `validate_only`.

use std::time::Duration;

use pb::consequence::Kind;

use super::coverage::work;
use super::hand::Hand;
use super::report::{minutely, pass, start};
use super::*;

const LOAD: &str = "namespaces/team/schedules/load";
const CLOSE: &str = "namespaces/team/schedules/close";

/// A cluster in which `load` has failed and `close` waits for it, and the name of the failed run.
async fn after_a_failure() -> (Alone, String) {
    let alone = start().await;
    minutely(&alone, "team", "load", &[]).await;
    let after = vec![pb::After { schedule: "load".into(), ..Default::default() }];
    let schedule = Some(pb::Schedule { after, timing: None, ..schedule() });
    alone
        .schedules()
        .create_schedule(pb::CreateScheduleRequest { schedule, ..creation("team", "close") })
        .await
        .unwrap();
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    pass(&alone, Duration::from_secs(60)).await;
    let failed = work(&mut hand, false).await.run;
    (alone, failed)
}

#[track_caller]
fn check(told: Option<&pb::Consequences>, expected: &[(Kind, &str)], asks: bool) {
    let told = told.unwrap();
    let all = told
        .effects
        .iter()
        .flat_map(|effect| effect.work.iter().map(|work| (effect.kind(), &*work.schedule)));
    assert_eq!(all.collect::<Vec<_>>(), expected);
    assert_eq!((told.needs_confirmation, told.incomplete), (asks, false));
}

#[belfry_limit::test(paused)]
async fn a_call_tells_what_its_check_told_and_a_second_try_tells_nothing() {
    let (alone, name) = after_a_failure().await;
    let request = pb::RepeatRunRequest {
        name,
        reason: "fixed".into(),
        request_id: "once".into(),
        ..Default::default()
    };
    let repeat = async |validate_only, explain| {
        let request = pb::RepeatRunRequest { validate_only, explain, ..request.clone() };
        alone.runs().repeat_run(request).await.unwrap().into_inner().consequences
    };
    assert_eq!(repeat(true, false).await, None);
    for validate_only in [true, false] {
        check(
            repeat(validate_only, true).await.as_deref(),
            &[(Kind::Starts, LOAD), (Kind::Releases, CLOSE)],
            false,
        );
    }
    for explain in [true, false] {
        assert_eq!(repeat(false, explain).await, None);
    }
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn checks_name_the_work_that_is_dropped_or_released_downstream() {
    let (alone, _) = after_a_failure().await;
    let dismissal = pb::DismissDebtRequest {
        name: LOAD.into(),
        reason: "too late".into(),
        validate_only: true,
        explain: true,
        ..Default::default()
    };
    let told = alone.schedules().dismiss_debt(dismissal).await.unwrap().into_inner().consequences;
    check(told.as_deref(), &[(Kind::Skips, CLOSE), (Kind::Excuses, CLOSE), (Kind::Excuses, LOAD)], true);

    let deletion = |name: &str| pb::DeleteScheduleRequest {
        name: name.into(),
        validate_only: true,
        explain: true,
        ..Default::default()
    };
    let requests = vec![
        deletion(CLOSE),
        pb::DeleteScheduleRequest { assumed_schedules: vec!["close".into()], ..deletion(LOAD) },
    ];
    let deleted =
        alone.schedules().batch_delete_schedules(pb::BatchDeleteSchedulesRequest { requests }).await;
    let results = deleted.unwrap().into_inner().results;
    check(results[0].consequences.as_deref(), &[(Kind::Skips, CLOSE), (Kind::Excuses, CLOSE)], true);
    check(results[1].consequences.as_deref(), &[(Kind::Excuses, LOAD)], true);

    let unlinked = Some(pb::Schedule { name: CLOSE.into(), ..schedule() });
    let update = pb::UpdateScheduleRequest {
        schedule: unlinked,
        validate_only: true,
        explain: true,
        ..Default::default()
    };
    let status = alone.schedules().update_schedule(update).await.unwrap().into_inner().status.unwrap();
    assert_eq!(status.consequences.unwrap().effects[0].kind(), Kind::Releases);

    let pause = pb::PauseScheduleRequest {
        name: LOAD.into(),
        reason: "move".into(),
        validate_only: true,
        explain: true,
        ..Default::default()
    };
    let status = alone.schedules().pause_schedule(pause).await.unwrap().into_inner().status.unwrap();
    assert!(status.consequences.unwrap().notes[0].ends_with("That also affects 1 downstream schedule."));
    assert_eq!(alone.get(LOAD).await.status.unwrap().owed_count, 1, "a check changes nothing");
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_check_of_a_trigger_names_the_group_even_if_its_roster_is_empty() {
    let alone = start().await;
    let listed = pb::Each { items: vec!["a".into()], ..Default::default() };
    let roster = pb::Each { executors: true, ..Default::default() };
    for (id, each) in [("listed", listed), ("roster", roster)] {
        let schedule = Some(pb::Schedule { each: Some(Box::new(each)), ..schedule() });
        let request = pb::CreateScheduleRequest { schedule, ..creation("team", id) };
        let name = alone.schedules().create_schedule(request).await.unwrap().into_inner().name;
        let request =
            pb::TriggerScheduleRequest { name: name.clone(), validate_only: true, ..Default::default() };
        let run = alone.schedules().trigger_schedule(request).await.unwrap().into_inner();
        assert!(run.name.starts_with(&format!("{name}/")), "{}", run.name);
    }
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_trigger_asks_only_before_it_passes_the_input_of_a_waiting_run() {
    let (alone, _) = after_a_failure().await;
    let told = async |name: &str| {
        let request = pb::TriggerScheduleRequest {
            name: name.into(),
            validate_only: true,
            explain: true,
            ..Default::default()
        };
        alone.schedules().trigger_schedule(request).await.unwrap().into_inner().consequences.unwrap()
    };
    let failed = told(LOAD).await;
    assert!(
        failed.notes[0].starts_with("load owes its period of ") && !failed.needs_confirmation,
        "{failed:?}"
    );
    let waiting = told("namespaces/team/schedules/close").await;
    assert!(
        waiting.notes[1].starts_with("That run waits for load.") && waiting.needs_confirmation,
        "{waiting:?}"
    );
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_plan_takes_the_schedules_of_a_filter_and_has_stages() {
    let (alone, _) = after_a_failure().await;
    let stages = async |filter: &str| {
        let request = pb::RepairRequest {
            parent: "namespaces/-".into(),
            filter: filter.into(),
            validate_only: true,
            ..Default::default()
        };
        let mut client = pb::repair_service_client::RepairServiceClient::new(alone.channel.clone());
        let plan = client.repair(request).await.unwrap().into_inner();
        plan.entries.iter().map(|entry| entry.stage).collect::<Vec<_>>()
    };
    assert_eq!(stages("team/lo").await, [1, 2]);
    assert_eq!(stages("clo").await, [0], "its upstream schedule is not selected");
    assert!(stages("other").await.is_empty());
    let pause = pb::PauseScheduleRequest { name: LOAD.into(), reason: "move".into(), ..Default::default() };
    alone.schedules().pause_schedule(pause).await.unwrap();
    assert_eq!(stages("").await, [0, 0]);
    alone.stop().await;
}
