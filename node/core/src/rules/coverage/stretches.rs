//! The stored coverage of schedules: its one way to change, its limits and its indexes.

use crate::data::coverage::{Coverage, PeriodKind, STRETCHES_MAX, Stretch, Window, replace_stretches};
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::Run;
use crate::data::schedule::Schedule;
use crate::data::stored::BlockId;
use crate::rules::{State, Step};

const STRETCHES_SCARCE: usize = 16;

/// Number of stretches in all coverage, from which on a coverage that changes keeps [`STRETCHES_SCARCE`]: 40 MB.
/// That holds only in namespaces that have more than an equal share of them.
const STRETCHES_IN_ALL_MAX: usize = 1_000_000;

impl Step<'_> {
    /// Books a window outside the end of a run.
    pub(crate) fn book(&mut self, schedule: ScheduleId, window: Window, kind: PeriodKind) {
        let (first_window_at, now) = (self.state.slots[&schedule].schedule.first_window_at, self.now);
        self.state.change_coverage(schedule, |coverage| coverage.book(first_window_at, window, kind, now));
    }

    /// Books some periods as their kinds say, inside time that is stored as not done.
    pub(crate) fn book_periods(&mut self, schedule: ScheduleId, periods: &[Stretch]) {
        let now = self.now;
        self.state.change_coverage(schedule, |coverage| {
            for it in periods {
                replace_stretches(&mut coverage.stretches, it.window(), |_| vec![it.as_kind(it.kind, now)]);
            }
        });
    }

    /// Gives some stored periods of a schedule another kind.
    pub(crate) fn rebook(
        &mut self,
        schedule: ScheduleId,
        windows: &[Window],
        to: impl Fn(PeriodKind) -> Option<PeriodKind>,
    ) {
        let now = self.now;
        if self.state.slots[&schedule].schedule.coverage().is_some() {
            self.state.change_coverage(schedule, |coverage| {
                windows.iter().for_each(|window| coverage.rebook(*window, now, &to));
            });
        }
    }
}

impl State {
    /// Hands out the time up to an instant, and gives the start of that window.
    pub(crate) fn hand_out(&mut self, id: ScheduleId, until: UnixMillis) -> UnixMillis {
        self.touch(BlockId::of_schedule(id));
        self.slot_mut(id).schedule.hand_out(until)
    }

    /// Sets the start of the first window of a schedule. The caller marks its block.
    pub(crate) fn start_first_window(&mut self, id: ScheduleId, start: UnixMillis) {
        self.slot_mut(id).schedule.handed_until = start;
    }

    /// Lets the first window of a new schedule begin at the due time before it.
    ///
    /// A daily export that is created at 14:00 covers the whole day. It leaves out the time that a deleted namesake has had, and
    /// the time for which an upstream schedule has no input.
    pub(crate) fn begin_with_whole_period(&self, new: &mut Schedule, previous: UnixMillis) {
        let namesake = self.deleted_named(&new.key).next().map(|it| it.handed_until);
        let upstream = new.definition.links().iter().map(|link| {
            self.beside(&new.key, &link.schedule).map_or(new.created_at, |it| it.first_window_at)
        });
        let start = upstream.chain(namesake).fold(previous.max(Window::ALL.start.next()), Ord::max);
        new.first_window_at = start.min(new.created_at);
        new.handed_until = new.first_window_at;
    }

    /// Lets the first window of a new schedule begin where the last one of its deleted namesake has ended.
    pub(crate) fn join_windows(&mut self, id: ScheduleId) {
        let new = &self.slots[&id].schedule;
        let end = self.deleted_named(&new.key).next().map(|it| it.handed_until.min(new.created_at));
        let start = end.unwrap_or(new.first_window_at);
        let new = &mut self.slot_mut(id).schedule;
        (new.first_window_at, new.handed_until) = (start, start);
    }

    /// Lets an item go on with the windows of its group. The caller marks its block.
    pub(crate) fn take_over_windows(&mut self, item: ScheduleId, group: &Schedule) {
        let item = &mut self.slot_mut(item).schedule;
        (item.first_window_at, item.handed_until) = (group.first_window_at, group.handed_until);
    }

    /// The start of the part of its window that a run answers for if it does not succeed.
    pub(crate) fn own_start(&self, run: &Run) -> UnixMillis {
        let coverage = self.slots[&run.schedule].schedule.coverage();
        coverage.and_then(|coverage| coverage.own_starts.get(&run.id).copied()).unwrap_or(run.window_start_at)
    }

