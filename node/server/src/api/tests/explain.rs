//! `ExplainRun`: the reasons for the state of a run, or for a missing one.

use std::time::Duration;

use belfry_proto::v1::pool_service_client::PoolServiceClient;
use pb::fact::{Kind, Wait};
use pb::run_explanation::Finding;

use super::hand::Hand;
use super::report::{minutely, pass, start};
use super::*;

const NAME: &str = "namespaces/team/schedules/invoices";

async fn why(alone: &Alone, name: &str, at: &str) -> Result<pb::RunExplanation, Status> {
    let request = pb::ExplainRunRequest { name: name.into(), at: at.into() };
    alone.runs().explain_run(request).await.map(|answer| answer.into_inner())
}

/// Waits until the dispatcher knows a run and its pool. It learns of them shortly after the ledger.
pub(super) async fn until_it_waits(alone: &Alone, run: &str, wait: Wait) -> pb::RunExplanation {
    let told = async {
        loop {
            let explained = why(alone, run, "").await.unwrap();
            if explained.facts.iter().any(|fact| fact.wait() == wait) {
                return explained;
            }
            rest().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), told).await.expect("the dispatcher learns of it")
}

fn kinds(explanation: &pb::RunExplanation) -> Vec<Kind> {
    explanation.facts.iter().map(pb::Fact::kind).collect()
}

fn text(time: Option<prost_types::Timestamp>) -> String {
    belfry_timing::format_time(time.unwrap().seconds * 1000)
}

