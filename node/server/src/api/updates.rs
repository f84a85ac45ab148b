//! Updates of schedules: the masked fields of a request replace those of the stored schedule.

use std::sync::Arc;

use belfry_core::account::Right;
use belfry_core::command::{Command, Fire, FireGroup, Outcome, RequestKey, Retime};
use belfry_core::definition::Definition;
use belfry_core::owner::OWNER_LABEL;
use belfry_core::{Action, Rejection, Revision, Schedule, ScheduleKey, UnixMillis};
use belfry_diagnosis::reminder::ReminderState;
use belfry_proto::v1 as pb;
use belfry_schedule::names::check_segment;
use belfry_schedule::{CRON_JOB, Mask, RUNS_NOTHING, Violations};
use tokio::time::Instant;

use super::batch::Single;
use super::consequences::{Told, with_consequences};
use super::creation::{Creation, Past, only_too_late, read_assumed_schedules};
use super::credentials::Version;
use super::edit_notes::{counts_from, with_notes};
use super::encode::{self, NEXT_TIMES, ScheduleView};
use super::older_clients::protect;
use super::propose::{ANY_ETAG, Patience, check_revision, is_not_caught_up, request_key, revision};
use super::{Api, Freshness};
use crate::access::{Caller, Permit};
use crate::codec::definition::declared;
use crate::errors::ApiError;
use crate::names;
use crate::timings::{Assumed, occurrences};

/// Limit on repetitions after concurrent changes.
const UPDATE_RACES_MAX: u32 = 10;

const STAYS_RETIRED: &str =
    "the owner has retired the schedule: declare it again, or delete it and create it anew";

/// An update request.
pub(super) struct Update {
    permit: Permit,
    key: ScheduleKey,
    mask: Mask,
    /// The paths of the mask, as they were given.
    paths: Vec<String>,
    given: pb::Schedule,
    etag: Option<Revision>,
    request: Option<RequestKey>,
    allow_missing: bool,
    validate_only: bool,
    explain: bool,
    forecast_deadline: Option<Instant>,
    assumed: Assumed,
    assumed_schedules: Vec<String>,
    past: Past,
    again: bool,
    from_cron_job: bool,
    /// The owner that the calling process declares. Empty: none.
    caller_owner: String,
    /// Number of next times in the answer. An answer to `validate_only` always has [`NEXT_TIMES`].
    next_times: usize,
}

impl Update {
    /// Returns true if a concurrent change won and the caller gave no etag. The update is then applied to the
    /// new version.
    fn lost_race(&self, error: &ApiError) -> bool {
        let ApiError::Rejected(rejection) = error else { return false };
        let lost = match rejection {
            Rejection::RevisionMismatch { .. } => true,
            Rejection::ScheduleExists { .. } | Rejection::ScheduleNotFound { .. } => self.allow_missing,
            Rejection::RequestIdReused { .. }
            | Rejection::NotCaughtUp { .. }
            | Rejection::TooManyWaiting { .. }
            | Rejection::Busy { .. }
            | Rejection::ObjectNotFound { .. }
            | Rejection::ObjectRevisionMismatch { .. }
            | Rejection::ObjectInUse { .. }
            | Rejection::TooManySchedules { .. }
            | Rejection::BackfillNotFound { .. }
            | Rejection::PlanChanged { .. }
            | Rejection::BackfillRunning { .. }
            | Rejection::LedgerTooShort { .. }
            | Rejection::RunNotFound { .. }
            | Rejection::NotUnknown { .. }
            | Rejection::NotOver { .. }
            | Rejection::NotOwed { .. }
            | Rejection::NotSettled { .. }
            | Rejection::Outstanding { .. }
            | Rejection::PausedInDoubt { .. }
            | Rejection::PlanOutdated { .. }
            | Rejection::Owing { .. }
            | Rejection::Chain { .. }
            | Rejection::TooManyHolds { .. }
            | Rejection::StillHeld { .. }
            | Rejection::AlreadyFired { .. }
            | Rejection::ScheduleDeleted { .. }
            | Rejection::DefinitionForgotten { .. }
            | Rejection::TooManyArchives { .. }
            | Rejection::WrongFolder { .. }
            | Rejection::TooManyChannels { .. }
            | Rejection::TooManyTokens { .. }
            | Rejection::Items { .. }
            | Rejection::Params { .. }
            | Rejection::TokenTaken
            | Rejection::Malformed { .. } => false,
        };
        lost && self.etag.is_none()
    }

