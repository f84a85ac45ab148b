//! Checks FREEZE-2: no run begins inside a freeze, but a trigger that ignores it.

use std::time::Duration;

use belfry_proto::v1::calendar_service_client::CalendarServiceClient;
use pb::fact::Wait;

use super::explain::until_it_waits;
use super::hand::Hand;
use super::report::{pass, start};
use super::*;

const NAME: &str = "namespaces/team/schedules/invoices";
const MINUTE: Duration = Duration::from_secs(60);

/// Stores the freeze calendar with one period, in seconds from now.
pub(super) async fn freeze(alone: &Alone, from: i64, until: i64) {
    let at = |seconds: i64| belfry_timing::format_time((alone.clock.now().0 / 1000 + seconds) * 1000);
    let periods = vec![pb::calendar::Period { start: at(from), end: at(until) }];
    let name = "namespaces/team/calendars/release".into();
    let calendar = Some(pb::Calendar { name, periods, ..Default::default() });
    let request = pb::PutCalendarRequest { calendar, ..Default::default() };
    CalendarServiceClient::new(alone.channel.clone()).put_calendar(request).await.unwrap();
}

/// A node on which a run of the timing waits. Its schedule has a freeze calendar that covers nothing to come.
async fn waiting() -> (Alone, String) {
    Box::pin(waiting_with(None)).await
}

/// Such a node, which may have a second schedule named `send`.
async fn waiting_with(send: Option<pb::Schedule>) -> (Alone, String) {
    let alone = start().await;
    freeze(&alone, -20, -10).await;
    let at = pb::rule::Rule::AtTime(crate::codec::normal::timestamp(alone.clock.now().plus(MINUTE)));
    let used = pb::CalendarUse { calendar: "release".into(), mode: pb::calendar_use::Mode::Freeze.into() };
    let include = vec![pb::Rule { rule: Some(at) }];
    let timing = Some(pb::Timing { include, calendars: vec![used], ..Default::default() });
    let retry = Some(pb::Retry { max_attempts: 2, ..Default::default() });
    let policies = Some(pb::Policies { retry, ..Default::default() });
    let schedule = Some(pb::Schedule { timing, policies, ..schedule() });
    let request = pb::CreateScheduleRequest { schedule, ..creation("team", "invoices") };
    alone.schedules().create_schedule(request).await.unwrap();
    if send.is_some() {
        let request = pb::CreateScheduleRequest { schedule: send, ..creation("team", "send") };
        alone.schedules().create_schedule(request).await.unwrap();
    }
    pass(&alone, MINUTE).await;
    let list = pb::ListRunsRequest { parent: NAME.into(), ..Default::default() };
    let run = alone.runs().list_runs(list).await.unwrap().into_inner().runs.remove(0);
    (alone, run.name)
}

/// Gives credit for one run, and checks that a trigger of another schedule gets it although it is younger.
async fn check_passed_over(alone: &Alone, hand: &mut Hand) {
    let other = alone.create("team", "other").await.name;
    let triggered = alone.trigger(&other).await;
    let grants = hand.take(1).await;
    assert_eq!(grants[0].run, triggered.name);
    hand.begin(&grants).await;
}

