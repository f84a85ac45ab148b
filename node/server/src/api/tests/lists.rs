//! Lists of schedules by a filter, with the outcomes of their newest runs, and runs of a range of time.

use std::time::Duration;

use tokio_stream::StreamExt as _;

use super::report::{minutely, pass, start};
use super::*;

const MINUTE: Duration = Duration::from_secs(60);

fn of(parent: &str, filter: &str) -> pb::ListSchedulesRequest {
    pb::ListSchedulesRequest { parent: parent.into(), filter: filter.into(), ..Default::default() }
}

async fn list(alone: &Alone, request: pb::ListSchedulesRequest) -> Result<pb::ListSchedulesResponse, Status> {
    alone.schedules().list_schedules(request).await.map(tonic::Response::into_inner)
}

fn short(schedules: Vec<pb::Schedule>) -> Vec<String> {
    schedules.into_iter().map(|schedule| schedule.name.rsplit('/').next().unwrap().to_owned()).collect()
}

async fn create_with_items(alone: &Alone, id: &str, count: usize) {
    let items = (0..count).map(|number| number.to_string()).collect();
    let each = Some(Box::new(pb::Each { items, ..Default::default() }));
    let schedule = Some(pb::Schedule { each, ..schedule() });
    let request = pb::CreateScheduleRequest { schedule, ..creation("shop", id) };
    alone.schedules().create_schedule(request).await.unwrap();
}

async fn pause(alone: &Alone, name: &str) {
    let pause = pb::PauseScheduleRequest { name: name.into(), reason: "x".into(), ..Default::default() };
    alone.schedules().pause_schedule(pause).await.unwrap();
}

