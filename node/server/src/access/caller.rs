//! A caller with its rights.

use std::net::IpAddr;
use std::sync::Arc;

use arcstr::ArcStr;
use belfry_core::account::{Account, Right, Token};
use belfry_core::change::Note;
use belfry_core::object::token_id;
use belfry_core::{State, UnixMillis};
use belfry_trust::Fingerprint;

use super::strangers::Stranger;
use crate::errors::Denied;

/// Namespaces or pools that a refusal names.
const NAMED_MAX: usize = 5;

/// The caller of a request.
#[derive(Clone, Debug)]
pub struct Caller {
    identity: Identity,
    address: Option<IpAddr>,
    /// The name of the call.
    method: &'static str,
}

#[derive(Clone, Debug)]
enum Identity {
    /// The cluster asks nobody who they are.
    Anybody,
    /// The holder of this cluster key.
    KeyHolder(Fingerprint),
    /// An account, by one of its tokens.
    Account(Arc<Account>, Arc<Token>),
    /// An account, by the statement of an identity provider. The token stands for the statement.
    Login(Arc<Account>, Arc<Token>),
}

/// The proof that a caller may do what it asks for (ACCESS-3).
#[derive(Clone, Debug)]
pub struct Permit(Caller);

impl Caller {
    /// The caller of a cluster that asks nobody who they are.
    pub(crate) fn anybody() -> Self {
        Self::from(Identity::Anybody)
    }

    pub(super) fn key_holder(key: Fingerprint) -> Self {
        Self::from(Identity::KeyHolder(key))
    }

    pub(super) fn of_account(account: Arc<Account>, token: Token) -> Self {
        Self::from(Identity::Account(account, Arc::new(token)))
    }

    /// A caller that an identity provider named. The token stands for its statement.
    pub(super) fn of_login(account: Arc<Account>, token: Token) -> Self {
        Self::from(Identity::Login(account, Arc::new(token)))
    }

    /// Adds the address from which the caller calls, and the name of the call.
    pub(crate) fn at(self, address: Option<IpAddr>, method: &'static str) -> Self {
        Self { address, method, ..self }
    }

    /// The caller of the same call as a former one.
    pub(super) fn like(self, former: &Self) -> Self {
        self.at(former.address, former.method)
    }

    /// This caller as one that came without a token just now. `None` if it has shown something.
    pub(super) fn as_stranger(&self, now: UnixMillis) -> Option<Stranger> {
        let address = self.address.filter(|_| self.is_anybody())?;
        Some(Stranger { address, method: self.method, at: now })
    }

    /// The cluster key that the caller holds.
    pub(super) fn held_key(&self) -> Option<Fingerprint> {
        match &self.identity {
            Identity::KeyHolder(key) => Some(*key),
            Identity::Anybody | Identity::Account(..) | Identity::Login(..) => None,
        }
    }

    /// The account and the statement of a caller that an identity provider named.
    pub(super) fn by_login(&self) -> Option<(&Account, &Token)> {
        match &self.identity {
            Identity::Login(account, token) => Some((account, token)),
            Identity::Anybody | Identity::KeyHolder(_) | Identity::Account(..) => None,
        }
    }

    /// The caller of a request that came through the edge.
    pub(crate) fn of<T>(request: &tonic::Request<T>) -> Self {
        request.extensions().get::<Self>().expect("the edge knows every caller").clone()
    }

    fn permit(&self) -> Permit {
        Permit(self.clone())
    }

    /// The account, if the caller has one that is no administrator.
    fn limited(&self) -> Option<&Account> {
        self.account().map(Arc::as_ref).filter(|account| !account.admin)
    }

    /// The account, with the token that the caller shows.
    fn shown(&self) -> Option<(&Arc<Account>, &Token)> {
        match &self.identity {
            Identity::Account(account, token) | Identity::Login(account, token) => Some((account, token)),
            Identity::Anybody | Identity::KeyHolder(_) => None,
        }
    }

    /// The account.
    pub(crate) fn account(&self) -> Option<&Arc<Account>> {
        self.shown().map(|(account, _)| account)
    }

    /// The token that the caller shows.
    pub(crate) fn token(&self) -> Option<&Token> {
        self.shown().map(|(_, token)| token)
    }

    /// Returns true for the holder of the cluster key.
    pub(crate) fn is_key_holder(&self) -> bool {
        matches!(self.identity, Identity::KeyHolder(_))
    }

    /// Returns true if the cluster knows nothing of the caller.
    pub(crate) fn is_anybody(&self) -> bool {
        matches!(self.identity, Identity::Anybody)
    }

    /// Returns true if the token of an executor has expired. It only reports the ends of runs then.
    pub(crate) fn is_expired(&self, now: UnixMillis) -> bool {
        self.token().is_some_and(|token| token.is_expired(now))
    }

