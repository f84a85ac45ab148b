//! One-offs of the past, and those that are stored again after their instant.

use super::hand::Hand;
use super::*;

const NAME: &str = "namespaces/team/schedules/order-1";

/// Stores a reminder for an instant long ago. Gives the reason why the call runs nothing, if it names one.
async fn remind(alone: &Alone, address: &'static str, again: bool) -> Result<String, Status> {
    let at = pb::rule::Rule::AtTime(prost_types::Timestamp { seconds: 1_000_000_000, nanos: 0 });
    let target = pb::HandlerTarget { handler: "mail".into(), payload: address.into() };
    let schedule = pb::Schedule {
        name: NAME.into(),
        timing: Some(pb::Timing { include: vec![pb::Rule { rule: Some(at) }], ..Default::default() }),
        target: Some(pb::Target { target: Some(pb::target::Target::Handler(target)) }),
        completion_action: pb::CompletionAction::Delete.into(),
        ..Default::default()
    };
    let request = pb::UpdateScheduleRequest {
        schedule: Some(schedule),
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
    assert!(answer.contains("its instant had passed when the schedule was stored"), "{answer}");
    assert!(!answer.contains("no leader") && !answer.contains("was down"), "{answer}");
    alone.stop().await;
}
