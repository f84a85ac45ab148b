//! Many schedules in one call, and lists as streams.
//!
//! - BATCH-1: each item is carried out and answered as if it were alone. A refused item stops no other. The
//!   whole call is refused only if the batch itself is invalid or no leader answers, and then nothing is done.
//! - BATCH-2: no two items name the same schedule, because items run concurrently.
//! - BATCH-3: an answer always fits into one message. Once it has a page's worth of bytes, further schedules
//!   carry only their name, uid, etag and generation, and a batch of reads stops. Schedules that were created
//!   or updated show one next time, as in lists: computing ten would take as long as creating them.

use std::collections::HashSet;

use belfry_core::account::Right;
use belfry_core::command::{Command, Outcome};
use belfry_proto::v1 as pb;
use belfry_proto::v1::batch_schedules_response::{Result as ItemResult, result::Result as Item};
use belfry_schedule::Violations;
use futures_util::future::{BoxFuture, FutureExt as _, join};
use futures_util::{Stream, StreamExt as _, stream};
use prost::Message as _;
use prost::encoding::{self, WireType};
use tokio::time::Instant;
use tonic::Status;
use tonic_types::pb as rpc;

use super::consequences::BATCH_FORECASTS_FOR;
use super::creation::{Creation, NoCreation};
use super::encode::{NEXT_TIMES_IN_LIST, ScheduleEncoder, with_words};
use super::lists::recent_count;
use super::pages::PAGE_BYTES_MAX;
use super::{Api, Freshness, PROPOSALS_MAX};
use crate::access::{Caller, Permit, Purpose};
use crate::errors::ApiError;
use crate::names;
use crate::raft::TOGETHER_MAX;
use crate::shares::pace::breathe;
use futures_util::stream::{BoxStream, FuturesOrdered};

/// Items of one batch.
const ITEMS_MAX: usize = 1000;
/// Items of one batch that run concurrently. The rest of the capacity is left to calls for single schedules.
const UNDER_WAY_MAX: usize = 512;
/// Items that are proposed together: four full log entries. They share one wait, and the next items are read
/// meanwhile.
const PROPOSED_TOGETHER_MAX: usize = 128;
const _: () = assert!(PROPOSED_TOGETHER_MAX <= PROPOSALS_MAX && PROPOSED_TOGETHER_MAX <= TOGETHER_MAX);
/// Bytes after which such a part takes no further item. The writes of other callers wait behind it.
const PROPOSED_BYTES_MAX: usize = 1 << 20;

/// The numbers of `results` in an answer, and of `schedule` in a result.
const RESULTS: u32 = 1;
const SCHEDULE: u32 = 1;

/// An item that is one proposal in most cases.
pub(super) trait Single: Send + Sync {
    type Answer: Send;

    /// Sets the time from which on the item gets an incomplete forecast in place of a costly one.
    fn with_forecast_deadline(self, deadline: Instant) -> Self;

    /// The command of the item. `None` if it needs more than a proposal, or is refused.
    fn command(&self, api: &Api) -> Option<(Permit, Command)>;

    /// The answer to the outcome of the command. `None` if a concurrent change or a due instant came first: the item is
    /// carried out alone then.
    fn answer(&self, api: &Api, outcome: Result<Outcome, ApiError>)
    -> Option<Result<Self::Answer, ApiError>>;

    /// Carries the item out by itself, whatever it needs.
    fn carry_out(&self, api: &Api) -> impl Future<Output = Result<Self::Answer, ApiError>> + Send;
}

