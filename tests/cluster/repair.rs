//! A bad night on real nodes with a key, judged by a witness file.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use belfry_tests::cluster::{Cluster, Setup};
use belfry_tests::commands::{cli, until};

use crate::chains::kill_the_leader;

/// Creates a schedule whose runs fail until the file `up` exists, and then wait for the file `go`.
async fn create(cluster: &Cluster, name: &str, flags: &str) {
    let command = format!(
        "cd {}; test -e up -o \"$BELFRY_ITEM\" = berlin || exit 1; \
         while test -e up -a ! -e go; do sleep 0.1; done; echo {name}$BELFRY_ITEM >> witness",
        cluster.folder().display()
    );
    let line = format!("schedule create {name} {flags} --owes each --lease 2m --command");
    cluster.cli(&[1], &line.split(' ').chain([&*command]).collect::<Vec<_>>()).await.unwrap().ok().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_command_repairs_a_chain_with_items_although_it_is_given_twice_and_the_leader_dies() {
    let mut cluster = Setup::new(3).secured().start().await.unwrap();
    cluster.wait_for_level().await.unwrap();
    cluster.start_executor("host", 4).unwrap();
    create(&cluster, "post", "--cron @yearly --each berlin,lyon --label team=fin").await;
    create(&cluster, "close", "--after post").await;
    create(&cluster, "undo", "--after post:failed").await;
    create(&cluster, "shop/mail", "--every 1s --max-runs 1").await;
    cli(&cluster, "schedule set post --by-hand").await.ok().unwrap();
    let soon = belfry_timing::format_time(belfry_tests::scenario::now_ms() / 1000 * 1000 + 2000);
    cli(&cluster, &format!("schedule set post --at {soon} --allow-past")).await.ok().unwrap();
    until(&cluster, "run list undo", "FAILED").await;
    until(&cluster, "run list shop/mail", "FAILED").await;
    std::fs::write(cluster.folder().join("up"), "").unwrap();

    let plan = cli(&cluster, "repair -N - --dry-run").await.ok().unwrap();
    for text in ["runs after post@lyon", "1 run; not needed if post succeeds", "shop/mail"] {
        assert!(plan.contains(text) && !plan.contains("berlin"), "{text}: {plan}");
    }
    for (line, code, text) in [
        ("repair -l team=fin --reason back", 2, "add --yes"),
        ("repair pots --reason back --yes", 3, "no schedule named"),
        ("repair close --reason back --yes --wait", 8, "1 schedule needs a person"),
        ("repair shop/mail --done --reason sent --yes --wait", 0, "1 period done by hand"),
        ("repair -l team=fin --reason back --yes", 0, "has started"),
        ("repair -l team=fin --reason back --yes --wait --wait-timeout 1s", 8, "already under way"),
    ] {
        let ended = cli(&cluster, line).await;
        assert!(ended.code == Some(code) && ended.stderr.contains(text), "{line}: {ended:?}");
    }
    let name = cli(&cluster, "repairs list --open -o name").await.ok().unwrap().trim().to_owned();
    assert!(cli(&cluster, "report").await.stdout.contains("is not over: 0 of 2 runs succeeded."));
    kill_the_leader(&mut cluster).await;
    std::fs::write(cluster.folder().join("go"), "").unwrap();
    let followed = cli(&cluster, &format!("repairs follow {name}")).await.ok().unwrap();
    assert!(followed.contains("1 of 2 runs succeeded. The others were not needed."), "{followed}");
    cli(&cluster, "repair -N - --reason back --yes --wait").await.ok().unwrap();
    until(&cluster, "run list close", "SUCCEEDED").await;
    until(&cluster, "report", "Clean").await;
    let witness = std::fs::read_to_string(cluster.folder().join("witness")).unwrap();
    assert_eq!(witness, "postberlin\npostlyon\nclose\n");
    assert_eq!(cli(&cluster, "audit -N -").await.ok().unwrap().matches("Repair").count(), 2);
    cluster.settled_digests().await.unwrap();
}
