//! Decides which executor gets which run. The dispatcher has no clock, no socket and no lock.
//!
//! All state here is soft. An offer gives no right, so losing one costs nothing: the run is still DUE in
//! the ledger and is offered again.
//!
//! - DISPATCH-1: a run is offered to at most one executor at a time.
//! - DISPATCH-2: an executor never has more offers and runs than it gave credit for, nor more of a
//!   handler than that handler has slots.
//! - DISPATCH-3: within a pool, on-time runs go before catch-up runs, and catch-up runs before backfill runs.
//!   A run that holds up its schedule's timing counts as on time ([`promotion`]).
//! - DISPATCH-4: among runs of equal class and namespace, the greater priority goes first, then the
//!   longer wait. Waiting makes up for priority ([`AGING_STEP`](ready::AGING_STEP)), so that no run starves.
//!   The wait comes from the ledger (PLACE-1). On-time runs of different pools take the slots of their namespace in this order.
//! - DISPATCH-5: namespaces that wait for the same executors get starts in proportion to their weights,
//!   however many runs each has waiting.
//! - DISPATCH-6: offered, beginning and running runs together never exceed the slots of a pool or the limit
//!   of a namespace. Offers never exceed the rate of a pool. A paused pool gets no offers.
//! - DISPATCH-7: an executor that names namespaces is offered no run of another one.
//! - Upholds CATCH-1: catch-up and backfill runs offered in any one second never exceed the budget, over all pools.
//!   A pool with a high rate has a budget of its own instead.
//! - Upholds DUE-1: no ready run waits while a fitting credit is free, except for its own
//!   back-off and the limits above.
//!
//! Costs:
//!
//! - An event costs O(log n) for each run that it names.
//! - An executor that is the first of its pool to name a namespace costs a look at each lane.
//! - An executor that leaves costs a look at the runs of its messages that are not fully answered.
//! - A round of assignments costs a look at each pool with runs that could go, at the needs that wait there,
//!   and at each full namespace. After that, each run costs O(1) in a storm, and O(log n) and a look at those
//!   needs where namespaces take turns.
//! - New credit costs a look at the needs of its pool that no executor had room for.
//! - A change of limits costs O(log n). Of the pools without runs and executors, a report looks at a thousand at most.
//! - Runs that stay where they are cost nothing until they are compared with the ledger.

mod allowance;
mod assign;
mod by_run;
mod executor;
mod lanes;
mod limits;
mod offers;
mod promotion;
mod queue;
mod ready;
mod slab;
mod why;

use std::cmp::Reverse;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::{RunId, UnixMillis};
use tokio::time::Instant;

use allowance::Allowance;
use by_run::ByRun;
use lanes::{Lane, LaneKey, Lanes};
use offers::{MessageNo, Offers};
use slab::Id;

pub(crate) use allowance::Rate;
pub(crate) use executor::{Executor, SessionId};
pub(crate) use limits::{NamespaceLimits, PoolLimits};
pub(crate) use ready::{Class, Extras, Need, Priority, ReadyRun};
pub(crate) use why::WaitExplanation;

/// Runs offered in one message: enough to make a message cheap, few enough to spread runs over executors.
pub(super) const GRANTS_PER_MESSAGE: usize = 1024;

/// Approximate bytes of grants in one message. It is below the smallest message limit of any node or
/// executor, because a message that is refused would be built again for ever.
const GRANT_BYTES_PER_MESSAGE: usize = 2 << 20;

/// A clean-up starts at once when the ended runs here outnumber the ready ones by this much.
const DEAD_MIN: usize = 1024;

/// Interval between clean-ups of fewer ended runs, while more than [`DEAD_MIN`] runs are known. Only then can the number of waiting
/// runs include ended ones.
const LOOK_PERIOD: Duration = Duration::from_secs(5);

/// First back-off of a run that was declined or whose offer timed out. It doubles each time.
const BACKOFF_FIRST: Duration = Duration::from_secs(1);
/// Longest back-off.
const BACKOFF_LAST: Duration = Duration::from_secs(60);

