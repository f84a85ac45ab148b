//! Adds and removes members, one step at a time.
//!
//! ```text
//!   add:     unknown ──Learn──► learner, catching up ──Promote──► voter          asked again until it votes
//!   remove:  leader ──HandOver──► voter ──Drop──► gone        learner ──Drop──► gone
//! ```
//! A pure function decides each step from the leader's present view. So a call that is repeated after a lost
//! answer, or sent to the next leader, continues where the last one ended.
//!
//! - MEMBER-1 no step is taken after which fewer than a quorum of the voters would answer.
//! - MEMBER-2 a node becomes a voter only when it answers and has caught up with the leader's log.
//! - MEMBER-3 an id names one disk: a node that comes back without its data is not added under its old id.
//! - MEMBER-4 a node whose build does not understand the feature level in force is not added.
//! - MEMBER-5 members are changed one change at a time. A change that a former leader left half
//!   done is finished before the next.

use std::collections::BTreeSet;
use std::time::Duration;

use belfry_internal as pb;
use belfry_trust::Fingerprint;
use futures_util::future::join_all;
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};

use super::failure_detector;
use super::leadership::Leadership;
use super::replica::{IDENTIFY_TIMEOUT, Inner, ProposeError, Replica, TransferError};
use super::status::{MemberStatus, RaftStatus};
use super::types::TypeConfig;
use super::{Member, NodeId};
use crate::store::LOST_DATA_ADVICE;

/// Members of a cluster. Five voters survive two losses, and every member costs the leader a stream.
const MEMBERS_MAX: usize = 16;
/// Entries that a node may lack when it becomes a voter. On a busy cluster some are always on their way. An
/// entry of many edits may have a quarter of a megabyte, so this is 32 MiB at most.
const LAG_MAX: u64 = 128;
/// Time that one call waits for a learner to catch up. After that it returns the progress.
const CATCH_UP_WAIT: Duration = Duration::from_secs(1);

type Change = ChangeMembers<u64, Member>;

/// A member as the leader sees it, with its own answer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberReport {
    /// The leader's view.
    pub status: MemberStatus,
    /// True if the member leads.
    pub leads: bool,
    /// Entries of the leader's log that are not known to be on the member.
    pub lag: Option<u64>,
    /// The newest feature level that its build understands, if it answers.
    pub feature_level: Option<u32>,
    /// The cluster keys that it has, newest first, if it answers.
    pub cluster_keys: Option<Vec<Fingerprint>>,
}

/// A node to be added.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Candidate {
    /// host:port of its node-to-node service.
    pub peer_address: String,
    /// The id that the node must have, if the caller gives one.
    pub id: Option<NodeId>,
}

/// Selects between a change and a check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Intent {
    /// Change the members.
    Act,
    /// Only tell what would change.
    Validate,
}

/// The result of a step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Step {
    /// The node.
    pub node: NodeId,
    /// True if the membership was changed, or would be.
    pub changed: bool,
    /// True if the node votes, or would.
    pub voter: bool,
    /// The node as the membership has it, or would have it.
    pub member: Member,
}

