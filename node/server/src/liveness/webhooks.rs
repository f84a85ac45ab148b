//! Webhooks: events as signed requests, repeated until they are taken.
//!
//! While one node leads, each event is delivered at least once, unless its endpoint takes nothing for
//! `webhooks.retry_for`, or its queue is full. Both are counted and logged. A new leader repeats the events
//! of the last [`LOOK_BACK`], as far as its ledger has them, and reports all present
//! problems, because the former leader may not have sent them. An event has the same id each time, so that a
//! receiver can detect a repetition.
//!
//! These webhooks store nothing, because their configuration can differ between nodes, and they work below feature
//! level 7.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use belfry_core::command::ScheduleChange;
use belfry_core::{ScheduleId, State, UnixMillis};
use ring::hmac;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::Parts;
use super::board::{Transition, TransitionKind};
use super::delivery::{Delivery, Parcel};
use super::events::{self, Event};
use crate::config;
use crate::raft::{Change, ChangeCursor};
use crate::tasks::{Owner, RESTART_AFTER};
use crate::{names, outbound};

/// The time before its election from which a new leader repeats events.
const LOOK_BACK: Duration = Duration::from_secs(600);

/// Changes read at once.
const PART_MAX: usize = 512;

/// Pause while there are no new changes. A change of the board ends it.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Ids of sent events that are remembered, so that a run that changes again causes no second event.
const TOLD_MAX: usize = 65_536;

/// A secret that cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("cannot read the secret of a webhook (webhooks.endpoints, secret_file {path}): {source}")]
pub struct SecretError {
    path: String,
    source: std::io::Error,
}

/// Endpoints, with their secrets.
#[derive(Debug)]
pub struct Webhooks {
    endpoints: Vec<Endpoint>,
    config: config::Webhooks,
}

#[derive(Debug)]
struct Endpoint {
    url: Arc<str>,
    kinds: HashSet<String>,
    key: Option<hmac::Key>,
}

impl Webhooks {
    /// Reads the secrets of the endpoints.
    pub fn new(config: &config::Webhooks) -> Result<Self, SecretError> {
        let endpoint = |hook: &config::Webhook| {
            let path = &hook.secret_file;
            let key = match path.as_str() {
                "" => None,
                path => {
                    let secret = std::fs::read_to_string(path)
                        .map_err(|source| SecretError { path: path.to_owned(), source })?;
                    Some(hmac::Key::new(hmac::HMAC_SHA256, secret.trim().as_bytes()))
                }
            };
            Ok(Endpoint { url: hook.url.as_str().into(), kinds: hook.events.iter().cloned().collect(), key })
        };
        let endpoints = config.endpoints.iter().map(endpoint).collect::<Result<_, _>>()?;
        Ok(Self { endpoints, config: config.clone() })
    }

    /// Sends events whenever this node leads.
    pub(super) async fn run(
        &self,
        parts: Arc<Parts>,
        mut transitions: mpsc::Receiver<Transition>,
        owner: &Owner,
    ) {
        let client = if self.endpoints.is_empty() { None } else { outbound::client(self.config.timeout.0) };
        let Some(client) = client else {
            // Without endpoints, empty the channel of the board: a full one would count dropped events.
            while transitions.recv().await.is_some() {}
            return;
        };
        loop {
            if !parts.leads() {
                // LIVE-3. A new leader finds these changes on its own board.
                while transitions.try_recv().is_ok() {}
                sleep(LOOK_EVERY).await;
                continue;
            }
            self.reign(&parts, &client, &mut transitions, owner).await;
        }
    }

