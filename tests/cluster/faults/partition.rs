//! Networks that are cut: each node and executor in a network namespace of its own. Needs root, iproute2 and
//! iptables.

use std::time::{Duration, Instant};

use belfry_sdk::{Client, ClientOptions, pb};
use belfry_tests::cluster::{PATIENCE, Setup, place};
use belfry_tests::history;
use belfry_tests::netns::Network;
use belfry_tests::scenario::{Carrier, Scenario, now_ms};
use belfry_tests::writes::{Manner, Writes, read_all};
use prost_types::Timestamp;

const API_PORT: u16 = 7400;
const HANDED_OVER: &str = "handed leadership over, because this node's API port cannot be reached";
const EXECUTORS: [&str; 2] = ["executor-one", "executor-two"];
/// Longest time for which a share of the packets is lost: five leases.
const LOSS_FOR: Duration = Duration::from_secs(15);

/// Three nodes and two executors, each in its own namespace.
async fn on_a_network() -> Scenario {
    let network = Network::create().unwrap();
    let mut cluster = Setup::new(3).network(network).start().await.unwrap();
    cluster.start_executor("one", 32).unwrap();
    cluster.start_executor("two", 32).unwrap();
    Scenario::begin(cluster, 20, Carrier::Command).await.unwrap()
}

/// The id of the leader, and those of the others.
async fn sides(scenario: &Scenario) -> (u64, Vec<u64>) {
    let leader = scenario.cluster.wait_for_leader().await.unwrap();
    (leader, (1..=3).filter(|id| *id != leader).collect())
}

fn names(places: &[String]) -> Vec<&str> {
    places.iter().map(String::as_str).collect()
}

/// Ends all faults, and checks that they happened.
fn heal(scenario: &Scenario, what: &str) {
    let dropped = scenario.cluster.network().heal().unwrap();
    println!("{what}: {dropped} packets were dropped");
    assert!(dropped > 0, "{what}: the fault did not happen");
}

