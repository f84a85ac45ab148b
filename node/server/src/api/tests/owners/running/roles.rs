//! Services whose processes declare different sets, and services that share the name of a handler.

use super::*;

/// Somewhat more than the time after which an executor counts.
const STEADY: Duration = Duration::from_secs(11);

/// A schedule with a handler of its name, and a timing that no other one has.
fn yearly(id: &str) -> pb::DeclaredSchedule {
    let cron = pb::rule::Rule::Cron(pb::Cron { expression: "0 0 29 2 *".into(), ..Default::default() });
    let mut declared = paying(id, "");
    declared.schedule.as_mut().unwrap().timing.as_mut().unwrap().include =
        vec![pb::Rule { rule: Some(cron) }];
    declared
}

impl Service {
    async fn dial(&self, hello: pb::Hello) -> Hand {
        Hand::dial_with(self.site.alone.channel.clone(), hello).await
    }

    /// Waits until an alert would end with these words.
    async fn await_advice(&self, words: &str) {
        let has_them = |it: &pb::Concern| belfry_diagnosis::incidents::next_step(it).ends_with(words);
        until(async || self.concerns().await.into_iter().find(has_them)).await;
    }

    async fn is_retired(&self, id: &str) -> bool {
        self.owner().await.schedules.iter().any(|it| it.schedule_id == id && it.retire_time.is_some())
    }
}

async fn gets_nothing(hand: &mut Hand) -> bool {
    tokio::time::timeout(Duration::from_secs(2), hand.take(1)).await.is_err()
}

/// Carries out one run, and gives its payload.
async fn work(hand: &mut Hand) -> bytes::Bytes {
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    hand.succeed(&leases).await;
    grants[0].payload.clone()
}

