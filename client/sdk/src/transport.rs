//! Dialling nodes: over TCP, or over connections that the caller brings, as the simulation does. With credentials
//! the connections are secured by TLS.

use std::fmt;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use belfry_trust::HandshakeError;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::body::Body;
use tonic::codegen::http::header::AUTHORIZATION;
use tonic::codegen::http::{HeaderValue, Request, Response, Uri};
use tonic::transport::Channel;
use tonic::transport::channel::ResponseFuture;
use tower::Service;

use crate::address::Address;
use crate::credentials::{Credentials, Proof};
use crate::error::innermost;

/// A connection that is not TCP.
pub trait Connection: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Connection for T {}

/// A connection that is being made.
pub type Dialling = Pin<Box<dyn Future<Output = io::Result<Box<dyn Connection>>> + Send>>;

/// Makes a connection to `host:port`.
pub type Dial = dyn Fn(String) -> Dialling + Send + Sync;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Dials nodes. Uses TCP by default.
#[derive(Clone, Default)]
pub struct Dialer {
    dial: Option<Arc<Dial>>,
    credentials: Option<Credentials>,
}

/// The reason why there is no connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct NotConnected {
    pub(crate) cause: String,
    /// True if another try cannot succeed: the node is of another cluster.
    pub(crate) is_final: bool,
}

impl Dialer {
    /// A dialer that connects by calling `dial`.
    #[must_use]
    pub fn by(dial: Arc<Dial>) -> Self {
        Self { dial: Some(dial), credentials: None }
    }

    /// Shows these credentials to nodes. Connections are secured by TLS.
    #[must_use]
    pub fn credentials(self, credentials: Credentials) -> Self {
        Self { credentials: Some(credentials), ..self }
    }

    /// Returns true if callers show who they are.
    pub(crate) fn has_credentials(&self) -> bool {
        self.credentials.is_some()
    }

    /// Returns true if the credentials have changed since a connection was made.
    pub(crate) fn is_outdated(&self, link: &Link) -> bool {
        let credentials = self.credentials.as_ref();
        credentials.zip(link.proof.as_ref()).is_some_and(|(now, shown)| now.have_changed_since(shown))
    }

    /// Connects to a node.
    pub(crate) async fn connect(&self, address: &Address, limit: Duration) -> Result<Link, NotConnected> {
        let failed = |cause: String| NotConnected { cause, is_final: false };
        let proof = self.credentials.as_ref().map(Credentials::current).transpose();
        let proof = proof.map_err(|error| failed(error.to_string()))?;
        let endpoint = address.endpoint(limit);
        let connected = if self.dial.is_none() && !address.is_secured() {
            endpoint.connect().await
        } else {
            let dial = self.dial.clone();
            let secure = if address.is_secured() { proof.clone() } else { None };
            let connector = tower::service_fn(move |uri: Uri| {
                let stream = dialled(dial.clone(), uri);
                let secure = secure.clone();
                async move { secured(stream.await?, secure).await.map(TokioIo::new) }
            });
            endpoint.connect_with_connector(connector).await
        };
        match connected {
            Ok(channel) => Ok(Link { channel, proof }),
            Err(error) => {
                Err(NotConnected { is_final: is_of_another_cluster(&error), cause: innermost(&error) })
            }
        }
    }
}

/// Opens a stream as tonic does.
async fn dialled(dial: Option<Arc<Dial>>, uri: Uri) -> Result<Box<dyn Connection>, BoxError> {
    if let Some(dial) = dial {
        let address = uri.authority().map_or_else(String::new, ToString::to_string);
        return Ok(dial(address).await?);
    }
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    Ok(Box::new(connector.call(uri).await?.into_inner()))
}

async fn secured(stream: Box<dyn Connection>, proof: Option<Proof>) -> Result<Box<dyn Connection>, BoxError> {
    let Some(proof) = proof else { return Ok(stream) };
    let (stream, key) = proof.trusted().connect(stream).await?;
    proof.met(key);
    Ok(Box::new(stream))
}

fn is_of_another_cluster(error: &(dyn std::error::Error + 'static)) -> bool {
    let errors = std::iter::successors(Some(error), |error| error.source());
    let mut handshakes = errors.filter_map(|error| error.downcast_ref::<HandshakeError>());
    handshakes.any(|error| matches!(error, HandshakeError::OtherCluster))
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dial = if self.dial.is_some() { "by(..)" } else { "Tcp" };
        f.debug_struct("Dialer").field("dial", &dial).field("credentials", &self.credentials).finish()
    }
}

/// A connection to a node, which shows the credentials with each call.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    channel: Channel,
    proof: Option<Proof>,
}

impl Link {
    fn header(&self) -> Option<HeaderValue> {
        self.proof.as_ref()?.header()
    }
}

impl Service<Request<Body>> for Link {
    type Response = Response<Body>;
    type Error = tonic::transport::Error;
    type Future = ResponseFuture;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.channel.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> ResponseFuture {
        if let Some(header) = self.header() {
            request.headers_mut().insert(AUTHORIZATION, header);
        }
        request.headers_mut().insert(belfry_proto::LEVEL_HEADER, belfry_proto::LEVEL.into());
        self.channel.call(request)
    }
}
