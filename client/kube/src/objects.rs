//! The fields that are read from Jobs, pods and events. All others are ignored.

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::metadata::{Metadata, Object, or_default};

/// The `backoffLimit` that the API server gives a Job without one.
pub const BACKOFF_LIMIT_DEFAULT: u64 = 6;
/// The start of the keys of Belfry's labels and annotations. Slim Jobs and pods keep no others.
const OURS: &str = "belfry/";
/// The reasons of the warnings that explain why a Job has no pod, or why a pod does not start.
const OBSTACLES: [&str; 5] =
    ["FailedCreate", "FailedMount", "FailedAttachVolume", "FailedMapVolume", "FailedCreatePodSandBox"];

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Job {
    pub metadata: Metadata,
    pub spec: JobSpec,
    pub status: JobStatus,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct JobSpec {
    pub ttl_seconds_after_finished: Option<u64>,
    pub completions: Option<u32>,
    pub parallelism: Option<u32>,
    pub manual_selector: bool,
    pub suspend: bool,
    /// Its pods, before admission has added to them.
    pub template: PodTemplate,
}

/// The `spec.template` of a Job.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct PodTemplate {
    /// Its `spec`.
    pub spec: TemplateSpec,
}

/// The `spec` of the pods of a Job.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct TemplateSpec {
    /// The containers that do the work.
    #[serde(deserialize_with = "or_default")]
    pub containers: Box<[Named]>,
}

