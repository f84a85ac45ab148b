//! Records the runs that succeed after their deadline.
//!
//! - Upholds DONE-3: the record has the deadline itself, and belongs to the schedule.

use std::sync::Arc;

use crate::data::deadline::LateEnd;
use crate::data::feature::Feature;
use crate::data::ids::{Revision, RunId, ScheduleId, UnixMillis};
use crate::data::run::{Ending, Run, RunState};
use crate::data::schedule::Schedule;
use crate::rules::firing::first_instant;
use crate::rules::{State, Step};

/// Late ends that a schedule keeps: a quarter of a year in which a daily schedule is always late.
const KEPT_MAX: usize = 100;

/// Number of late ends in the cluster (20 MB) from which on a schedule with [`KEPT_SCARCE`] gets no more room.
const IN_ALL_MAX: usize = 200_000;
const KEPT_SCARCE: usize = 4;

impl Step<'_> {
    /// Records a success after the deadline. Call it before the window is booked, and mark the block of the schedule.
    pub(super) fn note_late_end(&mut self, id: RunId) {
        if !self.state.has(Feature::LateEnds) {
            return;
        }
        let run = &self.state.runs[&id];
        let schedule = &self.state.slots[&run.schedule].schedule;
        let Some(within) = schedule.done_within() else { return };
        let RunState::Ended { ending: Ending::Succeeded, at: ended_at, .. } = run.state else { return };
        // A verdict does not say when the work ended, and a run with its own values covers no period.
        if run.rare.resolution.is_some() || run.has_own_values() {
            return;
        }
        let Some(instant) = self.state.oldest_work(schedule, run) else { return };
        let due_at = instant.plus(within);
        if ended_at <= due_at || schedule.created_at >= due_at {
            return;
        }
        let end = LateEnd { run: id, instant, due_at, ended_at, revision: self.revision() };
        let schedule = schedule.id;
        self.state.keep_late_end(schedule, end);
    }
}

impl State {
    /// The late ends that were reported after a log index, in order of the log.
    pub fn late_ends_after(&self, revision: Revision) -> impl Iterator<Item = (&Schedule, &LateEnd)> {
        let from = (revision.next(), ScheduleId(0), RunId(0));
        self.attempts.late_ends.range(from..).filter_map(|(_, id, run)| {
            let schedule = self.schedule(*id)?;
            Some((schedule, schedule.late_end_of(*run)?))
        })
    }

    /// The oldest instant whose work was missing until a run succeeded.
    ///
    /// The run of 03:00 is due at 06:00 and fails. Its repair ends at 08:00, two hours late. If it had succeeded, or
    /// fallen into a pause, a repeat at 08:00 would have no such instant.
    fn oldest_work(&self, schedule: &Schedule, run: &Run) -> Option<UnixMillis> {
        if run.window().is_empty() {
            return None;
        }
        let stretches = schedule.coverage().into_iter().flat_map(|coverage| &coverage.stretches);
        let mut not_done = stretches.filter(|stretch| stretch.kind.is_failed_or_missed());
        let owed = not_done.find_map(|stretch| Some(stretch.ending_in(run.window())?.periods().next()?.end));
        let own = if run.is_remedy() { None } else { first_instant(self, run, &mut 0) };
        owed.into_iter().chain(own).min()
    }

    fn keep_late_end(&mut self, id: ScheduleId, end: LateEnd) {
        let max = if self.attempts.late_ends.len() < IN_ALL_MAX { KEPT_MAX } else { KEPT_SCARCE };
        let mut dropped = None;
        self.slot_mut(id).schedule.change_rare(|rare| {
            let all = Arc::make_mut(rare.late_ends.get_or_insert_default());
            if all.kept.len() >= max {
                dropped = Some(all.kept.remove(0));
            }
            all.kept.push(end);
            all.count += 1;
        });
        if let Some(dropped) = dropped {
            self.attempts.late_ends.remove(&(dropped.revision, id, dropped.run));
        }
        self.attempts.late_ends.insert((end.revision, id, end.run));
    }

    pub(crate) fn watch_late_ends(&mut self, schedule: &Schedule) {
        self.attempts
            .late_ends
            .extend(schedule.late_ends().iter().map(|end| (end.revision, schedule.id, end.run)));
    }

    pub(crate) fn unwatch_late_ends(&mut self, id: ScheduleId) {
        for end in self.slots[&id].schedule.late_ends() {
            self.attempts.late_ends.remove(&(end.revision, id, end.run));
        }
    }
}
