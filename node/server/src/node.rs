//! Puts a node together: opens its folder, takes part in consensus, serves, and stops in order.
//!
//! Start: folder and lock → log → checkpoint → consensus with its peer port → API → admin.
//!
//! Stop: not ready → hand leadership over → end sessions and stop accepting → end
//! consensus → close the stores.
//!
//! - NODE-1 a task of the node that ends before the node stops is a fault: the process ends and names the task. The
//!   tasks of a reign and of `liveness` are started again instead.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use belfry_core::{FEATURE_LEVEL, State};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::access::Guard;
use crate::clock::{GuardedClock, SharedClock};
use crate::clock_guard::{self, ClockGuard};
use crate::config::Config;
use crate::errors::KEY_OR_INSECURE;
use crate::inquiry::Inquiry;
use crate::keyring::{KeyFileError, Keyring};
use crate::leader::{ExecutorSessions, Leader, LeaderLimits};
use crate::level_guard::LevelGuard;
use crate::liveness::{self, Board, Totals};
use crate::metrics::Metrics;
use crate::notify::Notifier;
use crate::raft::{self, Addresses, Fault, Leadership, NodeId, RaftConfig, Replica, Stores, TransferError};
use crate::shares::Turns;
use crate::store::{
    DataFolder, FolderError, Identity, Offload, SledCheckpoint, StoreError, WalLog, WalOptions,
};
use crate::tasks::Owner;
use crate::timings::Timings;
use crate::traces::{HeadersError, Traces};
use crate::transport::{Accepted, Dialer, Incoming, Secured, Users, nodes};
use crate::{admin, api, web};

/// Longest wait for calls under way when a node stops, and for streams of peers.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Calls of a peer that may be given up before this node takes them. A peer gives up several a second
/// while this machine stands still.
const PEER_RESETS_MAX: usize = 10_000;

/// HTTP/2 window of a stream. The default of 64 KiB costs a storm up to half its speed.
const WINDOW_BYTES: u32 = 2 << 20;

