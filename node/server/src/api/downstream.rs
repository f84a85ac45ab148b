//! The parts of an answer that tell how far a trigger, a repeat or a backfill has gone downstream.

use belfry_core::backfill::Backfill;
use belfry_core::run::Trigger;
use belfry_core::{Action, BackfillId, Run, RunId, ScheduleKey, State};

use super::Api;
use super::pages::PAGE_BYTES_MAX;
use crate::names;

impl Api {
    /// A sentence for each schedule at which an action stops on its way downstream.
    pub(super) fn schedules_left_out(&self, head: &ScheduleKey, action: &Action) -> Vec<String> {
        let Action::Downstream(action) = action else { return Vec::new() };
        self.0.replica.read(|state| belfry_diagnosis::run::left_out(state, head, action))
    }
}

/// The names of the runs that a repeat has made downstream. Their handles follow its own.
pub(super) fn repeated_with(state: &State, repeated: RunId) -> Vec<String> {
    let Some(first) = state.run(repeated).and_then(|run| state.newest_repeat_of(run)) else {
        return Vec::new();
    };
    let is_alike = |run: &&Run| {
        run.trigger == Trigger::Repeat
            && run.window().is_empty()
            && (run.nominal_at, run.created_at) == (first.nominal_at, first.created_at)
    };
    let made = state.runs_from(first.id.next()).take_while(is_alike);
    if_small(made.filter_map(|run| Some(names::run_name(&state.schedule(run.schedule)?.key, run))).collect())
}

/// The number of the backfills that were made with a first one, itself included, and the names of the others. Their
/// handles follow its own.
pub(super) fn backfilled_with(state: &State, first: BackfillId) -> (u64, Vec<String>) {
    let Some(first) = state.backfill(first) else { return (0, Vec::new()) };
    let downstream = state.downstream(first.schedule);
    let next = (first.id.0 + 1..).take(downstream.len()).filter_map(|id| state.backfill(BackfillId(id)));
    let made = next.filter(|it| it.created == first.created && downstream.contains(&it.schedule));
    let name_of = |it: &Backfill| Some(names::backfill_name(&state.schedule(it.schedule)?.key, it.id));
    let names: Vec<_> = made.filter_map(name_of).collect();
    (1 + names.len() as u64, if_small(names))
}

/// Drops names that would make an answer too large for its client.
fn if_small(names: Vec<String>) -> Vec<String> {
    if names.iter().map(String::len).sum::<usize>() > PAGE_BYTES_MAX { Vec::new() } else { names }
}
