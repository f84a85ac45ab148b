//! Runs that a person or a program asks for, beside the timing.

use std::collections::BTreeMap;

use arcstr::ArcStr;

use crate::data::command::{Outcome, Rejection, TriggerOverlap};
use crate::data::ids::{RunId, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::params::Values;
use crate::data::run::{Rare, Run, Series, Trigger};
use crate::rules::{State, Step};

/// Number of triggered runs of one schedule that may wait.
pub const MANUAL_WAITING_MAX: usize = 100;

impl Step<'_> {
    /// Makes one run now.
    pub(crate) fn trigger_schedule(
        &mut self,
        key: ScheduleKey,
        actor: ArcStr,
        params: &BTreeMap<String, String>,
        overlap: TriggerOverlap,
        ignores_freeze: bool,
    ) -> Result<Outcome, Rejection> {
        let schedule = self.state.find(&key)?;
        let params = self.state.may_trigger(schedule, params, overlap)?;
        let id = self.add_manual(self.now, schedule, Trigger::Manual, actor, params);
        let choices = (overlap == TriggerOverlap::Allow, ignores_freeze && !self.state.is_before_11());
        self.state.annotate(id, |run| run.rare.change(|rare| (rare.beside, rare.ignores_freeze) = choices));
        self.take_unsent_period(id);
        self.state.watch_deadline(id);
        self.reconcile(schedule);
        Ok(Outcome::Run(Box::new(self.state.runs[&id].clone())))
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
    /// Refuses a trigger that a schedule cannot take now. Gives the values of its run.
    pub(crate) fn may_trigger(
        &self,
        id: ScheduleId,
        params: &BTreeMap<String, String>,
        overlap: TriggerOverlap,
    ) -> Result<Values, Rejection> {
        let schedule = &self.slots[&id].schedule;
        let values = Values::resolve(&schedule.definition.params, params)
            .map_err(|error| Rejection::Params { key: schedule.key.declared(), error })?;
        self.has_room_for_trigger(id, overlap)?;
        Ok(values)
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
