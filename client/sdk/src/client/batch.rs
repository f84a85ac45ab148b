//! Many schedules in one call, each with its own answer; and all schedules of a namespace as a stream.
//!
//! - SDK-6: a batch that changes something is repeated like a single call, also if only some of its items
//!   were UNAVAILABLE. Each item keeps its request id, so none is carried out twice.
//! - SDK-7: a list that breaks off goes on behind the last page that arrived. It leaves out no schedule that
//!   exists all the time, and repeats none.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use belfry_proto::methods::Mutation;
use belfry_proto::v1::batch_schedules_response::result::Result as Item;
use belfry_schedule::level;
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use prost::Message as _;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status, Streaming};
use tonic_types::pb as rpc;

use super::call::Repeat;
use super::level::take_too_new;
use super::unary::Method;
use super::{ANSWER_BYTES_MAX, Call, Client};
use crate::backoff::Backoff;
use crate::error::ClientError;
use crate::pb;
use crate::pb::schedule_service_client::ScheduleServiceClient;
use crate::random;

/// The service of all batches.
const SERVICE: &str = "ScheduleService";
/// First and longest wait before a broken list goes on.
const BACKOFF_FIRST: Duration = Duration::from_millis(50);
const BACKOFF_CAP: Duration = Duration::from_secs(1);

/// The answer to one item of a batch.
pub type ItemResult<T> = Result<T, ClientError>;

/// The schedules of a list, page by page, in order of name. It ends after its first error.
pub struct SchedulePages(Pin<Box<dyn Stream<Item = Result<pb::ListSchedulesResponse, ClientError>> + Send>>);

impl Stream for SchedulePages {
    type Item = Result<pb::ListSchedulesResponse, ClientError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.as_mut().poll_next(context)
    }
}

impl SchedulePages {
    /// The next page, or `None` after the last one.
    #[expect(clippy::should_implement_trait, reason = "it has the name that streams have for it")]
    pub fn next(
        &mut self,
    ) -> impl Future<Output = Option<Result<pb::ListSchedulesResponse, ClientError>>> + Send + Unpin {
        self.0.next()
    }
}

impl fmt::Debug for SchedulePages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SchedulePages")
    }
}

