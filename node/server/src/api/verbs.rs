//! The verbs of a schedule: pause, resume, trigger.

use arcstr::ArcStr;
use belfry_core::account::Right;
use belfry_core::command::{RequestKey, ResumeMissed, TriggerOverlap};
use belfry_core::definition::MisfirePolicy;
use belfry_core::params::Values;
use belfry_core::run::{Rare, Trigger};
use belfry_core::schedule::{HoldKind, Pause};
use belfry_core::{
    Action, Feature, Outcome, Rejection, Run, RunId, Schedule, ScheduleKey, State, UnixMillis,
};
use belfry_diagnosis::consequences::{of_hand_over, of_resume, pauses_of};
use belfry_proto::v1 as pb;
use belfry_schedule::defaults::FIRE_ALL;
use belfry_schedule::{INVALID_FIELD, Violations};

use super::consequences::{Flags, Foreseen, with_consequences};
use super::creation::only_too_late;
use super::encode::{self, NEXT_TIMES, Output, RunView};
use super::pages::PAGE_BYTES_MAX;
use super::propose::{request_key, revision};
use super::{Api, Freshness};
use crate::access::{Caller, Permit};
use crate::codec::normal::instant;
use crate::errors::{ApiError, NoRoom};
use crate::freeze::Freeze;
use crate::names;
use crate::timings::Assumed;

/// Downstream schedules that a trigger or a backfill takes along. One log entry makes the rows of all or none, and must
/// take less than the timeout of an election.
const DOWNSTREAM_MAX: usize = 50_000;

impl Api {
    pub(super) async fn pause(
        &self,
        caller: &Caller,
        mut request: pb::PauseScheduleRequest,
    ) -> Result<pb::Schedule, ApiError> {
        let mut found = Violations::default();
        let flags = Flags::take(request.validate_only, &mut request.explain);
        let request_key = request_key(&mut request, caller, &mut found);
        let expected = revision("etag", &request.etag, &mut found);
        let asked = pb::Pause {
            reason: request.reason,
            actor: request.actor,
            until: request.until,
            kind: request.kind,
            ..Default::default()
        };
        let pause = self.read_pause("", &asked, &mut found);
        let key = found.take("name", names::parse_schedule(&request.name, self.name_max()));
        let Some(key) = key else { return Err(found.into()) };
        let permit = caller.may(Right::Run, &key.namespace)?;
        match found.check() {
            Ok(()) => {}
            Err(violations) if !request.validate_only && only_too_late(&violations) => {
                return self.repeated(&permit, &key, request_key, violations.into(), NEXT_TIMES).await;
            }
            Err(violations) => return Err(violations.into()),
        }
        let Pause { reason, actor, until, kind, .. } = pause;
        let action = Action::PauseSchedule {
            key: key.clone(),
            expected,
            reason,
            actor: caller.signed(&actor),
            until,
            kind,
        };
        self.change_pause(&permit, &key, flags, request_key, action).await
    }

    pub(super) async fn resume(
        &self,
        caller: &Caller,
        mut request: pb::ResumeScheduleRequest,
    ) -> Result<pb::Schedule, ApiError> {
        let mut found = Violations::default();
        let flags = Flags::take(request.validate_only, &mut request.explain);
        let request_key = request_key(&mut request, caller, &mut found);
        let expected = revision("etag", &request.etag, &mut found);
        found.limit("reason", request.reason.len(), self.0.limits.description_bytes_max, "bytes");
        found.limit("actor", request.actor.len(), self.name_max(), "bytes");
        let since = request.missed_since.as_ref().and_then(instant);
        if request.missed_since.is_some() && since.is_none_or(|since| since > self.0.clock.now()) {
            found.add(
                "missed_since",
                "must be a time that has passed: resume once the other scheduler has let go",
            );
        }
        let key = found.take("name", names::parse_schedule(&request.name, self.name_max()));
        let key = found.or(key)?;
        let permit = caller.may(Right::Run, &key.namespace)?;
        if let Some(since) = since {
            self.barrier(&permit, Freshness::Linearizable).await?;
            self.check_has_rows_since(&key, since)?;
        }
        use pb::resume_schedule_request::Missed;
        let missed = match request.missed() {
            Missed::Unspecified if since.is_some() && self.fires_all(&key) => self.fire_all_of_pause(&key),
            Missed::Unspecified if since.is_some() => ResumeMissed::Coalesce,
            Missed::Unspecified if self.0.replica.read(|state| state.has(Feature::Periods)) => {
                ResumeMissed::Owe
            }
            Missed::Unspecified | Missed::Skip => ResumeMissed::Skip,
            Missed::Coalesce => ResumeMissed::Coalesce,
            Missed::FireAll => self.fire_all_of_pause(&key),
        };
        let reason = Some(request.reason).filter(|reason| !reason.is_empty());
        let actor = caller.signed(&request.actor).into();
        let action = Action::ResumeSchedule { key: key.clone(), expected, reason, missed, since, actor };
        self.change_pause(&permit, &key, flags, request_key, action).await
    }

