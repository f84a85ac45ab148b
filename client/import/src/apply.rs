//! Brings planned schedules into a cluster.
//!
//! One call creates and pauses a schedule, so it is never active in between (IMPORT-2). An interrupted import
//! leaves complete schedules: the next import finds them unchanged and goes on. Many schedules share a call.
//!
//! A label keeps a fingerprint of the imported fields. While it matches, no user has changed the schedule, so
//! any difference comes from the source (IMPORT-3).

use std::collections::BTreeSet;

use belfry_apply::{in_calls, write};
use belfry_schedule::{ORIGIN_LABEL, Violations, after, names, secrets, text};
use belfry_sdk::{Client, ClientError, pb};
use prost::Message as _;
use serde::Serialize;

use super::plan::Plan;
use super::{ImportArgs, Origin, mailto};
use crate::ImportError;

pub(super) const FINGERPRINT_LABEL: &str = "imported-fingerprint";
/// Schedules between two lines of progress: some seconds of work on a slow machine.
const PROGRESS_EVERY: usize = 2500;
/// The attempt timeout that a node uses if none is set.
const ATTEMPT_TIMEOUT_SECONDS: i64 = 3600;

/// The result for a planned schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The schedule is new, and paused.
    Created,
    /// The schedule is new and active, and the other scheduler has let go.
    TakenOver,
    /// The schedule exists as planned.
    Unchanged,
    /// The schedule had another definition, and now has the planned one.
    Updated,
    /// The source has changed since the import. The schedule was left alone.
    SourceChanged,
    /// A user has changed the schedule since the import. It was left alone.
    ChangedHere,
    /// A schedule that no import made has the name. It was left alone.
    NameTaken,
    /// The schedule would have another meaning here. It was not created.
    LeftOut,
    /// The call for the schedule failed, or an earlier one did.
    Failed,
}

/// Carries out the plans and notes the outcomes in them, up to the first call with a failure.
pub(super) async fn run(
    client: &Client,
    origin: &Origin,
    args: &ImportArgs,
    actor: &str,
    plans: &mut [Plan],
    say: fn(&str),
) -> Result<(), ImportError> {
    let (mut done, total) = (0, plans.len());
    let mut absent = BTreeSet::<String>::new();
    for round in after::in_rounds(plans.iter_mut().collect(), |plan| Some(&*plan.definition)) {
        let (held, free): (Vec<_>, Vec<_>) = round
            .into_iter()
            .partition(|plan| after::named(&plan.definition).any(|name| absent.contains(&name)));
        for plan in held {
            plan.remarks.change("parent_job", "the job that it runs after was not imported");
            plan.result = Some(Outcome::LeftOut);
            absent.insert(plan.name.clone());
        }
        for mut call in in_calls(free, |plan| plan.definition.encoded_len()) {
            Box::pin(import(client, origin, args, actor, &mut call)).await?;
            let is_absent =
                |plan: &&&mut Plan| matches!(plan.result, Some(Outcome::LeftOut | Outcome::NameTaken));
            absent.extend(call.iter().filter(is_absent).map(|plan| plan.name.clone()));
            let before = done;
            done += call.len();
            if done < total && done / PROGRESS_EVERY > before / PROGRESS_EVERY {
                say(&format!("{done} of {total} schedules are done"));
            }
        }
    }
    Ok(())
}

