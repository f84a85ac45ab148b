//! Blocks are compressed, and those of stores that are not stay readable.

use std::sync::Arc;

use belfry_core::state::BlockId;
use belfry_core::{Action, State};
use belfry_internal as pb;
use bytes::Bytes;
use prost::Message as _;

use super::super::checkpoint::Checkpoints;
use super::super::state_machine::Shared;
use super::{command, create, entry};
use crate::codec::{decode_block, encode_block};
use crate::store::{BlockKey, CheckpointPort, MemoryCheckpoint, Offload};

/// Schedules in one block.
const SPAN: u64 = 64;

struct Node {
    port: Arc<MemoryCheckpoint>,
    checkpoints: Arc<Checkpoints>,
    shared: Arc<Shared>,
    index: u64,
    _snapshots: tempfile::TempDir,
}

impl Node {
    fn open(port: Arc<MemoryCheckpoint>) -> Self {
        let snapshots = tempfile::tempdir().unwrap();
        let folder = snapshots.path().to_owned();
        let (checkpoints, replicated) = Checkpoints::open(port.clone(), folder, Offload::default()).unwrap();
        let index = replicated.applied.as_ref().map_or(0, |applied| applied.index);
        let shared = Shared::new(replicated, usize::MAX);
        Self { port, checkpoints, shared, index, _snapshots: snapshots }
    }

    fn apply(&mut self, action: Action) {
        self.index += 1;
        self.shared.apply(entry(self.index, &command(action))).unwrap().remove(0).outcome.unwrap();
    }

    fn create(&mut self, numbers: std::ops::Range<u64>) {
        numbers.for_each(|number| self.apply(create(&format!("s{number}")).action));
    }

    async fn save(&self) {
        self.checkpoints.save(&self.shared).await.unwrap();
    }

    /// The format in the head, and the blocks that are compressed.
    fn stored(&self) -> (u32, Vec<BlockKey>) {
        let head = pb::CheckpointHead::decode(self.port.head().unwrap().unwrap()).unwrap();
        let blocks = self.port.blocks().unwrap().map(Result::unwrap);
        let compressed = blocks.filter(|(_, value)| is_compressed(value)).map(|(key, _)| key);
        (head.format, compressed.collect())
    }
}

fn is_compressed(value: &Bytes) -> bool {
    !pb::Block::decode(value.clone()).unwrap().lz4.is_empty()
}

#[belfry_limit::test]
async fn ckpt_5_the_former_state_is_gone_before_a_snapshot_is_loaded() {
    let (mut leader, mut away) = (Node::open(Arc::default()), Node::open(Arc::default()));
    away.create(0..3);
    leader.create(0..10);
    leader.save().await;
    let snapshot = leader.checkpoints.clone().write_snapshot(leader.shared.applied()).await.unwrap();
    let (port, mut applied) = (away.port.clone(), away.shared.watch_applied());
    // A wrong digest stops the installation between the two states.
    let mut wrong = Arc::into_inner(snapshot).unwrap();
    wrong.head.digest = Default::default();
    away.checkpoints.install(Arc::new(wrong), &away.shared).await.unwrap_err();
    assert_eq!((away.shared.read(State::schedule_count), applied.borrow_and_update().index), (0, 0));
    assert!(away.shared.loads.begin_read().is_err());

    let stored = port.head().unwrap();
    away.save().await;
    assert_eq!(port.head().unwrap(), stored, "the empty state is no checkpoint");
}

#[belfry_limit::test]
async fn blocks_that_are_not_compressed_stay_readable() {
    let mut node = Node::open(Arc::default());
    node.create(0..2 * SPAN);
    node.save().await;
    let (format, compressed) = node.stored();
    assert!(format == 2 && !compressed.is_empty());

    // Store them as a cluster below feature level 4 does.
    let mut head = pb::CheckpointHead::decode(node.port.head().unwrap().unwrap()).unwrap();
    head.format = 1;
    let plain = |(key, value): (BlockKey, Bytes)| (key, encode_block(&decode_block(&value).unwrap()));
    let blocks: Vec<_> = node.port.blocks().unwrap().map(|block| Ok(plain(block.unwrap()))).collect();
    node.port.replace(head.encode_to_vec().into(), &mut blocks.into_iter()).unwrap();
    let mut node = Node::open(node.port.clone());
    assert_eq!(node.stored(), (1, vec![]));
    node.create(2 * SPAN..2 * SPAN + 8);
    node.save().await;
    let (format, compressed) = node.stored();
    assert_eq!(format, 2);
    assert!(!compressed.is_empty() && compressed.iter().all(|key| key.number >= 2), "{compressed:?}");

    // The store now has blocks of both kinds.
    let restarted = Node::open(node.port.clone());
    assert_eq!(restarted.shared.read(State::digest), node.shared.read(State::digest));
    let blocks = |node: &Node| node.shared.read(|state| state.blocks().into_iter().collect::<Vec<BlockId>>());
    assert_eq!(blocks(&restarted), blocks(&node));

    // A snapshot for a member that was away for long has both kinds, too.
    let applied = node.shared.applied();
    let snapshot = node.checkpoints.clone().write_snapshot(applied).await.unwrap();
    let away = Node::open(Arc::default());
    away.checkpoints.install(snapshot, &away.shared).await.unwrap();
    assert_eq!(away.shared.read(State::digest), node.shared.read(State::digest));
    assert_eq!(away.stored(), node.stored());
}
