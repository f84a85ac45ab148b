//! Confirms that this node still leads, by the answers of the other members.
//!
//! openraft dates an answer by the newest request that ends at the same log id. A late answer to an entry then counts
//! for a later request without entries, and confirms a leader that was deposed meanwhile. A member answers the
//! requests of a stream one by one, so the network knows the request of each answer, and records it here.
//!
//! - CONFIRM-1 a barrier succeeds only if a quorum has answered requests that were sent after the barrier began.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ForwardToLeader, LinearizableReadError, RaftError};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::types::{LeaderId, Raft, TypeConfig};

/// The newest request that each member has answered. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Confirmations {
    /// Barriers begun so far. A count orders a request and a barrier even within one tick of the clock.
    barriers: Arc<AtomicU64>,
    answered: Arc<watch::Sender<Answered>>,
}

type Answered = BTreeMap<u64, Sent>;
type BarrierError = RaftError<TypeConfig, LinearizableReadError<TypeConfig>>;

/// The sending of a request. A later one is greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Sent {
    leader: LeaderId,
    barriers: u64,
    at: Instant,
}

impl Confirmations {
    /// Dates a request that `leader` is about to send.
    pub(super) fn sending(&self, leader: LeaderId) -> Sent {
        Sent { leader, barriers: self.barriers.load(Ordering::SeqCst), at: Instant::now() }
    }

    /// Records that a member has accepted the leader of a request.
    pub(super) fn note(&self, member: u64, sent: Sent) {
        self.answered.send_modify(|answered| {
            answered.entry(member).and_modify(|newest| *newest = sent.max(*newest)).or_insert(sent);
        });
    }

    /// Waits until this node is confirmed as the leader, and has applied all that was committed before the call
    /// (CONFIRM-1). The quorum has the time of a lease to answer. The caller limits the wait as a whole.
    pub(super) async fn barrier(&self, raft: &Raft) -> Result<(), BarrierError> {
        let barriers = self.barriers.fetch_add(1, Ordering::SeqCst) + 1;
        // This sends the heartbeats. A lease would be cheaper, but is not safe across restarts and jumps of the clock.
        let read = raft.ensure_linearizable(ReadPolicy::ReadIndex).await?;
        let leader = *read.committed_leader_id();
        let mut answered = self.answered.subscribe();
        let confirmed = answered.wait_for(|answered| {
            self.by_quorum(raft, leader, answered).is_some_and(|sent| sent.barriers >= barriers)
        });
        match timeout(Duration::from_millis(raft.config().election_timeout_max), confirmed).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(RaftError::APIError(ForwardToLeader::empty().into())),
        }
    }

    /// The last moment at which a quorum is known to have followed this node. `None` if there was none in this term.
    pub(super) fn confirmed_at(&self, raft: &Raft) -> Option<Instant> {
        let leader = raft.server_metrics().borrow_watched().vote.leader_id;
        Some(self.by_quorum(raft, leader, &self.answered.borrow())?.at)
    }

    fn by_quorum(&self, raft: &Raft, leader: LeaderId, answered: &Answered) -> Option<Sent> {
        let membership = raft.server_metrics().borrow_watched().membership_config.clone();
        newest_of_quorum(membership.membership().get_joint_config(), self.sending(leader), answered)
    }
}

/// The newest request such that a majority of each set of voters has answered it or a later one of the same leader.
/// The leader itself answers `now`.
fn newest_of_quorum(configs: &[BTreeSet<u64>], now: Sent, answered: &Answered) -> Option<Sent> {
    let of = |voter: &u64| {
        let answer = answered.get(voter).copied().filter(|sent| sent.leader == now.leader);
        if *voter == now.leader.node_id { Some(now) } else { answer }
    };
    let of_majority = |voters: &BTreeSet<u64>| {
        let mut answers: Vec<_> = voters.iter().map(of).collect();
        answers.sort_unstable();
        answers.into_iter().rev().nth(voters.len() / 2).flatten()
    };
    configs.iter().map(of_majority).min().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn confirm_1_a_majority_of_each_set_of_voters_must_have_answered_this_leader() {
        let at = Instant::now();
        let sent = |term, barriers| Sent { leader: LeaderId { term, node_id: 1 }, barriers, at };
        let check = |configs: &[&[u64]], answers: &[(u64, u64, u64)]| {
            let configs: Vec<_> = configs.iter().map(|voters| voters.iter().copied().collect()).collect();
            let answered = answers.iter().map(|(member, term, barriers)| (*member, sent(*term, *barriers)));
            newest_of_quorum(&configs, sent(2, 9), &answered.collect()).map(|sent| sent.barriers)
        };
        assert_eq!(check(&[&[1]], &[]), Some(9));
        assert_eq!(check(&[&[1, 2]], &[]), None);
        assert_eq!(check(&[&[1, 2, 3]], &[(2, 2, 4), (3, 2, 6)]), Some(6));
        assert_eq!(check(&[&[1, 2, 3]], &[(2, 1, 8), (4, 2, 8)]), None, "a former term, and a learner");
        assert_eq!(check(&[&[1, 2, 3, 4]], &[(2, 2, 4), (3, 2, 6)]), Some(4));
        assert_eq!(check(&[&[1, 2, 3], &[2, 3, 4]], &[(2, 2, 4), (3, 2, 6)]), Some(4));
        assert_eq!(check(&[&[1, 2, 3], &[1, 4, 5]], &[(2, 2, 4), (3, 2, 6)]), None);
    }
}
