//! Objects are declared, replaced and deleted.

use crate::data::command::{Effect, Outcome, Rejection};
use crate::data::ids::Revision;
use crate::data::object::{Closed, Declared, Object, ObjectKind, ObjectName};
use crate::data::stored::{BlockId, RestoreError};
use crate::rules::state::Sign;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Makes an object or replaces it.
    pub(crate) fn put_object(
        &mut self,
        declared: Declared,
        expected: Option<Revision>,
    ) -> Result<Outcome, Rejection> {
        let name = declared.name();
        let found = self.state.object(&name);
        let (declared, expected) = match declared {
            Declared::Channel(given) => (
                Declared::Channel(self.state.channel_after_put(&given)?),
                expected.filter(|expected| found.is_some() || *expected != Revision::default()),
            ),
            other => (other, expected),
        };
        check_revision(&name, found, expected)?;
        if let Declared::Token(token) = &declared {
            match token.session.as_deref() {
                Some(session) => self.make_room_for_session(token, session)?,
                None => self.make_room_for(token)?,
            }
        }
        let closed = self.closed_after(&declared);
        self.replace_object(declared, closed)
    }

    /// Stores an object that has passed the checks of its kind.
    pub(crate) fn replace_object(
        &mut self,
        declared: Declared,
        closed: Option<Closed>,
    ) -> Result<Outcome, Rejection> {
        let name = declared.name();
        let current = self.state.catalog.object_ids.get(&name).copied();
        let found = self.state.object(&name);
        let kind = ObjectKind::from(declared);
        if let Some(found) = found
            && found.kind == kind
        {
            return Ok(Outcome::Object(Box::new(found.clone())));
        }
        if let ObjectName::Calendar(key) = &name {
            // Instants that have come follow the calendar as it was: they need their rows first.
            let users = self.state.catalog.calendar_users.get(key).into_iter().flatten();
            for user in users {
                self.caught_up(*user)?;
            }
        }
        let id = current.unwrap_or_else(|| self.state.next_object_id());
        let object = Object { id, revision: self.revision(), updated_at: self.now, closed, kind };
        self.state.touch(BlockId::of_object(id));
        self.effects.extend(Effect::limit(&name));
        if let ObjectKind::Token(token) = &object.kind {
            self.state.catalog.tokens.insert(token.hash, id);
        }
        if let Some(former) = self.state.objects.insert(id, object.clone()) {
            self.state.usage.object(Sign::Minus, &former.kind, &self.state.slots);
            if let (ObjectKind::Account(former), ObjectKind::Account(new)) = (&former.kind, &object.kind)
                && former.login != new.login
            {
                self.end_sessions_by(&new.name);
            }
        }
        self.state.usage.object(Sign::Plus, &object.kind, &self.state.slots);
        if let ObjectName::Calendar(key) = &name {
            let users: Vec<_> = self.state.users_of_calendar(key).collect();
            users.into_iter().for_each(|user| self.state.set_outdated(user, true));
        }
        self.state.catalog.object_ids.insert(name, id);
        if matches!(object.kind, ObjectKind::Token(_)) {
            self.drop_ended_sessions();
        }
        Ok(Outcome::Object(Box::new(object)))
    }

    /// Removes an object that nothing refers to.
    pub(crate) fn delete_object(
        &mut self,
        name: ObjectName,
        expected: Option<Revision>,
    ) -> Result<Outcome, Rejection> {
        let object = self.state.deletable(&name, expected)?.clone();
        if let ObjectName::Account(account) = &name {
            // Another account of this name must not get them.
            let tokens: Vec<_> =
                self.state.tokens_of(account).filter_map(|token| token.kind.name()).collect();
            tokens.iter().for_each(|token| self.remove_object(token));
            self.end_sessions_by(account);
        }
        self.remove_object(&name);
        if matches!(name, ObjectName::Account(_) | ObjectName::Token(..)) {
            self.drop_ended_sessions();
        }
        Ok(Outcome::Object(Box::new(object)))
    }

    pub(crate) fn remove_object(&mut self, name: &ObjectName) {
        let Some(id) = self.state.catalog.object_ids.remove(name) else { return };
        if let Some(former) = self.state.objects.remove(&id) {
            self.state.usage.object(Sign::Minus, &former.kind, &self.state.slots);
        }
        if let ObjectName::Token(_, hash) = name {
            self.state.catalog.tokens.remove(hash);
        }
        if let ObjectName::Archive(key) = name {
            self.state.unindex_archive(key, id);
        }
        self.effects.extend(Effect::limit(name));
        self.state.touch(BlockId::of_object(id));
    }

    /// Stores an object of a kind that this folder has no rules for.
    pub(crate) fn store_object(&mut self, name: ObjectName, kind: ObjectKind) -> Object {
        let id =
            self.state.catalog.object_ids.get(&name).copied().unwrap_or_else(|| self.state.next_object_id());
        let object = Object { id, revision: self.revision(), updated_at: self.now, closed: None, kind };
        self.state.touch(BlockId::of_object(id));
        self.state.catalog.object_ids.insert(name, id);
        self.state.usage.object(Sign::Plus, &object.kind, &self.state.slots);
        if let Some(former) = self.state.objects.insert(id, object.clone()) {
            self.state.usage.object(Sign::Minus, &former.kind, &self.state.slots);
        }
        object
    }
}

