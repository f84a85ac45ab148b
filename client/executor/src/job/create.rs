//! The creation of an attempt's Job, once.
//!
//! ```text
//!  former work is over  ──► create ──201, or 409 and it is ours──► created
//!                             │  ▲
//!                             │  └─no answer: the same name again, and later only a look for it
//!                             └─refused──► outcome
//! ```
//!
//! - JOB-5: after a create without an answer, the executor looks for the Job until it knows
//!   whether there is one.
//! - JOB-8: creates are sent only while the lease of the attempt certainly holds, and not after the attempt
//!   was told to end. Later another attempt may be at work.

use std::sync::Arc;
use std::time::Duration;

use belfry_kube::api::ApiError;
use belfry_kube::metadata::Object as _;
use belfry_kube::objects::Job;
use belfry_kube::tries::Tries;
use belfry_sdk::executor::{Cancellation, Outcome, RunContext};
use reqwest::StatusCode;
use tokio::time::{Instant, sleep_until, timeout};

use super::follow::{delete, time_is_up};
use super::former::{Attempts, Former};
use super::manifest::Manifest;
use super::settle::{make_room, settle_once_reported};
use super::site::Site;
use super::verdict::was_deleted;

/// Time for which an attempt waits for former work, if half of its lease is not shorter. Then the run goes back, which
/// frees the slot, and the next try has a new lease for its create (JOB-8).
const WAIT_FOR: Duration = Duration::from_secs(15);
/// Time for which an executor takes no other runs when it cannot reach the API server.
const HOLD_OFFERS_FOR: Duration = Duration::from_secs(5);
/// Time after the start of an attempt in which creates are sent, if its lease is not shorter (JOB-8).
const CREATE_FOR: Duration = Duration::from_secs(30);
/// Time for which the executor looks for a Job that may have been created. It is half of the shortest time
/// that Kubernetes keeps a Job (JOB-3).
const LOOK_FOR: Duration = Duration::from_secs(1800);
/// Time after which no create is under way that could start the Job again. API servers give up on a call
/// after half of it.
pub(super) const UNDER_WAY_FOR: Duration = Duration::from_secs(120);

/// A Job that is to be created.
pub(crate) struct Creation<'a> {
    pub(crate) site: &'a Site,
    pub(crate) run: &'a RunContext,
    pub(crate) manifest: &'a Manifest,
    /// The start of the attempt.
    pub(crate) begun_at: Instant,
}

/// A Job that exists.
pub(crate) struct Created {
    pub(crate) job: Arc<Job>,
    /// Before this instant a create may be under way, which would start the Job again after a deletion.
    pub(super) removable_at: Instant,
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
enum CreateError {
    /// The step must be tried again.
    Again(ApiError),
    /// There is no Job of that name now, but a create may be under way.
    Absent,
    Over(Outcome),
}

/// Creates the Job, once. An error is the outcome of the attempt.
pub(super) async fn create(site: &Site, run: &RunContext, manifest: &Manifest) -> Result<Created, Outcome> {
    let creation = Creation { site, run, manifest, begun_at: Instant::now() };
    creation.make_way().await?;
    creation.create().await
}

impl Creation<'_> {
    /// Waits for the end of former work (JOB-11). If a former attempt has succeeded after all, that is the outcome of
    /// this one.
    pub(crate) async fn make_way(&self) -> Result<(), Outcome> {
        let Self { site, run, manifest, .. } = *self;
        let former = Former { site, run, manifest };
        let (mut obstacle, mut failure) = (String::new(), None);
        let way_is_free = async {
            if run.attempt > 1 {
                self.end_attempts(&former, &mut obstacle, &mut failure).await?;
            }
            if run.alone {
                former.until_alone(&mut obstacle).await;
            }
            Ok(())
        };
        match run.cancelled.run_until_cancelled(timeout(WAIT_FOR.min(run.lease / 2), way_is_free)).await {
            Some(Ok(result)) => result,
            _ if !obstacle.is_empty() && failure.is_none() => Err(not_created(&obstacle)),
            Some(Err(_elapsed)) => {
                let error = failure.or(site.jobs.health().error).or(site.pods.health().error);
                Err(self.not_now(error.as_ref()))
            }
            None => Err(not_created("the run was already cancelled")),
        }
    }

