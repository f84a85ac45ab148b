//! The one table from our errors to `tonic::Status`.
//!
//! - ERROR-1: every status carries an ErrorInfo with a reason in UPPER_SNAKE and the domain `belfry`.
//! - ERROR-2: UNAVAILABLE and RESOURCE_EXHAUSTED carry a RetryInfo.
//! - ERROR-3: NOT_LEADER and NO_LEADER mean that nothing was done. A call that may have been carried out has
//!   another reason.
//! - ERROR-4: every status fits into 8 KiB of headers. Beyond that, clients see a broken stream instead of
//!   the error.
//! - ERROR-5: equal errors have equal bytes. HTTP/2 sends the second one as a reference to the first, and
//!   simulations are reproducible.

mod callers;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use belfry_core::Rejection;
use belfry_core::chain::ChainProblem;
use belfry_core::object::ObjectName;
use belfry_schedule::{INVALID_FIELD, Violations};
use prost::Message as _;
use thiserror::Error;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _, pb};

pub use self::callers::{Denied, NoRoom, UnknownCaller};
use crate::level_guard::OldLevel;
use crate::names;
use crate::raft::{
    Leadership, Loading, Member, MembershipError, NodeId, ProposeError, Replica, SavingError, TransferError,
};
use crate::shares::{NoPlace, Stock};
use crate::timings::TimingFault;

const DOMAIN: &str = "belfry";

/// The two ways to let others in.
pub(crate) const KEY_OR_INSECURE: &str = "give the node a key (security.key_file; see \"Secure a running cluster\" in the manual), or start it \
    with --insecure (security.insecure), which lets everybody who connects run commands on every executor";

/// Limit on the bytes of violations in one status. On the wire they are base64, next to a message that can be
/// percent-encoded.
const VIOLATION_BYTES_MAX: usize = 3 * 1024;

/// Delay before a retry without a leader: elections take about a second.
const RETRY_LEADER: Duration = Duration::from_millis(200);
/// Delay before a retry after a limit was reached.
const RETRY_LIMIT: Duration = Duration::from_millis(100);
/// Delay before a retry after the limit on executors was reached.
const RETRY_EXECUTORS: Duration = Duration::from_secs(5);
/// Delay before a retry while the ticker records the instants of a schedule.
const RETRY_CAUGHT_UP: Duration = Duration::from_millis(100);

