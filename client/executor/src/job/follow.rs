//! Follows a Job that exists, up to the end of its pods.
//!
//! ```text
//!  look ◄──changed, or a while──┐
//!   │ ├──goes on────────────────┘
//!   │ ├──over──► logs ──► outcome
//!   │ └──over, and never began──► delete, Job gone ──► handed back
//!   └─told to end──► logs, delete, pods gone ──► outcome
//! ```
//!
//! - JOB-6: silence of the API server is no end. While it is away the Job goes on, and so does the run.
//! - JOB-7: a Job does not end with its executor. Another one goes on with it.

use std::time::Duration;

use belfry_sdk::executor::{Cancellation, Outcome, RunContext};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::manifest::{Place, pods_of};
use super::verdict::{Stage, Wait, cut_short, is_lost, seem_done, stage};
use super::waits::Waits;
use belfry_kube::api::{Api, ApiError};
use belfry_kube::objects::{Job, Pod};
use belfry_kube::tries::Tries;

/// Time between two looks at a pod that does not start. It changes without its Job, and the run
/// reports the obstacle.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// Limits of reading the logs: for a Job that is over, and for one that is to end.
const LOGS_FOR: Duration = Duration::from_secs(20);
const LAST_LOGS_FOR: Duration = Duration::from_secs(2);
/// The part of the attempt's time that the logs leave, so that a Job that ended in time is reported in time.
const REPORT_WITHIN: Duration = Duration::from_secs(1);
/// Wait before the next look after a watch without news.
const PAUSE_AFTER_NO_NEWS: Duration = Duration::from_secs(1);
/// Time for which the deletion of a Job is tried. The run does not wait for it.
const DELETE_FOR: Duration = Duration::from_secs(600);
/// Most pods whose logs are read. The latest ones count.
const PODS_WITH_LOGS_MAX: usize = 4;

/// Follows the Job of an attempt.
pub(super) struct Follower<'a> {
    pub(super) api: &'a Api,
    pub(super) run: &'a RunContext,
    pub(super) place: &'a Place,
    /// The time for ending the attempt if no cancel sets it.
    pub(super) end_within: Duration,
    /// Before this instant a create may be under way, which would start the Job again after a deletion.
    pub(super) removable_at: Instant,
}

/// The facts of earlier looks. Kubernetes removes the pods that it evicts.
#[derive(Default)]
struct Memory {
    waits: Waits,
    has_begun: bool,
    /// The stage if the Job turns out complete and its pods are gone.
    cut_short: Option<Stage>,
    /// The node of the last pod was gone.
    is_lost: bool,
}

impl Memory {
    /// Adds a look, and returns the stage that follows from all of them.
    fn add(&mut self, seen: &Seen, place: &Place) -> Stage {
        self.has_begun |= seen.pods.iter().any(Pod::has_begun);
        if let Some(latest) = seen.pods.last() {
            (self.cut_short, self.is_lost) = (cut_short(latest), is_lost(latest));
        }
        match (seen.stage(place), &self.cut_short) {
            (Stage::Over(Outcome::SucceededWith { .. }), Some(stage)) if seen.pods.is_empty() => {
                stage.clone()
            }
            (Stage::Over(Outcome::Failed { .. }), _) if seen.pods.is_empty() && self.is_lost => {
                Stage::Unknown("the node of its pod is gone".to_owned())
            }
            (Stage::NeverBegan(why), _) if self.has_begun => Stage::Over(Outcome::failed(why)),
            (stage, _) => stage,
        }
    }
}

/// The Job and its pods at one look.
struct Seen {
    job: Option<Job>,
    pods: Vec<Pod>,
    version: String,
}

impl Seen {
    fn stage(&self, place: &Place) -> Stage {
        match &self.job {
            Some(job) => stage(job, &self.pods),
            None if self.pods.iter().any(Pod::is_active) => {
                Stage::Waits(Wait::new("its Job was deleted", "its pods are ending"))
            }
            None => Stage::Unknown(place.was_deleted()),
        }
    }
}

/// The result of deleting a Job.
pub(super) enum Deletion {
    Done,
    /// The Job had succeeded before, and stays as the proof of that.
    Needless(Outcome),
    /// The API server refused or missed the call for too long.
    GivenUp,
}

/// The time that ending an attempt may take. The runtime drops a cancelled run two seconds after its grace.
pub(super) fn patience(run: &RunContext, end_within: Duration) -> Duration {
    match run.cancellation() {
        Some(Cancellation::Requested { grace, .. }) => grace + Duration::from_secs(1),
        _ => end_within,
    }
}

