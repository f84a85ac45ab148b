//! Deadlines before they are at risk, and after they were missed.

use std::time::Duration;

use belfry_diagnosis::incidents::ChannelSettings;
use belfry_diagnosis::{deadline, late_notices};
use belfry_internal::ChannelMemory;
use pb::fact::Kind;

use super::done::{Site, declared, with_items};
use super::liveness::listener;
use super::notify::{put, webhook};
use super::*;

fn name(id: &str) -> String {
    format!("namespaces/team/schedules/{id}")
}

async fn why(alone: &Alone, id: &str) -> pb::RunExplanation {
    let request = pb::ExplainRunRequest { name: name(id), ..Default::default() };
    alone.runs().explain_run(request).await.unwrap().into_inner()
}

async fn status(alone: &Alone, id: &str) -> pb::DeadlineStatus {
    let schedule = alone.schedules().get_schedule(pb::GetScheduleRequest { name: name(id) }).await;
    *schedule.unwrap().into_inner().status.unwrap().deadline.unwrap()
}

/// The messages that a channel without incidents sends within the next half minute.
fn told(alone: &Alone, memory: &mut ChannelMemory) -> Vec<String> {
    for seconds in [0, 30] {
        let now = alone.clock.now().plus(Duration::from_secs(seconds));
        alone.replica().read(|state| late_notices::read(memory, state, &|_| true, now));
        late_notices::announce(memory, ChannelSettings::default(), now);
    }
    memory.outbox.drain(..).map(|notice| notice.text).collect()
}

