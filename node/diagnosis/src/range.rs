//! Counts the outcomes of the instants of one schedule, row by row, newest first.
//!
//! - REPORT-1: an instant is clean if it SUCCEEDED, if it is MERGED into a run that did, if a backfill or a
//!   repeat made up for it, or if it was prevented on purpose: by a pause, a freeze, the end of `max_runs`, a cancel or a
//!   deleted schedule. An instant that an operator resolved is clean, too. Triggered runs, backfills and repeats are
//!   not expected, but one that is UNKNOWN is not clean until an operator resolves it.
//! - REPORT-2: instants that the ledger no longer has are reported as dropped, never as clean.

use std::collections::BTreeMap;
use std::time::Duration;

use belfry_core::liveness::{Fault, Judgement, START_GRACE, overdue_at};
use belfry_core::run::{Ending, Reason, RunState, Series};
use belfry_core::state::Merges;
use belfry_core::{Run, Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::concern::Cause;
use pb::discrepancy::Kind;

use crate::account::Ended;
use crate::now::{self, Name, Suspect};
use crate::run::facts::is_of_retry;
use crate::{Owing, Unserved, names, steps, wire, words};

/// Limit on listed discrepancies of a schedule. Their number is always complete.
const TOLD_MAX: usize = 20;

/// The time that an instant may lack its row: an election, and a busy disk.
pub const ROW_GRACE: Duration = Duration::from_secs(10);

/// The range of a report that names none. The all-clear rests on this report.
pub const USUAL_RANGE: Duration = Duration::from_secs(24 * 3600);

/// The rules for a clean instant.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Strictness {
    /// REPORT-1. Open runs are neither clean nor bad.
    Usual,
    /// Every instant must succeed in time, by itself or merged.
    Strict,
}

impl Strictness {
    fn is_strict(self) -> bool {
        self == Strictness::Strict
    }
}

/// The judged outcome of an instant.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fate {
    Good,
    /// Prevented on purpose.
    Wanted,
    Open,
    Bad,
}

/// Counts of one schedule.
#[derive(Clone, Debug)]
pub struct Tally {
    now: UnixMillis,
    start_grace: Duration,
    strictness: Strictness,
    expected: u64,
    states: BTreeMap<pb::run::State, u64>,
    beside: BTreeMap<pb::run::State, u64>,
    missing: u64,
    late: u64,
    lateness_max: Duration,
    open: u64,
    outcomes: pb::schedule_report::Outcomes,
    discrepancies: u64,
    told: Vec<pb::Discrepancy>,
    merges: Merges,
    /// The instant that a backfill or a repeat has made up for.
    made_good: Option<UnixMillis>,
}

impl Tally {
    /// Begins the count of a schedule.
    pub fn new(schedule: &Schedule, strictness: Strictness, now: UnixMillis) -> Self {
        Self {
            now,
            start_grace: start_grace(schedule),
            strictness,
            expected: 0,
            states: BTreeMap::new(),
            beside: BTreeMap::new(),
            missing: 0,
            late: 0,
            lateness_max: Duration::ZERO,
            open: 0,
            outcomes: pb::schedule_report::Outcomes::default(),
            discrepancies: 0,
            told: Vec::new(),
            merges: Merges::default(),
            made_good: None,
        }
    }

