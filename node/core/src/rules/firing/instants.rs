//! Instants that have come: the watermark moves, and each instant gets its row.
//!
//! While a schedule is behind, its row is not offered, so that a long backlog becomes one run and not one per log entry.
//!
//! The watermark never goes back before the last window, so nothing fires twice, whatever the clocks do.

use crate::data::command::{Fire, FireGroup, FireTally, Freeze, Outcome, ScheduleChange};
use crate::data::coverage::{PeriodKind, Stretch, Window};
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Ending, Reason, Run, RunState, Trigger};
use crate::data::schedule::Schedule;
use crate::data::stored::BlockId;
use crate::rules::firing::overlap::Occasion;
use crate::rules::state::LATE_AFTER_MS;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Makes the rows of instants that have come.
    #[inline(never)] // tests/measure/counts finds this stage by its name.
    pub(crate) fn fire(&mut self, groups: Vec<FireGroup>) -> Outcome {
        self.fire_each(groups, |step, nominal_at, fire, tally| {
            let window = step.fire_one(nominal_at, fire, tally);
            if step.state.link_count() > 0 {
                step.fire_all_downstream(fire.schedule, window, tally);
            }
        })
    }

    /// Gives a rule each instant that its schedule still expects.
    pub(crate) fn fire_each(
        &mut self,
        groups: Vec<FireGroup>,
        rule: impl Fn(&mut Self, UnixMillis, Fire, &mut FireTally),
    ) -> Outcome {
        let mut tally = FireTally::default();
        for group in groups {
            for fire in group.fires {
                if group.nominal_at <= self.now && self.state.takes(group.nominal_at, &fire) {
                    rule(self, group.nominal_at, fire, &mut tally);
                } else {
                    tally.refused += 1;
                }
            }
        }
        Outcome::Fired(tally)
    }

    /// Makes the row of an instant. Gives its window.
    pub(crate) fn fire_one(&mut self, nominal_at: UnixMillis, fire: Fire, tally: &mut FireTally) -> Window {
        let id = fire.schedule;
        self.hand_out_triggered(id);
        let follows_gap = self.state.may_follow_retirement(id, nominal_at);
        let window = self.move_on(nominal_at, &fire);
        if self.state.has_groups() && self.leaves_to_items(id, window) {
            self.note_absence(id, window, self.state.obstacle_to(nominal_at, &fire));
            self.reconcile(id);
        } else if self.state.has_groups() && self.state.slots[&id].schedule.is_removed() {
            self.fire_removed(id, window);
            tally.created += 1;
        } else {
            self.add_instant(window, &fire, follows_gap, tally);
        }
        self.follow_slip(id, window);
        window
    }

    /// Makes the row of a schedule that runs its instants itself. The row is skipped, or waits for its turn.
    pub(crate) fn add_instant(
        &mut self,
        window: Window,
        fire: &Fire,
        follows_gap: bool,
        tally: &mut FireTally,
    ) {
        let (schedule, nominal_at) = (fire.schedule, window.end);
        let window = Window::new(self.after_restore(schedule, window), nominal_at);
        let scheduled_at = nominal_at.plus(fire.spread_for);
        let is_late = self.is_late(scheduled_at);
        let id = self.state.next_run_id();
        let fates = self
            .state
            .fates(schedule, Occasion::Instant { row: id, window, lateness: self.now.since(scheduled_at) });
        let skipped = self.state.obstacle_to(nominal_at, fire).or(fates.skips_instant);
        let state = match skipped {
            Some(reason) => RunState::Ended { ending: Ending::Skipped(reason), at: self.now, lease: None },
            None => RunState::Due { held: is_late.then_some(Reason::CatchUp), retry: None },
        };
        let trigger = if is_late { Trigger::CatchUp } else { Trigger::Timer };
        let due = Run::due(id, &self.state.slots[&schedule].schedule, nominal_at, trigger, self.now);
        self.add_row(Run { scheduled_at, window_start_at: window.start, state, ..due });
        tally.created += 1;
        tally.late += u32::from(is_late);
        let merged_before = tally.merged;
        if let Some(reason) = skipped {
            tally.skipped += 1;
            self.note_skipped(id, reason);
        } else {
            if follows_gap {
                self.owe_gap(schedule, window);
            }
            self.queue(id, fates, tally);
        }
        self.reconcile(schedule);
        if tally.merged > merged_before {
            self.state.slot_mut(schedule).schedule.share_rare(&mut self.last_merged);
        }
    }

    /// Counts and books a row that was made as SKIPPED.
    fn note_skipped(&mut self, id: RunId, reason: Reason) {
        let Run { schedule, nominal_at, .. } = self.state.runs[&id];
        self.state.count_skipped(schedule);
        if reason == Reason::Paused {
            self.state.count_in_pause(schedule, nominal_at);
        }
        self.book_ending(id);
        if reason == Reason::Restored {
            // RESTORE-1: the former cluster may have begun it.
            self.count_begun(schedule);
            self.pass_restored_delays(schedule);
        }
    }

    /// Books the restored time of a fixed delay at once, so that a person sees it before the next run.
    pub(crate) fn pass_restored_delays(&mut self, id: ScheduleId) {
        if !self.state.has(Feature::Recovery) {
            return;
        }
        let Some(until) = self.state.totals.restored_until.filter(|until| *until <= self.now) else { return };
        let schedule = &self.state.slots[&id].schedule;
        let has_instant_left = self.state.timed_by(schedule).next_fire_at.is_some_and(|next| next <= until);
        if has_instant_left || schedule.is_exhausted() || schedule.handed_until >= until {
            return;
        }
        if self.after_restore(id, Window::new(schedule.handed_until, until.next())) == until {
            self.state.hand_out(id, until);
        }
    }

    pub(crate) fn is_late(&self, scheduled_at: UnixMillis) -> bool {
        self.now.0 - scheduled_at.0 > LATE_AFTER_MS
    }

    /// Moves the watermark to an instant. Gives its window.
    pub(crate) fn move_on(&mut self, nominal_at: UnixMillis, fire: &Fire) -> Window {
        self.state.firing.due.remove(nominal_at, fire.schedule);
        if let Some(next) = fire.next_fire_at {
            self.state.firing.due.insert(next, fire.schedule);
        }
        self.state.touch(BlockId::of_schedule(fire.schedule));
        let schedule = &mut self.state.slot_mut(fire.schedule).schedule;
        let is_last = fire.next_fire_at.is_none() && schedule.next_fire_at.is_some();
        schedule.next_fire_at = fire.next_fire_at;
        schedule.catching_up = fire.next_fire_at.is_some_and(|next| next <= self.now);
        schedule.watermark = nominal_at;
        // A trigger may have taken the time beyond an instant that got its row late.
        let start = schedule.hand_out(nominal_at);
        // After an edit, a timing that does not move passes over the occurrences that have had their rows, too.
        let timing = &schedule.definition.timing;
        let has_occurrences = !schedule.rare().occurrences.is_empty();
        let has_rules = || timing.fixed_delay.is_none() && schedule.definition.timing_upstream().is_none();
        if timing.moves || (has_occurrences && has_rules()) {
            schedule.timed_with = Schedule::UNTIMED;
            self.state.firing.outdated.insert(fire.schedule);
        } else if has_occurrences {
            schedule.change_rare(|rare| rare.occurrences = Vec::new());
        }
        if is_last {
            self.tell_of(fire.schedule, ScheduleChange::Changed);
        }
        Window::new(start, nominal_at)
    }

    /// The start of a window without the time in which a fixed delay may have run in the former cluster (RESTORE-1).
    fn after_restore(&mut self, id: ScheduleId, window: Window) -> UnixMillis {
        let until =
            self.state.totals.restored_until.filter(|until| window.start < *until && *until < window.end);
        let Some(until) = until else { return window.start };

        let timing = &self.state.timed_by(&self.state.slots[&id].schedule).definition.timing;
        let Some(delay) = timing.fixed_delay else { return window.start };
        let schedule = &mut self.state.slot_mut(id).schedule;
        let runs = until.since(window.start).as_millis() / delay.as_millis().max(1);
        if runs == 0 {
            return window.start;
        }
        let left = schedule.runs_left().map_or(runs, |left| runs.min(left.max(1) as u128));
        schedule.counters.begun =
            schedule.counters.begun.saturating_add(u64::try_from(runs).unwrap_or(u64::MAX));
        self.renew_lineage(id);
        let restored = Window::new(window.start, until);
        self.book(id, restored, PeriodKind::PossiblyDoneAndOwed);
        // A fixed delay has no instants, so each delay counts as one period, as far as `max_runs` has runs left.
        let count = u32::try_from(left).unwrap_or(u32::MAX);
        let step = i64::try_from(delay.as_millis().max(1)).unwrap_or(i64::MAX);
        let first = UnixMillis(until.0 - step * i64::from(count - 1));
        self.state.note_restored(
            id,
            &[Stretch { first, count, ..Stretch::one(restored, PeriodKind::Missed, until) }],
        );
        until
    }
}