/// The error of a call.
#[derive(Debug, Error)]
pub enum ApiError {
    /// Fields break rules.
    #[error("{0}")]
    Invalid(#[from] Violations),
    /// The state machine refused.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The command did not reach the log, or its outcome is unknown.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// The run does not exist.
    #[error("no run named {name}")]
    RunNotFound {
        /// Its name.
        name: String,
    },
    /// The repair does not exist, or its schedules have forgotten it.
    #[error("no repair named {name}: `belfry repairs list` shows those that are known")]
    RepairNotFound {
        /// Its name.
        name: String,
    },
    /// The parent of a list names no schedule.
    #[error("no schedule named {name}")]
    ScheduleNotFound {
        /// Its name.
        name: String,
    },
    /// The owner has never declared anything.
    #[error("no owner named {key}: `belfry owner list` shows those that exist")]
    OwnerNotFound {
        /// Its name.
        key: belfry_core::ScheduleKey,
    },
    /// A declared set does not fit the stored schedules.
    #[error(transparent)]
    SetRefused(#[from] belfry_core::owner::planner::Refusal),
    /// The executor is not connected.
    #[error("no executor {executor} is connected: `belfry executor list` shows those that are")]
    ExecutorNotFound {
        /// Its id.
        executor: String,
    },
    /// The account has no such token, or the cluster no such session.
    #[error("{id} is not found: `belfry account get` shows tokens, and `belfry session list` sessions")]
    TokenNotFound {
        /// The id in the request.
        id: String,
    },
    /// A change or a deletion would end the pause of a pool.
    #[error(
        "pool {pool} is paused, and only a resume ends that: run `belfry pool resume {pool}`, or call ResumePool"
    )]
    PoolPaused {
        /// Its name.
        pool: String,
    },
    /// A deletion would drop the list of pools that a namespace may use.
    #[error(
        "namespace {namespace} has a list of pools. Without it, its editors may use the pools default and {namespace}, and each listed \
         pool opens to a namespace of the same name. If you mean that, run `belfry namespace set {namespace} --pools none` first"
    )]
    NamespaceHasPools {
        /// Its name.
        namespace: String,
    },
    /// A token must name a cluster key, and there is none.
    #[error(
        "this cluster has no key, so it has no tokens, and whoever reaches it may do everything. For a single `belfry node`, run \
         `belfry key new cluster.key`, and restart it with `--set security.key_file=cluster.key`. For several, follow \
         \"Secure a running cluster\" in the manual. `belfry dev` takes no key"
    )]
    NoKey,
    /// The executor of a run is not connected.
    #[error(
        "the executor of this run, {executor}, is not connected: try again once it is back, or has lost the run"
    )]
    ExecutorAway {
        /// Its display name.
        executor: String,
    },
    /// The executor of a run is of an older release.
    #[error(
        "the executor of this run, {executor}, runs a release that sends output only at the end of a run"
    )]
    ExecutorTooOld {
        /// Its display name.
        executor: String,
    },
    /// The schedule is a copy of a CronJob, and an edit would be undone.
    #[error(
        "schedule {key} follows a Kubernetes CronJob: change that CronJob; only the pool can be changed here"
    )]
    Adopted {
        /// The schedule.
        key: belfry_core::ScheduleKey,
    },
    /// A repeat with `unless_unknown` names an UNKNOWN run.
    #[error("{name} is UNKNOWN, so its work may be done: resolve it first")]
    RunUnknown {
        /// Its resource name.
        name: String,
    },
    /// The gate refuses a command, and another one may do what the caller wants.
    #[error("{key} {refusal}")]
    Gate {
        /// The reason of the rejection behind it.
        reason: &'static str,
        /// The schedule.
        key: belfry_core::ScheduleKey,
        /// The state of the period, and that command.
        refusal: String,
    },
    /// A trigger meets a freeze.
    #[error(
        "{key} is frozen by the calendar {calendar} until {until}: to run it all the same, set `ignore_freeze` (--ignore-freeze)"
    )]
    Frozen {
        /// The schedule.
        key: belfry_core::ScheduleKey,
        /// The name of the calendar.
        calendar: String,
        /// The end of the freeze.
        until: String,
    },
    /// An edit cannot keep settings that its client does not know.
    #[error(
        "this edit would drop settings that this client does not know ({parts}): upgrade the CLI or the SDK"
    )]
    ClientTooOld {
        /// The names of their fields.
        parts: String,
    },
    /// A change comes from a client below the oldest served level.
    #[error(
        "this client has feature level {level}, and a change needs {}: upgrade the CLI or the SDK",
        belfry_core::OLDEST_FEATURE_LEVEL
    )]
    ClientLevel {
        /// The level that it states.
        level: u32,
    },
    /// A change has a field or a value that the contract of this node lacks.
    #[error("{message} has {what}, which this node does not know: upgrade the nodes before their clients")]
    UnknownPart {
        /// The type that has it.
        message: &'static str,
        /// The field or the value, in words.
        what: String,
    },
    /// The state of this node has a level that this release does not serve.
    #[error(transparent)]
    OldLevel(OldLevel),
    /// A member of the cluster does not understand the feature yet.
    #[error(
        "{what} needs feature level {needed}, and the cluster is at {level}: it rises once every node runs this release, and a held one by `belfry cluster raise-level`"
    )]
    FeatureLevel {
        /// The feature.
        what: &'static str,
        /// The level in force.
        level: u32,
        /// The level that it needs.
        needed: u32,
    },
    /// A node of another release wrote a timing that this build cannot read.
    #[error(transparent)]
    Timing(#[from] TimingFault),
    /// Leadership could not be handed over.
    #[error(transparent)]
    Transfer(#[from] TransferError),
    /// The members could not be changed.
    #[error(transparent)]
    Membership(#[from] MembershipError),
    /// The snapshot could not be saved.
    #[error(transparent)]
    Saving(#[from] SavingError),
    /// Another node leads, and this one cannot pass the call on.
    #[error("this node does not lead: ask node {} at {}", leader.0, leader.1.api_address)]
    NotLeader {
        /// The leader.
        leader: (NodeId, Member),
    },
    /// This node knows no leader.
    #[error("no leader is known: a majority of nodes must be up and connected")]
    NoLeader,
    /// This node has found a second cluster.
    #[error("this node stands down: {reason}")]
    StandingDown {
        /// The two clusters, and the remedy.
        reason: String,
    },
    /// The leader cannot tell the time from which a timing would start.
    #[error(
        "the leader does not know the time, so it starts no timing: two clocks differ by more than clock.offset_max, or its own was set back; \
         correct the clocks (`belfry cluster status` shows them), start the nodes that are down, and try again"
    )]
    TimeInDoubt,
    /// The connection to the leader broke while a call was forwarded. The call may have been carried out.
    #[error("the connection to the leader at {address} broke: {cause}")]
    ForwardingFailed {
        /// The address of the leader.
        address: String,
        /// The cause.
        cause: String,
    },
    /// An executor stream ends, because leadership moved or the right of the executor did.
    #[error("the stream has ended: reconnect")]
    DialAgain,
    /// The node or the caller has no place left for a call, a stream or a message.
    #[error(transparent)]
    NoPlace(#[from] NoPlace),
    /// A message is over the limit.
    #[error(
        "the message has {bytes} bytes, and at most {max} are accepted (for calls of the API: limits.message_bytes_max)"
    )]
    MessageTooLarge {
        /// Its size.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// The requested changes are no longer kept.
    #[error(
        "changes from revision {asked} on are no longer kept, only those from {oldest} on: list again, and watch from the revision of the list"
    )]
    RevisionCompacted {
        /// The requested revision.
        asked: u64,
        /// The oldest revision that is kept.
        oldest: u64,
    },
    /// This node has no state for a while.
    #[error(transparent)]
    Loading(#[from] Loading),
    /// The requested revision is newer than the state of this node.
    #[error("revision {asked} is ahead of this node, which is at {newest}: ask another one")]
    NodeBehind {
        /// The requested revision.
        asked: u64,
        /// The revision of this node.
        newest: u64,
    },
    /// The requested revision is newer than the state of the leader.
    #[error(
        "revision {asked} is ahead of the leader, which is at {newest}: it is from another cluster, or this one was restored; list again"
    )]
    RevisionAhead {
        /// The requested revision.
        asked: u64,
        /// The revision of the leader.
        newest: u64,
    },
    /// The caller does not say who it is, or is nobody that the cluster knows.
    #[error(transparent)]
    Unknown(#[from] UnknownCaller),
    /// The caller may not do what it asks for.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The cluster stores no more for the caller.
    #[error(transparent)]
    NoRoom(#[from] NoRoom),
    /// This node is stopping.
    #[error("this node is stopping: use another one")]
    NodeStopping,
    /// The deadline has passed. The call may have been carried out.
    #[error("the call took longer than its deadline")]
    DeadlineExceeded,
    /// The state machine returned an outcome of another kind.
    #[error("the state machine gave an answer of another kind: this is a bug")]
    WrongOutcome,
}

/// The parts of a status besides its message.
struct Row {
    code: Code,
    reason: &'static str,
    metadata: Vec<(&'static str, String)>,
    retry_after: Option<Duration>,
}

impl Row {
    fn new(code: Code, reason: &'static str) -> Self {
        Self { code, reason, metadata: Vec::new(), retry_after: None }
    }

    fn with(mut self, key: &'static str, value: impl ToString) -> Self {
        self.metadata.push((key, value.to_string()));
        self
    }

    fn retry(self, after: Duration) -> Self {
        Self { retry_after: Some(after), ..self }
    }
}

/// `google.rpc.ErrorInfo`, with its metadata in order (ERROR-5).
#[derive(Clone, PartialEq, prost::Message)]
struct OrderedInfo {
    #[prost(string, tag = "1")]
    reason: String,
    #[prost(string, tag = "2")]
    domain: String,
    #[prost(btree_map = "string, string", tag = "3")]
    metadata: BTreeMap<String, String>,
}

impl OrderedInfo {
    fn packed(&self) -> prost_types::Any {
        let type_url = "type.googleapis.com/google.rpc.ErrorInfo".to_owned();
        prost_types::Any { type_url, value: self.encode_to_vec() }
    }
}

impl ApiError {
    /// Returns the status of this error.
    pub fn status(&self) -> Status {
        let row = self.row();
        let info = OrderedInfo {
            reason: row.reason.to_owned(),
            domain: DOMAIN.to_owned(),
            metadata: row.metadata.into_iter().map(|(key, value)| (key.to_owned(), value)).collect(),
        };
        let mut details = ErrorDetails::new();
        if row.retry_after.is_some() {
            details.set_retry_info(row.retry_after);
        }
        if let ApiError::Invalid(violations) = self {
            add_violations(&mut details, violations);
        }
        let message = self.to_string();
        let status = Status::with_error_details(row.code, message.as_str(), details);
        let mut whole = pb::Status::decode(status.details()).expect("it was just encoded");
        whole.details.insert(0, info.packed());
        Status::with_details(row.code, message, whole.encode_to_vec().into())
    }

    fn row(&self) -> Row {
        match self {
            ApiError::Invalid(violations) => {
                let reason = violations.all().first().map_or(INVALID_FIELD, |first| first.reason);
                Row::new(Code::InvalidArgument, reason)
            }
            ApiError::Rejected(rejection) => rejection_row(rejection),
            ApiError::Propose(error) => propose_row(error),
            ApiError::RunNotFound { name } => Row::new(Code::NotFound, "RUN_NOT_FOUND").with("name", name),
            ApiError::RepairNotFound { name } => {
                Row::new(Code::NotFound, "REPAIR_NOT_FOUND").with("name", name)
            }
            ApiError::ScheduleNotFound { name } => {
                Row::new(Code::NotFound, "SCHEDULE_NOT_FOUND").with("name", name)
            }
            ApiError::ExecutorNotFound { executor } => {
                Row::new(Code::NotFound, "EXECUTOR_NOT_FOUND").with("executor", executor)
            }
            ApiError::TokenNotFound { id } => Row::new(Code::NotFound, "TOKEN_NOT_FOUND").with("id", id),
            ApiError::OwnerNotFound { key } => {
                Row::new(Code::NotFound, "OWNER_NOT_FOUND").with("name", names::owner_name(key))
            }
            ApiError::SetRefused(_) => Row::new(Code::FailedPrecondition, "SET_REFUSED"),
            ApiError::PoolPaused { pool } => {
                Row::new(Code::FailedPrecondition, "POOL_PAUSED").with("pool", pool)
            }
            ApiError::NamespaceHasPools { namespace } => {
                Row::new(Code::FailedPrecondition, "NAMESPACE_HAS_POOLS").with("namespace", namespace)
            }
            ApiError::NoKey => Row::new(Code::FailedPrecondition, "NO_CLUSTER_KEY"),
            ApiError::ExecutorAway { executor } => {
                Row::new(Code::Unavailable, "EXECUTOR_AWAY").with("executor", executor).retry(RETRY_LEADER)
            }
            ApiError::ExecutorTooOld { executor } => {
                Row::new(Code::FailedPrecondition, "EXECUTOR_TOO_OLD").with("executor", executor)
            }
            ApiError::Adopted { key } => schedule_row("ADOPTED", key),
            ApiError::Gate { reason, key, .. } => schedule_row(reason, key),
            ApiError::Frozen { key, calendar, .. } => schedule_row("FROZEN", key).with("calendar", calendar),
            ApiError::RunUnknown { name } => {
                Row::new(Code::FailedPrecondition, "RUN_UNKNOWN").with("name", name)
            }
            ApiError::ClientTooOld { parts } => {
                Row::new(Code::FailedPrecondition, "CLIENT_TOO_OLD").with("parts", parts)
            }
            ApiError::ClientLevel { level } => {
                Row::new(Code::FailedPrecondition, "CLIENT_TOO_OLD").with("level", level)
            }
            ApiError::UnknownPart { .. } => Row::new(Code::FailedPrecondition, "FEATURE_LEVEL"),
            ApiError::FeatureLevel { level, needed, .. } => {
                Row::new(Code::FailedPrecondition, "FEATURE_LEVEL")
                    .with("level", level)
                    .with("needed", needed)
            }
            ApiError::Timing(_) => Row::new(Code::Internal, "TIMING_UNREADABLE"),
            ApiError::Transfer(error) => transfer_row(error),
            ApiError::Membership(error) => membership_row(error),
            ApiError::Saving(SavingError::Propose(error)) => propose_row(error),
            ApiError::Saving(SavingError::Busy) => {
                Row::new(Code::ResourceExhausted, "SNAPSHOT_BEING_SAVED").retry(RETRY_EXECUTORS)
            }
            ApiError::Saving(SavingError::Disk(_)) => Row::new(Code::Internal, "SNAPSHOT_NOT_WRITTEN"),
            ApiError::NotLeader { leader } => leader_row(leader),
            // Clients of every release know by this reason that nothing was done, and show the message.
            ApiError::NoLeader
            | ApiError::StandingDown { .. }
            | ApiError::TimeInDoubt
            | ApiError::OldLevel(_) => Row::new(Code::Unavailable, "NO_LEADER").retry(RETRY_LEADER),
            // The SDK treats every reason of UNAVAILABLE but the two above as "may have been carried out".
            ApiError::ForwardingFailed { .. } => {
                Row::new(Code::Unavailable, "FORWARDING_FAILED").retry(RETRY_LEADER)
            }
            ApiError::DialAgain => Row::new(Code::Unavailable, "LEADERSHIP_MOVED").retry(Duration::ZERO),
            ApiError::NoPlace(NoPlace { stock, max, .. }) => {
                let (reason, key, retry) = match stock {
                    Stock::Calls | Stock::Probes => ("TOO_MANY_CALLS", "max", RETRY_LIMIT),
                    Stock::Watches => ("TOO_MANY_WATCHERS", "limit", RETRY_EXECUTORS),
                    Stock::Lists => ("TOO_MANY_LISTS", "limit", RETRY_LIMIT),
                    Stock::Executors => ("TOO_MANY_EXECUTORS", "limit", RETRY_EXECUTORS),
                    Stock::Bytes => ("TOO_MANY_BYTES", "limit", RETRY_LIMIT),
                };
                Row::new(Code::ResourceExhausted, reason).with(key, max).retry(retry)
            }
            ApiError::MessageTooLarge { max, .. } => {
                Row::new(Code::OutOfRange, "MESSAGE_TOO_LARGE").with("limit", max)
            }
            ApiError::RevisionCompacted { asked, oldest } => Row::new(Code::OutOfRange, "REVISION_COMPACTED")
                .with("start_revision", asked)
                .with("oldest_revision", oldest),
            ApiError::RevisionAhead { asked, newest } => Row::new(Code::OutOfRange, "REVISION_AHEAD")
                .with("start_revision", asked)
                .with("newest_revision", newest),
            ApiError::Loading(_) => Row::new(Code::Unavailable, "NODE_BEHIND").retry(RETRY_LEADER),
            ApiError::NodeBehind { asked, newest } => Row::new(Code::Unavailable, "NODE_BEHIND")
                .with("start_revision", asked)
                .with("newest_revision", newest)
                .retry(RETRY_LEADER),
            ApiError::Unknown(unknown) if unknown.is_of_node() => {
                Row::new(Code::Unavailable, unknown.reason()).retry(RETRY_LEADER)
            }
            ApiError::Unknown(unknown) => Row::new(Code::Unauthenticated, unknown.reason()),
            ApiError::Denied(Denied::Pool { pool, .. }) => {
                Row::new(Code::PermissionDenied, "POOL_NOT_ALLOWED").with("pool", pool)
            }
            ApiError::Denied(_) => Row::new(Code::PermissionDenied, "NOT_ALLOWED"),
            ApiError::NoRoom(no_room) => Row::new(Code::FailedPrecondition, no_room.reason()),
            ApiError::NodeStopping => Row::new(Code::Unavailable, "NODE_STOPPING").retry(RETRY_LEADER),
            ApiError::DeadlineExceeded => Row::new(Code::DeadlineExceeded, "DEADLINE_EXCEEDED"),
            ApiError::WrongOutcome => Row::new(Code::Internal, "WRONG_OUTCOME"),
        }
    }
}

/// Adds as many violations as fit (ERROR-4), and the number of the others.
fn add_violations(details: &mut ErrorDetails, violations: &Violations) {
    let mut room = VIOLATION_BYTES_MAX;
    let mut added = 0;
    for violation in violations.all() {
        let bytes = violation.field.len() + violation.description.len();
        if bytes > room && added > 0 {
            break;
        }
        room = room.saturating_sub(bytes);
        details.add_bad_request_violation(&violation.field, &violation.description);
        added += 1;
    }
    let left_out = violations.count() - added;
    if left_out > 0 {
        details.add_bad_request_violation("", format!("{left_out} more fields are not valid"));
    }
}

fn rejection_row(rejection: &Rejection) -> Row {
    match rejection {
        Rejection::ScheduleNotFound { key } => {
            Row::new(Code::NotFound, "SCHEDULE_NOT_FOUND").with("name", names::schedule_name(key))
        }
        Rejection::ScheduleExists { key } => {
            Row::new(Code::AlreadyExists, "SCHEDULE_EXISTS").with("name", names::schedule_name(key))
        }
        Rejection::RevisionMismatch { key, current } => Row::new(Code::Aborted, "ETAG_MISMATCH")
            .with("name", names::schedule_name(key))
            .with("etag", current),
        Rejection::RequestIdReused { id } => {
            Row::new(Code::InvalidArgument, "REQUEST_ID_REUSED").with("request_id", id)
        }
        Rejection::NotCaughtUp { key } => Row::new(Code::Unavailable, "NOT_CAUGHT_UP")
            .with("name", names::schedule_name(key))
            .retry(RETRY_CAUGHT_UP),
        Rejection::TooManyWaiting { key, waiting } => Row::new(Code::ResourceExhausted, "TOO_MANY_WAITING")
            .with("name", names::schedule_name(key))
            .with("waiting", waiting)
            .retry(RETRY_LIMIT),
        Rejection::Busy { key } => schedule_row("SCHEDULE_BUSY", key),
        Rejection::Params { key, .. } => {
            Row::new(Code::InvalidArgument, "INVALID_PARAMS").with("name", names::schedule_name(key))
        }
        Rejection::RunNotFound { run } => Row::new(Code::NotFound, "RUN_NOT_FOUND").with("run", run),
        Rejection::NotUnknown { state } => {
            Row::new(Code::FailedPrecondition, "RUN_NOT_UNKNOWN").with("state", state)
        }
        Rejection::NotOver { state } => {
            Row::new(Code::FailedPrecondition, "RUN_NOT_OVER").with("state", state)
        }
        Rejection::NotOwed { key, .. } => schedule_row("NOT_OWED", key),
        Rejection::Outstanding { key, .. } | Rejection::PausedInDoubt { key } => {
            schedule_row("OUTSTANDING_WORK", key)
        }
        Rejection::NotSettled { key, .. } => schedule_row("NOT_SETTLED", key),
        Rejection::Owing { key, count } => schedule_row("OWING", key).with("count", count),
        Rejection::Chain { key, problem: ChainProblem::Named(by) } => schedule_row("SCHEDULE_IN_USE", key)
            .with(
                "used_by",
                names::schedule_name(&belfry_core::ScheduleKey::new(key.namespace.clone(), by.as_str())),
            ),
        Rejection::Chain { key, .. } => schedule_row("BROKEN_CHAIN", key),
        Rejection::TooManyHolds { key } => schedule_row("TOO_MANY_HOLDS", key),
        Rejection::StillHeld { key, .. } => schedule_row("STILL_HELD", key),
        Rejection::AlreadyFired { key, .. } => schedule_row("ALREADY_FIRED", key),
        Rejection::ScheduleDeleted { key } => schedule_row("SCHEDULE_DELETED", key),
        Rejection::DefinitionForgotten { key, then, current } => {
            Row::new(Code::FailedPrecondition, "DEFINITION_FORGOTTEN")
                .with("name", names::schedule_name(key))
                .with("generation", then)
                .with("current_generation", current)
        }
        Rejection::ObjectNotFound { name } => object_row(Code::NotFound, name, "NOT_FOUND"),
        Rejection::ObjectRevisionMismatch { name, current } => {
            Row::new(Code::Aborted, "ETAG_MISMATCH").with("name", name).with("etag", current)
        }
        Rejection::ObjectInUse { name, by } => {
            object_row(Code::FailedPrecondition, name, "IN_USE").with("used_by", names::schedule_name(by))
        }
        Rejection::TooManySchedules { namespace, max } => {
            Row::new(Code::FailedPrecondition, "TOO_MANY_SCHEDULES")
                .with("namespace", namespace)
                .with("max", max)
        }
        Rejection::BackfillNotFound { backfill } => {
            Row::new(Code::NotFound, "BACKFILL_NOT_FOUND").with("backfill", backfill)
        }
        Rejection::PlanChanged { .. } | Rejection::PlanOutdated { .. } => {
            Row::new(Code::FailedPrecondition, "PLAN_CHANGED")
        }
        Rejection::BackfillRunning { key, backfill } => {
            Row::new(Code::FailedPrecondition, "BACKFILL_RUNNING")
                .with("name", names::schedule_name(key))
                .with("backfill", backfill)
        }
        Rejection::LedgerTooShort { key, .. } => schedule_row("LEDGER_TOO_SHORT", key),
        Rejection::TooManyTokens { account } => {
            Row::new(Code::FailedPrecondition, "TOO_MANY_TOKENS").with("account", account)
        }
        Rejection::TooManyChannels { namespace } => {
            Row::new(Code::FailedPrecondition, "TOO_MANY_CHANNELS").with("namespace", namespace)
        }
        Rejection::TooManyArchives { namespace } => {
            Row::new(Code::FailedPrecondition, "TOO_MANY_ARCHIVES").with("namespace", namespace)
        }
        Rejection::WrongFolder { key, .. } => {
            Row::new(Code::FailedPrecondition, "WRONG_FOLDER").with("name", names::archive_name(key))
        }
        Rejection::Items { .. } => Row::new(Code::FailedPrecondition, "ITEMS"),
        Rejection::TokenTaken => Row::new(Code::AlreadyExists, "TOKEN_TAKEN"),
        Rejection::Malformed { .. } => Row::new(Code::Internal, "MALFORMED_COMMAND"),
    }
}

/// The row of a request that the state of a schedule does not allow.
fn schedule_row(reason: &'static str, key: &belfry_core::ScheduleKey) -> Row {
    Row::new(Code::FailedPrecondition, reason).with("name", names::schedule_name(key))
}

fn object_row(code: Code, name: &ObjectName, what: &'static str) -> Row {
    let reason = match (name, what) {
        (ObjectName::Calendar(_), "IN_USE") => "CALENDAR_IN_USE",
        (ObjectName::Pool(_), "IN_USE") => "POOL_IN_USE",
        (ObjectName::Namespace(_), "IN_USE") => "NAMESPACE_IN_USE",
        (ObjectName::Account(_), _) => "ACCOUNT_NOT_FOUND",
        (ObjectName::Token(..), _) => "TOKEN_NOT_FOUND",
        (ObjectName::Calendar(_), _) => "CALENDAR_NOT_FOUND",
        (ObjectName::Channel(_), _) => "CHANNEL_NOT_FOUND",
        (ObjectName::Archive(_), _) => "ARCHIVE_NOT_FOUND",
        (ObjectName::Owner(_), _) => "OWNER_NOT_FOUND",
        (ObjectName::Pool(_), _) => "POOL_NOT_FOUND",
        (ObjectName::Namespace(_), _) => "NAMESPACE_NOT_FOUND",
    };
    Row::new(code, reason).with("name", name)
}

fn propose_row(error: &ProposeError) -> Row {
    match error {
        ProposeError::NotLeader { leader: Some(leader) } => leader_row(leader),
        ProposeError::NotLeader { leader: None } | ProposeError::NoLeader => {
            Row::new(Code::Unavailable, "NO_LEADER").retry(RETRY_LEADER)
        }
        ProposeError::OutcomeUnknown => Row::new(Code::Unavailable, "OUTCOME_UNKNOWN").retry(RETRY_LEADER),
        ProposeError::TooLarge { .. } => Row::new(Code::InvalidArgument, "COMMAND_TOO_LARGE"),
        ProposeError::Stopped => Row::new(Code::Unavailable, "NODE_STOPPING").retry(RETRY_LEADER),
    }
}

fn transfer_row(error: &TransferError) -> Row {
    match error {
        TransferError::NotLeader { leader: Some(leader) } => leader_row(leader),
        TransferError::NotLeader { leader: None } => {
            Row::new(Code::Unavailable, "NO_LEADER").retry(RETRY_LEADER)
        }
        TransferError::NoSuccessor => Row::new(Code::FailedPrecondition, "NO_SUCCESSOR"),
        TransferError::NotAVoter { to } => {
            Row::new(Code::FailedPrecondition, "NOT_A_VOTER").with("node_id", to)
        }
        TransferError::TimedOut { to } => {
            Row::new(Code::Unavailable, "TRANSFER_TIMED_OUT").with("node_id", to).retry(RETRY_LEADER)
        }
        TransferError::Stopped => Row::new(Code::Unavailable, "NODE_STOPPING").retry(RETRY_LEADER),
    }
}

fn membership_row(error: &MembershipError) -> Row {
    let refused = |reason| Row::new(Code::FailedPrecondition, reason);
    match error {
        MembershipError::Unreachable { address, .. } | MembershipError::NotPeerPort { address } => {
            refused("MEMBER_UNREACHABLE").with("address", address)
        }
        MembershipError::OtherNode { address, is, expected } => refused("NODE_ID_MISMATCH")
            .with("address", address)
            .with("node_id", is)
            .with("expected", expected),
        MembershipError::OtherCluster { node, theirs, ours } => {
            refused("OTHER_CLUSTER").with("node_id", node).with("cluster_id", theirs).with("expected", ours)
        }
        MembershipError::IdTaken { node, known, said } => {
            refused("NODE_ID_TAKEN").with("node_id", node).with("incarnation", known).with("offered", said)
        }
        MembershipError::NotUpgraded { node, .. } => refused("NODE_TOO_OLD").with("node_id", node),
        MembershipError::Removed { node } => refused("REMOVED").with("node_id", node),
        MembershipError::Copied { node, known } => {
            refused("NODE_ID_TAKEN").with("node_id", node).with("address", known)
        }
        MembershipError::AddressTaken { address, by } => {
            refused("ADDRESS_TAKEN").with("address", address).with("node_id", by)
        }
        MembershipError::TooOld { node, level, needed } => {
            refused("FEATURE_LEVEL").with("node_id", node).with("level", level).with("needed", needed)
        }
        MembershipError::TooMany => refused("TOO_MANY_MEMBERS"),
        MembershipError::QuorumAtRisk { voters, answering, needed } => refused("QUORUM_AT_RISK")
            .with("voters", voters)
            .with("answering", answering)
            .with("needed", needed),
        MembershipError::LastVoter { node } => refused("LAST_VOTER").with("node_id", node),
        MembershipError::Busy => Row::new(Code::Unavailable, "MEMBERS_CHANGING").retry(RETRY_LEADER),
        MembershipError::Propose(error) => propose_row(error),
        MembershipError::Transfer(error) => transfer_row(error),
    }
}

fn leader_row((id, member): &(NodeId, Member)) -> Row {
    Row::new(Code::Unavailable, "NOT_LEADER")
        .with("leader_id", id)
        .with("leader_address", &member.api_address)
        .retry(RETRY_LEADER)
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Self {
        error.status()
    }
}

/// Returns the status of a node that does not lead. It names the leader if the node knows one.
pub fn not_leader(replica: &Replica) -> Status {
    let leadership = replica.leadership().borrow().clone();
    match leadership {
        Leadership::Follower { leader: Some(leader) } => ApiError::NotLeader { leader },
        Leadership::Follower { leader: None } | Leadership::Leader { .. } => ApiError::NoLeader,
    }
    .status()
}

/// Returns the status that ends an executor stream when leadership moves.
pub fn dial_again() -> Status {
    ApiError::DialAgain.status()
}

/// Returns the status for one invalid field.
pub fn invalid_argument(field: &str, why: &str) -> Status {
    ApiError::Invalid(Violations::one(field, why, INVALID_FIELD)).status()
}

/// Returns the name of a code in the gRPC specification.
pub fn code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "CANCELLED",
        Code::Unknown => "UNKNOWN",
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::PermissionDenied => "PERMISSION_DENIED",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::Aborted => "ABORTED",
        Code::OutOfRange => "OUT_OF_RANGE",
        Code::Unimplemented => "UNIMPLEMENTED",
        Code::Internal => "INTERNAL",
        Code::Unavailable => "UNAVAILABLE",
        Code::DataLoss => "DATA_LOSS",
        Code::Unauthenticated => "UNAUTHENTICATED",
    }
}
