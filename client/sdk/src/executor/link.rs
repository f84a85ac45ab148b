//! The connection to the leader. It dials with patience, listens, and notices silence. It holds no runs.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, OptionFuture};
use tokio::sync::mpsc;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

use super::Config;
use super::declaration::Answer;
use super::leases::Leases;
use crate::address::{Address, Directory};
use crate::backoff::Backoff;
use crate::error::Refusal;
use crate::lookout::{Detour, Lookout, RECENT, ago};
use crate::pb;
use crate::pb::executor_message::Message;
use crate::pb::executor_reply::Message as Reply;
use crate::pb::executor_service_client::ExecutorServiceClient;
use crate::transport::{self, Dialer};

/// Most messages under way to the connection. A small number lets the others gather into
/// larger batches in `Leases`.
const OUTBOUND_MAX: usize = 4;
/// Largest message taken from the leader: 1024 grants of 16 KiB.
const REPLY_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Silent keep-alive intervals after which the leader counts as gone. They are counted rather than timed: a
/// process that was stopped itself has sent only one keep-alive.
const SILENT_INTERVALS_MAX: u32 = 3;
/// Keep-alive intervals that a leader may ask for, and the default if it asks for none.
const KEEP_ALIVE_RANGE: std::ops::RangeInclusive<u32> = 10..=60_000;
const KEEP_ALIVE_DEFAULT_MS: u32 = 5_000;
/// First and longest wait between dials. It grows with each round over the nodes, not with each dial.
/// So a leader that was elected within a second is found a few hundred milliseconds later, and dead
/// nodes delay the others little.
const BACKOFF_FIRST: Duration = Duration::from_millis(50);
const BACKOFF_CAP: Duration = Duration::from_secs(5);
/// Longest wait for a connection, within the limit of being welcomed. A host that is gone does not answer at
/// all, and the next one should be asked soon. TCP repeats a lost SYN after a second (RFC 6298).
const CONNECT_MAX: Duration = Duration::from_secs(2);

/// Time without a leader before the first warning, and the time between warnings. An election takes about a
/// second, and the restart of a node a few seconds.
const UNHEARD_MAX: Duration = Duration::from_secs(5);
const WARN_AGAIN: Duration = Duration::from_secs(60);

/// The reason to leave a cluster whose runs the last cluster of this executor may have run already.
const REPLACED: &str = "this node belongs to a cluster that a restore has replaced, and its runs may have run already: \
    stop the node, or restart this executor to serve that cluster again";

/// An event of the connection.
pub(super) enum LinkEvent {
    /// A leader welcomed this executor. `outbound` takes the messages for it. One that `is_refused` gets no offers.
    Opened { outbound: mpsc::Sender<pb::ExecutorMessage>, attempt_max_ms: u64, is_refused: bool },
    /// The leader sent a message.
    Said(Reply),
    /// The keep-alive interval has passed.
    KeepAliveDue { patience: Duration },
    /// There is no connection. Call `redial`.
    Lost(Lost),
}

/// The reason why there is no connection.
pub(super) struct Lost {
    address: Address,
    status: Status,
    /// The way to a new leader, if the node was left for it.
    detour: Option<Box<Detour>>,
}

type Dial = Pin<Box<dyn Future<Output = Result<Session, Lost>> + Send>>;

pub(super) struct Link {
    directory: Directory,
    lookout: Arc<Lookout>,
    /// Elections after this time can end a dial.
    since: Instant,
    backoff: Backoff,
    /// True if a hint was followed since the last welcome. Only the first hint is followed without a wait.
    followed: bool,
    /// The time without a leader, or `None` while the executor is connected.
    outage: Option<Outage>,
    /// The time of the last error about a refusal, since the executor last got runs.
    refused_at: Option<Instant>,
    /// The cluster of the last session.
    served: Lineage,
    /// The last mark of a leader. By it a cluster notices that its data is an older copy.
    mark: Bytes,
    /// The last answer to the declaration. `None` if the executor declares nothing.
    answer: Option<Answer>,
    state: LinkState,
}