#[belfry_limit::test(paused)]
async fn schedules_are_listed_by_name_label_and_state() {
    let alone = start().await;
    minutely(&alone, "shop", "db-backup", &[("team", "billing")]).await;
    minutely(&alone, "shop", "backup", &[]).await;
    minutely(&alone, "shop", "invoices", &[("team", "billing")]).await;
    minutely(&alone, "team", "backup-2", &[]).await;
    pause(&alone, "namespaces/shop/schedules/backup").await;
    for (parent, filter, expected) in [
        ("namespaces/shop", "backup", &["backup", "db-backup"][..]),
        ("namespaces/-", "backup", &["backup", "db-backup", "backup-2"]),
        ("namespaces/-", "team/ backup", &["backup-2"]),
        ("namespaces/-", "backup team=billing", &["db-backup"]),
        ("namespaces/-", "state:paused", &["backup"]),
        ("namespaces/-", "state:active team!=billing", &["backup-2"]),
        ("namespaces/-", "state:failing", &[]),
    ] {
        let listed = list(&alone, of(parent, filter)).await.unwrap();
        assert_eq!(
            (short(listed.schedules), listed.next_page_token.as_str()),
            (expected.iter().map(|name| (*name).to_owned()).collect(), ""),
            "{filter}"
        );
    }
    // Page by page, and as a stream.
    let one_by_one = pb::ListSchedulesRequest { page_size: 1, ..of("namespaces/-", "backup") };
    let pages = alone.schedules().stream_schedules(one_by_one.clone()).await.unwrap().into_inner();
    let pages: Vec<_> = pages.map(|page| short(page.unwrap().schedules)).collect().await;
    assert_eq!(pages.concat(), ["backup", "db-backup", "backup-2"]);
    let page_token = list(&alone, one_by_one).await.unwrap().next_page_token;
    let other = pb::ListSchedulesRequest { page_token, recent_count: -1, ..of("namespaces/-", "state:x") };
    assert_eq!(fields(&list(&alone, other).await.unwrap_err()), ["filter", "recent_count", "page_token"]);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn recent_runs_are_letters_with_the_newest_last() {
    let alone = start().await;
    minutely(&alone, "shop", "backup", &[]).await;
    pass(&alone, 2 * MINUTE).await;
    pause(&alone, "namespaces/shop/schedules/backup").await;
    pass(&alone, 2 * MINUTE).await;
    for (recent_count, expected) in [(0, ""), (3, "DKK"), (1000, "MDKK")] {
        let request = pb::ListSchedulesRequest { recent_count, ..of("namespaces/shop", "") };
        let listed = list(&alone, request).await.unwrap().schedules;
        assert_eq!(listed[0].status.as_ref().unwrap().recent, expected, "{recent_count}");
        let names = vec![listed[0].name.clone()];
        let request = pb::BatchGetSchedulesRequest { names, recent_count, ..Default::default() };
        let read = alone.schedules().batch_get_schedules(request).await.unwrap().into_inner();
        let Some(pb::batch_schedules_response::result::Result::Schedule(read)) = &read.results[0].result
        else {
            panic!("{read:?}")
        };
        assert_eq!(read.status.as_ref().unwrap().recent, expected, "{recent_count}");
    }
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_page_with_thousands_of_items_has_the_health_of_each_schedule() {
    let alone = start().await;
    for (id, count) in [("a", crate::inquiry::STEPS_PER_SLICE), ("b", 1), ("c", 1)] {
        create_with_items(&alone, id, count).await;
    }
    alone.trigger("namespaces/shop/schedules/b@0").await;
    let request = pb::ListSchedulesRequest { with_words: true, ..of("namespaces/shop", "") };
    let listed = list(&alone, request).await.unwrap().schedules;
    let health = |it: pb::Schedule| it.status.unwrap().words.unwrap().health.remove(0).tone();
    let (good, waiting) = (pb::schedule_words::health::Tone::Good, pb::schedule_words::health::Tone::Waiting);
    assert_eq!(listed.into_iter().map(health).collect::<Vec<_>>(), [good, waiting, good]);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_node_that_started_empty_hurries_through_its_first_schedules() {
    let begun = tokio::time::Instant::now();
    let alone = start().await;
    for id in ["a", "b", "c"] {
        create_with_items(&alone, id, 10_000).await;
    }
    assert_eq!(alone.concerns("shop").await, []);
    // The second round begins after five seconds. At the usual pace, its pauses would add 700 ms.
    assert!(begun.elapsed() < Duration::from_millis(5300), "{:?}", begun.elapsed());
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn words_come_only_on_request() {
    let alone = start().await;
    let made = minutely(&alone, "shop", "backup", &[]).await;
    assert_eq!(made.status.as_ref().unwrap().words, None);
    for with_words in [false, true] {
        let timing_phrase = belfry_schedule::words::phrase::of(&made);
        let tone = pb::schedule_words::health::Tone::Good.into();
        let health = vec![pb::schedule_words::Health { text: "OK".into(), tone }];
        let words = pb::ScheduleWords { timing_phrase, health, ..belfry_schedule::words::of(&made) };
        let expected = with_words.then(|| Box::new(words));
        let request = pb::ListSchedulesRequest { with_words, ..of("namespaces/shop", "") };
        let listed = list(&alone, request).await.unwrap().schedules.remove(0);
        assert_eq!(listed.status.unwrap().words, expected);
        let request = pb::BatchGetSchedulesRequest { names: vec![listed.name], with_words, recent_count: 0 };
        let mut read = alone.schedules().batch_get_schedules(request).await.unwrap().into_inner();
        let Some(pb::batch_schedules_response::result::Result::Schedule(read)) =
            read.results.remove(0).result
        else {
            panic!("{read:?}")
        };
        assert_eq!(read.status.unwrap().words, expected);
    }
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn runs_are_listed_by_time_and_by_the_labels_of_their_schedule() {
    let alone = start().await;
    let made = minutely(&alone, "shop", "backup", &[("team", "billing")]).await;
    minutely(&alone, "shop", "quiet", &[]).await;
    let first = made.status.unwrap().next_times[0].seconds;
    pass(&alone, 4 * MINUTE).await;
    let count = async |parent: &str, selector: &str, range: (i64, i64), states: &[pb::run::State]| {
        let time = |after: i64| Some(prost_types::Timestamp { seconds: first + after, nanos: 0 });
        let request = pb::ListRunsRequest {
            parent: parent.into(),
            page_size: 1,
            selector: selector.into(),
            from_time: time(range.0),
            to_time: time(range.1),
            states: states.iter().map(|state| (*state).into()).collect(),
            ..Default::default()
        };
        let (mut request, mut count) = (request, 0);
        loop {
            let page = alone.runs().list_runs(request.clone()).await?.into_inner();
            count += page.runs.len();
            if page.next_page_token.is_empty() {
                return Ok::<_, Status>(count);
            }
            request.page_token = page.next_page_token;
        }
    };
    let (all, one) = ("namespaces/shop/schedules/-", "namespaces/shop/schedules/backup");
    for (parent, selector, range, expected) in [
        (all, "", (0, 1000), 8),
        (one, "", (0, 1000), 4),
        (all, "", (60, 180), 4),
        (one, "", (60, 180), 2),
        (all, "team=billing", (60, 181), 3),
        (one, "team!=billing", (0, 1000), 0),
        (all, "", (-60, 0), 0),
        (one, "", (-60, 0), 0),
    ] {
        let found = count(parent, selector, range, &[]).await.unwrap();
        assert_eq!(found, expected, "{parent} {selector} {range:?}");
    }
    assert_eq!(count(all, "", (0, 1000), &[pb::run::State::Merged]).await.unwrap(), 6);
    assert_eq!(count(all, "", (0, 1000), &[pb::run::State::Due]).await.unwrap(), 2);
    assert_eq!(fields(&count(all, "=", (60, 60), &[]).await.unwrap_err()), ["selector", "from_time"]);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_fixed_delay_is_active_while_its_run_waits() {
    let alone = start().await;
    let delay = pb::FixedDelay { delay: Some(prost_types::Duration { seconds: 60, nanos: 0 }) };
    let rule = pb::Rule { rule: Some(pb::rule::Rule::FixedDelay(delay)) };
    let timing = Some(pb::Timing { include: vec![rule], ..Default::default() });
    let schedule = Some(pb::Schedule { timing, ..schedule() });
    let request = pb::CreateScheduleRequest { schedule, ..creation("team", "poll") };
    let name = alone.schedules().create_schedule(request).await.unwrap().into_inner().name;
    pass(&alone, 2 * MINUTE).await;
    let read = alone.schedules().get_schedule(pb::GetScheduleRequest { name }).await.unwrap().into_inner();
    assert_eq!((read.state(), read.status.unwrap().due_count), (pb::schedule::State::Active, 1));
}
