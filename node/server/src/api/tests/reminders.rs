//! One-offs of the past, and those that are stored again after their instant.

use belfry_core::command::{Action, Command, Prune};
use belfry_core::{Definition, ScheduleId};

use super::hand::Hand;
use super::*;

const NAME: &str = "namespaces/team/schedules/order-1";

/// A reminder for an instant.
fn reminder(seconds: i64, address: &'static str) -> pb::Schedule {
    let at = pb::rule::Rule::AtTime(prost_types::Timestamp { seconds, nanos: 0 });
    let target = pb::HandlerTarget { handler: "mail".into(), payload: address.into() };
    pb::Schedule {
        name: NAME.into(),
        timing: Some(pb::Timing { include: vec![pb::Rule { rule: Some(at) }], ..Default::default() }),
        target: Some(pb::Target { target: Some(pb::target::Target::Handler(target)) }),
        completion_action: pb::CompletionAction::Delete.into(),
        ..Default::default()
    }
}

/// Stores a reminder for an instant long ago. Gives the reason why the call runs nothing, if it names one.
async fn remind(alone: &Alone, address: &'static str, again: bool) -> Result<String, Status> {
    let request = pb::UpdateScheduleRequest {
        schedule: Some(reminder(1_000_000_000, address)),
        allow_missing: true,
        allow_past: true,
        again,
        ..Default::default()
    };
    let status = alone.schedules().update_schedule(request).await?.into_inner().status.unwrap();
    Ok(status.warnings.iter().filter_map(|it| it.strip_prefix("this call runs nothing: ")).collect())
}

fn rows(alone: &Alone) -> usize {
    alone.replica().read(|state| state.runs_from(Default::default()).count())
}

#[belfry_limit::test(paused)]
async fn a_corrected_reminder_runs_again_only_while_it_is_owed() {
    let alone = Alone::start().await;
    let mut hand = Hand::dial(&alone, "mail", 2).await;
    assert_eq!(remind(&alone, "bad", true).await.unwrap(), "");
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    assert!(remind(&alone, "good", true).await.unwrap().contains("under way"));
    hand.fail(&leases, "no such address").await;
    assert!(remind(&alone, "good", false).await.unwrap().contains("Set `again`"));
    assert_eq!(rows(&alone), 1);

    let (first, second) = tokio::join!(remind(&alone, "good", true), remind(&alone, "good", true));
    assert_eq!([first.unwrap(), second.unwrap()], ["", ""]);
    let grants = hand.take(1).await;
    assert_eq!(grants[0].payload, "good");
    let leases = hand.begin(&grants).await;
    hand.succeed(&leases).await;
    assert!(alone.replica().read(|state| state.schedules_in("team") == 0));
    assert_eq!(remind(&alone, "good", true).await.unwrap(), "");
    assert!(remind(&alone, "third", true).await.unwrap().contains("has succeeded"));
    assert_eq!(rows(&alone), 2);
    alone.stop().await;
}

/// Creates a reminder, runs it, and drops its row. Gives the request and its answer.
async fn spend(alone: &Alone, schedule: pb::Schedule) -> (pb::CreateScheduleRequest, pb::Schedule) {
    let mut hand = Hand::dial(alone, "mail", 1).await;
    let create = pb::CreateScheduleRequest {
        parent: "namespaces/team".into(),
        schedule_id: "order-1".into(),
        schedule: Some(schedule),
        request_id: "first".into(),
        ..Default::default()
    };
    let made = alone.schedules().create_schedule(create.clone()).await.unwrap().into_inner();
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    hand.succeed(&leases).await;
    let runs = alone.replica().read(|state| state.runs_from(Default::default()).map(|run| run.id).collect());
    let action = Action::Prune(Prune { runs, ..Default::default() });
    let command = Command { now: alone.clock.now(), request: None, note: None, action };
    alone.replica().propose(&command).await.unwrap();
    (create, made)
}

