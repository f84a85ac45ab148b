//! Looks through a storm for the schedules of other namespaces, so that they do not wait until it is fired.
//!
//! ```text
//!   due, earliest first:   a a a a a a a a a a a a b a a a a a a a a c a a a a
//!                          └ batch ┘
//!                          └────── first look ───────┘ └───── second look ─────┘
//! ```
//! - LOOK-1: if a namespace has few schedules in a look, they get a part of each batch until they have caught up.
//!   A look finds few in all, and the namespaces with the fewest come first.
//! - LOOK-2: the looks pass through a storm once. A look at a schedule costs far less than firing it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use belfry_core::{ScheduleId, State, UnixMillis};

/// Schedules in a look, as a multiple of the number that is few.
const AHEAD: usize = 32;

/// A batch is few, up to this size. It limits a look to some milliseconds under the lock.
const FEW_MAX: usize = 4096;

/// The part of a batch for found schedules. Another such part stays free for their further instants.
pub(super) const FOUND_PART: usize = 8;

/// A place in the due index.
pub(super) type Due = (UnixMillis, ScheduleId);

/// The progress through one storm.
#[derive(Default)]
pub(super) struct Lookout {
    seen: Option<Due>,
    /// Found schedules, in the order of their turns. No look is made while they are more than few.
    found: VecDeque<ScheduleId>,
}

impl Lookout {
    /// Makes the next look. Returns the found schedules whose turn it is in a batch of this size.
    pub(super) fn take_turn(&mut self, state: &State, now: UnixMillis, batch: usize) -> BTreeSet<Due> {
        let few = batch.min(FEW_MAX);
        if self.found.len() <= few {
            self.look(state, now, few);
        }
        let mut turn = BTreeSet::new();
        for _ in 0..self.found.len() {
            if turn.len() == batch.div_ceil(FOUND_PART) {
                break;
            }
            let Some(id) = self.found.pop_front() else { break };
            let next = state.schedule(id).and_then(|schedule| schedule.next_fire_at);
            if next.is_some_and(|at| at <= now && turn.insert((at, id))) {
                self.found.push_back(id);
            }
        }
        turn
    }

    fn look(&mut self, state: &State, now: UnixMillis, few: usize) {
        let from = self.seen.unwrap_or((UnixMillis(i64::MIN), ScheduleId::default()));
        let mut namespaces = BTreeMap::<&str, Vec<ScheduleId>>::new();
        for (at, id) in state.due().after(from).take_while(|(at, _)| *at <= now).take(few * AHEAD) {
            self.seen = Some((at, id));
            let Some(schedule) = state.schedule(id) else { continue };
            let ids = namespaces.entry(&schedule.key.namespace).or_default();
            if ids.len() <= few {
                ids.push(id);
            }
        }
        let mut found: Vec<_> = namespaces.into_values().filter(|ids| ids.len() <= few).collect();
        found.sort_by_key(Vec::len);
        self.found.extend(found.into_iter().flatten().take(few));
    }
}
