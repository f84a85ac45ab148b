//! Triggers: a person or a program asks for a run now, as a rule because some work has failed or waits.
//!
//! A trigger looks at one period: under `Owes::Each` the oldest that is neither done nor dismissed, and otherwise the newest.
//!
//! | that period is | the trigger |
//! |---|---|
//! | done or dismissed, or there is none | starts an extra run |
//! | waiting | hastens its run, which passes its back-off, a pause and its upstream |
//! | owed | makes its rerun, with its window and key, and hastens that |
//! | working, or possibly done | is refused, unless the schedule says `Owes::Latest` |
//!
//! - TRIGGER-1: a trigger makes no second run for outstanding work, unless its caller or a stated setting asks for an extra run.
//! - TRIGGER-2: an extra run touches no period. It clears no failure, releases no downstream period, and leaves no doubt about one.
//!   Only under `Owes::Latest` does its success count like any other, and only SLIP-4 reads it later.

use std::collections::BTreeMap;

use arcstr::ArcStr;

use crate::data::command::{Action, Outcome, Rejection, TriggerOverlap};
use crate::data::coverage::{PeriodState, Window};
use crate::data::definition::{OverlapPolicy, Owes, WindowPolicy};
use crate::data::ids::{RunId, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::params::Values;
use crate::data::run::{Rare, Run, RunState, Series, Trigger, Verdict};
use crate::rules::remedies::Outstanding;
use crate::rules::{State, Step};

/// Number of triggered runs of one schedule that may wait.
pub const MANUAL_WAITING_MAX: usize = 100;

/// The choices of the caller of a trigger.
#[derive(Clone, Copy)]
pub(crate) struct TriggerChoices<'a> {
    pub(crate) params: &'a BTreeMap<String, String>,
    pub(crate) overlap: TriggerOverlap,
    pub(crate) ignores_freeze: bool,
    pub(crate) is_extra: bool,
}

impl<'a> TriggerChoices<'a> {
    /// `None` if the action is no trigger.
    pub(crate) fn of(action: &'a Action) -> Option<Self> {
        let Action::TriggerSchedule { params, overlap, ignores_freeze, is_extra, .. } = action else {
            return None;
        };
        Some(Self { params, overlap: *overlap, ignores_freeze: *ignores_freeze, is_extra: *is_extra })
    }
}

/// The run that a trigger gets.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum TriggeredRun {
    /// A run of its own, with these values.
    New(Values),
    /// The run that waits for the period.
    Waiting(RunId),
    /// A rerun of this period.
    Rerun(Window),
}

impl TriggeredRun {
    pub(crate) fn is_for_period(&self) -> bool {
        !matches!(self, Self::New(_))
    }
}

