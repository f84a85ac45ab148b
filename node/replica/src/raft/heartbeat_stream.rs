//! One stream for all heartbeats to a member. A new stream for each of them costs both nodes more than the heartbeat
//! itself.
//!
//! - STAND-1: a question takes the stream, and gives it back with the answer. So the late answer to a heartbeat that was
//!   given up is never taken for that to a later one.
//! - STAND-2: the first heartbeat of a stream takes one round trip, as each later one does. An answer renews the
//!   leader's lease from the sending of its request, so a second round trip would use the lease up on a long way.

use belfry_internal as pb;
use belfry_internal::raft_service_client::RaftServiceClient;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};

pub(super) struct Standing {
    requests: mpsc::Sender<pb::AppendRequest>,
    answers: Streaming<pb::AppendResponse>,
}

impl Standing {
    /// Opens a stream with its first request. `call` adds what each call has.
    pub(super) async fn open(
        client: &mut RaftServiceClient<Channel>,
        call: Request<()>,
        first: pb::AppendRequest,
    ) -> Result<Self, Status> {
        // Each request is answered before the next one.
        let (requests, sent) = mpsc::channel(1);
        // The request goes along with the call. Sent after it, its answer would take two round trips (STAND-2).
        requests.try_send(first).expect("a new channel has room");
        let answers = client.append(call.map(|()| ReceiverStream::new(sent))).await?.into_inner();
        Ok(Self { requests, answers })
    }

    /// Sends a request and waits for its answer. `None`: the member has ended the stream.
    pub(super) async fn ask(
        self,
        request: pb::AppendRequest,
    ) -> Result<Option<(Self, pb::AppendResponse)>, Status> {
        if self.requests.try_send(request).is_err() {
            return Ok(None);
        }
        self.answer().await
    }

    /// Waits for the answer to the last request. `None`: the member has ended the stream.
    pub(super) async fn answer(mut self) -> Result<Option<(Self, pb::AppendResponse)>, Status> {
        Ok(self.answers.message().await?.map(|answer| (self, answer)))
    }
}
