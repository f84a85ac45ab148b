//! The changes that callers made, as they are listed afterwards.

use belfry_proto::v1::account::Right;
use belfry_proto::v1::audit_service_client::AuditServiceClient;

use super::access::Guarded;
use super::*;

impl Guarded {
    /// Lists changes as a caller sees them, in pages of two.
    async fn changes(&self, shown: &str, asked: pb::ListChangesRequest) -> Result<Vec<pb::Change>, Status> {
        let mut client = AuditServiceClient::new(self.by(shown));
        let (mut changes, mut page_token) = (Vec::new(), String::new());
        loop {
            let request = pb::ListChangesRequest { page_size: 2, page_token, ..asked.clone() };
            let page = client.list_changes(request).await?.into_inner();
            assert!(page.changes.len() <= 2);
            changes.extend(page.changes);
            page_token = page.next_page_token;
            if page_token.is_empty() {
                return Ok(changes);
            }
        }
    }
}

fn of(parent: &str) -> pb::ListChangesRequest {
    pb::ListChangesRequest { parent: parent.into(), ..Default::default() }
}

fn told_in_short(changes: &[pb::Change]) -> Vec<(&str, &str, &str)> {
    changes.iter().map(|it| (it.caller.as_str(), it.method.as_str(), it.resource.as_str())).collect()
}