#[belfry_limit::test(paused)]
async fn every_instant_has_an_explanation() {
    let alone = start().await;
    let made = minutely(&alone, "team", "invoices", &[]).await;
    let first = made.status.unwrap().next_times[0];
    pass(&alone, Duration::from_secs(180)).await;
    let at = |seconds: i64| belfry_timing::format_time((first.seconds + seconds) * 1000);

    let merged = why(&alone, NAME, &at(0)).await.unwrap();
    assert_eq!((merged.finding(), merged.run.unwrap().state()), (Finding::Row, pb::run::State::Merged));
    let into = merged.stands_for.unwrap();
    assert_eq!((into.state(), into.merged_count), (pb::run::State::Due, 2));
    let merge = merged.facts.iter().find(|fact| fact.kind() == Kind::Merged).unwrap();
    assert_eq!((merge.run.as_str(), merge.count), (into.name.as_str(), 2));

    let newest = why(&alone, NAME, "").await.unwrap();
    assert_eq!(newest.run.as_ref().unwrap().name, into.name);
    assert_eq!(
        kinds(&newest),
        [Kind::Nominal, Kind::Recorded, Kind::StandsFor, Kind::Held, Kind::WaitsFor, Kind::NextInstant]
    );
    assert!(newest.facts[4].text.contains("none is connected"), "{:?}", newest.facts[4]);
    let by_name = why(&alone, &into.name, "").await.unwrap();
    assert_eq!((by_name.run, by_name.facts), (newest.run, newest.facts));

    let between = why(&alone, NAME, &at(61)).await.unwrap();
    assert_eq!(between.finding(), Finding::NotAnInstant);
    assert_eq!((text(between.previous_time), text(between.next_time)), (at(60), at(120)));
    let future = why(&alone, NAME, &at(3600)).await.unwrap();
    assert_eq!((future.finding(), future.previous_time.is_some()), (Finding::NotYet, true));
    assert_eq!(why(&alone, NAME, &at(3601)).await.unwrap().finding(), Finding::NotAnInstant);
    assert_eq!(why(&alone, NAME, &at(-3600)).await.unwrap().finding(), Finding::BeforeSchedule);

    alone.delete(NAME).await;
    let deleted = why(&alone, NAME, &at(3600)).await.unwrap();
    assert_eq!(deleted.finding(), Finding::AfterSchedule);
    assert!(kinds(&deleted).contains(&Kind::Deleted));
    let cancelled = why(&alone, NAME, &at(120)).await.unwrap();
    assert_eq!(cancelled.run.unwrap().state(), pb::run::State::Cancelled);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn what_waits_says_for_what() {
    let alone = start().await;
    minutely(&alone, "team", "invoices", &[]).await;
    let pause = pb::PauseScheduleRequest {
        name: NAME.into(),
        reason: "disk".into(),
        actor: "ann".into(),
        ..Default::default()
    };
    pass(&alone, Duration::from_secs(60)).await;
    alone.schedules().pause_schedule(pause).await.unwrap();
    let waiting = why(&alone, NAME, "").await.unwrap();
    let paused = waiting.facts.iter().find(|fact| fact.kind() == Kind::Paused).unwrap();
    assert_eq!((paused.actor.as_str(), paused.text.as_str()), ("ann", "disk"));
    assert!(!kinds(&waiting).contains(&Kind::WaitsFor));
    let by_hand = alone.trigger(NAME).await;
    let triggered = why(&alone, &by_hand.name, "").await.unwrap();
    assert_eq!(kinds(&triggered)[3..], [Kind::Paused, Kind::Triggered, Kind::WaitsFor]);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn who_has_the_slots_of_a_pool_is_named() {
    let alone = start().await;
    let pool =
        |paused| pb::Pool { name: "pools/default".into(), slots: 1, pause: paused, ..Default::default() };
    let put = |paused| pb::PutPoolRequest { pool: Some(pool(paused)), ..Default::default() };
    let mut pools = PoolServiceClient::new(alone.channel.clone());
    pools.put_pool(put(None)).await.unwrap();
    let mut hand = Hand::dial(&alone, "bill", 5).await;
    alone.create("shop", "hog").await;
    let hog = alone.trigger("namespaces/shop/schedules/hog").await;
    let grants = hand.take(1).await;
    hand.begin(&grants).await;
    hand.give_credit(4).await;
    alone.create("team", "invoices").await;
    let waiting = alone.trigger(NAME).await;
    let explained = until_it_waits(&alone, &waiting.name, Wait::PoolSlot).await;
    let waits = explained.facts.iter().find(|fact| fact.kind() == Kind::WaitsFor).unwrap();
    assert_eq!(
        (waits.wait(), waits.pool.as_str(), waits.handler.as_str()),
        (Wait::PoolSlot, "default", "bill")
    );
    let holder = explained.facts.iter().find(|fact| fact.kind() == Kind::Holder).unwrap();
    assert_eq!((&holder.run, holder.time.is_some()), (&hog.name, true));

    // A run that waits for another of its schedule names it.
    let behind = alone.trigger("namespaces/shop/schedules/hog").await;
    let explained = why(&alone, &behind.name, "").await.unwrap();
    let told: Vec<_> =
        explained.facts.iter().filter(|fact| fact.run == hog.name).map(pb::Fact::kind).collect();
    assert_eq!(told, [Kind::WaitsFor, Kind::Holder]);

    let verdict = pb::Verdict { actor: "ann".into(), reason: "disk".into(), ..Default::default() };
    pools.put_pool(put(Some(verdict))).await.unwrap();
    let explained = until_it_waits(&alone, &waiting.name, Wait::PausedPool).await;
    let waits = explained.facts.iter().find(|fact| fact.kind() == Kind::WaitsFor).unwrap();
    assert!(waits.text.contains("paused by ann since") && waits.text.ends_with(": disk"), "{}", waits.text);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_pause_is_told_and_its_instants_are_not_what_comes_next() {
    let alone = start().await;
    minutely(&alone, "team", "invoices", &[]).await;
    let pause = pb::PauseScheduleRequest {
        name: NAME.into(),
        reason: "disk".into(),
        actor: "ann".into(),
        ..Default::default()
    };
    alone.schedules().pause_schedule(pause).await.unwrap();
    pass(&alone, Duration::from_secs(120)).await;
    let skipped = why(&alone, NAME, "").await.unwrap();
    assert_eq!(kinds(&skipped), [Kind::Paused, Kind::Nominal, Kind::Recorded, Kind::Ended]);
    assert_eq!((skipped.facts[0].actor.as_str(), skipped.facts[0].text.as_str()), ("ann", "disk"));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_run_by_hand_is_explained_where_the_timing_has_none() {
    let alone = start().await;
    minutely(&alone, "team", "invoices", &[]).await;
    let by_hand = alone.trigger(NAME).await;
    let newest = why(&alone, NAME, "").await.unwrap();
    assert_eq!(
        (newest.finding(), newest.run.as_ref().unwrap().name.as_str()),
        (Finding::Row, by_hand.name.as_str())
    );
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn what_cannot_be_explained_is_refused() {
    let alone = start().await;
    minutely(&alone, "team", "invoices", &[]).await;
    for (name, at, field) in [(NAME, "yesterday", "at"), ("x", "", "name"), (NAME, "2026-13-01T00:00", "at")]
    {
        assert_eq!(fields(&why(&alone, name, at).await.unwrap_err()), [field], "{name} {at}");
    }
    let run = format!("{NAME}/runs/20200101T000000Z");
    assert_eq!(told(&why(&alone, &run, "").await.unwrap_err()).1, "RUN_NOT_FOUND");
    assert_eq!(fields(&why(&alone, &run, "03:00").await.unwrap_err()), ["at"]);
    let never = "namespaces/team/schedules/never";
    assert_eq!(told(&why(&alone, never, "").await.unwrap_err()).1, "SCHEDULE_NOT_FOUND");
    alone.stop().await;
}

/// Begins the next run that is granted, and reports that it succeeded.
async fn succeed_once(hand: &mut Hand) {
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    hand.succeed(&leases).await;
    hand.give_credit(1).await;
}

#[belfry_limit::test(paused)]
async fn an_instant_that_was_made_up_for_names_the_run_that_did() {
    use pb::resume_schedule_request::Missed;
    for missed in [Missed::FireAll, Missed::Coalesce] {
        let alone = start().await;
        minutely(&alone, "team", "invoices", &[]).await;
        let (name, actor) = (NAME.to_owned(), "ann".to_owned());
        let pause = pb::PauseScheduleRequest {
            name: name.clone(),
            reason: "disk".into(),
            actor: actor.clone(),
            ..Default::default()
        };
        alone.schedules().pause_schedule(pause).await.unwrap();
        pass(&alone, Duration::from_secs(60)).await;
        let skipped = why(&alone, NAME, "").await.unwrap();
        assert_eq!(
            (skipped.run.as_ref().unwrap().state(), &skipped.stands_for),
            (pb::run::State::Skipped, &None)
        );
        let resume = pb::ResumeScheduleRequest { name, actor, missed: missed.into(), ..Default::default() };
        alone.schedules().resume_schedule(resume).await.unwrap();
        let mut hand = Hand::dial(&alone, "bill", 1).await;
        succeed_once(&mut hand).await;
        let row = skipped.run.unwrap().name;
        let made_up = why(&alone, &row, "").await.unwrap();
        let by = made_up.stands_for.unwrap();
        assert_eq!(by.state(), pb::run::State::Succeeded, "{missed:?}");
        assert_eq!(by.backfill.is_empty(), missed == Missed::Coalesce);
        alone.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn a_completed_schedule_has_no_instant_that_is_missing() {
    let alone = start().await;
    let mut made = minutely(&alone, "team", "invoices", &[]).await;
    made.max_runs = 1;
    let request = pb::UpdateScheduleRequest { schedule: Some(made), ..Default::default() };
    alone.schedules().update_schedule(request).await.unwrap();
    pass(&alone, Duration::from_secs(60)).await;
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    succeed_once(&mut hand).await;
    pass(&alone, Duration::from_secs(180)).await;
    let now = crate::clock::Clock::now(&*alone.clock).0;
    let at = belfry_timing::format_time(now / 60_000 * 60_000);
    let told = why(&alone, NAME, &at).await.unwrap();
    assert_eq!((told.finding(), told.next_time), (Finding::NotAnInstant, None));
    let completed = told.facts.iter().find(|fact| fact.kind() == Kind::Completed).unwrap();
    assert_eq!(completed.count, 1);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_new_downstream_schedule_is_explained_by_its_first_instant_in_the_upstream_zone() {
    let alone = start().await;
    let in_zone = |zone: &str, timing| Some(pb::Timing { time_zone: zone.into(), ..timing });
    let mut made = Vec::new();
    for (id, after, timing) in [
        ("head", None, in_zone("Asia/Tokyo", yearly())),
        ("invoices", Some("head"), None),
        ("mail", Some("invoices"), in_zone("Europe/Berlin", pb::Timing::default())),
    ] {
        let after = Vec::from_iter(after.map(|id| pb::After { schedule: id.into(), ..Default::default() }));
        let schedule = Some(pb::Schedule { timing, after, ..schedule() });
        let request = pb::CreateScheduleRequest { schedule, ..creation("team", id) };
        made.push(alone.schedules().create_schedule(request).await.unwrap().into_inner());
    }
    let zones: Vec<_> = made.iter().map(belfry_schedule::after::zone).collect();
    assert_eq!(zones, ["Asia/Tokyo", "Asia/Tokyo", "Europe/Berlin"]);

    let first = made[0].status.as_ref().unwrap().next_times[0];
    let in_tokyo = belfry_timing::format_time((first.seconds + 9 * 3600) * 1000).replace('Z', "");
    for at in ["", &in_tokyo] {
        let answer = why(&alone, NAME, at).await.unwrap();
        assert_eq!(
            (answer.finding(), answer.time, &*answer.time_zone),
            (Finding::NotYet, Some(first), "Asia/Tokyo")
        );
    }
    alone.stop().await;
}