impl Follower<'_> {
    /// Waits for the end of the Job, or ends it.
    pub(super) async fn to_the_end(&self) -> Outcome {
        let mut memory = Memory::default();
        let mut tries = Tries::new();
        loop {
            let seen = tokio::select! {
                seen = self.look() => seen,
                () = self.run.cancelled.cancelled() => return self.end(&mut memory).await,
            };
            let change = match &seen {
                Ok(seen) => {
                    match memory.add(seen, self.place) {
                        Stage::Over(outcome) => return self.with_logs(seen, outcome).await,
                        Stage::Unknown(why) => return self.with_logs(seen, self.run.unknown(why)).await,
                        Stage::NeverBegan(why) => return self.hand_back(why).await,
                        Stage::Works { place } => {
                            memory.waits = Waits::default();
                            self.run.progress(place);
                        }
                        Stage::Waits(wait) if memory.has_begun || wait.is_usual() => {
                            self.run.progress(memory.waits.note(wait))
                        }
                        Stage::Waits(wait) => self.run.blocked(memory.waits.note(wait)),
                    }
                    Some(&seen.version)
                }
                Err(error) => {
                    self.run
                        .progress(memory.waits.note(Wait::new("its state is not known", &error.to_string())));
                    None
                }
            };
            tokio::select! {
                () = self.changed(change, &mut tries) => {}
                () = sleep(LOOK_EVERY), if memory.waits.is_waiting() && change.is_some() => {}
                () = self.run.cancelled.cancelled() => return self.end(&mut memory).await,
            }
        }
    }

    /// Reads the logs of a Job that is over, and returns its outcome.
    async fn with_logs(&self, seen: &Seen, outcome: Outcome) -> Outcome {
        self.run.extend();
        let time_left = self.run.time_left().saturating_sub(REPORT_WITHIN);
        self.keep_logs(&seen.pods, LOGS_FOR.min(time_left)).await;
        outcome
    }

    /// Removes a Job that is over and never began. The next try of the attempt needs its name (JOB-1).
    async fn hand_back(&self, why: String) -> Outcome {
        let message = format!("its pod never started: {why}");
        self.run.blocked(&message);
        let removed = async {
            sleep_until(self.removable_at).await;
            delete(self.api.clone(), self.place.clone(), pods_of(self.run)).await;
            self.gone().await;
        };
        // A try that still finds the Job comes to this point again.
        self.run.cancelled.run_until_cancelled(removed).await;
        Outcome::NotStarted { message }
    }

    /// Completes when it is time for another look.
    async fn changed(&self, version: Option<&String>, tries: &mut Tries) {
        let Place { namespace, name } = self.place;
        let Some(version) = version else { return tries.pause(Duration::ZERO).await };
        let began = Instant::now();
        match self.api.changed(namespace, name, version).await {
            Ok(has_news) if has_news || began.elapsed() > PAUSE_AFTER_NO_NEWS => *tries = Tries::new(),
            Ok(_) => tries.pause(PAUSE_AFTER_NO_NEWS).await,
            Err(error) => {
                tracing::debug!(namespace, job = name, %error, "the watch of the Job broke off");
                tries.pause(error.retry_after()).await;
            }
        }
    }

    async fn look(&self) -> Result<Seen, ApiError> {
        look(self.api, self.place, &pods_of(self.run)).await
    }

    /// Deletes the Job and waits until its pods are gone, as far as the time allows.
    async fn end(&self, memory: &mut Memory) -> Outcome {
        let Place { namespace, name } = self.place;
        if self.run.cancellation() == Some(Cancellation::Draining) {
            // JOB-7
            tracing::info!(namespace, job = name, "the Job goes on without this executor");
            self.run.leave();
            return Outcome::cancelled("its Job goes on");
        }
        let patience = patience(self.run, self.end_within);
        let until = Instant::now() + patience;
        let mut never_began = false;
        if let Ok(Ok(seen)) = timeout(patience / 2, self.look()).await {
            // The logs are deleted with the pods.
            self.keep_logs(&seen.pods, LAST_LOGS_FOR).await;
            match memory.add(&seen, self.place) {
                Stage::Over(outcome) => return before_its_end(outcome),
                Stage::Unknown(why) => return self.run.unknown(why),
                Stage::NeverBegan(_) | Stage::Waits(_) | Stage::Works { .. } => {
                    never_began = !memory.has_begun
                }
            }
        }
        // Use a task, so that the deletion goes on after the run.
        let deletion = tokio::spawn(delete(self.api.clone(), self.place.clone(), pods_of(self.run)));
        let deletion =
            timeout_at(until, deletion).await.map(|ended| ended.expect("a deletion does not panic"));
        if let Ok(Deletion::Needless(outcome)) = deletion {
            return before_its_end(outcome);
        }
        let is_deleted = matches!(deletion, Ok(Deletion::Done));
        let is_gone = is_deleted && timeout_at(until, self.gone()).await.is_ok();
        let fate = if !is_deleted {
            format!(
                "its Job could not be deleted in time and may go on; this executor tries for 10 minutes: `kubectl -n {namespace} delete job {name}`"
            )
        } else if !is_gone {
            format!("its Job {namespace}/{name} is being deleted, and its pods were not gone in time")
        } else {
            "its Job and its pods are gone".to_owned()
        };
        let message = match memory.waits.to_string() {
            words if words.is_empty() => fate,
            words => format!("{fate}; before that: {words}"),
        };
        let is_timeout = matches!(self.run.cancellation(), Some(Cancellation::AttemptTimeout { .. }));
        if is_timeout && never_began && is_gone {
            Outcome::NotStarted { message }
        } else {
            Outcome::cancelled(message)
        }
    }

    /// Completes when the Job is gone. Its pods go first.
    async fn gone(&self) {
        let mut tries = Tries::new();
        loop {
            let seen = self.look().await;
            if let Ok(Seen { job: None, pods, .. }) = &seen
                && !pods.iter().any(Pod::is_active)
            {
                return;
            }
            let version = seen.ok().filter(|seen| seen.job.is_some()).map(|seen| seen.version);
            self.changed(version.as_ref(), &mut tries).await;
        }
    }

    /// Copies the logs to the output. If there are several, the name of its container stands before each.
    async fn keep_logs(&self, pods: &[Pod], limit: Duration) {
        let latest = &pods[pods.len().saturating_sub(PODS_WITH_LOGS_MAX)..];
        let began = |pod: &Pod| {
            let containers =
                pod.containers().filter(|it| it.state.running.is_some() || it.state.terminated.is_some());
            containers.map(|container| container.name.clone()).collect::<Vec<_>>()
        };
        let logs: Vec<_> =
            latest.iter().flat_map(|pod| began(pod).into_iter().map(move |name| (pod, name))).collect();
        let read = async {
            for (pod, container) in &logs {
                if logs.len() > 1 {
                    self.run.output.line(&format!("--- {} {container}", pod.metadata.name));
                }
                if let Err(error) = self.api.log(pod, container, &self.run.output).await {
                    self.run.output.line(&format!("(the log of {container} cannot be read: {error})"));
                }
            }
        };
        if timeout(limit, read).await.is_err() {
            self.run.output.line("(the logs could not be read in time)");
        }
    }
}

