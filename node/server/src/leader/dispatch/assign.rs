//! Assigns waiting runs to executors.
//!
//! ```text
//!   class by class ─► pool by pool ─► the next lane ─────► the next executor ─► its next message
//!    (budget)          (paused, slots,  (namespace full?)   (credit, handler slots, room)
//!                       rate, credit)
//! ```
//! Conditions that many runs share are checked first, and once. A lane without competition gives each
//! executor an even share at once, so that a storm costs a few decisions per message, not per run.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use tokio::time::Instant;

use super::executor::SessionId;
use super::lanes::{Demand, Lane, Lanes, Pool};
use super::limits::{NamespaceGate, UnderWay};
use super::offers::MessageNo;
use super::queue::Rank;
use super::ready::Class;
use super::slab::Id;
use super::{Dispatch, GRANT_BYTES_PER_MESSAGE, GRANTS_PER_MESSAGE, Ledger, Stage};

/// The state of one call of [`Dispatch::assign`].
struct Round<'a, L: Ledger, R> {
    now: Instant,
    /// Runs that this call may still give out.
    left: usize,
    ledger: &'a L,
    room: R,
    grants: Vec<(SessionId, Vec<L::Grant>)>,
    desks: BTreeMap<SessionId, Desk>,
    fitting: HashMap<Id<Demand>, Fitting>,
    /// The pools that are still to go, by their positions. A pool has no rank until it has [given way](Self::gave_way).
    rivals: BTreeSet<(Option<Rank>, usize)>,
    /// The run at which a pool stopped, because another pool may have an earlier run of the same namespace.
    gave_way: Option<Rank>,
}

/// The message to one executor that is being filled.
#[derive(Default)]
struct Desk {
    /// The position of the message among the grants, and its number. `None` if the last message is full.
    message: Option<(usize, MessageNo)>,
    bytes: usize,
    messages: usize,
}

/// Executors that can take the runs of a demand. They take turns.
#[derive(Default)]
struct Fitting {
    sessions: Vec<SessionId>,
    next: usize,
}

/// The reason why no executor takes a run.
enum Nobody {
    /// No fitting executor has room.
    HasRoom,
    /// Fitting executors have room, but their streams take no more messages now.
    CanBeSent,
}

impl<L: Ledger, R: Fn(SessionId) -> usize> Round<'_, L, R> {
    fn can_send(&self, session: SessionId) -> bool {
        match self.desks.get(&session) {
            Some(desk) => desk.message.is_some() || desk.messages < (self.room)(session),
            None => (self.room)(session) > 0,
        }
    }
}

impl Dispatch {
    /// Gives at most `max` waiting runs to executors with credit. Drops runs that the ledger does not let
    /// begin any more. `room` tells how many messages a stream takes.
    pub(crate) fn assign<L: Ledger>(
        &mut self,
        now: Instant,
        max: usize,
        ledger: &L,
        room: impl Fn(SessionId) -> usize,
    ) -> Vec<(SessionId, Vec<L::Grant>)> {
        let mut round = Round {
            now,
            left: max,
            ledger,
            room,
            grants: Vec::new(),
            desks: BTreeMap::new(),
            fitting: HashMap::new(),
            rivals: BTreeSet::new(),
            gave_way: None,
        };
        self.token_at = None;
        for namespace in self.lanes.full.iter().copied().collect::<Vec<_>>() {
            if self.namespace_free(namespace, ledger) > 0 {
                self.lanes.unpark(namespace);
            }
        }
        // Begin with another pool each time, because pools compete for the budget.
        let mut pools: Vec<_> = self.lanes.busy.iter().copied().collect();
        if !pools.is_empty() {
            self.turn = (self.turn + 1) % pools.len();
            pools.rotate_left(self.turn);
        }
        for class in Class::ALL {
            self.assign_class(class, &pools, &mut round);
        }
        for session in round.desks.into_keys() {
            self.relist(session);
        }
        self.offers.tidy();
        round.grants.retain(|(_, grants)| !grants.is_empty());
        round.grants
    }

