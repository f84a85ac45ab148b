//! Windows of runs that depend on the runs before them ([`WindowPolicy::SinceSuccess`]).
//!
//! Such a window is decided when its run may first begin, because only then are the results of earlier runs known.
//!
//! - WINDOW-1: when such a run may begin for the first time, it widens its window back over the time that is not done. It stops at
//!   time that is done, held by another run, possibly done or dismissed. Remedies, and triggers that run beside others, keep
//!   their windows. A run of a chain also stops at time that its guard would not release. Under `Owes::Latest` it covers an
//!   attempt that may have done its work, because its success would dismiss that time.
//! - WINDOW-2: a success books the whole window as done. Any other ending books only the window that the run had before. A failure
//!   also books the skipped time in the rest as failed, because the next window may stop before it.
//! - WINDOW-3: the window of a run does not grow after its first offer, because executors work by the offer.

use crate::data::coverage::{PeriodKind, Window};
use crate::data::definition::{Owes, WindowPolicy};
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Run, RunState, Series, Trigger};
use crate::rules::chains::READS_PER_ROW;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Decides the windows of the runs of a schedule that have just become ready.
    pub(crate) fn widen_ready(&mut self, schedule: ScheduleId) {
        let slot = &self.state.slots[&schedule];
        let is_decided = |id: &RunId| self.state.has_decided_window(&self.state.runs[id]);
        let ready = slot.lanes().ready.clone();
        let (decided, undecided): (Vec<_>, Vec<_>) = ready.into_iter().partition(is_decided);
        decided.into_iter().for_each(|id| self.narrow_retry(id));
        for id in undecided {
            if self.state.may_widen(id) {
                self.hand_out_triggered(schedule);
                self.widen(id);
            }
        }
    }

    /// Widens the window of a run back over the time that is not done (WINDOW-1).
    pub(crate) fn widen(&mut self, id: RunId) {
        let run = &self.state.runs[&id];
        let own = match run.trigger == Trigger::Manual {
            true => self.state.hand_out(run.schedule, run.nominal_at),
            false => run.window_start_at,
        };
        let start = self.reach_back(id, own);
        self.set_window(id, start, own);
    }

    /// Decides the window of a row of a chain that was offered before an older row, which must not merge into it (WINDOW-3).
    pub(crate) fn keep_offered_window(&mut self, id: RunId) {
        let run = &self.state.runs[&id];
        if self.state.ready().contains(&id) && !self.state.has_decided_window(run) {
            let (schedule, start) = (run.schedule, run.window_start_at);
            self.state.change_coverage(schedule, |coverage| _ = coverage.own_starts.insert(id, start));
        }
    }

    /// Lets the repeat of a trigger that has a window hold its time, too.
    pub(crate) fn keep_triggered_window(&mut self, id: RunId) {
        let run = &self.state.runs[&id];
        let (window, handed_until) = (run.window(), self.state.slots[&run.schedule].schedule.handed_until);
        if !window.is_empty() && window.end > handed_until && !self.state.overlooks_gaps() {
            self.set_window(id, window.start, window.start);
        }
    }

    /// Keeps the next window out of the time of a trigger that has taken an unsent period (COVER-1).
    ///
    /// A reminder of 09:00 fails, and its trigger of 09:30 covers the time up to then. An edit adds the instant 10:00
    /// while that run is under way or UNKNOWN. The new window begins at 09:30.
    pub(crate) fn hand_out_triggered(&mut self, id: ScheduleId) {
        let schedule = &self.state.slots[&id].schedule;
        let may_have_trigger = schedule.coverage().is_some() || !self.state.unknown().is_empty();
        if !may_have_trigger {
            return;
        }
        let open = schedule.coverage().into_iter().flat_map(|coverage| coverage.own_starts.keys().copied());
        let runs = open.chain(self.state.unknown_run_ids(id).rev().take(self.state.unknown_triggers_max()));
        let windows = runs.filter_map(|run| self.state.run(run)).map(Run::window);
        if let Some(end) = windows.filter(|window| !window.is_empty()).map(|window| window.end).max()
            && end > schedule.handed_until
        {
            let start = self.state.hand_out(id, end);
            self.book(id, Window::new(start, end), PeriodKind::Missed);
        }
    }

    /// Books the time over which a run had widened as failed (WINDOW-2). A later success would dismiss it if it stayed skipped.
    pub(super) fn owe_widened(&mut self, id: ScheduleId, widened: Window) {
        let is_excused = |kind: PeriodKind| kind.is_excused() && is_left_to_the_next(kind);
        let (excused, now) = (self.state.stored_periods(id).parts(widened, is_excused), self.now);
        self.owe_downstream(id, &excused);
        self.state.change_coverage(id, |coverage| {
            let is_untried = |kind| kind == PeriodKind::Missed || is_excused(kind);
            coverage.rebook(widened, now, |kind| is_untried(kind).then_some(PeriodKind::Failed));
        });
    }

    /// Takes time that turned out to be done out of the widened windows of runs that wait.
    pub(super) fn narrow_waiting(&mut self, schedule: ScheduleId, done: Window) {
        let waiting =
            self.state.active_runs(schedule).filter(|run| matches!(run.state, RunState::Due { .. }));
        let widened =
            waiting.map(|run| (run.id, Window::new(run.window_start_at, self.state.own_start(run))));
        for (id, wider) in widened.filter(|(_, wider)| !wider.within(done).is_empty()).collect::<Vec<_>>() {
            self.set_window(id, done.end.min(wider.end), wider.end);
        }
    }

    /// Takes time out of a widened window that turned out to be done during an attempt.
    ///
    /// Under `Owes::Latest`, the run of 03:00 covers the UNKNOWN hour of 02:00, too. A person settles that as done at 03:05, and the attempt
    /// fails at 03:10. The next one covers only its own hour.
    fn narrow_retry(&mut self, id: RunId) {
        let run = &self.state.runs[&id];
        // An attempt that was handed back does not count.
        let is_first = run.attempt.0 == 0 && self.state.keeps_first_windows();
        if is_first || !self.state.covers_since_success(run) {
            return;
        }
        let Some(coverage) = self.state.slots[&run.schedule].schedule.coverage() else { return };
        let own = self.state.own_start(run);
        let mut start = own;
        while start > run.window_start_at
            && let Some(stretch) = coverage.stretch_at(start)
        {
            start = stretch.start;
        }
        if start > run.window_start_at {
            self.set_window(id, start, own);
        }
    }

    /// Fixes the window of a run, and the part of it that the run answers for (WINDOW-2, WINDOW-3).
    pub(crate) fn set_window(&mut self, id: RunId, start: UnixMillis, own: UnixMillis) {
        let run = self.state.runs.get_mut(&id).expect("callers name rows that exist");
        run.window_start_at = start;
        let schedule = run.schedule;
        self.touch_run(id);
        self.state.change_coverage(schedule, |coverage| _ = coverage.own_starts.insert(id, own));
    }

    /// The start of the time that is not done and ends at `start` (WINDOW-1). A trigger takes in the rows that wait there.
    fn reach_back(&mut self, id: RunId, mut start: UnixMillis) -> UnixMillis {
        let run = &self.state.runs[&id];
        let (schedule, is_trigger) = (run.schedule, run.trigger == Trigger::Manual);
        if !is_trigger && self.state.slots[&schedule].schedule.coverage().is_none() {
            return start;
        }
        let waits = |run: &Run| is_trigger && run.series() == Series::Timing && run.attempt.0 == 0;
        let others = self.state.active_runs(schedule).filter(|run| run.id != id && !run.window().is_empty());
        let mut others: Vec<_> = others.map(|run| (run.window(), waits(run).then_some(run.id))).collect();
        others.extend(self.state.possibly_done_windows(schedule).into_iter().map(|window| (window, None)));
        others.sort_by_key(|(window, _)| window.end);
        loop {
            let held = others.iter().rev().find(|(window, _)| window.start < start).copied();
            if let Some((window, waiting)) = held.filter(|(window, _)| window.end >= start) {
                let Some(older) = waiting else { return start };
                if window.end != start {
                    return start;
                }
                // The time over which that row has widened keeps its periods (WINDOW-2).
                let own = Window::new(self.state.own_start(&self.state.runs[&older]), window.end);
                self.merge(older, id);
                self.book(schedule, if self.state.is_before_11() { window } else { own }, PeriodKind::Missed);
                start = window.start;
                continue;
            }
            let coverage = self.state.slots[&schedule].schedule.coverage();
            let stretch = coverage.and_then(|coverage| coverage.stretch_at(start));
            let Some(stretch) = stretch.filter(|stretch| is_left_to_the_next(stretch.kind)) else {
                return start;
            };
            let wider = held.map_or(stretch.start, |(window, _)| window.end.max(stretch.start));
            self.spend(self.state.reach_of(&self.state.slots[&schedule].schedule) / READS_PER_ROW);
            if !is_trigger && !self.state.may_cover(schedule, Window::new(wider, start)) {
                return start;
            }
            start = wider;
        }
    }
}

