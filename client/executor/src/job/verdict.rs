//! The meaning of a Job and its pods for the run, in words for people. Pure.
//!
//! - JOB-4: a run is over when its Job is over and no pod of it may still be at work. Another attempt must
//!   not meet the former one. A container that the manifest lacks, such as the proxy of a mesh, does no work.

use std::sync::Arc;

use belfry_kube::metadata::Object as _;
use belfry_kube::objects::{Condition, Container, Job, Pod, Terminated, Warning};
use belfry_sdk::executor::Outcome;

/// Longest text of Kubernetes or of a container in a message.
const WORDS_MAX: usize = 300;
/// The causes of waits without an obstacle.
const STARTING: &str = "its pod is starting";
const ENDING: &str = "its pods have ended";
/// The cause of a wait for the Job controller.
const NO_POD: &str = "no pod yet";
/// The reason of a pod that is gone and whose end was not seen.
const VANISHED: &str = "Vanished";

/// A Job and its pods.
#[derive(Clone, Debug)]
pub(super) struct SeenJob {
    /// The latest state of the Job, or the last one.
    pub(super) job: Arc<Job>,
    pub(super) is_gone: bool,
    /// The pods, oldest first. Those that are gone have passed [`as_gone`].
    pub(super) pods: Vec<Arc<Pod>>,
}

/// The stage that a Job has reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Something keeps it from working.
    Waits(Wait),
    /// A pod of it is at work.
    Works {
        /// The pod and its node.
        place: String,
    },
    /// It is over, and its programs have a result.
    Over(Outcome),
    /// It is over, and none of its containers has started. The text says why.
    NeverBegan(String),
    /// It is over, and its work may or may not be done. The text says why.
    Unknown(String),
}

/// The obstacle that keeps a Job from working.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Wait {
    /// A word or two that stay the same while it lasts, such as `ImagePullBackOff`.
    pub(super) cause: String,
    /// The message of Kubernetes.
    pub(super) details: String,
}

impl Wait {
    pub(super) fn new(cause: &str, details: &str) -> Self {
        Self { cause: cause.to_owned(), details: one_line(details) }
    }

    pub(super) fn ending() -> Self {
        Self::new(ENDING, "Kubernetes has not said yet what that means")
    }

    /// Returns true if the pod is on its ordinary way, as during the pull of a large image.
    pub(super) fn is_usual(&self) -> bool {
        [STARTING, ENDING, "ContainerCreating"].contains(&self.cause.as_str())
    }
}

impl SeenJob {
    pub(super) fn stage(&self) -> Stage {
        let active = self.pods.iter().rev().find(|pod| pod.is_active());
        // A Job that is deleted still completes, as long as a finalizer keeps it.
        let may_complete = !self.is_gone && self.seems_done() && self.job.spec.completions <= Some(1);
        match (self.job.end(), active) {
            (Some(_), Some(pod)) => {
                Stage::Waits(Wait::new("the Job is over and a pod of it is ending", &pod.metadata.name))
            }
            (Some(condition), None) if condition.kind == "Complete" => self.completion(condition),
            (Some(condition), None) => self.failure(condition),
            (None, Some(_)) if self.is_deleted() => {
                Stage::Waits(Wait::new("its Job was deleted", "its pods are ending"))
            }
            (None, None) if self.is_deleted() && !may_complete => self.deleted(),
            (None, Some(pod)) => at_work(pod),
            (None, None) if self.job.spec.suspend => Stage::Waits(Wait::new("its Job is suspended", "")),
            (None, None) if self.pods.is_empty() => {
                Stage::Waits(Wait::new(NO_POD, "`kubectl describe job` shows why"))
            }
            (None, None) => Stage::Waits(Wait::ending()),
        }
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.is_gone || self.job.metadata.is_being_deleted()
    }

    /// Returns true if the pods seem to have done the work. Kubernetes confirms that a moment later, or starts another
    /// pod. Until then the Job must not be deleted.
    pub(super) fn seems_done(&self) -> bool {
        !self.pods.iter().any(|pod| pod.is_active()) && self.pods.iter().any(|pod| has_done_its_work(pod))
    }

