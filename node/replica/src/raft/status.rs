//! The status of a replica and, if it leads, of the other members. Used by the status
//! call, readiness and metrics.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;

use super::config::RaftConfig;
use super::failure_detector::Answers;
use super::latency::LatencyHistogram;
use super::leadership::silent_for;
use super::reachability::{ApiPort, Ports};
use super::types::{LogId, Raft};
use super::{Member, NodeId};

/// The role of a node in consensus.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// Replicates, without a vote.
    Learner,
    /// Replicates, with a vote.
    Follower,
    /// Stands for election.
    Candidate,
    /// Leads. [`Leadership`](super::Leadership) tells if it can write.
    Leader,
    /// Consensus has ended here.
    Stopped,
}

impl Role {
    /// The name for users.
    pub fn name(self) -> &'static str {
        match self {
            Role::Learner => "learner",
            Role::Follower => "follower",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
            Role::Stopped => "stopped",
        }
    }
}

/// A replica at one moment. Indexes are 0 where there is nothing yet.
#[derive(Clone, Debug)]
pub struct RaftStatus {
    /// This node.
    pub node_id: NodeId,
    /// The cluster, once it belongs to one.
    pub cluster_id: Option<String>,
    /// The role of this node.
    pub role: Role,
    /// Its term.
    pub term: u64,
    /// The leader, as far as this node knows.
    pub leader: Option<NodeId>,
    /// The last index of its log.
    pub last_log_index: u64,
    /// The last index that this node knows to be committed.
    pub committed_index: u64,
    /// The last index that is applied to its state.
    pub applied_index: u64,
    /// The index of the last checkpoint. A restart needs no log up to here.
    pub checkpoint_index: u64,
    /// The last index that was purged from the log.
    pub purged_index: u64,
    /// Bytes of the log that are retained, all of them in memory.
    pub log_retained_bytes: u64,
    /// Bytes of all entries appended to the log since the start of the process, without their frames.
    pub log_appended_bytes: u64,
    /// All members, in order of id.
    pub members: Vec<MemberStatus>,
    /// The time that appends took to become durable.
    pub log_sync_latency: Arc<LatencyHistogram>,
}

/// One member, as this node knows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberStatus {
    /// Its id.
    pub id: NodeId,
    /// Its addresses and its incarnation.
    pub member: Member,
    /// True if it votes.
    pub voter: bool,
    /// The last index up to which its log equals the leader's. Only the leader knows it.
    pub matched_index: Option<u64>,
    /// The time since its last answer. Only the leader knows it, and not for itself.
    pub silent_for: Option<Duration>,
    /// True if it answers this node's questions. `None` for this node itself, and until that can be told.
    pub answers: Option<bool>,
    /// The time from this node's last question to the answer. `None` if there was none.
    pub round_trip: Option<Duration>,
    /// The members that reach its API port, and those that do not.
    pub api_port: ApiPort,
}

fn index(id: Option<&LogId>) -> u64 {
    id.map_or(0, |id| id.index)
}

/// Reads everything that openraft knows. The caller fills in the rest.
pub(super) fn read(
    raft: &Raft,
    config: &RaftConfig,
    answers: &Answers,
    ports: &Ports,
    log_sync_latency: Arc<LatencyHistogram>,
) -> RaftStatus {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let membership = metrics.membership_config.membership();
    let voters: Vec<u64> = membership.voter_ids().collect();
    let last_log_index = metrics.last_log_index.unwrap_or(0);
    let members = membership.nodes().map(|(id, member)| {
        let own = (*id == metrics.id && metrics.replication.is_some()).then_some(last_log_index);
        let matched = metrics.replication.as_ref().and_then(|all| all.get(id)).map(|id| index(id.as_ref()));
        let acked = metrics.heartbeat.as_ref().and_then(|all| all.get(id).cloned()).flatten();
        MemberStatus {
            id: NodeId(*id),
            member: config.with_known_addresses(*id, member),
            voter: voters.contains(id),
            matched_index: own.or(matched),
            silent_for: if *id == metrics.id { None } else { silent_for(acked) },
            answers: answers.answers(*id),
            round_trip: answers.round_trip(*id),
            api_port: ports.of(*id),
        }
    });
    let role = match metrics.state {
        _ if metrics.running_state.is_err() => Role::Stopped,
        ServerState::Learner => Role::Learner,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Leader => Role::Leader,
        ServerState::Shutdown => Role::Stopped,
    };
    RaftStatus {
        node_id: NodeId(metrics.id),
        cluster_id: None,
        role,
        term: metrics.current_term,
        leader: None,
        last_log_index,
        committed_index: index(metrics.local_committed.as_ref()),
        applied_index: index(metrics.last_applied.as_ref()),
        checkpoint_index: index(metrics.snapshot.as_ref()),
        purged_index: index(metrics.purged.as_ref()),
        log_retained_bytes: 0,
        log_appended_bytes: 0,
        members: members.collect(),
        log_sync_latency,
    }
}