impl State {
    /// The compare of a compare-and-set: the schedule still expects this instant, by the timing and the
    /// calendars that the next one was computed from.
    fn takes(&self, nominal_at: UnixMillis, fire: &Fire) -> bool {
        self.slots.get(&fire.schedule).is_some_and(|slot| {
            slot.schedule.next_fire_at == Some(nominal_at)
                && slot.schedule.generation == fire.generation
                && !self.firing.outdated.contains(&fire.schedule)
                && !self.is_firing(fire.schedule)
                && fire.next_fire_at.is_none_or(|next| next > nominal_at)
        })
    }

    /// The reason to skip an instant whatever the policies say, if there is one.
    fn obstacle_to(&self, nominal_at: UnixMillis, fire: &Fire) -> Option<Reason> {
        let schedule = &self.slots[&fire.schedule].schedule;
        if self.totals.restored_until.is_some_and(|until| nominal_at <= until) {
            // RESTORE-1. The pauses in the state are older than the runs that may have begun at that instant.
            Some(Reason::Restored)
        } else if schedule.is_exhausted() {
            Some(Reason::MaxRuns)
        } else if fire.freeze == Freeze::Frozen {
            // A freeze goes before a pause, so that a resume does not make up for it.
            Some(Reason::Blackout)
        } else if schedule.pause.as_ref().is_some_and(|pause| pause.covers(nominal_at)) {
            Some(Reason::Paused)
        } else if schedule.rare().left_out_until.is_some_and(|until| nominal_at <= until)
            || schedule.doubted_gaps().any(|gap| gap.has(nominal_at))
            || self.triggered_since(schedule, nominal_at).is_some()
        {
            // A downstream schedule gets the left-out instants as rows that wait, unless a trigger may have done them.
            Some(Reason::LeftOut)
        } else {
            // EACH-2.
            schedule.is_group().then_some(Reason::NoExecutor)
        }
    }
}
