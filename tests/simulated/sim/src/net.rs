//! The shipping code's connections, over turmoil's network.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use belfry_server::transport::{Connection, Dialer, Incoming};
use futures_util::{StreamExt as _, stream};
use turmoil::net::{TcpListener, TcpStream};

/// Port of the client API on every node.
pub const API_PORT: u16 = 7400;
/// Port of the node-to-node service.
pub const PEER_PORT: u16 = 7401;

/// The connections to a port of the current host.
pub async fn incoming(port: u16) -> io::Result<Incoming> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await?;
    let accepted = stream::unfold(listener, |listener| async move {
        let accepted = listener.accept().await.map(|(stream, _)| Box::new(stream) as Box<dyn Connection>);
        Some((accepted, listener))
    });
    Ok(Incoming::by(accepted.boxed()))
}

/// The dialer of the nodes. `network` comes before the name of each host.
pub fn dialer(network: &'static str) -> Dialer {
    Dialer::by(Arc::new(move |address| {
        let address = format!("{network}{address}");
        Box::pin(async move { Ok(Box::new(TcpStream::connect(address).await?) as Box<dyn Connection>) })
    }))
}

/// The dialer of the SDK.
pub fn sdk_dialer() -> belfry_sdk::transport::Dialer {
    switched_dialer(|| "")
}

/// A dialer of the SDK that asks for its network at each dial.
pub fn switched_dialer(
    network: impl Fn() -> &'static str + Send + Sync + 'static,
) -> belfry_sdk::transport::Dialer {
    use belfry_sdk::transport::Connection;
    belfry_sdk::transport::Dialer::by(Arc::new(move |address| {
        let address = format!("{}{address}", network());
        Box::pin(async move { Ok(Box::new(TcpStream::connect(address).await?) as Box<dyn Connection>) })
    }))
}
