//! New schedules: reads a request, computes the first instant, and proposes the creation.

use std::sync::Arc;

use belfry_core::account::Right;
use belfry_core::command::{Previous, RequestKey, Retime, Slip};
use belfry_core::definition::{Definition, Timing};
use belfry_core::object::ObjectName;
use belfry_core::schedule::Pause;
use belfry_core::{
    Action, Command, Feature, Rejection, Revision, Schedule, ScheduleId, ScheduleKey, State, UnixMillis,
};
use belfry_diagnosis::returns;
use belfry_proto::v1 as pb;
use belfry_schedule::names::check_segment;
use belfry_schedule::{INVALID_FIELD, Reader, Violations, is_one_off};
use belfry_timing::Budget;
use pb::rule::Rule;
use prost::Message as _;

use super::credentials::Version;
use super::encode::{self, NEXT_TIMES, ScheduleEncoder, ScheduleView};
use super::propose::request_key;
use super::{Api, Freshness};
use crate::access::{Caller, Permit};
use crate::codec::definition::declared_timing;
use crate::codec::normal::instant;
use crate::errors::ApiError;
use crate::timings::{Assumed, Calendars};
use crate::{freeze, names};

/// A schedule to create.
pub(super) struct Creation {
    pub(super) permit: Permit,
    pub(super) key: ScheduleKey,
    pub(super) definition: Arc<Definition>,
    pub(super) pause: Option<Pause>,
    pub(super) request: Option<RequestKey>,
    pub(super) validate_only: bool,
    pub(super) assumed: Assumed,
    pub(super) assumed_schedules: Vec<String>,
    pub(super) past: Past,
}

impl Creation {
    /// Reports whether another scheduler has had the work until now. No deleted schedule of this name counts then.
    fn takes_over(&self) -> bool {
        matches!(self.past, Past::MissedAfter(_))
            || self.pause.as_ref().is_some_and(|pause| !pause.is_plain())
    }
}

/// The first period of a new schedule.
pub(super) struct Start {
    /// The beginning of its window.
    pub(super) previous: Option<UnixMillis>,
    pub(super) next_fire_at: Option<UnixMillis>,
    pub(super) slip: Option<Slip>,
}

/// The most passed instants that a schedule takes over from another scheduler: the newest ones. Each gets a row, and
/// a misfire policy runs no more than this.
const TAKEN_OVER_MAX: usize = 1000;

/// The fate of instants that have passed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Past {
    /// They are left out, and a one-off of the past is refused.
    Refused,
    /// A one-off of the past runs at once.
    RunsAtOnce,
    /// Those after this one count as missed.
    MissedAfter(UnixMillis),
}

impl Past {
    /// Takes `allow_past` out of a request. So a repeated request has the same fingerprint at a leader that does not know
    /// the field.
    pub(super) fn take(allow_past: &mut bool) -> Self {
        if std::mem::take(allow_past) { Self::RunsAtOnce } else { Self::Refused }
    }

    /// Reads a schedule. No instant has passed for a one-off that may run at once.
    pub(super) fn read(
        self,
        reader: Reader<'_>,
        given: pb::Schedule,
        found: &mut Violations,
    ) -> pb::Schedule {
        match self {
            Self::RunsAtOnce => reader.schedule_allowing_past(given, found),
            Self::Refused | Self::MissedAfter(_) => reader.schedule(given, found),
        }
    }
}

/// The reason why a request creates no schedule.
pub(super) enum NoCreation {
    /// An instant has passed. The request may be a repetition of one that came in time (API-2).
    TooLate { permit: Box<Permit>, key: ScheduleKey, request: Option<RequestKey>, refusal: Box<ApiError> },
    /// The request is invalid.
    Refused(Box<ApiError>),
}

impl Creation {
    /// Reports whether it is stored, and answered with no warning about its history.
    pub(super) fn is_plain(&self) -> bool {
        !self.validate_only
            && (self.definition.history == Default::default() || self.definition.timing.is_one_off)
    }
}