    fn action(
        &self,
        api: &Api,
        current: &Schedule,
        definition: Arc<Definition>,
        (retime, calendars): (Retime, Revision),
        now: UnixMillis,
    ) -> Result<Action, ApiError> {
        let (retime, slip) = api.with_slip(current, &definition, retime, &self.assumed, now)?;
        // Without an etag, expect the revision that was merged, so that no concurrent change is lost.
        let expected = Some(self.etag.unwrap_or(current.revision));
        Ok(Action::UpdateSchedule { key: self.key.clone(), expected, definition, retime, calendars, slip })
    }
}

impl Single for Update {
    type Answer = pb::Schedule;

    fn with_forecast_deadline(self, deadline: Instant) -> Self {
        Self { forecast_deadline: Some(deadline), ..self }
    }

    fn command(&self, api: &Api) -> Option<(Permit, Command)> {
        if self.validate_only {
            return None;
        }
        let current = api.0.replica.read(|state| state.schedule_named(&self.key).cloned())?;
        let definition = api.merge(self, &current.definition).ok()?;
        if current.rare().ownership.is_some() {
            return None;
        }
        let now = api.0.clock.now();
        let (retime, calendars) = api.retimed(self, &current, &definition, now).ok()?;
        // An instant that is due may need its row first.
        let is_due = current.next_fire_at.is_some_and(|due| due <= now);
        if retime != Retime::Keep && is_due {
            return None;
        }
        // A one-off whose instant has come may need a warning or a repair.
        if self.again || (self.past == Past::RunsAtOnce && (is_due || current.next_fire_at.is_none())) {
            return None;
        }
        if self.explain && !api.edit_notes(&self.key, &definition, retime, &self.assumed, now).is_empty() {
            return None;
        }
        if api.overruled_history(&self.key, &definition).is_some() {
            return None;
        }
        let action = self.action(api, &current, definition, (retime, calendars), now).ok()?;
        if self.explain && !api.0.replica.read(|state| state.meets_no_work(&action)) {
            return None;
        }
        Some((self.permit.clone(), Command { now, request: self.request.clone(), note: None, action }))
    }

    fn answer(
        &self,
        api: &Api,
        outcome: Result<Outcome, ApiError>,
    ) -> Option<Result<pb::Schedule, ApiError>> {
        match outcome {
            Err(error) if self.lost_race(&error) || is_not_caught_up(&error) => None,
            outcome => {
                let changed = outcome.and_then(|outcome| api.encode_outcome(outcome, self.next_times));
                Some(changed.map(|changed| with_consequences(changed, self.explain.then(Box::default))))
            }
        }
    }

    async fn carry_out(&self, api: &Api) -> Result<pb::Schedule, ApiError> {
        let mut consequences = None;
        if self.explain {
            api.barrier(&self.permit, Freshness::Linearizable).await?;
            consequences = Box::pin(api.explain_update(self)).await;
        }
        let mut patience = Patience::new(api);
        let mut races = 0;
        loop {
            match api.update_once(self, consequences.clone()).await {
                Err(error) if self.lost_race(&error) && races < UPDATE_RACES_MAX => races += 1,
                Err(error) if patience.again(&error).await => {}
                other => return other,
            }
        }
    }
}

