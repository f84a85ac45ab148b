//! `BackfillService`.

use arcstr::ArcStr;
use belfry_core::account::Right;
use belfry_core::backfill::{
    Backfill, BackfillMode, BackfillRequest, BackfillScope, BackfillState, BackfillVerb,
};
use belfry_core::coverage::{PeriodKind, Periods, Window};
use belfry_core::object::{Object, ObjectKind};
use belfry_core::{Action, BackfillId, Rejection, ScheduleKey, State, UnixMillis};
use belfry_diagnosis::periods;
use belfry_proto::v1 as pb;
use belfry_proto::v1::backfill_service_server::BackfillService;
use belfry_schedule::{INVALID_FIELD, Violations};
use tonic::{Request, Response, Status};

use super::object_of;
use crate::access::Caller;
use crate::api::consequences::{Flags, Foreseen};
use crate::api::downstream::backfilled_with;
use crate::api::encode::timestamp;
use crate::api::propose::request_key;
use crate::api::{Api, Freshness, QUESTIONS_MAX};
use crate::codec::normal::instant;
use crate::errors::ApiError;
use crate::names;
use crate::shares::pace::breathe;
use crate::timings::CompiledTiming;
use belfry_timing::{Budget, Spent};

/// Limit on the instants of one backfill. They run one at a time, so this is days of work.
const INSTANTS_MAX: usize = 100_000;

/// Limit on the rests of windows that an answer names.
const RESTS_MAX: usize = 10;

#[tonic::async_trait]
impl BackfillService for Api {
    async fn create_backfill(
        &self,
        request: Request<pb::CreateBackfillRequest>,
    ) -> Result<Response<pb::Backfill>, Status> {
        let caller = Caller::of(&request);
        Ok(Response::new(self.make_backfill(&caller, request.into_inner()).await?))
    }

    async fn get_backfill(
        &self,
        request: Request<pb::GetBackfillRequest>,
    ) -> Result<Response<pb::Backfill>, Status> {
        let (freshness, caller) = (Freshness::of(&request), Caller::of(&request));
        let name = request.into_inner().name;
        let (key, id) = self.backfill_name(&name)?;
        let permit = caller.may(Right::View, &key.namespace).map_err(ApiError::from)?;
        self.barrier(&permit, freshness).await.map_err(Status::from)?;
        let found = self.0.replica.read(|state| find(state, &key, id).map(|backfill| encode(&key, backfill)));
        Ok(Response::new(found.ok_or(ApiError::from(Rejection::BackfillNotFound { backfill: id }))?))
    }

    async fn list_backfills(
        &self,
        request: Request<pb::ListBackfillsRequest>,
    ) -> Result<Response<pb::ListBackfillsResponse>, Status> {
        let (freshness, caller) = (Freshness::of(&request), Caller::of(&request));
        let mut found = Violations::default();
        let parent = request.into_inner().parent;
        let key = found.take("parent", names::parse_schedule(&parent, self.name_max()));
        let key = found.or(key).map_err(ApiError::from)?;
        let permit = caller.may(Right::View, &key.namespace).map_err(ApiError::from)?;
        self.barrier(&permit, freshness).await.map_err(Status::from)?;
        let listed = self.0.replica.read(|state| {
            let schedule = state.schedule_named(&key)?;
            let mut backfills: Vec<_> =
                state.backfills_of(schedule.id).map(|backfill| encode(&key, backfill)).collect();
            backfills.reverse();
            Some(backfills)
        });
        let backfills = listed.ok_or(ApiError::ScheduleNotFound { name: parent })?;
        Ok(Response::new(pb::ListBackfillsResponse { backfills }))
    }

    async fn pause_backfill(
        &self,
        request: Request<pb::ControlBackfillRequest>,
    ) -> Result<Response<pb::Backfill>, Status> {
        let caller = Caller::of(&request);
        Ok(Response::new(self.control_backfill(&caller, request.into_inner(), BackfillVerb::Pause).await?))
    }

    async fn resume_backfill(
        &self,
        request: Request<pb::ControlBackfillRequest>,
    ) -> Result<Response<pb::Backfill>, Status> {
        let caller = Caller::of(&request);
        Ok(Response::new(self.control_backfill(&caller, request.into_inner(), BackfillVerb::Resume).await?))
    }

    async fn cancel_backfill(
        &self,
        request: Request<pb::ControlBackfillRequest>,
    ) -> Result<Response<pb::Backfill>, Status> {
        let caller = Caller::of(&request);
        Ok(Response::new(self.control_backfill(&caller, request.into_inner(), BackfillVerb::Cancel).await?))
    }
}

