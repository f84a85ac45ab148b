//! Makes and accepts connections: over TCP, or over others that the starter of a node brings, as
//! the simulation does. Connections of callers are limited in number ([`connections`]) and take
//! turns ([`turns`]). With a cluster key they are secured by TLS ([`secured`]). Without one, their [`users`] count.

mod connections;
mod secured;
#[cfg(test)]
mod tests;
mod turns;
mod users;

use std::fmt;
use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::task::{Context, Poll};
use std::time::Duration;

use belfry_trust::Fingerprint;
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use hyper_util::rt::TokioIo;
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader, ReadBuf,
};
use tokio::net::{TcpListener, TcpStream};
use tonic::transport::{Channel, Endpoint};

use self::connections::Connections;
pub(crate) use self::connections::{Request, Use};
pub(crate) use self::secured::{KeyMismatch, Peer, Secured, greet, greet_web, nodes};
use self::turns::{Caller, Turns};
pub(crate) use self::users::Users;
use crate::keyring::Keyring;
use crate::raft::PeerDialer;
use crate::shares::Party;

/// Wait before the next try if the system gives no connection. Usually there is no file handle left, and
/// asking again at once would take a whole processor.
const ACCEPT_AGAIN: Duration = Duration::from_millis(100);

/// The most bytes that wait in the kernel to be sent to a caller. Later data waits behind them: on a slow link,
/// megabytes of a backup would keep a probe from being answered in time.
#[cfg(target_os = "linux")]
pub(crate) const UNSENT_BYTES: u32 = 256 * 1024;

/// The first bytes of a client of HTTP/2, with empty settings (RFC 9113, 3.4).
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// A connection that is not TCP.
pub trait Connection: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Connection for T {}

/// Makes a connection to `host:port`.
pub type Dial = dyn Fn(String) -> BoxFuture<'static, io::Result<Box<dyn Connection>>> + Send + Sync;

/// Dials other nodes. Uses TCP by default, in plain.
#[derive(Clone, Default)]
pub struct Dialer {
    dial: Option<Arc<Dial>>,
    keyring: Option<Keyring>,
}

impl Dialer {
    /// A dialer that connects by calling `dial`.
    pub fn by(dial: Arc<Dial>) -> Self {
        Self { dial: Some(dial), keyring: None }
    }

    /// A dialer over TCP that proves these keys.
    pub(crate) fn with_keys(keyring: Option<Keyring>) -> Self {
        Self { dial: None, keyring }
    }
}

impl PeerDialer for Dialer {
    fn keys(&self) -> Vec<Fingerprint> {
        self.keyring.as_ref().map_or_else(Vec::new, |keyring| keyring.now().keys.fingerprints())
    }

    fn certificate(&self) -> Option<std::ops::Range<belfry_core::UnixMillis>> {
        self.keyring.as_ref()?.now().certificate.clone()
    }

    fn key_mismatch<'a>(&'a self, address: &'a str) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            match self.dial {
                Some(_) => None,
                None => KeyMismatch::with(address, self.keyring.as_ref()).await.map(|it| it.to_string()),
            }
        })
    }

    /// Opens a new connection, and waits for the first byte of its server. A firewall may spare old connections, and a
    /// relay may accept new ones that lead nowhere. No call is made, so shares and metrics count none.
    fn probe<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let mut connection: Box<dyn Connection> = match (&self.keyring, &self.dial) {
                (None, Some(dial)) => dial(address.to_owned()).await?,
                (keyring, _) => {
                    let uri = format!("http://{address}").parse().map_err(io::Error::other)?;
                    let connected = match keyring {
                        Some(keyring) => Box::pin(secured::connect(uri, keyring.clone())).await,
                        None => secured::dial(uri).await.map(Secured::Plain),
                    };
                    Box::new(connected.map_err(io::Error::other)?)
                }
            };
            connection.write_all(PREFACE).await?;
            connection.flush().await?;
            connection.read_u8().await.map(drop)
        })
    }

    fn channel(&self, endpoint: &Endpoint) -> Channel {
        if let Some(keyring) = self.keyring.clone() {
            return endpoint.connect_with_connector_lazy(tower::service_fn(move |uri: http::Uri| {
                let connected = secured::connect(uri, keyring.clone());
                async move { connected.await.map(TokioIo::new) }
            }));
        }
        let Some(dial) = self.dial.clone() else { return endpoint.connect_lazy() };
        endpoint.connect_with_connector_lazy(tower::service_fn(move |uri: http::Uri| {
            let address = uri.authority().map_or_else(String::new, ToString::to_string);
            let dialled = dial(address);
            async move { dialled.await.map(TokioIo::new) }
        }))
    }
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dialer")
            .field("is_tcp", &self.dial.is_none())
            .field("keyring", &self.keyring)
            .finish()
    }
}

