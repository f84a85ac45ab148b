//! The upstream instants that a retired schedule or item misses. It has no timing that could find them again.
//!
//! - OWNER-10: under `Owes::Each`, each of them is owed as its own period after the return. `mail` runs after the daily `load`,
//!   is retired on Monday noon and returns on Thursday noon. It owes three periods, and so do the schedules that it times.
//!
//! The first retired schedule of a lineage keeps the periods, and hands them down when it returns. A schedule that is deleted and
//! created again reads them from the upstream rows.

use crate::data::coverage::{PeriodKind, STRETCHES_MAX, Stretch, Window};
use crate::data::definition::{Definition, Owes};
use crate::data::ids::{Generation, ScheduleId, UnixMillis};
use crate::data::run::Series;
use crate::data::schedule::Schedule;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Keeps the period of an upstream instant for a retired schedule or item.
    pub(super) fn miss_instant(&mut self, id: ScheduleId, window: Window) {
        if !self.state.overlooks_gaps() {
            self.keep_absences(id, &[Stretch::one(window, PeriodKind::Missed, UnixMillis::default())]);
        }
    }

    /// Keeps the time of a retired schedule, or of its retired items, before a definition replaces its timing by upstream instants.
    /// It has not seen those, so a person decides about that time.
    pub(crate) fn miss_unknown_instants(&mut self, id: ScheduleId, definition: &Definition) {
        let schedule = &self.state.slots[&id].schedule;
        if schedule.definition.timing_upstream().is_some() || self.state.overlooks_gaps() {
            return;
        }
        let Some(name) = definition.timing_upstream() else { return };
        // An upstream schedule that comes or returns with the same set has had no instant in that time.
        let upstream = self.state.beside(&schedule.key, name).filter(|it| !it.is_retired());
        let until = upstream.map_or(self.now, |it| it.handed_until);
        let has_missed = |it: &&Schedule| it.retired_at().is_some_and(|at| at.max(it.handed_until) < until);
        let all = self.state.with_items(schedule).filter(has_missed);
        for (id, window) in all.map(|it| (it.id, Window::new(it.handed_until, until))).collect::<Vec<_>>() {
            let unknown = Stretch::one(window, PeriodKind::PossiblyDoneAndOwed, UnixMillis::default());
            self.keep_absences(id, &[unknown]);
        }
    }

    /// Reports whether a schedule takes its instants from upstream, and has just been created.
    pub(crate) fn is_new_link(&self, id: ScheduleId) -> bool {
        let schedule = &self.state.slots[&id].schedule;
        let is_new = schedule.created_at == self.now && schedule.generation == Generation(1);
        is_new && schedule.definition.timing_upstream().is_some() && !self.state.is_before_11()
    }

    /// Gives a new schedule and its items the upstream instants after a time. Those that have no row yet come as any other (SLIP-1).
    pub(crate) fn miss_instants_after(&mut self, id: ScheduleId, since: UnixMillis) {
        let group = &self.state.slots[&id].schedule;
        let is_back =
            |it: &&Schedule| it.item().is_none_or(|item| !self.state.is_added_at_return(group, item));
        let all: Vec<_> = self.state.with_items(group).filter(is_back).map(|it| it.id).collect();
        all.iter().for_each(|id| self.state.join_windows(*id));
        let schedule = &self.state.slots[&id].schedule;
        if !schedule.definition.keeps_owing() {
            return;
        }
        let (head, start) = (self.state.timed_by(schedule), schedule.handed_until.max(since.min(self.now)));
        let periods = self.state.instants_had(head, Window::new(start, head.handed_until.max(start)));
        // This keeps them within the limit of a retired schedule.
        self.keep_absences(id, &periods);
        let periods = self.take_absences(id);
        for id in all {
            self.state.set_watermark(id, start);
            self.take_periods(id, &periods);
        }
    }

    /// Makes the kept periods of a returned schedule or item owed. If no schedule owes each of them, they are merged into the next runs.
    pub(crate) fn owe_missed_instants(&mut self, id: ScheduleId) {
        let periods = self.take_absences(id);
        let state = &*self.state;
        let owes_each = |id: &ScheduleId| state.slots[id].schedule.definition.liveness.owes == Owes::Each;
        if periods.is_empty() || state.slots[&id].schedule.definition.timing_upstream().is_none() {
            return;
        }
        let are_owed = state.timed_alike(id).iter().any(owes_each);
        if !are_owed && state.is_before_11() {
            return;
        }
        let mut next = vec![id];
        while let Some(id) = next.pop() {
            let schedule = &self.state.slots[&id].schedule;
            if schedule.is_retired() {
                self.keep_absences(id, &periods);
            } else if !schedule.is_exhausted() && !schedule.is_deleted() {
                if are_owed {
                    self.take_periods(id, &periods);
                } else {
                    self.note_passed_over(id, &periods);
                }
                next.extend(self.state.fired_after(id));
            }
        }
    }

    /// Hands out those of some periods to a schedule that it has had no instant for.
    fn take_periods(&mut self, id: ScheduleId, periods: &[Stretch]) {
        self.hand_out_triggered(id);
        let schedule = &self.state.slots[&id].schedule;
        let later = Window::new(schedule.watermark.max(schedule.handed_until), Window::ALL.end);
        let mut periods: Vec<_> = periods.iter().filter_map(|it| it.ending_in(later)).collect();
        let Some(until) = periods.last().map(|last| last.end) else { return };
        let has_runs = !schedule.is_group() && !schedule.is_removed();
        let pause = schedule.pause.as_ref().and_then(|pause| pause.without_automatic_holds());
        self.align_first_window(id, periods[0].start);
        self.pass_over(id, until);
        periods[0].start = self.state.hand_out(id, until);
        if !has_runs {
            return;
        }
        let gap = Window::new(periods[0].start, until);
        self.book(id, gap, PeriodKind::Missed);
        self.book_absences(id, &periods);
        if let Some(pause) = pause {
            let inside = Window::of_range(pause.paused_at.next(), pause.until.unwrap_or(Window::ALL.end));
            let paused: Vec<_> =
                periods.iter().filter_map(|it| Some(it.ending_in(inside)?.window())).collect();
            self.rebook(id, &paused, |kind| (kind == PeriodKind::Missed).then_some(PeriodKind::Paused));
        }
        let owed = self.state.time_of_kind(id, &[gap], PeriodKind::Missed);
        self.owe_downstream(id, &owed);
    }
}