    /// Changes the coverage of a schedule, and keeps it within its limit (COVER-4).
    pub(crate) fn change_coverage(&mut self, id: ScheduleId, change: impl FnOnce(&mut Coverage)) {
        let max = self.stretches_max(&self.slots[&id].schedule.key.namespace, STRETCHES_IN_ALL_MAX);
        self.touch(BlockId::of_schedule(id));
        let mut former = 0;
        self.slot_mut(id).schedule.change_coverage(|coverage| {
            former = coverage.stretch_count();
            change(coverage);
            coverage.fold(max);
            coverage.fold_stale();
            coverage.fold_doubts(max);
            coverage.trim_restored(max);
            coverage.fold_undecided(max);
        });
        self.coverage.stretch_count -= former;
        self.coverage
            .stretches_by_namespace
            .take_away(&self.slots[&id].schedule.key.namespace, former as u64);
        self.watch_coverage(id);
    }

    /// Number of stretches that a coverage of a namespace may keep.
    fn stretches_max(&self, namespace: &str, in_all_max: usize) -> usize {
        let counts = &self.coverage.stretches_by_namespace;
        let is_above_share = || counts.get(namespace) * counts.iter().len() as u64 > in_all_max as u64;
        if self.coverage.stretch_count > in_all_max && is_above_share() {
            STRETCHES_SCARCE
        } else {
            STRETCHES_MAX
        }
    }

    /// The bytes of the stretches in all coverage.
    pub(crate) fn stretches_bytes(&self) -> u64 {
        (self.coverage.stretch_count * size_of::<Stretch>()) as u64
    }

    /// Schedules that may have owed periods, in order of creation. No other schedule has any.
    pub fn unwell(&self) -> impl Iterator<Item = ScheduleId> + '_ {
        self.coverage.owing.iter().copied()
    }

    /// Reports whether the stored coverage of a schedule has owed time. A run may hold that time.
    pub fn has_owed_time(&self, id: ScheduleId) -> bool {
        self.coverage.owing.contains(&id)
    }

    /// Counts the stretches of a coverage, and notes whether it has owed time.
    pub(crate) fn watch_coverage(&mut self, id: ScheduleId) {
        let schedule = &self.slots[&id].schedule;
        let coverage = schedule.coverage();
        let stretches = coverage.map_or(0, Coverage::stretch_count);
        self.coverage.stretch_count += stretches;
        self.coverage.stretches_by_namespace.add(&schedule.key.namespace, stretches as u64);
        if coverage.is_some_and(Coverage::has_owed_time) {
            self.coverage.owing.insert(id);
        } else {
            self.coverage.owing.remove(&id);
        }
        if !schedule.has_marks() {
            self.coverage.with_stale_runs.remove(&id);
        } else {
            self.coverage.with_stale_runs.insert(id);
        }
    }

    /// Replaces the coverage of a schedule.
    pub(crate) fn set_coverage(&mut self, id: ScheduleId, new: Coverage) {
        self.change_coverage(id, |coverage| *coverage = new);
    }

    /// Notes that newer work has come after all owed periods of a schedule.
    pub(crate) fn supersede_owed(&mut self, id: ScheduleId) {
        let is_asked_about = self.asks_about(id);
        self.change_coverage(id, |coverage| coverage.overtake(Window::ALL.end, is_asked_about));
    }

    /// Notes the upstream instants that runs of a schedule wait for, and forgets the outdated notes.
    pub(crate) fn await_instants(
        &mut self,
        id: ScheduleId,
        instants: Vec<((RunId, ScheduleId), UnixMillis)>,
        outdated: &[(RunId, ScheduleId)],
    ) {
        self.change_coverage(id, |coverage| {
            outdated.iter().for_each(|note| _ = coverage.awaited.remove(note));
            coverage.awaited.extend(instants);
        });
    }

    /// Forgets the upstream instants that a run waits for, except those of some schedules.
    pub(crate) fn await_only(&mut self, run: RunId, kept: &[ScheduleId]) {
        self.change_coverage(self.runs[&run].schedule, |coverage| {
            coverage.awaited.retain(|(of, other), _| *of != run || kept.contains(other));
        });
    }

    /// Keeps a run from answering for the time over which the row that merges into it has widened (WINDOW-2).
    pub(crate) fn pass_own_start_on(&mut self, older: RunId, newer: RunId) {
        let older = &self.runs[&older];
        let own_start = self.own_start(older);
        if own_start != older.window_start_at {
            self.change_coverage(older.schedule, |coverage| {
                _ = coverage.own_starts.entry(newer).or_insert(own_start)
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stretches_of_one_namespace_fold_no_coverage_of_another() {
        let mut state = State::default();
        state.coverage.stretch_count = 1001;
        state.coverage.stretches_by_namespace.add("busy", 960);
        state.coverage.stretches_by_namespace.add("calm", 41);
        let kept = |in_all_max| ["busy", "calm"].map(|namespace| state.stretches_max(namespace, in_all_max));
        assert_eq!(kept(1000), [STRETCHES_SCARCE, STRETCHES_MAX]);
        assert_eq!(kept(1001), [STRETCHES_MAX; 2]);
    }
}
