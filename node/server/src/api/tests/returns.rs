//! Checks RETURN-1: a schedule that is deleted and created again goes on from the deleted one.

use std::time::Duration;

use super::earned::{Desk, HOUR, MINUTE, NAME, TEAM, assert_has, every};
use super::freezes::freeze;
use super::hand::Hand;
use super::report::pass;
use super::*;

impl Desk {
    /// Deletes the schedule, creates it again after a time, and returns the warnings of the answer.
    async fn recreate(&self, after: Duration, change: impl FnOnce(&mut pb::Schedule)) -> String {
        let pb::Schedule { timing, liveness, each, .. } = self.alone.get(NAME).await;
        let mut schedule = pb::Schedule { timing, liveness, each, ..schedule() };
        change(&mut schedule);
        let request = pb::DeleteScheduleRequest { name: NAME.into(), ..Default::default() };
        self.alone.schedules().delete_schedule(request).await.unwrap();
        pass(&self.alone, after).await;
        let request = pb::CreateScheduleRequest { schedule: Some(schedule), ..creation("team", "pay") };
        let made = self.alone.schedules().create_schedule(request).await.unwrap().into_inner();
        tokio::time::sleep(Duration::from_secs(2)).await;
        made.status.unwrap().warnings.join(" ")
    }
}

