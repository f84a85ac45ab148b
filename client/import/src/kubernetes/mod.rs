//! `belfry import kubernetes`: reads CronJobs as drafts, from manifests or from the output of `kubectl get
//! cronjobs -A -o yaml`.

pub(super) mod adopted;
mod template;
mod validate;
mod variables;
mod yaml;

use std::path::Path;

use belfry_files::Excess;
use belfry_sdk::pb;
use belfry_timing::TimeZone;
use belfry_timing::foreign::robfig::{Seconds, split_zone};
use clap::Args;
use serde_json::Value;

use self::template::Template;
use self::validate::missing;
use self::yaml::Fault;
use super::document::Node;
use super::go_schedule::{GoSchedule, Zone};
use super::plan::{Draft, Rejected, Remarks};
use super::{Found, ImportArgs, Origin, input, zone};
use crate::ImportError;

/// The origin of imported CronJobs.
pub const ORIGIN: Origin = Origin {
    name: "kubernetes",
    nothing: "the input has no CronJob: `kubectl get cronjobs -A -o yaml` prints them",
    has_names: true,
    is_of_a_host: false,
    paths: &[
        "timing",
        "target",
        "description",
        "policies.overlap_policy",
        "policies.start_deadline",
        "policies.attempt_timeout",
        "policies.retry",
        "history",
    ],
};

/// The API server's defaults for the history: three successful Jobs and one that failed.
const HISTORY_DEFAULT: (u64, u64) = (3, 1);
/// Most concurrent runs that a schedule may have in Belfry.
const RUNNING_MAX: u32 = 100;
/// The period of the CronJob controller. A shorter deadline may pass between two of its looks.
const CONTROLLER_PERIOD_SECONDS: u64 = 10;

/// The options of [`read`].
#[derive(Debug, Args)]
pub struct KubernetesArgs {
    /// CronJobs in YAML or JSON, also lists and several documents: files, folders of them, or `-` for stdin.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<String>,
    /// The handler of the runs: `job` creates a Job for each run, by `belfry executor --jobs`; `handler=NAME`
    /// gives the Job's manifest to a handler of yours; `command` runs the container's command on the
    /// executors' machines.
    #[arg(long, value_name = "TARGET", default_value = "job", value_parser = TargetChoice::parse)]
    target: TargetChoice,
    /// Zone of CronJobs without timeZone: that of the controller manager, mostly UTC.
    #[arg(long, visible_alias = "tz", value_name = "ZONE")]
    assume_tz: Option<String>,
    /// The options of every import.
    #[command(flatten)]
    pub import: ImportArgs,
}

/// The target for the pod of a CronJob.
#[derive(Clone, Debug, PartialEq, Eq)]
enum TargetChoice {
    Job,
    Command,
    Handler(String),
}

impl TargetChoice {
    fn parse(text: &str) -> Result<Self, String> {
        match (text, text.strip_prefix("handler=")) {
            ("job", _) => Ok(Self::Job),
            ("command", _) => Ok(Self::Command),
            (_, Some(handler)) if !handler.is_empty() => Ok(Self::Handler(handler.to_owned())),
            _other => Err("write job, command or handler=NAME".to_owned()),
        }
    }
}

/// Reads the CronJobs that the options name.
pub fn read(namespace: &str, args: &KubernetesArgs) -> Result<Found, ImportError> {
    let assumed = zone(args.assume_tz.as_deref())?;
    let reader = Reader { args, namespace, assumed: assumed.as_ref().map(TimeZone::name) };
    let mut files = Vec::new();
    for given in &args.files {
        let is_manifest = |file: &String| [".yaml", ".yml", ".json"].iter().any(|end| file.ends_with(end));
        match input::files_of(given)? {
            Some(inside) => {
                files.extend(inside.iter().map(|file| file.display().to_string()).filter(is_manifest))
            }
            None => files.push(given.clone()),
        }
    }
    let mut found = Found::default();
    for file in &files {
        let of = if files == args.files[..1] { String::new() } else { format!("{file} ") };
        let read = reader.read(&belfry_files::read_yaml(Path::new(file))?, &of, found);
        found = read.map_err(|excess| ImportError::usage(format!("{file}: {excess}")))?;
    }
    Ok(found)
}

