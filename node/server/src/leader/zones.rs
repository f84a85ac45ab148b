//! Applies newer time-zone data: checks every schedule once, and moves the next instants
//! that the new rules put elsewhere.
//!
//! An instant that has come stays as it is; future instants follow the newest rules. A leader with
//! older data than the cluster's changes nothing and logs a warning, because its next instants may be
//! wrong in zones whose rules have changed.

use std::sync::Arc;
use std::time::Duration;

use belfry_core::command::{Action, Command, Outcome, Rezoned};
use belfry_core::zones::LastPart;
use belfry_core::{Definition, Schedule, ScheduleId, ScheduleKey, State, UnixMillis};

use super::Shared;
use crate::shares::pace;
use crate::timings::{Calendars, Timings, occurrences};
use belfry_timing::Occurrences;

/// Schedules checked under one lock.
const SLICE: usize = 1024;

/// Pause after a failed proposal.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Moves the next instants to this build's data. Runs until the reign ends.
pub(super) async fn run(shared: Arc<Shared>) {
    let ours = belfry_timing::tzdata_version();
    let theirs = shared.replica.read(|state| state.zones().version.clone());
    if *ours < *theirs {
        tracing::warn!(
            ours,
            cluster = theirs,
            "this node leads with older time-zone data than the cluster has seen: run the newest release on all nodes"
        );
    } else if *ours > *theirs {
        bring_up(&shared, ours).await;
    }
    std::future::pending().await
}

async fn bring_up(shared: &Shared, version: &str) {
    let mut from = ScheduleId::default();
    let mut moved = 0;
    loop {
        let now = shared.clock.now();
        let (zoned, next) = shared.replica.read(|state| look(state, &shared.timings, now, from));
        let rezoned = pace::aside(|| moves(&shared.timings, zoned));
        let last = if next.is_none() { LastPart::Yes } else { LastPart::No };
        if !rezoned.is_empty() || last == LastPart::Yes {
            let action = Action::Rezone { version: version.to_owned(), rezoned, last };
            let command = Command { now, request: None, note: None, action };
            match shared.propose("rezone", &command).await {
                Some(Outcome::Retimed(count)) => moved += count,
                Some(_) | None => {
                    tokio::time::sleep(RETRY_AFTER).await;
                    continue;
                }
            }
        }
        match next {
            Some(next) => from = next,
            None => break,
        }
    }
    tracing::info!(version, moved, "time-zone data: the next instants follow this version now");
}

/// A schedule whose next instant depends on the rules of a zone.
struct Zoned {
    unmoved: Rezoned,
    definition: Arc<Definition>,
    calendars: Calendars,
    occurrences: Occurrences,
    after: UnixMillis,
}

/// Reads those among the next [`SLICE`] schedules whose instants may move. Also returns the schedule to
/// continue from, if there are more.
fn look(
    state: &State,
    timings: &Timings,
    now: UnixMillis,
    from: ScheduleId,
) -> (Vec<Zoned>, Option<ScheduleId>) {
    let mut ids = state.schedule_ids_from(from);
    let zoned = ids.by_ref().take(SLICE).filter_map(|id| read(state, timings, now, id)).collect();
    (zoned, ids.next())
}

fn read(state: &State, timings: &Timings, now: UnixMillis, id: ScheduleId) -> Option<Zoned> {
    let schedule = state.schedule(id).filter(|schedule| !schedule.is_deleted())?;
    let timing = Some(&schedule.definition.timing).filter(|timing| timing.fixed_delay.is_none())?;
    let former = schedule.next_fire_at.filter(|former| *former > now && has_zone(state, schedule))?;
    let calendars = timings.calendars(state, &schedule.key.namespace, timing).ok()?;
    let unmoved =
        Rezoned { schedule: id, generation: schedule.generation, former, next_fire_at: Some(former) };
    Some(Zoned {
        unmoved,
        definition: schedule.definition.clone(),
        calendars,
        occurrences: occurrences(schedule, timing),
        after: schedule.timed_after().max(now),
    })
}

/// Finds the instants that move. It skips a timing that cannot be evaluated: the ticker reports that.
fn moves(timings: &Timings, zoned: Vec<Zoned>) -> Vec<Rezoned> {
    let move_of = |Zoned { unmoved, definition, calendars, occurrences, after }| {
        let next_fire_at = timings.next_open((&definition.timing, &calendars), &occurrences, after).ok()?;
        (next_fire_at != unmoved.next_fire_at).then_some(Rezoned { next_fire_at, ..unmoved })
    };
    zoned.into_iter().filter_map(move_of).collect()
}

/// True if the instants of a schedule depend on the rules of a time zone: its own, or
/// that of a calendar that it uses.
fn has_zone(state: &State, schedule: &Schedule) -> bool {
    let timing = &schedule.definition.timing;
    let is_zone = |zone: &str| !zone.is_empty() && zone != "UTC";
    let of_calendar = |calendar: &String| {
        let key = ScheduleKey::new(schedule.key.namespace.clone(), calendar.as_str());
        state.calendar(&key).is_some_and(|(calendar, _)| calendar.time_zone.as_deref().is_some_and(is_zone))
    };
    is_zone(&timing.time_zone) || timing.calendars.iter().any(of_calendar)
}

