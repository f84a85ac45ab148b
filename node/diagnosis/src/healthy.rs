//! The report of schedules with which nothing is wrong. They are most of a large cluster, so they get no [tally](crate::range) each.
//!
//! - REPORT-3: this shortcut gives the counts that the tally would give. A debug build compares the two in every full report.

use std::time::Duration;

use belfry_core::command::Freeze;
use belfry_core::coverage::Window;
use belfry_core::run::{Ending, Series};
use belfry_core::{Schedule, State, UnixMillis, ledger, liveness};
use belfry_proto::v1 as pb;

use crate::range::{Strictness, lateness, start_grace};
use crate::wire;

/// The most rows of one schedule that are read at once: a day of one that fires each minute. The tally reads more in slices.
const ROWS_MAX: u64 = 1500;

/// The sum over schedules whose runs in a range have all succeeded in time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Healthy {
    /// The number of schedules.
    pub schedules: u64,
    runs: u64,
    late: u64,
    lateness_max: Duration,
    /// The latest time in the range before which one of them has dropped rows.
    ledger_start: Option<UnixMillis>,
}

impl Healthy {
    /// Counts a schedule. `None` does not mean that anything is wrong. Adds the rows that it looks at to `looked_at`.
    pub fn of(
        state: &State,
        schedule: &Schedule,
        (range, strictness): (Window, Strictness),
        now: UnixMillis,
        looked_at: &mut usize,
    ) -> Option<Self> {
        let id = schedule.id;
        if !is_at_rest(state, schedule, now) {
            return None;
        }
        let ledger_start = ledger::starts_at(state, id);
        // The strict rules count dropped rows.
        if ledger_start.is_some() && strictness.is_strict() {
            return None;
        }
        let ledger_start = ledger_start.filter(|start| *start > range.start.next());
        let mut sum = Self { schedules: 1, ledger_start, ..Self::default() };
        for run in state.rows_from(id, range.start.next()).take_while(|run| range.has(run.nominal_at)) {
            *looked_at += 1;
            let late = lateness(run);
            let is_plain = run.series() == Series::Timing
                && run.state.ending() == Some(Ending::Succeeded)
                && late.is_none_or(|late| late <= start_grace(schedule));
            if !is_plain || sum.runs == ROWS_MAX {
                return None;
            }
            sum.runs += 1;
            sum.late += u64::from(late.is_some());
            sum.lateness_max = sum.lateness_max.max(late.unwrap_or_default());
        }
        Some(sum)
    }

    /// Adds further schedules.
    pub fn add(&mut self, more: Self) {
        self.schedules += more.schedules;
        self.runs += more.runs;
        self.late += more.late;
        self.lateness_max = self.lateness_max.max(more.lateness_max);
        self.ledger_start = self.ledger_start.max(more.ledger_start);
    }

    /// The counts as a report without a name.
    pub fn report(self) -> pb::ScheduleReport {
        let succeeded =
            pb::schedule_report::StateCount { state: pb::run::State::Succeeded.into(), count: self.runs };
        pb::ScheduleReport {
            expected_count: self.runs,
            states: if self.runs > 0 { vec![succeeded] } else { Vec::new() },
            late_count: self.late,
            lateness_max: Some(wire::duration(self.lateness_max)),
            outcomes: Some(pb::schedule_report::Outcomes { succeeded: self.runs, ..Default::default() }),
            ledger_start_time: self.ledger_start.map(wire::timestamp),
            ..Default::default()
        }
    }
}

/// Reports whether all time of a schedule is done, and nothing of it is due, under way or in doubt.
fn is_at_rest(state: &State, schedule: &Schedule, now: UnixMillis) -> bool {
    let id = schedule.id;
    let has_no_work = || state.active_counts(id) == (0, 0) && state.unknown_run_ids(id).next().is_none();
    schedule.coverage().is_none()
        && schedule.pause.is_none()
        && schedule.late_ends().is_empty()
        && schedule.counters.consecutive_failures == 0
        && !schedule.is_group()
        && state.next_instant(schedule).is_none_or(|next| next > now)
        && (state.row_count(id) == 0 || has_no_work())
        && liveness::judge(state, id, (now, Freeze::Open), &mut 0).is_well()
}
