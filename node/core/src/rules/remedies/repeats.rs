//! Repeats: runs that are made again, by the word of a person.
//!
//! - REPEAT-1: a repeat has the definition of the run that it repeats, and is a row of its own. The repeated row stays as
//!   it is.
//! - REPEAT-2: a repeat gets the parts of the window that are left, and all of a failed period that ends with it. Only that of a success
//!   gets the whole window again. It never gets time that another run holds (COVER-1): if that run waits, it is the answer.

use std::sync::Arc;
use std::time::Duration;

use crate::data::change::Former;
use crate::data::command::{Outcome, Rejection};
use crate::data::coverage::{Consent, PeriodKind, PeriodState, Window, cut_out};
use crate::data::definition::Definition;
use crate::data::feature::Feature;
use crate::data::ids::{Generation, RunId, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::params::have_defaults;
use crate::data::run::{Ending, Rare, Repeated, Run, Series, Trigger, Verdict};
use crate::data::schedule::Schedule;
use crate::rules::firing::MANUAL_WAITING_MAX;
use crate::rules::{State, Step};

/// The times of two changes may differ by this much from their order: by the clocks of two leaders.
const ORDERED_WITHIN: Duration = Duration::from_secs(3600);

/// The rows of a repeat, without their handles.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Repeats {
    /// The row with the last nominal time.
    pub last: Run,
    /// The windows of further rows, if done periods divide the window.
    pub earlier: Vec<Window>,
    /// The definition of all of them.
    pub definition: Arc<Definition>,
}

impl Repeats {
    /// Reports whether `last` is a row that waits for the work already. No row is made then.
    pub fn waits_already(&self) -> bool {
        self.last.id != RunId::default()
    }
}

impl Step<'_> {
    /// Makes the rows of a repeat. They wait their turn as triggers do.
    pub(crate) fn add_repeats(&mut self, repeats: Repeats) -> Outcome {
        if repeats.waits_already() {
            return Outcome::Run(Box::new(repeats.last));
        }
        let Repeats { last, earlier, definition } = repeats;
        let schedule = last.schedule;
        self.state.keep_former_definition(schedule, last.generation, definition);
        let mut id = RunId::default();
        for Window { start, end } in earlier.into_iter().chain([last.window()]) {
            id = self.state.next_run_id();
            self.add_row(Run {
                id,
                window_start_at: start,
                nominal_at: end,
                scheduled_at: end,
                ..last.clone()
            });
            self.state.give_keys(id);
            self.state.enter_lane(id);
        }
        self.keep_triggered_window(id);
        self.continue_chain(id);
        self.reconcile(schedule);
        Outcome::Run(Box::new(self.state.runs[&id].clone()))
    }
}

impl State {
    /// The rows that repeat a run (REPEAT-2). An error if the run cannot be repeated.
    pub fn repeats_of(&self, id: RunId, unless_done: bool, asked: &Verdict) -> Result<Repeats, Rejection> {
        if !self.has(Feature::GuardedAttempts) {
            return self.repeats_until_7(id, unless_done, asked);
        }
        let (run, definition) = self.repeatable(id)?;
        let has_succeeded = run.state.ending() == Some(Ending::Succeeded);
        let consent = if has_succeeded && !unless_done { Consent::Again } else { Consent::Named };
        let left = if self.is_before_11() {
            self.left_until_10(run, unless_done)
        } else {
            self.left_of(run, consent)
        };
        if let Err(Rejection::NotOwed { state: Some(PeriodKind::Open), .. }) = left
            && let Some(holder) = self.held_by(run).filter(|_| !unless_done && !self.is_before_11())
            && self.state_of_open(holder) == PeriodState::Waiting
        {
            let definition = self.slots[&run.schedule].schedule.definition_of(holder.generation).clone();
            return Ok(Repeats { last: holder.clone(), earlier: Vec::new(), definition });
        }
        self.repeats_for(run, definition, left?, asked, unless_done)
    }