#[cfg(test)]
mod tests {
    use belfry_core::object::{Calendar, Declared};
    use belfry_core::{LogPosition, Revision};
    use belfry_proto::v1 as pb;

    use super::*;
    use crate::codec::testing::{cron, defined, schedule};

    const NOW: UnixMillis = UnixMillis(1_795_399_200_000);

    /// A state with a schedule at 03:00 in `zone` whose next instant is `next`.
    fn state(zone: &str, next: UnixMillis) -> State {
        let mut nightly = schedule(vec![cron("0 3 * * *", "0 3 * * *")]);
        nightly.timing.as_mut().unwrap().time_zone = zone.into();
        let mut state = State::default();
        let action = Action::CreateSchedule {
            key: ScheduleKey::new("ns", "nightly"),
            uid: "u".into(),
            definition: defined(nightly),
            previous: None,
            next_fire_at: Some(next),
            calendars: Default::default(),
            pause: None,
        };
        apply(&mut state, 1, action);
        state
    }

    fn apply(state: &mut State, index: u64, action: Action) -> Outcome {
        let command = Command { now: NOW, request: None, note: None, action };
        state.apply(LogPosition { term: 1, index }, command).outcome.unwrap()
    }

    fn moved(
        state: &State,
        timings: &Timings,
        now: UnixMillis,
        from: ScheduleId,
    ) -> (Vec<Rezoned>, Option<ScheduleId>) {
        let (zoned, next) = look(state, timings, now, from);
        (moves(timings, zoned), next)
    }

    #[test]
    fn newer_data_moves_what_lies_ahead_and_says_what() {
        // 2026-11-24T02:00:00Z is 03:00 in Berlin. The older data had put it an hour later.
        let right = UnixMillis(NOW.0 + 24 * 3_600_000);
        let wrong = UnixMillis(right.0 + 3_600_000);
        let mut state = state("Europe/Berlin", wrong);
        let (rezoned, next) = moved(&state, &Timings::default(), NOW, ScheduleId::default());
        assert_eq!(next, None);
        assert_eq!((rezoned.len(), rezoned[0].former, rezoned[0].next_fire_at), (1, wrong, Some(right)));
        let action = Action::Rezone { version: "2026b".into(), rezoned, last: LastPart::Yes };
        assert_eq!(apply(&mut state, 2, action.clone()), Outcome::Retimed(1));
        assert_eq!(state.due().all().map(|(at, _)| at).collect::<Vec<_>>(), [right]);
        let change = state.zones().change.clone().unwrap();
        assert_eq!((change.to.as_str(), change.moved, change.named.len()), ("2026b", 1, 1));
        assert_eq!(state.violations(), []);
        // Applying the same version again moves nothing.
        assert_eq!(apply(&mut state, 3, action), Outcome::Retimed(0));
        assert_eq!(moved(&state, &Timings::default(), NOW, ScheduleId::default()).0, []);
    }

    #[test]
    fn a_calendar_with_a_zone_of_its_own_moves_a_schedule_in_utc() {
        let mut state = State::default();
        let calendar = Calendar {
            complete_until: String::new(),
            working_days: vec![],
            sources: Default::default(),
            key: ScheduleKey::new("ns", "berlin"),
            time_zone: Some("Europe/Berlin".into()),
            days: vec!["2026-11-25".into()],
            periods: Vec::new(),
            description: String::new(),
        };
        apply(&mut state, 1, Action::PutObject { declared: Declared::Calendar(calendar), expected: None });
        let mut hourly = schedule(vec![cron("0 * * * *", "0 * * * *")]);
        let used =
            pb::CalendarUse { calendar: "berlin".into(), mode: pb::calendar_use::Mode::Include.into() };
        hourly.timing.as_mut().unwrap().calendars = vec![used];
        // By the older rules the day begins an hour later in Berlin.
        let wrong = UnixMillis(1_795_564_800_000);
        let action = Action::CreateSchedule {
            key: ScheduleKey::new("ns", "hourly"),
            uid: "u".into(),
            definition: defined(hourly),
            previous: None,
            next_fire_at: Some(wrong),
            calendars: Revision(1),
            pause: None,
        };
        apply(&mut state, 2, action);
        let (rezoned, _) = moved(&state, &Timings::default(), NOW, ScheduleId::default());
        assert_eq!(rezoned.len(), 1);
        assert_eq!(rezoned[0].next_fire_at, Some(UnixMillis(wrong.0 - 3_600_000)));
    }

    #[test]
    fn what_no_zone_moves_and_what_has_come_stays() {
        let wrong = UnixMillis(NOW.0 + 5);
        assert_eq!(moved(&state("UTC", wrong), &Timings::default(), NOW, ScheduleId::default()).0, []);
        let state = state("Europe/Berlin", wrong);
        let later = UnixMillis(NOW.0 + 10);
        assert_eq!(moved(&state, &Timings::default(), later, ScheduleId::default()).0, []);
    }
}
