//! Lanes, in which runs wait.
//!
//! A *lane* holds runs that are equal in everything that decides whether they may go: need, namespace and
//! class. A condition that holds for the first run holds for all, so no decision looks at single runs.
//!
//! ```text
//!   pool ─┬─ demand (one need) ─┬─ ring of on-time lanes, one per namespace, least served first
//!         │                     ├─ ring of catch-up lanes
//!         │                     └─ ring of backfill lanes
//!         └─ share (one namespace): the service that it received here
//! ```
//!
//! Each executor belongs to one pool, and so does each need: pools never compete for executors. Within a
//! pool, namespaces take turns (start-time fair queueing). Each start advances the *pass* of its
//! namespace, by less if its weight is greater. The lane with the least pass goes next, whatever it needs.
//! A namespace that had no waiting runs, or could not be served, cannot claim the turns that it missed:
//! its pass is never behind the pool's.
//!
//! - LANE-1: a lane is in the ring of its demand if and only if runs wait in it and it is not parked.
//! - LANE-2: a pool looks at a demand if and only if the demand has a lane in a ring and is not starved. A
//!   demand is starved from the time when no executor has room for it until one has.
//! - LANE-3: a namespace that an executor of the pool names has demands of its own there. So an executor takes all
//!   lanes of a demand or none, and a namespace without an executor holds up no other. The rest share their demands.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use arcstr::ArcStr;
use belfry_core::{RunId, UnixMillis};

use super::executor::{Executor, SessionId};
use super::limits::{NamespaceGate, NamespaceLimits, PoolGate};
use super::queue::Queue;
use super::ready::{Class, Need, Priority};
use super::slab::{Id, Slab};

/// Empty lanes that are kept, because schedules fire again.
const RESTING_MAX: usize = 1024;

/// Advance of the pass for one start of a namespace of weight 1. Weights of up to a
/// thousand divide it without much loss.
const STRIDE: u64 = 1 << 20;

/// The properties that the runs of a lane share.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct LaneKey {
    pub(super) need: Need,
    pub(super) namespace: ArcStr,
    pub(super) class: Class,
}

/// Runs of one need, namespace and class.
#[derive(Debug)]
pub(super) struct Lane {
    pub(super) class: Class,
    pub(super) demand: Id<Demand>,
    pub(super) pool: Id<Pool>,
    pub(super) namespace: Id<NamespaceGate>,
    share: Id<Share>,
    pub(super) queue: Queue,
    place: LanePlace,
    /// Runs that refer to this lane: queued, in a back-off, offered or beginning.
    pub(super) runs: usize,
    resting: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LanePlace {
    /// The lane is empty.
    Out,
    /// In the ring of its demand, under this pass.
    Ring(u64),
    /// Set aside, because the namespace is full.
    Parked,
}

/// Runs that wait for one kind of executor.
#[derive(Debug)]
pub(super) struct Demand {
    pub(super) need: Need,
    /// The namespace of all its runs, if that has demands of its own (LANE-3).
    pub(super) namespace: Option<ArcStr>,
    pub(super) pool: Id<Pool>,
    rings: [BTreeSet<(u64, Id<Lane>)>; 3],
    /// Runs in the queues of its lanes.
    pub(super) queued: usize,
    starved: bool,
    lanes: usize,
}

/// The service that one namespace received from one pool.
#[derive(Debug)]
pub(super) struct Share {
    pass: u64,
    lanes: usize,
}

#[derive(Default, Debug)]
pub(super) struct Pool {
    pub(super) gate: PoolGate,
    /// Executors with credit, most credit first. The list is updated after each round of assignments.
    pub(super) open: BTreeSet<(Reverse<u32>, SessionId)>,
    /// Credit of all executors that are not draining.
    pub(super) credits: u64,
    /// Demands to look at, by class.
    pub(super) demands: [BTreeSet<Id<Demand>>; 3],
    starved: BTreeSet<Id<Demand>>,
    /// Runs that wait in a queue or for a back-off, by class.
    pub(super) waiting: [usize; 3],
    /// The pass of the lane that went last.
    pass: u64,
    executors: usize,
    /// The namespaces that its executors name, with the number of those executors.
    named: BTreeMap<ArcStr, usize>,
    needs: usize,
}

type Shares = Slab<(Id<Pool>, Id<NamespaceGate>), Share>;

/// All lanes, with their demands, pools, namespaces and shares.
#[derive(Default, Debug)]
pub(super) struct Lanes {
    pub(super) lanes: Slab<LaneKey, Lane>,
    pub(super) demands: Slab<(Need, Option<ArcStr>), Demand>,
    pub(super) pools: Slab<ArcStr, Pool>,
    pub(super) namespaces: Slab<ArcStr, NamespaceGate>,
    shares: Shares,
    /// Pools that have a need or an executor. The others are only kept for their limits.
    in_use: BTreeSet<Id<Pool>>,
    /// Pools that have a demand to look at.
    pub(super) busy: BTreeSet<Id<Pool>>,
    /// Namespaces with parked lanes.
    pub(super) full: BTreeSet<Id<NamespaceGate>>,
    resting: VecDeque<Id<Lane>>,
    /// The lane that was asked for last. In a storm the next run mostly belongs to it, too.
    last: Option<Id<Lane>>,
}

impl Lanes {
    /// The lane of runs with these properties. Creates it if there is none.
    pub(super) fn lane(&mut self, key: LaneKey) -> Id<Lane> {
        if let Some(last) = self.last.filter(|last| *self.lanes.key(*last) == key) {
            return last;
        }
        let id = self.lanes.find(&key).unwrap_or_else(|| self.add_lane(key));
        self.last = Some(id);
        id
    }

