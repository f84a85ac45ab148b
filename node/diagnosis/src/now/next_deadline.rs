//! The next deadline of a schedule, and the way to meet it.
//!
//! `load` failed at 02:20 and usually takes 70 minutes. `publish` waits for it, takes 30 minutes and is due at 06:00.
//! If `load` is repaired at once, `publish` ends at 04:00. The repair must begin by 04:20.

use std::collections::BTreeMap;

use belfry_core::command::Freeze;
use belfry_core::{RunId, Schedule, ScheduleId, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::next_deadline::Stage;

use super::lateness::{JUDGED_MAX, OpenWork, Phase, deadline_of, deadline_of_instant};
use crate::{names, wire};

/// A deadline that has not passed. Earlier ones sort first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct NextDeadline {
    /// The time by which the work must be done.
    pub due_at: UnixMillis,
    /// The schedule or the item.
    pub schedule: ScheduleId,
    /// The instant of the work.
    pub instant: UnixMillis,
    /// Its open run. `None` if the instant has no row yet.
    pub run: Option<RunId>,
}

impl NextDeadline {
    /// Finds the earliest deadline of the open runs, or else that of the next instant. `None` for a group: ask for its items.
    pub fn of(
        state: &State,
        schedule: &Schedule,
        (now, freeze): (UnixMillis, Freeze),
        looked_at: &mut usize,
    ) -> Option<Self> {
        if schedule.done_within().is_none() || schedule.is_group() {
            return None;
        }
        let open = state.active_runs(schedule.id).take(JUDGED_MAX).filter_map(|run| {
            let due_at = deadline_of(state, schedule, run, (now, freeze), looked_at)?;
            Some(Self { due_at, schedule: schedule.id, instant: run.nominal_at, run: Some(run.id) })
        });
        if let Some(earliest) = open.filter(|it| it.due_at >= now).min() {
            return Some(earliest);
        }
        let instant = state.next_instant(schedule)?;
        let due_at = deadline_of_instant(schedule, instant)?;
        (due_at >= now).then_some(Self { due_at, schedule: schedule.id, instant, run: None })
    }

    /// Computes the expected end from the upstream work. `state` must be the one that was passed to [`Self::of`].
    pub fn forecast(self, state: &State, now: UnixMillis) -> Option<pb::NextDeadline> {
        let schedule = state.schedule(state.declared(self.schedule))?;
        let run = self.run.and_then(|id| state.run(id));
        let mut work = OpenWork::of(state, schedule, self.instant, run, now).unwrap_or_default();
        let mut blockers = BTreeMap::new();
        unblock(&mut work, self.due_at, now, &mut blockers);
        let end = work.known_end(now);
        let is_in_time = end.is_some_and(|end| end <= self.due_at);
        let blocker =
            |(schedule, at)| pb::ScheduleTime { schedule, time: is_in_time.then(|| wire::timestamp(at)) };
        Some(pb::NextDeadline {
            schedule: names::schedule_name(&schedule.key),
            due_time: Some(wire::timestamp(self.due_at)),
            expected_end_time: end.map(wire::timestamp),
            blockers: blockers.into_iter().map(blocker).collect(),
            stages: if end.is_some() { stages(&work, now) } else { Vec::new() },
        })
    }
}

/// Assumes that all stuck work begins now. Notes in `blockers` the latest start of each that still meets `due_at`.
fn unblock(
    work: &mut OpenWork,
    due_at: UnixMillis,
    now: UnixMillis,
    blockers: &mut BTreeMap<String, UnixMillis>,
) {
    let begin_by = due_at.minus(work.usual.unwrap_or_default());
    if matches!(work.phase, Phase::Stuck(..)) {
        work.not_before = now;
        let noted = blockers.entry(work.schedule.clone()).or_insert(begin_by);
        *noted = begin_by.min(*noted);
    }
    for upstream in &mut work.waits_for {
        unblock(upstream, begin_by, now, blockers);
    }
}

/// Lists the work on the path through the chain that ends last, upstream first.
fn stages(work: &OpenWork, now: UnixMillis) -> Vec<Stage> {
    let upstream = work.waits_for.iter().max_by_key(|it| it.end(now));
    let mut found = upstream.map(|it| stages(it, now)).unwrap_or_default();
    let end = work.end(now);
    let start = match work.usual {
        Some(usual) => end.minus(usual).max(now),
        // A queue of items has no duration of its own.
        None => upstream.map_or(now, |it| it.end(now)),
    };
    found.push(Stage {
        schedule: work.schedule.clone(),
        start_time: Some(wire::timestamp(start)),
        end_time: Some(wire::timestamp(end)),
    });
    found
}
