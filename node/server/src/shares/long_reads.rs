//! Turns for the reads that hold much memory while they work: plans of repairs, reports, and the search for concerns.
//!
//! - READS-1: a caller has at most [`OF_ONE_MAX`] such reads under way, and a node [`IN_ALL_MAX`]. The others wait before they
//!   allocate, until their deadline.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::Party;

/// The plan for 10 000 items takes about 6 MiB. A dashboard loads a few of these reads at once.
const OF_ONE_MAX: usize = 4;
/// Three callers that use all their turns leave some for the others.
const IN_ALL_MAX: usize = 4 * OF_ONE_MAX;

/// The turns of a node.
#[derive(Debug)]
pub(crate) struct LongReads {
    in_all: Arc<Semaphore>,
    /// The callers that have a turn, or wait for one.
    by_party: Mutex<HashMap<Party, Weak<Semaphore>>>,
}

/// The right to one long read, until it is dropped.
pub(crate) struct Turn {
    _permits: [OwnedSemaphorePermit; 2],
}

impl Default for LongReads {
    fn default() -> Self {
        Self { in_all: Arc::new(Semaphore::new(IN_ALL_MAX)), by_party: Mutex::default() }
    }
}

impl LongReads {
    /// Waits for a turn (READS-1). A read that has one must not wait for a second.
    pub(crate) async fn turn(&self, party: Party) -> Turn {
        const OPEN: &str = "the semaphore is never closed";
        let own = self.line_of(party).acquire_owned().await.expect(OPEN);
        Turn { _permits: [own, self.in_all.clone().acquire_owned().await.expect(OPEN)] }
    }

    fn line_of(&self, party: Party) -> Arc<Semaphore> {
        let mut by_party = self.by_party.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(line) = by_party.get(&party).and_then(Weak::upgrade) {
            return line;
        }
        by_party.retain(|_, line| line.strong_count() > 0);
        // SHARE-3.
        let line = Arc::new(Semaphore::new(if party == Party::Anybody { IN_ALL_MAX } else { OF_ONE_MAX }));
        by_party.insert(party, Arc::downgrade(&line));
        line
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn reads_1_further_reads_wait() {
        let reads = LongReads::default();
        let all = |name: &str| {
            std::iter::from_fn(|| reads.turn(Party::Named(name.into())).now_or_never()).collect::<Vec<_>>()
        };
        let held = ["anna", "ben", "cleo", "dan", "eve"].map(all);
        assert_eq!(held.each_ref().map(Vec::len), [4, 4, 4, 4, 0]);
        drop(held);
        assert_eq!(all("eve").len(), OF_ONE_MAX);
        assert_eq!(reads.by_party.lock().unwrap().len(), 1);
        let of_anybody: Vec<_> = std::iter::from_fn(|| reads.turn(Party::Anybody).now_or_never()).collect();
        assert_eq!(of_anybody.len(), IN_ALL_MAX);
    }
}