impl Api {
    /// Creates a schedule, and returns it encoded.
    pub(super) async fn create(
        &self,
        caller: &Caller,
        request: Box<pb::CreateScheduleRequest>,
    ) -> Result<Vec<u8>, ApiError> {
        let creation = self.read_creation(caller, request);
        let notes = creation.as_ref().map_or_else(|_| Vec::new(), |creation| self.creation_notes(creation));
        match creation {
            Ok(creation) if notes.is_empty() && creation.is_plain() => {
                let (permit, command) = self.creation_command(creation)?;
                let outcome = self.propose_command(permit, command).await?;
                self.outcome_bytes(&mut ScheduleEncoder::default(), outcome, NEXT_TIMES)
            }
            // On the heap, because this future is large and rare.
            other => Box::pin(self.create_with_notes(other, notes)).await,
        }
    }

    async fn create_with_notes(
        &self,
        creation: Result<Creation, NoCreation>,
        notes: Vec<String>,
    ) -> Result<Vec<u8>, ApiError> {
        let mut made = self.make_or_repeat(creation, NEXT_TIMES).await?;
        let warnings = &mut made.status.get_or_insert_default().warnings;
        warnings.retain(|warning| !notes.contains(warning));
        warnings.extend(notes);
        Ok(made.encode_to_vec())
    }

    /// The notes on a new schedule. Only one with links or with a deleted namesake needs its first instant for them.
    pub(super) fn creation_notes(&self, creation: &Creation) -> Vec<String> {
        let Creation { key, definition, assumed, .. } = creation;
        let has_namesake = self.0.replica.read(|state| state.deleted_named(key).next().is_some());
        if (has_namesake || definition.chain.is_some())
            && !creation.takes_over()
            && let Ok((now, next, _)) = self.first_of(creation)
        {
            return self.edit_notes(key, definition, Retime::From(next), assumed, now);
        }
        Vec::new()
    }

    /// Creates the schedule, or returns the refusal.
    pub(super) async fn make_or_repeat(
        &self,
        read: Result<Creation, NoCreation>,
        next_times: usize,
    ) -> Result<pb::Schedule, ApiError> {
        match read {
            Ok(creation) => self.make(creation, next_times).await,
            Err(NoCreation::TooLate { permit, key, request, refusal }) => {
                // On the heap, because this is rare, and up to a thousand of these futures exist.
                Box::pin(self.repeated(&permit, &key, request, *refusal, next_times)).await
            }
            Err(NoCreation::Refused(error)) => Err(*error),
        }
    }

    /// Reads a request. It is synchronous, so that no request is kept in memory while another one waits.
    pub(super) fn read_creation(
        &self,
        caller: &Caller,
        mut request: Box<pb::CreateScheduleRequest>,
    ) -> Result<Creation, NoCreation> {
        let mut found = Violations::default();
        let max = self.name_max();
        let namespace = found.take("parent", names::parse_namespace(&request.parent, max));
        if request.schedule_id.is_empty() {
            found.add(
                "schedule_id",
                "is required: it names the new schedule, and the field `name` is ignored",
            );
        } else {
            found.take("schedule_id", check_segment("schedule", &request.schedule_id, max));
        }
        let key = ScheduleKey::new(namespace.unwrap_or_default(), request.schedule_id.as_str());
        let mut past = Past::take(&mut request.allow_past);
        if let Some(after) = &request.after_time {
            match instant(after) {
                Some(after) if past == Past::Refused => past = Past::MissedAfter(after),
                Some(_) => found.add("after_time", "cannot be given together with allow_past"),
                None => found.add("after_time", "is not a time"),
            }
        }
        let request_key = request_key(&mut *request, caller, &mut found);
        let assumed = self.read_assumed(request.assumed_calendars, request.validate_only, &mut found);
        let assumed_schedules =
            read_assumed_schedules(request.assumed_schedules, request.validate_only, &mut found);
        let given = request.schedule.unwrap_or_else(|| {
            found.add("schedule", "is required");
            pb::Schedule::default()
        });
        let (schedule, pause) = self.read_new(&key, given, past, &mut found);
        let validate_only = request.validate_only;
        let permit = caller.may(Right::Edit, &key.namespace);
        let permit = permit.map_err(|denied| NoCreation::Refused(Box::new(denied.into())));
        let definition = match found.check() {
            Ok(()) => self.define(schedule).map_err(|refusal| NoCreation::Refused(Box::new(refusal)))?,
            Err(violations) if !validate_only && only_too_late(&violations) => {
                return Err(NoCreation::TooLate {
                    permit: Box::new(permit?),
                    key,
                    request: request_key,
                    refusal: Box::new(violations.into()),
                });
            }
            Err(violations) => return Err(NoCreation::Refused(Box::new(violations.into()))),
        };
        Ok(Creation {
            permit: permit?,
            key,
            definition,
            pause,
            request: request_key,
            validate_only,
            assumed,
            assumed_schedules,
            past,
        })
    }

