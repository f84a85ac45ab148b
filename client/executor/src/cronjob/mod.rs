//! Adopted CronJobs of Kubernetes: Belfry is their clock, and their manifests stay the only source.
//!
//! ```text
//!  CronJob ──adoption──► schedule ──run──► handler ──► Job, owned by the CronJob
//!     ▲  ▲                            │                  │
//!     │  └───────── endings, as events┘                  │
//!     └─────────────────────── status: last instant, active Jobs
//! ```
//!
//! - ADOPT-6: the Job of an instant has the name that Kubernetes would give it, so the two schedulers cannot both create
//!   one. The status of the CronJob has the instant before Kubernetes may remove that Job.
//! - ADOPT-7: a Job is created only within 30 seconds after the API server has said that the CronJob is adopted, and that
//!   no other scheduler has had the instant.

mod adoption;
mod endings;
mod events;
mod object;
pub(crate) mod ownership;
mod plan;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use belfry_kube::metadata::Object as _;
use belfry_kube::objects::{BACKOFF_LIMIT_DEFAULT, Job};
use belfry_sdk::executor::{Handler, Outcome, RunContext};
use belfry_sdk::{Client, pb};
use futures_util::future::select_all;
use serde_json::json;
use tokio::time::{Instant, timeout};

pub use plan::Translate;

use crate::JobHandler;
use crate::job::create::{Created, Creation, not_created};
use crate::job::follow::follow;
use crate::job::manifest::{Manifest, job_name, schedule_uid};
use crate::job::site::Site;
use adoption::Adoption;
use events::Event;
use object::{CronJob, Wish};
use plan::Planner;

/// Age from which a reading of the CronJob is too old to create a Job on (ADOPT-7).
const FRESH_FOR: Duration = Duration::from_secs(1);
/// Time for a cancel to come back from the cluster.
const CANCELLED_WITHIN: Duration = Duration::from_secs(15);

/// Adopts CronJobs, and runs their Jobs.
#[derive(Clone, Debug)]
pub struct CronJobHandler {
    jobs: JobHandler,
    client: Client,
    /// The namespace of Kubernetes for each namespace of Belfry.
    namespaces: BTreeMap<String, String>,
}

impl CronJobHandler {
    /// A handler for the namespaces of `jobs`. `served` are the namespaces of Belfry whose runs the executor takes: all of
    /// them if it is empty.
    #[must_use]
    pub fn new(jobs: JobHandler, served: &[String], client: Client) -> Self {
        let mut namespaces = jobs.pairs();
        namespaces.retain(|namespace, _| served.is_empty() || served.contains(namespace));
        Self { jobs, client, namespaces }
    }

    /// Keeps a schedule in `pool` for each CronJob that asks for one, until the future is dropped.
    pub async fn adopt(&self, pool: &str, translate: Translate) -> Infallible {
        let of_namespace = |(namespace, kube_namespace): (&String, &String)| {
            let adoption = Adoption {
                site: self.jobs.sites()[kube_namespace].clone(),
                client: self.client.clone(),
                namespace: namespace.clone(),
                planner: Planner { pool: pool.to_owned(), translate },
                has_warned: false.into(),
            };
            Box::pin(adoption.run())
        };
        if self.namespaces.is_empty() {
            std::future::pending().await
        } else {
            select_all(self.namespaces.iter().map(of_namespace)).await.0
        }
    }

    /// Creates the Job of an attempt, or finds the one that Kubernetes has made for its instant. An error is the outcome.
    async fn start(&self, site: &Site, run: &RunContext) -> Result<(CronJob, Created), Outcome> {
        let begun_at = Instant::now();
        let mut cron_job = read(site, run).await?;
        if !is_had(&cron_job, run) {
            let manifest = manifest(&cron_job, run)?;
            let creation = Creation { site, run, manifest: &manifest, begun_at };
            meet_active_jobs(site, run, &cron_job, &manifest.name).await?;
            creation.make_way().await?;
            if begun_at.elapsed() > FRESH_FOR {
                cron_job = read(site, run).await?;
            }
            if !is_had(&cron_job, run) {
                return Ok((cron_job, creation.create().await?));
            }
        }
        match site.api.get::<Job>(&site.namespace, &cron_job.job_name(run.nominal_time)).await {
            Ok(job) => {
                match job.filter(|job| job.metadata.is_owned_by(&cron_job.metadata.uid)).and_then(Job::slim) {
                    Some(job) => Ok((cron_job, Created::found(Arc::new(job)))),
                    None => Err(self.stand_back(run).await),
                }
            }
            Err(error) => Err(not_created(&error.to_string())),
        }
    }

