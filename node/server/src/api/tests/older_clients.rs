//! Writes by clients of older releases (SENDER-1 to SENDER-6).

use pb::calendar_service_client::CalendarServiceClient;
use pb::namespace_service_client::NamespaceServiceClient;
use prost::Message;
use prost_reflect::{DynamicMessage, Value};
use tonic::Request;

use super::liveness::listener;
use super::notify::{event, webhook};
use super::*;

const NAME: &str = "namespaces/team/schedules/payday";

/// A monthly schedule with settings of the levels 6 and 7.
fn payday() -> pb::Schedule {
    let rule =
        pb::rule::Rule::Calendar(belfry_schedule::parse_calendar_rule("workdays=10 times=09:00").unwrap());
    let warn_after = Some(prost_types::Duration { seconds: 60, nanos: 0 });
    pb::Schedule {
        name: NAME.into(),
        timing: Some(pb::Timing { include: vec![pb::Rule { rule: Some(rule) }], ..yearly() }),
        liveness: Some(pb::Liveness { warn_after, owes: pb::Owes::Each.into(), ..Default::default() }),
        ..schedule()
    }
}

/// A schedule as a client of a level reads it.
fn as_read_by(level: u32, schedule: &pb::Schedule) -> pb::Schedule {
    fn strip(level: u32, value: &mut Value) {
        match value {
            Value::List(list) => list.iter_mut().for_each(|one| strip(level, one)),
            Value::Message(message) => {
                for (field, mut inner) in message.take_fields().collect::<Vec<_>>() {
                    if belfry_proto::marks(&field).level <= level {
                        strip(level, &mut inner);
                        message.set_field(&field, inner);
                    }
                }
            }
            _plain => {}
        }
    }
    let descriptor = belfry_proto::descriptors().get_message_by_name("belfry.v1.Schedule").unwrap();
    let mut value =
        Value::Message(DynamicMessage::decode(descriptor, schedule.encode_to_vec().as_slice()).unwrap());
    strip(level, &mut value);
    value.as_message().unwrap().transcode_to().unwrap()
}

fn stating<T>(level: Option<&str>, message: T) -> Request<T> {
    let mut request = Request::new(message);
    if let Some(level) = level {
        request.metadata_mut().insert(belfry_proto::LEVEL_HEADER, level.parse().unwrap());
    }
    request
}

async fn write(alone: &Alone, level: Option<&str>, schedule: pb::Schedule) -> Result<pb::Schedule, Status> {
    let schedule = Some(pb::Schedule { etag: String::new(), ..schedule });
    let request = pb::UpdateScheduleRequest { schedule, allow_missing: true, ..Default::default() };
    Ok(alone.schedules().update_schedule(stating(level, request)).await?.into_inner())
}

async fn put_namespace(alone: &Alone, level: Option<&str>, strict_clients: bool) -> bool {
    let namespace =
        Some(pb::Namespace { name: "namespaces/team".into(), strict_clients, ..Default::default() });
    let request = stating(level, pb::PutNamespaceRequest { namespace, ..Default::default() });
    NamespaceServiceClient::new(alone.channel.clone())
        .put_namespace(request)
        .await
        .unwrap()
        .into_inner()
        .strict_clients
}

