//! Deletions of schedules.

use belfry_core::account::Right;
use belfry_core::command::{Command, Outcome, RequestKey};
use belfry_core::consequences::Excerpt;
use belfry_core::{Action, Rejection, Revision, ScheduleKey, State};
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use tokio::time::Instant;

use super::batch::Single;
use super::consequences::Told;
use super::creation::read_assumed_schedules;
use super::propose::{check_revision, is_not_caught_up, request_key, revision};
use super::{Api, Freshness};
use crate::access::{Caller, Permit};
use crate::errors::ApiError;
use crate::names;

/// A request for a deletion.
pub(super) struct Deletion {
    permit: Permit,
    key: ScheduleKey,
    expected: Option<Revision>,
    request: Option<RequestKey>,
    dismiss: bool,
    assumed_schedules: Vec<String>,
    allow_missing: bool,
    validate_only: bool,
    explain: bool,
    forecast_deadline: Option<Instant>,
}

impl Deletion {
    fn action(&self) -> Action {
        Action::DeleteSchedule { key: self.key.clone(), expected: self.expected, dismiss: self.dismiss }
    }

    fn answer_to(&self, api: &Api, outcome: Result<Outcome, ApiError>) -> Result<(), ApiError> {
        match outcome {
            // A repeated request is answered without the number of cancelled runs, so they are counted once.
            Ok(Outcome::Deleted { cancelled, .. }) => {
                api.0.metrics.count_runs_ended("CANCELLED", cancelled.into());
                Ok(())
            }
            Err(ApiError::Rejected(Rejection::ScheduleNotFound { .. })) if self.allow_missing => Ok(()),
            other => other.map(drop),
        }
    }
}

impl Single for Deletion {
    type Answer = Told;

    fn with_forecast_deadline(self, deadline: Instant) -> Self {
        Self { forecast_deadline: Some(deadline), ..self }
    }

    fn command(&self, api: &Api) -> Option<(Permit, Command)> {
        if self.validate_only || self.explain {
            return None;
        }
        let (now, request) = (api.0.clock.now(), self.request.clone());
        Some((self.permit.clone(), Command { now, request, note: None, action: self.action() }))
    }

    fn answer(&self, api: &Api, outcome: Result<Outcome, ApiError>) -> Option<Result<Told, ApiError>> {
        match outcome {
            Err(error) if is_not_caught_up(&error) => None,
            outcome => Some(self.answer_to(api, outcome).map(|()| None)),
        }
    }

    async fn carry_out(&self, api: &Api) -> Result<Told, ApiError> {
        let consequences = if self.explain { self.consequences(api).await? } else { None };
        self.delete(api).await?;
        Ok(consequences)
    }
}

impl Deletion {
    async fn consequences(&self, api: &Api) -> Result<Told, ApiError> {
        api.barrier(&self.permit, Freshness::Linearizable).await?;
        // The schedules that name it will be gone, or will name it no more.
        let narrow = |excerpt: Excerpt| {
            if self.assumed_schedules.is_empty() { excerpt } else { excerpt.only(&self.key) }
        };
        let now = api.0.clock.now();
        Ok(api.explain_edit(now, self.request.as_ref(), &self.action(), self.forecast_deadline, narrow).await)
    }

    /// Deletes the schedule, or checks that.
    pub(super) async fn delete(&self, api: &Api) -> Result<(), ApiError> {
        if !self.validate_only {
            let outcome = api.propose_patiently(&self.permit, self.request.clone(), || self.action()).await;
            return self.answer_to(api, outcome);
        }
        api.barrier(&self.permit, Freshness::Linearizable).await?;
        let checked = api.view(&self.key).and_then(|view| {
            check_revision(&view.schedule, self.expected)?;
            let may = |state: &State| {
                let id = state.schedule_named(&self.key)?.id;
                state
                    .is_not_named(id, &self.assumed_schedules)
                    .and_then(|()| state.may_delete(id, self.dismiss))
                    .err()
            };
            api.0.replica.read(may).map_or(Ok(()), |rejection| Err(rejection.into()))
        });
        match checked {
            Err(ApiError::Rejected(Rejection::ScheduleNotFound { .. })) if self.allow_missing => Ok(()),
            other => other,
        }
    }
}

impl Api {
    pub(super) fn read_deletion(
        &self,
        caller: &Caller,
        mut request: pb::DeleteScheduleRequest,
    ) -> Result<Deletion, ApiError> {
        let mut found = Violations::default();
        let explain = std::mem::take(&mut request.explain);
        let request_key = request_key(&mut request, caller, &mut found);
        let expected = revision("etag", &request.etag, &mut found);
        let key = found.take("name", names::parse_schedule(&request.name, self.name_max()));
        let assumed_schedules =
            read_assumed_schedules(request.assumed_schedules, request.validate_only, &mut found);
        let key = found.or(key)?;
        let permit = caller.may(Right::Edit, &key.namespace)?;
        // A clean-up of the old name must not end the work.
        if let Some(present) = self.0.replica.read(|state| state.renamed(&key))
            && present != key
        {
            let why = format!("{} was renamed to {}: give that name to delete it", key.name, present.name);
            return Err(Violations::one("name", why, belfry_schedule::INVALID_FIELD).into());
        }
        Ok(Deletion {
            permit,
            key,
            expected,
            request: request_key,
            dismiss: request.dismiss,
            assumed_schedules,
            allow_missing: request.allow_missing,
            validate_only: request.validate_only,
            explain,
            forecast_deadline: None,
        })
    }
}
