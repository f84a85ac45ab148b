//! The limits that keep one team from taking the state, or the pools, of another.

use std::time::Duration;

use belfry_proto::v1::account::Right;
use belfry_proto::v1::calendar_service_client::CalendarServiceClient;
use belfry_proto::v1::namespace_service_client::NamespaceServiceClient;
use belfry_proto::v1::repair_service_client::RepairServiceClient;

use super::access::Guarded;
use super::*;

fn with_payload(namespace: &str, id: &str, bytes: usize) -> pb::CreateScheduleRequest {
    let handler = pb::HandlerTarget { handler: "h".into(), payload: vec![b'x'; bytes].into() };
    let target = Some(pb::Target { target: Some(pb::target::Target::Handler(handler)) });
    let name = format!("namespaces/{namespace}/schedules/{id}");
    pb::CreateScheduleRequest {
        schedule: Some(pb::Schedule { name, target, ..schedule() }),
        ..creation(namespace, id)
    }
}

fn reason<T>(answer: Result<T, Status>) -> String {
    answer.err().map_or_else(String::new, |status| told(&status).1)
}

#[belfry_limit::test(paused)]
async fn a_full_namespace_takes_no_more_and_can_make_room() {
    const FULL: &str = "NAMESPACE_TOO_LARGE";
    let guarded = Guarded::start_by(|config| config.limits.namespace_bytes_max = 100_000).await;
    let ben = guarded.account("ben", &[("*", Right::Edit)], &[]).await;
    let mut schedules = guarded.schedules_by(&ben);
    let first = pb::CreateScheduleRequest { request_id: "r".into(), ..with_payload("a", "x", 98_000) };
    // ROOM-2
    for _repeated in 0..2 {
        schedules.create_schedule(first.clone()).await.unwrap();
    }
    let refused = schedules.create_schedule(with_payload("a", "y", 2000)).await.unwrap_err();
    assert!(refused.message().contains("would exceed 100000 (limits.namespace_bytes_max)"), "{refused}");
    let requests = vec![with_payload("a", "y", 2000), with_payload("b", "y", 2000)];
    let batch = schedules.batch_create_schedules(pb::BatchCreateSchedulesRequest { requests }).await.unwrap();
    let is_refused = |item: pb::batch_schedules_response::Result| {
        matches!(item.result, Some(pb::batch_schedules_response::result::Result::Error(_)))
    };
    assert_eq!(batch.into_inner().results.into_iter().map(is_refused).collect::<Vec<_>>(), [true, false]);

    // Rows that the timing may let wait count from the start.
    let policies = pb::Policies { overlap_policy: pb::OverlapPolicy::BufferAll.into(), ..Default::default() };
    let buffering = Some(pb::Schedule { policies: Some(policies), ..schedule() });
    let buffering = pb::CreateScheduleRequest { schedule: buffering, ..creation("a", "y") };
    assert_eq!(reason(schedules.create_schedule(buffering).await), FULL);
    let days = (1..=28).flat_map(|day| [1, 2].map(|month| format!("*-0{month}-{day:02}"))).collect();
    let calendar = Some(pb::Calendar { name: "namespaces/a/calendars/c".into(), days, ..Default::default() });
    let put = pb::PutCalendarRequest { calendar, ..Default::default() };
    assert_eq!(reason(CalendarServiceClient::new(guarded.by(&ben)).put_calendar(put).await), FULL);
    let update = |bytes| pb::UpdateScheduleRequest {
        schedule: with_payload("a", "x", bytes).schedule,
        ..Default::default()
    };
    assert_eq!(reason(schedules.update_schedule(update(100_000)).await), FULL);
    schedules.update_schedule(update(97_999)).await.unwrap();

    let name = "namespaces/a/schedules/x".to_owned();
    let trigger = pb::TriggerScheduleRequest { name: name.clone(), ..Default::default() };
    let mut reasons = Vec::new();
    for _ in 0..10 {
        reasons.push(reason(schedules.trigger_schedule(trigger.clone()).await));
    }
    assert_eq!((reasons[0].as_str(), reasons[9].as_str()), ("", FULL));
    // The waiting runs would keep the former payload.
    assert_eq!(reason(schedules.update_schedule(update(90_000)).await), FULL);

    // ROOM-1, and an administrator has no limit.
    let pause = pb::PauseScheduleRequest { name, reason: "full".into(), ..Default::default() };
    schedules.pause_schedule(pause).await.unwrap();
    guarded.schedules_by(&guarded.statement()).create_schedule(with_payload("a", "y", 2000)).await.unwrap();
    let delete = pb::DeleteScheduleRequest { name: "namespaces/a/schedules/y".into(), ..Default::default() };
    schedules.delete_schedule(delete).await.unwrap();
    assert_eq!(guarded.alone.replica().read(State::violations), []);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn room_3_the_items_of_a_batch_do_not_take_the_same_room() {
    let guarded = Guarded::start_by(|config| config.limits.namespace_bytes_max = 100_000).await;
    let ben = guarded.account("ben", &[("a", Right::Edit)], &[]).await;
    let requests = ["x", "y", "z"].map(|id| with_payload("a", id, 40_000)).into();
    guarded
        .schedules_by(&ben)
        .batch_create_schedules(pb::BatchCreateSchedulesRequest { requests })
        .await
        .unwrap();
    assert_eq!(guarded.alone.replica().read(State::schedule_count), 2);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_quota_counts_pauses_and_rosters_for_each_item() {
    let guarded = Guarded::start_by(|config| config.limits.namespace_bytes_max = 100_000).await;
    let mut schedules = guarded.schedules_by(&guarded.account("ben", &[("a", Right::Edit)], &[]).await);
    let list = pb::Each { items: (0..100).map(|item| format!("t{item}")).collect(), ..Default::default() };
    for (id, each) in [("list", list), ("hosts", pb::Each { executors: true, ..Default::default() })] {
        let mut request = with_payload("a", id, 2000);
        request.schedule.as_mut().unwrap().each = Some(Box::new(each));
        schedules.create_schedule(request).await.unwrap();
    }
    let places = || {
        let (hosts, quota) = (belfry_core::ScheduleKey::new("a", "hosts"), guarded.alone.config.quota());
        guarded
            .alone
            .replica()
            .read(|state| state.places_on_roster(state.schedule_named(&hosts).unwrap(), quota))
    };
    assert!((20..50).contains(&places()), "{}", places());
    let name = "namespaces/a/schedules/list".to_owned();
    let pause = |bytes| pb::PauseScheduleRequest {
        name: name.clone(),
        reason: "r".repeat(bytes),
        ..Default::default()
    };
    assert_eq!(reason(schedules.pause_schedule(pause(4000)).await), "NAMESPACE_TOO_LARGE");
    // ROOM-1
    schedules.pause_schedule(pause(256)).await.unwrap();
    guarded.schedules_by(&guarded.statement()).pause_schedule(pause(4000)).await.unwrap();
    assert_eq!(places(), 0);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn items_that_replace_others_or_begin_to_repeat_need_room_for_their_runs() {
    let alone = Alone::start().await;
    let each = Some(Box::new(pb::Each { items: vec!["x".into(), "y".into()], ..Default::default() }));
    let at = pb::rule::Rule::AtTime(prost_types::Timestamp { seconds: 4_000_000_000, nanos: 0 });
    let timing = Some(pb::Timing { include: vec![pb::Rule { rule: Some(at) }], ..Default::default() });
    let schedule = Some(pb::Schedule { each, timing, ..schedule() });
    alone
        .schedules()
        .create_schedule(pb::CreateScheduleRequest { schedule, ..creation("a", "list") })
        .await
        .unwrap();
    let firing = |edit: fn(&mut belfry_core::Definition)| {
        alone.replica().read(|state| {
            let key = belfry_core::ScheduleKey::new("a", "list");
            let mut definition = (*state.schedule_named(&key).unwrap().definition).clone();
            edit(&mut definition);
            let action = belfry_core::Action::UpdateSchedule {
                key,
                expected: None,
                definition: definition.into(),
                retime: belfry_core::command::Retime::Keep,
                calendars: belfry_core::Revision(0),
                slip: None,
            };
            state.demand(&action).firing
        })
    };
    assert_eq!(firing(|_| ()), 0);
    assert_eq!(firing(|it| it.timing.is_one_off = false), 3 * 1600);
    assert_eq!(
        firing(|it| it.each = Some(
            belfry_core::each::Each { items: vec!["z".into()], ..(**it.each.as_ref().unwrap()).clone() }
                .into()
        )),
        800
    );
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_command_is_weighed_with_the_items_that_came_while_it_waited() {
    const QUOTA: u64 = 20_000_000;
    let guarded = Guarded::start_by(|config| config.limits.namespace_bytes_max = QUOTA).await;
    let ben = guarded.account("ben", &[("a", Right::Edit)], &[]).await;
    let put = async |id: &str, count: usize| {
        let items = (0..count).map(|item| format!("t{item}")).collect();
        let mut schedule = with_payload("a", id, 10).schedule;
        schedule.as_mut().unwrap().each = Some(Box::new(pb::Each { items, ..Default::default() }));
        let request = pb::UpdateScheduleRequest { schedule, allow_missing: true, ..Default::default() };
        reason(guarded.schedules_by(&ben).update_schedule(request).await)
    };
    assert_eq!(put("list", 1).await, "");
    // Both requests queue behind a large one. Each fits alone, and the one that comes second does not.
    assert_eq!(put("large", 10_000).await, "");
    let name = "namespaces/a/schedules/list".to_owned();
    let pause = pb::PauseScheduleRequest { name, reason: "r".repeat(4000), ..Default::default() };
    let mut schedules = guarded.schedules_by(&ben);
    let (grown, paused) = tokio::join!(put("list", 10_000), schedules.pause_schedule(pause));
    assert_eq!(grown + &reason(paused), "NAMESPACE_TOO_LARGE");
    assert!(guarded.alone.replica().read(|state| state.stored_bytes("a")) <= QUOTA);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn each_account_has_a_limit_of_remembered_request_ids() {
    let guarded = Guarded::start_by(|config| config.limits.request_ids_max = 2).await;
    let anna = guarded.account("anna", &[("a", Right::Edit)], &[]).await;
    let ben = guarded.account("ben", &[("a", Right::Edit)], &[]).await;
    let create = async |token: &str, id: &str| {
        let request = pb::CreateScheduleRequest { request_id: id.into(), ..creation("a", id) };
        reason(guarded.schedules_by(token).create_schedule(request).await)
    };
    for (token, id, expected) in [
        (&ben, "x", ""),
        (&ben, "y", ""),
        (&ben, "z", "TOO_MANY_REQUEST_IDS"),
        (&ben, "x", ""),
        (&anna, "z", ""),
    ] {
        assert_eq!(create(token, id).await, expected, "{id}");
    }
    let action =
        belfry_core::Action::Prune(belfry_core::command::Prune { answers: vec![1], ..Default::default() });
    let forget = belfry_core::Command { now: guarded.alone.clock.now(), request: None, note: None, action };
    guarded.alone.replica().propose(&forget).await.unwrap();
    assert_eq!(create(&ben, "w").await, "");
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_pool_that_was_given_away_is_closed_to_the_namespace_of_its_name() {
    let guarded = Guarded::start().await;
    let ben = guarded.account("ben", &[("*", Right::Edit)], &[]).await;
    let create = async |namespace: &str, id: &str, pool: &str| {
        let schedule = Some(pb::Schedule { pool: pool.into(), ..schedule() });
        let request = pb::CreateScheduleRequest { schedule, ..creation(namespace, id) };
        guarded.schedules_by(&ben).create_schedule(request).await
    };
    let give = async |namespace: &str, pools: &[&str]| {
        let (name, pools) =
            (format!("namespaces/{namespace}"), pools.iter().map(|it| (*it).into()).collect());
        let namespace = Some(pb::Namespace { name, pools, ..Default::default() });
        let mut namespaces = NamespaceServiceClient::new(guarded.by(&guarded.statement()));
        namespaces.put_namespace(pb::PutNamespaceRequest { namespace, ..Default::default() }).await.unwrap();
    };
    create("shop", "a", "shop").await.unwrap();
    give("billing", &["gpu", "reports", "shop"]).await;
    assert_eq!(reason(create("reports", "a", "reports").await), "POOL_NOT_ALLOWED");
    create("reports", "a", "default").await.unwrap();
    // A namespace that uses its pool already keeps it.
    create("shop", "b", "shop").await.unwrap();
    assert_eq!(
        create("billing", "a", "default").await.unwrap_err().message(),
        "the editors of namespace billing may not use pool default, only gpu,reports,shop: choose one with --pool, or an \
         administrator can allow it with `belfry namespace set billing --pools gpu,reports,shop,default`"
    );
    give("reports", &["reports"]).await;
    create("reports", "b", "reports").await.unwrap();
    give("billing", &["reports"]).await;
    create("gpu", "a", "gpu").await.unwrap();
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_operator_checks_a_schedule_whose_pool_an_administrator_has_chosen() {
    let guarded = Guarded::start().await;
    let schedule = Some(pb::Schedule { pool: "gpu".into(), ..schedule() });
    let creation = pb::CreateScheduleRequest { schedule: schedule.clone(), ..creation("a", "x") };
    guarded.schedules_by(&guarded.statement()).create_schedule(creation).await.unwrap();
    let mut ben = guarded.schedules_by(&guarded.account("ben", &[("a", Right::Edit)], &[]).await);
    let check =
        |id, schedule| pb::CheckScheduleRequest { name: format!("namespaces/a/schedules/{id}"), schedule };
    ben.check_schedule(check("x", None)).await.unwrap();
    assert_eq!(reason(ben.check_schedule(check("y", schedule)).await), "POOL_NOT_ALLOWED");
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_plan_names_the_part_that_exceeds_the_quota_and_is_equal_without_its_draft() {
    let guarded = Guarded::start_by(|config| config.limits.namespace_bytes_max = 21_500_000).await;
    let at = crate::codec::normal::timestamp(guarded.alone.clock.now().plus(Duration::from_secs(60)));
    let start_deadline = Some(prost_types::Duration { seconds: 10, nanos: 0 });
    let schedule = Some(pb::Schedule {
        timing: Some(pb::Timing {
            include: vec![pb::Rule { rule: Some(pb::rule::Rule::AtTime(at)) }],
            ..Default::default()
        }),
        each: Some(Box::new(pb::Each {
            items: (0..10_000).map(|item| format!("t{item}")).collect(),
            ..Default::default()
        })),
        policies: Some(pb::Policies { start_deadline, ..Default::default() }),
        ..schedule()
    });
    for id in ["x", "y"] {
        let creation = pb::CreateScheduleRequest { schedule: schedule.clone(), ..creation("a", id) };
        guarded.schedules_by(&guarded.statement()).create_schedule(creation).await.unwrap();
    }
    tokio::time::sleep(Duration::from_secs(90)).await;
    let ben = guarded.account("ben", &[("a", Right::Run)], &[]).await;
    let mut repairs = RepairServiceClient::new(guarded.by(&ben));
    let asked =
        pb::RepairRequest { parent: "namespaces/a".into(), reason: "late".repeat(25), ..Default::default() };
    let page = |page_token| pb::RepairRequest { validate_only: true, page_token, ..asked.clone() };
    let mut pages = vec![repairs.repair(page(String::new())).await.unwrap().into_inner()];
    while let token = pages.last().unwrap().next_page_token.clone()
        && !token.is_empty()
    {
        pages.push(repairs.repair(page(token.clone())).await.unwrap().into_inner());
        assert!(pages.last() == Some(repairs.repair(page(token)).await.unwrap().get_ref()));
    }
    assert_eq!(pages.iter().map(|page| page.entries.len()).sum::<usize>(), 20_000);
    let fitting = pages.iter().take_while(|page| !page.summary.contains("exceed the quota")).count();
    assert!(
        (1..pages.len()).contains(&fitting),
        "{fitting} fit beside {}",
        guarded.alone.replica().read(|state| state.stored_bytes("a"))
    );
    for (number, page) in pages.into_iter().enumerate().take(fitting + 1) {
        let started = repairs.repair(pb::RepairRequest { plan: page.plan, ..asked.clone() }).await;
        assert_eq!(reason(started), if number < fitting { "" } else { "NAMESPACE_TOO_LARGE" });
    }
    guarded.alone.stop().await;
}
