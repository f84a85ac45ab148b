//! Adds, removes and replaces nodes by the command line while schedules fire. The test judges by the file
//! that the commands wrote.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use belfry_sdk::pb;
use belfry_tests::cluster::{Cluster, Ended};
use belfry_tests::journal::Journal;
use belfry_tests::ledger;

const SCHEDULES: usize = 5;

/// The exit code that tells a supervisor not to start a node again.
const NO_MEMBER: i32 = 9;

/// Checks that a command was refused with exit code 1, and for this reason.
fn refused(ended: &Ended, why: &str) {
    assert_eq!(ended.code, Some(1), "{ended:?}");
    assert!(ended.stderr.contains(why), "{why} in {}", ended.stderr);
}

/// Ids and roles, as `1 leader, 2 follower`.
async fn roles(cluster: &Cluster, nodes: &[u64]) -> Vec<String> {
    let table = cluster.cli(nodes, &["cluster", "members"]).await.unwrap().ok().unwrap();
    let row = |line: &str| line.split_whitespace().take(2).collect::<Vec<_>>().join(" ");
    table.lines().skip(1).map(row).collect()
}

async fn votes(cluster: &Cluster, nodes: &[u64]) -> Vec<u64> {
    let roles = roles(cluster, nodes).await;
    let voters = roles.iter().filter(|role| !role.ends_with("learner"));
    voters.map(|role| role.split(' ').next().unwrap().parse().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_are_added_removed_and_replaced_while_schedules_fire() {
    let mut cluster = Cluster::start(3, "").await.unwrap();
    let journal = Journal::new(cluster.folder());
    let command = journal.command();
    for number in 0..SCHEDULES {
        let name = format!("s{number}");
        let create =
            ["schedule", "create", &name, "--cron", "* * * * * *", "--lease", "3s", "--command", &command];
        cluster.cli(&[1, 2, 3], &create).await.unwrap().ok().unwrap();
    }

    // A fourth node waits, and logs the command that lets it in.
    cluster.prepare_node(4, "").unwrap();
    cluster.start_executor("one", 16).unwrap();
    let peer = cluster.peer(4);
    refused(&cluster.cli(&[1, 2, 3], &["cluster", "add", &peer]).await.unwrap(), "no node answers at");
    cluster.start_node(4).unwrap();
    cluster.wait_for_log(4, &format!("belfry cluster add {peer}")).await.unwrap();
    let dry = cluster.cli(&[2], &["cluster", "add", &peer, "--dry-run"]).await.unwrap();
    assert!(dry.stderr.contains("node 4 would be added"), "{dry:?}");
    assert_eq!(votes(&cluster, &[3]).await, [1, 2, 3]);
    refused(
        &cluster.cli(&[2], &["cluster", "add", &peer, "--id", "7"]).await.unwrap(),
        "is node 4, not node 7",
    );
    let added = cluster.cli(&[2], &["cluster", "add", &peer]).await.unwrap();
    assert!(added.stderr.contains("node 4 is a member and votes"), "{added:?}");
    let again = cluster.cli(&[3], &["cluster", "add", &peer]).await.unwrap();
    assert!(again.code == Some(0) && again.stderr.contains("node 4 is already a member"), "{again:?}");
    assert_eq!(votes(&cluster, &[4]).await, [1, 2, 3, 4]);

    // Remove the leader: it hands over, ends, and logs advice.
    let gone = cluster.wait_for_leader().await.unwrap();
    let left: Vec<u64> = (1..=4).filter(|id| *id != gone).collect();
    let id = gone.to_string();
    let dry = cluster.cli(&left, &["cluster", "remove", &id, "--dry-run"]).await.unwrap();
    assert!(dry.stderr.contains("would be removed"), "{dry:?}");
    cluster.cli(&[gone], &["cluster", "remove", &id]).await.unwrap().ok().unwrap();
    assert_eq!(cluster.wait_for_exit(gone).await.unwrap().code(), Some(NO_MEMBER));
    cluster.wait_for_log(gone, "was removed from the cluster").await.unwrap();
    assert_eq!(votes(&cluster, &left).await, left);
    let again = cluster.cli(&left, &["cluster", "remove", &id]).await.unwrap();
    assert!(again.code == Some(0) && again.stderr.contains("is not a member"), "{again:?}");
    // Started again, it notices that it was removed.
    cluster.start_node(gone).unwrap();
    assert_eq!(cluster.wait_for_exit(gone).await.unwrap().code(), Some(NO_MEMBER));
    cluster.forget_node(gone);

    // If a node dies for good, no other one may be removed until it is replaced.
    // A follower dies, so the leader has heard it a moment before the request.
    let leader = cluster.wait_for_leader().await.unwrap();
    let dead = *left.iter().rfind(|id| **id != leader).unwrap();
    cluster.kill_node(dead).await.unwrap();
    let living: &[u64] = &left.iter().copied().filter(|id| *id != dead).collect::<Vec<_>>();
    let other = living.iter().find(|id| **id != leader).unwrap().to_string();
    refused(
        &cluster.cli(living, &["cluster", "remove", &other]).await.unwrap(),
        "are needed: start the others",
    );
    assert_eq!(votes(&cluster, living).await, left);
    cluster.cli(living, &["cluster", "remove", &dead.to_string()]).await.unwrap().ok().unwrap();
    assert_eq!(votes(&cluster, living).await, living);
    // The disk of the dead node comes back. The node was removed meanwhile, and learns that by asking.
    cluster.start_node(dead).unwrap();
    assert_eq!(cluster.wait_for_exit(dead).await.unwrap().code(), Some(NO_MEMBER));
    cluster.wait_for_log(dead, "was removed from the cluster").await.unwrap();
    cluster.forget_node(dead);
    cluster.prepare_node(5, "").unwrap();
    cluster.start_node(5).unwrap();
    cluster.wait_for_log(5, "belfry cluster add").await.unwrap();
    cluster.cli(living, &["cluster", "add", &cluster.peer(5)]).await.unwrap().ok().unwrap();
    assert_eq!(votes(&cluster, &[5]).await, [living, &[5]].concat());

    // A node that has lost its disk is refused under its old id.
    cluster.kill_node(5).await.unwrap();
    std::fs::remove_dir_all(cluster.data(5)).unwrap();
    cluster.start_node(5).unwrap();
    assert_eq!(cluster.wait_for_exit(5).await.unwrap().code(), Some(NO_MEMBER));
    cluster.wait_for_log(5, "data folder is new").await.unwrap();

    // The cluster went on all the while, and no run began twice.
    let client = cluster.client().unwrap();
    for number in 0..SCHEDULES {
        let pause = ["schedule", "pause", &format!("s{number}"), "--reason", "the test is over"];
        cluster.cli(living, &pause).await.unwrap().ok().unwrap();
    }
    ledger::wait_until_ended(&client).await.unwrap();
    let digests = cluster.settled_digests().await.unwrap();
    assert!(digests.values().all(|digest| *digest == digests[&living[0]]), "APPLY-1: {digests:?}");
    let begins = journal.begins().unwrap();
    assert!(begins.values().all(|count| *count == 1), "RUN-2: {begins:?}");
    let mut ran = 0;
    for number in 0..SCHEDULES {
        for row in ledger::rows(&client, &format!("s{number}")).await.unwrap() {
            let state = row.state().as_str_name();
            assert!(["SUCCEEDED", "MERGED", "SKIPPED", "DUE"].contains(&state), "{row:?}");
            ran += usize::from(state == "SUCCEEDED");
        }
    }
    assert_eq!(ran, begins.len());
    eprintln!("{ran} runs, each once, over 2 additions, 2 removals, 3 refusals and a lost disk");
}

/// The leader, another node, and a node without a majority give the same answer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_nodes_are_shown_as_dead_by_every_node() {
    let mut cluster = Cluster::start(3, "").await.unwrap();
    let api = cluster.endpoint(1).replace("http://", "");
    refused(&cluster.cli(&[1], &["cluster", "add", &api]).await.unwrap(), "listen.peer");

    let first = cluster.wait_for_leader().await.unwrap();
    cluster.kill_node(first).await.unwrap();
    let left: Vec<u64> = (1..=3).filter(|id| *id != first).collect();
    for id in &left {
        cluster.wait_until_away(*id, first).await.unwrap();
        let table = cluster.cli(&[*id], &["cluster", "status"]).await.unwrap().ok().unwrap();
        assert_eq!(table.matches("no answer").count(), 1, "{table}");
    }
    let (second, last) = (left[0], left[1]);
    cluster.kill_node(second).await.unwrap();
    cluster.wait_until_away(last, second).await.unwrap();
    for what in ["status", "members"] {
        let ended = cluster.cli(&[last], &["cluster", what]).await.unwrap();
        assert_eq!(ended.code, Some(6), "{ended:?}");
        assert_eq!(ended.stdout.matches("no answer").count(), 2, "{what}: {}", ended.stdout);
        assert!(ended.stderr.contains("no answer from node"), "{}", ended.stderr);
    }
    for dead in [first, second] {
        cluster
            .wait_for_log(
                last,
                &format!("does not answer: is it running, and is its peer address reachable? node={dead}"),
            )
            .await
            .unwrap();
    }
}

/// A node that was started before its configuration was edited has made a cluster of its own, in which only
/// this machine reaches it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_alone_becomes_one_of_three() {
    let mut cluster = Cluster::start(1, "").await.unwrap();
    cluster.stop_node(1).await.unwrap();
    std::fs::remove_dir_all(cluster.data(1)).unwrap();
    let listen = |cluster: &Cluster, id| {
        let (api, peer, admin) =
            (cluster.endpoint(id).replace("http://", ""), cluster.peer(id), cluster.admin(id));
        format!("[listen]\napi = \"{api}\"\npeer = \"{peer}\"\nadmin = \"{admin}\"\n")
    };
    let data = |cluster: &Cluster, id| format!("[node]\ndata = {:?}\n", cluster.data(id));

    cluster.prepare_node(9, "").unwrap();
    let alone = data(&cluster, 1) + &listen(&cluster, 9);
    std::fs::write(cluster.config_path(1), alone).unwrap();
    cluster.start_node(1).unwrap();
    cluster.wait_until_ready(9).await.unwrap();
    cluster.stop_node(1).await.unwrap();
    cluster.forget_node(9);

    cluster.prepare_node(2, "").unwrap();
    cluster.prepare_node(3, "").unwrap();
    let peers = [1, 2, 3].map(|id| cluster.peer(id));
    for (id, peer) in (1..).zip(&peers) {
        let host = peer.split(':').next().unwrap();
        let text = format!(
            "{}host = \"{host}\"\n[cluster]\nbootstrap = true\njoin = {peers:?}\n{}",
            data(&cluster, id),
            listen(&cluster, id)
        );
        std::fs::write(cluster.config_path(id), text).unwrap();
        cluster.start_node(id).unwrap();
    }
    for id in 1..=3 {
        cluster.wait_until_ready(id).await.unwrap();
    }
    let members = cluster.client().unwrap().list_members(pb::ListMembersRequest {}).await.unwrap().members;
    let mut known: Vec<_> = members.iter().map(|member| member.peer_address.clone()).collect();
    let mut expected = peers.to_vec();
    known.sort();
    expected.sort();
    assert_eq!(known, expected);
    assert!(members.iter().all(|member| member.role() != pb::member::Role::Learner), "{members:?}");
}

#[tokio::test]
async fn the_status_has_the_version_and_the_commit_of_each_member() {
    let cluster = Cluster::start(2, "").await.unwrap();
    let said = cluster.cli(&[1], &["version"]).await.unwrap().ok().unwrap();
    // Scripts take the second word.
    assert_eq!(said.split_whitespace().nth(1), Some(env!("CARGO_PKG_VERSION")));
    if std::path::Path::new("../.git").exists() {
        assert!(said.ends_with(")\n"), "a checkout has a commit: {said}");
    }
    let release = said.strip_prefix("belfry ").unwrap().trim_end();
    let start = std::time::Instant::now();
    loop {
        let screen = cluster.cli(&[1], &["cluster", "status"]).await.unwrap().stdout;
        // The line of the node that answers, and a row for each member.
        if screen.lines().filter(|line| line.trim_end().ends_with(release)).count() == 3 {
            break;
        }
        assert!(start.elapsed() < belfry_tests::cluster::PATIENCE, "{screen}");
    }
}
