//! `RunService`: reads the ledger, and carries out decisions about single runs.

use std::collections::BTreeSet;

use belfry_core::account::Right;
use belfry_core::command::RequestKey;
use belfry_core::run::{Resolution, RunState};
use belfry_core::{Action, Outcome, Run, RunId, ScheduleKey, State};
use belfry_diagnosis::periods;
use belfry_proto::v1 as pb;
use belfry_proto::v1::run_service_server::RunService;
use belfry_schedule::Violations;
use tonic::{Request, Response, Status};

use super::consequences::{Flags, Foreseen};
use super::delegate::delegate;
use super::encode::{self, Output, RunView};
use super::propose::request_key;
use super::watch::Changes;
use super::{Api, Freshness};
use crate::access::{Caller, Permit};
use crate::errors::ApiError;
use crate::names;
use crate::names::RunKey;
use crate::traces::CallSpan;

#[tonic::async_trait]
impl RunService for Api {
    type WatchRunsStream = Changes<pb::WatchRunsResponse>;

    delegate! {
        read get_run(GetRunRequest) -> pb::Run = run;
        read list_runs(ListRunsRequest) -> pb::ListRunsResponse = runs;
        call cancel_run(CancelRunRequest) -> pb::Run = cancel;
        call resolve_run(ResolveRunRequest) -> pb::Run = resolve;
        read report_runs(ReportRunsRequest) -> pb::ReportRunsResponse = report;
        read explain_run(ExplainRunRequest) -> pb::RunExplanation = explain;
        call tail_run(TailRunRequest) -> Self::TailRunStream = tail;
        read get_attention(GetAttentionRequest) -> pb::Attention = attention;
        read get_timeline(GetTimelineRequest) -> pb::Timeline = timeline;
        read forecast_fires(ForecastFiresRequest) -> pb::FireForecast = forecast;
        call watch_runs(WatchRunsRequest) -> Self::WatchRunsStream = watch_runs_from;
    }

    type TailRunStream = Changes<pb::RunOutput>;

    async fn repeat_run(&self, request: Request<pb::RepeatRunRequest>) -> Result<Response<pb::Run>, Status> {
        let (caller, span) = (Caller::of(&request), CallSpan::of(&request));
        let span = if request.get_ref().validate_only { None } else { span };
        let run = self.repeat(&caller, request.into_inner()).await?;
        span.iter().for_each(|span| span.link_to_run(&run));
        Ok(Response::new(run))
    }
}

/// The schedules whose runs are listed.
#[derive(Clone, Debug)]
pub(super) enum Scope {
    Schedule(ScheduleKey),
    Namespace(String),
    Everything,
}

impl Scope {
    pub(super) fn of(namespace: Option<&str>, name: Option<&str>) -> Self {
        match (namespace, name) {
            (Some(namespace), Some(name)) => Scope::Schedule(ScheduleKey::new(namespace, name)),
            (Some(namespace), None) => Scope::Namespace(namespace.to_owned()),
            (None, _) => Scope::Everything,
        }
    }

    /// The scope with the present name of a schedule in place of a former one.
    pub(super) fn by_present_name(self, state: &State) -> Self {
        match self {
            Scope::Schedule(key) => Scope::Schedule(state.renamed(&key).unwrap_or(key)),
            Scope::Namespace(_) | Scope::Everything => self,
        }
    }

    pub(super) fn has(&self, state: &State, run: &Run) -> bool {
        match self {
            Scope::Schedule(key) => state
                .schedule(run.schedule)
                .is_some_and(|of| of.key.is_within(state.renamed(key).as_ref().unwrap_or(key))),
            Scope::Everything => true,
            Scope::Namespace(namespace) => {
                state.schedule(run.schedule).is_some_and(|schedule| *schedule.key.namespace == **namespace)
            }
        }
    }
}

