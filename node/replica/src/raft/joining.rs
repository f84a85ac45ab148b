//! Lets a node become a member by itself, without an id from an operator (`cluster.join`).
//!
//! ```text
//!  start ──► ask the nodes of `join` ─► all answer, and none has a cluster ─► the first of them founds it
//!        ▲                           └► one has a cluster ─► Join, to the leader ─► this node votes ─► done
//!        └────────────────────────────── not yet ◄───────────────────────────────┘
//! ```
//! - JOIN-1 a cluster is founded once: by the first node of `join`, with an empty store, after all of them
//!   said that they belong to none, and only if no member of another cluster called this address meanwhile.
//!   So a founder that lost its disk joins the cluster instead of founding a second one.
//! - JOIN-2 a new disk is a new member. The leader removes the member whose address the new one
//!   has taken, if enough of the others answer (MEMBER-1): the old disk is gone, because
//!   another node answers at its address.
//! - JOIN-3 a removal holds until the next start of the removed node. A node that was added since
//!   its start is not added once more.
//! - JOIN-4 nodes of one `join` belong to one cluster. A node that finds two leaves out those that a
//!   restore has replaced (RIVAL-1). If several are left, it goes on only if its own has the most nodes.
//!   Otherwise it stands down, and names two of them.
//!
//! A node that lost its disk has forgotten its votes. So an id belongs to one disk, and calls between nodes name
//! both.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use belfry_internal as pb;
use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};

use super::bootstrap::{self, ROUND, SAY_EVERY_ROUNDS};
use super::config::RaftConfig;
use super::failure_detector;
use super::fault::{Fault, Faults};
use super::identity::Identity;
use super::leadership::Leadership;
use super::members::{Candidate, Intent, MembershipError, Step};
use super::network::Network;
use super::replica::{IDENTIFY_TIMEOUT, ProposeError, Replica};
use super::split_brain::{Lineage, Rivals};
use super::types::Raft;
use super::{Member, NodeId};

/// Nodes that may wait for the leader to take their next step. Further nodes are told to ask again.
pub(super) const ASKING_MAX: usize = 16;
/// Longest wait for one step. A learner takes a moment to catch up, and a membership change has two entries.
const STEP_TIMEOUT: Duration = Duration::from_secs(15);

/// The request of a node that joins, with a way to answer it.
pub(super) type Asking = (pb::JoinRequest, oneshot::Sender<Result<Taken, MembershipError>>);
/// A step that was taken, with the log index of the membership after it.
pub(super) type Taken = (Step, u64);

/// An address, with the answer of the node there.
type Identified = (String, Option<pb::IdentifyResponse>);

/// Set once this node has been a voter under a leader since its start. From then on a
/// membership without it is a removal.
#[derive(Clone, Default, Debug)]
pub(super) struct Belongs(Arc<AtomicBool>);

impl Belongs {
    /// Set from the start on a node that does not join by itself: a membership without it counts at once.
    pub(super) fn from_the_start(config: &RaftConfig) -> Self {
        Self(Arc::new(AtomicBool::new(config.join.is_empty())))
    }

    pub(super) fn get(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }

    fn set(&self) {
        self.0.store(true, Ordering::Release);
    }
}

pub(super) struct Joining {
    pub(super) config: Arc<RaftConfig>,
    pub(super) identity: Arc<Identity>,
    pub(super) raft: Raft,
    pub(super) network: Network,
    pub(super) leadership: watch::Receiver<Leadership>,
    pub(super) faults: Faults,
    pub(super) belongs: Belongs,
    pub(super) rivals: Rivals,
}

/// The next step after a round of questions.
#[derive(Clone, PartialEq, Eq, Debug)]
enum JoinStep {
    Found(BTreeMap<u64, Member>),
    /// The nodes at these addresses belong to a cluster.
    Ask(Vec<String>),
    Wait(String),
    /// Two clusters answer, and this node cannot choose.
    Undecided(String),
}

