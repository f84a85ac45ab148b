//! Accounts and their rights, through the leader and through a follower.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::collections::BTreeMap;
use std::time::Instant;

use belfry_sdk::pb::namespace_service_client::NamespaceServiceClient;
use belfry_sdk::{Client, ClientError, ClientOptions, Credentials, pb};
use belfry_tests::by_hand;
use belfry_tests::cluster::{Cluster, PATIENCE};
use belfry_tests::secured;
use futures_util::{StreamExt as _, stream};

/// A client of one node, which shows this token.
fn client(cluster: &Cluster, node: u64, token: &str) -> Client {
    let options = ClientOptions::new([cluster.endpoint(node)]);
    Client::connect(options.credentials(Credentials::token(token).unwrap())).unwrap()
}

/// Makes an account with a right on the namespace `default`, and returns a token of it.
async fn account(cluster: &Cluster, name: &str, right: &str) -> String {
    if right.is_empty() {
        cluster.cli(&[1], &["account", "set", name]).await.unwrap().ok().unwrap();
    } else {
        let right = format!("--{right}=default");
        cluster.cli(&[1], &["account", "set", name, &right]).await.unwrap().ok().unwrap();
    }
    let token = cluster.cli(&[1], &["account", "token", name]).await.unwrap().ok().unwrap();
    token.trim().to_owned()
}