impl Api {
    pub(super) fn read_update(
        &self,
        caller: &Caller,
        mut request: pb::UpdateScheduleRequest,
        next_times: usize,
    ) -> Result<Update, ApiError> {
        let mut found = Violations::default();
        let past = Past::take(&mut request.allow_past);
        if request.again && past == Past::Refused {
            found.add("again", "needs allow_past");
        }
        let from_cron_job = request.from_cron_job;
        let explain = std::mem::take(&mut request.explain);
        let caller_owner = std::mem::take(&mut request.caller_owner);
        if !caller_owner.is_empty() {
            found.take("caller_owner", check_segment("owner", &caller_owner, self.name_max()));
        }
        let request_key = request_key(&mut request, caller, &mut found);
        let mask = Mask::read(request.update_mask.as_ref(), &mut found);
        let paths = request.update_mask.map(|mask| mask.paths).unwrap_or_default();
        let assumed = self.read_assumed(request.assumed_calendars, request.validate_only, &mut found);
        let assumed_schedules =
            read_assumed_schedules(request.assumed_schedules, request.validate_only, &mut found);
        let Some(given) = request.schedule else {
            found.add("schedule", "is required");
            return Err(found.into());
        };
        let key = found.take("schedule.name", names::parse_schedule(&given.name, self.name_max()));
        let etag = revision("schedule.etag", &given.etag, &mut found);
        let key = found.or(key)?;
        let allow_missing = request.allow_missing && given.etag != ANY_ETAG;
        Ok(Update {
            permit: caller.may(Right::Edit, &key.namespace)?,
            key,
            mask,
            paths,
            given,
            etag,
            request: request_key,
            allow_missing,
            validate_only: request.validate_only,
            explain,
            forecast_deadline: None,
            assumed,
            assumed_schedules,
            past,
            again: request.again,
            from_cron_job,
            caller_owner,
            next_times,
        })
    }

    /// Forecasts an update. That can take long, so the update itself reads the clock and the schedule anew. It also
    /// reports all errors.
    async fn explain_update(&self, update: &Update) -> Told {
        let current = self.0.replica.read(|state| state.schedule_named(&update.key).cloned())?;
        let definition = self.merge(update, &current.definition).ok()?;
        let now = self.0.clock.now();
        let (retime, calendars) = self.retimed(update, &current, &definition, now).ok()?;
        let action = update.action(self, &current, definition, (retime, calendars), now).ok()?;
        self.explain_edit(now, update.request.as_ref(), &action, update.forecast_deadline, |excerpt| excerpt)
            .await
    }