/// The reason why the members stay as they are.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum MembershipError {
    /// No node answers at the address.
    #[error("no node answers at {address}: start it with `belfry node`, and check the address ({cause})")]
    Unreachable {
        /// The address.
        address: String,
        /// The cause.
        cause: String,
    },
    /// A gRPC server answers, but not the one for nodes.
    #[error(
        "{address} answers, but not as a node does to other nodes: it may be the API port; give the address of the new \
         node's listen.peer (port 7401, by default)"
    )]
    NotPeerPort {
        /// The address.
        address: String,
    },
    /// Another node answers at the address.
    #[error(
        "{address} is node {is}, not node {expected}: check the address and node.id of its configuration"
    )]
    OtherNode {
        /// The address.
        address: String,
        /// The node that answers.
        is: NodeId,
        /// The node that was expected.
        expected: NodeId,
    },
    /// The node belongs to another cluster.
    #[error(
        "node {node} belongs to cluster {theirs}, this one is {ours}: a node is added with an empty data folder, \
         cluster.members that name this cluster's nodes and itself, and cluster.bootstrap = false"
    )]
    OtherCluster {
        /// The node.
        node: NodeId,
        /// Its cluster.
        theirs: String,
        /// This cluster.
        ours: String,
    },
    /// The id belongs to a member with another disk (MEMBER-3).
    #[error(
        "node {node} is already a member, with another data folder (incarnation {known}, not {said}); {LOST_DATA_ADVICE}"
    )]
    IdTaken {
        /// The id.
        node: NodeId,
        /// The incarnation of the member.
        known: String,
        /// The incarnation of the node that asks.
        said: String,
    },
    /// The address belongs to a member.
    #[error("{address} is the address of node {by}: give each node its own, or remove node {by} first")]
    AddressTaken {
        /// The address.
        address: String,
        /// The member.
        by: NodeId,
    },
    /// The node was a member, and was removed.
    #[error("node {node} was removed from the cluster")]
    Removed {
        /// The node.
        node: NodeId,
    },
    /// A running node has the same disk: one is a copy of the other.
    #[error(
        "node {node} still runs at {known}: this data folder is a copy of its own; start this node with an empty data folder"
    )]
    Copied {
        /// The owner of the disk.
        node: NodeId,
        /// The address of the running node.
        known: String,
    },
    /// The node does not understand the feature level in force (MEMBER-4).
    #[error(
        "node {node} understands feature level {level}, and the cluster is at {needed}: start it with the release of \
         the other nodes"
    )]
    TooOld {
        /// The node.
        node: NodeId,
        /// The newest level that it understands.
        level: u32,
        /// The level in force.
        needed: u32,
    },
    /// The feature level cannot rise because of this member.
    #[error(
        "node {node} {}, so the feature level cannot rise: run the new release on it, or remove it with `belfry cluster remove {node}`",
        level.map_or("does not answer".to_owned(), |level| format!("understands only level {level}"))
    )]
    NotUpgraded {
        /// The member.
        node: NodeId,
        /// The newest level that it understands, if it answers.
        level: Option<u32>,
    },
    /// The cluster has as many members as it may.
    #[error("the cluster has {MEMBERS_MAX} members already: remove one first")]
    TooMany,
    /// Too few voters would answer after the step (MEMBER-1).
    #[error(
        "only {answering} of the {voters} resulting voters answer, and {needed} are needed: start the others, or first \
         remove those that are gone for good"
    )]
    QuorumAtRisk {
        /// Voters after the step.
        voters: usize,
        /// Voters among them that answer now.
        answering: usize,
        /// A majority.
        needed: usize,
    },
    /// The only voter cannot be removed.
    #[error("node {node} is the only voter: to end the cluster, stop it")]
    LastVoter {
        /// The node.
        node: NodeId,
    },
    /// Another change is under way (MEMBER-5).
    #[error("another change of the members is under way: try again")]
    Busy,
    /// This node does not lead, or the outcome is unknown.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// The leader is to be removed, and cannot hand over.
    #[error("the leader is to be removed, and {0}")]
    Transfer(TransferError),
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Add {
    Already,
    Learn(Member),
    CatchUp,
    Promote,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Remove {
    Already,
    HandOver,
    DropVoter,
    DropLearner,
}

/// The leader's view at the moment of a decision.
struct View<'a> {
    status: &'a RaftStatus,
    /// Silence after which a member does not count as answering.
    silence: Duration,
}

