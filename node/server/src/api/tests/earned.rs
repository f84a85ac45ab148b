//! Under `--owes each`, a clean report is earned: signs of work, mended commands, bad periods, and edits that drop or double time.

use std::time::Duration;

use pb::audit_service_client::AuditServiceClient;
use pb::repair_service_client::RepairServiceClient;

use super::freezes::freeze;
use super::hand::Hand;
use super::report::{pass, start};
use super::*;

pub(super) const TEAM: &str = "namespaces/team";
pub(super) const NAME: &str = "namespaces/team/schedules/pay";
pub(super) const MINUTE: Duration = Duration::from_secs(60);
pub(super) const HOUR: Duration = Duration::from_secs(3600);

/// A node with the schedule `pay`, which owes each period, and an executor with one slot.
pub(super) struct Desk {
    pub(super) alone: Alone,
    pub(super) hand: Hand,
}

/// A timing with one instant in each `period`, which a freeze calendar can hold.
pub(super) fn every(period: Duration, phase: Duration) -> Option<pb::Timing> {
    let [every, phase] = [period, phase].map(|it| it.try_into().ok());
    let include = vec![pb::Rule { rule: Some(pb::rule::Rule::Interval(pb::Interval { every, phase })) }];
    let used = pb::CalendarUse { calendar: "release".into(), mode: pb::calendar_use::Mode::Freeze.into() };
    Some(pb::Timing { include, calendars: vec![used], ..Default::default() })
}

impl Desk {
    pub(super) async fn start(period: Duration, change: impl FnOnce(&mut pb::Schedule)) -> Self {
        let alone = start().await;
        // The clock stands just behind the start of a period.
        let period_ms = i64::try_from(period.as_millis()).unwrap();
        alone.clock.step_ms(period_ms + 1000 - alone.clock.now().0.rem_euclid(period_ms));
        freeze(&alone, -20, -10).await;
        let liveness = Some(pb::Liveness { owes: pb::Owes::Each.into(), ..Default::default() });
        let mut schedule = pb::Schedule { timing: every(period, Duration::ZERO), liveness, ..schedule() };
        change(&mut schedule);
        let request = pb::CreateScheduleRequest { schedule: Some(schedule), ..creation("team", "pay") };
        alone.schedules().create_schedule(request).await.unwrap();
        let hand = Hand::dial(&alone, "bill", 1).await;
        Self { alone, hand }
    }

    /// Ends the next run that is offered, and returns its grant.
    pub(super) async fn work(&mut self, result: pb::completion::Result, message: &str) -> pb::Grant {
        let mut grants = self.hand.take(1).await;
        let leases = self.hand.begin(&grants).await;
        self.hand.complete(&leases, result, message).await;
        grants.remove(0)
    }

    async fn exit_with(&mut self, code: i32) -> pb::Grant {
        let mut grants = self.hand.take(1).await;
        let leases = self.hand.begin(&grants).await;
        let result = pb::completion::Result::Failed.into();
        self.hand
            .report(&leases, pb::Completion { result, exit_code: Some(code), ..Default::default() })
            .await;
        grants.remove(0)
    }

    pub(super) async fn succeed(&mut self) -> pb::Grant {
        self.work(pb::completion::Result::Succeeded, "").await
    }

    async fn fail_minutes(&mut self, count: u32) {
        for _ in 0..count {
            pass(&self.alone, MINUTE).await;
            self.work(pb::completion::Result::Failed, "the bank is down").await;
        }
    }

    /// Edits the schedule, and returns the notes of the answer.
    pub(super) async fn edit(&self, change: impl FnOnce(&mut pb::Schedule)) -> String {
        let mut schedule = self.alone.get(NAME).await;
        change(&mut schedule);
        let request =
            pb::UpdateScheduleRequest { schedule: Some(schedule), explain: true, ..Default::default() };
        let edited = self.alone.schedules().update_schedule(request).await.unwrap().into_inner();
        // The leader makes the rows of instants that the edit has brought back.
        tokio::time::sleep(Duration::from_secs(2)).await;
        edited.status.unwrap().consequences.unwrap_or_default().notes.join(" ")
    }

