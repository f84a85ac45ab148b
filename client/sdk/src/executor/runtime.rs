//! The loop that owns an executor. It takes events from the link and from the runs,
//! and sends the messages due.
//!
//! ```text
//!   SERVING ──shutdown──► DRAINING ──grace passed──► STOPPING ──nothing held, or given up──► the end
//!      │                     ▲ └──────────nothing held──────────────────────────────────────►┘
//!      └─the leader asks─► DRAINING without end ──nothing held──────────────────────────────►┘
//!                            └──shutdown──► DRAINING
//! ```
//!
//! A shutdown has a deadline; a drain by the cluster does not. So only a shutdown has a grace period.
//!
//! One pass of the loop takes everything that is ready before it sends anything, so that the
//! messages due become one batch.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::attempt::carry_out;
use super::claim::Claim;
use super::leases::{Lease, Leases};
use super::link::{Link, LinkEvent, Lost};
use super::offer::{Offer, Terms, take_runs};
use super::progress::Pace;
use super::questions::Questions;
use super::shared::{Ended, Shared};
use super::slots::HandlerSlots;
use super::{Config, ExecutorError, Summary, observer};
use crate::address::Directory;
use crate::pb;
use crate::pb::completion::Result as RunResult;
use crate::pb::executor_message::Message;
use crate::pb::executor_reply::Message as Reply;
use crate::time::{after, at};

/// The time that the last completions have for their acknowledgement once nothing runs. A leader is
/// elected within about a second.
const DELIVERY: Duration = Duration::from_secs(5);
/// The time for dropping the code that still runs at the very end.
const LAST_STOP: Duration = Duration::from_secs(1);
/// Least time that a successor has for an attempt. The work may have ended in time without an executor, and
/// the successor has to find out.
const LOOK_AT_LEAST: Duration = Duration::from_secs(30);

pub(super) struct Runtime {
    config: Config,
    leases: Leases,
    link: Link,
    outbound: Option<mpsc::Sender<pb::ExecutorMessage>>,
    stage: Stage,
    summary: Summary,
    shared: Arc<Shared>,
    /// A buffer for ended attempts, used again and again.
    ended: Vec<Ended>,
    pace: Pace,
    questions: Questions,
    /// Output that the leader asked for, until there is room for a message.
    outputs: Vec<pb::Output>,
    /// The instant at which the executor takes offers again, or `None` while it takes them.
    offers_held_until: Option<Instant>,
    /// The leases taken over from a former executor, until they are started.
    taken_up: Vec<Lease>,
    /// True if the executor only goes on with such leases. It ends with its connection, because the
    /// former executor may be back.
    is_successor: bool,
    /// True once the log has a line about a declined run of another namespace.
    has_declined_namespace: bool,
}

#[derive(Clone, Copy)]
enum Stage {
    Serving,
    /// Nothing new begins. Running runs are cancelled at `cancel_at`, if it is set.
    Draining {
        cancel_at: Option<Instant>,
    },
    /// All runs are cancelled. Completions not delivered by `give_up_at` stay undelivered.
    Stopping {
        give_up_at: Instant,
    },
}

impl Runtime {
    pub(super) fn new(config: Config, directory: Directory) -> Self {
        let mut leases = Leases::new(config.slots, HandlerSlots::new(&config.handler_slots));
        let taken_up = take_up(&config, &mut leases);
        let is_successor = !taken_up.is_empty();
        let link = Link::new(&config, directory, &leases);
        let shared = leases.shared();
        // This is the only place that sets it.
        let _ = shared.executor_id.set(config.executor_id.clone());
        if let Some(observer) = config.observer.clone() {
            let _ = shared.observer.set(observer);
        }
        Self {
            shared,
            ended: Vec::new(),
            pace: Pace::default(),
            questions: Questions::default(),
            outputs: Vec::new(),
            offers_held_until: None,
            config,
            leases,
            link,
            outbound: None,
            stage: if is_successor { Stage::Draining { cancel_at: None } } else { Stage::Serving },
            summary: Summary::default(),
            taken_up,
            is_successor,
            has_declined_namespace: false,
        }
    }

