//! Nodes on the loopback interface, which take the streams of the executor under test.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use belfry_proto::v1 as pb;
use belfry_proto::v1::executor_service_server::{ExecutorService, ExecutorServiceServer};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Server;
use tonic::{Code, Request, Response, Status, Streaming};
use tonic_types::{ErrorDetails, StatusExt as _};

use crate::lock::{Lock, Wire};

/// Messages under way to the executor. One that reads no more loses its stream, as with a real leader.
const OUTBOUND_MAX: usize = 256;
/// The first byte of a TLS handshake (RFC 8446, section 5.1).
const HANDSHAKE: u8 = 22;
/// Bytes between TLS and the server: the window of HTTP/2.
const PIPE_BYTES: usize = 64 * 1024;

/// The number of dials that both nodes refuse, as followers do that have just lost their leader.
#[derive(Debug, Default)]
pub(crate) struct Door(AtomicU32);

impl Door {
    const SHUT: u32 = u32::MAX;

    /// Refuses this many dials, and takes the next one.
    pub(crate) fn refuse(&self, dials: u32) {
        self.0.store(dials, Ordering::Relaxed);
    }

    /// Refuses all dials until [`Door::refuse`] says otherwise.
    pub(crate) fn shut(&self) {
        self.refuse(Self::SHUT);
    }

    fn refuses(&self) -> bool {
        let less = |left: u32| match left {
            0 => None,
            Self::SHUT => Some(Self::SHUT),
            _ => Some(left - 1),
        };
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, less).is_ok()
    }
}

/// One node. It has threads of its own, so that dropping it cuts its connections as a crash does.
pub(crate) struct Node(Option<Runtime>);

/// The leader's side of one stream. Dropping it ends the stream.
pub(crate) struct Stream {
    /// The index of the node that took it.
    pub(crate) node: usize,
    pub(crate) first: Option<pb::executor_message::Message>,
    inbound: Streaming<pb::ExecutorMessage>,
    outbound: mpsc::Sender<Result<pb::ExecutorReply, Status>>,
}

/// Starts two nodes. Both lead: the judge is behind either.
pub(crate) fn start(
    door: &Arc<Door>,
    lock: Option<&Arc<Lock>>,
) -> io::Result<([Node; 2], [SocketAddr; 2], mpsc::Receiver<Stream>)> {
    let listeners = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
    let addresses = [listeners[0].local_addr()?, listeners[1].local_addr()?];
    let (dialled, streams) = mpsc::channel(16);
    let [first, second] = listeners;
    let serve = |node: usize, listener| {
        let service = Service {
            node,
            other: addresses[1 - node],
            door: Arc::clone(door),
            lock: lock.cloned(),
            wire: Wire::Plain,
            dialled: dialled.clone(),
        };
        Node::serve(listener, service)
    };
    Ok(([serve(0, first)?, serve(1, second)?], addresses, streams))
}

impl Node {
    fn serve(listener: TcpListener, service: Service) -> io::Result<Self> {
        listener.set_nonblocking(true)?;
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let _entered = runtime.enter();
        let listener = tokio::net::TcpListener::from_std(listener)?;
        runtime.spawn(async move {
            loop {
                if let Ok((connection, _)) = listener.accept().await {
                    tokio::spawn(service.clone().attend(connection));
                }
            }
        });
        Ok(Self(Some(runtime)))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

impl Stream {
    /// The next message, or `None` if the executor has ended the stream or lost it.
    pub(crate) async fn next(&mut self) -> Option<pb::ExecutorMessage> {
        self.inbound.message().await.ok().flatten()
    }

    /// Sends a message. Returns false if the executor is gone, or reads nothing.
    pub(crate) fn say(&self, reply: pb::ExecutorReply) -> bool {
        self.outbound.try_send(Ok(reply)).is_ok()
    }

    /// Ends the stream as a leader does whose reign is over.
    pub(crate) fn end(self) {
        // Without room for the status the stream ends without one.
        let _ = self.outbound.try_send(Err(Status::unavailable("leadership moved: dial again")));
    }
}

#[derive(Clone)]
struct Service {
    node: usize,
    other: SocketAddr,
    door: Arc<Door>,
    lock: Option<Arc<Lock>>,
    wire: Wire,
    dialled: mpsc::Sender<Stream>,
}

impl Service {
    /// Serves one connection. A node with a key takes plain ones, too, to see whether they carry the token.
    async fn attend(mut self, connection: TcpStream) -> anyhow::Result<()> {
        let mut first = [0];
        connection.peek(&mut first).await?;
        let lock = if first == [HANDSHAKE] { self.lock.clone() } else { None };
        let Some(lock) = lock else {
            let router = Server::builder().add_service(ExecutorServiceServer::new(self));
            return Ok(router.serve_with_incoming(tokio_stream::once(io::Result::Ok(connection))).await?);
        };
        let (tls, wire) = lock.handshake();
        self.wire = wire;
        let mut secured = tls.accept(connection).await?.stream;
        // Tonic serves a pipe as it is, and a stream of TLS only through a wrapper.
        let (mut near, far) = tokio::io::duplex(PIPE_BYTES);
        let router = Server::builder().add_service(ExecutorServiceServer::new(self));
        router.serve_with_incoming(tokio_stream::once(io::Result::Ok(far))).await?;
        tokio::io::copy_bidirectional(&mut secured, &mut near).await?;
        Ok(())
    }

    /// The refusal of a follower, which names the leader.
    fn not_leader(&self) -> Status {
        let metadata = [("leader_address".to_owned(), self.other.to_string())];
        let details = ErrorDetails::with_error_info("NOT_LEADER", "belfry", metadata);
        Status::with_error_details(Code::Unavailable, "this node does not lead", details)
    }
}

#[tonic::async_trait]
impl ExecutorService for Service {
    type SessionStream = ReceiverStream<Result<pb::ExecutorReply, Status>>;

    async fn session(
        &self,
        request: Request<Streaming<pb::ExecutorMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        if let Some(lock) = &self.lock {
            lock.admit(self.wire, request.metadata().get("authorization").map(|shown| shown.as_bytes()))?;
        }
        if self.door.refuses() {
            return Err(self.not_leader());
        }
        let mut inbound = request.into_inner();
        // Real nodes answer the call after Hello, too.
        let first = inbound.message().await?.and_then(|message| message.message);
        let (outbound, replies) = mpsc::channel(OUTBOUND_MAX);
        let stream = Stream { node: self.node, first, inbound, outbound };
        self.dialled.send(stream).await.map_err(|_| Status::unavailable("the scenario is over"))?;
        Ok(Response::new(ReceiverStream::new(replies)))
    }
}
