//! Builds the report of one schedule for a range of time, as `belfry report` shows it.
//!
//! A [`ReportTally`] counts the rows, newest first. Each instant that is not *clean* is a *discrepancy*. [`CurrentProblems`] adds the current
//! problems of the schedule, and [`report`](crate::report) judges the reports of all schedules together.
//!
//! - REPORT-1: the coverage decides. An instant is clean if its period is done, by any run, or excused. An owed period counts if it
//!   lies in the range or became owed in it. Under `--owes each` it counts for any range. The undecided periods up to the end of the
//!   range are one discrepancy. Triggers, backfills and repeats are not expected runs, but an UNKNOWN one is not clean until a person
//!   settles it.
//! - REPORT-2: retention changes counts, and never the verdict.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use belfry_core::command::Freeze;
use belfry_core::coverage::{PeriodKind, Periods, Stretch, Window};
use belfry_core::deadline::LateEnd;
use belfry_core::liveness::{Fault, Judgement, START_GRACE, overdue_at};
use belfry_core::run::{Ending, RunState, Series};
use belfry_core::state::Merges;
use belfry_core::{Run, Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::concern::Cause;
use pb::discrepancy::Kind;

use crate::now::{self, Suspect};
use crate::owed;
use crate::repairable::Repairable;
use crate::run::facts::is_of_retry;
use crate::undecided::Undecided;
use crate::{OwedKind, OwedWork, deadline, names, steps, wire, words};

/// The most discrepancies that are listed for one schedule. All of them are counted.
pub const LISTED_MAX: usize = 20;

/// An instant may lack its row for this long, which is enough for an election and a busy disk.
pub const ROW_GRACE: Duration = Duration::from_secs(10);

/// The range of a report that names none. The all-clear rests on this report.
pub const USUAL_RANGE: Duration = Duration::from_secs(24 * 3600);

/// The rules for a clean instant.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Strictness {
    /// The rules of REPORT-1. Open runs are neither clean nor bad.
    Usual,
    /// Every instant must succeed in time, by itself or merged.
    Strict,
}

impl Strictness {
    /// Reports whether these are the strict rules.
    pub fn is_strict(self) -> bool {
        self == Strictness::Strict
    }
}

/// The outcome of the instant of one row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum RowOutcome {
    Done,
    /// The period is excused, or possibly done and not owed.
    Excused,
    Open,
    Bad,
}

/// The report of one schedule while its rows are being counted.
#[derive(Clone, Debug)]
pub struct ReportTally {
    now: UnixMillis,
    freeze: Freeze,
    start_grace: Duration,
    strictness: Strictness,
    expected: u64,
    states: BTreeMap<pb::run::State, u64>,
    /// The states of the runs that the timing does not expect: triggers, backfills and repeats.
    beside: BTreeMap<pb::run::State, u64>,
    missing: u64,
    late: u64,
    lateness_max: Duration,
    missed_deadlines: u64,
    deadline_lateness_max: Option<Duration>,
    open: u64,
    outcomes: pb::schedule_report::Outcomes,
    discrepancies: u64,
    listed: Vec<pb::Discrepancy>,
    merges: Merges,
    periods: Periods,
    /// The owed stretches that this report counts, oldest first.
    owed_time: Vec<Stretch>,
    /// The newest discrepancies that do not come from rows: owed periods and missed deadlines.
    listed_extra: Vec<pb::Discrepancy>,
}

impl ReportTally {
    /// Begins the count of a schedule for the instants in `range`. Adds the rows that it looks at to `looked_at`.
    pub fn new(
        state: &State,
        schedule: &Schedule,
        range: Window,
        strictness: Strictness,
        (now, freeze): (UnixMillis, Freeze),
        looked_at: &mut usize,
    ) -> Self {
        let periods = owed::periods(state, schedule, looked_at);
        let owed_time = owed::reported(schedule, &periods, range);
        Self {
            now,
            freeze,
            start_grace: start_grace(schedule),
            strictness,
            expected: 0,
            states: BTreeMap::new(),
            beside: BTreeMap::new(),
            missing: 0,
            late: 0,
            lateness_max: Duration::ZERO,
            missed_deadlines: 0,
            deadline_lateness_max: None,
            open: 0,
            outcomes: pb::schedule_report::Outcomes::default(),
            discrepancies: 0,
            listed: Vec::new(),
            merges: Merges::default(),
            periods,
            owed_time,
            listed_extra: Vec::new(),
        }
    }