/// The place of a cluster in its line of restores, as its Welcome names it.
#[derive(Clone, Default)]
struct Lineage {
    origin: String,
    restored_unix_ms: i64,
}

impl Lineage {
    /// Returns true if a restore put this cluster in the place of `other`. A release that names no origin cannot
    /// be a member of a cluster that names a restore, so it may be the former cluster.
    fn replaces(&self, other: &Self) -> bool {
        self.restored_unix_ms > other.restored_unix_ms
            && (other.origin.is_empty() || other.origin == self.origin)
    }
}

/// A time without a leader.
struct Outage {
    since: Instant,
    warn_at: Instant,
}

enum LinkState {
    Dialling(Dial),
    Up(Box<Session>),
}

/// The node of one dial.
struct Route {
    address: Address,
    /// The connection of a detour. A new one might lead to the silent node again, through a load balancer.
    connection: Option<transport::Link>,
    lookout: Arc<Lookout>,
    since: Instant,
}

struct Session {
    address: Address,
    connection: transport::Link,
    outbound: mpsc::Sender<pb::ExecutorMessage>,
    inbound: Streaming<pb::ExecutorReply>,
    /// The longest time that an attempt may take in all.
    attempt_max_ms: u64,
    /// The reason why the leader makes no offers. Empty if it does.
    refusal: String,
    lineage: Lineage,
    /// The mark of the welcome.
    mark: Bytes,
    declared: Option<pb::Declared>,
    keep_alive: Interval,
    /// Keep-alive intervals since the last message of the leader.
    silent_intervals: u32,
    /// The search for a new leader, while a keep-alive has no answer.
    detour: Option<BoxFuture<'static, Box<Detour>>>,
}

impl Link {
    /// A link that dials at once.
    pub(super) fn new(config: &Config, directory: Directory, leases: &Leases) -> Self {
        let lookout = Arc::new(Lookout::new(config.dialer.clone(), directory.nodes()));
        let since = Instant::now();
        let route =
            Route { address: directory.target().clone(), connection: None, lookout: lookout.clone(), since };
        let first = dial(config, route, hello(config, leases), Duration::ZERO);
        let nodes = directory.nodes().len();
        Self {
            directory,
            lookout,
            since,
            backoff: Backoff::new(BACKOFF_FIRST, BACKOFF_CAP).in_rounds_of(nodes),
            followed: false,
            outage: Some(Outage::new(Instant::now())),
            refused_at: None,
            served: Lineage::default(),
            mark: Bytes::new(),
            answer: (!config.declaration.is_empty()).then(Answer::default),
            state: LinkState::Dialling(first),
        }
    }

    /// Waits for the next event. Dropping the future loses nothing.
    pub(super) async fn next(&mut self) -> LinkEvent {
        match &mut self.state {
            LinkState::Dialling(dial) => match dial.as_mut().await {
                Ok(session) if self.served.replaces(&session.lineage) => {
                    session.lost(Status::unavailable(REPLACED))
                }
                Ok(mut session) => {
                    if let Some(Err(status)) = self.answer.as_mut().map(|it| it.take(session.declared.take()))
                    {
                        return session.lost(status);
                    }
                    self.served = session.lineage.clone();
                    // A leader without marks has passed over the former one.
                    self.mark = Bytes::copy_from_slice(&session.mark);
                    self.backoff.reset();
                    self.followed = false;
                    self.outage = None;
                    let is_refused = !session.refusal.is_empty();
                    if is_refused {
                        self.tell_refusal(&session.refusal);
                    } else {
                        self.refused_at = None;
                        tracing::info!(address = %session.address, "connected to the leader");
                    }
                    let (outbound, attempt_max_ms) = (session.outbound.clone(), session.attempt_max_ms);
                    self.state = LinkState::Up(Box::new(session));
                    LinkEvent::Opened { outbound, attempt_max_ms, is_refused }
                }
                Err(lost) => LinkEvent::Lost(lost),
            },
            LinkState::Up(session) => session.next(&self.lookout, &mut self.mark).await,
        }
    }

