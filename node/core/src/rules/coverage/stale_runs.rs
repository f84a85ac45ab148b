//! Stale runs: runs that began before the upstream work for their time was done.
//!
//! Lyon's run of 18:00 is dismissed, so `close` begins at 18:05. A repeat for Lyon succeeds at 21:00. Now `close` is
//! stale. Its rerun at 21:30 clears the mark, and makes the run of `statements` stale in turn.
//!
//! Only a link that waits for a success makes runs stale, and it does so whatever the schedules owe. The windows are
//! copied from the rows. Where retention has dropped those, a schedule gets the window of the upstream work.
//!
//! - STALE-1: every run that upstream work has overtaken is stale, rerun or dismissed.
//! - STALE-2: of a run for several periods, only those are stale that needed the work, unless the newest run is enough. A period
//!   that the run may have done becomes stale when its success or a person's record says that it has.

use std::collections::BTreeSet;

use crate::data::chain::When;
use crate::data::chores::{Chore, Duty, LateWork};
use crate::data::coverage::{Coverage, PeriodKind, Stretch, Window};
use crate::data::definition::Owes;
use crate::data::feature::Feature;
use crate::data::ids::{FencingToken, RunId, ScheduleId, UnixMillis};
use crate::data::run::{Ending, Run, RunState, Series};
use crate::data::schedule::Schedule;
use crate::rules::chains::{NEAR_MAX, READS_PER_ROW};
use crate::rules::{State, Step};

/// Number of rows that one chore reads. More than a schedule keeps by default.
const READ_MAX: usize = 2048;

impl Step<'_> {
    /// Has the downstream runs marked that a success has overtaken. It is called before the window is booked.
    pub(super) fn overtake_downstream(&mut self, id: RunId) {
        if self.state.link_count() == 0 {
            return;
        }
        let run = &self.state.runs[&id];
        let named = self.state.declared(run.schedule);
        if self.state.is_named(named)
            && let Some(work) = self.state.late_work(run)
        {
            self.cause(named, Duty::DoneLate(work));
        }
    }

    /// Marks the runs of a schedule that went ahead without some work. Gives the rest if there are too many rows.
    pub(crate) fn mark_stale(&mut self, id: ScheduleId, work: LateWork) -> Option<LateWork> {
        if !self.state.can_be_stale(id) {
            return None;
        }
        let (found, rest, read) = self.state.overtaken_by(id, work);
        self.spend(read / READS_PER_ROW);
        let mark = if self.state.is_before_11() { Coverage::mark_stale } else { Coverage::mark_all_stale };
        if found != Coverage::default() {
            self.state.change_coverage(id, |coverage| {
                found.stale.into_iter().for_each(|window| mark(coverage, window));
                coverage.mark_stale_if_done(found.stale_if_done);
                coverage.stale_attempts.extend(found.stale_attempts);
            });
        }
        rest
    }

    /// Brings the marks up to date after the booking of a run. `booked` is time that the run has left undone.
    pub(super) fn update_stale_marks(&mut self, id: RunId, booked: Option<Window>) {
        let run = &self.state.runs[&id];
        let schedule = &self.state.slots[&run.schedule].schedule;
        let Some(coverage) = schedule.coverage() else { return };
        let marked = coverage.stale_attempts.get(&id).copied();
        if coverage.stale.is_empty() && coverage.stale_if_done.is_empty() && marked.is_none() {
            return;
        }
        let has_succeeded = run.state.ending() == Some(Ending::Succeeded);
        let is_stale =
            has_done_its_window(run) && run.state.lease().is_some_and(|lease| Some(lease.token) == marked);
        let is_unknown = run.state.is_unknown();
        let (window, is_record) = (run.window(), has_succeeded && run.attempt.0 == 0);
        let cleared = match has_succeeded {
            true if self.state.minds_newest_alone(schedule) => {
                Some(Window::new(Window::ALL.start, window.end))
            }
            true => Some(window),
            false => booked,
        };
        self.state.change_coverage(run.schedule, |coverage| {
            if !is_unknown {
                coverage.stale_attempts.remove(&id);
            }
            let Some(cleared) = cleared else { return };
            coverage.clear_stale(cleared);
            let late = if is_unknown { Vec::new() } else { coverage.take_stale_if_done(cleared) };
            if is_stale && late.is_empty() {
                coverage.mark_stale(window);
            } else if is_stale || is_record {
                late.into_iter().for_each(|part| coverage.mark_all_stale(part));
            }
        });
    }

    /// Clears the marks of stale and of doubled work whose nominal times lie in a window. Gives their number.
    ///
    /// Work that has both marks stays stale: the person who has undone its double has not decided about its input.
    pub(super) fn dismiss_marks(&mut self, id: ScheduleId, within: Window) -> u64 {
        let schedule = &self.state.slots[&id].schedule;
        let doubled: Vec<_> = schedule.doubled().filter(|at| within.has(*at)).collect();
        let is_dismissed = |stale: &Window| within.has(stale.end) && !doubled.contains(&stale.end);
        let stale: Vec<_> = schedule.stale_windows().iter().copied().filter(is_dismissed).collect();
        let count = doubled.len() + stale.len();
        self.take_up_periods(id, stale);
        if count > 0 {
            self.state.change_coverage(id, |coverage| {
                coverage.stale.retain(|window| !is_dismissed(window));
                coverage.doubled.retain(|at| !within.has(*at));
            });
        }
        count as u64
    }
}

