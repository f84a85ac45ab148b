//! The state of one Job and its pods over time. It keeps the last state of pods that are gone.
//!
//! The state comes from the mirrors. The two mirrors are not in step, and one that was disconnected misses an object that
//! came and went. So the tracker asks the API server where they leave a doubt.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use belfry_kube::api::ApiError;
use belfry_kube::metadata::Object;
use belfry_kube::mirror::{Change, Changes, Mirror};
use belfry_kube::objects::{Job, Pod};
use tokio::time::{Instant, sleep_until};

use super::site::Site;
use super::verdict::{SeenJob, Stage, Wait, as_gone};

/// Time between two checks for doubts. A check without a doubt makes no call.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// Time for the mirror of pods to catch up with a Job that has ended.
const CATCH_UP_WITHIN: Duration = Duration::from_secs(1);
/// Most pods that are remembered. Beyond that, those that have succeeded give way.
const PODS_MAX: usize = 2000;

pub(super) struct Tracker {
    site: Site,
    job: Arc<Job>,
    is_gone: bool,
    /// The pods by uid.
    pods: BTreeMap<String, Arc<Pod>>,
    job_changes: Changes<Job>,
    pod_changes: Changes<Pod>,
    /// True if the pods were listed after the Job had made its last one.
    has_listed: bool,
    check_at: Instant,
    /// The error of the last check.
    error: Option<ApiError>,
}

impl Tracker {
    pub(super) fn new(site: &Site, job: Arc<Job>) -> Self {
        let (uid, owner) = (job.metadata.uid.clone(), job.metadata.uid.clone());
        let mut tracker = Self {
            site: site.clone(),
            job,
            is_gone: false,
            pods: BTreeMap::new(),
            job_changes: site.jobs.changes(move |job| job.metadata.uid == uid),
            pod_changes: site.pods.changes(move |pod| pod.job_uid() == Some(&owner)),
            has_listed: false,
            check_at: Instant::now() + CATCH_UP_WITHIN,
            error: None,
        };
        tracker.absorb();
        tracker
    }

    pub(super) fn seen(&self) -> SeenJob {
        let mut pods = Vec::from_iter(self.pods.values().cloned());
        pods.sort_by(|one, other| one.metadata.creation_timestamp.cmp(&other.metadata.creation_timestamp));
        SeenJob { job: Arc::clone(&self.job), is_gone: self.is_gone, pods }
    }

    /// The stage of the Job. It is not over before all its pods are known.
    pub(super) fn stage(&self) -> Stage {
        match self.seen().stage() {
            Stage::Over(_) | Stage::NeverBegan(_) | Stage::Unknown(_) if !self.knows_all_pods() => {
                Stage::Waits(Wait::ending())
            }
            stage => stage,
        }
    }

    /// Returns true if the Job was deleted and none of its pods is at work. A finalizer may keep the object.
    pub(super) fn is_dismantled(&self) -> bool {
        self.is_deleted() && self.knows_all_pods() && !self.pods.values().any(|pod| pod.is_active())
    }

    /// The reason why the state may be out of date.
    pub(super) fn error(&self) -> Option<ApiError> {
        let health = self.site.jobs.health();
        // Without the right to watch, a mirror lists from time to time.
        let is_listing = health.lacks_right() && health.has_listed();
        self.error.clone().or(if is_listing { None } else { health.error })
    }

    /// Completes after a change, and every few seconds. Dropping the future loses no change.
    pub(super) async fn changed(&mut self) {
        tokio::select! {
            changes = self.job_changes.next() => changes.into_iter().for_each(|change| self.note_job(change)),
            changes = self.pod_changes.next() => changes.into_iter().for_each(|change| self.note_pod(change)),
            () = sleep_until(self.check_at) => {
                self.error = self.check().await.err();
                self.check_at = Instant::now() + CHECK_EVERY;
            }
        }
        self.absorb();
    }

    /// Reads the present state from the API server.
    pub(super) async fn refresh(&mut self) -> Result<(), ApiError> {
        self.read_job().await?;
        // Read the pods after the Job, so that they are never older than its status.
        self.read_pods().await
    }