    /// Reports whether a refusal comes after a start without a cluster. The service is up by then, and an error would end all its
    /// replicas at once.
    pub(super) fn is_late_refusal(&self, lost: &Lost) -> bool {
        self.answer.is_some()
            && lost.cause() != super::declaration::TOO_OLD
            && self.outage.as_ref().is_some_and(|outage| outage.since.elapsed() >= UNHEARD_MAX)
    }

    /// Logs that the cluster refuses this executor, at most once in [`WARN_AGAIN`].
    pub(super) fn tell_refusal(&mut self, cause: &str) {
        if self.refused_at.is_none_or(|at| at.elapsed() >= WARN_AGAIN) {
            self.refused_at = Some(Instant::now());
            tracing::error!(cause, "the cluster refuses this executor: it begins no runs");
        }
    }

    /// Dials again after a loss: by its detour, or the leader that a hint in it names, or else the next node.
    pub(super) fn redial(&mut self, config: &Config, leases: &Leases, lost: &Lost) {
        let refusal = Refusal::of(&lost.status);
        let hinted =
            refusal.leader_address().is_some_and(|leader| self.directory.follow(&lost.address, leader));
        if self.outage.is_none() {
            self.since = ago(RECENT);
        }
        if let Some(detour) = &lost.detour {
            self.directory.turn_to(detour.address.clone());
            // One election moves an executor once.
            self.since = Instant::now();
        } else if !hinted {
            self.directory.failed(&lost.address);
        }
        let delay = if hinted && !self.followed { Duration::ZERO } else { self.backoff.delay() };
        self.followed |= hinted;
        let delay = delay.max(refusal.retry_after.unwrap_or_default().min(BACKOFF_CAP));
        let target = self.directory.target().clone();
        tracing::info!(address = %lost.address, cause = lost.status.message(), next = %target, ?delay, "no connection");
        let now = Instant::now();
        let warning = self.outage.get_or_insert_with(|| Outage::new(now)).warning_due(now);
        // A refusal has a line of its own.
        if let Some(lasted) = warning
            && !lost.is_final()
        {
            let (cause, nodes) = (lost.status.message(), self.directory.listed());
            tracing::warn!(
                nodes,
                ?lasted,
                cause,
                "the executor has no leader, so its jobs do not run. It keeps trying. In development, start `belfry dev`"
            );
        }
        let connection = lost.detour.as_ref().map(|detour| detour.connection.clone());
        let route = Route { address: target, connection, lookout: self.lookout.clone(), since: self.since };
        let has_declared = self.answer.as_ref().is_some_and(Answer::is_given);
        let hello = pb::Hello { mark: self.mark.clone(), has_declared, ..hello(config, leases) };
        self.state = LinkState::Dialling(dial(config, route, hello, delay));
    }
}

impl Outage {
    fn new(now: Instant) -> Self {
        Self { since: now, warn_at: now + UNHEARD_MAX }
    }

    /// The length of the outage, if a warning is due.
    fn warning_due(&mut self, now: Instant) -> Option<Duration> {
        if now < self.warn_at {
            return None;
        }
        self.warn_at = now + WARN_AGAIN;
        Some(now - self.since)
    }
}

impl Lost {
    fn new(address: &Address, status: Status) -> Self {
        Self { address: address.clone(), status, detour: None }
    }

    fn replaced(address: &Address, detour: Box<Detour>) -> Self {
        let status = Status::unavailable("the node is silent, and another one knows a new leader");
        Self { address: address.clone(), status, detour: Some(detour) }
    }

    /// Returns true if another try cannot change the refusal.
    pub(super) fn is_final(&self) -> bool {
        matches!(self.status.code(), Code::InvalidArgument | Code::PermissionDenied | Code::Unauthenticated)
    }

    pub(super) fn cause(&self) -> &str {
        self.status.message()
    }

    pub(super) fn into_status(self) -> Status {
        self.status
    }
}

