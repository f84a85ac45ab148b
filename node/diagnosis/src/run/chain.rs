//! The facts about a run in a chain: the schedules that it waits for, down to the head.

use belfry_core::chain::{Obstacle, Wait};
use belfry_core::run::{Reason, RunState, Series, Trigger};
use belfry_core::{Run, Schedule, State};
use belfry_proto::v1 as pb;
use pb::fact::Kind;

use super::facts::fact;
use crate::names;
use crate::words::time;

/// Links that one explanation tells.
const TOLD_MAX: usize = 32;

/// One fact for each wait of a run, and for each wait of the runs that it waits for.
pub(super) fn waits(state: &State, run: &Run) -> Vec<pb::Fact> {
    let (mut facts, mut next) = (
        Vec::<pb::Fact>::new(),
        state.waits_of(run).into_iter().map(|wait| (None, wait)).collect::<Vec<_>>(),
    );
    next.reverse();
    while let Some((through, wait)) = next.pop().filter(|_| facts.len() < TOLD_MAX) {
        let Some(other) = state.schedule(wait.schedule) else { continue };
        let (awaited, condition) = awaited(state, &wait);
        let by_way_of = through.map_or_else(String::new, |name| format!(", through {name},"));
        let group = other.item().and_then(|_| state.schedule_named(&other.key.declared()));
        let items = group.and_then(|group| crate::items::counts(state, group));
        let items =
            items.map_or_else(String::new, |items| format!(", and for all other items ({})", items.summary));
        facts.push(pb::Fact {
            text: format!("waits{by_way_of} for {}, {condition}{items}", other.key.name),
            run: awaited.map_or_else(String::new, |run| names::run_name(&other.key, run)),
            state: awaited.map(|run| names::run_state(&run.state)).unwrap_or_default().into(),
            wait: pb::fact::Wait::After.into(),
            ..fact(Kind::WaitsFor)
        });
        let further = awaited.map(|run| state.waits_of(run)).unwrap_or_default();
        next.extend(further.into_iter().rev().map(|wait| (Some(&other.key.name), wait)));
    }
    facts
}

/// The run that is in the way, if the ledger has it, and a clause about it.
fn awaited<'a>(state: &'a State, wait: &Wait) -> (Option<&'a Run>, String) {
    let at = time(wait.at);
    let run = match wait.obstacle {
        Obstacle::NoRow => return (None, format!("which has yet to fire up to {at}")),
        Obstacle::Backfill => return (None, format!("whose backfill has yet to reach {at}")),
        Obstacle::Open(run) => state.run(run),
        Obstacle::Unknown => (state.unknown_runs(wait.schedule).find(|run| run.window().has(wait.at)))
            .or_else(|| state.run_at(wait.schedule, wait.at, Series::Manual)),
        Obstacle::Debt { .. } => {
            let period = state.periods(wait.schedule).period_at(wait.at);
            period.and_then(|(period, _)| state.debtor(wait.schedule, period.end))
        }
    };
    (
        run,
        run.map_or_else(
            || format!("which owes its work up to {at}"),
            |run| format!("whose run is {}", run.state.name()),
        ),
    )
}

/// The names of the schedules that a trigger does not wait for.
pub fn passed(schedule: &Schedule, run: &Run) -> Vec<String> {
    // A trigger that came from upstream has the reason AFTER, unless it has ended without a begin.
    let reason = match (&run.state, run.state.lease()) {
        (_, Some(lease)) => lease.late,
        (RunState::Due { held, .. }, None) => *held,
        (RunState::Running(_) | RunState::Ended { .. }, None) => return Vec::new(),
    };
    let is_alone = run.trigger == Trigger::Manual && reason != Some(Reason::After);
    schedule.definition.links().iter().filter(|_| is_alone).map(|link| link.schedule.clone()).collect()
}
