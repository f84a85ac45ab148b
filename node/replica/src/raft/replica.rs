//! The handle to consensus for the rest of the server: propose, read, watch leadership.
//!
//! - CONFIRM-1 a barrier succeeds only if a quorum has answered requests that were sent after the barrier began.

use std::sync::Arc;
use std::time::Duration;

use belfry_core::{Applied, Command, LogPosition, ScheduleKey, State, UnixMillis};
use bytes::Bytes;
use futures_util::future::join_all;
use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ClientWriteError, ForwardToLeader, LinearizableReadError, RaftError};
use openraft::metrics::WaitError;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::changes::ChangeLog;
use super::checkpoint::Checkpoints;
use super::config::RaftConfig;
use super::effects::Effects;
use super::failure_detector::{self, Answers, DiskTrouble};
use super::fault::{Fault, Faults};
use super::identity::Identity;
use super::joining::Belongs;
use super::leadership::{Leadership, best_successor};
use super::log::RaftLog;
use super::network::Network;
use super::progress::{Progress, Stuck};
use super::proposer::{Haste, WAITING_MAX, Waiting};
use super::reachability::{Ports, Reach};
use super::split_brain::{Lineage, Rivals};
use super::state_machine::Shared;
use super::status::{self, RaftStatus};
use super::types::{LogId, Raft, TypeConfig};
use super::{Member, NodeId};
use crate::clock::Reading;
use crate::codec::{CommandEncoder, encode_command};
use crate::release::Release;

/// Longest wait for a member to identify itself.
pub(super) const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(1);
/// Longest wait of a caller's command for the write before it: the time of a write on busy machines in one data centre.
/// Over a longer distance, writes overlap.
const EDIT_WAIT_MAX: Duration = Duration::from_millis(5);
/// Tries of one handover.
const TRANSFER_TRIES: u32 = 3;
/// Read barriers that may wait. Further callers wait for a place.
pub(super) const BARRIERS_WAITING_MAX: usize = 1 << 16;

/// This node's replica of the state. Clones share it.
#[derive(Clone)]
pub struct Replica {
    pub(super) inner: Arc<Inner>,
}

pub(super) struct Inner {
    pub(super) raft: Raft,
    pub(super) config: Arc<RaftConfig>,
    pub(super) identity: Arc<Identity>,
    pub(super) shared: Arc<Shared>,
    pub(super) checkpoints: Arc<Checkpoints>,
    pub(super) log: RaftLog,
    pub(super) network: Network,
    pub(super) leadership: watch::Receiver<Leadership>,
    pub(super) leadership_changed_at: watch::Receiver<Instant>,
    /// Answers of the other members to this node's questions.
    pub(super) answers: Answers,
    pub(super) ports: Ports,
    pub(super) progress: Progress,
    pub(super) faults: Faults,
    pub(super) belongs: Belongs,
    pub(super) rivals: Rivals,
    /// The queue of the leader's own proposals (PROPOSE-3).
    pub(super) own_proposals: mpsc::Sender<Waiting>,
    pub(super) proposals: mpsc::Sender<Waiting>,
    pub(super) barriers: mpsc::Sender<oneshot::Sender<Result<(), ProposeError>>>,
    pub(super) stopping: CancellationToken,
    pub(super) running: tokio::sync::Mutex<JoinSet<()>>,
    /// Locked while this node changes the members.
    pub(super) changing: Arc<tokio::sync::Mutex<()>>,
    /// Allows one snapshot at a time, because each keeps a whole copy of the state on
    /// the disk while it is saved.
    pub(super) saving: Arc<tokio::sync::Semaphore>,
}

