//! The loop that keeps a schedule for each CronJob that asks for one.
//!
//! Every executor of a namespace runs it, without an election.
//!
//! - ADOPT-4: a mirror only says when to look. A step reads the schedule, then the CronJob, and writes with the etag of
//!   the schedule. So an executor that is behind never undoes the step of another one.
//! - ADOPT-5: a schedule is deleted only when the API server has said that its CronJob is gone or does not ask any more.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use belfry_apply::Mode;
use belfry_kube::api::ApiError;
use belfry_kube::mirror::Mirror;
use belfry_kube::tries::Tries;
use belfry_sdk::{Client, ClientError, UnixMillis, pb};
use futures_util::StreamExt as _;
use tokio::time::{Instant, sleep_until};

use super::events::{Event, REPEAT_EVERY};
use super::object::CronJob;
use super::ownership::let_deletions_pass;
use super::plan::{LABEL, Plan, Planner, holds};
use crate::job::site::Site;

/// Calls that one namespace has under way.
pub(super) const AT_ONCE: usize = 8;
/// Time between two comparisons with the cluster's schedules, which people may delete, pause or resume. Refused steps
/// are tried again then: a calendar or a right may have come.
const REVIEW_EVERY: Duration = Duration::from_secs(15);
/// Pause before a step is tried again that a server has not answered.
const AGAIN_AFTER: Duration = Duration::from_secs(2);

/// The adoption of the CronJobs of one namespace.
pub(super) struct Adoption {
    pub(super) site: Site,
    pub(super) client: Client,
    /// The namespace in Belfry.
    pub(super) namespace: String,
    pub(super) planner: Planner,
    /// True once the log has said that the account lacks a right.
    pub(super) has_warned: AtomicBool,
}

