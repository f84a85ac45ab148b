//! Serves the connections of callers and executors, each kind on threads of its own.
//!
//! ```text
//!   accept ──► on the threads of callers ──► calls
//!                     └── an executor speaks ──► handed over: on the threads that schedule, its stream too
//! ```
//! The first request shows the kind of a connection. A flood of calls can use up the CPU time of the caller
//! threads, so scheduling has threads of its own.
//!
//! - SERVE-1: the scheduling threads serve executor streams and their connections.
//! - SERVE-2: at shutdown, connections are sent GOAWAY. They may finish until the owner drops this future.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::StreamExt as _;
use http::Request;
use hyper::body::Incoming as IncomingBody;
use hyper::rt::Executor;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;
use tonic::body::Body;
use tonic::service::Routes;
use tower::Service as _;

use super::edge::EdgeService;
use crate::keyring::Keyring;
use crate::transport::{Accepted, Incoming, Peer, Use, greet};

/// A peer that vanished is noticed after both of these, and its resources are freed.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// A probe waits behind the unsent bytes of its connection (`transport::UNSENT_BYTES`), which a slow
/// link carries in seconds. Backups must arrive over such a link.
const PROBE_TIMEOUT: Duration = Duration::from_secs(20);

/// The threads that serve connections.
#[derive(Clone, Debug)]
pub(crate) struct Runtimes {
    /// Threads for calls.
    pub(crate) callers: Handle,
    /// Threads for executors and scheduling.
    pub(crate) executors: Handle,
}

/// The API of a node, ready to be served.
pub(crate) struct Server {
    pub(super) service: EdgeService<Routes>,
    /// The most streams on one connection.
    pub(super) streams_max: u32,
    /// Size of the HTTP/2 windows.
    pub(super) window_bytes: u32,
    /// The keys by which connections are secured.
    pub(super) keyring: Option<Keyring>,
}

impl Server {
    /// The API itself, for callers in this process.
    pub(crate) fn service(&self) -> EdgeService<Routes> {
        self.service.clone()
    }

    /// Accepts connections until `stop`, and then serves them until the last one has ended.
    pub(crate) async fn run(self, incoming: Incoming, runtimes: Runtimes, stop: CancellationToken) {
        let server = Arc::new(self);
        let connections = TaskTracker::new();
        // SERVE-2.
        let over = CancellationToken::new();
        let _guard = over.clone().drop_guard();
        let mut incoming = incoming.into_stream();
        while let Some(Some(accepted)) = stop.run_until_cancelled(incoming.next()).await {
            match accepted {
                Ok(accepted) => {
                    let ends = Ends { stop: stop.clone(), over: over.clone() };
                    let work = server.clone().serve(accepted, runtimes.clone(), ends, connections.token());
                    runtimes.callers.spawn(work);
                }
                Err(error) => tracing::debug!(%error, "a connection was not accepted"),
            }
        }
        drop(incoming);
        connections.close();
        connections.wait().await;
    }

    /// Serves a connection, and counts it until then.
    async fn serve(
        self: Arc<Self>,
        accepted: Accepted,
        runtimes: Runtimes,
        ends: Ends,
        tracked: TaskTrackerToken,
    ) {
        let mut info = accepted.info(Peer::Plain);
        let greeted = Box::pin(greet(accepted, self.keyring.as_ref()));
        let stream = match ends.stop.run_until_cancelled(greeted).await {
            Some(Ok((stream, peer))) => {
                info.peer = peer;
                stream
            }
            Some(Err(error)) => {
                tracing::debug!(address = ?info.address, %error, "a connection was not secured");
                return;
            }
            None => return,
        };
        let of = info.use_of();
        let service = self.service.clone();
        let serve = hyper::service::service_fn(move |request: Request<IncomingBody>| {
            let mut request = request.map(Body::new);
            request.extensions_mut().insert(info.clone());
            // Routes are always ready.
            service.clone().call(request)
        });
        let spread = Spread { runtimes: runtimes.clone(), of: of.clone() };
        let connection = http2::Builder::new(spread)
            .timer(TokioTimer::new())
            .initial_stream_window_size(self.window_bytes)
            .initial_connection_window_size(self.window_bytes)
            .max_concurrent_streams(self.streams_max)
            // Callers that give up while this node stalls leave reset streams. Beyond the default of 20,
            // hyper would end the connection with all other calls on it. The limit on calls bounds the work.
            .max_pending_accept_reset_streams(self.streams_max as usize)
            .keep_alive_interval(PROBE_INTERVAL)
            .keep_alive_timeout(PROBE_TIMEOUT)
            .serve_connection(TokioIo::new(stream), serve);
        let mut connection = Box::pin(connection);
        let handed_over = drive(connection.as_mut(), &ends, of.as_ref()).await;
        if let (End::HandedOver, Some(of)) = (handed_over, of) {
            of.hand_over();
            runtimes.executors.spawn(async move {
                drive(connection.as_mut(), &ends, None).await;
                drop(tracked);
            });
        }
    }
}

/// The two signals that end connections: first GOAWAY, then the end.
struct Ends {
    stop: CancellationToken,
    over: CancellationToken,
}

#[derive(PartialEq, Eq)]
enum End {
    Closed,
    /// The connection moved to other threads.
    HandedOver,
}

/// A connection of either kind.
trait Connection: Future<Output = hyper::Result<()>> {
    fn go_away(self: Pin<&mut Self>);
}

impl<I, S, E> Connection for http2::Connection<I, S, E>
where
    S: hyper::service::Service<Request<IncomingBody>, Response = http::Response<Body>>,
    S::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    I: hyper::rt::Read + hyper::rt::Write + Unpin,
    E: hyper::rt::bounds::Http2ServerConnExec<S::Future, Body>,
{
    fn go_away(self: Pin<&mut Self>) {
        self.graceful_shutdown();
    }
}

/// Drives a connection until it ends, or until `of` shows that it carries an executor.
async fn drive(mut connection: Pin<&mut impl Connection>, ends: &Ends, of: Option<&Arc<Use>>) -> End {
    let (mut stop, mut over) = (pin!(ends.stop.cancelled()), pin!(ends.over.cancelled()));
    let mut told = false;
    poll_fn(|cx| {
        if over.as_mut().poll(cx).is_ready() {
            return Poll::Ready(End::Closed);
        }
        if !told && stop.as_mut().poll(cx).is_ready() {
            told = true;
            connection.as_mut().go_away();
        }
        match connection.as_mut().poll(cx) {
            Poll::Ready(ended) => {
                if let Err(error) = ended {
                    tracing::debug!(%error, "a connection broke");
                }
                Poll::Ready(End::Closed)
            }
            Poll::Pending if of.is_some_and(|of| of.carries_executors()) => Poll::Ready(End::HandedOver),
            Poll::Pending => Poll::Pending,
        }
    })
    .await
}

/// Runs the tasks of a connection on the right threads (SERVE-1).
#[derive(Clone)]
struct Spread {
    runtimes: Runtimes,
    of: Option<Arc<Use>>,
}

impl<F> Executor<F> for Spread
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, work: F) {
        let of_executor = self.of.as_ref().is_some_and(|of| of.carries_executors());
        let runtime = if of_executor { &self.runtimes.executors } else { &self.runtimes.callers };
        runtime.spawn(work);
    }
}
