//! Services for calendars, channels, pools, namespaces and backfills.
//!
//! Calendars, pools and namespaces are small documents that are written whole. This module has the code that
//! the three share: reading, proposing and listing them.

mod accounts;
mod backfills;
mod calendars;
mod channels;
mod namespaces;
mod pools;
mod sessions;

use belfry_core::account::Right;
use belfry_core::command::RequestKey;
use belfry_core::object::{Declared, Object, ObjectKind, ObjectName};
use belfry_core::{Action, Outcome, Rejection, Revision, State};
use belfry_schedule::Violations;

use super::pages::{self, Place};
use super::propose::{ANY_ETAG, revision};
use super::{Api, Freshness};
use crate::access::{Caller, Permit};
use crate::errors::ApiError;

/// Limit on repetitions after concurrent changes.
const RACES_MAX: u32 = 10;

/// A request to write a document.
struct Putting {
    permit: Permit,
    declared: Declared,
    expected: Expected,
    request: Option<RequestKey>,
    validate_only: bool,
}

/// The version that a write replaces.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Expected {
    /// Any version, or none.
    Anything,
    /// Any version of a document that exists.
    Existing,
    Only(Revision),
}

impl Expected {
    fn read(field: &str, etag: &str, found: &mut Violations) -> Self {
        let open = if etag == ANY_ETAG { Self::Existing } else { Self::Anything };
        revision(field, etag, found).map_or(open, Self::Only)
    }
}

/// A request to delete a document.
struct Deletion {
    /// `None` if the name in the request is wrong.
    name: Option<ObjectName>,
    request: Option<RequestKey>,
    etag: String,
    allow_missing: bool,
    validate_only: bool,
}

/// A request for a page of documents.
struct Listing<'a> {
    permit: Permit,
    list: String,
    page_size: i32,
    page_token: &'a str,
    first: ObjectName,
}

/// The place of a document in a list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Listed {
    Yes,
    /// The caller may not read it.
    No,
    /// It lies behind the end of the list.
    End,
}

impl From<bool> for Listed {
    fn from(is_inside: bool) -> Self {
        if is_inside { Self::Yes } else { Self::End }
    }
}

impl Api {
    /// Writes a document, and returns it. With `validate_only` it has no revision.
    async fn put(&self, putting: Putting) -> Result<Object, ApiError> {
        if putting.expected != Expected::Existing {
            let expected =
                if let Expected::Only(revision) = putting.expected { Some(revision) } else { None };
            return self.put_once(&putting, expected).await;
        }
        let (name, mut races) = (putting.declared.name(), 0);
        loop {
            self.barrier(&putting.permit, Freshness::Linearizable).await?;
            let stored = self.0.replica.read(|state| state.object(&name).map(|it| it.revision));
            let stored = stored.ok_or_else(|| Rejection::ObjectNotFound { name: name.clone() })?;
            // Expect the version that was read, so that a concurrent deletion is not undone.
            match self.put_once(&putting, Some(stored)).await {
                Err(ApiError::Rejected(
                    Rejection::ObjectRevisionMismatch { .. } | Rejection::ObjectNotFound { .. },
                )) if races < RACES_MAX => races += 1,
                put => return put,
            }
        }
    }

    async fn put_once(&self, putting: &Putting, expected: Option<Revision>) -> Result<Object, ApiError> {
        let Putting { permit, declared, request, validate_only, .. } = putting;
        if *validate_only {
            self.barrier(permit, Freshness::Linearizable).await?;
            let name = declared.name();
            let current = self.0.replica.read(|state| state.object(&name).map(|object| object.revision));
            check_expected(name, current, expected)?;
            let (id, revision) = Default::default();
            return Ok(Object {
                id,
                revision,
                updated_at: self.0.clock.now(),
                closed: None,
                kind: declared.clone().into(),
            });
        }
        let action = || Action::PutObject { declared: declared.clone(), expected };
        object_of(self.propose_patiently(permit, request.clone(), action).await?)
    }

    /// Reads a document.
    async fn object(
        &self,
        permit: &Permit,
        name: ObjectName,
        freshness: Freshness,
    ) -> Result<Object, ApiError> {
        self.barrier(permit, freshness).await?;
        let found = self.0.replica.read(|state| state.object(&name).cloned());
        found.ok_or_else(|| Rejection::ObjectNotFound { name }.into())
    }

