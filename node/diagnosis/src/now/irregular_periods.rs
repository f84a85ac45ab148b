//! Periods that did not get exactly one run: they were done twice, or were merged or skipped by a freeze under `--owes each`.

use std::time::Duration;

use belfry_core::coverage::{PeriodKind, Window};
use belfry_core::run::Series;
use belfry_core::{Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;

use super::facts::{NamedRun, ROWS_MAX, last_day, named_run};
use crate::names::{self, short};
use crate::words::{counted, time};
use crate::{owed, steps};

/// The work of one schedule that may have been done twice.
#[derive(Clone, Debug)]
pub(super) struct DoubledWork {
    schedule: String,
    count: usize,
    is_deleted: bool,
    /// True if the oldest nominal time is that of a trigger, and not of the period itself.
    is_trigger: bool,
    /// The oldest nominal time.
    pub(super) at: UnixMillis,
    /// The first run for that time, if the ledger still has it.
    pub(super) run: Option<NamedRun>,
}

impl DoubledWork {
    pub(super) fn of(state: &State, schedule: &Schedule) -> Option<Self> {
        let at = schedule.doubled().next()?;
        let run =
            state.rows_from(schedule.id, at).take_while(|run| run.nominal_at == at).min_by_key(|run| run.id);
        Some(Self {
            schedule: names::schedule_name(&schedule.key),
            count: schedule.doubled().count(),
            is_deleted: schedule.is_deleted(),
            is_trigger: run.is_some_and(|run| run.window().is_empty()),
            at,
            run: run.map(|run| named_run(schedule, run)),
        })
    }

    pub(super) fn text(&self) -> String {
        let more = if self.count > 1 { format!(" ({} periods in all)", self.count) } else { String::new() };
        let cause = if self.is_trigger {
            "that trigger and another run may both have tried the same work"
        } else {
            "a second run began for that period"
        };
        format!("{} may have done the work of {} twice{more}: {cause}", short(&self.schedule), time(self.at))
    }

    pub(super) fn steps(&self) -> Vec<pb::Step> {
        let look = steps::inspect(&self.schedule, "Look at both runs", "run list");
        let dismiss = || {
            steps::dismiss(
                &self.schedule,
                (self.at, self.at),
                "Once you have undone what was done twice, dismiss the mark",
            )
        };
        [look].into_iter().chain((!self.is_deleted).then(dismiss)).collect()
    }
}

/// The periods of the last day that were merged into later runs, although their schedule owes each.
#[derive(Clone, Debug)]
pub(super) struct MergedPeriods {
    schedule: String,
    /// Number of the periods without a run of their own.
    count: u64,
    /// The newest run that covered several periods.
    pub(super) run: NamedRun,
}

impl MergedPeriods {
    /// Reports whether a schedule may have merged periods by accident.
    pub(super) fn is_possible(schedule: &Schedule) -> bool {
        schedule.counters.not_started > 0 && schedule.definition.merges_by_accident()
    }

    pub(super) fn of(state: &State, schedule: &Schedule, now: UnixMillis) -> Option<Self> {
        if !Self::is_possible(schedule) {
            return None;
        }
        let rows = state.rows_before(schedule.id, (Window::ALL.end, Series::LAST)).take(ROWS_MAX);
        let recent = rows.take_while(|run| last_day(now).has(run.nominal_at));
        let mut merged =
            recent.filter(|run| run.merged_count > 0 && run.attempt.0 > 0 && !run.is_remedy()).peekable();
        let run = named_run(schedule, merged.peek()?);
        let count = merged.map(|run| u64::from(run.merged_count)).sum();
        Some(Self { schedule: names::schedule_name(&schedule.key.declared()), count, run })
    }

    pub(super) fn text(&self) -> String {
        let periods = counted(self.count, "period", "periods");
        format!(
            "{} owes each period, and its policies merged {periods} into later runs: a job that reads only its nominal time has left that work out",
            short(&self.schedule)
        )
    }

    pub(super) fn steps(&self) -> Vec<pb::Step> {
        vec![
            steps::stop_merging(&short(&self.schedule)),
            steps::inspect(&self.schedule, "Check the work of the MERGED runs", "run list"),
        ]
    }
}

/// The recent periods that a freeze has skipped, although their schedule owes each.
#[derive(Clone, Debug)]
pub(super) struct FrozenPeriods {
    /// The resource name of the schedule. For an item, it is that of the group.
    pub(super) schedule: String,
    count: u64,
    /// The oldest nominal time.
    pub(super) first: UnixMillis,
}

impl FrozenPeriods {
    /// Time for which a skipped period is a cause. Most freezes end sooner.
    const REPORTED_FOR: Duration = Duration::from_secs(7 * 24 * 3600);

    pub(super) fn of(schedule: &Schedule, now: UnixMillis) -> Option<Self> {
        if !owed::owes_each(schedule) {
            return None;
        }
        let stretches = &schedule.coverage()?.stretches;
        let recent = stretches.iter().rev().take_while(|it| now.since(it.end) < Self::REPORTED_FOR);
        let frozen =
            recent.filter(|it| it.kind == PeriodKind::Frozen).map(|it| (u64::from(it.count), it.first));
        let (count, first) = frozen.reduce(|newer, older| (newer.0 + older.0, older.1))?;
        Some(Self { schedule: names::schedule_name(&schedule.key.declared()), count, first })
    }

    pub(super) fn text(&self) -> String {
        let periods = counted(self.count, "period", "periods");
        format!(
            "{} owes each period, and a freeze has skipped {periods}: that work is excused, and does not run later",
            short(&self.schedule)
        )
    }

    /// The freeze may go on, so the range is not known yet. The step is a dry run that prints the backfill for it.
    pub(super) fn steps(&self) -> Vec<pb::Step> {
        let command =
            format!("belfry repair {} --from {} --dry-run", short(&self.schedule), time(self.first));
        vec![steps::advice(
            "If that work is needed, get the backfill for it once the freeze has ended",
            command,
        )]
    }
}
