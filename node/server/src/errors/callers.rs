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
        "this cluster takes callers by TLS and with a token only: `belfry login` for people, --token-file for executors"
    )]
    Plain,
    /// It shows no token.
    #[error("this call shows no token: `belfry login` for people, --token-file for executors and programs")]
    NoToken,
    /// It shows something else.
    #[error("this call shows no token of Belfry: send `authorization: Bearer belfry_…`")]
    Malformed,
    /// Its token is not known.
    #[error(
        "the token {id} is unknown: it was revoked, or its account is gone; an administrator makes another by `belfry account token`"
    )]
    Token {
        /// The id of the token.
        id: String,
    },
    /// Its token has expired.
    #[error(
        "the token expired at {}: an administrator makes another by `belfry account token {account}`",
        belfry_timing::format_time(at.0)
    )]
    Expired {
        /// The account.
        account: ArcStr,
        /// The instant.
        at: UnixMillis,
    },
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
            Self::NoToken | Self::Malformed => "NO_TOKEN",
            Self::Token { .. } => "TOKEN_UNKNOWN",
            Self::Expired { .. } => "TOKEN_EXPIRED",
            Self::Statement(_) => "KEY_REFUSED",
            Self::Jwt(_) => "LOGIN_REFUSED",
        }
    }
}

/// The reason why a caller may not do what it asks for. It says nothing of what exists.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Denied {
    /// The account lacks a right on a namespace.
    #[error(
        "{account} {} namespace {namespace}, and this call needs {}: an administrator gives it by `belfry account set {account} --{} {namespace}`",
        has.map_or_else(|| "has no right on".to_owned(), |has| format!("may {}", has.name())), needs.name(), needs.name()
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
        "{account} has no right on all namespaces{}",
        if own.is_empty() { String::new() } else { format!(": name one of its own, {own}") }
    )]
    EveryNamespace {
        /// The account.
        account: ArcStr,
        /// The first namespaces on which it has the right.
        own: String,
    },
    /// The account is no administrator.
    #[error("{account} is no administrator, and this call is for administrators")]
    Admin {
        /// The account.
        account: ArcStr,
    },
    /// The account may not execute the runs of a pool.
    #[error(
        "{account} may not execute the runs of pool {pool}: an administrator allows it by `belfry account set {account} --execute {pool}`"
    )]
    Execute {
        /// The account.
        account: ArcStr,
        /// The pool.
        pool: String,
    },
    /// The schedules of a namespace may not use a pool.
    #[error(
        "the editors of namespace {namespace} may not use pool {pool}, only {allowed}: choose one by --pool, or an administrator allows it by `belfry namespace set {namespace} --pools {allowed},{pool}`"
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
            Self::Namespace { .. } => "NAMESPACE_TOO_LARGE",
            Self::RequestIds { .. } => "TOO_MANY_REQUEST_IDS",
        }
    }
}
