//! Sets that executors declare, and the ways in which a roll-back stops the bad version.

mod roles;

use std::time::Duration;

use pb::concern::Cause;
use pb::executor_service_client::ExecutorServiceClient;
use prost::Message as _;
use tokio::time::sleep;

use super::super::hand::Hand;
use super::super::liveness::listener;
use super::super::notify::{event, put, until, webhook};
use super::super::report::pass;
use super::*;

/// Somewhat more than `dispatch.roll_back_after`.
const MINUTE: Duration = Duration::from_secs(62);

fn paying(id: &str, payload: &'static str) -> pb::DeclaredSchedule {
    with(id, |it| {
        let target = pb::HandlerTarget { handler: id.into(), payload: payload.into() };
        it.target = Some(pb::Target { target: Some(pb::target::Target::Handler(target)) });
        it.policies.as_mut().unwrap().retry = Some(pb::Retry { max_attempts: 3, ..Default::default() });
    })
}

fn hello(id: &str, schedules: &[pb::DeclaredSchedule]) -> pb::Hello {
    pb::Hello {
        executor_id: id.into(),
        handlers: schedules.iter().map(|it| it.schedule_id.clone()).collect(),
        slots: 4,
        declaration: set(0, schedules).encode_to_vec().into(),
        ..Default::default()
    }
}

impl Service {
    async fn empty() -> Self {
        Self { site: Site::with(Vec::new()).await }
    }

    /// Starts a process that has a handler for each of its schedules.
    async fn process(&self, id: &str, schedules: &[pb::DeclaredSchedule]) -> Hand {
        Hand::dial_with(self.site.alone.channel.clone(), hello(id, schedules)).await
    }

    /// The answer to the first Hello of a process that ends at once.
    async fn answer_to(&self, hello: pb::Hello) -> Result<pb::Declared, Status> {
        let hello = pb::ExecutorMessage { message: Some(pb::executor_message::Message::Hello(hello)) };
        let (sender, messages) = tokio::sync::mpsc::channel(1);
        sender.send(hello).await.unwrap();
        let messages = tokio_stream::wrappers::ReceiverStream::new(messages);
        let mut replies =
            ExecutorServiceClient::new(self.site.alone.channel.clone()).session(messages).await?.into_inner();
        let Some(pb::executor_reply::Message::Welcome(welcome)) = replies.message().await?.unwrap().message
        else {
            panic!()
        };
        Ok(welcome.declared.unwrap())
    }

    async fn concerns(&self) -> Vec<pb::Concern> {
        let request = pb::GetAttentionRequest { parent: "namespaces/team".into(), ..Default::default() };
        self.site.alone.runs().get_attention(request).await.unwrap().into_inner().concerns
    }

    async fn stranded(&self) -> Option<pb::Concern> {
        self.concerns().await.into_iter().find(|concern| concern.cause() == Cause::SetNotInForce)
    }

    async fn newest_run(&self, id: &str) -> pb::Run {
        let request = pb::ListRunsRequest { parent: name(id), ..Default::default() };
        self.site.alone.runs().list_runs(request).await.unwrap().into_inner().runs.remove(0)
    }
}