    /// Cancels a run whose instant another scheduler has had. Its result is not known here, and nothing is owed.
    async fn stand_back(&self, run: &RunContext) -> Outcome {
        let reason = "Kubernetes has had this instant or a later one, and no Job of this instant is left";
        let request = pb::CancelRunRequest {
            name: run.run.to_string(),
            reason: reason.to_owned(),
            ..Default::default()
        };
        let cancelled = async {
            self.client.cancel_run(request).await.ok()?;
            run.cancelled.cancelled().await;
            Some(())
        };
        match timeout(CANCELLED_WITHIN, cancelled).await {
            Ok(Some(())) if run.cancellation() != Some(belfry_sdk::executor::Cancellation::Draining) => {
                Outcome::cancelled("no Job was created")
            }
            _ => not_created(reason),
        }
    }
}

impl Handler for CronJobHandler {
    async fn run(&self, run: RunContext) -> Outcome {
        let Some(namespace) = self.namespaces.get(run.run.namespace()) else {
            return not_created("this executor adopts no CronJobs in that namespace");
        };
        let site = &self.jobs.sites()[namespace];
        let (cron_job, created) = match self.start(site, &run).await {
            Ok(started) => started,
            Err(outcome) => return outcome,
        };
        ownership::enlist(site, &run, &created.job, Some(cron_job.clone())).await;
        let id = run.run.as_str().rsplit('/').next().unwrap_or_default();
        let message = format!("run {id} has the Job {}", created.job.metadata.name);
        let event = Event::normal("JobCreated", message, &created.job.metadata.uid);
        tokio::join!(
            follow(site, &run, created),
            timeout(FRESH_FOR, event.put_on(&cron_job.metadata, &site.api))
        )
        .0
    }
}

/// Reads the CronJob of a run. An error is the outcome if it is not adopted now.
async fn read(site: &Site, run: &RunContext) -> Result<CronJob, Outcome> {
    let read =
        run.cancelled.run_until_cancelled(site.api.get::<CronJob>(&site.namespace, run.run.schedule()));
    match read.await {
        Some(Ok(Some(cron_job))) if cron_job.wish() == Wish::Belfry => Ok(cron_job),
        Some(Ok(_)) => Err(not_created("its CronJob does not ask for Belfry now")),
        Some(Err(error)) => Err(not_created(&format!("its CronJob cannot be read: {error}"))),
        None => Err(not_created("the run was already cancelled")),
    }
}

/// Returns true if Kubernetes would make a Job for this attempt, too. It knows no triggers, remedies or further attempts.
fn is_of_timing(run: &RunContext) -> bool {
    !run.manual && !run.backfill && run.attempt == 1
}

fn is_had(cron_job: &CronJob, run: &RunContext) -> bool {
    is_of_timing(run) && Some(run.nominal_time) <= cron_job.others_until(schedule_uid(run))
}

/// The Job of an attempt, as the CronJob's template has it now.
fn manifest(cron_job: &CronJob, run: &RunContext) -> Result<Manifest, Outcome> {
    let mut job = cron_job.value["spec"]["jobTemplate"].clone();
    (job["apiVersion"], job["kind"]) = ("batch/v1".into(), "Job".into());
    // The handler of Jobs would write 0.
    if ["backoffLimit", "backoffLimitPerIndex"].iter().all(|limit| job["spec"][limit].is_null()) {
        job["spec"]["backoffLimit"] = BACKOFF_LIMIT_DEFAULT.into();
    }
    // A queue such as Kueue resumes a Job that is created suspended.
    let suspend = job["spec"]["suspend"].take();
    let template = &job["metadata"];
    job["metadata"] = json!({"labels": template["labels"], "annotations": template["annotations"]});
    ownership::prepare(&mut job["metadata"], cron_job, run);
    let name = if is_of_timing(run) { cron_job.job_name(run.nominal_time) } else { job_name(run) };
    let mut manifest = Manifest::new(run, job, cron_job.metadata.namespace.clone(), name)
        .map_err(|error| error.outcome())?;
    manifest.job["spec"]["suspend"] = suspend;
    Ok(manifest)
}

/// Applies the concurrency policy to Jobs that Kubernetes or a former schedule has started. The creation waits for
/// those that the mirror has.
async fn meet_active_jobs(
    site: &Site,
    run: &RunContext,
    cron_job: &CronJob,
    own: &str,
) -> Result<(), Outcome> {
    let unreachable = |error: belfry_kube::api::ApiError| not_created(&error.to_string());
    let active = cron_job.active().iter().filter_map(|active| active["name"].as_str());
    for name in active.filter(|name| run.alone && *name != own) {
        match site.jobs.get(name) {
            Some(job) => {
                if job.end().is_none() && cron_job.replaces_jobs() && is_of_timing(run) {
                    site.api.delete(&*job).await.map_err(unreachable)?;
                }
            }
            None => {
                let job = site.api.get::<Job>(&site.namespace, name).await.map_err(unreachable)?;
                if job.is_some_and(|job| job.end().is_none()) {
                    return Err(not_created(&format!("the Job {name} of an earlier instant has not ended")));
                }
            }
        }
    }
    Ok(())
}
