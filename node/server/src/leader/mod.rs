//! The leader's work: create a row for each instant that comes, offer runs to executors, commit their begins
//! and completions, and give up lost leases.
//!
//! ```text
//!             ┌── ticker ──────── Fire ─────────┐
//!  due index ─┤                                 ▼
//!             │                              replica ──► offers ──► dispatch loop ──► sessions ──► executors
//!             └── expiry ─ ExpireLeases/Starts ─▲ ▲                                      │
//!                 housekeeping ─ Prune ─────────┘ └───── Begin, Complete ── committers ◄─┘
//! ```
//!
//! - REIGN-1: this work runs only between the first barrier of a term and the end of leadership. A
//!   [`Reign`] is created after that barrier and dropped at the end. It holds nothing worth
//!   keeping: the ledger is the truth.
//! - REIGN-2: when a reign ends, every session ends with UNAVAILABLE, so that executors dial the next leader.
//! - REIGN-3: when one of its tasks ends, the reign ends and a new one begins. The node stays up, so that a schedule
//!   which breaks a task on every leader can still be changed.

pub(crate) mod backfill;
mod chores;
mod commit;
mod declarations;
mod declared;
mod dispatch;
mod dispatch_loop;
mod endings;
mod expiry;
#[cfg(test)]
mod fairness;
mod first_offers;
mod frozen;
mod grants;
mod hello;
mod housekeeping;
mod inbox;
mod latest_notes;
mod ledger;
mod marks;
mod members;
mod outage;
mod pace;
mod questions;
mod reconcile;
mod refused;
pub(crate) mod resealing;
mod right_of_way;
mod rolling;
mod rosters;
mod session;
#[cfg(test)]
mod tests;
mod ticker;
pub(crate) mod upgrade;
mod watchdog;
mod zones;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use belfry_core::command::{Command, Outcome};
use belfry_core::retention::Retention;
use belfry_core::{FencingToken, RunId, ScheduleKey, UnixMillis};
use belfry_diagnosis::now::HeldLevel;
use belfry_diagnosis::timeline::Elections;
use belfry_proto::v1 as pb;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::clock::SharedClock;
use crate::errors::UnknownCaller;
use crate::keyring::Keyring;
use crate::metrics::Metrics;
use crate::raft::{Haste, Leadership, Replica};
use crate::tasks::{Owner, RESTART_AFTER};
use crate::timings::Timings;
use crate::traces::Traces;

pub(crate) use declarations::{Brought, Declarations};
pub use ledger::is_recovery;
pub(crate) use outage::Outage;
pub(crate) use questions::{NotAsked, Question, Questions};
pub use session::ExecutorSessions;
pub use watchdog::Watchdog;

/// Limits of the leader's work.
#[derive(Clone, Debug)]
pub struct LeaderLimits {
    /// Schedules fired by one log entry.
    pub fire_batch_max: usize,
    /// Begins in one log entry.
    pub begin_batch_max: usize,
    /// Completions in one log entry.
    pub complete_batch_max: usize,
    /// Time after which an offer that was not begun moves to another executor.
    pub offer_timeout: Duration,
    /// Catch-up and backfill runs offered in one second.
    pub catch_up_starts_per_second: u32,
    /// Interval at which each executor must send a message.
    pub keep_alive: Duration,
    /// Executors connected at once.
    pub executors_max: usize,
    /// Slots of one executor.
    pub slots_max: u32,
    /// Limits on the history that the ledger keeps.
    pub retention: Retention,
}

/// Messages from sessions that the dispatch loop has not read yet. When the queue is full, the sessions wait,
/// and their streams with them (back-pressure by HTTP/2 flow control).
const EVENTS_MAX: usize = 4096;

/// Longest wait of a call for the work of a leader to begin. The first leader of a cluster commits an entry before
/// it.
const REIGN_BEGINS_WITHIN: Duration = Duration::from_secs(5);

/// Time in which executors find a new leader.
pub(crate) const EXECUTORS_DIAL_FOR: Duration = Duration::from_secs(5);

