//! Makes a node stand down when it finds another cluster in the place of its own.
//!
//! A restore makes a second cluster with the same schedules. If the former nodes come back, both would run them. Nodes
//! ask each other who they are every second, and every answer comes by here.
//!
//! - RIVAL-1 a node stands down once a cluster that replaces its own answers at the address of a member. It then
//!   names no leader and proposes nothing: it fires nothing, offers nothing and takes no change.
//! - RIVAL-2 silence ends nothing, because the restored cluster may only be restarting. The node goes on when that
//!   address answers for no such cluster, or after its own restart.
//! - RIVAL-3 a cluster that does not replace this one never stops a node that is a member already.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use belfry_core::UnixMillis;
use belfry_internal as pb;
use tokio::sync::watch;

use super::identity::Identity;
use super::state_machine::Shared;

/// The place of a cluster in its line of restores.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lineage {
    /// The id of the cluster.
    pub cluster: String,
    /// The id of the first cluster in the line: its own id if it names no restore.
    pub origin: String,
    /// The time of the restore that made it.
    pub restored_at: Option<UnixMillis>,
}

impl Lineage {
    /// The lineage of this node's cluster.
    pub(super) fn own(identity: &Identity, shared: &Shared) -> Self {
        let cluster = identity.cluster().unwrap_or_default();
        let restore = shared.read(|state| state.last_restore().cloned());
        Self {
            origin: restore.as_ref().map_or_else(|| cluster.clone(), |restore| restore.origin.to_string()),
            cluster,
            restored_at: restore.map(|restore| restore.at),
        }
    }

    /// The lineage of the cluster that a node answers for.
    pub(super) fn of(answer: &pb::IdentifyResponse) -> Self {
        let origin = Some(&answer.origin_cluster_id).filter(|origin| !origin.is_empty());
        Self {
            cluster: answer.cluster_id.clone(),
            origin: origin.unwrap_or(&answer.cluster_id).clone(),
            restored_at: answer.restored_unix_ms.map(UnixMillis),
        }
    }

    /// True if a restore put this cluster in the place of `other`. Of two restores of one cluster, the later one wins.
    pub(super) fn replaces(&self, other: &Self) -> bool {
        let is_later = self.origin == other.origin && self.restored_at > other.restored_at;
        is_later && self.cluster != other.cluster && !other.cluster.is_empty()
    }
}

/// The other clusters that this node has found. Clones share them.
#[derive(Clone)]
pub(super) struct Rivals {
    identity: Arc<Identity>,
    shared: Arc<Shared>,
    found: Arc<Mutex<PeerAnswers>>,
    reason: watch::Sender<Option<String>>,
}

#[derive(Default)]
struct PeerAnswers {
    /// The last answer from each address that was asked.
    answers: BTreeMap<String, Lineage>,
    /// The reason why a node that joins cannot choose between two clusters (JOIN-4).
    undecided: Option<String>,
}

impl PeerAnswers {
    fn reason(&self, own: &Lineage) -> Option<String> {
        let replacing = self.answers.iter().find(|(_, other)| other.replaces(own));
        let replaced = replacing.map(|(address, other)| {
            format!(
                "cluster {} at {address} was restored from a snapshot, and replaces this node's cluster {}: stop this \
                 node and empty its data folder; if the restore was a mistake, stop that node and restart this one",
                other.cluster, own.cluster
            )
        });
        replaced.or_else(|| self.undecided.clone())
    }
}

impl Rivals {
    pub(super) fn new(identity: Arc<Identity>, shared: Arc<Shared>) -> Self {
        Self { identity, shared, found: Arc::default(), reason: watch::Sender::default() }
    }

    /// Notes the answer of the node at an address.
    pub(super) fn note(&self, address: &str, answer: &pb::IdentifyResponse) {
        self.judge(|found| _ = found.answers.insert(address.to_owned(), Lineage::of(answer)));
    }

    /// Notes why this node cannot choose between two clusters, or that it can.
    pub(super) fn note_undecided(&self, reason: Option<String>) {
        self.judge(|found| found.undecided = reason);
    }

    /// The reason why this node stands down, and every change of it.
    pub(super) fn reason(&self) -> watch::Receiver<Option<String>> {
        self.reason.subscribe()
    }

    pub(super) fn stands_down(&self) -> bool {
        self.reason.borrow().is_some()
    }

    fn judge(&self, change: impl FnOnce(&mut PeerAnswers)) {
        let own = Lineage::own(&self.identity, &self.shared);
        let mut found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut found);
        let reason = found.reason(&own);
        if self.reason.send_replace(reason.clone()) == reason {
            return;
        }
        match reason {
            Some(reason) => {
                tracing::error!(reason, "this node stands down: it fires nothing and takes no change")
            }
            None => tracing::info!("the second cluster is gone: this node resumes"),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// The answer of a node of `cluster`, which may have been restored at a time from an origin.
    pub(in crate::raft) fn answer(cluster: &str, restored: Option<(&str, i64)>) -> pb::IdentifyResponse {
        pb::IdentifyResponse {
            initialized: !cluster.is_empty(),
            cluster_id: cluster.to_owned(),
            origin_cluster_id: restored.map_or("", |(origin, _)| origin).to_owned(),
            restored_unix_ms: restored.map(|(_, at)| at),
            ..Default::default()
        }
    }

    fn lineage(cluster: &str, restored: Option<(&str, i64)>) -> Lineage {
        Lineage::of(&answer(cluster, restored))
    }

    #[test]
    fn a_cluster_is_replaced_only_by_a_later_restore_of_its_own_line() {
        let line = [lineage("a", None), lineage("b", Some(("a", 10))), lineage("c", Some(("a", 20)))];
        let strangers = [lineage("", None), lineage("x", None), lineage("z", Some(("y", 30)))];
        for (place, one) in line.iter().enumerate() {
            for (other_place, other) in line.iter().enumerate() {
                assert_eq!(one.replaces(other), place > other_place, "{one:?}, {other:?}");
            }
            assert!(strangers.iter().all(|other| !one.replaces(other) && !other.replaces(one)), "RIVAL-3");
        }
    }

    #[test]
    fn rival_2_only_another_answer_from_its_address_ends_the_standing_down() {
        let (own, mut found) = (lineage("a", None), PeerAnswers::default());
        let mut hear = |address: &str, other| {
            found.answers.insert(address.to_owned(), other);
            found.reason(&own)
        };
        let reason = hear("one:1", lineage("b", Some(("a", 10)))).unwrap();
        assert!(reason.starts_with("cluster b at one:1 was restored"), "{reason}");
        assert!(hear("two:1", lineage("a", None)).is_some());
        assert_eq!(hear("one:1", lineage("", None)), None);
    }
}
