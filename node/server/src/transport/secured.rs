//! Connections in plain, or secured by the keys of the cluster.
//!
//! - SECURED-1: a connection that shows nothing, or only a part of its greeting, ends after
//!   [`HANDSHAKE_MAX`]. It takes no memory for TLS before its first byte.

use std::io;
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use belfry_trust::{Ahead, Fingerprint, HandshakeError, TrustedNodes};
use futures_util::stream::BoxStream;
use futures_util::{FutureExt as _, StreamExt as _};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsStream;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};
use tonic::transport::server::Connected;
use tower::Service as _;

use super::{Accepted, ConnectInfo, Incoming};
use crate::keyring::Keyring;

/// Longest time from the accept to the end of the handshake.
const HANDSHAKE_MAX: Duration = Duration::from_secs(5);
/// Longest time for a handshake that only looks for the cause of a failure. It holds up a node that joins.
const PROBE_MAX: Duration = Duration::from_secs(1);
/// Connections of nodes whose handshakes are under way. A node needs three for each other one.
const NODES_GREETED_MAX: usize = 1024;
/// Time between two warnings about nodes with other keys.
const SAY_PERIOD: Duration = Duration::from_secs(60);
/// The first byte of TLS: a handshake record. HTTP/2 in plain begins with `P`.
const TLS_BEGINS: u8 = 22;

/// The other side of a connection, as far as the connection tells.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Peer {
    /// It came without TLS.
    Plain,
    /// It came by TLS, and proved nothing about itself.
    Caller,
    /// It proved to be a node of this cluster.
    Node,
}

/// A connection, in plain or by TLS.
pub(crate) enum Secured<S> {
    Plain(S),
    Tls(Box<Tls<S>>),
}

pub(crate) struct Tls<S> {
    stream: TlsStream<Ahead<S>>,
    /// Completes when the key of the connection has left the key file (KEYS-2).
    retired: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl<S> Secured<S> {
    fn tls(stream: impl Into<TlsStream<Ahead<S>>>, retired: CancellationToken) -> Self {
        Self::Tls(Box::new(Tls { stream: stream.into(), retired: Box::pin(retired.cancelled_owned()) }))
    }
}

/// Secures a connection to the API, if it wants that.
pub(crate) async fn greet(
    mut accepted: Accepted,
    keyring: Option<&Keyring>,
) -> io::Result<(Secured<Accepted>, Peer)> {
    let Some(keyring) = keyring else { return Ok((Secured::Plain(accepted), Peer::Plain)) };
    within_time(async {
        if accepted.first_byte().await? != TLS_BEGINS {
            return Ok((Secured::Plain(accepted), Peer::Plain));
        }
        let keys = keyring.now();
        let secured = keys.tls.accept(accepted).await?;
        let (peer, retired) = if secured.is_node {
            (Peer::Node, keys.any_retirement())
        } else {
            (Peer::Caller, keys.retirement_of(secured.key))
        };
        Ok((Secured::tls(secured.stream, retired), peer))
    })
    .await
}

/// Secures a connection to the web listener, if it wants that. Says whether the other side wants HTTP/2.
pub(crate) async fn greet_web(
    mut accepted: Accepted,
    keyring: Option<&Keyring>,
) -> io::Result<(Secured<Accepted>, bool)> {
    let Some(keyring) = keyring else { return Ok((Secured::Plain(accepted), false)) };
    within_time(async {
        if accepted.first_byte().await? != TLS_BEGINS {
            return Ok((Secured::Plain(accepted), false));
        }
        let keys = keyring.now();
        let secured = keys.tls.accept_web(accepted).await?;
        let is_http_2 = secured.stream.get_ref().1.alpn_protocol() == Some(b"h2");
        Ok((Secured::tls(secured.stream, keys.retirement_of(secured.key)), is_http_2))
    })
    .await
}

/// Secures a connection of another node, and refuses everything else.
async fn greet_node(mut accepted: Accepted, keyring: Keyring) -> io::Result<Secured<Accepted>> {
    within_time(async {
        if keyring.takes_plain() && accepted.first_byte().await? != TLS_BEGINS {
            return Ok(Secured::Plain(accepted));
        }
        let keys = keyring.now();
        let secured = keys.tls.accept_node(accepted).await?;
        Ok(Secured::tls(secured.stream, keys.any_retirement()))
    })
    .await
}

async fn within_time<T>(greeting: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(HANDSHAKE_MAX, greeting).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

/// The connections of other nodes. Their handshakes run beside each other.
pub(crate) fn nodes(
    incoming: Incoming,
    keyring: Option<Keyring>,
) -> BoxStream<'static, io::Result<Secured<Accepted>>> {
    let Some(keyring) = keyring else {
        return incoming.into_stream().map(|accepted| accepted.map(Secured::Plain)).boxed();
    };
    let greeted = incoming.into_stream().map(move |accepted| {
        let keyring = keyring.clone();
        async move {
            let accepted = accepted?;
            let address = accepted.address();
            let greeted = greet_node(accepted, keyring).await;
            if let Err(error) = &greeted {
                tracing::debug!(?address, %error, "a connection to the node-to-node service was refused");
            }
            greeted
        }
        .boxed()
    });
    greeted.buffer_unordered(NODES_GREETED_MAX).boxed()
}

/// Connects to another node by TLS. While the cluster is migrating, a node may have no key yet.
pub(super) async fn connect(uri: http::Uri, keyring: Keyring) -> Result<Secured<TcpStream>, BoxError> {
    let stream = dial(uri.clone()).await?;
    let keys = keyring.now();
    match keys.tls.others().connect(stream).await {
        Ok((stream, _)) => Ok(Secured::tls(stream, keys.any_retirement())),
        Err(_) if keyring.takes_plain() => Ok(Secured::Plain(dial(uri).await?)),
        Err(error) => {
            if let Some(mismatch) = KeyMismatch::of(&error, Some(&keyring)) {
                say_mismatch(&uri, mismatch);
            }
            Err(error.into())
        }
    }
}

/// A difference of keys that keeps this node from another one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum KeyMismatch {
    #[error("has none of the cluster keys of this one: copy one key file (security.key_file) to all nodes")]
    OtherKey,
    #[error(
        "has no cluster key, and this one has: give it the key file, or set security.migrating here until all nodes \
         have the key"
    )]
    NoKeyThere,
    #[error("has a cluster key, and this one has none: set security.key_file to the key file of the cluster")]
    NoKeyHere,
}

