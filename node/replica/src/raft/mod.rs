//! Consensus: the replicated log that feeds the state machine. Only this folder uses openraft.
//!
//! ```text
//!   propose ─► Replica ─► openraft ─► RaftLog ─► LogPort                 peers: Network ◄── gRPC ──► Peer
//!                            │
//!                            ▼ committed
//!   read ◄──── Shared ◄── Machine ──► Checkpoints ─► CheckpointPort ─► snapshots to followers far behind
//! ```
//! `api` and `leader` see only [`Replica`]. openraft's types never leave this folder.
//!
//! Each module names its invariants. Together with those of the store they give API-1: an acknowledged proposal survives
//! any minority failure, `kill -9` and power loss.

mod backpressure;
mod backup;
mod bootstrap;
mod changes;
mod checkpoint;
mod checkpointer;
mod config;
mod convert;
mod crash;
mod dialer;
mod effects;
mod failover;
mod failure_detector;
mod fault;
mod heartbeat_stream;
mod identity;
mod joining;
mod latency;
mod leadership;
mod loading;
mod loads;
mod log;
mod members;
mod moves;
mod network;
mod node;
mod packer;
mod patience;
mod progress;
mod proposer;
mod reachability;
mod removal;
mod replica;
mod reversion;
mod runtime;
mod saving;
mod service;
mod snapshot;
mod split_brain;
mod spool;
mod state_machine;
mod status;
mod stragglers;
mod syncs;
#[cfg(test)]
mod tests;
mod types;

use std::fmt;

pub use backpressure::BulkTurn;
pub use backup::{Backup, BackupInfo, LeftOut, NewCluster, Summary};
pub use changes::{Change, ChangeCursor, ChangeLog, ChangePart, Compacted};
pub use config::{Addresses, ConfigError, RaftConfig};
pub use crash::Told;
pub use dialer::PeerDialer;
pub use effects::Effects;
pub use failure_detector::DiskTrouble;
pub use fault::Fault;
pub use identity::IdentityPort;
pub use latency::{LATENCY_BOUNDS_US, LatencyCounts, LatencyHistogram};
pub use leadership::Leadership;
pub use loads::{Loading, Loads, Reading};
pub use members::{Candidate, Intent, MemberReport, MembershipError, Step};
pub use moves::Moves;
pub use node::{RaftNode, StartError, Stores, start};
pub use progress::Stuck;
pub use proposer::Haste;
pub use reachability::{ApiPort, Reach};
pub use replica::{MemberLevel, Prepared, ProposeError, Replica, TOGETHER_MAX, TransferError};
pub use saving::{SavedSnapshot, Saving, SavingError};
pub use service::{Peer, PeerService};
pub use snapshot::SyncSteps;
pub use split_brain::Lineage;
pub use status::{MemberStatus, RaftStatus, Role};

/// The id of a node in its cluster. It belongs to one disk: after the loss of that
/// disk it is never used again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct NodeId(pub u64);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A node as the replicated membership describes it.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Member {
    /// host:port of its client API.
    pub api_address: String,
    /// host:port of its node-to-node service.
    pub peer_address: String,
    /// The incarnation of its disk that the cluster knows.
    pub incarnation: String,
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.peer_address)
    }
}
