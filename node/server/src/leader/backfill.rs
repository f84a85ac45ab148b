//! Advances backfills: evaluates the timing from the current position of each and proposes the next instants.
//!
//! The state machine decides which instants get a row. It makes one row at a time and asks
//! for more when that run has ended.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use belfry_core::backfill::{Backfill, LastInstants};
use belfry_core::command::{Action, Command};
use belfry_core::definition::Timing;
use belfry_core::{BackfillId, Schedule, ScheduleKey, State, UnixMillis};

use super::Shared;
use crate::names;
use crate::shares::pace;
use crate::timings::{Calendars, TimingFault, Timings};
use belfry_timing::{Budget, SEARCH_QUESTIONS_MAX, Spent};

/// Instants proposed at once. Most instants of a range may have run already; they are
/// skipped in steps of this size.
const INSTANTS_PER_STEP: usize = 256;

/// Questions of one step: enough for its first instant, and for all those of an ordinary timing.
const QUESTIONS_PER_STEP: u32 = SEARCH_QUESTIONS_MAX + 1000;

/// Backfills looked at under one lock.
const BACKFILLS_PER_ROUND: usize = 64;

/// Pause after a proposal that failed.
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// Proposes steps until the reign ends.
pub(super) async fn run(shared: Arc<Shared>) {
    let mut applied = shared.replica.applied();
    // Backfills of schedules whose timing this build cannot evaluate. The next leader tries them again.
    let mut faulty = HashSet::new();
    loop {
        applied.mark_unchanged();
        let timings = &shared.timings;
        let wanting = shared.replica.read(|state| collect(state, timings, &mut faulty));
        if wanting.is_empty() {
            if applied.changed().await.is_err() {
                return;
            }
            continue;
        }
        for wanting in wanting {
            let mut budget = Budget::new(QUESTIONS_PER_STEP);
            let action = match pace::aside(|| wanting.step(timings, INSTANTS_PER_STEP, &mut budget)) {
                Ok(action) => action,
                Err(fault) => {
                    give_up(&wanting.schedule, wanting.id, &fault, &mut faulty);
                    continue;
                }
            };
            let command = Command { now: shared.clock.now(), request: None, note: None, action };
            if shared.propose("advance backfill", &command).await.is_none() {
                tokio::time::sleep(RETRY_AFTER).await;
            }
        }
    }
}

/// A backfill that needs its next instants, and the data to compute them.
pub(crate) struct Wanting {
    id: BackfillId,
    schedule: ScheduleKey,
    cursor: UnixMillis,
    until_at: UnixMillis,
    timing: Timing,
    calendars: Calendars,
}

/// Collects backfills that need their next instants, at most [`BACKFILLS_PER_ROUND`] to keep the lock short.
fn collect(state: &State, timings: &Timings, faulty: &mut HashSet<BackfillId>) -> Vec<Wanting> {
    let mut wanting = Vec::new();
    for backfill in state.advancing() {
        if wanting.len() == BACKFILLS_PER_ROUND {
            break;
        }
        if faulty.contains(&backfill.id) {
            continue;
        }
        let Some(schedule) = state.schedule(backfill.schedule) else { continue };
        match Wanting::of(state, timings, schedule, backfill) {
            Ok(one) => wanting.push(one),
            Err(fault) => give_up(&schedule.key, backfill.id, &fault, faulty),
        }
    }
    wanting
}

/// Records that this build cannot evaluate the timing of a backfill.
fn give_up(key: &ScheduleKey, id: BackfillId, fault: &TimingFault, faulty: &mut HashSet<BackfillId>) {
    tracing::error!(backfill = names::backfill_name(key, id), %fault, "this node cannot continue a backfill");
    faulty.insert(id);
}

impl Wanting {
    pub(crate) fn of(
        state: &State,
        timings: &Timings,
        schedule: &Schedule,
        backfill: &Backfill,
    ) -> Result<Self, TimingFault> {
        let with_calendars = |timing: &Timing| {
            timings
                .calendars(state, &schedule.key.namespace, timing)
                .map(|calendars| (timing.clone(), calendars))
        };
        // A calendar of the backfill's own timing may be deleted by now.
        let own = backfill.timing.as_ref().and_then(|timing| with_calendars(timing).ok());
        let (timing, calendars) =
            own.map_or_else(|| with_calendars(&state.timed_by(schedule).definition.timing), Ok)?;
        Ok(Self {
            id: backfill.id,
            schedule: schedule.key.clone(),
            cursor: backfill.cursor,
            until_at: backfill.until_at,
            timing,
            calendars,
        })
    }

    /// Computes the next instants of a backfill.
    pub(crate) fn step(
        &self,
        timings: &Timings,
        instants_max: usize,
        budget: &mut Budget,
    ) -> Result<Action, TimingFault> {
        let mut instants = Vec::new();
        let mut after = self.cursor;
        let timing = Some(&self.timing).filter(|timing| timing.fixed_delay.is_none());
        let timing = timing.map(|timing| timings.compile(timing, &self.calendars)).transpose()?;
        let mut last = LastInstants::No;
        while last == LastInstants::No && instants.len() < instants_max {
            match timing.as_ref().map_or(Ok(None), |timing| budget.next(timing, after.0)) {
                Ok(Some(next)) if next < self.until_at.0 => {
                    after = UnixMillis(next);
                    instants.push(after);
                }
                Ok(Some(_) | None) => last = LastInstants::Yes,
                Err(Spent) => break,
            }
        }
        let previous = match instants.first() {
            Some(first) => {
                let previous = timings.previous(&self.timing, &self.calendars, *first)?;
                // The very first instant of a timing has none before it: its window starts at the cursor.
                Some(previous.unwrap_or(self.cursor))
            }
            // The rest of a window may lie behind the last instant.
            None => timings.previous(&self.timing, &self.calendars, self.cursor.next())?,
        };
        Ok(Action::AdvanceBackfill { backfill: self.id, previous, instants, last })
    }
}
