//! Builds the state from the blocks of a checkpoint or a snapshot.
//!
//! ```text
//!   the calling thread: read ─ decode ──► handfuls ──► "belfry-loading": digest ─ build the state
//! ```
//! Few records lie between the two threads. Holding all records at once would take three times the memory of
//! the state, which shares equal parts.

use std::io;
use std::panic::resume_unwind;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

use belfry_core::State;
use belfry_core::state::{Digester, Record};
use bytes::Bytes;

use super::checkpoint::{BlockDigests, corrupt};
use crate::codec::BlockDecoder;
use crate::store::BlockKey;

/// Decompressed bytes from which on blocks are handed over: some sixteen usual blocks, so that the threads
/// seldom wake each other, or a single one with large payloads.
const HANDFUL_BYTES: usize = 256 << 10;
/// Handfuls that may wait for the thread that builds.
const HANDFULS_AHEAD: usize = 2;

/// Some blocks, each with its records.
type Handful = Vec<(BlockKey, Vec<Record>)>;

/// The system refuses the second thread. The blocks may be intact.
#[derive(Debug, thiserror::Error)]
#[error("cannot start a thread to load the state: {0}; look at the limit of processes (ulimit -u, pids.max)")]
pub(super) struct NoThread(#[source] io::Error);

/// Builds the state from its blocks, and computes their digests.
pub(super) fn read_state(
    blocks: impl Iterator<Item = io::Result<(BlockKey, Bytes)>>,
) -> io::Result<(State, BlockDigests)> {
    let (sender, handfuls) = sync_channel(HANDFULS_AHEAD);
    thread::scope(|scope| {
        let builder = thread::Builder::new().name("belfry-loading".into());
        let building = builder.spawn_scoped(scope, || build(handfuls));
        let building = building.map_err(|error| io::Error::other(NoThread(error)))?;
        let decoded = decode(blocks, sender);
        let built = building.join().unwrap_or_else(|panic| resume_unwind(panic));
        // An unreadable block is reported first, because the state lacks its records.
        decoded.and(built)
    })
}

/// Decodes blocks until their end, or until [`build`] has refused a record.
fn decode(
    blocks: impl Iterator<Item = io::Result<(BlockKey, Bytes)>>,
    sender: SyncSender<Handful>,
) -> io::Result<()> {
    let (mut decoder, mut handful, mut bytes) = (BlockDecoder::default(), Handful::new(), 0);
    for block in blocks {
        let (key, value) = block?;
        let unreadable = |error| corrupt(format!("block {}/{}: {error}", key.kind, key.number));
        handful.push((key, decoder.decode(&value).map_err(unreadable)?));
        bytes += decoder.last_bytes();
        if bytes >= HANDFUL_BYTES {
            if sender.send(std::mem::take(&mut handful)).is_err() {
                return Ok(());
            }
            bytes = 0;
        }
    }
    // If nothing receives them, `build` has an error to report.
    sender.send(handful).ok();
    Ok(())
}

fn build(handfuls: Receiver<Handful>) -> io::Result<(State, BlockDigests)> {
    let (mut digests, mut digester) = (BlockDigests::default(), Digester::default());
    let records = handfuls.into_iter().flatten().flat_map(|(key, records)| {
        digests.set(key, Some(digester.digest_of(&records)));
        records
    });
    let state = State::restore(records).map_err(corrupt)?;
    Ok((state, digests))
}

#[cfg(test)]
mod tests {
    use belfry_core::state::{BlockKind, digest_of};
    use belfry_core::{Schedule, ScheduleId, UnixMillis};
    use belfry_proto::v1 as pb;

    use super::*;
    use crate::codec::testing::{defined, every, schedule};
    use crate::raft::checkpoint::pack;
    use crate::raft::tests::key;

    /// More blocks than can wait between the threads.
    const MANY: u64 = BLOCKS_OF_HANDFUL * (HANDFULS_AHEAD as u64 + 4);
    const BLOCKS_OF_HANDFUL: u64 = 4;

    fn record(id: u64) -> Record {
        let payload = vec![7; HANDFUL_BYTES / BLOCKS_OF_HANDFUL as usize].into();
        let target = pb::target::Target::Handler(pb::HandlerTarget { handler: "h".to_owned(), payload });
        let target = Some(pb::Target { target: Some(target) });
        let definition = defined(pb::Schedule { target, ..schedule(vec![every(60)]) });
        let key = key(&format!("s{id}"));
        Record::Schedule(Box::new(Schedule::new(ScheduleId(id), "u".into(), key, definition, UnixMillis(0))))
    }

    fn block(number: u64, value: Bytes) -> io::Result<(BlockKey, Bytes)> {
        Ok((BlockKey { kind: BlockKind::Schedules as u8, number }, value))
    }

    #[test]
    fn all_blocks_are_read_however_many_there_are() {
        for count in [0, 1, MANY, MANY + 1] {
            let records: Vec<_> = (0..count).map(record).collect();
            let blocks = (0..).zip(records.chunks(1)).map(|(number, records)| block(number, pack(records)));
            let (state, digests) = read_state(blocks).unwrap();
            assert_eq!(state.schedules_in("default"), count);
            assert_eq!(digests.total, digest_of(&records));
        }
    }

    #[test]
    fn a_handful_ends_by_its_decompressed_bytes() {
        let (sender, handfuls) = sync_channel(3);
        let blocks = (0..=2 * BLOCKS_OF_HANDFUL).map(|number| block(number, pack(&[record(number)])));
        decode(blocks, sender).unwrap();
        let sizes: Vec<_> = handfuls.iter().map(|handful| handful.len() as u64).collect();
        assert_eq!(sizes, [BLOCKS_OF_HANDFUL, BLOCKS_OF_HANDFUL, 1]);
    }

    #[test]
    fn a_record_that_is_refused_ends_the_reading() {
        let same = pack(&[record(1)]);
        let error = read_state((0..).map(|number| block(number, same.clone()))).err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        assert!(error.to_string().contains("schedule 1"), "{error}");
    }

    #[test]
    fn a_block_that_is_unreadable_is_named() {
        let value =
            |number| if number == MANY { Bytes::from_static(&[0xff]) } else { pack(&[record(number)]) };
        let error = read_state((0..).map(|number| block(number, value(number)))).err().unwrap();
        assert!(error.to_string().starts_with(&format!("block 2/{MANY}:")), "{error}");
    }
}