/// The reason why a proposal or a read barrier has no result.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ProposeError {
    /// Another node leads. Nothing was proposed.
    #[error("this node does not lead; {}", leader_text(.leader.as_ref()))]
    NotLeader {
        /// The leader, if it is known.
        leader: Option<(NodeId, Member)>,
    },
    /// The cluster cannot write now: there is an election, or too few nodes answer. Nothing was proposed.
    #[error("no leader can be reached by a quorum right now; try again")]
    NoLeader,
    /// The command was proposed, and its outcome is unknown.
    #[error("it is not known whether the command was applied; ask again with the same request id")]
    OutcomeUnknown,
    /// The command does not fit into a log entry. Nothing was proposed.
    #[error("the command has {bytes} bytes, at most {max} fit; send less at once")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// This node is going down. Nothing was proposed.
    #[error("this node is stopping; ask another one")]
    Stopped,
}

impl ProposeError {
    /// True if the same call may be made again, here or elsewhere, without doing anything twice.
    pub fn is_retryable(&self) -> bool {
        match self {
            // Nothing was proposed. Another node, or a later try, can succeed.
            ProposeError::NotLeader { .. } | ProposeError::NoLeader | ProposeError::Stopped => true,
            // The command may be applied already. Only a request id makes a repetition safe, and
            // only the caller knows if it has one.
            ProposeError::OutcomeUnknown => false,
            // The command stays too large.
            ProposeError::TooLarge { .. } => false,
        }
    }
}

fn leader_text(leader: Option<&(NodeId, Member)>) -> String {
    leader.map_or_else(
        || "the leader is not known".to_owned(),
        |(id, member)| format!("node {id} at {} does", member.api_address),
    )
}

/// An encoded command that is ready to be proposed together with others.
#[derive(Debug)]
pub struct Prepared {
    command: Bytes,
    edited: Option<ScheduleKey>,
}

impl Prepared {
    /// The size of the command in the log.
    pub fn bytes(&self) -> usize {
        self.command.len()
    }
}

/// The answer of a member about the feature level.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemberLevel {
    /// The member.
    pub node: NodeId,
    /// The newest level that its program understands. `None` if it does not answer.
    pub level: Option<u32>,
    /// True if it asks the leader not to raise the level by itself.
    pub holds: bool,
}

/// Commands that may be proposed together.
pub const TOGETHER_MAX: usize = WAITING_MAX;

fn position(id: LogId) -> LogPosition {
    LogPosition { term: id.leader_id.term, index: id.index }
}

/// The reason why leadership was not handed over.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum TransferError {
    /// This node does not lead, so it has nothing to hand over.
    #[error("this node does not lead; {}", leader_text(.leader.as_ref()))]
    NotLeader {
        /// The leader, if it is known.
        leader: Option<(NodeId, Member)>,
    },
    /// No other voter has answered lately.
    #[error("no other voter answers, so leadership cannot be handed over")]
    NoSuccessor,
    /// The requested node has no vote.
    #[error("node {to} is not another voter of this cluster")]
    NotAVoter {
        /// The requested node.
        to: NodeId,
    },
    /// The successor did not take over in time. This node may still lead.
    #[error("node {to} did not take leadership over in time; check which node leads and try again")]
    TimedOut {
        /// The last node that was tried.
        to: NodeId,
    },
    /// This node is going down.
    #[error("this node is stopping")]
    Stopped,
}

impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replica").field("node", &self.inner.config.node_id).finish_non_exhaustive()
    }
}

impl Replica {
    /// Proposes a command and waits until it is committed and applied here. A
    /// rejection is part of the result.
    pub async fn propose(&self, command: &Command) -> Result<(LogPosition, Applied), ProposeError> {
        self.propose_with(command, Haste::AtOnce).await
    }

    /// Proposes a command as [`Replica::propose`] does, before those of callers (PROPOSE-3). It waits for others to share a
    /// write with for as long as `haste` allows. The wait counts towards the time after which its outcome is unknown.
    pub async fn propose_with(
        &self,
        command: &Command,
        haste: Haste,
    ) -> Result<(LogPosition, Applied), ProposeError> {
        let alone = Prepared { command: self.admit(encode_command(command))?, edited: None };
        self.write(&self.inner.own_proposals, vec![alone], haste)
            .await
            .pop()
            .expect("each command has a result")
    }

