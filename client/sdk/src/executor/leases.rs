//! The offers, leases and completions that this process holds, and the messages due about them. Pure:
//! instants come in, messages come out.
//!
//! ```text
//!   grant ──► OFFERED ──Begin──► ASKED ──token──► RUNNING ──ended──► ENDED ──ack──► (forgotten)
//!                │                 └──refused──► (forgotten)           ▲
//!                └──drain──► declined        token while draining ─────┤ NOT_STARTED
//!                                     token that was cancelled before ─┘ CANCELLED
//! ```
//!
//! - Upholds EXEC-1: only the step from ASKED to RUNNING hands out a [`Lease`], once per (run, attempt).
//! - Upholds EXEC-2: `reconnected` makes every question and every completion due again. Only an answer removes them.
//! - Upholds EXEC-4: offered + asked + running ≤ slots. This holds for the executor, and for each handler that has
//!   slots of its own. Further offers are declined.
//! - Upholds EXEC-5: a lease whose answer took longer than the lease itself is handed back, not carried out.
//! - Upholds EXEC-6: a cancel reaches only the lease whose token it names. A cancel that arrives
//!   before its lease waits for it.
//! - EXEC-9: a lost lease is reported as NOT_STARTED only from ASKED. In any other state its code may have run.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::context::Told;
use super::deadline::attempt_timeout;
use super::held::{Held, Place};
use super::kept::Kept;
use super::line::one_line;
use super::offer::Offer;
use super::output::OutputTail;
use super::recent::{Attempt, Recent};
use super::reported::Listeners;
use super::shared::Shared;
use super::slots::{HandlerSlot, HandlerSlots};
use super::stop::Cancellation;
use crate::pb;
use crate::pb::executor_message::Message;
use crate::time::after;

/// Most items of one message. Larger batches are not cheaper per item.
const BATCH_MAX: usize = 1024;
/// Most bytes of completions in one message: a quarter of the 4 MiB that gRPC servers take by default.
const BATCH_BYTES_MAX: usize = 1024 * 1024;
/// Limits of unacknowledged completions, in number and in bytes. Beyond them the
/// executor gives no more credit.
const ENDED_MIN: usize = 4096;
const ENDED_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Most declines that wait to be sent. The leader's offer timeout covers the rest.
const DECLINES_MAX: usize = 65_536;
/// Limit of the reason of a cancel. It fits into the message of a completion, together
/// with the handler's own words.
const REASON_BYTES_MAX: usize = 512;
/// The time that a handler has after the grace of its cancellation to report how it ended. A command that was
/// killed may leave output for a second.
const LAST_WORDS: Duration = Duration::from_secs(2);

/// An offer that was taken, and the slot that it occupies.
struct Taken {
    offer: Box<Offer>,
    attempt: Attempt,
    slot: Option<HandlerSlot>,
}

/// The right to start user code, once.
pub(super) struct Lease {
    pub(super) offer: Box<Offer>,
    pub(super) fencing_token: u64,
    pub(super) told: Arc<Told>,
}

/// A cancel that arrived before its lease.
struct Forestalled {
    fencing_token: u64,
    cancellation: Cancellation,
}

/// A Begin that was sent.
#[derive(Default)]
struct Question {
    /// The time of its first try in this session. No answer can be older.
    first_asked_at: Option<Instant>,
    /// The time of its last try, or `None` if it is to be sent again.
    asked_at: Option<Instant>,
    forestalled: Option<Box<Forestalled>>,
}

enum Phase {
    /// Before the first Begin no lease can exist. After it one may be committed.
    Offered { taken: Taken, question: Option<Question> },
    /// User code runs, until it ends or this executor does.
    Running { attempt: Attempt, slot: Option<HandlerSlot>, fencing_token: u64, told: Arc<Told> },
    /// The attempt is over and not acknowledged. `sent_at` is `None` while the
    /// completion waits to be sent (again).
    Ended {
        completion: Kept,
        ended_at: Instant,
        bytes: usize,
        sent_at: Option<Instant>,
        listeners: Listeners,
    },
}

