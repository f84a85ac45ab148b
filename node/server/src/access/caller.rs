//! A caller with its rights.

use std::net::IpAddr;
use std::sync::Arc;

use arcstr::ArcStr;
use belfry_core::account::{Account, Person, Right, Session, SessionKind, Token};
use belfry_core::change::Note;
use belfry_core::object::token_id;
use belfry_core::{State, UnixMillis};
use belfry_trust::Fingerprint;

use super::force::Shown;
use super::strangers::Stranger;
use crate::errors::Denied;
use crate::raft::Replica;
use crate::shares::Party;

/// Namespaces or pools that a refusal names.
const NAMED_MAX: usize = 5;

/// The caller of a request.
#[derive(Clone, Debug)]
pub struct Caller {
    identity: Identity,
    address: Option<IpAddr>,
    /// The name of the call.
    method: &'static str,
    /// The feature level that its program knows.
    level: u32,
    /// The place among its accounts of the one that has the right for this call.
    acting: u16,
    /// The state, for a caller with a login.
    replica: Option<Replica>,
}

#[derive(Clone, Debug)]
enum Identity {
    /// The cluster asks nobody who they are.
    Anybody,
    /// The holder of this cluster key.
    KeyHolder(Fingerprint),
    /// The holder of a token, of a session, or of the statement of an identity provider.
    Account(Arc<Holder>),
}

/// A caller with accounts.
#[derive(Debug)]
struct Holder {
    /// The accounts, in order of name. There is at least one, and only a login has more.
    accounts: Vec<Arc<Account>>,
    /// The first account, with the rights of all.
    sum: Arc<Account>,
    /// The token. For a JSON Web Token it stands for the statement.
    token: Token,
    person: Option<Arc<Person>>,
}

/// The proof that a caller may do what it asks for (ACCESS-3).
#[derive(Clone, Debug)]
pub struct Permit {
    caller: Caller,
}

impl Caller {
    /// The caller of a cluster that asks nobody who they are.
    pub(crate) fn anybody() -> Self {
        Self::from(Identity::Anybody)
    }

    pub(super) fn key_holder(key: Fingerprint) -> Self {
        Self::from(Identity::KeyHolder(key))
    }

    /// A caller with at least one account.
    pub(super) fn of_accounts(
        accounts: Vec<Arc<Account>>,
        token: Token,
        person: Option<Arc<Person>>,
    ) -> Self {
        let mut sum = accounts[0].clone();
        accounts[1..].iter().for_each(|other| Arc::make_mut(&mut sum).add_rights(other));
        Self::from(Identity::Account(Arc::new(Holder { accounts, sum, token, person })))
    }

    /// Adds the address from which the caller calls, and the name of the call.
    pub(crate) fn at(self, address: Option<IpAddr>, method: &'static str) -> Self {
        Self { address, method, ..self }
    }

    /// Adds the feature level that its program knows.
    pub(crate) fn knowing(self, level: u32) -> Self {
        Self { level, ..self }
    }

    /// The caller of the same call as a former one.
    pub(crate) fn like(self, former: &Self) -> Self {
        self.at(former.address, former.method).knowing(former.level)
    }

    /// This caller as one that came without a token just now. `None` if it has shown something.
    pub(super) fn as_stranger(&self, now: UnixMillis) -> Option<Stranger> {
        let address = self.address?;
        self.is_anybody().then_some(Stranger { address, method: self.method, at: now })
    }

    /// The credentials that the caller has shown.
    pub(super) fn shown(&self) -> Shown {
        match &self.identity {
            Identity::Anybody => Shown::Nothing,
            Identity::KeyHolder(key) => Shown::Key(*key),
            Identity::Account(holder) => match (&holder.token.session, &holder.person) {
                (None, Some(person)) => Shown::Login(holder.token.clone(), person.clone()),
                (Some(_), _) | (None, None) => Shown::Token(holder.token.hash),
            },
        }
    }

    /// The caller of a request that came through the edge.
    pub(crate) fn of<T>(request: &tonic::Request<T>) -> Self {
        request.extensions().get::<Self>().expect("the edge knows every caller").clone()
    }

