//! The events for webhooks, as documents. An event has the same id on every node and in every try, because
//! the id depends on the ledger and not on the moment of discovery.

use belfry_core::liveness::Fault;
use belfry_core::run::{Ending, RunState};
use belfry_core::{Definition, DrawnId, Run, Schedule, ScheduleKey, State, UnixMillis};
use serde_json::{Value, json};

use super::board::{Transition, TransitionKind, Trouble, moment_name};
use crate::names;

/// Characters of a message in an event: enough for an engineer on call. The output is in the ledger.
const MESSAGE_CHARS_MAX: usize = 1000;

/// An event for webhooks.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Event {
    pub(super) id: String,
    pub(super) kind: &'static str,
    /// The time at which it happened.
    pub(super) at: UnixMillis,
    pub(super) body: Value,
}

impl Event {
    /// The names of its run and of its schedule, for the log.
    pub(super) fn names(&self) -> (Option<&str>, Option<&str>) {
        (self.body["run"]["name"].as_str(), self.body["schedule"]["name"].as_str())
    }
}

fn event(id: String, kind: &'static str, at: UnixMillis, schedule: Value) -> Event {
    let time = belfry_timing::format_time(at.0);
    let body = json!({ "id": id, "event": kind, "time": time, "schedule": schedule });
    Event { id, kind, at, body }
}

fn described(key: &ScheduleKey, uid: &DrawnId, definition: &Definition) -> Value {
    json!({ "name": names::schedule_name(key), "uid": uid.to_string(), "labels": definition.labels })
}

/// The event of a run. Returns `None` if the run has not ended, or ended in a way that needs no event.
pub(super) fn of_run(state: &State, run: &Run) -> Option<Event> {
    let RunState::Ended { ending, at, lease } = &run.state else { return None };
    let kind = match ending {
        Ending::Failed(_) | Ending::TimedOut => "run.failed",
        Ending::Unknown(_) => "run.unknown",
        Ending::Expired => "run.expired",
        Ending::Succeeded | Ending::Skipped(_) | Ending::Merged { .. } | Ending::Cancelled(_) => return None,
    };
    if run.resolution.is_some() {
        // An operator has resolved this run, and knows of it.
        return None;
    }
    let schedule = state.schedule(run.schedule)?;
    let token = lease.as_ref().map_or(0, |lease| lease.token.0);
    let id = format!("{kind}-{}-{token}", names::idempotency_key(schedule, run));
    let mut event = event(id, kind, *at, described(&schedule.key, &schedule.uid, &schedule.definition));
    let mut document = json!({
        "name": names::run_name(&schedule.key, run),
        "state": ending.name(),
        "nominal_time": belfry_timing::format_time(run.nominal_at.0),
        "attempt": run.attempt.0,
    });
    let executor = lease.as_ref().map(|lease| lease.executor_name.as_str()).filter(|name| !name.is_empty());
    if let Some(executor) = executor {
        document["executor"] = executor.into();
    }
    if let Some(reason) = names::reason_of(run, state.report(run.id)) {
        document["reason"] = reason.as_str_name().into();
    }
    if let Some(report) = state.report(run.id) {
        document["exit_code"] = report.exit_code.into();
        document["message"] = report.message.chars().take(MESSAGE_CHARS_MAX).collect::<String>().into();
    }
    event.body["run"] = document;
    Some(event)
}

/// The event of a paused schedule. Returns `None` if the schedule is not paused.
pub(super) fn of_schedule(schedule: &Schedule) -> Option<Event> {
    let pause = schedule.pause.as_ref().filter(|_| !schedule.is_deleted())?;
    let id = format!("schedule.paused-{}-{}", schedule.uid, pause.paused_at.0);
    let mut event = event(
        id,
        "schedule.paused",
        pause.paused_at,
        described(&schedule.key, &schedule.uid, &schedule.definition),
    );
    let reason: String = pause.reason.chars().take(MESSAGE_CHARS_MAX).collect();
    event.body["pause"] = json!({
        "reason": reason,
        "actor": pause.actor,
        "until": pause.until.map(|until| belfry_timing::format_time(until.0)),
    });
    Some(event)
}

/// The event of a schedule that is unwell, or well again.
pub(super) fn of_transition(transition: &Transition) -> Event {
    let condition = &transition.condition;
    let Transition { moment, since, at: noticed_at, .. } = *transition;
    let (kind, (name, told), at) = match transition.kind {
        // The ledger does not tell when it got ahead of the clock.
        TransitionKind::Raised(fault @ Fault::Ahead) => {
            (fault.event(), (moment_name(fault), moment), noticed_at)
        }
        TransitionKind::Raised(fault) => (fault.event(), (moment_name(fault), moment), moment),
        TransitionKind::Recovered => ("liveness.recovered", ("since", since), noticed_at),
    };
    let id = format!("{kind}-{}-{}", condition.uid, moment.0);
    let schedule = described(&condition.key, &condition.uid, &condition.definition);
    let mut event = event(id, kind, at, schedule);
    event.body[name] = belfry_timing::format_time(told.0).into();
    // The run of the fault itself goes before that of another fault.
    let is_other = |trouble: &&Trouble| transition.kind != TransitionKind::Raised(trouble.fault);
    let with_run = condition.troubles.iter().filter(|trouble| !trouble.run.is_empty());
    if let Some(trouble) = with_run.min_by_key(is_other) {
        event.body["run"] = json!({ "name": trouble.run });
    }
    event
}
