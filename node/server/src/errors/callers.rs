//! Callers that are refused.

use arcstr::ArcStr;
use belfry_core::UnixMillis;
use belfry_core::account::Right;
use belfry_trust::StatementError;
use thiserror::Error;

use crate::issuers::JwtError;

/// The reason why a caller is not known.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum UnknownCaller {
    /// It came without TLS.
    #[error(
        "this cluster requires TLS and a token: `belfry login` for people, --token-file for executors, --key-file for the first account"
    )]
    Plain,
    /// It is another user of the host of a node without a key.
    #[error(
        "this node has no cluster key, so it serves only its own user and root. For other users, a proxy or a mapped port, {}",
        super::KEY_OR_INSECURE
    )]
    OtherUser,
    /// Its token or login may have been revoked after the snapshot that the cluster was restored from.
    #[error(
        "the cluster was restored, so its former tokens and logins are suspended until `belfry cluster resume`: use --key-file, or a new token"
    )]
    Suspended,
    /// It shows no token.
    #[error("this call has no token: `belfry login` for people, --token-file for executors and programs")]
    NoToken,
    /// It shows something else.
    #[error("this call has no Belfry token: send `authorization: Bearer belfry_…`")]
    Malformed,
    /// Its token is not known.
    #[error(
        "the token {id} is unknown: it was revoked, its session has ended, or its account is gone; log in again, or ask an administrator for a new one from `belfry account token`"
    )]
    Token {
        /// The id of the token.
        id: String,
    },
    /// Its token has expired.
    #[error(
        "the token expired at {}: an administrator can create a new one with `belfry account token {account}`",
        belfry_timing::format_time(at.0)
    )]
    Expired {
        /// The account.
        account: ArcStr,
        /// The instant.
        at: UnixMillis,
    },
    /// Its token names a cluster key that has left the file.
    #[error(
        "the token {id} names a cluster key that was removed: an administrator can create a new one with `belfry account token {account}`"
    )]
    KeyRemoved {
        /// The id of the token.
        id: String,
        /// The account.
        account: ArcStr,
    },
    /// Its JSON Web Token has expired.
    #[error("the JSON Web Token expired at {}: get a new one from {issuer}", belfry_timing::format_time(at.0))]
    LoginExpired {
        /// The provider.
        issuer: ArcStr,
        /// The instant.
        at: UnixMillis,
    },
    /// Its session has expired, or names a cluster key that has left the file.
    #[error(
        "the session has expired: log in to the dashboard again, which has a new token for `belfry login`, too"
    )]
    SessionExpired,
    /// This node cannot tell whether its token is still in force.
    #[error(
        "this node has been without a leader for too long (security.cut_off_for), and cannot know whether your token was revoked: ask another node, or use --key-file"
    )]
    CutOff,
    /// This node has no tokens and accounts for a while.
    #[error(transparent)]
    Loading(#[from] crate::raft::Loading),
    /// Its statement about the cluster key is refused.
    #[error(transparent)]
    Statement(StatementError),
    /// The statement of an identity provider is refused.
    #[error("the JSON Web Token is refused: {0}")]
    Jwt(#[from] JwtError),
}

impl UnknownCaller {
    /// The reason in the status. Metrics count refusals by it.
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            Self::Plain => "NO_TLS",
            Self::OtherUser => "OTHER_USER",
            Self::Suspended => "TOKEN_SUSPENDED",
            Self::NoToken | Self::Malformed => "NO_TOKEN",
            Self::Token { .. } | Self::KeyRemoved { .. } => "TOKEN_UNKNOWN",
            Self::Expired { .. } | Self::LoginExpired { .. } | Self::SessionExpired => "TOKEN_EXPIRED",
            Self::CutOff => "CUT_OFF",
            Self::Loading(_) => "NODE_BEHIND",
            Self::Statement(_) => "KEY_REFUSED",
            Self::Jwt(JwtError::NotReady { .. }) => "ISSUER_NOT_READ",
            Self::Jwt(_) => "LOGIN_REFUSED",
        }
    }

    /// Returns true if the cause lies with this node, so that another node or a later try may know the caller.
    pub(crate) fn is_of_node(&self) -> bool {
        matches!(self, Self::CutOff | Self::Loading(_) | Self::Jwt(JwtError::NotReady { .. }))
    }
}

