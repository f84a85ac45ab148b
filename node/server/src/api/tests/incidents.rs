//! Nights in which one cause must page once, and the remedies that the messages offer.

use std::time::Duration;

use belfry_internal::notice::Kind;
use belfry_internal::{ChannelMemory, Notice};
use pb::concern::Cause;
use pb::repair_service_client::RepairServiceClient;
use pb::resolve_run_request::Outcome;

use super::attention::lose;
use super::done::{FRIDAY, Site, declared, with_items};
use super::report::pass;
use super::*;
use crate::leader::EXECUTORS_DIAL_FOR;
use crate::notify::Watch;

const TEAM: &str = "namespaces/team";

/// A node with a channel for the whole namespace.
struct Night {
    site: Site,
    memory: ChannelMemory,
}

fn owing_each(mut schedule: pb::Schedule) -> pb::Schedule {
    schedule.liveness.as_mut().unwrap().set_owes(pb::Owes::Each);
    schedule
}

fn kinds(notices: &[Notice]) -> Vec<Kind> {
    notices.iter().map(Notice::kind).collect()
}

impl Night {
    async fn with(schedules: Vec<pb::Schedule>) -> Self {
        let site = Box::pin(Site::with(schedules)).await;
        tokio::time::sleep(EXECUTORS_DIAL_FOR).await;
        Self { site, memory: ChannelMemory::default() }
    }

    /// The messages of the next two and a half minutes.
    async fn listen(&mut self) -> Vec<Notice> {
        let mut heard = Vec::new();
        for seconds in [0, 15, 15, 60, 60] {
            pass(&self.site.alone, Duration::from_secs(seconds)).await;
            let watch =
                Watch { uid: 1, namespace: "team", shown: &pb::Channel::default(), edited_at: FRIDAY };
            self.site.alone.node.notifier.judge(&mut self.memory, watch).await;
            heard.append(&mut self.memory.outbox);
        }
        heard
    }

    async fn hear_one(&mut self, kind: Kind) -> Notice {
        let mut heard = self.listen().await;
        assert_eq!(kinds(&heard), [kind], "{heard:#?}");
        heard.remove(0)
    }

    async fn fail(&mut self, message: &str) {
        let leases = self.site.begin(1).await;
        self.site.hand.fail(&leases, message).await;
    }

    async fn repair(&self, schedule: &str, request: pb::RepairRequest) {
        let request = pb::RepairRequest {
            parent: TEAM.into(),
            schedules: vec![schedule.into()],
            reason: "fixed".into(),
            actor: "ann".into(),
            ..request
        };
        RepairServiceClient::new(self.site.alone.channel.clone()).repair(request).await.unwrap();
    }

    async fn concerns(&self) -> pb::Attention {
        let request = pb::GetAttentionRequest { parent: TEAM.into(), ..Default::default() };
        self.site.alone.runs().get_attention(request).await.unwrap().into_inner()
    }
}