/// Capacity for runs that is always kept, because a storm begins with this many.
const KEPT_RUNS: usize = 4096;

/// Pools up to which the idle ones have gauges of waiting runs, too.
const IDLE_POOLS_SHOWN_MAX: usize = 1000;

/// The ledger at one moment.
pub(crate) trait Ledger {
    /// The offer of a run.
    type Grant;
    /// True if a run may begin. It may not if it has begun, or was merged, expired or cancelled.
    fn may_begin(&self, run: RunId) -> bool;
    /// The grant of a run and its approximate bytes. Returns `None` if the run may not begin.
    fn grant(&self, run: RunId) -> Option<(Self::Grant, usize)>;
    /// Runs of a pool that have begun and not ended.
    fn running_in_pool(&self, pool: &str) -> u32;
    /// Runs of a namespace that have begun and not ended.
    fn running_in_namespace(&self, namespace: &str) -> u32;
}

/// A run that the dispatcher knows.
#[derive(Debug)]
struct KnownRun {
    lane: Id<Lane>,
    priority: Priority,
    /// The number of times that the run came back without having begun.
    returns: u8,
    /// The age of the run counts from here, even after it came back.
    since: UnixMillis,
    stage: Stage,
    /// The class of a run that was promoted.
    promoted_from: Option<Class>,
}

/// The stage of a run on its way to an executor.
#[derive(Clone, Copy, Debug)]
enum Stage {
    /// In the queue of its lane.
    Queued,
    /// Waiting out a back-off.
    Delayed { until: Instant },
    /// Offered to an executor by this message.
    Offered(MessageNo),
    /// An executor asked to begin it. Kept only where slots are counted, and hidden from [`Dispatch::knows`].
    Beginning,
}

/// The dispatcher's state.
#[derive(Debug)]
pub(crate) struct Dispatch {
    executors: BTreeMap<SessionId, Executor>,
    lanes: Lanes,
    runs: ByRun<KnownRun>,
    /// Runs that are queued or delayed.
    waiting: usize,
    offers: Offers,
    /// Runs waiting out a back-off.
    delayed: BTreeSet<(Instant, RunId)>,
    /// The allowance for starts of catch-up and backfill runs.
    budget: Allowance,
    /// The time until which one start of each budget is kept for promoted runs.
    reserved_until: Option<Instant>,
    /// The time at which the next token comes back that runs wait for.
    token_at: Option<Instant>,
    /// Rotates the pool that goes first.
    turn: usize,
    /// The time of the last clean-up of ended runs.
    looked_at: Option<Instant>,
}

impl Dispatch {
    /// Creates a dispatcher without runs and executors. `catch_up` is the budget for
    /// catch-up and backfill runs.
    pub(crate) fn new(catch_up: Rate) -> Self {
        Self {
            executors: BTreeMap::new(),
            lanes: Lanes::default(),
            runs: ByRun::default(),
            waiting: 0,
            offers: Offers::default(),
            delayed: BTreeSet::new(),
            budget: Allowance::new(catch_up),
            reserved_until: None,
            token_at: None,
            turn: 0,
            looked_at: None,
        }
    }

    /// Sets the limits of a pool. Runs that are already offered or running stay.
    pub(crate) fn set_pool(&mut self, name: &ArcStr, limits: PoolLimits) {
        let pool = self.lanes.pool(name);
        self.lanes.pools[pool].gate.set(limits, self.budget.count());
        self.lanes.drop_pool_without_use(pool);
    }

    /// Counts a begin from before this dispatcher existed towards the rate of its pool.
    /// Call it in the order of the begins.
    pub(crate) fn count_start(&mut self, pool: &ArcStr, at: Instant) {
        let pool = self.lanes.pool(pool);
        self.lanes.pools[pool].gate.draw(at, 1);
        self.lanes.drop_pool_without_use(pool);
    }

    /// True if a run waits in a queue or for a back-off.
    pub(crate) fn has_waiting(&self, id: RunId) -> bool {
        self.runs.get(&id).is_some_and(|known| matches!(known.stage, Stage::Queued | Stage::Delayed { .. }))
    }

