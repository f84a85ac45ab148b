//! Plans the repair of many owed schedules beside many idle ones, in turn with the report, and then forecasts without a break.
//! Another team has a run each second meanwhile.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::ensure;
use belfry_sdk::executor::{Executor, Outcome, RunContext};
use belfry_sdk::{Client, pb};
use belfry_tests::cluster::{Cluster, PATIENCE};
use belfry_tests::creation::{creation, handler};
use clap::Args;

use crate::now_ms;

const ROUNDS: usize = 5;
/// Length of each measurement of the other team's lateness.
const WATCHED_FOR: Duration = Duration::from_secs(20);

#[derive(Args)]
pub(crate) struct RepairOptions {
    /// Schedules that sleep, in the same namespace as the owed ones.
    #[arg(long, default_value_t = 1_000_000)]
    idle: usize,
    /// Schedules whose only run has failed.
    #[arg(long, default_value_t = 10_000)]
    owed: usize,
}

pub(crate) async fn run(options: RepairOptions) -> anyhow::Result<()> {
    let cluster = Cluster::start(1, "").await?;
    cluster.wait_for_level().await?;
    let client = cluster.default_client()?;
    let latest_ms = Arc::new(AtomicI64::new(0));
    let failures = Arc::new(AtomicUsize::new(0));
    serve(&cluster, latest_ms.clone(), failures.clone())?;
    create(&client, "idle", "0 0 29 2 *", options.idle).await?;
    create(&client, "owed", "* * * * * *", options.owed).await?;
    let begun = Instant::now();
    while failures.load(Ordering::Relaxed) < options.owed {
        ensure!(begun.elapsed() < PATIENCE, "the runs did not start");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    client.create_schedule(creation("blue", "tick", "* * * * * *", handler("tick"))).await?;
    tokio::time::sleep(WATCHED_FOR).await;
    println!("latest start of the other team, at rest: {} ms", latest_ms.load(Ordering::Relaxed));

    let plan = ["repair", "-N", "red", "--dry-run"];
    for _ in 0..ROUNDS {
        let begun = Instant::now();
        let report = cluster.cli(&[1], &["report", "-N", "red", "--only-discrepancies"]).await?;
        ensure!(report.code == Some(1), "{}", report.stderr);
        let reported = begun.elapsed();
        let planned = cluster.cli(&[1], &plan).await?;
        ensure!(planned.stderr.contains("owed periods"), "{}", planned.stderr);
        println!("report {reported:.2?}, plan with its forecast {:.2?}", begun.elapsed() - reported);
    }
    latest_ms.store(0, Ordering::Relaxed);
    let begun = Instant::now();
    while begun.elapsed() < WATCHED_FOR {
        cluster.cli(&[1], &plan).await?.ok()?;
    }
    println!("latest start of the other team, beside forecasts: {} ms", latest_ms.load(Ordering::Relaxed));
    Ok(())
}

fn serve(cluster: &Cluster, latest_ms: Arc<AtomicI64>, failures: Arc<AtomicUsize>) -> anyhow::Result<()> {
    let tick = move |run: RunContext| {
        latest_ms.fetch_max(now_ms() - run.nominal_time.0, Ordering::Relaxed);
        std::future::ready(Outcome::Succeeded)
    };
    let fail = move |_: RunContext| {
        failures.fetch_add(1, Ordering::Relaxed);
        std::future::ready(Outcome::failed("the database is down"))
    };
    let executor = Executor::builder().all_namespaces().endpoints(cluster.endpoints()).slots(1000);
    tokio::spawn(executor.handler("tick", tick).handler("fail", fail).build()?.run(std::future::pending()));
    Ok(())
}

async fn create(client: &Client, prefix: &str, cron: &str, count: usize) -> anyhow::Result<()> {
    for first in (0..count).step_by(500) {
        let requests = (first..count.min(first + 500)).map(|number| {
            let mut request = creation("red", format!("{prefix}-{number}"), cron, handler("fail"));
            request.schedule = request.schedule.map(|schedule| pb::Schedule { max_runs: 1, ..schedule });
            request
        });
        for answer in client.batch_create_schedules(requests.collect::<Vec<_>>()).await? {
            answer?;
        }
    }
    Ok(())
}
