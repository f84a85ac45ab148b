//! Watches the schedules. Every node judges them from its own replica.
//!
//! ```text
//!   ledger ──► sweep ──► Board ──► metrics, GET /liveness, suspects for the judge   (every node)
//!   ledger complete, quorum answers ─────► ping                                     (the leader)
//! ```
//! - LIVE-1: a sweep goes round the schedules. It holds the lock for a bounded slice of them,
//!   and never waits for another task.
//! - LIVE-2: nothing here keeps the cluster from working.
//! - LIVE-3: only the leader sends pings.

mod board;
mod ping;
mod totals;

pub use board::{Board, Namespaces};
pub use totals::Totals;

use std::sync::Arc;
use std::time::Duration;

use crate::clock::SharedClock;
use crate::metrics::Metrics;
use crate::raft::{Leadership, Replica};
use crate::tasks::{Owner, RESTART_AFTER};
use crate::timings::Timings;

/// Pause between two slices of a round. With 2048 schedules each, 100 000 schedules are judged in
/// 2.5 seconds, and a million in 25.
const SLICE_PERIOD: Duration = Duration::from_millis(50);

/// Longest sum of the pauses of a round. Millions of reminders must not delay the alert about another schedule.
const PAUSES_MAX: Duration = Duration::from_secs(30);

/// The first round over a state is this many times as fast. People wait for its result.
const FIRST_SPEED: u32 = 10;

/// Shortest time from the start of a round to the next.
const ROUND_PERIOD: Duration = Duration::from_secs(5);

/// The parts of a node that the tasks of this folder use.
#[derive(Clone)]
pub struct Parts {
    /// The state to judge.
    pub replica: Replica,
    /// The clock by which schedules are late.
    pub clock: SharedClock,
    /// Evaluates freezes.
    pub timings: Timings,
    /// Counts pings.
    pub metrics: Metrics,
    /// Selects the schedules that have metrics of their own.
    pub selection: crate::config::Metrics,
    /// Holds the results of the sweep.
    pub board: Board,
    /// Holds the sums of the sweep.
    pub totals: Totals,
}

impl std::fmt::Debug for Parts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Parts")
    }
}

impl Parts {
    fn leads(&self) -> bool {
        matches!(&*self.replica.leadership().borrow(), Leadership::Leader { .. })
    }
}

/// Judges schedules, and sends pings. After a panic it begins anew (LIVE-2). It may be dropped at any time.
pub(crate) async fn run(parts: Parts, config: crate::config::Liveness, owner: Owner) {
    let parts = Arc::new(parts);
    loop {
        let (parts, config) = (parts.clone(), config.clone());
        let work = async move {
            tokio::join!(sweep(parts.clone()), ping::run(parts, config));
        };
        owner.task("liveness", work).await;
        tokio::time::sleep(RESTART_AFTER).await;
    }
}

async fn sweep(parts: Arc<Parts>) {
    let mut speed = FIRST_SPEED;
    loop {
        let slice_period = slice_period(parts.replica.read(belfry_core::State::schedule_count)) / speed;
        let round_at = tokio::time::Instant::now();
        // A round over the empty state of a node that joins says nothing.
        let has_state = parts.replica.applied().borrow().index > 0;
        let mut from = Default::default();
        let mut round = totals::Round::new(&parts.selection);
        loop {
            let now = parts.clock.now();
            let slice = parts.replica.read(|state| {
                let slice = board::judge_slice(state, &parts.timings, from, now);
                round.add(state, from, slice.next, now);
                slice
            });
            parts.board.take(&slice);
            match slice.next {
                Some(next) => from = next,
                None => break,
            }
            tokio::time::sleep(slice_period).await;
        }
        parts.board.round_ended(parts.clock.now(), has_state);
        parts.totals.set(round);
        if has_state {
            speed = 1;
        }
        tokio::time::sleep_until(round_at + ROUND_PERIOD).await;
    }
}

fn slice_period(schedules: usize) -> Duration {
    let slices = u32::try_from(schedules / board::SLICE_MAX).unwrap_or(u32::MAX);
    SLICE_PERIOD.min(PAUSES_MAX / slices.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_schedules_make_the_pauses_of_a_round_shorter() {
        assert_eq!([0, 1_000_000, 10_000_000].map(|count| slice_period(count).as_millis()), [50, 50, 6]);
    }
}
