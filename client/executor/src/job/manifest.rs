//! The Job of an attempt, made from the manifest in its schedule.
//!
//! - JOB-1: the name of a Job follows only from the run and the attempt. So Kubernetes refuses a second Job
//!   of one attempt.
//! - JOB-2: Kubernetes starts no second pod by itself, unless the manifest asks for that: no retries, no
//!   restarts, and no replacement while the former pod may be at work.
//! - JOB-3: until its end is recorded, a Job stays for at least an hour. That is longer than an executor looks
//!   for the Job of an unanswered create.

use std::time::Duration;

use belfry_kube::metadata::Metadata;
use belfry_kube::objects::Job;
use belfry_sdk::executor::{Outcome, RunContext};
use ring::digest::{SHA256, digest};
use serde::Deserialize as _;
use serde_json::{Map, Value, json};

use super::site::Scope;

/// Labels that select the Jobs of Belfry, and those of one run.
pub(super) const RUN_KEY: &str = "belfry/run-key";
pub(super) const ATTEMPT: &str = "belfry/attempt";
/// The label of a Job that is kept for people: `failed` or `succeeded`.
pub(super) const KEPT: &str = "belfry/kept";
/// Labels for people: `kubectl get pods -l belfry/schedule=report`.
const NAMESPACE: &str = "belfry/namespace";
const SCHEDULE: &str = "belfry/schedule";
/// Annotations. Their values may have any length and any characters.
const RUN: &str = "belfry/run";
const NOMINAL_TIME: &str = "belfry/nominal-time";
pub(super) const FENCING_TOKEN: &str = "belfry/fencing-token";
pub(crate) const IDEMPOTENCY_KEY: &str = "belfry/idempotency-key";
/// Annotation of the Job alone: the claim with which another executor goes on with the attempt.
pub(crate) const CLAIM: &str = "belfry/claim";
/// Annotation of the Job alone: the manifest's `ttlSecondsAfterFinished`, which applies once the end is recorded.
pub(crate) const TTL: &str = "belfry/ttl";

/// Fields of `metadata` that the API server sets. A manifest that `kubectl get` has printed has them.
const SET_BY_THE_SERVER: [&str; 8] = [
    "uid",
    "resourceVersion",
    "generation",
    "selfLink",
    "managedFields",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
];
/// Labels by which a Job selects its pods. Kubernetes sets them unless the manifest has `manualSelector`.
const SELECTING: [&str; 4] =
    ["controller-uid", "job-name", "batch.kubernetes.io/controller-uid", "batch.kubernetes.io/job-name"];

/// Longest label value, and longest name of a Job, because pods have that name in a label.
const LABEL_BYTES_MAX: usize = 63;
/// Longest part of the schedule's name in the name of a Job. The key, the attempt and Kubernetes' suffix for
/// the pod must fit into 63 characters too.
const PREFIX_BYTES_MAX: usize = 24;
/// Bytes of the digest in a run's key: 80 bits, in 20 characters.
const KEY_BYTES: usize = 10;

/// Time for which Kubernetes keeps a Job that no executor removes. After a long weekend an executor still
/// finds how it ended.
const KEEP_SECONDS: u64 = 7 * 86_400;
/// Shortest time for which a Job is kept (JOB-3).
const KEEP_SECONDS_MIN: u64 = 3600;
/// Time after the attempt timeout at which Kubernetes ends a Job that no executor ended.
const DEADLINE_MARGIN: Duration = Duration::from_secs(60);

/// The reason why a payload is no valid Job.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub(crate) enum ManifestError {
    #[error("the payload is not the manifest of a Job in JSON: {0}")]
    Json(String),
    #[error("{field}: {problem}")]
    Field { field: String, problem: String },
    #[error(
        "metadata.namespace: this executor creates no Jobs in {namespace:?}, only in {allowed}: start it with --kube-namespace for that namespace, or give the schedule another pool"
    )]
    Namespace { namespace: String, allowed: String },
    #[error(
        "metadata.namespace: schedules of the namespace {of} may not create Jobs in {namespace:?}: leave the field out, or move the schedule"
    )]
    Unpaired { namespace: String, of: String },
}

