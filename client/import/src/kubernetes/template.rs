//! Translates the job template of a CronJob into a target.

use std::time::Duration;

use belfry_kube::objects::BACKOFF_LIMIT_DEFAULT;
use belfry_sdk::pb;
use serde_json::{Map, Value, json};

use super::validate::{self, missing};
use super::variables::Variables;
use crate::document::Node;
use crate::plan::Remarks;

/// The longest attempt and start deadline that a node accepts: 30 days.
pub(super) const LONGEST_SECONDS: u64 = 30 * 86_400;
/// The most attempts that a node accepts.
const ATTEMPTS_MAX: u64 = 100;
/// The back-off of Kubernetes: 10 s, doubled up to 6 min.
const BACKOFF_FIRST: Duration = Duration::from_secs(10);
const BACKOFF_LONGEST: Duration = Duration::from_secs(360);

pub(super) struct Template<'a> {
    template: Node<'a>,
    job: Node<'a>,
    pod: Node<'a>,
    containers: Vec<Node<'a>>,
}

impl<'a> Template<'a> {
    pub(super) fn read(spec: &Node<'a>, remarks: &mut Remarks) -> Result<Self, String> {
        let within = |node: &Node<'a>, key: &str| node.get(key).ok_or_else(|| missing(node, key));
        let template = within(spec, "jobTemplate")?;
        let job = within(&template, "spec")?;
        let pod_template = within(&job, "template")?;
        let pod = within(&pod_template, "spec")?;
        let containers = pod.items("containers")?;
        if containers.is_empty() {
            return Err(missing(&pod, "containers"));
        }
        validate::metadata(&template)?;
        validate::metadata(&pod_template)?;
        validate::pod(&pod, remarks)?;
        Ok(Self { template, job, pod, containers })
    }

    /// The commands or images of the containers, for people.
    pub(super) fn in_words(&self) -> String {
        let words = self.containers.iter().map(|container| {
            let command = argv(container).unwrap_or_default().join(" ");
            let image = container.text("image").ok().flatten().unwrap_or_default();
            if command.is_empty() { image.to_owned() } else { command }
        });
        words.collect::<Vec<_>>().join("; ")
    }

    /// A schedule that runs the Job itself: `belfry executor --jobs` creates it for each attempt. `namespace`
    /// is that of the CronJob, if it names one.
    pub(super) fn job(
        &self,
        namespace: Option<&str>,
        name: &str,
        remarks: &mut Remarks,
    ) -> Result<pb::Schedule, String> {
        let mut manifest = self.manifest(namespace, name);
        let has_deadline = self.job.whole("activeDeadlineSeconds")?.is_some();
        let retry = if self.is_one_pod()? && !has_deadline {
            manifest["spec"]["backoffLimit"] = json!(0);
            manifest["spec"]["template"]["spec"]["restartPolicy"] = json!("Never");
            self.retry(remarks)?
        } else {
            remarks.note(if has_deadline {
                "activeDeadlineSeconds ends all tries together, so backoffLimit and restartPolicy stay in the Job; a run has one attempt"
            } else {
                "several pods make up its Job, so Kubernetes restarts those that fail; a run has one attempt"
            });
            if ["backoffLimit", "backoffLimitPerIndex"].iter().all(|key| self.job.get(key).is_none()) {
                // Set the default of Kubernetes, because the handler would write 0.
                manifest["spec"]["backoffLimit"] = json!(BACKOFF_LIMIT_DEFAULT);
            }
            None
        };
        remarks.note("each attempt is a Job in Kubernetes, as before: `belfry executor --jobs` creates it");
        let policies = pb::Policies { retry, ..Default::default() };
        Ok(pb::Schedule { policies: Some(policies), ..by_handler(belfry_executor::JOB, &manifest) })
    }

    /// Returns true if a run is one pod, so that another attempt repeats no finished work.
    fn is_one_pod(&self) -> Result<bool, String> {
        let one = |key: &str| Ok::<_, String>(self.job.whole(key)?.is_none_or(|count| count <= 1));
        let own_rules = ["backoffLimitPerIndex", "podFailurePolicy", "successPolicy"];
        Ok(one("parallelism")?
            && one("completions")?
            && own_rules.iter().all(|key| self.job.get(key).is_none()))
    }

