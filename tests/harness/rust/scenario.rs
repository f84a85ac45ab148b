//! The common begin and end of tests: schedules that fire every second and write into the journal, and the
//! verdict on them.
//!
//! ```text
//!   begin ─► wait_for_runs ─► a fault, and proof of it ─► heal ─► wait_for_runs ─► finish
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{bail, ensure};
use belfry_sdk::{Client, pb};
use futures_util::{StreamExt as _, TryStreamExt as _};
use prost_types::{Duration as WireDuration, FieldMask, Timestamp};

use crate::cluster::{Cluster, PATIENCE};
use crate::journal::Journal;
use crate::judge::{RunTally, Watched, judge};
use crate::ledger;

/// Lease of the schedules: short, so that a lost run is known soon.
pub const LEASE: Duration = Duration::from_secs(3);
/// A node never takes the time to be further ahead than this: the default of `clock.offset_max`.
const EARLY_MS_MAX: i64 = 500;
/// Concurrent calls of one client that creates or pauses many schedules.
const CALLS: usize = 32;

/// A cluster with schedules that fire every second.
pub struct Scenario {
    /// The cluster, to inflict faults on.
    pub cluster: Cluster,
    /// A client of all nodes.
    pub client: Client,
    /// The journal that the commands write.
    pub journal: Journal,
    /// The greatest difference between a leader's clock and this machine's. Rows may be missing for as long
    /// at the beginning and at the end.
    pub clocks_out_by_ms: i64,
    schedules: Vec<Watched>,
}

/// The executor that carries out the runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Carrier {
    /// `belfry executor`, by a shell command.
    Command,
    /// An executor of the handler `journal`: cheaper than a process for each run.
    Handler,
}

impl Scenario {
    /// Creates schedules that fire every second, and waits until each of them has run.
    pub async fn begin(cluster: Cluster, count: usize, carrier: Carrier) -> anyhow::Result<Self> {
        let client = cluster.client()?;
        let journal = Journal::new(cluster.folder());
        let target = match carrier {
            Carrier::Command => pb::target::Target::Command(pb::CommandTarget {
                shell: journal.command(),
                ..Default::default()
            }),
            Carrier::Handler => pb::target::Target::Handler(pb::HandlerTarget {
                handler: "journal".into(),
                payload: Default::default(),
            }),
        };
        let schedules = (0..count).map(|number| create(&client, format!("s{number:04}"), target.clone()));
        let schedules = futures_util::stream::iter(schedules).buffered(CALLS).try_collect().await?;
        let scenario = Self { cluster, client, journal, clocks_out_by_ms: 0, schedules };
        scenario.wait_for_runs(1).await?;
        Ok(scenario)
    }

