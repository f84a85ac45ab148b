//! Finds members at new addresses while no leader can write those into the log.
//!
//! Three nodes move to another subnet with their folders. The membership has the old addresses, so no vote arrives. Each node
//! reaches the others through `cluster.join`, and dials them there until the new leader has updated the membership.
//!
//! - MOVE-1 a new address counts only for the same disk of the same cluster, and only while that disk does not answer at its
//!   known address. So a copy of a running node takes nothing over.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use belfry_internal as pb;
use openraft::async_runtime::WatchReceiver as _;

use super::network::Network;
use super::replica::IDENTIFY_TIMEOUT;
use super::types::Raft;

/// For each member that has moved, its address in the membership and its new one. Clones share them.
#[derive(Clone, Default, Debug)]
pub struct Moves(Arc<Mutex<BTreeMap<u64, (String, String)>>>);

impl Moves {
    /// The new address of a member, while the membership still has the former one.
    pub(super) fn of(&self, node: u64, known: &str) -> Option<String> {
        self.lock().get(&node).filter(|(former, _)| former == known).map(|(_, new)| new.clone())
    }

    /// Follows a node that says that it is at an address, if it is a member that has moved (MOVE-1).
    pub(super) async fn notice(
        &self,
        network: &Network,
        raft: &Raft,
        cluster: &str,
        (node, address): (u64, &str),
    ) {
        let known = raft.metrics().borrow_watched().membership_config.membership().get_node(&node).cloned();
        let Some(known) = known else { return };
        if known.peer_address == address {
            // The member is back at its former address, or the membership has followed it.
            self.lock().remove(&node);
            return;
        }
        if self.of(node, &known.peer_address).is_some_and(|new| new == address) {
            return;
        }
        let is_it = |answer: pb::IdentifyResponse| {
            answer.node_id == node && answer.incarnation == known.incarnation && answer.cluster_id == cluster
        };
        let answers_at = async |address| network.identify(address, IDENTIFY_TIMEOUT).await.is_ok_and(is_it);
        if answers_at(address).await && !answers_at(&known.peer_address).await {
            tracing::info!(node, former = known.peer_address, address, "a member answers at a new address");
            self.lock().insert(node, (known.peer_address.clone(), address.to_owned()));
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, (String, String)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
