//! Follows a Job that exists, up to the end of its pods.
//!
//! ```text
//!  stage ◄──changed──┐
//!   │ ├──goes on─────┘
//!   │ ├──over──► rest of the logs ──► outcome ──reported──► settled
//!   │ └──never began, or does not begin in time──► delete, Job gone ──► handed back
//!   └─told to end──► delete, pods gone, rest of the logs ──► outcome
//! ```
//!
//! - JOB-6: silence of the API server is no end. While it is away the Job goes on, and so does the run.
//! - JOB-7: a Job does not end with its executor. Another one goes on with it.

use std::sync::Arc;
use std::time::Duration;

use belfry_kube::api::ApiError;
use belfry_kube::objects::{Job, Warning};
use belfry_kube::tries::Tries;
use belfry_sdk::UnixMillis;
use belfry_sdk::executor::{Cancellation, Outcome, RunContext};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::create::Created;
use super::logs::Logs;
use super::settle::{Ending, settle, settle_once_reported};
use super::site::Site;
use super::tracker::Tracker;
use super::verdict::{Stage, Wait};
use super::waits::Waits;
use crate::cronjob::ownership;

/// Time for a container that was added to a pod to end by itself after the work. A log shipper sends its last lines meanwhile.
const PROXY_ENDS_WITHIN: Duration = Duration::from_secs(10);
/// Limits of reading the rest of the logs: for a Job that is over, and for one that was told to end.
const LOGS_FOR: Duration = Duration::from_secs(20);
const LAST_LOGS_FOR: Duration = Duration::from_secs(4);
/// The part of the attempt's time that the logs leave, so that a Job that ended in time is reported in time.
const REPORT_WITHIN: Duration = Duration::from_secs(1);
/// Time within which a node repeats the warning of an obstacle that lasts. It sends at least one in five minutes.
const RECURS_WITHIN: Duration = Duration::from_secs(420);
/// Time for which a change of a Job is tried. The run does not wait for it.
pub(super) const CHANGE_FOR: Duration = Duration::from_secs(600);

/// Follows the Job of an attempt.
struct JobWatcher<'a> {
    site: &'a Site,
    run: &'a RunContext,
    created: &'a Created,
    tracker: Tracker,
    logs: Logs,
    waits: Waits,
}

/// The result of deleting a Job.
pub(super) enum Deletion {
    Done,
    /// The Job had succeeded before, and stays as the proof of that.
    Needless(Outcome),
    /// The API server refused or missed the call for too long.
    GivenUp,
}

/// Waits for the end of any Job, or ends it. The Job is settled once the cluster has recorded the outcome.
pub(crate) async fn follow(site: &Site, run: &RunContext, created: Created) -> Outcome {
    let tracker = Tracker::new(site, Arc::clone(&created.job));
    let logs = Logs::new(&site.api, &created.job, &run.output);
    let mut watcher = JobWatcher { site, run, created: &created, tracker, logs, waits: Waits::default() };
    let outcome = watcher.until_the_end().await;
    let is_outlived = watcher.tracker.seen().outlived().is_some();
    settle_once_reported(site, run, &outcome, is_outlived, created);
    outcome
}

/// Completes when the run was told to end and cannot wait any longer.
pub(super) async fn time_is_up(site: &Site, run: &RunContext) {
    run.cancelled.cancelled().await;
    sleep(patience(site, run)).await;
}

/// The time that ending an attempt may take. The runtime drops a cancelled run two seconds after its grace.
fn patience(site: &Site, run: &RunContext) -> Duration {
    match run.cancellation() {
        Some(Cancellation::Requested { grace, .. }) => grace + Duration::from_secs(1),
        _ => site.limits.end_within,
    }
}

