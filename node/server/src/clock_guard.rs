//! Compares this node's clock with the others all the time, and keeps a node with a wrong clock from leading.
//!
//! ```text
//!   every second: ask all members for their time ─► Comparison ─► GuardedClock (this node's time)
//!                                                        └─ leader out by more than the bound: hand over
//! ```
//! - CLOCK-3: a leader whose clock is out hands leadership to a voter whose clock is good, and logs that. If
//!   there is none it leads on, fires nothing early (CLOCK-1), and tries again. If no majority of the clocks
//!   decides which is out, it leads on, too (CLOCK-6).
//! - CLOCK-4: a node begins to lead only after it has compared its clock. The exception is a node that
//!   hears no other clock for 2 s after its election. A node that was cut off before hears from the
//!   others in that time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use belfry_core::State;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::clock::{Comparison, GuardedClock, Jump, Reading};
use crate::raft::{Leadership, MemberStatus, NodeId, RaftStatus, Reach, Replica};

/// Time between two rounds. A jump of a clock is noticed this fast, and a round costs each
/// member one small call.
const PERIOD: Duration = Duration::from_secs(1);
/// Time between two rounds before the first comparison. A node may be elected a moment after it starts.
const FIRST_PERIOD: Duration = Duration::from_millis(100);
/// Longest time for reading a clock. A slower reading is not exact enough.
const READ_TIMEOUT: Duration = Duration::from_millis(500);
/// Time between two tries to hand leadership over. A successful one needs a moment to show.
const HAND_OVER_AGAIN_AFTER: Duration = Duration::from_secs(5);
/// Longest wait of a new leader for its first comparison (CLOCK-4). Members of a release that does not tell
/// its time would otherwise keep it waiting for ever.
const FIRST_COMPARISON_TIMEOUT: Duration = Duration::from_secs(2);

/// The guard of one node's clock.
#[derive(Debug)]
pub(crate) struct ClockGuard {
    /// Knows the members, and asks them for their time.
    pub(crate) replica: Replica,
    /// The clock that the answers hold back.
    pub(crate) clock: Arc<GuardedClock>,
    /// True if no other nodes are configured. Until one is added, the machine's clock is believed (CLOCK-5).
    pub(crate) alone: bool,
}

impl ClockGuard {
    /// Compares the clocks until `stop` is cancelled.
    pub(crate) async fn run(self, stop: CancellationToken) {
        // Stopping loses nothing that the next start needs.
        stop.run_until_cancelled(Box::pin(self.rounds())).await;
    }

    async fn rounds(self) {
        let mut readings = BTreeMap::new();
        let mut said = ClockHealth::Good;
        let mut jump = Jump::None;
        let mut hand_over_at = Instant::now();
        loop {
            if self.is_alone() {
                let logged = self.replica.read(State::dated_at);
                let before =
                    std::mem::replace(&mut jump, self.clock.discipline_alone(Instant::now(), logged));
                say_jump(before, jump);
                tokio::time::sleep(PERIOD).await;
                continue;
            }
            let comparison = self.round(&mut readings).await;
            if let Some(comparison) = &comparison {
                let health = ClockHealth::of(comparison, self.clock.bound());
                health.say(said, comparison, self.clock.bound());
                said = health;
                if health == ClockHealth::Out && self.leads() && Instant::now() >= hand_over_at {
                    self.hand_over(comparison).await;
                    hand_over_at = Instant::now() + HAND_OVER_AGAIN_AFTER;
                }
            }
            tokio::time::sleep(if comparison.is_some() { PERIOD } else { FIRST_PERIOD }).await;
        }
    }

    fn is_alone(&self) -> bool {
        // A node that joins learns only from the membership that it is the only one.
        !self.replica.has_others() && (self.alone || self.replica.status().members.len() == 1)
    }

    fn leads(&self) -> bool {
        matches!(&*self.replica.leadership().borrow(), Leadership::Leader { .. })
    }

    /// Reads all clocks once, and disciplines this one.
    async fn round(&self, readings: &mut BTreeMap<u64, Reading>) -> Option<Comparison> {
        let read = self.replica.read_clocks(READ_TIMEOUT).await;
        readings.extend(read.into_iter().map(|reading| (reading.node, reading)));
        let members = self.replica.status().members;
        readings.retain(|node, _| members.iter().any(|member| member.id.0 == *node));
        let logged = self.replica.read(State::dated_at);
        // Read the clock first. The time between the two readings makes it look behind, never ahead.
        let own = self.clock.raw();
        let now = Instant::now();
        let comparison = Comparison::of(own, now, readings.values().copied())?;
        self.clock.discipline(now, comparison.clone(), logged);
        Some(comparison)
    }

    async fn hand_over(&self, comparison: &Comparison) {
        let Some(to) = successor(&self.replica.status(), comparison, self.clock.bound()) else {
            tracing::error!("no other voter with a trusted clock has answered: this node remains the leader");
            return;
        };
        match self.replica.transfer_leadership(Some(to)).await {
            Ok(to) => tracing::warn!(to = to.0, "handed leadership over because of this node's clock"),
            Err(error) => {
                tracing::error!(%error, "leadership was not handed over in spite of this node's clock")
            }
        }
    }
}

