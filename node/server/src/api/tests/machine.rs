//! The clock, the disk and the network under the nodes of a test.
//!
//! A test on paused time has all three in memory, so it cannot tell a slow machine from a fast one. A test with `threads` has the
//! real ones. It is for sockets and their addresses, files, races between threads, and receivers of webhooks and traces.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use belfry_core::UnixMillis;
use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt as _};
use tempfile::TempDir;
use tokio::io::DuplexStream;
use tokio::net::TcpStream;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::transport::{Channel, Endpoint};

use crate::clock::{Clock, SharedClock, SystemClock};
use crate::config::{Config, Listen, Member};
use crate::keyring::Keyring;
use crate::node::{Environment, Listeners, Node, Threads};
use crate::raft::{PeerDialer as _, Stores};
use crate::store::{DataFolder, DiskCall, Identity, MemoryCheckpoint, MemoryLog, Offload, OffloadPort};
use crate::transport::{Connection, Dialer, Incoming};

/// The wall time at which paused time begins: 2026-12-01T10:20:30.400Z.
const BEGIN: UnixMillis = UnixMillis(1_796_120_430_400);
/// Bytes under way in one direction of a connection, about as many as a socket takes.
const PIPE_BYTES: usize = 256 * 1024;
/// The places of a node's listeners in memory.
pub(super) const API: u8 = 1;
pub(super) const PEER: u8 = 2;
const ADMIN: u8 = 3;

// A test in memory has one thread, and shares it with no other test.
thread_local! {
    static BEGUN_AT: Instant = Instant::now();
    /// The time that a call to the disk takes.
    pub(super) static DISK_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static LISTENERS: RefCell<HashMap<SocketAddr, mpsc::UnboundedSender<DuplexStream>>> = RefCell::default();
}

/// The machine of one node. Its disk outlasts the node.
pub(super) struct Machine {
    pub(super) data: TempDir,
    /// Stays open, because a folder with a cluster and without a log on disk cannot be opened again.
    identity: Option<Arc<Mutex<DataFolder>>>,
    log: Arc<MemoryLog>,
    checkpoint: MemoryCheckpoint,
    /// Ends the task that follows the key file.
    following: Option<DropGuard>,
}

/// The addresses of a node.
pub(super) struct Addresses {
    pub(super) api: SocketAddr,
    pub(super) admin: SocketAddr,
    pub(super) web: Option<SocketAddr>,
}

impl Machine {
    /// A machine with an empty disk, and the configuration of a node on it.
    pub(super) fn new(id: u8) -> (Self, Config) {
        let data = tempfile::tempdir().unwrap();
        let any = |place| if is_in_memory() { address(id, place).to_string() } else { "127.0.0.1:0".into() };
        let listen = Listen { api: any(API), peer: any(PEER), admin: any(ADMIN), web: String::new() };
        let mut config = Config { listen, ..Config::default() };
        config.node.id = id.into();
        config.node.data = data.path().display().to_string();
        (
            Self {
                data,
                identity: None,
                log: Arc::default(),
                checkpoint: MemoryCheckpoint::new(),
                following: None,
            },
            config,
        )
    }

    pub(super) async fn start(&mut self, config: &Config, clock: SharedClock) -> (Node, Addresses) {
        if is_in_memory() {
            return self.start_in_memory(config, clock).await;
        }
        let listeners = Listeners::bind(config).await.unwrap();
        let [api, _, admin] = listeners.addresses().unwrap();
        let web = listeners.web_address();
        (Node::start(config, listeners, clock).await.unwrap(), Addresses { api, admin, web })
    }

