//! Files with an owner, and `belfry owner`, against a real node.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use belfry_tests::cluster::Cluster;
use belfry_tests::commands::until_at;

/// Runs a command line, and checks its exit code and its output. Runs of spaces count as one.
async fn check(cluster: &Cluster, line: &str, code: i32, parts: &[&str]) {
    let ended = cluster.cli(&[1], &line.split(' ').collect::<Vec<_>>()).await.unwrap();
    let words: Vec<_> = ended.stdout.split_whitespace().chain(ended.stderr.split_whitespace()).collect();
    let said = words.join(" ");
    assert!(ended.code == Some(code) && parts.iter().all(|part| said.contains(part)), "{line}: {ended:?}");
}

fn schedule(name: &str, cron: &str, handler: &str) -> String {
    let timing = format!("timing: {{include: [{{cron: {{expression: '{cron}'}}}}]}}");
    format!(
        "- {{name: {name}, labels: {{from: git}}, {timing}, target: {{handler: {{handler: {handler}}}}}}}\n"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_are_declared_renamed_and_rolled_back() {
    let cluster = &Cluster::start(1, "").await.unwrap();
    cluster.wait_for_level().await.unwrap();
    let flags = |version: u64, documents: &str| {
        let file = cluster.folder().join(format!("{version}.yaml"));
        std::fs::write(&file, documents).unwrap();
        format!("-f {} --owner shop --owner-version {version}", file.display())
    };
    let first = flags(1, &(schedule("pay", "@yearly", "pay") + &schedule("tidy", "@by-hand", "tidy")));
    check(cluster, &format!("apply {first}"), 0, &["pay created", "tidy created"]).await;
    check(cluster, "schedule set pay --priority 9", 0, &[]).await;

    let second = flags(2, &schedule("payments", "@yearly", "pay"));
    check(cluster, &format!("apply {second}"), 1, &["formerly"]).await;
    check(cluster, &format!("diff {second}"), 2, &["formerly"]).await;
    check(cluster, &format!("apply {second} --formerly pay=payments"), 2, &["NEW=OLD"]).await;
    for (verb, code) in [("diff", 1), ("apply --dry-run", 0), ("apply", 0)] {
        let line = format!("{verb} {second} --formerly payments=pay");
        check(cluster, &line, code, &["payments renamed from pay", "tidy retired"]).await;
    }
    check(cluster, &format!("apply {first}"), 0, &["stays at version 2"]).await;
    let old_file = first.split(" --owner").next().unwrap();
    check(
        cluster,
        &format!("apply {old_file} --prune -l from=git --yes"),
        0,
        &["pay was renamed to payments"],
    )
    .await;
    check(cluster, "schedule list", 0, &["payments OK", "tidy Retired"]).await;
    check(cluster, "schedule describe payments", 0, &["Owner shop", "Formerly pay"]).await;
    check(cluster, "schedule describe tidy", 0, &["): its owner no longer declares it"]).await;
    check(cluster, "owner get shop", 0, &["payments declared priority", "tidy retired"]).await;

    check(cluster, "owner use shop 1 --reset", 0, &["pay renamed from payments", "tidy restored"]).await;
    check(cluster, "owner list", 0, &["shop 1 (rolled back from 2)"]).await;
    check(cluster, "schedule get pay -o json", 0, &[r#""priority":5"#]).await;

    let foreign = flags(3, &schedule("other/pay", "@yearly", "pay"));
    check(cluster, &format!("apply {foreign}"), 2, &["another namespace"]).await;
    let pool = flags(3, "{kind: Pool, name: mail}");
    check(cluster, &format!("apply {pool}"), 2, &["only schedules"]).await;
    let empty = flags(3, "[]");
    check(cluster, &format!("apply {empty} --remove pay --remove tidy"), 0, &["pay retired"]).await;

    check(cluster, "owner delete shop --dry-run", 0, &["would delete"]).await;
    check(cluster, "owner delete shop", 0, &["its schedules stay"]).await;
    check(cluster, &format!("apply {first}"), 0, &["pay restored"]).await;
    check(cluster, "owner delete shop", 0, &[]).await;
    let heir = first.replace("--owner shop", "--owner bank");
    check(cluster, &format!("apply {heir}"), 0, &["pay adopted"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_removed_item_with_unfinished_periods_is_said_to_owe() {
    let cluster = &Cluster::start(1, "").await.unwrap();
    cluster.wait_for_level().await.unwrap();
    let apply = |version: u64, items: &str| {
        let each = format!("each: {{items: [{items}]}}, labels:");
        let file = cluster.folder().join(format!("{version}.yaml"));
        std::fs::write(&file, schedule("post", "@yearly", "post").replace("labels:", &each)).unwrap();
        format!("apply -f {} --owner shop --owner-version {version}", file.display())
    };
    check(cluster, &apply(1, "berlin, lyon, rome"), 0, &["post created"]).await;
    let backfill =
        "backfill create post@lyon --from 2020-01-01T00:00:00Z --to 2020-01-02T00:00:00Z --reason old";
    check(cluster, backfill, 0, &[]).await;
    until_at(cluster, &[1], "run list post@lyon", "DUE").await;
    check(cluster, &apply(2, "berlin"), 0, &["have unfinished periods: lyon. Those"]).await;
}
