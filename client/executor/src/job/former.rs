//! The work that must have ended before the Job of an attempt is created.
//!
//! - JOB-11: no Job is created while a pod of a former attempt may be at work. If the run must be alone, the same holds
//!   for the Jobs and pods of the other runs of its schedule.

use std::sync::Arc;
use std::time::Duration;

use belfry_kube::api::ApiError;
use belfry_kube::metadata::Metadata;
use belfry_kube::objects::{Job, Pod};
use belfry_sdk::executor::{Outcome, RunContext};
use tokio::time::sleep;

use super::manifest::{ATTEMPT, Manifest, RUN_KEY, schedule_of};
use super::site::Site;
use super::tracker::Tracker;
use super::verdict::Stage;

/// Time between two looks at the mirrors. A look makes no call.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Looks for the work of other attempts and runs.
pub(super) struct Former<'a> {
    pub(super) site: &'a Site,
    pub(super) run: &'a RunContext,
    pub(super) manifest: &'a Manifest,
}

/// The state of the former attempts of a run.
pub(super) enum Attempts {
    Over,
    /// One is still at work, or Kubernetes has not said yet how it ended.
    Ending,
    /// This Job did its work, but was not reported.
    Succeeded(Arc<Job>),
}

impl Former<'_> {
    /// Deletes the Jobs of former attempts that are still at work: their executor was lost, and the schedule wants another
    /// attempt. It asks the API server, because a wrong answer would repeat work.
    pub(super) async fn end_attempts(&self) -> Result<Attempts, ApiError> {
        let Site { api, namespace, .. } = self.site;
        let labels = format!("{RUN_KEY}={}", self.manifest.run_key);
        let mut attempts = Attempts::Over;
        for job in api.list::<Job>(namespace, &labels).await? {
            if !self.is_former_attempt(&job.metadata) {
                continue;
            }
            let mut tracker = Tracker::new(self.site, Arc::new(job));
            tracker.refresh().await?;
            let seen = tracker.seen();
            if seen.outlived().is_some() {
                return Ok(Attempts::Succeeded(seen.job));
            }
            match seen.stage() {
                // An evicted pod that exits with 0 completes its Job, too. So only the pod proves a success.
                Stage::Over(Outcome::SucceededWith { .. }) if seen.seems_done() => {
                    return Ok(Attempts::Succeeded(seen.job));
                }
                Stage::Over(_) | Stage::NeverBegan(_) | Stage::Unknown(_) => {}
                Stage::Waits(_) | Stage::Works { .. } => {
                    if !seen.seems_done() && !seen.is_deleted() {
                        let job = &seen.job.metadata.name;
                        tracing::warn!(
                            namespace,
                            job,
                            "an earlier attempt is still running: its Job is deleted"
                        );
                        api.delete(&*seen.job).await?;
                    }
                    attempts = Attempts::Ending;
                }
            }
        }
        // Pods may outlive a Job that was deleted by hand.
        let pods: Vec<Pod> = api.list(namespace, &labels).await?;
        let is_at_work = pods.iter().any(|pod| pod.is_active() && self.is_former_attempt(&pod.metadata));
        Ok(if is_at_work { Attempts::Ending } else { attempts })
    }

    /// Completes when no other run of the schedule is at work. Until then `obstacle` names the reason.
    pub(super) async fn until_alone(&self, obstacle: &mut String) {
        loop {
            tokio::join!(self.site.jobs.current(), self.site.pods.current());
            let Some(other) = self.other_run() else { return };
            *obstacle = format!("{other} of an earlier run has not ended");
            self.run.blocked(&*obstacle);
            sleep(LOOK_EVERY).await;
        }
    }

    /// A pod of another run that may be at work, or a Job that may still start one.
    fn other_run(&self) -> Option<String> {
        let Site { jobs, pods, namespace, .. } = self.site;
        let is_of_another = |pod: &Arc<Pod>| {
            let owner = pod.metadata.controller().map(|owner| owner.name.as_str()).unwrap_or_default();
            owner != self.manifest.name
                && (self.is_of_schedule(&pod.metadata)
                    || jobs.get(owner).is_some_and(|job| self.is_of_schedule(&job.metadata)))
        };
        if let Some(pod) = pods.select(Pod::is_active).into_iter().find(is_of_another) {
            return Some(format!("the pod {namespace}/{}", pod.metadata.name));
        }
        let open = jobs.select(|job| {
            job.end().is_none()
                && !job.metadata.is_being_deleted()
                && job.metadata.name != self.manifest.name
                && self.is_of_schedule(&job.metadata)
        });
        open.first().map(|job| format!("the Job {namespace}/{}", job.metadata.name))
    }

    /// Returns true for objects that name the schedule, and for Jobs that an owner of the manifest controls.
    fn is_of_schedule(&self, other: &Metadata) -> bool {
        let own = &self.manifest.metadata;
        let have_one_owner = other.controller().is_some_and(|owner| own.is_owned_by(&owner.uid));
        have_one_owner || schedule_of(other) == schedule_of(own)
    }

    fn is_former_attempt(&self, metadata: &Metadata) -> bool {
        let number = metadata.labels.get(ATTEMPT).and_then(|number| number.parse::<u32>().ok());
        number.is_some_and(|number| number < self.run.attempt)
    }
}
