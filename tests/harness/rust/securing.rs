//! Gives a running cluster its key, as docs/security.md says, while schedules fire and clients write.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::ensure;

use crate::cluster::{Cluster, Setup};
use crate::judge::RunTally;
use crate::scenario::{Carrier, Scenario};
use crate::writes::{Manner, Record, Writes};
use crate::{binary, history};

/// Clients that write at a time.
const CLIENTS: usize = 3;

/// The work on the way to a secured cluster.
#[derive(Debug)]
pub struct Report {
    /// Operations of clients.
    pub operations: usize,
    /// Calls that gave a user neither an answer nor a refusal.
    pub failures: Vec<String>,
    /// The verdict on all runs.
    pub verdict: RunTally,
}

/// Secures a cluster of `from`, or of this build. The command `executor` of `program` must run [`crate::executor`].
pub async fn secure(program: &Path, from: Option<PathBuf>, schedules: usize) -> anyhow::Result<Report> {
    let mut setup = Setup::new(3);
    if let Some(former) = &from {
        setup = setup.belfry(former.clone());
    }
    let mut cluster = setup.start().await?;
    start_executor(&mut cluster, program, "plain")?;
    let mut scenario = Scenario::begin(cluster, schedules, Carrier::Handler).await?;
    let clock = Instant::now();
    let plain = writes(&scenario.cluster, clock, 5)?;
    plain.wait_for_acknowledged(20).await?;
    if from.is_some() {
        scenario.cluster.belfry(binary::belfry()?);
        restart(&mut scenario).await?;
    }

    // Callers with and without a key are taken.
    scenario.cluster.secure(true)?;
    restart(&mut scenario).await?;
    scenario.cluster.show_key();
    scenario.client = scenario.cluster.client()?;
    start_executor(&mut scenario.cluster, program, "secured")?;
    let mut record = plain.stop().await?;
    let secured = writes(&scenario.cluster, clock, 6)?;
    secured.wait_for_acknowledged(20).await?;
    scenario.cluster.stop_executor("plain").await?;

    // Callers without a key are refused.
    scenario.cluster.secure(false)?;
    restart(&mut scenario).await?;
    record.extend(secured.stop().await?);
    let problems = history::check(&record.history);
    ensure!(problems.is_empty(), "{problems:#?}");
    let (_, verdict) = scenario.finish("a cluster that was secured").await?;
    let Record { history, failures } = record;
    Ok(Report { operations: history.len(), failures, verdict })
}

fn start_executor(cluster: &mut Cluster, program: &Path, name: &str) -> anyhow::Result<()> {
    let journal = crate::journal::Journal::new(cluster.folder());
    let (endpoints, journal) = (cluster.endpoints().join(","), journal.path().to_string_lossy().into_owned());
    let arguments = ["executor", "--endpoints", &endpoints, "--name", name, "--journal", &journal];
    cluster.start_executor_of(name, program, &arguments.map(str::to_owned))
}

fn writes(cluster: &Cluster, clock: Instant, seed: u64) -> anyhow::Result<Writes> {
    let clients = (0..CLIENTS).map(|_| cluster.default_client()).collect::<anyhow::Result<_>>()?;
    let manner = Manner { keys: 3, apart: true, pace: Duration::from_millis(20), seed };
    Ok(Writes::start(clients, manner, clock))
}

/// Restarts the nodes one at a time, the leader last.
async fn restart(scenario: &mut Scenario) -> anyhow::Result<()> {
    let leader = scenario.cluster.wait_for_leader().await?;
    for id in (1..=3).filter(|id| *id != leader).chain([leader]) {
        scenario.cluster.stop_node(id).await?;
        scenario.cluster.start_node(id)?;
        scenario.cluster.wait_until_ready(id).await?;
        scenario.wait_for_runs(1).await?;
    }
    Ok(())
}
