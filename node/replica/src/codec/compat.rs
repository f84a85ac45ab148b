//! Reads and applies logs and checkpoints of the oldest release that is still supported (CODEC-3, APPLY-1). A
//! build of that release recorded the files, which must never be recorded again: a failure here means that a
//! cluster would not survive an upgrade.
//!
//! A file has a line `entry <log entry> <digest of the state after it> <index>` for each command, in the order
//! of the log. The lines `block <records>` are a checkpoint of the last state. Bytes are hexadecimal.

use belfry_core::{LogPosition, State};
use bytes::Bytes;

use super::{decode_block, decode_command, encode_command};

/// Recorded at c368758: the first commands that three nodes of a simulation (seed 7) committed, from the raise
/// of the level on.
const SIMULATED: &str = include_str!("testdata/level_5.txt");

/// Recorded at c368758: commands of a cluster that waits for its last member, and is at feature level 1.
const BEFORE_THE_RAISE: &str = include_str!("testdata/level_5_before_the_raise.txt");

/// Recorded at c368758: a command of each kind, and schedules in which every field is set.
const EVERY_FIELD: &str = include_str!("testdata/level_5_every_field.txt");

fn bytes(hex: &str) -> Bytes {
    let digits = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    (0..hex.len()).step_by(2).map(digits).collect()
}

#[test]
fn logs_and_checkpoints_of_level_5_give_the_states_that_they_gave() {
    for recorded in [SIMULATED, BEFORE_THE_RAISE, EVERY_FIELD] {
        check(recorded);
    }
}

fn check(recorded: &str) {
    let mut state = State::default();
    let (mut entries, mut blocks) = (0, Vec::new());
    for line in recorded.lines() {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["entry", entry, digest, index] => {
                entries += 1;
                let entry = bytes(entry);
                let command = decode_command(&entry).unwrap();
                // Nodes of that release must read the entries that this release writes at that level.
                assert_eq!(encode_command(&command), entry, "entry {index} is written otherwise");
                let index = index.parse().unwrap();
                state.apply(LogPosition { term: 1, index }, command.clone());
                assert_eq!(state.digest().to_string(), digest, "entry {index}, {command:?}");
                assert_eq!(state.violations(), []);
            }
            ["block", block] => blocks.push(bytes(block)),
            _ => panic!("`{line}` is no line of a recorded log"),
        }
    }
    assert!(entries > 15 && blocks.len() > 3, "{entries} entries and {} blocks", blocks.len());

    let stored: Vec<_> = blocks.iter().map(|block| decode_block(block).unwrap()).collect();
    let applied: Vec<_> = state.blocks().into_iter().map(|block| state.block(block)).collect();
    assert_eq!(stored, applied);
    let restored = State::restore(stored.into_iter().flatten()).unwrap();
    assert_eq!(restored.digest(), state.digest(), "the checkpoint");
    assert_eq!(restored.ready(), state.ready());
}