impl JobWatcher<'_> {
    async fn until_the_end(&mut self) -> Outcome {
        let mut start_by = Instant::now() + self.site.limits.start_timeout;
        let mut proxy_ends_by = None;
        loop {
            let seen = self.tracker.seen();
            self.logs.note(&seen);
            if let Some(outcome) = seen.outlived() {
                self.run.extend();
                let wait = PROXY_ENDS_WITHIN.min(self.run.time_left() / 2);
                let until = *proxy_ends_by.get_or_insert_with(|| Instant::now() + wait);
                let changed =
                    self.run.cancelled.run_until_cancelled(timeout_at(until, self.tracker.changed()));
                if !matches!(changed.await, Some(Ok(()))) {
                    return self.with_logs(outcome).await;
                }
                continue;
            }
            if seen.job.spec.suspend || ownership::is_adopted(&seen.job) {
                // A queue such as Kueue holds the Job, and a new one would lose its place. A CronJob that is given back
                // would get no new one.
                start_by = Instant::now() + self.site.limits.start_timeout;
            }
            let never_began = match (self.tracker.stage(), self.tracker.error()) {
                (Stage::Over(Outcome::TimedOut { message }), _) => {
                    return self.with_logs(Outcome::TimedOut { message: self.after_waits(message) }).await;
                }
                (Stage::Over(outcome), _) => {
                    if matches!(outcome, Outcome::Failed { .. }) && self.tracker.seen().was_stopped() {
                        self.run.note_killed();
                    }
                    return self.with_logs(outcome).await;
                }
                (Stage::Unknown(why), _) => return self.with_logs(self.run.unknown(why)).await,
                (Stage::NeverBegan(why), _) => Some(why),
                (Stage::Works { .. } | Stage::Waits(_), Some(error)) => {
                    self.run
                        .progress(self.waits.note(Wait::new("its state is not known", &error.to_string())));
                    None
                }
                (Stage::Works { place }, None) => {
                    self.waits = Waits::default();
                    self.run.progress(place);
                    None
                }
                (Stage::Waits(wait), None) => {
                    let holds = |it: &Warning| seen.is_subject_of(it) && (seen.pods.is_empty() || recurs(it));
                    let wait = seen.explain(wait, &self.site.warnings.select(holds));
                    let is_blocked = !seen.may_have_begun() && !wait.is_usual();
                    let words = self.waits.note(wait);
                    if is_blocked {
                        self.run.blocked(&words)
                    } else {
                        self.run.progress(&words)
                    }
                    // Only a watch shows whether a pod has started between now and its deletion.
                    let is_provable = self.site.pods.health().is_watching;
                    let is_late = Instant::now() >= start_by.max(self.created.removable_at);
                    (is_blocked && is_late && is_provable && !seen.is_deleted()).then_some(words)
                }
            };
            if let Some(why) = never_began
                && let Some(outcome) = self.hand_back(&why).await
            {
                return outcome;
            }
            if self.run.cancelled.run_until_cancelled(self.tracker.changed()).await.is_none() {
                return self.end().await;
            }
        }
    }

    /// Reads the rest of the logs of a Job that is over, and returns its outcome.
    async fn with_logs(&mut self, outcome: Outcome) -> Outcome {
        self.run.extend();
        let limit = LOGS_FOR.min(self.run.time_left().saturating_sub(REPORT_WITHIN));
        let seen = self.tracker.seen();
        tokio::select! {
            () = self.logs.finish(&seen, limit) => {}
            () = time_is_up(self.site, self.run) => {}
        }
        outcome
    }

    /// Removes a Job that has not begun. The next try of the attempt needs its name (JOB-1). `None` if the Job stays.
    async fn hand_back(&mut self, why: &str) -> Option<Outcome> {
        let (site, run) = (self.site, self.run);
        let message = format!("its pod never started: {why}");
        run.blocked(&message);
        if run.cancelled.run_until_cancelled(sleep_until(self.created.removable_at)).await.is_none() {
            // A try that still finds the Job comes to this point again.
            return Some(Outcome::NotStarted { message });
        }
        let has_ended = self.tracker.seen().job.end().is_some();
        let removed = async {
            if !matches!(delete(site.clone(), Arc::clone(&self.created.job)).await, Deletion::Done) {
                return false;
            }
            self.until_dismantled().await;
            if has_ended || !self.tracker.seen().may_have_begun() {
                settle(site, &self.created.job, Ending::HandedBack).await;
                while !self.tracker.seen().is_gone {
                    self.tracker.changed().await;
                }
            }
            true
        };
        tokio::select! {
            is_removed = removed => is_removed.then_some(())?,
            () = time_is_up(site, run) => {}
        }
        let has_seen_all = self.tracker.is_dismantled() && site.pods.health().is_watching;
        if has_ended || has_seen_all && !self.tracker.seen().may_have_begun() {
            return Some(Outcome::NotStarted { message });
        }
        let unknown = format!(
            "its Job was deleted because it did not start, and a pod may have started just then: {why}"
        );
        Some(self.with_logs(run.unknown(unknown)).await)
    }

    /// Deletes the Job and waits until its pods are gone, as far as the time allows.
    async fn end(&mut self) -> Outcome {
        let (namespace, name) = (&self.site.namespace, &self.created.job.metadata.name);
        if self.run.cancellation() == Some(Cancellation::Draining) {
            // JOB-7
            tracing::info!(namespace, job = name, "the Job continues without this executor");
            self.run.leave();
            return Outcome::cancelled("its Job continues");
        }
        let until = Instant::now() + patience(self.site, self.run);
        // Use a task, so that the deletion goes on after the run.
        let deletion = tokio::spawn(delete(self.site.clone(), Arc::clone(&self.created.job)));
        let deletion =
            timeout_at(until, deletion).await.map(|ended| ended.expect("a deletion does not panic"));
        let is_deleted = matches!(deletion, Ok(Deletion::Done));
        let is_gone = is_deleted && timeout_at(until, self.until_dismantled()).await.is_ok();
        if matches!(deletion, Ok(Deletion::Needless(_))) {
            // The logs end only with their containers, and the mirror may not show that yet.
            timeout_at(until, self.tracker.refresh()).await.ok();
        }
        let time_left = until.saturating_duration_since(Instant::now());
        if !time_left.is_zero() {
            self.logs.finish(&self.tracker.seen(), LAST_LOGS_FOR.min(time_left)).await;
        }
        if let Ok(Deletion::Needless(outcome)) = deletion {
            return before_its_end(outcome);
        }
        let fate = if !is_deleted {
            format!(
                "its Job could not be deleted in time and may still be running; this executor tries for 10 minutes: `kubectl -n {namespace} delete job {name}`"
            )
        } else if !is_gone {
            format!("its Job {namespace}/{name} is being deleted, and its pods were not gone in time")
        } else {
            "its Job and its pods are gone".to_owned()
        };
        let message = self.after_waits(fate);
        let is_timeout = matches!(self.run.cancellation(), Some(Cancellation::AttemptTimeout { .. }));
        if is_timeout && is_gone && !self.tracker.seen().may_have_begun() {
            Outcome::NotStarted { message }
        } else {
            Outcome::cancelled(message)
        }
    }

    /// Adds the obstacles that came before an end.
    fn after_waits(&self, end: String) -> String {
        match self.waits.to_string() {
            words if words.is_empty() => end,
            words => format!("{end}; before that: {words}"),
        }
    }

    async fn until_dismantled(&mut self) {
        while !self.tracker.is_dismantled() {
            self.tracker.changed().await;
            self.logs.note(&self.tracker.seen());
        }
    }
}

