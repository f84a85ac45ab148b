//! The calling side of consensus, over gRPC.
//!
//! The wait of NET-5 also delays changes and rights for the calls that a follower answers itself: watches, stale
//! reads and the status.
//!
//! - NET-1 nothing is dialled before there is something to send. openraft waits out its back-off inside the
//!   stream of requests, so a dead peer that was dialled first would be dialled in a hot loop.
//! - NET-2 every call names both ends (IDENT-1).
//! - NET-3 keep-alive notices a peer that falls silent, on every open stream.
//! - NET-5 a request that only tells how far the log is committed waits a moment for entries, which tell it too.
//! - NET-6 a snapshot is written only for a member that answers. openraft tries a dead one twice a second.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use belfry_internal as pb;
use belfry_internal::raft_service_client::RaftServiceClient;
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{AnyError, OptionalSend, RaftNetworkFactory};
use tokio::time::{Instant, timeout_at};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

use super::Member;
use super::config::RaftConfig;
use super::convert::{self, MalformedMessage};
use super::heartbeat_stream::Standing;
use super::identity::Identity;
use super::reversion::Acknowledged;
use super::snapshot::{SnapshotData, SnapshotFile};
use super::stragglers::{Sent, Stragglers};
use super::types::{RpcError, Snapshot, TypeConfig, Vote};
use crate::store::Offload;

/// Bytes of the largest message between nodes. A batch of entries has at most 256 KiB, or is one larger entry.
pub(super) const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// Flow-control window of a stream. The default of 64 KiB would limit a link with a long delay.
pub(super) const STREAM_WINDOW_BYTES: u32 = 2 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 4 << 20;
const SNAPSHOT_CHUNK_BYTES: usize = 1 << 20;
/// Longest time to send, verify and install a whole snapshot. Keep-alive notices a dead peer long before.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);
/// Keep-alive of a connection that sends snapshots. A ping waits behind megabytes in windows and socket
/// buffers, which a slow link carries in seconds. With the keep-alive of the other lanes, no snapshot would
/// arrive over a link of less than some 6 MB/s.
const SNAPSHOT_KEEP_ALIVE: Duration = Duration::from_secs(20);
/// Shortest limit on the setup of a stream, however short the election timeout is.
const SETUP_TIMEOUT_MIN: Duration = Duration::from_millis(500);

/// Wait of a commit for entries to go with (NET-5). A follower applies the log so much later.
const COMMIT_WAIT: Duration = Duration::from_millis(1);
/// That wait while entries follow each other within this time. It is longer than the pause between two writes of a steady
/// load.
const BUSY_COMMIT_WAIT: Duration = Duration::from_millis(20);
/// Shortest silence before a ping on the lane of questions. Members ask each other for the time every second, so a
/// connection that works needs no pings.
const QUESTIONS_PING_AFTER: Duration = Duration::from_millis(1500);

/// The purpose of a connection. Each has its own, because a snapshot or a long batch
/// must not delay a heartbeat.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Lane {
    Log,
    Heartbeat,
    Snapshot,
    Questions,
}

/// Creates connections to members. Clones share them.
#[derive(Clone)]
pub(super) struct Network {
    config: Arc<RaftConfig>,
    identity: Arc<Identity>,
    offload: Offload,
    /// A sorted map drops its connections in the same order each time, so that simulations repeat.
    channels: Arc<Mutex<BTreeMap<(Lane, String), Channel>>>,
    /// The last refusal of each member. It is logged once, not with every heartbeat.
    refusals: Arc<Mutex<BTreeMap<u64, String>>>,
    pub(super) stragglers: Stragglers,
}

impl Network {
    pub(super) fn new(config: Arc<RaftConfig>, identity: Arc<Identity>, offload: Offload) -> Self {
        let (channels, refusals, stragglers) = Default::default();
        Self { config, identity, offload, channels, refusals, stragglers }
    }