impl Session {
    async fn next(&mut self, lookout: &Arc<Lookout>, mark: &mut Bytes) -> LinkEvent {
        loop {
            tokio::select! {
                biased;
                message = self.inbound.message() => {
                    self.silent_intervals = 0;
                    self.detour = None;
                    if let Ok(Some(reply)) = &message {
                        keep_mark(mark, &reply.mark);
                    }
                    return match message {
                        Ok(Some(pb::ExecutorReply { message: Some(reply), .. })) => LinkEvent::Said(reply),
                        // A later release has added this kind of message.
                        Ok(Some(pb::ExecutorReply { message: None, .. })) => continue,
                        Ok(None) => self.lost(Status::unavailable("the leader ended the stream")),
                        Err(status) => self.lost(status),
                    };
                }
                Some(detour) = OptionFuture::from(self.detour.as_mut()) => {
                    self.detour = None;
                    return LinkEvent::Lost(Lost::replaced(&self.address, detour));
                }
                _ = self.keep_alive.tick() => {
                    self.silent_intervals += 1;
                    if self.silent_intervals > SILENT_INTERVALS_MAX {
                        return self.lost(Status::unavailable("the leader is silent"));
                    }
                    if self.detour.is_none() {
                        self.look_out(lookout.clone());
                    }
                    return LinkEvent::KeepAliveDue { patience: self.keep_alive.period() * SILENT_INTERVALS_MAX };
                }
            }
        }
    }

    /// Begins the search for a leader that was elected after the last keep-alive.
    fn look_out(&mut self, lookout: Arc<Lookout>) {
        let (address, connection) = (self.address.clone(), self.connection.clone());
        let since = ago(self.keep_alive.period());
        self.detour = Some(Box::pin(async move { lookout.detour(&address, Some(&connection), since).await }));
    }

    fn lost(&self, status: Status) -> LinkEvent {
        LinkEvent::Lost(Lost::new(&self.address, status))
    }
}

/// Keeps the mark of a message, if it has one. A slice would keep the whole message in memory.
fn keep_mark(kept: &mut Bytes, mark: &Bytes) {
    if !mark.is_empty() && kept != mark {
        *kept = Bytes::copy_from_slice(mark);
    }
}

/// Waits, connects, sends Hello, and completes with the welcome.
fn dial(config: &Config, route: Route, hello: pb::Hello, delay: Duration) -> Dial {
    let (limit, dialer) = (config.connect_timeout, config.dialer.clone());
    Box::pin(async move {
        sleep(delay).await;
        timeout(limit, open(&route, &dialer, hello, limit)).await.unwrap_or_else(|_| {
            Err(Lost::new(&route.address, Status::unavailable(format!("not welcomed within {limit:?}"))))
        })
    })
}

/// Adds advice to UNIMPLEMENTED. Such an answer usually comes from another port of a
/// node, or from another server.
fn explained(status: Status) -> Status {
    if status.code() != Code::Unimplemented {
        return status;
    }
    let words =
        format!("this port does not accept executors; is it the API port of a node? ({})", status.message());
    Status::unimplemented(words)
}

async fn open(route: &Route, dialer: &Dialer, hello: pb::Hello, limit: Duration) -> Result<Session, Lost> {
    let Route { address, connection, lookout, since } = route;
    let replaced = |detour| Lost::replaced(address, detour);
    let failed = |status| Lost::new(address, explained(status));
    let connection = match connection {
        Some(connection) => connection.clone(),
        None => {
            let connected = lookout.guard(address, None, *since, connect(address, dialer, limit)).await;
            connected.map_err(replaced)?.map_err(failed)?
        }
    };
    let greeted = greet(address, connection.clone(), hello);
    lookout.guard(address, Some(&connection), *since, greeted).await.map_err(replaced)?.map_err(failed)
}

async fn connect(address: &Address, dialer: &Dialer, limit: Duration) -> Result<transport::Link, Status> {
    match timeout(CONNECT_MAX, dialer.connect(address, limit)).await {
        Ok(connection) => connection.map_err(|not_connected| match not_connected.is_final {
            true => Status::unauthenticated(not_connected.cause),
            false => Status::unavailable(not_connected.cause),
        }),
        Err(_) => Err(Status::unavailable(format!("not connected within {CONNECT_MAX:?}"))),
    }
}

