//! The answering side of consensus, over gRPC.

use std::fs::File;
use std::future::ready;
use std::io::Write as _;
use std::pin::Pin;
use std::sync::Arc;

use belfry_internal as pb;
use belfry_internal::raft_service_server::{RaftService, RaftServiceServer};
use futures_util::{Stream, StreamExt as _, stream};
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::VoteRequest;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use super::checkpoint::Checkpoints;
use super::config::RaftConfig;
use super::convert::{self, MalformedMessage};
use super::failure_detector::Heard;
use super::fault::{Fault, Faults};
use super::identity::Identity;
use super::joining::{self, Asking};
use super::log::RaftLog;
use super::network::MESSAGE_BYTES_MAX;
use super::reachability::Ports;
use super::reversion::Acknowledged;
use super::snapshot::{SnapshotData, SnapshotFile, TemporaryPath};
use super::split_brain::Lineage;
use super::state_machine::Shared;
use super::types::{Membership, Raft, Snapshot, SnapshotMeta, TypeConfig};
use crate::release::Release;

const STOPPING: &str = "this node is stopping";

/// The node-to-node service, to be added to the server of the peer port.
pub type PeerService = RaftServiceServer<Peer>;

/// The parts of a node that a [`Peer`] answers from.
#[derive(Clone)]
pub(super) struct PeerParts {
    pub(super) raft: Raft,
    pub(super) log: RaftLog,
    pub(super) config: Arc<RaftConfig>,
    pub(super) shared: Arc<Shared>,
    pub(super) checkpoints: Arc<Checkpoints>,
    pub(super) identity: Arc<Identity>,
    pub(super) heard: Heard,
    pub(super) faults: Faults,
    pub(super) ports: Ports,
    pub(super) asking: mpsc::Sender<Asking>,
    pub(super) stopping: CancellationToken,
}

/// Answers the other nodes. Every call but `Identify` and `Join` is admitted by [`Identity`] first.
#[derive(Clone)]
pub struct Peer {
    parts: PeerParts,
    /// Allows one snapshot to be received at a time: two would only compete for the disk.
    receiving: Arc<Semaphore>,
}

impl std::fmt::Debug for Peer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Peer").field("node", &self.parts.identity.node).finish_non_exhaustive()
    }
}

impl Peer {
    pub(super) fn service(parts: PeerParts) -> PeerService {
        let receiving = Arc::new(Semaphore::new(1));
        RaftServiceServer::new(Peer { parts, receiving })
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    fn membership(&self) -> Membership {
        self.parts.raft.metrics().borrow_watched().membership_config.membership().clone()
    }

    async fn admit<T>(&self, request: Request<T>) -> Result<T, Status> {
        self.parts.identity.admit(request.metadata(), &self.membership()).await?;
        // openraft would log an error for each request that finds it stopped.
        if self.parts.stopping.is_cancelled() {
            return Err(stopped(STOPPING));
        }
        Ok(request.into_inner())
    }

    async fn vote_request(
        &self,
        request: Request<pb::VoteRequest>,
    ) -> Result<VoteRequest<TypeConfig>, Status> {
        let request = self.admit(request).await?;
        let own = self.parts.raft.server_metrics().borrow_watched().vote;
        convert::vote_request(request, own).map_err(malformed)
    }

    /// Ends this node if it has lost entries that it acknowledged (REVERT-1).
    fn check_log(&self, acknowledged: Acknowledged) -> Result<(), Status> {
        // The installation of a snapshot removes entries before it has applied them.
        let is_installing = self.receiving.available_permits() == 0;
        let log = self.parts.log.port().state();
        // The state is empty while it is loaded (CKPT-5), and the sender may have hung up.
        let applied = self.parts.shared.watch_applied().borrow().index;
        let applied = if applied == 0 { self.parts.checkpoints.index() } else { applied };
        if is_installing {
            return Ok(());
        }
        let Some(last) = acknowledged.lost_after(&log, applied) else { return Ok(()) };
        let fault =
            Fault::Reverted { node: self.parts.identity.node, acknowledged: acknowledged.index, last };
        self.parts.faults.raise(fault.clone());
        Err(Status::failed_precondition(fault.to_string()))
    }

    /// Writes the file that follows the head of a stream, and verifies it (SNAP-2).
    async fn receive(&self, mut chunks: Streaming<pb::SnapshotChunk>) -> Result<Arc<SnapshotFile>, Status> {
        let path = TemporaryPath::new(self.parts.checkpoints.receiving_path());
        let (offload, place) = (self.parts.checkpoints.offload(), path.path().to_owned());
        let mut out = offload.run(move || File::create(place)).await.map_err(local)?;
        while let Some(chunk) = chunks.message().await? {
            match chunk.item {
                Some(pb::snapshot_chunk::Item::Data(data)) => {
                    let written = offload.run(move || out.write_all(&data).map(|()| out)).await;
                    out = written.map_err(local)?;
                }
                Some(pb::snapshot_chunk::Item::Head(_)) | None => {
                    return Err(Status::invalid_argument("the snapshot has a second head"));
                }
            }
        }
        drop(out);
        let verified = offload.run(move || SnapshotFile::verify(path)).await;
        verified.map_err(|error| Status::data_loss(format!("the snapshot arrived damaged: {error}")))
    }
}

fn malformed(error: MalformedMessage) -> Status {
    Status::invalid_argument(error.to_string())
}

/// The error for a disk of this node that cannot take the snapshot.
fn local(error: std::io::Error) -> Status {
    Status::internal(format!("the snapshot cannot be stored: {error}"))
}

/// The error for stopped consensus. For the caller, this node is gone.
fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

#[tonic::async_trait]
impl RaftService for Peer {
    async fn vote(&self, request: Request<pb::VoteRequest>) -> Result<Response<pb::VoteResponse>, Status> {
        let request = self.vote_request(request).await?;
        let response = self.parts.raft.vote(request).await.map_err(stopped)?;
        Ok(Response::new(convert::vote_response_to_wire(&response)))
    }

