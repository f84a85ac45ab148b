//! The first coverage of a schedule, from the rows that feature levels 5 and 6 have left.
//!
//! - FIRST-1: time that may have been done is never called owed, and time is called done only by a kept row or by
//!   counters without any failure.

use crate::data::coverage::{Coverage, PeriodKind, STRETCHES_MAX, Window};
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::run::{Ending, Run, Series, Trigger};
use crate::data::schedule::{LastRun, Schedule};
use crate::data::stored::BlockId;
use crate::rules::State;
use crate::rules::former::level_7::kind_until_7;

/// One window to book. Done time goes before owed time, and that before excused time.
pub(crate) struct RowBooking {
    window: Window,
    kind: PeriodKind,
    ended_at: UnixMillis,
    is_resume: bool,
}

impl State {
    /// Gives every schedule its coverage. This happens once in the life of a cluster, and takes linear time.
    pub(super) fn open_coverage(&mut self) {
        for id in self.slots.keys().collect::<Vec<_>>() {
            self.fix_windows(id);
            let schedule = &self.slots[&id].schedule;
            let (first, handed_until) = self.first_coverage(schedule);
            let has_marks = schedule.rare().pruned_until.or(schedule.rare().covered_until).is_some();
            if has_marks || handed_until != schedule.handed_until || first != Coverage::default() {
                let schedule = &mut self.slot_mut(id).schedule;
                schedule.handed_until = handed_until;
                schedule.change_rare(|rare| (rare.pruned_until, rare.covered_until) = (None, None));
                self.set_coverage(id, first);
            }
        }
    }

    /// Writes into the waiting rows of a schedule the windows that their offers have had so far (WINDOW-3).
    fn fix_windows(&mut self, id: ScheduleId) {
        let waiting = self.active_runs(id).filter(|run| run.attempt.0 == 0);
        let starts: Vec<_> = waiting
            .map(|run| {
                match (self.ready().contains(&run.id) && !run.is_remedy(), self.window_start_by_rows(run)) {
                    (true, offered) => (run.id, offered),
                    (false, offered) => (run.id, offered.max(run.window_start_at)),
                }
            })
            .collect();
        for (run, start) in starts {
            self.runs.get_mut(&run).expect("it was just found").window_start_at = start;
            self.touch(BlockId::of_run(run));
        }
    }

