//! A team that goes to the limits: its account, its requests and its executors.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::ensure;
use belfry_sdk::executor::{Executor, Outcome, RunContext};
use belfry_sdk::{Client, ClientError, ClientOptions, Credentials, pb};
use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, stream};
use tokio::task::{AbortHandle, JoinSet};

use super::{NODES, Scale, now_ms};
use crate::cluster::{Cluster, PATIENCE};
use crate::creation::noise;

/// Its handlers: one succeeds, one fails, one fails each second time, and one succeeds with as much output as a row keeps.
pub(super) const WORKS: &str = "works";
pub(super) const FAILS: &str = "fails";
pub(super) const FALTERS: &str = "falters";
pub(super) const TALKS: &str = "talks";

/// Requests under way at once.
const CONCURRENT: usize = 64;
/// People of a team who list its schedules at once.
const READERS: usize = 8;

/// The reasons of the refusals that name a limit.
const LIMITS: [&str; 4] =
    ["NAMESPACE_TOO_LARGE", "TOO_MANY_REQUEST_IDS", "TOO_MANY_WAITING", "TOO_MANY_FOLLOWERS"];

pub(super) struct Team {
    /// The name of its account, its namespace and its pool.
    pub(super) name: String,
    pub(super) client: Client,
    pub(super) scale: Scale,
    /// The address of a webhook receiver.
    pub(super) hook: String,
    pub(super) accepted: Cell<usize>,
    pub(super) refused: Cell<usize>,
    endpoints: Vec<String>,
    token: String,
    /// The witness: the number of starts of each run, as the handlers count them.
    starts: Arc<Mutex<HashMap<String, u32>>>,
    steps: RefCell<Vec<(i64, &'static str)>>,
    tasks: JoinSet<()>,
}

impl Team {
    pub(super) async fn new(
        cluster: &Cluster,
        name: String,
        scale: Scale,
        hook: SocketAddr,
    ) -> anyhow::Result<Self> {
        cluster.cli(&NODES, &["account", "set", &name, "--edit", &name, "--execute", &name]).await?.ok()?;
        let token = cluster.cli(&NODES, &["account", "token", &name]).await?.ok()?.trim().to_owned();
        let mut options = ClientOptions::new(cluster.endpoints()).credentials(Credentials::token(&token)?);
        (options.timeout, options.try_timeout) = (PATIENCE, PATIENCE);
        Ok(Self {
            name,
            client: Client::connect(options)?,
            scale,
            hook: format!("http://{hook}"),
            accepted: Cell::default(),
            refused: Cell::default(),
            endpoints: cluster.endpoints(),
            token,
            starts: Arc::default(),
            steps: RefCell::default(),
            tasks: JoinSet::new(),
        })
    }

    pub(super) fn parent(&self) -> String {
        format!("namespaces/{}", self.name)
    }

    /// The resource name of a schedule.
    pub(super) fn schedule(&self, id: &str) -> String {
        format!("{}/schedules/{id}", self.parent())
    }

    fn creation(&self, mut schedule: pb::Schedule) -> pb::CreateScheduleRequest {
        let schedule_id = std::mem::take(&mut schedule.name);
        let schedule = Some(pb::Schedule { pool: self.name.clone(), ..schedule });
        pb::CreateScheduleRequest { parent: self.parent(), schedule_id, schedule, ..Default::default() }
    }

    /// Notes the start of a step.
    pub(super) fn step(&self, name: &'static str) {
        self.steps.borrow_mut().push((now_ms(), name));
    }

    pub(super) fn step_at(&self, at_ms: i64) -> &'static str {
        self.steps.borrow().iter().rfind(|(from, _)| *from <= at_ms).map_or("start", |(_, name)| name)
    }

