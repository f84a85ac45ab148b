//! Runs that may begin: [the policies](crate::rules::firing) name them, and the leader offers each of them once.

use crate::data::command::Effect;
use crate::data::definition::{Definition, OverlapPolicy, Owes};
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId};
use crate::data::run::{Reason, Run, RunEvent, RunState, Series};
use crate::data::schedule::Schedule;
use crate::data::tables::{Alone, Ready, RunIdSet, Slot};
use crate::rules::firing::{Fates, Occasion, Order, held_back};
use crate::rules::{State, Step};

impl Step<'_> {
    /// Decides which runs of a schedule may begin now, and has the leader offer each of them once.
    pub(crate) fn offer_ready(&mut self, schedule: ScheduleId) {
        let slot = &self.state.slots[&schedule];
        if !slot.is_active() {
            return;
        }
        if let Some(alone) = slot.alone()
            && slot.schedule.definition.chain.is_none()
            && (!alone.is_open || self.state.is_running(alone.run))
        {
            let running_max = slot.schedule.definition.policies.overlap.running_max();
            let free = running_max.saturating_sub(self.state.places_taken(&slot.schedule));
            let held = if alone.is_open { None } else { held_back(&slot.schedule, free) };
            return self.offer_alone(schedule, alone, held);
        }
        let Fates { starts, waits, .. } = self.state.turn_of(slot);
        for (id, reason) in waits {
            self.hold(id, reason);
        }
        self.announce(schedule, starts);
    }

    /// Decides about a run that is alone and not between two attempts, as nearly all are. It needs no lanes.
    fn offer_alone(&mut self, schedule: ScheduleId, alone: Alone, held: Option<Reason>) {
        let Alone { run: id, is_open, is_ready } = alone;
        let may_begin = !is_open && held.is_none();
        debug_assert_eq!(
            self.state.turn_of(&self.state.slots[&schedule]).starts.contains(&id),
            may_begin,
            "run {id} as if it had lanes"
        );
        if let Some(reason) = held {
            self.hold(id, reason);
        }
        if is_ready == may_begin {
            return;
        }
        self.state.slot_mut(schedule).set_alone_ready(may_begin);
        if !may_begin {
            self.state.turns.ready.remove(&id);
        } else if self.state.turns.ready.insert(id) {
            self.effects.push(Effect::Offer(id));
        }
    }

    fn announce(&mut self, schedule: ScheduleId, ready: Ready) {
        let former = self.state.slot_mut(schedule).replace_ready(ready.clone());
        for id in former.iter().filter(|id| !ready.contains(id)) {
            self.state.turns.ready.remove(id);
        }
        for id in ready {
            if self.state.turns.ready.insert(id) {
                self.effects.push(Effect::Offer(id));
            }
        }
    }

    /// Notes the first reason that kept a run from beginning.
    pub(crate) fn hold(&mut self, id: RunId, reason: Reason) {
        if matches!(self.state.runs[&id].state, RunState::Due { held: None, .. }) {
            self.transition(id, &RunEvent::Hold(reason)).expect("a waiting row is DUE");
        }
    }
}

impl State {
    fn turn_of(&self, slot: &Slot) -> Fates {
        if !self.has(Feature::Chores) {
            return self.turn_until_7(slot);
        }
        let (order, taken) = (self.order_of(&slot.schedule.definition), self.places_taken(&slot.schedule));
        self.fates(slot.schedule.id, Occasion::Turn { order, taken })
    }

    /// Number of the places of a schedule that none of its rows has: those of deleted namesakes (NAMESAKE-1), and one for the
    /// next row of a resume, which the leader has yet to propose.
    #[inline]
    pub(crate) fn places_taken(&self, schedule: &Schedule) -> usize {
        let awaits_row = self.has_advancing()
            && self.order_of(&schedule.definition) == Order::ByPeriod
            && self.backfills_of(schedule.id).any(|it| it.scope.owed_only && self.is_advancing(it.id));
        self.working_namesakes(schedule).len() + usize::from(awaits_row)
    }

    /// A job that carries a balance forward needs its periods in order, whether the nodes or the executors were away.
    fn order_of(&self, definition: &Definition) -> Order {
        let is_one_queue = definition.liveness.owes == Owes::Each
            && matches!(definition.policies.overlap, OverlapPolicy::BufferAll { .. });
        match is_one_queue && !self.passes_every_backlog() {
            true if self.is_before_11() => Order::OldestFirst,
            true => Order::ByPeriod,
            false => Order::PunctualFirst,
        }
    }

    /// Reports whether a run needs other executors than its schedule has now.
    ///
    /// They may be gone for ever. So such a run takes its place when it begins, and the timing may begin before it.
    pub fn waits_elsewhere(&self, run: &Run) -> bool {
        if !self.has(Feature::IndependentTriggers) {
            return false;
        }
        let schedule = &self.slots[&run.schedule].schedule;
        !schedule.definition_of(run.generation).fits_executors_of(&schedule.definition)
    }

    /// Reports whether a run waits for an executor. A run of the timing that is under way hides none that
    /// [waits elsewhere](Self::waits_elsewhere).
    pub fn waits_for_executor(&self, run: &Run) -> bool {
        let is_by_hand = matches!(run.series(), Series::Manual | Series::Repeat(_));
        let is_due = matches!(run.state, RunState::Due { .. });
        self.turns.ready.contains(&run.id)
            || (is_due && is_by_hand && self.waits_elsewhere(run) && self.waits_of(run).is_empty())
    }

    /// Reports whether the timing of a schedule cannot go on until this ready run has had its turn.
    ///
    /// A repeat that is made at 10:20 goes before the row of 11:00, so it holds up an hourly schedule from then on. The
    /// timing passes a backfill, and as a rule a backlog and a repair, unless their run is between two attempts.
    pub fn holds_up_timing(&self, run: &Run) -> bool {
        let slot = &self.slots[&run.schedule];
        let lanes = slot.lanes();
        let is_ahead = lanes.manual.contains(&run.id) || lanes.open.contains(&run.id);
        let has_had_instant = slot.schedule.watermark > run.created_at;
        if slot.schedule.pause.is_some() {
            false
        } else if lanes.backlog.contains(&run.id) {
            self.order_of(&slot.schedule.definition) >= Order::OldestFirst && !lanes.waiting.is_empty()
        } else if lanes.backfill.contains(&run.id) && !self.fills_history(run) {
            self.order_of(&slot.schedule.definition) == Order::ByPeriod && !lanes.waiting.is_empty()
        } else if is_ahead {
            has_had_instant || !lanes.waiting.is_empty()
        } else {
            has_had_instant && lanes.waiting.contains(&run.id)
        }
    }

    /// Runs that may begin now, in order of creation.
    pub fn ready(&self) -> &RunIdSet {
        &self.turns.ready
    }

    /// Lets no run of a schedule begin from now on.
    pub(crate) fn withdraw_offers(&mut self, schedule: ScheduleId) {
        for id in self.slot_mut(schedule).take_ready() {
            self.turns.ready.remove(&id);
        }
    }
}