impl View<'_> {
    fn member(&self, id: NodeId) -> Option<&MemberStatus> {
        self.status.members.iter().find(|member| member.id == id)
    }

    fn answers(&self, member: &MemberStatus) -> bool {
        member.id == self.status.node_id || member.silent_for.is_some_and(|silent| silent <= self.silence)
    }

    /// Checks that a quorum of `voters` answers (MEMBER-1).
    fn keeps_quorum(&self, voters: &BTreeSet<NodeId>) -> Result<(), MembershipError> {
        let members = self.status.members.iter().filter(|member| voters.contains(&member.id));
        let answering = members.filter(|member| self.answers(member)).count();
        let needed = voters.len() / 2 + 1;
        if answering >= needed {
            return Ok(());
        }
        Err(MembershipError::QuorumAtRisk { voters: voters.len(), answering, needed })
    }

    fn voters(&self) -> BTreeSet<NodeId> {
        self.status.members.iter().filter(|member| member.voter).map(|member| member.id).collect()
    }

    fn lag(&self, member: &MemberStatus) -> Option<u64> {
        member.matched_index.map(|matched| self.status.last_log_index.saturating_sub(matched))
    }

    /// The next step towards making the node a voter.
    fn to_add(
        &self,
        candidate: &Candidate,
        said: &pb::IdentifyResponse,
        level: u32,
    ) -> Result<Add, MembershipError> {
        let node = NodeId(said.node_id);
        if let Some(expected) = candidate.id.filter(|expected| *expected != node) {
            let address = candidate.peer_address.clone();
            return Err(MembershipError::OtherNode { address, is: node, expected });
        }
        let ours = self.status.cluster_id.as_deref().unwrap_or_default();
        if !said.cluster_id.is_empty() && said.cluster_id != ours {
            let (theirs, ours) = (said.cluster_id.clone(), ours.to_owned());
            return Err(MembershipError::OtherCluster { node, theirs, ours });
        }
        if said.feature_level < level {
            return Err(MembershipError::TooOld { node, level: said.feature_level, needed: level });
        }
        let Some(known) = self.member(node) else { return self.to_learn(candidate, said) };
        if known.member.incarnation != said.incarnation {
            let (known, said) = (known.member.incarnation.clone(), said.incarnation.clone());
            return Err(MembershipError::IdTaken { node, known, said });
        }
        if known.voter {
            return Ok(Add::Already);
        }
        // MEMBER-2.
        let caught_up = self.lag(known).is_some_and(|lag| lag <= LAG_MAX) && self.answers(known);
        if !caught_up {
            return Ok(Add::CatchUp);
        }
        let mut voters = self.voters();
        voters.insert(node);
        self.keeps_quorum(&voters).map(|()| Add::Promote)
    }

    fn to_learn(&self, candidate: &Candidate, said: &pb::IdentifyResponse) -> Result<Add, MembershipError> {
        // The caller reached the node at its peer address, so this node can, too. The API address is the
        // node's own word, because no call has used it yet.
        let member = Member {
            api_address: said.api_address.clone(),
            peer_address: candidate.peer_address.clone(),
            incarnation: said.incarnation.clone(),
        };
        let takes = |known: &&MemberStatus| {
            let addresses = [&known.member.api_address, &known.member.peer_address];
            addresses.contains(&&member.api_address) || addresses.contains(&&member.peer_address)
        };
        if let Some(taken) = self.status.members.iter().find(takes) {
            let address = [&member.peer_address, &member.api_address].into_iter();
            let mut address =
                address.filter(|it| **it == taken.member.peer_address || **it == taken.member.api_address);
            let address = address.next().cloned().unwrap_or_default();
            return Err(MembershipError::AddressTaken { address, by: taken.id });
        }
        if self.status.members.len() >= MEMBERS_MAX {
            return Err(MembershipError::TooMany);
        }
        Ok(Add::Learn(member))
    }

    /// The next step towards removing the node.
    fn to_remove(&self, node: NodeId) -> Result<Remove, MembershipError> {
        let Some(member) = self.member(node) else { return Ok(Remove::Already) };
        if !member.voter {
            return Ok(Remove::DropLearner);
        }
        let mut voters = self.voters();
        voters.remove(&node);
        if voters.is_empty() {
            return Err(MembershipError::LastVoter { node });
        }
        self.keeps_quorum(&voters)?;
        Ok(if node == self.status.node_id { Remove::HandOver } else { Remove::DropVoter })
    }
}

impl Replica {
    /// The members as the leader sees them, each with its own answer.
    pub async fn members(&self) -> Vec<MemberReport> {
        let (status, inner) = (self.status(), &self.inner);
        let asked = status.members.iter().map(|member| async {
            if member.id == status.node_id {
                return Some((belfry_core::FEATURE_LEVEL, inner.config.own_keys()));
            }
            let answer = inner.network.identify(&member.member.peer_address, IDENTIFY_TIMEOUT).await.ok()?;
            let keys = answer
                .cluster_keys
                .iter()
                .filter_map(|key| Some(Fingerprint::from_bytes((**key).try_into().ok()?)));
            (answer.node_id == member.id.0).then(|| (answer.feature_level, keys.collect()))
        });
        let answers = join_all(asked).await;
        let view = View { status: &status, silence: failure_detector::bound(&inner.config) };
        let report = |(member, answer): (&MemberStatus, Option<(u32, Vec<Fingerprint>)>)| MemberReport {
            leads: status.leader == Some(member.id),
            lag: view.lag(member),
            feature_level: answer.as_ref().map(|(level, _)| *level),
            cluster_keys: answer.map(|(_, keys)| keys),
            status: member.clone(),
        };
        status.members.iter().zip(answers).map(report).collect()
    }

