//! Parameters.

use std::collections::BTreeMap;

use super::hand::Hand;
use super::*;

const NAME: &str = "namespaces/team/schedules/export";

fn param(name: &str, default: Option<&str>, choices: &[&str]) -> pb::Param {
    pb::Param {
        name: name.into(),
        default_value: default.unwrap_or_default().into(),
        required: default.is_none(),
        choices: choices.iter().map(|choice| (*choice).into()).collect(),
    }
}

fn values(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect()
}

async fn declare(alone: &Alone, cron: &str, params: Vec<pb::Param>) -> Result<(), Status> {
    let cron = pb::Cron { expression: cron.into(), allow_never: true, ..Default::default() };
    let timing =
        pb::Timing { include: vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }], ..yearly() };
    let schedule = Some(pb::Schedule { name: NAME.into(), timing: Some(timing), params, ..schedule() });
    let request = pb::UpdateScheduleRequest { schedule, allow_missing: true, ..Default::default() };
    alone.schedules().update_schedule(request).await.map(drop)
}

fn trigger(given: &[(&str, &str)]) -> pb::TriggerScheduleRequest {
    pb::TriggerScheduleRequest { name: NAME.into(), params: values(given), ..Default::default() }
}

#[belfry_limit::test(paused)]
async fn bad_declarations_and_values_are_refused_with_the_way_out() {
    let alone = Alone::start().await;
    let long = "x".repeat(4097);
    for (params, why) in [
        (vec![param("Region", Some("eu"), &[])], "lower-case"),
        (vec![param("a", Some(""), &[]); 2], "declared twice"),
        (vec![param("a", Some("c"), &["b"])], "one of its choices"),
        (vec![param("a", Some("b\nc=d"), &[])], "one line"),
        (vec![param("a", Some(&long), &[])], "4096"),
        ((0..33).map(|number| param(&format!("p{number}"), Some(""), &[])).collect(), "32"),
        (vec![pb::Param { required: true, ..param("a", Some("b"), &[]) }], "one of the two"),
        (vec![param("a", None, &[])], "needs a default, because the timing fires"),
    ] {
        let refusal = declare(&alone, "30 4 1 1 *", params).await.unwrap_err();
        assert!(refusal.message().contains(why), "{why}: {refusal}");
    }
    let params = vec![param("region", Some("eu"), &["eu", "us"]), param("customer", None, &[])];
    declare(&alone, "0 0 30 2 *", params.clone()).await.unwrap();
    declare(&alone, "30 4 1 1 *", params).await.unwrap_err();
    for (given, why) in [
        (&[][..], "parameter `customer` is required"),
        (&[("customer", "7"), ("region", "mars")], "must be one of eu, us"),
        (&[("custom", "7")], "unknown parameter `custom`: the schedule declares region, customer"),
        (&[("customer", "7\nregion=mars")], "one line"),
        (&[("customer", &long)], "4096"),
    ] {
        for validate_only in [true, false] {
            let request = pb::TriggerScheduleRequest { validate_only, ..trigger(given) };
            let refusal = alone.schedules().trigger_schedule(request).await.unwrap_err();
            assert!(
                refusal.code() == Code::InvalidArgument && refusal.message().contains(why),
                "{why}: {refusal}"
            );
        }
    }
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn values_outlast_a_restart_and_an_edit_and_pass_an_older_executor_over() {
    let alone = Alone::start().await;
    let params = vec![param("region", Some("eu"), &[]), param("dry_run", Some("no"), &[])];
    declare(&alone, "30 4 1 1 *", params).await.unwrap();
    let once =
        |region| pb::TriggerScheduleRequest { request_id: "once".into(), ..trigger(&[("region", region)]) };
    let own = alone.schedules().trigger_schedule(once("a=ü")).await.unwrap().into_inner();
    let plain = alone.trigger(NAME).await;
    let expected = ["a=ü", "eu"].map(|region| values(&[("region", region), ("dry_run", "no")]));
    assert_eq!([own.params, plain.params], expected);
    declare(&alone, "30 4 1 1 *", vec![]).await.unwrap();
    let alone = alone.be_away_for(0).await;
    assert_eq!(alone.schedules().trigger_schedule(once("a=ü")).await.unwrap().into_inner().name, own.name);
    let reused = alone.schedules().trigger_schedule(once("us")).await.unwrap_err();
    assert_eq!(told(&reused).1, "REQUEST_ID_REUSED");

    // The older executor gets a run that was made later.
    let mut older = Hand::dial(&alone, "bill", 1).await;
    let other = alone.trigger(&alone.create("team", "other").await.name).await;
    assert_eq!(older.take(1).await[0].run, other.name);
    let explain = pb::ExplainRunRequest { name: own.name.clone(), ..Default::default() };
    let facts = alone.runs().explain_run(explain).await.unwrap().into_inner().facts;
    assert!(facts.iter().any(|fact| fact.sentence.contains("that takes parameters")), "{facts:?}");

    let hello = pb::Hello {
        executor_id: "new".into(),
        handlers: vec!["bill".into()],
        slots: 1,
        takes_params: true,
        ..Default::default()
    };
    let mut hand = Hand::dial_with(alone.channel.clone(), hello).await;
    let mut work = async || {
        let grants = hand.take(1).await;
        let leases = hand.begin(&grants).await;
        hand.succeed(&leases).await;
        grants[0].params.clone()
    };
    assert_eq!([work().await, work().await], expected);
    for (name, expected) in [own.name, plain.name].into_iter().zip(expected) {
        let read = alone.runs().get_run(pb::GetRunRequest { name: name.clone() }).await.unwrap().into_inner();
        assert_eq!(read.params, expected);
        let repeat = pb::RepeatRunRequest { name, reason: "again".into(), ..Default::default() };
        alone.runs().repeat_run(repeat).await.unwrap();
        assert_eq!(work().await, expected);
    }
    alone.stop().await;
}

/// PARAMS-2: `success_within` counts from the last success.
#[belfry_limit::test(paused)]
async fn a_dry_run_is_not_the_last_success_while_the_real_run_hangs() {
    let alone = Alone::start_by(Arc::new(StillClock(UnixMillis(1_800_000_001_000))), |_| {}).await;
    declare(&alone, "* * * * *", vec![param("dry", Some("no"), &[])]).await.unwrap();
    let (executor_id, handlers) = ("new".into(), vec!["bill".into()]);
    let hello = pb::Hello { executor_id, handlers, slots: 2, takes_params: true, ..Default::default() };
    let mut hand = Hand::dial_with(alone.channel.clone(), hello).await;
    super::report::pass(&alone, std::time::Duration::from_secs(60)).await;
    let grants = hand.take(1).await;
    let real = hand.begin(&grants).await;
    let mut request = trigger(&[("dry", "yes")]);
    request.set_overlap(pb::trigger_schedule_request::Overlap::Allow);
    alone.schedules().trigger_schedule(request).await.unwrap();
    let grants = hand.take(1).await;
    let dry = hand.begin(&grants).await;
    let key = belfry_core::ScheduleKey::new("team", "export");
    let has_succeeded =
        |state: &State| state.schedule_named(&key).unwrap().counters.last_success.get().is_some();
    hand.succeed(&dry).await;
    assert!(!alone.replica().read(has_succeeded));
    hand.succeed(&real).await;
    assert!(alone.replica().read(has_succeeded));
    alone.stop().await;
}
