//! Goes on with the Jobs of executors that are gone.
//!
//! ```text
//!  list Jobs ──► those of absent executors ──► dial under the executor's id, with its leases
//!      ▲                                         ├── each Job to its end ──► report ──► Job removed
//!      └──────────── every few seconds ────────  └── connection lost ──► look again
//! ```
//!
//! Leases that still hold are kept this way. For the others the end is reported, which settles UNKNOWN.
//!
//! - SUCCESSOR-1: two processes may go on with one Job. Both only watch it, and the cluster takes one report.
//!   The latest connection counts as the executor.
//! - SUCCESSOR-2: the Jobs of other clusters are left alone, even in the same namespaces. The idempotency key
//!   tells runs apart.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use belfry_sdk::executor::{Claim, ExecutorBuilder, Handler, Outcome, RunContext};
use belfry_sdk::{Client, ClientError, pb};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::create::Created;
use super::follow::Follower;
use super::manifest::{CLAIM, Manifest, Place, RUN_KEY, job_name};
use super::{JobHandler, remove_once_reported};
use crate::JOB;

/// A Job of another executor, which may be gone.
struct Found {
    place: Place,
    claim: Claim,
    is_to_be_removed: bool,
}

/// Looks for such Jobs, and runs a successor for each executor that is gone.
pub(super) struct Successor<'a, D> {
    handler: &'a JobHandler,
    own_id: &'a str,
    client: &'a Client,
    describe: D,
    absences: Absences,
    /// The executors whose Jobs this process goes on with.
    taken_up: BTreeSet<String>,
    running: JoinSet<String>,
    settled: Settled,
}

/// Jobs that exist and need nothing more: the cluster knows their end, or does not know them at all.
#[derive(Clone, Default)]
struct Settled(Arc<Mutex<BTreeSet<Place>>>);

impl<'a, D: Fn() -> ExecutorBuilder> Successor<'a, D> {
    pub(super) fn new(handler: &'a JobHandler, own_id: &'a str, client: &'a Client, describe: D) -> Self {
        Self {
            handler,
            own_id,
            client,
            describe,
            absences: Absences::default(),
            taken_up: BTreeSet::new(),
            running: JoinSet::new(),
            settled: Settled::default(),
        }
    }

    /// Runs for ever. `connected` returns the ids of the executors that the leader hears, or `None` if
    /// they are not known.
    pub(super) async fn run<C>(mut self, connected: impl Fn() -> C) -> std::convert::Infallible
    where
        C: Future<Output = Option<BTreeSet<String>>>,
    {
        loop {
            sleep(self.handler.absent_for / 2).await;
            while let Some(ended) = self.running.try_join_next() {
                self.taken_up.remove(&ended.expect("an executor does not panic"));
            }
            let found = self.find().await;
            if found.is_empty() {
                continue;
            }
            let Some(connected) = connected().await else { continue };
            let gone = self.absences.note(found.keys(), &connected, Instant::now(), self.handler.absent_for);
            for (executor_id, jobs) in found {
                if gone.contains(&executor_id) {
                    let awaited = self.awaited(jobs).await;
                    self.take_up(executor_id, awaited);
                }
            }
        }
    }

    /// The Jobs of other executors, by the executor's id. Jobs that need nothing more are left out.
    async fn find(&self) -> BTreeMap<String, Vec<Found>> {
        let mut found = BTreeMap::<String, Vec<Found>>::new();
        for namespace in &self.handler.namespaces {
            let jobs = match self.handler.api.recent_jobs(namespace, RUN_KEY).await {
                Ok(jobs) => jobs,
                Err(error) => {
                    tracing::info!(namespace, %error, "cannot look for Jobs of other executors");
                    continue;
                }
            };
            let there: BTreeSet<&str> = jobs.iter().map(|job| job.metadata.name.as_str()).collect();
            let is_there =
                |place: &Place| place.namespace != *namespace || there.contains(place.name.as_str());
            self.settled.lock().retain(is_there);
            for job in jobs {
                let place = Place { namespace: namespace.clone(), name: job.metadata.name.clone() };
                let Some(claim) = job.metadata.annotations.get(CLAIM).and_then(Claim::parse) else {
                    continue;
                };
                let executor_id = claim.executor_id().to_owned();
                let is_looked_after = executor_id == self.own_id || self.taken_up.contains(&executor_id);
                if !is_looked_after && !self.settled.lock().contains(&place) {
                    let is_to_be_removed = Manifest::is_to_be_removed(&job);
                    found.entry(executor_id).or_default().push(Found { place, claim, is_to_be_removed });
                }
            }
        }
        found
    }

