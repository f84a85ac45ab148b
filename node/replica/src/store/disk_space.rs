//! The free space on the disk of a node.
//!
//! A node needs room for its log, and for two to three times its checkpoint. A checkpoint has a few hundred bytes for each
//! schedule and row before compression, plus the stored output.

use std::path::Path;

use nix::sys::statvfs::statvfs;

/// Room on a disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskRoom {
    /// Bytes that this user may still write.
    pub free_bytes: u64,
    /// Bytes of the whole disk.
    pub size_bytes: u64,
}

impl DiskRoom {
    /// Reads the room on the disk that holds this folder. Returns `None` if the system does not tell it.
    pub fn read(folder: &Path) -> Option<Self> {
        let about = statvfs(folder).ok()?;
        // The types of these numbers differ between systems.
        let bytes = |blocks| {
            u64::try_from(u128::from(blocks) * u128::from(about.fragment_size())).unwrap_or(u64::MAX)
        };
        Some(Self { free_bytes: bytes(about.blocks_available()), size_bytes: bytes(about.blocks()) })
    }

    /// The free bytes, if they are less than a tenth of the disk and less than 2 GiB: the room for a large snapshot.
    pub(crate) fn low_bytes(self) -> Option<u64> {
        (self.free_bytes < (self.size_bytes / 10).min(2 << 30)).then_some(self.free_bytes)
    }
}
