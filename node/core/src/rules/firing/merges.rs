//! Merges: a row that has not begun becomes MERGED, and a newer run stands for its instants.
//!
//! [The policies](super::overlap) decide that for most schedules, and `chains/release.rs` for those that run after others.
//!
//! - MERGES-1: a MERGED row names a newer one, which may be MERGED too. The last row of such a chain stands
//!   for all of them. The chain of a schedule that was behind is as long as its backlog was. Only the
//!   extra run of a chain that is run by hand may name an older row.

use std::collections::BTreeMap;

use crate::data::definition::WindowPolicy;
use crate::data::ids::{RunId, UnixMillis};
use crate::data::run::{Ending, Run, RunEvent, Series, Trigger};
use crate::rules::{State, Step};

/// The run that stands for a row in the end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Standing {
    /// The row itself, or the one at the end of its chain; `None` if the ledger has dropped that one.
    pub run: Option<RunId>,
    /// Number of merges between the two.
    pub merges: u32,
}

/// Finds the runs that stand for rows. It remembers the rows on the way, so that all rows of a chain cost one
/// walk along it.
#[derive(Clone, Default, Debug)]
pub struct Merges {
    known: BTreeMap<RunId, Standing>,
}

/// Number of rows among which to look for the first instant of a merged run.
const MERGED_MAX: usize = 64;

/// Number of rows among which to look for the first scheduled time of a merged run.
const WANTED_AMONG_MAX: usize = 256;

impl Merges {
    /// The run that stands for a row in the end.
    pub fn standing(&mut self, state: &State, run: &Run) -> Standing {
        let mut passed = Vec::new();
        let (mut id, mut row) = (run.id, Some(run));
        let mut standing = loop {
            if let Some(known) = self.known.get(&id) {
                break *known;
            }
            match row.map(|run| run.state.ending()) {
                // Each step but the first leads to a newer row, so the walk ends.
                Some(Some(Ending::Merged { into, .. })) if into > id || passed.is_empty() => {
                    passed.push(id);
                    (id, row) = (into, state.run(into));
                }
                Some(_) => break Standing { run: Some(id), merges: 0 },
                None => break Standing { run: None, merges: 0 },
            }
        };
        for id in passed.into_iter().rev() {
            standing.merges = standing.merges.saturating_add(1);
            self.known.insert(id, standing);
        }
        standing
    }
}

/// The first instant that a run stands for. A trigger has one only if it has taken in other rows.
pub fn first_instant(state: &State, run: &Run, looked_at: &mut usize) -> Option<UnixMillis> {
    if run.window().is_empty() || (run.trigger == Trigger::Manual && run.merged_count == 0) {
        return None;
    }
    let Some(older) = (run.merged_count as usize).checked_sub(1) else { return Some(run.nominal_at) };
    // Moved instants are not evenly spaced, so the merged rows go before an estimate.
    let rows = state.rows_before(run.schedule, (run.nominal_at, Series::Timing)).take(MERGED_MAX);
    let first = rows.inspect(|_| *looked_at += 1).filter(|row| row.series() == Series::Timing).nth(older);
    Some(match first.filter(|first| run.window().has(first.nominal_at)) {
        Some(first) => first.nominal_at,
        None => wanted_at(state, run, looked_at).minus(run.scheduled_at.since(run.nominal_at)),
    })
}

/// The scheduled time of the first instant that a run stands for. Behind a run that is stuck, the row that
/// waits is always new, so its own time says little. Merged instants count as evenly spaced.
pub fn wanted_at(state: &State, run: &Run, looked_at: &mut usize) -> UnixMillis {
    let schedule = state.schedule(run.schedule);
    let policy = schedule.map(|schedule| schedule.definition_of(run.generation).policies.window);
    if run.merged_count > 0 && policy == Some(WindowPolicy::SinceSuccess) {
        // The window of a run that was handed back once begins at the last success, and says nothing of the
        // instants.
        let merged = usize::try_from(run.merged_count).unwrap_or(usize::MAX).min(WANTED_AMONG_MAX);
        let older = state.rows_before(run.schedule, (run.nominal_at, Series::Timing));
        let older = older.inspect(|_| *looked_at += 1);
        let first = older.filter(|row| row.series() == Series::Timing).take(merged).last();
        return first.map_or(run.scheduled_at, |first| first.scheduled_at);
    }
    let window = run.nominal_at.0.saturating_sub(run.window_start_at.0);
    let gap = window / (i64::from(run.merged_count) + 1);
    let merged = gap.saturating_mul(i64::from(run.merged_count));
    UnixMillis(run.scheduled_at.0.saturating_sub(merged))
}

impl Step<'_> {
    /// Merges a row that has not begun into a newer one, which stands for its instants too.
    pub(crate) fn merge(&mut self, older: RunId, newer: RunId) {
        let former = &self.state.runs[&older];
        let (window_start_at, count) = (former.window_start_at, former.merged_count.saturating_add(1));

        let has_no_window = former.window().is_empty();
        self.owe_merged(older, newer);
        self.note_merged(older);
        self.state.pass_own_start_on(older, newer);
        let run = self.state.runs.get_mut(&newer).expect("callers merge rows that exist");
        if !has_no_window {
            run.window_start_at = window_start_at;
        }
        run.merged_count = run.merged_count.saturating_add(count);
        self.touch_run(newer);
        let reason = self.state.why_not_begun(&self.state.runs[&older]);
        self.hold(older, reason);
        self.state.pass_wait_on(older, newer);
        self.state.pass_place_on(older, newer, self.now);
        self.end_waiting(older, &RunEvent::Merge(newer));
    }
}