impl Joining {
    /// Returns once the leader has said that this node votes.
    pub(super) async fn run(self) {
        let (began, mut was_added) = (Instant::now(), false);
        for round in 0_u32.. {
            let answers = self.identify_all().await;
            let answer = self.take_a_step(&answers, began, was_added).await;
            let is_refused = answer.is_err();
            was_added |= answer.is_ok();
            let reason = match answer {
                Ok(answer) if answer.removed => {
                    return self.faults.raise(Fault::Removed { node: self.config.node_id.0 });
                }
                Ok(answer) if self.is_in(&answer) => return self.belongs.set(),
                Ok(answer) if answer.voter => "it is a member, and does not hear the leader yet".to_owned(),
                Ok(_) => "it catches up with the others".to_owned(),
                Err(reason) => reason,
            };
            if round % SAY_EVERY_ROUNDS == SAY_EVERY_ROUNDS / 4 {
                match if is_refused { self.obstacle(&answers).await } else { None } {
                    Some(reason) => tracing::warn!(reason, "waiting to join a cluster"),
                    None => tracing::info!(reason, "waiting to join a cluster"),
                }
            }
            sleep(ROUND).await;
        }
    }

    async fn identify_all(&self) -> Vec<Identified> {
        let asked = self.addresses().into_iter().map(async |address| {
            let answer = self.network.identify(&address, IDENTIFY_TIMEOUT).await.ok();
            let answer = answer.inspect(|answer| self.rivals.note(&address, answer));
            let other = answer.as_ref().filter(|answer| answer.node_id != self.config.node_id.0);
            if let Some((other, cluster)) = other.zip(self.identity.cluster()) {
                let found = (other.node_id, other.peer_address.as_str());
                self.config.moves.notice(&self.network, &self.raft, &cluster, found).await;
            }
            (address, answer)
        });
        join_all(asked).await
    }

    /// A cause of the wait that only an operator can remove.
    async fn obstacle(&self, answers: &[Identified]) -> Option<String> {
        let silent = answers.iter().filter(|(_, answer)| answer.is_none());
        let probed = silent.map(async |(address, _)| {
            let mismatch = self.config.dialer.key_mismatch(address).await?;
            Some(format!("the node at {address} {mismatch}"))
        });
        join_all(probed).await.into_iter().flatten().next().or_else(|| lost_majority(answers))
    }