    /// The success of a Job that cannot complete: all containers of its manifest have ended with 0, and an injected one goes on.
    pub(super) fn outlived(&self) -> Option<Outcome> {
        let mut active = self.pods.iter().filter(|pod| pod.is_active());
        let (pod, None) = (active.next()?, active.next()) else { return None };
        let own = &self.job.spec.template.spec.containers;
        let statuses = || pod.status.container_statuses.iter();
        let has_succeeded = |name: &str| {
            statuses().any(|it| {
                it.name == name && it.state.terminated.as_ref().is_some_and(|end| end.exit_code == 0)
            })
        };
        let is_done = !own.is_empty()
            && own.iter().all(|it| has_succeeded(&it.name))
            && self.job.spec.completions <= Some(1)
            && interference(pod).is_none();
        let remaining = statuses().find(|it| is_done && it.state.running.is_some())?;
        let message =
            format!("its containers have ended with 0; {} was added to its pod, and went on", remaining.name);
        Some(Outcome::SucceededWith { exit_code: 0, message })
    }

    /// Returns false only if no container of the Job has started.
    pub(super) fn may_have_begun(&self) -> bool {
        self.pods.len() < self.job.status.succeeded + self.job.status.failed
            || self.pods.iter().any(|pod| pod.has_begun() || is_lost(pod) || pod.status.reason == VANISHED)
    }

    /// Returns true if a pod that may have begun did not choose its own end, whatever its exit code is.
    pub(super) fn was_stopped(&self) -> bool {
        let is_killed = |ended: &Terminated| ended.reason == "OOMKilled";
        self.pods.iter().filter(|pod| pod.has_begun() || pod.status.reason == VANISHED).any(|pod| {
            match restarted(pod) {
                // Its Job has deleted the pod at the limit of its restarts.
                Some((_, ended)) => is_killed(ended),
                None => {
                    was_turned_away(pod) || failed_container(pod).is_some_and(|(_, ended)| is_killed(ended))
                }
            }
        })
    }

    /// The container whose failure is the cause of the Job's.
    pub(super) fn culprit(&self) -> Option<(&Arc<Pod>, &Container)> {
        let pod = self.failed_pod()?;
        if self.job.end()?.kind == "Failed" { Some((pod, failed_container(pod)?.0)) } else { None }
    }

    /// Returns true if a warning concerns the present obstacle: the Job's own while it has no active pod.
    pub(super) fn is_subject_of(&self, warning: &Warning) -> bool {
        let active = self.pods.iter().rev().find(|pod| pod.is_active());
        warning.involved_object.uid == active.map_or(&self.job.metadata, |pod| &pod.metadata).uid
    }

    /// Replaces a wait that names no obstacle by the latest warning. Only events name a refused pod or a missing volume.
    pub(super) fn explain(&self, wait: Wait, warnings: &[Arc<Warning>]) -> Wait {
        let is_vague = wait.cause == NO_POD || wait.is_usual() && !self.may_have_begun();
        let latest = warnings.iter().max_by_key(|it| &it.metadata.creation_timestamp);
        if is_vague && let Some(latest) = latest { Wait::new(&latest.reason, &latest.message) } else { wait }
    }

    /// Many programs answer SIGTERM with exit code 0, however far they are. That completes their Job.
    fn completion(&self, condition: &Condition) -> Stage {
        let done = self.pods.iter().filter(|pod| has_done_its_work(pod)).count();
        // A Job that meets its success policy ends its other pods by itself.
        let is_proved = done >= self.job.status.succeeded.max(1) || condition.reason == "SuccessPolicy";
        let counted =
            self.pods.iter().filter(|pod| pod.status.phase == "Succeeded" || pod.status.reason == VANISHED);
        match counted.rev().find_map(|pod| interference(pod)) {
            Some(why) if !is_proved => {
                Stage::Unknown(format!("{why}; exit code 0 does not say whether its work is done"))
            }
            _ => Stage::Over(Outcome::SucceededWith { exit_code: 0, message: String::new() }),
        }
    }

    fn failure(&self, condition: &Condition) -> Stage {
        if condition.reason == "DeadlineExceeded" {
            let message = "the activeDeadlineSeconds of its Job passed".to_owned();
            return Stage::Over(Outcome::TimedOut { message });
        }
        let failed = self.failed_pod();
        let exit_code = failed.and_then(|pod| failed_container(pod)).map(|(_, ended)| ended.exit_code);
        let message = failed.and_then(|pod| why_failed(pod)).unwrap_or_else(|| {
            one_line(if condition.message.is_empty() { &condition.reason } else { &condition.message })
        });
        if self.pods.last().is_some_and(|pod| is_lost(pod)) {
            Stage::Unknown(message)
        } else if self.is_deleted() && failed.is_some_and(|pod| was_only_deleted(pod)) {
            self.deleted()
        } else if !self.pods.is_empty()
            && !self.may_have_begun()
            && self.pods.iter().all(|pod| was_turned_away(pod))
        {
            Stage::NeverBegan(message)
        } else {
            Stage::Over(Outcome::Failed { exit_code, message })
        }
    }