/// The leader's part of a node. It watches leadership and runs a reign whenever this node leads.
pub struct Leader {
    replica: Replica,
    clock: SharedClock,
    timings: Timings,
    metrics: Metrics,
    traces: Traces,
    limits: LeaderLimits,
    keyring: Option<Keyring>,
    reign: watch::Sender<Option<Arc<Reign>>>,
    owner: Owner,
    watchdog: Arc<Watchdog>,
    elections: Mutex<Elections>,
    /// The last outage that a reign of this node has ended.
    outage: Mutex<Option<Outage>>,
    declarations: Declarations,
}

/// One term of leadership, as sessions see it.
pub(crate) struct Reign {
    term: u64,
    shared: Arc<Shared>,
    events: mpsc::Sender<dispatch_loop::Event>,
    begins: inbox::Sender<commit::BeginBatch>,
    completions: inbox::Sender<commit::CompletionBatch>,
    executors: Arc<Mutex<pb::ListExecutorsResponse>>,
    ended: CancellationToken,
    began_at: Instant,
}

/// Data that the tasks of a reign share.
struct Shared {
    replica: Replica,
    clock: SharedClock,
    timings: Timings,
    metrics: Metrics,
    traces: Traces,
    limits: LeaderLimits,
    liveness: expiry::LastHeard,
    /// The latest progress note of each running attempt.
    progress: latest_notes::LatestNotes<latest_notes::Progress>,
    /// The extended deadline of each attempt that asked for more time, by the leader's clock.
    extended: latest_notes::LatestNotes<UnixMillis>,
    /// The output of running attempts, for readers.
    questions: Arc<Questions>,
    refused: refused::Refused,
    right_of_way: right_of_way::RightOfWay,
    marks: marks::Marks,
    /// The feature level that waits for a person.
    held_level: Mutex<Option<HeldLevel>>,
    /// The last prune has dropped rows, and has left far too many.
    is_retention_behind: AtomicBool,
}

impl Shared {
    /// Proposes a command of the leader itself. Returns `None` if it was not committed: the caller's next
    /// round decides anew from the ledger.
    async fn propose(&self, what: &'static str, command: &Command) -> Option<Outcome> {
        self.propose_with(what, command, Haste::AtOnce).await
    }

    /// Proposes a command that may wait for others. The time of a commit is only measured without such a wait.
    async fn propose_with(&self, what: &'static str, command: &Command, haste: Haste) -> Option<Outcome> {
        let proposed_at = Instant::now();
        let proposed = self.replica.propose_with(command, haste).await;
        if proposed.is_ok() && haste == Haste::AtOnce {
            self.metrics.commit_seconds.observe(proposed_at.elapsed().as_secs_f64());
        }
        match proposed {
            Ok((_, applied)) => match applied.outcome {
                Ok(outcome) => Some(outcome),
                Err(rejection) => {
                    tracing::error!(what, %rejection, "the state machine refused the leader's own command");
                    self.metrics.count_proposal_failed(what);
                    None
                }
            },
            Err(error) => {
                tracing::debug!(what, %error, "proposal did not go through");
                self.metrics.count_proposal_failed(what);
                None
            }
        }
    }
}

impl Leader {
    /// Creates the leader's part. It does nothing until [`Leader::run`] is called.
    pub fn new(
        replica: Replica,
        clock: SharedClock,
        timings: Timings,
        metrics: Metrics,
        traces: Traces,
        limits: LeaderLimits,
        keyring: Option<Keyring>,
    ) -> Arc<Self> {
        let (reign, owner, watchdog) = (watch::Sender::default(), Owner::restarting(), Arc::default());
        let elections = Mutex::default();
        Arc::new(Self {
            declarations: Declarations::new(limits.executors_max),
            replica,
            clock,
            timings,
            metrics,
            traces,
            limits,
            keyring,
            reign,
            owner,
            watchdog,
            elections,
            outage: Mutex::default(),
        })
    }

    /// The declarations of the connected executors.
    pub(crate) fn declarations(&self) -> &Declarations {
        &self.declarations
    }