    /// Reports whether the report counts any owed period.
    pub fn has_owed_time(&self) -> bool {
        !self.owed_time.is_empty()
    }

    /// The work of its schedule that a repair can take. `is_current` says that the range goes on until now.
    pub fn repairable(&self, state: &State, schedule: &Schedule, is_current: bool) -> Option<Repairable> {
        Repairable::of(state, schedule, &self.periods, &self.owed_time, is_current)
    }

    /// Counts owed periods, missed deadlines, and UNKNOWN runs outside the range. The rows of the range may not show them. Call it
    /// once for each schedule. The ledger has all rows from `ledger_start` on.
    pub fn beyond_rows(
        &mut self,
        state: &State,
        schedule: &Schedule,
        range: Window,
        ledger_start: Option<UnixMillis>,
    ) {
        self.discrepancies += self.owed_time.iter().map(|span| u64::from(span.count)).sum::<u64>();
        let each = self
            .owed_time
            .iter()
            .rev()
            .flat_map(|span| span.periods().rev().map(move |period| (span, period.end)));
        self.listed_extra =
            each.take(LISTED_MAX).map(|(span, at)| of_owed_period(state, schedule, span, at)).collect();
        // The discrepancy of the example gets the steps for all owed periods.
        if let Some(all) = OwedWork::of(state, schedule, &self.owed_time) {
            let example =
                self.listed_extra.iter_mut().find(|one| wire::instant(one.nominal_time) == Some(all.at));
            example.into_iter().for_each(|one| one.steps = steps::for_owed(&all));
        }
        if let Some(undecided) = Undecided::of(state, schedule, Window::new(Window::ALL.start, range.end)) {
            self.discrepancies += 1;
            self.listed_extra.push(pb::Discrepancy {
                message: undecided.clause(),
                cause: Cause::OwesUnstated.into(),
                steps: undecided.steps(),
                ..of_instant(Kind::Undecided, undecided.last)
            });
        }
        self.count_late_ends(state, schedule, range);
        let has_ended_inside = |run: &Run| run.state.ended_at().is_some_and(|at| range.has(at));
        for run in state.unknown_runs(schedule.id).rev().filter(|run| !range.has(run.nominal_at)) {
            if owed::owes_each(schedule) || has_ended_inside(run) {
                self.add_discrepancy(|| discrepancy(state, schedule, run, run, Kind::NotSucceeded, None));
            }
        }
        let Some(ledger_start) = ledger_start else { return };
        self.discrepancies += u64::from(self.strictness.is_strict());
        let dropped = range.within(Window::of_range(schedule.created_at.next(), ledger_start));
        let owed_time = self
            .owed_time
            .iter()
            .filter(|span| span.kind.is_failed_or_missed())
            .filter_map(|span| span.ending_in(dropped));
        let periods: u64 = owed_time.map(|span| u64::from(span.count)).sum();
        // Retention spares a few old rows. Subtract them here, because `row` counts them.
        let rows =
            state.rows_from(schedule.id, dropped.start.next()).take_while(|run| dropped.has(run.nominal_at));
        let is_spared = |run: &&Run| {
            run.series() == Series::Timing
                && self.owed_ending_at(run.nominal_at).is_some_and(|span| span.kind.is_failed_or_missed())
        };
        let lost = periods.saturating_sub(rows.filter(is_spared).count() as u64);
        self.expected += lost;
        self.outcomes.bad += lost;
    }