struct Reader<'a> {
    args: &'a KubernetesArgs,
    /// The namespace of the command line.
    namespace: &'a str,
    /// The controller manager's zone, if it was given.
    assumed: Option<&'a str>,
}

impl Reader<'_> {
    /// Adds the CronJobs of a text. `of` stands in front of their places.
    fn read(&self, text: &str, of: &str, mut found: Found) -> Result<Found, Excess> {
        for (index, document) in yaml::documents(text)?.enumerate() {
            let place = format!("{of}document {}", index + 1);
            let (reason, is_last) = match document {
                Ok(value) => {
                    self.object(&value, "", &place, &mut found);
                    continue;
                }
                Err(Fault::Twice(key)) => {
                    (format!("has the key `{key}` twice, with different values"), false)
                }
                Err(Fault::Syntax(why)) => {
                    (format!("is not valid YAML or JSON: {why}; the rest of the input was not read"), true)
                }
            };
            found.rejected.push(Rejected { place, text: "the document".to_owned(), reason });
            if is_last {
                break;
            }
        }
        Ok(found)
    }

    /// Reads a manifest or a list. `usual` is the kind of a manifest that names none.
    fn object(&self, value: &Value, usual: &str, place: &str, found: &mut Found) {
        let kind = value.get("kind").and_then(Value::as_str).unwrap_or(usual);
        let listed = kind.strip_suffix("List");
        let items = value.as_array().or_else(|| listed.and(value.get("items")?.as_array()));
        if let Some(items) = items {
            for (index, item) in items.iter().enumerate() {
                // Items of a CronJobList need not name their kind.
                self.object(item, listed.unwrap_or_default(), &format!("{place} item {}", index + 1), found);
            }
        } else if kind == "CronJob" {
            self.cron_job(&Node::root(value), place, found);
        } else if !value.is_null() {
            let inside = validate::cron_jobs_inside(value);
            if inside.is_empty() {
                found.remarks.push(passed_over(place, kind));
            }
            let reason = match kind {
                "Template" => "is inside a Template: import what `oc process -f FILE` prints",
                _other => "is inside another object: import what `kubectl get cronjobs -A -o yaml` prints",
            };
            found.rejected.extend(inside.into_iter().map(|one| rejected(one, place, reason.to_owned())));
        }
    }

    fn cron_job(&self, node: &Node<'_>, place: &str, found: &mut Found) {
        match self.draft(node, place) {
            Ok(draft) => found.drafts.push(draft),
            Err(reason) => found.rejected.push(rejected(node.value(), place, reason)),
        }
    }

    fn draft(&self, node: &Node<'_>, place: &str) -> Result<Draft, String> {
        validate::group(node)?;
        let metadata = node.get("metadata").ok_or_else(|| missing(node, "metadata"))?;
        let short = metadata.non_empty("name")?.ok_or_else(|| missing(&metadata, "name"))?;
        // A namespace on the command line applies to all CronJobs.
        let namespace = match (self.namespace, metadata.non_empty("namespace")?) {
            ("default", Some(namespace)) => namespace,
            (chosen, _) => chosen,
        };
        let name = self.args.import.name(namespace, short)?;
        let spec = node.get("spec").ok_or_else(|| missing(node, "spec"))?;
        let mut remarks = Remarks::default();

        let expression = spec.non_empty("schedule")?.ok_or_else(|| missing(&spec, "schedule"))?;
        if expression.contains("{{") {
            return Err(format!(
                "spec.schedule: `{expression}` is a template: import what `helm template` prints"
            ));
        }
        let unknown = "without spec.timeZone, Kubernetes uses the controller manager's zone: assuming UTC; set it with --assume-tz";
        let when = when(node, &spec, expression, (self.assumed, unknown), &mut remarks)?;
        if self.assumed.is_some() && spec.non_empty("timeZone")?.or(split_zone(expression).0).is_none() {
            let last = node.value()["status"]["lastScheduleTime"].as_str();
            let last = last.and_then(|last| belfry_timing::parse_time(last, &TimeZone::utc()).ok());
            when.check_zone("status.lastScheduleTime", last, &mut remarks);
        }
        let template = Template::read(&spec, &mut remarks)?;
        let mut schedule = match &self.args.target {
            TargetChoice::Job => template.job(metadata.non_empty("namespace")?, short, &mut remarks)?,
            TargetChoice::Command => template.command(&mut remarks)?,
            TargetChoice::Handler(handler) => template.handler(handler, namespace, short, &mut remarks),
        };
        let policies = schedule.policies.get_or_insert_default();
        overlap(&spec, policies, &mut remarks)?;
        policies.start_deadline = start_deadline(&spec, &mut remarks)?;
        template.attempt_timeout(self.args.import.attempt_timeout, policies, &mut remarks)?;
        schedule.history = history(&spec, &mut remarks)?;
        schedule.labels = metadata.pairs("labels")?.into_iter().collect();
        schedule.description = description(&metadata)?;
        schedule.pool = self.args.import.pool.clone();
        let pause = spec.flag("suspend")?.then(|| "suspended in Kubernetes".to_owned());
        remarks.not_carried.extend(spec.besides(&KNOWN));
        Ok(Draft {
            place: place.to_owned(),
            name,
            identity: None,
            expression: expression.to_owned(),
            what: template.in_words(),
            schedule: Box::new(schedule),
            when,
            remarks,
            pause,
        })
    }
}

