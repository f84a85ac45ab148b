//! The dispatch loop owns the [`Dispatch`] and turns ready runs and credits into grants on executor streams.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::run::RunState;
use belfry_core::{Effect, RunId, State};
use belfry_proto::v1 as pb;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::dispatch::{Dispatch, Executor, Rate, ReadyRun, SessionId, WaitExplanation};
use super::frozen::Frozen;
use super::grants::{self, Form, Offered};
use super::ledger::{
    Ledgered, Needs, all_limits, blockers, freeze_of, namespace_limits, pool_limits, ready_run, recent_starts,
};
use super::reconcile::{self, Reconcile};
use super::rolling::Rolling;
use super::session::Outbox;
use super::{EVENTS_MAX, Shared};
use crate::metrics::{DispatchGauges, PoolGauges};

/// Interval at which the loop looks for lost runs, and updates gauges and the status of executors.
const REPORT_PERIOD: Duration = Duration::from_millis(250);

/// Runs examined or granted under one lock. Log entries wait for that lock.
const SLICE: usize = 4096;

/// Cancels in one message. Even with the longest reasons the message stays well below
/// the limit of an executor.
const CANCELS_PER_MESSAGE: usize = 1024;

/// Messages from sessions, committers and the API to the dispatch loop.
pub(super) enum Event {
    /// An executor connected.
    Joined { session: SessionId, executor: Box<Executor>, outbox: Outbox },
    /// The stream of an executor ended.
    Left { session: SessionId },
    /// An executor has room for `count` more runs.
    Credits { session: SessionId, count: u32 },
    /// An executor asked to begin these runs.
    Settled { session: SessionId, runs: Vec<RunId> },
    /// These runs did not begin: the ledger refused them, or the proposal failed.
    Refused { session: SessionId, runs: Vec<RunId> },
    /// An executor will not take these runs.
    Declined { session: SessionId, runs: Vec<RunId> },
    /// An executor wants no more runs.
    Draining { session: SessionId },
    /// An executor's attempts of these runs ended.
    Ended { session: SessionId, runs: Vec<RunId> },
    /// Completions were committed: slots of pools and namespaces may be free.
    Completed,
    /// An operator wants an executor to take no more runs. The answer is false if it is not connected.
    DrainAsked { executor: String, answer: oneshot::Sender<bool> },
    /// A caller is about to read the list of executors. The answer comes once that list has all sessions.
    ListAsked { answer: oneshot::Sender<()> },
    /// A caller asks why a run waits. The answer is `None` if it does not wait here.
    WhyAsked { run: RunId, answer: oneshot::Sender<Option<WaitExplanation>> },
}

struct DispatchLoop {
    shared: Arc<Shared>,
    dispatch: Dispatch,
    outboxes: BTreeMap<SessionId, Outbox>,
    /// The latest session of each executor.
    sessions: BTreeMap<ArcStr, SessionId>,
    /// The status of the executors, for the API.
    report: Arc<Mutex<pb::ListExecutorsResponse>>,
    /// True if a session has begun or ended since that report.
    is_report_stale: bool,
    needs: Needs,
    reconcile: Reconcile,
    frozen: Frozen,
    rolling: RefCell<Rolling>,
}