    /// True if the leader counts this node among the voters, and this node's own log does, too.
    fn is_in(&self, answer: &pb::JoinResponse) -> bool {
        let known = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.log_id().as_ref().map_or(0, |id| id.index)
        };
        // `votes` takes the lock of the metrics again. Taking it twice at once would
        // block consensus for ever.
        answer.voter && known >= answer.membership_index && self.votes()
    }

    /// True if this node hears a leader, and votes in the last membership that it knows.
    fn votes(&self) -> bool {
        let hears = match &*self.leadership.borrow() {
            Leadership::Leader { .. } => true,
            Leadership::Follower { leader } => leader.is_some(),
        };
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let mut voters = metrics.membership_config.membership().voter_ids();
        hears && voters.any(|id| id == self.config.node_id.0)
    }

    /// Founds the cluster, or asks the leader to let this node in and returns the
    /// answer. An error is the reason to wait.
    async fn take_a_step(
        &self,
        answers: &[Identified],
        began: Instant,
        was_added: bool,
    ) -> Result<pb::JoinResponse, String> {
        let is_new = !self.raft.is_initialized().await.unwrap_or(true);
        let verdict = judge(&self.config, &self.identity.incarnation, is_new, answers);
        self.rivals.note_undecided(match &verdict {
            JoinStep::Undecided(reason) => Some(reason.clone()),
            JoinStep::Found(_) | JoinStep::Ask(_) | JoinStep::Wait(_) => None,
        });
        if let Some(reason) = self.rivals.reason().borrow().clone() {
            return Err(reason);
        }
        match verdict {
            JoinStep::Found(_) if began.elapsed() < failure_detector::bound(&self.config) => {
                Err("waiting in case an existing cluster contacts this node".to_owned())
            }
            JoinStep::Found(members) => match self.identity.called_by() {
                Some(cluster) => Err(format!(
                    "members of cluster {cluster} call this address, and cluster.join names none of them: add one"
                )),
                None => {
                    self.reach(&members).await?;
                    bootstrap::found(&self.identity, &self.raft, &self.faults, members).await;
                    Err("the cluster begins".to_owned())
                }
            },
            JoinStep::Ask(addresses) => self.ask(addresses, was_added).await,
            JoinStep::Wait(reason) | JoinStep::Undecided(reason) => Err(reason),
        }
    }

    /// Checks that each founder answers at the address that it names, because the
    /// others will know it by that address.
    async fn reach(&self, founders: &BTreeMap<u64, Member>) -> Result<(), String> {
        let asked = founders.values().map(async |founder| {
            let address = &founder.peer_address;
            let answer = self.network.identify(address, IDENTIFY_TIMEOUT).await.ok();
            let is_it = answer.is_some_and(|answer| answer.incarnation == founder.incarnation);
            let refusal = || format!("a node says that others reach it at {address}, and it does not answer there: check its node.host");
            is_it.then_some(()).ok_or_else(refusal)
        });
        join_all(asked).await.into_iter().collect()
    }

    /// The addresses of `join`, in their order, then those of the other members that this node knows.
    fn addresses(&self) -> Vec<String> {
        let mut addresses = self.config.join.clone();
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        for (id, member) in metrics.membership_config.membership().nodes() {
            if *id != self.config.node_id.0 && !addresses.contains(&member.peer_address) {
                addresses.push(member.peer_address.clone());
            }
        }
        addresses
    }

    async fn ask(&self, addresses: Vec<String>, was_added: bool) -> Result<pb::JoinResponse, String> {
        let peer_address = own_address(&self.config).to_owned();
        let request = pb::JoinRequest { node_id: self.config.node_id.0, peer_address, was_added };
        let mut refusal = "the cluster has no leader: a majority of its members must be up".to_owned();
        for address in addresses {
            let mut asked = address;
            let mut answer = self.network.join(&asked, request.clone(), STEP_TIMEOUT).await;
            if let Ok(hint) = &answer
                && !hint.leader_address.is_empty()
            {
                asked = hint.leader_address.clone();
                answer = self.network.join(&asked, request.clone(), STEP_TIMEOUT).await;
            }
            refusal = match answer {
                Ok(answer) if answer.leader_address.is_empty() => return Ok(answer),
                // The leader has changed meanwhile.
                Ok(_) => continue,
                // The leader's release does not know this call, but this node is a member already.
                Err(status) if status.code() == Code::Unimplemented && self.votes() => {
                    return Ok(pb::JoinResponse { voter: true, ..Default::default() });
                }
                Err(status) if status.code() == Code::Unimplemented => format!(
                    "{asked} runs a release without automatic joins: upgrade it, or use `belfry cluster add {}`",
                    request.peer_address
                ),
                Err(status) => format!("{asked} answers: {}", status.message()),
            };
        }
        Err(refusal)
    }
}

fn own_address(config: &RaftConfig) -> &str {
    config.initial_members.get(&config.node_id).map_or("", |addresses| &addresses.peer)
}

