//! The shares of two callers, and the budgets of searches.

use belfry_proto::v1::account::Right;
use belfry_proto::v1::backfill_service_client::BackfillServiceClient;
use belfry_proto::v1::calendar_service_client::CalendarServiceClient;
use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use tokio::time::timeout;
use tonic::body::Body;
use tower::ServiceExt as _;

use super::access::Guarded;
use super::*;
use crate::api::encode::timestamp;
use crate::shares::Party;

const HOUR: i64 = 3_600_000;
/// Half past midnight, UTC.
const NOW: UnixMillis = UnixMillis(1_795_392_000_000 + HOUR / 2);

/// Fires at each full hour, and says so the long way: every second, without nearly all of them. The number makes it differ
/// from others.
fn costly(number: i64) -> pb::Timing {
    let rule = |expression: &str| {
        let cron = pb::Cron { expression: expression.into(), ..Default::default() };
        pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }
    };
    pb::Timing {
        include: vec![rule("* * * * * *")],
        exclude: ["1-59/2 * * * * *", "2-58/2 * * * * *", "0 1-59 * * * *"].map(rule).into(),
        end_time: Some(timestamp(UnixMillis(NOW.0 + 10_000 * HOUR + number * 1000))),
        ..Default::default()
    }
}

async fn create_costly(alone: &Alone, id: &str, timing: pb::Timing) -> pb::Schedule {
    let schedule = Some(pb::Schedule { timing: Some(timing), ..schedule() });
    let request = pb::CreateScheduleRequest { schedule, ..creation("greedy", id) };
    alone.schedules().create_schedule(request).await.unwrap().into_inner()
}

async fn at_a_fixed_time() -> Alone {
    Alone::start_by(Arc::new(StillClock(NOW)), |_| {}).await
}

