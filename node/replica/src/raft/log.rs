//! openraft's log on top of [`LogPort`].
//!
//! - LOG-1 a vote is durable before `save_vote` returns.
//! - LOG-2 an append is acknowledged only after it is durable. The port carries out votes,
//!   appends, truncations and purges in the order of the requests (STORE-2), so nothing
//!   overtakes an acknowledged append.
//! - LOG-3 a read for replication is bounded by bytes, because a follower bounds the size of a message.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::convert;
use super::fault::Faults;
use super::latency::LatencyHistogram;
use super::syncs::Syncs;
use super::types::{Entry, LogId, TypeConfig, Vote};
use crate::store::{Durable, LogEntry, LogPort};

/// Bytes of entries in one append message. A ping waits behind them, so a link must carry them within the keep-alive.
/// Otherwise the connection ends before the answer, and the leader sends the same message for ever.
const REPLICATE_BYTES_MAX: usize = 256 << 10;

/// The log as openraft sees it. Clones share it.
#[derive(Clone)]
pub(super) struct RaftLog {
    port: Arc<dyn LogPort>,
    sync_latency: Arc<LatencyHistogram>,
    syncs: Syncs,
    core_write: watch::Sender<CoreWrite>,
    appended_bytes: Arc<AtomicU64>,
    appends: Arc<AtomicU64>,
    durable_appends: Arc<AtomicU64>,
    sizes: Arc<Mutex<Sizes>>,
    faults: Faults,
}

/// The last write that openraft's core has waited for: a vote or a truncation. The core answers nothing meanwhile.
#[derive(Clone, Copy, Debug)]
pub(super) enum CoreWrite {
    None,
    UnderWay,
    Ended { at: Instant, taken: Duration },
}

impl RaftLog {
    pub(super) fn new(port: Arc<dyn LogPort>, faults: Faults) -> Self {
        let sizes = Sizes::of_existing(&*port);
        Self {
            port,
            sync_latency: Arc::default(),
            syncs: Syncs::new(),
            core_write: watch::Sender::new(CoreWrite::None),
            appended_bytes: Arc::default(),
            appends: Arc::default(),
            durable_appends: Arc::default(),
            sizes: Arc::new(Mutex::new(sizes)),
            faults,
        }
    }

    pub(super) fn port(&self) -> &Arc<dyn LogPort> {
        &self.port
    }

    /// The time that appends took to become durable.
    pub(super) fn sync_latency(&self) -> &Arc<LatencyHistogram> {
        &self.sync_latency
    }

    /// The time of a sync, if the disk is slow.
    pub(super) fn slow_sync(&self) -> Option<Duration> {
        self.syncs.slow()
    }

    /// The last write that the core has waited for, and every change of it.
    pub(super) fn core_write(&self) -> watch::Receiver<CoreWrite> {
        self.core_write.subscribe()
    }

    /// Bytes of all entries appended since the start.
    pub(super) fn appended_bytes(&self) -> u64 {
        self.appended_bytes.load(Ordering::Relaxed)
    }

    /// The number of appends since the start.
    pub(super) fn appends(&self) -> u64 {
        self.appends.load(Ordering::Relaxed)
    }

    /// The number of those that the disk has finished.
    pub(super) fn durable_appends(&self) -> u64 {
        self.durable_appends.load(Ordering::Relaxed)
    }

    /// The highest index whose purge leaves at least the last `keep_bytes` of entries.
    pub(super) fn purgeable(&self, keep_bytes: u64) -> Option<u64> {
        self.sizes().purgeable(keep_bytes)
    }