impl Api {
    async fn run(
        &self,
        caller: &Caller,
        request: pb::GetRunRequest,
        freshness: Freshness,
    ) -> Result<pb::Run, ApiError> {
        let mut found = Violations::default();
        let name = found.take("name", names::parse_run(&request.name, self.name_max()));
        let (key, run) = found.or(name)?;
        let views = caller.may(Right::View, &key.namespace);
        // An executor looks at the runs of its pools, to go on with those of another one.
        let permit =
            views.clone().or_else(|denied| caller.executes().then(|| caller.is_known()).ok_or(denied))?;
        self.barrier(&permit, freshness).await?;
        let (view, pool) = self.0.replica.read(|state| {
            let run = find(state, &key, run);
            let pool = run.and_then(|run| Some(state.schedule(run.schedule)?.definition_of(run.generation)));
            (run.and_then(|run| RunView::of(state, run)), pool.map(|definition| definition.pool.clone()))
        });
        if pool.is_none_or(|pool| caller.may_execute(&pool).is_err()) {
            views.clone()?;
        }
        let view = view.ok_or(ApiError::RunNotFound { name: request.name })?;
        if views.is_err() {
            // The executor learns only who holds the run, and whether it is over.
            let pb::Run { name, state, idempotency_key, executor, fencing_token, .. } =
                encode::run(view, Output::LeftOut);
            return Ok(pb::Run {
                name,
                state,
                idempotency_key,
                executor,
                fencing_token,
                ..Default::default()
            });
        }
        let progress = self.progress(&view.run);
        let period = self.0.replica.read(|state| periods::of_run(state, state.run(view.run.id)?));
        let belfry_core::Run { schedule, generation, created_at, .. } = view.run;
        let then = self.0.replica.read(|state| state.definition_then(schedule, generation, created_at));
        let params = view.run.rare.params.by_name(then.as_ref().map_or(&[], |then| &then.params));
        let item_runs = self.item_runs(&view.run);
        Ok(pb::Run { progress, period, params, item_runs, ..encode::run(view, Output::Included) })
    }

    /// The latest note of a running attempt. Only the leader hears it.
    pub(super) fn progress(&self, run: &belfry_core::Run) -> String {
        let RunState::Running(lease) = &run.state else { return String::new() };
        self.0.leader.progress(run.id, lease.token).unwrap_or_default()
    }

    async fn cancel(&self, caller: &Caller, mut request: pb::CancelRunRequest) -> Result<pb::Run, ApiError> {
        let mut found = Violations::default();
        let flags = Flags::take(request.validate_only, &mut request.explain);
        let request_key = request_key(&mut request, caller, &mut found);
        let (name, reason, actor) = (&request.name, &request.reason, &request.actor);
        let decision = self.read_decision(name, reason, actor, &mut found);
        let (key, run) = found.or(decision)?;
        let permit = caller.may(Right::Run, &key.namespace)?;
        let (id, view) = self.find_run(&permit, &key, run, name).await?;
        let action =
            Action::CancelRun { run: id, actor: caller.signed(actor).into(), reason: reason.as_str().into() };
        let Foreseen { checked, consequences } =
            self.look_ahead(&permit, flags, request_key.as_ref(), &action).await?;
        if checked.is_some() {
            return Ok(pb::Run { consequences, ..encode::run(view, Output::LeftOut) });
        }
        let before = view.run.state.ended_at();
        let run = self.decide(&permit, request_key, action).await?;
        if before.is_none() && run.state() == pb::run::State::Cancelled {
            self.0.metrics.count_runs_ended("CANCELLED", 1);
        }
        Ok(pb::Run { consequences, ..run })
    }

