//! `ReportRuns`: expected instants against actual runs.

use std::time::Duration;

use pb::discrepancy::Kind;
use pb::schedule_report::Outcomes;

use super::*;

const ALL: &str = "namespaces/-/schedules/-";
const MINUTE: Duration = Duration::from_secs(60);

pub(super) async fn minutely(
    alone: &Alone,
    namespace: &str,
    id: &str,
    labels: &[(&str, &str)],
) -> pb::Schedule {
    let every = prost_types::Duration { seconds: 60, nanos: 0 };
    let interval = pb::Interval { every: Some(every), phase: None };
    let rule = pb::Rule { rule: Some(pb::rule::Rule::Interval(interval)) };
    let timing = pb::Timing { include: vec![rule], ..Default::default() };
    let labels = labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let schedule = pb::Schedule { timing: Some(timing), labels, ..schedule() };
    let request = pb::CreateScheduleRequest { schedule: Some(schedule), ..creation(namespace, id) };
    alone.schedules().create_schedule(request).await.unwrap().into_inner()
}

/// A node whose clock stands just behind a full minute: none passes by itself while a test runs.
pub(super) async fn start() -> Alone {
    let alone = Alone::start().await;
    let now = crate::clock::Clock::now(&*alone.clock);
    alone.clock.step_ms(61_000 - now.0.rem_euclid(60_000));
    alone
}

/// Moves the clock on and waits until every instant has its row.
pub(super) async fn pass(alone: &Alone, by: Duration) {
    alone.clock.step_ms(i64::try_from(by.as_millis()).unwrap());
    let mut applied = alone.node.replica().applied();
    let now = crate::clock::Clock::now(&*alone.clock);
    while alone.node.replica().read(|state| state.due().until(now).next().is_some()) {
        applied.changed().await.unwrap();
    }
}

async fn report(alone: &Alone, request: pb::ReportRunsRequest) -> Result<Vec<pb::ScheduleReport>, Status> {
    let (mut request, mut schedules) = (request, Vec::new());
    loop {
        let page = alone.runs().report_runs(request.clone()).await?.into_inner();
        schedules.extend(page.schedules);
        if page.next_page_token.is_empty() {
            return Ok(schedules);
        }
        request.page_token = page.next_page_token;
    }
}

fn on(parent: &str) -> pb::ReportRunsRequest {
    pb::ReportRunsRequest { parent: parent.into(), ..Default::default() }
}

fn kinds(report: &pb::ScheduleReport) -> Vec<Kind> {
    report.discrepancies.iter().map(pb::Discrepancy::kind).collect()
}

