//! Starts consensus: opens the stores, verifies them and puts the parts together.

use std::io;
use std::sync::Arc;

use futures_util::FutureExt as _;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::bootstrap::Bootstrap;
use super::checkpoint::Checkpoints;
use super::checkpointer::Checkpointer;
use super::config::{ConfigError, RaftConfig};
use super::convert;
use super::failover::Succession;
use super::failure_detector::{Answers, Heard};
use super::fault::{Fault, Faults};
use super::identity::{Identity, IdentityPort};
use super::joining::{self, Belongs, Joining};
use super::leadership::{Leadership, LeadershipWatch};
use super::loading::NoThread;
use super::log::RaftLog;
use super::network::Network;
use super::patience::Patience;
use super::progress::Progress;
use super::reachability::{self, Ports};
use super::removal::RemovalWatch;
use super::replica::{BARRIERS_WAITING_MAX, Inner, Replica};
use super::service::{Peer, PeerParts, PeerService};
use super::split_brain::Rivals;
use super::state_machine::{Machine, Shared};
use super::types::Raft;
use super::{packer, proposer};
use crate::store::{CheckpointPort, LOST_DATA_ADVICE, LogPort, Offload, StoreError};
use crate::tasks::Owner;

/// The durable data of a node.
#[derive(Clone)]
pub struct Stores {
    /// The identity of the node.
    pub identity: Arc<dyn IdentityPort>,
    /// The log.
    pub log: Arc<dyn LogPort>,
    /// The checkpoints of the state.
    pub checkpoint: Arc<dyn CheckpointPort>,
    /// Runs calls to the stores that block.
    pub offload: Offload,
}

/// A node that takes part in consensus.
#[derive(Debug)]
pub struct RaftNode {
    /// The handle for the rest of the server.
    pub replica: Replica,
    /// The service for other nodes. Serve it on the peer port at once: a node that
    /// cannot be called is not elected.
    pub service: PeerService,
}

/// The reason why a node cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The configuration cannot work.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The checkpoint cannot be read. The error of the store names the cause and the fix.
    #[error(transparent)]
    Store(io::Error),
    /// The system refuses a thread. The error names the fix.
    #[error(transparent)]
    Thread(io::Error),
    /// The checkpoint differs from the data that was written.
    #[error("the checkpoint of the state cannot be used: {0}; {LOST_DATA_ADVICE}")]
    Checkpoint(#[source] io::Error),
    /// A newer release wrote the checkpoint. Nothing is damaged.
    #[error("the checkpoint of the state is of a newer release: {0}; start the release of the others")]
    NewerCheckpoint(#[source] io::Error),
    /// The cluster uses a feature level of a newer release. A level is never lowered again.
    #[error(
        "the cluster has agreed on feature level {level}, and this release knows those up to {known}: start the release of the others"
    )]
    TooOld {
        /// The level in force.
        level: u32,
        /// The newest that this build understands.
        known: u32,
    },
    /// The log and the checkpoint do not belong together.
    #[error(transparent)]
    Mismatch(io::Error),
    /// The log cannot be replayed from the checkpoint on.
    #[error(
        "the log cannot be replayed: {0}; if the data folder is damaged or an older copy, see \"A lost or damaged disk\" in docs/operations.md"
    )]
    Log(String),
}