#[belfry_limit::test(paused)]
async fn a_reminder_keeps_its_labels_and_its_zone_without_its_row() {
    for (labels, zone) in
        [([("team".into(), "a".into())].into(), "UTC"), (Default::default(), "Europe/Berlin")]
    {
        let alone = Alone::start().await;
        let mut schedule = pb::Schedule { labels, ..reminder(alone.clock.now().0 / 1000 + 5, "good") };
        schedule.timing.as_mut().unwrap().time_zone = zone.into();
        let (create, made) = Box::pin(spend(&alone, schedule)).await;
        let again = alone.schedules().create_schedule(create).await.unwrap().into_inner();
        assert_eq!((again.labels, again.timing), (made.labels, made.timing));
        alone.stop().await;
    }
}

/// Checks REMIND-2.
#[belfry_limit::test(paused)]
async fn a_reminder_without_its_definition_is_answered_as_before() {
    let alone = Alone::start().await;
    let at = alone.clock.now().0 / 1000 + 5;
    let (create, made) = Box::pin(spend(&alone, reminder(at, "good"))).await;

    let alone = alone.be_away_for(1).await;
    let kept = alone.replica().read(|state| state.schedule(ScheduleId(1)).cloned());
    assert_eq!(kept.unwrap().definition, Definition::none());
    assert_eq!(alone.schedules().create_schedule(create).await.unwrap().into_inner().uid, made.uid);
    for (address, warnings) in [("good", 0), ("other", 1)] {
        let schedule = Some(reminder(at, address));
        let request = pb::UpdateScheduleRequest {
            schedule,
            allow_missing: true,
            allow_past: true,
            ..Default::default()
        };
        let answer = alone.schedules().update_schedule(request).await.unwrap().into_inner();
        assert_eq!((&answer.uid, answer.timing), (&made.uid, made.timing.clone()));
        assert_eq!(answer.status.unwrap().warnings.len(), warnings, "{address}");
    }
    let at = belfry_timing::format_time(at * 1000);
    let why = alone.runs().explain_run(pb::ExplainRunRequest { name: NAME.into(), at }).await.unwrap();
    assert_eq!(why.into_inner().finding(), pb::run_explanation::Finding::Dropped);
    let report = pb::ReportRunsRequest { parent: NAME.into(), ..Default::default() };
    assert_eq!(
        alone.runs().report_runs(report).await.unwrap().into_inner().schedules[0].discrepancy_count,
        0
    );
    assert_eq!(rows(&alone), 0);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_reminder_that_is_unknown_or_forgotten_does_not_run_again() {
    let alone = Alone::start().await;
    let mut hand = Hand::dial(&alone, "mail", 1).await;
    remind(&alone, "bad", false).await.unwrap();
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    hand.report_unknown(&leases[0]).await;
    assert!(remind(&alone, "good", true).await.unwrap().contains("UNKNOWN"));

    let outcome = pb::resolve_run_request::Outcome::Failed.into();
    let verdict = pb::ResolveRunRequest {
        name: grants[0].run.clone(),
        outcome,
        reason: "seen".into(),
        ..Default::default()
    };
    alone.runs().resolve_run(verdict).await.unwrap();
    alone.delete(NAME).await;
    assert!(remind(&alone, "good", false).await.unwrap().contains("deleted without a success"));
    assert_eq!(told(&remind(&alone, "good", true).await.unwrap_err()).1, "ALREADY_FIRED");
    assert_eq!(rows(&alone), 1);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_reminder_of_the_past_blames_no_outage() {
    let alone = Alone::start().await;
    let mut hand = Hand::dial(&alone, "mail", 1).await;
    remind(&alone, "good", false).await.unwrap();
    let request = pb::ExplainRunRequest { name: hand.take(1).await.remove(0).run, at: String::new() };
    let answer = format!("{:#?}", alone.runs().explain_run(request).await.unwrap());
    assert!(answer.contains("its time had passed when the schedule was stored"), "{answer}");
    assert!(!answer.contains("no leader") && !answer.contains("was down"), "{answer}");
    alone.stop().await;
}
