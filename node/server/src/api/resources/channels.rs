//! `ChannelService`.
//!
//! - CHANNEL-2: only administrators put, test or delete a channel that has `cluster` or `all_namespaces`, before or after
//!   the change. A change names the revision that it was judged by, so the channel cannot get the mark in between.
//! - CHANNEL-3: `all_namespaces` never changes. Otherwise editors would inherit the waiting messages of other namespaces, or a
//!   hidden address that an editor has chosen would get them.

use std::sync::Arc;

use belfry_core::account::Right;
use belfry_core::command::RequestKey;
use belfry_core::object::{Declared, Object, ObjectName};
use belfry_core::{Rejection, Revision, ScheduleKey, State};
use belfry_proto::v1 as pb;
use belfry_proto::v1::channel_service_server::ChannelService;
use belfry_schedule::Violations;
use belfry_trust::ClusterKeys;
use tonic::{Request, Response, Status};

use super::{Deletion, Expected, Listing, Putting, RACES_MAX, check_expected, etag};
use crate::access::{Caller, Permit};
use crate::api::encode::timestamp;
use crate::api::older_clients::{check_level, protect};
use crate::api::propose::request_key;
use crate::api::{Api, Freshness};
use crate::errors::ApiError;
use crate::{channels, names, notify};

#[tonic::async_trait]
impl ChannelService for Api {
    async fn put_channel(
        &self,
        request: Request<pb::PutChannelRequest>,
    ) -> Result<Response<pb::Channel>, Status> {
        let caller = Caller::of(&request);
        let mut request = request.into_inner();
        let mut found = Violations::default();
        let given = request.channel.clone().unwrap_or_default();
        request.channel.iter_mut().for_each(channels::hide);
        let change = Change {
            request: request_key(&mut request, &caller, &mut found),
            expected: Expected::read("channel.etag", &given.etag, &mut found),
        };
        let key = found.take("channel.name", names::parse_channel(&given.name, self.name_max()));
        let given = belfry_schedule::read_channel(given, &self.0.limits.of_declarations(), &mut found);
        let key = found.or(key).map_err(ApiError::from)?;
        let mut races = 0;
        loop {
            match self.store_channel(&caller, &key, &given, &change, request.validate_only).await {
                Err(ApiError::Rejected(
                    Rejection::ObjectRevisionMismatch { .. } | Rejection::ObjectNotFound { .. },
                )) if !matches!(change.expected, Expected::Only(_)) && races < RACES_MAX => races += 1,
                put => return Ok(Response::new(self.encode_channel(&caller, &put?)?)),
            }
        }
    }

    async fn get_channel(
        &self,
        request: Request<pb::GetChannelRequest>,
    ) -> Result<Response<pb::Channel>, Status> {
        let (freshness, caller) = (Freshness::of(&request), Caller::of(&request));
        let key = self.channel_key(&request.get_ref().name)?;
        let permit = caller.may(Right::View, &key.namespace).map_err(ApiError::from)?;
        let object = self.object(&permit, ObjectName::Channel(key), freshness).await?;
        Ok(Response::new(self.encode_channel(&caller, &object)?))
    }

    async fn list_channels(
        &self,
        request: Request<pb::ListChannelsRequest>,
    ) -> Result<Response<pb::ListChannelsResponse>, Status> {
        let (freshness, caller) = (Freshness::of(&request), Caller::of(&request));
        let request = request.into_inner();
        let mut found = Violations::default();
        let namespace = found.take("parent", names::parse_namespaces(&request.parent, self.name_max()));
        let namespace = found.or(namespace).map_err(ApiError::from)?;
        let listing = Listing {
            permit: caller.may_on(Right::View, namespace).map_err(ApiError::from)?,
            list: format!("ListChannels {}", request.parent),
            page_size: if request.page_size == 0 {
                PAGE_SIZE_MAX
            } else {
                request.page_size.min(PAGE_SIZE_MAX)
            },
            page_token: &request.page_token,
            first: ObjectName::Channel(ScheduleKey::new(namespace.unwrap_or_default(), "")),
        };
        let inside = |name: &ObjectName| matches!(name, ObjectName::Channel(key) if namespace.is_none_or(|it| key.namespace == it));
        let (objects, next_page_token) = self.objects(listing, freshness, inside).await?;
        let channels = objects.iter().map(|it| self.encode_channel(&caller, it)).collect::<Result<_, _>>()?;
        Ok(Response::new(pb::ListChannelsResponse { channels, next_page_token }))
    }