/// The reason why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// An address cannot be listened on.
    #[error("cannot listen on {address} (listen.{what}): {source}; {}", listen_advice(.source))]
    Listen {
        /// The name of the setting: api, peer, admin or web.
        what: &'static str,
        /// The address.
        address: String,
        /// The error of the system.
        source: std::io::Error,
    },
    /// The data folder cannot be used.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// The node would let everybody in who reaches it.
    #[error("this node has no cluster key, and other hosts can reach it at {address}: {KEY_OR_INSECURE}")]
    Open {
        /// The address.
        address: String,
    },
    /// A store cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The cluster keys cannot be used.
    #[error(transparent)]
    Keys(#[from] KeyFileError),
    /// Traces cannot be sent.
    #[error(transparent)]
    Traces(#[from] HeadersError),
    /// Consensus cannot start.
    #[error(transparent)]
    Raft(#[from] raft::StartError),
    /// The system refuses further threads.
    #[error("cannot start threads for the API: {0}; look at the limit of processes (ulimit -u, pids.max)")]
    Threads(#[source] std::io::Error),
}

fn listen_advice(error: &std::io::Error) -> &'static str {
    match error.kind() {
        std::io::ErrorKind::AddrInUse => "is another process using it? stop that one, or choose another port",
        std::io::ErrorKind::PermissionDenied => "ports below 1024 need a privilege: choose a higher one",
        _other => "choose an address of this machine",
    }
}

/// The sockets of a node. They are bound first, so that a taken port is found before any store is opened.
#[derive(Debug)]
pub struct Listeners {
    api: TcpListener,
    peer: TcpListener,
    admin: TcpListener,
    web: Option<TcpListener>,
}

impl Listeners {
    /// Binds the addresses of the configuration. Port 0 lets the system choose.
    pub async fn bind(config: &Config) -> Result<Self, NodeError> {
        Ok(Self {
            api: bind("api", &config.listen.api).await?,
            peer: bind("peer", &config.listen.peer).await?,
            admin: bind("admin", &config.listen.admin).await?,
            web: bind_web(config).await?,
        })
    }

    /// The bound address of the dashboard, if there is one.
    pub fn web_address(&self) -> Option<SocketAddr> {
        self.web.as_ref()?.local_addr().ok()
    }

    /// The bound addresses: API, peers, admin.
    pub fn addresses(&self) -> std::io::Result<[SocketAddr; 3]> {
        Ok([self.api.local_addr()?, self.peer.local_addr()?, self.admin.local_addr()?])
    }
}

async fn bind(what: &'static str, address: &str) -> Result<TcpListener, NodeError> {
    let failed = |source| NodeError::Listen { what, address: address.to_owned(), source };
    TcpListener::bind(address).await.map_err(failed)
}

/// Binds the address of the dashboard. Without its usual port a node goes on: another node on this machine has it.
async fn bind_web(config: &Config) -> Result<Option<TcpListener>, NodeError> {
    let listen = &config.listen;
    if listen.web.is_empty() {
        return Ok(None);
    }
    let port = |address: &str| address.rsplit_once(':').map(|(_, port)| port.to_owned());
    let is_of_member = |address: &String| port(address) == port(&listen.web);
    let mut members = config.members().into_iter().flat_map(|member| [member.api, member.peer]);
    if listen.web_is_usual() && members.any(|address| is_of_member(&address)) {
        tracing::warn!(
            "this node has no dashboard: a member uses its usual port; choose another one with listen.web"
        );
        return Ok(None);
    }
    match bind("web", &listen.web).await {
        Ok(listener) => Ok(Some(listener)),
        Err(error) if listen.web_is_usual() => {
            tracing::warn!("this node has no dashboard: {error}; or leave it out with listen.web = \"\"");
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// The environment of a node: this machine, or a simulation of one.
pub struct Environment {
    /// Wall time.
    pub clock: SharedClock,
    /// The stores on its disk.
    pub stores: Stores,
    /// Opens connections to other nodes.
    pub dialer: Dialer,
    /// Connections of clients and executors.
    pub api: Incoming,
    /// Connections of other nodes.
    pub peer: Incoming,
    /// Connections for health and metrics.
    pub admin: Option<Incoming>,
    /// Connections for the dashboard and the API as JSON.
    pub web: Option<Incoming>,
    /// The threads that work on calls.
    pub callers: Threads,
    /// The keys of the cluster. `None`: everybody may do everything.
    pub keyring: Option<Keyring>,
}

/// The threads that work on calls of clients. Streams of executors run on the threads that schedule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Threads {
    /// Threads of their own. The system shares the processor between threads, so that a flood of calls cannot
    /// hold up consensus and the ticker.
    Own,
    /// The threads of everything else. A simulation has only one.
    Shared,
}

/// A runtime that may be dropped anywhere, even in async code.
#[derive(Debug)]
struct OwnRuntime(Option<Runtime>);

impl OwnRuntime {
    fn start() -> Result<Self, NodeError> {
        let built = Builder::new_multi_thread()
            .worker_threads(crate::memory::processors_for_calls())
            .enable_all()
            .thread_name("belfry-api")
            .build();
        built.map(|runtime| Self(Some(runtime))).map_err(NodeError::Threads)
    }

    fn handle(&self) -> Handle {
        self.0.as_ref().expect("it is taken only when dropped").handle().clone()
    }
}

impl Drop for OwnRuntime {
    fn drop(&mut self) {
        // Waiting for its threads is not allowed here. Its work has ended, or is to be cut off.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// The treatment of leadership by a node that stops.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Handover {
    /// Hand it to the most caught-up voter first, so that the cluster needs no election.
    Try,
    /// Drop it, because the whole cluster stops.
    Skip,
}

/// A running node.
///
/// Its methods return boxed futures. The code behind any other future, including consensus and HTTP/2, is
/// compiled again in each crate that awaits it.
#[derive(Debug)]
pub struct Node {
    replica: Replica,
    ready: Arc<admin::Readiness>,
    /// Ends the leader's work and the service for clients.
    serving: CancellationToken,
    /// Ends the service for peers, which is needed until leadership is handed over.
    peering: CancellationToken,
    tasks: JoinSet<()>,
    owner: Owner,
    /// The threads of the API, as long as the node lives.
    _callers: Option<OwnRuntime>,
    #[cfg(test)]
    pub(crate) notifier: Notifier,
    #[cfg(test)]
    pub(crate) long_reads: Arc<Turns>,
}

impl Node {
    /// Starts a node on this machine, on bound sockets.
    pub fn start(
        config: &Config,
        listeners: Listeners,
        clock: SharedClock,
    ) -> BoxFuture<'_, Result<Self, NodeError>> {
        Box::pin(async move {
            let (keyring, key_file) = Keyring::open(config)?.unzip();
            if let Some(address) = config.open_address() {
                return Err(NodeError::Open { address });
            }
            let users = users(config, &listeners.api);
            let (stores, id) = open(config)?;
            let mut config = config.clone();
            config.node.id = id;
            let environment = Environment {
                clock,
                stores,
                dialer: Dialer::with_keys(keyring.clone()),
                api: Incoming::callers(listeners.api, config.limits.connections_max, turns())
                    .only_of(users.clone()),
                peer: Incoming::tcp(listeners.peer).only_of(users.clone()),
                admin: Some(Incoming::tcp(listeners.admin)),
                web: listeners.web.map(|listener| {
                    // A watch keeps its turn if another request stands behind it, so there is one for each connection.
                    let max = web::connections_max();
                    Incoming::limited(listener, max, "the web listener", max).only_of(users)
                }),
                callers: Threads::Own,
                keyring,
            };
            let mut node = Self::assemble(&config, environment).await?;
            if let Some(file) = key_file {
                node.tasks.spawn(node.owner.task("key file", file.follow(node.peering.clone())));
            }
            Ok(node)
        })
    }

    /// Starts a node in the given environment.
    pub fn start_on(config: &Config, environment: Environment) -> BoxFuture<'_, Result<Self, NodeError>> {
        Box::pin(Self::assemble(config, environment))
    }

    async fn assemble(config: &Config, environment: Environment) -> Result<Self, NodeError> {
        let Environment { clock, stores, dialer, api, peer, admin, web, callers, keyring } = environment;
        for sentence in config.overruled() {
            tracing::warn!("{sentence}");
        }
        let raft_config = RaftConfig {
            clock: clock.clone(),
            dialer: Arc::new(dialer.clone()),
            api_overflows: api.overflows.clone(),
            ..raft_config(config)
        };
        let clock = GuardedClock::new(clock, config.clock.offset_max.0, config.clock.jump_held_for.0);
        let started = Box::pin(raft::start(raft_config, stores)).await?;
        let replica = started.replica;
        let timings = Timings::default();
        let metrics = Metrics::new();
        let (traces, exporter) = Traces::open(config, replica.node_id().0, &metrics)?;
        let leader = Leader::new(
            replica.clone(),
            clock.clone(),
            timings.clone(),
            metrics.clone(),
            traces.clone(),
            leader_limits(config),
            keyring.clone(),
        );
        let (board, totals) = (Board::default(), Totals::default());
        let live = liveness::Parts {
            replica: replica.clone(),
            clock: clock.clone(),
            timings: timings.clone(),
            metrics: metrics.clone(),
            selection: config.metrics.clone(),
            board: board.clone(),
            totals: totals.clone(),
        };
        let guard = Guard::new(keyring.clone(), replica.clone(), clock.clone());
        let (level_guard, guarding) = LevelGuard::new(replica.clone());
        let ready = Arc::new(admin::Readiness::new(replica.clone(), leader.watchdog(), level_guard.clone()));
        let (serving, peering) = (CancellationToken::new(), CancellationToken::new());
        let (mut tasks, owner) = (JoinSet::new(), owner(replica.clone(), serving.clone()));

        tasks.spawn(owner.task("level guard", until(&serving, guarding)));
        if let Some(keyring) = &keyring {
            let resealing = crate::leader::resealing::run(replica.clone(), keyring.clone(), clock.clone());
            tasks.spawn(owner.task("resealing", until(&serving, level_guard.then(resealing))));
            tasks.spawn(owner.task("contact", until(&serving, guard.clone().follow_leadership())));
        }
        let peers = nodes(peer, keyring.clone());
        let peers = peer_server(started.service, peers, peering.clone());
        tasks.spawn(owner.task("peer service", peers));
        let alone = !config.joins() && config.members().len() == 1;
        let clock_guard = ClockGuard { replica: replica.clone(), clock: clock.clone(), alone };
        // The guard runs to the end: a node that stops needs a good clock until it
        // has handed leadership over.
        tasks.spawn(owner.task("clock guard", clock_guard.run(peering.clone())));
        tasks.spawn(
            owner.task("leader", lead(leader.clone(), clock.clone(), replica.leadership(), serving.clone())),
        );
        let (watchdog, watched) = (leader.watchdog(), replica.clone());
        tasks.spawn(owner.task("watchdog", until(&serving, async move { watchdog.run(watched).await })));
        let live = liveness::run(live, config.liveness.clone(), Owner::restarting());
        tasks.spawn(until(&serving, level_guard.then(live)));
        if let Some(exporter) = exporter {
            tasks.spawn(owner.task("traces", exporter.run(peering.clone())));
        }
        let inquiry = Inquiry {
            replica: replica.clone(),
            timings: timings.clone(),
            leader: leader.clone(),
            board: board.clone(),
            guarded: clock.clone(),
            retention: config.retention(),
            snapshot_age_max: config.cluster.snapshot_age_max.0,
            is_open: keyring.as_ref().is_none_or(Keyring::takes_plain),
        };
        let notifier =
            Notifier::new(config, inquiry.clone(), clock.clone(), keyring.clone(), metrics.clone());
        let long_reads = Arc::new(Turns::of_long_reads());
        let parts = api::ApiParts {
            quota: config.quota(),
            long_reads: long_reads.clone(),
            catch_up_starts_per_second: config.dispatch.catch_up_starts_per_second,
            replica: replica.clone(),
            clock: clock.clone(),
            guarded: clock.clone(),
            timings,
            metrics: metrics.clone(),
            traces,
            leader: leader.clone(),
            executors: ExecutorSessions::new(leader, guard.clone()),
            limits: config.limits.clone(),
            level_guard: level_guard.clone(),
            stop: serving.clone(),
            dialer,
            guard,
            inquiry: inquiry.clone(),
            notifier: notifier.clone(),
        };
        let callers = match callers {
            Threads::Own => Some(OwnRuntime::start()?),
            Threads::Shared => None,
        };
        let runtimes = api::Runtimes {
            callers: callers.as_ref().map_or_else(Handle::current, OwnRuntime::handle),
            executors: Handle::current(),
        };
        let runtime = runtimes.callers.clone();
        // Judging takes as long as a call does, so it runs on the threads of callers.
        let notifying = level_guard.then(notifier.clone().run());
        tasks.spawn_on(owner.task("notifier", until(&serving, notifying)), &runtime);
        let (server, following) = api::server(parts, WINDOW_BYTES, config.dispatch.roll_back_after.0);
        tasks.spawn_on(owner.task("running sets", until(&serving, level_guard.then(following))), &runtime);
        if let Some(incoming) = web {
            let hosts = [config.web.all_hosts(), config.hosts()].concat();
            let web = web::Web::new(server.service(), hosts, config.limits.message_bytes_max, keyring);
            tasks.spawn_on(owner.task("web", web.run(incoming, serving.clone())), &runtime);
        }
        let served = server.run(api, runtimes, serving.clone());
        tasks.spawn_on(owner.task("client API", served), &runtime);
        if let Some(incoming) = admin {
            let attention = admin::Attention::default();
            let counting = attention.clone().run(inquiry, Owner::restarting());
            tasks.spawn_on(owner.task("attention", until(&serving, level_guard.then(counting))), &runtime);
            let parts = admin::AdminParts {
                attention,
                ready: ready.clone(),
                replica: replica.clone(),
                metrics,
                board,
                totals,
                clock: clock.clone(),
                data: (&config.node.data).into(),
                retention: config.retention(),
                lists_schedules: config.liveness.list_schedules,
            };
            tasks.spawn(owner.task("admin HTTP", admin::serve(incoming, parts, peering.clone())));
        }
        Ok(Self {
            replica,
            ready,
            serving,
            peering,
            tasks,
            owner,
            _callers: callers,
            #[cfg(test)]
            notifier,
            #[cfg(test)]
            long_reads,
        })
    }

    /// The node's replica.
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Waits until the newest feature level of this release is in force. After a rolling deploy, and in a new
    /// cluster, that is a moment after there is a leader.
    pub fn upgraded(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let mut applied = self.replica.applied();
            while self.replica.read(State::feature_level) < FEATURE_LEVEL {
                if applied.changed().await.is_err() {
                    // The replica has ended, and `fatal` returns the reason.
                    return std::future::pending().await;
                }
            }
        })
    }

    /// Waits for the fault that ends the node.
    pub fn fatal(&self) -> BoxFuture<'_, Fault> {
        Box::pin(self.replica.fatal())
    }

    /// Stops in order. Runs on executors continue, and the executors dial the next leader.
    pub fn stop(self, handover: Handover) -> BoxFuture<'static, ()> {
        Box::pin(self.end(handover))
    }

    async fn end(mut self, handover: Handover) {
        self.ready.stopping();
        if handover == Handover::Try {
            self.hand_over().await;
        }
        self.serving.cancel();
        self.replica.shutdown().await;
        self.peering.cancel();
        let drained =
            tokio::time::timeout(DRAIN_TIMEOUT, async { while self.tasks.join_next().await.is_some() {} });
        if drained.await.is_err() {
            // An idle connection, such as that of a probe, delays a graceful shutdown for ever (hyper#4170).
            tracing::info!("connections were still open: closing them");
        }
        self.tasks.shutdown().await;
    }

    async fn hand_over(&self) {
        match self.replica.transfer_leadership(None).await {
            Ok(to) => tracing::info!(to = to.0, "handed leadership over"),
            Err(TransferError::NotLeader { .. } | TransferError::NoSuccessor) => {}
            Err(error) => tracing::warn!(%error, "leadership was not handed over: the others will elect"),
        }
    }
}

