//! Goes on with the Jobs of executors that are gone.
//!
//! ```text
//!  all Jobs ───► those of absent executors ──► dial under the executor's id, with its leases
//!      ▲                                         ├── each Job to its end ──► report ──► Job settled
//!      └──────────── every few seconds ────────  └── connection lost ──► look again
//! ```
//!
//! Leases that still hold are kept this way. For the others the end is reported, which resolves UNKNOWN. Any Job
//! with a claim counts, whatever its name and its schedule's handler. A Job whose end the cluster has already is settled.
//!
//! - SUCCESSOR-1: two processes may go on with one Job. Both only watch it, and the cluster takes one report.
//!   The latest connection counts as the executor.
//! - SUCCESSOR-2: the Jobs of other clusters are left alone, even in the same namespaces. The idempotency key
//!   tells runs apart.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use belfry_kube::objects::Job;
use belfry_sdk::executor::{Claim, ExecutorBuilder, Handler, Outcome, RunContext, RunName};
use belfry_sdk::{Client, ClientError, pb};
use pb::run::State;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::JobHandler;
use super::create::{Created, UNDER_WAY_FOR};
use super::follow::{Deletion, delete, follow};
use super::manifest::{CLAIM, IDEMPOTENCY_KEY};
use super::settle::{Ending, settle};
use super::site::Site;
use crate::JOB;
use crate::cronjob::ownership;

/// Most ended Jobs whose runs are looked up in one round, and most Jobs that are being settled. A pile of old Jobs must
/// not delay the others.
const ENDED_MAX: usize = 100;

/// A Job of another executor, which may be gone.
struct FoundJob {
    site: Site,
    job: Arc<Job>,
    claim: Claim,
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
    /// The deletions and settlements under way.
    tidying: JoinSet<()>,
    passed: Passed,
}

/// Jobs that need no further look, by uid. The value is true if a Job needs one again when it has ended.
#[derive(Clone, Default)]
struct Passed(Arc<Mutex<BTreeMap<String, bool>>>);

