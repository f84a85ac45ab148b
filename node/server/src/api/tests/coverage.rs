//! The calls about coverage: owed periods in pages, remedies given twice, holds, and the seam around a creation.

use std::time::Duration;

use belfry_proto::v1::audit_service_client::AuditServiceClient;
use belfry_proto::v1::backfill_service_client::BackfillServiceClient;
use pb::period::State as Period;

use super::hand::Hand;
use super::report::{minutely, pass, start};
use super::*;

const NAME: &str = "namespaces/team/schedules/invoices";
const MINUTE: Duration = Duration::from_secs(60);

pub(super) async fn work(hand: &mut Hand, succeeds: bool) -> pb::Grant {
    let mut grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    match succeeds {
        true => hand.succeed(&leases).await,
        false => hand.fail(&leases, "broken").await,
    }
    hand.give_credit(1).await;
    grants.remove(0)
}

async fn states(alone: &Alone) -> Vec<(Period, u64)> {
    let request = pb::GetCoverageRequest { name: NAME.into(), ..Default::default() };
    let periods = alone.schedules().get_coverage(request).await.unwrap().into_inner().periods;
    periods.iter().skip(1).map(|period| (period.state(), period.count)).collect()
}

#[belfry_limit::test(paused)]
async fn owed_periods_are_listed_made_up_once_and_dismissed() {
    let alone = start().await;
    minutely(&alone, "team", "invoices", &[]).await;
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    for _ in 0..3 {
        pass(&alone, MINUTE).await;
        work(&mut hand, false).await;
    }
    assert_eq!(alone.get(NAME).await.status.unwrap().owed_count, 3);
    let list = async |state: pb::run::State, page_token| {
        let (parent, states) = ("namespaces/-/schedules/-".into(), vec![state.into()]);
        let request =
            pb::ListOwedPeriodsRequest { parent, states, page_size: 2, page_token, ..Default::default() };
        alone.schedules().list_owed_periods(request).await.unwrap().into_inner()
    };
    let first = list(pb::run::State::Failed, String::new()).await;
    let second = list(pb::run::State::Failed, first.next_page_token).await;
    assert_eq!((first.periods.len(), second.periods.len(), second.next_page_token.as_str()), (2, 1, ""));
    assert_eq!(list(pb::run::State::Expired, String::new()).await.periods, []);

    let owed = &first.periods[1];
    let (name, nominal_time, actor) = (NAME.into(), owed.end_time, "ann".into());
    let request =
        pb::MakeUpRequest { name, nominal_time, actor, reason: "mended".into(), ..Default::default() };
    let once = pb::MakeUpRequest { request_id: "once".into(), ..request.clone() };
    let made = alone.schedules().make_up(once.clone()).await.unwrap().into_inner();
    assert_eq!((made.window_start_time, &made.repeats), (owed.start_time, &owed.run));
    assert_eq!(alone.schedules().make_up(once).await.unwrap().into_inner().name, made.name, "API-2");
    let refused = alone.schedules().make_up(request).await.unwrap_err();
    assert_eq!(told(&refused), (Code::FailedPrecondition, "NOT_OWED".into()));
    work(&mut hand, true).await;

    let repeat =
        pb::RepeatRunRequest { name: owed.run.clone(), reason: "again".into(), ..Default::default() };
    let careful = pb::RepeatRunRequest { unless_served: true, ..repeat.clone() };
    assert_eq!(told(&alone.runs().repeat_run(careful).await.unwrap_err()).1, "NOT_OWED");
    let refused = alone.runs().repeat_run(repeat.clone()).await.unwrap_err();
    let redo =
        format!("To redo it: `belfry run repeat {} --reason …`", belfry_diagnosis::names::short(&made.name));
    assert!(told(&refused).1 == "NOT_OWED" && refused.message().ends_with(&redo), "{refused:?}");
    let trial = pb::RepeatRunRequest { name: made.name.clone(), validate_only: true, ..repeat };
    let before = alone.runs().repeat_run(trial).await.unwrap().into_inner().period.unwrap();
    assert_eq!((before.state(), before.run, before.actor), (Period::Served, made.name, "ann".into()));

    let (name, to_time, actor) = (NAME.into(), owed.end_time, "ben".into());
    let request =
        pb::DismissDebtRequest { name, to_time, actor, reason: "by hand".into(), ..Default::default() };
    let done = alone.schedules().dismiss_debt(request).await.unwrap().into_inner();
    assert_eq!((done.dismissed_count, done.owed_count), (1, 1));
    let request = pb::ListChangesRequest { parent: "namespaces/team".into(), ..Default::default() };
    let changes = AuditServiceClient::new(alone.channel.clone()).list_changes(request).await.unwrap();
    let change = changes.into_inner().changes.remove(0);
    assert_eq!([change.method, change.actor, change.reason], ["DismissDebt", "ben", "by hand"]);

    drop(hand);
    let alone = alone.be_away_for(0).await;
    assert_eq!(states(&alone).await, [(Period::Excused, 1), (Period::Served, 0), (Period::Owed, 1)]);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn hold_1_holds_outlive_a_restart_and_are_lifted_by_reason() {
    let alone = Alone::start().await;
    alone.create("team", "invoices").await;
    let pause = |reason: &str| pb::PauseScheduleRequest {
        name: NAME.into(),
        reason: reason.into(),
        ..Default::default()
    };
    for reason in 0..belfry_core::schedule::HOLDS_MAX {
        alone.schedules().pause_schedule(pause(&reason.to_string())).await.unwrap();
    }
    assert_eq!(told(&alone.schedules().pause_schedule(pause("more")).await.unwrap_err()).1, "TOO_MANY_HOLDS");
    let alone = alone.be_away_for(0).await;
    let resume = |reason: &str| pb::ResumeScheduleRequest {
        name: NAME.into(),
        reason: reason.into(),
        ..Default::default()
    };
    let held = alone.schedules().resume_schedule(resume("0")).await.unwrap().into_inner();
    assert_eq!((held.pause.unwrap().reason.as_str(), held.status.unwrap().holds.len()), ("1", 7));
    assert_eq!(alone.schedules().resume_schedule(resume("")).await.unwrap().into_inner().pause, None);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_first_period_is_whole() {
    let alone = start().await;
    pass(&alone, Duration::from_secs(7)).await;
    minutely(&alone, "team", "invoices", &[]).await;
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    pass(&alone, Duration::from_secs(60)).await;
    let first = work(&mut hand, true).await;
    assert_eq!(first.nominal_unix_ms - first.window_start_unix_ms, 60_000);
    let has_coverage =
        |state: &State| state.schedule(belfry_core::ScheduleId(1)).unwrap().coverage().is_some();
    assert!(!alone.replica().read(has_coverage), "a healthy schedule stores none");
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_backfill_keeps_its_timing_and_names_the_time_before_the_creation() {
    let alone = start().await;
    pass(&alone, Duration::from_secs(7)).await;
    // A schedule that gets its timing later has no due time before its creation, so its first period is cut short.
    let timing = minutely(&alone, "team", "other", &[]).await.timing;
    let other =
        pb::DeleteScheduleRequest { name: "namespaces/team/schedules/other".into(), ..Default::default() };
    alone.schedules().delete_schedule(other).await.unwrap();
    let at = pb::rule::Rule::AtTime(prost_types::Timestamp { seconds: 4_000_000_000, nanos: 0 });
    let once = pb::Timing { include: vec![pb::Rule { rule: Some(at) }], ..Default::default() };
    let schedule_once = Some(pb::Schedule { timing: Some(once), ..schedule() });
    let creation = pb::CreateScheduleRequest { schedule: schedule_once, ..creation("team", "invoices") };
    let created = alone.schedules().create_schedule(creation).await.unwrap().into_inner();
    let edit = |timing| {
        let schedule = Some(pb::Schedule { name: NAME.into(), timing, ..schedule() });
        pb::UpdateScheduleRequest { schedule, ..Default::default() }
    };
    alone.schedules().update_schedule(edit(timing.clone())).await.unwrap();
    let created_at = belfry_schedule::instant(&created.create_time.unwrap()).unwrap();
    let request = |include_partial| {
        let [start_time, end_time] =
            [created_at - 120_000, created_at + 1].map(|at| Some(belfry_schedule::timestamp(at)));
        let backfill = pb::Backfill {
            start_time,
            end_time,
            include_partial,
            reason: "history".into(),
            ..Default::default()
        };
        pb::CreateBackfillRequest { parent: NAME.into(), backfill: Some(backfill), ..Default::default() }
    };
    let mut backfills = BackfillServiceClient::new(alone.channel.clone());
    let made = backfills.create_backfill(request(false)).await.unwrap().into_inner();
    assert_eq!(made.left_out.iter().map(|rest| rest.end_time).collect::<Vec<_>>(), [created.create_time]);
    alone.schedules().update_schedule(edit(Some(yearly()))).await.unwrap();
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    work(&mut hand, true).await;
    let last = work(&mut hand, true).await;
    alone
        .until(|state| {
            state.advancing().next().is_none() && state.open_backfill(belfry_core::ScheduleId(2)).is_none()
        })
        .await;

    alone.schedules().update_schedule(edit(timing)).await.unwrap();
    assert_eq!(backfills.create_backfill(request(true)).await.unwrap().into_inner().left_out, []);
    let rest = work(&mut hand, true).await;
    assert_eq!((rest.window_start_unix_ms, rest.nominal_unix_ms), (last.nominal_unix_ms, created_at));
    assert_eq!(states(&alone).await, [(Period::Served, 0)]);
    alone.stop().await;
}
