//! The creation of an attempt's Job, once.
//!
//! ```text
//!  former attempts gone ──► create ──201, or 409 and it is ours──► created
//!                             │  ▲
//!                             │  └─no answer: the same name again, and later only a look for it
//!                             └─refused──► outcome
//! ```
//!
//! - JOB-5: after a create without an answer, the executor looks for the Job until it knows
//!   whether there is one.
//! - JOB-8: creates are sent only while the lease of the attempt certainly holds, and not after the attempt
//!   was told to end. Later another attempt may be at work.

use std::time::Duration;

use belfry_sdk::executor::{Cancellation, Outcome, RunContext};
use reqwest::StatusCode;
use tokio::time::{Instant, sleep, sleep_until};

use super::follow::{delete, patience};
use super::manifest::{ATTEMPT, Manifest, Place, RUN_KEY, pods_of};
use super::verdict::{Stage, seem_done, stage};
use belfry_kube::api::{Api, ApiError};
use belfry_kube::metadata::Metadata;
use belfry_kube::objects::{Job, Pod};
use belfry_kube::tries::Tries;

/// Time for which the Jobs of former attempts may be out of sight before the run goes back, and time for
/// which the executor then takes no others.
const NOT_NOW_FOR: Duration = Duration::from_secs(30);
const HOLD_OFFERS_FOR: Duration = Duration::from_secs(5);
/// Time after the start of an attempt in which creates are sent, if its lease is not shorter (JOB-8).
const CREATE_FOR: Duration = Duration::from_secs(30);
/// Time for which the executor looks for a Job that may have been created. It is half of the shortest time
/// that Kubernetes keeps a Job (JOB-3).
const LOOK_FOR: Duration = Duration::from_secs(1800);
/// Time after which no create is under way that could start the Job again. API servers give up on a call
/// after half of it.
const UNDER_WAY_FOR: Duration = Duration::from_secs(120);

/// A Job that is to be created.
pub(super) struct Creation<'a> {
    pub(super) api: &'a Api,
    pub(super) run: &'a RunContext,
    pub(super) manifest: &'a Manifest,
    /// The start of the attempt.
    pub(super) begun_at: Instant,
    /// The time for ending the attempt if no cancel sets it.
    pub(super) end_within: Duration,
}

/// A Job that exists.
pub(super) struct Created {
    /// Before this instant a create may be under way, which would start the Job again after a deletion.
    pub(super) removable_at: Instant,
}

/// The state of former attempts.
enum Former {
    Over,
    /// One is still at work, or Kubernetes has not said yet how it ended.
    Ending,
    /// One did its work, but was not reported.
    Succeeded,
}

/// The state of the creates that were sent.
#[derive(Default)]
struct Sent {
    /// The time of the last create that may have come through.
    unanswered: Option<Instant>,
    /// True if the API server has reported a Job of this name.
    was_there: bool,
}

/// The reason why a step has not led to a Job that is known to exist.
enum Hitch {
    /// The step must be tried again.
    Again(ApiError),
    /// There is no Job of that name now, but a create may be under way.
    Absent,
    Over(Outcome),
}

