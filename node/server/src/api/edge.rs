//! The layer around every call: it adds a span, the caller's share, a deadline, forwarding to the leader,
//! the caller with its rights, and metrics.
//!
//! ```text
//!   call ──► span ──► share ──► deadline ──► forward ──► access ──► pace ──► services
//!     ◄── metrics and traces: one observation when the answer has ended, been refused or been given up ───────────┘
//! ```

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use arcstr::ArcStr;
use http::{HeaderMap, Request, Response};
use tokio::time::{Instant, timeout_at};
use tonic::body::Body;
use tonic::{Code, Status};
use tower::{Layer, Service};
use tracing::Instrument as _;

use super::allowance::{Allowance, Stocks};
use super::audit::AUDIT;
use super::body;
use super::failures::{Failure, Failures};
use super::forward::{Forward, FromLeader, caller_of, disbelieve, is_stale};
use super::methods::{self, Kind, Method, Needs, Place};
use super::older_clients::level_of_client;
use crate::access::{Caller, Guard, Purpose};
use crate::config::Limits;
use crate::errors::{ApiError, code_name};
use crate::leader::Leader;
use crate::level_guard::LevelGuard;
use crate::metrics::Metrics;
use crate::raft::{Loads, Reading};
use crate::shares::{self, Party};
use crate::traces::{CallSpan, Traces};
use crate::transport;

/// Wraps the services in the edge.
#[derive(Clone)]
pub(crate) struct Edge(Arc<EdgeState>);

impl std::fmt::Debug for Edge {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Edge")
    }
}

struct EdgeState {
    forward: Forward,
    guard: Guard,
    loads: Loads,
    level_guard: LevelGuard,
    metrics: Metrics,
    traces: Traces,
    failures: Failures,
    stocks: Arc<Stocks>,
    timeout_max: Duration,
    /// Hears of executors that are refused here.
    leader: OnceLock<Arc<Leader>>,
}

impl Edge {
    pub(super) fn new(
        forward: Forward,
        guard: Guard,
        (loads, level_guard): (Loads, LevelGuard),
        metrics: Metrics,
        traces: Traces,
        (limits, memory_bytes): (&Limits, u64),
    ) -> Self {
        let (stocks, timeout_max) =
            (Arc::new(Stocks::new(limits, memory_bytes)), limits.request_timeout_max.0);
        let failures = Failures::default();
        let leader = OnceLock::new();
        Self(Arc::new(EdgeState {
            forward,
            guard,
            loads,
            level_guard,
            metrics,
            traces,
            failures,
            stocks,
            timeout_max,
            leader,
        }))
    }

    /// Tells a leader of the executors that are refused before they reach it.
    pub(super) fn tell(&self, leader: Arc<Leader>) {
        self.0.leader.get_or_init(|| leader);
    }
}

impl<S> Layer<S> for Edge {
    type Service = EdgeService<S>;

    fn layer(&self, inner: S) -> EdgeService<S> {
        EdgeService { inner, shared: self.0.clone() }
    }
}

/// Services with the edge around them.
#[derive(Clone)]
pub(crate) struct EdgeService<S> {
    inner: S,
    shared: Arc<EdgeState>,
}

impl<S: std::fmt::Debug> std::fmt::Debug for EdgeService<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EdgeService").field("inner", &self.inner).finish_non_exhaustive()
    }
}

impl<S> EdgeService<S> {
    /// Judges a caller before its request is read, and returns what it may spend. The call itself judges again.
    pub(crate) async fn check_caller(
        &self,
        path: &str,
        headers: &HeaderMap,
        connection: Option<&transport::ConnectInfo>,
    ) -> Result<Allowance, Status> {
        let guard = &self.shared.guard;
        let judged = async {
            guard.check_connection(connection)?;
            guard.identify_patiently(headers, Purpose::Probe).await
        };
        let method = methods::find(path);
        let refusal = match judged.await {
            Ok(caller) => {
                connection.iter().for_each(|connection| connection.belongs_to(&caller.party()));
                return Ok(Allowance::new(&self.shared.stocks, method, caller.party()));
            }
            Err(refusal) => refusal,
        };
        let call = Call::new(method, self.shared.clone(), Party::Strangers);
        call.refuse(&refusal, connection.and_then(|connection| connection.address));
        Err(refusal.status())
    }
}