impl Api {
    pub(super) async fn batch_get(
        &self,
        caller: &Caller,
        request: pb::BatchGetSchedulesRequest,
        freshness: Freshness,
    ) -> Result<pb::BatchSchedulesResponse, ApiError> {
        check("names", request.names.iter().map(String::as_str))?;
        let mut found = Violations::default();
        let recent = recent_count(request.recent_count, &mut found);
        let recent = found.or(Some(recent))?;
        // Each item is judged by itself.
        self.barrier(&caller.is_known(), freshness).await?;
        let (mut results, mut bytes, mut turn) = (Vec::with_capacity(request.names.len()), 0, None);
        for name in request.names {
            breathe().await;
            self.0.large_pages.grow_page(&mut turn, caller.party(), bytes).await;
            let read = self.get_with_recent(caller, &name, Freshness::Stale, recent).await;
            let result = item(read.map(|schedule| Item::Schedule(with_words(schedule, request.with_words))));
            bytes += result.encoded_len();
            if bytes > PAGE_BYTES_MAX && !results.is_empty() {
                break;
            }
            results.push(result);
        }
        if request.with_words {
            let schedules = results.iter_mut().filter_map(|it| match &mut it.result {
                Some(Item::Schedule(schedule)) => Some(schedule),
                _refused => None,
            });
            self.add_health(schedules.collect(), freshness).await;
        }
        Ok(pb::BatchSchedulesResponse { results })
    }

    /// Takes each request with its encoded size, and returns an encoded `BatchSchedulesResponse`.
    pub(super) async fn batch_create(
        &self,
        caller: &Caller,
        requests: Vec<(usize, Box<pb::CreateScheduleRequest>)>,
    ) -> Result<Vec<u8>, ApiError> {
        let name = |item: &pb::CreateScheduleRequest| match item.schedule_id.as_str() {
            "" => String::new(),
            id => [item.parent.as_str(), "/schedules/", id].concat(),
        };
        let names: Vec<_> = requests.iter().map(|(_, item)| name(item)).collect();
        check("requests", names.iter().map(String::as_str))?;
        drop(names);
        let parts = parts(requests, |(bytes, request)| (bytes, self.read_item(caller, request)));
        let parts = parts.map(|part| self.create_together(part));
        let done: Vec<_> = parts.buffered(UNDER_WAY_MAX / PROPOSED_TOGETHER_MAX).collect().await;
        Ok(encoded_answer(done.into_iter().flatten().collect()))
    }

    /// Reads a creation. Its parsed form takes less memory than the request.
    fn read_item(&self, caller: &Caller, request: Box<pb::CreateScheduleRequest>) -> NewItem {
        match self.read_creation(caller, request) {
            Ok(creation) if creation.is_plain() => NewItem::Plain(self.creation_command(creation)),
            read => NewItem::Other(read),
        }
    }

    /// Proposes the plain creations together. Requests that need more than a proposal run separately.
    async fn create_together(&self, items: Vec<NewItem>) -> Vec<Result<Vec<u8>, ApiError>> {
        let mut done = Vec::with_capacity(items.len());
        let mut commands = Vec::with_capacity(items.len());
        let (mut other_places, mut others) = (Vec::new(), Vec::new());
        for (place, item) in items.into_iter().enumerate() {
            match item {
                NewItem::Plain(command) => commands.push(command),
                NewItem::Other(read) => {
                    other_places.push(place);
                    // On the heap, because these futures are large and rare.
                    others.push(Box::pin(self.make_or_repeat(read, NEXT_TIMES_IN_LIST)));
                }
            }
        }
        let (proposed, others) = join(self.propose_together(commands), all(others.into_iter())).await;
        let mut encoder = ScheduleEncoder::default();
        for outcome in proposed {
            breathe().await;
            done.push(outcome.and_then(|it| self.outcome_bytes(&mut encoder, it, NEXT_TIMES_IN_LIST)));
        }
        for (place, other) in other_places.into_iter().zip(others) {
            done.insert(place, other.map(|schedule| schedule.encode_to_vec()));
        }
        done
    }

