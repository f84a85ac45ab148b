//! Forwards calls to the leader. HTTP/2 bodies pass through without being decoded.
//!
//! - FWD-1: a call is forwarded at most once. A node that does not lead answers a forwarded call with
//!   NOT_LEADER.
//! - FWD-2: a forwarded executor stream ends when its node loses leadership or this node stops. The executor
//!   then dials again.
//! - FWD-3: a failure before anything was sent is NOT_LEADER; after that it is FORWARDING_FAILED.
//! - FWD-4: executor streams have a connection of their own, so that the leader reads them without reading
//!   calls.
//! - FWD-5: a forwarded call fails when its leader is replaced and silent. A leader that has handed over still
//!   finishes its calls.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use http::{HeaderMap, HeaderValue, Request, Response};
use http_body_util::BodyExt as _;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::transport::{Channel, Endpoint};
use tonic::{ConnectError, TimeoutExpired};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;
use tower::{Service as _, ServiceExt as _};

use super::body;
use super::methods::Kind;
use crate::errors::{ApiError, dial_again};
use crate::raft::{Leadership, Member, NodeId, PeerDialer as _};
use crate::transport::{ConnectInfo, Dialer};

/// The header that names the forwarding node.
const FORWARDED_BY: &str = "belfry-forwarded-by";
/// The header with the address of the caller.
const FORWARDED_FOR: &str = "belfry-forwarded-for";
/// The header that allows a stale read. Its only value is `stale`.
const CONSISTENCY: &str = "belfry-consistency";

/// Longest wait for a leader: elections take about a second.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(2);
/// Longest wait for a connection: nodes are near each other.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A leader that vanished is noticed within these seconds. By then another one is elected.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for a replaced leader to show that it is alive: more than the longest round trip that elections allow by default.
const LAST_CHANCE: Duration = Duration::from_millis(300);
/// HTTP/2 window. The default of 64 KiB would slow down the batches of a storm.
const WINDOW_BYTES: u32 = 2 * 1024 * 1024;
/// The largest window of HTTP/2. Streams whose readers have stalled must leave room for all others on the connection.
/// The shares of streams bound the memory.
const CONNECTION_WINDOW_BYTES: u32 = i32::MAX as u32;
/// Connections kept: two for each node of a large cluster.
const CHANNELS_MAX: usize = 32;

/// Marks an answer that came from the leader, which has logged a failure already.
#[derive(Clone, Copy, Debug)]
pub(super) struct FromLeader;

/// The kind of calls that a connection carries (FWD-4).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Lane {
    Calls,
    Executors,
}

/// The leader, with its addresses.
pub(super) type Leader = (NodeId, Member);

/// Finds the leader and passes calls on to it.
pub(super) struct Forward {
    own: NodeId,
    leadership: watch::Receiver<Leadership>,
    /// The reason why this node names no leader, if it has found a second cluster.
    standing_down: watch::Receiver<Option<String>>,
    stop: CancellationToken,
    dialer: Dialer,
    /// Ordered, so that connections are dropped in the same order in every run of a simulation.
    channels: Mutex<BTreeMap<(Lane, String), Channel>>,
}

impl Forward {
    /// Creates the forwarder of node `own`. Its streams end when `stop` is cancelled.
    pub(super) fn new(
        own: NodeId,
        leadership: watch::Receiver<Leadership>,
        stop: CancellationToken,
        dialer: Dialer,
    ) -> Self {
        let standing_down = watch::channel(None).1;
        Self { own, leadership, standing_down, stop, dialer, channels: Mutex::default() }
    }

    /// Refuses calls for the leader while there is a reason to stand down.
    pub(super) fn unless(self, standing_down: watch::Receiver<Option<String>>) -> Self {
        Self { standing_down, ..self }
    }

    /// Finds the leader to forward a call to; `None` if this node leads. Waits for an election to end.
    pub(super) async fn find(
        &self,
        headers: &HeaderMap,
        patience: Duration,
    ) -> Result<Option<Leader>, ApiError> {
        if let Some(reason) = self.standing_down.borrow().clone() {
            return Err(ApiError::StandingDown { reason });
        }
        let mut leadership = self.leadership.clone();
        // A node that is elected but not ready names itself as leader. Wait until it is ready.
        let decided = |now: &Leadership| match now {
            Leadership::Leader { .. } => true,
            Leadership::Follower { leader } => leader.as_ref().is_some_and(|(id, _)| *id != self.own),
        };
        let found = match timeout(patience.min(LEADER_WAIT_MAX), leadership.wait_for(decided)).await {
            Ok(Ok(found)) => found.clone(),
            // No leader was elected in time, or the replica has ended.
            Err(_) | Ok(Err(_)) => return Err(ApiError::NoLeader),
        };
        match found {
            Leadership::Leader { .. } => Ok(None),
            Leadership::Follower { leader: None } => Err(ApiError::NoLeader),
            Leadership::Follower { leader: Some(leader) } if headers.contains_key(FORWARDED_BY) => {
                Err(ApiError::NotLeader { leader })
            }
            Leadership::Follower { leader: Some(leader) } => Ok(Some(leader)),
        }
    }

