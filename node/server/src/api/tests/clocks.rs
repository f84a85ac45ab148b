//! Three nodes with clocks that are moved: leadership changes, and no instant fires early (CLOCK-1, CLOCK-3).
//! A node that was away for a day catches up.

use std::time::Duration;

use belfry_core::RunId;

use super::*;
use crate::config::Member;

/// A node that lives, and its clock.
pub(super) struct Clocked {
    pub(super) node: Node,
    clock: Arc<ShiftedClock>,
    channel: Channel,
    /// With the addresses that it was given.
    config: Config,
    data: TempDir,
}

async fn three() -> Vec<Clocked> {
    three_by(|| {}).await
}

/// Calls `started` after the start of each node.
pub(super) async fn three_by(started: impl FnMut()) -> Vec<Clocked> {
    let clocked =
        |Alone { node, clock, channel, config, data, .. }| Clocked { node, clock, channel, config, data };
    three_with(|_| {}, started).await.into_iter().map(clocked).collect()
}

/// Starts three nodes with a changed configuration, each with the clients of a single one.
pub(super) async fn three_with(tune: impl Fn(&mut Config), mut started: impl FnMut()) -> Vec<Alone> {
    let any = || "127.0.0.1:0".to_owned();
    let mut sites = Vec::new();
    for id in 1..=3 {
        let data = tempfile::tempdir().unwrap();
        let mut config = Config {
            listen: Listen { api: any(), peer: any(), admin: any(), web: String::new() },
            ..Config::default()
        };
        config.node.id = id;
        config.node.data = data.path().display().to_string();
        config.cluster.bootstrap = true;
        tune(&mut config);
        let listeners = Listeners::bind(&config).await.unwrap();
        sites.push((config, listeners, data));
    }
    let member = |(config, listeners, _): &(Config, Listeners, TempDir)| {
        let [api, peer, _] = listeners.addresses().unwrap().map(|address| address.to_string());
        Member { id: config.node.id, api, peer }
    };
    let members: Vec<Member> = sites.iter().map(member).collect();
    let mut nodes = Vec::new();
    for ((mut config, listeners, data), member) in sites.into_iter().zip(&members) {
        config.cluster.members = members.clone();
        config.listen =
            Listen { api: member.api.clone(), peer: member.peer.clone(), admin: any(), web: String::new() };
        let clock = Arc::new(ShiftedClock::new(Arc::new(SystemClock)));
        let [api, _, admin] = listeners.addresses().unwrap();
        let node = Node::start(&config, listeners, clock.clone()).await.unwrap();
        let channel = Endpoint::from_shared(format!("http://{}", member.api)).unwrap().connect_lazy();
        started();
        nodes.push(Alone { node, clock, api, web: None, admin, channel, config, data });
    }
    nodes
}