    fn assign_class<L: Ledger, R: Fn(SessionId) -> usize>(
        &mut self,
        class: Class,
        pools: &[Id<Pool>],
        round: &mut Round<'_, L, R>,
    ) {
        let waits = |pool: &Id<Pool>| !self.lanes.pools[*pool].demands[class as usize].is_empty();
        let pools: Vec<_> = pools.iter().copied().filter(waits).collect();
        if !class.is_recovery() {
            round.rivals.extend((0..pools.len()).map(|at| (None, at)));
            // A pool comes back only with a later rank, so the loop ends.
            while let Some((_, at)) = round.rivals.pop_first() {
                self.assign_pool(pools[at], class, usize::MAX, round);
                round.rivals.extend(round.gave_way.take().map(|rank| (Some(rank), at)));
            }
            return;
        }
        let (apart, pools): (Vec<_>, Vec<_>) =
            pools.into_iter().partition(|pool| self.lanes.pools[*pool].gate.budget.is_some());
        for pool in apart {
            self.assign_by_own_budget(pool, class, round);
        }
        let mut is_first = true;
        while !pools.is_empty() {
            let before = round.left;
            for (position, pool) in pools.iter().enumerate() {
                let tokens = self.open_part(&self.budget, round.now) as usize;
                if tokens == 0 {
                    self.wake_for_token(self.budget.next_at(round.now));
                    return;
                }
                // Give each pool its part of the budget first, and the rest to any pool that can use it.
                let part = if is_first { tokens.div_ceil(pools.len() - position) } else { tokens };
                let given = self.assign_pool(*pool, class, part, round);
                if given > 0 {
                    self.budget.draw(round.now, u32::try_from(given).unwrap_or(u32::MAX));
                }
            }
            if round.left == before {
                return;
            }
            is_first = false;
        }
    }

    fn assign_by_own_budget<L: Ledger, R: Fn(SessionId) -> usize>(
        &mut self,
        pool: Id<Pool>,
        class: Class,
        round: &mut Round<'_, L, R>,
    ) {
        let Some(budget) = &self.lanes.pools[pool].gate.budget else { return };
        let tokens = self.open_part(budget, round.now);
        let given = self.assign_pool(pool, class, tokens as usize, round);
        let Some(budget) = &mut self.lanes.pools[pool].gate.budget else { return };
        if given > 0 {
            budget.draw(round.now, u32::try_from(given).unwrap_or(u32::MAX));
        }
        if given == tokens as usize {
            let next_at = budget.next_at(round.now);
            self.wake_for_token(next_at);
        }
    }

    /// Gives out at most `max` runs of one class and pool. Returns their number.
    fn assign_pool<L: Ledger, R: Fn(SessionId) -> usize>(
        &mut self,
        pool: Id<Pool>,
        class: Class,
        max: usize,
        round: &mut Round<'_, L, R>,
    ) -> usize {
        let mut given = 0;
        // Ask again after the free slots are used: `pool_free` then finds the slots
        // of begins that were answered.
        while self.lanes.pools[pool].credits > 0 && given < max {
            let free = self.pool_free(pool, round.now, round.ledger) as usize;
            let part = free.min(max - given).min(round.left);
            let taken = self.assign_part(pool, class, part, round);
            given += taken;
            if taken < part || part == 0 {
                break;
            }
        }
        given
    }

    /// Gives out at most `max` runs of one class and pool, which has room for all of
    /// them. Returns their number.
    fn assign_part<L: Ledger, R: Fn(SessionId) -> usize>(
        &mut self,
        pool: Id<Pool>,
        class: Class,
        max: usize,
        round: &mut Round<'_, L, R>,
    ) -> usize {
        let mut demands: Vec<_> = self.lanes.pools[pool].demands[class as usize].iter().copied().collect();
        let mut given = 0;
        while given < max && self.lanes.pools[pool].credits > 0 {
            let Some((at, lane)) = self.next_lane(&demands, class) else { break };
            let demand = demands[at];
            let namespace = self.lanes.lanes[lane].namespace;
            let mut free = self.namespace_free(namespace, round.ledger) as usize;
            if let Some((rival, _)) = round.rivals.first()
                && (1..self.waiting).contains(&free)
                && self.lanes.namespaces[namespace].pools > 1
            {
                // Pools compete for the last slots of the namespace, which go one by one (DISPATCH-4).
                let rank = self.lanes.lanes[lane].queue.first();
                if rank > *rival {
                    round.gave_way = rank;
                    break;
                }
                free = 1;
            }
            if free == 0 {
                self.lanes.park(lane);
            } else {
                match self.next_executor(demand, round) {
                    Ok((session, turns)) => {
                        let alone = demands.len() == 1 && self.lanes.ring_len(demand, class) == 1;
                        let waiting = self.lanes.lanes[lane].queue.len();
                        let part = if alone { waiting.div_ceil(turns) } else { 1 };
                        given += self.give(lane, session, part.min(free).min(max - given), alone, round);
                    }
                    Err(Nobody::HasRoom) => {
                        demands.swap_remove(at);
                        self.lanes.starve(demand);
                        continue;
                    }
                    Err(Nobody::CanBeSent) => {
                        demands.swap_remove(at);
                        continue;
                    }
                }
            }
            if self.lanes.ring_len(demand, class) == 0 {
                demands.swap_remove(at);
            }
        }
        given
    }

