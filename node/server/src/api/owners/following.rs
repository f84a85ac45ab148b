//! Keeps that set of each owner in force whose executors run. `presence.rs` decides, and this task declares.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::account::Right;
use belfry_core::owner::{Origin, Owner, RUNNING_SETS_MAX, Role, Standing};
use belfry_core::{ScheduleKey, UnixMillis};
use belfry_diagnosis::now::RunningSet;
use belfry_proto::v1 as pb;
use belfry_schedule::{INVALID_FIELD, Violations};
use bytes::Bytes;
use futures_util::FutureExt as _;
use prost::Message as _;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use super::presence::{Move, Presence, Sets, step_of_roles};
use super::{Source, VersionRequest, sets};
use crate::access::{Caller, Purpose};
use crate::api::{Api, unknown, weight};
use crate::errors::ApiError;
use crate::leader::Brought;

/// Time between two rounds.
const PERIOD: Duration = Duration::from_millis(250);

/// Time until a set that could not be applied is tried again.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// Time for which a refused release is reported after its last process, unless another set comes.
const REFUSAL_SHOWN_FOR: Duration = Duration::from_secs(3600);

const METHOD: &str = "/belfry.v1.OwnerService/DeclareSchedules";

/// The executors of one owner.
struct Service {
    presence: Presence,
    sets: BTreeMap<u64, Running>,
    /// The last set whose process was turned away, with the time of that.
    refused: Option<(RunningSet, Instant)>,
}

/// A set that has executors.
struct Running {
    /// Its declaration, which is decoded again for a switch.
    bytes: Bytes,
    /// Its digest, and the handlers of its executors.
    role: Role,
    since: UnixMillis,
    /// Oldest first.
    executors: Vec<ConnectedExecutor>,
    /// The new processes that wait for their Welcome.
    waiting: Vec<oneshot::Sender<Result<pb::Declared, Status>>>,
    /// The last failure to put it in force, with its time.
    refusal: Option<(Status, Instant)>,
    /// It comes into force after the wait that has begun.
    is_next: bool,
}

struct ConnectedExecutor {
    caller: Caller,
    handlers: Vec<(ArcStr, ArcStr)>,
    since: Instant,
    gone: CancellationToken,
}

impl Api {
    /// Follows the executors of all owners, for as long as the node serves. `wait` is `dispatch.roll_back_after`.
    pub(in crate::api) async fn follow_executors(self, wait: Duration) {
        let leader = &self.0.leader;
        let (mut services, mut reign) = (BTreeMap::new(), None::<CancellationToken>);
        loop {
            let brought = tokio::select! {
                biased;
                brought = leader.declarations().next() => brought,
                () = tokio::time::sleep(PERIOD), if !services.is_empty() => Vec::new(),
            };
            if reign.as_ref().is_none_or(CancellationToken::is_cancelled) {
                // RUNNING-2.
                services.clear();
                reign = leader.reign_ended();
            }
            for brought in brought.into_iter().filter(|it| !it.gone.is_cancelled()) {
                self.admit_executor(&mut services, brought, wait);
                tokio::task::yield_now().await;
            }
            services.retain(|_, service| service.drop_gone());
            self.publish(&services);
            for (key, service) in &mut services {
                self.follow(key, service).await;
            }
        }
    }

    /// Counts an executor for its set, or refuses its declaration.
    fn admit_executor(
        &self,
        services: &mut BTreeMap<ScheduleKey, Service>,
        brought: Brought,
        wait: Duration,
    ) {
        let Brought { bytes, handlers, caller, gone, first } = brought;
        let checked = self.identify(&caller, &bytes).and_then(|(key, digest)| {
            let others = services.get(&key).into_iter().flat_map(|it| it.sets.keys());
            if others.filter(|other| **other != digest).count() >= RUNNING_SETS_MAX {
                let why = format!(
                    "the executors of {key} declare {RUNNING_SETS_MAX} different sets: make them equal in all processes of a release"
                );
                return Err(Violations::one("schedules", why, INVALID_FIELD).into());
            }
            Ok((key, digest))
        });
        let (key, digest) = match checked {
            Ok(found) => found,
            Err(error) => {
                tracing::warn!(%error, "the declaration of an executor is refused");
                return first.into_iter().for_each(|first| drop(first.send(Err(refusal(&error)))));
            }
        };
        let (now, since) = (Instant::now(), self.0.clock.now());
        let is_known = self.owner(&key).is_some_and(|owner| owner.rank_of(digest).is_some());
        let service = services.entry(key).or_insert_with(|| Service {
            presence: Presence::new(wait, now),
            sets: BTreeMap::new(),
            refused: None,
        });
        if service.sets.is_empty() && service.presence.is_over(now) {
            service.presence = Presence::new(wait, now);
        }
        if first.is_some() && !is_known {
            service.presence.bring(digest);
        }
        let new = || Running {
            bytes,
            role: Role { digest, ..Role::default() },
            since,
            executors: Vec::new(),
            waiting: Vec::new(),
            refusal: None,
            is_next: false,
        };
        let running = service.sets.entry(digest).or_insert_with(new);
        running.role.add_handlers(handlers.iter().cloned());
        running.executors.push(ConnectedExecutor { caller, handlers, since: now, gone });
        running.waiting.extend(first);
    }