    /// The latest pod that failed. A Job that fails deletes its other pods, so a pod that was only deleted counts last.
    fn failed_pod(&self) -> Option<&Arc<Pod>> {
        let failed = self.pods.iter().filter(|pod| pod.status.phase == "Failed");
        failed.max_by_key(|pod| (why_failed(pod).is_some(), !was_only_deleted(pod)))
    }

    fn deleted(&self) -> Stage {
        Stage::Unknown(was_deleted(&self.job.metadata.namespace, &self.job.metadata.name))
    }
}

/// The message of a run whose Job is gone.
pub(super) fn was_deleted(namespace: &str, name: &str) -> String {
    format!("someone deleted its Job {namespace}/{name}, which may have done some of its work")
}

/// The last state of a pod that is gone. It has ended, even if that state does not say how.
pub(super) fn as_gone(mut pod: Pod) -> Pod {
    if pod.is_active() {
        pod.remember(&pod.clone());
        // No node takes a pod that is being deleted.
        let never_had_a_node = pod.spec.node_name.is_empty() && pod.metadata.is_being_deleted();
        if !never_had_a_node && pod.status.reason.is_empty() {
            VANISHED.clone_into(&mut pod.status.reason);
        }
        "Failed".clone_into(&mut pod.status.phase);
    }
    pod
}

fn at_work(pod: &Pod) -> Stage {
    if let Some(condition) = pod.unscheduled() {
        return Stage::Waits(Wait::new(&condition.reason, &condition.message));
    }
    let waiting = |container: &Container| {
        let waiting = container.state.waiting.clone()?;
        // Containers wait for those that start before them.
        (waiting.reason != "PodInitializing").then(|| match waiting.reason.as_str() {
            // These two reasons alternate.
            "ErrImagePull" | "ImagePullBackOff" => {
                Wait::new("ImagePullBackOff", &format!("{}: {}", container.image, waiting.message))
            }
            "" => Wait::new("a container has not started", &container.name),
            reason => Wait::new(reason, &waiting.message),
        })
    };
    match pod.containers().find_map(waiting) {
        Some(wait) => Stage::Waits(wait),
        None if pod.containers().any(|container| container.state.running.is_some()) => {
            Stage::Works { place: format!("pod {} on {}", pod.metadata.name, pod.spec.node_name) }
        }
        None => Stage::Waits(Wait::new(STARTING, &pod.metadata.name)),
    }
}

fn has_done_its_work(pod: &Pod) -> bool {
    pod.status.phase == "Succeeded" && interference(pod).is_none()
}

/// Returns true if the node of a pod is gone. Its last status may be out of date.
fn is_lost(pod: &Pod) -> bool {
    pod.status.reason == "NodeLost" || pod.disruption().is_some_and(|it| it.reason == "DeletionByPodGC")
}

/// Returns true if a pod was refused by its node, preempted, evicted or deleted.
fn was_turned_away(pod: &Pod) -> bool {
    !pod.status.reason.is_empty() || interference(pod).is_some()
}

fn was_only_deleted(pod: &Pod) -> bool {
    pod.is_interrupted() && pod.disruption().is_none()
}

/// The action that told a pod to end before it was done.
fn interference(pod: &Pod) -> Option<String> {
    let deletion = || pod.is_interrupted().then(|| format!("its pod {} was deleted", pod.metadata.name));
    pod.disruption().map(disruption).or_else(deletion)
}

/// The reason why a pod failed: an action on the pod, or else the exit of its container.
fn why_failed(pod: &Pod) -> Option<String> {
    let status = &pod.status;
    if let Some(why) = interference(pod)
        && restarted(pod).is_none()
    {
        return Some(why);
    }
    if !status.reason.is_empty() && status.reason != VANISHED {
        // For example Evicted, NodeLost or UnexpectedAdmissionError.
        return Some(described(&status.reason, &status.message));
    }
    let (container, ended) = failed_container(pod)?;
    let where_from =
        if pod.containers().count() > 1 { format!("container {}: ", container.name) } else { String::new() };
    Some(format!("{where_from}{}", last_words(ended)))
}

