//! The journal: one file with the whole commit that `sled` is about to get (CHECK-1).
//!
//! ```text
//!  frame*     length u64, CRC-32C u32 (of the frame's number and its body), body      little endian
//!    first    1 and the head before the commit, or 0 if there was none
//!    second   number of changes u64, the new head
//!    others   kind u8, number u64, then 1 and the block, or 0 if it is removed
//! ```
//! The file gets its name once it is complete and durable. So a journal that is cut or changed is damage.

use std::fs::{self, File};
use std::io::{self, BufReader, Read as _, Write as _};
use std::path::{Path, PathBuf};

use bytes::{Buf as _, Bytes};

use super::codec;
use crate::store::{BlockKey, Changed, StoreError, files};

pub(super) const NAME: &str = "journal";

/// A block with its new content. `None` removes it.
pub(super) type Change = (BlockKey, Option<Bytes>);

/// A journal that is being read.
pub(super) struct Journal {
    /// The head of the checkpoint that the commit changes.
    pub(super) former: Option<Bytes>,
    pub(super) head: Bytes,
    changes_left: u64,
    frames: Frames,
}

impl Journal {
    /// Makes a commit durable, and frees its blocks.
    pub(super) fn write(
        folder: &Path,
        former: Option<&[u8]>,
        head: &[u8],
        changed: Changed<'_>,
    ) -> Result<(), StoreError> {
        files::write_whole_by(&folder.join(NAME), |out| {
            let mut frame = |number: u64, start: &[u8], rest: &[u8]| {
                let sealed = codec::seal(&number.to_le_bytes(), start, rest);
                out.write_all(&(sealed.len() as u64).to_le_bytes())?;
                out.write_all(&sealed)
            };
            frame(0, &[former.is_some().into()], former.unwrap_or_default())?;
            frame(1, &(changed.len() as u64).to_le_bytes(), head)?;
            for (change, number) in changed.zip(2..) {
                let (key, block) = change?;
                let start = [&[key.kind][..], &key.number.to_le_bytes(), &[block.is_some().into()]].concat();
                frame(number, &start, &block.unwrap_or_default())?;
            }
            Ok(())
        })
    }

    /// Opens the journal, which must exist.
    pub(super) fn open(folder: &Path) -> Result<Journal, StoreError> {
        let path = folder.join(NAME);
        let input = BufReader::new(File::open(&path).map_err(StoreError::io("open", &path))?);
        let mut frames = Frames { path, input, number: 0 };
        let former = optional(frames.read(1)?);
        let mut head = frames.read(8)?;
        let changes_left = head.get_u64_le();
        Ok(Journal { former, head, changes_left, frames })
    }

    pub(super) fn exists(folder: &Path) -> Result<bool, StoreError> {
        folder.join(NAME).try_exists().map_err(StoreError::io("list", folder))
    }

    /// Reads the next change. `None` after the last one.
    pub(super) fn read_change(&mut self) -> Result<Option<Change>, StoreError> {
        if self.changes_left == 0 {
            return Ok(None);
        }
        self.changes_left -= 1;
        let mut body = self.frames.read(10)?;
        let key = BlockKey { kind: body.get_u8(), number: body.get_u64_le() };
        Ok(Some((key, optional(body))))
    }

    /// Removes the file. That needs no sync: a journal that comes back changes nothing.
    pub(super) fn remove(self) -> Result<(), StoreError> {
        fs::remove_file(&self.frames.path).map_err(StoreError::io("remove", &self.frames.path))
    }
}

fn optional(mut body: Bytes) -> Option<Bytes> {
    (body.get_u8() == 1).then_some(body)
}

struct Frames {
    path: PathBuf,
    input: BufReader<File>,
    number: u64,
}

impl Frames {
    /// The body of the next frame, which has at least `bytes_min` bytes.
    fn read(&mut self, bytes_min: usize) -> Result<Bytes, StoreError> {
        let sealed = self.read_sealed().map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => StoreError::damaged(&self.path, None, "it ends too early"),
            _other => StoreError::io("read", &self.path)(error),
        })?;
        match codec::unseal(&self.number.to_le_bytes(), &sealed) {
            Some(body) if body.len() >= bytes_min => {
                self.number += 1;
                Ok(sealed.slice_ref(body))
            }
            Some(_) | None => {
                let what = format!("frame {} is not what was written", self.number);
                Err(StoreError::damaged(&self.path, None, what))
            }
        }
    }

    fn read_sealed(&mut self) -> io::Result<Bytes> {
        let mut length = [0; 8];
        self.input.read_exact(&mut length)?;
        let length = u64::from_le_bytes(length);
        // The buffer grows with the data: a damaged length must not allocate memory.
        let mut sealed = Vec::new();
        if (&mut self.input).take(length).read_to_end(&mut sealed)? as u64 != length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(sealed.into())
    }
}