    /// The owner and the digest of a declaration that a caller may make.
    fn identify(&self, caller: &Caller, bytes: &Bytes) -> Result<(ScheduleKey, u64), ApiError> {
        let mut request = decode(bytes)?;
        let mut found = Violations::default();
        if request.version != 0 {
            found.add("version", "must be unset: the cluster numbers the sets of executors");
        }
        sets::check_bounds(&request, &mut found);
        let key = self.owner_key(&request.name, found)?;
        caller.may(Right::Edit, &key.namespace)?;
        Ok((key, sets::digest(&mut request)))
    }

    /// Takes the step that is due for an owner, and answers its new processes.
    async fn follow(&self, key: &ScheduleKey, service: &mut Service) {
        let owner = self.owner(key);
        let oldest =
            service.sets.iter().filter_map(|(digest, set)| Some((*digest, set.executors.first()?.since)));
        let (connected, now) = (oldest.collect(), Instant::now());
        let step = service.presence.decide(owner.as_ref(), &connected, now);
        // Until a restore is resumed, the executors' tokens change nothing.
        if let (Some(Move::Release), Some(owner)) = (step, &owner)
            && !self.0.replica.read(|state| state.recovery().is_paused)
        {
            self.set_standing(owner, Standing { is_held: false, ..owner.standing.clone() }).await;
        }
        let roles = service.roles(owner.as_ref(), &connected, step, now);
        let step = step.or_else(|| step_of_roles(owner.as_ref()?, &roles, &connected));
        let mut due = None;
        for (digest, running) in &mut service.sets {
            running.is_next = step == Some(Move::Await(*digest));
            let rests = running.waiting.is_empty()
                && running.refusal.as_ref().is_some_and(|(_, at)| at.elapsed() < RETRY_AFTER);
            match step {
                Some(Move::Declare(own, origin)) if own == *digest => due = (!rests).then_some((own, origin)),
                Some(_) | None => running.refusal = None,
            }
        }
        let mut told = None;
        if let Some((digest, origin)) = due {
            // A set that breaks the planner must not end this node, and then the next leader.
            let tried =
                AssertUnwindSafe(Box::pin(self.bring_into_force(key, service, (digest, origin), roles)));
            let tried = tried.catch_unwind().await.unwrap_or(Err(ApiError::WrongOutcome));
            let refusal = tried.as_ref().err().map(|error| (refusal(error), Instant::now()));
            service.sets.entry(digest).and_modify(|running| running.refusal = refusal);
            told = tried.ok().map(|declaration| (digest, declaration));
            service.refused.take_if(|_| told.is_some() && origin == Origin::Executor);
        }
        let owner = self.owner(key);
        if let Some(owner) = &owner
            && owner
                .digest()
                .and_then(|digest| service.sets.get(&digest))
                .is_some_and(|set| !set.waiting.is_empty())
        {
            self.set_standing(owner, Standing { ignored: None, ..owner.standing.clone() }).await;
        }
        for (own, running) in &mut service.sets {
            let told = told.as_ref().filter(|(digest, _)| digest == own).map(|(_, told)| told);
            for first in std::mem::take(&mut running.waiting) {
                let answer = answer(key, owner.as_ref(), (*own, running), told);
                if answer.is_err() {
                    let since = service.refused.as_ref().map_or(running.since, |(set, _)| set.since);
                    service.refused = Some((RunningSet { executors: 0, since, ..running.shown() }, now));
                }
                // The session may have stopped waiting.
                drop(first.send(answer));
            }
        }
    }

