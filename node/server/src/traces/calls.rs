//! Spans of API calls.
//!
//! ```text
//!   your program ──► call at a follower ──► call at the leader ─ ─ link ─ ─► run
//! ```

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use belfry_core::ScheduleKey;
use http::{HeaderMap, HeaderValue};
use tonic::Code;

use super::ids::{TraceId, TraceParent};
use super::otlp::{KeyValue, Link, Span, SpanKind, Status, StatusCode, attribute};
use super::{Queue, Traces, of_schedule};
use crate::random;

/// The header with the place of a caller in its trace.
const TRACEPARENT: &str = "traceparent";

/// The span of a call that is under way. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct CallSpan(Arc<Open>);

#[derive(Debug)]
struct Open {
    queue: Arc<Queue>,
    own: TraceParent,
    /// The span of the caller.
    parent: Option<TraceParent>,
    began_at: SystemTime,
    notes: Mutex<Notes>,
}

#[derive(Debug, Default)]
struct Notes {
    attributes: Vec<KeyValue>,
    links: Vec<Link>,
    failure: String,
}

impl Traces {
    /// Opens the span of a call, if the call is sampled. The caller decides that by its header `traceparent`. Without
    /// one, changes are sampled like runs, and reads are not.
    ///
    /// The header then names this span, so that the leader goes on with the trace and with the decision.
    pub(crate) fn open_call(&self, headers: &mut HeaderMap, is_change: bool) -> Option<CallSpan> {
        let queue = self.0.as_ref()?;
        let parent = headers.get(TRACEPARENT).and_then(|header| TraceParent::read(header.to_str().ok()?));
        let own = match &parent {
            Some(parent) if parent.is_sampled() => parent.below(random::number()),
            None if is_change => TraceParent::first(random::number(), random::number(), queue.sample),
            Some(_) | None => return None,
        };
        let header = HeaderValue::try_from(own.to_string()).expect("digits and dashes are plain");
        headers.insert(TRACEPARENT, header);
        own.is_sampled().then(|| {
            let (queue, began_at) = (queue.clone(), SystemTime::now());
            CallSpan(Arc::new(Open { queue, own, parent, began_at, notes: Mutex::default() }))
        })
    }
}

impl CallSpan {
    /// The span of a request that came through the edge.
    pub(crate) fn of<T>(request: &tonic::Request<T>) -> Option<Self> {
        request.extensions().get::<Self>().cloned()
    }

    /// The trace of the call.
    pub(crate) fn trace_id(&self) -> TraceId {
        self.0.own.trace
    }

    /// Adds an attribute.
    pub(crate) fn note(&self, key: &str, value: &str) {
        self.notes().attributes.push(attribute(key, value));
    }

    /// Names the schedule that the call made or changed. The spans of its runs have the same attributes.
    pub(crate) fn note_schedule(&self, key: &ScheduleKey, generation: u64) {
        self.notes().attributes.extend(of_schedule(key, generation));
    }

    /// Links to the trace of the run that the call made.
    pub(crate) fn link_to_run(&self, run: &belfry_proto::v1::Run) {
        let (name, trace) = (run.name.as_str(), TraceId::of(&belfry_diagnosis::names::own_key_of(run)));
        let mut notes = self.notes();
        notes.attributes.push(attribute("belfry.run", name));
        notes.links.push(Link { trace_id: trace.bytes(), span_id: trace.span("run", 0).to_vec() });
    }

    /// Notes why the call failed.
    pub(crate) fn note_failure(&self, why: &str) {
        self.notes().failure = why.to_owned();
    }

    /// Ends the span, and queues it. `path` is that of the method.
    pub(crate) fn end(&self, path: &str, code: Code) {
        // Strangers must not fill the collector.
        if code != Code::Unauthenticated {
            self.0.queue.send_call(self.span(path, code, SystemTime::now()));
        }
    }

