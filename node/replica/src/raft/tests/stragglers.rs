//! A follower that needs a snapshot, and is down or slow while the log goes on.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use belfry_core::LogPosition;
use bytes::Bytes;

use super::cluster::Cluster;
use super::site::Disk;
use super::{create, create_with, until};
use crate::store::{BlockKey, Blocks, Changed, CheckpointPort, MemoryCheckpoint};

const KEPT_BYTES: u64 = 64 << 10;

/// A store that takes no snapshot until the sender of `gate` is gone.
struct Gated {
    store: MemoryCheckpoint,
    gate: Mutex<mpsc::Receiver<()>>,
    snapshots: AtomicUsize,
    reads: AtomicUsize,
}

/// Starts a node on an empty store of that kind.
async fn begin_gated(cluster: &mut Cluster, id: u64) -> (Arc<Gated>, mpsc::Sender<()>) {
    let (hold, gate) = mpsc::channel();
    let (snapshots, reads) = Default::default();
    let store = Arc::new(Gated { store: MemoryCheckpoint::new(), gate: gate.into(), snapshots, reads });
    let config = cluster.config(id);
    cluster.site(id).try_start_with(config, store.clone()).await.unwrap();
    (store, hold)
}

async fn three_with_a_short_log() -> (Cluster, LogPosition) {
    let disks = [Disk::twin(), Disk::twin(), Disk::twin()];
    let cluster = Cluster::start_tuned(disks, |config| {
        config.log_keep_bytes = KEPT_BYTES;
        // The tests need one leader throughout.
        config.election_timeout_min = Duration::from_secs(3);
        config.election_timeout_max = Duration::from_secs(4);
    })
    .await;
    let first = cluster.write(&create("first")).await;
    cluster.agree(first).await;
    (cluster, first)
}

impl CheckpointPort for Gated {
    fn head(&self) -> io::Result<Option<Bytes>> {
        self.store.head()
    }

    fn blocks(&self) -> io::Result<Blocks<'_>> {
        self.reads.fetch_add(1, Ordering::SeqCst);
        self.store.blocks()
    }

    fn commit(&self, head: Bytes, changed: Changed<'_>) -> io::Result<()> {
        self.store.commit(head, changed)
    }

    fn replace(
        &self,
        head: Bytes,
        blocks: &mut dyn Iterator<Item = io::Result<(BlockKey, Bytes)>>,
    ) -> io::Result<()> {
        self.snapshots.fetch_add(1, Ordering::SeqCst);
        self.gate.lock().unwrap().recv().unwrap_err();
        self.store.replace(head, blocks)
    }

    fn close(&self) -> io::Result<()> {
        self.store.close()
    }
}

/// Writes several times as much log as the nodes keep. It takes as much room in a snapshot.
async fn outrun_the_log(cluster: &Cluster, name: &str, times: u64) -> LogPosition {
    for number in 0..4 * times {
        let noise = (0..KEPT_BYTES / 4).map(|_| crate::random::number() as u8).collect();
        cluster.write(&create_with(&format!("{name}-{number}"), noise)).await;
    }
    cluster.write(&create(name)).await
}

#[belfry_limit::test(threads = 2)]
async fn straggle_1_one_snapshot_is_enough_although_the_log_goes_on() {
    let (mut cluster, first) = three_with_a_short_log().await;
    let (id, leader) = cluster.leader().await;
    let (away, other) = (id % 3 + 1, cluster.replica((id + 1) % 3 + 1));
    cluster.stop(away).await;
    let missed = outrun_the_log(&cluster, "missed", 6).await;
    until("a checkpoint", || leader.status().checkpoint_index >= missed.index).await;
    until("the log to be purged", || leader.status().purged_index > first.index + 1).await;

    let (store, hold) = begin_gated(&mut cluster, away).await;
    until("a snapshot", || store.snapshots.load(Ordering::SeqCst) > 0).await;
    let mut last = outrun_the_log(&cluster, "meanwhile", 3).await;
    until("the other follower to purge", || other.status().purged_index > missed.index + 1).await;
    // The leader's purge lies between two of its checkpoints.
    for name in ["later", "last"] {
        last = cluster.write(&create(name)).await;
        until("a checkpoint", || leader.status().checkpoint_index >= last.index).await;
    }

    drop(hold);
    cluster.agree(last).await;
    assert_eq!(store.snapshots.load(Ordering::SeqCst), 1);
    until("the leader to purge again", || leader.status().purged_index > missed.index + 1).await;
}

#[belfry_limit::test(threads = 2)]
async fn net_6_no_snapshot_is_written_for_a_member_that_is_down() {
    let (mut cluster, first) = three_with_a_short_log().await;
    for id in [1, 2, 3] {
        cluster.stop(id).await;
    }
    let stores = [begin_gated(&mut cluster, 1).await.0, begin_gated(&mut cluster, 2).await.0];
    let reads = || stores.iter().map(|store| store.reads.load(Ordering::SeqCst)).sum::<usize>();
    let at_the_start = reads();
    outrun_the_log(&cluster, "missed", 6).await;
    let (_, leader) = cluster.leader().await;
    until("the log to be purged", || leader.status().purged_index > first.index + 10).await;
    // openraft waits half a second between two tries.
    tokio::time::sleep(Duration::from_millis(1500)).await;
    assert_eq!(reads(), at_the_start);

    let last = cluster.write(&create("last")).await;
    cluster.begin(3).await;
    cluster.agree(last).await;
    assert!(reads() > at_the_start);
}