    fn connection(&self, lane: Lane, target: u64, member: &Member) -> Connection {
        let address = self.config.peer_address(target, member);
        let channel = self.channel(lane, &address);
        if let Err(error) = &channel {
            tracing::error!(node = target, address, %error, "the peer address of a member cannot be dialled");
        }
        Connection {
            target,
            member: member.clone(),
            identity: self.identity.clone(),
            offload: self.offload.clone(),
            setup_timeout: self.config.election_timeout_min.max(SETUP_TIMEOUT_MIN),
            vote_timeout: self.config.propose_timeout.max(self.config.election_timeout_min),
            acknowledged: Arc::default(),
            refusals: self.refusals.clone(),
            stragglers: self.stragglers.clone(),
            client: channel.ok().map(client),
            lane,
            standing: None,
        }
    }

    fn channel(&self, lane: Lane, address: &str) -> Result<Channel, tonic::transport::Error> {
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(channel) = channels.get(&(lane, address.to_owned())) {
            return Ok(channel.clone());
        }
        let keep_alive = match lane {
            Lane::Log | Lane::Heartbeat | Lane::Questions => {
                self.config.election_timeout_max.max(SETUP_TIMEOUT_MIN)
            }
            Lane::Snapshot => SNAPSHOT_KEEP_ALIVE,
        };
        let ping_after =
            if lane == Lane::Questions { keep_alive.max(QUESTIONS_PING_AFTER) } else { keep_alive };
        let channel = self.config.dialer.channel(&endpoint(address, ping_after, keep_alive)?);
        channels.insert((lane, address.to_owned()), channel.clone());
        Ok(channel)
    }

    /// Asks the node at `address` to identify itself.
    pub(super) async fn identify(
        &self,
        address: &str,
        timeout: Duration,
    ) -> Result<pb::IdentifyResponse, Status> {
        let channel =
            self.channel(Lane::Questions, address).map_err(|error| Status::unavailable(error.to_string()))?;
        let mut request = Request::new(pb::IdentifyRequest {});
        request.set_timeout(timeout);
        Ok(client(channel).identify(request).await?.into_inner())
    }

    /// Asks the node at `address` for the next step towards membership.
    pub(super) async fn join(
        &self,
        address: &str,
        request: pb::JoinRequest,
        timeout: Duration,
    ) -> Result<pb::JoinResponse, Status> {
        let channel =
            self.channel(Lane::Questions, address).map_err(|error| Status::unavailable(error.to_string()))?;
        let mut request = Request::new(request);
        request.set_timeout(timeout);
        Ok(client(channel).join(request).await?.into_inner())
    }
}

fn client(channel: Channel) -> RaftServiceClient<Channel> {
    RaftServiceClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

fn endpoint(
    address: &str,
    ping_after: Duration,
    ping_timeout: Duration,
) -> Result<Endpoint, tonic::transport::Error> {
    Ok(Endpoint::from_shared(format!("http://{address}"))?
        .connect_timeout(SETUP_TIMEOUT_MIN)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(ping_after)
        .keep_alive_timeout(ping_timeout)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES))
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, member: &Member) -> Connection {
        self.connection(Lane::Log, target, member)
    }

    async fn new_heartbeat_client(&mut self, target: u64, member: &Member) -> Connection {
        self.connection(Lane::Heartbeat, target, member)
    }

    async fn new_snapshot_client(&mut self, target: u64, member: &Member) -> Connection {
        self.connection(Lane::Snapshot, target, member)
    }
}

/// One lane to one member.
pub(super) struct Connection {
    target: u64,
    member: Member,
    identity: Arc<Identity>,
    offload: Offload,
    /// Longest setup of a stream. An open stream has no deadline: keep-alive notices its silence (NET-3).
    setup_timeout: Duration,
    /// Longest wait for a vote. The voter stores it first, which may take as long as a commit.
    vote_timeout: Duration,
    /// The last index that the member has acknowledged on this lane.
    acknowledged: Arc<AtomicU64>,
    refusals: Arc<Mutex<BTreeMap<u64, String>>>,
    stragglers: Stragglers,
    /// `None` if the address of the member is not valid.
    client: Option<RaftServiceClient<Channel>>,
    lane: Lane,
    /// The stream of the last heartbeat.
    standing: Option<Standing>,
}

impl Connection {
    fn client(&mut self) -> Result<&mut RaftServiceClient<Channel>, RpcError> {
        let target = self.target;
        self.client
            .as_mut()
            .ok_or_else(|| unreachable(format!("node {target} has no address that can be dialled")))
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        self.identity.address(request.metadata_mut(), self.target, &self.member);
        request
    }