impl State {
    /// The object of a name, if it may be deleted.
    pub fn deletable(&self, name: &ObjectName, expected: Option<Revision>) -> Result<&Object, Rejection> {
        let found = self.object(name).ok_or_else(|| Rejection::ObjectNotFound { name: name.clone() })?;
        check_revision(name, Some(found), expected)?;
        if let ObjectName::Calendar(key) = name
            && let Some(user) = self.catalog.calendar_users.get(key).and_then(|users| users.first())
        {
            let by = self.slots[user].schedule.key.clone();
            return Err(Rejection::ObjectInUse { name: name.clone(), by });
        }
        Ok(found)
    }

    // ---- readers

    /// The object of a name.
    pub fn object(&self, name: &ObjectName) -> Option<&Object> {
        self.catalog.object_ids.get(name).and_then(|id| self.objects.get(id))
    }

    /// Objects in order of name, from `from` on.
    pub fn objects_from<'a>(&'a self, from: &ObjectName) -> impl Iterator<Item = &'a Object> + use<'a> {
        self.catalog.object_ids.range(from.clone()..).filter_map(|(_, id)| self.objects.get(id))
    }

    pub(crate) fn restore_object(&mut self, object: Object) -> Result<(), RestoreError> {
        let id = object.id;
        let twice = RestoreError::Twice { what: "object", id: id.0 };
        if let ObjectKind::Backfill(backfill) = &object.kind {
            self.index_backfill(backfill);
        }
        if let ObjectKind::Token(token) = &object.kind {
            self.catalog.tokens.insert(token.hash, id);
        }
        if let Some(archive) = object.archive() {
            self.index_archive(&archive.key, id);
        }
        if let Some(name) = object.kind.name()
            && self.catalog.object_ids.insert(name, id).is_some()
        {
            return Err(twice);
        }
        if self.objects.insert(id, object).is_some() { Err(twice) } else { Ok(()) }
    }
}

pub(crate) fn check_revision(
    name: &ObjectName,
    found: Option<&Object>,
    expected: Option<Revision>,
) -> Result<(), Rejection> {
    match (found, expected) {
        (_, None) => Ok(()),
        (None, Some(_)) => Err(Rejection::ObjectNotFound { name: name.clone() }),
        (Some(found), Some(expected)) if found.revision == expected => Ok(()),
        (Some(found), Some(_)) => {
            Err(Rejection::ObjectRevisionMismatch { name: name.clone(), current: found.revision })
        }
    }
}
