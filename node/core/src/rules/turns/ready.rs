//! Turns: which runs of a schedule may begin.
//!
//! Triggers go first and pass a pause, because a person asked for them. Then come rows of the timing. Runs
//! that make up for missed instants go last, and one at a time. `tables/slot.rs` draws the lanes.
//!
//! A backfill takes turns with a timing whose runs follow each other without a gap. It would never begin otherwise.
//!
//! A trigger of a former definition may need executors that are gone. Rows of the timing do not wait for it.

use crate::data::command::Effect;
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Reason, Run, RunEvent, RunState, Series};
use crate::data::schedule::Schedule;
use crate::data::tables::{Alone, Ready, RunIdSet, RunSet, Slot};
use crate::rules::{State, Step};

/// The decision about the runs of a schedule.
pub(crate) struct Turn {
    /// Runs that may begin now.
    pub(crate) ready: Ready,
    /// The first and the newest row that have to wait, and the first missed one. Each row is one of them when
    /// it comes.
    pub(crate) behind: [Option<RunId>; 3],
    /// The reason why they wait.
    pub(crate) held: Reason,
}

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
            let held = if alone.is_open { None } else { held_back(&slot.schedule, running_max) };
            return self.offer_alone(schedule, alone, held);
        }
        let Turn { ready, behind, held } = self.state.turn_of(slot);
        for id in behind.into_iter().flatten() {
            self.hold(id, held);
        }
        self.announce(schedule, ready);
    }

    /// Decides about a run that is alone and not between two attempts, as nearly all are. It needs no
    /// [`Turn`].
    fn offer_alone(&mut self, schedule: ScheduleId, alone: Alone, held: Option<Reason>) {
        let Alone { run: id, is_open, is_ready } = alone;
        let may_begin = !is_open && held.is_none();
        debug_assert_eq!(
            self.state.turn_of(&self.state.slots[&schedule]).ready.contains(&id),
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

/// The reason why no row of the timing may begin, when `free` more runs may run.
pub(crate) fn held_back(schedule: &Schedule, free: usize) -> Option<Reason> {
    if free == 0 {
        Some(Reason::Overlap)
    } else if schedule.pause.is_some() {
        Some(Reason::Paused)
    } else if schedule.catching_up {
        Some(Reason::CatchUp)
    } else {
        None
    }
}

impl State {
    fn turn_of(&self, slot: &Slot) -> Turn {
        if !self.has(Feature::Chores) {
            return self.turn_until_7(slot);
        }
        let lanes = slot.lanes();
        let chain = slot.schedule.definition.chain.as_ref();
        let released = chain.map(|_| lanes.only(|id| slot.schedule.released_since(*id).is_some()));
        let lanes = released.as_ref().unwrap_or(&lanes);
        let running_max = slot.schedule.definition.policies.overlap.running_max();
        let (mut ready, held_retries) = self.ready_retries(slot, &lanes.open, running_max);
        let beside = self.count_beside(&lanes.open);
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
        let backfill = self.next_backfill_row(slot, &lanes.backfill);
        let turn = backfill.filter(|id| free > 0 && lanes.recovering.is_none() && self.has_turn(slot, *id));
        if let Some(id) = turn {
            ready.push(id);
            free -= 1;
        }
        let held = held_back(&slot.schedule, free);
        let begin = if held.is_none() { free.min(lanes.waiting.len()) } else { 0 };
        lanes.waiting.iter().take(begin).for_each(|id| ready.push(*id));
        if begin < free && lanes.recovering.is_none() && turn.is_none() {
            let backlog = lanes.backlog.first().filter(|_| held.is_none());
            backlog.or(backfill.as_ref()).into_iter().for_each(|id| ready.push(*id));
        }
        let mut behind = lanes.waiting.iter().skip(begin);
        let missed = held.and(lanes.backlog.first().copied());
        let behind = [behind.next().copied(), behind.next_back().copied(), missed];
        Turn { ready, behind, held: held.unwrap_or(Reason::Overlap) }
    }

    /// The row of a repair goes before that of a backfill, but a pause holds it.
    fn next_backfill_row(&self, slot: &Slot, rows: &RunSet) -> Option<RunId> {
        let is_repair = |id: &RunId| self.is_repair(&self.runs[id]);
        let free = rows.iter().copied().filter(|id| slot.schedule.pause.is_none() || !is_repair(id));
        free.max_by_key(is_repair)
    }

    /// Reports whether the row of a backfill goes before the rows of the timing: it has waited for a run to end, and no
    /// instant has come since that end. So a backfill that finds no executor delays the timing by one instant at most.
    fn has_turn(&self, slot: &Slot, backfill: RunId) -> bool {
        let counters = &slot.schedule.counters;
        let mut ends =
            [counters.last_success, counters.last_failure].into_iter().filter_map(|last| last.get());
        let is_turn = |(_, ended_at): (RunId, UnixMillis)| {
            ended_at > self.runs[&backfill].created_at && ended_at >= slot.schedule.watermark
        };
        ends.any(is_turn)
    }

    /// Reports whether a run needs other executors than its schedule has now.
    ///
    /// They may be gone for ever. So such a run takes its place when it begins, and the timing may begin before it.
    pub fn waits_elsewhere(&self, run: &Run) -> bool {
        if !self.has(Feature::IndependentTriggers) {
            return false;
        }
        let schedule = &self.slots[&run.schedule].schedule;
        !schedule.definition_of(run.generation).is_served_by(&schedule.definition)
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
    /// timing passes a backlog and a backfill, unless their run is between two attempts.
    pub fn holds_up_timing(&self, run: &Run) -> bool {
        let slot = &self.slots[&run.schedule];
        let lanes = slot.lanes();
        let is_ahead = lanes.manual.contains(&run.id) || lanes.open.contains(&run.id);
        let has_had_instant = slot.schedule.watermark > run.created_at;
        if slot.schedule.pause.is_some() {
            false
        } else if is_ahead {
            has_had_instant || !lanes.waiting.is_empty()
        } else {
            has_had_instant && lanes.waiting.contains(&run.id)
        }
    }

    /// Number of runs that were triggered to run beside the others. They take no place from them.
    pub(crate) fn count_beside(&self, open: &RunSet) -> usize {
        open.iter().filter(|id| self.runs[*id].rare.beside).count()
    }

    /// The runs between two attempts that may begin the next one, and the number of those that a pause or a guard holds.
    ///
    /// A run that a pause holds takes no place. Otherwise a trigger, which passes the pause, would wait
    /// behind it for the resume. After the resume the next attempt waits its turn, until there is room again.
    fn ready_retries(&self, slot: &Slot, open: &RunSet, running_max: usize) -> (Ready, usize) {
        let (mut ready, mut held, mut running) = (Ready::new(), 0, 0);
        let mut retries = Ready::new();
        for id in open {
            let run = &self.runs[id];
            match run.state {
                RunState::Running(_) => running += usize::from(!run.rare.beside),
                RunState::Due { .. } | RunState::Ended { .. } => retries.push(*id),
            }
        }
        let held_by_pause = |id: &RunId| {
            slot.schedule.pause.is_some()
                && (self.runs[id].series() == Series::Timing || self.is_repair(&self.runs[id]))
        };
        let mut room = running_max.saturating_sub(running);
        for id in retries {
            let is_held_by_guard =
                self.is_guarded_retry(&self.runs[&id]) && slot.schedule.released_since(id).is_none();
            if held_by_pause(&id) || is_held_by_guard {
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
