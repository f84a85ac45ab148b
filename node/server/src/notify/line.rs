//! The task of one channel: judge, store, send, store.
//!
//! One task does these steps in turn, so the memory of a channel has one writer.
//!
//! - LINE-1: a message is in the replicated state before it is sent, and its answer before the next one is sent.

use std::sync::Arc;
use std::time::Duration;

use belfry_core::channel::{Amendment, Channel};
use belfry_core::{Action, Command, ObjectId, UnixMillis};
use belfry_diagnosis::run_notices;
use belfry_internal::notice::Kind;
use belfry_internal::{ChannelMemory, Notice, Resend};
use belfry_proto::v1 as pb;
use belfry_proto::v1::channel::Receiver;
use prost::Message as _;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Notifier, Watch, outbox, resends, summary};
use crate::channels;
use crate::outbound::Delivery;
use crate::outbound::post::{Acceptance, Answer};

/// Time between two judgements.
const JUDGE_EVERY: Duration = Duration::from_secs(2);

/// Time between two judgements while a message is under way. Only mail takes so long.
const SLOW_AFTER: Duration = Duration::from_secs(15);

/// A cursor that has only passed rows is stored this often. Reading them again is harmless.
const CURSOR_EVERY: Duration = Duration::from_secs(60);

/// Alertmanager wants open alerts again every 30 seconds to 3 minutes, because it forgets them at a restart.
const REFRESH_EVERY: Duration = Duration::from_secs(60);

/// The wait after a failure doubles from the first value to the second.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// Longest `Retry-After` that is obeyed.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(900);

/// One channel, while this node leads.
pub(super) struct Line {
    notifier: Notifier,
    /// Shared by the channels of its namespace, so that many of them delay no other namespace.
    turn: Arc<Mutex<()>>,
    id: ObjectId,
    memory: ChannelMemory,
    /// The memory as the state has it.
    stored: ChannelMemory,
    stored_at: Instant,
    /// The part of `memory.dropped` that the metric has counted.
    counted: u64,
    edited_at: UnixMillis,
    judge_at: Instant,
    send_at: Instant,
    refresh_at: Instant,
    backoff: Duration,
}

impl Line {
    /// Serves a channel until the task is dropped.
    pub(super) async fn run(notifier: Notifier, turn: Arc<Mutex<()>>, id: ObjectId, channel: &Channel) {
        let (memory, now) = (super::memory(&channel.memory), Instant::now());
        let (stored, backoff) = (ChannelMemory::decode(&*channel.memory).unwrap_or_default(), BACKOFF.0);
        let (stored_at, judge_at, send_at, refresh_at, edited_at) =
            (now, now, now, now, UnixMillis::default());
        let mut line = Self {
            notifier,
            turn,
            id,
            counted: memory.dropped,
            memory,
            stored,
            stored_at,
            edited_at,
            judge_at,
            send_at,
            refresh_at,
            backoff,
        };
        let name = belfry_core::object::ObjectName::Channel(channel.key.clone());
        loop {
            let found =
                line.notifier.replica().read(|state| state.object(&name).filter(|it| it.id == id).cloned());
            if let Some(object) = &found
                && line.memory.late_revision == 0
            {
                // A new channel does not report the past.
                line.memory.late_revision = object.revision.0;
            }
            match found.as_ref().and_then(|object| Some((object.channel()?, object.updated_at))) {
                Some((channel, edited_at)) => line.step(channel, edited_at).await,
                None => sleep(JUDGE_EVERY).await,
            }
        }
    }

    async fn step(&mut self, channel: &Channel, edited_at: UnixMillis) {
        let (shown, uid) = (channels::shown(channel), self.id.0);
        if std::mem::replace(&mut self.edited_at, edited_at) != edited_at {
            self.take_edit(&shown);
        }
        if Instant::now() >= self.judge_at {
            self.report_outage(&channel.key.namespace, &shown).await;
            self.judge(&channel.key.namespace, &shown).await;
            self.judge_at = Instant::now() + JUDGE_EVERY;
        }
        let now = self.notifier.now();
        self.notifier.replica().read(|state| run_notices::queue(&mut self.memory, state, uid));
        summary::fold(&mut self.memory, if shown.all_namespaces { "-" } else { &channel.key.namespace });
        self.notifier.0.metrics.messages_dropped.inc_by(self.memory.dropped - self.counted);
        outbox::report_dropped(&mut self.memory, uid, now);
        self.counted = self.memory.dropped;
        self.memory.dropped += resends::prune(&mut self.memory.resends, shown.receiver.as_ref(), now);
        outbox::fit(&mut self.memory);
        if !self.store().await {
            return sleep(BACKOFF.0).await;
        }
        let alerts = self.to_refresh(&shown);
        let next = outbox::next(&self.memory, edited_at, now).cloned();
        let deferred = resends::due_mail(&self.memory.resends, edited_at, now).cloned();
        if alerts.is_empty() && next.is_none() && deferred.is_none() {
            return sleep_until(self.judge_at).await;
        }
        if Instant::now() < self.send_at {
            return sleep_until(self.send_at.min(self.judge_at)).await;
        }
        if !alerts.is_empty() {
            self.refresh(channel, &shown, &alerts).await;
        } else if let Some(notice) = next {
            self.deliver(channel, &shown, notice).await;
        } else if let Some(deferred) = deferred {
            self.mail_again(channel, &shown, deferred).await;
        }
        self.store().await;
    }