    pub(super) async fn batch_update(
        &self,
        caller: &Caller,
        request: pb::BatchUpdateSchedulesRequest,
    ) -> Result<pb::BatchSchedulesResponse, ApiError> {
        let name = |item: &pb::UpdateScheduleRequest| {
            item.schedule.as_ref().map(|schedule| schedule.name.clone()).unwrap_or_default()
        };
        let names: Vec<_> = request.requests.iter().map(name).collect();
        check("requests", names.iter().map(String::as_str))?;
        // Each item sees everything that was acknowledged before the call.
        self.barrier(&caller.is_known(), Freshness::Linearizable).await?;
        let read = |item| self.read_update(caller, item, NEXT_TIMES_IN_LIST);
        let done = self.in_parts(request.requests, read).await;
        Ok(answer(names.len(), done.into_iter().map(|done| item(done.map(Item::Schedule)))))
    }

    pub(super) async fn batch_delete(
        &self,
        caller: &Caller,
        request: pb::BatchDeleteSchedulesRequest,
    ) -> Result<pb::BatchSchedulesResponse, ApiError> {
        check("requests", request.requests.iter().map(|item| item.name.as_str()))?;
        let count = request.requests.len();
        let done = self.in_parts(request.requests, |item| self.read_deletion(caller, item)).await;
        let deleted = |done| match done {
            Ok(consequences) => ItemResult { result: Some(Item::Deleted(())), consequences },
            Err(error) => item(Err(error)),
        };
        Ok(answer(count, done.into_iter().map(deleted)))
    }

    /// Carries out items, many of them together.
    async fn in_parts<R: prost::Message, I: Single>(
        &self,
        requests: Vec<R>,
        read: impl Fn(R) -> Result<I, ApiError> + Send + Sync,
    ) -> Vec<Result<I::Answer, ApiError>> {
        let deadline = Instant::now() + BATCH_FORECASTS_FOR;
        let read = move |request: R| {
            (request.encoded_len(), read(request).map(|item| item.with_forecast_deadline(deadline)))
        };
        let parts = parts(requests, read).map(|part| self.together(part));
        let done: Vec<_> = parts.buffered(UNDER_WAY_MAX / PROPOSED_TOGETHER_MAX).collect().await;
        done.into_iter().flatten().collect()
    }

    /// Proposes the commands of items together, and carries out the others alone.
    async fn together<I: Single>(&self, items: Vec<Result<I, ApiError>>) -> Vec<Result<I::Answer, ApiError>> {
        let command = |item: &Result<I, ApiError>| item.as_ref().ok()?.command(self);
        let (mut proposed, mut commands) = (Vec::with_capacity(items.len()), Vec::with_capacity(items.len()));
        for item in &items {
            breathe().await;
            let command = command(item);
            proposed.push(command.is_some());
            commands.extend(command.map(Ok));
        }
        let mut outcomes = self.propose_together(commands).await.into_iter();
        all(items.into_iter().zip(proposed).map(|(item, proposed)| {
            let outcome = if proposed { outcomes.next() } else { None };
            async move {
                let item = item?;
                match outcome.and_then(|outcome| item.answer(self, outcome)) {
                    Some(answer) => answer,
                    // On the heap, because these futures are large and rare.
                    None => Box::pin(item.carry_out(self)).await,
                }
            }
        }))
        .await
    }

    /// Streams the pages of a list. A page is read once the client has taken the one before it. The stream
    /// ends with an error when this node stops.
    pub(super) fn pages(
        &self,
        caller: Caller,
        request: pb::ListSchedulesRequest,
        freshness: Freshness,
    ) -> Result<impl Stream<Item = Result<pb::ListSchedulesResponse, Status>> + use<>, ApiError> {
        // Refuse a caller before the stream begins. A name that is wrong is refused by the first page.
        if let Ok(namespace) = names::parse_namespaces(&request.parent, self.name_max()) {
            caller.may_on(Right::View, namespace)?;
        }
        let api = self.clone();
        Ok(stream::try_unfold(Some(request), move |request| {
            let (api, caller) = (api.clone(), caller.clone());
            async move {
                let Some(request) = request else { return Ok(None) };
                let caller = api.0.guard.again(&caller, Purpose::Call).map_err(ApiError::from)?;
                let page = tokio::select! {
                    biased;
                    () = api.0.stop.cancelled() => return Err(ApiError::NodeStopping.into()),
                    page = api.list(&caller, request.clone(), freshness) => page?,
                };
                let page_token = page.next_page_token.clone();
                let next =
                    (!page_token.is_empty()).then_some(pb::ListSchedulesRequest { page_token, ..request });
                Ok(Some((page, next)))
            }
        }))
    }
}

