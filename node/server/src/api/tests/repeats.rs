//! Runs that are made again.

use super::hand::Hand;
use super::*;

const NAME: &str = "namespaces/team/schedules/invoices";

fn repeat(name: &str) -> pb::RepeatRunRequest {
    let (actor, reason) = ("ann".into(), "the disk was full".into());
    pb::RepeatRunRequest { name: name.into(), actor, reason, ..Default::default() }
}

#[belfry_limit::test(paused)]
async fn a_repeat_has_the_instant_and_the_target_of_the_run() {
    let alone = Alone::start().await;
    alone.create("team", "invoices").await;
    let first = alone.trigger(NAME).await;
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    let refused = alone.runs().repeat_run(repeat(&first.name)).await.unwrap_err();
    assert_eq!(told(&refused), (Code::FailedPrecondition, "RUN_NOT_OVER".into()));
    hand.succeed(&leases).await;

    // Another target since then: the change keeps the former one.
    let target = Some(handler("other"));
    let changed = pb::Schedule { name: NAME.into(), target, ..schedule() };
    let request = pb::UpdateScheduleRequest { schedule: Some(changed), ..Default::default() };
    alone.schedules().update_schedule(request).await.unwrap();

    let check = pb::RepeatRunRequest { validate_only: true, ..repeat(&first.name) };
    let preview = alone.runs().repeat_run(check).await.unwrap().into_inner();
    assert_eq!((preview.nominal_time, &preview.repeats), (first.nominal_time, &first.name));

    let request = pb::RepeatRunRequest { request_id: "once".into(), ..repeat(&first.name) };
    let made = alone.runs().repeat_run(request.clone()).await.unwrap().into_inner();
    assert_eq!((made.state(), made.trigger()), (pb::run::State::Due, pb::run::Trigger::Repeat));
    assert_eq!((made.actor.as_str(), made.repeat_reason.as_str()), ("ann", "the disk was full"));
    assert_eq!((made.schedule_generation, made.nominal_time), (1, first.nominal_time));
    assert_ne!(made.idempotency_key, first.idempotency_key);
    let again = alone.runs().repeat_run(request).await.unwrap().into_inner();
    assert_eq!(again.name, made.name, "API-2");

    let grants = hand.take(1).await;
    assert_eq!((grants[0].run.as_str(), grants[0].handler.as_str()), (made.name.as_str(), "bill"));
    assert_eq!(grants[0].nominal_unix_ms, first.nominal_time.map(|at| millis(&at)).unwrap());
    let leases = hand.begin(&grants).await;
    hand.succeed(&leases).await;

    let read = alone.runs().get_run(pb::GetRunRequest { name: first.name.clone() }).await.unwrap();
    assert_eq!(read.into_inner().repeated_by, made.name);
    let explain = pb::ExplainRunRequest { name: made.name.clone(), ..Default::default() };
    let explanation = alone.runs().explain_run(explain).await.unwrap().into_inner();
    let fact = explanation.facts.iter().find(|fact| fact.kind() == pb::fact::Kind::Repeated).unwrap();
    assert_eq!((fact.run.as_str(), fact.text.as_str()), (first.name.as_str(), "the disk was full"));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_repeat_needs_a_reason_and_a_run() {
    let alone = Alone::start().await;
    alone.create("team", "invoices").await;
    let run = alone.trigger(NAME).await;
    let unsaid = pb::RepeatRunRequest { reason: " ".into(), ..repeat(&run.name) };
    assert_eq!(fields(&alone.runs().repeat_run(unsaid).await.unwrap_err()), ["reason"]);
    let missing = repeat(&format!("{NAME}/runs/20200101T000000Z"));
    let refused = alone.runs().repeat_run(missing).await.unwrap_err();
    assert_eq!(told(&refused), (Code::NotFound, "RUN_NOT_FOUND".into()));

    alone.delete(NAME).await;
    let refused = alone.runs().repeat_run(repeat(&run.name)).await.unwrap_err();
    assert_eq!(told(&refused), (Code::FailedPrecondition, "SCHEDULE_DELETED".into()));
    alone.stop().await;
}

fn millis(at: &prost_types::Timestamp) -> i64 {
    at.seconds * 1000 + i64::from(at.nanos) / 1_000_000
}
