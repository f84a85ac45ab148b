//! Starts an election as soon as the leader's process has ended, without waiting for the election timeout.
//!
//! ```text
//!   a stream of the leader ends ─► it refuses two questions ─► end its lease here ─► ask for pre-votes, in turns
//! ```
//! - SUCCEED-1 a node ends the lease only by what it has seen itself, and asks for pre-votes first. So a leader that
//!   still reaches a quorum stays.
//!   openraft does not renew an ended lease within the term, so a node that hears the leader again refuses pre-votes
//!   by itself.
//! - SUCCEED-2 a wrong suspicion costs an election and nothing else, because no read relies on a lease (CONFIRM-1).
//!
//! A machine that stands still or is cut off closes no connection. The election timeout covers it.

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;
use openraft::raft::TransferLeaderRequest;
use tokio::time::{Instant, sleep, timeout};

use super::config::RaftConfig;
use super::failure_detector::Heard;
use super::network::Network;
use super::replica::IDENTIFY_TIMEOUT;
use super::types::{Raft, TypeConfig, Vote};

/// Turns in one heartbeat interval. A turn is enough for an election within one data centre. Voters that ask at the
/// same time only make it longer.
const TURNS_PER_HEARTBEAT: u32 = 5;

pub(super) struct Succession {
    pub(super) raft: Raft,
    pub(super) config: Arc<RaftConfig>,
    pub(super) network: Network,
    pub(super) heard: Heard,
}

/// The leader that this node follows.
struct Followed {
    vote: Vote,
    address: String,
    /// The other voters, in the order of their turns.
    successors: Vec<u64>,
}

impl Succession {
    /// Runs until openraft's core ends.
    pub(super) async fn run(self) {
        loop {
            self.heard.stream_ended().await;
            let Some(leader) = self.followed() else { continue };
            // The first question may only find that an old connection is broken. The second one dials.
            if self.refuses(&leader).await
                && self.refuses(&leader).await
                && self.replace(leader).await.is_err()
            {
                return;
            }
        }
    }

    fn followed(&self) -> Option<Followed> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader.filter(|leader| *leader != metrics.id)?;
        let membership = metrics.membership_config.membership();
        Some(Followed {
            vote: metrics.vote,
            address: self.config.peer_address(leader, membership.get_node(&leader)?),
            successors: membership.voter_ids().filter(|voter| *voter != leader).collect(),
        })
    }

    /// True if a question fails at once. Silence is no refusal.
    async fn refuses(&self, leader: &Followed) -> bool {
        let answer = self.network.identify(&leader.address, IDENTIFY_TIMEOUT);
        matches!(timeout(2 * self.config.heartbeat_interval, answer).await, Ok(Err(_)))
    }

    async fn replace(&self, Followed { vote, successors, .. }: Followed) -> Result<(), Fatal<TypeConfig>> {
        let leader = vote.leader_id.node_id;
        tracing::info!(leader, "the leader has closed its connections and accepts no new ones");
        self.heard.suspect(vote.leader_id.term);
        // A hand-over to another node is openraft's way to end a lease. It is ignored if the vote has changed.
        _ = self.raft.handle_transfer_leader(TransferLeaderRequest::new(vote, leader, None)).await?;
        let lease = self.config.election_timeout_max;
        let until = Instant::now() + lease;
        for successor in successors.iter().cycle() {
            // Ask the core. Its metrics show a vote only once it is stored, and each turn until then would start another election.
            let has_voted = self.raft.with_raft_state(move |state| *state.vote_ref() != vote).await?;
            if has_voted || self.heard.was_suspected_wrongly(lease) || Instant::now() > until {
                break;
            }
            if *successor == self.config.node_id.0 {
                self.raft.trigger().elect(true).await?;
            }
            sleep(self.config.heartbeat_interval / TURNS_PER_HEARTBEAT).await;
        }
        Ok(())
    }
}
