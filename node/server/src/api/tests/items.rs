//! Schedules with items, through the API.

use std::time::Duration;

use super::hand::Hand;
use super::*;

const GROUP: &str = "namespaces/ops/schedules/vacuum";
const HOUR: i64 = 3_600_000;

async fn still() -> Alone {
    Alone::start_by(Arc::new(StillClock(UnixMillis(1_800_000_000_000 + HOUR / 2))), |_| {}).await
}

fn listing(items: &[&str]) -> pb::Each {
    pb::Each { items: items.iter().map(ToString::to_string).collect(), ..Default::default() }
}

fn hourly(each: pb::Each) -> pb::Schedule {
    let interval =
        pb::Interval { every: Some(belfry_schedule::duration(Duration::from_hours(1))), phase: None };
    let timing =
        pb::Timing { include: vec![pb::Rule { rule: Some(pb::rule::Rule::Interval(interval)) }], ..yearly() };
    pb::Schedule { name: GROUP.into(), timing: Some(timing), each: Some(Box::new(each)), ..schedule() }
}

async fn put(alone: &Alone, schedule: pb::Schedule) -> Result<pb::Schedule, Status> {
    let request =
        pb::UpdateScheduleRequest { schedule: Some(schedule), allow_missing: true, ..Default::default() };
    alone.schedules().update_schedule(request).await.map(tonic::Response::into_inner)
}

fn hello(name: &str) -> pb::Hello {
    pb::Hello {
        executor_id: name.into(),
        display_name: name.into(),
        handlers: vec!["bill".into()],
        slots: 10,
        knows_items: true,
        has_fixed_name: true,
        ..Default::default()
    }
}

async fn dial(alone: &Alone, hello: pb::Hello) -> Hand {
    Hand::dial_with(alone.channel.clone(), hello).await
}

async fn names(alone: &Alone, filter: &str) -> Vec<String> {
    let request = pb::ListSchedulesRequest {
        parent: "namespaces/ops".into(),
        filter: filter.into(),
        ..Default::default()
    };
    let page = alone.schedules().list_schedules(request).await.unwrap().into_inner();
    page.schedules.iter().map(|one| belfry_schedule::names::last(&one.name).to_owned()).collect()
}

async fn runs(alone: &Alone) -> Vec<pb::Run> {
    let request = pb::ListRunsRequest { parent: GROUP.into(), ..Default::default() };
    alone.runs().list_runs(request).await.unwrap().into_inner().runs
}

async fn why(alone: &Alone, name: &str) -> pb::RunExplanation {
    let request = pb::ExplainRunRequest { name: name.into(), at: String::new() };
    alone.runs().explain_run(request).await.unwrap().into_inner()
}