    fn add_lane(&mut self, key: LaneKey) -> Id<Lane> {
        let pool = self.pool(&key.need.pool);
        let namespace = self.namespace(&key.namespace);
        let share = self.shares.find(&(pool, namespace)).unwrap_or_else(|| {
            let pass = self.pools[pool].pass;
            self.namespaces[namespace].pools += 1;
            self.shares.insert((pool, namespace), Share { pass, lanes: 0 })
        });
        let demand = self.join_demand(pool, &key);
        self.shares[share].lanes += 1;
        let lane = Lane {
            class: key.class,
            demand,
            pool,
            namespace,
            share,
            queue: Queue::default(),
            place: LanePlace::Out,
            runs: 0,
            resting: false,
        };
        self.lanes.insert(key, lane)
    }

    /// Counts a lane towards the demand that it belongs to, and returns that demand.
    fn join_demand(&mut self, pool: Id<Pool>, lane: &LaneKey) -> Id<Demand> {
        let namespace = self.pools[pool].named.contains_key(&lane.namespace).then(|| lane.namespace.clone());
        let key = (lane.need.clone(), namespace);
        let demand = self.demands.find(&key).unwrap_or_else(|| {
            self.pools[pool].needs += 1;
            self.in_use.insert(pool);
            let ((need, namespace), rings) = (key.clone(), Default::default());
            self.demands
                .insert(key, Demand { need, namespace, pool, rings, queued: 0, starved: false, lanes: 0 })
        });
        self.demands[demand].lanes += 1;
        demand
    }

    /// Counts a lane that has left a demand, and drops the demand with its last lane.
    fn leave_demand(&mut self, demand: Id<Demand>) {
        let entry = &mut self.demands[demand];
        entry.lanes -= 1;
        if entry.lanes == 0 {
            let pool = &mut self.pools[entry.pool];
            pool.starved.remove(&demand);
            pool.needs -= 1;
            self.demands.remove(demand);
        }
    }

    pub(super) fn pool(&mut self, name: &ArcStr) -> Id<Pool> {
        self.pools.find(name).unwrap_or_else(|| self.pools.insert(name.clone(), Pool::default()))
    }

    /// The pools that have a need or an executor, with their names.
    pub(super) fn pools_in_use(&self) -> impl Iterator<Item = (&ArcStr, &Pool)> {
        self.in_use.iter().map(|id| (self.pools.key(*id), &self.pools[*id]))
    }

    pub(super) fn is_in_use(&self, pool: &str) -> bool {
        self.pools.find(pool).is_some_and(|pool| self.in_use.contains(&pool))
    }

    fn namespace(&mut self, name: &ArcStr) -> Id<NamespaceGate> {
        let namespaces = &mut self.namespaces;
        namespaces.find(name).unwrap_or_else(|| namespaces.insert(name.clone(), NamespaceGate::default()))
    }

    pub(super) fn set_namespace(&mut self, name: &ArcStr, limits: NamespaceLimits) {
        let namespace = self.namespace(name);
        self.namespaces[namespace].limits = limits;
        self.drop_namespace_without_use(namespace);
    }

    /// Adds a run to the queue of a lane.
    pub(super) fn push(&mut self, lane: Id<Lane>, id: RunId, priority: Priority, since: UnixMillis) {
        let entry = &mut self.lanes[lane];
        entry.queue.push(id, priority, since);
        self.demands[entry.demand].queued += 1;
        if entry.place == LanePlace::Out {
            self.enter(lane);
        }
    }

