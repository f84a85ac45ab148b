//! Retention: prunes old rows, reports and answers.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use belfry_core::State;
use belfry_core::command::{Action, Command};
use belfry_core::retention::{self, Retention};
use tokio::time::Instant;

use super::Shared;
use crate::config::kept_by_all;

/// Pause after a look that found nothing to prune.
const PERIOD: Duration = Duration::from_secs(10);

/// Pause while there is more to prune. Retention keeps up with a storm without causing one.
const BUSY_PERIOD: Duration = Duration::from_millis(200);

/// Pause while reports or changes have outgrown their limit. Batches bring 70 000 changes a second.
const URGENT_PERIOD: Duration = Duration::from_millis(50);

/// Time between two looks at their size.
const SIZE_PERIOD: Duration = Duration::from_secs(1);

/// Proposes prunes until the reign ends.
pub(super) async fn run(shared: Arc<Shared>) {
    let mut cursor = retention::Cursor::default();
    let (mut more, mut has_dropped_rows) = (false, false);
    loop {
        match more {
            // Fires may come without a pause, so prunes must be able to keep up.
            true if has_dropped_rows && has_too_many_rows(&shared) => tokio::task::yield_now().await,
            // Old rows that stay may lie before those that can go.
            true if have_outgrown(&shared) || has_too_many_rows(&shared) => {
                tokio::time::sleep(URGENT_PERIOD).await
            }
            true => tokio::time::sleep(BUSY_PERIOD).await,
            false => rest(&shared).await,
        }
        let (now, keep) = (shared.clock.now(), in_force(&shared));
        let (prune, next) = shared.replica.read(|state| retention::select(state, &keep, now, cursor));
        more = !next.is_at_start() || !prune.is_empty();
        has_dropped_rows = !prune.runs.is_empty();
        cursor = next;
        if !prune.is_empty() {
            let command = Command { now, request: None, note: None, action: Action::Prune(prune) };
            has_dropped_rows &= shared.propose("prune", &command).await.is_some();
        }
        // Rows that cannot go are no reason to wait.
        let is_behind = has_dropped_rows && shared.replica.read(|state| keep.is_overrun(state));
        shared.is_retention_behind.store(is_behind, Ordering::Relaxed);
    }
}

/// The limits by which this leader prunes (EQUAL-1).
fn in_force(shared: &Shared) -> Retention {
    let others = shared.replica.other_settings();
    let keep = kept_by_all(&shared.limits.retention, others.iter().map(|settings| &**settings));
    shared.replica.read(|state| keep.within_memory(state))
}

/// Lets retention catch up, if rows come so fast that they would exhaust the memory. Call it after a full batch of new rows.
pub(super) async fn let_catch_up(shared: &Shared) {
    if shared.is_retention_behind.load(Ordering::Relaxed) {
        tokio::time::sleep(URGENT_PERIOD).await;
    }
}

/// Waits for [`PERIOD`], or until rows, reports or changes have outgrown their limit.
pub(super) async fn rest(shared: &Shared) {
    let end = Instant::now() + PERIOD;
    while Instant::now() < end && !have_outgrown(shared) {
        tokio::time::sleep(SIZE_PERIOD).await;
        if has_too_many_rows(shared) {
            break;
        }
    }
}

/// True if the reports or the changes of callers exceed their limit by an eighth. Without this margin, each change would bring a prune
/// once the limit is reached.
fn have_outgrown(shared: &Shared) -> bool {
    let keep = in_force(shared);
    shared.replica.read(|state| {
        let (max, reports_max) = (keep.changes_bytes_limit(state), keep.reports_bytes_max);
        state.changes_bytes() > max + max / 8 || state.reports_bytes() > reports_max + reports_max / 8
    })
}

/// True if the rows exceed their limit by an eighth.
fn has_too_many_rows(shared: &Shared) -> bool {
    let max = in_force(shared).rows_max;
    shared.replica.read(State::run_count) > max.saturating_add(max / 8)
}
