//! The switch by hand from a copied crontab, on a cluster with a key and two hosts. tests/hosts/cron has the real cron.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::os::unix::fs::PermissionsExt as _;

use belfry_sdk::{Client, ClientError, Credentials, pb};
use belfry_tests::cluster::Cluster;
use belfry_tests::commands::until_at;
use belfry_tests::secured;

/// Runs a command line, and checks its exit code and its output. Runs of spaces count as one.
async fn says(cluster: &Cluster, node: u64, line: &str, code: i32, part: &str) -> String {
    let ended = cluster.cli(&[node], &line.split(' ').collect::<Vec<_>>()).await.unwrap();
    let said =
        ended.stdout.split_whitespace().chain(ended.stderr.split_whitespace()).collect::<Vec<_>>().join(" ");
    assert!(ended.code == Some(code) && said.contains(part), "{line}: {ended:?}");
    said
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copied_line_is_bound_checked_and_resumed_without_crons_time() {
    let (mut cluster, [_, follower]) = secured::cluster().await.unwrap();
    cluster.wait_for_level().await.unwrap();
    for host in ["web-1", "db-1"] {
        let line = format!(
            "executor --endpoint {} --name {host} --label host={host}",
            cluster.endpoints().join(",")
        );
        let arguments: Vec<_> = line.split(' ').map(str::to_owned).collect();
        cluster.start_executor_of(host, &belfry_tests::binary::belfry().unwrap(), &arguments).unwrap();
        until_at(&cluster, &[follower], "executor list", host).await;
    }
    let cluster = &cluster;
    let says = async |line: &str, code, part: &str| says(cluster, follower, line, code, part).await;
    let [tab, pay, witness] = ["tab", "pay", "witness"].map(|name| cluster.folder().join(name));
    std::fs::write(&tab, format!("0 6 1 1 * {}\n", pay.display())).unwrap();
    std::fs::write(&pay, format!("#!/bin/sh\necho $BELFRY_NOMINAL_TIME >> {}\n", witness.display())).unwrap();

    let import = format!("import crontab {} --tz UTC --cron debian --apply", tab.display());
    says(&import, 0, "any of 2 hosts in the pool default").await;
    says(&format!("{import} --executor-label host=web-1"), 1, "--overwrite gives it the labels").await;
    let bound = says(&format!("{import} --executor-label host=web-1 --overwrite"), 0, "updated").await;
    assert!(!bound.contains("any of"), "{bound}");

    let refused = says("schedule check pay", 1, "web-1 cannot start").await;
    assert!(refused.contains("not executable") && !refused.contains("db-1"), "{refused}");
    says("schedule trigger pay --wait", 8, "FAILED").await;
    std::fs::set_permissions(&pay, std::fs::Permissions::from_mode(0o700)).unwrap();
    says("schedule check pay", 0, "web-1 can start").await;
    // TRIED-1
    says("repair --reason other --yes --wait", 0, "").await;

    // PROBE-1: the right to run covers the stored command, and no other.
    says("account set runner --run default", 0, "").await;
    let token = cluster.cli(&[follower], &["account", "token", "runner"]).await.unwrap().ok().unwrap();
    let options = cluster.options([cluster.endpoint(follower)]).unwrap();
    let runner = Client::connect(options.credentials(Credentials::token(token.trim()).unwrap())).unwrap();
    let name = "namespaces/default/schedules/pay".to_owned();
    let stored = runner.get_schedule(pb::GetScheduleRequest { name: name.clone() }).await.unwrap();
    runner.check_schedule(pb::CheckScheduleRequest { name: name.clone(), schedule: None }).await.unwrap();
    let unsaved = runner.check_schedule(pb::CheckScheduleRequest { name, schedule: Some(stored) }).await;
    assert!(matches!(unsaved, Err(ClientError::PermissionDenied(_))), "{unsaved:?}");

    // THEIRS-1: cron has the first skipped instants, and lets go before the others.
    says("schedule set pay --every 1s --executor-label none", 0, "").await;
    says("schedule check pay", 0, "db-1 can start").await;
    until_at(cluster, &[follower], "run list pay", "SKIPPED").await;
    let second = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed();
    let since = belfry_timing::format_time((second + 1) * 1000);
    until_at(cluster, &[follower], "run list pay -o json", &since).await;
    assert!(!witness.exists(), "a check or a repair has run the command");
    says(&format!("schedule resume pay --missed-since {since} --missed fire-all"), 0, "run one at a time")
        .await;
    until_at(cluster, &[follower], "backfill list pay", "COMPLETED").await;
    says("schedule coverage pay", 0, "POSSIBLY DONE").await;
    assert_eq!(std::fs::read_to_string(&witness).unwrap().lines().min(), Some(since.as_str()));
}