    /// Declares a running set, with the present rights of one of its executors.
    async fn bring_into_force(
        &self,
        key: &ScheduleKey,
        service: &Service,
        (digest, origin): (u64, Origin),
        mut roles: Vec<Role>,
    ) -> Result<pb::Declaration, ApiError> {
        let (running, mut pauses) = (&service.sets[&digest], sets::Pauses::new());
        let owner = self.owner(key);
        for role in &mut roles {
            let request = service.sets.get(&role.digest).map(|it| decode(&it.bytes)).transpose()?;
            let is_stored = owner.iter().flat_map(|it| &it.standing.roles).any(|it| it.digest == role.digest);
            if let Some(request) = request.as_ref().filter(|_| !is_stored) {
                let names = request.remove.iter().filter(|name| name.len() <= self.name_max());
                role.removed = names.map(Into::into).collect();
            }
            match (owner.as_ref().and_then(|owner| owner.set_of_digest(role.digest)), request) {
                _ if role.digest == digest => role.members.clear(),
                (Some(kept), _) => role.members.clone_from(&kept.members),
                (None, Some(it)) => {
                    // A mistake in another set must not hold this one up.
                    let read =
                        self.read_members(key, &it.schedules, &it.remove, &[]).await.unwrap_or_default();
                    role.members = read.0;
                    pauses.extend(read.1);
                }
                (None, None) => {}
            }
        }
        let permits = running.executors.iter().rev().map(|ConnectedExecutor { caller, .. }| {
            Ok(self.0.guard.again(caller, Purpose::Call)?.may(Right::Edit, &key.namespace)?)
        });
        let permit = permits.reduce(|first: Result<_, ApiError>, next| first.or(next));
        let pb::DeclareSchedulesRequest { schedules, remove, .. } = decode(&running.bytes)?;
        let call = VersionRequest {
            permit: permit.unwrap_or(Err(ApiError::DialAgain))?,
            owner: key.clone(),
            source: Source::Running { schedules, remove, digest, origin, roles, pauses },
            request: None,
            validate_only: false,
            explain: origin == Origin::Executor,
        };
        let declaration = self.put_in_force(&call).await?;
        tracing::info!(owner = %key, version = declaration.version, ?origin, "the set of running executors is in force");
        declaration.warnings.iter().for_each(|warning| tracing::warn!(owner = %key, "{warning}"));
        Ok(declaration)
    }

    fn owner(&self, key: &ScheduleKey) -> Option<Owner> {
        self.0.replica.read(|state| state.owner(key).cloned())
    }

    /// Shows the running sets to the judge, to readers of owners, and to declarations.
    fn publish(&self, services: &BTreeMap<ScheduleKey, Service>) {
        let shown = |service: &Service| {
            let refused = service.refused.iter().map(|(set, _)| set.clone());
            service.sets.values().map(Running::shown).chain(refused).collect()
        };
        let all = services.iter().map(|(key, service)| (key.clone(), shown(service)));
        *self.0.leader.declarations().running() = all.collect();
    }
}

impl Running {
    fn shown(&self) -> RunningSet {
        RunningSet {
            digest: self.role.digest,
            executors: u32::try_from(self.executors.len()).unwrap_or(u32::MAX),
            since: self.since,
            is_next: self.is_next,
            refusal: self.refusal.as_ref().map(|(status, _)| status.message().to_owned()),
        }
    }
}

impl Service {
    /// The roles after a step, as they are stored, with the handlers that have come since.
    fn roles(
        &mut self,
        owner: Option<&Owner>,
        connected: &Sets,
        step: Option<Move>,
        now: Instant,
    ) -> Vec<Role> {
        let first = if let Some(Move::Declare(digest, _)) = step {
            Some(digest)
        } else {
            owner.and_then(Owner::digest)
        };
        let beside =
            owner.map(|owner| self.presence.roles_beside(owner, connected, step, now)).unwrap_or_default();
        let role = |digest| {
            let stored =
                owner.and_then(|owner| owner.standing.roles.iter().find(|role| role.digest == digest));
            let mut role = stored.cloned().unwrap_or(Role { digest, ..Role::default() });
            role.add_handlers(self.sets.get(&digest).into_iter().flat_map(|it| it.role.handlers.clone()));
            role
        };
        first.into_iter().chain(beside).map(role).collect()
    }