    /// Waits until every schedule has run `more` times from now on: then the cluster works.
    pub async fn wait_for_runs(&self, more: u32) -> anyhow::Result<()> {
        let (now, start) = (now_ms() / 1000, Instant::now());
        let mut read = self.journal.path().metadata().map_or(0, |journal| journal.len());
        let mut runs = BTreeMap::<String, u32>::new();
        loop {
            for entry in self.journal.entries_from(&mut read)? {
                let nominal: Timestamp = entry.nominal_time.parse()?;
                // The entry is in the journal, so the run has begun.
                let early_ms = nominal.seconds * 1000 - now_ms();
                ensure!(early_ms <= EARLY_MS_MAX, "CLOCK-1: {entry:?} began {early_ms} ms early");
                // Count only instants that come from now on, and no recovery runs.
                if nominal.seconds > now {
                    *runs.entry(entry.schedule).or_default() += 1;
                }
            }
            let good = runs.values().filter(|count| **count >= more).count();
            if good == self.schedules.len() {
                return Ok(());
            }
            if start.elapsed() > PATIENCE {
                let all = self.schedules.len();
                bail!("only {good} of {all} schedules ran {more} times\n{}", self.cluster.logs());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Stops all schedules, waits until nothing runs, and compares the replicas (APPLY-1).
    async fn rest(&mut self) -> anyhow::Result<()> {
        let names: Vec<_> = self.schedules.iter().map(|schedule| schedule.name.clone()).collect();
        let pauses = names.iter().map(|name| pause(&self.client, name));
        let until: Vec<i64> = futures_util::stream::iter(pauses).buffered(CALLS).try_collect().await?;
        for (schedule, until_ms) in self.schedules.iter_mut().zip(until) {
            schedule.from_ms += self.clocks_out_by_ms;
            schedule.until_ms = until_ms - self.clocks_out_by_ms;
        }
        // A paused schedule still writes a row each second, and slow replicas would never be at one index.
        let mut options = self.cluster.options(self.cluster.endpoints())?;
        options.timeout = PATIENCE;
        let patient = Client::connect(options)?;
        let ends = names.iter().map(|name| end_timing(&patient, name));
        futures_util::stream::iter(ends).buffered(CALLS).try_collect::<()>().await?;
        ledger::wait_until_ended(&self.client).await?;
        let digests = self.cluster.settled_digests().await?;
        let distinct: BTreeSet<_> = digests.values().collect();
        ensure!(distinct.len() == 1, "APPLY-1: replicas differ: {digests:?}");
        Ok(())
    }

    /// Ends the scenario: lets the cluster come to rest and judges all runs. None may be lost or doubled.
    pub async fn finish(mut self, what: &str) -> anyhow::Result<(Cluster, RunTally)> {
        self.rest().await?;
        let verdict = judge(&self.client, &self.journal, &self.schedules).await?;
        println!("{what}: {verdict}");
        if !verdict.problems.is_empty() {
            let first: Vec<_> = verdict.problems.iter().take(20).collect();
            bail!("{what}: {verdict}\n{first:#?}\n{}", self.cluster.logs());
        }
        Ok((self.cluster, verdict))
    }
}

async fn create(client: &Client, name: String, target: pb::target::Target) -> anyhow::Result<Watched> {
    let lease = WireDuration { seconds: LEASE.as_secs().cast_signed(), nanos: 0 };
    let every_second = pb::Cron { expression: "* * * * * *".into(), ..Default::default() };
    let schedule = pb::Schedule {
        timing: Some(pb::Timing {
            include: vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(every_second)) }],
            ..Default::default()
        }),
        target: Some(pb::Target { target: Some(target) }),
        policies: Some(pb::Policies { lease_duration: Some(lease), ..Default::default() }),
        ..Default::default()
    };
    let request = pb::CreateScheduleRequest {
        parent: "namespaces/default".into(),
        schedule_id: name.clone(),
        schedule: Some(schedule),
        ..Default::default()
    };
    client.create_schedule(request).await?;
    Ok(Watched { name, from_ms: now_ms(), until_ms: i64::MAX })
}

/// Pauses a schedule, and returns the time right before the call.
async fn pause(client: &Client, name: &str) -> anyhow::Result<i64> {
    let began = now_ms();
    let request = pb::PauseScheduleRequest {
        name: format!("namespaces/default/schedules/{name}"),
        reason: "the test is over".into(),
        ..Default::default()
    };
    client.pause_schedule(request).await?;
    Ok(began)
}

/// Leaves a schedule without further instants. Those up to now get their rows first (LEDGER-2).
async fn end_timing(client: &Client, name: &str) -> anyhow::Result<()> {
    let never = pb::Cron { expression: "0 0 30 2 *".into(), allow_never: true, ..Default::default() };
    let schedule = pb::Schedule {
        name: format!("namespaces/default/schedules/{name}"),
        timing: Some(pb::Timing {
            include: vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(never)) }],
            ..Default::default()
        }),
        ..Default::default()
    };
    let request = pb::UpdateScheduleRequest {
        schedule: Some(schedule),
        update_mask: Some(FieldMask { paths: vec!["timing".into()] }),
        ..Default::default()
    };
    client.update_schedule(request).await?;
    Ok(())
}

/// The time on this machine's clock.
pub fn now_ms() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}
