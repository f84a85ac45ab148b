//! The sessions of `AccountService`.
//!
//! - SESSION-3: no chain of calls prolongs access. Only a single sign-on begins a session that outlives the credentials
//!   of its caller, and only a node can report one.

use std::sync::Arc;

use arcstr::ArcStr;
use belfry_core::account::{Session, SessionKind, Token, TokenHash};
use belfry_core::object::{Declared, ObjectName, token_id};
use belfry_core::{Action, State, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_trust::Fingerprint;

use super::accounts::read_hash;
use crate::access::Caller;
use crate::api::audit::AUDIT;
use crate::api::encode::timestamp;
use crate::api::{Api, Freshness, pages};
use crate::errors::{ApiError, Denied};

/// Sessions on a page, at most. Each names up to 256 accounts.
const PAGE_SIZE_MAX: usize = 100;
/// Bytes of a hash that its id shows.
const ID_BYTES: usize = 6;

impl Api {
    pub(super) async fn begin_session(
        &self,
        caller: Caller,
        request: pb::CreateSessionRequest,
    ) -> Result<pb::CreateSessionResponse, ApiError> {
        let mut found = Violations::default();
        let hash = read_hash(&request.hash, &mut found);
        let hash = found.or(hash)?;
        let keyring = self.0.guard.keyring().ok_or(ApiError::NoKey)?;
        let holder = match &request.sign_on {
            None => caller,
            Some(sign_on) if caller.is_key_holder() => self.0.guard.sign_on(sign_on).await?.like(&caller),
            Some(_) => return Err(Denied::Session { why: "only nodes may send sign_on" }.into()),
        };
        let (shown, session) = session_of(&holder)?;
        let now = self.0.clock.now();
        // SESSION-3
        let limit = if request.sign_on.is_none() { shown.expires_at } else { None };
        let expires_at =
            now.plus(keyring.settings().session_for.0).min(limit.unwrap_or(UnixMillis(i64::MAX)));
        let cluster_key = match session.parent {
            // The session ends when the key of its parent is removed.
            Some(_) => shown.cluster_key,
            None => self.key_of_all(&keyring.now().keys.fingerprints()).await.to_bytes(),
        };
        let session = Arc::new(session);
        let token = Token {
            account: ArcStr::new(),
            hash,
            cluster_key,
            created_at: now,
            expires_at: Some(expires_at),
            session: Some(session.clone()),
        };
        let (permit, begun) = (holder.is_known(), encode(&token, &session));
        self.propose(
            &permit,
            now,
            None,
            Action::PutObject { declared: Declared::Token(token), expected: None },
        )
        .await?;
        let (pb::Session { id, subject, person, .. }, kind) = (&begun, begun.kind().as_str_name());
        tracing::debug!(target: AUDIT, session = id, kind, account = %session.account, subject, person, "logged in");
        let cluster_key = Fingerprint::from_bytes(cluster_key).to_string();
        Ok(pb::CreateSessionResponse { session: Some(begun), cluster_key })
    }

    pub(super) async fn sessions(
        &self,
        caller: &Caller,
        request: pb::ListSessionsRequest,
        freshness: Freshness,
    ) -> Result<pb::ListSessionsResponse, ApiError> {
        let mut found = Violations::default();
        let size = pages::size(request.page_size, PAGE_SIZE_MAX, &mut found);
        found.check()?;
        let from = match request.page_token.as_str() {
            "" => TokenHash::default(),
            id => first_hash_of(id).ok_or_else(pages::foreign)?,
        };
        self.barrier(&caller.administers()?, freshness).await?;
        let now = self.0.clock.now();
        // Read one more than asked for: it is the beginning of the next page.
        let mut sessions: Vec<_> = self.0.replica.read(|state| {
            let shown = state.sessions().filter(|(token, _)| token.hash >= from && !token.is_expired(now));
            shown.take(size + 1).map(|(token, session)| encode(token, session)).collect()
        });
        let next_page_token = sessions.drain(size.min(sessions.len())..).next().unwrap_or_default().id;
        Ok(pb::ListSessionsResponse { sessions, next_page_token })
    }

    pub(super) async fn withdraw_session(&self, caller: &Caller, id: &str) -> Result<(), ApiError> {
        let Some(from) = first_hash_of(id) else {
            let mut found = Violations::default();
            found.add("session_id", "must be 12 hexadecimal digits, as `belfry session list` shows them");
            return Err(found.into());
        };
        let is_meant = |token: &&Token| token.hash[..ID_BYTES] == from[..ID_BYTES];
        let (permit, hash) = match caller.token().filter(is_meant) {
            Some(own) => (caller.is_known(), own.session.as_ref().map(|_| own.hash)),
            None => {
                let permit = caller.administers()?;
                self.barrier(&permit, Freshness::Linearizable).await?;
                let find =
                    |state: &State| Some(state.sessions().map(|(token, _)| token).find(is_meant)?.hash);
                (permit, self.0.replica.read(find))
            }
        };
        let hash = hash.ok_or_else(|| ApiError::TokenNotFound { id: id.to_owned() })?;
        let action = Action::DeleteObject { name: ObjectName::Token(ArcStr::new(), hash), expected: None };
        self.propose(&permit, self.0.clock.now(), None, action).await.map(drop)
    }
}

/// The session that a caller may begin, with the token that the caller shows.
fn session_of(caller: &Caller) -> Result<(&Token, Session), Denied> {
    let Some((shown, account)) = caller.token().zip(caller.account()) else {
        return Err(Denied::Session { why: "it has no account; use a token from `belfry account token`" });
    };
    let kind = match caller.session().map(|session| session.kind) {
        None => SessionKind::Browser,
        Some(SessionKind::Browser) => SessionKind::CommandLine,
        Some(SessionKind::CommandLine) => {
            let why = "its token is for `belfry login`; log in to the dashboard as you did to get it";
            return Err(Denied::Session { why });
        }
    };
    // A JSON Web Token is not stored.
    let parent = (caller.person().is_none() || caller.session().is_some()).then_some(shown.hash);
    Ok((shown, Session { kind, parent, account: account.name.clone(), person: caller.person().cloned() }))
}

/// The lowest hash with an id. `None` if the text is not an id.
fn first_hash_of(id: &str) -> Option<TokenHash> {
    let mut hash = TokenHash::default();
    hash[..ID_BYTES].copy_from_slice(&u64::from_str_radix(id, 16).ok()?.to_be_bytes()[8 - ID_BYTES..]);
    (token_id(&hash) == id).then_some(hash)
}

fn encode(token: &Token, session: &Session) -> pb::Session {
    let person = session.person.as_deref();
    pb::Session {
        id: token_id(&token.hash),
        kind: encode_kind(session.kind).into(),
        accounts: match person {
            Some(person) => person.accounts.keys().map(ToString::to_string).collect(),
            None => vec![session.account.to_string()],
        },
        subject: person.map(|person| person.subject.to_string()).unwrap_or_default(),
        person: person.map(|person| person.name.to_string()).unwrap_or_default(),
        create_time: Some(timestamp(token.created_at)),
        expire_time: token.expires_at.map(timestamp),
    }
}

pub(super) fn encode_kind(kind: SessionKind) -> pb::session::Kind {
    match kind {
        SessionKind::Browser => pb::session::Kind::Browser,
        SessionKind::CommandLine => pb::session::Kind::CommandLine,
    }
}
