//! The rows that retention lets go of.

use std::collections::BTreeMap;

use super::{PRUNED_PER_COMMAND, Retention, share};
use crate::data::answer::Subject;
use crate::data::command::Prune;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::Run;
use crate::data::schedule::{LastRun, Schedule};
use crate::data::tables::identity_of;
use crate::data::weight;
use crate::rules::State;

/// Number of schedules that one selection looks at, so that it holds the lock for a short time.
const SCHEDULES_PER_PASS: usize = 4096;

/// Number of schedules whose rows one selection looks at. The oldest row of each may lie in a page that has
/// to be unpacked.
const HISTORIES_PER_PASS: usize = 512;

/// Number of rows that one selection looks at, so that it holds the lock for a short time.
const ROWS_PER_PASS: usize = 16_384;

/// Selects rows that are too old, and more while there are too many in all. Gives the row to go on from.
///
/// The oldest rows go first, so those that wait for an archive go last (RETAIN-1).
pub(super) fn select_by_age(
    state: &State,
    keep: &Retention,
    now: UnixMillis,
    from: RunId,
    prune: &mut Prune,
) -> RunId {
    let old = now.minus(keep.rows_for);
    let surplus = state.run_count().saturating_sub(keep.rows_max);
    let counts = state.rows_by_namespace();
    let share = if surplus == 0 { u64::MAX } else { share(counts.all(), keep.rows_max as u64) };
    let mut selected = BTreeMap::<&str, u64>::new();
    let mut depths = BTreeMap::<&str, u64>::new();
    let crowded: Vec<_> =
        state.with_heavy_rows().filter(|namespace| keep.quota.is_crowded(state, namespace)).collect();
    let heavy_before = if crowded.is_empty() { old } else { now.minus(keep.answers_for) };
    for (seen, run) in state.runs_from(from).enumerate() {
        if prune.runs.len() >= surplus && run.created_at >= old.max(heavy_before) {
            break;
        }
        if seen == ROWS_PER_PASS || prune.runs.len() >= PRUNED_PER_COMMAND {
            return run.id;
        }
        let Some(schedule) = state.schedule(run.schedule) else { continue };
        let (namespace, history) = (schedule.key.namespace.as_str(), schedule.definition.history);
        let count_min = if schedule.is_deleted() { 0 } else { keep.count_min(history) };
        // A schedule may keep its rows for longer, while there is room for all.
        let is_old = run.created_at < history.keep_for.map_or(old, |keep_for| now.minus(keep_for))
            && !state.is_row_awaited(run)
            && !is_among_newest(state, run, count_min);
        let is_heavy = run.created_at < heavy_before
            && weight::of_row(run) > 0
            && crowded.contains(&namespace)
            && (!state.is_row_awaited(run) || keep.quota.is_nearly_full(state, namespace));
        let mut is_surplus = || {
            if prune.runs.len() >= surplus
                || counts.get(namespace) - selected.get(namespace).unwrap_or(&0) <= share
            {
                return false;
            }
            let depth = *depths.entry(namespace).or_insert_with(|| depth_within(state, namespace, share));
            // A schedule that asks for a long age wants its rare rows no less than one with the defaults.
            let spared = if schedule.is_deleted() { 0 } else { keep.rows_per_schedule_min.min(depth) };
            !is_among_newest(state, run, spared)
        };
        if (is_old || is_heavy || is_surplus()) && may_go(state, run) {
            *selected.entry(namespace).or_default() += 1;
            prune.runs.push(run.id);
        }
    }
    RunId::default()
}

/// The number of rows that each schedule keeps in a namespace that has more than its share.
///
/// Those rows take half of the room that is left beside the first row of each schedule, which stays anyway. A monthly payout
/// beside a thousand busy schedules keeps its 50. Beside 100 000 busy ones, each keeps five.
fn depth_within(state: &State, namespace: &str, share: u64) -> u64 {
    let deeper = state.rows_by_namespace().deeper(namespace);
    let firsts = state.schedules_in(namespace).min(deeper[0].into());
    let mut room = (share.saturating_sub(firsts) / 2).max(share / 8);
    let fits = |schedules: &&u32| {
        let left = room.checked_sub((**schedules).into());
        room = left.unwrap_or(0);
        left.is_some()
    };
    1 + deeper[1..].iter().take_while(fits).count() as u64
}

/// Reports whether a schedule has fewer than `count` ended rows that are newer than this one.
fn is_among_newest(state: &State, run: &Run, count: u64) -> bool {
    if count == 0 {
        return false;
    }
    let (due, running) = state.active_counts(run.schedule);
    let count = count + (due + running) as u64;
    state.row_count(run.schedule) <= count
        || state.row_index().range(run.schedule, identity_of(run)..).nth(count as usize).is_none()
}