    /// Completes when the former attempts are over. Until then `obstacle` or `failure` names the reason.
    async fn end_attempts(
        &self,
        former: &Former<'_>,
        obstacle: &mut String,
        failure: &mut Option<ApiError>,
    ) -> Result<(), Outcome> {
        let mut tries = Tries::new();
        loop {
            let attempts = former.end_attempts().await;
            *failure = attempts.as_ref().err().cloned();
            match attempts {
                Ok(Attempts::Over) => return Ok(()),
                Ok(Attempts::Succeeded(job)) => return Err(self.done_before(job)),
                Ok(Attempts::Ending) => {
                    "the pods of the previous attempt have not ended".clone_into(obstacle);
                    self.run.blocked(&*obstacle);
                }
                Err(error @ ApiError::Refused { .. }) => return Err(refused(&error)),
                Err(_) => {}
            }
            tries.pause(Duration::ZERO).await;
        }
    }

    fn done_before(&self, job: Arc<Job>) -> Outcome {
        let message = "an earlier attempt had succeeded after all: nothing was started again".to_owned();
        let outcome = Outcome::SucceededWith { exit_code: 0, message };
        settle_once_reported(self.site, self.run, &outcome, job.end().is_none(), Created::found(job));
        outcome
    }

    pub(crate) async fn create(&self) -> Result<Created, Outcome> {
        tokio::select! {
            biased;
            known = self.create_or_find() => return known,
            () = self.time_is_up() => {}
        }
        if self.run.cancellation() == Some(Cancellation::Draining) {
            // JOB-7
            self.run.leave();
            return Err(Outcome::cancelled("if its Job was created, another executor takes it over"));
        }
        let Manifest { namespace, name, .. } = self.manifest;
        tokio::spawn(delete_if_created(self.site.clone(), self.manifest.clone()));
        Err(Outcome::cancelled(format!(
            "it is not known whether its Job {namespace}/{name} was created; if it was, this executor deletes it"
        )))
    }

    /// Completes when the run was told to end and cannot wait any longer for an answer.
    async fn time_is_up(&self) {
        self.run.cancelled.cancelled().await;
        if self.run.cancellation() != Some(Cancellation::Draining) {
            time_is_up(self.site, self.run).await;
        }
    }

