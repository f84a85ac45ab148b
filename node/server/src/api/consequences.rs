//! Answers `validate_only` and `explain` by the real rules, on an excerpt of the state ([`belfry_core::consequences`]).
//!
//! - Upholds CPU-1 and CPU-2: a forecast is a long step of its caller. It holds the lock only to copy the excerpt.

use std::cell::RefCell;
use std::time::Duration;

use belfry_core::backfill::Backfill;
use belfry_core::command::RequestKey;
use belfry_core::consequences::{Consequences, Excerpt, Forecast, Timetable};
use belfry_core::{Action, Run, State, UnixMillis};
use belfry_diagnosis::consequences::{
    describe, of_former_targets, of_lacking_input, of_left_out, of_pause, of_repair, of_trigger,
};
use belfry_proto::v1 as pb;
use belfry_timing::Budget;
use tokio::time::Instant;

use super::propose::Patience;
use super::{Api, Freshness, QUESTIONS_MAX};
use crate::access::Permit;
use crate::errors::ApiError;
use crate::freeze;
use crate::leader::backfill::Wanting;
use crate::shares::pace;
use crate::timings::Timings;

/// Instants of one step of a backfill. A step makes one run at most, so most of a longer list would be computed in vain.
const INSTANTS_PER_STEP: usize = 16;

/// A batch begins no forecast after this time. Each of its items may copy a whole chain, and its writes wait for that.
pub(super) const BATCH_FORECASTS_FOR: Duration = Duration::from_secs(5);

/// The consequences in an answer, if the request asks for them.
pub(super) type Told = Option<Box<pb::Consequences>>;

/// The two flags of a request that need a forecast.
#[derive(Clone, Copy)]
pub(super) struct Flags {
    pub(super) validate_only: bool,
    explain: bool,
}

impl Flags {
    /// Takes `explain` out of a request before its fingerprint is made, so that a second try may leave it out.
    pub(super) fn take(validate_only: bool, explain: &mut bool) -> Self {
        Self { validate_only, explain: std::mem::take(explain) }
    }
}

/// The results of [`Api::look_ahead`].
#[derive(Default)]
pub(super) struct Foreseen {
    /// Present exactly under `validate_only`.
    pub(super) checked: Option<Box<Forecast>>,
    pub(super) consequences: Told,
}

impl Api {
    /// Tries an action, as far as the flags ask for that. Only `validate_only` makes a rejection an error: otherwise the
    /// log decides.
    pub(super) async fn look_ahead(
        &self,
        permit: &Permit,
        flags: Flags,
        request: Option<&RequestKey>,
        action: &Action,
    ) -> Result<Foreseen, ApiError> {
        if !flags.validate_only && !flags.explain {
            return Ok(Foreseen::default());
        }
        self.barrier(permit, Freshness::Linearizable).await?;
        let explain = flags.explain && !self.has_answered(request);
        let now = self.0.clock.now();
        let forecast = match self
            .try_patiently(now, std::slice::from_ref(action), explain, None, |excerpt| excerpt)
            .await
        {
            Ok(forecast) => forecast,
            Err(error) if flags.validate_only => return Err(error),
            Err(_) => return Ok(Foreseen::default()),
        };
        let mut consequences = describe(&forecast.consequences);
        if let Action::PauseSchedule { key, .. } = action {
            let state = &forecast.state;
            consequences.notes.extend(state.schedule_named(key).and_then(|paused| of_pause(state, paused)));
        }
        if let Action::Repair { plan, .. } = action
            && let Some(note) = self.0.replica.read(|state| of_repair(state, plan, self.0.clock.now()))
        {
            consequences.notes.push(note);
        }
        consequences.notes.extend(of_left_out(&forecast.state, action));
        consequences.notes.extend(of_trigger(&forecast.state, action, &forecast.outcome));
        if let Some(note) = self.0.replica.read(|state| of_lacking_input(state, &forecast.outcome)) {
            consequences.notes.push(note);
            consequences.needs_confirmation = true;
        }
        Ok(Foreseen {
            checked: flags.validate_only.then_some(forecast),
            consequences: explain.then(|| Box::new(consequences)),
        })
    }