/// Connections of callers that are read from at the same time. They are enough for the threads of the API, so
/// that no thread waits for a turn to be handed on.
fn turns() -> usize {
    2 * crate::memory::processors_for_calls()
}

/// The judge of callers' users, if the node needs one (USERS-1).
fn users(config: &Config, api: &TcpListener) -> Option<Arc<Users>> {
    if config.security.admits_others() {
        return None;
    }
    let users = api.local_addr().and_then(Users::at).inspect_err(|error| {
        tracing::warn!(
            %error,
            "this system does not tell the user of a caller, so every user of this host can run commands on the executors: give the node a key (security.key_file)"
        );
    });
    users.ok().map(Arc::new)
}

/// The stores, and the id of the node that owns them.
fn open(config: &Config) -> Result<(Stores, u64), NodeError> {
    let node_id = (!config.joins()).then_some(config.node.id);
    let folder = DataFolder::open(config.node.data.as_ref(), Identity { cluster_id: None, node_id })?;
    let node_id = folder.identity().node_id;
    let log = WalLog::open(&folder.log_path(), folder.log_owner(), WalOptions::default())?;
    let checkpoint = SledCheckpoint::open(&folder.state_path())?;
    let stores = Stores {
        identity: Arc::new(Mutex::new(folder)),
        log: Arc::new(log),
        checkpoint: Arc::new(checkpoint),
        offload: Offload::default(),
    };
    Ok((stores, node_id))
}