#[belfry_limit::test(paused)]
async fn slip_1_a_schedule_that_is_created_again_owes_the_instants_in_between() {
    for owes in [pb::Owes::Each, pb::Owes::Unspecified, pb::Owes::Latest] {
        let liveness = Some(pb::Liveness { owes: owes.into(), ..Default::default() });
        let mut desk = Desk::start(HOUR, |it| it.liveness = liveness).await;
        pass(&desk.alone, HOUR).await;
        let first = desk.succeed().await;
        assert_eq!(desk.recreate(10 * MINUTE, |_| {}).await, "", "no instant has passed");
        let notes = desk.recreate(2 * HOUR, |_| {}).await;
        assert_eq!(desk.attention().await.all_clear, owes == pb::Owes::Latest, "{notes}");
        if owes == pb::Owes::Latest {
            assert_eq!(notes, "");
        } else {
            assert_has(&notes, "That work is owed");
            assert_eq!(desk.alone.get(NAME).await.status.unwrap().owed_count, 2);
            desk.repair(pb::RepairRequest::default()).await;
            assert_eq!(desk.succeed().await.window_start_unix_ms, first.nominal_unix_ms);
        }
        desk.alone.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn return_1_a_take_over_covers_none_of_the_time_since_its_give_back() {
    let liveness = Some(pb::Liveness { owes: pb::Owes::Latest.into(), ..Default::default() });
    let mut desk = Desk::start(HOUR, |it| it.liveness = liveness).await;
    pass(&desk.alone, HOUR).await;
    let last = desk.succeed().await;
    let (reason, kind) = ("imported from a crontab".to_owned(), pb::pause::Kind::TakeOver.into());
    desk.recreate(2 * HOUR, |it| it.pause = Some(pb::Pause { reason, kind, ..Default::default() })).await;
    let resume = pb::ResumeScheduleRequest { name: NAME.into(), ..Default::default() };
    desk.alone.schedules().resume_schedule(resume).await.unwrap();
    pass(&desk.alone, HOUR).await;
    let next = desk.succeed().await;
    assert_eq!(next.window_start_unix_ms, last.nominal_unix_ms + 2 * 3_600_000);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn slip_1_a_downstream_schedule_that_is_created_again_owes_the_instants_in_between() {
    let mut desk = Desk::start(HOUR, |_| {}).await;
    let after = vec![pb::After { schedule: "pay".into(), ..Default::default() }];
    let liveness = Some(pb::Liveness { owes: pb::Owes::Each.into(), ..Default::default() });
    let schedule = Some(pb::Schedule { after, liveness, timing: None, ..schedule() });
    let create = pb::CreateScheduleRequest { schedule, ..creation("team", "post") };
    desk.alone.schedules().create_schedule(create.clone()).await.unwrap();
    pass(&desk.alone, HOUR).await;
    let mut ends = vec![desk.succeed().await.nominal_unix_ms];
    desk.succeed().await;
    let request = pb::DeleteScheduleRequest { name: format!("{TEAM}/schedules/post"), ..Default::default() };
    desk.alone.schedules().delete_schedule(request).await.unwrap();
    for _ in 0..2 {
        pass(&desk.alone, HOUR).await;
        ends.push(desk.succeed().await.nominal_unix_ms);
    }
    // The present timing upstream has had none of those instants.
    desk.edit(|it| it.timing = every(1000 * HOUR, 500 * HOUR)).await;
    let made = desk.alone.schedules().create_schedule(create).await.unwrap().into_inner();
    assert_has(&made.status.unwrap().warnings.join(" "), "That work is owed");
    assert_has(&desk.repair(pb::RepairRequest::default()).await.summary, "Plan: 2 owed periods, 2 runs.");
    for window in ends.windows(2) {
        let run = desk.succeed().await;
        assert_eq!([run.window_start_unix_ms, run.nominal_unix_ms], window);
    }
    assert!(desk.attention().await.all_clear);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn return_1_windows_join_within_a_week_and_only_missed_instants_of_the_same_pace_are_owed() {
    let day = 24 * HOUR;
    for (after, period, phase) in
        [(2 * HOUR, 10 * MINUTE, 0), (2 * MINUTE, HOUR, 1), (8 * day + 2 * MINUTE, HOUR, 59)]
    {
        let mut desk = Desk::start(HOUR, |it| it.liveness = None).await;
        pass(&desk.alone, HOUR).await;
        let first = desk.succeed().await;
        let notes = desk.recreate(after, |it| it.timing = every(period, phase * MINUTE)).await;
        assert_eq!(notes.starts_with("No run of team/pay covers the time from"), after > day, "{notes}");
        assert_eq!(desk.alone.get(NAME).await.status.unwrap().owed_count, 0, "{notes}");
        pass(&desk.alone, period).await;
        assert_eq!(desk.succeed().await.window_start_unix_ms == first.nominal_unix_ms, after < day);
        desk.alone.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn return_1_an_edit_before_the_deletion_invents_no_work_and_hides_no_second_instant() {
    let mut desk = Desk::start(HOUR, |it| it.liveness = None).await;
    pass(&desk.alone, HOUR).await;
    desk.succeed().await;
    assert_has(&desk.edit(|it| it.timing = every(HOUR, 10 * MINUTE)).await, "so it leaves out");
    assert_has(&desk.recreate(MINUTE, |_| {}).await, "so it leaves out");

    pass(&desk.alone, 35 * MINUTE).await;
    desk.edit(|it| it.timing = every(5 * MINUTE, Duration::ZERO)).await;
    assert_eq!(desk.recreate(MINUTE, |_| {}).await, "");
    assert!(desk.attention().await.all_clear);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn return_1_no_instant_is_left_out_for_a_failure_a_trigger_or_the_run_of_a_faster_timing() {
    let later = |it: &mut pb::Schedule| it.timing = every(HOUR, 10 * MINUTE);
    let mut desk = Desk::start(MINUTE, |it| it.liveness = None).await;
    pass(
        &desk.alone,
        HOUR - Duration::from_millis(desk.alone.clock.now().0.rem_euclid(3_600_000).unsigned_abs()),
    )
    .await;
    desk.succeed().await;
    pass(&desk.alone, MINUTE).await;
    desk.succeed().await;
    desk.edit(later).await;
    assert_eq!(desk.recreate(MINUTE, |_| {}).await, "");
    desk.alone.stop().await;

    let mut desk = Desk::start(HOUR, |it| it.liveness = None).await;
    pass(&desk.alone, HOUR).await;
    desk.work(pb::completion::Result::Failed, "the bank is down").await;
    assert_eq!(desk.recreate(MINUTE, later).await, "");
    desk.alone.stop().await;

    let policies =
        Some(pb::Policies { window_policy: pb::WindowPolicy::SinceSuccess.into(), ..Default::default() });
    let mut desk = Desk::start(HOUR, |it| (it.liveness, it.policies) = (None, policies.clone())).await;
    pass(&desk.alone, 50 * MINUTE).await;
    let request = pb::TriggerScheduleRequest { name: NAME.into(), ..Default::default() };
    desk.alone.schedules().trigger_schedule(request).await.unwrap();
    desk.succeed().await;
    assert_eq!(desk.recreate(MINUTE, |it| it.policies = policies).await, "");
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn return_1_a_new_item_owes_nothing() {
    let listing = |items: [&str; 2]| {
        Some(Box::new(pb::Each { items: items.map(Into::into).into(), ..Default::default() }))
    };
    let desk = Desk::start(HOUR, |it| it.each = listing(["berlin", "lyon"])).await;
    pass(&desk.alone, HOUR).await;
    desk.recreate(2 * HOUR, |it| it.each = listing(["berlin", "oslo"])).await;
    for (item, count) in [("berlin", 2), ("oslo", 0)] {
        assert_eq!(
            desk.alone.get(&format!("{NAME}@{item}")).await.status.unwrap().owed_count,
            count,
            "{item}"
        );
    }
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn return_1_a_declared_schedule_has_a_whole_first_period_and_owes_the_time_after_its_deletion() {
    let mut desk = Desk::start(HOUR, |it| it.timing = every(1000 * HOUR, Duration::ZERO)).await;
    let schedule = Some(pb::Schedule { timing: every(HOUR, Duration::ZERO), ..schedule() });
    let after = vec![pb::After { schedule: "post".into(), ..Default::default() }];
    let link = Some(pb::Schedule { after, timing: None, ..super::schedule() });
    let member = |(id, schedule): (&str, _)| pb::DeclaredSchedule {
        schedule_id: id.into(),
        schedule,
        ..Default::default()
    };
    let schedules = [("post", schedule), ("mail", link)].map(member).into();
    let set = pb::DeclareSchedulesRequest {
        name: format!("{TEAM}/owners/shop"),
        schedules,
        version: 1,
        ..Default::default()
    };
    let mut owners = pb::owner_service_client::OwnerServiceClient::new(desk.alone.channel.clone());
    owners.declare_schedules(set.clone()).await.unwrap();
    pass(&desk.alone, HOUR).await;
    let first = desk.succeed().await;
    assert_eq!(first.nominal_unix_ms - first.window_start_unix_ms, 3_600_000);

    desk.succeed().await;
    let names = ["mail", "post"].map(|id| format!("{TEAM}/schedules/{id}"));
    for name in names.clone() {
        desk.alone
            .schedules()
            .delete_schedule(pb::DeleteScheduleRequest { name, ..Default::default() })
            .await
            .unwrap();
    }
    pass(&desk.alone, 2 * HOUR).await;
    owners.declare_schedules(pb::DeclareSchedulesRequest { version: 2, ..set }).await.unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(desk.alone.get(&names[1]).await.status.unwrap().owed_count, 2);
    desk.repair(pb::RepairRequest::default()).await;
    for name in names.iter().rev() {
        let run = desk.succeed().await;
        assert_eq!(
            (run.run.starts_with(name), run.window_start_unix_ms),
            (true, first.nominal_unix_ms),
            "{run:?}"
        );
    }
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn slip_5_a_schedule_that_is_created_again_runs_each_period_once() {
    let each = pb::Each { items: vec!["berlin".into()], ..Default::default() };
    for each in [None, Some(Box::new(each))] {
        let mut desk = Desk::start(HOUR, |it| (it.liveness, it.each) = (None, each)).await;
        let (executor_id, handlers) = ("hand".into(), vec!["bill".into()]);
        let hello = pb::Hello { executor_id, handlers, slots: 1, knows_items: true, ..Default::default() };
        desk.hand = Hand::dial_with(desk.alone.channel.clone(), hello).await;
        pass(&desk.alone, HOUR).await;
        let first = desk.succeed().await;
        // The second one replaces a schedule that has had no instant.
        for _ in 0..2 {
            assert_has(
                &desk.recreate(MINUTE, |it| it.timing = every(HOUR, 10 * MINUTE)).await,
                "so it leaves out",
            );
        }
        // This has the next instant computed anew.
        freeze(&desk.alone, -30, -10).await;
        pass(&desk.alone, 70 * MINUTE).await;
        let next = desk.succeed().await;
        assert_eq!(next.window_start_unix_ms, first.nominal_unix_ms);
        assert_eq!((next.nominal_unix_ms - first.nominal_unix_ms, next.merged_count), (70 * 60_000, 0));

        pass(&desk.alone, 53 * MINUTE).await;
        let notes = desk.recreate(Duration::ZERO, |it| it.timing = every(HOUR, MINUTE)).await;
        assert_has(&notes, "which has passed. That work is owed");
        assert_has(&desk.plan().await.summary, "Plan: 1 owed period, 1 run.");
        desk.alone.stop().await;
    }
}