#[belfry_limit::test(paused)]
async fn the_set_in_force_follows_a_rollout_and_its_roll_back() {
    let service = Service::empty().await;
    let (old, new) =
        ([paying("pay", "good"), paying("dunning", "")], [paying("pay", "bad"), paying("score", "")]);
    let mut first = service.process("first", &old).await;
    let refusal = service.answer_to(hello("forgetful", &new)).await.unwrap_err();
    assert!(refusal.message().contains("name dunning in `remove`"), "{refusal}");
    let declaration = pb::DeclareSchedulesRequest { remove: vec!["dunning".into()], ..set(0, &new) };
    let second = pb::Hello { declaration: declaration.encode_to_vec().into(), ..hello("second", &new) };
    let second = Hand::dial_with(service.site.alone.channel.clone(), second).await;
    let restarted = service.answer_to(hello("restarted", &[old[1].clone(), old[0].clone()])).await.unwrap();
    assert!(restarted.notes[0].contains("are version 1, and come into force once"), "{restarted:?}");
    sleep(MINUTE).await;
    let owner = service.owner().await;
    assert_eq!((owner.version, owner.follows_executors), (2, true));
    assert_eq!(owner.versions.iter().map(|it| it.executor_count).collect::<Vec<_>>(), [1, 1]);

    // The bad release fails one run, and is gone before it takes the other.
    service.site.at(0, 2, 0).await;
    let grants = first.take(1).await;
    assert_eq!(grants[0].payload, "bad");
    let leases = first.begin(&grants).await;
    first.fail(&leases, "broken").await;
    second.drain().await;
    sleep(MINUTE / 2).await;
    assert_eq!(service.owner().await.version, 2);
    pass(&service.site.alone, Duration::from_secs(15)).await;
    assert_eq!(service.concerns().await, [], "the switch that is coming ends the run of `score`");
    sleep(MINUTE / 2).await;
    assert_eq!(service.owner().await.version, 1);
    assert_eq!(service.newest_run("score").await.reason(), pb::run::Reason::Withdrawn);
    service.site.at(0, 2, 5).await;
    let grants = first.take(2).await;
    assert_eq!(
        grants.iter().find(|it| it.handler == "pay").map(|it| (it.attempt, &it.payload[..])),
        Some((2, &b"good"[..]))
    );
    let leases = first.begin(&grants).await;
    first.succeed(&leases).await;
    let request =
        pb::ReportRunsRequest { parent: "namespaces/team/schedules/-".into(), ..Default::default() };
    let report = service.site.alone.runs().report_runs(request).await.unwrap().into_inner();
    assert!(report.schedules.iter().all(|it| it.discrepancy_count == 0), "{report:?}");
    let last = service
        .site
        .alone
        .replica()
        .read(|state| state.changes_before(u64::MAX).next().unwrap().1.note.clone());
    assert_eq!((&*last.caller, &*last.method), ("belfry", "FollowExecutors"));

    let dry_run = pb::UseOwnerVersionRequest {
        name: OWNER.into(),
        version: 2,
        validate_only: true,
        explain: true,
        ..Default::default()
    };
    let effects =
        service.client().use_owner_version(dry_run).await.unwrap().into_inner().consequences.unwrap().effects;
    assert!(matches!(&effects[..], [only] if only.text.starts_with("Starts 1 run: score")), "{effects:?}");

    let mut third = service.process("third", &[paying("score", "")]).await;
    assert_eq!(
        third.take(1).await[0].nominal_unix_ms,
        grants[0].nominal_unix_ms,
        "the withdrawn period runs late"
    );
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_withdrawn_retry_outlasts_two_roll_backs() {
    let service = Service::empty().await;
    let _old = service.process("old", &[daily("pay")]).await;
    let new = [daily("pay"), paying("score", "")];
    let only_score = pb::Hello { handlers: vec!["score".into()], ..hello("first", &new) };
    let mut first = Hand::dial_with(service.site.alone.channel.clone(), only_score).await;
    service.site.at(0, 2, 0).await;
    let grants = first.take(1).await;
    let leases = first.begin(&grants).await;
    first.fail(&leases, "broken").await;
    drop(first);
    for payload in ["second", "third"] {
        sleep(MINUTE).await;
        let request = pb::ReportRunsRequest { parent: name("score"), ..Default::default() };
        let report =
            service.site.alone.runs().report_runs(request).await.unwrap().into_inner().schedules.remove(0);
        assert_eq!(
            (service.owner().await.version, report.discrepancy_count, report.open_count),
            (1, 0, 0),
            "{report:?}"
        );
        let hello = pb::Hello {
            handlers: vec!["score".into()],
            ..hello(payload, &[daily("pay"), paying("score", payload)])
        };
        let mut hand = Hand::dial_with(service.site.alone.channel.clone(), hello).await;
        assert_eq!(hand.take(1).await[0].nominal_unix_ms, grants[0].nominal_unix_ms);
    }
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_return_runs_neither_a_failed_period_nor_one_that_a_person_has_cancelled() {
    let service = Service::empty().await;
    let _old = service.process("old", &[daily("pay")]).await;
    let release = |id| {
        let score = with("score", |it| {
            (it.target, it.description) = (Some(handler("score")), String::from(id));
            it.liveness.as_mut().unwrap().set_owes(pb::Owes::Each);
        });
        let mail = with("mail", |it| it.target = Some(handler("unoffered")));
        pb::Hello { handlers: vec!["score".into()], ..hello(id, &[daily("pay"), score, mail]) }
    };
    let mut first = Hand::dial_with(service.site.alone.channel.clone(), release("first")).await;
    service.site.at(0, 2, 0).await;
    let grants = first.take(1).await;
    let leases = first.begin(&grants).await;
    first.fail(&leases, "broken").await;
    for day in 1..=3 {
        service.site.at(day, 2, 0).await;
        if day == 2 {
            let request = pb::CancelRunRequest {
                name: service.newest_run("score").await.name,
                reason: "done by hand".into(),
                ..Default::default()
            };
            service.site.alone.runs().cancel_run(request).await.unwrap();
        }
    }
    drop(first);
    sleep(MINUTE).await;
    drop(Hand::dial_with(service.site.alone.channel.clone(), release("crashes")).await);
    sleep(MINUTE).await;
    let mut last = Hand::dial_with(service.site.alone.channel.clone(), release("last")).await;
    for day in [1, 3] {
        let late = last.take(1).await;
        assert_eq!(late[0].nominal_unix_ms - grants[0].nominal_unix_ms, day * 86_400_000);
        let leases = last.begin(&late).await;
        last.succeed(&leases).await;
    }
    let request = pb::ListOwedPeriodsRequest { parent: name("score"), ..Default::default() };
    let owed = service.site.alone.schedules().list_owed_periods(request).await.unwrap().into_inner().periods;
    assert_eq!(
        owed.iter().map(|it| it.end_time.unwrap().seconds * 1000).collect::<Vec<_>>(),
        [grants[0].nominal_unix_ms]
    );
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_switch_creates_a_deleted_schedule_with_the_pause_that_it_had() {
    let service = Service::empty().await;
    let _old = service.process("old", &[paying("pay", ""), paying("harm", ""), paying("tidy", "")]).await;
    service.site.at(0, 2, 0).await;
    let request =
        pb::PauseScheduleRequest { name: name("harm"), reason: "it does harm".into(), ..Default::default() };
    service.site.alone.schedules().pause_schedule(request).await.unwrap();
    drop(service.process("new", &[paying("pay", "")]).await);
    for id in ["harm", "tidy"] {
        let request = pb::DeleteScheduleRequest { name: name(id), ..Default::default() };
        service.site.alone.schedules().delete_schedule(request).await.unwrap();
    }
    sleep(MINUTE).await;
    assert_eq!(
        (service.get("harm").await.pause.is_some(), service.get("tidy").await.pause.is_some()),
        (true, false)
    );
    service.stop().await;
}

#[belfry_limit::test]
async fn a_channel_hears_of_a_switch() {
    let alone = Alone::start_with(|config| {
        config.notify.hosts = vec!["127.0.0.1".into()];
        config.dispatch.roll_back_after = Period::from_secs(1);
    });
    let service = Service { site: Site::on(alone.await).await };
    let (hook, url) = listener().await;
    put(&service.site.alone, webhook("own", &url)).await.unwrap();
    let _old = service.process("old", &[paying("pay", "")]).await;
    drop(service.process("new", &[paying("pay", ""), paying("score", "")]).await);
    let told = event(&hook).await;
    let text = "team/billing has gone from version 2 of its schedules to version 1, because the executors of version 2 are gone. That retires score";
    assert_eq!((&told["event"], &told["text"]), (&"owner.switched".into(), &text.into()));
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_set_with_executors_outlasts_many_releases_that_crash() {
    let service = Service::empty().await;
    let _old = service.process("old", &[paying("pay", "")]).await;
    for payload in ["2", "3", "4", "5", "6", "7"] {
        drop(service.process(payload, &[paying("pay", payload)]).await);
        sleep(Duration::from_secs(1)).await;
    }
    sleep(MINUTE).await;
    let owner = service.owner().await;
    assert_eq!(
        (owner.version, owner.versions.iter().map(|it| it.version).collect::<Vec<_>>()),
        (1, vec![7, 6, 5, 4, 1])
    );
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_person_holds_a_set_until_a_new_one_comes() {
    let service = Service::empty().await;
    drop(service.process("old", &[paying("pay", "1")]).await);
    let _new = service.process("new", &[paying("pay", "2")]).await;
    service.use_version(1, false).await.unwrap();
    sleep(MINUTE).await;
    service.site.at(0, 0, 11).await;
    assert_eq!(service.stranded().await.unwrap().steps[0].command, "belfry owner use team/billing 2");
    let _newer = service.process("newer", &[paying("pay", "3")]).await;
    let owner = service.owner().await;
    assert_eq!((owner.version, owner.follows_executors), (3, true));
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_mistake_ends_only_a_new_process_and_an_obstacle_none() {
    let service = Service::empty().await;
    let mut old = service.process("old", &[paying("pay", "")]).await;
    let renamed = [pb::DeclaredSchedule { schedule_id: "payments".into(), ..paying("pay", "") }];
    let refusal = service.answer_to(hello("new", &renamed)).await.unwrap_err();
    assert!(refusal.code() == Code::InvalidArgument && refusal.message().contains("`formerly`"), "{refusal}");
    service.answer_to(pb::Hello { has_declared: true, ..hello("new", &renamed) }).await.unwrap();
    let orphan = service.answer_to(hello("new", &[paying("pay", ""), after("close", "nothing")])).await;
    assert_eq!(orphan.unwrap_err().code(), Code::InvalidArgument);
    let request = pb::DeleteOwnerRequest { name: OWNER.into(), ..Default::default() };
    assert!(service.client().delete_owner(request).await.unwrap_err().message().contains("stop them first"));
    let garbage = pb::Hello { declaration: "\u{7f}".into(), ..hello("new", &renamed) };
    assert_eq!(service.answer_to(garbage).await.unwrap_err().code(), Code::InvalidArgument);

    service.site.at(0, 2, 0).await;
    let grants = old.take(1).await;
    let mut with_items = paying("pay", "");
    with_items.schedule.as_mut().unwrap().each = each("pay", &["a"]).schedule.unwrap().each;
    let _new = service.process("new", &[with_items]).await;
    let concern =
        until(async || service.stranded().await.filter(|it| it.text.contains("are not in force: "))).await;
    assert!(concern.can_wait, "{concern:?}");
    let leases = old.begin(&grants).await;
    old.succeed(&leases).await;
    until(async || (service.owner().await.version == 2 && service.stranded().await.is_none()).then_some(()))
        .await;
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_set_that_differs_in_each_process_has_a_limit() {
    let service = Service::empty().await;
    let mut all = Vec::new();
    for payload in ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9"] {
        all.push(service.process(payload, &[paying("pay", payload)]).await);
    }
    let refusal = service.answer_to(hello("last", &[paying("pay", "")])).await.unwrap_err();
    assert!(refusal.message().contains("make them equal in all processes"), "{refusal}");
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_ignored_set_is_a_cause_and_its_advice_restores_only_that_set() {
    let service = Service::start(&[paying("pay", "1")]).await;
    service.declare(set(2, &[paying("pay", "broken")])).await;
    service.use_version(1, false).await.unwrap();
    let warning = service.declare(set(2, &[paying("pay", "mended")])).await.warnings.remove(0);
    assert!(warning.ends_with("declare a version above 2"), "{warning}");
    let concern = service.stranded().await.unwrap();
    assert!(concern.can_wait && concern.steps[0].text.ends_with("a version above 2"), "{concern:?}");
    service.declare(set(2, &[paying("pay", "broken")])).await;
    assert_eq!(service.stranded().await.unwrap().steps[0].command, "belfry owner use team/billing 2");
    service.declare(set(1, &[paying("pay", "1")])).await;
    assert_eq!(service.stranded().await, None);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_declaration_has_consequences() {
    let service = Service::start(&[paying("load", "1"), after("close", "load")]).await;
    service.site.at(0, 2, 0).await;
    let mut hand = Hand::dial_over(service.site.alone.channel.clone(), "other", "load", 1).await;
    for _attempt in 1..=3 {
        let grants = hand.take(1).await;
        let leases = hand.begin(&grants).await;
        hand.fail(&leases, "no input").await;
        pass(&service.site.alone, Duration::from_mins(5)).await;
    }
    let alone =
        pb::DeclareSchedulesRequest { explain: true, ..set(2, &[paying("load", "1"), daily("close")]) };
    let effects = service.declare(alone).await.consequences.unwrap().effects;
    assert!(effects[0].text.starts_with("Releases 1 run: close"), "{effects:?}");
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_run_of_a_retired_schedule_without_an_executor_is_named_with_its_cancel() {
    let service = Service::start(&[daily("pay")]).await;
    service.declare(set(2, &[daily("pay"), paying("score", "")])).await;
    service.site.at(0, 2, 0).await;
    service.use_version(1, false).await.unwrap();
    service.site.at(0, 2, 10).await;
    until(async || {
        service.why("score").await.into_iter().find(|it| it.starts_with("belfry run cancel team/score/"))
    })
    .await;
    service.stop().await;
}