/// Waits for a leader other than `not`.
pub(super) async fn leader(nodes: &[Clocked], not: Option<usize>) -> usize {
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
pub(super) async fn rows(clocked: &Clocked, count: usize) {
    let mut applied = clocked.node.replica().applied();
    while clocked.node.replica().read(State::run_count) < count {
        applied.changed().await.unwrap();
    }
}

pub(super) async fn every_second(clocked: &Clocked) {
    every(clocked, 1).await;
}

async fn every_hour(clocked: &Clocked) {
    every(clocked, 3600).await;
}

async fn every(clocked: &Clocked, seconds: i64) {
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
fn nothing_early(clocked: &Clocked) {
    const BOUND: Duration = Duration::from_millis(500);
    // The uncertainty of comparing clocks on a busy machine.
    const SLACK: Duration = Duration::from_millis(500);
    let latest = SystemClock.now().plus(BOUND).plus(SLACK);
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_clock_jumps_ahead_fires_nothing_early_and_hands_over() {
    check(3_600_000).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_clock_falls_behind_hands_over() {
    check(-3_600_000).await;
}

/// A day passes hour by hour while a follower is away. It comes back to the same state.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_was_away_for_a_day_catches_up() {
    const HOUR_MS: i64 = 3_600_000;
    let mut nodes = three().await;
    let first = leader(&nodes, None).await;
    every_hour(&nodes[first]).await;
    let away = nodes.remove((first + 1) % 3);
    away.node.stop(Handover::Skip).await;
    for _ in 0..24 {
        let leads = leader(&nodes, None).await;
        let before = nodes[leads].node.replica().read(State::run_count);
        nodes.iter().for_each(|clocked| clocked.clock.step_ms(HOUR_MS));
        rows(&nodes[leads], before + 1).await;
    }

    let listeners = Listeners::bind(&away.config).await.unwrap();
    away.clock.step_ms(24 * HOUR_MS);
    let node = Node::start(&away.config, listeners, away.clock.clone()).await.unwrap();
    let leads = leader(&nodes, None).await;
    let at = |node: &Node| node.replica().read_at(|position, state| (position, state.digest()));
    // Read both until they stand at the same entry, because the leader goes on in between.
    let (here, there) = tokio::time::timeout(Duration::from_secs(60), async {
        loop {
            let ((here, digest), (there, digest_of_leader)) = (at(&node), at(&nodes[leads].node));
            if here == there {
                return (digest, digest_of_leader);
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await
    .unwrap();
    assert_eq!(here, there, "APPLY-1");
    assert!(node.replica().read(State::run_count) >= 24);
    node.stop(Handover::Skip).await;
    for clocked in nodes {
        clocked.node.stop(Handover::Skip).await;
    }
    // Drop the folder after its node.
    drop(away.data);
}

/// Everything still runs, so both can wait.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_away_and_a_wrong_clock_need_somebody() {
    use pb::concern::Cause;
    let mut nodes = three().await;
    let first = leader(&nodes, None).await;
    let (leads, off) = (nodes[first].config.node.id, nodes[(first + 1) % 3].config.node.id);
    nodes[(first + 1) % 3].clock.step_ms(5_000);
    let away = nodes.remove((first + 2) % 3);
    away.node.stop(Handover::Skip).await;
    let expected = [(Cause::NodeAway, away.config.node.id.to_string()), (Cause::ClockOff, off.to_string())];
    let leading = nodes.iter().find(|clocked| clocked.config.node.id == leads).unwrap();
    let mut runs = RunServiceClient::new(leading.channel.clone());
    let told = tokio::time::timeout(Duration::from_secs(60), async {
        loop {
            let request = pb::GetAttentionRequest { parent: "namespaces/-".into(), ..Default::default() };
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
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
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
    let asked_at = SystemClock.now();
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clock_6_two_clocks_that_disagree_start_no_timing_until_the_third_is_back() {
    const NAME: &str = "namespaces/team/schedules/ticks";
    let nodes = three().await;
    let first = &nodes[leader(&nodes, None).await];
    first.node.upgraded().await;
    let created_at = SystemClock.now();
    every_hour(first).await;
    let mut sites = Vec::new();
    for Clocked { node, clock, channel, config, data } in nodes {
        node.stop(Handover::Skip).await;
        sites.push((clock, channel, config, data));
    }
    sites[0].0.step_ms(-7_200_000);
    let start = async |(clock, channel, config, data): (Arc<ShiftedClock>, Channel, Config, TempDir)| {
        let listeners = Listeners::bind(&config).await.unwrap();
        let node = Node::start(&config, listeners, clock.clone()).await.unwrap();
        Clocked { node, clock, channel, config, data }
    };
    let mut nodes = vec![start(sites.remove(0)).await, start(sites.remove(0)).await];
    let leads = leader(&nodes, None).await;
    let channel =
        Endpoint::from_shared(format!("http://{}", nodes[leads].config.listen.api)).unwrap().connect_lazy();
    let mut schedules = ScheduleServiceClient::new(channel);
    let refused = schedules.create_schedule(creation("team", "new")).await.unwrap_err();
    assert!(refused.message().contains("does not know the time"), "{refused:?}");
    // A pause starts nothing, so it is taken. Its date is not before the log.
    let pause = pb::PauseScheduleRequest { name: NAME.into(), reason: "clocks".into(), ..Default::default() };
    schedules.pause_schedule(pause).await.unwrap();
    let dated_at = nodes[leads].node.replica().read(State::dated_at);
    assert!(dated_at >= Some(created_at), "{dated_at:?} after {created_at:?}");

    nodes.push(start(sites.remove(0)).await);
    let request = pb::CreateScheduleRequest { request_id: "once".into(), ..creation("team", "new") };
    while let Err(refused) = schedules.create_schedule(request.clone()).await {
        assert_eq!(refused.code(), Code::Unavailable);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    for clocked in nodes {
        clocked.node.stop(Handover::Skip).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clock_6_a_lone_node_that_joins_starts_no_timing_while_its_clock_is_set_back() {
    let (data, any) = (tempfile::tempdir().unwrap(), || "127.0.0.1:0".to_owned());
    let listen = Listen { api: any(), peer: any(), admin: any(), web: String::new() };
    let mut config = Config { listen, ..Config::default() };
    let listeners = Listeners::bind(&config).await.unwrap();
    let [api, peer, _] = listeners.addresses().unwrap().map(|address| address.to_string());
    (config.node.data, config.node.host) = (data.path().display().to_string(), "127.0.0.1".into());
    (config.cluster.bootstrap, config.cluster.join) = (true, vec![peer.clone()]);
    (config.listen.api, config.listen.peer) = (api.clone(), peer);
    let clock = Arc::new(ShiftedClock::new(Arc::new(SystemClock)));
    let node = Node::start(&config, listeners, clock.clone()).await.unwrap();
    node.upgraded().await;

    clock.step_ms(-7_200_000);
    let channel = Endpoint::from_shared(format!("http://{api}")).unwrap().connect_lazy();
    let refused =
        ScheduleServiceClient::new(channel).create_schedule(creation("team", "new")).await.unwrap_err();
    assert!(refused.message().contains("does not know the time"), "{refused:?}");
    node.stop(Handover::Skip).await;
}