    /// Sets the limits of a namespace. Runs that are already offered or running stay.
    pub(crate) fn set_namespace(&mut self, name: &ArcStr, limits: NamespaceLimits) {
        self.lanes.set_namespace(name, limits);
    }

    /// Adds runs, longest wait first. So under a new leader, the namespace that has waited longest has the first turn.
    pub(crate) fn offer_all(&mut self, mut runs: Vec<ReadyRun>, now: Instant) {
        runs.sort_unstable_by_key(|run| (run.since, run.id));
        runs.into_iter().for_each(|run| self.offer(run, now));
    }

    /// Adds a run that may begin now, or at its `not_before`.
    fn offer(&mut self, run: ReadyRun, now: Instant) {
        let until = run.not_before.filter(|at| *at > now);
        self.learn(run, 0, until);
    }

    /// Adds a run whose last begin failed. It may begin after a back-off.
    pub(crate) fn put_off(&mut self, run: ReadyRun, now: Instant) {
        let until = now + back_off_after(0);
        let until = run.not_before.map_or(until, |earliest| earliest.max(until));
        self.learn(run, 1, Some(until));
    }

    /// Adds a run, unless it is known. It enters the queue of its lane at once, or at `until`.
    fn learn(&mut self, run: ReadyRun, returns: u8, until: Option<Instant>) {
        let ReadyRun { id, need, namespace, class, priority, since, not_before } = run;
        let entry = match self.runs.entry(id) {
            Entry::Vacant(entry) => entry,
            // The ledger has answered the begin: it was refused, or its attempt is
            // over and another may begin.
            Entry::Occupied(known) if matches!(known.get().stage, Stage::Beginning) => {
                self.end_begin(id);
                let run = ReadyRun { id, need, namespace, class, priority, since, not_before };
                return self.learn(run, returns, until);
            }
            Entry::Occupied(_) => return,
        };
        let lane_id = self.lanes.lane(LaneKey { need, namespace, class });
        let stage = until.map_or(Stage::Queued, |until| Stage::Delayed { until });
        entry.insert(KnownRun { lane: lane_id, priority, returns, since, stage, promoted_from: None });
        let lane = &mut self.lanes.lanes[lane_id];
        lane.runs += 1;
        self.lanes.pools[lane.pool].waiting[class as usize] += 1;
        self.waiting += 1;
        match until {
            Some(until) => {
                self.delayed.insert((until, id));
            }
            None => self.lanes.push(lane_id, id, priority, since),
        }
    }

    /// Puts a waiting run into the queue of its lane.
    fn queue(&mut self, id: RunId) {
        let Some(known) = self.runs.get_mut(&id) else { return };
        known.stage = Stage::Queued;
        self.lanes.push(known.lane, id, known.priority, known.since);
    }

    /// Delays a waiting run by its back-off.
    fn back_off(&mut self, id: RunId, now: Instant) {
        let Some(known) = self.runs.get_mut(&id) else { return };
        let until = now + back_off_after(known.returns);
        known.returns = known.returns.saturating_add(1);
        known.stage = Stage::Delayed { until };
        self.delayed.insert((until, id));
    }

    /// Adds an executor that has connected.
    pub(crate) fn join(&mut self, session: SessionId, mut executor: Executor) {
        self.lanes.join(&executor);
        let credits = std::mem::take(&mut executor.credits);
        self.executors.insert(session, executor);
        self.credit(session, credits);
    }

    /// Removes an executor whose stream has ended, and returns its id. Its open offers return to their queues at once.
    pub(crate) fn leave(&mut self, session: SessionId) -> Option<ArcStr> {
        // Drain it first, which removes its credit from the pool.
        self.drain(session);
        let executor = self.executors.remove(&session)?;
        for id in self.offers.up_to(executor.last_message) {
            if self.take_from(session, id) {
                self.queue(id);
            }
        }
        self.lanes.part(&executor);
        Some(executor.executor_id)
    }