/// Decides the next step from the answers (JOIN-1, JOIN-4).
fn judge(config: &RaftConfig, incarnation: &str, is_new: bool, answers: &[Identified]) -> JoinStep {
    // A node that belongs to a cluster may lead it. Then it asks itself.
    let founded = answers.iter().filter_map(|(address, answer)| {
        let answer = answer.as_ref().filter(|answer| answer.initialized)?;
        (!is_new || answer.incarnation != incarnation).then_some((address.as_str(), answer))
    });
    let founded: Vec<_> = founded.collect();
    if !founded.is_empty() {
        return choose(incarnation, &founded);
    }
    if !is_new {
        return JoinStep::Wait("no member of the cluster answers".to_owned());
    }
    let mut members = BTreeMap::new();
    for (address, answer) in answers {
        let Some(answer) = answer else { return JoinStep::Wait(format!("{address} does not answer")) };
        let member = Member {
            api_address: answer.api_address.clone(),
            peer_address: answer.peer_address.clone(),
            incarnation: answer.incarnation.clone(),
        };
        members.insert(answer.node_id, member);
    }
    if members.len() < answers.len() {
        return JoinStep::Wait(
            "two nodes of cluster.join have the same id: empty the data folder of one".to_owned(),
        );
    }
    let founder = answers.first().and_then(|(_, answer)| answer.as_ref());
    if founder.is_none_or(|founder| founder.incarnation != incarnation) {
        let first = config.join.first().map_or("", String::as_str);
        return JoinStep::Wait(format!("{first}, the first of cluster.join, founds the cluster"));
    }
    if !config.bootstrap {
        return JoinStep::Wait("cluster.bootstrap is off on this node, the first of cluster.join".to_owned());
    }
    JoinStep::Found(members)
}

/// The reason to wait if so many voters were replaced by empty nodes that the rest can elect no leader.
fn lost_majority(answers: &[Identified]) -> Option<String> {
    let answers = || answers.iter().filter_map(|(_, answer)| answer.as_ref());
    let applied =
        |answer: &&pb::IdentifyResponse| Some(answer.applied_membership.as_ref()?.log_id.as_ref()?.index);
    let membership =
        answers().filter(|answer| answer.initialized).max_by_key(applied)?.membership.as_ref()?;
    let voters = &membership.configs.first()?.ids;
    let is_lost = |member: &&pb::Member| {
        answers().any(|answer| {
            answer.peer_address == member.peer_address && answer.incarnation != member.incarnation
        })
    };
    let lost = voters.iter().filter_map(|id| membership.members.get(id)).filter(is_lost);
    let lost: Vec<_> = lost.map(|member| member.peer_address.as_str()).collect();
    (lost.len() * 2 >= voters.len().max(1)).then(|| {
        format!(
            "{} of {} voters came back without their data ({}), so no leader can be elected: put their data folders \
             back, or see \"A lost majority\" in docs/disaster-recovery.md",
            lost.len(),
            voters.len(),
            lost.join(", ")
        )
    })
}

/// Chooses the cluster to ask among the nodes that belong to one (JOIN-4).
fn choose(incarnation: &str, founded: &[(&str, &pb::IdentifyResponse)]) -> JoinStep {
    let lineages: Vec<_> = founded.iter().map(|(_, answer)| Lineage::of(answer)).collect();
    let mut clusters = BTreeMap::<&str, Vec<String>>::new();
    for ((address, _), lineage) in founded.iter().zip(&lineages) {
        // A node that has just joined does not know the lineage of its cluster yet, so any member speaks for all.
        let mut members = lineages.iter().filter(|member| member.cluster == lineage.cluster);
        if !members.any(|member| lineages.iter().any(|other| other.replaces(member))) {
            clusters.entry(&lineage.cluster).or_default().push((*address).to_owned());
        }
    }
    let own = founded.iter().find(|(_, answer)| answer.incarnation == incarnation);
    let is_own = |cluster: &str| own.is_some_and(|(_, own)| own.cluster_id == cluster);
    let mut clusters: Vec<_> = clusters.into_iter().collect();
    clusters.sort_by_key(|(_, addresses)| std::cmp::Reverse(addresses.len()));
    match &clusters[..] {
        [] => JoinStep::Wait("the nodes do not agree on the origin of their clusters yet".to_owned()),
        [(_, addresses)] => JoinStep::Ask(addresses.clone()),
        [(cluster, most), (_, fewer), ..] if is_own(cluster) && most.len() > fewer.len() => {
            JoinStep::Ask(most.clone())
        }
        [(cluster, first), (its, other), ..] => JoinStep::Undecided(format!(
            "{} belongs to cluster {cluster}, and {} to cluster {its}: empty the data folders of those that should join the other cluster",
            first[0], other[0]
        )),
    }
}

