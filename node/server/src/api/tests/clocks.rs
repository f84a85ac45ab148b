//! Three nodes with clocks that are moved: leadership changes, and no instant fires early (CLOCK-1, CLOCK-3).
//! A node that was away for a day catches up.

use std::time::Duration;

use belfry_core::RunId;

use super::*;
use crate::config::Listen;
use crate::node::Listeners;

async fn three() -> Vec<Alone> {
    three_with(|_| {}, || {}).await
}

/// Starts three nodes with a changed configuration, and calls `started` after each.
pub(super) async fn three_with(tune: impl Fn(&mut Config), mut started: impl FnMut()) -> Vec<Alone> {
    let mut nodes = Vec::new();
    for id in 1..=3 {
        let mut node = one_of_three(id);
        tune(&mut node.config);
        nodes.push(node.start().await);
        started();
    }
    nodes
}

/// A member of a new cluster in memory.
pub(super) fn one_of_three(id: u8) -> Stopped {
    let (machine, mut config) = Machine::new(id);
    config.cluster.bootstrap = true;
    config.cluster.members = (1..=3).map(machine::member).collect();
    Stopped { clock: Arc::new(ShiftedClock::new(true_clock())), config, machine }
}

/// Waits for a leader other than `not`.
pub(super) async fn leader(nodes: &[Alone], not: Option<usize>) -> usize {
    let candidates = nodes.iter().enumerate().filter(|(index, _)| Some(*index) != not);
    let waits = candidates.map(|(index, clocked)| {
        Box::pin(async move {
            let mut leadership = clocked.node.replica().leadership();
            leadership.wait_for(|now| matches!(now, Leadership::Leader { .. })).await.unwrap();
            index
        })
    });
    futures_util::future::select_all(waits).await.0
}

/// Waits until a node has made `count` rows of the schedule `ticks`.
pub(super) async fn rows(clocked: &Alone, count: usize) {
    let mut applied = clocked.node.replica().applied();
    while clocked.node.replica().read(State::run_count) < count {
        applied.changed().await.unwrap();
    }
}

pub(super) async fn every_second(clocked: &Alone) {
    every(clocked, 1).await;
}

async fn every_hour(clocked: &Alone) {
    every(clocked, 3600).await;
}

async fn every(clocked: &Alone, seconds: i64) {
    let every = Some(prost_types::Duration { seconds, nanos: 0 });
    let interval = pb::Interval { every, ..Default::default() };
    let timing = pb::Timing {
        include: vec![pb::Rule { rule: Some(pb::rule::Rule::Interval(interval)) }],
        ..Default::default()
    };
    let schedule = pb::Schedule { timing: Some(timing), ..schedule() };
    let request = pb::CreateScheduleRequest { schedule: Some(schedule), ..creation("team", "ticks") };
    ScheduleServiceClient::new(clocked.channel.clone()).create_schedule(request).await.unwrap();
}

/// Fails if an instant has its row before its time.
fn nothing_early(clocked: &Alone) {
    const BOUND: Duration = Duration::from_millis(500);
    let latest = true_clock().now().plus(BOUND);
    clocked.node.replica().read(|state| {
        let newest = state.runs_from(RunId::default()).map(|run| run.nominal_at).max();
        assert!(newest <= Some(latest), "a row of {newest:?} at {latest:?}");
    });
}

/// Moves the leader's clock. Another node takes over, instants still get their rows, and none gets one early.
async fn check(step_ms: i64) {
    let nodes = three().await;
    let first = leader(&nodes, None).await;
    every_second(&nodes[first]).await;
    rows(&nodes[first], 1).await;
    nodes[first].clock.step_ms(step_ms);
    let second = leader(&nodes, Some(first)).await;
    nothing_early(&nodes[second]);
    let before = nodes[second].node.replica().read(State::run_count);
    rows(&nodes[second], before + 2).await;
    nothing_early(&nodes[second]);
    for clocked in nodes {
        clocked.node.stop(Handover::Skip).await;
    }
}

