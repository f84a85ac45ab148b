//! Proposes the [chores](belfry_core::chores) that chains have left, one batch at a time.

use std::sync::Arc;
use std::time::Duration;

use belfry_core::{Action, Command, Outcome, State};
use tokio::time::{Instant, sleep};

use super::Shared;

/// Pause after a proposal that failed, and the longest rest between two batches.
const REST_MAX: Duration = Duration::from_millis(50);

/// Proposes batches until the reign ends.
pub(super) async fn run(shared: Arc<Shared>) {
    let mut applied = shared.replica.applied();
    let batch = u32::try_from(shared.limits.fire_batch_max).unwrap_or(u32::MAX);
    let is_needed = |state: &State| !state.chores().is_empty() || state.chores().batch != batch;
    loop {
        applied.mark_unchanged();
        if !shared.replica.read(is_needed) {
            if applied.changed().await.is_err() {
                return;
            }
            continue;
        }
        let began_at = Instant::now();
        let command = Command {
            now: shared.clock.now(),
            request: None,
            note: None,
            action: Action::DoChores { batch },
        };
        let Some(Outcome::Fired(tally)) = shared.propose("fire", &command).await else {
            sleep(REST_MAX).await;
            continue;
        };
        super::ticker::count_rows(&shared, &tally);
        // Leave time for the other namespaces, and for the slowest follower, which no commit waits for.
        sleep(began_at.elapsed().min(REST_MAX)).await;
        super::housekeeping::let_catch_up(&shared).await;
    }
}