    async fn delete_channel(
        &self,
        request: Request<pb::DeleteChannelRequest>,
    ) -> Result<Response<()>, Status> {
        let caller = Caller::of(&request);
        let mut request = request.into_inner();
        let mut found = Violations::default();
        let change = Change {
            request: request_key(&mut request, &caller, &mut found),
            expected: Expected::read("etag", &request.etag, &mut found),
        };
        let key = found.take("name", names::parse_channel(&request.name, self.name_max()));
        let key = found.or(key).map_err(ApiError::from)?;
        let stored = match self.judge_channel(&caller, &key, &change).await {
            Err(ApiError::Rejected(Rejection::ObjectNotFound { .. })) => None,
            judged => judged?.1,
        };
        let deletion = Deletion {
            name: Some(ObjectName::Channel(key)),
            request: change.request,
            etag: revision_of(stored.as_ref()).to_string(),
            allow_missing: request.allow_missing,
            validate_only: request.validate_only,
        };
        Ok(Response::new(self.delete_object(&caller, deletion, Violations::default()).await?))
    }

    async fn test_channel(
        &self,
        request: Request<pb::TestChannelRequest>,
    ) -> Result<Response<pb::TestChannelResponse>, Status> {
        let caller = Caller::of(&request);
        let key = self.channel_key(&request.get_ref().name)?;
        let (_, stored) = self
            .judge_channel(&caller, &key, &Change { request: None, expected: Expected::Existing })
            .await?;
        let channel = stored.as_ref().and_then(Object::channel).ok_or(ApiError::WrongOutcome)?;
        self.record(&caller, "TestChannel", names::channel_name(&key)).await;
        Ok(Response::new(match self.with_keys(|keys| channels::opened(channel, keys)) {
            Ok(opened) => self.0.notifier.test(&opened).await,
            Err(unopened) => pb::TestChannelResponse { delivered: false, answer: unopened.to_string() },
        }))
    }
}

/// Channels on one page. With full memories they stay below the 4 MiB that clients accept.
const PAGE_SIZE_MAX: i32 = 25;

/// The request id and the etag of a call.
struct Change {
    request: Option<RequestKey>,
    expected: Expected,
}

impl Api {
    fn channel_key(&self, name: &str) -> Result<ScheduleKey, ApiError> {
        let mut found = Violations::default();
        let key = found.take("name", names::parse_channel(name, self.name_max()));
        Ok(found.or(key)?)
    }

    /// Judges the change of a channel (CHANNEL-2), and returns the channel that it judged by.
    async fn judge_channel(
        &self,
        caller: &Caller,
        key: &ScheduleKey,
        change: &Change,
    ) -> Result<(Permit, Option<Object>), ApiError> {
        let permit = caller.may(Right::Edit, &key.namespace)?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        let name = ObjectName::Channel(key.clone());
        let is_repeated =
            |state: &State| change.request.as_ref().is_some_and(|it| state.has_answered(&it.id));
        let (stored, is_repeated) =
            self.0.replica.read(|state| (state.object(&name).cloned(), is_repeated(state)));
        let is_of_cluster = stored
            .as_ref()
            .and_then(Object::channel)
            .is_some_and(|it| channels::covers_cluster(&channels::shown(it)));
        let permit = if is_of_cluster { caller.administers()? } else { permit };
        let expected = match change.expected {
            // A repeated request gets its first answer, though its etag is stale by now (API-2).
            _ if is_repeated => None,
            Expected::Anything => None,
            Expected::Existing => Some(revision_of(stored.as_ref())),
            Expected::Only(revision) => Some(revision),
        };
        check_expected(name, stored.as_ref().map(|it| it.revision), expected)?;
        Ok((permit, stored))
    }