fn raft_config(config: &Config) -> RaftConfig {
    let members = config
        .members()
        .into_iter()
        .map(|member| (NodeId(member.id), Addresses { api: member.api, peer: member.peer }))
        .collect();
    let snapshots = std::path::Path::new(&config.node.data).join("snapshots");
    let raft = &config.raft;
    RaftConfig {
        cluster_name: config.cluster.name.clone(),
        bootstrap: config.bootstraps(),
        join: config.cluster.join.clone(),
        heartbeat_interval: Duration::from_millis(raft.heartbeat_ms),
        election_timeout_min: Duration::from_millis(raft.election_min_ms),
        election_timeout_max: Duration::from_millis(raft.election_max_ms),
        checkpoint_every: raft.checkpoint_interval.0,
        log_keep_bytes: raft.log_keep_mib << 20,
        settings: Arc::new(config.shared()),
        holds_feature_level: config.cluster.hold_feature_level,
        ..RaftConfig::new(NodeId(config.node.id), members, snapshots)
    }
}

fn leader_limits(config: &Config) -> LeaderLimits {
    let (dispatch, limits) = (&config.dispatch, &config.limits);
    LeaderLimits {
        fire_batch_max: dispatch.fire_batch_max,
        begin_batch_max: dispatch.begin_batch_max,
        complete_batch_max: dispatch.complete_batch_max,
        offer_timeout: dispatch.offer_timeout.0,
        catch_up_starts_per_second: dispatch.catch_up_starts_per_second,
        keep_alive: dispatch.keep_alive.0,
        executors_max: limits.executors_max,
        slots_max: limits.slots_max,
        retention: config.retention(),
    }
}

