//! Work that a person settles without a run: it was done by hand, or is given up.
//!
//! The payout of 02:00 waits for an executor, and a person pays it by hand. The record cancels that run in the same log entry, so
//! no executor can begin it in between. Upholds GATE-1.

use std::collections::BTreeSet;

use super::repeats::repeat;
use crate::data::command::Rejection;
use crate::data::coverage::{PeriodKind, Window};
use crate::data::definition::Owes;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::repair::{Target, WINDOWS_MAX, joined};
use crate::data::run::{Resolution, Run, RunEvent, Verdict};
use crate::rules::{State, Step};

impl Step<'_> {
    /// Adds a SUCCEEDED row without an attempt for each stretch, each failed trigger and each run that waits.
    ///
    /// The periods may have changed since the plan. So only the doubts about these rows are answered.
    pub(super) fn record_done(&mut self, target: Target, asked: &Verdict) {
        let id = target.schedule;
        let schedule = &self.state.slots[&id].schedule;
        if schedule.is_group() {
            return;
        }
        let periods = self.state.periods_alone(id);
        let planned = joined(target.windows.owed.iter().map(|window| window.within(Window::ALL)));
        let owed =
            planned.into_iter().flat_map(|window| periods.parts(window, PeriodKind::is_failed_or_missed));
        let mut owed: Vec<_> = owed.take(target.windows.owed.len().min(WINDOWS_MAX)).collect();
        owed.retain(|window| self.state.undoing(id, *window).is_none());
        let row_of =
            |window: Window| repeat(schedule, self.state.left_owed_by(id, window.end), window, asked, true);
        let mut rows: Vec<_> = owed.into_iter().map(row_of).collect();
        for run in BTreeSet::from_iter(&target.triggers).into_iter().filter_map(|run| self.state.run(*run)) {
            if run.schedule == id && self.state.is_unanswered(run) {
                rows.push(repeat(schedule, Some(run), run.window(), asked, true));
            }
        }
        rows.extend(self.cancel_done_runs(&target, asked));
        for mut row in rows {
            let (run, window) = (self.state.next_run_id(), row.window());
            row.rare.change(|rare| rare.resolution = Some(Box::new(asked.clone())));
            self.add_row(Run { id: run, generation: target.generation, ..row });
            self.take_up_periods(id, [window]);
            self.take_up_run(run, None);
            self.doubt_other_instants(run);
            self.state.enter_lane(run);
            self.continue_chain(run);
            self.end_waiting(run, &RunEvent::Resolve(Resolution::Succeeded));
            self.state.answer_doubts(id, [window]);
        }
        self.reconcile(id);
    }

    /// Cancels the waiting runs whose work a person has done. Gives the rows that record it.
    fn cancel_done_runs(&mut self, target: &Target, asked: &Verdict) -> Vec<Run> {
        let mut rows = Vec::new();
        for id in target.replaced.iter().filter(|_| !self.state.is_before_11()).copied().collect::<Vec<_>>() {
            let Some(run) = self.state.run(id).filter(|run| run.state.ending().is_none()) else { continue };
            let (schedule, own) = (run.schedule, run.window());
            rows.push(repeat(&self.state.slots[&schedule].schedule, Some(run), own, asked, true));
            self.drop_rerun(id, "a person has recorded its work as done");
            // The range of the record has all the periods that were merged into the run.
            self.state.change_coverage(schedule, |coverage| coverage.decide(own));
        }
        rows
    }

    /// Cancels the waiting runs of the periods that a person gives up, which leaves those periods to the dismissal.
    pub(crate) fn cancel_dismissed_runs(&mut self, id: ScheduleId, range: Window) -> Result<(), Rejection> {
        for run in self.state.dismissed_runs(id, range)? {
            self.drop_rerun(run, "a person has dismissed its period");
        }
        Ok(())
    }
}

impl State {
    /// The retries and reruns that the dismissal of a range cancels. An error if one of them is working.
    ///
    /// A first try stays. The range that a report prints for some failures may have one in between, or name a mark on it.
    pub(crate) fn dismissed_runs(&self, id: ScheduleId, range: Window) -> Result<Vec<RunId>, Rejection> {
        let is_named = |run: &&Run| self.makes_up(run) && range.has(run.nominal_at) && !self.is_before_11();
        let named = self.active_runs(id).filter(is_named);
        named.map(|run| self.may_settle(run).map(|()| run.id)).collect()
    }

    /// Refuses to record the work of some open runs as done, unless each waits and the range has all its periods.
    pub(super) fn may_record(&self, target: &Target, range: Window) -> Result<(), Rejection> {
        let key = || self.slots[&target.schedule].schedule.key.clone();
        for id in &target.replaced {
            let run = self.run(*id).filter(|run| run.schedule == target.schedule && !self.has_ended(run.id));
            let run = run.ok_or_else(|| Rejection::PlanOutdated { key: key() })?;
            // A range without an end stands for the work that has gone wrong. It must not take the run that has only just come due.
            let has_end = range.end.next() < Window::ALL.end;
            let (first, last) = self.instants_of(run);
            if !(run.does_period() && range.has(first) && range.has(last) && (has_end || self.makes_up(run)))
            {
                return Err(Rejection::NotSettled { key: key(), instants: (first, last), is_named: false });
            }
            self.may_settle(run)?;
        }
        Ok(())
    }

    /// The nominal times of the first and the last period that an open run stands for.
    pub(crate) fn instants_of(&self, run: &Run) -> (UnixMillis, UnixMillis) {
        let (schedule, window) = (&self.slots[&run.schedule].schedule, run.window());
        let periods = self.stored_periods(run.schedule);
        let stored = periods.spans(window).find(|span| span.kind != PeriodKind::Done);
        let listed = schedule.undecided().iter().find_map(|periods| periods.ending_in(window));
        let known = stored.into_iter().chain(listed).map(|periods| periods.first).min();
        // A policy that merges on purpose keeps no instants. Under `Owes::Latest` only the last one counts.
        let is_merged = run.merged_count > 0 && schedule.definition.liveness.owes != Owes::Latest;
        let whole = is_merged.then(|| window.start.next());
        (known.or(whole).unwrap_or(run.nominal_at), run.nominal_at)
    }

    /// Reports whether an open run is a retry, or a rerun of owed time. A backfill of history has its own verb to end it.
    fn makes_up(&self, run: &Run) -> bool {
        let is_owed =
            || self.stored_periods(run.schedule).spans(run.window()).any(|span| span.kind.is_owed());
        run.is_second_try() && !self.fills_history(run) && (!run.is_remedy() || is_owed())
    }

    fn may_settle(&self, run: &Run) -> Result<(), Rejection> {
        if self.state_of_open(run).may_be_settled() {
            return Ok(());
        }
        let key = self.slots[&run.schedule].schedule.key.clone();
        Err(Rejection::NotSettled { key, instants: self.instants_of(run), is_named: true })
    }
}
