//! An entry of the log in memory. Old entries are compressed, because only a follower that was away reads them.
//!
//! The compressed form is neither stored nor sent.

use bytes::Bytes;

use super::{LogEntry, LogId};

/// Size from which on a payload has several commands, which repeat each other.
const COMPRESSED_BYTES_MIN: usize = 1 << 10;
/// Size of the largest payload that is shrunk. It takes some 0.2 ms, during which the log is locked.
const SHRUNK_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, Debug)]
pub(super) struct Held {
    pub(super) id: LogId,
    payload_bytes: usize,
    /// The payload. It is compressed if it is shorter than `payload_bytes`.
    kept: Bytes,
}

impl Held {
    pub(super) fn new(entry: &LogEntry) -> Self {
        Self { id: entry.id, payload_bytes: entry.payload.len(), kept: entry.payload.clone() }
    }

    /// The size of the payload as it was appended.
    pub(super) fn payload_bytes(&self) -> usize {
        self.payload_bytes
    }

    pub(super) fn is_compressed(&self) -> bool {
        self.kept.len() < self.payload_bytes
    }

    /// The entry as it was appended.
    pub(super) fn entry(&self) -> LogEntry {
        let payload = if self.is_compressed() {
            lz4_flex::block::decompress(&self.kept, self.payload_bytes)
                .expect("it was compressed here")
                .into()
        } else {
            self.kept.clone()
        };
        LogEntry { id: self.id, payload }
    }

    /// Compresses the payload if that saves room, or else copies it. A slice would keep the whole message in memory
    /// in which it came with its neighbours.
    pub(super) fn shrink(&mut self) {
        if self.is_compressed() || self.payload_bytes > SHRUNK_BYTES_MAX {
            return;
        }
        let compressed =
            (self.payload_bytes >= COMPRESSED_BYTES_MIN).then(|| lz4_flex::block::compress(&self.kept));
        self.kept = match compressed {
            Some(compressed) if compressed.len() < self.payload_bytes => Bytes::copy_from_slice(&compressed),
            Some(_) | None => Bytes::copy_from_slice(&self.kept),
        };
    }
}
