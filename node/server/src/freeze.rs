//! Freezes: their instants get rows but start no runs.
//!
//! - FREEZE-2: no run begins inside a freeze, whenever its instant was, but a trigger that ignores it. The state machine cannot evaluate
//!   calendars, so such a run stays ready there. The leader neither offers it nor proposes its begin.
//!   [`State::freezer_of`] says which runs that holds for, and whose calendars count.

use std::time::Duration;

use belfry_core::command::Freeze as FreezeState;
use belfry_core::{Run, Schedule, State, UnixMillis};
use belfry_diagnosis::now::NextDeadline;
use belfry_proto::v1 as pb;
use belfry_timing::{Budget, TimeZone};

use crate::codec::normal::timestamp;
use crate::timings::{CompiledTiming, Timings};

/// Limit on freezes that follow each other without a gap.
const FOLLOWED_MAX: usize = 1000;

/// Questions for the next times of one schedule: two of the longest searches. A costly timing shows fewer times.
pub(crate) const QUESTIONS_MAX: u32 = 2 * belfry_timing::SEARCH_QUESTIONS_MAX;

/// The cost of reading a large calendar, counted in rows. It ends the slice of its caller.
const STEPS_PER_READING: usize = 5_000;

/// Time after the end of a freeze in which the runs that it held are not overdue: they need a moment to begin.
const THAW: Duration = Duration::from_secs(10);

/// A period in which a schedule starts no runs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Freeze {
    /// The calendar that freezes it. Of several, the one that ends last.
    pub(crate) calendar: String,
    pub(crate) ends_at: UnixMillis,
}

impl Freeze {
    /// Returns the freeze around an instant.
    pub(crate) fn around(timing: &CompiledTiming, at: UnixMillis) -> Option<Self> {
        let after = |former: &(&str, i64)| timing.freeze_at(former.1);
        let calendars = std::iter::successors(timing.freeze_at(at.0), after);
        let (calendar, end) = calendars.take(FOLLOWED_MAX).last()?;
        Some(Self { calendar: calendar.to_owned(), ends_at: UnixMillis(end) })
    }

    /// Returns the freeze that keeps a waiting run from beginning at `now` (FREEZE-2).
    pub(crate) fn holding(state: &State, timings: &Timings, run: &Run, now: UnixMillis) -> Option<Self> {
        Self::of(state, timings, state.freezer_of(run)?, now)
    }

    /// Returns the freeze that a schedule is in at `now`.
    pub(crate) fn of(state: &State, timings: &Timings, schedule: &Schedule, now: UnixMillis) -> Option<Self> {
        let schedule = state.timed_by(schedule);
        if is_frozen(state, timings, schedule, &[now], &mut 0) != Some(true) {
            return None;
        }
        let timing = &schedule.definition.timing;
        let calendars = timings.calendars(state, &schedule.key.namespace, timing).ok()?;
        Self::around(&timings.compile(timing, &calendars).ok()?, now)
    }

    /// The wait for it, as a clause.
    pub(crate) fn wait(&self) -> String {
        let end = belfry_timing::format_time(self.ends_at.0);
        format!("waits until {end}, when the freeze by calendar {} ends", self.calendar)
    }

    pub(crate) fn encoded(self) -> pb::schedule_status::Freeze {
        pb::schedule_status::Freeze { calendar: self.calendar, end_time: Some(timestamp(self.ends_at)) }
    }
}

/// Reports whether a freeze keeps a waiting run from beginning at `now` (FREEZE-2).
pub(crate) fn holds(state: &State, timings: &Timings, run: &Run, now: UnixMillis) -> bool {
    let schedule = state.freezer_of(run);
    schedule.is_some_and(|schedule| is_frozen(state, timings, schedule, &[now], &mut 0).unwrap_or(false))
}

