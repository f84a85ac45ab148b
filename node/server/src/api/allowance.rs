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
use crate::shares::{NoPlace, Party, Place, Places, Stock};

/// Lists that are streamed at once. Each can hold a page in memory for a client that stopped reading.
const LISTS_MAX: usize = 512;
/// Bytes in transit, unless four of the largest messages are more.
const BYTES_MAX: usize = 512 << 20;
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
    message_bytes_max: usize,
    purses: Purses,
}

impl Stocks {
    pub(super) fn new(limits: &Limits) -> Self {
        let bytes = || Places::new(Stock::Bytes, BYTES_MAX.max(limits.message_bytes_max.saturating_mul(4)));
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
            message_bytes_max: limits.message_bytes_max,
            purses: Purses::default(),
        }
    }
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

    /// Puts the checks of messages before the body of a request. Returns the place and the size of a single message.
    pub(super) async fn receive(&self, body: Body) -> Result<(Body, Option<(Place, usize)>), Status> {
        let (stocks, method) = (&self.stocks, self.method);
        let messages = |bytes_max, places| Messages::new(body, method, bytes_max, (places, &self.party));
        if method.kind == Kind::Executor {
            return Ok((messages(stocks.message_bytes_max, &stocks.bytes_of_executors).into_body(), None));
        }
        if !method.is_of_callers() {
            return Ok((messages(STANDARD_BYTES_MAX, &stocks.bytes).into_body(), None));
        }
        let Some((message, place)) = messages(stocks.message_bytes_max, &stocks.bytes).next().await? else {
            return Ok((Body::empty(), None));
        };
        let size = message.len();
        self.purse.charge_message(size);
        Ok((Body::new(Full::new(message)), Some((place, size))))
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