    /// A schedule whose payload is the whole Job, so that a handler of three lines can create it.
    pub(super) fn handler(
        &self,
        handler: &str,
        namespace: &str,
        name: &str,
        remarks: &mut Remarks,
    ) -> pb::Schedule {
        remarks.note(format!(
            "the payload of handler `{handler}` is the manifest of the Job, with its backoffLimit and deadlines; a run here is over when the handler says so"
        ));
        by_handler(handler, &self.manifest(Some(namespace), name))
    }

    fn manifest(&self, namespace: Option<&str>, name: &str) -> Value {
        let mut metadata = match self.template.value().get("metadata") {
            Some(Value::Object(metadata)) => metadata.clone(),
            _none => Map::new(),
        };
        metadata.remove("creationTimestamp");
        if let Some(namespace) = namespace {
            metadata.insert("namespace".to_owned(), namespace.into());
        }
        metadata.insert("generateName".to_owned(), format!("{name}-").into());
        json!({
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": metadata,
            "spec": self.job.value(),
        })
    }

    /// A schedule with the command of the only container. Everything around it is listed as not carried.
    pub(super) fn command(&self, remarks: &mut Remarks) -> Result<pb::Schedule, String> {
        let (container, argv) = self
            .command_of_one()
            .map_err(|why| format!("{why}; without --target command it runs as a Job"))?;
        let image = container.non_empty("image")?;
        remarks.not_carried.extend(image.map(|image| format!("image {image}")));
        remarks.not_carried.extend(self.job.besides(&JOB_FIELDS));
        remarks.not_carried.extend(self.pod.besides(&POD_FIELDS));
        remarks.not_carried.extend(container.besides(&CONTAINER_FIELDS));
        for (node, key, usual) in [
            (&self.job, "parallelism", 1),
            (&self.job, "completions", 1),
            (&self.pod, "terminationGracePeriodSeconds", 30),
        ] {
            if node.whole(key)?.is_some_and(|value| value != usual) {
                remarks.not_carried.push(format!("{}.{key}", node.path()));
            }
        }
        if self.job.whole("ttlSecondsAfterFinished")?.is_some() {
            remarks.note("ttlSecondsAfterFinished removes pods that have ended; here rows are kept as the retention says");
        }
        let mut variables = Variables::with_others(container.get("envFrom").is_some());
        for variable in container.items("env")? {
            let name =
                variable.non_empty("name")?.ok_or_else(|| format!("{}.name: is missing", variable.path()))?;
            let value = match variable.get("valueFrom") {
                Some(_) => {
                    remarks.not_carried.push(format!("variable {name}, whose value is elsewhere"));
                    None
                }
                None => Some(variables.expand(variable.text("value")?.unwrap_or_default())),
            };
            variables.add(name, value);
        }
        let argv = argv.iter().map(|word| variables.expand(word)).collect();
        let unknown = variables.missing().join(", ");
        if !unknown.is_empty() {
            remarks.change(
                "command",
                format!("Kubernetes puts the value of {unknown} into it, which the manifest does not have"),
            );
        }
        let command = pb::CommandTarget {
            argv,
            environment: variables.known(),
            working_directory: container.text("workingDir")?.unwrap_or_default().to_owned(),
            ..Default::default()
        };
        let target = pb::target::Target::Command(command);
        let policies = pb::Policies { retry: self.retry(remarks)?, ..Default::default() };
        Ok(pb::Schedule {
            target: Some(pb::Target { target: Some(target) }),
            policies: Some(policies),
            ..Default::default()
        })
    }