    pub(super) async fn run(mut self, mut shutdown: BoxFuture<'_, ()>) -> Result<Summary, ExecutorError> {
        std::mem::take(&mut self.taken_up).into_iter().for_each(|lease| self.start(lease));
        while !self.is_over() {
            let may_say = self.outbound.is_some() && (self.leases.has_message() || !self.outputs.is_empty());
            // Look for more output once the last one is on its way.
            let look_at = if self.outputs.is_empty() { self.questions.look_at() } else { None };
            tokio::select! {
                biased;
                () = &mut shutdown, if self.stage.may_shut_down() => self.shut_down(),
                () = at(self.stage.next_at()), if self.stage.next_at().is_some() => self.next_stage(),
                event = self.link.next() => self.take(event)?,
                // Before the ends of attempts, so that an attempt that could not begin gives
                // no credit for another one.
                until = self.shared.offers_held() => self.hold_offers(until),
                () = at(self.offers_held_until), if self.offers_held_until.is_some() => self.hold_offers(None),
                () = self.shared.some_ended() => self.take_ended(),
                () = self.shared.noted.notified(), if self.pace.due_at().is_none() => self.pace.noted(Instant::now()),
                () = at(self.pace.due_at()), if self.pace.due_at().is_some() => self.pass_notes_on(),
                () = at(look_at), if look_at.is_some() => self.answer_questions(),
                open = room(self.outbound.as_ref()), if may_say => self.say(open),
            }
        }
        Ok(self.finish().await)
    }

    /// Sends the next message, now that there is room for it.
    fn say(&mut self, open: bool) {
        let message = if open { self.next_message() } else { None };
        let Some(outbound) = &self.outbound else { return };
        let sent = match message {
            Some(message) => outbound.try_send(pb::ExecutorMessage { message: Some(message) }).is_ok(),
            None => open,
        };
        if !sent {
            // The connection is gone. The link will report that, and a new session sends everything again.
            self.outbound = None;
        }
    }

    /// The next message. Output comes last, because runs wait for the others.
    fn next_message(&mut self) -> Option<Message> {
        self.leases.next_message(Instant::now()).or_else(|| {
            let outputs = std::mem::take(&mut self.outputs);
            (!outputs.is_empty()).then_some(Message::Outputs(pb::Outputs { outputs }))
        })
    }

    fn answer_questions(&mut self) {
        let leases = &self.leases;
        self.outputs = self.questions.answer(Instant::now(), |run, token| leases.output_of(run, token));
    }

    fn pass_notes_on(&mut self) {
        self.pace.passed_on(Instant::now());
        self.leases.notes_due();
    }

    fn hold_offers(&mut self, until: Option<Instant>) {
        self.offers_held_until = until;
        self.leases.hold_offers(until.is_some());
    }

    fn is_over(&self) -> bool {
        match self.stage {
            Stage::Serving => false,
            Stage::Draining { .. } => self.leases.len() == 0,
            Stage::Stopping { give_up_at } => self.leases.len() == 0 || Instant::now() >= give_up_at,
        }
    }

    fn observe(&self, event: observer::Event<'_>) {
        if let Some(observer) = &self.config.observer {
            observer::tell(observer, event);
        }
    }

    fn shut_down(&mut self) {
        tracing::info!(held = self.leases.len(), grace = ?self.config.grace, "shutdown: draining");
        self.config.probe.set(false);
        self.observe(observer::Event::Draining);
        if matches!(self.stage, Stage::Serving) {
            self.leases.drain();
        }
        self.stage = Stage::Draining { cancel_at: Some(after(Instant::now(), self.config.grace)) };
    }

    /// Drains at the request of the leader, which repeats it after each reconnect.
    fn drain_requested(&mut self) {
        if matches!(self.stage, Stage::Serving) {
            tracing::info!(
                held = self.leases.len(),
                "the cluster asks this executor to drain: it ends with its last run"
            );
            self.observe(observer::Event::Draining);
            self.config.probe.set(false);
            self.summary.drain_requested = true;
            self.leases.drain();
            self.stage = Stage::Draining { cancel_at: None };
        }
    }

    fn next_stage(&mut self) {
        let now = Instant::now();
        match self.stage {
            Stage::Serving => {}
            Stage::Draining { .. } => {
                tracing::warn!(
                    running = self.leases.running(),
                    "the grace period passed: cancelling the remaining runs"
                );
                self.leases.cancel_running(after(now, self.config.abort_after));
                let stop = if self.leases.running() == 0 { Duration::ZERO } else { self.config.abort_after };
                self.stage = Stage::Stopping { give_up_at: after(after(now, stop), DELIVERY) };
            }
            // `is_over` ends the loop.
            Stage::Stopping { .. } => {}
        }
    }