    /// Counts the missed deadlines whose instant or whose end of work lies in the range.
    fn count_late_ends(&mut self, state: &State, schedule: &Schedule, range: Window) {
        let kept = schedule.late_ends();
        let inside: Vec<_> =
            kept.iter().filter(|end| range.has(end.instant) || range.has(end.ended_at)).collect();
        self.missed_deadlines = inside.len() as u64;
        self.deadline_lateness_max = inside.iter().map(|end| end.lateness()).max();
        if !self.strictness.is_strict() {
            return;
        }
        self.discrepancies += self.missed_deadlines;
        self.listed_extra
            .extend(inside.iter().rev().take(LISTED_MAX).map(|end| ended_late(state, schedule, end)));
        // Like dropped rows, dropped late ends leave no proof that their time was clean.
        let has_dropped = schedule.late_end_count() > kept.len() as u64;
        if has_dropped && kept.first().is_some_and(|oldest| range.start < oldest.ended_at) {
            self.discrepancies += 1;
        }
    }

    /// The counted owed stretch that has a period with this nominal time.
    fn owed_ending_at(&self, at: UnixMillis) -> Option<&Stretch> {
        let span = self.owed_at(at)?;
        let has_it = span.kind.has_periods() && span.ending_in(Window::of_range(at, at.next())).is_some();
        (has_it || span.end == at).then_some(span)
    }

    /// The counted owed stretch that contains `at`.
    fn owed_at(&self, at: UnixMillis) -> Option<&Stretch> {
        self.owed_time
            .get(self.owed_time.partition_point(|span| span.end < at))
            .filter(|span| span.start < at)
    }

    /// Counts a row. Rows come newest first.
    pub fn row(&mut self, state: &State, schedule: &Schedule, run: &Run) {
        let wire = names::run_state(&run.state);
        match run.series() {
            Series::Timing => {}
            Series::Manual | Series::Backfill(_) | Series::Repeat(_) => {
                *self.beside.entry(wire).or_default() += 1;
                // The run is not expected, but needs attention.
                if wire == pb::run::State::Unknown {
                    self.add_discrepancy(|| discrepancy(state, schedule, run, run, Kind::NotSucceeded, None));
                }
                return;
            }
        }
        self.expected += 1;
        *self.states.entry(wire).or_default() += 1;
        let late = self.count_lateness(run);
        let period_kind = self.periods.state_at(run.nominal_at);
        let final_run = self.merges.standing(state, run).run.and_then(|id| state.run(id));
        let merged = matches!(run.state.ending(), Some(Ending::Merged { .. }));
        let has_succeeded = final_run.is_some_and(|run| run.state.ending() == Some(Ending::Succeeded));
        let outcome = match period_kind {
            Some(PeriodKind::Done) => RowOutcome::Done,
            Some(PeriodKind::Failed | PeriodKind::Missed | PeriodKind::Unknown) => RowOutcome::Bad,
            _ if final_run.is_some_and(|run| is_overdue(state, schedule, run, (self.now, self.freeze))) => {
                RowOutcome::Bad
            }
            _ if final_run.is_some_and(|run| run.state.ending().is_none()) => RowOutcome::Open,
            Some(PeriodKind::Open) => RowOutcome::Open,
            // The coverage has no details here, but the row shows a success.
            Some(PeriodKind::PossiblyDone | PeriodKind::PossiblyDoneAndOwed | PeriodKind::Before) | None
                if has_succeeded =>
            {
                RowOutcome::Done
            }
            Some(PeriodKind::PossiblyDoneAndOwed) => RowOutcome::Bad,
            Some(
                PeriodKind::Paused
                | PeriodKind::Frozen
                | PeriodKind::Cancelled
                | PeriodKind::Dismissed
                | PeriodKind::Upstream
                | PeriodKind::PossiblyDone
                | PeriodKind::Before,
            )
            | None => RowOutcome::Excused,
        };
        self.open += u64::from(outcome == RowOutcome::Open);
        let is_late = late.is_some_and(|late| late > self.start_grace);
        let kind = match (outcome, final_run) {
            (RowOutcome::Done, _) if self.strictness.is_strict() && is_late => Kind::Late,
            (RowOutcome::Done, _) if merged => return self.outcomes.merged += 1,
            (RowOutcome::Done, _) => return self.outcomes.succeeded += 1,
            (RowOutcome::Excused, _) if !self.strictness.is_strict() => return self.outcomes.skipped += 1,
            (RowOutcome::Open, _) if !self.strictness.is_strict() => return self.outcomes.open += 1,
            (RowOutcome::Open, _) => Kind::Open,
            (RowOutcome::Bad, None) => Kind::MergedIntoDropped,
            (RowOutcome::Bad, Some(final_run)) if matches!(final_run.state, RunState::Due { .. }) => {
                Kind::Overdue
            }
            (RowOutcome::Bad | RowOutcome::Excused, Some(_)) if merged => Kind::MergedIntoUnsuccessful,
            (RowOutcome::Bad | RowOutcome::Excused, _) => Kind::NotSucceeded,
        };
        self.outcomes.bad += 1;
        let is_asked_about = (self.periods.spans(Window::of_range(run.nominal_at, run.nominal_at.next())))
            .any(|span| owed::is_left_to_question(schedule, &self.periods, &span));
        if is_asked_about || self.owed_ending_at(run.nominal_at).is_some() {
            return;
        }
        let span = self.owed_at(run.nominal_at).copied();
        let end = self.periods.period_at(run.nominal_at).map_or(run.nominal_at, |(period, _)| period.end);
        self.add_discrepancy(|| {
            let one = discrepancy(state, schedule, run, final_run.unwrap_or(run), kind, late);
            match (span, outcome) {
                (Some(span), _) => with_steps(one, &OwedWork::of_period(state, schedule, &span, end)),
                // Only the strict rules count it. Its period is done, excused or open, so no step runs it (STEP-2).
                (None, RowOutcome::Done | RowOutcome::Excused | RowOutcome::Open) => pb::Discrepancy {
                    steps: vec![ask(&names::schedule_name(&schedule.key), run.nominal_at)],
                    ..one
                },
                (None, RowOutcome::Bad) => one,
            }
        });
    }

