//! Accounts: the people, programs and executors that use the cluster, with their rights and their tokens.
//!
//! The state machine only stores them. The node that answers a call checks its right, at the moment of the call.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use arcstr::ArcStr;

use crate::data::ids::UnixMillis;

/// The most tokens of one account.
pub const TOKENS_MAX: usize = 8;
/// Time for which an expired token may still report the ends of runs. After it, the token makes room for others.
pub const REPORTS_FOR: Duration = Duration::from_secs(24 * 3600);
/// The most sessions of one holder and kind. A token that a team shares has room for a browser of each member.
pub const SESSIONS_OF_HOLDER_MAX: usize = 32;
/// The most sessions of a cluster. Each new session looks at all of them.
pub const SESSIONS_MAX: usize = 4096;
/// Stands for all namespaces in the rights of an account.
pub const EVERY_NAMESPACE: &str = "*";

/// A person, a program or an executor.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Account {
    /// Its name.
    pub name: ArcStr,
    /// Free text that describes the account.
    pub description: String,
    /// True if it may do everything.
    pub admin: bool,
    /// Its rights by namespace, or by [`EVERY_NAMESPACE`].
    pub namespaces: BTreeMap<ArcStr, Right>,
    /// The pools whose runs it may execute.
    pub pools: BTreeSet<ArcStr>,
    /// The claims that let a caller use this account without a token.
    pub login: Option<Login>,
}

/// The claims that an identity provider must confirm. All must match.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Login {
    /// The name of the provider in the configuration.
    pub issuer: ArcStr,
    /// The claims with their values.
    pub claims: BTreeMap<ArcStr, ArcStr>,
}

/// The right on a namespace. Each one includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Right {
    /// Read schedules, runs and their output.
    View = 1,
    /// Start, stop and settle runs.
    Run = 2,
    /// Change schedules and calendars. So this is the right to run whatever the executors of its pools allow.
    Edit = 3,
}

impl Right {
    /// The right with this number.
    pub fn from_number(number: u32) -> Option<Self> {
        [Self::View, Self::Run, Self::Edit].into_iter().find(|right| *right as u32 == number)
    }

    /// Its name in flags and documents.
    pub fn name(self) -> &'static str {
        match self {
            Self::View => "view",
            Self::Run => "run",
            Self::Edit => "edit",
        }
    }
}

impl Account {
    /// The right on a namespace. `None` for an account that has none there.
    pub fn right_on(&self, namespace: &str) -> Option<Right> {
        let of = |name: &str| self.namespaces.get(name).copied();
        if self.admin { Some(Right::Edit) } else { of(namespace).max(of(EVERY_NAMESPACE)) }
    }

    /// Reports whether it may execute the runs of a pool.
    pub fn may_execute(&self, pool: &str) -> bool {
        self.admin || self.pools.contains(pool)
    }

    /// Adds the rights of another account.
    pub fn add_rights(&mut self, other: &Self) {
        self.admin |= other.admin;
        self.pools.extend(other.pools.iter().cloned());
        for (namespace, right) in &other.namespaces {
            let own = self.namespaces.entry(namespace.clone()).or_insert(*right);
            *own = (*own).max(*right);
        }
    }
}

/// The hash of a token's secret. The cluster never stores a token itself.
pub type TokenHash = [u8; 32];

/// A token of an account, or of a session.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Token {
    /// The account. Empty for a session, so that sessions are not among the tokens of any account.
    pub account: ArcStr,
    /// The hash of its secret.
    pub hash: TokenHash,
    /// The fingerprint of the cluster key that the token was issued for.
    pub cluster_key: [u8; 16],
    /// The time of its creation.
    pub created_at: UnixMillis,
    /// The time from which it is refused. `None`: it never expires.
    pub expires_at: Option<UnixMillis>,
    /// The session that it stands for. From feature level 7 on.
    pub session: Option<Arc<Session>>,
}

/// A short-lived login.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Session {
    /// The purpose of the session.
    pub kind: SessionKind,
    /// The token or the session that began it. It ends with that one.
    pub parent: Option<TokenHash>,
    /// The account whose rights it has. For a person: the first of their accounts.
    pub account: ArcStr,
    /// The holder, if an identity provider named one.
    pub person: Option<Arc<Person>>,
}

/// The use of a session.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SessionKind {
    /// The cookie of a browser. It can begin sessions for the command line.
    Browser,
    /// A token for `belfry login`. It begins no further sessions.
    CommandLine,
}

/// A person or a program that an identity provider named.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Person {
    /// The name of the provider in the configuration.
    pub issuer: ArcStr,
    /// The digest of the provider's key that signed the statement.
    pub key: [u8; 16],
    /// The name of the provider, a colon, and the claim `sub`. Empty without that claim.
    pub subject: ArcStr,
    /// A name for people, such as an email address. It may be empty.
    pub name: ArcStr,
    /// The accounts that matched at sign-in, each with the digest of its [`Login`] at that time.
    pub accounts: BTreeMap<ArcStr, u64>,
}

impl Session {
    /// The subject of its person, or else its account.
    pub fn holder(&self) -> &ArcStr {
        let subject = self.person.as_ref().map(|person| &person.subject);
        subject.filter(|subject| !subject.is_empty()).unwrap_or(&self.account)
    }
}

impl Token {
    /// Reports whether the token has expired.
    pub fn is_expired(&self, now: UnixMillis) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }

    /// Reports whether the token is of no use any more, not even for reports about runs.
    pub fn is_spent(&self, now: UnixMillis) -> bool {
        self.expires_at.is_some_and(|at| at.plus(REPORTS_FOR) <= now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_greater_right_counts() {
        let mut account = Account {
            namespaces: [("a".into(), Right::Edit), (EVERY_NAMESPACE.into(), Right::Run)].into(),
            pools: ["p".into()].into(),
            ..Account::default()
        };
        assert_eq!([account.right_on("a"), account.right_on("b")], [Some(Right::Edit), Some(Right::Run)]);
        assert_eq!([account.may_execute("p"), account.may_execute("q")], [true, false]);
        account.namespaces.clear();
        assert_eq!(account.right_on("a"), None);
        account.admin = true;
        assert!(account.right_on("a") == Some(Right::Edit) && account.may_execute("q"));
    }
}
