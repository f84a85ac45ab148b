//! The runs of a schedule whose code a roll-back has taken away.
//!
//! - OWNER-5: such a run ends and is excused, and its period is owed again when the schedule returns. Release 42 adds `score`,
//!   and its processes end at 10:00. The run of 10:00:30 ends at 10:01, when 41 returns. If 43 has `score`, it is owed.

use std::sync::Arc;

use crate::data::backfill::BackfillVerb;
use crate::data::coverage::{Kind, Window};
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::owner::Ownership;
use crate::data::run::{Reason, Run, RunEvent, RunState, Series, Verdict};
use crate::data::schedule::BELFRY;
use crate::rules::Step;

impl Step<'_> {
    /// Ends the waiting work of a retired schedule and its items, except that which a person has asked for.
    pub(super) fn end_withdrawn(&mut self, id: ScheduleId) {
        let all = self.state.with_items(&self.state.slots[&id].schedule).map(|it| it.id);
        for id in all.collect::<Vec<_>>() {
            let starts = [self.end_late_runs(id), self.end_timed_runs(id)];
            if let Some(ownership) = &self.state.slots[&id].schedule.rare().ownership {
                let withdrawn_after = starts.into_iter().flatten().min();
                self.set_ownership(
                    id,
                    Some(Arc::new(Ownership { withdrawn_after, ..Ownership::clone(ownership) })),
                );
            }
            self.reconcile(id);
        }
    }

    /// Ends the waiting runs of the timing. Gives the start of their time.
    fn end_timed_runs(&mut self, id: ScheduleId) -> Option<UnixMillis> {
        let waits = |run: &&Run| {
            matches!(run.state, RunState::Due { .. }) && run.series() == Series::Timing && !run.is_remedy()
        };
        let waiting = self.state.active_runs(id).filter(waits);
        let waiting: Vec<_> = waiting.map(|run| (run.id, run.attempt.0, self.state.own_start(run))).collect();
        for (run, attempts, _) in &waiting {
            let end = if *attempts == 0 { RunEvent::Skip } else { RunEvent::Cancel };
            self.end_waiting(*run, &end(Reason::Withdrawn));
        }
        waiting.into_iter().map(|(.., start)| start).min()
    }

    /// Stops the repair by which an earlier return runs withdrawn periods, and excuses the rest again. Gives its start.
    fn end_late_runs(&mut self, id: ScheduleId) -> Option<UnixMillis> {
        let repair =
            self.state.backfill(self.state.open_repair(id)?).filter(|it| it.created.actor == BELFRY)?;
        let (repair, range) = (repair.id, Window::of_range(repair.from_at, repair.until_at));
        let verdict =
            Verdict { actor: BELFRY.into(), reason: "a roll-back took its code away".into(), at: self.now };
        self.control_backfill(repair, BackfillVerb::Cancel, verdict).ok()?;
        let periods = self.state.periods_alone(id);
        let owed: Vec<_> =
            periods.ending_in(range).filter(|span| span.kind.is_owed()).map(|span| span.window()).collect();
        self.rebook(id, &owed, |_| Some(Kind::Cancelled));
        owed.first().map(|window| window.start)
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
