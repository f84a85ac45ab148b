//! The facts about a run in a chain: the upstream schedules that it waits for, directly or through others.

use belfry_core::chain::{Obstacle, Wait};
use belfry_core::run::{Reason, RunState, Trigger};
use belfry_core::state::LeftOut;
use belfry_core::{Action, Run, Schedule, ScheduleKey, State};
use belfry_proto::v1 as pb;
use pb::fact::Kind;

use super::facts::fact;
use crate::names;
use crate::words::time;

/// The most waits that one explanation lists.
const WAITS_MAX: usize = 32;

/// The most schedules that one answer names as left out.
const LEFT_OUT_MAX: usize = 100;

/// One fact for each wait of a run, and for each wait of the runs that it waits for.
pub(super) fn waits(state: &State, run: &Run) -> Vec<pb::Fact> {
    let (mut facts, mut next) = (
        Vec::<pb::Fact>::new(),
        state.waits_of(run).into_iter().map(|wait| (None, wait)).collect::<Vec<_>>(),
    );
    next.reverse();
    while facts.len() < WAITS_MAX
        && let Some((through, wait)) = next.pop()
    {
        let Some(upstream) = state.schedule(wait.schedule) else { continue };
        let (awaited, condition) = awaited(state, &wait);
        let by_way_of = through.map_or_else(String::new, |name| format!(", through {name},"));
        let group = upstream.item().and_then(|_| state.schedule_named(&upstream.key.declared()));
        let items = group.and_then(|group| crate::items::counts(state, group));
        let items =
            items.map_or_else(String::new, |items| format!(", and for all other items ({})", items.summary));
        facts.push(pb::Fact {
            text: format!("waits{by_way_of} for {}, {condition}{items}", upstream.key.name),
            run: awaited.map_or_else(String::new, |run| names::run_name(&upstream.key, run)),
            state: awaited.map(|run| names::run_state(&run.state)).unwrap_or_default().into(),
            wait: pb::fact::Wait::After.into(),
            ..fact(Kind::WaitsFor)
        });
        let further = awaited.map(|run| state.waits_of(run)).unwrap_or_default();
        next.extend(further.into_iter().rev().map(|wait| (Some(&upstream.key.name), wait)));
    }
    facts
}

/// The upstream run that a wait is for, if the ledger has it, and a clause about it.
fn awaited<'a>(state: &'a State, wait: &Wait) -> (Option<&'a Run>, String) {
    let at = time(wait.at);
    let run = match wait.obstacle {
        Obstacle::NoRow => return (None, format!("which has yet to fire up to {at}")),
        Obstacle::Backfill => return (None, format!("whose backfill has yet to reach {at}")),
        Obstacle::Open(run) => state.run(run),
        Obstacle::Unknown => (state.unknown_runs(wait.schedule).find(|run| run.window().has(wait.at)))
            .or_else(|| state.part_in_chain(wait.schedule, wait.at)),
        Obstacle::Owed { .. } => {
            let period = state.periods_alone(wait.schedule).period_at(wait.at);
            period.and_then(|(period, _)| state.left_owed_by(wait.schedule, period.end))
        }
    };
    let mut signs = state.schedule(wait.schedule).into_iter().flat_map(|it| it.signs_of_other_runs());
    let is_doubted = matches!(wait.obstacle, Obstacle::Owed { .. }) && signs.any(|it| it.has(wait.at));
    let doubt = if is_doubted { ", but another run may have done that work" } else { "" };
    (
        run,
        run.map_or_else(
            || format!("which owes its work up to {at}"),
            |run| format!("whose run is {}{doubt}", run.state.name()),
        ),
    )
}

/// A sentence for each schedule at which a trigger or a backfill stops on its way downstream.
pub fn left_out(state: &State, head: &ScheduleKey, action: &Action) -> Vec<String> {
    let Some(head) = state.schedule_named(head) else { return Vec::new() };
    let all = state.left_out_of(head.id, action);
    let sentence = |(schedule, why): &(&Schedule, LeftOut<'_>)| {
        let why = match why {
            LeftOut::OwnTiming => "it has its own timing".to_owned(),
            LeftOut::TimedBy(other) => format!("it has the instants of {other}, which takes no part"),
            LeftOut::LacksParam(name) => format!("it has no parameter `{name}`, and would do its usual work"),
        };
        let has_more = state.dependents(schedule.id).any(|it| it.follows(schedule));
        let more = if has_more { ", with the schedules that have its instants" } else { "" };
        format!("{} is left out{more}: {why}", schedule.key.name)
    };
    let mut sentences: Vec<_> = all.iter().take(LEFT_OUT_MAX).map(sentence).collect();
    if all.len() > LEFT_OUT_MAX {
        sentences.push(format!("{} schedules are left out in all", all.len()));
    }
    sentences
}

/// The names of the upstream schedules that a run does not wait for, because it was triggered by itself.
pub fn passed(schedule: &Schedule, run: &Run) -> Vec<String> {
    // A trigger that came from upstream has the reason AFTER. A run that ended without starting has lost that reason.
    let reason = match (&run.state, run.state.lease()) {
        (_, Some(lease)) => lease.late,
        (RunState::Due { held, .. }, None) => *held,
        (RunState::Running(_) | RunState::Ended { .. }, None) => return Vec::new(),
    };
    if !run.is_hastened() && (run.trigger != Trigger::Manual || reason == Some(Reason::After)) {
        return Vec::new();
    }
    schedule.definition.links().iter().map(|link| link.schedule.clone()).collect()
}
