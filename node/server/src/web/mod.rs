//! The web listener: the dashboard, and the whole API as JSON over HTTP.
//!
//! ```text
//!   browser, curl ──► guard ──► files, login
//!                       └──► /v1/…: rule ──► JSON ──► message ──► the API, in this process ──► JSON
//! ```
//! A call goes through the edge of the API, as one by gRPC does. So limits, deadlines, metrics, rights and the way to
//! the leader are the same.
//!
//! Each method names its path in the contract, and descriptors drive the translation. So a new method needs no code
//! here.
//!
//! - HTTP-1: a connection has [`HEAD_TIMEOUT`] for the head of a request. An idle one makes room for others, as at the
//!   API (CONN-2). One whose answer is on its way is not idle (SENT-1 in `sending.rs`).

mod body;
mod call;
mod cookies;
mod errors;
mod files;
mod guard;
mod headers;
mod ignored;
mod login;
mod openapi;
mod patch;
mod read;
mod rules;
mod sending;
mod spelling;
mod streams;
#[cfg(test)]
mod tests;
mod warnings;

use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::body::Incoming as IncomingBody;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::body::Body;
use tonic::service::Routes;

use self::login::Way;
use self::rules::Rules;
use self::sending::{Sending, Unsent};
use crate::api::EdgeService;
use crate::keyring::Keyring;
use crate::shares::Party;
use crate::transport::{Accepted, Incoming, Peer, Secured, greet_web};

/// Connections served at once: twice as many as there can be watches by default. Each browser has up to six.
const CONNECTIONS_MAX: usize = 1024;
/// Longest time until the head of a request has arrived, and longest rest of a connection between two requests.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the number of connections that are served at once. The API has half of the files that the process may open, and
/// this listener a quarter.
pub(crate) fn connections_max() -> usize {
    let quarter = crate::process::open_files_max().and_then(|files| usize::try_from(files / 4).ok());
    quarter.map_or(CONNECTIONS_MAX, |quarter| quarter.clamp(1, CONNECTIONS_MAX))
}

/// The web listener of a node.
pub(crate) struct Web {
    api: EdgeService<Routes>,
    rules: Rules,
    /// Names of this node, beside addresses and `localhost`.
    hosts: Vec<String>,
    body_bytes_max: usize,
    keyring: Option<Keyring>,
    openapi: OnceLock<Bytes>,
}

impl Web {
    pub(crate) fn new(
        api: EdgeService<Routes>,
        hosts: Vec<String>,
        body_bytes_max: usize,
        keyring: Option<Keyring>,
    ) -> Self {
        let rules = Rules::read(belfry_proto::descriptors());
        Self { api, rules, hosts, body_bytes_max, keyring, openapi: OnceLock::new() }
    }

    /// Serves connections until `stop`, and then until the last one has its answer.
    pub(crate) async fn run(self, incoming: Incoming, stop: CancellationToken) {
        let web = Arc::new(self);
        let connections = TaskTracker::new();
        let mut incoming = incoming.into_stream();
        while let Some(Some(accepted)) = stop.run_until_cancelled(incoming.next()).await {
            match accepted {
                Ok(accepted) => _ = connections.spawn(web.clone().serve(accepted, stop.clone())),
                Err(error) => tracing::debug!(%error, "a connection was not accepted"),
            }
        }
        drop(incoming);
        connections.close();
        connections.wait().await;
    }

    /// Serves a connection.
    async fn serve(self: Arc<Self>, accepted: Accepted, stop: CancellationToken) {
        let is_near = accepted.address().is_none_or(|address| address.is_loopback());
        let mut info = accepted.info(Peer::Plain);
        let greeted = stop.run_until_cancelled(Box::pin(greet_web(accepted, self.keyring.as_ref()))).await;
        let (stream, is_http_2) = match greeted {
            Some(Ok(greeted)) => greeted,
            Some(Err(error)) => {
                return tracing::debug!(%error, "a connection to the web listener was not secured");
            }
            None => return,
        };
        let way = match stream {
            Secured::Tls(_) => Way::Secured,
            Secured::Plain(_) if is_near => Way::Near,
            Secured::Plain(_) => Way::Open,
        };
        // A token in plain that stays on this host crosses no network, so it may come.
        info.peer = if way == Way::Open { Peer::Plain } else { Peer::Caller };
        if self.keyring.is_none() {
            info.belongs_to(&Party::Anybody);
        }
        let (unsent, logins) = (Unsent::default(), login::Places::default());
        let stream = Sending::new(stream, unsent.clone());
        let answer = hyper::service::service_fn(move |request: Request<IncomingBody>| {
            let (web, info, unsent, logins) = (self.clone(), info.clone(), unsent.clone(), logins.clone());
            async move {
                let mut request = request.map(Body::new);
                let in_use = info.begin(false);
                request.extensions_mut().insert(info);
                request.extensions_mut().insert(way);
                request.extensions_mut().insert(logins);
                Ok::<_, std::convert::Infallible>(unsent.hold(in_use, web.answer(request).await))
            }
        });
        let http = auto::Builder::new(TokioExecutor::new());
        let mut http = if is_http_2 { http.http2_only() } else { http.http1_only() };
        http.http1().timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT);
        http.http2().timer(TokioTimer::new()).keep_alive_interval(HEAD_TIMEOUT);
        let mut connection = pin!(http.serve_connection(TokioIo::new(stream), answer));
        let ended = tokio::select! {
            ended = &mut connection => ended,
            () = stop.cancelled() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "a connection to the web listener broke");
        }
    }

    async fn answer(&self, mut request: Request<Body>) -> Response<Body> {
        // HTTP/2 has the name in the address.
        let authority = request.uri().authority().and_then(|name| HeaderValue::try_from(name.as_str()).ok());
        if let Some(authority) = authority {
            request.headers_mut().insert(header::HOST, authority);
        }
        let host =
            request.headers().get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
        let mut response = match guard::check(request.method(), host, request.headers(), &self.hosts) {
            Err(refusal) => refusal.response(),
            Ok(()) => self.dispatch(request).await,
        };
        guard::protect(response.headers_mut());
        response
    }

    async fn dispatch(&self, mut request: Request<Body>) -> Response<Body> {
        let (method, path) = (request.method(), request.uri().path());
        if let Some(step) = login::Step::of(method, path) {
            return self.login(step, request).await;
        }
        if matches!(*method, Method::GET | Method::HEAD) {
            if path == "/openapi.json" {
                let document = || line(openapi::document(&self.rules).to_string().into_bytes());
                return response_of(StatusCode::OK, self.openapi.get_or_init(document).clone());
            }
            if let Some(file) = files::answer(path, request.headers()) {
                return file;
            }
        }
        cookies::show(request.headers_mut());
        self.call(request).await
    }
}

fn json_response(status: StatusCode, json: Vec<u8>) -> Response<Body> {
    response_of(status, line(json))
}

/// Ends JSON with a line break. A prompt of a shell would stand behind the last brace.
fn line(mut json: Vec<u8>) -> Bytes {
    json.push(b'\n');
    json.into()
}

fn response_of(status: StatusCode, json: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(json)));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
