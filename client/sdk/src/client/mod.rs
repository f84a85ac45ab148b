//! The client of the API: one method for each call of the contract.
//!
//! The module [`call`] tries and repeats calls; this file lists them.

mod batch;
mod call;
mod declare;
mod ensure;
mod level;
mod remedy;
mod repair;
mod snapshot;
mod trigger;
mod unary;
mod watch;

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::timeout;
use tonic::{Code, Status};

pub use self::batch::{ItemResult, SchedulePages};
pub use self::declare::Declare;
pub use self::remedy::Resolution;
pub use self::snapshot::SnapshotParts;
pub use self::trigger::Trigger;
use self::unary::Method;
pub use self::watch::Watch;
use crate::address::{Address, Directory, from_env, parse_all};
use crate::credentials::Credentials;
use crate::error::ClientError;
use crate::lookout::{Detour, Lookout};
use crate::pb;
use crate::transport::{Dialer, Link, NotConnected};

/// Largest answer accepted. A page of 1000 schedules with large targets is far below it.
const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The namespace for names without one, as on the command line.
const NAMESPACE: &str = "default";

/// The namespace in `BELFRY_NAMESPACE`, or else the default.
pub(crate) fn namespace_from_env() -> String {
    let named = std::env::var("BELFRY_NAMESPACE").ok().filter(|namespace| !namespace.is_empty());
    named.unwrap_or_else(|| NAMESPACE.to_owned())
}
/// Connections kept to nodes outside the endpoints, to which hints led.
const HINTED_CONNECTIONS_MAX: usize = 16;

/// Endpoints and time limits of a client.
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// Nodes as `host:port` or `http://host:port`, tried in this order. Any node takes any call. One text may
    /// hold several nodes, separated by commas.
    pub endpoints: Vec<String>,
    /// Limit of a call over all its tries. Default: 10 s. A request with a field of the newest feature level may be preceded by
    /// two calls that ask for the level, each with this limit.
    pub timeout: Duration,
    /// Limit of one try while there is another node to ask: a node that hangs costs no more than this.
    /// Default: 3 s.
    pub try_timeout: Duration,
    /// Limit of connecting to a node. Default: 2 s.
    pub connect_timeout: Duration,
    /// The way to dial nodes. Default: TCP.
    pub dialer: Dialer,
}

impl ClientOptions {
    /// Options with these endpoints and the default limits.
    pub fn new<T: Into<String>>(endpoints: impl IntoIterator<Item = T>) -> Self {
        Self { endpoints: endpoints.into_iter().map(Into::into).collect(), ..Self::default() }
    }

    /// Shows these credentials to nodes. Connections are secured by TLS.
    #[must_use]
    pub fn credentials(self, credentials: Credentials) -> Self {
        Self { dialer: self.dialer.credentials(credentials), ..self }
    }

    /// Options with the endpoints in `BELFRY_ENDPOINT`, separated by commas, and the default limits. Without
    /// that variable the endpoint is a node on this machine, `http://127.0.0.1:7400`.
    #[must_use]
    pub fn from_env() -> Self {
        Self::new([from_env()])
    }
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            endpoints: Vec::new(),
            timeout: Duration::from_secs(10),
            try_timeout: Duration::from_secs(3),
            connect_timeout: Duration::from_secs(2),
            dialer: Dialer::default(),
        }
    }
}

/// A client of one cluster. Clones are cheap: they share connections and the address of the leader.
#[derive(Clone, Debug)]
pub struct Client {
    shared: Arc<Shared>,
    /// The namespace of all names but those in requests of the contract.
    namespace: Arc<str>,
}

#[derive(Debug)]
struct Shared {
    options: ClientOptions,
    state: Mutex<State>,
    lookout: Lookout,
    /// The highest feature level that the cluster has shown.
    level: AtomicU32,
}

#[derive(Debug)]
struct State {
    directory: Directory,
    connections: BTreeMap<Address, Link>,
}

impl Client {
    /// A client with these options. It connects with its first call.
    pub fn connect(options: ClientOptions) -> Result<Self, ClientError> {
        let nodes = parse_all(&options.endpoints, options.dialer.has_credentials())?;
        let directory = Directory::new(nodes).ok_or(ClientError::NoEndpoints)?;
        let lookout = Lookout::new(options.dialer.clone(), directory.nodes());
        let state = Mutex::new(State { directory, connections: BTreeMap::new() });
        let shared = Shared { options, state, lookout, level: AtomicU32::new(0) };
        Ok(Self { shared: Arc::new(shared), namespace: NAMESPACE.into() })
    }