    /// Starts an executor.
    pub(super) fn execute(&mut self, name: &str, slots: u32) -> anyhow::Result<()> {
        let builder = Executor::builder()
            .all_namespaces()
            .endpoints(self.endpoints.clone())
            .credentials(Credentials::token(&self.token)?);
        let mut builder = builder.pool(&self.name).display_name(name).slots(slots);
        for handler in [WORKS, FAILS, FALTERS, TALKS] {
            let starts = self.starts.clone();
            builder = builder.handler(handler, move |run: RunContext| {
                let mut starts = starts.lock().unwrap_or_else(PoisonError::into_inner);
                *starts.entry(run.run.as_str().to_owned()).or_default() += 1;
                if handler == TALKS {
                    run.output.write(noise(starts.len() as u64, 64 << 10).as_bytes());
                }
                let fails = handler == FAILS || (handler == FALTERS && starts.len().is_multiple_of(2));
                std::future::ready(if fails { Outcome::failed("no") } else { Outcome::Succeeded })
            });
        }
        let executor = builder.build()?;
        self.tasks.spawn(async { drop(executor.run(std::future::pending()).await) });
        Ok(())
    }

    /// Starts an executor that declares schedules, and has only one of their handlers. Gives the handle that kills it.
    pub(super) fn declare(
        &mut self,
        handler: &str,
        schedules: Vec<belfry_sdk::Schedule>,
    ) -> anyhow::Result<AbortHandle> {
        let builder = Executor::builder()
            .all_namespaces()
            .endpoints(self.endpoints.clone())
            .credentials(Credentials::token(&self.token)?);
        let builder = builder
            .pool(&self.name)
            .namespace(&self.name)
            .handler(handler, |_| std::future::ready(Outcome::Succeeded));
        let executor = builder.declare(&self.name, schedules).build()?;
        Ok(self.tasks.spawn(async { drop(executor.run(std::future::pending()).await) }))
    }

