//! A cluster that stays mixed of a former release and this one, while schedules fire and clients write. Each kind of
//! message of consensus passes from one release to the other, in both directions.
//!
//! Checks WIRE-1. Node 1 has the former release, node 2 has this one, and node 3 has one after the other.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};

use crate::by_hand::create;
use crate::cluster::{PATIENCE, Setup};
use crate::creation::noise;
use crate::judge::RunTally;
use crate::scenario::{Carrier, Scenario};
use crate::writes::{Manner, Writes, read_all};
use crate::{binary, history};

const FORMER: u64 = 1;
const PRESENT: u64 = 2;
const THIRD: u64 = 3;

/// A leader that has lost its followers takes writes for two more seconds. The log is purged soon after a mebibyte.
const CONFIG: &str = "[raft]\nelection_min_ms = 1000\nelection_max_ms = 2000\nlog_keep_mib = 1\ncheckpoint_interval = \"1s\"\n";
const MANNER: Manner = Manner { keys: 4, apart: false, pace: Duration::from_millis(20), seed: 5 };
const SCHEDULES: usize = 10;
/// Schedules of 100 KB that push the log beyond the part that is kept.
const BALLAST: u64 = 14;

/// The protection of the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Protection {
    /// The nodes speak plain text.
    None,
    /// The nodes have a cluster key.
    Key,
}

struct Mixed {
    scenario: Scenario,
    writes: Writes,
    /// The program of each node, from node 1 on.
    programs: [PathBuf; 3],
    /// The number of schedules that were made as ballast.
    made: u64,
}

/// Plays hand-overs, elections, conflicting logs and snapshots between `former` and this release. No run may be lost or
/// doubled, and no acknowledged write may be lost.
pub async fn play(former: &Path, protection: Protection) -> anyhow::Result<RunTally> {
    let (former, present) = (former.to_owned(), binary::belfry()?);
    let mut setup = Setup::new(3).config(CONFIG).belfry(former.clone());
    if protection == Protection::Key {
        setup = setup.secured();
    }
    let mut cluster = setup.start().await?;
    cluster.wait_for_level().await?;
    cluster.start_executor("former", 32)?;
    cluster.belfry(present.clone());
    cluster.start_executor("present", 32)?;
    let scenario = Scenario::begin(cluster, SCHEDULES, Carrier::Command).await?;
    let clock = Instant::now();
    let writes = Writes::start(vec![scenario.client.clone(), scenario.client.clone()], MANNER, clock);
    let mut mixed = Mixed { scenario, writes, programs: [former.clone(), present.clone(), former], made: 0 };

    mixed.restart(PRESENT).await?;
    mixed.both_ways().await.context("node 3 has the former release")?;
    mixed.programs[2] = present;
    mixed.restart(THIRD).await?;
    mixed.both_ways().await.context("node 3 has this release")?;

    let Mixed { scenario, writes, .. } = mixed;
    let mut record = writes.stop().await?;
    record.extend(read_all(scenario.client.clone(), MANNER, 2, clock).await);
    println!("a mixed cluster: {record}");
    let problems = history::check(&record.history);
    ensure!(problems.is_empty(), "{problems:#?}");
    let (cluster, verdict) = scenario.finish("a mixed cluster").await?;
    for id in [FORMER, PRESENT, THIRD] {
        let log = cluster.log(id)?;
        ensure!(!log.contains("panicked") && !log.contains("not readable"), "{log}");
    }
    Ok(verdict)
}

impl Mixed {
    async fn both_ways(&mut self) -> anyhow::Result<()> {
        for (from, to) in [(FORMER, PRESENT), (PRESENT, FORMER)] {
            self.hand_over(from, to).await.with_context(|| format!("node {from} hands over to {to}"))?;
            self.overrule(from, to).await.with_context(|| format!("node {to} overrules {from}"))?;
            self.send_snapshot(to, from)
                .await
                .with_context(|| format!("node {to} sends {from} a snapshot"))?;
        }
        Ok(())
    }

