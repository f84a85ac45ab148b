//! Follows a repair through its schedules and all that are downstream of them.
//!
//! Upstream schedules are read first. So a run that ends between two steps cannot make the repair look finished.

use std::collections::BTreeSet;

use super::walk::Walk;
use crate::data::chain::Obstacle;
use crate::data::coverage::{PeriodKind, Window};
use crate::data::definition::Owes;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::repair::{Mode, Plan, Windows, touches};
use crate::data::run::{Ending, Run, Series};
use crate::data::schedule::Schedule;
use crate::rules::State;

/// Number of the newest rows of one schedule that are counted. More than a schedule keeps by default.
const COUNTED_MAX: usize = 2048;

/// A look at a repair, one schedule at a time.
#[derive(Debug)]
pub struct Tracker {
    /// The schedules of the plan have their windows.
    walk: Walk<Option<Windows>>,
    /// Schedules whose downstream schedules are queued.
    passed: BTreeSet<ScheduleId>,
    /// The runs that get the current definition.
    redefined: BTreeSet<RunId>,
    mode: Mode,
    range: Window,
    has_range: bool,
    started_at: UnixMillis,
    /// The findings so far.
    pub progress: Progress,
}

/// The state of a repair.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Progress {
    /// Some of it goes on without a person.
    pub goes_on: bool,
    /// Number of runs that have succeeded since it began.
    pub succeeded: u64,
    /// Number of runs that began and did not succeed.
    pub unsuccessful: u64,
    /// Number of runs that are not over.
    pub open: u64,
    /// One of those: the first that is running, or else the first that waits.
    pub foremost: Option<RunId>,
    /// The schedules whose work is not done, upstream first.
    pub left: Vec<ScheduleId>,
    /// The other schedules with work that the plan has left out, which needs no person.
    pub left_out: Vec<ScheduleId>,
}

impl Tracker {
    /// Begins a look at a plan that was carried out at `started_at`.
    pub fn new(state: &State, plan: Plan, started_at: UnixMillis) -> Self {
        let mut walk = Walk::<Option<Windows>>::default();
        for schedule in plan.schedules(state) {
            walk.add(state, schedule);
        }
        let replaced =
            plan.targets.iter().flat_map(|target| &target.replaced).filter_map(|run| state.run(*run));
        let redefined = replaced.filter(|run| run.rare.cancel.is_none()).map(|run| run.id).collect();
        for target in plan.targets {
            if let Some(schedule) = state.schedule(target.schedule) {
                *walk.add(state, schedule) = Some(target.windows);
            }
        }
        Self {
            walk,
            passed: BTreeSet::new(),
            redefined,
            mode: plan.request.mode,
            has_range: plan.request.range.is_some(),
            range: plan
                .request
                .range
                .unwrap_or(Window::ALL)
                .within(Window::new(Window::ALL.start, started_at)),
            started_at,
            progress: Progress::default(),
        }
    }

    /// Looks at the next schedule. Returns false if there is none. Adds the number of records that it reads to `read`.
    pub fn step(&mut self, state: &State, read: &mut usize) -> bool {
        let Some((_, schedule, planned)) = self.walk.pop(state) else { return false };
        let declared = state.declared(schedule.id);
        let downstream = self.passed.insert(declared).then(|| state.dependents(declared));
        for next in state.items_under(schedule).chain(downstream.into_iter().flatten()) {
            *read += 1;
            self.walk.add(state, next);
        }
        *read += 1 + schedule.coverage().map_or(0, |it| it.stretches.len());
        self.count_ended(state, schedule, read);
        let open: Vec<_> = state.active_runs(schedule.id).filter(|run| self.is_part(schedule, run)).collect();
        self.progress.open += open.len() as u64;
        let is_ahead = |id: &RunId| state.is_running(*id);
        let known = self.progress.foremost.into_iter().chain(open.iter().map(|run| run.id));
        self.progress.foremost = known.clone().find(is_ahead).or(known.clone().next());
        // Such a run keeps its place, and the others wait behind it.
        let is_blocked =
            state.open_runs(schedule.id).any(|run| state.is_stranded(run) && state.may_have_run(run));
        self.progress.goes_on |=
            !is_blocked && open.iter().any(|run| state.can_go_on(run) || waits_briefly(state, run));
        // A repair without a row waits for the handler of its failure.
        self.progress.goes_on |=
            open.is_empty() && schedule.pause.is_none() && state.repairs_ahead(schedule.id).next().is_some();
        // A chore may still release a run, or mark one as stale.
        self.progress.goes_on |=
            schedule.definition.chain.is_some() && state.chores().count_in(&schedule.key.namespace) > 0;
        if is_blocked || !open.is_empty() || self.has_work_left(state, schedule, planned.as_ref()) {
            self.progress.left.push(schedule.id);
        } else if self.has_left_out(state, schedule, planned.is_some()) {
            self.progress.left_out.push(schedule.id);
        }
        true
    }

