//! Periods that were [merged by accident](crate::Definition::merges_by_accident).
//!
//! - MERGED-1: such a period is owed from its merge on. Once the run that stands for it has worked, it is in doubt. The payouts of 01:00 and
//!   02:00 merge into that of 03:00. Only a person knows whether the job has read its window, or its nominal time alone. If it has, the
//!   work is as old as that run, so the record of it makes no run stale.

use crate::data::coverage::{PeriodKind, Window, WorkSign, cut_out};
use crate::data::definition::{Owes, WindowPolicy};
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::repair::joined;
use crate::data::run::{Ending, Run, Series, Trigger};
use crate::rules::{State, Step};

impl Step<'_> {
    /// Books the own period of a row that is about to be merged into a newer one.
    pub(crate) fn owe_merged(&mut self, older: RunId, newer: RunId) {
        let (older, newer) = (&self.state.runs[&older], &self.state.runs[&newer]);
        let definition = self.state.slots[&newer.schedule].schedule.definition_of(newer.generation);
        if definition.merges_by_accident() && self.state.answers_for_one_period(newer) {
            let (_, own) = self.state.split_off_merged(older);
            self.book(older.schedule, own, PeriodKind::Missed);
        }
    }
}

impl State {
    /// The policies that merge are not asked for, because a repair can give a merged run other ones.
    pub(crate) fn answers_for_one_period(&self, run: &Run) -> bool {
        let definition = self.slots[&run.schedule].schedule.definition_of(run.generation);
        // A repeat without an attempt records work that a person has done.
        let is_rerun = run.trigger == Trigger::Repeat && run.attempt.0 > 0;
        definition.liveness.owes == Owes::Each
            && definition.policies.window != WindowPolicy::SinceSuccess
            && (run.series() == Series::Timing || is_rerun)
            && !self.overlooks_gaps()
    }

    /// Reports whether a row is a person's record that merged runs have done its window. The row is not booked yet.
    pub(super) fn confirms_merged_runs(&self, row: &Run) -> bool {
        let Some(coverage) = self.slots[&row.schedule].schedule.coverage() else { return false };
        let mut rest = vec![row.window()];
        for (doubted, doubt) in &coverage.doubts {
            if let WorkSign::Merged(at) = doubt.sign
                && doubt.is_open
                && doubted.shares_work(row.window())
                && self.has_succeeded_for(row.schedule, at, *doubted)
            {
                cut_out(&mut rest, *doubted);
            }
        }
        row.attempt.0 == 0 && rest.is_empty()
    }

    /// Reports whether the merged run of a nominal time has succeeded for a window. Without its row, its own period tells.
    fn has_succeeded_for(&self, id: ScheduleId, at: UnixMillis, window: Window) -> bool {
        let rows = self.rows_from(id, at).take_while(|run| run.nominal_at == at);
        match rows
            .filter(|run| run.attempt.0 > 0 && run.window().shares_work(window))
            .max_by_key(|run| run.id)
        {
            Some(run) => run.state.ending() == Some(Ending::Succeeded),
            None => self.stored_periods(id).state_at(at) == Some(PeriodKind::Done),
        }
    }

    /// The time of a merged run before a moment that no booking has set apart. It shares the fate of that run.
    ///
    /// A policy has merged 01:00 on purpose, and 02:00 is owed because the item was retired then.
    pub(crate) fn unbooked_before(&self, run: &Run, until: UnixMillis) -> Vec<Window> {
        let earlier = Window::new(self.own_start(run), until);
        if earlier.is_empty() || run.series() != Series::Timing || self.overlooks_gaps() {
            return Vec::new();
        }
        self.stored_periods(run.schedule).parts(earlier, |kind| kind == PeriodKind::Done)
    }

    /// Divides the window of a run into the owed periods that were merged into it, and the rest.
    pub(crate) fn split_off_merged(&self, run: &Run) -> (Vec<Window>, Window) {
        // The repeat of some of those periods has no count.
        if (run.merged_count == 0 && run.trigger != Trigger::Repeat) || !self.answers_for_one_period(run) {
            return (Vec::new(), run.window());
        }
        let periods = self.stored_periods(run.schedule);
        let earlier = Window::of_range(run.window_start_at.next(), run.nominal_at);
        // A repair of such a period may have failed since, and a restore makes it possibly done.
        let merged = periods.ending_in(earlier).filter(|span| span.kind.is_owed());
        let merged = joined(merged.map(|span| span.window().within(earlier)));
        let start = merged.last().map_or(run.window_start_at, |last| last.end);
        (merged, Window::new(start, run.nominal_at))
    }
}