    /// Refuses a `missed_since` with an instant before the creation of a paused schedule. No row has that instant.
    fn check_has_rows_since(&self, key: &ScheduleKey, since: UnixMillis) -> Result<(), ApiError> {
        let found = self.0.replica.read(|state| {
            let schedule =
                state.schedule_named(key).filter(|it| it.pause.is_some() && since <= it.created_at)?;
            Some((schedule.created_at, state.timed_by(schedule).definition.clone()))
        });
        let Some((created_at, definition)) = found.filter(|(_, it)| it.timing.fixed_delay.is_none()) else {
            return Ok(());
        };
        let (first, _) =
            self.next_after(key, &definition.timing, UnixMillis(since.0 - 1), &Assumed::default())?;
        let Some(first) = first.filter(|first| *first <= created_at) else { return Ok(()) };
        let [first, created_at] = [first, created_at.next()].map(|at| belfry_timing::format_time(at.0));
        let why = format!(
            "the instant {first} lies before the schedule was created: resume with {created_at}, and then run `belfry backfill create {key} --from {first} --to {created_at}`"
        );
        Err(Violations::one("missed_since", why, INVALID_FIELD).into())
    }

    fn fires_all(&self, key: &ScheduleKey) -> bool {
        let misfire =
            self.0.replica.read(|state| Some(state.schedule_named(key)?.definition.policies.misfire));
        matches!(misfire, Some(MisfirePolicy::FireAll { .. }))
    }