#[belfry_limit::test(paused)]
async fn what_nobody_began_is_overdue_and_so_is_what_was_merged_into_it() {
    let alone = start().await;
    minutely(&alone, "team", "invoices", &[("team", "billing")]).await;
    minutely(&alone, "team", "quiet", &[]).await;
    let pause = pb::PauseScheduleRequest {
        name: "namespaces/team/schedules/quiet".into(),
        reason: "x".into(),
        ..Default::default()
    };
    alone.schedules().pause_schedule(pause).await.unwrap();
    alone.create("team", "yearly").await;
    alone.trigger("namespaces/team/schedules/yearly").await;
    pass(&alone, 3 * MINUTE).await;
    let fresh = report(&alone, on("namespaces/team/schedules/invoices")).await.unwrap();
    assert_eq!((fresh[0].expected_count, fresh[0].open_count, fresh[0].discrepancy_count), (3, 3, 0));
    assert!(fresh[0].created_inside_time.is_some() && fresh[0].ledger_start_time.is_none());

    pass(&alone, 8 * MINUTE).await;
    // The newest run stands for the merged ones, so its lateness counts from the first of them.
    let all = report(&alone, pb::ReportRunsRequest { page_size: 1, ..on(ALL) }).await.unwrap();
    assert_eq!(all.iter().map(|one| one.expected_count).collect::<Vec<_>>(), [11, 11, 0]);
    assert_eq!(all.iter().map(|one| one.discrepancy_count).collect::<Vec<_>>(), [11, 0, 1]);
    assert_eq!(kinds(&all[0])[0], Kind::Overdue);
    assert_eq!(all[0].outcomes, Some(Outcomes { bad: 11, ..Default::default() }));
    assert_eq!(all[1].outcomes, Some(Outcomes { skipped: 11, ..Default::default() }));
    // A triggered run that does not begin is overdue, too.
    assert_eq!((all[2].beside[0].state(), all[2].beside[0].count), (pb::run::State::Due, 1));
    assert_eq!((kinds(&all[2]), all[2].outcomes), (vec![Kind::Overdue], Some(Outcomes::default())));
    assert!(all[1].paused);
    let unclean =
        report(&alone, pb::ReportRunsRequest { only_discrepancies: true, ..on(ALL) }).await.unwrap();
    let counts = |one: &pb::ScheduleReport| (one.schedule.clone(), one.discrepancy_count);
    assert_eq!(unclean.iter().map(counts).collect::<Vec<_>>(), [counts(&all[0]), counts(&all[2])]);
    // Instants before all that were clean.
    let now = crate::clock::Clock::now(&*alone.clock).0 / 1000;
    let past = pb::ReportRunsRequest {
        to_time: Some(prost_types::Timestamp { seconds: now - 660, nanos: 0 }),
        ..on("namespaces/team/schedules/yearly")
    };
    assert!(report(&alone, past).await.unwrap().iter().all(|one| one.discrepancy_count == 0));

    let strict = pb::ReportRunsRequest { strict: true, only_discrepancies: true, ..on(ALL) };
    let strict = report(&alone, strict).await.unwrap();
    assert_eq!(strict.iter().map(|one| one.discrepancy_count).collect::<Vec<_>>(), [11, 11, 1]);
    assert_eq!(strict[1].discrepancies[0].reason(), pb::run::Reason::Paused);

    // Paused from here on, the newest one grows old.
    let pause = pb::PauseScheduleRequest {
        name: "namespaces/team/schedules/invoices".into(),
        reason: "x".into(),
        ..Default::default()
    };
    alone.schedules().pause_schedule(pause).await.unwrap();
    pass(&alone, 6 * MINUTE).await;
    let selected = pb::ReportRunsRequest { selector: "team=billing".into(), ..on(ALL) };
    let held = report(&alone, selected.clone()).await.unwrap();
    assert_eq!((held.len(), held[0].discrepancy_count, held[0].open_count), (1, 0, 11), "a pause holds it");
    let resume =
        pb::ResumeScheduleRequest { name: "namespaces/team/schedules/invoices".into(), ..Default::default() };
    alone.schedules().resume_schedule(resume).await.unwrap();
    let overdue = report(&alone, selected).await.unwrap();
    assert_eq!(overdue[0].discrepancy_count, 12);
    assert_eq!(kinds(&overdue[0])[..2], [Kind::Undecided, Kind::Overdue]);
    assert!(overdue[0].discrepancies[1].run.contains("/runs/"));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn what_somebody_ended_on_purpose_is_clean() {
    let alone = start().await;
    for id in ["gone", "stopped"] {
        minutely(&alone, "team", id, &[]).await;
    }
    pass(&alone, 7 * MINUTE).await;
    alone.delete("namespaces/team/schedules/gone").await;
    let stopped = report(&alone, on("namespaces/team/schedules/stopped")).await.unwrap();
    let name = stopped[0].discrepancies[0].run.clone();
    let cancel = pb::CancelRunRequest { name, reason: "wrong data".into(), ..Default::default() };
    alone.runs().cancel_run(cancel).await.unwrap();
    // The cancel gives up one period, and not those that were merged into its run.
    let name = "namespaces/team/schedules/stopped";
    assert_eq!(kinds(&report(&alone, on(name)).await.unwrap()[0]), [Kind::Undecided]);
    let dismiss =
        pb::DismissDebtRequest { name: name.into(), reason: "wrong data".into(), ..Default::default() };
    alone.schedules().dismiss_debt(dismiss).await.unwrap();
    let all = report(&alone, on(ALL)).await.unwrap();
    assert!(all[0].delete_time.is_some());
    for one in all {
        assert_eq!(one.outcomes, Some(Outcomes { skipped: 7, ..Default::default() }), "{one:?}");
        assert_eq!(one.discrepancies, [], "{}", one.schedule);
    }
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_range_is_half_open_and_a_wrong_one_is_refused() {
    let alone = start().await;
    let made = minutely(&alone, "team", "invoices", &[]).await;
    let next = made.status.unwrap().next_times[0];
    pass(&alone, 3 * MINUTE).await;
    let range = |from: i64, to: i64| pb::ReportRunsRequest {
        from_time: Some(prost_types::Timestamp { seconds: next.seconds + from, nanos: 0 }),
        to_time: Some(prost_types::Timestamp { seconds: next.seconds + to, nanos: 0 }),
        ..on("namespaces/team/schedules/invoices")
    };
    for (from, to, expected) in [(0, 60, 1), (0, 61, 2), (1, 61, 1), (-60, 0, 0), (0, 100_000, 3)] {
        let found = report(&alone, range(from, to)).await.unwrap();
        let count: u64 = found.iter().map(|one| one.expected_count).sum();
        assert_eq!(count, expected, "{from} to {to}");
    }
    assert_eq!(fields(&report(&alone, range(60, 60)).await.unwrap_err()), ["from_time"]);
    let refused = pb::ReportRunsRequest { selector: "=".into(), page_token: "x".into(), ..on(ALL) };
    assert_eq!(fields(&report(&alone, refused).await.unwrap_err()), ["selector", "page_token"]);
    let unknown = report(&alone, on("namespaces/team/schedules/never")).await.unwrap_err();
    assert_eq!(told(&unknown), (Code::NotFound, "SCHEDULE_NOT_FOUND".into()));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_sum_of_clean_schedules_has_what_their_reports_have() {
    let alone = start().await;
    for number in 0..5 {
        minutely(&alone, "team", &format!("waits-{number}"), &[]).await;
    }
    pass(&alone, 2 * MINUTE).await;
    for number in 0..7 {
        minutely(&alone, "team", &format!("sleeps-{number}"), &[]).await;
    }
    let pause = pb::PauseScheduleRequest {
        name: "namespaces/team/schedules/sleeps-3".into(),
        reason: "for a while".into(),
        ..Default::default()
    };
    alone.schedules().pause_schedule(pause).await.unwrap();
    let all = report(&alone, on(ALL)).await.unwrap();
    let expected: u64 = all.iter().map(|one| one.expected_count).sum();
    assert_eq!((all.len(), expected), (12, 10));

    for page_size in [1, 2, 100] {
        let mut request = pb::ReportRunsRequest { sum_clean: true, summarize: true, page_size, ..on(ALL) };
        let (mut listed, mut sums) = (Vec::new(), (0, 0));
        loop {
            let page = alone.runs().report_runs(request.clone()).await.unwrap().into_inner();
            let summed = page.clean_sums.iter().flat_map(|clean| &clean.sum);
            let instants = page.schedules.iter().chain(summed).map(|one| one.expected_count);
            let count: u64 = page.clean_sums.iter().map(|clean| clean.schedule_count).sum();
            sums = (sums.0 + count + page.schedules.len() as u64, sums.1 + instants.sum::<u64>());
            listed.extend(page.schedules.into_iter().map(|one| one.schedule));
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                break;
            }
        }
        assert_eq!(sums, (12, 10), "pages of {page_size}");
        listed.retain(|name| page_size == 100 || name.contains("sleeps"));
        assert_eq!(listed, ["namespaces/team/schedules/sleeps-3"], "pages of {page_size}");
    }
}

#[belfry_limit::test(paused)]
async fn clean_schedules_are_added_up_by_namespace_and_label() {
    let alone = start().await;
    minutely(&alone, "team", "waits", &[("tier", "gold")]).await;
    pass(&alone, 2 * MINUTE).await;
    let sleepers = [("team", "gold"), ("other", "gold"), ("team", "tin"), ("team", ""), ("team", "gold")];
    for (number, (namespace, tier)) in sleepers.into_iter().enumerate() {
        let labels = [("tier", tier), ("number", &number.to_string())];
        minutely(&alone, namespace, &format!("sleeps-{number}"), &labels[usize::from(tier.is_empty())..])
            .await;
    }
    let request = pb::ReportRunsRequest { sum_clean: true, sum_label: "tier".into(), ..on(ALL) };
    let page = alone.runs().report_runs(request).await.unwrap().into_inner();
    let line = |clean: pb::CleanSum| {
        let pb::ScheduleReport { schedule, labels, expected_count, .. } = clean.sum.unwrap();
        format!("{schedule} {labels:?} {} {expected_count}", clean.schedule_count)
    };
    assert_eq!(
        page.clean_sums.into_iter().map(line).collect::<Vec<_>>(),
        [
            r#"namespaces/other/schedules/- {"tier": "gold"} 1 0"#,
            "namespaces/team/schedules/- {} 1 0",
            r#"namespaces/team/schedules/- {"tier": "gold"} 3 2"#,
            r#"namespaces/team/schedules/- {"tier": "tin"} 1 0"#,
        ]
    );
    assert_eq!(page.schedules, []);
    alone.stop().await;
}
