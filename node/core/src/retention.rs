//! The records that retention lets go of. No scheduling decision depends on them.

use std::collections::{BTreeMap, BinaryHeap};
use std::time::Duration;

use crate::answer::Subject;
use crate::command::Prune;
use crate::definition::History;
use crate::ids::{RunId, ScheduleId, UnixMillis};
use crate::run::{Report, Run};
use crate::schedule::LastRun;
use crate::state::State;

/// Limits of the ledger, for schedules whose `history` sets none. The first limit that is reached lets the
/// oldest records go. Rows that have not ended stay, and so do UNKNOWN ones, and the last success and the last
/// failure of each schedule.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Retention {
    /// Greatest age of ended rows.
    pub rows_for: Duration,
    /// Greatest number of ended rows per schedule.
    pub rows_per_schedule_max: u64,
    /// Greatest number of all rows.
    pub rows_max: usize,
    /// Greatest size of all reports: messages and output. Outputs go first, from the schedule that keeps
    /// most. Its oldest output goes first, and that of its last failure last. Exit codes and messages stay
    /// while they fit without any output.
    pub reports_bytes_max: u64,
    /// Greatest age of answers to request ids.
    pub answers_for: Duration,
    /// Greatest age of changes of callers.
    pub changes_for: Duration,
    /// Greatest size of all changes of callers, with the definitions that they replaced.
    pub changes_bytes_max: u64,
}

/// Number of schedules that one selection looks at, so that it holds the lock for a short time.
const SCHEDULES_PER_PASS: usize = 4096;

/// Number of schedules whose rows one selection looks at. The oldest row of each may lie in a page that has
/// to be unpacked.
const HISTORIES_PER_PASS: usize = 512;

/// Number of rows that one selection looks at, so that it holds the lock for a short time.
const ROWS_PER_PASS: usize = 16_384;

/// Number of schedules that lose outputs by one selection. The next pass takes others.
const SCHEDULES_WITH_MOST_OUTPUT: usize = 256;

/// Number of records that one command drops.
const PRUNED_PER_COMMAND: usize = 4096;

/// Position of the next selection. So rows that stay, such as the last success of a quiet schedule, do not
/// hide those behind them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Cursor {
    run: RunId,
    schedule: ScheduleId,
}

impl Cursor {
    /// Reports whether the next pass begins a new round.
    pub fn is_at_start(&self) -> bool {
        *self == Self::default()
    }
}

/// Selects records to drop now, and gives the cursor of the next pass.
///
/// A pass looks at a bounded number of rows and schedules from `cursor` on. The caller repeats it round after
/// round.
pub fn select(state: &State, keep: &Retention, now: UnixMillis, cursor: Cursor) -> (Prune, Cursor) {
    let mut prune = Prune::default();
    let mut next = Cursor { run: select_rows(state, keep, now, cursor.run, &mut prune), ..Cursor::default() };

    let mut histories = 0;
    for (seen, id) in state.schedule_ids_from(cursor.schedule).enumerate() {
        let is_enough = seen == SCHEDULES_PER_PASS || histories == HISTORIES_PER_PASS;
        if is_enough || prune.runs.len() >= PRUNED_PER_COMMAND {
            next.schedule = id;
            break;
        }
        let history =
            state.schedule(id).map_or_else(History::default, |schedule| schedule.definition.history);
        let count_max = history.keep_count.map_or(keep.rows_per_schedule_max, u64::from);
        let surplus = usize::try_from(state.row_count(id).saturating_sub(count_max)).unwrap_or(usize::MAX);
        let old = history.keep_for.map(|keep_for| now.minus(keep_for));
        if surplus == 0 && old.is_none() {
            // Most schedules end here, without a look at their rows.
            continue;
        }
        histories += 1;
        let room = PRUNED_PER_COMMAND - prune.runs.len().min(PRUNED_PER_COMMAND);
        let rows = state.rows(id).take(ROWS_PER_PASS).enumerate();
        let rows =
            rows.take_while(|(place, run)| *place < surplus || old.is_some_and(|old| run.created_at < old));
        prune.runs.extend(rows.filter(|(_, run)| may_go(state, run)).map(|(_, run)| run.id).take(room));
    }

    // The limits of the cluster and those of a schedule may select one row twice.
    prune.runs.sort_unstable();
    prune.runs.dedup();

    let (reports, weight) = state.reports();
    let outputs_go_first = state.knows_level_6();
    let output_of = |report: &Report| if outputs_go_first { report.output_tail.len() as u64 } else { 0 };
    let mut kept = weight;
    if outputs_go_first {
        select_outputs(state, weight.saturating_sub(keep.reports_bytes_max), &mut prune.outputs);
        kept -= state.outputs().bytes_in_all();
    }
    // Whole reports go if they are too large even without any output.
    for (id, report) in reports.take(PRUNED_PER_COMMAND) {
        if kept <= keep.reports_bytes_max {
            break;
        }
        kept -= report.weight_bytes() - output_of(report);
        prune.reports.push(id);
    }

    let unanswered = now.minus(keep.answers_for);
    prune.answers = state
        .answers()
        .take(PRUNED_PER_COMMAND)
        .take_while(|(_, answer)| answer.answered_at < unanswered)
        .map(|(sequence, _)| sequence)
        .collect();
    prune.changes_before = select_changes(state, keep, now);
    (prune, next)
}

