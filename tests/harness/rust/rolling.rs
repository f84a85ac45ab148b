//! A rolling deploy under load: every node is stopped and started again, one after the other, while schedules
//! fire every second, chains and items run, clients write, and executors are restarted too.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::ensure;
use belfry_sdk::pb;

use crate::binary;
use crate::chain::Chain;
use crate::cluster::{Cluster, Setup};
use crate::history;
use crate::scenario::{Carrier, Scenario, now_ms};
use crate::writes::{Manner, Writes, read_all};

/// The size of a rolling deploy.
pub struct Deploy {
    /// The `belfry` of the last release: the first round brings the nodes from it to this one.
    pub from: Option<PathBuf>,
    /// Schedules that fire every second.
    pub schedules: usize,
    /// Restarts of every node.
    pub rounds: usize,
    /// Clients that write.
    pub clients: usize,
}

/// The deploy as a user sees it.
#[derive(Debug)]
pub struct Report {
    /// The feature levels in force at the beginning and at the end.
    pub levels: (u32, u32),
    /// For each stop of a leader: the delay of the last row of the next instant, and the delay of its last
    /// begin, in milliseconds.
    pub hand_overs: Vec<(i64, i64)>,
    /// Runs that began.
    pub runs: usize,
    /// Further runs, of chains and items.
    pub chained: usize,
    /// Instants without their run.
    pub lost: usize,
    /// Runs that began twice.
    pub doubled: usize,
    /// Operations of the clients.
    pub operations: usize,
    /// Failed operations, in words.
    pub failures: Vec<String>,
}

impl std::fmt::Display for Report {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let worst = |of: fn(&(i64, i64)) -> i64| self.hand_overs.iter().map(of).max().unwrap_or(0);
        write!(
            f,
            "feature level {} to {}; {} runs and {} of chains and items, {} lost, {} doubled; {} operations of clients, \
             {} failed; {} hand-overs, first instant after them: rows at most {} ms late, begins at most {} ms",
            self.levels.0,
            self.levels.1,
            self.runs,
            self.chained,
            self.lost,
            self.doubled,
            self.operations,
            self.failures.len(),
            self.hand_overs.len(),
            worst(|(row, _)| *row),
            worst(|(_, begin)| *begin),
        )
    }
}

/// Makes a rolling deploy. The command `executor` of `program` must run [`crate::executor`]. No run may be
/// lost, doubled or failed.
pub async fn deploy(program: &Path, deploy: Deploy) -> anyhow::Result<Report> {
    let mut setup = Setup::new(3);
    if deploy.from.is_none() {
        setup = setup.secured();
    }
    if let Some(former) = &deploy.from {
        setup = setup.belfry(former.clone());
    }
    let mut cluster = setup.start().await?;
    let executors = ["one", "two"];
    let endpoints = cluster.endpoints().join(",");
    let journal = crate::journal::Journal::new(cluster.folder());
    let arguments = |name: &str| {
        let journal = journal.path().to_string_lossy();
        ["executor", "--endpoints", &endpoints, "--name", name, "--journal", &journal].map(str::to_owned)
    };
    for name in executors {
        cluster.start_executor_of(name, program, &arguments(name))?;
    }
    cluster.belfry(binary::belfry()?);
    let mut scenario = Scenario::begin(cluster, deploy.schedules, Carrier::Handler).await?;
    // Give each client schedules of its own: any failure is then the fault of the cluster.
    let manner = Manner { keys: 3, apart: true, pace: Duration::from_millis(20), seed: 11 };
    let clock = Instant::now();
    let clients =
        (0..deploy.clients).map(|_| scenario.cluster.default_client()).collect::<anyhow::Result<_>>()?;
    let writes = Writes::start(clients, manner, clock);
    writes.wait_for_acknowledged(20).await?;

    scenario.cluster.wait_for_level().await?;
    let level = level_in_force(&scenario.cluster).await?;
    let chain = Chain::begin(&scenario.cluster, journal.path()).await?;
    let mut stops = Vec::new();
    for round in 0..deploy.rounds {
        // Restart the leader last, as the docs say.
        let leader = scenario.cluster.wait_for_leader().await?;
        for id in (1..=3).filter(|id| *id != leader).chain([leader]) {
            let stopped_at = now_ms();
            let leads = scenario.cluster.wait_for_leader().await? == id;
            scenario.cluster.stop_node(id).await?;
            scenario.cluster.start_node(id)?;
            scenario.cluster.wait_until_ready(id).await?;
            if leads {
                stops.push(stopped_at);
            }
            tokio::try_join!(scenario.wait_for_runs(1), chain.wait_for_runs())?;
        }
        scenario.cluster.wait_for_level().await?;
        let name = executors[round % executors.len()];
        scenario.cluster.stop_executor(name).await?;
        scenario.cluster.start_executor_of(name, program, &arguments(name))?;
        scenario.wait_for_runs(1).await?;
    }
    let mut record = writes.stop().await?;
    record.extend(read_all(scenario.client.clone(), manner, deploy.clients, clock).await);
    let problems = history::check(&record.history);
    ensure!(problems.is_empty(), "{problems:#?}");
    ensure!(record.failures.is_empty(), "calls failed: {:#?}\n{}", record.failures, scenario.cluster.logs());
    let levels = (level, level_in_force(&scenario.cluster).await?);
    if let Some(former) = &deploy.from {
        let request =
            pb::ListOwedPeriodsRequest { parent: "namespaces/-/schedules/-".into(), ..Default::default() };
        let owed = scenario.client.list_owed_periods(request).await?.periods;
        ensure!(owed.is_empty(), "the upgrade has found owed periods: {owed:?}");
        // The host that takes the backups may be upgraded last.
        let file = scenario.cluster.folder().join("backup");
        let mut save = tokio::process::Command::new(former);
        let saved =
            save.args(["--endpoint", &endpoints, "cluster", "snapshot", "save"]).arg(&file).output().await?;
        ensure!(saved.status.success(), "the former CLI saves no snapshot: {saved:?}");
    }
    let chained = chain.finish().await?;
    let (_, verdict) = scenario.finish("a rolling deploy").await?;
    let first_after = |stopped_at: &i64| {
        // The first instant after the stop is the first one that the next leader fires.
        let late = |of: &std::collections::BTreeMap<i64, i64>| {
            of.range(stopped_at..).next().map_or(0, |(_, late)| *late)
        };
        (late(&verdict.created), late(&verdict.began))
    };
    Ok(Report {
        levels,
        hand_overs: stops.iter().map(first_after).collect(),
        runs: verdict.begun,
        chained,
        lost: verdict.lost,
        doubled: verdict.doubled,
        operations: record.history.len(),
        failures: record.failures,
    })
}

async fn level_in_force(cluster: &Cluster) -> anyhow::Result<u32> {
    Ok(cluster.client()?.get_cluster_status(pb::GetClusterStatusRequest {}).await?.feature_level)
}