    /// Updates the counts after `count` runs have left the queue of a lane. An empty lane leaves its ring.
    pub(super) fn popped(&mut self, lane: Id<Lane>, count: usize) {
        let entry = &mut self.lanes[lane];
        self.demands[entry.demand].queued -= count;
        if entry.queue.len() > 0 {
            return;
        }
        match entry.place {
            LanePlace::Out => {}
            LanePlace::Ring(_) => self.leave(lane, LanePlace::Out),
            LanePlace::Parked => {
                entry.place = LanePlace::Out;
                let namespace = entry.namespace;
                let parked = &mut self.namespaces[namespace].parked;
                parked.retain(|parked| *parked != lane);
                if parked.is_empty() {
                    self.full.remove(&namespace);
                }
            }
        }
    }

    /// Counts starts of a lane's namespace, which decide whose turn is next. A lane without
    /// competition moves the pass of the pool along. So its namespace does not pay later for
    /// executors that no other namespace wanted.
    pub(super) fn served(&mut self, lane: Id<Lane>, count: usize, alone: bool) {
        let entry = &self.lanes[lane];
        let (pool, share) = (entry.pool, entry.share);
        let weight = u64::from(self.namespaces[entry.namespace].limits.weight.max(1));
        let (pool, share) = (&mut self.pools[pool], &mut self.shares[share]);
        pool.pass = pool.pass.max(share.pass);
        share.pass = pool.pass + (STRIDE * count as u64).div_ceil(weight);
        if alone {
            pool.pass = share.pass;
        }
    }

    /// The lane of a demand whose turn it is, with the pass of its namespace.
    pub(super) fn head(&mut self, demand: Id<Demand>, class: Class) -> Option<(u64, Id<Lane>)> {
        loop {
            let ring = &mut self.demands[demand].rings[class as usize];
            let (pass, lane) = *ring.first()?;
            // The namespace may have been served for another need since.
            let entry = &mut self.lanes[lane];
            let current = self.shares[entry.share].pass;
            if current == pass {
                return Some((pass.max(self.pools[entry.pool].pass), lane));
            }
            ring.remove(&(pass, lane));
            ring.insert((current, lane));
            entry.place = LanePlace::Ring(current);
        }
    }

    /// The number of lanes in one ring of a demand.
    pub(super) fn ring_len(&self, demand: Id<Demand>, class: Class) -> usize {
        self.demands[demand].rings[class as usize].len()
    }

    fn enter(&mut self, lane: Id<Lane>) {
        let entry = &mut self.lanes[lane];
        let pass = self.shares[entry.share].pass;
        entry.place = LanePlace::Ring(pass);
        let (id, class) = (entry.demand, entry.class as usize);
        let demand = &mut self.demands[id];
        demand.rings[class].insert((pass, lane));
        if !demand.starved {
            self.pools[entry.pool].demands[class].insert(id);
            self.busy.insert(entry.pool);
        }
    }

    fn leave(&mut self, lane: Id<Lane>, to: LanePlace) {
        let entry = &mut self.lanes[lane];
        if let LanePlace::Ring(pass) = entry.place {
            let (id, pool, class) = (entry.demand, entry.pool, entry.class as usize);
            entry.place = to;
            let ring = &mut self.demands[id].rings[class];
            ring.remove(&(pass, lane));
            if ring.is_empty() {
                self.pools[pool].demands[class].remove(&id);
                self.rest_pool(pool);
            }
        }
    }

    fn rest_pool(&mut self, pool: Id<Pool>) {
        if self.pools[pool].demands.iter().all(BTreeSet::is_empty) {
            self.busy.remove(&pool);
        }
    }

    /// Sets a lane aside, because its namespace is full.
    pub(super) fn park(&mut self, lane: Id<Lane>) {
        self.leave(lane, LanePlace::Parked);
        let namespace = self.lanes[lane].namespace;
        self.namespaces[namespace].parked.push(lane);
        self.full.insert(namespace);
    }

    /// Returns the lanes of a namespace to their rings, because it has room again.
    pub(super) fn unpark(&mut self, namespace: Id<NamespaceGate>) {
        self.full.remove(&namespace);
        for lane in std::mem::take(&mut self.namespaces[namespace].parked) {
            self.enter(lane);
        }
    }

    /// Marks a demand that no executor has room for. It is skipped until one has.
    pub(super) fn starve(&mut self, demand: Id<Demand>) {
        let entry = &mut self.demands[demand];
        entry.starved = true;
        let pool = entry.pool;
        self.pools[pool].starved.insert(demand);
        self.pools[pool].demands.iter_mut().for_each(|demands| {
            demands.remove(&demand);
        });
        self.rest_pool(pool);
    }