    pub(super) async fn trigger(
        &self,
        caller: &Caller,
        mut request: pb::TriggerScheduleRequest,
    ) -> Result<pb::Run, ApiError> {
        let mut found = Violations::default();
        let flags = Flags::take(request.validate_only, &mut request.explain);
        let request_key = request_key(&mut request, caller, &mut found);
        found.limit("actor", request.actor.len(), self.name_max(), "bytes");
        belfry_schedule::params::check_values(&request.params, &mut found);
        let key = found.take("name", names::parse_schedule(&request.name, self.name_max()));
        let key = found.or(key)?;
        let permit = caller.may(Right::Run, &key.namespace)?;
        use pb::trigger_schedule_request::Overlap as Wire;
        let overlap = match request.overlap() {
            Wire::Unspecified | Wire::Wait => TriggerOverlap::Wait,
            Wire::Allow => TriggerOverlap::Allow,
            Wire::Refuse => TriggerOverlap::Refuse,
        };
        if !request.validate_only {
            self.0.leader.update_roster(&key).await;
        }
        let actor: ArcStr = caller.signed(&request.actor).into();
        if request.downstream {
            self.barrier(&permit, Freshness::Linearizable).await?;
        }
        let params = request.params.clone();
        let ignores_freeze = request.ignore_freeze;
        let action = Action::TriggerSchedule {
            key: key.clone(),
            actor: actor.clone(),
            params,
            overlap,
            ignores_freeze,
            is_extra: request.extra,
        };
        if !ignores_freeze && self.refusal_by_freeze(&key).is_some() {
            // A new leader may not have applied the end of the freeze yet.
            self.barrier(&permit, Freshness::Linearizable).await?;
            if let Some(refusal) = self.refusal_by_freeze(&key) {
                // Only a repeated request goes on: it gets the run of its first answer.
                drop(self.answered(&permit, &key, request_key.clone(), refusal).await?);
            }
        }
        let action = self.downstream(action, request.downstream)?;
        let schedules_left_out = self.schedules_left_out(&key, &action);
        let foreseen = self.look_ahead(&permit, flags, request_key.as_ref(), &action).await;
        if flags.validate_only
            && let Some(group) =
                self.0.replica.read(|state| state.schedule_named(&key).filter(|it| it.is_group()).cloned())
        {
            if let Ok(Foreseen { checked: Some(checked), consequences }) = &foreseen
                && let Outcome::Run(run) = &checked.outcome
                && run.is_hastened()
            {
                let view = RunView::of(&checked.state, run).ok_or(ApiError::WrongOutcome)?;
                return Ok(pb::Run {
                    consequences: consequences.clone(),
                    ..encode::run(view, Output::LeftOut)
                });
            }
            let consequences = match foreseen {
                Err(ApiError::Rejected(Rejection::Items { .. }))
                    if self.lacks_only_hosts(&group, &action) =>
                {
                    None
                }
                other => other?.consequences,
            };
            return Ok(pb::Run {
                consequences,
                schedules_left_out,
                ..self.run_of_group(group, actor, &request)?
            });
        }
        let Foreseen { checked, consequences } = foreseen?;
        let read = |state: &State, run: &Run| {
            let passed = belfry_diagnosis::run::passed(state.schedule(run.schedule)?, run);
            let downstream = if request.downstream { triggered_with(state, run) } else { Vec::new() };
            let schedules_left_out = if run.is_hastened() { Vec::new() } else { schedules_left_out.clone() };
            Some(pb::Run {
                passed,
                downstream,
                schedules_left_out,
                ..encode::run(RunView::of(state, run)?, Output::LeftOut)
            })
        };
        if let Some(checked) = checked {
            let Outcome::Run(run) = &checked.outcome else { return Err(ApiError::WrongOutcome) };
            let made = read(&checked.state, run).ok_or(ApiError::WrongOutcome)?;
            return Ok(pb::Run { consequences, ..made });
        }
        let Outcome::Run(run) = self.propose_patiently(&permit, request_key, || action.clone()).await? else {
            return Err(ApiError::WrongOutcome);
        };
        // A repeated request is counted again. That is rare, and the ledger is exact.
        let is_new = run.rare.hastened_at.is_none_or(|at| at == run.created_at);
        self.0.metrics.count_rows_created("manual", is_new.into());
        let made = self.0.replica.read(|state| read(state, &run)).ok_or(ApiError::WrongOutcome)?;
        Ok(pb::Run { consequences, item_runs: self.item_runs(&run), ..made })
    }

    /// The refusal of a trigger inside a freeze. Its run would otherwise begin unwatched, when the freeze ends (FREEZE-2).
    fn refusal_by_freeze(&self, key: &ScheduleKey) -> Option<ApiError> {
        let freeze = self.0.replica.read(|state| {
            let schedule = state.schedule_named(key).filter(|_| state.has(Feature::Periods))?;
            Freeze::of(state, &self.0.timings, schedule, self.0.clock.now())
        })?;
        let until = belfry_timing::format_time(freeze.ends_at.0);
        Some(ApiError::Frozen { key: key.clone(), calendar: freeze.calendar, until })
    }

    /// Reports whether only an empty roster is in the way of a trigger. The real call updates the roster first.
    fn lacks_only_hosts(&self, group: &Schedule, action: &Action) -> bool {
        self.0.replica.read(|state| {
            let is_refused =
                matches!(action, Action::Downstream(inner) if state.downstream_of(inner).is_err());
            !is_refused && group.definition.has_roster() && state.items_under(group).next().is_none()
        })
    }