    /// Forgets the executors that are gone. Returns false once there is nothing left to remember.
    fn drop_gone(&mut self) -> bool {
        self.sets.retain(|_, running| {
            if running.executors.extract_if(.., |executor| executor.gone.is_cancelled()).count() > 0 {
                running.role.handlers.clear();
                running.role.add_handlers(running.executors.iter().flat_map(|it| &it.handlers).cloned());
            }
            !running.executors.is_empty()
        });
        self.refused.take_if(|(_, at)| at.elapsed() >= REFUSAL_SHOWN_FOR);
        !self.sets.is_empty() || self.refused.is_some() || !self.presence.is_over(Instant::now())
    }
}

fn decode(bytes: &Bytes) -> Result<pb::DeclareSchedulesRequest, ApiError> {
    weight::check(METHOD, bytes)?;
    unknown::check(METHOD, bytes)?;
    pb::DeclareSchedulesRequest::decode(bytes.clone()).map_err(|error| {
        let why = format!("is no DeclareSchedulesRequest: {error}");
        Violations::one("hello.declaration", why, INVALID_FIELD).into()
    })
}

/// The status of an error. A mistake that waiting cannot end gets a code that ends a new executor.
fn refusal(error: &ApiError) -> Status {
    match error {
        ApiError::Rejected(rejection) if rejection.is_for_open_work() || super::lost_race(error) => {
            error.status()
        }
        _ => match error.status() {
            status if matches!(status.code(), Code::FailedPrecondition | Code::NotFound) => {
                // The gRPC libraries of Go and Java refuse details that have another code than their status.
                let whole = tonic_types::pb::Status::decode(status.details()).unwrap_or_default();
                let whole = tonic_types::pb::Status { code: Code::InvalidArgument.into(), ..whole };
                Status::with_details(Code::InvalidArgument, status.message(), whole.encode_to_vec().into())
            }
            status => status,
        },
    }
}

/// The answer to a new process. `told` is the declaration that its set has just made.
fn answer(
    key: &ScheduleKey,
    owner: Option<&Owner>,
    (digest, running): (u64, &Running),
    told: Option<&pb::Declaration>,
) -> Result<pb::Declared, Status> {
    let own = owner.and_then(|owner| Some((owner, owner.set_of_digest(digest)?.version)));
    let mut declared = pb::Declared::default();
    match (own, &running.refusal) {
        (None, None) if owner.is_some_and(|owner| owner.dropped.contains(&digest)) => {
            declared.notes.push(format!("the declared schedules of {key} are those of an old release, so newer ones stay in force"));
        }
        (None, Some((status, _))) if matches!(status.code(), Code::InvalidArgument | Code::PermissionDenied) => {
            return Err(status.clone());
        }
        (None, Some((status, _))) => declared.warnings.push(format!(
            "the declared schedules of {key} are not in force yet, and the cluster tries on: {}",
            status.message()
        )),
        (None, None) => declared.notes.push(format!("the declared schedules of {key} wait behind a newer set")),
        (Some((owner, version)), _) if version == owner.version => {
            declared.notes.push(format!("the declared schedules of {key} are in force, as version {version}"));
        }
        (Some((_, version)), Some((status, _))) => declared.warnings.push(format!(
            "the declared schedules of {key} are version {version}, and cannot come into force: {}",
            status.message()
        )),
        (Some((owner, version)), _) if owner.follows_executors() => declared.notes.push(format!(
            "the declared schedules of {key} are version {version}, and come into force once the executors of version {} are gone{}",
            owner.version,
            if owner.standing.roles.is_empty() { "" } else { ". Those that it lacks run beside it" }
        )),
        (Some((owner, version)), _) => declared.warnings.push(format!(
            "the declared schedules of {key} are version {version}, and version {} stays in force, because a command or a declaration has named it: \
             to change that, give `belfry owner use {key} {version}`",
            owner.version
        )),
    }
    if let Some(told) = told {
        declared.notes.extend(belfry_diagnosis::owners::changes(told));
        declared.warnings.extend(told.warnings.iter().cloned());
        declared.warnings.extend(told.consequences.iter().flat_map(|it| it.notes.iter().cloned()));
    }
    Ok(declared)
}
