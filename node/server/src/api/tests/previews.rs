//! Previews of timings, and the forecast of fires.

use std::time::Duration;

use belfry_proto::v1::account::Right;
use belfry_proto::v1::calendar_service_client::CalendarServiceClient;
use pb::calendar_use::Mode;

use super::access::Guarded;
use super::report::{minutely, pass, start};
use super::*;

fn cron(expression: &str) -> pb::Timing {
    let cron = pb::Cron { expression: expression.into(), ..Default::default() };
    pb::Timing { include: vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }], ..Default::default() }
}

async fn preview(
    alone: &Alone,
    id: &str,
    count: i32,
    timing: pb::Timing,
) -> Result<pb::TimingPreview, Status> {
    let request = pb::PreviewTimingRequest {
        parent: "namespaces/team".into(),
        timing: Some(timing),
        schedule_id: id.into(),
        count,
        from_time: Some(prost_types::Timestamp { seconds: 1_795_399_200, nanos: 0 }),
    };
    alone.schedules().preview_timing(request).await.map(tonic::Response::into_inner)
}

async fn freeze(alone: &Alone, name: &str) {
    let period = pb::calendar::Period { start: "2026-11-25T00:00".into(), end: "2026-11-26T00:00".into() };
    let calendar = pb::Calendar {
        name: format!("namespaces/team/calendars/{name}"),
        periods: vec![period],
        ..Default::default()
    };
    let request = pb::PutCalendarRequest { calendar: Some(calendar), ..Default::default() };
    CalendarServiceClient::new(alone.channel.clone()).put_calendar(request).await.unwrap();
}

