//! Reads the logs, checkpoints and snapshots that released programs wrote (CODEC-3, APPLY-1).
//!
//! `tests/releases/record.sh` describes the archives. They are never recorded again: a failure here means that a cluster
//! would not survive an upgrade.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufReader, Read as _};
use std::path::Path;
use std::sync::{Arc, Mutex};

use belfry_core::{State, UnixMillis};
use bytes::Bytes;
use openraft::EntryPayload;
use tempfile::TempDir;

use crate::codec::{decode_command, encode_command};
use crate::raft::snapshot::{BlockReader, read_frame};
use crate::raft::state_machine::{Replicated, Shared};
use crate::raft::{Backup, NodeId, Stores, convert};
use crate::store::{BlockKey, DataFolder, LogPort as _, Offload, SledCheckpoint, WalLog, WalOptions};

const RELEASES: [&str; 1] = ["6f31d2e9"];

/// The files of a release, and its digests by log index.
fn unpack(release: &str) -> (TempDir, BTreeMap<u64, String>) {
    let folder = tempfile::tempdir().unwrap();
    let archive = format!("{}/../../tests/releases/{release}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let tar = std::process::Command::new("tar").args(["-xzf", &archive]).current_dir(&folder).status();
    assert!(tar.unwrap().success());
    let text = fs::read_to_string(folder.path().join("digests")).unwrap();
    let lines = text.lines().map(|line| line.split_once(' ').unwrap());
    (folder, lines.map(|(index, digest)| (index.parse().unwrap(), digest.to_owned())).collect())
}

fn blocks_of(snapshot: &Path) -> BTreeMap<BlockKey, Bytes> {
    let mut input = BufReader::new(File::open(snapshot).unwrap());
    input.read_exact(&mut [0; b"BELFBAK1".len()]).unwrap();
    read_frame(&mut input).unwrap();
    BlockReader::read(input).unwrap().1.map(Result::unwrap).collect()
}

/// The state in the folder of a stopped node: its checkpoint, and the log after that.
fn state_of(data: &Path) -> Backup {
    let folder = DataFolder::open_stopped(data).unwrap();
    let node = NodeId(folder.identity().node_id);
    let snapshots = folder.snapshots_path();
    let stores = Stores {
        log: Arc::new(WalLog::open(&folder.log_path(), folder.log_owner(), WalOptions::default()).unwrap()),
        checkpoint: Arc::new(SledCheckpoint::open(&folder.state_path()).unwrap()),
        identity: Arc::new(Mutex::new(folder)),
        offload: Offload::default(),
    };
    Backup::of_stores(&stores, snapshots, node, UnixMillis(0)).unwrap()
}

#[test]
fn the_log_of_a_release_gives_the_digests_that_it_gave() {
    for release in RELEASES {
        let (files, mut digests) = unpack(release);
        let folder = DataFolder::open_stopped(&files.path().join("data")).unwrap();
        let log = WalLog::open(&folder.log_path(), folder.log_owner(), WalOptions::default()).unwrap();
        let shared = Shared::new(Replicated::default(), usize::MAX);
        for entry in log.read(0, u64::MAX, usize::MAX).unwrap() {
            let index = entry.id.index;
            let entry = convert::entry_from_store(entry).unwrap();
            if let EntryPayload::Normal(proposal) = &entry.payload {
                for command in proposal.commands().iter() {
                    let written = encode_command(&decode_command(command).unwrap());
                    assert_eq!(written, *command, "{release}: entry {index} is written otherwise");
                }
            }
            shared.apply(entry).unwrap();
            if let Some(digest) = digests.remove(&index) {
                assert_eq!(shared.read(State::digest).to_string(), digest, "{release}: entry {index}");
                assert_eq!(shared.read(State::violations), []);
            }
        }
        assert!(digests.is_empty(), "{release}: the log lacks {digests:?}");
    }
}

#[test]
fn the_folder_and_the_snapshot_of_a_release_hold_the_states_that_they_held() {
    for release in RELEASES {
        let (files, digests) = unpack(release);
        let path = |name: &str| files.path().join(name);
        let saved = state_of(&path("data"));
        let digest = saved.state.digest().to_string();
        assert_eq!(Some((&saved.position.index, &digest)), digests.last_key_value(), "{release}");

        let backup = Backup::read(&path("snapshot")).unwrap();
        assert_eq!(backup.state.digest().to_string(), digests[&backup.position.index], "{release}");
        assert_eq!(backup.state.violations(), []);
        // Until the level rises, nodes of that release must read the blocks that this one writes.
        backup.write(&path("again")).unwrap();
        assert!(blocks_of(&path("again")) == blocks_of(&path("snapshot")), "{release}: the blocks differ");
    }
}
