//! History as a record: archives, the details of the audit, and the things that `why` takes from it.

use std::time::Duration;

use pb::account::Right;
use pb::archive_record::Kind;
use pb::archive_service_client::ArchiveServiceClient;
use pb::audit_service_client::AuditServiceClient;
use pb::concern::Cause;
use pb::repair_service_client::RepairServiceClient;

use super::access::{Guarded, Shown};
use super::hand::Hand;
use super::report::{minutely, pass, start};
use super::*;

const MINUTE: Duration = Duration::from_secs(60);
const FOLDER: &str = "0123456789abcdef";

/// Registers an archive, and reads all its records without confirming them.
async fn records(
    client: &mut ArchiveServiceClient<Shown>,
    name: &str,
) -> Result<Vec<pb::ArchiveRecord>, Status> {
    let (name, folder_id) = (name.to_owned(), FOLDER.to_owned());
    let request =
        pb::RegisterArchiveRequest { name: name.clone(), folder_id: folder_id.clone(), ..Default::default() };
    client.register_archive(request).await?;
    let page = client
        .read_archive(pb::ReadArchiveRequest { name, folder_id, ..Default::default() })
        .await?
        .into_inner();
    assert!(page.caught_up);
    Ok(page.parts.into_iter().flat_map(|part| part.records).collect())
}