impl State {
    /// A schedule that has got items keeps its former rows, but only the items can run that time again.
    pub(crate) fn can_be_stale(&self, id: ScheduleId) -> bool {
        !self.slots[&id].schedule.is_group() || self.counts_idle_items()
    }

    /// Schedules that have stale windows or doubled work, in order of creation.
    pub fn stale_schedules(&self) -> impl Iterator<Item = ScheduleId> + '_ {
        self.coverage.with_stale_runs.iter().copied()
    }

    /// The stale windows of a schedule that no rerun holds, oldest first.
    pub fn stale_left(&self, id: ScheduleId) -> impl Iterator<Item = Window> + '_ {
        let all = self.slots[&id].schedule.stale_windows().iter().copied();
        all.filter(move |window| !self.active_runs(id).any(|run| run.window().has(window.end)))
    }

    /// The chores that late work of a schedule leaves for those that need its success.
    pub(crate) fn chores_after(&self, id: ScheduleId, work: LateWork) -> Vec<Chore> {
        let mut chores = Vec::new();
        for (dependent, _) in self.links_to(id).filter(|(_, when)| *when == When::Succeeded) {
            let work = self.work_for(work, &self.slots[&id].schedule, dependent);
            chores.push(Chore { schedule: dependent.id, duty: Duty::MarkStale(work) });
        }
        chores
    }

    /// Late work as one downstream schedule sees it.
    ///
    /// Retention may have dropped the upstream rows of merged instants. A schedule that takes its instants from there still names them.
    fn work_for(&self, work: LateWork, upstream: &Schedule, downstream: &Schedule) -> LateWork {
        let follows = downstream.definition.timing_upstream().is_some_and(|name| upstream.is_called(name));
        if !follows || self.overlooks_hidden_instants() {
            return self.work_across(work, upstream, downstream);
        }
        let mut rows = self.rows_from(downstream.id, work.start_at.next()).take(NEAR_MAX);
        let first = rows.find(|run| run.series() == Series::Timing);
        LateWork { first_at: first.map_or(work.first_at, |run| run.nominal_at.min(work.first_at)), ..work }
    }

    /// The marks that some work leaves on a schedule, the rest of the work if there are too many rows, and the number of rows read.
    fn overtaken_by(&self, id: ScheduleId, work: LateWork) -> (Coverage, Option<LateWork>, usize) {
        // A redo, or a person's record of done work, may lie within the window of a later row.
        let is_record = |run: &Run| run.attempt.0 == 0 && !self.is_before_11();
        let counts = |run: &Run| work.is_needed_for(run.window()) || is_record(run);
        let is_beyond = |run: &Run| has_done_its_window(run) && !counts(run) && !run.redoes_work();
        let from = work.first_at.max(self.stale_from(id));
        let mut all = self.rows_from(id, from).take_while(|run| !is_beyond(run));
        let mut rows: Vec<_> = all.by_ref().take(READ_MAX).collect();
        let rest = all.next().map(|next| LateWork { first_at: next.nominal_at.max(from.next()), ..work });
        drop(all);
        let mut read = rows.len();
        rows.retain(|run| !run.window().is_empty() && counts(run));
        // A rerun may have succeeded while this chore waited. The last run of each moment decides.
        rows.sort_by_key(|run| (run.state.ended_at(), run.id));
        let mut found = self.overtaken_without_rows(id, work, &mut read);
        for run in rows {
            let early = run.state.lease().map(|lease| lease.token).filter(|token| *token <= work.token);
            let may_succeed = matches!(run.state, RunState::Running(_)) || run.state.is_unknown();
            match early {
                Some(token) if may_succeed => {
                    found.stale_attempts.insert(run.id, token);
                    if !self.is_before_11() {
                        found.mark_stale_if_done(vec![self.needing(run, work)]);
                    }
                }
                Some(_) if has_done_its_window(run) => found.mark_stale(self.needing(run, work)),
                // A record may confirm the work of a merged run, which is as old as that.
                None if has_done_its_window(run) && !is_record(run) => found.clear_stale(run.window()),
                Some(_) | None => {}
            }
        }
        (found, rest, read)
    }

    /// The periods of a run that needed some work (STALE-2). Its merged rows have their instants, and so has the coverage.
    ///
    /// `post` has merged 01:00 and 02:00 into 03:00, and the input of 01:00 is repaired. A rerun of 03:00 would post that hour twice.
    fn needing(&self, run: &Run, work: LateWork) -> Window {
        let (schedule, window) = (&self.slots[&run.schedule].schedule, run.window());
        if self.is_before_11() || schedule.definition.liveness.owes == Owes::Latest {
            return window;
        }
        let rows = self.rows_from(schedule.id, window.start.next()).take(READ_MAX);
        let rows =
            rows.take_while(|it| it.nominal_at < window.end).filter(|it| it.series() == Series::Timing);
        let stored = schedule.coverage().into_iter().flat_map(|it| it.stretches.iter().chain(&it.undecided));
        let periods = stored.filter(|it| it.kind.has_periods()).filter_map(|it| it.ending_in(window));
        let listed = periods.flat_map(Stretch::periods).take(READ_MAX).map(|period| period.end);
        let instants: BTreeSet<_> = rows.map(|it| it.nominal_at).chain(listed).chain([window.end]).collect();
        let start =
            instants.range(..=work.start_at).rfind(|at| **at < window.end).map_or(window.start, |at| *at);
        let later = || instants.range(start.next()..).copied();
        let unneeded =
            later().zip(later().skip(1)).find(|(end, next)| !work.is_needed_for(Window::new(*end, *next)));
        Window::new(start, unneeded.map_or(window.end, |(end, _)| end))
    }

    /// The stale marks that late upstream work causes in done periods whose rows are dropped.
    ///
    /// `close` went ahead without Lyon on 1 June, and its row is gone when Lyon makes up for that day on 1 August. The borders
    /// of done periods are not stored, so the mark gets those of Lyon's run.
    fn overtaken_without_rows(&self, id: ScheduleId, work: LateWork, read: &mut usize) -> Coverage {
        let schedule = &self.slots[&id].schedule;
        let mut found = Coverage::default();
        if self.minds_newest_alone(schedule) || schedule.is_group() {
            return found;
        }
        let window = Window::new(work.start_at, work.last_at);
        found.stale = self.periods_alone(id).parts(window, |kind| kind == PeriodKind::Done);
        schedule.stale_windows().iter().for_each(|marked| found.clear_stale(*marked));
        for (place, run) in self.rows_from(id, window.start.next()).enumerate() {
            *read += 1;
            if place == READ_MAX {
                // Retention drops the oldest rows first.
                found.clear_stale(Window::new(run.window_start_at, window.end));
                break;
            }
            if has_done_its_window(run) {
                found.clear_stale(run.window());
            }
            if found.stale.is_empty() {
                break;
            }
        }
        found.stale.retain(|part| part.end >= work.first_at);
        found
    }

    /// The windows of a schedule that will be stale once an upstream schedule or item has run a window again.
    pub(crate) fn overtaken_by_rerun(
        &self,
        schedule: &Schedule,
        (upstream, window): (ScheduleId, Window),
    ) -> Vec<Window> {
        let named = self.declared(upstream);
        let link =
            self.named_by(schedule).find(|(other, when)| other.id == named && *when == When::Succeeded);
        let Some(((other, _), upstream)) = link.zip(self.schedule(upstream)) else { return Vec::new() };
        let work = self.work_for(self.work_of(upstream, window, None), other, schedule);
        self.overtaken_by(schedule.id, work).0.stale
    }

    /// The work of a run that has succeeded. `None` for the first run of its time, which downstream runs have waited for.
    fn late_work(&self, run: &Run) -> Option<LateWork> {
        let schedule = &self.slots[&run.schedule].schedule;
        let window = run.window();
        let mut stored = schedule.coverage().into_iter().flat_map(|coverage| &coverage.stretches);
        let made_up = stored.find_map(|stretch| stretch.cut(window).next()).map(|stretch| stretch.first);
        // A lost attempt has succeeded after its rerun (VERDICT-1).
        let is_doubled = || schedule.doubled().any(|at| at == run.nominal_at) && !self.is_before_11();
        let is_first = !run.is_remedy() && made_up.is_none() && !is_doubled();
        if window.is_empty() || is_first || self.confirms_merged_runs(run) {
            return None;
        }
        let work = self.work_of(schedule, window, made_up);
        if run.is_remedy() || !self.was_done_on_time(run) {
            return Some(work);
        }
        // A settled run that has grown over earlier periods did those late, but no later than its attempt.
        let is_by_policy = run.merged_count > 0 && self.split_off_merged(run).0.is_empty();
        let has_grown = made_up < Some(window.end) && !is_by_policy && !self.overlooks_gaps();
        if has_grown { Some(LateWork { token: run.state.lease()?.token, ..work }) } else { None }
    }

    /// The work of a window. `made_up` is the first of its instants that was not done before.
    fn work_of(&self, schedule: &Schedule, window: Window, made_up: Option<UnixMillis>) -> LateWork {
        let row_after = |at: UnixMillis| {
            self.rows_from(schedule.id, at.next()).take(NEAR_MAX).find(|row| !row.window().is_empty())
        };
        let first_row = row_after(window.start).map(|row| row.nominal_at);
        // The later runs downstream have read the other items.
        let has_left = schedule.item().is_some() && schedule.is_retired() && !self.counts_idle_items();
        let next_at = match row_after(window.end) {
            Some(next) if next.window_start_at <= window.end && next.merged_count == 0 => next.nominal_at,
            None if schedule.handed_until <= window.end && !has_left => Window::ALL.end,
            // The ledger has dropped the row of the next instant: 16:00 and 17:00 were merged into 18:00, which alone is left.
            Some(_) | None => window.end.next(),
        };
        LateWork {
            start_at: window.start,
            first_at: made_up.into_iter().chain(first_row).fold(window.end, UnixMillis::min),
            last_at: window.end,
            next_at,
            token: FencingToken(self.totals.next_token),
        }
    }

    /// Marks the done time of some windows as stale.
    pub(crate) fn mark_windows_stale(&mut self, id: ScheduleId, windows: impl IntoIterator<Item = Window>) {
        self.change_coverage(id, |coverage| {
            windows.into_iter().for_each(|window| coverage.mark_stale(window))
        });
    }

    /// Takes the marks from time that has turned out not to be done. No rerun of stale work could clear them.
    pub(crate) fn clear_stale_windows(&mut self, id: ScheduleId, windows: &[Window]) {
        if !self.overlooks_gaps() {
            self.change_coverage(id, |coverage| windows.iter().for_each(|it| coverage.clear_stale(*it)));
        }
    }

    /// Reports whether a person has settled a run as done. That says nothing of downstream runs which began too early.
    fn was_done_on_time(&self, run: &Run) -> bool {
        self.has(Feature::StaleByPeriod) && run.rare.resolution.is_some()
    }
}

impl LateWork {
    /// Reports whether a window from its first instant on needed it.
    ///
    /// The hourly work of 15:00 is needed by the daily run of the next 02:30, whose window has it. The daily work of 00:00
    /// is needed by the hourly runs from 00:00 to 23:00.
    fn is_needed_for(&self, window: Window) -> bool {
        window.start < self.last_at || window.end < self.next_at
    }
}

fn has_done_its_window(run: &Run) -> bool {
    run.state.ending() == Some(Ending::Succeeded) && !run.window().is_empty()
}