    /// Encodes a command that will be proposed together with others. A caller with several commands uses one
    /// encoder for all, and drops it before it waits.
    pub fn prepare(&self, encoder: &mut CommandEncoder, command: &Command) -> Result<Prepared, ProposeError> {
        let edited = command.action.edited().cloned();
        Ok(Prepared { command: self.admit(encoder.encode(command))?, edited })
    }

    /// Waits until a proposal of this size may be made. Small ones never wait.
    pub async fn bulk_turn(&self, bytes: usize) -> super::BulkTurn {
        self.inner.shared.bulk.turn(bytes).await
    }

    /// Proposes commands in one write with those of other callers. Each command costs less than with
    /// [`Replica::propose`], but may wait for the group before it. The results are in the order of the
    /// commands. At most [`TOGETHER_MAX`] commands may be given.
    pub async fn propose_together(
        &self,
        commands: Vec<Prepared>,
    ) -> Vec<Result<(LogPosition, Applied), ProposeError>> {
        self.write(&self.inner.proposals, commands, Haste::AfterWrites(Instant::now() + EDIT_WAIT_MAX)).await
    }

    async fn write(
        &self,
        queue: &mpsc::Sender<Waiting>,
        commands: Vec<Prepared>,
        haste: Haste,
    ) -> Vec<Result<(LogPosition, Applied), ProposeError>> {
        // PROPOSE-1
        let mut results = vec![Err(ProposeError::OutcomeUnknown); commands.len()];
        let (answer, mut answers) = mpsc::unbounded_channel();
        let write = async {
            let Ok(places) = queue.reserve_many(commands.len()).await else {
                results.fill(Err(ProposeError::Stopped));
                return;
            };
            for (number, (place, Prepared { command, edited })) in places.zip(commands).enumerate() {
                place.send(Waiting { command, edited, haste, number, answer: answer.clone() });
            }
            drop(answer);
            while let Some((number, written)) = answers.recv().await {
                results[number] = match written {
                    Ok((id, applied)) => Ok((position(id), applied)),
                    Err(error) => Err(self.not_written(error)),
                };
            }
        };
        // After a timeout, return the results that are known.
        let _ = tokio::time::timeout(self.inner.config.propose_timeout, write).await;
        results
    }

    /// Refuses a command that cannot become a log entry.
    fn admit(&self, encoded: Bytes) -> Result<Bytes, ProposeError> {
        let (bytes, max) = (encoded.len(), self.inner.config.command_bytes_max);
        if bytes > max {
            return Err(ProposeError::TooLarge { bytes, max });
        }
        if self.inner.has_stopped() {
            return Err(ProposeError::Stopped);
        }
        // RIVAL-1. The published leadership follows only a moment later.
        if self.inner.rivals.stands_down() {
            return Err(ProposeError::NoLeader);
        }
        Ok(encoded)
    }

    fn not_written(&self, error: ClientWriteError<TypeConfig>) -> ProposeError {
        match error {
            ClientWriteError::ForwardToLeader(forward) => self.inner.not_leader(&forward),
            // The next leader may have committed the entry before this one dropped it.
            ClientWriteError::LogEntryDiscarded(_) => ProposeError::OutcomeUnknown,
            error
            @ (ClientWriteError::ChangeMembershipError(_) | ClientWriteError::PreconditionFailed(_)) => {
                unreachable!("a command neither changes members nor has a precondition: {error}")
            }
        }
    }

    /// Waits until everything acknowledged before this call is applied here, and this node is known to lead.
    /// [`Replica::read`] is linearizable afterwards.
    pub async fn read_barrier(&self) -> Result<(), ProposeError> {
        let (answer, answered) = oneshot::channel();
        self.inner.barriers.send(answer).await.map_err(|_| ProposeError::Stopped)?;
        answered.await.unwrap_or(Err(ProposeError::Stopped))
    }

