//! A declared schedule gains or loses its list of items.
//!
//! - OWNER-4: the coverage goes along. If `pay` has run on 1 June and gets items on 15 June, May is done for each item, and
//!   its run of 1 July covers all of June. Runs cannot go along, so the schedule must have no unfinished work.

use std::collections::BTreeMap;

use crate::data::command::{Action, Outcome, Rejection};
use crate::data::coverage::{Coverage, PeriodKind, Stretch, Window};
use crate::data::definition::Definition;
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::repair::joined;
use crate::data::schedule::{Hold, Schedule};
use crate::rules::state::Sign;
use crate::rules::{State, Step};

/// Reasons of a [`Rejection::Items`].
const UNFINISHED: &str = "cannot gain or lose `each` while it has unfinished work: let its runs end (a pause stops new ones), settle, repair or dismiss the rest, and declare again";
const UNEVEN: &str =
    "cannot lose `each` while its items have covered different times: declare again after its next run";
const NO_HEIR: &str = "cannot go from no `each` to an empty list once it has run, or while another schedule runs after it: give it an item first";
const PAUSED_ALONE: &str =
    "is paused, and would run again without `each`: resume it, or pause its whole schedule";

/// Reports whether a definition gives a list of items to a schedule without items, or takes the list away.
pub(crate) fn regroups(former: &Definition, new: &Definition) -> bool {
    former.each.is_some() != new.each.is_some() && !former.has_roster() && !new.has_roster()
}

impl Step<'_> {
    /// Carries out an update that [`regroups`] a schedule.
    pub(crate) fn regroup(&mut self, id: ScheduleId, update: Action) -> Result<Outcome, Rejection> {
        if self.state.slots[&id].schedule.is_group() {
            self.join_items(id);
        }
        self.state.index_items(Sign::Minus, id);
        let outcome = self.act_alone(update);
        self.state.index_items(Sign::Plus, id);
        self.split_into_items(id);
        outcome
    }

    /// Adds the listed items, as if each had been there from the start.
    fn split_into_items(&mut self, id: ScheduleId) {
        let group = self.state.slots[&id].schedule.clone();
        let Some(each) = &group.definition.each else { return };
        if each.items.is_empty() && self.state.counts_idle_items() {
            return;
        }
        let inherited = group.coverage().cloned().unwrap_or_default();
        for name in &each.items {
            self.add_item(id, name);
            let Some(item) = self.state.names().get(&group.key.with_item(name)) else { continue };
            self.state.set_coverage(item, inherited.clone());
            self.state.backdate(item, &group);
        }
        if !each.items.is_empty() {
            self.state.set_coverage(id, Coverage::default());
        }
        self.schedule_mut(id);
        self.state.clear_failures(id);
    }

    /// Deletes the items of a group, which takes over their coverage.
    ///
    /// If only `lyon` was paused on Monday, that day becomes possibly done: a run for all would double the work of `berlin`.
    fn join_items(&mut self, id: ScheduleId) {
        let key = self.state.slots[&id].schedule.key.clone();
        let listed: Vec<_> = self.state.listed_items_of(&key).collect();
        if let Some(first) = listed.first() {
            let identity = |stretch: &Stretch| (stretch.window(), stretch.kind as u8);
            let mut counts = BTreeMap::<_, usize>::new();
            for stretch in listed.iter().flat_map(|item| stretches_of(item)) {
                *counts.entry(identity(stretch)).or_default() += 1;
            }
            let is_common = |stretch: &&Stretch| counts[&identity(stretch)] == listed.len();
            let common: Vec<_> = stretches_of(first).iter().filter(is_common).copied().collect();
            counts.retain(|(_, kind), count| *count < listed.len() && *kind != PeriodKind::Before as u8);
            let mixed: Vec<Window> = counts.into_keys().map(|(window, _)| window).collect();
            let end = covered_until(first, &self.state.slots[&id].schedule);
            self.state.hand_out(id, end);
            let own = self.state.slots[&id].schedule.coverage().cloned().unwrap_or_default();
            self.state.set_coverage(id, Coverage { stretches: common, ..own });
            joined(mixed).into_iter().for_each(|window| self.book(id, window, PeriodKind::PossiblyDone));
        }
        // The end of the group's pause also answers for the time in which an item was paused before it.
        let paused = self.state.items_of(&key).filter(|item| !self.state.paused_work(item.id).is_empty());
        let paused_at = paused.filter_map(|item| Some(item.pause.as_ref()?.paused_at)).min();
        if let Some((pause, at)) = self.state.slot_mut(id).schedule.pause.as_mut().zip(paused_at) {
            pause.paused_at = pause.paused_at.min(at);
        }
        for window in self.state.done_by_items_alone(id) {
            self.book(id, window, PeriodKind::PossiblyDone);
        }
        for item in self.state.items_of(&key).map(|item| item.id).collect::<Vec<_>>() {
            self.delete_and_forget(item);
        }
        self.forget_departed(id);
    }
}

