//! `OwnerService`: plans a declaration against the state, and proposes it as one command.
//!
//! The command names the revisions that its plan has read. After a concurrent change it is planned again.

mod planning;
mod sets;
mod views;

use belfry_core::account::Right;
use belfry_core::command::RequestKey;
use belfry_core::object::ObjectName;
use belfry_core::owner::{Declare, Set};
use belfry_core::{Action, Feature, Rejection, Revision, ScheduleKey, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_proto::v1::owner_service_server::OwnerService;
use belfry_schedule::Violations;

use super::delegate::delegate;
use super::propose::{Patience, request_key};
use super::{Api, Freshness};
use crate::access::{Caller, Permit};
use crate::errors::ApiError;
use crate::names;

/// Limit on repetitions after concurrent changes.
const RACES_MAX: u32 = 10;

impl OwnerService for Api {
    delegate! {
        call declare_schedules(DeclareSchedulesRequest) -> pb::Declaration = declare;
        call use_owner_version(UseOwnerVersionRequest) -> pb::Declaration = use_version;
        read get_owner(GetOwnerRequest) -> pb::Owner = read_owner;
        read list_owners(ListOwnersRequest) -> pb::ListOwnersResponse = read_owners;
        call delete_owner(DeleteOwnerRequest) -> () = forget_owner;
    }
}

/// A request to put a version in force.
struct Call {
    permit: Permit,
    owner: ScheduleKey,
    version: u64,
    source: Source,
    request: Option<RequestKey>,
    validate_only: bool,
}

/// The origin of the set.
enum Source {
    Given { schedules: Vec<pb::DeclaredSchedule>, remove: Vec<String> },
    Kept { reset: bool },
}

impl Api {
    async fn declare(
        &self,
        caller: &Caller,
        mut given: pb::DeclareSchedulesRequest,
    ) -> Result<pb::Declaration, ApiError> {
        let mut found = Violations::default();
        let request = request_key(&mut given, caller, &mut found);
        sets::check_bounds(&given, &mut found);
        let pb::DeclareSchedulesRequest { name, version, schedules, remove, validate_only, .. } = given;
        let owner = self.owner_key(&name, found)?;
        let permit = caller.may(Right::Edit, &owner.namespace)?;
        let source = Source::Given { schedules, remove };
        self.put_in_force(&Call { permit, owner, version, source, request, validate_only }).await
    }

    async fn use_version(
        &self,
        caller: &Caller,
        mut given: pb::UseOwnerVersionRequest,
    ) -> Result<pb::Declaration, ApiError> {
        let mut found = Violations::default();
        let request = request_key(&mut given, caller, &mut found);
        let pb::UseOwnerVersionRequest { name, version, reset, validate_only, .. } = given;
        let owner = self.owner_key(&name, found)?;
        let permit = caller.may(Right::Edit, &owner.namespace)?;
        let source = Source::Kept { reset };
        self.put_in_force(&Call { permit, owner, version, source, request, validate_only }).await
    }

    async fn forget_owner(&self, caller: &Caller, mut given: pb::DeleteOwnerRequest) -> Result<(), ApiError> {
        let mut found = Violations::default();
        let request = request_key(&mut given, caller, &mut found);
        let key = self.owner_key(&given.name, found)?;
        let permit = caller.may(Right::Edit, &key.namespace)?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        self.needs(Feature::Owners, "owner delete")?;
        let name = ObjectName::Owner(key);
        if given.validate_only {
            return Ok(self.0.replica.read(|state| state.deletable(&name, None).map(drop))?);
        }
        let action = Action::DeleteObject { name, expected: None };
        self.propose(&permit, self.0.clock.now(), request, action).await.map(drop)
    }

    fn owner_key(&self, name: &str, mut found: Violations) -> Result<ScheduleKey, Violations> {
        let key = found.take("name", names::parse_owner(name, self.name_max()));
        found.or(key)
    }

    async fn put_in_force(&self, call: &Call) -> Result<pb::Declaration, ApiError> {
        let mut patience = Patience::new(self);
        let mut races = 0;
        loop {
            match self.put_in_force_once(call).await {
                Err(error) if lost_race(&error) && races < RACES_MAX => races += 1,
                Err(error) if patience.again(&error).await => {}
                other => return other,
            }
        }
    }

    async fn put_in_force_once(&self, call: &Call) -> Result<pb::Declaration, ApiError> {
        self.barrier(&call.permit, Freshness::Linearizable).await?;
        self.needs(Feature::Owners, "declare")?;
        let owner = self.0.replica.read(|state| state.owner(&call.owner).cloned());
        let now = self.0.clock.now();
        if !call.validate_only && self.has_answered(call.request.as_ref()) {
            self.propose(&call.permit, now, call.request.clone(), repetition(call, now)).await?;
            let version = owner.map_or(call.version, |owner| owner.version);
            return Ok(pb::Declaration { applied: true, version, ..Default::default() });
        }
        if let Some(owner) = &owner
            && let Source::Given { schedules, .. } = &call.source
            && call.version <= owner.highest_version()
        {
            return Ok(self.ignored(owner, call.version, schedules).await);
        }
        let (declare, answer) = self.plan_declaration(call, owner.as_ref(), now).await?;
        if call.validate_only {
            self.0.replica.read(|state| state.check_declare(&declare))?;
        } else {
            self.propose(&call.permit, now, call.request.clone(), Action::Declare(Box::new(declare))).await?;
        }
        Ok(answer)
    }
}

/// An action that cannot succeed. It asks for the first answer to a request id, which refuses an id that is reused.
fn repetition(call: &Call, now: UnixMillis) -> Action {
    Action::Declare(Box::new(Declare {
        owner: call.owner.clone(),
        expected: Some(Revision(0)),
        set: Set { version: call.version, declared_at: now, members: Vec::new() }.into(),
        puts: Vec::new(),
        leaving: Vec::new(),
    }))
}

fn lost_race(error: &ApiError) -> bool {
    matches!(
        error,
        ApiError::Rejected(
            Rejection::RevisionMismatch { .. }
                | Rejection::ObjectRevisionMismatch { .. }
                | Rejection::ScheduleExists { .. }
                | Rejection::ScheduleNotFound { .. }
        )
    )
}