/// Translates the timing. Without a zone it takes `assumed`, or else UTC with the remark `unknown`.
fn when(
    node: &Node<'_>,
    spec: &Node<'_>,
    text: &str,
    (assumed, unknown): (Option<&str>, &str),
    remarks: &mut Remarks,
) -> Result<super::plan::When, String> {
    let (in_text, rest) = split_zone(text);
    let zone = match (spec.non_empty("timeZone")?, in_text) {
        (Some(_), Some(_)) => {
            return Err(
                "spec.timeZone: the schedule names a zone too; Kubernetes refuses both together: remove one"
                    .to_owned(),
            );
        }
        (Some(zone), None) => Zone::Known(zone),
        (None, Some(zone)) => {
            remarks.note("the zone in front of the schedule is the schedule's time zone here");
            Zone::Known(zone)
        }
        (None, None) => assumed.map_or(Zone::Machine, Zone::Known),
    };
    let anchor = anchor(node)?;
    let schedule = GoSchedule { field: "spec.schedule", text: rest, seconds: Seconds::None, anchor };
    schedule.when(&zone, unknown, remarks)
}

fn description(metadata: &Node<'_>) -> Result<String, String> {
    let Some(annotations) = metadata.get("annotations") else { return Ok(String::new()) };
    Ok(annotations.text("kubernetes.io/description")?.unwrap_or_default().to_owned())
}

const KNOWN: [&str; 8] = [
    "schedule",
    "timeZone",
    "startingDeadlineSeconds",
    "concurrencyPolicy",
    "suspend",
    "jobTemplate",
    "successfulJobsHistoryLimit",
    "failedJobsHistoryLimit",
];

fn rejected(cron_job: &Value, place: &str, reason: String) -> Rejected {
    let text = cron_job["metadata"]["name"].as_str().unwrap_or("a CronJob without a name").to_owned();
    Rejected { place: place.to_owned(), text, reason }
}

fn passed_over(place: &str, kind: &str) -> String {
    match kind {
        "" => format!("{place}: ignored: it has no `kind`, so it is not a Kubernetes manifest"),
        kind => format!("{place}: ignored: {kind:?} is not a CronJob"),
    }
}