    async fn create_or_find(&self) -> Result<Created, Outcome> {
        let Manifest { namespace, name, .. } = self.manifest;
        let create_until = self.begun_at + CREATE_FOR.min(self.run.lease);
        let (mut tries, mut sent) = (Tries::new(), Sent::default());
        let mut latest = None;
        loop {
            let is_told = self.run.cancelled.is_cancelled();
            let may_create = !is_told && !sent.was_there && Instant::now() < create_until;
            let step = match sent.unanswered {
                _ if may_create => self.create_once(&mut sent).await,
                Some(sent_at) => self.look(&sent, sent_at).await,
                None if is_told => return Err(not_created("the run was already cancelled")),
                None => return Err(self.not_now(latest.as_ref())),
            };
            let retry_after = match step {
                Ok(created) => return Ok(created),
                Err(CreateError::Over(outcome)) => return Err(outcome),
                Err(CreateError::Absent) => Duration::ZERO,
                Err(CreateError::Again(error)) => {
                    tracing::info!(namespace, job = name, %error, "the Job may not have been created: trying again");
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
    async fn create_once(&self, sent: &mut Sent) -> Result<Created, CreateError> {
        let Manifest { namespace, name, job, .. } = self.manifest;
        let sent_at = Instant::now();
        let error = match self.site.api.create(namespace, job).await {
            Ok(job) => {
                tracing::info!(namespace, job = name, "Job created");
                return Ok(Created::after(job, sent.unanswered));
            }
            Err(error) => error,
        };
        if matches!(error, ApiError::Unanswered { .. }) {
            sent.unanswered = Some(sent_at);
            return Err(CreateError::Again(error));
        }
        if matches!(&error, ApiError::Full { cause } if cause.contains("exceeded quota") && cause.contains("count/jobs.batch"))
        {
            make_room(self.site, &self.manifest.metadata).await;
        }
        if error.is_already_there() {
            sent.was_there = true;
            sent.unanswered.get_or_insert(sent_at);
        }
        let Some(unanswered_at) = sent.unanswered else {
            let is_refused = matches!(error, ApiError::Refused { .. });
            return Err(if is_refused {
                CreateError::Over(refused(&error))
            } else {
                CreateError::Again(error)
            });
        };
        // An earlier create may have come through, and may have taken the last room of a quota.
        match self.look(sent, unanswered_at).await {
            Err(CreateError::Absent) => Err(CreateError::Again(error)),
            known => known,
        }
    }

    /// Looks for the Job of a create that was sent at `sent_at` and not answered.
    async fn look(&self, sent: &Sent, sent_at: Instant) -> Result<Created, CreateError> {
        let Manifest { namespace, name, .. } = self.manifest;
        match self.site.api.get::<Job>(namespace, name).await {
            Ok(Some(there)) if self.manifest.is_of(&there) => {
                tracing::info!(namespace, job = name, "the Job of this attempt already exists");
                Ok(Created::after(there, Some(sent_at)))
            }
            Ok(Some(_)) => Err(CreateError::Over(Outcome::failed(format!(
                "there is a Job {namespace}/{name} that does not belong to this run: delete it"
            )))),
            // The Job may have run.
            Ok(None) if sent.was_there => {
                Err(CreateError::Over(self.run.unknown(was_deleted(namespace, name))))
            }
            Ok(None) if sent_at.elapsed() > UNDER_WAY_FOR => {
                Err(CreateError::Over(not_created("the API server did not answer, and has none")))
            }
            Ok(None) => Err(CreateError::Absent),
            Err(unseen) => Err(CreateError::Again(unseen)),
        }
    }

    /// Gives the run back. Nothing has happened, and another executor may succeed, or this one later.
    fn not_now(&self, error: Option<&ApiError>) -> Outcome {
        let Some(error) = error else {
            return not_created("the API server was too slow, and the lease may be lost");
        };
        // If one namespace is full or closed, runs for others may still come.
        if !matches!(error, ApiError::Full { .. } | ApiError::Conflict { .. } | ApiError::NoRight { .. }) {
            self.run.hold_offers(HOLD_OFFERS_FOR);
        }
        not_created(&error.to_string())
    }
}

impl Created {
    /// A Job that another process has created. That process may have died while one of its creates was under way.
    pub(crate) fn found(job: Arc<Job>) -> Self {
        Self { job, removable_at: Instant::now() + UNDER_WAY_FOR }
    }

    /// `unanswered` is the time of the last create without an answer.
    fn after(job: Job, unanswered: Option<Instant>) -> Self {
        let job = Arc::new(job.slim().expect("every Job has a slim form"));
        Self { job, removable_at: unanswered.map_or_else(Instant::now, |sent_at| sent_at + UNDER_WAY_FOR) }
    }
}

/// Deletes the Job of an abandoned create, if it comes through.
async fn delete_if_created(site: Site, manifest: Manifest) {
    let mut tries = Tries::new();
    while tries.last() < UNDER_WAY_FOR {
        if let Ok(Some(job)) = site.api.get::<Job>(&manifest.namespace, &manifest.name).await {
            if manifest.is_of(&job) {
                delete(site, Arc::new(job)).await;
            }
            return;
        }
        tries.pause(Duration::ZERO).await;
    }
}

pub(crate) fn not_created(why: &str) -> Outcome {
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