/// Takes the steps that nodes ask for, one after the other (MEMBER-5).
pub(super) async fn serve(replica: Replica, mut asking: mpsc::Receiver<Asking>) {
    while let Some((request, answer)) = asking.recv().await {
        if !answer.is_closed() {
            let step = replica.let_in(request).await;
            // The node may have given up.
            answer.send(step.map(|step| (step, replica.membership_index()))).ok();
        }
    }
}

/// The answer to a node that asked for a step.
pub(super) fn answer(step: Result<Taken, MembershipError>) -> Result<pb::JoinResponse, Status> {
    match step {
        Ok((step, membership_index)) => {
            Ok(pb::JoinResponse { voter: step.voter, membership_index, ..Default::default() })
        }
        Err(MembershipError::Propose(ProposeError::NotLeader { leader: Some((_, leader)) })) => {
            Ok(pb::JoinResponse { leader_address: leader.peer_address, ..Default::default() })
        }
        Err(MembershipError::Removed { .. }) => Ok(pb::JoinResponse { removed: true, ..Default::default() }),
        Err(error @ MembershipError::Propose(_)) => Err(Status::unavailable(error.to_string())),
        Err(error) => Err(Status::failed_precondition(error.to_string())),
    }
}

impl Replica {
    /// Takes the next step towards making the asking node a voter (JOIN-2).
    async fn let_in(&self, request: pb::JoinRequest) -> Result<Step, MembershipError> {
        let (node, peer_address) = (NodeId(request.node_id), request.peer_address);
        let is_member = self.status().members.iter().any(|member| member.id == node);
        if let Some(cluster) = self.cluster_id()
            && node != self.node_id()
            && !self.leads()
        {
            // The election may need the vote of the asking node.
            let inner = &self.inner;
            inner.config.moves.notice(&inner.network, &inner.raft, &cluster, (node.0, &peer_address)).await;
        }
        if request.was_added && !is_member && self.leads() {
            return Err(MembershipError::Removed { node });
        }
        let candidate = Candidate { peer_address: peer_address.clone(), id: Some(node) };
        match self.add_member(&candidate, Intent::Validate).await {
            Err(MembershipError::AddressTaken { address, by }) if address == peer_address => {
                tracing::info!(
                    former = by.0,
                    node = node.0,
                    address,
                    "a node came back without its data: it replaces its old membership"
                );
                self.remove_member(by, Intent::Act).await?;
            }
            Ok(_) => self.follow(node, &peer_address).await?,
            Err(error) => return Err(error),
        }
        self.advance_member(&candidate, Intent::Act, is_member).await
    }
}

#[cfg(test)]
mod tests {
    use super::super::Addresses;
    use super::*;

    const JOIN: [&str; 3] = ["a:1", "b:1", "c:1"];

    fn config(own: &str) -> RaftConfig {
        let addresses = Addresses { api: own.replace(":1", ":0"), peer: own.to_owned() };
        let members = BTreeMap::from([(NodeId(7), addresses)]);
        RaftConfig {
            join: JOIN.map(str::to_owned).to_vec(),
            ..RaftConfig::new(NodeId(7), members, "snapshots".into())
        }
    }

    fn answers() -> Vec<(String, Option<pb::IdentifyResponse>)> {
        let answer = |(id, address): (u64, &str)| {
            let answer = pb::IdentifyResponse {
                node_id: id,
                incarnation: format!("life-{address}"),
                peer_address: address.to_owned(),
                ..Default::default()
            };
            (address.to_owned(), Some(answer))
        };
        (10..).zip(JOIN).map(answer).collect()
    }

