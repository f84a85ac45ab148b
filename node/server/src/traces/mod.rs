//! Traces of runs and of API calls, sent to a collector by OTLP.
//!
//! ```text
//!   run backup   [scheduled time … end]
//!     wait       [scheduled time … begin]
//!     attempt 1  [begin … end]   ◄── parent of the spans of the user's own code
//! ```
//! The leader makes these spans from a run's row, when an attempt has ended. Each node makes those of the [calls] that
//! it gets.
//!
//! - TRACE-1: ids follow from the name of the run ([`TraceId`]). So nothing about traces is in the log, a new
//!   leader goes on with a trace, and every node decides alike which runs are sampled.
//! - TRACE-2: traces hold nothing up. Spans that find the queue full are dropped and counted. Calls fill half of it at
//!   most, so that they cannot crowd out runs.

mod calls;
mod export;
mod ids;
pub(crate) mod otlp;
mod spans;

use std::sync::Arc;

use belfry_core::{Run, RunId, ScheduleKey, State, UnixMillis};
use belfry_proto::v1 as pb;
use tokio::sync::mpsc;

pub(crate) use self::calls::CallSpan;
pub use self::export::{Exporter, HeadersError};
pub use self::ids::TraceId;
use self::otlp::{KeyValue, Span, attribute};
use crate::config::{Collector, Config};
use crate::metrics::Metrics;

/// Runs and calls whose spans wait to be sent. Each takes about a kilobyte.
const QUEUE_MAX: usize = 4096;

/// Makes the spans of runs, and queues them for the collector. Clones share the queue.
#[derive(Clone, Debug, Default)]
pub struct Traces(Option<Arc<Queue>>);

#[derive(Debug)]
struct Queue {
    sample: f64,
    spans: mpsc::Sender<Vec<Span>>,
    metrics: Metrics,
}

impl Traces {
    /// Opens the queue, and gives the exporter that empties it. Without a collector traces are off.
    pub fn open(
        config: &Config,
        node_id: u64,
        metrics: &Metrics,
    ) -> Result<(Self, Option<Exporter>), HeadersError> {
        let Config { traces: config, otel, .. } = config;
        let target = match otel {
            _ if !config.endpoint.is_empty() => Collector::at(&config.endpoint),
            Some(Ok(collector)) => collector.clone(),
            Some(Err(why)) => {
                tracing::warn!("this node sends no traces: {why}");
                return Ok((Self::default(), None));
            }
            None => return Ok((Self::default(), None)),
        };
        tracing::info!(to = target.named_by, sample = config.sample, "this node sends traces");
        let (spans, arriving) = mpsc::channel(QUEUE_MAX);
        let exporter = Exporter::new(target, &config.headers_file, node_id, arriving, metrics.clone())?;
        let queue = Queue { sample: config.sample, spans, metrics: metrics.clone() };
        Ok((Self(Some(Arc::new(queue))), Some(exporter)))
    }

    /// The trace of a run with its own key. `None` if none is sent for it.
    pub fn id_of(&self, run: &Run, own_key: &str) -> Option<TraceId> {
        let queue = self.0.as_ref()?;
        let id = TraceId::of(own_key);
        spans::are_sent(run, id, queue.sample).then_some(id)
    }

    /// Gives each grant the header `traceparent` of its attempt. It stays empty if traces are off.
    pub(crate) fn set_parents<'a>(&self, state: &State, grants: impl Iterator<Item = &'a mut pb::Grant>) {
        let Some(queue) = &self.0 else { return };
        for grant in grants {
            let run = state.run(RunId(grant.run_id));
            let own = run
                .and_then(|run| Some(belfry_diagnosis::names::own_key(state.schedule(run.schedule)?, run)));
            let id = TraceId::of(own.as_ref().unwrap_or(&grant.idempotency_key));
            let is_sent = run.is_some_and(|run| spans::are_sent(run, id, queue.sample));
            // A second attempt follows a failed one, and such a run is always sent.
            grant.trace_parent = id.parent(grant.attempt, is_sent || grant.attempt > 1);
        }
    }

    /// Reports whether this node sends traces.
    pub(crate) fn are_on(&self) -> bool {
        self.0.is_some()
    }

    /// Makes the spans of runs with an attempt that ended at the given time.
    pub(crate) fn spans(&self, state: &State, ended: &[(&Run, UnixMillis)]) -> Vec<EndedSpans> {
        let Some(queue) = &self.0 else { return Vec::new() };
        let ended = ended.iter().filter_map(|(run, at)| spans::of(state, run, *at, queue.sample));
        ended.map(EndedSpans).collect()
    }

    /// Queues spans (TRACE-2).
    pub(crate) fn send(&self, ended: Vec<EndedSpans>) {
        let Some(queue) = &self.0 else { return };
        ended.into_iter().for_each(|EndedSpans(spans)| queue.send(spans));
    }
}

impl Queue {
    fn send(&self, spans: Vec<Span>) {
        let count = spans.len() as u64;
        if self.spans.try_send(spans).is_err() {
            self.metrics.count_spans("dropped", count);
        }
    }

    fn send_call(&self, span: Span) {
        if self.spans.capacity() > QUEUE_MAX / 2 {
            self.send(vec![span]);
        } else {
            self.metrics.count_spans("dropped", 1);
        }
    }
}

/// The attributes by which the runs of a schedule and its changes are found together.
fn of_schedule(key: &ScheduleKey, generation: u64) -> [KeyValue; 3] {
    [
        attribute("belfry.namespace", key.namespace.as_str()),
        attribute("belfry.schedule", key.name.as_str()),
        attribute("belfry.generation", i64::try_from(generation).unwrap_or(i64::MAX)),
    ]
}

/// The spans of a run with an attempt that ended.
#[derive(Debug)]
pub(crate) struct EndedSpans(Vec<Span>);