    /// Sends a request to the port and waits until it is durable.
    async fn durably(&self, ask: impl FnOnce(&dyn LogPort, Durable)) -> io::Result<()> {
        let (done, wait) = oneshot::channel();
        let durable = move |result| {
            // The receiver is gone only when the node is going down.
            done.send(result).ok();
        };
        let asked_at = self.syncs.begin();
        self.core_write.send_replace(CoreWrite::UnderWay);
        ask(&*self.port, Box::new(durable));
        let written = wait.await;
        self.syncs.end(asked_at);
        self.core_write.send_replace(CoreWrite::Ended { at: Instant::now(), taken: asked_at.elapsed() });
        let closed = || Err(io::Error::other("the log was closed before the change was durable"));
        self.faults.watch(written.unwrap_or_else(|_| closed()))
    }

    fn read(&self, from: u64, to_exclusive: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let entries = self.port.read(from, to_exclusive, bytes_max)?;
        entries
            .into_iter()
            .map(|entry| {
                let entry = convert::entry_from_store(entry);
                entry.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
            })
            .collect()
    }

    fn sizes(&self) -> std::sync::MutexGuard<'_, Sizes> {
        self.sizes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RaftLogReader<TypeConfig> for RaftLog {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let from = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let to_exclusive = match range.end_bound() {
            Bound::Included(index) => index.saturating_add(1),
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        self.faults.watch(self.read(from, to_exclusive, usize::MAX))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        self.faults.watch(self.read(start, end, REPLICATE_BYTES_MAX))
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.port.state().vote.map(convert::vote_from_store))
    }
}

impl RaftLogStorage<TypeConfig> for RaftLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let state = self.port.state();
        Ok(LogState {
            last_purged_log_id: state.purged.map(convert::log_id_from_store),
            last_log_id: state.last.map(convert::log_id_from_store),
        })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let vote = convert::vote_to_store(vote);
        self.durably(|port, durable| port.save_vote(vote, durable)).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        self.port.save_committed(committed.as_ref().map(convert::log_id_to_store));
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.port.state().committed.map(convert::log_id_from_store))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<_> = entries.into_iter().map(convert::entry_to_store).collect();
        if let Some(last) = entries.last() {
            let bytes = payload_bytes(&entries);
            self.appended_bytes.fetch_add(bytes, Ordering::Relaxed);
            self.sizes().append(last.id.index, bytes);
        }
        let (latency, syncs, faults) = (self.sync_latency.clone(), self.syncs.clone(), self.faults.clone());
        let (asked_at, durable_appends) = (syncs.begin(), self.durable_appends.clone());
        self.appends.fetch_add(1, Ordering::Relaxed);
        let durable: Durable = Box::new(move |result| {
            durable_appends.fetch_add(1, Ordering::Relaxed);
            syncs.end(asked_at);
            latency.record(asked_at.elapsed());
            callback.io_completed(faults.watch(result));
        });
        // This may block while too much data waits for the disk. The core could not go on then anyway.
        self.port.append(entries, durable);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        self.sizes().truncate_after(last.as_ref().map(|id| id.index));
        let last = last.as_ref().map(convert::log_id_to_store);
        self.durably(|port, durable| port.truncate_after(last, durable)).await
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        self.sizes().purge(upto.index);
        // No task waits until a purge is durable, and openraft's core must not wait for the disk here.
        let faults = self.faults.clone();
        let durable: Durable = Box::new(move |result| {
            faults.watch(result).ok();
        });
        self.port.purge(convert::log_id_to_store(&upto), durable);
        Ok(())
    }
}

fn payload_bytes(entries: &[LogEntry]) -> u64 {
    entries.iter().map(|entry| entry.payload.len() as u64).sum()
}

/// The approximate size of each part of the log: one sample per [`SAMPLE_BYTES`].
#[derive(Debug, Default)]
struct Sizes {
    /// Pairs of an index and the bytes of all entries up to it. Both increase.
    samples: VecDeque<(u64, u64)>,
    last: Option<u64>,
    total_bytes: u64,
}

/// Bytes between two samples. A purge is no more precise than this.
const SAMPLE_BYTES: u64 = 64 << 10;