    /// Counts a row. Rows come newest first.
    pub fn row(&mut self, state: &State, schedule: &Schedule, run: &Run) {
        let wire = names::run_state(&run.state);
        match run.series() {
            Series::Timing => {}
            Series::Manual | Series::Backfill(_) | Series::Repeat(_) => {
                *self.beside.entry(wire).or_default() += 1;
                // The rows of backfills and repeats come before the timing row of the same instant.
                if run.is_for_instant() && wire == pb::run::State::Succeeded {
                    self.made_good = Some(run.nominal_at);
                }
                // The run is not expected, but needs attention.
                if wire == pb::run::State::Unknown {
                    self.tell(|| discrepancy(state, schedule, run, run, Kind::NotSucceeded, None));
                }
                return;
            }
        }
        self.expected += 1;
        *self.states.entry(wire).or_default() += 1;
        let late = self.count_lateness(run);
        let standing = self.merges.standing(state, run).run.and_then(|id| state.run(id));
        let merged = matches!(run.state.ending(), Some(Ending::Merged { .. }));
        let fate = match standing {
            _ if self.made_good == Some(run.nominal_at) => Fate::Good,
            Some(standing) => self.fate(state, schedule, standing),
            None => Fate::Bad,
        };
        self.open += u64::from(fate == Fate::Open);
        let is_late = late.is_some_and(|late| late > self.start_grace);
        let kind = match (fate, standing) {
            (Fate::Good, _) if self.strictness.is_strict() && is_late => Kind::Late,
            (Fate::Good, _) if merged => return self.outcomes.merged += 1,
            (Fate::Good, _) => return self.outcomes.succeeded += 1,
            (Fate::Wanted, _) if !self.strictness.is_strict() => return self.outcomes.skipped += 1,
            (Fate::Open, _) if !self.strictness.is_strict() => return self.outcomes.open += 1,
            (Fate::Open, _) => Kind::Open,
            (Fate::Bad, None) => Kind::MergedIntoDropped,
            (Fate::Bad, Some(standing)) if matches!(standing.state, RunState::Due { .. }) => Kind::Overdue,
            (Fate::Bad | Fate::Wanted, Some(_)) if merged => Kind::MergedIntoUnsuccessful,
            (Fate::Bad | Fate::Wanted, _) => Kind::NotSucceeded,
        };
        self.outcomes.bad += 1;
        self.tell(|| discrepancy(state, schedule, run, standing.unwrap_or(run), kind, late));
    }

    /// Counts instants that have no row, newest first. They are newer than all rows.
    pub fn without_rows(&mut self, instants: impl IntoIterator<Item = UnixMillis>) {
        let told = std::mem::take(&mut self.told);
        instants.into_iter().for_each(|at| self.missing(at));
        self.told.extend(told);
    }

    fn missing(&mut self, nominal_at: UnixMillis) {
        self.expected += 1;
        self.missing += 1;
        let moment = nominal_at.plus(ROW_GRACE) > self.now;
        self.open += u64::from(moment);
        if moment && !self.strictness.is_strict() {
            self.outcomes.open += 1;
            return;
        }
        self.outcomes.bad += 1;
        self.tell(|| of_instant(Kind::NoRow, nominal_at));
    }