/// Offers runs to executors until the reign ends.
pub(super) async fn run(
    shared: Arc<Shared>,
    mut events: mpsc::Receiver<Event>,
    report: Arc<Mutex<pb::ListExecutorsResponse>>,
) {
    let effects = shared.replica.effects();
    let reconcile = Reconcile::new(Instant::now());
    let catch_up = Rate { per: Duration::from_secs(1), count: shared.limits.catch_up_starts_per_second };
    let mut dispatching = DispatchLoop {
        shared,
        dispatch: Dispatch::new(catch_up),
        outboxes: BTreeMap::new(),
        sessions: BTreeMap::new(),
        report,
        is_report_stale: false,
        needs: Needs::default(),
        reconcile,
        frozen: Frozen::default(),
        rolling: RefCell::default(),
    };
    let limits = dispatching.shared.replica.read(all_limits);
    dispatching.carry_out(limits);
    dispatching.remember_starts();
    let ready: Vec<_> = dispatching.shared.replica.read(|state| state.ready().iter().collect());
    dispatching.offer(&ready);

    let offer_timeout = dispatching.shared.limits.offer_timeout;
    let mut reporting = tokio::time::interval(REPORT_PERIOD);
    reporting.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut taken = Vec::new();
    loop {
        let wake = dispatching.dispatch.next_wake(offer_timeout);
        tokio::select! {
            count = events.recv_many(&mut taken, EVENTS_MAX) => {
                if count == 0 {
                    return;
                }
                taken.drain(..).for_each(|event| dispatching.handle(event));
            }
            effects = effects.take() => dispatching.carry_out(effects),
            () = sleep_until(wake) => {
                let now = Instant::now();
                let expired = dispatching.dispatch.expire_offers(now, offer_timeout);
                dispatching.shared.metrics.count_offers_timed_out(expired as u64);
                dispatching.dispatch.wake(now);
            }
            _ = reporting.tick() => {
                dispatching.shared.marks.renew(&dispatching.shared.replica, dispatching.shared.clock.now());
                dispatching.thaw();
                dispatching.forget_dead();
                dispatching.review_ready();
                dispatching.report();
            }
        }
        dispatching.send_grants();
    }
}