/// The container that failed first. Sidecars count last, because Kubernetes ends them after the others.
fn failed_container(pod: &Pod) -> Option<(&Container, &Terminated)> {
    if let Some(restarted) = restarted(pod) {
        return Some(restarted);
    }
    let failed = pod.containers().filter(|container| container.has_begun()).filter_map(|container| {
        Some((container, container.state.terminated.as_ref().filter(|ended| ended.exit_code != 0)?))
    });
    failed.min_by_key(|(container, ended)| (pod.is_sidecar(container), &ended.finished_at))
}

/// The container that kept failing under `restartPolicy: OnFailure`. Its Job deletes the pod at the limit.
fn restarted(pod: &Pod) -> Option<(&Container, &Terminated)> {
    let mut containers =
        pod.containers().filter(|it| was_only_deleted(pod) && it.restart_count > 0 && !pod.is_sidecar(it));
    containers
        .find_map(|it| Some((it, it.last_state.terminated.as_deref().or(it.state.terminated.as_ref())?)))
}

fn disruption(condition: &Condition) -> String {
    let words = match condition.reason.as_str() {
        "PreemptionByScheduler" => "preempted: a pod of higher priority took its place",
        "DeletionByTaintManager" => "evicted: its node was lost, or tainted",
        "EvictionByEvictionAPI" => "evicted: its node is being drained",
        "DeletionByPodGC" => "its node is gone",
        "TerminationByKubelet" => "ended by its node",
        other => other,
    };
    described(words, &condition.message)
}

fn last_words(ended: &Terminated) -> String {
    let words = match (ended.reason.as_str(), ended.exit_code) {
        ("OOMKilled", _) => "OOMKilled: it needed more memory than its limit".to_owned(),
        ("" | "Error" | "Completed", 137) => "exit code 137 (SIGKILL)".to_owned(),
        ("" | "Error" | "Completed", 143) => "exit code 143 (SIGTERM)".to_owned(),
        ("" | "Error" | "Completed", code) => format!("exit code {code}"),
        (reason, code) => format!("{reason}, exit code {code}"),
    };
    described(&words, &ended.message)
}

fn described(what: &str, details: &str) -> String {
    let details = one_line(details);
    if details.is_empty() { what.to_owned() } else { format!("{what}: {details}") }
}