#[belfry_limit::test(paused)]
async fn a_leader_whose_clock_jumps_ahead_fires_nothing_early_and_hands_over() {
    check(3_600_000).await;
}

#[belfry_limit::test(paused)]
async fn a_leader_whose_clock_falls_behind_hands_over() {
    check(-3_600_000).await;
}

/// A day passes hour by hour while a follower is away. It comes back to the same state.
#[belfry_limit::test(paused)]
async fn a_follower_that_was_away_for_a_day_catches_up() {
    const HOUR_MS: i64 = 3_600_000;
    let mut nodes = three().await;
    let first = leader(&nodes, None).await;
    every_hour(&nodes[first]).await;
    let away = nodes.remove((first + 1) % 3).halt().await;
    for _ in 0..24 {
        let leads = leader(&nodes, None).await;
        let before = nodes[leads].node.replica().read(State::run_count);
        nodes.iter().for_each(|clocked| clocked.clock.step_ms(HOUR_MS));
        rows(&nodes[leads], before + 1).await;
    }

    away.clock.step_ms(24 * HOUR_MS);
    let back = away.start().await;
    let leads = leader(&nodes, None).await;
    let at = |node: &Node| node.replica().read_at(|position, state| (position, state.digest()));
    // Read both until they stand at the same entry, because the leader goes on in between.
    let (here, there) = tokio::time::timeout(Duration::from_secs(60), async {
        loop {
            let ((here, digest), (there, digest_of_leader)) = (at(&back.node), at(&nodes[leads].node));
            if here == there {
                return (digest, digest_of_leader);
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await
    .unwrap();
    assert_eq!(here, there, "APPLY-1");
    assert!(back.replica().read(State::run_count) >= 24);
    back.stop().await;
    for clocked in nodes {
        clocked.node.stop(Handover::Skip).await;
    }
}

/// Everything still runs, so both can wait.
#[belfry_limit::test(paused)]
async fn a_node_that_is_away_and_a_wrong_clock_need_somebody() {
    use pb::concern::Cause;
    let mut nodes = three().await;
    let first = leader(&nodes, None).await;
    let (leads, off) = (nodes[first].config.node.id, nodes[(first + 1) % 3].config.node.id);
    nodes[(first + 1) % 3].clock.step_ms(5_000);
    let away = nodes.remove((first + 2) % 3).halt().await;
    let expected = [(Cause::NodeAway, away.config.node.id.to_string()), (Cause::ClockOff, off.to_string())];
    let leading = nodes.iter().find(|clocked| clocked.config.node.id == leads).unwrap();
    let mut runs = RunServiceClient::new(leading.channel.clone());
    let told = tokio::time::timeout(Duration::from_secs(60), async {
        loop {
            let request = pb::GetAttentionRequest { parent: "namespaces/-".into(), ..Default::default() };
            rest().await;
            // Leadership may be moving.
            let Ok(answer) = runs.get_attention(request).await else { continue };
            let concerns = answer.into_inner().concerns;
            if concerns.iter().map(|one| (one.cause(), one.subject.clone())).eq(expected.clone()) {
                return concerns;
            }
        }
    })
    .await
    .unwrap();
    assert!(told.iter().all(|concern| concern.can_wait));
    assert!(told[0].text.ends_with("nothing fires if another one fails"), "{}", told[0].text);
    for clocked in nodes {
        clocked.node.stop(Handover::Skip).await;
    }
}

/// CLOCK-2: the schedule is created before the leader has noticed the jump, or handed over.
#[belfry_limit::test(paused)]
async fn a_leader_whose_clock_is_behind_makes_no_row_before_a_schedule_existed() {
    let nodes = three().await;
    let first = &nodes[leader(&nodes, None).await];
    let mut cluster = ClusterServiceClient::new(first.channel.clone());
    let mut clocks_known = async || {
        let status = cluster.get_cluster_status(pb::GetClusterStatusRequest {}).await.unwrap().into_inner();
        status.nodes.iter().filter(|node| node.clock_ahead_ms.is_some()).count()
    };
    while clocks_known().await < 3 {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    first.clock.step_ms(-7_200_000);
    let asked_at = true_clock().now();
    every_second(first).await;
    rows(first, 1).await;
    let oldest =
        first.node.replica().read(|state| state.runs_from(RunId::default()).map(|run| run.nominal_at).min());
    assert!(
        oldest >= Some(asked_at.minus(Duration::from_secs(1))),
        "a row of {oldest:?}, asked at {asked_at:?}"
    );
    for clocked in nodes {
        clocked.node.stop(Handover::Skip).await;
    }
}

#[belfry_limit::test(paused)]
async fn clock_6_two_clocks_that_disagree_start_no_timing_until_the_third_is_back() {
    const NAME: &str = "namespaces/team/schedules/ticks";
    let nodes = three().await;
    let first = &nodes[leader(&nodes, None).await];
    first.node.upgraded().await;
    let created_at = true_clock().now();
    every_hour(first).await;
    // A node takes the date of the log from the entries that it has applied, once a second.
    for clocked in &nodes {
        clocked.until(|state| state.schedule_count() == 1).await;
    }
    let mut sites = Vec::new();
    for clocked in nodes {
        sites.push(clocked.halt().await);
    }
    sites[0].clock.step_ms(-7_200_000);
    let mut nodes = vec![sites.remove(0).start().await, sites.remove(0).start().await];
    let leads = leader(&nodes, None).await;
    let mut schedules = nodes[leads].schedules();
    let refused = schedules.create_schedule(creation("team", "new")).await.unwrap_err();
    assert!(refused.message().contains("does not know the time"), "{refused:?}");
    // A pause starts nothing, so it is taken. Its date is not before the log.
    let pause = pb::PauseScheduleRequest { name: NAME.into(), reason: "clocks".into(), ..Default::default() };
    schedules.pause_schedule(pause).await.unwrap();
    let dated_at = nodes[leads].node.replica().read(State::dated_at);
    assert!(dated_at >= Some(created_at), "{dated_at:?} after {created_at:?}");

    nodes.push(sites.remove(0).start().await);
    let request = pb::CreateScheduleRequest { request_id: "once".into(), ..creation("team", "new") };
    while let Err(refused) = schedules.create_schedule(request.clone()).await {
        assert_eq!(refused.code(), Code::Unavailable);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    for clocked in nodes {
        clocked.node.stop(Handover::Skip).await;
    }
}

#[belfry_limit::test(threads = 2)]
async fn clock_6_a_lone_node_that_joins_starts_no_timing_while_its_clock_is_set_back() {
    let (data, any) = (tempfile::tempdir().unwrap(), || "127.0.0.1:0".to_owned());
    let listen = Listen { api: any(), peer: any(), admin: any(), web: String::new() };
    let mut config = Config { listen, ..Config::default() };
    let listeners = Listeners::bind(&config).await.unwrap();
    let [api, peer, _] = listeners.addresses().unwrap().map(|address| address.to_string());
    (config.node.data, config.node.host) = (data.path().display().to_string(), "127.0.0.1".into());
    (config.cluster.bootstrap, config.cluster.join) = (true, vec![peer.clone()]);
    (config.listen.api, config.listen.peer) = (api.clone(), peer);
    let clock = Arc::new(ShiftedClock::new(true_clock()));
    let node = Node::start(&config, listeners, clock.clone()).await.unwrap();
    node.upgraded().await;

    clock.step_ms(-7_200_000);
    let channel = machine::channel(api.parse().unwrap());
    let refused =
        ScheduleServiceClient::new(channel).create_schedule(creation("team", "new")).await.unwrap_err();
    assert!(refused.message().contains("does not know the time"), "{refused:?}");
    node.stop(Handover::Skip).await;
}