/// Calls of standard protocols that last for as long as their caller likes.
const UNIMPORTANT: [&str; 4] = [
    "/grpc.health.v1.Health/Check",
    "/grpc.health.v1.Health/Watch",
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
];

type Answer<E> = Pin<Box<dyn Future<Output = Result<Response<Body>, E>> + Send>>;

impl<S> Service<Request<Body>> for EdgeService<S>
where
    S: Service<Request<Body>, Response = Response<Body>> + Clone + Send + 'static,
    S::Future: Send + 'static,
    S::Error: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Answer<S::Error>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        // Call the service that was polled for readiness, and keep the clone for the next call.
        let next = self.inner.clone();
        let inner = std::mem::replace(&mut self.inner, next);
        let method = methods::find(request.uri().path());
        let span = tracing::info_span!("rpc", method = method.name());
        let guard = &self.shared.guard;
        if !guard.believes(request.extensions().get()) {
            disbelieve(request.headers_mut());
        }
        // This only chooses the share. The node that answers judges the caller.
        let purpose = if method.kind == Kind::Executor { Purpose::Session } else { Purpose::Probe };
        let is_taken = guard.check_connection(request.extensions().get()).is_ok();
        let caller = if is_taken { guard.identify(request.headers(), purpose).ok() } else { None };
        let party = caller.as_ref().map_or(Party::Strangers, Caller::party);
        // Strangers get no place on the threads that schedule. An executor whose token is so new that this node
        // does not know it dials again.
        let is_executor = method.kind == Kind::Executor && caller.is_some_and(|caller| caller.executes());
        // Mark the connection now: the next request on it depends on the mark. A probe that only watches the
        // health of the node, or a tool that reads the contract, keeps no other caller out (CONN-3).
        let connection = request.extensions().get::<transport::ConnectInfo>();
        let connection = if UNIMPORTANT.contains(&request.uri().path()) { None } else { connection };
        connection.iter().for_each(|connection| connection.belongs_to(&party));
        let on_connection = connection.and_then(|it| it.begin(is_executor));
        // The deadline counts from here, not from the first poll. Tonic's own timeout starts later, and would
        // answer CANCELLED.
        let call = Call::new(method, self.shared.clone(), party);
        let traces = method.is_of_callers().then_some(&self.shared.traces);
        let of_trace = traces.and_then(|it| it.open_call(request.headers_mut(), method.is_change));
        of_trace.iter().for_each(|span| _ = request.extensions_mut().insert(span.clone()));
        let call = Call { is_executor, of_trace, ..call };
        Box::pin(call.answer(inner, request, on_connection).instrument(span))
    }
}

struct Call {
    method: &'static Method,
    /// True if the caller is an executor that this node knows.
    is_executor: bool,
    started_at: Instant,
    /// Its span, if it is sent to the collector.
    of_trace: Option<CallSpan>,
    /// The name of the caller, once a node that answers knows it.
    caller: OnceLock<ArcStr>,
    allowance: Allowance,
    shared: Arc<EdgeState>,
}

/// A call in progress: it holds its place, and records one observation when it ends.
struct InProgress {
    call: Call,
    ended_with: Code,
    _place: shares::Place,
    _on_connection: Option<transport::Request>,
}

impl InProgress {
    fn new(call: Call, place: shares::Place, on_connection: Option<transport::Request>) -> Self {
        call.shared.metrics.rpcs_in_progress.inc();
        // CANCELLED is right unless `end` is called: then the caller went away.
        Self { call, ended_with: Code::Cancelled, _place: place, _on_connection: on_connection }
    }

