//! Checkpoints of the replicated state on `sled`, a few values per block.
//!
//! ```text
//!  default tree   "generation" ─► n                          the pointer: which tree counts
//!  tree "blocks-n" "head"      ─► the caller's head
//!                  kind, number, chunk ─► part of a block    each value with a checksum over key and value
//!  file "journal"                                            the commit that is under way
//! ```
//! - CHECK-1 a commit is durable in the journal before `sled` gets any of it, and the next start finishes it from
//!   there. A batch of `sled` is atomic only if the process is killed: after a panic or an error, half of it stays. We
//!   flush each batch and then sync it ourselves, because `sled` syncs ranges of its file without the file's size.
//! - CHECK-2 no node of `sled` grows into a blob file. So blocks are cut into chunks, and segments are
//!   large (`engine`). `sled` never syncs blob files, and they break it when the power is cut. Without a
//!   sync of our own none of 6 cuts left a store that opens. With one, 6 of 40 cuts still left blocks of
//!   two checkpoints.
//! - CHECK-3 a replacement is written as a new tree. It counts once the pointer has moved to it, in
//!   one durable write.
//! - CHECK-4 `sled` panics on some damage, and when it gets no memory. Every call to it is fenced. After a panic in a
//!   write it stays open until the process ends, because closing it would wait for the buffer that the panic has lost.
//! - CHECK-5 a closed folder can be opened again at once. `sled`'s own threads hold its file for a moment
//!   longer, and `close` waits for them.
//! - CHECK-6 a commit frees the memory that it has replaced, unless a reader still needs it. `sled` frees
//!   memory by epochs, which pass only while it is called.
//! - CHECK-7 a start that is killed, or finds the disk full, leaves a store that opens. `sled` writes an index at each
//!   start, and would take its own half-written file for damage at every later one.
//! - CHECK-8 releases below feature level 8 ignore the journal. While one of them may open the store, a commit is one
//!   batch. A journal counts only for the checkpoint that it names, because such a release may have written others since.
//! - CHECK-9 the cache of `sled` stays near its limit. It evicts by the count of accesses, and each of our large values has
//!   only one or two, so it would keep a gigabyte of them. We look each value up some more times.
//!
//! `sled` may silently go back to an older checkpoint when its file is damaged. This module cannot notice
//! that. Its caller compares the head with the log ([`DataFolder::verify`](super::DataFolder::verify)), and
//! the blocks with the digest in the head.
//!
//! The journal also lets `sled` take a commit in small batches, which need little memory.

mod codec;
mod engine;
mod journal;

#[cfg(test)]
mod tests;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use super::{BlockKey, Blocks, Changed, CheckpointPort, StoreError};
use engine::{CHUNK_BYTES, Engine, StoredBlocks, Writes, fenced, fenced_as};
use journal::Journal;

/// Bytes of blocks in one batch of `sled`, which holds several times as much in memory until the batch ends.
const STEP_BYTES: usize = 4 << 20;

/// [`CheckpointPort`] on `sled`.
#[derive(Debug)]
pub struct SledCheckpoint {
    path: PathBuf,
    inner: Mutex<State>,
}