    /// Sends events until this node leads no more. Those that wait are dropped then,
    /// because the next leader looks back.
    async fn reign(
        &self,
        parts: &Parts,
        client: &reqwest::Client,
        transitions: &mut mpsc::Receiver<Transition>,
        owner: &Owner,
    ) {
        let mut queues = Vec::new();
        let mut deliveries = tokio::task::JoinSet::new();
        for endpoint in &self.endpoints {
            // The queue is bounded by the places, which events hold until they are over.
            let (queue, arriving) = mpsc::unbounded_channel();
            let delivery = Delivery {
                url: endpoint.url.clone(),
                key: endpoint.key.clone(),
                client: client.clone(),
                retry_for: self.config.retry_for.0,
                metrics: parts.metrics.clone(),
            };
            deliveries.spawn(owner.task("webhook delivery", delivery.run(arriving)));
            let places = Places::new(self.config.queue_max);
            queues.push(Queue { endpoint, places, queue });
        }
        let since = parts.clock.now().minus(LOOK_BACK);
        let mut teller = Teller { queues, told: SentIds::default(), since, parts };
        let mut cursor = parts.replica.changes().end();
        teller.look_back().await;
        for transition in parts.board.all(parts.clock.now()) {
            let event = events::of_transition(&transition, parts);
            match transition.kind {
                TransitionKind::Recovered => teller.tell_recent(event),
                // Report a present problem however old it is: there may have been no leader to report it.
                TransitionKind::Raised(_) | TransitionKind::Owes(_) => {
                    teller.tell(event);
                }
            }
        }
        while parts.leads() {
            let more = teller.look(&mut cursor);
            let rest = if more { Duration::ZERO } else { LOOK_EVERY };
            tokio::select! {
                Some(transition) = transitions.recv() => teller.tell(events::of_transition(&transition, parts)),
                () = sleep(rest) => {}
                // Begin anew, as the next leader would.
                Some(_) = deliveries.join_next() => return sleep(RESTART_AFTER).await,
            }
        }
        deliveries.shutdown().await;
    }
}

/// The queue of one endpoint.
struct Queue<'a> {
    endpoint: &'a Endpoint,
    /// Places for events that wait or are being sent.
    places: Places,
    queue: mpsc::UnboundedSender<Parcel>,
}

impl Queue<'_> {
    /// Puts an event into the queue; false if there is no place for it.
    fn take(&mut self, event: &Arc<Event>) -> bool {
        let namespace = event.names().1.map_or("", names::namespace_of);
        let Some(_place) = self.places.take(namespace) else { return false };
        self.queue.send(Parcel { event: event.clone(), _place }).is_ok()
    }
}

/// The places of a queue. One namespace may fill it. A reserve of the same size then takes the events of namespaces that
/// hold less than an equal share.
struct Places {
    max: usize,
    /// Each event holds a reference to the entry of its namespace.
    held: HashMap<String, Weak<()>>,
}

impl Places {
    fn new(max: usize) -> Self {
        Self { max, held: HashMap::new() }
    }

    /// Takes a place, which is free again once it is dropped.
    fn take(&mut self, namespace: &str) -> Option<Arc<()>> {
        self.held.retain(|_, held| held.strong_count() > 0);
        let all: usize = self.held.values().map(Weak::strong_count).sum();
        let own = self.held.get(namespace);
        let is_within_share = own.map_or(0, Weak::strong_count) * self.held.len() < self.max;
        if all >= self.max.saturating_mul(if is_within_share { 2 } else { 1 }) {
            return None;
        }
        let place = own.and_then(Weak::upgrade).unwrap_or_default();
        self.held.insert(namespace.to_owned(), Arc::downgrade(&place));
        Some(place)
    }
}

/// Turns changes into events and puts them into the queues.
struct Teller<'a> {
    queues: Vec<Queue<'a>>,
    told: SentIds,
    since: UnixMillis,
    parts: &'a Parts,
}

