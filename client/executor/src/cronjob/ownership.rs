//! Hands a Job to its CronJob, so that Kubernetes treats it as one of its own.
//!
//! ```text
//!  created with an owner ──► in the status ──► controlled ──end recorded──► released
//! ```
//!
//! Kubernetes applies the history limits only to controlled Jobs, so it removes none before the status has its instant
//! (ADOPT-6). It would also warn of a controlled Job that the status lacks.
//!
//! With a history limit of 0, Kubernetes deletes a Job the moment it ends. A finalizer then keeps the result until it is
//! recorded. Other Jobs have none, because a finalizer without an executor blocks the deletion of a namespace.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use belfry_kube::api::ApiError;
use belfry_kube::objects::Job;
use belfry_kube::tries::Tries;
use belfry_sdk::executor::{Claim, RunContext};
use belfry_sdk::{Client, ClientError, pb};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::events::Event;
use super::object::CronJob;
use super::{is_of_timing, schedule_uid};
use crate::job::manifest::{CLAIM, IDEMPOTENCY_KEY, TTL, schedule_of};
use crate::job::site::Site;

/// The annotation of a Job that belongs to a run of an adopted CronJob. Its value is the CronJob's name.
pub(crate) const CRON_JOB: &str = "belfry/cronjob";
const FINALIZER: &str = "belfry/result";
/// The annotation in which Kubernetes gives a Job its instant.
const SCHEDULED: &str = "batch.kubernetes.io/cronjob-scheduled-timestamp";
/// Time between two looks for finalizers that hold a deletion up. A look at the mirror makes no call.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Time after which no executor is about to release a Job whose run is over.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(300);

/// Returns true for a Job of an adopted CronJob. Kubernetes may have made it: then it names no run.
pub(crate) fn is_adopted(job: &Job) -> bool {
    job.metadata.annotations.get(CRON_JOB).is_some() || schedule_of(&job.metadata).is_none()
}

/// Writes the owner and the finalizer into the metadata of a new Job.
pub(super) fn prepare(metadata: &mut Value, cron_job: &CronJob, run: &RunContext) {
    metadata["ownerReferences"] = owners(cron_job, false);
    metadata["annotations"][CRON_JOB] = cron_job.metadata.name.as_str().into();
    metadata["annotations"][SCHEDULED] = run.nominal_time.to_string().into();
    if !cron_job.keeps_newest_job() {
        metadata["finalizers"] = json!([FINALIZER]);
    }
}

fn owners(cron_job: &CronJob, controller: bool) -> Value {
    let (name, uid) = (&cron_job.metadata.name, &cron_job.metadata.uid);
    let kind = "CronJob";
    json!([{"apiVersion": "batch/v1", "kind": kind, "name": name, "uid": uid, "controller": controller, "blockOwnerDeletion": true}])
}

/// Puts a Job into the status and under the control of its CronJob. It tries until the run is told to end. `known` is a
/// recent state of the CronJob.
pub(super) async fn enlist(site: &Site, run: &RunContext, job: &Job, mut known: Option<CronJob>) {
    let mut tries = Tries::new();
    while let Err(error) = enlist_once(site, run, job, known.take()).await {
        let is_lasting = is_lasting(&error);
        if is_lasting || run.cancelled.is_cancelled() {
            let (namespace, name) = (&site.namespace, &job.metadata.name);
            tracing::warn!(namespace, job = name, %error, "the status of the CronJob may lack this Job");
            if is_lasting
                && !error.is_not_found()
                && let Ok(Some(cron_job)) = cron_job_of(site, run).await
            {
                let message = format!(
                    "the status is not written, so Kubernetes may repeat an instant when it gets the CronJob back: {error}"
                );
                Event::standing("NotApplied", message).put_on(&cron_job.metadata, &site.api).await;
            }
            return;
        }
        run.cancelled.run_until_cancelled(tries.pause(error.retry_after())).await;
    }
}

/// Completes what the former executor of a Job may have left undone.
pub(crate) async fn enlist_left(site: &Site, run: &RunContext, job: &Job) {
    if is_adopted(job) && job.metadata.controller().is_none() {
        enlist(site, run, job, None).await;
    }
}

async fn cron_job_of(site: &Site, run: &RunContext) -> Result<Option<CronJob>, ApiError> {
    site.api.get(&site.namespace, run.run.schedule()).await
}