async fn greet(address: &Address, connection: transport::Link, hello: pb::Hello) -> Result<Session, Status> {
    let mut client =
        ExecutorServiceClient::new(connection.clone()).max_decoding_message_size(REPLY_BYTES_MAX);
    let (outbound, messages) = mpsc::channel(OUTBOUND_MAX);
    // Send Hello before the call: a node may want to read it before it answers.
    let hello = pb::ExecutorMessage { message: Some(Message::Hello(hello)) };
    outbound.try_send(hello).expect("a new channel has room");
    let mut inbound = client.session(ReceiverStream::new(messages)).await?.into_inner();
    let pb::ExecutorReply { message, mark } = inbound.message().await?.unwrap_or_default();
    let welcome = match message {
        Some(Reply::Welcome(welcome)) => welcome,
        Some(
            Reply::Grants(_)
            | Reply::BeginReplies(_)
            | Reply::CompletionAcks(_)
            | Reply::KeepAlive(_)
            | Reply::Cancels(_)
            | Reply::DrainRequest(_)
            | Reply::OutputRequests(_)
            | Reply::Check(_),
        )
        | None => return Err(Status::unavailable("the first message was not a welcome")),
    };
    let asked_for = if welcome.keep_alive_ms == 0 { KEEP_ALIVE_DEFAULT_MS } else { welcome.keep_alive_ms };
    let period = asked_for.clamp(*KEEP_ALIVE_RANGE.start(), *KEEP_ALIVE_RANGE.end());
    let period = Duration::from_millis(period.into());
    let mut keep_alive = interval_at(Instant::now() + period, period);
    keep_alive.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let attempt_max_ms = welcome.attempt_max_ms;
    Ok(Session {
        address: address.clone(),
        connection,
        outbound,
        inbound,
        attempt_max_ms,
        refusal: welcome.refusal,
        lineage: Lineage { origin: welcome.origin_cluster_id, restored_unix_ms: welcome.restored_unix_ms },
        mark,
        declared: welcome.declared,
        keep_alive,
        silent_intervals: 0,
        detour: None,
    })
}

/// The Hello of a process that no leader has welcomed yet.
fn hello(config: &Config, leases: &Leases) -> pb::Hello {
    pb::Hello {
        mark: Bytes::new(),
        declaration: config.declaration.clone(),
        has_declared: false,
        executor_id: config.executor_id.clone(),
        display_name: config.display_name.clone(),
        pool: config.pool.clone(),
        handlers: config.handlers.keys().cloned().collect(),
        slots: config.slots,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        held: leases.named_in_hello(Instant::now()),
        labels: config.labels.clone(),
        handler_slots: config.handler_slots.clone(),
        takes_params: true,
        takes_siblings: true,
        knows_items: true,
        has_fixed_name: config.has_fixed_name,
        sends_output: true,
        answers_checks: config.checks.is_some(),
        namespaces: config.namespaces.iter().cloned().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[belfry_limit::test(paused)]
    async fn a_host_that_answers_nothing_costs_two_seconds() {
        let dialer = Dialer::by(Arc::new(|_| Box::pin(std::future::pending())));
        let address = Address::parse("gone:7400", false).expect("it is one");
        let began = Instant::now();
        let Err(status) = connect(&address, &dialer, Duration::from_secs(5)).await else {
            panic!("nobody is there");
        };
        assert_eq!((began.elapsed(), status.message()), (CONNECT_MAX, "not connected within 2s"));
    }

    #[test]
    fn an_outage_is_worth_a_warning_after_some_seconds_and_then_each_minute() {
        let start = Instant::now();
        let mut outage = Outage::new(start);
        let warned = (0..=130).filter(|&second| {
            let lasted = Duration::from_secs(second);
            outage.warning_due(start + lasted) == Some(lasted)
        });
        assert_eq!(warned.collect::<Vec<u64>>(), [5, 65, 125]);
    }

    #[test]
    fn says_that_the_port_may_be_the_wrong_one() {
        let words = explained(Status::unimplemented("mapped from HTTP status code 404"));
        assert_eq!(
            words.message(),
            "this port does not accept executors; is it the API port of a node? (mapped from HTTP status code 404)"
        );
        assert_eq!(explained(Status::unavailable("no leader")).message(), "no leader");
    }
}