    /// Reads a page of documents in order of name. Returns it with the token of the next page.
    async fn objects<P: Into<Listed>>(
        &self,
        listing: Listing<'_>,
        freshness: Freshness,
        listed: impl Fn(&ObjectName) -> P,
    ) -> Result<(Vec<Object>, String), ApiError> {
        let mut found = Violations::default();
        let size = pages::size(listing.page_size, self.0.limits.page_size_max, &mut found);
        let place = pages::place(&listing.list, listing.page_token, &mut found);
        found.check()?;
        let from = match place {
            Some(Place::Object(name)) => name,
            Some(
                Place::Schedule(_)
                | Place::Row(..)
                | Place::Run(_)
                | Place::Report { .. }
                | Place::Change(_)
                | Place::Repair(..)
                | Place::Started(..),
            )
            | None => listing.first,
        };
        self.barrier(&listing.permit, freshness).await?;
        // Read one more than asked for: it is the beginning of the next page.
        let mut objects: Vec<_> = self.0.replica.read(|state| {
            let objects = state.objects_from(&from);
            let places = objects
                .map(|object| (object, object.kind.name().map_or(Listed::End, |name| listed(&name).into())));
            let inside = places.take_while(|(_, place)| *place != Listed::End);
            let shown = inside.filter(|(_, place)| *place == Listed::Yes);
            shown.take(size + 1).map(|(object, _)| object.clone()).collect()
        });
        let next = (objects.len() > size).then(|| objects.remove(size)).and_then(|next| next.kind.name());
        let token = next.map_or_else(String::new, |name| pages::token(&listing.list, &Place::Object(name)));
        Ok((objects, token))
    }

    /// Deletes a document. A missing one is an error unless `allow_missing` is set.
    async fn delete_object(
        &self,
        caller: &Caller,
        deletion: Deletion,
        mut found: Violations,
    ) -> Result<(), ApiError> {
        let Deletion { name, request: request_key, etag, allow_missing, validate_only } = deletion;
        let expected = revision("etag", &etag, &mut found);
        let name = found.or(name)?;
        let permit = match &name {
            ObjectName::Calendar(key) | ObjectName::Channel(key) => {
                caller.may(Right::Edit, &key.namespace)?
            }
            _of_the_cluster => caller.administers()?,
        };
        let mut expected = expected;
        if matches!(name, ObjectName::Pool(_) | ObjectName::Namespace(_)) {
            self.barrier(&permit, Freshness::Linearizable).await?;
            let read = self.0.replica.read(|state| state.object(&name).map(opens_no_pool).transpose())?;
            expected = expected.or(read);
        }
        let deleted = if validate_only {
            self.barrier(&permit, Freshness::Linearizable).await?;
            let deletable = |state: &State| state.deletable(&name, expected).map(drop);
            self.0.replica.read(deletable).map_err(ApiError::from)
        } else {
            let action = Action::DeleteObject { name, expected };
            self.propose(&permit, self.0.clock.now(), request_key, action).await.map(drop)
        };
        match deleted {
            Err(ApiError::Rejected(Rejection::ObjectNotFound { .. })) if allow_missing => Ok(()),
            other => other,
        }
    }
}

/// Refuses the deletion of a document that keeps runs out of a pool. Gives the revision that it has checked.
fn opens_no_pool(object: &Object) -> Result<Revision, ApiError> {
    match &object.kind {
        ObjectKind::Pool(pool) if pool.paused.is_some() => {
            Err(ApiError::PoolPaused { pool: pool.name.to_string() })
        }
        ObjectKind::Namespace(namespace) if !namespace.pools.is_empty() => {
            Err(ApiError::NamespaceHasPools { namespace: namespace.name.to_string() })
        }
        _others => Ok(object.revision),
    }
}

fn object_of(outcome: Outcome) -> Result<Object, ApiError> {
    match outcome {
        Outcome::Object(object) => Ok(*object),
        _other => Err(ApiError::WrongOutcome),
    }
}

/// Checks an etag as a proposal would.
fn check_expected(
    name: ObjectName,
    current: Option<Revision>,
    expected: Option<Revision>,
) -> Result<(), ApiError> {
    match (current, expected) {
        (_, None) => Ok(()),
        (Some(current), Some(expected)) if current == expected => Ok(()),
        (Some(current), Some(_)) => Err(Rejection::ObjectRevisionMismatch { name, current }.into()),
        (None, Some(_)) => Err(Rejection::ObjectNotFound { name }.into()),
    }
}

/// Returns the etag of an object. It is empty for one that was only validated.
fn etag(object: &Object) -> String {
    if object.revision == Revision::default() { String::new() } else { object.revision.to_string() }
}