    /// Reads the applied state. Keep it short: log entries wait for it.
    pub fn read<R>(&self, read: impl FnOnce(&State) -> R) -> R {
        self.inner.shared.read(read)
    }

    /// Reads the applied state together with its position, for example to compare digests.
    pub fn read_at<R>(&self, read: impl FnOnce(LogPosition, &State) -> R) -> R {
        self.inner.shared.read_at(read)
    }

    /// The loads of snapshots, during which the state is empty.
    pub fn loads(&self) -> &super::Loads {
        &self.inner.shared.loads
    }

    /// The leadership, as this node knows it, and every change of it.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.clone()
    }

    /// The time of the last change of [`Self::leadership`]. It is set before that change shows.
    pub fn leadership_changed_at(&self) -> watch::Receiver<Instant> {
        self.inner.leadership_changed_at.clone()
    }

    /// The position up to which this node has applied the log, and every change of it.
    pub fn applied(&self) -> watch::Receiver<LogPosition> {
        self.inner.shared.watch_applied()
    }

    /// The effects that the state machine asks for while the log is applied.
    pub fn effects(&self) -> Arc<Effects> {
        self.inner.shared.effects()
    }

    /// Recent changes of the state, as this node applied them.
    pub fn changes(&self) -> Arc<ChangeLog> {
        self.inner.shared.changes()
    }

    /// The id of this node.
    pub fn node_id(&self) -> NodeId {
        self.inner.config.node_id
    }

    /// The id of the cluster, once this node belongs to one.
    pub fn cluster_id(&self) -> Option<String> {
        self.inner.identity.cluster()
    }

    /// The troubles of a member's disk, as far as this node knows them.
    pub fn disk(&self, node: NodeId) -> DiskTrouble {
        let Inner { config, answers, log, .. } = &*self.inner;
        if node == self.node_id() {
            DiskTrouble { low_bytes: config.low_disk_bytes(), slow_sync: log.slow_sync() }
        } else {
            answers.disk(node.0)
        }
    }

    /// The release of a member, as far as this node knows it.
    pub fn release(&self, node: NodeId) -> Release {
        if node == self.node_id() { Release::own() } else { self.inner.answers.release(node.0) }
    }

    /// The settings of a member that must be equal on all nodes. Empty if it has not told them since this node started.
    pub fn settings(&self, node: NodeId) -> Arc<std::collections::BTreeMap<String, String>> {
        let Inner { config, answers, .. } = &*self.inner;
        if node == self.node_id() { config.settings.clone() } else { answers.settings(node.0) }
    }

    /// The [settings](Self::settings) of each other member.
    pub fn other_settings(&self) -> Vec<Arc<std::collections::BTreeMap<String, String>>> {
        self.inner.others().into_iter().map(|(node, _)| self.inner.answers.settings(node)).collect()
    }

    /// The current status of this replica.
    pub fn status(&self) -> RaftStatus {
        let inner = &self.inner;
        let read = status::read(
            &inner.raft,
            &inner.config,
            &inner.answers,
            &inner.ports,
            inner.log.sync_latency().clone(),
        );
        RaftStatus {
            cluster_id: inner.identity.cluster(),
            log_retained_bytes: inner.log.port().state().retained_bytes,
            log_appended_bytes: inner.log.appended_bytes(),
            // openraft's own number lags a moment behind.
            applied_index: inner.shared.applied().map_or(0, |id| id.index),
            checkpoint_index: inner.checkpoints.index(),
            leader: inner.known_leader(),
            ..read
        }
    }

    /// The node that would lead after [`Replica::transfer_leadership`].
    pub fn successor(&self, to: Option<NodeId>) -> Result<NodeId, TransferError> {
        let inner = &self.inner;
        inner.may_transfer(to)?;
        let best = || inner.best_successor();
        to.or_else(best).ok_or(TransferError::NoSuccessor)
    }

    /// Hands leadership to `to`, or to the most caught-up voter that answered just now.
    /// Waits until the new leader is seen.
    pub async fn transfer_leadership(&self, to: Option<NodeId>) -> Result<NodeId, TransferError> {
        let inner = &self.inner;
        inner.may_transfer(to)?;
        if to == Some(inner.config.node_id) {
            // This node leads already. The caller may be asking again after a lost answer.
            return Ok(inner.config.node_id);
        }
        let mut last = None;
        for _ in 0..TRANSFER_TRIES {
            let Some(target) = to.or_else(|| inner.best_successor()) else {
                continue;
            };
            last = Some(target);
            inner.raft.trigger().transfer_leader(target.0).await.map_err(|_| TransferError::Stopped)?;
            let me = inner.config.node_id.0;
            let wait = inner.raft.wait(Some(inner.config.transfer_timeout / TRANSFER_TRIES));
            let seen = move |metrics: &openraft::RaftMetrics<_>| {
                metrics.current_leader.is_some_and(|leader| leader != me)
            };
            match wait.metrics(seen, "leadership handed over").await {
                Ok(metrics) => return Ok(metrics.current_leader.map_or(target, NodeId)),
                Err(WaitError::ShuttingDown) => return Err(TransferError::Stopped),
                Err(WaitError::Timeout(..)) => {
                    tracing::warn!(to = target.0, "leadership was not taken over in time, trying again");
                }
            }
        }
        Err(last.map_or(TransferError::NoSuccessor, |to| TransferError::TimedOut { to }))
    }

    /// Asks each member which feature level it understands. This node comes first.
    pub async fn member_levels(&self) -> Vec<MemberLevel> {
        let inner = &self.inner;
        let ask = async |(node, address): (u64, String)| {
            let answer = inner.network.identify(&address, IDENTIFY_TIMEOUT).await.ok();
            let answer = answer.filter(|answer| answer.node_id == node);
            let holds = answer.as_ref().is_some_and(|answer| answer.holds_feature_level);
            MemberLevel { node: NodeId(node), level: answer.map(|answer| answer.feature_level), holds }
        };
        let level = Some(belfry_core::FEATURE_LEVEL);
        let own = MemberLevel { node: self.node_id(), level, holds: self.holds_feature_level() };
        [own].into_iter().chain(join_all(inner.others().into_iter().map(ask)).await).collect()
    }

    /// True if this node asks the leader not to raise the feature level by itself.
    pub fn holds_feature_level(&self) -> bool {
        self.inner.config.holds_feature_level
    }

    /// The term of an entry of this node's log. `None` if the log does not have that entry, or has dropped it.
    pub async fn term_of(&self, index: u64) -> Option<u64> {
        let found = self.inner.raft.with_raft_state(move |state| state.log_ids.get(index)).await;
        Some(found.ok()??.leader_id.term)
    }

    /// The time in which a member's certificate for callers is valid, as far as this node knows it.
    pub fn certificate(&self, node: NodeId) -> Option<std::ops::Range<UnixMillis>> {
        let Inner { config, answers, .. } = &*self.inner;
        if node == self.node_id() { config.dialer.certificate() } else { answers.certificate(node.0) }
    }

    /// The clocks of the other members that answer within `timeout`. A member of a release that
    /// does not tell its time is left out.
    pub async fn read_clocks(&self, timeout: Duration) -> Vec<Reading> {
        let inner = &self.inner;
        let read = async |(node, address): (u64, String)| {
            let asked_at = Instant::now();
            let answer = inner.network.identify(&address, timeout).await.ok();
            let answer = answer.inspect(|answer| inner.rivals.note(&address, answer));
            let answer = answer.filter(|answer| answer.node_id == node);
            let round_trip = asked_at.elapsed();
            inner.answers.note(node, answer.as_ref().map(|_| round_trip));
            if inner.answers.has_become_slow(node, failure_detector::round_trip_max(&inner.config)) {
                tracing::warn!(
                    node,
                    ?round_trip,
                    "a member answers too slowly for a leader to last: raise raft.election_min_ms above the round \
                     trip, and raft.election_max_ms above twice the round trip"
                );
            }
            inner.ports.note(node, answer.as_ref().map(|it| it.api_reached.clone()).unwrap_or_default());
            let answer = answer?;
            let slow_sync = answer.slow_sync_ms.map(Duration::from_millis);
            inner.answers.note_disk(node, DiskTrouble { low_bytes: answer.low_disk_bytes, slow_sync });
            inner.answers.note_release(node, Release { version: answer.version, commit: answer.commit });
            inner.answers.note_settings(node, answer.settings.into_iter().collect());
            let certificate = answer.certificate_start_unix_ms.zip(answer.certificate_end_unix_ms);
            inner
                .answers
                .note_certificate(node, certificate.map(|(start, end)| UnixMillis(start)..UnixMillis(end)));
            let uncertainty = round_trip / 2;
            let wall = UnixMillis(answer.clock_unix_ms);
            (answer.clock_unix_ms != 0).then_some(Reading {
                node,
                wall,
                at: asked_at + uncertainty,
                uncertainty,
            })
        };
        join_all(inner.others().into_iter().map(read)).await.into_iter().flatten().collect()
    }

    /// True if this node knows other members.
    pub fn has_others(&self) -> bool {
        !self.inner.others().is_empty()
    }

    /// True if this node is a member, as far as it can know. A node that joins by itself is none before
    /// the leader has said that it votes.
    pub fn belongs(&self) -> bool {
        self.inner.belongs.get()
    }

    /// The place of this node's cluster in its line of restores.
    pub fn lineage(&self) -> Lineage {
        Lineage::own(&self.inner.identity, &self.inner.shared)
    }

    /// The reason why this node stands down for a second cluster, and every change of it.
    pub fn standing_down(&self) -> watch::Receiver<Option<String>> {
        self.inner.rivals.reason()
    }

    /// The number of entries that are committed and not applied here, as far as this node has heard.
    pub fn entries_behind(&self) -> u64 {
        self.inner.progress.behind()
    }

    /// The way in which this node does not keep up with the log, if it does not.
    pub fn stuck(&self) -> Option<Stuck> {
        self.inner.progress.stuck()
    }

    /// Ends this node with a fault, unless it has one already.
    pub fn fail(&self, fault: Fault) {
        self.inner.faults.raise(fault);
    }

    /// The fault that ended this node's part in the cluster, if there was one.
    pub fn fault(&self) -> Option<Fault> {
        self.inner.faults.get()
    }

    /// Waits for the fault that ends this node. The daemon then exits.
    pub async fn fatal(&self) -> Fault {
        self.inner.faults.first().await
    }

    /// Leaves consensus: ends the streams to peers, makes the stores durable and closes them. Hand over
    /// leadership first. A second call does nothing.
    pub async fn shutdown(&self) {
        let inner = &self.inner;
        inner.stopping.cancel();
        if let Err(error) = inner.raft.shutdown().await {
            tracing::error!(%error, "consensus did not shut down cleanly");
        }
        let mut running = inner.running.lock().await;
        while running.join_next().await.is_some() {}
        inner.faults.end();
        let log = inner.log.port().clone();
        let log_closed = inner.checkpoints.offload().run(move || {
            log.close();
            Ok(())
        });
        let log_closed = log_closed.await;
        // The next start reads a checkpoint faster than it applies the log again.
        if log_closed.is_ok()
            && inner.faults.get().is_none()
            && inner.shared.applied().is_some()
            && let Err(error) = inner.checkpoints.save(&inner.shared).await
        {
            tracing::warn!(%error, "the last changes are only in the log: the next start takes longer");
        }
        if let Err(error) = log_closed.and(inner.checkpoints.clone().close().await) {
            tracing::error!(%error, "the stores were not closed cleanly");
        }
        // The task of a closing connection can hold the replica a little longer.
        inner.identity.port.release();
    }
}