/// The outcome of a call: done, not allowed, or not known.
fn told<T: std::fmt::Debug>(outcome: Result<T, ClientError>) -> &'static str {
    match outcome {
        Ok(_) => "done",
        Err(ClientError::PermissionDenied(_)) => "denied",
        Err(ClientError::Unauthenticated(_)) => "unknown",
        Err(other) => panic!("{other}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rights_hold_through_every_node() {
    let (cluster, nodes) = secured::cluster().await.unwrap();
    let schedule = by_hand::create(&cluster.client().unwrap(), "s", "true").await.unwrap();
    let mut tokens = BTreeMap::new();
    for right in ["", "view", "run", "edit"] {
        tokens.insert(right, account(&cluster, &format!("a{right}"), right).await);
    }
    for node in nodes {
        for (right, token) in &tokens {
            let client = client(&cluster, node, token);
            let name = schedule.name.clone();
            let read = client.get_schedule(pb::GetScheduleRequest { name: name.clone() }).await;
            let pause = pb::PauseScheduleRequest {
                name: name.clone(),
                reason: "why".into(),
                actor: "me".into(),
                ..Default::default()
            };
            let run = client.pause_schedule(pause).await;
            let update = pb::UpdateScheduleRequest {
                schedule: Some(pb::Schedule {
                    name,
                    description: format!("by {right} through {node}"),
                    ..Default::default()
                }),
                update_mask: Some(prost_types::FieldMask { paths: vec!["description".into()] }),
                ..Default::default()
            };
            let edit = client.update_schedule(update).await;
            let all = pb::ListSchedulesRequest { parent: "namespaces/-".into(), ..Default::default() };
            let all = client.list_schedules(all).await;
            let administer = client.list_accounts(pb::ListAccountsRequest::default()).await;
            let outcomes = [told(read), told(run), told(edit), told(all), told(administer)];
            let expected = match *right {
                "view" => ["done", "denied", "denied", "denied", "denied"],
                "run" => ["done", "done", "denied", "denied", "denied"],
                "edit" => ["done", "done", "done", "denied", "denied"],
                _none => ["denied"; 5],
            };
            assert_eq!(outcomes, expected, "{right:?} through node {node}, led by {}", nodes[0]);
        }
    }
    // A report covers the namespaces that its caller may view, and so does the search for their zone.
    let mut report = tokio::process::Command::new(belfry_tests::binary::belfry().unwrap());
    report.args(["report", "--from", "yesterday", "--endpoint", &cluster.endpoint(1)]);
    let report = report.env_clear().env("BELFRY_TOKEN", &tokens["view"]).output().await.unwrap();
    assert!(report.status.success(), "{report:?}");
    // Each change has one entry, with its account, also through a follower.
    let audit = cluster.cli(&[1], &["audit", "-o", "json"]).await.unwrap().ok().unwrap();
    let audit: serde_json::Value = serde_json::from_str(&audit).unwrap();
    let updates = audit["changes"].as_array().unwrap().iter().filter(|it| it["method"] == "UpdateSchedule");
    let updates: Vec<_> =
        updates.map(|it| (it["caller"].as_str().unwrap(), it["address"].as_str().unwrap())).collect();
    assert_eq!(updates, [("aedit", "127.0.0.1"); 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_are_good_at_once_and_until_they_are_revoked() {
    let (cluster, nodes) = secured::cluster().await.unwrap();
    for node in nodes {
        let name = format!("viewer{node}");
        let token = account(&cluster, &name, "view").await;
        let client = client(&cluster, node, &token);
        // A follower answers a watch by itself.
        let parent = "namespaces/default/schedules/-".to_owned();
        let mut watch = client.watch_schedules(pb::WatchSchedulesRequest { parent, ..Default::default() });
        assert!(watch.next().await.unwrap().is_ok());
        let id = token.parse::<belfry_trust::Token>().unwrap().hash().id();
        cluster.cli(&[1], &["account", "revoke", &name, &id]).await.unwrap().ok().unwrap();
        let revoked_at = Instant::now();
        let end = loop {
            if let Some(Err(end)) = watch.next().await {
                break end;
            }
        };
        assert!(matches!(end, ClientError::Unauthenticated(_)), "{end}");
        assert!(revoked_at.elapsed() < PATIENCE);
        assert_eq!(told(client.who_am_i(pb::WhoAmIRequest {}).await), "unknown");
    }
    // A caller without TLS is refused in words, and a token of another cluster is not shown.
    let plain =
        Client::connect(ClientOptions::new([cluster.endpoint(nodes[1]).replace("https", "http")])).unwrap();
    let refused = plain.get_cluster_status(pb::GetClusterStatusRequest {}).await.unwrap_err();
    assert!(refused.to_string().contains("belfry login"), "{refused}");
    let other = belfry_trust::Token::draw(belfry_trust::ClusterKeys::generate().fingerprints()[0]);
    let refused =
        client(&cluster, nodes[1], &other.reveal()).who_am_i(pb::WhoAmIRequest {}).await.unwrap_err();
    assert!(matches!(refused, ClientError::OtherCluster { .. }), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_caller_cannot_say_where_it_calls_from() {
    let (cluster, nodes) = secured::cluster().await.unwrap();
    for node in nodes {
        let namespace = pb::Namespace { name: format!("namespaces/by{node}"), ..Default::default() };
        let request = pb::PutNamespaceRequest { namespace: Some(namespace), ..Default::default() };
        let mut request = secured::shown(request, &cluster.key().proof().unwrap()).unwrap();
        for header in ["belfry-forwarded-for", "belfry-forwarded-by"] {
            request.metadata_mut().insert(header, "10.1.2.3".parse().unwrap());
        }
        let channel = cluster.key().channel(&cluster.endpoint(node)).await.unwrap();
        NamespaceServiceClient::new(channel).put_namespace(request).await.unwrap();
    }
    let audit = cluster.cli(&[1], &["audit", "-o", "json"]).await.unwrap().ok().unwrap();
    let audit: serde_json::Value = serde_json::from_str(&audit).unwrap();
    let changes = audit["changes"].as_array().unwrap().iter().filter(|it| it["method"] == "PutNamespace");
    let addresses: Vec<_> = changes.map(|it| it["address"].as_str().unwrap()).collect();
    assert_eq!(addresses, ["127.0.0.1"; 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusals_reach_neither_the_disk_nor_the_log_of_the_cluster() {
    const CALLS: usize = 1000;
    let (cluster, nodes) = secured::cluster().await.unwrap();
    let unknown = belfry_trust::Token::draw(cluster.key().fingerprint()).reveal();
    for node in nodes {
        let last_entry = cluster.metric(node, "belfry_raft_last_log_index").await.unwrap();
        let client = client(&cluster, node, &unknown);
        let refused = stream::iter(0..CALLS)
            .map(|_| client.who_am_i(pb::WhoAmIRequest {}))
            .buffer_unordered(64)
            .map(told)
            .collect::<Vec<_>>()
            .await;
        assert_eq!(refused, ["unknown"; CALLS]);
        let counted = cluster.metric(node, "belfry_refused_total{reason=\"TOKEN_UNKNOWN\"}").await.unwrap();
        assert!(counted >= CALLS as f64, "only {counted} were counted");
        assert_eq!(cluster.metric(node, "belfry_raft_last_log_index").await.unwrap(), last_entry);
        cluster.wait_for_log(node, "TOKEN_UNKNOWN").await.unwrap();
        let lines = cluster.log(node).unwrap().matches("TOKEN_UNKNOWN").count();
        // A minute may end meanwhile.
        assert!((1..=2).contains(&lines), "{lines} lines");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_spoilt_key_file_leaves_the_key_in_force() {
    let (cluster, nodes) = secured::cluster().await.unwrap();
    let token = account(&cluster, "viewer", "view").await;
    cluster.key().spoil("-----BEGIN PRIVATE KEY-----\nMIGH").unwrap();
    for node in nodes {
        cluster.wait_for_log(node, "keeping the previous keys").await.unwrap();
        let schedules =
            pb::ListSchedulesRequest { parent: "namespaces/default".into(), ..Default::default() };
        assert_eq!(told(client(&cluster, node, &token).list_schedules(schedules).await), "done");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_editor_can_apply_their_own_export() {
    let (cluster, _) = secured::cluster().await.unwrap();
    cluster.wait_for_level().await.unwrap();
    for line in [
        "namespace set default --weight 7",
        "pool set default --slots 9",
        "schedule create a --cron @yearly -- true",
    ] {
        cluster.cli(&[1], &line.split(' ').collect::<Vec<_>>()).await.unwrap().ok().unwrap();
    }
    let (token, file) = (cluster.folder().join("token"), cluster.folder().join("export.yaml"));
    std::fs::write(&token, account(&cluster, "editor", "edit").await).unwrap();
    let as_editor = async |arguments: &[&str]| {
        cluster.cli(&[1], &[arguments, &["--token-file", token.to_str().unwrap()]].concat()).await.unwrap()
    };
    let export = as_editor(&["export"]).await.ok().unwrap();
    std::fs::write(&file, &export).unwrap();
    for verb in ["diff", "apply"] {
        as_editor(&[verb, "-f", file.to_str().unwrap()]).await.ok().unwrap();
    }
    std::fs::write(&file, export.replace("weight: 7", "weight: 8")).unwrap();
    assert!(as_editor(&["apply", "-f", file.to_str().unwrap()]).await.stderr.contains("administrator"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_leader_calls_no_token_unknown() {
    let (mut cluster, _) = secured::cluster().await.unwrap();
    cluster.stop_node(3).await.unwrap();
    let token = account(&cluster, "ben", "view").await;
    for node in [1, 2] {
        cluster.kill_node(node).await.unwrap();
    }
    cluster.start_node(3).unwrap();
    cluster.wait_for_status(3).await.unwrap();
    let file = cluster.folder().join("ben.token");
    std::fs::write(&file, token).unwrap();
    let status = ["--timeout", "3s", "--token-file", file.to_str().unwrap(), "cluster", "status"];
    let ended = cluster.cli(&[3], &status).await.unwrap();
    assert!(ended.code != Some(0) && ended.stderr.contains("leader"), "{ended:?}");
    assert!(!ended.stderr.contains("is unknown"), "{ended:?}");
}