    /// A permit in the name of the first account that has the right.
    fn permit(&self, has_right: impl Fn(&Account) -> bool) -> Permit {
        let mut accounts = (0..).zip(self.accounts());
        let acting = accounts.find(|(_, account)| has_right(account)).map_or(0, |(place, _)| place);
        Permit { caller: Self { acting, ..self.clone() } }
    }

    /// The account, if the caller has one that is no administrator.
    fn limited(&self) -> Option<&Account> {
        self.account().map(Arc::as_ref).filter(|account| !account.admin)
    }

    fn holder(&self) -> Option<&Holder> {
        match &self.identity {
            Identity::Account(holder) => Some(holder),
            Identity::Anybody | Identity::KeyHolder(_) => None,
        }
    }

    /// The account. If several fit a login, this is the first one with the rights of all.
    pub(crate) fn account(&self) -> Option<&Arc<Account>> {
        self.holder().map(|holder| &holder.sum)
    }

    /// All accounts whose rights the caller has.
    pub(crate) fn accounts(&self) -> &[Arc<Account>] {
        self.holder().map_or(&[], |holder| &holder.accounts)
    }

    /// The token that the caller shows.
    pub(crate) fn token(&self) -> Option<&Token> {
        self.holder().map(|holder| &holder.token)
    }

    /// The session that the caller shows.
    pub(crate) fn session(&self) -> Option<&Session> {
        self.token()?.session.as_deref()
    }

    /// The person that an identity provider named.
    pub(crate) fn person(&self) -> Option<&Arc<Person>> {
        self.holder()?.person.as_ref()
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
        let has_right = |account: &Account| account.right_on(namespace) >= Some(needs);
        let Some(account) = self.account().filter(|account| !has_right(account)) else {
            return Ok(self.permit(has_right));
        };
        let has = account.right_on(namespace);
        Err(Denied::Namespace { account: account.name.clone(), namespace: namespace.into(), has, needs })
    }

    /// Judges a right on a namespace, or on all of them.
    pub(crate) fn may_on(&self, needs: Right, namespace: Option<&str>) -> Result<Permit, Denied> {
        if let Some(namespace) = namespace {
            return self.may(needs, namespace);
        }
        let has_right =
            |account: &Account| account.right_on(belfry_core::account::EVERY_NAMESPACE) >= Some(needs);
        let Some(account) = self.account().filter(|account| !has_right(account)) else {
            return Ok(self.permit(has_right));
        };
        let own = account.namespaces.iter().filter(|(_, right)| **right >= needs);
        let own: Vec<&str> = own.map(|(name, _)| name.as_str()).take(NAMED_MAX).collect();
        Err(Denied::EveryNamespace { account: account.name.clone(), own: own.join(", ") })
    }

    /// Judges the right to change the cluster itself.
    pub(crate) fn administers(&self) -> Result<Permit, Denied> {
        match self.limited() {
            Some(account) => Err(Denied::Admin { account: account.name.clone() }),
            None => Ok(self.permit(|account| account.admin)),
        }
    }

