//! Checks DUE-1: no due run waits while a fitting credit is free. This is judged after the end of all faults: every
//! due run must have begun, or have ended with a reason.

use belfry_core::run::RunState;
use belfry_core::{RunId, ScheduleId, State, UnixMillis};
use belfry_server::names;

use super::{backfill_1, since_epoch};

/// Longest wait of a row, or of an instant for its row, while nothing is in the way.
const WAITS_MS_MAX: i64 = 5_000;

/// Longest time of an attempt. No timeout of the workload and no lease is longer, together with the time to
/// dial again.
const RUNS_MS_MAX: i64 = 25_000;

/// Reports schedules and runs that wait although nothing is in their way.
pub(super) fn open(state: &State, now: UnixMillis) -> Vec<String> {
    let mut open = backfill_1::open(state, now, WAITS_MS_MAX);
    for id in state.schedule_ids_from(ScheduleId::default()) {
        let Some(schedule) = state.schedule(id).filter(|schedule| !schedule.is_deleted()) else {
            continue;
        };
        if let Some(next) = schedule.next_fire_at.filter(|next| next.0 < now.0 - WAITS_MS_MAX) {
            open.push(format!("{} has no row for {}", schedule.key, since_epoch(next)));
        }
    }
    for run in state.runs_from(RunId::default()) {
        let Some(schedule) = state.schedule(run.schedule) else { continue };
        let waits = match &run.state {
            RunState::Due { .. } => {
                // The runs of a paused schedule may wait.
                schedule.pause.is_none() && run.not_before().0.max(run.created_at.0) < now.0 - WAITS_MS_MAX
            }
            RunState::Running(lease) => lease.begun_at.0 < now.0 - RUNS_MS_MAX,
            RunState::Ended { .. } => false,
        };
        if waits {
            let ready = if state.ready().contains(&run.id) { ", and may begin" } else { "" };
            open.push(format!("{} is {:?}{ready}", names::run_name(&schedule.key, run), run.state));
        }
    }
    open
}
