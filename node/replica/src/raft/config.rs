//! The configuration of consensus, with its limits.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use belfry_trust::Fingerprint;

use super::dialer::{PeerDialer, Tcp};
use super::{Member, Moves, NodeId};
use crate::clock::{SharedClock, SystemClock};

/// The configuration of consensus. It is the same for the first start and for every later one.
#[derive(Clone, Debug)]
pub struct RaftConfig {
    /// This node.
    pub node_id: NodeId,
    /// The name of the cluster, for logs and metrics only.
    pub cluster_name: String,
    /// The members of the cluster at its first start, this node included. Later the replicated membership is
    /// the truth. These addresses then only tell where to dial nodes that are still members.
    pub initial_members: BTreeMap<NodeId, Addresses>,
    /// True if this node may found the cluster. It does so only with an empty store, as the lowest of the
    /// initial members, once all of them answer and none belongs to a cluster.
    pub bootstrap: bool,
    /// Node-to-node addresses of the founders, for nodes whose ids are not known beforehand. The initial
    /// members are then this node alone, and it becomes a member by itself (`joining`).
    pub join: Vec<String>,
    /// Folder for snapshots in transit. It is emptied at start.
    pub snapshots_folder: PathBuf,
    /// Time between two heartbeats of a leader.
    pub heartbeat_interval: Duration,
    /// Shortest wait of a voter before it stands for election, once the leader counts as lost.
    pub election_timeout_min: Duration,
    /// Silence after which a leader counts as lost (openraft's leader lease), and
    /// longest wait of a voter after that.
    pub election_timeout_max: Duration,
    /// Time between two checkpoints while there is something to write. It varies by a fifth. A storm delays a
    /// checkpoint by some seconds more.
    pub checkpoint_every: Duration,
    /// Number of changed blocks that brings the next checkpoint forward.
    pub checkpoint_dirty_blocks_max: usize,
    /// Bytes of the log that are kept behind a checkpoint, for followers that were away for a moment.
    pub log_keep_bytes: u64,
    /// Bytes of the largest command.
    pub command_bytes_max: usize,
    /// Longest wait for a proposal or a read barrier. After that its outcome is unknown.
    pub propose_timeout: Duration,
    /// Longest time for a handover of leadership, all tries together.
    pub transfer_timeout: Duration,
    /// Opens connections to other nodes.
    pub dialer: Arc<dyn PeerDialer>,
    /// A count that rises while the API port is at its limit of connections.
    pub api_overflows: Arc<AtomicU64>,
    /// The machine's clock. Other nodes compare it with theirs.
    pub clock: SharedClock,
    /// The settings that must be equal on all nodes, by dotted key. Consensus only passes them on.
    pub settings: Arc<BTreeMap<String, String>>,
    /// True if this node asks the leader not to raise the feature level by itself.
    pub holds_feature_level: bool,
    /// The members that this node has found at new addresses.
    pub moves: Moves,
}

/// The addresses of a node, as host:port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Addresses {
    /// The client API.
    pub api: String,
    /// The node-to-node service.
    pub peer: String,
}

/// A configuration that cannot work.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// This node is not in its own list of members.
    #[error("node {node} is not among the initial members; add it, with its addresses")]
    NotAMember {
        /// This node.
        node: NodeId,
    },
    /// openraft refuses the timings.
    #[error("the heartbeat and election timeouts are inconsistent: {0}")]
    Timings(String),
}

impl RaftConfig {
    /// The defaults. A leader that falls silent is replaced within about a second.
    pub fn new(
        node_id: NodeId,
        initial_members: BTreeMap<NodeId, Addresses>,
        snapshots_folder: PathBuf,
    ) -> Self {
        Self {
            node_id,
            cluster_name: "belfry".to_owned(),
            initial_members,
            bootstrap: true,
            join: Vec::new(),
            snapshots_folder,
            heartbeat_interval: Duration::from_millis(100),
            election_timeout_min: Duration::from_millis(300),
            election_timeout_max: Duration::from_millis(500),
            checkpoint_every: Duration::from_secs(30),
            // A block has 64 schedules or 256 runs, some 7 KB as written, so this is 30 MB at once. It leaves
            // room for the changes during the last checkpoint, and for those of a storm that a checkpoint
            // waits for: a storm of 100 000 runs changes 2000 blocks. A greater number would leave more of
            // the log to be applied again at the next start.
            checkpoint_dirty_blocks_max: 4096,
            log_keep_bytes: 32 << 20,
            // An entry with 4096 fires of a storm has 32 KiB. The API limits the
            // payload of a schedule to far less.
            command_bytes_max: 8 << 20,
            propose_timeout: Duration::from_secs(10),
            transfer_timeout: Duration::from_secs(2),
            dialer: Arc::new(Tcp),
            api_overflows: Arc::default(),
            clock: Arc::new(SystemClock),
            settings: Arc::default(),
            holds_feature_level: false,
            moves: Moves::default(),
        }
    }

    /// The free bytes of this node's disk, if that is nearly full.
    pub(super) fn low_disk_bytes(&self) -> Option<u64> {
        crate::store::DiskRoom::read(self.snapshots_folder.parent()?)?.low_bytes()
    }

    /// The cluster keys that this node has, newest first.
    pub(super) fn own_keys(&self) -> Vec<Fingerprint> {
        self.dialer.keys()
    }

    /// The address to dial for a member. If a node has moved, the configuration or the node's own answer tells
    /// that before the membership does.
    pub(super) fn peer_address(&self, node: u64, member: &Member) -> String {
        let configured = self.initial_members.get(&NodeId(node)).map(|addresses| addresses.peer.clone());
        configured
            .or_else(|| self.moves.of(node, &member.peer_address))
            .unwrap_or_else(|| member.peer_address.clone())
    }

    /// A member with the addresses that the configuration knows for it.
    pub(super) fn with_known_addresses(&self, node: u64, member: &Member) -> Member {
        let mut member = member.clone();
        if let Some(known) = self.initial_members.get(&NodeId(node)) {
            member.api_address.clone_from(&known.api);
            member.peer_address.clone_from(&known.peer);
        }
        member
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        if self.initial_members.contains_key(&self.node_id) {
            Ok(())
        } else {
            Err(ConfigError::NotAMember { node: self.node_id })
        }
    }

    pub(super) fn to_openraft(&self) -> Result<Arc<openraft::Config>, ConfigError> {
        let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let config = openraft::Config {
            cluster_name: self.cluster_name.clone(),
            heartbeat_interval: ms(self.heartbeat_interval),
            election_timeout_min: ms(self.election_timeout_min),
            election_timeout_max: ms(self.election_timeout_max),
            // This must cover sending, verifying and installing the last part of a snapshot.
            install_snapshot_timeout: 10_000,
            // The checkpointer starts checkpoints and purges; openraft must do neither.
            snapshot_policy: openraft::SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            api_channel_size: Some(4096),
            quorum_loss_probe_interval: Some(ms(self.election_timeout_max) * 2),
            enable_pre_vote: Some(true),
            // A restarted leader must not resume its term, because its memory of that term is gone.
            enable_leader_restore: Some(false),
            // A follower that restarts gets calls within half a second of listening again.
            backoff: Some("50ms 100ms 200ms ...500ms".to_owned()),
            ..openraft::Config::default()
        };
        config.validate().map(Arc::new).map_err(|error| ConfigError::Timings(error.to_string()))
    }
}