impl Api {
    async fn make_backfill(
        &self,
        caller: &Caller,
        mut request: pb::CreateBackfillRequest,
    ) -> Result<pb::Backfill, ApiError> {
        let mut found = Violations::default();
        let flags = Flags::take(request.validate_only, &mut request.explain);
        let request_key = request_key(&mut request, caller, &mut found);
        let key = found.take("parent", names::parse_schedule(&request.parent, self.name_max()));
        let given = request.backfill.take().unwrap_or_default();
        let mut time = |name: &str, at: Option<&prost_types::Timestamp>| {
            let read = at.and_then(instant);
            if read.is_none() {
                found.add(format_args!("backfill.{name}"), "is required, as a time");
            }
            read
        };
        let start = time("start_time", given.start_time.as_ref());
        let end = time("end_time", given.end_time.as_ref());
        let now = self.0.clock.now();
        if let (Some(start), Some(end)) = (start, end)
            && start >= end
        {
            found.add("backfill.end_time", "is not after start_time");
        }
        let (reason, actor) = (given.reason.as_str(), given.actor.as_str());
        self.check_words("backfill.", reason, actor, &mut found);
        let mode = match given.mode() {
            pb::backfill::Mode::Unspecified | pb::backfill::Mode::Missing => BackfillMode::Missing,
            pb::backfill::Mode::Reprocess => BackfillMode::Reprocess,
        };
        let range = start.zip(end);
        let (key, (from_at, until_at)) = found.or(key.zip(range))?;
        let permit = caller.may(Right::Run, &key.namespace)?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        let scope =
            BackfillScope { failed: given.include_failed, partial: given.include_partial, owed_only: false };
        let counted = async {
            has_passed(until_at, now)?;
            self.count_for_backfill(&key, mode, scope, (from_at, until_at)).await
        };
        let (expected, left_out) = match counted.await {
            Ok(counted) => counted,
            // A repeated request can be refused because of its own backfill, or by a leader whose clock is
            // behind.
            Err(refusal) if !request.validate_only => {
                let made = object_of(self.answered(&permit, &key, request_key, refusal).await?)?;
                return self.created(&key, &made, &request);
            }
            Err(refusal) => return Err(refusal),
        };
        let actor = caller.signed(actor).into();
        let asked =
            BackfillRequest { from_at, until_at, mode, scope, expected, actor, reason: reason.into() };
        let action = Action::CreateBackfill { key: key.clone(), request: asked };
        let action = self.downstream(action, request.downstream)?;
        let schedules_left_out = self.schedules_left_out(&key, &action);
        let Foreseen { checked, consequences } =
            self.look_ahead(&permit, flags, request_key.as_ref(), &action).await?;
        if let Some(checked) = checked {
            let made = encode_object(&key, &object_of(checked.outcome)?)?;
            return Ok(pb::Backfill {
                name: String::new(),
                left_out,
                schedules_left_out,
                consequences,
                ..made
            });
        }
        let made = object_of(self.propose(&permit, now, request_key, action).await?)?;
        Ok(pb::Backfill {
            left_out,
            schedules_left_out,
            consequences,
            ..self.created(&key, &made, &request)?
        })
    }

    /// A new backfill, with those that were made downstream of it.
    fn created(
        &self,
        key: &ScheduleKey,
        made: &Object,
        request: &pb::CreateBackfillRequest,
    ) -> Result<pb::Backfill, ApiError> {
        let mut backfill = encode_object(key, made)?;
        if request.downstream {
            (backfill.chain_count, backfill.downstream) =
                self.0.replica.read(|state| backfilled_with(state, BackfillId(made.id.0)));
        }
        Ok(backfill)
    }