/// Waits until the clock of a node allows it to lead (CLOCK-4).
pub(crate) async fn may_lead(clock: &GuardedClock, leadership: watch::Receiver<Leadership>) {
    tokio::select! {
        biased;
        () = clock.compared() => {}
        () = led_for(leadership, FIRST_COMPARISON_TIMEOUT) => {
            tracing::warn!("no other member reports its time: trusting this node's clock");
        }
    }
}

/// Waits until this node has led for this long, without a break.
async fn led_for(mut leadership: watch::Receiver<Leadership>, long: Duration) {
    let term = |it: &Leadership| match it {
        Leadership::Leader { term } => Some(*term),
        Leadership::Follower { .. } => None,
    };
    loop {
        let elected = leadership.wait_for(|it| term(it).is_some()).await.map(|it| term(&it));
        // The sender ends with the node, and so does every caller that waits here.
        let Ok(led) = elected else { return std::future::pending().await };
        let lost = leadership.wait_for(|it| term(it) != led);
        match tokio::time::timeout(long, lost).await.map(|seen| seen.is_ok()) {
            Err(_elapsed) => return,
            Ok(true) => {}
            Ok(false) => return std::future::pending().await,
        }
    }
}

/// The judgement of this node's clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ClockHealth {
    Good,
    Out,
    /// No majority of the clocks says which one is wrong. Every node then tells the same time, so any may lead.
    Split,
}

impl ClockHealth {
    fn of(comparison: &Comparison, bound: Duration) -> Self {
        match (comparison.is_split(bound), comparison.is_out(bound)) {
            (true, _) => ClockHealth::Split,
            (false, true) => ClockHealth::Out,
            (false, false) => ClockHealth::Good,
        }
    }

    /// Logs the health if it differs from the one before.
    fn say(self, before: Self, comparison: &Comparison, bound: Duration) {
        let (ahead_ms, bound_ms) = (comparison.own_ahead_ms, bound.as_millis());
        match (before, self) {
            (ClockHealth::Good | ClockHealth::Out, ClockHealth::Split) => tracing::error!(
                apart_ms = comparison.latest.0 - comparison.reference.0,
                bound_ms,
                "two clocks differ by more than clock.offset_max, and no third one decides: runs follow the earlier \
                 one, and no timing can start; correct the clocks, or start the nodes that are down"
            ),
            (ClockHealth::Good | ClockHealth::Split, ClockHealth::Out) => tracing::error!(
                ahead_ms,
                bound_ms,
                "this node's clock differs from the others' by more than clock.offset_max: it must not lead; \
                 is its time service running (chronyc tracking, timedatectl)?"
            ),
            (ClockHealth::Out | ClockHealth::Split, ClockHealth::Good) => {
                tracing::info!(ahead_ms, bound_ms, "this node's clock agrees with the others' again");
            }
            (ClockHealth::Good, ClockHealth::Good)
            | (ClockHealth::Out, ClockHealth::Out)
            | (ClockHealth::Split, ClockHealth::Split) => {}
        }
    }
}

/// Logs a change in the clock of a node that is alone.
fn say_jump(before: Jump, now: Jump) {
    match (before, now) {
        (Jump::None | Jump::Lasted(_), Jump::Held(ahead_ms)) => tracing::warn!(
            ahead_ms,
            "this node's clock jumped ahead: it is not trusted until the jump has lasted for clock.jump_held_for; \
             is its time service running (chronyc tracking, timedatectl)?"
        ),
        (_, Jump::Lasted(ahead_ms)) => tracing::warn!(
            ahead_ms,
            "this node's clock stays ahead and is now trusted: the instants that it jumped over count as missed"
        ),
        (Jump::Held(_), Jump::None) => tracing::info!("this node's clock is back where it was"),
        (Jump::Held(_), Jump::Held(_)) | (Jump::None | Jump::Lasted(_), Jump::None) => {}
    }
}

/// The most caught-up of the other voters that have a good clock and answer, or `None`.
fn successor(status: &RaftStatus, comparison: &Comparison, bound: Duration) -> Option<NodeId> {
    let good: Vec<u64> = comparison.within(bound).collect();
    let answers = |member: &&MemberStatus| member.silent_for.is_some_and(|silent| silent <= PERIOD);
    let is_reached =
        status.members.iter().any(|it| it.id == status.node_id && it.api_port.reach() == Reach::Reachable);
    status
        .members
        .iter()
        .filter(|member| member.voter && member.id != status.node_id && good.contains(&member.id.0))
        .filter(answers)
        // An unreachable voter would hand leadership back to a reachable one (REACH-2).
        .filter(|member| !is_reached || member.api_port.reach() != Reach::Unreachable)
        .max_by_key(|member| (member.api_port.reach() != Reach::Unreachable, member.matched_index))
        .map(|member| member.id)
}

#[cfg(test)]
mod tests {
    use belfry_core::UnixMillis;

    use super::*;
    use crate::raft::{ApiPort, Member, Role};

