//! Finds API ports that cannot be reached, and moves leadership away from them. Elections hear only the peer port.
//!
//! ```text
//!   each node dials the others' API ports ─► tells the results on its peer port ─► the leader counts, and hands over
//! ```
//! - REACH-1 a port is unreachable if more members fail to reach it than reach it. Members of a release that does not
//!   dial count for neither side.
//! - REACH-2 a leader with such a port hands over, but only to a voter that is known to be reachable. So it stays if all
//!   nodes have the trouble.
//! - REACH-3 a result needs several equal dials in a row, and one other dial withdraws it. So trouble that begins or
//!   ends on all nodes at once shows no node as better than another.
//! - REACH-4 a node pauses ever longer between its hand-overs, because overload follows the leader.
//! - REACH-5 a leader at its limit of connections stays. Its callers do reach it, and would fill the next leader, too.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::leadership::best_successor;
use super::{Leadership, MemberStatus, NodeId, Replica};

/// Time between two dials, and the longest wait for a near member. It allows for a lost first packet, which TCP sends
/// again after a second.
const DIAL_EVERY: Duration = Duration::from_millis(1500);
/// Round trips of a dial: TCP, TLS, the answer, and one to spare.
const DIAL_ROUND_TRIPS: u32 = 4;
/// Equal dials in a row that make a result (REACH-3).
const STREAK: u32 = 3;
/// Time between two looks of the leader. Members are asked for their results as often.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The first and the longest pause between two hand-overs of a node (REACH-4).
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// Time within which the members withdraw the results that a full port gave them (REACH-5).
const FULL_FOR: Duration = Duration::from_secs(5);

/// The results of one node: true for each member whose API port it reaches, false for each that it does not.
pub(super) type Results = BTreeMap<u64, bool>;

/// The verdict on an API port.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reach {
    /// More members fail to reach it than reach it.
    Unreachable,
    /// No member has a result.
    Unknown,
    /// At least half of the members with a result reach it.
    Reachable,
}

/// The results of all members about one API port.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct ApiPort {
    /// The members that reach it.
    pub reached_from: Vec<NodeId>,
    /// The members that do not.
    pub unreachable_from: Vec<NodeId>,
}

impl ApiPort {
    /// Judges the port (REACH-1).
    pub fn reach(&self) -> Reach {
        if self.unreachable_from.len() > self.reached_from.len() {
            Reach::Unreachable
        } else if self.reached_from.is_empty() {
            Reach::Unknown
        } else {
            Reach::Reachable
        }
    }
}

/// The last results of each member, including this node. Clones share them.
#[derive(Clone, Default, Debug)]
pub(super) struct Ports(Arc<Mutex<BTreeMap<u64, Results>>>);

impl Ports {
    pub(super) fn note(&self, from: u64, results: Results) {
        self.lock().insert(from, results);
    }

    pub(super) fn results_of(&self, from: u64) -> Results {
        self.lock().get(&from).cloned().unwrap_or_default()
    }