    /// The consequences of an update or a deletion, whose checks read the whole state. `narrow` adapts the excerpt.
    /// A forecast that has not begun by the `deadline` is incomplete.
    pub(super) async fn explain_edit(
        &self,
        now: UnixMillis,
        request: Option<&RequestKey>,
        action: &Action,
        deadline: Option<Instant>,
        narrow: impl Fn(Excerpt) -> Excerpt + Send + Sync,
    ) -> Told {
        if self.has_answered(request) {
            return None;
        }
        self.explain_edits(now, std::slice::from_ref(action), deadline, narrow).await
    }

    /// The consequences of an edit, and of the actions that the node lets follow it.
    pub(super) async fn explain_edits(
        &self,
        now: UnixMillis,
        actions: &[Action],
        deadline: Option<Instant>,
        narrow: impl Fn(Excerpt) -> Excerpt + Send + Sync,
    ) -> Told {
        let action = actions.first()?;
        if self.0.replica.read(|state| state.meets_no_work(action)) {
            return Some(Box::default());
        }
        let (consequences, notes) = match self.try_patiently(now, actions, true, deadline, narrow).await {
            Ok(forecast) => (forecast.consequences, of_former_targets(&forecast.state, action)),
            // The time is up, or the rules refuse a calendar or an upstream schedule that a check only assumes.
            Err(_) => (Consequences { is_incomplete: true, ..Consequences::default() }, Vec::new()),
        };
        let mut told = describe(&consequences);
        told.notes.extend(notes);
        Some(Box::new(told))
    }

    pub(super) fn has_answered(&self, request: Option<&RequestKey>) -> bool {
        request.is_some_and(|request| self.0.replica.read(|state| state.has_answered(&request.id)))
    }

    /// Tries again while instants lack their rows, as a proposal does.
    pub(super) async fn try_patiently(
        &self,
        now: UnixMillis,
        actions: &[Action],
        plays_on: bool,
        deadline: Option<Instant>,
        narrow: impl Fn(Excerpt) -> Excerpt + Send + Sync,
    ) -> Result<Box<Forecast>, ApiError> {
        let try_once = || {
            let excerpt = narrow(self.0.replica.read(|state| state.excerpt(now, actions)));
            let timetable = LeaderTimetable {
                timings: &self.0.timings,
                budget: RefCell::new(Budget::new(QUESTIONS_MAX)),
            };
            let forecast = if plays_on {
                excerpt.forecast(now, actions, &timetable)
            } else {
                excerpt.check(now, actions)
            };
            forecast.map(Box::new).map_err(ApiError::from)
        };
        let mut patience = Patience::new(self);
        loop {
            let error = match pace::long(deadline, &try_once).await.ok_or(ApiError::DeadlineExceeded)? {
                Ok(forecast) => return Ok(forecast),
                Err(error) => error,
            };
            if !patience.again(&error).await {
                return Err(error);
            }
        }
    }
}

/// Puts consequences into the status of a schedule.
pub(super) fn with_consequences(mut schedule: pb::Schedule, consequences: Told) -> pb::Schedule {
    schedule.status.get_or_insert_default().consequences = consequences;
    schedule
}

/// The leader's own decisions, within the budget of one call.
struct LeaderTimetable<'a> {
    timings: &'a Timings,
    budget: RefCell<Budget>,
}

impl Timetable for LeaderTimetable<'_> {
    fn advance(&self, state: &State, backfill: &Backfill) -> Option<Action> {
        let mut budget = self.budget.borrow_mut();
        budget.pay(1).ok()?;
        let wanting = Wanting::of(state, self.timings, state.schedule(backfill.schedule)?, backfill).ok()?;
        wanting.step(self.timings, INSTANTS_PER_STEP, &mut budget).ok()
    }

    fn is_frozen(&self, state: &State, run: &Run, now: UnixMillis) -> bool {
        freeze::holds(state, self.timings, run, now)
    }
}