impl State {
    pub(crate) fn has_decided_window(&self, run: &Run) -> bool {
        let coverage = self.slots[&run.schedule].schedule.coverage();
        coverage.is_some_and(|coverage| coverage.own_starts.contains_key(&run.id))
    }

    pub(crate) fn covers_since_success(&self, run: &Run) -> bool {
        let policies = &self.slots[&run.schedule].schedule.definition_of(run.generation).policies;
        policies.window == WindowPolicy::SinceSuccess
            && !run.is_remedy()
            && !run.rare.beside
            && !run.rare.is_extra
            && !run.has_own_values()
    }

    /// The windows in doubt that no run may widen over (WINDOW-1).
    fn possibly_done_windows(&self, id: ScheduleId) -> Vec<Window> {
        let schedule = &self.slots[&id].schedule;
        if schedule.definition.liveness.owes == Owes::Latest || self.is_before_11() {
            return Vec::new();
        }
        let unknown = self.unknown_runs(id).map(Run::window);
        unknown.chain(self.barred(schedule)).filter(|window| !window.is_empty()).collect()
    }

    pub(crate) fn may_widen(&self, id: RunId) -> bool {
        let run = &self.runs[&id];
        // No guard has judged an instant whose time a trigger has taken.
        let is_unjudged = run.series() == Series::Timing
            && !run.is_guarded()
            && self.slots[&run.schedule].schedule.definition.chain.is_some()
            && !self.overlooks_hidden_instants();
        // A trigger may have taken in a row that was ready beside it.
        self.covers_since_success(run) && self.ready().contains(&id) && !is_unjudged
    }
}

/// Reports whether the next run covers time of this kind. UNKNOWN time is stored as failed.
fn is_left_to_the_next(kind: PeriodKind) -> bool {
    kind.is_failed_or_missed()
        || matches!(
            kind,
            PeriodKind::Paused | PeriodKind::Frozen | PeriodKind::Cancelled | PeriodKind::Upstream
        )
}