    fn take(&mut self, event: LinkEvent) -> Result<(), ExecutorError> {
        match event {
            LinkEvent::Opened { outbound, attempt_max_ms, is_refused } => {
                self.summary.sessions += 1;
                self.leases.reconnected(attempt_max_ms);
                self.questions.forget();
                self.outputs.clear();
                self.outbound = Some(outbound);
                if !is_refused {
                    self.observe(observer::Event::Connected);
                    self.config.probe.set(matches!(self.stage, Stage::Serving));
                }
            }
            LinkEvent::Said(reply) => self.hear(reply),
            LinkEvent::KeepAliveDue { patience } => self.leases.tick(Instant::now(), patience),
            LinkEvent::Lost(lost) => return self.lost(lost),
        }
        Ok(())
    }

    fn hear(&mut self, reply: Reply) {
        match reply {
            Reply::Grants(grants) => grants.grants.into_iter().for_each(|grant| self.granted(grant)),
            Reply::BeginReplies(answers) => {
                let now = Instant::now();
                let answers = answers.replies.into_iter();
                // Take all answers before the first start. Otherwise other threads run out of work, sleep,
                // and are woken between two starts.
                let begun: Vec<Lease> =
                    answers.filter_map(|answer| self.leases.answer(answer, now)).collect();
                begun.into_iter().for_each(|lease| self.start(lease));
            }
            Reply::CompletionAcks(acks) => acks.acks.iter().for_each(|ack| self.leases.acknowledged(ack)),
            // Only their arrival counts.
            Reply::Welcome(_) | Reply::KeepAlive(_) => {}
            Reply::Cancels(cancels) => {
                let now = Instant::now();
                let abort_after = self.config.abort_after;
                cancels.cancels.iter().for_each(|cancel| self.leases.cancel(cancel, now, abort_after));
            }
            Reply::DrainRequest(_) => self.drain_requested(),
            Reply::Check(check) => {
                if let (Some(checks), Some(outbound)) = (&self.config.checks, &self.outbound) {
                    checks.begin(check, outbound);
                }
            }
            Reply::OutputRequests(asked) => {
                let now = Instant::now();
                asked.requests.into_iter().for_each(|question| self.questions.ask(question, now));
            }
        }
    }

    fn granted(&mut self, mut grant: pb::Grant) {
        let runs = take_runs(&mut grant);
        let Some(handler) = self.config.handlers.get(&grant.handler) else {
            for own in runs {
                tracing::warn!(run = own.run, handler = grant.handler, "declined: no such handler here");
                self.leases.decline(own.run_id);
            }
            return;
        };
        // Copy the payload. A slice would keep the whole message with all its grants in memory.
        grant.payload = Bytes::copy_from_slice(&grant.payload);
        let terms = Arc::new(Terms { handler: Arc::clone(handler), grant });
        runs.for_each(|own| self.offered(own, Arc::clone(&terms)));
    }

    fn offered(&mut self, own: pb::Sibling, terms: Arc<Terms>) {
        let run_id = own.run_id;
        let offer = match Offer::new(own, terms) {
            Ok(offer) => offer,
            Err(text) => {
                tracing::warn!(run = text, "declined: this is not the name of a run");
                return self.leases.decline(run_id);
            }
        };
        let run = &offer.run;
        // EXEC-8
        if !self.config.namespaces.is_empty() && !self.config.namespaces.contains(run.namespace()) {
            if !std::mem::replace(&mut self.has_declined_namespace, true) {
                tracing::warn!(%run, "declined: the leader offers runs of other namespaces, so upgrade the nodes");
            }
            return self.leases.decline(run_id);
        }
        self.leases.offer(offer);
    }

    fn start(&mut self, lease: Lease) {
        self.summary.started += 1;
        let run = &lease.offer.run;
        let span = tracing::info_span!(
            "run",
            %run,
            schedule = %format_args!("{}/{}", run.namespace(), run.schedule()),
            attempt = lease.offer.terms.grant.attempt,
            fencing_token = lease.fencing_token,
        );
        let abort_after = self.config.abort_after;
        // The task is not joined. It reports its end itself (SHARED-1), and ends with this runtime (STOP-3).
        // It makes its large future when its turn comes, in memory that the attempt before it has just freed.
        tokio::spawn(async move { Box::pin(carry_out(lease, abort_after, span)).await });
    }

    fn take_ended(&mut self) {
        let mut ended = std::mem::take(&mut self.ended);
        self.shared.take_ended(&mut ended);
        ended.drain(..).for_each(|ended| self.ended(ended));
        self.ended = ended;
    }

