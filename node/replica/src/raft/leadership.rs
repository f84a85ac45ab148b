//! Publishes the leader, once other parts can rely on it.
//!
//! - LEAD-1 `Leader` is published only after a quorum acknowledged this leader in this term,
//!   and after everything committed before is applied here. So the leader's own work sees all
//!   that came before, and can write.
//! - LEAD-2 `Leader` is taken back when the term ends, when the node stops, and when no quorum has answered
//!   for the time of a lease.
//! - LEAD-3 a follower names a leader only while it hears from it (SILENCE-1). Otherwise it would forward
//!   calls to a leader that is out of reach, and a node that is cut off would seem ready.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;
use openraft::{Instant as _, ReadPolicy, ServerState};
use tokio::sync::watch;
use tokio::time::Instant;

use super::config::RaftConfig;
use super::failure_detector::{self, Answers, Changes, Heard, SilentMembers};
use super::fault::{Fault, Faults};
use super::joining::Belongs;
use super::split_brain::Rivals;
use super::types::{Raft, TypeConfig};
use super::{Member, NodeId};

/// The leadership, as this node knows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Leadership {
    /// This node leads. It can write, and has applied everything that was committed before its term.
    Leader {
        /// Its term.
        term: u64,
    },
    /// This node does not lead.
    Follower {
        /// The leader, if it is known.
        leader: Option<(NodeId, Member)>,
    },
}

impl fmt::Display for Leadership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Leadership::Leader { term } => write!(f, "this node leads, in term {term}"),
            Leadership::Follower { leader: Some((id, member)) } => write!(f, "node {id} leads, at {member}"),
            Leadership::Follower { leader: None } => f.write_str("no leader is known"),
        }
    }
}

pub(super) struct LeadershipWatch {
    pub(super) raft: Raft,
    pub(super) config: Arc<RaftConfig>,
    pub(super) faults: Faults,
    pub(super) heard: Heard,
    pub(super) answers: Answers,
    pub(super) belongs: Belongs,
    pub(super) rivals: Rivals,
    pub(super) published: watch::Sender<Leadership>,
    pub(super) changed_at: watch::Sender<Instant>,
}

/// Time between two questions whether openraft's core is still there.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// A question to openraft's core that has no answer yet.
type Question<'a> = BoxFuture<'a, Result<(), Fatal<TypeConfig>>>;

/// The view of openraft's core.
struct Seen {
    term: u64,
    leads: bool,
    leader: Option<(NodeId, Member)>,
    /// True if this node is a member. `None` while no members are known.
    member: Option<bool>,
}

impl LeadershipWatch {
    /// Publishes changes until the core ends, and reports why it ended.
    pub(super) async fn run(self) {
        let mut changes = self.raft.server_metrics();
        let mut was_member = false;
        let mut silent = SilentMembers::default();
        let (mut asked, mut asked_at) = (None, Instant::now());
        loop {
            let seen = self.look();
            match seen.member {
                Some(true) => was_member = self.belongs.get(),
                // A learner may see an older membership while it joins. Only a node
                // that was a member can be removed.
                Some(false) if was_member => {
                    self.faults.raise(Fault::Removed { node: self.config.node_id.0 })
                }
                Some(false) | None => {}
            }
            let leadership = self.judge(seen).await;
            let changed = self.published.send_if_modified(|published| {
                let changed = *published != leadership;
                if changed {
                    self.changed_at.send_replace(Instant::now());
                }
                *published = leadership.clone();
                changed
            });
            if changed {
                tracing::info!(node = self.config.node_id.0, "{leadership}");
            }
            // A lease ends by time alone, so look again even if nothing changes: every third heartbeat, and more often
            // when the lease is about to end or there is no leader.
            let beat = self.config.heartbeat_interval;
            let pause = match leadership {
                Leadership::Leader { .. } => {
                    self.say_who_is_silent(&mut silent);
                    self.lease_left().unwrap_or_default().clamp(beat, 3 * beat)
                }
                Leadership::Follower { leader: None } => {
                    self.say_who_is_away(&mut silent);
                    beat
                }
                Leadership::Follower { leader: Some(_) } => {
                    silent.forget();
                    3 * beat
                }
            };
            let look_again = tokio::time::timeout(pause, changes.changed());
            if let Ok(Err(_core_ended)) = look_again.await {
                break;
            }
            if self.running_state().is_err() {
                break;
            }
            if asked.is_some() || asked_at.elapsed() >= ASK_EVERY {
                asked_at = Instant::now();
                if self.has_ended(&mut asked).await {
                    break;
                }
            }
        }
        self.published.send_replace(Leadership::Follower { leader: None });
        // A core that panicked leaves its last metrics unchanged. It reports the panic only when it is asked.
        let ended = match self.running_state() {
            Ok(()) => self.raft.with_raft_state(|_| ()).await,
            ended => ended,
        };
        match ended {
            Ok(()) | Err(Fatal::Stopped) => {}
            Err(Fatal::StorageError(error)) => self.faults.raise(Fault::Storage(error.to_string())),
            Err(Fatal::Panicked) => self.faults.raise(Fault::Consensus("it panicked".to_owned())),
        }
    }