/// The next step for a Job whose executor is gone.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    Follow,
    /// Its run was ended while no executor had it.
    Delete,
    Settle(Ending),
    /// A later attempt of its run is open, and may need the Job as proof.
    Wait,
    /// Its run is over, and it is not.
    LetItEnd,
    /// It belongs to another cluster (SUCCESSOR-2).
    LeaveAlone,
}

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
            tidying: JoinSet::new(),
            passed: Passed::default(),
        }
    }

    /// Runs for ever. `connected` returns the ids of the executors that the leader hears, or `None` if
    /// they are not known.
    pub(super) async fn run<C>(mut self, connected: impl Fn() -> C) -> std::convert::Infallible
    where
        C: Future<Output = Option<BTreeSet<String>>>,
    {
        // Start the mirrors before the first run needs them.
        self.handler.sites();
        loop {
            sleep(self.handler.absent_for / 2).await;
            while let Some(ended) = self.running.try_join_next() {
                self.taken_up.remove(&ended.expect("an executor does not panic"));
            }
            while self.tidying.try_join_next().is_some() {}
            let mut found = self.find();
            if found.is_empty() {
                continue;
            }
            let Some(connected) = connected().await else { continue };
            let executors: BTreeSet<_> =
                found.iter().map(|found| found.claim.executor_id().to_owned()).collect();
            let gone =
                self.absences.note(executors.iter(), &connected, Instant::now(), self.handler.absent_for);
            found.retain(|found| gone.contains(found.claim.executor_id()));
            for (executor_id, jobs) in self.awaited(found).await {
                self.take_up(executor_id, jobs);
            }
        }
    }

    /// The Jobs of other executors that need a look: first those at work, then the others from the newest on.
    fn find(&self) -> Vec<FoundJob> {
        let mut passed = self.passed.lock();
        let mut before = std::mem::take(&mut *passed);
        let mut found = Vec::new();
        for site in self.handler.sites().values() {
            for job in site.jobs.select(|job| job.metadata.annotations.get(CLAIM).is_some()) {
                match before.remove_entry(&job.metadata.uid) {
                    Some((uid, until_its_end)) if !until_its_end || job.end().is_none() => {
                        passed.insert(uid, until_its_end);
                        continue;
                    }
                    Some(_) | None => {}
                }
                let Some(claim) = job.metadata.annotations.get(CLAIM).and_then(Claim::parse) else {
                    continue;
                };
                let is_looked_after =
                    claim.executor_id() == self.own_id || self.taken_up.contains(claim.executor_id());
                if !is_looked_after && self.handler.allows(claim.run().namespace(), site) {
                    found.push(FoundJob { site: site.clone(), job, claim });
                }
            }
        }
        found.sort_by_cached_key(|FoundJob { job, .. }| {
            (job.end().is_some(), Reverse(job.metadata.creation_timestamp.clone()))
        });
        found
    }

    /// The Jobs whose end the cluster waits for, by the id of their executor. It begins to tidy up the others.
    async fn awaited(&mut self, found: Vec<FoundJob>) -> BTreeMap<String, Vec<FoundJob>> {
        let mut awaited = BTreeMap::<String, Vec<FoundJob>>::new();
        let at_work = found.iter().filter(|found| found.job.end().is_none()).count();
        for FoundJob { site, job, claim } in found.into_iter().take(at_work + ENDED_MAX) {
            let step = match self.client.get_run(pb::GetRunRequest { name: claim.run().to_string() }).await {
                Ok(run) => step(&job, &claim, &run),
                Err(ClientError::NotFound(_)) => Step::LeaveAlone,
                Err(error) => {
                    tracing::info!(run = %claim.run(), %error, "nothing is known of the run now");
                    continue;
                }
            };
            let (uid, until_its_end) =
                (job.metadata.uid.clone(), matches!(step, Step::LetItEnd | Step::Delete));
            // A create of the executor may be under way for a while, and would start a deleted Job again.
            let removable_at = self.absences.since(claim.executor_id()) + UNDER_WAY_FOR;
            match step {
                Step::Follow => {
                    awaited.entry(claim.executor_id().to_owned()).or_default().push(FoundJob {
                        site,
                        job,
                        claim,
                    });
                    continue;
                }
                Step::Wait => continue,
                Step::Settle(_) if self.tidying.len() >= ENDED_MAX => continue,
                Step::Settle(ending) => {
                    self.tidying.spawn(async move {
                        sleep_until(removable_at).await;
                        settle(&site, &job, ending).await;
                    });
                }
                Step::Delete => {
                    self.tidying.spawn(async move {
                        if matches!(delete(site.clone(), Arc::clone(&job)).await, Deletion::Done) {
                            sleep_until(removable_at).await;
                            settle(&site, &job, Ending::CutShort).await;
                        }
                    });
                }
                Step::LetItEnd | Step::LeaveAlone => {
                    let (namespace, job) = (&site.namespace, &job.metadata.name);
                    tracing::info!(
                        namespace,
                        job,
                        "this cluster does not wait for the Job: it is left alone"
                    );
                }
            }
            self.passed.lock().insert(uid, until_its_end);
        }
        awaited
    }

    fn take_up(&mut self, executor_id: String, found: Vec<FoundJob>) {
        tracing::info!(executor_id, jobs = found.len(), "an executor is gone: taking over its Jobs");
        let claims: Vec<Claim> = found.iter().map(|job| job.claim.clone()).collect();
        let jobs = found.into_iter().map(|job| (job.claim.run().clone(), job)).collect();
        let left = LeftJobs { jobs, passed: self.passed.clone() };
        let builder = (self.describe)().abort_after(JobHandler::ABORT_AFTER).handler(JOB, left);
        let executor = match builder.take_up(claims).build() {
            Ok(executor) => executor,
            Err(error) => return tracing::error!(executor_id, %error, "cannot take over these Jobs"),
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
                    tracing::warn!(executor_id, %error, "its Jobs were not taken over: retrying at the next check")
                }
            }
            executor_id
        });
    }
}