    fn waits(verdict: &JoinStep, why: &str) {
        assert!(
            matches!(verdict, JoinStep::Wait(reason) | JoinStep::Undecided(reason) if reason.contains(why)),
            "{verdict:?}"
        );
    }

    #[test]
    fn join_1_only_the_first_founds_and_only_when_all_are_empty() {
        let JoinStep::Found(members) = judge(&config("a:1"), "life-a:1", true, &answers()) else {
            panic!("not founded")
        };
        assert_eq!(members.keys().copied().collect::<Vec<_>>(), [10, 11, 12]);
        waits(&judge(&config("b:1"), "life-b:1", true, &answers()), "a:1, the first of cluster.join");
        waits(&judge(&config("d:1"), "life-d:1", true, &answers()), "a:1, the first of cluster.join");
        waits(
            &judge(&RaftConfig { bootstrap: false, ..config("a:1") }, "life-a:1", true, &answers()),
            "is off",
        );

        let mut one_is_away = answers();
        one_is_away[2].1 = None;
        waits(&judge(&config("a:1"), "life-a:1", true, &one_is_away), "c:1 does not answer");

        let mut one_belongs = answers();
        one_belongs[2].1.as_mut().unwrap().initialized = true;
        one_belongs[1].1 = None;
        let ask = JoinStep::Ask(vec!["c:1".to_owned()]);
        assert_eq!(judge(&config("a:1"), "life-a:1", true, &one_belongs), ask);
        waits(&judge(&config("c:1"), "life-c:1", false, &answers()), "no member of the cluster answers");
    }

    #[test]
    fn join_4_a_node_that_finds_two_clusters_names_both() {
        let mut two_clusters = answers();
        for (_, answer) in &mut two_clusters {
            let answer = answer.as_mut().unwrap();
            (answer.initialized, answer.cluster_id) = (true, format!("of {}", answer.peer_address));
        }
        let verdict = judge(&config("b:1"), "life-b:1", false, &two_clusters);
        waits(&verdict, "a:1 belongs to cluster of a:1, and b:1 to cluster of b:1");
    }

    /// The verdict of the node at `own`, where the nodes of `JOIN` are of these clusters.
    fn among(own: &str, clusters: [(&str, Option<(&str, i64)>); 3]) -> JoinStep {
        let answers = JOIN.into_iter().zip(clusters).map(|(address, (cluster, restored))| {
            let answer = super::super::split_brain::tests::answer(cluster, restored);
            (address.to_owned(), Some(pb::IdentifyResponse { incarnation: address.to_owned(), ..answer }))
        });
        judge(&config(own), own, false, &answers.collect::<Vec<_>>())
    }

    #[test]
    fn join_4_one_stray_node_stops_only_itself() {
        let one_stray = [("stray", None), ("good", None), ("good", None)];
        assert_eq!(among("b:1", one_stray), JoinStep::Ask(vec!["b:1".into(), "c:1".into()]));
        assert!(matches!(among("a:1", one_stray), JoinStep::Undecided(_)));
    }

    #[test]
    fn join_4_the_nodes_of_a_replaced_cluster_do_not_count() {
        let restored = ("new", Some(("old", 10)));
        let ask = JoinStep::Ask(vec!["a:1".into()]);
        assert_eq!(among("a:1", [restored, ("old", None), ("old", None)]), ask);
        assert_eq!(among("b:1", [restored, ("", None), ("old", None)]), ask);
    }

    #[test]
    fn two_nodes_with_one_id_found_nothing() {
        let mut twins = answers();
        twins[1].1.as_mut().unwrap().node_id = 10;
        waits(&judge(&config("a:1"), "life-a:1", true, &twins), "the same id");
    }
}
