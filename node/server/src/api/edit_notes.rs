//! Reads and compiles the facts for [`belfry_diagnosis::edits`] and [`CalendarChange`], and puts their sentences into answers.

use belfry_diagnosis::consequences::of_owes;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use belfry_core::command::{Retime, Slip};
use belfry_core::{Definition, Schedule, ScheduleKey, UnixMillis};
use belfry_diagnosis::calendar_change::CalendarChange;
use belfry_diagnosis::edits::{After, Before, Effects, changed_items, contradiction, kept_items};
use belfry_diagnosis::returns;
use belfry_proto::v1 as pb;
use belfry_timing::{Budget, Calendar, Comparison};
use tokio::time::Instant;

use super::consequences::{Told, with_consequences};
use super::{Api, QUESTIONS_MAX};
use crate::errors::ApiError;
use crate::freeze;
use crate::shares::pace;
use crate::timings::{Assumed, CompiledTiming, occurrences};

/// Number of schedules and items that the edit of a calendar looks at, and of different timings that it compiles.
const USERS_MAX: usize = 50_000;
const TIMINGS_MAX: usize = 1000;

/// Number of sentences about one calendar: a screenful.
const NOTES_MAX: usize = 20;

/// Time for comparing fires. The write comes afterwards, and must still fit into the 10 seconds that a client waits.
const COMPARING_FOR: Duration = Duration::from_secs(2);

/// Number of instants from which the interval of a timing is estimated.
const SAMPLED_MAX: u32 = 256;

impl Api {
    /// The notes on a new definition of a name.
    pub(super) fn edit_notes(
        &self,
        key: &ScheduleKey,
        definition: &Definition,
        retime: Retime,
        assumed: &Assumed,
        now: UnixMillis,
    ) -> Vec<String> {
        let mut notes = Vec::new();
        self.0.replica.read(|state| {
            let stored = state.schedule_named(key).map(|schedule| &schedule.definition);
            if stored.is_none_or(|stored| stored.chain != definition.chain) {
                notes.extend(contradiction(state, key, definition));
            }
            notes.extend(changed_items(state, key, definition));
            notes.extend(kept_items(state, key, definition));
            notes.extend(stored.and_then(|stored| of_owes(key, stored, definition)));
        });
        notes.extend(self.timing_effects(key, definition, retime, assumed, now).unwrap_or_default().notes);
        notes
    }

    /// The periods that a new definition of a stored schedule leaves out or doubles, and the next instant that follows from them.
    pub(super) fn with_slip(
        &self,
        current: &Schedule,
        definition: &Definition,
        retime: Retime,
        assumed: &Assumed,
        now: UnixMillis,
    ) -> Result<(Retime, Option<Slip>), ApiError> {
        let slip = self.timing_effects(&current.key, definition, retime, assumed, now).and_then(|it| it.slip);
        let Some(Slip::Skips(second)) = slip else { return Ok((retime, slip)) };
        let (next, _) = self.next_after(&current.key, &definition.timing, second, assumed)?;
        Ok((Retime::From(self.first_open(current, definition, next, assumed)?), slip))
    }

    pub(super) fn timing_effects(
        &self,
        key: &ScheduleKey,
        definition: &Definition,
        retime: Retime,
        assumed: &Assumed,
        now: UnixMillis,
    ) -> Option<Effects> {
        if definition.timing_upstream().is_some() {
            return self.0.replica.read(|state| returns::of_link(state, key, definition, now));
        }
        let Retime::From(Some(next)) = retime else { return None };
        let mut before = self.0.replica.read(|state| Before::of_edit(state, key, definition, now))?;
        let timing = self.timing_assuming(key, definition, assumed)?;
        let former = self.timing_assuming(key, &before.definition, &Assumed::new());
        let after = After { definition, timing: &timing, next };
        let compile = |former: &Definition| self.timing_assuming(key, former, assumed);
        before.look_back(after, now, compile, &mut Budget::new(freeze::QUESTIONS_MAX));
        Some(before.effects(former.as_ref(), after, now, &mut Budget::new(freeze::QUESTIONS_MAX)))
    }

