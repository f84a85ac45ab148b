//! Faults end this node. Each is logged once, with its cause.
//!
//! - FAULT-1 the first fault is final. The daemon exits with it, because a replica must not drift.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::watch;

use crate::store::LOST_DATA_ADVICE;
use crate::tasks::Ended;

/// The reason why this node cannot go on.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Fault {
    /// The log, the checkpoint or the state machine failed.
    #[error("{0}")]
    Storage(String),
    /// Consensus panicked, which is a defect of the program.
    #[error("consensus stopped unexpectedly: {0}; this is a bug, start the node again and report it")]
    Consensus(String),
    /// A task that the node needs has ended, which is a defect of the program.
    #[error("{0}; this is a bug, start the node again and report it")]
    Task(Ended),
    /// The folder is an older copy: acknowledged data was lost.
    #[error(
        "the log of node {node} ends at entry {last}, but it has acknowledged entry {acknowledged}: its data folder is \
         an older copy, so it must not vote again under this id; empty the folder and replace the node, see \"A lost or \
         damaged disk\" in docs/operations.md"
    )]
    Reverted {
        /// This node.
        node: u64,
        /// The last index that it has acknowledged to the leader.
        acknowledged: u64,
        /// The last index that it has.
        last: u64,
    },
    /// The folder is new but the cluster remembers this node: acknowledged data was lost.
    #[error(
        "this node's data folder is new (incarnation {found}), but the cluster knows node {node} as incarnation \
         {expected}: what it had acknowledged is lost, so it must not vote again under this id; {LOST_DATA_ADVICE}"
    )]
    Wiped {
        /// This node.
        node: u64,
        /// The incarnation that the cluster remembers.
        expected: String,
        /// The incarnation of the folder.
        found: String,
    },
    /// A member runs a release that is too old to work beside this one.
    #[error(
        "node {node} runs a release of feature level {level}, and this one needs {} of each member: stop all nodes, and start this \
         release on each; or put this node's former release back, and upgrade by one release at a time",
        belfry_core::OLDEST_FEATURE_LEVEL
    )]
    OlderMember {
        /// That member.
        node: u64,
        /// The newest level that it understands.
        level: u32,
    },
    /// The other members removed this node.
    #[error(
        "node {node} was removed from the cluster for good: disable this service; to have the \
         machine back as a member, start it with an empty data folder and a new node.id, and add it with `belfry cluster add` \
         (with cluster.join: start it again)"
    )]
    Removed {
        /// This node.
        node: u64,
    },
}

/// Collects the faults of a node. Clones share them.
#[derive(Clone, Debug)]
pub(super) struct Faults {
    first: Arc<watch::Sender<Option<Fault>>>,
    /// True once the node has shut down. Tasks that find the stores closed after that report no fault.
    ended: Arc<AtomicBool>,
}

impl Faults {
    pub(super) fn new() -> Self {
        Self { first: Arc::new(watch::Sender::new(None)), ended: Arc::default() }
    }

    /// Records the fault that ends the node, unless there was one before (FAULT-1).
    pub(super) fn raise(&self, fault: Fault) {
        if self.ended.load(Ordering::Acquire) {
            tracing::debug!(%fault, "after the end");
            return;
        }
        let raised = self.first.send_if_modified(|first| {
            let fresh = first.is_none();
            if fresh {
                *first = Some(fault.clone());
            }
            fresh
        });
        if raised {
            tracing::error!(%fault, "this node cannot continue");
        }
    }

    /// Ignores faults from now on, because the node has shut down.
    pub(super) fn end(&self) {
        self.ended.store(true, Ordering::Release);
    }

    /// Reports the cause of a storage error before openraft wraps it, so that the last line of the
    /// node's log has the words of the disk.
    pub(super) fn watch<T>(&self, result: std::io::Result<T>) -> std::io::Result<T> {
        if let Err(error) = &result {
            self.raise(Fault::Storage(error.to_string()));
        }
        result
    }

    /// The first fault, if there was one.
    pub(super) fn get(&self) -> Option<Fault> {
        self.first.borrow().clone()
    }

    /// Waits for the first fault. Never returns if there is none.
    pub(super) async fn first(&self) -> Fault {
        let mut first = self.first.subscribe();
        let fault = first.wait_for(Option::is_some).await.expect("the sender lives in self");
        fault.clone().expect("it was just found to be there")
    }
}
