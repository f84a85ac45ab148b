//! Reads the facts about one run from its row in the ledger.
//!
//! - FACT-1: facts are listed in order of time: the past, the present, and then the future.

use std::time::Duration;

use belfry_core::run::{Ending, Lease, Reason, RunState, Trigger};
use belfry_core::schedule::Pause;
use belfry_core::state::LATE_AFTER_MS;
use belfry_core::{Run, Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::fact::{Kind, Wait};

use super::chain;
use crate::{names, wire};

/// The longest message in a fact, in characters.
const TEXT_CHARS_MAX: usize = 1000;

/// A fact that has only its kind.
pub fn fact(kind: Kind) -> pb::Fact {
    pb::Fact { kind: kind.into(), ..Default::default() }
}

/// A fact with its time.
pub fn at(kind: Kind, time: UnixMillis) -> pb::Fact {
    pb::Fact { time: Some(wire::timestamp(time)), ..fact(kind) }
}

/// The fact that a schedule is paused.
pub fn paused(pause: &Pause) -> pb::Fact {
    let (actor, text) = (pause.actor.clone(), pause.reason.clone());
    pb::Fact { actor, text, ..at(Kind::Paused, pause.paused_at) }
}

/// The fact that this run is running, and so keeps the explained run waiting.
pub(crate) fn holder(state: &State, run: &Run) -> Option<pb::Fact> {
    let RunState::Running(lease) = &run.state else { return None };
    let name = names::run_name(&state.schedule(run.schedule)?.key, run);
    Some(pb::Fact { run: name, ..on_executor(lease, Kind::Holder) })
}

/// Sorts facts (FACT-1). A past fact without a time stays behind the one before it.
pub fn in_order(facts: Vec<pb::Fact>) -> Vec<pb::Fact> {
    let mut last = (i64::MIN, 0);
    let with_key = |fact: pb::Fact| {
        let part = match fact.kind() {
            Kind::Offered | Kind::WaitsFor | Kind::Holder | Kind::OlderDefinition => 1,
            Kind::MayBegin
            | Kind::StartDeadline
            | Kind::AttemptDeadline
            | Kind::NeedsVerdict
            | Kind::Ahead
            | Kind::FreezeEnds
            | Kind::Deadline
            | Kind::ExpectedEnd
            | Kind::NextInstant => 2,
            Kind::Unspecified
            | Kind::Created
            | Kind::Nominal
            | Kind::Triggered
            | Kind::Passed
            | Kind::Audited
            | Kind::Resumed
            | Kind::Backfilled
            | Kind::Repeated
            | Kind::Spread
            | Kind::Recorded
            | Kind::StandsFor
            | Kind::Held
            | Kind::Blocked
            | Kind::Paused
            | Kind::Begun
            | Kind::CancelAsked
            | Kind::AttemptEnded
            | Kind::Ended
            | Kind::Merged
            | Kind::Resolved
            | Kind::Deleted
            | Kind::Completed
            | Kind::Retired
            | Kind::LeftOut
            | Kind::DeadlineMissed
            | Kind::LedgerStarts => 0,
        };
        // The time of `StandsFor` is that of the oldest instant, not of something that happened.
        if part == 0
            && fact.kind() != Kind::StandsFor
            && let Some(time) = &fact.time
        {
            last = (time.seconds, time.nanos);
        }
        (part, if part == 0 { last } else { (0, 0) }, fact)
    };
    let mut keyed: Vec<_> = facts.into_iter().map(with_key).collect();
    keyed.sort_by_key(|(part, time, _)| (*part, *time));
    keyed.into_iter().map(|(_, _, fact)| fact).collect()
}

/// Lists the facts about a run. [`in_order`] sorts them.
pub fn of(state: &State, schedule: &Schedule, run: &Run, now: UnixMillis) -> Vec<pb::Fact> {
    let mut facts = origin(schedule, run);
    facts.extend(kept_waiting(state, schedule, run));
    facts.extend(blocked(state, run));
    facts.extend(outdated(schedule, run));
    if let Some(cancel) = run.rare.cancel.as_deref() {
        let (actor, text) = (cancel.verdict.actor.to_string(), cancel.verdict.reason.to_string());
        let reason = names::reason(cancel.cause).into();
        facts.push(pb::Fact { actor, text, reason, ..at(Kind::CancelAsked, cancel.verdict.at) });
    }
    facts.extend(run.state.lease().map(|lease| begun(run, lease)));
    facts.extend(outcome(state, schedule, run));
    facts.extend(to_come(schedule, run, now));
    facts
}

/// Reports whether the facts already say why a run has not begun. The caller then need not look at the executors.
pub fn is_kept(facts: &[pb::Fact]) -> bool {
    facts.iter().any(|fact| matches!(fact.kind(), Kind::Paused | Kind::WaitsFor | Kind::Offered))
}

fn origin(schedule: &Schedule, run: &Run) -> Vec<pb::Fact> {
    let by_actor = |kind| pb::Fact { actor: run.rare.actor.to_string(), ..at(kind, run.created_at) };
    let hastened = run
        .rare
        .hastened_at
        .map(|time| pb::Fact { actor: run.rare.actor.to_string(), ..at(Kind::Triggered, time) });
    let mut facts = match run.trigger {
        Trigger::Repeat if run.rare.hastened_at == Some(run.created_at) => {
            vec![at(Kind::Nominal, run.nominal_at)]
        }
        Trigger::Timer | Trigger::CatchUp => vec![at(Kind::Nominal, run.nominal_at)],
        Trigger::Manual => vec![by_actor(Kind::Triggered)],
        Trigger::Resume => vec![by_actor(Kind::Resumed)],
        // The row only records work that a person has done.
        Trigger::Repeat if run.attempt.0 == 0 && run.rare.resolution.is_some() => {
            vec![at(Kind::Nominal, run.nominal_at)]
        }
        Trigger::Repeat => vec![
            at(Kind::Nominal, run.nominal_at),
            pb::Fact {
                run: names::repeated_name(&schedule.key, run).unwrap_or_default(),
                text: run.rare.repeats.as_ref().map_or_else(String::new, |run| run.reason.to_string()),
                ..by_actor(Kind::Repeated)
            },
        ],
        Trigger::Backfill(id) => vec![
            at(Kind::Nominal, run.nominal_at),
            pb::Fact { text: id.to_string(), ..at(Kind::Backfilled, run.created_at) },
        ],
    };
    facts.extend(hastened);
    let passed = chain::passed(schedule, run).join(", ");
    facts.extend((!passed.is_empty()).then(|| pb::Fact { text: passed, ..fact(Kind::Passed) }));
    if run.scheduled_at > run.nominal_at {
        let duration = Some(wire::duration(run.scheduled_at.since(run.nominal_at)));
        facts.push(pb::Fact { duration, ..at(Kind::Spread, run.scheduled_at) });
    }
    if matches!(run.trigger, Trigger::Timer | Trigger::CatchUp) {
        let late = run.created_at.since(run.scheduled_at);
        let late = (late > Duration::from_millis(LATE_AFTER_MS.unsigned_abs())).then(|| wire::duration(late));
        let mut recorded = pb::Fact { duration: late, ..at(Kind::Recorded, run.created_at) };
        if late.is_some() && (was_asked_for_late(schedule, run) || run.reason() == Some(Reason::LeftOut)) {
            recorded.text = "its time had passed when the schedule was stored".into();
        }
        facts.push(recorded);
    }
    if run.merged_count > 0 {
        facts.push(pb::Fact { count: run.merged_count, ..at(Kind::StandsFor, run.window_start_at) });
    }
    facts
}

/// Reports whether the instant of a run had already passed when its schedule was created or edited.
///
/// A reminder for 09:00 is created at 09:30. Or it is moved to 09:00 at 09:30, and gets its last row at once.
fn was_asked_for_late(schedule: &Schedule, run: &Run) -> bool {
    let is_last = schedule.next_fire_at.is_none() && schedule.watermark == run.nominal_at;
    let follows_edit = (run.nominal_at..=run.created_at).contains(&schedule.updated_at);
    run.nominal_at <= schedule.created_at || (is_last && follows_edit)
}

/// Lists the reasons why a run did not begin at once, or what it still waits for.
fn kept_waiting(state: &State, schedule: &Schedule, run: &Run) -> Vec<pb::Fact> {
    let held = match &run.state {
        RunState::Due { held, .. } => *held,
        RunState::Running(lease) => lease.late,
        RunState::Ended { lease: Some(lease), .. } => lease.late,
        RunState::Ended { ending: Ending::Merged { reason, .. }, lease: None, .. } => Some(*reason),
        RunState::Ended { lease: None, .. } => None,
    };
    // A run that an executor has handed back has the reason NO_EXECUTOR. Leave that out, because the fact `Blocked` says more.
    let is_blocked = state.blocked(run.id).is_some();
    let held = held.filter(|reason| !(is_of_retry(*reason) || is_blocked && *reason == Reason::NoExecutor));
    let mut facts: Vec<_> = held
        .map(|reason| pb::Fact { reason: names::reason(reason).into(), ..fact(Kind::Held) })
        .into_iter()
        .collect();
    let waits = matches!(run.state, RunState::Due { .. });
    if !waits || state.ready().contains(&run.id) {
        return facts;
    }
    let in_chain = chain::waits(state, run);
    if !in_chain.is_empty() {
        return in_chain;
    }
    let open = state.active_runs(run.schedule).filter(|other| other.attempt.0 > 0 && other.id != run.id);
    let open: Vec<_> = open.take(OTHERS_MAX).collect();
    let waits_for = |text: String, wait: Wait| pb::Fact { text, wait: wait.into(), ..fact(Kind::WaitsFor) };
    match (&schedule.pause, open.as_slice()) {
        (Some(pause), _) => facts.push(paused(pause)),
        (None, [other, ..]) => {
            let text = match (&other.state, open.len()) {
                (RunState::Due { .. }, 1) => "waits for a run that is being retried".to_owned(),
                (_, 1) => "waits for the current run to end".to_owned(),
                (_, count) => format!("waits for one of {count} started runs to end"),
            };
            let is_beside_timing =
                matches!(run.trigger, Trigger::Backfill(_)) && state.next_instant(schedule).is_some();
            let text =
                if is_beside_timing { text + ", and takes turns with the runs of the timing" } else { text };
            let run = names::run_name(&schedule.key, other);
            facts.push(pb::Fact { run, ..waits_for(text, Wait::Run) });
            facts.extend(holder(state, other));
        }
        (None, []) if let Some(former) = state.working_namesakes(schedule).first() => {
            let text = "waits for the run of the deleted schedule of this name to end".to_owned();
            facts
                .push(pb::Fact { run: names::run_name(&schedule.key, former), ..waits_for(text, Wait::Run) });
        }
        (None, []) if schedule.catching_up => {
            facts.push(waits_for("waits for the rows of the instants after it".to_owned(), Wait::Rows));
        }
        (None, []) => facts.push(waits_for("waits for the runs before it".to_owned(), Wait::Run)),
    }
    facts
}

/// The fact that executors took a run and could not begin its work.
fn blocked(state: &State, run: &Run) -> Option<pb::Fact> {
    let report = state.report(run.id)?;
    let (blocked, text) = (report.blocked()?, report.message.chars().take(TEXT_CHARS_MAX).collect());
    Some(pb::Fact { text, count: blocked.tries, ..at(Kind::Blocked, blocked.since) })
}

/// Reports whether a reason explains a retry. Such a reason says nothing about the start of the first attempt.
pub(crate) fn is_of_retry(reason: Reason) -> bool {
    matches!(reason, Reason::RetryBackoff | Reason::LeaseLost | Reason::AttemptTimeout)
}

/// The fact that a waiting run was made before its schedule was changed.
fn outdated(schedule: &Schedule, run: &Run) -> Option<pb::Fact> {
    let is_outdated = matches!(run.state, RunState::Due { .. }) && run.generation < schedule.generation;
    is_outdated.then(|| pb::Fact { attempt: run.attempt.0, ..fact(Kind::OlderDefinition) })
}

/// The most started runs that are counted as keeping a run waiting.
const OTHERS_MAX: usize = 100;

fn begun(run: &Run, lease: &Lease) -> pb::Fact {
    pb::Fact {
        fencing_token: lease.token.0,
        attempt: run.attempt.0,
        duration: Some(wire::duration(lease.begun_at.since(run.scheduled_at))),
        ..on_executor(lease, Kind::Begun)
    }
}

/// A fact about the executor that has a lease since it began.
fn on_executor(lease: &Lease, kind: Kind) -> pb::Fact {
    let (executor, executor_name) = (lease.executor.to_string(), lease.executor_name.to_string());
    pb::Fact { executor, executor_name, ..at(kind, lease.begun_at) }
}

fn outcome(state: &State, schedule: &Schedule, run: &Run) -> Vec<pb::Fact> {
    let report = state.report(run.id).cloned().unwrap_or_default();
    let text: String = report.message.chars().take(TEXT_CHARS_MAX).collect();
    let exit_code = report.exit_code;
    match &run.state {
        RunState::Due { retry: Some(retry), .. } => {
            let reason = names::reason(retry.cause).into();
            vec![pb::Fact { reason, text, exit_code, attempt: run.attempt.0, ..fact(Kind::AttemptEnded) }]
        }
        RunState::Due { retry: None, .. } | RunState::Running(_) => Vec::new(),
        RunState::Ended { ending: Ending::Merged { into, reason }, at: ended_at, .. } => {
            let into = state.run(*into).map_or_else(String::new, |into| names::run_name(&schedule.key, into));
            let reason = names::reason(*reason).into();
            vec![pb::Fact { run: into, reason, count: 1, ..at(Kind::Merged, *ended_at) }]
        }
        RunState::Ended { ending, at: ended_at, lease } => {
            // The fact `Held` has the reason of a late begin.
            let is_of_end = !matches!(ending, Ending::Succeeded | Ending::Failed(None) | Ending::TimedOut);
            let reason = if is_of_end { names::reason_of(run, Some(&report)) } else { None };
            let ended = pb::Fact {
                state: names::run_state(&run.state).into(),
                reason: reason.unwrap_or_default().into(),
                text,
                exit_code,
                duration: lease.as_ref().map(|lease| wire::duration(ended_at.since(lease.begun_at))),
                ..at(Kind::Ended, *ended_at)
            };
            let resolved = run.rare.resolution.as_deref().map(|verdict| pb::Fact {
                actor: verdict.actor.to_string(),
                text: verdict.reason.to_string(),
                state: names::run_state(&run.state).into(),
                ..at(Kind::Resolved, verdict.at)
            });
            match resolved {
                Some(resolved) => vec![resolved],
                None => vec![ended],
            }
        }
    }
}

fn to_come(schedule: &Schedule, run: &Run, now: UnixMillis) -> Vec<pb::Fact> {
    let policies = &schedule.definition_of(run.generation).policies;
    match &run.state {
        RunState::Due { .. } => {
            let may_begin = Some(run.not_before()).filter(|begin| *begin > now);
            let deadline = if run.attempt.0 == 0 { policies.start_deadline } else { None };
            let deadline = deadline.map(|deadline| run.scheduled_at.plus(deadline));
            let may_begin = may_begin.map(|begin| at(Kind::MayBegin, begin));
            may_begin.into_iter().chain(deadline.map(|deadline| at(Kind::StartDeadline, deadline))).collect()
        }
        RunState::Running(lease) => {
            vec![at(Kind::AttemptDeadline, lease.begun_at.plus(policies.attempt_timeout))]
        }
        RunState::Ended { ending: Ending::Unknown(_), .. } => vec![fact(Kind::NeedsVerdict)],
        RunState::Ended { .. } => Vec::new(),
    }
}