    /// Adds to the credit of an executor, up to the number of its slots.
    pub(crate) fn credit(&mut self, session: SessionId, count: u32) {
        let Some(executor) = self.executors.get_mut(&session) else { return };
        let before = executor.credits;
        executor.credits = before.saturating_add(count).min(executor.slots);
        let pool = self.lanes.pool(&executor.pool);
        if !executor.draining {
            self.lanes.pools[pool].credits += u64::from(executor.credits - before);
        }
        self.has_room(session);
    }

    /// Stops offers to an executor.
    pub(crate) fn drain(&mut self, session: SessionId) {
        let Some(executor) = self.executors.get_mut(&session) else { return };
        if !std::mem::replace(&mut executor.draining, true) {
            let pool = self.lanes.pool(&executor.pool);
            self.lanes.pools[pool].credits -= u64::from(executor.credits);
            self.relist(session);
        }
    }

    /// Closes the offers of runs that an executor asked to begin. The ledger decides about them now.
    pub(crate) fn settle(&mut self, session: SessionId, runs: impl IntoIterator<Item = RunId>) {
        for id in runs {
            let Entry::Occupied(mut known) = self.runs.entry(id) else { continue };
            let Some(message) = known.get().offered_to(session, &self.offers) else { continue };
            self.offers.answered(message);
            let lane_id = known.get().lane;
            let lane = &self.lanes.lanes[lane_id];
            let pool = &mut self.lanes.pools[lane.pool].gate;
            let namespace = &mut self.lanes.namespaces[lane.namespace];
            pool.under_way.offered -= 1;
            namespace.under_way.offered -= 1;
            if pool.has_slots() || namespace.limits.max_running.is_some() {
                pool.under_way.beginning.insert(id);
                namespace.under_way.beginning.insert(id);
                known.get_mut().stage = Stage::Beginning;
            } else {
                known.remove();
                self.lanes.release(lane_id, 1);
            }
        }
        self.give_back_room();
    }

    /// Frees memory after a storm or a backlog, once few of its runs are left.
    fn give_back_room(&mut self) {
        let len = self.runs.len();
        if self.runs.capacity() > KEPT_RUNS.max(8 * len) {
            self.runs.shrink_to(KEPT_RUNS.max(2 * len));
        }
    }

    /// Removes runs from an executor: they ended there, or the ledger refused their begin.
    /// This frees slots of its handlers.
    pub(crate) fn ended(&mut self, session: SessionId, runs: &[RunId]) {
        let Some(executor) = self.executors.get_mut(&session) else { return };
        if executor.release(runs) {
            self.has_room(session);
        }
    }

    /// Takes back offers that an executor declined. The back-off of a run doubles with each decline.
    pub(crate) fn decline(
        &mut self,
        session: SessionId,
        runs: impl IntoIterator<Item = RunId>,
        now: Instant,
    ) {
        for id in runs {
            if self.take_from(session, id) {
                self.back_off(id, now);
            }
        }
    }

    /// Takes back offers older than `timeout`. Returns their number.
    pub(crate) fn expire_offers(&mut self, now: Instant, timeout: Duration) -> usize {
        let mut expired = 0;
        for (message, id) in self.offers.late(now, timeout) {
            // The run may have been offered again since.
            let is_open = |known: &KnownRun| matches!(known.stage, Stage::Offered(of) if of == message);
            let session = self.offers.session(message);
            if self.runs.get(&id).is_some_and(is_open)
                && session.is_some_and(|session| self.take_from(session, id))
            {
                self.back_off(id, now);
                expired += 1;
            }
        }
        expired
    }

    /// Takes back an offer from `session`. The run counts as waiting again, and the caller chooses between
    /// queue and back-off. Returns false if there was no such offer.
    fn take_from(&mut self, session: SessionId, id: RunId) -> bool {
        let Some(known) = self.runs.get_mut(&id) else { return false };
        let Some(message) = known.offered_to(session, &self.offers) else { return false };
        self.offers.answered(message);
        // Leave the message. The caller sets the final stage.
        known.stage = Stage::Queued;
        let lane = &self.lanes.lanes[known.lane];
        let pool = &mut self.lanes.pools[lane.pool];
        pool.gate.under_way.offered -= 1;
        pool.waiting[lane.class as usize] += 1;
        self.lanes.namespaces[lane.namespace].under_way.offered -= 1;
        self.waiting += 1;
        self.ended(session, &[id]);
        true
    }