    /// A client with the settings of the environment, as the command line reads them: nodes in `BELFRY_ENDPOINT`
    /// (separated by commas), a token in `BELFRY_TOKEN_FILE` or `BELFRY_TOKEN`, and the namespace in `BELFRY_NAMESPACE`.
    /// Without them it talks to a node on this machine, in the namespace `default`.
    pub fn from_env() -> Result<Self, ClientError> {
        let mut options = ClientOptions::from_env();
        if let Some(credentials) = Credentials::from_env()? {
            options = options.credentials(credentials);
        }
        Ok(Self::connect(options)?.in_namespace(namespace_from_env()))
    }

    /// This client for another namespace. Names of schedules and runs belong to the namespace of the client. Requests of the
    /// contract have full names.
    #[must_use]
    pub fn in_namespace(&self, namespace: impl AsRef<str>) -> Self {
        Self { shared: self.shared.clone(), namespace: namespace.as_ref().into() }
    }

    /// Returns true if a node answers and knows a leader, so that changes can be made: for a readiness probe.
    pub async fn is_connected(&self) -> bool {
        let status = self.get_cluster_status(pb::GetClusterStatusRequest::default()).await;
        status.is_ok_and(|status| status.leader_id != 0)
    }

    /// Runs `read_or_write` on the state. The lock is never held across an await.
    fn with_state<T>(&self, read_or_write: impl FnOnce(&mut State) -> T) -> T {
        read_or_write(&mut self.shared.state.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The node to ask now.
    fn target(&self) -> Address {
        self.with_state(|state| state.directory.target().clone())
    }

    /// A connection to a node, made within this time, or the reason why there is none.
    async fn connection(&self, address: &Address, limit: Duration) -> Result<Link, NotConnected> {
        if let Some(connection) = self.with_state(|state| state.connections.get(address).cloned()) {
            return Ok(connection);
        }
        // Connect before the first try, so that a call knows whether a node can have received it.
        let limit = limit.min(self.shared.options.connect_timeout);
        let connection = match timeout(limit, self.shared.options.dialer.connect(address, limit)).await {
            Ok(connection) => connection?,
            Err(_) => {
                return Err(NotConnected {
                    cause: format!("not connected within {limit:?}"),
                    is_final: false,
                });
            }
        };
        self.with_state(|state| {
            state.forget_surplus_connections();
            state.connections.insert(address.clone(), connection.clone());
        });
        Ok(connection)
    }

    /// Sends further calls by a detour, instead of to a silent node.
    fn take_detour(&self, silent: &Address, detour: Detour) {
        tracing::debug!(%silent, next = %detour.address, "another node knows a new leader");
        self.with_state(|state| {
            state.connections.remove(silent);
            state.connections.insert(detour.address.clone(), detour.connection);
            state.directory.turn_to(detour.address);
        });
    }

    /// Returns true if a node refused a token that has been replaced in its file. The next call connects afresh.
    fn has_newer_token(&self, address: &Address, refusal: &Status) -> bool {
        refusal.code() == Code::Unauthenticated
            && self.with_state(|state| {
                let is_outdated = |link: &Link| self.shared.options.dialer.is_outdated(link);
                let is_outdated = state.connections.get(address).is_some_and(is_outdated);
                is_outdated && state.connections.remove(address).is_some()
            })
    }
}

impl State {
    fn forget_surplus_connections(&mut self) {
        if self.connections.len() >= self.directory.nodes().len() + HINTED_CONNECTIONS_MAX {
            let named = self.directory.nodes();
            self.connections.retain(|address, _| named.contains(address));
        }
    }
}

/// A call that is under way. It is boxed, because the code of any other future, HTTP/2 included, is compiled
/// again in each crate that awaits it.
pub type Call<'a, T> = Pin<Box<dyn Future<Output = Result<T, ClientError>> + Send + 'a>>;

/// The table of calls: documentation, way to repeat it (`read`, `mutation`, `once`), name, request, answer.
macro_rules! calls {
    ($($service:ident { $($(#[$doc:meta])* $kind:ident $name:ident($request:ident) -> $answer:ty;)+ })+) => {
        impl Client {$($(
            $(#[$doc])*
            pub fn $name(&self, request: pb::$request) -> Call<'_, $answer> {
                let (request, repeat) = call::Repeat::$kind(request);
                let method = Method { service: stringify!($service), name: stringify!($name) };
                let change = (stringify!($kind) != "read").then_some(stringify!($request));
                self.unary(method, &request, change, repeat)
            }
        )+)+}

        /// Each method, with the way to repeat it and the types of its request and its answer.
        #[cfg(test)]
        const CALLS: &[(Method, &str, &str, &str)] = &[$($((
            Method { service: stringify!($service), name: stringify!($name) },
            stringify!($kind),
            stringify!($request),
            stringify!($answer),
        ),)+)+];
    };
}

calls! {
    ScheduleService {
        /// Creates a schedule. [`ClientError::AlreadyExists`] when the name is taken.
        mutation create_schedule(CreateScheduleRequest) -> pb::Schedule;
        /// Reads one schedule.
        read get_schedule(GetScheduleRequest) -> pb::Schedule;
        /// Reads one page of schedules, in order of name.
        read list_schedules(ListSchedulesRequest) -> pb::ListSchedulesResponse;
        /// Changes the masked fields. [`ClientError::Conflict`] when the etag is not the current one.
        mutation update_schedule(UpdateScheduleRequest) -> pb::Schedule;
        /// Deletes a schedule; its ledger stays.
        mutation delete_schedule(DeleteScheduleRequest) -> ();
        /// Pauses a schedule: it starts no runs by itself.
        mutation pause_schedule(PauseScheduleRequest) -> pb::Schedule;
        /// Ends a pause.
        mutation resume_schedule(ResumeScheduleRequest) -> pb::Schedule;
        /// Runs a schedule once, now, without moving its timing.
        mutation trigger_schedule(TriggerScheduleRequest) -> pb::Run;
        /// Asks the executors of a schedule whether they could start its command. Starts nothing.
        read check_schedule(CheckScheduleRequest) -> pb::CheckScheduleResponse;
        /// Reads the coverage of a schedule: which of its time is done, owed or excused.
        read get_coverage(GetCoverageRequest) -> pb::Coverage;
        /// Reads one page of owed periods.
        read list_owed_periods(ListOwedPeriodsRequest) -> pb::ListOwedPeriodsResponse;
        /// Runs one owed period, with its old window.
        mutation make_up(MakeUpRequest) -> pb::Run;
        /// Excuses owed periods without a run.
        mutation dismiss_debt(DismissDebtRequest) -> pb::DismissDebtResponse;
        /// Reads when a timing would fire, and how that differs from a schedule as it is.
        read preview_timing(PreviewTimingRequest) -> pb::TimingPreview;
    }
    RunService {
        /// Reads one run, with the tail of its output.
        read get_run(GetRunRequest) -> pb::Run;
        /// Reads one page of runs, newest first.
        read list_runs(ListRunsRequest) -> pb::ListRunsResponse;
        /// Ends a run: at once while it waits, through its executor while it is running.
        mutation cancel_run(CancelRunRequest) -> pb::Run;
        /// Sets the result of a run whose outcome is unknown.
        mutation resolve_run(ResolveRunRequest) -> pb::Run;
        /// Makes a run again, for the same instant and with the same target.
        ///
        /// [`Client::repeat`] sets the conditions that keep work from being done twice.
        mutation repeat_run(RepeatRunRequest) -> pb::Run;
        /// Reads the causes for which a person is needed now, the most urgent first.
        read get_attention(GetAttentionRequest) -> pb::Attention;
        /// Reads a range of time by namespace, with edits, pauses and changes of leader.
        read get_timeline(GetTimelineRequest) -> pb::Timeline;
        /// Reads the fires of the next hour or day, by time and pool.
        read forecast_fires(ForecastFiresRequest) -> pb::FireForecast;
        /// Reads one page of a report: the runs expected of schedules in a range of time, and their results.
        read report_runs(ReportRunsRequest) -> pb::ReportRunsResponse;
        /// Explains why a run is in its state, or why there is none.
        read explain_run(ExplainRunRequest) -> pb::RunExplanation;
    }
    CalendarService {
        /// Makes a calendar or replaces it. [`ClientError::Conflict`] when the etag is not the current one.
        mutation put_calendar(PutCalendarRequest) -> pb::Calendar;
        /// Reads one calendar.
        read get_calendar(GetCalendarRequest) -> pb::Calendar;
        /// Reads one page of calendars, in order of name.
        read list_calendars(ListCalendarsRequest) -> pb::ListCalendarsResponse;
        /// Deletes a calendar that no schedule uses.
        mutation delete_calendar(DeleteCalendarRequest) -> ();
    }
    ChannelService {
        /// Creates or replaces a channel. A secret that is left out, or given as `***`, stays as it is.
        mutation put_channel(PutChannelRequest) -> pb::Channel;
        /// Reads one channel with its status. Its secrets read as `***`.
        read get_channel(GetChannelRequest) -> pb::Channel;
        /// Reads one page of channels, in order of name.
        read list_channels(ListChannelsRequest) -> pb::ListChannelsResponse;
        /// Deletes a channel.
        mutation delete_channel(DeleteChannelRequest) -> ();
        /// Sends one message now, and returns the answer of the receiver.
        once test_channel(TestChannelRequest) -> pb::TestChannelResponse;
    }
    PoolService {
        /// Declares a pool or changes it.
        mutation put_pool(PutPoolRequest) -> pb::Pool;
        /// Ends the pause of a pool.
        mutation resume_pool(ResumePoolRequest) -> pb::Pool;
        /// Reads one pool.
        read get_pool(GetPoolRequest) -> pb::Pool;
        /// Reads one page of pools, in order of name.
        read list_pools(ListPoolsRequest) -> pb::ListPoolsResponse;
        /// Forgets the limits of a pool.
        mutation delete_pool(DeletePoolRequest) -> ();
    }
    NamespaceService {
        /// Declares a namespace or changes it.
        mutation put_namespace(PutNamespaceRequest) -> pb::Namespace;
        /// Reads one namespace.
        read get_namespace(GetNamespaceRequest) -> pb::Namespace;
        /// Reads one page of namespaces, in order of name.
        read list_namespaces(ListNamespacesRequest) -> pb::ListNamespacesResponse;
        /// Forgets the limits of a namespace; its schedules stay.
        mutation delete_namespace(DeleteNamespaceRequest) -> ();
    }
    BackfillService {
        /// Begins to run instants of the past.
        mutation create_backfill(CreateBackfillRequest) -> pb::Backfill;
        /// Reads one backfill.
        read get_backfill(GetBackfillRequest) -> pb::Backfill;
        /// Reads the backfills of a schedule, newest first.
        read list_backfills(ListBackfillsRequest) -> pb::ListBackfillsResponse;
        /// Keeps a backfill from making further runs.
        mutation pause_backfill(ControlBackfillRequest) -> pb::Backfill;
        /// Lets a backfill go on.
        mutation resume_backfill(ControlBackfillRequest) -> pb::Backfill;
        /// Ends a backfill.
        mutation cancel_backfill(ControlBackfillRequest) -> pb::Backfill;
    }
    OverviewService {
        /// Reads a schedule at one instant, with its chain and its items.
        read get_overview(GetOverviewRequest) -> pb::Overview;
    }
    OwnerService {
        /// Makes the schedules of an owner equal to a set, if its version is the highest so far.
        mutation declare_schedules(DeclareSchedulesRequest) -> pb::Declaration;
        /// Puts a kept version of an owner in force.
        mutation use_owner_version(UseOwnerVersionRequest) -> pb::Declaration;
        /// Reads one owner, with its schedules and their edits.
        read get_owner(GetOwnerRequest) -> pb::Owner;
        /// Reads one page of owners, in order of name.
        read list_owners(ListOwnersRequest) -> pb::ListOwnersResponse;
        /// Forgets an owner with its versions. Its schedules stay.
        mutation delete_owner(DeleteOwnerRequest) -> ();
    }
    ArchiveService {
        /// Registers an archive, so that retention waits for it.
        mutation register_archive(RegisterArchiveRequest) -> pb::Archive;
        /// Reads the records of an archive from a position on.
        read read_archive(ReadArchiveRequest) -> pb::ArchivePage;
        /// Lets retention drop the records before a position.
        mutation confirm_archive(ConfirmArchiveRequest) -> pb::Archive;
        /// Reads one page of archives, in order of name.
        read list_archives(ListArchivesRequest) -> pb::ListArchivesResponse;
        /// Forgets an archive.
        mutation delete_archive(DeleteArchiveRequest) -> ();
    }
    RepairService {
        /// Plans or starts one page of a repair. [`Client::repair_all`] takes all pages.
        mutation repair(RepairRequest) -> pb::RepairResponse;
        /// Reads the progress of a repair.
        read check_repair(CheckRepairRequest) -> pb::RepairProgress;
        /// Reads one page of the repairs, newest first.
        read list_repairs(ListRepairsRequest) -> pb::ListRepairsResponse;
        /// Reads one repair, with the reason for each wait.
        read get_repair(GetRepairRequest) -> pb::RepairStatus;
        /// Ends a repair. The rest of its work stays owed.
        mutation stop_repair(StopRepairRequest) -> pb::RepairStatus;
    }
    AccountService {
        /// Makes an account or replaces it. [`ClientError::Conflict`] when the etag is not the current one.
        mutation put_account(PutAccountRequest) -> pb::Account;
        /// Reads one account, with its tokens.
        read get_account(GetAccountRequest) -> pb::Account;
        /// Reads one page of accounts, in order of name.
        read list_accounts(ListAccountsRequest) -> pb::ListAccountsResponse;
        /// Deletes an account with its tokens.
        mutation delete_account(DeleteAccountRequest) -> ();
        /// Gives an account a token that the caller drew.
        mutation add_token(AddTokenRequest) -> pb::Token;
        /// Refuses a token from now on.
        mutation revoke_token(RevokeTokenRequest) -> ();
        /// Reads who the caller is, and what it may do.
        read who_am_i(WhoAmIRequest) -> pb::WhoAmIResponse;
        /// Begins a short session with a token that the caller drew. Safe to repeat.
        read create_session(CreateSessionRequest) -> pb::CreateSessionResponse;
        /// Reads one page of sessions, in order of id.
        read list_sessions(ListSessionsRequest) -> pb::ListSessionsResponse;
        /// Ends a session. Safe to repeat: it is not found then.
        read end_session(EndSessionRequest) -> ();
    }
    AuditService {
        /// Reads one page of the changes that callers made, newest first.
        read list_changes(ListChangesRequest) -> pb::ListChangesResponse;
    }
    ClusterService {
        /// Reads the status of the cluster as the asked node sees it. Works without a leader.
        read get_cluster_status(GetClusterStatusRequest) -> pb::ClusterStatus;
        /// Hands leadership to another voter. Takes no request id: it is tried again only while certainly no
        /// node has received it.
        once transfer_leadership(TransferLeadershipRequest) -> pb::TransferLeadershipResponse;
        /// Reads the connected executors.
        read list_executors(ListExecutorsRequest) -> pb::ListExecutorsResponse;
        /// Asks an executor to take no more runs. Safe to repeat.
        read drain_executor(DrainExecutorRequest) -> pb::DrainExecutorResponse;
        /// Reads the members of the cluster and their progress.
        read list_members(ListMembersRequest) -> pb::ListMembersResponse;
        /// Takes one step towards having a node as a voter. Repeat it until the node votes.
        read add_member(AddMemberRequest) -> pb::AddMemberResponse;
        /// Removes a member. Safe to repeat.
        read remove_member(RemoveMemberRequest) -> pb::RemoveMemberResponse;
        /// Raises a held feature level. Safe to repeat.
        read raise_feature_level(RaiseFeatureLevelRequest) -> pb::RaiseFeatureLevelResponse;
        /// Lets a cluster that was restored as paused start its runs, and ends the cause WENT_BACK. Safe to repeat.
        read resume_cluster(ResumeClusterRequest) -> pb::ResumeClusterResponse;
        /// Tells the cluster that a snapshot is stored and verified. Safe to repeat.
        read confirm_snapshot(ConfirmSnapshotRequest) -> pb::ConfirmSnapshotResponse;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Batches and streams have modules of their own.
    #[test]
    fn each_call_of_the_contract_is_there_with_its_types_and_its_request_id() {
        let mut contract = BTreeMap::new();
        let services = belfry_proto::descriptors().services();
        for service in services.filter(|service| service.package_name() == "belfry.v1") {
            let plain =
                service.methods().filter(|it| !it.is_server_streaming() && !it.name().starts_with("Batch"));
            for method in plain {
                let answer = match method.output().name() {
                    "Empty" => "()".to_owned(),
                    name => format!("pb::{name}"),
                };
                let path = format!("/{}/{}", service.full_name(), method.name());
                let has_id = method.input().get_field_by_name("request_id").is_some();
                contract.insert(path, (has_id, method.input().name().to_owned(), answer));
            }
        }
        for (method, repeat, request, answer) in CALLS {
            let call = (*repeat == "mutation", request.to_string(), answer.to_string());
            assert_eq!(contract.remove(&method.path()), Some(call), "{}", method.path());
        }
        assert!(contract.is_empty(), "`calls!` lacks {:?}", contract.keys());
    }
}
