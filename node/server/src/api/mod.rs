//! The gRPC API: serves the calls of clients and the streams of executors.
//!
//! ```text
//!   edge (span, share, deadline, metrics) ──► forward ──► the leader
//!                                                └──► schedules, runs, resources, cluster, executors, health, reflection
//! ```
//! A handler reads: decode, validate, propose or read, encode. [`crate::errors`] is the one table from our
//! errors to a status.
//!
//! - Upholds API-1: schedule operations are linearizable: writes go through the log, reads through a barrier, on the
//!   leader.
//! - Upholds API-2: a request id is carried out once, across changes of the leader. A repeated request is answered
//!   with the current state of what it created or changed.

mod admission;
mod allowance;
mod archives;
mod attention;
mod audit;
mod batch;
mod body;
mod checks;
mod cluster;
mod consequences;
mod coverage;
mod creation;
mod credentials;
mod delegate;
mod deletions;
mod downstream;
mod edge;
mod edit_notes;
mod encode;
mod encoded;
mod executors;
mod explain;
mod failures;
mod forecast;
mod forward;
mod health;
mod lists;
mod members;
mod messages;
mod methods;
mod older_clients;
mod overview;
mod owners;
mod pages;
mod preview;
mod propose;
mod recovery;
mod reminders;
mod repair;
mod repeats;
mod report;
mod resources;
mod room;
mod run_lists;
mod runs;
mod schedules;
mod serve;
mod tail;
mod timeline;
mod unknown;
mod updates;
mod verbs;
mod watch;
mod weight;

#[cfg(test)]
pub(crate) mod tests;

use std::sync::{Arc, Mutex};

use belfry_core::ScheduleKey;
use belfry_proto::v1 as pb;
use belfry_proto::v1::account_service_server::AccountServiceServer;
use belfry_proto::v1::archive_service_server::ArchiveServiceServer;
use belfry_proto::v1::audit_service_server::AuditServiceServer;
use belfry_proto::v1::backfill_service_server::BackfillServiceServer;
use belfry_proto::v1::calendar_service_server::CalendarServiceServer;
use belfry_proto::v1::channel_service_server::ChannelServiceServer;
use belfry_proto::v1::cluster_service_server::ClusterServiceServer;
use belfry_proto::v1::executor_service_server::{ExecutorService, ExecutorServiceServer};
use belfry_proto::v1::namespace_service_server::NamespaceServiceServer;
use belfry_proto::v1::overview_service_server::OverviewServiceServer;
use belfry_proto::v1::owner_service_server::OwnerServiceServer;
use belfry_proto::v1::pool_service_server::PoolServiceServer;
use belfry_proto::v1::repair_service_server::RepairServiceServer;
use belfry_proto::v1::run_service_server::RunServiceServer;
use belfry_schedule::Reader;
use belfry_timing::HashSeed;
use http::HeaderMap;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tonic::Request;
use tonic::service::Routes;
use tonic_health::pb::health_server::HealthServer;
use tower::Layer as _;

use self::edge::Edge;
use self::forward::Forward;
use self::health::NodeHealth;
use crate::access::{Guard, Permit};
use crate::clock::{GuardedClock, SharedClock};
use crate::config::Limits;
use crate::errors::ApiError;
use crate::inquiry::Inquiry;
use crate::leader::{ExecutorSessions, Leader};
use crate::level_guard::LevelGuard;
use crate::metrics::Metrics;
use crate::notify::Notifier;
use crate::raft::Replica;
use crate::shares::Turns;
use crate::timings::Timings;
use crate::traces::Traces;
use crate::transport::Dialer;

/// Limit on commands of callers that are being proposed. Fires and begins of the leader wait behind at most
/// this many. A thousand are enough to fill the next log write while one is synced. Further commands wait for
/// a permit; items of a batch wait until their whole group has permits.
const PROPOSALS_MAX: usize = 1024;

/// Questions that the searches of one call may ask: about half a second. Counting the most instants of a backfill takes
/// a sixth of them with a calendar and an exclusion.
const QUESTIONS_MAX: u32 = 3_000_000;

pub(crate) use self::allowance::Allowance;
pub use self::archives::Reader as ArchiveReader;
pub(crate) use self::edge::EdgeService;
pub(crate) use self::propose::ANY_ETAG;
pub(crate) use self::serve::{Runtimes, Server};