    fn request_within<T>(&self, message: T, option: &RPCOption) -> Request<T> {
        let mut request = self.request(message);
        request.set_timeout(option.soft_ttl());
        request
    }

    /// Sends a heartbeat on the stream of the last one, or else on a new one.
    async fn beat(
        &mut self,
        heartbeat: AppendEntriesRequest<TypeConfig>,
    ) -> Result<AppendResult<TypeConfig>, RpcError> {
        let leader = heartbeat.vote.leader_id;
        // A heartbeat begins where the member's log is known to match.
        let acknowledged = Acknowledged { leader, index: heartbeat.prev_log_id.map_or(0, |id| id.index) };
        let heartbeat = convert::append_request_to_wire(heartbeat);
        let known = match self.standing.take() {
            Some(standing) => standing.ask(heartbeat.clone()).await.ok().flatten(),
            None => None,
        };
        let answered = match known {
            Some(answered) => answered,
            None => {
                let (mut call, error_of, setup) = (self.request(()), self.error_of(), self.setup_timeout);
                acknowledged.write(call.metadata_mut());
                let standing = tokio::time::timeout(setup, Standing::open(self.client()?, call, heartbeat))
                    .await
                    .map_err(|_| not_accepted())?
                    .map_err(&error_of)?;
                let answered = standing.answer().await.map_err(&error_of)?;
                answered.ok_or_else(|| network_error("the member ended the stream of heartbeats"))?
            }
        };
        let (standing, answer) = answered;
        self.standing = Some(standing);
        convert::append_result(answer).map_err(malformed)
    }

    fn error_of(&self) -> impl Fn(Status) -> RpcError + Send + 'static {
        let (target, refusals) = (self.target, self.refusals.clone());
        move |status| rpc_error(target, &refusals, &status)
    }
}

fn rpc_error(target: u64, refusals: &Mutex<BTreeMap<u64, String>>, status: &Status) -> RpcError {
    match status.code() {
        Code::FailedPrecondition => {
            let said = status.message().to_owned();
            let former = refusals.lock().unwrap_or_else(PoisonError::into_inner).insert(target, said.clone());
            if former.as_deref() != Some(&said) {
                tracing::error!(node = target, refusal = said, "a member refuses this node");
            }
            RpcError::Unreachable(Unreachable::new(status))
        }
        // There is no node yet, or it does not serve these calls yet: let openraft back off.
        Code::Unavailable | Code::Unimplemented => RpcError::Unreachable(Unreachable::new(status)),
        _ => RpcError::Network(NetworkError::new(status)),
    }
}

fn unreachable(message: String) -> RpcError {
    RpcError::Unreachable(Unreachable::new(&AnyError::error(message)))
}

fn network_error(message: impl ToString) -> RpcError {
    RpcError::Network(NetworkError::new(&AnyError::error(message)))
}

fn not_accepted() -> RpcError {
    network_error("the append stream was not accepted in time")
}

fn malformed(error: MalformedMessage) -> RpcError {
    network_error(error)
}

impl NetStreamAppend<TypeConfig> for Connection {
    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<TypeConfig>, RpcError>>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            // NET-1.
            let Some(first) = input.next().await else {
                return Ok(Box::pin(stream::empty()) as BoxStream<'s, _>);
            };
            // openraft sends one heartbeat a stream.
            if self.lane == Lane::Heartbeat {
                let answer = self.beat(first).await?;
                return Ok(Box::pin(stream::iter([Ok(answer)])) as BoxStream<'s, _>);
            }
            let leader = first.vote.leader_id;
            let (began_after, reached) =
                (first.prev_log_id.map_or(0, |id| id.index), self.acknowledged.clone());
            let left_behind =
                self.stragglers.clone().left_behind(move || began_after.max(reached.load(Ordering::Relaxed)));
            let input = stream::iter([first]).chain(with_commits(input)).map(convert::append_request_to_wire);
            let mut request = self.request(input);
            Acknowledged { leader, index: self.acknowledged.load(Ordering::Relaxed) }
                .write(request.metadata_mut());
            let (error_of, acknowledged) = (self.error_of(), self.acknowledged.clone());
            let response = tokio::time::timeout(self.setup_timeout, self.client()?.append(request))
                .await
                .map_err(|_| not_accepted())?
                .map_err(&error_of)?;
            let output = response.into_inner().map(move |item| {
                let answer = convert::append_result(item.map_err(&error_of)?).map_err(malformed)?;
                if let Ok(Some(matched)) = &answer {
                    acknowledged.fetch_max(matched.index, Ordering::Relaxed);
                }
                Ok(answer)
            });
            Ok(Box::pin(failing_at(left_behind, output)) as BoxStream<'s, _>)
        })
    }
}