/// Everything held, and all messages due.
pub(super) struct Leases {
    slots: u32,
    handler_slots: HandlerSlots,
    held: Held<Phase>,
    started: Recent,
    unanswered: usize,
    running: usize,
    ended_bytes: usize,
    /// Credit given in this session and not yet spent by a grant.
    outstanding: u32,
    to_ask: VecDeque<Place>,
    to_complete: VecDeque<Place>,
    to_decline: VecDeque<u64>,
    to_note: VecDeque<Place>,
    to_extend: VecDeque<Place>,
    shared: Arc<Shared>,
    draining: bool,
    /// True while the executor declines offers for a moment.
    holding_offers: bool,
    drain_due: bool,
    keep_alive_due: bool,
    declined: u64,
    handed_back: u64,
    cancelled_unstarted: u64,
}

impl Leases {
    pub(super) fn new(slots: u32, handler_slots: HandlerSlots) -> Self {
        Self {
            slots,
            handler_slots,
            held: Held::new(),
            started: Recent::default(),
            unanswered: 0,
            running: 0,
            ended_bytes: 0,
            outstanding: 0,
            to_ask: VecDeque::new(),
            to_complete: VecDeque::new(),
            to_decline: VecDeque::new(),
            to_note: VecDeque::new(),
            to_extend: VecDeque::new(),
            shared: Arc::default(),
            draining: false,
            holding_offers: false,
            drain_due: false,
            keep_alive_due: false,
            declined: 0,
            handed_back: 0,
            cancelled_unstarted: 0,
        }
    }

    /// The leases to name in Hello: those that have begun and are not acknowledged as complete.
    pub(super) fn named_in_hello(&self, now: Instant) -> Vec<pb::Held> {
        let held = self.held.iter().filter_map(|(place, phase)| held(place.run_id, phase, now));
        let mut named: Vec<_> = held.collect();
        named.sort_unstable_by_key(|held| held.run_id);
        named
    }

    /// Begins a new session. Anything that the former leader did not acknowledge is due again.
    /// `attempt_max_ms` is the longest time that the new leader allows an attempt.
    pub(super) fn reconnected(&mut self, attempt_max_ms: u64) {
        self.shared.attempt_max.set(attempt_max_ms);
        self.outstanding = 0;
        self.drain_due = self.draining;
        self.keep_alive_due = false;
        self.to_decline.clear();
        self.to_ask.clear();
        self.to_complete.clear();
        self.to_note.clear();
        self.to_extend.clear();
        for (place, phase) in self.held.iter_mut() {
            match phase {
                Phase::Offered { question, .. } => {
                    if let Some(Question { first_asked_at, asked_at, .. }) = question {
                        (*first_asked_at, *asked_at) = (None, None);
                    }
                    self.to_ask.push_back(place);
                }
                // Notes are not replicated, so this leader does not know them.
                Phase::Running { told, .. } => {
                    told.note.renew();
                    if told.note.is_new() {
                        self.to_note.push_back(place);
                    }
                    // Hello has named the earlier extensions.
                    if told.deadline.is_new() && self.shared.attempt_max.is_any() {
                        self.to_extend.push_back(place);
                    }
                }
                Phase::Ended { sent_at, .. } => {
                    *sent_at = None;
                    self.to_complete.push_back(place);
                }
            }
        }
        older_first([&mut self.to_ask, &mut self.to_complete, &mut self.to_note, &mut self.to_extend]);
    }

    /// Takes an offer, or declines it.
    pub(super) fn offer(&mut self, offer: Offer) {
        let run_id = offer.run_id;
        match self.held.find(run_id).and_then(|place| self.held.get(place)) {
            Some(Phase::Offered { taken, .. })
                if taken.offer.terms.grant.attempt == offer.terms.grant.attempt =>
            {
                // The offer came twice: its Begin is due or sent.
                self.outstanding = self.outstanding.saturating_sub(1);
            }
            // Answers name only the run, so ask for one attempt of a run at a time.
            Some(_) => self.decline(run_id),
            None if self.draining || self.holding_offers || self.is_full(&offer.terms.grant.handler) => {
                self.decline(run_id)
            }
            None => {
                let attempt = offer.attempt();
                if self.started.contains(&attempt) {
                    let (run, attempt) = (&offer.run, offer.terms.grant.attempt);
                    tracing::warn!(%run, attempt, "declined an attempt that was already started here");
                    return self.decline(run_id);
                }
                self.outstanding = self.outstanding.saturating_sub(1);
                self.unanswered += 1;
                let slot = self.handler_slots.take(&offer.terms.grant.handler);
                let taken = Taken { offer: Box::new(offer), attempt, slot };
                let (place, _) = self.held.insert(run_id, Phase::Offered { taken, question: None });
                self.to_ask.push_back(place);
            }
        }
    }

