//! The handler `job`: runs a Job of Kubernetes and waits for its end.
//!
//! The payload is the manifest of a Job in JSON, as `belfry import kubernetes` makes it. The containers get
//! the run's `BELFRY_*` variables.
//!
//! The name of the Job prevents a second start (JOB-1). It follows from the run and the attempt, so this
//! process or another one can repeat a create whose answer was lost.
//!
//! A Job does not end with its executor: the next one goes on with it.
//!
//! A watch only says that it is time to look again. If it breaks off, or begins too late for the API server,
//! that costs one look and no event.

mod create;
mod follow;
mod manifest;
mod successor;
mod verdict;
mod waits;

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use belfry_kube::access::Access;
use belfry_kube::api::Api;
use belfry_sdk::Client;
use belfry_sdk::executor::{Cancellation, ExecutorBuilder, Handler, Outcome, RunContext};
use tokio::time::{Instant, sleep_until};

pub use belfry_kube::access::{AccessError, ClusterAccess};

use create::{Created, Creation};
use follow::Follower;
use manifest::{Manifest, Place};
use successor::Successor;

/// Time for the pods of an attempt to end, if no cancel sets it. It is shorter than the lease of 30 s, after
/// which the cluster gives up on an attempt that overran.
const END_WITHIN: Duration = Duration::from_secs(23);
/// Time between that and the moment at which the runtime drops the run.
const LAST_WORDS: Duration = Duration::from_secs(2);
/// Time for which an executor must be away before another one goes on with its Jobs. After an election all
/// executors are away for some seconds. A lease lasts 30 s.
const ABSENT_FOR: Duration = Duration::from_secs(10);
/// Longest name of a namespace in Kubernetes.
const NAMESPACE_BYTES_MAX: usize = 63;

/// Runs Jobs of Kubernetes.
#[derive(Clone, Debug)]
pub struct JobHandler {
    api: Arc<Api>,
    /// The namespaces in which it may create Jobs. If there is only one, manifests need not name it.
    namespaces: Vec<String>,
    end_within: Duration,
    absent_for: Duration,
}

impl JobHandler {
    /// The time that the runtime must give a cancelled run: see
    /// [`ExecutorBuilder::abort_after`](belfry_sdk::executor::ExecutorBuilder::abort_after).
    pub const ABORT_AFTER: Duration = END_WITHIN.saturating_add(LAST_WORDS);

    /// A handler that creates Jobs in these namespaces of Kubernetes. Without any it takes the namespace of
    /// its own pod, or of its kubeconfig's context.
    pub fn new(access: &ClusterAccess, namespaces: Vec<String>) -> Result<Self, AccessError> {
        let access = Access::of(access)?;
        let namespaces =
            if namespaces.is_empty() { access.namespace.iter().cloned().collect() } else { namespaces };
        if namespaces.is_empty() {
            return Err(AccessError::NoNamespace);
        }
        if let Some(name) = namespaces.iter().find(|name| !is_namespace(name)) {
            return Err(AccessError::Namespace { name: name.clone() });
        }
        Ok(Self {
            api: Arc::new(Api::new(access)),
            namespaces,
            end_within: END_WITHIN,
            absent_for: ABSENT_FOR,
        })
    }

    /// Sets the time for pods to end, for runs whose cancel does not set it.
    #[must_use]
    pub fn end_within(self, end_within: Duration) -> Self {
        Self { end_within, ..self }
    }

    /// The namespaces in which it creates Jobs.
    #[must_use]
    pub fn namespaces(&self) -> &[String] {
        &self.namespaces
    }

    /// Sets the time for which an executor must be away before its Jobs are taken up.
    #[must_use]
    pub fn absent_for(self, absent_for: Duration) -> Self {
        Self { absent_for, ..self }
    }

    /// Goes on with the Jobs of executors that are gone, until the future is dropped.
    ///
    /// `own_id` is the id of the executor that has this handler, and `client` calls its cluster. `describe`
    /// returns a builder for the same cluster, without handlers. `connected` returns the ids of the executors
    /// that the leader hears, or `None` if they are not known.
    pub async fn take_up<C>(
        &self,
        own_id: &str,
        client: &Client,
        describe: impl Fn() -> ExecutorBuilder,
        connected: impl Fn() -> C,
    ) -> Infallible
    where
        C: Future<Output = Option<BTreeSet<String>>>,
    {
        Successor::new(self, own_id, client, describe).run(connected).await
    }
}

/// Deletes a Job once the cluster knows how it ended. Until then the Job is the only proof.
///
/// A Job that has succeeded too late stays. The cluster knows only a timeout, and the next attempt finds that
/// nothing is left to do. After a hand-back the name belongs to the Job of the next try.
fn remove_once_reported(run: &RunContext, outcome: &Outcome, api: Arc<Api>, place: Place, created: Created) {
    let is_late = matches!(run.cancellation(), Some(Cancellation::AttemptTimeout { .. }));
    if is_late && matches!(outcome, Outcome::SucceededWith { .. })
        || matches!(outcome, Outcome::NotStarted { .. })
    {
        return;
    }
    let reported = run.reported();
    // The task is not joined: Kubernetes does the rest of its work (JOB-3).
    tokio::spawn(async move {
        if !reported.await {
            return;
        }
        sleep_until(created.removable_at).await;
        let Place { namespace, name } = place;
        if let Err(error) = api.delete_job(&namespace, &name).await {
            tracing::info!(namespace, job = name, %error, "the Job is left for Kubernetes to remove");
        }
    });
}

impl Handler for JobHandler {
    async fn run(&self, run: RunContext) -> Outcome {
        let manifest = match Manifest::of(&run, &self.namespaces) {
            Ok(manifest) => manifest,
            Err(error) => return error.outcome(),
        };
        let (api, end_within) = (&*self.api, self.end_within);
        let creation = Creation { api, run: &run, manifest: &manifest, begun_at: Instant::now(), end_within };
        let created = match creation.carry_out().await {
            Ok(created) => created,
            Err(outcome) => return outcome,
        };
        let (place, removable_at) = (&manifest.place, created.removable_at);
        let outcome = Follower { api, run: &run, place, end_within, removable_at }.to_the_end().await;
        if !manifest.keeps_itself {
            remove_once_reported(&run, &outcome, Arc::clone(&self.api), manifest.place, created);
        }
        outcome
    }
}

/// Returns true if a namespace can have this name, which is also a part of a path.
fn is_namespace(name: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=NAMESPACE_BYTES_MAX).contains(&name.len()) && name.bytes().all(allowed)
}
