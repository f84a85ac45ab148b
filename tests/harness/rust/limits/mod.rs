//! Teams take the limits of the manual to their maximum, alone and in pairs, beside a team that has a run each second.
//!
//! Each team has one trial. Every request must be carried out, or refused with the name of a limit. Then the
//! full namespaces are read as people read them, a snapshot is saved, and a follower is killed and started again.

mod cap;
mod team;
mod trials;

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use futures_util::future::try_join_all;

use self::cap::Cap;
use self::team::Team;
pub use self::trials::Trial;
use crate::cluster::{Cluster, Setup};
use crate::creation::{creation, shell};
use crate::usage;

const NODES: [u64; 3] = [1, 2, 3];

/// The number by which all counts and the memory of the nodes are divided.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Scale(usize);

impl Scale {
    /// The limits of the manual, on nodes with 1 GiB.
    pub const FULL: Scale = Scale(1);
    /// The size for the gate.
    pub const SMALL: Scale = Scale(250);

    /// The memory that each node is told to have.
    pub fn memory_bytes(self) -> u64 {
        self.of(1 << 30) as u64
    }

    fn of(self, count: usize) -> usize {
        count.div_ceil(self.0)
    }
}

/// The result of the trials on one cluster.
#[derive(Debug)]
pub struct Figures {
    /// Requests that were carried out.
    pub accepted: usize,
    /// Requests that a limit refused.
    pub refused: usize,
    /// Runs that the teams' executors began.
    pub runs: usize,
    /// The longest wait of a second of the other team for its start.
    pub latest_ms: i64,
    /// The step of the trial in which that was.
    pub latest_in: &'static str,
    /// Terms that began.
    pub elections: u64,
    /// The greatest resident memory of a node.
    pub peak_bytes: u64,
    /// The size of the snapshot.
    pub snapshot_bytes: u64,
}

/// Runs the first trial, and then all others at once. What a team has stored stays, and goes on firing.
///
/// Fails for any error but the refusal by a limit, for missing or doubled work, and if a node ends. At the full scale,
/// the kernel kills a node that exceeds its memory. That needs root.
pub async fn run(trials: &[Trial], scale: Scale) -> anyhow::Result<Figures> {
    let receiver = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let hook = receiver.local_addr()?;
    let mut tasks = tokio::task::JoinSet::new();
    tasks.spawn(async { drop(axum::serve(receiver, axum::Router::new().fallback(async || "")).await) });
    let config = format!(
        "[dispatch]\nroll_back_after = \"3s\"\nfire_batch_max = {}\n[notify]\nhosts = [\"{hook}\"]",
        scale.of(4096)
    );
    let with_memory =
        |setup: Setup, node| setup.environment(node, "BELFRY_MEMORY_BYTES", scale.memory_bytes().to_string());
    let cap = (scale == Scale::FULL).then(|| Cap::new(scale.memory_bytes()));
    let hold = |cluster: &Cluster| cap.as_ref().map_or(Ok(()), |cap| cap.hold(cluster));
    let mut cluster =
        NODES.into_iter().fold(Setup::new(3).secured().config(&config), with_memory).start().await?;
    cluster.wait_for_level().await?;
    hold(&cluster)?;
    let mut teams = Vec::new();
    for number in 0..trials.len() {
        teams.push(Team::new(&cluster, format!("red{number}"), scale, hook).await?);
    }
    let ticks = cluster.folder().join("ticks");
    cluster.start_executor("blue", 4)?;
    let command =
        format!("echo $(date -d $BELFRY_NOMINAL_TIME +%s%3N) $(date +%s%3N) >> {}", ticks.display());
    cluster.client()?.create_schedule(creation("blue", "tick", "* * * * * *", shell(command))).await?;
    tick_after(&ticks, 0).await?;
    let first_term = term(&cluster).await?;

    let mut pending = trials.iter().zip(&mut teams).map(async |(trial, team)| {
        let ended = Box::pin(trial.run(team)).await;
        ended.with_context(|| format!("in the step `{}` of {trial:?}", team.step_at(now_ms())))
    });
    pending.next().context("there is no trial")?.await?;
    try_join_all(pending).await?;
    try_join_all(teams.iter().map(Team::read)).await?;
    let team = &teams[teams.len() - 1];
    team.step("snapshot");
    let snapshot = cluster.folder().join("snapshot");
    cluster.cli(&NODES, &["cluster", "snapshot", "save", &snapshot.to_string_lossy()]).await?.ok()?;
    team.step("restart");
    let (before_restart, follower) = (peak_bytes(&cluster)?, cluster.wait_for_leader().await? % 3 + 1);
    cluster.kill_node(follower).await?;
    cluster.start_node(follower)?;
    hold(&cluster)?;
    cluster.wait_until_ready(follower).await?;

    let starts = tick_after(&ticks, now_ms()).await?;
    // A run stands for all seconds since the one before it.
    let waits =
        starts.array_windows().map(|[(former, _), (_, begun)]| (begun - former - 1000, former + 1000));
    let (latest_ms, at) = waits.max().context("the other team had one run")?;
    Ok(Figures {
        accepted: teams.iter().map(|team| team.accepted.get()).sum(),
        refused: teams.iter().map(|team| team.refused.get()).sum(),
        runs: teams.iter().map(Team::runs).sum::<anyhow::Result<_>>()?,
        latest_ms,
        latest_in: team.step_at(at),
        elections: term(&cluster).await? - first_term,
        peak_bytes: before_restart.max(peak_bytes(&cluster)?),
        snapshot_bytes: snapshot.metadata()?.len(),
    })
}

/// Waits until the other team has a run after an instant. Gives the nominal time and the start of each of its runs.
async fn tick_after(ticks: &Path, at_ms: i64) -> anyhow::Result<Vec<(i64, i64)>> {
    let end = tokio::time::Instant::now() + crate::cluster::PATIENCE;
    loop {
        let text = std::fs::read_to_string(ticks).unwrap_or_default();
        let pairs = text.lines().filter_map(|line| line.split_once(' '));
        let starts: Vec<(i64, i64)> =
            pairs.filter_map(|(nominal, begun)| nominal.parse().ok().zip(begun.parse().ok())).collect();
        if starts.last().is_some_and(|(nominal, _)| *nominal > at_ms) {
            return Ok(starts);
        }
        ensure!(tokio::time::Instant::now() < end, "the other team has no runs");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn term(cluster: &Cluster) -> anyhow::Result<u64> {
    let end = tokio::time::Instant::now() + crate::cluster::PATIENCE;
    loop {
        if let Some(term) = cluster.metric(1, "belfry_raft_term").await {
            return Ok(term as u64);
        }
        ensure!(tokio::time::Instant::now() < end, "node 1 does not answer\n{}", cluster.logs());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

fn peak_bytes(cluster: &Cluster) -> anyhow::Result<u64> {
    let peak = |most: u64, pid| Ok(most.max(usage::peak_bytes(pid).with_context(|| cluster.logs())?));
    cluster.pids().into_iter().try_fold(0, peak)
}

fn now_ms() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}
