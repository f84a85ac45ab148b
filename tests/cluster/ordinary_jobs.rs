//! The jobs of the guides, with default settings, on real nodes with a key. The files that they leave behind are the judge.

#![allow(clippy::unwrap_used, reason = "these are tests")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::{Duration, Instant, SystemTime};

use axum::http::{HeaderMap, StatusCode};
use belfry_sdk::Schedule;
use belfry_tests::cluster::{Cluster, Ended, Setup};
use belfry_tests::commands::{PATIENCE, cli, lines, until};

use crate::chains::kill_the_leader;

async fn start() -> Cluster {
    let mut cluster = Setup::new(3).secured().start().await.unwrap();
    cluster.wait_for_level().await.unwrap();
    cluster.start_executor("host", 4).unwrap();
    cluster
}

async fn create(cluster: &Cluster, flags: &str, command: &str) {
    let line = format!("schedule create {flags} --workdir {} --command", cluster.folder().display());
    cluster
        .cli(&[1, 2, 3], &line.split(' ').chain([command]).collect::<Vec<_>>())
        .await
        .unwrap()
        .ok()
        .unwrap();
}

/// The names of the runs of a schedule in some states, newest first.
async fn runs(cluster: &Cluster, flags: &str) -> Vec<String> {
    cli(cluster, &format!("run list {flags} -o name"))
        .await
        .ok()
        .unwrap()
        .lines()
        .map(str::to_owned)
        .collect()
}

