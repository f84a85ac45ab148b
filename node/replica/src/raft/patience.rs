//! Gives an election the time that slow disks need.
//!
//! ```text
//!   candidate: stores its vote ─► asks          ─► stores its win ─► calls
//!   voter:                        stores the vote ─► grants            stores the leader ─► answers
//! ```
//! openraft counts the election timeout from before each of these writes. With syncs near that timeout, every election
//! would be overtaken by the next one.
//!
//! - PATIENCE-1 a node that has stored a vote starts no election for three syncs: its own, or those of a quorum if these
//!   are slower. The first election after the loss of a leader does not wait.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::watch;
use tokio::time::timeout;

use super::config::RaftConfig;
use super::failure_detector::Answers;
use super::log::CoreWrite;
use super::types::Raft;

/// Syncs until the other side of an election is heard again: one that was under way, its own, and one to spare.
const SYNCS: u32 = 3;

pub(super) struct Patience {
    pub(super) raft: Raft,
    pub(super) config: Arc<RaftConfig>,
    pub(super) answers: Answers,
    pub(super) core_write: watch::Receiver<CoreWrite>,
}

impl Patience {
    /// Runs until the log is dropped.
    pub(super) async fn run(mut self) {
        loop {
            let write = *self.core_write.borrow_and_update();
            let left = match write {
                CoreWrite::None => Duration::ZERO,
                CoreWrite::UnderWay => Duration::MAX,
                CoreWrite::Ended { at, taken } => self.after(taken).saturating_sub(at.elapsed()),
            };
            self.raft.runtime_config().elect(left.is_zero());
            // Look again meanwhile: the disks of the others may recover.
            let pause =
                if left.is_zero() { Duration::MAX } else { left.min(self.config.election_timeout_max) };
            if let Ok(Err(_log_dropped)) = timeout(pause, self.core_write.changed()).await {
                return;
            }
        }
    }

    /// The time without an election after a write that has taken `own` (PATIENCE-1).
    fn after(&self, own: Duration) -> Duration {
        let metrics = self.raft.server_metrics();
        let voters: Vec<u64> = metrics.borrow_watched().membership_config.membership().voter_ids().collect();
        let others = voters.iter().filter(|id| **id != self.config.node_id.0);
        let answering = others.filter(|id| self.answers.round_trip(**id).is_some());
        let syncs = answering.map(|id| self.answers.disk(*id).slow_sync.unwrap_or_default()).collect();
        (SYNCS * own.max(of_quorum(syncs, voters.len()))).min(self.config.propose_timeout)
    }
}

/// The slowest sync among the fastest other voters that make a quorum with this node.
fn of_quorum(mut others: Vec<Duration>, voters: usize) -> Duration {
    others.sort_unstable();
    others.into_iter().take(voters / 2).next_back().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patience_1_a_disk_that_no_quorum_needs_delays_no_election() {
        let check = |others: &[u64], voters| {
            of_quorum(others.iter().copied().map(Duration::from_millis).collect(), voters).as_millis()
        };
        assert_eq!([check(&[], 1), check(&[60_000, 0], 3), check(&[0, 700, 0, 700], 5)], [0; 3]);
        assert_eq!([check(&[700], 3), check(&[2000, 700], 3), check(&[700, 0, 2000], 5)], [700; 3]);
    }
}
