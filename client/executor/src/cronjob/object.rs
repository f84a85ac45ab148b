//! A CronJob as adoption reads it, and the mark in its status that Belfry and Kubernetes share.
//!
//! Kubernetes never creates a Job for an instant up to `status.lastScheduleTime`. Belfry moves that time with each Job
//! of its own. An annotation beside it records who moved it, so Belfry knows the instants that others have had.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use belfry_kube::metadata::{Metadata, Object};
use belfry_sdk::UnixMillis;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The annotation that asks for adoption.
pub(super) const ADOPT: &str = "belfry/adopt";
/// The annotation with the fields of `belfry apply`.
pub(super) const SETTINGS: &str = "belfry/settings";
/// The annotation that Belfry writes: a [`Mark`].
const MARK: &str = "belfry/last-schedule";

#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Value")]
pub(super) struct CronJob {
    pub(super) metadata: Metadata,
    /// The whole object. A mirror does not keep it.
    pub(super) value: Value,
    /// A digest of everything that its author writes.
    pub(super) version: u64,
}

/// The scheduler that a CronJob asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Wish {
    Belfry,
    Kubernetes,
    /// The annotation is there and cannot be followed, for this reason.
    Mistaken(String),
}

/// The last move of `status.lastScheduleTime` by Belfry.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Mark {
    /// The uid of the schedule. A schedule that was created again, here or in another cluster, has another one.
    schedule: String,
    time: String,
    /// The last instant that another scheduler has had.
    others_until: Option<String>,
}

impl TryFrom<Value> for CronJob {
    type Error = serde_json::Error;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        let metadata = Metadata::deserialize(&value["metadata"])?;
        let mut hasher = DefaultHasher::new();
        (&metadata.uid, value["metadata"]["generation"].as_u64(), metadata.is_being_deleted())
            .hash(&mut hasher);
        let written =
            metadata.labels.iter().chain(metadata.annotations.iter()).filter(|(key, _)| *key != MARK);
        written.for_each(|pair| pair.hash(&mut hasher));
        Ok(Self { metadata, value, version: hasher.finish() })
    }
}

impl Object for CronJob {
    const API: &'static str = "/apis/batch/v1";
    const PLURAL: &'static str = "cronjobs";

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    fn slim(mut self) -> Option<Self> {
        self.metadata.annotations.get(ADOPT)?;
        self.metadata.annotations.retain(|key| key == ADOPT);
        Some(Self { value: Value::Null, ..self })
    }
}

impl CronJob {
    pub(super) fn wish(&self) -> Wish {
        match self.metadata.annotations.get(ADOPT) {
            _ if self.metadata.is_being_deleted() => Wish::Kubernetes,
            None | Some("false") => Wish::Kubernetes,
            Some("true") if self.is_suspended() => Wish::Belfry,
            Some("true") => Wish::Mistaken(format!(
                "{ADOPT} needs `suspend: true` in the spec: Kubernetes still runs this CronJob"
            )),
            Some(other) => Wish::Mistaken(format!("{ADOPT} is {other:.40?}: write \"true\" or \"false\"")),
        }
    }

    pub(super) fn is_suspended(&self) -> bool {
        self.value["spec"]["suspend"] == true
    }

    pub(super) fn replaces_jobs(&self) -> bool {
        self.value["spec"]["concurrencyPolicy"] == "Replace"
    }

    /// Returns true if Kubernetes keeps at least the newest finished Job.
    pub(super) fn keeps_newest_job(&self) -> bool {
        ["successfulJobsHistoryLimit", "failedJobsHistoryLimit"]
            .iter()
            .all(|limit| self.value["spec"][limit] != 0)
    }

    /// The time after which Kubernetes would look for missed instants.
    pub(super) fn scheduled_until(&self) -> Option<UnixMillis> {
        self.last_schedule_time().or(Some(&self.metadata.creation_timestamp)).and_then(time)
    }

    /// The last instant that a scheduler other than the schedule with this uid has had.
    pub(super) fn others_until(&self, schedule: &str) -> Option<UnixMillis> {
        time(&self.others_text(schedule)?)
    }

    /// The name that Kubernetes gives the Job of an instant.
    pub(super) fn job_name(&self, instant: UnixMillis) -> String {
        format!("{}-{}", self.metadata.name, instant.0.div_euclid(60_000))
    }

    /// The references in `status.active`.
    pub(super) fn active(&self) -> &[Value] {
        self.value["status"]["active"].as_array().map_or(&[], Vec::as_slice)
    }

    /// The patch of the status that makes Kubernetes count a Job as its own, or `None` if it does so already. `instant`
    /// is the instant of the timing that the Job stands for.
    pub(super) fn enlisting(
        &self,
        job: &Metadata,
        instant: Option<UnixMillis>,
        schedule: &str,
    ) -> Option<Value> {
        let is_active = self.active().iter().any(|active| active["uid"] == job.uid);
        let later = instant.filter(|instant| self.last_schedule_time().and_then(time) < Some(*instant));
        if is_active && later.is_none() {
            return None;
        }
        let mut patch =
            json!({"metadata": {"resourceVersion": self.metadata.resource_version}, "status": {}});
        if !is_active {
            let Metadata { name, namespace, uid, .. } = job;
            let own = json!({"apiVersion": "batch/v1", "kind": "Job", "name": name, "namespace": namespace, "uid": uid});
            patch["status"]["active"] = self.active().iter().cloned().chain([own]).collect();
        }
        if let Some(instant) = later {
            let time = instant.to_string();
            patch["status"]["lastScheduleTime"] = time.as_str().into();
            let mark = Mark { schedule: schedule.to_owned(), time, others_until: self.others_text(schedule) };
            patch["metadata"]["annotations"] = json!({MARK: json!(mark).to_string()});
        }
        Some(patch)
    }