impl Teller<'_> {
    /// Reads a part of the changes. Returns true if there are more.
    fn look(&mut self, cursor: &mut ChangeCursor) -> bool {
        let log = self.parts.replica.changes();
        let part = match log.read(*cursor, PART_MAX) {
            Ok(part) => part,
            Err(gone) => {
                tracing::warn!(%gone, "webhooks fell behind: some events were not sent");
                self.parts.metrics.count_webhooks("dropped", 1);
                *cursor = log.end();
                return false;
            }
        };
        *cursor = part.next;
        self.tell_changes(part.changes.into_iter().map(|(_, change)| change));
        part.whole_up_to.is_some()
    }

    /// Sends the recent events of the ledger. The ring of changes is empty after a restart, and short in a storm.
    async fn look_back(&mut self) {
        let mut from = Some(ScheduleId::default());
        while let Some(first) = from {
            let changes;
            (changes, from) = self.parts.replica.read(|state| recent(state, first, self.since));
            self.tell_changes(changes);
            tokio::task::yield_now().await;
        }
    }

    fn tell_changes(&mut self, changes: impl IntoIterator<Item = Change>) {
        let mut slow = Vec::new();
        let found: Vec<_> = self.parts.replica.read(|state| {
            let event = |change| match change {
                Change::Run(id) => {
                    let run = state.run(id)?;
                    slow.extend(events::slow_run(state, run));
                    events::of_run(state, run)
                }
                Change::Schedule(id, _) => events::of_schedule(state.schedule(id)?),
                Change::Deleted(_) => None,
            };
            changes.into_iter().filter_map(event).collect()
        });
        for transition in slow {
            let event = events::of_transition(&transition, self.parts);
            // The sweep may have found it, and then follows it itself.
            if event.at >= self.since && !self.told.ids.contains(&event.id) {
                self.parts.board.take_past(transition.condition);
                self.tell(event);
            }
        }
        for event in found {
            self.tell_recent(event);
        }
    }

    /// Sends an event if it is so recent that the former leader may not have sent it.
    fn tell_recent(&mut self, event: Event) {
        if event.at >= self.since {
            self.tell(event);
        }
    }

    fn tell(&mut self, mut event: Event) {
        if !self.told.is_new(&event.id) {
            return;
        }
        let (run, schedule) = event.names();
        if let Some(url) = run.or(schedule).and_then(|name| self.parts.web.link(name)) {
            event.body["url"] = url.into();
        }
        let event = Arc::new(event);
        for queue in &mut self.queues {
            let kinds = &queue.endpoint.kinds;
            // A receiver that names no events may fail on one that it was not written for.
            let wanted = kinds.contains(event.kind) || (kinds.is_empty() && event.kind != names::WORK_OWED);
            if wanted && !queue.take(&event) {
                // LIVE-2
                self.parts.metrics.count_webhooks("dropped", 1);
                let (id, (run, schedule)) = (&event.id, event.names());
                tracing::warn!(id, run, schedule, "a webhook's queue is full: the event is dropped");
            }
        }
    }
}

/// The pauses and the ended runs of a slice of the schedules that may have had an event since a time, and the next
/// schedule to look at.
fn recent(state: &State, from: ScheduleId, since: UnixMillis) -> (Vec<Change>, Option<ScheduleId>) {
    let (mut changes, mut looked_at) = (Vec::new(), 0);
    for schedule in state.schedule_ids_from(from).filter_map(|id| state.schedule(id)) {
        if looked_at >= PART_MAX {
            return (changes, Some(schedule.id));
        }
        looked_at += 1;
        if schedule.pause.as_ref().is_some_and(|pause| pause.paused_at >= since) {
            changes.push(Change::Schedule(schedule.id, ScheduleChange::Changed));
        }
        let may_be_slow = schedule.definition.liveness.warn_after.is_some();
        if may_be_slow || schedule.counters.has_trouble() {
            let rows = state.rows(schedule.id).inspect(|_| looked_at += 1);
            let rows = rows.filter(|run| run.state.ended_at().is_some_and(|at| at >= since));
            changes.extend(rows.map(|run| Change::Run(run.id)));
        }
    }
    (changes, None)
}

/// The ids of sent events. The oldest are forgotten first.
#[derive(Default)]
struct SentIds {
    ids: HashSet<String>,
    order: VecDeque<String>,
}

impl SentIds {
    fn is_new(&mut self, id: &str) -> bool {
        if !self.ids.insert(id.to_owned()) {
            return false;
        }
        self.order.push_back(id.to_owned());
        if self.order.len() > TOLD_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.ids.remove(&oldest);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_told_once_and_ids_are_bounded() {
        let mut told = SentIds::default();
        assert!(told.is_new("a") && !told.is_new("a"));
        for number in 0..TOLD_MAX {
            told.is_new(&number.to_string());
        }
        assert_eq!(told.ids.len(), TOLD_MAX);
        assert!(told.is_new("a"), "it was forgotten");
    }

    #[test]
    fn a_queue_and_its_reserve_are_bounded() {
        let mut places = Places::new(12);
        let mut fill = |namespace| std::iter::from_fn(|| places.take(namespace)).collect::<Vec<_>>();
        let held = ["a", "b", "c", "d", "e"].map(&mut fill);
        assert_eq!(held.each_ref().map(Vec::len), [12, 6, 4, 2, 0]);
        drop(held);
        assert_eq!(fill("e").len(), 12);
    }
}