impl ManifestError {
    /// Another executor may create Jobs in that namespace. No executor can mend the other errors.
    pub(crate) fn outcome(&self) -> Outcome {
        let failed = Outcome::failed(self.to_string());
        match self {
            Self::Json(_) | Self::Field { .. } => failed.non_retryable(),
            Self::Namespace { .. } | Self::Unpaired { .. } => failed,
        }
    }
}

/// A Job that is ready to be created.
#[derive(Clone, Debug)]
pub(crate) struct Manifest {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(super) run_key: String,
    /// The `metadata` of `job`.
    pub(super) metadata: Metadata,
    pub(crate) job: Value,
}

impl Manifest {
    /// Reads the payload of a run. If the scope leaves only one namespace, the manifest need not name it.
    pub(super) fn of(run: &RunContext, scope: &Scope) -> Result<Self, ManifestError> {
        let job: Value =
            serde_json::from_slice(&run.payload).map_err(|error| ManifestError::Json(error.to_string()))?;
        expect(&job, "apiVersion", "batch/v1")?;
        expect(&job, "kind", "Job")?;
        let namespace = namespace(&job, scope, run.run.namespace())?;
        Self::new(run, job, namespace, job_name(run))
    }

    /// Makes the Job of an attempt from a manifest. The name must follow from the run and the attempt alone (JOB-1).
    pub(crate) fn new(
        run: &RunContext,
        mut job: Value,
        namespace: String,
        name: String,
    ) -> Result<Self, ManifestError> {
        let run_key = run_key(run);
        forget_origin(&mut job);
        let ttl = complete(&mut job, run)?;
        let metadata = object(&mut job, "metadata", "metadata")?;
        metadata.remove("generateName");
        metadata.insert("name".to_owned(), name.as_str().into());
        metadata.insert("namespace".to_owned(), namespace.as_str().into());
        mark(metadata, "metadata", run, &run_key)?;
        if let Some(claim) = run.claim() {
            metadata["annotations"][CLAIM] = claim.to_string().into();
        }
        if let Some(seconds) = ttl {
            metadata["annotations"][TTL] = seconds.to_string().into();
        }
        let metadata =
            Metadata::deserialize(&job["metadata"]).map_err(|error| field("metadata", &error.to_string()))?;
        Ok(Self { namespace, name, run_key, metadata, job })
    }

    /// Returns true if a Job with this name belongs to this attempt. A CronJob may have made it for the same instant.
    pub(super) fn is_of(&self, job: &Job) -> bool {
        job.metadata.controller().is_some_and(|owner| self.metadata.is_owned_by(&owner.uid))
            || [RUN_KEY, ATTEMPT]
                .iter()
                .all(|label| job.metadata.labels.get(label) == self.metadata.labels.get(label))
    }
}

/// The name of the schedule that a Job or a pod belongs to. The labels lack names that do not fit a label.
pub(crate) fn schedule_of(metadata: &Metadata) -> Option<&str> {
    metadata.annotations.get(RUN)?.rsplit_once("/runs/").map(|(schedule, _)| schedule)
}

/// The uid of a run's schedule, with which its idempotency key begins.
pub(crate) fn schedule_uid(run: &RunContext) -> &str {
    run.idempotency_key.split('-').next().unwrap_or_default()
}