macro_rules! batches {
    ($($(#[$doc:meta])* $name:ident($item:ident, $request:ident) -> $answer:ty, $read:ident;)+) => {
        impl Client {$(
            $(#[$doc])*
            pub fn $name(&self, requests: Vec<pb::$item>) -> Call<'_, Vec<ItemResult<$answer>>> {
                let method = Method { service: SERVICE, name: stringify!($name) };
                Box::pin(self.change_all(method, stringify!($request), requests, $read))
            }
        )+}
    };
}

batches! {
    /// Creates at most 1000 schedules, each as [`Client::create_schedule`] does. Answers for each one, in
    /// order; a schedule in the answer has only the first of its next times.
    ///
    /// The call fails as a whole if it is too large, if it names a schedule twice, or if no node answers for
    /// all items in time. To repeat a batch after [`ClientError::OutcomeUnknown`], choose the request ids
    /// yourself and send them again.
    ///
    /// ```no_run
    /// # async fn example(client: belfry_sdk::Client, requests: Vec<belfry_sdk::pb::CreateScheduleRequest>)
    /// # -> Result<(), belfry_sdk::ClientError> {
    /// for (number, answer) in client.batch_create_schedules(requests).await?.into_iter().enumerate() {
    ///     match answer {
    ///         Ok(schedule) => println!("created {}", schedule.name),
    ///         Err(error) => eprintln!("item {number}: {error}"),
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    batch_create_schedules(CreateScheduleRequest, BatchCreateSchedulesRequest) -> pb::Schedule, schedule;
    /// Changes at most 1000 schedules, each as [`Client::update_schedule`] does. Answers for each one, in
    /// order; a schedule in the answer has only the first of its next times.
    batch_update_schedules(UpdateScheduleRequest, BatchUpdateSchedulesRequest) -> pb::Schedule, schedule;
    /// Deletes at most 1000 schedules, each as [`Client::delete_schedule`] does. Answers for each one, in
    /// order.
    batch_delete_schedules(DeleteScheduleRequest, BatchDeleteSchedulesRequest) -> (), deleted;
}

impl Client {
    /// Reads at most 1000 schedules, each as [`Client::get_schedule`] does. Answers for each one, in order.
    pub fn batch_get_schedules(&self, names: Vec<String>) -> Call<'_, Vec<ItemResult<pb::Schedule>>> {
        Box::pin(self.get_in_batches(names))
    }

    /// Returns the consequences of at most 1000 deletions, and deletes nothing. Deletions that would be refused are left out.
    pub fn explain_deletions(
        &self,
        mut requests: Vec<pb::DeleteScheduleRequest>,
    ) -> Call<'_, Vec<pb::Consequences>> {
        for request in &mut requests {
            request.validate_only = true;
            request.explain = true;
        }
        Box::pin(async move {
            let method = Method { service: SERVICE, name: "batch_delete_schedules" };
            let response = self.send_batch(method, encode(&requests), requests.len(), Repeat::Always).await?;
            Ok(response.results.into_iter().filter_map(|result| Some(*result.consequences?)).collect())
        })
    }

    /// Sends changes in a batch of the type `message`, except those that the cluster is too old for.
    async fn change_all<T: Mutation, A>(
        &self,
        method: Method,
        message: &str,
        mut requests: Vec<T>,
        read: impl Fn(Option<Item>) -> ItemResult<A>,
    ) -> Result<Vec<ItemResult<A>>, ClientError> {
        give_ids(&mut requests);
        let mut batch = encode(&requests);
        let mut too_new = Vec::new();
        if let Some(part) = level::newest(message, &batch)
            && let Some(level) = self.level_below(part.needed).await?
        {
            too_new = take_too_new(&mut requests, level);
            if requests.is_empty() {
                return Ok(with_refusals(Vec::new(), too_new));
            }
            batch = encode(&requests);
        }
        let count = requests.len();
        let response = self.send_batch(method, batch, count, repeat_of(requests)).await?;
        let results = response.results.into_iter().map(|it| read(it.result)).collect();
        Ok(with_refusals(complete(results, count)?, too_new))
    }

    fn send_batch(
        &self,
        method: Method,
        batch: Vec<u8>,
        count: usize,
        repeat: Repeat,
    ) -> Call<'_, pb::BatchSchedulesResponse> {
        self.unary_checked(method, batch, None, repeat, move |answer| settled(answer, count))
    }

    async fn get_in_batches(&self, names: Vec<String>) -> Result<Vec<ItemResult<pb::Schedule>>, ClientError> {
        let mut results = Vec::with_capacity(names.len());
        // A node answers for as many items as fit into a message, at least one.
        while results.len() < names.len() {
            let names = names[results.len()..].to_vec();
            let request = pb::BatchGetSchedulesRequest { names, ..Default::default() };
            let method = Method { service: SERVICE, name: "batch_get_schedules" };
            let response: pb::BatchSchedulesResponse =
                self.unary(method, &request, None, Repeat::Always).await?;
            if response.results.is_empty() {
                return Err(malformed("no answer for any of them"));
            }
            results.extend(response.results.into_iter().map(|it| schedule(it.result)));
        }
        Ok(results)
    }

    /// Streams the schedules of a list, beginning with the page of its token. Reads pages as the caller takes
    /// them. If the connection breaks, the stream goes on at this or another node (SDK-7). Each page may take
    /// as long as a call.
    #[must_use]
    pub fn stream_schedules(&self, request: pb::ListSchedulesRequest) -> SchedulePages {
        let listing = Listing {
            client: self.clone(),
            page_token: Some(request.page_token.clone()),
            request,
            open: None,
            backoff: Backoff::new(BACKOFF_FIRST, BACKOFF_CAP),
        };
        SchedulePages(Box::pin(stream::unfold(Some(listing), |listing| async {
            let mut listing = listing?;
            match listing.next().await {
                Ok(None) => None,
                Ok(Some(page)) => Some((Ok(page), Some(listing))),
                Err(error) => Some((Err(error), None)),
            }
        })))
    }
}

/// The state of a list that is being read.
struct Listing {
    client: Client,
    request: pb::ListSchedulesRequest,
    /// The token of the next page, or `None` behind the last one.
    page_token: Option<String>,
    open: Option<Streaming<pb::ListSchedulesResponse>>,
    backoff: Backoff,
}

