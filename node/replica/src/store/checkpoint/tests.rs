//! The store on real files: commits and replacements cut off, flipped bits, lost values.

use std::cell::Cell;
use std::fs;

use super::journal::Change;
use super::*;
use crate::store::conformance::{changes, content, key};
use crate::store::wal::tests::copy_of;

thread_local! {
    /// Writes that still reach the disk before the engine panics.
    static TEAR_AFTER: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Leaves a part of a batch on the disk and panics, as sled does without memory. sled keeps no order within a batch, so
/// the part is its end, with the head.
pub(super) fn tear_if_due(tree: &sled::Tree, writes: &Writes) {
    let Some(left) = TEAR_AFTER.get() else { return };
    TEAR_AFTER.set(left.checked_sub(writes.len()));
    if left < writes.len() {
        for (key, value) in writes.iter().rev().take(left) {
            tree.fetch_and_update(key, |_| value.clone()).unwrap();
        }
        tree.flush().unwrap();
        panic!("torn");
    }
}

/// Runs `write` with a panic after so many writes. Returns its error, or `None` if it needs no more writes.
fn torn<T, E: ToString>(after: usize, write: impl FnOnce() -> Result<T, E>) -> Option<String> {
    TEAR_AFTER.set(Some(after));
    let error = write().err();
    TEAR_AFTER.set(None);
    error.map(|error| error.to_string())
}

fn store() -> (tempfile::TempDir, SledCheckpoint) {
    let folder = tempfile::tempdir().unwrap();
    let store = SledCheckpoint::open(folder.path()).unwrap();
    (folder, store)
}

/// Commits checkpoint `number`: ten blocks that all name it.
fn commit(store: &SledCheckpoint, number: u64, block_bytes: usize) {
    let text = |what: &str| Bytes::from(format!("{what} {number} ").repeat(1 + block_bytes / 10));
    let blocks = (0..10).map(|block| (key(1, block), Some(text("block")))).collect();
    store.commit(text("head"), changes(blocks)).unwrap();
}

fn with_opened<T>(store: &SledCheckpoint, look: impl FnOnce(&mut Opened) -> T) -> T {
    match &mut *store.lock() {
        State::Open(opened) => look(opened),
        State::Failed(..) | State::Closed => panic!("it is open"),
    }
}

#[test]
fn large_blocks_are_kept_and_never_become_blob_files() {
    let (folder, store) = store();
    for number in 0..20 {
        commit(&store, number, 200_000);
        let blobs = fs::read_dir(folder.path().join("blobs")).unwrap().count();
        assert_eq!(blobs, 0, "checkpoint {number}");
    }
    let expected = content(&store);
    let copy = copy_of(folder.path());
    store.close().unwrap();
    assert!(store.head().is_err(), "closed");
    assert_eq!(content(&SledCheckpoint::open(copy.path()).unwrap()), expected);
    assert_eq!(content(&SledCheckpoint::open(folder.path()).unwrap()), expected);
}

#[cfg(target_os = "linux")]
#[test]
fn check_9_the_cache_does_not_keep_a_large_checkpoint() {
    let read_from_files = || -> usize {
        let counters = fs::read_to_string("/proc/thread-self/io").unwrap();
        counters.lines().find_map(|line| line.strip_prefix("rchar: ")).unwrap().parse().unwrap()
    };
    let (_folder, store) = store();
    commit(&store, 10_000, 4 << 20);
    let before = read_from_files();
    let bytes: usize = store.blocks().unwrap().map(|block| block.unwrap().1.len()).sum();
    let read = read_from_files() - before;
    assert!(read > bytes / 2, "only {read} of {bytes} bytes come from the file");
}

#[test]
fn check_7_a_start_that_was_cut_off_leaves_a_store_that_opens() {
    let (folder, mut store) = store();
    for (number, written) in [(1, 0), (2, 100)] {
        commit(&store, number, 100);
        let expected = content(&store);
        store.close().unwrap();
        fs::write(folder.path().join("snap.0000000000FFFFFF.generating"), vec![7; written]).unwrap();
        store = SledCheckpoint::open(folder.path()).unwrap();
        assert_eq!(content(&store), expected);
    }
}

#[test]
fn a_block_that_shrinks_leaves_no_chunks_behind() {
    let (_folder, store) = store();
    let put = |block: Option<Vec<u8>>| {
        store.commit(Bytes::new(), changes(vec![(key(1, 1), block.map(Bytes::from))])).unwrap()
    };
    let stored = || with_opened(&store, |opened| opened.blocks.len() - 1);
    for (bytes, values) in [(0, 1), (CHUNK_BYTES, 1), (CHUNK_BYTES + 1, 2), (5 * CHUNK_BYTES, 5), (1, 1)] {
        put(Some(vec![7; bytes]));
        assert_eq!(stored(), values, "{bytes} bytes");
        assert_eq!(content(&store).1, [(key(1, 1), Bytes::from(vec![7; bytes]))]);
    }
    put(Some(vec![7; 3 * CHUNK_BYTES]));
    put(None);
    assert_eq!(stored(), 0);
}

#[test]
fn check_6_what_was_replaced_is_freed() {
    let (_folder, store) = store();
    let replace = |store: &SledCheckpoint| store.replace(Bytes::new(), &mut std::iter::empty()).unwrap();
    let changes: [fn(&SledCheckpoint); 2] = [|store| commit(store, 1, 10), replace];
    for change in changes {
        // This drop is deferred like those of sled's replaced memory. A test that uses another store
        // meanwhile holds it up.
        let is_freed = || {
            let replaced = Arc::new(());
            let held = replaced.clone();
            crossbeam_epoch::pin().defer(move || drop(held));
            change(&store);
            Arc::strong_count(&replaced) == 1
        };
        assert!((0..100).any(|_| is_freed()));
    }
}

#[test]
fn a_replacement_that_was_cut_off_never_happened() {
    let (folder, store) = store();
    commit(&store, 1, 100);
    let expected = content(&store);
    with_opened(&store, |opened| {
        let next = opened.engine.open_tree(opened.generation + 1).unwrap();
        next.insert(codec::chunk_key(key(1, 1), 0), b"unfinished").unwrap();
    });
    store.close().unwrap();
    let store = SledCheckpoint::open(folder.path()).unwrap();
    assert_eq!(content(&store), expected);
    with_opened(&store, |opened| {
        assert!(opened.engine.has_tree(opened.generation));
        assert!(!opened.engine.has_tree(opened.generation + 1), "its tree was dropped");
    });
}

#[test]
fn a_flipped_bit_is_refused_or_gives_a_whole_checkpoint() {
    let (folder, store) = store();
    let mut versions = vec![content(&store)];
    for number in 0..4 {
        commit(&store, number, 2_000);
        versions.push(content(&store));
    }
    store.close().unwrap();
    let whole = fs::read(folder.path().join("db")).unwrap();
    let used = whole.iter().rposition(|byte| *byte != 0).unwrap();
    for byte in (0..used).step_by(used / 50) {
        let copy = copy_of(folder.path());
        let mut flipped = whole.clone();
        flipped[byte] ^= 8;
        fs::write(copy.path().join("db"), flipped).unwrap();
        let Ok(store) = SledCheckpoint::open(copy.path()) else { continue };
        let Ok(head) = store.head() else { continue };
        let Ok(blocks) = store.blocks().and_then(|blocks| blocks.collect::<io::Result<Vec<_>>>()) else {
            continue;
        };
        assert!(versions.contains(&(head, blocks)), "byte {byte}: a mixture of two checkpoints");
    }
}

#[test]
fn a_lost_pointer_a_lost_tree_and_a_wrong_value_are_damage() {
    let opened_after = |harm: &dyn Fn(&sled::Db)| {
        let (folder, store) = store();
        commit(&store, 1, 2 * CHUNK_BYTES);
        store.close().unwrap();
        let db = sled::Config::new().path(folder.path()).segment_size(4 << 20).open().unwrap();
        harm(&db);
        db.flush().unwrap();
        drop(db);
        engine::wait_until_let_go(folder.path());
        let store = SledCheckpoint::open(folder.path())?;
        store.read(|opened| {
            StoredBlocks::new(&opened.blocks, folder.path()).try_for_each(|block| block.map(drop))
        })
    };
    let damaged = |harm: &dyn Fn(&sled::Db)| match opened_after(harm) {
        Err(StoreError::Damaged { .. }) => true,
        Ok(()) => false,
        Err(other) => panic!("{other}"),
    };
    assert!(damaged(&|db| assert!(db.remove(codec::POINTER_KEY).unwrap().is_some())));
    assert!(damaged(&|db| assert!(db.insert(codec::POINTER_KEY, b"x").unwrap().is_some())));
    assert!(damaged(&|db| assert!(db.drop_tree("blocks-1").unwrap())));
    assert!(damaged(&|db| {
        // Right bytes at the wrong key.
        let tree = db.open_tree("blocks-1").unwrap();
        let value = tree.get(codec::chunk_key(key(1, 3), 0)).unwrap().unwrap();
        tree.insert(codec::chunk_key(key(1, 4), 0), value).unwrap();
    }));
    for (block, lost) in [(5, 0), (5, 1), (9, 1)] {
        assert!(damaged(&|db| {
            let tree = db.open_tree("blocks-1").unwrap();
            assert!(tree.remove(codec::chunk_key(key(1, block), lost)).unwrap().is_some());
        }));
    }
    assert!(!damaged(&|_| {}));
}

#[test]
fn the_first_failed_write_is_final() {
    let (folder, store) = store();
    commit(&store, 1, 100);
    // The file has lost its name, so the commit cannot prove that it is durable.
    fs::rename(folder.path().join("db"), folder.path().join("elsewhere")).unwrap();
    let first = store.commit(Bytes::from_static(b"head"), changes(vec![])).unwrap_err();
    fs::rename(folder.path().join("elsewhere"), folder.path().join("db")).unwrap();
    let later = store.commit(Bytes::from_static(b"head"), changes(vec![])).unwrap_err();
    assert_eq!(first.to_string(), later.to_string());
    assert!(store.head().is_err());
}

/// Blocks of so many chunks, filled with one byte. A block of none is removed.
fn blocks_of(byte: u8, chunks: &[usize]) -> Vec<Change> {
    let block = |chunks: usize| Some(vec![byte; chunks.checked_sub(1)? * CHUNK_BYTES + 1].into());
    (0..).zip(chunks).map(|(number, chunks)| (key(1, number), block(*chunks))).collect()
}

fn present(changed: Vec<Change>) -> Vec<(BlockKey, Bytes)> {
    changed.into_iter().filter_map(|(key, block)| Some((key, block?))).collect()
}

#[test]
fn check_1_a_commit_that_is_torn_at_any_write_is_finished_by_the_next_start() {
    // One block shrinks, one grows, one goes and one comes.
    let (former, changed) = (blocks_of(1, &[3, 1, 2]), blocks_of(2, &[1, 2, 0, 1]));
    for step_bytes in [usize::MAX, 2 * CHUNK_BYTES] {
        let is_torn = |after: &usize| {
            let (folder, store) = store();
            store.commit("1".into(), changes(former.clone())).unwrap();
            with_opened(&store, |opened| opened.commit_step_bytes = step_bytes);
            let Some(error) = torn(*after, || store.commit("2".into(), changes(changed.clone()))) else {
                return false;
            };
            assert!(error.contains("keep the data folder"), "{error}");
            // The first start is torn, too.
            let folder = copy_of(folder.path());
            torn(after % 4, || SledCheckpoint::open(folder.path())).unwrap();
            let folder = copy_of(folder.path());
            let found = content(&SledCheckpoint::open(folder.path()).unwrap());
            assert!(found == (Some("2".into()), present(changed.clone())), "after {after} writes");
            assert!(!Journal::exists(folder.path()).unwrap());
            true
        };
        assert_eq!((0..).take_while(is_torn).count(), 9);
    }
}

#[test]
fn check_3_a_replacement_that_is_torn_at_any_write_never_happened() {
    for after in 0..4 {
        let (folder, store) = store();
        commit(&store, 1, 100);
        let expected = content(&store);
        let mut blocks = present(blocks_of(2, &[2, 1])).into_iter().map(Ok);
        torn(after, || store.replace("2".into(), &mut blocks)).unwrap();
        let folder = copy_of(folder.path());
        assert_eq!(content(&SledCheckpoint::open(folder.path()).unwrap()), expected);
    }
}

#[test]
fn check_8_an_unfinished_journal_and_that_of_an_older_checkpoint_are_dropped() {
    let (folder, store) = store();
    commit(&store, 3, 100);
    let expected = content(&store);
    store.close().unwrap();
    Journal::write(folder.path(), Some(b"1"), b"2", changes(blocks_of(2, &[1]))).unwrap();
    let unfinished = folder.path().join("journal.new");
    fs::write(&unfinished, "half").unwrap();
    assert_eq!(content(&SledCheckpoint::open(folder.path()).unwrap()), expected);
    assert!(!Journal::exists(folder.path()).unwrap() && !unfinished.exists());
}

#[test]
fn a_journal_that_is_cut_or_has_a_flipped_bit_is_damage() {
    let folder = tempfile::tempdir().unwrap();
    Journal::write(folder.path(), None, b"1", changes(blocks_of(1, &[1, 0]))).unwrap();
    let path = folder.path().join(journal::NAME);
    let whole = fs::read(&path).unwrap();
    let read = |bytes: &[u8]| {
        fs::write(&path, bytes).unwrap();
        let mut journal = Journal::open(folder.path())?;
        std::iter::from_fn(|| journal.read_change().transpose()).collect::<Result<Vec<_>, _>>()
    };
    assert_eq!(read(&whole).unwrap(), blocks_of(1, &[1, 0]));
    for at in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[at] ^= 8;
        assert!(matches!(read(&flipped), Err(StoreError::Damaged { .. })), "byte {at}");
        assert!(matches!(read(&whole[..at]), Err(StoreError::Damaged { .. })), "cut at {at}");
    }
    assert!(matches!(SledCheckpoint::open(folder.path()), Err(StoreError::Damaged { .. })));
}
