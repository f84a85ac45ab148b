//! Owed time goes downstream: a period that was skipped for an excuse upstream is owed once that excuse is gone.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::iter::empty;

use crate::data::chain::{Link, Ruling, When};
use crate::data::chores::Duty;
use crate::data::coverage::{PeriodKind, Periods, Stretch, Window, cut_out, replace_stretches};
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::repair::joined;
use crate::data::run::{Reason, Run, RunEvent, Series};
use crate::data::schedule::Schedule;
use crate::rules::chains::chores::READS_PER_ROW;
use crate::rules::chains::guard::{NEAR_MAX, input_of};
use crate::rules::{State, Step};

/// Number of upstream coverages that one chore reads for excuses. Further periods become owed, and the guard skips their runs.
const EXCUSES_READ_MAX: usize = 1024;

impl Step<'_> {
    /// Marks periods as owed that were skipped because of a schedule, when that schedule does the work of their time after all.
    /// It is called before the window is booked.
    pub(crate) fn owe_skipped(&mut self, id: ScheduleId, done: Window) {
        let schedule = &self.state.slots[&id].schedule;
        let stored = schedule.coverage().into_iter().flat_map(|coverage| &coverage.stretches);
        let mut made_up: Vec<_> = stored.map(|stretch| stretch.window().within(done)).collect();
        if schedule.item().is_some() && schedule.is_retired() && !self.state.counts_idle_items() {
            // Nothing has waited for the time since its retirement.
            made_up = vec![done];
        } else if schedule.item().is_some() {
            // `close` is skipped on 31 May, when all items are paused. An item of 15 June may still backfill May.
            made_up.push(Window::new(done.start, schedule.first_window_at).within(done));
        } else if schedule.coverage().is_none() {
            return;
        }
        made_up.retain(|window| !window.is_empty());
        let id = self.state.declared(id);

        if self.state.is_named(id) {
            made_up.into_iter().for_each(|window| self.cause(id, Duty::Done(window)));
        }
    }

    /// Marks the periods as owed that a schedule has skipped because another one was excused for these windows.
    pub(super) fn owe(&mut self, id: ScheduleId, made_up: &[Window]) {
        let schedule = &self.state.slots[&id].schedule;
        let periods = match schedule.coverage() {
            // A run may hold a skipped period now, and end without doing its work.
            Some(stored) => Periods::of(schedule, (stored, schedule.handed_until), empty(), empty()),
            None => self.state.periods_alone(id),
        };
        let touched = made_up.iter().flat_map(|window| {
            let end = periods.period_at(window.end).map_or(window.end, |(period, _)| period.end);
            periods.ending_in(Window::new(window.start, end))
        });
        let skipped = touched.filter(|span| span.kind == PeriodKind::Upstream);
        let mut reads = 0;
        let skipped = self.state.without_other_excuses(id, &periods, skipped, &mut reads);
        self.spend(reads / READS_PER_ROW);
        if !skipped.is_empty() {
            self.rebook(id, &skipped, |_| Some(PeriodKind::Missed));
            self.note_missed(id, &skipped);
            self.owe_downstream(id, &skipped);
        }
        self.owe_skipped_before_restore(id, made_up);
    }

    /// A restore has made all skipped time possibly done, whatever its excuse was. So a person must decide about it.
    fn owe_skipped_before_restore(&mut self, id: ScheduleId, made_up: &[Window]) {
        let Some(until) = self.state.totals.restored_until else { return };
        if self.state.overlooks_gaps() {
            return;
        }
        let periods = self.state.periods_alone(id);
        let before = made_up.iter().map(|it| it.within(Window::new(Window::ALL.start, until)));
        // A period that is owed for a rerun of its own may still be the excuse of the next schedule.
        let passes_owed = !self.state.is_before_11();
        let is_skipped = |kind| {
            kind == PeriodKind::PossiblyDone || (passes_owed && kind == PeriodKind::PossiblyDoneAndOwed)
        };
        let skipped = before.flat_map(|it| periods.parts(it, is_skipped));
        let mut reads = 0;
        let skipped = self.state.without_restored_excuses(id, joined(skipped), &mut reads);
        self.spend(reads / READS_PER_ROW);
        if !skipped.is_empty() {
            self.rebook(id, &skipped, |_| Some(PeriodKind::PossiblyDoneAndOwed));
            self.owe_downstream(id, &skipped);
        }
    }

    /// Ends a run that a link has excused. Those of its periods that have no instant of that upstream schedule are owed.
    ///
    /// The hourly `report` waits for the daily `import` of 18:00, and its rows up to 22:00 merge. A dismissal of the import excuses
    /// only the hour of 18:00. Alone, the other hours would have run.
    pub(super) fn end_excused(&mut self, run: RunId, upstream: ScheduleId) {
        let id = self.state.runs[&run].schedule;
        let (unexcused, reads) = self.state.without_instant_of(upstream, &self.state.runs[&run]);
        self.spend(reads / READS_PER_ROW);
        self.end_waiting(run, &RunEvent::Skip(Reason::AfterExcused));
        if !unexcused.is_empty() {
            self.book_periods(id, &unexcused);
            let windows = joined(unexcused.iter().map(Stretch::window));
            self.note_missed(id, &windows);
            self.owe_downstream(id, &windows);
        }
    }

    /// Passes on that excused time of a schedule has become owed.
    ///
    /// `extract` is paused at 02:00, so `load` and then `publish` are skipped. A resume at 08:00 makes up for the pause.
    /// From then on both owe 02:00, and a repair of `publish` waits for `load`.
    pub(crate) fn owe_downstream(&mut self, id: ScheduleId, owed: &[Window]) {
        if owed.is_empty() {
            return;
        }
        let id = self.state.declared(id);
        if self.state.is_named(id) {
            owed.iter().for_each(|window| self.cause(id, Duty::Done(*window)));
            self.cause(id, Duty::Wake);
        }
    }
}