    /// Takes the next step towards making a node a voter.
    pub async fn add_member(&self, candidate: &Candidate, intent: Intent) -> Result<Step, MembershipError> {
        self.advance_member(candidate, intent, false).await
    }

    /// Takes the steps of [`Self::add_member`]. A node that was a member already is not added again: it was removed
    /// meanwhile (JOIN-3).
    pub(super) async fn advance_member(
        &self,
        candidate: &Candidate,
        intent: Intent,
        was_member: bool,
    ) -> Result<Step, MembershipError> {
        self.must_lead()?;
        let said = match self.inner.network.identify(&candidate.peer_address, IDENTIFY_TIMEOUT).await {
            Ok(said) => said,
            Err(status) => return self.is_voter_already(candidate, &status),
        };
        let node = NodeId(said.node_id);
        let give_up = Instant::now() + CATCH_UP_WAIT;
        let mut changed = false;
        loop {
            let status = self.status();
            let view = View { status: &status, silence: failure_detector::bound(&self.inner.config) };
            let level = self.read(belfry_core::State::feature_level);
            let add = view.to_add(candidate, &said, level)?;
            let known = view.member(node).map(|known| known.member.clone()).unwrap_or_default();
            match (add, intent) {
                (Add::Already, _) => return Ok(Step { node, changed, voter: true, member: known }),
                (Add::Learn(_), _) if was_member => return Err(MembershipError::Removed { node }),
                (Add::Learn(member), Intent::Validate) => {
                    return Ok(Step { node, changed: true, voter: false, member });
                }
                (Add::CatchUp | Add::Promote, Intent::Validate) => {
                    return Ok(Step { node, changed: true, voter: true, member: known });
                }
                (Add::Learn(member), Intent::Act) => {
                    self.change(Change::AddNodes([(node.0, member)].into()), true).await?;
                    changed = true;
                }
                (Add::Promote, Intent::Act) => {
                    self.change(Change::AddVoterIds([node.0].into()), true).await?;
                    changed = true;
                }
                (Add::CatchUp, Intent::Act) if Instant::now() >= give_up => {
                    return Ok(Step { node, changed, voter: false, member: known });
                }
                // openraft may stop waiting for a learner before it has caught up, so compare the logs here.
                (Add::CatchUp, Intent::Act) => sleep(self.inner.config.heartbeat_interval).await,
            }
            self.must_lead()?;
        }
    }

    /// Updates the addresses of a member, if they have changed.
    pub(super) async fn follow(&self, node: NodeId, peer_address: &str) -> Result<(), MembershipError> {
        let Some(known) = self.in_the_log(node) else { return Ok(()) };
        let identify = |address| self.inner.network.identify(address, IDENTIFY_TIMEOUT);
        let said = identify(peer_address).await;
        let said = said.map_err(|status| unreachable(peer_address.to_owned(), &status))?;
        let is_same = known.peer_address == peer_address && known.api_address == said.api_address;
        if is_same || said.node_id != node.0 || said.incarnation != known.incarnation {
            return Ok(());
        }
        // A copy of the disk has the same id and incarnation. So ask at the known address, too.
        if let Ok(there) = identify(&known.peer_address).await
            && there.node_id == node.0
            && there.peer_address == known.peer_address
            && there.peer_address != peer_address
        {
            return Err(MembershipError::Copied { node, known: known.peer_address });
        }
        let member = Member {
            api_address: said.api_address,
            peer_address: peer_address.to_owned(),
            incarnation: said.incarnation,
        };
        self.change(Change::SetNodes([(node.0, member)].into()), true).await?;
        tracing::info!(node = node.0, peer_address, "a member has another address");
        Ok(())
    }

    /// A member as the log has it. [`Replica::status`] shows this node at the address
    /// of its own configuration instead.
    fn in_the_log(&self, node: NodeId) -> Option<Member> {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let mut members = metrics.membership_config.membership().nodes();
        members.find(|(id, _)| **id == node.0).map(|(_, member)| member.clone())
    }

