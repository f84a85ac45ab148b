//! Items that leave a group which stays.
//!
//! - EACH-7: a removed item with unfinished periods is kept until an instant at which it has none, and under `Owes::Latest` only
//!   until the next one. If `lyon` fails on 31 May and is removed on 1 June, it still owes May, and the closing of May
//!   waits until a person repairs or dismisses that.
//! - EACH-8: a name that returns before the next instant continues at its last window. If `lyon` is removed on 15 June and
//!   added again a minute later, its run of 30 June covers the time from 31 May.

use arcstr::ArcStr;

use crate::data::command::Outcome;
use crate::data::coverage::{PeriodKind, Window};
use crate::data::definition::Owes;
use crate::data::each::ITEMS_MAX;
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, ScheduleKey};
use crate::data::params::Values;
use crate::data::repair::touches;
use crate::data::run::{Run, RunState, Trigger, Verdict};
use crate::data::schedule::{BELFRY, Rare, Schedule};
use crate::data::stored::BlockId;
use crate::rules::state::Sign;
use crate::rules::{State, Step};

/// The reason in the cancelled rows of an item.
pub(super) const WAS_REMOVED: &str = "the item was removed";

/// Number of departed items that a group remembers: the longest list, and the wrong list that replaced it.
const DEPARTED_MAX: usize = 2 * ITEMS_MAX;