/// Returns false for the warning of an obstacle that has passed, such as a volume that came late.
fn recurs(warning: &Warning) -> bool {
    let last = warning.last_timestamp.parse::<prost_types::Timestamp>().ok();
    last.is_none_or(|last| UnixMillis::from(last).after(RECURS_WITHIN) > UnixMillis::now())
}

/// The outcome of a Job that was over when its run was told to end. After a timeout only the message shows
/// that the Job did its work.
fn before_its_end(outcome: Outcome) -> Outcome {
    match outcome {
        Outcome::SucceededWith { exit_code, message } if message.is_empty() => {
            Outcome::SucceededWith { exit_code, message: "its Job succeeded anyway".to_owned() }
        }
        other => other,
    }
}

/// Deletes a Job that is to end, unless it has succeeded.
pub(super) async fn delete(site: Site, job: Arc<Job>) -> Deletion {
    let (mut tracker, mut tries) = (Tracker::new(&site, Arc::clone(&job)), Tries::new());
    while tries.last() < CHANGE_FOR {
        match delete_once(&site, &mut tracker).await {
            Ok(Some(deletion)) => return deletion,
            Ok(None) => tries.pause(Duration::ZERO).await,
            Err(error) => {
                let (namespace, job) = (&site.namespace, &job.metadata.name);
                tracing::warn!(namespace, job, %error, "the Job is not deleted yet");
                tries.pause(error.retry_after()).await;
            }
        }
    }
    Deletion::GivenUp
}

/// Deletes the Job unless it has succeeded. `None` while Kubernetes has not said whether it has.
async fn delete_once(site: &Site, tracker: &mut Tracker) -> Result<Option<Deletion>, ApiError> {
    tracker.refresh().await?;
    let seen = tracker.seen();
    if let Some(outcome) = seen.outlived() {
        return Ok(Some(Deletion::Needless(outcome)));
    }
    match seen.stage() {
        Stage::Over(outcome @ Outcome::SucceededWith { .. }) => Ok(Some(Deletion::Needless(outcome))),
        Stage::Waits(_) if seen.seems_done() => Ok(None),
        Stage::Over(_) | Stage::NeverBegan(_) | Stage::Unknown(_) | Stage::Waits(_) | Stage::Works { .. } => {
            site.api.delete(&*seen.job).await.map(|()| Some(Deletion::Done))
        }
    }
}
