//! Watches: streams of changes and of output that go on at another node when their own goes away.
//!
//! - Upholds SDK-5: a watch that moves begins behind the last response that it delivered. It leaves nothing out and
//!   may repeat a change. If no node keeps the next changes, the watch ends with `ClientError::Compacted`:
//!   list again.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status, Streaming};

use super::{ANSWER_BYTES_MAX, Client};
use crate::address::Address;
use crate::backoff::Backoff;
use crate::error::{ClientError, Refusal};
use crate::lookout::{Detour, RECENT, ago};
use crate::pb;
use crate::pb::run_service_client::RunServiceClient;
use crate::pb::schedule_service_client::ScheduleServiceClient;
use crate::transport::Link;

/// Nodes send something every 5 seconds, so three silent intervals mean a dead connection.
const SILENCE_MAX: Duration = Duration::from_secs(15);
/// A node that is behind takes up to 3 seconds to reach a revision that another node gave out.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// First and longest wait between tries. An election takes no longer.
const BACKOFF_FIRST: Duration = Duration::from_millis(100);
const BACKOFF_CAP: Duration = Duration::from_secs(2);

/// The responses of a watch. It ends after its first error.
pub struct Watch<T>(Pin<Box<dyn Stream<Item = Result<T, ClientError>> + Send>>);

impl<T> Stream for Watch<T> {
    type Item = Result<T, ClientError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.as_mut().poll_next(context)
    }
}

impl<T> Watch<T> {
    /// The next response, or `None` after an error.
    ///
    /// ```no_run
    /// # use belfry_sdk::{Client, ClientError, Run, pb};
    /// # async fn example(client: Client) -> Result<(), ClientError> {
    /// let parent = "namespaces/default/schedules/invoice".to_owned();
    /// let mut changes = client.watch_runs(pb::WatchRunsRequest { parent, ..Default::default() });
    /// while let Some(response) = changes.next().await {
    ///     response?.runs.into_iter().map(Run::from).for_each(|run| println!("{run}"));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[expect(clippy::should_implement_trait, reason = "it has the name that streams have for it")]
    pub fn next(&mut self) -> impl Future<Output = Option<Result<T, ClientError>>> + Send + Unpin {
        StreamExt::next(&mut self.0)
    }
}

impl<T> fmt::Debug for Watch<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Watch")
    }
}

impl Client {
    /// Streams changes of runs after `start_revision`. The first response comes at once. Others follow at
    /// least every few seconds, with runs or without.
    ///
    /// If the node goes away, the watch goes on at another one (SDK-5). It ends with
    /// [`ClientError::Compacted`] if the changes are not kept any more, and with [`ClientError::Unreachable`]
    /// if no node answers for as long as a call may take.
    #[must_use]
    pub fn watch_runs(&self, request: pb::WatchRunsRequest) -> Watch<pb::WatchRunsResponse> {
        self.watch(request)
    }

    /// Streams schedules that are created, changed or deleted. It behaves like [`Client::watch_runs`].
    #[must_use]
    pub fn watch_schedules(&self, request: pb::WatchSchedulesRequest) -> Watch<pb::WatchSchedulesResponse> {
        self.watch(request)
    }

    /// Streams the output of a run while it runs, and then the state in which it ended. The first response comes at
    /// once, with the output so far.
    ///
    /// If the leader or the executor goes away, the stream goes on behind the last byte (SDK-5).
    #[must_use]
    pub fn tail_run(&self, request: pb::TailRunRequest) -> Watch<pb::RunOutput> {
        self.watch(request)
    }

    fn watch<R: WatchRequest>(&self, request: R) -> Watch<R::Response> {
        let follow = Follow {
            client: self.clone(),
            request,
            address: self.target(),
            stream: None,
            backoff: Backoff::new(BACKOFF_FIRST, BACKOFF_CAP),
            heard_at: Instant::now(),
            since: ago(RECENT),
        };
        Watch(Box::pin(futures_util::stream::unfold(Some(follow), |follow| async {
            let mut follow = follow?;
            match follow.next().await {
                Ok(response) => {
                    let goes_on = !R::is_last(&response);
                    Some((Ok(response), goes_on.then_some(follow)))
                }
                Err(error) => Some((Err(error), None)),
            }
        })))
    }
}

/// A request that opens a watch.
trait WatchRequest: Clone + Send + 'static {
    type Response: Send + 'static;

    /// Makes another stream begin behind a response.
    fn go_on_after(&mut self, response: &Self::Response);
    /// Returns true if nothing follows a response.
    fn is_last(_: &Self::Response) -> bool {
        false
    }
    fn open(self, connection: Link)
    -> impl Future<Output = Result<Streaming<Self::Response>, Status>> + Send;
}

macro_rules! watched {
    ($request:ident, $response:ident, $client:ident, $method:ident) => {
        impl WatchRequest for pb::$request {
            type Response = pb::$response;

            fn go_on_after(&mut self, response: &pb::$response) {
                self.start_revision = response.revision.max(self.start_revision);
            }

            async fn open(self, connection: Link) -> Result<Streaming<pb::$response>, Status> {
                let mut client = $client::new(connection).max_decoding_message_size(ANSWER_BYTES_MAX);
                client.$method(self).await.map(|answer| answer.into_inner())
            }
        }
    };
}