impl Step<'_> {
    /// Deletes an item, or keeps it for its unfinished periods (EACH-7) or for a roll-back (OWNER-3).
    pub(super) fn remove_item(&mut self, id: ScheduleId, reason: &str) {
        if !self.state.outlasts_removal(&self.state.slots[&id].schedule) {
            self.delete_item(id, reason);
            return;
        }
        self.schedule_mut(id).change_rare(|rare| rare.is_removed = true);
        self.cancel_backfills(id);
        self.owe_paused_work(id);
        if self.state.retires_on_removal(&self.state.slots[&id].schedule) {
            return self.begin_retirement(id);
        }
        for run in self.rows_to_cancel(id) {
            let row = &self.state.runs[&run];
            // The guard may have ended this row after the former one was cancelled.
            let is_owed = row.state.ending().is_none() && !row.is_remedy();
            let own = Window::new(self.state.own_start(row), row.nominal_at);
            let owed = if row.attempt.0 > 0 { PeriodKind::Failed } else { PeriodKind::Missed };
            self.cancel_because(run, reason);
            if is_owed {
                self.rebook(id, &[own], |kind| (kind == PeriodKind::Cancelled).then_some(owed));
            }
        }
    }

    /// Deletes an item and dismisses its owed periods. Its waiting rows get the reason.
    pub(super) fn delete_item(&mut self, id: ScheduleId, reason: &str) -> Outcome {
        for run in self.rows_to_cancel(id) {
            self.cancel_because(run, reason);
        }
        self.delete_and_forget(id)
    }

    /// The waiting rows of an item that leaves. An executor gets one if it has none, so that the ledger shows why it left.
    fn rows_to_cancel(&mut self, id: ScheduleId) -> Vec<RunId> {
        let waiting = self.state.active_runs(id).filter(|run| matches!(run.state, RunState::Due { .. }));
        let mut waiting: Vec<_> = waiting.map(|run| run.id).collect();
        if waiting.is_empty() && self.state.slots[&id].schedule.definition.has_roster() {
            waiting.push(self.add_manual(self.now, id, Trigger::Manual, BELFRY.into(), Values::default()));
        }
        waiting
    }

    fn cancel_because(&mut self, run: RunId, reason: &str) {
        let verdict = Verdict { actor: BELFRY.into(), reason: reason.into(), at: self.now };
        self.cancel_run(run, verdict).expect("callers name rows that exist");
    }

    /// Lets a removed item that was kept take instants again. It owes those that were cancelled meanwhile (EACH-9).
    pub(super) fn readmit_item(&mut self, group: ScheduleId, id: ScheduleId) {
        self.schedule_mut(id).change_rare(|rare| rare.is_removed = false);
        let name = self.state.slots[&id].schedule.item().unwrap_or_default();
        if let Some(absence) = self.state.absence_of(&self.state.slots[&group].schedule, name) {
            // A restore makes cancelled time possibly done.
            let is_given_up = |kind| matches!(kind, PeriodKind::Cancelled | PeriodKind::PossiblyDone);
            let given_up = self.state.stored_periods(id).parts(absence, is_given_up);
            self.owe_absence(group, id, &given_up);
        }
    }

    /// Gives an instant of a removed item a CANCELLED row, and deletes the item unless it must stay (EACH-7).
    pub(crate) fn fire_removed(&mut self, id: ScheduleId, window: Window) {
        let run = self.state.next_run_id();
        let due = Run::due(run, &self.state.slots[&id].schedule, window.end, Trigger::Timer, self.now);
        self.add_row(Run { window_start_at: window.start, ..due });
        self.state.enter_lane(run);
        self.cancel_because(run, WAS_REMOVED);
        if !self.state.outlasts_instant(&self.state.slots[&id].schedule) && !self.may_owe_skipped(id) {
            self.move_next(id, None);
            self.mark_deleted(id);
        }
    }

    /// Reports whether a link has skipped periods of an item for a pause that may still make them owed.
    fn may_owe_skipped(&mut self, id: ScheduleId) -> bool {
        let (state, item) = (&*self.state, &self.state.slots[&id].schedule);
        state.was_skipped_in(item, &[Window::ALL]) && {
            let open =
                self.open_pauses.entry(state.declared(id)).or_insert_with(|| state.open_pauses_above(item));
            state.was_skipped_in(item, open) || state.check_owed_time_arrived(id).is_err()
        }
    }

    /// Remembers where the windows of some items end, as far as a return needs that (EACH-8, EACH-9).
    pub(crate) fn note_departed(&mut self, group: ScheduleId, items: &[ScheduleId]) {
        if !self.state.has(Feature::KeptItems) || items.is_empty() {
            return;
        }
        let (mut ends, owes_gaps) = (Vec::new(), self.state.owes_gaps(&self.state.slots[&group].schedule));
        for item in items.iter().map(|id| &self.state.slots[id].schedule) {
            let mut end = item.handed_until;
            // The first window of a downstream item begins with that of its upstream schedule.
            if end == item.first_window_at
                && item.coverage().is_none()
                && let Some(upstream) =
                    item.definition.timing_upstream().and_then(|name| self.state.beside(&item.key, name))
            {
                end = end.min(upstream.handed_until);
            }
            if item.is_deleted() || owes_gaps {
                ends.extend(item.item().map(|name| (ArcStr::from(name), end)));
            }
        }
        self.change_departed(group, |rare| {
            for (name, end) in ends {
                if rare.departed.len() < DEPARTED_MAX || rare.departed.contains_key(&name) {
                    rare.departed.insert(name, end);
                }
            }
        });
    }

    /// Forgets all departed items of a group.
    pub(super) fn forget_departed(&mut self, group: ScheduleId) {
        if !self.state.slots[&group].schedule.rare().departed.is_empty() {
            self.change_departed(group, |rare| (rare.departed, rare.absences) = Default::default());
        }
    }

    pub(super) fn change_departed(&mut self, group: ScheduleId, change: impl FnOnce(&mut Rare)) {
        self.state.touch(BlockId::of_schedule(group));
        self.state.weigh(Sign::Minus, group);
        self.state.slot_mut(group).schedule.change_rare(change);
        self.state.weigh(Sign::Plus, group);
    }
}

