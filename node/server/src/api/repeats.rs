//! Runs a window again: that of a named run, or an owed period.

use belfry_core::account::Right;
use belfry_core::command::RequestKey;
use belfry_core::run::Verdict;
use belfry_core::state::Repeats;
use belfry_core::{Action, Rejection, Schedule};
use belfry_diagnosis::periods;
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;

use super::consequences::Flags;
use super::downstream::repeated_with;
use super::encode::{self, Output, RunView};
use super::propose::request_key;
use super::{Api, Freshness};
use crate::access::{Caller, Permit};
use crate::codec::normal::instant;
use crate::errors::ApiError;
use crate::names;

impl Api {
    pub(super) async fn repeat(
        &self,
        caller: &Caller,
        mut request: pb::RepeatRunRequest,
    ) -> Result<pb::Run, ApiError> {
        let mut found = Violations::default();
        let flags = Flags::take(request.validate_only, &mut request.explain);
        let request_key = request_key(&mut request, caller, &mut found);
        let (name, reason, actor) = (&request.name, &request.reason, &request.actor);
        let decision = self.read_decision(name, reason, actor, &mut found);
        let (key, run) = found.or(decision)?;
        let permit = caller.may(Right::Run, &key.namespace)?;
        let (run, view) = self.find_run(&permit, &key, run, name).await?;
        let asked = self.verdict(caller, actor, reason);
        let (planned, period) = self.0.replica.read(|state| {
            let period = state.run(run).and_then(|run| periods::of_run(state, run));
            // The command needs no check of its own: a run that has ended in another state never changes (RUN-4).
            if request.unless_unknown && state.run(run).is_some_and(|run| run.state.is_unknown()) {
                return (Err(ApiError::RunUnknown { name: name.clone() }), period);
            }
            let planned = state.repeats_of(run, request.unless_served, &asked);
            (planned.map_err(|rejection| explained(rejection, period.as_ref())), period)
        });
        let unless_done = request.unless_served;
        let action = Action::RepeatRun { run, actor: asked.actor, reason: asked.reason, unless_done };
        let repeat =
            self.run_again(&permit, view.into_schedule(), planned, flags, request_key, action).await?;
        if request.validate_only {
            return Ok(pb::Run { period, ..repeat });
        }
        let downstream = self.0.replica.read(|state| repeated_with(state, run));
        Ok(pb::Run { period, downstream, ..repeat })
    }

    pub(super) async fn make_up_period(
        &self,
        caller: &Caller,
        mut request: pb::MakeUpRequest,
    ) -> Result<pb::Run, ApiError> {
        let mut found = Violations::default();
        let flags = Flags::take(request.validate_only, &mut request.explain);
        let request_key = request_key(&mut request, caller, &mut found);
        self.check_words("", &request.reason, &request.actor, &mut found);
        let nominal_at = request.nominal_time.as_ref().and_then(instant).ok_or("is required, as a time");
        let nominal_at = found.take("nominal_time", nominal_at);
        let key = found.take("name", names::parse_schedule(&request.name, self.name_max()));
        let (key, nominal_at) = found.or(key.zip(nominal_at))?;
        let permit = caller.may(Right::Run, &key.namespace)?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        let asked = self.verdict(caller, &request.actor, &request.reason);
        let (planned, schedule) = self.0.replica.read(|state| {
            // A repeated request may find its schedule deleted by the run that it made.
            let schedule = state.schedule_named(&key).or_else(|| state.deleted_named(&key).next());
            (state.make_up_of(&key, nominal_at, &asked).map_err(ApiError::from), schedule.cloned())
        });
        let schedule = schedule.ok_or_else(|| Rejection::ScheduleNotFound { key: key.clone() })?;
        let action = Action::MakeUp { key, nominal_at, actor: asked.actor, reason: asked.reason };
        self.run_again(&permit, schedule, planned, flags, request_key, action).await
    }

    fn verdict(&self, caller: &Caller, actor: &str, reason: &str) -> Verdict {
        Verdict { actor: caller.signed(actor).into(), reason: reason.into(), at: self.0.clock.now() }
    }

    /// Proposes the action that makes the planned rows. A check shows the last of them.
    async fn run_again(
        &self,
        permit: &Permit,
        schedule: Schedule,
        planned: Result<Repeats, ApiError>,
        flags: Flags,
        request_key: Option<RequestKey>,
        action: Action,
    ) -> Result<pb::Run, ApiError> {
        // The former definition may have a pool that the namespace may not use any more.
        if let Ok(Repeats { definition, .. }) = &planned
            && definition.pool != schedule.definition.pool
        {
            self.0.replica.read(|state| permit.may_use(state, &schedule.key.namespace, &definition.pool))?;
        }
        let mut consequences = None;
        let makes_row = !planned.as_ref().is_ok_and(Repeats::waits_already);
        match planned {
            Ok(planned) => {
                consequences =
                    self.look_ahead(permit, flags, request_key.as_ref(), &action).await?.consequences;
                if flags.validate_only {
                    let run = encode::run(RunView::preview(planned.last, schedule), Output::LeftOut);
                    return Ok(pb::Run { consequences, ..run });
                }
            }
            Err(refusal) if flags.validate_only => return Err(refusal),
            // Only a repeated request goes on: it gets the run of its first answer.
            Err(refusal) => drop(self.answered(permit, &schedule.key, request_key.clone(), refusal).await?),
        }
        let repeat = self.decide(permit, request_key, action).await?;
        // A repeated request is counted again. That is rare, and the ledger is exact.
        self.0.metrics.count_rows_created("manual", makes_row.into());
        Ok(pb::Run { consequences, ..repeat })
    }
}

/// The refusal of a repeat, with the command that runs its work all the same if no repair does.
fn explained(rejection: Rejection, period: Option<&pb::Period>) -> ApiError {
    if let Rejection::NotOwed { key, state: Some(kind) } = &rejection
        && let Some(refusal) = period.and_then(|period| periods::way_to_redo(*kind, period))
    {
        return ApiError::Gate { reason: "NOT_OWED", key: key.clone(), refusal };
    }
    rejection.into()
}