    /// Gives access to the changes of leader that this node has seen.
    pub(crate) fn with_elections(&self, visit: impl FnOnce(&mut Elections)) {
        visit(&mut self.elections.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// The watchdog of this leader's work. The node runs it, so that it outlives a reign that hangs.
    pub fn watchdog(&self) -> Arc<Watchdog> {
        self.watchdog.clone()
    }

    /// Runs a reign whenever this node leads, until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let mut leadership = self.replica.leadership();
        let mut led_since = None;
        loop {
            let own = self.replica.node_id().0;
            let (term, leader) = match &*leadership.borrow_and_update() {
                Leadership::Leader { term } => (Some(*term), Some(own)),
                Leadership::Follower { leader } => (None, leader.as_ref().map(|(id, _)| id.0)),
            };
            let now = self.clock.now();
            self.with_elections(|elections| elections.note(now, own, leader));
            if let Some(term) = term {
                tracing::info!(term, "leading: schedules fire from here");
                self.reign(term, led_since, &mut leadership, &stop).await;
                tracing::info!(term, "no longer leading");
            }
            led_since = led_since.or(leader.and(Some(now)));
            if stop.is_cancelled() {
                return;
            }
            tokio::select! {
                () = stop.cancelled() => return,
                changed = leadership.changed(), if term.is_none() => if changed.is_err() { return },
                () = std::future::ready(()), if term.is_some() => {}
            }
        }
    }

    /// Runs one reign to its end. `led_since` is the time at which this process first knew a leader, if it has known one.
    async fn reign(
        &self,
        term: u64,
        led_since: Option<UnixMillis>,
        leadership: &mut watch::Receiver<Leadership>,
        stop: &CancellationToken,
    ) {
        let still =
            |now: &Leadership| matches!(now, Leadership::Leader { term: current } if *current == term);
        let is_new = tokio::select! {
            is_new = upgrade::raise_to_oldest(&self.replica, &self.clock) => is_new,
            _ = leadership.wait_for(|now| !still(now)) => return,
            () = stop.cancelled() => return,
        };
        let now = self.clock.now();
        if let Some(outage) = self.replica.read(|state| Outage::before(state, now)) {
            tracing::warn!("{}", outage.text());
            *self.outage.lock().unwrap_or_else(PoisonError::into_inner) = Some(outage);
        }
        let marks = marks::Marks::new(&self.replica, self.keyring.clone(), (term, now), led_since);
        let (reign, mut tasks) = self.begin_reign(term, marks, is_new);
        self.reign.send_replace(Some(reign.clone()));
        let task_ended = tokio::select! {
            biased;
            _ = leadership.wait_for(|now| !still(now)) => false,
            () = stop.cancelled() => false,
            _ = tasks.join_next() => true,
        };
        self.reign.send_replace(None);
        reign.ended.cancel();
        self.replica.effects().stop();
        tasks.shutdown().await;
        self.metrics.clear_leader_gauges();
        if task_ended {
            // REIGN-3.
            self.watchdog.note_task_ended();
            tokio::time::sleep(RESTART_AFTER).await;
        }
    }

    fn begin_reign(&self, term: u64, marks: marks::Marks, is_new: bool) -> (Arc<Reign>, JoinSet<()>) {
        let shared = Arc::new(Shared {
            replica: self.replica.clone(),
            clock: self.clock.clone(),
            timings: self.timings.clone(),
            metrics: self.metrics.clone(),
            traces: self.traces.clone(),
            limits: self.limits.clone(),
            liveness: expiry::LastHeard::new(Instant::now()),
            progress: latest_notes::LatestNotes::default(),
            extended: latest_notes::LatestNotes::default(),
            questions: Arc::default(),
            refused: refused::Refused::default(),
            right_of_way: right_of_way::RightOfWay::default(),
            marks,
            held_level: Mutex::default(),
            is_retention_behind: AtomicBool::new(false),
        });
        let (events, events_in) = mpsc::channel(EVENTS_MAX);
        let (begins, begins_in) = inbox::open();
        let (completions, completions_in) = inbox::open();
        let executors = Arc::new(Mutex::default());
        let mut tasks = JoinSet::new();
        // Collect effects before the dispatch loop scans the ready runs, so that no run falls in between.
        self.replica.effects().start();
        let owner = &self.owner;
        tasks.spawn(owner.task("dispatch", dispatch_loop::run(shared.clone(), events_in, executors.clone())));
        tasks.spawn(owner.task("begins", commit::run_begins(shared.clone(), begins_in, events.clone())));
        let completed = commit::run_completions(shared.clone(), completions_in, events.clone());
        tasks.spawn(owner.task("completions", completed));
        let (handover, searcher) = ticker::searches::open();
        tasks.spawn(owner.task("ticker", ticker::run(shared.clone(), self.watchdog.clone(), handover)));
        tasks.spawn(owner.task("searches", searcher.run(shared.clone())));
        tasks.spawn(owner.task("chores", chores::run(shared.clone())));
        tasks.spawn(owner.task("expiry", expiry::run(shared.clone())));
        tasks.spawn(owner.task("housekeeping", housekeeping::run(shared.clone())));
        tasks.spawn(owner.task("upgrade", upgrade::run(shared.clone(), is_new)));
        tasks.spawn(owner.task("marks", marks::run(shared.clone())));
        tasks.spawn(owner.task("dates", marks::keep_dated(shared.clone())));
        tasks.spawn(owner.task("members", members::run(shared.clone())));
        tasks.spawn(owner.task("rosters", rosters::run(shared.clone(), executors.clone())));
        tasks.spawn(owner.task("backfills", backfill::run(shared.clone())));
        tasks.spawn(owner.task("zones", zones::run(shared.clone())));
        let ended = CancellationToken::new();
        (
            Arc::new(Reign {
                term,
                shared,
                events,
                begins,
                completions,
                executors,
                ended,
                began_at: Instant::now(),
            }),
            tasks,
        )
    }

    /// The current reign, or `None` if this node does not lead.
    pub(crate) fn current(&self) -> Option<Arc<Reign>> {
        self.reign.borrow().clone()
    }

    /// The current reign. Waits for its beginning if this node leads already, so that a call that comes early is
    /// not told that there is no leader.
    pub(crate) async fn begun(&self) -> Option<Arc<Reign>> {
        let (mut reign, mut leadership) = (self.reign.subscribe(), self.replica.leadership());
        let begun = async { reign.wait_for(Option::is_some).await.ok()?.clone() };
        tokio::select! {
            biased;
            begun = begun => begun,
            _ = leadership.wait_for(|now| !matches!(now, Leadership::Leader { .. })) => None,
            () = tokio::time::sleep(REIGN_BEGINS_WITHIN) => None,
        }
    }

    /// The last outage that this node has ended, if it leads.
    pub(crate) async fn last_outage(&self) -> Option<Outage> {
        self.begun().await?;
        *self.outage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The feature level that waits for a person, if this node leads.
    pub(crate) fn held_level(&self) -> Option<HeldLevel> {
        let held = *self.current()?.shared.held_level.lock().unwrap_or_else(PoisonError::into_inner);
        held.filter(|held| held.level > self.replica.read(belfry_core::State::feature_level))
    }

    /// The last time at which an executor has heard from the cluster that this one replaces (MARK-5).
    pub(crate) fn former_seen_at(&self) -> Option<belfry_core::UnixMillis> {
        self.current()?.shared.marks.former_seen_at()
    }

    /// Explains why a run waits. Returns `None` if this node does not lead or the run does not wait.
    pub(crate) async fn why_waiting(&self, run: RunId) -> Option<dispatch::WaitExplanation> {
        let (answer, answered) = oneshot::channel();
        self.current()?.events.send(dispatch_loop::Event::WhyAsked { run, answer }).await.ok()?;
        answered.await.ok()?
    }

    /// Puts the connected executors on the roster of a schedule now, if it has one. A trigger may follow its creation at once.
    pub(crate) async fn update_roster(&self, key: &ScheduleKey) {
        let group = self.replica.read(|state| {
            state.schedule_named(key).filter(|it| it.is_group() && it.definition.has_roster()).map(|it| it.id)
        });
        if let Some((group, reign)) = group.and_then(|group| Some((group, self.current()?))) {
            self.update_executors().await;
            rosters::update(&reign.shared, group, &self.executors(), false).await;
        }
    }

    /// Waits until the [list of executors](Self::all_executors) has each session that has begun, and none that has ended.
    pub(crate) async fn update_executors(&self) {
        let Some(reign) = self.current() else { return };
        let (answer, answered) = oneshot::channel();
        if reign.events.send(dispatch_loop::Event::ListAsked { answer }).await.is_ok() {
            // The reign may end meanwhile.
            let _ = answered.await;
        }
    }

    /// Lets the due instants of a schedule get their rows, although one of its runs has not begun yet (WAY-3).
    pub(crate) fn release_instants(&self, key: &ScheduleKey) {
        if let Some(reign) = self.current() {
            self.replica.read(|state| reign.shared.right_of_way.revoke(state, key));
        }
    }

    /// Asks an executor to take no more runs and to stop after those that it has.
    /// Returns false if it is not connected.
    pub async fn drain_executor(&self, executor: &str) -> bool {
        let Some(reign) = self.current() else { return false };
        let (answer, answered) = oneshot::channel();
        let asked = dispatch_loop::Event::DrainAsked { executor: executor.to_owned(), answer };
        reign.events.send(asked).await.is_ok() && answered.await.unwrap_or(false)
    }

    /// The latest progress note of an attempt. Returns `None` if there is none or this node does not lead.
    pub fn progress(&self, run: RunId, token: FencingToken) -> Option<String> {
        Some(self.current()?.shared.progress.of(run, token)?.text)
    }

    /// The attempts whose executors say that their work has not begun, with the obstacle of each. Empty if this node
    /// does not lead.
    pub fn obstacles(&self) -> Vec<(RunId, FencingToken, String)> {
        let obstacle = |progress: &latest_notes::Progress| progress.is_blocked.then(|| progress.text.clone());
        self.current().map_or_else(Vec::new, |reign| reign.shared.progress.pick(obstacle))
    }

    /// The extended deadline of an attempt. Returns `None` if it was not extended or this node does not lead.
    pub fn extended(&self, run: RunId, token: FencingToken) -> Option<UnixMillis> {
        self.current()?.shared.extended.of(run, token)
    }

    /// The output of running attempts. `None` if this node does not lead.
    pub(crate) fn questions(&self) -> Option<Arc<Questions>> {
        Some(self.current()?.shared.questions.clone())
    }

    /// Fires at the end of the current reign. `None` if this node does not lead.
    pub(crate) fn reign_ended(&self) -> Option<CancellationToken> {
        Some(self.current()?.ended.clone())
    }

    /// The connected and the refused executors, if this node has led for long enough to know all of them.
    pub(crate) fn known_executors(&self) -> Option<Vec<pb::ExecutorStatus>> {
        self.current().filter(|reign| reign.began_at.elapsed() >= EXECUTORS_DIAL_FOR)?;
        let pb::ListExecutorsResponse { mut executors, refused } = self.all_executors();
        executors.extend(refused);
        Some(executors)
    }

    /// The executors connected to this node. Empty if it does not lead.
    pub fn executors(&self) -> Vec<pb::ExecutorStatus> {
        self.all_executors().executors
    }

    /// The connected and the refused executors, as of a quarter of a second ago at most. Empty if this node does not lead.
    pub(crate) fn all_executors(&self) -> pb::ListExecutorsResponse {
        self.current()
            .map(|reign| reign.executors.lock().unwrap_or_else(PoisonError::into_inner).clone())
            .unwrap_or_default()
    }

    /// Notes an executor whose token was refused before its Hello. Strangers leave no trace (REFUSED-1).
    pub(crate) fn note_unknown_executor(&self, cause: &UnknownCaller) {
        let Some(reign) = self.current() else { return };
        let (refused, at) = (&reign.shared.refused, self.clock.now());
        if let UnknownCaller::Token { id } = cause {
            refused.renew(id, at);
        }
        let UnknownCaller::Expired { account, .. } = cause else { return };
        let known = self.replica.read(|state| state.account(account).cloned());
        for pool in known.iter().flat_map(|known| &known.pools).take(refused::OF_ACCOUNT_MAX) {
            let refusal = refused::in_words(account, cause);
            let executor = pb::ExecutorStatus { pool: pool.to_string(), refusal, ..Default::default() };
            let (account, token) = (account.clone(), String::new());
            refused.note(refused::Refusal { account, token, had_right: true, executor, at });
        }
    }
}
