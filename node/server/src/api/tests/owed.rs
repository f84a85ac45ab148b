//! The judge reads the coverage: attention, the report and explanations agree on what is done and what is owed.

use std::time::Duration;

use belfry_core::command::{Action, Command, Prune};
use belfry_proto::v1::account::Right;
use pb::concern::Cause;
use pb::period::State as Period;
use pb::step::Action as Do;

use super::access::Guarded;
use super::hand::Hand;
use super::report::{minutely, pass, start};
use super::*;

const NAME: &str = "namespaces/team/schedules/invoices";
const MINUTE: Duration = Duration::from_secs(60);

/// A node with a schedule that fires every minute, and an executor with one slot.
struct Desk {
    alone: Alone,
    hand: Hand,
}

impl Desk {
    async fn start(change: impl FnOnce(&mut pb::Schedule)) -> Self {
        let alone = start().await;
        let mut schedule = minutely(&alone, "team", "invoices", &[]).await;
        change(&mut schedule);
        let request = pb::UpdateScheduleRequest { schedule: Some(schedule), ..Default::default() };
        alone.schedules().update_schedule(request).await.unwrap();
        let hand = Hand::dial(&alone, "bill", 1).await;
        Self { alone, hand }
    }

    /// Ends the next run that is offered, and returns its name.
    async fn work(&mut self, succeeds: bool) -> String {
        let grants = self.hand.take(1).await;
        let leases = self.hand.begin(&grants).await;
        if succeeds {
            self.hand.succeed(&leases).await
        } else {
            self.hand.fail(&leases, "no space left").await
        }
        self.hand.give_credit(1).await;
        grants[0].run.clone()
    }

    async fn next_minute(&mut self, succeeds: bool) -> String {
        pass(&self.alone, MINUTE).await;
        self.work(succeeds).await
    }

    async fn attention(&self) -> pb::Attention {
        let request = pb::GetAttentionRequest { parent: "namespaces/-".into(), ..Default::default() };
        self.alone.runs().get_attention(request).await.unwrap().into_inner()
    }

    /// The causes that need a person, and the all-clear, which must agree with the report (CLEAR-1).
    async fn verdict(&self) -> (Vec<Cause>, bool) {
        let (attention, report) = (self.attention().await, self.report(None).await);
        let is_clean = report.discrepancy_count == 0 && attention.urgent_count == 0;
        assert_eq!(attention.all_clear, is_clean, "{attention:#?} {report:#?}");
        (attention.concerns.iter().map(pb::Concern::cause).collect(), attention.all_clear)
    }

    /// The report on the last seconds, or on the last day.
    async fn report(&self, seconds: Option<i64>) -> pb::ScheduleReport {
        let from_time =
            seconds.map(|seconds| belfry_schedule::timestamp(self.alone.clock.now().0 - seconds * 1000));
        let request = pb::ReportRunsRequest { parent: NAME.into(), from_time, ..Default::default() };
        self.alone.runs().report_runs(request).await.unwrap().into_inner().schedules.remove(0)
    }

    async fn why(&self, name: &str) -> pb::RunExplanation {
        let request = pb::ExplainRunRequest { name: name.into(), at: String::new() };
        self.alone.runs().explain_run(request).await.unwrap().into_inner()
    }

    /// Makes the call that a step stands for, as the dashboard does.
    async fn take(&self, steps: &[pb::Step], action: Do) {
        let step = steps.iter().find(|step| step.action() == action).unwrap_or_else(|| panic!("{steps:#?}"));
        let (name, reason) = (step.subject.clone(), "the step says so".to_owned());
        let to_time =
            step.time.map(|last| belfry_schedule::timestamp(belfry_schedule::instant(&last).unwrap() + 1));
        match action {
            Do::Repair => {
                let request = pb::RepairRequest {
                    parent: "namespaces/team".into(),
                    schedules: vec![name.rsplit('/').next().unwrap().into()],
                    from_time: step.first_time,
                    to_time,
                    reason,
                    ..Default::default()
                };
                pb::repair_service_client::RepairServiceClient::new(self.alone.channel.clone())
                    .repair(request)
                    .await
                    .unwrap();
            }
            Do::Dismiss => {
                let request = pb::DismissDebtRequest {
                    name,
                    reason,
                    from_time: step.first_time,
                    to_time,
                    ..Default::default()
                };
                self.alone.schedules().dismiss_debt(request).await.unwrap();
            }
            Do::OweEach | Do::OweLatest => {
                let owes = if action == Do::OweEach { pb::Owes::Each } else { pb::Owes::Latest };
                let liveness = Some(pb::Liveness { owes: owes.into(), ..Default::default() });
                let request = pb::UpdateScheduleRequest {
                    schedule: Some(pb::Schedule { name, liveness, ..Default::default() }),
                    update_mask: Some(prost_types::FieldMask { paths: vec!["liveness.owes".into()] }),
                    ..Default::default()
                };
                self.alone.schedules().update_schedule(request).await.unwrap();
            }
            other => panic!("{other:?} is not taken here"),
        }
    }

