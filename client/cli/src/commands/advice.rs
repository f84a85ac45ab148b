//! Advice on schedules and runs, in the same words for `belfry why`, `belfry report` and `belfry schedule
//! describe`.
//!
//! - ADVICE-1: each suggested command names its schedule. So it acts on the right one when it is pasted into
//!   a shell with the same environment.

use belfry_sdk::pb;
use belfry_server::remedies;
use pb::backfill::Mode;
use pb::fact::{Kind, Wait};
use pb::run::State;

use crate::names;
use crate::output::view::{Instant, RunView};
use crate::text;

/// Advice on a run that is running: look at it, or end it.
pub(crate) fn on_running(name: &str) -> String {
    remedies::look_at_running(&names::shown(name))
}

/// Advice on a run whose executor vanished: find out its outcome and record it.
pub(crate) fn on_unknown(name: &str, executor_name: &str) -> String {
    let on = if executor_name.is_empty() { String::new() } else { format!(" on {executor_name}") };
    format!("it may or may not have done its work{on}: {}", remedies::settle(&names::shown(name)))
}

/// Advice to make a run again.
pub(crate) fn to_repeat(name: &str) -> String {
    format!("`belfry run repeat {} --reason …` runs it again for the same instant", names::shown(name))
}

/// Advice to repeat the work of an instant that was not done. `run` is its run, or empty if it has none.
pub(crate) fn to_run_again(schedule: &str, run: &str) -> String {
    if run.is_empty() {
        return format!("`belfry schedule trigger {}`", names::shown(schedule));
    }
    to_repeat(run)
}

/// The mode of a backfill that repeats an instant whose run ended in this state. `Missing` leaves out runs
/// that began, and runs that a user cancelled.
fn mode_for(state: State) -> Mode {
    match state {
        State::Skipped | State::Expired => Mode::Missing,
        State::Due
        | State::Running
        | State::Succeeded
        | State::Failed
        | State::TimedOut
        | State::Unknown
        | State::Merged
        | State::Cancelled
        | State::Unspecified => Mode::Reprocess,
    }
}

/// The command for a backfill from one instant to another, both included.
fn backfill(schedule: &str, (first, last): (Instant, Instant), mode: Mode) -> String {
    let end = Instant(last.0.saturating_add(1000));
    let reprocess = if mode == Mode::Reprocess { " --reprocess" } else { "" };
    let name = names::shown(schedule);
    format!("`belfry backfill create {name} --from {first} --to {end}{reprocess} --reason …`")
}

/// Advice on a schedule whose ledger is ahead of the clock. Instants that have rows do not come again, so the
/// schedule must be created anew.
pub(crate) fn on_ahead(schedule: &str) -> String {
    let (name, file) = (names::shown(schedule), text::short_name(schedule));
    format!(
        "a clock was ahead, and it starts nothing before that time. Once the clocks are right, make it anew: `belfry schedule get {name} \
         -o yaml > {file}.yaml`, `belfry schedule delete {name} --yes`, `belfry apply -f {file}.yaml`. Instants up to then that ran \
         already run again: see `belfry run list {name}`, and create it after the last of them"
    )
}

/// Advice on a waiting run that was made before its schedule changed: run the schedule by its current
/// definition.
pub(crate) fn on_older_definition(run: &RunView, schedule: &str) -> String {
    let cancel = format!("`belfry run cancel {} --reason …`", run.short_name());
    let again = match run.instants() {
        Some(instants) => {
            format!(
                "run its period by the new definition, {cancel}, then {}",
                backfill(schedule, instants, Mode::Reprocess)
            )
        }
        None => format!(
            "run the new definition, {cancel}, then `belfry schedule trigger {}`",
            names::shown(schedule)
        ),
    };
    format!("the schedule was changed after this run was made: it runs as it was defined before. To {again}")
}

/// Advice on a paused schedule.
pub(crate) fn on_paused(schedule: &str) -> String {
    let name = names::shown(schedule);
    format!("the schedule is paused: `belfry schedule resume {name}` once the reason is gone")
}

/// Advice on a schedule that a calendar freezes.
pub(crate) fn on_freeze(schedule: &str, calendar: &str) -> String {
    let calendar = format!("namespaces/{}/calendars/{calendar}", text::namespace_of(schedule));
    format!("`belfry calendar get {}` shows the freeze", names::shown(&calendar))
}

/// Advice on a schedule that has begun all runs that it may begin.
pub(crate) fn on_completed(schedule: &str) -> String {
    format!("`belfry schedule set {} --max-runs N` allows it more runs", names::shown(schedule))
}

