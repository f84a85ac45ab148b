//! The judgement whether a caller is still in force (ACCESS-5).
//!
//! | the caller shows | it is in force while |
//! |---|---|
//! | nothing | the cluster is migrating |
//! | the cluster key | the key is in the file |
//! | a token | it is stored and has not expired, and its cluster key is in the file |
//! | a JSON Web Token | it has not expired, the issuer has its key, and an account has the login that fitted |
//! | a session | the rules for a token hold. After a login by an issuer, those for its key and accounts hold, too |
//!
//! A snapshot may hold tokens and logins that were revoked later. So until a restored cluster is resumed, they only let executors
//! connect and report. No run begins in that time.

use std::collections::BTreeMap;
use std::sync::Arc;

use arcstr::ArcStr;
use belfry_core::account::{Account, Login, Person, Token, TokenHash};
use belfry_core::object::token_id;
use belfry_core::{State, UnixMillis};
use belfry_trust::{Fingerprint, StatementError};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Caller, On, Purpose};
use crate::errors::UnknownCaller;
use crate::issuers::{JwtError, Statement};

/// The most accounts that may fit one login. Entra ID names up to 200 groups.
const FITTING_MAX: usize = 256;

/// The credentials of a caller, after their signatures were checked.
#[derive(Clone, Debug)]
pub(super) enum Shown {
    Nothing,
    Key(Fingerprint),
    /// A token of an account or of a session.
    Token(TokenHash),
    /// The statement of an identity provider. The token stands for the statement, and is not stored.
    Login(Token, Arc<Person>),
    /// A statement that fits no account, with its claims in words.
    Unmatched(Token, Arc<Person>, ArcStr),
}

impl Shown {
    /// Finds the accounts whose login fits a statement (JWT-3).
    pub(super) fn login(statement: &Statement, state: &State) -> Result<Self, JwtError> {
        let Statement { issuer, key, claims, expires_at, hash } = statement;
        let fitting = |account: &Arc<Account>| {
            let login = account.login.as_ref().filter(|login| login.issuer == *issuer)?;
            let fits = login.claims.iter().all(|(path, value)| claims.has(path, value));
            fits.then(|| (account.name.clone(), digest_of(login)))
        };
        let accounts: BTreeMap<_, _> = state.accounts().filter_map(fitting).collect();
        if accounts.len() > FITTING_MAX {
            return Err(JwtError::TooManyAccounts { max: FITTING_MAX });
        }
        let subject = claims.subject();
        let subject = if subject.is_empty() { subject } else { arcstr::format!("{issuer}:{subject}") };
        let person = Person { issuer: issuer.clone(), key: *key, subject, name: claims.name(), accounts };
        let (account, cluster_key, created_at, session) = Default::default();
        let token =
            Token { account, hash: *hash, cluster_key, created_at, expires_at: Some(*expires_at), session };
        if person.accounts.is_empty() {
            return Ok(Self::Unmatched(token, Arc::new(person), claims.summary().into()));
        }
        Ok(Self::Login(token, Arc::new(person)))
    }
}

impl On {
    /// Knows a caller by the keys, the state and the time as they are now.
    pub(super) fn in_force(&self, shown: Shown, purpose: Purpose) -> Result<Caller, UnknownCaller> {
        let (token, person, claims) = match shown {
            Shown::Nothing if self.keyring.takes_plain() => return Ok(Caller::anybody()),
            Shown::Nothing => return Err(UnknownCaller::NoToken),
            Shown::Key(key) if self.keyring.now().has(key) => return Ok(Caller::key_holder(key)),
            Shown::Key(_) => return Err(UnknownCaller::Statement(StatementError::OtherKey)),
            Shown::Token(hash) => {
                let token = self.stored(&hash)?;
                let person = token.session.as_ref().and_then(|session| session.person.clone());
                (token, person, None)
            }
            Shown::Login(token, person) => (token, Some(person), None),
            Shown::Unmatched(token, person, claims) => (token, Some(person), Some(claims)),
        };
        check_end(&token, person.as_deref(), purpose, self.clock.now())?;
        if let Some(person) = &person {
            self.keyring.issuers().check_key(&person.issuer, person.key)?;
        }
        if purpose == Purpose::Call && self.is_cut_off() {
            return Err(UnknownCaller::CutOff);
        }
        if purpose != Purpose::Session && self.replica.read(|state| is_suspended(state, &token)) {
            return Err(UnknownCaller::Suspended);
        }
        let accounts = self.replica.read(|state| accounts_of(state, &token, person.as_deref(), claims))?;
        Ok(Caller::of_accounts(accounts, token, person).reading(&self.replica))
    }

