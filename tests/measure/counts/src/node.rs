//! The shipping node on the current thread, with its disk and its connections in memory.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use belfry_core::UnixMillis;
use belfry_server::clock::{Clock, ShiftedClock};
use belfry_server::config::{Config, Period};
use belfry_server::node::{Environment, Node, Threads};
use belfry_server::raft::Stores;
use belfry_server::store::{
    CheckpointPort as _, DataFolder, DiskCall, Identity, LogPort as _, MemoryCheckpoint, MemoryLog, Offload,
    OffloadPort,
};
use belfry_server::transport::{Connection, Dialer, Incoming};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use tokio::sync::mpsc;
use tokio_util::io::{InspectReader, InspectWriter};

/// Bytes under way in one direction of a connection: the node's HTTP/2 window.
const PIPE_BYTES: usize = 2 << 20;

/// The clock, the disk and the network of a node.
pub(crate) struct Host {
    /// Wall time, which stands still between steps.
    pub(crate) clock: Arc<ShiftedClock>,
    /// Connects to the node, whatever the address.
    pub(crate) dialer: belfry_sdk::transport::Dialer,
    log: Arc<MemoryLog>,
    checkpoint: Arc<MemoryCheckpoint>,
    wire_bytes: Arc<AtomicU64>,
}

impl Host {
    /// Starts a cluster of one node in an empty folder, and waits until all features are in force.
    pub(crate) async fn start(folder: &Path, now: UnixMillis) -> anyhow::Result<(Self, Node)> {
        let wire_bytes = Arc::new(AtomicU64::new(0));
        let (dialer, api) = network(wire_bytes.clone());
        let clock = Arc::new(ShiftedClock::new(Arc::new(StillClock(now))));
        let host = Self { clock, dialer, log: Arc::default(), checkpoint: Arc::default(), wire_bytes };
        let identity = DataFolder::open(folder, Identity { cluster_id: None, node_id: Some(1) })?;
        let environment = Environment {
            clock: host.clock.clone(),
            stores: Stores {
                identity: Arc::new(Mutex::new(identity)),
                log: host.log.clone(),
                checkpoint: host.checkpoint.clone(),
                offload: Offload::new(ThisThread),
            },
            dialer: Dialer::by(Arc::new(|_| {
                Box::pin(async { Err(io::Error::other("there is no other node")) })
            })),
            api,
            peer: Incoming::by(stream::pending().boxed()),
            admin: None,
            web: None,
            callers: Threads::Shared,
            keyring: None,
        };
        let node = Node::start_on(&config(folder), environment).await?;
        node.upgraded().await;
        Ok((host, node))
    }

    /// Bytes so far: in the log, in the checkpoint, and on all connections.
    pub(crate) fn bytes(&self) -> io::Result<[u64; 3]> {
        let mut checkpoint = 0;
        for block in self.checkpoint.blocks()? {
            checkpoint += block?.1.len() as u64;
        }
        Ok([self.log.state().retained_bytes, checkpoint, self.wire_bytes.load(Ordering::Relaxed)])
    }
}

fn config(folder: &Path) -> Config {
    let mut config = Config::default();
    config.node.id = 1;
    config.node.data = folder.display().to_string();
    config.clock.jump_held_for = Period::from_secs(0);
    // Valgrind slows the work down many times. No timer may add to it for that reason.
    config.raft.heartbeat_ms = 10_000;
    config.raft.election_min_ms = 60_000;
    config.raft.election_max_ms = 100_000;
    config.raft.checkpoint_interval = Period::from_secs(3600);
    config.dispatch.offer_timeout = Period::from_secs(3600);
    config.dispatch.keep_alive = Period::from_secs(10);
    config
}

/// Both ends of a network that adds the bytes of both directions to `bytes`.
fn network(bytes: Arc<AtomicU64>) -> (belfry_sdk::transport::Dialer, Incoming) {
    let (connect, mut accepted) = mpsc::channel::<Box<dyn Connection>>(1);
    let count = move |data: &[u8]| {
        bytes.fetch_add(data.len() as u64, Ordering::Relaxed);
    };
    let dialer = belfry_sdk::transport::Dialer::by(Arc::new(move |_| {
        let (client, server) = tokio::io::duplex(PIPE_BYTES);
        let client = InspectReader::new(InspectWriter::new(client, count.clone()), count.clone());
        let connect = connect.clone();
        Box::pin(async move {
            connect.send(Box::new(server)).await.map_err(|_| io::Error::other("the node has stopped"))?;
            Ok(Box::new(client) as Box<dyn belfry_sdk::transport::Connection>)
        })
    }));
    (dialer, Incoming::by(stream::poll_fn(move |cx| accepted.poll_recv(cx)).map(Ok).boxed()))
}

#[derive(Debug)]
struct StillClock(UnixMillis);

impl Clock for StillClock {
    fn now(&self) -> UnixMillis {
        self.0
    }
}

/// Makes calls to the disk on the thread that is counted.
struct ThisThread;

impl OffloadPort for ThisThread {
    fn run(&self, call: DiskCall) -> BoxFuture<'static, io::Result<()>> {
        Box::pin(async move {
            call();
            Ok(())
        })
    }
}