    /// Forgets a begin that the ledger has answered.
    fn end_begin(&mut self, id: RunId) {
        let Some(known) = self.runs.remove(&id) else { return };
        let lane = &self.lanes.lanes[known.lane];
        self.lanes.pools[lane.pool].gate.under_way.beginning.remove(&id);
        self.lanes.namespaces[lane.namespace].under_way.beginning.remove(&id);
        self.lanes.release(known.lane, 1);
        self.give_back_room();
    }

    /// Looks again at the runs that waited for room on an executor like this one.
    fn has_room(&mut self, session: SessionId) {
        self.relist(session);
        let Some(executor) = self.executors.get(&session) else { return };
        let pool = self.lanes.pool(&executor.pool);
        self.lanes.feed(pool, executor);
    }

    /// Updates the place of an executor in its pool's list, which is sorted by credit.
    fn relist(&mut self, session: SessionId) {
        let Some(executor) = self.executors.get_mut(&session) else { return };
        let listed = (executor.credits > 0 && !executor.draining).then_some(executor.credits);
        if listed == executor.listed {
            return;
        }
        let pool = self.lanes.pool(&executor.pool);
        let open = &mut self.lanes.pools[pool].open;
        if let Some(before) = std::mem::replace(&mut executor.listed, listed) {
            open.remove(&(Reverse(before), session));
        }
        if let Some(credits) = listed {
            open.insert((Reverse(credits), session));
        }
    }

    /// True if a run is offered or waits here.
    pub(crate) fn knows(&self, id: RunId) -> bool {
        self.runs.get(&id).is_some_and(|known| !matches!(known.stage, Stage::Beginning))
    }

    /// Returns the waiting runs for a comparison with the ledger, where `ready` runs may begin. The
    /// dispatcher is not told when a waiting run is merged, cancelled or expires. Returns nothing if no such
    /// run is here, or if there are few among many and the last comparison was less than [`LOOK_PERIOD`] ago.
    pub(crate) fn suspects(&mut self, ready: usize, now: Instant) -> Vec<RunId> {
        let offered = self.lanes.pools_in_use().map(|(_, pool)| pool.gate.under_way.offered as usize);
        let over = (self.waiting + offered.sum::<usize>()).saturating_sub(ready);
        let is_time = self.runs.len() <= DEAD_MIN
            || self.looked_at.is_none_or(|at| now.duration_since(at) >= LOOK_PERIOD);
        if over == 0 || (!is_time && over <= ready + DEAD_MIN) {
            return Vec::new();
        }
        self.looked_at = Some(now);
        let waits = |known: &KnownRun| matches!(known.stage, Stage::Queued | Stage::Delayed { .. });
        self.runs.iter().filter(|(_, known)| waits(known)).map(|(id, _)| *id).collect()
    }

    /// Forgets waiting runs that may not begin any more.
    pub(crate) fn forget(&mut self, dead: &BTreeSet<RunId>) {
        let mut lanes = BTreeMap::<_, usize>::new();
        for id in dead {
            let Some(KnownRun { lane, stage, .. }) = self.runs.get(id) else { continue };
            match stage {
                Stage::Queued => {}
                Stage::Delayed { until } => {
                    self.delayed.remove(&(*until, *id));
                }
                Stage::Offered(_) | Stage::Beginning => continue,
            }
            *lanes.entry(*lane).or_default() += 1;
            self.runs.remove(id);
        }
        for (id, count) in lanes {
            let lane = &mut self.lanes.lanes[id];
            self.lanes.pools[lane.pool].waiting[lane.class as usize] -= count;
            self.waiting -= count;
            let queued = lane.queue.forget(dead);
            self.lanes.popped(id, queued);
            self.lanes.release(id, count);
        }
        self.give_back_room();
    }