/// The connections that arrive at one address.
pub struct Incoming {
    accepted: BoxStream<'static, io::Result<Accepted>>,
    /// A count that rises while the limit of connections is reached.
    pub(crate) overflows: Arc<AtomicU64>,
}

impl Incoming {
    /// The connections of a socket.
    pub fn tcp(listener: TcpListener) -> Self {
        let accepted = stream::unfold(listener, |listener| async {
            let stream = accept(&listener).await;
            Some((Ok(Accepted::Tcp(stream)), listener))
        });
        Self { accepted: accepted.boxed(), overflows: Arc::default() }
    }

    /// The connections of clients and executors. There are at most `max`, or fewer if the system allows fewer
    /// files. At most `turns` of them are read from at a time.
    pub fn callers(listener: TcpListener, max: usize, turns: usize) -> Self {
        let allowed = connections::within_open_files(max, crate::process::open_files_max());
        if allowed < max {
            tracing::info!(
                connections = allowed,
                "fewer connections than limits.connections_max: half of the files that this process may open; raise that limit \
                 (LimitNOFILE, ulimit -n)"
            );
        }
        Self::limited(listener, allowed, "limits.connections_max", turns)
    }

    /// The connections of a socket, up to `max`. `limit` names this limit in the log.
    pub(crate) fn limited(listener: TcpListener, max: usize, limit: &'static str, turns: usize) -> Self {
        let (turns, connections) = (Turns::new(turns), Connections::new(max, limit));
        let overflows = connections.overflows.clone();
        let accepted = stream::unfold((listener, connections), move |(listener, mut connections)| {
            let turns = turns.clone();
            async move {
                let stream = accept(&listener).await;
                // The connection works even if the socket refuses this option.
                #[cfg(target_os = "linux")]
                let _ = socket2::SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES);
                let caller = Caller::new(stream, turns, connections.seat().await);
                Some((Ok(Accepted::Caller(caller)), (listener, connections)))
            }
        });
        Self { accepted: accepted.boxed(), overflows }
    }

    /// Upholds USERS-1. A caller of another user gets a refusal for each call. A node just loses its connection.
    pub(crate) fn only_of(self, users: Option<Arc<Users>>) -> Self {
        let Some(users) = users else { return self };
        let judged = self.accepted.filter_map(move |mut accepted| {
            let is_kept = match &mut accepted {
                Ok(Accepted::Tcp(stream)) => users.admit(stream),
                Ok(Accepted::Caller(caller)) => {
                    caller.is_of_other_user = !caller.socket().is_some_and(|stream| users.admit(stream));
                    true
                }
                Ok(Accepted::Other(_)) | Err(_) => true,
            };
            std::future::ready(is_kept.then_some(accepted))
        });
        Self { accepted: judged.boxed(), ..self }
    }

    /// The connections that a stream gives.
    pub fn by(connections: BoxStream<'static, io::Result<Box<dyn Connection>>>) -> Self {
        let accepted = connections.map(|connection| connection.map(Accepted::other));
        Self { accepted: accepted.boxed(), overflows: Arc::default() }
    }

    pub(crate) fn into_stream(self) -> BoxStream<'static, io::Result<Accepted>> {
        self.accepted
    }
}

impl fmt::Debug for Incoming {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Incoming")
    }
}

/// The next connection.
async fn accept(listener: &TcpListener) -> TcpStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                // Small messages must not wait for each other. The connection works even if the socket
                // refuses this option.
                let _ = stream.set_nodelay(true);
                return stream;
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection; if there are too many open files, raise their limit");
                tokio::time::sleep(ACCEPT_AGAIN).await;
            }
        }
    }
}

/// An accepted connection.
pub(crate) enum Accepted {
    Tcp(TcpStream),
    Caller(Caller),
    Other(BufReader<Box<dyn Connection>>),
}

impl Accepted {
    /// A connection that is not TCP. Its buffer holds only the first byte, and larger reads pass it by.
    pub(crate) fn other(connection: Box<dyn Connection>) -> Self {
        Self::Other(BufReader::with_capacity(1, connection))
    }