impl Rejection {
    /// Reports whether a declaration is refused for work or a pause that can end while the set stays as it is.
    pub fn is_for_open_work(&self) -> bool {
        matches!(self, Self::Items { why: UNFINISHED | UNEVEN | PAUSED_ALONE, .. } | Self::NotCaughtUp { .. })
    }
}

impl State {
    /// The time that an item has done and its group has not: that of a retired item, or of a backfill before the creation.
    fn done_by_items_alone(&self, id: ScheduleId) -> Vec<Window> {
        if self.overlooks_gaps() {
            return Vec::new();
        }
        let done_by =
            |item: &Schedule| self.periods_alone(item.id).parts(Window::ALL, |it| it == PeriodKind::Done);
        let done = joined(self.items_of(&self.slots[&id].schedule.key).flat_map(done_by));
        let (own, is_undone) =
            (self.periods_alone(id), |it: PeriodKind| it.is_excused() || it.is_failed_or_missed());
        done.into_iter().flat_map(|window| own.parts(window, is_undone)).collect()
    }

    /// Refuses to regroup a schedule if work or a pause would be lost.
    pub(crate) fn may_regroup(&self, schedule: &Schedule, new: &Definition) -> Result<(), Rejection> {
        // No item would inherit the done periods and the open window. Downstream runs would be skipped, and the window lost.
        let needs_heir = schedule.handed_until > schedule.first_window_at || self.is_named(schedule.id);
        if new.each.as_ref().is_some_and(|each| each.items.is_empty()) && needs_heir {
            return Err(Rejection::Items { key: schedule.key.clone(), why: NO_HEIR });
        }
        let first = self.listed_items_of(&schedule.key).next();
        let end = first.map_or(schedule.handed_until, |item| covered_until(item, schedule));
        for item in self.items_under(schedule) {
            let own = covered_until(item, schedule);
            if own > end || (own < end && !item.is_removed()) {
                return Err(Rejection::Items { key: schedule.key.clone(), why: UNEVEN });
            }
        }
        let common = holds_of(schedule);
        for one in self.with_items(schedule) {
            // An item that has returned may still have to cover the time of its retirement.
            let is_behind = !one.is_removed() && one.handed_until < schedule.handed_until;
            if is_behind || !self.is_at_rest(one) {
                return Err(Rejection::Items { key: schedule.key.clone(), why: UNFINISHED });
            }
            let outlasts = |hold: &Hold, own: &Hold| {
                hold.until.is_none() || own.until.is_some_and(|end| Some(end) <= hold.until)
            };
            if !holds_of(one).iter().all(|own| common.iter().any(|hold| outlasts(hold, own))) {
                return Err(Rejection::Items { key: one.key.clone(), why: PAUSED_ALONE });
            }
        }
        Ok(())
    }
}

/// The end of the last window of an item. A trigger at 09:30 can move it beyond the 09:00 of its group. A new item has none.
fn covered_until(item: &Schedule, group: &Schedule) -> UnixMillis {
    if item.handed_until == item.first_window_at { group.handed_until } else { item.handed_until }
}

fn holds_of(schedule: &Schedule) -> Vec<Hold> {
    schedule.pause.as_ref().map_or_else(Vec::new, |pause| pause.holds_at(pause.paused_at))
}

fn stretches_of(schedule: &Schedule) -> &[Stretch] {
    schedule.coverage().map_or(&[], |coverage| &coverage.stretches)
}
