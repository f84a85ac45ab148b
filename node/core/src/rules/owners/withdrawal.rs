//! The runs of a schedule whose code a roll-back has taken away.
//!
//! - OWNER-5: such a run ends and is excused, and its period is owed again when the schedule returns. Release 42 adds `score`,
//!   and its processes end at 10:00. The run of 10:00:30 ends at 10:01, when 41 returns. If 43 has `score`, it is owed.

use std::sync::Arc;

use crate::data::coverage::{Kind, Window};
use crate::data::ids::ScheduleId;
use crate::data::owner::Ownership;
use crate::data::run::{Reason, Run, RunEvent, RunState, Series};
use crate::rules::Step;

impl Step<'_> {
    /// Ends the waiting runs of the timing of a retired schedule, and those of its items.
    pub(super) fn end_withdrawn(&mut self, id: ScheduleId) {
        let all = self.state.with_items(&self.state.slots[&id].schedule).map(|it| it.id);
        for id in all.collect::<Vec<_>>() {
            let waits = |run: &&Run| {
                matches!(run.state, RunState::Due { .. })
                    && run.series() == Series::Timing
                    && !run.is_remedy()
            };
            let waiting = self.state.active_runs(id).filter(waits);
            let waiting: Vec<_> =
                waiting.map(|run| (run.id, run.attempt.0 == 0, self.state.own_start(run))).collect();
            let unbegun = waiting.iter().filter(|(_, is_unbegun, _)| *is_unbegun);
            let withdrawn_after = unbegun.map(|(.., start)| *start).min();
            if let Some(ownership) = &self.state.slots[&id].schedule.rare().ownership {
                let ownership = Ownership { withdrawn_after, ..Ownership::clone(ownership) };
                self.set_ownership(id, Some(Arc::new(ownership)));
            }
            for (run, is_unbegun, _) in waiting {
                let end = if is_unbegun { RunEvent::Skip } else { RunEvent::Cancel };
                self.end_waiting(run, &end(Reason::Withdrawn));
            }
            self.reconcile(id);
        }
    }

    /// Makes the withdrawn periods of a returning schedule or item owed.
    pub(super) fn owe_withdrawn(&mut self, id: ScheduleId) {
        let Some(window) = self.state.slots[&id].schedule.withdrawn() else { return };
        let periods = self.state.periods_alone(id);
        let excused = periods.spans(window).filter(|span| span.kind == Kind::Cancelled);
        let excused: Vec<Window> = excused.map(|span| span.window().within(window)).collect();
        self.rebook(id, &excused, |_| Some(Kind::Missed));
        self.owe_downstream(id, &excused);
    }
}
