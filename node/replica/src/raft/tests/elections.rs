//! Leaders that crash, and leaders that do not know yet that they were replaced.

use std::time::Duration;

use futures_util::FutureExt as _;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::TransferLeaderRequest;

use super::super::{Leadership, ProposeError, RaftConfig};
use super::cluster::{Cluster, has};
use super::links::Link;
use super::site::Disk;
use super::{PATIENCE, create, eventually, until};

/// Starts three nodes that have agreed on a write. Returns them with the ids of the leader and of the others.
async fn three(tune: fn(&mut RaftConfig)) -> (Cluster, u64, [u64; 2]) {
    let cluster = Cluster::start_linked([Disk::twin(), Disk::twin(), Disk::twin()], tune).await;
    let at = cluster.write(&create("first")).await;
    cluster.agree(at).await;
    let (leader, _) = cluster.leader().await;
    (cluster, leader, [leader % 3 + 1, (leader + 1) % 3 + 1])
}

fn without_timeouts(config: &mut RaftConfig) {
    config.election_timeout_min = 2 * PATIENCE;
    config.election_timeout_max = 3 * PATIENCE;
}

#[belfry_limit::test(threads = 2)]
async fn a_leader_that_crashes_is_replaced_without_a_timeout() {
    let (mut cluster, old, [ahead, behind]) = three(without_timeouts).await;
    // The voter whose turn is first cannot win.
    let (ahead, behind) = (ahead.max(behind), ahead.min(behind));
    cluster.links().set(old, behind, Link::CallsHeld);
    cluster.write(&create("second")).await;
    cluster.stop(old).await;
    cluster.links().set(old, behind, Link::Cut);
    let (new, leader) = cluster.leader().await;
    assert_eq!(new, ahead);
    assert!(has(&leader, "second"));
}

#[belfry_limit::test(threads = 2)]
async fn succeed_1_a_leader_stays_if_it_refuses_a_minority() {
    let (cluster, leader, followers) = three(without_timeouts).await;
    let term = cluster.replica(leader).status().term;
    // The first suspicion must not count towards the second.
    for follower in followers {
        let set = |link| {
            [(follower, leader), (leader, follower)].map(|(from, to)| cluster.links().set(from, to, link))
        };
        set(Link::Cut);
        // Ten turns of the node that is cut off. Nothing is written, so its log is as long as any.
        tokio::time::sleep(Duration::from_millis(400)).await;
        set(Link::Open);
        cluster.agree(cluster.write(&create(&format!("heard-by-{follower}"))).await).await;
    }
    cluster.write(&create("second")).await;
    assert_eq!([1, 2, 3].map(|id| cluster.replica(id).status().term), [term; 3]);
}

#[belfry_limit::test(threads = 2)]
async fn confirm_1_late_answers_do_not_confirm_a_deposed_leader() {
    let (cluster, old, others) = three(|config| {
        config.election_timeout_min = Duration::from_secs(3);
        config.election_timeout_max = Duration::from_secs(4);
    })
    .await;
    let (links, deposed) = (cluster.links(), cluster.replica(old));

    // Both followers store an entry, and their answers are on the way.
    let index = deposed.status().last_log_index + 1;
    others.iter().for_each(|id| links.set(old, *id, Link::AnswersHeld));
    let proposer = deposed.clone();
    tokio::spawn(async move { proposer.propose(&create("under-way")).await });
    until("the entry", || others.iter().all(|id| cluster.replica(*id).status().last_log_index >= index))
        .await;
    for id in others {
        links.set(old, id, Link::Held);
        links.set(id, old, Link::Held);
    }

    // They elect a leader, which acknowledges a write.
    let vote = deposed.inner.raft.server_metrics().borrow_watched().vote;
    for id in others.into_iter().rev() {
        let request = TransferLeaderRequest::new(vote, others[0], None);
        cluster.replica(id).inner.raft.handle_transfer_leader(request).await.unwrap().unwrap();
    }
    let new = cluster.replica(others[0]);
    until("a new leader", || matches!(*new.leadership().borrow(), Leadership::Leader { .. })).await;
    new.propose(&create("acknowledged")).await.unwrap();

    // A read begins at the former leader. Then the two old answers arrive, one after the other.
    let mut read = std::pin::pin!(deposed.read_barrier());
    assert!(read.as_mut().now_or_never().is_none());
    for id in others {
        // A pause that is too short hides the fault, and cannot fail the test.
        tokio::time::sleep(Duration::from_millis(100)).await;
        links.set(old, id, Link::CallsHeld);
    }
    assert_eq!(eventually("the read", read).await, Err(ProposeError::NoLeader));
    assert!(has(&deposed, "under-way") && !has(&deposed, "acknowledged"), "the old answers have arrived");
}
