//! The callers of the API: who they are, and what they may do.
//!
//! ```text
//!   token or statement ──► Guard ──► Caller ──► Permit ──► barriers, proposals, watches
//! ```
//! - ACCESS-1: a caller has the rights that its account has at the moment of the call. Nothing is remembered.
//! - ACCESS-2: the node that answers a call judges it. A node that passes a call on adds nothing to it.
//! - ACCESS-3: reads and changes need a [`Permit`]. Only a judgement of the names in the request gives one.
//! - ACCESS-4: without a cluster key, each caller that the node serves may do everything. USERS-1 says who those are.
//! - ACCESS-5: one judgement says whether a caller is in force, for new calls and for open streams (`force.rs`).
//!
//! A forgotten check does not compile (ACCESS-3). The state machine judges no right, because a right belongs to the
//! moment at which it was asked for.

mod caller;
mod force;
mod refusals;
mod strangers;
mod touch;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use belfry_proto::v1::create_session_request::SignOn;
use belfry_trust::Token;
use http::HeaderMap;
use http::header::AUTHORIZATION;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

pub use self::caller::{Caller, Permit};
use self::force::Shown;
use self::refusals::Refusals;
pub(crate) use self::strangers::Stranger;
use self::strangers::Strangers;
use self::touch::Touch;
use crate::clock::SharedClock;
use crate::errors::{ApiError, UnknownCaller};
use crate::issuers::JwtError;
use crate::keyring::Keyring;
use crate::raft::{Leadership, Replica};
use crate::transport::{ConnectInfo, Peer};

/// Time within which a follower learns of a token that the leader has answered: some heartbeats.
const LEARNED_WITHIN: Duration = Duration::from_millis(500);
/// Callers that may wait for that, or for the keys of an issuer, at once. The tokens of others are refused at once.
const LEARNING_MAX: usize = 64;
/// Log entries by which a node may be behind and still know that a token does not exist.
const BEHIND_MAX: u64 = 1000;

/// Knows callers by their tokens. Clones are cheap.
#[derive(Clone, Debug, Default)]
pub struct Guard(Option<Arc<On>>);

/// A guard with a cluster key.
#[derive(Debug)]
struct On {
    keyring: Keyring,
    replica: Replica,
    clock: SharedClock,
    strangers: Strangers,
    refusals: Refusals,
    learning: Semaphore,
    touch: Touch,
}

/// The purpose for which a token is shown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Purpose {
    Call,
    /// A call that a node answers even while it is cut off, or the look at a caller before its call.
    Probe,
    /// An executor. Its token may have expired: then it only reports the ends of runs.
    Session,
}

impl Guard {
    /// The guard of a node. Without a keyring it lets everybody in (ACCESS-4).
    pub(crate) fn new(keyring: Option<Keyring>, replica: Replica, clock: SharedClock) -> Self {
        let on = |keyring| {
            let (strangers, refusals, touch) = Default::default();
            let learning = Semaphore::new(LEARNING_MAX);
            Arc::new(On { keyring, replica, clock, strangers, refusals, learning, touch })
        };
        Self(keyring.map(on))
    }

    /// Refuses a connection without TLS where callers must have it, and that of another user (USERS-1).
    pub(crate) fn check_connection(&self, connection: Option<&ConnectInfo>) -> Result<(), ApiError> {
        if connection.is_some_and(|connection| connection.is_of_other_user) {
            return Err(UnknownCaller::OtherUser.into());
        }
        let is_plain = connection.is_none_or(|connection| connection.peer == Peer::Plain);
        match &self.0 {
            Some(on) if is_plain && !on.keyring.takes_plain() => Err(UnknownCaller::Plain.into()),
            Some(_) | None => Ok(()),
        }
    }

    /// Returns true if the headers that nodes add to forwarded calls may be believed.
    pub(crate) fn believes(&self, connection: Option<&ConnectInfo>) -> bool {
        let Some(on) = &self.0 else { return true };
        match connection.map(|connection| connection.peer) {
            Some(Peer::Node) => true,
            // A node that has no key yet.
            Some(Peer::Plain) | None => on.keyring.takes_plain(),
            Some(Peer::Caller) => false,
        }
    }

    /// Knows the caller of a request, by the state of this node as it is now.
    pub(crate) fn identify(&self, headers: &HeaderMap, purpose: Purpose) -> Result<Caller, UnknownCaller> {
        let Some(on) = &self.0 else { return Ok(Caller::anybody()) };
        on.replica.loads().outside(|| on.in_force(on.shown_in(headers)?, purpose))?
    }

    /// Knows the caller of a request. Waits for a moment if its token or the issuer's key may be too new for this node.
    pub(crate) async fn identify_patiently(
        &self,
        headers: &HeaderMap,
        purpose: Purpose,
    ) -> Result<Caller, ApiError> {
        let Some(on) = &self.0 else { return Ok(Caller::anybody()) };
        on.patiently(|| self.identify(headers, purpose)).await
    }

    /// Knows the person that a single sign-on has named.
    pub(crate) async fn sign_on(&self, sign_on: &SignOn) -> Result<Caller, ApiError> {
        let on = self.0.as_ref().ok_or(ApiError::NoKey)?;
        let judge = || on.in_force(on.shown_by(sign_on)?, Purpose::Call);
        on.patiently(|| on.replica.loads().outside(judge)?).await
    }

    /// Knows a caller again, with the rights that it has now (ACCESS-1, ACCESS-5).
    pub(crate) fn again(&self, caller: &Caller, purpose: Purpose) -> Result<Caller, UnknownCaller> {
        let Some(on) = &self.0 else { return Ok(caller.clone()) };
        self.note_stranger(caller);
        Ok(on.replica.loads().outside(|| on.in_force(caller.shown(), purpose))??.like(caller))
    }

