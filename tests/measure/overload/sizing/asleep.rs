//! Many sleeping reminders on one node: its memory, the times of everyday commands and views, a snapshot, and restarts.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use anyhow::ensure;
use belfry_sdk::executor::Outcome;
use belfry_tests::cluster::Cluster;
use belfry_tests::creation::{creation, handler};
use belfry_tests::{binary, usage};
use clap::Args;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{
    DAY, LONG, Neighbour, SHOP, client, create_all, executor, key, memory, scattered, wait_until_stored,
};
use crate::now_ms;

const ROUNDS: usize = 3;
const CREATED_PER_SECOND_MIN: u64 = 5000;

/// The commands of a usual day. The first one is that of a check by cron.
const COMMANDS: [&str; 17] = [
    "report --only-discrepancies",
    "report --only-discrepancies --strict",
    "report --only-discrepancies --by namespace",
    "report --only-discrepancies -N blue",
    "cluster status",
    "namespace list",
    "schedule list -N blue",
    "schedule list -N shop state:failing",
    "schedule list -N shop state:paused",
    "schedule list -N shop 000000007",
    "schedule describe shop/order-000000007",
    "schedule history shop/order-000000007",
    "schedule herd -N shop",
    "run list -N shop",
    "why shop/order-000000007",
    "repair -N shop --dry-run",
    "audit -N blue",
];

/// The first requests of the dashboard's pages.
const VIEWS: [&str; 9] = [
    "namespaces/-:attention",
    "namespaces/-:timeline",
    "namespaces/-:forecast",
    "namespaces/-/repairs?only_open=true",
    "namespaces/-/schedules?page_size=50",
    "namespaces/-/schedules/-/runs?page_size=50",
    "namespaces/-/schedules/-:owed",
    "namespaces/shop/schedules/order-000000007:overview",
    "namespaces",
];

#[derive(Args)]
pub(crate) struct AsleepOptions {
    /// Reminders, each with an instant and a payload of its own.
    #[arg(long, default_value_t = 1_000_000)]
    reminders: u64,
    /// In their place, schedules that all have one definition.
    #[arg(long)]
    alike: bool,
    /// In their place, daily schedules that have each run once.
    #[arg(long, conflicts_with = "alike")]
    daily: bool,
    /// Time only the first command, and no view.
    #[arg(long)]
    brief: bool,
}

pub(crate) async fn run(options: AsleepOptions) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(1, "web = \"127.0.0.1:0\"").await?;
    cluster.wait_for_level().await?;
    let neighbour = Neighbour::start(&cluster).await?;
    let late = || format!("another team was at most {} ms late", neighbour.take_latest_ms());

    let (begun, tomorrow) = (Instant::now(), SystemTime::now() + DAY);
    let due = now_ms() / 1000 + 10 + i64::try_from(options.reminders / CREATED_PER_SECOND_MIN)?;
    let daily = format!("{} {} {} * * *", due % 60, due / 60 % 60, due / 3600 % 24);
    let schedule = |number| match (options.alike, options.daily) {
        (true, _) => creation(SHOP, key(number), "0 0 29 2 *", handler("remind")),
        (_, true) => creation(SHOP, key(number), &daily, handler("remind")),
        _reminders => scattered(number, tomorrow),
    };
    create_all(&client(&cluster)?, options.reminders, schedule).await?;
    println!("created in {:.1?}; {}", begun.elapsed(), late());
    if options.daily {
        ensure!(now_ms() / 1000 < due, "the schedules were created too slowly for their instant");
        run_each(&cluster, options.reminders).await?;
    }
    wait_until_stored(&cluster, 1).await?;
    println!(
        "memory {}; disk {} MiB; {}",
        memory(&cluster)?,
        usage::of_folder(&cluster.data(1))? >> 20,
        late()
    );

    for command in COMMANDS.iter().take(if options.brief { 1 } else { COMMANDS.len() }) {
        let words: Vec<_> = command.split(' ').collect();
        let run = async || {
            let ended = cluster.cli(&[1], &words).await?;
            ensure!(matches!(ended.code, Some(0 | 1)), "{}", ended.stderr.trim());
            Ok(())
        };
        println!("{}  belfry {command}", median(run).await);
    }
    let web = cluster.web(1).await?;
    if !options.brief {
        for view in VIEWS {
            println!("{}  /v1/{view}", median(async || get(web, view).await).await);
        }
    }
    println!("memory {}; {}", memory(&cluster)?, late());

    let (begun, file) = (Instant::now(), cluster.folder().join("saved"));
    let mut save = tokio::process::Command::new(binary::belfry()?);
    // It takes longer than the harness waits for a command.
    let saved = save
        .args(["--endpoint", &cluster.endpoint(1), "cluster", "snapshot", "save"])
        .arg(&file)
        .output()
        .await?;
    ensure!(saved.status.success(), "{}", String::from_utf8_lossy(&saved.stderr));
    println!("snapshot of {} MiB in {:.1?}; {}", file.metadata()?.len() >> 20, begun.elapsed(), late());
    std::fs::remove_file(file)?;

    for _ in 0..ROUNDS {
        cluster.kill_node(1).await?;
        let begun = Instant::now();
        cluster.start_node(1)?;
        while cluster.wait_until_ready(1).await.is_err() {
            ensure!(begun.elapsed() < LONG, "the node does not get ready");
        }
        let taken = begun.elapsed();
        tokio::time::sleep(Duration::from_secs(3)).await;
        println!("restart after kill -9 in {taken:.2?}; memory {}", memory(&cluster)?);
    }
    Ok(())
}

/// Starts an executor, and waits until it has begun so many runs.
async fn run_each(cluster: &Cluster, count: u64) -> anyhow::Result<()> {
    let (started, begun) = (Arc::new(AtomicU64::new(0)), Instant::now());
    let counted = started.clone();
    let remind = move |_| {
        counted.fetch_add(1, Ordering::Relaxed);
        std::future::ready(Outcome::Succeeded)
    };
    tokio::spawn(executor(cluster)?.handler("remind", remind).build()?.run(std::future::pending()));
    while started.load(Ordering::Relaxed) < count {
        ensure!(begun.elapsed() < LONG, "only {started:?} runs have started");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    Ok(())
}

/// The median time of some rounds, or the first failure.
async fn median(work: impl AsyncFn() -> anyhow::Result<()>) -> String {
    let mut times = Vec::new();
    for _ in 0..ROUNDS {
        let begun = Instant::now();
        if let Err(error) = work().await {
            return format!("failed after {:.1?} ({error})", begun.elapsed());
        }
        times.push(begun.elapsed());
    }
    times.sort();
    format!("{:6.2} s", times[ROUNDS / 2].as_secs_f64())
}

async fn get(web: SocketAddr, view: &str) -> anyhow::Result<()> {
    let mut stream = tokio::net::TcpStream::connect(web).await?;
    let request = format!("GET /v1/{view} HTTP/1.1\r\nhost: {web}\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    ensure!(answer.starts_with("HTTP/1.1 200"), "{}", answer.lines().last().unwrap_or_default());
    Ok(())
}