    fn end(mut self, code: Code) {
        self.ended_with = code;
    }
}

impl Drop for InProgress {
    fn drop(&mut self) {
        self.call.shared.metrics.rpcs_in_progress.dec();
        self.call.observe(self.ended_with);
    }
}

impl Call {
    fn new(method: &'static Method, shared: Arc<EdgeState>, party: Party) -> Self {
        let (started_at, allowance) = (Instant::now(), Allowance::new(&shared.stocks, method, party));
        Self {
            method,
            is_executor: false,
            started_at,
            of_trace: None,
            caller: OnceLock::new(),
            allowance,
            shared,
        }
    }

    async fn answer<S>(
        self,
        inner: S,
        request: Request<Body>,
        on_connection: Option<transport::Request>,
    ) -> Result<Response<Body>, S::Error>
    where
        S: Service<Request<Body>, Response = Response<Body>>,
    {
        let place = match self.allowance.enter() {
            Ok(place) => place,
            Err(refusal) => {
                let refusal = ApiError::from(refusal).status();
                self.tell_failure(&refusal, caller_of(&request), None);
                self.observe(refusal.code());
                return Ok(refusal.into_http());
            }
        };
        let address = caller_of(&request);
        let in_progress = InProgress::new(self, place, on_connection);
        let call = &in_progress.call;
        let response = match call.method.kind {
            Kind::Stream | Kind::Executor => call.route(inner, request).await?,
            Kind::Call | Kind::Probe => {
                let deadline = call.started_at + call.limit(request.headers());
                let whole = async {
                    let (parts, body) = call.route(inner, request).await?.into_parts();
                    Ok(match call.allowance.answer(body).await {
                        Ok(body) => Response::from_parts(parts, body),
                        Err(failure) => failure.into_http(),
                    })
                };
                match timeout_at(deadline, whole).await {
                    Ok(response) => response?,
                    Err(_elapsed) => ApiError::DeadlineExceeded.status().into_http(),
                }
            }
        };
        let (parts, body) = response.into_parts();
        // An error without a body has its code in the headers. Every other answer has it in the trailers.
        let failure = Status::from_header_map(&parts.headers);
        let by_leader = parts.extensions.get::<FromLeader>();
        failure.iter().for_each(|status| in_progress.call.tell_failure(status, address, by_leader));
        let code = failure.map(|status| status.code());
        let body = body::observed(body, code, move |code| in_progress.end(code));
        Ok(Response::from_parts(parts, body))
    }

    async fn route<S>(&self, inner: S, request: Request<Body>) -> Result<Response<Body>, S::Error>
    where
        S: Service<Request<Body>, Response = Response<Body>>,
    {
        if let Err(refusal) = self.admit(request.headers(), request.extensions().get()).await {
            return Ok(self.refuse(&refusal, caller_of(&request)));
        }
        let here = match self.method.place {
            Place::Here => true,
            Place::Leader => false,
            Place::LeaderUnlessStale => is_stale(request.headers()),
        };
        if here {
            return self.answer_whole(inner, request).await;
        }
        // Wait less than the deadline, so that the answer can still say that nothing was done.
        let patience = self.limit(request.headers()) * 9 / 10;
        match self.shared.forward.find(request.headers(), patience).await {
            Ok(None) => self.answer_whole(inner, request).await,
            Ok(Some(leader)) => {
                self.shared.metrics.rpcs_forwarded.inc();
                Ok(self.shared.forward.pass(leader, request, self.method.kind).await)
            }
            Err(error) => Ok(error.status().into_http()),
        }
    }