#[belfry_limit::test(paused)]
async fn a_preview_says_what_an_edit_changes() {
    let alone = Alone::start().await;
    let daily = pb::Schedule { timing: Some(cron("0 9 * * *")), ..schedule() };
    let request = pb::CreateScheduleRequest { schedule: Some(daily), ..creation("team", "invoices") };
    alone.schedules().create_schedule(request).await.unwrap();
    // From Monday, 2026-11-23T02:00:00Z.
    let weekly = preview(&alone, "invoices", 1, cron("0 9 * * 3")).await.unwrap();
    assert_eq!(weekly.description, "At 09:00 on Wednesday in UTC.");
    assert_eq!(weekly.fires[0].local_time, "Wed 2026-11-25 09:00:00 UTC");
    assert_eq!((weekly.added.len(), weekly.removed.len()), (0, 2));
    let alone_from_others = preview(&alone, "new", 3, cron("0 9 * * 3")).await.unwrap();
    assert_eq!((alone_from_others.fires.len(), alone_from_others.removed.len()), (3, 0));

    freeze(&alone, "release").await;
    let used = |calendar: &str| pb::CalendarUse { calendar: calendar.into(), mode: Mode::Freeze.into() };
    let frozen = pb::Timing { calendars: vec![used("release")], ..cron("0 9 * * *") };
    let notes = preview(&alone, "", 3, frozen).await.unwrap().fires;
    assert_eq!(notes.iter().map(|fire| fire.note.is_empty()).collect::<Vec<_>>(), [true, true, false]);
    assert!(notes[2].note.contains("calendar release freezes it"), "{}", notes[2].note);

    for (timing, count, wrong) in [
        (cron("0 25 * * *"), 0, "timing.include[0].cron.expression"),
        (pb::Timing::default(), 0, "timing.include"),
        (pb::Timing { calendars: vec![used("typo")], ..cron("@daily") }, 0, "timing.calendars[0].calendar"),
        (cron("@daily"), -1, "count"),
    ] {
        assert_eq!(fields(&preview(&alone, "", count, timing).await.unwrap_err()), [wrong]);
    }
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_forecast_counts_fires_by_minute_and_pool() {
    let alone = start().await;
    let forecast = async |parent: &str| {
        let request = pb::ForecastFiresRequest { parent: parent.into(), whole_day: false };
        alone.runs().forecast_fires(request).await.unwrap().into_inner()
    };
    let empty = forecast("namespaces/-").await;
    assert_eq!(empty.pools, []);
    let from = empty.from_time.unwrap().seconds;
    minutely(&alone, "team", "one", &[]).await;
    minutely(&alone, "team", "two", &[]).await;
    minutely(&alone, "other", "one", &[]).await;
    minutely(&alone, "other", "paused", &[]).await;
    let pause = pb::PauseScheduleRequest {
        name: "namespaces/other/schedules/paused".into(),
        reason: "x".into(),
        ..Default::default()
    };
    alone.schedules().pause_schedule(pause).await.unwrap();
    let timing = pb::Timing {
        spread: Some(prost_types::Duration { seconds: 30, nanos: 0 }),
        ..cron(&format!("{} * * * *", (from / 60 + 30) % 60))
    };
    let hourly = pb::Schedule { timing: Some(timing), pool: "db".into(), ..schedule() };
    let request = pb::CreateScheduleRequest { schedule: Some(hourly), ..creation("team", "hourly") };
    alone.schedules().create_schedule(request).await.unwrap();

    let all = forecast("namespaces/-").await;
    assert_eq!((all.from_time.unwrap().seconds, from % 60, all.partial), (from, 0, false));
    let pools: Vec<_> = all.pools.iter().map(|pool| pool.pool.as_str()).collect();
    assert_eq!(pools, ["db", "default"]);
    // The current minute has begun, and its instants have passed.
    assert_eq!(all.pools[1].counts, [vec![0], vec![3; 59]].concat());
    let hourly: Vec<_> = (0..60).filter(|minute| all.pools[0].counts[*minute] > 0).collect();
    assert_eq!(hourly, [30]);
    assert_eq!(forecast("namespaces/other").await.pools[0].counts[1], 1);
    let names = |step: &pb::fire_forecast::Names| -> Vec<_> {
        step.schedules.iter().map(|name| crate::names::short(name)).collect()
    };
    assert_eq!(
        names(&all.steps[30]),
        ["team/hourly", "other/one", "team/one", "team/two"],
        "the rarest first"
    );

    let request = pb::ForecastFiresRequest { parent: "namespaces/-".into(), whole_day: true };
    let day = alone.runs().forecast_fires(request).await.unwrap().into_inner();
    assert_eq!((day.from_time.unwrap().seconds, day.step.unwrap().seconds), (from - from % 1800, 1800));
    assert_eq!((day.pools[0].counts.iter().sum::<u32>(), &day.pools[1].counts[1..]), (24, &[90; 47][..]));
    assert_eq!([day.steps[1].schedule_count, day.steps[2].schedule_count], [4, 3]);
    pass(&alone, Duration::from_secs(60)).await;
    assert_eq!(forecast("namespaces/-").await.from_time.unwrap().seconds, from + 60);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn timings_are_previewed_and_forecast_for_those_who_may_view_them() {
    let guarded = Guarded::start().await;
    let viewer = guarded.account("viewer", &[("team", Right::View)], &[]).await;
    for (namespace, allowed) in [("team", true), ("other", false), ("-", false)] {
        let parent = format!("namespaces/{namespace}");
        let forecast = pb::ForecastFiresRequest { parent: parent.clone(), whole_day: false };
        let forecast = RunServiceClient::new(guarded.by(&viewer)).forecast_fires(forecast).await;
        assert_eq!(forecast.is_ok(), namespace != "other", "{parent}: {forecast:?}");
        let preview = pb::PreviewTimingRequest { parent, timing: Some(yearly()), ..Default::default() };
        let preview = guarded.schedules_by(&viewer).preview_timing(preview).await;
        assert_eq!(preview.is_ok(), allowed, "{preview:?}");
    }
    guarded.alone.stop().await;
}
