//! `CalendarService`.

use std::sync::Arc;

use belfry_core::ScheduleKey;
use belfry_core::account::Right;
use belfry_core::object::{Calendar, Declared, Object, ObjectKind, ObjectName};
use belfry_proto::v1 as pb;
use belfry_proto::v1::calendar_service_server::CalendarService;
use belfry_schedule::Violations;
use tonic::{Request, Response, Status};

use super::{Deletion, Expected, Listing, Putting, etag};
use crate::access::{Caller, Permit};
use crate::api::encode::timestamp;
use crate::api::older_clients::{check_level, protect};
use crate::api::propose::request_key;
use crate::api::{Api, Freshness};
use crate::codec::normal;
use crate::errors::ApiError;
use crate::names;
use crate::timings::Assumed;

/// Limit on assumed calendars: more than any schedule uses.
const ASSUMED_MAX: usize = 64;

#[tonic::async_trait]
impl CalendarService for Api {
    async fn put_calendar(
        &self,
        request: Request<pb::PutCalendarRequest>,
    ) -> Result<Response<pb::Calendar>, Status> {
        let caller = Caller::of(&request);
        let mut request = request.into_inner();
        let mut found = Violations::default();
        let explain = std::mem::take(&mut request.explain);
        let request_key = request_key(&mut request, &caller, &mut found);
        let validate_only = request.validate_only;
        let given = request.calendar.unwrap_or_default();
        let expected = Expected::read("calendar.etag", &given.etag, &mut found);
        let read = self.read_calendar("calendar", given, &mut found);
        let (declared, _) = found.or(read).map_err(ApiError::from)?;
        let permit = caller.may(Right::Edit, &declared.key.namespace).map_err(ApiError::from)?;
        let declared = Declared::Calendar(self.compatible_calendar(&permit, declared)?);
        let putting = Putting { permit, declared, expected, request: request_key, validate_only };
        let consequences = if explain { Some(Box::new(self.explain_put(&putting).await?)) } else { None };
        Ok(Response::new(pb::Calendar { consequences, ..encode(&self.put(putting).await?)? }))
    }

    async fn get_calendar(
        &self,
        request: Request<pb::GetCalendarRequest>,
    ) -> Result<Response<pb::Calendar>, Status> {
        let (freshness, caller) = (Freshness::of(&request), Caller::of(&request));
        let mut found = Violations::default();
        let name = self.calendar_name("name", &request.into_inner().name, &mut found);
        let name = found.or(name).map_err(ApiError::from)?;
        let ObjectName::Calendar(key) = &name else { return Err(ApiError::WrongOutcome.into()) };
        let permit = caller.may(Right::View, &key.namespace).map_err(ApiError::from)?;
        Ok(Response::new(encode(&self.object(&permit, name, freshness).await?)?))
    }

    async fn list_calendars(
        &self,
        request: Request<pb::ListCalendarsRequest>,
    ) -> Result<Response<pb::ListCalendarsResponse>, Status> {
        let (freshness, caller) = (Freshness::of(&request), Caller::of(&request));
        let request = request.into_inner();
        let mut found = Violations::default();
        let namespace = found.take("parent", names::parse_namespaces(&request.parent, self.name_max()));
        let namespace = found.or(namespace).map_err(ApiError::from)?;
        let listing = Listing {
            permit: caller.may_on(Right::View, namespace).map_err(ApiError::from)?,
            list: format!("ListCalendars {}", request.parent),
            page_size: request.page_size,
            page_token: &request.page_token,
            first: ObjectName::Calendar(ScheduleKey::new(namespace.unwrap_or_default(), "")),
        };
        let inside = |name: &ObjectName| match name {
            ObjectName::Calendar(key) => namespace.is_none_or(|namespace| *key.namespace == *namespace),
            _other => false,
        };
        let (objects, next_page_token) = self.objects(listing, freshness, inside).await?;
        let calendars = objects.iter().map(encode).collect::<Result<_, _>>()?;
        Ok(Response::new(pb::ListCalendarsResponse { calendars, next_page_token }))
    }