    /// The log index of the last membership.
    pub(super) fn membership_index(&self) -> u64 {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.log_id().as_ref().map_or(0, |id| id.index)
    }

    /// Answers a repeated request for a node that is away just now: nothing is to be
    /// done if it votes already.
    fn is_voter_already(&self, candidate: &Candidate, answer: &Status) -> Result<Step, MembershipError> {
        let members = self.status().members;
        let is_it = |known: &&MemberStatus| {
            let by_id = candidate.id.is_none_or(|id| id == known.id);
            known.voter && by_id && known.member.peer_address == candidate.peer_address
        };
        match members.iter().find(is_it) {
            Some(known) => {
                Ok(Step { node: known.id, changed: false, voter: true, member: known.member.clone() })
            }
            None => Err(unreachable(candidate.peer_address.clone(), answer)),
        }
    }

    /// Removes a member. Returns false if there is no such member. A leader that is to be removed hands over
    /// first: the error then names the next leader, and nothing was removed yet.
    pub async fn remove_member(&self, node: NodeId, intent: Intent) -> Result<bool, MembershipError> {
        self.must_lead()?;
        let asked_at = Instant::now();
        let give_up = asked_at + failure_detector::bound(&self.inner.config);
        let step = loop {
            // MEMBER-1: only answers since this request count. A node that died a moment ago has a recent one, too.
            let silence = asked_at.elapsed();
            match (View { status: &self.status(), silence }).to_remove(node) {
                // The next heartbeat brings the answers.
                Err(MembershipError::QuorumAtRisk { .. }) if Instant::now() < give_up => {
                    sleep(self.inner.config.heartbeat_interval).await;
                    self.must_lead()?;
                }
                decided => break decided?,
            }
        };
        match (step, intent) {
            (Remove::Already, _) => Ok(false),
            (_, Intent::Validate) => Ok(true),
            (Remove::HandOver, Intent::Act) => {
                let leader = self.transfer_leadership(None).await.map_err(MembershipError::Transfer)?;
                let known = self.status().members.into_iter().find(|member| member.id == leader);
                let leader = known.map(|known| (known.id, known.member));
                Err(ProposeError::NotLeader { leader }.into())
            }
            (Remove::DropVoter, Intent::Act) => {
                self.change(Change::RemoveVoters([node.0].into()), false).await.map(|()| true)
            }
            (Remove::DropLearner, Intent::Act) => {
                self.change(Change::RemoveNodes([node.0].into()), true).await.map(|()| true)
            }
        }
    }

    /// Finishes a change that a former leader left half done (MEMBER-5). Fails while
    /// another change is under way.
    pub async fn finish_membership_change(&self) -> Result<(), MembershipError> {
        if self.inner.is_changing_members() {
            self.change(Change::AddVoterIds([].into()), false).await
        } else {
            Ok(())
        }
    }

    /// True if this node leads and knows all earlier decisions.
    pub(super) fn leads(&self) -> bool {
        self.must_lead().is_ok()
    }

    fn must_lead(&self) -> Result<(), MembershipError> {
        match &*self.inner.leadership.borrow() {
            Leadership::Leader { .. } => Ok(()),
            Leadership::Follower { leader } => Err(ProposeError::NotLeader { leader: leader.clone() }.into()),
        }
    }

    /// Carries out a change in a task of its own, so that a caller that goes away
    /// does not leave it half done.
    async fn change(&self, change: Change, retain: bool) -> Result<(), MembershipError> {
        let guard = self.inner.changing.clone().try_lock_owned().map_err(|_| MembershipError::Busy)?;
        let (inner, (answer, answered)) = (self.inner.clone(), oneshot::channel());
        self.inner.running.lock().await.spawn(async move {
            let result = inner.change_members(change, retain).await;
            drop(guard);
            // The caller may have given up.
            answer.send(result).ok();
        });
        let patience = self.inner.config.propose_timeout;
        let answered = tokio::time::timeout(patience, answered).await;
        answered.map_err(|_| ProposeError::OutcomeUnknown)?.map_err(|_| ProposeError::Stopped)?
    }
}