    /// Answers a call here, unless it may read a state of an old level (LEVEL-1), or the empty one of a node that loads a
    /// snapshot (CKPT-5).
    async fn answer_whole<S>(&self, inner: S, request: Request<Body>) -> Result<Response<Body>, S::Error>
    where
        S: Service<Request<Body>, Response = Response<Body>>,
    {
        // A probe still answers, so that `belfry cluster status` shows the level.
        if self.method.needs != Needs::Nothing
            && self.method.kind != Kind::Probe
            && let Err(old) = self.shared.level_guard.check_patiently().await
        {
            return Ok(ApiError::OldLevel(old).status().into_http());
        }
        let refuse = |loading| Ok(ApiError::Loading(loading).status().into_http());
        let reading = (self.method.needs != Needs::Nothing).then(|| self.shared.loads.begin_read());
        let reading = match reading.transpose() {
            // A change may be done by its end, and then keeps its answer.
            Ok(_) if self.method.is_change => None,
            Ok(reading) => reading,
            Err(loading) => return refuse(loading),
        };
        let response = self.answer_here(inner, request).await?;
        reading.map_or(Ok(()), Reading::end).map_or_else(refuse, |()| Ok(response))
    }

    async fn answer_here<S>(
        &self,
        mut inner: S,
        mut request: Request<Body>,
    ) -> Result<Response<Body>, S::Error>
    where
        S: Service<Request<Body>, Response = Response<Body>>,
    {
        let address = caller_of(&request);
        if let Err(refusal) = self.judge(&mut request).await {
            return Ok(self.refuse(&refusal, address));
        }
        let (parts, body) = request.into_parts();
        let (body, received) = match self.allowance.receive(body).await {
            Ok(received) => received,
            Err(refusal) => return Ok(refusal.into_http()),
        };
        let work = inner.call(Request::from_parts(parts, body));
        let size = received.as_ref().map_or(0, |received| received.size);
        let response = match self.method.kind {
            Kind::Executor => work.await?,
            Kind::Call | Kind::Probe => self.allowance.pace(size, work).await?,
            Kind::Stream => self.allowance.pace(size, work).await?.map(|it| self.allowance.pace_stream(it)),
        };
        if let Some(status) = Status::from_header_map(response.headers())
            && status.code() == Code::PermissionDenied
        {
            self.report_refusal("NOT_ALLOWED", status.message(), address);
        }
        Ok(response)
    }

    fn refuse(&self, refusal: &ApiError, address: Option<IpAddr>) -> Response<Body> {
        let reason = match refusal {
            ApiError::Unknown(unknown) => Some(unknown.reason()),
            ApiError::Denied(_) => Some("NOT_ALLOWED"),
            _other => None,
        };
        if let (Kind::Executor, ApiError::Unknown(cause), Some(leader)) =
            (self.method.kind, refusal, self.shared.leader.get())
        {
            leader.note_unknown_executor(cause);
        }
        let status = refusal.status();
        if let Some(reason) = reason {
            self.report_refusal(reason, status.message(), address);
        }
        status.into_http()
    }

    /// Counts a refusal, and writes a log line about the first one of an address in a minute.
    fn report_refusal(&self, reason: &'static str, why: &str, address: Option<IpAddr>) {
        self.shared.metrics.count_refused(reason);
        if self.shared.guard.is_first_refusal(address) {
            let address = address.map(tracing::field::display);
            tracing::warn!(target: AUDIT, address, method = self.method.name(), reason, why, "refused");
        }
    }

    /// Refuses a call that no node would take.
    async fn admit(
        &self,
        headers: &HeaderMap,
        connection: Option<&transport::ConnectInfo>,
    ) -> Result<(), ApiError> {
        let guard = &self.shared.guard;
        if self.method.needs == Needs::Nothing {
            return Ok(());
        }
        guard.check_connection(connection)?;
        if self.method.kind == Kind::Executor && !self.is_executor {
            let caller = guard.identify_patiently(headers, Purpose::Session).await?;
            if caller.executes() {
                // The token has just become known.
                return Err(ApiError::DialAgain);
            }
        }
        Ok(())
    }

