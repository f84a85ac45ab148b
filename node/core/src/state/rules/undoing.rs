//! Keeps a repair and the handler of its failure apart.
//!
//! `load` fails at 02:00, and `undo --after load:failed` is still running at 02:10. A load that began now could be taken back,
//! so the repair makes its row when that attempt has ended. An `undo` that has not begun waits for the repair instead.

use std::collections::BTreeSet;

use crate::chain::When;
use crate::chores::Duty;
use crate::coverage::Window;
use crate::ids::{RunId, ScheduleId};
use crate::run::Run;
use crate::schedule::Schedule;
use crate::state::State;
use crate::state::rules::guard::linked_to;
use crate::state::step::Step;

impl Step<'_> {
    /// Takes back the offers for the handlers of failures that are being repaired. A chore might come too late for that.
    pub(super) fn hold_handlers(&mut self, repaired: BTreeSet<ScheduleId>) {
        let state = &*self.state;
        let named: BTreeSet<_> = repaired.into_iter().map(|id| state.declared(id)).collect();
        let handlers = named.into_iter().flat_map(|id| state.failure_handlers(id)).map(|it| it.id);
        let offered: BTreeSet<_> = handlers.filter(|id| !state.slots[id].lanes().ready.is_empty()).collect();
        for id in offered {
            self.judge_from(id, RunId(0));
            self.settle_judged(id, self.now);
        }
    }

    /// Lets the repairs go on that may have waited for an attempt of this schedule.
    pub(super) fn wake_repairs_above(&mut self, handler: ScheduleId) {
        let state = &*self.state;
        if state.repairs.is_empty() {
            return;
        }
        let named = state.named_by(&state.slots[&handler].schedule).filter(|(_, when)| *when == When::Failed);
        let all = named.flat_map(|(upstream, _)| state.with_items(upstream)).map(|it| it.id);
        for id in all.filter(|id| state.open_repair(*id).is_some()).collect::<Vec<_>>() {
            self.cause(id, Duty::JUDGE);
        }
    }
}

impl State {
    /// A running run that handles a failure of a schedule or item in a window. That of a trigger is empty.
    pub(crate) fn undoing(&self, id: ScheduleId, window: Window) -> Option<&Run> {
        let mut open = self.failure_handlers(self.declared(id)).flat_map(|it| self.open_runs(it.id));
        open.find(|run| {
            self.is_running(run.id)
                && (window == Window::ALL
                    || run.nominal_at == window.end
                    || !run.window().within(window).is_empty())
        })
    }

    fn failure_handlers(&self, named: ScheduleId) -> impl Iterator<Item = &Schedule> {
        linked_to(&self.failure_links, named).flat_map(|id| self.with_items(&self.slots[&id].schedule))
    }
}
