//! A repair that has started: its name, its progress, the reasons for its waits, and its stop.

use std::time::Duration;

use pb::repair_service_client::RepairServiceClient;
use pb::repair_status::State;

use super::freezes::freeze;
use super::hand::Hand;
use super::report::{pass, start};
use super::*;

const TEAM: &str = "namespaces/team";
const MINUTE: Duration = Duration::from_secs(60);

/// A node on which `berlin` and `lyon` owe two periods each. Their freeze calendar covers nothing to come.
struct Night {
    alone: Alone,
    hand: Hand,
}

impl Night {
    async fn pass() -> Self {
        let alone = start().await;
        freeze(&alone, -20, -10).await;
        let at = |minutes| crate::codec::normal::timestamp(alone.clock.now().plus(minutes * MINUTE));
        let include =
            [1, 2].map(|minutes| pb::Rule { rule: Some(pb::rule::Rule::AtTime(at(minutes))) }).into();
        let used =
            pb::CalendarUse { calendar: "release".into(), mode: pb::calendar_use::Mode::Freeze.into() };
        let timing = Some(pb::Timing { include, calendars: vec![used], ..Default::default() });
        let liveness = Some(pb::Liveness { owes: pb::Owes::Each.into(), ..Default::default() });
        for name in ["berlin", "lyon"] {
            let schedule = Some(pb::Schedule { timing: timing.clone(), liveness, ..schedule() });
            let request = pb::CreateScheduleRequest { schedule, ..creation("team", name) };
            alone.schedules().create_schedule(request).await.unwrap();
        }
        let mut hand = Hand::dial(&alone, "bill", 4).await;
        for _ in 0..2 {
            pass(&alone, MINUTE).await;
            let grants = hand.take(2).await;
            let leases = hand.begin(&grants).await;
            hand.fail(&leases, "the database is down").await;
        }
        Self { alone, hand }
    }

    fn client(&self) -> RepairServiceClient<Channel> {
        RepairServiceClient::new(self.alone.channel.clone())
    }

    async fn repair(&self, request: pb::RepairRequest) -> pb::RepairResponse {
        pass(&self.alone, Duration::from_secs(1)).await;
        let (parent, reason, actor) = (TEAM.into(), "it is back".into(), "ana".into());
        let request = pb::RepairRequest { parent, reason, actor, ..request };
        self.client().repair(request).await.unwrap().into_inner()
    }