    /// Forgets those of some runs that have changed: an edit has given them another need, or a trigger has ended their back-off.
    /// An open offer is taken back like one that has timed out.
    pub(crate) fn forget_redefined(&mut self, runs: &[ReadyRun]) {
        let mut redefined = BTreeSet::new();
        for run in runs {
            let Some(known) = self.runs.get(&run.id) else { continue };
            let is_hastened = match known.stage {
                Stage::Delayed { .. } => run.not_before.is_none(),
                Stage::Queued => run.class < self.lanes.lanes[known.lane].class,
                Stage::Offered(_) | Stage::Beginning => false,
            };
            if self.need_of(run.id) == Some(&run.need) && !is_hastened {
                continue;
            }
            if let Some(KnownRun { stage: Stage::Offered(message), .. }) = self.runs.get(&run.id)
                && let Some(session) = self.offers.session(*message)
            {
                self.take_from(session, run.id);
            }
            redefined.insert(run.id);
        }
        if !redefined.is_empty() {
            self.forget(&redefined);
        }
    }

    /// Puts runs whose back-off has passed into their queues.
    pub(crate) fn wake(&mut self, now: Instant) {
        // Clear the alarm for a token that is back. The next `assign` uses the token, or sets the alarm anew.
        self.token_at = self.token_at.filter(|at| *at > now);
        while let Some((at, id)) = self.delayed.first().copied() {
            if at > now {
                break;
            }
            self.delayed.pop_first();
            self.queue(id);
        }
    }

    /// The earliest instant at which the dispatcher has something to do.
    pub(crate) fn next_wake(&self, offer_timeout: Duration) -> Option<Instant> {
        let offer = self.offers.oldest().map(|made_at| made_at + offer_timeout);
        let delayed = self.delayed.first().map(|(at, _)| *at);
        offer.into_iter().chain(delayed).chain(self.token_at).min()
    }

    /// The connected executors, for status and metrics.
    pub(crate) fn executors(&self) -> impl Iterator<Item = (SessionId, &Executor)> {
        self.executors.iter().map(|(session, executor)| (*session, executor))
    }

    /// The executor of a session, if it is connected.
    pub(crate) fn executor(&self, session: SessionId) -> Option<&Executor> {
        self.executors.get(&session)
    }

    /// True if a pool has an executor, or has had runs of late.
    pub(crate) fn is_in_use(&self, pool: &str) -> bool {
        self.lanes.is_in_use(pool)
    }

    /// The number of runs that wait in a queue or for a back-off.
    pub(crate) fn backlog(&self) -> usize {
        self.waiting
    }

    /// The number of waiting runs, by pool and class. Of more than [`IDLE_POOLS_SHOWN_MAX`] pools, only those in use are
    /// listed.
    pub(crate) fn backlogs(&self) -> impl Iterator<Item = (&ArcStr, Class, usize)> {
        let pools = match self.lanes.pools.len() {
            ..=IDLE_POOLS_SHOWN_MAX => self.lanes.pools.values().collect::<Vec<_>>(),
            _many => self.lanes.pools_in_use().collect(),
        };
        pools.into_iter().flat_map(|(name, pool)| {
            Class::ALL.into_iter().map(move |class| (name, class, pool.waiting[class as usize]))
        })
    }

    /// Catch-up and backfill runs that the budget allows now.
    pub(crate) fn budget_left(&self, now: Instant) -> u32 {
        self.open_part(&self.budget, now)
    }
}

/// The back-off of a run that came back `returns` times before.
fn back_off_after(returns: u8) -> Duration {
    BACKOFF_FIRST.saturating_mul(1 << returns.min(6)).min(BACKOFF_LAST)
}

impl KnownRun {
    /// The message that offered the run to `session`, if that offer has no answer yet.
    fn offered_to(&self, session: SessionId, offers: &Offers) -> Option<MessageNo> {
        match self.stage {
            Stage::Offered(message) => (offers.session(message) == Some(session)).then_some(message),
            Stage::Queued | Stage::Delayed { .. } | Stage::Beginning => None,
        }
    }
}

#[cfg(test)]
mod property;
#[cfg(test)]
mod tests;