/// Reports whether a schedule is frozen at one of some instants. `None` if this build cannot read its timing. It compiles
/// nothing, because it runs under the lock of the state, and adds its work to `steps`.
fn is_frozen(
    state: &State,
    timings: &Timings,
    schedule: &Schedule,
    at: &[UnixMillis],
    steps: &mut usize,
) -> Option<bool> {
    let timing = &schedule.definition.timing;
    if !timing.can_freeze {
        return Some(false);
    }
    let calendars = timings.calendars(state, &schedule.key.namespace, timing).ok()?;
    if let Some(compiled) = timings.compile_quickly(timing, &calendars).ok()? {
        return Some(at.iter().any(|at| compiled.frozen_by(at.0).is_some()));
    }
    *steps += timing.calendars.len() + STEPS_PER_READING * calendars.unread();
    let declared = crate::codec::definition::declared_timing(timing);
    let zone = if declared.time_zone.is_empty() {
        TimeZone::utc()
    } else {
        TimeZone::parse(&declared.time_zone).ok()?
    };
    let used = declared.calendars.iter().zip(calendars.read().ok()?);
    let mut freezes = used.filter(|(used, _)| used.mode() == pb::calendar_use::Mode::Freeze);
    Some(freezes.any(|(_, calendar)| at.iter().any(|at| calendar.covers(&zone, at.0))))
}

/// The time of a judgement of a schedule, and whether its runs are expected to wait then: a freeze holds them, or has just
/// ended.
pub(crate) fn moment(
    state: &State,
    timings: &Timings,
    schedule: &Schedule,
    now: UnixMillis,
    steps: &mut usize,
) -> (UnixMillis, FreezeState) {
    let head = state.timed_by(schedule);
    let is_frozen = is_frozen(state, timings, head, &[now, now.minus(THAW)], steps).unwrap_or(false);
    (now, if is_frozen { FreezeState::Frozen } else { FreezeState::Open })
}

/// The next deadline of a schedule, unless a freeze will skip its instant.
pub(crate) fn next_deadline(
    state: &State,
    timings: &Timings,
    schedule: &Schedule,
    now: UnixMillis,
    steps: &mut usize,
) -> Option<NextDeadline> {
    schedule.done_within()?;
    let present = moment(state, timings, schedule, now, steps);
    let next = NextDeadline::of(state, schedule, present, steps)?;
    let head = state.timed_by(schedule);
    if next.run.is_none() && is_frozen(state, timings, head, &[next.instant], steps).unwrap_or(false) {
        return None;
    }
    Some(next)
}

/// Returns the first instant from `at` on that no calendar freezes. `at` must be an instant of the timing. `None` also if
/// it lies beyond the budget.
pub(crate) fn first_open(timing: &CompiledTiming, at: UnixMillis, budget: &mut Budget) -> Option<UnixMillis> {
    let mut next = at.0;
    while let Some((_, end)) = timing.freeze_at(next) {
        next = budget.next(timing, end.saturating_sub(1)).ok().flatten()?;
    }
    Some(UnixMillis(next))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use belfry_timing::{
        Calendar, CalendarMode, CalendarUse, Composition, NeverFiring, TimeZone, parse_time,
    };

    use super::*;

    fn at(text: &str) -> UnixMillis {
        UnixMillis(parse_time(text, &TimeZone::utc()).unwrap())
    }

    #[test]
    fn calendars_that_follow_each_other_are_one_freeze() {
        let calendar = |name: &str, from: &str, until: &str| CalendarUse {
            calendar: Arc::new(Calendar::parse(name, None, &[], &[(from, until)]).unwrap()),
            mode: CalendarMode::Freeze,
        };
        let every = CompiledTiming::every(Duration::from_secs(30), Duration::ZERO).unwrap();
        let composition = Composition {
            calendars: vec![
                calendar("release", "2026-12-18T00:00", "2026-12-24T00:00"),
                calendar("holidays", "2026-12-23T12:00", "2027-01-07T00:00:10"),
            ],
            ..Composition::of(vec![every.clone()], TimeZone::utc())
        };
        let timing = CompiledTiming::compose(&composition, NeverFiring::Refuse).unwrap();
        let inside = at("2026-12-20T13:00");
        let freeze = Freeze::around(&timing, inside).unwrap();
        assert_eq!((freeze.calendar.as_str(), freeze.ends_at), ("holidays", at("2027-01-07T00:00:10")));
        assert_eq!(
            first_open(&timing, inside, &mut Budget::new(QUESTIONS_MAX)),
            Some(at("2027-01-07T00:00:30"))
        );
        let before = at("2026-12-17T13:00");
        assert_eq!(
            (Freeze::around(&timing, before), first_open(&timing, before, &mut Budget::new(QUESTIONS_MAX))),
            (None, Some(before))
        );
        assert_eq!(first_open(&every, inside, &mut Budget::new(QUESTIONS_MAX)), Some(inside));
    }
}
