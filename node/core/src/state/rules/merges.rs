//! Runs that stand for others.
//!
//! - MERGES-1: a MERGED row names a newer one, which may be MERGED too. The last row of such a chain stands
//!   for all of them. The chain of a schedule that was behind is as long as its backlog was. Only the
//!   extra run of a [chain run by hand](super::manual_chains) may name an older row.

use std::collections::BTreeMap;

use crate::ids::RunId;
use crate::run::{Ending, Run};
use crate::state::State;

/// The run that stands for a row in the end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Standing {
    /// The row itself, or the one at the end of its chain; `None` if the ledger has dropped that one.
    pub run: Option<RunId>,
    /// Number of merges between the two.
    pub merges: u32,
}

/// Finds the runs that stand for rows. It remembers the rows on the way, so that all rows of a chain cost one
/// walk along it.
#[derive(Clone, Default, Debug)]
pub struct Merges {
    known: BTreeMap<RunId, Standing>,
}

impl Merges {
    /// The run that stands for a row in the end.
    pub fn standing(&mut self, state: &State, run: &Run) -> Standing {
        let mut passed = Vec::new();
        let (mut id, mut row) = (run.id, Some(run));
        let mut standing = loop {
            if let Some(known) = self.known.get(&id) {
                break *known;
            }
            match row.map(|run| run.state.ending()) {
                // Each step but the first leads to a newer row, so the walk ends.
                Some(Some(Ending::Merged { into, .. })) if into > id || passed.is_empty() => {
                    passed.push(id);
                    (id, row) = (into, state.run(into));
                }
                Some(_) => break Standing { run: Some(id), merges: 0 },
                None => break Standing { run: None, merges: 0 },
            }
        };
        for id in passed.into_iter().rev() {
            standing.merges = standing.merges.saturating_add(1);
            self.known.insert(id, standing);
        }
        standing
    }
}