    /// Tries a message of the outbox.
    async fn deliver(&mut self, channel: &Channel, shown: &pb::Channel, mut notice: Notice) {
        let is_repeated =
            matches!(shown.receiver, Some(Receiver::Alertmanager(_))) && !resends::is_open(&notice);
        if is_repeated && notice.kind() != Kind::Resolved {
            // The hour of a single alert begins with its delivery, however long it has waited.
            notice.unix_ms = self.notifier.now().0;
        }
        let delivery = self.send(channel, shown, std::slice::from_ref(&notice), None).await;
        self.settle(shown, &notice.id, &delivery.answer);
        let is_mail = matches!(shown.receiver, Some(Receiver::Mail(_)));
        let deferred = if is_mail { delivery.deferred() } else { Vec::new() };
        if delivery.answer.acceptance == Acceptance::Taken && (is_repeated || !deferred.is_empty()) {
            self.memory.dropped +=
                resends::add(&mut self.memory.resends, notice, deferred, self.notifier.now());
            outbox::fit(&mut self.memory);
        }
    }

    async fn refresh(&mut self, channel: &Channel, shown: &pb::Channel, alerts: &[Notice]) {
        let answer = self.send(channel, shown, alerts, None).await.answer;
        // Without an open incident, no later message may come to end the failure of the channel.
        if alerts.iter().any(resends::is_open) {
            self.settle(shown, "", &answer);
            if matches!(answer.acceptance, Acceptance::NotNow { .. } | Acceptance::TooMany { .. }) {
                return;
            }
        }
        self.refresh_at = Instant::now() + REFRESH_EVERY;
    }

    /// Upholds RESEND-1: a failure here neither delays the outbox nor makes the channel fail.
    async fn mail_again(&mut self, channel: &Channel, shown: &pb::Channel, resend: Resend) {
        let delivery = self.send(channel, shown, resend.notice.as_slice(), Some(&resend.to)).await;
        let now = self.notifier.now();
        let is_taken = delivery.answer.acceptance == Acceptance::Taken;
        if is_taken {
            self.memory.deliveries.get_or_insert_default().delivered_unix_ms = Some(now.0);
        }
        let deferred = if is_taken || !delivery.missed.is_empty() { delivery.deferred() } else { resend.to };
        resends::settle(&mut self.memory.resends, &resend.notice.unwrap_or_default().id, deferred, now);
    }

    /// Sends once, and records an error. The channel is still judged while a mail server takes minutes.
    async fn send(
        &mut self,
        channel: &Channel,
        shown: &pb::Channel,
        notices: &[Notice],
        only: Option<&[String]>,
    ) -> Delivery {
        let notifier = self.notifier.clone();
        let opened = match notifier.opened(channel) {
            Ok(opened) => opened,
            Err(unopened) => return Answer { words: unopened.to_string(), ..Answer::not_now("") }.into(),
        };
        let mut sending = Box::pin(notifier.send(&opened, notices, only));
        let delivery = loop {
            if let Ok(delivery) = timeout(SLOW_AFTER, &mut sending).await {
                break delivery;
            }
            self.judge(&channel.key.namespace, shown).await;
            outbox::fit(&mut self.memory);
            self.store().await;
        };
        if let Some(error) = delivery.error() {
            let deliveries = self.memory.deliveries.get_or_insert_default();
            deliveries.error = error;
            deliveries.error_unix_ms = Some(notifier.now().0);
        }
        delivery
    }