    async fn pre_vote(
        &self,
        request: Request<pb::VoteRequest>,
    ) -> Result<Response<pb::VoteResponse>, Status> {
        let request = self.vote_request(request).await?;
        let mut response = self.parts.raft.pre_vote(request).await.map_err(stopped)?;
        // SUCCEED-1.
        response.vote_granted &=
            !self.parts.heard.was_suspected_wrongly(self.parts.config.election_timeout_max);
        Ok(Response::new(convert::vote_response_to_wire(&response)))
    }

    type AppendStream = Pin<Box<dyn Stream<Item = Result<pb::AppendResponse, Status>> + Send>>;

    async fn append(
        &self,
        request: Request<Streaming<pb::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let acknowledged = Acknowledged::read(request.metadata());
        // The first item that is not readable ends the stream, because skipping it would leave a gap.
        let input = self.admit(request).await?.map(readable);
        acknowledged.map_or(Ok(()), |acknowledged| self.check_log(acknowledged))?;
        let listening = self.parts.heard.listen();
        let stopping = self.parts.stopping.clone();
        let input = input.take_while(move |item| ready(item.is_some() && !stopping.is_cancelled()));
        let input = input.filter_map(ready);
        // Record the call before openraft sees the request. A task that learns of the leader from openraft
        // then finds that the leader was heard.
        let input = input.inspect(move |request| {
            listening.note(request.vote.leader_id.term, request.leader_commit.map_or(0, |id| id.index));
        });
        let output = self.parts.raft.stream_append(Box::pin(input));
        let output = output.map(|item| item.map(convert::append_result_to_wire).map_err(stopped));
        // openraft logs an error for each answer that is still awaited when its core stops.
        let output = output.take_until(self.parts.stopping.clone().cancelled_owned());
        let stopping = self.parts.stopping.clone();
        let cut_off = stream::iter([STOPPING]).filter(move |_| ready(stopping.is_cancelled()));
        Ok(Response::new(Box::pin(output.chain(cut_off.map(|why| Err(stopped(why)))))))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<pb::SnapshotChunk>>,
    ) -> Result<Response<pb::SnapshotResponse>, Status> {
        let mut chunks = self.admit(request).await?;
        let _permit = self
            .receiving
            .try_acquire()
            .map_err(|_| Status::resource_exhausted("another snapshot is being received"))?;
        let Some(pb::snapshot_chunk::Item::Head(head)) = chunks.message().await?.and_then(|chunk| chunk.item)
        else {
            return Err(Status::invalid_argument("the snapshot has no head"));
        };
        let vote = convert::vote(head.vote, "snapshot head").map_err(malformed)?;
        let meta = SnapshotMeta {
            last_log_id: head.last_log_id.map(convert::log_id),
            last_membership: convert::stored_membership(head.membership).map_err(malformed)?,
        };
        let file = self.receive(chunks).await?;
        if file.head.applied != meta.last_log_id || file.head.membership != meta.last_membership {
            return Err(Status::data_loss("the snapshot is not the one that was announced"));
        }
        let snapshot = Snapshot { meta, snapshot: SnapshotData::of_file(file) };
        let response = self.parts.raft.install_full_snapshot(vote, snapshot).await.map_err(stopped)?;
        Ok(Response::new(pb::SnapshotResponse { vote: Some(convert::vote_to_wire(&response.vote)) }))
    }

