//! The stocks of a node that callers share, and the part of them that one caller may spend.

use std::sync::Arc;

use bytes::Bytes;
use http_body_util::Full;
use tonic::Status;
use tonic::body::Body;

use super::body;
use super::messages::{self, LARGE_BYTES, Messages};
use super::methods::{Kind, Method, Needs};
use crate::config::Limits;
use crate::errors::ApiError;
use crate::shares::pace::{Purse, Purses};
use crate::shares::{NoPlace, Party, Place, Places, Stock, Turn, Turns};

/// Lists that are streamed at once. Each can hold a page in memory for a client that stopped reading.
const LISTS_MAX: usize = 512;
/// Bytes in transit, and their greatest part of the memory, unless four of the largest messages are more.
const BYTES_MAX: u64 = 512 << 20;
const MEMORY_PART: u64 = 8;
/// Bytes of copies up to which a call needs no turn.
const FREE_COPIES_BYTES: usize = 64 << 10;
/// Largest message of a standard protocol. Strangers may check the health of a node.
const STANDARD_BYTES_MAX: usize = 4096;

/// All stocks.
#[derive(Debug)]
pub(super) struct Stocks {
    calls: Places,
    watches: Places,
    lists: Places,
    executors: Places,
    probes: Places,
    bytes: Places,
    /// Executors have bytes of their own, so that no caller can keep them from reporting.
    bytes_of_executors: Places,
    /// A turn for each byte of the copies of large requests.
    copies: Turns,
    message_bytes_max: usize,
    purses: Purses,
}

impl Stocks {
    pub(super) fn new(limits: &Limits, memory_bytes: u64) -> Self {
        let bytes_max = BYTES_MAX.min(memory_bytes / MEMORY_PART) as usize;
        let bytes = || Places::new(Stock::Bytes, bytes_max.max(limits.message_bytes_max.saturating_mul(4)));
        Self {
            calls: Places::new(Stock::Calls, limits.request_concurrency_max),
            watches: Places::new(Stock::Watches, limits.watchers_max),
            lists: Places::new(Stock::Lists, LISTS_MAX),
            executors: Places::new(Stock::Executors, limits.executors_max),
            // Each client may watch the health of the node.
            probes: Places::new(
                Stock::Probes,
                limits.connections_max.max(limits.request_concurrency_max) * 2,
            ),
            bytes: bytes(),
            bytes_of_executors: bytes(),
            copies: Turns::new(bytes_max as u32 / 4, bytes_max as u32 / 2),
            message_bytes_max: limits.message_bytes_max,
            purses: Purses::default(),
        }
    }
}

/// The size of the message of a call, and its room until this is dropped.
pub(super) struct Received {
    pub(super) size: usize,
    _held: (Place, Option<Turn>),
}

/// The share of one caller, for one call.
#[derive(Clone, Debug)]
pub(crate) struct Allowance {
    stocks: Arc<Stocks>,
    method: &'static Method,
    party: Party,
    purse: Purse,
}

impl Allowance {
    pub(super) fn new(stocks: &Arc<Stocks>, method: &'static Method, party: Party) -> Self {
        Self { stocks: stocks.clone(), method, purse: stocks.purses.open(&party), party }
    }

    /// Takes the place of the call itself.
    pub(super) fn enter(&self) -> Result<Place, NoPlace> {
        let (stocks, method) = (&self.stocks, self.method);
        let places = match method.kind {
            Kind::Call => &stocks.calls,
            // A stranger gets no stream, and must not keep an executor from one.
            Kind::Executor if self.party != Party::Strangers => &stocks.executors,
            Kind::Stream if method.name() == "StreamSchedules" => &stocks.lists,
            Kind::Stream if method.needs == Needs::View => &stocks.watches,
            Kind::Stream | Kind::Probe | Kind::Executor => &stocks.probes,
        };
        places.take(&self.party, 1)
    }