    fn repairs(&self) -> RepairServiceClient<Channel> {
        RepairServiceClient::new(self.alone.channel.clone())
    }

    pub(super) async fn repair(&self, request: pb::RepairRequest) -> pb::RepairResponse {
        let (parent, reason, actor) = (TEAM.into(), "it is back".into(), "ana".into());
        let request = pb::RepairRequest { parent, reason, actor, explain: true, ..request };
        self.repairs().repair(request).await.unwrap().into_inner()
    }

    pub(super) async fn plan(&self) -> pb::RepairResponse {
        self.repair(pb::RepairRequest { validate_only: true, ..Default::default() }).await
    }

    async fn try_trigger(&self) -> Box<pb::Consequences> {
        let tried = pb::TriggerScheduleRequest {
            name: NAME.into(),
            validate_only: true,
            explain: true,
            ..Default::default()
        };
        self.alone.schedules().trigger_schedule(tried).await.unwrap().into_inner().consequences.unwrap()
    }

    pub(super) async fn attention(&self) -> pb::Attention {
        let request = pb::GetAttentionRequest { parent: TEAM.into(), ..Default::default() };
        self.alone.runs().get_attention(request).await.unwrap().into_inner()
    }

    async fn why(&self) -> pb::RunExplanation {
        let request = pb::ExplainRunRequest { name: NAME.into(), ..Default::default() };
        self.alone.runs().explain_run(request).await.unwrap().into_inner()
    }

    async fn last_change(&self) -> pb::Change {
        let request = pb::ListChangesRequest { parent: TEAM.into(), ..Default::default() };
        let page = AuditServiceClient::new(self.alone.channel.clone()).list_changes(request).await;
        page.unwrap().into_inner().changes.remove(0)
    }
}

#[track_caller]
pub(super) fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "`{part}` is not in `{text}`");
}

