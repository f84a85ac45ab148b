//! The disk of a node. It outlives the process, loses unsynced changes at a crash, and may be slow, full or
//! broken.
//!
//! - DISK-1 no change is acknowledged before its sync has ended. A crash keeps some of the first unsynced
//!   changes, often none.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use belfry_server::raft::{Backup, IdentityPort, NewCluster, Stores};
use belfry_server::store::{
    CheckpointPort as _, DiskCall, Durable, LogEntry, LogId, LogPort, LogState, MemoryCheckpoint, MemoryLog,
    Offload, OffloadPort, Vote,
};
use futures_util::future::BoxFuture;
use tempfile::TempDir;
use tokio::sync::{Notify, watch};

use crate::chance::Chance;

/// The disk of one node.
pub struct SimDisk {
    log: Mutex<Arc<MemoryLog>>,
    pending: Mutex<Arc<Pending>>,
    checkpoint: Mutex<MemoryCheckpoint>,
    identity: Mutex<Arc<SimIdentity>>,
    pace: Arc<Pace>,
    /// Folder for snapshots that are being transferred.
    folder: TempDir,
}

/// The content of a disk at one moment.
pub struct DiskCopy {
    log: MemoryLog,
    checkpoint: MemoryCheckpoint,
}

/// The speed of a disk, and its faults.
struct Pace {
    chance: Mutex<Chance>,
    /// Shortest sync, in milliseconds.
    sync_ms_min: AtomicU64,
    /// Longest sync, in milliseconds.
    sync_ms_max: AtomicU64,
    /// True while the disk is full: calls to the checkpoint fail.
    full: AtomicBool,
    /// True if the disk was full at some time since a process opened it.
    was_full: AtomicBool,
    /// True while no sync ends.
    hangs: watch::Sender<bool>,
}

/// The longest sync of a healthy disk.
const SYNC_MS_MAX: u64 = 6;

impl Pace {
    fn sync(&self) -> Duration {
        let max = self.sync_ms_max.load(Ordering::Relaxed);
        self.chance().millis(self.sync_ms_min.load(Ordering::Relaxed)..max + 1)
    }

    /// Waits for this time, and for the end of a hang.
    async fn take(&self, time: Duration) {
        tokio::time::sleep(time).await;
        // The sender lives as long as this call.
        let _ = self.hangs.subscribe().wait_for(|hangs| !hangs).await;
    }

