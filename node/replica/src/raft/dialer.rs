//! The way in which consensus reaches other nodes. The node decides about TLS, and the simulation about the network.

use std::fmt::Debug;
use std::io;
use std::ops::Range;

use belfry_core::UnixMillis;
use belfry_trust::Fingerprint;
use futures_util::future::BoxFuture;
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint};

/// Opens connections to other nodes. By default they are plain TCP.
pub trait PeerDialer: Debug + Send + Sync {
    /// A channel that connects at its first use.
    fn channel(&self, endpoint: &Endpoint) -> Channel {
        endpoint.connect_lazy()
    }

    /// Checks that a new connection to `host:port` works.
    fn probe<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move { TcpStream::connect(address).await.map(drop) })
    }

    /// The cluster keys that this node proves, newest first.
    fn keys(&self) -> Vec<Fingerprint> {
        Vec::new()
    }

    /// The time in which the node's own certificate for callers is valid, if it has one.
    fn certificate(&self) -> Option<Range<UnixMillis>> {
        None
    }

    /// The difference of keys that keeps this node from another one, as the predicate of a sentence about that node.
    fn key_mismatch<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, Option<String>> {
        Box::pin(async { None })
    }
}

/// Plain TCP, without keys.
#[derive(Debug)]
pub(super) struct Tcp;

impl PeerDialer for Tcp {}
