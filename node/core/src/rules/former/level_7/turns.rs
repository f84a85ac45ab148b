//! The runs that may begin. The guard is asked anew each time, and judges no retry.

use crate::data::definition::WindowPolicy;
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Reason, RunState, Series};
use crate::data::tables::{Ready, RunSet, Slot};
use crate::rules::firing::{Fates, held_back};
use crate::rules::{State, Step};

impl Step<'_> {
    /// Draws the consequences of a change of a schedule that is not plain.
    pub(crate) fn reconcile_until_7(&mut self, id: ScheduleId, ended_at: UnixMillis) {
        if self.state.slots[&id].schedule.definition.chain.is_some() {
            self.judge_at_once(id);
        }
        self.offer_ready(id);
        let schedule = &self.state.slots[&id].schedule;
        if schedule.definition.policies.window == WindowPolicy::SinceSuccess
            || !schedule.rare().retired.is_empty()
        {
            self.widen_until_7(id);
        }
        self.tidy_up(id, ended_at);
    }
}

impl State {
    pub(crate) fn turn_until_7(&self, slot: &Slot) -> Fates {
        let lanes = slot.lanes();
        let guard = self.guard_until_7(&slot.schedule);
        let released = guard.map(|guard| lanes.only(|id| guard.releases(&self.runs[id])));

        let lanes = released.as_ref().unwrap_or(&lanes);
        let running_max = slot.schedule.definition.policies.overlap.running_max();
        let (mut ready, held_retries) = self.ready_retries_until_7(slot, &lanes.open, running_max);
        let beside = if self.has(Feature::IndependentTriggers) {
            lanes.open.iter().filter(|id| self.runs[*id].rare.beside).count()
        } else {
            0
        };
        let mut free = running_max.saturating_sub(lanes.open.len() - held_retries - beside);
        for id in &lanes.manual {
            let run = &self.runs[id];
            if run.rare.beside || free > 0 {
                ready.push(*id);
            }
            if !run.rare.beside && !self.waits_elsewhere(run) {
                free = free.saturating_sub(1);
            }
        }
        let backfill = lanes.backfill.last().copied();
        let turn =
            backfill.filter(|id| free > 0 && lanes.recovering.is_none() && self.has_turn_until_7(slot, *id));
        if let Some(id) = turn {
            ready.push(id);
            free -= 1;
        }
        let held = held_back(&slot.schedule, free);
        let begin = if held.is_none() { free.min(lanes.waiting.len()) } else { 0 };
        lanes.waiting.iter().take(begin).for_each(|id| ready.push(*id));
        if begin < free && lanes.recovering.is_none() && turn.is_none() {
            let backlog = if held.is_none() { lanes.backlog.first() } else { None };
            backlog.or(backfill.as_ref()).into_iter().for_each(|id| ready.push(*id));
        }
        let mut behind = lanes.waiting.iter().skip(begin);
        let missed = held.and(lanes.backlog.first().copied());
        let behind = [behind.next().copied(), behind.next_back().copied(), missed];
        let waits = behind.into_iter().flatten().map(|id| (id, held.unwrap_or(Reason::Overlap))).collect();
        Fates { starts: ready, waits, ..Fates::default() }
    }

    /// Reports whether the row of a backfill goes before the rows of the timing: it has waited for a run to end, and no
    /// instant has come since that end. So a backfill that finds no executor delays the timing by one instant at most.
    fn has_turn_until_7(&self, slot: &Slot, backfill: RunId) -> bool {
        let counters = &slot.schedule.counters;
        let mut ends =
            [counters.last_success, counters.last_failure].into_iter().filter_map(|last| last.get());
        let is_turn = |(_, ended_at): (RunId, UnixMillis)| {
            ended_at > self.runs[&backfill].created_at && ended_at >= slot.schedule.watermark
        };
        self.has(Feature::BackfillTurns) && ends.any(is_turn)
    }

    /// The runs between two attempts that may begin the next one, and the number of those that a pause holds.
    ///
    /// A run that a pause holds takes no place. Otherwise a trigger, which passes the pause, would wait
    /// behind it for the resume. After the resume the next attempt waits its turn, until there is room again.
    fn ready_retries_until_7(&self, slot: &Slot, open: &RunSet, running_max: usize) -> (Ready, usize) {
        let (mut ready, mut held, mut running) = (Ready::new(), 0, 0);
        let mut retries = Ready::new();
        for id in open {
            let run = &self.runs[id];
            match run.state {
                RunState::Running(_) => running += usize::from(!run.rare.beside),
                RunState::Due { .. } | RunState::Ended { .. } => retries.push(*id),
            }
        }
        let held_by_pause =
            |id: &RunId| slot.schedule.pause.is_some() && self.runs[id].series() == Series::Timing;
        if !self.has(Feature::RetriesTakeTurns) {
            // Under feature level 1 a trigger waits.
            retries.retain(|id| !held_by_pause(id));
            return (retries, 0);
        }
        let mut room = running_max.saturating_sub(running);
        for id in retries {
            if held_by_pause(&id) {
                // A run beside the others has no place to give up.
                held += usize::from(!self.runs[&id].rare.beside);
            } else if self.runs[&id].rare.beside {
                ready.push(id);
            } else if room > 0 {
                room -= 1;
                ready.push(id);
            }
        }
        (ready, held)
    }
}