#[belfry_limit::test(paused)]
async fn the_metrics_of_a_schedule_include_its_items_even_the_omitted_ones() {
    let mut alone = still().await;
    put(&alone, hourly(listing(&["a", "b", "c"]))).await.unwrap();
    let mut hand = dial(&alone, hello("host")).await;
    alone.clock.step_ms(HOUR);
    let grants = hand.take(3).await;
    let leases = hand.begin(&grants).await;
    hand.succeed(&leases[..1]).await;
    hand.fail(&leases[1..], "disk full").await;
    drop(hand);
    alone.config.metrics = crate::config::Metrics { schedule_selector: "!hidden".into(), schedules_max: 2 };
    let alone = alone.be_away_for(0).await;
    let lines = [("owed_periods", "2"), ("owing", "1"), ("last_success_timestamp_seconds", "1800005400")]
        .map(|(name, value)| format!(r#"_{name}{{schedule_namespace="ops",schedule="vacuum"}} {value}"#));
    super::metrics::scrape(&alone, |text| lines.iter().all(|line| text.contains(line))).await;
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn items_that_fail_are_one_schedule_and_one_cause() {
    let alone = still().await;
    put(&alone, hourly(listing(&["d", "c", "b", "a", "a"]))).await.unwrap();
    assert_eq!(names(&alone, "").await, ["vacuum"]);
    assert_eq!(names(&alone, "vacuum@").await, ["vacuum@a", "vacuum@b", "vacuum@c", "vacuum@d"]);
    let mut hand = dial(&alone, hello("host")).await;
    alone.clock.step_ms(HOUR);
    let grants = hand.take(4).await;
    assert_eq!(grants.iter().map(|grant| &*grant.item).collect::<Vec<_>>(), ["a", "b", "c", "d"]);
    let keys: std::collections::BTreeSet<_> = grants.iter().map(|grant| &grant.idempotency_key).collect();
    assert_eq!(keys.len(), 4);
    let leases = hand.begin(&grants).await;
    hand.succeed(&leases[..1]).await;
    hand.fail(&leases[1..3], "disk full").await;
    hand.fail(&leases[3..], "locked").await;

    let summary = "1 of 4 done, 3 owed: b, c, d";
    let status = alone.get(GROUP).await.status.unwrap();
    assert_eq!((&*status.items.unwrap().summary, status.owed_count, status.succeeded_count), (summary, 3, 1));
    assert_eq!(names(&alone, "state:failing").await, ["vacuum"]);
    let request =
        pb::ListSchedulesRequest { parent: "namespaces/-".into(), recent_count: 1, ..Default::default() };
    let listed = alone.schedules().list_schedules(request).await.unwrap().into_inner();
    assert!(listed.schedules[0].status.as_ref().unwrap().failing);
    assert_eq!(runs(&alone).await.iter().map(|run| &*run.item).collect::<Vec<_>>(), ["d", "c", "b", "a"]);
    let request = pb::GetAttentionRequest { parent: "namespaces/-".into(), ..Default::default() };
    let attention = alone.runs().get_attention(request).await.unwrap().into_inner();
    let [concern] = &attention.concerns[..] else { panic!("{attention:#?}") };
    assert_eq!(concern.text, format!("ops/vacuum@b FAILED: disk full. Items of ops/vacuum: {summary}"));
    assert_eq!((&*concern.subject, attention.schedule_count), (GROUP, 1));
    let story = why(&alone, GROUP).await;
    assert!(story.headline.starts_with(&format!("Items: {summary}. ops/vacuum@b/")), "{}", story.headline);

    // A repeat after an edit runs what the item ran, also after a restart.
    let edited = pb::Schedule { target: Some(handler("other")), ..hourly(listing(&["a", "b"])) };
    put(&alone, edited).await.unwrap();
    let alone = alone.be_away_for(1).await;
    let request =
        pb::RepeatRunRequest { name: grants[1].run.clone(), reason: "mended".into(), ..Default::default() };
    alone.runs().repeat_run(request).await.unwrap();
    let grant = dial(&alone, hello("host")).await.take(1).await.remove(0);
    assert_eq!((&*grant.item, &*grant.handler), ("b", "bill"));
    assert_eq!(alone.get(GROUP).await.status.unwrap().owed_count, 2, "EACH-7: c and d still owe");
    alone.stop().await;
}

/// The pages of a summary with one schedule each: its name, its instants, its discrepancies, and the verdict.
async fn summary(alone: &Alone, parent: &str) -> Vec<String> {
    let mut request =
        pb::ReportRunsRequest { parent: parent.into(), summarize: true, page_size: 1, ..Default::default() };
    // A range with an end leaves the concerns out, so the verdict comes from the pages alone.
    request.to_time = Some(belfry_schedule::timestamp(alone.clock.now().0 + 1));
    let mut lines = Vec::new();
    loop {
        let page = alone.runs().report_runs(request.clone()).await.unwrap().into_inner();
        let line = |it: &pb::ScheduleReport| {
            format!(
                "{} {} {}",
                belfry_schedule::names::last(&it.schedule),
                it.expected_count,
                it.discrepancy_count
            )
        };
        lines.extend(page.schedules.iter().map(line));
        if page.next_page_token.is_empty() {
            lines.push(page.verdict().as_str_name().to_owned());
            return lines;
        }
        request.page_token = page.next_page_token;
    }
}

#[belfry_limit::test(paused)]
async fn a_summary_adds_items_to_their_schedule_and_judges_all_pages() {
    let alone = still().await;
    put(&alone, hourly(listing(&["a"]))).await.unwrap();
    alone.create("ops", "other").await;
    put(&alone, hourly(listing(&["a", "b", "c"]))).await.unwrap();
    let mut hand = dial(&alone, hello("host")).await;
    alone.clock.step_ms(HOUR);
    let grants = hand.take(3).await;
    let leases = hand.begin(&grants).await;
    hand.succeed(&leases[..2]).await;
    hand.fail(&leases[2..], "locked").await;
    put(&alone, hourly(listing(&["a", "c"]))).await.unwrap();
    assert_eq!(summary(&alone, "namespaces/-/schedules/-").await, ["vacuum 3 1", "other 0 0", "NOT_CLEAN"]);
    assert_eq!(summary(&alone, GROUP).await, ["vacuum 3 1", "NOT_CLEAN"]);
    assert_eq!(summary(&alone, &format!("{GROUP}@a")).await, ["vacuum@a 1 0", "CLEAN"]);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_trigger_names_its_own_runs_of_all_items() {
    let alone = still().await;
    put(&alone, hourly(listing(&["a", "b"]))).await.unwrap();
    for first in [alone.trigger(GROUP).await, alone.trigger(GROUP).await] {
        assert_eq!(first.item_runs, [first.name.clone(), first.name.replace("@a", "@b")]);
        let read = alone.runs().get_run(pb::GetRunRequest { name: first.name }).await.unwrap().into_inner();
        assert_eq!(read.item_runs, first.item_runs);
    }
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_downstream_schedule_waits_for_all_items_and_goes_on_after_the_repair_of_one() {
    let alone = still().await;
    put(&alone, hourly(listing(&["a", "b", "c"]))).await.unwrap();
    let downstream = |name: &str| pb::Schedule {
        name: format!("namespaces/ops/schedules/{name}"),
        timing: None,
        after: vec![pb::After { schedule: "vacuum".into(), ..Default::default() }],
        ..schedule()
    };
    let report = put(&alone, downstream("report")).await.unwrap().name;
    let both = pb::Schedule { each: Some(listing(&["a"]).into()), ..downstream("both") };
    let refusal = put(&alone, both).await.unwrap_err();
    assert!(refusal.message().contains("put a schedule without items between them"), "{refusal}");
    let mut hand = dial(&alone, hello("host")).await;
    alone.clock.step_ms(HOUR);
    let grants = hand.take(3).await;
    let leases = hand.begin(&grants).await;
    hand.fail(&leases[..1], "disk full").await;
    hand.succeed(&leases[1..]).await;

    let facts = why(&alone, &report).await.facts;
    let told = "waits for vacuum@a, whose run is FAILED, and for all other items (2 of 3 done, 1 owed: a)";
    assert!(facts.iter().any(|fact| fact.text == told), "{facts:#?}");
    let request = pb::GetAttentionRequest { parent: "namespaces/-".into(), ..Default::default() };
    let concerns = alone.runs().get_attention(request).await.unwrap().into_inner().concerns;
    assert!(
        matches!(&concerns[..], [one] if one.text.contains("; 1 schedule waits for it")),
        "{concerns:#?}"
    );

    let request =
        pb::RepeatRunRequest { name: grants[0].run.clone(), reason: "mended".into(), ..Default::default() };
    alone.runs().repeat_run(request).await.unwrap();
    let repeat = hand.take(1).await;
    assert_eq!(repeat[0].item, "a");
    let leases = hand.begin(&repeat).await;
    hand.succeed(&leases).await;
    assert!(hand.take(1).await[0].run.starts_with(&report));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn every_item_gets_the_values_of_a_trigger() {
    let alone = still().await;
    let region = pb::Param { name: "region".into(), default_value: "eu".into(), ..Default::default() };
    put(&alone, pb::Schedule { params: vec![region], ..hourly(listing(&["a", "b"])) }).await.unwrap();
    let trigger = |name: &str| pb::TriggerScheduleRequest {
        name: GROUP.into(),
        params: [(name.to_owned(), "us".to_owned())].into(),
        ..Default::default()
    };
    let refusal = alone.schedules().trigger_schedule(trigger("colour")).await.unwrap_err();
    assert!(refusal.message().contains("colour"), "{refusal}");
    alone.schedules().trigger_schedule(trigger("region")).await.unwrap();
    let grants = dial(&alone, pb::Hello { takes_params: true, ..hello("host") }).await.take(2).await;
    let given: Vec<_> = grants.iter().map(|grant| (&*grant.item, &*grant.params["region"])).collect();
    assert_eq!(given, [("a", "us"), ("b", "us")]);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_resume_of_a_schedule_makes_up_for_the_pause_of_one_item() {
    let alone = still().await;
    put(&alone, hourly(listing(&["a"]))).await.unwrap();
    let pause =
        pb::PauseScheduleRequest { name: format!("{GROUP}@a"), reason: "move".into(), ..Default::default() };
    alone.schedules().pause_schedule(pause).await.unwrap();
    super::report::pass(&alone, Duration::from_hours(1)).await;
    let missed = pb::resume_schedule_request::Missed::FireAll.into();
    let resume = pb::ResumeScheduleRequest { name: GROUP.into(), missed, ..Default::default() };
    alone.schedules().resume_schedule(resume).await.unwrap();
    let grant = dial(&alone, hello("host")).await.take(1).await.remove(0);
    assert_eq!((&*grant.item, grant.backfill), ("a", true));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_advice_on_a_paused_schedule_resumes_all_its_items() {
    let alone = still().await;
    put(&alone, hourly(listing(&["a", "b"]))).await.unwrap();
    let pause = pb::PauseScheduleRequest { name: GROUP.into(), reason: "move".into(), ..Default::default() };
    alone.schedules().pause_schedule(pause).await.unwrap();
    let story = why(&alone, GROUP).await;
    assert!(story.headline.contains("is paused, and not due yet"), "{}", story.headline);
    assert_eq!(
        Vec::from_iter(story.steps.iter().map(|step| &*step.command)),
        ["belfry schedule resume ops/vacuum"]
    );
    super::report::pass(&alone, Duration::from_hours(25)).await;
    let request = pb::GetAttentionRequest { parent: "namespaces/-".into(), ..Default::default() };
    let attention = alone.runs().get_attention(request).await.unwrap().into_inner();
    assert!(attention.concerns[0].remedy.ends_with("`belfry schedule resume ops/vacuum`"), "{attention:#?}");
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_executor_that_does_not_know_items_gets_none() {
    let alone = still().await;
    put(&alone, hourly(listing(&["a"]))).await.unwrap();
    let mut old = dial(&alone, pb::Hello { knows_items: false, ..hello("old") }).await;
    let run = alone.trigger(GROUP).await;
    let plain = alone.trigger(&alone.create("ops", "plain").await.name).await;
    old.give_credit(2).await;
    assert_eq!((old.next_grant().await.run, old.unasked()), (plain.name, 0));
    let facts = why(&alone, &run.name).await.facts;
    assert!(facts.iter().any(|fact| fact.text.contains("a release that supports items")), "{facts:#?}");
    assert_eq!(dial(&alone, hello("new")).await.take(1).await[0].run, run.name);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_rolling_schedule_passes_an_executor_that_is_away_and_forgets_it() {
    let alone = still().await;
    let forget_after = Some(belfry_schedule::duration(Duration::from_mins(20)));
    put(&alone, hourly(pb::Each { executors: true, max_running: 1, forget_after, ..Default::default() }))
        .await
        .unwrap();
    let away = dial(&alone, hello("a")).await;
    let mut hands = [dial(&alone, hello("b")).await, dial(&alone, hello("c")).await];
    let _nameless = dial(&alone, pb::Hello { has_fixed_name: false, ..hello("host-4711") }).await;
    alone.until(|state| state.item_count(None) == 3).await;
    drop(away);
    alone.clock.step_ms(HOUR);
    let first = hands[0].take(1).await;
    hands[1].give_credit(1).await;
    let leases = hands[0].begin(&first).await;
    let waits =
        |story: pb::RunExplanation| story.facts.iter().any(|fact| fact.wait() == pb::fact::Wait::ItemSlot);
    while !waits(why(&alone, &format!("{GROUP}@c")).await) {
        rest().await;
    }
    hands[0].succeed(&leases).await;
    let second = hands[1].next_grant().await;
    assert_eq!([&*first[0].item, &*second.item], ["b", "c"]);
    let leases = hands[1].begin(&[second]).await;
    hands[1].succeed(&leases).await;
    while !alone.get(GROUP).await.status.unwrap().warnings.concat().contains("not on the roster: host-4711;")
    {
        rest().await;
    }

    alone.clock.step_ms(21 * 60_000);
    alone.until(|state| state.item_count(None) == 2).await;
    let last = runs(&alone).await.into_iter().find(|run| run.item == "a" && run.cancel.is_some()).unwrap();
    assert_eq!(last.cancel.unwrap().reason, "the executor was away for 20m");
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_host_that_a_quota_keeps_off_a_roster_needs_attention() {
    let alone = still().await;
    let namespace =
        Some(pb::Namespace { name: "namespaces/ops".into(), schedules_max: 1, ..Default::default() });
    let mut namespaces = pb::namespace_service_client::NamespaceServiceClient::new(alone.channel.clone());
    namespaces.put_namespace(pb::PutNamespaceRequest { namespace, ..Default::default() }).await.unwrap();
    put(&alone, hourly(pb::Each { executors: true, ..Default::default() })).await.unwrap();
    let _host = dial(&alone, hello("web-1")).await;
    let attention = loop {
        let request = pb::GetAttentionRequest { parent: GROUP.into(), ..Default::default() };
        let attention = alone.runs().get_attention(request).await.unwrap().into_inner();
        if attention.unjudged.is_empty() {
            break attention;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    assert!(attention.concerns[0].text.starts_with("ops/vacuum does not run on web-1: "), "{attention:?}");
    assert!(!attention.all_clear);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_instant_of_an_empty_roster_gets_no_repair_that_could_not_run() {
    let alone = still().await;
    put(&alone, hourly(pb::Each { executors: true, ..Default::default() })).await.unwrap();
    alone.clock.step_ms(HOUR);
    alone.until(|state| state.unwell().next().is_some()).await;
    let request = pb::GetAttentionRequest { parent: GROUP.into(), ..Default::default() };
    let attention = alone.runs().get_attention(request).await.unwrap().into_inner();
    let explained = why(&alone, &runs(&alone).await[0].name).await;
    for steps in [&attention.concerns[0].steps, &explained.steps] {
        let has = |action| steps.iter().any(|step| step.action() == action);
        assert!(has(pb::step::Action::Dismiss) && !has(pb::step::Action::Repair), "{steps:?}");
    }
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn requests_that_do_not_fit_items_are_refused_with_the_way_out() {
    let alone = still().await;
    let many: Vec<_> = (0..10_001).map(|number| format!("tenant-{number}")).collect();
    let roster = || pb::Each { executors: true, ..Default::default() };
    let item = || pb::Schedule { name: format!("{GROUP}@a"), ..hourly(listing(&["a"])) };
    for (schedule, why) in [
        (hourly(pb::Each { items: many.clone(), ..Default::default() }), "at most 10000"),
        (hourly(listing(&["a b"])), "as in `a-b`"),
        (hourly(pb::Each { max_running: 1, ..Default::default() }), "needs either items"),
        (pb::Schedule { max_runs: 3, ..hourly(roster()) }, "(--end)"),
        (item(), "the schedule `vacuum@a` may have letters"),
    ] {
        let refusal = put(&alone, schedule).await.unwrap_err();
        assert!(refusal.message().contains(why), "{why}: {refusal}");
    }
    put(&alone, hourly(listing(&["a"]))).await.unwrap();
    for (schedule, why) in [
        (item(), "change the schedule that it belongs to"),
        (hourly(roster()), "delete it and create it again"),
        (pb::Schedule { each: None, ..hourly(roster()) }, "delete it and create it again"),
    ] {
        let refusal = put(&alone, schedule).await.unwrap_err();
        assert!(refusal.message().contains(why) && told(&refusal).1 == "ITEMS", "{why}: {refusal}");
    }
    let most =
        put(&alone, hourly(pb::Each { items: many[1..].to_vec(), ..Default::default() })).await.unwrap();
    assert_eq!(most.status.unwrap().items.unwrap().summary, "10000 idle");
    alone.stop().await;
}