    /// Fills in the counts and the discrepancies of a report. An overdue start or a missed success of the present is
    /// added only if no instant of the range shows it.
    pub fn finish(mut self, wrong: WrongNow, report: pb::ScheduleReport) -> pb::ScheduleReport {
        let beyond = if self.discrepancies == 0 { wrong.beyond_range } else { None };
        // With `strict`, the run may be told already.
        let slow = wrong.slow.filter(|slow| self.told.iter().all(|told| told.run != slow.run));
        for discrepancy in beyond.into_iter().chain(slow).chain(wrong.ahead) {
            self.discrepancies += 1;
            self.told.insert(0, discrepancy);
        }
        self.told.truncate(TOLD_MAX);
        let is_of_wait =
            |one: &&mut pb::Discrepancy| matches!(one.kind(), Kind::Overdue | Kind::SuccessMissed);
        for (discrepancy, concern) in
            self.told.iter_mut().filter(is_of_wait).zip(wrong.concern.iter().cycle())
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
            lateness_max: Some(wire::duration(self.lateness_max)),
            open_count: self.open,
            discrepancy_count: self.discrepancies,
            discrepancies: self.told,
            outcomes: Some(self.outcomes),
            ..report
        };
        complete(&mut report);
        report
    }

    /// Counts a range whose rows the ledger has dropped.
    pub fn dropped(&mut self) {
        self.discrepancies += u64::from(self.strictness.is_strict());
    }

    fn tell(&mut self, discrepancy: impl FnOnce() -> pb::Discrepancy) {
        self.discrepancies += 1;
        if self.told.len() < TOLD_MAX {
            self.told.push(discrepancy());
        }
    }

    /// Counts the lateness of a run, and returns it if its first attempt began late.
    fn count_lateness(&mut self, run: &Run) -> Option<Duration> {
        let lease = run.state.lease()?;
        lease.late.filter(|reason| !is_of_retry(*reason))?;
        let lateness = lease.begun_at.since(run.scheduled_at);
        self.late += 1;
        self.lateness_max = self.lateness_max.max(lateness);
        Some(lateness)
    }

    /// Judges an instant (REPORT-1).
    fn fate(&self, state: &State, schedule: &Schedule, run: &Run) -> Fate {
        match &run.state {
            RunState::Running(_) => Fate::Open,
            RunState::Due { .. } if is_overdue(state, schedule, run, self.now) => Fate::Bad,
            RunState::Due { .. } => Fate::Open,
            RunState::Ended { ending, .. } => match ending {
                Ending::Succeeded => Fate::Good,
                _ if run.resolution.is_some() => Fate::Wanted,
                Ending::Skipped(Reason::Paused | Reason::Blackout | Reason::MaxRuns)
                | Ending::Cancelled(Reason::CancelRequested | Reason::ScheduleDeleted) => Fate::Wanted,
                Ending::Skipped(_)
                | Ending::Failed(_)
                | Ending::TimedOut
                | Ending::Unknown(_)
                | Ending::Expired
                | Ending::Cancelled(_)
                // [`Merges`] judges merged instants by their run.
                | Ending::Merged { .. } => Fate::Bad,
            },
        }
    }
}

/// Findings about a schedule as it is now, whatever the range.
#[derive(Clone, Debug, Default)]
pub struct WrongNow {
    ahead: Option<pb::Discrepancy>,
    slow: Option<pb::Discrepancy>,
    /// An overdue start or a missed success, which an instant of the range may show already.
    beyond_range: Option<pb::Discrepancy>,
    /// The greatest cause of the schedule.
    concern: Option<pb::Concern>,
}

impl WrongNow {
    /// Reads a judgement of liveness. `executors` are the connected ones, if they are known.
    pub fn of(
        state: &State,
        schedule: &Schedule,
        judgement: &Judgement,
        executors: Option<&[pb::ExecutorStatus]>,
        now: UnixMillis,
        looked_at: &mut usize,
    ) -> Self {
        if judgement.is_well() {
            return Self::default();
        }
        let name = Name::Known(names::schedule_name(&schedule.key));
        let concern =
            now::greatest_concern(&Suspect::of(state, schedule, name, now, looked_at), executors, now);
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
                ..discrepancy(state, schedule, run, run, Kind::Open, None)
            }
        });
        Self { ahead, slow, beyond_range: overdue.or(missed), concern }
    }
}

/// Adds the sentences to the discrepancies of a report, and the causes and steps where they are missing.
pub fn complete(report: &mut pb::ScheduleReport) {
    let pb::ScheduleReport { schedule, discrepancies, paused, delete_time, .. } = report;
    for one in discrepancies.iter_mut().filter(|one| one.sentence.is_empty()) {
        one.sentence = words::discrepancy::sentence(one);
        let (cause, steps) = by_kind(schedule, one, delete_time.is_some());
        if one.cause() == Cause::Unspecified {
            one.set_cause(cause);
        }
        if one.steps.is_empty() {
            one.steps = steps;
        }
        let resume = Some(steps::resume(schedule)).filter(|resume| !one.steps.contains(resume));
        one.steps.extend(resume.filter(|_| *paused && delete_time.is_none()));
    }
}