async fn enlist_once(
    site: &Site,
    run: &RunContext,
    job: &Job,
    known: Option<CronJob>,
) -> Result<(), ApiError> {
    let Site { api, namespace, .. } = site;
    let cron_job = match known {
        Some(known) => Some(known),
        None => cron_job_of(site, run).await?,
    };
    let Some(cron_job) = cron_job.filter(|cron_job| job.metadata.is_owned_by(&cron_job.metadata.uid)) else {
        return Ok(());
    };
    // A remedy does the work of an instant, too. The repeat of a trigger has an empty window.
    let is_remedy = !run.manual && run.window_start < run.nominal_time;
    let instant = (is_of_timing(run) || is_remedy).then_some(run.nominal_time);
    if let Some(patch) = cron_job.enlisting(&job.metadata, instant, schedule_uid(run)) {
        api.patch_status::<CronJob>(namespace, &cron_job.metadata.name, &patch).await?;
    }
    let mut metadata = json!({"uid": job.metadata.uid, "ownerReferences": owners(&cron_job, true)});
    // Kubernetes has made this Job. With the claim another executor can go on with it.
    if schedule_of(&job.metadata).is_none()
        && let Some(claim) = run.claim()
    {
        metadata["annotations"] = json!({CLAIM: claim.to_string(), IDEMPOTENCY_KEY: run.idempotency_key});
    }
    api.patch::<Job>(namespace, &job.metadata.name, &json!({"metadata": metadata})).await.map(drop)
}

/// Leaves a Job to the history limits and to the `ttlSecondsAfterFinished` of its template.
pub(crate) async fn release(site: &Site, job: &Job) -> Result<(), ApiError> {
    let mut patch = json!({"metadata": {"uid": job.metadata.uid, "annotations": {CLAIM: null}}});
    // A Job that Kubernetes has made has the template's value already.
    if schedule_of(&job.metadata).is_some() {
        let ttl = job.metadata.annotations.get(TTL).and_then(|seconds| seconds.parse::<u64>().ok());
        patch["spec"] = json!({"ttlSecondsAfterFinished": ttl});
    }
    patch_without_finalizer(site, job, patch).await
}

async fn patch_without_finalizer(site: &Site, job: &Job, mut patch: Value) -> Result<(), ApiError> {
    let Site { api, namespace, .. } = site;
    if has_finalizer(job) {
        let now = api.get::<Job>(namespace, &job.metadata.name).await?;
        let Some(now) = now.filter(|now| now.metadata.uid == job.metadata.uid) else { return Ok(()) };
        // A patch replaces the whole list, which Kubernetes changes, too.
        patch["metadata"]["resourceVersion"] = now.metadata.resource_version.into();
        patch["metadata"]["finalizers"] =
            now.metadata.finalizers.into_iter().filter(|it| it != FINALIZER).collect();
    }
    match api.patch::<Job>(namespace, &job.metadata.name, &patch).await {
        Err(error) if !error.is_not_found() => Err(error),
        Ok(_) | Err(_) => Ok(()),
    }
}

fn is_lasting(error: &ApiError) -> bool {
    matches!(error, ApiError::NoRight { .. } | ApiError::Refused { .. })
}

fn has_finalizer(job: &Job) -> bool {
    job.metadata.finalizers.iter().any(|finalizer| finalizer == FINALIZER)
}

/// Removes finalizers that keep no result. The pods of a deleted Job would go on while the Job exists.
pub(super) async fn let_deletions_pass(site: &Site, client: &Client) -> Infallible {
    let mut asked_at = BTreeMap::new();
    loop {
        sleep(LOOK_EVERY).await;
        let before = std::mem::take(&mut asked_at);
        for job in site.jobs.select(|job| job.metadata.is_being_deleted() && has_finalizer(job)) {
            let since: Option<Instant> = before.get(&job.metadata.uid).copied();
            let is_due = since.map_or(job.end().is_none(), |since| since.elapsed() > FORGOTTEN_AFTER);
            if is_due && (job.end().is_none() || !is_awaited(&job, client).await) {
                let patched = patch_without_finalizer(site, &job, json!({})).await;
                if patched.is_err_and(|error| !is_lasting(&error)) {
                    continue;
                }
            }
            let since = if !is_due && let Some(since) = since { since } else { Instant::now() };
            asked_at.insert(job.metadata.uid.clone(), since);
        }
    }
}

/// Returns true unless the cluster says that it needs no result of this Job.
async fn is_awaited(job: &Job, client: &Client) -> bool {
    use pb::run::State;
    let Some(claim) = job.metadata.annotations.get(CLAIM).and_then(Claim::parse) else { return false };
    match client.get_run(pb::GetRunRequest { name: claim.run().to_string() }).await {
        Ok(run) => claim.is_of(&run) && matches!(run.state(), State::Due | State::Running | State::Unknown),
        Err(error) => !matches!(error, ClientError::NotFound(_)),
    }
}