impl State {
    /// The time of the upstream pauses of a schedule that a resume or an answer may still make owed.
    pub fn open_pauses_above(&self, schedule: &Schedule) -> Vec<Window> {
        let (mut seen, mut next, mut open) = (BTreeSet::new(), vec![schedule], Vec::new());
        while let Some(below) = next.pop() {
            for (upstream, _) in self.named_by(below).filter(|(it, _)| seen.insert(it.id)) {
                for it in self.with_items(upstream) {
                    open.extend(it.pause.iter().map(|pause| pause.own_time()));
                    open.extend(it.undecided().iter().map(Stretch::window));
                }
                next.push(upstream);
            }
        }
        joined(open)
    }

    /// The periods of a run in which an upstream schedule has no instant, if it has one in another. Also the number of instants read.
    fn without_instant_of(&self, upstream: ScheduleId, run: &Run) -> (Vec<Stretch>, usize) {
        let schedule = &self.slots[&run.schedule].schedule;
        let own = Window::new(self.own_start(run), run.nominal_at);
        // Nothing is noted for the link that gives the schedule its instants.
        let Some(awaited) = schedule.awaited(run.id, upstream).filter(|at| own.has(*at)) else {
            return (Vec::new(), 0);
        };
        if !run.is_guarded() || schedule.is_deleted() || self.is_before_11() {
            return (Vec::new(), 0);
        }
        let upstream = &self.slots[&upstream].schedule;
        let oldest = self.items_under(upstream).min_by_key(|item| (item.is_retired(), item.id));
        let theirs = self.stored_periods(oldest.unwrap_or(upstream).id);
        let theirs = theirs.ending_in(own).filter(|span| span.kind.has_periods()).flat_map(Stretch::periods);
        let (mut periods, mut reads) = (self.periods_of_open(run, own), 0);
        for at in theirs.map(|period| period.end).take(EXCUSES_READ_MAX).chain([awaited]) {
            reads += 1;
            let found = periods.get(periods.partition_point(|span| span.end < at));
            let later = found.and_then(|span| span.ending_in(Window::of_range(at, Window::ALL.end)));
            if let Some(period) = later.and_then(|span| span.periods().next()).filter(|it| it.has(at)) {
                replace_stretches(&mut periods, period, |_| Vec::new());
            }
        }
        (periods, reads)
    }

    /// The periods that an open run is to do in its `own` window. Its merged rows have their instants, and so has the coverage.
    fn periods_of_open(&self, run: &Run, own: Window) -> Vec<Stretch> {
        let mut periods = Vec::new();
        let mut add = |span: Stretch| replace_stretches(&mut periods, span.window(), |_| vec![span]);
        if !run.is_remedy() {
            let rows =
                self.rows_before(run.schedule, (run.nominal_at, Series::Timing)).take(EXCUSES_READ_MAX);
            let merged = rows.filter(|it| it.series() == Series::Timing).map(|it| it.nominal_at);
            for end in [own.end].into_iter().chain(merged).take_while(|end| own.has(*end)) {
                add(Stretch::one(Window::new(own.start, end), PeriodKind::Missed, UnixMillis::default()));
            }
            let listed = self.slots[&run.schedule].schedule.undecided().iter();
            listed.filter(|it| it.kind.has_periods()).flat_map(|it| it.cut(own)).for_each(&mut add);
        }
        self.stored_periods(run.schedule).spans(own).filter(|it| it.kind.is_failed_or_missed()).for_each(add);
        periods
    }