    /// The coverage that follows from the rows of a schedule, and the end of its last window.
    pub(super) fn first_coverage(&self, schedule: &Schedule) -> (Coverage, UnixMillis) {
        let (id, created_at, counters) = (schedule.id, schedule.created_at, &schedule.counters);
        let covered_until = schedule.rare().covered_until;
        let is_plain = schedule.generation.0 == 1 && !schedule.is_deleted() && covered_until.is_none();
        // Such a trigger takes time of its own, and an executor may hold its offer (WINDOW-3).
        let has_trigger = || {
            self.active_runs(id).any(|run| run.trigger == Trigger::Manual && self.covers_since_success(run))
        };
        if is_plain && !counters.has_trouble() && self.backfills_of(id).next().is_none() && !has_trigger() {
            return (Coverage::default(), schedule.watermark);
        }
        let starts_at = crate::rules::starts_at(self, id);
        let rows = || self.rows(id);
        // A resume that stands a millisecond after the last instant takes no time beyond that instant.
        let is_own_instant =
            |run: &Run| run.trigger != Trigger::Resume || run.nominal_at != schedule.watermark.next();
        let is_handed = |run: &&Run| is_own_instant(run) && !run.window().is_empty();
        // A backfill may have gone beyond the last instant with a row.
        let passed = self.backfills_of(id).filter(|backfill| backfill.counts.created > 0);
        let handed =
            rows().filter(is_handed).map(|run| run.nominal_at).chain(passed.map(|backfill| backfill.cursor));
        let dropped = starts_at.map(|at| schedule.rare().pruned_until.unwrap_or(at).min(schedule.watermark));
        let handed_until = handed.chain(covered_until).chain(dropped).fold(created_at, UnixMillis::max);

        let mut coverage = Coverage::default();
        let book = |coverage: &mut Coverage, window: Window, kind, at| {
            let kind = if schedule.is_deleted() { PeriodKind::dismissed(kind).unwrap_or(kind) } else { kind };
            coverage.book(created_at, Window::new(window.start, window.end.min(handed_until)), kind, at);
        };
        // Gaps between the windows of the rows come from edits.
        book(&mut coverage, Window::new(created_at, handed_until), PeriodKind::Before, created_at);
        for backfill in self.backfills_of(id) {
            let kept = rows().filter(|run| run.trigger == Trigger::Backfill(backfill.id)).count();
            if (kept as u64) < backfill.counts.created {
                let passed = Window::of_range(backfill.from_at, backfill.cursor.next());
                book(&mut coverage, passed, PeriodKind::PossiblyDone, created_at);
            }
        }
        let end_of = |last: LastRun| last.get().map(|(_, at)| at);
        let (succeeded_at, failed_at) = (end_of(counters.last_success), end_of(counters.last_failure));
        if let Some(starts_at) = starts_at {
            let first = self.rows_from(id, starts_at).find(|run| run.series() == Series::Timing);
            let possibly_done =
                Window::new(created_at, first.map_or(handed_until, |run| run.window_start_at));
            let has_succeeded =
                self.rows_from(id, starts_at).any(|run| run.state.ending() == Some(Ending::Succeeded));
            // The failures in a row reach back into the dropped time.
            let kind = if failed_at > succeeded_at && !has_succeeded {
                PeriodKind::PossiblyDoneAndOwed
            } else {
                PeriodKind::PossiblyDone
            };
            book(&mut coverage, possibly_done, kind, failed_at.unwrap_or(created_at));
        }
        for RowBooking { window, kind, ended_at, is_resume } in self.entries(schedule, starts_at) {
            // Feature level 5 began the window of a resume at the pause, and not at the instant before it.
            let paused = if is_resume { coverage.stretch_at(window.start.next()) } else { None };
            let paused = paused.filter(|stretch| stretch.kind == PeriodKind::Paused);
            let start =
                paused.and_then(|stretch| stretch.ending_in(window)).map_or(window.start, |it| it.start);
            // The row does not say that this time was worked.
            let before = if kind == PeriodKind::Done { PeriodKind::PossiblyDone } else { kind };
            book(&mut coverage, Window::new(start.min(window.start), window.start), before, ended_at);
            book(&mut coverage, window, kind, ended_at);
        }
        if let Some(since) = covered_until
            && !schedule.is_deleted()
        {
            // The next run was to cover this time, whatever became of its rows.
            let kept_from = self.totals.restored_until.map_or(since, |until| until.max(since));
            let not_done = Window::new(kept_from, handed_until);
            coverage.rebook(not_done, failed_at.unwrap_or(created_at), |kind| match kind {
                PeriodKind::Before | PeriodKind::PossiblyDone => Some(PeriodKind::Cancelled),
                PeriodKind::PossiblyDoneAndOwed => Some(PeriodKind::Failed),
                _known => None,
            });
        }
        for run in self.active_runs(id) {
            let mut start = run.nominal_at;
            while let Some(stretch) = coverage.stretch_at(start)
                && start > run.window_start_at
            {
                start = stretch.start;
            }
            let was_offered =
                self.covers_since_success(run) && (run.attempt.0 > 0 || self.ready().contains(&run.id));
            if was_offered || (start > run.window_start_at.max(created_at) && !self.covers_since_success(run))
            {
                coverage.own_starts.insert(run.id, start.max(run.window_start_at));
            }
        }
        for owed in coverage.stretches.iter_mut().filter(|stretch| stretch.kind.is_owed()) {
            owed.is_latest = Some(owed.booked_at) > succeeded_at;
        }
        coverage.fold(STRETCHES_MAX);
        (coverage, handed_until)
    }

    /// The bookings of the kept rows of a schedule, the strongest last.
    fn entries(&self, schedule: &Schedule, starts_at: Option<UnixMillis>) -> Vec<RowBooking> {
        let (mut entries, mut former) = (Vec::new(), Window::ALL.start);
        for run in self.rows(schedule.id) {
            let (Some(ending), Some(ended_at)) = (run.state.ending(), run.state.ended_at()) else { continue };
            let Some(kind) = kind_until_7(run, ending) else { continue };
            let mut window = self.former_window(run);
            if !run.is_remedy() && !window.is_empty() {
                // A run that was widened answers only for the time since the row before it.
                let own_start = std::mem::replace(&mut former, window.end).max(window.start);
                window.start = if kind == PeriodKind::Done { window.start } else { own_start };
            }
            // Retention keeps the last failure, and drops the repeat that mended it.
            let is_doubtful =
                run.series() == Series::Timing && starts_at.is_some_and(|at| run.nominal_at < at);
            let is_last = schedule.counters.last_success.get().is_none_or(|(_, at)| at < ended_at);
            if !is_doubtful || is_last || matches!(ending, Ending::Succeeded | Ending::Unknown(_)) {
                let is_resume = run.trigger == Trigger::Resume;
                entries.push(RowBooking { window, kind, ended_at, is_resume });
            }
        }
        entries.sort_by_key(|entry| (entry.kind == PeriodKind::Done, entry.kind.is_owed()));
        entries
    }

    /// The window of a row. Feature level 5 gave none to the rows of a backfill.
    fn former_window(&self, run: &Run) -> Window {
        let has_none = run.is_remedy() && run.window_start_at.next() == run.nominal_at;
        let timed = self.run_at(run.schedule, run.nominal_at, Series::Timing);
        if has_none { timed.unwrap_or(run).window() } else { run.window() }
    }
}