    /// The answer to the check of a group's trigger: one run that stands for those of all items.
    fn run_of_group(
        &self,
        group: Schedule,
        actor: ArcStr,
        request: &pb::TriggerScheduleRequest,
    ) -> Result<pb::Run, ApiError> {
        let params = Values::resolve(&group.definition.params, &request.params)
            .map_err(|error| Rejection::Params { key: group.key.clone(), error })?;
        let now = self.0.clock.now();
        let rare = Rare { actor, params, ..Rare::default() }.into();
        let run = Run { rare, ..Run::due(RunId::default(), &group, now, Trigger::Manual, now) };
        let passed = belfry_diagnosis::run::passed(&group, &run);
        Ok(pb::Run { passed, ..encode::run(RunView::preview(run, group), Output::LeftOut) })
    }

    /// The names of the runs that a trigger has given the items, if this is the first of them. The handles of extra runs follow its own.
    pub(super) fn item_runs(&self, first: &Run) -> Vec<String> {
        if first.trigger != Trigger::Manual && !first.is_hastened() {
            return Vec::new();
        }
        let read = |state: &State| {
            let item = state.schedule(first.schedule).filter(|schedule| schedule.item().is_some())?;
            if first.is_hastened() {
                let mut all = state.hastened_with(first).peekable();
                all.peek().filter(|run| state.schedule(run.schedule).is_some_and(|it| it.key >= item.key))?;
                return all
                    .map(|run| Some(names::run_name(&state.schedule(run.schedule)?.key, run)))
                    .collect();
            }
            let group = item.key.declared();
            let name_of = |run: &Run| {
                let key = &state.schedule(run.schedule)?.key;
                let is_alike = run.trigger == Trigger::Manual
                    && run.nominal_at == first.nominal_at
                    && key.is_within(&group);
                is_alike.then(|| names::run_name(key, run))
            };
            if state.runs_before(first.id).next().and_then(name_of).is_some() {
                return None;
            }
            Some(state.runs_from(first.id).map_while(name_of).collect())
        };
        let names: Vec<String> = self.0.replica.read(read).unwrap_or_default();
        if names.iter().map(String::len).sum::<usize>() > PAGE_BYTES_MAX { Vec::new() } else { names }
    }

    /// Extends a trigger or a backfill to the downstream schedules, if that is wanted.
    pub(super) fn downstream(&self, action: Action, is_wanted: bool) -> Result<Action, ApiError> {
        if !is_wanted {
            return Ok(action);
        }
        if let Action::TriggerSchedule { key, .. } | Action::CreateBackfill { key, .. } = &action
            && let Some(count) = self
                .0
                .replica
                .read(|state| Some(state.taken_along(state.schedule_named(key)?.id, &action).len()))
            && count > DOWNSTREAM_MAX
        {
            return Err(NoRoom::Downstream { count, max: DOWNSTREAM_MAX }.into());
        }
        Ok(Action::Downstream(Box::new(action)))
    }

    /// The part of a pause that FIRE_ALL makes up for, by the limits of the misfire policy or the defaults.
    fn fire_all_of_pause(&self, key: &ScheduleKey) -> ResumeMissed {
        let found = self.0.replica.read(|state| {
            let schedule = state.schedule_named(key)?;
            let is_paused = state.items_under(schedule).chain([schedule]).any(|it| it.pause.is_some());
            let delay = state.timed_by(schedule).definition.timing.fixed_delay;
            is_paused.then_some((schedule.definition.policies.misfire, delay))
        });
        let (window, count_max) = match found {
            None => return ResumeMissed::Skip,
            // A fixed delay has no instants, so one run stands for the pause.
            Some((_, Some(_))) => return ResumeMissed::Coalesce,
            Some((MisfirePolicy::FireAll { window, count_max }, None)) => (window, count_max),
            Some((MisfirePolicy::Coalesce | MisfirePolicy::Skip { .. }, None)) => FIRE_ALL,
        };
        ResumeMissed::FireAll { from_at: self.0.clock.now().minus(window), expected: count_max.into() }
    }