    /// Adds the caller to a request that is answered here (ACCESS-2).
    async fn judge(&self, request: &mut Request<Body>) -> Result<(), ApiError> {
        let guard = &self.shared.guard;
        let purpose = match self.method.kind {
            Kind::Call | Kind::Stream => Purpose::Call,
            Kind::Probe => Purpose::Probe,
            Kind::Executor => Purpose::Session,
        };
        let caller = match self.method.needs {
            Needs::Nothing => return Ok(()),
            Needs::Known | Needs::View | Needs::Run | Needs::Edit | Needs::Execute | Needs::Admin => {
                guard.identify_patiently(request.headers(), purpose).await?
            }
        };
        _ = self.caller.set(caller.name());
        if self.method.needs == Needs::Admin {
            caller.administers()?;
        }
        let level = level_of_client(request.headers(), self.method)?;
        let caller = caller.at(caller_of(request), self.method.name()).knowing(level);
        guard.note_stranger(&caller);
        request.extensions_mut().insert(caller);
        Ok(())
    }

    /// The time limit of a call: the one that the caller asks for, up to the configured maximum.
    fn limit(&self, headers: &HeaderMap) -> Duration {
        let asked = headers.get("grpc-timeout").and_then(|value| read_timeout(value.to_str().ok()?));
        let limit = asked.unwrap_or(self.shared.timeout_max).min(self.shared.timeout_max);
        // End shortly before tonic's own timeout, which would answer CANCELLED.
        limit.saturating_sub(Duration::from_millis(2))
    }

    /// Tells the log and the trace of a failure. The leader has logged those that came from it.
    fn tell_failure(&self, status: &Status, address: Option<IpAddr>, by_leader: Option<&FromLeader>) {
        if status.code() == Code::Ok {
            return;
        }
        self.of_trace.iter().for_each(|span| span.note_failure(status.message()));
        if by_leader.is_none() {
            self.shared.failures.log(&Failure {
                method: self.method,
                code: status.code(),
                why: status.message(),
                caller: self.caller.get().map(ArcStr::as_str).filter(|name| !name.is_empty()),
                address,
                taken: self.started_at.elapsed(),
                trace_id: self.of_trace.as_ref().map(CallSpan::trace_id),
            });
        }
    }

    fn observe(&self, code: Code) {
        if let Some(span) = &self.of_trace {
            let caller = self.caller.get().filter(|name| !name.is_empty());
            caller.iter().for_each(|name| span.note("belfry.caller", name));
            if code != Code::Ok {
                span.note("error.type", code_name(code));
            }
            span.end(self.method.path, code);
        }
        // The duration of a stream says nothing about latency.
        if matches!(self.method.kind, Kind::Call | Kind::Probe) {
            let code = code_name(code);
            self.shared.metrics.observe_rpc(self.method.name(), code, self.started_at.elapsed());
        }
    }
}

/// Reads `grpc-timeout`: at most eight digits and a unit.
fn read_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.is_empty() || digits.len() > 8 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let count: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(count * 3600),
        "M" => Duration::from_secs(count * 60),
        "S" => Duration::from_secs(count),
        "m" => Duration::from_millis(count),
        "u" => Duration::from_micros(count),
        "n" => Duration::from_nanos(count),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_read_as_grpc_writes_them() {
        for (text, expected) in [
            ("1H", Some(3_600_000)),
            ("2M", Some(120_000)),
            ("3S", Some(3000)),
            ("99999999m", Some(99_999_999)),
            ("5000u", Some(5)),
            ("6000000n", Some(6)),
            ("", None),
            ("S", None),
            ("5", None),
            ("123456789S", None),
            ("-5S", None),
            ("5é", None),
        ] {
            assert_eq!(read_timeout(text), expected.map(Duration::from_millis), "{text}");
        }
    }
}
