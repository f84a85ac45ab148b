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
//! All runs read from one mirror of Jobs, one of pods and one of warnings for each namespace. A decision that could repeat
//! work asks the API server.

pub(crate) mod create;
pub(crate) mod follow;
mod former;
mod logs;
pub(crate) mod manifest;
pub(crate) mod settle;
pub(crate) mod site;
mod successor;
mod tracker;
mod verdict;
mod waits;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use belfry_kube::access::Access;
use belfry_kube::api::Api;
use belfry_sdk::Client;
use belfry_sdk::executor::{ExecutorBuilder, Handler, Outcome, RunContext};

pub use belfry_kube::access::{AccessError, ClusterAccess};

use manifest::Manifest;
use site::{Limits, Scope, Site};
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
    api: Api,
    scope: Scope,
    /// The namespaces of the scope.
    namespaces: Vec<String>,
    /// The namespace of the executor's pod.
    own_namespace: Option<String>,
    /// The mirrors start when they are first needed, because they need a runtime.
    sites: Arc<OnceLock<BTreeMap<String, Site>>>,
    limits: Limits,
    absent_for: Duration,
}

impl JobHandler {
    /// The time that the runtime must give a cancelled run: see
    /// [`ExecutorBuilder::abort_after`](belfry_sdk::executor::ExecutorBuilder::abort_after).
    pub const ABORT_AFTER: Duration = END_WITHIN.saturating_add(LAST_WORDS);

    /// The default of [`JobHandler::start_timeout`]. Autoscalers add a machine in less.
    pub const START_TIMEOUT: Duration = Duration::from_secs(600);

    /// A handler that creates Jobs in these namespaces of Kubernetes. Without any it takes the namespace of
    /// its own pod, or of its kubeconfig's context.
    pub fn new(access: &ClusterAccess, namespaces: Vec<String>) -> Result<Self, AccessError> {
        Self::with(access, |own| {
            Scope::Open(if namespaces.is_empty() { Vec::from_iter(own) } else { namespaces })
        })
    }

    /// A handler that creates the Jobs of each namespace of Belfry in one namespace of Kubernetes, and no others.
    pub fn paired(access: &ClusterAccess, pairs: BTreeMap<String, String>) -> Result<Self, AccessError> {
        Self::with(access, |_| Scope::Paired(pairs))
    }

    fn with(
        source: &ClusterAccess,
        scope: impl FnOnce(Option<String>) -> Scope,
    ) -> Result<Self, AccessError> {
        let access = Access::of(source)?;
        let scope = scope(access.namespace.clone());
        let namespaces = Vec::from_iter(scope.all().into_iter().cloned());
        if namespaces.is_empty() {
            return Err(AccessError::NoNamespace);
        }
        if let Some(name) = namespaces.iter().find(|name| !is_namespace(name)) {
            return Err(AccessError::Namespace { name: name.clone() });
        }
        Ok(Self {
            own_namespace: if *source == ClusterAccess::Pod { access.namespace.clone() } else { None },
            api: Api::new(access),
            scope,
            namespaces,
            sites: Arc::default(),
            limits: Limits { end_within: END_WITHIN, start_timeout: Self::START_TIMEOUT },
            absent_for: ABSENT_FOR,
        })
    }

    /// Sets the time for pods to end, for runs whose cancel does not set it.
    #[must_use]
    pub fn end_within(self, end_within: Duration) -> Self {
        Self { limits: Limits { end_within, ..self.limits }, ..self }
    }

    /// Sets the time for which an obstacle may keep a Job from its first container. Then the Job is deleted, and the run
    /// goes back as not started.
    #[must_use]
    pub fn start_timeout(self, start_timeout: Duration) -> Self {
        Self { limits: Limits { start_timeout, ..self.limits }, ..self }
    }

    /// Warnings for a setup in which the right to edit schedules reaches other teams, or Belfry itself. `served` are the
    /// namespaces of Belfry whose runs the executor takes: all of them if it is empty.
    #[must_use]
    pub fn risks(&self, served: &[String]) -> Vec<String> {
        self.scope.risks(self.own_namespace.as_ref(), served)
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

    /// The namespaces of Kubernetes with their mirrors, by name.
    pub(crate) fn sites(&self) -> &BTreeMap<String, Site> {
        let start = |namespace: &String| (namespace.clone(), Site::start(&self.api, namespace, self.limits));
        self.sites.get_or_init(|| self.namespaces.iter().map(start).collect())
    }

    /// The namespace of Kubernetes whose CronJobs each namespace of Belfry adopts. None of them is there twice.
    pub(crate) fn pairs(&self) -> BTreeMap<String, String> {
        let adopter = |kube_namespace: &String| match &self.scope {
            Scope::Paired(pairs) if pairs.get(kube_namespace) != Some(kube_namespace) => pairs
                .iter()
                .find(|(_, paired)| *paired == kube_namespace)
                .map(|(namespace, _)| namespace.clone()),
            Scope::Paired(_) | Scope::Open(_) => Some(kube_namespace.clone()),
        };
        self.namespaces.iter().filter_map(|paired| Some((adopter(paired)?, paired.clone()))).collect()
    }

    /// Returns true if schedules of a namespace of Belfry may have Jobs at a site (JOB-9).
    pub(crate) fn allows(&self, namespace: &str, site: &Site) -> bool {
        self.scope.of(namespace).contains(&site.namespace)
    }
}

impl Handler for JobHandler {
    async fn run(&self, run: RunContext) -> Outcome {
        let manifest = match Manifest::of(&run, &self.scope) {
            Ok(manifest) => manifest,
            Err(error) => return error.outcome(),
        };
        let site = &self.sites()[&manifest.namespace];
        match create::create(site, &run, &manifest).await {
            Ok(created) => follow::follow(site, &run, created).await,
            Err(outcome) => outcome,
        }
    }
}

/// Returns true if a namespace can have this name, which is also a part of a path.
fn is_namespace(name: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=NAMESPACE_BYTES_MAX).contains(&name.len()) && name.bytes().all(allowed)
}