    /// Judges a right on a namespace.
    pub(crate) fn may(&self, needs: Right, namespace: &str) -> Result<Permit, Denied> {
        let Some(account) = self.limited() else { return Ok(self.permit()) };
        let has = account.right_on(namespace);
        if has >= Some(needs) {
            return Ok(self.permit());
        }
        Err(Denied::Namespace { account: account.name.clone(), namespace: namespace.into(), has, needs })
    }

    /// Judges a right on a namespace, or on all of them.
    pub(crate) fn may_on(&self, needs: Right, namespace: Option<&str>) -> Result<Permit, Denied> {
        if let Some(namespace) = namespace {
            return self.may(needs, namespace);
        }
        let Some(account) = self.limited() else { return Ok(self.permit()) };
        if account.right_on(belfry_core::account::EVERY_NAMESPACE) >= Some(needs) {
            return Ok(self.permit());
        }
        let own = account.namespaces.iter().filter(|(_, right)| **right >= needs);
        let own: Vec<&str> = own.map(|(name, _)| name.as_str()).take(NAMED_MAX).collect();
        Err(Denied::EveryNamespace { account: account.name.clone(), own: own.join(", ") })
    }

    /// Judges the right to change the cluster itself.
    pub(crate) fn administers(&self) -> Result<Permit, Denied> {
        match self.limited() {
            Some(account) => Err(Denied::Admin { account: account.name.clone() }),
            None => Ok(self.permit()),
        }
    }

    /// The permit for what every known caller may read.
    pub(crate) fn is_known(&self) -> Permit {
        self.permit()
    }

    /// Reports whether the caller may read a namespace.
    pub(crate) fn sees(&self, namespace: &str) -> bool {
        self.may(Right::View, namespace).is_ok()
    }

    /// Reports whether the caller may execute runs of any pool.
    pub(crate) fn executes(&self) -> bool {
        self.limited().is_none_or(|account| !account.pools.is_empty())
    }

    /// Judges the right to execute the runs of a pool.
    pub(crate) fn may_execute(&self, pool: &str) -> Result<(), Denied> {
        match self.limited() {
            Some(account) if !account.may_execute(pool) => {
                Err(Denied::Execute { account: account.name.clone(), pool: pool.into() })
            }
            Some(_) | None => Ok(()),
        }
    }

    /// An id that the caller chose, as the cluster keeps it. Accounts have ids of their own, so that nobody learns or
    /// uses those of another.
    pub(crate) fn own_id(&self, id: String) -> String {
        match self.account() {
            Some(account) => format!("{}/{id}", account.name),
            None => id,
        }
    }

    /// The author of a change. The name that the client gives stands behind that of the account.
    pub(crate) fn signed(&self, actor: &str) -> String {
        let name = self.name();
        match (name.as_str(), actor) {
            ("", actor) => actor.to_owned(),
            (name, "") => name.to_owned(),
            (name, actor) if name == actor => name.to_owned(),
            (name, actor) => format!("{name} ({actor})"),
        }
    }

    /// The name of the account. Empty if the cluster knows nothing of the caller.
    pub(crate) fn name(&self) -> ArcStr {
        match &self.identity {
            Identity::Anybody => ArcStr::new(),
            Identity::KeyHolder(_) => arcstr::literal!("cluster key"),
            Identity::Account(account, _) | Identity::Login(account, _) => account.name.clone(),
        }
    }
}

impl From<Identity> for Caller {
    fn from(identity: Identity) -> Self {
        Self { identity, address: None, method: "" }
    }
}

impl Permit {
    /// The author of a change, as [`Caller::signed`] names it.
    pub(crate) fn signed(&self, actor: &str) -> String {
        self.0.signed(actor)
    }

    /// Notes a change of this caller.
    pub(crate) fn note(&self, method: &'static str, resource: String) -> Note {
        let Self(caller) = self;
        Note {
            caller: caller.name(),
            token: caller.token().map_or_else(ArcStr::new, |token| token_id(&token.hash).into()),
            address: caller.address,
            method: method.into(),
            resource: resource.into(),
        }
    }

    /// Judges the pool of a schedule as it would be. An editor must not take over the command of a schedule that an
    /// administrator placed.
    pub(crate) fn may_use(&self, state: &State, namespace: &str, pool: &str) -> Result<(), Denied> {
        if self.0.limited().is_none() {
            return Ok(());
        }
        let pools = || state.pools_of(namespace);
        if pools().any(|allowed| allowed == pool) {
            return Ok(());
        }
        let more = (pools().count() > NAMED_MAX).then_some("…");
        let allowed = pools().take(NAMED_MAX).chain(more).collect::<Vec<_>>().join(",");
        Err(Denied::Pool { namespace: namespace.into(), pool: pool.into(), allowed })
    }

    /// Returns true if the limits of namespaces and accounts hold for this caller.
    pub(crate) fn is_limited(&self) -> bool {
        self.0.limited().is_some()
    }
}