    /// Counts instants that have no row, newest first. They are newer than all rows.
    pub fn without_rows(&mut self, instants: impl IntoIterator<Item = UnixMillis>) {
        let listed = std::mem::take(&mut self.listed);
        instants.into_iter().for_each(|at| self.missing(at));
        self.listed.extend(listed);
    }

    fn missing(&mut self, nominal_at: UnixMillis) {
        self.expected += 1;
        self.missing += 1;
        let is_in_grace = nominal_at.plus(ROW_GRACE) > self.now;
        self.open += u64::from(is_in_grace);
        if is_in_grace && !self.strictness.is_strict() {
            self.outcomes.open += 1;
            return;
        }
        self.outcomes.bad += 1;
        self.add_discrepancy(|| of_instant(Kind::NoRow, nominal_at));
    }

    /// Fills in the counts and the discrepancies of a report. An overdue start or a missed success of the present is
    /// added only if no instant of the range shows it.
    pub fn finish(mut self, wrong: CurrentProblems, report: pb::ScheduleReport) -> pb::ScheduleReport {
        self.listed.append(&mut self.listed_extra);
        self.listed.sort_by_key(|one| Reverse(wire::instant(one.nominal_time)));
        let beyond = if self.discrepancies == 0 { wrong.beyond_range } else { None };
        // Under the strict rules, the run may be listed already.
        let slow = wrong.slow.filter(|slow| self.listed.iter().all(|listed| listed.run != slow.run));
        for discrepancy in beyond.into_iter().chain(slow).chain(wrong.ahead) {
            self.discrepancies += 1;
            self.listed.insert(0, discrepancy);
        }
        self.listed.truncate(LISTED_MAX);
        let is_of_wait =
            |one: &&mut pb::Discrepancy| matches!(one.kind(), Kind::Overdue | Kind::SuccessMissed);
        for (discrepancy, concern) in
            self.listed.iter_mut().filter(is_of_wait).zip(wrong.concern.iter().cycle())
        {
            (discrepancy.cause, discrepancy.steps) = (concern.cause, concern.steps.clone());
            if discrepancy.kind() == Kind::Overdue {
                discrepancy.message = concern.text.clone();
            }
        }
        let counts = |states: BTreeMap<pb::run::State, u64>| {
            let count = |(state, count): (pb::run::State, u64)| pb::schedule_report::StateCount {
                state: state.into(),
                count,
            };
            states.into_iter().map(count).collect()
        };
        let mut report = pb::ScheduleReport {
            expected_count: self.expected,
            states: counts(self.states),
            missing_count: self.missing,
            beside: counts(self.beside),
            late_count: self.late,
            missed_deadline_count: self.missed_deadlines,
            deadline_lateness_max: self.deadline_lateness_max.map(wire::duration),
            lateness_max: Some(wire::duration(self.lateness_max)),
            open_count: self.open,
            discrepancy_count: self.discrepancies,
            discrepancies: self.listed,
            outcomes: Some(self.outcomes),
            ..report
        };
        complete(&mut report);
        report
    }