/// Advice on instants that the former cluster may have run before this one was restored from a snapshot.
pub(crate) fn on_restored(schedule: &str, (first, last): (Instant, Instant), state: State) -> String {
    let backfill = backfill(schedule, (first, last), mode_for(state));
    if first == last {
        return format!("look whether the former cluster ran it; if not, {backfill} does");
    }
    format!(
        "check which of these instants the former cluster ran, and leave those out of the range: {backfill}"
    )
}

/// The executor to start, if no connected one can run the schedule.
pub(crate) fn on_missing_executor(
    schedule: &pb::Schedule,
    executors: &[pb::ExecutorStatus],
) -> Option<String> {
    use pb::target::Target;
    let target = schedule.target.as_ref()?.target.as_ref()?;
    let usual = match target {
        Target::Command(_) => "command",
        Target::Http(_) => "http",
        Target::Container(_) => "container",
        Target::Handler(own) => own.handler.as_str(),
    };
    let handler = belfry_schedule::handler_with_secrets(target).unwrap_or(usual);
    let pool = if schedule.pool.is_empty() { "default" } else { &schedule.pool };
    let labels = &schedule.executor_labels;
    let fits = |executor: &pb::ExecutorStatus| {
        executor.pool == pool
            && executor.handlers.iter().any(|offered| offered == handler)
            && labels.iter().all(|(key, value)| executor.labels.get(key) == Some(value))
    };
    let start = remedies::start_executor(pool, handler, labels.iter());
    (!executors.iter().any(fits)).then(|| format!("no executor that could run it is connected: {start}"))
}

/// The fact that gives the reason why a run waits.
pub(crate) fn wait(facts: &[pb::Fact]) -> Option<&pb::Fact> {
    facts.iter().rfind(|fact| matches!(fact.kind(), Kind::WaitsFor | Kind::Offered))
}

/// Advice on a run that waits; empty if only time helps.
pub(crate) fn on_waiting(schedule: &str, facts: &[pb::Fact]) -> Vec<String> {
    let mut advice: Vec<_> = facts.iter().filter(|fact| fact.kind() == Kind::Holder).map(on_holder).collect();
    let Some(waits) = wait(facts) else { return advice };
    let pb::Fact { pool, handler, .. } = waits;
    let start = remedies::start_executor(pool, handler, waits.executor_labels.iter());
    match waits.wait() {
        Wait::PausedPool => {
            advice.push(remedies::resume_pool(pool));
        }
        Wait::PoolSlot => advice.push(remedies::widen_pool(pool)),
        Wait::NamespaceSlot => {
            let namespace = text::namespace_of(schedule);
            advice.push(format!("`belfry namespace get {namespace}` shows the limit"));
        }
        Wait::ExecutorWithHandler => advice.push(start),
        Wait::ExecutorWithLabels => {
            advice.push(format!(
                "{start}; `belfry executor list -o wide` shows the labels of those that are there"
            ));
        }
        Wait::ExecutorSlot => advice.push(format!("`belfry executor list` shows the slots; {start}")),
        Wait::Answer
        | Wait::BackOff
        | Wait::CatchUpBudget
        | Wait::PoolRate
        | Wait::EndOfFreeze
        | Wait::Run
        | Wait::Rows => {}
        // An older node does not name the reason.
        Wait::Unspecified => advice.push(
            "`belfry executor list` shows the executors, `belfry pool list` what the pools let through"
                .to_owned(),
        ),
    }
    advice
}

fn on_holder(holder: &pb::Fact) -> String {
    let since = holder.time.as_ref().map(|time| format!(" since {}", Instant(text::millis(time))));
    let run = names::shown(&holder.run);
    format!("{run} has been running{}: {}", since.unwrap_or_default(), on_running(&holder.run))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// ADVICE-1: without a namespace of their own, commands act on that of BELFRY_NAMESPACE, not always on
    /// `default`.
    #[test]
    fn commands_name_the_namespace_unless_it_is_the_usual_one() {
        for (schedule, shown) in
            [("namespaces/default/schedules/a", "a"), ("namespaces/ops/schedules/a", "ops/a")]
        {
            assert!(on_paused(schedule).contains(&format!("`belfry schedule resume {shown}`")));
            let ahead = on_ahead(schedule);
            for command in [
                format!("`belfry schedule get {shown} -o yaml > a.yaml`"),
                format!("`belfry schedule delete {shown} --yes`"),
                format!("`belfry run list {shown}`"),
            ] {
                assert!(ahead.contains(&command), "{command} in {ahead}");
            }
        }
        assert!(
            on_freeze("namespaces/ops/schedules/a", "release").contains("`belfry calendar get ops/release`")
        );
    }
}
