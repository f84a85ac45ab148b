//! The records that retention lets go of. No scheduling decision depends on them.
//!
//! - FAIR-1: a limit of the cluster takes from the namespaces that keep most. A namespace loses nothing to it while it
//!   keeps no more than its [`share`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::time::Duration;

use crate::data::answer::Subject;
use crate::data::command::Prune;
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::Run;
use crate::data::schedule::LastRun;
use crate::data::tables::{Outputs, Part, Reports};
use crate::data::weight;
use crate::questions::quota::Quota;
use crate::rules::State;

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
    /// Greatest size of the changes in namespaces, with the definitions that they replaced. Changes of the cluster
    /// may have this size again.
    pub changes_bytes_max: u64,
    /// A namespace that nears its quota makes room: it loses the rows of deleted schedules, and rows with long texts once
    /// they are as old as `answers_for`.
    pub quota: Quota,
}

/// Number of schedules that one selection looks at, so that it holds the lock for a short time.
const SCHEDULES_PER_PASS: usize = 4096;

/// Number of schedules whose rows one selection looks at. The oldest row of each may lie in a page that has
/// to be unpacked.
const HISTORIES_PER_PASS: usize = 512;

/// Number of rows that one selection looks at, so that it holds the lock for a short time.
const ROWS_PER_PASS: usize = 16_384;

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
    let mut deletions = 0;
    for (seen, id) in state.schedule_ids_from(cursor.schedule).enumerate() {
        let is_enough = seen == SCHEDULES_PER_PASS || histories == HISTORIES_PER_PASS;
        if is_enough || prune.runs.len() + deletions >= PRUNED_PER_COMMAND {
            next.schedule = id;
            break;
        }
        let Some(schedule) = state.schedule(id) else { continue };
        if state.is_retirement_over(schedule, now) {
            prune.retired.push(id);
            deletions += 1 + state.items_under(schedule).count();
        }
        let history = schedule.definition.history;
        let namespace = &schedule.key.namespace;
        let makes_room = schedule.is_deleted() && keep.quota.is_crowded(state, namespace);
        let count_max =
            if makes_room { 0 } else { history.keep_count.map_or(keep.rows_per_schedule_max, u64::from) };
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

    let (bytes, reports) = state.reports();
    let reports = reports.map(|reports| (reports.bytes, reports));
    give_way(bytes, reports, keep.reports_bytes_max, |reports, share| {
        select_reports(state, reports, share, &mut prune)
    });

    let unanswered = now.minus(keep.answers_for);
    prune.answers = state
        .answers()
        .take(PRUNED_PER_COMMAND)
        .take_while(|(_, answer)| answer.answered_at < unanswered)
        .map(|(sequence, _)| sequence)
        .collect();
    select_audit(state, keep, now, &mut prune);
    (prune, next)
}

/// Selects the changes of callers that are too old or too many.
fn select_audit(state: &State, keep: &Retention, now: UnixMillis, prune: &mut Prune) {
    let old = now.minus(keep.changes_for);
    if !state.has(Feature::AuditBudgets) {
        prune.changes_before = select_oldest_changes(state, old, keep.changes_bytes_max);
        return;
    }
    prune.changes_before = select_oldest_changes(state, old, u64::MAX);
    for budget in state.noted().budgets() {
        let parts = budget.parts.values().map(|part| (part.bytes, part));
        give_way(budget.bytes, parts, keep.changes_bytes_max, |part, share| {
            select_changes(state, part, share, prune)
        });
    }
}

/// The greatest amount that each holder may keep, so that all together keep at most `max` (FAIR-1). Holders that keep
/// less leave the rest to the others.
fn share(kept: impl Iterator<Item = u64>, max: u64) -> u64 {
    let mut kept: Vec<_> = kept.collect();
    kept.sort_unstable();
    let mut left = max;
    for (holders, amount) in (1..=kept.len() as u64).rev().zip(kept) {
        if amount > left / holders {
            return left / holders;
        }
        left -= amount;
    }
    u64::MAX
}

/// Lets the holders above their share give way, the greatest first, until `in_all` fits into `max`. `select` gets a
/// holder and the share, and gives the bytes that it has selected.
fn give_way<T>(
    in_all: u64,
    holders: impl Iterator<Item = (u64, T)>,
    max: u64,
    mut select: impl FnMut(T, u64) -> u64,
) {
    let mut surplus = in_all.saturating_sub(max);
    if surplus == 0 {
        return;
    }
    let mut holders: Vec<_> = holders.collect();
    let share = share(holders.iter().map(|(kept, _)| *kept), max);
    holders.retain(|(kept, _)| *kept > share);
    holders.sort_by_key(|(kept, _)| Reverse(*kept));
    for (_, holder) in holders {
        surplus = surplus.saturating_sub(select(holder, share));
        if surplus == 0 {
            break;
        }
    }
}