/// Clients that know one node each, so that they stay with the node that is cut off.
fn clients_of_one_node(scenario: &Scenario) -> Vec<Client> {
    let of_node = |id| {
        let mut options = scenario.cluster.options([scenario.cluster.endpoint(id)]).unwrap();
        options.timeout = Duration::from_secs(2);
        Client::connect(options).unwrap()
    };
    (1..=3).map(of_node).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_isolated_leader_is_replaced_and_answers_nothing_that_is_old() {
    let what = "an isolated leader";
    let scenario = on_a_network().await;
    let manner = Manner { keys: 3, apart: false, pace: Duration::from_millis(10), seed: 1 };
    let clock = Instant::now();
    let writes = Writes::start(clients_of_one_node(&scenario), manner, clock);
    for _ in 0..2 {
        let (leader, others) = sides(&scenario).await;
        let (alone, rest) = (place(leader), others.iter().map(|id| place(*id)).collect::<Vec<_>>());
        writes.wait_for_acknowledged(30).await.unwrap();
        // Clients and executors still reach the old leader. It must notice by itself that it leads no more.
        scenario.cluster.network().cut(&[&alone], &names(&rest)).unwrap();
        scenario.cluster.wait_for_leader_of(&others).await.unwrap();
        writes.wait_for_acknowledged(30).await.unwrap();
        // Four instants outlast the limit of a call to the isolated node, on a fast machine too.
        scenario.wait_for_runs(4).await.unwrap();
        heal(&scenario, what);
        scenario.wait_for_runs(1).await.unwrap();
    }
    let mut record = writes.stop().await.unwrap();
    record.extend(read_all(scenario.client.clone(), manner, 3, clock).await);
    println!("{what}: {record}");
    assert!(!record.failures.is_empty(), "a client of the isolated node cannot have been answered always");
    assert_eq!(history::check(&record.history), Vec::<String>::new());
    scenario.finish(what).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_minority_with_an_executor_begins_nothing_that_the_majority_begins() {
    let what = "a minority with an executor";
    let scenario = on_a_network().await;
    let network = scenario.cluster.network();
    // First the minority is a follower, then it is the leader, each time with an executor.
    for with_leader in [false, true] {
        let (leader, others) = sides(&scenario).await;
        let minority = if with_leader { leader } else { others[0] };
        let majority: Vec<_> = (1..=3).filter(|id| *id != minority).collect();
        let (these, mut those) = (place(minority), majority.iter().map(|id| place(*id)).collect::<Vec<_>>());
        those.push(EXECUTORS[1].into());
        network.cut(&[&these, EXECUTORS[0]], &names(&those)).unwrap();
        scenario.cluster.wait_for_leader_of(&majority).await.unwrap();
        scenario.wait_for_runs(3).await.unwrap();
        heal(&scenario, what);
        scenario.wait_for_runs(1).await.unwrap();
    }
    scenario.finish(what).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_nothing_begins_and_afterwards_nothing_is_missing() {
    let what = "no majority";
    let scenario = on_a_network().await;
    let network = scenario.cluster.network();
    let nodes = [1, 2, 3].map(place);
    for (index, node) in nodes.iter().enumerate() {
        network.cut(&[node], &names(&nodes[index + 1..])).unwrap();
    }
    let cut_at_ms = now_ms();
    // Every node reports that there is no leader.
    for id in 1..=3 {
        let start = Instant::now();
        while scenario.cluster.status(id).await.is_none_or(|status| status.writable) {
            assert!(start.elapsed() < belfry_tests::cluster::PATIENCE, "node {id} believes in a leader");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    // Wait long enough for several instants, for leases to run out and for elections to fail.
    tokio::time::sleep(Duration::from_secs(4)).await;
    // Judge by the instants: a run that got its lease before the cut may write its line at any time.
    for entry in scenario.journal.entries().unwrap() {
        let nominal: Timestamp = entry.nominal_time.parse().unwrap();
        assert!(nominal.seconds * 1000 <= cut_at_ms, "{entry:?} began without a majority");
    }
    heal(&scenario, what);
    scenario.wait_for_runs(2).await.unwrap();
    let (_, verdict) = scenario.finish(what).await.unwrap();
    assert!(verdict.count(belfry_sdk::pb::run::State::Merged) > 0, "what was missed is merged into one run");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_isolated_executor_loses_its_runs_to_the_other_one() {
    let what = "an isolated executor";
    let scenario = on_a_network().await;
    let nodes = [1, 2, 3].map(place);
    for _ in 0..2 {
        scenario.cluster.network().cut(&[EXECUTORS[0]], &names(&nodes)).unwrap();
        // This is much longer than the lease: the other executor carries out every schedule several times.
        scenario.wait_for_runs(6).await.unwrap();
        heal(&scenario, what);
        scenario.wait_for_runs(2).await.unwrap();
    }
    scenario.finish(what).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn links_that_work_one_way_only_are_links_that_do_not_work() {
    let what = "one-way links";
    let scenario = on_a_network().await;
    let network = scenario.cluster.network();
    // First the messages of the leader are lost, then the messages to it.
    for leader_speaks in [false, true] {
        let (leader, others) = sides(&scenario).await;
        let (alone, rest) = (place(leader), others.iter().map(|id| place(*id)).collect::<Vec<_>>());
        if leader_speaks {
            network.block(&names(&rest), &[&alone]).unwrap();
        } else {
            network.block(&[&alone], &names(&rest)).unwrap();
        }
        scenario.cluster.wait_for_leader_of(&others).await.unwrap();
        scenario.wait_for_runs(2).await.unwrap();
        heal(&scenario, what);
        scenario.wait_for_runs(1).await.unwrap();
    }
    // First an executor gets its grants and cannot ask for them. Then it asks, and does not get the answer.
    let nodes = [1, 2, 3].map(place);
    for executor_speaks in [false, true] {
        if executor_speaks {
            network.block(&names(&nodes), &[EXECUTORS[0]]).unwrap();
        } else {
            network.block(&[EXECUTORS[0]], &names(&nodes)).unwrap();
        }
        scenario.wait_for_runs(5).await.unwrap();
        heal(&scenario, what);
        scenario.wait_for_runs(1).await.unwrap();
    }
    scenario.finish(what).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_network_that_loses_packets_loses_no_runs() {
    let what = "lost packets";
    let scenario = on_a_network().await;
    let network = scenario.cluster.network();
    for share in [0.1, 0.2, 0.3] {
        for to in [1, 2, 3].map(place).iter().map(String::as_str).chain(EXECUTORS) {
            network.lose(to, share).unwrap();
        }
        // Progress under heavy loss is luck, so it is demanded only afterwards. The verdict covers every instant.
        if share <= 0.1 {
            scenario.wait_for_runs(1).await.unwrap();
        }
        if let Ok(ran) = tokio::time::timeout(LOSS_FOR, scenario.wait_for_runs(3)).await {
            ran.unwrap();
        }
        heal(&scenario, what);
        scenario.wait_for_runs(2).await.unwrap();
    }
    scenario.finish(what).await.unwrap();
}

/// REACH-2.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_api_port_is_closed_hands_over_to_the_node_with_an_open_one() {
    let what = "closed API ports";
    let scenario = on_a_network().await;
    let cluster = &scenario.cluster;
    let (leader, others) = sides(&scenario).await;
    let (open, closed) = (others[0], [others[1], leader]);
    let start = Instant::now();
    for node in closed {
        cluster.network().close_port(&place(node), API_PORT).unwrap();
    }
    cluster.wait_for_leader_of(&[open]).await.unwrap();
    println!("{what}: handed over after {:?}", start.elapsed());
    scenario.wait_for_runs(1).await.unwrap();
    println!("{what}: runs start after {:?}", start.elapsed());
    loop {
        let screen = cluster.cli(&[open], &["cluster", "status"]).await.unwrap().stdout;
        let names = |node: u64| screen.contains(&format!("The API port of node {node} "));
        if closed.into_iter().all(names) && !names(open) {
            break;
        }
        assert!(start.elapsed() < PATIENCE, "{screen}");
    }
    heal(&scenario, what);
    scenario.finish(what).await.unwrap();
}

/// REACH-2, REACH-3.
#[tokio::test]
async fn a_leader_stays_if_all_api_ports_are_closed() {
    let network = Network::create().unwrap();
    // A busy moment must not elect the node whose port is closed first.
    let config = "[raft]\nelection_min_ms = 20000\nelection_max_ms = 30000";
    let cluster = Setup::new(3).config(config).network(network).start().await.unwrap();
    let leader = cluster.wait_for_leader().await.unwrap();
    for node in (1..=3).filter(|id| *id != leader).chain([leader]) {
        cluster.network().close_port(&place(node), API_PORT).unwrap();
    }
    for node in 1..=3 {
        cluster.wait_for_log(node, "a member runs, but its API port cannot be reached").await.unwrap();
    }
    // Leave the leader time for a wrong decision.
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(!cluster.log(leader).unwrap().contains(HANDED_OVER), "{}", cluster.logs());
}

/// REACH-5.
#[tokio::test]
async fn a_leader_stays_while_its_callers_hold_all_its_connections() {
    let config = "[raft]\nelection_min_ms = 20000\nelection_max_ms = 30000\n[limits]\nconnections_max = 16";
    let cluster = Setup::new(3).config(config).start().await.unwrap();
    let leader = cluster.wait_for_leader().await.unwrap();
    let mut watches = Vec::new();
    for _ in 0..16 {
        let client = Client::connect(ClientOptions::new([cluster.endpoint(leader)])).unwrap();
        let parent = "namespaces/default/schedules/-".into();
        let mut watch = client.watch_runs(pb::WatchRunsRequest { parent, ..Default::default() });
        watch.next().await.unwrap().unwrap();
        watches.push(watch);
    }
    for node in (1..=3).filter(|id| *id != leader) {
        cluster.wait_for_log(node, "a member runs, but its API port cannot be reached").await.unwrap();
    }
    // Leave the leader time for a wrong decision.
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(!cluster.log(leader).unwrap().contains(HANDED_OVER), "{}", cluster.logs());
}