impl State {
    /// Reports whether an item is kept if it is removed now (EACH-7).
    pub fn outlasts_removal(&self, item: &Schedule) -> bool {
        if !self.has(Feature::KeptItems) {
            return false;
        }
        if self.retires_on_removal(item) || self.may_make_up_pause(item) {
            return true;
        }
        (may_stay(item) && self.has_unfinished_periods(item.id)) || self.was_skipped_in(item, &[Window::ALL])
    }

    /// Reports whether links have skipped some time in ascending windows, which an item would stay to owe after its removal.
    pub fn was_skipped_in(&self, item: &Schedule, windows: &[Window]) -> bool {
        let mut stored = item.coverage().into_iter().flat_map(|it| &it.stretches);
        // A restore has made that time possibly done.
        let is_skipped = |kind| {
            kind == PeriodKind::Upstream
                || (kind == PeriodKind::PossiblyDone && item.definition.chain.is_some())
        };
        may_stay(item)
            && item.definition.keeps_owing()
            && !self.is_before_11()
            && stored.any(|it| is_skipped(it.kind) && touches(windows, it.window()))
    }

    /// Reports whether a removed item is kept beyond an instant (EACH-7).
    fn outlasts_instant(&self, item: &Schedule) -> bool {
        match item.definition.liveness.owes {
            Owes::Each => self.has_unfinished_periods(item.id) || self.is_needed_for_return(item),
            // A failure that a success has overtaken below feature level 11 stays stored, and is reported nowhere.
            Owes::Unstated if !self.is_before_11() && !item.definition.has_roster() => {
                let is_unfinished = |kind: PeriodKind| {
                    kind.is_owed() || matches!(kind, PeriodKind::Open | PeriodKind::Unknown)
                };
                self.periods_shown(item.id).spans(Window::ALL).any(|span| is_unfinished(span.kind))
                    || !self.undecided(item.id).is_empty()
                    || self.waits_for_resume(item.id)
                    || self.is_needed_for_return(item)
            }
            Owes::Unstated | Owes::Latest => false,
        }
    }

    /// Reports whether an item is kept for a roll-back when its list drops it (OWNER-3).
    pub(crate) fn retires_on_removal(&self, item: &Schedule) -> bool {
        !item.definition.has_roster() && self.ownership(item).is_some()
    }

    /// Reports whether some time of a schedule is owed, undecided, paused, UNKNOWN, held by a run, or stale under `Owes::Each`.
    pub fn has_unfinished_periods(&self, id: ScheduleId) -> bool {
        let mut runs = self.active_runs(id).chain(self.unknown_runs(id));
        let schedule = &self.slots[&id].schedule;
        let is_stale =
            schedule.definition.liveness.owes == Owes::Each && !schedule.stale_windows().is_empty();
        self.has_owed_time(id)
            || is_stale
            || !self.undecided(id).is_empty()
            || self.waits_for_resume(id)
            || runs.any(|run| !run.window().is_empty())
    }

    /// Reports whether an item has periods that its pause has skipped, and that no resume or removal has made owed yet.
    fn waits_for_resume(&self, id: ScheduleId) -> bool {
        let item = &self.slots[&id].schedule;
        // Only the resume says since when the time of a hand-over is Belfry's.
        let is_handed_over = item.pause.as_ref().is_some_and(|it| !it.is_plain() && it.skipped > 0)
            && item.definition.liveness.owes != Owes::Latest
            && !self.is_before_11();
        is_handed_over || (!item.is_removed() && !self.paused_work(id).is_empty())
    }

    /// The items on the list or the roster of a group, without the removed ones that are kept.
    pub fn listed_items_of<'a>(
        &'a self,
        group: &ScheduleKey,
    ) -> impl Iterator<Item = &'a Schedule> + use<'a> {
        self.items_of(group).filter(|item| !item.is_removed())
    }
}

/// Without `Owes::Each` a host is not kept: it alone could do its work, and its next run after a return does.
fn may_stay(item: &Schedule) -> bool {
    !item.definition.has_roster() || item.definition.liveness.owes == Owes::Each
}
