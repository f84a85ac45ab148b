//! The parts of a message that are read from the state at each try, because they are too large for the memory of a channel.
//! They are missing once retention has dropped their row.

use belfry_core::run::RunState;
use belfry_core::{Run, State};
use belfry_diagnosis::run_notices;
use belfry_internal::Notice;
use belfry_internal::notice::Kind;
use serde_json::{Value, json};

use crate::names;

/// Characters of a run's message that a webhook gets: enough for an engineer on call.
const MESSAGE_CHARS_MAX: usize = 1000;

/// The output that a message shows. Executors have masked the secrets in it.
pub(super) fn output(state: &State, notice: &Notice) -> Option<String> {
    if notice.kind() == Kind::Resolved {
        return None;
    }
    let report = state.report(run(state, notice)?.id)?;
    let tail = String::from_utf8_lossy(&report.output_tail);
    let is_cut = report.output_dropped || report.output_bytes > report.output_tail.len() as u64;
    Some(if is_cut {
        format!("[earlier output is not kept in the ledger]\n{tail}")
    } else {
        tail.into_owned()
    })
}

/// The schedule of a message that is about exactly one, so that a webhook can route by its labels.
pub(super) fn schedule(state: &State, notice: &Notice) -> Option<Value> {
    let ([name], 1) = (notice.schedules.as_slice(), notice.schedule_count) else { return None };
    let key = names::parse_schedule(name, usize::MAX).ok()?;
    let schedule = state.schedule_named(&key).or_else(|| state.deleted_named(&key).next())?;
    Some(json!({ "name": name, "uid": schedule.uid.to_string(), "labels": schedule.definition.labels }))
}

/// The result of the run, in a message about a single one.
pub(super) fn result(state: &State, notice: &Notice) -> Option<Value> {
    if notice.kind() != Kind::Run {
        return None;
    }
    let run = run(state, notice)?;
    let RunState::Ended { lease, .. } = &run.state else { return None };
    let report = state.report(run.id);
    Some(json!({
        "nominal_time": belfry_timing::format_time(run.nominal_at.0),
        "attempt": run.attempt.0,
        "executor": lease.as_ref().map(|lease| lease.executor_name.as_str()).filter(|name| !name.is_empty()),
        "reason": names::reason_of(run, report).map(|reason| reason.as_str_name()),
        "exit_code": report.and_then(|report| report.exit_code),
        "message": report.map(|report| format!("{:.MESSAGE_CHARS_MAX$}", report.message)),
        "slow": run_notices::exceeded(state, run).is_some(),
    }))
}

fn run<'a>(state: &'a State, notice: &Notice) -> Option<&'a Run> {
    let (key, run) = names::parse_run(&notice.run, usize::MAX).ok()?;
    let mut schedules = state.schedule_named(&key).into_iter().chain(state.deleted_named(&key));
    schedules.find_map(|schedule| state.run_at(schedule.id, run.nominal_at, run.series))
}
