//! Saves a snapshot of a running cluster: the committed state, at one position, as a stream of bytes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use belfry_core::{LogPosition, State, UnixMillis};
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use tokio::io::AsyncReadExt as _;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep};

use super::backup::BackupInfo;
use super::replica::{ProposeError, Replica};
use super::snapshot::SnapshotFile;

/// Bytes of the file that are read and sent at once.
const CHUNK_BYTES: usize = 1 << 20;
/// Longest wait for the checkpoint that becomes the snapshot. One of millions of changed schedules takes minutes.
const CHECKPOINT_WAIT: Duration = Duration::from_secs(600);
/// Pause between two looks for that checkpoint.
const LOOK_AGAIN: Duration = Duration::from_millis(20);
/// Tries to write the snapshot. The checkpoint may move on before it is read.
const TRIES: u32 = 10;

/// The reason why there is no snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SavingError {
    /// This node does not lead, or there is no leader.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// Another snapshot is being saved.
    #[error("another snapshot is being saved: try again when it is done")]
    Busy,
    /// The disk of this node failed.
    #[error("the snapshot cannot be written on this node: {0}")]
    Disk(#[source] io::Error),
}

/// A snapshot, ready to be sent.
#[derive(Debug)]
pub struct SavedSnapshot {
    /// The origin of the snapshot.
    pub info: BackupInfo,
    /// Its position in the log.
    pub position: LogPosition,
    /// The number of bytes to send.
    pub bytes: u64,
    header: Bytes,
    file: Arc<SnapshotFile>,
    permit: OwnedSemaphorePermit,
}

/// The right to save the next snapshot of a node.
#[derive(Debug)]
pub struct Saving {
    /// The index that the snapshot must include.
    wanted: u64,
    permit: OwnedSemaphorePermit,
}

impl Replica {
    /// Admits a snapshot, which will include everything that was acknowledged before the call.
    pub async fn begin_saving(&self) -> Result<Saving, SavingError> {
        let permit = self.inner.saving.clone().try_acquire_owned().map_err(|_| SavingError::Busy)?;
        self.read_barrier().await?;
        Ok(Saving { wanted: self.read_at(|at: LogPosition, _: &State| at.index), permit })
    }

    /// Writes that snapshot. For a large state this takes longer than a client waits for an answer.
    pub async fn save_snapshot(&self, saving: Saving, now: UnixMillis) -> Result<SavedSnapshot, SavingError> {
        let (inner, Saving { wanted, permit }) = (&self.inner, saving);
        let mut tries = 0;
        let file = loop {
            self.checkpoint_reaches(wanted).await?;
            let applied = inner.checkpoints.head().and_then(|head| head.applied);
            match inner.checkpoints.clone().write_snapshot(applied).await {
                Ok(file) => break file,
                Err(_moved_on) if tries < TRIES => tries += 1,
                Err(error) => return Err(SavingError::Disk(error)),
            }
        };
        let info = BackupInfo {
            cluster_id: self.cluster_id().unwrap_or_default(),
            node: self.node_id(),
            saved_at: now,
            release: env!("CARGO_PKG_VERSION").to_owned(),
        };
        let header = info.encode().map_err(SavingError::Disk)?;
        let length = tokio::fs::metadata(file.path()).await.map_err(SavingError::Disk)?.len();
        let position = file
            .head
            .applied
            .map_or_else(LogPosition::default, |id| LogPosition { term: id.leader_id.term, index: id.index });
        Ok(SavedSnapshot { info, position, bytes: header.len() as u64 + length, header, file, permit })
    }

    /// Asks for checkpoints until one includes everything up to `wanted`.
    async fn checkpoint_reaches(&self, wanted: u64) -> Result<(), SavingError> {
        let inner = &self.inner;
        let give_up = Instant::now() + CHECKPOINT_WAIT;
        while inner.checkpoints.index() < wanted {
            if Instant::now() >= give_up {
                let slow = io::Error::new(
                    io::ErrorKind::TimedOut,
                    "its checkpoint takes too long: the disk is slow",
                );
                return Err(SavingError::Disk(slow));
            }
            // A checkpoint under way may be of an earlier position. Then another one follows.
            inner.raft.trigger().snapshot().await.map_err(|_| ProposeError::Stopped)?;
            sleep(LOOK_AGAIN).await;
        }
        Ok(())
    }
}

impl SavedSnapshot {
    /// The bytes of the snapshot, in pieces.
    pub fn into_chunks(self) -> impl Stream<Item = io::Result<Bytes>> + Send + 'static {
        let Self { header, file, permit, .. } = self;
        let pieces = stream::unfold((file, None, permit), |(file, opened, permit)| async move {
            let read = async {
                let mut opened = match opened {
                    Some(opened) => opened,
                    None => tokio::fs::File::open(file.path()).await?,
                };
                let mut chunk = Vec::with_capacity(CHUNK_BYTES);
                (&mut opened).take(CHUNK_BYTES as u64).read_to_end(&mut chunk).await?;
                Ok::<_, io::Error>((Bytes::from(chunk), opened))
            };
            match read.await {
                Ok((chunk, _)) if chunk.is_empty() => None,
                Ok((chunk, opened)) => Some((Ok(chunk), (file, Some(opened), permit))),
                // The receiver finds the snapshot cut off.
                Err(error) => Some((Err(error), (file, None, permit))),
            }
        });
        stream::iter([Ok(header)]).chain(pieces)
    }
}
