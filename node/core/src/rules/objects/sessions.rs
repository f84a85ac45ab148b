//! Sessions: tokens that belong to no account, and make way for each other.
//!
//! Sessions are replicated. So a session works on every node, and logging out ends it on all of them.
//!
//! - SESSION-1: a session ends with the token or the session that began it, and expires no later.
//! - SESSION-2: a holder's new session replaces that holder's oldest one. In a full cluster, the account with the most
//!   sessions loses one. So no holder pushes out the sessions of smaller accounts.
//! - SESSION-4: a session ends when one of its accounts is deleted or gets another login. It does not come back with a
//!   new account of that name.

use std::collections::BTreeMap;

use arcstr::ArcStr;

use crate::data::account::{SESSIONS_MAX, SESSIONS_OF_HOLDER_MAX, Session, Token, TokenHash};
use crate::data::command::Rejection;
use crate::data::object::{ObjectKind, ObjectName, TOKEN_ID_BYTES};
use crate::rules::{State, Step};

impl Step<'_> {
    /// Refuses a session that cannot begin. Removes the one that makes way for it.
    pub(super) fn make_room_for_session(
        &mut self,
        token: &Token,
        session: &Session,
    ) -> Result<(), Rejection> {
        if !token.account.is_empty() || token.expires_at.is_none() {
            return Err(Rejection::Malformed { why: "a session has an end, and belongs to no account" });
        }
        if let Some(parent) = session.parent.filter(|parent| self.state.token(parent).is_none()) {
            return Err(Rejection::ObjectNotFound { name: name_of(parent) });
        }
        match self.state.token(&token.hash) {
            Some(known) if known.session.as_deref() == Some(session) => return Ok(()),
            Some(_) => return Err(Rejection::TokenTaken),
            // The caller chooses the hash, and people name a session by its first bytes.
            None if self
                .state
                .sessions()
                .any(|(other, _)| other.hash[..TOKEN_ID_BYTES] == token.hash[..TOKEN_ID_BYTES]) =>
            {
                return Err(Rejection::TokenTaken);
            }
            None => {}
        }
        self.drop_ended_sessions();
        if let Some(oldest) = self.state.making_way_for(session) {
            self.remove_object(&name_of(oldest));
        }
        Ok(())
    }

    /// Ends the sessions that an account's login has let in (SESSION-4).
    pub(super) fn end_sessions_by(&mut self, account: &ArcStr) {
        let fitted =
            |session: &Session| session.person.as_ref().is_some_and(|it| it.accounts.contains_key(account));
        let ended: Vec<_> =
            self.state.sessions().filter(|(_, it)| fitted(it)).map(|(token, _)| token.hash).collect();
        ended.into_iter().for_each(|hash| self.remove_object(&name_of(hash)));
        self.drop_ended_sessions();
    }

    /// Removes the sessions that have expired, or have lost the token that began them (SESSION-1).
    pub(super) fn drop_ended_sessions(&mut self) {
        loop {
            let has_ended = |(token, session): &(&Token, &Session)| {
                let covers = |parent: &Token| parent.expires_at.is_none_or(|at| Some(at) >= token.expires_at);
                token.is_expired(self.now)
                    || session.parent.is_some_and(|parent| !self.state.token(&parent).is_some_and(covers))
            };
            let ended: Vec<_> =
                self.state.sessions().filter(has_ended).map(|(token, _)| token.hash).collect();
            if ended.is_empty() {
                return;
            }
            ended.into_iter().for_each(|hash| self.remove_object(&name_of(hash)));
        }
    }

    /// Removes all sessions. A restore would bring back those that were ended after the snapshot.
    pub(crate) fn drop_all_sessions(&mut self) {
        let all: Vec<_> = self.state.sessions().map(|(token, _)| token.hash).collect();
        all.into_iter().for_each(|hash| self.remove_object(&name_of(hash)));
    }
}

fn name_of(session: TokenHash) -> ObjectName {
    ObjectName::Token(ArcStr::new(), session)
}

impl State {
    /// The sessions with their tokens, in order of hash. Some may have expired.
    pub fn sessions(&self) -> impl Iterator<Item = (&Token, &Session)> {
        self.tokens_of("").filter_map(|object| match &object.kind {
            ObjectKind::Token(token) => Some((token, token.session.as_deref()?)),
            _other => None,
        })
    }

    /// The session that ends because this one begins (SESSION-2).
    fn making_way_for(&self, new: &Session) -> Option<TokenHash> {
        let all: Vec<_> = self.sessions().collect();
        let is_own = |session: &Session| session.kind == new.kind && session.holder() == new.holder();
        let mut losing: Vec<_> = all.iter().copied().filter(|(_, session)| is_own(session)).collect();
        if losing.len() < SESSIONS_OF_HOLDER_MAX {
            if all.len() < SESSIONS_MAX {
                return None;
            }
            losing = largest_group(largest_group(all, |session| &session.account), Session::holder);
        }
        // The new session would end with its parent, so that one goes last.
        let tokens = losing.into_iter().map(|(token, _)| token);
        tokens.min_by_key(|token| (Some(token.hash) == new.parent, token.created_at)).map(|token| token.hash)
    }
}

/// Groups sessions by a name, and returns the largest group.
fn largest_group<'a>(
    sessions: Vec<(&'a Token, &'a Session)>,
    name: impl Fn(&Session) -> &ArcStr,
) -> Vec<(&'a Token, &'a Session)> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (token, session) in sessions {
        groups.entry(name(session)).or_default().push((token, session));
    }
    groups.into_values().max_by_key(Vec::len).unwrap_or_default()
}