/// The key of a run in labels and names.
fn run_key(run: &RunContext) -> String {
    // The runs of one period share their key. The uid sets a run apart from those of another cluster, and of a former
    // schedule with the same name.
    let id = run.run.as_str().rsplit('/').next().unwrap_or_default();
    let digest = digest(&SHA256, format!("{}-{id}", schedule_uid(run)).as_bytes());
    digest.as_ref()[..KEY_BYTES].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The name of an attempt's Job (JOB-1). It begins with the schedule's name, for people.
pub(crate) fn job_name(run: &RunContext) -> String {
    let run_key = run_key(run);
    let allowed = |sign: char| if sign.is_ascii_alphanumeric() { sign.to_ascii_lowercase() } else { '-' };
    let prefix: String = run.run.schedule().chars().map(allowed).take(PREFIX_BYTES_MAX).collect();
    let prefix = prefix.trim_matches('-');
    // Some names in Kubernetes must not begin with a digit.
    let prefix = if prefix.starts_with(|sign: char| sign.is_ascii_alphabetic()) { prefix } else { "run" };
    format!("{prefix}-{run_key}-{}", run.attempt)
}

/// The namespace of the Job of a schedule in the namespace `of` (JOB-9).
fn namespace(job: &Value, scope: &Scope, of: &str) -> Result<String, ManifestError> {
    let allowed = scope.of(of);
    let named = match &job["metadata"]["namespace"] {
        Value::Null => None,
        Value::String(text) if text.is_empty() => None,
        Value::String(text) => Some(text.clone()),
        _other => return Err(field("metadata.namespace", "must be a string")),
    };
    match (named, allowed) {
        (Some(namespace), _) if allowed.contains(&namespace) => Ok(namespace),
        (Some(namespace), _) if matches!(scope, Scope::Paired(_)) => {
            Err(ManifestError::Unpaired { namespace, of: of.to_owned() })
        }
        (Some(namespace), _) => Err(ManifestError::Namespace { namespace, allowed: allowed.join(", ") }),
        (None, [only]) => Ok(only.clone()),
        (None, _) => Err(field(
            "metadata.namespace",
            &format!(
                "is missing, and this executor creates Jobs in {}: name one of them",
                allowed.join(", ")
            ),
        )),
    }
}

/// Removes the fields that tie a printed manifest to the Job from which it was printed.
fn forget_origin(job: &mut Value) {
    let has_own_selector = job["spec"]["manualSelector"] == true;
    let is_printed = !job["metadata"]["uid"].is_null();
    let mut remove = |pointer: &str, keys: &[&str]| {
        if let Some(Value::Object(object)) = job.pointer_mut(pointer) {
            object.retain(|key, _| !keys.contains(&key.as_str()));
        }
    };
    remove("", &["status"]);
    remove("/metadata", &SET_BY_THE_SERVER);
    remove("/metadata/labels", &[KEPT]);
    remove("/metadata/annotations", &[CLAIM, TTL]);
    if is_printed {
        // Kubernetes deletes a Job whose owner is gone.
        remove("/metadata", &["ownerReferences", "finalizers"]);
        remove("/metadata/annotations", &[crate::cronjob::ownership::CRON_JOB]);
    }
    if !has_own_selector {
        remove("/spec", &["selector"]);
        remove("/metadata/labels", &SELECTING);
        remove("/spec/template/metadata/labels", &SELECTING);
    }
}

/// Fills in missing fields, and gives the containers the run's variables. Returns the manifest's own
/// `ttlSecondsAfterFinished`.
fn complete(job: &mut Value, run: &RunContext) -> Result<Option<u64>, ManifestError> {
    let spec = present(job, "spec", "spec")?;
    // Kubernetes treats a field that is null as missing.
    spec.retain(|_, value| !value.is_null());
    if spec.get("suspend") == Some(&Value::Bool(true)) {
        return Err(field("spec.suspend", "is true: the Job would never begin; pause the schedule instead"));
    }
    // JOB-2. A limit for the whole Job would be an additional rule beside one for each index.
    if !spec.contains_key("backoffLimitPerIndex") {
        spec.entry("backoffLimit").or_insert(json!(0));
    }
    spec.entry("podReplacementPolicy").or_insert(json!("Failed"));
    let deadline = (run.time_left() + DEADLINE_MARGIN).as_secs();
    let own = whole(spec, "activeDeadlineSeconds")?.unwrap_or(u64::MAX);
    spec.insert("activeDeadlineSeconds".to_owned(), own.min(deadline).into());
    let keep = whole(spec, "ttlSecondsAfterFinished")?;
    let keep_seconds = keep.map_or(KEEP_SECONDS, |seconds| seconds.max(KEEP_SECONDS_MIN));
    spec.insert("ttlSecondsAfterFinished".to_owned(), keep_seconds.into());

    let template = spec.get_mut("template").ok_or_else(|| field("spec.template", "is missing"))?;
    let key = run_key(run);
    mark(object(template, "metadata", "spec.template.metadata")?, "spec.template.metadata", run, &key)?;
    let pod = present(template, "spec", "spec.template.spec")?;
    pod.retain(|_, value| !value.is_null());
    pod.entry("restartPolicy").or_insert(json!("Never"));
    if !matches!(pod.get("containers"), Some(Value::Array(containers)) if !containers.is_empty()) {
        return Err(field("spec.template.spec.containers", "is missing or empty"));
    }
    for kind in ["initContainers", "containers"] {
        let Some(containers) = pod.get_mut(kind) else { continue };
        let path = format!("spec.template.spec.{kind}");
        let containers = containers.as_array_mut().ok_or_else(|| field(&path, "is not a list"))?;
        for (index, container) in containers.iter_mut().enumerate() {
            tell(container, &format!("{path}[{index}]"), run)?;
        }
    }
    Ok(keep)
}

/// Puts the run's variables before those of the container, which can then refer to them:
/// `$(BELFRY_NOMINAL_TIME)`.
fn tell(container: &mut Value, path: &str, run: &RunContext) -> Result<(), ManifestError> {
    let container = container.as_object_mut().ok_or_else(|| field(path, "is not an object"))?;
    let given = match container.remove("env") {
        None | Some(Value::Null) => Vec::new(),
        Some(Value::Array(variables)) => variables,
        Some(_other) => return Err(field(&format!("{path}.env"), "is not a list")),
    };
    let told = run.variables();
    let is_ours = |variable: &Value| told.iter().any(|(name, _)| variable["name"] == *name);
    let given: Vec<_> = given.into_iter().filter(|variable| !is_ours(variable)).collect();
    // Kubernetes replaces `$(NAME)` in a value, also by a secret, and reads `$$` as `$`.
    let variables = told.iter().map(|(name, value)| json!({"name": name, "value": value.replace('$', "$$")}));
    container.insert("env".to_owned(), variables.chain(given).collect());
    Ok(())
}

/// Adds the labels and annotations that name the run.
fn mark(
    metadata: &mut Map<String, Value>,
    path: &str,
    run: &RunContext,
    run_key: &str,
) -> Result<(), ManifestError> {
    let (namespace, schedule) = (run.run.namespace(), belfry_schedule::each::declared(run.run.schedule()));
    let labels = object_in(metadata, "labels", &format!("{path}.labels"))?;
    labels.insert(RUN_KEY.to_owned(), run_key.into());
    labels.insert(ATTEMPT.to_owned(), run.attempt.to_string().into());
    for (label, value) in [(NAMESPACE, namespace), (SCHEDULE, schedule)] {
        if is_label_value(value) {
            labels.insert(label.to_owned(), value.into());
        }
    }
    let annotations = object_in(metadata, "annotations", &format!("{path}.annotations"))?;
    for (annotation, value) in [
        (RUN, run.run.to_string()),
        (NOMINAL_TIME, run.nominal_time.to_string()),
        (FENCING_TOKEN, run.fencing_token.to_string()),
        (IDEMPOTENCY_KEY, run.idempotency_key.clone()),
    ] {
        annotations.insert(annotation.to_owned(), value.into());
    }
    Ok(())
}

fn is_label_value(text: &str) -> bool {
    let is_end = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    let bytes = text.as_bytes();
    let allowed = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    bytes.len() <= LABEL_BYTES_MAX
        && is_end(bytes.first())
        && is_end(bytes.last())
        && bytes.iter().all(allowed)
}

fn field(field: &str, problem: &str) -> ManifestError {
    ManifestError::Field { field: field.to_owned(), problem: problem.to_owned() }
}

fn expect(job: &Value, key: &str, expected: &str) -> Result<(), ManifestError> {
    match job.get(key) {
        Some(Value::String(text)) if text == expected => Ok(()),
        Some(other) => Err(field(key, &format!("is {other}, not {expected:?}"))),
        None => Err(field(key, &format!("is missing: write {expected:?}"))),
    }
}

fn whole(spec: &Map<String, Value>, key: &str) -> Result<Option<u64>, ManifestError> {
    match spec.get(key) {
        None | Some(Value::Null) => Ok(None),
        Some(value) => match value.as_u64() {
            Some(seconds) => Ok(Some(seconds)),
            None => Err(field(&format!("spec.{key}"), &format!("is {value}, not a whole number of seconds"))),
        },
    }
}

/// An object that must exist.
fn present<'a>(
    value: &'a mut Value,
    key: &str,
    path: &str,
) -> Result<&'a mut Map<String, Value>, ManifestError> {
    match value.get_mut(key) {
        Some(Value::Object(object)) => Ok(object),
        Some(_other) => Err(field(path, "is not an object")),
        None => Err(field(path, "is missing")),
    }
}