impl Creation<'_> {
    /// Creates the Job, once. An error is the outcome of the attempt.
    pub(super) async fn carry_out(&self) -> Result<Created, Outcome> {
        if self.run.attempt > 1 {
            self.end_former().await?;
        }
        self.create().await
    }

    /// Ends former attempts that are still at work: their executor was lost, and the schedule wants another
    /// attempt. If one has succeeded after all, that is the outcome of this one.
    async fn end_former(&self) -> Result<(), Outcome> {
        let Manifest { place: Place { namespace, .. }, run_key, .. } = self.manifest;
        let labels = format!("{RUN_KEY}={run_key}");
        let mut tries = Tries::new();
        loop {
            match self.end_jobs(&labels).await {
                Ok(Former::Over) => return Ok(()),
                Ok(Former::Succeeded) => {
                    let message =
                        "a former attempt had succeeded after all: nothing was started again".to_owned();
                    return Err(Outcome::SucceededWith { exit_code: 0, message });
                }
                Ok(Former::Ending) => self.run.blocked("waits for the end of the former attempt's pods"),
                Err(error @ ApiError::Refused { .. }) => return Err(refused(&error)),
                Err(error) if tries.last() > NOT_NOW_FOR => return Err(self.not_now(Some(&error))),
                Err(error) => tracing::info!(namespace, %error, "cannot look for Jobs of former attempts"),
            }
            tokio::select! {
                () = tries.pause(Duration::ZERO) => {}
                () = self.run.cancelled.cancelled() => return Err(not_created("a former attempt of it was still ending")),
            }
        }
    }

    /// Deletes the Jobs of former attempts that are still at work.
    async fn end_jobs(&self, labels: &str) -> Result<Former, ApiError> {
        let namespace = &self.manifest.place.namespace;
        let former_attempt = |metadata: &Metadata| {
            let number = metadata.labels.get(ATTEMPT)?.parse::<u32>().ok()?;
            (number < self.run.attempt).then_some(number)
        };
        let jobs = self.api.jobs(namespace, labels).await?;
        let mut pods = self.api.pods(namespace, labels).await?;
        pods.retain(|pod| former_attempt(&pod.metadata).is_some());
        // Pods may outlive a Job that was deleted by hand.
        let mut former = if pods.iter().any(Pod::is_active) { Former::Ending } else { Former::Over };
        for job in jobs {
            let Some(number) = former_attempt(&job.metadata) else { continue };
            let name = &job.metadata.name;
            let is_of_it = |pod: &&Pod| former_attempt(&pod.metadata) == Some(number);
            let its_pods: Vec<_> = pods.iter().filter(is_of_it).cloned().collect();
            match stage(&job, &its_pods) {
                Stage::Over(Outcome::SucceededWith { .. }) => return Ok(Former::Succeeded),
                Stage::Over(_) | Stage::NeverBegan(_) | Stage::Unknown(_) => {}
                Stage::Waits(_) if seem_done(&its_pods) => former = Former::Ending,
                Stage::Waits(_) | Stage::Works { .. } => {
                    tracing::warn!(
                        namespace,
                        job = name,
                        "a former attempt is still at work: its Job is deleted"
                    );
                    self.api.delete_job(namespace, name).await?;
                    former = Former::Ending;
                }
            }
        }
        Ok(former)
    }

    async fn create(&self) -> Result<Created, Outcome> {
        tokio::select! {
            biased;
            known = self.create_or_find() => return known,
            () = self.time_is_up() => {}
        }
        if self.run.cancellation() == Some(Cancellation::Draining) {
            // JOB-7
            self.run.leave();
            return Err(Outcome::cancelled("if its Job was created, another executor goes on with it"));
        }
        let Manifest { place, .. } = self.manifest;
        tokio::spawn(delete_if_created(self.api.clone(), place.clone(), pods_of(self.run)));
        Err(Outcome::cancelled(format!(
            "it is not known whether its Job {}/{} was created; if it was, this executor deletes it",
            place.namespace, place.name
        )))
    }

    /// Completes when the run was told to end and cannot wait any longer for an answer.
    async fn time_is_up(&self) {
        self.run.cancelled.cancelled().await;
        if self.run.cancellation() != Some(Cancellation::Draining) {
            sleep(patience(self.run, self.end_within)).await;
        }
    }

    async fn create_or_find(&self) -> Result<Created, Outcome> {
        let Place { namespace, name } = &self.manifest.place;
        let create_until = self.begun_at + CREATE_FOR.min(self.run.lease);
        let (mut tries, mut sent) = (Tries::new(), Sent::default());
        let mut latest = None;
        loop {
            let is_told = self.run.cancelled.is_cancelled();
            let may_create = !is_told && !sent.was_there && Instant::now() < create_until;
            let step = match sent.unanswered {
                _ if may_create => self.create_once(&mut sent).await,
                Some(sent_at) => self.look(&sent, sent_at).await,
                None if is_told => return Err(not_created("the run was told to end before")),
                None => return Err(self.not_now(latest.as_ref())),
            };
            let retry_after = match step {
                Ok(created) => return Ok(created),
                Err(Hitch::Over(outcome)) => return Err(outcome),
                Err(Hitch::Absent) => Duration::ZERO,
                Err(Hitch::Again(error)) => {
                    tracing::info!(namespace, job = name, %error, "the Job is not known to be created: trying again");
                    self.run.blocked(format!("its Job is not created yet: {error}"));
                    let retry_after = error.retry_after();
                    latest = Some(error);
                    retry_after
                }
            };
            let is_open = sent.unanswered.is_some();
            if is_open && tries.last() > LOOK_FOR {
                return Err(self.run.unknown(format!(
                    "it is not known whether its Job was created: see `kubectl -n {namespace} get job {name}`"
                )));
            }
            tokio::select! {
                () = tries.pause(retry_after) => {}
                () = sleep_until(create_until), if !is_open => {}
                () = self.run.cancelled.cancelled(), if !is_told => {}
            }
        }
    }

    /// Sends one create, and finds out the meaning of a refusal.
    async fn create_once(&self, sent: &mut Sent) -> Result<Created, Hitch> {
        let Manifest { place: Place { namespace, name }, job, .. } = self.manifest;
        let sent_at = Instant::now();
        let Err(error) = self.api.create::<Job>(namespace, job).await else {
            tracing::info!(namespace, job = name, "Job created");
            return Ok(Created::after(sent.unanswered));
        };
        if matches!(error, ApiError::Unanswered { .. }) {
            sent.unanswered = Some(sent_at);
            return Err(Hitch::Again(error));
        }
        if error.is_already_there() {
            sent.was_there = true;
            sent.unanswered.get_or_insert(sent_at);
        }
        let Some(unanswered_at) = sent.unanswered else {
            let is_refused = matches!(error, ApiError::Refused { .. });
            return Err(if is_refused { Hitch::Over(refused(&error)) } else { Hitch::Again(error) });
        };
        // An earlier create may have come through, and may have taken the last room of a quota.
        match self.look(sent, unanswered_at).await {
            Err(Hitch::Absent) => Err(Hitch::Again(error)),
            known => known,
        }
    }

    /// Looks for the Job of a create that was sent at `sent_at` and not answered.
    async fn look(&self, sent: &Sent, sent_at: Instant) -> Result<Created, Hitch> {
        let place @ Place { namespace, name } = &self.manifest.place;
        match self.api.job(namespace, name).await {
            Ok((Some(there), _)) if self.manifest.is_of(&there) => {
                tracing::info!(namespace, job = name, "the Job of this attempt is there already");
                Ok(Created::after(Some(sent_at)))
            }
            Ok((Some(_), _)) => Err(Hitch::Over(Outcome::failed(format!(
                "there is a Job {namespace}/{name} that is not of this run: delete it"
            )))),
            // The Job may have run.
            Ok((None, _)) if sent.was_there => Err(Hitch::Over(self.run.unknown(place.was_deleted()))),
            Ok((None, _)) if sent_at.elapsed() > UNDER_WAY_FOR => {
                Err(Hitch::Over(not_created("the API server did not answer, and has none")))
            }
            Ok((None, _)) => Err(Hitch::Absent),
            Err(unseen) => Err(Hitch::Again(unseen)),
        }
    }

    /// Gives the run back. Nothing has happened, and another executor may succeed, or this one later.
    fn not_now(&self, error: Option<&ApiError>) -> Outcome {
        let Some(error) = error else {
            return not_created("the pods of the former attempt took long to end, and the lease may be lost");
        };
        // If one namespace is full or closed, runs for others may still come.
        if !matches!(error, ApiError::Full { .. } | ApiError::NoRight { .. }) {
            self.run.hold_offers(HOLD_OFFERS_FOR);
        }
        not_created(&error.to_string())
    }
}

