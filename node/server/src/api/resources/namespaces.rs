//! `NamespaceService`.

use arcstr::ArcStr;
use belfry_core::account::Right;
use belfry_core::object::{Declared, Namespace, Object, ObjectKind, ObjectName};
use belfry_proto::v1 as pb;
use belfry_proto::v1::namespace_service_server::NamespaceService;
use belfry_schedule::{Violations, span};
use tonic::{Request, Response, Status};

use super::{Deletion, Expected, Listed, Listing, Putting, etag};
use crate::access::Caller;
use crate::api::encode::{duration, timestamp};
use crate::api::propose::request_key;
use crate::api::{Api, Freshness};
use crate::errors::ApiError;
use crate::names;

#[tonic::async_trait]
impl NamespaceService for Api {
    async fn put_namespace(
        &self,
        request: Request<pb::PutNamespaceRequest>,
    ) -> Result<Response<pb::Namespace>, Status> {
        let caller = Caller::of(&request);
        let mut request = request.into_inner();
        let mut found = Violations::default();
        let request_key = request_key(&mut request, &caller, &mut found);
        let validate_only = request.validate_only;
        let given = request.namespace.unwrap_or_default();
        let expected = Expected::read("namespace.etag", &given.etag, &mut found);
        let declared = self.read_namespace(given, &mut found);
        let declared = Declared::Namespace(found.or(declared).map_err(ApiError::from)?);
        let permit = caller.administers().map_err(ApiError::from)?;
        let putting = Putting { permit, declared, expected, request: request_key, validate_only };
        let object = self.put(putting).await?;
        Ok(Response::new(self.encode_namespace(&object)?))
    }

    async fn get_namespace(
        &self,
        request: Request<pb::GetNamespaceRequest>,
    ) -> Result<Response<pb::Namespace>, Status> {
        let (freshness, caller) = (Freshness::of(&request), Caller::of(&request));
        let mut found = Violations::default();
        let name = self.namespace_name("name", &request.into_inner().name, &mut found);
        let name = found.or(name).map_err(ApiError::from)?;
        let ObjectName::Namespace(namespace) = &name else { return Err(ApiError::WrongOutcome.into()) };
        let permit = caller.may(Right::View, namespace).map_err(ApiError::from)?;
        let object = self.object(&permit, name, freshness).await?;
        Ok(Response::new(self.encode_namespace(&object)?))
    }

    async fn list_namespaces(
        &self,
        request: Request<pb::ListNamespacesRequest>,
    ) -> Result<Response<pb::ListNamespacesResponse>, Status> {
        let (freshness, caller) = (Freshness::of(&request), Caller::of(&request));
        let request = request.into_inner();
        let listing = Listing {
            permit: caller.is_known(),
            list: "ListNamespaces".to_owned(),
            page_size: request.page_size,
            page_token: &request.page_token,
            first: ObjectName::Namespace("".into()),
        };
        let place = |name: &ObjectName| match name {
            ObjectName::Namespace(name) if caller.sees(name) => Listed::Yes,
            ObjectName::Namespace(_) => Listed::No,
            _behind_the_last => Listed::End,
        };
        let (objects, next_page_token) = self.objects(listing, freshness, place).await?;
        let namespaces =
            objects.iter().map(|object| self.encode_namespace(object)).collect::<Result<_, _>>()?;
        Ok(Response::new(pb::ListNamespacesResponse { namespaces, next_page_token }))
    }

    async fn delete_namespace(
        &self,
        request: Request<pb::DeleteNamespaceRequest>,
    ) -> Result<Response<()>, Status> {
        let caller = Caller::of(&request);
        let mut request = request.into_inner();
        let mut found = Violations::default();
        let request_key = request_key(&mut request, &caller, &mut found);
        let name = self.namespace_name("name", &request.name, &mut found);
        let pb::DeleteNamespaceRequest { etag, allow_missing, validate_only, .. } = request;
        let deletion = Deletion { name, request: request_key, etag, allow_missing, validate_only };
        self.delete_object(&caller, deletion, found).await?;
        Ok(Response::new(()))
    }
}

impl Api {
    fn namespace_name(&self, field: &str, name: &str, found: &mut Violations) -> Option<ObjectName> {
        let name = found.take(field, names::parse_namespace(name, self.name_max()))?;
        Some(ObjectName::Namespace(name.into()))
    }

    fn read_namespace(&self, mut given: pb::Namespace, found: &mut Violations) -> Option<Namespace> {
        let name = found.take("namespace.name", names::parse_namespace(&given.name, self.name_max()))?.into();
        belfry_schedule::read_namespace(&mut given, &self.0.limits.of_declarations(), found);
        Some(read(name, given))
    }

    fn encode_namespace(&self, object: &Object) -> Result<pb::Namespace, ApiError> {
        let ObjectKind::Namespace(namespace) = &object.kind else { return Err(ApiError::WrongOutcome) };
        let name = &*namespace.name;
        let (running_count, schedule_count) =
            self.0.replica.read(|state| (state.running_in_namespace(name), state.schedules_in(name)));
        let update_time = Some(timestamp(object.updated_at));
        Ok(pb::Namespace {
            etag: etag(object),
            running_count,
            schedule_count,
            update_time,
            ..declared(namespace)
        })
    }
}

/// Reads a namespace that was checked already.
pub(super) fn read(name: ArcStr, given: pb::Namespace) -> Namespace {
    Namespace {
        name,
        running_max: (given.running_max > 0).then_some(given.running_max),
        schedules_max: (given.schedules_max > 0).then_some(given.schedules_max),
        weight: given.weight,
        spread: given.spread.map(span),
        pools: given.pools.into_iter().map(Into::into).collect(),
        description: given.description,
        was_strict: false,
    }
}

/// Writes a namespace, as far as a user declares it.
pub(super) fn declared(namespace: &Namespace) -> pb::Namespace {
    pb::Namespace {
        name: names::namespace_name(&namespace.name),
        description: namespace.description.clone(),
        running_max: namespace.running_max.unwrap_or(0),
        schedules_max: namespace.schedules_max.unwrap_or(0),
        weight: namespace.weight,
        spread: namespace.spread.map(duration),
        pools: namespace.pools.iter().map(ToString::to_string).collect(),
        ..Default::default()
    }
}