    const BOUND: Duration = Duration::from_millis(500);

    /// Checks the successor when node 1 leads. The others are (id, votes, matched index,
    /// silence in ms, clock).
    fn check(others: &[(u64, bool, u64, u64, i64)], expected: Option<u64>) {
        check_with_ports(others, &[], expected);
    }

    /// Checks the successor while the API ports of the nodes in `closed` cannot be reached.
    fn check_with_ports(others: &[(u64, bool, u64, u64, i64)], closed: &[u64], expected: Option<u64>) {
        let now = Instant::now();
        let readings = others.iter().map(|(node, .., wall)| Reading {
            node: *node,
            wall: UnixMillis(*wall),
            at: now,
            uncertainty: Duration::ZERO,
        });
        let comparison = Comparison::of(UnixMillis(60_000), now, readings).unwrap();
        let member = |(id, voter, matched, silent, _): &(u64, bool, u64, u64, i64)| MemberStatus {
            id: NodeId(*id),
            member: Member::default(),
            voter: *voter,
            matched_index: Some(*matched),
            silent_for: Some(Duration::from_millis(*silent)),
            answers: None,
            round_trip: None,
            api_port: match closed.contains(id) {
                true => ApiPort { unreachable_from: vec![NodeId(9)], ..ApiPort::default() },
                false => ApiPort { reached_from: vec![NodeId(9)], ..ApiPort::default() },
            },
        };
        let status = RaftStatus {
            node_id: NodeId(1),
            cluster_id: None,
            role: Role::Leader,
            term: 1,
            leader: Some(NodeId(1)),
            last_log_index: 9,
            committed_index: 9,
            applied_index: 9,
            checkpoint_index: 0,
            purged_index: 0,
            log_retained_bytes: 0,
            log_appended_bytes: 0,
            members: others.iter().chain(&[(1, true, 9, 0, 60_000)]).map(member).collect(),
            log_sync_latency: Arc::default(),
        };
        assert_eq!(successor(&status, &comparison, BOUND).map(|id| id.0), expected, "{others:?}");
    }

    #[belfry_limit::test(paused)]
    async fn clock_4_the_wait_for_a_comparison_begins_with_the_election() {
        let clock = GuardedClock::new(Arc::new(crate::clock::SystemClock), BOUND, Duration::ZERO);
        let (elect, leadership) = watch::channel(Leadership::Follower { leader: None });
        let waiting = may_lead(&clock, leadership);
        tokio::pin!(waiting);
        let mut waits_for = async |long: Duration| tokio::time::timeout(long, &mut waiting).await.is_err();
        assert!(waits_for(Duration::from_secs(60)).await, "it does not lead: there is time");
        elect.send_replace(Leadership::Leader { term: 1 });
        assert!(waits_for(Duration::from_millis(1_900)).await);
        elect.send_replace(Leadership::Follower { leader: None });
        assert!(waits_for(Duration::from_secs(60)).await);
        elect.send_replace(Leadership::Leader { term: 2 });
        assert!(waits_for(Duration::from_millis(1_900)).await, "from the last election on");
        assert!(!waits_for(Duration::from_millis(200)).await, "nobody tells the time");
    }

    #[belfry_limit::test(paused)]
    async fn clock_4_a_comparison_ends_the_wait() {
        let clock = GuardedClock::new(Arc::new(crate::clock::SystemClock), BOUND, Duration::ZERO);
        let (_elect, leadership) = watch::channel(Leadership::Leader { term: 1 });
        let began = Instant::now();
        let compare = async {
            tokio::time::sleep(Duration::from_millis(300)).await;
            let reading =
                Reading { node: 2, wall: clock.raw(), at: Instant::now(), uncertainty: Duration::ZERO };
            let comparison = Comparison::of(clock.raw(), Instant::now(), [reading]).unwrap();
            clock.discipline(Instant::now(), comparison, None);
        };
        tokio::join!(may_lead(&clock, leadership), compare);
        assert_eq!(began.elapsed().as_millis(), 300);
    }

    #[test]
    fn an_unreachable_voter_succeeds_only_an_unreachable_leader() {
        let others = [(2, true, 8, 10, 0), (3, true, 9, 10, 1)];
        check_with_ports(&others, &[3], Some(2));
        check_with_ports(&others, &[2, 3], None);
        check_with_ports(&others, &[1, 3], Some(2));
        check_with_ports(&others, &[1, 2, 3], Some(3));
    }

    #[test]
    fn leadership_goes_to_the_most_caught_up_voter_with_a_good_clock() {
        check(&[(2, true, 8, 10, 0), (3, true, 9, 10, 1)], Some(3));
        check(&[(2, true, 8, 10, 0), (3, true, 9, 5000, 1)], Some(2));
        check(&[(2, false, 9, 10, 0), (3, true, 7, 10, 1)], Some(3));
        check(&[(2, true, 9, 10, 90_000), (3, true, 7, 10, 59_000), (4, true, 7, 10, 0)], Some(3));
        check(&[(2, true, 9, 10, 90_000), (3, true, 7, 5000, 0)], None);
    }
}