/// The parts that the API needs.
pub struct ApiParts<E = ExecutorSessions> {
    /// Proposes and reads.
    pub replica: Replica,
    /// Gives the instants in commands.
    pub clock: SharedClock,
    /// The guarded clock, which knows its offset from the other nodes.
    pub guarded: Arc<GuardedClock>,
    /// Evaluates timings.
    pub timings: Timings,
    /// Counts calls.
    pub metrics: Metrics,
    /// Knows the traces of runs.
    pub traces: Traces,
    /// Knows the executors, while this node leads.
    pub leader: Arc<Leader>,
    /// Serves the streams of executors.
    pub executors: E,
    /// Limits on requests.
    pub limits: Limits,
    /// Limits on the bytes of namespaces.
    pub quota: belfry_core::quota::Quota,
    /// The turns of reads that hold much memory.
    pub(crate) long_reads: Arc<Turns>,
    /// The cluster's rate of catch-up.
    pub catch_up_starts_per_second: u32,
    /// Tells when the feature level is one that this release serves.
    pub(crate) level_guard: LevelGuard,
    /// Ends forwarded streams and watches.
    pub stop: CancellationToken,
    /// Opens connections to the leader.
    pub dialer: Dialer,
    /// Knows the callers.
    pub guard: Guard,
    /// Gathers the facts for the judge.
    pub inquiry: Inquiry,
    /// Checks and tests the receivers of channels.
    pub notifier: Notifier,
}

/// Builds the API server of a node, with HTTP/2 windows of `window_bytes`, and the task that keeps the sets of running
/// executors in force.
pub(crate) fn server<E: ExecutorService>(
    parts: ApiParts<E>,
    window_bytes: u32,
    roll_back_after: std::time::Duration,
) -> (Server, futures_util::future::BoxFuture<'static, ()>) {
    let leadership = parts.replica.leadership();
    let forward = Forward::new(parts.replica.node_id(), leadership, parts.stop.clone(), parts.dialer.clone())
        .unless(parts.replica.standing_down());
    let (guard, loads) = (parts.guard.clone(), parts.replica.loads().clone());
    let state = (loads, parts.level_guard.clone());
    let limits = (&parts.limits, parts.quota.memory_bytes);
    let edge = Edge::new(forward, guard, state, parts.metrics.clone(), parts.traces.clone(), limits);
    edge.tell(parts.leader.clone());
    // A forwarding node can send all executor streams and all calls through one connection. Beyond the
    // default of 200 streams, calls would wait without an error.
    let streams_max = parts.limits.executors_max.saturating_add(parts.limits.request_concurrency_max);
    let streams_max = u32::try_from(streams_max).unwrap_or(u32::MAX);
    let keyring = parts.guard.keyring().cloned();
    let (routes, api) = routes(parts);
    let server = Server { service: edge.layer(routes), streams_max, window_bytes, keyring };
    (server, Box::pin(api.follow_executors(roll_back_after)))
}