    /// True if the core cannot answer any more. A busy core answers late, which is no end. Keep the question
    /// until then, because openraft logs an error for an answer without a receiver.
    async fn has_ended<'a>(&'a self, asked: &mut Option<Question<'a>>) -> bool {
        let question = asked.get_or_insert_with(|| Box::pin(self.raft.with_raft_state(|_| ())));
        let answered = tokio::time::timeout(self.config.heartbeat_interval, question).await;
        if answered.is_ok() {
            *asked = None;
        }
        matches!(answered, Ok(Err(_)))
    }

    fn running_state(&self) -> Result<(), Fatal<TypeConfig>> {
        self.raft.metrics().borrow_watched().running_state.clone()
    }

    fn look(&self) -> Seen {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let term = metrics.vote.leader_id.term;
        let heard =
            |id: &u64| *id == metrics.id || self.heard.within(term, failure_detector::bound(&self.config));
        let leader = metrics.current_leader.filter(heard).and_then(|id| {
            let member = membership.get_node(&id)?;
            Some((NodeId(id), self.config.with_known_addresses(id, member)))
        });
        let me = self.config.node_id.0;
        Seen {
            term,
            leads: metrics.state == ServerState::Leader,
            leader,
            member: membership.nodes().next().is_some().then(|| membership.get_node(&me).is_some()),
        }
    }

    async fn judge(&self, seen: Seen) -> Leadership {
        // RIVAL-1.
        if self.rivals.stands_down() {
            return Leadership::Follower { leader: None };
        }
        if !seen.leads {
            let leader = seen.leader.filter(|(id, _)| *id != self.config.node_id);
            return Leadership::Follower { leader };
        }
        let leading = Leadership::Leader { term: seen.term };
        let confirmed = if *self.published.borrow() == leading {
            // LEAD-2. The metrics may be behind on a busy machine: ask the quorum before giving up.
            self.lease_left().is_some() || self.barrier().await
        } else {
            // LEAD-1.
            self.barrier().await && {
                let now = self.look();
                now.leads && now.term == seen.term
            }
        };
        if confirmed { leading } else { Leadership::Follower { leader: None } }
    }

    async fn barrier(&self) -> bool {
        let barrier = self.raft.ensure_linearizable(ReadPolicy::ReadIndex);
        matches!(tokio::time::timeout(self.config.election_timeout_max, barrier).await, Ok(Ok(_)))
    }

    /// Without a leader, every voter logs the members that do not answer, because
    /// these may prevent an election.
    fn say_who_is_away(&self, silent: &mut SilentMembers) {
        let metrics = self.raft.server_metrics();
        let voters: Vec<u64> = metrics.borrow_watched().membership_config.membership().voter_ids().collect();
        if !voters.contains(&self.config.node_id.0) {
            return;
        }
        let others = voters.into_iter().filter(|id| *id != self.config.node_id.0);
        let answered = others.map(|id| (id, self.answers.ago(id)));
        let changes = silent.update(answered, Answers::AWAY_AFTER, |id| self.is_back(id));
        for node in &changes.fell_silent {
            tracing::warn!(
                node,
                "there is no leader, and this member does not answer: is it running, and is its peer address reachable?"
            );
        }
        say_who_is_back(&changes);
    }

    fn is_back(&self, node: u64) -> bool {
        self.answers.answers(node) == Some(true)
    }

    fn say_who_is_silent(&self, silent: &mut SilentMembers) {
        let acked = self.raft.metrics().borrow_watched().heartbeat.clone().unwrap_or_default();
        let others = acked.into_iter().filter(|(id, _)| *id != self.config.node_id.0);
        let answered = others.map(|(id, at)| (id, silent_for(at)));
        let changes = silent.update(answered, failure_detector::bound(&self.config), |id| self.is_back(id));
        for node in &changes.fell_silent {
            tracing::warn!(
                node,
                "a member does not answer: is it running, and is its peer address reachable?"
            );
        }
        say_who_is_back(&changes);
    }

    /// The time until no quorum has answered for the time of a lease. `None` if that is so now.
    fn lease_left(&self) -> Option<Duration> {
        let confirmed_at = self.raft.metrics().borrow_watched().last_quorum_acked;
        self.config.election_timeout_max.checked_sub(silent_for(confirmed_at)?)
    }
}

fn say_who_is_back(changes: &Changes) {
    for node in &changes.came_back {
        tracing::info!(node, "a member answers again");
    }
}

/// The voter to hand leadership to: the most caught-up one among those that answered just now. A dead
/// successor would leave the cluster without a leader for an election timeout. Preferred voters come before all others.
pub(super) fn best_successor(
    raft: &Raft,
    fresh: Duration,
    is_preferred: impl Fn(u64) -> bool,
) -> Option<NodeId> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let acked = metrics.heartbeat.as_ref()?;
    let answered =
        |id: &u64| acked.get(id).cloned().flatten().is_some_and(|at| at.into_inner().elapsed() <= fresh);
    let replication = metrics.replication.as_ref()?;
    let voters: Vec<u64> = metrics.membership_config.membership().voter_ids().collect();
    replication
        .iter()
        .filter(|(id, _)| **id != metrics.id && voters.contains(id) && answered(id))
        .max_by_key(|(id, matched)| (is_preferred(**id), matched.as_ref().map(|id| id.index)))
        .map(|(id, _)| NodeId(*id))
}

/// The time since a member last answered this leader.
pub(super) fn silent_for(at: Option<openraft::alias::SerdeInstantOf<TypeConfig>>) -> Option<Duration> {
    at.map(|at| at.into_inner().elapsed())
}