    /// The Jobs whose end the cluster waits for (SUCCESSOR-2).
    async fn awaited(&self, found: Vec<Found>) -> Vec<Found> {
        let mut awaited = Vec::new();
        for job in found {
            match self.client.get_run(pb::GetRunRequest { name: job.claim.run().to_string() }).await {
                Ok(run) if job.claim.is_of(&run) && is_open(run.state()) => awaited.push(job),
                Ok(_) | Err(ClientError::NotFound(_)) => {
                    let Place { namespace, name } = &job.place;
                    tracing::info!(
                        namespace,
                        job = name,
                        "this cluster does not wait for the Job: it is left alone"
                    );
                    self.settled.lock().insert(job.place);
                }
                Err(error) => {
                    tracing::info!(run = %job.claim.run(), %error, "nothing is known of the run now")
                }
            }
        }
        awaited
    }

    fn take_up(&mut self, executor_id: String, found: Vec<Found>) {
        if found.is_empty() {
            return;
        }
        tracing::info!(executor_id, jobs = found.len(), "an executor is gone: going on with its Jobs");
        let claims: Vec<Claim> = found.iter().map(|job| job.claim.clone()).collect();
        let jobs = found.into_iter().map(|job| (job.place.name.clone(), job)).collect();
        let left = LeftJobs { handler: self.handler.clone(), jobs, settled: self.settled.clone() };
        let builder = (self.describe)().abort_after(JobHandler::ABORT_AFTER).handler(JOB, left);
        let executor = match builder.take_up(claims).build() {
            Ok(executor) => executor,
            Err(error) => return tracing::error!(executor_id, %error, "cannot go on with these Jobs"),
        };
        self.taken_up.insert(executor_id.clone());
        self.running.spawn(async move {
            match executor.run(std::future::pending()).await {
                Ok(summary) => tracing::info!(
                    executor_id,
                    undelivered = summary.undelivered,
                    "these Jobs are looked after"
                ),
                Err(error) => {
                    tracing::warn!(executor_id, %error, "its Jobs are not taken up: the next look tries again")
                }
            }
            executor_id
        });
    }
}

impl Settled {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<Place>> {
        // A set is valid after every operation, so a panic elsewhere does not spoil it.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The handler of Jobs that exist already.
struct LeftJobs {
    handler: JobHandler,
    /// The Jobs by their names.
    jobs: BTreeMap<String, Found>,
    settled: Settled,
}

impl Handler for LeftJobs {
    async fn run(&self, run: RunContext) -> Outcome {
        let Some(Found { place, is_to_be_removed, .. }) = self.jobs.get(&job_name(&run)) else {
            run.leave();
            return Outcome::failed("its Job has another name than its attempt");
        };
        let JobHandler { api, end_within, .. } = &self.handler;
        // The executor may have died while one of its creates was under way.
        let created = Created::after(Some(Instant::now()));
        let follower =
            Follower { api, run: &run, place, end_within: *end_within, removable_at: created.removable_at };
        let outcome = follower.to_the_end().await;
        let (reported, settled, noted) = (run.reported(), self.settled.clone(), place.clone());
        // The next try of an attempt that is handed back has a Job of the same name.
        let is_over = !matches!(outcome, Outcome::NotStarted { .. });
        tokio::spawn(async move {
            if is_over && reported.await {
                settled.lock().insert(noted);
            }
        });
        if *is_to_be_removed {
            remove_once_reported(&run, &outcome, Arc::clone(api), place.clone(), created);
        }
        outcome
    }
}

/// True while the cluster does not know how a run ended.
fn is_open(state: pb::run::State) -> bool {
    use pb::run::State;
    matches!(state, State::Unspecified | State::Due | State::Running | State::Unknown)
}

/// The instants since which executors are not connected. They are needed because a new leader does not hear
/// all executors at once.
#[derive(Default)]
struct Absences(BTreeMap<String, Instant>);

impl Absences {
    /// Records the connected executors. Returns those that have been away for `long_enough`.
    fn note<'a>(
        &mut self,
        executors: impl Iterator<Item = &'a String>,
        connected: &BTreeSet<String>,
        now: Instant,
        long_enough: Duration,
    ) -> BTreeSet<String> {
        let absent = executors.filter(|id| !connected.contains(*id));
        self.0 = absent.map(|id| (id.clone(), self.0.get(id).copied().unwrap_or(now))).collect();
        let gone = self.0.iter().filter(|(_, since)| now.saturating_duration_since(**since) >= long_enough);
        gone.map(|(id, _)| id.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_executor_is_gone_when_it_was_not_connected_all_the_while() {
        let start = Instant::now();
        let mut absences = Absences::default();
        let mut gone = |connected: &[&str], seconds: u64| {
            let connected = connected.iter().map(|id| (*id).to_owned()).collect();
            let executors = ["a".to_owned(), "b".to_owned()];
            let now = start + Duration::from_secs(seconds);
            Vec::from_iter(absences.note(executors.iter(), &connected, now, Duration::from_secs(10)))
        };
        assert!(gone(&["b"], 0).is_empty());
        assert!(gone(&[], 5).is_empty());
        assert_eq!(gone(&[], 10), ["a"]);
        assert!(gone(&["a", "b"], 15).is_empty());
        assert!(gone(&[], 20).is_empty());
        assert_eq!(gone(&[], 30), ["a", "b"]);
    }
}
