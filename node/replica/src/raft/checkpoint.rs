//! The durable form of the replicated state. A restart begins from it, and snapshots are made of it.
//!
//! - CKPT-1 a checkpoint is one position of the log: all of its blocks, its
//!   membership and its digest belong to it.
//! - CKPT-2 the head is published only after the checkpoint is durable, and the log
//!   is purged only behind the head.
//! - CKPT-3 at open, the digest of all records must equal the one in the head (APPLY-1).
//! - CKPT-4 one task at a time reads, commits or replaces blocks: the one that holds the digests.
//! - CKPT-5 a node never holds two states: the quotas allow one that takes most of its memory. While it loads a snapshot, it is
//!   as empty as a new node, except that it knows its members. [`Loads`](super::Loads) tells readers of that.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use belfry_core::digest::Digest;
use belfry_core::state::{BlockId, Record, digest_of};
use belfry_internal as pb;
use bytes::Bytes;
use prost::Message as _;
use tokio::sync::watch;

use super::convert;
use super::loading::read_state;
use super::snapshot::{self, SnapshotFile};
use super::spool::{Spool, Spooled};
use super::state_machine::{Cut, Replicated, Shared};
use super::types::{LogId, StoredMembership};
use crate::codec;
use crate::store::{BlockKey, CheckpointPort, Offload};

/// Newest version of the checkpoint's layout. Version 1 has no compressed blocks.
const FORMAT: u32 = 2;

/// The head of a checkpoint.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Head {
    pub(super) applied: Option<LogId>,
    pub(super) membership: StoredMembership,
    pub(super) digest: Digest,
}

impl Head {
    pub(super) fn encode(&self) -> Bytes {
        let head = pb::CheckpointHead {
            applied: self.applied.as_ref().map(convert::log_id_to_wire),
            membership: Some(convert::stored_membership_to_wire(&self.membership)),
            digest: self.digest.0.to_le_bytes().to_vec().into(),
            format: FORMAT,
        };
        head.encode_to_vec().into()
    }

    pub(super) fn decode(bytes: Bytes) -> io::Result<Head> {
        let head = pb::CheckpointHead::decode(bytes).map_err(corrupt)?;
        if !(1..=FORMAT).contains(&head.format) {
            let what = format!("it has format {}, this release reads those up to {FORMAT}", head.format);
            return Err(io::Error::new(io::ErrorKind::Unsupported, what));
        }
        let digest =
            <[u8; 16]>::try_from(head.digest.as_ref()).map_err(|_| corrupt("its digest is not 16 bytes"))?;
        Ok(Head {
            applied: head.applied.map(convert::log_id),
            membership: convert::stored_membership(head.membership).map_err(corrupt)?,
            digest: Digest(u128::from_le_bytes(digest)),
        })
    }

    /// Compares the digest of the records with that of the head (CKPT-3).
    pub(super) fn must_have(&self, digest: Digest) -> io::Result<()> {
        if self.digest == digest {
            return Ok(());
        }
        Err(corrupt(format!("the digest of its records is {digest}, its head says {}", self.digest)))
    }

    fn index(&self) -> u64 {
        self.applied.as_ref().map_or(0, |applied| applied.index)
    }
}

/// The error for data that is damaged.
pub(super) fn corrupt(what: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

/// Adds the failed action to an error of the store.
fn failed(to: &'static str) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("cannot {to}: {error}"))
}

/// The digests of the blocks in the durable checkpoint. A commit computes only those of changed blocks.
#[derive(Debug, Default)]
pub(super) struct BlockDigests {
    blocks: BTreeMap<BlockKey, Digest>,
    pub(super) total: Digest,
}

impl BlockDigests {
    pub(super) fn set(&mut self, key: BlockKey, digest: Option<Digest>) {
        let former = match digest {
            Some(digest) => {
                self.total = self.total.plus(digest);
                self.blocks.insert(key, digest)
            }
            None => self.blocks.remove(&key),
        };
        if let Some(former) = former {
            self.total = self.total.minus(former);
        }
    }
}

/// Checkpoints of this node.
pub(super) struct Checkpoints {
    port: Arc<dyn CheckpointPort>,
    folder: PathBuf,
    offload: Offload,
    digests: Arc<tokio::sync::Mutex<BlockDigests>>,
    head: watch::Sender<Option<Head>>,
    /// The last snapshot file, while it is still being sent.
    written: Mutex<Weak<SnapshotFile>>,
}

impl std::fmt::Debug for Checkpoints {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Checkpoints").field("head", &*self.head.borrow()).finish_non_exhaustive()
    }
}

impl Checkpoints {
    /// Reads and verifies the whole durable checkpoint (CKPT-3). Blocks on the disk.
    pub(super) fn open(
        port: Arc<dyn CheckpointPort>,
        folder: PathBuf,
        offload: Offload,
    ) -> io::Result<(Arc<Checkpoints>, Replicated)> {
        snapshot::clear_folder(&folder)?;
        let head = port.head()?.map(Head::decode).transpose()?;
        let (state, digests) = read_state(port.blocks()?)?;
        let replicated = match &head {
            Some(head) => {
                head.must_have(digests.total)?;
                Replicated { state, applied: head.applied, membership: head.membership.clone() }
            }
            None if digests.blocks.is_empty() => Replicated::default(),
            None => return Err(corrupt("it has blocks but no head")),
        };
        let checkpoints = Checkpoints {
            port,
            folder,
            offload,
            digests: Arc::new(tokio::sync::Mutex::new(digests)),
            head: watch::Sender::new(head),
            written: Mutex::default(),
        };
        Ok((Arc::new(checkpoints), replicated))
    }

    /// Runs calls that wait for the disk.
    pub(super) fn offload(&self) -> &Offload {
        &self.offload
    }