    /// The lane whose namespace was served least, with the position of its demand. Within one namespace, the
    /// lane whose first run has the earliest rank.
    fn next_lane(&mut self, demands: &[Id<Demand>], class: Class) -> Option<(usize, Id<Lane>)> {
        if let [demand] = demands {
            return self.lanes.head(*demand, class).map(|(_, lane)| (0, lane));
        }
        let heads = demands.iter().enumerate().filter_map(|(at, demand)| {
            let (pass, lane) = self.lanes.head(*demand, class)?;
            Some((pass, self.lanes.lanes[lane].queue.first(), at, lane))
        });
        heads.min_by_key(|(pass, first, ..)| (*pass, *first)).map(|(_, _, at, lane)| (at, lane))
    }

    /// The executor whose turn it is, and the number of executors that still have a turn in this cycle.
    fn next_executor<L: Ledger, R: Fn(SessionId) -> usize>(
        &self,
        demand: Id<Demand>,
        round: &mut Round<'_, L, R>,
    ) -> Result<(SessionId, usize), Nobody> {
        let wanted @ Demand { need, pool, queued, .. } = &self.lanes.demands[demand];
        let mut fitting = round.fitting.remove(&demand).unwrap_or_default();
        let takes = |session: SessionId| self.executors[&session].room_for(&need.handler) > 0;
        let mut found = None;
        while found.is_none() && !fitting.sessions.is_empty() {
            fitting.next %= fitting.sessions.len();
            let session = fitting.sessions[fitting.next];
            if takes(session) && round.can_send(session) {
                found = Some(session);
            } else {
                fitting.sessions.remove(fitting.next);
            }
        }
        let mut are_full = false;
        if found.is_none() {
            // Look at no more executors than there are queued runs.
            fitting.next = 0;
            let open = self.lanes.pools[*pool].open.iter().map(|(_, session)| *session);
            let open = open.filter(|session| self.executors[session].fits(wanted) && takes(*session));
            let sendable = open.filter(|session| {
                let can = round.can_send(*session);
                are_full |= !can;
                can
            });
            fitting.sessions.extend(sendable.take(*queued));
            found = fitting.sessions.first().copied();
        }
        let turns = fitting.sessions.len() - fitting.next;
        fitting.next += 1;
        round.fitting.insert(demand, fitting);
        match found {
            Some(session) => Ok((session, turns)),
            None if are_full => Err(Nobody::CanBeSent),
            None => Err(Nobody::HasRoom),
        }
    }

