//! The health of a schedule, judged from the ledger alone. Nodes that have applied as much judge alike.
//!
//! - *Overdue*: a run has not begun by the end of its start grace, or an instant has no row by then. A run
//!   that others were merged into counts from the first instant that it stands for.
//! - *Success missed*: two periods since the last success are neither done nor excused, within the start grace and
//!   the time that the last success took. Periods count, not a clock, so that a schedule of weekdays is not missed on a
//!   Sunday. One period is enough if no further one comes. If the schedule sets a longest time between successes, that
//!   time and one period must have passed, or its calendars must have run out.
//! - *Slow*: an attempt runs for longer than the schedule expects. It goes on.
//! - *Ahead*: instants in the future have their rows already, because a clock was ahead when they were made.
//!   The schedule starts nothing until then.

use std::time::Duration;

use crate::data::command::Freeze;
use crate::data::coverage::{Owed, PeriodKind, Window};
use crate::data::definition::Owes;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Run, RunState, Series, Trigger};
use crate::data::schedule::Schedule;
use crate::rules::{State, wanted_at};

/// Start grace of schedules that set none. A run that begins later after its scheduled time is overdue.
pub const START_GRACE: Duration = Duration::from_secs(5 * 60);

/// Greatest distance of a ledger from the clock. Clocks of nodes differ by less, so a ledger that is further
/// ahead was written by a wrong clock.
const AHEAD_MAX: Duration = Duration::from_secs(60);

/// Number of rows that one judgement looks at, so that it stays cheap. The rows that count are the first
/// ones.
const LOOKED_AT_MAX: usize = 256;

/// Number of stored stretches that take as long to read as one row.
const STRETCHES_PER_ROW: usize = 8;

/// A fault that a schedule can have. Metrics and documents know all of them by this list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// A start is overdue. The run is the one that should have begun, if it has a row.
    Overdue,
    /// A success is missed.
    SuccessMissed,
    /// The last instant that has its row lies in the future.
    Ahead,
    /// A run takes longer than expected.
    Slow,
}

impl Fault {
    /// All faults.
    pub const ALL: [Self; 4] = [Self::Overdue, Self::SuccessMissed, Self::Ahead, Self::Slow];

    /// Its name in metrics and documents.
    pub fn name(self) -> &'static str {
        match self {
            Fault::Overdue => "overdue",
            Fault::SuccessMissed => "success_missed",
            Fault::Ahead => "ahead",
            Fault::Slow => "slow",
        }
    }

    /// The schedules that have it, in words.
    pub fn description(self) -> &'static str {
        match self {
            Fault::Overdue => "Schedules with a start that is overdue",
            Fault::SuccessMissed => "Schedules that miss a success",
            Fault::Ahead => "Schedules that start nothing until a future time, because a clock was ahead",
            Fault::Slow => "Schedules with a run that takes longer than expected",
        }
    }
}

/// A fault of a schedule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Finding {
    /// The instant since which the schedule has the fault. [`Fault::Ahead`] has the end of that time instead.
    pub at: UnixMillis,
    /// The run that shows the fault.
    pub run: Option<RunId>,
}

/// The faults of a schedule, in the order of [`Fault::ALL`]. Most have none.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Judgement([Option<Finding>; Fault::ALL.len()]);

impl Judgement {
    /// Reports whether there is no fault.
    pub fn is_well(&self) -> bool {
        *self == Self::default()
    }

    /// The finding of one fault.
    pub fn get(&self, fault: Fault) -> Option<Finding> {
        self.0[fault as usize]
    }

    /// The faults that were found.
    pub fn found(self) -> impl Iterator<Item = (Fault, Finding)> {
        Fault::ALL.into_iter().filter_map(move |fault| Some((fault, self.get(fault)?)))
    }
}