#[belfry_limit::test(paused)]
async fn running_4_two_roles_run_side_by_side_and_are_deployed_apart() {
    let service = Service::empty().await;
    let mut worker = service.process("worker", &[paying("pay", "1")]).await;
    let _web = service.process("web", &[yearly("warm")]).await;
    sleep(2 * MINUTE).await;
    service.site.at(0, 2, 0).await;
    assert_eq!(work(&mut worker).await, "1");

    drop(worker);
    let mut worker = service.process("next", &[paying("pay", "2")]).await;
    sleep(2 * MINUTE).await;
    service.site.at(1, 2, 0).await;
    assert_eq!(work(&mut worker).await, "2");
    assert_eq!((service.is_retired("warm").await, service.stranded().await), (false, None));
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn owner_8_a_job_behind_a_flag_waits_for_its_role_and_returns_with_it() {
    let service = Service::empty().await;
    let mut on = [yearly("warm"), paying("pay", "")];
    on[1].schedule.as_mut().unwrap().liveness.as_mut().unwrap().set_owes(pb::Owes::Each);
    let mut worker = service.process("on", &on).await;
    let mut off = service.dial(pb::Hello { handlers: vec!["pay".into()], ..hello("off", &on[..1]) }).await;
    sleep(STEADY).await;
    service.site.at(0, 2, 0).await;
    work(&mut worker).await;
    // The last release is over a day old, so this is an outage (OWNER-9).
    drop(worker);
    service.site.at(1, 2, 0).await;
    assert!(gets_nothing(&mut off).await && !service.is_retired("pay").await);
    sleep(MINUTE).await;
    assert!(gets_nothing(&mut off).await && service.is_retired("pay").await);
    let warning = service.owner().await.warning;
    assert!(warning.contains("declares team/pay any more"), "{warning}");
    assert!(service.stranded().await.unwrap().text.starts_with(&warning));

    let mut worker = service.process("again", &on).await;
    sleep(STEADY).await;
    work(&mut worker).await;
    assert!(gets_nothing(&mut off).await);
    assert_eq!(service.stranded().await, None);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_process_with_a_job_by_hand_stops_its_timing_nowhere_else() {
    let service = Service::empty().await;
    let mut by_hand = pb::DeclaredSchedule { by_hand: true, ..paying("pay", "off") };
    by_hand.schedule.as_mut().unwrap().timing = None;
    let mut on = service.process("on", &[paying("pay", "on")]).await;
    let mut off = service.process("off", &[by_hand]).await;
    service.site.at(0, 2, 0).await;
    assert_eq!(work(&mut on).await, "on");
    drop(on);
    service.site.at(1, 2, 0).await;
    sleep(MINUTE).await;
    assert!(gets_nothing(&mut off).await);
    assert!(belfry_schedule::is_by_hand(&service.get("pay").await.timing.unwrap()));
    let mut on = service.process("again", &[paying("pay", "on")]).await;
    sleep(STEADY).await;
    assert_eq!(work(&mut on).await, "on");
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_process_of_a_forgotten_release_replaces_nothing() {
    let service = Service::empty().await;
    for payload in ["1", "2", "3", "4", "5", "6"] {
        drop(service.process(payload, &[paying("pay", payload)]).await);
        sleep(Duration::from_secs(1)).await;
    }
    let _new = service.process("new", &[paying("pay", "7"), yearly("warm")]).await;
    let _old = service.process("old", &[paying("pay", "1")]).await;
    sleep(2 * MINUTE).await;
    assert_eq!((service.owner().await.version, service.is_retired("warm").await), (7, false));
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_roll_back_to_a_forgotten_release_takes_its_rename_back() {
    let service = Service::empty().await;
    drop(service.process("first", &[paying("pay", "")]).await);
    let uid = service.get("pay").await.uid;
    for payload in ["1", "2", "3", "4", "5", "6"] {
        sleep(Duration::from_secs(1)).await;
        let renamed = pb::DeclaredSchedule { formerly: "pay".into(), ..paying("settle", payload) };
        drop(service.process(payload, &[renamed]).await);
    }
    let _old = service.process("old", &[paying("pay", "")]).await;
    sleep(2 * MINUTE).await;
    let stored = service.get("pay").await;
    assert_eq!((stored.uid, stored.name.ends_with("/pay")), (uid, true));
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_process_with_a_job_off_does_not_undo_its_removal() {
    let service = Service::empty().await;
    let mut off = pb::DeclaredSchedule { by_hand: true, ..paying("pay", "") };
    off.schedule.as_mut().unwrap().timing = None;
    let _old = service.process("old", &[paying("pay", "")]).await;
    let new = [yearly("charge")];
    let request = pb::DeclareSchedulesRequest { remove: vec!["pay".into()], ..set(0, &new) };
    let _new =
        service.dial(pb::Hello { declaration: request.encode_to_vec().into(), ..hello("new", &new) }).await;
    let _web = service.process("web", &[off]).await;
    sleep(2 * MINUTE).await;
    assert!(belfry_schedule::is_by_hand(&service.get("pay").await.timing.unwrap()));
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_process_with_a_removed_job_off_is_no_cause() {
    let service = Service::empty().await;
    let mut off = pb::DeclaredSchedule { by_hand: true, ..paying("pay", "") };
    off.schedule.as_mut().unwrap().timing = None;
    let _web = service.process("web", &[off]).await;
    let new = [yearly("charge")];
    let request = pb::DeclareSchedulesRequest { remove: vec!["pay".into()], ..set(0, &new) };
    let _new =
        service.dial(pb::Hello { declaration: request.encode_to_vec().into(), ..hello("new", &new) }).await;
    sleep(2 * MINUTE).await;
    service.site.at(0, 1, 0).await;
    assert_eq!((service.is_retired("pay").await, service.stranded().await), (true, None));
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn owner_7_runs_wait_for_their_own_service_unless_it_declares_for_others() {
    let service = Service::empty().await;
    let handlers = vec!["mail".into(), "scan".into()];
    let mut store =
        service.dial(pb::Hello { handlers, declaration: Default::default(), ..hello("store", &[]) }).await;
    let set = [paying("mail", "own"), paying("scan", "for others")];
    let mailer = || pb::Hello { handlers: vec!["mail".into()], ..hello("mailer", &set) };
    drop(service.dial(mailer()).await);
    sleep(MINUTE).await;
    service.site.at(0, 2, 0).await;
    assert_eq!(work(&mut store).await, "for others");
    assert!(gets_nothing(&mut store).await);
    service.site.at(0, 2, 10).await;
    let concern = until(async || service.concerns().await.pop()).await;
    assert!(concern.text.contains("for an executor of team/billing with mail"), "{concern:?}");
    assert_eq!(work(&mut service.dial(mailer()).await).await, "own");
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn owner_7_a_first_reminder_waits_for_its_process_to_connect() {
    let service = Service::empty().await;
    let handlers = vec!["mail".into(), "scan".into()];
    let mut store =
        service.dial(pb::Hello { handlers, declaration: Default::default(), ..hello("store", &[]) }).await;
    let remind = async |id: &'static str, handler: &str| {
        let rule = pb::rule::Rule::AtTime(belfry_schedule::timestamp(1000));
        let mut schedule = pb::Schedule { name: name(id), ..paying(handler, id).schedule.unwrap() };
        schedule.timing.as_mut().unwrap().include = vec![pb::Rule { rule: Some(rule) }];
        let request = pb::UpdateScheduleRequest {
            schedule: Some(schedule),
            allow_missing: true,
            allow_past: true,
            caller_owner: "billing".into(),
            ..Default::default()
        };
        service.site.alone.schedules().update_schedule(request).await.unwrap();
    };
    remind("own", "mail").await;
    remind("for-others", "scan").await;
    assert!(gets_nothing(&mut store).await);
    let mut mailer = service.dial(pb::Hello { handlers: vec!["mail".into()], ..hello("mailer", &[]) }).await;
    assert_eq!(work(&mut mailer).await, "own");
    assert_eq!(work(&mut store).await, "for-others");

    service.site.at(0, 1, 0).await;
    remind("next", "scan").await;
    assert!(!gets_nothing(&mut store).await);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_refused_release_is_a_cause_until_the_next_one() {
    let service = Service::empty().await;
    let _old = service.process("old", &[paying("pay", "")]).await;
    let refusal = service.answer_to(hello("new", &[paying("settle", "")])).await.unwrap_err();
    sleep(MINUTE).await;
    assert!(service.stranded().await.unwrap().text.contains(refusal.message()));
    assert!(service.owner().await.warning.starts_with("A release of team/billing was refused"));
    let _new = service
        .process("new", &[pb::DeclaredSchedule { formerly: "pay".into(), ..paying("settle", "") }])
        .await;
    sleep(STEADY).await;
    assert_eq!(service.stranded().await, None);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_handler_that_has_moved_to_another_program_gets_its_runs_after_the_advised_command() {
    let service = Service::empty().await;
    let set = [paying("pay", "")];
    drop(service.process("whole", &set).await);
    sleep(MINUTE).await;
    service.site.at(0, 2, 0).await;
    service.site.at(0, 2, 10).await;
    service.await_advice("`belfry owner delete team/billing --with-schedules`").await;

    let _web = service.dial(pb::Hello { handlers: vec!["warm".into()], ..hello("web", &set) }).await;
    let mut worker =
        service.dial(pb::Hello { declaration: Default::default(), ..hello("worker", &set) }).await;
    service.await_advice("`belfry owner use team/billing 1`").await;
    assert!(gets_nothing(&mut worker).await);
    service.use_version(1, false).await.unwrap();
    work(&mut worker).await;
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_schedules_of_another_role_return_when_a_commanded_roll_back_has_ended() {
    let service = Service::empty().await;
    let _good = service.process("good", &[paying("pay", "1")]).await;
    let _web = service.process("web", &[yearly("warm")]).await;
    sleep(STEADY).await;
    let bad = service.process("bad", &[paying("pay", "2")]).await;
    service.site.at(0, 1, 0).await;
    service.use_version(3, false).await.unwrap();
    assert!(!service.is_retired("warm").await);
    service.use_version(1, false).await.unwrap();
    sleep(2 * MINUTE).await;
    assert!(service.is_retired("warm").await);
    drop(bad);
    sleep(STEADY).await;
    assert_eq!((service.owner().await.version, service.is_retired("warm").await), (1, false));
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_role_without_schedules_starts_and_retires_nothing() {
    for is_first in [true, false] {
        let service = Service::empty().await;
        let web = || service.dial(pb::Hello { handlers: vec!["mail".into()], ..hello("web", &[]) });
        let _early = if is_first { Some(web().await) } else { None };
        let worker = service.process("worker", &[paying("pay", "")]).await;
        let _late = web().await;
        drop(worker);
        sleep(2 * MINUTE).await;
        assert!(!service.is_retired("pay").await);
        service.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn a_larger_role_hides_no_rename_and_keeps_no_like_job_retired() {
    let service = Service::empty().await;
    let _old = service.process("old", &[yearly("warm")]).await;
    let worker = service.process("worker", &[paying("pay", "")]).await;
    sleep(STEADY).await;
    let _web = service.process("web", &[yearly("warm"), paying("pay-report", "")]).await;
    let renamed = pb::DeclaredSchedule { schedule_id: "settle".into(), ..paying("pay", "") };
    let refusal = service.answer_to(hello("new", &[renamed])).await.unwrap_err();
    assert!(refusal.message().contains("settle comes, and is like pay,"), "{refusal}");

    service.site.at(0, 1, 0).await;
    drop(worker);
    sleep(2 * MINUTE).await;
    assert!(service.is_retired("pay").await);
    let _worker = service.process("again", &[paying("pay", "")]).await;
    sleep(STEADY).await;
    assert!(!service.is_retired("pay").await);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_old_process_brings_no_replaced_job_back_and_is_a_cause() {
    let service = Service::empty().await;
    drop(service.process("first", &[paying("pay", "")]).await);
    let charge = [paying("charge", "1")];
    let request = pb::DeclareSchedulesRequest { remove: vec!["pay".into()], ..set(0, &charge) };
    let second = service
        .dial(pb::Hello { declaration: request.encode_to_vec().into(), ..hello("second", &charge) })
        .await;
    sleep(2 * MINUTE).await;
    let _third = service.process("third", &[paying("charge", "2")]).await;
    drop(second);
    let _old = service.process("old", &[paying("pay", "")]).await;
    sleep(2 * MINUTE).await;
    service.site.at(0, 1, 0).await;
    let warning = service.owner().await.warning;
    assert!(warning.starts_with("team/pay is retired although a process"), "{warning}");
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_time_in_which_only_a_process_with_the_job_off_ran_is_owed() {
    let service = Service::empty().await;
    let (mut on, mut off) =
        ([paying("pay", "")], pb::DeclaredSchedule { by_hand: true, ..paying("pay", "") });
    on[0].schedule.as_mut().unwrap().liveness.as_mut().unwrap().set_owes(pb::Owes::Each);
    off.schedule.as_mut().unwrap().timing = None;
    let worker = service.process("on", &on).await;
    let _off = service.process("off", &[off]).await;
    drop(worker);
    sleep(2 * MINUTE).await;
    assert!(service.owner().await.warning.contains("pay: runs only by hand"));
    service.site.at(2, 12, 0).await;
    let _worker = service.process("again", &on).await;
    sleep(STEADY).await;
    assert!(service.get("pay").await.status.unwrap().owed_count > 0);
    service.stop().await;
}

/// A service whose last rollout has dropped `pay` two days ago, with its process, and the former set.
async fn without_pay() -> (Service, Hand, [pb::DeclaredSchedule; 2]) {
    let service = Service::empty().await;
    let mut former = [yearly("warm"), paying("pay", "")];
    former[1].schedule.as_mut().unwrap().liveness.as_mut().unwrap().set_owes(pb::Owes::Each);
    let old = service.process("old", &former).await;
    let new = service.process("new", &former[..1]).await;
    service.site.at(0, 1, 0).await;
    drop(old);
    sleep(2 * MINUTE).await;
    service.site.at(2, 12, 0).await;
    (service, new, former)
}

#[belfry_limit::test(paused)]
async fn owner_9_a_job_that_an_old_process_brings_back_catches_up_only_if_a_person_says_so() {
    let (service, new, former) = Box::pin(without_pay()).await;
    let mut old = service.process("again", &former).await;
    sleep(STEADY).await;
    assert!(gets_nothing(&mut old).await);
    assert_eq!(service.get("pay").await.status.unwrap().owed_count, 3);
    service.site.at(3, 2, 0).await;
    work(&mut old).await;
    assert!(service.stranded().await.unwrap().text.contains("pay: runs again"));
    let to_channels = service.site.alone.replica().read(|state| {
        belfry_diagnosis::owners::switch(
            state,
            state.owner(&belfry_core::ScheduleKey::new("team", "billing"))?,
        )
    });
    assert!(to_channels.unwrap().1.ends_with("stop that process"));
    drop(new);
    sleep(MINUTE).await;
    assert!(gets_nothing(&mut old).await);
    let parent = "namespaces/team".to_owned();
    let reason = "it ran nowhere else".to_owned();
    let answer = pb::RepairRequest { parent, reason, possibly_done: true, ..Default::default() };
    pb::repair_service_client::RepairServiceClient::new(service.site.alone.channel.clone())
        .repair(answer)
        .await
        .unwrap();
    for _day in 0..3 {
        work(&mut old).await;
    }
    assert!(gets_nothing(&mut old).await);
    assert_eq!(service.get("pay").await.status.unwrap().owed_count, 0);
    assert_eq!(service.stranded().await, None);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn owner_10_a_downstream_job_whose_role_was_down_runs_each_day_late() {
    let service = Service::empty().await;
    let mut mail = after("mail", "load");
    let stored = mail.schedule.as_mut().unwrap();
    stored.target = paying("mail", "").schedule.unwrap().target;
    stored.liveness.as_mut().unwrap().set_owes(pb::Owes::Each);
    let mut ping = after("ping", "mail");
    let stored = ping.schedule.as_mut().unwrap();
    stored.target = paying("ping", "").schedule.unwrap().target;
    stored.policies.get_or_insert_default().set_misfire_policy(pb::MisfirePolicy::Skip);
    let all = [paying("load", ""), mail, ping];
    let mut loader = service.process("loader", &all[..1]).await;
    let handlers = || vec!["mail".into(), "ping".into()];
    let mailer = || service.dial(pb::Hello { handlers: handlers(), ..hello("mailer", &all) });
    drop(mailer().await);
    sleep(2 * MINUTE).await;
    for day in 0..3 {
        service.site.at(day, 2, 0).await;
        work(&mut loader).await;
    }
    assert!(service.is_retired("mail").await);

    let mut mailer = mailer().await;
    sleep(STEADY).await;
    let mut days = Vec::new();
    for _day in 0..3 {
        let grants = mailer.take(1).await;
        let leases = mailer.begin(&grants).await;
        mailer.succeed(&leases).await;
        days.push(grants[0].nominal_unix_ms / 86_400_000);
    }
    assert_eq!(days, [days[0], days[0] + 1, days[0] + 2]);
    assert!(gets_nothing(&mut mailer).await, "ping skips what it has missed");
    assert_eq!(service.get("mail").await.status.unwrap().owed_count, 0);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_old_process_catches_up_on_nothing_after_the_advised_deletion() {
    let (service, _new, former) = Box::pin(without_pay()).await;
    service.await_advice("`belfry schedule delete team/pay --dismiss`").await;
    let request = pb::DeleteScheduleRequest { name: name("pay"), dismiss: true, ..Default::default() };
    service.site.alone.schedules().delete_schedule(request).await.unwrap();
    let mut old = service.process("stray", &former).await;
    sleep(MINUTE).await;
    assert!(gets_nothing(&mut old).await);
    assert!(service.stranded().await.unwrap().text.contains("pay: is created again"));
    service.stop().await;
}
