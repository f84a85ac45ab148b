//! The fate of a Job whose end the cluster has recorded. Until then the Job is the only proof, and stays.
//!
//! - JOB-10: a schedule keeps its newest failed Job. If its manifest has `ttlSecondsAfterFinished`, it also keeps its
//!   newest successful one, and neither for longer than that. All other Jobs are deleted. The Jobs of an adopted
//!   CronJob follow its history limits instead.

use std::sync::Arc;

use belfry_kube::api::ApiError;
use belfry_kube::metadata::Metadata;
use belfry_kube::objects::Job;
use belfry_kube::tries::Tries;
use belfry_sdk::executor::{Cancellation, Outcome, RunContext};
use belfry_sdk::pb::completion::Detail;
use serde_json::json;
use tokio::time::sleep_until;

use super::create::Created;
use super::follow::{CHANGE_FOR, Deletion, delete};
use super::manifest::{CLAIM, FENCING_TOKEN, KEPT, TTL, schedule_of};
use super::site::Site;
use crate::cronjob::ownership;

/// The end of a Job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Succeeded,
    Failed,
    /// It was cancelled, or its result is not known. Its pods are gone or going.
    CutShort,
    /// It never began, and the next try of the attempt needs its name. The cluster has recorded nothing yet.
    HandedBack,
    /// Its work has succeeded, and a container that was added to its pod would run for ever.
    Outlived,
}

/// Settles a Job once the cluster has answered the report of this outcome.
pub(super) fn settle_once_reported(
    site: &Site,
    run: &RunContext,
    outcome: &Outcome,
    is_outlived: bool,
    created: Created,
) {
    let is_late = matches!(run.cancellation(), Some(Cancellation::AttemptTimeout { .. }));
    let may_be_retried = is_late && run.attempt < run.max_attempts;
    let ending = match outcome {
        Outcome::SucceededWith { .. } if is_outlived => Ending::Outlived,
        // The name belongs to the Job of the next try.
        Outcome::NotStarted { .. } if !is_late => return,
        Outcome::Succeeded | Outcome::SucceededWith { .. } => Ending::Succeeded,
        Outcome::Failed { .. } if run.detail() == Detail::Unknown => Ending::CutShort,
        Outcome::Failed { .. } | Outcome::FailedForGood { .. } | Outcome::TimedOut { .. } => Ending::Failed,
        Outcome::Cancelled { .. } | Outcome::NotStarted { .. } => Ending::CutShort,
    };
    let (reported, site) = (run.reported(), site.clone());
    // The task is not joined. If this process ends first, another executor settles the Job.
    tokio::spawn(async move {
        // A Job that could not be deleted at its timeout may have succeeded since.
        let is_proof =
            async || matches!(delete(site.clone(), Arc::clone(&created.job)).await, Deletion::Needless(_));
        if reported.await && !(may_be_retried && ending == Ending::CutShort && is_proof().await) {
            sleep_until(created.removable_at).await;
            settle(&site, &created.job, ending).await;
        }
    });
}

/// Keeps or deletes a Job (JOB-10), and tries for some minutes. `job` may be an early state of it.
pub(crate) async fn settle(site: &Site, job: &Job, ending: Ending) {
    let mut tries = Tries::new();
    while let Err(error) = settle_once(site, job, ending).await {
        if tries.last() > CHANGE_FOR || matches!(error, ApiError::NoRight { .. } | ApiError::Refused { .. }) {
            let (namespace, job) = (&site.namespace, &job.metadata.name);
            return tracing::warn!(namespace, job, %error, "the Job is left for Kubernetes to remove");
        }
        tries.pause(error.retry_after()).await;
    }
}

/// Deletes a kept Job, so that it does not hold the room that a quota has for a new one. It takes one of the same
/// schedule first, and else the oldest.
pub(super) async fn make_room(site: &Site, new: &Metadata) {
    let kept = site.jobs.select(|job| job.metadata.labels.get(KEPT).is_some());
    let is_making_room = kept.iter().any(|job| job.metadata.is_being_deleted());
    let order = |job: &&Arc<Job>| {
        (schedule_of(&job.metadata) != schedule_of(new), job.metadata.creation_timestamp.clone())
    };
    if !is_making_room && let Some(job) = kept.iter().min_by_key(order) {
        let deleted = site.api.delete(&**job).await;
        tracing::info!(
            namespace = site.namespace,
            job = job.metadata.name,
            ?deleted,
            "replacing a kept Job with a new one"
        );
    }
}

async fn settle_once(site: &Site, job: &Job, ending: Ending) -> Result<(), ApiError> {
    if ownership::is_adopted(job) {
        if matches!(ending, Ending::HandedBack | Ending::Outlived) {
            site.api.delete(job).await?;
        }
        return ownership::release(site, job).await;
    }
    let ttl = job.metadata.annotations.get(TTL).and_then(|seconds| seconds.parse::<u64>().ok());
    let kept_as = match ending {
        Ending::Failed => "failed",
        Ending::Succeeded if ttl.is_some() => "succeeded",
        Ending::Succeeded | Ending::CutShort | Ending::HandedBack | Ending::Outlived => {
            return site.api.delete(job).await;
        }
    };
    let patch = json!({
        "metadata": {"uid": job.metadata.uid, "labels": {KEPT: kept_as}, "annotations": {CLAIM: null}},
        "spec": {"ttlSecondsAfterFinished": ttl.or(job.spec.ttl_seconds_after_finished)},
    });
    match site.api.patch::<Job>(&site.namespace, &job.metadata.name, &patch).await {
        // Without its mark, no later run could tell that the Job may go.
        Err(ApiError::NoRight { .. } | ApiError::Refused { .. }) => return site.api.delete(job).await,
        patched => patched?,
    };
    let kept = site.jobs.select(|other| {
        other.metadata.labels.get(KEPT) == Some(kept_as)
            && other.metadata.uid != job.metadata.uid
            && schedule_of(&other.metadata) == schedule_of(&job.metadata)
    });
    let mut kept = Vec::from_iter(kept.iter().map(|other| &**other).chain([job]));
    kept.sort_by_key(|job| {
        let token = job.metadata.annotations.get(FENCING_TOKEN).and_then(|token| token.parse::<u64>().ok());
        (&job.metadata.creation_timestamp, token)
    });
    kept.pop();
    for older in kept {
        site.api.delete(older).await?;
    }
    Ok(())
}