    async fn pause_and_resume(&self) {
        let pause = pb::PauseScheduleRequest { name: NAME.into(), reason: "x".into(), ..Default::default() };
        self.alone.schedules().pause_schedule(pause).await.unwrap();
        let resume = pb::ResumeScheduleRequest { name: NAME.into(), ..Default::default() };
        self.alone.schedules().resume_schedule(resume).await.unwrap();
    }

    /// Drops the oldest rows, as retention does.
    async fn drop_rows(&self, count: usize) {
        let replica = self.alone.replica();
        let runs =
            replica.read(|state| state.runs_from(Default::default()).take(count).map(|run| run.id).collect());
        let action = Action::Prune(Prune { runs, ..Default::default() });
        let command = Command { now: self.alone.clock.now(), request: None, note: None, action };
        replica.propose(&command).await.unwrap().1.outcome.unwrap();
    }
}

fn owe_latest(schedule: &mut pb::Schedule) {
    schedule.liveness.get_or_insert_default().set_owes(pb::Owes::Latest);
}

fn actions(steps: &[pb::Step]) -> Vec<Do> {
    steps.iter().map(pb::Step::action).collect()
}

#[belfry_limit::test(paused)]
async fn a_failure_outlasts_a_resume_and_a_later_success_until_its_period_is_served() {
    let mut desk = Desk::start(|_| {}).await;
    assert_eq!(desk.verdict().await, (vec![], true));
    let failed = desk.next_minute(false).await;
    desk.pause_and_resume().await;
    assert_eq!(desk.verdict().await, (vec![Cause::Failing], false));
    assert_eq!(actions(&desk.attention().await.concerns[0].steps), [Do::Inspect, Do::Repair, Do::Dismiss]);

    // The schedule works again, and the period is still not served.
    desk.next_minute(true).await;
    assert_eq!(desk.verdict().await, (vec![Cause::OwesUnstated], false));

    desk.take(&desk.why(&failed).await.steps, Do::OweEach).await;
    desk.take(&desk.why(&failed).await.steps, Do::Repair).await;
    let repeat = desk.work(true).await;
    assert_eq!(desk.verdict().await, (vec![], true));
    let served = desk.why(&failed).await;
    assert_eq!((served.stands_for.unwrap().name, served.steps), (repeat, vec![]));
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn undecided_2_merged_periods_keep_the_report_unclean_until_a_person_answers() {
    for (answer, left) in
        [(Do::OweEach, vec![Cause::NotServed]), (Do::OweLatest, vec![]), (Do::Dismiss, vec![])]
    {
        let mut desk = Desk::start(|_| {}).await;
        pass(&desk.alone, 4 * MINUTE).await;
        desk.work(true).await;
        desk.next_minute(true).await;
        assert_eq!(desk.verdict().await, (vec![Cause::OwesUnstated], false));
        assert_eq!(desk.report(Some(30)).await.discrepancy_count, 1, "it counts for any range");
        let question = desk.attention().await.concerns.remove(0);
        assert!(
            question.can_wait && question.text.ends_with("3 periods were merged into a later run"),
            "{question:?}"
        );
        assert_eq!(question.card.unwrap().primary_step, None);

        desk.take(&question.steps, answer).await;
        assert_eq!(desk.verdict().await, (left.clone(), left.is_empty()), "{answer:?}");
        desk.alone.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn the_answers_that_give_up_a_pause_name_the_schedules_downstream() {
    let desk = Desk::start(|_| {}).await;
    let after = vec![pb::After { schedule: "invoices".into(), ..Default::default() }];
    let schedule = Some(pb::Schedule { after, timing: None, ..schedule() });
    let create = pb::CreateScheduleRequest { schedule, ..creation("team", "mail") };
    desk.alone.schedules().create_schedule(create).await.unwrap();
    let pause = pb::PauseScheduleRequest { name: NAME.into(), reason: "x".into(), ..Default::default() };
    desk.alone.schedules().pause_schedule(pause).await.unwrap();
    pass(&desk.alone, 2 * MINUTE).await;
    desk.pause_and_resume().await;
    let steps = desk.attention().await.concerns.remove(0).steps;
    let naming: Vec<_> = steps.into_iter().filter(|step| step.text.contains("also in mail")).collect();
    assert_eq!(actions(&naming), [Do::OweLatest, Do::Dismiss]);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_question_says_that_the_periods_of_a_cancelled_run_never_ran() {
    let mut desk = Desk::start(|_| {}).await;
    pass(&desk.alone, 4 * MINUTE).await;
    let name = desk.hand.take(1).await.remove(0).run;
    let request = pb::CancelRunRequest { name, reason: "too late".into(), ..Default::default() };
    desk.alone.runs().cancel_run(request).await.unwrap();
    let question = desk.attention().await.concerns.remove(0);
    assert!(question.text.ends_with("were merged into a cancelled run, and never ran"), "{question:?}");
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_healed_failure_is_owed_nowhere_if_the_newest_run_is_enough() {
    let mut desk = Desk::start(owe_latest).await;
    let failed = desk.next_minute(false).await;
    desk.next_minute(true).await;
    assert_eq!(desk.verdict().await, (vec![], true));
    assert_eq!(desk.why(&failed).await.period.unwrap().state(), Period::Excused);
    let shown =
        desk.alone.schedules().get_schedule(pb::GetScheduleRequest { name: NAME.into() }).await.unwrap();
    assert_eq!(shown.into_inner().status.unwrap().owed_count, 0);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_failed_trigger_counts_until_it_is_dismissed() {
    let mut desk = Desk::start(|_| {}).await;
    desk.alone.trigger(NAME).await;
    desk.work(false).await;
    desk.pause_and_resume().await;
    assert_eq!(desk.verdict().await, (vec![Cause::Failing], false));
    desk.take(&desk.why(NAME).await.steps, Do::Dismiss).await;
    assert_eq!(desk.verdict().await, (vec![], true));
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn report_2_dropped_rows_change_no_verdict() {
    let each = pb::Liveness { owes: pb::Owes::Each.into(), ..Default::default() };
    let mut desk = Desk::start(|schedule| schedule.liveness = Some(each)).await;
    let mut runs = Vec::new();
    for succeeds in [true, false, true, false, true, true] {
        runs.push(desk.next_minute(succeeds).await);
    }
    desk.drop_rows(3).await;
    assert_eq!(desk.verdict().await, (vec![Cause::NotServed], false));
    let report = desk.report(None).await;
    assert_eq!((report.discrepancy_count, report.outcomes.unwrap().bad, report.expected_count), (2, 2, 4));
    assert_eq!(report.discrepancies[1].kind(), pb::discrepancy::Kind::Owed);
    assert_eq!(desk.report(Some(30)).await.discrepancy_count, 2, "each period is owed, whatever the range");

    let served = desk.why(&runs[0]).await;
    assert!(served.headline.ends_with("Its period is done.") && served.steps.is_empty(), "{served:#?}");
    let owed = desk.why(&runs[1]).await;
    assert_eq!((owed.period.unwrap().state(), owed.concerns[0].cause()), (Period::Owed, Cause::NotServed));
    desk.take(&owed.steps, Do::Repair).await;
    let made_up = desk.work(true).await;
    assert_eq!(desk.why(&runs[1]).await.period.unwrap().run, made_up);

    desk.work(false).await;
    desk.take(&desk.report(None).await.discrepancies[0].steps, Do::Dismiss).await;
    assert_eq!(desk.verdict().await, (vec![], true));
    assert_eq!(desk.why(&runs[3]).await.steps, []);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn report_1_a_window_is_clean_once_any_run_has_served_it() {
    let mut desk = Desk::start(|schedule| {
        schedule.policies.get_or_insert_default().set_window_policy(pb::WindowPolicy::SinceSuccess);
    })
    .await;
    let failed = desk.next_minute(false).await;
    let next = desk.next_minute(true).await;
    assert_eq!(desk.verdict().await, (vec![], true));
    let served = desk.why(&failed).await;
    assert_eq!((served.stands_for.unwrap().name, served.steps), (next, vec![]));
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn report_1_the_repeat_of_a_merged_run_serves_all_of_its_instants() {
    let mut desk = Desk::start(owe_latest).await;
    pass(&desk.alone, 3 * MINUTE).await;
    desk.work(false).await;
    let report = desk.report(None).await;
    assert_eq!((report.discrepancy_count, report.outcomes.unwrap().bad), (3, 3));
    desk.take(&report.discrepancies[2].steps, Do::Repair).await;
    desk.work(true).await;
    assert_eq!(desk.verdict().await, (vec![], true));
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn report_1_a_failed_backfill_counts_in_the_range_in_which_it_was_booked() {
    let mut desk = Desk::start(owe_latest).await;
    let long_ago = desk.alone.clock.now().0 - 40 * 24 * 3_600_000;
    let [start_time, end_time] = [long_ago, long_ago + 60_000].map(|at| Some(belfry_schedule::timestamp(at)));
    let backfill =
        Some(pb::Backfill { start_time, end_time, reason: "history".into(), ..Default::default() });
    let request = pb::CreateBackfillRequest { parent: NAME.into(), backfill, ..Default::default() };
    let mut backfills = pb::backfill_service_client::BackfillServiceClient::new(desk.alone.channel.clone());
    backfills.create_backfill(request).await.unwrap();
    let failed = desk.work(false).await;
    assert_eq!(desk.verdict().await, (vec![Cause::Failing], false));
    assert_eq!(desk.report(None).await.discrepancies[0].run, failed);
    desk.next_minute(true).await;
    assert_eq!(desk.report(Some(30)).await.discrepancy_count, 0, "only the latest period is owed");
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_account_gets_the_report_and_the_verdict_on_all_of_its_namespaces() {
    let guarded = Guarded::start().await;
    let ben = guarded.account("ben", &[("aaa", Right::View), ("shop", Right::View)], &[]).await;
    let nobody = guarded.account("nobody", &[], &[]).await;
    for namespace in ["aaa", "bank", "shop"] {
        guarded.schedules_by(&guarded.statement()).create_schedule(creation(namespace, "x")).await.unwrap();
    }
    let all = pb::ReportRunsRequest { parent: "namespaces/-/schedules/-".into(), ..Default::default() };
    let mut runs = RunServiceClient::new(guarded.by(&ben));
    let report = runs.report_runs(all.clone()).await.unwrap().into_inner();
    let names: Vec<_> = report.schedules.iter().map(|one| one.schedule.as_str()).collect();
    assert_eq!(names, ["namespaces/aaa/schedules/x", "namespaces/shop/schedules/x"]);
    let request = pb::GetAttentionRequest { parent: "namespaces/-".into(), ..Default::default() };
    let attention = runs.get_attention(request).await.unwrap().into_inner();
    assert_eq!((attention.all_clear, attention.schedule_count), (true, 2));
    let refused = RunServiceClient::new(guarded.by(&nobody)).report_runs(all).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
    guarded.alone.stop().await;
}

/// A schedule that an import has paused, and that has skipped two instants. The tests of hand-overs begin with it.
async fn imported(reason: &str, kind: pb::pause::Kind) -> Desk {
    let desk = Desk::start(|_| {}).await;
    let (reason, kind) = (reason.into(), kind.into());
    let pause = pb::PauseScheduleRequest { name: NAME.into(), reason, kind, ..Default::default() };
    desk.alone.schedules().pause_schedule(pause).await.unwrap();
    pass(&desk.alone, MINUTE).await;
    pass(&desk.alone, MINUTE).await;
    desk
}

#[belfry_limit::test(paused)]
async fn the_words_of_a_pause_make_no_trigger_a_trial() {
    let reason = "imported from the old system, check first";
    let mut desk = Box::pin(imported(reason, pb::pause::Kind::Unspecified)).await;
    desk.alone.trigger(NAME).await;
    let failed = desk.work(false).await;
    assert!(actions(&desk.why(&failed).await.steps).contains(&Do::Repair));
    assert_eq!(desk.verdict().await.0, [Cause::Failing]);
    desk.alone.stop().await;
}

#[test]
fn a_stored_hold_without_a_kind_has_that_of_its_words() {
    let open = |state| belfry_schedule::holds::of_hand_over(state, "belfry import", "web-1");
    let reasons =
        ["audit".into(), "imported from crontab".into(), open("imported from crontab"), open("given back")];
    for (reason, number) in reasons.into_iter().zip(1..) {
        assert_eq!(belfry_core::schedule::HoldKind::by_words(&reason) as i32, number);
    }
}

/// TRIED-1
#[belfry_limit::test(paused)]
async fn a_failed_trial_of_an_import_leaves_nothing_to_repair() {
    let mut desk = Box::pin(imported("cron still runs it", pb::pause::Kind::Import)).await;
    desk.alone.trigger(NAME).await;
    let trial = desk.work(false).await;
    assert!(!actions(&desk.why(&trial).await.steps).contains(&Do::Repair));
    assert_eq!(desk.verdict().await, (vec![], true));

    // The second trial fails after the resume.
    desk.alone.trigger(NAME).await;
    let resume = pb::ResumeScheduleRequest { name: NAME.into(), ..Default::default() };
    desk.alone.schedules().resume_schedule(resume).await.unwrap();
    desk.work(false).await;
    assert_eq!(desk.verdict().await, (vec![], true));

    pass(&desk.alone, Duration::from_secs(1)).await;
    desk.alone.trigger(NAME).await;
    desk.work(false).await;
    assert_eq!(desk.verdict().await, (vec![Cause::Failing], false), "a later trigger is no trial");
    desk.alone.stop().await;
}

/// THEIRS-1, HANDS-3
#[belfry_limit::test(paused)]
async fn an_open_hand_over_is_reported_and_its_resume_runs_only_the_time_after_it() {
    let reason = belfry_schedule::holds::of_hand_over("imported from crontab", "belfry import", "web-1");
    let mut desk = Box::pin(imported(&reason, pb::pause::Kind::TakeOver)).await;
    let since = desk.alone.clock.now().0;
    pass(&desk.alone, MINUTE).await;
    assert_eq!(desk.verdict().await, (vec![Cause::OpenHandOver], false));
    let resume = async |since: Option<i64>, validate_only| {
        let missed_since = since.map(belfry_schedule::timestamp);
        let request = pb::ResumeScheduleRequest {
            name: NAME.into(),
            missed_since,
            validate_only,
            explain: true,
            ..Default::default()
        };
        desk.alone.schedules().resume_schedule(request).await.map(tonic::Response::into_inner)
    };
    let plain = resume(None, true).await.unwrap().status.unwrap().consequences.unwrap();
    assert!(plain.needs_confirmation && plain.notes[0].contains("`belfry import` on web-1"), "{plain:?}");
    assert_eq!(fields(&resume(Some(since + 3_600_000), false).await.unwrap_err()), ["missed_since"]);
    let too_early = resume(Some(since - 3_600_000), false).await.unwrap_err();
    assert!(too_early.message().contains("belfry backfill create"), "{too_early:?}");
    resume(Some(since), false).await.unwrap();
    let mut audit = pb::audit_service_client::AuditServiceClient::new(desk.alone.channel.clone());
    let request = pb::ListChangesRequest { parent: "namespaces/-".into(), ..Default::default() };
    let change = audit.list_changes(request).await.unwrap().into_inner().changes.remove(0);
    assert_eq!(change.since_time, Some(belfry_schedule::timestamp(since)));

    let grants = desk.hand.take(1).await;
    assert_eq!(grants[0].nominal_unix_ms - grants[0].window_start_unix_ms, 60_000);
    assert!(grants[0].nominal_unix_ms >= since);
    let leases = desk.hand.begin(&grants).await;
    desk.hand.succeed(&leases).await;
    assert_eq!(desk.verdict().await, (vec![], true));
    let earlier = pb::GetCoverageRequest { name: NAME.into(), ..Default::default() };
    let coverage = desk.alone.schedules().get_coverage(earlier).await.unwrap().into_inner();
    let states: Vec<_> = coverage.periods.iter().map(pb::Period::state).collect();
    assert!(states.ends_with(&[Period::Blurred, Period::Served]), "{coverage:?}");
    desk.alone.stop().await;
}