    /// Puts the checks of messages before the body of a request. Returns what a single message holds.
    pub(super) async fn receive(&self, body: Body) -> Result<(Body, Option<Received>), Status> {
        let (stocks, method) = (&self.stocks, self.method);
        let messages = |bytes_max, places| Messages::new(body, method, bytes_max, (places, &self.party));
        if method.kind == Kind::Executor {
            return Ok((messages(stocks.message_bytes_max, &stocks.bytes_of_executors).into_body(), None));
        }
        if !method.is_of_callers() {
            return Ok((messages(STANDARD_BYTES_MAX, &stocks.bytes).into_body(), None));
        }
        let Some((message, place, copies)) = messages(stocks.message_bytes_max, &stocks.bytes).next().await?
        else {
            return Ok((Body::empty(), None));
        };
        let size = message.len();
        self.purse.charge_message(size);
        let turn = match copies > FREE_COPIES_BYTES {
            true => Some(stocks.copies.turns(self.party.clone(), copies).await),
            false => None,
        };
        Ok((Body::new(Full::new(message)), Some(Received { size, _held: (place, turn) })))
    }

    /// Runs work on a request of this size at the caller's pace.
    pub(crate) async fn pace<T>(&self, bytes: usize, work: impl Future<Output = T>) -> T {
        self.purse.pace(bytes >= LARGE_BYTES / 16, work).await
    }

    /// Makes a stream keep to the caller's pace.
    pub(crate) fn pace_stream(&self, stream: Body) -> Body {
        body::paced(stream, self.purse.clone())
    }

    /// Takes the answer of a plain call.
    pub(super) async fn answer(&self, body: Body) -> Result<Body, Status> {
        let (body, size) =
            messages::answer(body, self.method.is_change, (&self.stocks.bytes, &self.party)).await?;
        self.purse.charge_message(size);
        Ok(body)
    }

    /// Takes the place for a body of the web listener.
    pub(crate) fn take_bytes(&self, bytes: usize) -> Result<Place, Status> {
        Ok(self.stocks.bytes.take(&self.party, bytes).map_err(ApiError::from)?)
    }

    /// Ties an answer of the web listener to its place.
    pub(crate) fn hold(&self, answer: Bytes) -> Result<Bytes, Status> {
        messages::held(answer, self.method.is_change, (&self.stocks.bytes, &self.party))
    }
}

#[cfg(test)]
mod tests {
    use belfry_proto::v1 as pb;
    use futures_util::FutureExt as _;
    use prost::Message as _;

    use super::*;
    use crate::api::methods;

    /// Sends a creation with so many items. `None` while it waits.
    fn send(stocks: &Arc<Stocks>, account: &str, items: usize) -> Option<Received> {
        let items = (0..items).map(|item| format!("t{item}")).collect();
        let each = Some(Box::new(pb::Each { items, ..Default::default() }));
        let schedule = Some(pb::Schedule { each, ..Default::default() });
        let request = pb::CreateScheduleRequest { schedule, ..Default::default() }.encode_to_vec();
        let framed = Bytes::from([&[0][..], &(request.len() as u32).to_be_bytes(), &request].concat());
        let method = methods::find("/belfry.v1.ScheduleService/CreateSchedule");
        let allowance = Allowance::new(stocks, method, Party::Named(account.into()));
        allowance.receive(Body::new(Full::new(framed))).now_or_never()?.unwrap().1
    }

    #[test]
    fn bytes_1_a_large_call_waits_for_the_room_of_its_copies_and_holds_up_no_other_caller() {
        let stocks = Arc::new(Stocks::new(&Limits::default(), 1 << 30));
        let held: Vec<_> = std::iter::from_fn(|| send(&stocks, "anna", 10_000)).collect();
        assert!((16..64).contains(&held.len()), "{}", held.len());
        assert!(send(&stocks, "anna", 10).is_some() && send(&stocks, "ben", 10_000).is_some());
        drop(held);
        assert!(send(&stocks, "anna", 10_000).is_some());
    }
}