    /// Finds a token whose cluster key is in the file.
    fn stored(&self, hash: &TokenHash) -> Result<Token, UnknownCaller> {
        let token = self.replica.read(|state| state.token(hash).cloned());
        let token = token.ok_or_else(|| UnknownCaller::Token { id: token_id(hash) })?;
        match (self.keyring.now().has(Fingerprint::from_bytes(token.cluster_key)), &token.session) {
            (true, _) => Ok(token),
            (false, Some(_)) => Err(UnknownCaller::SessionExpired),
            (false, None) => Err(UnknownCaller::KeyRemoved { id: token_id(hash), account: token.account }),
        }
    }

    fn is_cut_off(&self) -> bool {
        self.touch.is_lost_for(self.keyring.settings().cut_off_for.0, &self.replica)
    }
}

/// Reports whether a token is older than a restore that nobody has resumed. That of a login has no time, so it is.
fn is_suspended(state: &State, token: &Token) -> bool {
    state.recovery().is_paused && state.last_restore().is_some_and(|restore| token.created_at < restore.at)
}

/// Refuses a token that has expired. Executors report the ends of their runs for a day longer.
fn check_end(
    token: &Token,
    person: Option<&Person>,
    purpose: Purpose,
    now: UnixMillis,
) -> Result<(), UnknownCaller> {
    let has_grace = purpose == Purpose::Session && token.session.is_none();
    let is_over = if has_grace { token.is_spent(now) } else { token.is_expired(now) };
    if !is_over {
        return Ok(());
    }
    let Some(at) = token.expires_at else { return Ok(()) };
    Err(match (&token.session, person) {
        (Some(_), _) => UnknownCaller::SessionExpired,
        (None, Some(person)) => UnknownCaller::LoginExpired { issuer: person.issuer.clone(), at },
        (None, None) => UnknownCaller::Expired { account: token.account.clone(), at },
    })
}

/// The accounts whose rights a caller has, in order of name. There is at least one.
fn accounts_of(
    state: &State,
    token: &Token,
    person: Option<&Person>,
    claims: Option<ArcStr>,
) -> Result<Vec<Arc<Account>>, UnknownCaller> {
    let Some(person) = person else {
        let name = token.session.as_ref().map_or(&token.account, |session| &session.account);
        let account =
            state.account(name).ok_or_else(|| UnknownCaller::Token { id: token_id(&token.hash) })?;
        return Ok(vec![account.clone()]);
    };
    let unchanged = |(name, login): (&ArcStr, &u64)| {
        state.account(name).filter(|account| account.login.as_ref().map(digest_of) == Some(*login)).cloned()
    };
    let accounts: Vec<_> = person.accounts.iter().filter_map(unchanged).collect();
    if accounts.is_empty() {
        let subject = if person.name.is_empty() { &person.subject } else { &person.name };
        let cause = claims.unwrap_or_else(|| "the accounts that matched were changed or deleted".into());
        return Err(
            JwtError::NoAccount { issuer: person.issuer.clone(), subject: subject.clone(), cause }.into()
        );
    }
    Ok(accounts)
}

/// Tells whether the login of an account has changed. Sessions store it, so it must be equal in every release.
fn digest_of(login: &Login) -> u64 {
    let texts = login.claims.iter().flat_map(|(path, value)| [path, value]).chain([&login.issuer]);
    texts.fold(0, |digest, text| xxh3_64_with_seed(text.as_bytes(), digest))
}