    fn add_discrepancy(&mut self, discrepancy: impl FnOnce() -> pb::Discrepancy) {
        self.discrepancies += 1;
        if self.listed.len() < LISTED_MAX {
            self.listed.push(discrepancy());
        }
    }

    /// Counts the lateness of a run, and returns it if its first attempt began late.
    fn count_lateness(&mut self, run: &Run) -> Option<Duration> {
        let lateness = lateness(run)?;
        self.late += 1;
        self.lateness_max = self.lateness_max.max(lateness);
        Some(lateness)
    }
}

/// The current problems of a schedule, which need not lie in the range of the report.
#[derive(Clone, Debug, Default)]
pub struct CurrentProblems {
    ahead: Option<pb::Discrepancy>,
    /// A run that is late for its deadline, or else one that is slow.
    slow: Option<pb::Discrepancy>,
    /// An overdue start or a missed success, which an instant of the range may show already.
    beyond_range: Option<pb::Discrepancy>,
    /// The main cause of the schedule.
    concern: Option<pb::Concern>,
}

impl CurrentProblems {
    /// Reads a judgement of liveness. `executors` are the connected ones, if they are known.
    pub fn of(
        state: &State,
        schedule: &Schedule,
        judgement: &Judgement,
        executors: Option<&[pb::ExecutorStatus]>,
        (now, freeze): (UnixMillis, Freeze),
        looked_at: &mut usize,
    ) -> Self {
        let late = now::Late::of(state, schedule, (now, freeze), looked_at).and_then(|late| {
            let run = state.run(late.id?)?;
            let open = discrepancy(state, schedule, run, run, Kind::Open, None);
            Some(pb::Discrepancy { message: late.text, cause: late.cause.into(), steps: late.steps, ..open })
        });
        if judgement.is_well() {
            return Self { slow: late, ..Self::default() };
        }
        let concern = now::main_concern(
            &Suspect::of(state, schedule, (now, freeze), &mut now::ChainSearch::for_one(), looked_at),
            executors,
            now,
        );
        let overdue =
            judgement.get(Fault::Overdue).map(|overdue| match overdue.run.and_then(|run| state.run(run)) {
                Some(run) => discrepancy(state, schedule, run, run, Kind::Overdue, None),
                None => of_instant(Kind::NoRow, schedule.next_fire_at.unwrap_or(overdue.at)),
            });
        let missed =
            judgement.get(Fault::SuccessMissed).map(|missed| of_instant(Kind::SuccessMissed, missed.at));
        let ahead = judgement.get(Fault::Ahead).map(|ahead| of_instant(Kind::Ahead, ahead.at));
        let slow = judgement.get(Fault::Slow).and_then(|slow| state.run(slow.run?)).map(|run| {
            let expected = schedule.definition.liveness.warn_after.unwrap_or_default();
            let message = format!("it takes longer than {}", belfry_timing::format_duration(expected));
            pb::Discrepancy {
                message,
                cause: Cause::Slow.into(),
                steps: steps::for_running(&names::run_name(&schedule.key, run)),
                ..discrepancy(state, schedule, run, run, Kind::Open, None)
            }
        });
        Self { ahead, slow: late.or(slow), beyond_range: overdue.or(missed), concern }
    }
}

