//! Instants that have come: the watermark moves, and each instant gets its row.
//!
//! By default a schedule has at most one waiting row of its timing, and a newer row takes its place. So a slow run
//! and an outage of thirteen hours are the same case. While a schedule is behind, its row is not offered, so that a
//! long backlog becomes one run and not one per log entry.
//!
//! The watermark never goes back, so nothing fires twice, whatever the clocks do.

use std::time::Duration;

use crate::data::command::{Fire, FireGroup, FireTally, Freeze, Outcome, ScheduleChange};
use crate::data::coverage::{Kind, Window};
use crate::data::definition::{MisfirePolicy, OverlapPolicy};
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Ending, Reason, Run, RunEvent, RunState, Trigger};
use crate::data::schedule::Schedule;
use crate::data::stored::BlockId;
use crate::data::tables::Slot;
use crate::rules::state::{LATE_AFTER_MS, start_deadline_of};
use crate::rules::{State, Step};

/// [`LATE_AFTER_MS`] as a duration.
const LATE_AFTER: Duration = Duration::from_millis(LATE_AFTER_MS.unsigned_abs());

/// Number of rows that may wait beyond the limit of their policy, because skipped instants lie between them.
pub(crate) const APART_MAX: usize = 100;

impl Step<'_> {
    /// Makes the rows of instants that have come.
    #[inline(never)] // tests/bench/counts finds this stage by its name.
    pub(crate) fn fire(&mut self, groups: Vec<FireGroup>) -> Outcome {
        let mut tally = FireTally::default();
        for group in groups {
            for fire in group.fires {
                if group.nominal_at <= self.now && self.state.takes(group.nominal_at, &fire) {
                    let window = self.fire_one(group.nominal_at, fire, &mut tally);
                    if !self.state.dependents.is_empty() {
                        self.fire_followers(fire.schedule, window, &mut tally);
                    }
                } else {
                    tally.refused += 1;
                }
            }
        }
        Outcome::Fired(tally)
    }

    /// Makes the row of an instant. Gives its window.
    pub(crate) fn fire_one(&mut self, nominal_at: UnixMillis, fire: Fire, tally: &mut FireTally) -> Window {
        self.hand_out_triggered(fire.schedule);
        let follows_gap =
            !self.state.owned.is_empty() && self.state.may_follow_retirement(fire.schedule, nominal_at);
        let window = Window::new(self.move_on(nominal_at, &fire), nominal_at);
        if !self.state.groups.is_empty() && self.leaves_to_items(fire.schedule, nominal_at) {
            self.reconcile(fire.schedule);
            return window;
        }
        if !self.state.groups.is_empty() && self.state.slots[&fire.schedule].schedule.is_removed() {
            self.fire_removed(fire.schedule, window);
            tally.created += 1;
            return window;
        }
        let window_start_at = self.after_restore(fire.schedule, window);
        let scheduled_at = nominal_at.plus(fire.spread_for);
        let late = self.is_late(scheduled_at);
        let trigger = if late { Trigger::CatchUp } else { Trigger::Timer };
        let skipped = self.skips(nominal_at, scheduled_at, &fire);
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
            let is_counted = self.state.has(Feature::RunCounts);
            let schedule = &mut self.state.slot_mut(fire.schedule).schedule;
            schedule.counters.not_started = schedule.counters.not_started.saturating_add(1);
            if let (Reason::Paused, Some(pause)) = (reason, &mut schedule.pause)
                && is_counted
            {
                pause.skipped += 1;
            }
            self.book_ending(id);
            if reason == Reason::Restored && self.state.has(Feature::RestoreOrigin) {
                // RESTORE-1: the former cluster may have begun it.
                self.count_begun(fire.schedule);
            }
        } else {
            if follows_gap {
                self.owe_gap(fire.schedule, Window::new(window_start_at, nominal_at));
            }
            self.queue(id, tally);
        }
        self.reconcile(fire.schedule);
        window
    }

    pub(crate) fn is_late(&self, scheduled_at: UnixMillis) -> bool {
        self.now.0 - scheduled_at.0 > LATE_AFTER_MS
    }

    /// Moves the watermark to an instant. Gives the start of its window.
    fn move_on(&mut self, nominal_at: UnixMillis, fire: &Fire) -> UnixMillis {
        self.state.due.remove(nominal_at, fire.schedule);
        if let Some(next) = fire.next_fire_at {
            self.state.due.insert(next, fire.schedule);
        }
        self.state.touch(BlockId::of_schedule(fire.schedule));
        let schedule = &mut self.state.slot_mut(fire.schedule).schedule;
        let is_last = fire.next_fire_at.is_none() && schedule.next_fire_at.is_some();
        schedule.next_fire_at = fire.next_fire_at;
        schedule.catching_up = fire.next_fire_at.is_some_and(|next| next <= self.now);
        schedule.watermark = nominal_at;
        // A trigger may have taken the time beyond an instant that got its row late.
        let start = schedule.handed_until.min(nominal_at);
        schedule.handed_until = schedule.handed_until.max(nominal_at);
        // After an edit, a timing that does not move passes over the occurrences that have had their rows, too.
        let timing = &schedule.definition.timing;
        let has_occurrences = !schedule.rare().occurrences.is_empty();
        let has_rules = || timing.fixed_delay.is_none() && schedule.definition.leader().is_none();
        if timing.moves || (has_occurrences && has_rules()) {
            schedule.timed_with = Schedule::UNTIMED;
            self.state.outdated.insert(fire.schedule);
        } else if has_occurrences {
            schedule.change_rare(|rare| rare.occurrences = Vec::new());
        }
        if is_last {
            self.tell_of(fire.schedule, ScheduleChange::Changed);
        }
        start
    }

    /// The start of a window without the time in which a fixed delay may have run in the former cluster (RESTORE-1).
    fn after_restore(&mut self, id: ScheduleId, window: Window) -> UnixMillis {
        let until =
            self.state.totals.restored_until.filter(|until| window.start < *until && *until < window.end);
        let Some(until) = until else { return window.start };
        if !self.state.has(Feature::Coverage) {
            return window.start;
        }
        let timing = &self.state.timed_by(&self.state.slots[&id].schedule).definition.timing;
        let Some(delay) = timing.fixed_delay else { return window.start };
        let schedule = &mut self.state.slot_mut(id).schedule;
        let runs = until.since(window.start).as_millis() / delay.as_millis().max(1);
        if runs == 0 {
            return window.start;
        }
        schedule.counters.begun =
            schedule.counters.begun.saturating_add(u64::try_from(runs).unwrap_or(u64::MAX));
        self.renew_lineage(id);
        self.book(id, Window::new(window.start, until), Kind::BlurredOwing);
        until
    }

    /// The reason to skip an instant, if there is one.
    fn skips(&self, nominal_at: UnixMillis, scheduled_at: UnixMillis, fire: &Fire) -> Option<Reason> {
        let slot = &self.state.slots[&fire.schedule];
        let policies = &slot.schedule.definition.policies;
        // RESTORE-1. The pauses in the state are older than the runs that may have begun at that instant.
        if self.state.totals.restored_until.is_some_and(|until| nominal_at <= until) {
            return Some(Reason::Restored);
        }
        if slot.schedule.is_exhausted() && self.state.has(Feature::RestoreOrigin) {
            return Some(Reason::MaxRuns);
        }
        // A freeze goes first, so that a resume does not make up for it.
        let is_frozen = fire.freeze == Freeze::Frozen;
        if slot.schedule.pause.as_ref().is_some_and(|pause| pause.covers(nominal_at))
            && !(is_frozen && self.state.has(Feature::FreezeReasons))
        {
            return Some(Reason::Paused);
        }
        if is_frozen {
            return Some(Reason::Blackout);
        }
        if slot.schedule.is_group() {
            // EACH-2.
            return Some(Reason::NoExecutor);
        }
        match policies.misfire {
            MisfirePolicy::Skip { window } | MisfirePolicy::FireAll { window, .. }
                if self.now.since(scheduled_at) > window.max(LATE_AFTER) =>
            {
                return Some(Reason::Misfire);
            }
            MisfirePolicy::Coalesce | MisfirePolicy::Skip { .. } | MisfirePolicy::FireAll { .. } => {}
        }
        let late = self.is_late(scheduled_at);
        match policies.overlap {
            // The end of the open run decides about an instant that has passed (`skip_overlapped`).
            OverlapPolicy::Skip if self.state.has(Feature::EndTimes) => {
                let lanes = slot.lanes();
                // An instant waits for the run of a repair, which would cause new debts otherwise.
                let is_repairing =
                    lanes.recovering.is_some_and(|id| self.state.is_repair(&self.state.runs[&id]));
                let is_running =
                    lanes.open.len() > self.state.count_beside(&lanes.open) + usize::from(is_repairing);
                (is_running && !late).then_some(Reason::Overlap)
            }
            OverlapPolicy::Skip if !slot.lanes().open.is_empty() => Some(Reason::Overlap),
            OverlapPolicy::BufferAll { waiting_max }
                if slot.lanes().waiting.len() >= waiting_max as usize
                    && !self.state.coalesces(slot, late) =>
            {
                Some(Reason::BufferFull)
            }
            OverlapPolicy::HoldOne
            | OverlapPolicy::Skip
            | OverlapPolicy::BufferAll { .. }
            | OverlapPolicy::Allow { .. }
            | OverlapPolicy::CancelRunning => None,
        }
    }

    /// Puts the row of an instant into its lane. Older rows make way as the policies say.
    ///
    /// HOLD_ONE and COALESCE are one rule: the newest row waits, and an older row that has not begun becomes
    /// MERGED into it. So 13 hours of backlog become one run.
    fn queue(&mut self, id: RunId, tally: &mut FireTally) {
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
        let start_deadline = start_deadline_of(run, slot.schedule.definition_of(run.generation));
        let older = match policies.overlap {
            OverlapPolicy::HoldOne | OverlapPolicy::Skip | OverlapPolicy::CancelRunning => newest,
            OverlapPolicy::BufferAll { .. } => newest.filter(|_| self.state.coalesces(slot, late)),
            // Rows that are ready have places of their own. Behind them, one row waits.
            OverlapPolicy::Allow { .. } => {
                newest.filter(|newest| self.state.coalesces(slot, late) || !self.state.ready.contains(newest))
            }
        };
        // The guard decides which rows of a chain merge.
        let older = older.filter(|_| slot.schedule.definition.chain.is_none());
        if policies.overlap == OverlapPolicy::CancelRunning {
            self.cancel_open(schedule);
        }
        self.state.enter_lane(id);
        if let Some(at) = start_deadline {
            self.state.deadlines.insert((at, id));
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

    /// Merges a row that has not begun into a newer one, which stands for its instants too.
    pub(crate) fn merge(&mut self, older: RunId, newer: RunId) {
        let former = &self.state.runs[&older];
        let (window_start_at, count) = (former.window_start_at, former.merged_count.saturating_add(1));
        let (schedule, own_start) = (former.schedule, self.state.own_start(former));
        let has_no_window = former.window().is_empty() && self.state.has(Feature::Coverage);
        if own_start != window_start_at {
            self.state.change_coverage(schedule, |coverage| {
                _ = coverage.own_starts.entry(newer).or_insert(own_start)
            });
        }
        let run = self.state.runs.get_mut(&newer).expect("callers merge rows that exist");
        if !has_no_window {
            run.window_start_at = window_start_at;
        }
        run.merged_count = run.merged_count.saturating_add(count);
        self.touch_run(newer);
        if self.state.has(Feature::WaitReasons) {
            let reason = self.state.why_not_begun(&self.state.runs[&older]);
            self.hold(older, reason);
        }
        self.state.pass_wait_on(older, newer);
        self.state.pass_place_on(older, newer, self.now);
        self.end_waiting(older, &RunEvent::Merge(newer));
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
        if !skips || self.state.is_repair(run) || !self.state.has(Feature::EndTimes) {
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
}

impl State {
    /// Reports whether one run can stand for two rows: no other window lies between theirs (COVER-1).
    pub(crate) fn adjoins(&self, older: RunId, newer: RunId) -> bool {
        let older = self.runs[&older].window();
        older.end == self.runs[&newer].window_start_at || older.is_empty() || !self.has(Feature::Coverage)
    }

    /// The compare of a compare-and-set: the schedule still expects this instant, by the timing and the
    /// calendars that the next one was computed from.
    fn takes(&self, nominal_at: UnixMillis, fire: &Fire) -> bool {
        self.slots.get(&fire.schedule).is_some_and(|slot| {
            slot.schedule.next_fire_at == Some(nominal_at)
                && slot.schedule.generation == fire.generation
                && !self.outdated.contains(&fire.schedule)
                && !self.is_firing(fire.schedule)
                && fire.next_fire_at.is_none_or(|next| next > nominal_at)
        })
    }

    /// Reports whether a missed instant and the one that waits before it become one run.
    fn coalesces(&self, slot: &Slot, late: bool) -> bool {
        let missed = |id: &RunId| self.runs[id].trigger == Trigger::CatchUp;
        late && slot.schedule.definition.policies.misfire == MisfirePolicy::Coalesce
            && slot.lanes().waiting.last().is_some_and(missed)
    }
}