/// The reason why a caller may not do what it asks for. It says nothing of what exists.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Denied {
    /// The account lacks a right on a namespace.
    #[error(
        "{account} {} namespace {namespace}, and this call needs {}: an administrator can grant it with `belfry account set {account} --{} {namespace}`",
        has.map_or_else(|| "has no access to".to_owned(), |has| format!("may {}", has.name())), needs.name(), needs.name()
    )]
    Namespace {
        /// The account.
        account: ArcStr,
        /// The namespace.
        namespace: String,
        /// Its right there.
        has: Option<Right>,
        /// The right that the call needs.
        needs: Right,
    },
    /// The account lacks a right on all namespaces.
    #[error(
        "{account} does not have access to all namespaces{}",
        if own.is_empty() { String::new() } else { format!(": name one of its own, {own}") }
    )]
    EveryNamespace {
        /// The account.
        account: ArcStr,
        /// The first namespaces on which it has the right.
        own: String,
    },
    /// The account is no administrator.
    #[error("{account} is not an administrator, and this call is for administrators")]
    Admin {
        /// The account.
        account: ArcStr,
    },
    /// The caller may not begin this session.
    #[error("this caller cannot begin a session: {why}")]
    Session {
        /// The rule.
        why: &'static str,
    },
    /// The account may not execute the runs of a pool.
    #[error(
        "{account} may not execute the runs of pool {pool}: an administrator can allow it with `belfry account set {account} --execute {pool}`"
    )]
    Execute {
        /// The account.
        account: ArcStr,
        /// The pool.
        pool: String,
    },
    /// The schedules of a namespace may not use a pool.
    #[error(
        "the editors of namespace {namespace} may not use pool {pool}, only {allowed}: choose one with --pool, or an administrator can allow it with `belfry namespace set {namespace} --pools {allowed},{pool}`"
    )]
    Pool {
        /// The namespace.
        namespace: String,
        /// The pool.
        pool: String,
        /// The first pools that they may use, with commas.
        allowed: String,
    },
}

/// The reason why the cluster stores no more for a caller.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum NoRoom {
    /// The namespace stores as much as it may.
    #[error(
        "namespace {namespace} stores {stored} bytes, and {more} more would exceed {max} (limits.namespace_bytes_max): delete or shrink schedules and calendars, or cancel waiting runs"
    )]
    Namespace {
        /// The namespace.
        namespace: ArcStr,
        /// The bytes that it stores.
        stored: u64,
        /// The bytes that the call would add.
        more: u64,
        /// The limit.
        max: u64,
    },
    /// The namespace stores as much as the memory of the nodes allows.
    #[error(
        "namespace {namespace} needs {stored} bytes, and {more} more would exceed {max}, its share of a node's {memory_mib} MiB of memory: give the nodes more memory, cancel waiting runs, shrink calendars or idle schedules, or delete some. A deleted schedule counts for another hour or more, by default"
    )]
    Memory {
        /// The namespace.
        namespace: ArcStr,
        /// Its load.
        stored: u64,
        /// The bytes that the call would add.
        more: u64,
        /// Its share.
        max: u64,
        /// The memory of this node.
        memory_mib: u64,
    },
    /// A trigger or a backfill would take too many downstream schedules along.
    #[error(
        "downstream: the schedule has {count} followers, and the limit is {max}: start further down the chain"
    )]
    Downstream {
        /// The downstream schedules, direct or not.
        count: usize,
        /// The limit.
        max: usize,
    },
    /// The account has as many remembered request ids as it may.
    #[error(
        "the cluster remembers {max} request ids of this account already (limits.request_ids_max): wait until the oldest are forgotten (retention.answers_for)"
    )]
    RequestIds {
        /// The limit.
        max: u64,
    },
}

impl NoRoom {
    /// The reason in the status.
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            Self::Namespace { .. } | Self::Memory { .. } => "NAMESPACE_TOO_LARGE",
            Self::Downstream { .. } => "TOO_MANY_FOLLOWERS",
            Self::RequestIds { .. } => "TOO_MANY_REQUEST_IDS",
        }
    }
}