/// An object, which is created if it is missing.
fn object<'a>(
    value: &'a mut Value,
    key: &str,
    path: &str,
) -> Result<&'a mut Map<String, Value>, ManifestError> {
    let parent = path.strip_suffix(key).unwrap_or_default().trim_end_matches('.');
    object_in(value.as_object_mut().ok_or_else(|| field(parent, "is not an object"))?, key, path)
}

fn object_in<'a>(
    parent: &'a mut Map<String, Value>,
    key: &str,
    path: &str,
) -> Result<&'a mut Map<String, Value>, ManifestError> {
    let value = parent.entry(key).or_insert(Value::Null);
    if value.is_null() {
        *value = json!({});
    }
    value.as_object_mut().ok_or_else(|| field(path, "is not an object"))
}

#[cfg(test)]
mod tests {
    use belfry_sdk::executor::RunName;

    use super::*;

    fn run(schedule: &str, payload: &Value) -> RunContext {
        let name = RunName::parse(format!("namespaces/shop/schedules/{schedule}/runs/r")).unwrap();
        RunContext::for_trial(name, payload.to_string())
    }

    fn job(spec: Value) -> Value {
        json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"generateName": "report-"}, "spec": spec})
    }

    fn apps() -> Scope {
        Scope::Open(vec!["apps".to_owned()])
    }

    fn smallest() -> Value {
        job(json!({"template": {"spec": {"containers": [{"name": "a", "image": "a:1"}]}}}))
    }

    fn made(payload: &Value) -> Result<Manifest, String> {
        Manifest::of(&run("report", payload), &apps()).map_err(|error| error.to_string())
    }

    #[test]
    fn job_1_the_name_is_that_of_the_attempt_and_a_label() {
        let name = |schedule: &str, attempt: u32| {
            let mut run = run(schedule, &smallest());
            run.attempt = attempt;
            Manifest::of(&run, &apps()).unwrap().name
        };
        assert_eq!(name("report", 1), name("report", 1));
        assert_ne!(name("report", 1), name("report", 2));
        assert_ne!(name("report", 1), name("Report", 1));
        assert!(name("report", 1).starts_with("report-") && name("report", 1).ends_with("-1"));
        for schedule in ["7_Days..of-Work", "-", "_._", &"x".repeat(300), "完了"] {
            let name = name(schedule, u32::MAX);
            let fits = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
            assert!(name.len() <= LABEL_BYTES_MAX - 6 && name.bytes().all(fits), "{name}");
            assert!(
                name.starts_with(|sign: char| sign.is_ascii_lowercase()) && !name.contains("--"),
                "{name}"
            );
        }
    }

    #[test]
    fn job_2_kubernetes_starts_nothing_again_unless_the_manifest_says_so() {
        let made_job = made(&smallest()).unwrap().job;
        assert_eq!(made_job["spec"]["backoffLimit"], 0);
        assert_eq!(made_job["spec"]["podReplacementPolicy"], "Failed");
        assert_eq!(made_job["spec"]["template"]["spec"]["restartPolicy"], "Never");
        let mut with_nulls = smallest();
        for field in ["backoffLimit", "backoffLimitPerIndex", "podReplacementPolicy"] {
            with_nulls["spec"][field] = Value::Null;
        }
        for field in ["restartPolicy", "initContainers"] {
            with_nulls["spec"]["template"]["spec"][field] = Value::Null;
        }
        let made_of_nulls = made(&with_nulls).unwrap().job;
        for field in [
            "/backoffLimit",
            "/backoffLimitPerIndex",
            "/podReplacementPolicy",
            "/template/spec/restartPolicy",
        ] {
            assert_eq!(made_of_nulls["spec"].pointer(field), made_job["spec"].pointer(field), "{field}");
        }
        let mut own = smallest();
        own["spec"]["backoffLimit"] = json!(2);
        own["spec"]["template"]["spec"]["restartPolicy"] = json!("OnFailure");
        let made_job = made(&own).unwrap().job;
        assert_eq!(made_job["spec"]["backoffLimit"], 2);
        assert_eq!(made_job["spec"]["template"]["spec"]["restartPolicy"], "OnFailure");
    }

    #[test]
    fn job_3_a_job_stays_for_an_hour_at_least() {
        for (given, kept) in [(None, KEEP_SECONDS), (Some(0), 3600), (Some(7200), 7200)] {
            let mut own = smallest();
            if let Some(given) = given {
                own["spec"]["ttlSecondsAfterFinished"] = json!(given);
            }
            let manifest = made(&own).unwrap();
            assert_eq!(manifest.job["spec"]["ttlSecondsAfterFinished"], kept);
            assert_eq!(
                manifest.metadata.annotations.get(TTL),
                given.map(|given| given.to_string()).as_deref()
            );
        }
    }

    #[test]
    fn the_containers_are_told_of_the_run() {
        let mut own = smallest();
        let env = json!([{"name": "WHEN", "value": "$(BELFRY_NOMINAL_TIME)"}, {"name": "BELFRY_RUN", "value": "forged"}]);
        own["spec"]["template"]["spec"]["containers"][0]["env"] = env;
        own["spec"]["template"]["spec"]["initContainers"] = json!([{"name": "before"}]);
        let run = run("report@eu", &own).with_param("note", "$(PASSWORD)");
        let job = Manifest::of(&run, &apps()).unwrap().job;
        let pod = &job["spec"]["template"]["spec"];
        let told = run.variables().len();
        assert_eq!(
            pod["containers"][0]["env"][told - 1],
            json!({"name": "BELFRY_PARAM_NOTE", "value": "$$(PASSWORD)"})
        );
        assert_eq!(pod["initContainers"][0]["env"].as_array().unwrap().len(), told);
        let env = pod["containers"][0]["env"].as_array().unwrap();
        assert_eq!((env.len(), &env[0]["value"]), (told + 1, &json!(run.run.as_str())));
        assert_eq!(env[told]["name"], "WHEN");
        for metadata in [&job["metadata"], &job["spec"]["template"]["metadata"]] {
            assert_eq!(metadata["labels"]["belfry/schedule"], "report");
            assert_eq!(metadata["annotations"]["belfry/run"], run.run.as_str());
            assert_eq!(metadata["annotations"]["belfry/fencing-token"], "1");
        }
    }

    #[test]
    fn bad_payloads_name_the_field() {
        let with = |path: &str, value: Value| {
            let mut own = smallest();
            *own.pointer_mut(path).unwrap() = value;
            made(&own).unwrap_err()
        };
        for (error, words) in [
            (made(&json!("text")).unwrap_err(), "apiVersion: is missing: write \"batch/v1\""),
            (with("/kind", json!("CronJob")), "kind: is \"CronJob\", not \"Job\""),
            (with("/metadata", json!(7)), "metadata: is not an object"),
            (with("/spec", json!([])), "spec: is not an object"),
            (with("/spec/template", json!({})), "spec.template.spec: is missing"),
            (with("/spec/template", json!(1)), "spec.template: is not an object"),
            (
                with("/spec/template/spec/containers", json!([])),
                "spec.template.spec.containers: is missing or empty",
            ),
            (
                with("/spec/template/spec/containers/0", json!(1)),
                "spec.template.spec.containers[0]: is not an object",
            ),
            (made(&job(json!({"suspend": true}))).unwrap_err(), "spec.suspend: is true"),
            (
                made(&job(json!({"activeDeadlineSeconds": "1h"}))).unwrap_err(),
                "spec.activeDeadlineSeconds: is \"1h\"",
            ),
        ] {
            assert!(error.starts_with(words), "{error}");
        }
        let error = Manifest::of(&run("s", &json!(null)), &apps()).unwrap_err().to_string();
        assert!(error.starts_with("apiVersion: "), "{error}");
    }

    #[test]
    fn jobs_are_created_only_where_the_executor_may() {
        let allowed = Scope::Open(vec!["apps".to_owned(), "batch".to_owned()]);
        let of = |namespace: Value| {
            let mut own = smallest();
            own["metadata"]["namespace"] = namespace;
            Manifest::of(&run("s", &own), &allowed)
                .map(|manifest| manifest.namespace)
                .map_err(|error| error.to_string())
        };
        assert_eq!(of(json!("batch")).unwrap(), "batch");
        assert!(
            of(json!("kube-system"))
                .unwrap_err()
                .contains("only in apps, batch: start it with --kube-namespace")
        );
        assert!(of(Value::Null).unwrap_err().contains("name one of them"));
        assert_eq!(made(&smallest()).unwrap().namespace, "apps");
    }

    #[test]
    fn job_9_a_paired_schedule_has_one_namespace() {
        let pairs = [("shop", "shop-prod"), ("billing", "billing")];
        let scope = Scope::Paired(pairs.map(|(of, to)| (of.to_owned(), to.to_owned())).into());
        let of = |named: Value| {
            let mut own = smallest();
            own["metadata"]["namespace"] = named;
            Manifest::of(&run("s", &own), &scope).map(|manifest| manifest.namespace)
        };
        for named in [Value::Null, json!("shop-prod")] {
            assert_eq!(of(named).unwrap(), "shop-prod");
        }
        for named in ["billing", "shop"] {
            assert!(matches!(of(json!(named)), Err(ManifestError::Unpaired { .. })), "{named}");
        }
    }

    #[test]
    fn only_a_job_of_the_same_attempt_is_taken_for_its_own() {
        let manifest = made(&smallest()).unwrap();
        let mut there: Job = serde_json::from_value(manifest.job.clone()).unwrap();
        assert!(manifest.is_of(&there));
        there.metadata.labels = [(RUN_KEY, manifest.run_key.as_str()), (ATTEMPT, "2")].into_iter().collect();
        assert!(!manifest.is_of(&there));
        assert!(!manifest.is_of(&Job::default()));
    }
}