    /// Hands leadership over while node 3 is away, so that the successor needs the vote of its leader.
    async fn hand_over(&mut self, from: u64, to: u64) -> anyhow::Result<()> {
        self.scenario.cluster.stop_node(THIRD).await?;
        let (cluster, start) = (&self.scenario.cluster, Instant::now());
        // After a refused vote the successor may still win a later term. A busy machine has the same effect.
        loop {
            cluster.lead(from).await?;
            let term = self.metric(from, "belfry_raft_term").await?;
            let asked = cluster.ask_to_lead(to).await;
            if cluster.wait_for_leader().await? == to
                && self.metric(to, "belfry_raft_term").await? == term + 1
            {
                break;
            }
            ensure!(start.elapsed() < PATIENCE, "it never wins the next term: {asked:?}\n{}", cluster.logs());
        }
        self.start(THIRD)?;
        self.see_work(THIRD).await
    }

    /// Leaves `loser` with entries that no other node has, and lets `winner` be elected and replace them.
    async fn overrule(&mut self, loser: u64, winner: u64) -> anyhow::Result<()> {
        self.scenario.cluster.lead(loser).await?;
        // Node 3 misses writes, so only `winner` can be elected.
        self.scenario.cluster.kill_node(THIRD).await?;
        self.writes.wait_for_acknowledged(20).await?;
        self.scenario.cluster.lead(loser).await?;
        self.scenario.cluster.kill_node(winner).await?;
        let shared = self.metric(loser, "belfry_raft_last_log_index").await?;
        let cluster = &self.scenario.cluster;
        let client = belfry_sdk::Client::connect(cluster.options([cluster.endpoint(loser)])?)?;
        tokio::select! {
            answer = create(&client, "never-committed", "true") => anyhow::bail!("a lone node answers {answer:?}"),
            appended = self.wait_until_beyond(loser, "belfry_raft_last_log_index", shared) => appended?,
        }
        self.scenario.cluster.kill_node(loser).await?;

        self.start(THIRD)?;
        self.start(winner)?;
        let cluster = &self.scenario.cluster;
        ensure!(cluster.wait_for_leader().await? == winner, "a shorter log has won\n{}", cluster.logs());
        self.writes.wait_for_acknowledged(20).await?;
        self.start(loser)?;
        self.see_work(loser).await
    }

    /// Keeps `to` away until `from` has purged the entries that it lacks.
    async fn send_snapshot(&mut self, from: u64, to: u64) -> anyhow::Result<()> {
        self.scenario.cluster.stop_node(to).await?;
        self.scenario.cluster.lead(from).await?;
        let lacking = self.metric(from, "belfry_raft_last_log_index").await? + 1;
        for number in self.made..self.made + BALLAST {
            let command = format!(": {}", noise(number, 100_000));
            create(&self.scenario.client, &format!("z-ballast-{number}"), &command).await?;
        }
        self.made += BALLAST;
        self.wait_until_beyond(from, "belfry_raft_purged_index", lacking).await?;
        self.scenario.cluster.lead(from).await?;
        self.start(to)?;
        self.see_work(to).await
    }

    /// Waits until a node has caught up, and until writes and runs go on.
    async fn see_work(&self, id: u64) -> anyhow::Result<()> {
        let cluster = &self.scenario.cluster;
        let applied = self.metric(cluster.wait_for_leader().await?, "belfry_raft_applied_index").await?;
        self.wait_until_beyond(id, "belfry_raft_applied_index", applied).await?;
        cluster.wait_until_ready(id).await?;
        self.writes.wait_for_acknowledged(20).await?;
        self.scenario.wait_for_runs(1).await
    }

    fn start(&mut self, id: u64) -> anyhow::Result<()> {
        let cluster = &mut self.scenario.cluster;
        cluster.belfry(self.programs[usize::try_from(id - 1)?].clone());
        cluster.start_node(id)
    }

    async fn restart(&mut self, id: u64) -> anyhow::Result<()> {
        self.scenario.cluster.stop_node(id).await?;
        self.start(id)?;
        self.see_work(id).await
    }

    async fn metric(&self, id: u64, name: &str) -> anyhow::Result<u64> {
        let value = self.scenario.cluster.metric(id, name).await;
        Ok(value.with_context(|| format!("node {id} does not tell {name}"))? as u64)
    }

    async fn wait_until_beyond(&self, id: u64, name: &str, value: u64) -> anyhow::Result<()> {
        let start = Instant::now();
        while !self.metric(id, name).await.is_ok_and(|now| now > value) {
            let logs = || self.scenario.cluster.logs();
            ensure!(start.elapsed() < PATIENCE, "{name} of node {id} does not pass {value}\n{}", logs());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }
}
