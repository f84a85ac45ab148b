//! Accounts and their tokens.

use std::sync::Arc;

use arcstr::ArcStr;

use crate::data::account::{Account, TOKENS_MAX, Token, TokenHash};
use crate::data::command::Rejection;
use crate::data::object::{Object, ObjectKind, ObjectName};
use crate::rules::{State, Step};

impl Step<'_> {
    /// Refuses a token whose account is missing or full, or whose hash is taken. Deletes the account's long-expired tokens.
    pub(crate) fn make_room_for(&mut self, token: &Token) -> Result<(), Rejection> {
        let (account, own) = (&token.account, ObjectName::Token(token.account.clone(), token.hash));
        let owner = ObjectName::Account(account.clone());
        if self.state.object(&owner).is_none() {
            return Err(Rejection::ObjectNotFound { name: owner });
        }
        if self.state.token(&token.hash).is_some_and(|known| known.account != *account) {
            return Err(Rejection::TokenTaken);
        }
        let (mut spent, mut kept) = (Vec::new(), 0);
        for object in self.state.tokens_of(account) {
            let ObjectKind::Token(other) = &object.kind else { continue };
            match other.is_spent(self.now) {
                true => spent.push(ObjectName::Token(account.clone(), other.hash)),
                false => kept += usize::from(other.hash != token.hash),
            }
        }
        if kept >= TOKENS_MAX {
            return Err(Rejection::TooManyTokens { account: account.clone() });
        }
        spent.iter().filter(|name| **name != own).for_each(|name| self.remove_object(name));
        Ok(())
    }
}

impl State {
    /// The accounts.
    pub fn accounts(&self) -> impl Iterator<Item = &Arc<Account>> {
        let kinds = self.objects_from(&ObjectName::Account("".into())).map(|object| &object.kind);
        kinds.map_while(|kind| match kind {
            ObjectKind::Account(account) => Some(account),
            _behind_the_last => None,
        })
    }

    /// An account.
    pub fn account(&self, name: &str) -> Option<&Arc<Account>> {
        match self.object(&ObjectName::Account(name.into())) {
            Some(Object { kind: ObjectKind::Account(account), .. }) => Some(account),
            Some(_) | None => None,
        }
    }

    /// The token that a caller shows, by its hash.
    pub fn token(&self, hash: &TokenHash) -> Option<&Token> {
        match &self.objects.get(self.catalog.tokens.get(hash)?)?.kind {
            ObjectKind::Token(token) => Some(token),
            _other => None,
        }
    }

    /// The tokens of an account, as objects.
    pub fn tokens_of(&self, account: &str) -> impl Iterator<Item = &Object> {
        let account = ArcStr::from(account);
        let from = ObjectName::Token(account.clone(), TokenHash::default());
        let to = ObjectName::Token(account, [u8::MAX; 32]);
        self.catalog.object_ids.range(from..=to).filter_map(|(_, id)| self.objects.get(id))
    }

    /// The tokens of all accounts.
    pub fn tokens(&self) -> impl Iterator<Item = &Token> {
        self.catalog.tokens.keys().filter_map(|hash| self.token(hash)).filter(|token| token.session.is_none())
    }
}