    async fn transfer_leader(
        &self,
        request: Request<pb::TransferRequest>,
    ) -> Result<Response<pb::TransferResponse>, Status> {
        let request = convert::transfer_request(self.admit(request).await?).map_err(malformed)?;
        let response = self.parts.raft.handle_transfer_leader(request).await.map_err(stopped)?;
        let reason = response.err().map(|error| error.to_string());
        let response = pb::TransferResponse { ok: reason.is_none(), reason: reason.unwrap_or_default() };
        Ok(Response::new(response))
    }

    async fn join(&self, request: Request<pb::JoinRequest>) -> Result<Response<pb::JoinResponse>, Status> {
        let (answer, answered) = oneshot::channel();
        let too_many = |_| Status::resource_exhausted("other nodes are being let in: ask again");
        self.parts.asking.try_send((request.into_inner(), answer)).map_err(too_many)?;
        joining::answer(answered.await.map_err(|_| stopped(STOPPING))?).map(Response::new)
    }

    async fn identify(
        &self,
        _request: Request<pb::IdentifyRequest>,
    ) -> Result<Response<pb::IdentifyResponse>, Status> {
        let state = self.parts.log.port().state();
        let has_log = state.last.is_some() || state.vote.is_some();
        let cluster = self.parts.identity.cluster();
        let own = self.parts.config.initial_members.get(&self.parts.config.node_id).cloned();
        let (api_address, peer_address) = own.map(|own| (own.api, own.peer)).unwrap_or_default();
        let lineage = Lineage::own(&self.parts.identity, &self.parts.shared);
        let Release { version, commit } = Release::own();
        let certificate = self.parts.config.dialer.certificate();
        Ok(Response::new(pb::IdentifyResponse {
            holds_feature_level: self.parts.config.holds_feature_level,
            certificate_start_unix_ms: certificate.as_ref().map(|valid| valid.start.0),
            certificate_end_unix_ms: certificate.map(|valid| valid.end.0),
            version,
            commit,
            origin_cluster_id: lineage.origin,
            restored_unix_ms: lineage.restored_at.map(|at| at.0),
            initialized: has_log || cluster.is_some(),
            cluster_id: cluster.unwrap_or_default(),
            node_id: self.parts.identity.node,
            incarnation: self.parts.identity.incarnation.clone(),
            membership: Some(convert::membership_to_wire(&self.membership())),
            feature_level: belfry_core::FEATURE_LEVEL,
            api_address,
            peer_address,
            applied_membership: Some(convert::stored_membership_to_wire(&self.parts.shared.membership())),
            clock_unix_ms: self.parts.config.clock.now().0,
            low_disk_bytes: self.parts.config.low_disk_bytes(),
            slow_sync_ms: self.parts.log.slow_sync().and_then(|taken| taken.as_millis().try_into().ok()),
            settings: (*self.parts.config.settings).clone().into_iter().collect(),
            api_reached: self.parts.ports.results_of(self.parts.identity.node),
            cluster_keys: self
                .parts
                .config
                .own_keys()
                .iter()
                .map(|key| key.to_bytes().to_vec().into())
                .collect(),
        }))
    }
}

fn readable(
    item: Result<pb::AppendRequest, Status>,
) -> Option<openraft::raft::AppendEntriesRequest<TypeConfig>> {
    match item.map(convert::append_request) {
        Ok(Ok(request)) => Some(request),
        Ok(Err(error)) => {
            tracing::error!(%error, "a peer sent an append request that is not readable");
            None
        }
        Err(status) => {
            tracing::debug!(%status, "an append stream ended");
            None
        }
    }
}