    /// The last durable checkpoint (CKPT-2).
    pub(super) fn head(&self) -> Option<Head> {
        self.head.borrow().clone()
    }

    /// Index of the last durable checkpoint, 0 before the first.
    pub(super) fn index(&self) -> u64 {
        self.head.borrow().as_ref().map_or(0, Head::index)
    }

    /// Makes the applied state durable. If that fails, the node must stop, because
    /// the list of dirty blocks is lost.
    pub(super) async fn save(self: &Arc<Self>, shared: &Arc<Shared>) -> io::Result<Head> {
        let mut digests = self.digests.clone().lock_owned().await;
        let (this, shared) = (self.clone(), shared.clone());
        self.offload
            .run(move || {
                // A snapshot that could not be loaded leaves an empty state beside its checkpoint (CKPT-5).
                if let Some(head) = this.head().filter(|head| head.applied >= shared.applied()) {
                    return Ok(head);
                }
                let mut spool = Spool::new(&this.folder);
                let cut = shared.cut(|records| written(&records, &mut spool))?;
                this.commit(cut, spool, &mut digests)
            })
            .await
    }

    fn commit(
        &self,
        cut: Cut<Option<Written>>,
        spool: Spool,
        digests: &mut BlockDigests,
    ) -> io::Result<Head> {
        for (id, written) in &cut.blocks {
            digests.set(key_of(*id), written.as_ref().map(|written| written.digest));
        }
        // The spool goes with its last block, so that the store has its room on the disk.
        let changed = cut.blocks.into_iter().map(move |(id, written)| {
            Ok((key_of(id), written.map(|written| spool.take(written.value)).transpose()?))
        });
        let (applied, membership) = (cut.applied, cut.membership);
        let head = Head { applied, membership, digest: digests.total };
        self.port.commit(head.encode(), Box::new(changed)).map_err(failed("write the checkpoint"))?;
        self.head.send_replace(Some(head.clone()));
        Ok(head)
    }

    /// Replaces the checkpoint by a snapshot, and then the live state.
    pub(super) async fn install(
        self: &Arc<Self>,
        file: Arc<SnapshotFile>,
        shared: &Arc<Shared>,
    ) -> io::Result<()> {
        let mut digests = self.digests.clone().lock_owned().await;
        let (this, shared) = (self.clone(), shared.clone());
        self.offload
            .run(move || {
                let head = &file.head;
                // The disk comes first, as the file is verified (SNAP-2). A node that ends now starts again with the new state.
                let replaced = this.port.replace(head.encode(), &mut file.blocks()?);
                replaced.map_err(failed("replace the checkpoint by a snapshot"))?;
                this.head.send_replace(Some(head.clone()));
                // CKPT-5.
                shared.loads.during(|| {
                    shared.replace(Replicated { membership: shared.membership(), ..Replicated::default() });
                    let (state, fresh) = read_state(file.blocks()?)?;
                    head.must_have(fresh.total)?;
                    *digests = fresh;
                    tracing::info!(
                        index = head.index(),
                        "installed a snapshot of the leader: the log did not go back far enough"
                    );
                    shared.replace(Replicated {
                        state,
                        applied: head.applied,
                        membership: head.membership.clone(),
                    });
                    Ok(())
                })
            })
            .await
    }

    /// Writes the durable checkpoint into a file. Fails if the checkpoint has moved on from `applied`.
    pub(super) async fn write_snapshot(
        self: Arc<Self>,
        applied: Option<LogId>,
    ) -> io::Result<Arc<SnapshotFile>> {
        let digests = self.digests.clone().lock_owned().await;
        let offload = self.offload.clone();
        offload
            .run(move || {
                let head = self.head().filter(|head| head.applied == applied);
                let head = head.ok_or_else(|| io::Error::other("the checkpoint has moved on"))?;
                let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
                if let Some(file) = written.upgrade().filter(|file| file.head == head) {
                    return Ok(file);
                }
                // Give each file its own name: a former file of the same position may be about to be removed.
                let path = self.folder.join(format!("{}-{}.snap", head.index(), crate::random::ulid()));
                let file = Arc::new(snapshot::write_file(&path, &head, self.port.blocks()?)?);
                *written = Arc::downgrade(&file);
                drop(digests);
                Ok(file)
            })
            .await
    }

    /// A path for a snapshot that is being received.
    pub(super) fn receiving_path(&self) -> PathBuf {
        self.folder.join(format!("received-{}.snap", crate::random::ulid()))
    }

    /// Closes the store, after its current user.
    pub(super) async fn close(self: Arc<Self>) -> io::Result<()> {
        let digests = self.digests.clone().lock_owned().await;
        let offload = self.offload.clone();
        offload
            .run(move || {
                let closed = self.port.close();
                drop(digests);
                closed
            })
            .await
    }
}

/// A block as it is stored.
struct Written {
    digest: Digest,
    value: Spooled,
}

/// Encodes the records of a block. Returns `None` if the block is gone.
fn written(records: &[Record], spool: &mut Spool) -> Option<Written> {
    let is_gone = records.is_empty();
    (!is_gone).then(|| Written { digest: digest_of(records), value: spool.put(pack(records)) })
}

/// Encodes the records of a block as they lie on disk and in snapshots.
pub(super) fn pack(records: &[Record]) -> Bytes {
    codec::compress_block(codec::encode_block(records))
}

pub(super) fn key_of(id: BlockId) -> BlockKey {
    BlockKey { kind: id.kind as u8, number: id.number }
}

/// The digest of the records of an encoded block.
pub(super) fn digest_of_block(value: &Bytes) -> io::Result<Digest> {
    codec::decode_block(value).map(|records| digest_of(&records)).map_err(corrupt)
}