impl Listing {
    async fn next(&mut self) -> Result<Option<pb::ListSchedulesResponse>, ClientError> {
        let began = Instant::now();
        // Ask another node soon if one falls silent. Wait longer each time: over a slow link a page may need
        // the whole limit.
        let mut patience = self.client.shared.options.try_timeout;
        while let Some(page_token) = self.page_token.clone() {
            let pages = match &mut self.open {
                Some(pages) => pages,
                None => {
                    let request = pb::ListSchedulesRequest { page_token, ..self.request.clone() };
                    let send = |connection, request| async move {
                        ScheduleServiceClient::new(connection)
                            .max_decoding_message_size(ANSWER_BYTES_MAX)
                            .stream_schedules(request)
                            .await
                    };
                    let opened = self.client.open("stream_schedules", request, send).await?;
                    self.open.insert(opened)
                }
            };
            let limit = self.client.shared.options.timeout;
            let broken = match timeout(patience.min(limit.saturating_sub(began.elapsed())), pages.next())
                .await
            {
                Ok(Some(Ok(page))) => {
                    self.page_token = Some(page.next_page_token.clone()).filter(|token| !token.is_empty());
                    self.backoff.reset();
                    return Ok(Some(page));
                }
                Ok(Some(Err(status))) => status,
                Ok(None) => Status::unavailable("the list was cut off"),
                Err(_) => {
                    patience *= 2;
                    Status::unavailable("no page arrived in time")
                }
            };
            if !is_broken(&broken) || began.elapsed() >= limit {
                return Err(ClientError::refused(broken));
            }
            // Ask again for the next page.
            self.open = None;
            sleep(self.backoff.delay()).await;
        }
        Ok(None)
    }
}

/// Encodes a batch. Its items are its only field, and have the number 1.
fn encode(requests: &[impl Mutation]) -> Vec<u8> {
    let mut batch = Vec::new();
    prost::encoding::message::encode_repeated(1, requests, &mut batch);
    batch
}

/// The answer to a batch, or the error of its first item that was UNAVAILABLE: the whole batch is repeated
/// then.
fn settled(answer: Bytes, count: usize) -> Result<pb::BatchSchedulesResponse, Status> {
    // Items are large, so a growing list would copy megabytes.
    let mut response = pb::BatchSchedulesResponse { results: Vec::with_capacity(count) };
    response.merge(answer).map_err(|error| Status::internal(error.to_string()))?;
    let unavailable = response.results.iter().find_map(|result| match &result.result {
        Some(Item::Error(status)) if Code::from_i32(status.code) == Code::Unavailable => Some(status),
        _ => None,
    });
    unavailable.map(status_of).map_or(Ok(response), Err)
}

fn status_of(item: &rpc::Status) -> Status {
    Status::with_details(Code::from_i32(item.code), item.message.clone(), item.encode_to_vec().into())
}

/// Returns true if the stream broke off, rather than the node refusing the list.
fn is_broken(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::Unknown | Code::Cancelled | Code::Internal)
}

/// Gives each item a request id unless the caller chose one (SDK-6).
fn give_ids(requests: &mut [impl Mutation]) {
    let changing = requests.iter_mut().filter(|request| !request.validate_only());
    let missing: Vec<_> = changing.map(Mutation::request_id).filter(|id| id.is_empty()).collect();
    for (drawn, id) in random::ulids(missing.len()).into_iter().zip(missing) {
        *id = drawn.to_string();
    }
}

/// The way to repeat a batch: by the id of its first change.
fn repeat_of(requests: Vec<impl Mutation>) -> Repeat {
    let changing = requests.into_iter().find(|request| !request.validate_only());
    changing.map_or(Repeat::Always, |mut request| Repeat::Deduplicated {
        request_id: request.request_id().clone(),
    })
}

fn schedule(item: Option<Item>) -> ItemResult<pb::Schedule> {
    match item {
        Some(Item::Schedule(schedule)) => Ok(schedule),
        other => Err(refusal(other)),
    }
}

fn deleted(item: Option<Item>) -> ItemResult<()> {
    match item {
        Some(Item::Deleted(())) => Ok(()),
        other => Err(refusal(other)),
    }
}

fn refusal(item: Option<Item>) -> ClientError {
    match item {
        Some(Item::Error(status)) => ClientError::refused(status_of(&status)),
        _ => malformed("another answer than the item asked for"),
    }
}

fn complete<T>(results: Vec<ItemResult<T>>, count: usize) -> Result<Vec<ItemResult<T>>, ClientError> {
    if results.len() == count { Ok(results) } else { Err(malformed("not one answer for each item")) }
}

/// Puts the refusals of items that were not sent into their places.
fn with_refusals<T>(
    mut results: Vec<ItemResult<T>>,
    refusals: Vec<(usize, ClientError)>,
) -> Vec<ItemResult<T>> {
    refusals.into_iter().for_each(|(place, refusal)| results.insert(place, Err(refusal)));
    results
}

fn malformed(what: &str) -> ClientError {
    ClientError::refused(Status::internal(format!("the node gave {what}")))
}
