//! One run for each of 500 executors, judged by a witness file.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;

use belfry_sdk::executor::{Executor, Outcome, RunContext};
use belfry_tests::cluster::Cluster;
use belfry_tests::commands::{cli, lines, until};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

const HOSTS: usize = 500;

/// Starts an executor that writes its name and the item of each run into the witness file.
fn host(endpoints: Vec<String>, name: String, witness: &Path) -> (CancellationToken, JoinHandle<()>) {
    let file = Arc::new(std::fs::OpenOptions::new().create(true).append(true).open(witness).unwrap());
    let builder =
        Executor::builder().all_namespaces().endpoints(endpoints).display_name(&name).label("role", "web");
    let executor = builder.handler("rotate", move |run: RunContext| {
        (&*file).write_all(format!("{name} {}\n", run.item.unwrap()).as_bytes()).unwrap();
        std::future::ready(Outcome::Succeeded)
    });
    let stop = CancellationToken::new();
    let running = executor.build().unwrap().run(stop.clone().cancelled_owned());
    (stop, tokio::spawn(async { _ = running.await.unwrap() }))
}

pub(crate) async fn of_500_hosts_the_one_that_is_away_is_named_and_runs_late() {
    // On a busy machine, an election or three seconds of silence would make all hosts dial again, which keeps it busy.
    let config = "[raft]\nelection_min_ms = 1500\nelection_max_ms = 3000\n\
        [dispatch]\nkeep_alive = \"10s\"\n[limits]\nlease_min = \"20s\"";
    let cluster = Cluster::start(3, config).await.unwrap();
    cluster.wait_for_level().await.unwrap();
    let leader = cluster.wait_for_leader().await.unwrap();
    let witness = cluster.folder().join("witness");
    let name = |number: usize| format!("web-{number:03}");
    let mut hosts: Vec<_> =
        (0..HOSTS).map(|number| host(vec![cluster.endpoint(leader)], name(number), &witness)).collect();
    let create = "schedule create rotate --at 2099-01-01T00:00:00Z --each-executor --executor-label role=web \
        --start-grace 1s --handler rotate";
    cli(&cluster, create).await.ok().unwrap();
    until(&cluster, "schedule list -o wide", " 0/500 done").await;
    let (stop, stopped) = hosts.swap_remove(7);
    stop.cancel();
    stopped.await.unwrap();

    let soon = belfry_sdk::UnixMillis(belfry_tests::scenario::now_ms() / 1000 * 1000 + 2000);
    let schedule = belfry_sdk::Schedule::at(soon).handler("rotate", &()).allow_past();
    cluster.client().unwrap().ensure(schedule).await.unwrap();
    until(&cluster, "schedule list -o wide", "499/500 done").await;
    let named = "rotate waits for an executor that is away: web-007. Items of default/rotate: 499 of 500 done, 1 waiting";
    let report = until(&cluster, "report -o wide", named).await;
    assert!(
        report.contains("belfry executor forget web-007") && report.contains("rotate 500 499"),
        "{report}"
    );
    let worked = |numbers: &mut dyn Iterator<Item = usize>| -> BTreeMap<_, _> {
        numbers.map(|number| (format!("{0} {0}", name(number)), 1)).collect()
    };
    assert_eq!(lines(&witness), worked(&mut (0..HOSTS).filter(|number| *number != 7)));

    // The roster and the waiting run outlast the leader.
    hosts.iter().for_each(|(stop, _)| stop.cancel());
    futures_util::future::join_all(hosts.into_iter().map(|(_, stopped)| stopped)).await;
    cluster.lead(leader % 3 + 1).await.unwrap();
    let _back = host(cluster.endpoints(), name(7), &witness);
    until(&cluster, "report rotate -o wide", "Items of rotate: 500 of 500 done").await;
    assert_eq!(lines(&witness), worked(&mut (0..HOSTS)));

    until(&cluster, "executor list", "web-007").await;
    assert!(cli(&cluster, "executor forget web-007").await.stderr.contains("stop it first"));
    cli(&cluster, "executor forget web-001 web-002").await.ok().unwrap();
    until(&cluster, "schedule list -o wide", "498/498 done").await;
    until(&cluster, "run list rotate@web-001", "CANCELLED").await;
}