impl State {
    /// The end of the last upstream window, for a new schedule with a deleted namesake. The first instant aligns the window of any other.
    pub(crate) fn last_upstream_instant(&self, new: &Schedule) -> Option<UnixMillis> {
        let name = new.definition.timing_upstream().filter(|_| !self.is_before_11())?;
        self.deleted_named(&new.key).next()?;
        Some(self.timed_by(self.beside(&new.key, name)?).handed_until)
    }

    /// The periods that a schedule has had in a window, as missed ones. Time whose rows are gone is one period in doubt.
    fn instants_had(&self, schedule: &Schedule, window: Window) -> Vec<Stretch> {
        let with_rows = self.items_under(schedule).next().unwrap_or(schedule);
        let rows = self.rows_from(with_rows.id, window.start.next()).take(STRETCHES_MAX);
        let (mut periods, mut start) = (Vec::new(), window.start);
        let mut add = |end: UnixMillis, kind| {
            if start < end {
                periods.push(Stretch::one(Window::new(start, end), kind, UnixMillis::default()));
                start = end;
            }
        };
        for run in rows.filter(|run| run.series() == Series::Timing && window.has(run.nominal_at)) {
            add(run.window_start_at, PeriodKind::PossiblyDoneAndOwed);
            add(run.nominal_at, PeriodKind::Missed);
        }
        add(window.end, PeriodKind::PossiblyDoneAndOwed);
        periods
    }
}