/// Checks DONE-3.
#[belfry_limit::test(paused)]
async fn a_late_end_outlasts_an_edit_and_a_restart() {
    let mut site = Site::with(vec![declared("load", "0 2 * * *", &[], Some(60))]).await;
    site.at(0, 2, 0).await;
    site.work(1, 75).await;
    let schedule = Some(declared("load", "0 2 * * *", &[], Some(120)));
    let edit = pb::UpdateScheduleRequest { schedule, ..Default::default() };
    site.alone.schedules().update_schedule(edit).await.unwrap();
    drop(site.hand);
    let alone = site.alone.be_away_for(0).await;

    let answer = why(&alone, "load").await;
    assert!(answer.headline.ends_with("The work ended 15m after its deadline."), "{}", answer.headline);
    assert_eq!(deadline::in_words(answer.run.unwrap().missed_deadline.unwrap().lateness), "15m");
    for strict in [false, true] {
        let request = pb::ReportRunsRequest { parent: name("load"), strict, ..Default::default() };
        let report = alone.runs().report_runs(request).await.unwrap().into_inner().schedules.remove(0);
        assert_eq!((report.missed_deadline_count, report.discrepancy_count), (1, u64::from(strict)));
        assert_eq!(deadline::in_words(report.deadline_lateness_max), "15m");
    }
    let mut memory = ChannelMemory::default();
    assert_eq!(
        told(&alone, &mut memory),
        ["team/load was due at Fri 2027-01-15 03:00:00 UTC and ended 15m late"]
    );
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn a_repair_and_its_chain_are_late_but_a_repeat_of_done_work_is_not() {
    let chain =
        vec![declared("load", "0 2 * * *", &[], Some(60)), declared("publish", "", &["load"], Some(90))];
    let mut site = Site::with(chain).await;
    site.at(0, 2, 0).await;
    site.fail().await;
    site.at(0, 4, 0).await;
    let (hook, url) = listener().await;
    put(&site.alone, webhook("own", &url)).await.unwrap();
    assert_eq!(site.heard(&hook).await["event"], "incident.opened");
    // The wait for the message has moved the clock.
    site.at(0, 5, 0).await;
    let repair = pb::RepairRequest {
        parent: "namespaces/team".into(),
        schedules: vec!["load".into()],
        reason: "fixed".into(),
        ..Default::default()
    };
    pb::repair_service_client::RepairServiceClient::new(site.alone.channel.clone())
        .repair(repair)
        .await
        .unwrap();
    site.work(1, 10).await;
    site.work(1, 10).await;
    // Checks DONE-4.
    let mut message = site.heard(&hook).await;
    while message["event"] == "incident.updated" {
        message = site.heard(&hook).await;
    }
    assert_eq!(message["event"], "incident.resolved");
    assert!(
        message["text"].as_str().unwrap().ends_with("ended 2h10m late (and 1 more late run)"),
        "{message}"
    );
    let name = why(&site.alone, "publish").await.run.unwrap().name;
    let repeat = pb::RepeatRunRequest { name, reason: "once more".into(), ..Default::default() };
    site.alone.runs().repeat_run(repeat).await.unwrap();
    site.work(1, 10).await;
    for (id, lateness) in [("load", "2h10m"), ("publish", "1h50m")] {
        assert_eq!(status(&site.alone, id).await.missed_count, 1);
        let headline = why(&site.alone, id).await.headline;
        assert!(headline.ends_with(&format!("ended {lateness} after its deadline.")), "{headline}");
    }
    site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn late_items_are_one_message() {
    let mut site = Site::with(vec![with_items(1, Some(60))]).await;
    site.at(0, 2, 0).await;
    for _item in 0..4 {
        site.work(1, 30).await;
    }
    assert_eq!(status(&site.alone, "vacuum").await.missed_count, 2);
    let said = told(&site.alone, &mut ChannelMemory::default());
    assert!(said.len() == 1 && said[0].ends_with("ended 1h late (and 1 more late run)"), "{said:?}");
    site.alone.stop().await;
}

/// Checks DONE-4.
#[belfry_limit::test(paused)]
async fn a_schedule_that_is_always_late_sends_a_count_and_delays_no_other() {
    let both =
        vec![declared("sync", "0 * * * *", &[], Some(1)), declared("close", "30 9 * * *", &[], Some(4))];
    let mut site = Site::with(both).await;
    let mut memory = ChannelMemory::default();
    let mut said = Vec::new();
    for (hour, minute) in (1..=9).map(|hour| (hour, 0)).chain([(9, 30)]) {
        site.at(0, hour, minute).await;
        site.work(1, 5).await;
        said.extend(told(&site.alone, &mut memory));
    }
    let expected = [
        "team/sync was due at Fri 2027-01-15 01:01:00 UTC and ended 4m late",
        "team/sync was due at Fri 2027-01-15 07:01:00 UTC and ended 4m late (and 5 more late runs)",
        "team/close was due at Fri 2027-01-15 09:34:00 UTC and ended 1m late (and 2 more late runs)",
    ];
    assert_eq!(said, expected);
    site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_deadline_and_the_expected_end_show_before_there_is_a_risk() {
    let chain = vec![declared("load", "0 2 * * *", &[], None), declared("publish", "", &["load"], Some(240))];
    let mut site = Site::with(chain).await;
    let minutes_of_day = async |alone: &Alone| {
        let status = status(alone, "publish").await;
        let times = [status.expected_end_time, status.due_time];
        let facts = why(alone, "publish").await.facts;
        let time_of = |kind: Kind| facts.iter().find(|fact| fact.kind() == kind).and_then(|fact| fact.time);
        assert_eq!([Kind::ExpectedEnd, Kind::Deadline].map(time_of), times);
        times.map(|time| time.map(|time| time.seconds % 86_400 / 60))
    };
    assert_eq!(minutes_of_day(&site.alone).await, [None, Some(360)]);
    for day in 0..5 {
        site.at(day, 2, 0).await;
        site.work(1, 20).await;
        site.work(1, 30).await;
    }
    assert_eq!(minutes_of_day(&site.alone).await, [Some(170), Some(360)]);
    site.at(5, 2, 30).await;
    assert_eq!(minutes_of_day(&site.alone).await, [Some(200), Some(360)]);
    site.fail().await;
    // Without a repair, tomorrow's run does the work.
    let failed = status(&site.alone, "publish").await;
    let late_by = failed.expected_end_time.unwrap().seconds - failed.due_time.unwrap().seconds;
    assert_eq!(late_by / 60, 24 * 60 + 170 - 360);
    site.alone.stop().await;
}
