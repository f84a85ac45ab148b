//! Rows that wait to begin: a new one takes its place among them, and older ones make way.

use crate::data::command::FireTally;
use crate::data::definition::{MisfirePolicy, OverlapPolicy};
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Cancellation, Reason, RunEvent, Series, Trigger, Verdict};
use crate::data::schedule::BELFRY;
use crate::data::tables::Slot;
use crate::rules::{State, Step};

/// Number of rows that may wait beyond the limit of their policy, because skipped instants lie between them.
pub(crate) const APART_MAX: usize = 100;

impl Step<'_> {
    /// Puts the row of an instant into its lane. Older rows make way as the policies say.
    ///
    /// HOLD_ONE and COALESCE are one rule: the newest row waits, and an older row that has not begun becomes
    /// MERGED into it. So 13 hours of backlog become one run.
    pub(super) fn queue(&mut self, id: RunId, tally: &mut FireTally) {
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
        let has_deadline = policies.start_deadline.is_some();
        let older = match policies.overlap {
            OverlapPolicy::HoldOne | OverlapPolicy::Skip | OverlapPolicy::CancelRunning => newest,
            OverlapPolicy::BufferAll { .. } => newest.filter(|_| self.state.coalesces(slot, late)),
            // Rows that are ready have places of their own. Behind them, one row waits.
            OverlapPolicy::Allow { .. } => newest
                .filter(|newest| self.state.coalesces(slot, late) || !self.state.ready().contains(newest)),
        };
        // The guard decides which rows of a chain merge.
        let older = older.filter(|_| slot.schedule.definition.chain.is_none());
        if policies.overlap == OverlapPolicy::CancelRunning {
            self.cancel_open(schedule);
        }
        self.state.enter_lane(id);
        if has_deadline {
            self.state.watch_deadline(id);
        }
        let Some(older) = older else { return };
        if self.state.adjoins(older, id) {
            self.merge(older, id);
            tally.merged += 1;
            return;
        }
        let slot = &self.state.slots[&schedule];
        let oldest = slot.lanes().waiting.first().copied();
        if slot.lanes().waiting.len() > slot.schedule.definition.policies.overlap.waiting_max() + APART_MAX {
            self.end_waiting(oldest.unwrap_or(older), &RunEvent::Skip(Reason::BufferFull));
            tally.skipped += 1;
        }
    }

    /// Ends a row that waits. The caller reconciles the schedule.
    pub(crate) fn end_waiting(&mut self, id: RunId, event: &RunEvent) {
        if matches!(event, RunEvent::Expire | RunEvent::Skip(Reason::Misfire | Reason::BufferFull)) {
            self.state.keep_place(id, self.now);
        }
        self.state.unwatch_deadline(id);
        self.state.leave_lane(id);
        self.transition(id, event).expect("a waiting row is DUE");
        self.count_ending(id);
    }

    /// Skips the instants that a run overlapped, under SKIP.
    ///
    /// A row that is made late waits for the end of the run that is open then: that run may have been over at
    /// the instant, with no leader to report to. Once it has ended, the instants between its begin and its
    /// end are skipped, and the others run. Merged instants share the fate of the newest one. The end of an
    /// UNKNOWN run is not known, so it skips nothing.
    pub(crate) fn skip_overlapped(&mut self, id: RunId, (begun_at, until): (UnixMillis, UnixMillis)) {
        let run = &self.state.runs[&id];
        let slot = &self.state.slots[&run.schedule];
        let skips = slot.schedule.definition.policies.overlap == OverlapPolicy::Skip && !run.rare.beside;
        if !skips || self.state.is_repair(run) {
            return;
        }
        let overlapped = |id: &RunId| {
            let waiting = &self.state.runs[id];
            waiting.trigger == Trigger::CatchUp
                && waiting.scheduled_at > begun_at
                && waiting.scheduled_at < until
        };
        let lanes = slot.lanes();
        let overlapped: Vec<_> =
            lanes.waiting.iter().chain(&lanes.backlog).copied().filter(overlapped).collect();
        drop(lanes);
        for id in overlapped {
            self.end_waiting(id, &RunEvent::Skip(Reason::Overlap));
        }
    }

    /// CANCEL_RUNNING: open runs of the timing make way for a newer instant.
    fn cancel_open(&mut self, schedule: ScheduleId) {
        let of_timing = |id: &RunId| self.state.runs[id].series() == Series::Timing;
        let lanes = self.state.slots[&schedule].lanes();
        let open: Vec<_> = lanes.open.iter().copied().filter(of_timing).collect();
        drop(lanes);
        open.into_iter().for_each(|id| self.cancel_for_newer(id));
    }

    pub(crate) fn cancel_for_newer(&mut self, id: RunId) {
        let reason = "a newer instant took its place (CANCEL_RUNNING)".into();
        let verdict = Verdict { actor: BELFRY.into(), reason, at: self.now };
        self.cancel(id, Cancellation { cause: Reason::Replaced, verdict });
    }

    /// Merges a row that was handed back into a newer one, if the policies say so.
    pub(crate) fn make_way(&mut self, id: RunId) {
        let slot = &self.state.slots[&self.state.runs[&id].schedule];
        let is_chained = slot.schedule.definition.chain.is_some();
        if is_chained || !slot.lanes().waiting.contains(&id) {
            return;
        }
        // One row waits behind those that run: the newest.
        let newer = slot.lanes().waiting.range(id.next()..).next().copied();
        match slot.schedule.definition.policies.overlap {
            OverlapPolicy::BufferAll { .. } => {}
            OverlapPolicy::Allow { .. } if newer.is_some_and(|newer| self.state.ready().contains(&newer)) => {
            }
            OverlapPolicy::HoldOne
            | OverlapPolicy::Skip
            | OverlapPolicy::CancelRunning
            | OverlapPolicy::Allow { .. } => {
                if let Some(newer) = newer.filter(|newer| self.state.adjoins(id, *newer)) {
                    self.merge(id, newer);
                }
            }
        }
    }
}

impl State {
    /// Reports whether a missed instant and the one that waits before it become one run.
    pub(super) fn coalesces(&self, slot: &Slot, late: bool) -> bool {
        let missed = |id: &RunId| self.runs[id].trigger == Trigger::CatchUp;
        late && slot.schedule.definition.policies.misfire == MisfirePolicy::Coalesce
            && slot.lanes().waiting.last().is_some_and(missed)
    }
}
