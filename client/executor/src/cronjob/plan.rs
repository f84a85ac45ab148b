//! Decides what becomes of a CronJob's schedule. No input or output happens here.
//!
//! - ADOPT-1: the author of a CronJob gains no right. The schedule has the CronJob's name, the executor's pool and a
//!   target that only creates the CronJob's Jobs. A schedule that was not made by adoption is never changed.
//! - ADOPT-2: a mistake in the manifest leaves the schedule as it is, unless Kubernetes runs the CronJob then.

use belfry_schedule::CRON_JOB;
use belfry_sdk::pb;
use serde_json::{Value, json};

use super::object::{CronJob, SETTINGS, Wish};

/// The label of every adopted schedule, whose value is `true`.
pub(super) const LABEL: &str = "belfry/cronjob";
/// The start of the reason of a pause that the manifest asks for.
const PAUSED_BY_MANIFEST: &str = "in the CronJob: ";

/// The fields that [`SETTINGS`] cannot have, with the reasons.
const FORBIDDEN: [(&str, &str); 10] = [
    ("target", "the CronJob's jobTemplate says what runs"),
    ("pool", "the administrator of the executors chooses it"),
    ("executor_labels", "the administrator of the executors chooses them"),
    ("each", "a CronJob has one Job for each instant"),
    ("timing.include", "set spec.schedule"),
    ("timing.time_zone", "set spec.timeZone"),
    ("completion_action", "the schedule lasts as long as its CronJob"),
    ("pause.until", "remove the pause to end it"),
    ("pause.actor", "name the person in the reason"),
    ("labels.belfry/cronjob", "Belfry sets it"),
];

/// Reads a CronJob as a schedule without a target, with remarks on meanings that change.
pub type Translate = fn(&Value) -> Result<(pb::Schedule, Vec<String>), String>;

/// The next step for one name.
#[derive(Debug, PartialEq)]
pub(super) enum Plan {
    Nothing,
    /// The CronJob cannot be followed, for this reason.
    Refuse(String),
    Create {
        schedule: Box<pb::Schedule>,
        remarks: Vec<String>,
    },
    /// Makes the stored schedule equal to this one. `paths` may be empty.
    Keep {
        schedule: Box<pb::Schedule>,
        paths: Vec<String>,
    },
    /// Deletes the schedule. The text is a mistake in the manifest.
    GiveBack(Option<String>),
}

/// The part of a plan that is the same for all CronJobs of an executor.
pub(super) struct Planner {
    pub(super) pool: String,
    pub(super) translate: Translate,
}

impl Planner {
    /// `name` is the resource name of the schedule.
    pub(super) fn plan(&self, name: &str, cron_job: Option<&CronJob>, stored: Option<&pb::Schedule>) -> Plan {
        let own = stored.filter(|stored| is_adopted(stored) && stored.pool == self.pool);
        let cron_job = match (cron_job, cron_job.map_or(Wish::Kubernetes, CronJob::wish)) {
            (Some(cron_job), Wish::Belfry) => cron_job,
            (Some(cron_job), Wish::Mistaken(why)) if own.is_some() && !cron_job.is_suspended() => {
                return Plan::GiveBack(Some(why));
            }
            (_, Wish::Mistaken(why)) => return Plan::Refuse(why),
            _ if own.is_some() => return Plan::GiveBack(None),
            _ => return Plan::Nothing,
        };
        match (stored, self.declared(name, cron_job)) {
            (Some(stored), _) if !is_adopted(stored) => Plan::Refuse(format!(
                "Belfry has another schedule of this name: delete it with `belfry schedule delete {} -N {}`",
                cron_job.metadata.name,
                name.split('/').nth(1).unwrap_or_default(),
            )),
            // The executors of that pool look after it.
            (Some(_), _) if own.is_none() => Plan::Nothing,
            (_, Err(why)) => Plan::Refuse(why),
            (None, Ok((schedule, remarks))) => Plan::Create { schedule: Box::new(schedule), remarks },
            (Some(stored), Ok((schedule, _))) => Plan::Keep {
                paths: belfry_apply::differences(&schedule, stored),
                schedule: Box::new(pb::Schedule { etag: stored.etag.clone(), ..schedule }),
            },
        }
    }

    fn declared(&self, name: &str, cron_job: &CronJob) -> Result<(pb::Schedule, Vec<String>), String> {
        let (translated, remarks) = (self.translate)(&cron_job.value)?;
        let settings = cron_job.metadata.annotations.get(SETTINGS).unwrap_or_default();
        let mut schedule = belfry_apply::overlay(&translated, settings, &FORBIDDEN)
            .map_err(|errors| format!("{SETTINGS}: {}", errors.join("; ")))?;
        schedule.name = name.to_owned();
        schedule.pool.clone_from(&self.pool);
        schedule.labels.insert(LABEL.to_owned(), true.to_string());
        schedule.target = Some(target(cron_job));
        if let Some(pause) = &mut schedule.pause {
            pause.reason.insert_str(0, PAUSED_BY_MANIFEST);
        }
        Ok((schedule, remarks))
    }
}