/// The sequence before which changes of callers are too old or too many; 0 if all of them stay.
fn select_changes(state: &State, keep: &Retention, now: UnixMillis) -> u64 {
    let (old, mut bytes) = (now.minus(keep.changes_for), state.changes_bytes());
    let mut before = 0;
    for (sequence, change) in state.oldest_changes().take(PRUNED_PER_COMMAND) {
        if change.at >= old && bytes <= keep.changes_bytes_max {
            break;
        }
        bytes -= change.weight_bytes();
        before = sequence + 1;
    }
    before
}

/// Selects outputs of `bytes` in all, if there are as many.
fn select_outputs(state: &State, bytes: u64, outputs: &mut Vec<RunId>) {
    if bytes == 0 {
        return;
    }
    let largest = state.outputs().largest().take(SCHEDULES_WITH_MOST_OUTPUT);
    let mut schedules: BinaryHeap<_> = largest.collect();
    let mut of_schedule: BTreeMap<ScheduleId, _> =
        schedules.iter().map(|(_, schedule)| (*schedule, outputs_in_order(state, *schedule))).collect();
    let mut selected = 0;
    while selected < bytes && outputs.len() < PRUNED_PER_COMMAND {
        let Some((kept, schedule)) = schedules.pop() else { break };
        let Some(id) = of_schedule.get_mut(&schedule).and_then(Iterator::next) else { continue };
        let size = state.report(id).map_or(0, |report| report.output_tail.len() as u64);
        outputs.push(id);
        selected += size;
        schedules.push((kept.saturating_sub(size), schedule));
    }
}

/// Runs of a schedule with output, in the order in which they lose it.
fn outputs_in_order(state: &State, schedule: ScheduleId) -> impl Iterator<Item = RunId> + '_ {
    let last_failure =
        state.schedule(schedule).and_then(|schedule| schedule.counters.last_failure.get()).map(|(id, _)| id);
    let others = state.outputs().of(schedule).filter(move |id| Some(*id) != last_failure);
    others.chain(state.outputs().of(schedule).filter(move |id| Some(*id) == last_failure))
}

/// Selects rows that are too old, and more while there are too many in all. Gives the row to go on from.
fn select_rows(state: &State, keep: &Retention, now: UnixMillis, from: RunId, prune: &mut Prune) -> RunId {
    let old = now.minus(keep.rows_for);
    let surplus = state.run_count().saturating_sub(keep.rows_max);
    for (seen, run) in state.runs_from(from).enumerate() {
        if prune.runs.len() >= surplus && run.created_at >= old {
            break;
        }
        if seen == ROWS_PER_PASS || prune.runs.len() >= PRUNED_PER_COMMAND {
            return run.id;
        }
        // A schedule may keep its rows for longer, while there is room for all.
        let wanted = state.schedule(run.schedule).and_then(|schedule| schedule.definition.history.keep_for);
        let is_old = wanted.is_none_or(|keep_for| run.created_at < now.minus(keep_for));
        if (is_old || prune.runs.len() < surplus) && may_go(state, run) {
            prune.runs.push(run.id);
        }
    }
    RunId::default()
}

/// Reports whether a row may be dropped: it has ended, is neither the last success nor the last failure of a
/// schedule that exists, waits for no verdict, and answers no request that may be repeated.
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
}