async fn lead(
    leader: Arc<Leader>,
    clock: Arc<GuardedClock>,
    leadership: watch::Receiver<Leadership>,
    stop: CancellationToken,
) {
    // CLOCK-4.
    if stop.run_until_cancelled(clock_guard::may_lead(&clock, leadership)).await.is_some() {
        leader.run(stop).await;
    }
}

/// Ends the node when a task ends before the node stops (NODE-1).
fn owner(replica: Replica, serving: CancellationToken) -> Owner {
    Owner::new(move |ended| {
        if !serving.is_cancelled() {
            replica.fail(Fault::Task(ended));
        }
    })
}

fn until(
    stop: &CancellationToken,
    task: impl Future<Output = ()> + Send + 'static,
) -> BoxFuture<'static, ()> {
    stop.clone().run_until_cancelled_owned(task).map(drop).boxed()
}

fn server() -> tonic::transport::Server {
    tonic::transport::Server::builder()
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .http2_keepalive_interval(Some(Duration::from_secs(10)))
        .http2_keepalive_timeout(Some(Duration::from_secs(5)))
        // Peers give up many calls while this node stands still. They must not lose their streams for that.
        .http2_max_pending_accept_reset_streams(Some(PEER_RESETS_MAX))
}

async fn peer_server(
    service: raft::PeerService,
    incoming: BoxStream<'static, std::io::Result<Secured<Accepted>>>,
    stop: CancellationToken,
) {
    let served =
        server().add_service(service).serve_with_incoming_shutdown(incoming, stop.cancelled_owned()).await;
    if let Err(error) = served {
        tracing::error!(%error, "the peer service ended");
    }
}
