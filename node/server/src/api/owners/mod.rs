//! `OwnerService`: plans a declaration against the state, and proposes it as one command.
//!
//! The command names the revisions that its plan has read. After a concurrent change it is planned again.

mod following;
mod planning;
mod presence;
mod returns;
mod roles;
mod sets;
mod views;
mod warnings;

use std::collections::BTreeMap;

use belfry_core::account::Right;
use belfry_core::command::RequestKey;
use belfry_core::object::ObjectName;
use belfry_core::owner::{Declare, Origin, Owner, Role, Set, Standing, Terms};
use belfry_core::{Action, Rejection, Revision, ScheduleKey, UnixMillis};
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
struct VersionRequest {
    permit: Permit,
    owner: ScheduleKey,
    source: Source,
    request: Option<RequestKey>,
    validate_only: bool,
    explain: bool,
}

/// The origin of the set.
enum Source {
    /// A caller has numbered it.
    Given {
        schedules: Vec<pb::DeclaredSchedule>,
        remove: Vec<String>,
        version: u64,
    },
    /// Executors declare it.
    Running {
        schedules: Vec<pb::DeclaredSchedule>,
        remove: Vec<String>,
        digest: u64,
        origin: Origin,
        /// Its own role, and then the others with all their members.
        roles: Vec<Role>,
        /// The pauses with which the schedules of the others begin.
        pauses: sets::Pauses,
    },
    Kept {
        version: u64,
        reset: bool,
    },
}

impl Source {
    /// The version of the set. That of executors keeps its number, or gets the next one.
    fn version(&self, owner: Option<&Owner>) -> u64 {
        match (self, owner) {
            (Self::Given { version, .. } | Self::Kept { version, .. }, _) => *version,
            (Self::Running { .. }, None) => 1,
            (Self::Running { digest, .. }, Some(owner)) => owner
                .set_of_digest(*digest)
                .map_or(owner.highest_version().saturating_add(1), |set| set.version),
        }
    }
}

impl Api {
    async fn declare(
        &self,
        caller: &Caller,
        mut given: pb::DeclareSchedulesRequest,
    ) -> Result<pb::Declaration, ApiError> {
        let mut found = Violations::default();
        let explain = std::mem::take(&mut given.explain);
        let request = request_key(&mut given, caller, &mut found);
        if given.version == 0 {
            found.add("version", "is required: give a number from 1 that rises with each release");
        }
        sets::check_bounds(&given, &mut found);
        let pb::DeclareSchedulesRequest { name, version, schedules, remove, validate_only, .. } = given;
        let owner = self.owner_key(&name, found)?;
        let permit = caller.may(Right::Edit, &owner.namespace)?;
        let source = Source::Given { schedules, remove, version };
        self.put_in_force(&VersionRequest { permit, owner, source, request, validate_only, explain }).await
    }

    async fn use_version(
        &self,
        caller: &Caller,
        mut given: pb::UseOwnerVersionRequest,
    ) -> Result<pb::Declaration, ApiError> {
        let mut found = Violations::default();
        let explain = std::mem::take(&mut given.explain);
        let request = request_key(&mut given, caller, &mut found);
        let pb::UseOwnerVersionRequest { name, version, reset, validate_only, .. } = given;
        let owner = self.owner_key(&name, found)?;
        let permit = caller.may(Right::Edit, &owner.namespace)?;
        let source = Source::Kept { version, reset };
        self.put_in_force(&VersionRequest { permit, owner, source, request, validate_only, explain }).await
    }

