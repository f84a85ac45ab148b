//! Fires and retimes the schedules whose next instant takes long to find, so that the ticker never waits for one.
//!
//! ```text
//!   ticker ──► a queue for each namespace ──► turns of some milliseconds ──► Fire, Retime ──► back to the ticker
//! ```
//! - SEARCH-1: the ticker leaves a schedule alone until it comes back from here.
//! - SEARCH-2: namespaces take turns, and all of them together get half a processor. Costly timings make their own
//!   namespace late.
//!
//! This task and the ticker may fire at the same time, because a fire is a compare-and-set.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::{Generation, ScheduleId};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep, sleep_until};

use super::{DueSchedule, Effort, LeftOut, OutdatedSchedule, RETRY_AFTER, Shared};
use crate::shares::pace;

/// Time after which a namespace begins no further search in its turn.
const TURN: Duration = Duration::from_millis(5);
/// Schedules of each kind in one turn.
const TURN_MAX: usize = 1024;

/// A schedule that the ticker has handed over.
pub(super) enum Search {
    Due(DueSchedule),
    Outdated(OutdatedSchedule),
}

type Key = (ScheduleId, Generation);

/// The ticker's end. Each schedule is in the channels once at most (SEARCH-1), which bounds them.
pub(in crate::leader) struct Handover {
    pub(super) give: UnboundedSender<Search>,
    pub(super) back: UnboundedReceiver<Vec<Key>>,
}

/// The end of the task that searches.
pub(in crate::leader) struct Searcher {
    given: UnboundedReceiver<Search>,
    back: UnboundedSender<Vec<Key>>,
    queues: BTreeMap<ArcStr, Queue>,
}

#[derive(Default)]
struct Queue {
    due: VecDeque<DueSchedule>,
    outdated: VecDeque<OutdatedSchedule>,
}

pub(in crate::leader) fn open() -> (Handover, Searcher) {
    let ((give, given), (back, returned)) = (unbounded_channel(), unbounded_channel());
    (Handover { give, back: returned }, Searcher { given, back, queues: BTreeMap::new() })
}

impl Search {
    pub(super) fn key(&self) -> Key {
        match self {
            Self::Due(due) => (due.id, due.generation),
            Self::Outdated(outdated) => (outdated.id, outdated.generation),
        }
    }
}

impl Searcher {
    /// Searches until the reign ends.
    pub(in crate::leader) async fn run(mut self, shared: Arc<Shared>) {
        let mut last = ArcStr::new();
        loop {
            while let Ok(search) = self.given.try_recv() {
                self.add(&shared, search);
            }
            let mut after = self.queues.range::<ArcStr, _>((Excluded(&last), Unbounded)).chain(&self.queues);
            let next = after.next().map(|(namespace, _)| namespace.clone());
            let Some((namespace, mut queue)) = next.and_then(|it| self.queues.remove_entry(&it)) else {
                // The ticker has ended if the channel has, and its owner ends this task.
                let Some(search) = self.given.recv().await else { return std::future::pending().await };
                self.add(&shared, search);
                continue;
            };
            self.take_turn(&shared, &mut queue).await;
            if !queue.due.is_empty() || !queue.outdated.is_empty() {
                self.queues.insert(namespace.clone(), queue);
            }
            last = namespace;
        }
    }

    fn add(&mut self, shared: &Shared, search: Search) {
        let of = shared.replica.read(|state| Some(state.schedule(search.key().0)?.key.namespace.clone()));
        let queue = self.queues.entry(of.unwrap_or_default()).or_default();
        match search {
            Search::Due(due) => queue.due.push_back(due),
            Search::Outdated(outdated) => queue.outdated.push_back(outdated),
        }
    }

    async fn take_turn(&self, shared: &Shared, queue: &mut Queue) {
        let (now, begun_at, mut faulty) = (shared.clock.now(), Instant::now(), LeftOut::new());
        let due: Vec<_> = queue.due.drain(..queue.due.len().min(TURN_MAX)).collect();
        let outdated: Vec<_> = queue.outdated.drain(..queue.outdated.len().min(TURN_MAX)).collect();
        let mut done: Vec<Key> = due.iter().map(|it| (it.id, it.generation)).collect();
        done.extend(outdated.iter().map(|it| (it.id, it.generation)));
        let (timings, batch_max) = (&shared.timings, shared.limits.fire_batch_max);
        let effort = || Effort::Until(Instant::now() + TURN);
        let ((groups, due), (retimed, outdated)) = pace::aside(|| {
            let fired = super::compute(timings, due, now, (batch_max, effort()), &mut faulty);
            (fired, super::retime(timings, outdated, now, effort(), &mut faulty))
        });
        let rested_at = Instant::now() + begun_at.elapsed();
        super::tell(shared, &mut faulty);
        // Faulty schedules never go back, so the ticker leaves them out until they are edited.
        let mut kept = faulty;
        kept.extend(due.iter().map(|it| ((it.id, it.generation), None)));
        kept.extend(outdated.iter().map(|it| ((it.id, it.generation), None)));
        done.retain(|key| !kept.contains_key(key));
        due.into_iter().rev().for_each(|due| queue.due.push_front(due));
        outdated.into_iter().rev().for_each(|outdated| queue.outdated.push_front(outdated));
        if !(super::propose(shared, now, groups).await && super::propose_retimed(shared, now, retimed).await)
        {
            sleep(RETRY_AFTER).await;
        }
        // The ticker finds those whose proposal has failed again.
        let _ = self.back.send(done);
        sleep_until(rested_at).await;
    }
}