/// Puts a text on one line and cuts it. Texts of others may have many lines and any length.
fn one_line(text: &str) -> String {
    let mut line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    line.truncate(line.floor_char_boundary(WORDS_MAX));
    line
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn of(condition: Option<(&str, &str)>, pods: Value) -> Stage {
        let conditions: Vec<_> = condition
            .into_iter()
            .map(|(kind, reason)| json!({"type": kind, "status": "True", "reason": reason, "message": "words"}))
            .collect();
        seen(json!({"status": {"conditions": conditions}}), pods).stage()
    }

    fn seen(job: Value, pods: Value) -> SeenJob {
        let pods: Vec<Pod> = serde_json::from_value(pods).unwrap();
        let job = Arc::new(serde_json::from_value(job).unwrap());
        SeenJob { job, is_gone: false, pods: pods.into_iter().map(Arc::new).collect() }
    }

    fn pod(phase: &str, state: Value) -> Value {
        let container = json!({"name": "main", "image": "report:7", "state": state});
        json!({"metadata": {"name": "p"}, "spec": {"nodeName": "n1"}, "status": {"phase": phase, "containerStatuses": [container]}})
    }

    fn failed(pod: Value) -> (Option<i32>, String) {
        match of(Some(("Failed", "BackoffLimitExceeded")), json!([pod])) {
            Stage::Over(Outcome::Failed { exit_code, message }) => (exit_code, message),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_failure_has_the_reason_that_a_person_would_give() {
        let exit = |code: i32, reason: &str, message: &str| {
            pod("Failed", json!({"terminated": {"exitCode": code, "reason": reason, "message": message}}))
        };
        assert_eq!(failed(exit(3, "Error", "")), (Some(3), "exit code 3".to_owned()));
        assert_eq!(failed(exit(1, "Error", "no\n table\n")), (Some(1), "exit code 1: no table".to_owned()));
        let memory = "OOMKilled: it needed more memory than its limit".to_owned();
        assert_eq!(failed(exit(137, "OOMKilled", "")), (Some(137), memory));
        let mut with_sidecar = exit(3, "Error", "");
        with_sidecar["status"]["initContainerStatuses"] =
            json!([{"name": "proxy", "state": {"terminated": {"exitCode": 137, "reason": "Error"}}}]);
        with_sidecar["spec"]["initContainers"] = json!([{"name": "proxy", "restartPolicy": "Always"}]);
        assert_eq!(failed(with_sidecar), (Some(3), "container main: exit code 3".to_owned()));
        let mut evicted = pod("Failed", json!({"running": {}}));
        evicted["status"]["reason"] = json!("Evicted");
        evicted["status"]["message"] = json!("The node was low on resource: memory.");
        assert_eq!(failed(evicted), (None, "Evicted: The node was low on resource: memory.".to_owned()));
        let mut drained = exit(143, "Error", "");
        drained["status"]["conditions"] =
            json!([{"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"}]);
        assert_eq!(failed(drained), (Some(143), "evicted: its node is being drained".to_owned()));
        let none = of(Some(("Failed", "PodFailurePolicy")), json!([]));
        assert_eq!(none, Stage::Over(Outcome::failed("words")));
        let late = of(Some(("Failed", "DeadlineExceeded")), json!([]));
        assert!(matches!(late, Stage::Over(Outcome::TimedOut { .. })));
    }

    #[test]
    fn a_stop_from_outside_counts_whatever_the_exit_code_is() {
        let exit = |code: i32, reason: &str| {
            pod("Failed", json!({"terminated": {"exitCode": code, "reason": reason}}))
        };
        let was_stopped = |pod: Value| seen(json!({}), json!([pod])).was_stopped();
        let mut drained = exit(1, "Error");
        drained["status"]["conditions"] =
            json!([{"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"}]);
        let mut evicted = pod("Failed", json!({"running": {}}));
        evicted["status"]["reason"] = json!("Evicted");
        for stopped in [drained, evicted, exit(1, "OOMKilled")] {
            assert!(was_stopped(stopped.clone()), "{stopped}");
        }
        assert!(!was_stopped(exit(1, "Error")));
    }

    #[test]
    fn stock_4_an_ending_says_what_happened() {
        let disrupted = |mut pod: Value, reason: &str| {
            pod["status"]["conditions"] =
                json!([{"type": "DisruptionTarget", "status": "True", "reason": reason}]);
            pod
        };
        let of_failed = |pods: Value| of(Some(("Failed", "BackoffLimitExceeded")), pods);
        let waiting = || pod("Failed", json!({"waiting": {}}));
        let preempted = disrupted(waiting(), "PreemptionByScheduler");
        assert!(
            matches!(of_failed(json!([preempted])), Stage::NeverBegan(why) if why.starts_with("preempted"))
        );
        let worked = pod("Failed", json!({"terminated": {"exitCode": 1}}));
        assert!(matches!(of_failed(json!([worked, preempted])), Stage::Over(Outcome::Failed { .. })));
        let gone = disrupted(waiting(), "DeletionByPodGC");
        assert_eq!(of_failed(json!([gone])), Stage::Unknown("its node is gone".to_owned()));
        // A pod that replaced an evicted one has done the work.
        let (evicted, done) = (disrupted(worked, "EvictionByEvictionAPI"), pod("Succeeded", json!({})));
        let replaced = of(Some(("Complete", "")), json!([evicted, done]));
        assert!(matches!(replaced, Stage::Over(Outcome::SucceededWith { .. })));
    }

    #[test]
    fn a_pod_that_is_gone_counts_with_its_last_state() {
        let of_gone = |end: &str, mut last: Value, disruption: &str| {
            last["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
            if !disruption.is_empty() {
                last["status"]["conditions"] =
                    json!([{"type": "DisruptionTarget", "status": "True", "reason": disruption}]);
            }
            let mut seen =
                seen(json!({"status": {"conditions": [{"type": end, "status": "True"}]}}), json!([]));
            seen.pods.push(Arc::new(as_gone(serde_json::from_value(last).unwrap())));
            seen.stage()
        };
        let (running, pending) =
            (pod("Running", json!({"running": {}})), pod("Pending", json!({"waiting": {}})));
        for last in [&running, &pending] {
            assert_eq!(
                of_gone("Failed", last.clone(), "DeletionByPodGC"),
                Stage::Unknown("its node is gone".to_owned())
            );
        }
        assert!(
            matches!(of_gone("Complete", running, ""), Stage::Unknown(why) if why.starts_with("its pod p was deleted"))
        );
        // Its node may have started it after the last state that was seen.
        assert!(matches!(
            of_gone("Failed", pending, "PreemptionByScheduler"),
            Stage::Over(Outcome::Failed { .. })
        ));
        let mut stopped =
            pod("Failed", json!({"terminated": {"exitCode": 137, "reason": "ContainerStatusUnknown"}}));
        assert!(matches!(of_gone("Failed", stopped.clone(), "PreemptionByScheduler"), Stage::NeverBegan(_)));
        stopped["status"]["containerStatuses"][0]["containerID"] = json!("containerd://7");
        assert!(matches!(
            of_gone("Failed", stopped, "PreemptionByScheduler"),
            Stage::Over(Outcome::Failed { .. })
        ));
    }

    #[test]
    fn a_job_that_does_not_get_on_says_what_it_waits_for() {
        for reason in ["ErrImagePull", "ImagePullBackOff"] {
            let waiting = pod("Pending", json!({"waiting": {"reason": reason, "message": "not found"}}));
            assert_eq!(
                of(None, json!([waiting])),
                Stage::Waits(Wait::new("ImagePullBackOff", "report:7: not found"))
            );
        }
        let mut nowhere = pod("Pending", json!({}));
        nowhere["status"]["conditions"] = json!([{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/3 nodes"}]);
        assert_eq!(of(None, json!([nowhere])), Stage::Waits(Wait::new("Unschedulable", "0/3 nodes")));
        assert!(matches!(of(None, json!([])), Stage::Waits(wait) if wait.cause == "no pod yet"));
        let working = pod("Running", json!({"running": {}}));
        assert_eq!(of(None, json!([working])), Stage::Works { place: "pod p on n1".to_owned() });
    }

    #[test]
    fn the_proxy_of_a_mesh_does_no_work() {
        let outlived = |pay: Value, own: &[&str], metadata: Value| {
            let own: Vec<_> = own.iter().map(|name| json!({"name": name})).collect();
            let statuses =
                json!([{"name": "pay", "state": pay}, {"name": "proxy", "state": {"running": {}}}]);
            let pod =
                json!({"metadata": metadata, "status": {"phase": "Running", "containerStatuses": statuses}});
            seen(json!({"spec": {"template": {"spec": {"containers": own}}}}), json!([pod])).outlived()
        };
        let ended = |code: i32| json!({"terminated": {"exitCode": code}});
        let found = outlived(ended(0), &["pay"], json!({}));
        assert!(
            matches!(&found, Some(Outcome::SucceededWith { message, .. }) if message.contains("proxy")),
            "{found:?}"
        );
        assert_eq!(outlived(ended(1), &["pay"], json!({})), None);
        assert_eq!(outlived(json!({"running": {}}), &["pay"], json!({})), None);
        assert_eq!(outlived(ended(0), &["pay", "proxy"], json!({})), None);
        assert_eq!(outlived(ended(0), &["pay"], json!({"deletionTimestamp": "2027-01-01T00:00:00Z"})), None);
    }

    #[test]
    fn job_4_nothing_is_over_while_a_pod_may_be_at_work() {
        for end in ["Complete", "Failed"] {
            let ending = pod("Running", json!({"running": {}}));
            assert!(matches!(of(Some((end, "")), json!([ending])), Stage::Waits(_)), "{end}");
        }
        let done = pod("Succeeded", json!({"terminated": {"exitCode": 0}}));
        let success = Outcome::SucceededWith { exit_code: 0, message: String::new() };
        assert_eq!(of(Some(("Complete", "")), json!([done])), Stage::Over(success));
        assert!(matches!(of(None, json!([done])), Stage::Waits(_)), "the Job decides");
        let seem_done = |pods: Value| seen(json!({}), pods).seems_done();
        let (failed, working) = (pod("Failed", json!({})), pod("Running", json!({"running": {}})));
        assert!(seem_done(json!([failed, done])));
        assert!(!seem_done(json!([failed])) && !seem_done(json!([done, working])) && !seem_done(json!([])));
    }
}