    fn ended(&mut self, ended: Ended) {
        if ended.is_left {
            self.summary.left += 1;
            return self.leases.left(ended.completion.run_id);
        }
        match ended.completion.result() {
            RunResult::Succeeded => self.summary.succeeded += 1,
            RunResult::Failed | RunResult::Unspecified => self.summary.failed += 1,
            RunResult::Cancelled => self.summary.cancelled += 1,
            RunResult::TimedOut => self.summary.timed_out += 1,
            RunResult::NotStarted => self.summary.not_started += 1,
        }
        self.leases.ended(ended.completion, ended.at);
    }

    /// Drops all user code and waits until it is gone.
    async fn abandon_running(&mut self) {
        self.leases.abandon_running();
        let mut running = self.leases.running();
        while running > 0 {
            self.shared.some_ended().await;
            self.shared.take_ended(&mut self.ended);
            running -= self.ended.drain(..).len();
        }
    }

    fn lost(&mut self, lost: Lost) -> Result<(), ExecutorError> {
        self.outbound = None;
        self.observe(observer::Event::Disconnected);
        self.config.probe.set(false);
        if lost.is_final() {
            self.link.tell_refusal(lost.cause());
        }
        if lost.is_final() && self.summary.sessions == 0 && !self.link.is_late_refusal(&lost) {
            let status = Box::new(lost.into_status());
            return Err(ExecutorError::Refused { message: status.message().to_owned(), status });
        }
        if self.is_successor && self.summary.sessions > 0 {
            self.stage = Stage::Stopping { give_up_at: Instant::now() };
            return Ok(());
        }
        self.link.redial(&self.config, &self.leases, &lost);
        Ok(())
    }

    async fn finish(mut self) -> Summary {
        // Code that blocks its thread cannot be stopped, but must not keep the process from ending.
        if timeout(LAST_STOP, self.abandon_running()).await.is_err() {
            tracing::error!("some user code blocks its thread and cannot be stopped");
        }
        let undelivered = self.leases.len();
        if undelivered > 0 && !self.is_successor {
            tracing::error!(undelivered, "stopped without telling the cluster how these runs ended");
        }
        Summary {
            declined: self.leases.declined(),
            cancelled: self.summary.cancelled + self.leases.cancelled_unstarted(),
            not_started: self.summary.not_started + self.leases.handed_back(),
            undelivered: u64::try_from(undelivered).unwrap_or(u64::MAX),
            ..self.summary
        }
    }
}

impl Drop for Runtime {
    /// Stops user code even if the caller drops the executor (STOP-3).
    fn drop(&mut self) {
        self.config.probe.set(false);
        self.leases.abandon_running();
    }
}

impl Stage {
    /// The instant at which the stage ends by itself.
    fn next_at(self) -> Option<Instant> {
        match self {
            Self::Serving => None,
            Self::Draining { cancel_at } => cancel_at,
            Self::Stopping { give_up_at } => Some(give_up_at),
        }
    }

    /// Returns true if a shutdown would still change something. After a shutdown its
    /// future must not be polled again.
    fn may_shut_down(self) -> bool {
        match self {
            Self::Serving | Self::Draining { cancel_at: None } => true,
            Self::Draining { cancel_at: Some(_) } | Self::Stopping { .. } => false,
        }
    }
}

/// Takes over the leases of a former executor that the settings name.
fn take_up(config: &Config, leases: &mut Leases) -> Vec<Lease> {
    if config.claims.is_empty() {
        return Vec::new();
    }
    let Some(handler) = config.handlers.values().next() else { return Vec::new() };
    leases.drain();
    let now = Instant::now();
    let go_on = |claim: &Claim| {
        let offer = Offer::single(claim.grant.clone(), Arc::clone(handler)).expect("a claim names its run");
        leases.take_up(offer, claim.fencing_token, claim.time_left().max(LOOK_AT_LEAST), now)
    };
    // Of several attempts of one run, only the latest counts.
    let mut latest = BTreeMap::new();
    for claim in &config.claims {
        let known = latest.entry(claim.grant.run_id).or_insert(claim);
        if known.fencing_token < claim.fencing_token {
            *known = claim;
        }
    }
    latest.into_values().map(go_on).collect()
}

/// Waits for room for one message. Returns false if the connection is gone. This loop is the only
/// sender, so the room stays.
async fn room(outbound: Option<&mpsc::Sender<pb::ExecutorMessage>>) -> bool {
    match outbound {
        Some(outbound) => outbound.reserve().await.is_ok(),
        None => false,
    }
}