    async fn start_in_memory(&mut self, config: &Config, clock: SharedClock) -> (Node, Addresses) {
        let Listen { api, peer, admin, web } = &config.listen;
        let [api, peer, admin] = [api, peer, admin].map(|address| address.parse().unwrap());
        let web = (!web.is_empty()).then(|| web.parse().unwrap());
        let incoming = |address| {
            Incoming::by(listen(address).map(|stream| Ok(Box::new(stream) as Box<dyn Connection>)).boxed())
        };
        let (keyring, key_file) = Keyring::open(config).unwrap().unzip();
        let stop = CancellationToken::new();
        self.following = Some(stop.clone().drop_guard());
        if let Some(file) = key_file {
            tokio::spawn(file.follow(stop));
        }
        // A former node has closed the log.
        self.log = Arc::new(self.log.crash());
        let identity = Identity { cluster_id: None, node_id: Some(config.node.id) };
        let open = || Arc::new(Mutex::new(DataFolder::open(self.data.path(), identity).unwrap()));
        let stores = Stores {
            identity: self.identity.get_or_insert_with(open).clone(),
            log: self.log.clone(),
            checkpoint: Arc::new(self.checkpoint.clone()),
            offload: Offload::new(ThisThread),
        };
        let environment = Environment {
            clock,
            stores,
            dialer: dialer(),
            api: incoming(api),
            peer: incoming(peer),
            admin: Some(incoming(admin)),
            web: web.map(incoming),
            callers: Threads::Shared,
            keyring,
        };
        (Node::start_on(config, environment).await.unwrap(), Addresses { api, admin, web })
    }
}

/// The right wall time. In memory it passes with tokio's time.
pub(crate) fn true_clock() -> SharedClock {
    if is_in_memory() { Arc::new(TokioClock(BEGUN_AT.with(Instant::clone))) } else { Arc::new(SystemClock) }
}

/// An address in memory. No socket has port 0, so a test that dials it by TCP reaches nothing.
pub(super) fn address(node: u8, place: u8) -> SocketAddr {
    (Ipv4Addr::new(127, 0, node, place), 0).into()
}

/// A node in memory, as the others know it.
pub(super) fn member(id: u8) -> Member {
    Member { id: id.into(), api: address(id, API).to_string(), peer: address(id, PEER).to_string() }
}

/// The connections that arrive at an address in memory.
pub(super) fn listen(address: SocketAddr) -> impl Stream<Item = DuplexStream> + Send + Unpin + use<> {
    assert!(is_in_memory(), "a test with threads listens on sockets");
    let (connect, accepted) = mpsc::unbounded_channel();
    LISTENERS.with_borrow_mut(|listeners| listeners.insert(address, connect));
    UnboundedReceiverStream::new(accepted)
}

pub(crate) async fn connect(address: SocketAddr) -> io::Result<Box<dyn Connection>> {
    if !is_in_memory() {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        return Ok(Box::new(stream));
    }
    let (near, far) = tokio::io::duplex(PIPE_BYTES);
    let taken = LISTENERS.with_borrow(|listeners| listeners.get(&address)?.send(far).ok());
    taken.ok_or(io::ErrorKind::ConnectionRefused)?;
    Ok(Box::new(near))
}

pub(super) fn dialer() -> Dialer {
    Dialer::by(Arc::new(|address| Box::pin(connect(address.parse().unwrap()))))
}

pub(super) fn endpoint(address: SocketAddr) -> Endpoint {
    Endpoint::from_shared(format!("http://{address}")).unwrap()
}

/// A channel with a connection of its own.
pub(super) fn channel(address: SocketAddr) -> Channel {
    dialer().channel(&endpoint(address))
}

fn is_in_memory() -> bool {
    Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread
}

/// Shows [`BEGIN`] at this instant.
#[derive(Debug)]
struct TokioClock(Instant);

impl Clock for TokioClock {
    fn now(&self) -> UnixMillis {
        BEGIN.plus(self.0.elapsed())
    }
}

/// Makes the calls to the disk on the thread of the test.
struct ThisThread;

impl OffloadPort for ThisThread {
    fn run(&self, call: DiskCall) -> BoxFuture<'static, io::Result<()>> {
        Box::pin(async move {
            if !DISK_TIME.get().is_zero() {
                tokio::time::sleep(DISK_TIME.get()).await;
            }
            call();
            Ok(())
        })
    }
}