watched!(WatchRunsRequest, WatchRunsResponse, RunServiceClient, watch_runs);
watched!(WatchSchedulesRequest, WatchSchedulesResponse, ScheduleServiceClient, watch_schedules);

impl WatchRequest for pb::TailRunRequest {
    type Response = pb::RunOutput;

    fn go_on_after(&mut self, output: &pb::RunOutput) {
        (self.attempt, self.position) = (output.attempt, output.position + output.data.len() as u64);
    }

    fn is_last(output: &pb::RunOutput) -> bool {
        output.state() != pb::run::State::Unspecified
    }

    async fn open(self, connection: Link) -> Result<Streaming<pb::RunOutput>, Status> {
        let mut client = RunServiceClient::new(connection).max_decoding_message_size(ANSWER_BYTES_MAX);
        client.tail_run(self).await.map(|answer| answer.into_inner())
    }
}

struct Follow<R: WatchRequest> {
    client: Client,
    request: R,
    /// The node of the stream, or of the last try to open one.
    address: Address,
    stream: Option<(Link, Streaming<R::Response>)>,
    backoff: Backoff,
    /// The time of the last response.
    heard_at: Instant,
    /// Elections after this time can move the watch.
    since: Instant,
}

/// The reason why a node gives no further response.
enum Break {
    Refused(Status),
    Failed(String),
    Replaced(Box<Detour>),
}

impl<R: WatchRequest> Follow<R> {
    async fn next(&mut self) -> Result<R::Response, ClientError> {
        loop {
            let cause = match self.read().await {
                Ok(response) => {
                    self.request.go_on_after(&response);
                    self.backoff.reset();
                    self.heard_at = Instant::now();
                    self.since = self.heard_at;
                    return Ok(response);
                }
                Err(Break::Replaced(detour)) => {
                    self.client.take_detour(&self.address, *detour);
                    self.since = Instant::now();
                    continue;
                }
                Err(Break::Refused(status)) => self.client.last_word(&self.address, status)?,
                Err(Break::Failed(cause)) => cause,
            };
            self.turn(&cause).await?;
        }
    }

    /// Reads one response, from a new stream if there is none. Keeps the stream only if that succeeds.
    async fn read(&mut self) -> Result<R::Response, Break> {
        let (connection, mut stream) = match self.stream.take() {
            Some(open) => open,
            None => self.open().await?,
        };
        let message = timeout(SILENCE_MAX, stream.message());
        let message =
            self.client.shared.lookout.guard(&self.address, Some(&connection), self.since, message).await;
        match message.map_err(Break::Replaced)? {
            Ok(Ok(Some(response))) => {
                self.stream = Some((connection, stream));
                Ok(response)
            }
            Ok(Ok(None)) => Err(Break::Failed("the stream ended".to_owned())),
            Ok(Err(status)) => Err(Break::Refused(status)),
            Err(_) => Err(Break::Failed("nothing was heard for a while".to_owned())),
        }
    }

    async fn open(&mut self) -> Result<(Link, Streaming<R::Response>), Break> {
        self.address = self.client.target();
        let shared = &self.client.shared;
        let connected = self.client.connection(&self.address, shared.options.try_timeout);
        let connected = shared.lookout.guard(&self.address, None, self.since, connected).await;
        let connection = connected.map_err(Break::Replaced)?.map_err(|it| Break::Failed(it.cause))?;
        let opened = timeout(OPEN_TIMEOUT, self.request.clone().open(connection.clone()));
        let opened = shared.lookout.guard(&self.address, Some(&connection), self.since, opened).await;
        match opened.map_err(Break::Replaced)? {
            Ok(stream) => Ok((connection, stream.map_err(Break::Refused)?)),
            Err(_) => Err(Break::Failed("no answer in time".to_owned())),
        }
    }

    /// Turns to the next node and waits, unless no node has answered for too long.
    async fn turn(&mut self, cause: &str) -> Result<(), ClientError> {
        let address = &self.address;
        tracing::debug!(%address, cause, "a watch was interrupted");
        self.client.with_state(|state| {
            // The next call to this node connects afresh.
            state.connections.remove(address);
            state.directory.failed(address);
        });
        if self.heard_at.elapsed() >= self.client.shared.options.timeout {
            let endpoints = self.client.endpoints();
            return Err(ClientError::Unreachable { endpoints, cause: cause.to_owned() });
        }
        sleep(self.backoff.delay()).await;
        Ok(())
    }
}

impl Client {
    /// The cause, if the stream may go on, or else the error.
    fn last_word(&self, address: &Address, status: Status) -> Result<String, ClientError> {
        if self.has_newer_token(address, &status) {
            return Ok(status.message().to_owned());
        }
        last_word(status)
    }
}

/// The cause, if the stream may go on at another node, or else the error.
fn last_word(status: Status) -> Result<String, ClientError> {
    match status.code() {
        // Another node may have room.
        Code::ResourceExhausted
        | Code::Unavailable
        | Code::Cancelled
        | Code::DeadlineExceeded
        | Code::Unknown
        | Code::Internal
        | Code::Ok => Ok(Refusal::of(&status).to_string()),
        Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::FailedPrecondition
        | Code::Aborted
        | Code::OutOfRange
        | Code::Unimplemented
        | Code::DataLoss
        | Code::Unauthenticated => Err(ClientError::refused(status)),
    }
}
