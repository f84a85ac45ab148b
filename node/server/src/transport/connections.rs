//! The limit for connections of callers and executors, and the choice of the one that makes room for another.
//!
//! - CONN-1: there are never more connections than the limit, nor than half of the files that the process may
//!   open. So a flood of connections leaves the node its files and its memory.
//! - CONN-2: a new connection takes the place of another one. Strangers go first, even in the middle of a request. Then
//!   comes the connection that has been idle for longest. Its client dials again when it has something to send.
//! - CONN-3: a known caller's connection with a call or a stream under way is not closed for another one, unless the
//!   stream only watches the health of the node or reads the contract. If all of them are busy, a new one waits.
//! - CONN-4: an account that holds more than half of the places gives way before other accounts, even if it is busy. It
//!   also gives way before a few strangers, because every caller is a stranger until its first request.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::task::AtomicWaker;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};
use xxhash_rust::xxh3::xxh3_64;

use crate::shares::Party;

/// Time after which a connection that waits for a place looks again for an idle one.
const LOOK_AGAIN: Duration = Duration::from_millis(20);
/// Time between two warnings about too many connections.
const SAY_PERIOD: Duration = Duration::from_secs(60);

/// The owner of a connection without a known caller.
const STRANGER: u64 = 0;
/// The owner of a connection of another node, and of all connections in a cluster without a key.
const SHARED: u64 = 1;
/// The places are divided by this number for the few strangers of CONN-4.
const NEWCOMERS_PART: usize = 8;

/// The smaller one of `max` and half of the files that the process may open.
pub(super) fn within_open_files(max: usize, files_max: Option<u64>) -> usize {
    let half = files_max.and_then(|files| usize::try_from(files / 2).ok());
    half.map_or(max, |half| max.min(half.max(1)))
}

/// All connections of one listener.
#[derive(Debug)]
pub(super) struct Connections {
    max: usize,
    /// The name of the limit, for people.
    limit: &'static str,
    places: Arc<Semaphore>,
    seats: Arc<Mutex<HashMap<u64, Arc<Use>>>>,
    next: u64,
    begun_at: Instant,
    said_at: Option<Instant>,
    /// Rises while a connection finds no place.
    pub(super) overflows: Arc<AtomicU64>,
}

/// The place of one connection. It is free again when this is dropped.
#[derive(Debug)]
pub(crate) struct Seat {
    id: u64,
    of: Arc<Use>,
    seats: Arc<Mutex<HashMap<u64, Arc<Use>>>>,
    _place: OwnedSemaphorePermit,
}

/// The present use of one connection. The edge of the API counts its requests. Connections without
/// limits are not counted.
#[derive(Debug)]
pub(crate) struct Use {
    /// Calls and streams, including those of executors.
    requests: AtomicUsize,
    /// Streams of executors.
    executors: AtomicUsize,
    begun_at: Instant,
    /// Milliseconds from `begun_at` until the connection became idle.
    idle_from: AtomicU64,
    /// [`STRANGER`], [`SHARED`], or a hash of the latest known caller.
    owner: AtomicU64,
    taken_away: AtomicBool,
    waker: AtomicWaker,
    handed_over: AtomicBool,
}

/// A call or a stream that is under way on a connection.
#[derive(Debug)]
pub(crate) struct Request {
    of: Arc<Use>,
    is_executor: bool,
}

impl Connections {
    pub(super) fn new(max: usize, limit: &'static str) -> Self {
        Self {
            max,
            limit,
            places: Arc::new(Semaphore::new(max)),
            seats: Arc::default(),
            next: 0,
            begun_at: Instant::now(),
            said_at: None,
            overflows: Arc::default(),
        }
    }

    /// Waits for a place for another connection.
    pub(super) async fn seat(&mut self) -> Seat {
        let place = match self.places.clone().try_acquire_owned() {
            Ok(place) => place,
            Err(_full) => self.make_place().await,
        };
        self.next += 1;
        let of = Arc::new(Use::new(self.begun_at));
        self.lock().insert(self.next, of.clone());
        Seat { id: self.next, of, seats: self.seats.clone(), _place: place }
    }