    async fn update_once(&self, update: &Update, consequences: Told) -> Result<pb::Schedule, ApiError> {
        let Update { permit, key, etag, request, allow_missing, validate_only, assumed, next_times, .. } =
            update;
        self.barrier(permit, Freshness::Linearizable).await?;
        let current = match self.view(key) {
            Ok(current) => current,
            // With an etag, the caller means a schedule that existed. It was deleted, and is not created
            // again.
            Err(ApiError::Rejected(Rejection::ScheduleNotFound { .. }))
                if *allow_missing && etag.is_none() =>
            {
                let creation = self.creation(update)?;
                let notes = if update.explain { self.creation_notes(&creation) } else { Vec::new() };
                let definition = creation.definition.clone();
                return match Box::pin(self.make(creation, *next_times)).await {
                    Err(ApiError::Rejected(Rejection::AlreadyFired { at, .. })) => {
                        self.had_it(update, &definition, at)
                    }
                    made => Ok(with_notes(made?, update.explain.then(Box::default), notes)),
                };
            }
            Err(error) if !validate_only => {
                return self.repeated(permit, key, request.clone(), error, *next_times).await;
            }
            Err(error) => return Err(error),
        };
        let now = self.0.clock.now();
        let definition = match self.merge(update, &current.schedule.definition) {
            Ok(merged) => merged,
            Err(ApiError::Invalid(violations)) if !validate_only && only_too_late(&violations) => {
                return self.repeated(permit, key, request.clone(), violations.into(), *next_times).await;
            }
            Err(error) => return Err(error),
        };
        if let Some(why) = self.outdated(update, &current.schedule, &definition) {
            let mut unchanged = encode::schedule(&current, now, *next_times);
            unchanged
                .status
                .get_or_insert_default()
                .warnings
                .push(format!("{RUNS_NOTHING}it is ignored, because {why}"));
            return Ok(with_consequences(unchanged, update.explain.then(Box::default)));
        }
        let (retime, calendars) = self.retimed(update, &current.schedule, &definition, now)?;
        let action = update.action(self, &current.schedule, definition.clone(), (retime, calendars), now)?;
        let notes =
            if update.explain { self.edit_notes(key, &definition, retime, assumed, now) } else { Vec::new() };
        let overruled = self.overruled_history(key, &definition);
        if *validate_only {
            check_revision(&current.schedule, *etag)?;
            self.0.replica.read(|state| state.check_links(key, &definition, &update.assumed_schedules))?;
            self.0.replica.read(|state| state.items_to_add(key, &definition))?;
            let mut changed = current.schedule;
            if !changed.definition.runs_like(&definition) {
                changed.generation = changed.generation.next();
            }
            changed.definition = definition;
            if let Action::UpdateSchedule { retime: Retime::From(next), .. } = action {
                self.check_not_fired(key, next, now)?;
                changed.next_fire_at = next;
            }
            // Compile the new timing, so that all next times come from it.
            let changed =
                |state: &belfry_core::State| ScheduleView::assuming(state, &self.0.timings, changed, assumed);
            let mut changed = encode::schedule(&self.0.replica.read(changed), now, NEXT_TIMES);
            changed.status.get_or_insert_default().warnings.extend(overruled);
            return Ok(with_notes(changed, consequences, notes));
        }
        if let Retime::From(next) = retime {
            self.fire_unreadable(permit, &current.schedule, next, now).await?;
        }
        let outcome = self.propose(permit, now, request.clone(), action).await?;
        let mut changed = self.encode_outcome(outcome, *next_times)?;
        changed.status.get_or_insert_default().warnings.extend(overruled);
        if current.schedule.is_retired() {
            changed.status.get_or_insert_default().warnings.push(format!("{RUNS_NOTHING}{STAYS_RETIRED}"));
        }
        if update.past == Past::RunsAtOnce
            && !matches!(retime, Retime::From(Some(_)))
            && let Some((at, work)) = self.passed_one_off(key, &definition)
        {
            if update.again && work == ReminderState::Owed {
                Box::pin(self.repair_instant(permit, key, at)).await?;
            } else {
                let has_new_target = definition.target != current.schedule.definition.target;
                changed.status.get_or_insert_default().warnings.extend(work.warning(has_new_target));
            }
        }
        Ok(with_notes(changed, consequences, notes))
    }

    /// The reason to ignore an `ensure` from before the rename of an owned schedule or of its handler.
    ///
    /// An old process restarts after the deploy. As an edit, its handler would survive all later versions.
    fn outdated(&self, update: &Update, current: &Schedule, new: &Definition) -> Option<String> {
        if !update.allow_missing || current.rare().ownership.is_none() {
            return None;
        }
        let name = &current.key.name;
        if update.key != current.key {
            return Some(format!("{} was renamed to {name}", update.key.name));
        }
        let declared =
            self.0.replica.read(|state| Some(state.owner_of(current)?.member(name)?.definition.clone()))?;
        let is_known =
            [&declared, &current.definition].iter().any(|it| it.target.handler == new.target.handler);
        (!is_known).then(|| format!("the owner of {name} declares another handler: change it in that code"))
    }

    /// Answers a repeated declaration of a one-off that has run and is deleted. That is an error only if `again` asks
    /// for work that is not done.
    fn had_it(
        &self,
        update: &Update,
        definition: &Arc<Definition>,
        at: UnixMillis,
    ) -> Result<pb::Schedule, ApiError> {
        let key = &update.key;
        let fired = || Rejection::AlreadyFired { key: key.clone(), at };
        let found = self.0.replica.read(|state| {
            let last = state.deleted_named(key).next()?.clone().or_defined_as(definition);
            let had = state.namesake_that_had(key, at)?;
            Some((last, ReminderState::of(state, had, at), !had.has_target(&definition.target)))
        });
        let (last, work, has_new_target) = found.ok_or_else(fired)?;
        if update.again && work == ReminderState::Deleted {
            return Err(fired().into());
        }
        let mut answer = self.encode_outcome(Outcome::Schedule(Box::new(last)), update.next_times)?;
        answer.status.get_or_insert_default().warnings.extend(work.warning(has_new_target));
        Ok(answer)
    }

