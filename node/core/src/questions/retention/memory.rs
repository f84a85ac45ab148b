//! The limits of retention on a node whose memory is short (QUOTA-3).
//!
//! Rows, reports and each budget of changes share the room as namespaces do: those that keep most give way.

use super::{Retention, share};
use crate::rules::State;

/// Bytes of an ended row that was read lately, with its place in the index.
const ENDED_ROW_BYTES: u64 = 256;
/// Bytes of a report besides its [weight](crate::run::Report::weight_bytes). They go with its row.
const REPORT_BYTES: u64 = 170;

impl Retention {
    /// These limits, lowered as far as the memory demands now.
    #[must_use]
    pub fn within_memory(self, state: &State) -> Self {
        let each = share(kept_bytes(state).into_iter(), self.room(state));
        let times = self.changes_bytes_limit(state) / self.changes_bytes_max.max(1);
        Self {
            rows_max: self.rows_within_memory(state),
            reports_bytes_max: self.reports_bytes_max.min(each),
            changes_bytes_max: self.changes_bytes_max.min(each / times.max(1)),
            ..self
        }
    }

    /// The number of rows at which the ledger is full, if all else keeps its size.
    pub fn rows_within_memory(&self, state: &State) -> usize {
        let [_rows, others @ ..] = kept_bytes(state);
        let bytes = share(others.into_iter().chain([u64::MAX]), self.room(state));
        let rows = state.schedule_count() as u64 + bytes / row_bytes(state);
        self.rows_max.min(usize::try_from(rows).unwrap_or(usize::MAX))
    }

    /// Reports whether history exceeds its room by a quarter, because rows come faster than they go.
    pub fn is_overrun(&self, state: &State) -> bool {
        kept_bytes(state).iter().sum::<u64>() / 5 * 4 > self.room(state)
    }

    fn room(&self, state: &State) -> u64 {
        if self.gives_way && !state.has_no_limits_in_all() {
            self.quota.history_bytes(state)
        } else {
            u64::MAX
        }
    }
}

/// The bytes of the rows, the reports and the four budgets of changes. The load of each schedule includes one row.
fn kept_bytes(state: &State) -> [u64; 6] {
    let rows = state.run_count().saturating_sub(state.schedule_count()) as u64;
    let [one, two, three, four] = state.noted().budgets().map(|budget| budget.bytes);
    [rows * row_bytes(state), state.reports_bytes(), one, two, three, four]
}

/// The average bytes of a row.
fn row_bytes(state: &State) -> u64 {
    ENDED_ROW_BYTES + REPORT_BYTES * state.report_table().len() as u64 / state.run_count().max(1) as u64
}