    async fn make_place(&mut self) -> OwnedSemaphorePermit {
        if self.said_at.is_none_or(|at| at.elapsed() >= SAY_PERIOD) {
            self.said_at = Some(Instant::now());
            tracing::warn!(
                connections = self.max,
                "reached the connection limit of {}: closing idle connections to admit new ones; \
                 look for a client that opens a new one for each call",
                self.limit
            );
        }
        loop {
            self.overflows.fetch_add(1, Ordering::Relaxed);
            self.close_one();
            let place = self.places.clone().acquire_owned();
            if let Ok(place) = timeout(LOOK_AGAIN, place).await {
                return place.expect("places are never closed");
            }
        }
    }

    /// Closes the connection that gives way first (CONN-2 to CONN-4).
    fn close_one(&self) {
        let seats = self.lock();
        let open = || seats.values().filter(|of| !of.taken_away.load(Ordering::Acquire));
        let mut counts = HashMap::<u64, usize>::new();
        open().for_each(|of| *counts.entry(of.owner.load(Ordering::Relaxed)).or_default() += 1);
        let is_crowd = counts.get(&STRANGER).is_some_and(|count| *count > self.max / NEWCOMERS_PART);
        let greedy = counts.iter().find(|(owner, count)| **owner > SHARED && **count > self.max / 2);
        let rank = |of: &Use| {
            let (owner, is_idle) = (of.owner.load(Ordering::Relaxed), of.is_idle());
            let is_greedy = greedy.is_some_and(|(greedy, _)| *greedy == owner);
            let class = match owner {
                STRANGER if is_crowd => 0,
                _ if is_greedy && !of.carries_executors() => 1,
                STRANGER => 2,
                _ if is_idle => 3,
                _ if is_greedy => 4,
                _busy => return None,
            };
            // A stranger's age counts, idle or not: the newest one may be about to show its token.
            Some((class, owner != STRANGER && !is_idle, of.idle_from.load(Ordering::Relaxed)))
        };
        if let Some((_, of)) = open().filter_map(|of| Some((rank(of)?, of))).min_by_key(|(rank, _)| *rank) {
            of.taken_away.store(true, Ordering::Release);
            of.waker.wake();
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, HashMap<u64, Arc<Use>>> {
        self.seats.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Seat {
    pub(crate) fn use_of(&self) -> &Arc<Use> {
        &self.of
    }

    /// Completes when the place is needed for another connection.
    pub(super) fn poll_taken_away(&self, cx: &Context<'_>) -> Poll<()> {
        self.of.waker.register(cx.waker());
        if self.of.taken_away.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.seats.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.id);
    }
}

impl Use {
    fn new(begun_at: Instant) -> Self {
        let this = Self {
            requests: AtomicUsize::new(0),
            executors: AtomicUsize::new(0),
            begun_at,
            idle_from: AtomicU64::new(0),
            owner: AtomicU64::new(STRANGER),
            taken_away: AtomicBool::new(false),
            waker: AtomicWaker::new(),
            handed_over: AtomicBool::new(false),
        };
        this.idle_from_now();
        this
    }

    /// Counts a request until the result is dropped.
    pub(crate) fn begin(self: &Arc<Self>, is_executor: bool) -> Request {
        self.requests.fetch_add(1, Ordering::AcqRel);
        if is_executor {
            self.executors.fetch_add(1, Ordering::AcqRel);
        }
        Request { of: self.clone(), is_executor }
    }

    /// Notes the caller of a request (CONN-2, CONN-4).
    pub(super) fn belongs_to(&self, party: &Party) {
        let owner = match party {
            Party::Strangers => return,
            Party::Anybody => SHARED,
            Party::Named(name) => xxh3_64(name.as_bytes()).max(SHARED + 1),
        };
        self.owner.store(owner, Ordering::Relaxed);
    }

    pub(crate) fn carries_executors(&self) -> bool {
        self.executors.load(Ordering::Acquire) > 0
    }

    /// Marks that other threads work on the connection from now on.
    pub(crate) fn hand_over(&self) {
        self.handed_over.store(true, Ordering::Release);
    }

    pub(super) fn is_handed_over(&self) -> bool {
        self.handed_over.load(Ordering::Acquire)
    }

    fn is_idle(&self) -> bool {
        self.requests.load(Ordering::Acquire) == 0
    }

    fn idle_from_now(&self) {
        let at = u64::try_from(self.begun_at.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.idle_from.store(at, Ordering::Relaxed);
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        if self.is_executor {
            self.of.executors.fetch_sub(1, Ordering::AcqRel);
        }
        // Set the time before the connection counts as idle.
        self.of.idle_from_now();
        self.of.requests.fetch_sub(1, Ordering::AcqRel);
    }
}