/// Lets a stream of answers fail once its member is left behind (STRAGGLE-3).
fn failing_at<T>(
    left_behind: impl Future<Output = ()>,
    answers: impl Stream<Item = Result<T, RpcError>> + Unpin,
) -> impl Stream<Item = Result<T, RpcError>> {
    let mut answers = answers.take_until(Box::pin(left_behind));
    stream::poll_fn(move |context| {
        let answer = std::task::ready!(answers.poll_next_unpin(context));
        let failure =
            answers.take_result().map(|()| unreachable("the member is behind the log that is kept".into()));
        std::task::Poll::Ready(answer.or(failure.map(Err)))
    })
}

/// Leaves out requests without entries that another one follows at once (NET-5). openraft takes an answer for all
/// requests before it.
fn with_commits(
    requests: impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin + Send,
) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send {
    let start = (requests.fuse(), None::<Instant>, COMMIT_WAIT);
    stream::unfold(start, |(mut requests, mut entries_at, mut wait)| async move {
        let mut next = requests.next().await?;
        let until = Instant::now() + wait;
        while next.entries.is_empty()
            && let Ok(Some(newer)) = timeout_at(until, requests.next()).await
        {
            next = newer;
        }
        if !next.entries.is_empty() {
            let is_busy =
                entries_at.replace(Instant::now()).is_some_and(|at| at.elapsed() < BUSY_COMMIT_WAIT);
            wait = if is_busy { BUSY_COMMIT_WAIT } else { COMMIT_WAIT };
        }
        Some((next, (requests, entries_at, wait)))
    })
}

impl NetVote<TypeConfig> for Connection {
    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let mut request = self.request(convert::vote_request_to_wire(&rpc));
        request.set_timeout(self.vote_timeout);
        let error_of = self.error_of();
        let response = self.client()?.vote(request).await.map_err(error_of)?;
        convert::vote_response(response.into_inner()).map_err(malformed)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let request = self.request_within(convert::vote_request_to_wire(&rpc), &option);
        let error_of = self.error_of();
        let response = self.client()?.pre_vote(request).await.map_err(error_of)?;
        convert::vote_response(response.into_inner()).map_err(malformed)
    }
}

impl NetSnapshot<TypeConfig> for Connection {
    type SnapshotData = SnapshotData;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let send = async {
            let head = pb::SnapshotHead {
                vote: Some(convert::vote_to_wire(&vote)),
                last_log_id: snapshot.meta.last_log_id.as_ref().map(convert::log_id_to_wire),
                membership: Some(convert::stored_membership_to_wire(&snapshot.meta.last_membership)),
            };
            // NET-6.
            let (mut question, error_of) = (self.request(pb::IdentifyRequest {}), self.error_of());
            question.set_timeout(SNAPSHOT_KEEP_ALIVE);
            self.client()?.identify(question).await.map_err(&error_of)?;
            // This fails if the checkpoint has moved on. openraft then asks for the newer one.
            let file = snapshot.snapshot.into_file().await.map_err(network_error)?;
            let path = file.path().to_owned();
            let bytes = self.offload.run(move || path.metadata()).await.map_err(network_error)?.len();
            let index = snapshot.meta.last_log_id.map_or(0, |id| id.index);
            self.stragglers.note(self.target, Sent { index, bytes });
            let mut request = self.request(snapshot_chunks(head, file, self.offload.clone()));
            request.set_timeout(SNAPSHOT_TIMEOUT);
            let response = self.client()?.install_snapshot(request).await.map_err(error_of)?;
            let vote = convert::vote(response.into_inner().vote, "snapshot response").map_err(malformed)?;
            Ok::<_, RpcError>(SnapshotResponse::new(vote))
        };
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = send => sent.map_err(StreamingError::from),
        }
    }
}