    /// Offers at most `max` runs of a lane to an executor, as many as fit into one
    /// message. Returns their number.
    fn give<L: Ledger, R: Fn(SessionId) -> usize>(
        &mut self,
        lane_id: Id<Lane>,
        session: SessionId,
        max: usize,
        alone: bool,
        round: &mut Round<'_, L, R>,
    ) -> usize {
        let lane = &mut self.lanes.lanes[lane_id];
        let handler = &self.lanes.demands[lane.demand].need.handler;
        let executor = self.executors.get_mut(&session).expect("it was just chosen");
        let max = max.min(executor.room_for(handler) as usize);
        let desk = round.desks.entry(session).or_default();
        let (at, number) = *desk.message.get_or_insert_with(|| {
            let size = max.min(GRANTS_PER_MESSAGE);
            round.grants.push((session, Vec::with_capacity(size)));
            desk.messages += 1;
            desk.bytes = 0;
            let number = self.offers.begin(session, round.now, executor.last_message, size);
            executor.last_message = Some(number);
            (round.grants.len() - 1, number)
        });
        let grants = &mut round.grants[at].1;
        let message = self.offers.begun(number);
        let (mut given, mut dropped) = (0, 0);
        let mut demoted = Vec::new();
        while given < max
            && let Some((rank, id)) = lane.queue.first()
        {
            let Some((grant, weight)) = round.ledger.grant(id) else {
                lane.queue.pop();
                self.runs.remove(&id);
                dropped += 1;
                // Where lanes take turns, a later run must not go by the rank of this one.
                if max == 1 && lane.queue.first().is_some_and(|(next, _)| next > rank) {
                    break;
                }
                continue;
            };
            if grants.len() >= GRANTS_PER_MESSAGE
                || (desk.bytes + weight > GRANT_BYTES_PER_MESSAGE && !grants.is_empty())
            {
                desk.message = None;
                break;
            }
            lane.queue.pop();
            let run = self.runs.get_mut(&id).expect("what waits in a lane is known");
            if run.promoted_from.is_some() {
                // PROMOTE-1.
                let budget = self.lanes.pools[lane.pool].gate.budget.as_mut().unwrap_or(&mut self.budget);
                if budget.left(round.now) == 0 {
                    demoted.extend(self.runs.remove(&id).map(|known| (id, known)));
                    dropped += 1;
                    continue;
                }
                budget.draw(round.now, 1);
            }
            desk.bytes += weight;
            run.stage = Stage::Offered(number);
            executor.take(id, handler);
            message.add(id);
            grants.push(grant);
            given += 1;
        }
        let taken = u32::try_from(given).expect("no more than its credits");
        executor.credits -= taken;
        let (namespace, class) = (lane.namespace, lane.class as usize);
        let pool = &mut self.lanes.pools[lane.pool];
        pool.credits -= u64::from(taken);
        pool.waiting[class] -= given + dropped;
        pool.gate.under_way.offered += taken;
        pool.gate.draw(round.now, taken);
        self.lanes.namespaces[namespace].under_way.offered += taken;
        self.waiting -= given + dropped;
        round.left -= given;
        // Dropping runs uses no turn. The namespace would otherwise fall in with those that were served after it.
        if given > 0 {
            self.lanes.served(lane_id, given, alone);
        }
        self.lanes.popped(lane_id, given + dropped);
        for (id, known) in demoted {
            self.learn(known.as_ready(id, self.lanes.lanes.key(lane_id)), known.returns, None);
        }
        self.lanes.release(lane_id, dropped);
        given
    }

    /// The number of further runs that a pool takes. Sets the alarm if the pool waits for a token.
    pub(super) fn pool_free(&mut self, pool: Id<Pool>, now: Instant, ledger: &impl Ledger) -> u32 {
        let free = |lanes: &Lanes| {
            lanes.pools[pool].gate.free(now, || ledger.running_in_pool(lanes.pools.key(pool)))
        };
        let mut answer = free(&self.lanes);
        if answer.is_err() || self.lanes.pools[pool].gate.under_way.is_crowded() {
            self.confirm(|lanes| &mut lanes.pools[pool].gate.under_way, ledger);
            answer = free(&self.lanes);
        }
        answer.unwrap_or_else(|why| {
            self.wake_for_token(why.until());
            0
        })
    }

    /// The number of further runs that a namespace takes.
    pub(super) fn namespace_free(&mut self, id: Id<NamespaceGate>, ledger: &impl Ledger) -> u32 {
        let free = |lanes: &Lanes| {
            lanes.namespaces[id].free(|| ledger.running_in_namespace(lanes.namespaces.key(id)))
        };
        let mut answer = free(&self.lanes);
        if answer.is_err() || self.lanes.namespaces[id].under_way.is_crowded() {
            self.confirm(|lanes| &mut lanes.namespaces[id].under_way, ledger);
            answer = free(&self.lanes);
        }
        answer.unwrap_or(0)
    }

    /// Forgets the begins that the ledger has answered. The ledger counts those that are running.
    fn confirm(&mut self, under_way: impl Fn(&mut Lanes) -> &mut UnderWay, ledger: &impl Ledger) {
        let beginning = under_way(&mut self.lanes).beginning.iter().copied();
        let begun: Vec<_> = beginning.filter(|id| !ledger.may_begin(*id)).collect();
        begun.into_iter().for_each(|id| self.end_begin(id));
        under_way(&mut self.lanes).confirmed();
    }

    fn wake_for_token(&mut self, at: Option<Instant>) {
        self.token_at = self.token_at.into_iter().chain(at).min();
    }
}