    async fn store_channel(
        &self,
        caller: &Caller,
        key: &ScheduleKey,
        given: &pb::Channel,
        change: &Change,
        validate_only: bool,
    ) -> Result<Object, ApiError> {
        let (permit, stored) = self.judge_channel(caller, key, change).await?;
        let given = &self.compatible_channel(&permit, given, stored.as_ref())?;
        let permit = if channels::covers_cluster(given) { caller.administers()? } else { permit };
        let channel = self.with_keys(|keys| {
            let stored = stored.as_ref().and_then(Object::channel).map(Arc::as_ref);
            let channel = channels::declare(key.clone(), given.clone(), stored, keys)?;
            let mut found = Violations::default();
            if stored.is_some_and(|it| channels::shown(it).all_namespaces != given.all_namespaces) {
                // CHANNEL-3.
                found.add(
                    "channel.all_namespaces",
                    "cannot be changed: delete the channel, and create it again",
                );
            }
            if let Some(why) = belfry_schedule::ignores_reminders(given)
                && stored.map(channels::shown).is_none_or(|it| {
                    it.remind != given.remind || belfry_schedule::ignores_reminders(&it).is_none()
                })
            {
                found.add("channel.remind", why);
            }
            channels::opened(&channel, keys)
                .iter()
                .for_each(|opened| self.0.notifier.check(opened, &mut found));
            found.or(Some(channel))
        })?;
        let (declared, expected) = match validate_only {
            true => (self.0.replica.read(|state| state.channel_after_put(&channel))?, Expected::Anything),
            false => (Arc::new(channel), Expected::Only(revision_of(stored.as_ref()))),
        };
        let (declared, request) = (Declared::Channel(declared), change.request.clone());
        self.put(Putting { permit, declared, expected, request, validate_only }).await
    }

    /// Refuses a setting that a member does not understand yet, and keeps those that the sender cannot know (SENDER-1).
    fn compatible_channel(
        &self,
        permit: &Permit,
        given: &pb::Channel,
        stored: Option<&Object>,
    ) -> Result<pb::Channel, ApiError> {
        check_level("Channel", given, self.0.replica.read(State::feature_level))?;
        let Some(stored) = stored.and_then(Object::channel) else { return Ok(given.clone()) };
        protect(permit.level(), "Channel", &channels::shown(stored), given.clone(), &[])
    }

    fn encode_channel(&self, caller: &Caller, object: &Object) -> Result<pb::Channel, ApiError> {
        let channel = object.channel().ok_or(ApiError::WrongOutcome)?;
        let (shown, mut status) = (channels::shown(channel), notify::status(&channel.memory));
        if channels::covers_cluster(&shown) && caller.administers().is_err() {
            status.incidents.clear();
        }
        if let Err(unopened) = self.with_keys(|keys| channels::opened(channel, keys)) {
            status.last_error = unopened.to_string();
        }
        let update_time = Some(timestamp(object.updated_at));
        Ok(pb::Channel { etag: etag(object), status: Some(status), update_time, ..shown })
    }

    fn with_keys<T>(&self, work: impl FnOnce(Option<&ClusterKeys>) -> T) -> T {
        work(self.0.guard.keyring().map(|keyring| keyring.now()).as_deref().map(|now| &now.keys))
    }
}

/// The revision that a change expects. 0 expects that there is no channel.
fn revision_of(stored: Option<&Object>) -> Revision {
    stored.map_or_else(Revision::default, |stored| stored.revision)
}