    /// The time among some skipped periods of a schedule that no link excuses any more.
    ///
    /// `close` runs after `post` and `rates`. At 18:00 `post` fails and `rates` is paused, so `close` is skipped. The
    /// repair of `post` leaves it excused, because `rates` still is.
    fn without_other_excuses(
        &self,
        id: ScheduleId,
        periods: &Periods,
        skipped: impl Iterator<Item = Stretch>,
        reads: &mut usize,
    ) -> Vec<Window> {
        let schedule = &self.slots[&id].schedule;
        let has_same_periods =
            schedule.definition.links().len() == 1 && schedule.definition.timing_upstream().is_some();
        if has_same_periods {
            return skipped.map(|span| span.window()).collect();
        }
        let mut owed = Vec::new();
        for span in skipped {
            for period in span.periods() {
                if *reads >= EXCUSES_READ_MAX {
                    owed.push(Window::new(period.start, span.end));
                    break;
                }
                if !self
                    .named_by(schedule)
                    .any(|(upstream, when)| self.excuses(upstream, when, period, reads))
                {
                    owed.push(period);
                }
            }
        }
        // One run for 18:00 and 19:00 was skipped because the daily work of 18:00 was excused. Both hours are owed again.
        let end = owed.last().map_or(Window::ALL.end, |last| last.end);
        let later = periods
            .spans(Window::new(end, Window::ALL.end))
            .take_while(|span| span.kind == PeriodKind::Upstream);
        for period in later.flat_map(Stretch::periods) {
            if *reads >= EXCUSES_READ_MAX
                || self.named_by(schedule).any(|(upstream, when)| self.excuses(upstream, when, period, reads))
            {
                break;
            }
            if self.named_by(schedule).all(|(upstream, _)| {
                self.newest_instant(upstream, period.end, &OnceCell::new()) > period.start
            }) {
                break;
            }
            owed.push(period);
        }
        joined(owed)
    }

    /// The parts of some time that no link has excused before a restore. Only the rows know its periods, and a period without one is owed.
    ///
    /// The pause of `rates` is possibly done now, which would release a backfill of `close` without that input.
    fn without_restored_excuses(
        &self,
        id: ScheduleId,
        mut time: Vec<Window>,
        reads: &mut usize,
    ) -> Vec<Window> {
        let schedule = &self.slots[&id].schedule;
        let (Some(first), Some(last)) = (time.first(), time.last()) else { return time };
        let all = Window::new(first.start, last.end);
        let rows =
            self.rows_from(id, all.start.next()).take(NEAR_MAX).take_while(|it| it.nominal_at <= all.end);
        for period in rows.filter(|run| run.reason() == Some(Reason::AfterExcused)).map(Run::window) {
            let was_excused = |it: &Schedule, newest| {
                let periods = self.periods_alone(it.id);
                let mut kinds = periods.spans(input_of(period, newest)).map(|span| span.kind);
                period.has(newest)
                    && periods.state_at(newest) == Some(PeriodKind::PossiblyDone)
                    && kinds.all(|kind| kind == PeriodKind::PossiblyDone || kind.is_excused())
            };
            let mut inputs = self.named_by(schedule).filter(|(_, when)| *when != When::Failed);
            if *reads < EXCUSES_READ_MAX
                && !period.is_empty()
                && inputs.any(|(upstream, _)| self.lacks_all_work(upstream, period, reads, was_excused))
            {
                cut_out(&mut time, period);
            }
        }
        time
    }

    /// Reports whether a link skips a period because all upstream work for it is excused.
    fn excuses(&self, upstream: &Schedule, when: When, period: Window, reads: &mut usize) -> bool {
        self.lacks_all_work(upstream, period, reads, |it, newest| {
            when.rule(&self.periods_alone(it.id), period, newest, false) == Ruling::Excused
        })
    }

    /// Reports whether an upstream schedule, or each of its items, lacks its work for a period. `lacks` gets its newest instant, too.
    fn lacks_all_work(
        &self,
        upstream: &Schedule,
        period: Window,
        reads: &mut usize,
        lacks: impl Fn(&Schedule, UnixMillis) -> bool,
    ) -> bool {
        *reads += 1 + self.item_count_of(upstream) + self.removed_items_of(&upstream.key).count();
        let newest = self.newest_instant(upstream, period.end, &OnceCell::new());
        let is_excused = |it: &Schedule| lacks(it, newest);
        let mut items = self
            .items_for(upstream, input_of(period, newest))
            .filter(|item| item.created_at < newest)
            .peekable();
        if self.is_released_by_former_items(upstream, Window::new(period.start, newest)) {
            return false;
        }
        if items.peek().is_some() {
            return items.all(is_excused);
        }
        let has_lost_its_items = upstream.is_group() && newest > upstream.created_at.max(period.start);
        has_lost_its_items || is_excused(upstream)
    }

    /// The dependents of a schedule that do not wait for its failure.
    pub(crate) fn needing_work_of(&self, id: ScheduleId) -> impl Iterator<Item = &Schedule> {
        let needs_it = move |link: &Link| {
            link.when != When::Failed && self.slots[&id].schedule.is_called(&link.schedule)
        };
        self.dependents(id).filter(move |dependent| dependent.definition.links().iter().any(needs_it))
    }
}