/// The sequence before which changes of callers are too old or too many; 0 if all of them stay.
fn select_oldest_changes(state: &State, old: UnixMillis, bytes_max: u64) -> u64 {
    let mut bytes = state.changes_bytes();
    let mut before = 0;
    for (sequence, change) in state.noted().all().iter().take(PRUNED_PER_COMMAND) {
        if change.at >= old && bytes <= bytes_max {
            break;
        }
        bytes = bytes.saturating_sub(change.weight_bytes());
        before = sequence + 1;
    }
    before
}

/// Selects the oldest changes of a part until it fits into its share. Gives their bytes.
///
/// Former definitions go first, but only down to half of the share. Otherwise a namespace that is full of entries could
/// not take back its latest edit.
fn select_changes(state: &State, part: &Part, share: u64, prune: &mut Prune) -> u64 {
    let changes = state.noted().all();
    let is_full = |prune: &Prune| prune.formers.len() + prune.changes.len() >= PRUNED_PER_COMMAND;
    let (mut selected, mut formers_from) = (0, 0);
    for sequence in &part.formers {
        if part.bytes - selected <= share || part.former_bytes - selected <= share / 2 || is_full(prune) {
            break;
        }
        selected += changes[sequence].former_bytes();
        formers_from = sequence + 1;
        prune.formers.push(*sequence);
    }
    for sequence in &part.sequences {
        if part.bytes - selected <= share || is_full(prune) {
            break;
        }
        let change = &changes[sequence];
        selected += change.weight_bytes() - if *sequence < formers_from { change.former_bytes() } else { 0 };
        prune.changes.push(*sequence);
    }
    selected
}

/// Selects outputs and reports of a namespace until it fits into its share. Gives their bytes.
fn select_reports(state: &State, reports: &Reports, share: u64, prune: &mut Prune) -> u64 {
    let outputs_go_first = state.has(Feature::OutputRetention);
    let (mut kept, mut selected) = (reports.bytes, 0);
    if outputs_go_first {
        selected = select_outputs(state, &reports.outputs, kept - share, &mut prune.outputs);
        kept -= reports.outputs.bytes_in_all();
    }
    // Whole reports go if they are too large even without any output.
    for (id, report) in reports.runs.iter().filter_map(|id| Some((id, state.report(id)?))) {
        if kept <= share || prune.reports.len() >= PRUNED_PER_COMMAND {
            break;
        }
        let bytes =
            report.weight_bytes() - if outputs_go_first { report.output_tail.len() as u64 } else { 0 };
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

/// Selects rows that are too old, and more while there are too many in all. Gives the row to go on from.
fn select_rows(state: &State, keep: &Retention, now: UnixMillis, from: RunId, prune: &mut Prune) -> RunId {
    let old = now.minus(keep.rows_for);
    let surplus = state.run_count().saturating_sub(keep.rows_max);
    let counts = state.rows_by_namespace();
    let share = match surplus {
        0 => u64::MAX,
        _ => share(counts.iter().map(|(_, rows)| rows), keep.rows_max as u64),
    };
    let mut selected = BTreeMap::<&str, u64>::new();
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
        let namespace = schedule.key.namespace.as_str();
        // A schedule may keep its rows for longer, while there is room for all.
        let wanted = schedule.definition.history.keep_for;
        let is_old = run.created_at < wanted.map_or(old, |keep_for| now.minus(keep_for));
        let is_above_share = || counts.get(namespace) - selected.get(namespace).unwrap_or(&0) > share;
        let is_heavy =
            run.created_at < heavy_before && weight::of_row(run) > 0 && crowded.contains(&namespace);
        if (is_old || is_heavy || (prune.runs.len() < surplus && is_above_share())) && may_go(state, run) {
            *selected.entry(namespace).or_default() += 1;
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
        && !serves_last_failure(state, run)
}

/// Reports whether a run has done the work of a trigger, and another run for that trigger is the last failure.
///
/// A trigger fails at 09:00, and its repeat succeeds at 09:30. It has no period, so only that row keeps a later repair
/// from doing the work again.
fn serves_last_failure(state: &State, run: &Run) -> bool {
    if !run.window().is_empty() {
        return false;
    }
    let schedule = state.schedule(run.schedule).filter(|schedule| !schedule.is_deleted());
    let failed = schedule.and_then(|schedule| state.run(schedule.counters.last_failure.get()?.0));
    failed.is_some_and(|failed| failed.nominal_at == run.nominal_at && state.served_by(failed) == Some(run))
}