#[belfry_limit::test(paused)]
async fn a_plan_asks_about_a_killed_attempt_and_the_audit_keeps_the_answer() {
    let mut desk = Desk::start(MINUTE, |_| {}).await;
    pass(&desk.alone, MINUTE).await;
    desk.work(pb::completion::Result::TimedOut, "").await;
    assert_has(
        &desk.attention().await.concerns[0].remedy,
        "Check whether the work was done: its attempt was killed.",
    );
    let plan = desk.plan().await;
    assert_has(&plan.summary, "There is nothing to run");
    let [done, run] = &plan.entries[0].steps[..] else { panic!("{plan:?}") };
    assert_eq!(done.action(), pb::step::Action::RecordDone);
    assert_has(&done.command, " --done ");
    assert_has(&run.command, " --possibly-done ");

    desk.repair(pb::RepairRequest { possibly_done: true, ..Default::default() }).await;
    let change = desk.last_change().await;
    assert!(change.possibly_done && !change.restored, "{change:?}");
    assert_has(&change.summary, "vouched for work that may be done already");
    desk.succeed().await;
    assert!(desk.attention().await.all_clear);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn trigger_1_a_trigger_repairs_a_failure_under_its_key_and_is_refused_after_a_kill() {
    let mut desk = Desk::start(MINUTE, |it| it.liveness = None).await;
    pass(&desk.alone, MINUTE).await;
    let failed = desk.exit_with(1).await;
    assert_has(&desk.try_trigger().await.notes[0], "The trigger runs that period, with its window and key");
    desk.alone.trigger(NAME).await;
    let rerun = desk.succeed().await;
    assert_eq!(rerun.idempotency_key, failed.idempotency_key);
    assert_eq!(rerun.window_start_unix_ms, failed.window_start_unix_ms);
    assert!(desk.attention().await.all_clear);
    assert_eq!(desk.last_change().await.work[0].runs.len(), 1);

    pass(&desk.alone, MINUTE).await;
    desk.exit_with(137).await;
    let request = pb::TriggerScheduleRequest { name: NAME.into(), ..Default::default() };
    let refusal = desk.alone.schedules().trigger_schedule(request).await.unwrap_err();
    assert_eq!(refusal.code(), Code::FailedPrecondition);
    assert_has(
        refusal.message(),
        "`belfry repair team/pay` says what to check. For an additional run, set `extra`",
    );
    desk.alone.trigger_extra(NAME).await;
    desk.succeed().await;
    assert!(!desk.attention().await.all_clear, "TRIGGER-2");
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn trigger_1_a_trigger_ends_the_back_off_of_a_retry() {
    let retry = Some(pb::Retry {
        max_attempts: 2,
        initial_backoff: (10 * MINUTE).try_into().ok(),
        ..Default::default()
    });
    let mut desk =
        Desk::start(HOUR, |it| it.policies = Some(pb::Policies { retry, ..Default::default() })).await;
    pass(&desk.alone, HOUR).await;
    let first = desk.exit_with(1).await;
    pass(&desk.alone, MINUTE).await;
    let asked_at = desk.alone.clock.now();
    assert_eq!(desk.alone.trigger(NAME).await.name, first.run);
    assert_eq!(desk.succeed().await.attempt, 2);
    assert!(desk.alone.clock.now().since(asked_at) < MINUTE);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_plan_names_the_age_of_a_key_and_offers_a_new_one_after_the_same_refusal() {
    let mut desk = Desk::start(MINUTE, |_| {}).await;
    desk.fail_minutes(1).await;
    let note = |desk: &Desk, hours: u64| {
        let now = desk.alone.clock.now().plus(Duration::from_secs(hours * 3600));
        desk.alone.replica().read(|state| {
            let plan = state.plan_repair(&Default::default(), state.schedule_ids_from(Default::default()));
            belfry_diagnosis::consequences::of_repair(state, &plan, now).unwrap()
        })
    };
    assert!(note(&desk, 0).ends_with("Its rerun has the same key."));
    assert_has(&note(&desk, 72), "its period is 3 days old");
    for _ in 0..2 {
        desk.repair(pb::RepairRequest::default()).await;
        desk.exit_with(1).await;
    }
    assert!(!note(&desk, 0).contains("--new-key"), "a bug is no refusal");
    desk.repair(pb::RepairRequest::default()).await;
    let grant = desk.exit_with(402).await;
    desk.repair(pb::RepairRequest::default()).await;
    let again = desk.exit_with(402).await;
    assert_eq!((&again.idempotency_key, &*again.period_key), (&grant.idempotency_key, ""));
    assert_has(&note(&desk, 0), "add `--new-key`");
    desk.repair(pb::RepairRequest { new_key: true, ..Default::default() }).await;
    assert_ne!(desk.hand.take(1).await[0].idempotency_key, grant.idempotency_key);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_question_offers_both_answers_to_a_doubt_and_no_plain_repair() {
    let mut desk = Desk::start(MINUTE, |it| it.liveness = None).await;
    pass(&desk.alone, MINUTE).await;
    desk.exit_with(137).await;
    pass(&desk.alone, MINUTE).await;
    desk.succeed().await;
    let steps = desk.attention().await.concerns.remove(0).steps;
    let repairs: Vec<_> = steps.iter().filter(|step| step.command.starts_with("belfry repair")).collect();
    let [record, run] = repairs[..] else { panic!("{steps:?}") };
    assert_has(&record.command, " --done ");
    assert_has(&run.command, " --possibly-done ");
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_exit_code_of_a_signal_makes_a_repair_ask() {
    let mut desk = Desk::start(MINUTE, |it| it.liveness = None).await;
    pass(&desk.alone, MINUTE).await;
    desk.exit_with(137).await;
    assert_has(&desk.plan().await.summary, "1 period that may already be done");
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_report_offers_to_end_the_pause_that_holds_a_repair() {
    let mut desk = Desk::start(MINUTE, |_| {}).await;
    desk.fail_minutes(1).await;
    let pause = pb::PauseScheduleRequest { name: NAME.into(), reason: "bank".into(), ..Default::default() };
    desk.alone.schedules().pause_schedule(pause).await.unwrap();
    desk.repair(pb::RepairRequest::default()).await;
    assert_has(&desk.attention().await.concerns[0].remedy, "belfry schedule resume team/pay");
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_resume_and_a_backfill_say_what_they_leave_to_a_repair() {
    let mut desk = Desk::start(MINUTE, |_| {}).await;
    let start_time = Some(belfry_schedule::timestamp(desk.alone.clock.now().0));
    let pause = pb::PauseScheduleRequest { name: NAME.into(), reason: "bank".into(), ..Default::default() };
    desk.alone.schedules().pause_schedule(pause).await.unwrap();
    pass(&desk.alone, 2 * MINUTE).await;
    desk.alone.trigger(NAME).await;
    desk.exit_with(137).await;
    let note = "Leaves out 1 owed period whose work may be done. To decide: `belfry repair team/pay";

    let end_time = Some(belfry_schedule::timestamp(desk.alone.clock.now().0));
    let backfill = Some(pb::Backfill { start_time, end_time, reason: "bank".into(), ..Default::default() });
    let (parent, validate_only, explain) = (NAME.into(), true, true);
    let request =
        pb::CreateBackfillRequest { parent, backfill, validate_only, explain, ..Default::default() };
    let mut backfills = pb::backfill_service_client::BackfillServiceClient::new(desk.alone.channel.clone());
    let tried = backfills.create_backfill(request).await.unwrap().into_inner();
    assert_has(&tried.consequences.unwrap().notes.join(" "), note);

    let missed = pb::resume_schedule_request::Missed::FireAll.into();
    let resume = pb::ResumeScheduleRequest { name: NAME.into(), missed, explain, ..Default::default() };
    let resumed = desk.alone.schedules().resume_schedule(resume).await.unwrap().into_inner();
    assert_has(&resumed.status.unwrap().consequences.unwrap().notes.join(" "), note);
    assert!(!desk.attention().await.all_clear);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_mended_command_reaches_the_retry_that_waits() {
    let retry = Some(pb::Retry {
        max_attempts: 2,
        initial_backoff: (10 * MINUTE).try_into().ok(),
        ..Default::default()
    });
    let mut desk =
        Desk::start(HOUR, |it| it.policies = Some(pb::Policies { retry, ..Default::default() })).await;
    pass(&desk.alone, HOUR).await;
    let first = desk.work(pb::completion::Result::Failed, "no such file").await;
    let mended = pb::HandlerTarget { handler: "bill".into(), payload: "mended".into() };
    let notes = desk
        .edit(|it| it.target = Some(pb::Target { target: Some(pb::target::Target::Handler(mended)) }))
        .await;
    assert_eq!(notes, "");
    pass(&desk.alone, 20 * MINUTE).await;
    let second = desk.succeed().await;
    assert_eq!((&second.run, second.attempt, &second.payload[..]), (&first.run, 2, &b"mended"[..]));
    assert!(desk.attention().await.all_clear);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn one_bad_period_is_named_and_blocks_no_others() {
    let mut desk = Desk::start(MINUTE, |_| {}).await;
    desk.fail_minutes(3).await;
    desk.repair(pb::RepairRequest::default()).await;
    desk.work(pb::completion::Result::Failed, "account 7 is closed").await;
    let concern = desk.attention().await.concerns.remove(0);
    assert_has(&concern.text, "account 7 is closed");
    assert_has(&concern.text, " in the repair of ");
    let texts: String = concern.steps.iter().map(|step| &*step.text).collect();
    assert_has(&texts, "is bad, repair the later periods");
    assert_has(&texts, "dismiss that period alone");
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_repair_is_not_offered_twice_and_is_not_clean_while_a_freeze_holds_it() {
    let mut desk = Desk::start(MINUTE, |_| {}).await;
    desk.fail_minutes(2).await;
    let name = desk.repair(pb::RepairRequest::default()).await.repairs.remove(0);
    let attention = desk.attention().await;
    assert_eq!(attention.headline, "A repair is under way");
    let [step] = &attention.concerns[0].steps[..] else { panic!("{attention:?}") };
    assert_has(&step.command, "belfry repairs follow team/");

    freeze(&desk.alone, 0, 3600).await;
    let stop = pb::StopRepairRequest { name, reason: "too soon".into(), ..Default::default() };
    desk.repairs().stop_repair(stop).await.unwrap();
    assert_has(&desk.last_change().await.summary, "pay");
    let first = desk.plan().await.entries[0].first_time.unwrap();
    let to_time = Some(prost_types::Timestamp { seconds: first.seconds + 1, ..first });
    let (schedules, mode) = (vec!["pay".into()], pb::repair_request::Mode::Done.into());
    desk.repair(pb::RepairRequest { schedules, mode, from_time: Some(first), to_time, ..Default::default() })
        .await;
    // The waiting run of the repair now holds the only owed period.
    desk.repair(pb::RepairRequest::default()).await;
    let attention = desk.attention().await;
    assert!(!attention.all_clear, "{attention:?}");
    assert_has(&attention.concerns[0].card.as_ref().unwrap().text, "A freeze holds its runs.");
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_timing_that_returns_owes_the_instants_in_between() {
    let mut desk = Desk::start(MINUTE, |_| {}).await;
    desk.edit(|it| it.timing = Some(yearly())).await;
    pass(&desk.alone, 3 * MINUTE).await;
    let notes = desk.edit(|it| it.timing = every(MINUTE, Duration::ZERO)).await;
    assert_has(&notes, "That work is owed until you repair or dismiss it");
    assert_has(&desk.attention().await.concerns[0].text, "a release had left its instant out");
    assert_eq!(desk.repair(pb::RepairRequest::default()).await.summary, "Plan: 3 owed periods, 3 runs.");
    for _ in 0..3 {
        desk.succeed().await;
    }
    assert!(desk.attention().await.all_clear);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_undone_limit_of_runs_owes_the_instants_in_between() {
    let mut desk = Desk::start(MINUTE, |_| {}).await;
    pass(&desk.alone, MINUTE).await;
    desk.succeed().await;
    desk.edit(|it| it.max_runs = 1).await;
    pass(&desk.alone, 3 * MINUTE).await;
    assert_has(&desk.edit(|it| it.max_runs = 0).await, "That work is owed");
    assert_eq!(desk.plan().await.summary, "Plan: 3 owed periods, 3 runs.");
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_plan_asks_about_a_trigger_between_an_edit_and_its_undoing() {
    let mut desk = Desk::start(MINUTE, |_| {}).await;
    desk.edit(|it| it.timing = Some(yearly())).await;
    pass(&desk.alone, MINUTE).await;
    desk.alone.trigger(NAME).await;
    desk.succeed().await;
    pass(&desk.alone, MINUTE).await;
    desk.edit(|it| it.timing = every(MINUTE, Duration::ZERO)).await;
    let plan = desk.plan().await;
    assert_eq!(plan.entries[0].run_count, 1);
    assert_has(&plan.entries[0].text, "ann ran the job once by hand at ");
    assert_has(&plan.summary, "Check that work, and only if none of it was done: `");
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_trigger_names_the_run_that_waits_and_why_offers_no_rerun_after_its_cancel() {
    let desk = Desk::start(HOUR, |it| it.pool = "away".into()).await;
    pass(&desk.alone, HOUR).await;
    assert_has(&desk.try_trigger().await.notes[0], "waits already. The trigger starts that run");
    let name = desk.why().await.run.unwrap().name;
    let cancel = pb::CancelRunRequest { name, reason: "paid by hand".into(), ..Default::default() };
    desk.alone.runs().cancel_run(cancel).await.unwrap();
    assert_eq!(desk.why().await.steps, []);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_retry_after_an_unknown_result_takes_an_edit_only_from_a_repair() {
    let initial_backoff = (10 * MINUTE).try_into().ok();
    let retry = Some(pb::Retry { max_attempts: 2, initial_backoff, ..Default::default() });
    let unknown_outcome_policy = pb::UnknownOutcomePolicy::Retry.into();
    let policies = Some(pb::Policies { retry, unknown_outcome_policy, ..Default::default() });
    let mut desk = Desk::start(MINUTE, |it| it.policies = policies).await;
    pass(&desk.alone, MINUTE).await;
    let grants = desk.hand.take(1).await;
    let leases = desk.hand.begin(&grants).await;
    desk.hand.report_unknown(&leases[0]).await;
    let mended = pb::HandlerTarget { handler: "bill".into(), payload: "mended".into() };
    let notes = desk
        .edit(|it| it.target = Some(pb::Target { target: Some(pb::target::Target::Handler(mended)) }))
        .await;
    assert_has(&notes, "To pass the edit on: `belfry repair team/pay");
    pass(&desk.alone, MINUTE).await;
    let why = desk.why().await;
    assert_eq!(why.run.unwrap().attempt, 0);
    assert_has(&why.steps[0].text, "If that edit is the fix, pass it on");
    let repair = desk.repair(pb::RepairRequest::default()).await;
    assert_has(&repair.entries[0].text, "1 waiting run gets the new definition");
    pass(&desk.alone, 20 * MINUTE).await;
    assert_eq!(desk.succeed().await.payload, "mended");
    desk.alone.stop().await;
}

/// dagster#13597: an edit of the time makes a period run twice, or not at all.
#[belfry_limit::test(paused)]
async fn slip_5_a_moved_timing_runs_each_period_once() {
    for owes in [pb::Owes::Each, pb::Owes::Unspecified, pb::Owes::Latest] {
        let liveness = Some(pb::Liveness { owes: owes.into(), ..Default::default() });
        let mut desk = Desk::start(HOUR, |it| it.liveness = liveness).await;
        pass(&desk.alone, HOUR).await;
        let first = desk.succeed().await;
        assert_has(&desk.edit(|it| it.timing = every(HOUR, 10 * MINUTE)).await, "so it leaves out");
        // Both of these have the next instant computed anew.
        freeze(&desk.alone, -30, -10).await;
        desk.edit(|it| it.max_runs = 100).await;
        pass(&desk.alone, 70 * MINUTE).await;
        let next = desk.succeed().await;
        assert_eq!(next.window_start_unix_ms, first.nominal_unix_ms);
        assert_eq!((next.nominal_unix_ms - first.nominal_unix_ms, next.merged_count), (70 * 60_000, 0));
        assert!(desk.attention().await.all_clear);

        pass(&desk.alone, 55 * MINUTE).await;
        let notes = desk.edit(|it| it.timing = every(HOUR, MINUTE)).await;
        if owes == pb::Owes::Latest {
            assert_has(&notes, "covers that time");
        } else {
            assert_has(&notes, "which has passed. That work is owed");
            assert_has(&desk.plan().await.summary, "Plan: 1 owed period, 1 run.");
        }
        assert_eq!(desk.attention().await.all_clear, owes == pb::Owes::Latest);
        desk.alone.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn slip_5_a_move_gives_no_item_and_no_downstream_schedule_a_second_run() {
    let each = pb::Each { items: vec!["berlin".into()], ..Default::default() };
    let desk = Desk::start(HOUR, |it| it.each = Some(Box::new(each))).await;
    let after = vec![pb::After { schedule: "pay".into(), ..Default::default() }];
    let schedule = Some(pb::Schedule { after, timing: None, ..schedule() });
    let request = pb::CreateScheduleRequest { schedule, ..creation("team", "post") };
    desk.alone.schedules().create_schedule(request).await.unwrap();
    pass(&desk.alone, HOUR).await;
    desk.edit(|it| it.timing = every(HOUR, 10 * MINUTE)).await;
    desk.edit(|it| it.each.as_mut().unwrap().items.push("lyon".into())).await;
    freeze(&desk.alone, -30, -10).await;
    pass(&desk.alone, 20 * MINUTE).await;
    for (id, rows) in [("pay@berlin", 1), ("pay@lyon", 0), ("post", 1)] {
        let request = pb::ListRunsRequest { parent: format!("{TEAM}/schedules/{id}"), ..Default::default() };
        assert_eq!(desk.alone.runs().list_runs(request).await.unwrap().into_inner().runs.len(), rows, "{id}");
    }
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn slip_1_a_default_schedule_owes_the_instants_of_a_timing_that_returns_in_other_words() {
    let mut desk = Desk::start(HOUR, |it| it.liveness = None).await;
    pass(&desk.alone, HOUR).await;
    desk.succeed().await;
    desk.edit(|it| it.timing = every(24 * HOUR, Duration::ZERO)).await;
    pass(&desk.alone, 3 * HOUR).await;
    let cron = pb::Cron { expression: "0 * * * *".into(), ..Default::default() };
    let include = vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }];
    let notes = desk.edit(|it| it.timing = Some(pb::Timing { include, ..Default::default() })).await;
    assert_has(&notes, "That work is owed");
    assert_eq!(desk.alone.get(NAME).await.status.unwrap().owed_count, 3);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_typing_error_between_two_timings_hides_no_move() {
    let mut desk = Desk::start(HOUR, |it| it.liveness = None).await;
    let typo = |it: &mut pb::Schedule| it.timing = every(1000 * HOUR, Duration::ZERO);
    let later = |it: &mut pb::Schedule| it.timing = every(HOUR, 10 * MINUTE);
    pass(&desk.alone, HOUR).await;
    desk.succeed().await;
    desk.edit(typo).await;
    assert_has(&desk.edit(later).await, "so it leaves out");
    desk.edit(typo).await;
    pass(&desk.alone, 20 * MINUTE).await;
    assert_eq!(desk.edit(later).await, "", "the instant that has passed was a second one");

    pass(&desk.alone, 50 * MINUTE).await;
    desk.succeed().await;
    pass(&desk.alone, 55 * MINUTE).await;
    desk.edit(typo).await;
    assert_has(&desk.edit(|it| it.timing = every(HOUR, MINUTE)).await, "which has passed. That work is owed");
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_faster_typing_error_hides_no_move_and_neither_does_one_before_the_first_run() {
    let mut desk = Desk::start(HOUR, |it| it.timing = every(HOUR, 20 * MINUTE)).await;
    pass(&desk.alone, 12 * MINUTE).await;
    desk.edit(|it| it.timing = every(1000 * HOUR, Duration::ZERO)).await;
    assert_has(&desk.edit(|it| it.timing = every(HOUR, 10 * MINUTE)).await, "That work is owed");
    desk.repair(pb::RepairRequest::default()).await;
    desk.succeed().await;

    desk.edit(|it| it.timing = every(15 * MINUTE, Duration::ZERO)).await;
    assert_has(&desk.edit(|it| it.timing = every(HOUR, 15 * MINUTE)).await, "so it leaves out");
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_time_that_is_added_beside_the_last_one_fires() {
    let mut desk = Desk::start(HOUR, |_| {}).await;
    pass(&desk.alone, HOUR).await;
    desk.succeed().await;
    let at = pb::rule::Rule::AtTime(crate::codec::normal::timestamp(desk.alone.clock.now().plus(MINUTE)));
    let add = |it: &mut pb::Schedule| it.timing.as_mut().unwrap().include.push(pb::Rule { rule: Some(at) });
    assert_eq!(desk.edit(add).await, "");
    pass(&desk.alone, MINUTE).await;
    assert_eq!(desk.alone.get(NAME).await.status.unwrap().due_count, 1);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_timing_that_is_corrected_before_its_first_run_owes_nothing() {
    let desk = Desk::start(HOUR, |it| it.timing = every(HOUR, 10 * MINUTE)).await;
    assert_eq!(desk.edit(|it| it.timing = every(HOUR, Duration::ZERO)).await, "");
    assert!(desk.attention().await.all_clear);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_undone_move_of_the_time_of_day_runs_no_period_twice() {
    let mut desk = Desk::start(HOUR, |it| it.timing = every(HOUR, 30 * MINUTE)).await;
    pass(&desk.alone, 20 * MINUTE).await;
    desk.edit(|it| it.timing = every(HOUR, 10 * MINUTE)).await;
    assert_has(&desk.edit(|it| it.timing = every(HOUR, 30 * MINUTE)).await, "so it leaves out");
    pass(&desk.alone, 10 * MINUTE).await;
    assert_has(&desk.repair(pb::RepairRequest::default()).await.summary, "1 owed period, 1 run.");
    desk.succeed().await;
    assert_eq!(desk.attention().await.concerns, []);

    // A move to a later time is undone, and made again once that time has passed.
    desk.edit(|it| it.timing = every(HOUR, 35 * MINUTE)).await;
    desk.edit(|it| it.timing = every(HOUR, 30 * MINUTE)).await;
    pass(&desk.alone, 15 * MINUTE).await;
    assert_eq!(desk.edit(|it| it.timing = every(HOUR, 35 * MINUTE)).await, "");
    // The instant that an edit jumps to lies near the one that it gives up, but also near the last run.
    desk.edit(|it| it.timing = every(HOUR, 50 * MINUTE)).await;
    assert_eq!(desk.edit(|it| it.timing = every(HOUR, 30 * MINUTE)).await, "");
    assert!(desk.attention().await.all_clear);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_item_that_returns_owes_its_absence() {
    let each = |items: &[&str]| {
        Some(Box::new(pb::Each {
            items: items.iter().map(|it| (*it).into()).collect(),
            ..Default::default()
        }))
    };
    let desk = Desk::start(MINUTE, |it| it.each = each(&["berlin", "lyon"])).await;
    assert_has(&desk.edit(|it| it.each = each(&["berlin"])).await, "get no further run: lyon.");
    pass(&desk.alone, 2 * MINUTE).await;
    assert_has(
        &desk.edit(|it| it.each = each(&["berlin", "lyon"])).await,
        "owe the time since they left: lyon.",
    );
    assert_eq!(desk.plan().await.summary, "Plan: 2 owed periods, 2 runs.");
    let at = desk.plan().await.entries[0].first_time.unwrap().to_string();
    let request = pb::ExplainRunRequest { name: format!("{NAME}@lyon"), at };
    let why = desk.alone.runs().explain_run(request).await.unwrap().into_inner();
    assert_has(&why.headline, "Its period is owed");
    assert_eq!(why.steps[0].action(), pb::step::Action::Repair);
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_stop_names_the_downstream_runs_that_the_repair_has_released() {
    let mut desk = Desk::start(MINUTE, |_| {}).await;
    let after = vec![pb::After { schedule: "pay".into(), ..Default::default() }];
    let liveness = Some(pb::Liveness { owes: pb::Owes::Each.into(), ..Default::default() });
    let book = pb::Schedule { timing: None, after, liveness, pool: "away".into(), ..schedule() };
    let request = pb::CreateScheduleRequest { schedule: Some(book), ..creation("team", "book") };
    desk.alone.schedules().create_schedule(request).await.unwrap();
    desk.fail_minutes(3).await;
    let name = desk.repair(pb::RepairRequest::default()).await.repairs.remove(0);
    desk.succeed().await;
    let stop = pb::StopRepairRequest { name: name.clone(), reason: "too soon".into(), ..Default::default() };
    let stopped = desk.repairs().stop_repair(stop).await.unwrap().into_inner();
    assert_has(&format!("{stopped:?}"), "It releases 1 run of book, which a stop does not end.");
    desk.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_period_key_is_promised_only_where_it_holds() {
    let mut desk = Desk::start(MINUTE, |_| {}).await;
    desk.fail_minutes(2).await;
    let notes = |plan: pb::RepairResponse| plan.consequences.unwrap().notes.concat();
    assert_has(&notes(desk.plan().await), "Its rerun has the same key.");
    desk.edit(|it| (it.liveness, it.policies) = (None, None)).await;
    assert_has(&notes(desk.plan().await), "Its rerun has the same key.");
    desk.alone.stop().await;
}
