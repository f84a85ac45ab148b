//! The events for webhooks, as documents. An event has the same id on every node and in every try, because
//! the id depends on the ledger and not on the moment of discovery.

use belfry_core::liveness::Fault;
use belfry_core::run::{Ending, RunState};
use belfry_core::{Definition, DrawnId, Run, Schedule, ScheduleKey, State, UnixMillis};
use belfry_diagnosis::now::event as judged;
use belfry_proto::v1 as pb;
use serde_json::{Value, json};

use super::Parts;
use super::board::{self, Condition, Transition, TransitionKind, Trouble, moment_name};
use super::recovery::Mark;
use crate::{freeze, names};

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
    /// Adds the cause, the sentence and the steps that the judge has for it. A step has the names of the API's JSON.
    fn add(&mut self, concern: Option<pb::Concern>) {
        let Some(concern) = concern else { return };
        let step = |step: &pb::Step| {
            let time = |time: &Option<_>| {
                time.as_ref().and_then(belfry_schedule::instant).map(belfry_timing::format_time)
            };
            let fields = [
                ("text", Some(step.text.clone())),
                ("command", Some(step.command.clone())),
                ("action", (step.action != 0).then(|| step.action().as_str_name().to_owned())),
                ("subject", Some(step.subject.clone())),
                ("time", time(&step.time)),
                ("first_time", time(&step.first_time)),
            ];
            let given = fields
                .into_iter()
                .filter_map(|(name, text)| Some((name, text.filter(|text| !text.is_empty())?)));
            given.collect::<Value>()
        };
        self.body["cause"] = concern.cause().as_str_name().into();
        self.body["steps"] = concern.steps.iter().map(step).collect();
        self.body["text"] = concern.text.into();
    }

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
    if run.rare.resolution.is_some() {
        // An operator has resolved this run, and knows of it.
        return None;
    }
    let schedule = state.schedule(run.schedule)?;
    let token = lease.as_ref().map_or(0, |lease| lease.token.0);
    let id = format!("{kind}-{}-{token}", names::own_key(schedule, run));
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
    event.add(judged::of_ended(state, schedule, run));
    Some(event)
}

/// The fault of a run whose last attempt took longer than expected. The sweep misses it if it ends between two rounds.
pub(super) fn slow_run(state: &State, run: &Run) -> Option<Transition> {
    let RunState::Ended { ending, at, lease: Some(lease) } = &run.state else { return None };
    let schedule = state.schedule(run.schedule)?;
    let liveness = &schedule.definition.liveness;
    let slow_at = lease.begun_at.plus(liveness.warn_after?);
    // The true end of a run whose executor vanished is not known.
    let is_timed = run.rare.resolution.is_none() && !matches!(ending, Ending::Unknown(_));
    if liveness.disabled || !is_timed || *at <= slow_at {
        return None;
    }
    let trouble = Trouble {
        fault: Fault::Slow,
        at: slow_at,
        run_id: Some(run.id),
        run: names::run_name(&schedule.key, run),
    };
    let condition =
        Condition { mark: Mark::of(schedule, slow_at), ..Condition::of(schedule, vec![trouble], *at) };
    board::raised(&condition, None, *at).pop()
}

/// The event of a paused schedule. Returns `None` if the schedule is not paused.
pub(super) fn of_schedule(schedule: &Schedule) -> Option<Event> {
    if schedule.is_deleted() {
        return None;
    }
    let pause = schedule.pause.as_ref()?;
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
pub(super) fn of_transition(transition: &Transition, parts: &Parts) -> Event {
    let condition = &transition.condition;
    let Transition { moment, since, at: noticed_at, .. } = *transition;
    let (kind, (name, told), at) = match transition.kind {
        // The ledger does not tell when it got ahead of the clock.
        TransitionKind::Raised(fault @ Fault::Ahead) => {
            (fault.event(), (moment_name(fault), moment), noticed_at)
        }
        TransitionKind::Raised(fault) => (fault.event(), (moment_name(fault), moment), moment),
        TransitionKind::Recovered => ("liveness.recovered", ("since", since), noticed_at),
        TransitionKind::Owes(_) => (names::WORK_OWED, ("since", since), moment),
    };
    let id = format!("{kind}-{}-{}", condition.uid, moment.0);
    let schedule = described(&condition.key, &condition.uid, &condition.definition);
    let mut event = event(id, kind, at, schedule);
    event.body[name] = belfry_timing::format_time(told.0).into();
    if let TransitionKind::Owes(owed) = transition.kind {
        event.body["owed"] = json!({
            "count": owed.count,
            "oldest_nominal_time": belfry_timing::format_time(owed.oldest.end.0),
            "newest_nominal_time": belfry_timing::format_time(owed.newest.end.0),
        });
    }
    // The run of the fault itself goes before that of another fault.
    let is_other = |trouble: &&Trouble| transition.kind != TransitionKind::Raised(trouble.fault);
    let with_run = condition.troubles.iter().filter(|trouble| !trouble.run.is_empty());
    if let Some(trouble) = with_run.min_by_key(is_other) {
        event.body["run"] = json!({ "name": trouble.run });
    }
    event.add(concern_of(transition, parts));
    event
}

/// Asks the judge about a transition, as the schedule is by now.
fn concern_of(Transition { kind, condition, .. }: &Transition, parts: &Parts) -> Option<pb::Concern> {
    let (executors, now) = ((parts.executors)(), parts.clock.now());
    parts.replica.read(|state| {
        let schedule = state.schedule(condition.id)?;
        match kind {
            TransitionKind::Recovered => None,
            TransitionKind::Owes(_) => judged::of_owed_work(state, schedule),
            TransitionKind::Raised(Fault::Slow) => {
                let slow = condition.troubles.iter().find(|trouble| trouble.fault == Fault::Slow)?;
                judged::of_slow(schedule, state.run(slow.run_id?)?)
            }
            TransitionKind::Raised(Fault::Overdue | Fault::SuccessMissed | Fault::Ahead) => {
                let moment = freeze::moment(state, &parts.timings, schedule, now, &mut 0);
                judged::of_unwell(state, schedule, executors.as_deref(), moment)
            }
        }
    })
}