impl Step<'_> {
    /// Carries out a trigger for one schedule or item.
    pub(crate) fn trigger_schedule(
        &mut self,
        key: &ScheduleKey,
        actor: &ArcStr,
        choices: TriggerChoices<'_>,
    ) -> Result<Outcome, Rejection> {
        let schedule = self.state.find(key)?;
        let id = match self.may_trigger(schedule, choices)? {
            TriggeredRun::New(values) => self.add_trigger(schedule, actor, values, choices),
            TriggeredRun::Waiting(id) => self.hasten(id, actor),
            TriggeredRun::Rerun(window) => {
                let asked = Verdict { actor: actor.clone(), reason: "triggered".into(), at: self.now };
                let id = self.add_rerun(schedule, window, &asked);
                self.hasten(id, actor)
            }
        };
        if choices.ignores_freeze && !self.state.is_before_11() {
            self.state.annotate(id, |run| run.rare.change(|rare| rare.ignores_freeze = true));
        }
        self.reconcile(schedule);
        Ok(Outcome::Run(Box::new(self.state.runs[&id].clone())))
    }

    /// Decides which run a trigger gets, or refuses it (TRIGGER-1).
    pub(crate) fn may_trigger(
        &self,
        id: ScheduleId,
        choices: TriggerChoices<'_>,
    ) -> Result<TriggeredRun, Rejection> {
        let schedule = &self.state.slots[&id].schedule;
        let values = Values::resolve(&schedule.definition.params, choices.params)
            .map_err(|error| Rejection::Params { key: schedule.key.declared(), error })?;
        self.state.has_room_for_trigger(id, choices.overlap)?;
        let (policies, owes) = (&schedule.definition.policies, schedule.definition.liveness.owes);
        // Under `since-success` its own window takes in all time that is not done, and leaves out that of other runs (WINDOW-1).
        let needs_no_period =
            choices.is_extra || values.are_own() || policies.window == WindowPolicy::SinceSuccess;
        if needs_no_period || self.state.is_before_11() {
            return Ok(TriggeredRun::New(values));
        }
        if owes != Owes::Latest {
            // The instant that has just come is outstanding, although it has no row yet.
            self.caught_up(id)?;
        }
        // `Owes::Each` makes runs wait by default, so only other schedules have stated that.
        let may_add_to_working = choices.overlap == TriggerOverlap::Allow
            || matches!(policies.overlap, OverlapPolicy::Allow { .. })
            || (matches!(policies.overlap, OverlapPolicy::BufferAll { .. }) && owes != Owes::Each);
        let state = match self.state.outstanding(id) {
            Some(Outstanding::Waiting(run)) => return Ok(TriggeredRun::Waiting(run)),
            Some(Outstanding::Owed(window)) => return Ok(TriggeredRun::Rerun(window)),
            Some(Outstanding::Working) if owes != Owes::Latest && !may_add_to_working => PeriodState::Working,
            Some(Outstanding::PossiblyDone) if owes != Owes::Latest => PeriodState::PossiblyDone,
            Some(Outstanding::PausedInDoubt) => {
                return Err(Rejection::PausedInDoubt { key: schedule.key.clone() });
            }
            Some(Outstanding::Working | Outstanding::PossiblyDone) | None => {
                return Ok(TriggeredRun::New(values));
            }
        };
        Err(Rejection::Outstanding { key: schedule.key.clone(), state })
    }

    /// Refuses an extra run downstream of a trigger if that schedule has outstanding work, which the run would double (TRIGGER-1).
    pub(crate) fn may_follow_trigger(
        &self,
        id: ScheduleId,
        values: &Values,
        choices: TriggerChoices<'_>,
    ) -> Result<(), Rejection> {
        let schedule = &self.state.slots[&id].schedule;
        // The pause of a downstream schedule skips its extra run.
        if values.are_own() || schedule.pause.is_some() || schedule.definition.liveness.owes == Owes::Latest {
            return Ok(());
        }
        let params = &values.by_name(&schedule.definition.params);
        match self.may_trigger(id, TriggerChoices { params, overlap: TriggerOverlap::Wait, ..choices })? {
            TriggeredRun::New(_) => Ok(()),
            TriggeredRun::Waiting(_) | TriggeredRun::Rerun(_) => {
                Err(Rejection::Outstanding { key: schedule.key.clone(), state: PeriodState::Owed })
            }
        }
    }

    fn add_trigger(
        &mut self,
        schedule: ScheduleId,
        actor: &ArcStr,
        values: Values,
        choices: TriggerChoices<'_>,
    ) -> RunId {
        let id = self.add_manual(self.now, schedule, Trigger::Manual, actor.clone(), values);
        let beside = choices.overlap == TriggerOverlap::Allow;
        self.state.annotate(id, |run| run.rare.change(|rare| rare.beside = beside));
        self.mark_extra(id, choices.is_extra);
        if self.state.is_before_11() {
            self.take_unsent_period(id);
        }
        self.state.watch_deadline(id);
        id
    }

    /// Marks the new row of a trigger as extra, unless it will cover the time since the last success.
    pub(crate) fn mark_extra(&mut self, id: RunId, is_asked_for: bool) {
        let is_extra = is_asked_for || !self.state.covers_since_success(&self.state.runs[&id]);
        if is_extra && !self.state.is_before_11() {
            self.state.annotate(id, |run| run.rare.change(|rare| rare.is_extra = true));
        }
    }

    /// Lets a run that waits begin as soon as a trigger would. The caller reconciles the schedule, which offers the run anew.
    fn hasten(&mut self, id: RunId, actor: &ArcStr) -> RunId {
        let now = self.now;
        self.state.unwatch_deadline(id);
        self.state.leave_lane(id);
        self.state.annotate(id, |run| {
            run.rare.change(|rare| (rare.hastened_at, rare.actor) = (Some(now), actor.clone()));
            run.scheduled_at = run.scheduled_at.min(now.max(run.nominal_at));
            if let RunState::Due { retry: Some(retry), .. } = &mut run.state {
                retry.not_before = retry.not_before.min(now);
            }
        });
        self.touch_run(id);
        self.state.enter_lane(id);
        self.state.watch_deadline(id);
        self.take_up_run(id, None);
        id
    }

    /// Adds a trigger or a resume to its lane. The caller reconciles the schedule.
    pub(crate) fn add_manual(
        &mut self,
        mut nominal_at: UnixMillis,
        schedule: ScheduleId,
        trigger: Trigger,
        actor: ArcStr,
        params: Values,
    ) -> RunId {
        while self.state.run_at(schedule, nominal_at, Series::Manual).is_some() {
            nominal_at.0 += 1;
        }
        let id = self.state.next_run_id();
        let due = Run::due(id, &self.state.slots[&schedule].schedule, nominal_at, trigger, self.now);
        self.add_row(Run { rare: Rare { actor, params, ..Rare::default() }.into(), ..due });
        self.state.enter_lane(id);
        id
    }
}

impl State {
    /// The runs that one trigger has hastened for the items of a schedule, if this is one of them.
    pub fn hastened_with(&self, run: &Run) -> impl Iterator<Item = &Run> {
        let at = run.rare.hastened_at;
        let items = self.items_under(&self.slots[&self.declared(run.schedule)].schedule);
        items.filter_map(move |item| {
            let last = [item.counters.last_success, item.counters.last_failure];
            let ended = last.into_iter().filter_map(|last| self.run(last.get()?.0));
            self.active_runs(item.id).chain(ended).find(|it| it.is_hastened() && it.rare.hastened_at == at)
        })
    }

    /// Refuses a trigger for which a schedule has no room.
    pub(crate) fn has_room_for_trigger(
        &self,
        id: ScheduleId,
        overlap: TriggerOverlap,
    ) -> Result<(), Rejection> {
        let slot = &self.slots[&id];
        let (key, waiting) = (|| slot.schedule.key.clone(), slot.lanes().manual.len());
        if waiting >= MANUAL_WAITING_MAX {
            return Err(Rejection::TooManyWaiting { key: key(), waiting });
        }
        if overlap == TriggerOverlap::Refuse && slot.is_active() {
            return Err(Rejection::Busy { key: key() });
        }
        Ok(())
    }
}