async fn import(
    client: &Client,
    origin: &Origin,
    args: &ImportArgs,
    actor: &str,
    plans: &mut [&mut Plan],
) -> Result<(), ImportError> {
    let mut planned: Vec<pb::Schedule> =
        plans.iter().map(|plan| labelled(&plan.definition, origin)).collect();
    let names = planned.iter().map(|planned| planned.name.clone()).collect();
    let (mut creations, mut updates) = (Vec::new(), Vec::new());
    let stored = client.batch_get_schedules(names).await.map_err(|error| ImportError::Batch(error.into()))?;
    for (index, existing) in stored.into_iter().enumerate() {
        let (plan, planned) = (&mut *plans[index], &mut planned[index]);
        let existing = match existing {
            Ok(existing) => Some(existing),
            Err(ClientError::NotFound(_)) => None,
            Err(error) => return Err(ImportError::Call(plan.place.clone(), error.into())),
        };
        if let Some(existing) = existing.as_ref().filter(|it| is_in_another_pool(planned, it)) {
            let (from, to) = (&existing.pool, &planned.pool);
            plan.remarks.note(match args.overwrite {
                true => format!("--pool moves it from the pool {from} to {to}"),
                false => format!("it stays in the pool {from}: --overwrite moves it to {to}"),
            });
            if !args.overwrite {
                planned.pool.clear();
            }
        }
        if existing.as_ref().is_some_and(|it| lacks_executor_labels(planned, it, origin)) && !args.overwrite {
            plan.remarks.note("it keeps its executors: --overwrite gives it the labels of --executor-label");
        }
        plan.result = left_alone(plan, existing.as_ref().map(|it| state(planned, it, origin)), args);
        match existing {
            _ if plan.result.is_some() => {}
            Some(existing) => {
                if existing.pause.is_none() && existing.target != planned.target {
                    plan.remarks.note("it is active, and uses the new definition from its next run");
                }
                updates.push((index, change(planned, existing, origin)));
            }
            None => creations.push((
                index,
                creation(planned, pb::pause::Kind::Import, &plan.pause_reason, actor.to_owned()),
            )),
        }
    }
    let is_new: Vec<usize> = creations.iter().map(|(index, _)| *index).collect();
    let mut failure = None;
    for (index, after) in write(client, creations, updates).await {
        let plan = &mut *plans[index];
        let outcome = if is_new.binary_search(&index).is_ok() { Outcome::Created } else { Outcome::Updated };
        match after {
            Ok(Some(_)) => plan.result = Some(outcome),
            Ok(None) => _ = failure.get_or_insert(ImportError::Conflict(plan.place.clone())),
            Err(error) => _ = failure.get_or_insert(ImportError::Write(plan.place.clone(), error)),
        }
    }
    failure.map_or(Ok(()), Err)
}