/// The anchor of `@every`: the last scheduled time, or the creation.
fn anchor(node: &Node<'_>) -> Result<Option<i64>, String> {
    let last = match node.get("status") {
        Some(status) => status.non_empty("lastScheduleTime")?,
        None => None,
    };
    let created = match node.get("metadata") {
        Some(metadata) => metadata.non_empty("creationTimestamp")?,
        None => None,
    };
    let Some(text) = last.or(created) else { return Ok(None) };
    let time = belfry_timing::parse_time(text, &TimeZone::utc());
    time.map(Some).map_err(|error| format!("the time that `@every` counts from: {error}"))
}

fn overlap(spec: &Node<'_>, policies: &mut pb::Policies, remarks: &mut Remarks) -> Result<(), String> {
    match spec.text("concurrencyPolicy")?.unwrap_or("Allow") {
        "Allow" | "" => {
            policies.set_overlap_policy(pb::OverlapPolicy::Allow);
            policies.overlap_limit = RUNNING_MAX;
            remarks.note(format!("concurrencyPolicy Allow: at most {RUNNING_MAX} runs at once here"));
        }
        "Forbid" => {
            policies.set_overlap_policy(pb::OverlapPolicy::HoldOne);
            remarks.note("concurrencyPolicy Forbid lets the latest instant wait while a run is running, and so does HOLD_ONE");
        }
        "Replace" => policies.set_overlap_policy(pb::OverlapPolicy::CancelRunning),
        other => {
            return Err(format!("spec.concurrencyPolicy: `{other}` is not one of Allow, Forbid and Replace"));
        }
    }
    Ok(())
}

/// Translates the start deadline. Kubernetes starts at most the latest missed instant, and only within the
/// deadline: COALESCE with a start deadline.
fn start_deadline(spec: &Node<'_>, remarks: &mut Remarks) -> Result<Option<prost_types::Duration>, String> {
    let Some(seconds) = spec.whole("startingDeadlineSeconds")? else { return Ok(None) };
    if seconds == 0 {
        return Err(
            "spec.startingDeadlineSeconds: with 0 nothing ever starts: remove it or give it time".to_owned()
        );
    }
    if seconds < CONTROLLER_PERIOD_SECONDS {
        remarks.note(
            "startingDeadlineSeconds below 10 may keep Kubernetes from starting anything; here it is exact",
        );
    }
    let deadline = std::time::Duration::from_secs(seconds.min(template::LONGEST_SECONDS));
    if seconds > template::LONGEST_SECONDS {
        remarks.change("spec.startingDeadlineSeconds", "is longer than the 30 days possible here");
    }
    Ok(Some(belfry_schedule::duration(deadline)))
}