    async fn until(&self, name: &str, state: State, text: &str) -> pb::RepairStatus {
        let mut status = pb::RepairStatus::default();
        for _ in 0..100 {
            let request = pb::GetRepairRequest { name: name.into() };
            status = self.client().get_repair(request).await.unwrap().into_inner();
            if status.state() == state && status.summary.contains(text) {
                return status;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("{state:?} with `{text}` is not {status:#?}");
    }

    async fn list(&self, request: pb::ListRepairsRequest) -> (Vec<String>, String) {
        let request = pb::ListRepairsRequest { parent: "namespaces/-".into(), ..request };
        let page = self.client().list_repairs(request).await.unwrap().into_inner();
        (page.repairs.into_iter().map(|it| it.name).collect(), page.next_page_token)
    }

    /// Lets the next runs begin, and ends them.
    async fn run(&mut self, count: u32, error: Option<&str>) {
        let grants = self.hand.take(count).await;
        let leases = self.hand.begin(&grants).await;
        match error {
            Some(error) => self.hand.fail(&leases, error).await,
            None => self.hand.succeed(&leases).await,
        }
    }
}

#[belfry_limit::test(paused)]
async fn a_repair_names_each_wait_and_completes() {
    let mut night = Box::pin(Night::pass()).await;
    freeze(&night.alone, 0, 3600).await;
    let started = night.repair(pb::RepairRequest::default()).await;
    assert!(started.summary.contains("A freeze holds the runs of 2 schedules."), "{started:?}");
    assert!(started.entries[0].text.ends_with("when the freeze by calendar release ends"), "{started:?}");
    let [name] = &started.repairs[..] else { panic!("{started:?}") };
    let status = night.until(name, State::Waiting, "0 of 4 runs succeeded. berlin waits until").await;
    assert_eq!(
        (&*status.actor, &*status.reason, status.ended_count, status.part_count),
        ("ana", "it is back", 0, 2)
    );
    let check =
        pb::CheckRepairRequest { parent: TEAM.into(), plan: started.plan, start_time: started.start_time };
    let progress = night.client().check_repair(check).await.unwrap().into_inner();
    assert!(progress.summary.contains("the freeze by calendar release"), "{progress:?}");

    freeze(&night.alone, -20, -10).await;
    night.until(name, State::Waiting, "berlin waits for an executor with a free slot").await;
    let berlin = format!("{TEAM}/schedules/berlin");
    let pause =
        pb::PauseScheduleRequest { name: berlin.clone(), reason: "audit".into(), ..Default::default() };
    night.alone.schedules().pause_schedule(pause).await.unwrap();
    let status = night.until(name, State::Waiting, "paused the schedule: audit").await;
    assert!(status.parts[0].steps[0].command.starts_with("belfry schedule resume team/berlin"), "{status:?}");
    let resume = pb::ResumeScheduleRequest { name: berlin, ..Default::default() };
    night.alone.schedules().resume_schedule(resume).await.unwrap();

    // A second person joins the first repair.
    assert_eq!(night.repair(pb::RepairRequest::default()).await.repairs, [name.as_str()]);
    night.run(2, None).await;
    night.run(2, None).await;
    assert!(night.until(name, State::Completed, "4 of 4 runs succeeded.").await.end_time.is_some());
    night.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_failed_and_a_stopped_repair_say_so_and_leave_their_work_owed() {
    let mut night = Box::pin(Night::pass()).await;
    let excluded = vec![format!("{TEAM}/schedules/lyon")];
    let first = night.repair(pb::RepairRequest { excluded, ..Default::default() }).await;
    assert_eq!(first.summary, "Plan: 2 owed periods, 2 runs. Left out as asked: lyon.");
    night.run(1, Some("still down")).await;
    let failed = night.until(&first.repairs[0], State::Failed, "ended as FAILED (still down)").await;
    assert_eq!((failed.run_count, failed.ended_count, failed.part_count), (2, 1, 1));

    let second = night.repair(pb::RepairRequest::default()).await.repairs.remove(0);
    let only_open = pb::ListRepairsRequest { only_open: true, ..Default::default() };
    assert_eq!(night.list(only_open.clone()).await.0, [second.as_str()]);
    let mut backfills = pb::backfill_service_client::BackfillServiceClient::new(night.alone.channel.clone());
    let list = pb::ListBackfillsRequest { parent: format!("{TEAM}/schedules/berlin") };
    let part = backfills.list_backfills(list).await.unwrap().into_inner().backfills.remove(0);
    assert_eq!(part.repair_name, second);
    let pause = pb::ControlBackfillRequest { name: part.name, reason: "busy".into(), ..Default::default() };
    backfills.pause_backfill(pause).await.unwrap();
    night.until(&second, State::Waiting, "paused its repair (busy)").await;
    let stop = pb::StopRepairRequest {
        name: second.clone(),
        reason: "too slow".into(),
        actor: "belfry".into(),
        ..Default::default()
    };
    let tried =
        night.client().stop_repair(pb::StopRepairRequest { validate_only: true, ..stop.clone() }).await;
    assert_eq!(tried.unwrap().into_inner().end_time, None);
    for _ in 0..2 {
        let status = night.client().stop_repair(stop.clone()).await.unwrap().into_inner();
        assert!(status.parts.iter().all(|part| part.state() == State::Stopped), "{status:?}");
        assert!(status.summary.contains("belfry (user) stopped its repair (too slow)"), "{status:?}");
    }
    assert!(night.list(only_open).await.0.is_empty());
    let plan = night.repair(pb::RepairRequest { validate_only: true, ..Default::default() }).await;
    assert_eq!(plan.summary, "Plan: 4 owed periods, 4 runs.");

    let (names, page_token) = night.list(pb::ListRepairsRequest { page_size: 1, ..Default::default() }).await;
    assert_eq!(names, [second]);
    let rest = night.list(pb::ListRepairsRequest { page_token, ..Default::default() }).await;
    assert_eq!(rest, (first.repairs, String::new()));
    for (name, code) in [("20200101T000000Z", Code::NotFound), ("yesterday", Code::InvalidArgument)] {
        let request = pb::GetRepairRequest { name: format!("{TEAM}/repairs/{name}") };
        assert_eq!(night.client().get_repair(request).await.unwrap_err().code(), code);
    }
    night.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_failed_repair_never_turns_into_a_completed_one() {
    let mut night = Box::pin(Night::pass()).await;
    let first = night.repair(pb::RepairRequest::default()).await.repairs.remove(0);
    let mut grants = night.hand.take(2).await;
    grants.sort_by(|one, other| one.run.cmp(&other.run));
    let leases = night.hand.begin(&grants).await;
    night.hand.fail(&leases[..1], "still down").await;
    night.hand.succeed(&leases[1..]).await;
    night.run(1, None).await;
    night.until(&first, State::Failed, "The rest is not done.").await;
    let mut last = String::new();
    for _ in 0..20 {
        last = night.repair(pb::RepairRequest::default()).await.repairs.remove(0);
        night.run(1, Some("still down")).await;
    }
    night.repair(pb::RepairRequest::default()).await;
    night.run(1, None).await;
    night.run(1, None).await;
    night.until(&last, State::Failed, "None of its work is owed any more.").await;
    let forgotten = night.client().get_repair(pb::GetRepairRequest { name: first }).await;
    assert_eq!(forgotten.unwrap_err().code(), Code::NotFound);

    let excluded = vec!["namespaces/other/schedules/lyon".into()];
    let request =
        pb::RepairRequest { parent: TEAM.into(), excluded, validate_only: true, ..Default::default() };
    assert!(night.client().repair(request).await.unwrap_err().message().contains("another namespace"));
    night.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn repairs_at_one_moment_have_their_own_names_and_an_old_plan_is_refused() {
    let night = Box::pin(Night::pass()).await;
    let request = |name: &str| pb::RepairRequest {
        parent: TEAM.into(),
        schedules: vec![name.into()],
        reason: "it is back".into(),
        ..Default::default()
    };
    let repair = async |request| night.client().repair(request).await.map(tonic::Response::into_inner);
    let shown = repair(pb::RepairRequest { validate_only: true, ..request("lyon") }).await.unwrap();
    let (berlin, lyon) = tokio::join!(repair(request("berlin")), repair(request("lyon")));
    let (berlin, lyon) = (berlin.unwrap().repairs, lyon.unwrap().repairs);
    assert!(berlin.len() == 1 && lyon.len() == 1 && berlin != lyon, "{berlin:?} {lyon:?}");

    let refused = repair(pb::RepairRequest { plan: shown.plan, schedules: Vec::new(), ..request("") }).await;
    assert_eq!(told(&refused.unwrap_err()), (Code::FailedPrecondition, "PLAN_CHANGED".into()));
    night.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn repair_7_two_repairs_of_one_schedule_take_turns_and_are_stopped_apart() {
    let mut night = Box::pin(Night::pass()).await;
    let berlin = pb::RepairRequest { schedules: vec!["berlin".into()], ..Default::default() };
    let to_time = Some(crate::codec::normal::timestamp(night.alone.clock.now().minus(MINUTE / 2)));
    let first = night.repair(pb::RepairRequest { to_time, ..berlin.clone() }).await.repairs.remove(0);
    let second = night.repair(berlin).await.repairs.remove(0);
    assert_ne!(first, second);
    night.until(&second, State::Waiting, "0 of 1 run succeeded. berlin waits for the repair team/").await;

    let stop =
        pb::StopRepairRequest { name: first.clone(), reason: "not that day".into(), ..Default::default() };
    night.client().stop_repair(stop).await.unwrap();
    night.run(1, None).await;
    night.until(&second, State::Completed, "1 of 1 run succeeded.").await;
    night.until(&first, State::Stopped, "The rest is not done.").await;
    night.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_record_beside_a_scheduled_run_is_refused_with_the_command_that_names_it() {
    let alone = start().await;
    let at = crate::codec::normal::timestamp(alone.clock.now().plus(MINUTE));
    let include = vec![pb::Rule { rule: Some(pb::rule::Rule::AtTime(at)) }];
    let schedule =
        Some(pb::Schedule { timing: Some(pb::Timing { include, ..Default::default() }), ..schedule() });
    let request = pb::CreateScheduleRequest { schedule, ..creation("team", "pay") };
    alone.schedules().create_schedule(request).await.unwrap();
    pass(&alone, 2 * MINUTE).await;

    let mut client = RepairServiceClient::new(alone.channel.clone());
    let request = pb::RepairRequest {
        parent: TEAM.into(),
        schedules: vec!["pay".into()],
        mode: pb::repair_request::Mode::Done.into(),
        reason: "paid by hand".into(),
        ..Default::default()
    };
    let refused = client.repair(request.clone()).await.unwrap_err();
    assert_eq!(told(&refused).1, "NOT_SETTLED");
    assert!(refused.message().contains("all its work: `belfry repair team/pay --from "), "{refused:?}");
    let to_time = Some(crate::codec::normal::timestamp(alone.clock.now()));
    let recorded = client.repair(pb::RepairRequest { to_time, ..request }).await.unwrap().into_inner();
    assert_eq!(recorded.entries[0].text, "1 period done by hand; cancels 1 waiting run");
    assert_eq!(recorded.summary, "Plan: 1 period done by hand.");
    alone.stop().await;
}