/// The outcome of a plan that must not be written, or `None` if it may be.
fn left_alone(plan: &Plan, found: Option<State>, args: &ImportArgs) -> Option<Outcome> {
    match found {
        Some(State::Same) => Some(Outcome::Unchanged),
        Some(State::SourceChanged) if !args.update && !args.overwrite => Some(Outcome::SourceChanged),
        Some(State::Foreign) if !args.overwrite => Some(Outcome::NameTaken),
        Some(State::ChangedHere) if !args.overwrite => Some(Outcome::ChangedHere),
        // IMPORT-5
        _ if !plan.is_same() && !args.accept_changes => Some(Outcome::LeftOut),
        _ => None,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Same,
    SourceChanged,
    ChangedHere,
    /// No import made the schedule.
    Foreign,
}

/// Compares an existing schedule with the present definition of its source.
fn state(planned: &pb::Schedule, existing: &pb::Schedule, origin: &Origin) -> State {
    // Only the fingerprint tells whether the source still has the masked credentials.
    let (mut existing, mut is_masked) = (existing.clone(), false);
    if let Some(target) = existing.target.as_mut().filter(|target| secrets::has_masks(target)) {
        secrets::keep(target, planned.target.as_ref(), &mut Violations::default());
        is_masked = existing.labels.contains_key(FINGERPRINT_LABEL);
    }
    let existing = &existing;
    let has_mailto = planned.labels.get(mailto::LABEL) == existing.labels.get(mailto::LABEL);
    // The fingerprint has no place, so another place may be a user's choice.
    let has_place =
        !is_in_another_pool(planned, existing) && !lacks_executor_labels(planned, existing, origin);
    match has_mailto && has_place && declared(planned, origin) == declared(existing, origin) {
        true if is_masked && !is_untouched(existing, origin) => State::SourceChanged,
        true => State::Same,
        false if has_place && is_untouched(existing, origin) => State::SourceChanged,
        false if !existing.labels.contains_key(ORIGIN_LABEL) => State::Foreign,
        false => State::ChangedHere,
    }
}

/// Returns true if `--pool` was given, and names another pool than the schedule has.
fn is_in_another_pool(planned: &pb::Schedule, existing: &pb::Schedule) -> bool {
    !planned.pool.is_empty() && planned.pool != existing.pool
}

/// Returns true if the schedule lacks a label of `--executor-label`. The labels of a source are in its fingerprint instead.
fn lacks_executor_labels(planned: &pb::Schedule, existing: &pb::Schedule, origin: &Origin) -> bool {
    !origin.paths.contains(&"executor_labels")
        && planned.executor_labels.iter().any(|(key, value)| existing.executor_labels.get(key) != Some(value))
}

/// Returns true if the schedule is unchanged since its import.
pub(super) fn is_untouched(schedule: &pb::Schedule, origin: &Origin) -> bool {
    schedule.labels.get(FINGERPRINT_LABEL).is_some_and(|label| *label == fingerprint(schedule, origin))
}

/// The planned schedule with labels for its origin and its fingerprint.
pub(super) fn labelled(planned: &pb::Schedule, origin: &Origin) -> pb::Schedule {
    let mut schedule = planned.clone();
    schedule.labels.insert(ORIGIN_LABEL.to_owned(), origin.name.to_owned());
    schedule.labels.insert(FINGERPRINT_LABEL.to_owned(), fingerprint(planned, origin));
    schedule
}

/// A request that creates the schedule paused (IMPORT-2).
pub(super) fn creation(
    planned: &pb::Schedule,
    kind: pb::pause::Kind,
    reason: &str,
    actor: String,
) -> pb::CreateScheduleRequest {
    let pause = pb::Pause { reason: reason.to_owned(), actor, kind: kind.into(), ..Default::default() };
    pb::CreateScheduleRequest {
        parent: format!("namespaces/{}", names::namespace_of(&planned.name)),
        schedule_id: names::last(&planned.name).to_owned(),
        schedule: Some(pb::Schedule { name: String::new(), pause: Some(pause), ..planned.clone() }),
        ..Default::default()
    }
}

/// A request that changes only the fields that the source and the flags decide. The pause and the users' own labels stay.
fn change(planned: &pb::Schedule, existing: pb::Schedule, origin: &Origin) -> pb::UpdateScheduleRequest {
    let pool = is_in_another_pool(planned, &existing).then_some("pool");
    let bound = lacks_executor_labels(planned, &existing, origin).then_some("executor_labels");
    let mut labels = existing.labels;
    labels.remove(mailto::LABEL);
    labels.extend(planned.labels.clone());
    let paths =
        origin.paths.iter().copied().chain(pool).chain(bound).chain(["labels"]).map(str::to_owned).collect();
    pb::UpdateScheduleRequest {
        schedule: Some(pb::Schedule { etag: existing.etag, labels, ..planned.clone() }),
        update_mask: Some(prost_types::FieldMask { paths }),
        ..Default::default()
    }
}

/// The fields that the source decides, without the defaults that a node fills in.
fn declared(schedule: &pb::Schedule, origin: &Origin) -> pb::Schedule {
    let given = schedule.policies.clone().unwrap_or_default();
    let mut declared = pb::Schedule::default();
    let mut policies = pb::Policies::default();
    for path in origin.paths {
        match *path {
            "timing" => declared.timing = Some(declared_timing(schedule)),
            "target" => declared.target.clone_from(&schedule.target),
            "description" => declared.description.clone_from(&schedule.description),
            "max_runs" => declared.max_runs = schedule.max_runs,
            "completion_action" => declared.completion_action = schedule.completion_action.max(1),
            "executor_labels" => declared.executor_labels.clone_from(&schedule.executor_labels),
            "after" => declared.after.clone_from(&schedule.after),
            "each" => declared.each.clone_from(&schedule.each),
            "history" => {
                declared.history = schedule.history.filter(|history| *history != pb::History::default());
            }
            "policies.overlap_policy" => {
                policies.overlap_policy = given.overlap_policy.max(1);
                policies.overlap_limit = given.overlap_limit;
            }
            "policies.misfire_policy" => policies.misfire_policy = given.misfire_policy.max(1),
            "policies.misfire_window" => policies.misfire_window = given.misfire_window,
            "policies.start_deadline" => policies.start_deadline = given.start_deadline,
            "policies.attempt_timeout" => {
                let unset = prost_types::Duration { seconds: ATTEMPT_TIMEOUT_SECONDS, nanos: 0 };
                policies.attempt_timeout = Some(given.attempt_timeout.unwrap_or(unset));
            }
            "policies.retry" => {
                policies.retry = given.retry.clone().filter(|retry| retry.max_attempts > 1);
            }
            other => unreachable!("{other} is a path of no origin"),
        }
    }
    declared.policies = Some(policies);
    declared
}

/// The timing without the fields that a node adds.
fn declared_timing(schedule: &pb::Schedule) -> pb::Timing {
    let mut timing = schedule.timing.clone().unwrap_or_default();
    timing.time_zone = text::zone_or_utc(&timing.time_zone).to_owned();
    for rule in &mut timing.include {
        match &mut rule.rule {
            Some(pb::rule::Rule::Cron(cron)) => cron.resolved_expression.clear(),
            Some(pb::rule::Rule::Interval(interval)) => {
                interval.phase = interval.phase.filter(|phase| *phase != prost_types::Duration::default());
            }
            Some(_) | None => {}
        }
    }
    timing
}

/// A hash of the declared fields as they are sent. Fields that later releases add do not change it while they
/// are unset.
pub(super) fn fingerprint(schedule: &pb::Schedule, origin: &Origin) -> String {
    hash(&declared(schedule, origin).encode_to_vec())
}

/// FNV-1a. Labels contain this hash, so it must never change.
pub(super) fn hash(bytes: &[u8]) -> String {
    let hash = bytes.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    format!("{hash:016x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORIGIN: Origin = Origin {
        name: "test",
        nothing: "",
        has_names: true,
        is_of_a_host: false,
        paths: &["timing", "target", "description", "policies.attempt_timeout", "policies.retry", "history"],
    };

    fn schedule(expression: &str, resolved: &str, zone: &str) -> pb::Schedule {
        let cron = pb::Cron {
            expression: expression.into(),
            allow_never: false,
            resolved_expression: resolved.into(),
            ..Default::default()
        };
        pb::Schedule {
            timing: Some(pb::Timing {
                include: vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }],
                time_zone: zone.into(),
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    #[test]
    fn what_the_server_adds_is_no_difference() {
        let planned = schedule("0 3 * * *", "", "UTC");
        let mut existing = schedule("0 3 * * *", "0 3 * * *", "");
        existing.pool = "default".into();
        existing.labels.insert("team".into(), "billing".into());
        existing.history = Some(pb::History::default());
        existing.policies = Some(pb::Policies {
            attempt_timeout: Some(prost_types::Duration { seconds: 3600, nanos: 0 }),
            retry: Some(pb::Retry { max_attempts: 1, ..Default::default() }),
            ..Default::default()
        });
        assert_eq!(state(&planned, &existing, &ORIGIN), State::Same);
        assert_eq!(fingerprint(&planned, &ORIGIN), fingerprint(&existing, &ORIGIN));
    }

    #[test]
    fn who_has_changed_it_is_known() {
        let existing = labelled(&schedule("0 3 * * *", "", "UTC"), &ORIGIN);
        let later = schedule("0 4 * * *", "", "UTC");
        assert_eq!(state(&later, &existing, &ORIGIN), State::SourceChanged);
        let touched = pb::Schedule { description: "mine".into(), ..existing.clone() };
        assert_eq!(state(&later, &touched, &ORIGIN), State::ChangedHere);
        let unlabelled = pb::Schedule { labels: Default::default(), ..existing };
        assert_eq!(state(&later, &unlabelled, &ORIGIN), State::Foreign);
    }

    #[test]
    fn a_new_schedule_starts_paused() {
        let mut planned = schedule("* * * * *", "", "UTC");
        planned.name = "namespaces/n/schedules/s".into();
        let request = creation(&planned, pb::pause::Kind::Import, "imported", "anna".into());
        let created = request.schedule.unwrap();
        assert_eq!(created.timing, planned.timing);
        assert_eq!(created.pause.unwrap().actor, "anna");
        assert_eq!((request.parent.as_str(), request.schedule_id.as_str()), ("namespaces/n", "s"));
    }
}
