//! The calls to `sled`, and the work that it leaves to us: syncing (CHECK-1), sizes (CHECK-2), panics
//! (CHECK-4), freeing (CHECK-6, CHECK-9), and the translation of its errors.

use std::fs::File;
use std::io;
use std::mem::ManuallyDrop;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::{codec, journal};
use crate::store::{BlockKey, StoreError, files};

/// Small, because everything is read once at start, and later only values that are written anew. A large
/// cache would only cost memory.
const CACHE_BYTES: u64 = 16 << 20;
/// A message larger than a quarter of a segment becomes a blob file (CHECK-2).
const SEGMENT_BYTES: usize = 4 << 20;
/// The most values of a leaf. sled splits one at more than 16, and a few more may arrive before that.
const LEAF_VALUES_MAX: usize = 20;
/// The largest value that we store. A leaf full of them, with keys and headers, still fits into a
/// quarter of a segment. Readers take values of any size.
pub(super) const CHUNK_BYTES: usize = 8 << 10;
const _: () = assert!((CHUNK_BYTES + 64) * LEAF_VALUES_MAX < SEGMENT_BYTES / 4);
/// Longest wait for sled's own threads to release its file. They take milliseconds.
const LET_GO_MAX: Duration = Duration::from_secs(5);
/// The most steps of [`free_replaced`]. Each one frees some hundred values. A checkpoint of a million
/// schedules takes fewer.
const FREE_STEPS_MAX: u32 = 10_000;
/// Look-ups of each value that was read or written (CHECK-9). A leaf has eight values or more, as a rule.
const LOOKS: usize = 8;
const TREE_PREFIX: &str = "blocks-";
/// The beginning of the message of sled's panic when it gets no memory.
const NO_MEMORY: &str = "failed to allocate";

/// Keys with their new values. `None` removes one.
pub(super) type Writes = Vec<(sled::IVec, Option<sled::IVec>)>;

/// The open database. Clones share it.
#[derive(Clone)]
pub(super) struct Engine {
    pub(super) folder: PathBuf,
    db: sled::Db,
}

impl std::fmt::Debug for Engine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Engine").field("folder", &self.folder).finish_non_exhaustive()
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // The last handle of a tree flushes it. After a panic that would wait for ever (CHECK-4).
        if std::thread::panicking() {
            std::mem::forget(self.db.clone());
        }
    }
}

impl Engine {
    pub(super) fn open(folder: &Path) -> Result<Engine, StoreError> {
        remove_unfinished(folder).map_err(StoreError::io("tidy up", folder))?;
        let config = sled::Config::new().path(folder).segment_size(SEGMENT_BYTES);
        let config = config.cache_capacity(CACHE_BYTES).flush_every_ms(None);
        let db = config.open().map_err(|error| engine_error("open", folder, error))?;
        Ok(Engine { folder: folder.to_path_buf(), db })
    }

    /// The generation of the tree that counts. `None` before the first start has ended.
    pub(super) fn read_pointer(&self) -> Result<Option<u64>, StoreError> {
        let value = self.db.get(codec::POINTER_KEY).map_err(|error| self.error("read", error))?;
        let Some(value) = value else { return Ok(None) };
        match codec::parse_pointer_value(&value) {
            Some((found, _)) if found > codec::FORMAT => {
                let path = self.folder.clone();
                Err(StoreError::NewerFormat { path, found, supported: codec::FORMAT })
            }
            Some((_, Some(generation))) => Ok(Some(generation)),
            Some((_, None)) | None => {
                Err(self.damaged("the pointer to its checkpoint is not what was written"))
            }
        }
    }

    /// Durably makes the tree of `generation` the one that counts (CHECK-3).
    pub(super) fn point_at(&self, generation: u64) -> Result<(), StoreError> {
        let written = self.db.insert(codec::POINTER_KEY, codec::pointer_value(generation));
        written.map_err(|error| self.error("write to", error))?;
        self.make_durable()
    }

    pub(super) fn read_head(&self, tree: &sled::Tree) -> Result<Option<Bytes>, StoreError> {
        let value = tree.get(codec::HEAD_KEY).map_err(|error| self.error("read", error))?;
        let Some(value) = value else { return Ok(None) };
        match codec::parse_head_value(&value) {
            Some(head) => Ok(Some(Bytes::copy_from_slice(head))),
            None => Err(self.damaged("its head is not what was written")),
        }
    }

    pub(super) fn open_tree(&self, generation: u64) -> Result<sled::Tree, StoreError> {
        self.db.open_tree(tree_name(generation)).map_err(|error| self.error("open", error))
    }

    pub(super) fn has_tree(&self, generation: u64) -> bool {
        self.trees().iter().any(|name| name == tree_name(generation).as_bytes())
    }

