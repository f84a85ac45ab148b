//! Chains on real nodes, judged by a witness file.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};

use belfry_sdk::executor::{Executor, Outcome, RunContext};
use belfry_sdk::{Schedule, UnixMillis};
use belfry_tests::cluster::{Cluster, Setup};
use belfry_tests::commands::{cli, until};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Starts the only executor of a link. It writes each result into the witness file. The first run of `extract` fails.
fn serve(cluster: &Cluster, link: &'static str) -> DropGuard {
    let file =
        std::fs::OpenOptions::new().create(true).append(true).open(cluster.folder().join("witness")).unwrap();
    let fails = AtomicBool::new(link == "extract");
    let executor = Executor::builder().all_namespaces().endpoints(cluster.endpoints()).handler(
        link,
        move |_: RunContext| {
            let has_failed = fails.swap(false, Ordering::Relaxed);
            (&file)
                .write_all(format!("{link}{} ", if has_failed { ":failed" } else { "" }).as_bytes())
                .unwrap();
            std::future::ready(if has_failed { Outcome::failed("no data") } else { Outcome::Succeeded })
        },
    );
    let stop = CancellationToken::new();
    tokio::spawn(executor.build().unwrap().run(stop.clone().cancelled_owned()));
    stop.drop_guard()
}

pub(crate) async fn kill_the_leader(cluster: &mut Cluster) {
    let leader = cluster.wait_for_leader().await.unwrap();
    cluster.kill_node(leader).await.unwrap();
    cluster.wait_for_leader_of(&[leader % 3 + 1, (leader + 1) % 3 + 1]).await.unwrap();
    cluster.start_node(leader).unwrap();
    cluster.wait_until_ready(leader).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_link_runs_once_after_a_repair_although_the_leader_dies_between_them() {
    let mut cluster = Cluster::start(3, "").await.unwrap();
    cluster.wait_for_level().await.unwrap();
    for (link, flags) in [
        ("extract", "--at 2099-01-01T00:00:00Z"),
        ("rates", "--after extract:ended"),
        ("load", "--after extract"),
        ("check", "--after load"),
        ("publish", "--after check --after rates"),
        ("tell", "--after publish"),
        ("archive", "--after rates --after tell"),
        ("undo", "--after load:failed"),
    ] {
        cli(&cluster, &format!("schedule create {link} {flags} --handler {link}")).await.ok().unwrap();
    }
    // `archive` and `undo` could run at any time, if the chain let them.
    let mut executors = Vec::from(["extract", "rates", "archive", "undo"].map(|link| serve(&cluster, link)));
    let soon = UnixMillis(belfry_tests::scenario::now_ms() / 1000 * 1000 + 2000);
    let extract = Schedule::at(soon).handler("extract", &()).allow_past();
    cluster.client().unwrap().ensure(extract).await.unwrap();
    until(&cluster, "run list rates", "SUCCEEDED").await;
    kill_the_leader(&mut cluster).await;

    until(&cluster, "report -o wide", "6 schedules wait for it").await;
    let why = until(&cluster, "why tell", "through load, for extract, whose run is FAILED").await;
    assert!(why.contains("belfry repair extract --reason"), "{why}");
    cli(&cluster, "repair extract --reason repaired --yes").await.ok().unwrap();
    for link in ["extract", "load", "check", "publish", "tell"].windows(2) {
        until(&cluster, &format!("run list {}", link[0]), "SUCCEEDED").await;
        kill_the_leader(&mut cluster).await;
        executors.push(serve(&cluster, link[1]));
    }
    until(&cluster, "run list archive", "SUCCEEDED").await;
    until(&cluster, "run list undo", "SKIPPED").await;
    until(&cluster, "schedule coverage undo", "its run was not needed").await;
    assert_eq!(
        std::fs::read_to_string(cluster.folder().join("witness")).unwrap(),
        "extract:failed rates extract load check publish tell archive "
    );
    cli(&cluster, "report").await.ok().unwrap();
    cluster.settled_digests().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_chain_is_applied_triggered_and_deleted_as_a_whole() {
    let mut cluster = Cluster::start(3, "").await.unwrap();
    cluster.wait_for_level().await.unwrap();
    cluster.start_executor("host", 4).unwrap();
    let (witness, file) = (cluster.folder().join("witness"), cluster.folder().join("chain.yaml"));
    // The names sort against the order of the chain.
    for line in ["c --cron @yearly --param region=eu", "b --after c --param region=eu", "a --after b"] {
        let command = format!("echo {} $BELFRY_PARAM_REGION >> {}", &line[..1], witness.display());
        let create = format!("schedule create {line} --label team=db --command");
        let create: Vec<_> = create.split(' ').chain([&*command]).collect();
        cluster.cli(&[2], &create).await.unwrap().ok().unwrap();
    }
    for (line, error) in [
        ("schedule set c --after a", "(c after a after b after c): remove one of these links"),
        ("schedule create other/d --after c --handler h", "does not exist in its namespace: create c first"),
        ("schedule create d --after other/c --handler h", "a chain stays in its own"),
        ("schedule create d --after c --param region --handler h", "needs a default"),
        ("schedule delete b", "a runs after it: delete a first"),
    ] {
        let ended = cli(&cluster, line).await;
        assert!(ended.code != Some(0) && ended.stderr.contains(error), "{line}: {ended:?}");
    }
    std::fs::write(&file, cli(&cluster, "export").await.ok().unwrap()).unwrap();
    cli(&cluster, "schedule delete -l team=db --dry-run").await.ok().unwrap();
    cli(&cluster, "schedule delete -l team=db --yes").await.ok().unwrap();
    cli(&cluster, &format!("apply -f {} --dry-run", file.display())).await.ok().unwrap();
    cli(&cluster, &format!("apply -f {}", file.display())).await.ok().unwrap();

    let rehearsal = cli(&cluster, "schedule trigger c --param region=us --downstream --wait-all").await;
    assert!(rehearsal.stderr.contains("a is left out: it has no parameter `region`"), "{rehearsal:?}");
    rehearsal.ok().unwrap();
    let range = "--from 2020-06-01T00:00:00Z --to 2021-06-01T00:00:00Z";
    cli(&cluster, &format!("backfill create c {range} --reason history --downstream --wait-all"))
        .await
        .ok()
        .unwrap();
    assert_eq!(std::fs::read_to_string(&witness).unwrap(), "c us\nb us\nc eu\nb eu\na\n");
    let chain = [Schedule::following("y").named("x"), Schedule::following("a").named("y")];
    let client = cluster.client().unwrap();
    let stored = client.ensure_all(chain.map(|it| it.handler("h", &()))).await.unwrap();
    let timings: Vec<_> = stored.into_iter().map(|it| it.unwrap().timing()).collect();
    assert_eq!(timings, ["after y", "after a"]);
}

/// Checks MANUAL-1.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_chain_without_instants_goes_on_after_a_repeat() {
    let cluster = Cluster::start(3, "").await.unwrap();
    cluster.wait_for_level().await.unwrap();
    let mut executors = Vec::new();
    for (link, flags) in [
        ("head", "--by-hand"),
        ("extract", "--after head"),
        ("load", "--after extract"),
        ("undo", "--after load:failed"),
    ] {
        cli(&cluster, &format!("schedule create {link} {flags} --handler {link}")).await.ok().unwrap();
        executors.push(serve(&cluster, link));
    }
    until(&cluster, "schedule get load -o yaml", "by_hand: true").await;
    let trigger = "schedule trigger head --downstream --wait-all";
    let failed = cli(&cluster, trigger).await;
    assert!(failed.code == Some(8) && failed.stderr.contains("it is FAILED"), "{failed:?}");

    let run = cli(&cluster, "run list extract -o name").await.ok().unwrap();
    let repeat = cli(&cluster, &format!("run repeat {} --reason fixed --wait", run.trim())).await;
    assert!(repeat.stderr.contains("does not wait for the 2 run(s) downstream"), "{repeat:?}");
    until(&cluster, "run list load", "SUCCEEDED").await;
    cli(&cluster, trigger).await.ok().unwrap();
    let witness = std::fs::read_to_string(cluster.folder().join("witness")).unwrap();
    assert_eq!(witness, "head extract:failed extract load head extract load ");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_item_of_a_wide_downstream_schedule_runs_once_although_the_leader_dies_between_batches() {
    let mut cluster = Setup::new(3).secured().config("[dispatch]\nfire_batch_max = 2").start().await.unwrap();
    cluster.wait_for_level().await.unwrap();
    cluster.start_executor("host", 8).unwrap();
    let witness = cluster.folder().join("witness");
    let items: Vec<_> = (100..160).map(|item| item.to_string()).collect();
    let wide = format!("wide --after head --each {}", items.join(","));
    for line in ["head --at 2099-01-01T00:00:00Z", &wide, "last --after head --after wide"] {
        let command = format!("echo ${{BELFRY_ITEM:-{}}} >> {}", &line[..4], witness.display());
        let create = format!("schedule create {line} --command");
        cluster
            .cli(&[2], &create.split(' ').chain([&*command]).collect::<Vec<_>>())
            .await
            .unwrap()
            .ok()
            .unwrap();
    }
    let soon = prost_types::Timestamp { seconds: belfry_tests::scenario::now_ms() / 1000 + 2, nanos: 0 };
    cli(&cluster, &format!("schedule set head --at {soon} --allow-past")).await.ok().unwrap();
    until(&cluster, "run list wide@100", "wide@100/").await;
    kill_the_leader(&mut cluster).await;
    until(&cluster, "run list last", "SUCCEEDED").await;
    let written = std::fs::read_to_string(&witness).unwrap();
    let mut lines: Vec<_> = written.lines().collect();
    assert_eq!((lines.remove(0), lines.pop()), ("head", Some("last")));
    lines.sort_unstable();
    assert_eq!(lines, items);
    cluster.settled_digests().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_is_stale_after_its_input_is_redone_until_it_is_dismissed() {
    let cluster = Cluster::start(3, "").await.unwrap();
    cluster.wait_for_level().await.unwrap();
    for create in
        ["post --at 2099-01-01T00:00:00Z --handler post", "close --after post --owes each --handler close"]
    {
        cli(&cluster, &format!("schedule create {create}")).await.ok().unwrap();
    }
    let _executors = ["post", "close"].map(|link| serve(&cluster, link));
    let soon = UnixMillis(belfry_tests::scenario::now_ms() / 1000 * 1000 + 2000);
    cluster.client().unwrap().ensure(Schedule::at(soon).handler("post", &()).allow_past()).await.unwrap();
    until(&cluster, "run list close", "SUCCEEDED").await;
    let run = until(&cluster, "run list post -o name", "post").await;
    cli(&cluster, &format!("run repeat {} --reason corrected", run.trim())).await.ok().unwrap();

    until(&cluster, "report", "belfry repair close --stale").await;
    assert!(cli(&cluster, "report").await.ok().is_err());
    until(&cluster, "why close", "done, but stale").await;
    until(&cluster, "schedule coverage close", "done, but stale").await;
    cli(&cluster, "schedule dismiss close --reason unchanged").await.ok().unwrap();
    until(&cluster, "report", "Clean").await;
}
