//! Keeps a repair and the handler of its failure apart.
//!
//! `load` fails at 02:00, and `undo --after load:failed` is still running at 02:10. A load that began now could be taken back,
//! so the repair makes its row when that attempt has ended. An `undo` that has not begun waits for the repair instead.
//!
//! - UNDO-1: the index of running handlers follows from the leases and the current links.

use std::collections::BTreeSet;

use crate::data::chain::When;
use crate::data::chores::Duty;
use crate::data::coverage::Window;
use crate::data::ids::{RunId, ScheduleId};
use crate::data::run::Run;
use crate::data::schedule::Schedule;
use crate::rules::state::Sign;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Takes back the offers for the handlers of failures that are being repaired. A chore might come too late for that.
    pub(crate) fn hold_handlers(&mut self, repaired: BTreeSet<ScheduleId>) {
        let state = &*self.state;
        let named: BTreeSet<_> = repaired.into_iter().map(|id| state.declared(id)).collect();
        let handlers = named.into_iter().flat_map(|id| state.failure_handlers(id)).map(|it| it.id);
        let offered: BTreeSet<_> = handlers.filter(|id| !state.slots[id].lanes().ready.is_empty()).collect();
        for id in offered {
            self.judge_from(id, RunId(0));
            self.reconcile_judged(id, self.now);
        }
    }

    /// Lets the repairs go on that may have waited for an attempt of this schedule: that of `ended`, or else any.
    ///
    /// If a hundred schedules handle the same failure of a group, only the last one to end wakes its items.
    pub(crate) fn wake_repairs_above(&mut self, handler: ScheduleId, ended: Option<RunId>) {
        let state = &*self.state;
        if !state.has_open_repairs() {
            return;
        }
        let window = ended.map(|run| state.runs[&run].window());
        let is_still_held = |upstream: &Schedule| {
            upstream.is_group() && state.running_handlers(upstream.id).any(|run| Some(run.window()) == window)
        };
        let freed = state.handled_by(handler).filter(|upstream| !is_still_held(upstream));
        let all = freed.flat_map(|upstream| state.with_items(upstream)).map(|it| it.id);
        for id in all.filter(|id| state.is_under_repair(*id)).collect::<Vec<_>>() {
            self.cause(id, Duty::JUDGE);
        }
    }
}

impl State {
    /// A running run that handles a failure of a schedule or item in a window. That of a trigger is empty.
    pub(crate) fn undoing(&self, id: ScheduleId, window: Window) -> Option<&Run> {
        self.running_handlers(self.declared(id)).find(|run| {
            window == Window::ALL || run.nominal_at == window.end || !run.window().within(window).is_empty()
        })
    }

    /// Keeps UNDO-1 when a schedule or item gets its links, or loses them.
    pub(super) fn index_handler(&mut self, sign: Sign, handler: ScheduleId) {
        if self.slots[&handler].schedule.definition.chain.is_none() {
            return;
        }
        let running = self.open_runs(handler).map(|run| run.id).filter(|run| self.is_running(*run));
        for run in running.collect::<Vec<_>>() {
            self.index_undoing(sign, handler, run);
        }
    }

    /// Keeps UNDO-1 when a run gets its lease, or loses it.
    pub(crate) fn index_undoing(&mut self, sign: Sign, handler: ScheduleId, run: RunId) {
        for entry in self.handled_by(handler).map(|upstream| (upstream.id, run)).collect::<Vec<_>>() {
            match sign {
                Sign::Plus => self.chains.undoing_runs.insert(entry),
                Sign::Minus => self.chains.undoing_runs.remove(&entry),
            };
        }
    }

    /// Checks UNDO-1.
    pub(crate) fn knows_running_handlers(&self) -> bool {
        let mut expected = BTreeSet::new();
        for (named, handler) in &self.chains.failure_links {
            let open = self.with_items(&self.slots[handler].schedule).flat_map(|it| self.open_runs(it.id));
            expected.extend(open.filter(|run| self.is_running(run.id)).map(|run| (*named, run.id)));
        }
        expected == self.chains.undoing_runs
    }

    fn running_handlers(&self, named: ScheduleId) -> impl Iterator<Item = &Run> {
        let entries = self.chains.undoing_runs.range((named, RunId(0))..=(named, RunId(u64::MAX)));
        entries.filter_map(|(_, run)| self.run(*run))
    }

    /// The schedules whose failure a schedule or item waits for.
    pub(super) fn handled_by(&self, handler: ScheduleId) -> impl Iterator<Item = &Schedule> {
        let schedule = &self.slots[&handler].schedule;
        let links = schedule.definition.links().iter();
        let failed = links.filter(move |link| link.when == When::Failed && !schedule.is_deleted());
        failed.filter_map(move |link| self.beside(&schedule.key, &link.schedule))
    }

    fn failure_handlers(&self, named: ScheduleId) -> impl Iterator<Item = &Schedule> {
        self.failure_handler_ids(named).flat_map(|id| self.with_items(&self.slots[&id].schedule))
    }
}