/// Selects the rows beyond the limits of each schedule, and the retired schedules to delete. Gives the schedule to go on from.
pub(super) fn select_by_schedule(
    state: &State,
    keep: &Retention,
    now: UnixMillis,
    from: ScheduleId,
    prune: &mut Prune,
) -> ScheduleId {
    let (mut histories, mut deletions, mut looked_at) = (0, 0, 0);
    for (seen, id) in state.schedule_ids_from(from).enumerate() {
        let is_enough =
            seen == SCHEDULES_PER_PASS || histories == HISTORIES_PER_PASS || looked_at >= ROWS_PER_PASS;
        if is_enough || prune.runs.len() + deletions >= PRUNED_PER_COMMAND {
            return id;
        }
        let Some(schedule) = state.schedule(id) else { continue };
        if state.is_retirement_over(schedule, now) {
            prune.retired.push(id);
            deletions += 1 + state.items_under(schedule).count();
        }
        let history = schedule.definition.history;
        let (count_max, waits) = limit_of(state, keep, schedule);
        let surplus = usize::try_from(state.row_count(id).saturating_sub(count_max)).unwrap_or(usize::MAX);
        let old = history.keep_for.map(|keep_for| now.minus(keep_for));
        if surplus == 0 && old.is_none() {
            // Most schedules end here, without a look at their rows.
            continue;
        }
        histories += 1;
        let room = PRUNED_PER_COMMAND - prune.runs.len().min(PRUNED_PER_COMMAND);
        let rows = state.rows(id).take(ROWS_PER_PASS).inspect(|_| looked_at += 1).enumerate();
        let rows =
            rows.take_while(|(place, run)| *place < surplus || old.is_some_and(|old| run.created_at < old));
        let rows = rows.map(|(_, run)| run).filter(|run| may_go(state, run));
        // The rows behind one that waits are newer, and wait too as a rule.
        let rows = rows.take_while(|run| !(waits && state.is_row_awaited(run)));
        prune.runs.extend(rows.map(|run| run.id).take(room));
    }
    ScheduleId::default()
}

/// The number of rows that a schedule may keep, and whether the others wait for archives.
fn limit_of(state: &State, keep: &Retention, schedule: &Schedule) -> (u64, bool) {
    let namespace = &schedule.key.namespace;
    if schedule.is_deleted() && keep.quota.is_crowded(state, namespace) {
        return (0, !keep.quota.is_nearly_full(state, namespace));
    }
    (keep.count_max(schedule.definition.history), true)
}

/// Reports whether a row may be dropped: it has ended, is neither the last success nor the last failure of a
/// schedule that exists, waits for no verdict, answers no request that may be repeated, and no rule needs it.
fn may_go(state: &State, run: &Run) -> bool {
    let last = state.schedule(run.schedule).is_some_and(|schedule| {
        let counters = &schedule.counters;
        let is_this = |last: LastRun| last.get().is_some_and(|(id, _)| id == run.id);
        !schedule.is_deleted() && (is_this(counters.last_success) || is_this(counters.last_failure))
    });
    run.state.ended_at().is_some()
        && !last
        && !state.awaits_verdict(run)
        && !state.is_answer(Subject::Run(run.id))
        && !makes_up_for_last_failure(state, run)
        && !keeps_awaited_item(state, run)
}

/// Reports whether a run is the newest of a deleted item whose work a downstream run needs. An item goes with its last row.
///
/// A quota that fills up refuses new work aloud. A dropped item would excuse that downstream period under a clean report.
fn keeps_awaited_item(state: &State, run: &Run) -> bool {
    state.schedule(run.schedule).is_some_and(|item| {
        item.is_deleted()
            && item.item().is_some()
            && is_among_newest(state, run, 1)
            && state.is_awaited_after_deletion(item)
    })
}

/// Reports whether a run has done the work of a trigger, and another run for that trigger is the last failure.
///
/// A trigger fails at 09:00, and its repeat succeeds at 09:30. It has no period, so only that row keeps a later repair
/// from doing the work again.
fn makes_up_for_last_failure(state: &State, run: &Run) -> bool {
    if !run.window().is_empty() {
        return false;
    }
    let schedule = state.schedule(run.schedule).filter(|schedule| !schedule.is_deleted());
    let failed = schedule.and_then(|schedule| state.run(schedule.counters.last_failure.get()?.0));
    failed.is_some_and(|failed| failed.nominal_at == run.nominal_at && state.done_by(failed) == Some(run))
}
