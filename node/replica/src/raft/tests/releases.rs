//! Reads the logs, checkpoints and snapshots that released programs wrote (CODEC-3, APPLY-1).
//!
//! `record.sh` and `record-killed.sh` in `tests/harness/releases` describe the archives. They are never recorded again: a failure
//! here means that a cluster would not survive an upgrade.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{BufReader, Read as _};
use std::path::Path;
use std::sync::{Arc, Mutex};

use belfry_core::archive::{ALL_NAMESPACES, Position, pages};
use belfry_core::coverage::{PeriodKind, Window, WorkSign};
use belfry_core::repair::PartState;
use belfry_core::run::Ending;
use belfry_core::schedule::HoldKind;
use belfry_core::state::{Contents, Record};
use belfry_core::{FEATURE_LEVEL, Feature, Run, RunId, Schedule, ScheduleKey, State, UnixMillis};
use bytes::Bytes;
use openraft::EntryPayload;
use prost::Message as _;
use serde_json::Value;
use tempfile::TempDir;

use crate::codec::{decode_command, encode_command};
use crate::raft::snapshot::{BlockReader, read_frame};
use crate::raft::state_machine::{Replicated, Shared};
use crate::raft::{Backup, LeftOut, NodeId, Stores, Summary, convert};
use crate::store::{BlockKey, DataFolder, LogPort as _, Offload, SledCheckpoint, WalLog, WalOptions};

/// The releases from feature level 7 on. `record.sh` has recorded them.
const RELEASES: [&str; 4] = ["6f31d2e9", "54c701cc", "16220c35", "fe919f0f"];
/// The releases of levels 5 and 6. Only `record-killed.sh` has recorded them.
const FIRST_RELEASES: [&str; 2] = ["c368758", "6776d48"];

type Holds = fn(&State) -> bool;

