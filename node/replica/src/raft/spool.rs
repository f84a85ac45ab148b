//! Keeps the encoded blocks of a checkpoint until its commit. All of a state may have changed, and a node has no memory for a
//! second one, so only the first blocks stay in memory.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::checkpoint::corrupt;

/// More than a storm of 100 000 runs changes.
const IN_MEMORY_BYTES_MAX: usize = 16 << 20;

/// The blocks of one checkpoint.
pub(super) struct Spool {
    path: PathBuf,
    bytes_in_memory: usize,
    /// The file has no name, so its room is free once it is closed.
    file: Option<File>,
    file_bytes: u64,
}

/// The place of a block in a spool.
pub(super) enum Spooled {
    InMemory(Bytes),
    InFile { offset: u64, length: usize, checksum: u32 },
}

impl Spool {
    pub(super) fn new(folder: &Path) -> Self {
        Self { path: folder.join("spool"), bytes_in_memory: 0, file: None, file_bytes: 0 }
    }

    /// Keeps a block. If the disk does not take it, it stays in memory, and the commit reports the trouble of the disk.
    pub(super) fn put(&mut self, block: Bytes) -> Spooled {
        if self.bytes_in_memory + block.len() > IN_MEMORY_BYTES_MAX
            && let Ok(spooled) = self.write(&block)
        {
            return spooled;
        }
        self.bytes_in_memory += block.len();
        // The encoder's buffer may be twice as large.
        Spooled::InMemory(Bytes::copy_from_slice(&block))
    }

    pub(super) fn take(&self, spooled: Spooled) -> io::Result<Bytes> {
        let (offset, length, checksum) = match spooled {
            Spooled::InMemory(block) => return Ok(block),
            Spooled::InFile { offset, length, checksum } => (offset, length, checksum),
        };
        let mut block = vec![0; length];
        self.file.as_ref().expect("it has written the block").read_exact_at(&mut block, offset)?;
        if crc32c::crc32c(&block) != checksum {
            return Err(corrupt("the disk has given back another block than was written"));
        }
        Ok(block.into())
    }

    fn write(&mut self, block: &[u8]) -> io::Result<Spooled> {
        let file = match &mut self.file {
            Some(file) => file,
            none => {
                // A crash before the removal leaves the file behind.
                let file =
                    File::options().read(true).write(true).create(true).truncate(true).open(&self.path)?;
                fs::remove_file(&self.path)?;
                none.insert(file)
            }
        };
        let offset = self.file_bytes;
        file.write_all_at(block, offset)?;
        self.file_bytes += block.len() as u64;
        Ok(Spooled::InFile { offset, length: block.len(), checksum: crc32c::crc32c(block) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three blocks of which one fits into memory.
    fn blocks() -> [Bytes; 3] {
        [1, 2, 3].map(|byte| vec![byte; IN_MEMORY_BYTES_MAX / 2 + 1].into())
    }

    #[test]
    fn further_blocks_go_to_a_file_that_leaves_no_trace_and_is_checked() {
        let folder = tempfile::tempdir().unwrap();
        let mut spool = Spool::new(folder.path());
        let [first, second, third] = blocks().map(|block| spool.put(block));
        assert!(spool.bytes_in_memory <= IN_MEMORY_BYTES_MAX);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
        spool.file.as_ref().unwrap().write_all_at(&[0], 0).unwrap();
        assert_eq!(spool.take(second).unwrap_err().kind(), io::ErrorKind::InvalidData);
        assert!(spool.take(first).unwrap() == blocks()[0] && spool.take(third).unwrap() == blocks()[2]);
    }

    #[test]
    fn the_file_of_a_crash_is_used_and_removed() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("spool"), "left").unwrap();
        let mut spool = Spool::new(folder.path());
        let spooled = blocks().map(|block| spool.put(block));
        assert!(spool.bytes_in_memory <= IN_MEMORY_BYTES_MAX);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
        assert!(spooled.map(|spooled| spool.take(spooled).unwrap()) == blocks());
    }

    #[test]
    fn blocks_that_the_disk_does_not_take_stay_in_memory() {
        let folder = tempfile::tempdir().unwrap();
        let mut spool = Spool::new(&folder.path().join("missing"));
        let spooled = blocks().map(|block| spool.put(block));
        assert!(spooled.map(|spooled| spool.take(spooled).unwrap()) == blocks());
    }
}