    /// Returns starved demands to the pool if this executor has room for them.
    pub(super) fn feed(&mut self, pool: Id<Pool>, executor: &Executor) {
        if self.pools[pool].starved.is_empty() {
            return;
        }
        let room_for = |demand: &Demand| executor.fits(demand) && executor.room_for(&demand.need.handler) > 0;
        let fed: Vec<_> = self.pools[pool]
            .starved
            .iter()
            .copied()
            .filter(|demand| room_for(&self.demands[*demand]))
            .collect();
        for id in fed {
            let demand = &mut self.demands[id];
            demand.starved = false;
            let pool_entry = &mut self.pools[pool];
            pool_entry.starved.remove(&id);
            for (ring, demands) in demand.rings.iter().zip(&mut pool_entry.demands) {
                if !ring.is_empty() {
                    demands.insert(id);
                    self.busy.insert(pool);
                }
            }
        }
    }

    /// Counts an executor that has connected. The namespaces that it names get demands of their own (LANE-3).
    pub(super) fn join(&mut self, executor: &Executor) {
        let pool = self.pool(&executor.pool);
        self.pools[pool].executors += 1;
        self.in_use.insert(pool);
        let mut has_new = false;
        for namespace in &executor.namespaces {
            let count = self.pools[pool].named.entry(namespace.clone()).or_default();
            has_new |= *count == 0;
            *count += 1;
        }
        if !has_new {
            return;
        }
        let is_shared = |(key, lane): &(&LaneKey, &Lane)| {
            lane.pool == pool
                && self.demands[lane.demand].namespace.is_none()
                && executor.namespaces.contains(&key.namespace)
        };
        let shared: Vec<_> = self.lanes.values().filter(is_shared).map(|(key, _)| key.clone()).collect();
        shared.iter().for_each(|key| self.set_apart(key));
    }

    /// Moves a lane from a shared demand to that of its namespace. It stays there until it is removed.
    fn set_apart(&mut self, key: &LaneKey) {
        let Some(id) = self.lanes.find(key) else { return };
        let was_in_ring = matches!(self.lanes[id].place, LanePlace::Ring(_));
        self.leave(id, LanePlace::Out);
        let own = self.join_demand(self.lanes[id].pool, key);
        let lane = &mut self.lanes[id];
        let shared = std::mem::replace(&mut lane.demand, own);
        self.demands[shared].queued -= lane.queue.len();
        self.demands[own].queued += lane.queue.len();
        self.leave_demand(shared);
        if was_in_ring {
            self.enter(id);
        }
    }

    /// Counts an executor that has left.
    pub(super) fn part(&mut self, executor: &Executor) {
        let id = self.pool(&executor.pool);
        let pool = &mut self.pools[id];
        pool.executors -= 1;
        for namespace in &executor.namespaces {
            let count = pool.named.get_mut(namespace).expect("it was counted when the executor joined");
            *count -= 1;
            if *count == 0 {
                pool.named.remove(namespace);
            }
        }
        self.drop_pool_without_use(id);
    }

    /// Counts `runs` runs that do not refer to this lane any more. Of the unused
    /// lanes only the latest are kept.
    pub(super) fn release(&mut self, lane: Id<Lane>, runs: usize) {
        let entry = &mut self.lanes[lane];
        entry.runs -= runs;
        if entry.runs > 0 || entry.resting {
            return;
        }
        entry.resting = true;
        self.resting.push_back(lane);
        if self.resting.len() > RESTING_MAX
            && let Some(oldest) = self.resting.pop_front()
        {
            self.lanes[oldest].resting = false;
            if self.lanes[oldest].runs == 0 {
                self.remove(oldest);
            }
        }
    }

    fn remove(&mut self, id: Id<Lane>) {
        self.last = self.last.filter(|last| *last != id);
        let Some(lane) = self.lanes.remove(id) else { return };
        self.leave_demand(lane.demand);
        self.shares[lane.share].lanes -= 1;
        if self.shares[lane.share].lanes == 0 {
            self.shares.remove(lane.share);
            self.namespaces[lane.namespace].pools -= 1;
            self.drop_namespace_without_use(lane.namespace);
        }
        self.drop_pool_without_use(lane.pool);
    }

    fn drop_namespace_without_use(&mut self, id: Id<NamespaceGate>) {
        let namespace = &self.namespaces[id];
        if namespace.pools == 0 && namespace.limits == NamespaceLimits::default() {
            self.namespaces.remove(id);
        }
    }

    pub(super) fn drop_pool_without_use(&mut self, id: Id<Pool>) {
        let pool = &self.pools[id];
        if pool.needs > 0 || pool.executors > 0 {
            return;
        }
        self.in_use.remove(&id);
        if pool.gate.is_open() {
            self.pools.remove(id);
        }
    }
}