#[belfry_limit::test(threads = 2)]
async fn each_change_is_listed_once_with_its_caller() {
    let guarded = Guarded::start().await;
    let anna = guarded.account("anna", &[("a", Right::Edit)], &[]).await;
    let ben = guarded.account("ben", &[("*", Right::Edit)], &[]).await;
    let creation = pb::CreateScheduleRequest { request_id: "r1".into(), ..creation("a", "x") };
    for _repeated in 0..2 {
        guarded.schedules_by(&anna).create_schedule(creation.clone()).await.unwrap();
    }
    let name = "namespaces/a/schedules/x".to_owned();
    let schedule = pb::Schedule { name: name.clone(), description: "new".into(), ..schedule() };
    let update = pb::UpdateScheduleRequest { schedule: Some(schedule), ..Default::default() };
    guarded.schedules_by(&ben).update_schedule(update.clone()).await.unwrap();
    guarded.schedules_by(&ben).update_schedule(update).await.unwrap();
    let trigger = pb::TriggerScheduleRequest { name: name.clone(), ..Default::default() };
    guarded.schedules_by(&anna).trigger_schedule(trigger).await.unwrap();
    let trigger =
        pb::TriggerScheduleRequest { name: "namespaces/a/schedules/y".into(), ..Default::default() };
    guarded.schedules_by(&anna).trigger_schedule(trigger).await.unwrap_err();

    let with_former = pb::ListChangesRequest { with_former: true, ..of("namespaces/a") };
    let changes = guarded.changes(&anna, with_former).await.unwrap();
    let expected = [
        ("anna", "TriggerSchedule", name.as_str()),
        ("ben", "UpdateSchedule", &name),
        ("anna", "CreateSchedule", &name),
    ];
    assert_eq!(told_in_short(&changes), expected);
    assert_eq!((changes[2].request_id.as_str(), changes[2].address.as_str()), ("r1", "127.0.0.1"));
    assert_eq!(changes[2].token_id, anna.parse::<belfry_trust::Token>().unwrap().hash().id());
    let former = changes[1].former.as_ref().unwrap();
    assert_eq!((former.generation, former.description.as_str()), (1, ""));

    // Changes of accounts belong to administrators.
    let all = guarded.changes(&ben, of("namespaces/-")).await.unwrap();
    assert_eq!(told_in_short(&all), expected);
    let all = guarded.changes(&guarded.statement(), of("namespaces/-")).await.unwrap();
    let accounts = ["PutAccount", "AddToken", "PutAccount", "AddToken"];
    let methods: Vec<_> = all.iter().rev().take(4).map(|change| change.method.as_str()).collect();
    assert_eq!((methods.as_slice(), all[6].caller.as_str()), (&accounts[..], "cluster key"));
    let other = guarded.changes(&anna, of("namespaces/b")).await.unwrap_err();
    assert_eq!(other.code(), Code::PermissionDenied);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn changes_are_selected_by_resource_caller_and_time() {
    let guarded = Guarded::start().await;
    let anna = guarded.account("anna", &[("*", Right::Edit)], &[]).await;
    for id in ["x", "xy"] {
        guarded.schedules_by(&anna).create_schedule(creation("a", id)).await.unwrap();
    }
    guarded.alone.clock.step_ms(5000);
    let since = crate::api::encode::timestamp(guarded.alone.clock.now());
    guarded.schedules_by(&guarded.statement()).create_schedule(creation("a", "z")).await.unwrap();
    let resources = async |asked| {
        let changes = guarded.changes(&anna, asked).await.unwrap();
        changes.into_iter().map(|change| change.resource.rsplit('/').next().unwrap().to_owned()).collect()
    };
    let found: Vec<String> = resources(of("namespaces/a")).await;
    assert_eq!(found, ["z", "xy", "x"]);
    let resource = "namespaces/a/schedules/x".into();
    let found: Vec<String> = resources(pb::ListChangesRequest { resource, ..of("namespaces/a") }).await;
    assert_eq!(found, ["x"]);
    let caller = "cluster key".into();
    let found: Vec<String> = resources(pb::ListChangesRequest { caller, ..of("namespaces/a") }).await;
    assert_eq!(found, ["z"]);
    let found: Vec<String> =
        resources(pb::ListChangesRequest { start_time: Some(since), ..of("namespaces/a") }).await;
    assert_eq!(found, ["z"]);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_audit_says_which_right_was_given_and_pages_go_over_holes() {
    let guarded = Guarded::start().await;
    guarded.account("ben", &[("a", Right::View)], &["gpu"]).await;
    let expiry = guarded.alone.replica().read(|state| state.tokens().next().unwrap().expires_at).unwrap();
    let ben = guarded.account("ben", &[("a", Right::Edit)], &["gpu"]).await;
    for id in ["x", "y", "z"] {
        guarded.schedules_by(&ben).create_schedule(creation("a", id)).await.unwrap();
    }
    let mut client = AuditServiceClient::new(guarded.by(&guarded.statement()));
    let first = pb::ListChangesRequest { page_size: 1, ..of("namespaces/-") };
    let page_token = client.list_changes(first).await.unwrap().into_inner().next_page_token;
    // Retention drops the entry at which the next page begins, and the ones behind it.
    let prune = belfry_core::command::Prune { changes: vec![3, 4, 5], ..Default::default() };
    let (now, action) = (guarded.alone.clock.now(), belfry_core::Action::Prune(prune));
    let command = belfry_core::Command { now, request: None, note: None, action };
    guarded.alone.replica().propose(&command).await.unwrap();
    let rest =
        client.list_changes(pb::ListChangesRequest { page_token, ..of("namespaces/-") }).await.unwrap();
    let in_words = |it: &pb::Change| {
        format!("{}: {} > {}", it.method, it.rights_before.join(","), it.rights_after.join(","))
    };
    assert_eq!(
        rest.into_inner().changes.iter().map(in_words).collect::<Vec<_>>(),
        [
            "PutAccount: view a,execute gpu > edit a,execute gpu",
            &format!("AddToken:  > expires {}", belfry_timing::format_time(expiry.0)),
            "PutAccount:  > view a,execute gpu"
        ]
    );
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn refused_calls_are_counted() {
    let guarded = Guarded::start().await;
    let ben = guarded.account("ben", &[], &[]).await;
    guarded.schedules_by(&ben).create_schedule(creation("a", "x")).await.unwrap_err();
    for shown in [None, Some("belfry_nonsense")] {
        guarded.call("/belfry.v1.AccountService/WhoAmI", Vec::new(), shown).await;
    }
    let text = whole::admin(&guarded.alone, "/metrics").await.1;
    for (reason, count) in [("NOT_ALLOWED", 1), ("NO_TOKEN", 2), ("TOKEN_UNKNOWN", 0)] {
        let line = format!("belfry_refused_total{{reason=\"{reason}\"}} {count}\n");
        assert!(text.contains(&line), "{line} is not in {text}");
    }
    guarded.alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn a_caller_cannot_say_where_it_calls_from() {
    let guarded = Guarded::start().await;
    let mut request = tonic::Request::new(creation("a", "x"));
    for header in ["belfry-forwarded-for", "belfry-forwarded-by"] {
        request.metadata_mut().insert(header, "10.1.2.3".parse().unwrap());
    }
    guarded.schedules_by(&guarded.statement()).create_schedule(request).await.unwrap();
    let changes = guarded.changes(&guarded.statement(), of("namespaces/a")).await.unwrap();
    assert_eq!(changes[0].address, "127.0.0.1");
    guarded.alone.stop().await;
}
