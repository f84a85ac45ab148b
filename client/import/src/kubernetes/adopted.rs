//! Reads a CronJob that an executor adopts. Retries, deadlines and history limits stay with its Jobs, so that those go on
//! under Kubernetes when the CronJob is given back.

use std::time::Duration;

use belfry_sdk::pb;
use serde_json::Value;

use super::template::LONGEST_SECONDS;
use super::{description, overlap, start_deadline, when};
use crate::document::Node;
use crate::plan::{Remarks, Rule};

/// Time after a Job's own deadline at which its attempt times out. Kubernetes ends the Job first, and keeps it.
const DEADLINE_MARGIN_SECONDS: u64 = 120;

/// The schedule of a CronJob without name, target and pool, and remarks on meanings that change.
pub fn translate(cron_job: &Value) -> Result<(pb::Schedule, Vec<String>), String> {
    let node = Node::root(cron_job);
    let (metadata, spec) =
        node.get("metadata").zip(node.get("spec")).ok_or("it has no metadata or no spec")?;
    let mut remarks = Remarks::default();
    let expression = spec.text("schedule")?.unwrap_or_default();
    let unknown = "without spec.timeZone the schedule is read in UTC";
    let when = when(&node, &spec, expression, (None, unknown), &mut remarks)?;
    if matches!(when.rule, Rule::Every { every, .. } if every.as_secs() < 60) {
        return Err(
            "spec.schedule: a CronJob can have only one Job in a minute: write a longer interval".to_owned()
        );
    }
    let deadline =
        cron_job["spec"]["jobTemplate"]["spec"]["activeDeadlineSeconds"].as_u64().unwrap_or(u64::MAX);
    let timeout = Duration::from_secs(deadline.saturating_add(DEADLINE_MARGIN_SECONDS).min(LONGEST_SECONDS));
    let mut policies = pb::Policies {
        start_deadline: start_deadline(&spec, &mut remarks)?,
        attempt_timeout: Some(belfry_schedule::duration(timeout)),
        ..Default::default()
    };
    overlap(&spec, &mut policies, &mut remarks)?;
    let schedule = pb::Schedule {
        // Kubernetes accepts a rule that never fires, and people use that for CronJobs that they start by hand.
        timing: Some(when.proto(true)),
        policies: Some(policies),
        labels: metadata.pairs("labels")?.into_iter().collect(),
        description: description(&metadata)?,
        ..Default::default()
    };
    let changes = remarks.changes.into_iter().map(|change| format!("{}: {}", change.field, change.meaning));
    Ok((schedule, changes.collect()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn retries_and_the_deadline_stay_with_the_job() {
        let read = |schedule: &str, job: Value| {
            translate(&json!({"metadata": {}, "spec": {"schedule": schedule, "jobTemplate": {"spec": job}}}))
        };
        let (schedule, remarks) =
            read("@daily", json!({"backoffLimit": 2, "activeDeadlineSeconds": 600})).unwrap();
        let policies = schedule.policies.unwrap();
        assert_eq!((policies.retry, policies.attempt_timeout.unwrap().seconds), (None, 720));
        assert_eq!(remarks, ["zone: without spec.timeZone the schedule is read in UTC"]);
        let unlimited = read("@daily", json!({})).unwrap().0.policies.unwrap();
        assert_eq!(unlimited.attempt_timeout.unwrap().seconds, 30 * 86_400);
        assert!(read("@every 30s", json!({})).unwrap_err().contains("one Job in a minute"));
    }
}