    /// Declines an offer that was received.
    pub(super) fn decline(&mut self, run_id: u64) {
        self.outstanding = self.outstanding.saturating_sub(1);
        self.declined += 1;
        if self.to_decline.len() < DECLINES_MAX {
            self.to_decline.push_back(run_id);
        }
    }

    /// Takes the answer to a Begin. Returns a lease if the run is to start now.
    pub(super) fn answer(&mut self, reply: pb::BeginReply, now: Instant) -> Option<Lease> {
        let pb::BeginReply { run_id, fencing_token, lost_fencing_token } = reply;
        let is_offered = |place: &Place| matches!(self.held.get(*place), Some(Phase::Offered { .. }));
        let offered = self.held.find(run_id).filter(is_offered);
        if let Some(Phase::Offered { taken, question }) = offered.and_then(|place| self.held.remove(place)) {
            self.unanswered -= 1;
            if lost_fencing_token != 0 {
                self.handler_slots.free(taken.slot);
                self.hand_back(
                    run_id,
                    lost_fencing_token,
                    "the lease was lost before its answer arrived",
                    now,
                );
                return None;
            }
            let Question { first_asked_at, forestalled, .. } = question.unwrap_or_default();
            if let Some(forestalled) = forestalled.filter(|it| it.fencing_token == fencing_token) {
                self.handler_slots.free(taken.slot);
                self.cancel_unstarted(run_id, &forestalled, now);
                return None;
            }
            let age = first_asked_at.map_or(Duration::ZERO, |at| now.saturating_duration_since(at));
            return self.leased(taken, fencing_token, age, now);
        }
        match self.held.find(run_id).and_then(|place| self.held.get(place)) {
            // A later lease proves that the leader took this completion. Only its
            // acknowledgement is under way.
            Some(Phase::Ended { completion, bytes, .. }) if completion.fencing_token < fencing_token => {
                self.ended_bytes -= bytes;
                self.hand_back(run_id, fencing_token, "the executor no longer holds this offer", now);
            }
            // The Begin was answered twice. The first answer counts (EXEC-1).
            Some(Phase::Offered { .. } | Phase::Running { .. } | Phase::Ended { .. }) => {}
            // No offer waits for this answer, yet it may be a lease. Hand it back, so that the leader
            // does not wait for the run.
            None if fencing_token != 0 => {
                self.hand_back(run_id, fencing_token, "the executor no longer holds this offer", now);
            }
            None => {}
        }
        None
    }

    fn leased(&mut self, taken: Taken, fencing_token: u64, age: Duration, now: Instant) -> Option<Lease> {
        let Taken { offer, attempt, slot } = taken;
        if !self.may_begin(&offer, fencing_token, age, now) {
            self.handler_slots.free(slot);
            return None;
        }
        assert!(self.started.insert(attempt), "EXEC-1: an attempt is started once");
        let timeout = attempt_timeout(&offer.terms.grant);
        let told = Arc::new(Told::new(offer.run_id, now, timeout, Arc::clone(&self.shared)));
        self.running += 1;
        let phase = Phase::Running { attempt, slot, fencing_token, told: Arc::clone(&told) };
        self.held.insert(offer.run_id, phase);
        Some(Lease { offer, fencing_token, told })
    }

    /// Goes on with an attempt that another process began under the id of this executor.
    pub(super) fn take_up(
        &mut self,
        offer: Offer,
        fencing_token: u64,
        timeout: Duration,
        now: Instant,
    ) -> Lease {
        let (run_id, attempt) = (offer.run_id, offer.attempt());
        let told = Arc::new(Told::new(run_id, now, timeout, Arc::clone(&self.shared)));
        self.running += 1;
        self.started.insert(attempt);
        let phase = Phase::Running { attempt, slot: None, fencing_token, told: Arc::clone(&told) };
        self.held.insert(run_id, phase);
        Lease { offer: Box::new(offer), fencing_token, told }
    }