fn routes<E: ExecutorService>(parts: ApiParts<E>) -> (Routes, Api) {
    let max = parts.limits.message_bytes_max;
    let health = NodeHealth::new(
        parts.replica.leadership(),
        parts.replica.leadership_changed_at(),
        parts.stop.clone(),
    );
    let room = room::Room::new(parts.quota, parts.limits.request_ids_max);
    let ApiParts {
        replica,
        clock,
        guarded,
        timings,
        metrics,
        traces,
        leader,
        executors,
        limits,
        stop,
        guard,
        inquiry,
        notifier,
        ..
    } = parts;
    let proposals = Arc::new(Semaphore::new(PROPOSALS_MAX));
    let shared = Shared {
        replica,
        clock,
        guarded,
        timings,
        metrics,
        traces,
        leader,
        limits,
        proposals,
        reach: Arc::new(Semaphore::new(admission::REACH_MAX)),
        room,
        long_reads: parts.long_reads,
        large_pages: Turns::of_large_pages(),
        drafts: repair::Drafts::default(),
        catch_up_starts_per_second: parts.catch_up_starts_per_second,
        stop,
        guard,
        forecast: Mutex::default(),
        inquiry,
        notifier,
    };
    let api = Api(Arc::new(shared));
    let schedules = encoded::Schedules::new(api.clone());
    let runs = RunServiceServer::new(api.clone());
    let calendars = CalendarServiceServer::new(api.clone());
    let channels = ChannelServiceServer::new(api.clone());
    let pools = PoolServiceServer::new(api.clone());
    let namespaces = NamespaceServiceServer::new(api.clone());
    let backfills = BackfillServiceServer::new(api.clone());
    let repairs = RepairServiceServer::new(api.clone());
    let overviews = OverviewServiceServer::new(api.clone());
    let owners = OwnerServiceServer::new(api.clone());
    let accounts = AccountServiceServer::new(api.clone());
    let archives = ArchiveServiceServer::new(api.clone());
    let changes = AuditServiceServer::new(api.clone());
    let cluster = ClusterServiceServer::new(api.clone());
    let executors = ExecutorServiceServer::new(executors);
    let routes = Routes::new(schedules)
        .add_service(runs.max_decoding_message_size(max).max_encoding_message_size(max))
        .add_service(calendars.max_decoding_message_size(max).max_encoding_message_size(max))
        .add_service(channels.max_decoding_message_size(max).max_encoding_message_size(max))
        .add_service(pools.max_decoding_message_size(max).max_encoding_message_size(max))
        .add_service(namespaces.max_decoding_message_size(max).max_encoding_message_size(max))
        .add_service(backfills.max_decoding_message_size(max).max_encoding_message_size(max))
        .add_service(repairs.max_decoding_message_size(max).max_encoding_message_size(max))
        .add_service(overviews.max_decoding_message_size(max).max_encoding_message_size(max))
        .add_service(owners.max_decoding_message_size(max).max_encoding_message_size(max))
        .add_service(accounts.max_decoding_message_size(max).max_encoding_message_size(max))
        .add_service(
            archives
                .max_decoding_message_size(max)
                .max_encoding_message_size(max.max(self::archives::PAGE_SENT_MAX)),
        )
        .add_service(changes.max_decoding_message_size(max).max_encoding_message_size(max))
        .add_service(cluster.max_decoding_message_size(max).max_encoding_message_size(max))
        .add_service(executors.max_decoding_message_size(max).max_encoding_message_size(max))
        .add_service(HealthServer::new(health));
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(belfry_proto::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let broken = "the descriptors were written by our own build";
    // Older tools speak the alpha version only.
    let routes = routes
        .add_service(reflection().build_v1().expect(broken))
        .add_service(reflection().build_v1alpha().expect(broken));
    (routes.prepare(), api)
}

/// The handlers. Cheap to clone.
#[derive(Clone)]
struct Api(Arc<Shared>);

struct Shared {
    replica: Replica,
    clock: SharedClock,
    guarded: Arc<GuardedClock>,
    timings: Timings,
    metrics: Metrics,
    traces: Traces,
    leader: Arc<Leader>,
    limits: Limits,
    /// Permits for commands that are being proposed.
    proposals: Arc<Semaphore>,
    /// Permits for the schedules that those commands visit (ADMIT-1).
    reach: Arc<Semaphore>,
    room: room::Room,
    long_reads: Arc<Turns>,
    large_pages: Turns,
    drafts: repair::Drafts,
    /// The cluster's rate of catch-up, for plans.
    catch_up_starts_per_second: u32,
    /// Ends watches and streamed lists.
    stop: CancellationToken,
    /// Knows callers again while their watches go on.
    guard: Guard,
    /// The last forecasts of many schedules.
    forecast: Mutex<forecast::Kept>,
    inquiry: Inquiry,
    notifier: Notifier,
}

impl Api {
    /// Creates the reader for requests about a schedule. `stored` is the schedule in normal form; an empty
    /// message if there is none.
    fn reader<'a>(&self, key: &ScheduleKey, stored: &'a pb::Schedule) -> Reader<'a> {
        Reader {
            limits: self.0.limits.of_declarations(),
            seed: HashSeed::new(&key.namespace, &key.name),
            now: Some(self.0.clock.now().0),
            stored,
        }
    }

    fn name_max(&self) -> usize {
        self.0.limits.name_bytes_max
    }

    /// Waits until a read is linearizable (API-1), unless the caller accepts a stale one.
    async fn barrier(&self, _: &Permit, freshness: Freshness) -> Result<(), ApiError> {
        match freshness {
            Freshness::Linearizable => Ok(self.0.replica.read_barrier().await?),
            Freshness::Stale => Ok(()),
        }
    }
}

/// The freshness that a read needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Freshness {
    /// The read sees everything that was acknowledged before it.
    Linearizable,
    /// The read sees the current state of this node.
    Stale,
}

impl Freshness {
    /// Reads the freshness that the caller asks for.
    fn of<T>(request: &Request<T>) -> Self {
        let headers: &HeaderMap = request.metadata().as_ref();
        if forward::is_stale(headers) { Freshness::Stale } else { Freshness::Linearizable }
    }
}