#[derive(Debug)]
enum State {
    Open(Box<Opened>),
    /// A write failed (STORE-3). The files stay open, because dropping them would try to write again.
    Failed(#[expect(dead_code, reason = "kept open")] Box<Opened>, Arc<StoreError>),
    Closed,
}

impl SledCheckpoint {
    /// Opens the store in `folder`, which must exist. An empty folder becomes an empty store. The content is
    /// checked when it is read.
    pub fn open(folder: &Path) -> Result<SledCheckpoint, StoreError> {
        let opened = fenced(folder, || Opened::open(folder))?;
        Ok(SledCheckpoint { path: folder.to_path_buf(), inner: Mutex::new(State::Open(Box::new(opened))) })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read<T>(&self, read: impl FnOnce(&Opened) -> Result<T, StoreError>) -> Result<T, StoreError> {
        match &*self.lock() {
            State::Open(opened) => fenced(&self.path, || read(opened)),
            State::Failed(_, cause) => Err(StoreError::Failed(cause.clone())),
            State::Closed => Err(StoreError::Closed(self.path.clone())),
        }
    }

    /// Runs one write. After the first failure no other write is tried (STORE-3).
    fn write(&self, write: impl FnOnce(&mut Opened) -> Result<(), StoreError>) -> Result<(), StoreError> {
        let mut state = self.lock();
        let outcome = match &mut *state {
            State::Open(opened) => {
                let write = || {
                    // A panic drops this clone, which then keeps the database open (CHECK-4).
                    let _engine = opened.engine.clone();
                    write(opened)
                };
                fenced_as(&self.path, write, |said| StoreError::Interrupted { path: self.path.clone(), said })
            }
            State::Failed(_, cause) => return Err(StoreError::Failed(cause.clone())),
            State::Closed => return Err(StoreError::Closed(self.path.clone())),
        };
        let Err(error) = outcome else { return Ok(()) };
        let cause = Arc::new(error);
        *state = match std::mem::replace(&mut *state, State::Closed) {
            State::Open(opened) => State::Failed(opened, cause.clone()),
            other @ (State::Failed(..) | State::Closed) => other,
        };
        Err(StoreError::Failed(cause))
    }
}

impl CheckpointPort for SledCheckpoint {
    fn head(&self) -> io::Result<Option<Bytes>> {
        Ok(self.read(|opened| opened.engine.read_head(&opened.blocks))?)
    }

    fn blocks(&self) -> io::Result<Blocks<'_>> {
        let blocks = self.read(|opened| Ok(StoredBlocks::new(&opened.blocks, &self.path)))?;
        Ok(Box::new(blocks.map(|block| Ok(block?))))
    }

    fn commit(&self, head: Bytes, changed: Changed<'_>) -> io::Result<()> {
        Ok(self.write(|opened| opened.commit(&head, changed))?)
    }

    fn replace(
        &self,
        head: Bytes,
        blocks: &mut dyn Iterator<Item = io::Result<(BlockKey, Bytes)>>,
    ) -> io::Result<()> {
        let mut source_failed = None;
        self.write(|opened| {
            source_failed = opened.replace(&head, blocks)?.err();
            Ok(())
        })?;
        source_failed.map_or(Ok(()), Err)
    }

    fn close(&self) -> io::Result<()> {
        let state = std::mem::replace(&mut *self.lock(), State::Closed);
        match state {
            State::Open(opened) => {
                let durable = fenced(&self.path, || opened.engine.make_durable());
                drop(opened);
                engine::wait_until_let_go(&self.path);
                Ok(durable?)
            }
            State::Failed(_, cause) => Err(StoreError::Failed(cause).into()),
            State::Closed => Ok(()),
        }
    }
}

#[derive(Debug)]
struct Opened {
    engine: Engine,
    generation: u64,
    blocks: sled::Tree,
    /// Bytes of a commit that go into one batch (CHECK-8).
    commit_step_bytes: usize,
}

impl Opened {
    fn open(folder: &Path) -> Result<Opened, StoreError> {
        let engine = Engine::open(folder)?;
        let generation = match engine.read_pointer()? {
            Some(generation) if engine.has_tree(generation) => generation,
            Some(_) => return Err(engine.damaged("the tree of its checkpoint is missing")),
            None if engine.holds_blocks()? => {
                return Err(engine.damaged("the pointer to its checkpoint is missing"));
            }
            None => 1,
        };
        let blocks = engine.open_tree(generation)?;
        engine.drop_trees_but(generation)?;
        engine.point_at(generation)?;
        let opened = Opened { engine, generation, blocks, commit_step_bytes: STEP_BYTES };
        if Journal::exists(folder)? {
            tracing::info!("the last checkpoint was interrupted: finishing it");
            opened.finish(STEP_BYTES)?;
        }
        Ok(opened)
    }

    fn commit(&self, head: &[u8], changed: Changed<'_>) -> Result<(), StoreError> {
        let former = self.engine.read_head(&self.blocks)?;
        Journal::write(&self.engine.folder, former.as_deref(), head, changed)?;
        self.finish(self.commit_step_bytes)
    }

