//! The outputs and reports that retention lets go of.

use std::collections::{BTreeMap, BinaryHeap};

use super::{PRUNED_PER_COMMAND, Retention, give_way};
use crate::data::command::Prune;
use crate::data::ids::{RunId, ScheduleId};
use crate::data::tables::{Outputs, Reports};
use crate::rules::State;

/// Selects outputs and reports while there are too many.
pub(super) fn select(state: &State, keep: &Retention, prune: &mut Prune) {
    let (bytes, reports) = state.reports();
    let reports = reports.map(|reports| (reports.bytes, reports));
    give_way(bytes, reports, keep.reports_bytes_max, |reports, share| {
        select_reports(state, reports, share, prune)
    });
}

/// Selects outputs and reports of a namespace until it fits into its share. Gives their bytes.
fn select_reports(state: &State, reports: &Reports, share: u64, prune: &mut Prune) -> u64 {
    let mut selected = select_outputs(state, &reports.outputs, reports.bytes - share, &mut prune.outputs);
    let mut kept = reports.bytes - reports.outputs.bytes_in_all();
    // Whole reports go if they are too large even without any output.
    for (id, report) in reports.runs.iter().filter_map(|id| Some((id, state.report(id)?))) {
        if kept <= share || prune.reports.len() >= PRUNED_PER_COMMAND {
            break;
        }
        let bytes = report.weight_bytes() - report.output_tail.len() as u64;
        (kept, selected) = (kept - bytes, selected + bytes);
        prune.reports.push(id);
    }
    selected
}

/// Selects outputs of `bytes` in all, if there are as many. Gives their bytes.
fn select_outputs(state: &State, of: &Outputs, bytes: u64, outputs: &mut Vec<RunId>) -> u64 {
    let mut untouched = of.largest().peekable();
    let (mut schedules, mut of_schedule) = (BinaryHeap::new(), BTreeMap::new());
    let mut selected = 0;
    while selected < bytes && outputs.len() < PRUNED_PER_COMMAND {
        let larger = untouched.next_if(|next| schedules.peek().is_none_or(|greatest| next > greatest));
        let Some((kept, schedule)) = larger.or_else(|| schedules.pop()) else { break };
        let in_order = of_schedule.entry(schedule).or_insert_with(|| outputs_in_order(state, of, schedule));
        let Some(id) = in_order.next() else { continue };
        let size = state.report(id).map_or(0, |report| report.output_tail.len() as u64);
        outputs.push(id);
        selected += size;
        schedules.push((kept.saturating_sub(size), schedule));
    }
    selected
}

/// Runs of a schedule with output, in the order in which they lose it.
fn outputs_in_order(state: &State, outputs: &Outputs, schedule: ScheduleId) -> impl Iterator<Item = RunId> {
    let last_failure =
        state.schedule(schedule).and_then(|schedule| schedule.counters.last_failure.get()).map(|(id, _)| id);
    let others = outputs.of(schedule).filter(move |id| Some(*id) != last_failure);
    others.chain(outputs.of(schedule).filter(move |id| Some(*id) == last_failure))
}