    pub(super) async fn make(&self, creation: Creation, next_times: usize) -> Result<pb::Schedule, ApiError> {
        let overruled = self.overruled_history(&creation.key, &creation.definition);
        let mut made = self.make_quietly(creation, next_times).await?;
        made.status.get_or_insert_default().warnings.extend(overruled);
        Ok(made)
    }

    async fn make_quietly(&self, creation: Creation, next_times: usize) -> Result<pb::Schedule, ApiError> {
        if creation.validate_only {
            return Box::pin(self.validated_creation(creation)).await;
        }
        let (permit, command) = self.creation_command(creation)?;
        let outcome = self.propose_command(permit, command).await?;
        self.encode_outcome(outcome, next_times)
    }

    /// Creates the command for a creation.
    pub(super) fn creation_command(&self, creation: Creation) -> Result<(Permit, Command), ApiError> {
        let (now, first, calendars) = self.first_of(&creation)?;
        let start = match self.start_after_namesake(&creation, first, now)? {
            Some(start) => start,
            None => self.start_alone(&creation.key, &creation.definition.timing, first)?,
        };
        let Start { previous, next_fire_at, slip } = start;
        let previous = slip.map(Previous::OfNamesake).or(previous.map(Previous::At));
        let Creation { permit, key, definition, pause, request, .. } = creation;
        let pause = pause.map(|pause| Pause { actor: permit.signed(&pause.actor), ..pause });
        let uid = crate::random::ulid().into();
        let action =
            Action::CreateSchedule { key, uid, definition, previous, next_fire_at, calendars, pause };
        Ok((permit, Command { now, request, note: None, action }))
    }

    async fn validated_creation(&self, creation: Creation) -> Result<pb::Schedule, ApiError> {
        let (now, first, _) = self.first_of(&creation)?;
        let next_fire_at =
            self.start_after_namesake(&creation, first, now)?.map_or(first, |it| it.next_fire_at);
        let Creation { permit, key, definition, pause, assumed, assumed_schedules, .. } = creation;
        self.barrier(&permit, Freshness::Linearizable).await?;
        if let Some(rejection) = self.0.replica.read(|state| has_no_place(state, &key)) {
            return Err(rejection.into());
        }
        self.0.replica.read(|state| state.check_links(&key, &definition, &assumed_schedules))?;
        self.0.replica.read(|state| state.items_to_add(&key, &definition))?;
        self.check_not_fired(&key, next_fire_at, now)?;
        let pause = pause.map(|pause| Pause { paused_at: now, ..pause });
        Ok(self.preview(preview(key, definition, next_fire_at, pause, now), now, &assumed))
    }

    /// Computes the first instant of a new schedule, with the revision of its calendars.
    fn first_of(&self, creation: &Creation) -> Result<(UnixMillis, Option<UnixMillis>, Revision), ApiError> {
        let Creation { permit, key, definition, assumed, past, .. } = creation;
        self.check_pool(permit, key, definition)?;
        let now = self.0.clock.now();
        if definition.timing_upstream().is_some() {
            return Ok((now, None, Revision::default()));
        }
        let after = match *past {
            Past::MissedAfter(after) => self.before_missed(creation, after, now)?,
            Past::Refused | Past::RunsAtOnce => now,
        };
        let (next_fire_at, calendars) = self.first_after(key, &definition.timing, after, assumed)?;
        let next_fire_at = match next_fire_at {
            None => self.passed_instant(key, &definition.timing, *past, assumed)?,
            next => next,
        };
        Ok((now, next_fire_at, calendars))
    }