/// The reason why a step is not done.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error(transparent)]
    Kubernetes(#[from] ApiError),
    #[error(transparent)]
    Belfry(#[from] ClientError),
    #[error("{0}")]
    Refused(String),
    #[error("a deleted schedule of this name has a run that may still create a Job")]
    Undecided,
}

impl StepError {
    /// The words for a hitch that lasts until somebody acts.
    fn lasting(&self) -> Option<String> {
        use ClientError::{
            FailedPrecondition, InvalidArgument, NotFound, PermissionDenied, ResourceExhausted,
        };
        match self {
            Self::Refused(why) => Some(why.clone()),
            Self::Belfry(
                InvalidArgument(refusal)
                | NotFound(refusal)
                | FailedPrecondition(refusal)
                | PermissionDenied(refusal)
                | ResourceExhausted(refusal),
            ) => Some(refusal.to_string()),
            Self::Belfry(_) | Self::Kubernetes(_) | Self::Undecided => None,
        }
    }
}

impl Adoption {
    pub(super) async fn run(self) -> Infallible {
        let cron_jobs = Mirror::<CronJob>::start(&self.site.api, &self.site.namespace);
        let mut tries = Tries::new();
        while !cron_jobs.health().has_listed() {
            tries.pause(Duration::ZERO).await;
        }
        tokio::select! {
            never = self.keep_up(&cron_jobs) => never,
            never = self.report_endings(&cron_jobs) => never,
            never = let_deletions_pass(&self.site, &self.client) => never,
        }
    }

    /// The resource name of a schedule of the namespace.
    pub(super) fn name_of(&self, name: &str) -> String {
        format!("namespaces/{}/schedules/{name}", self.namespace)
    }

    async fn keep_up(&self, cron_jobs: &Mirror<CronJob>) -> Infallible {
        let changes = cron_jobs.changes(|_| true);
        // The versions of the CronJobs, and the etags of the schedules, that need no further step.
        let mut versions = BTreeMap::<String, u64>::new();
        let mut etags = None::<BTreeMap<String, String>>;
        // The names whose step must be tried again, with the last warning that was stored for each.
        let mut undone = BTreeMap::<String, String>::new();
        let (mut review_at, mut repeat_at) = (Instant::now(), Instant::now() + REPEAT_EVERY);
        loop {
            let mut due = BTreeSet::new();
            tokio::select! {
                changed = changes.next() => for change in changed {
                    let (name, version) = (&change.object.metadata.name, change.object.version);
                    let former = if change.is_deleted { versions.remove(name) } else { versions.insert(name.clone(), version) };
                    if change.is_deleted || former != Some(version) {
                        due.insert(name.clone());
                    }
                },
                () = sleep_until(review_at) => {
                    review_at = Instant::now() + REVIEW_EVERY;
                    due.extend(undone.keys().cloned());
                    if repeat_at <= Instant::now() {
                        repeat_at = Instant::now() + REPEAT_EVERY;
                        due.extend(versions.keys().cloned());
                    }
                    let is_unused = versions.is_empty() && etags.as_ref().is_some_and(BTreeMap::is_empty);
                    if !is_unused && let Some(listed) = self.etags().await {
                        let known = etags.take().unwrap_or_default();
                        let differs = |name: &&String| known.get(*name) != listed.get(*name);
                        due.extend(known.keys().chain(listed.keys()).filter(differs).cloned());
                        etags = Some(listed);
                    }
                }
            }
            let steps = due.into_iter().map(|name| async move { (self.step(&name).await, name) });
            let mut steps = futures_util::stream::iter(steps).buffer_unordered(AT_ONCE);
            while let Some((result, name)) = steps.next().await {
                let hitch = match result {
                    Ok(etag) => {
                        undone.remove(&name);
                        match (&mut etags, etag) {
                            (Some(etags), Some(etag)) => etags.insert(name, etag),
                            (Some(etags), None) => etags.remove(&name),
                            (None, _) => None,
                        };
                        continue;
                    }
                    Err(hitch) => hitch,
                };
                self.note(&hitch);
                let (cron_job, told) = (cron_jobs.get(&name), undone.entry(name).or_default());
                match (hitch.lasting(), cron_job) {
                    (Some(why), Some(cron_job)) => {
                        let event = Event::standing("NotApplied", why);
                        let fact = event.fact(&cron_job.metadata);
                        if *told != fact && event.put_on(&cron_job.metadata, &self.site.api).await {
                            *told = fact;
                        }
                    }
                    (Some(_), None) => {}
                    (None, _) => review_at = review_at.min(Instant::now() + AGAIN_AFTER),
                }
            }
        }
    }

    /// The etags of the adopted schedules, or `None` if the cluster does not answer. An account without the right to see
    /// them has none.
    async fn etags(&self) -> Option<BTreeMap<String, String>> {
        let parent = format!("namespaces/{}", self.namespace);
        let request =
            pb::ListSchedulesRequest { parent, filter: format!("{LABEL}=true"), ..Default::default() };
        let (mut pages, mut etags) = (self.client.stream_schedules(request), BTreeMap::new());
        while let Some(page) = pages.next().await {
            match page {
                Ok(page) => etags.extend(page.schedules.into_iter().filter_map(|schedule| {
                    Some((schedule.name.rsplit('/').next()?.to_owned(), schedule.etag))
                })),
                Err(error) => {
                    let is_denied = matches!(error, ClientError::PermissionDenied(_));
                    self.note(&error.into());
                    return is_denied.then(BTreeMap::new);
                }
            }
        }
        Some(etags)
    }

    fn note(&self, hitch: &StepError) {
        let namespace = &self.namespace;
        if !matches!(hitch, StepError::Belfry(ClientError::PermissionDenied(_))) {
            tracing::debug!(namespace, %hitch, "a step of adoption is not done");
        } else if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                namespace,
                error = %hitch,
                "CronJobs are not adopted: give the executors' account `--edit {namespace}`; Jobs still run"
            );
        }
    }

    /// Makes a schedule follow its CronJob (ADOPT-4). Returns the etag that the schedule has then.
    async fn step(&self, short: &str) -> Result<Option<String>, StepError> {
        let name = self.name_of(short);
        let stored = match self.client.get_schedule(pb::GetScheduleRequest { name: name.clone() }).await {
            Err(ClientError::NotFound(_)) => None,
            answer => Some(answer?),
        };
        let cron_job = self.site.api.get::<CronJob>(&self.site.namespace, short).await?;
        match (self.planner.plan(&name, cron_job.as_ref(), stored.as_ref()), cron_job, stored) {
            (Plan::Refuse(why), ..) => Err(StepError::Refused(why)),
            (Plan::Create { schedule, remarks }, Some(cron_job), _) => {
                self.create(&cron_job, *schedule, &remarks).await.map(Some)
            }
            (Plan::Keep { schedule, paths }, Some(cron_job), Some(stored)) => {
                self.keep(&cron_job, *schedule, &paths, stored).await.map(Some)
            }
            (Plan::GiveBack(mistake), cron_job, Some(stored)) => {
                self.give_back(cron_job.as_ref(), stored).await?;
                mistake.map_or(Ok(None), |why| Err(StepError::Refused(why)))
            }
            (_, _, stored) => Ok(stored.map(|stored| stored.etag)),
        }
    }

    async fn create(
        &self,
        cron_job: &CronJob,
        schedule: pb::Schedule,
        remarks: &[String],
    ) -> Result<String, StepError> {
        let after = self.hand_over(cron_job, &schedule.name).await?;
        let after = if schedule.pause.is_none() { after } else { None };
        let request = belfry_apply::creation(schedule, &Mode::Write);
        let request = pb::CreateScheduleRequest { after_time: after.map(Into::into), ..request };
        let created = self.client.create_schedule(request).await?;
        let message = format!(
            "Belfry runs it as the schedule {}/{}{}{}",
            self.namespace,
            cron_job.metadata.name,
            after.map(|after| format!(", from the first instant after {after}")).unwrap_or_default(),
            remarks.iter().map(|remark| format!("; {remark}")).collect::<String>(),
        );
        self.tell(cron_job, Event::normal("Adopted", message, &created.uid)).await;
        self.tell_pause(cron_job, &created).await;
        Ok(created.etag)
    }

    /// Returns the last instant that has had a Job. A deleted schedule of this name, such as an imported one, may have run
    /// later ones than the status shows. Kubernetes must learn of those, or it repeats one on the way back.
    async fn hand_over(&self, cron_job: &CronJob, name: &str) -> Result<Option<UnixMillis>, StepError> {
        use pb::run::{State, Trigger};
        let scheduled = cron_job.scheduled_until();
        let begun = [State::Running, State::Succeeded, State::Failed, State::TimedOut, State::Unknown];
        let request = pb::ListRunsRequest {
            parent: name.to_owned(),
            states: begun.map(i32::from).into(),
            from_time: scheduled.map(|time| UnixMillis(time.0 + 1).into()),
            ..Default::default()
        };
        let runs = match self.client.list_runs(request).await {
            Err(ClientError::NotFound(_)) => Vec::new(),
            answer => answer?.runs,
        };
        let newest = runs.iter().filter(|run| !matches!(run.trigger(), Trigger::Manual | Trigger::Repeat));
        let Some(run) = newest.max_by_key(|run| run.nominal_time.map(UnixMillis::from)) else {
            return Ok(scheduled);
        };
        if run.state() == State::Running {
            return Err(StepError::Undecided);
        }
        let instant = UnixMillis::from(run.nominal_time.unwrap_or_default());
        let Site { api, namespace, .. } = &self.site;
        api.patch_status::<CronJob>(namespace, &cron_job.metadata.name, &cron_job.passing(instant)).await?;
        Ok(Some(instant))
    }

    async fn keep(
        &self,
        cron_job: &CronJob,
        declared: pb::Schedule,
        paths: &[String],
        mut stored: pb::Schedule,
    ) -> Result<String, StepError> {
        let before = stored.clone();
        let (added, lifted) = holds(&declared, &before);
        if let Some(reason) = added {
            let (name, etag) = (stored.name, stored.etag);
            let request =
                pb::PauseScheduleRequest { name, etag, reason: reason.to_owned(), ..Default::default() };
            stored = self.client.pause_schedule(request).await?;
        }
        if !paths.is_empty() {
            let request =
                belfry_apply::update(pb::Schedule { etag: stored.etag, ..declared.clone() }, &Mode::Write);
            stored = self
                .client
                .update_schedule(pb::UpdateScheduleRequest { from_cron_job: true, ..request })
                .await?;
            let generation = &cron_job.value["metadata"]["generation"];
            let fields = paths.iter().filter(|path| !path.starts_with("target"));
            let fields: String = fields.map(|path| format!(", {path}")).collect();
            let message = format!("the schedule follows the manifest: generation {generation}{fields}");
            self.tell(cron_job, Event::normal("Changed", message, &stored.etag)).await;
        }
        for reason in lifted {
            let (name, etag) = (stored.name, stored.etag);
            let request =
                pb::ResumeScheduleRequest { name, etag, reason: reason.to_owned(), ..Default::default() };
            stored = self.client.resume_schedule(request).await?;
            self.tell(cron_job, Event::normal("Resumed", format!("lifted the pause {reason}"), &stored.etag))
                .await;
        }
        self.tell_pause(cron_job, &stored).await;
        Ok(stored.etag)
    }

    async fn give_back(&self, cron_job: Option<&CronJob>, stored: pb::Schedule) -> Result<(), StepError> {
        let pb::Schedule { name, etag, uid, status, .. } = stored;
        let request = pb::DeleteScheduleRequest {
            name,
            etag,
            allow_missing: true,
            dismiss: true,
            ..Default::default()
        };
        self.client.delete_schedule(request).await?;
        let Some(cron_job) = cron_job else { return Ok(()) };
        let runner = if cron_job.is_suspended() {
            "it is suspended, so nothing runs it"
        } else {
            "Kubernetes runs it"
        };
        let dismissed = match status.map_or(0, |status| status.owed_count) {
            0 => String::new(),
            count => format!("; {count} period(s) without a success are not owed any more"),
        };
        self.tell(
            cron_job,
            Event::normal("GivenBack", format!("Belfry deleted its schedule: {runner}{dismissed}"), &uid),
        )
        .await;
        Ok(())
    }

    async fn tell_pause(&self, cron_job: &CronJob, schedule: &pb::Schedule) {
        if let Some(pause) = &schedule.pause {
            let message = format!("instants are skipped, because the schedule is paused: {}", pause.reason);
            self.tell(cron_job, Event::standing("Paused", message)).await;
        }
    }

    async fn tell(&self, cron_job: &CronJob, event: Event) {
        event.put_on(&cron_job.metadata, &self.site.api).await;
    }
}
