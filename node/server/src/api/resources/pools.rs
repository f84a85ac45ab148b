//! `PoolService`.

use arcstr::ArcStr;
use belfry_core::Rejection;
use belfry_core::command::RequestKey;
use belfry_core::object::{Declared, Object, ObjectKind, ObjectName, Pool, Rate};
use belfry_core::run::Verdict;
use belfry_proto::v1 as pb;
use belfry_proto::v1::pool_service_server::PoolService;
use belfry_schedule::{Violations, span};
use tonic::{Request, Response, Status};

use super::{Deletion, Expected, Listing, Putting, RACES_MAX, etag};
use crate::access::{Caller, Permit};
use crate::api::encode::{duration, timestamp, verdict};
use crate::api::propose::request_key;
use crate::api::{Api, Freshness};
use crate::errors::ApiError;
use crate::names;

#[tonic::async_trait]
impl PoolService for Api {
    async fn put_pool(&self, request: Request<pb::PutPoolRequest>) -> Result<Response<pb::Pool>, Status> {
        let caller = Caller::of(&request);
        let mut request = request.into_inner();
        let mut found = Violations::default();
        let request_key = request_key(&mut request, &caller, &mut found);
        let validate_only = request.validate_only;
        let given = request.pool.unwrap_or_default();
        let expected = Expected::read("pool.etag", &given.etag, &mut found);
        let declared = self.read_pool(&caller, given, &mut found);
        let given = found.or(declared).map_err(ApiError::from)?;
        let permit = caller.administers().map_err(ApiError::from)?;
        let name = given.name.clone();
        let keep_pause = |stored: Option<&Pool>| match stored.and_then(|it| it.paused.as_ref()) {
            // This caller has read the pause, and means to end it.
            Some(_) if given.paused.is_none() && matches!(expected, Expected::Only(_)) => {
                Err(ApiError::PoolPaused { pool: name.to_string() })
            }
            pause => Ok(Pool { paused: given.paused.clone().or_else(|| pause.cloned()), ..given.clone() }),
        };
        let change = PoolChange { permit, name: name.clone(), expected, request: request_key, validate_only };
        Ok(Response::new(self.encode_pool(&caller, &self.change_pool(change, keep_pause).await?)?))
    }

    async fn resume_pool(
        &self,
        request: Request<pb::ResumePoolRequest>,
    ) -> Result<Response<pb::Pool>, Status> {
        let caller = Caller::of(&request);
        let mut request = request.into_inner();
        let mut found = Violations::default();
        let request_key = request_key(&mut request, &caller, &mut found);
        let expected = Expected::read("etag", &request.etag, &mut found);
        let name = found.take("name", names::parse_pool(&request.name, self.name_max()));
        let name = ArcStr::from(found.or(name).map_err(ApiError::from)?);
        let permit = caller.administers().map_err(ApiError::from)?;
        let resume = |stored: Option<&Pool>| match stored {
            Some(stored) => Ok(Pool { paused: None, ..stored.clone() }),
            None => Err(Rejection::ObjectNotFound { name: ObjectName::Pool(name.clone()) }.into()),
        };
        let validate_only = request.validate_only;
        let change = PoolChange { permit, name: name.clone(), expected, request: request_key, validate_only };
        Ok(Response::new(self.encode_pool(&caller, &self.change_pool(change, resume).await?)?))
    }

    async fn get_pool(&self, request: Request<pb::GetPoolRequest>) -> Result<Response<pb::Pool>, Status> {
        let (freshness, caller) = (Freshness::of(&request), Caller::of(&request));
        let mut found = Violations::default();
        let name = self.pool_name("name", &request.into_inner().name, &mut found);
        let name = found.or(name).map_err(ApiError::from)?;
        let object = self.object(&caller.is_known(), name, freshness).await?;
        Ok(Response::new(self.encode_pool(&caller, &object)?))
    }

    async fn list_pools(
        &self,
        request: Request<pb::ListPoolsRequest>,
    ) -> Result<Response<pb::ListPoolsResponse>, Status> {
        let (freshness, caller) = (Freshness::of(&request), Caller::of(&request));
        let request = request.into_inner();
        let listing = Listing {
            permit: caller.is_known(),
            list: "ListPools".to_owned(),
            page_size: request.page_size,
            page_token: &request.page_token,
            first: ObjectName::Pool("".into()),
        };
        let inside = |name: &ObjectName| matches!(name, ObjectName::Pool(_));
        let (objects, next_page_token) = self.objects(listing, freshness, inside).await?;
        let pools =
            objects.iter().map(|object| self.encode_pool(&caller, object)).collect::<Result<_, _>>()?;
        Ok(Response::new(pb::ListPoolsResponse { pools, next_page_token }))
    }