    /// Notes when this node loses its leader. It never returns.
    pub(crate) async fn follow_leadership(self) {
        if let Some(on) = &self.0 {
            on.touch.follow(on.replica.leadership()).await;
        }
        std::future::pending().await
    }

    /// Notes a caller that shows no token, while that is allowed.
    pub(crate) fn note_stranger(&self, caller: &Caller) {
        let Some(on) = &self.0 else { return };
        if let Some(stranger) = caller.as_stranger(on.clock.now()) {
            on.strangers.note(stranger);
        }
    }

    /// The callers that came without a token of late.
    pub(crate) fn strangers(&self) -> Vec<Stranger> {
        self.0.as_ref().map_or_else(Vec::new, |on| on.strangers.recent(on.clock.now()))
    }

    /// Returns true for the first refusal of an address in a minute.
    pub(crate) fn is_first_refusal(&self, address: Option<IpAddr>) -> bool {
        self.0.as_ref().is_some_and(|on| on.refusals.is_first(address, on.clock.now()))
    }

    /// The keys in force. `None` without a cluster key.
    pub(crate) fn keyring(&self) -> Option<&Keyring> {
        self.0.as_ref().map(|on| &on.keyring)
    }
}

impl On {
    /// Reads the credentials of a request, and checks their signatures.
    fn shown_in(&self, headers: &HeaderMap) -> Result<Shown, UnknownCaller> {
        let Some(shown) = headers.get(AUTHORIZATION) else { return Ok(Shown::Nothing) };
        let shown = shown.to_str().ok().and_then(|shown| shown.split_once(' '));
        let shown = shown.filter(|(kind, _)| kind.eq_ignore_ascii_case("bearer"));
        let shown = shown.ok_or(UnknownCaller::Malformed)?.1.trim();
        // The guarded clock differs from that of the key holder by as much as clocks may.
        let now = UNIX_EPOCH + Duration::from_millis(u64::try_from(self.clock.now().0).unwrap_or(0));
        if let Some(key) = self.keyring.now().keys.check_statement(shown, now) {
            return key.map(Shown::Key).map_err(UnknownCaller::Statement);
        }
        if shown.split('.').count() == 3 {
            let statement = self.keyring.issuers().check(shown, self.clock.now())?;
            return Ok(self.replica.read(|state| Shown::login(&statement, state))?);
        }
        let token: Token = shown.parse().map_err(|_| UnknownCaller::Malformed)?;
        Ok(Shown::Token(token.hash().0))
    }

    /// Checks the ID token of a single sign-on (OpenID Connect Core 1.0, 3.1.3.7).
    fn shown_by(&self, SignOn { id_token, nonce, user_info }: &SignOn) -> Result<Shown, JwtError> {
        let issuers = self.keyring.issuers();
        let mut statement = issuers.check(id_token, self.clock.now())?;
        let asked = &issuers.of_sign_on().ok_or(JwtError::OtherSignOn)?.configured;
        let claims = &statement.claims;
        let is_for_us = claims.text("azp").is_none_or(|client| client == asked.audience);
        if statement.issuer != asked.name || !is_for_us || claims.text("nonce") != Some(nonce) {
            return Err(JwtError::OtherSignOn);
        }
        if let Ok(more) = serde_json::from_str(user_info) {
            statement.claims.complete(more);
        }
        self.replica.read(|state| Shown::login(&statement, state))
    }

    /// Repeats a judgement that failed for want of news: a token that only the leader knows yet, or a new key of an
    /// issuer.
    async fn patiently(&self, judge: impl Fn() -> Result<Caller, UnknownCaller>) -> Result<Caller, ApiError> {
        let mut judged = judge();
        if judged.is_ok() {
            return Ok(judged?);
        }
        let Ok(_place) = self.learning.try_acquire() else { return Ok(judged?) };
        let is_unknown = |judged: &Result<_, _>| matches!(judged, Err(UnknownCaller::Token { .. }));
        if is_unknown(&judged) && self.follows() {
            let (until, mut applied) = (Instant::now() + LEARNED_WITHIN, self.replica.applied());
            applied.mark_changed();
            while is_unknown(&judged) {
                if !matches!(timeout_at(until, applied.changed()).await, Ok(Ok(()))) {
                    self.check_has_caught_up().await?;
                    break;
                }
                judged = judge();
            }
        }
        let lacking_keys = |judged: &Result<Caller, UnknownCaller>| match judged {
            Err(UnknownCaller::Jwt(JwtError::Key { issuer } | JwtError::NotReady { issuer })) => {
                self.keyring.issuers().named(issuer)
            }
            _other => None,
        };
        if let Some(issuer) = lacking_keys(&judged) {
            issuer.fetch_keys_unless(|| lacking_keys(&judge()).is_none()).await;
            judged = judge();
        }
        Ok(judged?)
    }

    /// Fails if this node may lack a token: it is far behind, for example because it is new, or has no leader to learn from.
    async fn check_has_caught_up(&self) -> Result<(), ApiError> {
        if matches!(*self.replica.leadership().borrow(), Leadership::Follower { leader: None }) {
            self.replica.read_barrier().await?;
        }
        let raft = self.replica.status();
        let (asked, newest) = (raft.committed_index.max(1), raft.applied_index);
        if newest == 0 || newest + BEHIND_MAX < asked {
            return Err(ApiError::NodeBehind { asked, newest });
        }
        Ok(())
    }

    /// Returns true unless this node leads. The leader knows every token.
    fn follows(&self) -> bool {
        !matches!(&*self.replica.leadership().borrow(), Leadership::Leader { .. })
    }
}
