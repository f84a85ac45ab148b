//! The storage of a node, behind two ports: the Raft log and the checkpoints of the replicated state.
//!
//! ```text
//!   raft ──► LogPort ────────► WalLog (own segmented files)      MemoryLog (tests, simulation)
//!        └─► CheckpointPort ─► SledCheckpoint (packed blocks)    MemoryCheckpoint (tests, simulation)
//!   start ─► DataFolder: identity, lock, layout
//!   every call that waits for the disk ─► OffloadPort: a thread of its own
//! ```
//!
//! This module knows neither consensus nor schedules: entries are ids with opaque bytes, and state is opaque
//! blocks. It is the only user of `sled`.
//!
//! The log is our own, because `sled` alone lost acknowledged writes in power cuts and did not notice flipped bits.
//!
//! - STORE-1 an acknowledged write survives `kill -9` and a power cut, whole and unchanged. Otherwise the
//!   store refuses to open or to be read, and names the damage and its fix. It never silently goes back.
//! - STORE-2 votes, appends, truncations and purges become durable in the order of their requests.
//! - STORE-3 the first failed write or sync is final: every later call fails with the same cause. After a
//!   failed sync the content of the disk is unknown, and the system may go on showing data that never reached
//!   it. Only a new process recovers. It opens the data folder, which makes it read the disk (FOLDER-7). Data
//!   that is missing there was never acknowledged.
//! - STORE-4 a checkpoint is stored completely or not at all, whatever ends its write.
//! - STORE-5 no content of a file makes a store panic.

mod checkpoint;
#[cfg(test)]
pub(crate) mod conformance;
mod disk_space;
mod error;
mod files;
mod folder;
mod held;
mod memory;
mod offload;
mod view;
mod wal;

use std::io;

use bytes::Bytes;

pub use checkpoint::SledCheckpoint;
pub use disk_space::DiskRoom;
pub use error::{LOST_DATA_ADVICE, StoreError};
pub use folder::{DataFolder, FolderError, Identity, StoredIdentity};
pub use memory::{MemoryCheckpoint, MemoryLog};
pub use offload::{BlockingThreads, DiskCall, Offload, OffloadPort};
pub use wal::{LogOwner, WalCounters, WalLog, WalOptions};

/// Names one entry of the Raft log.
///
/// The derived order is term, node, index. Raft itself needs only equality and the index: two entries of one
/// log are ordered by `index` alone, and that is the only order this module uses.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct LogId {
    /// Term of the leader that proposed the entry.
    pub term: u64,
    /// That leader's node id.
    pub node: u64,
    /// Place in the log.
    pub index: u64,
}

/// One entry of the Raft log. Only the caller knows the meaning of its payload.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogEntry {
    /// Its place in the log.
    pub id: LogId,
    /// Opaque bytes. They are returned as they were stored.
    pub payload: Bytes,
}

/// The vote that a node must never forget.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Vote {
    /// The term of the vote.
    pub term: u64,
    /// The candidate voted for.
    pub node: u64,
    /// True if a quorum granted it, so that the candidate leads this term.
    pub committed: bool,
}

/// Called exactly once, when all requests up to this one are durable or have failed for good.
///
/// It runs on the store's own thread, so it must be short and must not call the store.
pub type Durable = Box<dyn FnOnce(io::Result<()>) + Send>;

/// The state of a log at one moment.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct LogState {
    /// Last vote saved.
    pub vote: Option<Vote>,
    /// Last hint given to [`LogPort::save_committed`]; after a crash it may be an older one.
    pub committed: Option<LogId>,
    /// Last entry dropped from the front.
    pub purged: Option<LogId>,
    /// Last entry present, or `purged` when there is none.
    pub last: Option<LogId>,
    /// Bytes of the entries not purged yet, all of them held in memory: purge when this grows too large.
    pub retained_bytes: u64,
}

/// Port: the Raft log of one node.
///
/// Votes, appends, truncations and purges share one queue, so none overtakes another (STORE-2). `read` and
/// `state` show a change at once, before it is durable. A call that contradicts the log (a hole, a truncation
/// below the purged entries) changes nothing and reports `InvalidInput`.
pub trait LogPort: Send + Sync + 'static {
    /// Adds entries at the end. The first one follows the last entry present, or starts an empty log at any
    /// index. Blocks while too many bytes wait to become durable.
    fn append(&self, entries: Vec<LogEntry>, durable: Durable);

    /// Replaces the vote.
    fn save_vote(&self, vote: Vote, durable: Durable);

    /// Drops every entry after `last`, or all entries if it is `None`.
    fn truncate_after(&self, last: Option<LogId>, durable: Durable);

    /// Drops every entry up to and including `upto`. If a snapshot took their place, `upto` may
    /// lie beyond the end.
    fn purge(&self, upto: LogId, durable: Durable);

    /// Stores how far the log is committed. This is a hint: it is not synced, and after a crash it
    /// may be an older one.
    fn save_committed(&self, committed: Option<LogId>);

    /// The entries with `from <= index < to_exclusive`, in order, as far as they are present. Returns at
    /// least one if there is one, and no more than fit into `bytes_max`.
    fn read(&self, from: u64, to_exclusive: u64, bytes_max: usize) -> io::Result<Vec<LogEntry>>;

    /// The present state of the log.
    fn state(&self) -> LogState;

    /// Makes everything durable and stops the log's thread. Later calls fail.
    fn close(&self);
}

/// Names one block of the replicated state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct BlockKey {
    /// The kind of its records.
    pub kind: u8,
    /// The number of the block among those of its kind.
    pub number: u64,
}

/// The blocks of a checkpoint, read one by one.
pub type Blocks<'a> = Box<dyn Iterator<Item = io::Result<(BlockKey, Bytes)>> + Send + 'a>;

/// The blocks that a commit changes, read one by one. Each key comes once, and `None` removes its block.
pub type Changed<'a> = Box<dyn ExactSizeIterator<Item = io::Result<(BlockKey, Option<Bytes>)>> + 'a>;

/// Port: checkpoints of the replicated state, as blocks of records written behind.
///
/// All calls block on the disk: keep them off the async threads. One writer at a time.
pub trait CheckpointPort: Send + Sync + 'static {
    /// The encoded head of the last durable checkpoint, `None` before the first.
    fn head(&self) -> io::Result<Option<Bytes>>;

    /// Every block of the last durable checkpoint, in the order of its key. This is not a snapshot, so commit
    /// nothing while reading.
    fn blocks(&self) -> io::Result<Blocks<'_>>;

    /// Sets the head and changes the named blocks. Either all of it happens or nothing, and it is durable on
    /// return (STORE-4).
    fn commit(&self, head: Bytes, changed: Changed<'_>) -> io::Result<()>;

    /// Replaces everything, for a snapshot that was installed. After a crash either the old or the new
    /// checkpoint is there.
    fn replace(
        &self,
        head: Bytes,
        blocks: &mut dyn Iterator<Item = io::Result<(BlockKey, Bytes)>>,
    ) -> io::Result<()>;

    /// Makes everything durable and releases the files. Later calls fail.
    fn close(&self) -> io::Result<()>;
}
