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
use pb::discrepancy::Kind;

use crate::api::encode;
use crate::api::explain::is_of_retry;
use crate::names;

/// Limit on listed discrepancies of a schedule. Their number is always complete.
pub(super) const TOLD_MAX: usize = 20;

/// The time that an instant may lack its row: an election, and a busy disk.
pub(super) const ROW_GRACE: Duration = Duration::from_secs(10);

/// The rules for a clean instant.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Strictness {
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
pub(super) struct Tally {
    now: UnixMillis,
    start_grace: Duration,
    strictness: Strictness,
    pub(super) expected: u64,
    pub(super) states: BTreeMap<pb::run::State, u64>,
    pub(super) beside: BTreeMap<pb::run::State, u64>,
    pub(super) missing: u64,
    pub(super) late: u64,
    pub(super) lateness_max: Duration,
    pub(super) open: u64,
    pub(super) outcomes: pb::schedule_report::Outcomes,
    pub(super) discrepancies: u64,
    pub(super) told: Vec<pb::Discrepancy>,
    merges: Merges,
    /// The instant that a backfill or a repeat has made up for.
    made_good: Option<UnixMillis>,
}

impl Tally {
    pub(super) fn new(schedule: &Schedule, strictness: Strictness, now: UnixMillis) -> Self {
        Self {
            now,
            start_grace: schedule.definition.liveness.start_grace.unwrap_or(START_GRACE),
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
    pub(super) fn row(&mut self, state: &State, schedule: &Schedule, run: &Run) {
        let wire = encode::run_state(&run.state);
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

    /// Counts an instant that has no row.
    pub(super) fn missing(&mut self, nominal_at: UnixMillis) {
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

    /// Adds findings about the present. An overdue start or a missed success is added only if no instant of
    /// the range shows it.
    pub(super) fn wrong_now(&mut self, wrong: WrongNow) {
        let beyond = if self.discrepancies == 0 { wrong.beyond_range } else { None };
        // With `strict`, the run may be told already.
        let slow = wrong.slow.filter(|slow| self.told.iter().all(|told| told.run != slow.run));
        for discrepancy in beyond.into_iter().chain(slow).chain(wrong.ahead) {
            self.discrepancies += 1;
            self.told.insert(0, discrepancy);
        }
        self.told.truncate(TOLD_MAX);
    }

    /// Counts a range whose rows the ledger has dropped.
    pub(super) fn dropped(&mut self) {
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
            RunState::Due { .. } => {
                let paused = schedule.pause.as_ref().is_some_and(|pause| pause.holds(self.now));
                let overdue = overdue_at(state, run, self.start_grace).is_some_and(|at| at < self.now);
                if overdue && !paused { Fate::Bad } else { Fate::Open }
            }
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
pub(super) struct WrongNow {
    ahead: Option<pb::Discrepancy>,
    slow: Option<pb::Discrepancy>,
    /// An overdue start or a missed success, which an instant of the range may show already.
    beyond_range: Option<pb::Discrepancy>,
}

impl WrongNow {
    pub(super) fn of(state: &State, schedule: &Schedule, judgement: &Judgement) -> Self {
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
            pb::Discrepancy { message, ..discrepancy(state, schedule, run, run, Kind::Open, None) }
        });
        Self { ahead, slow, beyond_range: overdue.or(missed) }
    }
}

fn of_instant(kind: Kind, at: UnixMillis) -> pb::Discrepancy {
    pb::Discrepancy { kind: kind.into(), nominal_time: Some(encode::timestamp(at)), ..Default::default() }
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
        nominal_time: Some(encode::timestamp(run.nominal_at)),
        run: names::run_name(&schedule.key, standing),
        state: encode::run_state(&standing.state).into(),
        reason: standing.reason().map_or(pb::run::Reason::Unspecified, names::reason).into(),
        message: message.chars().take(MESSAGE_CHARS_MAX).collect(),
        lateness: late.map(encode::duration),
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