    fn start_after_namesake(
        &self,
        creation: &Creation,
        first: Option<UnixMillis>,
        now: UnixMillis,
    ) -> Result<Option<Start>, ApiError> {
        if creation.takes_over() {
            return Ok(None);
        }
        self.start_of_return(&creation.key, &creation.definition, first, &creation.assumed, now)
    }

    /// The start of a new schedule that goes on from a deleted one of its name (RETURN-1). Its timing has `first` next.
    pub(super) fn start_of_return(
        &self,
        key: &ScheduleKey,
        definition: &Definition,
        first: Option<UnixMillis>,
        assumed: &Assumed,
        now: UnixMillis,
    ) -> Result<Option<Start>, ApiError> {
        if definition.timing.is_one_off {
            return Ok(None);
        }
        let read = |state: &State| {
            Some((
                state.deleted_named(key).next()?.handed_until,
                returns::continued(state, key, now).is_some(),
            ))
        };
        let Some((previous, is_continued)) = self.0.replica.read(read) else { return Ok(None) };
        let slip =
            self.timing_effects(key, definition, Retime::From(first), assumed, now).and_then(|it| it.slip);
        let next_fire_at = match slip {
            None if !is_continued => return Ok(None),
            Some(Slip::Skips(second)) => self.next_after(key, &definition.timing, second, assumed)?.0,
            Some(Slip::LeavesOut(_) | Slip::Doubles) | None => first,
        };
        Ok(Some(Start { previous: Some(previous), next_fire_at, slip }))
    }

    /// The start of a schedule whose first window begins at the due time before its first one.
    pub(super) fn start_alone(
        &self,
        key: &ScheduleKey,
        timing: &Timing,
        first: Option<UnixMillis>,
    ) -> Result<Start, ApiError> {
        let start = Start { previous: None, next_fire_at: first, slip: None };
        let Some(first) = first.filter(|_| !timing.is_one_off) else { return Ok(start) };
        let timings = &self.0.timings;
        let calendars = self.0.replica.read(|state| {
            state.has(Feature::Periods).then(|| timings.calendars(state, &key.namespace, timing)).transpose()
        })?;
        let previous = calendars.map(|it| timings.previous(timing, &it, first)).transpose()?.flatten();
        Ok(Start { previous, ..start })
    }

    /// The time after which a schedule begins that takes over from another scheduler, whose last instant was `after`.
    fn before_missed(
        &self,
        creation: &Creation,
        after: UnixMillis,
        now: UnixMillis,
    ) -> Result<UnixMillis, ApiError> {
        let Creation { key, definition, assumed, .. } = creation;
        let fired = self.0.replica.read(|state| state.fired_until(key));
        if definition.timing.fixed_delay.is_some() {
            return Err(
                Violations::one("after_time", "cannot be given with a fixed delay", INVALID_FIELD).into()
            );
        }
        let after = after.max(fired.unwrap_or(after));
        let (_, calendars) = self.next_after(key, &definition.timing, now, assumed)?;
        let timing = self.0.timings.compile(&definition.timing, &calendars)?;
        let mut budget = Budget::new(freeze::QUESTIONS_MAX);
        let mut earlier = |before: &i64| budget.previous(&timing, *before).ok().flatten();
        let passed = std::iter::successors(earlier(&now.next().0), earlier);
        let oldest = passed.take(TAKEN_OVER_MAX).take_while(|at| *at > after.0).last();
        Ok(oldest.map_or(after.max(now), |oldest| UnixMillis(oldest - 1)))
    }