impl Sizes {
    /// Samples the entries of an earlier start, so that they are purged like new ones.
    fn of_existing(port: &dyn LogPort) -> Self {
        let mut sizes = Self { last: port.state().purged.map(|id| id.index), ..Self::default() };
        loop {
            let next = sizes.last.map_or(0, |last| last + 1);
            // Ignore an error: openraft meets it again and reports it.
            let entries = port.read(next, u64::MAX, SAMPLE_BYTES as usize).unwrap_or_default();
            let Some(last) = entries.last() else { return sizes };
            sizes.append(last.id.index, payload_bytes(&entries));
        }
    }

    fn append(&mut self, last: u64, bytes: u64) {
        self.last = Some(last);
        self.total_bytes += bytes;
        let sampled = self.samples.back().map_or(0, |(_, bytes)| *bytes);
        if self.total_bytes - sampled >= SAMPLE_BYTES {
            self.samples.push_back((last, self.total_bytes));
        }
    }

    fn truncate_after(&mut self, last: Option<u64>) {
        while self.samples.pop_back_if(|(index, _)| last.is_none_or(|last| *index > last)).is_some() {}
        self.last = last;
        self.total_bytes = self.samples.back().map_or(0, |(_, bytes)| *bytes);
    }

    fn purge(&mut self, upto: u64) {
        while self.samples.pop_front_if(|(index, _)| *index <= upto).is_some() {}
    }

    fn purgeable(&self, keep_bytes: u64) -> Option<u64> {
        if keep_bytes == 0 {
            return self.last;
        }
        let limit = self.total_bytes.checked_sub(keep_bytes)?;
        let behind = self.samples.partition_point(|(_, bytes)| *bytes <= limit);
        behind.checked_sub(1).map(|newest| self.samples[newest].0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn purging_keeps_the_last_bytes() {
        let mut sizes = Sizes::default();
        for index in 10..=20 {
            sizes.append(index, SAMPLE_BYTES);
        }
        assert_eq!(sizes.purgeable(u64::MAX), None);
        assert_eq!(sizes.purgeable(SAMPLE_BYTES * 10), Some(10));
        assert_eq!(sizes.purgeable(SAMPLE_BYTES * 3), Some(17));
        assert_eq!(sizes.purgeable(0), Some(20));
        sizes.purge(15);
        assert_eq!(sizes.purgeable(SAMPLE_BYTES * 8), None);
        sizes.truncate_after(Some(17));
        assert_eq!(sizes.purgeable(SAMPLE_BYTES), Some(16));
    }

    #[test]
    fn the_entries_of_an_earlier_start_are_purged_like_new_ones() {
        let id = |index| crate::store::LogId { term: 1, node: 1, index };
        let entry = |index| LogEntry { id: id(index), payload: vec![0; SAMPLE_BYTES as usize].into() };
        let port = crate::store::MemoryLog::new();
        assert_eq!(Sizes::of_existing(&port).purgeable(0), None);
        port.append((1..=20).map(entry).collect(), Box::new(|appended| appended.unwrap()));
        port.purge(id(4), Box::new(|purged| purged.unwrap()));
        let sizes = Sizes::of_existing(&port);
        assert_eq!(sizes.purgeable(SAMPLE_BYTES * 3), Some(17));
        assert_eq!(sizes.purgeable(SAMPLE_BYTES * 16), None);
        port.purge(id(20), Box::new(|purged| purged.unwrap()));
        assert_eq!(Sizes::of_existing(&port).purgeable(0), Some(20));
    }

    #[test]
    fn small_entries_share_a_sample() {
        let mut sizes = Sizes::default();
        for index in 1..=10_000 {
            sizes.append(index, 100);
        }
        assert!(sizes.samples.len() <= 1_000_000 / usize::try_from(SAMPLE_BYTES).unwrap() + 2);
        assert_eq!(sizes.purgeable(0), Some(10_000));
    }
}