    /// Counts the instants of a range, and lists the rests of windows that stay out. It refuses what the state machine
    /// would refuse, in words that name the field.
    async fn count_for_backfill(
        &self,
        key: &ScheduleKey,
        mode: BackfillMode,
        scope: BackfillScope,
        range @ (from_at, until_at): (UnixMillis, UnixMillis),
    ) -> Result<(u64, Vec<pb::Period>), ApiError> {
        let found = self.0.replica.read(|state| {
            let not_found = || Rejection::ScheduleNotFound { key: key.clone() };
            let schedule = state.schedule_named(key).ok_or_else(not_found)?;
            state.backfill_possible(schedule.id, mode, from_at, until_at)?;
            let definition = state.timed_by(schedule).definition.clone();
            let calendars = self.0.timings.calendars(state, &key.namespace, &definition.timing)?;
            let coverage = (mode == BackfillMode::Missing).then(|| state.periods_alone(schedule.id));
            Ok::<_, ApiError>((definition, calendars, coverage))
        });
        let mut left_out = Vec::new();
        // Count outside the lock: a range can have many instants.
        let counted = async {
            let (definition, calendars, coverage) = found?;
            let timing = Some(&definition.timing).filter(|timing| timing.fixed_delay.is_none());
            let timing = timing.map(|timing| self.0.timings.compile(timing, &calendars)).transpose()?;
            let (mut timed, within) = (0, Window::of_range(from_at, until_at));
            if let Some(timing) = &timing {
                timed = count_instants(timing, range).await?;
                left_out =
                    coverage.as_ref().map(|coverage| rests(coverage, timing, within)).unwrap_or_default();
            }
            let Some(coverage) = coverage else { return Ok(timed) };
            let rests = if scope.partial { std::mem::take(&mut left_out).len() } else { 0 };
            let not_done = coverage.ending_in(within).filter(|span| scope.takes(span.kind));
            Ok(timed.max(not_done.map(|span| span.count as usize).sum()).max(rests))
        };
        match counted.await {
            Err(ApiError::Rejected(Rejection::LedgerTooShort { pruned_until, .. })) => Err(Violations::one(
                "backfill.start_time",
                format_args!(
                    "the coverage has no details up to {}: some of that work may be done; begin after it, or use REPROCESS",
                    belfry_timing::format_time(pruned_until.0)
                ),
                INVALID_FIELD,
            )
            .into()),
            Ok(count) if count > INSTANTS_MAX => Err(Violations::one(
                "backfill.end_time",
                format_args!("the range has more than {INSTANTS_MAX} instants: take a shorter one"),
                INVALID_FIELD,
            )
            .into()),
            Ok(0) => Err(Violations::one(
                "backfill.start_time",
                "the timing has no instant in the range",
                INVALID_FIELD,
            )
            .into()),
            other => other.map(|count| (count as u64, left_out)),
        }
    }

    async fn control_backfill(
        &self,
        caller: &Caller,
        mut request: pb::ControlBackfillRequest,
        verb: BackfillVerb,
    ) -> Result<pb::Backfill, ApiError> {
        let mut found = Violations::default();
        let flags = Flags::take(request.validate_only, &mut request.explain);
        // The three verbs have the same request message, so the verb must be part of the fingerprint.
        let request_key = request_key(&mut request, caller, &mut found).map(|key| {
            let fingerprint = key.fingerprint.rotate_left(verb as u32);
            belfry_core::command::RequestKey { fingerprint, ..key }
        });
        match verb {
            BackfillVerb::Pause | BackfillVerb::Cancel | BackfillVerb::StopRepair => {
                self.check_words("", &request.reason, &request.actor, &mut found);
            }
            BackfillVerb::Resume => {}
        }
        found.check()?;
        let (key, id) = self.backfill_name(&request.name)?;
        let permit = caller.may(Right::Run, &key.namespace)?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        if self.0.replica.read(|state| find(state, &key, id).is_none()) {
            let refusal = Rejection::BackfillNotFound { backfill: id }.into();
            if request.validate_only {
                return Err(refusal);
            }
            return encode_object(
                &key,
                &object_of(self.answered(&permit, &key, request_key, refusal).await?)?,
            );
        }
        let actor: ArcStr = caller.signed(&request.actor).into();
        let action = Action::ControlBackfill { backfill: id, verb, actor, reason: request.reason.into() };
        let Foreseen { checked, consequences } =
            self.look_ahead(&permit, flags, request_key.as_ref(), &action).await?;
        let outcome = match checked {
            Some(checked) => checked.outcome,
            None => self.propose(&permit, self.0.clock.now(), request_key, action).await?,
        };
        Ok(pb::Backfill { consequences, ..encode_object(&key, &object_of(outcome)?)? })
    }

    fn backfill_name(&self, name: &str) -> Result<(ScheduleKey, BackfillId), ApiError> {
        let mut found = Violations::default();
        let read = found.take("name", names::parse_backfill(name, self.name_max()));
        Ok(found.or(read)?)
    }
}

/// Finds a backfill of the current schedule of a name.
fn find<'a>(state: &'a State, key: &ScheduleKey, id: BackfillId) -> Option<&'a Backfill> {
    let schedule = state.schedule_named(key)?;
    state.backfill(id).filter(|backfill| backfill.schedule == schedule.id)
}