impl Inner {
    /// The other members, with the addresses of their peer ports.
    fn others(&self) -> Vec<(u64, String)> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.membership().nodes();
        members
            .filter(|(id, _)| **id != self.config.node_id.0)
            .map(|(id, member)| (*id, self.config.peer_address(*id, member)))
            .collect()
    }

    /// The best voter to hand over to. A voter with an unreachable API port comes last.
    fn best_successor(&self) -> Option<NodeId> {
        let may_be_reached = |node| self.ports.of(node).reach() != Reach::Unreachable;
        best_successor(&self.raft, self.config.election_timeout_max, may_be_reached)
    }

    fn has_stopped(&self) -> bool {
        self.stopping.is_cancelled() || self.raft.metrics().borrow_watched().running_state.is_err()
    }

    fn known_leader(&self) -> Option<NodeId> {
        match &*self.leadership.borrow() {
            Leadership::Leader { .. } => Some(self.config.node_id),
            Leadership::Follower { leader } => leader.as_ref().map(|(id, _)| *id),
        }
    }

    pub(super) fn not_leader(&self, forward: &ForwardToLeader<TypeConfig>) -> ProposeError {
        let me = self.config.node_id.0;
        match (forward.leader_id, &forward.leader_node) {
            (Some(id), Some(member)) if id != me => {
                let member = self.config.with_known_addresses(id, member);
                ProposeError::NotLeader { leader: Some((NodeId(id), member)) }
            }
            // No leader is known, or it is this node and has no quorum.
            (Some(_) | None, _) => ProposeError::NoLeader,
        }
    }

    fn may_transfer(&self, to: Option<NodeId>) -> Result<(), TransferError> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        if metrics.running_state.is_err() {
            return Err(TransferError::Stopped);
        }
        if metrics.current_leader != Some(metrics.id) {
            let leader = match &*self.leadership.borrow() {
                Leadership::Follower { leader } => leader.clone(),
                Leadership::Leader { .. } => None,
            };
            return Err(TransferError::NotLeader { leader });
        }
        let mut voters = metrics.membership_config.membership().voter_ids();
        match to {
            Some(to) if !voters.any(|voter| voter == to.0) => Err(TransferError::NotAVoter { to }),
            None if voters.all(|voter| voter == metrics.id) => Err(TransferError::NoSuccessor),
            Some(_) | None => Ok(()),
        }
    }

    /// Answers read barriers. One round to a quorum serves all callers that came before it began.
    pub(super) async fn serve_barriers(
        self: Arc<Self>,
        mut asked: mpsc::Receiver<oneshot::Sender<Result<(), ProposeError>>>,
    ) {
        let mut waiting = Vec::new();
        while asked.recv_many(&mut waiting, BARRIERS_WAITING_MAX).await > 0 {
            let result = self.barrier().await;
            for answer in waiting.drain(..) {
                // The caller may have given up.
                answer.send(result.clone()).ok();
            }
        }
    }

    async fn barrier(&self) -> Result<(), ProposeError> {
        // CONFIRM-1. A lease would be cheaper, but is not safe across restarts and jumps of the clock.
        let barrier = self.raft.ensure_linearizable(ReadPolicy::ReadIndex);
        match tokio::time::timeout(self.config.propose_timeout, barrier).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)))) => {
                Err(self.not_leader(&forward))
            }
            Ok(Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)))) | Err(_) => {
                Err(ProposeError::NoLeader)
            }
            Ok(Err(RaftError::Fatal(_))) => Err(ProposeError::Stopped),
        }
    }
}
