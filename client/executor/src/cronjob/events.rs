//! Events on a CronJob, which `kubectl describe cronjob` shows.
//!
//! - ADOPT-3: the name of an event follows from its fact. So Kubernetes stores a fact once, however many executors
//!   report it.

use std::time::Duration;

use belfry_kube::api::Api;
use belfry_kube::metadata::{Metadata, Object};
use belfry_sdk::{UnixMillis, pb};
use pb::run::State;
use ring::digest::{SHA256, digest};
use serde::Deserialize;
use serde_json::json;

/// Time after which a fact that still holds is reported again. Kubernetes keeps an event for an hour.
pub(super) const REPEAT_EVERY: Duration = Duration::from_secs(1800);
/// Longest message that Kubernetes allows in the newer form of events.
const MESSAGE_BYTES_MAX: usize = 1024;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Event {
    is_warning: bool,
    reason: &'static str,
    message: String,
    /// Tells this fact from others with the same message.
    occasion: String,
    at: UnixMillis,
}

/// An event as the API server returns it.
#[derive(Deserialize)]
struct Stored {
    metadata: Metadata,
}

impl Object for Stored {
    const API: &'static str = "/api/v1";
    const PLURAL: &'static str = "events";

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }
}

impl Event {
    pub(super) fn normal(reason: &'static str, message: String, occasion: &str) -> Self {
        Self { is_warning: false, reason, message, occasion: occasion.to_owned(), at: UnixMillis::now() }
    }

    /// A warning that holds until somebody acts. It is a new event in each period of [`REPEAT_EVERY`].
    pub(super) fn standing(reason: &'static str, message: String) -> Self {
        let period = UnixMillis::now().0.unsigned_abs() / 1000 / REPEAT_EVERY.as_secs();
        Self { is_warning: true, ..Self::normal(reason, message, &period.to_string()) }
    }

    /// The event for the end of a run. `None` while the run is not over.
    pub(super) fn of_run(run: &pb::Run) -> Option<Self> {
        let (is_warning, reason, words) = match run.state() {
            State::Unspecified | State::Due | State::Running => return None,
            State::Succeeded => (false, "RunSucceeded", "succeeded"),
            State::Failed => (true, "RunFailed", "failed"),
            State::TimedOut => (true, "RunFailed", "timed out"),
            State::Unknown => (true, "RunUnknown", "may or may not have done its work"),
            State::Skipped => (false, "RunSkipped", "was skipped"),
            State::Merged => (false, "RunSkipped", "did not start, and a later run covers it"),
            State::Expired => (true, "RunSkipped", "missed its start deadline"),
            State::Cancelled => (false, "RunCancelled", "was cancelled"),
        };
        let [_, namespace, _, schedule, _, id] = run.name.split('/').collect::<Vec<_>>()[..] else {
            return None;
        };
        let cancel = run.cancel.as_ref().map_or("", |cancel| &cancel.reason);
        // The message of an executor has all the causes. The reason of a success only says why it was late.
        let has_message = !run.message.is_empty() || run.state() == State::Succeeded;
        let causes = if has_message { [&run.message, ""] } else { [&run.reason_text, cancel] };
        let causes = causes.into_iter().filter(|cause| !cause.is_empty());
        let causes: String = causes.map(|cause| format!(": {cause}")).collect();
        let message = format!("run {id} {words}{causes}");
        if run.state() == State::Unknown {
            return Some(Self::standing(
                reason,
                format!("{message}; see `belfry why {schedule}/{id} -N {namespace}`"),
            ));
        }
        let at = run.end_time.map_or_else(UnixMillis::now, UnixMillis::from);
        Some(Self { is_warning, at, ..Self::normal(reason, message, &run.schedule_uid) })
    }

    /// A text that is equal for events that report the same fact.
    pub(super) fn fact(&self, cron_job: &Metadata) -> String {
        format!("{} {} {} {}", cron_job.uid, self.reason, self.occasion, self.message)
    }

    /// Stores the event. A failure is only logged: the ledger has the fact, too. Returns true if the event exists.
    pub(super) async fn put_on(self, cron_job: &Metadata, api: &Api) -> bool {
        let fact = digest(&SHA256, self.fact(cron_job).as_bytes());
        let Self { is_warning, reason, message, at, .. } = self;
        let Metadata { name, namespace, uid, .. } = cron_job;
        let suffix: String = fact.as_ref()[..8].iter().map(|byte| format!("{byte:02x}")).collect();
        let event = json!({
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"name": format!("{name}.{suffix}")},
            "involvedObject": {"apiVersion": "batch/v1", "kind": "CronJob", "namespace": namespace, "name": name, "uid": uid},
            "type": if is_warning { "Warning" } else { "Normal" },
            "reason": reason,
            "message": message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)],
            "source": {"component": "belfry"},
            "firstTimestamp": at.to_string(),
            "lastTimestamp": at.to_string(),
            "count": 1,
        });
        match api.create::<Stored>(namespace, &event).await {
            Err(error) if !error.is_already_there() => {
                tracing::info!(namespace, cron_job = name, reason, %error, "an event is not stored");
                false
            }
            Ok(_) | Err(_) => true,
        }
    }
}