    /// The effect of an update on the next instant, with the revision of the calendars that it was computed with.
    fn retimed(
        &self,
        update: &Update,
        current: &Schedule,
        definition: &Definition,
        now: UnixMillis,
    ) -> Result<(Retime, Revision), ApiError> {
        let Update { permit, key, assumed, .. } = update;
        self.check_pool(permit, key, definition)?;
        let old = &current.definition;
        let after = counts_from(current, definition, now);
        Ok(if definition.timing_upstream().is_some() {
            (Retime::From(None), Revision::default())
        } else if definition.timing != old.timing || definition.max_runs != old.max_runs {
            let (mut next, calendars) = self.first_after(key, &definition.timing, after, assumed)?;
            // An instant that was stored before may have passed.
            if next.is_none() && definition.timing != old.timing {
                // An edit that keeps the instant, such as a new spread, does not run it again.
                let first =
                    |timing| self.next_after(key, timing, UnixMillis(-1), assumed).ok().map(|(at, _)| at);
                if update.past == Past::Refused || first(&definition.timing) != first(&old.timing) {
                    next = self.passed_instant(key, &definition.timing, update.past, assumed)?;
                }
            }
            (Retime::From(self.first_open(current, definition, next, assumed)?), calendars)
        } else if may_move(current, assumed) {
            // Accept calendars that leave no instant: this update did not cause that.
            let (next, _) = self.next_after(key, &definition.timing, after, assumed)?;
            (Retime::From(self.first_open(current, definition, next, assumed)?), Revision::default())
        } else {
            (Retime::Keep, Revision::default())
        })
    }

    /// The first instant of a new timing from `next` on whose occurrence has had no row on another day.
    pub(super) fn first_open(
        &self,
        current: &Schedule,
        Definition { timing, .. }: &Definition,
        next: Option<UnixMillis>,
        assumed: &Assumed,
    ) -> Result<Option<UnixMillis>, ApiError> {
        let occurrences = occurrences(current, timing);
        let has_passed = occurrences != Default::default() && timing.fixed_delay.is_none();
        let before = match next {
            Some(next) if has_passed => UnixMillis(next.0 - 1),
            _ => return Ok(next),
        };
        let (_, calendars) = self.next_after(&current.key, timing, before, assumed)?;
        Ok(self.0.timings.next_open((timing, &calendars), &occurrences, before)?)
    }

    /// Creates the row of a due instant whose timing this build cannot evaluate, for example one of a newer
    /// release. The ticker cannot record it, so the update would be rejected as not caught up for ever.
    /// `next` is the first instant of the new timing. Instants of the old timing after the due one are
    /// unknown.
    async fn fire_unreadable(
        &self,
        permit: &Permit,
        current: &Schedule,
        next: Option<UnixMillis>,
        now: UnixMillis,
    ) -> Result<(), ApiError> {
        let due =
            current.next_fire_at.filter(|due| *due <= now && current.definition.timing_upstream().is_none());
        let Some(nominal_at) = due else { return Ok(()) };
        let timings = &self.0.timings;
        let timing = &current.definition.timing;
        let calendars = self.0.replica.read(|state| timings.calendars(state, &current.key.namespace, timing));
        let Err(fault) = calendars.and_then(|calendars| timings.next(timing, &calendars, nominal_at)) else {
            return Ok(());
        };
        tracing::warn!(schedule = %current.key, %fault, "an edit replaces a timing that this node cannot evaluate");
        let fires = vec![Fire::new(current.id, current.generation, next)];
        let action = Action::Fire(vec![FireGroup { nominal_at, fires }]);
        self.propose(permit, now, None, action).await?;
        Ok(())
    }

    /// Reads an update as the creation of a missing schedule. The mask does not apply.
    fn creation(&self, update: &Update) -> Result<Creation, ApiError> {
        let mut found = Violations::default();
        // Only the cluster creates items.
        found.take("schedule.name", check_segment("schedule", &update.key.name, self.name_max()));
        let given = self.with_caller_owner(update, update.given.clone());
        let (schedule, pause) = self.read_new(&update.key, given, update.past, &mut found);
        found.check()?;
        let definition = self.define(schedule)?;
        let (key, request) = (update.key.clone(), update.request.clone());
        let (validate_only, assumed) = (update.validate_only, update.assumed.clone());
        let permit = update.permit.clone();
        Ok(Creation {
            permit,
            key,
            definition,
            pause,
            request,
            validate_only,
            assumed,
            assumed_schedules: update.assumed_schedules.clone(),
            past: update.past,
        })
    }