    pub(super) fn of(&self, node: u64) -> ApiPort {
        let all = self.lock();
        let with = |result: bool| {
            let same = all.iter().filter(|(_, results)| results.get(&node) == Some(&result));
            same.map(|(from, _)| NodeId(*from)).collect()
        };
        ApiPort { reached_from: with(true), unreachable_from: with(false) }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Results>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Dials the API ports of the members that answer on their peer ports.
pub(super) async fn dial(replica: Replica) {
    let inner = &replica.inner;
    let mut streaks = BTreeMap::<u64, Streak>::new();
    loop {
        let next_at = Instant::now() + DIAL_EVERY;
        let mut members = replica.status().members;
        inner.ports.lock().retain(|from, _| members.iter().any(|member| member.id.0 == *from));
        members.retain(|member| member.answers == Some(true));
        streaks.retain(|node, _| members.iter().any(|member| member.id.0 == *node));
        let reached = join_all(members.iter().map(|member| is_reached(&replica, member))).await;
        for (member, is_reached) in members.iter().zip(reached) {
            let streak = streaks.entry(member.id.0).or_default();
            let before = std::mem::replace(streak, streak.after(is_reached));
            say_change(member, before, *streak);
        }
        let results = streaks.iter().filter_map(|(node, streak)| Some((*node, streak.result()?)));
        inner.ports.note(replica.node_id().0, results.collect());
        sleep_until(next_at).await;
    }
}

async fn is_reached(replica: &Replica, member: &MemberStatus) -> bool {
    let patience = DIAL_EVERY + member.round_trip.unwrap_or_default() * DIAL_ROUND_TRIPS;
    let probe = replica.inner.config.dialer.probe(&member.member.api_address);
    matches!(timeout(patience, probe).await, Ok(Ok(())))
}

fn say_change(member: &MemberStatus, before: Streak, now: Streak) {
    let (node, address) = (member.id.0, &member.member.api_address);
    match (before.result() == Some(false), now.result() == Some(false)) {
        (false, true) => tracing::warn!(
            node,
            address,
            "a member runs, but its API port cannot be reached: check the address and the firewalls"
        ),
        (true, false) => tracing::info!(node, address, "the API port of a member can be reached again"),
        (false, false) | (true, true) => {}
    }
}

/// Hands leadership over while this node's API port is unreachable (REACH-2).
pub(super) async fn guard(replica: Replica) {
    let mut leadership = replica.leadership();
    let mut pauses = Pauses::default();
    let mut had_successor = false;
    let mut overflows = 0;
    let mut full_until = Instant::now();
    while leadership.wait_for(|now| matches!(now, Leadership::Leader { .. })).await.is_ok() {
        sleep(LOOK_EVERY).await;
        let counted = replica.inner.config.api_overflows.load(Ordering::Relaxed);
        if counted > overflows {
            overflows = counted;
            full_until = Instant::now() + FULL_FOR;
        }
        let successor = if Instant::now() < full_until { None } else { needed_successor(&replica) };
        // Wait for a second look: the results of a member may be a second old.
        let is_confirmed = std::mem::replace(&mut had_successor, successor.is_some());
        if is_confirmed && successor.is_some() && pauses.admit(Instant::now()) {
            had_successor = false;
            match replica.transfer_leadership(successor).await {
                Ok(to) => tracing::warn!(
                    to = to.0,
                    "handed leadership over, because this node's API port cannot be reached"
                ),
                Err(error) => tracing::error!(%error, "this node leads, and its API port cannot be reached"),
            }
        }
    }
}

fn needed_successor(replica: &Replica) -> Option<NodeId> {
    let inner = &replica.inner;
    if inner.ports.of(replica.node_id().0).reach() != Reach::Unreachable {
        return None;
    }
    let is_reachable = |node| inner.ports.of(node).reach() == Reach::Reachable;
    best_successor(&inner.raft, inner.config.election_timeout_max, is_reachable)
        .filter(|best| is_reachable(best.0))
}

/// The last dials of one port that ended alike (REACH-3).
#[derive(Clone, Copy, Default, Debug)]
struct Streak {
    is_reached: bool,
    dials: u32,
}

impl Streak {
    fn after(self, is_reached: bool) -> Self {
        let dials = if is_reached == self.is_reached { self.dials.saturating_add(1) } else { 1 };
        Self { is_reached, dials }
    }

    fn result(self) -> Option<bool> {
        (self.dials >= STREAK).then_some(self.is_reached)
    }
}

/// The last hand-over, and the pause after it (REACH-4).
#[derive(Default, Debug)]
struct Pauses(Option<(Instant, Duration)>);

impl Pauses {
    /// Returns true and counts a hand-over, unless the pause still lasts.
    fn admit(&mut self, now: Instant) -> bool {
        let pause = match self.0 {
            Some((at, pause)) if now < at + pause => return false,
            Some((at, pause)) if now < at + pause + PAUSE_MAX => (2 * pause).min(PAUSE_MAX),
            Some(_) | None => PAUSE_MIN,
        };
        self.0 = Some((now, pause));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reach_1_most_results_decide_and_an_older_release_has_none() {
        for (results, expected) in [
            ([Some(false), Some(false)], Reach::Unreachable),
            ([Some(false), None], Reach::Unreachable),
            ([Some(false), Some(true)], Reach::Reachable),
            ([Some(true), None], Reach::Reachable),
            ([None, None], Reach::Unknown),
        ] {
            let ports = Ports::default();
            for (from, result) in (2..).zip(results) {
                ports.note(from, result.map(|result| (1, result)).into_iter().collect());
            }
            assert_eq!(ports.of(1).reach(), expected, "{results:?}");
        }
    }

    #[test]
    fn reach_3_one_dial_withdraws_a_result_and_three_make_one() {
        let mut streak = Streak::default();
        let results = [true, true, true, false, true, false, false, false, true].map(|is_reached| {
            streak = streak.after(is_reached);
            streak.result()
        });
        assert_eq!(results, [None, None, Some(true), None, None, None, None, Some(false), None]);
    }

    #[test]
    fn reach_4_hand_overs_become_rare_until_a_calm_time_has_passed() {
        let (start, mut pauses) = (Instant::now(), Pauses::default());
        let seconds = (0..2000).chain(4000..4020);
        let admitted: Vec<_> =
            seconds.filter(|second| pauses.admit(start + Duration::from_secs(*second))).collect();
        assert_eq!(admitted, [0, 10, 30, 70, 150, 310, 630, 1230, 1830, 4000, 4010]);
    }
}