    /// An edit may be the fix of a failure, and a new receiver knows nothing of the open incidents.
    fn take_edit(&mut self, shown: &pb::Channel) {
        (self.send_at, self.refresh_at, self.backoff) = (Instant::now(), Instant::now(), BACKOFF.0);
        let pb::Channel { receiver, secret_version, .. } = shown.clone();
        let receiver = pb::Channel { receiver, secret_version, ..pb::Channel::default() }.encode_to_vec();
        let receiver = xxhash_rust::xxh3::xxh3_64(&receiver);
        if std::mem::replace(&mut self.memory.receiver, receiver) != receiver {
            let delivered = self.memory.incidents.iter_mut().filter(|it| it.delivered_unix_ms.is_some());
            delivered.for_each(|incident| incident.has_news = true);
            self.memory.deliveries.iter_mut().for_each(|deliveries| deliveries.failing_unix_ms = None);
        }
    }

    /// Stores the message at once: the next leader cannot find the outage, and a first judgement may take seconds.
    async fn report_outage(&mut self, namespace: &str, shown: &pb::Channel) {
        let watch = Watch { uid: self.id.0, namespace, shown, edited_at: self.edited_at };
        if self.notifier.report_outage(&mut self.memory, watch).await {
            outbox::fit(&mut self.memory);
            self.store().await;
        }
    }

    async fn judge(&mut self, namespace: &str, shown: &pb::Channel) {
        let watch = Watch { uid: self.id.0, namespace, shown, edited_at: self.edited_at };
        let _turn = self.turn.lock().await;
        self.notifier.judge(&mut self.memory, watch).await;
    }

    /// The alerts that Alertmanager has, if it is time to send them again.
    fn to_refresh(&self, shown: &pb::Channel) -> Vec<Notice> {
        let is_due =
            matches!(shown.receiver, Some(Receiver::Alertmanager(_))) && Instant::now() >= self.refresh_at;
        if !is_due {
            return Vec::new();
        }
        let repeated = self.memory.resends.iter().filter_map(|resend| resend.notice.clone());
        let delivered = self.memory.incidents.iter().filter(|it| it.delivered_unix_ms.is_some());
        repeated.chain(delivered.filter_map(|incident| incident.last.clone())).collect()
    }

    fn settle(&mut self, shown: &pb::Channel, id: &str, answer: &Answer) {
        let (channel, why) = (&shown.name, &answer.words);
        let was_failing = self.memory.deliveries.as_ref().is_some_and(|it| it.failing_unix_ms.is_some());
        outbox::settle(&mut self.memory, id, answer, self.notifier.now());
        let wait = match answer.acceptance {
            Acceptance::Taken | Acceptance::Refused => {
                self.backoff = BACKOFF.0;
                // Slack takes one message a second, PagerDuty two, and Teams four.
                let is_limited = matches!(
                    shown.receiver,
                    Some(Receiver::Slack(_) | Receiver::Teams(_) | Receiver::Pagerduty(_))
                );
                Duration::from_millis(if is_limited { 1000 } else { 50 })
            }
            Acceptance::NotNow { wait } | Acceptance::TooMany { wait } => {
                let longer = (2 * self.backoff).min(BACKOFF.1);
                wait.min(RETRY_AFTER_MAX).max(std::mem::replace(&mut self.backoff, longer))
            }
        };
        self.send_at = Instant::now() + wait;
        match (answer.acceptance == Acceptance::Taken, was_failing) {
            (false, false) => tracing::warn!(channel, id, why, "a channel did not deliver a message"),
            (true, true) => tracing::info!(channel, "a channel delivers again"),
            (false, true) | (true, false) => {}
        }
    }

    /// Stores the memory if it has changed (LINE-1). Returns false if that has failed.
    async fn store(&mut self) -> bool {
        let has_cursors = self.stored.cursor.is_some() && self.memory.cursor.is_some();
        let is_recent = self.stored_at.elapsed() < CURSOR_EVERY;
        let may_lag = has_cursors && is_recent;
        let cursor = if may_lag { &self.memory.cursor } else { &self.stored.cursor }.clone();
        let late_revision = if is_recent { self.memory.late_revision } else { self.stored.late_revision };
        if self.memory == (ChannelMemory { cursor, late_revision, ..self.stored.clone() }) {
            return true;
        }
        let amendment =
            Amendment { channel: self.id, memory: Some(self.memory.encode_to_vec().into()), secrets: None };
        let action = Action::AmendChannels(vec![amendment]);
        let command = Command { now: self.notifier.now(), request: None, note: None, action };
        let answer = self.notifier.replica().propose(&command).await;
        let is_stored = answer.is_ok_and(|(_, applied)| applied.outcome.is_ok());
        if is_stored {
            (self.stored, self.stored_at) = (self.memory.clone(), Instant::now());
        }
        is_stored
    }
}
