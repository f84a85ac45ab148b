//! A schedule at one instant, for `GetOverview`: its work, that of its items, and that of its chain.
//!
//! The state of work comes from the coverage, and that of a link from the guard. Each function reads one schedule or one
//! item, so the caller can release the lock in between.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use belfry_core::chain::When;
use belfry_core::coverage::PeriodKind;
use belfry_core::run::{Ending, Reason, RunState, Series};
use belfry_core::state::Merges;
use belfry_core::{Run, RunId, Schedule, ScheduleId, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::overview::State as WorkState;

use crate::{names, wire};

/// The most rows that are searched for the run of an instant. Triggers and repeats may lie in between.
const NEAR_MAX: usize = 64;

/// The number of items that are sampled for a usual duration. Each may cost a walk over its rows.
const SAMPLED_MAX: usize = 9;

/// An instant of a timing, or the time of a trigger.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Instant {
    /// The nominal time.
    pub at: UnixMillis,
    /// True for a trigger. It has no period, so the coverage says nothing about it.
    pub is_trigger: bool,
}

impl Instant {
    fn of(run: &Run) -> Self {
        Self { at: run.nominal_at, is_trigger: !run.is_guarded() }
    }
}

/// The instants of a schedule that the ledger has. Those of a schedule with items are in the rows of its oldest item.
pub struct Instants<'a> {
    state: &'a State,
    rows_of: ScheduleId,
}

impl<'a> Instants<'a> {
    /// Chooses the schedule or item whose rows are read. This visits each item once.
    pub fn of(state: &'a State, schedule: &Schedule) -> Self {
        let listed = state.items_under(schedule).filter(|item| !item.is_removed());
        Self { state, rows_of: listed.map(|item| item.id).min().unwrap_or(schedule.id) }
    }

    /// The instants before a time, the newest first.
    pub fn before(&self, at: UnixMillis) -> impl Iterator<Item = Instant> {
        let previous =
            move |at| self.state.rows_before(self.rows_of, (at, Series::Timing)).next().map(Instant::of);
        std::iter::successors(previous(at), move |newer| previous(newer.at))
    }

    /// The instant of each row from a time on, the oldest first.
    pub fn since(&self, at: UnixMillis) -> impl Iterator<Item = Instant> {
        self.state.rows_from(self.rows_of, at).map(Instant::of)
    }
}

/// The side of a link on which a schedule is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Side {
    /// The other schedule waits for it.
    Upstream,
    /// It waits for the other schedule.
    Downstream,
}

/// Finds the instant of a schedule that corresponds to an instant of its neighbour in a chain.
///
/// `rates` fires at 17:00, and `close` at 18:00 after `rates`. Seen from the 18:00 of `close`, `rates` has 17:00 of that
/// day. Seen from that 17:00, `close` has 18:00, even before it has a row.
pub fn instant_beside(
    state: &State,
    (schedule, side): (&Schedule, Side),
    (neighbour, instant): (&Schedule, Instant),
) -> Instant {
    if instant.is_trigger || state.timed_by(schedule).id == state.timed_by(neighbour).id {
        return instant;
    }
    let instants = Instants::of(state, schedule);
    let found = match side {
        Side::Upstream => instants.before(instant.at.next()).take(NEAR_MAX).find(|it| !it.is_trigger),
        Side::Downstream if schedule.handed_until < instant.at => {
            state.next_instant(schedule).map(|at| Instant { at, is_trigger: false })
        }
        Side::Downstream => {
            let mut rows = state.rows_from(instants.rows_of, instant.at).take(NEAR_MAX);
            rows.find(|run| run.window().has(instant.at)).map(Instant::of)
        }
    };
    found.unwrap_or(instant)
}