/// Judges one schedule. The number of rows that it looks at is bounded, and two or three for a schedule
/// without faults. It is added to `looked_at`.
///
/// Only the caller can evaluate calendars. Inside a freeze no run is expected to begin, and so none to succeed.
pub fn judge(
    state: &State,
    id: ScheduleId,
    (now, freeze): (UnixMillis, Freeze),
    looked_at: &mut usize,
) -> Judgement {
    let Some(schedule) = state.schedule(id) else { return Judgement::default() };
    let liveness = &schedule.definition.liveness;
    if schedule.is_deleted() || liveness.disabled {
        return Judgement::default();
    }
    let grace = liveness.start_grace.unwrap_or(START_GRACE);
    let pause = schedule.pause.as_ref().filter(|pause| pause.holds(now));
    // Rows are made during a pause too.
    let no_row = schedule
        .next_fire_at
        .map(|next| Finding { at: next.max(schedule.created_at).plus(grace), run: None });
    // Most schedules sleep and have no row. Each is judged again and again, so that case must be cheap.
    let is_expected = state.row_count(id) > 0 && freeze == Freeze::Open;
    let waiting =
        if is_expected && pause.is_none() { waiting_longest(state, id, grace, looked_at) } else { None };
    // A pause after failures is no wish of a person: a success is still expected.
    let expects_success = is_expected && pause.is_none_or(|pause| pause.is_automatic());
    let success_missed_at =
        if expects_success { success_missed(state, schedule, grace, now, looked_at) } else { None };
    let overdue = no_row.into_iter().chain(waiting).filter(|overdue| overdue.at < now);
    let slow = if liveness.warn_after.is_some() { running_longest(state, schedule, looked_at) } else { None };
    let of_schedule = |at| Finding { at, run: None };
    Judgement([
        overdue.min_by_key(|overdue| overdue.at),
        success_missed_at.map(of_schedule),
        ahead_until(schedule, now).map(of_schedule),
        slow.filter(|slow| slow.at < now),
    ])
}

/// The owed periods for which a schedule raises an alert: those that need a person. A person who pauses a schedule does not
/// expect its latest period to be done before the resume.
pub fn owing(state: &State, schedule: &Schedule, now: UnixMillis, looked_at: &mut usize) -> Option<Owed> {
    let liveness = &schedule.definition.liveness;
    let coverage = schedule.coverage()?;
    if liveness.disabled || schedule.is_deleted() {
        return None;
    }
    *looked_at += coverage.stretches.len().div_ceil(STRETCHES_PER_ROW);
    let is_held = schedule.pause.as_ref().is_some_and(|pause| pause.holds(now) && !pause.is_automatic());
    let may_owe = coverage.has_owed_time() && (liveness.owes == Owes::Each || !is_held);
    if may_owe { state.periods(schedule.id).owed().pressing } else { None }
}

/// The time since which a schedule has had work that no run has ended for.
pub fn missing_since(state: &State, schedule: &Schedule) -> Option<UnixMillis> {
    let ends = [schedule.counters.last_success, schedule.counters.last_failure];
    let after = ends.into_iter().filter_map(|last| Some(last.get()?.1)).max().unwrap_or(schedule.created_at);
    let (scheduled_at, made_at) = *first_not_done(state, schedule, after, &mut 0).first()?;
    Some(scheduled_at.max(made_at))
}

/// The last instant of a schedule that has its row, if that lies in the future.
pub fn ahead_until(schedule: &Schedule, now: UnixMillis) -> Option<UnixMillis> {
    Some(schedule.watermark).filter(|watermark| *watermark > now.plus(AHEAD_MAX))
}

/// The instant from which a run that waits for its first begin is overdue: `grace` after the first instant
/// that it stands for. Runs that make up for the past are never overdue.
pub fn overdue_at(state: &State, run: &Run, grace: Duration) -> Option<UnixMillis> {
    counted_overdue_at(state, run, grace, &mut 0)
}

/// [`overdue_at`] that also counts the rows it looks at.
fn counted_overdue_at(
    state: &State,
    run: &Run,
    grace: Duration,
    looked_at: &mut usize,
) -> Option<UnixMillis> {
    let waits = matches!(run.state, RunState::Due { .. }) && run.attempt.0 == 0;
    let makes_up = matches!(run.trigger, Trigger::Backfill(_) | Trigger::Resume | Trigger::Repeat);
    // A one-off of the past is wanted since it was asked for.
    let created_at = state.schedule(run.schedule)?.created_at;
    (waits && !makes_up && !state.is_waiting_well(run))
        .then(|| state.released_at(run, wanted_at(state, run, looked_at)).max(created_at).plus(grace))
}

/// The run that has waited longest for its first begin.
fn waiting_longest(state: &State, id: ScheduleId, grace: Duration, looked_at: &mut usize) -> Option<Finding> {
    let waiting = state.active_runs(id).take(LOOKED_AT_MAX).filter_map(|run| {
        *looked_at += 1;
        Some(Finding { at: counted_overdue_at(state, run, grace, looked_at)?, run: Some(run.id) })
    });
    waiting.min_by_key(|overdue| overdue.at)
}

/// The time after which a running attempt is slow. `None` if the run does not run, or its schedule expects no duration.
pub fn slow_at(schedule: &Schedule, run: &Run) -> Option<UnixMillis> {
    let (RunState::Running(lease), liveness) = (&run.state, &schedule.definition.liveness) else {
        return None;
    };
    if liveness.disabled { None } else { liveness.warn_after.map(|after| lease.begun_at.plus(after)) }
}