/// The things that the snapshot of a release holds from some feature level on. A recording without them would prove nothing.
const FEATURES: &[(Feature, &str, Holds)] = &[
    (Feature::Chains, "a run that waits for another", |state| {
        runs(state).any(|it| !state.waits_of(it).is_empty())
    }),
    (Feature::Repairs, "a repair under way", |state| schedules(state).any(|it| state.is_under_repair(it.id))),
    (Feature::Repairs, "a run that a repair has done", |state| {
        runs(state).any(|it| state.is_repair(it) && it.state.ending() == Some(Ending::Succeeded))
    }),
    (Feature::Repairs, "work done by hand", |state| runs(state).any(|it| it.rare.resolution.is_some())),
    (Feature::Places, "a place in a queue", |state| runs(state).any(|it| it.queued_at.is_some())),
    (Feature::Chores, "a judgement", |state| schedules(state).any(|it| !it.rare().judgements.is_empty())),
    (Feature::KeptItems, "a removed item", |state| schedules(state).any(|it| it.rare().is_removed)),
    (Feature::StaleRuns, "a stale run", |state| state.stale_schedules().next().is_some()),
    (Feature::LateEnds, "a missed deadline", |state| {
        schedules(state).any(|it| it.rare().late_ends.is_some())
    }),
    (Feature::Owners, "three versions of a set", |state| {
        state.owner(&night("shop")).is_some_and(|it| it.sets.len() == 3)
    }),
    (Feature::Owners, "a retired schedule", |state| schedules(state).any(Schedule::is_retired)),
    (Feature::Owners, "a renamed schedule", |state| {
        state.schedule_named(&night("payments")).is_some_and(|it| it.is_called("pay"))
    }),
    (Feature::RefusedStarts, "a signed request that stays UNKNOWN", |state| {
        let refused = state.schedule_named(&night("refused"));
        refused.is_some_and(|it| state.unknown_runs(it.id).any(|run| run.attempt.0 == 2))
    }),
    (Feature::WorkingDays, "a working day", |state| {
        state.calendars_in_use().any(|it| !it.working_days.is_empty())
    }),
    (Feature::StrictClients, "a strict namespace", |state| {
        state.namespace("night").is_some_and(|it| it.was_strict)
    }),
    (Feature::StrictClients, "a dropped setting", |state| {
        state.changes_before(u64::MAX).any(|(_, change)| !change.note.dropped.is_empty())
    }),
    (Feature::Doubts, "an open doubt", |state| {
        state.schedule_named(&dawn("wire")).is_some_and(|it| it.has_open_doubt(Window::ALL))
    }),
    (Feature::WholeRepairs, "a stopped repair of two parts", |state| {
        let mut backfills = schedules(state).flat_map(|it| state.backfills_of(it.id));
        backfills.any(|it| {
            let parts = state.parts_of_repair("dawn", it.created.at);
            parts.iter().map(|part| part.state).eq([PartState::Stopped; 2])
        })
    }),
    (Feature::RunningSets, "a set that has come back with its executors", |state| {
        let owner = state.owner(&dawn("billing"));
        owner.is_some_and(|it| it.follows_executors() && matches!(it.standing.switched_from, Some((2, _))))
    }),
    (Feature::HandOvers, "a hand-over after a trial", |state| {
        let tried = schedules(state).filter(|it| it.rare().trials_until.is_some());
        let mut stretches = tried.filter_map(Schedule::coverage).flat_map(|it| &it.stretches);
        stretches.any(|it| it.kind == PeriodKind::PossiblyDone)
    }),
    (Feature::Archives, "an archive", |state| state.archive(&history()).is_some()),
    (Feature::SignsOfWork, "a doubt about a killed attempt", |state| {
        let settle = state.schedule_named(&ScheduleKey::new("noon", "settle"));
        settle
            .is_some_and(|it| it.doubted_parts(Window::ALL).iter().any(|(_, sign)| *sign == WorkSign::Killed))
    }),
    (Feature::HoldKinds, "the hold of an import", |state| {
        schedules(state).any(|it| it.pause.as_ref().is_some_and(|pause| pause.kind == Some(HoldKind::Import)))
    }),
    (Feature::ArchiveSeams, "the creator of an archive", |state| {
        state.archive(&history()).is_some_and(|it| !it.creator.is_empty())
    }),
    (Feature::Standstills, "a standstill", |state| !state.standstills().is_empty()),
    (Feature::Roles, "a role", |state| {
        state.owner(&dawn("billing")).is_some_and(|it| !it.standing.roles.is_empty())
    }),
];

/// The `FEATURES` that a state should hold, and does not.
fn lacking(state: &State) -> Vec<&'static str> {
    // No program after level 10 writes strict namespaces or dropped settings.
    let is_written =
        |feature| state.has(feature) && (feature != Feature::StrictClients || state.feature_level() <= 10);
    let lacking = FEATURES.iter().filter(|(feature, _, holds)| is_written(*feature) && !holds(state));
    lacking.map(|(_, what, _)| *what).collect()
}

fn history() -> ScheduleKey {
    ScheduleKey::new(ALL_NAMESPACES, "history")
}

fn dawn(name: &str) -> ScheduleKey {
    ScheduleKey::new("dawn", name)
}

fn night(name: &str) -> ScheduleKey {
    ScheduleKey::new("night", name)
}

fn schedules(state: &State) -> impl Iterator<Item = &Schedule> {
    state.schedule_ids_from(Default::default()).filter_map(|id| state.schedule(id))
}

fn runs(state: &State) -> impl Iterator<Item = &Run> {
    state.runs_from(RunId(0))
}