/// The usual duration of a schedule, or of a typical one of its items.
pub fn usual_duration(state: &State, schedule: &Schedule) -> Option<prost_types::Duration> {
    let sampled = state.items_under(schedule).take(SAMPLED_MAX).chain([schedule]);
    let mut all: Vec<_> = sampled.filter_map(|it| state.usual_duration(it)).collect();
    all.sort_unstable();
    all.get(all.len() / 2).copied().map(wire::duration)
}

/// The work of one schedule for one instant, summed over its items if it has any.
#[derive(Default, Debug)]
pub struct WorkTally {
    instant: Option<Instant>,
    counts: BTreeMap<WorkState, u32>,
    run: Option<RunId>,
    ended_at: Option<UnixMillis>,
    took: Option<Duration>,
    /// The upstream schedules that a run waits for, each with the schedule or the item that is in the way.
    awaited: BTreeMap<ScheduleId, ScheduleId>,
    /// True if the links of a run have been checked, so that those not in `awaited` are met.
    is_judged: bool,
}

impl WorkTally {
    /// An empty tally. A schedule that has never fired has no instant.
    pub fn new(instant: Option<Instant>) -> Self {
        Self { instant, ..Self::default() }
    }

    /// Adds an item, or a schedule without items. Returns its state, or `None` for a removed item without such work.
    pub fn add(&mut self, state: &State, schedule: &Schedule) -> Option<WorkState> {
        let (work_state, run) = match self.instant {
            Some(instant) => work_at(state, schedule, instant),
            None => (WorkState::NoRun, None),
        };
        if schedule.is_removed() && work_state >= WorkState::Skipped {
            return None;
        }
        *self.counts.entry(work_state).or_default() += 1;
        let Some(run) = run else { return Some(work_state) };
        self.run = Some(run.id);
        // The end of an UNKNOWN run is the end of its lease, and not of its work.
        if let RunState::Ended { at, lease: Some(lease), .. } = &run.state
            && !run.state.is_unknown()
            && run.rare.resolution.is_none()
        {
            self.ended_at = self.ended_at.max(Some(*at));
            self.took = self.took.max(Some(at.since(lease.begun_at)));
        }
        let waits = state.waits_of(run);
        let is_released = run.attempt.0 > 0 || state.ready().contains(&run.id);
        let has_guard = run.is_guarded() || run.reason() == Some(Reason::After);
        self.is_judged |= !waits.is_empty() || (has_guard && is_released && work_state != WorkState::Stale);
        self.awaited.extend(waits.iter().map(|wait| (state.declared(wait.schedule), wait.schedule)));
        Some(work_state)
    }

    /// Returns the summed work, in the worst state of any item. The state of an empty tally is unspecified.
    pub fn work(&self, state: &State, schedule: &Schedule) -> pb::overview::Work {
        let mut work = pb::overview::Work {
            schedule: names::schedule_name(&schedule.key),
            time: self.instant.map(|it| wire::timestamp(it.at)),
            state: self.counts.keys().next().copied().unwrap_or_default().into(),
            end_time: self.ended_at.map(wire::timestamp),
            duration: self.took.map(wire::duration),
            ..Default::default()
        };
        if schedule.is_group() {
            for (&work_state, &count) in &self.counts {
                work.item_counts.push(pb::overview::Count { state: work_state.into(), count });
            }
            if state.items_under(schedule).next().is_none() {
                work.set_state(WorkState::NoRun);
            }
        } else if let Some(run) = self.run.and_then(|id| state.run(id)) {
            work.run = names::run_name(&schedule.key, run);
        }
        work
    }

    /// Returns the summed work as a member of a chain, with the state of each link.
    pub fn member(&self, state: &State, schedule: &Schedule) -> pb::overview::Member {
        let link = |(upstream, when): (&Schedule, When)| {
            let awaited = self.awaited.get(&upstream.id).and_then(|id| state.schedule(*id));
            let condition = match when {
                When::Succeeded => "",
                When::Ended => "ended",
                When::Failed => "failed",
            };
            pb::overview::Link {
                upstream: names::schedule_name(&upstream.key),
                met: self.is_judged && awaited.is_none(),
                awaited: awaited.map(|it| names::schedule_name(&it.key)).unwrap_or_default(),
                condition: condition.to_owned(),
            }
        };
        pb::overview::Member {
            work: Some(self.work(state, schedule)),
            links: state.named_by(schedule).map(link).collect(),
            usual_duration: usual_duration(state, schedule),
        }
    }
}