    /// Forgets an attempt with which another process goes on.
    pub(super) fn left(&mut self, run_id: u64) {
        if let Some(place) = self.held.find(run_id)
            && let Some(Phase::Running { slot, .. }) = self.held.remove(place)
        {
            self.running -= 1;
            self.handler_slots.free(slot);
        }
    }

    /// Returns true if the run may begin. Hands its lease back if there is one and the run may not.
    fn may_begin(&mut self, offer: &Offer, fencing_token: u64, age: Duration, now: Instant) -> bool {
        let run_id = offer.run_id;
        if fencing_token == 0 {
            return false;
        }
        if self.draining {
            self.hand_back(run_id, fencing_token, "the executor is draining", now);
            return false;
        }
        // This process or the leader stood still. The lease may be lost and the run UNKNOWN by now.
        let lease_for = offer.terms.grant.lease_duration_ms;
        if lease_for > 0 && age >= Duration::from_millis(lease_for) {
            tracing::warn!(run = %offer.run, ?age, "handing a lease back: its answer took longer than the lease");
            self.hand_back(
                run_id,
                fencing_token,
                "the answer to the start request took longer than the lease",
                now,
            );
            return false;
        }
        true
    }

    fn cancel_unstarted(&mut self, run_id: u64, forestalled: &Forestalled, now: Instant) {
        self.cancelled_unstarted += 1;
        let completion = pb::Completion {
            run_id,
            fencing_token: forestalled.fencing_token,
            result: pb::completion::Result::Cancelled.into(),
            message: format!("{}, before it began", forestalled.cancellation),
            ..Default::default()
        };
        self.keep(completion, now);
    }

    fn hand_back(&mut self, run_id: u64, fencing_token: u64, message: &str, now: Instant) {
        self.handed_back += 1;
        let completion = pb::Completion {
            run_id,
            fencing_token,
            result: pb::completion::Result::NotStarted.into(),
            message: message.to_owned(),
            ..Default::default()
        };
        self.keep(completion, now);
    }

    /// Takes the completion of a run that was started.
    pub(super) fn ended(&mut self, completion: pb::Completion, ended_at: Instant) {
        let began = completion.result() != pb::completion::Result::NotStarted
            && completion.detail() != pb::completion::Detail::Blocked;
        let run_id = completion.run_id;
        if let Some(Phase::Running { attempt, slot, told, .. }) = self.keep(completion, ended_at) {
            self.running -= 1;
            self.handler_slots.free(slot);
            let waiting = told.reported.take();
            if !waiting.is_empty()
                && let Some(place) = self.held.find(run_id)
                && let Some(Phase::Ended { listeners, .. }) = self.held.get_mut(place)
            {
                *listeners = waiting;
            }
            if !began {
                // The handler says that nothing happened, so the leader offers the attempt again.
                self.started.remove(&attempt);
            }
        }
    }

    /// Keeps a completion until it is acknowledged. Returns the former state of its run.
    fn keep(&mut self, completion: pb::Completion, ended_at: Instant) -> Option<Phase> {
        let run_id = completion.run_id;
        let completion = Kept::new(completion);
        let bytes = completion.weight_bytes();
        self.ended_bytes += bytes;
        let listeners = Listeners::default();
        let phase = Phase::Ended { completion, ended_at, bytes, sent_at: None, listeners };
        let (place, former) = self.held.insert(run_id, phase);
        self.to_complete.push_back(place);
        former
    }

    /// Forgets an acknowledged completion. Refusals are final, so a refused one is forgotten too.
    pub(super) fn acknowledged(&mut self, ack: &pb::CompletionAck) {
        let Some(place) = self.held.find(ack.run_id) else { return };
        let Some(Phase::Ended { completion, bytes, .. }) = self.held.get(place) else { return };
        if completion.fencing_token != ack.fencing_token {
            return;
        }
        if !ack.accepted {
            tracing::warn!(
                run_id = ack.run_id,
                "the leader has already settled this run, so its result is dropped"
            );
        }
        self.ended_bytes -= bytes;
        if let Some(Phase::Ended { listeners, .. }) = self.held.remove(place) {
            listeners.tell();
        }
    }