#[belfry_limit::test(paused)]
async fn sender_1_an_older_client_changes_only_what_it_can_see() {
    let alone = Alone::start().await;
    let stored = write(&alone, None, payday()).await.unwrap();
    for (level, header) in [(5, None), (6, None), (5, Some("5")), (6, Some("6"))] {
        let mut read = as_read_by(level, &stored);
        read.description = format!("by {level} with {header:?}");
        if header.is_some() {
            read.status = None;
        }
        let written = write(&alone, header, read.clone()).await.unwrap();
        assert_eq!(
            (&written.description, &written.timing, written.liveness),
            (&read.description, &stored.timing, stored.liveness)
        );

        let later = belfry_schedule::parse_calendar_rule("times=10:00").unwrap();
        read.timing.as_mut().unwrap().include[0].rule = Some(pb::rule::Rule::Calendar(later));
        let refusal = write(&alone, header, read).await.unwrap_err();
        assert_eq!(told(&refusal), (Code::FailedPrecondition, "CLIENT_TOO_OLD".into()));
        assert_eq!(metadata(&refusal)["parts"], "workdays");
    }
    // A client of level 7 returns the words of the status, so it means its removals.
    let removal = pb::Schedule { status: stored.status.clone(), ..as_read_by(6, &stored) };
    let written = write(&alone, None, removal.clone()).await.unwrap();
    assert_eq!((written.timing, written.liveness), (removal.timing, removal.liveness));
    assert_eq!(alone.concerns("-").await, []);

    assert_eq!(fields(&write(&alone, Some("new"), payday()).await.unwrap_err()), ["belfry-level"]);
    let status =
        alone.cluster().get_cluster_status(pb::GetClusterStatusRequest {}).await.unwrap().into_inner();
    assert_eq!(
        status.clients.iter().map(|client| client.level).collect::<Vec<_>>(),
        [0, 5, 6, belfry_proto::LEVEL]
    );
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn sender_3_a_loss_that_may_be_meant_is_reported_until_it_is_undone() {
    let alone = Alone::start_with(|config| config.notify.hosts = vec!["127.0.0.1".into()]).await;
    write(&alone, None, payday()).await.unwrap();
    let requests =
        vec![pb::UpdateScheduleRequest { schedule: Some(as_read_by(6, &payday())), ..Default::default() }];
    alone.schedules().batch_update_schedules(pb::BatchUpdateSchedulesRequest { requests }).await.unwrap();
    let alone = alone.be_away_for(1).await;

    let text = "team/payday lost settings in a write by a client that may not know them: owes, workdays";
    let warning = alone.get(NAME).await.status.unwrap().warnings.remove(0);
    assert!(
        warning.starts_with(text) && warning.contains("`belfry schedule set team/payday --as-of 2"),
        "{warning}"
    );
    let request = pb::ListChangesRequest { parent: "namespaces/team".into(), ..Default::default() };
    let audit =
        pb::audit_service_client::AuditServiceClient::new(alone.channel.clone()).list_changes(request).await;
    assert_eq!(audit.unwrap().into_inner().changes[0].warning, warning);
    let concern = alone.concerns("-").await.remove(0);
    assert_eq!((&*concern.text, concern.can_wait), (text, true));
    let (hook, url) = listener().await;
    super::notify::put(&alone, webhook("own", &url)).await.unwrap();
    assert_eq!(event(&hook).await["text"], text);

    assert!(write(&alone, None, payday()).await.unwrap().status.unwrap().warnings.is_empty());
    assert_eq!(alone.concerns("-").await, []);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn sender_3_a_strict_namespace_refuses_such_a_loss() {
    let alone = Alone::start().await;
    let calendar = async |level, until: &str| {
        let name = "namespaces/team/calendars/holidays".into();
        let calendar = pb::Calendar {
            name,
            days: vec!["*-01-01".into()],
            complete_until: until.into(),
            ..Default::default()
        };
        let request =
            stating(level, pb::PutCalendarRequest { calendar: Some(calendar), ..Default::default() });
        let answer = CalendarServiceClient::new(alone.channel.clone()).put_calendar(request).await;
        answer.map(|it| it.into_inner().complete_until).unwrap_or_else(|refusal| told(&refusal).1)
    };
    assert!(put_namespace(&alone, Some("8"), true).await);
    assert!(put_namespace(&alone, None, false).await, "a client without the header cannot know the setting");
    write(&alone, None, payday()).await.unwrap();
    assert_eq!(told(&write(&alone, None, as_read_by(6, &payday())).await.unwrap_err()).1, "CLIENT_TOO_OLD");
    let by_cron = pb::Schedule { timing: Some(yearly()), ..as_read_by(6, &payday()) };
    assert_eq!(metadata(&write(&alone, None, by_cron).await.unwrap_err())["parts"], "owes, workdays");
    write(&alone, Some("7"), as_read_by(6, &payday())).await.unwrap();
    calendar(None, "2099-12-31").await;
    assert_eq!(calendar(None, "").await, "CLIENT_TOO_OLD");
    assert_eq!(calendar(Some("6"), "").await, "2099-12-31");
    assert_eq!(alone.concerns("-").await, []);

    assert!(!put_namespace(&alone, Some("8"), false).await);
    assert_eq!(calendar(None, "").await, "");
    assert_eq!(alone.concerns("-").await[0].cause(), pb::concern::Cause::SettingsDropped);
    alone.stop().await;
}

#[test]
fn the_other_documents_have_no_newer_settings() {
    let names = ["Pool", "Account", "Login"].map(|name| format!("belfry.v1.{name}"));
    for field in belfry_proto::descriptors().all_messages().flat_map(|it| it.fields().collect::<Vec<_>>()) {
        let marks = belfry_proto::marks(&field);
        if marks.level > 0 && !marks.output_only {
            let is_of = |name: &String| field.full_name().starts_with(&format!("{name}."));
            assert!(!names.iter().any(is_of), "let `Api::put` protect {}", field.full_name());
        }
    }
}

#[test]
fn the_dashboard_states_the_level_of_its_node() {
    assert!(
        include_str!("../../../../page/api.js")
            .contains(&format!("const LEVEL = \"{}\";", belfry_proto::LEVEL))
    );
}

#[belfry_limit::test(paused)]
async fn a_signature_and_a_declared_schedule_are_protected_like_fields() {
    let alone = Alone::start().await;
    let payload = r#"{"url": "https://shop.example/jobs", "key": "jobs"}"#.into();
    let signed = pb::HandlerTarget { handler: belfry_schedule::SIGNED_HTTP.into(), payload };
    let plain = pb::Schedule { name: NAME.into(), ..schedule() };
    let signed = pb::Schedule {
        target: Some(pb::Target { target: Some(pb::target::Target::Handler(signed)) }),
        ..plain.clone()
    };
    write(&alone, Some("9"), signed).await.unwrap();
    let fees =
        pb::DeclaredSchedule { schedule_id: "fees".into(), schedule: Some(schedule()), ..Default::default() };
    let name = "namespaces/team/owners/shop".into();
    let set = pb::DeclareSchedulesRequest { name, version: 4, schedules: vec![fees], ..Default::default() };
    pb::owner_service_client::OwnerServiceClient::new(alone.channel.clone())
        .declare_schedules(set)
        .await
        .unwrap();
    let delete = async || {
        let request =
            pb::DeleteScheduleRequest { name: "namespaces/team/schedules/fees".into(), ..Default::default() };
        alone.schedules().delete_schedule(request).await
    };

    put_namespace(&alone, Some("9"), true).await;
    assert!(write(&alone, None, plain.clone()).await.unwrap_err().message().contains("signature"));
    assert!(delete().await.unwrap_err().message().contains("declaration"));

    put_namespace(&alone, Some("9"), false).await;
    write(&alone, Some("7"), plain).await.unwrap();
    delete().await.unwrap();
    let concerns = alone.concerns("-").await;
    let said: Vec<_> = concerns.iter().map(|it| format!("{} {}", it.text, it.steps[0].command)).collect();
    assert!(
        said.iter().any(|it| it.contains("signature belfry schedule set team/payday --as-of")),
        "{said:?}"
    );
    assert!(said.iter().any(|it| it.ends_with("declares it belfry owner use team/shop 4")), "{said:?}");
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_client_of_level_7_gets_the_steps_of_level_7() {
    use pb::step::Action::{Repair, RepeatRun, Settle};
    let mut site = super::done::Site::with(
        ["a", "b"].map(|id| super::done::declared(id, "0 2 * * *", &[], None)).into(),
    )
    .await;
    site.at(0, 2, 0).await;
    let leases = site.begin(2).await;
    site.hand.fail(&leases[..1], "disk full").await;
    site.hand.report_unknown(&leases[1]).await;
    site.at(0, 2, 5).await;
    for (level, named, wanted) in [
        (Some("8"), false, &[Repair][..]),
        (Some("7"), true, &[RepeatRun, Settle]),
        (None, false, &[RepeatRun, Settle]),
        (None, true, &[RepeatRun, Settle, Repair]),
    ] {
        let remedies = |steps: Vec<pb::Step>| -> Vec<_> {
            [RepeatRun, Settle, Repair]
                .into_iter()
                .filter(|action| steps.iter().any(|step| step.action() == *action))
                .collect()
        };
        let mut runs = pb::run_service_client::RunServiceClient::with_interceptor(
            site.alone.channel.clone(),
            |mut request: Request<()>| {
                if named {
                    request.metadata_mut().insert(crate::api::NAMED_HEADER, "".parse().unwrap());
                }
                Ok(request)
            },
        );
        let request = pb::GetAttentionRequest { parent: "namespaces/team".into(), ..Default::default() };
        let concerns = runs.get_attention(stating(level, request)).await.unwrap().into_inner().concerns;
        assert_eq!(
            concerns.iter().any(|it| it.remedy.contains("belfry repair")),
            wanted.contains(&Repair),
            "{concerns:?}"
        );
        assert_eq!(remedies(concerns.into_iter().flat_map(|it| it.steps).collect()), wanted, "{level:?}");
        let request =
            pb::ReportRunsRequest { parent: "namespaces/team/schedules/-".into(), ..Default::default() };
        let reports = runs.report_runs(stating(level, request)).await.unwrap().into_inner().schedules;
        let steps = reports.into_iter().flat_map(|it| it.discrepancies).flat_map(|it| it.steps);
        assert_eq!(remedies(steps.collect()), wanted, "{level:?}");
        let mut steps = Vec::new();
        for id in ["a", "b"] {
            let request =
                pb::ExplainRunRequest { name: format!("namespaces/team/schedules/{id}"), at: String::new() };
            steps.extend(runs.explain_run(stating(level, request)).await.unwrap().into_inner().steps);
        }
        assert_eq!(remedies(steps), wanted, "{level:?}");
    }
    site.alone.stop().await;
}