    fn span(&self, path: &str, code: Code, ended_at: SystemTime) -> Span {
        let Open { own, parent, began_at, .. } = &*self.0;
        let Notes { attributes, links, failure } = std::mem::take(&mut *self.notes());
        let name = path.trim_start_matches('/');
        let (service, method) = name.split_once('/').unwrap_or(("", name));
        let mut span = Span {
            trace_id: own.trace.bytes(),
            span_id: own.span_id(),
            parent_span_id: parent.as_ref().map_or_else(Vec::new, TraceParent::span_id),
            name: name.to_owned(),
            kind: SpanKind::Server.into(),
            start_time_unix_nano: nanos(*began_at),
            end_time_unix_nano: nanos(ended_at.max(*began_at)),
            attributes,
            links,
            status: None,
        };
        span.attributes.extend([
            attribute("rpc.system", "grpc"),
            attribute("rpc.service", service),
            attribute("rpc.method", method),
            attribute("rpc.grpc.status_code", i64::from(i32::from(code))),
        ]);
        if is_fault(code) {
            span.status = Some(Status { message: failure, code: StatusCode::Error.into() });
        } else if !failure.is_empty() {
            span.attributes.push(attribute("belfry.refusal", failure));
        }
        span
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.0.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reports whether a call failed by the fault of the server. OpenTelemetry has this list: other codes are no errors of a
/// server's span.
fn is_fault(code: Code) -> bool {
    match code {
        Code::Unknown
        | Code::DeadlineExceeded
        | Code::Unimplemented
        | Code::Internal
        | Code::Unavailable
        | Code::DataLoss => true,
        Code::Ok
        | Code::Cancelled
        | Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::ResourceExhausted
        | Code::FailedPrecondition
        | Code::Aborted
        | Code::OutOfRange
        | Code::Unauthenticated => false,
    }
}

fn nanos(at: SystemTime) -> u64 {
    let since = at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config;
    use crate::metrics::Metrics;

    const CALLER: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7";

    fn traces(sample: f64) -> Traces {
        let traces =
            config::Traces { endpoint: "http://127.0.0.1:1".to_owned(), sample, ..Default::default() };
        Traces::open(&config::Config { traces, ..Default::default() }, 1, &Metrics::new()).unwrap().0
    }

    fn headers(traceparent: &str) -> HeaderMap {
        let header = |text: &str| (http::HeaderName::from_static(TRACEPARENT), text.parse().unwrap());
        Some(traceparent).filter(|text| !text.is_empty()).map(header).into_iter().collect()
    }

    /// Asks whether a call is sampled at its first node, and at the leader to which that node passes it on.
    fn sampled(sample: f64, traceparent: &str, is_change: bool) -> (bool, bool) {
        let (traces, mut headers) = (traces(sample), headers(traceparent));
        let first = traces.open_call(&mut headers, is_change).is_some();
        (first, traces.open_call(&mut headers, is_change).is_some())
    }

    #[test]
    fn the_caller_decides_and_without_it_only_changes_are_sampled() {
        let (yes, no) = ((true, true), (false, false));
        for is_change in [false, true] {
            assert_eq!(sampled(0.0, &format!("{CALLER}-01"), is_change), yes);
            assert_eq!(sampled(1.0, &format!("{CALLER}-00"), is_change), no);
        }
        assert_eq!(sampled(1.0, "", true), yes);
        assert_eq!(sampled(1.0, "", false), no);
        assert_eq!(sampled(0.0, "", true), no);
        for _ in 0..64 {
            let (first, second) = sampled(0.5, "", true);
            assert_eq!(first, second, "the leader decides like the first node");
        }
    }

    #[test]
    fn the_leader_goes_on_with_the_trace() {
        let (traces, mut headers) = (traces(0.0), headers(&format!("{CALLER}-01")));
        let [follower, leader] = [(), ()].map(|()| {
            let span = traces.open_call(&mut headers, true).expect("the caller is sampled");
            span.span("/belfry.v1.RunService/RepeatRun", Code::Ok, SystemTime::now())
        });
        assert_eq!(follower.parent_span_id, 0x00f0_67aa_0ba9_02b7_u64.to_be_bytes());
        assert_eq!(leader.parent_span_id, follower.span_id);
        assert_eq!(leader.trace_id, follower.trace_id);
        assert_eq!(leader.name, "belfry.v1.RunService/RepeatRun");
    }

    #[test]
    fn only_faults_of_the_server_are_errors() {
        let span = |code| {
            let span = traces(1.0).open_call(&mut headers(""), true).expect("all are sampled");
            span.note_failure("why");
            span.span("/s/m", code, SystemTime::now())
        };
        assert_eq!(span(Code::Unavailable).status.map(|status| status.message).as_deref(), Some("why"));
        let refused = span(Code::NotFound);
        assert_eq!(refused.status, None);
        assert!(refused.attributes.contains(&attribute("belfry.refusal", "why")));
    }
}
