//! Measures what one team can do to another.
//!
//! A modest team reads and edits a schedule, at the leader and through a follower, and has runs every second. A greedy team
//! tries one vice after the other, and then all at once. The first line shows the modest team alone.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use belfry_sdk::pb;
use belfry_sdk::pb::audit_service_client::AuditServiceClient;
use belfry_tests::cluster::{Cluster, Setup};
use belfry_tests::creation::{creation, handler};
use belfry_tests::{ledger, secured};
use clap::{Args, ValueEnum as _};
use futures_util::future::join_all;
use tokio_util::sync::CancellationToken;

use super::begins::{Begins, percentile};
use super::now_ms;
use super::vices::{GREEDY, Team, Vice};

const MODEST: &str = "default";
const EDITED: &str = "namespaces/default/schedules/edited";
/// The median of the modest team's calls may grow by this factor.
const FACTOR_MAX: f64 = 3.0;
/// A run is on time if it begins within this many milliseconds.
const LATE_MS_MAX: i64 = 1000;

/// Options of the two teams.
#[derive(Args, Debug)]
pub(super) struct TeamsOptions {
    /// Seconds of each part.
    #[arg(long, default_value_t = 15)]
    seconds: u64,
    /// The vices. By default all.
    #[arg(long, value_delimiter = ',')]
    vices: Vec<Vice>,
}

pub(super) async fn run(options: TeamsOptions) -> anyhow::Result<()> {
    let mut cluster = Setup::new(3).secured().config("[retention]\nrows_max = 20000").start().await?;
    let leader = cluster.wait_for_leader().await?;
    secured::takes_accounts(&cluster).await?;
    let nodes = [leader, leader % 3 + 1];
    let modest = connect(&cluster, nodes, token(&cluster, MODEST).await?).await?;
    let greedy = token(&cluster, GREEDY).await?;
    let (record, endpoints) = (cluster.folder().join("record"), cluster.endpoints().join(","));
    let arguments = ["executor", "--endpoints", &endpoints, "--record", &record.to_string_lossy()];
    cluster.start_executor_of("one", &std::env::current_exe()?, &arguments.map(str::to_owned))?;
    let client = cluster.default_client()?;
    let ticking =
        client.create_schedule(creation(MODEST, "ticking", "* * * * * *", handler("nothing"))).await?;
    client.create_schedule(creation(MODEST, "edited", "@yearly", handler("nothing"))).await?;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let term = async || anyhow::Ok(cluster.status(leader).await.context("the leader gives no status")?.term);
    let (first_term, mut wrong, mut alone) = (term().await?, Vec::new(), None);

    let vices = if options.vices.is_empty() { Vice::value_variants().to_vec() } else { options.vices };
    let parts = [vec![]].into_iter().chain(vices.iter().map(|vice| vec![*vice])).chain([vices.clone()]);
    println!(
        "{:<10} {:>15} {:>15} {:>7} {:>7} {:>9}",
        "", "read p50/p99 ms", "edit p50/p99 ms", "factor", "failed", "latest ms"
    );
    for part in parts {
        let name = match part[..] {
            [] => "alone".to_owned(),
            [vice] => format!("{vice:?}").to_lowercase(),
            _ => "all".to_owned(),
        };
        let (ways, stop) = (connect(&cluster, nodes, greedy.clone()).await?, CancellationToken::new());
        let (runtime, until) = (tokio::runtime::Handle::current(), stop.clone());
        // A thread of its own, so that building large requests does not count as the time of the modest team.
        let indulging = std::thread::spawn(move || {
            runtime.block_on(until.run_until_cancelled(join_all(part.iter().map(|vice| vice.run(&ways)))));
        });
        let from = now_ms();
        let (reads, edits, failed) = work(&modest, Duration::from_secs(options.seconds)).await;
        let due = from..now_ms();
        stop.cancel();
        tokio::time::sleep(Duration::from_secs(2)).await;
        drop(indulging);
        let late = Begins::read(&record)?.lateness("ticking", &due);
        let latest = late.last().copied().unwrap_or(i64::MAX);
        let medians = [&reads, &edits].map(|times| percentile(times, 50) as f64);
        let [read, edit] = *alone.get_or_insert(medians);
        let factor = (medians[0] / read).max(medians[1] / edit);
        let both = |times| {
            format!("{:.1} / {:.1}", percentile(times, 50) as f64 / 1e3, percentile(times, 99) as f64 / 1e3)
        };
        println!(
            "{name:<10} {:>15} {:>15} {factor:>7.1} {failed:>7} {latest:>9}",
            both(&reads),
            both(&edits)
        );
        let is_complete = late.len() as u64 + 1 >= options.seconds;
        if factor > FACTOR_MAX || failed > 0 || latest > LATE_MS_MAX || !is_complete {
            wrong.push(name);
        }
    }
    ensure!(term().await? == first_term, "there was an election");
    let begins = Begins::read(&record)?;
    ensure!(begins.doubled() == 0, "a run began twice");
    let rows = ledger::rows(&client, "ticking").await?;
    ensure!(
        rows.len() >= begins.lateness("ticking", &(0..now_ms() - 5000)).len(),
        "rows of the modest team are gone"
    );
    let request = pb::ListChangesRequest {
        parent: "namespaces/default".into(),
        resource: ticking.name,
        ..Default::default()
    };
    let changes =
        AuditServiceClient::new(modest[0].channel.clone()).list_changes(modest[0].request(request)).await?;
    ensure!(!changes.into_inner().changes.is_empty(), "the history of the modest team is gone");
    ensure!(wrong.is_empty(), "the modest team was harmed by: {}", wrong.join(", "));
    println!("no election; the modest team has all its rows and its history");
    cluster.stop_executor("one").await
}

/// Makes the account of a team, and returns a token.
async fn token(cluster: &Cluster, team: &str) -> anyhow::Result<String> {
    cluster.cli(&[1], &["account", "set", team, "--edit", team]).await?.ok()?;
    Ok(cluster.cli(&[1], &["account", "token", team]).await?.ok()?.trim().to_owned())
}

async fn connect(cluster: &Cluster, nodes: [u64; 2], token: String) -> anyhow::Result<Vec<Team>> {
    let mut ways = Vec::new();
    for node in nodes {
        ways.push(Team {
            channel: cluster.key().channel(&cluster.endpoint(node)).await?,
            token: token.clone(),
        });
    }
    Ok(ways)
}

/// Reads and edits in turn. Returns the sorted times of both in microseconds, and the number of failed calls.
async fn work(ways: &[Team], length: Duration) -> (Vec<i64>, Vec<i64>, usize) {
    let (mut times, mut failed, begun_at) = ([Vec::new(), Vec::new()], 0, Instant::now());
    for number in (0..).take_while(|_| begun_at.elapsed() < length) {
        let (team, asked_at) = (&ways[number / 2 % ways.len()], Instant::now());
        let done = match number % 2 {
            0 => team
                .schedules()
                .get_schedule(team.request(pb::GetScheduleRequest { name: EDITED.into() }))
                .await
                .map(drop),
            _ => team.edit(EDITED.into(), number as u64).await,
        };
        times[number % 2].push(i64::try_from(asked_at.elapsed().as_micros()).unwrap_or(i64::MAX));
        failed += usize::from(done.is_err());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    times.iter_mut().for_each(|times| times.sort_unstable());
    let [reads, edits] = times;
    (reads, edits, failed)
}