    async fn check(&mut self) -> Result<(), ApiError> {
        if !self.is_gone && !holds(&self.site.jobs, &self.job) {
            self.read_job().await?;
        }
        let is_doubtful = |pod: &Arc<Pod>| pod.is_active() && !self.is_watched(pod);
        if self.makes_no_pods() && (!self.knows_all_pods() || self.pods.values().any(is_doubtful)) {
            self.read_pods().await?;
        }
        Ok(())
    }

    async fn read_job(&mut self) -> Result<(), ApiError> {
        let job = self.site.api.get::<Job>(&self.site.namespace, &self.job.metadata.name).await?;
        let job = job.filter(|job| job.metadata.uid == self.job.metadata.uid).and_then(Job::slim);
        let is_deleted = job.is_none();
        self.note_job(Change { object: job.map_or_else(|| Arc::clone(&self.job), Arc::new), is_deleted });
        Ok(())
    }

    async fn read_pods(&mut self) -> Result<(), ApiError> {
        let uid = self.job.metadata.uid.clone();
        // The pods of a Job with a selector of its own lack this label.
        let labels = if self.job.spec.manual_selector {
            String::new()
        } else {
            format!("batch.kubernetes.io/controller-uid={uid}")
        };
        let is_last = self.makes_no_pods();
        let mut absent = self.pods.clone();
        let listed: Vec<Pod> = self.site.api.list(&self.site.namespace, &labels).await?;
        self.absorb();
        for pod in listed {
            if absent.remove(&pod.metadata.uid).is_some() || pod.job_uid() == Some(&uid) {
                self.note_pod(Change { object: Arc::new(pod), is_deleted: false });
            }
        }
        // A watch is about to deliver the true last state of a pod.
        absent.retain(|uid, pod| {
            !self.is_watched(pod) && self.pods.get(uid).is_some_and(|pod| pod.is_active())
        });
        absent.into_values().for_each(|object| self.note_pod(Change { object, is_deleted: true }));
        self.has_listed |= is_last;
        Ok(())
    }

    fn absorb(&mut self) {
        self.job_changes.take().into_iter().for_each(|change| self.note_job(change));
        self.pod_changes.take().into_iter().for_each(|change| self.note_pod(change));
    }

    fn note_job(&mut self, Change { object: job, is_deleted }: Change<Job>) {
        let (had_ended, was_deleted) = (self.job.end().is_some(), self.is_deleted());
        // The mirror may be behind an answer of the API server.
        let is_older = had_ended && job.end().is_none()
            || self.job.metadata.is_being_deleted() && !job.metadata.is_being_deleted();
        if !is_older {
            self.job = job;
        }
        self.is_gone |= is_deleted;
        if !was_deleted && self.is_deleted() {
            self.check_at = Instant::now();
        } else if !had_ended && self.job.end().is_some() {
            self.check_at = self.check_at.min(Instant::now() + CATCH_UP_WITHIN);
        }
    }

    fn note_pod(&mut self, Change { object, is_deleted }: Change<Pod>) {
        let mut pod = Arc::unwrap_or_clone(object);
        if let Some(former) = self.pods.get(&pod.metadata.uid) {
            if pod.is_active() && !former.is_active() {
                return;
            }
            pod.remember(former);
        }
        let pod = if is_deleted { as_gone(pod) } else { pod };
        self.pods.insert(pod.metadata.uid.clone(), Arc::new(pod));
        if self.pods.len() > PODS_MAX {
            self.pods.extract_if(.., |_, pod| pod.status.phase == "Succeeded").next();
        }
    }

    /// Returns true if the Job is gone, or Kubernetes has finished its part of the deletion.
    fn is_deleted(&self) -> bool {
        let metadata = &self.job.metadata;
        self.is_gone
            || metadata.is_being_deleted() && !metadata.finalizers.iter().any(|it| it == "foregroundDeletion")
    }

    fn makes_no_pods(&self) -> bool {
        self.job.end().is_some() || self.is_deleted()
    }

    fn knows_all_pods(&self) -> bool {
        self.has_listed
            || self.job.end().is_some()
                && self.pods.len() >= (self.job.status.succeeded + self.job.status.failed).max(1)
    }

    fn is_watched(&self, pod: &Pod) -> bool {
        self.site.pods.health().is_watching && holds(&self.site.pods, pod)
    }
}

fn holds<T: Object>(mirror: &Mirror<T>, object: &T) -> bool {
    mirror.get(&object.metadata().name).is_some_and(|held| held.metadata().uid == object.metadata().uid)
}