    /// Sets the time limit of an attempt: from the Job, or else from the command line.
    pub(super) fn attempt_timeout(
        &self,
        unset: Duration,
        policies: &mut pb::Policies,
        remarks: &mut Remarks,
    ) -> Result<(), String> {
        let limit = match self.job.whole("activeDeadlineSeconds")? {
            None => {
                remarks.note(crate::unlimited(unset));
                unset
            }
            Some(seconds) if seconds > LONGEST_SECONDS => {
                remarks.change("activeDeadlineSeconds", "is longer than the 30 days possible here");
                Duration::from_secs(LONGEST_SECONDS)
            }
            Some(seconds) => {
                if policies.retry.is_some() {
                    remarks.change("activeDeadlineSeconds", "ends all tries of a Job together; here it limits each attempt, and an attempt that it ends is tried again");
                }
                Duration::from_secs(seconds.max(1))
            }
        };
        policies.attempt_timeout = Some(belfry_schedule::duration(limit));
        Ok(())
    }

    fn retry(&self, remarks: &mut Remarks) -> Result<Option<pb::Retry>, String> {
        let limit = self.job.whole("backoffLimit")?.unwrap_or(BACKOFF_LIMIT_DEFAULT);
        if limit == 0 {
            return Ok(None);
        }
        let attempts = limit.saturating_add(1);
        if attempts > ATTEMPTS_MAX {
            remarks.change("backoffLimit", format!("at most {ATTEMPTS_MAX} attempts are possible here"));
        }
        remarks.note("backoffLimit n starts the pod up to n times again after a failure; here the run has n+1 attempts with the same pauses between them");
        Ok(Some(pb::Retry {
            max_attempts: u32::try_from(attempts.min(ATTEMPTS_MAX)).unwrap_or(u32::MAX),
            initial_backoff: Some(belfry_schedule::duration(BACKOFF_FIRST)),
            max_backoff: Some(belfry_schedule::duration(BACKOFF_LONGEST)),
            non_retryable_codes: Vec::new(),
        }))
    }

    /// The only container and its command, or the reason why there is none. An image may hide its command.
    fn command_of_one(&self) -> Result<(&Node<'a>, Vec<String>), String> {
        let [container] = &self.containers[..] else {
            return Err(format!("it has {} containers", self.containers.len()));
        };
        if !self.pod.items("initContainers")?.is_empty() {
            return Err("it has init containers".to_owned());
        }
        if container.texts("command")?.is_empty() {
            return Err("its image decides what runs: write that program under `command:`".to_owned());
        }
        Ok((container, argv(container)?))
    }
}

fn by_handler(handler: &str, manifest: &Value) -> pb::Schedule {
    let payload = sorted(manifest).to_string().into_bytes().into();
    let target = pb::target::Target::Handler(pb::HandlerTarget { handler: handler.to_owned(), payload });
    pb::Schedule { target: Some(pb::Target { target: Some(target) }), ..Default::default() }
}

fn argv(container: &Node<'_>) -> Result<Vec<String>, String> {
    Ok([container.texts("command")?, container.texts("args")?].concat())
}

/// Sorts the keys of every object, so that equal Jobs give equal texts.
fn sorted(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields: std::collections::BTreeMap<_, _> = fields.iter().collect();
            Value::Object(fields.into_iter().map(|(key, value)| (key.clone(), sorted(value))).collect())
        }
        Value::Array(items) => Value::Array(items.iter().map(sorted).collect()),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

/// Fields that need no remark: they are carried, handled separately, or about pods only.
const JOB_FIELDS: [&str; 10] = [
    "template",
    "backoffLimit",
    "activeDeadlineSeconds",
    "ttlSecondsAfterFinished",
    "parallelism",
    "completions",
    "completionMode",
    "podReplacementPolicy",
    "selector",
    "manualSelector",
];
const POD_FIELDS: [&str; 7] = [
    "containers",
    "restartPolicy",
    "terminationGracePeriodSeconds",
    "dnsPolicy",
    "schedulerName",
    "enableServiceLinks",
    "automountServiceAccountToken",
];
const CONTAINER_FIELDS: [&str; 9] = [
    "name",
    "image",
    "imagePullPolicy",
    "command",
    "args",
    "env",
    "workingDir",
    "terminationMessagePath",
    "terminationMessagePolicy",
];