/// The files of a release, and its digests by log index.
fn unpack(release: &str) -> (TempDir, BTreeMap<u64, String>) {
    let folder = tempfile::Builder::new().prefix(release).tempdir().unwrap();
    let archive = format!("{}/../../tests/harness/releases/{release}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let tar = std::process::Command::new("tar").args(["-xzf", &archive]).current_dir(&folder).status();
    assert!(tar.unwrap().success());
    let digests = digests_in(&folder.path().join("digests"));
    (folder, digests)
}

fn digests_in(file: &Path) -> BTreeMap<u64, String> {
    let text = fs::read_to_string(file).unwrap();
    let lines = text.lines().map(|line| line.split_once(' ').unwrap());
    lines.map(|(index, digest)| (index.parse().unwrap(), digest.to_owned())).collect()
}

fn blocks_of(snapshot: &Path) -> BTreeMap<BlockKey, Bytes> {
    let mut input = BufReader::new(File::open(snapshot).unwrap());
    input.read_exact(&mut [0; b"BELFBAK1".len()]).unwrap();
    read_frame(&mut input).unwrap();
    let blocks = BlockReader::read(input).unwrap().1.map(Result::unwrap);
    blocks.map(|(key, block)| (key, uncompressed(block))).collect()
}

/// Versions of the compressor choose other matches, and each reads those of all.
fn uncompressed(block: Bytes) -> Bytes {
    match belfry_internal::Block::decode(block.clone()).unwrap().lz4 {
        lz4 if lz4.is_empty() => block,
        lz4 => lz4_flex::block::decompress_size_prepended(&lz4).unwrap().into(),
    }
}

/// The state in the folder of a stopped node: its checkpoint, and the log after that.
fn state_of(data: &Path) -> Backup {
    state_before(data, None).unwrap().0
}

fn state_before(data: &Path, entry: Option<u64>) -> std::io::Result<(Backup, LeftOut)> {
    let folder = DataFolder::open_stopped(data).unwrap();
    let node = NodeId(folder.identity().node_id);
    let snapshots = folder.snapshots_path();
    let stores = Stores {
        log: Arc::new(WalLog::open(&folder.log_path(), folder.log_owner(), WalOptions::default()).unwrap()),
        checkpoint: Arc::new(SledCheckpoint::open(&folder.state_path()).unwrap()),
        identity: Arc::new(Mutex::new(folder)),
        offload: Offload::default(),
    };
    let read = Backup::of_stores(&stores, snapshots, (node, UnixMillis(0)), entry);
    // The folder is opened again (CHECK-5).
    stores.checkpoint.close().unwrap();
    read
}

/// Applies the whole log of a folder, which must give these digests. `look` gets the state after each entry.
fn replay(data: &Path, mut digests: BTreeMap<u64, String>, mut look: impl FnMut(&State)) -> Arc<Shared> {
    let folder = DataFolder::open_stopped(data).unwrap();
    let log = WalLog::open(&folder.log_path(), folder.log_owner(), WalOptions::default()).unwrap();
    let shared = Shared::new(Replicated::default(), usize::MAX);
    for entry in log.read(0, u64::MAX, usize::MAX).unwrap() {
        let index = entry.id.index;
        let entry = convert::entry_from_store(entry).unwrap();
        if let EntryPayload::Normal(proposal) = &entry.payload {
            for command in proposal.commands().iter() {
                let written = encode_command(&decode_command(command).unwrap());
                assert_eq!(written, *command, "{data:?}: entry {index} is written otherwise");
            }
        }
        shared.apply(entry).unwrap();
        shared.read(&mut look);
        if let Some(digest) = digests.remove(&index) {
            assert_eq!(shared.read(State::digest).to_string(), digest, "{data:?}: entry {index}");
            assert_eq!(shared.read(State::violations), []);
        }
    }
    assert!(digests.is_empty(), "{data:?}: the log lacks {digests:?}");
    shared
}

#[test]
fn the_log_of_a_release_gives_the_digests_that_it_gave() {
    for (level, release) in (7..).zip(RELEASES) {
        let (files, digests) = unpack(release);
        let mut had_chores = false;
        let last =
            replay(&files.path().join("data"), digests, |state| had_chores |= !state.chores().is_empty());
        assert_eq!(last.read(State::feature_level), level);
        assert_eq!(last.read(lacking), [""; 0], "the log of {release} lacks them");
        assert_eq!(had_chores, last.read(|state| state.has(Feature::Chores)), "{release}");
    }
}

#[test]
fn killed_nodes_of_each_release_give_the_digests_that_they_gave() {
    for (level, release) in (5..).zip(FIRST_RELEASES.into_iter().chain(RELEASES)) {
        let (files, digests) = unpack(&format!("{release}-killed"));
        let path = |name: &str| files.path().join(name);
        let backup = Backup::read(&path("snapshot")).unwrap();
        assert_eq!(backup.state.digest().to_string(), digests[&backup.position.index], "{release}");
        assert_eq!((backup.state.feature_level(), backup.state.violations()), (level, vec![]));

        let mut ends = BTreeSet::new();
        for node in ["node-1", "node-2", "node-3"] {
            let (data, end) = (path(node), digests_in(&path(&format!("{node}.digest"))));
            let saved = state_of(&data);
            assert_eq!(end, [(saved.position.index, saved.state.digest().to_string())].into(), "{data:?}");
            ends.insert(saved.position.index);
            replay(&data, digests.clone().into_iter().chain(end).collect(), |_| {});

            // The checkpoint is older than the snapshot, and runs have started in the log after that.
            let (earlier, _) = state_before(&data, Some(backup.position.index + 1)).unwrap();
            assert_eq!(earlier.state.digest(), backup.state.digest(), "{data:?}");
            assert!(earlier.state.last_token() < saved.state.last_token(), "{data:?}");
        }
        assert_eq!(ends.len(), 3, "{release}: each node has a tail of its own");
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
        let (summary, state) = (Summary::read(&path("snapshot")).unwrap(), &backup.state);
        assert_eq!(summary, backup.summary(), "{release}");
        let Contents { digest, feature_level, schedules, runs, .. } = &summary.contents;
        assert_eq!((*digest, *feature_level), (state.digest(), state.feature_level()));
        assert_eq!((*schedules, runs), (state.schedule_count() as u64, state.census()));
        assert_eq!(lacking(state), [""; 0], "{release} lacks them");
        // Until the level rises, nodes of that release must read the blocks that this one writes.
        backup.write(&path("again")).unwrap();
        assert!(blocks_of(&path("again")) == blocks_of(&path("snapshot")), "{release}: the blocks differ");
    }
}

/// The sequences in the files of one track of an archive, in order.
fn sequences_in(track: &Path) -> Vec<u64> {
    let files = fs::read_dir(track).unwrap();
    let text: String = files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap()).collect();
    let records = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let mut sequences: Vec<_> = records.map(|record| record["sequence"].as_u64().unwrap()).collect();
    sequences.sort_unstable();
    sequences
}

