//! The time of a schedule that downstream schedules wait for. An owed period in that time needs a person.
//!
//! All items of a schedule have the same downstream schedules. A report or a plan asks for each item, so the answer is
//! cached until the next command.
//!
//! - Upholds APPLY-1: a command neither reads nor fills the cache.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use crate::data::chain::When;
use crate::data::coverage::{PeriodKind, Stretch, Window};
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::repair::{joined, touches};
use crate::data::run::{Reason, Run, RunState, Trigger};
use crate::data::schedule::Schedule;
use crate::rules::State;
use crate::rules::chains::guard::lacks_doubted_input;
use crate::rules::chains::links::linked_to;

/// Number of downstream schedules whose backfills make an owed period need a person. The backfill of a further one is reported once
/// its run is overdue.
const BACKFILLS_ASKED_MAX: usize = 16;

/// Number of held downstream runs that make an owed period need a person. A further one is reported once it is overdue.
const HELD_MAX: usize = 256;
/// Number of schedules in the cache: enough for a few readers, each at an item that names 16 schedules.
const CACHED_MAX: usize = 64;

/// The needs of the schedules that run after one schedule.
#[derive(Clone, Default)]
struct Needs {
    awaited: BTreeSet<Window>,
    /// The first instant of each of their failed or missed stretches.
    owed_instants: BTreeSet<UnixMillis>,
    /// The runs that a guard holds, in the schedules that take their instants from this one.
    held: BTreeSet<RunId>,
    /// The time that they may still run. It is read only for a schedule with deleted items.
    unfinished: Vec<Window>,
}

/// The needs that readers have asked for since the last command, by upstream schedule.
#[derive(Default)]
pub(crate) struct NeedsCache(Mutex<BTreeMap<ScheduleId, Needs>>);

impl NeedsCache {
    fn get_or_read(&self, named: ScheduleId, read: impl FnOnce() -> Needs) -> Needs {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if cached.len() >= CACHED_MAX {
            cached.clear();
        }
        cached.entry(named).or_insert_with(read).clone()
    }
}

impl Clone for NeedsCache {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl State {
    /// The time of a schedule that downstream runs wait for in full, or will: their next ones, and their repairs.
    ///
    /// The daily `rates` fails on 1 June and succeeds on 2 June. The monthly `close --owes each` will wait for 1 June on
    /// 30 June, so that owed day needs a person from the start.
    pub(crate) fn awaited_time(&self, upstream: &Schedule) -> BTreeSet<Window> {
        let named = self.declared(upstream.id);
        if !self.is_named(named) {
            return BTreeSet::new();
        }
        let Needs { mut awaited, owed_instants, held, .. } = self.cached_needs(named);
        let held =
            held.into_iter().map(|run| &self.runs[&run]).filter(|run| lacks_doubted_input(run, upstream));
        awaited.extend(held.map(|run| Window::new(just_before(run.nominal_at), run.nominal_at)));
        // The repair of the hourly run of 05:00 will wait for the daily run of 00:00, which lies before its window.
        let oldest = OnceCell::new();
        for instant in owed_instants {
            let newest = self.newest_instant(upstream, instant, &oldest);
            awaited.insert(Window::new(just_before(newest), newest));
        }
        awaited
    }

    /// Reports whether a guard may still ask what a deleted item has done. Without that item, the guard would excuse the period.
    pub(crate) fn is_awaited_after_deletion(&self, item: &Schedule) -> bool {
        let group = self.id_named(&item.key.declared());
        let life = Window::new(item.created_at, item.handed_until);
        group.is_some_and(|id| self.is_named(id) && touches(&self.cached_needs(id).unfinished, life))
    }

    fn cached_needs(&self, named: ScheduleId) -> Needs {
        match &self.chains.needs {
            Some(cache) => cache.get_or_read(named, || self.needs_after(named)),
            None => self.needs_after(named),
        }
    }

    fn unfinished_after(&self, named: ScheduleId) -> Vec<Window> {
        if self.removed_items_of(&self.slots[&named].schedule.key).next().is_none() {
            return Vec::new();
        }
        joined(self.needing_work_of(named).flat_map(|it| self.with_items(it)).flat_map(|schedule| {
            let may_run = |it: &&Stretch| {
                let is_in_pause = schedule.pause.as_ref().is_some_and(|pause| pause.covers(it.end));
                it.kind.is_owed() || is_in_pause
            };
            let stored = schedule.coverage().into_iter().flat_map(|coverage| &coverage.stretches);
            let open = self.active_runs(schedule.id).chain(self.unknown_runs(schedule.id));
            stored.filter(may_run).map(Stretch::window).chain(open.map(Run::window))
        }))
    }