impl KeyMismatch {
    /// Tries a handshake with the node at `address`. A node with a key just closes a plain connection, so a node
    /// without a key learns the cause in no other way.
    pub(super) async fn with(address: &str, keyring: Option<&Keyring>) -> Option<Self> {
        let trusted = match keyring {
            Some(keyring) => keyring.now().tls.others().clone(),
            None => TrustedNodes::of(&[Fingerprint::from_bytes([0; 16])]),
        };
        let tried = async { trusted.connect(TcpStream::connect(address).await.ok()?).await.err() };
        Self::of(&timeout(PROBE_MAX, tried).await.ok()??, keyring)
    }

    fn of(error: &HandshakeError, keyring: Option<&Keyring>) -> Option<Self> {
        match (error, keyring) {
            (HandshakeError::OtherCluster, Some(_)) => Some(Self::OtherKey),
            (HandshakeError::OtherCluster, None) => Some(Self::NoKeyHere),
            (HandshakeError::Plain, Some(keyring)) if !keyring.takes_plain() => Some(Self::NoKeyThere),
            (HandshakeError::Plain | HandshakeError::Broken(_), _) => None,
        }
    }
}

/// Logs a mistake with keys, once a minute.
fn say_mismatch(uri: &http::Uri, mismatch: KeyMismatch) {
    static SAID_AT: Mutex<Option<Instant>> = Mutex::new(None);
    let mut said_at = SAID_AT.lock().unwrap_or_else(PoisonError::into_inner);
    if said_at.is_none_or(|at| at.elapsed() >= SAY_PERIOD) {
        *said_at = Some(Instant::now());
        let address = uri.authority().map_or("", http::uri::Authority::as_str);
        tracing::warn!(address, "a node {mismatch}");
    }
}

type BoxError = Box<dyn std::error::Error + Send + Sync>;

pub(super) async fn dial(uri: http::Uri) -> Result<TcpStream, BoxError> {
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    Ok(connector.call(uri).await.map(TokioIo::into_inner)?)
}

impl Connected for Secured<Accepted> {
    type ConnectInfo = ConnectInfo;

    fn connect_info(&self) -> ConnectInfo {
        match self {
            Self::Plain(accepted) => accepted.info(Peer::Plain),
            Self::Tls(tls) => tls.stream.get_ref().0.get_ref().info(Peer::Node),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Secured<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_read(cx, into),
            Self::Tls(tls) => {
                if tls.retired.as_mut().poll(cx).is_ready() {
                    // End the stream, as if the other side had closed it.
                    return Poll::Ready(Ok(()));
                }
                Pin::new(&mut tls.stream).poll_read(cx, into)
            }
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Secured<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            Self::Tls(tls) => Pin::new(&mut tls.stream).poll_write(cx, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write_vectored(cx, parts),
            Self::Tls(tls) => Pin::new(&mut tls.stream).poll_write_vectored(cx, parts),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Self::Plain(stream) => stream.is_write_vectored(),
            Self::Tls(tls) => tls.stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Self::Tls(tls) => Pin::new(&mut tls.stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Tls(tls) => Pin::new(&mut tls.stream).poll_shutdown(cx),
        }
    }
}
