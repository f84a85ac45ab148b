//! The records that retention lets go of. It keeps those that a scheduling decision still depends on.
//!
//! - FAIR-1: a limit of the cluster takes from the namespaces that keep most. A namespace loses nothing to it while it
//!   keeps no more than its [`share`].
//! - RETAIN-1: a record that an archive has not confirmed goes only for a limit that protects the memory of the nodes.

mod audit;
mod memory;
mod reports;
mod rows;

use std::cmp::Reverse;
use std::time::Duration;

use crate::data::command::Prune;
use crate::data::definition::History;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::questions::quota::Quota;
use crate::rules::State;

/// Limits of the ledger, for schedules whose `history` sets none. The first limit that is reached lets the
/// oldest records go. Rows that have not ended stay, and so do UNKNOWN ones, and the last success and the last
/// failure of each schedule.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Retention {
    /// Greatest age of ended rows.
    pub rows_for: Duration,
    /// Number of ended rows per schedule to which `rows_for` does not apply.
    pub rows_per_schedule_min: u64,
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
    /// Greatest size of the changes in namespaces, with the definitions that they replaced. Triggers, changes of one-offs
    /// and changes of the cluster may each have this size again.
    pub changes_bytes_max: u64,
    /// A namespace that nears its quota makes room: it loses the rows of deleted schedules, and rows with long texts once
    /// they are as old as `answers_for`.
    pub quota: Quota,
    /// The limits on rows, reports and changes fall while memory is short (QUOTA-3). False if an operator has raised one.
    pub gives_way: bool,
}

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
    let run = rows::select_by_age(state, keep, now, cursor.run, &mut prune);
    let schedule = rows::select_by_schedule(state, keep, now, cursor.schedule, &mut prune);
    // The limits of the cluster and those of a schedule may select one row twice.
    prune.runs.sort_unstable();
    prune.runs.dedup();

    reports::select(state, keep, &mut prune);

    let unanswered = now.minus(keep.answers_for);
    prune.answers = state
        .answers()
        .take(PRUNED_PER_COMMAND)
        .take_while(|(_, answer)| answer.answered_at < unanswered)
        .map(|(sequence, _)| sequence)
        .collect();
    audit::select(state, keep, now, &mut prune);
    (prune, Cursor { run, schedule })
}

impl Retention {
    /// The size that the changes of one budget may reach now.
    pub fn changes_bytes_limit(&self, state: &State) -> u64 {
        let times = if state.has_archives() { audit::AWAITED_TIMES } else { 1 };
        self.changes_bytes_max.saturating_mul(times)
    }

    /// The number of rows that a schedule may keep.
    pub fn count_max(&self, history: History) -> u64 {
        history.keep_count.map_or(self.rows_per_schedule_max, u64::from)
    }

    /// The number of ended rows that a schedule keeps whatever their age. An age of its own holds for all its rows.
    pub fn count_min(&self, history: History) -> u64 {
        if history.keep_for.is_some() { 0 } else { self.rows_per_schedule_min.min(self.count_max(history)) }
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
/// holder and the share, and gives the bytes that it has selected. Gives their sum.
fn give_way<T>(
    in_all: u64,
    holders: impl Iterator<Item = (u64, T)>,
    max: u64,
    mut select: impl FnMut(T, u64) -> u64,
) -> u64 {
    let (surplus, mut selected) = (in_all.saturating_sub(max), 0);
    if surplus == 0 {
        return 0;
    }
    let mut holders: Vec<_> = holders.collect();
    let share = share(holders.iter().map(|(kept, _)| *kept), max);
    holders.retain(|(kept, _)| *kept > share);
    holders.sort_by_key(|(kept, _)| Reverse(*kept));
    for (_, holder) in holders {
        selected += select(holder, share);
        if selected >= surplus {
            break;
        }
    }
    selected
}