    fn chance(&self) -> MutexGuard<'_, Chance> {
        self.chance.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SimDisk {
    /// An empty disk.
    pub fn new(seed: u64, node: u64) -> io::Result<Self> {
        let chance = Mutex::new(Chance::new(seed, &format!("disk {node}")));
        Ok(Self {
            log: Mutex::default(),
            pending: Mutex::default(),
            checkpoint: Mutex::default(),
            identity: Mutex::new(SimIdentity::new(format!("disk-{node}"))),
            pace: Arc::new(Pace {
                chance,
                sync_ms_min: AtomicU64::new(0),
                sync_ms_max: AtomicU64::new(SYNC_MS_MAX),
                full: AtomicBool::new(false),
                was_full: AtomicBool::new(false),
                hangs: watch::Sender::default(),
            }),
            folder: tempfile::tempdir()?,
        })
    }

    /// The folder for snapshots that are being transferred.
    #[must_use]
    pub fn folder(&self) -> String {
        self.folder.path().display().to_string()
    }

    /// Makes the disk as slow as this, or healthy again.
    pub fn set_sync_max(&self, longest: Option<Duration>) {
        let millis =
            longest.map_or(SYNC_MS_MAX, |longest| u64::try_from(longest.as_millis()).unwrap_or(u64::MAX));
        self.pace.sync_ms_min.store(0, Ordering::Relaxed);
        self.pace.sync_ms_max.store(millis, Ordering::Relaxed);
    }

    /// Lets each sync take this long, as on a volume that is throttled.
    pub fn set_sync(&self, each: Duration) {
        self.set_sync_max(Some(each));
        self.pace.sync_ms_min.store(self.pace.sync_ms_max.load(Ordering::Relaxed), Ordering::Relaxed);
    }

    /// Lets no sync end, as on a volume that has lost its server, or ends that.
    pub fn set_hanging(&self, hangs: bool) {
        self.pace.hangs.send_replace(hangs);
    }

    /// Returns true if the disk was full at some time since the present process opened it. A store that has
    /// failed stays so, and the process may notice it only when there is room again.
    #[must_use]
    pub fn was_full(&self) -> bool {
        self.pace.was_full.load(Ordering::Relaxed)
    }

    /// Fills the disk, or frees it.
    pub fn set_full(&self, full: bool) {
        self.pace.full.store(full, Ordering::Relaxed);
        if full {
            self.pace.was_full.store(true, Ordering::Relaxed);
            lock(&self.checkpoint).fail_writes();
            lock(&self.log).fail(io::ErrorKind::StorageFull.into());
        } else {
            lock(&self.checkpoint).allow_writes();
        }
    }

    /// The number of unsynced changes.
    #[must_use]
    pub fn pending(&self) -> usize {
        lock(&self.pending).count.load(Ordering::Relaxed)
    }

    /// Crashes the process, or cuts the power. Some of the first unsynced changes stay, often none. Returns
    /// the number of lost ones.
    pub fn crash(&self) -> usize {
        let pending = self.pending();
        let mut log = lock(&self.log);
        let kept = {
            let mut chance = self.pace.chance();
            if chance.one_in(2) { 0 } else { chance.within(0..pending as u64 + 1) }
        };
        log.release(usize::try_from(kept).expect("no more than there are"));
        let left = log.crash();
        *log = Arc::new(left);
        pending - usize::try_from(kept).expect("no more than there are")
    }

    /// Replaces the disk by an empty one. No process runs on its host.
    pub fn replace(&self) {
        *lock(&self.log) = Arc::default();
        *lock(&self.checkpoint) = MemoryCheckpoint::new();
        let identity = SimIdentity::new(format!("new-{}", self.incarnation()));
        *lock(&self.identity) = identity;
        self.set_full(false);
    }

    /// Copies the durable content, as a backup of the machine does.
    pub fn copy(&self) -> io::Result<DiskCopy> {
        let (stored, checkpoint) = (lock(&self.checkpoint).clone(), MemoryCheckpoint::new());
        if let Some(head) = stored.head()? {
            checkpoint.replace(head, &mut stored.blocks()?)?;
        }
        Ok(DiskCopy { log: lock(&self.log).copy(), checkpoint })
    }

    /// A second disk with the durable content and the identity of this one.
    pub fn cloned(&self, seed: u64, node: u64) -> io::Result<Self> {
        let clone = Self::new(seed, node)?;
        clone.set_back(self.copy()?);
        *lock(&clone.identity) = lock(&self.identity).clone();
        Ok(clone)
    }

    /// Puts an older copy of this disk in its place. No process runs on its host.
    pub fn set_back(&self, copy: DiskCopy) {
        *lock(&self.log) = Arc::new(copy.log);
        *lock(&self.checkpoint) = copy.checkpoint;
    }

    /// The name that tells this disk from others.
    #[must_use]
    pub fn incarnation(&self) -> String {
        lock(&self.identity).incarnation()
    }

    /// Founds a new cluster on this disk, which is empty.
    pub fn found(&self, backup: &Backup, cluster: &NewCluster) -> io::Result<()> {
        lock(&self.identity).set_cluster_id("restored")?;
        backup.found(cluster, lock(&self.log).as_ref(), &*lock(&self.checkpoint))
    }

    /// The stores for a process that starts on this host. Called on the host.
    pub fn open(&self) -> Stores {
        self.pace.was_full.store(self.pace.full.load(Ordering::Relaxed), Ordering::Relaxed);
        let log = {
            let mut log = lock(&self.log);
            // Open the log anew: a process that ended by itself has closed it.
            *log = Arc::new(log.crash());
            log.hold();
            log.clone()
        };
        let pending = Arc::new(Pending::default());
        *lock(&self.pending) = pending.clone();
        tokio::spawn(sync_for_ever(log.clone(), pending.clone(), self.pace.clone()));
        Stores {
            identity: lock(&self.identity).clone(),
            log: Arc::new(SimLog { log, pending }),
            checkpoint: Arc::new(lock(&self.checkpoint).clone()),
            offload: Offload::new(SlowCalls(self.pace.clone())),
        }
    }
}

fn lock<T>(of: &Mutex<T>) -> MutexGuard<'_, T> {
    of.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The unsynced changes of the log.
#[derive(Default)]
struct Pending {
    count: AtomicUsize,
    more: Notify,
}

/// Syncs for ever, one sync after the other. Each covers the changes that were requested before it began.
async fn sync_for_ever(log: Arc<MemoryLog>, pending: Arc<Pending>, pace: Arc<Pace>) {
    loop {
        pending.more.notified().await;
        loop {
            let count = pending.count.load(Ordering::Relaxed);
            if count == 0 {
                break;
            }
            pace.take(pace.sync()).await;
            pending.count.fetch_sub(count, Ordering::Relaxed);
            log.release(count);
        }
    }
}

/// The in-memory log, whose changes wait for a sync.
struct SimLog {
    log: Arc<MemoryLog>,
    pending: Arc<Pending>,
}

impl SimLog {
    fn asked(&self) {
        self.pending.count.fetch_add(1, Ordering::Relaxed);
        self.pending.more.notify_one();
    }
}

impl LogPort for SimLog {
    fn append(&self, entries: Vec<LogEntry>, durable: Durable) {
        self.log.append(entries, durable);
        self.asked();
    }

