//! Schedules that take over from another scheduler, and those that follow a CronJob.

use std::time::Duration;

use belfry_schedule::{CRON_JOB, timestamp};

use super::hand::Hand;
use super::report::{pass, start};
use super::*;

const NAME: &str = "namespaces/team/schedules/report";
const MINUTE_MS: i64 = 60_000;

/// Creates a schedule of every minute, whose former scheduler has run the instant `after`.
async fn take_over(alone: &Alone, after: i64) -> pb::Schedule {
    let cron = pb::Cron { expression: "* * * * *".into(), ..Default::default() };
    let include = vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }];
    let timing = Some(pb::Timing { include, ..Default::default() });
    let schedule = Some(pb::Schedule { timing, target: Some(handler(CRON_JOB)), ..schedule() });
    let request = pb::CreateScheduleRequest {
        schedule,
        after_time: Some(timestamp(after)),
        ..creation("team", "report")
    };
    let created = alone.schedules().create_schedule(request).await.unwrap().into_inner();
    pass(alone, Duration::ZERO).await;
    created
}

fn this_minute(alone: &Alone) -> i64 {
    alone.clock.now().0 / MINUTE_MS * MINUTE_MS
}

/// The nominal times of the rows of the present schedule.
fn rows(alone: &Alone) -> Vec<i64> {
    alone.replica().read(|state| {
        let schedule = state.schedule_named(&belfry_core::ScheduleKey::new("team", "report")).unwrap();
        state.rows(schedule.id).map(|run| run.nominal_at.0).collect()
    })
}

#[belfry_limit::test(paused)]
async fn instants_since_the_last_one_of_the_former_scheduler_are_late_and_not_lost() {
    let alone = start().await;
    let now = this_minute(&alone);
    take_over(&alone, now - 3 * MINUTE_MS).await;
    assert_eq!(rows(&alone), [now - 2 * MINUTE_MS, now - MINUTE_MS, now]);
    let grants = Hand::dial(&alone, CRON_JOB, 1).await.take(1).await;
    assert_eq!((grants[0].nominal_unix_ms, grants[0].merged_count, grants[0].alone), (now, 2, true));
}

#[belfry_limit::test(paused)]
async fn only_the_newest_passed_instants_are_taken_over() {
    let alone = start().await;
    let now = this_minute(&alone);
    take_over(&alone, 0).await;
    let counted = alone.get(NAME).await.status.unwrap();
    assert_eq!((counted.not_started_count, counted.due_count), (999, 1));
    assert_eq!(rows(&alone).last(), Some(&now));
}

#[belfry_limit::test(paused)]
async fn an_instant_of_a_deleted_namesake_runs_again_only_if_the_deletion_took_it_back() {
    let alone = start().await;
    let first = this_minute(&alone);
    take_over(&alone, first - MINUTE_MS).await;
    let mut hand = Hand::dial(&alone, CRON_JOB, 1).await;
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    hand.succeed(&leases).await;
    pass(&alone, Duration::from_secs(60)).await;
    alone.delete(NAME).await;

    take_over(&alone, first - 5 * MINUTE_MS).await;
    assert_eq!(rows(&alone), [first + MINUTE_MS]);
}

#[belfry_limit::test(paused)]
async fn a_last_instant_that_is_ahead_of_the_clock_does_not_run_again() {
    let alone = start().await;
    let next = this_minute(&alone) + MINUTE_MS;
    let created = take_over(&alone, next).await;
    assert_eq!(created.status.unwrap().next_times[0], timestamp(next + MINUTE_MS));
}

#[belfry_limit::test(paused)]
async fn only_its_cron_job_changes_an_adopted_schedule_but_for_the_pool() {
    let alone = start().await;
    let stored = take_over(&alone, this_minute(&alone)).await;
    let update = |schedule, from_cron_job| pb::UpdateScheduleRequest {
        schedule: Some(pb::Schedule { etag: String::new(), ..schedule }),
        from_cron_job,
        ..Default::default()
    };
    let edited = pb::Schedule { target: Some(handler("other")), ..stored.clone() };
    let refused = alone.schedules().update_schedule(update(edited.clone(), false)).await.unwrap_err();
    assert_eq!(told(&refused), (Code::FailedPrecondition, "ADOPTED".into()));
    let batch = pb::BatchUpdateSchedulesRequest { requests: vec![update(edited, false)] };
    alone.schedules().batch_update_schedules(batch).await.unwrap();
    assert_eq!(alone.get(NAME).await.etag, stored.etag);

    let moved = pb::Schedule { pool: "other".into(), ..stored.clone() };
    assert_eq!(
        alone.schedules().update_schedule(update(moved, false)).await.unwrap().into_inner().pool,
        "other"
    );
    let copied = pb::Schedule { priority: 9, ..stored };
    assert_eq!(
        alone.schedules().update_schedule(update(copied, true)).await.unwrap().into_inner().priority,
        9
    );
}