/// Opens the stores, replays the log from the last checkpoint on, and takes part in consensus.
///
/// The returned replica owns the stores and closes them in [`Replica::shutdown`].
pub async fn start(config: RaftConfig, stores: Stores) -> Result<RaftNode, StartError> {
    config.check()?;
    let openraft_config = config.to_openraft()?;
    let config = Arc::new(config);
    let identity = Arc::new(Identity::new(config.node_id.0, stores.identity.clone(), stores.offload.clone()));
    let (checkpoint, folder) = (stores.checkpoint, config.snapshots_folder.clone());
    let (offload, within) = (stores.offload.clone(), stores.offload.clone());
    let opened = offload.run(move || Checkpoints::open(checkpoint, folder, within)).await;
    let (checkpoints, replicated) = opened.map_err(|error| match error.kind() {
        _ if error.get_ref().is_some_and(|inner| inner.is::<StoreError>()) => StartError::Store(error),
        _ if error.get_ref().is_some_and(|inner| inner.is::<NoThread>()) => StartError::Thread(error),
        io::ErrorKind::Unsupported => StartError::NewerCheckpoint(error),
        _ => StartError::Checkpoint(error),
    })?;
    let (level, known) = (replicated.state.feature_level(), belfry_core::FEATURE_LEVEL);
    if level > known {
        return Err(StartError::TooOld { level, known });
    }
    let applied = replicated.applied.as_ref().map(convert::log_id_to_store);
    stores.identity.verify(&stores.log.state(), applied).map_err(StartError::Mismatch)?;

    let shared = Shared::new(replicated, config.checkpoint_dirty_blocks_max);
    let faults = Faults::new();
    let log = RaftLog::new(stores.log, faults.clone());
    let network = Network::new(config.clone(), identity.clone(), stores.offload.clone());
    let machine =
        Machine { shared: shared.clone(), checkpoints: checkpoints.clone(), faults: faults.clone() };
    let raft = Box::pin(Raft::new(config.node_id.0, openraft_config, network.clone(), log.clone(), machine));
    let raft = raft.await.map_err(|error| {
        // Prefer the words of our own store or state machine to those of openraft.
        StartError::Log(faults.get().map_or_else(|| error.to_string(), |fault| fault.to_string()))
    })?;

    let heard = Heard::default();
    let ports = Ports::default();
    let (asking, asked_to_join) = mpsc::channel(joining::ASKING_MAX);
    let stopping = CancellationToken::new();
    let service = Peer::service(PeerParts {
        raft: raft.clone(),
        log: log.clone(),
        config: config.clone(),
        shared: shared.clone(),
        checkpoints: checkpoints.clone(),
        identity: identity.clone(),
        heard: heard.clone(),
        faults: faults.clone(),
        ports: ports.clone(),
        asking,
        stopping: stopping.clone(),
    });
    let (published, leadership) = watch::channel(Leadership::Follower { leader: None });
    let (changed_at, leadership_changed_at) = watch::channel(tokio::time::Instant::now());
    let (barriers, asked) = mpsc::channel(BARRIERS_WAITING_MAX);
    let (own_proposals, of_leader) = mpsc::channel(proposer::WAITING_MAX);
    let (proposals, of_callers) = mpsc::channel(proposer::WAITING_MAX);
    let answers = Answers::default();
    let belongs = Belongs::from_the_start(&config);
    let rivals = Rivals::new(identity.clone(), shared.clone());
    let progress = Progress::new(log.clone(), shared.clone(), heard.clone());
    let inner = Arc::new(Inner {
        raft: raft.clone(),
        config: config.clone(),
        identity: identity.clone(),
        shared: shared.clone(),
        checkpoints: checkpoints.clone(),
        log: log.clone(),
        network: network.clone(),
        leadership,
        leadership_changed_at,
        answers: answers.clone(),
        ports,
        progress: progress.clone(),
        faults: faults.clone(),
        belongs: belongs.clone(),
        rivals: rivals.clone(),
        own_proposals,
        proposals,
        barriers,
        stopping: stopping.clone(),
        running: tokio::sync::Mutex::default(),
        changing: Arc::default(),
        saving: Arc::new(tokio::sync::Semaphore::new(1)),
    });
    let removal = RemovalWatch {
        config: config.clone(),
        identity: identity.clone(),
        raft: raft.clone(),
        network: network.clone(),
        leadership: inner.leadership.clone(),
        faults: faults.clone(),
    };
    let joining = Joining {
        config: config.clone(),
        identity: identity.clone(),
        raft: raft.clone(),
        network: network.clone(),
        leadership: inner.leadership.clone(),
        faults: faults.clone(),
        belongs: belongs.clone(),
        rivals: rivals.clone(),
    };
    let succession = Succession {
        raft: raft.clone(),
        config: config.clone(),
        network: network.clone(),
        heard: heard.clone(),
    };
    let stragglers = network.stragglers.clone();
    let bootstrap =
        Bootstrap { config: config.clone(), identity, raft: raft.clone(), network, faults: faults.clone() };
    let patience = Patience {
        raft: raft.clone(),
        config: config.clone(),
        answers: answers.clone(),
        core_write: log.core_write(),
    };
    let packer = packer::run(shared.clone());
    let checkpointer =
        Checkpointer { raft: raft.clone(), config: config.clone(), shared, checkpoints, log, stragglers };
    let by_itself = !config.join.is_empty();
    let owner = owner(faults.clone(), stopping.clone());
    let watch =
        LeadershipWatch { raft, config, faults, heard, answers, belongs, rivals, published, changed_at };

    let replica = Replica { inner: inner.clone() };
    let membership = async move {
        if by_itself {
            // JOIN-3: before this node belongs to the cluster, a membership without it is no removal.
            joining.run().await;
            removal.run().await;
        } else {
            tokio::join!(bootstrap.run(), removal.run());
        }
    };
    // The queue of requests closes with the service for peers, whose owner notices that.
    let admission = joining::serve(replica.clone(), asked_to_join).then(|()| std::future::pending());
    let tasks = [
        ("membership", membership.boxed()),
        ("admission", admission.boxed()),
        ("checkpointer", checkpointer.run().boxed()),
        ("packer", packer.boxed()),
        ("proposer", proposer::run(inner.raft.clone(), of_leader, of_callers).boxed()),
        ("barriers", inner.clone().serve_barriers(asked).boxed()),
        ("patience", patience.run().boxed()),
        ("succession", succession.run().boxed()),
        ("API dials", reachability::dial(replica.clone()).boxed()),
        ("API guard", reachability::guard(replica.clone()).boxed()),
        ("progress", progress.run().boxed()),
    ];
    let mut running = JoinSet::new();
    for (name, task) in tasks {
        let task = owner.task(name, unless_core_ended(inner.raft.clone(), stopping.clone(), task));
        // The task is dropped at its next await. None of them holds data that a restart would miss.
        running.spawn(stopping.clone().run_until_cancelled_owned(task).map(drop));
    }
    // The watch ends with the core, and reports why that ended.
    running.spawn(owner.task("leadership", watch.run()));
    *inner.running.lock().await = running;
    Ok(RaftNode { replica, service })
}

/// Ends the node when a task ends before the node stops.
fn owner(faults: Faults, stopping: CancellationToken) -> Owner {
    Owner::new(move |ended| {
        if !stopping.is_cancelled() {
            faults.raise(Fault::Task(ended));
        }
    })
}

/// Runs a task. If it returns because openraft's core has ended, the watch of leadership reports the better cause.
async fn unless_core_ended(raft: Raft, stopping: CancellationToken, task: impl Future<Output = ()>) {
    task.await;
    // openraft logs an error for a question to a core that has stopped.
    if !stopping.is_cancelled() && raft.with_raft_state(|_| ()).await.is_err() {
        std::future::pending().await
    }
}
