//! Chores: the work that a change leaves for the chains behind it.
//!
//! One instant can give rows to 100 000 downstream schedules, and one result can release as many. A command does only a batch of
//! that work. The rest waits in the replicated state, and the leader proposes [`DoChores`](crate::Action::DoChores) until
//! none is left. A small chain is done by the command that changes it.
//!
//! - CHORE-1: a command begins no further chore once it has done its batch.
//! - CHORE-2: each namespace has its own queue, and an equal part of each `DoChores`.
//! - CHORE-3: while downstream schedules lack the row of an instant, the schedule that times them fires no further one, and none of
//!   them changes the source of its instants. That instant is their next one, so their edits wait for it (LEDGER-2).
//! - CHORE-4: while owed time is on its way downstream, no chained schedule of that namespace loses a link or an item.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use arcstr::ArcStr;

use crate::data::coverage::Window;
use crate::data::ids::{FencingToken, RunId, ScheduleId, UnixMillis};

/// Size of a batch until the leader names another: some ten milliseconds of work.
pub const BATCH_DEFAULT: u32 = 4096;

/// One piece of work.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Chore {
    /// The schedule to work on. It may be gone by then.
    pub schedule: ScheduleId,
    /// The work.
    pub duty: Duty,
}

/// The kinds of chores.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Duty {
    /// Make the row of an instant, and pass the instant on to the items and the schedules that this one times.
    Fire {
        /// The schedule that has fired. It has its row already.
        head: ScheduleId,
        /// The window of that row.
        window: Window,
    },
    /// Judge the waiting rows from this one on, and those of the items.
    Judge(RunId),
    /// Have the schedules judged that name this one.
    Wake,
    /// Do `Wake` for it and for all schedules that it times, directly or through others, because its next instant has changed.
    WakeAll,
    /// Tell the schedules that name this one that it has done the work of excused time after all, or owes it.
    Done(Window),
    /// Owe the periods of this time that were skipped because of another schedule.
    Owe(Window),
    /// Tell the schedules that need the success of this one that it has done work late, or again.
    DoneLate(LateWork),
    /// Mark the runs as stale that went ahead without this work, and those of the items.
    MarkStale(LateWork),
}

/// Upstream work that downstream runs may have gone ahead without.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct LateWork {
    /// The start of its window.
    pub start_at: UnixMillis,
    /// Its first instant. No earlier run needed it.
    pub first_at: UnixMillis,
    /// A run whose window starts before this time needed it.
    pub last_at: UnixMillis,
    /// The upstream instant after it. A run before that instant needed it as the newest work.
    pub next_at: UnixMillis,
    /// The last token at the time of its success. Attempts with greater ones had the work.
    pub token: FencingToken,
}

impl Duty {
    /// Judge all waiting rows.
    pub(crate) const JUDGE: Duty = Duty::Judge(RunId(0));

    fn passes_owed_time(self) -> bool {
        matches!(self, Duty::Done(_) | Duty::Owe(_))
    }
}

/// The chores that wait.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Chores {
    /// Number of rows that one command makes or judges. 0 below feature level 8, where a command does all of its work.
    pub batch: u32,
    /// No queue is empty.
    queues: BTreeMap<ArcStr, VecDeque<Chore>>,
    /// The chores of all queues. None waits twice.
    queued: BTreeSet<Chore>,
    /// The instant and the number of the waiting [`Duty::Fire`] of each head.
    firing: BTreeMap<ScheduleId, (UnixMillis, usize)>,
    /// Number of the chores of each namespace that pass owed time downstream. None is 0.
    passing: BTreeMap<ArcStr, usize>,
}

impl Chores {
    /// Adds a chore to the end of a queue, unless it waits already.
    pub fn push(&mut self, namespace: &ArcStr, chore: Chore) {
        if let Some(queue) = self.queue_for(namespace, chore) {
            queue.push_back(chore);
        }
    }

    /// Adds a chore that goes before the others.
    pub(crate) fn push_front(&mut self, namespace: &ArcStr, chore: Chore) {
        if let Some(queue) = self.queue_for(namespace, chore) {
            queue.push_front(chore);
        }
    }

    fn queue_for(&mut self, namespace: &ArcStr, chore: Chore) -> Option<&mut VecDeque<Chore>> {
        if !self.queued.insert(chore) {
            return None;
        }
        if let Duty::Fire { head, window } = chore.duty {
            self.firing.entry(head).or_insert((window.end, 0)).1 += 1;
        }
        if chore.duty.passes_owed_time() {
            *self.passing.entry(namespace.clone()).or_default() += 1;
        }
        Some(self.queues.entry(namespace.clone()).or_default())
    }

    /// Takes the next chore of a namespace. A fire counts as waiting until [`Chores::end_fire`].
    pub(crate) fn pop(&mut self, namespace: &str) -> Option<Chore> {
        let queue = self.queues.get_mut(namespace)?;
        let chore = queue.pop_front()?;
        if queue.is_empty() {
            self.queues.remove(namespace);
        }
        self.queued.remove(&chore);
        if chore.duty.passes_owed_time()
            && let Some(left) = self.passing.get_mut(namespace)
        {
            *left -= 1;
            if *left == 0 {
                self.passing.remove(namespace);
            }
        }
        Some(chore)
    }

    /// Reports whether owed time is on its way downstream in a namespace.
    pub(crate) fn passes_owed_time_in(&self, namespace: &str) -> bool {
        self.passing.contains_key(namespace)
    }

    /// Notes that a fire is done. Returns true if it was the last one of its head.
    pub(crate) fn end_fire(&mut self, head: ScheduleId) -> bool {
        let (_, left) = self.firing.get_mut(&head).expect("every fire is counted");
        *left -= 1;
        *left == 0 && self.firing.remove(&head).is_some()
    }

    /// The instant that a schedule has fired, while the downstream schedules that it times may still lack their rows.
    #[inline]
    pub(crate) fn firing_at(&self, head: ScheduleId) -> Option<UnixMillis> {
        self.firing.get(&head).map(|(at, _)| *at)
    }

    /// A copy that has only the chores of some schedules.
    pub(crate) fn of_schedules(&self, schedules: &BTreeSet<ScheduleId>) -> Self {
        let mut copy = Self { batch: self.batch, ..Self::default() };
        for (namespace, queue) in &self.queues {
            for chore in queue.iter().filter(|chore| schedules.contains(&chore.schedule)) {
                copy.push(namespace, *chore);
            }
        }
        copy
    }

    /// The queues with their namespaces.
    pub fn queues(&self) -> impl ExactSizeIterator<Item = (&ArcStr, &VecDeque<Chore>)> {
        self.queues.iter()
    }

    /// Number of the chores of a namespace.
    pub fn count_in(&self, namespace: &str) -> usize {
        self.queues.get(namespace).map_or(0, VecDeque::len)
    }

    /// Reports whether no chore waits.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }
}