    async fn delete_pool(&self, request: Request<pb::DeletePoolRequest>) -> Result<Response<()>, Status> {
        let caller = Caller::of(&request);
        let mut request = request.into_inner();
        let mut found = Violations::default();
        let request_key = request_key(&mut request, &caller, &mut found);
        let name = self.pool_name("name", &request.name, &mut found);
        let pb::DeletePoolRequest { etag, allow_missing, validate_only, .. } = request;
        let deletion = Deletion { name, request: request_key, etag, allow_missing, validate_only };
        self.delete_object(&caller, deletion, found).await?;
        Ok(Response::new(()))
    }
}

/// A request to change a pool.
struct PoolChange {
    permit: Permit,
    name: ArcStr,
    expected: Expected,
    request: Option<RequestKey>,
    validate_only: bool,
}

impl Api {
    /// Replaces a pool by an edit of the stored one. Without an etag, it begins again if another change comes in between.
    async fn change_pool(
        &self,
        change: PoolChange,
        edit: impl Fn(Option<&Pool>) -> Result<Pool, ApiError>,
    ) -> Result<Object, ApiError> {
        let PoolChange { permit, name, expected, request, validate_only } = change;
        let (is_blind, mut races) = (!matches!(expected, Expected::Only(_)), 0);
        loop {
            self.barrier(&permit, Freshness::Linearizable).await?;
            let (stored, read) = self.0.replica.read(|state| {
                let revision = state.object(&ObjectName::Pool(name.clone())).map(|object| object.revision);
                (state.pool(&name).cloned(), revision.map_or(expected, Expected::Only))
            });
            let expected = if is_blind { read } else { expected };
            // A stale etag must get the log's answer, which for a repeated request is its first result.
            let stored = stored.map(|it| if read == expected { it } else { Pool { paused: None, ..it } });
            let (permit, declared, request) =
                (permit.clone(), Declared::Pool(edit(stored.as_ref())?), request.clone());
            match self.put(Putting { permit, declared, expected, request, validate_only }).await {
                Err(ApiError::Rejected(
                    Rejection::ObjectRevisionMismatch { .. } | Rejection::ObjectNotFound { .. },
                )) if is_blind && races < RACES_MAX => races += 1,
                put => return put,
            }
        }
    }

    fn pool_name(&self, field: &str, name: &str, found: &mut Violations) -> Option<ObjectName> {
        let name = found.take(field, names::parse_pool(name, self.name_max()))?;
        Some(ObjectName::Pool(name.into()))
    }

    fn read_pool(&self, caller: &Caller, given: pb::Pool, found: &mut Violations) -> Option<Pool> {
        let name = found.take("pool.name", names::parse_pool(&given.name, self.name_max()))?;
        let name = ArcStr::from(name);
        belfry_schedule::read_pool(&given, &self.0.limits.of_declarations(), found);
        let paused = given.pause.map(|pause| {
            let (actor, reason): (ArcStr, ArcStr) = (pause.actor.into(), pause.reason.into());
            let stored = self.0.replica.read(|state| state.pool(&name)?.paused.clone());
            // A pause with the same actor and reason keeps its time.
            let stored = stored.filter(|stored| stored.actor == actor && stored.reason == reason);
            let at = self.0.clock.now();
            stored.unwrap_or_else(|| Verdict { actor: caller.signed(&actor).into(), reason, at })
        });
        let slots = (given.slots > 0).then_some(given.slots);
        let rate = given.rate.and_then(|rate| Some(Rate { count: rate.count, per: span(rate.per?) }));
        Some(Pool { name, slots, rate, paused, description: given.description })
    }

    fn encode_pool(&self, caller: &Caller, object: &Object) -> Result<pb::Pool, ApiError> {
        let ObjectKind::Pool(pool) = &object.kind else { return Err(ApiError::WrongOutcome) };
        Ok(pb::Pool {
            name: names::pool_name(&pool.name),
            etag: etag(object),
            description: if self.sees_pool(caller, &pool.name) {
                pool.description.clone()
            } else {
                String::new()
            },
            slots: pool.slots.unwrap_or(0),
            rate: pool.rate.map(|rate| pb::pool::Rate { count: rate.count, per: Some(duration(rate.per)) }),
            pause: pool.paused.as_ref().map(verdict),
            running_count: self.0.replica.read(|state| state.running_in_pool(&pool.name)),
            update_time: Some(timestamp(object.updated_at)),
        })
    }
}