    /// A run that may be repeated, with its definition.
    pub(crate) fn repeatable(&self, id: RunId) -> Result<(&Run, Arc<Definition>), Rejection> {
        let run = self.runs.get(&id).ok_or(Rejection::RunNotFound { run: id })?;
        let schedule = &self.slots[&run.schedule].schedule;
        let key = || schedule.key.clone();
        if schedule.is_deleted() {
            return Err(Rejection::ScheduleDeleted { key: key() });
        }
        if run.state.ending().is_none() {
            return Err(Rejection::NotOver { state: run.state.name() });
        }
        self.has_room_for(schedule, 1)?;
        let definition =
            self.definition_then(schedule.id, run.generation, run.created_at).ok_or_else(|| {
                Rejection::DefinitionForgotten {
                    key: key(),
                    then: run.generation,
                    current: schedule.generation,
                }
            })?;
        Ok((run, definition))
    }

    /// The rows that repeat some parts of a run's window. No part stands for the whole window.
    pub(crate) fn repeats_for(
        &self,
        run: &Run,
        definition: Arc<Definition>,
        mut parts: Vec<Window>,
        asked: &Verdict,
        is_guarded: bool,
    ) -> Result<Repeats, Rejection> {
        let schedule = &self.slots[&run.schedule].schedule;
        self.has_room_for(schedule, parts.len())?;
        let window = parts.pop().unwrap_or(run.window());
        Ok(Repeats {
            last: repeat(schedule, Some(run), window, asked, is_guarded),
            earlier: parts,
            definition,
        })
    }

    /// The row that makes up for an owed period. It has the definition of the run that left it owed, while that is known.
    pub fn make_up_of(
        &self,
        key: &ScheduleKey,
        nominal_at: UnixMillis,
        asked: &Verdict,
    ) -> Result<Repeats, Rejection> {
        let schedule = &self.slots[&self.find(key)?].schedule;
        self.runs_itself(schedule.id)?;
        let periods = self.periods_alone(schedule.id);
        let period = periods
            .period_at(nominal_at)
            .filter(|(window, kind)| window.end == nominal_at && kind.is_failed_or_missed());
        let refusal = || Rejection::NotOwed { key: key.clone(), state: periods.state_at(nominal_at) };
        let (window, _) = period.ok_or_else(refusal)?;
        if self.admitted(schedule, &periods, window, Consent::Owed) != [window] {
            return Err(Rejection::NotOwed {
                key: key.clone(),
                state: Some(PeriodKind::PossiblyDoneAndOwed),
            });
        }
        self.has_room_for(schedule, 1)?;
        let run = self.left_owed_by(schedule.id, nominal_at);
        let then = run.and_then(|run| self.definition_then(schedule.id, run.generation, run.created_at));
        let mut last = repeat(schedule, run, window, asked, true);
        let definition = then.unwrap_or_else(|| {
            last.generation = schedule.generation;
            schedule.definition.clone()
        });
        have_defaults(key, &definition)?;
        Ok(Repeats { last, earlier: Vec::new(), definition })
    }

    /// The newest run that has left the period of a nominal time undone, if the ledger has it.
    pub fn left_owed_by(&self, schedule: ScheduleId, nominal_at: UnixMillis) -> Option<&Run> {
        let rows = self.rows_from(schedule, nominal_at).take_while(|run| run.nominal_at == nominal_at);
        let has_booked = |run: &&Run| !run.window().is_empty() && (run.attempt.0 > 0 || !run.is_remedy());
        let is_not_done = |run: &&Run| run.state.ending().is_some_and(|ending| ending != Ending::Succeeded);
        rows.filter(has_booked).filter(is_not_done).max_by_key(|run| run.id)
    }