#[belfry_limit::test(paused)]
async fn share_1_an_account_leaves_watches_for_the_others() {
    let guarded = Guarded::start_by(|config| config.limits.watchers_max = 8).await;
    let watch = async |token: &str, namespace: &str| {
        let parent = format!("namespaces/{namespace}/schedules/-");
        let request = pb::WatchSchedulesRequest { parent, ..Default::default() };
        guarded.schedules_by(token).watch_schedules(request).await
    };
    let anna = guarded.account("anna", &[("a", Right::View)], &[]).await;
    let ben = guarded.account("ben", &[("b", Right::View)], &[]).await;
    let mut open = Vec::new();
    for _ in 0..4 {
        open.push(watch(&anna, "a").await.unwrap());
    }
    let refused = watch(&anna, "a").await.unwrap_err();
    assert_eq!(told(&refused), (Code::ResourceExhausted, "TOO_MANY_WATCHERS".into()));
    assert!(refused.message().contains("has 4 open watches, which is its share"), "{refused}");
    watch(&ben, "b").await.unwrap();
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn bytes_1_bodies_that_never_arrive_use_up_the_share_of_their_sender_only() {
    let guarded = Guarded::start().await;
    let (none, ben) =
        (guarded.account("none", &[], &[]).await, guarded.account("ben", &[("b", Right::Edit)], &[]).await);
    let unfinished = |_| {
        // The head of a message of 16 MiB.
        let head = stream::iter([Ok::<_, Status>(Frame::data(Bytes::from_static(&[0, 1, 0, 0, 0])))]);
        let request = http::Request::post("http://belfry/belfry.v1.ScheduleService/CreateSchedule")
            .header("content-type", "application/grpc")
            .body(Body::new(StreamBody::new(head.chain(stream::pending()))));
        guarded.by(&none).oneshot(request.unwrap())
    };
    let mut answers = stream::iter(0..17).map(unfinished).buffer_unordered(17);
    let first = answers.next().await.unwrap().unwrap();
    let refused = Status::from_header_map(first.headers()).unwrap();
    assert_eq!(told(&refused), (Code::ResourceExhausted, "TOO_MANY_BYTES".into()));

    let payload = pb::HandlerTarget { handler: "h".into(), payload: vec![b'x'; 200_000].into() };
    let target = Some(pb::Target { target: Some(pb::target::Target::Handler(payload)) });
    let large = pb::CreateScheduleRequest {
        schedule: Some(pb::Schedule { target, ..schedule() }),
        ..creation("b", "large")
    };
    guarded.schedules_by(&ben).create_schedule(large).await.unwrap();
    drop(answers);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn searches_of_one_call_end_at_their_budget() {
    let alone = at_a_fixed_time().await;
    let preview = async |count| {
        let (parent, timing) = ("namespaces/greedy".to_owned(), Some(costly(0)));
        alone
            .schedules()
            .preview_timing(pb::PreviewTimingRequest { parent, timing, count, ..Default::default() })
            .await
    };
    assert_eq!(preview(10).await.unwrap().into_inner().fires.len(), 10);
    assert_eq!(fields(&preview(1000).await.unwrap_err()), ["count"]);

    let created = create_costly(&alone, "hourly", costly(0)).await;
    let backfill = pb::Backfill {
        start_time: Some(timestamp(UnixMillis(NOW.0 - 1000 * HOUR))),
        end_time: Some(timestamp(NOW)),
        reason: "everything".into(),
        ..Default::default()
    };
    let request =
        pb::CreateBackfillRequest { parent: created.name, backfill: Some(backfill), ..Default::default() };
    let refused =
        BackfillServiceClient::new(alone.channel.clone()).create_backfill(request).await.unwrap_err();
    assert!(refused.message().contains("too costly to find"), "{refused}");
    alone.stop().await;
}

/// SEARCH-1: each instant gets one row, also behind a backlog and after a change of a calendar.
#[belfry_limit::test(paused)]
async fn schedules_with_costly_timings_fire_beside_the_ticker() {
    let alone = at_a_fixed_time().await;
    let close = async |alone: &Alone, start: &str, end: &str| {
        let periods = vec![pb::calendar::Period { start: start.into(), end: end.into() }];
        let name = "namespaces/greedy/calendars/closed".to_owned();
        let calendar = Some(pb::Calendar { name, periods, ..Default::default() });
        let request = pb::PutCalendarRequest { calendar, ..Default::default() };
        CalendarServiceClient::new(alone.channel.clone()).put_calendar(request).await.unwrap();
    };
    close(&alone, "2030-01-01T00:00", "2030-01-02T00:00").await;
    for number in 0..5 {
        let mode = pb::calendar_use::Mode::Exclude.into();
        let calendars = vec![pb::CalendarUse { calendar: "closed".into(), mode }];
        create_costly(&alone, &format!("s{number}"), pb::Timing { calendars, ..costly(number) }).await;
    }
    close(&alone, "2026-11-23T00:45", "2026-11-23T01:15").await;
    alone.until(|state| state.outdated().next().is_none()).await;

    let alone = alone.be_away_for(4 * HOUR).await;
    alone.until(|state| state.due().until(UnixMillis(NOW.0 + 4 * HOUR)).next().is_none()).await;
    let hours = alone.replica().read(|state| {
        let of = |id| state.rows_from(id, UnixMillis(0)).map(|run| run.nominal_at.0 / HOUR % 24).collect();
        state.schedule_ids_from(Default::default()).map(of).collect::<Vec<Vec<_>>>()
    });
    assert_eq!(hours, vec![[2, 3, 4]; 5]);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn reads_1_long_reads_wait_while_all_turns_are_taken() {
    let alone = Alone::start().await;
    let (runs, parent) = (|| alone.runs(), || "namespaces/-".to_owned());
    let answered = async || {
        let timeline = pb::GetTimelineRequest { parent: parent(), ..Default::default() };
        let forecast = pb::ForecastFiresRequest { parent: parent(), whole_day: true };
        let attention = pb::GetAttentionRequest { parent: parent(), ..Default::default() };
        let patience = std::time::Duration::from_secs(1);
        [
            timeout(patience, runs().get_timeline(timeline)).await.map(Result::unwrap).is_ok(),
            timeout(patience, runs().forecast_fires(forecast)).await.map(Result::unwrap).is_ok(),
            timeout(patience, runs().get_attention(attention)).await.map(Result::unwrap).is_ok(),
        ]
    };
    let turn = || alone.node.long_reads.turn(Party::Anybody).now_or_never();
    let all_turns: Vec<_> = std::iter::from_fn(turn).collect();
    assert_eq!(answered().await, [false; 3]);
    drop(all_turns);
    assert_eq!(answered().await, [true; 3]);
    alone.stop().await;
}