/// A container of which only the name is read.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Named {
    /// Its name.
    pub name: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct JobStatus {
    /// The numbers of its pods that have succeeded and failed. Some may be gone.
    pub succeeded: usize,
    pub failed: usize,
    pub completion_time: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub conditions: Box<[Condition]>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Condition {
    #[serde(rename = "type")]
    pub kind: String,
    pub status: String,
    pub reason: String,
    pub message: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Pod {
    pub metadata: Metadata,
    pub spec: PodSpec,
    pub status: PodStatus,
    /// True if a former state showed the pod both active and deleted.
    #[serde(skip)]
    was_interrupted: bool,
    /// True if a former state showed a container at work.
    #[serde(skip)]
    had_begun: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PodSpec {
    pub node_name: String,
    #[serde(deserialize_with = "or_default")]
    pub init_containers: Box<[InitContainer]>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct InitContainer {
    pub name: String,
    pub restart_policy: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PodStatus {
    pub phase: String,
    pub reason: String,
    pub message: String,
    #[serde(deserialize_with = "or_default")]
    pub conditions: Box<[Condition]>,
    #[serde(deserialize_with = "or_default")]
    pub init_container_statuses: Box<[Container]>,
    #[serde(deserialize_with = "or_default")]
    pub container_statuses: Box<[Container]>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Container {
    pub restart_count: u32,
    pub name: String,
    pub image: String,
    pub state: ContainerState,
    pub last_state: LastState,
    /// Present once the runtime has created the container.
    #[serde(rename = "containerID")]
    container_id: Option<IgnoredAny>,
}

/// The end of a container before its last restart.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct LastState {
    pub terminated: Option<Box<Terminated>>,
}

/// The state of a container: one of the three is set.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ContainerState {
    pub waiting: Option<Waiting>,
    pub running: Option<IgnoredAny>,
    pub terminated: Option<Terminated>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Waiting {
    pub reason: String,
    pub message: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Terminated {
    pub exit_code: i32,
    pub reason: String,
    pub message: String,
    #[serde(deserialize_with = "or_default")]
    pub finished_at: String,
}

/// An event of the type `Warning`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Warning {
    pub metadata: Metadata,
    pub involved_object: Involved,
    #[serde(deserialize_with = "or_default")]
    pub last_timestamp: String,
    pub reason: String,
    pub message: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Involved {
    pub uid: String,
}

impl Job {
    /// The condition `Complete` or `Failed`, once the Job has ended.
    pub fn end(&self) -> Option<&Condition> {
        self.status.conditions.iter().find(|condition| {
            condition.status == "True" && matches!(condition.kind.as_str(), "Complete" | "Failed")
        })
    }
}

impl Object for Job {
    const API: &'static str = "/apis/batch/v1";
    const PLURAL: &'static str = "jobs";

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    fn slim(mut self) -> Option<Self> {
        self.metadata.labels.retain(|key| key.starts_with(OURS));
        // Kubernetes notes the instant of a CronJob under its own prefix.
        self.metadata
            .annotations
            .retain(|key| key.starts_with(OURS) || key.starts_with("batch.kubernetes.io/"));
        self.status.conditions = self.end().cloned().into_iter().collect();
        Some(self)
    }

    fn is_finished(&self) -> bool {
        self.end().is_some()
    }
}

impl Pod {
    /// The uid of the Job that made the pod.
    pub fn job_uid(&self) -> Option<&str> {
        self.metadata.controller().filter(|owner| owner.kind == "Job").map(|owner| owner.uid.as_str())
    }

    /// Returns true if a container in the pod may still be at work.
    pub fn is_active(&self) -> bool {
        !matches!(self.status.phase.as_str(), "Succeeded" | "Failed")
    }

    /// Returns true if a container of the pod is at work, or may have been.
    pub fn has_begun(&self) -> bool {
        self.had_begun
            || matches!(self.status.phase.as_str(), "Running" | "Succeeded" | "Unknown")
            || self.containers().any(Container::has_begun)
    }

    /// Returns true if the pod is known to have been deleted before it had ended.
    pub fn is_interrupted(&self) -> bool {
        self.was_interrupted || self.is_active() && self.metadata.is_being_deleted()
    }

    /// The condition that says that Kubernetes ends the pod, or has ended it.
    pub fn disruption(&self) -> Option<&Condition> {
        self.status.conditions.iter().find(|it| it.kind == "DisruptionTarget" && it.status == "True")
    }

    /// The condition that says why no node takes the pod.
    pub fn unscheduled(&self) -> Option<&Condition> {
        self.status.conditions.iter().find(|it| it.kind == "PodScheduled" && it.status == "False")
    }

    /// The containers, in the order in which they start.
    pub fn containers(&self) -> impl Iterator<Item = &Container> {
        self.status.init_container_statuses.iter().chain(&self.status.container_statuses)
    }

    /// Returns true if Kubernetes ends this container when the others have ended.
    pub fn is_sidecar(&self, container: &Container) -> bool {
        self.spec.init_containers.iter().any(|it| it.name == container.name && it.restart_policy == "Always")
    }
}

impl Object for Pod {
    const API: &'static str = "/api/v1";
    const PLURAL: &'static str = "pods";

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// Keeps the pods of Jobs. A pod whose Job was deleted with `--cascade=orphan` has only labels that show it.
    fn slim(mut self) -> Option<Self> {
        let is_of_jobs =
            |(key, _): (&str, &str)| key == "belfry/run-key" || key.starts_with("batch.kubernetes.io/");
        if self.job_uid().is_none() && !self.metadata.labels.iter().any(is_of_jobs) {
            return None;
        }
        self.metadata.labels.retain(|key| key.starts_with(OURS));
        self.metadata.annotations.retain(|key| key == "belfry/run");
        self.status.conditions = self.disruption().into_iter().chain(self.unscheduled()).cloned().collect();
        Some(self)
    }

    fn remember(&mut self, former: &Self) {
        self.was_interrupted |= former.is_interrupted();
        self.had_begun |= former.has_begun();
        // A drain also evicts pods that have ended. That says nothing about their work.
        if !former.is_active() {
            self.status.conditions = former.status.conditions.clone();
        }
        if self.metadata.owner_references.is_empty() {
            self.metadata.owner_references = former.metadata.owner_references.clone();
        }
    }

    fn is_finished(&self) -> bool {
        !self.is_active()
    }

    /// Kubernetes removes an evicted pod before its Job has ended.
    fn outlives_deletion(&self) -> bool {
        self.is_interrupted() || self.disruption().is_some()
    }
}

impl Container {
    /// Returns true if the container is at work, or may have been.
    pub fn has_begun(&self) -> bool {
        // A node reports the waiting containers of a deleted pod as terminated, with this reason and without an id.
        let has_run =
            |ended: &Terminated| ended.reason != "ContainerStatusUnknown" || self.container_id.is_some();
        self.state.running.is_some()
            || self.state.terminated.as_ref().is_some_and(has_run)
            || self.restart_count > 0
    }
}

impl Object for Warning {
    const API: &'static str = "/api/v1";
    const PLURAL: &'static str = "events";
    const FIELDS: &'static str = "type=Warning";

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    fn slim(self) -> Option<Self> {
        OBSTACLES.contains(&self.reason.as_str()).then_some(self)
    }

    fn is_finished(&self) -> bool {
        true
    }
}