    /// Waits until a version of the team's owner is in force.
    pub(super) async fn until_version(&self, version: u64) -> anyhow::Result<()> {
        let (request, asked_at) =
            (pb::GetOwnerRequest { name: format!("{}/owners/{}", self.parent(), self.name) }, Instant::now());
        while !self.client.get_owner(request.clone()).await.is_ok_and(|owner| owner.version == version) {
            ensure!(asked_at.elapsed() < PATIENCE, "version {version} has not come into force");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        self.accepted.update(|count| count + 1);
        Ok(())
    }

    /// Number of runs that have started. An error if one has started twice.
    pub(super) fn runs(&self) -> anyhow::Result<usize> {
        let starts = self.starts.lock().unwrap_or_else(PoisonError::into_inner);
        let doubled = starts.iter().find(|(_, count)| **count > 1);
        ensure!(doubled.is_none(), "a run started twice: {doubled:?}");
        Ok(starts.len())
    }

    /// Waits until this many runs have started, for as long as their number grows.
    pub(super) async fn until_runs(&self, count: usize) -> anyhow::Result<()> {
        self.step("runs");
        let (mut seen, mut seen_at) = (0, Instant::now());
        while seen < count {
            tokio::time::sleep(Duration::from_millis(200)).await;
            if std::mem::replace(&mut seen, self.runs()?) < seen {
                seen_at = Instant::now();
            }
            ensure!(seen_at.elapsed() < PATIENCE, "only {seen} of {count} runs started");
        }
        Ok(())
    }

    /// Counts an answer. Returns false if a limit has refused the request.
    pub(super) fn count<T>(&self, answer: Result<T, ClientError>) -> anyhow::Result<bool> {
        let (counter, is_accepted) = match answer {
            Ok(_) => (&self.accepted, true),
            Err(error) if error.reason().is_some_and(|reason| LIMITS.contains(&reason)) => {
                (&self.refused, false)
            }
            Err(error) => return Err(error.into()),
        };
        counter.update(|count| count + 1);
        Ok(is_accepted)
    }

    /// Sends a request for each subject, many at once, until one is refused. Gives the subjects of the accepted ones.
    pub(super) async fn each<S, T>(
        &self,
        step: &'static str,
        subjects: impl IntoIterator<Item = S>,
        send: impl AsyncFn(&S) -> Result<T, ClientError>,
    ) -> anyhow::Result<Vec<S>> {
        self.step(step);
        let (refused, mut accepted) = (self.refused.get(), Vec::new());
        let subjects = subjects.into_iter().take_while(|_| self.refused.get() == refused);
        let sent = subjects.map(async |subject| (send(&subject).await, subject));
        let mut answers = stream::iter(sent).buffered(CONCURRENT);
        while let Some((answer, subject)) = answers.next().await {
            if self.count(answer)? {
                accepted.push(subject);
            }
        }
        Ok(accepted)
    }

    /// Creates schedules, each with its id as its name, until one is refused. Gives their ids.
    pub(super) async fn create(
        &self,
        schedules: impl IntoIterator<Item = pb::Schedule>,
    ) -> anyhow::Result<Vec<String>> {
        let create = async |schedule: &pb::Schedule| {
            self.client.create_schedule(self.creation(schedule.clone())).await
        };
        Ok(self.each("create", schedules, create).await?.into_iter().map(|schedule| schedule.name).collect())
    }

    /// Creates schedules in their order, by batches, until one is refused. Gives their number.
    pub(super) async fn create_in_order(
        &self,
        mut schedules: impl Iterator<Item = pb::Schedule>,
    ) -> anyhow::Result<usize> {
        self.step("create");
        let mut made = 0;
        loop {
            let requests: Vec<_> = schedules.by_ref().take(100).map(|it| self.creation(it)).collect();
            if requests.is_empty() {
                return Ok(made);
            }
            for answer in self.client.batch_create_schedules(requests).await? {
                if !self.count(answer)? {
                    return Ok(made);
                }
                made += 1;
            }
        }
    }

    /// Sets one field of some schedules.
    pub(super) async fn edit(
        &self,
        ids: &[String],
        field: &'static str,
        values: pb::Schedule,
    ) -> anyhow::Result<usize> {
        let edit = async |id: &&String| {
            let schedule = Some(pb::Schedule { name: self.schedule(id), ..values.clone() });
            let update_mask = Some(prost_types::FieldMask { paths: vec![field.into()] });
            self.client
                .update_schedule(pb::UpdateScheduleRequest {
                    schedule,
                    update_mask,
                    allow_past: true,
                    ..Default::default()
                })
                .await
        };
        Ok(self.each(field, ids, edit).await?.len())
    }

    pub(super) async fn pause(&self, ids: &[String], reason: &str) -> anyhow::Result<()> {
        let request = |id| pb::PauseScheduleRequest {
            name: self.schedule(id),
            reason: reason.into(),
            ..Default::default()
        };
        self.each("pause", ids, async |id| self.client.pause_schedule(request(id)).await).await.map(drop)
    }

    pub(super) async fn delete(&self, ids: &[String]) -> anyhow::Result<()> {
        let request = |id| pb::DeleteScheduleRequest { name: self.schedule(id), ..Default::default() };
        let deleted =
            self.each("delete", ids, async |id| self.client.delete_schedule(request(id)).await).await?;
        ensure!(deleted.len() == ids.len(), "a deletion was refused");
        Ok(())
    }

    /// Asks the questions of the dashboard and of the report.
    pub(super) async fn read(&self) -> anyhow::Result<()> {
        let (client, parent) = (&self.client, || self.parent());
        self.step("list");
        let list = pb::ListSchedulesRequest { parent: parent(), with_words: true, ..Default::default() };
        try_join_all((0..READERS).map(|_| client.list_schedules(list.clone()))).await?;
        client.list_runs(pb::ListRunsRequest { parent: self.schedule("-"), ..Default::default() }).await?;
        self.step("attention");
        client.get_attention(pb::GetAttentionRequest { parent: parent(), ..Default::default() }).await?;
        self.step("timeline");
        client.get_timeline(pb::GetTimelineRequest { parent: parent(), ..Default::default() }).await?;
        self.step("plan");
        client
            .repair_all(pb::RepairRequest {
                parent: parent(),
                validate_only: true,
                explain: true,
                ..Default::default()
            })
            .await?;
        self.step("report");
        client
            .report_runs(pb::ReportRunsRequest { parent: self.schedule("-"), ..Default::default() })
            .await?;
        Ok(())
    }
}
