//! Delivers events to one endpoint.
//!
//! - DELIVERY-1: each event has tries of its own. A refused event waits for its next try and delays no other.
//! - DELIVERY-2: an event that was never tried goes before those that are tried again.
//! - DELIVERY-3: at most [`AT_ONCE_MAX`] requests are under way. An endpoint that answers 429 gets none until
//!   the time it names, or for [`BACKOFF_CAP`] at most.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ring::hmac;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::events::Event;
use crate::metrics::Metrics;
use crate::outbound::post::{Acceptance, Answer, Post};

/// Requests under way to one endpoint. One slow answer leaves room for others, and a
/// small receiver is not flooded.
const AT_ONCE_MAX: usize = 4;

/// First wait between two tries of an event. It doubles each time.
const BACKOFF_FIRST: Duration = Duration::from_secs(1);
/// Longest wait between two tries of an event.
const BACKOFF_CAP: Duration = Duration::from_secs(300);

/// An event for one endpoint.
pub(super) struct Parcel {
    pub(super) event: Arc<Event>,
    /// A place in the queue of the endpoint. It is free again once the parcel is dropped.
    pub(super) _place: Arc<()>,
}

/// An endpoint, and the means to reach it.
#[derive(Clone)]
pub(super) struct Delivery {
    pub(super) url: Arc<str>,
    pub(super) key: Option<hmac::Key>,
    pub(super) client: reqwest::Client,
    pub(super) retry_for: Duration,
    pub(super) metrics: Metrics,
}

impl Delivery {
    /// Delivers events until the queue is closed.
    pub(super) async fn run(self, mut arriving: mpsc::UnboundedReceiver<Parcel>) {
        let mut line = Line::new(self.retry_for);
        let mut under_way = JoinSet::new();
        loop {
            while under_way.len() < AT_ONCE_MAX
                && let Some(waiting) = line.next(Instant::now())
            {
                let delivery = self.clone();
                under_way.spawn(async move {
                    let Event { id, kind, body, .. } = &*waiting.parcel.event;
                    let (url, key) = (&*delivery.url, delivery.key.as_ref());
                    let post = Post { url, body, event: Some((kind, id)), key };
                    let answer = post.send(&delivery.client).await;
                    (waiting, answer)
                });
            }
            let wake = if under_way.len() < AT_ONCE_MAX { line.wakes_at() } else { None };
            tokio::select! {
                parcel = arriving.recv() => match parcel {
                    Some(parcel) => line.join(parcel, Instant::now()),
                    None => return,
                },
                Some(Ok((waiting, answer))) = under_way.join_next() => self.settle(&mut line, waiting, answer),
                () = sleep_until(wake.unwrap_or_else(Instant::now)), if wake.is_some() => {}
            }
        }
    }

    fn settle(&self, line: &mut Line, waiting: QueuedEvent, answer: Answer) {
        let event = waiting.parcel.event.clone();
        let (id, (run, schedule)) = (&event.id, event.names());
        let Answer { acceptance, words: why } = answer;
        let is_kept = match acceptance {
            Acceptance::Taken => return self.metrics.count_webhooks("delivered", 1),
            Acceptance::Refused => false,
            Acceptance::NotNow { wait } => {
                tracing::debug!(id, run, schedule, why, "a webhook did not accept an event: retrying");
                line.put_back(waiting, wait, Instant::now())
            }
            Acceptance::TooMany { wait } => {
                tracing::debug!(id, run, schedule, ?wait, "a webhook wants fewer requests");
                line.rest(wait, Instant::now());
                line.put_back(waiting, wait, Instant::now())
            }
        };
        if !is_kept {
            self.metrics.count_webhooks("failed", 1);
            tracing::warn!(id, run, schedule, why, "a webhook did not accept an event: giving up");
        }
    }
}

/// An event that waits for a try.
struct QueuedEvent {
    parcel: Parcel,
    arrived_at: Instant,
    /// The wait after the next try.
    backoff: Duration,
}

/// The events that wait for one endpoint.
struct Line {
    retry_for: Duration,
    fresh: VecDeque<QueuedEvent>,
    /// Events to try again, by the time of the next try.
    again: BTreeMap<(Instant, u64), QueuedEvent>,
    /// Distinguishes events that are tried again at the same time.
    count: u64,
    /// The endpoint wants no requests before this time.
    rests_until: Option<Instant>,
}

impl Line {
    fn new(retry_for: Duration) -> Self {
        Self { retry_for, fresh: VecDeque::new(), again: BTreeMap::new(), count: 0, rests_until: None }
    }

