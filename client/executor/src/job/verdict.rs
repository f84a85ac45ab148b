//! The meaning of a Job and its pods for the run, in words for people. Pure.
//!
//! - JOB-4: a run is over when its Job is over and no pod of it may still be at work. Another attempt must
//!   not meet the former one.

use belfry_sdk::executor::Outcome;

use belfry_kube::objects::{Condition, Container, Job, Pod, Terminated};

/// Longest text of Kubernetes or of a container in a message.
const WORDS_MAX: usize = 300;
/// The cause of a wait without an obstacle.
const STARTING: &str = "its pod is starting";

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

    /// Returns true if the pod is on its ordinary way, as during the pull of a large image.
    pub(super) fn is_usual(&self) -> bool {
        [STARTING, "ContainerCreating"].contains(&self.cause.as_str())
    }
}

pub(super) fn stage(job: &Job, pods: &[Pod]) -> Stage {
    let active = pods.iter().rev().find(|pod| pod.is_active());
    match (end(job), active) {
        (Some(_), Some(pod)) => {
            Stage::Waits(Wait::new("the Job is over and a pod of it is ending", &pod.metadata.name))
        }
        (Some(condition), None) if condition.kind == "Complete" => {
            let cut = pods.iter().filter(|pod| pod.status.phase == "Succeeded").find_map(cut_short);
            cut.unwrap_or(Stage::Over(Outcome::SucceededWith { exit_code: 0, message: String::new() }))
        }
        (Some(condition), None) => failure(job, condition, pods),
        (None, Some(pod)) => at_work(pod),
        (None, None) if pods.is_empty() => {
            Stage::Waits(Wait::new("no pod yet", "`kubectl describe job` shows why"))
        }
        (None, None) => {
            Stage::Waits(Wait::new("its pods have ended", "Kubernetes has not said yet what that means"))
        }
    }
}

/// The stage of a complete Job if Kubernetes has told this pod of it to end. Many programs answer SIGTERM with exit
/// code 0, however far they are.
pub(super) fn cut_short(pod: &Pod) -> Option<Stage> {
    let why = disruption(pod.disruption()?);
    Some(Stage::Unknown(format!("{why}; exit code 0 does not say whether its work is done")))
}

/// Returns true if the pods of a Job seem to have done its work. Kubernetes confirms that a moment later, or
/// starts another pod. Until then the Job must not be deleted.
pub(super) fn seem_done(pods: &[Pod]) -> bool {
    !pods.iter().any(Pod::is_active) && pods.iter().any(|pod| pod.status.phase == "Succeeded")
}

/// The condition that says that a Job has ended.
fn end(job: &Job) -> Option<&Condition> {
    job.status.conditions.iter().find(|condition| {
        condition.status == "True" && matches!(condition.kind.as_str(), "Complete" | "Failed")
    })
}

fn at_work(pod: &Pod) -> Stage {
    let unscheduled =
        pod.status.conditions.iter().find(|it| it.kind == "PodScheduled" && it.status == "False");
    if let Some(condition) = unscheduled {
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

fn failure(job: &Job, condition: &Condition, pods: &[Pod]) -> Stage {
    if condition.reason == "DeadlineExceeded" {
        return Stage::Over(Outcome::TimedOut {
            message: "the activeDeadlineSeconds of its Job passed".to_owned(),
        });
    }
    let (exit_code, message) = pods.iter().rev().find_map(why_failed).unwrap_or_else(|| {
        let words = if condition.message.is_empty() { &condition.reason } else { &condition.message };
        (None, one_line(words))
    });
    if pods.last().is_some_and(is_lost) {
        Stage::Unknown(message)
    } else if pods.len() >= job.status.failed.max(1) && pods.iter().all(was_turned_away) {
        Stage::NeverBegan(message)
    } else {
        Stage::Over(Outcome::Failed { exit_code, message })
    }
}

/// Returns true if the node of a pod is gone. Its last status may be out of date.
pub(super) fn is_lost(pod: &Pod) -> bool {
    pod.status.reason == "NodeLost" || pod.disruption().is_some_and(|it| it.reason == "DeletionByPodGC")
}

/// Returns true if a pod was refused by its node, preempted or evicted before any of its containers started.
fn was_turned_away(pod: &Pod) -> bool {
    !pod.has_begun() && !is_lost(pod) && (!pod.status.reason.is_empty() || pod.disruption().is_some())
}

/// The reason why a pod failed: an action on the pod, or else the exit of its container.
fn why_failed(pod: &Pod) -> Option<(Option<i32>, String)> {
    let status = &pod.status;
    if status.phase != "Failed" {
        return None;
    }
    // Sidecars are among the init containers, and are ended after the others. So the others come first.
    let containers = status.container_statuses.iter().chain(&status.init_container_statuses);
    let failed = containers.into_iter().find_map(|container| {
        let ended = container.state.terminated.as_ref().filter(|ended| ended.exit_code != 0)?;
        Some((container, ended))
    });
    let exit_code = failed.map(|(_, ended)| ended.exit_code);
    if let Some(condition) = pod.disruption() {
        return Some((exit_code, disruption(condition)));
    }
    if !status.reason.is_empty() {
        // For example Evicted, NodeLost or UnexpectedAdmissionError.
        return Some((exit_code, described(&status.reason, &status.message)));
    }
    let (container, ended) = failed?;
    let where_from =
        if pod.containers().count() > 1 { format!("container {}: ", container.name) } else { String::new() };
    Some((exit_code, format!("{where_from}{}", last_words(ended))))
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
        let job = serde_json::from_value(json!({"status": {"conditions": conditions}})).unwrap();
        stage(&job, &serde_json::from_value::<Vec<Pod>>(pods).unwrap())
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
    fn job_4_nothing_is_over_while_a_pod_may_be_at_work() {
        for end in ["Complete", "Failed"] {
            let ending = pod("Running", json!({"running": {}}));
            assert!(matches!(of(Some((end, "")), json!([ending])), Stage::Waits(_)), "{end}");
        }
        let done = pod("Succeeded", json!({"terminated": {"exitCode": 0}}));
        let success = Outcome::SucceededWith { exit_code: 0, message: String::new() };
        assert_eq!(of(Some(("Complete", "")), json!([done])), Stage::Over(success));
        assert!(matches!(of(None, json!([done])), Stage::Waits(_)), "the Job decides");
        let seem_done = |pods: Value| seem_done(&serde_json::from_value::<Vec<Pod>>(pods).unwrap());
        let (failed, working) = (pod("Failed", json!({})), pod("Running", json!({"running": {}})));
        assert!(seem_done(json!([failed, done])));
        assert!(!seem_done(json!([failed])) && !seem_done(json!([done, working])) && !seem_done(json!([])));
    }
}