/// The head, then the file in pieces. If the file cannot be read, the stream ends early, and the
/// receiver refuses the snapshot (SNAP-2).
fn snapshot_chunks(
    head: pb::SnapshotHead,
    file: Arc<SnapshotFile>,
    offload: Offload,
) -> impl Stream<Item = pb::SnapshotChunk> + Send + 'static {
    let head = pb::SnapshotChunk { item: Some(pb::snapshot_chunk::Item::Head(head)) };
    let data = stream::unfold((file, None, offload), |(file, opened, offload)| async move {
        let path = file.path().to_owned();
        let read = move || {
            let mut opened: File = opened.map_or_else(|| File::open(path), Ok)?;
            let mut chunk = Vec::with_capacity(SNAPSHOT_CHUNK_BYTES);
            (&mut opened).take(SNAPSHOT_CHUNK_BYTES as u64).read_to_end(&mut chunk)?;
            Ok((chunk, opened))
        };
        match offload.run(read).await {
            Ok((chunk, _)) if chunk.is_empty() => None,
            Ok((chunk, opened)) => {
                let item = pb::snapshot_chunk::Item::Data(Bytes::from(chunk));
                Some((pb::SnapshotChunk { item: Some(item) }, (file, Some(opened), offload)))
            }
            Err(error) => {
                tracing::error!(path = %file.path().display(), %error, "a snapshot could not be read");
                None
            }
        }
    });
    stream::iter([head]).chain(data)
}

impl NetBackoff<TypeConfig> for Connection {
    fn backoff(&self) -> Option<Backoff> {
        // Use the configured back-off.
        None
    }
}

impl NetTransferLeader<TypeConfig> for Connection {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let wire = self.request_within(convert::transfer_request_to_wire(&request), &option);
        let error_of = self.error_of();
        let response = self.client()?.transfer_leader(wire).await.map_err(error_of)?.into_inner();
        if response.ok {
            return Ok(Ok(()));
        }
        tracing::warn!(
            node = self.target,
            reason = response.reason,
            "a member cannot take over leadership now"
        );
        Ok(Err(TransferLeaderError::LogNotFlushed { expected: request.last_log_id().copied(), actual: None }))
    }
}

#[cfg(test)]
mod tests {
    use super::super::types::{Entry, LeaderId, LogId};
    use super::*;

    fn id(index: u64) -> LogId {
        LogId::new(LeaderId { term: 1, node_id: 1 }, index)
    }

    fn request(previous: u64, count: u64) -> AppendEntriesRequest<TypeConfig> {
        let entry = |index| Entry { log_id: id(index), payload: openraft::EntryPayload::Blank };
        AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(id(previous)),
            entries: (previous + 1..=previous + count).map(entry).collect(),
            leader_commit: None,
        }
    }

    #[belfry_limit::test(paused)]
    async fn net_5_commits_go_with_the_next_entries() {
        let (sender, requests) = tokio::sync::mpsc::unbounded_channel();
        let requests = tokio_stream::wrappers::UnboundedReceiverStream::new(requests);
        let mut sent = Box::pin(with_commits(requests));
        for (previous, count) in [(0, 1), (1, 0), (1, 0), (1, 2), (3, 0)] {
            sender.send(request(previous, count)).unwrap();
        }
        let mut next = async || sent.next().await.map(|request| request.entries.len());
        assert_eq!([next().await, next().await, next().await], [Some(1), Some(2), Some(0)]);
        drop(sender);
        assert_eq!(next().await, None);
    }

    #[belfry_limit::test(paused)]
    async fn net_5_a_commit_waits_long_only_on_a_busy_stream() {
        let (sender, requests) = tokio::sync::mpsc::unbounded_channel();
        let requests = tokio_stream::wrappers::UnboundedReceiverStream::new(requests);
        let mut sent = Box::pin(with_commits(requests));
        let mut wait_of = async |previous, count| {
            let start = Instant::now();
            sender.send(request(previous, count)).unwrap();
            sent.next().await.unwrap();
            start.elapsed()
        };
        for (index, wait) in (0..).zip([COMMIT_WAIT, BUSY_COMMIT_WAIT, COMMIT_WAIT]) {
            assert_eq!(wait_of(index, 1).await, Duration::ZERO, "entries never wait");
            assert_eq!(wait_of(index + 1, 0).await, wait);
        }
    }
}