    fn join(&mut self, parcel: Parcel, now: Instant) {
        self.fresh.push_back(QueuedEvent { parcel, arrived_at: now, backoff: BACKOFF_FIRST });
    }

    /// The event to try now (DELIVERY-2).
    fn next(&mut self, now: Instant) -> Option<QueuedEvent> {
        if self.rests_until.is_some_and(|until| until > now) {
            return None;
        }
        self.fresh.pop_front().or_else(|| {
            let first = self.again.first_entry()?;
            (first.key().0 <= now).then(|| first.remove())
        })
    }

    /// The time of the next possible try, if it depends on time alone.
    fn wakes_at(&self) -> Option<Instant> {
        let next = self.again.keys().next().map(|(at, _)| *at);
        match self.rests_until {
            Some(until) if !self.fresh.is_empty() => Some(until),
            Some(until) => next.map(|next| next.max(until)),
            None => next,
        }
    }

    /// Lets an event wait for its next try. Returns false if its time is over by then. The endpoint may ask
    /// for a longer `wait`, and gets [`BACKOFF_CAP`] at most. An event has a last try at the end of its
    /// time, whatever the endpoint asks for.
    fn put_back(&mut self, waiting: QueuedEvent, wait: Duration, now: Instant) -> bool {
        let left = self.retry_for.saturating_sub(now.duration_since(waiting.arrived_at));
        if waiting.backoff > left {
            return false;
        }
        let wait = wait.min(BACKOFF_CAP).min(left).max(waiting.backoff);
        let backoff = (waiting.backoff * 2).min(BACKOFF_CAP);
        self.count += 1;
        self.again.insert((now + wait, self.count), QueuedEvent { backoff, ..waiting });
        true
    }

    /// Sends no requests for a while (DELIVERY-3). The limit keeps one answer from
    /// silencing the endpoint for long.
    fn rest(&mut self, wait: Duration, now: Instant) {
        self.rests_until = Some(now + wait.clamp(BACKOFF_FIRST, BACKOFF_CAP));
    }
}

#[cfg(test)]
mod tests {
    use belfry_core::UnixMillis;

    use super::*;

    fn parcel(id: &str) -> Parcel {
        let event = Event { id: id.into(), kind: "x", at: UnixMillis(0), body: serde_json::Value::Null };
        Parcel { event: Arc::new(event), _place: Arc::default() }
    }

    /// DELIVERY-1, DELIVERY-2, DELIVERY-3.
    #[test]
    fn what_is_refused_steps_back_and_ends() {
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let mut line = Line::new(10 * second);
        let id = |waiting: Option<QueuedEvent>| waiting.map(|waiting| waiting.parcel.event.id.clone());
        line.join(parcel("poison"), start);
        line.join(parcel("fine"), start);
        let poison = line.next(start).unwrap();
        assert!(line.put_back(poison, Duration::ZERO, start));
        assert_eq!(id(line.next(start)).as_deref(), Some("fine"));
        assert!(line.next(start).is_none());
        assert_eq!(line.wakes_at(), Some(start + second));
        line.join(parcel("new"), start);
        assert_eq!(id(line.next(start + second)).as_deref(), Some("new"));
        let poison = line.next(start + second).unwrap();
        assert_eq!(poison.backoff, 2 * second);
        // The endpoint's own wait counts if it is longer.
        assert!(line.put_back(poison, 5 * second, start + second));
        assert_eq!(line.wakes_at(), Some(start + 6 * second));
        let poison = line.next(start + 6 * second).unwrap();
        assert!(line.put_back(poison, Duration::MAX, start + 6 * second));
        let poison = line.next(start + 10 * second).expect("it has a last try at the end of its time");
        assert!(!line.put_back(poison, Duration::ZERO, start + 10 * second), "its time is over");

        let mut patient = Line::new(BACKOFF_CAP * 3);
        patient.join(parcel("told to come back in a year"), start);
        let told = patient.next(start).unwrap();
        assert!(patient.put_back(told, 365 * 24 * 3600 * second, start));
        assert_eq!(patient.wakes_at(), Some(start + BACKOFF_CAP));

        line.join(parcel("late"), start);
        line.rest(3 * second, start);
        assert!(line.next(start + 2 * second).is_none());
        assert_eq!(line.wakes_at(), Some(start + 3 * second));
        assert!(line.next(start + 3 * second).is_some());
    }
}