    /// Begins nothing new from now on. Offers without a Begin are declined, and leases
    /// that arrive are handed back.
    pub(super) fn drain(&mut self) {
        self.draining = true;
        self.drain_due = true;
        let is_unasked = |phase: &Phase| matches!(phase, Phase::Offered { question: None, .. });
        let unasked = self.held.iter().filter(|(_, phase)| is_unasked(phase));
        let mut unasked: Vec<Place> = unasked.map(|(place, _)| place).collect();
        unasked.sort_unstable();
        self.unanswered -= unasked.len();
        for place in unasked {
            if let Some(Phase::Offered { taken, .. }) = self.held.remove(place) {
                self.handler_slots.free(taken.slot);
            }
            self.decline(place.run_id);
        }
    }

    /// Declines all offers from now on, or takes them again.
    pub(super) fn hold_offers(&mut self, hold: bool) {
        self.holding_offers = hold;
    }

    /// Tells an attempt to end, or keeps it from beginning (EXEC-6). `abort_after`
    /// limits the time after the grace.
    pub(super) fn cancel(&mut self, cancel: &pb::Cancel, now: Instant, abort_after: Duration) {
        let &pb::Cancel { run_id, fencing_token, grace_ms, .. } = cancel;
        let grace = Duration::from_millis(grace_ms);
        let cancellation =
            || Cancellation::Requested { reason: one_line(&cancel.reason, REASON_BYTES_MAX), grace };
        match self.held.find(run_id).and_then(|place| self.held.get_mut(place)) {
            Some(Phase::Running { fencing_token: held, told, .. }) if *held == fencing_token => {
                let last_words = LAST_WORDS.min(abort_after);
                told.stop.ask(cancellation(), after(now, grace.saturating_add(last_words)));
            }
            // The lease may be committed and its answer under way. Only that answer tells
            // whether the token is ours.
            Some(Phase::Offered { question: Some(question), .. }) => {
                question.forestalled =
                    Some(Box::new(Forestalled { fencing_token, cancellation: cancellation() }));
            }
            // The cancel names another lease, or one that is over and whose completion gives the result.
            Some(Phase::Offered { question: None, .. } | Phase::Running { .. } | Phase::Ended { .. })
            | None => {
                tracing::debug!(run_id, fencing_token, "nothing of this lease runs here");
            }
        }
    }

    /// Tells all running attempts to end by `drop_at`, because this executor ends.
    pub(super) fn cancel_running(&self, drop_at: Instant) {
        self.told_of_running().for_each(|told| told.stop.ask(Cancellation::Draining, drop_at));
    }

    /// Drops all running attempts where they wait, because this executor cannot report them.
    pub(super) fn abandon_running(&self) {
        self.told_of_running().for_each(|told| told.stop.abandon());
    }

    /// The shared state of all running attempts, older runs first.
    fn told_of_running(&self) -> impl Iterator<Item = &Told> {
        let mut running = Vec::new();
        for (place, phase) in self.held.iter() {
            if let Phase::Running { told, .. } = phase {
                running.push((place, &**told));
            }
        }
        running.sort_unstable_by_key(|(place, _)| *place);
        running.into_iter().map(|(_, told)| told)
    }

    /// Handles a keep-alive interval. Everything that has waited for an answer longer
    /// than `patience` is sent again.
    pub(super) fn tick(&mut self, now: Instant, patience: Duration) {
        self.keep_alive_due = true;
        let overdue = |since: &Option<Instant>| since.is_some_and(|since| now - since > patience);
        let (mut to_ask, mut to_complete) = (VecDeque::new(), VecDeque::new());
        for (place, phase) in self.held.iter_mut() {
            match phase {
                Phase::Offered { question: Some(question), .. } if overdue(&question.asked_at) => {
                    question.asked_at = None;
                    to_ask.push_back(place);
                }
                Phase::Ended { sent_at, .. } if overdue(sent_at) => {
                    *sent_at = None;
                    to_complete.push_back(place);
                }
                Phase::Offered { .. } | Phase::Running { .. } | Phase::Ended { .. } => {}
            }
        }
        older_first([&mut to_ask, &mut to_complete]);
        self.to_ask.append(&mut to_ask);
        self.to_complete.append(&mut to_complete);
    }

