//! Stale runs: they began before the upstream work for their time was done, or their reruns broke off.

use belfry_core::coverage::Window;
use belfry_core::run::Ending;
use belfry_core::{Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;

use crate::names::{self, short};
use crate::steps;
use crate::words::time;

/// The stale runs of one schedule that no rerun or repair is about to redo.
#[derive(Clone, Debug)]
pub(crate) struct StaleRuns {
    /// The resource name of the schedule.
    schedule: String,
    count: usize,
    /// The instant of the oldest stale run.
    pub(crate) first: UnixMillis,
    /// The last instant of the adjacent stale windows from `first` on. Dismissing a wider range might excuse owed periods too.
    unbroken_until: UnixMillis,
    /// The resource name of the oldest stale run, if the ledger still has it.
    pub(crate) run: Option<String>,
    /// True if the last run that ended for `first` is a rerun that did not succeed.
    pub(crate) has_broken_off: bool,
}

impl StaleRuns {
    pub(crate) fn of(state: &State, schedule: &Schedule) -> Option<Self> {
        let planned: Vec<_> = state.repairs_ahead(schedule.id).flat_map(|ahead| &ahead.stale).collect();
        let is_planned = |window: &Window| planned.iter().any(|it| it.has(window.end));
        let windows: Vec<Window> = state.stale_left(schedule.id).filter(|it| !is_planned(it)).collect();
        let unbroken = windows.chunk_by(|older, newer| older.end == newer.start).next()?;
        let first = unbroken.first()?.end;
        let rows = state.rows_from(schedule.id, first).take_while(|run| run.nominal_at == first);
        let run = rows.filter(|run| run.state.ending() == Some(Ending::Succeeded)).max_by_key(|run| run.id);
        Some(Self {
            schedule: names::schedule_name(&schedule.key),
            count: windows.len(),
            has_broken_off: has_broken_off(state, schedule, first),
            first,
            unbroken_until: unbroken.last()?.end,
            run: run.map(|run| names::run_name(&schedule.key, run)),
        })
    }

    pub(crate) fn text(&self) -> String {
        if self.has_broken_off {
            let more = if self.count > 1 {
                format!(", and {} runs are stale in all", self.count)
            } else {
                String::new()
            };
            let (name, first) = (short(&self.schedule), time(self.first));
            return format!(
                "{name} is stale: the work of {first} was done, then a rerun of it broke off{more}"
            );
        }
        let runs = match self.count {
            1 => format!("its run of {}", time(self.first)),
            count => format!("{count} runs since {}", time(self.first)),
        };
        format!(
            "{} is stale: {runs} began before the upstream work was done, redone or recorded as done",
            short(&self.schedule)
        )
    }

    pub(crate) fn steps(&self) -> Vec<pb::Step> {
        let instants = (self.first, self.unbroken_until);
        let dismiss =
            steps::dismiss(&self.schedule, instants, "If the result is still good, dismiss the mark");
        vec![steps::repair_stale(&self.schedule), dismiss]
    }
}

/// Reports whether the last run that began for an instant redid work that was done, and did not succeed.
pub(crate) fn has_broken_off(state: &State, schedule: &Schedule, at: UnixMillis) -> bool {
    let rows = state.rows_from(schedule.id, at).take_while(|run| run.nominal_at == at);
    let last = rows.filter(|run| run.attempt.0 > 0 && run.state.ending().is_some()).max_by_key(|run| run.id);
    last.is_some_and(|run| run.redoes_work() && run.state.ending() != Some(Ending::Succeeded))
}