/// The cause and the steps that a discrepancy shows by itself.
fn by_kind(schedule: &str, one: &pb::Discrepancy, is_deleted: bool) -> (Cause, Vec<pb::Step>) {
    use pb::run::{Reason, State};
    let at = wire::instant(one.nominal_time).unwrap_or_default();
    let ask = || vec![steps::see_instant(schedule, at, "Ask about this instant")];
    match one.kind() {
        Kind::Ahead if !is_deleted => (Cause::Ahead, steps::create_again(schedule)),
        Kind::NoRow => (Cause::Overdue, vec![steps::see_leader()]),
        Kind::SuccessMissed => (Cause::SuccessMissed, vec![steps::see_runs(schedule)]),
        Kind::Overdue => (Cause::Overdue, vec![steps::see_wait(&one.run)]),
        Kind::Open if one.state() == State::Running => (Cause::Unspecified, steps::running(&one.run)),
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
                let run = Some(Ended { name: one.run.clone(), ..Ended::default() });
                let unserved = Unserved::one(schedule, at, Owing::of(state, reason), run);
                (unserved.cause, steps::serve(&Unserved { is_deleted, count: 0, ..unserved }))
            }
        },
        Kind::MergedIntoDropped => (Cause::NotServed, ask()),
        Kind::Ahead | Kind::Late | Kind::Open | Kind::Unspecified => (Cause::Unspecified, ask()),
    }
}

fn start_grace(schedule: &Schedule) -> Duration {
    schedule.definition.liveness.start_grace.unwrap_or(START_GRACE)
}

/// Reports whether a run has waited for its first start beyond the start grace, and no pause holds it.
pub(crate) fn is_overdue(state: &State, schedule: &Schedule, run: &Run, now: UnixMillis) -> bool {
    let is_paused = schedule.pause.as_ref().is_some_and(|pause| pause.holds(now));
    !is_paused && overdue_at(state, run, start_grace(schedule)).is_some_and(|at| at < now)
}

fn of_instant(kind: Kind, at: UnixMillis) -> pb::Discrepancy {
    pb::Discrepancy { kind: kind.into(), nominal_time: Some(wire::timestamp(at)), ..Default::default() }
}

fn discrepancy(
    state: &State,
    schedule: &Schedule,
    run: &Run,
    standing: &Run,
    kind: Kind,
    late: Option<Duration>,
) -> pb::Discrepancy {
    let said = state.report(standing.id).map(|report| report.message.clone());
    let decided = standing.resolution.as_deref().or(standing.cancel.as_ref().map(|cancel| &cancel.verdict));
    let message = match decided {
        Some(verdict) if verdict.actor.is_empty() => verdict.reason.to_string(),
        Some(verdict) => format!("{}: {}", verdict.actor, verdict.reason),
        None => said.filter(|said| !said.is_empty()).or_else(|| place(standing)).unwrap_or_default(),
    };
    pb::Discrepancy {
        kind: kind.into(),
        nominal_time: Some(wire::timestamp(run.nominal_at)),
        run: names::run_name(&schedule.key, standing),
        state: names::run_state(&standing.state).into(),
        reason: standing.reason().map_or(pb::run::Reason::Unspecified, names::reason).into(),
        message: message.chars().take(MESSAGE_CHARS_MAX).collect(),
        lateness: late.map(wire::duration),
        ..Default::default()
    }
}

/// Names the executor of an UNKNOWN run, which is the place to look.
fn place(run: &Run) -> Option<String> {
    let is_unknown = matches!(run.state.ending(), Some(Ending::Unknown(_)));
    let name = &run.state.lease().filter(|_| is_unknown)?.executor_name;
    (!name.is_empty()).then(|| format!("it was on {name}"))
}

/// Length of a message: one line of a report.
const MESSAGE_CHARS_MAX: usize = 200;