/// The attempt that has been running for longest.
fn running_longest(state: &State, schedule: &Schedule, looked_at: &mut usize) -> Option<Finding> {
    let running = state.open_runs(schedule.id).take(LOOKED_AT_MAX).filter_map(|run| {
        *looked_at += 1;
        Some(Finding { at: slow_at(schedule, run)?, run: Some(run.id) })
    });
    running.min_by_key(|slow| slow.at)
}

fn success_missed(
    state: &State,
    schedule: &Schedule,
    grace: Duration,
    now: UnixMillis,
    looked_at: &mut usize,
) -> Option<UnixMillis> {
    let Schedule { definition, counters, .. } = schedule;
    let last = counters.last_success.get();
    let since = last.map_or(schedule.created_at, |(_, at)| at);
    if now <= since.plus(grace) {
        return None;
    }
    // A fixed delay has no next instant while its run is under way.
    let is_over = state.next_instant(schedule).is_none() && state.active_counts(schedule.id) == (0, 0);
    let within = definition.liveness.success_within.map(|within| since.plus(within));
    // The instant of a one-off may lie before the creation.
    let after = if last.is_some() { since } else { since.min(UnixMillis(schedule.watermark.0 - 1)) };
    let not_done = first_not_done(state, schedule, after, looked_at);
    // Look at the row of the last success now at the earliest: older rows cost more.
    let deadline = |(scheduled_at, made_at): (UnixMillis, UnixMillis)| {
        let took = last.and_then(|(run, at)| Some(at.since(state.run(run)?.state.lease()?.begun_at)));
        // The time of a row that was made late begins when it was made.
        scheduled_at.plus(took.unwrap_or_default()).max(made_at).plus(grace)
    };
    let is_stopped = is_over || schedule.pause.as_ref().is_some_and(|pause| pause.is_automatic());
    let missed_at = match (within, not_done.as_slice()) {
        (Some(within), [first, ..]) => deadline(*first).max(within),
        (Some(within), []) if is_over && has_run_out(schedule, now) => within,
        (None, [_, second, ..]) => deadline(*second),
        (None, [only]) if is_stopped => deadline(*only),
        (Some(_) | None, _) => return None,
    };
    (missed_at < now).then_some(missed_at)
}

/// Reports whether a schedule without a next instant has none because of its calendars, and not by an end of its own.
fn has_run_out(schedule: &Schedule, now: UnixMillis) -> bool {
    let timing = &schedule.definition.timing;
    // A freeze takes no instant away.
    let is_limited = timing.calendars.len() > usize::from(timing.can_freeze);
    is_limited
        && !schedule.is_exhausted()
        && !schedule.is_retired()
        && timing.end_at.is_none_or(|end| now < end)
}

/// The first two periods after `after` that are neither done nor excused, oldest first. Each has its scheduled time,
/// and the time at which its row was made.
fn first_not_done(
    state: &State,
    schedule: &Schedule,
    after: UnixMillis,
    looked_at: &mut usize,
) -> Vec<(UnixMillis, UnixMillis)> {
    if schedule.watermark <= after {
        return Vec::new();
    }
    *looked_at +=
        schedule.coverage().map_or(0, |coverage| coverage.stretches.len().div_ceil(STRETCHES_PER_ROW));
    let periods = state.periods(schedule.id);
    let spans = periods.ending_in(Window::new(after, Window::ALL.end));
    // A group has no success of its own. The runs of its items overtake the instants at which it had none.
    let spans = spans.filter(|span| !periods.is_overtaken(span));
    let spans = spans.filter(|span| span.kind.is_owed() || span.kind == PeriodKind::Unknown);
    let ended = spans.flat_map(|span| span.periods()).take(2).map(|period| {
        let row = state.run_at(schedule.id, period.end, Series::Timing);
        row.map_or((period.end, period.end), |run| (run.scheduled_at, run.created_at))
    });
    let mut not_done: Vec<_> = ended.collect();
    let open = state.active_runs(schedule.id).take(LOOKED_AT_MAX);
    for run in open.filter(|run| !run.window().is_empty() && run.nominal_at > after) {
        if !state.waits_of(run).is_empty() {
            continue;
        }
        // The row that waits is always new. The instants that were merged into it count by their own times, from the
        // time on at which the ledger had caught up.
        let first = wanted_at(state, run, looked_at).max(after);
        let gap = run.scheduled_at.since(first) / run.merged_count.max(1);
        let made_at = if run.trigger == Trigger::Timer { first } else { run.created_at };
        let made_at = state.released_at(run, made_at);
        not_done.push((first, made_at));
        not_done.extend((run.merged_count > 0).then_some((first.plus(gap), made_at)));
    }
    not_done.sort_unstable();
    not_done.truncate(2);
    not_done
}