#[belfry_limit::test(paused)]
async fn a_queued_run_waits_for_the_end_of_a_freeze_that_a_trigger_passes() {
    let (alone, run) = waiting().await;
    freeze(&alone, 0, 3600).await;
    let alone = alone.be_away_for(1000).await;
    let mut hand = Hand::dial(&alone, "bill", 4).await;
    check_passed_over(&alone, &mut hand).await;
    let facts = until_it_waits(&alone, &run, Wait::EndOfFreeze).await.facts;
    assert!(facts.iter().any(|fact| fact.text.contains("the freeze by calendar release")), "{facts:?}");

    let request = pb::TriggerScheduleRequest { name: NAME.into(), ..Default::default() };
    let refusal = alone.schedules().trigger_schedule(request.clone()).await.unwrap_err();
    assert!(refusal.message().contains("is frozen by the calendar release until "), "{refusal:?}");
    let request = pb::TriggerScheduleRequest { ignore_freeze: true, extra: true, ..request };
    let triggered = alone.schedules().trigger_schedule(request).await.unwrap().into_inner();
    let grants = hand.take(1).await;
    assert_eq!(grants[0].run, triggered.name);
    let leases = hand.begin(&grants).await;
    hand.succeed(&leases).await;

    let request = pb::RepeatRunRequest { name: triggered.name, reason: "again".into(), ..Default::default() };
    let repeat = alone.runs().repeat_run(request).await.unwrap().into_inner().name;
    until_it_waits(&alone, &repeat, Wait::EndOfFreeze).await;
    let request = pb::CancelRunRequest { name: repeat, reason: "not now".into(), ..Default::default() };
    alone.runs().cancel_run(request).await.unwrap();

    pass(&alone, 30 * MINUTE).await;
    let attention = pb::GetAttentionRequest { parent: "namespaces/team".into(), ..Default::default() };
    let concerns = alone.runs().get_attention(attention).await.unwrap().into_inner().concerns;
    assert!(!concerns.iter().any(|concern| concern.runs.contains(&run)), "it is not overdue: {concerns:?}");
    let report = pb::ReportRunsRequest { parent: NAME.into(), ..Default::default() };
    let report = alone.runs().report_runs(report).await.unwrap().into_inner().schedules.remove(0);
    assert_eq!(report.discrepancies, []);

    pass(&alone, 30 * MINUTE).await;
    let grants = hand.take(1).await;
    assert_eq!(grants[0].run, run);
    hand.begin(&grants).await;
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_offered_run_is_refused_until_its_freeze_is_lifted() {
    let (alone, run) = waiting().await;
    let mut hand = Hand::dial(&alone, "bill", 4).await;
    let offered = hand.take(1).await;
    freeze(&alone, 0, 3600).await;
    assert_eq!(hand.ask_to_begin(&offered).await[0].fencing_token, 0);
    freeze(&alone, -20, -10).await;
    let grants = hand.take(1).await;
    assert_eq!((&grants[0].run, grants[0].attempt), (&run, 1));
    let leases = hand.begin(&grants).await;
    // An executor that missed the answer asks again. Its run has begun, whatever the calendar says by now.
    freeze(&alone, 0, 3600).await;
    assert_eq!(hand.begin(&grants).await, leases);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_retry_waits_for_the_end_of_a_freeze() {
    let (alone, run) = waiting().await;
    let mut hand = Hand::dial(&alone, "bill", 4).await;
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    freeze(&alone, 0, 3600).await;
    hand.fail(&leases, "away").await;
    // The next leader finds the back-off over.
    drop(hand);
    let alone = alone.be_away_for(600_000).await;
    let mut hand = Hand::dial(&alone, "bill", 4).await;
    check_passed_over(&alone, &mut hand).await;
    freeze(&alone, -20, -10).await;
    let grants = hand.take(1).await;
    assert_eq!((&grants[0].run, grants[0].attempt), (&run, 2));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_downstream_run_waits_for_the_freeze_in_which_its_upstream_run_ends() {
    let after = vec![belfry_schedule::after::parse("invoices").unwrap()];
    let (alone, upstream) =
        Box::pin(waiting_with(Some(pb::Schedule { timing: None, after, ..schedule() }))).await;
    let run = upstream.replace("invoices", "send");
    let mut hand = Hand::dial(&alone, "bill", 4).await;
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    freeze(&alone, 0, 3600).await;
    hand.succeed(&leases).await;
    check_passed_over(&alone, &mut hand).await;
    until_it_waits(&alone, &run, Wait::EndOfFreeze).await;

    pass(&alone, 30 * MINUTE).await;
    let attention = pb::GetAttentionRequest { parent: "namespaces/team".into(), ..Default::default() };
    let concerns = alone.runs().get_attention(attention).await.unwrap().into_inner().concerns;
    assert!(!concerns.iter().any(|concern| concern.runs.contains(&run)), "it is not overdue: {concerns:?}");
    pass(&alone, 30 * MINUTE).await;
    assert_eq!(hand.take(1).await[0].run, run);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn periods_that_a_freeze_skips_are_a_cause_if_each_is_owed_and_their_backfill_goes_downstream() {
    let alone = start().await;
    freeze(&alone, 0, 3600).await;
    let at = pb::rule::Rule::AtTime(crate::codec::normal::timestamp(alone.clock.now().plus(MINUTE)));
    let used = pb::CalendarUse { calendar: "release".into(), mode: pb::calendar_use::Mode::Freeze.into() };
    let timing = pb::Timing {
        include: vec![pb::Rule { rule: Some(at) }],
        calendars: vec![used],
        ..Default::default()
    };
    let liveness = Some(pb::Liveness { owes: pb::Owes::Each.into(), ..Default::default() });
    let after = vec![belfry_schedule::after::parse("pay").unwrap()];
    for (name, schedule) in [
        ("pay", pb::Schedule { timing: Some(timing.clone()), liveness, ..schedule() }),
        ("remit", pb::Schedule { timing: None, after, ..schedule() }),
        ("deploy", pb::Schedule { timing: Some(timing), ..schedule() }),
    ] {
        let request = pb::CreateScheduleRequest { schedule: Some(schedule), ..creation("team", name) };
        alone.schedules().create_schedule(request).await.unwrap();
    }
    pass(&alone, 2 * MINUTE).await;
    let concerns = async || {
        let attention = pb::GetAttentionRequest { parent: "namespaces/team".into(), ..Default::default() };
        alone.runs().get_attention(attention).await.unwrap().into_inner().concerns
    };
    let [frozen] = &concerns().await[..] else { panic!("{:#?}", concerns().await) };
    assert!(
        frozen.can_wait
            && frozen.text.starts_with("team/pay owes each period, and a freeze has skipped 1 period")
    );
    assert!(frozen.steps[0].command.starts_with("belfry repair team/pay --from "), "{frozen:?}");

    let (parent, schedules) = ("namespaces/team".into(), vec!["pay".into()]);
    let request = pb::RepairRequest {
        parent,
        schedules,
        from_time: frozen.since,
        validate_only: true,
        ..Default::default()
    };
    let plan =
        pb::repair_service_client::RepairServiceClient::new(alone.channel.clone()).repair(request).await;
    let step = plan.unwrap().into_inner().entries.remove(0).steps.remove(0);
    assert!(step.command.ends_with(" --downstream --reason …"), "{step:?}");
    pass(&alone, 7 * 24 * 60 * MINUTE).await;
    let causes: Vec<_> = concerns().await.iter().map(pb::Concern::cause).collect();
    assert_eq!(causes, [pb::concern::Cause::BackupsStopped]);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_plan_for_a_failed_emergency_trigger_names_the_freeze_that_holds_it() {
    let (alone, _) = waiting().await;
    freeze(&alone, 0, 3600).await;
    let alone = alone.be_away_for(1000).await;
    let mut hand = Hand::dial(&alone, "bill", 4).await;
    let request = pb::TriggerScheduleRequest {
        name: NAME.into(),
        ignore_freeze: true,
        extra: true,
        ..Default::default()
    };
    alone.schedules().trigger_schedule(request).await.unwrap();
    for _attempt in 0..2 {
        let grants = hand.take(1).await;
        let leases = hand.begin(&grants).await;
        hand.fail(&leases, "no such image").await;
        pass(&alone, MINUTE).await;
    }

    let request =
        pb::RepairRequest { parent: "namespaces/team".into(), validate_only: true, ..Default::default() };
    let plan =
        pb::repair_service_client::RepairServiceClient::new(alone.channel.clone()).repair(request).await;
    let text = plan.unwrap().into_inner().entries.remove(0).text;
    assert!(text.starts_with("1 triggered run again; waits until "), "{text}");
    alone.stop().await;
}
