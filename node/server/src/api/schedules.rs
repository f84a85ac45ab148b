//! `ScheduleService`.

use std::pin::Pin;

use belfry_core::account::Right;
use belfry_core::command::{RequestKey, ResumeMissed};
use belfry_core::{Action, Outcome, Rejection, Revision, ScheduleKey};
use belfry_diagnosis::items;
use belfry_proto::v1 as pb;
use belfry_proto::v1::schedule_service_server::ScheduleService;
use belfry_schedule::Violations;
use futures_util::Stream;
use tonic::{Request, Response, Status};

use super::batch::Single as _;
use super::delegate::delegate;
use super::encode::{self, NEXT_TIMES, ScheduleEncoder, ScheduleView};
use super::watch::Changes;
use super::{Api, Freshness, encoded};
use crate::access::{Caller, Permit};
use crate::errors::ApiError;
use crate::names;
use crate::traces::CallSpan;

type Answer<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl ScheduleService for Api {
    type WatchSchedulesStream = Changes<pb::WatchSchedulesResponse>;
    type StreamSchedulesStream =
        Pin<Box<dyn Stream<Item = Result<pb::ListSchedulesResponse, Status>> + Send>>;

    delegate! {
        read get_schedule(GetScheduleRequest) -> pb::Schedule = get;
        read list_schedules(ListSchedulesRequest) -> pb::ListSchedulesResponse = list;
        call pause_schedule(PauseScheduleRequest) -> pb::Schedule = pause;
        call resume_schedule(ResumeScheduleRequest) -> pb::Schedule = resume;
        call check_schedule(CheckScheduleRequest) -> pb::CheckScheduleResponse = check_start;
        read get_coverage(GetCoverageRequest) -> pb::Coverage = coverage;
        read list_owed_periods(ListOwedPeriodsRequest) -> pb::ListOwedPeriodsResponse = owed_periods;
        call dismiss_debt(DismissDebtRequest) -> pb::DismissDebtResponse = dismiss;
        read preview_timing(PreviewTimingRequest) -> pb::TimingPreview = preview_timing_of;
        call watch_schedules(WatchSchedulesRequest) -> Self::WatchSchedulesStream = watch_schedules_from;
        read batch_get_schedules(BatchGetSchedulesRequest) -> pb::BatchSchedulesResponse = batch_get;
        call batch_update_schedules(BatchUpdateSchedulesRequest) -> pb::BatchSchedulesResponse = batch_update;
        call batch_delete_schedules(BatchDeleteSchedulesRequest) -> pb::BatchSchedulesResponse = batch_delete;
    }

    async fn create_schedule(&self, request: Request<pb::CreateScheduleRequest>) -> Answer<pb::Schedule> {
        encoded::typed(encoded::create, self, request).await
    }

    async fn batch_create_schedules(
        &self,
        request: Request<pb::BatchCreateSchedulesRequest>,
    ) -> Answer<pb::BatchSchedulesResponse> {
        encoded::typed(encoded::batch_create, self, request).await
    }

    async fn update_schedule(&self, request: Request<pb::UpdateScheduleRequest>) -> Answer<pb::Schedule> {
        let (caller, span) = (Caller::of(&request), CallSpan::of(&request));
        let update = self.read_update(&caller, request.into_inner(), NEXT_TIMES)?;
        let schedule = update.carry_out(self).await?;
        note_schedule(span, &schedule);
        Ok(Response::new(schedule))
    }

    async fn delete_schedule(&self, request: Request<pb::DeleteScheduleRequest>) -> Answer<()> {
        let caller = Caller::of(&request);
        Ok(Response::new(self.read_deletion(&caller, request.into_inner())?.delete(self).await?))
    }

    async fn trigger_schedule(&self, request: Request<pb::TriggerScheduleRequest>) -> Answer<pb::Run> {
        let (caller, span) = (Caller::of(&request), CallSpan::of(&request));
        let span = if request.get_ref().validate_only { None } else { span };
        let run = self.trigger(&caller, request.into_inner()).await?;
        span.iter().for_each(|span| span.link_to_run(&run));
        Ok(Response::new(run))
    }

    async fn make_up(&self, request: Request<pb::MakeUpRequest>) -> Answer<pb::Run> {
        let (caller, span) = (Caller::of(&request), CallSpan::of(&request));
        let span = if request.get_ref().validate_only { None } else { span };
        let run = self.make_up_period(&caller, request.into_inner()).await?;
        span.iter().for_each(|span| span.link_to_run(&run));
        Ok(Response::new(run))
    }

    async fn stream_schedules(
        &self,
        request: Request<pb::ListSchedulesRequest>,
    ) -> Answer<Self::StreamSchedulesStream> {
        let freshness = Freshness::of(&request);
        let caller = Caller::of(&request);
        Ok(Response::new(Box::pin(self.pages(caller, request.into_inner(), freshness)?)))
    }
}

/// Names a schedule in the span of the call that made or changed it.
pub(super) fn note_schedule(span: Option<CallSpan>, schedule: &pb::Schedule) {
    let Some(span) = span else { return };
    if let Ok(key) = names::parse_schedule(&schedule.name, usize::MAX) {
        span.note_schedule(&key, schedule.generation);
    }
}