    /// Decides about a new timing that has no instant to come. Returns the instant of a one-off that runs at once.
    pub(super) fn passed_instant(
        &self,
        key: &ScheduleKey,
        timing: &Timing,
        past: Past,
        assumed: &Assumed,
    ) -> Result<Option<UnixMillis>, ApiError> {
        if past == Past::RunsAtOnce
            && is_one_off(&declared_timing(timing))
            && let (Some(at), _) = self.next_after(key, timing, UnixMillis(-1), assumed)?
        {
            return Ok(Some(at));
        }
        check_not_passed(timing)?;
        Ok(None)
    }

    /// Checks an instant of the past as a proposal would.
    pub(super) fn check_not_fired(
        &self,
        key: &ScheduleKey,
        next: Option<UnixMillis>,
        now: UnixMillis,
    ) -> Result<(), Rejection> {
        let passed = next.filter(|next| *next <= now);
        passed.map_or(Ok(()), |at| self.0.replica.read(|state| state.has_not_fired(key, at)))
    }

    /// Checks that the editor of a schedule may use its pool.
    pub(super) fn check_pool(
        &self,
        permit: &Permit,
        key: &ScheduleKey,
        definition: &Definition,
    ) -> Result<(), ApiError> {
        if !permit.is_limited() {
            return Ok(());
        }
        Ok(self.0.replica.read(|state| permit.may_use(state, &key.namespace, &definition.pool))?)
    }

    /// Computes the first instant of a timing that is about to be proposed. Refuses calendars that leave
    /// none.
    pub(super) fn first_after(
        &self,
        key: &ScheduleKey,
        timing: &Timing,
        after: UnixMillis,
        assumed: &Assumed,
    ) -> Result<(Option<UnixMillis>, Revision), ApiError> {
        let (next, calendars) = self.next_after(key, timing, after, assumed)?;
        if next.is_none()
            && !calendars.is_empty()
            && !belfry_schedule::may_never_fire(&declared_timing(timing))
        {
            let why = "leave no instant from now on: use others, or change them";
            return Err(Violations::one("schedule.timing.calendars", why, INVALID_FIELD).into());
        }
        Ok((next, calendars.revision()))
    }

    /// Computes the first instant of a timing, and returns it with the calendars that were used.
    pub(super) fn next_after(
        &self,
        key: &ScheduleKey,
        timing: &Timing,
        after: UnixMillis,
        assumed: &Assumed,
    ) -> Result<(Option<UnixMillis>, Calendars), ApiError> {
        let timings = &self.0.timings;
        if timing.calendars.is_empty() {
            let none = Calendars::default();
            return Ok((timings.first(timing, &none, after)?, none));
        }
        let calendars = self.0.replica.read(|state| {
            for calendar in &timing.calendars {
                let calendar = ScheduleKey::new(key.namespace.clone(), calendar.as_str());
                if state.calendar(&calendar).is_none() && !assumed.contains_key(&calendar) {
                    return Err(Rejection::ObjectNotFound { name: ObjectName::Calendar(calendar) }.into());
                }
            }
            Ok::<_, ApiError>(timings.calendars_assuming(state, &key.namespace, timing, assumed)?)
        })?;
        Ok((timings.first(timing, &calendars, after)?, calendars))
    }

    /// Reads a new schedule, and the pause that it begins with.
    pub(super) fn read_new(
        &self,
        key: &ScheduleKey,
        mut given: pb::Schedule,
        past: Past,
        found: &mut Violations,
    ) -> (pb::Schedule, Option<Pause>) {
        let pause = given.pause.take();
        self.unmask(key, &Version::of(&given), &mut given, found);
        let schedule = past.read(self.reader(key, &pb::Schedule::default()), given, found);
        (schedule, pause.map(|pause| self.read_pause("schedule.pause.", &pause, found)))
    }

    /// Encodes a schedule that was only validated. It has no uid and no etag.
    fn preview(&self, schedule: Schedule, now: UnixMillis, assumed: &Assumed) -> pb::Schedule {
        let timings = &self.0.timings;
        let view = self.0.replica.read(|state| ScheduleView::assuming(state, timings, schedule, assumed));
        let encoded = encode::schedule(&view, now, NEXT_TIMES);
        pb::Schedule { etag: String::new(), ..encoded }
    }
}

