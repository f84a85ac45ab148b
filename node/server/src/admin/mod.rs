//! HTTP for the operators of a node: is it alive, is it ready, and its metrics.
//!
//! - ADMIN-1: `/healthz` never depends on a quorum. Restarting a node because the others are away
//!   makes things worse.
//! - ADMIN-2: `/readyz` does depend on one. Only a node that knows a leader and has caught up should get
//!   traffic, and a rolling deploy stops the next node only when this one is ready.
//! - ADMIN-3: a connection carries one request. It has [`HEAD_TIMEOUT`] for the head and [`REQUEST_TIMEOUT`]
//!   for all of it. So silent clients do not hold all of [`CONNECTIONS_MAX`] for long.

mod attention;
mod readiness;

pub use attention::Attention;
pub use readiness::{NotReady, Readiness};

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use belfry_core::UnixMillis;
use belfry_core::retention::Retention;
use futures_util::StreamExt as _;
use http::Request;
use hyper::body::Incoming as IncomingBody;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use crate::clock::{Clock as _, GuardedClock};
use crate::liveness::{Board, Totals};
use crate::metrics::{Format, Metrics, Sample};
use crate::process::{DiskRoom, ProcessUsage};
use crate::raft::{LATENCY_BOUNDS_US, LatencyCounts, MemberStatus, Replica, Role};
use crate::transport::{Accepted, Incoming};

const INDEX: &str = "\
belfry node

/healthz   200 while the process serves
/readyz    200 while a leader is known and this node has caught up; else 503 and why
/metrics   Prometheus text
/liveness  schedules that do not do what they should, as JSON
";

/// The sources of the admin port's answers.
#[derive(Clone, Debug)]
pub struct AdminParts {
    /// Tells whether this node should get traffic.
    pub ready: Arc<Readiness>,
    /// Consensus and the state.
    pub replica: Replica,
    /// The counters of this node.
    pub metrics: Metrics,
    /// The liveness of schedules.
    pub board: Board,
    /// Sums over the schedules.
    pub totals: Totals,
    /// The counts of causes.
    pub attention: Attention,
    /// This node's clock.
    pub clock: Arc<GuardedClock>,
    /// The data folder. The metrics show the free room on its disk.
    pub data: PathBuf,
    /// The limits of the ledger.
    pub retention: Retention,
    /// True if `/liveness` names schedules and runs.
    pub lists_schedules: bool,
}

/// Longest time for one request with its answer. A scrape over a slow link takes seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest time until the head of a request has arrived. It has a few hundred bytes, which a client sends as
/// soon as it is connected.
const HEAD_TIMEOUT: Duration = Duration::from_secs(2);
/// The most connections served at once: some probes, and several scrapes. Further ones wait.
const CONNECTIONS_MAX: usize = 64;

/// Serves the admin port until `stop` is cancelled, and then until the last request has its answer.
pub async fn serve(incoming: Incoming, parts: AdminParts, stop: CancellationToken) {
    serve_router(incoming, router(Arc::new(parts)), stop).await;
}

/// Serves probes and scrapes, with the limits of ADMIN-3. Executors have such a port, too.
pub async fn serve_router(incoming: Incoming, router: Router, stop: CancellationToken) {
    let mut incoming = incoming.into_stream();
    // The connections end with this future.
    let mut connections = JoinSet::new();
    loop {
        let next = async {
            while connections.len() >= CONNECTIONS_MAX {
                connections.join_next().await;
            }
            incoming.next().await
        };
        let Some(Some(accepted)) = stop.run_until_cancelled(next).await else { break };
        match accepted {
            Ok(stream) => _ = connections.spawn(timeout(REQUEST_TIMEOUT, answer(stream, router.clone()))),
            Err(error) => tracing::debug!(%error, "a connection was not accepted"),
        }
        while connections.try_join_next().is_some() {}
    }
    drop(incoming);
    while connections.join_next().await.is_some() {}
}

/// Serves the one request of a connection (ADMIN-3).
async fn answer(stream: Accepted, router: Router) {
    let serve =
        service_fn(move |request: Request<IncomingBody>| router.clone().oneshot(request.map(Body::new)));
    let mut http = http1::Builder::new();
    http.keep_alive(false).timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT);
    let served = http.serve_connection(TokioIo::new(stream), serve).await;
    if let Err(error) = served {
        tracing::debug!(%error, "a connection to the admin port broke");
    }
}