impl Created {
    /// `unanswered` is the time of the last create without an answer.
    pub(super) fn after(unanswered: Option<Instant>) -> Self {
        Self { removable_at: unanswered.map_or_else(Instant::now, |sent_at| sent_at + UNDER_WAY_FOR) }
    }
}

/// Deletes the Job of an abandoned create, if it comes through.
async fn delete_if_created(api: Api, place: Place, labels: String) {
    let mut tries = Tries::new();
    while tries.last() < UNDER_WAY_FOR {
        if let Ok((Some(_), _)) = api.job(&place.namespace, &place.name).await {
            delete(api, place, labels).await;
            return;
        }
        tries.pause(Duration::ZERO).await;
    }
}

fn not_created(why: &str) -> Outcome {
    Outcome::NotStarted { message: format!("no Job was created: {why}") }
}

/// A manifest that Kubernetes refuses fails for good. Rights and namespaces may be granted later.
fn refused(error: &ApiError) -> Outcome {
    let failed = Outcome::failed(format!("Kubernetes refuses the Job: {error}"));
    match error {
        ApiError::Refused { status: StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY, .. } => {
            failed.non_retryable()
        }
        ApiError::Refused { .. }
        | ApiError::NotNow { .. }
        | ApiError::Full { .. }
        | ApiError::Conflict { .. }
        | ApiError::NoRight { .. }
        | ApiError::Unanswered { .. } => failed,
    }
}