impl Api {
    pub(super) async fn get(
        &self,
        caller: &Caller,
        request: pb::GetScheduleRequest,
        freshness: Freshness,
    ) -> Result<pb::Schedule, ApiError> {
        self.get_with_recent(caller, &request.name, freshness, 0).await
    }

    /// Reads a schedule with the states of so many of its newest runs.
    pub(super) async fn get_with_recent(
        &self,
        caller: &Caller,
        name: &str,
        freshness: Freshness,
        recent: usize,
    ) -> Result<pb::Schedule, ApiError> {
        let key = self.read_name("name", name)?;
        let permit = caller.may(Right::View, &key.namespace)?;
        self.barrier(&permit, freshness).await?;
        let mut view = self.view(&key)?;
        let id = view.schedule.id;
        view.recent = self.0.replica.read(|state| encode::recent(state, id, recent));
        let mut schedule = encode::schedule(&view, self.0.clock.now(), NEXT_TIMES);
        if view.schedule.done_within().is_some() {
            let status = schedule.status.get_or_insert_default();
            let next = status.next_times.first().map(super::report::instant);
            let now = self.0.clock.now();
            status.deadline = self.0.replica.read(|state| {
                let stored = state.schedule(id)?;
                let moment = crate::freeze::moment(state, &self.0.timings, stored, now, &mut 0);
                Some(Box::new(belfry_diagnosis::deadline::status(state, stored, next, moment)))
            });
        }
        if view.schedule.is_group() && view.schedule.definition.has_roster() {
            let executors = self.executors_for(caller).executors;
            let left_out = self
                .0
                .replica
                .read(|state| items::left_out(state, &view.schedule, &executors, self.0.room.quota));
            schedule.status.get_or_insert_default().warnings.extend(left_out);
        }
        Ok(schedule)
    }

    fn read_name(&self, field: &str, name: &str) -> Result<ScheduleKey, ApiError> {
        let mut found = Violations::default();
        let key = found.take(field, names::parse_schedule(name, self.name_max()));
        Ok(found.or(key)?)
    }

    pub(super) fn view(&self, key: &ScheduleKey) -> Result<ScheduleView, ApiError> {
        let view = |state: &belfry_core::State| {
            state
                .schedule_named(key)
                .map(|schedule| ScheduleView::of(state, &self.0.timings, schedule.clone()))
        };
        let view = self.0.replica.read(view);
        view.ok_or_else(|| Rejection::ScheduleNotFound { key: key.clone() }.into())
    }

    /// Answers a repeated request with its schedule, or refuses it if it is no repetition (API-2).
    pub(super) async fn repeated(
        &self,
        permit: &Permit,
        key: &ScheduleKey,
        request: Option<RequestKey>,
        refusal: ApiError,
        next_times: usize,
    ) -> Result<pb::Schedule, ApiError> {
        self.encode_outcome(self.answered(permit, key, request, refusal).await?, next_times)
    }

    /// Returns the outcome of a repeated request that is refused now because the schedule or the time has
    /// moved on. A request that is no repetition gets the refusal (API-2).
    pub(super) async fn answered(
        &self,
        permit: &Permit,
        key: &ScheduleKey,
        request: Option<RequestKey>,
        refusal: ApiError,
    ) -> Result<Outcome, ApiError> {
        if request.is_none() {
            return Err(refusal);
        }
        // Only the state machine knows the outcomes, and only a command can ask it. This one cannot succeed:
        // revisions begin with 1.
        let (expected, missed) = (Some(Revision::default()), ResumeMissed::Skip);
        let action = Action::ResumeSchedule {
            key: key.clone(),
            expected,
            reason: None,
            missed,
            since: None,
            actor: "".into(),
        };
        match self.propose(permit, self.0.clock.now(), request, action).await {
            Err(ApiError::Rejected(
                Rejection::ScheduleNotFound { .. } | Rejection::RevisionMismatch { .. },
            )) => Err(refusal),
            other => other,
        }
    }

    /// Encodes the schedule that a proposal returned, with its current counts.
    pub(super) fn encode_outcome(
        &self,
        outcome: Outcome,
        next_times: usize,
    ) -> Result<pb::Schedule, ApiError> {
        Ok(encode::schedule(&self.view_of(outcome)?, self.0.clock.now(), next_times))
    }

    /// The bytes of [`Api::encode_outcome`].
    pub(super) fn outcome_bytes(
        &self,
        encoder: &mut ScheduleEncoder,
        outcome: Outcome,
        next_times: usize,
    ) -> Result<Vec<u8>, ApiError> {
        Ok(encoder.encode(&self.view_of(outcome)?, self.0.clock.now(), next_times))
    }

    fn view_of(&self, outcome: Outcome) -> Result<ScheduleView, ApiError> {
        let (Outcome::Schedule(schedule) | Outcome::Deleted { schedule, .. }) = outcome else {
            return Err(ApiError::WrongOutcome);
        };
        Ok(self.0.replica.read(|state| ScheduleView::of(state, &self.0.timings, *schedule)))
    }
}