    /// Labels a schedule with the owner whose process sets it (OWNER-7), unless the request has that label itself.
    fn with_caller_owner(&self, update: &Update, mut schedule: pb::Schedule) -> pb::Schedule {
        let target = schedule.target.as_ref().and_then(|it| it.target.as_ref());
        let takes_label = |state: &belfry_core::State| {
            state.schedule_named(&update.key).is_none_or(|it| state.ownership(it).is_none())
        };
        if !update.caller_owner.is_empty()
            && matches!(target, Some(pb::target::Target::Handler(_)))
            && !update.given.labels.contains_key(OWNER_LABEL)
            && self.0.replica.read(takes_label)
        {
            schedule.labels.insert(OWNER_LABEL.to_owned(), update.caller_owner.clone());
        }
        schedule
    }

    /// Applies an update to a definition.
    fn merge(&self, update: &Update, current: &Definition) -> Result<Arc<Definition>, ApiError> {
        let (stored, mut found) = (declared(current), Violations::default());
        let merged = self.with_caller_owner(update, update.mask.merged(&stored, &update.given));
        let mut merged = protect(update.permit.level(), "Schedule", &stored, merged, &update.paths)?;
        self.unmask(&update.key, &Version::of(&update.given), &mut merged, &mut found);
        let merged = update.past.read(self.reader(&update.key, &stored), merged, &mut found);
        found.check()?;
        if current.target.handler == CRON_JOB && !update.from_cron_job {
            let but_for_the_pool = pb::Schedule { pool: stored.pool, ..merged.clone() };
            if *self.define(but_for_the_pool)? != *current {
                return Err(ApiError::Adopted { key: update.key.clone() });
            }
        }
        self.define(merged)
    }
}

/// Returns true if an assumed calendar can move the next instant: the schedule uses it, and `max_runs` has
/// not ended it.
fn may_move(schedule: &Schedule, assumed: &Assumed) -> bool {
    let (timing, max_runs) = (&schedule.definition.timing, &schedule.definition.max_runs);
    let is_spent = schedule.next_fire_at.is_none() && max_runs.is_some();
    let is_assumed = |name: &String| {
        assumed.keys().any(|key| key.namespace == schedule.key.namespace && *key.name == **name)
    };
    !is_spent && timing.calendars.iter().any(is_assumed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loses(etag: Option<Revision>, allow_missing: bool) -> [bool; 4] {
        let key = ScheduleKey::new("ns", "name");
        let update = Update {
            permit: Caller::anybody().is_known(),
            key: key.clone(),
            mask: Mask::read(None, &mut Violations::default()),
            paths: Vec::new(),
            given: pb::Schedule::default(),
            etag,
            request: None,
            allow_missing,
            validate_only: false,
            explain: false,
            forecast_deadline: None,
            assumed: Assumed::new(),
            assumed_schedules: Vec::new(),
            past: Past::Refused,
            again: false,
            from_cron_job: false,
            caller_owner: String::new(),
            next_times: NEXT_TIMES,
        };
        [
            Rejection::RevisionMismatch { key: key.clone(), current: Revision(2) },
            Rejection::ScheduleExists { key: key.clone() },
            Rejection::ScheduleNotFound { key },
            Rejection::RequestIdReused { id: "r".into() },
        ]
        .map(|rejection| update.lost_race(&rejection.into()))
    }

    #[test]
    fn an_update_goes_on_top_of_what_others_made_meanwhile() {
        assert_eq!(loses(None, false), [true, false, false, false]);
        // Two updates create it at once: the second one updates the schedule of the first.
        assert_eq!(loses(None, true), [true, true, true, false]);
        assert_eq!(loses(Some(Revision(1)), true), [false; 4], "a certain version was asked for");
    }
}