#[belfry_limit::test(paused)]
async fn incident_6_the_first_incident_takes_later_schedules_with_a_like_error() {
    let daily = |(id, hour)| declared(id, &format!("0 {hour} * * *"), &[], None);
    let mut night = Night::with([("a", 1), ("b", 2), ("c", 3), ("d", 4), ("e", 5)].map(daily).into()).await;
    night.site.at(0, 1, 0).await;
    night.fail("01:00:00 could not connect to db-1:5432").await;
    let first = night.hear_one(Kind::Opened).await;

    night.site.at(0, 2, 0).await;
    night.fail("02:00:01 could not connect to db-1:5432").await;
    let second = night.hear_one(Kind::Updated).await;
    assert!(
        second.text.starts_with("2 schedules fail with the same error: 01:00:00 could not"),
        "{second:?}"
    );

    night.site.at(0, 3, 0).await;
    night.fail("03:00:00 could not connect to db-2:5432").await;
    assert_ne!(night.hear_one(Kind::Opened).await.thread, first.thread);

    // The incident goes on while one of its schedules is left, and while all are being repaired.
    night.repair("a", Default::default()).await;
    night.site.work(1, 0).await;
    assert_eq!(night.listen().await, []);
    night.site.at(0, 4, 0).await;
    let of_d = night.site.begin(1).await;
    night.repair("b", Default::default()).await;
    let of_b = night.site.begin(1).await;
    assert_eq!(night.listen().await, []);
    night.site.hand.fail(&of_d, "04:02:30 could not connect to db-1:6432").await;
    assert_eq!(night.hear_one(Kind::Updated).await.thread, first.thread);
    night.site.hand.succeed(&of_b).await;
    night.repair("d", Default::default()).await;
    night.site.work(1, 0).await;
    assert_eq!(night.hear_one(Kind::Resolved).await.thread, first.thread);

    night.site.at(0, 5, 0).await;
    night.fail("05:00:00 could not connect to db-1:5432").await;
    night.hear_one(Kind::Opened).await;
    night.site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn incident_6_a_new_outage_is_not_hidden_in_the_incident_of_the_schedule_that_it_hits_first() {
    let schedules = vec![declared("a", "0 1,2 * * *", &[], None), declared("pay", "0 3 * * *", &[], None)];
    let mut night = Night::with(schedules).await;
    night.site.at(0, 1, 0).await;
    night.fail("relation \"old_stats\" does not exist").await;
    let first = night.hear_one(Kind::Opened).await;
    night.site.at(0, 2, 0).await;
    night.fail("could not connect to db-1:5432").await;
    night.listen().await;
    night.site.at(0, 3, 0).await;
    night.fail("could not connect to db-1:5432").await;
    let heard = night.listen().await;
    assert!(heard.iter().any(|it| it.kind() == Kind::Opened && it.thread != first.thread), "{heard:#?}");
    night.site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn incident_8_an_update_names_the_payroll_that_joins_a_like_error() {
    let payroll = owing_each(declared("payroll", "0 2 * * *", &[], None));
    let mut night = Night::with(vec![declared("cache", "0 1 * * *", &[], None), payroll]).await;
    night.site.at(0, 1, 0).await;
    night.fail("status 500").await;
    night.hear_one(Kind::Opened).await;
    night.site.at(0, 2, 0).await;
    night.fail("status 500").await;
    let text = night.hear_one(Kind::Updated).await.text;
    assert!(
        text.starts_with("2 schedules fail with the same error: status 500; among them team/payroll"),
        "{text}"
    );
    night.site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn alike_2_one_status_from_two_hosts_is_two_causes() {
    let request = |(id, url): (&str, &str)| {
        let http = pb::target::Target::Http(pb::HttpTarget { url: url.into(), ..Default::default() });
        pb::Schedule {
            target: Some(pb::Target { target: Some(http) }),
            ..declared(id, "0 1 * * *", &[], None)
        }
    };
    let urls = [("a", "http://shop.test/a"), ("b", "http://shop.test/b"), ("c", "http://bank.test/a")];
    let mut night = Night::with(urls.map(request).into()).await;
    let mut hand = super::hand::Hand::dial_over(night.site.alone.channel.clone(), "web", "http", 3).await;
    night.site.at(0, 1, 0).await;
    let grants = hand.take(3).await;
    let leases = hand.begin(&grants).await;
    hand.fail(&leases, "status 503 Service Unavailable").await;
    let counts: Vec<_> = night.concerns().await.concerns.iter().map(|it| it.schedule_count).collect();
    assert_eq!((counts, kinds(&night.listen().await)), (vec![2, 1], vec![Kind::Opened; 2]));
    night.site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn incident_6_an_advised_cancel_pages_nobody_and_its_work_stays_owed() {
    let schedules =
        vec![declared("load", "0 2 * * *", &[], None), declared("publish", "", &["load"], Some(60))];
    let mut night = Night::with(schedules).await;
    night.site.at(0, 2, 0).await;
    let hung = night.site.begin(1).await;
    night.site.at(0, 3, 1).await;
    let first = night.hear_one(Kind::Opened).await;
    assert!(
        first.next_step.starts_with("If team/load hangs, cancel its run: `belfry run cancel "),
        "{first:?}"
    );

    let (reason, actor) = ("hangs".into(), "ann".into());
    let cancel = pb::CancelRunRequest { name: first.run.clone(), reason, actor, ..Default::default() };
    night.site.alone.runs().cancel_run(cancel).await.unwrap();
    night.site.hand.next_cancels(1).await;
    night.site.hand.complete(&hung, pb::completion::Result::Cancelled, "cancelled").await;
    let update = night.hear_one(Kind::Updated).await;
    let text =
        "The run of team/load for 2027-01-15T02:00:00Z was cancelled by ann, and its work is still owed";
    assert!(update.text.starts_with(text) && update.text.ends_with("and is not done"), "{update:?}");
    assert!(update.next_step.contains("`belfry repair team/load "), "{update:?}");
    for _ in 0..5 {
        assert_eq!(night.listen().await, []);
    }

    // Checks CARD-2: the deadline stays a concern, and is a sentence on the card of its cause.
    let attention = night.concerns().await;
    let causes: Vec<_> = attention.concerns.iter().map(pb::Concern::cause).collect();
    assert_eq!((&*attention.headline, causes), ("1 problem needs you", vec![Cause::Failing, Cause::NotDone]));
    let [cause, deadline] = [0, 1].map(|place| attention.concerns[place].card.clone().unwrap());
    assert_eq!((&*cause.state, cause.redundant, deadline.redundant), ("Cancelled", false, true));
    assert!(
        cause.text.ends_with(" Deadline missed: team/publish was due at 2027-01-15T03:00:00Z."),
        "{cause:?}"
    );

    night.repair("load", pb::RepairRequest { possibly_done: true, ..Default::default() }).await;
    night.site.work(1, 0).await;
    night.site.work(1, 0).await;
    let end = night.hear_one(Kind::Resolved).await;
    assert!(end.text.starts_with("team/load was repaired by ann"), "{end:?}");
    night.site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn incident_7_a_repair_that_fails_or_is_stopped_is_told_once() {
    let mut night = Night::with(vec![owing_each(declared("pay", "0 1-3 * * *", &[], None))]).await;
    for hour in 1..=3 {
        night.site.at(0, hour, 0).await;
        night.fail("no route to the bank").await;
    }
    night.hear_one(Kind::Opened).await;

    night.site.at(0, 8, 0).await;
    night.repair("pay", Default::default()).await;
    night.fail("the bank refuses").await;
    let update = night.hear_one(Kind::Updated).await;
    assert!(update.run.contains("T010000Z-backfill"), "{update:?}");
    assert_eq!(
        update.text,
        "The repair team/20270115T080000Z by ann has failed at team/pay, and 3 periods of team/pay are still owed: \
         the bank refuses"
    );
    night.site.at(0, 22, 0).await;
    assert_eq!(night.listen().await, []);

    night.site.at(0, 23, 0).await;
    night.repair("pay", Default::default()).await;
    night.site.work(1, 0).await;
    let name = night.site.alone.replica().read(|state| {
        let pay = state.schedule_named(&belfry_core::ScheduleKey::new("team", "pay")).unwrap();
        crate::names::backfill_name(&pay.key, state.open_parts(pay.id).next().unwrap().id)
    });
    let stop = pb::ControlBackfillRequest {
        name,
        reason: "too slow".into(),
        actor: "ben".into(),
        ..Default::default()
    };
    night.site.alone.backfills().cancel_backfill(stop).await.unwrap();
    let update = night.hear_one(Kind::Updated).await;
    assert_eq!(
        update.text,
        "The repair team/20270115T230000Z by ann was stopped by ben, and 2 periods of team/pay are still owed: too slow"
    );
    assert!(update.next_step.contains("`belfry repair team/pay "), "{update:?}");
    assert_eq!(night.listen().await, []);
    night.site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn step_4_an_unknown_run_gets_a_repair_and_its_resolution_waits_for_the_work() {
    let mut night = Night::with(vec![declared("pay", "0 1 * * *", &[], None)]).await;
    night.site.at(0, 1, 0).await;
    let lost = night.site.begin(1).await;
    lose(&night.site.alone, &lost[0]).await;
    let first = night.hear_one(Kind::Opened).await;
    assert!(
        first.next_step.ends_with("runs what is missing: `belfry repair team/pay --reason …`"),
        "{first:?}"
    );
    let request = pb::GetScheduleRequest { name: first.schedules[0].clone() };
    let pay = night.site.alone.schedules().get_schedule(request).await.unwrap().into_inner();
    assert_eq!(pay.status.unwrap().unknown_count, 1);

    let verdict = pb::repair_request::Verdict { run: first.run, outcome: Outcome::DidNotRun.into() };
    night.repair("pay", pb::RepairRequest { verdicts: vec![verdict], ..Default::default() }).await;
    let rerun = night.site.begin(1).await;
    assert_eq!(night.listen().await, []);
    night.site.hand.succeed(&rerun).await;
    assert_eq!(
        night.hear_one(Kind::Resolved).await.text,
        "team/pay/20270115T010000Z was settled as not run by ann, and the work has been done since"
    );
    night.site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn doubled_work_is_undone_before_its_dismissal_and_never_said_not_to_have_run() {
    let mut night = Night::with(vec![declared("pay", "0 1 * * *", &[], None)]).await;
    night.site.at(0, 1, 0).await;
    let lost = night.site.begin(1).await;
    lose(&night.site.alone, &lost[0]).await;
    let run = night.hear_one(Kind::Opened).await.run;
    let verdicts = vec![pb::repair_request::Verdict { run, outcome: Outcome::DidNotRun.into() }];
    night.repair("pay", pb::RepairRequest { verdicts, ..Default::default() }).await;
    night.site.work(1, 0).await;
    night.hear_one(Kind::Resolved).await;
    night.site.hand.succeed(&lost).await;
    let twice = night.hear_one(Kind::Opened).await;
    assert!(twice.next_step.starts_with("Once you have undone what was done twice"), "{twice:?}");

    let request = pb::DismissDebtRequest {
        name: twice.schedules[0].clone(),
        reason: "undone".into(),
        ..Default::default()
    };
    night.site.alone.schedules().dismiss_debt(request).await.unwrap();
    let text = night.hear_one(Kind::Resolved).await.text;
    assert_eq!(text, "the doubled work of team/pay was acknowledged, and needs no further run");
    night.site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_resolution_says_that_the_work_of_a_settled_run_is_still_owed() {
    let mut night = Night::with(vec![declared("pay", "0 1,2 * * *", &[], None)]).await;
    night.site.at(0, 1, 0).await;
    let lost = night.site.begin(1).await;
    lose(&night.site.alone, &lost[0]).await;
    let name = night.hear_one(Kind::Opened).await.run;
    let (outcome, reason) = (Outcome::DidNotRun.into(), "asked the bank".into());
    let request = pb::ResolveRunRequest { name, outcome, reason, ..Default::default() };
    night.site.at(0, 2, 0).await;
    let next = night.site.begin(1).await;
    night.site.alone.runs().resolve_run(request).await.unwrap();
    night.site.hand.succeed(&next).await;
    let [question, resolution] = night.listen().await.try_into().unwrap();
    assert_eq!((&*question.cause, question.urgent), ("OWES_UNSTATED", false));
    assert_eq!(
        resolution.text,
        "team/pay/20270115T010000Z was settled as not run, and the work is still owed"
    );
    night.site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn stale_items_get_one_command_and_the_run_behind_them_is_redone_once() {
    let post = pb::Schedule { each: with_items(0, None).each, ..declared("post", "", &["rates"], None) };
    let schedules =
        [declared("rates", "0 1,2 * * *", &[], None), post, declared("close", "", &["post"], None)];
    let mut night = Night::with(schedules.map(owing_each).into()).await;
    for hour in [1, 2] {
        night.site.at(0, hour, 0).await;
        for count in [1, 4, 1] {
            night.site.work(count, 0).await;
        }
    }
    for hour in [1, 2] {
        let name = format!("{TEAM}/schedules/rates/runs/20270115T0{hour}0000Z");
        let repeat = pb::RepeatRunRequest { name, reason: "corrected".into(), ..Default::default() };
        night.site.alone.runs().repeat_run(repeat).await.unwrap();
        night.site.work(1, 0).await;
    }
    let command = "belfry repair team/post --stale --reason …";
    assert!(night.hear_one(Kind::Opened).await.next_step.contains(command));
    let steps = night.concerns().await.concerns.remove(0).steps;
    let repairs: Vec<_> = steps.iter().map(|it| &it.command).filter(|it| it.contains("repair")).collect();
    assert_eq!(repairs, [command]);

    let mode = pb::repair_request::Mode::Stale.into();
    night.repair("post", pb::RepairRequest { mode, ..Default::default() }).await;
    let mut leases = night.site.begin(4).await;
    assert_eq!(night.listen().await, [], "the runs that the repair has yet to redo page nobody");
    let mut redone = Vec::new();
    loop {
        night.site.hand.succeed(&leases).await;
        if night.site.alone.replica().read(|state| state.ready().iter().next().is_none()) {
            break;
        }
        let grants = night.site.hand.take(1).await;
        redone.push(grants[0].run.split('/').nth(3).unwrap().to_owned());
        leases = night.site.hand.begin(&grants).await;
    }
    assert_eq!(redone.iter().filter(|it| *it == "close").count(), 2, "{redone:?}");
    night.hear_one(Kind::Resolved).await;
    night.site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_long_run_is_reported_after_an_hour_and_is_urgent_once_it_holds_up_another() {
    let unlimited = pb::Schedule { policies: None, ..declared("load", "0 1,5 * * *", &[], None) };
    let mut night = Night::with(vec![unlimited]).await;
    night.site.at(0, 1, 0).await;
    night.site.begin(1).await;
    for (hour, minute, expected) in [(1, 59, None), (2, 1, Some(true)), (5, 1, Some(false))] {
        night.site.at(0, hour, minute).await;
        tokio::time::sleep(Duration::from_secs(3)).await;
        let concerns = night.concerns().await.concerns;
        let slow = concerns.iter().find(|it| it.cause() == Cause::Slow);
        assert_eq!(slow.map(|it| it.can_wait), expected, "{hour}:{minute}: {concerns:?}");
        assert!(slow.is_none_or(|it| it.steps.iter().any(|step| step.command.contains("run cancel"))));
    }
    night.site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_coverage_does_not_call_a_merged_period_simply_done_or_not_begun() {
    let mut night = Night::with(vec![declared("invoice", "0 * * * *", &[], None)]).await;
    night.site.at(0, 3, 30).await;
    night.site.work(1, 1).await;
    let name = format!("{TEAM}/schedules/invoice");
    let notes = async || {
        let request = pb::GetCoverageRequest { name: name.clone(), ..Default::default() };
        let coverage = night.site.alone.schedules().get_coverage(request).await.unwrap().into_inner();
        coverage.periods.into_iter().map(|it| it.text).collect::<Vec<_>>().join("; ")
    };
    assert!(notes().await.contains("done only if the job reads its window"), "{}", notes().await);
    let schedule = Some(owing_each(declared("invoice", "0 * * * *", &[], None)));
    let update_mask = Some(prost_types::FieldMask { paths: vec!["liveness.owes".into()] });
    let request = pb::UpdateScheduleRequest { schedule, update_mask, ..Default::default() };
    night.site.alone.schedules().update_schedule(request).await.unwrap();
    assert!(notes().await.contains("may be done"), "{}", notes().await);
    night.site.alone.stop().await;
}