    /// The output of a running attempt.
    pub(super) fn output_of(&self, run_id: u64, token: u64) -> Option<OutputTail> {
        match self.held.find(run_id).and_then(|place| self.held.get(place)) {
            Some(Phase::Running { fencing_token, told, .. }) if *fencing_token == token => {
                Some(told.output.clone())
            }
            Some(_) | None => None,
        }
    }

    /// The state that all attempts share.
    pub(super) fn shared(&self) -> Arc<Shared> {
        Arc::clone(&self.shared)
    }

    /// Makes all new notes and extensions due.
    pub(super) fn notes_due(&mut self) {
        let news = |phase: &Phase| matches!(phase, Phase::Running { told, .. } if told.note.is_new());
        self.to_note = self.held.iter().filter(|(_, phase)| news(phase)).map(|(place, _)| place).collect();
        let longer = |phase: &Phase| matches!(phase, Phase::Running { told, .. } if told.deadline.is_new());
        // A leader that does not extend deadlines would end the stream.
        let any = self.shared.attempt_max.is_any();
        let extended = self.held.iter().filter(|(_, phase)| any && longer(phase));
        self.to_extend = extended.map(|(place, _)| place).collect();
        older_first([&mut self.to_note, &mut self.to_extend]);
    }

    /// Returns true if a message is due.
    pub(super) fn has_message(&self) -> bool {
        self.drain_due
            || self.keep_alive_due
            || !self.to_ask.is_empty()
            || !self.to_complete.is_empty()
            || !self.to_decline.is_empty()
            || !self.to_note.is_empty()
            || !self.to_extend.is_empty()
            || self.credit_due() > 0
    }

    /// The next message: one batch of everything due of a kind.
    pub(super) fn next_message(&mut self, now: Instant) -> Option<Message> {
        if std::mem::take(&mut self.drain_due) {
            return Some(Message::Drain(pb::Drain {}));
        }
        if std::mem::take(&mut self.keep_alive_due) {
            return Some(Message::KeepAlive(pb::KeepAlive {}));
        }
        // Send Begins first: runs are late until they are answered.
        self.next_begins(now)
            .or_else(|| self.next_credits())
            .or_else(|| self.next_completions(now))
            .or_else(|| self.next_declines())
            .or_else(|| self.next_extensions(now))
            .or_else(|| self.next_notes())
    }

    fn next_begins(&mut self, now: Instant) -> Option<Message> {
        let mut begins = Vec::with_capacity(self.to_ask.len().min(BATCH_MAX));
        while begins.len() < BATCH_MAX
            && let Some(place) = self.to_ask.pop_front()
        {
            let Some(Phase::Offered { taken, question }) = self.held.get_mut(place) else { continue };
            let question = question.get_or_insert_default();
            if question.asked_at.is_none() {
                question.first_asked_at.get_or_insert(now);
                question.asked_at = Some(now);
                begins.push(pb::Begin { run_id: place.run_id, attempt: taken.offer.terms.grant.attempt });
            }
        }
        (!begins.is_empty()).then_some(Message::Begins(pb::Begins { begins }))
    }

    fn next_credits(&mut self) -> Option<Message> {
        let count = self.credit_due();
        self.outstanding += count;
        (count > 0).then_some(Message::Credits(pb::Credits { count }))
    }

    fn next_completions(&mut self, now: Instant) -> Option<Message> {
        let mut completions = Vec::with_capacity(self.to_complete.len().min(BATCH_MAX));
        let mut bytes = 0;
        while completions.len() < BATCH_MAX
            && bytes < BATCH_BYTES_MAX
            && let Some(place) = self.to_complete.pop_front()
        {
            if let Some(Phase::Ended {
                completion, ended_at, bytes: encoded, sent_at: sent_at @ None, ..
            }) = self.held.get_mut(place)
            {
                *sent_at = Some(now);
                bytes += *encoded;
                let ended_ago = now.saturating_duration_since(*ended_at);
                let ended_ago_ms = u64::try_from(ended_ago.as_millis()).unwrap_or(u64::MAX);
                completions.push(pb::Completion { ended_ago_ms, ..completion.completion(place.run_id) });
            }
        }
        (!completions.is_empty()).then_some(Message::Completions(pb::Completions { completions }))
    }