    /// Reports whether a run is a remedy, has waited for one, or has got a new definition. A row that waited at the start may be merged into a newer one.
    fn is_part(&self, schedule: &Schedule, run: &Run) -> bool {
        if schedule.definition.chain.is_none() && !run.is_remedy() && !self.redefined.contains(&run.id) {
            return false;
        }
        run.nominal_at <= self.started_at || (run.merged_count > 0 && run.window_start_at < self.started_at)
    }

    fn count_ended(&mut self, state: &State, schedule: &Schedule, read: &mut usize) {
        let ends = [schedule.counters.last_success, schedule.counters.last_failure];
        if ends.iter().filter_map(|last| last.get()).all(|(_, ended_at)| ended_at < self.started_at) {
            return;
        }
        for run in state.rows_before(schedule.id, (Window::ALL.end, Series::LAST)).take(COUNTED_MAX) {
            *read += 1;
            if run.attempt.0 == 0
                || run.state.ended_at() < Some(self.started_at)
                || !self.is_part(schedule, run)
            {
                continue;
            }
            if run.state.ending() == Some(Ending::Succeeded) {
                self.progress.succeeded += 1;
            } else {
                self.progress.unsuccessful += 1;
            }
        }
    }

    fn has_left_out(&self, state: &State, schedule: &Schedule, is_planned: bool) -> bool {
        let is_left = |kind: PeriodKind| {
            kind.is_owed() || (self.has_range && matches!(kind, PeriodKind::Paused | PeriodKind::Frozen))
        };
        let has_periods =
            || state.periods_alone(schedule.id).ending_in(self.range).any(|span| is_left(span.kind));
        self.mode != Mode::Done
            && (touches(schedule.stale_windows(), self.range) || (is_planned && has_periods()))
    }

    fn has_work_left(&self, state: &State, schedule: &Schedule, planned: Option<&Windows>) -> bool {
        let periods = state.periods(schedule.id);
        let is_planned = |window| planned.is_some_and(|planned| touches(&planned.owed, window));
        let mut triggers = state.unknown_runs(schedule.id).chain(state.failed_trigger(schedule));
        let minds_stale = self.mode == Mode::Stale || schedule.definition.liveness.owes == Owes::Each;
        let is_doubted = || {
            let shown = state.periods_shown(schedule.id);
            shown
                .ending_in(self.range)
                .any(|span| span.kind.is_owed() && schedule.has_open_doubt(span.window()))
        };
        periods.spans(Window::ALL).any(|span| span.kind.is_owed() && is_planned(span.window()))
            || (self.mode != Mode::Done && planned.is_some() && is_doubted())
            || periods
                .spans(self.range)
                .any(|span| periods.presses(&span) || span.kind == PeriodKind::Unknown)
            || triggers.any(|run| self.range.has(run.nominal_at))
            || (minds_stale && touches(schedule.stale_windows(), self.range))
    }
}

/// Reports whether a run waits only for work that is under way.
fn waits_briefly(state: &State, run: &Run) -> bool {
    let waits = state.waits_of(run);
    !waits.is_empty()
        && waits.iter().all(|wait| match wait.obstacle {
            Obstacle::NoRow => true,
            Obstacle::Open(other) => state.run(other).is_some_and(|other| state.can_go_on(other)),
            Obstacle::Backfill => {
                state.active_runs(wait.schedule).any(|it| it.is_remedy() && state.can_go_on(it))
            }
            Obstacle::Unknown | Obstacle::Owed { .. } => false,
        })
}