    /// The warning for a history that another limit overrules.
    pub(super) fn overruled_history(&self, key: &ScheduleKey, definition: &Definition) -> Option<String> {
        if definition.history == Default::default() {
            return None;
        }
        let interval = self.timing_assuming(key, definition, &Assumed::new()).and_then(|timing| {
            let mut budget = Budget::new(freeze::QUESTIONS_MAX);
            let mut next =
                |at: i64| belfry_timing::Occurrences::default().next(&timing, at, &mut budget).ok()?;
            let first = next(self.0.clock.now().0)?;
            let (count, last) =
                (1..=SAMPLED_MAX).zip(std::iter::successors(next(first), |at| next(*at))).last()?;
            Some(Duration::from_millis((last - first).unsigned_abs()) / count)
        });
        let interval = interval.or(definition.timing.fixed_delay);
        let others = self.0.replica.other_settings();
        let known = others.iter().map(|settings| &**settings).filter(|settings| !settings.is_empty());
        let keep = crate::config::kept_by_all(&self.0.inquiry.retention, known);
        belfry_diagnosis::history::overruled(definition.history, &keep, interval)
    }

    /// The consequences of a new version of a calendar for its coming days and for its schedules.
    pub(super) async fn explain_calendar(
        &self,
        key: &ScheduleKey,
        former: &Calendar,
        new: Calendar,
    ) -> pb::Consequences {
        let users: Vec<_> =
            self.0.replica.read(|state| state.users_of_calendar(key).take(USERS_MAX + 1).collect());
        let now = self.0.clock.now();
        let mut change = CalendarChange::new(key.clone(), former.removed_by(&new, now.0), now);
        let assumed = Assumed::from([(key.clone(), Arc::new(new))]);
        let mut told = pb::Consequences { incomplete: users.len() > USERS_MAX, ..Default::default() };
        let mut budget = Budget::new(QUESTIONS_MAX);
        let mut compiled = HashMap::new();
        let deadline = Instant::now() + COMPARING_FOR;
        for id in users {
            pace::breathe().await;
            if told.notes.len() >= NOTES_MAX || compiled.len() >= TIMINGS_MAX || budget.pay(1).is_err() {
                told.incomplete = true;
                break;
            }
            let read = self.0.replica.read(|state| {
                // The group speaks for its items.
                let schedule = state.schedule(id).filter(|it| it.item().is_none() && !it.is_exhausted())?;
                let passed = occurrences(schedule, &schedule.definition.timing);
                Some((
                    Before::of(state, &schedule.key)?,
                    passed,
                    schedule.timed_after(),
                    schedule.runs_left(),
                ))
            });
            let Some((before, passed, watermark, runs_left)) = read else { continue };
            let definition = &*before.definition;
            let timings = compiled.entry(definition.timing.declared.to_vec()).or_insert_with(|| {
                [&Assumed::new(), &assumed].map(|it| self.timing_assuming(key, definition, it))
            });
            let [Some(former), Some(timing)] = &*timings else { continue };
            if Instant::now() < deadline {
                change.add(&before.key, Comparison { former, new: timing, passed: &passed }, runs_left);
            } else {
                change.skip(&before.key);
            }
            if let Ok(Some(next)) = passed.next(timing, now.max(watermark).0, &mut budget) {
                let after = After { definition, timing, next: UnixMillis(next) };
                told.notes.extend(before.effects(None, after, now, &mut budget).notes);
            }
        }
        if told.incomplete {
            told.notes.push("More schedules use this calendar, and were not checked.".to_owned());
        }
        told.needs_confirmation = !told.notes.is_empty();
        change.add_notes(&mut told);
        told
    }

    /// Compiles a timing in the namespace of a key. `None` if it has no instants of its own, or cannot be read.
    fn timing_assuming(
        &self,
        key: &ScheduleKey,
        definition: &Definition,
        assumed: &Assumed,
    ) -> Option<CompiledTiming> {
        let timing = &definition.timing;
        if timing.fixed_delay.is_some() || definition.timing_upstream().is_some() {
            return None;
        }
        let timings = &self.0.timings;
        let calendars =
            self.0.replica.read(|state| timings.calendars_assuming(state, &key.namespace, timing, assumed));
        timings.compile(timing, &calendars.ok()?).ok()
    }
}

/// The time after which the next instant of an edited schedule lies.
///
/// The clock of another leader may have been ahead, and its instants have rows. A new timing may have other second instants.
pub(super) fn counts_from(current: &Schedule, new: &Definition, now: UnixMillis) -> UnixMillis {
    now.max(if new.timing == current.definition.timing { current.timed_after() } else { current.watermark })
}

/// Puts consequences into an answer, with notes that need a confirmation. No warning repeats a note.
pub(super) fn with_notes(mut schedule: pb::Schedule, mut told: Told, notes: Vec<String>) -> pb::Schedule {
    if let Some(told) = &mut told {
        schedule.status.get_or_insert_default().warnings.retain(|warning| !notes.contains(warning));
        told.needs_confirmation |= !notes.is_empty();
        told.notes.extend(notes);
    }
    with_consequences(schedule, told)
}
