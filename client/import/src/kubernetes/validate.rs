//! Finds manifests that look like a CronJob and could not run as one: patches, templates, and values of a wrong type.
//!
//! These checks refuse nothing that Kubernetes could run. They do not know its whole schema.

use serde_json::Value;

use crate::document::Node;
use crate::plan::Remarks;

const OF_A_PATCH: &str = "if this is a patch, import what `kubectl kustomize FOLDER` prints";

/// The refusal of a manifest that lacks a field.
pub(super) fn missing(node: &Node<'_>, key: &str) -> String {
    let dot = if node.path().is_empty() { "" } else { "." };
    format!("{}{dot}{key}: is missing; {OF_A_PATCH}", node.path())
}

/// Refuses a custom resource that is called CronJob, too. Its controller may read the same fields in another way.
pub(super) fn group(cron_job: &Node<'_>) -> Result<(), String> {
    match cron_job.non_empty("apiVersion")? {
        Some(version) if !version.starts_with("batch/") => {
            Err(format!("apiVersion: `{version}` is not Kubernetes' own CronJob, which is batch/v1"))
        }
        Some(_) | None => Ok(()),
    }
}

/// Checks the labels and annotations of the template of a Job or a pod.
pub(super) fn metadata(template: &Node<'_>) -> Result<(), String> {
    let Some(metadata) = template.get("metadata") else { return Ok(()) };
    string_values(&metadata, "labels")?;
    string_values(&metadata, "annotations")
}

/// Checks the spec of a pod.
pub(super) fn pod(pod: &Node<'_>, remarks: &mut Remarks) -> Result<(), String> {
    pod.items("initContainers")?.iter().chain(&pod.items("containers")?).try_for_each(container)?;
    string_values(pod, "nodeSelector")?;
    match pod.non_empty("restartPolicy")? {
        Some("Never" | "OnFailure") => {}
        Some(other) => {
            return Err(format!("{}.restartPolicy: must be Never or OnFailure, not `{other}`", pod.path()));
        }
        // The executor fills it in, so the Job could run.
        None => remarks
            .change("restartPolicy", format!("is missing, so Kubernetes refuses this CronJob; {OF_A_PATCH}")),
    }
    Ok(())
}

/// The CronJobs anywhere in another object. A reference to a CronJob has no `spec`.
pub(super) fn cron_jobs_inside(value: &Value) -> Vec<&Value> {
    match value {
        Value::Object(_) if value["kind"] == "CronJob" && value["spec"].is_object() => vec![value],
        Value::Object(fields) => fields.values().flat_map(cron_jobs_inside).collect(),
        Value::Array(items) => items.iter().flat_map(cron_jobs_inside).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}

fn container(container: &Node<'_>) -> Result<(), String> {
    let image = container.non_empty("image")?.ok_or_else(|| missing(container, "image"))?;
    if !image.chars().all(|sign| sign.is_ascii_alphanumeric() || "._-/:@+[]".contains(sign)) {
        return Err(format!(
            "{}.image: `{image}` is not the name of an image; if this is a template, import what `helm template` or `envsubst` prints",
            container.path()
        ));
    }
    container.non_empty("name")?.ok_or_else(|| missing(container, "name"))?;
    container.items("command")?.iter().chain(&container.items("args")?).try_for_each(string)?;
    for variable in container.items("env")? {
        variable.non_empty("name")?.ok_or_else(|| missing(&variable, "name"))?;
        variable.get("value").iter().try_for_each(string)?;
    }
    Ok(())
}

fn string_values(node: &Node<'_>, key: &str) -> Result<(), String> {
    let Some(map) = node.get(key) else { return Ok(()) };
    node.keys(key)?.into_iter().filter_map(|key| map.get(key)).try_for_each(|value| string(&value))
}

fn string(node: &Node<'_>) -> Result<(), String> {
    match node.value() {
        Value::String(_) | Value::Null => Ok(()),
        Value::Number(number) => Err(format!("{}: must be a string: put {number} in quotes", node.path())),
        Value::Bool(_) | Value::Array(_) | Value::Object(_) => {
            Err(format!("{}: must be a string: put it in quotes", node.path()))
        }
    }
}
