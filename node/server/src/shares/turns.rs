//! Turns for the calls that hold much memory while they work. The others wait before they allocate, until their deadline.
//!
//! - READS-1: a caller has at most [`READS_OF_ONE_MAX`] plans of repairs, reports, timelines, forecasts and searches for concerns
//!   under way, and a node four times as many.
//! - READS-2: a caller builds at most as many large pages of schedules at once. A stream that is not read may keep its turn,
//!   so callers do not compete for these.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::Party;

/// The plan for 10 000 items takes about 6 MiB. A dashboard loads a few of these reads at once.
const READS_OF_ONE_MAX: u32 = 4;

/// Bytes from which on a page of schedules is large.
const LARGE_PAGE_BYTES: usize = 16 << 10;
/// Large pages of all callers. Only a cluster without a key reaches this number.
const LARGE_PAGES_MAX: u32 = 1024;

/// The turns of a node.
#[derive(Debug)]
pub(crate) struct Turns {
    of_one_max: u32,
    in_all_max: u32,
    in_all: Arc<Semaphore>,
    /// The callers that have a turn, or wait for one.
    by_party: Mutex<HashMap<Party, Weak<Semaphore>>>,
}

/// The right to work, until it is dropped.
#[derive(Debug)]
pub(crate) struct Turn {
    _permits: [OwnedSemaphorePermit; 2],
}

impl Turns {
    pub(crate) fn new(of_one_max: u32, in_all_max: u32) -> Self {
        let in_all = Arc::new(Semaphore::new(in_all_max as usize));
        Self { of_one_max, in_all_max, in_all, by_party: Mutex::default() }
    }

    /// The turns of long reads (READS-1). Three callers that use all of theirs leave some for the others.
    pub(crate) fn of_long_reads() -> Self {
        Self::new(READS_OF_ONE_MAX, 4 * READS_OF_ONE_MAX)
    }

    /// The turns of large pages (READS-2).
    pub(crate) fn of_large_pages() -> Self {
        Self::new(READS_OF_ONE_MAX, LARGE_PAGES_MAX)
    }

    /// Waits for a turn if a page of so many bytes is large, and has none yet.
    pub(crate) async fn grow_page(&self, turn: &mut Option<Turn>, party: Party, bytes: usize) {
        if turn.is_none() && bytes >= LARGE_PAGE_BYTES {
            *turn = Some(self.turn(party).await);
        }
    }

    /// Waits for a turn. A call that has one must not wait for a second.
    pub(crate) async fn turn(&self, party: Party) -> Turn {
        self.turns(party, 1).await
    }

    /// Waits for so many turns, or for all that one caller may have.
    pub(crate) async fn turns(&self, party: Party, count: usize) -> Turn {
        const OPEN: &str = "the semaphore is never closed";
        let count = u32::try_from(count).unwrap_or(u32::MAX).min(self.of_one_max);
        let own = self.line_of(party).acquire_many_owned(count).await.expect(OPEN);
        Turn { _permits: [own, self.in_all.clone().acquire_many_owned(count).await.expect(OPEN)] }
    }

    fn line_of(&self, party: Party) -> Arc<Semaphore> {
        let mut by_party = self.by_party.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(line) = by_party.get(&party).and_then(Weak::upgrade) {
            return line;
        }
        by_party.retain(|_, line| line.strong_count() > 0);
        // SHARE-3.
        let max = if party == Party::Anybody { self.in_all_max } else { self.of_one_max };
        let line = Arc::new(Semaphore::new(max as usize));
        by_party.insert(party, Arc::downgrade(&line));
        line
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn reads_2_only_large_pages_wait_and_only_for_their_own_caller() {
        let pages = Turns::of_large_pages();
        let grow = |turn: &mut Option<Turn>, name: &str, bytes| {
            pages.grow_page(turn, Party::Named(name.into()), bytes).now_or_never().is_some()
        };
        let mut turns: [Option<Turn>; 5] = Default::default();
        let grown = turns.each_mut().map(|turn| grow(turn, "anna", LARGE_PAGE_BYTES));
        assert_eq!(grown, [true, true, true, true, false]);
        assert!(grow(&mut turns[0], "anna", 2 * LARGE_PAGE_BYTES));
        assert!(grow(&mut None, "anna", LARGE_PAGE_BYTES - 1) && grow(&mut None, "ben", LARGE_PAGE_BYTES));
    }

    #[test]
    fn reads_1_further_reads_wait() {
        let reads = Turns::of_long_reads();
        let all = |name: &str| {
            std::iter::from_fn(|| reads.turn(Party::Named(name.into())).now_or_never()).collect::<Vec<_>>()
        };
        let held = ["anna", "ben", "cleo", "dan", "eve"].map(all);
        assert_eq!(held.each_ref().map(Vec::len), [4, 4, 4, 4, 0]);
        drop(held);
        assert_eq!(all("eve").len(), 4);
        assert_eq!(reads.by_party.lock().unwrap().len(), 1);
        let of_anybody: Vec<_> = std::iter::from_fn(|| reads.turn(Party::Anybody).now_or_never()).collect();
        assert_eq!(of_anybody.len(), 16);
    }
}
