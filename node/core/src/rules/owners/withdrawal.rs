//! The runs of a schedule whose code a roll-back has taken away.
//!
//! - OWNER-5: such a run ends and is excused, and its period is owed again when the schedule returns. Release 42 adds `score`,
//!   and its processes end at 10:00. The run of 10:00:30 ends at 10:01, when 41 returns. If 43 has `score`, it is owed.
//!   No other period changes: a failure stays owed, and a person's cancel holds.

use std::sync::Arc;

use crate::data::backfill::BackfillVerb;
use crate::data::coverage::{PeriodKind, Window};
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::run::{Reason, Run, RunEvent, RunState, Series, Trigger, Verdict};
use crate::data::schedule::BELFRY;
use crate::rules::Step;

impl Step<'_> {
    /// Ends the waiting work of a retired schedule and its items, except that which a person has asked for.
    pub(super) fn end_withdrawn(&mut self, id: ScheduleId) {
        self.end_with_items(id, |step, id| {
            [step.end_late_runs(id), step.end_timed_runs(id, |_| true)].concat()
        });
    }

    /// Ends the runs that have waited for the last role of a schedule that is retired or off (OWNER-8). Those from before `since` finish.
    pub(super) fn end_unclaimed(&mut self, id: ScheduleId, since: UnixMillis) {
        let schedule = &self.state.slots[&id].schedule;
        if self.state.claim(schedule, &schedule.definition).is_some() {
            self.end_with_items(id, |step, id| step.end_timed_runs(id, |run| run.nominal_at > since));
        }
    }

    /// Ends runs of a schedule and of each item, and keeps the periods that `end` gives.
    fn end_with_items(&mut self, id: ScheduleId, end: impl Fn(&mut Self, ScheduleId) -> Vec<Window>) {
        let all = self.state.with_items(&self.state.slots[&id].schedule).map(|it| it.id);
        for id in all.collect::<Vec<_>>() {
            let mut ended = end(self, id);
            if let Some(mut ownership) = self.state.slots[&id].schedule.rare().ownership.clone() {
                let withdrawn = &mut Arc::make_mut(&mut ownership).withdrawn;
                withdrawn.extend(ended);
                join(withdrawn);
                self.set_ownership(id, Some(ownership));
            } else {
                // The item of a schedule that is off has no place for them.
                join(&mut ended);
                self.owe_excused(id, &ended);
            }
            self.reconcile(id);
        }
    }

    /// Makes the periods owed that were withdrawn when a schedule was switched off.
    pub(super) fn switch_on(&mut self, id: ScheduleId) {
        let ownership = self.state.slots[&id].schedule.rare().ownership.clone();
        if let Some(mut ownership) = ownership.filter(|it| !it.withdrawn.is_empty()) {
            self.owe_excused(id, &std::mem::take(&mut Arc::make_mut(&mut ownership).withdrawn));
            self.set_ownership(id, Some(ownership));
        }
    }

    /// Ends the waiting runs of the timing. Gives their periods.
    fn end_timed_runs(&mut self, id: ScheduleId, is_meant: impl Fn(&Run) -> bool) -> Vec<Window> {
        let waits =
            |run: &&Run| is_due(run) && run.series() == Series::Timing && !run.is_remedy() && is_meant(run);
        let own = |run: &Run| (run.id, run.attempt.0, Window::new(self.state.own_start(run), run.nominal_at));
        let waiting: Vec<_> = self.state.active_runs(id).filter(waits).map(own).collect();
        for (run, attempts, _) in &waiting {
            let end = if *attempts == 0 { RunEvent::Skip } else { RunEvent::Cancel };
            self.end_waiting(*run, &end(Reason::Withdrawn));
        }
        waiting.into_iter().map(|(.., window)| window).collect()
    }

    /// Stops the repair by which an earlier return runs withdrawn periods. Excuses and gives those that it has not begun.
    fn end_late_runs(&mut self, id: ScheduleId) -> Vec<Window> {
        let repair = self.state.open_parts(id).find(|it| it.created.actor == BELFRY);
        let Some(repair) = repair else { return Vec::new() };
        let is_its = |run: &&Run| is_due(run) && run.trigger == Trigger::Backfill(repair.id);
        let rows: Vec<_> =
            self.state.active_runs(id).filter(is_its).map(|run| (run.id, run.window())).collect();
        let left = repair.repair.iter().flat_map(|windows| &windows.owed).copied();
        let (repair, mut left): (_, Vec<_>) =
            (repair.id, left.chain(rows.iter().map(|(_, window)| *window)).collect());
        for (run, _) in rows {
            self.end_waiting(run, &RunEvent::Cancel(Reason::Withdrawn));
        }
        let verdict =
            Verdict { actor: BELFRY.into(), reason: "a roll-back took its code away".into(), at: self.now };
        self.control_backfill(repair, BackfillVerb::Cancel, verdict).expect("it was just found");
        join(&mut left);
        let unbegun = self.state.time_of_kind(id, &left, PeriodKind::Missed);
        self.rebook(id, &unbegun, |_| Some(PeriodKind::Cancelled));
        unbegun
    }

    /// Makes the withdrawn periods of a returning schedule or item owed. They are older than its pause, so no resume finds them.
    pub(super) fn owe_withdrawn(&mut self, id: ScheduleId) {
        let withdrawn = self.state.slots[&id].schedule.withdrawn().to_vec();
        self.owe_excused(id, &withdrawn);
    }

    fn owe_excused(&mut self, id: ScheduleId, withdrawn: &[Window]) {
        let schedule = &self.state.slots[&id].schedule;
        let excused = self.state.time_of_kind(id, withdrawn, PeriodKind::Cancelled);
        if excused.is_empty() {
            return;
        }
        if schedule.pause.is_some() && self.state.overlooks_gaps() {
            self.rebook(id, &excused, |_| Some(PeriodKind::Paused));
        } else {
            self.rebook(id, &excused, |_| Some(PeriodKind::Missed));
            self.owe_downstream(id, &excused);
        }
    }
}

fn is_due(run: &Run) -> bool {
    matches!(run.state, RunState::Due { .. })
}

/// Sorts windows, and makes one of those that touch.
fn join(windows: &mut Vec<Window>) {
    windows.retain(|window| !window.is_empty());
    windows.sort_by_key(|window| window.start);
    windows.dedup_by(|next, former| {
        let touches = next.start <= former.end;
        former.end = if touches { former.end.max(next.end) } else { former.end };
        touches
    });
}