#[belfry_limit::test]
async fn an_archive_has_only_what_its_account_may_view() {
    let guarded = Guarded::start().await;
    let mut admin = guarded.schedules_by(&guarded.statement());
    for namespace in ["red", "blue"] {
        admin.create_schedule(creation(namespace, "pay")).await.unwrap();
        let name = format!("namespaces/{namespace}/schedules/pay");
        admin
            .trigger_schedule(pb::TriggerScheduleRequest { name: name.clone(), ..Default::default() })
            .await
            .unwrap();
        admin.delete_schedule(pb::DeleteScheduleRequest { name, ..Default::default() }).await.unwrap();
    }
    let client = |token: &str| ArchiveServiceClient::new(guarded.by(token));
    let mut red = client(&guarded.account("red", &[("red", Right::View)], &[]).await);
    let mut auditor = client(&guarded.account("auditor", &[("*", Right::View)], &[]).await);
    let has = |all: &[pb::ArchiveRecord], text: &str| format!("{all:?}").contains(text);

    let own = records(&mut red, "namespaces/red/archives/a").await.unwrap();
    assert_eq!(own.iter().filter(|it| it.kind() == Kind::Run).count(), 1);
    assert!(has(&own, "DeleteSchedule") && !has(&own, "blue") && !has(&own, "PutAccount"), "{own:?}");
    for other in ["namespaces/blue/archives/a", "namespaces/-/archives/a"] {
        assert_eq!(records(&mut red, other).await.unwrap_err().code(), Code::PermissionDenied);
    }
    let all = records(&mut auditor, "namespaces/-/archives/a").await.unwrap();
    assert!(has(&all, "blue") && has(&all, "red") && !has(&all, "PutAccount"), "{all:?}");
    assert!(has(
        &records(&mut client(&guarded.statement()), "namespaces/-/archives/b").await.unwrap(),
        "PutAccount"
    ));

    let weaker = records(&mut auditor, "namespaces/-/archives/b").await;
    assert_eq!(
        weaker.unwrap_err().code(),
        Code::PermissionDenied,
        "it would skip the changes of the cluster"
    );

    // Another viewer cannot make retention stop waiting.
    let (name, folder_id) = ("namespaces/red/archives/a".to_owned(), FOLDER.replace('0', "x"));
    let request = pb::ConfirmArchiveRequest { name: name.clone(), folder_id, ..Default::default() };
    assert_eq!(told(&auditor.confirm_archive(request).await.unwrap_err()).1, "WRONG_FOLDER");
    let deletion = auditor.delete_archive(pb::DeleteArchiveRequest { name, ..Default::default() }).await;
    assert_eq!(deletion.unwrap_err().code(), Code::PermissionDenied);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_archive_without_an_export_is_a_cause_and_an_older_copy_is_refused() {
    let alone = start().await;
    let mut client = ArchiveServiceClient::new(alone.channel.clone());
    let (name, folder_id) = ("namespaces/-/archives/main".to_owned(), FOLDER.to_owned());
    let request =
        pb::RegisterArchiveRequest { name: name.clone(), folder_id: folder_id.clone(), ..Default::default() };
    client.register_archive(request).await.unwrap();
    let concerns = async || {
        let request = pb::GetAttentionRequest { parent: "namespaces/-".into(), ..Default::default() };
        alone.runs().get_attention(request).await.unwrap().into_inner().concerns
    };
    pass(&alone, 24 * 60 * MINUTE).await;
    assert_eq!(concerns().await, []);
    pass(&alone, 7 * 60 * MINUTE).await;
    let concern = concerns().await.remove(0);
    assert_eq!((concern.cause(), concern.can_wait), (Cause::ArchiveBehind, true));
    assert!(concern.text.starts_with("Archive main has not been exported since"), "{}", concern.text);

    let read =
        pb::ReadArchiveRequest { name: name.clone(), folder_id: folder_id.clone(), ..Default::default() };
    let pb::ArchivePage { next_run, next_change, .. } =
        client.read_archive(read.clone()).await.unwrap().into_inner();
    let request = pb::ConfirmArchiveRequest { name, folder_id, next_run, next_change, ..Default::default() };
    client.confirm_archive(request).await.unwrap();
    assert_eq!(concerns().await, []);
    assert!(client.read_archive(read).await.unwrap_err().message().contains("an older copy"));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn why_names_what_people_did_to_instants_whose_rows_are_gone() {
    let alone = Alone::start_with(|config| config.retention.rows_per_schedule_max = 1).await;
    alone.clock.step_ms(61_000 - alone.clock.now().0.rem_euclid(60_000));
    let name = minutely(&alone, "team", "payout", &[]).await.name;
    minutely(&alone, "team", "fees", &[]).await;
    let mut hand = Hand::dial(&alone, "bill", 4).await;
    let mut minute = async |error: Option<&str>| {
        pass(&alone, MINUTE).await;
        let grants = hand.take(2).await;
        let leases = hand.begin(&grants).await;
        match error {
            Some(error) => hand.fail(&leases, error).await,
            None => hand.succeed(&leases).await,
        }
        belfry_timing::format_time(alone.clock.now().0 / 60_000 * 60_000)
    };
    let ran = minute(None).await;
    let paid = minute(Some("no bank")).await;
    let request = pb::RepairRequest {
        parent: "namespaces/team".into(),
        mode: pb::repair_request::Mode::Done.into(),
        schedules: vec!["payout".into(), "fees".into()],
        reason: "paid by hand".into(),
        actor: "ana".into(),
        ..Default::default()
    };
    RepairServiceClient::new(alone.channel.clone()).repair(request).await.unwrap();
    let dismissed = minute(Some("no bank")).await;
    let (reason, actor) = ("a holiday".into(), "ben".into());
    let request = pb::DismissDebtRequest { name: name.clone(), reason, actor, ..Default::default() };
    alone.schedules().dismiss_debt(request).await.unwrap();
    minute(Some("no bank")).await;
    minute(None).await;
    let (reason, actor) = ("an audit".into(), "cy".into());
    alone
        .schedules()
        .pause_schedule(pb::PauseScheduleRequest { name: name.clone(), reason, actor, ..Default::default() })
        .await
        .unwrap();
    pass(&alone, MINUTE).await;
    let paused = belfry_timing::format_time(alone.clock.now().0 / 60_000 * 60_000);
    pass(&alone, MINUTE).await;
    let request = pb::ResumeScheduleRequest { name: name.clone(), actor: "di".into(), ..Default::default() };
    alone.schedules().resume_schedule(request).await.unwrap();
    alone.until(|state| state.row_count(belfry_core::ScheduleId(1)) <= 3).await;

    let why = async |at: &str| {
        let request = pb::ExplainRunRequest { name: name.clone(), at: at.into() };
        let answer = alone.runs().explain_run(request).await.unwrap().into_inner();
        assert_eq!(answer.finding(), pb::run_explanation::Finding::Dropped, "{answer:?}");
        let audited = answer.facts.iter().filter(|fact| fact.kind() == pb::fact::Kind::Audited);
        (audited.map(|fact| fact.sentence.clone()).collect::<Vec<_>>(), answer.headline)
    };
    assert_eq!(why(&ran).await.0, [""; 0]);
    assert!(
        why(&paid)
            .await
            .1
            .ends_with("Its period is done. ana recorded its work as done by hand: paid by hand.")
    );
    assert_eq!(why(&dismissed).await.0, ["ben dismissed its work: a holiday."]);
    assert_eq!(why(&paused).await.0, ["cy paused the schedule: an audit."]);

    let request =
        pb::ListChangesRequest { parent: "namespaces/team".into(), resource: name, ..Default::default() };
    let changes = AuditServiceClient::new(alone.channel.clone())
        .list_changes(request)
        .await
        .unwrap()
        .into_inner()
        .changes;
    let repair = changes
        .iter()
        .find(|change| change.method == "Repair")
        .expect("a repair of several schedules counts for each");
    assert_eq!((repair.repair_mode(), repair.work.len()), (pb::repair_request::Mode::Done, 2));
    assert!(
        repair.summary.starts_with("recorded as done by hand: payout (") && repair.summary.contains(&paid)
    );
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_history_that_another_limit_overrules_has_a_warning_at_each_write() {
    let alone = start().await;
    let mut hourly = super::done::declared("a", "0 * * * *", &[], None);
    let keep_for = Some(prost_types::Duration { seconds: 2557 * 86_400, nanos: 0 });
    hourly.history = Some(pb::History { keep_for, keep_count: 0 });
    let request = pb::CreateScheduleRequest { schedule: Some(hourly), ..creation("team", "a") };
    let mut made = alone.schedules().create_schedule(request).await.unwrap().into_inner();
    let warnings = made.status.take().unwrap().warnings;
    assert!(warnings[0].contains("which is about 41d. Add --keep-count 61368"), "{warnings:?}");

    for (keep_count, count) in [(0, 1), (61_368, 0)] {
        let schedule = Some(pb::Schedule {
            history: Some(pb::History { keep_for, keep_count }),
            etag: String::new(),
            ..made.clone()
        });
        let changed = alone
            .schedules()
            .update_schedule(pb::UpdateScheduleRequest { schedule, ..Default::default() })
            .await;
        assert_eq!(changed.unwrap().into_inner().status.unwrap().warnings.len(), count);
    }
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_viewer_ends_its_own_archives_and_takes_no_room_from_others() {
    let guarded = Guarded::start().await;
    let client = |token: &str| ArchiveServiceClient::new(guarded.by(token));
    let mut viewers = Vec::new();
    for name in ["a", "b", "c", "d", "e"] {
        let mut viewer = client(&guarded.account(name, &[("*", Right::View)], &[]).await);
        let mut count = 0;
        while records(&mut viewer, &format!("namespaces/-/archives/{name}{count}")).await.is_ok() {
            count += 1;
        }
        assert_eq!(count, if name == "e" { 0 } else { 8 });
        viewers.push(viewer);
    }
    records(&mut client(&guarded.statement()), "namespaces/-/archives/main").await.unwrap();
    let deletion = pb::DeleteArchiveRequest {
        name: "namespaces/-/archives/a0".into(),
        request_id: "1".into(),
        ..Default::default()
    };
    assert_eq!(viewers[1].delete_archive(deletion.clone()).await.unwrap_err().code(), Code::PermissionDenied);
    for _ in 0..2 {
        viewers[0].delete_archive(deletion.clone()).await.unwrap();
    }
    let same_id = pb::DeleteArchiveRequest { name: "namespaces/-/archives/b0".into(), ..deletion };
    assert_eq!(viewers[0].delete_archive(same_id).await.unwrap_err().code(), Code::PermissionDenied);
    guarded.alone.stop().await;
}
