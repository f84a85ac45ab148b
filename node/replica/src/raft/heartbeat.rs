//! Sends heartbeats, and lets openraft tick only when an election may be due.
//!
//! - PULSE-1 a leader sends a heartbeat in each interval. openraft would look for that in five ticks an interval, which
//!   are a third of the work of an idle leader.
//! - PULSE-2 openraft ticks while this node neither leads nor hears a leader, because its ticks start elections.

use std::sync::Arc;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;

use super::config::RaftConfig;
use super::failure_detector::Heard;
use super::types::Raft;

pub(super) struct Pulse {
    pub(super) raft: Raft,
    pub(super) config: Arc<RaftConfig>,
    pub(super) heard: Heard,
}

impl Pulse {
    /// Runs until openraft's core ends.
    pub(super) async fn run(self) {
        let every = self.config.heartbeat_interval;
        let mut changes = self.raft.server_metrics();
        loop {
            let (term, leads) = {
                let now = changes.borrow_watched();
                (now.vote.leader_id.term, now.state == ServerState::Leader)
            };
            // No election is due before the shortest timeout has passed since the leader's last call.
            let calm_for = self.heard.ago(term).filter(|_| !leads).and_then(|ago| {
                self.config.election_timeout_min.checked_sub(ago).filter(|left| !left.is_zero())
            });
            self.raft.runtime_config().tick(!leads && calm_for.is_none());
            if leads && self.raft.trigger().heartbeat().await.is_err() {
                return;
            }
            if let Ok(Err(_core_ended)) =
                tokio::time::timeout(calm_for.unwrap_or(every), changes.changed()).await
            {
                return;
            }
        }
    }
}