    fn next_declines(&mut self) -> Option<Message> {
        let run_ids: Vec<u64> = self.to_decline.drain(..self.to_decline.len().min(BATCH_MAX)).collect();
        (!run_ids.is_empty()).then_some(Message::Declines(pb::Declines { run_ids }))
    }

    fn next_extensions(&mut self, now: Instant) -> Option<Message> {
        let mut extensions = Vec::new();
        while extensions.len() < BATCH_MAX
            && let Some(place) = self.to_extend.pop_front()
        {
            if let Some(Phase::Running { fencing_token, told, .. }) = self.held.get(place)
                && let Some(for_ms) = told.deadline.take_new(now)
            {
                let (run_id, fencing_token) = (place.run_id, *fencing_token);
                extensions.push(pb::Extension { run_id, fencing_token, for_ms });
            }
        }
        (!extensions.is_empty()).then_some(Message::Extensions(pb::Extensions { extensions }))
    }

    fn next_notes(&mut self) -> Option<Message> {
        let mut notes = Vec::new();
        while notes.len() < BATCH_MAX
            && let Some(place) = self.to_note.pop_front()
        {
            if let Some(Phase::Running { fencing_token, told, .. }) = self.held.get(place)
                && let Some(text) = told.note.take_new()
            {
                let (run_id, fencing_token) = (place.run_id, *fencing_token);
                notes.push(pb::ProgressNote { run_id, fencing_token, text, blocked: told.note.is_blocked() });
            }
        }
        (!notes.is_empty()).then_some(Message::Progress(pb::Progress { notes }))
    }

    /// The free slots for which the leader has no credit. They are computed from the runs held, so that a
    /// lost, repeated or declined grant cannot leak credit.
    fn credit_due(&self) -> u32 {
        let ended = self.held.len() - self.unanswered - self.running;
        let clogged = ended >= ENDED_MIN.max(self.slots as usize) || self.ended_bytes >= ENDED_BYTES_MAX;
        if self.draining || self.holding_offers || clogged {
            return 0;
        }
        let busy = u32::try_from(self.unanswered + self.running).unwrap_or(u32::MAX);
        self.slots.saturating_sub(busy).saturating_sub(self.outstanding)
    }

    fn is_full(&self, handler: &str) -> bool {
        self.unanswered + self.running >= self.slots as usize || self.handler_slots.is_full(handler)
    }

    /// The number of runs that have begun and not ended.
    pub(super) fn running(&self) -> usize {
        self.running
    }

    /// The number of runs held: offered, asked for, running, or over and not acknowledged.
    pub(super) fn len(&self) -> usize {
        self.held.len()
    }

    /// Offers declined so far.
    pub(super) fn declined(&self) -> u64 {
        self.declined
    }

    /// Leases handed back so far without a start.
    pub(super) fn handed_back(&self) -> u64 {
        self.handed_back
    }

    /// Leases reported as cancelled so far without a start.
    pub(super) fn cancelled_unstarted(&self) -> u64 {
        self.cancelled_unstarted
    }
}

/// Sorts each queue, older runs first.
fn older_first<const N: usize>(queues: [&mut VecDeque<Place>; N]) {
    for places in queues {
        places.make_contiguous().sort_unstable();
    }
}

fn held(run_id: u64, phase: &Phase, now: Instant) -> Option<pb::Held> {
    match phase {
        Phase::Offered { .. } => None,
        Phase::Running { fencing_token, told, .. } => {
            let extended_for_ms = told.deadline.extended_for_ms(now);
            Some(pb::Held { run_id, fencing_token: *fencing_token, extended_for_ms })
        }
        Phase::Ended { completion, .. } => {
            Some(pb::Held { run_id, fencing_token: completion.fencing_token, ..Default::default() })
        }
    }
}