    /// The permit for what every known caller may read.
    pub(crate) fn is_known(&self) -> Permit {
        self.permit(|_| true)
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

    /// A request id that the caller chose, as the cluster keeps it. Accounts have ids of their own, so that nobody learns
    /// or uses those of another. The new ids of a person with several accounts belong to that person.
    pub(crate) fn own_id(&self, id: String) -> String {
        if self.holder().is_none() {
            return id;
        }
        let of_person = || format!(":{:016x}/{id}", xxhash_rust::xxh3::xxh3_64(self.name().as_bytes()));
        let is_answered = |state: &State, id: &str| state.has_answered(&id.into());
        let own = self
            .replica
            .as_ref()
            .and_then(|it| Some(of_person()).filter(|id| it.read(|state| is_answered(state, id))));
        let known = own.or_else(|| self.id_in_use(&id, is_answered));
        known.unwrap_or_else(|| match self.accounts() {
            [account] => format!("{}/{id}", account.name),
            _several => of_person(),
        })
    }

    /// The id that an executor chose, as the cluster keeps it. It belongs to the account that may execute the pool.
    pub(crate) fn executor_id(&self, pool: &str, id: String) -> String {
        let holding = self.id_in_use(&id, |state, id| state.leases().count_of(id) > 0);
        holding.unwrap_or_else(|| match self.accounts().iter().find(|account| account.may_execute(pool)) {
            Some(account) => format!("{}/{id}", account.name),
            None => id,
        })
    }

    /// Finds an id that is in use under one of a person's accounts. A new account that fits their login must not make a
    /// repeated request a new one, nor take the leases from their executor.
    fn id_in_use(&self, id: &str, is_used: impl Fn(&State, &str) -> bool) -> Option<String> {
        let mut ids = self.accounts().iter().map(|account| format!("{}/{id}", account.name));
        self.replica.as_ref()?.read(|state| ids.find(|id| is_used(state, id)))
    }

    /// Lets a person find the ids that they have used before.
    pub(super) fn reading(self, replica: &Replica) -> Self {
        Self { replica: self.person().map(|_| replica.clone()), ..self }
    }

    /// The author of a change: the person if the issuer gave a readable name, or else the account. The name that the
    /// client gives stands behind it.
    pub(crate) fn signed(&self, actor: &str) -> String {
        let name = match self.person().filter(|person| !person.name.is_empty()) {
            Some(person) => arcstr::format!("{}:{}", person.issuer, person.name),
            None => self.account_name(),
        };
        let signed = match (name.as_str(), actor) {
            ("", actor) => actor.to_owned(),
            (name, "") => name.to_owned(),
            (name, actor) if name == actor => name.to_owned(),
            (name, actor) => format!("{name} ({actor})"),
        };
        // The package's system user has the name that marks automatic changes.
        if signed == belfry_core::schedule::BELFRY { format!("{signed} (user)") } else { signed }
    }

    /// The owner of the share that the caller spends.
    pub(crate) fn party(&self) -> Party {
        if self.is_anybody() { Party::Anybody } else { Party::Named(self.name()) }
    }

    /// The stable identity of the caller: the subject of a login, or else the account. It is equal for all tokens and
    /// sessions of that caller. Empty if the cluster knows nothing of the caller.
    pub(crate) fn name(&self) -> ArcStr {
        let subject = self.person().map(|person| &person.subject).filter(|subject| !subject.is_empty());
        subject.cloned().unwrap_or_else(|| self.account_name())
    }

    /// The name of the account that acts. Empty if the cluster knows nothing of the caller.
    fn account_name(&self) -> ArcStr {
        match &self.identity {
            Identity::Anybody => ArcStr::new(),
            Identity::KeyHolder(_) => arcstr::literal!("cluster key"),
            Identity::Account(holder) => holder.accounts[usize::from(self.acting)].name.clone(),
        }
    }
}

impl From<Identity> for Caller {
    fn from(identity: Identity) -> Self {
        Self { identity, address: None, method: "", level: belfry_proto::LEVEL, acting: 0, replica: None }
    }
}

impl Permit {
    /// The author of a change, as [`Caller::signed`] names it.
    pub(crate) fn signed(&self, actor: &str) -> String {
        self.caller.signed(actor)
    }

    /// Returns true if the caller shows the token with this hash.
    pub(crate) fn shows(&self, hash: &belfry_core::account::TokenHash) -> bool {
        self.caller.token().is_some_and(|token| token.hash == *hash)
    }

    /// The feature level that the caller's program knows.
    pub(crate) fn level(&self) -> u32 {
        self.caller.level
    }

    /// Notes a change of this caller.
    pub(crate) fn note(&self, method: &'static str, resource: String) -> Note {
        let caller = &self.caller;
        // The session of a browser stands for the token that was pasted into it.
        let pasted = caller.session().filter(|session| session.kind == SessionKind::Browser);
        let token = pasted.and_then(|session| session.parent).or(caller.token().map(|token| token.hash));
        let person = caller.person();
        Note {
            caller: caller.account_name(),
            token: token.map_or_else(ArcStr::new, |hash| token_id(&hash).into()),
            subject: person.map(|person| person.subject.clone()).unwrap_or_default(),
            person: person.map(|person| person.name.clone()).unwrap_or_default(),
            address: caller.address,
            method: method.into(),
            resource: resource.into(),
            dropped: ArcStr::new(),
        }
    }

    /// Judges the pool of a schedule as it would be. An editor must not take over the command of a schedule that an
    /// administrator placed.
    pub(crate) fn may_use(&self, state: &State, namespace: &str, pool: &str) -> Result<(), Denied> {
        if self.caller.limited().is_none() {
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
        self.caller.limited().is_some()
    }
}