/// A creation that was read.
enum NewItem {
    /// It is one proposal.
    Plain(Result<(Permit, Command), ApiError>),
    Other(Result<Creation, NoCreation>),
}

/// Reads the items of a batch, in the parts that are proposed together. `read` also gives the size of a request.
fn parts<'a, R: Send + 'a, I: Send + 'a>(
    requests: Vec<R>,
    read: impl Fn(R) -> (usize, I) + Send + 'a,
) -> BoxStream<'a, Vec<I>> {
    let parts = stream::unfold((requests.into_iter(), read), |(mut requests, read)| async move {
        let (mut part, mut bytes) = (Vec::with_capacity(requests.len().min(PROPOSED_TOGETHER_MAX)), 0);
        while part.len() < PROPOSED_TOGETHER_MAX && bytes < PROPOSED_BYTES_MAX {
            breathe().await;
            let Some(request) = requests.next() else { break };
            let (size, item) = read(request);
            bytes += size;
            part.push(item);
        }
        (!part.is_empty()).then_some((part, (requests, read)))
    });
    parts.boxed()
}

/// Runs the items of a part concurrently, and returns their answers in order.
fn all<'a, F: Future<Output: Send> + Send + 'a>(
    items: impl Iterator<Item = F>,
) -> BoxFuture<'a, Vec<F::Output>> {
    async fn after_a_breath<F: Future>(item: F) -> F::Output {
        breathe().await;
        item.await
    }
    FuturesOrdered::from_iter(items.map(after_a_breath)).collect().boxed()
}

/// Refuses an invalid batch (BATCH-1, BATCH-2). An item without a name is refused as an item.
fn check<'a>(field: &str, names: impl ExactSizeIterator<Item = &'a str>) -> Result<(), ApiError> {
    let mut found = Violations::default();
    found.limit(field, names.len(), ITEMS_MAX, "items");
    if names.len() == 0 {
        found.add(field, "is empty: name at least one schedule");
    }
    let mut seen = HashSet::with_capacity(names.len().min(ITEMS_MAX));
    for (index, name) in names.enumerate() {
        if !name.is_empty() && !seen.insert(name) {
            let why = format!("names {name}, as does another item: send them separately");
            found.add(format_args!("{field}[{index}]"), &why);
            break;
        }
    }
    Ok(found.check()?)
}

fn item(done: Result<Item, ApiError>) -> ItemResult {
    let result = done.unwrap_or_else(|error| {
        let status = error.status();
        Item::Error(rpc::Status::decode(status.details()).expect("errors have details, which say it all"))
    });
    ItemResult { result: Some(result), consequences: None }
}

/// Encodes the answers of `count` items (BATCH-3).
fn answer(count: usize, done: impl Iterator<Item = ItemResult>) -> pb::BatchSchedulesResponse {
    let (mut results, mut bytes) = (Vec::with_capacity(count), 0);
    results.extend(done.map(|full| {
        if bytes > PAGE_BYTES_MAX {
            return shorten(full);
        }
        bytes += full.encoded_len();
        full
    }));
    pb::BatchSchedulesResponse { results }
}