    /// Reads a pause. The state machine sets its instant.
    pub(super) fn read_pause(&self, prefix: &str, pause: &pb::Pause, found: &mut Violations) -> Pause {
        let limits = self.0.limits.of_declarations();
        belfry_schedule::read_pause(prefix, (&pause.actor, &pause.reason), &limits, found);
        let until = pause.until.as_ref().map(|until| match instant(until) {
            Some(until) if until > self.0.clock.now() => until,
            Some(_) | None => {
                found.add(
                    format_args!("{prefix}until"),
                    "must be a time in the future: the pause ends automatically then",
                );
                UnixMillis::default()
            }
        });
        let (reason, actor) = (pause.reason.clone(), pause.actor.clone());
        let kind = match u32::try_from(pause.kind).ok().and_then(HoldKind::from_number) {
            Some(kind) => kind,
            None if pause.kind != 0 => {
                found.add(format_args!("{prefix}kind"), "must be PLAIN, IMPORT, TAKE_OVER or GIVE_BACK");
                HoldKind::Plain
            }
            None => HoldKind::Plain,
        };
        Pause { reason, actor, until, kind: Some(kind), ..Pause::default() }
    }

    /// Pauses or resumes a schedule. A check shows it with the new pause, and with the etag that it still has.
    async fn change_pause(
        &self,
        permit: &Permit,
        key: &ScheduleKey,
        flags: Flags,
        request_key: Option<RequestKey>,
        action: Action,
    ) -> Result<pb::Schedule, ApiError> {
        let Foreseen { checked, mut consequences } =
            self.look_ahead(permit, flags, request_key.as_ref(), &action).await?;
        let pauses = consequences.is_some().then(|| self.0.replica.read(|state| pauses_of(state, key)));
        let doubted =
            consequences.as_ref().and_then(|_| self.0.replica.read(|state| of_hand_over(state, &action)));
        let excused = |after: &State| of_resume(pauses.as_ref()?, after, key, &action);
        let (schedule, note) = if let Some(checked) = checked {
            let note = excused(&checked.state);
            let Outcome::Schedule(changed) = checked.outcome else { return Err(ApiError::WrongOutcome) };
            let mut view = self.view(key)?;
            view.schedule.pause = changed.pause;
            (encode::schedule(&view, self.0.clock.now(), NEXT_TIMES), note)
        } else {
            let outcome = self.propose_patiently(permit, request_key, || action.clone()).await?;
            // An instant can be skipped between the forecast and the resume.
            (self.encode_outcome(outcome, NEXT_TIMES)?, self.0.replica.read(excused))
        };
        if let (Some(consequences), Some(note)) = (&mut consequences, doubted.or(note)) {
            consequences.notes.push(note);
            consequences.needs_confirmation = true;
        }
        Ok(with_consequences(schedule, consequences))
    }
}

/// The names of the runs that the trigger of a run has made for downstream schedules. Their handles follow its own.
fn triggered_with(state: &State, first: &Run) -> Vec<String> {
    let (downstream, rows) = (state.downstream(first.schedule), state.runs_from(first.id.next()));
    if first.is_hastened() {
        // The scheduled runs of that period follow it.
        let declared = downstream.iter().filter_map(|id| state.schedule(*id));
        let all = declared.flat_map(|it| state.items_under(it).chain([it]));
        let following = |it: &Schedule| {
            let run = state.active_runs(it.id).find(|run| run.window().has(first.nominal_at))?;
            Some(names::run_name(&it.key, run))
        };
        return all.filter_map(following).collect();
    }
    // A later trigger may have made the next rows, for a schedule that this one has left out.
    let is_later = |run: &Run| run.nominal_at != first.nominal_at;
    let made = rows
        .take(downstream.len())
        .take_while(|run| !is_later(run))
        .filter(|run| run.trigger == Trigger::Manual && downstream.contains(&run.schedule));
    made.filter_map(|run| Some(names::run_name(&state.schedule(run.schedule)?.key, run))).collect()
}