    async fn forget_owner(&self, caller: &Caller, mut given: pb::DeleteOwnerRequest) -> Result<(), ApiError> {
        let mut found = Violations::default();
        let request = request_key(&mut given, caller, &mut found);
        let key = self.owner_key(&given.name, found)?;
        let permit = caller.may(Right::Edit, &key.namespace)?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        let running = self.0.leader.declarations().running().get(&key).cloned().unwrap_or_default();
        if running.iter().any(|set| set.executors > 0) {
            let why = format!("executors declare {key}, and would create it again: stop them first");
            return Err(Violations::one("name", why, belfry_schedule::INVALID_FIELD).into());
        }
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

    async fn put_in_force(&self, call: &VersionRequest) -> Result<pb::Declaration, ApiError> {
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

    async fn put_in_force_once(&self, call: &VersionRequest) -> Result<pb::Declaration, ApiError> {
        self.barrier(&call.permit, Freshness::Linearizable).await?;
        let owner = self.0.replica.read(|state| state.owner(&call.owner).cloned());
        let now = self.0.clock.now();
        if !call.validate_only && self.has_answered(call.request.as_ref()) {
            self.propose(&call.permit, now, call.request.clone(), repetition(call, now)).await?;
            let version = owner.map_or_else(|| call.source.version(None), |owner| owner.version);
            return Ok(pb::Declaration { applied: true, version, ..Default::default() });
        }
        if let Some(owner) = &owner
            && let Source::Given { schedules, version, .. } = &call.source
            && *version <= owner.highest_version()
        {
            let (answer, ignored) = self.ignored(owner, *version, schedules, now).await;
            if !call.validate_only {
                self.set_standing(owner, Standing { ignored, ..owner.standing.clone() }).await;
            }
            return Ok(answer);
        }
        let mut consequences = None;
        if call.explain {
            // A forecast can take long, so the declaration itself is planned anew.
            let (declare, _) = self.plan_declaration(call, owner.as_ref(), now).await?;
            self.0.replica.read(|state| state.check_declare(&declare))?;
            consequences = Box::pin(self.explain_declaration(now, declare)).await;
        }
        let now = self.0.clock.now();
        let (declare, answer) = self.plan_declaration(call, owner.as_ref(), now).await?;
        if let Some(owner) = owner.as_ref().filter(|owner| changes_only_roles(owner, &declare)) {
            self.set_standing(owner, Standing { roles: declare.terms.roles, ..owner.standing.clone() }).await;
            return Ok(pb::Declaration { version: owner.version, ..Default::default() });
        }
        // A refused set stays out of the log, because that of running executors is tried again and again.
        self.0.replica.read(|state| state.check_declare(&declare))?;
        if !call.validate_only {
            let withdrawn = self.0.replica.read(|state| returns::withdrawn(state, &declare));
            self.propose(&call.permit, now, call.request.clone(), Action::Declare(Box::new(declare))).await?;
            Box::pin(self.run_withdrawn(call, withdrawn)).await;
        }
        Ok(pb::Declaration { consequences: consequences.map(|told| *told), ..answer })
    }

    /// Changes the standing of an owner. A failure is no error of any call: the next occasion tries again.
    async fn set_standing(&self, owner: &Owner, standing: Standing) {
        if standing == owner.standing {
            return;
        }
        let action = Action::SetStanding {
            owner: owner.key.clone(),
            expected: owner.revision,
            standing: standing.into(),
        };
        if let Err(error) =
            self.propose(&Caller::anybody().is_known(), self.0.clock.now(), None, action).await
        {
            tracing::debug!(owner = %owner.key, %error, "the standing of an owner was not changed");
        }
    }
}

/// Reports whether a role comes or goes that defines no schedule, as at the end of most rollouts. That is no news for anybody.
fn changes_only_roles(owner: &Owner, Declare { set, terms, .. }: &Declare) -> bool {
    let [former, new] = [&owner.standing.roles, &terms.roles].map(|roles| {
        roles
            .iter()
            .flat_map(|role| &role.members)
            .map(|it| (&it.name, &it.definition))
            .collect::<BTreeMap<_, _>>()
    });
    terms.origin == Origin::Switch && set.version == owner.version && former == new
}

/// An action that cannot succeed. It asks for the first answer to a request id, which refuses an id that is reused.
fn repetition(call: &VersionRequest, now: UnixMillis) -> Action {
    Action::Declare(Box::new(Declare {
        owner: call.owner.clone(),
        expected: Some(Revision(0)),
        set: Set { version: call.source.version(None), declared_at: now, members: Vec::new(), digest: None }
            .into(),
        puts: Vec::new(),
        leaving: Vec::new(),
        terms: Terms::default(),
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