async fn wait_for_runs(cluster: &Cluster, flags: &str, count: usize) -> Vec<String> {
    let began = Instant::now();
    loop {
        let found = runs(cluster, flags).await;
        if found.len() >= count {
            return found;
        }
        assert!(began.elapsed() < PATIENCE, "{flags}: {found:?}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Ends the timing of a schedule, and waits for its runs. A pause would hold its repair.
async fn end_timing(cluster: &Cluster, name: &str) {
    cli(cluster, &format!("schedule set {name} --at 2099-01-01T00:00:00Z --cron @yearly"))
        .await
        .ok()
        .unwrap();
    let began = Instant::now();
    while !runs(cluster, "--state due,running").await.is_empty() {
        assert!(began.elapsed() < PATIENCE, "runs still wait");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Gives the command that follows a text between backquotes, without its question.
async fn follow(cluster: &Cluster, printed: &str, after: &str, flags: &str) -> Ended {
    let rest = printed.split_once(after).unwrap_or_else(|| panic!("no {after:?} in {printed}")).1;
    let command = rest.split_once("belfry ").unwrap().1.split(['`', '\n']).next().unwrap();
    cli(cluster, &format!("{} {flags}", command.replace('…', "printed"))).await
}

fn touch(cluster: &Cluster, file: &str) {
    fs::write(cluster.folder().join(file), "").unwrap();
}

fn witness(cluster: &Cluster, file: &str) -> BTreeMap<String, usize> {
    lines(&cluster.folder().join(file))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_job_of_the_tutorial_leaves_a_file_for_each_instant() {
    let tutorial = include_str!("../../docs/tutorial.md");
    assert!(
        tutorial.contains("create export --every 5s --owes each --label"),
        "the tutorial has other flags"
    );
    let command = tutorial.split_once("--command '").unwrap().1.split_once('\'').unwrap().0;
    let mut cluster = start().await;
    let archive = cluster.folder().join("archive");
    fs::create_dir(&archive).unwrap();
    let command = format!("while test -e slow; do sleep 0.1; done; {command}");
    create(&cluster, "export --every 1s --owes each --lease 2s", &command).await;

    wait_for_runs(&cluster, "export --state failed", 2).await;
    touch(&cluster, "orders.csv");
    cluster.stop_executor("host").await.unwrap();
    wait_for_runs(&cluster, "export --state due", 3).await;
    for node in 1..=3 {
        cluster.kill_node(node).await.unwrap();
    }
    tokio::time::sleep(Duration::from_secs(3)).await;
    touch(&cluster, "slow");
    for node in 1..=3 {
        cluster.start_node(node).unwrap();
    }
    cluster.wait_for_leader().await.unwrap();
    cluster.start_executor("lost", 4).unwrap();
    wait_for_runs(&cluster, "export --state running", 1).await;
    cluster.kill_executor("lost").await.unwrap();
    wait_for_runs(&cluster, "export --state unknown", 1).await;
    fs::remove_file(cluster.folder().join("slow")).unwrap();
    cluster.start_executor("host", 4).unwrap();
    end_timing(&cluster, "export").await;

    assert_eq!(cli(&cluster, "report").await.code, Some(1));
    for run in runs(&cluster, "export --state unknown").await {
        cli(&cluster, &format!("run resolve {run} --failed --reason looked")).await.ok().unwrap();
    }
    cli(&cluster, "repair export --reason back --yes --wait").await.ok().unwrap();
    until(&cluster, "report", "Clean").await;
    let files: BTreeSet<_> = fs::read_dir(archive).unwrap().map(|file| file.unwrap().file_name()).collect();
    let instants =
        runs(&cluster, "export --limit 1000").await.iter().filter(|run| run.ends_with('Z')).count();
    assert!(instants >= 8 && files.len() == instants, "{instants} instants have left {files:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repaired_night_reaches_a_default_chain_and_the_plan_names_all_that_it_leaves_out() {
    let mut cluster = start().await;
    create(
        &cluster,
        "export --at 2099-01-01T00:00:00Z",
        "test -e up && echo \"$BELFRY_NOMINAL_TIME\" >> exported",
    )
    .await;
    create(&cluster, "load --after export", "cp exported loaded").await;
    cli(&cluster, "schedule set export --every 1s").await.ok().unwrap();
    wait_for_runs(&cluster, "export --state failed", 3).await;
    touch(&cluster, "up");
    wait_for_runs(&cluster, "load --state succeeded", 2).await;
    end_timing(&cluster, "export").await;

    let file = cluster.folder().join("token");
    cli(&cluster, "account set guest --view * --run shop").await.ok().unwrap();
    fs::write(&file, cli(&cluster, "account token guest").await.ok().unwrap()).unwrap();
    let mut guest = tokio::process::Command::new(belfry_tests::binary::belfry().unwrap());
    guest.args("repair -N - --since 1h --reason back --yes --wait --endpoint".split(' '));
    let guest = guest.arg(cluster.endpoint(1)).arg("--token-file").arg(file).output().await.unwrap();
    let is_named = String::from_utf8_lossy(&guest.stderr).contains("the right to run");
    assert!(guest.status.code() == Some(8) && is_named, "{guest:?}");

    let plain = cli(&cluster, "repair --reason back --yes --wait").await;
    assert!(plain.code == Some(0) && !plain.stderr.contains("complete"), "{plain:?}");
    let ranged = follow(&cluster, &plain.stderr, "before a later run", "--dry-run").await;
    kill_the_leader(&mut cluster).await;
    let whole = follow(&cluster, &ranged.stderr, "stale run", "--yes --wait").await;
    assert!(whole.stderr.contains("The repair is complete"), "{whole:?}");
    assert_eq!(witness(&cluster, "loaded"), witness(&cluster, "exported"));
    assert_eq!(runs(&cluster, "load").await.iter().filter(|run| run.contains("backfill")).count(), 1);
    assert!(cli(&cluster, "repair --dry-run").await.stderr.contains("Nothing needs a repair"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_period_is_paid_once_after_a_crash_and_stays_paid_after_a_cancelled_repeat() {
    let cluster = start().await;
    let pay = "while test -e slow; do sleep 0.1; done; \
               grep -qx \"$BELFRY_PERIOD_KEY\" paid || echo \"$BELFRY_PERIOD_KEY\" >> paid; test -e up";
    create(&cluster, "pay --every 1s --max-runs 1 --owes each", pay).await;
    let first = wait_for_runs(&cluster, "pay --state failed", 1).await.remove(0);
    touch(&cluster, "up");
    cli(&cluster, "repair pay --reason back --yes --wait").await.ok().unwrap();
    assert_eq!(witness(&cluster, "paid").len(), 1);

    touch(&cluster, "slow");
    assert_eq!(cli(&cluster, &format!("run repeat {first} --reason failed")).await.code, Some(1));
    let done = wait_for_runs(&cluster, "pay --state succeeded", 1).await.remove(0);
    cli(&cluster, &format!("run repeat {done} --reason mistake")).await.ok().unwrap();
    let repeat = wait_for_runs(&cluster, "pay --state running", 1).await.remove(0);
    cli(&cluster, &format!("run cancel {repeat} --reason mistake")).await.ok().unwrap();
    wait_for_runs(&cluster, "pay --state cancelled", 1).await;
    fs::remove_file(cluster.folder().join("slow")).unwrap();
    until(&cluster, "report", "a rerun of it broke off").await;
    assert_eq!(cli(&cluster, "repair pay --reason again --yes --wait").await.code, Some(8));
    assert_eq!(witness(&cluster, "paid").len(), 1);

    cli(&cluster, "repair pay --stale --reason redo --yes --wait").await.ok().unwrap();
    assert_eq!(witness(&cluster, "paid").len(), 2, "a person has asked to redo it");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_success_that_contradicts_a_verdict_is_stored_and_reported() {
    let mut cluster = start().await;
    let pay = "touch began; while test -e slow; do sleep 0.1; done; echo \"$BELFRY_IDEMPOTENCY_KEY\" >> paid";
    touch(&cluster, "slow");
    create(&cluster, "pay --every 1s --max-runs 1 --lease 2s", pay).await;
    while !cluster.folder().join("began").exists() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    cluster.stall_executor("host").await.unwrap();
    let lost = wait_for_runs(&cluster, "pay --state unknown", 1).await.remove(0);
    until(&cluster, "repair pay --dry-run -o json", "Its work may still be running").await;
    cli(&cluster, &format!("run resolve {lost} --did-not-run --reason early")).await.ok().unwrap();
    fs::remove_file(cluster.folder().join("slow")).unwrap();
    cluster.start_executor("other", 4).unwrap();
    cli(&cluster, "repair pay --reason early --yes --wait").await.ok().unwrap();
    cluster.wake_executor("host").unwrap();

    until(&cluster, "report", "twice").await;
    let report = cli(&cluster, "report").await.stdout;
    assert_eq!(Vec::from_iter(witness(&cluster, "paid").into_values()), [2], "both runs have one key");
    until(&cluster, &format!("run get {lost}"), "reported after the verdict").await;
    follow(&cluster, &report, "dismiss the mark", "--yes").await.ok().unwrap();
    until(&cluster, "report", "Clean").await;
    cluster.settled_digests().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn owes_each_needs_no_second_flag_and_a_resume_prints_the_way_back() {
    let mut cluster = start().await;
    let command = "echo \"$BELFRY_NOMINAL_TIME\" >> paid";
    create(&cluster, "old --every 1s --owes each --overlap hold-one --misfire coalesce --pool away", "true")
        .await;
    create(&cluster, "pay --every 1s", command).await;
    cli(&cluster, "schedule pause pay --reason forgotten").await.ok().unwrap();
    let changed = cli(&cluster, "schedule set pay --owes each").await;
    assert!(changed.stderr.contains("each period gets a run of its own"), "{changed:?}");
    wait_for_runs(&cluster, "pay --state skipped", 3).await;
    let resumed = cli(&cluster, "schedule resume pay").await;
    let skipped = runs(&cluster, "pay --state skipped").await.len();
    let plan = cli(&cluster, "repair pay --since 1h --dry-run").await;
    assert!(plan.stderr.contains(&format!("Plan: {skipped} owed periods")), "{plan:?}");
    follow(&cluster, &resumed.stderr, "To make up for that", "--yes --wait").await.ok().unwrap();
    assert_eq!(runs(&cluster, "pay").await.iter().filter(|run| run.contains("backfill")).count(), skipped);
    assert!(witness(&cluster, "paid").into_values().all(|count| count == 1));

    wait_for_runs(&cluster, "old --state merged", 1).await;
    let (belfry, nodes) = (belfry_tests::binary::belfry().unwrap(), cluster.endpoints().join(","));
    let flags = ["executor", "--endpoint", &nodes, "--pool", "away"].map(str::to_owned);
    cluster.start_executor_of("away", &belfry, &flags).unwrap();
    for line in ["report", "why old", "schedule describe old"] {
        until(&cluster, line, "--overlap buffer-all --misfire fire-all").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reminder_that_a_proxy_has_answered_runs_with_again_and_keeps_its_key() {
    let cluster = start().await;
    let (heard, mut keys) = tokio::sync::mpsc::unbounded_channel();
    let proxy = axum::Router::new().fallback(async move |headers: HeaderMap| {
        heard.send(headers["idempotency-key"].clone()).unwrap();
        StatusCode::GATEWAY_TIMEOUT
    });
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, proxy).await });

    let reminder = Schedule::at(SystemTime::now()).allow_past().named("order").http_post(url, &());
    let client = cluster.client().unwrap();
    client.ensure(reminder.clone()).await.unwrap();
    wait_for_runs(&cluster, "order --state failed", 1).await;
    client.ensure(reminder.again()).await.unwrap();
    wait_for_runs(&cluster, "order --state failed", 2).await;
    assert_eq!(keys.try_recv().unwrap(), keys.try_recv().unwrap());
}