/// The holds to add and to lift, so that a stored schedule has the pause of its manifest. Holds of people stay.
pub(super) fn holds<'a>(
    declared: &'a pb::Schedule,
    stored: &'a pb::Schedule,
) -> (Option<&'a str>, Vec<&'a str>) {
    let wanted = declared.pause.as_ref().map(|pause| pause.reason.as_str());
    let held = || stored.status.iter().flat_map(|status| &status.holds).map(|hold| hold.reason.as_str());
    let outdated = held().filter(|reason| reason.starts_with(PAUSED_BY_MANIFEST) && Some(*reason) != wanted);
    (wanted.filter(|wanted| held().all(|reason| reason != *wanted)), outdated.collect())
}

fn is_adopted(schedule: &pb::Schedule) -> bool {
    let target = schedule.target.as_ref().and_then(|target| target.target.as_ref());
    matches!(target, Some(pb::target::Target::Handler(target)) if target.handler == CRON_JOB)
}

/// The payload is for people who read the schedule and its history. A run takes the template from the CronJob itself.
fn target(cron_job: &CronJob) -> pb::Target {
    let containers =
        cron_job.value["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"].as_array();
    let images: Vec<_> = containers.into_iter().flatten().map(|container| &container["image"]).collect();
    let payload = json!({
        "cronJob": format!("{}/{}", cron_job.metadata.namespace, cron_job.metadata.name),
        "generation": cron_job.value["metadata"]["generation"],
        "images": images,
    });
    let handler = pb::HandlerTarget { handler: CRON_JOB.to_owned(), payload: payload.to_string().into() };
    pb::Target { target: Some(pb::target::Target::Handler(handler)) }
}

#[cfg(test)]
mod tests {
    use super::super::object::ADOPT;
    use super::super::object::tests::cron_job;
    use super::*;

    const NAME: &str = "namespaces/shop/schedules/report";

    fn plan(cron_job: Option<&CronJob>, stored: Option<&pb::Schedule>) -> Plan {
        let planner = Planner { pool: "jobs".to_owned(), translate: |_| Ok(Default::default()) };
        planner.plan(NAME, cron_job, stored)
    }

    fn with(settings: &str) -> CronJob {
        cron_job(&json!({"metadata": {"annotations": {SETTINGS: settings}}}))
    }

    fn declared(settings: &str) -> pb::Schedule {
        match plan(Some(&with(settings)), None) {
            Plan::Create { schedule, .. } => *schedule,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn adopt_1_the_settings_reach_no_other_work_pool_or_name() {
        for settings in [
            "target: {command: {shell: id}}",
            "pool: other",
            "executor_labels: {gpu: a}",
            "name: billing/payments",
            "namespace: billing",
            "kind: Account",
            "labels: {belfry/cronjob: 'false'}",
            "timing: {include: [{cron: {expression: '* * * * * *'}}]}",
        ] {
            let refused = plan(Some(&with(settings)), None);
            assert!(
                matches!(&refused, Plan::Refuse(why) if why.starts_with(SETTINGS)),
                "{settings}: {refused:?}"
            );
        }
    }

    #[test]
    fn adopt_1_schedules_of_people_and_of_other_pools_are_left_alone() {
        let of_a_person = pb::Schedule { target: None, ..declared("") };
        assert!(matches!(plan(Some(&with("")), Some(&of_a_person)), Plan::Refuse(_)));
        assert_eq!(plan(None, Some(&of_a_person)), Plan::Nothing);
        let elsewhere = pb::Schedule { pool: "other".to_owned(), ..declared("") };
        assert_eq!(plan(Some(&with("priority: 9")), Some(&elsewhere)), Plan::Nothing);
        assert_eq!(plan(None, Some(&elsewhere)), Plan::Nothing);
    }

    #[test]
    fn adopt_2_a_mistake_keeps_the_schedule_unless_kubernetes_runs_the_cron_job() {
        let stored = declared("");
        assert!(matches!(plan(Some(&with("priorty: 9")), Some(&stored)), Plan::Refuse(_)));
        let mistyped = cron_job(&json!({"metadata": {"annotations": {ADOPT: "True"}}}));
        assert!(matches!(plan(Some(&mistyped), Some(&stored)), Plan::Refuse(_)));
        let resumed = cron_job(&json!({"spec": {"suspend": false}}));
        assert!(matches!(plan(Some(&resumed), Some(&stored)), Plan::GiveBack(Some(_))));
        let reverted = cron_job(&json!({"metadata": {"annotations": {ADOPT: "false"}}}));
        assert_eq!(plan(Some(&reverted), Some(&stored)), Plan::GiveBack(None));
    }

    #[test]
    fn the_manifest_lifts_only_its_own_pause() {
        let hold = |reason: &str| pb::Pause { reason: reason.to_owned(), ..Default::default() };
        let status = pb::ScheduleStatus {
            holds: vec![hold("incident"), hold("in the CronJob: old")],
            ..Default::default()
        };
        let stored = pb::Schedule { status: Some(status), ..declared("") };
        assert_eq!(holds(&declared("pause: {reason: old}"), &stored), (None, vec![]));
        let (new, old) = ("in the CronJob: new", "in the CronJob: old");
        assert_eq!(holds(&declared("pause: {reason: new}"), &stored), (Some(new), vec![old]));
        assert_eq!(holds(&declared(""), &stored), (None, vec![old]));
    }
}
