//! The ways to a fake node: a socket, and connections in memory for tests on paused time.

use std::cell::RefCell;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use belfry_sdk::transport::{Connection, Dialer};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::service::Routes;
use tonic::transport::Server;

// A test has one thread, and shares it with no other test.
thread_local! {
    static NODES: RefCell<HashMap<String, Routes>> = RefCell::default();
}

/// Takes connections of both kinds until it is dropped. Those that it has taken go on.
pub(crate) struct Listener {
    pub(crate) endpoint: String,
    server: JoinHandle<()>,
}

impl Listener {
    pub(crate) async fn start(routes: Routes) -> Self {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = socket.local_addr().unwrap().to_string();
        NODES.with_borrow_mut(|nodes| nodes.insert(endpoint.clone(), routes.clone()));
        let served = Server::builder().add_routes(routes).serve_with_incoming(TcpListenerStream::new(socket));
        Self { endpoint, server: tokio::spawn(async { served.await.unwrap() }) }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        NODES.with_borrow_mut(|nodes| nodes.remove(&self.endpoint));
        self.server.abort();
    }
}

/// Connects in memory to the listener of an endpoint.
pub(crate) fn in_memory() -> Dialer {
    dialer(|endpoint| NODES.with_borrow(|nodes| nodes.get(&endpoint).cloned()))
}

/// Connects in memory to the node that `choose` gives for an endpoint. Without one the connection is refused.
pub(crate) fn dialer(choose: impl Fn(String) -> Option<Routes> + Send + Sync + 'static) -> Dialer {
    Dialer::by(Arc::new(move |endpoint| {
        let node = choose(endpoint);
        Box::pin(async move {
            let routes = node.ok_or(io::ErrorKind::ConnectionRefused)?;
            let (near, far) = tokio::io::duplex(1 << 16);
            let incoming = tokio_stream::once(io::Result::Ok(far)).chain(tokio_stream::pending());
            tokio::spawn(Server::builder().add_routes(routes).serve_with_incoming(incoming));
            Ok(Box::new(near) as Box<dyn Connection>)
        })
    }))
}