    async fn resolve(
        &self,
        caller: &Caller,
        mut request: pb::ResolveRunRequest,
    ) -> Result<pb::Run, ApiError> {
        let mut found = Violations::default();
        let flags = Flags::take(request.validate_only, &mut request.explain);
        let request_key = request_key(&mut request, caller, &mut found);
        let resolution = found.take("outcome", resolution(request.outcome())).unwrap_or(Resolution::Failed);
        let (name, reason, actor) = (&request.name, &request.reason, &request.actor);
        let decision = self.read_decision(name, reason, actor, &mut found);
        let (key, run) = found.or(decision)?;
        let permit = caller.may(Right::Run, &key.namespace)?;
        let (id, view) = self.find_run(&permit, &key, run, name).await?;
        let action = Action::ResolveRun {
            run: id,
            resolution,
            actor: caller.signed(actor).into(),
            reason: reason.as_str().into(),
        };
        let Foreseen { checked, consequences } =
            self.look_ahead(&permit, flags, request_key.as_ref(), &action).await?;
        if checked.is_some() {
            return Ok(pb::Run { consequences, ..encode::run(view, Output::LeftOut) });
        }
        Ok(pb::Run { consequences, ..self.decide(&permit, request_key, action).await? })
    }

    /// Reads the fields of a decision about a run: its name, the reason and the actor.
    pub(super) fn read_decision(
        &self,
        name: &str,
        reason: &str,
        actor: &str,
        found: &mut Violations,
    ) -> Option<(ScheduleKey, RunKey)> {
        self.check_words("", reason, actor, found);
        found.take("name", names::parse_run(name, self.name_max()))
    }

    /// Checks the reason and the actor of a decision.
    pub(super) fn check_words(&self, prefix: &str, reason: &str, actor: &str, found: &mut Violations) {
        let field = |name: &str| format!("{prefix}{name}");
        if reason.trim().is_empty() {
            found.add(field("reason"), "is required: say why, for the record");
        }
        found.limit(field("reason"), reason.len(), self.0.limits.description_bytes_max, "bytes");
        found.limit(field("actor"), actor.len(), self.name_max(), "bytes");
    }

    pub(super) async fn find_run(
        &self,
        permit: &Permit,
        key: &ScheduleKey,
        run: RunKey,
        name: &str,
    ) -> Result<(RunId, RunView), ApiError> {
        self.barrier(permit, Freshness::Linearizable).await?;
        let found = self.0.replica.read(|state| {
            let run = find(state, key, run)?;
            Some((run.id, RunView::of(state, run)?))
        });
        found.ok_or_else(|| ApiError::RunNotFound { name: name.to_owned() })
    }

    pub(super) async fn decide(
        &self,
        permit: &Permit,
        request: Option<RequestKey>,
        action: Action,
    ) -> Result<pb::Run, ApiError> {
        let Outcome::Run(run) = self.propose(permit, self.0.clock.now(), request, action).await? else {
            return Err(ApiError::WrongOutcome);
        };
        let view = self.0.replica.read(|state| RunView::of(state, &run));
        Ok(encode::run(view.ok_or(ApiError::WrongOutcome)?, Output::LeftOut))
    }
}

/// Reads the verdict on an UNKNOWN run.
pub(super) fn resolution(outcome: pb::resolve_run_request::Outcome) -> Result<Resolution, &'static str> {
    use pb::resolve_run_request::Outcome as Wire;
    match outcome {
        Wire::Succeeded => Ok(Resolution::Succeeded),
        Wire::Failed => Ok(Resolution::Failed),
        Wire::DidNotRun => Ok(Resolution::DidNotRun),
        Wire::Unspecified => Err("is required: SUCCEEDED, FAILED or DID_NOT_RUN"),
    }
}

/// Finds a run by name. Runs of the current schedule come first, then those of deleted schedules of the same
/// name.
pub(super) fn find<'a>(state: &'a State, key: &ScheduleKey, run: RunKey) -> Option<&'a Run> {
    let mut schedules = state.schedule_named(key).into_iter().chain(state.deleted_named(key));
    schedules.find_map(|schedule| state.run_at(schedule.id, run.nominal_at, run.series))
}

/// Reads the states that a list is limited to. An empty set stands for all states.
pub(super) fn read_states(states: &[i32], found: &mut Violations) -> BTreeSet<i32> {
    let mut read = BTreeSet::new();
    for state in states {
        match pb::run::State::try_from(*state) {
            Ok(pb::run::State::Unspecified) | Err(_) => {
                found.add("states", format_args!("{state} is not a run state"));
            }
            Ok(_known) => {
                read.insert(*state);
            }
        }
    }
    read
}