fn router(admin: Arc<AdminParts>) -> Router {
    Router::new()
        .route("/", get(|| async { INDEX }))
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics_text))
        .route("/liveness", get(liveness))
        .with_state(admin)
}

async fn readyz(State(admin): State<Arc<AdminParts>>) -> Response {
    match admin.ready.check() {
        Ok(()) => "ready\n".into_response(),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {why}\n")).into_response(),
    }
}

async fn metrics_text(State(admin): State<Arc<AdminParts>>, headers: HeaderMap) -> Response {
    let accept: Vec<_> = headers.get_all(header::ACCEPT).iter().filter_map(|it| it.to_str().ok()).collect();
    let format = Format::of(&accept.join(","));
    let text = admin.metrics.encode(&sample(&admin), format);
    ([(header::CONTENT_TYPE, format.content_type())], text).into_response()
}

async fn liveness(State(admin): State<Arc<AdminParts>>) -> Response {
    let mut document = admin.board.document();
    if !admin.lists_schedules {
        let fields = document.as_object_mut().into_iter().flat_map(|fields| fields.values_mut());
        fields.filter_map(serde_json::Value::as_array_mut).for_each(Vec::clear);
    }
    ([(header::CONTENT_TYPE, "application/json")], document.to_string() + "\n").into_response()
}

/// The figures of a node, for a scrape.
fn sample(parts: &AdminParts) -> Sample {
    let AdminParts { replica, board, totals, clock, data, .. } = parts;
    let raft = replica.status();
    let (schedules, runs, first_due, saved_at) = replica.read(|state| {
        let first_due = state.due().all().next().map(|(at, _)| at);
        (
            state.schedule_count(),
            state.census().iter().collect(),
            first_due,
            state.recovery().snapshot_saved_at,
        )
    });
    let (totals, now) = (totals.read(), clock.now());
    let age = |since: UnixMillis| now.since(since).as_secs_f64();
    let round_trip = |member: &MemberStatus| Some((member.id.to_string(), member.round_trip?.as_secs_f64()));
    Sample {
        term: raft.term,
        is_leader: raft.role == Role::Leader,
        has_leader: raft.leader.is_some(),
        last_log_index: raft.last_log_index,
        checkpoint_index: raft.checkpoint_index,
        purged_index: raft.purged_index,
        committed_index: raft.committed_index,
        applied_index: raft.applied_index,
        log_appended_bytes: raft.log_appended_bytes,
        process: ProcessUsage::read(),
        disk: DiskRoom::read(data),
        schedules: schedules as u64,
        runs,
        rows_max: replica.read(|state| parts.retention.rows_within_memory(state)) as u64,
        ledger_behind_seconds: first_due.map_or(0.0, age),
        oldest_waiting_seconds: totals.waiting_since.into_iter().map(|(pool, at)| (pool, age(at))).collect(),
        schedules_by_state: vec![("active", totals.active), ("paused", totals.paused), ("idle", totals.idle)],
        round_trip_seconds: raft.members.iter().filter_map(round_trip).collect(),
        liveness: board.namespaces(),
        owing: board.owing(),
        attention: if raft.role == Role::Leader { parts.attention.read() } else { Default::default() },
        selected: totals.selected,
        clock_ahead_seconds: clock.ahead_ms().map(|ahead| ahead as f64 / 1e3),
        snapshot_saved_seconds: saved_at.map(|at| at.0 as f64 / 1e3),
        certificate_end_seconds: replica.certificate(raft.node_id).map(|valid| valid.end.0 as f64 / 1e3),
        log_syncs: seconds(&raft.log_sync_latency.read()),
    }
}

/// Counts by their upper bounds in seconds, and the sum of all measured times.
fn seconds(read: &LatencyCounts) -> (Vec<(f64, u64)>, f64) {
    let from_us = |us: u64| us as f64 / 1e6;
    let bounds = LATENCY_BOUNDS_US.map(from_us).into_iter().chain([f64::INFINITY]);
    (bounds.zip(read.counts).collect(), from_us(read.sum_us))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// ADMIN-3.
    #[belfry_limit::test(paused)]
    async fn a_client_that_says_nothing_soon_makes_room() {
        let (_silent, stream) = tokio::io::duplex(1);
        let answered =
            timeout(REQUEST_TIMEOUT, answer(Accepted::other(Box::new(stream)), Router::new())).await;
        assert!(answered.is_ok(), "it has the time of a whole request");
    }
}