    /// The patch of the status that keeps Kubernetes from an instant that another schedule has run.
    pub(super) fn passing(&self, instant: UnixMillis) -> Value {
        let version = &self.metadata.resource_version;
        json!({"metadata": {"resourceVersion": version}, "status": {"lastScheduleTime": instant.to_string()}})
    }

    fn last_schedule_time(&self) -> Option<&str> {
        self.value["status"]["lastScheduleTime"].as_str()
    }

    /// Without a fitting mark all instants up to the last one count as those of others, so none runs twice.
    fn others_text(&self, schedule: &str) -> Option<String> {
        let last = self.last_schedule_time()?;
        match self.metadata.annotations.get(MARK).and_then(|text| serde_json::from_str::<Mark>(text).ok()) {
            Some(mark) if mark.schedule == schedule && time(&mark.time) == time(last) => mark.others_until,
            _ => Some(last.to_owned()),
        }
    }
}

fn time(text: &str) -> Option<UnixMillis> {
    text.parse::<prost_types::Timestamp>().ok().map(UnixMillis::from)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// An adopted CronJob, changed by a merge patch.
    pub(in crate::cronjob) fn cron_job(patch: &Value) -> CronJob {
        let value = json!({
            "metadata": {"name": "report", "namespace": "shop", "uid": "c", "generation": 1,
                         "creationTimestamp": "2027-01-01T08:30:10Z", "annotations": {ADOPT: "true"}},
            "spec": {"schedule": "* * * * *", "suspend": true},
        });
        patched(&CronJob::try_from(value).unwrap(), patch)
    }

    fn patched(cron_job: &CronJob, patch: &Value) -> CronJob {
        fn merge(value: &mut Value, patch: &Value) {
            match patch.as_object() {
                Some(fields) => fields.iter().for_each(|(key, patch)| merge(&mut value[key], patch)),
                None => *value = patch.clone(),
            }
        }
        let mut value = cron_job.value.clone();
        merge(&mut value, patch);
        CronJob::try_from(value).unwrap()
    }

    fn at(clock: &str) -> Option<UnixMillis> {
        time(&format!("2027-01-01T{clock}:00Z"))
    }

    fn ran(cron_job: &CronJob, clock: &str, schedule: &str) -> CronJob {
        let job = Metadata { uid: clock.to_owned(), ..Default::default() };
        patched(cron_job, &cron_job.enlisting(&job, at(clock), schedule).unwrap())
    }

    #[test]
    fn the_mark_tells_the_instants_of_others_from_those_of_the_schedule() {
        let by_kubernetes =
            |clock| json!({"status": {"lastScheduleTime": format!("2027-01-01T{clock}:00Z")}});
        assert_eq!(cron_job(&json!({})).others_until("a"), None);
        assert_eq!(ran(&cron_job(&json!({})), "09:00", "a").others_until("a"), None);

        let adopted = cron_job(&by_kubernetes("09:00"));
        let twice = ran(&ran(&adopted, "09:01", "a"), "09:02", "a");
        assert_eq!((twice.others_until("a"), twice.scheduled_until()), (at("09:00"), at("09:02")));
        assert_eq!(twice.others_until("b"), at("09:02"));
        assert_eq!(twice.version, adopted.version);

        let back_and_forth = patched(&twice, &by_kubernetes("09:05"));
        assert_eq!(ran(&back_and_forth, "09:06", "a").others_until("a"), at("09:05"));
    }

    #[test]
    fn a_late_job_becomes_active_and_does_not_move_the_time_back() {
        let late = ran(&ran(&cron_job(&json!({})), "09:02", "a"), "09:01", "a");
        assert_eq!((late.scheduled_until(), late.active().len()), (at("09:02"), 2));
        let job = Metadata { uid: "09:01".to_owned(), ..Default::default() };
        assert_eq!(late.enlisting(&job, at("09:01"), "a"), None);
    }

    #[test]
    fn adoption_needs_the_annotation_and_the_suspension() {
        let wish = |patch| cron_job(&patch).wish();
        assert_eq!(wish(json!({})), Wish::Belfry);
        assert_eq!(wish(json!({"metadata": {"annotations": {ADOPT: "false"}}})), Wish::Kubernetes);
        assert_eq!(
            wish(json!({"metadata": {"deletionTimestamp": "2027-01-01T09:00:00Z"}})),
            Wish::Kubernetes
        );
        assert!(matches!(wish(json!({"spec": {"suspend": false}})), Wish::Mistaken(_)));
        assert!(matches!(wish(json!({"metadata": {"annotations": {ADOPT: "yes"}}})), Wish::Mistaken(_)));
    }
}