async fn sleep_until(wake: Option<Instant>) {
    match wake {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

impl DispatchLoop {
    fn handle(&mut self, event: Event) {
        match event {
            Event::Joined { session, executor, outbox } => {
                let id = executor.executor_id.clone();
                // An executor uses one stream at a time. Its former stream is dead,
                // even if the network has not noticed.
                match self.sessions.get(&id).copied() {
                    Some(later) if later > session => return outbox.end(),
                    Some(former) => self.leave(former),
                    None => {}
                }
                self.sessions.insert(id.clone(), session);
                self.dispatch.join(session, *executor);
                self.outboxes.insert(session, outbox);
                self.is_report_stale = true;
                // Cancels sent on the former stream may be lost: send them again.
                let runs: Vec<_> =
                    self.shared.replica.read(|state| state.cancelling().iter().copied().collect());
                self.cancel(&runs, Some(&id));
            }
            Event::DrainAsked { executor, answer } => {
                // The caller may have gone away.
                let _ = answer.send(self.ask_to_drain(&executor));
            }
            Event::ListAsked { answer } => {
                if self.is_report_stale {
                    self.report();
                }
                let _ = answer.send(());
            }
            Event::WhyAsked { run, answer } => {
                let _ = answer.send(self.why_waiting(run));
            }
            Event::Ended { session, runs } => self.dispatch.ended(session, &runs),
            // The loop calls `send_grants` after each batch of events: that looks at runs waiting for a slot.
            Event::Completed => {}
            Event::Left { session } => self.leave(session),
            Event::Credits { session, count } => self.dispatch.credit(session, count),
            Event::Settled { session, runs } => self.dispatch.settle(session, runs),
            Event::Refused { session, runs } => {
                tracing::debug!(session = session.0, count = runs.len(), "begins refused");
                // Put the runs off. The cause may persist: a start deadline that passed, or a slow disk.
                let now = Instant::now();
                self.dispatch.ended(session, &runs);
                self.ready_runs(&runs).into_iter().for_each(|run| self.dispatch.put_off(run, now));
            }
            Event::Declined { session, runs } => {
                self.shared.metrics.count_declines(runs.len() as u64);
                self.dispatch.decline(session, runs, Instant::now());
            }
            Event::Draining { session } => self.dispatch.drain(session),
        }
    }

    fn leave(&mut self, session: SessionId) {
        self.is_report_stale = true;
        if let Some(executor) = self.dispatch.leave(session)
            && self.sessions.get(&executor) == Some(&session)
        {
            self.sessions.remove(&executor);
        }
        if let Some(outbox) = self.outboxes.remove(&session) {
            outbox.end();
        }
    }

    /// The outbox of an executor, if it is connected.
    fn outbox(&self, executor_id: &str) -> Option<&Outbox> {
        self.outboxes.get(self.sessions.get(executor_id)?)
    }

    fn carry_out(&mut self, effects: Vec<Effect>) {
        let (mut offered, mut cancelled) = (Vec::with_capacity(effects.len()), Vec::new());
        let replica = &self.shared.replica;
        for effect in effects {
            match effect {
                Effect::Offer(run) => offered.push(run),
                Effect::Cancel(run) => cancelled.push(run),
                Effect::LimitPool(name) => {
                    self.dispatch.set_pool(&name, replica.read(|state| pool_limits(state, &name)));
                }
                Effect::LimitNamespace(name) => {
                    self.dispatch.set_namespace(&name, replica.read(|state| namespace_limits(state, &name)));
                }
            }
        }
        self.offer(&offered);
        self.cancel(&cancelled, None);
    }

    fn ask_to_drain(&mut self, executor_id: &str) -> bool {
        let Some(outbox) = self.outbox(executor_id) else { return false };
        outbox.send(pb::executor_reply::Message::DrainRequest(pb::DrainRequest {}));
        true
    }

    fn why_waiting(&mut self, run: RunId) -> Option<WaitExplanation> {
        let (now, clock, timings) = (Instant::now(), self.shared.clock.now(), &self.shared.timings);
        if self.shared.replica.read(|state| state.recovery().is_paused) {
            let need = self.shared.replica.read(|state| ready_run(state, clock, run, &mut self.needs))?.need;
            return Some(WaitExplanation {
                text: "waits for `belfry cluster resume`: the cluster was restored".to_owned(),
                wait: pb::fact::Wait::PausedCluster,
                need,
            });
        }
        let frozen = self.shared.replica.read(|state| {
            Some((
                freeze_of(state, timings, run, clock)?,
                ready_run(state, clock, run, &mut self.needs)?.need,
            ))
        });
        if let Some((freeze, need)) = frozen {
            return Some(WaitExplanation { text: freeze.wait(), wait: pb::fact::Wait::EndOfFreeze, need });
        }
        if self.rolling.borrow().is_parked(run) {
            let need = self.shared.replica.read(|state| ready_run(state, clock, run, &mut self.needs))?.need;
            let text = "waits for its turn: as many items are running as --each-max allows".to_owned();
            return Some(WaitExplanation { text, wait: pb::fact::Wait::ItemSlot, need });
        }
        let why = |state: &State| {
            self.dispatch.why_waiting(run, now, &Ledgered::new(state, timings, clock, &self.rolling))
        };
        let waiting = self.shared.replica.read(why)?;
        let need = self.dispatch.need_of(run)?;
        let name = |session: SessionId| {
            let executor = self.dispatch.executor(session);
            executor.map_or("an executor".to_owned(), |executor| executor.display_name.clone())
        };
        Some(WaitExplanation {
            text: waiting.in_words(need, now, name),
            wait: waiting.on_the_wire(),
            need: need.clone(),
        })
    }

    /// Counts recent begins under former leaders, so that RATE-1 holds across leaders.
    fn remember_starts(&mut self) {
        let (now, clock) = (Instant::now(), self.shared.clock.now());
        let starts = self.shared.replica.read(|state| recent_starts(state, clock));
        for (pool, ago) in starts {
            if let Some(at) = now.checked_sub(ago) {
                self.dispatch.count_start(&pool, at);
            }
        }
    }

    /// Tells executors to end runs. `only` limits this to one executor, which has just come back.
    fn cancel(&self, runs: &[RunId], only: Option<&ArcStr>) {
        if runs.is_empty() {
            return;
        }
        // Sorted, so that executors get their messages in the same order in every
        // process and simulations repeat.
        let mut told = BTreeMap::<ArcStr, Vec<pb::Cancel>>::new();
        for slice in runs.chunks(SLICE) {
            self.shared.replica.read(|state| {
                for (executor, cancel) in slice.iter().filter_map(|id| cancel(state, *id)) {
                    if only.is_none_or(|only| *only == executor) {
                        told.entry(executor).or_default().push(cancel);
                    }
                }
            });
        }
        for (executor, mut cancels) in told {
            let Some(outbox) = self.outbox(&executor) else { continue };
            // Batch the cancels. One message per run would fill the outbox and end the
            // stream, on each new stream again.
            while !cancels.is_empty() {
                let rest = cancels.split_off(cancels.len().min(CANCELS_PER_MESSAGE));
                outbox.send(pb::executor_reply::Message::Cancels(pb::Cancels { cancels }));
                cancels = rest;
            }
        }
    }

    /// Queues the runs that may begin and ignores the others.
    fn offer(&mut self, runs: &[RunId]) {
        let (now, runs) = (Instant::now(), self.ready_runs(runs));
        self.dispatch.forget_redefined(&runs);
        self.dispatch.offer_all(runs, now);
    }

    fn ready_runs(&mut self, runs: &[RunId]) -> Vec<ReadyRun> {
        let now = self.shared.clock.now();
        let mut ready = Vec::with_capacity(runs.len());
        for slice in runs.chunks(SLICE) {
            self.shared.replica.read(|state| {
                ready.extend(slice.iter().filter_map(|id| ready_run(state, now, *id, &mut self.needs)));
            });
        }
        ready
    }

    fn send_grants(&mut self) {
        if !self.rolling.get_mut().is_empty() {
            let release =
                |state: &State| self.rolling.get_mut().release(state, |run| self.dispatch.has_waiting(run));
            let released = self.shared.replica.read(release);
            self.offer(&released);
        }
        while self.dispatch.backlog() > 0 && self.shared.marks.let_offer() && self.send_some() {}
    }

    /// Sends the grants that fit under one lock. Returns false if there were none.
    fn send_some(&mut self) -> bool {
        let outboxes = &self.outboxes;
        let room = |session: SessionId| outboxes.get(&session).map_or(0, Outbox::room);
        let (messages, frozen) = self.shared.replica.read(|state| {
            if state.recovery().is_paused {
                return Default::default();
            }
            let ledger = Ledgered::new(state, &self.shared.timings, self.shared.clock.now(), &self.rolling);
            let assigned = self.dispatch.assign(Instant::now(), SLICE, &ledger, room);
            let write = |(session, runs)| {
                (session, grants_for(&self.shared, state, self.dispatch.executor(session), runs))
            };
            let messages: Vec<_> = assigned.into_iter().map(write).collect();
            (messages, ledger.into_frozen())
        });
        self.frozen.extend(frozen);
        let sent = !messages.is_empty();
        for (session, grants) in messages {
            if let Some(outbox) = self.outboxes.get(&session) {
                outbox.send(pb::executor_reply::Message::Grants(pb::Grants { grants }));
            }
        }
        sent
    }

    /// Queues the runs whose freeze is over. It goes on while slices have such runs, so that the runs of one freeze
    /// begin together.
    fn thaw(&mut self) {
        while self.frozen.len() > 0 {
            let (timings, now) = (&self.shared.timings, self.shared.clock.now());
            let thaw =
                |state: &State| self.frozen.thaw(|run| super::ledger::is_frozen(state, timings, run, now));
            let thawed = self.shared.replica.read(thaw);
            if thawed.is_empty() {
                return;
            }
            self.offer(&thawed);
        }
    }

    /// Forgets queued runs that are over.
    fn forget_dead(&mut self) {
        let replica = &self.shared.replica;
        let set_aside = self.frozen.len() + self.rolling.get_mut().parked_count();
        let ready = replica.read(|state| state.ready().len()).saturating_sub(set_aside);
        let suspects = self.dispatch.suspects(ready, Instant::now());
        let mut dead = BTreeSet::new();
        for slice in suspects.chunks(SLICE) {
            replica.read(|state| dead.extend(slice.iter().filter(|id| !state.ready().contains(id))));
        }
        if !dead.is_empty() {
            self.dispatch.forget(&dead);
        }
    }

    /// Offers ready runs again that the dispatcher has lost, and promotes those that hold up their schedules.
    fn review_ready(&mut self) {
        let now = Instant::now();
        let Some(from) = self.reconcile.cursor(now) else { return };
        let ready: Vec<_> =
            self.shared.replica.read(|state| state.ready().range(from..).take(reconcile::SLICE).collect());

        let blockers = self.shared.replica.read(|state| blockers(state, &self.dispatch, &ready));
        self.dispatch.promote(&blockers, now);
        let knows =
            |id| self.dispatch.knows(id) || self.frozen.contains(id) || self.rolling.borrow().is_parked(id);
        let lost = self.reconcile.look(&ready, knows, now, self.shared.limits.offer_timeout);
        if !lost.is_empty() {
            tracing::warn!(count = lost.len(), "runs were not offered to any executor: offering them again");
            self.offer(&lost);
        }
    }

    fn report(&mut self) {
        self.is_report_stale = false;
        let (running, waiting) = self.shared.replica.read(|state| {
            let executors = self.dispatch.executors();
            let running = executors.map(|(_, executor)| state.leases().count_of(&executor.executor_id));
            let waiting = state.census().get("DUE");
            (running.collect::<Vec<_>>(), usize::try_from(waiting).unwrap_or(usize::MAX))
        });
        let status: Vec<_> = self
            .dispatch
            .executors()
            .zip(running)
            .map(|((_, executor), running)| pb::ExecutorStatus {
                running: u32::try_from(running).unwrap_or(u32::MAX),
                ..executor.status()
            })
            .collect();
        let mut pools = BTreeMap::<&str, PoolGauges>::new();
        for executor in &status {
            let of_pool = pools.entry(&executor.pool).or_default();
            of_pool.executors += 1;
            of_pool.credits += u64::from(executor.credits);
            of_pool.slots += u64::from(executor.slots);
        }
        let backlogs =
            self.dispatch.backlogs().map(|(pool, class, count)| (&**pool, class.name(), count as u64));
        self.shared.metrics.set_dispatch_gauges(&DispatchGauges {
            due_backlog: waiting as u64,
            pools,
            waiting: backlogs.collect(),
            catch_up_budget: self.dispatch.budget_left(Instant::now()).into(),
        });
        let mut refused =
            self.shared.refused.list(self.shared.clock.now(), |pool| self.dispatch.is_in_use(pool));
        refused.extend(self.shared.marks.visitors.list());
        *self.report.lock().unwrap_or_else(PoisonError::into_inner) =
            pb::ListExecutorsResponse { executors: status, refused };
    }
}

/// The grants of one message, in the shortest form that its executor reads.
fn grants_for(
    shared: &Shared,
    state: &State,
    executor: Option<&Executor>,
    runs: Vec<Offered<'_>>,
) -> Vec<pb::Grant> {
    // Each run has a trace of its own, which a sibling cannot name.
    let may_share = executor.is_some_and(|executor| executor.takes_siblings) && !shared.traces.are_on();
    let mut grants = grants::write(state, runs, if may_share { Form::Siblings } else { Form::Single });
    shared.traces.set_parents(state, grants.iter_mut());
    grants
}

/// The message that tells an executor to end a run, with the id of that executor. Returns `None` if the run
/// is not running or was not cancelled.
fn cancel(state: &State, id: RunId) -> Option<(ArcStr, pb::Cancel)> {
    let run = state.run(id)?;
    let RunState::Running(lease) = &run.state else { return None };
    let asked = run.rare.cancel.as_ref()?;
    let policies = &state.schedule(run.schedule)?.definition_of(run.generation).policies;
    let belfry_core::run::Verdict { actor, reason, .. } = &asked.verdict;
    let told = pb::Cancel {
        run_id: id.0,
        fencing_token: lease.token.0,
        grace_ms: u64::try_from(policies.cancel_grace.as_millis()).unwrap_or(u64::MAX),
        reason: if actor.is_empty() { reason.to_string() } else { format!("{actor}: {reason}") },
    };
    Some((lease.executor.clone(), told))
}