    fn save_vote(&self, vote: Vote, durable: Durable) {
        self.log.save_vote(vote, durable);
        self.asked();
    }

    fn truncate_after(&self, last: Option<LogId>, durable: Durable) {
        self.log.truncate_after(last, durable);
        self.asked();
    }

    fn purge(&self, upto: LogId, durable: Durable) {
        self.log.purge(upto, durable);
        self.asked();
    }

    fn save_committed(&self, committed: Option<LogId>) {
        self.log.save_committed(committed);
        self.asked();
    }

    fn read(&self, from: u64, to_exclusive: u64, bytes_max: usize) -> io::Result<Vec<LogEntry>> {
        self.log.read(from, to_exclusive, bytes_max)
    }

    fn state(&self) -> LogState {
        self.log.state()
    }

    fn close(&self) {
        self.log.close();
    }
}

/// Runs calls that wait for the disk. Each takes as long as a sync, and runs on the only thread.
struct SlowCalls(Arc<Pace>);

impl OffloadPort for SlowCalls {
    fn run(&self, call: DiskCall) -> BoxFuture<'static, io::Result<()>> {
        let (pace, wait) = (self.0.clone(), self.0.sync());
        Box::pin(async move {
            pace.take(wait).await;
            call();
            Ok(())
        })
    }
}

struct SimIdentity {
    incarnation: String,
    cluster: Mutex<Option<String>>,
}

impl SimIdentity {
    fn new(incarnation: String) -> Arc<Self> {
        Arc::new(Self { incarnation, cluster: Mutex::default() })
    }
}

impl IdentityPort for SimIdentity {
    fn cluster_id(&self) -> Option<String> {
        lock(&self.cluster).clone()
    }

    fn incarnation(&self) -> String {
        self.incarnation.clone()
    }

    fn set_cluster_id(&self, cluster_id: &str) -> io::Result<()> {
        *lock(&self.cluster) = Some(cluster_id.to_owned());
        Ok(())
    }

    /// Refuses a checkpoint that ends before the log begins, as the real folder does: it cannot be replayed.
    fn verify(&self, log: &LogState, applied: Option<LogId>) -> io::Result<()> {
        let index = |id: Option<LogId>| id.map_or(0, |id| id.index);
        if index(log.purged) > index(applied) {
            let (purged, applied) = (index(log.purged), index(applied));
            return Err(io::Error::other(format!(
                "the log begins after {purged}, the checkpoint is at {applied}"
            )));
        }
        Ok(())
    }
}