/// Reads the names of the schedules that a check assumes to be written.
pub(super) fn read_assumed_schedules(
    names: Vec<String>,
    validate_only: bool,
    found: &mut Violations,
) -> Vec<String> {
    if !validate_only && !names.is_empty() {
        found.add("assumed_schedules", "needs validate_only: write these schedules first");
    }
    found.limit("assumed_schedules", names.len(), belfry_core::chain::DEPENDENTS_MAX, "schedules");
    names
}

/// Returns the reason why no schedule of this name can be created.
fn has_no_place(state: &State, key: &ScheduleKey) -> Option<Rejection> {
    if state.schedule_named(key).is_some() {
        return Some(Rejection::ScheduleExists { key: key.clone() });
    }
    let max = state.namespace(&key.namespace)?.schedules_max?;
    let namespace = key.namespace.clone();
    (state.schedules_in(&namespace) >= max).then_some(Rejection::TooManySchedules { namespace, max })
}

/// Refuses a timing whose single instants have all passed since the request was read. Accepting it would
/// create a schedule that never fires (LEDGER-1).
fn check_not_passed(timing: &Timing) -> Result<(), Violations> {
    let single = |rule: &pb::Rule| match &rule.rule {
        Some(Rule::AtTime(at)) => Some(("at_time", belfry_timing::format_time(instant(at)?.0))),
        Some(Rule::AtLocalTime(at)) => Some(("at_local_time", at.clone())),
        Some(
            Rule::Cron(_) | Rule::Quartz(_) | Rule::Interval(_) | Rule::Calendar(_) | Rule::FixedDelay(_),
        )
        | None => None,
    };
    let singles: Option<Vec<_>> = declared_timing(timing).include.iter().map(single).collect();
    match singles.and_then(|singles| singles.into_iter().next()) {
        Some((field, at)) => Err(Violations::one(
            format_args!("schedule.timing.include[0].{field}"),
            format_args!("{at} has just passed: give a later time"),
            INVALID_FIELD,
        )),
        None => Ok(()),
    }
}

/// Returns true if the only violations are instants that have passed. The request may be a repetition of one
/// that came in time.
pub(super) fn only_too_late(violations: &Violations) -> bool {
    violations
        .all()
        .iter()
        .all(|one| matches!(one.field.rsplit('.').next(), Some("at_time" | "at_local_time" | "until")))
}

pub(super) fn preview(
    key: ScheduleKey,
    definition: Arc<Definition>,
    next_fire_at: Option<UnixMillis>,
    pause: Option<Pause>,
    now: UnixMillis,
) -> Schedule {
    let mut schedule = Schedule::new(ScheduleId::default(), "".into(), key, definition, now);
    schedule.next_fire_at = next_fire_at;
    schedule.pause = pause.map(Box::new);
    schedule
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_instant_that_passed_while_it_was_checked_is_refused() {
        let refused = |rules: Vec<Rule>| {
            let include = rules.into_iter().map(|rule| pb::Rule { rule: Some(rule) }).collect();
            let timing = pb::Timing { include, time_zone: "Europe/Berlin".into(), ..Default::default() };
            let refused = check_not_passed(&Timing::of(timing.encode_to_vec())).err();
            refused.map(|found| found.all()[0].field.clone())
        };
        let local = Rule::AtLocalTime("2026-11-23T03:00:00".into());
        assert_eq!(refused(vec![local.clone()]).as_deref(), Some("schedule.timing.include[0].at_local_time"));
        let at = Rule::AtTime(encode::timestamp(UnixMillis(1)));
        assert_eq!(refused(vec![at, local.clone()]).as_deref(), Some("schedule.timing.include[0].at_time"));
        let never = pb::Cron { expression: "0 0 30 2 *".into(), allow_never: true, ..Default::default() };
        let never = Rule::Cron(never);
        assert_eq!(refused(vec![local, never]), None, "by hand only, and that was said");
    }
}
