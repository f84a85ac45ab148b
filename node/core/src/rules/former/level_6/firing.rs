//! Instants, by rows alone: a newer row takes the window of the one that it replaces.

use crate::data::command::{Fire, FireGroup, FireTally, Freeze, Outcome};
use crate::data::definition::{MisfirePolicy, OverlapPolicy};
use crate::data::feature::Feature;
use crate::data::ids::{RunId, UnixMillis};
use crate::data::run::{Ending, Reason, Run, RunEvent, RunState, Series, Trigger};
use crate::data::tables::Slot;
use crate::rules::{State, Step};

impl Step<'_> {
    pub(crate) fn fire_until_6(&mut self, groups: Vec<FireGroup>) -> Outcome {
        self.fire_each(groups, Self::fire_one_until_6)
    }

    fn fire_one_until_6(&mut self, nominal_at: UnixMillis, fire: Fire, tally: &mut FireTally) {
        let window_start_at = self.move_on(nominal_at, &fire).start;
        let scheduled_at = nominal_at.plus(fire.spread_for);
        let late = self.is_late(scheduled_at);
        let trigger = if late { Trigger::CatchUp } else { Trigger::Timer };
        let skipped = self.skips_until_6(nominal_at, scheduled_at, &fire);
        let state = match skipped {
            Some(reason) => RunState::Ended { ending: Ending::Skipped(reason), at: self.now, lease: None },
            None => RunState::Due { held: late.then_some(Reason::CatchUp), retry: None },
        };
        let id = self.state.next_run_id();
        let due = Run::due(id, &self.state.slots[&fire.schedule].schedule, nominal_at, trigger, self.now);
        self.add_row(Run { scheduled_at, window_start_at, state, ..due });
        tally.created += 1;
        tally.late += u32::from(late);
        if let Some(reason) = skipped {
            tally.skipped += 1;
            self.state.count_skipped(fire.schedule);
            if reason == Reason::Paused && self.state.has(Feature::RunCounts) {
                self.state.count_in_pause(fire.schedule, nominal_at);
            }
        } else {
            self.queue_until_6(id, tally);
        }
        self.reconcile(fire.schedule);
    }

    /// The reason to skip an instant, if there is one.
    fn skips_until_6(&self, nominal_at: UnixMillis, scheduled_at: UnixMillis, fire: &Fire) -> Option<Reason> {
        let slot = &self.state.slots[&fire.schedule];
        let (policies, lanes) = (&slot.schedule.definition.policies, slot.lanes());
        if self.state.totals.restored_until.is_some_and(|until| nominal_at <= until) {
            return Some(Reason::Restored);
        }
        if slot.schedule.pause.as_ref().is_some_and(|pause| pause.covers(nominal_at)) {
            return Some(Reason::Paused);
        }
        if fire.freeze == Freeze::Frozen {
            return Some(Reason::Blackout);
        }
        let late = self.is_late(scheduled_at);
        if let MisfirePolicy::Skip { window } | MisfirePolicy::FireAll { window, .. } = policies.misfire
            && late
            && self.now.since(scheduled_at) > window
        {
            return Some(Reason::Misfire);
        }
        match policies.overlap {
            OverlapPolicy::Skip if self.state.has(Feature::EndTimes) => (!late
                && lanes.open.iter().any(|id| !self.state.runs[id].rare.beside))
            .then_some(Reason::Overlap),
            OverlapPolicy::Skip => (!lanes.open.is_empty()).then_some(Reason::Overlap),
            OverlapPolicy::BufferAll { waiting_max } => {
                let is_full = lanes.waiting.len() >= waiting_max as usize;
                (is_full && !self.state.coalesces_until_6(slot, late)).then_some(Reason::BufferFull)
            }
            OverlapPolicy::HoldOne | OverlapPolicy::Allow { .. } | OverlapPolicy::CancelRunning => None,
        }
    }

    /// Puts the row of an instant into its lane. Older rows make way as the policies say.
    fn queue_until_6(&mut self, id: RunId, tally: &mut FireTally) {
        let run = &self.state.runs[&id];
        let (schedule, late) = (run.schedule, run.trigger == Trigger::CatchUp);
        let slot = &self.state.slots[&schedule];
        let policies = &slot.schedule.definition.policies;
        if let (MisfirePolicy::FireAll { count_max, .. }, true) = (policies.misfire, late) {
            self.state.enter_lane(id);
            self.state.watch_deadline(id);
            // Several rows are too many after an edit that lowered the limit, or after a run was handed back.
            while self.state.slots[&schedule].lanes().backlog.len() > count_max as usize {
                let oldest = self.state.slots[&schedule].lanes().backlog.first().copied();
                let oldest = oldest.expect("it was just counted");
                self.end_waiting(oldest, &RunEvent::Skip(Reason::Misfire));
                tally.skipped += 1;
            }
            return;
        }
        let newest = slot.lanes().waiting.last().copied();
        let older = match policies.overlap {
            OverlapPolicy::HoldOne | OverlapPolicy::Skip | OverlapPolicy::CancelRunning => newest,
            OverlapPolicy::BufferAll { .. } if self.state.coalesces_until_6(slot, late) => newest,
            OverlapPolicy::BufferAll { .. } => None,
            // Rows that are ready have places of their own. Behind them, one row waits.
            OverlapPolicy::Allow { .. } => newest.filter(|newest| {
                self.state.coalesces_until_6(slot, late) || !self.state.ready().contains(newest)
            }),
        };
        if policies.overlap == OverlapPolicy::CancelRunning {
            let of_timing = |id: &RunId| self.state.runs[id].series() == Series::Timing;
            let open: Vec<_> = slot.lanes().open.iter().copied().filter(of_timing).collect();
            open.into_iter().for_each(|id| self.cancel_for_newer(id));
        }
        self.state.enter_lane(id);
        self.state.watch_deadline(id);
        if let Some(older) = older {
            self.merge_until_6(older, id);
            tally.merged += 1;
        }
    }

    /// Merges a row that was handed back into the next one, unless that has a place of its own.
    pub(super) fn make_way_until_6(&mut self, id: RunId) {
        let slot = &self.state.slots[&self.state.runs[&id].schedule];
        let Some(newer) = slot.lanes().waiting.range(id.next()..).next().copied() else { return };
        if !slot.lanes().waiting.contains(&id) {
            return;
        }
        let stays = match slot.schedule.definition.policies.overlap {
            OverlapPolicy::BufferAll { .. } => true,
            OverlapPolicy::Allow { .. } => self.state.ready().contains(&newer),
            OverlapPolicy::HoldOne | OverlapPolicy::Skip | OverlapPolicy::CancelRunning => false,
        };
        if !stays {
            self.merge_until_6(id, newer);
        }
    }

    fn merge_until_6(&mut self, older: RunId, newer: RunId) {
        let Run { window_start_at, merged_count, .. } = self.state.runs[&older];
        let run = self.state.runs.get_mut(&newer).expect("callers merge rows that exist");
        run.window_start_at = window_start_at;
        run.merged_count = run.merged_count.saturating_add(merged_count.saturating_add(1));
        self.touch_run(newer);
        if self.state.has(Feature::WaitReasons) {
            let reason = self.state.why_not_begun(&self.state.runs[&older]);
            self.hold(older, reason);
        }
        self.state.pass_wait_on(older, newer);
        self.end_waiting(older, &RunEvent::Merge(newer));
    }
}

impl State {
    /// Reports whether a missed instant and the one that waits before it become one run.
    fn coalesces_until_6(&self, slot: &Slot, late: bool) -> bool {
        let missed = |id: &RunId| self.runs[id].trigger == Trigger::CatchUp;
        late && slot.schedule.definition.policies.misfire == MisfirePolicy::Coalesce
            && slot.lanes().waiting.last().is_some_and(missed)
    }
}