    fn needs_after(&self, named: ScheduleId) -> Needs {
        let mut awaited = BTreeSet::new();
        // A backfill waits for each period, whatever the schedules owe.
        let asked = if self.backfill_ids().next().is_none() { 0 } else { BACKFILLS_ASKED_MAX };
        let downstream = self.links_to(named).take(asked).filter(|(_, when)| *when == When::Succeeded);
        for schedule in downstream.flat_map(|(it, _)| self.with_items(it)).take(asked) {
            let Some(backfill) = self.open_backfill(schedule.id).and_then(|id| self.backfill(id)) else {
                continue;
            };
            let row = self.active_runs(schedule.id).find(|run| run.trigger == Trigger::Backfill(backfill.id));
            let mut start = row.map_or(backfill.cursor, |run| run.window_start_at);
            if let Some(newest) = row.and_then(|run| schedule.awaited(run.id, named)) {
                start = start.min(just_before(newest));
            }
            awaited.insert(Window::new(start, just_before(backfill.until_at)));
        }
        let mut owed_instants = BTreeSet::new();
        for dependent in linked_to(&self.chains.strict_links, named).map(|id| &self.slots[&id].schedule) {
            if self.goes_on(dependent) {
                awaited.insert(Window::new(dependent.handed_until, Window::ALL.end));
            }
            for schedule in self.with_items(dependent) {
                // A repair replaces a stranded trigger by a run that waits for its input.
                let will_wait =
                    |run: &Run| run.is_guarded() || (self.is_stranded(run) && !run.window().is_empty());
                let waits = |run: &&Run| will_wait(run) && matches!(run.state, RunState::Due { .. });
                for run in self.active_runs(schedule.id).filter(waits) {
                    let newest = schedule.awaited(run.id, named).unwrap_or(run.nominal_at);
                    awaited.insert(Window::new(self.own_start(run).min(just_before(newest)), newest));
                }
                let stored = schedule.coverage().into_iter().flat_map(|coverage| &coverage.stretches);
                // A restore has put the waiting runs in doubt. If they turn out undone, they need their input as before.
                let needs_input =
                    if self.is_before_11() { PeriodKind::is_failed_or_missed } else { PeriodKind::is_owed };
                for owed in stored.filter(|stretch| needs_input(stretch.kind)) {
                    awaited.insert(Stretch::window(owed));
                    owed_instants.insert(owed.first);
                }
                awaited.extend(schedule.stale_windows());
            }
        }
        let timed = self
            .links_to(named)
            .filter(|(it, when)| *when == When::Succeeded && it.follows(&self.slots[&named].schedule));
        let runs = timed.flat_map(|(it, _)| self.with_items(it)).flat_map(|it| self.active_runs(it.id));
        let is_held = |run: &&Run| matches!(run.state, RunState::Due { held: Some(Reason::After), .. });
        let held =
            runs.filter(is_held).filter(|run| run.is_guarded()).map(|run| run.id).take(HELD_MAX).collect();
        Needs { awaited, owed_instants, held, unfinished: self.unfinished_after(named) }
    }

    /// Lets readers cache their answers, until the next command.
    pub(crate) fn open_needs_cache(&mut self) {
        self.chains.needs = Some(NeedsCache::default());
    }

    pub(crate) fn close_needs_cache(&mut self) {
        self.chains.needs = None;
    }
}

fn just_before(at: UnixMillis) -> UnixMillis {
    UnixMillis(at.0.saturating_sub(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn needs_are_read_once_until_the_cache_is_full() {
        let cache = NeedsCache::default();
        let is_read = |id: usize| {
            let mut is_read = false;
            cache.get_or_read(ScheduleId(id as u64), || {
                is_read = true;
                Needs::default()
            });
            is_read
        };
        assert_eq!([0, 1, 0, 1].map(is_read), [true, true, false, false]);
        assert!((2..=CACHED_MAX).all(is_read));
        assert!(is_read(0));
    }
}