    /// The parts of a run's window that the gate lets its repeat have. None stands for the whole window.
    fn left_of(&self, run: &Run, consent: Consent) -> Result<Vec<Window>, Rejection> {
        let (schedule, window) = (&self.slots[&run.schedule].schedule, run.window());
        let refusal = |kind| Err(Rejection::NotOwed { key: schedule.key.clone(), state: Some(kind) });
        if window.is_empty() || consent == Consent::Again {
            let kind = match self.held_by(run) {
                Some(_) => PeriodKind::Open,
                None if window.is_empty() => self.kind_of_trigger(run),
                None => PeriodKind::Done,
            };
            return if PeriodState::of(kind).admits(consent) { Ok(Vec::new()) } else { refusal(kind) };
        }
        let periods = self.periods_alone(run.schedule);
        // Another run has failed for this time and for more. A part of its window would not have its key (KEY-1).
        let failed = periods.period_at(window.end).filter(|(_, kind)| *kind == PeriodKind::Failed);
        let start = failed.map_or(window.start, |(period, _)| period.start.min(window.start));
        let mut left = self.admitted(schedule, &periods, Window::new(start, window.end), consent);
        if let Some((later, _)) = failed.filter(|(period, _)| period.end > window.end) {
            cut_out(&mut left, later);
        }
        // The dismissal of a merged period ends its doubt, but the run that stood for it may still have done the work.
        if matches!(run.state.ending(), Some(Ending::Succeeded | Ending::Merged { .. })) {
            let dismissed = periods.parts(window, |kind| kind == PeriodKind::Dismissed);
            dismissed.into_iter().for_each(|it| cut_out(&mut left, it));
        }
        match self.state_of_window(run) {
            Some(kind) if left.is_empty() && PeriodState::of(kind).admits(consent) => {
                refusal(PeriodKind::PossiblyDoneAndOwed)
            }
            Some(kind) if left.is_empty() => refusal(kind),
            // A trigger that has taken a period reaches beyond the last window.
            Some(_) | None => Ok(left),
        }
    }

    fn has_room_for(&self, schedule: &Schedule, more: usize) -> Result<(), Rejection> {
        self.runs_itself(schedule.id)?;
        let waiting = self.waiting_triggers(schedule.id);
        match waiting + more > MANUAL_WAITING_MAX {
            true => Err(Rejection::TooManyWaiting { key: schedule.key.clone(), waiting }),
            false => Ok(()),
        }
    }

    /// The definition of a generation: the present one, one that waiting runs need, or one that a change since
    /// `made_at` replaced and the list of changes still has.
    pub fn definition_then(
        &self,
        id: ScheduleId,
        generation: Generation,
        made_at: UnixMillis,
    ) -> Option<Arc<Definition>> {
        let schedule = self.schedule(id)?;
        if generation == schedule.generation {
            return Some(schedule.definition.clone());
        }
        if let Some(retired) = schedule.rare().retired.get(&generation) {
            return Some(retired.clone());
        }
        let (_, former) = self.replacement_of(id, generation, made_at)?;
        Some(former.definition.of_items().unwrap_or(&former.definition).clone())
    }

    /// The sequence of the change since `made_at` that replaced a generation, and the definition that it replaced.
    pub(crate) fn replacement_of(
        &self,
        id: ScheduleId,
        generation: Generation,
        made_at: UnixMillis,
    ) -> Option<(u64, &Former)> {
        let since =
            self.changes_before(u64::MAX).take_while(|(_, change)| change.at.plus(ORDERED_WITHIN) >= made_at);
        let mut replaced = since.filter_map(|(sequence, change)| Some((sequence, change.former.as_ref()?)));
        // An item has the generations of its group, whose changes are kept.
        let id = self.find(&self.schedule(id)?.key.declared()).ok()?;
        replaced.find(|(_, former)| former.schedule == id && former.generation == generation)
    }

    /// The newest run that repeats a run.
    pub fn newest_repeat_of(&self, run: &Run) -> Option<&Run> {
        let is_repeat = |repeat: &&Run| {
            repeat.rare.repeats.as_ref().is_some_and(|repeated| repeated.series == run.series())
        };
        self.repeats_at(run.schedule, run.nominal_at).rev().find(is_repeat)
    }
}

/// The row that runs a window again. `run` is the one that it repeats, if the ledger has it.
pub(super) fn repeat(
    schedule: &Schedule,
    run: Option<&Run>,
    window: Window,
    asked: &Verdict,
    is_guarded: bool,
) -> Run {
    let series = run.map_or(Series::Timing, Run::series);
    let rare = Rare {
        actor: asked.actor.clone(),
        is_extra: run.is_some_and(|run| run.rare.is_extra),
        params: run.map(|run| run.rare.params.clone()).unwrap_or_default(),
        repeats: Some(Box::new(Repeated { series, reason: asked.reason.clone(), is_guarded })),
        ..Rare::default()
    };
    Run {
        generation: run.map_or(schedule.generation, |run| run.generation),
        window_start_at: window.start,
        merged_count: run.filter(|run| run.window() == window).map_or(0, |run| run.merged_count),
        rare: rare.into(),
        ..Run::due(RunId::default(), schedule, window.end, Trigger::Repeat, asked.at)
    }
}