/// Adds the sentences to the discrepancies of a report, and the causes and steps where they are missing.
pub fn complete(report: &mut pb::ScheduleReport) {
    let pb::ScheduleReport { schedule, discrepancies, paused, delete_time, .. } = report;
    for one in discrepancies.iter_mut().filter(|one| one.sentence.is_empty()) {
        one.sentence = words::discrepancy::sentence(one);
        if one.steps.is_empty() {
            let (cause, steps) = by_kind(schedule, one, delete_time.is_some());
            (one.cause, one.steps) = (cause.into(), steps);
        }
        let resume = steps::resume(schedule);
        if *paused && delete_time.is_none() && !one.steps.contains(&resume) {
            one.steps.push(resume);
        }
    }
}

/// Derives the cause and the steps from a discrepancy alone, without the state.
fn by_kind(schedule: &str, one: &pb::Discrepancy, is_deleted: bool) -> (Cause, Vec<pb::Step>) {
    use pb::run::{Reason, State};
    let at = wire::instant(one.nominal_time).unwrap_or_default();
    let ask = || vec![ask(schedule, at)];
    match one.kind() {
        Kind::Ahead if !is_deleted => (Cause::Ahead, steps::create_again(schedule)),
        Kind::NoRow => (Cause::Overdue, vec![steps::see_leader()]),
        Kind::SuccessMissed => (Cause::SuccessMissed, vec![steps::see_runs(schedule)]),
        Kind::Overdue => (Cause::Overdue, vec![steps::see_wait(&one.run)]),
        Kind::Open if one.state() == State::Running => (Cause::Unspecified, steps::for_running(&one.run)),
        Kind::NotSucceeded | Kind::MergedIntoUnsuccessful => match (one.state(), one.reason()) {
            (State::Unknown, _) => (Cause::UnknownOutcome, vec![steps::settle(&one.run, "")]),
            (
                _,
                Reason::Paused
                | Reason::Blackout
                | Reason::MaxRuns
                | Reason::CancelRequested
                | Reason::ScheduleDeleted,
            ) if matches!(one.state(), State::Skipped | State::Cancelled) => (Cause::Unspecified, ask()),
            (state, reason) => {
                let kind = OwedKind::of(state, reason);
                (kind.cause(), steps::for_ended(&one.run, at, kind, is_deleted))
            }
        },
        Kind::MergedIntoDropped | Kind::Owed | Kind::Blurred | Kind::Undecided => (Cause::NotServed, ask()),
        Kind::Ahead | Kind::Late | Kind::DeadlineMissed | Kind::Open | Kind::Unspecified => {
            (Cause::Unspecified, ask())
        }
    }
}

fn ask(schedule: &str, at: UnixMillis) -> pb::Step {
    steps::see_instant(schedule, at, "Ask about this instant")
}

/// The discrepancy for the owed period that ends at `at`.
fn of_owed_period(state: &State, schedule: &Schedule, span: &Stretch, at: UnixMillis) -> pb::Discrepancy {
    let one = match (state.left_owed_by(schedule.id, at), span.kind) {
        (Some(run), _) => discrepancy(state, schedule, run, run, Kind::NotSucceeded, None),
        (None, PeriodKind::Failed) => {
            pb::Discrepancy { message: "its run did not succeed".into(), ..of_instant(Kind::Owed, at) }
        }
        (None, PeriodKind::Missed) => {
            pb::Discrepancy { message: "no run began".into(), ..of_instant(Kind::Owed, at) }
        }
        (None, _) => of_instant(Kind::Blurred, at),
    };
    with_steps(one, &OwedWork::of_period(state, schedule, span, at))
}