    /// Moves the commit of the journal into the tree, which may have any part of it already (CHECK-1).
    fn finish(&self, step_bytes: usize) -> Result<(), StoreError> {
        let mut journal = Journal::open(&self.engine.folder)?;
        let head = self.engine.read_head(&self.blocks)?;
        // CHECK-8.
        if head == journal.former || head.as_ref() == Some(&journal.head) {
            let mut steps = Steps::new(&self.engine, &self.blocks, step_bytes);
            while let Some((key, block)) = journal.read_change()? {
                steps.put(key, block.as_deref())?;
            }
            steps.end(&journal.head)?;
        }
        journal.remove()
    }

    /// The inner error comes from the source of the blocks. Nothing has changed then.
    fn replace(
        &mut self,
        head: &[u8],
        blocks: &mut dyn Iterator<Item = io::Result<(BlockKey, Bytes)>>,
    ) -> Result<io::Result<()>, StoreError> {
        let generation = self.generation + 1;
        let tree = self.engine.open_tree(generation)?;
        if let Err(error) = self.fill(&tree, head, blocks)? {
            self.engine.drop_trees_but(self.generation)?;
            engine::free_replaced();
            return Ok(Err(error));
        }
        self.engine.point_at(generation)?;
        (self.generation, self.blocks) = (generation, tree);
        self.engine.drop_trees_but(generation)?;
        engine::free_replaced();
        Ok(Ok(()))
    }

    fn fill(
        &self,
        tree: &sled::Tree,
        head: &[u8],
        blocks: &mut dyn Iterator<Item = io::Result<(BlockKey, Bytes)>>,
    ) -> Result<io::Result<()>, StoreError> {
        let mut steps = Steps::new(&self.engine, tree, STEP_BYTES);
        for block in blocks {
            match block {
                Ok((key, block)) => steps.put(key, Some(&block))?,
                Err(error) => return Ok(Err(error)),
            }
        }
        steps.end(head).map(Ok)
    }
}

/// Writes blocks into a tree, in batches of a limited size.
struct Steps<'a> {
    engine: &'a Engine,
    tree: &'a sled::Tree,
    writes: Writes,
    bytes: usize,
    bytes_max: usize,
}

impl<'a> Steps<'a> {
    fn new(engine: &'a Engine, tree: &'a sled::Tree, bytes_max: usize) -> Self {
        Self { engine, tree, writes: Writes::new(), bytes: 0, bytes_max }
    }

    /// Adds a block in chunks, or removes it. Removes the former chunks that are left over.
    fn put(&mut self, key: BlockKey, block: Option<&[u8]>) -> Result<(), StoreError> {
        let parts: Vec<&[u8]> = match block {
            Some([]) => vec![&[]],
            Some(block) => block.chunks(CHUNK_BYTES).collect(),
            None => Vec::new(),
        };
        let count = u32::try_from(parts.len()).expect("a block is smaller than 2^32 chunks");
        for left_over in self.engine.read_chunk_keys(self.tree, key, count)? {
            // sled reads and rewrites the neighbours of a removed chunk, so it counts like a written one.
            self.push(&left_over, None, CHUNK_BYTES)?;
        }
        for (part, number) in parts.into_iter().zip(0..) {
            let key = codec::chunk_key(key, number);
            self.push(&key, Some(codec::chunk_value(&key, count, part)), part.len())?;
        }
        Ok(())
    }

    /// Writes the rest with the head.
    fn end(mut self, head: &[u8]) -> Result<(), StoreError> {
        self.push(codec::HEAD_KEY, Some(codec::head_value(head)), head.len())?;
        self.engine.apply(self.tree, self.writes)
    }

    fn push(&mut self, key: &[u8], value: Option<Vec<u8>>, bytes: usize) -> Result<(), StoreError> {
        if self.bytes >= self.bytes_max {
            self.engine.apply(self.tree, std::mem::take(&mut self.writes))?;
            self.bytes = 0;
        }
        self.writes.push((key.into(), value.map(Into::into)));
        self.bytes += bytes;
        Ok(())
    }
}