impl Passed {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, bool>> {
        // A map is valid after every operation, so a panic elsewhere does not spoil it.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The handler of Jobs that exist already.
struct LeftJobs {
    jobs: BTreeMap<RunName, FoundJob>,
    passed: Passed,
}

impl Handler for LeftJobs {
    async fn run(&self, run: RunContext) -> Outcome {
        let FoundJob { site, job, .. } =
            self.jobs.get(&run.run).expect("a successor takes only the runs of its claims");
        ownership::enlist_left(site, &run, job).await;
        let outcome = follow(site, &run, Created::found(Arc::clone(job))).await;
        let (reported, passed, uid) = (run.reported(), self.passed.clone(), job.metadata.uid.clone());
        tokio::spawn(async move {
            if reported.await {
                passed.lock().insert(uid, false);
            }
        });
        outcome
    }
}

/// Decides by the run of that name in this cluster.
fn step(job: &Job, claim: &Claim, run: &pb::Run) -> Step {
    let is_latest = claim.is_of(run);
    if !is_latest && job.metadata.annotations.get(IDEMPOTENCY_KEY) != Some(&run.idempotency_key) {
        return Step::LeaveAlone;
    }
    let is_open = matches!(run.state(), State::Unspecified | State::Due | State::Running | State::Unknown);
    match job.end() {
        // The leader repeats a cancel only while the lease holds.
        None if run.state() == State::Unknown && run.cancel.is_some() => Step::Delete,
        _ if is_open && is_latest => Step::Follow,
        _ if is_open => Step::Wait,
        Some(end) if end.kind == "Complete" => Step::Settle(Ending::Succeeded),
        Some(_) => Step::Settle(Ending::Failed),
        None if job.metadata.is_being_deleted()
            || matches!(run.state(), State::Cancelled | State::TimedOut) =>
        {
            Step::Delete
        }
        None => Step::LetItEnd,
    }
}

/// The instants since which executors are not connected. They are needed because a new leader does not hear
/// all executors at once.
#[derive(Default)]
struct Absences(BTreeMap<String, Instant>);

impl Absences {
    fn since(&self, executor_id: &str) -> Instant {
        self.0.get(executor_id).copied().unwrap_or_else(Instant::now)
    }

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
    use serde_json::json;

    use super::*;

    #[test]
    fn a_job_without_an_executor_gets_the_step_that_its_run_needs() {
        let name = "namespaces/n/schedules/s/runs/r".to_owned();
        let grant = pb::Grant { run: name, idempotency_key: "key".to_owned(), ..Default::default() };
        let hex: String =
            prost::Message::encode_to_vec(&grant).iter().map(|byte| format!("{byte:02x}")).collect();
        let claim = Claim::parse(&format!("gone:7:0:{hex}")).unwrap();
        for (end, key, fencing_token, state, expected) in [
            ("", "key", 7, State::Running, Step::Follow),
            ("Complete", "key", 7, State::Unknown, Step::Follow),
            ("Complete", "key", 8, State::Running, Step::Wait),
            ("Complete", "key", 7, State::Succeeded, Step::Settle(Ending::Succeeded)),
            ("Failed", "key", 8, State::Succeeded, Step::Settle(Ending::Failed)),
            ("", "key", 7, State::Cancelled, Step::Delete),
            ("", "key", 7, State::Succeeded, Step::LetItEnd),
            ("Complete", "of another cluster", 7, State::Succeeded, Step::LeaveAlone),
            ("", "of another cluster", 7, State::Cancelled, Step::LeaveAlone),
        ] {
            let job = json!({
                "metadata": {"annotations": {IDEMPOTENCY_KEY: "key"}},
                "status": {"conditions": [{"type": end, "status": "True"}]},
            });
            let (executor, idempotency_key) = ("account/gone".to_owned(), key.to_owned());
            let run = pb::Run {
                executor,
                idempotency_key,
                fencing_token,
                state: state.into(),
                ..Default::default()
            };
            assert_eq!(
                step(&serde_json::from_value(job).unwrap(), &claim, &run),
                expected,
                "{end} {key} {state:?}"
            );
        }
    }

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