    /// Drops the trees that replacements left behind, before or after the pointer moved.
    pub(super) fn drop_trees_but(&self, generation: u64) -> Result<(), StoreError> {
        let kept = tree_name(generation);
        for name in self.trees().iter().filter(|name| name.as_ref() != kept.as_bytes()) {
            // The database lets go of the tree, and a panic must not drop its last handle (CHECK-4).
            let handle = ManuallyDrop::new(self.db.open_tree(name));
            let dropped = self.db.drop_tree(name);
            drop(ManuallyDrop::into_inner(handle));
            dropped.map_err(|error| self.error("tidy up", error))?;
        }
        Ok(())
    }

    /// Returns true if a tree has content. A first start that was cut off leaves at most an empty tree.
    pub(super) fn holds_blocks(&self) -> Result<bool, StoreError> {
        for name in self.trees() {
            let tree = self.db.open_tree(name).map_err(|error| self.error("open", error))?;
            if tree.first().map_err(|error| self.error("read", error))?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn trees(&self) -> Vec<sled::IVec> {
        let names = self.db.tree_names().into_iter();
        names.filter(|name| name.starts_with(TREE_PREFIX.as_bytes())).collect()
    }

    /// The keys of a block's chunks, from number `first` on. After a torn batch they may have gaps.
    pub(super) fn read_chunk_keys(
        &self,
        tree: &sled::Tree,
        block: BlockKey,
        first: u32,
    ) -> Result<Vec<sled::IVec>, StoreError> {
        let chunks = tree.range(codec::chunk_key(block, first)..=codec::chunk_key(block, u32::MAX));
        chunks.keys().collect::<Result<_, _>>().map_err(|error| self.error("read", error))
    }

    /// Writes one batch durably. After a failure the tree may have any part of it.
    ///
    /// Each batch needs its own sync, because the next one may reuse the room that this one has freed.
    pub(super) fn apply(&self, tree: &sled::Tree, writes: Writes) -> Result<(), StoreError> {
        #[cfg(test)]
        super::tests::tear_if_due(tree, &writes);
        let written: Vec<_> = writes.iter().map(|(key, _)| key.clone()).collect();
        let mut batch = sled::Batch::default();
        for (key, value) in writes {
            match value {
                Some(value) => batch.insert(key, value),
                None => batch.remove(key),
            }
        }
        tree.apply_batch(batch).map_err(|error| self.error("write to", error))?;
        self.make_durable()?;
        written
            .iter()
            .try_for_each(|key| let_cache_evict(tree, key))
            .map_err(|error| self.error("read", error))?;
        free_replaced();
        Ok(())
    }

    /// Makes everything written so far survive a power cut (CHECK-1).
    pub(super) fn make_durable(&self) -> Result<(), StoreError> {
        self.db.flush().map_err(|error| self.error("flush", error))?;
        let file = self.folder.join("db");
        File::open(&file).and_then(|file| file.sync_all()).map_err(StoreError::io("sync", &file))?;
        files::sync_folder(&self.folder)
    }

    pub(super) fn damaged(&self, what: impl Into<String>) -> StoreError {
        StoreError::damaged(&self.folder, None, what)
    }

    fn error(&self, action: &'static str, error: sled::Error) -> StoreError {
        engine_error(action, &self.folder, error)
    }
}

/// Removes a journal that was not finished, and the index that a former start did not finish (CHECK-7). sled keeps the
/// index before it until the new one is complete and renamed.
fn remove_unfinished(folder: &Path) -> io::Result<()> {
    let journal = files::fresh_name(&folder.join(journal::NAME));
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path == journal || path.extension().is_some_and(|extension| extension == "generating") {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// Upholds CHECK-9. Each of the 256 parts of sled's cache evicts only at every 64th access.
fn let_cache_evict(tree: &sled::Tree, key: &[u8]) -> sled::Result<()> {
    (0..LOOKS).try_for_each(|_| tree.contains_key(key).map(drop))
}

/// Frees the memory that sled has replaced, by calls from this thread (CHECK-6). After a large checkpoint its
/// buffers and pages take hundreds of megabytes, and would stay until the next ones. Gives up after some
/// milliseconds if another thread, in the midst of a call, holds it up.
pub(super) fn free_replaced() {
    let gone = Arc::new(AtomicBool::new(false));
    let last = gone.clone();
    // Deferred calls run in order. When this one has run, so have all that this thread left before.
    crossbeam_epoch::pin().defer(move || last.store(true, Ordering::Relaxed));
    for _ in 0..FREE_STEPS_MAX {
        if gone.load(Ordering::Relaxed) {
            return;
        }
        crossbeam_epoch::pin().flush();
    }
}

/// Waits until the file can be opened again. sled's own threads hold it for a moment after its last handle is
/// dropped (CHECK-5).
pub(super) fn wait_until_let_go(folder: &Path) {
    let start = Instant::now();
    while let Ok(file) = File::open(folder.join("db"))
        && file.try_lock().is_err()
        && start.elapsed() < LET_GO_MAX
    {
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// A part of a block.
struct Chunk {
    block: BlockKey,
    /// The number of chunks in its block.
    chunks: u32,
    bytes: Vec<u8>,
}

/// The blocks of a tree in order of their keys. Every value is checked. The iterator ends
/// after its first error.
pub(super) struct StoredBlocks {
    folder: PathBuf,
    tree: sled::Tree,
    values: sled::Iter,
    failed: bool,
}

impl StoredBlocks {
    pub(super) fn new(tree: &sled::Tree, folder: &Path) -> Self {
        Self { folder: folder.to_path_buf(), tree: tree.clone(), values: tree.iter(), failed: false }
    }

    fn read(&mut self) -> Result<Option<(BlockKey, Bytes)>, StoreError> {
        let Some(Chunk { block, chunks, mut bytes }) = self.read_chunk(0)? else { return Ok(None) };
        for number in 1..chunks {
            match self.read_chunk(number)? {
                Some(next) if (next.block, next.chunks) == (block, chunks) => {
                    bytes.extend_from_slice(&next.bytes)
                }
                Some(_) | None => {
                    let what = format!("block {} of kind {} is not whole", block.number, block.kind);
                    return Err(self.damaged(what));
                }
            }
        }
        Ok(Some((block, bytes.into())))
    }

    /// The next chunk, which must have this number.
    fn read_chunk(&mut self, number: u32) -> Result<Option<Chunk>, StoreError> {
        let Some(item) = self.values.find(|item| !matches!(item, Ok((key, _)) if key == codec::HEAD_KEY))
        else {
            return Ok(None);
        };
        let unreadable = |error| engine_error("read", &self.folder, error);
        let (key, value) = item.map_err(unreadable)?;
        let_cache_evict(&self.tree, &key).map_err(unreadable)?;
        match codec::parse_chunk_key(&key).zip(codec::parse_chunk_value(&key, &value)) {
            Some(((block, found), (chunks, bytes))) if found == number && found < chunks => {
                Ok(Some(Chunk { block, chunks, bytes: bytes.to_vec() }))
            }
            Some(_) => Err(self
                .damaged(format!("there is no part {number} of a block before the value at key {key:02x?}"))),
            None => Err(self.damaged(format!("the value at key {key:02x?} is not what was written"))),
        }
    }

    fn damaged(&self, what: String) -> StoreError {
        StoreError::damaged(&self.folder, None, what)
    }
}

impl Iterator for StoredBlocks {
    type Item = Result<(BlockKey, Bytes), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed {
            return None;
        }
        let folder = self.folder.clone();
        let block = fenced(&folder, || self.read());
        self.failed = block.is_err();
        if matches!(block, Ok(None)) {
            free_replaced();
        }
        block.transpose()
    }
}

/// Runs `call`, and reports a panic of the engine as the damage that caused it (CHECK-4).
pub(super) fn fenced<T>(path: &Path, call: impl FnOnce() -> Result<T, StoreError>) -> Result<T, StoreError> {
    let damaged = |said| StoreError::damaged(path, None, format!("the storage engine gave up: {said}"));
    fenced_as(path, call, damaged)
}

/// Runs `call`, and reports a panic of the engine as `error` does, unless the engine lacked memory.
pub(super) fn fenced_as<T>(
    path: &Path,
    call: impl FnOnce() -> Result<T, StoreError>,
    error: impl FnOnce(String) -> StoreError,
) -> Result<T, StoreError> {
    // Unwind safety: after a panic the store is not opened at all, has failed for good, or is only read.
    catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|panic| {
        let said = panic.downcast_ref::<String>().map(String::as_str);
        let said = said.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("it did not say why");
        if said.starts_with(NO_MEMORY) {
            return Err(StoreError::io("write to", path)(io::ErrorKind::OutOfMemory.into()));
        }
        Err(error(said.to_owned()))
    })
}

fn engine_error(action: &'static str, path: &Path, error: sled::Error) -> StoreError {
    match error {
        sled::Error::Io(source) => StoreError::Io { action, path: path.to_path_buf(), source },
        other => {
            StoreError::damaged(path, None, format!("the storage engine refuses to {action} it: {other}"))
        }
    }
}

fn tree_name(generation: u64) -> String {
    format!("{TREE_PREFIX}{generation}")
}