/// The error for a node that did not identify itself.
fn unreachable(address: String, answer: &Status) -> MembershipError {
    match (answer.code(), answer.message()) {
        (Code::Unimplemented, _) => MembershipError::NotPeerPort { address },
        (code, "") => MembershipError::Unreachable { address, cause: code.description().to_owned() },
        (_, cause) => MembershipError::Unreachable { address, cause: cause.to_owned() },
    }
}

impl Inner {
    /// True between the two entries of a change. It stays so if the leader ends there.
    pub(super) fn is_changing_members(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().get_joint_config().len() > 1
    }

    async fn change_members(&self, change: Change, retain: bool) -> Result<(), MembershipError> {
        tracing::info!(%change, "changing the members of the cluster");
        if self.is_changing_members() {
            // MEMBER-5: keep the target of the former change. Voters that it removed do not stay as learners.
            let unchanged = Change::AddVoterIds([].into());
            self.raft.change_membership(unchanged, false).await.map_err(|error| self.change_error(&error))?;
        }
        self.raft.change_membership(change, retain).await.map_err(|error| self.change_error(&error))?;
        Ok(())
    }

    fn change_error(&self, error: &RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> MembershipError {
        tracing::warn!(%error, "the members were not changed");
        match error {
            RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
                self.not_leader(forward).into()
            }
            RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => match error {
                ChangeMembershipError::InProgress(_)
                | ChangeMembershipError::UncommittedLeaderLog(_)
                // The members were changed after this step was decided.
                | ChangeMembershipError::LearnerNotFound(_)
                | ChangeMembershipError::UnsupportedMembershipTransition(_)
                | ChangeMembershipError::NodeMetadataChanged(_)
                | ChangeMembershipError::EmptyMembership(_) => MembershipError::Busy,
                ChangeMembershipError::UnprovenReadWriteIntersection(_)
                | ChangeMembershipError::WriteVoterWithoutReceiveLogs(_)
                | ChangeMembershipError::UserDefined(_) => {
                    unreachable!("members are plain voters and learners: {error}")
                }
            },
            RaftError::APIError(ClientWriteError::PreconditionFailed(_)) => MembershipError::Busy,
            RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) | RaftError::Fatal(_) => {
                ProposeError::OutcomeUnknown.into()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::latency::LatencyHistogram;
    use super::super::status::Role;
    use super::*;

    const SILENCE: Duration = Duration::from_secs(2);

    fn named(id: u64) -> Member {
        Member {
            api_address: format!("api-{id}"),
            peer_address: format!("peer-{id}"),
            incarnation: format!("life-{id}"),
        }
    }

    /// Node 1 leads. The members in `answering` answer, and the others are silent.
    fn status(voters: &[u64], learners: &[u64], answering: &[u64]) -> RaftStatus {
        let member = |id: &u64, voter: bool| MemberStatus {
            id: NodeId(*id),
            member: named(*id),
            voter,
            matched_index: Some(1000),
            silent_for: (*id != 1).then_some(if answering.contains(id) {
                Duration::ZERO
            } else {
                SILENCE * 2
            }),
            answers: None,
            round_trip: None,
            api_port: Default::default(),
        };
        let voters = voters.iter().map(|id| member(id, true));
        RaftStatus {
            node_id: NodeId(1),
            cluster_id: Some("c".into()),
            role: Role::Leader,
            term: 1,
            leader: Some(NodeId(1)),
            last_log_index: 1000,
            committed_index: 1000,
            applied_index: 1000,
            checkpoint_index: 0,
            purged_index: 0,
            log_retained_bytes: 0,
            log_appended_bytes: 0,
            members: voters.chain(learners.iter().map(|id| member(id, false))).collect(),
            log_sync_latency: Arc::<LatencyHistogram>::default(),
        }
    }

    fn said(id: u64) -> pb::IdentifyResponse {
        pb::IdentifyResponse {
            node_id: id,
            incarnation: format!("life-{id}"),
            feature_level: 2,
            api_address: format!("api-{id}"),
            peer_address: format!("peer-{id}"),
            ..Default::default()
        }
    }

    fn add(status: &RaftStatus, said: &pb::IdentifyResponse) -> Result<Add, MembershipError> {
        let candidate = Candidate { peer_address: format!("peer-{}", said.node_id), id: None };
        View { status, silence: SILENCE }.to_add(&candidate, said, 2)
    }

    fn remove(status: &RaftStatus, node: u64) -> Result<Remove, MembershipError> {
        View { status, silence: SILENCE }.to_remove(NodeId(node))
    }

    #[test]
    fn a_node_learns_catches_up_votes_and_is_there_already() {
        let three = status(&[1, 2, 3], &[], &[2, 3]);
        assert_eq!(add(&three, &said(4)), Ok(Add::Learn(named(4))));
        let mut behind = status(&[1, 2, 3], &[4], &[2, 3, 4]);
        behind.last_log_index = 1000 + LAG_MAX + 1;
        assert_eq!(add(&behind, &said(4)), Ok(Add::CatchUp));
        assert_eq!(add(&status(&[1, 2, 3], &[4], &[2, 3]), &said(4)), Ok(Add::CatchUp), "MEMBER-2");
        assert_eq!(add(&status(&[1, 2, 3], &[4], &[2, 3, 4]), &said(4)), Ok(Add::Promote));
        assert_eq!(add(&status(&[1, 2, 3, 4], &[], &[2, 3, 4]), &said(4)), Ok(Add::Already));
    }

    #[test]
    fn a_node_that_must_not_be_added_is_told_why() {
        let three = status(&[1, 2, 3], &[], &[2, 3]);
        let reborn = pb::IdentifyResponse { incarnation: "life-9".into(), ..said(3) };
        assert!(matches!(add(&three, &reborn), Err(MembershipError::IdTaken { .. })), "MEMBER-3");
        let old = pb::IdentifyResponse { feature_level: 1, ..said(4) };
        let too_old = MembershipError::TooOld { node: NodeId(4), level: 1, needed: 2 };
        assert_eq!(add(&three, &old), Err(too_old), "MEMBER-4");
        let other = pb::IdentifyResponse { cluster_id: "d".into(), ..said(4) };
        assert!(matches!(add(&three, &other), Err(MembershipError::OtherCluster { .. })));
        let api = pb::IdentifyResponse { api_address: "api-2".into(), ..said(4) };
        let taken = MembershipError::AddressTaken { address: "api-2".into(), by: NodeId(2) };
        assert_eq!(add(&three, &api), Err(taken));
        let candidate = Candidate { peer_address: "peer-4".into(), id: Some(NodeId(5)) };
        let wrong = View { status: &three, silence: SILENCE }.to_add(&candidate, &said(4), 2);
        assert!(matches!(wrong, Err(MembershipError::OtherNode { .. })));
        let voters: Vec<u64> = (1..=MEMBERS_MAX as u64).collect();
        assert_eq!(add(&status(&voters, &[], &voters), &said(99)), Err(MembershipError::TooMany));
    }

    #[test]
    fn member_1_no_step_loses_the_quorum() {
        let at_risk = |voters, answering, needed| MembershipError::QuorumAtRisk { voters, answering, needed };
        // One of three voters is away. It may be removed, and no other one.
        let three = status(&[1, 2, 3], &[], &[2]);
        assert_eq!(remove(&three, 3), Ok(Remove::DropVoter));
        assert_eq!(remove(&three, 2), Err(at_risk(2, 1, 2)));
        assert_eq!(remove(&three, 1), Err(at_risk(2, 1, 2)), "nobody could lead");
        // Two of five voters are away. Without another one, four voters need three answers and get two.
        let five = status(&[1, 2, 3, 4, 5], &[], &[2, 3]);
        assert_eq!(remove(&five, 2), Err(at_risk(4, 2, 3)));
        assert_eq!(remove(&five, 5), Ok(Remove::DropVoter));
        // The fourth voter joins one that answers and two that do not.
        assert_eq!(add(&status(&[1, 2, 3], &[4], &[4]), &said(4)), Err(at_risk(4, 2, 3)));
    }

    #[test]
    fn removing_is_decided_by_what_the_node_is() {
        let status = status(&[1, 2, 3], &[4], &[2, 3]);
        assert_eq!(remove(&status, 9), Ok(Remove::Already));
        assert_eq!(remove(&status, 4), Ok(Remove::DropLearner));
        assert_eq!(remove(&status, 1), Ok(Remove::HandOver));
        let alone = super::tests::status(&[1], &[4], &[]);
        assert_eq!(remove(&alone, 1), Err(MembershipError::LastVoter { node: NodeId(1) }));
    }
}