/// Checks ARCHIVE-1. The first two releases have no archives.
#[test]
fn the_archive_of_a_release_is_continued_with_the_records_that_it_lacks() {
    for release in &RELEASES[2..] {
        let (files, _) = unpack(release);
        let path = |name: &str| files.path().join(name);
        let place: Value = serde_json::from_slice(&fs::read(path("history/archive.json")).unwrap()).unwrap();
        let next = |track: usize| place["tracks"][track]["next"].as_u64().unwrap();
        let from = Position { runs: next(0), changes: next(1) };
        let saved = state_of(&path("data"));
        let archive =
            pages::opened(&saved.state, &history(), place["folder_id"].as_str().unwrap(), from).unwrap();
        assert_eq!((archive.runs.gap, archive.changes.gap), (None, None), "{release}");
        let runs: Vec<_> = pages::runs(&saved.state, archive, from.runs).collect();
        let changes: Vec<_> = pages::changes(&saved.state, archive, from.changes).collect();
        for (track, rest) in [("runs", runs), ("audit", changes)] {
            let whole = sequences_in(&path("whole").join(track));
            let mut continued = sequences_in(&path("history").join(track));
            assert!(continued.len() < whole.len(), "{release}: {track} is not behind");
            continued.extend(rest.iter().filter(|(_, item)| item.is_some()).map(|(sequence, _)| *sequence));
            assert_eq!(continued.get(..whole.len()), Some(&whole[..]), "{release}: {track}");
        }
    }
}