fn ended_late(state: &State, schedule: &Schedule, end: &LateEnd) -> pb::Discrepancy {
    pb::Discrepancy {
        run: state.run(end.run).map(|run| names::run_name(&schedule.key, run)).unwrap_or_default(),
        state: pb::run::State::Succeeded.into(),
        message: format!("it missed its deadline of {}", deadline::clock(state, schedule, end.due_at)),
        lateness: Some(wire::duration(end.lateness())),
        ..of_instant(Kind::DeadlineMissed, end.instant)
    }
}

fn with_steps(one: pb::Discrepancy, owed: &OwedWork) -> pb::Discrepancy {
    pb::Discrepancy { cause: owed.cause.into(), steps: steps::for_owed(owed), ..one }
}

/// The delay of a run whose first attempt began late.
pub(crate) fn lateness(run: &Run) -> Option<Duration> {
    let lease = run.state.lease()?;
    lease.late.filter(|reason| !is_of_retry(*reason))?;
    Some(lease.begun_at.since(run.scheduled_at))
}

pub(crate) fn start_grace(schedule: &Schedule) -> Duration {
    schedule.definition.liveness.start_grace.unwrap_or(START_GRACE)
}

/// Reports whether a run has waited for its first start beyond the start grace, and no pause or freeze holds it.
pub(crate) fn is_overdue(
    state: &State,
    schedule: &Schedule,
    run: &Run,
    (now, freeze): (UnixMillis, Freeze),
) -> bool {
    let is_paused = schedule.pause.as_ref().is_some_and(|pause| pause.holds(now));
    !is_paused
        && freeze == Freeze::Open
        && overdue_at(state, run, start_grace(schedule)).is_some_and(|at| at < now)
}

fn of_instant(kind: Kind, at: UnixMillis) -> pb::Discrepancy {
    pb::Discrepancy { kind: kind.into(), nominal_time: Some(wire::timestamp(at)), ..Default::default() }
}

fn discrepancy(
    state: &State,
    schedule: &Schedule,
    run: &Run,
    final_run: &Run,
    kind: Kind,
    late: Option<Duration>,
) -> pb::Discrepancy {
    let said = state.report(final_run.id).map(|report| report.message.clone());
    let decided =
        final_run.rare.resolution.as_deref().or(final_run.rare.cancel.as_ref().map(|cancel| &cancel.verdict));
    let message = match decided {
        Some(verdict) if verdict.actor.is_empty() => verdict.reason.to_string(),
        Some(verdict) => format!("{}: {}", verdict.actor, verdict.reason),
        None => {
            said.filter(|said| !said.is_empty()).or_else(|| executor_clause(final_run)).unwrap_or_default()
        }
    };
    let mut one = pb::Discrepancy {
        kind: kind.into(),
        nominal_time: Some(wire::timestamp(run.nominal_at)),
        run: names::run_name(&schedule.key, final_run),
        state: names::run_state(&final_run.state).into(),
        reason: names::reason_of(final_run, state.report(final_run.id)).unwrap_or_default().into(),
        message: message.chars().take(MESSAGE_CHARS_MAX).collect(),
        lateness: late.map(wire::duration),
        ..Default::default()
    };
    if final_run.state.is_unknown() && matches!(kind, Kind::NotSucceeded | Kind::MergedIntoUnsuccessful) {
        one.set_cause(Cause::UnknownOutcome);
        one.steps = vec![steps::for_unknown(&one.run, "", steps::can_repair(schedule))];
    }
    one
}

/// Names the executor of an UNKNOWN run, so that a person knows where to check.
fn executor_clause(run: &Run) -> Option<String> {
    let is_unknown = matches!(run.state.ending(), Some(Ending::Unknown(_)));
    let name = &run.state.lease()?.executor_name;
    (is_unknown && !name.is_empty()).then(|| format!("it was on {name}"))
}

/// The longest message of a discrepancy: one line of a report.
const MESSAGE_CHARS_MAX: usize = 200;