/// Returns `id`, and the schedules in `among` that are downstream of it, directly or through each other.
pub fn with_downstream(state: &State, id: ScheduleId, among: &BTreeSet<ScheduleId>) -> Vec<ScheduleId> {
    let mut left = among.clone();
    let mut found = vec![id];
    let mut index = 0;
    while let Some(&upstream) = found.get(index) {
        found.extend(state.dependents(state.declared(upstream)).map(|it| it.id).filter(|it| left.remove(it)));
        index += 1;
    }
    found
}

/// The state of the work of an instant, and the run that stands for it.
///
/// The run of 18:00 fails, and a repair at 08:00 covers the whole night with one run. The row of 18:00 stays FAILED, but
/// its work is running, and then repaired.
fn work_at<'a>(state: &'a State, schedule: &Schedule, instant: Instant) -> (WorkState, Option<&'a Run>) {
    let rows = state.rows_before(schedule.id, (instant.at.next(), Series::Timing)).take(NEAR_MAX);
    let rows: Vec<_> = rows.take_while(|run| run.nominal_at == instant.at).collect();
    let has_succeeded = |run: &Run| run.state.ending() == Some(Ending::Succeeded);
    let row = rows.iter().copied().max_by_key(|run| (has_succeeded(run), run.id));
    if let Some(open) = row.and_then(|row| state.held_by(row)) {
        return (state_of_run(open), Some(open));
    }
    let run = row.and_then(|row| state.run(Merges::default().standing(state, row).run?));
    let by_run = run.map_or(WorkState::NoRun, state_of_run);
    if instant.is_trigger {
        return (by_run, run);
    }
    let has_failed = rows.iter().any(|run| state_of_run(run) <= WorkState::Missed);
    let work_state = match state.periods_shown(schedule.id).state_at(instant.at) {
        Some(PeriodKind::Done) if schedule.stale_windows().iter().any(|it| it.has(instant.at)) => {
            WorkState::Stale
        }
        Some(PeriodKind::Done) if run.and_then(Run::reason) == Some(Reason::NotNeeded) => WorkState::Skipped,
        Some(PeriodKind::Done) if has_failed => WorkState::Repaired,
        Some(PeriodKind::Done) => WorkState::Succeeded,
        Some(PeriodKind::Failed) => WorkState::Failed,
        Some(PeriodKind::Missed) => WorkState::Missed,
        Some(PeriodKind::Unknown) => WorkState::Unknown,
        Some(PeriodKind::Open) => WorkState::Waiting,
        Some(
            PeriodKind::Paused
            | PeriodKind::Frozen
            | PeriodKind::Cancelled
            | PeriodKind::Dismissed
            | PeriodKind::Upstream,
        ) => WorkState::Skipped,
        Some(PeriodKind::Before | PeriodKind::PossiblyDone | PeriodKind::PossiblyDoneAndOwed) | None => {
            by_run
        }
    };
    (work_state, run)
}

fn state_of_run(run: &Run) -> WorkState {
    match &run.state {
        RunState::Due { .. } => WorkState::Waiting,
        RunState::Running(_) => WorkState::Running,
        RunState::Ended { ending, .. } => match ending {
            Ending::Succeeded => WorkState::Succeeded,
            Ending::Failed(_) | Ending::TimedOut => WorkState::Failed,
            Ending::Unknown(_) => WorkState::Unknown,
            Ending::Expired => WorkState::Missed,
            Ending::Skipped(_) | Ending::Merged { .. } | Ending::Cancelled(_) => WorkState::Skipped,
        },
    }
}