#[test]
fn backup_5_a_summary_is_refused_for_a_file_that_is_not_whole() {
    let (files, _) = unpack(RELEASES[1]);
    let path = files.path().join("snapshot");
    let whole = fs::read(&path).unwrap();
    for at in (0..whole.len()).step_by(whole.len() / 20).chain([whole.len() - 1]) {
        let mut flipped = whole.clone();
        flipped[at] ^= 1;
        for damaged in [&flipped, &whole[..at]] {
            fs::write(&path, damaged).unwrap();
            assert!(Summary::read(&path).is_err(), "at byte {at}");
        }
    }
}

#[test]
fn backup_4_a_file_of_a_newer_level_can_be_saved_but_not_restored() {
    let (files, _) = unpack(RELEASES[RELEASES.len() - 1]);
    let path = files.path().join("snapshot");
    let mut backup = Backup::read(&path).unwrap();
    let action = belfry_core::Action::RaiseFeatureLevel(FEATURE_LEVEL + 1);
    let command = belfry_core::Command { now: backup.info.saved_at, request: None, note: None, action };
    let next = belfry_core::LogPosition { index: backup.position.index + 1, ..backup.position };
    backup.state.apply(next, command).outcome.unwrap();
    backup.write(&path).unwrap();
    assert_eq!(Summary::read(&path).unwrap().contents.feature_level, FEATURE_LEVEL + 1);
    assert_eq!(Backup::read(&path).err().map(|error| error.kind()), Some(std::io::ErrorKind::Unsupported));

    let whole = fs::read(&path).unwrap();
    fs::write(&path, &whole[..whole.len() - 1]).unwrap();
    assert!(Summary::read(&path).is_err());
}

/// Checks CHECK-1. The first release has no journal.
#[test]
fn a_checkpoint_that_a_release_has_begun_is_finished() {
    for release in &RELEASES[1..] {
        let (files, _) = unpack(release);
        let (data, path) = (files.path().join("interrupted"), files.path().join("interrupted.digest"));
        assert!(data.join("state/journal").exists(), "{release}");
        let saved = state_of(&data);
        let found = format!("{} {}\n", saved.position.index, saved.state.digest());
        assert_eq!(found, fs::read_to_string(path).unwrap(), "{release}");
        assert!(!data.join("state/journal").exists(), "{release}");
    }
}

#[test]
fn a_folder_is_saved_up_to_any_entry_after_its_checkpoint() {
    let (files, digests) = unpack(RELEASES[1]);
    let data = files.path().join("data");
    let last = *digests.last_key_value().unwrap().0;
    let (saved, left_out) = state_before(&data, Some(last)).unwrap();
    assert_eq!((saved.position.index, left_out.entries), (last - 1, 1));
    let refused = state_before(&data, Some(1)).map(|_| ()).unwrap_err().to_string();
    assert!(refused.contains("the checkpoint has all entries before"), "{refused}");
}

#[test]
fn backup_4_a_snapshot_of_a_later_release_is_refused() {
    let (files, _) = unpack(RELEASES[1]);
    let mut backup = Backup::read(&files.path().join("snapshot")).unwrap();
    let mut records: Vec<_> =
        backup.state.blocks().into_iter().flat_map(|it| backup.state.block(it)).collect();
    let Record::Totals(totals) = &mut records[0] else { panic!("the totals come first") };
    totals.feature_level = FEATURE_LEVEL + 1;
    backup.state = State::restore(records).unwrap();
    backup.write(&files.path().join("later")).unwrap();
    let refused = Backup::read(&files.path().join("later")).map(|_| ()).unwrap_err().to_string();
    assert!(refused.starts_with(&format!("it has feature level {}", FEATURE_LEVEL + 1)), "{refused}");
}