/// The outcome of a Job that was over when its run was told to end. After a timeout only the message shows
/// that the Job did its work.
fn before_its_end(outcome: Outcome) -> Outcome {
    match outcome {
        Outcome::SucceededWith { exit_code, message } if message.is_empty() => {
            Outcome::SucceededWith { exit_code, message: "its Job has succeeded all the same".to_owned() }
        }
        other => other,
    }
}

async fn look(api: &Api, place: &Place, labels: &str) -> Result<Seen, ApiError> {
    let Place { namespace, name } = place;
    let (job, version) = api.job(namespace, name).await?;
    // Read the pods after the Job, so that they are never older than its status.
    let pods = api.pods(namespace, labels).await?;
    Ok(Seen { job, pods, version })
}

/// Deletes a Job that is to end. `labels` select its pods.
pub(super) async fn delete(api: Api, place: Place, labels: String) -> Deletion {
    let mut tries = Tries::new();
    while tries.last() < DELETE_FOR {
        match delete_once(&api, &place, &labels).await {
            Ok(Some(deletion)) => return deletion,
            Ok(None) => tries.pause(Duration::ZERO).await,
            Err(error) => {
                let Place { namespace, name } = &place;
                tracing::warn!(namespace, job = name, %error, "the Job is not deleted yet");
                tries.pause(error.retry_after()).await;
            }
        }
    }
    Deletion::GivenUp
}

/// Deletes the Job unless it has succeeded. `None` while Kubernetes has not said whether it has.
async fn delete_once(api: &Api, place: &Place, labels: &str) -> Result<Option<Deletion>, ApiError> {
    let seen = look(api, place, labels).await?;
    match seen.stage(place) {
        Stage::Over(outcome @ Outcome::SucceededWith { .. }) => Ok(Some(Deletion::Needless(outcome))),
        Stage::Waits(_) if seem_done(&seen.pods) => Ok(None),
        Stage::Over(_) | Stage::NeverBegan(_) | Stage::Unknown(_) | Stage::Waits(_) | Stage::Works { .. } => {
            api.delete_job(&place.namespace, &place.name).await.map(|()| Some(Deletion::Done))
        }
    }
}