/// Counts the instants in `[from_at, until_at)`, up to one more than a backfill may have.
async fn count_instants(
    timing: &CompiledTiming,
    (from_at, until_at): (UnixMillis, UnixMillis),
) -> Result<usize, Violations> {
    let too_costly = |Spent| {
        let why = "the exclusions of the timing make the instants of this range too costly to find: take a shorter one";
        Violations::one("backfill.end_time", why, INVALID_FIELD)
    };
    let (mut budget, mut last, mut count) = (Budget::new(QUESTIONS_MAX), from_at.0.saturating_sub(1), 0);
    while count <= INSTANTS_MAX
        && let Some(at) = budget.next(timing, last).map_err(too_costly)?.filter(|at| *at < until_at.0)
    {
        (last, count) = (at, count + 1);
        breathe().await;
    }
    Ok(count)
}

/// The rests of windows that are partly handed out, and end in a range: time at the borders of time that is not.
fn rests(coverage: &Periods, timing: &CompiledTiming, within: Window) -> Vec<pb::Period> {
    let of_part = |part: Window| {
        let first = if part.start > Window::ALL.start { timing.next(part.start.0 - 1) } else { None };
        let head = first.map(|at| Window::new(part.start, part.end.min(UnixMillis(at))));
        let last = timing.previous(part.end.0 + 1).filter(|at| *at >= part.start.0);
        head.into_iter().chain(last.map(|at| Window::new(UnixMillis(at), part.end)))
    };
    let rests = coverage.parts(Window::ALL, |kind| kind == PeriodKind::Before).into_iter().flat_map(of_part);
    let rests = rests.filter(|rest| !rest.is_empty() && within.has(rest.end)).take(RESTS_MAX);
    rests.map(|rest| periods::period(rest, PeriodKind::Before)).collect()
}

fn encode_object(key: &ScheduleKey, object: &Object) -> Result<pb::Backfill, ApiError> {
    match &object.kind {
        ObjectKind::Backfill(backfill) => Ok(encode(key, backfill)),
        _other => Err(ApiError::WrongOutcome),
    }
}

fn encode(key: &ScheduleKey, backfill: &Backfill) -> pb::Backfill {
    use pb::backfill::State as Wire;
    let (state, verdict, completed_at) = match &backfill.state {
        BackfillState::Running => (Wire::Running, None, None),
        BackfillState::Paused(verdict) => (Wire::Paused, Some(verdict), None),
        BackfillState::Cancelled(verdict) => (Wire::Cancelled, Some(verdict), None),
        BackfillState::Completed { at } => (Wire::Completed, None, Some(*at)),
    };
    let counts = &backfill.counts;
    pb::Backfill {
        name: names::backfill_name(key, backfill.id),
        consequences: None,
        start_time: Some(timestamp(backfill.from_at)),
        end_time: Some(timestamp(backfill.until_at)),
        mode: match backfill.mode {
            BackfillMode::Missing => pb::backfill::Mode::Missing,
            BackfillMode::Reprocess => pb::backfill::Mode::Reprocess,
        }
        .into(),
        repair: backfill.repair.is_some(),
        repair_name: match backfill.repair {
            Some(_) => names::repair_name(&key.namespace, backfill.created.at),
            None => String::new(),
        },
        include_failed: backfill.scope.failed,
        include_partial: backfill.scope.partial,
        left_out: Vec::new(),
        downstream: Vec::new(),
        chain_count: 0,
        schedules_left_out: Vec::new(),
        reason: backfill.created.reason.to_string(),
        actor: backfill.created.actor.to_string(),
        state: state.into(),
        create_time: Some(timestamp(backfill.created.at)),
        instant_count: backfill.expected,
        cursor_time: Some(timestamp(backfill.cursor)),
        created_count: counts.created,
        present_count: counts.present,
        succeeded_count: counts.succeeded,
        unsuccessful_count: counts.unsuccessful,
        not_started_count: counts.not_started,
        changed_by: verdict.map_or_else(String::new, |verdict| verdict.actor.to_string()),
        change_reason: verdict.map_or_else(String::new, |verdict| verdict.reason.to_string()),
        change_time: verdict.map(|verdict| verdict.at).or(completed_at).map(timestamp),
    }
}

/// Refuses a range that has not passed: a backfill runs past instants.
fn has_passed(until_at: UnixMillis, now: UnixMillis) -> Result<(), ApiError> {
    let mut found = Violations::default();
    if until_at > now.next() {
        found.add("backfill.end_time", "is in the future: a backfill runs instants that have passed");
    }
    Ok(found.or(Some(()))?)
}