fn history(spec: &Node<'_>, remarks: &mut Remarks) -> Result<Option<pb::History>, String> {
    let kept = (spec.whole("successfulJobsHistoryLimit")?, spec.whole("failedJobsHistoryLimit")?);
    let kept = (kept.0.unwrap_or(HISTORY_DEFAULT.0), kept.1.unwrap_or(HISTORY_DEFAULT.1));
    if kept == HISTORY_DEFAULT {
        return Ok(None);
    }
    match kept.0.saturating_add(kept.1) {
        0 => {
            remarks.note("history limits of 0: the ledger keeps rows as the cluster's retention says");
            Ok(None)
        }
        count => {
            remarks.note("the history limits are one count here, of rows of every kind");
            let keep_count = u32::try_from(count).unwrap_or(u32::MAX);
            Ok(Some(pb::History { keep_for: None, keep_count }))
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use proptest::prelude::*;

    use super::*;

    const CRON_JOBS: &str = include_str!("../../../cli/tests/data/import/cronjobs.yaml");

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: KubernetesArgs,
    }

    fn read(text: &str, flags: &[&str]) -> Found {
        let line = Line::parse_from([&["belfry", "-"], flags].concat());
        Reader { args: &line.args, namespace: "default", assumed: Some("UTC") }
            .read(text, "", Found::default())
            .unwrap()
    }

    fn draft(name: &str, flags: &[&str]) -> Draft {
        let drafts = read(CRON_JOBS, flags).drafts;
        drafts.into_iter().find(|draft| draft.name.ends_with(&format!("/{name}"))).unwrap()
    }

    fn payload(draft: &Draft) -> Value {
        match draft.schedule.target.clone().unwrap().target {
            Some(pb::target::Target::Handler(handler)) if handler.handler == "job" => {
                serde_json::from_slice(&handler.payload).unwrap()
            }
            other => panic!("{other:?}"),
        }
    }

    fn seconds(duration: Option<prost_types::Duration>) -> Option<i64> {
        duration.map(|duration| duration.seconds)
    }

    #[test]
    fn a_container_with_a_command_becomes_a_command() {
        let draft = draft("nightly-dump", &["--target", "command"]);
        assert_eq!(draft.name, "namespaces/default/schedules/nightly-dump");
        let policies = draft.schedule.policies.unwrap();
        assert_eq!(policies.overlap_policy(), pb::OverlapPolicy::HoldOne);
        assert_eq!(seconds(policies.start_deadline), Some(3600));
        assert_eq!(seconds(policies.attempt_timeout), Some(7200));
        let retry = policies.retry.unwrap();
        assert_eq!((retry.max_attempts, seconds(retry.max_backoff)), (3, Some(360)));
        assert_eq!(draft.schedule.history.unwrap().keep_count, 15);
        let Some(pb::target::Target::Command(command)) = draft.schedule.target.unwrap().target else {
            panic!("not a command");
        };
        assert_eq!(command.argv, ["/bin/dump", "--full", "--to=backups"]);
        assert_eq!((command.environment["BUCKET"].as_str(), command.environment.len()), ("backups", 1));
        assert_eq!(command.working_directory, "/work");
    }

    #[test]
    fn a_handler_is_given_the_manifest_of_the_job() {
        let draft = draft("eu-every-other-day", &["--target", "handler=k8s", "--prefix", "eu-"]);
        assert_eq!(draft.name, "namespaces/reports/schedules/eu-every-other-day");
        assert_eq!(draft.pause.as_deref(), Some("suspended in Kubernetes"));
        assert_eq!(draft.schedule.description, "Numbers for the board");
        assert_eq!(draft.schedule.labels["app.kubernetes.io/name"], "reports");
        assert_eq!(draft.schedule.policies.as_ref().unwrap().overlap_limit, 100);
        assert_eq!((draft.schedule.history, draft.remarks.not_carried.len()), (None, 0));
        let Some(pb::target::Target::Handler(handler)) = draft.schedule.target.unwrap().target else {
            panic!("not a handler");
        };
        let payload: Value = serde_json::from_slice(&handler.payload).unwrap();
        assert_eq!(payload["metadata"]["namespace"], "reports");
        assert_eq!(payload["metadata"]["generateName"], "every-other-day-");
        assert_eq!(payload["spec"]["template"]["spec"]["containers"][0]["image"], "report:1");
    }

    #[test]
    fn a_job_is_retried_here_and_not_there() {
        let without_deadline = CRON_JOBS.replace("activeDeadlineSeconds: 7200", "");
        let dump = read(&without_deadline, &[]).drafts.remove(0);
        assert_eq!(dump.schedule.policies.as_ref().unwrap().retry.as_ref().unwrap().max_attempts, 3);
        assert_eq!(payload(&dump)["spec"]["backoffLimit"], 0);
        assert_eq!(payload(&dump)["spec"]["template"]["spec"]["restartPolicy"], "Never");
        assert_eq!(payload(&dump)["metadata"]["namespace"], Value::Null, "the executor knows where");
        assert_eq!(payload(&draft("every-other-day", &[]))["metadata"]["namespace"], "reports");

        let several = without_deadline.replace("backoffLimit: 2", "backoffLimit: 2\n      completions: 5");
        let drafts = read(&several, &[]).drafts;
        assert_eq!(payload(&drafts[0])["spec"]["backoffLimit"], 2);
        assert_eq!(drafts[0].schedule.policies.as_ref().unwrap().retry, None);
        let without_limit = without_deadline.replace("backoffLimit: 2", "completions: 5");
        assert_eq!(payload(&read(&without_limit, &[]).drafts[0])["spec"]["backoffLimit"], 6);
    }

    #[test]
    fn a_deadline_ends_all_tries_of_its_job() {
        let text = CRON_JOBS.replacen("restartPolicy: Never", "restartPolicy: OnFailure", 1);
        for (text, limit) in [(text.clone(), 2), (text.replace("backoffLimit: 2", ""), 6)] {
            let dump = read(&text, &[]).drafts.remove(0);
            let (policies, job) = (dump.schedule.policies.clone().unwrap(), &payload(&dump)["spec"]);
            assert_eq!((policies.retry, seconds(policies.attempt_timeout)), (None, Some(7200)));
            assert_eq!((&job["backoffLimit"], &job["activeDeadlineSeconds"]), (&limit.into(), &7200.into()));
            assert_eq!(job["template"]["spec"]["restartPolicy"], "OnFailure");
            assert_eq!(dump.remarks.changes, []);
        }
        let changes = draft("nightly-dump", &["--target", "command"]).remarks.changes;
        assert!(changes.iter().any(|change| change.field == "activeDeadlineSeconds"), "{changes:?}");
    }

    const WHOLE: &str = "{apiVersion: batch/v1, kind: CronJob, metadata: {name: a}, spec: {schedule: '@daily', \
        jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: 'i:1'}]}}}}}}";

    #[test]
    fn a_cron_job_that_kubernetes_would_refuse_is_not_imported() {
        assert_eq!(read(WHOLE, &[]).drafts[0].remarks.changes, []);
        for (right, wrong, expected) in [
            (
                ", image: 'i:1'",
                "",
                "containers[0].image: is missing; if this is a patch, import what `kubectl kustomize",
            ),
            ("name: c, ", "", "containers[0].name: is missing; if this is a patch"),
            ("schedule: '@daily', ", "", "spec.schedule: is missing; if this is a patch"),
            ("jobTemplate", "other", "spec.jobTemplate: is missing; if this is a patch"),
            ("containers", "initContainers: [{name: b}], containers", "initContainers[0].image: is missing"),
            ("i:1", "${IMAGE}", "image: `${IMAGE}` is not the name of an image"),
            ("i:1", "i:{{ .Values.tag }}", "image: `i:{{ .Values.tag }}` is not the name of an image"),
            (
                "name: c",
                "name: c, env: [{name: PORT, value: 80}]",
                "env[0].value: must be a string: put 80 in quotes",
            ),
            ("name: c", "name: c, args: [--force, yes]", "args[1]: must be a string"),
            ("name: c", "name: c, command: sleep", "command: must be a list"),
            ("template: {", "template: {metadata: {labels: {v: 1.0}}, ", "labels.v: must be a string"),
            ("Never", "Always", "restartPolicy: must be Never or OnFailure"),
            (
                "batch/v1",
                "apps.example.org/v1",
                "apiVersion: `apps.example.org/v1` is not Kubernetes' own CronJob",
            ),
        ] {
            let found = read(&WHOLE.replace(right, wrong), &[]);
            assert!(found.drafts.is_empty(), "{wrong}");
            assert!(found.rejected[0].reason.contains(expected), "{:?}", found.rejected);
        }
        // A patch of the schedule and the image lacks only this.
        let patch = read(&WHOLE.replace("restartPolicy: Never, ", ""), &[]).drafts.remove(0);
        assert!(patch.remarks.changes[0].meaning.contains("kubectl kustomize"), "{:?}", patch.remarks);
    }

    #[test]
    fn cron_jobs_in_lists_are_read_and_those_in_other_objects_are_named() {
        let bare = WHOLE.replace("apiVersion: batch/v1, kind: CronJob, ", "");
        let text = format!(
            "{{kind: List, items: [{{kind: CronJobList, items: [{bare}]}}]}}\n---\n[{WHOLE}]\n---\n\
             {{kind: Template, objects: [{WHOLE}]}}\n---\n{{kind: Policy, spec: {{rules: [{{object: {WHOLE}}}]}}}}\n---\n\
             {{kind: Job, metadata: {{ownerReferences: [{{kind: CronJob, name: a}}]}}}}"
        );
        let found = read(&text, &[]);
        let places: Vec<_> = found.drafts.iter().map(|draft| draft.place.as_str()).collect();
        assert_eq!(places, ["document 1 item 1 item 1", "document 2 item 1"]);
        let [template, policy] = &found.rejected[..] else { panic!("{:?}", found.rejected) };
        assert!(template.text == "a" && template.reason.contains("`oc process"), "{template:?}");
        assert!(
            policy.place == "document 4" && policy.reason.contains("inside another object"),
            "{policy:?}"
        );
        assert_eq!(found.remarks, ["document 5: ignored: \"Job\" is not a CronJob"]);
    }

    #[test]
    fn the_reading_goes_on_after_a_repeated_key() {
        let found = read(&format!("{}\n---\n{WHOLE}", WHOLE.replace("name: a", "name: a, name: b")), &[]);
        assert_eq!(found.rejected[0].reason, "has the key `name` twice, with different values");
        assert_eq!(found.drafts[0].place, "document 2");
    }

    #[test]
    fn a_broken_document_ends_the_reading_with_its_place() {
        let found = read("kind: Secret\n---\nkind: [\n---\nkind: CronJob\n", &[]);
        assert_eq!((found.remarks.len(), found.rejected.len()), (1, 1));
        assert_eq!(found.rejected[0].place, "document 2");
        assert!(
            found.rejected[0].reason.ends_with("the rest of the input was not read"),
            "{:?}",
            found.rejected
        );
    }

    #[test]
    fn anchors_and_merges_are_carried_out() {
        let text = "common: &common {schedule: '@daily', timeZone: UTC, jobTemplate: {spec: {template: {spec: \
                    {containers: [{name: a, image: a, command: [a]}]}}}}}\nkind: CronJob\nmetadata: {name: a}\nspec: {<<: *common}\n";
        let found = read(text, &["--target", "command"]);
        assert_eq!((found.drafts.len(), found.rejected.as_slice()), (1, &[][..]));
    }

    proptest! {
        /// Damaged input, in the text or in a value, gives a reason and no panic.
        #[test]
        fn no_input_panics(text in ".{0,200}", at in 0..CRON_JOBS.len(), length in 0..40_usize) {
            read(&text, &[]);
            let (start, end) = (CRON_JOBS.floor_char_boundary(at), CRON_JOBS.floor_char_boundary(at + length));
            let damaged = format!("{}{text}{}", &CRON_JOBS[..start], &CRON_JOBS[end..]);
            read(&damaged, &["--target", "command"]);
            read(&damaged.replace(&text, ""), &["--target", "handler=k8s"]);
        }

        #[test]
        fn no_schedule_panics(schedule in "(@every |TZ=|@|)?[-0-9*/?,LWhms. A-Za-z~+µ]{0,30}", zone in "|UTC|Europe/Berlin") {
            let value = serde_json::json!({
                "kind": "CronJob", "metadata": {"name": "a", "creationTimestamp": "2026-01-05T10:00:00Z"},
                "spec": {"schedule": schedule, "timeZone": zone, "jobTemplate": {"spec": {"template": {"spec": {
                    "containers": [{"name": "a", "image": "a", "command": ["a"]}]}}}}},
            });
            let found = read(&value.to_string(), &["--target", "command"]);
            prop_assert_eq!(found.drafts.len() + found.rejected.len(), 1);
            for draft in found.drafts {
                // 2026-11-25.
                let _ = crate::plan::Plan::of(draft, "kubernetes", 1_795_564_800_000, &mut Default::default());
            }
        }
    }
}