/// The bytes of [`answer`] for encoded schedules.
fn encoded_answer(done: Vec<Result<Vec<u8>, ApiError>>) -> Vec<u8> {
    /// The keys and the lengths before a schedule of up to 16 KiB.
    const HEAD_BYTES: usize = 6;
    let expected: usize = done.iter().flatten().map(|schedule| HEAD_BYTES + schedule.len()).sum();
    let (mut answer, mut bytes) = (Vec::with_capacity(expected.min(PAGE_BYTES_MAX)), 0);
    for done in done {
        let fits = bytes <= PAGE_BYTES_MAX;
        if fits && let Ok(schedule) = &done {
            let length = encoding::bytes::encoded_len(SCHEDULE, schedule);
            encoding::encode_key(RESULTS, WireType::LengthDelimited, &mut answer);
            encoding::encode_varint(length as u64, &mut answer);
            encoding::bytes::encode(SCHEDULE, schedule, &mut answer);
            bytes += length;
        } else {
            let decode =
                |schedule: Vec<u8>| pb::Schedule::decode(&schedule[..]).expect("this node encoded it");
            let full = item(done.map(decode).map(Item::Schedule));
            bytes += full.encoded_len();
            encoding::message::encode(RESULTS, &if fits { full } else { shorten(full) }, &mut answer);
        }
    }
    answer
}

fn shorten(full: ItemResult) -> ItemResult {
    match full.result {
        Some(Item::Schedule(pb::Schedule { name, uid, etag, generation, .. })) => {
            let schedule = pb::Schedule { name, uid, etag, generation, ..Default::default() };
            ItemResult { result: Some(Item::Schedule(schedule)), consequences: None }
        }
        // Keep the first detail, the reason. The violations of each field would take too much room.
        Some(Item::Error(mut error)) => {
            error.details.truncate(1);
            ItemResult { result: Some(Item::Error(error)), consequences: None }
        }
        Some(Item::Deleted(())) | None => ItemResult { consequences: None, ..full },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(names: &[&str]) -> Option<String> {
        check("requests", names.iter().copied()).err().map(|error| error.to_string())
    }

    #[test]
    fn batch_2_a_schedule_is_named_once() {
        assert_eq!(refusal(&["a", "b", "", ""]), None);
        assert!(refusal(&[]).unwrap().contains("is empty"));
        assert!(refusal(&["a", "b", "a"]).unwrap().contains("requests[2]"));
        let many: Vec<String> = (0..=ITEMS_MAX).map(|number| number.to_string()).collect();
        let many: Vec<&str> = many.iter().map(String::as_str).collect();
        assert_eq!(refusal(&many[..ITEMS_MAX]), None);
        assert!(refusal(&many).unwrap().contains("1001"), "{:?}", refusal(&many));
    }

    #[test]
    fn batch_3_what_does_not_fit_is_shortened() {
        let schedule = |number: usize| pb::Schedule {
            name: number.to_string(),
            etag: "7".to_owned(),
            description: "x".repeat(PAGE_BYTES_MAX),
            ..Default::default()
        };
        let refused = || Err(ApiError::WrongOutcome);
        let done = vec![Ok(Item::Schedule(schedule(0))), Ok(Item::Schedule(schedule(1))), refused()];
        let results = answer(done.len(), done.into_iter().map(item))
            .results
            .into_iter()
            .map(|result| result.result.expect("each says what became of it"));
        let results: Vec<_> = results.collect();
        let [Item::Schedule(first), Item::Schedule(second), Item::Error(error)] = &results[..] else {
            panic!("{results:?}")
        };
        assert_eq!(*first, schedule(0));
        assert_eq!((second.name.as_str(), second.etag.as_str(), second.description.as_str()), ("1", "7", ""));
        assert_ne!(error.code, 0);

        let done = || {
            [None, Some(0), Some(1), None]
                .into_iter()
                .map(|it| it.map(schedule).ok_or(ApiError::WrongOutcome))
        };
        let encoded = encoded_answer(done().map(|it| it.map(|it| it.encode_to_vec())).collect());
        assert!(encoded == answer(4, done().map(|it| item(it.map(Item::Schedule)))).encode_to_vec());
    }
}