    /// Forwards a call. A failure is returned as an answer.
    pub(super) async fn pass(
        &self,
        leader: Leader,
        mut request: Request<Body>,
        kind: Kind,
    ) -> Response<Body> {
        let lane = match kind {
            Kind::Executor => Lane::Executors,
            Kind::Call | Kind::Probe | Kind::Stream => Lane::Calls,
        };
        let Some(mut channel) = self.channel(lane, &leader.1.api_address) else {
            return ApiError::NotLeader { leader }.status().into_http();
        };
        let caller = caller_of(&request).and_then(|address| HeaderValue::try_from(address.to_string()).ok());
        let own = HeaderValue::from(self.own.0);
        request.headers_mut().insert(FORWARDED_BY, own);
        caller.and_then(|caller| request.headers_mut().insert(FORWARDED_FOR, caller));
        // A hand-over replaces the leader itself, and its caller cannot repeat it.
        let is_hand_over = request.uri().path() == "/belfry.v1.ClusterService/TransferLeadership";
        let answered = async {
            // An error here means that the connection has ended before anything was sent.
            let channel = channel.ready().await?;
            channel.call(request).await
        };
        let answered = tokio::select! {
            biased;
            answered = answered => answered,
            () = self.replaced_and_silent(&leader, lane), if !is_hand_over => {
                let (address, cause) = (leader.1.api_address.clone(), "it is silent, and another node leads".to_owned());
                return ApiError::ForwardingFailed { address, cause }.status().into_http();
            }
        };
        match answered {
            Ok(mut response) => {
                response.extensions_mut().insert(FromLeader);
                match kind {
                    Kind::Stream | Kind::Executor => {
                        response.map(|body| body::cut_off(body, self.moved_from(leader.0), dial_again()))
                    }
                    Kind::Call | Kind::Probe => {
                        // The leader can die between the headers and the end of its answer (FWD-3).
                        let broken = move |error| failure(leader.clone(), &error).status();
                        response.map(|body| Body::new(body.map_err(broken)))
                    }
                }
            }
            Err(error) => failure(leader, &error).status().into_http(),
        }
    }

    /// Completes when another node leads, and the former leader does not answer a check of its health (FWD-5).
    async fn replaced_and_silent(&self, (former, member): &Leader, lane: Lane) {
        let is_replaced = |now: &Leadership| match now {
            Leadership::Leader { .. } => true,
            Leadership::Follower { leader } => leader.as_ref().is_some_and(|(id, _)| id != former),
        };
        let mut leadership = self.leadership.clone();
        while leadership.wait_for(is_replaced).await.is_ok() {
            let Some(channel) = self.channel(lane, &member.api_address) else { break };
            // Box this rare part, or every call would carry its size.
            let check =
                Box::pin(async { HealthClient::new(channel).check(HealthCheckRequest::default()).await });
            if timeout(LAST_CHANCE, check).await.is_err() {
                return;
            }
            sleep(PROBE_INTERVAL).await;
        }
        std::future::pending().await
    }

    /// Completes when `leader` loses leadership or this node stops.
    fn moved_from(&self, leader: NodeId) -> impl Future<Output = ()> + Send + 'static {
        let (mut leadership, stop) = (self.leadership.clone(), self.stop.clone());
        async move {
            let elsewhere = |now: &Leadership| match now {
                Leadership::Leader { .. } => true,
                Leadership::Follower { leader: now } => now.as_ref().is_none_or(|(id, _)| *id != leader),
            };
            tokio::select! {
                // An error means that the replica has ended, and this node no longer learns of leaders.
                _ = leadership.wait_for(elsewhere) => {}
                () = stop.cancelled() => {}
            }
        }
    }

    /// Returns the connection to an address, which is opened on first use. `None` if the address is invalid.
    fn channel(&self, lane: Lane, address: &str) -> Option<Channel> {
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(channel) = channels.get(&(lane, address.to_owned())) {
            return Some(channel.clone());
        }
        let endpoint = Endpoint::from_shared(format!("http://{address}")).ok()?;
        let endpoint = endpoint
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_nodelay(true)
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .http2_keep_alive_interval(PROBE_INTERVAL)
            .keep_alive_timeout(PROBE_TIMEOUT);
        let channel = self.dialer.channel(&endpoint);
        if channels.len() >= CHANNELS_MAX {
            channels.clear();
        }
        channels.insert((lane, address.to_owned()), channel.clone());
        Some(channel)
    }
}

impl fmt::Debug for Forward {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Forward").field("own", &self.own).finish_non_exhaustive()
    }
}

/// Removes the headers that only nodes add, from the request of another caller.
pub(super) fn disbelieve(headers: &mut HeaderMap) {
    headers.remove(FORWARDED_BY);
    headers.remove(FORWARDED_FOR);
}

/// The address of a caller, also of one whose call another node has passed on.
pub(super) fn caller_of<B>(request: &Request<B>) -> Option<IpAddr> {
    let told = request.headers().get(FORWARDED_FOR).and_then(|address| address.to_str().ok()?.parse().ok());
    told.or_else(|| request.extensions().get::<ConnectInfo>()?.address)
}

/// Returns true if the caller accepts a stale read.
pub(super) fn is_stale(headers: &HeaderMap) -> bool {
    headers.get(CONSISTENCY).is_some_and(|value| value == "stale")
}

/// Maps a failure to forward to an error (FWD-3).
fn failure(leader: Leader, error: &(dyn Error + 'static)) -> ApiError {
    tracing::debug!(leader = %leader.0, %error, "a call was not passed on");
    let mut innermost = error;
    loop {
        if innermost.is::<ConnectError>() {
            return ApiError::NotLeader { leader };
        }
        if innermost.is::<TimeoutExpired>() {
            return ApiError::DeadlineExceeded;
        }
        match innermost.source() {
            Some(source) => innermost = source,
            None => break,
        }
    }
    ApiError::ForwardingFailed { address: leader.1.api_address, cause: innermost.to_string() }
}