    /// Waits for the first byte, and leaves it to be read.
    async fn first_byte(&mut self) -> io::Result<u8> {
        let mut byte = [0];
        let mut into = ReadBuf::new(&mut byte);
        let read = match self {
            Accepted::Tcp(stream) => poll_fn(|cx| stream.poll_peek(cx, &mut into)).await?,
            Accepted::Caller(caller) => poll_fn(|cx| caller.poll_peek(cx, &mut into)).await?,
            Accepted::Other(other) => other.fill_buf().await?.read(&mut byte).await?,
        };
        if read == 0 { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(byte[0]) }
    }

    /// The address of the other side, if the connection still has one.
    pub(crate) fn address(&self) -> Option<IpAddr> {
        let address = match self {
            Accepted::Tcp(stream) => stream.peer_addr().ok(),
            Accepted::Caller(caller) => caller.socket()?.peer_addr().ok(),
            Accepted::Other(_) => None,
        };
        address.map(|address| address.ip().to_canonical())
    }

    /// The description of this connection for the requests on it.
    pub(crate) fn info(&self, peer: Peer) -> ConnectInfo {
        let of = match self {
            Accepted::Caller(caller) => Some(caller.seat().use_of().clone()),
            Accepted::Tcp(_) | Accepted::Other(_) => None,
        };
        let is_of_other_user = matches!(self, Accepted::Caller(caller) if caller.is_of_other_user);
        ConnectInfo { of, peer, address: self.address(), is_of_other_user }
    }
}

/// The connection of a request, in the request's extensions.
#[derive(Clone)]
pub(crate) struct ConnectInfo {
    of: Option<Arc<Use>>,
    /// The other side.
    pub(crate) peer: Peer,
    /// Its address.
    pub(crate) address: Option<IpAddr>,
    /// True if the node does not serve the user of this host who has made it (USERS-1).
    pub(crate) is_of_other_user: bool,
}

impl ConnectInfo {
    /// Counts a request on its connection until the result is dropped. `None` if connections have no limits.
    pub(crate) fn begin(&self, is_executor: bool) -> Option<Request> {
        Some(self.of.as_ref()?.begin(is_executor))
    }

    /// Notes the caller of a request. The connection of a node carries the calls of many, and belongs to none of them.
    pub(crate) fn belongs_to(&self, party: &Party) {
        let party = if self.peer == Peer::Node { &Party::Anybody } else { party };
        self.of.iter().for_each(|of| of.belongs_to(party));
    }

    /// The use of the connection. `None` if connections have no limits.
    pub(crate) fn use_of(&self) -> Option<Arc<Use>> {
        self.of.clone()
    }
}

impl AsyncRead for Accepted {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Accepted::Tcp(stream) => Pin::new(stream).poll_read(cx, into),
            Accepted::Caller(caller) => caller.poll_read(cx, into),
            Accepted::Other(other) => Pin::new(other).poll_read(cx, into),
        }
    }
}

impl AsyncWrite for Accepted {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Accepted::Tcp(stream) => Pin::new(stream).poll_write(cx, bytes),
            Accepted::Caller(caller) => caller.poll_written(cx, |stream, cx| stream.poll_write(cx, bytes)),
            Accepted::Other(other) => Pin::new(other).poll_write(cx, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Accepted::Tcp(stream) => Pin::new(stream).poll_write_vectored(cx, parts),
            Accepted::Caller(caller) => {
                caller.poll_written(cx, |stream, cx| stream.poll_write_vectored(cx, parts))
            }
            Accepted::Other(other) => Pin::new(other).poll_write_vectored(cx, parts),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Accepted::Tcp(stream) => stream.is_write_vectored(),
            Accepted::Caller(caller) => caller.is_write_vectored(),
            Accepted::Other(other) => other.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Accepted::Tcp(stream) => Pin::new(stream).poll_flush(cx),
            Accepted::Caller(caller) => caller.poll_written(cx, |stream, cx| stream.poll_flush(cx)),
            Accepted::Other(other) => Pin::new(other).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Accepted::Tcp(stream) => Pin::new(stream).poll_shutdown(cx),
            Accepted::Caller(caller) => caller.poll_written(cx, |stream, cx| stream.poll_shutdown(cx)),
            Accepted::Other(other) => Pin::new(other).poll_shutdown(cx),
        }
    }
}