    async fn delete_calendar(
        &self,
        request: Request<pb::DeleteCalendarRequest>,
    ) -> Result<Response<()>, Status> {
        let caller = Caller::of(&request);
        let mut request = request.into_inner();
        let mut found = Violations::default();
        let request_key = request_key(&mut request, &caller, &mut found);
        let name = self.calendar_name("name", &request.name, &mut found);
        let pb::DeleteCalendarRequest { etag, allow_missing, validate_only, .. } = request;
        let deletion = Deletion { name, request: request_key, etag, allow_missing, validate_only };
        self.delete_object(&caller, deletion, found).await?;
        Ok(Response::new(()))
    }
}

impl Api {
    /// Refuses sources that a member does not understand yet, and keeps those that the sender cannot know (SENDER-1).
    fn compatible_calendar(&self, permit: &Permit, given: Calendar) -> Result<Calendar, ApiError> {
        let (level, stored) = self.0.replica.read(|state| {
            (state.feature_level(), state.calendar(&given.key).map(|(it, _)| normal::calendar(it)))
        });
        let written = normal::calendar(&given);
        check_level("Calendar", &written, level)?;
        let Some(stored) = stored else { return Ok(given) };
        Ok(normal::read_calendar(given.key, protect(permit.level(), "Calendar", &stored, written, &[])?))
    }

    /// The consequences of a write. A new calendar has none.
    async fn explain_put(&self, putting: &Putting) -> Result<pb::Consequences, ApiError> {
        self.barrier(&putting.permit, Freshness::Linearizable).await?;
        let stored = self.0.replica.read(|state| state.object(&putting.declared.name()).cloned());
        let compile = |calendar: &Calendar| belfry_schedule::calendar(&normal::calendar(calendar)).ok();
        if let Declared::Calendar(written) = &putting.declared
            && let Some(ObjectKind::Calendar(stored)) = stored.map(|object| object.kind)
            && stored != *written
            && let Some((former, new)) = compile(&stored).zip(compile(written))
        {
            return Ok(self.explain_calendar(&written.key, &former, new).await);
        }
        Ok(pb::Consequences::default())
    }

    fn calendar_name(&self, field: &str, name: &str, found: &mut Violations) -> Option<ObjectName> {
        found.take(field, names::parse_calendar(name, self.name_max())).map(ObjectName::Calendar)
    }

    /// Reads the calendars that a request assumes to be stored. Only `validate_only` may have them.
    pub(in crate::api) fn read_assumed(
        &self,
        given: Vec<pb::Calendar>,
        validate_only: bool,
        found: &mut Violations,
    ) -> Assumed {
        if !validate_only && !given.is_empty() {
            found.add("assumed_calendars", "needs validate_only: put the calendars first");
        }
        found.limit("assumed_calendars", given.len(), ASSUMED_MAX, "calendars");
        let given = given.into_iter().take(ASSUMED_MAX).enumerate();
        given
            .filter_map(|(index, calendar)| {
                let field = format!("assumed_calendars[{index}]");
                let (declared, calendar) = self.read_calendar(&field, calendar, found)?;
                Some((declared.key, Arc::new(calendar?)))
            })
            .collect()
    }

    /// Reads a calendar. Returns it as declared, and compiled if it is valid.
    fn read_calendar(
        &self,
        field: &str,
        given: pb::Calendar,
        found: &mut Violations,
    ) -> Option<(Calendar, Option<belfry_timing::Calendar>)> {
        let name = format_args!("{field}.name");
        let key = found.take(name, names::parse_calendar(&given.name, self.name_max()))?;
        let compiled = belfry_schedule::read_calendar(field, &given, &self.0.limits.of_declarations(), found);
        Some((normal::read_calendar(key, given), compiled))
    }
}

fn encode(object: &Object) -> Result<pb::Calendar, ApiError> {
    let ObjectKind::Calendar(calendar) = &object.kind else { return Err(ApiError::WrongOutcome) };
    let update_time = Some(timestamp(object.updated_at));
    Ok(pb::Calendar { etag: etag(object), update_time, ..normal::calendar(calendar) })
}
